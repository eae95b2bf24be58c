//! The actions through which the parts of the driver affect each other. A part returns them as
//! values, and the event loop carries them out.
//!
//! The driver is the task that does the I/O for the protocol core.

use std::sync::Arc;

use easypeers_core::mesh::{self, LinkId};
use easypeers_core::message::Class;
use easypeers_core::session::SessionError;
use easypeers_core::signal::{self, AttemptId};
use easypeers_core::tracker::TrackerId;
use easypeers_proto::{OfferId, PeerId};

use super::pair::{KeyedLink, Origin};
use crate::link::framed::Outbox;
use crate::model::Message;

/// Something that the event loop has to do. Actions are carried out in the order in which they are
/// returned.
#[derive(Debug)]
pub(super) enum Action {
    /// An input for the mesh.
    Mesh(mesh::Input),
    /// Sign this message from a peer of Easypeers 1 (the older JavaScript library), and broadcast
    /// it in the mesh.
    #[cfg_attr(
        not(feature = "compat"),
        expect(dead_code, reason = "only a bridge does")
    )]
    Bridge(Vec<u8>),
    /// The neighbour has said goodbye.
    Goodbye(LinkId),
    /// An input for the *signalling*, the part of the core that decides when to make offers and
    /// answers. It calls each try to connect an *attempt*.
    Signal(signal::Input),
    /// Run the handshakes on a new connection.
    OpenLink {
        attempt: AttemptId,
        /// Boxed, because the other actions are much smaller.
        link: Box<KeyedLink>,
    },
    /// This link is about to be added to the mesh. Watch it, so that `successors` can replace it
    /// when it fails or when WebRTC becomes possible. `Origin` is what the two peers have agreed on
    /// for such replacements, and `Outbox` is the link's send queue.
    Watch(LinkId, Origin, Arc<Outbox>),
    /// The connection of this link has ended or is about to end, so the link must be replaced.
    Broken(LinkId),
    /// The connection of this link has ended, but the mesh keeps the link until it is replaced.
    Ended(LinkId),
    /// Bytes are moving on this link, so the neighbour is alive, although no whole frame has
    /// arrived.
    Progress(LinkId),
    /// The tracker that relays this link (because WebRTC has failed) is throttling it.
    Throttled(LinkId),
    /// Whether the tracker has paused bulk data on this link.
    Pause(LinkId, bool),
    /// The peer's connection status, or the reason that is shown with it, may have changed.
    UpdateStatus,
    /// Announce at a tracker with these offers.
    Announce {
        tracker: TrackerId,
        offers: Vec<(OfferId, Arc<str>)>,
    },
    /// Answer an offer through a tracker.
    Answer {
        tracker: TrackerId,
        to: PeerId,
        offer_id: OfferId,
        sdp: String,
    },
    /// Queue a frame, or a message of Easypeers 1, on these links.
    #[cfg_attr(
        not(feature = "compat"),
        expect(dead_code, reason = "only a bridge does")
    )]
    Send {
        links: Vec<LinkId>,
        frame: Arc<Vec<u8>>,
        class: Class,
    },
    /// Give a message to the application.
    Deliver(Message),
    /// Increase a counter of the statistics.
    Count(Count),
    /// Record why a link was refused, for the status and the statistics.
    LinkRefused(SessionError),
    /// Record why a connection failed, for the status.
    LinkFailed(String),
    /// The other peer has left during the handshake, which may count as a failed connection.
    HandshakeAborted(String),
    /// Report why this peer cannot make any connection, or with `None` that it can again.
    Obstacle(Option<String>),
    /// The statistics in the `View` (the snapshot that the application reads) are out of date.
    UpdateView,
}

/// A change to the statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    /// This peer has sent a message.
    Sent,
    /// A link, message or frame that was refused.
    Rejected,
    /// This many messages were not passed on, because a neighbour read too slowly or is a peer of
    /// Easypeers 1. Our own application has missed nothing.
    Unsent(u64),
    /// This many messages from Easypeers 1 were dropped, because they exceeded a limit of the
    /// bridge.
    #[cfg_attr(
        all(not(feature = "compat"), not(test)),
        expect(dead_code, reason = "only a bridge does")
    )]
    Dropped(u64),
}
