//! Delivers each broadcast to every member of the room, although a member is linked to only a few
//! others.
//!
//! Members forward each other's messages. Forwarding along every link is fast and survives crashes,
//! but every member gets several copies. Forwarding along a spanning tree costs one copy, but one
//! crash cuts off a whole branch. So a room uses every link while it has little traffic, and
//! otherwise uses a tree and repairs the losses through the remaining links.
//!
//! # Terms
//!
//! - The *author* of a message is the member that signed it.
//! - To *push* a message is to send it unrequested. To *flood* it is to push it to all neighbours.
//! - An *eager* link belongs to the tree (`crate::tree`) or was added to it with GRAFT, which PRUNE
//!   undoes. Messages are pushed along eager links.
//! - Every other link is *lazy*. Unless a message is flooded, a lazy link only *announces* it, by
//!   its id (IHAVE) or by the first four bytes of its id (SUMMARY). A neighbour that lacks the
//!   message can then *pull* it.
//! - A pushed message carries the list `has`, which names members that have already been sent a
//!   copy.
//! - A *large* message does not fit into a frame. Its *manifest* is broadcast, and its *pieces* are
//!   fetched. [`Signed::is_large`] tests a much lower limit, above which a message is too costly to
//!   flood.
//! - A *beacon* is a rare broadcast with which the topology checks that the mesh is connected. A
//!   *lookup* is a broadcast with which routing finds a member. Neither goes to the application.
//! - A *digest* sums up the messages in a member's cache. Neighbours compare digests to find what
//!   they have missed.
//! - A *stranger* is an author from which we have not accepted a message recently.
//!
//! # Example: a message gets around a crashed member
//!
//! ```text
//! A ===== B (crashed)        A
//! ‖       ‖                  ‖                    ===  eager link
//! C - - - D ===== E          C ===== D ===== E    - -  lazy link
//!      before                  after step 4
//! ```
//!
//! 1. A pushes a message to B and C. Nobody has noticed B's crash yet, so D and E get nothing.
//! 2. C announces the message to D.
//! 3. D waits for as long as the tree should need. Then it pulls the message from C, and pushes it
//!    to E.
//! 4. D sends GRAFT, so C pushes the next messages at once. Under heavy load, D waits for a second
//!    loss first.
//! 5. When B's links time out, the tree is rebuilt without B. The graft expires later, and D sends
//!    PRUNE.
//!
//! If the announcement is lost too, D finds the loss when A's next message refers to the missing
//! one (`order`), or when it compares its cache with a neighbour's (`digests`).
//!
//! # Files
//!
//! - Receiving: `incoming` accepts or refuses a message, within the rate limits of `authors` and
//!   `strangers`. `order` and `delivery` give it to the application.
//! - Sending: `outgoing` chooses the links, by the load that `traffic` measures. `announcements`
//!   batches the ids.
//! - Recovering: `repair` pulls and grafts, `missing` tracks what to pull, and `cache` stores what
//!   others may pull.
//! - Our own messages: `publisher` queues them. `handover` and `confirming` make sure that a
//!   neighbour has received them.
//! - `large` transfers pieces.
//!
//! # Invariants
//!
//! - A message is delivered to the application at most once.
//! - A message is never pushed to its sender, its author, a neighbour that announced it, or a
//!   member in `has`.

mod announcements;
mod authors;
mod cache;
mod confirming;
mod delivery;
mod digests;
mod handover;
mod incoming;
mod interface;
mod large;
mod missing;
mod order;
mod outgoing;
pub(crate) mod publisher;
mod repair;
mod strangers;
#[cfg(test)]
mod tests;
mod traffic;

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{ChunkRequest, Digest, Frame, Prefix, Pull};

use crate::count::add;
use crate::expiring_map::ExpiringMap;
use crate::message::{Class, LinkId, Signed, prefix_of};
use crate::neighbors::{Neighbors, Penalty};
use crate::rate::Rate;
use crate::time::{Mono, Now};
use crate::tree::{Grafts, Tree};
use announcements::Announcements;
use authors::Authors;
use cache::Cache;
use confirming::witness;
use digests::{DigestAction, Digests};
use handover::Handover;
use large::LargeMessages;
use missing::Missing;
use order::Order;
use publisher::Publisher;
use traffic::Traffic;

pub use interface::{Arrival, Counters, Headline, Input, Output, Refusal, Unsent};
pub use order::Delivered;

/// How long members keep a broadcast for those that have missed it.
pub(crate) const KEPT_FOR: Duration = cache::MAX_AGE;

/// The most ids that we remember to detect duplicates cheaply: ten minutes at 100 messages a
/// second. Beyond that, `authors` still detects duplicates by their sequence numbers.
const MAX_SEEN_IDS: u32 = 65_536;

/// How long an id is remembered. This is twice [`MAX_CLOCK_SKEW_MS`], so the message is too old to
/// accept afterwards.
const SEEN_ID_TTL: Duration = Duration::from_secs(600);

/// How many ids can be looked up by their four-byte prefixes, and for how long. A SUMMARY covers
/// only the last few seconds.
const MAX_PREFIXES: u32 = 16_384;
const PREFIX_TTL: Duration = Duration::from_secs(30);

/// How far a message's timestamp may differ from our clock.
const MAX_CLOCK_SKEW_MS: u64 = 5 * 60 * 1000;

/// How long a message may have waited in a neighbour's send queue.
const MAX_QUEUE_TIME_MS: u64 = 60 * 1000;

/// How long our own large message waits for memory before other members' messages are evicted for
/// it.
const FORCED_EVICTION_DELAY: Duration = Duration::from_secs(30);

/// The most members in `has`. With six links each, this covers the receivers of the last two hops.
const MAX_HAS_LEN: usize = 32;

/// If a digest reveals this many messages that no neighbour forwarded to us, we look for another
/// neighbour. Losing one or two is normal when links break.
const DEPRIVED_THRESHOLD: usize = 3;

/// A newly accepted broadcast that we have yet to forward.
#[derive(Debug)]
pub struct Passing {
    source: Source,
    hops: u8,
    has: Vec<Prefix>,
    message: Arc<Signed>,
}

impl Passing {
    /// The message.
    #[must_use]
    pub const fn message(&self) -> &Arc<Signed> {
        &self.message
    }
}

/// Where a message came from.
#[derive(Debug)]
struct Source {
    link: LinkId,
    /// The neighbours that announced the message before it arrived.
    announced: Vec<LinkId>,
    /// We pulled the message to resynchronise, and not because it was overdue from the tree.
    is_resync: bool,
    /// This is the first message that we have seen from its author.
    is_first: bool,
}

impl Source {
    /// Whether the neighbour on this link has sent or announced the message to us.
    fn knows(&self, link: LinkId) -> bool {
        self.link == link || self.announced.contains(&link)
    }
}

/// Builds the output that sends a control frame along one link.
fn send(link: LinkId, frame: impl Into<Frame>) -> Output {
    Output::Send {
        links: vec![link],
        frame: frame.into(),
        class: Class::Control,
    }
}

/// One member's state of the broadcast protocol.
#[derive(Debug)]
pub struct Broadcast {
    /// The ids of the messages that we have accepted or published.
    seen: ExpiringMap<MessageId, ()>,
    /// The most recent of those ids, by the four-byte prefix that a SUMMARY uses.
    ids_by_prefix: ExpiringMap<Prefix, MessageId>,
    authors: Authors,
    cache: Cache,
    publisher: Publisher,
    traffic: Traffic,
    tree: Tree,
    grafts: Grafts,
    announcements: Announcements,
    missing: Missing,
    order: Order,
    digests: Digests,
    large: LargeMessages,
    pub(crate) handover: Handover,
    counters: Counters,
    out: Vec<Output>,
    /// When we last published a message other than a beacon.
    last_published: Option<Mono>,
    /// The last message that we forwarded, if it came from our parent in the tree.
    from_parent: Option<MessageId>,
}

impl Broadcast {
    /// Creates the state of a member that started at `started_ms`, in milliseconds since 1970.
    /// `rate` limits each author's messages, and `history` says how far before the start the
    /// application wants messages.
    ///
    /// We accept twice `rate` from other authors, so that jitter and clock drift do not make us
    /// refuse an author that keeps to the limit.
    #[must_use]
    pub fn new(started_ms: u64, rate: Rate, history: Duration) -> Self {
        Self {
            seen: ExpiringMap::new(MAX_SEEN_IDS, SEEN_ID_TTL),
            ids_by_prefix: ExpiringMap::new(MAX_PREFIXES, PREFIX_TTL),
            authors: Authors::new(Rate::new(rate.per_second * 2.0, rate.burst * 2.0)),
            cache: Cache::new(),
            publisher: Publisher::new(rate),
            traffic: Traffic::default(),
            tree: Tree::new(),
            grafts: Grafts::default(),
            announcements: Announcements::default(),
            missing: Missing::default(),
            order: Order::new(started_ms, history),
            digests: Digests::new(started_ms, history),
            large: LargeMessages::default(),
            handover: Handover::new(),
            counters: Counters::default(),
            out: Vec::new(),
            last_published: None,
            from_parent: None,
        }
    }

    /// Handles an input. Call [`take_outputs`](Self::take_outputs) afterwards.
    pub fn handle(&mut self, clocks: Now, neighbors: &Neighbors, input: Input) {
        let now = clocks.mono;
        match input {
            Input::Gossip(arrival) => self.on_gossip(clocks, neighbors, arrival),
            Input::Duplicate { link, id } => self.on_duplicate(now, neighbors, link, id),
            Input::Refused(headline, refusal) => {
                self.on_refused(clocks, neighbors, &headline, refusal);
            }
            Input::Chunk(chunk) => self.on_chunk(clocks, neighbors, chunk),
            Input::Publish { message, chunks } => {
                self.publish(clocks, neighbors, message, chunks);
            }
            Input::PassOn(passing) => self.pass_on(now, neighbors, *passing),
            Input::IHave(link, have) => self.on_i_have(now, neighbors, link, have),
            Input::Graft(link) => {
                self.grafts.on_graft(link);
                self.on_tree_change(now, neighbors, None);
            }
            Input::Prune(link) => self.grafts.on_prune(link),
            Input::Tree(link, place) => {
                let has_lost = self.tree.on_place(clocks, neighbors, link, place);
                self.on_tree_change(now, neighbors, has_lost.then_some(link));
            }
            Input::Summary(link, summary) => self.on_summary(clocks, neighbors, link, &summary),
            Input::Missed(link, gap) => self.on_missed(link, &gap),
            Input::Clock(clock) => self.order.on_clock(clocks, clock),
            Input::Digest(link, digest) => self.on_digest(clocks, neighbors, link, digest),
            Input::Pull(link, pull) => {
                for id in distinct(&pull.ids) {
                    self.resend(clocks, neighbors, link, id);
                }
            }
            Input::ChunkRequest(link, request) => {
                let served = self.large.on_request(now, link, &request, &mut self.out);
                add(&mut self.counters.forwarded, served.forwarded);
                add(&mut self.counters.rejected, served.rejected);
                if request.indices.is_empty()
                    && let Some(witness) = witness(clocks, neighbors, link)
                {
                    self.handover.on_complete(now, witness, &request.message);
                }
                if served.done {
                    // The message may be evictable now, which would free memory for one that waits.
                    self.flush(clocks, neighbors);
                    self.fetch_queued(now, neighbors);
                }
                // Serving a piece is progress for a message whose confirmation we wait for: our
                // own, or one that we hand over for an author that has left.
                if served.ours
                    || (served.forwarded > 0
                        && self
                            .handover
                            .received()
                            .any(|received| received.0 == request.message))
                {
                    self.handover.note_piece(now);
                }
            }
            Input::Answered(link, token) => {
                self.on_round_trip(now, neighbors, link);
                self.offer_backdated(clocks, neighbors, link);
                // The PONG confirms the broadcasts that we sent before its PING. Messages that are
                // still unconfirmed and have no copy in flight are offered to this neighbour or, if
                // it is unreliable, preferably to another one.
                if let Some(witness) = witness(clocks, neighbors, link) {
                    self.handover.on_answer(now, witness, token);
                    match self.handover.unreliable().contains(&witness.peer) {
                        true => self.offer_to_next(now, neighbors, Some(link)),
                        false => self.offer_stranded(now, link),
                    }
                }
            }
            Input::LinkUp(link) => {
                self.add_link(now, neighbors, link);
                if neighbors.mesh_links().all(|(other, _)| other == link) {
                    self.on_only_link(now);
                }
            }
            Input::Compare(link) => {
                self.digests.add_link(now, neighbors, link);
                self.offer_stranded(now, link);
            }
            Input::LinkLeaving { link, heir } => self.leave_link(now, neighbors, link, heir),
            Input::Replaced { old, new } => self.leave_link(now, neighbors, old, Some(new)),
            Input::CopiesLost(link) => {
                self.handover.forget_link(now, link);
                self.offer_to_next(now, neighbors, Some(link));
            }
            Input::Flush => self.flush(clocks, neighbors),
            Input::Timeout => {
                self.flush(clocks, neighbors);
                self.request_confirmation(clocks, neighbors);
                self.ask_for_gaps(clocks, neighbors);
                self.repair(now, neighbors);
                let has_surge = self.authors.has_surge(now);
                let load = (
                    has_surge,
                    self.traffic.is_busy(now),
                    self.time_in_flight(now, neighbors),
                );
                let (cache, out) = (&mut self.cache, &mut self.out);
                self.digests.on_timeout(clocks, neighbors, cache, load, out);
            }
            Input::LargeTimeout => {
                self.large.on_timeout(now, neighbors, &mut self.out);
                self.fetch_queued(now, neighbors);
            }
        }
        // Stop offering a manifest whose pieces we can no longer serve.
        for id in self.large.take_dropped() {
            self.cache.remove(&id);
        }
    }

    /// Pulls the manifests of queued large messages that now fit into memory.
    fn fetch_queued(&mut self, now: Mono, neighbors: &Neighbors) {
        while let Some((id, links)) = self.large.next_queued(now) {
            for (at, link) in links.into_iter().enumerate() {
                self.note_missing(now, neighbors, link, vec![id], at > 0);
            }
        }
    }

    /// Remembers an id, so that further copies and announcements of the message are recognised.
    fn note_seen(&mut self, now: Mono, id: MessageId) {
        self.seen.insert(now, id, ());
        self.ids_by_prefix.insert(now, prefix_of(id.as_bytes()), id);
    }

    /// Asserts that all tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        self.seen.check("ids that were here");
        self.authors.check(neighbors);
        self.cache.check();
        self.publisher.check();
        self.tree.check(neighbors);
        self.grafts.check(neighbors);
        self.announcements.check(neighbors);
        self.missing.check(neighbors);
        self.order.check();
        self.digests.check(neighbors);
        self.large.check();
        self.handover.check(neighbors);
    }

    /// Returns the outputs since the last call, in order.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// When [`Input::Timeout`] or [`Input::LargeTimeout`] is due.
    #[must_use]
    pub fn deadline(&self, neighbors: &Neighbors) -> Option<Mono> {
        let has_link = neighbors.up_links().next().is_some();
        (self.publisher.deadline(has_link).into_iter())
            .chain(self.tree.deadline())
            .chain(self.grafts.deadline())
            .chain(self.announcements.deadline())
            .chain(self.missing.deadline())
            .chain(self.large.deadline())
            .chain(self.order.deadline())
            .chain(self.handover.deadline())
            .chain(self.digests.deadline())
            .min()
    }

    pub(crate) fn expire(&mut self, now: Mono) {
        self.seen.expire(now);
        self.cache.expire(now);
        self.authors.expire(now);
        self.ids_by_prefix.expire(now);
        self.order.expire(now);
        self.handover.expire(now);
    }

    /// Prepares to recover the messages that are in flight on a working link, which we are about to
    /// close. In a busy room, the next announcements and messages reveal their loss.
    pub(crate) fn on_closing(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        if !self.traffic.is_busy(now) {
            let delay = self.time_in_flight(now, neighbors);
            self.digests.compare_without(now, link, delay);
        }
    }

    pub(crate) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.authors.forget_link(link);
        self.large.forget_link(now, link);
        self.grafts.on_prune(link);
        self.announcements.forget_link(link);
        self.missing.forget_link(link);
        self.digests.forget_link(link);
    }

    /// Returns the totals since the start.
    #[must_use]
    pub const fn counters(&self) -> Counters {
        let mut counters = self.counters;
        counters.delivered = self.order.count();
        counters.lost = self.large.lost();
        counters
    }

    /// Whether we have already seen this broadcast, so that the signature of another copy need not
    /// be checked.
    #[must_use]
    pub fn knows(&self, id: &MessageId) -> bool {
        (self.seen.contains(id) || self.large.held_manifest(id).is_some())
            && !self.large.has_lost(id)
            && !self.large.is_queued(id)
    }

    /// Asks the neighbours soon whether our broadcasts have arrived.
    pub(crate) fn hurry(&mut self) {
        self.handover.hurry();
    }

    /// Removes a message from the cache, so that neighbours can no longer pull it.
    pub(crate) fn discard(&mut self, id: &MessageId) {
        self.cache.remove(id);
    }

    /// Our own broadcasts that no neighbour is known to have yet, and when each last made progress.
    ///
    /// With `only_plain`, messages that belong to a channel are left out.
    pub(crate) fn unconfirmed(&self, only_plain: bool) -> impl Iterator<Item = (MessageId, Mono)> {
        self.handover.waiting(only_plain)
    }

    /// Whether we may publish another large broadcast of this size now.
    pub(crate) fn may_publish_large(&self, now: Mono, size: usize) -> bool {
        self.large.may_publish(now, size)
    }

    /// The manifest of an incomplete large message, against which its pieces are verified.
    #[must_use]
    pub fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.large.manifest(id)
    }

    /// The number of bytes that we would send in answer to this PULL.
    pub(crate) fn answer_len(&self, pull: &Pull) -> usize {
        let asked = distinct(&pull.ids).filter_map(|id| self.pullable(id));
        asked.map(|(_, message)| message.bytes.len()).sum()
    }

    /// Whether this request is a normal part of fetching a message, and therefore exempt from the
    /// link's rate limit.
    pub(crate) fn is_free_request(&self, link: LinkId, request: &ChunkRequest) -> bool {
        self.large.is_free_request(link, request)
    }

    /// Whether broadcasts that are not flooded are pushed along this link, rather than announced.
    #[must_use]
    pub fn is_eager(&self, link: LinkId) -> bool {
        self.tree.has(link) || self.grafts.has(link)
    }

    /// Whether to postpone exchanging messages with the timestamp `time_ms`, by this neighbour's
    /// clock, until a later comparison of digests.
    ///
    /// Messages that are older than the history that our application wants are kept only for other
    /// members. If they have many authors, exchanging them at once would use up the rate limit for
    /// new authors. We and our neighbours need that allowance to recover current messages.
    fn postpones(&self, now: Now, neighbors: &Neighbors, link: LinkId, time_ms: u64) -> bool {
        let their_ms = neighbors.wall_ms_at(now, link).unwrap_or(now.wall_ms);
        let age_ms = their_ms.saturating_sub(time_ms);
        !self.authors.has_spare_pulls(now.mono)
            && now.wall_ms.saturating_sub(age_ms) < self.digests.wanted_from_ms(now)
    }

    /// Handles a neighbour's digest, or its reply to ours.
    fn on_digest(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId, digest: Digest) {
        let now = clocks.mono;
        if !digest.reply && self.postpones(clocks, neighbors, link, digest.to_ms) {
            return;
        }
        match self
            .digests
            .on_digest(now, &self.cache, link, digest, &mut self.out)
        {
            DigestAction::Nothing => {}
            DigestAction::Reconcile { ours, theirs } => {
                self.reconcile(now, neighbors, link, &ours, theirs)
            }
            DigestAction::Penalize => {
                self.out.push(Output::Penalize(link, Penalty::BrokenRule));
            }
        }
    }
}

/// Whether a message's timestamp is close enough to `wall_ms`, allowing for `waited_ms` in a queue.
const fn is_timely(wall_ms: u64, message: &Headline, waited_ms: u64) -> bool {
    wall_ms.abs_diff(message.time_ms) <= MAX_CLOCK_SKEW_MS.saturating_add(waited_ms)
}

/// Skips repeated items, so that a request that names something twice is answered once.
fn distinct<T: PartialEq>(list: &[T]) -> impl Iterator<Item = &T> {
    let items = list.iter().enumerate();
    let first = items.filter(move |(at, item)| !list.iter().take(*at).any(|other| other == *item));
    first.map(|(_, item)| item)
}

/// The priority of a broadcast in a link's send queue.
const fn class(forwarded: bool, large: bool) -> Class {
    match (forwarded, large) {
        (true, true) => Class::ForwardedBulk,
        (true, false) => Class::Forwarded,
        (false, true) => Class::OwnBulk,
        (false, false) => Class::Own,
    }
}
