//! Decides when a kept document is loaded, appended to and compacted. A keeper works in *attempts*: load what is new, append what
//! the log lacks, whoever wrote it, and compact if the tracker asks for that. An attempt is a series of [`Job`]s, one at a time.
//!
//! Invariant: `saved` rises only after the tracker has acknowledged all that the document had when the attempt began.
//!
//! - `log`: the requests and their records. `state`: the answers of a shared state. `job`: what a driver does for a keeper.
//! - `follow`: when to load what other members have saved. `compaction`: snapshots.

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

/// Changes are gathered for this long.
const SAVE_DELAY: Duration = Duration::from_secs(1);

/// From a change of another member until the log is checked for it, at most. Its author has saved it by then, if it can.
const STORE_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A record that was refused is not sent again for a second for so many of its bytes, unless it has become smaller.
const RETRY_BYTES_PER_SECOND: usize = 100_000;

/// The job that is under way.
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

/// What the steps of an attempt are for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Goal {
    Save,
    /// Append without loading first, because the page may be gone in a moment. Whether that counts as saved.
    Rescue(bool),
    /// The document is full. A snapshot has the changes too, and the next load finds out whether it fitted.
    MakeRoom(Trouble),
    Verify(Trouble),
    /// The changes are saved, and the tracker has asked for a snapshot.
    CompactForTracker,
    /// The changes are saved, and the application has asked for a snapshot. So many were tried, and the last ones were taken.
    Purge {
        tries: u8,
        in_a_row: u8,
    },
    /// Only load. Otherwise every idle member would answer a long log with a snapshot of its own.
    Follow,
}

/// Changes of this peer, and changes of others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Changes {
    pub own: u64,
    pub others: u64,
}

/// How far a keeper is.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    pub changes: Changes,
    pub saved: Changes,
    /// Attempts.
    pub begun: u64,
    pub ended: u64,
    /// Why the last one failed.
    pub trouble: Option<Trouble>,
    pub unreadable: usize,
    /// How often the application has asked for a compaction and got it.
    pub compactions: u64,
}

/// Keeps one document.
#[derive(Debug)]
pub struct Keeper {
    pub id: u64,
    pub(super) kind: Kind,
    pub(super) name: String,
    pub progress: Progress,
    /// The document has had the log once, and has had it in this round.
    pub is_loaded: bool,
    pub is_read: bool,
    /// The store has neither answered nor failed in this round.
    pub(super) is_awaited: bool,
    pub(super) has_loaded: bool,
    /// Errors for the application, and `None` when the document is loaded or saved.
    pub news: Vec<Option<Trouble>>,
    /// Which of the peer's trackers has the store, if any of them does.
    pub tracker: Option<TrackerId>,
    follower: Follower,
    log: Option<Log>,
    state: Option<KeptState>,
    /// The peer is in another swarm, whose members must neither get this document nor write to it.
    is_away: bool,
    /// A state was written there.
    was_written_away: bool,
    /// The application was told that its last writes are not saved, because the user has become a viewer.
    has_refused_writes: bool,
    step: Option<Step>,
    job: Option<Job>,
    goal: Goal,
    /// What the attempt will have saved, whether it has read the whole log, and the size of its record.
    saving: Changes,
    is_whole: bool,
    last_record_size: usize,
    /// The size of the last record that was refused, and until when that counts.
    refused: Option<(usize, Mono)>,
    /// An attempt is wanted after the usual pause, or at once in place of the one under way, or at once after it.
    is_due: bool,
    restart: Option<Goal>,
    is_hurried: bool,
    /// The next attempt that saves also makes a snapshot.
    wants_compaction: bool,
    due: Option<Mono>,
    check_at: Option<Mono>,
    backoff: Backoff,
    random: Random,
}

impl Keeper {
    /// `seed` must be secret and random. The keeper starts once it has its [keys](Self::set_keys).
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

    /// Later keys must be those of another role for the same document.
    pub fn set_keys(&mut self, topic: InfoHash, keys: DocumentKeys) {
        match &mut self.log {
            Some(log) => log.keys = keys,
            None => self.log = Some(Log::new(topic, keys)),
        }
    }

    /// The user can write again. Writes that were refused meanwhile must not spread now, so a state goes back to the store's copy.
    /// Later writes of other members return when the peer resynchronises.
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
        self.log.as_ref().is_none_or(|it| it.count == 0)
    }

    /// Whether the store has nothing that the document lacks, or refuses it. While the store is out of reach, links make up for it.
    #[must_use]
    pub fn is_current(&self, is_linked: bool) -> bool {
        match &self.progress.trouble {
            _ if self.is_awaited || self.lacks_store(is_linked) => false,
            Some(trouble) if trouble.is_passing() => self.is_loaded && is_linked,
            _ => true,
        }
    }

    /// Whether the store has not been read in this round, although it may yet be, and no link makes up for that.
    fn lacks_store(&self, is_linked: bool) -> bool {
        let has_document = self.is_read || (self.is_loaded && is_linked);
        !has_document
            && self
                .progress
                .trouble
                .as_ref()
                .is_none_or(Trouble::is_recoverable)
    }

    /// A tracker has answered, after an outage if it `was_lost`. A read that has failed must not pass for an empty document, so
    /// the round waits for a new one. After an outage, the store may also have been restored from a backup.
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

    /// The document has a local change.
    pub fn changed(&mut self) {
        if self.is_away && self.state.is_some() {
            let is_news = !std::mem::replace(&mut self.was_written_away, true);
            self.is_hurried |= is_news;
            return (self.news).extend(is_news.then(|| Some(Trouble::other_swarm())));
        }
        add(&mut self.progress.changes.own, 1);
        self.is_due = true;
    }

    /// The document has a change of another member.
    pub fn noticed(&mut self) {
        add(&mut self.progress.changes.others, 1);
    }

    /// Asks for an attempt. In a hurry, changes are not gathered first.
    pub const fn attempt(&mut self, is_hurried: bool) {
        self.is_due = true;
        self.is_hurried |= is_hurried;
    }

    /// Asks for an attempt after which the store has only a snapshot. [`Progress::compactions`] shows whether that has worked.
    pub const fn compact_soon(&mut self) {
        self.wants_compaction = true;
        self.attempt(true);
    }

    /// The body of a request that erases the document, once the keeper has its keys.
    #[must_use]
    pub fn erase_request(&self) -> Option<Vec<u8>> {
        self.log.as_ref().map(Log::erase_request)
    }

    /// The store has a tombstone in place of the document, so the keeper sends no more requests.
    pub fn on_deleted(&mut self, trouble: Trouble) {
        if !self.is_deleted() {
            self.news.push(Some(trouble.clone()));
            self.progress.trouble = Some(trouble);
        }
        (self.step, self.job, self.restart) = (None, None, None);
        (self.is_due, self.is_hurried, self.is_awaited) = (false, false, false);
        self.progress.ended = self.progress.begun;
    }

    fn is_deleted(&self) -> bool {
        (self.progress.trouble.as_ref()).is_some_and(Trouble::is_deleted)
    }

    /// A hint of the tracker names these documents. An empty list stands for all.
    pub(super) fn on_hint(&mut self, documents: &[Prefix]) {
        let is_named = |log: &Log| documents.is_empty() || documents.contains(&log.prefix());
        self.follower.has_hint |= self.log.as_ref().is_some_and(is_named);
    }

    /// Without hints, the keeper polls. The peer keeps so many `documents`.
    pub(super) fn follow(&mut self, has_hints: bool, documents: usize) {
        match has_hints {
            true => self.follower.rely_on_hints(),
            false => self.follower.start_polling(documents),
        }
    }

    /// The page may be gone in a moment: appends what is not saved, and waits for nothing.
    pub fn rescue(&mut self) {
        if self.progress.saved == self.progress.changes || (self.is_away && self.state.is_none()) {
            return self.attempt(true);
        }
        let is_log_known = self.is_read && self.progress.trouble.is_none();
        self.restart = Some(Goal::Rescue(is_log_known));
    }

    /// A round begins. The answer to a request from before a sleep may never come.
    pub(super) fn reload(&mut self) {
        (self.is_read, self.is_awaited) = (false, true);
        let goal = (self.restart.as_ref()).or_else(|| self.step.and(Some(&self.goal)));
        if !matches!(goal, Some(Goal::Rescue(_))) {
            self.restart = Some(Goal::Save);
        }
    }

    /// The peer leaves the swarm of the topic, whose tables these were. What was written there is still saved.
    pub(super) fn leave_home(&mut self, tables: &Tables) {
        if let Some(state) = &mut self.state {
            state.home_tables.get_or_insert_with(|| tables.clone());
        } else if self.progress.saved != self.progress.changes {
            self.rescue();
        }
        self.is_away = true;
    }

    pub(super) fn return_home(&mut self, tables: &mut Tables) {
        (self.is_away, self.was_written_away) = (false, false);
        if let Some(home_tables) = self.state.as_mut().and_then(|it| it.home_tables.take()) {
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

    /// An attempt that is due loads anyway. Hints must not shorten its pause, which may follow a failure.
    fn follow_at(&self) -> Option<Mono> {
        (self.follower.load_at).filter(|_| self.due.is_none() && !self.is_away)
    }

    pub(super) fn poll_job(&mut self, now: Now, tables: &mut Tables) -> Option<Job> {
        self.log.as_ref()?;
        loop {
            self.begin(now.mono);
            match (self.job.take()?, &mut self.state) {
                (Job::Ask(question), Some(state)) => {
                    let answer = state.answer(question, &self.name, tables, now.wall_ms);
                    self.on_job(now.mono, Ok(answer));
                }
                (job, _) => return Some(job),
            }
        }
    }

    /// Begins an attempt, if one is due.
    fn begin(&mut self, now: Mono) {
        if let Some(trouble) = self.progress.trouble.as_ref().filter(|it| it.is_deleted()) {
            // Whoever waits for an attempt gets one that fails at once.
            let is_wanted = self.is_due || self.restart.is_some();
            add(&mut self.progress.begun, is_wanted.into());
            return self.on_deleted(trouble.clone());
        }
        (self.follower).advance(now, self.progress.changes.others, &mut self.random);
        if self.step.is_none() {
            if self.is_due {
                self.due.get_or_insert(now + SAVE_DELAY);
            }
            if self.progress.saved.others < self.progress.changes.others {
                // The readers of a room do not all append at once.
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
        // An attempt that is given up passes its compaction on.
        self.wants_compaction |= self.step.is_some() && matches!(self.goal, Goal::Purge { .. });
        if goal != Goal::Follow {
            (self.due, self.check_at, self.is_due) = (None, None, false);
        }
        (self.saving, self.is_whole, self.goal) = (self.progress.changes, false, goal);
        if let Goal::Rescue(_) = self.goal {
            self.ask_unsaved();
        } else {
            self.is_hurried = false;
            self.load(now);
        }
    }

    fn start(&mut self, step: Step, job: Option<Job>) {
        (self.step, self.job) = (Some(step), job);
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

    pub(super) fn on_job(&mut self, now: Mono, result: Result<Vec<u8>, Trouble>) {
        // Its attempt was given up.
        let Some(step) = self.step.filter(|_| self.restart.is_none()) else {
            return;
        };
        let trouble = match result {
            Ok(bytes) => self.on_bytes(now, step, &bytes).err(),
            Err(it) if it.is_deleted() => return self.on_deleted(it),
            Err(it) if step == Step::Compact && it.code == "stale" => {
                return self.on_compacted(now, false);
            }
            Err(it) if step == Step::Append && it.code == "document_full" => {
                return self.compact(now, Goal::MakeRoom(it));
            }
            Err(trouble) => Some(trouble),
        };
        match trouble {
            // The tracker will ask again.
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

    fn note_refused(&mut self, now: Mono) {
        let wait = Duration::from_secs((self.last_record_size / RETRY_BYTES_PER_SECOND) as u64);
        self.refused = Some((self.last_record_size, now + wait));
    }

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
            Step::Unsaved if bytes.is_empty() => self.on_saved(now),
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

    fn on_read(&mut self, unreadable: usize) {
        if std::mem::replace(&mut self.progress.unreadable, unreadable) < unreadable {
            let words = format!(
                "records of \"{}\" that cannot be read: {unreadable}. They are damaged or of a later version. They are skipped and stay in the log",
                self.name
            );
            self.news.push(Some(Trouble::new("bad_record", &words)));
        }
        let was_lost = self.progress.trouble.take_if(|it| it.is_passing());
        if !self.is_read || was_lost.is_some() {
            self.news.push(None);
        }
        (self.is_loaded, self.is_read, self.is_awaited) = (true, true, false);
    }

    fn on_saved(&mut self, now: Mono) {
        (self.refused, self.has_refused_writes) = (None, false);
        if self.goal == Goal::Rescue(false) {
            // The log may lack more.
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
            .is_some_and(|it| it.wants_snapshot && it.can_write())
            && !self.is_away
        {
            true => self.compact(now, Goal::CompactForTracker),
            false => self.end(now, None),
        }
    }

    fn end(&mut self, now: Mono, trouble: Option<Trouble>) {
        (self.step, self.job, self.progress.ended) = (None, None, self.progress.begun);
        // After a rescue, the load of this round is still to come.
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
