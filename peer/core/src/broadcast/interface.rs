//! The inputs, outputs and counters of [`Broadcast`](super::Broadcast).
//!
//! The parent module defines the terms. In short, a broadcast is *pushed* to some neighbours, and
//! is *announced* by its id to the rest, which can *pull* it. A large broadcast is sent as a signed
//! *manifest*, and its *pieces* are fetched afterwards. A *beacon* is a broadcast that checks
//! whether the mesh is connected, and a *lookup* is one that searches for a member. A *digest* sums
//! up a member's cache of broadcasts, so that two neighbours can find what either has missed.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{
    Chunk, ChunkRequest, Clock, Digest, Frame, IHave, Missed, Prefix, Pull, Pushed, Summary, Tree,
};
use easypeers_proto::{MessageId, PeerId};

use super::Passing;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Penalty;

/// A broadcast received from a neighbour.
#[derive(Debug)]
pub struct Arrival {
    /// The link on which it arrived.
    pub link: LinkId,
    /// The number of links that it crossed before this one.
    pub hops: u8,
    /// Why the neighbour sent it.
    pub pushed: Pushed,
    /// Members that have already been sent a copy.
    pub has: Vec<Prefix>,
    /// The message, whose signature has been verified.
    pub message: Arc<Signed>,
}

/// The header of a received broadcast, which is enough to refuse it before its signature is
/// verified.
#[derive(Debug, Clone, Copy)]
pub struct Headline {
    /// The link on which it arrived.
    pub link: LinkId,
    /// The number of links that it crossed before this one, according to the neighbour.
    pub hops: u8,
    /// Why the neighbour sent it.
    pub pushed: Pushed,
    /// The kind of the message.
    pub kind: Kind,
    /// The id of the message.
    pub id: MessageId,
    /// The author of the message.
    pub origin: PeerId,
    /// When the author started, in milliseconds since 1970. Its sequence numbers begin again with
    /// each epoch.
    pub epoch: u64,
    /// The sequence number among the author's messages of this epoch.
    pub sequence: u64,
    /// When the author sent the message, in milliseconds since 1970.
    pub time_ms: u64,
}

impl Headline {
    /// Extracts the header of a message that arrived on this link.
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
    /// The message's timestamp is too far from our clock. Either it is a replay, or a clock is
    /// wrong.
    OtherTime,
    /// The message's sequence number has been seen before, or is too old to tell.
    Repeated,
    /// The author exceeds the rate limit.
    OverRate,
    /// The author is new to us, and the rate limit for new authors is reached.
    Stranger,
    /// The message is large, and other large messages use up the memory budget. An invalid manifest
    /// is reported this way too.
    NoRoom,
}

/// Why our broadcast was not published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsent {
    /// No link came up before the timeout.
    NoLink,
    /// The queue of messages that wait for our rate limit is full.
    TooFast,
}

/// An event for [`Broadcast::handle`](super::Broadcast::handle).
#[derive(Debug)]
pub enum Input {
    /// A broadcast that is not [known](super::Broadcast::knows) has arrived, and its signature is
    /// valid.
    Gossip(Arrival),
    /// Another copy of a known broadcast has arrived.
    Duplicate {
        /// The link.
        link: LinkId,
        /// The broadcast.
        id: MessageId,
    },
    /// A broadcast has arrived and was [refused](super::Broadcast::refusal).
    Refused(Headline, Refusal),
    /// A piece of a large broadcast has arrived, and matches the hash in its manifest.
    Chunk(Chunk),
    /// We broadcast a message, with its pieces if it is a manifest.
    Publish {
        /// The message.
        message: Arc<Signed>,
        /// The pieces of a manifest.
        chunks: Vec<Arc<[u8]>>,
    },
    /// Forward this beacon, which came from [`Output::Beacon`].
    PassOn(Box<Passing>),
    /// A neighbour has these broadcasts.
    IHave(LinkId, IHave),
    /// A neighbour wants broadcasts to be pushed to it.
    Graft(LinkId),
    /// A neighbour wants broadcasts to be announced only.
    Prune(LinkId),
    /// A neighbour starts a comparison of our caches, or answers ours.
    Digest(LinkId, Digest),
    /// A neighbour names its place in the tree.
    Tree(LinkId, Tree),
    /// A neighbour has broadcasts, or asks for them.
    Summary(LinkId, Summary),
    /// A neighbour asks which broadcasts we have from a gap.
    Missed(LinkId, Missed),
    /// A neighbour reports the time on an author's clock.
    Clock(Clock),
    /// A neighbour asks for broadcasts.
    Pull(LinkId, Pull),
    /// A neighbour requests pieces. An empty request says that it has the complete message.
    ChunkRequest(LinkId, ChunkRequest),
    /// A neighbour answers a PING with this token, which confirms that it has received the
    /// broadcasts that we sent before that PING.
    Answered(LinkId, u64),
    /// A link is up, and may become part of the spanning tree along which broadcasts are pushed.
    LinkUp(LinkId),
    /// A link to a member is up, and our neighbours have been told our new number of links. Start
    /// comparing digests along it.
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
        /// The link that will be closed.
        old: LinkId,
        /// The link that replaces it.
        new: LinkId,
    },
    /// A link has closed or its send queue was dropped, so our unconfirmed broadcasts on it count
    /// as lost.
    CopiesLost(LinkId),
    /// Send our queued broadcasts, as far as the limits allow.
    Flush,
    /// Run the timers that are due, except those of large messages.
    Timeout,
    /// Run the timers of large messages that are due.
    LargeTimeout,
}

/// An action or a notification from [`Broadcast::take_outputs`](super::Broadcast::take_outputs).
#[derive(Debug)]
pub enum Output {
    /// Send a frame along these links.
    Send {
        /// The links.
        links: Vec<LinkId>,
        /// The frame.
        frame: Frame,
        /// The frame's priority in the send queue.
        class: Class,
    },
    /// Send a broadcast along these links.
    SendGossip {
        /// The links.
        links: Vec<LinkId>,
        /// The number of links that it has crossed.
        hops: u8,
        /// Why the broadcast is sent.
        pushed: Pushed,
        /// Members that have already been sent a copy.
        has: Vec<Prefix>,
        /// The message.
        message: Arc<Signed>,
        /// The broadcast's priority in the send queue.
        class: Class,
    },
    /// A broadcast for the application.
    Deliver {
        /// The message.
        message: Arc<Signed>,
        /// The number of links that it crossed.
        hops: u8,
    },
    /// A complete large broadcast for the application.
    DeliverLarge {
        /// The manifest of the broadcast.
        message: Arc<Signed>,
        /// The number of links that the manifest crossed.
        hops: u8,
        /// The content.
        data: Vec<u8>,
    },
    /// Our broadcast has been sent.
    Published(Arc<Signed>),
    /// Our broadcast was dropped without being sent.
    NotPublished {
        /// The message.
        id: MessageId,
        /// The reason.
        why: Unsent,
    },
    /// A beacon has arrived. Answer with [`Input::PassOn`] to forward it.
    Beacon(Box<Passing>),
    /// A signed lookup has arrived.
    Lookup(Arc<Signed>),
    /// A message has revealed its author's keys, and a link that leads towards the author.
    AuthorSeen {
        /// The message that has revealed the keys.
        message: Arc<Signed>,
        /// The link.
        link: LinkId,
        /// The number of links that the message crossed.
        hops: u8,
    },
    /// This neighbour broke a rule.
    Penalize(LinkId, Penalty),
    /// Our neighbours failed to forward several messages, so we should look for another neighbour.
    Deprived,
}

/// Totals since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Broadcasts given to the application.
    pub delivered: u64,
    /// Copies forwarded to neighbours.
    pub forwarded: u64,
    /// Received copies of broadcasts that we already had.
    pub duplicates: u64,
    /// Frames that broke a rule or a limit.
    pub rejected: u64,
    /// Large broadcasts that were given up before they were complete.
    pub lost: u64,
}
