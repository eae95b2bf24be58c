//! The *budget* is one limit in bytes on what all connections together buffer (`--max-buffered`).
//!
//! It covers partly received messages, frames that are queued for slow clients, and announces that
//! wait for a contested peer id. Each connection records its buffered bytes in an account. The last
//! quarter of the budget is reserved for connections that buffer little, and whose site does too.
//!
//! Invariant: the amount used is the sum of what each [`Account`] holds above [`UNBUDGETED_BYTES`].

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use super::address_limits::SiteTotals;

/// Bytes that each connection may buffer without drawing on the budget. Honest clients seldom need
/// more, so they are served even while other clients exhaust the budget.
pub(crate) const UNBUDGETED_BYTES: usize = 16 * 1024;

/// A connection that buffers more than this may grow only while at most three quarters of the
/// budget are in use.
///
/// Otherwise one address could exhaust the budget with a few connections, and cut off clients with
/// long announces.
const LARGE_CONNECTION_BYTES: usize = 64 * 1024;

/// A site whose connections together draw more than this is also limited to three quarters. It then
/// takes dozens of sites to use up the last quarter of the default budget, while forty clients
/// behind one IP address can still upload at once.
const LARGE_SITE_BYTES: i64 = 1024 * 1024;

/// The memory limit that all connections share, and how much of it is used.
#[derive(Debug)]
pub(crate) struct Budget {
    limit: i64,
    /// The bytes in use. The value can be negative for a moment when two tasks change the same
    /// account.
    used: AtomicI64,
}

impl Budget {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit: i64::try_from(limit).unwrap_or(i64::MAX),
            used: AtomicI64::new(0),
        }
    }

    pub(crate) fn used(&self) -> i64 {
        self.used.load(Ordering::Relaxed)
    }
}

/// The bytes that one connection buffers. Dropping the account returns them to the budget.
#[derive(Debug)]
pub(crate) struct Account {
    budget: Arc<Budget>,
    held: AtomicUsize,
    /// The totals of the connection's site, or `None` for a connection from loopback.
    site: Option<Arc<SiteTotals>>,
}

impl Account {
    pub(crate) fn new(budget: Arc<Budget>, site: Option<Arc<SiteTotals>>) -> Self {
        let held = AtomicUsize::new(0);
        Self { budget, held, site }
    }

    /// Creates an empty account that is charged to the same budget and site.
    pub(crate) fn sibling(&self) -> Self {
        Self::new(Arc::clone(&self.budget), self.site.clone())
    }

    pub(crate) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Records that one of the connection's buffers has changed from `before` to `after` bytes.
    ///
    /// Returns false if the buffer grew and the budget is exceeded, or three quarters of it for a
    /// large connection or site. The change is recorded even then.
    pub(crate) fn resize(&self, before: usize, after: usize) -> bool {
        let change = after.wrapping_sub(before);
        let old = self.held.fetch_add(change, Ordering::Relaxed);
        let held = old.wrapping_add(change);
        let drawn = drawn(held) - drawn(old);
        if drawn == 0 {
            return true;
        }
        let used = self.budget.used.fetch_add(drawn, Ordering::Relaxed) + drawn;
        let by_site = self.site.as_ref().map_or(0, |site| {
            site.buffered.fetch_add(drawn, Ordering::Relaxed) + drawn
        });
        let limit = self.budget.limit;
        let most = match held > LARGE_CONNECTION_BYTES || by_site > LARGE_SITE_BYTES {
            true => limit / 4 * 3,
            false => limit,
        };
        drawn < 0 || used <= most
    }

    /// Whether `more` bytes of offers and answers fit. They may fill only three quarters of the
    /// budget, because they come from other clients and can be dropped.
    pub(crate) fn has_room(&self, more: usize) -> bool {
        let held = self.held.load(Ordering::Relaxed);
        let more = drawn(held.saturating_add(more)) - drawn(held);
        more == 0 || self.budget.used() + more <= self.budget.limit / 4 * 3
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let held = *self.held.get_mut();
        self.resize(held, 0);
    }
}

/// How many of an account's bytes count against the budget.
fn drawn(held: usize) -> i64 {
    held.saturating_sub(UNBUDGETED_BYTES) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_above_the_free_part_counts() {
        let budget = Arc::new(Budget::new(1000));
        let (one, two) = (
            Account::new(Arc::clone(&budget), None),
            Account::new(Arc::clone(&budget), None),
        );
        assert!(one.resize(0, UNBUDGETED_BYTES) && two.resize(0, UNBUDGETED_BYTES - 10));
        assert_eq!(budget.used(), 0);
        assert!(one.resize(0, 1000));
        assert_eq!(budget.used(), 1000);
        assert!(!one.has_room(1) && !two.has_room(11) && two.has_room(10));
        // Still within what is free, then not.
        assert!(two.resize(0, 10));
        assert!(!two.resize(10, 11));
        assert!(two.resize(11, 5));
        assert_eq!(budget.used(), 1000);
        drop(one);
        assert_eq!(budget.used(), 0);
        assert!(two.resize(0, 900));
        drop(two);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn large_holders_leave_room_for_others() {
        let budget = Arc::new(Budget::new(400_000));
        let account = || Account::new(Arc::clone(&budget), None);
        let large: Vec<_> = (0..4).map(|_| account()).collect();
        let kept = large.iter().filter(|large| large.resize(0, 100_000));
        assert_eq!(kept.count(), 3);
        assert!(account().resize(0, 60_000));
    }

    #[test]
    fn large_sites_leave_room_for_others() {
        let budget = Arc::new(Budget::new(4_000_000));
        let (large, small) = (Arc::default(), Arc::default());
        let account = |site: &Arc<SiteTotals>| {
            let site = Some(Arc::clone(site));
            Account::new(Arc::clone(&budget), site)
        };
        let accounts: Vec<_> = (0..100).map(|_| account(&large)).collect();
        let kept = accounts
            .iter()
            .filter(|one| one.resize(0, UNBUDGETED_BYTES + 40_000));
        // Three quarters.
        assert_eq!(kept.count(), 75);
        drop(accounts);
        assert_eq!(large.buffered.load(Ordering::Relaxed), 0);
        let accounts: Vec<_> = (0..76).map(|_| account(&large)).collect();
        accounts
            .iter()
            .for_each(|one| _ = one.resize(0, UNBUDGETED_BYTES + 40_000));
        assert!(account(&small).resize(0, UNBUDGETED_BYTES + 40_000));
        assert!(!account(&large).resize(0, UNBUDGETED_BYTES + 1));
    }
}
