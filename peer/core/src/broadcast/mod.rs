//! Broadcast: each message is passed on once. While there are few, small messages go to all neighbours, except through
//! a tracker. All others go along one tree, and the other neighbours only hear of them.
//!
//! - `publisher`: our own messages that wait.
//! - `handover`: our own messages that no neighbour is known to have yet. `confirming` asks the neighbours about them.
//! - `authors`: how much an author may say, and what it said.
//! - `strangers`: how many authors may speak for the first time.
//! - `traffic`: whether the room is busy. `announcements`: what neighbours outside the tree hear.
//! - `missing`: what we have only heard of. `repair`: asks for it, and grafts links.
//! - `order`: which messages the application gets, and when. `delivery` connects it to pieces and neighbours.
//! - `cache`: messages kept for others.
//! - `digests`: neighbours compare what they have.
//! - `large`: messages too large for one frame.
//!
//! Invariants: a message is delivered to the application once. It is never sent back along the link that it
//! came along, nor to its author, nor to a neighbour that has announced it or that `has` names. An extension is delivered only
//! if the driver listens for it, and only neighbours with [`Capabilities::BROADCASTS`] get it or hear of it.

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

use easypeers_proto::wire::frame::{
    Addition, Capabilities, ChunkRequest, Digest, Frame, Prefix, Pull, Pushed,
};
use easypeers_proto::{MessageId, PeerId};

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
use digests::{Called, Digests};
use handover::Handover;
use large::LargeMessages;
use missing::Missing;
use order::Order;
use publisher::Publisher;
use traffic::Traffic;

pub use interface::{Arrival, Counters, Headline, Input, Output, Refusal, Unsent};
pub use order::Delivered;

/// Ids remembered: those of ten minutes, at 100 messages a second. They tell copies apart from new messages
/// at little cost. When there are more, `authors` still knows what was here.
const SEEN: u32 = 65_536;

/// How long: twice the clock window.
const SEEN_AGE: Duration = Duration::from_secs(600);

/// Ids that are found by their prefixes, and for how long. A summary names messages of the last two seconds.
const RECENT: u32 = 16_384;
const RECENT_AGE: Duration = Duration::from_secs(30);

/// How far an author's clock may be off, in milliseconds.
const CLOCK_MS: u64 = 5 * 60 * 1000;

/// How long a message may have waited in the queue of a neighbour, in milliseconds.
const WAITED_MS: u64 = 60 * 1000;

/// How long a large message of ours waits for room before messages of others are dropped for it.
const LATE: Duration = Duration::from_secs(30);

/// Peers named in `has`. With six links each, these are the ones of the last two hops.
const MAX_HAS: usize = 32;

/// Messages that a neighbour must have had for two seconds and more without passing them on, for us to look for
/// another one. One or two are lost now and then where links break.
const DEPRIVED: usize = 3;

/// A broadcast that is new and on its way through us.
#[derive(Debug)]
pub struct Passing {
    source: Source,
    hops: u8,
    has: Vec<PeerId>,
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
    /// Neighbours that have announced it meanwhile.
    announced: Vec<LinkId>,
    /// We had asked for it, and not because the tree is broken.
    asked: bool,
    /// We had not heard its author before.
    is_first: bool,
}

impl Source {
    fn knows(&self, link: LinkId) -> bool {
        self.link == link || self.announced.contains(&link)
    }
}

/// A control frame for one link.
fn send(link: LinkId, frame: impl Into<Frame>) -> Output {
    Output::Send {
        links: vec![link],
        frame: frame.into(),
        class: Class::Control,
    }
}

/// Whether this neighbour takes extensions, MUTE, MISSED and short addresses.
fn is_current(neighbors: &Neighbors, link: LinkId) -> bool {
    let link = neighbors.get(link);
    link.is_some_and(|link| link.can(Capabilities::BROADCASTS))
}

/// Whether this neighbour takes TREE and SUMMARY.
fn has_tree(neighbors: &Neighbors, link: LinkId) -> bool {
    let link = neighbors.get(link);
    link.is_some_and(|link| link.can(Capabilities::TREE))
}

/// Control frames that [`Output`] has no place for, each with its links.
type Additions = Vec<(Vec<LinkId>, Addition)>;

/// Broadcasts on their way and those kept for others.
#[derive(Debug)]
pub struct Broadcast {
    seen: ExpiringMap<MessageId, ()>,
    recent: ExpiringMap<Prefix, MessageId>,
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
    additions: Additions,
    /// When we last published a message.
    spoke: Option<Mono>,
    /// The message that we passed on last, if it came from our parent.
    from_parent: Option<MessageId>,
}

impl Broadcast {
    /// Has heard nothing yet. `started_ms` is the start in milliseconds since 1970, `rate` what each author may
    /// say, `history` how much from before the start is wanted.
    ///
    /// Twice the rate is accepted from others. Messages that were sent at an even pace do not arrive at one, and
    /// clocks differ. So an author that keeps to its rate is never refused.
    #[must_use]
    pub fn new(started_ms: u64, rate: Rate, history: Duration) -> Self {
        Self {
            seen: ExpiringMap::new(SEEN, SEEN_AGE),
            recent: ExpiringMap::new(RECENT, RECENT_AGE),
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
            additions: Vec::new(),
            spoke: None,
            from_parent: None,
        }
    }

    /// Takes an input. Follow with [`take_outputs`](Self::take_outputs).
    pub fn handle(&mut self, clocks: Now, neighbors: &Neighbors, input: Input) {
        let now = clocks.mono;
        match input {
            Input::Gossip(arrival) => self.on_gossip(clocks, neighbors, arrival),
            Input::Duplicate { link, id, pushed } => {
                self.on_duplicate(now, neighbors, link, id, pushed);
            }
            Input::Refused(headline, refusal) => {
                self.on_refused(clocks, neighbors, &headline, refusal);
            }
            Input::Chunk(chunk) => self.on_chunk(clocks, neighbors, chunk),
            Input::Publish { message, chunks } => {
                self.publish(clocks, neighbors, message, chunks);
            }
            Input::PassOn(passing) => self.pass_on(now, neighbors, *passing),
            Input::IHave(link, have) => self.on_i_have(now, neighbors, link, have),
            Input::Graft(link) if neighbors.is_up(link) => {
                self.grafts.on_graft(link);
                self.on_new_ways(now, neighbors, None);
            }
            Input::Prune(link) => self.grafts.on_prune(link),
            Input::Digest(link, digest) => self.on_digest(now, neighbors, link, digest),
            Input::Pull(link, pull) => {
                for id in distinct(&pull.ids) {
                    self.resend(now, neighbors, link, id);
                }
            }
            Input::ChunkRequest(link, request) => {
                let served = (self.large).on_request(now, link, &request, &mut self.out);
                add(&mut self.counters.forwarded, served.forwarded);
                add(&mut self.counters.rejected, served.rejected);
                if request.indices.is_empty()
                    && let Some(witness) = witness(clocks, neighbors, link)
                {
                    self.handover.on_whole(now, witness, &request.message);
                }
                if served.done {
                    // There may be room for the next one.
                    self.flush(clocks, neighbors);
                    self.fetch_queued(now, neighbors);
                }
                if served.ours
                    || (served.forwarded > 0
                        && self.handover.received().any(|it| it.0 == request.message))
                {
                    self.handover.note_piece(now);
                }
            }
            Input::Answered(link, token) => {
                self.on_round_trip(now, neighbors, link);
                if let Some(witness) = witness(clocks, neighbors, link) {
                    self.handover.on_answer(now, witness, token);
                    match self.handover.unreliable().contains(&witness.peer) {
                        true => self.offer_to_next(now, neighbors, Some(link)),
                        false => self.offer_stranded(now, neighbors, link),
                    }
                }
            }
            Input::LinkUp(link) => {
                self.add_link(now, neighbors, link);
                if neighbors.mesh_links().all(|(other, _)| other == link) {
                    self.order.on_first_link(now);
                }
            }
            Input::Compare(link) => {
                self.digests.add_link(now, neighbors, link);
                self.offer_stranded(now, neighbors, link);
            }
            Input::LinkLeaving { link, heir } => self.leave_link(now, neighbors, link, heir),
            Input::Replaced { old, new } => self.leave_link(now, neighbors, old, Some(new)),
            Input::CopiesLost(link) => {
                self.handover.forget_link(now, link);
                self.offer_to_next(now, neighbors, Some(link));
            }
            // The tree mends itself.
            Input::Incomplete | Input::Graft(_) => {}
            Input::Flush => self.flush(clocks, neighbors),
            Input::Timeout => {
                self.flush(clocks, neighbors);
                self.ask_for_arrivals(clocks, neighbors);
                self.ask_for_gaps(clocks, neighbors);
                self.repair(now, neighbors);
                let crowded = self.authors.is_crowded(now);
                let load = (crowded, self.traffic.is_busy(now), self.traffic.delay(now));
                let (cache, out) = (&mut self.cache, &mut self.out);
                (self.digests).on_timeout(clocks, neighbors, cache, load, out);
            }
            Input::LargeTimeout => {
                self.large.on_timeout(now, neighbors, &mut self.out);
                self.fetch_queued(now, neighbors);
            }
        }
        // A manifest is of no use to others without the pieces.
        for id in self.large.take_dropped() {
            self.cache.remove(&id);
        }
    }

    /// Asks for the manifests of large messages that there is room for now.
    fn fetch_queued(&mut self, now: Mono, neighbors: &Neighbors) {
        while let Some((id, links)) = self.large.next_queued(now) {
            for (at, link) in links.into_iter().enumerate() {
                self.miss(now, neighbors, link, vec![id], at > 0);
            }
        }
    }

    /// A message is here for the first time.
    fn note_seen(&mut self, now: Mono, id: MessageId) {
        self.seen.insert(now, id, ());
        self.recent.insert(now, prefix_of(id.as_bytes()), id);
    }

    /// Asserts the caps of its tables.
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

    /// What is to be done since the last call, in order.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// The additions to be sent since the last call.
    pub(crate) fn take_additions(&mut self) -> Additions {
        std::mem::take(&mut self.additions)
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
        self.recent.expire(now);
        self.order.expire(now);
        self.handover.expire(now);
    }

    pub(crate) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.authors.forget_link(link);
        self.large.forget_link(now, link);
        self.grafts.forget_link(link);
        self.announcements.forget_link(link);
        self.missing.forget_link(link);
        self.digests.forget_link(link);
    }

    /// Counts since the start.
    #[must_use]
    pub const fn counters(&self) -> Counters {
        let mut counters = self.counters;
        counters.delivered = self.order.count();
        counters.lost = self.large.lost();
        counters
    }

    /// Whether a broadcast has been here: its signature need not be checked again.
    #[must_use]
    pub fn knows(&self, id: &MessageId) -> bool {
        (self.seen.contains(id) || self.large.held_manifest(id).is_some())
            && !self.large.has_lost(id)
            && !self.large.queues(id)
    }

    /// Asks the neighbours soon whether our broadcasts have arrived.
    pub(crate) fn hurry(&mut self) {
        self.handover.hurry();
    }

    /// Stops keeping a message for others.
    pub(crate) fn discard(&mut self, id: &MessageId) {
        self.cache.remove(id);
    }

    /// Our own broadcasts that no neighbour is known to have yet, and when each last made progress.
    pub(crate) fn unconfirmed(&self, only_plain: bool) -> impl Iterator<Item = (MessageId, Mono)> {
        self.handover.waiting(only_plain)
    }

    /// Whether another of our large broadcasts of this size may go out.
    pub(crate) fn has_room(&self, now: Mono, size: usize) -> bool {
        self.large.has_room_for_ours(now, size)
    }

    /// The manifest of a large message that is under way, to check its pieces with.
    #[must_use]
    pub fn manifest(&self, id: &MessageId) -> Option<&Arc<Signed>> {
        self.large.manifest(id)
    }

    /// Bytes of the broadcasts that a neighbour would be sent for this question.
    pub(crate) fn answer_len(&self, pull: &Pull) -> usize {
        let asked = distinct(&pull.ids).filter_map(|id| self.kept(id));
        asked.map(|(_, message)| message.bytes.len()).sum()
    }

    /// Whether this request is part of fetching a message. It costs nothing then.
    pub(crate) fn is_due(&self, link: LinkId, request: &ChunkRequest) -> bool {
        self.large.is_due(link, request)
    }

    /// Whether larger broadcasts go along this link in whole.
    #[must_use]
    pub fn is_eager(&self, link: LinkId) -> bool {
        self.tree.has(link) || self.grafts.has(link)
    }

    fn on_digest(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId, digest: Digest) {
        let shared = self.cache.shared(is_current(neighbors, link));
        match (self.digests).on_digest(now, shared, link, digest, &mut self.out) {
            Called::Nothing => {}
            Called::Level { ours, theirs } => self.level(now, neighbors, link, &ours, theirs),
            Called::Penalty => {
                self.out.push(Output::Penalize(link, Penalty::BrokenRule));
            }
        }
    }
}

/// Whether a copy too many of a message that comes this way is not wanted again.
const fn is_tree(pushed: Pushed) -> bool {
    matches!(pushed, Pushed::Tree | Pushed::Renewed)
}

/// Whether the date of a message is close enough to this time. `waited_ms` is how long it may have been in a queue.
const fn is_timely(wall_ms: u64, message: &Headline, waited_ms: u64) -> bool {
    wall_ms.abs_diff(message.time_ms) <= CLOCK_MS.saturating_add(waited_ms)
}

/// What a list asks for. What is there twice is answered once.
fn distinct<T: PartialEq>(list: &[T]) -> impl Iterator<Item = &T> {
    let items = list.iter().enumerate();
    let first = items.filter(move |(at, item)| !list.iter().take(*at).any(|other| other == *item));
    first.map(|(_, item)| item)
}

const fn class(forwarded: bool, large: bool) -> Class {
    match (forwarded, large) {
        (true, true) => Class::ForwardedBulk,
        (true, false) => Class::Forwarded,
        (false, true) => Class::OwnBulk,
        (false, false) => Class::Own,
    }
}
