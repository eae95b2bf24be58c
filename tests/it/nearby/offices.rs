//! 1,000 viewers in 50 offices join one swarm in a random order, with five offers each.

use std::collections::{BTreeMap, BTreeSet};

use e2e::{Announce, Received, TestServer, hash, offer_id, peer, sdp, until};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rustix::process::{Resource, getrlimit, setrlimit};
use tracker::settings::Nearby;

use super::{nodes, offers, total};
use crate::limits::from;

const VIEWERS: u32 = 1000;
const OFFICES: u32 = 50;
const OFFERS_EACH: u32 = 5;

/// The sender and the receiver of an offer.
type Meeting = (u32, u32);

/// Whether every offer was delivered, or has found no receiver.
async fn is_settled(servers: &[TestServer]) -> bool {
    let mut settled = 0.0;
    for series in [
        "offers_relayed_total{scope=\"local\"}",
        "offers_relayed_total{scope=\"remote\"}",
        "offers_dropped_total{reason=\"no_receiver\"}",
        "cluster_offers_dropped_total{reason=\"no_receiver\"}",
    ] {
        settled += total(servers, series).await;
    }
    settled == f64::from(VIEWERS * OFFERS_EACH)
}

async fn meetings(servers: &[TestServer]) -> Vec<Meeting> {
    let mut rng = StdRng::seed_from_u64(e2e::seed());
    let mut viewers = Vec::from_iter(0..VIEWERS);
    viewers.shuffle(&mut rng);
    let (mut clients, mut senders, mut received) = (Vec::new(), BTreeMap::new(), Vec::new());
    for viewer in viewers {
        let address = format!("192.0.2.{}", viewer % OFFICES);
        let server = servers.choose(&mut rng).unwrap();
        let mut client = from(server, &address).await.unwrap();
        let mut announce = Announce::new(hash(1), peer(viewer));
        for number in viewer * OFFERS_EACH..(viewer + 1) * OFFERS_EACH {
            senders.insert(offer_id(number), viewer);
            announce = announce.offer(offer_id(number), &sdp("offer", number));
        }
        client.send(announce.text()).await;
        // An offer from another node may overtake the response.
        while let Received::Offer { offer_id, .. } = client.next().await {
            received.push((offer_id, viewer));
        }
        clients.push((viewer, client));
    }
    until("all offers are settled", || is_settled(servers)).await;
    for (viewer, client) in &mut clients {
        received.extend(client.offers().await.into_iter().map(|id| (id, *viewer)));
    }
    let received = received.into_iter();
    received.map(|(id, to)| (senders[&id], to)).collect()
}

fn connected_parts(meetings: &[Meeting]) -> usize {
    let mut parts = Vec::from_iter(0..VIEWERS);
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for &(from, to) in meetings {
            let (from, to) = (from as usize, to as usize);
            let lowest = parts[from].min(parts[to]);
            has_changed |= parts[from] != parts[to];
            parts[from] = lowest;
            parts[to] = lowest;
        }
    }
    BTreeSet::from_iter(parts).len()
}

/// The percentage of offers that stay inside an office, and of viewers that meet a colleague.
async fn measure(node_count: usize, mode: Nearby) -> (f64, f64) {
    // Both ends of each socket are in this process.
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).unwrap();

    let servers = nodes(node_count, mode, |_| {}).await;
    let mut meetings = meetings(&servers).await;
    assert_eq!(connected_parts(&meetings), 1);
    meetings.retain(|(from, to)| from % OFFICES == to % OFFICES);
    if mode == Nearby::Prefer {
        assert_eq!(offers(&servers, "network").await, meetings.len() as f64);
    }
    let inside = 100.0 * meetings.len() as f64 / f64::from(VIEWERS * OFFERS_EACH);
    let with_colleague = BTreeSet::from_iter(meetings.iter().flat_map(|&(from, to)| [from, to]));
    let with_colleague = 100.0 * with_colleague.len() as f64 / f64::from(VIEWERS);
    println!("{mode:?} on {node_count}: {inside} % of offers, {with_colleague} % of viewers");
    (inside, with_colleague)
}

#[tokio::test]
async fn most_offers_stay_inside_an_office_and_the_swarm_stays_connected() {
    for node_count in [1, 2] {
        let (inside, with_colleague) = measure(node_count, Nearby::Prefer).await;
        // Two nodes reach 60 % even if neither sends a close offer to the other.
        assert!(inside >= 63.0 && with_colleague >= 99.0);
    }
}

#[tokio::test]
async fn by_default_an_office_makes_no_difference() {
    let (inside, _) = measure(1, TestServer::settings().nearby.nearby).await;
    assert!(inside < 5.0);
}
