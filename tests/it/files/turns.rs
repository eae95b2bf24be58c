//! `peer send` and `peer receive` with other members in their topic, such as a second receiver.

use std::future::ready;

use e2e::{TempDir, TestServer};
use easypeers::{Easypeers, Event, PeerId};
use serde_json::Value;

use super::programs::{fails, receive, send, succeed};
use crate::mesh::options;

/// A member of the code's topic, and the address of the sender.
async fn join(server: &TestServer, code: &str) -> (Easypeers, PeerId) {
    let ((number, words), mut options) = (code.split_once('-').unwrap(), options(server));
    options.password = Some(words.to_owned());
    let topic = format!("easypeers-send-{number}");
    let peer = Easypeers::join(&topic, options).await.unwrap();
    let sender = || {
        peer.members()
            .into_iter()
            .find(|member| member.profile["send"] == 1)
    };
    e2e::until("the sender", || ready(sender().is_some())).await;
    let address = sender().unwrap().address;
    (peer, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_receiver_finishes_and_the_second_is_told_why_not() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (mut sender, code) = send(&server, &[&from.write("a", "1")]).await;
    let (first, address) = join(&server, &code).await;
    let mut events = first.events();
    first.request::<_, Value>(address, "get", &0).await.unwrap();
    let second = receive(&server, &code, &to, &[]);
    second.note("another receiver is fetching").await;
    fails(second, 1, "busy").await;
    let offer = loop {
        if let Some(Event::File(offer)) = e2e::within("the offer", events.next()).await {
            break offer;
        }
    };
    offer.accept(to.root()).done().await.unwrap();
    let _ = first.request::<_, Value>(address, "done", &0).await;
    first.close().await;
    assert_eq!(sender.ended().await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_is_gone_leaves_the_offer_to_the_next() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (sender, code) = send(&server, &[&from.write("a", "1")]).await;
    let (first, address) = join(&server, &code).await;
    first
        .request::<_, Value>(address, "start", &Value::Null)
        .await
        .unwrap();
    first.leave().await;
    succeed([receive(&server, &code, &to, &[]), sender]).await;
}
