//! Clients that make one offer at a time, as Trystero's torrent strategy does.

use std::collections::BTreeSet;
use std::time::Duration;

use e2e::{Announce, Client, Received, TestServer, answer, hash, offer_id, peer, sdp};

fn announce(number: u32, offer: u32) -> String {
    let announce = Announce::new(hash(1), peer(number)).with("numwant", 3);
    announce.offer(offer_id(offer), &sdp("offer", offer)).text()
}

/// Announces an offer. Returns the interval.
async fn offer(client: &mut Client, number: u32, offer: u32) -> u32 {
    client.send(announce(number, offer)).await;
    let interval = match client.next().await {
        Received::Announced { interval, .. } => interval,
        other => panic!("{other:?}"),
    };
    client.fence().await;
    interval
}

/// The places of the clients that have got an offer.
async fn receivers(clients: &mut [Client]) -> Vec<usize> {
    let mut places = Vec::new();
    for (place, client) in clients.iter_mut().enumerate() {
        places.extend(client.offers().await.iter().map(|_| place));
    }
    places
}

#[tokio::test]
async fn each_offer_goes_to_a_peer_that_its_sender_has_not_met() {
    let server = TestServer::start().await;
    let mut room = Vec::new();
    let mut id = 0;
    for number in 0..20 {
        let mut client = server.client().await;
        let mut met = BTreeSet::new();
        for _ in 0..number {
            id += 1;
            assert_eq!(offer(&mut client, number, id).await, 10);
            // It repeats the offer until it has an answer.
            offer(&mut client, number, id).await;
            let got = receivers(&mut room).await;
            assert!(got.len() == 1 && met.insert(got[0]), "{got:?}");
            let from = peer(got[0] as u32);
            let text = answer(
                hash(1),
                from,
                peer(number),
                offer_id(id),
                &sdp("answer", id),
            );
            room[got[0]].send(text).await;
            assert!(matches!(client.next().await, Received::Answer { .. }));
        }
        id += 1;
        assert_eq!(offer(&mut client, number, id).await, 120, "it has met all");
        receivers(&mut room).await;
        room.push(client);
    }
    assert_eq!(offer(&mut room[0], 0, 0).await, 120, "it has answered all");
}

/// Ann answers Bob's offer while Bob has hers. She would ignore Cleo's answer if Bob's comes first.
#[tokio::test]
async fn an_offer_that_crosses_another_goes_to_no_second_peer() {
    let server = TestServer::start().await;
    let [mut ann, mut bob] = [server.client().await, server.client().await];
    offer(&mut ann, 0, 0).await;
    offer(&mut bob, 1, 1).await;
    assert_eq!(ann.offers().await.len(), 1);
    offer(&mut ann, 0, 0).await;
    assert_eq!(bob.offers().await.len(), 1);
    let text = answer(hash(1), peer(0), peer(1), offer_id(1), &sdp("answer", 1));
    ann.send(text).await;
    assert!(matches!(bob.next().await, Received::Answer { .. }));

    let mut cleo = server.client().await;
    cleo.send(Announce::new(hash(1), peer(2)).text()).await;
    cleo.next().await;
    assert_eq!(offer(&mut ann, 0, 0).await, 10);
    assert!(cleo.offers().await.is_empty());
}

async fn pass(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

/// The first peer that gets Ann's offer drops it, which can stall her link to the next one.
#[tokio::test]
async fn a_peer_that_answered_a_used_offer_gets_new_ones() {
    let server = TestServer::start().await;
    let mut room = Vec::new();
    for number in 0..6 {
        let mut client = server.client().await;
        client
            .send(Announce::new(hash(1), peer(number)).text())
            .await;
        client.next().await;
        room.push(client);
    }
    let mut ann = server.client().await;
    offer(&mut ann, 9, 0).await;
    receivers(&mut room).await;
    pass(10).await;
    let mut met = Vec::new();
    for id in 0..6 {
        offer(&mut ann, 9, id).await;
        let place = receivers(&mut room).await[0];
        let from = peer(place as u32);
        let text = answer(hash(1), from, peer(9), offer_id(id), &sdp("answer", id));
        room[place].send(text).await;
        assert!(matches!(ann.next().await, Received::Answer { .. }));
        met.push(place);
    }
    for _ in 0..4 {
        assert_eq!(offer(&mut ann, 9, 6).await, 10);
        assert_eq!(receivers(&mut room).await, [met[0]]);
        pass(10).await;
    }
}

#[tokio::test]
async fn other_clients_and_large_swarms_keep_the_interval() {
    let server = TestServer::start().await;
    let mut crowd = Vec::new();
    for number in 1..=32 {
        let mut client = server.client().await;
        let announce = Announce::new(hash(1), peer(number)).with("numwant", 1);
        client.send(announce.offers(1).text()).await;
        let response = client.next().await;
        assert!(matches!(
            response,
            Received::Announced { interval: 120, .. }
        ));
        crowd.push(client);
    }
    assert_eq!(offer(&mut server.client().await, 0, 0).await, 120);
}
