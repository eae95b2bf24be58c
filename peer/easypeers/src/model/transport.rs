//! The kinds of connection that a link between two peers can use: WebRTC, or WebSockets through a
//! tracker.

use std::fmt;
use std::str::FromStr;

/// How a link reaches the other peer. Both kinds are end-to-end encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Transport {
    /// A WebRTC data channel, either direct or through a TURN server.
    WebRtc,
    /// A WebSocket that the tracker joins to the other peer's. It is the fallback for WebRTC.
    WebSocket,
}

impl Transport {
    /// `webrtc` or `websocket`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::WebRtc => "webrtc",
            Self::WebSocket => "websocket",
        }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Text that is not the name of a [`Transport`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a transport; use \"webrtc\" or \"websocket\"")]
pub struct ParseTransportError(String);

impl FromStr for Transport {
    type Err = ParseTransportError;

    fn from_str(text: &str) -> Result<Self, ParseTransportError> {
        let mut all = [Self::WebRtc, Self::WebSocket].into_iter();
        all.find(|transport| transport.as_str().eq_ignore_ascii_case(text.trim()))
            .ok_or_else(|| ParseTransportError(text.to_owned()))
    }
}
