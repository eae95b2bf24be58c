//! A backend asks which users are in a room, at one tracker and in a cluster.

use e2e::{Announce, Client, TestServer, hash, peer, until};
use serde_json::{Value, json};

use super::backend::{Backend, connect, is_told, now, post_to, remove};
use super::cluster::node;
use crate::cluster::redis::Redis;

fn query(room: u32, at_ms: u64) -> Value {
    let infohash = hash(room).to_string();
    json!({"aud": "easypeers-members", "iat": at_ms as f64 / 1e3, "infohash": infohash})
}

async fn ask(backend: &Backend, server: &TestServer) -> (u16, Value) {
    let jwt = backend.sign(&query(1, now().await));
    post_to(server.address(), "members", &jwt).await
}

async fn assert_lists(backend: &Backend, server: &TestServer, users: &[&str]) {
    assert_eq!(ask(backend, server).await, (200, json!({"members": users})));
}

async fn enter(backend: &Backend, server: &TestServer, user: &str, room: u32, id: u32) -> Client {
    let mut client = connect(server, &backend.token(user, room, now().await)).await;
    client.announce(&Announce::new(hash(room), peer(id))).await;
    client
}

async fn say_goodbye(client: &mut Client, id: u32) {
    let stop = Announce::new(hash(1), peer(id)).event("stopped");
    client.announce(&stop).await;
}

#[tokio::test]
async fn a_user_is_listed_until_its_last_goodbye_or_its_removal() {
    let backend = Backend::new(1);
    let server = backend.tracker(|_| {}).await;
    assert_lists(&backend, &server, &[]).await;
    let phone = enter(&backend, &server, "ben", 1, 1).await;
    server.metric_becomes("connections", 1.0).await;
    drop(phone);
    server.metric_becomes("connections", 0.0).await;
    let mut first = enter(&backend, &server, "anna", 1, 2).await;
    let mut second = enter(&backend, &server, "anna", 1, 3).await;
    let _elsewhere = enter(&backend, &server, "chloe", 2, 4).await;
    assert_lists(&backend, &server, &["anna", "ben"]).await;

    say_goodbye(&mut first, 2).await;
    // This is not Anna's peer.
    say_goodbye(&mut first, 1).await;
    assert_lists(&backend, &server, &["anna", "ben"]).await;
    say_goodbye(&mut second, 3).await;
    assert_lists(&backend, &server, &["ben"]).await;

    let removal = backend.removal("ben", None, now().await);
    remove(server.address(), &removal).await;
    assert_lists(&backend, &server, &[]).await;
    let mut again = connect(&server, &backend.token("ben", 1, now().await)).await;
    is_told(&mut again, &[removal]).await;
    again.announce(&Announce::new(hash(1), peer(5))).await;
    assert_lists(&backend, &server, &["ben"]).await;
}

#[tokio::test]
async fn only_a_recent_query_of_the_backend_gets_the_list() {
    let (backend, at) = (Backend::new(1), now().await);
    let server = backend.tracker(|_| {}).await;
    let _anna = enter(&backend, &server, "anna", 1, 1).await;
    let no_room = json!({"aud": "easypeers-members", "iat": at / 1000});
    for (jwt, expected, text) in [
        (String::new(), 400, "must be an EdDSA JWT"),
        (backend.sign(&no_room), 400, "infohash"),
        (backend.token("anna", 1, at), 400, "aud"),
        // Members get to see removals.
        (backend.removal("ben", Some(1), at), 400, "aud"),
        (backend.sign(&query(1, at - 61_000)), 401, "a minute off"),
        (Backend::new(2).sign(&query(1, at)), 401, "signature"),
    ] {
        let (status, refusal) = post_to(server.address(), "members", &jwt).await;
        assert_eq!(
            (status, &refusal["code"]),
            (expected, &json!("tracker_refused"))
        );
        assert!(
            refusal["message"].as_str().unwrap().contains(text),
            "{refusal}"
        );
    }
    let (status, _) = ask(&backend, &TestServer::start().await).await;
    assert_eq!(status, 401, "a tracker without a key");
}

#[tokio::test]
async fn every_node_lists_the_users_of_the_whole_cluster_or_nobody() {
    needs::program!("redis-server");
    let (backend, mut redis) = (Backend::new(1), Redis::start(&[]));
    let (a, b) = (
        node(&backend, &redis.url()).await,
        node(&backend, &redis.url()).await,
    );
    for node in [&a, &b] {
        node.metric_becomes("cluster_nodes", 2.0).await;
    }
    drop(enter(&backend, &a, "ben", 1, 1).await);
    a.metric_becomes("connections", 0.0).await;
    let _anna = enter(&backend, &b, "anna", 1, 2).await;
    for node in [&a, &b] {
        assert_lists(&backend, node, &["anna", "ben"]).await;
    }

    // Ben's phone returns at the other node, and leaves from there.
    say_goodbye(&mut enter(&backend, &b, "ben", 1, 1).await, 1).await;
    assert_lists(&backend, &b, &["anna"]).await;
    assert_lists(&backend, &a, &["anna"]).await;

    redis.kill();
    let (status, refusal) = ask(&backend, &a).await;
    assert_eq!((status, &refusal["code"]), (503, &json!("unavailable")));
    redis.restart();
    until("the list is whole again", || async {
        let answer = ask(&backend, &a).await;
        assert!(
            answer.0 == 503 || answer.1 == json!({"members": ["anna"]}),
            "{answer:?}"
        );
        answer.0 == 200
    })
    .await;
}
