//! The part of a connection that is shared between tasks. Any task may send frames through it, ask
//! it to close, or check when the client was last heard. Only the connection's own task, its
//! *owner*, reads from the socket.
//!
//! The connection also charges its buffers to the memory *budget* that all connections share
//! (`--max-buffered`), and remembers which relayed WebRTC offers the client may answer. Its *peers*
//! are the peer ids that the client has announced in swarms.

use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll};

use easypeers_proto::InfoHash;
use rustls::ServerConnection;

use crate::clock::Clock;
use crate::core::address_limits::{Slot, Source};
use crate::core::budget::{Account, UNBUDGETED_BYTES};
use crate::core::introductions::{Introductions, Room};
use crate::core::members::Handle;
use crate::core::outbox::{Class, Outbox, Pushed};
use crate::core::reach::{Reach, SharedReach};
use crate::core::site::Site;
use crate::core::solicited::Offerer;
use crate::net::socket::WriteHalf;
use crate::session::sending::{Inner, Sending};
use crate::settings::token::Grant;
use crate::telemetry::metrics::{ClosedBy, Label as _, Metrics};
use crate::telemetry::usage::Visit;
use crate::ws::deflate::Deflate;
use crate::ws::frame::PING;

/// A WebSocket connection that is shared between tasks. Connections are compared by their id.
pub struct Connection {
    identity: Identity,
    /// The negotiated parameters of permessage-deflate, if the client supports it.
    deflate: Option<Deflate>,
    metrics: Arc<Metrics>,
    sending: Sending<WriteHalf>,
    /// When the client last sent something, on the server's clock. In microseconds, because a pong
    /// may arrive in the same millisecond as its ping.
    heard_us: AtomicU64,
    /// When the socket last accepted bytes from the outbox. A client whose outbox drains is alive,
    /// even if it has sent no pong because our ping is still queued.
    drained_us: AtomicU64,
    /// When we last pinged the client, or else when it connected.
    pinged_ms: AtomicU64,
    /// When a partly received message began to arrive, or [`NO_UNFINISHED_MESSAGE`].
    unfinished_ms: AtomicU64,
    /// When we last pinged the client because another connection wanted its peer id, or 0 for
    /// never.
    claimed_us: AtomicU64,
    /// The [`ClosedBy`] that another task asked for, or [`NO_REQUEST`].
    close_request: AtomicU8,
    /// Whether the client has ever announced with the extension `gone`, which only Easypeers has.
    is_easypeers: AtomicBool,
    /// Whether the client has asked to be notified of peers whose connections are lost. Only such a
    /// client is reported to others when its own connection is lost.
    hears_of_gone: AtomicBool,
    /// Set by [`request_peer_check`](Self::request_peer_check) until the owner has checked its
    /// peers.
    needs_peer_check: AtomicBool,
    /// Which peers the client has met. It is recorded only for clients that make one offer at a
    /// time.
    introductions: OnceLock<Box<Mutex<Introductions>>>,
}

/// Identifies a connection and its client.
#[derive(Debug)]
pub(crate) struct Identity {
    /// Unique within the server.
    pub(crate) id: u64,
    pub(crate) visit: Visit,
    /// Tracks the connection's buffered bytes against `--max-buffered`.
    pub(crate) account: Account,
    /// What the client's access token allows.
    pub(crate) grant: Grant,
    /// Counts the connection against the limits of its IP address, until it is dropped. Loopback
    /// addresses have no limits, and so no slot.
    pub(crate) slot: Option<Slot>,
    /// Which peers the client can meet under `--nearby`.
    pub(crate) reach: SharedReach,
}

const NO_REQUEST: u8 = u8::MAX;
const NO_UNFINISHED_MESSAGE: u64 = u64::MAX;

/// The backlog of an outbox, by which the sweep detects clients that have stopped reading.
pub(crate) struct Waiting {
    pub(crate) messages: usize,
    /// Since when the socket has accepted no bytes, or `None` if the outbox is empty.
    pub(crate) since_ms: Option<u64>,
}

/// The shortest time between two pings of [`Connection::ping_for_claim`].
const MIN_CLAIM_PING_INTERVAL_US: u64 = 1_000_000;

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("id", &self.id())
            .finish_non_exhaustive()
    }
}

impl PartialEq for Connection {
    fn eq(&self, other: &Self) -> bool {
        self.id() == other.id()
    }
}

impl Handle for Arc<Connection> {
    fn has_ended(&self) -> bool {
        Connection::has_ended(self)
    }

    fn site(&self) -> Site {
        self.source().into()
    }

    fn reach(&self) -> Reach {
        Connection::reach(self)
    }
}

impl Connection {
    pub(crate) fn new(
        identity: Identity,
        socket: WriteHalf,
        tls: Option<ServerConnection>,
        outbox_limit: usize,
        deflate: Option<Deflate>,
        metrics: Arc<Metrics>,
        now_ms: u64,
    ) -> Self {
        let outbox = Outbox::new(tls, outbox_limit);
        Self {
            identity,
            deflate,
            metrics,
            sending: Sending::new(socket, outbox),
            heard_us: AtomicU64::new(now_ms * 1000),
            drained_us: AtomicU64::new(now_ms * 1000),
            pinged_ms: AtomicU64::new(now_ms),
            unfinished_ms: AtomicU64::new(NO_UNFINISHED_MESSAGE),
            claimed_us: AtomicU64::new(0),
            close_request: AtomicU8::new(NO_REQUEST),
            is_easypeers: AtomicBool::new(false),
            hears_of_gone: AtomicBool::new(false),
            needs_peer_check: AtomicBool::new(false),
            introductions: OnceLock::new(),
        }
    }

    /// Unique within the server.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.identity.id
    }

    /// Identifies the client for limits that span all its connections.
    pub(crate) fn source(&self) -> Source {
        Source::new(self.visit().address(), self.id())
    }

    /// The client's IP address and origin.
    pub(crate) fn visit(&self) -> &Visit {
        &self.identity.visit
    }

    pub(crate) fn reach(&self) -> Reach {
        self.identity.reach.get()
    }

    /// Changes which peers the client can meet under `--nearby`. The connection must have no peers
    /// in any swarm.
    pub(crate) fn set_reach(&self, reach: Reach) {
        self.identity.reach.set(reach);
    }

    /// The key under which this connection's swarm for an infohash is stored. With `--nearby only`,
    /// each network has its own key.
    pub(crate) fn key(&self, info_hash: InfoHash) -> InfoHash {
        self.reach().key(info_hash)
    }

    /// Counts a relayed offer in the metrics, by whether its sender shares this client's network or
    /// provider.
    pub(crate) fn count_closeness(&self, sender: Reach) {
        if let Some(closeness) = self.reach().closeness(sender) {
            self.metrics.offers_by_closeness.inc(closeness);
        }
    }

    /// What the client's access token allows.
    pub(crate) fn grant(&self) -> &Grant {
        &self.identity.grant
    }

    /// A new memory account for buffers that may outlive the connection, such as queued PeerJS
    /// messages.
    pub(super) fn new_account(&self) -> Account {
        self.identity.account.sibling()
    }

    /// Locks the record of which peers the client has met. The first call starts the recording.
    pub(super) fn start_introductions(&self) -> MutexGuard<'_, Introductions> {
        let introductions = self.introductions.get_or_init(Box::default);
        introductions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `then` with the record of which peers the client has met in a swarm, if one is kept.
    pub(crate) fn in_room<T>(
        &self,
        swarm: InfoHash,
        then: impl FnOnce(&mut Room) -> T,
    ) -> Option<T> {
        self.introductions.get()?;
        self.start_introductions().room(swarm).map(then)
    }

    /// Whether the client may compress its messages.
    pub(super) fn has_deflate(&self) -> bool {
        self.deflate.is_some()
    }

    /// Whether a message of this length to the client should be compressed.
    pub(super) fn compresses(&self, length: usize) -> bool {
        self.deflate.is_some_and(|deflate| deflate.wants(length))
    }

    /// Charges messages to the rate limit of the client's IP address. Returns false if they exceed
    /// it.
    pub(super) fn address_may_send(&self, now_ms: u64, messages: f32) -> bool {
        let slot = self.identity.slot.as_ref();
        slot.is_none_or(|slot| slot.may_send(now_ms, messages))
    }

    /// Charges relayed offers to the rate limit of the client's IP address. Returns false if they
    /// exceed it.
    pub(super) fn address_may_relay(&self, now_ms: u64, offers: f32) -> bool {
        let slot = self.identity.slot.as_ref();
        slot.is_none_or(|slot| slot.may_relay(now_ms, offers))
    }

    /// Whether the client's site has so many peers that this connection may add none. `peers` is
    /// the number that the connection has already.
    pub(super) fn site_is_at_peer_limit(&self, peers: usize) -> bool {
        let slot = self.identity.slot.as_ref();
        slot.is_some_and(|slot| slot.is_at_peer_limit(peers))
    }

    /// Updates the site's count of peers after this connection's number has changed from `before`
    /// to `after`.
    pub(super) fn count_peers(&self, before: usize, after: usize) {
        if let Some(slot) = &self.identity.slot {
            slot.count_peers(before, after);
        }
    }

    pub(super) fn is_easypeers(&self) -> bool {
        self.is_easypeers.load(Ordering::Relaxed)
    }

    pub(super) fn mark_as_easypeers(&self) {
        self.is_easypeers.store(true, Ordering::Relaxed);
    }

    pub(super) fn hears_of_gone(&self) -> bool {
        self.hears_of_gone.load(Ordering::Relaxed)
    }

    pub(super) fn set_hears_of_gone(&self, hears: bool) {
        self.hears_of_gone.store(hears, Ordering::Relaxed);
    }

    /// Asks the owner to check its peers, because one has expired or the settings were reloaded.
    pub(crate) fn request_peer_check(&self) {
        self.needs_peer_check.store(true, Ordering::Release);
        self.wake_owner();
    }

    /// Whether a check of the peers has been requested since the last call.
    pub(super) fn take_peer_check(&self) -> bool {
        let flag = &self.needs_peer_check;
        flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::Acquire)
    }

    pub(super) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Sends a frame that must not be lost. If the outbox is full, the connection is closed
    /// instead. Returns whether the frame was written or queued.
    pub fn send(&self, frame: &[u8]) -> bool {
        self.needed(frame, |_, _| {})
    }

    /// Sends the connection's final frames, which end with a Close frame. Later sends are dropped.
    pub(super) fn send_last(&self, frames: &[u8]) {
        self.needed(frames, |_, _| self.end());
    }

    /// Sends a frame that must not be dropped, and asks to close the connection if its outbox is
    /// full. Returns whether the frame was written or queued.
    fn needed(&self, frame: &[u8], then: impl FnOnce(&mut Inner, Pushed)) -> bool {
        let pushed = self.push(frame, Class::Needed, then);
        if pushed == Pushed::Full {
            self.request_close(ClosedBy::Slow);
        }
        !matches!(pushed, Pushed::Full | Pushed::Gone)
    }

    /// Sends a relayed offer, and remembers that an answer with `key` may follow. An offer that
    /// does not fit is dropped.
    pub(crate) fn send_offer(&self, frame: &[u8], key: u64, by: Offerer, now_ms: u64) -> Pushed {
        self.push(frame, Class::Offer, |inner, pushed| {
            if !matches!(pushed, Pushed::Full | Pushed::Gone) {
                inner.solicited.insert(key, by, now_ms);
            }
        })
    }

    /// Sends a relayed answer. If it does not fit, it is dropped and the connection stays open.
    /// Otherwise one client could disconnect another by flooding it.
    pub(crate) fn send_answer(&self, frame: &[u8]) -> bool {
        let pushed = self.push(frame, Class::Answer, |_, _| {});
        !matches!(pushed, Pushed::Full | Pushed::Gone)
    }

    /// Identifies this connection as the sender of an offer.
    pub(crate) fn as_offerer(&self) -> Offerer {
        Offerer {
            connection: self.id(),
            site: self.source().into(),
        }
    }

    /// Writes or queues a frame, and calls `then` with the result while the outbox is still locked.
    fn push(&self, frame: &[u8], class: Class, then: impl FnOnce(&mut Inner, Pushed)) -> Pushed {
        // When the memory budget runs low, offers and answers are dropped. Frames of
        // `Class::Needed`, such as responses and pings, are not.
        let has_room = |inner: &Inner| {
            let (outbox, length) = (&inner.outbox, frame.len());
            // A small frame for an empty outbox skips the budget, because it is usually written at
            // once.
            let is_first = outbox.memory() == 0 && length <= UNBUDGETED_BYTES;
            let has_room = || self.identity.account.has_room(outbox.growth(length));
            class == Class::Needed || is_first || has_room()
        };
        self.sending.push(frame, class, has_room, |inner, pushed| {
            then(inner, pushed);
            // The budget may have run out since the check above. Only a needed frame closes the
            // connection then, because offers and answers come from other clients.
            if !self.weigh(inner) && class == Class::Needed {
                self.request_close(ClosedBy::Buffered);
            }
        })
    }

    /// Charges the outbox's current size to the memory account. Returns false if the outbox has
    /// grown and the budget of all connections is exceeded.
    fn weigh(&self, inner: &mut Inner) -> bool {
        let memory = inner.outbox.memory();
        let before = std::mem::replace(&mut inner.outbox_memory, memory);
        memory == before || self.identity.account.resize(before, memory)
    }

    /// Charges a buffer's change of size from `before` to `after` bytes. If it has grown and the
    /// budget of all connections is exceeded, this connection is closed.
    pub(crate) fn resize(&self, before: usize, after: usize) {
        if !self.identity.account.resize(before, after) {
            self.request_close(ClosedBy::Buffered);
        }
    }

    /// Records when a partly received message began to arrive, or `None` if there is no such
    /// message.
    pub(super) fn set_unfinished(&self, since_ms: Option<u64>) {
        let since_ms = since_ms.unwrap_or(NO_UNFINISHED_MESSAGE);
        self.unfinished_ms.store(since_ms, Ordering::Relaxed);
    }

    /// When a message that is still incomplete began to arrive, in milliseconds, or `None` if all
    /// messages have arrived in full.
    pub(crate) fn unfinished_ms(&self) -> Option<u64> {
        Some(self.unfinished_ms.load(Ordering::Relaxed))
            .filter(|since| *since != NO_UNFINISHED_MESSAGE)
    }

    /// Consumes the record of an offer that was relayed to this client, so that it is answered only
    /// once. Returns the id of the offering connection, or `None` if no such offer is outstanding.
    pub(crate) fn take_solicited(&self, key: u64, now_ms: u64) -> Option<u64> {
        self.sending.lock().solicited.take(key, now_ms)
    }

    /// Whether offers were relayed to this connection that it may still answer.
    pub(crate) fn awaits_answer(&self) -> bool {
        !self.sending.lock().solicited.is_empty()
    }

    /// Sends a ping.
    pub(crate) fn ping(&self, now_ms: u64) {
        self.pinged_ms.store(now_ms, Ordering::Relaxed);
        self.push(&PING, Class::Needed, |_, _| {});
    }

    /// Pings the client to learn whether it is alive, because another connection wants its peer id.
    /// Anybody can cause this, so a ping from the last second is reused. Returns when the ping was
    /// sent.
    pub(crate) fn ping_for_claim(&self, now_us: u64) -> u64 {
        let claimed_us = self.claimed_us.load(Ordering::Relaxed);
        if claimed_us > 0 && now_us < claimed_us + MIN_CLAIM_PING_INTERVAL_US {
            return claimed_us;
        }
        self.claimed_us.store(now_us, Ordering::Relaxed);
        self.ping(now_us / 1000);
        now_us
    }

    pub(crate) fn pinged_ms(&self) -> u64 {
        self.pinged_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn heard_us(&self) -> u64 {
        self.heard_us.load(Ordering::Relaxed)
    }

    pub(crate) fn heard_ms(&self) -> u64 {
        self.heard_us() / 1000
    }

    /// When the socket last accepted bytes that had waited in the outbox, in microseconds.
    pub(crate) fn drained_us(&self) -> u64 {
        self.drained_us.load(Ordering::Relaxed)
    }

    /// Records that the client has sent something.
    pub(crate) fn hear(&self, now_us: u64) {
        self.heard_us.store(now_us, Ordering::Relaxed);
    }

    /// Forgets offers that may no longer be answered, and returns the outbox's backlog.
    pub(crate) fn tidy(&self, now_ms: u64) -> Waiting {
        let mut inner = self.sending.lock();
        inner.solicited.expire(now_ms);
        let messages = inner.outbox.messages();
        inner.waiting_ms = (messages > 0).then(|| inner.waiting_ms.unwrap_or(now_ms));
        let drained_ms = self.drained_us() / 1000;
        Waiting {
            messages,
            since_ms: inner.waiting_ms.map(|since| since.max(drained_ms)),
        }
    }

    /// Asks the owner to close the connection. If several reasons are given, the first one wins.
    pub(crate) fn request_close(&self, by: ClosedBy) {
        let _ = self.close_request.compare_exchange(
            NO_REQUEST,
            by as u8,
            Ordering::AcqRel,
            Ordering::Relaxed,
        );
        self.sending.wake_owner();
    }

    /// Takes the pending request to close the connection, if there is one.
    pub(super) fn close_requested(&self) -> Option<ClosedBy> {
        if self.close_request.load(Ordering::Relaxed) == NO_REQUEST {
            return None;
        }
        let by = self.close_request.swap(NO_REQUEST, Ordering::AcqRel);
        ClosedBy::ALL.get(usize::from(by)).copied()
    }

    /// Whether the connection is closed or closing, so that no more frames can be sent to it.
    pub(crate) fn has_ended(&self) -> bool {
        self.sending.has_ended()
    }

    /// Marks the connection as ended, so that later frames are dropped. The socket stays open.
    pub(super) fn end(&self) {
        self.sending.end();
    }

    /// Wakes the owner's task.
    pub(super) fn wake_owner(&self) {
        self.sending.wake_owner();
    }

    pub(super) fn register_owner(&self, cx: &Context<'_>) {
        self.sending.register_owner(cx);
    }

    /// Writes as much of the outbox as the socket takes.
    pub(super) fn poll_flush(&self, cx: &mut Context<'_>, clock: Clock) -> Poll<io::Result<()>> {
        self.sending.poll_flush(cx, |inner, has_moved| {
            self.weigh(inner);
            if has_moved {
                self.drained_us.store(clock.now_us(), Ordering::Relaxed);
            }
        })
    }

    /// Decrypts received TLS records. See [`Outbox::decrypt`].
    pub(super) fn decrypt(&self, bytes: &[u8], plain: &mut [u8]) -> io::Result<(usize, usize)> {
        self.sending.decrypt(bytes, plain)
    }

    pub(super) fn is_tls(&self) -> bool {
        self.sending.lock().outbox.is_tls()
    }

    /// Sends TLS's `close_notify` and TCP's FIN. The client can still read what was sent before.
    pub(super) fn shut_down_writing(&self) {
        self.sending.shut_down();
        self.weigh(&mut self.sending.lock());
    }
}
