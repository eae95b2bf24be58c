//! The events, counters and queues that a link's tasks share with the driver.
//!
//! The driver queues outgoing frames in the link's *outbox*, and gets `FromLink` events back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use easypeers_core::mesh::LinkId;
use easypeers_core::session::SessionError;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::tracker::fallback::{Notice, Pause};
use easypeers_proto::wire::description::PeerKind;
use tokio::sync::mpsc;

use super::outbox::Outbox;

/// An event that a link's task reports to the driver.
#[derive(Debug)]
pub(crate) enum FromLink {
    /// The neighbour has proved its peer address and that it knows the room's key.
    Admitted {
        peer: PeerId,
        keys: PublicKeys,
        /// Whether we made the offer for this link.
        offered: bool,
        /// A number that both ends share, and that differs for every link.
        token: u64,
        kind: PeerKind,
    },
    /// The neighbour runs Easypeers 1, the older library, and has proved nothing. `peer` is the
    /// address that it claims.
    V1 {
        peer: PeerId,
        /// Whether we made the offer for this link.
        offered: bool,
    },
    /// A message of the peer protocol from an admitted neighbour.
    Frame(Vec<u8>),
    /// A message from a neighbour that runs Easypeers 1.
    V1Message(Vec<u8>),
    /// Whether the link goes through a TURN server. A link counts as direct until this is reported.
    Relayed(bool),
    /// Whether the neighbour has stopped answering ICE connectivity checks.
    Suspect(bool),
    /// The neighbour is alive, although no whole frame has arrived for a while.
    Progress,
    /// A notice from the tracker that relays the link.
    Notice(Notice),
    /// The tracker that carries the link has paused bulk data on it, or has ended the pause.
    Pause(Pause),
    /// An encrypted record was altered on its way through the tracker that relays the link. The
    /// link ends after this.
    Altered,
    /// The link has ended, which is its last event. The error is set if the handshake failed or the
    /// neighbour violated the protocol.
    Closed(Option<SessionError>),
}

/// A count that the tasks of all links add to.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Traffic counters, summed over all links.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// The bytes sent and received.
    pub(crate) sent: Count,
    pub(crate) received: Count,
    /// The outgoing datagrams that a link had no room for, and the incoming ones that we dropped.
    pub(crate) datagrams_unsent: Count,
    pub(crate) datagrams_refused: Count,
    /// The bytes that neighbours have acknowledged over QUIC, and the number of failed QUIC
    /// connections.
    pub(crate) quic_confirmed: Count,
    pub(crate) quic_failures: Count,
}

/// A link's connections to the driver: the outbox that it sends from, and the channel that it
/// reports to.
#[derive(Debug, Clone)]
pub(crate) struct Ends {
    pub(crate) id: LinkId,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) events: mpsc::Sender<(LinkId, FromLink)>,
    pub(crate) traffic: Arc<Traffic>,
}

impl Ends {
    /// Reports an event, and waits if the driver is busy. The link is not read in the meantime,
    /// which applies backpressure to the neighbour.
    pub(super) async fn tell(&self, event: FromLink) {
        let _ = self.events.send((self.id, event)).await;
    }
}
