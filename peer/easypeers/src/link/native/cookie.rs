//! Saves the round trip in which a DTLS server checks its client's address (RFC 6347, section 4.2.1).
//!
//! The stack's server takes a ClientHello only if it repeats the cookie that answered an earlier one. ICE has
//! checked both addresses before, so an offer tells the cookie already. The socket of the other side then
//! answers the first ClientHello in the server's place, and both ClientHellos go out one after the other. The
//! server's own answer arrives later and is dropped as a duplicate.
//!
//! The stack's server takes no ClientHello any more if the second one arrives first. So the server's socket
//! drops that, and when the client sends the second one again, its socket sends the first one again too.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};

use rtc::crypto::{CryptoError, RTCCrypto, RTCCryptoProvider, RTCRandom};

use easypeers_proto::wire::description::Cookie;

/// The stack's cryptography, but a DTLS server that uses it has this cookie.
pub(super) struct CookieProvider {
    pub(super) stack: Arc<dyn RTCCryptoProvider>,
    pub(super) cookie: Cookie,
}

impl RTCCryptoProvider for CookieProvider {
    fn name(&self) -> &'static str {
        self.stack.name()
    }

    fn crypto(&self) -> &dyn RTCCrypto {
        self.stack.crypto()
    }

    fn random(&self) -> &dyn RTCRandom {
        self
    }
}

impl RTCRandom for CookieProvider {
    fn fill(&self, output: &mut [u8]) -> Result<(), CryptoError> {
        // The stack asks for nothing else of this length. If that changes, the test below fails, since the
        // server then has another cookie.
        if let Ok(cookie) = <&mut Cookie>::try_from(&mut *output) {
            *cookie = self.cookie;
            return Ok(());
        }
        self.stack.random().fill(output)
    }
}

/// The cookie of the other side, if it has told one, and its relayed addresses. On a relayed path its socket
/// does not see ClientHellos, so the cookie is asked for there.
#[derive(Debug)]
pub(super) struct ServerCookie {
    pub(super) cookie: Cookie,
    pub(super) relays: Vec<SocketAddr>,
}

/// The ClientHellos that one socket has seen.
#[derive(Debug, Default)]
pub(super) struct Hellos(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// Our first ClientHello, if we answered it ourselves.
    first: Option<Vec<u8>>,
    /// Whether our second one was sent.
    was_second_sent: bool,
    /// The server whose answer the stack has to get.
    answer_from: Option<SocketAddr>,
    /// Waits for that answer.
    reader: Option<Waker>,
    /// Whether a first ClientHello of the other side has arrived.
    is_greeted: bool,
}

impl Hellos {
    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a datagram that the stack sends. Returns one that must be sent before it.
    pub(super) fn sends(
        &self,
        server: Option<&ServerCookie>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Option<Vec<u8>> {
        let has_cookie = has_cookie(datagram)?;
        let mut seen = self.lock();
        if has_cookie {
            let again = std::mem::replace(&mut seen.was_second_sent, true);
            return seen.first.clone().filter(|_| again);
        }
        if server.is_some_and(|server| !server.relays.contains(&to)) {
            seen.first = Some(datagram.to_vec());
            seen.answer_from = Some(to);
            if let Some(reader) = seen.reader.take() {
                reader.wake();
            }
        }
        None
    }

    /// The server's answer to our first ClientHello, when the stack has to get it, and from where.
    pub(super) fn answer(
        &self,
        server: Option<&ServerCookie>,
        cx: &Context<'_>,
    ) -> Option<(Vec<u8>, SocketAddr)> {
        let server = server?;
        let mut seen = self.lock();
        let Some(from) = seen.answer_from.take() else {
            seen.reader = Some(cx.waker().clone());
            return None;
        };
        Some((hello_verify_request(&server.cookie), from))
    }

    /// Whether the stack may get this datagram.
    pub(super) fn accepts(&self, datagram: &[u8]) -> bool {
        match has_cookie(datagram) {
            None => true,
            Some(false) => {
                self.lock().is_greeted = true;
                true
            }
            Some(true) => self.lock().is_greeted,
        }
    }
}

/// Whether a ClientHello has a cookie. `None` for other datagrams.
pub(super) fn has_cookie(datagram: &[u8]) -> Option<bool> {
    // Type of the record, its version, epoch 0; then the type of the message.
    let [22, 0xfe, _, 0, 0, .., 1] = datagram.get(..14)? else {
        return None;
    };
    // Both headers, version and random bytes stand before the session id.
    let (session_id, rest) = datagram.get(59..)?.split_first()?;
    rest.get(usize::from(*session_id)).map(|length| *length > 0)
}

/// A HelloVerifyRequest as the first message of a server (RFC 6347, sections 4.1, 4.2.1 and 4.2.2).
fn hello_verify_request(cookie: &Cookie) -> Vec<u8> {
    const DTLS_VERSION: [u8; 2] = [0xfe, 0xfd];
    let cookie_length = cookie.len() as u8;
    let length = [0, 0, cookie_length + 3];
    let body = [&DTLS_VERSION[..], &[cookie_length], cookie].concat();
    // Type, length, number of the message, and the fragment, which is all of it.
    let message = [&[3][..], &length, &[0, 0], &[0; 3], &length, &body].concat();
    let length = [0, message.len() as u8];
    // Type, version, epoch and number of the record, length.
    [&[22][..], &DTLS_VERSION, &[0; 8], &length, &message].concat()
}
