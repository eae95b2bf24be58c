//! Notifies clients when a stored document of their swarm has changed.
//!
//! A client that asks for these notifications is a *follower*. A notification is called a
//! [notice](hints): it only names the documents, and the client then loads them from the store.
//!
//! Sending a notice to all followers of a swarm is one *round*. A swarm gets at most one round a
//! second, and the writes in between are batched for the next one. Within a round, notices are
//! paced, so that the followers of a large swarm do not all hit the store at once.
//!
//! The *store* is the tracker's database of applications' encrypted documents (`--store`). A
//! document is identified by a `Prefix`, the first bytes of its name.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::tracker::hints::{self, Prefix};
use tokio::time::{Instant, sleep, sleep_until};

use super::connection::Connection;
use crate::ws::Data;

/// The least time from the start of one round to the start of the next.
const MIN_ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// A round sends this many notices at once, and then pauses for [`DELAY_PER_NOTICE`] for each of
/// them.
const NOTICES_PER_BATCH: usize = 50;
const DELAY_PER_NOTICE: Duration = Duration::from_millis(1);

/// The most documents that one notice names. If more have changed, the notice says that any
/// document may have.
const MAX_DOCUMENTS_PER_NOTICE: usize = 64;

/// For each swarm, the connections that want notices when the swarm's documents change.
#[derive(Debug, Default)]
pub(crate) struct Followers(Mutex<Swarms>);

#[derive(Debug, Default)]
struct Swarms {
    /// The followers of each swarm, by connection id.
    followers: HashMap<InfoHash, BTreeMap<u64, Arc<Connection>>>,
    /// The documents that have changed since the last round. A swarm has an entry exactly while a
    /// task sends its rounds.
    changed: HashMap<InfoHash, Vec<Prefix>>,
}

impl Followers {
    fn lock(&self) -> MutexGuard<'_, Swarms> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes a connection to the notices of a swarm. Returns false if it was subscribed
    /// already.
    pub(crate) fn add(&self, swarm: InfoHash, connection: &Arc<Connection>) -> bool {
        let mut swarms = self.lock();
        let followers = swarms.followers.entry(swarm).or_default();
        followers
            .insert(connection.id(), Arc::clone(connection))
            .is_none()
    }

    /// A new follower may have missed writes since its last load, so it is told to check all its
    /// documents.
    pub(crate) fn greet(swarm: InfoHash, connection: &Connection) {
        send(connection, &hints::write(&swarm, &[]));
    }

    pub(crate) fn remove(&self, swarm: &InfoHash, connection: &Connection) {
        let mut swarms = self.lock();
        if let Some(followers) = swarms.followers.get_mut(swarm) {
            followers.remove(&connection.id());
            if followers.is_empty() {
                swarms.followers.remove(swarm);
            }
        }
    }

    /// Schedules a notice for a document that was written through this tracker, or through another
    /// node of its cluster.
    pub(crate) fn on_write(self: &Arc<Self>, swarm: InfoHash, document: Prefix) {
        let mut swarms = self.lock();
        if !swarms.followers.contains_key(&swarm) {
            return;
        }
        let changed = swarms.changed.entry(swarm).or_insert_with(|| {
            tokio::spawn(Arc::clone(self).run_rounds(swarm));
            Vec::new()
        });
        if changed.len() <= MAX_DOCUMENTS_PER_NOTICE && !changed.contains(&document) {
            changed.push(document);
        }
    }

    /// Tells all followers to check all their documents. This node calls it after an outage, in
    /// which it may have missed writes through other nodes.
    pub(crate) fn on_gap(self: &Arc<Self>) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            // Wait until the other nodes know that this node is back, and report their writes to
            // it.
            sleep(MIN_ROUND_INTERVAL).await;
            let swarms: Vec<_> = this.lock().followers.keys().copied().collect();
            for swarm in swarms {
                this.tell(swarm, &[]).await;
            }
        });
    }

    /// Sends a swarm's rounds until no document has changed since the last one.
    async fn run_rounds(self: Arc<Self>, swarm: InfoHash) {
        while let Some(mut documents) = self.take_changed(swarm) {
            let next = Instant::now() + MIN_ROUND_INTERVAL;
            if documents.len() > MAX_DOCUMENTS_PER_NOTICE {
                documents.clear();
            }
            self.tell(swarm, &documents).await;
            sleep_until(next).await;
        }
    }

    /// Takes the documents for the next round. If there are none, it removes the swarm's entry and
    /// returns `None`, and the calling task must end.
    fn take_changed(&self, swarm: InfoHash) -> Option<Vec<Prefix>> {
        let mut swarms = self.lock();
        let documents = swarms
            .changed
            .remove(&swarm)
            .filter(|changed| !changed.is_empty())?;
        swarms.changed.insert(swarm, Vec::new());
        Some(documents)
    }

    /// Sends one round. An empty `documents` means that any document may have changed.
    async fn tell(&self, swarm: InfoHash, documents: &[Prefix]) {
        let notice = hints::write(&swarm, documents);
        let followers: Vec<_> = (self.lock().followers.get(&swarm).into_iter())
            .flat_map(|followers| followers.values().cloned())
            .collect();
        for group in followers.chunks(NOTICES_PER_BATCH) {
            for connection in group {
                send(connection, &notice);
            }
            sleep(DELAY_PER_NOTICE * group.len() as u32).await;
        }
    }
}

/// Sends a notice. If the outbox is full, the connection is closed. No change is missed, because
/// the client checks all documents when it reconnects.
fn send(connection: &Connection, notice: &[u8]) {
    let write = |payload: &mut Vec<u8>| payload.extend_from_slice(notice);
    connection.with_frame(Data::Text, write, |frame| {
        if connection.send(frame) {
            connection.metrics().sent_bytes.inc_by(frame.len() as u64);
        }
    });
}
