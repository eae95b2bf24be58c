//! Trackers that the application has switched off.

use std::time::Duration;

use easypeers_proto::InfoHash;

use super::{Honest, TEST_TIMEOUT, Tracker};
use crate::IceServers;

/// Waits until the tracker is not used, for this reason.
async fn rests(peer: &Honest) {
    let wait = async {
        while peer.handle.trackers()[0].trouble.as_deref() != Some("switched off here") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let waited = tokio::time::timeout(TEST_TIMEOUT, wait).await;
    assert!(waited.is_ok(), "{:?}", peer.handle.trackers());
}

/// Who does not want to be seen there does not want it under another name either.
#[tokio::test(flavor = "multi_thread")]
async fn trackers_stay_switched_off_in_another_swarm() {
    let tracker = Tracker::bind().await;
    let peer = Honest::with(&tracker, |options| options.ice_servers = IceServers::Auto);
    let (peer, _client) = tokio::join!(peer, tracker.accept_naming("[]"));
    peer.handle.use_trackers(false).await.unwrap();
    rests(&peer).await;
    let other = InfoHash::of_topic("another");
    peer.handle.set_identifier(other).await.unwrap();
    // This is answered there.
    peer.handle.set_max_peers(5).await.unwrap();
    rests(&peer).await;
    assert!(!tracker.is_visited(), "not even for STUN servers");
}
