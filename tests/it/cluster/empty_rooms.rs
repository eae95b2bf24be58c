//! A node says that a room is empty only when it knows that.

use e2e::{Announce, Client, hash, peer, until};
use easypeers_proto::tracker::starting;
use rustix::process::Signal;

use super::redis::{Redis, are_together};

fn announce(swarm: u32, number: u32) -> Announce {
    Announce::new(hash(swarm), peer(number))
}

/// Whether the node warns that its counts may lack peers.
async fn is_in_doubt(client: &mut Client, swarm: u32) -> bool {
    let mut text = announce(swarm, 1).text();
    starting::ask(&mut text);
    client.send(text).await;
    starting::read(&client.next_text().await).is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_response_counts_the_peers_of_other_nodes() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let (a, b) = (redis.node(&[]), redis.node(&[]));
    are_together(&[&a, &b]).await;
    for swarm in 0..30 {
        let (mut anna, mut ben) = (a.client().await, b.client().await);
        if swarm % 2 == 0 {
            // A visit leaves the second node with a view that is fresh and empty.
            ben.announce(&announce(swarm, 3)).await;
            ben.announce(&announce(swarm, 3).event("stopped")).await;
        }
        anna.announce(&announce(swarm, 1)).await;
        assert_eq!(ben.announce(&announce(swarm, 2)).await, (0, 2));
    }
    for swarm in 100..200 {
        let (mut anna, mut ben) = (a.client().await, b.client().await);
        let (first, second) = (announce(swarm, 1), announce(swarm, 2));
        let (one, other) = tokio::join!(anna.announce(&first), ben.announce(&second));
        assert_eq!(one.max(other), (0, 2), "neither has learned of the other");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_redis_hangs_responds_and_warns_only_clients_that_ask() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let node = redis.node(&[]);
    are_together(&[&node]).await;
    let is_sure = || async { !is_in_doubt(&mut node.client().await, 1).await };
    until("the node has started", is_sure).await;
    redis.signal(Signal::STOP);
    assert!(is_in_doubt(&mut node.client().await, 2).await);
    let mut foreign = node.client().await;
    foreign.send(announce(3, 1).text()).await;
    let response = foreign.next_text().await;
    assert!(
        response.contains("\"incomplete\":1") && !response.contains("starting"),
        "{response}"
    );
    until("the node serves by itself", is_sure).await;
}
