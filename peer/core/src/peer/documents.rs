//! The shared states of a peer, and the keepers of its documents. The application reads and writes them between the peer's turns,
//! and they outlast memberships.
//!
//! Invariant: a write belongs to the swarm that the application had chosen when it made the write.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::{Login, User};
use easypeers_proto::tracker::hints::Prefix;
use easypeers_proto::wire::state::Write;
use easypeers_proto::{InfoHash, PeerId};

use super::keep::{Job, Keeper, Trouble};
use crate::state::{Full, Tables};
use crate::time::{Mono, Now};
use crate::tracker::TrackerId;

/// What the application sees of the life of the membership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// Counts the times that the peer began to catch up.
    pub round: u64,
    pub is_in: bool,
    /// The states have what the other members have.
    pub is_current: bool,
    /// They have had that once in this membership.
    pub has_loaded: bool,
    /// Counts the times that they became current.
    pub serial: u64,
    pub is_linked: bool,
    /// There has been no link for a while.
    pub is_stranded: bool,
    /// Every tracker has failed.
    pub lacks_tracker: bool,
    pub is_host: bool,
}

#[derive(Debug)]
pub struct Documents {
    pub tables: Tables,
    /// In a topic with a key. It must be set before the first membership.
    pub key: Option<Arc<Key>>,
    /// In a room with passes: the user of the last pass. Its id never changes.
    pub user: Option<User>,
    /// The application has opened a state, or any document.
    pub is_open: bool,
    pub is_used: bool,
    /// The peer has ended, so a write would reach nobody.
    pub is_closed: bool,
    /// The peer will have a turn soon. One is enough for a burst of writes.
    pub is_peer_called: bool,
    /// The last [serial](Standing::serial) that the application's listeners have had, if it reports that.
    pub listened: Option<u64>,
    /// The writers that came in before this peer, or may be doing that right now. For a viewer these are all writers.
    pub earlier: Vec<PeerId>,
    pub(super) standing: Standing,
    /// The peer has slept if the wall clock is beyond this. It learns that only with its next turn.
    pub(super) awake_until_ms: u64,
    /// A store has just turned out to be empty. Another member may have found that too, and be filling the document.
    pub(super) is_store_empty: bool,
    /// The swarm of the topic, and the one that the application has chosen.
    home: InfoHash,
    swarm: InfoHash,
    /// Counts the changes of swarm. Memberships of earlier ones go on with the tables that they left.
    generation: u64,
    former_tables: Vec<(u64, Tables)>,
    keepers: Vec<Keeper>,
    /// The trackers at which documents have been kept, and those that send hints on their current connections.
    pub stores: Vec<TrackerId>,
    hinting_trackers: Vec<TrackerId>,
}

impl Documents {
    /// Whether the peer has had its turns until this time of the wall clock.
    #[must_use]
    pub const fn is_awake(&self, wall_ms: u64) -> bool {
        wall_ms <= self.awake_until_ms
    }

    /// The standing at this time of the wall clock.
    #[must_use]
    pub const fn standing(&self, wall_ms: u64) -> Standing {
        let mut standing = self.standing;
        if !self.is_awake(wall_ms) {
            (standing.is_in, standing.is_current, standing.is_host) = (false, false, false);
        }
        standing
    }

    /// Whether a state has what the other members have, and what its store has.
    #[must_use]
    pub fn is_current(&self, name: &str, wall_ms: u64) -> bool {
        let standing = self.standing(wall_ms);
        let keeper = self.keeper_of(name);
        standing.is_current && keeper.is_none_or(|it| it.is_current(standing.is_linked))
    }

    /// Whether all states are current. The host runs requests only then.
    #[must_use]
    pub fn are_states_current(&self, wall_ms: u64) -> bool {
        let standing = self.standing(wall_ms);
        let mut kept = self.keepers.iter().filter(|it| it.kind == Kind::State);
        (standing.is_current || !self.is_open) && kept.all(|it| it.is_current(standing.is_linked))
    }

    /// Whether a state has been current, or has all that is in reach.
    #[must_use]
    pub fn is_loaded(&self, name: &str) -> bool {
        (self.keeper_of(name)).map_or(self.standing.has_loaded, |it| it.has_loaded)
    }

    /// Why the store refuses to load a kept state.
    #[must_use]
    pub fn refusal(&self, name: &str) -> Option<&Trouble> {
        let keeper = self.keeper_of(name).filter(|it| !it.is_read)?;
        (keeper.progress.trouble.as_ref()).filter(|it| !it.is_passing())
    }

    /// Makes a write of this peer, whose `time` is the wall clock.
    ///
    /// # Errors
    /// [`Full`], and nothing has changed.
    pub fn set(&mut self, name: &str, write: Write<'_>) -> Result<(), Full> {
        self.tables.set(name, write)?;
        self.on_written(name);
        Ok(())
    }

    /// The JSON of a key, and the time to pass to [`update`](Self::update).
    #[must_use]
    pub fn read(&self, name: &str, key: &str) -> (Option<Arc<str>>, u64) {
        (self.tables.get(name, key), self.tables.time(name, key))
    }

    /// Makes a write that was computed from the value with this `time`. It loses against every later write.
    ///
    /// # Errors
    /// [`Full`], and nothing has changed.
    pub fn update(&mut self, name: &str, write: Write<'_>) -> Result<(), Full> {
        self.tables.update(name, write)?;
        self.on_written(name);
        Ok(())
    }

    fn on_written(&mut self, name: &str) {
        if let Some(keeper) = self.keepers.iter_mut().find(|it| it.keeps_state(name)) {
            keeper.changed();
        }
    }

    /// The application chooses a swarm. Returns the generation of the membership that will join it.
    pub fn move_to(&mut self, swarm: InfoHash) -> u64 {
        if std::mem::replace(&mut self.swarm, swarm) != swarm {
            let left = self.tables.clone();
            self.tables.clear();
            for keeper in &mut self.keepers {
                match swarm == self.home {
                    true => keeper.return_home(&mut self.tables),
                    false => keeper.leave_home(&left),
                }
            }
            self.former_tables.push((self.generation, left));
            self.generation = self.generation.saturating_add(1);
        }
        self.reset_standing();
        self.generation
    }

    /// A membership of this generation begins.
    pub(super) fn join(&mut self, generation: u64) {
        self.former_tables.retain(|(other, _)| *other >= generation);
        self.hinting_trackers.clear();
        self.choose_polling();
        if generation == self.generation {
            self.reset_standing();
        }
    }

    fn reset_standing(&mut self) {
        self.begin_round();
        self.standing = Standing {
            round: self.standing.round,
            serial: self.standing.serial,
            ..Standing::default()
        };
        self.awake_until_ms = u64::MAX;
        self.keepers.iter_mut().for_each(|it| it.has_loaded = false);
    }

    pub(super) fn begin_round(&mut self) {
        self.standing.round = self.standing.round.saturating_add(1);
        (self.standing.is_in, self.standing.is_current) = (false, false);
        self.keepers.iter_mut().for_each(Keeper::reload);
    }

    /// Whether the application has chosen no other swarm since this generation.
    pub(super) const fn is_for(&self, generation: u64) -> bool {
        generation == self.generation
    }

    pub(super) fn tables_of(&mut self, generation: u64) -> &mut Tables {
        let left = self
            .former_tables
            .iter_mut()
            .find(|(other, _)| *other == generation);
        left.map_or(&mut self.tables, |(_, tables)| tables)
    }

    /// Whether the application has chosen the swarm of the topic, from which the keys of kept documents come.
    #[must_use]
    pub fn is_home(&self) -> bool {
        self.swarm == self.home
    }

    /// Why this peer cannot go on with this pass. Its documents and waiting messages belong to one room and one user.
    #[must_use]
    pub fn conflict_with(&self, login: &Login) -> Option<&'static str> {
        let pass = &login.pass;
        if (self.key.as_ref()).is_some_and(|it| it.room(&pass.room) != login.key.room(&pass.room)) {
            return Some("the room has another key now. Close this peer, and log in again");
        }
        (self
            .user
            .as_ref()
            .is_some_and(|it| it.id() != pass.user.id()))
        .then_some("the pass is for another user than before. Close this peer, and log in again")
    }

    /// Takes the user and the room's key from a pass. That is the edit key or the view key, by the user's present role.
    pub fn adopt(&mut self, topic: &str, login: &Login) {
        for keeper in &mut self.keepers {
            let keys = DocumentKeys::with_key(topic, &login.key, keeper.kind, &keeper.name);
            keeper.set_keys(self.home, keys);
            if login.pass.can_write {
                keeper.undo_refused_writes(&mut self.tables);
            }
        }
        self.key = Some(Arc::clone(&login.key));
        self.user = Some(login.pass.user.clone());
    }

    /// Starts to keep a document.
    pub fn keep(&mut self, mut keeper: Keeper) {
        if keeper.kind == Kind::State && self.tables.written(&keeper.name) > 0 {
            keeper.changed();
        }
        self.is_used = true;
        if let Some(tracker) = keeper.tracker.filter(|it| !self.stores.contains(it)) {
            self.stores.push(tracker);
        }
        self.keepers.push(keeper);
        self.choose_polling();
    }

    /// A tracker says that these documents have changed. An empty list stands for all.
    pub fn on_hint(&mut self, tracker: TrackerId, documents: &[Prefix]) {
        if !self.hinting_trackers.contains(&tracker) {
            self.hinting_trackers.push(tracker);
            self.choose_polling();
        }
        for keeper in self.keepers().filter(|it| it.tracker == Some(tracker)) {
            keeper.on_hint(documents);
        }
    }

    /// The connection to a tracker has ended or is new, so no hints come from there for now.
    pub fn on_hints_lost(&mut self, tracker: TrackerId) {
        self.hinting_trackers.retain(|it| *it != tracker);
        self.choose_polling();
    }

    fn choose_polling(&mut self) {
        let documents = self.keepers.len();
        for keeper in &mut self.keepers {
            let has_hints = keeper
                .tracker
                .is_some_and(|it| self.hinting_trackers.contains(&it));
            keeper.follow(has_hints, documents);
        }
    }

    pub fn stop_keeping(&mut self, id: u64) {
        self.keepers.retain(|it| it.id != id);
    }

    pub fn keeper(&mut self, id: u64) -> Option<&mut Keeper> {
        self.keepers.iter_mut().find(|it| it.id == id)
    }

    fn keeper_of(&self, state: &str) -> Option<&Keeper> {
        self.keepers.iter().find(|it| it.keeps_state(state))
    }

    pub(super) fn keepers(&mut self) -> impl Iterator<Item = &mut Keeper> {
        self.keepers.iter_mut()
    }

    /// The next job of a keeper. It replaces one that is under way. `now` is by any clock that stays the same for this keeper.
    pub fn poll_job(&mut self, id: u64, now: Now) -> Option<Job> {
        let keeper = self.keepers.iter_mut().find(|it| it.id == id)?;
        let was_loaded = keeper.is_loaded;
        let job = keeper.poll_job(now, &mut self.tables);
        if keeper.is_loaded && !was_loaded && keeper.is_empty() {
            self.is_store_empty = true;
            (self.standing.is_current, self.standing.lacks_tracker) = (false, false);
        }
        self.note_loaded();
        job
    }

    /// The last job of a keeper has ended.
    pub fn on_job(&mut self, id: u64, now: Mono, result: Result<Vec<u8>, Trouble>) {
        if let Some(keeper) = self.keeper(id) {
            keeper.on_job(now, result);
        }
    }

    pub(super) fn note_loaded(&mut self) {
        let Standing {
            is_current,
            is_stranded,
            lacks_tracker,
            ..
        } = self.standing;
        for keeper in self.keepers.iter_mut().filter(|it| it.is_read) {
            let is_enough = is_stranded && (lacks_tracker || !keeper.is_empty());
            keeper.has_loaded |= is_current || is_enough;
        }
    }
}

/// A handle to the [`Documents`] of one peer.
#[derive(Debug, Clone)]
pub struct SharedDocuments(Arc<Mutex<Documents>>);

impl SharedDocuments {
    /// `home` is the swarm of the topic. `is_json` checks the values of others.
    #[must_use]
    pub fn new(home: InfoHash, swarm: InfoHash, is_json: fn(&str) -> bool) -> Self {
        Self(Arc::new(Mutex::new(Documents {
            tables: Tables::new(is_json),
            key: None,
            user: None,
            is_open: false,
            is_used: false,
            is_closed: false,
            is_peer_called: false,
            listened: None,
            earlier: Vec::new(),
            standing: Standing::default(),
            awake_until_ms: u64::MAX,
            is_store_empty: false,
            home,
            swarm,
            generation: 0,
            former_tables: Vec::new(),
            keepers: Vec::new(),
            stores: Vec::new(),
            hinting_trackers: Vec::new(),
        })))
    }

    /// No code of the application may run while it is held.
    pub fn lock(&self) -> MutexGuard<'_, Documents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
