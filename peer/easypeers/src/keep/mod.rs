//! Persistence (the option `keep`): stores a shared state or a Yjs document at a tracker, so that
//! it outlasts the room's last member.
//!
//! The tracker's *store* holds each document as a *log* of encrypted *records*. Each persistent
//! document has a task, and a [`Kept`] as its handle.
//!
//! A *keeper* from [`easypeers_core::peer::keep`] decides when to load and save, and does no I/O.
//! It works in *attempts*, each of which loads new records and appends the unsaved changes. `task`
//! carries out the keeper's jobs, `store` sends the HTTP requests, and `repeat` repeats requests
//! that hang.
//!
//! This file has the handle, with which callers wait for loading and saving, erase a document, or
//! save it before closing. It also derives each document's encryption keys. Those depend on the
//! topic, so persistence fails while the peer has moved to a room with another identifier
//! (`is_home` is false).

#[cfg(not(target_family = "wasm"))]
mod last_save;
mod repeat;
mod store;
mod task;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_core::peer::keep::{Changes, Keeper, Progress, Question, Trouble};
use easypeers_core::tracker::TrackerId;
use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Secret;
use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use futures_util::FutureExt as _;

use self::store::Store;
use self::task::Task;
pub use crate::model::KeepError;
use crate::model::{Options, States, Token, TrackerUrl};
use crate::rt::{self, Boxed, Clock};

/// A closing document retries a failed save for this long, which covers a restart of the tracker.
/// It then waits for the attempt in flight, until [`CLOSE_TIMEOUT`] has passed.
const CLOSE_RETRY_PERIOD: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long closing may take if there are no unsaved changes. The store is still checked, because
/// its log may have been restored from a backup.
const SAVED_CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout for the request that erases a document.
const ERASE_TIMEOUT: Duration = Duration::from_secs(30);

/// A document whose content lives outside this library, such as a Yjs document in JavaScript. It
/// must tolerate records that arrive twice and in any order.
pub(crate) trait Document: Send + Sync {
    /// Asks the document to merge records, or to return its unsaved changes or a snapshot.
    fn ask(&self, question: Question) -> Boxed<Result<Vec<u8>, Trouble>>;
}

/// A callback that gets each error, and `None` when the document has been loaded or saved.
pub(crate) type Listener = Box<dyn Fn(Option<&KeepError>) + Send + Sync>;

/// The secrets, trackers and request bookkeeping that all persistent documents of one peer share.
pub(crate) struct Keys {
    topic: String,
    password: Option<String>,
    /// The password hashed with Argon2. It is cached because hashing is slow.
    secret: Mutex<Option<Secret>>,
    trackers: Vec<TrackerUrl>,
    token: Option<Token>,
    downloads: repeat::Downloads,
}

impl Keys {
    pub(crate) fn new(topic: &str, options: &Options) -> Self {
        Self {
            topic: topic.to_owned(),
            password: options.password.clone(),
            secret: Mutex::default(),
            trackers: options.trackers.clone(),
            token: options.token.clone(),
            downloads: repeat::Downloads::default(),
        }
    }

    /// Resolves the tracker URL that the application gave for a document. If it is one of the
    /// peer's trackers, the result includes that tracker's access token. `None` selects the peer's
    /// first tracker.
    fn tracker(&self, url: Option<&str>) -> Result<TrackerUrl, KeepError> {
        let invalid =
            |words: String| KeepError::new("invalid_argument", ["keep: ", &words].concat());
        let Some(url) = url else {
            return self.trackers.first().cloned().ok_or_else(KeepError::closed);
        };
        let url: TrackerUrl = (url.parse())
            .map_err(|error: crate::model::TrackerUrlError| invalid(error.to_string()))?;
        let same = self
            .trackers
            .iter()
            .find(|tracker| tracker.is_named_by(&url));
        Ok(same.cloned().unwrap_or(url))
    }

    /// Derives a document's encryption keys from the topic and the password, for a room without an
    /// edit key or view key.
    fn of(&self, kind: Kind, name: &str) -> DocumentKeys {
        let mut secret = lock(&self.secret);
        if let (None, Some(password)) = (&*secret, &self.password) {
            let Ok(hashed) = Secret::from_password(password, &InfoHash::of_topic(&self.topic))
            else {
                unreachable!("a peer does not start with a password that has no key");
            };
            *secret = Some(hashed);
        }
        DocumentKeys::new(&self.topic, secret.as_ref(), kind, name)
    }
}

/// The inputs of `Kept::start`.
pub(crate) struct Setup {
    pub(crate) keys: Arc<Keys>,
    pub(crate) kind: Kind,
    pub(crate) name: String,
    pub(crate) url: Option<String>,
    /// `None` for a shared state, whose content the keeper reads itself.
    pub(crate) document: Option<Box<dyn Document>>,
    pub(crate) listener: Listener,
    /// Wakes the application's readers and the driver (the peer's main task) after a change.
    pub(crate) announce: Box<dyn Fn() + Send + Sync>,
}

/// A handle to a shared state that is stored at a tracker: see
/// [`SharedState::keep`](crate::SharedState::keep). Clones refer to the same state.
#[derive(Clone)]
pub struct Kept(Arc<Owner>);

/// A guard that stops the keeper when it is dropped.
///
/// All `Kept` handles share one guard. The task owns a second one, so that the keeper also stops if
/// the task's runtime is dropped.
struct Owner(Arc<Handle>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Refers to one keeper. The keeper itself lives in `states`, where `id` finds it.
struct Handle {
    states: Arc<States>,
    id: u64,
    url: TrackerUrl,
    keys: Arc<Keys>,
    /// The keeper's last status, which is reported once the keeper has ended.
    last: Mutex<Status>,
    /// Whether the document's last changes were saved, once it is closed.
    outcome: Mutex<Option<Result<(), KeepError>>>,
}

/// A snapshot of a document's progress in loading and saving.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    pub(crate) is_loaded: bool,
    pub(crate) is_saved: bool,
    pub(crate) progress: Progress,
}

impl Status {
    fn of(keeper: &Keeper) -> Self {
        Self {
            is_loaded: keeper.is_loaded,
            is_saved: keeper.is_saved(),
            progress: keeper.progress.clone(),
        }
    }
}

impl Handle {
    /// Converts a `Trouble`, the core's reason why a document is not loaded or saved, into the
    /// public error. The message names the store, unless an argument was at fault.
    fn error(&self, trouble: &Trouble) -> KeepError {
        match &*trouble.code {
            "invalid_argument" => KeepError::new(&trouble.code, &*trouble.words),
            code => KeepError::new(
                code,
                ["the store at ", self.url.authority(), ": ", &trouble.words].concat(),
            ),
        }
    }

    /// Gives the keeper its encryption keys, derived from the room's key if there is one.
    ///
    /// The room's key is read and used under one lock, because a new pass (the backend's signed
    /// permission) may replace it at any time.
    fn set_keys(&self, setup: &Setup, without_key: DocumentKeys) {
        let (mut documents, topic) = (self.states.lock(), &self.keys.topic);
        let with_key = |key| DocumentKeys::with_key(topic, key, setup.kind, &setup.name);
        let keys = documents.key.as_ref().map_or(without_key, with_key);
        if let Some(keeper) = documents.keeper(self.id) {
            keeper.set_keys(InfoHash::of_topic(topic), keys);
        }
        drop(documents);
        self.states.notify();
    }

    fn store(&self) -> Store {
        Store::new(self.url.clone(), self.keys.token.clone())
    }

    /// Removes the keeper, which ends the task, and keeps its last status for later queries.
    fn stop(&self) {
        let mut documents = self.states.lock();
        if let Some(keeper) = documents.keeper(self.id) {
            *lock(&self.last) = Status::of(keeper);
        }
        documents.stop_keeping(self.id);
        drop(documents);
        self.states.notify();
    }

    /// Waits until the condition holds or the keeper has stopped, and returns the status at that
    /// time.
    async fn until(&self, holds: &(dyn Fn(&Status) -> bool + Sync)) -> Status {
        let status = self
            .states
            .wait(|documents| match documents.keeper(self.id) {
                Some(keeper) => Some(Status::of(keeper)).filter(holds),
                None => Some(lock(&self.last).clone()),
            });
        status.await
    }

    /// Waits until the condition holds, unless the tracker refuses first. Transient errors do not
    /// end the wait.
    async fn succeeds(&self, holds: &(dyn Fn(&Status) -> bool + Sync)) -> Result<(), KeepError> {
        let is_refused = |status: &Status| {
            (status.progress.trouble.as_ref()).is_some_and(|trouble| !trouble.is_passing())
        };
        let status = self
            .until(&|status| holds(status) || is_refused(status))
            .await;
        match &status.progress.trouble {
            _ if holds(&status) => Ok(()),
            Some(trouble) => Err(self.error(trouble)),
            None => Err(KeepError::closed()),
        }
    }
}

impl Kept {
    /// Starts the task, which first loads the log.
    pub(crate) fn start(setup: Setup, states: &Arc<States>) -> Result<Self, KeepError> {
        let url = setup.keys.tracker(setup.url.as_deref())?;
        Self::start_in(&states.spawner, url, setup, states)
    }

    fn start_in(
        spawner: &rt::Spawner,
        url: TrackerUrl,
        setup: Setup,
        states: &Arc<States>,
    ) -> Result<Self, KeepError> {
        let handle = Arc::new(Handle {
            states: Arc::clone(states),
            id: u64::from_ne_bytes(states.random()),
            url,
            keys: Arc::clone(&setup.keys),
            last: Mutex::default(),
            outcome: Mutex::default(),
        });
        if !states.lock().is_home() {
            return Err(handle.error(&Trouble::other_swarm()));
        }
        let mut keeper = Keeper::new(handle.id, setup.kind, &setup.name, states.random());
        let tracker = setup
            .keys
            .trackers
            .iter()
            .position(|url| *url == handle.url);
        keeper.tracker = tracker.map(TrackerId::new);
        states.lock().keep(keeper);
        (setup.announce)();
        let kept = Self(Arc::new(Owner(Arc::clone(&handle))));
        let owner = Owner(Arc::clone(&handle));
        spawner.spawn(async move {
            let _owner = owner;
            let (keys, kind, name) = (Arc::clone(&setup.keys), setup.kind, setup.name.clone());
            let keys = rt::computing(move || keys.of(kind, &name)).await;
            handle.set_keys(&setup, keys);
            let task = Task {
                store: handle.store(),
                setup,
                handle,
            };
            Box::pin(task.run()).await;
        });
        Ok(kept)
    }

    fn handle(&self) -> &Handle {
        &self.0.0
    }

    /// Runs `act` on the keeper. Returns `None` if the keeper has stopped.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Keeper) -> T) -> Option<T> {
        let handle = self.handle();
        handle.states.lock().keeper(handle.id).map(act)
    }

    pub(crate) fn status(&self) -> Status {
        let status = self.with(|keeper| Status::of(keeper));
        status.unwrap_or_else(|| lock(&self.handle().last).clone())
    }

    /// Waits until the tracker's copy has been loaded into the state. It keeps waiting while the
    /// tracker cannot be reached.
    ///
    /// # Errors
    /// The tracker has refused, or the peer is closed.
    pub async fn loaded(&self) -> Result<(), KeepError> {
        self.handle().succeeds(&|status| status.is_loaded).await
    }

    /// Waits until every write that this peer has made so far is on the tracker's disk. It keeps
    /// waiting while the tracker cannot be reached.
    ///
    /// # Errors
    /// The tracker has refused, or the peer is closed. The writes are tried again until the peer
    /// closes.
    pub async fn saved(&self) -> Result<(), KeepError> {
        let changes = self.status().progress.changes.own;
        if !self.handle().states.lock().is_home() {
            return Err(self.handle().error(&Trouble::other_swarm()));
        }
        let is_saved = |status: &Status| status.is_loaded && status.progress.saved.own >= changes;
        self.handle().succeeds(&is_saved).await
    }

    /// [`saved`](Self::saved) for a game loop. It returns `None` instead of waiting, and the
    /// tracker's refusal if there is one.
    #[must_use]
    pub fn try_saved(&self) -> Option<Result<(), KeepError>> {
        self.saved().now_or_never()
    }

    /// Deletes the state from the store permanently.
    ///
    /// Members that have the state open stop saving it. They and later visitors get an error with
    /// the code `deleted`. The copies that members hold in memory remain, and no state of this name
    /// can be stored again for this topic.
    ///
    /// ```no_run
    /// # async fn run(peer: easypeers::Easypeers) -> Result<(), Box<dyn std::error::Error>> {
    /// peer.state("board")?.keep()?.erase().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `read_only` with a view key, `deleted` if it was erased before, and the store's other
    /// refusals. After `unreachable`, the state may or may not be erased. A failed erasure is not
    /// tried again.
    pub async fn erase(&self) -> Result<(), KeepError> {
        let handle = self.handle();
        if (handle.states.lock().key.as_ref()).is_some_and(|key| !key.can_write()) {
            let words = "only the edit key can erase a document";
            return Err(KeepError::new("read_only", words));
        }
        let request = handle
            .states
            .wait(|documents| match documents.keeper(handle.id) {
                Some(keeper) => keeper.erase_request().map(Some),
                None => Some(None),
            });
        let request = request.await.ok_or_else(KeepError::closed)?;
        if !handle.states.lock().is_home() {
            return Err(handle.error(&Trouble::other_swarm()));
        }
        let mut store = handle.store();
        let posting = Box::pin(async move { store.post(request, ERASE_TIMEOUT).await });
        let result = handle.states.spawner.run(posting).await;
        let result = result.ok_or_else(KeepError::closed)?;
        if result.as_ref().err().is_none_or(Trouble::is_deleted) {
            self.with(|keeper| {
                keeper.on_deleted(Trouble::new("deleted", "this document has been erased"))
            });
            handle.states.notify();
        }
        let Err(mut trouble) = result else {
            return Ok(());
        };
        if trouble.code == "unreachable" {
            let words = "it does not answer, so the document may not be erased. Try again later";
            trouble = Trouble::new("unreachable", words);
        }
        Err(handle.error(&trouble))
    }

    /// Saves the changes, and then replaces the log by a snapshot.
    #[cfg(feature = "javascript")]
    pub(crate) fn compact(&self) -> Boxed<Result<(), KeepError>> {
        let (kept, before) = (self.clone(), self.status().progress.compactions);
        let attempt = self.attempt(Keeper::compact_soon);
        Box::pin(async move {
            attempt.await.map_err(|(error, _)| error)?;
            if kept.status().progress.compactions > before {
                return Ok(());
            }
            let words = "other members keep making snapshots. Try again later";
            Err(kept.error(&Trouble::new("busy", words)))
        })
    }

    /// Runs `act` on the document's keys as soon as they have been derived. Returns `None` if the
    /// keeper has stopped.
    #[cfg(feature = "javascript")]
    pub(crate) async fn with_keys<T>(&self, act: impl Fn(&DocumentKeys) -> T) -> Option<T> {
        let Handle { states, id, .. } = self.handle();
        let result = states.wait(|documents| match documents.keeper(*id) {
            Some(keeper) => keeper.keys().map(&act).map(Some),
            None => Some(None),
        });
        result.await
    }

    /// The writes to a shared state that its log is not known to have, as the content of a record.
    #[cfg(feature = "javascript")]
    pub(crate) fn unsaved_writes(&self) -> Vec<u8> {
        let Handle { states, id, .. } = self.handle();
        states.lock().unsaved_writes(*id).unwrap_or_default()
    }

    pub(crate) fn error(&self, trouble: &Trouble) -> KeepError {
        self.handle().error(trouble)
    }

    /// Whether every write of this peer is on the tracker's disk.
    #[must_use]
    pub fn is_saved(&self) -> bool {
        self.status().is_saved
    }

    /// The number of records in the stored log that cannot be read. They are skipped, and stay in
    /// the log.
    #[must_use]
    pub fn unreadable(&self) -> usize {
        self.status().progress.unreadable
    }

    /// Calls `reason` on the keeper to trigger an attempt, and waits until an attempt that begins
    /// after this call has ended. The `bool` of an error says whether the error is transient.
    pub(crate) fn attempt(&self, reason: fn(&mut Keeper)) -> Boxed<Result<(), (KeepError, bool)>> {
        let handle = Arc::clone(&self.0.0);
        let begun = self.with(|keeper| {
            reason(keeper);
            keeper.progress.begun
        });
        let begun = begun.unwrap_or(u64::MAX);
        handle.states.notify();
        Box::pin(async move {
            let progress = handle
                .until(&|status| status.progress.ended > begun)
                .await
                .progress;
            match &progress.trouble {
                _ if progress.ended <= begun => Err((KeepError::closed(), false)),
                Some(trouble) => Err((handle.error(trouble), trouble.is_passing())),
                None => Ok(()),
            }
        })
    }

    pub(crate) fn stop(&self) {
        self.handle().stop();
    }

    #[cfg(not(all(target_family = "wasm", feature = "javascript")))]
    pub(crate) fn spawner(&self) -> rt::Spawner {
        self.handle().states.spawner.clone()
    }

    /// Whether this peer has made changes that the store does not have yet.
    pub(crate) fn has_unsaved_changes(&self) -> bool {
        let progress = self.status().progress;
        progress.saved.own < progress.changes.own
    }

    /// Ends the task, and remembers whether the last changes were saved.
    pub(crate) fn end(&self, outcome: Result<(), KeepError>) {
        *lock(&self.handle().outcome) = Some(outcome);
        self.stop();
    }

    /// What [`end`](Self::end) was called with.
    pub(crate) fn outcome(&self) -> Option<Result<(), KeepError>> {
        lock(&self.handle().outcome).clone()
    }

    /// Saves the changes that were made before this call, whoever wrote them. It gives up after
    /// [`CLOSE_TIMEOUT`].
    ///
    /// Transient errors are retried for `CLOSE_RETRY_PERIOD`. A failure is ignored if all those
    /// changes are in the store anyway.
    pub(crate) async fn save_for_closing(&self) -> Result<(), KeepError> {
        let clock = Clock::start();
        // Only wait for the changes up to now. Other members save their later writes themselves.
        let Changes { own, others } = self.status().progress.changes;
        let is_unsaved = |others| {
            let saved = self.status().progress.saved;
            saved.own < own || saved.others < others
        };
        let saving = async {
            loop {
                match self.attempt(|keeper| keeper.attempt(true)).await {
                    Err(_) if !is_unsaved(others) => return Ok(()),
                    // Updates have to run again on what the attempt has loaded.
                    Ok(()) if is_unsaved(0) => {}
                    Err((error, true))
                        if clock.now() < CLOSE_RETRY_PERIOD && error.code() != "pass_failed" => {}
                    result => return result.map_err(|(error, _)| error),
                }
                rt::sleep(CLOSE_RETRY_INTERVAL).await;
            }
        };
        let result = rt::timeout(
            if is_unsaved(others) {
                CLOSE_TIMEOUT
            } else {
                SAVED_CLOSE_TIMEOUT
            },
            saving,
        )
        .await;
        match result {
            _ if !is_unsaved(others) => Ok(()),
            // The peer of a removed user closes at once. That is an error only if its own changes
            // are unsaved.
            Some(Err(error)) if error.code() == "closed" && !is_unsaved(0) => Ok(()),
            Some(result) => result,
            None => Err(KeepError::new(
                "unreachable",
                "the store has not answered in 30 s",
            )),
        }
    }
}

impl fmt::Debug for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Kept")
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing here panics while it holds a lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
