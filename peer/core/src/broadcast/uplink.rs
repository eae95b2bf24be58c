//! Keeps an author from sending more copies of its large messages than its uplink can carry.
//!
//! On its own paths, an author sends a copy to each neighbour. It returns to the shared paths, on
//! which it sends fewer, while those copies would exceed its *budget*, and if most neighbours
//! confirm one late. It says so with a cost of [`SHARED_COST`], which every member passes on.
//!
//! The shared paths take a copy for each of the author's links in the tree, so a late confirmation
//! also makes it a leaf there.
//!
//! The budget starts low, and rises when a confirmation shows that a message has left quickly.

use std::time::Duration;

use easypeers_proto::wire::frame::Wish;

use crate::message::Signed;
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// A message with this cost takes the shared paths.
pub(super) const SHARED_COST: u32 = 1 << 20;

/// An author's neighbours confirm its large messages at most this far apart.
pub(super) const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(30);

/// A confirmation is late after this time, on top of a round trip and a quarter. If we have stalled
/// ourselves, it may be waiting to be read, and gets longer.
const CONFIRMATION_TIME: Duration = Duration::from_millis(250);

/// The bounds of the budget, in bytes per second. The upper one spares the author's CPU time.
const BUDGET_BOUNDS: (f32, f32) = (128e3, 1e6);

/// The copies of a burst may use up the budget of this much time.
const MAX_BURST: Duration = Duration::from_millis(375);

/// How long an author stays on the shared paths once it is above its budget, and after a late
/// confirmation.
const BURST_TIME: Duration = Duration::from_secs(2);
const SLOW_UPLINK_TIME: Duration = Duration::from_secs(60);

/// How long an author that stays within the lowest budget takes to send a message along its links.
pub(super) fn longest_sending(message: &Signed, links: usize) -> Duration {
    let copies = message.bytes.len().saturating_mul(links) as f32;
    Duration::from_secs_f32(copies / BUDGET_BOUNDS.0).min(MAX_BURST)
}

/// What we know of how fast the large messages of one of our own logs leave.
#[derive(Debug, Default)]
pub(super) struct Uplink {
    /// The number of an unconfirmed large message, and when its confirmations are due.
    timed: Option<(u64, Mono)>,
    /// That message went straight to most neighbours, so most must confirm it. Otherwise one does.
    is_direct: bool,
    /// The last large message that took the shared paths to most neighbours. Until they have it,
    /// their confirmations show a forwarder's uplink and not ours.
    forwarded: u64,
    /// The last two timed messages. A neighbour that lacks both is new or gone, and does not count.
    confirmed: [u64; 2],
    /// When the timed message was sent, and its bytes.
    sample: (Mono, usize),
    /// Half the highest rate at which a message has left, in bytes per second.
    budget: f32,
    /// The copies so far use up the budget until this time.
    spent_until: Mono,
    shared_until: Mono,
    /// A confirmation has been late.
    pub(super) is_slow: bool,
}

impl Uplink {
    /// Whether a large message is late, given the highest position of any neighbour.
    pub(super) fn is_backed_up(&self, now: Mono, confirmed: u64) -> bool {
        (self.timed).is_some_and(|(number, due)| confirmed < number && due < now)
    }

    /// Raises the budget if this position of a neighbour confirms the timed message quickly.
    pub(super) fn on_position(&mut self, now: Mono, have: u64, round_trip: Duration) {
        if self.timed.is_some_and(|(number, _)| number <= have) {
            let (sent, bytes) = self.sample;
            let time = now.saturating_sub(sent + round_trip).as_secs_f32();
            self.budget = self.budget.max(bytes as f32 / time.max(0.001) / 2.0);
        }
    }

    /// The cost with which this message starts. `readers` has each neighbour's position and wish.
    pub(super) fn cost(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        message: &Signed,
        readers: &[(u64, Wish)],
    ) -> u32 {
        let links = readers.len();
        if let Some((number, due)) = self.timed {
            let count = |least| readers.iter().filter(|(have, _)| *have >= least).count();
            let needed = match self.is_direct {
                true => count(self.confirmed[0]).div_ceil(2),
                false => links.min(1),
            };
            if count(number) >= needed {
                self.timed = None;
                self.confirmed = [self.confirmed[1], number];
            } else if due + neighbors.lateness(now) * 2 < now {
                self.is_slow = true;
                if self.is_direct {
                    (self.shared_until, self.budget) = (now + SLOW_UPLINK_TIME, 0.0);
                }
            }
        }
        if message.is_large() {
            let copies = message.bytes.len().saturating_mul(links) as f32;
            let time = Duration::from_secs_f32(
                copies / self.budget.clamp(BUDGET_BOUNDS.0, BUDGET_BOUNDS.1),
            );
            self.spent_until = (self.spent_until.max(now) + time).min(now + MAX_BURST * 2);
            if links > 1 && self.spent_until > now + MAX_BURST {
                self.shared_until = self.shared_until.max(now + BURST_TIME);
            }
            let reaches_most = |least: u64| {
                let direct =
                    (readers.iter()).filter(|(have, wish)| *wish == Wish::Send && *have >= least);
                direct.count() > (links / 2).max(1) && now >= self.shared_until
            };
            if !reaches_most(0) {
                self.forwarded = message.sequence;
            }
            if self.timed.is_none() {
                self.is_direct = reaches_most(self.forwarded);
                let due = now + neighbors.median_round_trip() * 5 / 4 + CONFIRMATION_TIME;
                self.timed = Some((message.sequence, due));
                self.sample = (now, message.bytes.len());
            }
        }
        SHARED_COST.saturating_mul((now < self.shared_until).into())
    }
}
