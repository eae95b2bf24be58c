//! Keeps a few clients from filling the tracker with swarms. Any client can create a swarm by
//! announcing a new infohash.
//!
//! Clients are grouped into sites. For as long as a swarm exists, it counts against its *founder*,
//! the site that announced it first.
//!
//! One site may found a sixteenth of `--max-swarms`. The last tenth of that maximum is a *reserve*
//! for sites that have founded few swarms. While any of the reserve is in use, the tracker is
//! *crowded*, and evicts single-peer swarms of the largest founders. To lock newcomers out, an
//! attacker needs one site for every hundred swarms of the maximum, and two peers in each swarm.

use std::collections::HashMap;

use super::site::Site;

/// One site may found `max_swarms` divided by this number.
const SITE_QUOTA_DIVISOR: usize = 16;

/// Only a site with fewer swarms than this may use the reserve. Most clients have fewer, and it
/// takes 10,000 sites to fill the reserve of a tracker for a million swarms.
const SITE_QUOTA_WHEN_CROWDED: usize = 10;

/// Which limit prevents a new swarm: the whole tracker's, or the site's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Full {
    Tracker,
    Site,
}

/// Counts the swarms that each site has founded.
#[derive(Debug)]
pub(crate) struct Founders {
    max_swarms: usize,
    swarms: usize,
    by_site: HashMap<Site, usize>,
    /// How many swarms each site was allowed to keep in the latest eviction, or `usize::MAX` if no
    /// eviction was needed. It stops the sites that lost swarms from refilling the reserve at once.
    eviction_quota: usize,
}

impl Founders {
    pub(crate) fn new(max_swarms: usize) -> Self {
        Self {
            max_swarms,
            swarms: 0,
            by_site: HashMap::new(),
            eviction_quota: usize::MAX,
        }
    }

    /// The number of swarms at which the reserve begins.
    fn reserve_start(&self) -> usize {
        self.max_swarms - self.max_swarms / 10
    }

    /// Whether the reserve is in use, so that swarms should be evicted.
    pub(crate) fn is_crowded(&self) -> bool {
        self.swarms > self.reserve_start()
    }

    /// How many swarms there are.
    pub(crate) fn swarms(&self) -> usize {
        self.swarms
    }

    /// Counts a new swarm, if there is room.
    pub(crate) fn found(&mut self, site: Site) -> Result<(), Full> {
        if self.swarms >= self.max_swarms {
            return Err(Full::Tracker);
        }
        let most = match site {
            // This site is a single connection, which `--max-swarms-per-connection` limits already.
            Site::Single(_) => usize::MAX,
            _ if self.swarms >= self.reserve_start() => {
                self.eviction_quota.min(SITE_QUOTA_WHEN_CROWDED)
            }
            _ => self.max_swarms / SITE_QUOTA_DIVISOR,
        };
        let founded = self.by_site.entry(site).or_default();
        if *founded >= most.max(1) {
            return Err(Full::Site);
        }
        *founded += 1;
        self.swarms += 1;
        Ok(())
    }

    /// Records that a swarm of this founder has been removed.
    pub(crate) fn forget(&mut self, site: Site) {
        self.swarms -= 1;
        if let Some(founded) = self.by_site.get_mut(&site) {
            *founded -= 1;
            if *founded == 0 {
                self.by_site.remove(&site);
            }
        }
    }

    /// Returns how many swarms each site must lose to free the reserve. The largest founders are
    /// cut to a common quota. For example, if sites have 50, 30 and 10 swarms and 30 must go, the
    /// first two keep 25 each.
    pub(crate) fn surplus(&mut self) -> HashMap<Site, usize> {
        let mut surplus = self.swarms.saturating_sub(self.reserve_start());
        if surplus == 0 {
            self.eviction_quota = usize::MAX;
            return HashMap::new();
        }
        let mut founders: Vec<_> = self.by_site.iter().map(|(&site, &n)| (n, site)).collect();
        founders.sort_unstable_by(|a, b| b.cmp(a));
        // Lower the quota `keep` step by step. `largest` counts the sites that have at least that
        // many swarms.
        let mut keep = founders.first().map_or(0, |&(most, _)| most);
        let mut largest = 0;
        while surplus > 0 && keep > 0 {
            largest += founders[largest..]
                .iter()
                .take_while(|(founded, _)| *founded >= keep)
                .count();
            let next = founders.get(largest).map_or(0, |&(founded, _)| founded);
            // Rounding up may evict at most one swarm too many from each site.
            let step = (keep - next).min(surplus.div_ceil(largest));
            keep -= step;
            surplus = surplus.saturating_sub(step * largest);
        }
        self.eviction_quota = keep;
        let founders = founders.into_iter().take(largest);
        founders
            .map(|(founded, site)| (site, founded - keep))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn site(number: u32) -> Site {
        Site::V4(Ipv4Addr::from_bits(number))
    }

    /// Founds as many as it may.
    fn fill(founders: &mut Founders, site: Site) -> usize {
        (0..10_000)
            .take_while(|_| founders.found(site).is_ok())
            .count()
    }

    #[test]
    fn one_site_has_a_sixteenth() {
        let mut founders = Founders::new(1_600);
        assert_eq!(fill(&mut founders, site(1)), 100);
        assert_eq!(founders.found(site(1)), Err(Full::Site));
        founders.forget(site(1));
        assert_eq!(founders.found(site(1)), Ok(()));
        assert_eq!(fill(&mut founders, Site::Single(1)), 1_500);
        assert_eq!(founders.found(site(2)), Err(Full::Tracker));
    }

    #[test]
    fn a_thousand_greedy_sites_leave_room_for_others() {
        let mut founders = Founders::new(100_000);
        for round in 0..20 {
            for greedy in 0..1_000 {
                fill(&mut founders, site(greedy));
            }
            for newcomer in 0..100 {
                let newcomer = site(10_000 + 100 * round + newcomer);
                assert_eq!(founders.found(newcomer), Ok(()), "{round}");
            }
            for (site, surplus) in founders.surplus() {
                (0..surplus).for_each(|_| founders.forget(site));
            }
        }
    }

    #[test]
    fn above_nine_tenths_the_largest_give_back() {
        let mut founders = Founders::new(1_000);
        for (number, count) in [(1, 60), (2, 50), (3, 10)] {
            (0..count).for_each(|_| founders.found(site(number)).unwrap());
        }
        assert!(founders.surplus().is_empty());
        for number in 10..810 {
            founders.found(site(number)).unwrap();
        }
        // 920 of 900: 60 and 50 become 45 each.
        assert_eq!(
            founders.surplus(),
            HashMap::from([(site(1), 15), (site(2), 5)])
        );
    }
}
