//! Decides when a missing message is lost, and reports it to the application.

use std::time::Duration;

use easypeers_proto::crypto::place::LogId;

use super::fetch::round_trip;
use super::log::{Entry, Log, Remote};
use super::{Broadcast, Output};
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};

/// How long we wait for a missing message without progress, on top of four round trips: if every
/// neighbour has got past it and none has it, if a neighbour may still get it, and if one has it.
const PATIENCE_IF_GONE: Duration = Duration::from_millis(500);
const PATIENCE_IF_SOUGHT: Duration = Duration::from_secs(5);
const PATIENCE_IF_OFFERED: Duration = Duration::from_secs(30);

/// How often we check whether an author or a new link is still worth waiting for.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Broadcast {
    /// When we stop waiting for the messages that this log lacks.
    pub(super) fn end_of_patience(
        &self,
        clocks: Now,
        neighbors: &Neighbors,
        id: LogId,
        log: &Log,
    ) -> Option<Mono> {
        let since = log.stuck_since?;
        // Without a link, we keep waiting until the room is known to be empty. Skipped messages
        // are never delivered, so a gap also waits a while for absent members that may have them.
        let awaits_return = self.expects_return && clocks.mono < since + PATIENCE_IF_OFFERED;
        let has_hope = !self.is_alone || (awaits_return && log.behind_gap().is_some());
        if self.outlets.is_empty() && has_hope {
            // Nothing notifies us when these flags change, so we check them again later.
            return Some(clocks.mono + PATIENCE_IF_SOUGHT);
        }
        let is_offered = log.remotes.values().any(|remote| log.is_offered_by(remote));
        let patience = match log.behind_gap() {
            Some(_) if is_offered => PATIENCE_IF_OFFERED,
            Some(next) if next.number().saturating_sub(1) <= log.excused => return Some(since),
            Some(next) if next.previous_born_ms() < self.logs.start(clocks).promised_ms => {
                return Some(since + neighbors.median_round_trip() * 4 + PATIENCE_IF_GONE);
            }
            Some(_) => {
                let is_past = |link| {
                    log.remotes
                        .get(link)
                        .is_some_and(|remote| remote.have > log.have)
                };
                let is_slower = |remote: &Remote| (1..log.have).contains(&remote.have);
                // Unless a neighbour has got past it, the message may just be slow in coming.
                let is_under_way = !self.outlets.keys().any(is_past)
                    && (self.traffic.is_busy(clocks.mono) || log.remotes.values().any(is_slower));
                match self.outlets.keys().all(is_past) {
                    true => PATIENCE_IF_GONE,
                    // Nothing waits behind a gap in a latest log.
                    false if id.is_latest() || is_under_way => PATIENCE_IF_OFFERED,
                    // The median counts a link that has not been measured yet as fast.
                    false => {
                        let links = self.outlets.keys().map(|link| round_trip(neighbors, *link));
                        PATIENCE_IF_SOUGHT + links.max().unwrap_or_default() * 4
                    }
                }
            }
            None if is_offered || id.is_latest() => return None,
            None if self.claimed(clocks.mono, neighbors, log).is_some() => PATIENCE_IF_GONE,
            None if log.promised > log.have.max(log.excused) => PATIENCE_IF_SOUGHT,
            None => return None,
        };
        // Under overload, an answer may long be waiting to be read, unless nobody could give one.
        let is_slow = patience > PATIENCE_IF_GONE && self.traffic.is_overloaded(clocks.mono);
        let backlog = PATIENCE_IF_OFFERED * u32::from(is_slow);
        let start = since.max(self.relinks_until) + neighbors.median_round_trip() * 4;
        let end = start + patience + backlog;
        if (end..start + PATIENCE_IF_OFFERED).contains(&clocks.mono)
            && (self.awaits_author(log) || self.expects_links(clocks.mono, neighbors))
        {
            return Some(clocks.mono + RECHECK_INTERVAL);
        }
        Some(end)
    }

    /// Whether no neighbour has had the messages that we lack, and their author may still send
    /// them, because it is listed or only frozen.
    fn awaits_author(&self, log: &Log) -> bool {
        log.remotes.values().all(|remote| remote.have <= log.have)
            && log.entries.back().is_some_and(|Entry { message, .. }| {
                let current = LogId::new(message.origin, message.epoch, true);
                self.logs.present.contains_key(&current) || self.frozen.contains(&message.origin)
            })
    }

    /// The number of a message that we lack and have not reported, if we believe that it exists.
    ///
    /// That takes the word of two neighbours. One is enough if it is the author or our only
    /// neighbour, or if we have just returned.
    fn claimed(&self, now: Mono, neighbors: &Neighbors, log: &Log) -> Option<u64> {
        let ahead = || {
            let remotes = log.remotes.iter();
            remotes.filter(|(_, remote)| remote.have > log.have.max(log.excused))
        };
        let is_credible = ahead().count() >= self.outlets.len().min(2)
            || log.stuck_since.unwrap_or(now) < self.relinks_until
            || ahead().any(|(link, _)| neighbors.up_peer(*link) == log.author);
        ahead()
            .map(|(_, remote)| remote.have)
            .max()
            .filter(|_| is_credible)
    }

    /// Remembers what the neighbour on this link was still sending us when the link was lost. If
    /// nobody else has those messages, no later one may ever reveal their loss.
    pub(super) fn remember_promises(&mut self, now: Mono, link: LinkId) {
        for (id, log) in self.logs.by_id.iter_mut() {
            if let Some(remote) = log.remotes.get(&link)
                && !id.is_latest()
                && remote.have > log.have
                // A position alone is not believed, because it is not signed.
                && remote.pushed > 0
            {
                log.promised = log.promised.max(remote.have);
                log.stuck_since = Some(now);
            }
        }
    }

    /// Stops waiting for the first gap of a log or, without one, for what the neighbours claim to
    /// have had. The application is told if it should have got any of that.
    pub(super) fn give_up(&mut self, clocks: Now, id: LogId) {
        let start = self.logs.start(clocks);
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        let reported = log.have.max(log.excused);
        let (last, born_ms) = match log.behind_gap() {
            Some(next) => (next.number().saturating_sub(1), next.previous_born_ms()),
            None => (log.highest_claim(), log.born_ms),
        };
        let has_begun = log.wanted_from.is_some_and(|first| first <= log.have);
        let count = last.saturating_sub(reported);
        if count > 0 && !id.is_latest() && (has_begun || born_ms >= start.promised_ms) {
            // Without a proof or a beginning, we know only that at least one was for us.
            let is_exact = has_begun && log.behind_gap().is_some();
            self.out
                .push(Output::Missed(log.author, if is_exact { count } else { 1 }));
        }
        log.excused = log.excused.max(last);
        log.promised = 0;
        log.stuck_since = None;
        if log.behind_gap().is_some() {
            (log.have, log.dropped) = (last, last);
            self.on_progress(clocks, id);
        }
    }
}
