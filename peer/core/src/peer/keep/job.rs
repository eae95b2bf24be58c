//! What a keeper wants done, and how that can fail.

use std::time::Duration;

/// What a keeper wants from its document. Each says what the answer is.
#[derive(Debug)]
pub enum Question {
    /// Take these contents of records. If `is_whole`, the log has no others. A byte for each: 1 if it was taken.
    Merge {
        contents: Vec<Vec<u8>>,
        is_whole: bool,
    },
    /// What the log lacks, as the content of a record. Empty if that is nothing. After a refusal it should be as small as can be.
    Unsaved { was_refused: bool },
    /// The last answer to `Unsaved` is in the log now. No answer.
    Appended,
    /// Everything, as the content of a record.
    Snapshot,
}

/// A job ends with bytes or with a [`Trouble`].
#[derive(Debug)]
pub enum Job {
    /// Post this to the store, and give up when nothing of the answer has arrived for this long.
    Post(Vec<u8>, Duration),
    /// Ask a document that is no state.
    Ask(Question),
}

/// Why a document is not loaded or not saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    pub code: String,
    pub words: String,
}

impl Trouble {
    #[must_use]
    pub fn new(code: &str, words: &str) -> Self {
        Self {
            code: code.to_owned(),
            words: words.to_owned(),
        }
    }

    #[must_use]
    pub fn unreachable() -> Self {
        Self::new("unreachable", "it does not answer")
    }

    #[must_use]
    pub fn other_swarm() -> Self {
        Self::new(
            "invalid_argument",
            "keep: the keys come from the topic, so the peer cannot have another identifier",
        )
    }

    /// Whether the document has been erased, which is final.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.code == "deleted"
    }

    /// Whether it may pass without anybody doing something.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        matches!(
            &*self.code,
            "unreachable" | "unavailable" | "busy" | "token_failed" | "pass_failed"
        )
    }

    /// Whether a later attempt may succeed, if only with a new access token. This peer could then overwrite what it has not read.
    pub(super) fn is_recoverable(&self) -> bool {
        self.is_passing() || matches!(&*self.code, "bad_token" | "forbidden")
    }
}
