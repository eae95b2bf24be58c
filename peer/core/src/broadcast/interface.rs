//! The inputs, outputs and counters of [`Broadcast`](super::Broadcast).

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Chunk, ChunkRequest, Frame, Positions, Tree, Want, Way};
use easypeers_proto::{MessageId, PeerId};

use super::Delivery;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Penalty;

/// A broadcast received from a neighbour.
#[derive(Debug, Clone)]
pub struct Arrival {
    /// The link on which it arrived.
    pub link: LinkId,
    /// How it has come.
    pub way: Way,
    /// The message, whose signature has been verified.
    pub message: Arc<Signed>,
}

/// The header of a received broadcast, which is enough to refuse it before its signature is
/// verified.
#[derive(Debug, Clone, Copy)]
pub struct Headline {
    /// The link on which it arrived.
    pub link: LinkId,
    /// How it has come, according to the neighbour.
    pub way: Way,
    /// The log that it belongs to, unless it is a beacon or a lookup.
    pub log: Option<LogId>,
    /// The kind of the message.
    pub kind: Kind,
    /// The id of the message.
    pub id: MessageId,
    /// The author of the message.
    pub origin: PeerId,
    /// When the author started, in milliseconds since 1970. Its sequence numbers begin again with
    /// each epoch.
    pub epoch: u64,
    /// The number of the message in its log.
    pub sequence: u64,
    /// When the author sent the message, in milliseconds since 1970.
    pub time_ms: u64,
    /// The length of the signed message.
    pub bytes: u32,
}

impl Headline {
    /// Extracts the header of a message that arrived on this link.
    #[must_use]
    pub fn new(link: LinkId, way: Way, message: &Signed) -> Self {
        Self {
            link,
            way,
            log: message.log,
            kind: message.kind,
            id: message.id,
            origin: message.origin,
            epoch: message.epoch,
            sequence: message.sequence,
            time_ms: message.time_ms,
            bytes: message.bytes.len() as u32,
        }
    }
}

/// Why a broadcast is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The message's timestamp is too far from our clock. Either it is a replay, or a clock is
    /// wrong.
    OtherTime,
    /// We have had the message, or another one with its number, or do not need it any more.
    Duplicate,
    /// The author exceeds the rate limit.
    OverRate,
    /// The author is new to us, and the rate limit for new authors is reached.
    Stranger,
}

/// How far the application has got in an earlier stay in the room, so that it does not get the same
/// messages again.
#[derive(Debug, Clone, Default)]
pub struct Delivered {
    /// The last number of each log.
    pub logs: Vec<(LogId, u64)>,
    /// The authors of the large messages among those that were still downloading.
    pub unfinished: Vec<PeerId>,
    /// Since when the application has had all messages, in milliseconds since 1970.
    pub since_ms: u64,
    /// The application also wants what was sent between the two stays.
    pub continues: bool,
}

/// An event for [`Broadcast::handle`](super::Broadcast::handle).
#[derive(Debug)]
pub enum Input {
    /// A broadcast has arrived, and its signature is valid.
    Gossip(Arrival),
    /// A broadcast has arrived and was [refused](super::Broadcast::refusal).
    Refused(Headline, Refusal),
    /// A piece of a large broadcast has arrived, and matches the hash in its manifest.
    Chunk(LinkId, Chunk),
    /// We broadcast a message, with its pieces if it is a manifest.
    Publish {
        /// The message.
        message: Arc<Signed>,
        /// The pieces of a manifest.
        chunks: Vec<Arc<[u8]>>,
    },
    /// Forward this beacon, which came from [`Output::Beacon`].
    PassOn(Arrival),
    /// A neighbour says how far it has got in some logs.
    Positions(LinkId, Positions),
    /// A neighbour asks for a part of a log.
    Want(LinkId, Want),
    /// A neighbour requests pieces. An empty request says that it has the complete message.
    ChunkRequest(LinkId, ChunkRequest),
    /// A neighbour does not have the large message whose pieces we have requested.
    NoChunks(LinkId, MessageId),
    /// A neighbour names its place in the tree.
    Tree(LinkId, Tree),
    /// A neighbour answers a PING with this token.
    Answered(LinkId, u64),
    /// A link is up.
    LinkUp(LinkId),
    /// A link is about to be lost.
    LinkLeaving {
        /// The link.
        link: LinkId,
        /// Another link takes its place.
        is_replaced: bool,
    },
    /// A link is no longer in the table of neighbours.
    LinkGone(LinkId),
    /// This peer runs again after a pause, so missed messages may be waiting on its links.
    Woke,
    /// This peer leaves. It confirms what it has, and delivers what waits behind gaps.
    Leave,
    /// Run the timers that are due.
    Timeout,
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
        /// How it has come to us.
        way: Way,
        /// The message.
        message: Arc<Signed>,
        /// The broadcast's priority in the send queue.
        class: Class,
    },
    /// A broadcast for the application.
    Deliver(Delivery),
    /// At least this many broadcasts for the application are lost. Their author is named if we know
    /// it.
    Missed(Option<PeerId>, u64),
    /// Our broadcast has been sent, or is kept for members that are away.
    Published(Arc<Signed>),
    /// A beacon has arrived. Answer with [`Input::PassOn`] to forward it.
    Beacon(Arrival),
    /// A signed lookup has arrived.
    Lookup(Arc<Signed>),
    /// A message has revealed its author's keys, and a link that leads towards the author.
    AuthorSeen(Arrival),
    /// This neighbour broke a rule.
    Penalize(LinkId, Penalty),
    /// All neighbours have failed to send messages that they had, so we should look for another.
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

/// What has become of an author that is no longer on the member list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// It has said goodbye, and will send nothing more.
    Left,
    /// Its connection has ended. It has crashed, or has a short outage.
    Disconnected,
    /// It is silent, but still connected to a tracker.
    Frozen,
}
