//! Holds back frames that are not urgent, so that several share one packet. Each packet wakes
//! several threads at both ends, while another frame in the same packet costs almost nothing.
//!
//! Two kinds of frame are held: delivery receipts of direct messages, which wait for a reply that
//! is likely to follow, and small broadcasts that we forward while we send many packets. The frames
//! stay in the queues of the driver, and this module only decides when they are released. Under
//! heavy overload, the application's own broadcasts may wait too, in the queue of the sender.
//!
//! Invariants: a held frame leaves no later than the next urgent frame on its link. A browser tab
//! with throttled timers holds nothing beyond the current task of its event loop.

use std::time::Duration;

use super::interface::Surroundings;
use crate::mesh::LinkId;
use crate::rate::{Rate, TokenBucket};
use crate::time::{Mono, Short};

/// How long the delivery receipt of a request or a response is held, so that it can share a packet
/// with the response or with the next request.
const RESPONSE_WAIT: Duration = Duration::from_millis(25);

/// How long a delivery receipt is held for a reply from the application's listeners.
///
/// While replies keep coming, setting and clearing this timer is cheaper than waiting for the end
/// of the current task of the browser's event loop.
const LISTENER_REPLY_WAIT: Duration = Duration::from_millis(2);

/// The packets with broadcasts that leave at once. Beyond this rate, forwarded broadcasts are
/// collected.
const PACKET_RATE: Rate = Rate::new(200.0, 100.0);

/// How long broadcasts are collected for each link that we have, and at most.
const COLLECTING_TIME: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(40));

/// A peer that is short of CPU time collects at least twice as long, and at most this long.
const MAX_COLLECTING_TIME: Duration = Duration::from_millis(250);

/// Jitter and the application's own work delay messages this long, which collecting cannot cure.
const HARMLESS_DELAY: Duration = Duration::from_millis(20);

/// Under overload, the collecting time is the rest of the queueing delay times the number of links,
/// up to this many. Fewer packets then drain the queues.
const MAX_DELAY_FACTOR: usize = 6;

/// The most bytes of the application's values that wait, as the sender's queue counts them.
pub(super) const MAX_HELD_BYTES: usize = 16 << 10;

/// What decides how long broadcasts are collected.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    /// The queueing delay of incoming broadcasts, if they leave this peer short of CPU time.
    pub(super) overload: Option<Duration>,
    pub(super) links: usize,
}

impl Load {
    fn collecting_time(self) -> Duration {
        let usual = (COLLECTING_TIME.0 * self.links as u32).min(COLLECTING_TIME.1);
        self.overload.map_or(usual, |delay| {
            let factor = self.links.min(MAX_DELAY_FACTOR) as u32;
            (delay.saturating_sub(HARMLESS_DELAY) * factor).clamp(usual * 2, MAX_COLLECTING_TIME)
        })
    }
}

/// What a frame waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    /// A reply that the application's listeners may send at once.
    Listeners,
    /// The answer to a request.
    Answer,
    /// More broadcasts, for this long after the last ones have left.
    Broadcasts(Duration),
}

/// The links whose held frames are released together.
#[derive(Debug, Default)]
struct Batch {
    links: Vec<LinkId>,
    due: Option<Mono>,
    /// When this batch was last released.
    released: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// One batch each for broadcasts and for delivery receipts.
    batches: [Batch; 2],
    /// The packets that may still leave at once. It is `None` until the first broadcast.
    packets: Option<TokenBucket>,
    /// The application's broadcasts wait for the forwarded ones.
    holds_own: bool,
    /// One of our own broadcasts has left in this turn, and the next ones wait for this long.
    own_gap: Option<Short>,
    /// The held frames wait only until the current task of the browser's event loop has ended.
    awaits_task: bool,
    /// The last receipt left together with a reply, so the next one probably will too.
    is_conversation: bool,
}

/// The index of the receipts in [`Pacer::batches`].
const RECEIPT_BATCH: usize = 1;

impl Pacer {
    /// Returns whether a frame for this link is to be held, and if so, schedules its release.
    ///
    /// A receipt waits for listeners only if they share the peer's event loop, as in a browser.
    pub(super) fn hold(
        &mut self,
        now: Mono,
        link: LinkId,
        hold: Hold,
        around: &dyn Surroundings,
    ) -> bool {
        let [broadcasts, receipts] = &mut self.batches;
        let (due, batch) = match hold {
            Hold::Listeners if around.shares_task() => {
                self.awaits_task |= !self.is_conversation;
                (now + LISTENER_REPLY_WAIT, receipts)
            }
            Hold::Listeners => return false,
            Hold::Answer => (now + RESPONSE_WAIT, receipts),
            Hold::Broadcasts(gap) => (broadcasts.released + gap, broadcasts),
        };
        self.awaits_task |= batch.due.is_none() && around.is_throttled();
        batch.due = Some(batch.due.map_or(due, |other| other.min(due)));
        if !batch.links.contains(&link) {
            batch.links.push(link);
        }
        true
    }

    /// Returns whether a small broadcast for these links is to be held. Our own never is, once
    /// it has been signed.
    pub(super) fn hold_broadcast(
        &mut self,
        now: Mono,
        links: &[LinkId],
        is_own: bool,
        load: Load,
        around: &dyn Surroundings,
    ) -> bool {
        let packets = self
            .packets
            .get_or_insert_with(|| TokenBucket::full(now, PACKET_RATE));
        // Held frames count too, so that collecting goes on for as long as the rate stays high.
        let has_room = packets.charge_if_any(now, PACKET_RATE, links.len() as f32);
        if has_room && load.overload.is_none() && self.batches[0].due.is_none() {
            return false;
        }
        let gap = load.collecting_time();
        if is_own {
            let is_forwarding = !self.batches[0].links.is_empty();
            if is_forwarding && gap > COLLECTING_TIME.1 * 2 && !around.is_throttled() {
                // The held frames share its packets, so the next ones are collected from now on.
                (self.batches[0].due, self.own_gap) = (Some(now), Some(gap.into()));
            }
            return false;
        }
        (links.iter()).all(|link| self.hold(now, *link, Hold::Broadcasts(gap), around))
    }

    /// Whether the application's broadcasts should stay in their queue. Under heavy overload, those
    /// that closely follow another one leave with the next forwarded ones, so that they share a
    /// signature and need no packets of their own.
    pub(super) const fn holds_own(&self) -> bool {
        self.holds_own
    }

    /// Returns `true` once when the application's broadcasts may leave by this time. Send them
    /// before [`release`](Self::release).
    pub(super) fn release_own(&mut self, now: Mono) -> bool {
        self.batches[0].due.is_some_and(|due| due <= now) && std::mem::take(&mut self.holds_own)
    }

    /// When the next batch is due. [`Mono::ZERO`] asks for a turn as soon as the browser's current
    /// task has ended.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let due = self.batches.iter().filter_map(|batch| batch.due).min()?;
        Some(if self.awaits_task { Mono::ZERO } else { due })
    }

    /// Forgets the batch of receipts. Call it when all held frames have already left together with
    /// urgent ones. Otherwise the batch's old deadline would release the next receipt too early.
    pub(super) fn clear_receipts(&mut self) {
        self.batches[RECEIPT_BATCH] = Batch::default();
    }

    /// A timer has fired, so the browser's task has ended. Frames that waited for that become due.
    pub(super) fn on_timer(&mut self) {
        if std::mem::take(&mut self.awaits_task) {
            for batch in &mut self.batches {
                batch.due = batch.due.map(|_| Mono::ZERO);
            }
        }
    }

    /// Calls `release` for each link of the batches that are due. `release` returns whether the
    /// link still held any frames.
    pub(super) fn release(&mut self, now: Mono, mut release: impl FnMut(LinkId) -> bool) {
        for (at, batch) in self.batches.iter_mut().enumerate() {
            if batch.due.take_if(|due| *due <= now).is_some() {
                batch.released = now;
                let waited = batch.links.drain(..).filter(|link| release(*link)).count();
                if at == RECEIPT_BATCH {
                    self.is_conversation = waited == 0;
                }
            }
        }
        if let Some(gap) = self.own_gap.take() {
            (self.holds_own, self.batches[0].due) = (true, Some(now + gap.into()));
        }
        self.awaits_task &= self.batches.iter().any(|batch| batch.due.is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Plain;
    impl Surroundings for Plain {}

    const PACKET_GAP: Duration = Duration::from_millis(20);
    const NOW: Mono = Duration::from_secs(1);

    /// Holds a frame for a link, and returns the links that are released then.
    fn send(pacer: &mut Pacer, now: Mono, link: u64) -> Vec<u64> {
        let hold = Hold::Broadcasts(PACKET_GAP);
        assert!(pacer.hold(now, LinkId(link), hold, &Plain));
        released(pacer, now)
    }

    fn released(pacer: &mut Pacer, now: Mono) -> Vec<u64> {
        let mut links = Vec::new();
        pacer.release(now, |link| {
            links.push(link.0);
            true
        });
        links
    }

    #[test]
    fn the_first_frame_after_a_pause_goes_at_once_and_the_next_ones_together() {
        let mut pacer = Pacer::default();
        assert_eq!(send(&mut pacer, NOW, 1), [1]);
        for part in 1..4 {
            let now = NOW + PACKET_GAP / 4 * part;
            assert!(send(&mut pacer, now, (part % 2).into()).is_empty());
        }
        assert_eq!(pacer.deadline(), Some(NOW + PACKET_GAP));
        assert_eq!(released(&mut pacer, NOW + PACKET_GAP), [1, 0]);
        assert_eq!(pacer.deadline(), None);
    }

    #[test]
    fn forwarded_broadcasts_are_collected_only_at_a_high_rate_and_our_own_never() {
        let load = Load {
            overload: None,
            links: 6,
        };
        let held = |per_second: u32, is_own| {
            let mut pacer = Pacer::default();
            let is_held = |at: &u32| {
                let now = NOW + Duration::from_secs(1) * *at / per_second;
                released(&mut pacer, now);
                pacer.hold_broadcast(now, &[LinkId(1)], is_own, load, &Plain)
            };
            (0..10 * per_second).filter(is_held).count()
        };
        assert_eq!((held(50, false), held(1000, true)), (0, 0));
        assert!(held(1000, false) > 9000);
    }

    /// The load of a peer that is short of CPU time.
    fn overload(links: usize, delay_ms: u64) -> Load {
        let overload = Some(Duration::from_millis(delay_ms));
        Load { overload, links }
    }

    #[test]
    fn only_long_queues_on_many_links_make_a_peer_collect_for_long() {
        let time = |links, delay_ms| overload(links, delay_ms).collecting_time().as_millis();
        assert_eq!([0, 25, 45, 900].map(|ms| time(6, ms)), [60, 60, 150, 250]);
        // A slow phone in a game of two.
        assert_eq!([0, 25, 45].map(|ms| time(1, ms)), [10, 10, 25]);
    }

    #[test]
    fn under_heavy_overload_our_broadcast_takes_the_held_ones_along_and_delays_only_a_close_one() {
        let (mut pacer, load) = (Pacer::default(), overload(6, 45));
        let (gap, links) = (load.collecting_time(), [LinkId(1)]);
        assert!(pacer.hold_broadcast(NOW, &links, false, load, &Plain));
        released(&mut pacer, NOW);
        assert!(pacer.hold_broadcast(NOW, &links, false, load, &Plain));
        assert!(!pacer.holds_own());

        let now = NOW + gap / 2;
        assert!(!pacer.hold_broadcast(now, &links, true, load, &Plain));
        assert_eq!(released(&mut pacer, now), [1]);
        assert!(pacer.hold_broadcast(now, &links, false, load, &Plain));
        assert!(pacer.holds_own());
        assert_eq!(pacer.deadline(), Some(now + gap));

        assert!(pacer.release_own(now + gap));
        assert_eq!(released(&mut pacer, now + gap), [1]);
        assert!(!pacer.holds_own());
    }

    #[test]
    fn a_member_that_forwards_nothing_never_delays_its_own_broadcasts() {
        let mut pacer = Pacer::default();
        assert!(!pacer.hold_broadcast(NOW, &[LinkId(1)], true, overload(7, 900), &Plain));
        released(&mut pacer, NOW);
        assert!(!pacer.holds_own() && pacer.deadline().is_none());
    }
}
