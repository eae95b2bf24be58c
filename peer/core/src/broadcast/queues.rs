//! Tells messages that are queued on a slow line from lost ones.
//!
//! A member on a slow line is behind its neighbours although nothing is lost. If it fetched what it
//! lacks, the second copies would share that line, and it would never catch up. So it puts a WANT
//! off while late messages keep coming, and waits longer for an answer.

use std::time::Duration;

use easypeers_proto::wire::frame::Way;

use super::fetch::answer_time;
use super::log::{Log, Remote};
use super::positions::Outlet;
use super::uplink::SHARED_COST;
use super::{Arrival, Broadcast, Headline, our_time};
use crate::message::{BULK_THRESHOLD_BYTES, Signed};
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, ms};

/// A message that is older than this has waited in a queue.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The slow line may be a forwarder's. Up to this many bytes that it owes us are therefore fetched
/// from another neighbour, which then replaces it.
const MAX_TRIAL_BYTES: u64 = 24 << 10;

/// How long we wait for the shared paths before we ask an author that spares its uplink.
const DETOUR_TIME: Duration = Duration::from_millis(400);

/// How long a link counts as slow after messages have piled up on it.
const SLOW_LINK_TIME: Duration = Duration::from_secs(30);

/// Whether a message was pushed, and has waited in a queue.
pub(super) const fn is_backlog(now: Now, way: Way) -> bool {
    !way.is_fetched && way.born_ms.saturating_add(ms(MAX_DELAY)) < now.wall_ms
}

/// Whether a message is too old to have come straight to us. If we have fetched it, it was
/// *missed*.
pub(super) fn is_old(now: Now, neighbors: &Neighbors, born_ms: u64) -> bool {
    born_ms.saturating_add(ms(MAX_DELAY + neighbors.median_round_trip() * 4)) < now.wall_ms
}

/// How long the slowest line that we allow for, of 48 kbit/s, takes for this many bytes.
const fn slowest_transfer(bytes: u32) -> Duration {
    Duration::from_millis(bytes as u64 / 6)
}

/// The longest pause between two queued messages of this size.
fn longest_pause(neighbors: &Neighbors, bytes: u32) -> Duration {
    MAX_DELAY.max(slowest_transfer(bytes)) + neighbors.median_round_trip() * 2
}

impl Outlet {
    pub(super) fn was_slow(&self, now: Mono) -> bool {
        self.backlog_until > now.saturating_sub(SLOW_LINK_TIME)
    }
}

impl Log {
    /// Until when we expect the messages that this neighbour has and we lack to come by themselves.
    /// An author with a slow uplink is always ahead, and must not send a copy to each neighbour.
    pub(super) fn queued_until(
        &self,
        remote: &Remote,
        is_author: bool,
        round_trip: Duration,
    ) -> Mono {
        let spares = is_author && remote.cost >= SHARED_COST && !remote.has_more;
        let since = self.stuck_since.filter(|_| spares);
        self.queued_until
            .max(since.map_or(Mono::ZERO, |since| since + DETOUR_TIME + round_trip))
    }

    /// Notes whether the messages that we lack are queued behind this new one.
    pub(super) fn note_queue(&mut self, now: Now, neighbors: &Neighbors, arrival: &Arrival) {
        let (way, message) = (arrival.way, &arrival.message);
        let is_next = message.sequence == self.have.saturating_add(1);
        let overtakes = !message.is_large() && self.last().is_some_and(Signed::is_large);
        // A queue that skips messages has dropped them, unless a small one overtakes large ones.
        if let Some(remote) = (self.remotes).get_or_insert_with(arrival.link, Remote::default)
            && std::mem::replace(&mut remote.pushed, message.sequence) == self.have
            && !(is_next || overtakes)
        {
            self.queued_until = Mono::ZERO;
        }
        let lacking = self.highest_claim().saturating_sub(message.sequence);
        let is_bulk = !way.is_fetched && message.is_large() && lacking > 0;
        let is_worth_waiting = neighbors.is_run_of(arrival.link, message.origin, message.epoch)
            || lacking.saturating_mul(message.bytes.len() as u64) > MAX_TRIAL_BYTES;
        if is_next && is_worth_waiting && (is_bulk || is_backlog(now, way)) {
            self.queued_until = now.mono + longest_pause(neighbors, message.bytes.len() as u32);
        }
    }
}

impl Broadcast {
    /// Notes that an answer to a WANT may be queued behind this message, which is new or not.
    pub(super) fn note_transfer(&mut self, now: Now, neighbors: &Neighbors, message: &Headline) {
        let mut way = message.way;
        way.born_ms = our_time(now, neighbors, message.link, way.born_ms);
        // A forwarded message's age includes the time for which forwarders have held it on
        // purpose. So it counts as a queueing delay only if it is too long to be explained by that.
        let is_direct = neighbors.up_peer(message.link) == Some(message.origin) && !way.is_fetched;
        if message.log.is_some() && (is_direct || is_backlog(now, way)) {
            let delay = Duration::from_millis(now.wall_ms.saturating_sub(way.born_ms));
            self.traffic.note_queueing(delay.min(MAX_DELAY));
        }
        match self.outlets.get_mut(&message.link) {
            Some(outlet) if way.is_fetched => outlet.served_at = now.mono,
            Some(outlet) if is_backlog(now, way) => outlet.backlog_until = now.mono + MAX_DELAY * 2,
            _ => {}
        }
        let log = message.log.and_then(|id| self.logs.get(id));
        let asked_at = log.and_then(|log| Some(log.remotes.get(&message.link)?.asked_at));
        let is_late =
            asked_at.is_some_and(|at| now.mono > at + answer_time(neighbors, message.link));
        if way.is_fetched && is_late && message.bytes as usize > BULK_THRESHOLD_BYTES {
            let until = now.mono + slowest_transfer(message.bytes);
            self.congested_until = self.congested_until.max(until);
        }
    }

    /// Puts the next WANT off if this duplicate is a late answer to a needless one.
    pub(super) fn note_needless_answer(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        message: &Headline,
    ) {
        let born_ms = our_time(now, neighbors, message.link, message.way.born_ms);
        if message.way.is_fetched
            && born_ms.saturating_add(ms(MAX_DELAY)) < now.wall_ms
            && let Some(log) = message.log.and_then(|id| self.logs.get_mut(id))
            // A copy of a fetched message shows no queue of pushed ones.
            && log.entry(message.sequence).is_some_and(|entry| !entry.way.is_fetched)
            // We ask for some small messages again on purpose, to join gaps.
            && (message.bytes as usize > BULK_THRESHOLD_BYTES || log.behind_gap().is_none())
            && let Some(remote) = log.remotes.get_mut(&message.link)
            && (remote.pushed.saturating_add(1)..=remote.asked_through).contains(&message.sequence)
        {
            remote.pushed = message.sequence;
            log.queued_until = now.mono + longest_pause(neighbors, message.bytes);
        }
    }
}
