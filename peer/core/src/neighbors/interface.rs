//! What goes into the links and what comes out of them.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Frame, Neighbor, Ping, Pong};

use crate::message::LinkId;
use crate::time::Mono;

/// Why a neighbour loses points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Penalty {
    /// A message or frame breaks a rule. Eight of them end a link: a peer may run an older version, or its
    /// clock may be wrong.
    BrokenRule,
    /// A broadcast is above the rate of the neighbour itself, or above what one may bring that we refuse.
    OverRate,
    /// A frame costs more than the neighbour has left, see [`budget`](crate::budget).
    Overdrawn,
    /// An offer that it brought unasked led to no link, or came although the last ones led to none. An honest host brings
    /// a peer that nobody can connect to nine offers in ten minutes.
    Fruitless,
}

impl Penalty {
    pub(super) const fn points(self) -> f32 {
        match self {
            Self::BrokenRule => 13.0,
            Self::Fruitless => 5.0,
            Self::OverRate => 1.0,
            // A flood brings hundreds a second. An honest neighbour may bring some when many others speak at once.
            Self::Overdrawn => 0.1,
        }
    }
}

/// Why we close a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// We have enough links.
    Full,
    /// There is another link to the same peer.
    Duplicate,
    /// The neighbour sent something that the protocol forbids.
    Protocol,
    /// We leave the swarm.
    Leaving,
    /// Another link took its place.
    Split,
}

/// Why we close a link, and which other peers the other side may try.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Goodbye {
    /// Why.
    pub reason: Reason,
    /// Members to try, at most eight. Only with [`Reason::Full`].
    pub peers: Vec<PeerId>,
}

/// A neighbour, for the application.
#[derive(Debug, Clone, Copy)]
pub struct NeighborView {
    /// The neighbour's peer address.
    pub peer: PeerId,
    /// Whether we made the offer.
    pub offered: bool,
    /// Since when the link is up.
    pub up_since: Mono,
    /// The round trip of the last probe.
    pub rtt: Option<Duration>,
    /// Whether it is a peer of Easypeers 1.
    pub compat: bool,
}

/// What happens to the links.
#[derive(Debug)]
pub enum Input {
    /// The peer of a link has proven its keys.
    Admitted {
        /// The link.
        link: LinkId,
        /// The peer at the other end of the link.
        peer: PeerId,
        /// The peer's public keys. `None` for a peer of Easypeers 1, which has none.
        keys: Option<PublicKeys>,
        /// Whether we made the offer.
        offered: bool,
        /// A number that both sides of this link know and no other link has.
        token: u64,
    },
    /// The other side accepts the link, or tells how many links it has now.
    Neighbor(LinkId, Neighbor),
    /// The other side asks whether we live.
    Ping(LinkId, Ping),
    /// The other side answers a probe.
    Pong(LinkId, Pong),
    /// The connection of this link may be gone: ask now.
    Suspect(LinkId),
    /// Keep this many links from now on.
    SetMaxPeers(usize),
    /// A link has been silent for too long, see `Neighbors::overdue`.
    Overdue(LinkId),
}

/// What the links want done.
#[derive(Debug)]
pub enum Output {
    /// Send a control frame along these links.
    Send(Vec<LinkId>, Frame),
    /// Both sides have accepted this link.
    Accepted(LinkId),
    /// Close this link.
    Close(LinkId, Option<Reason>),
    /// Our wall clock is this many milliseconds ahead of the neighbours', too many. `None`: it is right again.
    ClockOff(Option<i64>),
}
