//! Peers of Easypeers 1. Nothing can keep one from taking the address of a member.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::wire::frame::Frame;

use super::rogue::{Rogue, is_text};
use super::{Honest, Tracker};

#[tokio::test(flavor = "multi_thread")]
async fn an_impostor_gets_no_message_of_a_member_and_does_not_keep_it_out() {
    let tracker = Tracker::bind().await;
    let mut honest = Honest::with(&tracker, |options| options.compat = true).await;
    let mut client = tracker.accept().await;
    let member = Identity::from_seed(&[1; 32]).address();
    let stranger = Arc::new(Identity::from_seed(&[2; 32]));
    let mut impostor = Rogue::connect(member, stranger, &mut client).await;
    honest.connected(member).await;
    assert!(honest.handle.peers()[0].compat);

    let handle = honest.handle.clone();
    tokio::spawn(async move { handle.send_to(member, "first secret").await });
    honest.stats(|stats| stats.messages_sent == 1).await;
    honest.handle.send("to all").await.unwrap();
    while !impostor.frames.iter().any(|frame| is_text(frame, "to all")) {
        impostor.read().await;
    }

    let mut member = Rogue::join(1, &mut client).await;
    honest.disconnected(member.address()).await;
    honest.connected(member.address()).await;
    assert!(
        !honest.handle.peers()[0].compat,
        "the member has taken over"
    );
    let (handle, to) = (honest.handle.clone(), member.address());
    tokio::spawn(async move { handle.send_to_v1(to, "second secret").await });
    let is_direct = |frame: &Vec<u8>| {
        matches!(Frame::decode(frame), Ok(Frame::Direct(_))) && is_text(frame, "second secret")
    };
    while !member.frames.iter().any(is_direct) {
        member.read().await;
    }
    while impostor.hears().await.is_some() {}
    assert!(!impostor.frames.iter().any(|frame| is_text(frame, "secret")));
}

/// Its messages have to be certified, which takes longer than anything else.
#[tokio::test(flavor = "multi_thread")]
async fn a_neighbour_of_easypeers_1_gets_the_last_words_of_a_peer_that_leaves() {
    let tracker = Tracker::bind().await;
    let mut honest = Honest::with(&tracker, |options| options.compat = true).await;
    let mut client = tracker.accept().await;
    let (address, keys) = (PeerId::new([7; 20]), Identity::from_seed(&[2; 32]));
    let mut old = Rogue::connect(address, Arc::new(keys), &mut client).await;
    honest.connected(address).await;
    honest.handle.send("first words").await.unwrap();
    while !old.frames.iter().any(|frame| is_text(frame, "first words")) {
        old.read().await;
    }
    honest.handle.send("last words").await.unwrap();
    honest.handle.close().await;
    while old.hears().await.is_some() {}
    assert!(old.frames.iter().any(|frame| is_text(frame, "last words")));
}
