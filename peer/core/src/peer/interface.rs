//! The types that a [`Peer`](super::Peer) and its driver exchange.
//!
//! A *membership* is one stay of the peer in a room. A
//! message is either *plain* text or bytes, or consists of *items*, the typed parts that channels,
//! requests, files and shared states use.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{Frame, Latest, Way};
use easypeers_proto::wire::item::Item;
use easypeers_proto::{InfoHash, MessageId, PeerId};

use super::documents::SharedDocuments;
use super::signer::Crypto;
use crate::direct::{Delivery, Outcome};
use crate::mesh::{self, Goodbye, LinkId};
use crate::message::{Class, Signed};
use crate::reasons::{CloseReason, Explanation};
use crate::signal;

/// The configuration of one membership.
#[derive(Debug)]
pub struct Settings<'a> {
    pub mesh: mesh::Settings,
    pub has_password: bool,
    pub identity: Arc<Identity>,
    pub topic: InfoHash,
    pub name: &'a str,
    pub profile: &'a str,
    pub documents: SharedDocuments,
    /// What [`Documents::move_to`](super::Documents::move_to) has returned for this swarm, or 0 for
    /// the first.
    pub generation: u64,
    pub crypto: Box<dyn Crypto>,
    /// The seed for the keys of end-to-end encrypted messages. It must be secret and random.
    pub seed: [u8; 32],
}

/// Read-only queries that the driver answers about the links and the application. The defaults
/// describe links whose queues are always empty, and an application that allows everybody and reads
/// at once.
///
/// A `source` identifies one of a link's queues, as in [`Turn::Source`].
pub trait Surroundings {
    /// Whether a link can accept a broadcast of this size without delay.
    fn has_room(&self, _link: LinkId, _size: usize) -> bool {
        true
    }

    /// How many bytes of direct messages from this source are queued for a link.
    fn queued(&self, _link: LinkId, _source: [u8; 20]) -> usize {
        0
    }

    /// Whether a link paces the direct messages of this source itself.
    fn is_paced(&self, _link: LinkId, _source: [u8; 20]) -> bool {
        false
    }

    /// Whether direct messages from this source are still in flight on a link. A driver that
    /// returns `true` must close stalled links itself.
    fn is_carrying(&self, _link: LinkId, _source: [u8; 20]) -> bool {
        false
    }

    /// Whether a link still has frames that wait for [`Output::Release`].
    fn is_held(&self, _link: LinkId) -> bool {
        true
    }

    /// Whether the application allows this member, so that the peer may link to it and deliver its
    /// messages.
    fn allows(&self, _member: PeerId) -> bool {
        true
    }

    /// Bytes of direct messages that the application has not read.
    fn unread(&self) -> usize {
        0
    }

    /// Whether the application shares the peer's event loop, as in a browser. Its listeners have
    /// then run by the time a timer of zero length fires.
    fn shares_task(&self) -> bool {
        false
    }

    /// Whether timers may fire much too late, as in a hidden browser tab.
    fn is_throttled(&self) -> bool {
        false
    }
}

/// Identifies one call of the application. The driver chooses the number, and gets one
/// [`Output::Answer`] for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Call(pub u64);

/// The content type and the payload of a message.
pub type Data = (Content, Arc<[u8]>);

/// An item that is ready to be sent.
#[derive(Debug)]
pub struct Encoded {
    /// The stream within which the item is delivered in order.
    pub stream: u32,
    pub item: Arc<[u8]>,
}

impl Encoded {
    #[must_use]
    pub fn new(item: &Item<'_>) -> Self {
        Self {
            stream: item.stream(),
            item: item.encode().into(),
        }
    }
}

/// The result of a successful call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The broadcast is on its way.
    Sent(MessageId),
    /// A flush or a resignation is complete.
    Flushed,
    /// A direct message was delivered, or could not be.
    Receipt(Outcome),
    /// The member that answered a request, and its encoded item, which is a response or a failure.
    Response(PeerId, Vec<u8>),
}

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// No link came up in time.
    NoLink,
    /// All neighbours run Easypeers 1, which has no channels.
    NoChannels,
    /// This peer has left.
    Ended,
    /// The application sends messages faster than they can go out.
    TooFast,
    /// The send queue has no room for the message.
    Busy,
    /// A message of this many bytes exceeds the size limit.
    TooLong(usize),
    /// These broadcasts have made no progress for too long.
    NotReceived(Vec<MessageId>),
    /// A request was not answered in time.
    Timeout,
    /// No host accepted the request in time, so it has not run.
    NoHost,
    /// The receiver of the request has left.
    Left,
    /// The request could not be delivered, although its receiver is not known to have left.
    Unreachable,
    TooManyRequests,
    /// The application has cancelled the request.
    Cancelled,
    /// This peer cannot resign, because it is not the host or is already resigning.
    NotHost,
    /// The host cannot resign, because no other writer could succeed it.
    Alone,
}

/// A frame that is to be sent.
#[derive(Debug, Clone)]
pub enum Outgoing {
    Frame(Frame),
    /// A broadcast. A driver that has deferred the signature check must make it before sending, and
    /// call [`Peer::discard`](super::Peer::discard) if it fails.
    Gossip {
        way: Way,
        message: Arc<Signed>,
    },
}

/// How a frame is scheduled in a link's send queue. This is unrelated to the turns of the driver's
/// loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The frame has priority over those that are queued by source.
    First,
    /// The frame joins the queue of this source. Sources are served round-robin, so none can starve
    /// the others.
    Source([u8; 20]),
    /// The frame is a direct message that we forward. It is queued by its incoming link and its
    /// source.
    Relayed(LinkId, [u8; 20]),
    /// The frame waits for the next frame that is not held, or for [`Output::Release`].
    Held,
}

/// Who sent a message, and how it arrived.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// The id of the broadcast or the direct message.
    pub id: MessageId,
    pub from: PeerId,
    /// The sender's run, which changes when the sender restarts.
    pub(super) epoch: u64,
    /// Which user wrote the message, since several users can have one address in turn.
    pub(super) user: Option<UserMark>,
    /// The sender of this broadcast could not write when it sent it.
    pub is_by_viewer: bool,
    pub is_direct: bool,
    /// The direct message is out of order, because a later one of its sender was delivered before
    /// it.
    pub is_late: bool,
}

/// The bytes of a message that has arrived.
#[derive(Debug)]
pub enum Body {
    /// The payload of this broadcast, which saves a copy.
    Payload(Arc<Signed>),
    Bytes(Vec<u8>),
}

impl Body {
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Payload(message) => message.payload(),
            Self::Bytes(bytes) => bytes,
        }
    }
}

/// An action for the driver to carry out, or an event for the application.
#[derive(Debug)]
pub enum Output {
    Send {
        links: Vec<LinkId>,
        frame: Outgoing,
        class: Class,
        turn: Turn,
    },
    /// Send this frame unreliably, bypassing the link's queue. The receiver handles it like any
    /// other frame.
    Datagram(LinkId, Latest),
    /// Send the frames that this link has queued as [`Turn::Held`].
    Release(LinkId),
    /// Close this link, after sending the goodbye if there is one.
    Close(LinkId, Option<Goodbye>, CloseReason),
    /// Create, accept or drop a WebRTC connection, or send its offer or answer to a tracker.
    Signal(signal::Output),
    /// Announce at once, because the trackers' counts are out of date. With `reconnects`, open new
    /// connections first, as is necessary after a long sleep.
    AskTrackers { reconnects: bool },
    /// Announce at once, and replace the connections that do not answer soon.
    CheckTrackers,
    /// Ask the application for a new pass, and hand the result to
    /// [`Peer::on_pass`](super::Peer::on_pass).
    AskPass,
    /// This peer is offline, because its pass has expired or its user was removed.
    PassLost { is_removed: bool },
    /// Split this large broadcast into [`Pieces`](super::Pieces), and pass them to
    /// [`Peer::on_pieces`](super::Peer::on_pieces). This is left to the driver because hashing is
    /// slow.
    Cut(Data),

    /// The result of a call.
    Answer(Call, Result<Answer, Failure>),
    /// A plain broadcast has arrived, or one that was bridged from Easypeers 1. A large broadcast
    /// has its content in `data`.
    Broadcast {
        message: Arc<Signed>,
        hops: u8,
        data: Option<Vec<u8>>,
    },
    /// A plain direct message.
    Direct(Delivery),
    /// Items have arrived. The driver delivers those of channels and files, and ignores the rest.
    Items(Origin, Body),
    /// Run the handler for this encoded request, and then call
    /// [`Peer::respond`](super::Peer::respond).
    Request(PeerId, Vec<u8>),
    /// Nobody waits for the answer to this request any more.
    StopHandler(PeerId, u64),

    /// There is a new neighbour with this address.
    Connect(PeerId),
    /// The neighbour with this address is gone.
    Disconnect(PeerId),
    /// An allowed member is on the list with this record. The same record may be reported again.
    Listed(Arc<Record>),
    /// A member has left the list, or is not allowed. It may never have been reported as listed.
    Unlisted(PeerId),
    /// [`Peer::host`](super::Peer::host) has changed.
    Host,
    /// Write this explanation to the log.
    Explain(Explanation),
    /// This peer has stopped waiting for a link to the members that the trackers count, and enters
    /// the room alone.
    Unreached,
    /// The application has missed at least this many broadcasts, or may have missed any number
    /// during a long absence.
    Missed(u64),
    /// Something has changed in the [`Documents`](super::Documents).
    Documents,
    /// Our wall clock is this many milliseconds ahead of the neighbours' clocks. `None` means that
    /// it is right again.
    ClockOff(Option<i64>),
    /// Count one message as sent by this peer.
    Sent,
    /// Count one frame, message or item of another member as rejected.
    Rejected,

    /// One of our broadcasts has gone out. A bridge to Easypeers 1 passes it on.
    Published(Arc<Signed>),
    /// The lookup of a member's public keys has ended, with `None` if it failed.
    Keys(PeerId, Option<PublicKeys>),
}
