//! Holds a peer's shared documents (its shared states, and the persistence of its Yjs documents),
//! and lets tasks wait for changes in them.
//!
//! It also holds the correction of this device's clock, with which writes are timestamped, the
//! peer's random generator, and the spawner for its tasks.

use std::fmt;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers_core::peer::{Documents, SharedDocuments};
use easypeers_core::random::Random;
use easypeers_proto::{InfoHash, PeerId};
use rand::{Rng, SeedableRng};
use tokio::sync::Notify;

use super::app::{AppError, checked_json};
use crate::rt::{self, Clock, Spawner};

/// Computes the JSON of a key from its previous JSON.
pub(crate) type UpdateFunction =
    Box<dyn Fn(Option<Arc<str>>) -> Result<Option<Arc<str>>, AppError> + Send>;

/// The functions of a peer's latest updates, which may have to run again.
#[derive(Default)]
pub(crate) struct UpdateFunctions {
    /// The name of each state, and its functions by the slots that the core has given them.
    pub(crate) states: Vec<(Arc<str>, Vec<UpdateFunction>)>,
    /// The peer's address at its latest update.
    pub(crate) author: Option<PeerId>,
}

impl fmt::Debug for UpdateFunctions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UpdateFunctions")
    }
}

#[derive(Debug)]
pub(crate) struct States {
    pub(crate) documents: SharedDocuments,
    /// The functions of `SharedState::update`. The lock is held while they run, because `documents`
    /// must not be locked during that time, and only one update can be in progress.
    pub(crate) updates: Mutex<UpdateFunctions>,
    /// The names and keys for which `SharedState::get` has found no value while their state was
    /// loading, in sorted order. The next write of such a key is a default if it is a `set`.
    pub(crate) missed: Mutex<Vec<(String, String)>>,
    pub(crate) spawner: Spawner,
    random: Mutex<Random>,
    changed: Notify,
    revision: AtomicU64,
    /// How far the clock of the application's backend is ahead of this device's. It is 0 unless the
    /// timestamp of a pass (the backend's signed permission) has shown that the device's clock is
    /// wrong.
    clock_offset_ms: AtomicI64,
    /// The monotonic clock of the room's time, which outlasts the memberships.
    clock: Clock,
}

impl States {
    /// `home` is the infohash of the peer's topic, and `swarm` that of the room which it joins.
    /// They differ if the application has set the option `identifier`.
    pub(crate) fn new(home: InfoHash, swarm: InfoHash, spawner: Spawner) -> Self {
        Self {
            documents: SharedDocuments::new(home, swarm, |text| checked_json(text).is_ok()),
            updates: Mutex::default(),
            missed: Mutex::default(),
            spawner,
            random: Mutex::new(Random::from_seed(rt::random())),
            changed: Notify::new(),
            revision: AtomicU64::new(0),
            clock_offset_ms: AtomicI64::new(0),
            clock: Clock::start(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Documents> {
        self.documents.lock()
    }

    /// Random bytes from this peer's own generator, whichever task asks for them. They are secret,
    /// except for a simulated peer, whose seed gives them.
    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        (self.random.lock().unwrap_or_else(PoisonError::into_inner)).fill_bytes(&mut bytes);
        bytes
    }

    pub(crate) fn clock_offset(&self) -> i64 {
        self.clock_offset_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn set_clock_offset(&self, offset_ms: i64) {
        self.clock_offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    /// Returns `clock` with this peer's correction of the wall time.
    pub(crate) fn corrected(&self, mut clock: Clock) -> Clock {
        clock.offset_ms = self.clock_offset();
        clock
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.corrected(Clock::start()).wall_ms()
    }

    /// The room's time in milliseconds since 1970.
    pub(crate) fn room_ms(&self) -> u64 {
        let mut documents = self.lock();
        documents.clock.read(self.corrected(self.clock).both())
    }

    /// Starts the clock of a new membership.
    pub(crate) fn start_clock(&self) -> Clock {
        let mut documents = self.lock();
        documents.clock.membership_start = self.clock.now();
        self.corrected(Clock::start())
    }

    /// The timestamp for a write to a shared state that is made now.
    pub(crate) fn time_of_write(&self) -> u64 {
        #[cfg(all(any(test, feature = "testing"), not(target_family = "wasm")))]
        return crate::simulation::time_of_write(self.wall_ms());
        #[cfg(not(all(any(test, feature = "testing"), not(target_family = "wasm"))))]
        self.wall_ms()
    }

    /// Wakes the callers of `wait` and [`until`](Self::until). Call it after every change.
    pub(crate) fn notify(&self) {
        self.revision.fetch_add(1, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    /// How often `notify` has been called.
    #[cfg(feature = "javascript")]
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::SeqCst)
    }

    /// Waits until `look` returns a value. It is called again after every change. This method is
    /// cancel safe.
    pub(crate) async fn wait<T>(&self, mut look: impl FnMut(&mut Documents) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            if let Some(found) = look(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }

    /// Waits like [`wait`](Self::wait), but returns `None` if the peer ends first.
    pub(crate) async fn until<T>(
        &self,
        mut look: impl FnMut(&Documents) -> Option<T>,
    ) -> Option<T> {
        let found = self.wait(|documents| {
            look(documents)
                .map(Some)
                .or_else(|| documents.is_closed.then_some(None))
        });
        found.await
    }
}
