//! Runs the functions of [`SharedState::update`], and runs them again when another member's write
//! has come first.
//!
//! The core decides which functions have to run, and names them by their *slots*. This module keeps
//! the functions. `peer/js/state-updates.js` does the same for JavaScript.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, MutexGuard};

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::Write;

use super::{SharedState, json_of};
use crate::keep::lock;
use crate::model::{
    AppError, Payload, SendError, States, UpdateFunction, UpdateFunctions, Value, checked_json,
};

type Json = Option<Arc<str>>;

impl SharedState {
    /// Computes a key's new value from its present one, writes it and returns it. Use it for
    /// lists and defaults, and wherever else a value depends on the previous one.
    ///
    /// `change` runs before this method returns. If another member's write turns out to have come
    /// first, it runs again on the new value, in a task of the peer. So each update counts exactly
    /// once, also after an outage, as long as this peer runs. `change` must be quick, have no side
    /// effects, and not write to a state itself.
    ///
    /// The returned value is that of the first run. If a later run panics or gets a value that is
    /// not a `T`, the update is skipped with a warning in the log.
    ///
    /// ```no_run
    /// # fn run(game: easypeers::SharedState, name: String) -> Result<(), easypeers::AppError> {
    /// game.update("record", |record: Option<u32>| record.unwrap_or(0).max(42))?;
    /// game.update("players", move |players: Option<Vec<String>>| {
    ///     [players.unwrap_or_default(), vec![name.clone()]].concat()
    /// })?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The errors of [`set`](Self::set), and [`AppError::BadValue`] if the present value is not a
    /// `T`. Then nothing has changed.
    pub fn update<T: Payload + 'static>(
        &self,
        key: &str,
        change: impl Fn(Option<T>) -> T + Send + 'static,
    ) -> Result<T, AppError> {
        self.update_json(key, move |old| {
            let old = old.map(|json| T::from_value(Value::Json(json)));
            let value = change(old.transpose()?);
            Ok((Some(json_of(&value)?), value))
        })
    }

    /// Writes a value that gives way to any other.
    pub(super) fn set_default(&self, key: &str, json: Arc<str>) -> Result<(), AppError> {
        self.update_json(key, move |old| {
            Ok((old.or_else(|| Some(Arc::clone(&json))), ()))
        })
    }

    /// `change` returns the new JSON, and the result for the caller.
    fn update_json<T>(
        &self,
        key: &str,
        change: impl Fn(Json) -> Result<(Json, T), AppError> + Send + 'static,
    ) -> Result<T, AppError> {
        self.check_key(key)?;
        self.take_missed(key);
        let (states, author) = (self.peer.states(), self.peer.address());
        let mut turn = Turn::wait(states);
        let mut run = Run::begin(states, &turn.0, &self.name, key)?;
        let (json, result) = change(run.json.clone())?;
        run.take(json)?;
        if let Some(slot) = run.finish(author, true)? {
            turn.keep(&self.name, slot, Box::new(move |old| Ok(change(old)?.0)));
        }
        if turn.0.author.replace(author).is_none() {
            states.spawner.spawn(rerun_until_closed(
                Arc::clone(states),
                self.peer.announcer(),
            ));
        }
        drop(turn);
        self.peer.announce();
        Ok(result)
    }
}

/// Runs the functions again whenever a value lacks their results, and drops them at the end.
async fn rerun_until_closed(states: Arc<States>, announce: impl Fn()) {
    while let Some((name, key)) = states
        .until(|documents| {
            let due = documents
                .tables
                .any_due_key()
                .filter(|_| !documents.is_closed);
            due.map(|(name, key)| (name.to_owned(), key.to_owned()))
        })
        .await
    {
        let turn = Turn::wait(&states);
        if let (Ok(run), Some(author)) = (Run::begin(&states, &turn.0, &name, &key), turn.0.author)
            && let Err(error) = run.finish(author, false)
        {
            warn(&name, &key, &error);
        }
        drop(turn);
        announce();
    }
    let functions = std::mem::take(&mut lock(&states.updates).states);
    drop(functions);
}

/// One update of a key that is in progress.
struct Run<'a> {
    states: &'a States,
    name: &'a str,
    key: &'a str,
    /// The value after the functions that have run so far.
    json: Json,
    has_changed: bool,
}

impl<'a> Run<'a> {
    /// Reads the value, and runs the earlier functions whose results it lacks.
    fn begin(
        states: &'a States,
        functions: &UpdateFunctions,
        name: &'a str,
        key: &'a str,
    ) -> Result<Self, AppError> {
        let mut documents = states.lock();
        if documents.is_closed {
            return Err(SendError::Closed.into());
        }
        let (json, slots) = documents.tables.begin_update(name, key);
        drop(documents);
        let mut run = Self {
            states,
            name,
            key,
            json,
            has_changed: false,
        };
        let ours = functions.states.iter().find(|(other, _)| **other == *name);
        for change in slots.iter().filter_map(|slot| ours?.1.get(*slot)) {
            let result = catch_unwind(AssertUnwindSafe(|| change(run.json.clone())));
            let result = result.unwrap_or_else(|_| Err(AppError::bad_value("it panicked")));
            if let Err(error) = result.and_then(|json| run.take(json)) {
                warn(name, key, &error);
            }
        }
        Ok(run)
    }

    /// Takes the result of a function.
    fn take(&mut self, json: Json) -> Result<(), AppError> {
        json.as_deref().map(checked_json).transpose()?;
        // Another member may have written the same value with its fields in another order.
        let parsed = |json: &Json| serde_json::from_str::<serde_json::Value>(json.as_ref()?).ok();
        let old = parsed(&self.json);
        if json != self.json && (old.is_none() || old != parsed(&json)) {
            self.json = json;
            self.has_changed = true;
        }
        Ok(())
    }

    /// Writes the result. Returns the slot for the new function, if there is one to keep.
    fn finish(self, author: PeerId, is_new: bool) -> Result<Option<usize>, AppError> {
        let value = self.json.as_deref().filter(|_| self.has_changed);
        let write = Write::new(self.key, self.states.wall_ms(), author, value.unwrap_or(""));
        let mut documents = self.states.lock();
        if documents.is_closed {
            return Err(SendError::Closed.into());
        }
        documents
            .finish_update(self.name, write, is_new)
            .map_err(|full| AppError::StateFull(full.0))
    }
}

fn warn(name: &str, key: &str, error: &AppError) {
    let error = crate::visible(&error.to_string()).to_string();
    tracing::warn!(
        state = name,
        key,
        error,
        "an update could not run again, and is skipped"
    );
}

thread_local! {
    static IS_UPDATING: Cell<bool> = const { Cell::new(false) };
}

/// Refuses a write from inside the function of an update, because each run would repeat it.
pub(super) fn refuse_nesting() -> Result<(), AppError> {
    match IS_UPDATING.get() {
        true => Err(AppError::bad_value(
            "the function of update may run again, so it must not write to a state. Write after update has returned",
        )),
        false => Ok(()),
    }
}

/// A lock guard that keeps other threads from updating a peer's states.
struct Turn<'a>(MutexGuard<'a, UpdateFunctions>);

impl<'a> Turn<'a> {
    fn wait(states: &'a States) -> Self {
        IS_UPDATING.set(true);
        Self(lock(&states.updates))
    }

    /// Stores a function. The core gives out the slots of a state in order, and then from the
    /// start.
    fn keep(&mut self, name: &Arc<str>, slot: usize, function: UpdateFunction) {
        let states = &mut self.0.states;
        match states.iter_mut().find(|(other, _)| other == name) {
            Some((_, functions)) if slot < functions.len() => functions[slot] = function,
            Some((_, functions)) => functions.push(function),
            None => states.push((Arc::clone(name), vec![function])),
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        IS_UPDATING.set(false);
    }
}
