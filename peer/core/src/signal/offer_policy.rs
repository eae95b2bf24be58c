//! Decides how many WebRTC offers to include in an announce to a tracker.
//!
//! Each offer costs sockets and possibly a TURN allocation, so no offer is made that nobody can
//! need. An announce gets one offer for each link that we want, but no more than there are peers
//! that are not our neighbours yet. A single missing link is rarely sought through a tracker.
//!
//! A peer that needs no more links still makes a *random offer* now and then. The peers of one room
//! (the *swarm*) may have formed two separate meshes. If both use the same tracker, a random offer
//! from one mesh reaches the other, and the two merge.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IteratorRandom;

use crate::map::Map;
use crate::random::Random;
use crate::time::Mono;
use crate::tracker::TrackerId;

/// The mean time between two random offers of all members of a swarm together. Two meshes on one
/// tracker therefore find each other within seconds, however large they are.
const SWARM_RANDOM_OFFER_SPACING: Duration = Duration::from_millis(7500);

/// Shortest mean time between two random offers of one member. It matters in small swarms only.
const MIN_RANDOM_OFFER_SPACING: Duration = Duration::from_secs(300);

/// The longest mean time between two random offers of one member.
///
/// The time doubles with each random offer that only reaches a member of our own mesh. Such an
/// offer costs two members a connection and its handshakes, and gains nothing.
const MAX_RANDOM_OFFER_SPACING: Duration = Duration::from_secs(4 * 3600);

/// How long random offers are more frequent after a tracker has appeared or come back, because the
/// mesh may have been partitioned meanwhile.
///
/// A peer that met its first tracker less than this long ago does not react, because it cannot have
/// been part of such a partition.
const EAGER_PERIOD: Duration = Duration::from_secs(30);

/// How many times more frequent random offers are during `EAGER_PERIOD`. Each tracker can start
/// such a period only once in [`PARTITION_PERIOD`], because some trackers reconnect every minute.
const EAGER_FACTOR: u32 = 32;

/// How long random offers in a large swarm are more frequent after several links were missing,
/// because the network may be partitioned. Most partitions end soon.
const PARTITION_PERIOD: Duration = Duration::from_secs(600);

/// How many times more frequent random offers are during `PARTITION_PERIOD`.
const PARTITION_FACTOR: u32 = 4;

/// A member that lacks only one link looks for it in the mesh. It publishes an offer for that link
/// through the trackers only this often.
const LAST_LINK_SPACING: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct OfferPolicy {
    /// The number of peers in the swarm, as each tracker has reported it.
    sizes: Map<TrackerId, usize>,
    /// When a tracker first reported the swarm's size.
    met: Option<Mono>,
    /// How many links we had at the last announce, and how many more we wanted.
    links: (usize, usize),
    /// The current mean time between two random offers in a small swarm. `None` means
    /// `MIN_RANDOM_OFFER_SPACING`.
    spacing: Option<Duration>,
    next_random_offer: Option<Mono>,
    /// When each tracker last started an `EAGER_PERIOD`.
    eager: Map<TrackerId, Mono>,
    partition_until: Mono,
    /// When the trackers were last asked for a single missing link.
    last_link: Option<Mono>,
}

impl OfferPolicy {
    /// A tracker has said how many peers are in the swarm.
    pub(super) fn note_size(
        &mut self,
        now: Mono,
        tracker: TrackerId,
        size: usize,
        rng: &mut Random,
    ) {
        let has_appeared = self.sizes.insert(tracker, size).is_none();
        // A peer that meets its first trackers has no mesh yet that could have been partitioned.
        let is_new = now < *self.met.get_or_insert(now) + EAGER_PERIOD;
        let last = self.eager.get(&tracker);
        if has_appeared && !is_new && last.is_none_or(|last| now >= *last + PARTITION_PERIOD) {
            self.eager.insert(tracker, now);
            self.spacing = None;
        }
        self.plan_random_offer(now, rng);
    }

    /// A tracker cannot be reached any more.
    pub(super) fn note_lost(&mut self, tracker: TrackerId) {
        self.sizes.remove(&tracker);
    }

    /// Makes random offers less frequent, because a link that neither side needed has led to a
    /// member of our own mesh.
    pub(super) fn note_same_mesh(&mut self) {
        self.spacing = Some((self.spacing() * 2).min(MAX_RANDOM_OFFER_SPACING));
    }

    /// Makes random offers more frequent, because several links are missing and the mesh may be
    /// partitioned.
    pub(super) fn note_partition(&mut self, now: Mono, rng: &mut Random) {
        self.spacing = None;
        self.partition_until = now + PARTITION_PERIOD;
        self.plan_random_offer(now, rng);
    }

    fn spacing(&self) -> Duration {
        self.spacing.unwrap_or(MIN_RANDOM_OFFER_SPACING)
    }

    /// Draws the time of the next random offer. The times between random offers are exponentially
    /// distributed, so they may be drawn anew at any time.
    fn plan_random_offer(&mut self, now: Mono, rng: &mut Random) {
        let size = u32::try_from(self.size()).unwrap_or(u32::MAX);
        let swarm = SWARM_RANDOM_OFFER_SPACING * size;
        let is_eager = self.eager.values().any(|last| now < *last + EAGER_PERIOD);
        let mean = if is_eager {
            swarm.max(self.spacing()) / EAGER_FACTOR
        } else if now < self.partition_until {
            (swarm / PARTITION_FACTOR).max(self.spacing())
        } else {
            swarm.max(self.spacing())
        };
        let wait = mean.mul_f64(-rng.random_range(f64::EPSILON..1.0).ln());
        self.next_random_offer = Some(now + wait);
    }

    /// When a random offer is due.
    pub(super) const fn next_random_offer(&self) -> Option<Mono> {
        self.next_random_offer
    }

    /// The tracker through which to make one offer, if a random offer is due.
    pub(super) fn random_offer(&mut self, now: Mono, rng: &mut Random) -> Option<TrackerId> {
        if self.next_random_offer.is_none_or(|next| next > now) {
            return None;
        }
        let (open, wanted) = self.links;
        if wanted > 0 {
            // If we need a link anyway, we will not learn whether this offer led into our own mesh,
            // so we assume that it did.
            self.note_same_mesh();
        }
        self.plan_random_offer(now, rng);
        let has_others = self.others(open) > 0;
        let trackers = self.sizes.keys().copied().filter(|_| has_others);
        trackers.choose(rng)
    }

    /// The highest number of peers that any connected tracker has reported, or 1 if none has.
    pub(super) fn size(&self) -> usize {
        self.sizes.values().max().copied().unwrap_or(1)
    }

    /// A random one of the trackers that report the most peers.
    pub(super) fn fullest_tracker(&self, rng: &mut Random) -> Option<TrackerId> {
        let fullest = self.sizes.iter().filter(|(_, size)| **size == self.size());
        fullest.map(|(tracker, _)| *tracker).choose(rng)
    }

    /// How many peers of the swarm are not our neighbours, as far as we know. It is `usize::MAX`,
    /// and so no limit, while no tracker has reported a size.
    fn others(&self, open_links: usize) -> usize {
        let size = self.sizes.values().max();
        size.map_or(usize::MAX, |size| {
            size.saturating_sub(1).saturating_sub(open_links)
        })
    }

    /// How many offers to include in an announce, if this peer has `open_links` links and wants
    /// `wanted` more.
    pub(super) fn offers(&mut self, now: Mono, wanted: usize, open_links: usize) -> usize {
        self.links = (open_links, wanted);
        // A peer that is a neighbour already needs no offer.
        let others = self.others(open_links);
        match wanted.min(others) {
            1 if open_links > 1 => {
                // The first time that a single link is missing, we wait for a newcomer to fill the
                // gap. The exception is that we want more links, and only one other peer is left.
                let waits = wanted == 1 && self.last_link.is_none();
                let due = self
                    .last_link
                    .is_none_or(|last| now >= last + LAST_LINK_SPACING);
                if due {
                    self.last_link = Some(now);
                }
                (due && !waits).into()
            }
            offers => offers,
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::tracker::TrackerId;

    fn random_offers_until(policy: &mut OfferPolicy, end: Mono, rng: &mut Random) -> u32 {
        let mut random_offers = 0;
        while let Some(due) = policy.next_random_offer().filter(|due| *due < end) {
            random_offers += u32::from(policy.random_offer(due, rng).is_some());
        }
        random_offers
    }

    #[test]
    fn nothing_is_offered_that_nobody_can_need() {
        let mut rng = Random::seed_from_u64(1);
        let mut policy = OfferPolicy::default();
        let offers = |policy: &mut OfferPolicy, at, wanted, open_links| {
            policy.offers(Duration::from_secs(at), wanted, open_links)
        };
        assert_eq!(offers(&mut policy, 0, 6, 0), 6, "nothing is known");
        policy.note_size(Mono::ZERO, TrackerId::new(0), 3, &mut rng);
        assert_eq!(offers(&mut policy, 15, 5, 1), 1, "one is left");
        assert_eq!(offers(&mut policy, 30, 4, 2), 0, "all are neighbours");
        policy.note_size(Mono::ZERO, TrackerId::new(1), 4, &mut rng);
        assert_eq!(
            offers(&mut policy, 45, 4, 2),
            1,
            "another tracker knows one"
        );
        assert_eq!(offers(&mut policy, 60, 4, 2), 0, "it was offered a link");
    }

    #[test]
    fn a_full_swarm_makes_eight_random_offers_a_minute_in_all() {
        let seed = 7;
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let (members, minutes) = (1000, 60);
        let mut random_offers = 0;
        for _ in 0..members {
            let mut policy = OfferPolicy::default();
            policy.note_size(Mono::ZERO, TrackerId::new(0), members, &mut rng);
            policy.note_size(EAGER_PERIOD, TrackerId::new(0), members, &mut rng);
            policy.offers(Mono::ZERO, 0, 6);
            let end = EAGER_PERIOD + Duration::from_secs(60 * minutes);
            random_offers += random_offers_until(&mut policy, end, &mut rng);
        }
        let expected = 8.0 * minutes as f64;
        // Six standard deviations of a Poisson count.
        assert!(
            (f64::from(random_offers) - expected).abs() < 6.0 * expected.sqrt(),
            "{random_offers}"
        );
    }

    #[test]
    fn a_mesh_that_may_be_partitioned_offers_more_often_for_ten_minutes() {
        let seed = 8;
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        // Seconds that a full member waits for its next random offer on average, if its swarm has
        // 1,000.
        let mut mean = |is_partitioned: bool, now: Mono| {
            let waits = (0..2000).map(|_| {
                let mut policy = OfferPolicy::default();
                if is_partitioned {
                    policy.note_partition(Mono::ZERO, &mut rng);
                }
                policy.note_size(now, TrackerId::new(0), 1000, &mut rng);
                (policy.next_random_offer().unwrap() - now).as_secs_f64()
            });
            waits.sum::<f64>() / 2000.0
        };
        let calm = mean(false, Mono::ZERO);
        let partition = mean(true, Mono::ZERO);
        let later = mean(true, PARTITION_PERIOD);
        // With 2,000 draws, chance changes the mean by some 2 %.
        let factor = f64::from(PARTITION_FACTOR);
        assert!(
            (calm / partition / factor - 1.0).abs() < 0.2,
            "{calm} {partition}"
        );
        assert!((calm / later - 1.0).abs() < 0.2, "{calm} {later}");
    }

    #[test]
    fn a_tracker_that_comes_and_goes_causes_few_random_offers() {
        let seed = 10;
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let mut policy = OfferPolicy::default();
        let tracker = TrackerId::new(0);
        let mut random_offers = 0;
        for second in 0..10 * 3600 {
            let now = Duration::from_secs(second);
            match second % 60 {
                0 => {
                    policy.note_size(now, tracker, 20, &mut rng);
                    policy.offers(now, 0, 6);
                }
                59 => policy.note_lost(tracker),
                _ => random_offers += u32::from(policy.random_offer(now, &mut rng).is_some()),
            }
        }
        assert!(random_offers < 400, "{random_offers}");
    }

    /// In a small part of a mesh, each may miss the one link that only the others can give it. The
    /// peer that the tracker counts may also be one that nobody can reach.
    #[test]
    fn a_member_that_misses_a_link_makes_random_offers_as_well_but_ever_more_rarely() {
        let seed = 9;
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let mut policy = OfferPolicy::default();
        policy.offers(Mono::ZERO, 1, 5);
        policy.note_size(Mono::ZERO, TrackerId::new(0), 7, &mut rng);
        let mut random_offers = |hours: u64| {
            let end = Duration::from_secs(hours * 3600);
            random_offers_until(&mut policy, end, &mut rng)
        };
        assert!(random_offers(1) > 0);
        let more = random_offers(25);
        assert!(more < 24, "{more}");
    }

    /// One that keeps coming back takes nothing from the others.
    #[test]
    fn each_tracker_that_returns_gets_a_random_offer_soon_unless_all_are_neighbours() {
        let seed = 11;
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let (one, other) = (TrackerId::new(0), TrackerId::new(1));
        let mut random_offers = |size: usize| {
            let mut random_offers = 0;
            for _ in 0..100 {
                let mut policy = OfferPolicy::default();
                policy.offers(Mono::ZERO, 0, 6);
                policy.note_size(Mono::ZERO, one, size, &mut rng);
                policy.note_size(Mono::ZERO, other, size, &mut rng);
                // The first keeps coming back.
                for (minute, tracker) in [(2, one), (4, one), (5, other)] {
                    policy.note_lost(tracker);
                    policy.note_size(Duration::from_secs(60 * minute), tracker, size, &mut rng);
                }
                let end = Duration::from_secs(5 * 60 + 30);
                random_offers += random_offers_until(&mut policy, end, &mut rng);
            }
            random_offers
        };
        assert!(random_offers(20) > 200);
        assert_eq!(random_offers(7), 0);
    }
}
