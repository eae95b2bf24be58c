//! The shared states of a peer. The application reads and writes them between the peer's turns, and they outlast memberships.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::state::Tables;

#[derive(Debug)]
pub struct Documents {
    pub tables: Tables,
    /// The application has opened a state.
    pub is_open: bool,
    pub is_loaded: bool,
    /// The peer has ended, so a write would reach nobody.
    pub is_closed: bool,
    /// The peer will have a turn soon. One is enough for a burst of writes.
    pub is_peer_called: bool,
}

/// A handle to the [`Documents`] of one peer.
#[derive(Debug, Clone)]
pub struct SharedDocuments(Arc<Mutex<Documents>>);

impl SharedDocuments {
    /// `is_json` checks the values of others.
    #[must_use]
    pub fn new(is_json: fn(&str) -> bool) -> Self {
        Self(Arc::new(Mutex::new(Documents {
            tables: Tables::new(is_json),
            is_open: false,
            is_loaded: false,
            is_closed: false,
            is_peer_called: false,
        })))
    }

    /// No code of the application may run while it is held.
    pub fn lock(&self) -> MutexGuard<'_, Documents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
