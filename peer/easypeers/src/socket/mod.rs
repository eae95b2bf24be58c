//! Connections to a tracker: a WebSocket, and HTTP requests. `native` implements them with TCP and
//! TLS, and `browser` with the browser's `WebSocket` and `fetch`.

#[cfg(target_family = "wasm")]
mod browser;
#[cfg(not(target_family = "wasm"))]
mod native;

use std::time::Duration;

use easypeers_proto::tracker::refusal::RefusalCode;

#[cfg(target_family = "wasm")]
pub(crate) use self::browser::{Connector, opens_one_at_a_time};
#[cfg(target_family = "wasm")]
pub(crate) use self::browser::{Socket, SocketReader, SocketWriter};
#[cfg(not(target_family = "wasm"))]
pub(crate) use self::native::{Connector, Stream, opens_one_at_a_time};
#[cfg(not(target_family = "wasm"))]
pub(crate) use self::native::{Socket, SocketReader, SocketWriter};

/// The default timeout for DNS, TCP, TLS and the WebSocket upgrade together.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit for a message from a tracker. A WebRTC offer has at most 16 KiB, and JSON escapes
/// can make it six times as long.
const MAX_MESSAGE: usize = 256 << 10;

/// The size limit for the response to a GET.
const MAX_ANSWER: usize = 64 << 10;

/// The size limit for the response to a POST, which contains a stored document. A tracker allows
/// documents of 16 MiB by default.
const MAX_LOG: usize = 1 << 30;

/// The timeout for a GET. With DNS and TLS it takes four round trips, and a round trip can take
/// 3 s.
const GET_TIMEOUT: Duration = Duration::from_secs(15);

/// The result of a GET: the body, or else the HTTP status and the tracker's refusal code.
pub(crate) type Resource = Result<Vec<u8>, (u16, Option<RefusalCode>)>;

/// The status of an HTTP response, its body, and its code if it is a refusal.
type Reply = (u16, Vec<u8>, Option<RefusalCode>);

/// The close code that a browser reports for a connection which has ended without a Close frame.
const ABNORMAL_CLOSURE: u16 = 1006;

/// The close code of a browser or a proxy that gives up a connection. A tracker that shuts down
/// uses it too, but adds a reason.
const GOING_AWAY: u16 = 1001;

/// Why a connection to a tracker has failed to open, or has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) reason: String,
    /// The machine-readable reason, if an Easypeers tracker gave one.
    pub(crate) code: Option<RefusalCode>,
    /// The tracker asks not to be tried again before this time has passed.
    pub(crate) retry_after: Duration,
    pub(crate) cause: Cause,
}

/// The kind of an [`Ended`]. Code branches on this, because the wording of a reason may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Nothing has reached the tracker, perhaps because this device has no network.
    Offline,
    /// The tracker's host has refused the TCP connection. Browsers do not reveal this.
    NotListening,
    /// An open connection has ended or fallen silent, although neither this peer nor the tracker
    /// has closed it.
    Broken,
    /// The tracker refuses this peer's access token or origin.
    AccessRefused,
    /// The application has provided no access token.
    TokenFailed,
    /// The application has provided no pass (the signed permission from its backend).
    PassFailed,
    Other,
}

impl Ended {
    pub(crate) const fn new(cause: Cause, reason: String) -> Self {
        Self {
            reason,
            code: None,
            retry_after: Duration::ZERO,
            cause,
        }
    }

    pub(crate) fn access_refused(reason: &str) -> Self {
        Self::new(Cause::AccessRefused, ["access refused: ", reason].concat())
    }

    const fn offline(reason: String) -> Self {
        Self::new(Cause::Offline, reason)
    }
}

impl From<String> for Ended {
    fn from(reason: String) -> Self {
        Self::new(Cause::Other, reason)
    }
}

/// What a socket receives.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Received {
    Text(String),
    Binary(Vec<u8>),
    /// A control frame, such as a ping or a pong. It only shows that the tracker is alive.
    #[cfg_attr(
        target_family = "wasm",
        expect(dead_code, reason = "browsers hide pings")
    )]
    Other,
    /// The connection has ended.
    Closed(Ended),
}

/// The end of a connection that the tracker closed, with its reason if it gave one.
fn closed_by_tracker(close_code: Option<u16>, reason: Option<String>) -> Received {
    let reason = reason.filter(|reason| !reason.is_empty());
    let cause = match (close_code, &reason) {
        (Some(ABNORMAL_CLOSURE), _) | (Some(GOING_AWAY), None) => Cause::Broken,
        _ => Cause::Other,
    };
    let reason = reason.unwrap_or_else(|| "closed by the tracker".to_owned());
    Received::Closed(Ended {
        code: close_code.and_then(RefusalCode::of_close),
        ..Ended::new(cause, reason)
    })
}

/// Converts an HTTP response that refuses access to an `Ended`. Returns `None` for any other
/// status.
///
/// An Easypeers tracker gives its reason in one line of text, which we pass on. The HTML or JSON of
/// other servers is replaced by a standard text.
fn access_refused(status: u16, body: &[u8]) -> Option<Ended> {
    let usual = match status {
        401 => "it wants a valid access token, as in wss://HOST/?token=TOKEN",
        403 => "HTTP status 403",
        _ => return None,
    };
    let line = body.strip_suffix(b"\n").filter(|line| {
        line.first().is_some_and(u8::is_ascii_alphabetic) && !line.iter().any(u8::is_ascii_control)
    });
    let said = line.and_then(|line| str::from_utf8(line).ok());
    Some(Ended::access_refused(said.unwrap_or(usual)))
}

fn no_answer(patience: Duration) -> String {
    format!("no answer in {} s", patience.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_broken_unless_the_tracker_has_closed_it() {
        for (code, reason, cause) in [
            (1006, "", Cause::Broken),
            (1001, "", Cause::Broken),
            (1001, "server is shutting down", Cause::Other),
            (1000, "", Cause::Other),
        ] {
            let received = closed_by_tracker(Some(code), Some(reason.to_owned()));
            assert!(matches!(received, Received::Closed(ended) if ended.cause == cause));
        }
    }
}
