//! Runs one side of a link's handshake, from the open data channel until the other peer is
//! *admitted*, and then splits the received bytes into frames.
//!
//! This is a state machine without I/O. Received bytes go into [`Session::read`], events come out
//! of it, and bytes to send are appended to `out`.
//!
//! Members know each other's keys and nonces from their session descriptions (SDP). So both send an
//! AUTH frame at once, which proves that they own their keys and know the room's secret. The proof
//! uses the link's *topic key*, which is derived from that secret. Each side admits the other when
//! it has verified that frame. Nothing else is accepted before that.
//!
//! A *v1 peer* runs Easypeers 1, the older JavaScript library, and its description contains no
//! keys. If [`Credentials::accepts_v1`] is set, it is accepted without a proof, after these steps
//! of the BitTorrent protocol:
//!
//! 1. Both sides send the handshake (BEP 3) without waiting for the other.
//! 2. A side that has received the handshake sends its extended handshake (BEP 10).
//! 3. A side that has received an extended handshake that names `sw_easypeers` accepts the other.

use std::sync::Arc;

use easypeers_proto::crypto::admission::{AuthError, Party, Role, Transcript};
use easypeers_proto::crypto::secret::PasswordError;
use easypeers_proto::crypto::{Identity, PublicKeys, Secret, TopicKey};
use easypeers_proto::wire::description::{Hello, HelloError, PeerKind};
use easypeers_proto::wire::extension::{ExtensionError, ExtensionHandshake, SW_EASYPEERS_NUMBER};
use easypeers_proto::wire::frame::{Auth, Frame, FrameError};
use easypeers_proto::wire::handshake::Handshake;
use easypeers_proto::wire::stream::{Decoder, Event, FRAME_ID, StreamError, write_extended};
use easypeers_proto::{InfoHash, PeerId};
use sha1::{Digest, Sha1};

/// The identity and the settings that all links of a peer in one swarm (room) share.
#[derive(Debug)]
pub struct Credentials {
    /// The secret keys of this peer.
    pub identity: Arc<Identity>,
    /// The secret that all members of the swarm know. Each link's topic key is derived from it.
    pub secret: Secret,
    /// The infohash that identifies the swarm.
    pub info_hash: InfoHash,
    /// The address of this peer, normally that of its identity.
    ///
    /// If v1 peers are accepted, it may be any other address. This peer cannot prove that it owns
    /// such an address, so everybody treats it as a v1 peer.
    pub address: PeerId,
    /// Whether v1 peers are accepted.
    pub accepts_v1: bool,
    /// What kind of program this peer is.
    pub kind: PeerKind,
}

impl Credentials {
    /// Whether the address belongs to the identity. If not, no member accepts this peer as a
    /// member.
    #[must_use]
    pub fn are_provable(&self) -> bool {
        self.address == self.identity.address()
    }

    /// Builds the `Hello` that introduces this peer in a session description. `nonce` must be 32
    /// fresh random bytes. Returns `None` if this peer cannot prove its address.
    #[must_use]
    pub fn hello(&self, nonce: [u8; 32]) -> Option<Hello> {
        self.are_provable().then(|| Hello {
            kind: self.kind,
            keys: *self.identity.public(),
            nonce,
        })
    }

    /// Checks the `Hello` in the session description of the peer with this address, before a
    /// connection is made.
    ///
    /// # Errors
    /// [`SessionError`] if that peer would not be admitted.
    pub fn check(&self, peer: PeerId, hello: Option<&Hello>) -> Result<(), SessionError> {
        match hello {
            Some(hello) if self.are_provable() => {
                let owns_address = hello.keys.address() == peer;
                owns_address
                    .then_some(())
                    .ok_or(SessionError::ForeignAddress)
            }
            _ if self.accepts_v1 => Ok(()),
            _ => Err(SessionError::NoCommonExtension),
        }
    }
}

/// What a session has to know about the data channel below it.
#[derive(Debug, Clone)]
pub struct Channel {
    /// Whether this side made the offer or the answer.
    pub role: Role,
    /// SHA-256 fingerprint of our DTLS certificate, from our session description.
    pub local_fingerprint: [u8; 32],
    /// SHA-256 fingerprint of the other side's certificate, from its session description.
    pub remote_fingerprint: [u8; 32],
    /// The topic key of this link, from [`Secret::start`].
    pub topic_key: TopicKey,
    /// The nonce in our session description.
    pub nonce: [u8; 32],
    /// The `Hello` from the other side's session description, which has passed
    /// [`Credentials::check`]. It is `None` for a v1 peer.
    pub remote: Option<Hello>,
}

/// Why a link is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The bytes are not a stream of messages.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// The line that introduces a member in its session description is malformed, or is of another
    /// version.
    #[error(transparent)]
    Hello(#[from] HelloError),
    /// The extended handshake of a v1 peer is malformed.
    #[error(transparent)]
    Extension(#[from] ExtensionError),
    /// The proof in AUTH is not valid.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// Only one side has a password, or the shares of a password cannot be used.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// A frame is malformed.
    #[error("bad frame: {0}")]
    Frame(#[from] FrameError),
    /// The handshake of a v1 peer names another infohash.
    #[error("it is in another swarm")]
    OtherSwarm,
    /// A v1 peer has our own address.
    #[error("it is this peer itself")]
    Ourselves,
    /// The other side does not introduce itself as a member, and it is either no v1 peer, or v1
    /// peers are not accepted.
    #[error("it speaks no version of Easypeers that is accepted here")]
    NoCommonExtension,
    /// The other side's peer address is not the hash of its public keys.
    #[error("its address does not belong to its keys")]
    ForeignAddress,
    /// A frame other than AUTH arrived before the peer was admitted.
    #[error("it sent frames before it was admitted")]
    Early,
    /// The handshakes took too long. The driver reports this error, because a session has no clock.
    #[error("it did not finish the handshakes in time")]
    Silent,
    /// The other side closed the link before it was admitted. The driver reports this error.
    #[error("it left before it was admitted")]
    Left,
}

impl SessionError {
    /// Every label that [`label`](Self::label) can return, to initialise counters.
    pub fn labels() -> impl Iterator<Item = &'static str> {
        let own = [
            "stream",
            "hello",
            "other_version",
            "extension",
            "frame",
            "other_swarm",
            "ourselves",
            "no_common_extension",
            "foreign_address",
            "early",
            "silent",
            "left",
            "password",
        ];
        own.into_iter().chain(AuthError::ALL.map(AuthError::label))
    }

    /// A stable name for counters.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Stream(_) => "stream",
            Self::Hello(HelloError::Malformed) => "hello",
            Self::Hello(HelloError::OtherVersion) => "other_version",
            Self::Extension(_) => "extension",
            Self::Auth(error) => error.label(),
            Self::Frame(_) => "frame",
            Self::OtherSwarm => "other_swarm",
            Self::Ourselves => "ourselves",
            Self::NoCommonExtension => "no_common_extension",
            Self::ForeignAddress => "foreign_address",
            Self::Early => "early",
            Self::Silent => "silent",
            Self::Left => "left",
            Self::Password(_) => "password",
        }
    }
}

/// What a session reports.
#[derive(Debug, PartialEq, Eq)]
pub enum SessionEvent {
    /// The other side has proved its address and that it knows the topic key.
    Admitted {
        /// The other side's peer address.
        peer: PeerId,
        /// The other side's public keys.
        keys: PublicKeys,
        /// A number that both sides share and that differs for every link. It breaks the tie when
        /// two peers have two links to each other.
        token: u64,
        /// What kind of program the other side claims to be.
        kind: PeerKind,
    },
    /// The bytes of a frame of an admitted peer.
    Frame(Vec<u8>),
    /// The other side is a v1 peer and has proved nothing.
    V1 {
        /// The address that it claims.
        peer: PeerId,
    },
    /// The bytes of a message of a v1 peer.
    V1Message(Vec<u8>),
}

#[derive(Debug)]
enum State {
    /// Waiting for the AUTH of a member.
    Auth {
        remote: Hello,
        transcript: Box<Transcript>,
    },
    /// Frames of a member arrive.
    Admitted,
    /// Waiting for the handshake of a v1 peer.
    Handshake,
    /// Waiting for the extended handshake of the v1 peer that claims this address.
    Extension { peer: PeerId },
    /// Messages of a v1 peer arrive.
    V1,
}

/// One side of one link.
#[derive(Debug)]
pub struct Session {
    credentials: Arc<Credentials>,
    topic_key: TopicKey,
    decoder: Decoder,
    state: State,
    /// The extension number (BEP 10) under which the other side receives our frames or v1 messages.
    number: u8,
}

impl Session {
    /// Starts a session and appends AUTH to `out`, or the handshake for a v1 peer.
    pub fn start(credentials: Arc<Credentials>, channel: Channel, out: &mut Vec<u8>) -> Self {
        let remote = channel.remote.filter(|_| credentials.are_provable());
        let (decoder, state, number) = match remote {
            Some(remote) => {
                let local = Party {
                    keys: *credentials.identity.public(),
                    nonce: channel.nonce,
                    fingerprint: channel.local_fingerprint,
                };
                let party = Party {
                    keys: remote.keys,
                    nonce: remote.nonce,
                    fingerprint: channel.remote_fingerprint,
                };
                let transcript = Transcript::new(credentials.info_hash, channel.role, local, party);
                let proof = transcript.prove(&credentials.identity, &channel.topic_key);
                write_frame(&Auth { proof }.into(), out);
                let transcript = Box::new(transcript);
                let state = State::Auth { remote, transcript };
                (Decoder::new(), state, FRAME_ID)
            }
            None => {
                let handshake = Handshake::new(credentials.info_hash, credentials.address);
                out.extend_from_slice(&handshake.encode());
                (Decoder::with_v1(), State::Handshake, 0)
            }
        };
        Self {
            credentials,
            topic_key: channel.topic_key,
            decoder,
            state,
            number,
        }
    }

    /// Takes bytes off the front of `input` until there is an event. Returns `None` when all bytes
    /// are taken.
    ///
    /// # Errors
    /// [`SessionError`] if the link must be closed.
    pub fn read(
        &mut self,
        input: &mut &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<SessionEvent>, SessionError> {
        loop {
            let event = match self.decoder.next(input)? {
                None => return Ok(None),
                Some(Event::Handshake(handshake)) => {
                    self.on_handshake(&handshake, out)?;
                    None
                }
                Some(Event::Extended { id, payload }) => self.on_extended(id, &payload)?,
                // Ignore BitTorrent's keep-alives, and its messages about files, which an Easypeers
                // swarm does not have.
                Some(_) => None,
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    /// Handles an extension message (BEP 10), which is how both frames and v1 messages are wrapped.
    /// The `id` 0 is the extended handshake.
    fn on_extended(
        &mut self,
        id: u8,
        payload: &[u8],
    ) -> Result<Option<SessionEvent>, SessionError> {
        match &self.state {
            State::Admitted if id == FRAME_ID => Ok(Some(SessionEvent::Frame(payload.to_vec()))),
            State::Auth { remote, transcript } if id == FRAME_ID => {
                let Frame::Auth(Auth { proof }) = Frame::decode(payload)? else {
                    return Err(SessionError::Early);
                };
                transcript.verify(&proof, &self.topic_key)?;
                let digest: [u8; 20] = Sha1::digest(transcript.bytes(Role::Offerer)).into();
                let [a, b, c, d, e, f, g, h, ..] = digest;
                let event = SessionEvent::Admitted {
                    peer: remote.keys.address(),
                    keys: remote.keys,
                    token: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
                    kind: remote.kind,
                };
                self.state = State::Admitted;
                Ok(Some(event))
            }
            State::Extension { peer } if id == 0 => {
                let peer = *peer;
                self.on_extension(peer, payload).map(Some)
            }
            State::V1 if id == SW_EASYPEERS_NUMBER => {
                Ok(Some(SessionEvent::V1Message(payload.to_vec())))
            }
            // An extension that we did not name, or a second extended handshake, which BEP 10
            // allows. v1 ignores these as well.
            _ => Ok(None),
        }
    }

    /// Checks a v1 peer's handshake, and replies with our extended handshake.
    fn on_handshake(&mut self, theirs: &Handshake, out: &mut Vec<u8>) -> Result<(), SessionError> {
        if theirs.info_hash != self.credentials.info_hash {
            return Err(SessionError::OtherSwarm);
        }
        if theirs.peer_id == self.credentials.address {
            return Err(SessionError::Ourselves);
        }
        if !theirs.has_extensions() {
            return Err(SessionError::NoCommonExtension);
        }
        let mut payload = Vec::new();
        ExtensionHandshake::ours().encode(&mut payload);
        write_extended(0, &payload, out)?;
        self.state = State::Extension {
            peer: theirs.peer_id,
        };
        Ok(())
    }

    /// Accepts a v1 peer whose extended handshake names `sw_easypeers`.
    fn on_extension(&mut self, peer: PeerId, payload: &[u8]) -> Result<SessionEvent, SessionError> {
        let theirs = ExtensionHandshake::decode(payload)?;
        let number = theirs.sw_easypeers.filter(|_| self.credentials.accepts_v1);
        self.number = number.ok_or(SessionError::NoCommonExtension)?.get();
        self.state = State::V1;
        Ok(SessionEvent::V1 { peer })
    }

    /// The extension number under which the other side receives frames or, if it is a v1 peer, v1
    /// messages. 0 before it is known.
    #[must_use]
    pub const fn number(&self) -> u8 {
        self.number
    }
}

/// Appends a frame.
fn write_frame(frame: &Frame, out: &mut Vec<u8>) {
    let mut payload = Vec::new();
    frame.encode(&mut payload);
    // Writing cannot fail, because every frame is below the size limit of a message.
    let written = write_extended(FRAME_ID, &payload, out);
    debug_assert!(written.is_ok());
}

#[cfg(test)]
mod tests;
