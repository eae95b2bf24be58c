//! Fetches the messages that a neighbour has and we lack.
//!
//! A position that is ahead of ours starts a timer, because the message may still be on its way.
//! When the timer ends, we send WANT to that neighbour. Each log has one WANT in flight, and the
//! neighbours take turns.
//!
//! Positions are not signed. A false one therefore costs a WANT and a timeout, but never makes us
//! skip a message: `have` moves over a gap only up to a message that we have verified.

use std::cmp::Reverse;
use std::time::Duration;

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Position, Want};

use super::log::{Fetch, Log};
use super::uplink::longest_sending;
use super::{Broadcast, Output, send};
use crate::message::{LinkId, Signed};
use crate::neighbors::{Link, Neighbors};
use crate::rate::Rate;
use crate::time::{Mono, Now};

/// The rate of our WANT frames on one link. They use at most a tenth of its rate limit.
pub(super) const WANT_RATE: Rate = Rate::new(100.0, 1000.0);

/// The round trip that is assumed for a link that has not been measured yet.
const DEFAULT_ROUND_TRIP: Duration = Duration::from_millis(150);

/// How long a message may wait at each member to share a packet, at most.
const HOP_DELAY: Duration = Duration::from_millis(40);

/// The most hops of the tree that a wait allows for. The waits add up behind each member that
/// forwards nothing, and a neighbour could claim a long path on purpose.
const MAX_AWAITED_HOPS: usize = 4;

/// How long a WANT waits for its next message, on top of two round trips.
const ANSWER_MARGIN: Duration = Duration::from_millis(400);

/// The longest time that a WANT waits while its link answers other ones, or our line is congested.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(20);

/// The wait before we ask a neighbour again doubles with each failure, up to this many times.
const MAX_DOUBLINGS: u8 = 6;

/// How long we prefer other neighbours to one that has failed to send what it had. The time is
/// longer if it has failed before.
const SHUN_TIME: Duration = Duration::from_secs(10);
const REPEATED_SHUN_TIME: Duration = Duration::from_secs(60);

/// The longest time until we check again whether our rate limits allow a WANT.
const RETRY_TIME: Duration = Duration::from_secs(5);

/// The longest time that a WANT waits while queued messages keep coming. The slow line may be the
/// source's and not ours.
const MAX_QUEUE_WAIT: Duration = Duration::from_secs(10);

/// How much later we ask a neighbour that has failed.
const SHUNNED_DELAY: Duration = Duration::from_secs(1);

pub(super) fn round_trip(neighbors: &Neighbors, link: LinkId) -> Duration {
    // A single neighbour could answer probes late on purpose.
    let longest = neighbors.median_round_trip().max(Duration::from_secs(1));
    let known = neighbors.get(link).and_then(Link::rtt);
    known.unwrap_or(DEFAULT_ROUND_TRIP).min(longest)
}

/// How long a WANT takes on this link if no line is slow.
pub(super) fn answer_time(neighbors: &Neighbors, link: LinkId) -> Duration {
    round_trip(neighbors, link) * 2 + ANSWER_MARGIN
}

impl Broadcast {
    pub(super) fn is_shunned(&self, now: Mono, link: LinkId) -> bool {
        (self.outlets.get(&link)).is_some_and(|outlet| now < outlet.shunned_until)
    }

    /// Prefers other neighbours to this one for a while. If no other is left and nothing comes by
    /// itself, we look for more.
    pub(super) fn shun(&mut self, now: Mono, link: LinkId) {
        let was_shunned = self.is_shunned(now, link);
        if let Some(outlet) = self.outlets.get_mut(&link) {
            let is_repeated = (Mono::ZERO + SHUN_TIME..now).contains(&outlet.shunned_until);
            let time = if is_repeated {
                REPEATED_SHUN_TIME
            } else {
                SHUN_TIME
            };
            outlet.shunned_until = outlet.shunned_until.max(now + time);
        }
        if !was_shunned
            && now >= self.pushed_at + SHUN_TIME
            && self
                .outlets
                .values()
                .all(|outlet| now < outlet.shunned_until)
        {
            self.out.push(Output::Deprived);
        }
    }

    /// Notes that messages are being lost nearby, so that the next ones are repaired faster.
    pub(super) fn expect_losses(&mut self, now: Mono) {
        let until = now + self.traffic.repair_time(now);
        if !self.traffic.is_overloaded(now)
            && std::mem::replace(&mut self.repairs_until, until) <= now
        {
            self.hurry_positions(now);
        }
    }

    /// How long a message that this neighbour has may still take to be pushed to us.
    fn time_to_arrive(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        log: &Log,
        link: LinkId,
    ) -> Duration {
        let hop = neighbors.median_round_trip() / 2 + HOP_DELAY;
        // An author sends its copies one after the other, and ours may be the last.
        let last = (log.last()).filter(|message| message.is_large() && self.is_fully_linked());
        let copies = last.map_or_default(|message| longest_sending(message, self.outlets.len()));
        if now < self.relinks_until {
            Duration::ZERO
        } else if self.traffic.is_overloaded(now) {
            self.traffic.delay_under_overload(now)
        } else if now < self.repairs_until {
            copies + hop
        } else if log.path.source.is_some() {
            copies + hop * 2
        } else {
            copies + hop * (self.tree.distance(link).clamp(2, MAX_AWAITED_HOPS) as u32)
        }
    }

    /// When this WANT has failed.
    fn end_of(&self, now: Mono, neighbors: &Neighbors, log: &Log, fetch: Fetch) -> Mono {
        let served_at = self.outlets.get(&fetch.link).map(|outlet| outlet.served_at);
        // Just after our return, we do not know yet how slow our line is.
        let may_be_slow = fetch.count.is_some() || log.last().is_some_and(Signed::is_large);
        let returning = may_be_slow.then_some(self.relinks_until);
        let busy_until = served_at.max(returning).unwrap_or_default();
        let busy_until = busy_until.max(self.congested_until).max(log.queued_until);
        let since = busy_until.clamp(fetch.sent, fetch.sent + MAX_ANSWER_TIME);
        let overload = match self.traffic.is_overloaded(now) {
            true => self.traffic.delay_under_overload(now),
            false => Duration::ZERO,
        };
        since + answer_time(neighbors, fetch.link) + overload
    }

    /// Does what is due for one log, and sets its next timer. Call it whenever the log or a
    /// neighbour's position in it has changed.
    pub(super) fn review(&mut self, clocks: Now, neighbors: &Neighbors, id: LogId) {
        let now = clocks.mono;
        if self.logs.get(id).is_none_or(|log| log.is_own) {
            return;
        }
        while (self.logs.get(id))
            .and_then(|log| self.end_of_patience(clocks, neighbors, id, log))
            .is_some_and(|end| end <= now)
        {
            self.give_up(clocks, id);
        }
        self.end_fetch(now, neighbors, id);
        self.set_timers(now, neighbors, id);
        self.begin_fetch(clocks, neighbors, id);
        let Some(log) = self.logs.get(id) else {
            return;
        };
        let next_want = match log.fetch {
            Some(fetch) => Some(self.end_of(now, neighbors, log, fetch)),
            None => (self.next_to_ask(now, neighbors, id, log)).map(|(_, due)| due),
        };
        let end = self.end_of_patience(clocks, neighbors, id, log);
        let due = next_want.into_iter().chain(end).min();
        // The application waits for a WANT only if that is likely to be answered. Just after our
        // return, a late answer is more likely than a lie.
        let is_likely = |fetch: Fetch| {
            (log.remotes.get(&fetch.link)).is_some_and(|remote| remote.failures == 0)
                && !self.is_shunned(now, fetch.link)
        };
        let is_missed = log
            .stuck_since
            .is_some_and(|at| at < self.relinks_until.max(self.woke_until))
            && (log.remotes.values()).any(|remote| log.is_offered_by(remote));
        let is_awaited = !id.is_latest() && (is_missed || log.fetch.is_some_and(is_likely));
        self.inbox.set_awaited(
            id,
            is_awaited.then(|| log.last().map_or(0, Signed::clock_ms)),
        );
        if let Some(log) = self.logs.get_mut(id)
            && std::mem::replace(&mut log.due, due) != due
        {
            self.timers.extend(due.map(|due| Reverse((due, id))));
        }
    }

    /// Runs the timers of the logs that are due by `until`, and drops those that were replaced.
    pub(super) fn run_timers(&mut self, clocks: Now, neighbors: &Neighbors, until: Option<Mono>) {
        while let Some(&Reverse((due, id))) = self.timers.peek() {
            let log = self.logs.get_mut(id).filter(|log| log.due == Some(due));
            if log.is_some() && Some(due) > until {
                return;
            }
            self.timers.pop();
            if let Some(log) = log {
                log.due = None;
                self.review(clocks, neighbors, id);
            }
        }
    }

    /// Ends the log's WANT if it has been answered or has timed out.
    fn end_fetch(&mut self, now: Mono, neighbors: &Neighbors, id: LogId) {
        let Some((log, fetch)) = self.logs.get(id).and_then(|log| Some((log, log.fetch?))) else {
            return;
        };
        if fetch.through <= log.have || (!id.is_latest() && fetch.is_answered()) {
            self.settle_fetch(now, neighbors, id, true);
        } else if now >= self.end_of(now, neighbors, log, fetch) {
            self.settle_fetch(now, neighbors, id, false);
            self.shun(now, fetch.link);
        }
    }

    /// Forgets the log's WANT. Its neighbour is asked again after the others or, if it has failed,
    /// after a growing wait.
    pub(super) fn settle_fetch(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        id: LogId,
        is_served: bool,
    ) {
        if let Some(log) = self.logs.get_mut(id)
            && let Some(Fetch { link, .. }) = log.fetch.take()
            && let Some(remote) = log.remotes.get_mut(&link)
        {
            let failures = remote.failures.saturating_add(1).min(MAX_DOUBLINGS);
            remote.failures = if is_served { 0 } else { failures };
            let step = round_trip(neighbors, link) + ANSWER_MARGIN;
            let wait = step * (1u32 << remote.failures).saturating_sub(1);
            remote.overdue = remote.overdue.map(|(_, goal)| (now + wait, goal));
        }
    }

    /// Starts a timer for each neighbour that is ahead of us, and notes since when we lack a
    /// message.
    fn set_timers(&mut self, now: Mono, neighbors: &Neighbors, id: LogId) {
        let Some(log) = self.logs.get(id) else {
            return;
        };
        let mut changes = Vec::new();
        for (link, remote) in log.remotes.iter() {
            let is_running = remote.overdue.is_some_and(|(_, goal)| goal > log.have);
            if !is_running && (remote.have > log.have || remote.overdue.is_some()) {
                let due = || now + self.time_to_arrive(now, neighbors, log, *link);
                changes.push((
                    *link,
                    (remote.have > log.have).then(|| (due(), remote.have)),
                ));
            }
        }
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        for (link, overdue) in changes {
            if let Some(remote) = log.remotes.get_mut(&link) {
                remote.overdue = overdue;
            }
        }
        let is_behind = log.highest_claim() > log.have.max(log.excused);
        let lacks = is_behind || log.behind_gap().is_some();
        log.stuck_since = lacks.then(|| log.stuck_since.unwrap_or(now));
    }

    /// The neighbour that gets the log's next WANT, and when.
    fn next_to_ask(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        id: LogId,
        log: &Log,
    ) -> Option<(LinkId, Mono)> {
        if !self.logs.is_wanted(id) {
            return None;
        }
        // Thousands of logs may wait for the same allowance, so each tries again at its own time.
        let later = |longest: Duration| now + longest.mul_f32(0.1 + (id.0 % 900) as f32 / 1000.0);
        let is_backed = self.is_backed(log);
        // A backlog of invented logs must not crowd out one that has just reached our neighbours.
        let doubt = if is_backed {
            u8::from(now >= log.changed + RETRY_TIME * 2)
        } else {
            2
        };
        let is_refused = log.author.is_none() && !self.authors.strangers.may_fetch(now, doubt);
        // The overload may have been noticed only after a timer was set.
        let calm = (log.stuck_since)
            .filter(|_| self.traffic.is_overloaded(now) && now >= self.relinks_until)
            .map(|since| since + self.traffic.delay_under_overload(now));
        let offers = log
            .remotes
            .iter()
            .filter(|(_, remote)| log.is_offered_by(remote));
        let times = offers.filter_map(|(link, remote)| {
            let (overdue, _) = remote.overdue?;
            // A neighbour's own messages are exempt from the limits on strangers.
            let is_own =
                |link: &Link| LogId::new(link.peer, link.said().epoch, id.is_latest()) == id;
            let is_author = neighbors.get(*link).is_some_and(is_own);
            let is_refused = is_refused && !is_author;
            let delay = self.is_shunned(now, *link).then_some(SHUNNED_DELAY);
            let allowed = match self.outlets.get(link)?.wants.has(now, WANT_RATE) {
                _ if is_refused && !is_backed => later(RETRY_TIME * 8),
                true if !is_refused => Mono::ZERO,
                _ => later(RETRY_TIME),
            };
            // If a neighbour has the next message and has pushed a later one, waiting is useless.
            let has_skipped = !id.is_latest() && remote.failures == 0 && remote.pushed > log.have;
            let due = match calm {
                Some(_) if has_skipped && log.path.former.is_none() => Mono::ZERO,
                Some(calm) if !remote.has_more => overdue.max(calm),
                _ => overdue,
            };
            // A second copy would have to share the slow line, and we would never catch up.
            let due = due.max(
                log.queued_until(remote, is_author, round_trip(neighbors, *link))
                    .min(overdue + MAX_QUEUE_WAIT),
            );
            let due = (due + delay.unwrap_or_default()).max(allowed);
            // Among those that are due, prefer one that has all of the gap, and is sending it.
            let rank = (
                due.max(now),
                delay,
                remote.dropped.max(log.have),
                !remote.has_more,
            );
            Some((rank, due, *link))
        });
        times.min().map(|(_, due, link)| (link, due))
    }

    /// Whether most neighbours have a position in this log. Two are not enough, because invented
    /// authors would then spread through the whole mesh.
    pub(super) fn is_backed(&self, log: &Log) -> bool {
        log.remotes
            .values()
            .filter(|remote| remote.have > 0)
            .count()
            > self.outlets.len() / 2
    }

    /// Sends a WANT if one is due. If nothing new has come by itself, the log's path is broken, and
    /// the neighbour that has the message becomes our source.
    fn begin_fetch(&mut self, clocks: Now, neighbors: &Neighbors, id: LogId) {
        let (now, start) = (clocks.mono, self.logs.start(clocks));
        let idle = self.logs.get(id).filter(|log| log.fetch.is_none());
        let next = idle.and_then(|log| self.next_to_ask(now, neighbors, id, log));
        let Some((link, _)) = next.filter(|(_, due)| *due <= now) else {
            return;
        };
        let is_trusted = !self.is_shunned(now, link) && now >= self.relinks_until;
        let (Some(log), Some(outlet)) = (self.logs.get_mut(id), self.outlets.get_mut(&link)) else {
            return;
        };
        outlet.wants.take(now, WANT_RATE);
        let has_gap = log.behind_gap().is_some();
        let their_ms = neighbors.wall_ms_at(clocks, link).unwrap_or(clocks.wall_ms);
        let since_ms = their_ms.saturating_sub(clocks.wall_ms.saturating_sub(start.wanted_ms));
        let has_begun = log.wanted_from.is_some_and(|first| first <= log.have);
        let want = Want {
            log: id,
            after: log.have,
            // A gap in a latest log may be for messages that later ones have replaced.
            through: log
                .end_of_gaps()
                .filter(|_| !id.is_latest())
                .unwrap_or(u64::MAX),
            since_ms: if has_begun || id.is_latest() {
                0
            } else {
                since_ms
            },
        };
        self.out.push(send(link, want));
        let Some(remote) = log.remotes.get_mut(&link) else {
            return;
        };
        remote.asked_at = now;
        remote.asked_through = remote.asked_through.max(want.through.min(remote.have));
        let is_next_batch = std::mem::take(&mut remote.has_more);
        log.fetch = Some(Fetch {
            link,
            after: want.after,
            through: want.through.min(remote.have),
            sent: now,
            received: 0,
            count: None,
        });
        if has_gap || !log.path.is_stream || !is_trusted || is_next_batch {
            return;
        }
        if log.path.source != Some(link) {
            self.replace_source(now, id, Some(link));
        } else if log.have >= log.path.owed_after && log.path.former.is_none() {
            log.path.suspect = Some(link);
            self.replace_source(now, id, None);
        }
    }

    /// Handles the position that ends a neighbour's answer to a WANT.
    pub(super) fn on_answer(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        end: &Position,
        count: u64,
    ) {
        let Some(log) = self.logs.get_mut(end.log) else {
            return;
        };
        let Some(fetch) = log.fetch.as_mut().filter(|fetch| fetch.link == link) else {
            return;
        };
        if end.kept == 0 {
            return self.settle_fetch(clocks.mono, neighbors, end.log, false);
        }
        if end.have > fetch.after {
            (fetch.through, fetch.count) = (end.have, Some(count));
        }
        if let Some(remote) = log.remotes.get_mut(&link) {
            remote.has_more = end.have < remote.have;
        }
        self.count_answer(clocks, end.log, link, 0);
    }

    /// Counts messages of an answer. What a complete answer has left out of a latest log was
    /// replaced.
    pub(super) fn count_answer(&mut self, clocks: Now, id: LogId, link: LinkId, more: u64) {
        if let Some(log) = self.logs.get_mut(id)
            && let Some(fetch) = log.fetch.as_mut().filter(|fetch| fetch.link == link)
        {
            fetch.received = fetch.received.saturating_add(more);
            if id.is_latest() && fetch.is_answered() {
                log.have = fetch.through.min(log.top()).max(log.have);
                self.on_progress(clocks, id);
            }
        }
    }
}
