//! Incoming: a message that a neighbour pushes is accepted and passed on, or refused.

use std::sync::Arc;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES, Pushed};

use super::large::Started;
use super::order::Whole;
use super::strangers::Context;
use super::{
    Arrival, Broadcast, DEPRIVED, Headline, Output, Passing, Refusal, Source, WAITED_MS, digests,
    has_tree, is_timely, is_tree, send,
};
use crate::count::add;
use crate::message::{HOP_LIMIT, LinkId};
use crate::neighbors::{Neighbors, Penalty};
use crate::time::{Mono, Now};

impl Broadcast {
    /// Why a broadcast that is not [known](Self::knows) is not accepted. Asked before its signature is
    /// checked, which costs more than everything else.
    #[must_use]
    pub fn refusal(&self, now: Now, neighbors: &Neighbors, message: &Headline) -> Option<Refusal> {
        if self.large.queues(&message.id) {
            // It would have been accepted, had there been room. Since then it may have become old.
            return (!self.was_asked_for(message)).then_some(Refusal::NoRoom);
        }
        if !is_timely(now.wall_ms, message, 0) {
            return Some(Refusal::OtherTime);
        }
        if self.large.has_lost(&message.id) {
            // It was accepted before.
            return None;
        }
        let context = self.context(now.mono, neighbors, message);
        self.authors.refusal(now.mono, message, context)
    }

    fn context(&self, now: Mono, neighbors: &Neighbors, message: &Headline) -> Context {
        let link = neighbors.get(message.link);
        Context {
            asked: self.was_asked_for(message),
            joined: neighbors.is_run_of(message.link, message.origin, message.epoch),
            announced: self.missing.is_announced(&message.id, message.link),
            up_since: link.and_then(|link| link.up_since()).unwrap_or(now),
            mesh_links: neighbors.mesh_links().count(),
        }
    }

    fn was_asked_for(&self, message: &Headline) -> bool {
        message.pushed == Pushed::Pulled && self.missing.has(&message.id)
    }

    pub(super) fn on_gossip(&mut self, clocks: Now, neighbors: &Neighbors, arrival: Arrival) {
        let Arrival {
            link,
            hops,
            pushed,
            mut has,
            message,
        } = arrival;
        let now = clocks.mono;
        if !neighbors.is_up(link) || message.origin == neighbors.me() {
            if neighbors.is_up(link) && message.kind != Kind::Bridged {
                // It is from before our restart. Knowing its id keeps us from pulling it at every comparison.
                self.note_seen(now, message.id);
                self.missing.remove(&message.id);
            }
            add(&mut self.counters.rejected, 1);
            return;
        }
        if self.knows(&message.id) {
            return self.on_duplicate(now, neighbors, link, message.id, pushed);
        }
        let headline = Headline::new(link, hops, pushed, &message);
        if let Some(refusal) = self.refusal(clocks, neighbors, &headline) {
            return self.on_refused(clocks, neighbors, &headline, refusal);
        }
        let hops = hops.saturating_add(1);
        // What the tree should have brought is as new as what it brings.
        let is_pushed = pushed != Pushed::Pulled || self.missing.is_awaited(&message.id);
        // What does not start here is not remembered, so that it may come again when there is room.
        if message.kind == Kind::Manifest {
            match (self.large).start(now, link, hops, &message, &mut self.out) {
                Started::Yes => {}
                Started::Later => {
                    let out = &mut self.out;
                    return (self.order).on_accepted(clocks, neighbors, &message, is_pushed, out);
                }
                Started::No => {
                    return self.on_refused(clocks, neighbors, &headline, Refusal::NoRoom);
                }
            }
        }
        let context = self.context(now, neighbors, &headline);
        let asked = context.asked;
        let is_first = self.authors.note(now, &headline, context);
        self.note_seen(now, message.id);
        let late = asked && self.missing.is_awaited(&message.id);
        // Beacons are always flooded, and come several at a time.
        if is_pushed && message.kind != Kind::Beacon {
            let is_far = neighbors.link_to(message.origin).is_none();
            self.traffic.note(now, is_far);
        }
        (self.order).on_accepted(clocks, neighbors, &message, is_pushed, &mut self.out);
        let is_overdue = self.missing.is_overdue(&message.id);
        let announced = self.missing.remove(&message.id);
        if late {
            self.on_late(now, neighbors, link, is_overdue);
        } else if is_tree(pushed) && message.is_large() && !has_tree(neighbors, link) {
            self.grafts.on_graft(link);
        }
        // The bridge is somewhere else than the author. And nobody writes to a member because of its beacon.
        if !matches!(message.kind, Kind::Bridged | Kind::Beacon) {
            self.out.push(Output::AuthorSeen {
                message: Arc::clone(&message),
                link,
                hops,
            });
        }
        let mut source = Source {
            link,
            announced,
            asked: asked && !late,
            is_first,
        };
        if message.kind == Kind::Beacon {
            // A member that hears none drops its neighbours. So beacons always go to all, whatever a liar names here and
            // however they came.
            has.clear();
            source.asked = false;
        }
        let passing = Passing {
            source,
            hops,
            has,
            message,
        };
        match passing.message.kind {
            Kind::Beacon => return self.out.push(Output::Beacon(Box::new(passing))),
            Kind::Manifest => {}
            Kind::Lookup
                if passing.message.is_question() && !self.authors.has_room_for_answer(now) => {}
            Kind::Lookup => self.out.push(Output::Lookup(Arc::clone(&passing.message))),
            _ => {
                let whole = Whole {
                    message: Arc::clone(&passing.message),
                    hops,
                    data: None,
                };
                self.order.on_whole(clocks, whole, &mut self.out);
            }
        }
        self.cache.insert(now, hops, Some(link), &passing.message);
        self.pass_on(now, neighbors, passing);
    }

    pub(super) fn pass_on(&mut self, now: Mono, neighbors: &Neighbors, passing: Passing) {
        let Passing {
            source,
            hops,
            has,
            message,
        } = passing;
        // Each member passes a message on once, so no limit is needed. A liar could make others keep one by a high count.
        let hops = hops.min(HOP_LIMIT);
        self.push(now, neighbors, Some(source), hops, has, &message);
    }

    pub(super) fn on_duplicate(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        id: MessageId,
        pushed: Pushed,
    ) {
        if neighbors.get(link).is_none() {
            return;
        }
        add(&mut self.counters.duplicates, 1);
        self.large.add_source(now, link, id, &mut self.out);
        let is_large = || self.cache.get(&id).is_some_and(|(_, it)| it.is_large());
        // A copy too many prunes the Plumtree of a neighbour without our tree.
        if is_tree(pushed) && !has_tree(neighbors, link) && neighbors.is_up(link) && is_large() {
            self.prune(link);
        }
    }

    /// Finds out whose fault it is that a message is refused.
    pub(super) fn on_refused(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        message: &Headline,
        refusal: Refusal,
    ) {
        let link = message.link;
        if refusal == Refusal::NoRoom && self.large.is_queued(link, &message.id) {
            return;
        }
        // A newcomer pulls all that its neighbours keep, and the oldest of that may expire on the way.
        let has_just_expired = refusal == Refusal::OtherTime
            && self.was_asked_for(message)
            && message.time_ms < now.wall_ms
            && is_timely(now.wall_ms, message, WAITED_MS);
        add(&mut self.counters.rejected, u64::from(!has_just_expired));
        if refusal == Refusal::Repeated
            && message.kind != Kind::Bridged
            && self.was_asked_for(message)
        {
            // The author signed two messages with one number, and we have the other one. Noting this id keeps us from pulling it
            // again. The signature was not checked, so it must not push out other ids.
            if !self.seen.is_full() {
                self.seen.insert(now.mono, message.id, ());
            }
            self.missing.remove(&message.id);
        }
        let context = self.context(now.mono, neighbors, message);
        if refusal == Refusal::Stranger {
            self.authors.wait_for(message, context);
        }
        if refusal == Refusal::Stranger && is_tree(message.pushed) && self.traffic.is_busy(now.mono)
        {
            self.graft_all(now.mono, neighbors);
        }
        let their_time = || neighbors.wall_ms_at(now, link);
        let penalty = match refusal {
            // Who was away catches up faster than the author may speak.
            _ if self.was_asked_for(message) => None,
            // The author's neighbours hold it to account, others cannot tell.
            Refusal::OverRate => {
                (neighbors.up_peer(link) == Some(message.origin)).then_some(Penalty::OverRate)
            }
            // By its own clock, the neighbour was right to pass it on.
            Refusal::OtherTime
                if their_time().is_some_and(|time| is_timely(time, message, WAITED_MS)) =>
            {
                None
            }
            // Its author may have signed two messages with one number. Each neighbour passes on the one that it got first.
            Refusal::Repeated => None,
            Refusal::OtherTime | Refusal::Stranger | Refusal::NoRoom => {
                let neighbors = neighbors.up_links().count();
                (self.authors)
                    .charge(now.mono, message, context, neighbors)
                    .then_some(Penalty::OverRate)
            }
        };
        let penalize = |penalty| Output::Penalize(link, penalty);
        self.out.extend(penalty.map(penalize));
    }

    /// Gets what the neighbour has, and tells it what it misses.
    pub(super) fn level(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        ours: &[MessageId],
        theirs: Vec<MessageId>,
    ) {
        let extra = ours.iter().filter(|id| !theirs.contains(id)).copied();
        let extra: Vec<MessageId> = extra.collect();
        for ids in extra.chunks(MAX_MESSAGES) {
            let ids = ids.to_vec();
            self.out.push(send(link, IHave { ids, pull: true }));
        }
        let unknown = self.unknown(link, theirs);
        let up = neighbors.get(link).and_then(|link| link.up_since());
        // What we may have refused ourselves says nothing about the neighbours.
        if unknown.len() >= DEPRIVED
            && up.is_some_and(|up| now >= up + digests::INTERVAL)
            && !self.authors.is_crowded(now)
        {
            self.out.push(Output::Deprived);
        }
        self.miss(now, neighbors, link, unknown, false);
    }
}
