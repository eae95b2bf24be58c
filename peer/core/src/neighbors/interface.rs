//! The inputs and outputs of [`Neighbors`](super::Neighbors).
//!
//! `Neighbors` keeps the table of this peer's links. A *probe* is a PING that checks whether a
//! silent neighbour is alive. *Easypeers 1* is the older JavaScript library.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Frame, Neighbor, Ping, Pong};

use crate::message::LinkId;
use crate::time::Mono;

/// Why a neighbour gets penalty points. At 100 points, it is banned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Penalty {
    /// A message or frame violates the protocol. It takes eight in quick succession to end a link,
    /// because the neighbour may just have a wrong clock.
    BrokenRule,
    /// The neighbour's own broadcasts exceed the rate limit, or it has forwarded too many
    /// broadcasts that we had to refuse.
    OverRate,
    /// A frame exceeds what is left of the neighbour's [`budget`](crate::budget).
    Overdrawn,
    /// The neighbour relayed an offer that we had not asked for, and the offer led to no link or
    /// followed others that had failed. The penalty is small, because an honest neighbour relays up
    /// to nine such offers in ten minutes to a peer that nobody can connect to.
    Fruitless,
}

impl Penalty {
    pub(super) const fn points(self) -> f32 {
        match self {
            Self::BrokenRule => 13.0,
            Self::Fruitless => 5.0,
            Self::OverRate => 1.0,
            // A flood causes hundreds of these a second. An honest neighbour may cause a few when
            // many members broadcast at once.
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
    /// We leave the room.
    Leaving,
    /// We have replaced this link with a link to another peer.
    Split,
}

/// Why we close a link, and which other peers the other side may try.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Goodbye {
    /// Why the link is closed.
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

/// An event for [`Neighbors::handle`](super::Neighbors::handle).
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
    /// A NEIGHBOR frame has arrived. The first one accepts the link, and later ones update the
    /// neighbour's link counts.
    Neighbor(LinkId, Neighbor),
    /// A PING has arrived, which must be answered.
    Ping(LinkId, Ping),
    /// A PONG has arrived.
    Pong(LinkId, Pong),
    /// The transport reports that this link may have failed, so it is probed at once.
    Suspect(LinkId),
    /// Changes the number of links that this peer aims for.
    SetMaxPeers(usize),
    /// A link has been silent for too long, see `Neighbors::overdue`.
    Overdue(LinkId),
}

/// An action or event that the caller must handle.
#[derive(Debug)]
pub enum Output {
    /// Send a control frame along these links.
    Send(Vec<LinkId>, Frame),
    /// Both sides have accepted this link.
    Accepted(LinkId),
    /// Close this link. `None` means that it has timed out, so no goodbye is sent.
    Close(LinkId, Option<Reason>),
    /// Our wall clock is ahead of the neighbours' by this many milliseconds, or behind if the
    /// number is negative, and the error exceeds a minute. `None` means that it is right again.
    ClockOff(Option<i64>),
}
