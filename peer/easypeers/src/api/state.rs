//! Shared states, which are maps of JSON values that every member of a room has a copy of. The last
//! write to a key wins.
//!
//! A state can also be *kept*, which means that a tracker stores it in its database (its *store*),
//! so that it outlasts the room's last member.

mod update;

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use easypeers_core::peer::Documents;
use easypeers_core::state::{Change, RESERVED_KEY};
use easypeers_proto::PeerId;
use easypeers_proto::crypto::kept::Kind;
use easypeers_proto::wire::item::MAX_NAME;
use easypeers_proto::wire::state::{MAX_KEY, Write};
use futures_util::{FutureExt, Stream, StreamExt, stream};

use super::Easypeers;
use crate::driver::{AppCommand, Command};
use crate::keep::{KeepError, Kept, Listener, lock};
use crate::model::{AppError, Payload, SendError, States, Value, checked_json, within};
use crate::rt;

/// How long a closing peer waits for the room's values, if its updates have not seen them yet.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);

/// How many missing keys a peer remembers while its states load. A state has no more keys than
/// this. A `set` of any further key is an ordinary write.
const MAX_MISSED_KEYS: usize = 10_000;

impl Easypeers {
    /// Opens the state with this name: a map that all members share, for scores, boards and
    /// settings.
    ///
    /// ```no_run
    /// # async fn run(peer: easypeers::Easypeers) -> Result<(), easypeers::AppError> {
    /// let scores = peer.state("scores")?;
    /// scores.loaded().await?;
    /// scores.increment("anna", 1)?;
    /// let mut changes = scores.changes();
    /// while let Some(change) = changes.next().await {
    ///     println!("{:?} is {:?}", change.key, change.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`AppError::TooLong`] for a name above 255 bytes.
    pub fn state(&self, name: &str) -> Result<SharedState, AppError> {
        within("the name of the state", name.len(), MAX_NAME)?;
        let state = SharedState {
            peer: self.clone(),
            name: name.into(),
        };
        // Tell the driver when the first state is opened.
        if !std::mem::replace(&mut self.states().lock().is_open, true) {
            self.states().lock().is_used = true;
            self.announce();
        }
        Ok(state)
    }

    /// Wakes the tasks that wait for a change of the shared states, and the driver (the peer's main
    /// task), which sends the change to other members.
    pub(crate) fn announce(&self) {
        let states = self.states();
        states.notify();
        if !std::mem::replace(&mut states.lock().is_peer_called, true) {
            // If the command queue is full, the driver is about to run anyway, and it checks the
            // states in every iteration.
            let _ = self.tell(Command::App(AppCommand::LookAtStates));
        }
    }

    /// [`announce`](Self::announce) for a task, which must not keep the peer running.
    pub(super) fn announcer(&self) -> impl Fn() + use<> {
        let (states, commands) = (Arc::clone(self.states()), self.commands.downgrade());
        move || {
            states.notify();
            if let Some(commands) = commands.upgrade() {
                let _ = commands.try_send(Command::App(AppCommand::LookAtStates));
            }
        }
    }

    /// Lets a closing peer that has a link run its updates on the room's values. Returns whether it
    /// had to wait for that.
    pub(super) async fn settle_updates(&self) -> bool {
        let is_settled = |documents: &Documents| {
            let is_linked = documents.standing(self.states().wall_ms()).is_linked;
            (!is_linked || !documents.tables.has_unsettled_updates()).then_some(())
        };
        let has_to_wait = is_settled(&self.states().lock()).is_none();
        rt::timeout(SETTLE_TIMEOUT, self.states().until(is_settled)).await;
        has_to_wait
    }

    pub(crate) const fn states(&self) -> &Arc<States> {
        &self.shared.states
    }
}

/// A map that all members share. A write is visible locally at once, and the last write to a key
/// wins. The peer keeps running for as long as this handle exists.
#[derive(Debug, Clone)]
pub struct SharedState {
    peer: Easypeers,
    name: Arc<str>,
}

impl SharedState {
    /// The value of a key, if it has one.
    ///
    /// # Errors
    /// [`AppError::BadValue`] if it is not a `T`.
    pub fn get<T: Payload>(&self, key: &str) -> Result<Option<T>, AppError> {
        let text = self.peer.states().lock().tables.get(&self.name, key);
        if text.is_some() {
            self.take_missed(key);
        } else if self.is_loading() {
            let mut missed = lock(&self.peer.states().missed);
            let place = (self.name.to_string(), key.to_owned());
            if let Err(at) = missed.binary_search(&place)
                && missed.len() < MAX_MISSED_KEYS
            {
                missed.insert(at, place);
            }
        }
        text.map(|json| T::from_value(Value::Json(json)))
            .transpose()
    }

    /// Sets a key. If several writes to one key are waiting to be sent, only the newest goes out.
    /// [`Easypeers::flush`] waits until the writes have been delivered.
    ///
    /// Before the state is [loaded](Self::loaded), the first write after a [`get`](Self::get) that
    /// found no value for the key is a default. It does not replace a value that the room turns
    /// out to have. A later `set` does.
    ///
    /// # Errors
    /// [`AppError::BadValue`] for bytes and for the key `__proto__`, [`AppError::TooLong`] for a
    /// key above 255 bytes, [`AppError::StateFull`], [`AppError::ReadOnly`],
    /// [`AppError::Removed`], and if the peer is closed. Then nothing has changed.
    pub fn set<T: Payload>(&self, key: &str, value: &T) -> Result<(), AppError> {
        let json = json_of(value)?;
        if self.take_missed(key) && self.is_loading() {
            return self.set_default(key, json);
        }
        self.overwrite(key, &json)
    }

    /// Adds a whole number to a key, which starts at 0, and returns the total as this peer sees it.
    ///
    /// Every member's increments count exactly once, also if they were made offline or their author
    /// has left. [`set`](Self::set) and [`delete`](Self::delete) discard the increments before
    /// them.
    ///
    /// ```no_run
    /// # fn run(post: easypeers::SharedState) -> Result<(), easypeers::AppError> {
    /// post.increment("likes", 1)?;
    /// let likes: Option<i64> = post.get("likes")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The errors of [`set`](Self::set), and [`AppError::BadValue`] if the key's value is not a
    /// whole number, or the total would exceed ±(2⁵³ − 1). Then nothing has changed.
    pub fn increment(&self, key: &str, by: i64) -> Result<i64, AppError> {
        self.check_key(key)?;
        let states = self.peer.states();
        let write = Write::new(key, states.time_of_write(), self.peer.address(), "");
        let id = u64::from_le_bytes(states.random());
        let mut replica = states.lock();
        if replica.is_closed {
            return Err(SendError::Closed.into());
        }
        let total = replica.increment(&self.name, write, (by, id));
        drop(replica);
        let total = total.map_err(|full| AppError::StateFull(full.0))?;
        let total = total.ok_or_else(|| {
            AppError::bad_value(format!(
                "cannot increment \"{key}\", because its value and the sum must be whole numbers of at most 53 bits. Use update for other values"
            ))
        })?;
        self.take_missed(key);
        self.peer.announce();
        Ok(total)
    }

    /// Sets a key to this JSON, whatever value it has.
    pub(crate) fn overwrite(&self, key: &str, json: &str) -> Result<(), AppError> {
        self.write(key, checked_json(json)?)
    }

    /// Forgets that `get` has found no value for this key, and returns whether it had.
    fn take_missed(&self, key: &str) -> bool {
        let mut missed = lock(&self.peer.states().missed);
        let found = missed.binary_search_by(|(n, k)| (&**n, &**k).cmp(&(&*self.name, key)));
        found.map(|at| missed.remove(at)).is_ok()
    }

    fn is_loading(&self) -> bool {
        let states = self.peer.states();
        states.lock().is_loading(&self.name, states.wall_ms())
    }

    /// Deletes a key, even if its value has not reached this peer yet.
    ///
    /// # Errors
    /// The errors of [`set`](Self::set).
    pub fn delete(&self, key: &str) -> Result<(), AppError> {
        self.take_missed(key);
        self.write(key, "")
    }

    /// Checks that this peer may write this key now.
    pub(crate) fn check_key(&self, key: &str) -> Result<(), AppError> {
        update::refuse_nesting()?;
        if !self.peer.can_write() {
            return Err(AppError::ReadOnly);
        }
        // The write would wait in this peer, and reach the room if the user is admitted again.
        if self.peer.view(|view| view.status.code == "removed") {
            return Err(AppError::Removed);
        }
        within("the key", key.len(), MAX_KEY)?;
        if key == RESERVED_KEY {
            return Err(AppError::bad_value(
                "\"__proto__\" cannot be a key, because it is special in JavaScript. Give your keys a prefix",
            ));
        }
        Ok(())
    }

    /// Checks and applies a local write, and wakes the driver to send it. An empty `value` deletes
    /// the key.
    fn write(&self, key: &str, value: &str) -> Result<(), AppError> {
        self.check_key(key)?;
        let time = self.peer.states().time_of_write();
        let write = Write::new(key, time, self.peer.address(), value);
        let mut replica = self.peer.states().lock();
        if replica.is_closed {
            return Err(SendError::Closed.into());
        }
        replica
            .set(&self.name, write)
            .map_err(|full| AppError::StateFull(full.0))?;
        drop(replica);
        self.peer.announce();
        Ok(())
    }

    /// Stores this state at the peer's first tracker, so that it outlasts the room's last member.
    ///
    /// The tracker must run with `--store`. The state is encrypted, so the tracker cannot read it.
    /// A second call returns the same handle.
    ///
    /// ```no_run
    /// # async fn run(peer: easypeers::Easypeers) -> Result<(), Box<dyn std::error::Error>> {
    /// let board = peer.state("board")?;
    /// let kept = board.keep()?;
    /// kept.loaded().await?;
    /// board.update("round", |round: Option<u32>| round.unwrap_or(0) + 1)?;
    /// kept.saved().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `invalid_argument` if the peer's identifier is not that of its topic.
    pub fn keep(&self) -> Result<Kept, KeepError> {
        self.keep_with(None, Box::new(log))
    }

    /// [`keep`](Self::keep) at the tracker with this URL.
    ///
    /// # Errors
    /// Also for a URL that is not a tracker's.
    pub fn keep_at(&self, url: &str) -> Result<Kept, KeepError> {
        self.keep_with(Some(url.to_owned()), Box::new(log))
    }

    pub(crate) fn keep_with(
        &self,
        url: Option<String>,
        listener: Listener,
    ) -> Result<Kept, KeepError> {
        if let Some(kept) = self.peer.keeping.state(&self.name) {
            return Ok(kept);
        }
        let name = self.name.to_string();
        let kept = self.peer.keep(Kind::State, name, url, None, listener)?;
        lock(&self.peer.keeping.states).push((Arc::clone(&self.name), kept.clone()));
        Ok(kept)
    }

    /// Merges writes that [`Tables::encode`](easypeers_core::state::Tables::encode) has exported
    /// into this state.
    #[cfg(feature = "javascript")]
    pub(crate) fn merge(&self, writes: &[u8]) -> Result<(), AppError> {
        let wall_ms = self.peer.states().wall_ms();
        let mut documents = self.peer.states().lock();
        let merged = documents.tables.merge(&self.name, writes, wall_ms);
        // The other members may lack these writes, as they may lack those from the store.
        documents.tables.has_news_from_store = true;
        drop(documents);
        self.peer.announce();
        merged.map(drop).map_err(AppError::bad_value)
    }

    /// All keys and values, as an object.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let all = self.peer.states().lock().tables.changes(&self.name, 0);
        let all = all.into_iter().map(StateChange::of);
        all.filter_map(|change| Some((change.key, change.value?)))
            .collect()
    }

    /// Waits until this peer has [joined](Easypeers::joined), and has received the state from the
    /// members that were there before it.
    ///
    /// If the state is [kept](Self::keep), it also waits for the tracker's copy, and keeps waiting
    /// while the tracker cannot be reached.
    ///
    /// # Errors
    /// [`SendError::StoreRefused`], for example if the tracker has no store or the password is
    /// wrong, and [`SendError::Closed`].
    pub async fn loaded(&self) -> Result<(), SendError> {
        let refusal = self
            .peer
            .states()
            .until(|documents| match documents.is_loaded(&self.name) {
                true => Some(None),
                false => documents.refusal(&self.name).cloned().map(Some),
            });
        let Some(trouble) = refusal.await.ok_or(SendError::Closed)? else {
            return Ok(());
        };
        let kept = self.peer.keeping.state(&self.name);
        let error = kept.ok_or(SendError::Closed)?.error(&trouble);
        Err(SendError::StoreRefused(Box::new(error)))
    }

    /// [`loaded`](Self::loaded) for a game loop. It returns `None` instead of waiting.
    ///
    /// ```
    /// # fn frame(level: easypeers::SharedState) {
    /// match level.try_loaded() {
    ///     None => println!("Loading"),
    ///     Some(Ok(())) => println!("{}", level.to_json()),
    ///     Some(Err(error)) => println!("Cannot load your game: {error}"),
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn try_loaded(&self) -> Option<Result<(), SendError>> {
        self.loaded().now_or_never()
    }

    /// Whether this copy of the state is up to date with the other members and, if the state is
    /// kept, with the tracker's store.
    ///
    /// It is `false` while this peer resynchronises: after joining, after a sleep, and after a time
    /// without connections. Writes are accepted all the same.
    ///
    /// It stays `false` if the store refuses to load the state, for example because of a wrong
    /// password. [`try_loaded`](Self::try_loaded) then has the reason.
    #[must_use]
    pub fn is_current(&self) -> bool {
        (self.peer.states().lock()).is_current(&self.name, self.peer.states().wall_ms())
    }

    /// Waits until [`is_current`](Self::is_current) returns the given value.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn until_current(&self, is_current: bool) -> Result<(), SendError> {
        let found = self.peer.states().until(|documents| {
            (documents.is_current(&self.name, self.peer.states().wall_ms()) == is_current)
                .then_some(())
        });
        found.await.ok_or(SendError::Closed)
    }

    /// A stream that yields the existing keys, and then every change, including this peer's own.
    ///
    /// A slow reader gets only the newest change of each key, so it never falls behind.
    #[must_use]
    pub fn changes(&self) -> StateChanges {
        StateChanges::new(Arc::clone(self.peer.states()), Arc::clone(&self.name))
    }
}

fn json_of<T: Payload>(value: &T) -> Result<Arc<str>, AppError> {
    match value.to_value()? {
        Value::Json(text) => Ok(text),
        _ => Err(AppError::bad_value("a state holds JSON, not bytes")),
    }
}

fn log(error: Option<&KeepError>) {
    if let Some(error) = error {
        tracing::warn!(error = %crate::visible(&error.to_string()), "a state is not kept as it should be");
    }
}

/// A key of a [`SharedState`] has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StateChange {
    /// The key.
    pub key: String,
    /// The key's value, or `None` if the key is deleted.
    pub value: Option<serde_json::Value>,
    /// The member that wrote the value. Other members relay writes, so this is not authenticated.
    pub from: PeerId,
}

impl StateChange {
    fn of(change: Change) -> Self {
        Self {
            key: change.key,
            value: change
                .value
                .map(|json| serde_json::from_str(&json).unwrap_or_default()),
            from: change.author,
        }
    }
}

/// The changes of one [`SharedState`], as a [`Stream`]. It ends when the peer is closed.
pub struct StateChanges(AssertUnwindSafe<Pin<Box<dyn Stream<Item = Change> + Send + Sync>>>);

impl StateChanges {
    fn new(states: Arc<States>, name: Arc<str>) -> Self {
        let batches = stream::unfold(
            (states, name, 0),
            |(states, name, mut version)| async move {
                let found = states.until(|replica| {
                    let after = std::mem::replace(&mut version, replica.tables.version());
                    Some(replica.tables.changes(&name, after)).filter(|changes| !changes.is_empty())
                });
                let batch = found.await?;
                Some((stream::iter(batch), (states, name, version)))
            },
        );
        // Without `fuse`, the stream would panic when it is read again after its end.
        Self(AssertUnwindSafe(Box::pin(batches.flatten().fuse())))
    }

    /// The next change; `None` when the peer is closed. Nothing is lost if the future is dropped.
    pub async fn next(&mut self) -> Option<StateChange> {
        StreamExt::next(self).await
    }

    /// The next change if there is one. It never waits and needs no async runtime, so a game loop
    /// can call it in every frame.
    pub fn try_recv(&mut self) -> Option<StateChange> {
        self.next().now_or_never().flatten()
    }
}

impl Stream for StateChanges {
    type Item = StateChange;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<StateChange>> {
        let next = self.0.0.as_mut().poll_next(cx);
        next.map(|change| change.map(StateChange::of))
    }
}

impl fmt::Debug for StateChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StateChanges")
    }
}
