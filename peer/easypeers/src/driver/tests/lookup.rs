//! Signed lookups, with a neighbour that answers no WHO.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Content, Envelope, Kind};
use easypeers_proto::wire::frame::Frame;

use super::rogue::{NOW, Rogue};
use super::{Honest, Tracker};
use crate::Data;

/// Reads until such a frame has arrived.
async fn receives(rogue: &mut Rogue, wanted: impl Fn(Frame) -> bool) {
    while !(rogue.frames.iter()).any(|frame| wanted(Frame::decode(frame).unwrap())) {
        rogue.read().await;
    }
}

fn is_lookup_for(peer: PeerId, frame: Frame) -> bool {
    let Frame::Gossip(gossip) = frame else {
        return false;
    };
    let envelope = Envelope::decode(&gossip.envelope).unwrap();
    envelope.verify().unwrap();
    envelope.draft().kind == Kind::Lookup && envelope.draft().payload == peer.as_bytes()
}

#[tokio::test]
async fn a_peer_finds_members_and_is_found_by_signed_lookups() {
    let tracker = Tracker::bind().await;
    let mut honest = Honest::join(&tracker).await;
    let mut client = tracker.accept().await;
    let mut rogue = Rogue::join(1, &mut client).await;
    honest.connected(rogue.address()).await;

    let peer = honest.handle.address();
    let question = rogue.sign(Kind::Lookup, Content::Binary, peer.as_bytes(), NOW);
    rogue.gossip(&question).await;
    receives(&mut rogue, |frame| is_lookup_for(peer, frame)).await;

    // From here on, it speaks for a member behind it.
    rogue.identity = Arc::new(Identity::from_seed(&[2; 32]));
    let far = rogue.address();
    let answers = async {
        receives(&mut rogue, |frame| is_lookup_for(far, frame)).await;
        let answer = rogue.sign(Kind::Lookup, Content::Binary, far.as_bytes(), NOW);
        rogue.gossip(&answer).await;
        let is_routed =
            |frame| matches!(frame, Frame::Route(route) if route.sealed.to == far && !route.flood);
        receives(&mut rogue, is_routed).await;
    };
    tokio::select! {
        receipt = honest.handle.send_to(far, "hello") => panic!("{receipt:?}"),
        () = answers => {}
    }

    rogue.gossip(&rogue.envelope("first", NOW)).await;
    assert_eq!(honest.message().await.data, Data::Text("first".into()));
}
