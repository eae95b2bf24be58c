use super::*;
use rand::SeedableRng;
use rand::rngs::StdRng;

fn seed() -> u64 {
    std::env::var("TEST_SEED").map_or(1, |text| text.parse().unwrap())
}

/// A connection by its number.
impl Handle for usize {
    fn has_ended(&self) -> bool {
        false
    }

    fn site(&self) -> Site {
        match self.checked_sub(CAMPUS) {
            None => Site::Single(*self as u64),
            Some(_) => Site::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)),
        }
    }
}

/// Connections from this number on share one address.
const CAMPUS: usize = 1_000_000;

fn id(number: usize) -> PeerId {
    let mut bytes = [0; 20];
    bytes[..8].copy_from_slice(&(number as u64).to_le_bytes());
    PeerId::new(bytes)
}

const LEECH: Presence = Presence {
    complete: false,
    just_completed: false,
};
const SEED: Presence = Presence {
    complete: true,
    just_completed: false,
};

fn swarm(leechers: usize, seeders: usize) -> Swarm<usize> {
    let mut swarm = Swarm::new(Site::Single(0));
    for number in 0..leechers + seeders {
        let presence = if number < leechers { LEECH } else { SEED };
        swarm.announce(id(number), &number, presence, 0);
    }
    swarm
}

fn choose(swarm: &Swarm<usize>, me: usize, only: bool, n: usize, rng: &mut StdRng) -> Vec<usize> {
    let mut chosen = Vec::new();
    swarm.choose(id(me).into(), only, n, rng, &mut chosen);
    chosen
        .into_iter()
        .map(|(_, connection)| connection)
        .collect()
}

#[test]
fn choices_are_distinct_and_never_the_sender() {
    let mut rng = StdRng::seed_from_u64(1);
    for (leechers, seeders) in [(0, 1), (1, 0), (1, 1), (2, 0), (3, 4), (30, 5), (5, 300)] {
        let swarm = swarm(leechers, seeders);
        for _ in 0..200 {
            let me = rng.random_range(0..leechers + seeders + 1);
            let is_member = me < leechers + seeders;
            let chosen = choose(&swarm, me, false, 10, &mut rng);
            let mut sorted = chosen.clone();
            sorted.sort_unstable();
            sorted.dedup();
            assert_eq!(sorted.len(), chosen.len());
            assert!(!chosen.contains(&me));
            assert_eq!(
                chosen.len(),
                (leechers + seeders - usize::from(is_member)).min(10)
            );
            let chosen = choose(&swarm, me, true, 10, &mut rng);
            assert_eq!(chosen.len(), sorted.len());
            assert!(!chosen.contains(&me));
            let (first, rest) = chosen.split_at((leechers - usize::from(me < leechers)).min(10));
            assert!(first.iter().all(|&peer| peer < leechers));
            assert!(rest.iter().all(|&peer| peer >= leechers));
            let distinct: std::collections::BTreeSet<_> = chosen.iter().collect();
            assert_eq!(distinct.len(), chosen.len());
        }
    }
}

/// Chi-square of how often each of 49 others was chosen at each of 5 places; the 99.9 %
/// quantile for 48 degrees of freedom is 84.
#[test]
fn every_other_peer_is_equally_likely_at_every_place() {
    let seed = seed();
    let mut rng = StdRng::seed_from_u64(seed);
    let swarm = swarm(30, 20);
    let mut hits = [[0_u32; 50]; 5];
    let rounds = 100_000;
    for _ in 0..rounds {
        for (place, peer) in choose(&swarm, 7, false, 5, &mut rng)
            .into_iter()
            .enumerate()
        {
            hits[place][peer] += 1;
        }
    }
    for hits in hits {
        assert_eq!(hits[7], 0);
        let expected = f64::from(rounds) / 49.0;
        let square = |(peer, &n): (usize, &u32)| {
            if peer == 7 {
                0.0
            } else {
                (f64::from(n) - expected).powi(2) / expected
            }
        };
        let chi: f64 = hits.iter().enumerate().map(square).sum();
        // 5 places, so that a fair die fails one run in 10^6: quantile at 2e-7.
        assert!(chi < 115.0, "seed {seed}: chi-square {chi}");
    }
}

/// Twenty clients with a peer each, and a site with 500. It gets four shares of 24.
#[test]
fn a_site_with_many_peers_gets_few_offers() {
    let seed = seed();
    let mut rng = StdRng::seed_from_u64(seed);
    let mut swarm = swarm(20, 0);
    for number in 0..500 {
        swarm.announce(id(100 + number), &(CAMPUS + number), LEECH, 0);
    }
    let rounds = 10_000;
    let mut hits = vec![0_u32; 500];
    for _ in 0..rounds {
        for peer in choose(&swarm, 7, false, 1, &mut rng) {
            if let Some(number) = peer.checked_sub(CAMPUS) {
                hits[number] += 1;
            }
        }
    }
    // 4 of 23, because the sender gets none, with a deviation of 38.
    let all: u32 = hits.iter().sum();
    assert!((1_490..1_990).contains(&all), "seed {seed}: {all}");
    // Each expects 3.5.
    assert!(hits.iter().all(|&hits| hits < 25), "seed {seed}: {hits:?}");
    for number in 0..500 {
        swarm.remove(&id(100 + number), &(CAMPUS + number));
    }
    assert!(choose(&swarm, 7, false, 19, &mut rng).len() == 19);
    for number in 0..5 {
        swarm.remove(&id(number), &number);
    }
    assert!(swarm.index.is_none());
}

/// A classroom behind one address.
#[test]
fn a_swarm_of_one_site_is_chosen_from_evenly() {
    let mut rng = StdRng::seed_from_u64(3);
    let mut swarm = Swarm::new(Site::Single(0));
    for number in 0..30 {
        swarm.announce(id(number), &(CAMPUS + number), LEECH, 0);
    }
    let mut hits = [0; 30];
    for _ in 0..3_000 {
        let chosen = choose(&swarm, 7, false, 10, &mut rng);
        assert_eq!(chosen.len(), 10);
        chosen.iter().for_each(|peer| hits[peer - CAMPUS] += 1);
    }
    assert_eq!(hits[7], 0);
    // Each expects 1,034, with a deviation of 26.
    let fair = |&hits: &i32| hits == 0 || (850..1_220).contains(&hits);
    assert!(hits.iter().all(fair), "{hits:?}");
}

#[test]
fn a_spare_peer_counts_but_is_not_drawn() {
    let mut rng = StdRng::seed_from_u64(seed());
    for (leechers, seeders) in [(1, 1), (2, 1), (10, 7), (30, 30)] {
        let mut swarm = swarm(leechers, seeders);
        let last = leechers + seeders - 1;
        let mut drawn = |swarm: &Swarm<usize>| choose(swarm, 99, false, 99, &mut rng);
        swarm.set_spare(&id(0), &last, true);
        assert!(drawn(&swarm).contains(&0), "only its owner may do that");
        swarm.set_spare(&id(0), &0, true);
        swarm.set_spare(&id(last), &last, true);
        assert_eq!(swarm.counts(), (seeders as u32, leechers as u32));
        assert_eq!(swarm.peers().count(), last + 1);
        assert_eq!(swarm.owner(&id(last)), Some(&last));
        let mut others = drawn(&swarm);
        others.sort_unstable();
        assert_eq!(others, Vec::from_iter(1..last));

        let change = swarm.announce(id(0), &0, LEECH, 50);
        assert_eq!(change.from, Some(Role::Incomplete));
        assert!(drawn(&swarm).contains(&0));
        let expired = swarm.expire(|peer| peer.announced_ms < 10);
        assert_eq!(expired, (seeders, leechers - 1));
        assert!(swarm.spare.is_none());
    }
}

#[test]
fn roles_change_and_counts_follow() {
    let mut swarm = Swarm::new(Site::Single(0));
    let change = swarm.announce(id(1), &1, LEECH, 0);
    assert_eq!(
        change,
        Change {
            from: None,
            to: Role::Incomplete
        }
    );
    let done = Presence {
        complete: false,
        just_completed: true,
    };
    let change = swarm.announce(id(1), &1, done, 1);
    assert_eq!(
        change,
        Change {
            from: Some(Role::Incomplete),
            to: Role::Complete
        }
    );
    assert_eq!((swarm.counts(), swarm.downloaded()), ((1, 0), 1));
    swarm.announce(id(1), &1, done, 2);
    assert_eq!(swarm.downloaded(), 1);
    let change = swarm.announce(id(1), &1, LEECH, 3);
    assert_eq!(
        change,
        Change {
            from: Some(Role::Complete),
            to: Role::Incomplete
        }
    );
    assert_eq!(swarm.counts(), (0, 1));
}

#[test]
fn only_the_owner_removes_a_peer() {
    let mut swarm = swarm(2, 0);
    assert_eq!(swarm.remove(&id(0), &1), None);
    assert_eq!(swarm.remove(&id(9), &1), None);
    assert_eq!(swarm.remove(&id(0), &0), Some(Role::Incomplete));
    assert_eq!(swarm.counts(), (0, 1));
}

#[test]
fn silent_peers_expire() {
    let mut swarm = swarm(3, 3);
    swarm.announce(id(1), &1, LEECH, 50);
    assert_eq!(swarm.expire(|peer| peer.announced_ms < 10), (3, 2));
    assert_eq!(swarm.owner(&id(1)), Some(&1));
    assert_eq!(swarm.len(), 1);
}

#[test]
fn a_crowd_that_left_gives_its_memory_back() {
    let mut swarm = swarm(5_000, 0);
    for number in 1..5_000 {
        swarm.remove(&id(number), &number);
    }
    assert!(swarm.incomplete.capacity() < 100);
}

#[test]
fn a_site_has_four_shares_of_a_big_swarm() {
    let weights = |complete, incomplete| DrawWeights {
        complete,
        incomplete,
    };
    assert_eq!(swarm(3, 2).weights(), weights(2, 3));
    let mut swarm = swarm(30, 20);
    assert_eq!(swarm.weights(), weights(20, 30));
    for number in 0..500 {
        let connection = CAMPUS + number;
        swarm.announce(id(connection), &connection, LEECH, 0);
    }
    assert_eq!(swarm.weights(), weights(20, 34));
    assert_eq!(swarm.eligible(&id(0), Among::All), 53);
    assert_eq!(swarm.eligible(&id(0), Among::Leechers), 33);
    assert_eq!(swarm.eligible(&id(0), Among::Seeders), 20);
    for number in 0..498 {
        let connection = CAMPUS + number;
        swarm.remove(&id(connection), &connection);
    }
    assert_eq!(swarm.weights(), weights(20, 32));
    // Offers must find receivers where all peers are of one site.
    let mut campus = Swarm::new(Site::Single(0));
    for number in CAMPUS..CAMPUS + 100 {
        campus.announce(id(number), &number, LEECH, 0);
    }
    assert_eq!(campus.weights(), weights(0, 16));
}

#[test]
fn a_newcomer_among_visitors_is_introduced_to_a_peer_that_stays() {
    let (mut swarm, mut rng) = (swarm(2, 0), StdRng::seed_from_u64(seed()));
    for visitor in 2..40 {
        swarm.announce(id(visitor), &visitor, LEECH, 60_000);
    }
    let mut receivers = |now_ms, drawn: &[usize]| {
        let mut chosen: Vec<_> = drawn.iter().map(|member| (id(*member), *member)).collect();
        swarm.include_lasting_peer(now_ms, &mut rng, &mut chosen);
        Vec::from_iter(chosen.into_iter().map(|scope| scope.1))
    };
    assert!(matches!(receivers(60_500, &[5, 6, 7])[..], [5, 6, 0 | 1]));
    assert_eq!(receivers(60_500, &[5, 1, 7]), [5, 1, 7]);
    assert_eq!(receivers(60_500, &[5]), [5]);
    assert_eq!(receivers(70_000, &[5, 6, 7]), [5, 6, 7]);
}
