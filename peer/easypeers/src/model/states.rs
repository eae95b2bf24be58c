//! The shared states of a peer, which the application and the driver both read and write. They outlast memberships.

use std::sync::MutexGuard;

use easypeers_core::peer::{Documents, SharedDocuments};
use tokio::sync::Notify;

use super::app::checked_json;

#[derive(Debug)]
pub(crate) struct States {
    pub(crate) documents: SharedDocuments,
    changed: Notify,
}

impl Default for States {
    fn default() -> Self {
        Self {
            documents: SharedDocuments::new(|text| checked_json(text).is_ok()),
            changed: Notify::new(),
        }
    }
}

impl States {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Documents> {
        self.documents.lock()
    }

    /// Call it after a change, to wake [`until`](Self::until).
    pub(crate) fn notify(&self) {
        self.changed.notify_waiters();
    }

    /// The peer joins anew, and has to load again. Another swarm must not get the data of this one.
    pub(crate) fn rejoin(&self, is_other_swarm: bool) {
        let mut replica = self.lock();
        replica.is_loaded = false;
        if is_other_swarm {
            replica.tables.clear();
        }
        drop(replica);
        self.notify();
    }

    /// Waits until `look` finds something. `None` if the peer ends first. Nothing is lost if the future is dropped.
    pub(crate) async fn until<T>(
        &self,
        mut look: impl FnMut(&Documents) -> Option<T>,
    ) -> Option<T> {
        loop {
            let changed = self.changed.notified();
            {
                let replica = self.lock();
                let found = look(&replica);
                if found.is_some() || replica.is_closed {
                    return found;
                }
            }
            changed.await;
        }
    }
}
