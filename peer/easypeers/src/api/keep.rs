//! A peer's side of persistence (the option `keep`), in which a tracker stores a shared state or a
//! Yjs document.
//!
//! This module starts the persistence of a document, lists the shared states that are *kept*
//! (persistent), and saves them when the peer closes or is dropped.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use easypeers_proto::crypto::kept::Kind;

use super::Easypeers;
use crate::keep::{Document, KeepError, Kept, Keys, Listener, Setup, lock};
use crate::model::Options;

/// A peer's persistent states, and the secrets and trackers that are needed to store documents.
pub(super) struct Keeping {
    keys: Arc<Keys>,
    /// The states that are kept, by their names.
    pub(super) states: Mutex<Vec<(Arc<str>, Kept)>>,
    /// The peer has left without saving, as the application asked.
    is_stopped: AtomicBool,
}

impl Keeping {
    pub(super) fn new(topic: &str, options: &Options) -> Self {
        Self {
            keys: Arc::new(Keys::new(topic, options)),
            states: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    pub(super) fn state(&self, name: &str) -> Option<Kept> {
        let states = lock(&self.states);
        let found = states.iter().find(|(other, _)| **other == *name);
        found.map(|(_, kept)| kept.clone())
    }

    /// Stops persistence, because the peer is leaving without saving. In a browser it does nothing,
    /// because a last request to save may be about to go out.
    pub(super) fn stop(&self) {
        if !cfg!(target_family = "wasm") {
            self.is_stopped.store(true, Ordering::Relaxed);
            lock(&self.states).iter().for_each(|(_, kept)| kept.stop());
        }
    }

    /// Saves all states concurrently, and stops the persistence of those that cannot be saved.
    ///
    /// Closing a peer calls this twice. The second call has `is_last`: it saves only the states
    /// that were written since the first, and then stops the persistence of all.
    pub(super) async fn save(&self, is_last: bool) {
        let states = lock(&self.states).clone();
        let open = states.iter().filter(|(_, kept)| kept.outcome().is_none());
        let saving = open.map(|(name, kept)| save(name, kept, is_last));
        futures_util::future::join_all(saving).await;
    }
}

/// Saves one state, and logs a failure. Its persistence ends after the last save or a failed one.
async fn save(name: &str, kept: &Kept, is_last: bool) {
    let result = match is_last && !kept.has_unsaved_changes() {
        true => Ok(()),
        false => kept.save_for_closing().await,
    };
    if let Err(error) = &result {
        let error = crate::visible(&error.to_string()).to_string();
        tracing::warn!(state = name, error, "the last changes are not saved");
    }
    if is_last || result.is_err() {
        kept.end(result);
    }
}

/// Saves unsaved changes when the peer's last handle is dropped without `close`. A native program
/// may be about to end, so it waits for that. JavaScript always closes its peers.
#[cfg(not(all(target_family = "wasm", feature = "javascript")))]
impl Drop for Keeping {
    fn drop(&mut self) {
        let mut states = std::mem::take(&mut *lock(&self.states));
        states.retain(|(_, kept)| kept.outcome().is_none() && kept.has_unsaved_changes());
        if states.is_empty() || *self.is_stopped.get_mut() {
            return;
        }
        #[cfg(not(target_family = "wasm"))]
        let is_saved = Kept::save_blocking(&states);
        #[cfg(target_family = "wasm")]
        let is_saved = false;
        if !is_saved {
            tracing::warn!(
                "the peer was dropped with changes that could not be saved yet, which are lost if the program ends now; call close() first"
            );
        }
        // This retries after a failure, and tells the remaining `Kept` handles the outcome.
        for (name, kept) in states {
            let spawner = kept.spawner();
            spawner.spawn(async move { save(&name, &kept, true).await });
        }
    }
}

impl fmt::Debug for Keeping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keeping")
    }
}

impl Easypeers {
    /// Starts to persist a document at the tracker with this URL, or at the peer's first tracker if
    /// there is no URL.
    ///
    /// `document` gives access to the content of a Yjs document, and is `None` for a shared state.
    /// `listener` is told of each error, and of each successful load or save.
    pub(crate) fn keep(
        &self,
        kind: Kind,
        name: String,
        url: Option<String>,
        document: Option<Box<dyn Document>>,
        listener: Listener,
    ) -> Result<Kept, KeepError> {
        let setup = Setup {
            keys: Arc::clone(&self.keeping.keys),
            kind,
            name,
            url,
            document,
            listener,
            announce: Box::new(self.announcer()),
        };
        Kept::start(setup, self.states())
    }
}
