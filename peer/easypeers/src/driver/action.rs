//! What a part of the driver wants from the others, as a value. The loop carries it out.

use std::sync::Arc;

use easypeers_core::mesh::{self, LinkId};
use easypeers_core::message::Class;
use easypeers_core::session::SessionError;
use easypeers_core::signal::{self, AttemptId};
use easypeers_core::tracker::TrackerId;
use easypeers_proto::wire::frame::Addition;
use easypeers_proto::{OfferId, PeerId};

use super::pair::{KeyedLink, Origin};
use crate::link::framed::Outbox;
use crate::model::Message;

/// What a part wants done, in the order in which it returns it.
#[derive(Debug)]
pub(super) enum Action {
    /// An input for the mesh.
    Mesh(mesh::Input),
    /// A frame for the mesh that not every peer knows.
    Addition(LinkId, Addition),
    /// Sign and publish this message of Easypeers 1.
    #[cfg_attr(
        not(feature = "compat"),
        expect(dead_code, reason = "only a bridge does")
    )]
    Bridge(Vec<u8>),
    /// The neighbour has said goodbye.
    Goodbye(LinkId),
    /// An input for the signalling.
    Signal(signal::Input),
    /// Run the handshakes on a new connection.
    OpenLink {
        attempt: AttemptId,
        /// Boxed, because the other actions are much smaller.
        link: Box<KeyedLink>,
    },
    /// This link is about to be admitted, and can be replaced by another one.
    Watch(LinkId, Origin, Arc<Outbox>),
    /// The connection of this link has ended or is about to end, so it needs a successor.
    Broken(LinkId),
    /// The neighbour is alive, although no whole frame has arrived.
    Progress(LinkId),
    /// The tracker holds bytes of this link back.
    Throttled(LinkId),
    /// Whether the tracker has paused bulk data on this link.
    Pause(LinkId, bool),
    /// The reason for the status may have changed.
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
    /// Count something.
    Count(Count),
    /// Say why a link was refused.
    LinkRefused(SessionError),
    /// Say why a connection failed.
    LinkFailed(String),
    /// Say why this peer can make no connection, or that it can.
    Obstacle(Option<String>),
    /// The counts in the view are out of date.
    UpdateView,
}

/// What is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    /// A message of this peer.
    Sent,
    /// A link, message or frame that was refused.
    Rejected,
    /// Messages lost because a neighbour, or the work for it, was too slow.
    Dropped(u64),
}
