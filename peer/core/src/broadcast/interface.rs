//! What goes into broadcasts and what comes out of them.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Chunk, ChunkRequest, Digest, Frame, IHave, Pull, Pushed};
use easypeers_proto::{MessageId, PeerId};

use super::Passing;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Penalty;

/// A broadcast that came along a link.
#[derive(Debug)]
pub struct Arrival {
    /// The link.
    pub link: LinkId,
    /// Links that it had travelled along before this one.
    pub hops: u8,
    /// Why it came.
    pub pushed: Pushed,
    /// Peers that have it or are getting it.
    pub has: Vec<PeerId>,
    /// The message, its signature checked.
    pub message: Arc<Signed>,
}

/// What a broadcast says about itself. Enough to refuse it before its signature is checked.
#[derive(Debug, Clone, Copy)]
pub struct Headline {
    /// The link that it came along.
    pub link: LinkId,
    /// Links that it had travelled along before this one, by the neighbour's word.
    pub hops: u8,
    /// Why it came.
    pub pushed: Pushed,
    /// Its kind.
    pub kind: Kind,
    /// Its id.
    pub id: MessageId,
    /// Its author.
    pub origin: PeerId,
    /// When its author started.
    pub epoch: u64,
    /// Its number among the author's messages of this epoch.
    pub sequence: u64,
    /// When its author sent it, in milliseconds since 1970.
    pub time_ms: u64,
}

impl Headline {
    /// What a message says that came along this link.
    #[must_use]
    pub fn new(link: LinkId, hops: u8, pushed: Pushed, message: &Signed) -> Self {
        Self {
            link,
            hops,
            pushed,
            kind: message.kind,
            id: message.id,
            origin: message.origin,
            epoch: message.epoch,
            sequence: message.sequence,
            time_ms: message.time_ms,
        }
    }
}

/// Why a broadcast is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// Its date is too far from our clock. It may have been recorded long ago, or a clock is wrong.
    OtherTime,
    /// It was here before.
    Repeated,
    /// Its author says too much.
    OverRate,
    /// We have never heard its author, and too many others spoke for the first time just now.
    Stranger,
    /// It is large, and others that are under way take all the room.
    NoRoom,
}

/// Why our broadcast was not published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsent {
    /// There was no link in time.
    NoLink,
    /// Too many messages before it wait for our rate.
    TooFast,
}

/// What happens to broadcasts.
#[derive(Debug)]
pub enum Input {
    /// A broadcast came that was not [known](super::Broadcast::knows), its signature checked.
    Gossip(Arrival),
    /// A copy of a known broadcast came.
    Duplicate {
        /// The link.
        link: LinkId,
        /// The broadcast.
        id: MessageId,
        /// Why it came.
        pushed: Pushed,
    },
    /// A broadcast came that is [refused](super::Broadcast::refusal).
    Refused(Headline, Refusal),
    /// A piece of a large broadcast came that fits its manifest.
    Chunk(Chunk),
    /// We broadcast a message, with its pieces if it is a manifest.
    Publish {
        /// The message.
        message: Arc<Signed>,
        /// The pieces of a manifest.
        chunks: Vec<Arc<[u8]>>,
    },
    /// A beacon is worth passing on.
    PassOn(Box<Passing>),
    /// A neighbour has these broadcasts.
    IHave(LinkId, IHave),
    /// A neighbour wants broadcasts in whole.
    Graft(LinkId),
    /// A neighbour wants broadcasts to be announced only.
    Prune(LinkId),
    /// A neighbour compares what it has.
    Digest(LinkId, Digest),
    /// A neighbour asks for broadcasts.
    Pull(LinkId, Pull),
    /// A neighbour asks for pieces, or for none because it has them all.
    ChunkRequest(LinkId, ChunkRequest),
    /// A neighbour answers a PING with this token.
    Answered(LinkId, u64),
    /// A link is up: it gets its place in the tree.
    LinkUp(LinkId),
    /// A mesh link is up, and the neighbours know: compare what both have.
    Compare(LinkId),
    /// A link is about to be lost.
    LinkLeaving {
        /// The link.
        link: LinkId,
        /// The link that takes its place.
        heir: Option<LinkId>,
    },
    /// A link has taken the place of another one.
    Replaced {
        /// The one that will be closed.
        old: LinkId,
        /// The one in its place.
        new: LinkId,
    },
    /// A link is gone, or what waited for it was dropped: it says nothing more about our own broadcasts.
    CopiesLost(LinkId),
    /// Links are missing and none has their place yet.
    Incomplete,
    /// Send what waits, if it may go out now.
    Flush,
    /// Time has passed.
    Timeout,
    /// Time has passed for large messages.
    LargeTimeout,
}

/// What broadcasts want done or known.
#[derive(Debug)]
pub enum Output {
    /// Send a frame along these links.
    Send {
        /// The links.
        links: Vec<LinkId>,
        /// The frame.
        frame: Frame,
        /// How important it is.
        class: Class,
    },
    /// Send a broadcast along these links.
    SendGossip {
        /// The links.
        links: Vec<LinkId>,
        /// Links that it has travelled along.
        hops: u8,
        /// Why it is sent.
        pushed: Pushed,
        /// Peers that have it or are getting it.
        has: Vec<PeerId>,
        /// The message.
        message: Arc<Signed>,
        /// How important it is.
        class: Class,
    },
    /// A broadcast for the application.
    Deliver {
        /// The message.
        message: Arc<Signed>,
        /// Links that it travelled along.
        hops: u8,
    },
    /// A whole large broadcast for the application.
    DeliverLarge {
        /// Its manifest.
        message: Arc<Signed>,
        /// Links that the manifest travelled along.
        hops: u8,
        /// The content.
        data: Vec<u8>,
    },
    /// Our broadcast is on its way.
    Published(Arc<Signed>),
    /// Our broadcast did not go out.
    NotPublished {
        /// The message.
        id: MessageId,
        /// Why.
        why: Unsent,
    },
    /// A beacon is here. If it is worth passing on, [`Input::PassOn`].
    Beacon(Box<Passing>),
    /// A signed lookup is here.
    Lookup(Arc<Signed>),
    /// The author of a message lies behind a link, and has these keys.
    AuthorSeen {
        /// Its message.
        message: Arc<Signed>,
        /// The link.
        link: LinkId,
        /// Links that the message travelled along.
        hops: u8,
    },
    /// This neighbour broke a rule.
    Penalize(LinkId, Penalty),
    /// Neighbours had messages and did not pass them on.
    Deprived,
}

/// Counts since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Broadcasts given to the application.
    pub delivered: u64,
    /// Copies passed on.
    pub forwarded: u64,
    /// Copies of known broadcasts.
    pub duplicates: u64,
    /// Frames that broke a rule or a limit.
    pub rejected: u64,
    /// Large broadcasts that did not come in whole.
    pub lost: u64,
}
