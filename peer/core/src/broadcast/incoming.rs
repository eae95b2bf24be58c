//! Handles a broadcast from a neighbour. A new one is checked against the limits, added to its log,
//! delivered and forwarded. A refused one may earn the neighbour a penalty.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::{Lane, LogId};
use easypeers_proto::wire::frame::{Chunk, Way};

use super::inbox::Delivery;
use super::links::RELINK_TIME;
use super::log::{Entry, weight};
use super::queues::{is_backlog, is_old};
use super::strangers::Context;
use super::{Arrival, Broadcast, Headline, Output, Refusal, our_time};
use crate::count::add;
use crate::message::{HOP_LIMIT, LinkId, Signed};
use crate::neighbors::{CLOCK_TOLERANCE_MS, Link, Neighbors, Penalty};
use crate::time::{Mono, Now, ms};

/// How long a message may have waited in a neighbour's send queue.
const MAX_QUEUE_TIME_MS: u64 = 60 * 1000;

/// After this time in the room, no message from before our start is still on its way to us.
const SETTLING_TIME: Duration = Duration::from_secs(15);

/// Whether a message's timestamp is close enough to `wall_ms`, allowing for `waited_ms` in a queue.
const fn is_timely(wall_ms: u64, message: &Headline, waited_ms: u64) -> bool {
    wall_ms.abs_diff(message.time_ms) <= CLOCK_TOLERANCE_MS.saturating_add(waited_ms)
}

impl Broadcast {
    /// Returns the reason to refuse a broadcast, if there is one. Call this before verifying the
    /// signature, which is by far the most expensive step.
    #[must_use]
    pub fn refusal(&self, now: Now, neighbors: &Neighbors, message: &Headline) -> Option<Refusal> {
        let log = message.log.and_then(|id| self.logs.get(id));
        let is_known = match message.log {
            Some(_) => log.is_some_and(|log| log.contains(message.sequence)),
            None => self.seen.contains(&message.id),
        };
        // A message that follows one which the application has had cannot be a replay. It may have
        // been kept for minutes, on top of the error of its author's clock.
        let is_sequel = (log.and_then(|log| log.wanted_from)).is_some_and(|n| n < message.sequence);
        let kept_ms = match is_sequel && message.way.is_fetched && message.time_ms < now.wall_ms {
            true => ms(super::KEPT_FOR),
            false => 0,
        };
        let is_current = message
            .log
            .is_some_and(|id| self.logs.present.contains_key(&id));
        if is_known && !self.is_backfill(message) {
            Some(Refusal::Duplicate)
        } else if !(is_current && message.way.is_fetched
            || is_timely(now.wall_ms, message, kept_ms))
        {
            Some(Refusal::OtherTime)
        } else {
            let context = self.context(now.mono, neighbors, message);
            self.authors.refusal(now.mono, message, context)
        }
    }

    /// Whether a broadcast from this time was sent after our start, and is too old to have come
    /// straight to us.
    pub(crate) fn was_missed(&self, now: Now, neighbors: &Neighbors, born_ms: u64) -> bool {
        born_ms >= self.logs.start(now).promised_ms && is_old(now, neighbors, born_ms)
    }

    fn context(&self, now: Mono, neighbors: &Neighbors, message: &Headline) -> Context {
        let log = message.log.and_then(|id| self.logs.get(id));
        let remote = log.and_then(|log| log.remotes.get(&message.link));
        Context {
            asked: message.way.is_fetched && remote.is_some_and(|remote| remote.asked_through > 0)
                || self.is_backfill(message),
            is_from_author: neighbors.is_run_of(message.link, message.origin, message.epoch),
            is_backed: log.is_some_and(|log| self.is_backed(log)),
            up_since: (neighbors.get(message.link).and_then(Link::up_since)).unwrap_or(now),
        }
    }

    /// Handles a broadcast whose signature is valid.
    pub(super) fn on_gossip(&mut self, clocks: Now, neighbors: &Neighbors, arrival: Arrival) {
        let Arrival { link, way, message } = arrival;
        let now = clocks.mono;
        let headline = Headline::new(link, way, &message);
        if let Some(refusal) = self.refusal(clocks, neighbors, &headline) {
            return self.on_refused(clocks, neighbors, &headline, refusal);
        }
        // A log of our earlier run is kept for others like any other.
        let is_ours = message.origin == neighbors.me()
            && (message.log.is_none() || message.epoch == neighbors.epoch());
        if is_ours || !neighbors.is_up(link) {
            return add(&mut self.counters.rejected, 1);
        }
        let context = self.context(now, neighbors, &headline);
        self.note_transfer(clocks, neighbors, &headline);
        let is_first = self.authors.note(now, &headline, context);
        let way = Way {
            // Each member forwards a message once, so it cannot loop. Dropping it at the hop limit
            // would let an attacker suppress it with a high hop count.
            hops: way.hops.saturating_add(1).min(HOP_LIMIT),
            cost: way.cost.saturating_add(self.tree.link_cost(link)),
            born_ms: our_time(clocks, neighbors, link, way.born_ms),
            is_fetched: context.asked,
        };
        let arrival = Arrival { link, way, message };
        if let Some(id) = headline.log.filter(|_| self.is_backfill(&headline)) {
            return self.on_backfill(clocks, id, &arrival);
        }
        // A bridged message shows only the route to its bridge, and nobody replies to a beacon.
        if !matches!(headline.kind, Kind::Bridged | Kind::Beacon) {
            self.out.push(Output::AuthorSeen(arrival.clone()));
        }
        if let Some(id) = headline.log {
            let needs_backing = is_first && self.authors.strangers.is_nearly_full(now);
            self.append(clocks, neighbors, id, &arrival, needs_backing);
            if context.is_from_author {
                self.confirm_promptly(now, link, arrival.message.is_large());
            }
            return;
        }
        self.seen.insert(now, headline.id, ());
        if headline.kind == Kind::Beacon {
            return self.out.push(Output::Beacon(arrival));
        }
        if !arrival.message.is_question() || self.authors.strangers.may_answer_lookup(now) {
            self.out.push(Output::Lookup(Arc::clone(&arrival.message)));
        }
        self.push(now, neighbors, &arrival.message, way, Some(link), false);
    }

    /// Adds an accepted message to its log, forwards it, and gives it to the application if that
    /// wants it.
    fn append(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        id: LogId,
        arrival: &Arrival,
        must_flood: bool,
    ) {
        let (now, wanted_ms) = (clocks.mono, self.logs.wanted_ms(clocks, id));
        let &Arrival {
            link,
            way,
            ref message,
        } = arrival;
        let is_missed = way.is_fetched && is_old(clocks, neighbors, way.born_ms);
        let pusher = Some(link).filter(|link| !way.is_fetched && !self.is_shunned(now, *link));
        let Some(log) = self.logs.get_or_add(id) else {
            return;
        };
        log.author = Some(message.origin);
        if let Some(outlet) = log
            .named_by
            .take()
            .and_then(|link| self.outlets.get_mut(&link))
        {
            outlet.hearsay = outlet.hearsay.saturating_sub(1);
        }
        log.note_queue(clocks, neighbors, arrival);
        if message.sequence > log.top() {
            log.follow(message, way.cost, pusher);
        }
        // Once we have settled, a neighbour cannot hide a message by claiming that it is old.
        let is_settled = self.first_link.is_some_and(|at| now >= at + SETTLING_TIME);
        let signed_ms = (is_settled && !way.is_fetched).then_some(message.time_ms);
        if way.born_ms.max(signed_ms.unwrap_or(0)) >= wanted_ms {
            log.wanted_from = Some(log.wanted_from.unwrap_or(u64::MAX).min(message.sequence));
        }
        let is_wanted = log.wanted_from.is_some_and(|first| first <= message.sequence)
            && message.origin != neighbors.me()
            // Several members may bridge the same message.
            && !(message.kind == Kind::Bridged && self.seen.contains(&message.id));
        let culprit = (log.path.suspect.take())
            .filter(|_| way.is_fetched && !is_missed && log.path.is_stream);
        if way.is_fetched {
            log.stuck_since = None;
        } else {
            self.pushed_at = now;
        }
        if let Some(culprit) = culprit {
            self.shun(now, culprit);
        }
        self.store(clocks, id, message, way);
        let is_catching_up = is_missed || now < self.relinks_until;
        // What was pushed while we were paused has waited on our links.
        let has_waited = is_backlog(clocks, way) && now < self.woke_until;
        let is_new = self.is_since_return(clocks, way.born_ms);
        if is_wanted && way.is_fetched && !is_catching_up {
            self.expect_losses(now);
        } else if is_wanted && !id.is_latest() && !is_new && (way.is_fetched || has_waited) {
            self.inbox.merge(now, now, Some(message));
            // Without passes, a plain message does not wait for a `join`.
            let needs_join = message.lane != Lane::PLAIN || message.user.is_some();
            if needs_join && self.logs.lacks_author(message) {
                self.inbox.await_join(true);
            }
        }
        // Most neighbours have a message that we have missed, and the others see our position.
        // Overload makes every repair that slow, so those behind us are still waiting then. And
        // the others fetch nothing of a stranger that lacks backing.
        let is_repair = self.traffic.is_overloaded(now) && now >= self.relinks_until;
        if (!is_missed || is_repair || must_flood) && (is_wanted || !way.is_fetched) {
            self.note_traffic(now, message);
            self.push(now, neighbors, message, way, Some(link), must_flood);
        }
        if is_wanted {
            self.receive(clocks, neighbors, id, arrival, is_new);
        }
        self.count_answer(clocks, id, link, way.is_fetched.into());
        self.on_progress(clocks, id);
        self.review(clocks, neighbors, id);
    }

    /// Keeps a message in its log.
    pub(super) fn store(&mut self, clocks: Now, id: LogId, message: &Arc<Signed>, way: Way) {
        let wanted_ms = self.logs.wanted_ms(clocks, id);
        if message.kind == Kind::Bridged {
            self.seen.insert(clocks.mono, message.id, ());
        }
        self.logs.add_bytes(weight(message));
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        let entry = Entry {
            message: Arc::clone(message),
            way,
            is_shown: false,
        };
        let had = log.have;
        log.insert(clocks.mono, entry);
        log.advance(wanted_ms);
        if log.have > had {
            log.stuck_since = None;
        }
    }

    /// Whether a message was sent after the absence that we are catching up on. It is then new even
    /// if we have fetched it, and must not wait for the missed ones.
    fn is_since_return(&self, now: Now, born_ms: u64) -> bool {
        let began = (self.inbox.merge_began())
            .or_else(|| self.is_relinking(now.mono).then_some(Mono::ZERO));
        let age = Duration::from_millis(now.wall_ms.saturating_sub(born_ms));
        let relinked = self.relinks_until.saturating_sub(RELINK_TIME);
        began.is_some_and(|began| began.max(relinked) + age <= now.mono)
    }

    /// Starts a message on its way to the application.
    fn receive(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        id: LogId,
        arrival: &Arrival,
        is_new: bool,
    ) {
        let delivery = Delivery {
            is_new,
            ..Delivery::new(&arrival.message, arrival.way)
        };
        let is_whole = !arrival.message.is_manifest();
        if !is_whole && self.logs.is_wanted(id) {
            self.download(clocks, neighbors, arrival);
        }
        if !id.is_latest() {
            self.inbox.add(id, delivery);
        } else if is_whole {
            self.deliver_latest(clocks.mono, id, delivery);
        }
    }

    /// Fetches the pieces of a large message, and offers them to the other neighbours.
    pub(super) fn download(&mut self, clocks: Now, neighbors: &Neighbors, arrival: &Arrival) {
        self.skip_replaced(clocks.mono, &arrival.message, false);
        self.large.start(clocks.mono, arrival, &mut self.out);
        let others = neighbors.others(Some(arrival.link));
        (self.large).add_readers(clocks.mono, &arrival.message, neighbors, others);
    }

    /// Delivers what a change of this log allows, and tells the neighbours our position.
    pub(super) fn on_progress(&mut self, clocks: Now, id: LogId) {
        let wanted_ms = self.logs.wanted_ms(clocks, id);
        if let Some(log) = self.logs.get_mut(id) {
            log.advance(wanted_ms);
            self.inbox.release(clocks.mono, id, log, &mut self.out);
            if log.have > 0 {
                self.mark_stale(clocks.mono, id, |_| true);
            }
        }
    }

    /// Handles a received piece. If that completes a message, the message takes its turn.
    pub(super) fn on_chunk(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        chunk: Chunk,
    ) {
        let taken = self
            .large
            .on_chunk(clocks.mono, neighbors, link, chunk, &mut self.out);
        add(&mut self.counters.forwarded, taken.forwarded);
        add(&mut self.counters.duplicates, u64::from(taken.duplicate));
        add(&mut self.counters.rejected, u64::from(taken.rejected));
        let Some((id, whole)) = taken
            .whole
            .and_then(|whole| Some((whole.message.log?, whole)))
        else {
            return;
        };
        if id.is_latest() {
            self.deliver_latest(clocks.mono, id, whole);
        } else if self.inbox.take(id, &whole.message).is_some() {
            self.inbox.add(id, whole);
            self.release(clocks.mono, id);
        }
        self.large
            .start_queued(clocks.mono, neighbors, &mut self.out);
    }

    fn release(&mut self, now: Mono, id: LogId) {
        if let Some(log) = self.logs.get(id) {
            self.inbox.release(now, id, log, &mut self.out);
        }
    }

    /// Lets the later messages of its lane pass a message that cannot be delivered.
    pub(super) fn skip(&mut self, now: Mono, message: &Signed) {
        if let Some(id) = message.log
            && self.inbox.take(id, message).is_some()
        {
            self.out.push(Output::Missed(Some(message.origin), 1));
            self.release(now, id);
        }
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
        if refusal == Refusal::Duplicate {
            add(&mut self.counters.duplicates, 1);
            self.note_transfer(now, neighbors, message);
            self.note_needless_answer(now, neighbors, message);
            if let Some(id) = message.log.filter(|_| message.way.is_fetched) {
                self.count_answer(now, id, link, 1);
                self.review(now, neighbors, id);
            }
            let is_offer = message.kind == Kind::Manifest
                && !message.way.is_fetched
                && neighbors.is_run_of(link, message.origin, message.epoch);
            // The author asks us to keep a large value for members that are away.
            if is_offer
                && let Some(entry) =
                    (message.log).and_then(|id| self.logs.get(id)?.unwanted(message.sequence))
                && entry.message.is_manifest()
                && !self.large.has(&entry.message.id)
            {
                let (way, message) = (entry.way, Arc::clone(&entry.message));
                return self.download(now, neighbors, &Arrival { link, way, message });
            }
            return self
                .large
                .add_source(now.mono, link, message.id, &mut self.out);
        }
        let context = self.context(now.mono, neighbors, message);
        if let Some(id) = message.log.filter(|_| context.asked) {
            return self.on_refused_answer(now, neighbors, id, message, refusal);
        }
        add(&mut self.counters.rejected, 1);
        if refusal == Refusal::Stranger {
            self.authors.strangers.remember_refused(message, context);
        }
        let their_time = neighbors.wall_ms_at(now, link);
        let is_at_fault = match refusal {
            // Only the author is to blame. A neighbour that forwards its messages may have received
            // them at a legal rate. What we refuse of a backlog is fetched afterwards.
            Refusal::OverRate => {
                neighbors.up_peer(link) == Some(message.origin)
                    && (self.outlets.get(&link))
                        .is_none_or(|outlet| now.mono >= outlet.backlog_until)
            }
            // The timestamp is acceptable by the neighbour's clock, so it was right to forward the
            // message.
            Refusal::OtherTime
                if their_time.is_some_and(|time| is_timely(time, message, MAX_QUEUE_TIME_MS)) =>
            {
                false
            }
            _ => (self.authors.strangers).charge(
                now.mono,
                link,
                context,
                neighbors.up_links().count(),
            ),
        };
        self.out
            .extend(is_at_fault.then_some(Output::Penalize(link, Penalty::OverRate)));
    }

    /// Handles a refused message that we have asked for. If its timestamp is the reason, it is as
    /// good as gone from this neighbour. Otherwise we ask again later.
    fn on_refused_answer(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        id: LogId,
        message: &Headline,
        refusal: Refusal,
    ) {
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        if refusal == Refusal::OtherTime
            && let Some(remote) = log.remotes.get_mut(&message.link)
        {
            remote.refused = remote.refused.max(message.sequence);
            remote.dropped = remote.dropped.max(message.sequence);
            let born_ms = our_time(now, neighbors, message.link, message.way.born_ms);
            log.born_ms = log.born_ms.max(born_ms);
        }
        let is_end = |fetch: super::log::Fetch| {
            fetch.link == message.link
                && (refusal != Refusal::OtherTime || message.sequence >= fetch.through)
        };
        if log.fetch.is_some_and(is_end) {
            self.settle_fetch(now.mono, neighbors, id, false);
        } else if !id.is_latest() {
            self.count_answer(now, id, message.link, 1);
        }
        self.review(now, neighbors, id);
    }
}
