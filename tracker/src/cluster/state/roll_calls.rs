//! Finds out whether a swarm is really empty on the other nodes of the cluster, at times when Redis
//! is evicting keys.
//!
//! Each node writes an *entry* to Redis for each of its swarms, with the numbers of peers. Redis
//! counts evictions for the whole server, and does not say whose keys they were. So a node that
//! finds no entries of other nodes for some swarms asks those nodes directly, which is a *roll
//! call*. Each node replies with the swarms that it has written an entry for. The caller reads
//! these swarms again, and if an entry is still missing, Redis has evicted it.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::NodeId;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::{Node, lock};
use crate::cluster::signal::Signal;

/// How long the other nodes have to reply.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

/// The roll calls that wait for replies, by their numbers. Each belongs to a running read of the
/// directory, so there are only a few.
#[derive(Debug, Default)]
pub(crate) struct RollCalls(HashMap<[u8; 8], mpsc::Sender<Vec<InfoHash>>>);

/// Closes a roll call, even if its read is cancelled.
struct Open<'a> {
    node: &'a Node,
    number: [u8; 8],
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        lock(&self.node.roll_calls).0.remove(&self.number);
    }
}

impl Node {
    /// Returns those of `swarms` for which another node says that it has written an entry. If a
    /// node does not reply in time, the counts are marked as possibly too low.
    pub(crate) async fn call_roll(&self, swarms: &[InfoHash]) -> Vec<InfoHash> {
        let others = self.listeners();
        if swarms.is_empty() || others.is_empty() {
            return Vec::new();
        }
        let number = rand::random();
        let (sender, mut replies) = mpsc::channel(others.len());
        lock(&self.roll_calls).0.insert(number, sender);
        let _open = Open { node: self, number };
        let encoded = encode(swarms.iter().copied());
        self.signal(&others, Signal::RollCall(number, &encoded));
        let mut claimed = HashSet::new();
        let all_replies = async {
            for _ in &others {
                claimed.extend(replies.recv().await.unwrap_or_default());
            }
        };
        if timeout(REPLY_TIMEOUT, all_replies).await.is_err() {
            self.doubt_counts();
        }
        let swarms = swarms.iter().copied();
        swarms.filter(|swarm| claimed.contains(swarm)).collect()
    }

    /// Replies to a roll call. The reply leaves out a swarm that no longer `has_peers` here,
    /// because this node may just have removed its entry.
    pub(crate) fn on_roll_call(
        &self,
        from: NodeId,
        number: [u8; 8],
        swarms: &[u8],
        has_peers: impl Fn(InfoHash) -> bool,
    ) {
        let has_entry = |swarm: &InfoHash| has_peers(*swarm) && lock(&self.written).contains(swarm);
        let written = encode(decode(swarms).filter(has_entry));
        self.signal(&[from], Signal::RollReply(number, &written));
    }

    pub(crate) fn on_roll_reply(&self, number: [u8; 8], swarms: &[u8]) {
        if let Some(replies) = lock(&self.roll_calls).0.get(&number) {
            // The queue has room for one reply of each node.
            let _ = replies.try_send(decode(swarms).collect());
        }
    }
}

fn encode(swarms: impl Iterator<Item = InfoHash>) -> Vec<u8> {
    swarms.flat_map(|swarm| *swarm.as_bytes()).collect()
}

fn decode(swarms: &[u8]) -> impl Iterator<Item = InfoHash> {
    let (swarms, _) = swarms.as_chunks();
    swarms.iter().map(|swarm| InfoHash::new(*swarm))
}
