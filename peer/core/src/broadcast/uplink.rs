//! Keeps an author from sending more copies of its large messages than its uplink can carry.
//!
//! On its own paths, an author sends a copy to each neighbour. It returns to the shared paths, on
//! which it sends fewer, for a burst of large messages, and if most neighbours confirm one late.
//! It says so with a cost of [`SHARED_COST`], which every member passes on.

use std::time::Duration;

use easypeers_proto::wire::frame::Wish;

use crate::message::Signed;
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// A message with this cost takes the shared paths.
pub(super) const SHARED_COST: u32 = 1 << 20;

/// An author's neighbours confirm its large messages at most this far apart.
pub(super) const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(100);

/// A confirmation is late after this time, on top of a round trip and a quarter. If we have stalled
/// ourselves, it may be waiting to be read, and gets longer.
const CONFIRMATION_TIME: Duration = Duration::from_millis(250);

/// The most bytes of unconfirmed large messages, in all their copies, before they count as a burst.
const MAX_UNCONFIRMED_BYTES: usize = 128 << 10;

/// How long an author stays on the shared paths after a burst, and after a late confirmation.
const BURST_TIME: Duration = Duration::from_secs(2);
const SLOW_UPLINK_TIME: Duration = Duration::from_secs(60);

/// What we know of how fast the large messages of one of our own logs leave.
#[derive(Debug, Default)]
pub(super) struct Uplink {
    /// The number of an unconfirmed large message, and when its confirmations are due.
    timed: Option<(u64, Mono)>,
    /// That message went straight to most neighbours, so most must confirm it. Otherwise one does.
    is_direct: bool,
    /// The last two such messages. A neighbour that lacks both is new or gone, and does not count.
    confirmed: [u64; 2],
    /// The bytes of the timed message and of the large ones after it.
    bytes: usize,
    shared_until: Mono,
}

impl Uplink {
    /// Whether a large message is late, given the highest position of any neighbour.
    pub(super) fn is_backed_up(&self, now: Mono, confirmed: u64) -> bool {
        (self.timed).is_some_and(|(number, due)| confirmed < number && due < now)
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
                (self.timed, self.bytes) = (None, 0);
                self.confirmed = [self.confirmed[1], number];
            } else if self.is_direct && due + neighbors.lateness(now) * 2 < now {
                self.shared_until = now + SLOW_UPLINK_TIME;
            }
        }
        if message.is_large() {
            self.bytes = self.bytes.saturating_add(message.bytes.len());
            if links > 1 && self.bytes.saturating_mul(links) > MAX_UNCONFIRMED_BYTES {
                self.shared_until = self.shared_until.max(now + BURST_TIME);
            }
            if self.timed.is_none() {
                let direct = readers.iter().filter(|(_, wish)| *wish == Wish::Send);
                self.is_direct = direct.count() > (links / 2).max(1) && now >= self.shared_until;
                let due = now + neighbors.median_round_trip() * 5 / 4 + CONFIRMATION_TIME;
                self.timed = Some((message.sequence, due));
            }
        }
        SHARED_COST.saturating_mul((now < self.shared_until).into())
    }
}
