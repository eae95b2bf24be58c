//! Answers a neighbour's WANT with the messages that we keep.

use easypeers_proto::wire::frame::{Positions, Want};

use super::fetch::answer_time;
use super::log::Remote;
use super::logs::KEPT_FOR;
use super::{Broadcast, class, send};
use crate::count::add;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, ms};

impl Broadcast {
    /// How many bytes of our answer to this WANT the neighbour must pay for. Its first copy of each
    /// message is free, like a push, so that it can catch up as fast as its link allows.
    pub(crate) fn charged_bytes(&self, link: LinkId, want: &Want) -> usize {
        let Some(log) = self.logs.get(want.log) else {
            return 0;
        };
        let first_free = log.remotes.get(&link).map_or(0, |remote| remote.served.end);
        let entries = log.answer(want, true).0.into_iter();
        let repeated = entries.take_while(|entry| entry.number() < first_free);
        repeated.map(|entry| entry.message.bytes.len()).sum()
    }

    /// Answers a WANT.
    pub(super) fn on_want(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        want: &Want,
    ) {
        let Some(log) = self.logs.get_mut(want.log) else {
            return;
        };
        let oldest_ms = clocks.wall_ms.saturating_sub(ms(KEPT_FOR));
        log.trim(|_, oldest| !want.log.is_latest() && oldest.way.born_ms < oldest_ms);
        let (previewed, quick_until) = (log.remotes.get(&link)).map_or((0, Mono::ZERO), |remote| {
            (remote.previewed, remote.quick_until)
        });
        let (mut entries, through) = log.answer(want, clocks.mono < quick_until);
        let through = if entries.is_empty() {
            log.have
        } else {
            through
        };
        let first = entries.first().map(|entry| entry.number());
        if !want.log.is_latest() && entries.iter().any(|entry| entry.message.is_large()) {
            entries.extend(log.preview(through.max(previewed), want.through));
        }
        let answers = Some(entries.len() as u64);
        let last = entries.last().map_or(0, |entry| entry.number());
        for entry in entries {
            add(&mut self.counters.forwarded, u64::from(!log.is_own));
            // A newcomer would skip a message from before its start if a later one overtook it.
            let is_bulk = entry.message.is_large() && entry.way.born_ms >= want.since_ms;
            (self.out).push(entry.resend(link, class(!log.is_own, is_bulk)));
        }
        if let Some(first) = first
            && let Some(remote) = log.remotes.get_or_insert_with(link, Remote::default)
        {
            remote.previewed = last.max(previewed);
            remote.quick_until = clocks.mono + answer_time(neighbors, link);
            let served = &mut remote.served;
            if first > served.end {
                served.start = first;
            }
            served.end = served.end.max(through.saturating_add(1));
        }
        let end = Positions {
            list: vec![log.position(want.log, link, through)],
            answers,
            ..Positions::default()
        };
        self.out.push(send(link, end));
    }
}
