//! How evenly offers are spread over offices and homes, on one node and on two.

use easypeers_proto::{InfoHash, PeerId};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::members::Handle;
use super::reach::Reach;
use super::role::{Among, Presence};
use super::site::Site;
use super::swarms::{Arrival, Elsewhere, Outcome, Request, Swarms};
use crate::settings::Nearby;
use crate::settings::nearby::{Network, Place};

const VIDEO: InfoHash = InfoHash::new([1; 20]);
const OFFERS: usize = 5;
const ROUNDS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq)]
struct Viewer {
    number: usize,
    site: usize,
    node: usize,
    mode: Nearby,
}

impl Handle for Viewer {
    fn has_ended(&self) -> bool {
        false
    }

    fn site(&self) -> Site {
        Site::Single(self.site as u64)
    }

    fn reach(&self) -> Reach {
        let network = Network::from_bits(1 + self.site as u64).unwrap();
        let provider = Network::from_bits(u64::MAX);
        Reach::new(self.mode, Place { network, provider })
    }
}

/// Chooses a viewer's node by its number and its site.
type Balancer = fn(usize, usize) -> usize;

/// One node, two nodes that take turns, and two of which one has only the first site.
const BALANCERS: [Balancer; 3] = [|_, _| 0, |number, _| number % 2, |_, site| site.min(1)];

/// Announces to one of two nodes, as a cluster does, and returns the receivers at both.
fn announce(
    nodes: &[Swarms<Viewer>; 2],
    viewer: &Viewer,
    offers: usize,
    rng: &mut StdRng,
) -> Vec<Viewer> {
    let mut id = [0; 20];
    id[..8].copy_from_slice(&(viewer.number as u64).to_be_bytes());
    let (home, other) = (&nodes[viewer.node], &nodes[1 - viewer.node]);
    let all = other.weights(&VIDEO).among(Among::All).into();
    let request = Request {
        info_hash: VIDEO,
        peer_id: PeerId::new(id),
        connection: viewer,
        presence: Presence {
            complete: false,
            just_completed: false,
        },
        receivers: offers,
        elsewhere: (all > 0).then_some(Elsewhere {
            all,
            incomplete: all,
        }),
        now_ms: 0,
        known_only: false,
        dead: None,
    };
    let (mut here, mut there) = (Vec::new(), Vec::new());
    if let Outcome::Accepted {
        allocation: Some(allocation),
        ..
    } = home.announce(&request, rng, &mut here)
    {
        let remote = |offers| {
            (0..offers)
                .filter(|place| allocation.is_remote(*place))
                .count()
        };
        let arrival = Arrival {
            sender: request.peer_id,
            reach: viewer.reach(),
            leechers_first: false,
            count: remote(offers),
            close: remote(viewer.reach().close_offers(offers)),
        };
        other.choose_for(&VIDEO, &arrival, rng, &mut there);
    }
    here.into_iter()
        .chain(there)
        .map(|(_, viewer)| viewer)
        .collect()
}

/// Lets the viewers of sites of these sizes announce `ROUNDS` times, and returns the sender and the
/// receiver of each offer.
fn play(sizes: &[usize], mode: Nearby, balancer: Balancer) -> Vec<(Viewer, Viewer)> {
    let seed = std::env::var("TEST_SEED").map_or(1, |text| text.parse().unwrap());
    let (nodes, rng) = (
        [Swarms::new(16), Swarms::new(16)],
        &mut StdRng::seed_from_u64(seed),
    );
    let sites = sizes
        .iter()
        .enumerate()
        .flat_map(|(site, size)| std::iter::repeat_n(site, *size));
    let viewer = |(number, site)| Viewer {
        number,
        site,
        node: balancer(number, site),
        mode,
    };
    let viewers: Vec<_> = sites.enumerate().map(viewer).collect();
    for viewer in &viewers {
        announce(&nodes, viewer, 0, rng);
    }
    let mut offers = Vec::new();
    for sender in viewers.iter().cycle().take(ROUNDS * viewers.len()) {
        let receivers = announce(&nodes, sender, OFFERS, rng);
        assert_eq!(receivers.len(), OFFERS);
        offers.extend(receivers.into_iter().map(|receiver| (*sender, receiver)));
    }
    offers
}

#[test]
fn nobody_gets_more_than_a_few_times_the_mean() {
    let ten_offices = [&[60; 10][..], &[1; 3]].concat();
    for sizes in [&[300, 1, 1, 1][..], &[300, 200, 20, 1, 1, 1], &ten_offices] {
        for mode in [Nearby::Off, Nearby::Prefer] {
            for (number, balancer) in BALANCERS.into_iter().enumerate() {
                let mut received = vec![0; sizes.iter().sum()];
                for (_, receiver) in play(sizes, mode, balancer) {
                    received[receiver.number] += 1;
                }
                let most = received.into_iter().max().unwrap();
                let times = most as f32 / (ROUNDS * OFFERS) as f32;
                assert!(
                    times < 5.0,
                    "{sizes:?}, {mode:?}, balancer {number}: {times}"
                );
            }
        }
    }
}

/// An office, an address with 500 ids, and twenty homes.
#[test]
fn an_address_with_many_ids_gets_four_shares_while_an_office_spares_the_homes() {
    let sizes = [&[300, 500][..], &[1; 20]].concat();
    for (number, balancer) in BALANCERS.into_iter().enumerate() {
        let offers = play(&sizes, Nearby::Off, balancer);
        for sites in [0..1, 2..22] {
            let sent = || {
                offers
                    .iter()
                    .filter(|(sender, _)| sites.contains(&sender.site))
            };
            let taken = sent().filter(|(_, receiver)| receiver.site == 1).count();
            // It has 4 of 28 shares, or 4 of 18 on each of two nodes. By ids it would get 61 %.
            let share = taken as f32 / sent().count() as f32;
            assert!(share < 0.3, "{sites:?}, balancer {number}: {share}");
        }
        let at_homes = offers.iter().filter(|(_, receiver)| receiver.site > 1);
        let times = at_homes.count() as f32 / (20 * ROUNDS * OFFERS) as f32;
        assert!((1.0..5.0).contains(&times), "balancer {number}: {times}");
    }
}
