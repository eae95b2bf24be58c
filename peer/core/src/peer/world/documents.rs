//! Simulates the application that runs on each node (peer) of the test network. It has one shared
//! state, `board`, which it may persist in the simulated tracker's store.
//!
//! This file also creates rooms and their members, and has `World::step`, which runs the peers
//! together with the simulated servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::wire::state::Write;
use rand::RngExt;

use super::{Node, TOPIC, World};
use crate::peer::keep::{Job, Keeper, Trouble};
use crate::testing::clocks;

/// The latency of links in a room, and the interval at which [`World::step`] runs the servers.
pub(crate) const STEP: Duration = Duration::from_millis(50);

/// The edit key or the view key of the room.
pub(crate) fn key(can_write: bool) -> Arc<Key> {
    let edit: Key = Key::edit_text(&[1; 32]).parse().unwrap();
    Arc::new(match can_write {
        true => edit,
        false => edit.view_text().parse().unwrap(),
    })
}

/// The keys of the board in the store.
pub(crate) fn document_keys(key: Option<&Arc<Key>>) -> DocumentKeys {
    match key {
        Some(key) => DocumentKeys::with_key(TOPIC, key, Kind::State, "board"),
        None => DocumentKeys::new(TOPIC, None, Kind::State, "board"),
    }
}

impl World {
    /// Creates an empty room. Its members keep member lists, and only the test or the tracker links
    /// them.
    pub(crate) fn room(max_peers: usize, seed: u64) -> Self {
        let mut world = Self::new(0, max_peers, seed);
        world.has_lists = true;
        world.drops_walks = true;
        world.makes_links = false;
        world.latency = Some(STEP);
        world
    }

    /// Adds a member that opens the board, and returns its index. With `keeps`, it persists the
    /// board.
    pub(crate) fn add_member(&mut self, key: Option<Arc<Key>>, keeps: bool, skew_ms: i64) -> usize {
        let (seeds, start) = ((self.rng.random(), self.rng.random()), (self.now, skew_ms));
        let mut node = Node::new(seeds, start, self.max_peers, Duration::ZERO, key.clone());
        let mut documents = node.documents.lock();
        documents.is_open = true;
        documents.is_used = true;
        if keeps {
            let mut keeper = Keeper::new(0, Kind::State, "board", self.rng.random());
            keeper.set_keys(node.topic, document_keys(key.as_ref()));
            documents.keep(keeper);
        }
        drop(documents);
        let at = self.nodes.len();
        node.account.user = at;
        node.account.can_write = key.is_some_and(|key| key.can_write());
        self.nodes.push(node);
        self.require_passes(at);
        at
    }

    /// The application chooses another swarm, and does `then` before its peer has left the old one.
    pub(crate) fn change_swarm(&mut self, at: usize, topic: &str, then: impl FnOnce(&mut Self)) {
        let topic = InfoHash::of_topic(topic);
        let generation = self.nodes[at].documents.lock().move_to(topic);
        then(self);
        self.leave(at);
        let seed = self.rng.random();
        self.nodes[at].rejoin((topic, generation), self.now, self.max_peers, seed);
        self.require_passes(at);
    }

    /// Lets one [`STEP`] pass for the peers, the store and the tracker.
    pub(crate) fn step(&mut self) {
        self.run(STEP);
        for at in self.awake() {
            self.run_backend(at);
            self.keep(at);
        }
        if self.tracker.is_some() {
            self.run_tracker();
        }
    }

    /// Runs the jobs of a node's keeper, as the library's driver would.
    fn keep(&mut self, at: usize) {
        let (now, node) = (clocks(self.now), &mut self.nodes[at]);
        let is_up = self
            .tracker
            .as_ref()
            .is_none_or(|tracker| tracker.started.is_some());
        let mut documents = node.documents.lock();
        let answered = node.post.take_if(|(_, due)| *due <= now.mono);
        if let Some((body, _)) = &answered {
            let answer = match is_up && node.has_access() {
                true => self.store.post(body),
                false => Err(Trouble::unreachable()),
            };
            documents.on_job(0, now.mono, answer);
        }
        if let Some(Job::Post(body, _)) = documents.poll_job(0, now) {
            node.post = Some((body, now.mono + STEP * self.rng.random_range(1..6)));
        }
        drop(documents);
        if answered.is_some() {
            node.wake(self.now);
        }
    }

    /// Writes to a key of the board. An empty value deletes the key. This bypasses the check with
    /// which the library refuses the writes of a read-only member.
    pub(crate) fn set(&mut self, at: usize, key: &str, value: &str) {
        let node = &mut self.nodes[at];
        let write = Write::new(key, node.clocks(self.now).wall_ms, node.me, value);
        node.documents.lock().set("board", write).unwrap();
        node.wake(self.now);
    }

    /// Raises a counter by one with an update that is never run again. It counts as confirmed, like
    /// that of a host which does not know yet that it is cut off.
    pub(crate) fn raise(&mut self, at: usize, key: &str) {
        let node = &mut self.nodes[at];
        let mut documents = node.documents.lock();
        let (old, _) = documents.tables.begin_update("board", key);
        let value = (old.map_or(0u64, |text| text.parse().unwrap()) + 1).to_string();
        let write = Write::new(key, node.clocks(self.now).wall_ms, node.me, &value);
        documents
            .tables
            .finish_update("board", write, true, true)
            .unwrap();
        documents.tables.forget_updates();
        documents.on_written("board");
        drop(documents);
        node.wake(self.now);
    }

    pub(crate) fn get(&self, at: usize, key: &str) -> Option<String> {
        let value = self.nodes[at].documents.lock().tables.get("board", key);
        value.map(|value| value.to_string())
    }

    pub(crate) fn board(&self, at: usize) -> BTreeMap<String, String> {
        let all = self.nodes[at].documents.lock().tables.changes("board", 0);
        let pairs = all.into_iter();
        (pairs.map(|change| (change.key, change.value.unwrap().to_string()))).collect()
    }

    /// Whether the application sees this node as the host, even if its peer has not had a turn
    /// since a sleep.
    pub(crate) fn is_host(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        let standing = node
            .documents
            .lock()
            .standing(node.clocks(self.now).wall_ms);
        standing.is_host && !node.peer.may_be_replaced()
    }

    pub(crate) fn is_current(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        (node.documents.lock()).is_current("board", node.clocks(self.now).wall_ms)
    }

    /// The host as this member sees it.
    pub(crate) fn host(&self, at: usize) -> Option<usize> {
        let host = self.nodes[at].peer.host()?;
        self.nodes.iter().position(|node| node.me == host)
    }
}
