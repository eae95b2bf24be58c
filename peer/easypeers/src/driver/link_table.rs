//! The table of this peer's links. This file defines the entries, and adds one for each connection
//! that opens.
//!
//! Each link has a task that does its I/O, and an *outbox* of frames to send. A link is *admitted*
//! when its handshake has succeeded, and *up* once the mesh (the routing logic in `easypeers_core`)
//! uses it. A *successor* is a new link that replaces a link to the same peer.
//!
//! The submodules handle the links' events (`incoming`), queue frames (`outgoing`), close links
//! (`closing`), answer questions about them (`queries`) and track a tracker's rate limits
//! (`throttling`).

mod closing;
mod incoming;
mod outgoing;
mod queries;
mod throttling;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use easypeers_core::map::Map;
use easypeers_core::mesh::{LinkId, Mesh};
use easypeers_core::peer::signatures::Signatures;
use easypeers_core::session::Credentials;
use easypeers_core::signal::{self, AttemptId};
use easypeers_core::time::Mono;
use easypeers_proto::PeerId;
use easypeers_proto::tracker::fallback::Limit;
use tokio::sync::{Notify, mpsc, oneshot};

use super::action::Action;
use super::pair::{KeyedLink, Origin};
use crate::link::carrier::Carrier;
use crate::link::framed::{
    DatagramQueue, DatagramSender, Ends, Extras, FromLink, LinkTask, Outbox, Traffic,
};
use crate::model::{Limits, Options};

/// Why a link is being opened.
#[derive(Debug)]
pub(super) enum Cause {
    /// The signalling, which exchanges offers and answers, has made this attempt to connect.
    Attempt(AttemptId),
    /// The link replaces another one. The sender is dropped when the new link ends.
    Successor(oneshot::Sender<()>),
}

/// The state of one link. It exists from when the connection opens until the link's task has ended.
#[derive(Debug)]
struct Entry {
    outbox: Arc<Outbox>,
    /// The queue for frames that are sent unreliably. Only a WebRTC link has one.
    datagrams: Option<DatagramSender>,
    /// The peer that we expect at the other end, according to the tracker or member that relayed
    /// its offer or answer.
    expected: PeerId,
    /// The signalling's connection attempt that made this link. It is cleared once the link is up.
    attempt: Option<AttemptId>,
    /// The neighbour has proven to be a member, and understands our frames.
    member: bool,
    /// The neighbour is a peer of Easypeers 1, the older JavaScript library.
    v1: bool,
    /// The neighbour says that it runs in a browser.
    browser: bool,
    /// The link goes through a TURN server.
    relayed: bool,
    /// Whether the ICE connectivity checks on this link go unanswered.
    is_suspect: bool,
    /// What is needed to replace this link (see `pair`). `None` unless both peers use a tracker
    /// that can relay links over WebSockets.
    origin: Option<Origin>,
    /// If the tracker that relays this link has paused bulk data, the limit that was exceeded.
    paused_by: Option<Limit>,
    /// The neighbour has said goodbye, because another link takes over.
    is_replaced: bool,
    /// If the link's task has ended and a successor is expected: when to tell the mesh that the
    /// link is closed, unless the successor is up before then.
    lingers_until: Option<Mono>,
    /// For a successor, the sender from `Cause::Successor`. Dropping it tells the task that opened
    /// the link to try again.
    on_end: Option<oneshot::Sender<()>>,
    is_end_logged: AtomicBool,
}

impl Entry {
    fn is_websocket(&self) -> bool {
        self.origin.as_ref().is_some_and(Origin::is_websocket)
    }
}

/// All links.
#[derive(Debug)]
pub(super) struct LinkTable {
    links: Map<LinkId, Entry>,
    /// The last `LinkId` that was assigned.
    last: u64,
    credentials: Arc<Credentials>,
    limits: Limits,
    traffic: Arc<Traffic>,
    events: mpsc::Sender<(LinkId, FromLink)>,
    room: Arc<Notify>,
    signatures: Signatures,
    uses_quic: bool,
    /// The tracker limit that is slowing down relayed links, and until when the peer's status
    /// reports it.
    throttled: Option<(Limit, Mono)>,
}

impl LinkTable {
    /// The events of the links' tasks are sent to `events`, and must be passed to
    /// [`on_event`](Self::on_event).
    pub(super) fn new(
        credentials: Arc<Credentials>,
        options: &Options,
        events: mpsc::Sender<(LinkId, FromLink)>,
    ) -> Self {
        Self {
            links: Map::default(),
            last: 0,
            credentials,
            limits: options.limits,
            traffic: Arc::default(),
            events,
            room: Arc::default(),
            signatures: Signatures::default(),
            uses_quic: options.quic,
            throttled: None,
        }
    }

    /// A signal that is notified when an outbox that was full has room again.
    pub(super) fn room(&self) -> Arc<Notify> {
        Arc::clone(&self.room)
    }

    /// The verifier for the signatures of messages that arrive on these links.
    pub(super) const fn signatures(&mut self) -> &mut Signatures {
        &mut self.signatures
    }

    /// Starts the task of a new link, which runs the handshakes first.
    ///
    /// `extras` lets the link open additional WebRTC connections to the same peer.
    pub(super) fn open(&mut self, cause: Cause, link: KeyedLink, extras: Arc<Extras>) {
        let (attempt, on_end) = match cause {
            Cause::Attempt(attempt) => (Some(attempt), None),
            Cause::Successor(on_end) => (None, Some(on_end)),
        };
        let (id, outbox) = self.insert(attempt, link.origin.pair.peer);
        let task = LinkTask {
            ends: Ends {
                id,
                outbox,
                events: self.events.clone(),
                traffic: Arc::clone(&self.traffic),
            },
            credentials: Arc::clone(&self.credentials),
            limits: self.limits,
            extras,
            #[cfg(quic)]
            uses_quic: self.uses_quic,
        };
        let (sender, datagrams) = DatagramQueue::new();
        if let Some(entry) = self.links.get_mut(&id) {
            entry.datagrams = matches!(link.link, Carrier::WebRtc(_)).then_some(sender);
            entry.origin = Some(link.origin).filter(|origin| origin.pair.fallback.is_some());
            entry.on_end = on_end;
        }
        task.spawn(link.link, link.channel, datagrams);
    }

    fn insert(&mut self, attempt: Option<AttemptId>, peer: PeerId) -> (LinkId, Arc<Outbox>) {
        self.last += 1;
        let id = LinkId(self.last);
        let outbox = Arc::new(Outbox::new(self.room()));
        let entry = Entry {
            outbox: Arc::clone(&outbox),
            datagrams: None,
            expected: peer,
            attempt,
            member: false,
            v1: false,
            browser: false,
            relayed: false,
            is_suspect: false,
            origin: None,
            paused_by: None,
            is_replaced: false,
            lingers_until: None,
            on_end: None,
            is_end_logged: AtomicBool::new(false),
        };
        self.links.insert(id, entry);
        (id, outbox)
    }

    /// When [`next_ended`](Self::next_ended) or [`ends_throttling`](Self::ends_throttling) has
    /// something to do.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let lingering = self.links.values().filter_map(|entry| entry.lingers_until);
        lingering
            .chain(self.throttled.map(|(_, until)| until))
            .min()
    }

    /// Finds a connection attempt whose link has come up since the last call. Returns the action
    /// that reports the success to the signalling.
    pub(super) fn next_opened(&mut self, mesh: &Mesh) -> Option<Action> {
        self.links.iter_mut().find_map(|(id, entry)| {
            let attempt = entry.attempt?;
            let peer = mesh.up_peer(*id)?;
            entry.attempt = None;
            Some(Action::Signal(signal::Input::AttemptOpened {
                attempt,
                peer,
            }))
        })
    }
}

#[cfg(test)]
mod tests;
