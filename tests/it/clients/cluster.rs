//! The other protocols across nodes, over a real Redis.

use e2e::Client;
use serde_json::json;

use super::{close, holder, login, next, offer, open, ping, publish, subscriber};
use crate::binary::process::Tracker;
use crate::cluster::redis::{Redis, are_together, metric_becomes};

async fn two_nodes(redis: &Redis) -> (Tracker, Tracker) {
    let (a, b) = (redis.node(&[]), redis.node(&[]));
    are_together(&[&a, &b]).await;
    (a, b)
}

/// Reads until a message with this `data`. Greetings may come twice.
async fn hears(client: &mut Client, data: &str) {
    while next(client).await["data"] != data {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_cross_nodes_in_order() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let (a, b) = two_nodes(&redis).await;
    let mut ann = holder(a.address(), "ann").await;
    ann.send(offer("nobody", 0)).await;
    ann.send(offer("bob", 0)).await;
    let mut bob = holder(b.address(), "bob").await;
    let mut publisher = open(a.address(), "/y-webrtc").await;
    let mut listener = subscriber(b.address(), &["room"]).await;
    for number in 0..100 {
        ann.send(offer("bob", number + 1)).await;
        publisher.send(publish("room", number)).await;
    }
    for number in 0..100 {
        assert_eq!(next(&mut bob).await["payload"], number);
        assert_eq!(next(&mut listener).await["data"], number);
    }
    ping(&mut listener).await;
    let expired = json!({"type": "EXPIRE", "src": "nobody", "dst": "ann"});
    assert_eq!(next(&mut ann).await, expired);
    bob.send(r#"{"type":"LEAVE","dst":"ann"}"#).await;
    assert_eq!(next(&mut ann).await["type"], "LEAVE");

    let mut here = open(a.address(), "/trystero").await;
    here.send(r#"{"type":"subscribe","topic":"room"}"#).await;
    metric_becomes(&a, "topics", 1.0).await;
    let mut there = open(b.address(), "/trystero").await;
    there
        .send(r#"{"type":"publish","topic":"room","payload":null}"#)
        .await;
    assert_eq!(here.next_text().await, r#"{"topic":"room","payload":null}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_id_has_one_holder_in_the_cluster() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let (a, b) = two_nodes(&redis).await;
    let mut ann = holder(a.address(), "ann").await;
    let mut other = open(b.address(), &login("peerjs", "ann", "guess")).await;
    other.try_send(offer("ann", "forged").into()).await;
    assert_eq!(next(&mut other).await["type"], "ID-TAKEN");

    // What it sends before OPEN is not lost.
    let mut moved = open(b.address(), &login("peerjs", "ann", "secret")).await;
    moved.send(offer("ann", 1)).await;
    assert_eq!(close(&mut ann).await.0, 1008);
    assert_eq!(next(&mut moved).await["type"], "OPEN");
    assert_eq!(next(&mut moved).await["payload"], 1);

    for round in 0..20 {
        let [here, there] = ["one", "two"].map(|token| login("peerjs", &round.to_string(), token));
        let (mut one, mut two) = tokio::join!(open(a.address(), &here), open(b.address(), &there));
        let mut types = [one.next_text().await, two.next_text().await];
        types.sort();
        assert!(
            types[0].contains("ID-TAKEN") && types[1].contains("OPEN"),
            "{types:?}"
        );
    }

    b.kill();
    let mut heir = open(a.address(), &login("peerjs", "ann", "guess")).await;
    assert_eq!(next(&mut heir).await["type"], "OPEN");
    let c = redis.node(&[]);
    metric_becomes(&a, "cluster_nodes", 2.0).await;
    metric_becomes(&c, "cluster_up", 1.0).await;
    holder(c.address(), "bob").await.send(offer("ann", 2)).await;
    assert_eq!(next(&mut heir).await["payload"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_joined_while_redis_was_away_meet_when_it_returns() {
    needs::program!("redis-server");
    let mut redis = Redis::start(&[]);
    let (a, b) = two_nodes(&redis).await;
    redis.kill();
    let mut clients = Vec::new();
    for (node, name) in [(&a, "ann"), (&b, "bob")] {
        metric_becomes(node, "cluster_up", 0.0).await;
        let mut client = subscriber(node.address(), &["room"]).await;
        client.send(publish("room", name)).await;
        hears(&mut client, name).await;
        clients.push((client, holder(node.address(), name).await));
    }
    redis.restart();
    let [(one, ann), (two, bob)] = &mut clients[..] else {
        unreachable!()
    };
    // One announce is enough, because its receiver makes the offer.
    tokio::select! {
        () = hears(one, "bob") => {}
        () = hears(two, "ann") => {}
    }
    are_together(&[&a, &b]).await;
    one.send(publish("room", "signal")).await;
    hears(two, "signal").await;
    ann.send(offer("bob", 1)).await;
    assert_eq!(next(bob).await["src"], "ann");
}
