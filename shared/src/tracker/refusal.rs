//! Codes that tell a program why a tracker has refused it.
//!
//! A failure message has its code in the field `code`, and an HTTP response with status 401 in the
//! header [`HEADER`]. The text that comes with it is only for people.

/// The HTTP header that says why an access token was refused.
pub const HEADER: &str = "easypeers-refusal";

/// The value of [`HEADER`] for the token of a removed user.
pub const REMOVED_CODE: &str = "removed";

/// The WebSocket close code that corresponds to HTTP status 401 in IANA's registry.
pub const CLOSE_UNAUTHORIZED: u16 = 3000;

/// The text for [`RefusalCode::TokenForAnotherRoom`].
pub const TOKEN_FOR_ANOTHER_ROOM: &str = "your access token is not for this infohash";

/// The text for [`RefusalCode::TokenExpired`].
pub const TOKEN_EXPIRED: &str = "your access token is no longer valid";

/// The text for [`RefusalCode::UserRemoved`].
pub const USER_REMOVED: &str =
    "the user of this access token has been removed; only a new pass admits it again";

/// The refusals that change a peer's behaviour. Any other refusal is only reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalCode {
    /// Another connection has announced this peer id.
    PeerIdInUse,
    /// The access token does not cover this infohash.
    TokenForAnotherRoom,
    /// The access token of an open connection has expired or was revoked.
    TokenExpired,
    /// The application's backend has removed the token's user.
    UserRemoved,
}

impl RefusalCode {
    /// Decodes the field `code` of a failure message.
    pub(super) fn of_failure(code: &str) -> Option<Self> {
        match code {
            "peer_id_in_use" => Some(Self::PeerIdInUse),
            "token" => Some(Self::TokenForAnotherRoom),
            _ => None,
        }
    }

    /// Decodes an HTTP response. `header` is the value of [`HEADER`].
    #[must_use]
    pub fn of_response(status: u16, header: Option<&str>) -> Option<Self> {
        (status == 401 && header == Some(REMOVED_CODE)).then_some(Self::UserRemoved)
    }

    /// Decodes the code of a WebSocket's Close frame.
    #[must_use]
    pub fn of_close(code: u16) -> Option<Self> {
        (code == CLOSE_UNAUTHORIZED).then_some(Self::TokenExpired)
    }
}

/// Adds a code to the JSON of a failure. The code must need no escaping.
pub fn append_code(failure: &mut Vec<u8>, code: &str) {
    failure.pop();
    for part in [",\"code\":\"", code, "\"}"] {
        failure.extend_from_slice(part.as_bytes());
    }
}
