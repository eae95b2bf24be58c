//! What a peer passes on: nothing whose signature it has not checked.

use easypeers_proto::wire::frame::Want;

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
    // There is nobody to pass these on to yet.
    author
        .gossip(&spoiled(author.envelope("unsigned", NOW)))
        .await;
    author.gossip(&author.envelope("signed", NOW)).await;
    for text in ["unsigned", "signed"] {
        let message = honest.message().await;
        assert_eq!(message.data, Data::from(text));
        assert_eq!(message.from, author.address());
    }
    let mut witness = Rogue::join(2, &mut client).await;
    honest.connected(witness.address()).await;
    let want = Want {
        log: author.log(),
        after: 0,
        through: u64::MAX,
        since_ms: 0,
    };
    witness.send(want).await;
    assert_eq!(witness.texts_until("signed").await, ["signed"]);
    author
        .gossip(&spoiled(witness.envelope("in another's name", NOW)))
        .await;
    author.gossip(&author.envelope("last", NOW)).await;
    assert_eq!(honest.message().await.data, Data::from("last"));
    honest.stats(|stats| stats.rejected == 2).await;
}
