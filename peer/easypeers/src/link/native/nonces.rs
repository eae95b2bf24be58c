//! Keeps relays alive when a TURN server's nonce expires, which coturn's does after ten minutes.
//!
//! The server then answers a request with error 438 and a new nonce, and the client should repeat the request
//! (RFC 8489, section 9.2.5). The stack gives up the channel or the allocation instead, and the link breaks.
//!
//! So the socket keeps that answer from the stack, which takes its request for lost and sends it again. From then on,
//! the socket puts the new nonce into each request for that server and signs it anew. The transaction id stays, so the
//! stack still checks the signature of the final answer itself.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rtc::crypto::RTCCryptoProvider;
use rtc::stun::attributes::{
    ATTR_ERROR_CODE, ATTR_MESSAGE_INTEGRITY, ATTR_NONCE, ATTR_REALM, ATTR_USERNAME,
};
use rtc::stun::fingerprint::FINGERPRINT;
use rtc::stun::integrity::MessageIntegrity;
use rtc::stun::message::{Message, Setter};
use webrtc::peer_connection::RTCIceServer;

use super::streams::Experience;
use super::stun;

/// Requests that are remembered until their answer arrives. The oldest one is forgotten first. A connection asks for one
/// permission and one channel for each candidate of the other side.
const MAX_PENDING_REQUESTS: usize = 64;

/// Bytes of the longest nonce (RFC 8489, section 14.10).
const MAX_NONCE_LEN: usize = 763;

/// The credentials that a connection has for its TURN servers.
pub(super) struct Accounts {
    pub(super) servers: Vec<RTCIceServer>,
    pub(super) crypto: Arc<dyn RTCCryptoProvider>,
    /// Learns of servers that are full, which the stack does not report.
    pub(super) experience: Arc<Experience>,
}

impl fmt::Debug for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Accounts").finish_non_exhaustive()
    }
}

impl Accounts {
    /// The request with another nonce. `None` if none of our credentials has signed it.
    fn with_nonce(&self, request: &[u8], nonce: &[u8]) -> Option<Vec<u8>> {
        let crypto = self.crypto.crypto();
        let mut old = Message::new();
        old.unmarshal_binary(request).ok()?;
        let text = |kind| String::from_utf8(old.get(kind).ok()?).ok();
        let (user, realm) = (text(ATTR_USERNAME)?, text(ATTR_REALM)?);
        let key = self.servers.iter().find_map(|server| {
            let (user, realm, password) = (user.clone(), realm.clone(), server.credential.clone());
            let key = MessageIntegrity::long_term_integrity_key(user, realm, password, crypto);
            key.ok()
                .filter(|key| MessageIntegrity::check(&mut old, key, crypto).is_ok())
        })?;
        let mut new = Message::new();
        new.build(&[Box::new(old.transaction_id), Box::new(old.typ)])
            .ok()?;
        for attribute in &old.attributes.0 {
            match attribute.typ {
                ATTR_MESSAGE_INTEGRITY => break,
                ATTR_NONCE => new.add(ATTR_NONCE, nonce),
                kind => new.add(kind, &attribute.value),
            }
        }
        let signature = MessageIntegrity::new_raw_integrity_with_provider(key, crypto);
        signature.add_to(&mut new).ok()?;
        FINGERPRINT.add_to(&mut new).ok()?;
        Some(new.raw)
    }
}

/// The nonces of the servers that one socket talks to.
#[derive(Debug)]
pub(super) struct Nonces {
    accounts: Arc<Accounts>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Transaction ids, and the server that each request went to. Only that server knows the id.
    requests: VecDeque<([u8; 12], SocketAddr)>,
    /// The nonces that the stack does not know.
    renewed: HashMap<SocketAddr, Vec<u8>>,
}

impl Nonces {
    pub(super) fn new(accounts: Arc<Accounts>) -> Self {
        Self {
            accounts,
            state: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a datagram that the stack sends. Returns the one to send in its place, if its nonce is stale.
    pub(super) fn renew(&self, datagram: &[u8], to: SocketAddr) -> Option<Vec<u8>> {
        // Allocate, Refresh, CreatePermission and ChannelBind (RFC 8656, section 17).
        let [0x00, 0x03 | 0x04 | 0x08 | 0x09, ..] = datagram else {
            return None;
        };
        stun::attribute(datagram, ATTR_NONCE.0)?;
        let request = (transaction(datagram)?, to);
        let mut state = self.lock();
        if !state.requests.contains(&request) {
            state.requests.truncate(MAX_PENDING_REQUESTS - 1);
            state.requests.push_front(request);
        }
        self.accounts.with_nonce(datagram, state.renewed.get(&to)?)
    }

    /// Whether the stack may get this datagram. It may not if a server says that the nonce is stale.
    pub(super) fn accepts(&self, datagram: &[u8]) -> bool {
        let [0x01, 0x10..=0x1f, ..] = datagram else {
            return true;
        };
        let mut state = self.lock();
        let mut requests = state.requests.iter();
        let Some(&(_, server)) = requests.find(|(id, _)| Some(*id) == transaction(datagram)) else {
            return true;
        };
        self.accounts.experience.on_answer(datagram);
        let Some(nonce) = new_nonce(datagram) else {
            return true;
        };
        state.renewed.insert(server, nonce.to_vec());
        false
    }
}

fn transaction(message: &[u8]) -> Option<[u8; 12]> {
    message.get(8..20)?.try_into().ok()
}

/// The nonce in an error response with the code 438.
fn new_nonce(datagram: &[u8]) -> Option<&[u8]> {
    let [_, _, 4, 38, ..] = stun::attribute(datagram, ATTR_ERROR_CODE.0)? else {
        return None;
    };
    stun::attribute(datagram, ATTR_NONCE.0).filter(|nonce| nonce.len() <= MAX_NONCE_LEN)
}
