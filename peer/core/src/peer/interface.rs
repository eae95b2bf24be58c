//! What goes into a [`Peer`](super::Peer) and what comes out of it.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{Addition, Frame, Latest, Pushed};
use easypeers_proto::wire::item::Item;
use easypeers_proto::{InfoHash, MessageId, PeerId};

use super::documents::SharedDocuments;
use super::signer::Crypto;
use crate::direct::{Delivery, Outcome};
use crate::mesh::{self, Goodbye, LinkId};
use crate::message::{Class, Signed};
use crate::signal;

/// What a peer is made from.
#[derive(Debug)]
pub struct Settings<'a> {
    pub mesh: mesh::Settings,
    pub has_password: bool,
    pub identity: Arc<Identity>,
    pub topic: InfoHash,
    pub name: &'a str,
    pub profile: &'a str,
    pub documents: SharedDocuments,
    /// What [`Documents::move_to`](super::Documents::move_to) has returned for this swarm, or 0 for the first.
    pub generation: u64,
    pub crypto: Box<dyn Crypto>,
    /// Secret and random: it gives the keys of sealed messages.
    pub seed: [u8; 32],
}

/// What a peer may ask about its links and its application. Asking changes nothing. The defaults describe links whose queues are
/// always empty, and an application that allows everybody and reads at once.
pub trait Surroundings {
    /// Whether a link takes a broadcast of this size without delay.
    fn has_room(&self, _link: LinkId, _size: usize) -> bool {
        true
    }

    /// Bytes of direct messages of this source that wait for a link.
    fn queued(&self, _link: LinkId, _source: [u8; 20]) -> usize {
        0
    }

    /// Whether a link paces the direct messages of this source itself.
    fn is_paced(&self, _link: LinkId, _source: [u8; 20]) -> bool {
        false
    }

    /// Whether direct messages of this source are still on their way along a link. A driver that says so must
    /// close links that stand still.
    #[doc(hidden)]
    fn is_carrying(&self, _link: LinkId, _source: [u8; 20]) -> bool {
        false
    }

    /// Whether a link still has frames that wait for [`Output::Release`].
    fn is_held(&self, _link: LinkId) -> bool {
        true
    }

    /// Whether this peer links to a member and delivers what it sends.
    fn allows(&self, _member: PeerId) -> bool {
        true
    }

    /// Bytes of direct messages that the application has not read.
    fn unread(&self) -> usize {
        0
    }

    /// Whether the application runs in the same task as the peer, and so has had its turn after a wait of no time.
    fn shares_task(&self) -> bool {
        false
    }

    /// Whether timers may fire much too late, as in a hidden page.
    fn is_throttled(&self) -> bool {
        false
    }
}

/// What the trackers say, all together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// The most other members that any of them has counted since the last [`Output::AskTrackers`].
    pub others: Option<usize>,
    /// Each has answered or failed since then.
    pub is_complete: bool,
    /// One of them has just started.
    pub is_starting: bool,
    /// The application has switched them off.
    pub is_off: bool,
}

impl Count {
    pub(super) const fn is_lost(self) -> bool {
        self.is_complete && self.others.is_none()
    }
}

/// Names one call of the application. The driver chooses it, and gets one [`Output::Answer`] for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Call(pub u64);

/// The content of a message.
pub type Data = (Content, Arc<[u8]>);

/// An item that is ready to be sent.
#[derive(Debug)]
pub struct Encoded {
    /// The stream whose order it keeps.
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

/// How a call has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The broadcast is on its way.
    Sent(MessageId),
    /// A flush or a resignation is complete.
    Flushed,
    Receipt(Outcome),
    /// Who has answered a request, and the item, which may be a failure.
    Response(PeerId, Vec<u8>),
}

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// No link came up in time.
    NoLink,
    /// No neighbour takes channels.
    NoChannels,
    /// This peer has left.
    Ended,
    TooFast,
    Busy,
    TooLong(usize),
    /// These broadcasts have made no progress for too long.
    NotReceived(Vec<MessageId>),
    /// A request has got no answer in time.
    Timeout,
    /// No host has taken a request in time, so it has not run.
    NoHost,
    /// The member that a request asks has left.
    Left,
    Unreachable,
    TooManyRequests,
    /// The application has given the request up.
    Cancelled,
    /// Only the host can resign, and only if another writer can follow it.
    NotHost,
    Alone,
}

/// A frame that is to be sent.
#[derive(Debug, Clone)]
pub enum Outgoing {
    Frame(Frame),
    Addition(Addition),
    /// A driver that has put the check of its signature off makes it now, and calls [`Peer::discard`](super::Peer::discard) if that
    /// fails.
    Gossip {
        hops: u8,
        pushed: Pushed,
        has: Vec<PeerId>,
        message: Arc<Signed>,
    },
}

/// How a frame waits in the queue of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// It goes first.
    First,
    /// It takes turns with the frames of other sources.
    Source([u8; 20]),
    /// It is one of the direct messages that this link brings for others, from this source.
    Relayed(LinkId, [u8; 20]),
    /// It waits for the next frame that is not held, or for [`Output::Release`].
    Held,
}

/// How items arrived.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// The broadcast or the direct message that carried them.
    pub id: MessageId,
    pub from: PeerId,
    pub(super) user: UserMark,
    pub is_direct: bool,
    pub is_late: bool,
}

/// The bytes of a message that has arrived.
#[derive(Debug)]
pub enum Body {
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

/// What a peer wants done or known.
#[derive(Debug)]
pub enum Output {
    Send {
        links: Vec<LinkId>,
        frame: Outgoing,
        class: Class,
        turn: Turn,
    },
    /// Send this past the queue of the link, or lose it. The other end takes it as any other addition.
    Datagram(LinkId, Latest),
    /// The held frames of a link go out.
    Release(LinkId),
    /// The peer has let go of a link.
    Close(LinkId, Option<Goodbye>),
    Signal(signal::Output),
    /// What the trackers have said is out of date: announce at once. After a long sleep their connections are dead too.
    AskTrackers {
        reconnects: bool,
    },
    /// Ask the application for a new pass, and hand the result to [`Peer::on_pass`](super::Peer::on_pass).
    AskPass,
    /// This peer is offline, because its pass has expired or its user was removed.
    PassLost {
        is_removed: bool,
    },
    /// Make [`Pieces`](super::Pieces) of this, which takes long, and hand them to [`Peer::on_pieces`](super::Peer::on_pieces).
    Cut(Data),

    Answer(Call, Result<Answer, Failure>),
    /// A plain broadcast, or a bridged one. A large one has its content in `data`.
    Broadcast {
        message: Arc<Signed>,
        hops: u8,
        is_late: bool,
        data: Option<Vec<u8>>,
    },
    /// A plain direct message.
    Direct(Delivery),
    /// Items, of which the application takes those of channels and files.
    Items(Origin, Body),
    /// A member's item of the kind `Request`. The driver ends it with [`Peer::respond`](super::Peer::respond).
    Request(PeerId, Vec<u8>),
    /// Nobody waits for the answer to this request any more.
    StopHandler(PeerId, u64),

    Connect(PeerId),
    Disconnect(PeerId),
    /// A member that is allowed is on the list with this record. That may be no news.
    Listed(Arc<Record>),
    /// A member is not on the list, or not allowed. That may be no news.
    Unlisted(PeerId),
    /// [`Peer::host`](super::Peer::host) has changed.
    Host,
    /// This peer has stopped waiting for a link to the members that the trackers count, and goes on alone.
    Unreached,
    /// Something has changed in the [`Documents`](super::Documents).
    Documents,
    /// The wall clock is this many milliseconds ahead of the neighbours' clocks. `None`: it is right again.
    ClockOff(Option<i64>),
    /// A message of this peer was signed or accepted.
    Sent,
    /// Something that a member sent was refused.
    Rejected,

    /// One of our broadcasts has gone out. A bridge to Easypeers 1 passes it on.
    Published(Arc<Signed>),
    /// The search for a member's keys has ended.
    Keys(PeerId, Option<PublicKeys>),
}
