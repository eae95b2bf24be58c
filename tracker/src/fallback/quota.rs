//! The quotas of the WebSocket fallback: how many sockets may be open, and how fast each may send.
//! It does no I/O and reads no clock.
//!
//! The fallback forwards the traffic of peers that WebRTC cannot connect, and each of its links
//! joins two sockets.
//!
//! The [`Allowance`] gives each IP address some *room*, which is the number of bytes that it may
//! send now. In one second, a socket may use at most a sixteenth of its address's room. Busy
//! sockets therefore slow down as the room runs out, until they share the budget's refill equally.
//! A socket that needs less than that share never waits. No socket ever gets more than there is
//! room for.
//!
//! A socket *pays* for the bytes that it has read before they are forwarded. It may pay for them in
//! several *pieces*.

use std::collections::HashMap;
use std::time::Duration;

use easypeers_proto::tracker::fallback::Limit;

use super::allowance::{Allowance, QuotaAddress, Rates};
use crate::core::address_limits::LINKS_PER_CLIENT;
use crate::settings::Settings;
use crate::telemetry::metrics::LinkRefused;

/// A socket's rate is at most the room of its address, divided by this many seconds.
const ALLOWANCE_SPREAD_S: f64 = 16.0;

/// Bytes that a quiet socket can save up, however low its rate is. Two messages of the largest size
/// fit.
const MIN_BURST_BYTES: f64 = 33.0 * 1024.0;

/// Bytes that a new socket may send at once. That is enough for the peers' handshake, so no link is
/// admitted if its address has less room.
const INITIAL_BURST_BYTES: f64 = 2048.0;

/// Waiting bytes are not paid for in pieces smaller than this, because each piece is charged for
/// headers.
const MIN_PIECE_BYTES: usize = 256;

/// A throttled socket waits until it has earned this many bytes, so that little is spent on
/// headers.
const THROTTLED_PIECE_BYTES: usize = 4096;

/// What a piece costs on top of its bytes. It is about the size of the IP, TCP and TLS headers.
const PIECE_OVERHEAD_BYTES: f64 = 64.0;

/// The bounds for the wait of a throttled socket. The wait is capped because the socket's rate may
/// change meanwhile.
const MIN_THROTTLE_DELAY_S: f64 = 0.02;
const MAX_THROTTLE_DELAY_S: f64 = 1.0;

/// An address may have this many times as many sockets as are still free. So one address alone gets
/// three quarters of all sockets, and some are always left for the next address.
const MAX_SOCKETS_PER_FREE_SOCKET: usize = 3;

/// The token bucket that limits one socket's own rate. We do not use `easypeers_proto::rate`,
/// because its `f32` would round small messages away.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bucket {
    bytes: f64,
    at: Duration,
}

#[derive(Debug, Default)]
struct Sockets {
    open: usize,
    /// The number of sockets that wait for their partner.
    waiting: usize,
}

/// Says which limit keeps a socket from sending, and how long it should wait.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Throttled {
    pub(super) by: Limit,
    pub(super) wait: Duration,
}

/// Counts the fallback's open sockets, and decides how much each may send.
#[derive(Debug)]
pub(super) struct Quota {
    /// `None` for an unlimited budget.
    allowance: Option<Allowance>,
    max_sockets: usize,
    max_per_address: usize,
    sockets: usize,
    /// The numbers of sockets of each address, except for loopback.
    sites: HashMap<QuotaAddress, Sockets>,
}

impl Quota {
    pub(super) fn new(settings: &Settings, max_sockets: usize) -> Self {
        Self {
            allowance: Rates::of(settings).map(Allowance::new),
            max_sockets,
            max_per_address: settings
                .max_connections_per_address
                .saturating_mul(LINKS_PER_CLIENT),
            sockets: 0,
            sites: HashMap::new(),
        }
    }

    /// The allowance, after refilling it up to `now`.
    fn allowance(&mut self, now: Duration) -> Option<&mut Allowance> {
        let allowance = self.allowance.as_mut()?;
        allowance.refill(now);
        Some(allowance)
    }

    /// Counts one more socket, and returns the bucket that limits its own rate.
    pub(super) fn open(
        &mut self,
        now: Duration,
        site: QuotaAddress,
    ) -> Result<Bucket, LinkRefused> {
        let free = self.max_sockets - self.sockets;
        let open = self.sites.get(&site).map_or(0, |allowance| allowance.open);
        if open >= self.max_per_address {
            return Err(LinkRefused::AddressLimit);
        }
        if open >= free.saturating_mul(MAX_SOCKETS_PER_FREE_SOCKET) {
            return Err(LinkRefused::Limit);
        }
        let mut bytes = INITIAL_BURST_BYTES;
        if let Some(allowance) = self.allowance(now) {
            let (room, _) = allowance.room(site);
            if room < INITIAL_BURST_BYTES {
                return Err(LinkRefused::Budget);
            }
            bytes = bytes.max(burst(allowance, room));
        }
        self.sockets += 1;
        if !site.is_loopback() {
            self.sites.entry(site).or_default().open += 1;
        }
        Ok(Bucket { bytes, at: now })
    }

    /// Undoes one [`open`](Self::open).
    pub(super) fn close(&mut self, site: QuotaAddress) {
        self.sockets -= 1;
        if let Some(sockets) = self.sites.get_mut(&site) {
            sockets.open -= 1;
            if sockets.open == 0 {
                self.sites.remove(&site);
            }
        }
    }

    /// Counts an open socket as waiting for the other end of its link. Returns false if too many of
    /// its address wait already.
    ///
    /// The limit is half of the address's sockets. When all links of an address are made at once,
    /// one end of each link waits.
    pub(super) fn start_waiting(&mut self, site: QuotaAddress) -> bool {
        self.sites.get_mut(&site).is_none_or(|sockets| {
            let has_room = sockets.waiting < self.max_per_address / 2;
            sockets.waiting += usize::from(has_room);
            has_room
        })
    }

    /// Undoes one [`start_waiting`](Self::start_waiting).
    pub(super) fn stop_waiting(&mut self, site: QuotaAddress) {
        if let Some(sockets) = self.sites.get_mut(&site) {
            sockets.waiting -= 1;
        }
    }

    /// Pays for up to `wanted` bytes of the socket that has the bucket `own`, and returns how many.
    ///
    /// Fails, with the time to wait, if the socket can afford less than the smallest piece.
    pub(super) fn pay(
        &mut self,
        now: Duration,
        site: QuotaAddress,
        own: &mut Bucket,
        wanted: usize,
    ) -> Result<usize, Throttled> {
        let Some(allowance) = self.allowance(now) else {
            return Ok(wanted);
        };
        let (room, limit) = allowance.room(site);
        let (rate, by) = match room / ALLOWANCE_SPREAD_S {
            rate if rate < allowance.rates.link => (rate, limit),
            _ => (allowance.rates.link, Limit::Link),
        };
        let earned = now.saturating_sub(own.at).as_secs_f64() * rate;
        let most = burst(allowance, room).max(MIN_BURST_BYTES);
        own.bytes = (own.bytes + earned).min(most);
        own.at = now;
        let paid = wanted.min((own.bytes.min(room) - PIECE_OVERHEAD_BYTES) as usize);
        if paid < wanted.min(MIN_PIECE_BYTES) {
            let lacking = wanted.min(THROTTLED_PIECE_BYTES) as f64 + PIECE_OVERHEAD_BYTES
                - own.bytes.min(room);
            let wait = Duration::from_secs_f64(
                (lacking / rate).clamp(MIN_THROTTLE_DELAY_S, MAX_THROTTLE_DELAY_S),
            );
            return Err(Throttled { by, wait });
        }
        let cost = paid as f64 + PIECE_OVERHEAD_BYTES;
        own.bytes -= cost;
        allowance.charge(site, cost);
        Ok(paid)
    }

    /// The limit that requires the peers of this address to pause their bulk data, if any.
    pub(super) fn paused_by(&mut self, now: Duration, site: QuotaAddress) -> Option<Limit> {
        self.allowance(now)?.paused_by(site)
    }

    /// What is left of the tracker's allowance, and its size. Both are zero without a limit.
    pub(super) fn measure(&mut self, now: Duration) -> (i64, i64) {
        (self.allowance(now)).map_or((0, 0), |address| {
            (address.left() as i64, address.size() as i64)
        })
    }
}

/// The bytes that a socket may send at once while its address has this much room.
fn burst(allowance: &Allowance, room: f64) -> f64 {
    allowance.rates.link_burst.min(room / ALLOWANCE_SPREAD_S)
}

#[cfg(test)]
mod tests;
