//! Offers and answers as members make them: their descriptions introduce this peer and, with a password, carry
//! a CPace share. Both sides then know what the first bytes on the link need.
//!
//! A description also says which trackers can carry a link. If a peer has no WebRTC, or WebRTC cannot
//! make a description, the description consists of our own lines alone.
//!
//! Invariant: an offer or an answer has a nonce and an exchange of its own, and opening it consumes them. An
//! offer may be announced often and answered by many, but only one answer opens it.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::session::{Credentials, SessionError};
use easypeers_proto::PeerId;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::secret::KeyExchange;
use easypeers_proto::wire::description::Hello;
use easypeers_proto::wire::fallback::Line;

use super::pair::{FIRST_WEBRTC_RANK, FIRST_WEBSOCKET_RANK, KeyedLink, Origin, Pair};
use super::upgrade::INITIAL_TRY_COUNT;
use crate::link::carrier::{Direct, Pending};
use crate::link::websocket::{Fallback, Refusal};
use crate::link::{GATHER_TIMEOUT, LinkError};
use crate::rt::{self, Clock};

/// The time that WebRTC gets before the tracker is asked to carry the link. WebRTC goes on trying
/// afterwards, and replaces that link if it succeeds.
const WEBRTC_HEAD_START: Duration = Duration::from_secs(2);

/// The same if no STUN or TURN server has answered in time, which suggests that UDP is blocked.
const SHORT_WEBRTC_HEAD_START: Duration = Duration::from_millis(500);

/// Time for the first link through the tracker. With the time for admission it must stay below the
/// signalling's deadline for an attempt, or a wrong password would not be counted as a guess.
const FALLBACK_DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Why there is no link.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    /// No connection can be made.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The other side's description shows that it would not be admitted.
    #[error(transparent)]
    Refused(#[from] SessionError),
    /// The two peers have no transport in common.
    #[error(
        "one of the two peers does not use WebRTC, and they do not share a tracker with the WebSocket fallback"
    )]
    NoTransport,
    /// WebRTC has brought no link, and the tracker's path for links cannot be used.
    #[error("the WebSocket fallback does not open on the tracker's path /link: {0}")]
    Fallback(String),
}

/// The transports that this peer can use now.
#[derive(Debug, Clone)]
pub(super) struct Ways {
    /// `None` if the application has switched WebRTC off.
    pub(super) direct: Option<Direct>,
    /// The trackers that carry links, best first. `None` if the application has switched that off.
    pub(super) fallbacks: Option<Vec<Fallback>>,
}

/// What our description says.
#[derive(Debug)]
struct Ours {
    credentials: Arc<Credentials>,
    nonce: [u8; 32],
    exchange: KeyExchange,
    /// `None` if this peer takes no links through trackers.
    line: Option<Line>,
}

impl Ours {
    fn new(credentials: &Arc<Credentials>, ways: &Ways, trackers: &[Fallback]) -> Self {
        let takes_fallback = ways.fallbacks.is_some() && credentials.are_provable();
        Self {
            credentials: Arc::clone(credentials),
            nonce: rt::random(),
            exchange: credentials.secret.start(rt::random()),
            line: takes_fallback.then(|| Line {
                has_webrtc: ways.direct.is_some(),
                trackers: trackers.iter().map(|it| it.id).collect(),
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

    /// Reads the description of this peer. `role` is ours.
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
    !sdp.starts_with("a=easypeers")
}

/// The WebRTC part of our description, if there is one, and the head start that it deserves.
#[derive(Debug)]
struct Described {
    pending: Option<Pending>,
    head_start: Duration,
}

impl Described {
    /// If WebRTC fails here, the error counts only when there is no fallback.
    async fn make(
        direct: Option<&Direct>,
        offer: Option<&str>,
        has_fallback: bool,
    ) -> Result<Self, LinkError> {
        let clock = Clock::start();
        let pending = match direct {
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
        let head_start = match clock.now() >= GATHER_TIMEOUT && !was_answered {
            true => SHORT_WEBRTC_HEAD_START,
            false => WEBRTC_HEAD_START,
        };
        Ok(Self {
            pending,
            head_start,
        })
    }

    fn sdp(&self, lines: &str) -> String {
        [self.pending.as_ref().map_or("", Pending::sdp), lines].concat()
    }
}

/// An offer that waits for its answer. Dropping it closes it.
#[derive(Debug)]
pub(super) struct KeyedOffer {
    described: Described,
    ours: Ours,
}

impl KeyedOffer {
    pub(super) async fn make(
        ways: &Ways,
        credentials: &Arc<Credentials>,
    ) -> Result<Self, DialError> {
        let trackers = ways.fallbacks.as_deref().unwrap_or_default();
        let ours = Ours::new(credentials, ways, trackers);
        let has_fallback = ours.line.is_some() && !trackers.is_empty();
        let described = Described::make(ways.direct.as_ref(), None, has_fallback).await?;
        Ok(Self { described, ours })
    }

    /// The description to send.
    pub(super) fn sdp(&self) -> String {
        self.described.sdp(&self.ours.lines())
    }

    /// Applies the answer of this peer. `ways` may have more trackers than when the offer was made.
    pub(super) fn accept(
        self,
        ways: &Ways,
        peer: PeerId,
        answer: String,
    ) -> Result<Opening, DialError> {
        let chosen = Line::read(&answer).and_then(|line| line.trackers.first().copied());
        let mut trackers = ways.fallbacks.iter().flatten();
        let fallback = trackers.find(|it| Some(it.id) == chosen).cloned();
        let pair = self.ours.agree(Role::Offerer, peer, &answer, fallback)?;
        Opening::new(pair, self.described, answer)
    }
}

/// An answer, and the links that it is about to make. Dropping it closes it.
#[derive(Debug)]
pub(super) struct KeyedAnswer {
    /// The description to send.
    pub(super) sdp: String,
    pub(super) opening: Opening,
}

impl KeyedAnswer {
    /// Answers the offer of this peer. `via` names the tracker that brought it, if that one carries
    /// links. A peer makes its first offers before it knows that, so they do not list it.
    pub(super) async fn make(
        ways: &Ways,
        credentials: &Arc<Credentials>,
        (peer, via): (PeerId, Option<[u8; 8]>),
        offer: String,
    ) -> Result<Self, DialError> {
        let fallback = Line::read(&offer).and_then(|line| {
            let is_shared = |it: &&Fallback| Some(it.id) == via || line.trackers.contains(&it.id);
            ways.fallbacks.iter().flatten().find(is_shared).cloned()
        });
        let ours = Ours::new(credentials, ways, fallback.as_slice());
        let lines = ours.lines();
        // First, because a connection costs more.
        let pair = ours.agree(Role::Answerer, peer, &offer, fallback)?;
        let direct = ways.direct.as_ref().filter(|_| has_webrtc(&offer));
        let described = Described::make(direct, Some(&offer), pair.fallback.is_some()).await?;
        Ok(Self {
            sdp: described.sdp(&lines),
            opening: Opening::new(pair, described, offer)?,
        })
    }
}

/// Both descriptions are known, and the connections are not open yet.
#[derive(Debug)]
pub(super) struct Opening {
    pair: Arc<Pair>,
    described: Described,
    /// The other side's description.
    theirs: String,
}

impl Opening {
    fn new(pair: Arc<Pair>, mut described: Described, theirs: String) -> Result<Self, DialError> {
        described.pending.take_if(|_| !has_webrtc(&theirs));
        if described.pending.is_none() {
            pair.fallback.as_ref().ok_or(DialError::NoTransport)?;
            described.head_start = Duration::ZERO;
        }
        Ok(Self {
            pair,
            described,
            theirs,
        })
    }

    /// What tells why sockets for a link through the tracker do not open.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        Some(self.pair.fallback.as_ref()?.refusal.clone())
    }

    /// Waits for the WebRTC connection.
    pub(super) async fn direct(self) -> Result<KeyedLink, DialError> {
        let pending = self.described.pending.ok_or(LinkError::Timeout)?;
        let link = pending.open(&self.theirs).await?;
        Ok(Origin::new(&self.pair, FIRST_WEBRTC_RANK).with(link))
    }

    /// Waits out the head start of WebRTC, and then makes a link through the tracker. It does not
    /// matter whether the WebRTC connection is open by then, because an open one may carry nothing.
    pub(super) fn through_tracker(&self) -> impl Future<Output = Option<KeyedLink>> + use<> {
        let origin = Origin::new(&self.pair, FIRST_WEBSOCKET_RANK);
        let head_start = self.described.head_start;
        async move {
            origin.pair.fallback.as_ref()?;
            rt::sleep(head_start).await;
            rt::timeout(FALLBACK_DIAL_TIMEOUT, Box::pin(origin.dial(|| ()))).await?
        }
    }
}
