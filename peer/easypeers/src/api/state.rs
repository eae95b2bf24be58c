//! Shared states: maps of JSON that all members hold.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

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
use crate::rt::Clock;

impl Easypeers {
    /// Opens the state with this name: a map that all members share, for scores, boards and settings.
    ///
    /// ```no_run
    /// # async fn run(peer: easypeers::Easypeers) -> Result<(), easypeers::AppError> {
    /// let scores = peer.state("scores")?;
    /// scores.loaded().await?;
    /// let mine = scores.get::<u32>("anna")?.unwrap_or(0);
    /// scores.set("anna", &(mine + 1))?;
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
        if !std::mem::replace(&mut self.states().lock().is_open, true) {
            self.states().lock().is_used = true;
            self.announce();
        }
        Ok(state)
    }

    /// Tells readers and the driver of a change.
    pub(crate) fn announce(&self) {
        let states = self.states();
        states.notify();
        if !std::mem::replace(&mut states.lock().is_peer_called, true) {
            // With a full queue the driver has a turn anyway, and looks in each.
            let _ = self.tell(Command::App(AppCommand::LookAtStates));
        }
    }

    pub(crate) const fn states(&self) -> &Arc<States> {
        &self.shared.states
    }
}

/// A map that all members share. A write shows here at once, and the last write to a key wins. It keeps its peer running.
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
        text.map(|it| T::from_value(Value::Json(it))).transpose()
    }

    /// Sets a key. Of the writes to one key that still wait, only the newest goes out. [`Easypeers::flush`] waits for them.
    ///
    /// # Errors
    /// [`AppError::BadValue`] for bytes and for the key `__proto__`, [`AppError::TooLong`] for a key above 255 bytes,
    /// [`AppError::StateFull`], [`AppError::ReadOnly`], and if the peer is closed. Then nothing has changed.
    pub fn set<T: Payload>(&self, key: &str, value: &T) -> Result<(), AppError> {
        match value.to_value()? {
            Value::Json(text) => self.write(key, checked_json(&text)?),
            _ => Err(AppError::bad_value("a state holds JSON, not bytes")),
        }
    }

    /// Deletes a key, also one that has not arrived here yet.
    ///
    /// # Errors
    /// Those of [`set`](Self::set).
    pub fn delete(&self, key: &str) -> Result<(), AppError> {
        self.write(key, "")
    }

    fn write(&self, key: &str, value: &str) -> Result<(), AppError> {
        if !self.peer.can_write() {
            return Err(AppError::ReadOnly);
        }
        within("the key", key.len(), MAX_KEY)?;
        if key == RESERVED_KEY {
            return Err(AppError::bad_value(
                "\"__proto__\" cannot be a key, because it is special in JavaScript. Give your keys a prefix",
            ));
        }
        let write = Write {
            key,
            time: Clock::start().wall_ms(),
            author: self.peer.address(),
            value,
        };
        let mut replica = self.peer.states().lock();
        if replica.is_closed {
            return Err(SendError::Closed.into());
        }
        (replica.set(&self.name, write)).map_err(|full| AppError::StateFull(full.0))?;
        drop(replica);
        self.peer.announce();
        Ok(())
    }

    /// Keeps this state at the peer's first tracker, which needs `--store` and cannot read it. It then outlasts its last member.
    /// A second call gives the same handle.
    ///
    /// ```no_run
    /// # async fn run(peer: easypeers::Easypeers) -> Result<(), Box<dyn std::error::Error>> {
    /// let board = peer.state("board")?;
    /// let kept = board.keep()?;
    /// kept.loaded().await?;
    /// board.set("round", &(board.get::<u32>("round")?.unwrap_or(0) + 1))?;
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

    /// Takes writes as [`Tables::encode`](easypeers_core::state::Tables::encode) makes them.
    #[cfg(feature = "javascript")]
    pub(crate) fn merge(&self, writes: &[u8]) -> Result<(), AppError> {
        let wall_ms = Clock::start().wall_ms();
        let merged = (self.peer.states().lock().tables).merge(&self.name, writes, wall_ms);
        self.peer.announce();
        merged.map(drop).map_err(AppError::bad_value)
    }

    /// All keys and values, as an object.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let all = self.peer.states().lock().tables.changes(&self.name, 0);
        let all = all.into_iter().map(StateChange::of);
        all.filter_map(|it| Some((it.key, it.value?))).collect()
    }

    /// Waits until this peer has [joined](Easypeers::joined), and has what the members before it had. If the state is
    /// [kept](Self::keep), it also waits for the tracker's copy. That goes on while the tracker cannot be reached.
    ///
    /// # Errors
    /// [`SendError::StoreRefused`], for example if the tracker has no store or the password is wrong, and [`SendError::Closed`].
    pub async fn loaded(&self) -> Result<(), SendError> {
        let refusal = self
            .peer
            .states()
            .until(|it| match it.is_loaded(&self.name) {
                true => Some(None),
                false => it.refusal(&self.name).cloned().map(Some),
            });
        let Some(trouble) = refusal.await.ok_or(SendError::Closed)? else {
            return Ok(());
        };
        let kept = self.peer.keeping.state(&self.name);
        let error = kept.ok_or(SendError::Closed)?.error(&trouble);
        Err(SendError::StoreRefused(Box::new(error)))
    }

    /// Whether the state has what the other members have, and what its store has. It is `false` while this peer catches up: at
    /// first, after a sleep and after a time without links. Writes are taken all the same.
    #[must_use]
    pub fn is_current(&self) -> bool {
        (self.peer.states().lock()).is_current(&self.name, Clock::start().wall_ms())
    }

    /// Waits until [`is_current`](Self::is_current) is this.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn until_current(&self, is_current: bool) -> Result<(), SendError> {
        let found = self.peer.states().until(|it| {
            (it.is_current(&self.name, Clock::start().wall_ms()) == is_current).then_some(())
        });
        found.await.ok_or(SendError::Closed)
    }

    /// The keys that are there, and then every change, also those of this peer. A slow reader gets only the newest change of
    /// each key, so it never falls behind.
    #[must_use]
    pub fn changes(&self) -> StateChanges {
        StateChanges::new(Arc::clone(self.peer.states()), Arc::clone(&self.name))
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
    /// Its value, or `None` if it is deleted.
    pub value: Option<serde_json::Value>,
    /// The member that wrote it. Other members pass writes on, so this is not proven.
    pub from: PeerId,
}

impl StateChange {
    fn of(change: Change) -> Self {
        Self {
            key: change.key,
            value: (change.value).map(|it| serde_json::from_str(&it).unwrap_or_default()),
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
                    Some(replica.tables.changes(&name, after)).filter(|it| !it.is_empty())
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

    /// The next change if there is one. It never waits and needs no async runtime, so a game loop can call it in every frame.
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
