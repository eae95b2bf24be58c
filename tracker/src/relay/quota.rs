//! The TURN relay's limits, for each IP address and in total.
//!
//! They cover allocations, TCP and TLS connections, relayed bytes, and responses to UDP clients
//! that have not authenticated. An IPv6 /48 counts as one address. Only the total limits apply to
//! loopback.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use easypeers_proto::rate::{Rate, TokenBucket};

use crate::settings::RelaySettings;
use crate::settings::nat64;
use crate::telemetry::metrics::{TurnDropped, TurnRefused};

/// The rate of responses to one unauthenticated UDP address, which may be spoofed for a reflection
/// attack. A peer that is starting sends about 50 requests.
const UNVERIFIED_ANSWER_RATE: Rate = Rate::new(200.0, 2000.0);

/// Addresses are hashed into this many buckets of [`UNVERIFIED_ANSWER_RATE`], so that spoofed
/// addresses take no extra memory.
const ANSWER_BUCKETS: usize = 4096;

/// The bytes a second that an address may still relay while the total rate is nearly used up. It is
/// an estimate of what a busy chat needs.
const RATE_WHEN_NEARLY_FULL: Rate = Rate::new(16_384.0, 16_384.0);

/// What a datagram is charged on top of its payload: the headers of IPv4, UDP and a TURN channel.
const DATAGRAM_OVERHEAD_BYTES: usize = 32;

/// A resource that is counted while it is open.
///
/// The limits on allocations apply to each kind separately, so that connections which never
/// authenticate cannot keep other clients from allocating over UDP.
#[derive(Debug, Clone, Copy)]
pub(super) enum Held {
    Allocation,
    Connection,
}

/// What one address is using.
#[derive(Debug)]
struct Use {
    /// The numbers of open resources, indexed by [`Held`].
    held: [usize; 2],
    /// Enforces `--turn-max-rate-per-address`.
    bytes: TokenBucket,
    /// Enforces `RATE_WHEN_NEARLY_FULL`.
    trickle: TokenBucket,
    /// The payload bytes that were relayed.
    relayed: u64,
    /// The part of `relayed` that [`Quota::take_unreported`] has not returned yet.
    unreported: u64,
}

/// One IP address's use of the relay, for the admin page.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Usage {
    /// For IPv6, the first address of the /48.
    pub(crate) address: IpAddr,
    pub(super) allocations: usize,
    /// The bytes that were relayed since the address last had nothing open.
    pub(crate) relayed_bytes: u64,
}

#[derive(Debug)]
pub(super) struct Quota {
    /// The limit on allocations, and separately on connections.
    most: usize,
    most_per_address: usize,
    rate: Rate,
    rate_per_address: Rate,
    /// The open resources of all addresses together, indexed by [`Held`].
    held: [usize; 2],
    bytes: TokenBucket,
    addresses: HashMap<IpAddr, Use>,
    /// The usage of loopback, which is counted but has no limits of its own.
    loopback: Use,
    /// The buckets of `UNVERIFIED_ANSWER_RATE`, indexed by the hash of the address.
    answers: Vec<TokenBucket>,
    hasher: RandomState,
}

/// The key under which an address is counted: the IPv4 address, or the start of the IPv6 /48. It is
/// `None` for loopback.
fn site(address: IpAddr) -> Option<IpAddr> {
    match nat64::unwrap(address) {
        address if address.is_loopback() => None,
        IpAddr::V6(address) => Some(Ipv6Addr::from_bits(address.to_bits() >> 80 << 80).into()),
        address => Some(address),
    }
}

impl Use {
    fn new(now: Duration, rate: Rate) -> Self {
        Self {
            held: [0; 2],
            bytes: TokenBucket::full(now, rate),
            trickle: TokenBucket::full(now, RATE_WHEN_NEARLY_FULL),
            relayed: 0,
            unreported: 0,
        }
    }

    const fn count(&mut self, payload: usize) {
        self.relayed += payload as u64;
        self.unreported += payload as u64;
    }
}

impl Quota {
    pub(super) fn new(settings: &RelaySettings) -> Self {
        // The burst is one second's worth of the rate.
        let rate = |bytes: usize| Rate::new(bytes as f32, bytes as f32);
        Self {
            most: settings.turn_max_allocations,
            most_per_address: settings.turn_max_allocations_per_address,
            rate: rate(settings.turn_max_rate),
            rate_per_address: rate(settings.turn_max_rate_per_address),
            held: [0; 2],
            bytes: TokenBucket::full(Duration::ZERO, rate(settings.turn_max_rate)),
            addresses: HashMap::new(),
            loopback: Use::new(Duration::ZERO, RATE_WHEN_NEARLY_FULL),
            answers: vec![
                TokenBucket::full(Duration::ZERO, UNVERIFIED_ANSWER_RATE);
                ANSWER_BUCKETS
            ],
            hasher: RandomState::new(),
        }
    }

    /// Counts one more allocation or connection of this address, unless a limit is reached.
    pub(super) fn take(
        &mut self,
        now: Duration,
        address: IpAddr,
        what: Held,
    ) -> Result<(), TurnRefused> {
        if self.held[what as usize] >= self.most {
            return Err(TurnRefused::Limit);
        }
        if let Some(site) = site(address) {
            let new = || Use::new(now, self.rate_per_address);
            let held = &mut self.addresses.entry(site).or_insert_with(new).held[what as usize];
            if *held >= self.most_per_address {
                return Err(TurnRefused::AddressLimit);
            }
            *held += 1;
        } else {
            self.loopback.held[what as usize] += 1;
        }
        self.held[what as usize] += 1;
        Ok(())
    }

    /// Undoes one [`take`](Self::take).
    pub(super) fn give_back(&mut self, address: IpAddr, what: Held) {
        self.held[what as usize] -= 1;
        if let Some(used) = site(address).and_then(|site| self.addresses.get_mut(&site)) {
            used.held[what as usize] -= 1;
        } else if site(address).is_none() {
            self.loopback.held[what as usize] -= 1;
        }
    }

    /// Charges a datagram to the rate limits, or returns why it must be dropped.
    ///
    /// When only a quarter of the total burst is left, each address is limited to
    /// [`RATE_WHEN_NEARLY_FULL`]. So chats and keepalives still pass while file transfers fill the
    /// relay.
    pub(super) fn charge(
        &mut self,
        now: Duration,
        address: IpAddr,
        payload: usize,
    ) -> Result<(), TurnDropped> {
        let (cost, left) = (
            (payload + DATAGRAM_OVERHEAD_BYTES) as f32,
            self.bytes.level(now, self.rate),
        );
        if left <= 0.0 {
            return Err(TurnDropped::Rate);
        }
        if let Some(used) = site(address).and_then(|site| self.addresses.get_mut(&site)) {
            if !used.bytes.has(now, self.rate_per_address) {
                return Err(TurnDropped::AddressRate);
            }
            if left <= self.rate.burst / 4.0
                && !used.trickle.charge_if_any(now, RATE_WHEN_NEARLY_FULL, cost)
            {
                return Err(TurnDropped::Rate);
            }
            used.bytes.charge(now, self.rate_per_address, cost);
            used.count(payload);
        } else {
            self.loopback.count(payload);
        }
        self.bytes.charge(now, self.rate, cost);
        Ok(())
    }

    /// Whether an unauthenticated UDP request from this address may get a response. If so, the
    /// response is charged to the address.
    pub(super) fn may_answer(&mut self, now: Duration, address: IpAddr) -> bool {
        site(address).is_none_or(|site| {
            let bucket = self.hasher.hash_one(site) as usize % ANSWER_BUCKETS;
            self.answers[bucket].take(now, UNVERIFIED_ANSWER_RATE)
        })
    }

    /// The addresses that have an allocation.
    pub(super) fn usage(&self) -> Vec<Usage> {
        let loopback = IpAddr::from([127, 0, 0, 1]);
        let all = self.addresses.iter().chain([(&loopback, &self.loopback)]);
        let all = all.map(|(address, used)| Usage {
            address: *address,
            allocations: used.held[Held::Allocation as usize],
            relayed_bytes: used.relayed,
        });
        all.filter(|usage| usage.allocations > 0).collect()
    }

    /// Returns the bytes that each address has relayed since the last call. An address with an
    /// allocation is listed even if it has relayed nothing.
    pub(super) fn take_unreported(&mut self) -> Vec<(IpAddr, u64)> {
        let loopback = IpAddr::from([127, 0, 0, 1]);
        let all = self
            .addresses
            .iter_mut()
            .chain([(&loopback, &mut self.loopback)]);
        all.filter(|(_, used)| used.unreported > 0 || used.held[Held::Allocation as usize] > 0)
            .map(|(address, used)| (*address, std::mem::take(&mut used.unreported)))
            .collect()
    }

    /// Forgets the addresses that have nothing open, no unreported bytes, and a full token bucket.
    pub(super) fn sweep(&mut self, now: Duration) {
        let rate = self.rate_per_address;
        if self.loopback.held == [0; 2] {
            self.loopback.relayed = 0;
        }
        self.addresses.retain(|_, used| {
            used.held != [0; 2] || used.unreported > 0 || !used.bytes.is_full(now, rate)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    const NOW: Duration = Duration::from_secs(1);

    fn quota() -> Quota {
        Quota::new(&RelaySettings {
            turn_max_allocations: 5,
            turn_max_allocations_per_address: 2,
            turn_max_rate: 150_000,
            turn_max_rate_per_address: 100_000,
            ..Settings::default().relay
        })
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn allocations_are_limited_by_address_and_in_all() {
        let mut quota = quota();
        for (address, expected) in [
            ("192.0.2.1", Ok(())),
            ("::ffff:192.0.2.1", Ok(())),
            ("192.0.2.1", Err(TurnRefused::AddressLimit)),
            ("2001:db8:1:1::1", Ok(())),
            ("2001:db8:1:2::1", Ok(())),
            ("2001:db8:1:3::1", Err(TurnRefused::AddressLimit)),
            ("127.0.0.1", Ok(())),
            ("127.0.0.1", Err(TurnRefused::Limit)),
        ] {
            let taken = quota.take(NOW, ip(address), Held::Allocation);
            assert_eq!(taken, expected, "{address}");
        }
        assert_eq!(quota.take(NOW, ip("192.0.2.1"), Held::Connection), Ok(()));
        quota.give_back(ip("192.0.2.1"), Held::Allocation);
        assert_eq!(quota.take(NOW, ip("192.0.2.1"), Held::Allocation), Ok(()));
    }

    #[test]
    fn transfers_are_limited_and_leave_room_for_a_chat() {
        let mut quota = quota();
        let [first, second, chat] = ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(ip);
        let mut flood = |address| {
            quota.take(NOW, address, Held::Allocation).unwrap();
            let sent =
                (0..1000).map(|_| quota.charge(NOW, address, 1000 - DATAGRAM_OVERHEAD_BYTES));
            sent.flatten().count()
        };
        assert_eq!((flood(first), flood(second)), (100, 13 + 17));
        quota.take(NOW, chat, Held::Allocation).unwrap();
        assert_eq!(quota.charge(NOW, chat, 200), Ok(()));
        // A new allocation does not bring a new allowance.
        quota.give_back(first, Held::Allocation);
        quota.sweep(NOW);
        quota.take(NOW, first, Held::Allocation).unwrap();
        assert_eq!(quota.charge(NOW, first, 1), Err(TurnDropped::AddressRate));
        assert_eq!(quota.charge(2 * NOW, first, 1000), Ok(()));
    }

    #[test]
    fn bytes_are_reported_once_even_after_their_allocation_has_ended() {
        let (mut quota, address) = (quota(), ip("192.0.2.1"));
        quota.take(NOW, address, Held::Allocation).unwrap();
        quota.charge(NOW, address, 700).unwrap();
        quota.give_back(address, Held::Allocation);
        quota.sweep(60 * NOW);
        assert_eq!(quota.take_unreported(), [(address, 700)]);
        assert_eq!(quota.take_unreported(), []);
        quota.sweep(60 * NOW);
        assert!(quota.addresses.is_empty());
    }

    #[test]
    fn one_address_gets_a_limited_number_of_answers() {
        let mut quota = quota();
        let answers = (0..5000).filter(|_| quota.may_answer(NOW, ip("192.0.2.1")));
        assert_eq!(answers.count(), UNVERIFIED_ANSWER_RATE.burst as usize);
    }
}
