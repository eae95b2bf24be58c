//! Persists a document in a tracker's store, so that it survives when the last member leaves.
//!
//! A *document* is a shared state or a Yjs document that was opened with the option `keep`. The
//! tracker cannot merge its changes, because they are end-to-end encrypted. It only stores a log,
//! which the members read, extend and compact. A [`Keeper`] decides when to do so for one document,
//! and leaves the I/O to the driver.
//!
//! # Terms
//!
//! - The *log* is a list of encrypted *records*, each of which contains changes (`log`).
//! - A *snapshot* is a record with the whole document. *Compaction* replaces earlier records with
//!   it (`compaction`).
//! - An *attempt* loads the new records, appends the changes that the log lacks, whoever made them,
//!   and compacts the log if the tracker asks for that. A failed attempt is retried with backoff.
//! - An attempt runs one [`Job`] at a time, which is a request to the store or a [`Question`] to
//!   the document (`job`). For a shared state, the keeper answers the questions itself (`state`).
//! - A *notice* is the tracker's notification that a log has changed (`follow`).
//! - A *round* begins whenever the peer resynchronises, for example after a sleep or an outage. The
//!   log must be read again in each round.
//! - A document belongs to the room that the peer was created for, its *home*. The peer is *away*
//!   while the application has switched it to another room with `set_identifier`. The members of
//!   that room must neither get the document nor write to it.
//!
//! # Example: saving a change
//!
//! ```text
//! document               Keeper                 store
//!    | -- changed() ------> |                     |   The attempt begins a second later.
//!    |                      | -- Load ----------> |   The store returns the new records.
//!    | <----------- Merge - |                     |   The document applies them.
//!    | <--------- Unsaved - |                     |   It returns the changes that the log lacks.
//!    |                      | -- Append --------> |   The store writes them to disk.
//!    | <-------- Appended - |                     |   Now `is_saved()` is true.
//! ```
//!
//! Invariant: [`Progress::saved`] rises only after the tracker has acknowledged everything that the
//! document contained when the attempt began.

mod compaction;
mod follow;
mod job;
mod log;
mod state;
#[cfg(test)]
mod tests;

use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use easypeers_proto::store::Answer;
use easypeers_proto::tracker::hints::Prefix;
use rand::{RngExt, SeedableRng};

use self::follow::Follower;
pub use self::job::{Job, Question, Trouble};
use self::log::Log;
use self::state::KeptState;
use crate::count::add;
use crate::random::Random;
use crate::schedule::{Backoff, Deficit};
use crate::state::Tables;
use crate::time::{Mono, Now};
use crate::tracker::TrackerId;

/// How long a change waits before it is saved, so that a burst of changes becomes one record.
const SAVE_DELAY: Duration = Duration::from_secs(1);

/// The longest time until we check that another member's change is in the log. Its author has saved
/// it by then, if it can. This is also the usual polling interval.
const STORE_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Limits the bandwidth spent on retrying a record that the store has refused. A smaller record is
/// not delayed.
const RETRY_BYTES_PER_SECOND: usize = 100_000;

/// The job that is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Load,
    Merge,
    Unsaved,
    Append,
    Appended,
    Snapshot,
    Compact,
}

/// The purpose of the current attempt, which decides the step that follows each job.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Goal {
    /// Load the new records, and append the unsaved changes.
    Save,
    /// Append without loading first, because the browser tab may be about to close.
    ///
    /// The flag is true if the log was read in this round without an error. Otherwise a full
    /// attempt must follow before the changes count as saved.
    Rescue(bool),
    /// Compact, because an append failed with this error for a full log. The snapshot includes the
    /// unsaved changes.
    MakeRoom(Trouble),
    /// Load again after `MakeRoom`, and fail with the original error if changes are still unsaved.
    Verify(Trouble),
    /// The changes are saved, and the tracker has asked for a snapshot.
    CompactForTracker,
    /// The changes are saved, and the application has asked to remove the history. `tries` counts
    /// the snapshots that were sent, and `in_a_row` those accepted since the last conflict.
    Purge { tries: u8, in_a_row: u8 },
    /// Only load what other members have saved. This never compacts, or every idle member would
    /// react to a long log with its own snapshot.
    Follow,
}

/// The numbers of changes made by this peer and by other members.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Changes {
    pub own: u64,
    pub others: u64,
}

/// The counters and the last error of a keeper, from which the application learns what is saved.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    /// How many changes have been made.
    pub changes: Changes,
    /// How many of those changes are known to be in the log.
    pub saved: Changes,
    /// How many attempts have begun. `ended` reaches this number when the latest attempt ends.
    pub begun: u64,
    pub ended: u64,
    /// Why the last attempt failed.
    pub trouble: Option<Trouble>,
    /// How many records of the log could not be decrypted or merged.
    pub unreadable: usize,
    /// How many compactions that the application requested have succeeded.
    pub compactions: u64,
}

/// Loads and saves one document.
#[derive(Debug)]
pub struct Keeper {
    pub id: u64,
    pub(super) kind: Kind,
    pub(super) name: String,
    pub progress: Progress,
    /// The log has been merged into the document at least once.
    pub is_loaded: bool,
    /// The log has been merged into the document in this round.
    pub is_read: bool,
    /// The peer still waits for the first load of this round to succeed or fail.
    pub(super) is_awaited: bool,
    /// The application may treat the document as loaded. Unlike `is_loaded`, this also waits for
    /// the other members.
    pub(super) has_loaded: bool,
    /// Events for the driver to report to the application. Each is an error, or `None` when the
    /// document has been loaded or saved.
    pub news: Vec<Option<Trouble>>,
    /// Which of the peer's trackers has the store, if any of them does.
    pub tracker: Option<TrackerId>,
    follower: Follower,
    log: Option<Log>,
    /// `None` for a Yjs document, which answers its questions itself.
    state: Option<KeptState>,
    /// The application has switched the peer to another room than the document's.
    is_away: bool,
    /// The state was written while the peer was away. Such writes are never saved.
    was_written_away: bool,
    /// The application was told that its last writes are not saved, because the user has become a
    /// viewer.
    has_refused_writes: bool,
    step: Option<Step>,
    job: Option<Job>,
    goal: Goal,
    /// The changes that count as saved if this attempt succeeds.
    saving: Changes,
    /// The last load of this attempt has read the log from its start.
    is_whole: bool,
    last_record_size: usize,
    /// The size of the last record that the store refused, and the earliest time to send one of
    /// that size again.
    refused: Option<(usize, Mono)>,
    /// An attempt should begin after [`SAVE_DELAY`].
    is_due: bool,
    /// An attempt with this goal should begin at once, and replace the one in progress.
    restart: Option<Goal>,
    /// An attempt should begin as soon as none is in progress.
    is_hurried: bool,
    /// The next attempt that saves also makes a snapshot.
    wants_compaction: bool,
    /// When the next save or retry begins.
    due: Option<Mono>,
    /// When to check that the changes of other members are in the log.
    check_at: Option<Mono>,
    backoff: Backoff,
    random: Random,
}

impl Keeper {
    /// Creates a keeper for the document with this kind and name. `seed` must be secret and random.
    /// The keeper starts once it has its [keys](Self::set_keys).
    #[must_use]
    pub fn new(id: u64, kind: Kind, name: &str, seed: [u8; 32]) -> Self {
        Self {
            id,
            kind,
            name: name.to_owned(),
            progress: Progress::default(),
            is_loaded: false,
            is_read: false,
            is_awaited: true,
            has_loaded: false,
            news: Vec::new(),
            tracker: None,
            follower: Follower::default(),
            log: None,
            state: (kind == Kind::State).then(KeptState::new),
            is_away: false,
            was_written_away: false,
            has_refused_writes: false,
            step: None,
            job: None,
            goal: Goal::Save,
            saving: Changes::default(),
            is_whole: false,
            last_record_size: 0,
            refused: None,
            is_due: false,
            restart: Some(Goal::Save),
            is_hurried: false,
            wants_compaction: false,
            due: None,
            check_at: None,
            backoff: Backoff::default(),
            random: Random::from_seed(seed),
        }
    }

    /// Sets the document's keys. A later call may only change the role, between writer and viewer.
    pub fn set_keys(&mut self, topic: InfoHash, keys: DocumentKeys) {
        match &mut self.log {
            Some(log) => log.keys = keys,
            None => self.log = Some(Log::new(topic, keys)),
        }
    }

    /// Discards the writes that could not be saved because the user had become a viewer, by
    /// reverting the state to the store's copy.
    ///
    /// Call it when the user becomes a writer again, or the failed writes would reach other members
    /// although the application was told that they had failed. Newer writes of other members return
    /// when the peer resynchronises.
    pub(super) fn undo_refused_writes(&mut self, tables: &mut Tables) {
        if let (true, Some(state)) = (std::mem::take(&mut self.has_refused_writes), &self.state) {
            tables.revert_to(&self.name, &state.stored);
        }
    }

    pub(super) fn keeps_state(&self, name: &str) -> bool {
        self.kind == Kind::State && self.name == name
    }

    /// Whether the log had no record when it was last read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.log.as_ref().is_none_or(|log| log.count == 0)
    }

    /// Whether the document is up to date with the store, or the store permanently refuses to load
    /// it. While the store is unreachable, a loaded document counts as current if the peer has a
    /// link.
    ///
    /// A state that the store has never given to us only looks empty, so it is not current.
    #[must_use]
    pub fn is_current(&self, is_linked: bool) -> bool {
        match &self.progress.trouble {
            _ if self.is_awaited || self.lacks_store(is_linked) => false,
            Some(trouble) if trouble.is_passing() => self.is_loaded && is_linked,
            Some(trouble) if self.state.is_some() => self.is_loaded || trouble.has_no_copy(),
            _ => true,
        }
    }

    /// Whether the document still needs a read of the store in this round, and such a read may yet
    /// succeed. A loaded document needs none while the peer has a link.
    fn lacks_store(&self, is_linked: bool) -> bool {
        let has_document = self.is_read || (self.is_loaded && is_linked);
        !has_document
            && self
                .progress
                .trouble
                .as_ref()
                .is_none_or(Trouble::is_recoverable)
    }

    /// Retries the store when a tracker answers. `was_lost` says that all trackers had failed, in
    /// which case the store may have been restored from a backup. A failed read must not be
    /// mistaken for an empty document, so the round waits for the new read.
    pub(super) fn on_tracker_reached(&mut self, was_lost: bool) {
        if was_lost
            || self
                .progress
                .trouble
                .as_ref()
                .is_some_and(Trouble::is_recoverable)
        {
            match self.is_read {
                true => self.attempt(true),
                false => self.reload(),
            }
        }
    }

    /// Whether every local change is on the tracker's disk.
    #[must_use]
    pub const fn is_saved(&self) -> bool {
        self.is_loaded
            && !self.was_written_away
            && self.progress.saved.own >= self.progress.changes.own
    }

    /// Notes a local change, and schedules an attempt to save it.
    pub fn changed(&mut self) {
        if self.is_away && self.state.is_some() {
            let is_news = !std::mem::replace(&mut self.was_written_away, true);
            self.is_hurried |= is_news;
            return self
                .news
                .extend(is_news.then(|| Some(Trouble::other_swarm())));
        }
        add(&mut self.progress.changes.own, 1);
        self.is_due = true;
    }

    /// Notes a change by another member. The keeper saves it later, unless its author has done so.
    pub fn noticed(&mut self) {
        add(&mut self.progress.changes.others, 1);
    }

    /// Requests an attempt. With `is_hurried`, it begins without the usual delay for further
    /// changes.
    pub const fn attempt(&mut self, is_hurried: bool) {
        self.is_due = true;
        self.is_hurried |= is_hurried;
    }

    /// Asks for an attempt after which the store has only a snapshot. [`Progress::compactions`]
    /// shows whether that has worked.
    pub const fn compact_soon(&mut self) {
        self.wants_compaction = true;
        self.attempt(true);
    }

    /// The document's keys, once the keeper has them.
    #[must_use]
    pub fn keys(&self) -> Option<&DocumentKeys> {
        self.log.as_ref().map(|log| &log.keys)
    }

    /// The writes to a shared state that its log is not known to have. Drafts of counters are
    /// marked only during an outage, because a last attempt to save them may otherwise succeed
    /// unnoticed.
    pub(super) fn unsaved_writes(&self, tables: &Tables, is_offline: bool) -> Option<Vec<u8>> {
        let state = self.state.as_ref()?;
        let tables = state.home_tables.as_ref().unwrap_or(tables);
        let is_failing = is_offline || self.progress.trouble.is_some();
        Some(tables.lacking_in(&self.name, &state.stored, is_failing))
    }

    /// The body of a request that erases the document, once the keeper has its keys.
    #[must_use]
    pub fn erase_request(&self) -> Option<Vec<u8>> {
        self.log.as_ref().map(Log::erase_request)
    }

    /// Stops the keeper for good, because the document was erased from the store.
    pub fn on_deleted(&mut self, trouble: Trouble) {
        if !self.is_deleted() {
            self.news.push(Some(trouble.clone()));
            self.progress.trouble = Some(trouble);
        }
        self.step = None;
        self.job = None;
        self.restart = None;
        self.is_due = false;
        self.is_hurried = false;
        self.is_awaited = false;
        self.progress.ended = self.progress.begun;
    }

    fn is_deleted(&self) -> bool {
        (self.progress.trouble.as_ref()).is_some_and(Trouble::is_deleted)
    }

    /// Schedules a load if the tracker's notice names this document. An empty list means all
    /// documents.
    pub(super) fn on_notice(&mut self, documents: &[Prefix]) {
        let is_named = |log: &Log| documents.is_empty() || documents.contains(&log.prefix());
        self.follower.has_notice |= self.log.as_ref().is_some_and(is_named);
    }

    /// Chooses between notices and polling. `documents` is the number of documents that the peer
    /// keeps.
    pub(super) fn follow(&mut self, has_notices: bool, documents: usize) {
        match has_notices {
            true => self.follower.rely_on_notices(),
            false => self.follower.start_polling(documents),
        }
    }

    /// Appends the unsaved changes at once, without loading first, because the browser tab may be
    /// about to close.
    pub fn rescue(&mut self) {
        if self.progress.saved == self.progress.changes || (self.is_away && self.state.is_none()) {
            return self.attempt(true);
        }
        let is_log_known = self.is_read && self.progress.trouble.is_none();
        self.restart = Some(Goal::Rescue(is_log_known));
    }

    /// Begins a new round, in which the log is read again. The current attempt is abandoned,
    /// because a request from before the device slept may never be answered. Only a
    /// [`Goal::Rescue`] continues.
    pub(super) fn reload(&mut self) {
        self.is_read = false;
        self.is_awaited = true;
        let goal = (self.restart.as_ref()).or_else(|| self.step.and(Some(&self.goal)));
        if !matches!(goal, Some(Goal::Rescue(_))) {
            self.restart = Some(Goal::Save);
        }
    }

    /// Notes that the peer is now away from the document's room. `tables` has the states as they
    /// were in that room. The changes made so far will still be saved.
    pub(super) fn leave_home(&mut self, tables: &Tables) {
        if let Some(state) = &mut self.state {
            state.home_tables.get_or_insert_with(|| tables.clone());
        } else if self.progress.saved != self.progress.changes {
            self.rescue();
        }
        self.is_away = true;
    }

    /// Notes that the peer is back in the document's room, and restores the state into `tables`.
    pub(super) fn return_home(&mut self, tables: &mut Tables) {
        self.is_away = false;
        self.was_written_away = false;
        if let Some(home_tables) = self
            .state
            .as_mut()
            .and_then(|state| state.home_tables.take())
        {
            let _ = tables.merge(&self.name, &home_tables.encode(&self.name, 0), u64::MAX);
        }
    }

    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let due = self.save_at().into_iter().chain(self.follow_at()).min();
        due.filter(|_| self.step.is_none() && !self.is_deleted())
    }

    fn save_at(&self) -> Option<Mono> {
        self.due.into_iter().chain(self.check_at).min()
    }

    /// When to load the changes of other members. It is `None` while an attempt is scheduled, which
    /// loads anyway and whose backoff a notice must not shorten.
    fn follow_at(&self) -> Option<Mono> {
        self.follower
            .load_at
            .filter(|_| self.due.is_none() && !self.is_away)
    }

    /// Returns the next job for the driver, whose result goes to [`on_job`](Self::on_job).
    /// Questions to a shared state are answered here from `tables`. `is_closed` says that the peer
    /// has ended, and runs no update again.
    pub(super) fn poll_job(
        &mut self,
        now: Now,
        tables: &mut Tables,
        is_closed: bool,
    ) -> Option<Job> {
        self.log.as_ref()?;
        loop {
            self.begin(now.mono);
            match (self.job.take()?, &mut self.state) {
                (Job::Ask(question), Some(state)) => {
                    if matches!(question, Question::Unsaved { .. }) && !self.is_away {
                        let has_read = !matches!(self.goal, Goal::Rescue(_));
                        if has_read {
                            tables.prefer_drafts(&self.name, &state.stored);
                        }
                        tables.confirm_shares(&self.name, now.wall_ms, has_read);
                        // Our updates are not saved until they have run on the stored value.
                        if !is_closed && tables.due_key(&self.name).is_some() {
                            self.saving.own = self.progress.saved.own;
                            self.is_due = true;
                        }
                    }
                    let answer = state.answer(question, &self.name, tables, now.wall_ms);
                    self.on_job(now.mono, Ok(answer));
                }
                (job, _) => return Some(job),
            }
        }
    }

    /// Begins an attempt, if one is due.
    fn begin(&mut self, now: Mono) {
        if let Some(trouble) = self
            .progress
            .trouble
            .as_ref()
            .filter(|trouble| trouble.is_deleted())
        {
            // The document is erased. Count a requested attempt as begun and failed, so that its
            // caller stops waiting.
            let is_wanted = self.is_due || self.restart.is_some();
            add(&mut self.progress.begun, is_wanted.into());
            return self.on_deleted(trouble.clone());
        }
        self.follower
            .advance(now, self.progress.changes.others, &mut self.random);
        if self.step.is_none() {
            if self.is_due {
                self.due.get_or_insert(now + SAVE_DELAY);
            }
            if self.progress.saved.others < self.progress.changes.others {
                // The jitter keeps the members from all appending the same change at once.
                let part = self.random.random_range(0.7..1.0);
                self.check_at
                    .get_or_insert_with(|| now + STORE_CHECK_INTERVAL.mul_f64(part));
            }
            if self.is_hurried || self.save_at().is_some_and(|due| due <= now) {
                self.restart.get_or_insert(Goal::Save);
            } else if self.follow_at().is_some_and(|due| due <= now) {
                self.restart.get_or_insert(Goal::Follow);
            }
        }
        let Some(goal) = self.restart.take() else {
            return;
        };
        add(&mut self.progress.begun, 1);
        // If this abandons a compaction that the application requested, a later attempt makes up
        // for it.
        self.wants_compaction |= self.step.is_some() && matches!(self.goal, Goal::Purge { .. });
        if goal != Goal::Follow {
            self.due = None;
            self.check_at = None;
            self.is_due = false;
        }
        self.saving = self.progress.changes;
        self.is_whole = false;
        self.goal = goal;
        if let Goal::Rescue(_) = self.goal {
            self.ask_unsaved();
        } else {
            self.is_hurried = false;
            self.load(now);
        }
    }

    fn start(&mut self, step: Step, job: Option<Job>) {
        self.step = Some(step);
        self.job = job;
    }

    fn load(&mut self, now: Mono) {
        self.follower.load_at = None;
        if self.is_away && self.state.is_none() {
            return self.end(now, Some(Trouble::other_swarm()));
        }
        self.start(Step::Load, self.log.as_ref().map(Log::load));
    }

    fn ask_unsaved(&mut self) {
        let was_refused = self.refused.is_some();
        let question = Question::Unsaved { was_refused };
        self.start(Step::Unsaved, Some(Job::Ask(question)));
    }

    /// Handles the result of the current job, and continues or ends the attempt.
    pub(super) fn on_job(&mut self, now: Mono, result: Result<Vec<u8>, Trouble>) {
        // Ignore the result of a job whose attempt was abandoned.
        let Some(step) = self.step.filter(|_| self.restart.is_none()) else {
            return;
        };
        let trouble = match result {
            Ok(bytes) => self.on_bytes(now, step, &bytes).err(),
            Err(trouble) if trouble.is_deleted() => return self.on_deleted(trouble),
            Err(trouble) if step == Step::Compact && trouble.code == "stale" => {
                return self.on_compacted(now, false);
            }
            Err(trouble) if step == Step::Append && trouble.code == "document_full" => {
                return self.compact(now, Goal::MakeRoom(trouble));
            }
            Err(trouble) => Some(trouble),
        };
        match trouble {
            // The changes are saved, so no retry is needed. The tracker will ask for a snapshot
            // again.
            Some(trouble) if self.goal == Goal::CompactForTracker => {
                self.news.push(Some(trouble));
                self.end(now, None);
            }
            Some(trouble) => {
                if step != Step::Load && !trouble.is_passing() {
                    self.note_refused(now);
                }
                self.end(now, Some(trouble));
            }
            None => {}
        }
    }

    /// Delays the next append of a record that is as large as the one that the store has refused.
    fn note_refused(&mut self, now: Mono) {
        let wait = Duration::from_secs((self.last_record_size / RETRY_BYTES_PER_SECOND) as u64);
        self.refused = Some((self.last_record_size, now + wait));
    }

    /// Handles the result of a successful job, and starts the next step.
    fn on_bytes(&mut self, now: Mono, step: Step, bytes: &[u8]) -> Result<(), Trouble> {
        let (nonce, Some(log)) = (self.random.random(), &mut self.log) else {
            return Ok(());
        };
        let answer = || Answer::decode(bytes).map_err(|_| Trouble::unreachable());
        match step {
            Step::Load => match log.on_loaded(&answer()?) {
                Some(question) => self.start(Step::Merge, Some(Job::Ask(question))),
                None => self.load(now),
            },
            Step::Merge => {
                self.is_whole = log.on_merged(bytes);
                let unreadable = log.unreadable.len();
                self.on_read(unreadable);
                match self.goal.clone() {
                    goal @ (Goal::MakeRoom(_) | Goal::CompactForTracker | Goal::Purge { .. }) => {
                        self.compact(now, goal)
                    }
                    Goal::Follow => self.end(now, None),
                    _ => self.ask_unsaved(),
                }
            }
            // The document has no changes that the log lacks.
            Step::Unsaved if bytes.is_empty() => self.on_saved(now),
            // A read-only member (a viewer) cannot append. That is an error only for its own
            // changes.
            Step::Unsaved if !log.can_write() => {
                if self.saving.own > self.progress.saved.own {
                    self.has_refused_writes = true;
                    let words = "this user can no longer write, so the last changes are not saved";
                    return Err(Trouble::new("read_only", words));
                }
                self.on_saved(now);
            }
            Step::Unsaved => {
                if let Goal::Verify(trouble) = &self.goal {
                    return Err(trouble.clone());
                }
                // After a refusal, a record that is no smaller waits, and the attempt fails as
                // before.
                let is_too_soon = |(size, until)| bytes.len() >= size && now < until;
                if self.refused.is_some_and(is_too_soon) && self.progress.trouble.is_some() {
                    self.end(now, self.progress.trouble.clone());
                    return Ok(());
                }
                self.last_record_size = bytes.len();
                let job = log.append(bytes, nonce);
                self.start(Step::Append, Some(job));
            }
            Step::Append => {
                log.on_appended(&answer()?);
                self.start(Step::Appended, Some(Job::Ask(Question::Appended)));
            }
            Step::Appended => self.on_saved(now),
            Step::Snapshot => {
                let job = log.compact(bytes, nonce);
                self.start(Step::Compact, Some(job));
            }
            Step::Compact => self.on_compacted(now, true),
        }
        Ok(())
    }

    /// Notes that the log has been merged into the document, and reports new unreadable records.
    fn on_read(&mut self, unreadable: usize) {
        if std::mem::replace(&mut self.progress.unreadable, unreadable) < unreadable {
            let words = format!(
                "records of \"{}\" that cannot be read: {unreadable}. They are damaged or of a later version. They are skipped and stay in the log",
                self.name
            );
            self.news.push(Some(Trouble::new("bad_record", &words)));
        }
        let was_lost = self
            .progress
            .trouble
            .take_if(|trouble| trouble.is_passing());
        if !self.is_read || was_lost.is_some() {
            self.news.push(None);
        }
        self.is_loaded = true;
        self.is_read = true;
        self.is_awaited = false;
    }

    /// Notes that the log has all changes, and compacts it if the application or the tracker has
    /// asked for that.
    fn on_saved(&mut self, now: Mono) {
        self.refused = None;
        self.has_refused_writes = false;
        if self.goal == Goal::Rescue(false) {
            // We appended without having read the log, so a full attempt must check that the log
            // lacks nothing else.
            return self.restart = Some(Goal::Save);
        }
        if std::mem::replace(&mut self.progress.saved, self.saving).own < self.saving.own {
            self.news.push(None);
        }
        if std::mem::take(&mut self.wants_compaction) {
            let (tries, in_a_row) = (0, 0);
            return self.compact(now, Goal::Purge { tries, in_a_row });
        }
        match self
            .log
            .as_ref()
            .is_some_and(|log| log.wants_snapshot && log.can_write())
            && !self.is_away
        {
            true => self.compact(now, Goal::CompactForTracker),
            false => self.end(now, None),
        }
    }

    /// Ends the attempt, and schedules a retry if it has failed.
    fn end(&mut self, now: Mono, trouble: Option<Trouble>) {
        self.step = None;
        self.job = None;
        self.progress.ended = self.progress.begun;
        // A `Goal::Rescue` does not load the log, so the peer still waits for the load of this
        // round.
        self.is_awaited &= matches!(self.goal, Goal::Rescue(_));
        self.is_hurried |= self.is_awaited;
        if trouble.is_none() {
            self.backoff.reset();
        } else {
            self.due = Some(now + self.backoff.next(Deficit::Alone, self.random.random()));
            if trouble != self.progress.trouble {
                self.news.push(trouble.clone());
            }
        }
        self.progress.trouble = trouble;
    }
}
