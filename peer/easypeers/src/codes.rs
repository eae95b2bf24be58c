//! Stable codes for errors. A code is a short string that stays the same in later versions, and
//! JavaScript has it as `error.code`.

use crate::model::{JoinError, LinkError, SendError};

impl SendError {
    /// The kind of this error as a word that never changes, such as `not_connected`.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::TooLong(_) => "too_long",
            Self::ToSelf => "to_self",
            Self::NotConnected(_) => "not_connected",
            Self::TooFast => "too_fast",
            Self::NotForV1 => "not_for_v1",
            Self::ForeignAddress(_) => "foreign_address",
            Self::BoundToRoom => "invalid_argument",
            Self::Busy => "busy",
            Self::NotReceived(_) => "not_received",
            Self::StoreRefused(_) => "store_refused",
        }
    }
}

impl JoinError {
    /// The kind of this error as a code that never changes.
    ///
    /// The codes are `invalid_argument`, `bad_key`, `pass_failed`, `foreign_address`, `too_long`,
    /// `unsupported` if WebRTC or a thread is required and missing, and `network` if this host has
    /// no address or port to use.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::ForeignAddress(_) => "foreign_address",
            Self::BadKey(_) => "bad_key",
            Self::Pass(_) => "pass_failed",
            Self::Profile(error) => error.code(),
            Self::Link(LinkError::NoWebRtc) => "unsupported",
            Self::Link(LinkError::IceServer { .. } | LinkError::NoRelay) => "invalid_argument",
            Self::Link(_) => "network",
            #[cfg(not(target_family = "wasm"))]
            Self::Thread(_) => "unsupported",
            _ => "invalid_argument",
        }
    }
}
