//! Handles a broadcast from a neighbour. A new one is checked against the limits, delivered, cached
//! and forwarded. A duplicate is counted, and a refused one may earn the neighbour a penalty.
//!
//! A broadcast is either *pushed* to us unrequested, or *pulled* at our request after a neighbour
//! has *announced* its id. Pushes normally follow a spanning tree, to which a link can be added
//! (*grafted*) or from which it can be removed (*pruned*).
//!
//! A *manifest* stands for a large message, whose content is fetched afterwards. A *beacon* checks
//! that the mesh is connected, and a *lookup* searches for a member. Neither of these two goes to
//! the application. A *bridged* message is one that a member has republished for a peer of
//! Easypeers 1.
//!
//! This file also completes the periodic comparison of two neighbours' caches (their *digests*).

use std::sync::Arc;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES, Pushed};

use super::large::Started;
use super::order::Complete;
use super::strangers::Context;
use super::{
    Arrival, Broadcast, DEPRIVED_THRESHOLD, Headline, MAX_QUEUE_TIME_MS, Output, Passing, Refusal,
    Source, digests, is_timely, send,
};
use crate::count::add;
use crate::message::{HOP_LIMIT, LinkId};
use crate::neighbors::{Neighbors, Penalty};
use crate::time::{Mono, Now};

impl Broadcast {
    /// Returns the reason to refuse a broadcast that is not [known](Self::knows), if there is one.
    /// Call this before verifying the signature, which is by far the most expensive step.
    #[must_use]
    pub fn refusal(&self, now: Now, neighbors: &Neighbors, message: &Headline) -> Option<Refusal> {
        if self.large.is_queued(&message.id) {
            // This manifest passed the checks before it was queued. Its timestamp might fail them
            // by now.
            return (!self.was_asked_for(message)).then_some(Refusal::NoRoom);
        }
        if !is_timely(now.wall_ms, message, 0) {
            return Some(Refusal::OtherTime);
        }
        if self.large.has_lost(&message.id) {
            // We accepted this manifest before, so `authors` would refuse it as a duplicate.
            return None;
        }
        let context = self.context(now.mono, neighbors, message);
        self.authors.refusal(now.mono, message, context)
    }

    fn context(&self, now: Mono, neighbors: &Neighbors, message: &Headline) -> Context {
        let link = neighbors.get(message.link);
        Context {
            asked: self.was_asked_for(message),
            is_from_author: neighbors.is_run_of(message.link, message.origin, message.epoch),
            announced: self.missing.is_announced(&message.id, message.link),
            up_since: link.and_then(|link| link.up_since()).unwrap_or(now),
            mesh_links: neighbors.mesh_links().count(),
        }
    }

    /// Whether the neighbour has marked this message as pulled, and it is indeed one that we are
    /// missing.
    fn was_asked_for(&self, message: &Headline) -> bool {
        message.pushed == Pushed::Pulled && self.missing.has(&message.id)
    }

    /// Handles a broadcast whose signature is valid: accepts or refuses it, and then delivers,
    /// caches and forwards it.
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
                // We sent this message before a restart. Remember its id, or we would pull it again
                // whenever we compare caches with a neighbour.
                self.note_seen(now, message.id);
                self.missing.remove(&message.id);
            }
            add(&mut self.counters.rejected, 1);
            return;
        }
        if self.knows(&message.id) {
            return self.on_duplicate(now, neighbors, link, message.id);
        }
        let headline = Headline::new(link, hops, pushed, &message);
        if let Some(refusal) = self.refusal(clocks, neighbors, &headline) {
            return self.on_refused(clocks, neighbors, &headline, refusal);
        }
        let hops = hops.saturating_add(1);
        // A message that we pulled because the tree lost it is live traffic and not history, so it
        // counts as pushed.
        let is_pushed = pushed != Pushed::Pulled || self.missing.is_awaited(&message.id);
        // A manifest whose download cannot start is not marked as seen, so that we can accept it
        // later.
        if message.kind == Kind::Manifest {
            match self.large.start(now, link, hops, &message, &mut self.out) {
                Started::Yes => {}
                Started::Later => {
                    let out = &mut self.out;
                    return self
                        .order
                        .on_accepted(clocks, neighbors, &message, is_pushed, out);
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
        // We expected this message along the tree, but had to pull it.
        let late = asked && self.missing.is_awaited(&message.id);
        // Beacons are always flooded and come in bursts, so they would distort the measured rate.
        if is_pushed && message.kind != Kind::Beacon {
            let is_far = neighbors.link_to(message.origin).is_none();
            self.traffic.note(now, is_far);
        }
        self.order
            .on_accepted(clocks, neighbors, &message, is_pushed, &mut self.out);
        let is_overdue = self.missing.is_overdue(&message.id);
        let announced = self.missing.remove(&message.id);
        if late {
            self.on_tree_loss(now, neighbors, link, is_overdue);
        }
        // Learn a route to the author. A bridged message shows only the route to its bridge, and
        // nobody replies to a beacon.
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
            is_resync: asked && !late,
            is_first,
        };
        if message.kind == Kind::Beacon {
            // A member that hears no beacons drops its neighbours. So a beacon is always flooded,
            // even if we pulled it, and a forged `has` (the list of members that already have a
            // copy) must not exclude anybody.
            has.clear();
            source.is_resync = false;
        }
        let passing = Passing {
            source,
            hops,
            has,
            message,
        };
        match passing.message.kind {
            Kind::Beacon => return self.out.push(Output::Beacon(Box::new(passing))),
            // A large message is delivered only when its content has arrived.
            Kind::Manifest => {}
            Kind::Lookup
                if passing.message.is_question() && !self.authors.may_answer_lookup(now) => {}
            Kind::Lookup => self.out.push(Output::Lookup(Arc::clone(&passing.message))),
            _ => {
                let complete = Complete {
                    message: Arc::clone(&passing.message),
                    hops,
                    data: None,
                };
                self.order.on_complete(clocks, complete, &mut self.out);
            }
        }
        self.cache.insert(now, hops, Some(link), &passing.message);
        let time_ms = passing.message.time_ms;
        if !(passing.source.is_resync && self.postpones(clocks, neighbors, link, time_ms)) {
            self.pass_on(now, neighbors, passing);
        }
    }

    /// Forwards an accepted broadcast to the neighbours.
    pub(super) fn pass_on(&mut self, now: Mono, neighbors: &Neighbors, passing: Passing) {
        let Passing {
            source,
            hops,
            has,
            message,
        } = passing;
        // Each member forwards a message once, so it cannot loop. Dropping it at the hop limit
        // would let an attacker suppress it with a high hop count.
        let hops = hops.min(HOP_LIMIT);
        self.push(now, neighbors, Some(source), hops, has, &message);
    }

    /// Handles another copy of a known broadcast. If the copy is a manifest, its sender becomes a
    /// further source of the content.
    pub(super) fn on_duplicate(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        id: MessageId,
    ) {
        if neighbors.get(link).is_none() {
            return;
        }
        add(&mut self.counters.duplicates, 1);
        self.large.add_source(now, link, id, &mut self.out);
    }

    /// Counts a refused message, and penalizes the neighbour if it is at fault.
    pub(super) fn on_refused(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        message: &Headline,
        refusal: Refusal,
    ) {
        let link = message.link;
        if refusal == Refusal::NoRoom && self.large.add_queued_source(link, &message.id) {
            return;
        }
        // A newcomer may pull a neighbour's whole cache, whose oldest messages can expire in
        // flight.
        let has_just_expired = refusal == Refusal::OtherTime
            && self.was_asked_for(message)
            && message.time_ms < now.wall_ms
            && is_timely(now.wall_ms, message, MAX_QUEUE_TIME_MS);
        add(&mut self.counters.rejected, u64::from(!has_just_expired));
        if refusal == Refusal::Repeated
            && message.kind != Kind::Bridged
            && self.was_asked_for(message)
        {
            // The author signed two messages with one sequence number, and we have the other one.
            // Remember this id so that we do not pull it again. Its signature is unverified, so it
            // must not evict other ids.
            if !self.seen.is_full() {
                self.seen.insert(now.mono, message.id, ());
            }
            self.missing.remove(&message.id);
        }
        let context = self.context(now.mono, neighbors, message);
        if refusal == Refusal::Stranger {
            self.authors.remember_refused(message, context);
        }
        if refusal == Refusal::Stranger
            && message.pushed == Pushed::Tree
            && self.traffic.is_busy(now.mono)
        {
            // We accept more new authors if several neighbours send us their messages.
            self.graft_all(now.mono, neighbors);
        }
        let their_time = || neighbors.wall_ms_at(now, link);
        let penalty = match refusal {
            // We requested the message, and resynchronising may well exceed the author's rate.
            _ if self.was_asked_for(message) => None,
            // Only the author is to blame. A neighbour that forwards its messages may have received
            // them at a legal rate.
            Refusal::OverRate => {
                (neighbors.up_peer(link) == Some(message.origin)).then_some(Penalty::OverRate)
            }
            // The timestamp is acceptable by the neighbour's clock, so it was right to forward the
            // message.
            Refusal::OtherTime
                if their_time().is_some_and(|time| is_timely(time, message, MAX_QUEUE_TIME_MS)) =>
            {
                None
            }
            // The author may have used a sequence number twice. Each neighbour forwards whichever
            // message it got first.
            Refusal::Repeated => None,
            Refusal::OtherTime | Refusal::Stranger | Refusal::NoRoom => {
                let neighbors = neighbors.up_links().count();
                self.authors
                    .charge(now.mono, message, context, neighbors)
                    .then_some(Penalty::OverRate)
            }
        };
        let penalize = |penalty| Output::Penalize(link, penalty);
        self.out.extend(penalty.map(penalize));
    }

    /// Completes a comparison of digests: pulls the messages that only the neighbour has, and
    /// announces those that only we have.
    pub(super) fn reconcile(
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
        let unknown = self.filter_unknown(link, theirs);
        let up = neighbors.get(link).and_then(|link| link.up_since());
        // During a surge of new authors we may have refused these messages ourselves, so the
        // neighbours are not suspected.
        if unknown.len() >= DEPRIVED_THRESHOLD
            && up.is_some_and(|up| now >= up + digests::DIGEST_INTERVAL)
            && !self.authors.has_surge(now)
        {
            self.out.push(Output::Deprived);
        }
        self.note_missing(now, neighbors, link, unknown, false);
    }
}
