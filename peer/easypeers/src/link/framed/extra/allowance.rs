//! Limits the extra connections that a peer makes.
//!
//! A link to another peer normally has one WebRTC connection, and opens *extra connections* to
//! speed up large transfers. Each costs a handshake, sockets and possibly TURN allocations, and a
//! hostile peer could request them without end.
//!
//! Part of the allowance is reserved for links that have no extra connection yet, so no neighbour
//! can use all of it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers_core::rate::{Rate, TokenBucket};
use easypeers_core::time::Mono;

use super::pace::MAX_CONNECTIONS_PER_LINK;
use crate::link::Transport;
use crate::rt::Clock;

/// The rate at which one link may open connections: a burst of twice its maximum number, and then
/// one every two minutes.
const LINK_CONNECTION_RATE: Rate = Rate::new(1.0 / 120.0, 2.0 * MAX_CONNECTIONS_PER_LINK as f32);

/// The rate at which all links together may open connections.
const TOTAL_CONNECTION_RATE: Rate = Rate::new(2.0, 256.0);

/// The fraction of the burst of [`TOTAL_CONNECTION_RATE`], and of the limit on open connections,
/// that is reserved for links without an extra connection.
const RESERVED_FRACTION: f32 = 1.0 / 3.0;

/// The limits that all links of a peer share.
#[derive(Debug)]
struct Allowance {
    /// The rate limit on new connections.
    new: TokenBucket,
    /// The connections that are open or being made, and the limit on their number.
    open: usize,
    most_open: usize,
    /// How many connections have been allowed so far, including those that failed to open.
    made: u64,
}

impl Allowance {
    const fn new(most_open: usize) -> Self {
        Self {
            new: TokenBucket::full(Mono::ZERO, TOTAL_CONNECTION_RATE),
            open: 0,
            most_open,
            made: 0,
        }
    }

    /// Checks whether a link that already `has` this many connections may open another, and counts
    /// it if so. `link` is that link's own rate limit.
    fn take(&mut self, now: Mono, link: &mut TokenBucket, has: usize) -> bool {
        let reserved = if has == 0 { 0.0 } else { RESERVED_FRACTION };
        let may = has < MAX_CONNECTIONS_PER_LINK
            && link.level(now, LINK_CONNECTION_RATE) >= 1.0
            && self.new.level(now, TOTAL_CONNECTION_RATE)
                >= 1.0 + reserved * TOTAL_CONNECTION_RATE.burst
            && self.open + ((reserved * self.most_open as f32) as usize) < self.most_open;
        if may {
            link.charge(now, LINK_CONNECTION_RATE, 1.0);
            self.new.charge(now, TOTAL_CONNECTION_RATE, 1.0);
            self.open += 1;
            self.made += 1;
        }
        may
    }
}

/// The transport and the allowance that all links of a peer share for their extra connections.
#[derive(Debug)]
pub(crate) struct Extras {
    transport: Arc<Transport>,
    clock: Clock,
    allowance: Mutex<Allowance>,
}

impl Extras {
    #[cfg_attr(
        target_family = "wasm",
        expect(clippy::arc_with_non_send_sync, reason = "a page has one thread")
    )]
    pub(crate) fn new(transport: Arc<Transport>) -> Arc<Self> {
        Arc::new(Self {
            allowance: Mutex::new(Allowance::new(transport.most_extra())),
            clock: Clock::start(),
            transport,
        })
    }

    /// Extra connections made so far.
    pub(crate) fn made(&self) -> u64 {
        self.lock().made
    }

    fn lock(&self) -> MutexGuard<'_, Allowance> {
        (self.allowance.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

/// One link's share of the allowance.
pub(super) struct Share {
    extras: Arc<Extras>,
    /// This link's rate limit on new connections.
    new: TokenBucket,
    count: usize,
}

impl Share {
    pub(super) const fn new(extras: Arc<Extras>) -> Self {
        Self {
            extras,
            new: TokenBucket::full(Mono::ZERO, LINK_CONNECTION_RATE),
            count: 0,
        }
    }

    /// Connections that are open or being made.
    pub(super) const fn count(&self) -> usize {
        self.count
    }

    /// Reserves another connection. Returns the transport to open it with, or `None` if a limit is
    /// reached.
    pub(super) fn take(&mut self) -> Option<Arc<Transport>> {
        let now = self.extras.clock.now();
        let may = self.extras.lock().take(now, &mut self.new, self.count);
        self.count += usize::from(may);
        may.then(|| Arc::clone(&self.extras.transport))
    }

    /// Releases the reservations of `count` connections that have closed or failed to open.
    pub(super) fn give_back(&mut self, count: usize) {
        self.count -= count;
        self.extras.lock().open -= count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many connections a link without any gets.
    fn round(allowance: &mut Allowance, now: Mono, link: &mut TokenBucket) -> usize {
        let taken = (0..).take_while(|has| allowance.take(now, link, *has));
        taken.count()
    }

    #[test]
    fn busy_links_leave_a_connection_for_each_of_some_others() {
        let mut allowance = Allowance::new(24);
        let rounds = [(); 11].map(|()| {
            let mut link = TokenBucket::full(Mono::ZERO, LINK_CONNECTION_RATE);
            round(&mut allowance, Mono::ZERO, &mut link)
        });
        assert_eq!(rounds, [8, 8, 1, 1, 1, 1, 1, 1, 1, 1, 0]);
    }

    #[test]
    fn a_neighbour_that_asks_without_end_gets_fewer_than_fifty_in_an_hour() {
        let mut allowance = Allowance::new(24);
        let mut link = TokenBucket::full(Mono::ZERO, LINK_CONNECTION_RATE);
        for second in 0..3600 {
            allowance.open -= round(&mut allowance, Mono::from_secs(second), &mut link);
        }
        assert!((40..50).contains(&allowance.made), "{}", allowance.made);
    }
}
