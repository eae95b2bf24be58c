//! Somebody who knows the topic of a room with a key, but not the key.

use easypeers_proto::OfferId;

use super::{Honest, Tracker, member, transports};
use crate::Easypeers;
use crate::driver::keyed::KeyedOffer;

#[tokio::test(flavor = "multi_thread")]
async fn neither_offers_nor_answers_show_an_address() {
    let tracker = Tracker::bind().await;
    let key = Easypeers::new_key();
    let alice = Honest::with(&tracker, |options| options.key = Some(key)).await;
    let mut client = tracker.accept().await;
    let outsider = member(7);
    let offer = KeyedOffer::make(&transports().await, &outsider).await;
    let offer = offer.unwrap().sdp();
    assert!(offer.contains("127.0.0.1"));
    (client.offer(OfferId::new([7; 20]), outsider.address, &offer)).await;
    let answer = client.answered().await;

    assert!(!client.offers.is_empty());
    for sdp in client.offers.iter().map(|(_, sdp)| sdp).chain([&answer]) {
        assert!(sdp.lines().all(|line| line.starts_with("a=easypeers")));
        assert!(!sdp.contains("127.0.0.1"), "{sdp}");
    }
    let is_refused = |stats: &crate::Stats| stats.refused("wrong_topic_key") == Some(1);
    alice.stats(is_refused).await;
}
