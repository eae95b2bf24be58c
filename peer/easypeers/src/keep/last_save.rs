//! Saves a shared state while its peer is being dropped, as it is when `main` returns.
//!
//! The peer's runtime may be shutting down, or have only the thread that is dropping the peer. So a
//! second keeper does the work on a thread of its own. It loads the log, and appends what that
//! lacks.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::kept::Kind;

use super::{Kept, Setup};
use crate::rt::{self, Spawner};

/// How long dropping a peer may block. A Node process that exits waits as long.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(5);

impl Kept {
    /// Makes one attempt to save each of these named states, and blocks until the attempts have
    /// ended. Returns whether all have succeeded.
    pub(crate) fn save_blocking(states: &[(Arc<str>, Self)]) -> bool {
        // A simulated store runs on this thread, and could not answer.
        #[cfg(any(test, feature = "testing"))]
        if crate::simulation::wall_ms().is_some() {
            return false;
        }
        let Ok(spawner) = Spawner::on_new_thread() else {
            return false;
        };
        let saves = states.iter().map(|(name, kept)| {
            let second = kept.start_second(name, &spawner);
            async move { second?.attempt(|keeper| keeper.attempt(true)).await.ok() }
        });
        let all = futures_util::future::join_all(saves);
        let results = spawner.wait_for(async { rt::timeout(LAST_SAVE_TIMEOUT, all).await });
        results
            .flatten()
            .is_some_and(|results| results.iter().all(Option::is_some))
    }

    fn start_second(&self, name: &str, spawner: &Spawner) -> Option<Self> {
        let handle = self.handle();
        let states = Arc::clone(&handle.states);
        let setup = Setup {
            keys: Arc::clone(&handle.keys),
            kind: Kind::State,
            name: name.to_owned(),
            url: None,
            document: None,
            listener: Box::new(|_| ()),
            announce: Box::new(move || states.notify()),
        };
        Self::start_in(spawner, handle.url.clone(), setup, &handle.states).ok()
    }
}
