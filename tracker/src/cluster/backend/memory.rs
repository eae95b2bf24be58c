//! An in-memory stand-in for Redis, so that tests can run a cluster of trackers in one process.
//!
//! It implements the engine. Trackers with the same URL `memory://NAME` share one engine. It never
//! fails, and entries of swarms never expire.
//!
//! `cluster::model` documents the traits that are implemented here.

use std::collections::HashMap;
use std::fmt;
use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::{Counts, NodeId, NodeStatus};

use crate::clock::Clock;
use crate::cluster::model::{
    Deliver, Engine, Exchanged, FallbackView, Heartbeat, LOG_PAGE_ENTRIES, Later, LogEntry, LogId,
    LogPage, Losses, Relay, Write,
};

/// The engines by name. Each is dropped when no tracker uses it any more.
static BUSES: Mutex<Option<HashMap<String, Weak<Memory>>>> = Mutex::new(None);

/// Returns the engine with this name, and creates it if there is none.
pub(crate) fn bus(name: &str) -> Arc<dyn Engine> {
    let mut buses = BUSES.lock().unwrap_or_else(PoisonError::into_inner);
    let buses = buses.get_or_insert_default();
    buses.retain(|_, bus| bus.strong_count() > 0);
    if let Some(bus) = buses.get(name).and_then(Weak::upgrade) {
        return Arc::new(Handle(bus));
    }
    let bus = Arc::new(Memory {
        clock: Clock::start(),
        state: Mutex::default(),
    });
    buses.insert(name.to_owned(), Arc::downgrade(&bus));
    Arc::new(Handle(bus))
}

struct Memory {
    clock: Clock,
    state: Mutex<State>,
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memory").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct State {
    /// The status of each node, and the time in milliseconds at which it expires.
    nodes: HashMap<NodeId, (NodeStatus, u64)>,
    /// The callback that receives each connected node's messages.
    inboxes: HashMap<NodeId, Deliver>,
    /// The cluster's id for the WebSocket fallback. The first node to propose one sets it.
    fallback_name: Option<[u8; 8]>,
    /// Where each node accepts fallback links from other nodes.
    fallback_entries: HashMap<NodeId, Vec<u8>>,
    swarms: HashMap<InfoHash, HashMap<NodeId, Counts>>,
    /// The log of users whose tokens were revoked.
    removals: Vec<(LogId, LogEntry)>,
}

impl Memory {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Handle(Arc<Memory>);

impl Engine for Handle {
    fn connect(&self, node: NodeId, deliver: Deliver) -> Later<'_, Arc<dyn Relay>> {
        self.0.state().inboxes.insert(node, deliver);
        let bus = Arc::clone(&self.0);
        let relay: Arc<dyn Relay> = Arc::new(Connected { bus, node });
        Box::pin(ready(Ok(relay)))
    }
}

/// One node's connection to the engine. `Relay` is the trait for that, and unrelated to TURN.
#[derive(Debug)]
struct Connected {
    bus: Arc<Memory>,
    node: NodeId,
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.bus.state().inboxes.remove(&self.node);
    }
}

impl Relay for Connected {
    fn heartbeat(&self, status: NodeStatus, ttl: Duration) -> Later<'_, Heartbeat> {
        let now_ms = self.bus.clock.now_ms();
        let until = now_ms + ttl.as_millis() as u64;
        let before = self.bus.state().nodes.insert(self.node, (status, until));
        Box::pin(ready(Ok(Heartbeat {
            lease_was_valid: before.is_some_and(|(_, until)| until > now_ms),
            stored: true,
            now_s: now_ms / 1000,
            losses: Losses::default(),
        })))
    }

    fn nodes(&self) -> Later<'_, (Vec<(NodeId, NodeStatus)>, usize)> {
        let now_ms = self.bus.clock.now_ms();
        let mut state = self.bus.state();
        state.nodes.retain(|_, (_, until)| *until > now_ms);
        let nodes = state.nodes.iter();
        let nodes = nodes.map(|(node, (status, _))| (*node, *status)).collect();
        Box::pin(ready(Ok((nodes, 0))))
    }

    fn exchange<'a>(
        &'a self,
        writes: &'a [Write],
        reads: &'a [InfoHash],
        _keep: Duration,
    ) -> Later<'a, Exchanged> {
        let mut state = self.bus.state();
        for write in writes {
            let swarm = state.swarms.entry(write.info_hash).or_default();
            match write.counts {
                Some(counts) => swarm.insert(write.node, counts),
                None => swarm.remove(&write.node),
            };
            if swarm.is_empty() {
                state.swarms.remove(&write.info_hash);
            }
        }
        let read = |info_hash| {
            let swarm = state.swarms.get(info_hash).into_iter().flatten();
            Some(swarm.map(|(node, counts)| (*node, *counts)).collect())
        };
        let exchanged = Exchanged {
            views: reads.iter().map(read).collect(),
            ..Exchanged::default()
        };
        Box::pin(ready(Ok(exchanged)))
    }

    fn publish<'a>(&'a self, frames: &'a [(NodeId, Arc<[u8]>)]) -> Later<'a, Vec<usize>> {
        let deliver = |(node, bytes): &(NodeId, Arc<[u8]>)| {
            let inbox = self.bus.state().inboxes.get(node).cloned();
            inbox.map_or(0, |deliver| {
                deliver(bytes);
                1
            })
        };
        let receivers = frames.iter().map(deliver).collect();
        Box::pin(ready(Ok(receivers)))
    }

    fn share_fallback<'a>(
        &'a self,
        name: [u8; 8],
        entry: Option<&'a str>,
        others: &'a [NodeId],
        _ttl: Duration,
    ) -> Later<'a, FallbackView> {
        let mut state = self.bus.state();
        let name = Some(*state.fallback_name.get_or_insert(name));
        if let Some(entry) = entry {
            state.fallback_entries.insert(self.node, entry.into());
        }
        let read = |node: &NodeId| Some((*node, state.fallback_entries.get(node)?.clone()));
        let entries = others.iter().filter_map(read).collect();
        Box::pin(ready(Ok(FallbackView { name, entries })))
    }

    fn read_removals(&self, from: LogId) -> Later<'_, LogPage> {
        let log = &self.bus.state().removals;
        let page = log
            .iter()
            .skip_while(|(id, _)| *id < from)
            .take(LOG_PAGE_ENTRIES);
        Box::pin(ready(Ok((
            page.cloned().collect(),
            self.bus.clock.now_ms(),
        ))))
    }

    fn append_removals<'a>(&'a self, entries: &'a [LogEntry], oldest_ms: u64) -> Later<'a, ()> {
        let log = &mut self.bus.state().removals;
        for entry in entries {
            let number = log.last().map_or(0, |((_, number), _)| number + 1);
            log.push(((self.bus.clock.now_ms(), number), entry.clone()));
        }
        log.retain(|((at_ms, _), _)| *at_ms >= oldest_ms);
        Box::pin(ready(Ok(())))
    }

    fn leave(&self) -> Later<'_, ()> {
        self.bus.state().nodes.remove(&self.node);
        Box::pin(ready(Ok(())))
    }

    fn lost(&self) -> Later<'_, ()> {
        Box::pin(pending())
    }
}
