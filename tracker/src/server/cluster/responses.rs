//! Sends the responses to announces that were held back until the cluster's Redis had said how many
//! peers the swarm has on other nodes.
//!
//! An *announce* is a peer's request to join or stay in a swarm, and its response has the swarm's
//! size. If Redis is too slow, the response is sent with cached counts, and is marked as possibly
//! too low.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::state::held_responses::Response;
use crate::cluster::state::{Node, lock};
use crate::session::state::TrackerState;

/// How long a response waits for a Redis that does not answer, in milliseconds.
const READ_TIMEOUT_MS: u64 = 750;

/// How often the waiting responses are checked for that timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Sends responses, with the other nodes' counts as they are cached now.
pub(super) fn send(state: &TrackerState, node: &Node, responses: Vec<Response>) {
    let now_ms = state.clock.now_ms();
    for response in responses {
        let connection = state
            .connections
            .get(&response.connection)
            .map(|connection| Arc::clone(&connection));
        if let Some(connection) = connection {
            let elsewhere = node.others(&response.key, now_ms).counts();
            state.respond(&connection, response, elsewhere, now_ms);
        }
    }
}

/// Sends the responses that have waited too long for Redis, with the cached counts. This task runs
/// whether or not the node is connected.
pub(super) async fn send_overdue(state: Arc<TrackerState>, node: Arc<Node>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let before_ms = state.clock.now_ms().saturating_sub(READ_TIMEOUT_MS);
        let overdue = lock(&node.held_responses).take_overdue(before_ms);
        if !overdue.is_empty() {
            node.doubt_counts();
            send(&state, &node, overdue);
        }
    }
}
