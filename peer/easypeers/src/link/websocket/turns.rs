//! Decides which fallback link opens its WebSocket next.
//!
//! A browser opens only one WebSocket to a host at a time (RFC 6455, section 4.1). After a network
//! change, all links of all rooms reconnect at once. In the browser's own queue they would time
//! out, and the last room would get no link for many seconds. They therefore wait here, where rooms
//! are served round robin. One link is enough to keep a member in its room.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use easypeers_proto::InfoHash;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::model::TrackerUrl;
use crate::socket::opens_one_at_a_time;

/// A tracker's host name, and a room unless the queue is for all rooms.
type Key = (String, Option<InfoHash>);

thread_local! {
    /// The queues that are in use.
    static QUEUES: RefCell<Vec<(Key, Weak<Semaphore>)>> = const { RefCell::new(Vec::new()) };
}

fn queue(key: Key) -> Arc<Semaphore> {
    QUEUES.with_borrow_mut(|queues| {
        queues.retain(|(_, queue)| queue.strong_count() > 0);
        let known = queues.iter().find(|(other, _)| *other == key);
        known
            .and_then(|(_, turns)| turns.upgrade())
            .unwrap_or_else(|| {
                let queue = Arc::new(Semaphore::new(1));
                queues.push((key, Arc::downgrade(&queue)));
                queue
            })
    })
}

/// Waits for a turn, which lasts until the result is dropped.
pub(super) async fn take(url: &TrackerUrl, room: InfoHash) -> Vec<OwnedSemaphorePermit> {
    let mut turn = Vec::new();
    if opens_one_at_a_time(url) {
        // A link first waits in its room's queue, so each room has at most one link in the shared
        // queue.
        for room in [Some(room), None] {
            let queue = queue((url.host().to_owned(), room));
            turn.extend(queue.acquire_owned().await);
        }
    }
    turn
}
