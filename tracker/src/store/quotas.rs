//! Limits each site's use of the document store: the bytes that it may add in a day, and the memory
//! for its requests in flight.
//!
//! The usage is kept only in memory, so no IP address is ever stored. A restart resets it, and each
//! node of a cluster counts separately.
//!
//! The daily allowance is a token bucket: it holds `--store-max-per-address` bytes, and refills
//! evenly over 24 hours.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use super::model::Failure;
use crate::core::address_limits::Source;
use crate::core::site::Site;

const DAY: Duration = Duration::from_secs(86_400);

/// Each request may use this much memory without being charged. Ordinary edits are smaller, so they
/// are saved even while large documents wait for memory.
pub(super) const UNMETERED_REQUEST_BYTES: u64 = 16 * 1024;

/// A site's memory limit, as a number of documents of the largest size.
const MAX_DOCUMENTS_IN_FLIGHT: u64 = 2;

/// The memory limit of all sites together, as a multiple of the limit of one site.
const SITES_TO_FILL_MEMORY: u64 = 4;

/// How long a load waits for memory. Clients abandon a load after 30 s without an answer.
const MEMORY_WAIT_TIMEOUT: Duration = Duration::from_secs(25);

/// The most sites whose daily bytes are tracked, which takes about 10 MB. Further sites may not
/// write until an entry is freed.
const MAX_SITES: usize = 200_000;

/// Tracks and limits each site's daily bytes and its memory for requests in flight.
#[derive(Debug)]
pub(super) struct SiteQuotas {
    per_day: u64,
    memory_per_site: u64,
    used: Mutex<Used>,
    /// Wakes the loads that wait for memory.
    freed: Notify,
}

#[derive(Debug, Default)]
struct Used {
    /// The time at which each site's daily allowance will have refilled completely.
    paid_until: HashMap<Site, Duration>,
    memory: HashMap<Site, u64>,
    all_memory: u64,
}

/// The site of an IP address, or `None` for loopback, which has no limits of its own.
pub(super) fn site_of(address: IpAddr) -> Option<Site> {
    Some(Source::new(address, 0).into()).filter(|site| !matches!(site, Site::Single(_)))
}

impl SiteQuotas {
    pub(super) fn new(per_day: u64, max_document: u64) -> Self {
        Self {
            per_day,
            memory_per_site: MAX_DOCUMENTS_IN_FLIGHT * max_document.max(16 << 20),
            used: Mutex::default(),
            freed: Notify::new(),
        }
    }

    fn used(&self) -> MutexGuard<'_, Used> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How long an allowance takes to refill by this many bytes.
    fn time_of(&self, bytes: u64) -> Duration {
        let nanos = DAY.as_nanos() * u128::from(bytes) / u128::from(self.per_day);
        Duration::from_nanos(nanos as u64)
    }

    /// Takes up to `wanted` bytes of a site's allowance, and returns how many.
    pub(super) fn take(&self, site: Option<Site>, wanted: u64, now: Duration) -> u64 {
        let Some(site) = site else { return wanted };
        let mut used = self.used();
        if used.paid_until.len() >= MAX_SITES && !used.paid_until.contains_key(&site) {
            return 0;
        }
        let until = used.paid_until.entry(site).or_default();
        *until = now.max(*until);
        let left = (now + DAY).saturating_sub(*until).as_nanos();
        let taken = wanted.min((left * u128::from(self.per_day) / DAY.as_nanos()) as u64);
        *until += self.time_of(taken);
        taken
    }

    /// Refunds bytes that were taken from a site's allowance but not used.
    pub(super) fn give_back(&self, site: Option<Site>, bytes: u64) {
        let Some(site) = site else { return };
        if let Some(until) = self.used().paid_until.get_mut(&site) {
            *until = until.saturating_sub(self.time_of(bytes));
        }
    }

    /// Forgets the sites whose allowance has refilled completely.
    pub(super) fn sweep(&self, now: Duration) {
        self.used().paid_until.retain(|_, until| *until > now);
    }
}

/// The memory that is reserved for one request. Dropping the lease releases it for other requests.
#[derive(Debug)]
pub(crate) struct Lease {
    quotas: Arc<SiteQuotas>,
    pub(super) site: Option<Site>,
    /// The reserved bytes, not counting the first [`UNMETERED_REQUEST_BYTES`].
    bytes: u64,
}

impl Lease {
    pub(super) fn new(quotas: Arc<SiteQuotas>, site: Option<Site>) -> Self {
        Self {
            quotas,
            site,
            bytes: 0,
        }
    }

    /// Like [`grow_to`](Self::grow_to), but waits until other requests release enough memory. It
    /// releases its own memory first, so that two waiting requests cannot deadlock.
    pub(super) async fn wait_for(&mut self, bytes: u64) -> Result<(), Failure> {
        let quotas = Arc::clone(&self.quotas);
        *self = Self::new(Arc::clone(&quotas), self.site);
        let grown = async {
            loop {
                let freed = quotas.freed.notified();
                if self.grow_to(bytes).is_ok() {
                    return;
                }
                freed.await;
            }
        };
        timeout(MEMORY_WAIT_TIMEOUT, grown)
            .await
            .map_err(|_| Failure::Busy)
    }

    /// Grows the lease to cover this many bytes. Fails with `Busy` if that would exceed a memory
    /// limit.
    pub(crate) fn grow_to(&mut self, bytes: u64) -> Result<(), Failure> {
        let more = bytes.saturating_sub(UNMETERED_REQUEST_BYTES + self.bytes);
        if more == 0 {
            return Ok(());
        }
        let (mut used, most) = (self.quotas.used(), self.quotas.memory_per_site);
        let of_site = self
            .site
            .map(|site| used.memory.get(&site).copied().unwrap_or(0) + more);
        if of_site > Some(most) || used.all_memory + more > SITES_TO_FILL_MEMORY * most {
            return Err(Failure::Busy);
        }
        used.memory.extend(self.site.zip(of_site));
        used.all_memory += more;
        self.bytes += more;
        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if self.bytes == 0 {
            return;
        }
        let mut used = self.quotas.used();
        used.all_memory -= self.bytes;
        if let Some(site) = self.site
            && let Some(held) = used.memory.remove(&site)
            && held > self.bytes
        {
            used.memory.insert(site, held - self.bytes);
        }
        self.quotas.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(last: u8) -> Option<Site> {
        site_of([192, 0, 2, last].into())
    }

    #[test]
    fn an_allowance_comes_back_within_a_day() {
        let quotas = SiteQuotas::new(1000, 0);
        assert_eq!(quotas.take(site(1), 700, DAY), 700);
        assert_eq!(quotas.take(site(1), 700, DAY), 300);
        assert_eq!(quotas.take(site(2), 700, DAY), 700);
        assert_eq!(quotas.take(site_of([127, 0, 0, 1].into()), 5000, DAY), 5000);
        quotas.give_back(site(1), 100);
        assert_eq!(quotas.take(site(1), 700, DAY + DAY / 2), 600);
        quotas.sweep(DAY * 2);
        assert_eq!(quotas.used().paid_until.len(), 1);
        assert_eq!(quotas.take(site(1), 5000, DAY * 9), 1000);
    }

    #[tokio::test(start_paused = true)]
    async fn two_hundred_loads_of_a_megabyte_from_one_address_wait_for_their_turns() {
        let (quotas, mut loads) = (Arc::new(SiteQuotas::new(1000, 0)), Vec::new());
        for _ in 0..200 {
            let mut lease = Lease::new(Arc::clone(&quotas), site(1));
            loads.push(tokio::spawn(async move {
                lease.wait_for(1_000_000).await.unwrap();
                // The client reads 400 kB a second.
                tokio::time::sleep(Duration::from_millis(2500)).await;
            }));
            tokio::time::sleep(Duration::from_millis(25)).await;
            assert!(quotas.used().all_memory <= quotas.memory_per_site);
        }
        for load in loads {
            load.await.unwrap();
        }

        // A load whose turn never comes is refused.
        let mut leases = [1, 1].map(|last| Lease::new(Arc::clone(&quotas), site(last)));
        leases[0].grow_to(quotas.memory_per_site).unwrap();
        assert_eq!(leases[1].wait_for(1_000_000).await, Err(Failure::Busy));
    }

    #[test]
    fn large_requests_of_some_sites_leave_room_for_others_and_for_edits() {
        let quotas = Arc::new(SiteQuotas::new(1000, 0));
        let lease = |last, bytes| {
            let mut lease = Lease::new(Arc::clone(&quotas), site(last));
            lease.grow_to(bytes).map(|()| lease)
        };
        let most = quotas.memory_per_site + UNMETERED_REQUEST_BYTES;
        let mut held = vec![lease(1, most).unwrap()];
        assert_eq!(
            lease(1, UNMETERED_REQUEST_BYTES + 1).err(),
            Some(Failure::Busy)
        );
        held.extend([2, 3, 4].map(|last| lease(last, most).unwrap()));
        assert!(
            lease(5, UNMETERED_REQUEST_BYTES + 1).is_err()
                && lease(1, UNMETERED_REQUEST_BYTES).is_ok()
        );
        drop(held);
        assert!(quotas.used().memory.is_empty() && lease(1, most).is_ok());
    }
}
