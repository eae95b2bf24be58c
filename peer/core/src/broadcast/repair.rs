//! Recovers the broadcasts that the room's spanning tree fails to bring, and keeps the tree
//! informed of our links.
//!
//! Messages are pushed along the *eager* links, which are mainly those of the tree. The other,
//! *lazy* links only *announce* their ids, so that a member can *pull* what it lacks. To *graft* a
//! link is to make it eager for a while, and to *prune* it is to make it lazy again.
//!
//! An announcement of an unknown message starts a timer in [`missing`](super::missing). This file
//! chooses the timeout, and grafts the announcer's link if the message has to be pulled. The
//! [parent module](super) has an example.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{Graft, IHave, Prefix, Prune, Summary};

use super::missing::{Timeouts, padded};
use super::{Broadcast, Output, send};
use crate::count::add;
use crate::message::{Class, LinkId};
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};
use crate::tree::{Tree, pace};

/// How long we wait for an announced message at full load, in addition to the latency of the links.
const ARRIVAL_MARGIN: Duration = Duration::from_millis(200);

/// The round trip that is assumed for a neighbour that has not been probed yet.
const DEFAULT_ROUND_TRIP: Duration = Duration::from_millis(150);

/// A link's round trip is capped at this value, unless most of our links are slower. A single
/// neighbour could answer probes late on purpose.
const MAX_SINGLE_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The shortest wait for an announced message while our machine is overloaded. The tree is slow
/// then, and not broken.
const MIN_WAIT_UNDER_OVERLOAD: Duration = Duration::from_secs(5);

/// The most hops of the tree that a timeout allows for. A neighbour could claim a long path on
/// purpose.
const MAX_AWAITED_HOPS: usize = 16;

/// A graft may double our traffic, so it lasts for about this many broadcasts.
const BROADCASTS_PER_GRAFT: f32 = 128.0;

impl Broadcast {
    /// Adds a link to the tree and sends our path along it.
    pub(super) fn add_link(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        let place = self.tree.add_link(now, neighbors, link);
        self.out.extend(place.map(|place| send(link, place)));
    }

    /// Removes a link that is about to be lost from the tree. `heir` is the link that replaces it,
    /// if any.
    pub(super) fn leave_link(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        heir: Option<LinkId>,
    ) {
        self.tree.remove_link(now, neighbors, link, heir.is_some());
        self.on_tree_change(now, neighbors, None);
    }

    pub(crate) const fn tree(&self) -> &Tree {
        &self.tree
    }

    /// See [`Tree::take_lost_root`].
    pub(crate) const fn take_lost_root(&mut self) -> Option<Prefix> {
        self.tree.take_lost_root()
    }

    pub(crate) fn is_busy(&self, now: Mono) -> bool {
        self.traffic.is_busy(now)
    }

    pub(crate) const fn set_room_size(&mut self, size: u32) {
        self.traffic.room_size = size;
    }

    /// Updates a link's cost in the tree, and the time for which ordered delivery waits for a
    /// missing message, after the neighbour has answered a PING.
    pub(super) fn on_round_trip(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        let round_trips = neighbors.mesh_links().filter_map(|(_, link)| link.rtt());
        self.order
            .set_round_trip(round_trips.max().unwrap_or_default());
        if self.tree.on_round_trip(now, neighbors, link) {
            self.on_tree_change(now, neighbors, None);
        }
    }

    /// Handles a SUMMARY, which announces or requests messages by the prefixes of their ids.
    pub(super) fn on_summary(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        summary: &Summary,
    ) {
        let now = clocks.mono;
        if summary.asks {
            if self.is_repair_cheap(now) {
                self.announcements.hurry(now);
            }
            for (_, id) in self.requested_by(summary) {
                self.resend(clocks, neighbors, link, &id);
            }
        } else {
            let unknown = summary
                .ids
                .iter()
                .filter(|prefix| !self.ids_by_prefix.contains(prefix));
            let unknown = unknown.copied().map(padded).collect();
            self.note_missing(now, neighbors, link, unknown, true);
        }
    }

    /// The cached messages that a SUMMARY requests, without duplicates and sorted by sequence
    /// number.
    fn requested_by(&self, summary: &Summary) -> Vec<(u64, MessageId)> {
        let ids = summary
            .ids
            .iter()
            .filter_map(|prefix| self.ids_by_prefix.get(prefix));
        let kept = ids.filter_map(|id| Some((self.cache.get(id)?.1.sequence, *id)));
        let mut kept: Vec<_> = kept.collect();
        kept.sort_unstable();
        kept.dedup();
        kept
    }

    /// The number of bytes that we would send in answer to this frame.
    pub(crate) fn summary_answer_len(&self, summary: &Summary) -> usize {
        let asked = self.requested_by(summary);
        let kept = asked.iter().filter_map(|(_, id)| self.cache.get(id));
        kept.map(|(_, message)| message.bytes.len()).sum()
    }

    pub(super) fn on_i_have(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        have: IHave,
    ) {
        let unknown = self.filter_unknown(link, have.ids);
        self.note_missing(now, neighbors, link, unknown, !have.pull);
    }

    /// Returns the ids that are neither known nor queued for memory. For a queued message, the
    /// neighbour is recorded as a source.
    pub(super) fn filter_unknown(
        &mut self,
        link: LinkId,
        mut ids: Vec<MessageId>,
    ) -> Vec<MessageId> {
        ids.retain(|id| !self.knows(id) && !self.large.add_queued_source(link, id));
        ids
    }

    /// Records that a neighbour has messages that we lack. They are pulled at once, unless
    /// `may_come` says that the tree may still bring them.
    pub(super) fn note_missing(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        ids: Vec<MessageId>,
        may_come: bool,
    ) {
        let from = (
            link,
            self.timeouts(now, neighbors, link, self.missing.len()),
        );
        let refused = self.missing.add(now, from, ids, may_come, &mut self.out);
        add(&mut self.counters.rejected, refused);
        // Our parent announces only what it will not push, such as the messages from before it
        // became our parent. So we stop waiting for the timeout that started when another neighbour
        // announced the same message. A grafted link must not do that, because only overdue
        // messages lead to the further grafts that route around a faulty member.
        if self.tree.parent() == Some(link) {
            self.missing.hurry(now, |source| source == link);
        }
    }

    /// Whether so few messages flow that we act on the first sign of a broken tree, although it may
    /// be false.
    fn is_repair_cheap(&self, now: Mono) -> bool {
        self.traffic.load(self.missing.len()) < 1.0 && !self.traffic.is_overloaded(now)
    }

    /// Decides whether to graft a link along which we had to pull a message that the tree should
    /// have brought.
    ///
    /// `is_overdue` says that we waited for the whole timeout before we pulled. With little
    /// traffic, one such loss leads to a graft. Otherwise it takes a second loss, and while we are
    /// overloaded there is no graft.
    pub(super) fn on_tree_loss(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        is_overdue: bool,
    ) {
        if self.is_eager(link) || self.traffic.is_overloaded(now) {
            return;
        }
        let is_urgent = is_overdue && !self.tree.is_unsettled(now) && self.is_repair_cheap(now);
        if is_urgent {
            self.announcements.hurry(now);
        }
        if is_urgent || self.grafts.on_pulled(now) {
            self.graft(now, neighbors, link);
        }
    }

    /// Grafts every lazy link. A newcomer to a busy room needs this, because it accepts only a
    /// limited number of new authors whose messages come from a single neighbour (see
    /// [`strangers`](super::strangers)).
    pub(super) fn graft_all(&mut self, now: Mono, neighbors: &Neighbors) {
        for (link, _) in neighbors.mesh_links() {
            if !self.is_eager(link) {
                self.graft(now, neighbors, link);
            }
        }
    }

    fn graft(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        let duration = self.traffic.time_of(BROADCASTS_PER_GRAFT);
        self.grafts.graft(now, link, duration);
        self.out.push(send(link, Graft));
        self.on_tree_change(now, neighbors, None);
    }

    pub(super) fn prune(&mut self, link: LinkId) {
        self.grafts.on_prune(link);
        self.out.push(send(link, Prune));
    }

    /// Advances the tree after an event that may have changed our eager links, our path to the
    /// root, or the path of the neighbour on the link `moved`.
    ///
    /// Messages in flight along the old paths may be lost, so we announce and pull along the
    /// affected links at once.
    pub(super) fn on_tree_change(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        moved: Option<LinkId>,
    ) {
        let news = self.tree.advance(now, neighbors);
        let has_lost = self.tree.is_unsettled(now) && !self.traffic.is_overloaded(now);
        let (tree, grafts) = (&self.tree, &self.grafts);
        let is_urgent = |link| {
            let is_eager = tree.has(link) || grafts.has(link);
            is_eager || has_lost || moved == Some(link)
        };
        self.announcements.send(now, is_urgent, &mut self.out);
        self.missing.hurry(now, is_urgent);
        let news = news.filter(|(links, _)| !links.is_empty());
        self.out.extend(news.map(|(links, place)| Output::Send {
            links,
            frame: place.into(),
            class: Class::Control,
        }));
    }

    /// Runs the timers: advances the tree, prunes expired grafts, sends announcements and pulls
    /// overdue messages.
    pub(super) fn repair(&mut self, now: Mono, neighbors: &Neighbors) {
        if self.tree.deadline().is_some_and(|due| due <= now) {
            self.on_tree_change(now, neighbors, None);
        }
        while let Some(link) = self.grafts.next_ended(now) {
            self.prune(link);
        }
        // If the timer of a pull is late, this peer may be overloaded, and the message may just be
        // waiting to be read.
        let timers = self
            .announcements
            .deadline()
            .into_iter()
            .chain(self.missing.deadline());
        if let Some(due) = timers.min().filter(|due| *due <= now) {
            self.traffic.note_timer(now, due, self.missing.len());
        }
        self.announcements.send(now, |_| false, &mut self.out);
        let (mut missing, mut out) = (std::mem::take(&mut self.missing), Vec::new());
        let count = missing.len();
        let timeouts = |link| self.timeouts(now, neighbors, link, count);
        missing.pull_overdue(now, timeouts, &mut out);
        self.missing = missing;
        self.out.append(&mut out);
    }

    /// How long overload or slow links may delay a broadcast. Messages that are younger than this
    /// are left out when neighbours compare their caches.
    pub(super) fn time_in_flight(&self, now: Mono, neighbors: &Neighbors) -> Duration {
        let hops = neighbors
            .mesh_links()
            .map(|(id, _)| self.tree.distance(id))
            .max();
        let hops = hops.unwrap_or(0).min(MAX_AWAITED_HOPS) as u32;
        self.traffic
            .delay(now)
            .max(neighbors.median_round_trip() * hops * 3 / 4)
    }

    /// How long to wait for a message that this neighbour has announced. `missing` is the number of
    /// messages that we lack.
    fn timeouts(&self, now: Mono, neighbors: &Neighbors, link: LinkId, missing: usize) -> Timeouts {
        let longest = neighbors.median_round_trip().max(MAX_SINGLE_ROUND_TRIP);
        let round_trip = |link| {
            let known = neighbors.get(link).and_then(|neighbor| neighbor.rtt());
            known.unwrap_or(DEFAULT_ROUND_TRIP).min(longest)
        };
        let pull = round_trip(link) * 2 + ARRIVAL_MARGIN;
        let push = if self.traffic.is_overloaded(now) && !self.is_eager(link) {
            MIN_WAIT_UNDER_OVERLOAD.max(self.traffic.delay(now))
        } else if self.is_eager(link) || self.tree.is_unsettled(now) {
            Duration::ZERO
        } else {
            // We assume that the other members' links have the average latency of ours.
            let all: Duration = neighbors.mesh_links().map(|(id, _)| round_trip(id)).sum();
            let hop_latency = all / 2 / neighbors.mesh_links().count().max(1) as u32;
            let hops = self.tree.distance(link).min(MAX_AWAITED_HOPS) as u32;
            // With less traffic, messages spend less time in queues, and a premature pull costs
            // less.
            let queueing = pace::MAX_UPWARD_DELAY * hops + ARRIVAL_MARGIN;
            hop_latency * hops + queueing.mul_f32(self.traffic.load(missing))
        };
        Timeouts { push, pull }
    }
}
