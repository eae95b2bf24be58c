//! Responses to announces that wait until their swarm's counts have been read from the cluster's
//! Redis.
//!
//! If they were sent at once, they could report a room as empty although it has members on other
//! nodes.
//!
//! The caller takes a response out when its swarm has been read, or when it has waited too long.

use std::collections::HashMap;

use easypeers_proto::InfoHash;
use easypeers_proto::tracker::extensions::AnnounceExtensions;

/// The most responses that may wait. Further ones are sent at once, with counts that are marked as
/// possibly too low.
const MAX_RESPONSES: usize = 50_000;

/// Everything that is needed to send a response, except for the counts of other nodes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Response {
    /// The id of the connection that gets the response.
    pub(crate) connection: u64,
    pub(crate) info_hash: InfoHash,
    /// The swarm's key in Redis. It differs from the infohash with `--nearby only`.
    pub(crate) key: InfoHash,
    /// Seconds until the client should announce again.
    pub(crate) interval: u32,
    /// Seeders and leechers on this node.
    pub(crate) counts: (u32, u32),
    /// The extensions that the client has asked for.
    pub(crate) asked: AnnounceExtensions,
    /// Whether the client has just asked to be told of changes to stored documents. Its first such
    /// notice must follow the response.
    pub(crate) is_new_follower: bool,
}

#[derive(Debug)]
struct Held {
    response: Response,
    /// The response's position in the order of arrival. Only a read that begins after the response
    /// was held is recent enough for it.
    number: u64,
    since_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct HeldResponses {
    by_swarm: HashMap<InfoHash, Vec<Held>>,
    count: usize,
    next_number: u64,
}

impl HeldResponses {
    /// Holds a response. Returns `false` if too many are waiting.
    pub(crate) fn hold(&mut self, response: Response, now_ms: u64) -> bool {
        if self.count == MAX_RESPONSES {
            return false;
        }
        self.by_swarm.entry(response.key).or_default().push(Held {
            response,
            number: self.next_number,
            since_ms: now_ms,
        });
        self.count += 1;
        self.next_number += 1;
        true
    }

    pub(crate) fn has(&self, info_hash: &InfoHash) -> bool {
        self.by_swarm.contains_key(info_hash)
    }

    /// The number that the next response will get. A read notes it before it begins, and later
    /// passes it to [`take_read`](Self::take_read).
    pub(crate) const fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Takes the responses that were held before a read of this swarm began. `info_hash` is the
    /// swarm's `key`, and `before` is what `next_number` returned at that time.
    pub(crate) fn take_read(&mut self, info_hash: &InfoHash, before: u64) -> Vec<Response> {
        let Some(mut held) = self.by_swarm.remove(info_hash) else {
            return Vec::new();
        };
        let later = held.split_off(held.partition_point(|held| held.number < before));
        if !later.is_empty() {
            self.by_swarm.insert(*info_hash, later);
        }
        self.count -= held.len();
        held.into_iter().map(|held| held.response).collect()
    }

    /// Takes the responses that were held before this time.
    pub(crate) fn take_overdue(&mut self, before_ms: u64) -> Vec<Response> {
        let mut overdue = Vec::new();
        self.by_swarm.retain(|_, held| {
            let old = held.extract_if(.., |held| held.since_ms < before_ms);
            overdue.extend(old.map(|waiting| waiting.response));
            !held.is_empty()
        });
        self.count -= overdue.len();
        overdue
    }
}
