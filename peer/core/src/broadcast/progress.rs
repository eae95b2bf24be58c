//! Says how far the application has got in the logs, and adapts the waits for an author that goes
//! or returns. The member list needs both to report a leave after the author's last messages.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::place::LogId;

use super::log::Log;
use super::{Broadcast, Delivered, Fate, Output};
use crate::message::Signed;
use crate::time::Now;

impl Broadcast {
    /// Since when we have followed all logs without an outage, in milliseconds since 1970.
    pub(super) fn complete_since_ms(&self, now: Now) -> u64 {
        self.logs.start(now).promised_ms.max(self.outage_ms)
    }

    /// Whether a neighbour has followed all logs since this time, so that its positions show every
    /// message that we have missed.
    pub(crate) fn is_witnessed_since(&self, time_ms: u64) -> bool {
        let mut times = self
            .outlets
            .values()
            .filter_map(|outlet| outlet.complete_since_ms);
        times.any(|since_ms| since_ms <= time_ms)
    }

    /// Records how far the application has got in each ordered log.
    pub(crate) fn delivered(&self, now: Now) -> Delivered {
        let known = (self.logs.by_id.iter()).filter(|(id, log)| log.have > 0 && !id.is_latest());
        let is_passed = |message: &&Signed| {
            (message.log.and_then(|id| self.logs.get(id)))
                .is_some_and(|log| message.sequence <= log.have)
        };
        let unfinished = self.inbox.waiting().filter(is_passed);
        Delivered {
            logs: known.map(|(id, log)| (*id, log.have)).collect(),
            unfinished: unfinished.map(|message| message.origin).collect(),
            since_ms: self.logs.start(now).promised_ms,
            continues: false,
        }
    }

    /// Takes over the record of an earlier stay in the room, so that the application does not get
    /// those messages again.
    pub(crate) fn resume(&mut self, now: Now, delivered: &Delivered) {
        if delivered.continues {
            self.logs.head_start =
                Duration::from_millis(now.wall_ms.saturating_sub(delivered.since_ms));
            let lost = delivered.unfinished.iter();
            (self.out).extend(lost.map(|author| Output::Missed(Some(*author), 1)));
        }
        for &(id, have) in &delivered.logs {
            if let Some(log) = self.logs.get_or_add(id) {
                (log.have, log.dropped) = (have, have);
                log.wanted_from = delivered.continues.then_some(have);
            }
        }
    }

    /// Notes that a member has vanished, so that its messages should not wait long for the
    /// pieces of an earlier one. Without an `author`, that holds for the messages of all members.
    pub(crate) fn on_author_gone(&mut self, author: Option<PeerId>, fate: Fate) {
        let stuck = (self.logs.by_id.values()).filter(|log| log.stuck_since.is_some());
        let may_return = |other: &PeerId| match Some(*other) == author {
            true => fate == Fate::Frozen,
            false => self.frozen.contains(other),
        };
        self.frozen = stuck
            .filter_map(|log| log.author.filter(may_return))
            .collect();
        let is_kept_for_others = |message: &Signed| {
            (message
                .log
                .and_then(|id| self.logs.get(id)?.unwanted(message.sequence)))
            .is_some()
        };
        let is_blocker =
            |message: &Signed| self.inbox.blockers().any(|other| other.id == message.id);
        let is_meant = |message: &Signed| author.is_none_or(|author| message.origin == author);
        self.large.on_author_gone(fate, &|message| {
            is_meant(message)
                && (is_blocker(message) || is_kept_for_others(message) || !message.is_ordered())
        });
        // A member that returns must soon learn that we cannot complete what we keep for it.
        if fate == Fate::Disconnected {
            (self.large).on_author_gone(Fate::Left, &|message| {
                is_meant(message) && is_kept_for_others(message)
            });
        }
    }

    pub(crate) fn expect_no_author_back(&mut self) {
        self.frozen.clear();
        self.large.expect_no_author_back();
    }

    pub(crate) fn on_author_back(&mut self, author: PeerId) {
        self.large.on_author_back(author);
    }

    /// Whether a merge waits for the `join` of an author, although none `awaits_join` any more.
    pub(crate) fn has_all_joins(&self, awaits_join: &dyn Fn(PeerId) -> bool) -> bool {
        self.inbox.awaiting_join().is_some_and(|logs| {
            !(logs.iter().filter_map(|id| self.logs.get(*id)?.author)).any(awaits_join)
        })
    }

    pub(crate) const fn on_all_joins(&mut self) {
        self.inbox.await_join(false);
    }

    /// Whether the application still waits for a message of this log, which ends with this number.
    pub(crate) fn has_more_of(&self, id: LogId, end: u64) -> bool {
        let log = self.logs.get(id);
        let is_current = |manifest: &Signed| {
            manifest.log == Some(id)
                && log.is_some_and(|log| log.keeps(manifest.sequence) && !log.is_replaced(manifest))
        };
        let is_held =
            self.inbox.holds(id) || (id.is_latest() && self.large.downloads().any(is_current));
        log.map_or(0, |log| log.have.max(log.excused)) < end
            || self.is_catching_up(id)
            || (is_held && !self.large.has_searched_in_vain(id))
    }

    /// Whether we are fetching or merging messages that we have missed of this ordered log.
    pub(crate) fn is_catching_up(&self, id: LogId) -> bool {
        !id.is_latest()
            && (self.logs.get(id).is_some_and(Log::is_catching_up) || self.inbox.is_merging(id))
    }
}
