//! Decides how many bytes the WebSocket fallback may carry right now, in total and for each IP
//! address. It does no I/O and reads no clock.
//!
//! The fallback forwards the traffic of peers that WebRTC cannot connect.
//!
//! The *allowance* is the part of `--fallback-budget`, a number of bytes for 30 days, that can be
//! used at once. What an address sends becomes its *debt*. All debts together never exceed the
//! allowance, and one address may owe half of it. The budget refills at a steady rate, which pays
//! the debts off in equal shares. So an address that is alone gets the whole refill.
//!
//! The last part of an address's allowance, and of the tracker's, is a *reserve*. It is meant for
//! chat, and for the pings with which peers check that their neighbours are alive. The tracker
//! cannot tell those from bulk data, because everything is encrypted. Instead it asks the peers of
//! an address to *pause* their bulk data whenever that address draws on a reserve.
//!
//! With `--turn` and no `--fallback-budget`, the TURN relay's rate limits are used instead. Each
//! address then refills at no more than its own rate, and there are no reserves.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use easypeers_proto::tracker::fallback::Limit;

use crate::settings::nat64;
use crate::settings::{FallbackBudget, Settings};

/// The budget of a tracker that has neither `--fallback-budget` nor `--turn`.
pub(super) const DEFAULT_BUDGET: u64 = 80 << 30;

/// The 30 days of a budget, in seconds.
const BUDGET_PERIOD_S: f64 = 30.0 * 86_400.0;

/// The part of a budget that can be used at once.
const BURST_SHARE: f64 = 1.0 / 10.0;

/// Bytes a second that one socket may send under a budget.
const LINK_RATE: f64 = 1024.0 * 1024.0;

/// Bytes that one socket may send in a burst. It is five times the size of the photos that a school
/// class posts at once, all of which may cross one link.
const LINK_BURST: f64 = 64.0 * 1024.0 * 1024.0;

/// With `--turn`, an allowance holds this many seconds of its rate.
const TURN_BURST_SECONDS: f64 = 16.0;

/// An address's reserve is half of its allowance, up to this many bytes. That lasts a school class
/// of 30 for hours without any refill. The tracker's own reserve is twice as large.
const MAX_RESERVE_BYTES: f64 = 256.0 * 1024.0 * 1024.0;

/// A pause ends when the address has room for this many bytes beyond its reserve. They take two
/// seconds to refill under the default budget.
const RESUME_THRESHOLD_BYTES: f64 = 64.0 * 1024.0;

/// The shortest time between two payments of the debts, because each payment visits all of them.
const MIN_PAYMENT_INTERVAL: Duration = Duration::from_millis(250);

/// The size of an allowance in bytes, and the most that it regains in a second.
#[derive(Debug, Clone, Copy)]
pub(super) struct Refill {
    pub(super) most: f64,
    pub(super) per_second: f64,
}

/// The limits on bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rates {
    /// Bytes a second that one socket may send. `link_burst` is how many it may send at once.
    pub(super) link: f64,
    pub(super) link_burst: f64,
    address: Refill,
    total: Refill,
    /// The bytes of reserve that one address has.
    reserve: f64,
}

impl Rates {
    /// Returns `None` for an unlimited budget.
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        let relay = &settings.relay;
        match settings.fallback_budget {
            Some(FallbackBudget::Unlimited) => None,
            Some(FallbackBudget::Bytes(bytes)) => Some(Self::of_budget(bytes)),
            None if relay.turn => {
                let refill = |rate: usize| Refill {
                    most: rate as f64 * TURN_BURST_SECONDS,
                    per_second: rate as f64,
                };
                Some(Self {
                    link: relay.turn_max_rate_per_address as f64,
                    link_burst: relay.turn_max_rate_per_address as f64,
                    address: refill(relay.turn_max_rate_per_address),
                    total: refill(relay.turn_max_rate),
                    // No reserve is needed, because at these rates a quiet link's share is always
                    // enough for chat.
                    reserve: 0.0,
                })
            }
            None => Some(Self::of_budget(DEFAULT_BUDGET)),
        }
    }

    /// The rates for a budget of `bytes` in 30 days. A tenth can be used at once, and the rest
    /// refills evenly over that time.
    pub(super) fn of_budget(bytes: u64) -> Self {
        let burst = bytes as f64 * BURST_SHARE;
        let per_second = (bytes as f64 - burst) / BUDGET_PERIOD_S;
        let refill = |most| Refill { most, per_second };
        Self {
            link: LINK_RATE,
            link_burst: LINK_BURST,
            address: refill(burst / 2.0),
            total: refill(burst),
            reserve: MAX_RESERVE_BYTES.min(burst / 4.0),
        }
    }
}

/// The sockets that share the quotas of one address. An IPv6 /48 counts as one address, and `None`
/// is loopback, which has no quota by address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct QuotaAddress(Option<IpAddr>);

impl QuotaAddress {
    pub(super) const fn is_loopback(self) -> bool {
        self.0.is_none()
    }
}

impl From<IpAddr> for QuotaAddress {
    fn from(address: IpAddr) -> Self {
        Self(match nat64::unwrap(address) {
            address if address.is_loopback() => None,
            IpAddr::V6(address) => Some(Ipv6Addr::from_bits(address.to_bits() >> 80 << 80).into()),
            address => Some(address),
        })
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Debt {
    bytes: f64,
    /// The part of the debt that came from the tracker's reserve. It is paid off first.
    borrowed: f64,
    /// Recent payments of this debt. The address may spend these bytes again, however much other
    /// addresses have borrowed.
    credit: f64,
    /// The limit whose reserve this address is drawing on, so that its peers must pause.
    paused_by: Option<Limit>,
}

/// The fallback's budget of bytes, with the debt of each IP address.
#[derive(Debug)]
pub(super) struct Allowance {
    pub(super) rates: Rates,
    /// An address is forgotten when its debt is paid.
    debts: HashMap<QuotaAddress, Debt>,
    /// The sum of all debts.
    used: f64,
    paid_at: Duration,
}

impl Allowance {
    pub(super) fn new(rates: Rates) -> Self {
        Self {
            rates,
            debts: HashMap::new(),
            used: 0.0,
            paid_at: Duration::ZERO,
        }
    }

    /// Pays debts with what the budget has regained until `now`, and ends the pauses of addresses
    /// that have enough room again.
    pub(super) fn refill(&mut self, now: Duration) {
        if now < self.paid_at + MIN_PAYMENT_INTERVAL {
            return;
        }
        let seconds = (now - std::mem::replace(&mut self.paid_at, now)).as_secs_f64();
        let rates = self.rates;
        let mut income = rates.total.per_second * seconds;
        // Pay the smallest debts first, so that the part of their share that they do not need goes
        // to larger debts.
        let mut debts: Vec<_> = self.debts.iter_mut().collect();
        debts.sort_unstable_by(|a, b| a.1.bytes.total_cmp(&b.1.bytes));
        let (count, step) = (debts.len(), RESUME_THRESHOLD_BYTES.min(rates.reserve / 8.0));
        self.used = 0.0;
        for (index, (site, debt)) in debts.into_iter().enumerate() {
            let mut payment = debt.bytes.min(income / (count - index) as f64);
            if !site.is_loopback() {
                payment = payment.min(rates.address.per_second * seconds);
            }
            income -= payment;
            debt.bytes -= payment;
            debt.borrowed = (debt.borrowed - payment).max(0.0);
            debt.credit = RESUME_THRESHOLD_BYTES.min(debt.credit + payment);
            self.used += debt.bytes;
            if debt.borrowed == 0.0 && address_room(rates, *site, debt) >= rates.reserve + step {
                debt.paused_by = None;
            }
        }
        self.debts.retain(|_, debt| debt.bytes > 0.0);
    }

    /// The bytes that an address may send now, and the limit that decides it.
    pub(super) fn room(&self, site: QuotaAddress) -> (f64, Limit) {
        let debt = self.debts.get(&site).copied().unwrap_or_default();
        // No address may borrow more from the tracker's reserve than it leaves free, so there is
        // always something left for the next address.
        let total = (self.left() - debt.borrowed).max(debt.credit.min(self.left()));
        let address = address_room(self.rates, site, &debt);
        match address < total {
            true => (address.max(0.0), Limit::Address),
            false => (total.max(0.0), Limit::Total),
        }
    }

    /// Adds bytes for which there is [`room`](Self::room) to the address's debt. If they come out
    /// of a reserve, the address is paused.
    pub(super) fn charge(&mut self, site: QuotaAddress, bytes: f64) {
        self.used += bytes;
        let (rates, left) = (self.rates, self.left());
        let debt = self.debts.entry(site).or_default();
        debt.bytes += bytes;
        // Credit is used up only while it is what gives the address its room.
        if left - debt.borrowed < debt.credit {
            debt.credit = (debt.credit - bytes).max(0.0);
        }
        debt.borrowed += (2.0 * rates.reserve - left).clamp(0.0, bytes);
        if address_room(rates, site, debt) < rates.reserve {
            debt.paused_by = Some(Limit::Address);
        } else if debt.borrowed > RESUME_THRESHOLD_BYTES.min(rates.reserve / 8.0) {
            debt.paused_by = Some(Limit::Total);
        }
    }

    /// The limit that requires the peers of this address to pause their bulk data, if any.
    pub(super) fn paused_by(&self, site: QuotaAddress) -> Option<Limit> {
        self.debts.get(&site)?.paused_by
    }

    /// What is left of the tracker's allowance.
    pub(super) fn left(&self) -> f64 {
        self.size() - self.used
    }

    pub(super) const fn size(&self) -> f64 {
        self.rates.total.most
    }
}

fn address_room(rates: Rates, site: QuotaAddress, debt: &Debt) -> f64 {
    match site.is_loopback() {
        true => f64::INFINITY,
        false => rates.address.most - debt.bytes,
    }
}
