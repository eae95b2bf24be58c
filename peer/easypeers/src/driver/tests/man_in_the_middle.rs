//! A tracker that hands out session descriptions of its own and passes every byte on.

use easypeers_proto::OfferId;

use super::{Honest, TEST_TIMEOUT, Tracker, transport};
use crate::Event;
use crate::link::{LinkEvent, LinkReceiver, LinkSender};

/// A description of our own with the lines that introduce another peer.
fn posing_as(theirs: &str, ours: &str) -> String {
    let lines = theirs.split_inclusive('\n');
    let lines = lines.filter(|line| line.starts_with("a=easypeers"));
    ours.to_owned() + &lines.collect::<String>()
}

async fn pass(mut from: LinkReceiver, to: LinkSender) {
    while let Some(event) = from.recv().await {
        if let LinkEvent::Data(data) = event {
            let _ = to.send(&data).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn swapped_fingerprints_admit_nobody() {
    let tracker = Tracker::bind().await;
    let alice = Honest::join(&tracker).await;
    let mut to_alice = tracker.accept().await;
    let bob = Honest::join(&tracker).await;
    let mut to_bob = tracker.accept().await;
    let transport = transport().await;
    let (offer_id, offer) = to_alice.offers[0].clone();
    let as_alice = transport.offer().await.unwrap();
    let alice_id = to_alice.peer_id;
    let sdp = posing_as(&offer, as_alice.sdp());
    to_bob.offer(OfferId::new([7; 20]), alice_id, &sdp).await;
    let answer = to_bob.answered().await;
    let as_bob = transport.answer(&offer).await.unwrap();
    let sdp = posing_as(&answer, as_bob.sdp());
    to_alice.answer(offer_id, to_bob.peer_id, &sdp).await;
    let (with_alice, with_bob) = tokio::join!(as_bob.open(), as_alice.open(&answer));
    let (alice_in, alice_out) = with_alice.unwrap().split();
    let (bob_in, bob_out) = with_bob.unwrap().split();
    let both = async { tokio::join!(pass(alice_out, bob_in), pass(bob_out, alice_in)) };
    tokio::time::timeout(TEST_TIMEOUT, both)
        .await
        .expect("both hang up");
    for mut peer in [alice, bob] {
        peer.stats(|stats| stats.rejected == 1).await;
        assert_eq!(peer.handle.stats().links_opened, 0);
        peer.handle.close().await;
        while let Some(event) = peer.events.next().await {
            assert!(matches!(event, Event::State(_)), "{event:?}");
        }
    }
}
