//! The data that the application and the peer both access: the shared states, the room's clock, and
//! the keepers that persist documents in a tracker's store.
//!
//! A *document* is a shared state or other synchronised data, such as a Yjs document. The
//! application reads and writes between the peer's *turns*, which are the runs of the peer's state
//! machine.
//!
//! A *membership* is one stay of the peer in one *swarm*, which is a room as the tracker identifies
//! it. The documents outlast a membership, because the application can move from the topic's own
//! swarm (*home*) to another one. Each move starts a new *generation* with its own state tables.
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
use crate::room_clock::RoomClock;
use crate::state::{Full, Reach, Tables};
use crate::time::{Mono, Now};
use crate::tracker::TrackerId;

/// How far the peer is synchronised with its room, as the application sees it. The states are
/// *current* when they are up to date with the other members.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// How often the peer has begun to resynchronise.
    pub round: u64,
    /// The peer has entered the room, which gives it a place in the order that decides the host.
    pub is_in: bool,
    /// The states are up to date with those of the other members.
    pub is_current: bool,
    /// The states have been current at least once in this membership.
    pub has_loaded: bool,
    /// How often the states have become current.
    pub serial: u64,
    /// The peer has a link to at least one other peer.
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
    pub clock: RoomClock,
    /// The edit key or the view key, if the room has keys. It must be set before the first
    /// membership.
    pub key: Option<Arc<Key>>,
    /// In a room with passes, which are the backend's proofs of a login: the user that the last
    /// pass named. The user's id never changes.
    pub user: Option<User>,
    /// The application has opened a shared state.
    pub is_open: bool,
    /// The application has opened a document of any kind.
    pub is_used: bool,
    /// The peer has ended, so a write would reach nobody.
    pub is_closed: bool,
    /// A turn of the peer has already been requested, so further writes need not request another.
    pub is_peer_called: bool,
    /// The last [serial](Standing::serial) for which the application's listeners have run, or
    /// `None` if the application does not report that.
    pub listened: Option<u64>,
    /// The members with write access that entered the room before this peer, or may be entering
    /// right now. For a viewer, which can only read, this lists all writers.
    pub earlier: Vec<PeerId>,
    pub(super) standing: Standing,
    /// If the wall clock is past this time, the peer has slept. The application may read before the
    /// peer's next turn detects that.
    pub(super) awake_until_ms: u64,
    /// If the wall clock is past this time, the peer is a host that has stalled, and may have been
    /// replaced.
    pub(super) sure_until_ms: u64,
    /// A store has just turned out to be empty. Another member may have found that too, and be
    /// filling the document.
    pub(super) is_store_empty: bool,
    /// The swarm that is derived from the topic.
    home: InfoHash,
    /// The swarm that the application has chosen.
    swarm: InfoHash,
    /// How often the application has changed the swarm.
    generation: u64,
    /// The tables of earlier generations, which their memberships use until they have ended.
    former_tables: Vec<(u64, Tables)>,
    keepers: Vec<Keeper>,
    /// The trackers at which documents have been kept.
    pub stores: Vec<TrackerId>,
    /// The trackers that report changed documents on their current connections, which makes polling
    /// unnecessary.
    notifying_trackers: Vec<TrackerId>,
}

impl Documents {
    /// Whether the peer can be assumed not to have slept between its last turn and this time of the
    /// wall clock.
    #[must_use]
    pub const fn is_awake(&self, wall_ms: u64) -> bool {
        wall_ms <= self.awake_until_ms
    }

    /// The standing at this time of the wall clock. If the peer's next turn is overdue, the result
    /// already reflects the stall or the sleep that this turn will detect.
    #[must_use]
    pub const fn standing(&self, wall_ms: u64) -> Standing {
        let mut standing = self.standing;
        standing.is_current &= wall_ms <= self.sure_until_ms;
        if !self.is_awake(wall_ms) {
            standing.is_in = false;
            standing.is_current = false;
            standing.is_host = false;
        }
        standing
    }

    /// Whether a state is up to date with the other members and with its store.
    #[must_use]
    pub fn is_current(&self, name: &str, wall_ms: u64) -> bool {
        let standing = self.standing(wall_ms);
        let keeper = self.keeper_of(name);
        standing.is_current && keeper.is_none_or(|keeper| keeper.is_current(standing.is_linked))
    }

    /// Whether all states are current. The host runs the requests that are meant for it only then.
    #[must_use]
    pub fn are_states_current(&self, wall_ms: u64) -> bool {
        let standing = self.standing(wall_ms);
        let mut kept = self
            .keepers
            .iter()
            .filter(|keeper| keeper.kind == Kind::State);
        (standing.is_current || !self.is_open)
            && kept.all(|keeper| keeper.is_current(standing.is_linked))
    }

    /// Whether a state has been current, or has been read from its store while no member was
    /// reachable.
    #[must_use]
    pub fn is_loaded(&self, name: &str) -> bool {
        (self.keeper_of(name)).map_or(self.standing.has_loaded, |keeper| keeper.has_loaded)
    }

    /// Whether the room or the store may have keys of a state that this peer has never seen.
    #[must_use]
    pub fn is_loading(&self, name: &str, wall_ms: u64) -> bool {
        !self.is_loaded(name) && !self.is_current(name, wall_ms)
    }

    /// The permanent error with which the store refuses to load a persisted state, if any.
    #[must_use]
    pub fn refusal(&self, name: &str) -> Option<&Trouble> {
        let keeper = self.keeper_of(name).filter(|keeper| !keeper.is_read)?;
        (keeper.progress.trouble.as_ref()).filter(|trouble| !trouble.is_passing())
    }

    /// Makes a write of this peer, whose `time` is the wall clock.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit, in which case nothing changes.
    pub fn set(&mut self, name: &str, write: Write<'_>) -> Result<(), Full> {
        self.tables.set(name, write)?;
        self.on_written(name);
        Ok(())
    }

    /// Whether everybody who has this state can get our writes. A lone member of a kept state still
    /// has to save them.
    fn is_shared(&self, name: &str) -> bool {
        let is_kept = || self.keepers.iter().any(|keeper| keeper.keeps_state(name));
        self.standing.is_linked || !(self.standing.lacks_tracker || is_kept())
    }

    /// Adds `by` to the key of `write`, whose `time` is the wall clock. `id` must be random.
    /// Returns the new total, or `None` if the value or the total is not a whole number of at most
    /// 53 bits.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit. Nothing changes then, nor with `None`.
    pub fn increment(
        &mut self,
        name: &str,
        write: Write<'_>,
        (by, id): (i64, u64),
    ) -> Result<Option<i64>, Full> {
        let reach = match self.is_current(name, write.time) {
            true if self.is_shared(name) => Reach::Linked,
            true if !self.standing.lacks_tracker => Reach::Alone,
            _ => Reach::Offline,
        };
        let total = self.tables.increment(name, write, (by, id), reach)?;
        if total.is_some() {
            self.on_written(name);
        }
        Ok(total)
    }

    /// Ends the update that [`Tables::begin_update`] has begun. The `time` of the write is the wall
    /// clock, and its value is empty if no function has changed anything. `is_new` says that a new
    /// function has run. Returns the slot in which to keep that function, if it is needed again.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit.
    pub fn finish_update(
        &mut self,
        name: &str,
        write: Write<'_>,
        is_new: bool,
    ) -> Result<Option<usize>, Full> {
        let (has_changed, is_current) =
            (!write.value.is_empty(), self.is_current(name, write.time));
        let slot = self.tables.finish_update(name, write, is_new, is_current)?;
        if has_changed || slot.is_some() {
            self.on_written(name);
        }
        Ok(slot)
    }

    /// Confirms the updates and increments that were made while their states were not current. Call
    /// it while the states are up to date with the other members. Returns whether there were any.
    pub(super) fn confirm_drafts(&mut self, wall_ms: u64) -> bool {
        let mut has_confirmed = false;
        for name in self.tables.with_drafts(&|name| self.is_shared(name)) {
            let is_shared = self.is_shared(&name);
            let keeper = self
                .keepers
                .iter_mut()
                .find(|keeper| keeper.keeps_state(&name));
            if keeper
                .as_ref()
                .is_none_or(|keeper| keeper.is_current(self.standing.is_linked))
            {
                let version = self.tables.version();
                if is_shared {
                    self.tables.confirm_shares(&name, wall_ms, true);
                }
                has_confirmed |= self.tables.confirm_drafts(&name);
                // The values are the same as before, so a state that is saved stays saved.
                if let Some(keeper) = keeper.filter(|_| self.tables.version() != version) {
                    keeper.noticed();
                }
            }
        }
        has_confirmed
    }

    pub(super) fn on_written(&mut self, name: &str) {
        if let Some(keeper) = self
            .keepers
            .iter_mut()
            .find(|keeper| keeper.keeps_state(name))
        {
            keeper.changed();
        }
    }

    /// Switches to the swarm that the application has chosen. Returns the generation of the
    /// membership that will join it.
    ///
    /// If the swarm changes, the states are emptied. Persisted states are restored on a return
    /// home.
    pub fn move_to(&mut self, swarm: InfoHash) -> u64 {
        if std::mem::replace(&mut self.swarm, swarm) != swarm {
            self.tables.forget_updates();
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

    /// Prepares for a new membership of this generation, and drops the tables of earlier
    /// generations.
    pub(super) fn join(&mut self, generation: u64) {
        self.former_tables.retain(|(other, _)| *other >= generation);
        self.clock.leave_room();
        self.notifying_trackers.clear();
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
        self.sure_until_ms = u64::MAX;
        self.keepers
            .iter_mut()
            .for_each(|keeper| keeper.has_loaded = false);
    }

    /// Marks everything as out of date because the peer resynchronises, and makes each keeper read
    /// its store again.
    pub(super) fn begin_round(&mut self) {
        self.standing.round = self.standing.round.saturating_add(1);
        self.standing.is_in = false;
        self.standing.is_current = false;
        self.keepers.iter_mut().for_each(Keeper::reload);
    }

    /// Whether this is the current generation, which means that the application has not changed the
    /// swarm since.
    pub(super) const fn is_for(&self, generation: u64) -> bool {
        generation == self.generation
    }

    /// The tables that the membership of this generation works on.
    pub(super) fn tables_of(&mut self, generation: u64) -> &mut Tables {
        let left = self
            .former_tables
            .iter_mut()
            .find(|(other, _)| *other == generation);
        left.map_or(&mut self.tables, |(_, tables)| tables)
    }

    /// Whether the application has chosen the topic's own swarm. Persistence needs that, because
    /// the keys of persisted documents are derived from the topic.
    #[must_use]
    pub fn is_home(&self) -> bool {
        self.swarm == self.home
    }

    /// Returns the reason if this peer cannot use the pass. Its documents and queued messages
    /// belong to one room and one user.
    #[must_use]
    pub fn conflict_with(&self, login: &Login) -> Option<&'static str> {
        let pass = &login.pass;
        if (self.key.as_ref()).is_some_and(|key| key.room(&pass.room) != login.key.room(&pass.room))
        {
            return Some("the room has another key now. Close this peer, and log in again");
        }
        (self
            .user
            .as_ref()
            .is_some_and(|user| user.id() != pass.user.id()))
        .then_some("the pass is for another user than before. Close this peer, and log in again")
    }

    /// Takes the user and the room's key from a pass. The key is the edit key or the view key,
    /// depending on the user's current role.
    ///
    /// If the user can write again, this also undoes the writes that could not be saved while the
    /// user was a viewer.
    pub fn adopt(&mut self, topic: &str, login: &Login) {
        for keeper in &mut self.keepers {
            let keys = DocumentKeys::with_key(topic, &login.key, keeper.kind, &keeper.name);
            keeper.set_keys(self.home, keys);
            if login.pass.can_write {
                keeper.undo_refused_writes(&mut self.tables);
            }
        }
        if !login.pass.can_write {
            self.tables.forget_updates();
        }
        self.key = Some(Arc::clone(&login.key));
        self.user = Some(login.pass.user.clone());
    }

    /// Starts to persist the document of this keeper.
    pub fn keep(&mut self, mut keeper: Keeper) {
        if keeper.kind == Kind::State && self.tables.written(&keeper.name) > 0 {
            keeper.changed();
        }
        self.is_used = true;
        if let Some(tracker) = keeper
            .tracker
            .filter(|tracker| !self.stores.contains(tracker))
        {
            self.stores.push(tracker);
        }
        self.keepers.push(keeper);
        self.choose_polling();
    }

    /// Handles a tracker's notice that these documents have changed. An empty list means all
    /// documents.
    pub fn on_hint(&mut self, tracker: TrackerId, documents: &[Prefix]) {
        if !self.notifying_trackers.contains(&tracker) {
            self.notifying_trackers.push(tracker);
            self.choose_polling();
        }
        for keeper in self
            .keepers()
            .filter(|keeper| keeper.tracker == Some(tracker))
        {
            keeper.on_notice(documents);
        }
    }

    /// Falls back to polling, because the connection to this tracker has ended or is new.
    pub fn on_hints_lost(&mut self, tracker: TrackerId) {
        self.notifying_trackers.retain(|other| *other != tracker);
        self.choose_polling();
    }

    fn choose_polling(&mut self) {
        let documents = self.keepers.len();
        for keeper in &mut self.keepers {
            let has_notices = keeper
                .tracker
                .is_some_and(|tracker| self.notifying_trackers.contains(&tracker));
            keeper.follow(has_notices, documents);
        }
    }

    pub fn stop_keeping(&mut self, id: u64) {
        self.keepers.retain(|keeper| keeper.id != id);
    }

    pub fn keeper(&mut self, id: u64) -> Option<&mut Keeper> {
        self.keepers.iter_mut().find(|keeper| keeper.id == id)
    }

    /// The content of the record that this keeper of a shared state would append now.
    #[must_use]
    pub fn unsaved_writes(&self, id: u64) -> Option<Vec<u8>> {
        let keeper = self.keepers.iter().find(|keeper| keeper.id == id)?;
        keeper.unsaved_writes(&self.tables, self.standing.lacks_tracker)
    }

    fn keeper_of(&self, state: &str) -> Option<&Keeper> {
        self.keepers.iter().find(|keeper| keeper.keeps_state(state))
    }

    pub(super) fn keepers(&mut self) -> impl Iterator<Item = &mut Keeper> {
        self.keepers.iter_mut()
    }

    /// Returns a keeper's next job, which supersedes any job in progress. `now` may come from any
    /// clock, but always from the same one for one keeper.
    ///
    /// If the first load finds the store empty, the states stop being current until the peer has
    /// compared them with the other members again.
    pub fn poll_job(&mut self, id: u64, now: Now) -> Option<Job> {
        let keeper = self.keepers.iter_mut().find(|keeper| keeper.id == id)?;
        let was_loaded = keeper.is_loaded;
        let job = keeper.poll_job(now, &mut self.tables, self.is_closed);
        if keeper.is_loaded && !was_loaded && keeper.is_empty() {
            self.is_store_empty = true;
            self.standing.is_current = false;
            self.standing.lacks_tracker = false;
        }
        self.note_loaded();
        job
    }

    /// Passes the result of its latest job to a keeper.
    pub fn on_job(&mut self, id: u64, now: Mono, result: Result<Vec<u8>, Trouble>) {
        if let Some(keeper) = self.keeper(id) {
            keeper.on_job(now, result);
        }
    }

    /// Marks the documents that were read from their stores as loaded, if this peer is current or
    /// is *stranded* (has had no link for a while).
    ///
    /// A stranded peer trusts an empty store only if every tracker has failed, because a tracker
    /// could otherwise still introduce a member that has the data.
    pub(super) fn note_loaded(&mut self) {
        let Standing {
            is_current,
            is_stranded,
            lacks_tracker,
            ..
        } = self.standing;
        for keeper in self.keepers.iter_mut().filter(|keeper| keeper.is_read) {
            let is_enough = is_stranded && (lacks_tracker || !keeper.is_empty());
            keeper.has_loaded |= is_current || is_enough;
        }
    }
}

/// A handle to the [`Documents`] of one peer.
#[derive(Debug, Clone)]
pub struct SharedDocuments(Arc<Mutex<Documents>>);

impl SharedDocuments {
    /// Starts without documents. `home` is the swarm of the topic, and `is_json` validates the
    /// values that other members write.
    #[must_use]
    pub fn new(home: InfoHash, swarm: InfoHash, is_json: fn(&str) -> bool) -> Self {
        Self(Arc::new(Mutex::new(Documents {
            tables: Tables::new(is_json),
            clock: RoomClock::default(),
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
            sure_until_ms: u64::MAX,
            is_store_empty: false,
            home,
            swarm,
            generation: 0,
            former_tables: Vec::new(),
            keepers: Vec::new(),
            stores: Vec::new(),
            notifying_trackers: Vec::new(),
        })))
    }

    /// Locks the documents. Never run the application's code while holding the guard, because that
    /// code may lock them too.
    pub fn lock(&self) -> MutexGuard<'_, Documents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
