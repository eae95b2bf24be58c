//! What a link's tasks share with the driver's loop.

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

/// What a link's task reports to the loop.
#[derive(Debug)]
pub(crate) enum FromLink {
    Admitted {
        peer: PeerId,
        keys: PublicKeys,
        offered: bool,
        token: u64,
        kind: PeerKind,
    },
    V1 {
        peer: PeerId,
        offered: bool,
    },
    Frame(Vec<u8>),
    V1Message(Vec<u8>),
    /// Whether the link goes through a TURN server. Until this event says so, it does not.
    Relayed(bool),
    /// Whether the checks of its connection go unanswered.
    Suspect(bool),
    /// The neighbour is alive, although no whole frame has arrived for a while.
    Progress,
    /// What the tracker that carries the link says about it.
    Notice(Notice),
    /// The tracker that carries the link has paused bulk data on it, or has ended the pause.
    Pause(Pause),
    /// A record was altered on its way through the tracker. The link ends after this.
    Altered,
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

/// What went through all links.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// Bytes.
    pub(crate) sent: Count,
    pub(crate) received: Count,
    /// Datagrams that a link had no room for, and those of neighbours that were dropped.
    pub(crate) datagrams_unsent: Count,
    pub(crate) datagrams_refused: Count,
    /// Bytes that neighbours have confirmed over QUIC, and how often it has failed.
    pub(crate) quic_confirmed: Count,
    pub(crate) quic_failures: Count,
}

/// Where one link's frames come from and go to.
#[derive(Debug, Clone)]
pub(crate) struct Ends {
    pub(crate) id: LinkId,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) events: mpsc::Sender<(LinkId, FromLink)>,
    pub(crate) traffic: Arc<Traffic>,
}

impl Ends {
    /// Waits if the loop is busy. Nothing is read meanwhile, so the neighbour waits too.
    pub(super) async fn tell(&self, event: FromLink) {
        let _ = self.events.send((self.id, event)).await;
    }
}
