//! Removals in a cluster, and what happens to them when a node or the Redis fails.

use e2e::{TestServer, until};

use super::backend::{
    Backend, connect, is_dismissed, is_refused, is_told, is_undisturbed, link, now, post, remove,
};
use crate::cluster::redis::Redis;
use crate::fallback::end::paired;

/// A node that has read the removals.
pub(super) async fn node(backend: &Backend, url: &str) -> TestServer {
    let node = backend
        .tracker(|settings| settings.cluster_url = Some(url.into()))
        .await;
    node.metric_becomes("removals_unknown", 0.0).await;
    node
}

#[tokio::test]
async fn a_removal_reaches_every_node_and_one_that_starts_later() {
    needs::program!("redis-server");
    let (backend, redis) = (Backend::new(1), Redis::start(&[]));
    for url in [redis.url(), "memory://removals".to_owned()] {
        let (a, b) = (node(&backend, &url).await, node(&backend, &url).await);
        for node in [&a, &b] {
            node.metric_becomes("fallback_other_nodes", 1.0).await;
        }
        let at = now().await;
        let [anna, ben] = ["anna", "ben"].map(|user| backend.token(user, 1, at));
        let (mut removed, mut other) = (connect(&b, &anna).await, connect(&b, &ben).await);
        // Each node owns some of these names.
        let mut links = Vec::new();
        for name in 0..16 {
            links.push(paired(link(&b, name, &anna).await, link(&a, name, &ben).await).await);
        }
        let mut all = vec![backend.removal("anna", Some(1), at)];
        remove(a.address(), &all[0]).await;
        is_told(&mut removed, &all).await;
        is_dismissed(removed).await;
        for [own, partner] in links {
            assert_eq!(
                (partner.close_code().await, own.close_code().await),
                (1000, 1008)
            );
        }
        // They are more than a node reads at a time.
        for (user, node) in (0..520).zip([&a, &b].into_iter().cycle()) {
            all.push(backend.removal(&user.to_string(), None, at + 30_000));
            remove(node.address(), all.last().unwrap()).await;
        }
        is_told(&mut other, &all).await;
        let later = node(&backend, &url).await;
        for node in [&a, &b, &later] {
            is_refused(node, &anna, "has been removed").await;
        }
        is_told(&mut connect(&later, &ben).await, &all).await;
    }
}

/// Nodes are upgraded one at a time, so both releases read and write the same log.
#[tokio::test]
async fn the_log_in_redis_has_the_format_of_release_0_1_5() {
    needs::program!("redis-server");
    let (backend, redis) = (Backend::new(1), Redis::start(&[]));
    let at = now().await;
    let [anna, ben] = ["anna", "ben"].map(|user| backend.removal(user, None, at));
    redis.ask(&["XADD", "ep:removals", "*", "loss", "0"]);
    redis.ask(&["XADD", "ep:removals", "*", "removal", &anna]);
    let node = node(&backend, &redis.url()).await;
    is_refused(&node, &backend.token("anna", 1, at), "has been removed").await;
    remove(node.address(), &ben).await;
    let last = redis.ask(&["XREVRANGE", "ep:removals", "+", "-", "COUNT", "1"]);
    let fields = format!("*2\r\n$7\r\nremoval\r\n${}\r\n{ben}", ben.len());
    assert!(last.contains(&fields), "{last}");
}

#[tokio::test]
async fn a_redis_that_loses_removals_voids_earlier_tokens_and_closes_nobody() {
    needs::program!("redis-server");
    let backend = Backend::new(1);
    for fault in ["flush", "restart", "older snapshot"] {
        let mut redis = Redis::start(&[]);
        let (a, at) = (node(&backend, &redis.url()).await, now().await);
        if fault == "older snapshot" {
            redis.ask(&["SAVE"]);
        }
        let [anna, ben] = ["anna", "ben"].map(|user| backend.token(user, 1, at));
        let (mut client, removal) = (connect(&a, &ben).await, backend.removal("anna", None, at));
        remove(a.address(), &removal).await;
        is_told(&mut client, &[&removal]).await;
        match fault {
            "flush" => drop(redis.ask(&["FLUSHALL"])),
            _ => redis.restart(),
        }
        let log = || redis.ask(&["XRANGE", "ep:removals", "-", "+"]);
        until("it is written back", || async { log().contains(&removal) }).await;
        let b = node(&backend, &redis.url()).await;
        a.metric_becomes("removals_unknown", 0.0).await;
        let list = format!("/ice.json?token={ben}");
        until("it is read", || async { a.get(&list).await.status == 401 }).await;
        for node in [&a, &b] {
            is_refused(node, &anna, "has been removed").await;
            is_refused(node, &ben, "fetch a new pass").await;
            connect(node, &backend.token("ben", 1, now().await)).await;
        }
        is_undisturbed(&mut client).await;
    }
}

#[tokio::test]
async fn a_node_without_its_redis_takes_no_removal_and_only_new_tokens() {
    needs::program!("redis-server");
    let (backend, mut redis) = (Backend::new(1), Redis::start(&[]));
    let (a, at) = (node(&backend, &redis.url()).await, now().await);
    let token = backend.token("ben", 1, at);
    let mut client = connect(&a, &token).await;
    redis.ask(&["SAVE"]);
    redis.kill();
    let b = backend
        .tracker(|settings| settings.cluster_url = Some(redis.url().into()))
        .await;
    for node in [&a, &b] {
        node.metric_becomes("removals_unknown", 1.0).await;
        let (status, refusal) = post(node.address(), &backend.removal("ben", None, at)).await;
        assert_eq!(
            (status, refusal["code"].as_str()),
            (503, Some("unavailable"))
        );
        is_refused(node, &token, "fetch a new pass").await;
        connect(node, &backend.token("ben", 1, now().await)).await;
    }
    redis.restart();
    for node in [&a, &b] {
        node.metric_becomes("removals_unknown", 0.0).await;
        connect(node, &token).await;
    }
    is_undisturbed(&mut client).await;
    redis.ask(&["CONFIG", "SET", "maxmemory", "1"]);
    let removal = backend.removal("ben", None, now().await);
    assert_eq!(post(a.address(), &removal).await.0, 503);
}

#[tokio::test]
async fn a_node_that_may_not_read_removals_stays_in_the_cluster_and_catches_up() {
    needs::program!("redis-server");
    let (backend, redis) = (Backend::new(1), Redis::start(&[]));
    redis.ask(&[
        "ACL", "SETUSER", "b", "on", ">b", "~ep:*", "&ep:*", "+@all", "-@stream",
    ]);
    let url = format!("{}?user=b&pass=b", redis.url());
    let a = node(&backend, &redis.url()).await;
    let b = backend
        .tracker(|settings| settings.cluster_url = Some(url.into()))
        .await;
    b.metric_becomes("cluster_nodes", 2.0).await;
    let at = now().await;
    let mut client = connect(&b, &backend.token("anna", 1, at)).await;
    let removal = backend.removal("anna", None, at);
    remove(a.address(), &removal).await;
    assert_eq!(post(b.address(), &removal).await.0, 503);
    redis.ask(&["ACL", "SETUSER", "b", "+xadd", "+xrange"]);
    is_told(&mut client, &[&removal]).await;
    is_dismissed(client).await;
    assert_eq!(b.metric("cluster_connects_total{result=\"ok\"}").await, 1.0);
}
