//! Copies the messages that only we have to a newcomer, who keeps them for members that are away.
//!
//! A newcomer skips most messages from before its start. If the members that have those messages
//! then leave, a member that returns cannot get them. So a member that is left alone makes its next
//! neighbour its *heir*, and *backfills* the heir's logs.
//!
//! The messages go newest first, so each one extends a log at its old end. The heir never has a gap
//! to wait for, and its position says how far the backfill has got.

use easypeers_proto::PeerId;
use easypeers_proto::crypto::place::LogId;

use super::fetch::answer_time;
use super::log::{Entry, Log, count_within};
use super::{Arrival, Broadcast, Headline};
use crate::message::{Class, LinkId};
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, ms};

/// Beyond this many bytes, an heir gets only our own messages that nobody has received.
const MAX_BYTES: usize = 1 << 20;

/// The most messages and bytes of one log in flight: at first, and after a quick confirmation. On a
/// slow connection, new messages wait behind them.
const SLOW_WINDOW: (usize, usize) = (32, 8 << 10);
const QUICK_WINDOW: (usize, usize) = (128, 48 << 10);

#[derive(Debug)]
pub(super) struct Heir {
    /// The heir's peer address and epoch, and its newest link.
    run: (PeerId, u64),
    link: LinkId,
    /// When the heir started, by our clock. It fetches all later messages by itself.
    started_ms: u64,
    /// When we got our first link. What we sent before that was for nobody.
    linked_ms: u64,
    sent_bytes: usize,
    /// A confirmation before this time has come quickly.
    quick_until: Mono,
}

impl Broadcast {
    /// Makes the neighbour on this new link our heir if we have no other, or if no other has
    /// confirmed what we sent before it `started`.
    pub(super) fn choose_heir(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        link: LinkId,
        started: Mono,
    ) {
        let Some(run) = (neighbors.get(link)).map(|link| (link.peer, link.said().epoch)) else {
            return;
        };
        let wall_ms = |time| (now.wall_ms.saturating_add(ms(time))).saturating_sub(ms(now.mono));
        if let Some(heir) = self.heir.as_mut().filter(|heir| heir.run == run) {
            heir.link = link;
        } else if self.outlets.is_empty()
            || (self.handover.first_unreceived()).is_some_and(|(_, sent)| sent < started)
        {
            self.heir = Some(Heir {
                run,
                link,
                started_ms: wall_ms(started),
                linked_ms: wall_ms(self.first_link.unwrap_or_default()),
                sent_bytes: 0,
                quick_until: Mono::ZERO,
            });
        }
    }

    /// The messages of this log that the heir has yet to confirm, newest first.
    fn owed<'a>(&self, id: LogId, log: &'a Log) -> Vec<&'a Entry> {
        let heir = self.heir.as_ref().filter(|_| !id.is_latest());
        let Some((heir, remote)) = heir.and_then(|heir| Some((heir, log.remotes.get(&heir.link)?)))
        else {
            return Vec::new();
        };
        let unreceived = self.handover.first_unreceived().filter(|_| log.is_own);
        let is_owed = |entry: &&Entry| {
            let (number, born_ms) = (entry.number(), entry.way.born_ms);
            (log.dropped < number && born_ms < heir.started_ms)
                && (!log.is_own || born_ms >= heir.linked_ms)
                && (heir.sent_bytes < MAX_BYTES || unreceived.is_some_and(|(at, _)| at <= number))
                && !log.remotes.values().any(|other| other.keeps(number))
        };
        let newest = if remote.have == 0 {
            log.have
        } else {
            remote.dropped
        };
        let end = if newest <= log.have {
            log.index_after(newest)
        } else {
            0
        };
        let owed = log.entries.range(..end).rev().take_while(is_owed);
        owed.take(QUICK_WINDOW.0).collect()
    }

    /// Whether the heir has yet to confirm messages.
    pub(crate) fn is_backfilling(&self) -> bool {
        (self.logs.by_id.iter()).any(|(id, log)| !self.owed(*id, log).is_empty())
    }

    /// Sends the heir its next messages of this log, unless some are in flight.
    pub(super) fn backfill(&mut self, now: Mono, neighbors: &Neighbors, id: LogId) {
        let Some((log, heir)) = self.logs.get(id).zip(self.heir.as_ref()) else {
            return;
        };
        let link = heir.link;
        let is_ready = log.remotes.get(&link).is_some_and(|remote| {
            (log.dropped < remote.dropped && remote.dropped < remote.have)
                && !(1..=remote.dropped).contains(&remote.backfilled)
        });
        let mut owed = if is_ready {
            self.owed(id, log)
        } else {
            Vec::new()
        };
        let window = if now < heir.quick_until {
            QUICK_WINDOW
        } else {
            SLOW_WINDOW
        };
        owed.truncate(count_within(owed.iter().copied(), window));
        let (Some(oldest), Some(heir)) = (owed.last().map(|entry| entry.number()), &mut self.heir)
        else {
            return;
        };
        heir.quick_until = now + answer_time(neighbors, link) / 2;
        for entry in owed {
            heir.sent_bytes = heir.sent_bytes.saturating_add(entry.message.bytes.len());
            self.out.push(entry.resend(link, Class::OwnBulk));
        }
        if log.is_own {
            self.handover.note_piece(now);
        }
        if let Some(remote) = (self.logs.get_mut(id)).and_then(|log| log.remotes.get_mut(&link)) {
            remote.backfilled = oldest;
        }
    }

    /// Whether this message extends one of our logs at its old end.
    pub(super) fn is_backfill(&self, message: &Headline) -> bool {
        let id = message
            .log
            .filter(|id| message.way.is_fetched && !id.is_latest());
        (id.and_then(|id| self.logs.get(id))).is_some_and(|log| log.may_backfill(message.sequence))
    }

    /// Keeps a message for which [`is_backfill`](Self::is_backfill) holds, and confirms it.
    pub(super) fn on_backfill(&mut self, now: Now, id: LogId, arrival: &Arrival) {
        self.store(now, id, &arrival.message, arrival.way);
        if let Some(log) = self.logs.get_mut(id) {
            log.dropped = log.dropped.saturating_sub(1);
        }
        self.mark_stale(now.mono, id, |_| true);
        self.confirm_promptly(now.mono, arrival.link, true);
    }
}
