//! Creates and reads the offers and answers with which two peers set up a link, including their key
//! exchange.
//!
//! Each offer or answer is a session description (SDP). Besides the WebRTC part, it has our own
//! lines. They introduce the peer and, in a room with a password, carry a share of CPace, a
//! password-authenticated key exchange. Afterwards, both sides have what they need for the
//! handshake on the link. In a room with a key, the WebRTC part is encrypted.
//!
//! A description also lists the trackers that offer the *WebSocket fallback*, in which the tracker
//! relays the link's traffic. If a peer has no WebRTC, or WebRTC cannot make a description, the
//! description consists of our own lines alone.
//!
//! Once both descriptions are known, `Opening` opens the connections: WebRTC first, and after a
//! head start also the fallback. WebRTC is left out for a while if UDP has proved to be blocked
//! (see `udp_record`).
//!
//! Invariant: each offer and each answer has its own nonce and key exchange, which are consumed
//! when it is opened. An offer may be announced many times and get many answers, but only one
//! answer opens it.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::session::{Credentials, SessionError};
use easypeers_proto::PeerId;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::secret::KeyExchange;
use easypeers_proto::wire::description::Hello;
use easypeers_proto::wire::fallback::Line;

use super::pair::{FIRST_WEBRTC_ORDINAL, FIRST_WEBSOCKET_ORDINAL, KeyedLink, Origin, Pair};
use super::udp_record::UdpRecord;
use super::upgrade::INITIAL_TRY_COUNT;
use crate::link::carrier::{Direct, Pending};
use crate::link::websocket::{Fallback, Refusal};
use crate::link::{GATHER_TIMEOUT, LinkError};
use crate::rt::{self, Clock};

/// How long WebRTC may try alone before we also open a link through the tracker. WebRTC goes on
/// trying afterwards, and replaces the tracker's link if it succeeds.
const WEBRTC_HEAD_START: Duration = Duration::from_secs(2);

/// The head start if no STUN or TURN server has answered in time, which suggests that UDP is
/// blocked.
const SHORT_WEBRTC_HEAD_START: Duration = Duration::from_millis(500);

/// The timeout for opening the first link through the tracker.
///
/// This plus the timeout of the link's handshake must stay below the signalling's deadline for a
/// connection attempt. Otherwise a wrong password would not count towards the limit on guesses.
const FALLBACK_DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Why an attempt has produced no link.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    /// No connection can be made.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The other side's description already shows that the handshake would fail.
    #[error(transparent)]
    Refused(#[from] SessionError),
    /// The two peers have no transport in common.
    #[error(
        "one of the two peers does not use WebRTC, and they do not share a tracker with the WebSocket fallback"
    )]
    NoTransport,
    /// WebRTC has not connected, and the tracker's `/link` endpoint cannot be opened either.
    #[error("the WebSocket fallback does not open on the tracker's path /link: {0}")]
    Fallback(String),
}

/// The transports that this peer can use now.
#[derive(Debug, Clone)]
pub(super) struct Transports {
    /// `None` if the application has switched WebRTC off.
    pub(super) direct: Option<Direct>,
    /// The trackers that offer the WebSocket fallback, best first. `None` if the application has
    /// switched the fallback off.
    pub(super) fallbacks: Option<Vec<Fallback>>,
    /// Whether earlier links have shown that UDP works or is blocked.
    pub(super) udp: UdpRecord,
}

/// The values behind the lines that we add to our session description.
#[derive(Debug)]
struct OwnLines {
    credentials: Arc<Credentials>,
    nonce: [u8; 32],
    exchange: KeyExchange,
    /// The line that lists our trackers with the fallback. `None` if this peer takes no links
    /// through trackers.
    line: Option<Line>,
}

impl OwnLines {
    fn new(credentials: &Arc<Credentials>, transports: &Transports, trackers: &[Fallback]) -> Self {
        let takes_fallback = transports.fallbacks.is_some() && credentials.are_provable();
        Self {
            credentials: Arc::clone(credentials),
            nonce: rt::random(),
            exchange: credentials.secret.start(rt::random()),
            line: takes_fallback.then(|| Line {
                has_webrtc: transports.direct.is_some(),
                trackers: trackers.iter().map(|tracker| tracker.id).collect(),
            }),
        }
    }

    /// The lines that we add to the description of WebRTC.
    fn lines(&self) -> String {
        let hello = self.credentials.hello(self.nonce);
        let hello = hello.map_or_else(String::new, |hello| hello.line());
        let fallback = self.line.as_ref().map_or_else(String::new, Line::text);
        [hello, self.exchange.line(), fallback].concat()
    }

    /// Reads the session description of `peer`, and completes the key exchange. `role` is our own
    /// role, and `fallback` is the tracker chosen to relay the link. That tracker is used only if
    /// both descriptions have the fallback line.
    fn agree(
        self,
        role: Role,
        peer: PeerId,
        sdp: &str,
        fallback: Option<Fallback>,
    ) -> Result<Arc<Pair>, SessionError> {
        let remote = Hello::read(sdp)?;
        self.credentials.check(peer, remote.as_ref())?;
        let me = self.credentials.address;
        let lines = self.line.zip(Line::read(sdp)).filter(|_| remote.is_some());
        Ok(Arc::new(Pair {
            peer,
            role,
            topic_key: self.exchange.finish(role, me, peer, sdp)?,
            nonce: self.nonce,
            remote,
            fallback: fallback.filter(|_| lines.is_some()),
            has_webrtc: lines.is_none_or(|(ours, theirs)| ours.has_webrtc && theirs.has_webrtc),
            tries: INITIAL_TRY_COUNT.into(),
            has_been_direct: false.into(),
        }))
    }
}

/// Whether a description has a part for WebRTC, and not only our own lines.
fn has_webrtc(sdp: &str) -> bool {
    !sdp.is_empty() && !sdp.starts_with("a=easypeers")
}

/// Our description: the WebRTC part, which may be empty, and then our own `lines`.
fn describe(credentials: &Credentials, webrtc: &str, lines: &str) -> String {
    credentials.secret.hide_addresses(webrtc, rt::random()) + lines
}

/// The text for WebRTC in the other side's description.
fn read_webrtc(credentials: &Credentials, sdp: &str) -> Result<String, SessionError> {
    Ok(credentials.secret.webrtc_part(sdp)?)
}

/// The WebRTC part of our description, if there is one, and its head start over the fallback.
#[derive(Debug)]
struct WebRtcPart {
    pending: Option<Pending>,
    head_start: Duration,
    /// Whether UDP seems to be blocked: no STUN or TURN server has answered, or WebRTC was skipped
    /// because none had answered earlier.
    lacks_udp: bool,
    udp: UdpRecord,
}

impl WebRtcPart {
    /// Makes an offer, or an answer to `offer`. If there is a fallback, a failure of WebRTC is not
    /// an error, unless the other peer's description is invalid.
    async fn make(
        transports: &Transports,
        offer: Option<&str>,
        has_fallback: bool,
    ) -> Result<Self, LinkError> {
        let clock = Clock::start();
        let direct = (transports.direct.as_ref()).filter(|_| offer.is_none_or(has_webrtc));
        let is_skipped = direct.is_some() && has_fallback && transports.udp.skips_webrtc();
        let pending = match direct.filter(|_| !is_skipped) {
            None => None,
            Some(direct) => match direct.describe(offer).await {
                Ok(pending) => Some(pending),
                Err(error) if has_fallback && !matches!(error, LinkError::Sdp(_)) => {
                    tracing::debug!(%error, "no WebRTC description, so only the fallback is offered");
                    None
                }
                Err(error) => return Err(error),
            },
        };
        let sdp = pending.as_ref().map_or("", Pending::sdp);
        let was_answered = sdp.contains(" typ srflx") || sdp.contains(" typ relay");
        let lacks_udp = is_skipped || (clock.now() >= GATHER_TIMEOUT && !was_answered);
        let head_start = match lacks_udp {
            true => SHORT_WEBRTC_HEAD_START,
            false => WEBRTC_HEAD_START,
        };
        Ok(Self {
            pending,
            head_start,
            lacks_udp,
            udp: transports.udp.clone(),
        })
    }

    fn sdp(&self) -> &str {
        self.pending.as_ref().map_or("", Pending::sdp)
    }
}

/// An offer that waits for its answer. Dropping it closes it.
#[derive(Debug)]
pub(super) struct KeyedOffer {
    webrtc: WebRtcPart,
    ours: OwnLines,
}

impl KeyedOffer {
    pub(super) async fn make(
        transports: &Transports,
        credentials: &Arc<Credentials>,
    ) -> Result<Self, DialError> {
        let trackers = transports.fallbacks.as_deref().unwrap_or_default();
        let ours = OwnLines::new(credentials, transports, trackers);
        let has_fallback = ours.line.is_some() && !trackers.is_empty();
        let webrtc = WebRtcPart::make(transports, None, has_fallback).await?;
        Ok(Self { webrtc, ours })
    }

    /// The description to send.
    pub(super) fn sdp(&self) -> String {
        describe(
            &self.ours.credentials,
            self.webrtc.sdp(),
            &self.ours.lines(),
        )
    }

    /// Applies the answer of `peer`. `transports` may list more trackers than when the offer was
    /// made.
    pub(super) fn accept(
        self,
        transports: &Transports,
        peer: PeerId,
        answer: String,
    ) -> Result<Opening, DialError> {
        let chosen = Line::read(&answer).and_then(|line| line.trackers.first().copied());
        let mut trackers = transports.fallbacks.iter().flatten();
        let fallback = trackers
            .find(|fallback| Some(fallback.id) == chosen)
            .cloned();
        let theirs = read_webrtc(&self.ours.credentials, &answer);
        let pair = self.ours.agree(Role::Offerer, peer, &answer, fallback)?;
        Opening::new(pair, self.webrtc, theirs?)
    }
}

/// An answer, and the links that it is about to make. Dropping it closes it.
#[derive(Debug)]
pub(super) struct KeyedAnswer {
    /// The description to send.
    pub(super) sdp: String,
    /// An error if the other side has another key. It still gets an answer, without a WebRTC part,
    /// so that it can tell its user.
    pub(super) opening: Result<Opening, DialError>,
}

impl KeyedAnswer {
    /// Answers the offer of `peer`. `via` is the fallback id of the tracker that delivered the
    /// offer, if it has one. A peer makes its first offers before it knows which trackers have the
    /// fallback, so those offers do not list it.
    pub(super) async fn make(
        transports: &Transports,
        credentials: &Arc<Credentials>,
        (peer, via): (PeerId, Option<[u8; 8]>),
        offer: String,
    ) -> Result<Self, DialError> {
        let fallback = Line::read(&offer).and_then(|line| {
            let is_shared = |fallback: &&Fallback| {
                Some(fallback.id) == via || line.trackers.contains(&fallback.id)
            };
            transports
                .fallbacks
                .iter()
                .flatten()
                .find(is_shared)
                .cloned()
        });
        let ours = OwnLines::new(credentials, transports, fallback.as_slice());
        let lines = ours.lines();
        // Check the description first, because making a connection is more expensive.
        let pair = ours.agree(Role::Answerer, peer, &offer, fallback)?;
        let theirs = match read_webrtc(credentials, &offer) {
            Ok(theirs) => theirs,
            Err(error) => {
                return Ok(Self {
                    sdp: describe(credentials, "", &lines),
                    opening: Err(error.into()),
                });
            }
        };
        let webrtc = WebRtcPart::make(transports, Some(&theirs), pair.fallback.is_some()).await?;
        Ok(Self {
            sdp: describe(credentials, webrtc.sdp(), &lines),
            opening: Ok(Opening::new(pair, webrtc, theirs)?),
        })
    }
}

/// An attempt for which both descriptions are known, but no connection is open yet.
#[derive(Debug)]
pub(super) struct Opening {
    pair: Arc<Pair>,
    webrtc: WebRtcPart,
    /// The other side's description, as WebRTC gets it.
    theirs: String,
}

impl Opening {
    /// Drops our WebRTC part if the other side has none, in which case the fallback starts without
    /// a delay. Fails if that leaves no transport.
    fn new(pair: Arc<Pair>, mut webrtc: WebRtcPart, theirs: String) -> Result<Self, DialError> {
        webrtc.pending.take_if(|_| !has_webrtc(&theirs));
        if webrtc.pending.is_none() {
            pair.fallback.as_ref().ok_or(DialError::NoTransport)?;
            webrtc.head_start = Duration::ZERO;
        }
        Ok(Self {
            pair,
            webrtc,
            theirs,
        })
    }

    /// A shared record of why the tracker's fallback WebSockets fail to open, for the error
    /// message. `None` if the two peers share no fallback.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        Some(self.pair.fallback.as_ref()?.refusal.clone())
    }

    /// Waits for the WebRTC connection.
    pub(super) async fn direct(self) -> Result<KeyedLink, DialError> {
        let pending = self.webrtc.pending.ok_or(LinkError::Timeout)?;
        let link = pending.open(&self.theirs).await?;
        self.webrtc.udp.note_working();
        Ok(Origin::new(&self.pair, FIRST_WEBRTC_ORDINAL).with(link))
    }

    /// Waits until WebRTC's head start is over, and then opens a link through the tracker. Returns
    /// `None` if the peers share no fallback, or if the link does not open in time.
    ///
    /// This does not check whether the WebRTC connection is open by then, because an open
    /// connection may still fail to carry data.
    pub(super) fn through_tracker(&self) -> impl Future<Output = Option<KeyedLink>> + use<> {
        let origin = Origin::new(&self.pair, FIRST_WEBSOCKET_ORDINAL);
        let head_start = self.webrtc.head_start;
        let blocked_udp = self.webrtc.lacks_udp.then(|| self.webrtc.udp.clone());
        async move {
            origin.pair.fallback.as_ref()?;
            rt::sleep(head_start).await;
            let link = rt::timeout(FALLBACK_DIAL_TIMEOUT, Box::pin(origin.dial(|| ()))).await??;
            blocked_udp.inspect(UdpRecord::note_blocked);
            Some(link)
        }
    }
}
