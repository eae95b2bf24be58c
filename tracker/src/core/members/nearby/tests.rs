use std::collections::BTreeSet;

use easypeers_proto::InfoHash;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;
use crate::core::reach::Reach;
use crate::core::role::Presence;
use crate::core::swarms::{Elsewhere, Outcome, Request, Swarms};
use crate::settings::nearby::Place;

const VIDEO: InfoHash = InfoHash::new([1; 20]);

/// A connection with one peer. Each office has one address, and ten offices share a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Viewer {
    number: u32,
    office: u64,
    is_seeder: bool,
}

impl Viewer {
    const fn new(number: u32, office: u64) -> Self {
        Self {
            number,
            office,
            is_seeder: false,
        }
    }

    fn id(self) -> PeerId {
        let mut bytes = [0; 20];
        bytes[..4].copy_from_slice(&self.number.to_be_bytes());
        PeerId::new(bytes)
    }
}

impl Handle for Viewer {
    fn has_ended(&self) -> bool {
        false
    }

    fn site(&self) -> Site {
        Site::Single(self.office)
    }

    fn reach(&self) -> Reach {
        Reach::Prefer(Place {
            network: Network::from_bits(1 + self.office).unwrap(),
            provider: Network::from_bits(u64::MAX - self.office / 10),
        })
    }
}

fn rng() -> StdRng {
    StdRng::seed_from_u64(std::env::var("TEST_SEED").map_or(1, |text| text.parse().unwrap()))
}

fn request(viewer: &Viewer, offers: usize) -> Request<'_, Viewer> {
    Request {
        info_hash: VIDEO,
        peer_id: viewer.id(),
        connection: viewer,
        presence: Presence {
            complete: viewer.is_seeder,
            just_completed: false,
        },
        receivers: offers,
        elsewhere: None,
        now_ms: 0,
        known_only: false,
        dead: None,
    }
}

/// Returns the receivers.
fn announce(
    swarms: &Swarms<Viewer>,
    viewer: Viewer,
    offers: usize,
    rng: &mut StdRng,
) -> Vec<Viewer> {
    let mut chosen = Vec::new();
    swarms.announce(&request(&viewer, offers), rng, &mut chosen);
    chosen.into_iter().map(|(_, viewer)| viewer).collect()
}

/// The swarm and its networks grow past the sizes at which they get an index, and shrink again.
#[test]
fn receivers_are_distinct_and_as_close_as_the_swarm_allows() {
    let (swarms, rng) = (Swarms::new(1), &mut rng());
    let mut present = Vec::<Viewer>::new();
    for step in 0..3000 {
        let chance_to_leave = if step / 300 % 2 == 0 { 0.3 } else { 0.75 };
        if !present.is_empty() && rng.random_bool(chance_to_leave) {
            let gone = present.swap_remove(rng.random_range(0..present.len()));
            swarms.leave(&VIDEO, &gone.id(), &gone).unwrap();
            continue;
        }
        let sender = Viewer {
            number: step,
            office: [0, 0, 0, 1, 2, 10, 10, 20][rng.random_range(0..8)],
            is_seeder: rng.random_bool(0.3),
        };
        let offers = rng.random_range(0..12);
        let chosen = announce(&swarms, sender, offers, rng);
        assert_eq!(chosen.len(), offers.min(present.len()));
        assert_eq!(BTreeSet::from_iter(&chosen).len(), chosen.len());
        assert!(chosen.iter().all(|viewer| present.contains(viewer)));

        let close = sender.reach().close_offers(offers);
        let comes_first = |viewer: &&Viewer| !(sender.is_seeder && viewer.is_seeder);
        for (offices, wanted) in [(1, close), (10, close), (100, offers)] {
            let count = |viewers: &[Viewer]| {
                let is_close =
                    |viewer: &&Viewer| viewer.office / offices == sender.office / offices;
                viewers.iter().filter(comes_first).filter(is_close).count()
            };
            assert!(count(&chosen) >= wanted.min(count(&present)), "step {step}");
        }
        present.push(sender);
    }
}

#[test]
fn an_address_with_many_peers_gets_no_more_than_its_share_of_its_provider() {
    let (swarms, rng) = (Swarms::new(1), &mut rng());
    for number in 1..1000 {
        let office = if number < 9 { number.into() } else { 9 };
        announce(&swarms, Viewer::new(number, office), 0, rng);
    }
    let chosen = (0..1000).flat_map(|_| announce(&swarms, Viewer::new(0, 0), 2, rng));
    let greedy = chosen.filter(|viewer| viewer.office == 9).count();
    // It counts as four peers beside eight others, which is a third of 2,000 offers.
    assert!((550..850).contains(&greedy), "{greedy}");
}

#[test]
fn spare_close_offers_go_to_other_nodes_unless_those_have_few_peers() {
    let (swarms, rng) = (Swarms::new(1), &mut rng());
    for number in 1..=300 {
        announce(&swarms, Viewer::new(number, number.into()), 0, rng);
    }
    let mut remote_of_500 = |sender: Viewer, there: u64| -> usize {
        let mut request = request(&sender, 5);
        request.elsewhere = Some(Elsewhere {
            all: there,
            incomplete: there,
        });
        let remote = |_| match swarms.announce(&request, rng, &mut Vec::new()) {
            Outcome::Accepted { allocation, .. } => 5 - allocation.unwrap().local(),
            outcome => panic!("{outcome:?}"),
        };
        (0..100).map(remote).sum()
    };
    let (colleague, loner) = (Viewer::new(1000, 1), Viewer::new(1001, 1001));
    // One offer of five stays in the office, three leave, and the last one is drawn.
    assert!((325..375).contains(&remote_of_500(colleague, 300)));
    assert!(remote_of_500(colleague, 10) < 40);
    assert!((200..300).contains(&remote_of_500(loner, 300)));
}

#[test]
fn the_same_seed_gives_the_same_receivers() {
    let play = || {
        let (swarms, rng) = (Swarms::new(1), &mut rng());
        let viewers = (0..300).map(|number| Viewer::new(number, u64::from(number % 25)));
        Vec::from_iter(viewers.map(|viewer| announce(&swarms, viewer, 5, rng)))
    };
    assert_eq!(play(), play());
}

#[test]
fn the_index_forgets_a_network_with_its_last_peer() {
    let mut index = PeersByNetwork::default();
    let viewers = || (0..100).map(|number| Viewer::new(number, u64::from(number % 3 * number)));
    viewers().for_each(|viewer| index.add(Role::Incomplete, &viewer, viewer.id()));
    viewers().for_each(|viewer| index.remove(Role::Incomplete, &viewer, &viewer.id()));
    assert!(index.0.is_empty());
}
