//! A tracker without a token key ignores the token of a pass. Logins then seem to work, although nobody can be removed.
//!
//! So a peer with a pass adds `"user":true` to its first announce, and a tracker that knows no user for the connection adds
//! `"anonymous":true` to the response. Other trackers ignore the question, and other clients never see the answer.

const QUESTION: &str = ",\"user\":true";
const ANSWER: &str = ",\"anonymous\":true";

/// Adds the question to the JSON of an announce.
pub fn ask(announce: &mut String) {
    announce.pop();
    announce.extend([QUESTION, "}"]);
}

/// Whether the text of an announce has the question.
#[must_use]
pub fn is_asked(announce: &str) -> bool {
    announce.contains(QUESTION)
}

/// Adds the answer to the JSON of a response.
pub fn tell(response: &mut Vec<u8>) {
    response.pop();
    response.extend_from_slice([ANSWER, "}"].concat().as_bytes());
}

/// Whether a response says that the tracker knows no user.
#[must_use]
pub fn is_told(response: &str) -> bool {
    response.contains(ANSWER)
}
