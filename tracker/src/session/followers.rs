//! The connections that follow the documents of a swarm, and the [`hints`] that tell them of writes.
//!
//! A swarm gets at most one round of hints a second, and the writes in between are gathered for the next round. Every hint causes
//! a load, so a round is paced: the readers of a large swarm reach the store one group after the other.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::tracker::hints::{self, Prefix};
use tokio::time::{Instant, sleep, sleep_until};

use super::connection::Connection;
use crate::ws::Data;

/// The least time from the start of one round to the start of the next.
const MIN_ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// A round sends this many hints at once, and then pauses for [`DELAY_PER_HINT`] for each of them.
const HINTS_PER_BATCH: usize = 50;
const DELAY_PER_HINT: Duration = Duration::from_millis(1);

/// The most documents that one hint names. If more have changed, the hint says that any document may have.
const MAX_DOCUMENTS_PER_HINT: usize = 64;

/// For each swarm, the connections that want hints when the swarm's documents change.
#[derive(Debug, Default)]
pub(crate) struct Followers(Mutex<Swarms>);

#[derive(Debug, Default)]
struct Swarms {
    /// The followers of each swarm, by the numbers of their connections.
    followers: HashMap<InfoHash, HashMap<u64, Arc<Connection>>>,
    /// The documents that wait for the next round. A swarm has an entry as long as a task runs its rounds.
    changed: HashMap<InfoHash, Vec<Prefix>>,
}

impl Followers {
    fn lock(&self) -> MutexGuard<'_, Swarms> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the follower is new.
    pub(crate) fn add(&self, swarm: InfoHash, connection: &Arc<Connection>) -> bool {
        let mut swarms = self.lock();
        let followers = swarms.followers.entry(swarm).or_default();
        followers
            .insert(connection.id(), Arc::clone(connection))
            .is_none()
    }

    /// A new follower may have missed writes since its last load, so it is told to check all its documents.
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

    /// A document was written, through this tracker or through another node.
    pub(crate) fn on_write(self: &Arc<Self>, swarm: InfoHash, document: Prefix) {
        let mut swarms = self.lock();
        if !swarms.followers.contains_key(&swarm) {
            return;
        }
        let changed = swarms.changed.entry(swarm).or_insert_with(|| {
            tokio::spawn(Arc::clone(self).run_rounds(swarm));
            Vec::new()
        });
        if changed.len() <= MAX_DOCUMENTS_PER_HINT && !changed.contains(&document) {
            changed.push(document);
        }
    }

    /// Writes through other nodes may have gone unreported, so all followers have to check their documents.
    pub(crate) fn on_gap(self: &Arc<Self>) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            // By then the other nodes know that this one listens.
            sleep(MIN_ROUND_INTERVAL).await;
            let swarms: Vec<_> = this.lock().followers.keys().copied().collect();
            for swarm in swarms {
                this.tell(swarm, &[]).await;
            }
        });
    }

    async fn run_rounds(self: Arc<Self>, swarm: InfoHash) {
        while let Some(mut documents) = self.take_changed(swarm) {
            let next = Instant::now() + MIN_ROUND_INTERVAL;
            if documents.len() > MAX_DOCUMENTS_PER_HINT {
                documents.clear();
            }
            self.tell(swarm, &documents).await;
            sleep_until(next).await;
        }
    }

    /// `None` ends the rounds of this swarm until its next write.
    fn take_changed(&self, swarm: InfoHash) -> Option<Vec<Prefix>> {
        let mut swarms = self.lock();
        let documents = swarms.changed.remove(&swarm).filter(|it| !it.is_empty())?;
        swarms.changed.insert(swarm, Vec::new());
        Some(documents)
    }

    async fn tell(&self, swarm: InfoHash, documents: &[Prefix]) {
        let hint = hints::write(&swarm, documents);
        let followers: Vec<_> = (self.lock().followers.get(&swarm).into_iter())
            .flat_map(|it| it.values().cloned())
            .collect();
        for group in followers.chunks(HINTS_PER_BATCH) {
            for connection in group {
                send(connection, &hint);
            }
            sleep(DELAY_PER_HINT * group.len() as u32).await;
        }
    }
}

/// A connection without room for a hint is closed. Its client checks all documents when it is back.
fn send(connection: &Connection, hint: &[u8]) {
    let write = |payload: &mut Vec<u8>| payload.extend_from_slice(hint);
    connection.with_frame(Data::Text, write, |frame| {
        if connection.send(frame) {
            connection.metrics().sent_bytes.inc_by(frame.len() as u64);
        }
    });
}
