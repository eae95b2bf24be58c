//! Splits the WebRTC offers of an announce between peers on this node and peers on the other nodes
//! of a cluster.
//!
//! Each peer should be as likely to receive an offer as if all peers were on one node. Drawing a
//! node, weighted by its number of peers, and then a peer on that node achieves this, as long as
//! the numbers are right.

use rand::{Rng, RngExt};

/// Draws indices of a list by weight, without replacement.
#[derive(Debug, Clone)]
pub(crate) struct WeightedDraw {
    weights: Vec<u32>,
    total: u64,
}

impl WeightedDraw {
    pub(crate) fn new(weights: impl IntoIterator<Item = u32>) -> Self {
        let weights: Vec<_> = weights.into_iter().collect();
        let total = weights.iter().map(|&count| u64::from(count)).sum();
        Self { weights, total }
    }

    /// Draws an index, and lowers its weight by one.
    pub(crate) fn draw(&mut self, rng: &mut impl Rng) -> Option<usize> {
        if self.total == 0 {
            return None;
        }
        let mut drawn = rng.random_range(0..self.total);
        for (place, weight) in self.weights.iter_mut().enumerate() {
            match drawn.checked_sub(u64::from(*weight)) {
                Some(rest) => drawn = rest,
                None => {
                    *weight -= 1;
                    self.total -= 1;
                    return Some(place);
                }
            }
        }
        None
    }
}

/// For each offer of an announce, whether it is for a peer here or elsewhere.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct OfferAllocation {
    /// Bit `n` is set if offer number `n` is for a local peer. This limits an allocation to 128
    /// offers.
    local: u128,
    /// How many of the first offers have been allocated. The rest have no receiver.
    used: usize,
}

impl OfferAllocation {
    /// Allocates `wanted` offers at random among `here` local peers and `elsewhere` peers on other
    /// nodes.
    pub(crate) fn draw(here: usize, elsewhere: u64, wanted: usize, rng: &mut impl Rng) -> Self {
        let mut allocation = Self::default();
        allocation.fill(here, elsewhere, wanted, rng);
        allocation
    }

    /// Starts an allocation whose first `count` offers go to local peers.
    pub(crate) fn with_local(count: usize) -> Self {
        Self {
            local: (0..count).fold(0, |local, place| local | 1 << place),
            used: count,
        }
    }

    /// Allocates further offers among another group of peers, of which `here` are local. It stops
    /// when `wanted` offers in all have a receiver, or when the group is used up.
    pub(crate) fn fill(&mut self, here: usize, elsewhere: u64, wanted: usize, rng: &mut impl Rng) {
        let (mut here, mut elsewhere) = (here as u64, elsewhere);
        while self.used < wanted.min(128) && here + elsewhere > 0 {
            if rng.random_range(0..here + elsewhere) < here {
                self.local |= 1 << self.used;
                here -= 1;
            } else {
                elsewhere -= 1;
            }
            self.used += 1;
        }
    }

    /// How many offers are for local peers.
    pub(crate) fn local(&self) -> usize {
        self.local.count_ones() as usize
    }

    /// Whether the offer at index `place` of the announce is for a local peer.
    pub(crate) fn is_local(&self, place: usize) -> bool {
        place < 128 && self.local & (1 << place) != 0
    }

    pub(crate) fn is_remote(&self, place: usize) -> bool {
        place < self.used && !self.is_local(place)
    }

    /// How many offers have a receiver, here or elsewhere.
    pub(crate) fn used(&self) -> usize {
        self.used
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::members::Swarm;
    use crate::core::role::Presence;
    use crate::core::site::Site;
    use easypeers_proto::PeerId;
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    #[test]
    fn every_weight_is_drawn() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut draw = WeightedDraw::new([2, 0, 3]);
        assert_eq!(draw.total, 5);
        let mut drawn = [0; 3];
        while let Some(place) = draw.draw(&mut rng) {
            drawn[place] += 1;
        }
        assert_eq!(drawn, [2, 0, 3]);
    }

    #[test]
    fn offers_are_never_more_than_peers() {
        let mut rng = StdRng::seed_from_u64(2);
        for (here, elsewhere, wanted, used) in [
            (0, 0, 5, 0),
            (2, 0, 5, 2),
            (0, 3, 5, 3),
            (9, 9, 5, 5),
            (1, 1, 2, 2),
        ] {
            let allocation = OfferAllocation::draw(here, elsewhere, wanted, &mut rng);
            assert_eq!(allocation.used(), used);
            assert!(allocation.local() <= here);
            let remote = (0..wanted)
                .filter(|&place| allocation.is_remote(place))
                .count();
            assert!(remote as u64 <= elsewhere);
            assert_eq!(allocation.local() + remote, used);
        }
    }

    /// 1,000 peers, unevenly on four nodes, each node choosing among its own as it does in earnest.
    /// The 99.9999 % quantile of chi-square for 998 degrees of freedom is 1225.
    #[test]
    fn a_hundred_thousand_picks_over_four_nodes_are_fair() {
        const NODES: [u32; 4] = [700, 200, 90, 10];
        let seed: u64 = rand::random();
        let mut rng = StdRng::seed_from_u64(seed);
        let id = |number: u32| {
            let mut bytes = [0; 20];
            bytes[..4].copy_from_slice(&number.to_le_bytes());
            PeerId::new(bytes)
        };
        let mut first = 0;
        let swarms = NODES.map(|count| {
            let mut swarm = Swarm::new(Site::Single(0));
            for number in first..first + count {
                let presence = Presence {
                    complete: false,
                    just_completed: false,
                };
                swarm.announce(id(number), &(number as usize), presence, 0);
            }
            first += count;
            swarm
        });
        let (me, home) = (id(750), 1);
        let mut hits = vec![0_u32; 1000];
        let (mut picks, mut chosen) = (0, Vec::new());
        while picks < 100_000 {
            chosen.clear();
            let here = swarms[home].len() - 1;
            let others = [0, 2, 3];
            let elsewhere = others.map(|node| NODES[node]);
            let total = elsewhere.iter().map(|&count| u64::from(count)).sum();
            let allocation = OfferAllocation::draw(here, total, 5, &mut rng);
            swarms[home].choose(me.into(), false, allocation.local(), &mut rng, &mut chosen);
            let mut draw = WeightedDraw::new(elsewhere);
            let mut batches = [0; 4];
            for _ in allocation.local()..allocation.used() {
                batches[others[draw.draw(&mut rng).unwrap()]] += 1;
            }
            for (swarm, count) in swarms.iter().zip(batches) {
                swarm.choose(me.into(), false, count, &mut rng, &mut chosen);
            }
            assert_eq!(chosen.len(), 5);
            picks += chosen.len();
            for (_, peer) in &chosen {
                hits[*peer] += 1;
            }
        }
        assert_eq!(hits[750], 0);
        let expected = picks as f64 / 999.0;
        let squares = hits.iter().enumerate().filter(|(peer, _)| *peer != 750);
        let chi: f64 = squares
            .map(|(_, &n)| (f64::from(n) - expected).powi(2) / expected)
            .sum();
        assert!(chi < 1225.0, "seed {seed}: chi-square {chi}");
    }
}
