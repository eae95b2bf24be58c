//! What a peer passes on: nothing whose signature it has not checked.

use easypeers_proto::crypto::envelope::Envelope;
use easypeers_proto::wire::frame::{Gossip, Pull, Pushed};

use super::Honest;
use super::rogue::{NOW, Rogue};
use super::tracker::Tracker;
use crate::Data;

fn spoiled(mut envelope: Vec<u8>) -> Vec<u8> {
    *envelope.last_mut().unwrap() ^= 1;
    envelope
}

#[tokio::test(flavor = "multi_thread")]
async fn what_only_its_link_vouches_for_is_delivered_but_not_served() {
    let tracker = Tracker::bind().await;
    let mut honest = Honest::join(&tracker).await;
    let mut client = tracker.accept().await;
    let author = Rogue::join(1, &mut client).await;
    honest.connected(author.address()).await;
    let mut witness = Rogue::join(2, &mut client).await;
    honest.connected(witness.address()).await;
    let envelopes = [
        spoiled(witness.envelope("in another's name", NOW)),
        spoiled(author.envelope("unsigned", NOW)),
        author.envelope("signed", NOW),
    ];
    for envelope in &envelopes {
        let gossip = Gossip {
            hops: 0,
            pushed: Pushed::Flood,
            // There is nobody left to pass it on to.
            has: vec![*witness.address().as_bytes().first_chunk().unwrap()],
            envelope: envelope[..].into(),
        };
        author.send(gossip).await;
    }
    for text in ["unsigned", "signed"] {
        let message = honest.message().await;
        assert_eq!(message.data, Data::from(text));
        assert_eq!(message.from, author.address());
    }
    let ids = envelopes
        .iter()
        .map(|envelope| Envelope::decode(envelope).unwrap().id());
    witness.send(Pull { ids: ids.collect() }).await;
    assert_eq!(witness.texts_until("signed").await, ["signed"]);
    honest.stats(|stats| stats.rejected == 2).await;
}
