//! Repair: links that join and leave the tree, and messages that we have only heard of.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{Addition, Graft, IHave, Prune, Summary};

use super::missing::{Patience, padded};
use super::{Broadcast, has_tree, send};
use crate::count::add;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};
use crate::tree::pace;

/// The time that an announced message gets at full load, on top of what the links take.
const ARRIVAL_MARGIN: Duration = Duration::from_millis(200);

/// The round trip that is assumed for a neighbour that has not been probed yet.
const DEFAULT_ROUND_TRIP: Duration = Duration::from_millis(150);

/// A longer round trip counts only if most of our links have it, because a neighbour could answer probes late on purpose.
const MAX_SINGLE_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The least time that an announced message gets while our machine is overloaded. The tree is slow then, and not broken.
const MIN_WAIT_UNDER_OVERLOAD: Duration = Duration::from_secs(5);

/// The most links of the tree to wait for. A neighbour could name a long path on purpose.
const MAX_AWAITED_HOPS: usize = 16;

/// A graft may double our traffic, so it lasts for about this many broadcasts.
const BROADCASTS_PER_GRAFT: f32 = 128.0;

impl Broadcast {
    pub(super) fn add_link(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        if let Some(place) = self.tree.add_link(now, neighbors, link) {
            self.additions.push((vec![link], place.into()));
        } else if neighbors.mesh_links().any(|(id, _)| id == link) {
            self.graft(now, neighbors, link);
        }
    }

    pub(super) fn leave_link(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        heir: Option<LinkId>,
    ) {
        (self.tree).remove_link(now, neighbors, link, heir.is_some());
        self.on_new_ways(now, neighbors, None);
    }

    /// The links of the tree, while the room is busy.
    pub(crate) fn busy_links(&self, now: Mono, neighbors: &Neighbors) -> Vec<LinkId> {
        let links = neighbors.mesh_links().map(|(id, _)| id);
        let is_busy = self.traffic.is_busy(now);
        links.filter(|id| is_busy && self.tree.has(*id)).collect()
    }

    pub(crate) const fn set_room_size(&mut self, size: u32) {
        self.traffic.room_size = size;
    }

    /// A neighbour has answered a PING.
    pub(super) fn on_round_trip(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        if self.tree.on_round_trip(now, neighbors, link) {
            self.on_new_ways(now, neighbors, None);
        }
    }

    /// A MUTE, TREE or SUMMARY came along a link that is up.
    pub(crate) fn on_addition(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        frame: Addition,
    ) {
        let now = clocks.mono;
        match (frame, has_tree(neighbors, link)) {
            (Addition::Mute(mute), false) => self.grafts.on_mute(now, link, mute),
            (Addition::Tree(place), true) => {
                let has_lost = self.tree.on_place(clocks, neighbors, link, place);
                self.on_new_ways(now, neighbors, has_lost.then_some(link));
            }
            (Addition::Summary(summary), true) if summary.asks => {
                if self.is_repair_cheap(now) {
                    self.announcements.hurry(now);
                }
                for (_, id) in self.asked_for(&summary) {
                    self.resend(now, neighbors, link, &id);
                }
            }
            (Addition::Summary(summary), true) => {
                let unknown = summary.ids.iter().filter(|it| !self.recent.contains(it));
                self.miss(
                    now,
                    neighbors,
                    link,
                    unknown.copied().map(padded).collect(),
                    true,
                );
            }
            _ => add(&mut self.counters.rejected, 1),
        }
    }

    /// The kept messages that a summary asks for, each once and each author's in their order.
    fn asked_for(&self, summary: &Summary) -> Vec<(u64, MessageId)> {
        let ids = summary.ids.iter().filter_map(|it| self.recent.get(it));
        let kept = ids.filter_map(|id| Some((self.cache.get(id)?.1.sequence, *id)));
        let mut kept: Vec<_> = kept.collect();
        kept.sort_unstable();
        kept.dedup();
        kept
    }

    /// Bytes of the broadcasts that a neighbour would be sent for this frame.
    pub(crate) fn addition_answer_len(&self, frame: &Addition) -> usize {
        let asked = match frame {
            Addition::Summary(summary) if summary.asks => self.asked_for(summary),
            _ => Vec::new(),
        };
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
        let unknown = self.unknown(link, have.ids);
        self.miss(now, neighbors, link, unknown, !have.pull);
    }

    /// Those of a neighbour's messages that we have no other way of getting.
    pub(super) fn unknown(&mut self, link: LinkId, mut ids: Vec<MessageId>) -> Vec<MessageId> {
        ids.retain(|id| !self.knows(id) && !self.large.is_queued(link, id));
        ids
    }

    /// A neighbour has messages that we do not. Unless they `may_come` along the tree, they are pulled at once.
    pub(super) fn miss(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        ids: Vec<MessageId>,
        may_come: bool,
    ) {
        let from = (
            link,
            self.patience(now, neighbors, link, self.missing.len()),
        );
        let refused = (self.missing).add(now, from, ids, may_come, &mut self.out);
        add(&mut self.counters.rejected, refused);
    }

    /// Whether so few messages flow that we act on the first sign of a broken tree, although it may be false.
    fn is_repair_cheap(&self, now: Mono) -> bool {
        self.traffic.load(self.missing.len()) < 1.0 && !self.traffic.is_overloaded(now)
    }

    /// A message that should have come along the tree had to be pulled from this neighbour.
    pub(super) fn on_late(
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
        if (is_urgent && has_tree(neighbors, link)) || self.grafts.on_pulled(now) {
            self.graft(now, neighbors, link);
        }
    }

    /// We are new in a room with more authors than we take on one neighbour's word.
    pub(super) fn graft_all(&mut self, now: Mono, neighbors: &Neighbors) {
        for (link, _) in neighbors.mesh_links() {
            if has_tree(neighbors, link) && !self.is_eager(link) {
                self.graft(now, neighbors, link);
            }
        }
    }

    fn graft(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        if has_tree(neighbors, link) {
            let duration = self.traffic.time_of(BROADCASTS_PER_GRAFT);
            self.grafts.graft(now, link, duration);
        }
        self.grafts.on_graft(link);
        self.out.push(send(link, Graft));
        self.on_new_ways(now, neighbors, None);
    }

    pub(super) fn prune(&mut self, link: LinkId) {
        self.grafts.on_prune(link);
        self.out.push(send(link, Prune));
    }

    /// Links may have become eager, and paths may have changed: ours, or that of the neighbour that has `moved`. Messages that were
    /// on their way along the old ones may be lost, so both ends of these links catch up at once.
    pub(super) fn on_new_ways(&mut self, now: Mono, neighbors: &Neighbors, moved: Option<LinkId>) {
        let news = self.tree.advance(now, neighbors);
        let has_lost = self.tree.is_unsettled(now) && !self.traffic.is_overloaded(now);
        let (tree, grafts) = (&self.tree, &self.grafts);
        let is_urgent = |link| {
            let is_eager = tree.has(link) || grafts.has(link);
            has_tree(neighbors, link) && (is_eager || has_lost || moved == Some(link))
        };
        (self.announcements).send(now, is_urgent, &mut self.out, &mut self.additions);
        self.missing.hurry(now, is_urgent);
        let news = news.filter(|(links, _)| !links.is_empty());
        (self.additions).extend(news.map(|(links, place)| (links, place.into())));
    }

    /// Announces what has waited, and asks for what has not come.
    pub(super) fn repair(&mut self, now: Mono, neighbors: &Neighbors) {
        if self.tree.deadline().is_some_and(|due| due <= now) {
            self.on_new_ways(now, neighbors, None);
        }
        while let Some(link) = self.grafts.next_ended(now) {
            self.prune(link);
        }
        if let Some(due) = self.announcements.deadline().filter(|due| *due <= now) {
            self.traffic.note_timer(now, due, self.missing.len());
        }
        (self.announcements).send(now, |_| false, &mut self.out, &mut self.additions);
        let (mut missing, mut out) = (std::mem::take(&mut self.missing), Vec::new());
        let (count, mut additions) = (missing.len(), Vec::new());
        let patience = |link| self.patience(now, neighbors, link, count);
        missing.ask(now, patience, &mut out, &mut additions);
        self.missing = missing;
        self.out.append(&mut out);
        self.additions.append(&mut additions);
    }

    /// How long to wait for a message that this neighbour has, while this many are `missing`.
    fn patience(&self, now: Mono, neighbors: &Neighbors, link: LinkId, missing: usize) -> Patience {
        let longest = neighbors.median_round_trip().max(MAX_SINGLE_ROUND_TRIP);
        let round_trip = |link| {
            let known = neighbors.get(link).and_then(|it| it.rtt());
            known.unwrap_or(DEFAULT_ROUND_TRIP).min(longest)
        };
        let asked = round_trip(link) * 2 + ARRIVAL_MARGIN;
        let unasked = if !has_tree(neighbors, link) {
            asked
        } else if self.traffic.is_overloaded(now) && !self.is_eager(link) {
            MIN_WAIT_UNDER_OVERLOAD.max(self.traffic.delay(now))
        } else if self.is_eager(link) || self.tree.is_unsettled(now) {
            Duration::ZERO
        } else {
            // The other members' links are taken to be like ours.
            let all: Duration = neighbors.mesh_links().map(|(id, _)| round_trip(id)).sum();
            let way = all / 2 / neighbors.mesh_links().count().max(1) as u32;
            let hops = self.tree.distance(link).min(MAX_AWAITED_HOPS) as u32;
            // The fewer messages there are, the less they wait for each other, and the less it costs to ask too early.
            let queueing = pace::UPWARD * hops + ARRIVAL_MARGIN;
            way * hops + queueing.mul_f32(self.traffic.load(missing))
        };
        Patience { unasked, asked }
    }
}
