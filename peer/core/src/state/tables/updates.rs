//! Makes each update count exactly once, although only one of two concurrent writes to a key stays.
//!
//! An *update* is a function of the application that computes a key's value from the previous one.
//! Its author numbers it, and keeps the function. Each value carries a [`Lineage`], which is a
//! version vector (Parker et al., 1983): it says up to which number the value includes each
//! author's updates. When a value arrives that lacks some of our updates, the key is *due*. We run
//! those updates again on that value, and write the result. Until then the application sees the
//! value that it saw before.
//!
//! Invariant: every value includes a prefix of each author's updates, and each of them once. That
//! holds whichever write wins, so the [`Rank`] only decides who has to run its updates again. An
//! author that has left cannot, so the rank protects the writes that the room has already seen:
//!
//! - An update that is made while the state is not current is a *draft*. It loses against the
//!   update of any member that was current, and against a draft that a store has.
//! - When the state becomes current, our drafts that still stand are *confirmed*.
//!
//! A confirmed update also has a *stamp* from a hybrid clock. It counts as included in a value that
//! was set later than its stamp, and in one whose lineage has forgotten contributions that late.
//!
//! The functions stay outside the core, in a ring of [`MAX_UPDATES`] *slots* for each state.

use std::sync::Arc;

use easypeers_proto::wire::state::{Contribution, Lineage, MAX_CONTRIBUTIONS, Rank, Write};

use super::{Change, Entry, Full, MAX_WRITE_TIME_AHEAD, Table, Tables, fingerprint};

/// How many of its latest updates of one state a peer can run again. No update is ever final,
/// because another part of the room may always turn up.
const MAX_UPDATES: u64 = 10_000;

/// A lineage always keeps this many contributions. It keeps more while they are recent.
const MIN_CONTRIBUTIONS: usize = 64;
const RECENT_MS: u64 = 5 * 60 * 1000;

/// After this many reruns, an update raises the rank by more and more. A member that updates faster
/// than the round trip would otherwise win every time.
const RERUNS_WITHOUT_PRIORITY: u64 = 8;

/// The stamp of a draft.
const UNCONFIRMED: u64 = u64::MAX;

/// This peer as an author of updates to one state.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Author {
    /// Our id in lineages, or 0 before our first update.
    pub(super) id: u64,
    /// The number of our latest update. The first one has the number 1.
    last: u64,
    has_drafts: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Update {
    number: u64,
    stamp: u64,
    reruns: u64,
}

/// What [`Tables::begin_update`] has read. Other writes may arrive while the functions run.
#[derive(Debug, Clone, Default)]
pub(super) struct Basis {
    time: u64,
    lineage: Lineage,
    fingerprint: u64,
    /// The sum of the key's increments, which stay on top of the value that we write.
    increments: i64,
    was_due: bool,
    /// The updates that run again.
    due: Vec<Update>,
}

impl Entry {
    fn contribution(&self, id: u64) -> Option<&Contribution> {
        self.lineage
            .contributions
            .iter()
            .find(|other| other.id == id)
    }

    /// Our updates that the value does not include.
    pub(super) fn lacking(&self, id: u64) -> &[Update] {
        let last = self.contribution(id).map_or(0, |ours| ours.last);
        let horizon = self.lineage.horizon.max(self.time);
        let is_included = |update: &Update| update.number <= last || update.stamp <= horizon;
        let included = self.updates.iter().rposition(is_included);
        let first = included.map_or(0, |at| at.saturating_add(1));
        self.updates.get(first..).unwrap_or_default()
    }

    /// Lets the application see the real value. Returns whether it differs from the one shown.
    fn reveal(&mut self, version: u64) -> bool {
        let differs = self
            .shown
            .take()
            .is_some_and(|shown| shown.value != self.current().value);
        if differs {
            self.changed = version;
        }
        differs
    }
}

impl Table {
    const fn has_drafts(&self, with_shares: bool) -> bool {
        self.author.has_drafts || (with_shares && self.has_draft_shares)
    }

    fn due_key(&self) -> Option<&str> {
        if self.author.last == 0 {
            return None;
        }
        let due = self.entries.iter().find(|entry| entry.shown.is_some())?;
        Some(&due.now.key)
    }
}

impl Tables {
    /// A key of this state whose updates have to run again.
    #[must_use]
    pub fn due_key(&self, name: &str) -> Option<&str> {
        self.table(name)?.due_key()
    }

    /// The name of any state with a due key, and that key.
    #[must_use]
    pub fn any_due_key(&self) -> Option<(&str, &str)> {
        self.tables
            .iter()
            .find_map(|table| Some((table.name.as_str(), table.due_key()?)))
    }

    /// Whether any of our updates or increments is a draft, or has to run again.
    #[must_use]
    pub fn has_unsettled_updates(&self) -> bool {
        self.tables
            .iter()
            .any(|table| table.has_drafts(true) || table.due_key().is_some())
    }

    /// Begins to update a key. Returns its JSON, and the slots of the functions that have to run on
    /// it again, in their order. A new function may follow them. Only one update can be in
    /// progress.
    pub fn begin_update(&mut self, name: &str, key: &str) -> (Option<Arc<str>>, Vec<usize>) {
        let (mut basis, mut value, mut slots) = (Basis::default(), None, Vec::new());
        if let Some(table) = self.table(name)
            && let Some(entry) = table.get(key)
        {
            value.clone_from(&entry.current().value);
            basis.increments = entry.counter.sum();
            basis.time = entry.time;
            basis.lineage = entry.lineage.clone();
            basis.fingerprint = entry.fingerprint;
            basis.was_due = entry.shown.is_some();
            for update in entry.lacking(table.author.id) {
                if basis.was_due && table.author.last.saturating_sub(update.number) < MAX_UPDATES {
                    basis.due.push(*update);
                    slots.push(slot(update.number));
                }
            }
        }
        self.basis = Some(basis);
        (value, slots)
    }

    /// Ends the update that is in progress. The `time` of the write is the wall clock, and its
    /// value is empty if no function has changed anything. `is_new` says that a new function has
    /// run too. Returns the slot for that function, unless it will never have to run again.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit. With a new function, nothing changes then.
    /// Without one, the functions count as having changed nothing.
    pub(crate) fn finish_update(
        &mut self,
        name: &str,
        write: Write<'_>,
        is_new: bool,
        is_current: bool,
    ) -> Result<Option<usize>, Full> {
        let (key, address, has_changed) = (write.key, write.author, !write.value.is_empty());
        let is_needed = |basis: &Basis| has_changed || basis.was_due || (is_new && !is_current);
        let Some(basis) = self.basis.take().filter(is_needed) else {
            return Ok(None);
        };
        let mut author = self
            .table(name)
            .map(|table| table.author)
            .unwrap_or_default();
        if author.id == 0 {
            author.id = fingerprint(name, &write) >> 8 | 1;
        }
        let new = author.last.saturating_add(1);
        let first = basis.due.first().map_or(new, |update| update.number);
        let last = basis
            .due
            .last()
            .filter(|_| !is_new)
            .map_or(new, |update| update.number);
        let stamp = basis.stamp(write.time);
        let mut result = Ok(());
        let mut computed = None;
        if has_changed {
            let change = Entry::new(write.clone(), 0).now;
            let ours = Contribution {
                id: author.id,
                last,
                time: stamp,
            };
            let total = write
                .value
                .parse::<i64>()
                .ok()
                .filter(|_| basis.increments != 0);
            let base = total.map(|total| total.wrapping_sub(basis.increments).to_string());
            let write = Write {
                value: base.as_deref().unwrap_or(write.value),
                time: basis.time,
                lineage: basis.lineage_with(ours, is_new, is_current),
                ..write
            };
            result = self.put_own(name, write);
            if is_new {
                result?;
            }
            computed = result.is_ok().then_some(change);
        }
        // An update that changes nothing in a current state is over. It must not take effect later,
        // because its caller has acted on the result.
        let is_over = is_current && !(has_changed && result.is_ok());
        let is_kept = is_new && !is_over;
        if is_kept {
            author.last = new;
        }
        author.has_drafts |= !is_current;

        let at = self.make_room(name, 0, true)?;
        self.edit_updates(at, Entry::absent(key, address), author, &mut |entry| {
            if is_kept {
                entry.updates.push(Update {
                    number: new,
                    stamp: UNCONFIRMED,
                    reruns: 0,
                });
            }
            let start = entry
                .updates
                .partition_point(|update| update.number < first);
            if is_over {
                entry.updates.truncate(start);
            }
            for update in entry.updates.iter_mut().skip(start) {
                update.reruns = update.reruns.saturating_add(1);
                if is_current {
                    update.stamp = update.stamp.min(stamp);
                }
            }
            entry.fingerprint != basis.fingerprint
        });
        if let Some(computed) = computed {
            self.show_until_rerun(at, computed);
        }
        if is_kept && slot(new) == 0 {
            self.forget_updates_before(at, new.saturating_sub(MAX_UPDATES));
        }
        result.map(|()| is_kept.then(|| slot(new)))
    }

    /// Lets `edit` change our updates of the key of `absent`, which is inserted if there is no such
    /// entry. `edit` returns whether the updates have yet to see the value.
    fn edit_updates(
        &mut self,
        at: usize,
        absent: Entry,
        author: Author,
        edit: &mut dyn FnMut(&mut Entry) -> bool,
    ) {
        let key = absent.now.key.clone();
        if self
            .tables
            .get(at)
            .is_some_and(|table| table.get(&key).is_none())
        {
            self.replace(at, &key, Some(absent));
        }
        let version = self.version.saturating_add(1);
        let Some(table) = self.tables.get_mut(at) else {
            return;
        };
        table.author = author;
        let Some(entry) = table.get_mut(&key) else {
            return;
        };
        if edit(entry) && !entry.lacking(author.id).is_empty() {
            entry.shown = Some(entry.visible().clone());
        } else if entry.reveal(version) {
            table.changed = version;
            self.version = version;
        }
        self.forget_oldest(at);
    }

    /// Shows the value that our functions have computed, if its key is due. That happens when a
    /// write that arrived while they ran has won. The caller of an update must still read its own
    /// result afterwards.
    fn show_until_rerun(&mut self, at: usize, computed: Change) {
        let version = self.version.saturating_add(1);
        if let Some(table) = self.tables.get_mut(at)
            && let Some(entry) = table.get_mut(&computed.key)
            && let Some(shown) = &mut entry.shown
            && shown.value != computed.value
        {
            *shown = computed;
            entry.changed = version;
            table.changed = version;
            self.version = version;
        }
    }

    fn forget_updates_before(&mut self, at: usize, number: u64) {
        let entries = self.tables.get_mut(at).map(|table| &mut table.entries);
        for entry in entries.into_iter().flatten() {
            entry.updates.retain(|update| update.number >= number);
            entry.updates.shrink_to_fit();
        }
    }

    /// Gives up all our updates, because this peer can no longer write.
    pub(crate) fn forget_updates(&mut self) {
        let version = self.version.saturating_add(1);
        for table in &mut self.tables {
            table.author.has_drafts = false;
            for entry in &mut table.entries {
                entry.updates = Vec::new();
                if entry.reveal(version) {
                    table.changed = version;
                    self.version = version;
                }
            }
        }
    }

    /// The names of the states in which we have drafts. Those of counters count only if the state
    /// `is_shared`, because they are not confirmed before.
    pub(crate) fn with_drafts(&self, is_shared: &dyn Fn(&str) -> bool) -> Vec<String> {
        let tables = self
            .tables
            .iter()
            .filter(|table| table.has_drafts(is_shared(&table.name)));
        tables.map(|table| table.name.clone()).collect()
    }

    /// Confirms our drafts in a state that is current. Returns `false` if that has to wait,
    /// because a key is due.
    pub(crate) fn confirm_drafts(&mut self, name: &str) -> bool {
        let table = self.tables.iter_mut().find(|table| table.name == name);
        let Some(table) = table.filter(|table| table.due_key().is_none()) else {
            return false;
        };
        let id = table.author.id;
        table.author.has_drafts = false;
        for entry in &mut table.entries {
            // The updates that the value lacks have run on it, and changed nothing.
            let included = entry.updates.len().saturating_sub(entry.lacking(id).len());
            entry.updates.truncate(included);
            let stamp = entry.contribution(id).map_or(0, |ours| ours.time);
            for update in &mut entry.updates {
                if update.stamp == UNCONFIRMED {
                    update.stamp = stamp;
                }
            }
        }
        self.rewrite_drafts(name, &|entry| Some(confirmed(entry.lineage.rank, 0)));
        true
    }

    /// Raises the rank of our drafts that `stored` lacks, because they are about to be saved. A
    /// later visitor then runs its own drafts again, instead of replacing these.
    pub(crate) fn prefer_drafts(&mut self, name: &str, stored: &Self) {
        if self
            .table(name)
            .is_none_or(|table| !table.author.has_drafts)
        {
            return;
        }
        self.rewrite_drafts(name, &|entry| {
            let theirs = stored
                .table(name)
                .and_then(|table| table.get(&entry.now.key));
            let mut rank = entry.lineage.rank;
            rank.saves = rank.saves.saturating_add(1);
            theirs
                .is_none_or(|theirs| theirs.order() < entry.order())
                .then_some(rank)
        });
    }

    /// Writes each of our drafts again, if `rank_of` returns a new rank for it.
    fn rewrite_drafts(&mut self, name: &str, rank_of: &dyn Fn(&Entry) -> Option<Rank>) {
        let mut writes = Vec::new();
        for entry in self
            .table(name)
            .into_iter()
            .flat_map(|table| &table.entries)
        {
            if entry.written > 0
                && entry.lineage.rank.drafts > 0
                && let Some(rank) = rank_of(entry)
            {
                let mut write = entry.write();
                write.lineage.rank = rank;
                writes.push(write);
            }
        }
        let bytes = Write::encode_all(&writes);
        for write in Write::decode_all(&bytes).unwrap_or_default() {
            // A write of the same size always fits.
            let _ = self.put(name, write, true);
        }
    }

    /// Encodes our updates of a state for [`import_updates`](Self::import_updates), so that another
    /// peer of this process can take our place. These bytes are neither sent nor stored.
    #[must_use]
    pub fn export_updates(&self, name: &str) -> Vec<u8> {
        let mut writes = Vec::new();
        if let Some(table) = self.table(name) {
            for entry in &table.entries {
                for update in &entry.updates {
                    let mut write =
                        Write::new(&entry.now.key, table.author.last, entry.now.author, "");
                    let (id, last, time) = (table.author.id, update.number, update.stamp);
                    write
                        .lineage
                        .contributions
                        .push(Contribution { id, last, time });
                    writes.push(write);
                }
            }
        }
        Write::encode_all(&writes)
    }

    /// Takes over the updates of another peer, after its writes have been merged. It does nothing
    /// if this peer has made updates itself, because those have taken the slots.
    pub fn import_updates(&mut self, name: &str, bytes: &[u8]) {
        if self.table(name).is_some_and(|table| table.author.last > 0) {
            return;
        }
        for write in Write::decode_all(bytes).unwrap_or_default() {
            let (Some(ours), Ok(at)) = (
                write.lineage.contributions.first(),
                self.make_room(name, 0, true),
            ) else {
                return;
            };
            let author = Author {
                id: ours.id,
                last: write.time,
                has_drafts: true,
            };
            self.edit_updates(
                at,
                Entry::absent(write.key, write.author),
                author,
                &mut |entry| {
                    entry.updates.push(Update {
                        number: ours.last,
                        stamp: ours.time,
                        reruns: 0,
                    });
                    true
                },
            );
        }
    }
}

impl Basis {
    /// The stamp for an update of this value. It is later than all times that we know of.
    fn stamp(&self, wall_ms: u64) -> u64 {
        let mut latest = self.time.max(self.lineage.horizon);
        for contribution in &self.lineage.contributions {
            latest = latest.max(contribution.time);
        }
        for update in self.due.iter().filter(|update| update.stamp != UNCONFIRMED) {
            latest = latest.max(update.stamp);
        }
        latest
            .saturating_add(1)
            .max(wall_ms.min(MAX_WRITE_TIME_AHEAD / 2))
    }

    /// The lineage of the value that our updates have computed from this one.
    fn lineage_with(&self, ours: Contribution, is_new: bool, is_current: bool) -> Lineage {
        let mut lineage = self.lineage.clone();
        let reruns = self.due.first().map_or(0, |update| update.reruns);
        let priority = reruns
            .saturating_sub(RERUNS_WITHOUT_PRIORITY)
            .saturating_pow(2);
        let steps = priority
            .saturating_add(self.due.len() as u64)
            .saturating_add(is_new.into());
        match is_current {
            true => lineage.rank = confirmed(lineage.rank, steps),
            false => lineage.rank.drafts = lineage.rank.drafts.saturating_add(steps),
        }
        let list = &mut lineage.contributions;
        list.retain(|other| other.id != ours.id);
        list.push(ours);
        while let Some(oldest) = list.first()
            && list.len() > MIN_CONTRIBUTIONS
            && (list.len() > MAX_CONTRIBUTIONS || !is_recent(oldest, ours.time))
        {
            lineage.horizon = lineage.horizon.max(oldest.time);
            list.remove(0);
        }
        lineage
    }
}

/// The lineage for a value that is set at this time. It includes the updates that it overwrites.
pub(super) fn overwritten(old: &Lineage, time: u64) -> Lineage {
    let mut lineage = old.clone();
    lineage.rank = Rank::default();
    lineage
        .contributions
        .retain(|contribution| is_recent(contribution, time));
    if lineage.horizon <= time {
        lineage.horizon = 0;
    }
    lineage
}

/// Whether the ranks and times of a lineage are at most `limit`, so that later updates can exceed
/// them.
pub(super) fn is_within(lineage: &Lineage, limit: u64) -> bool {
    let rank = lineage.rank;
    confirmed(rank, 0)
        .confirmed
        .max(rank.saves)
        .max(lineage.horizon)
        <= limit
        && lineage
            .contributions
            .iter()
            .all(|contribution| contribution.time <= limit)
}

const fn is_recent(contribution: &Contribution, now_ms: u64) -> bool {
    now_ms.saturating_sub(contribution.time) < RECENT_MS
}

/// The rank after the drafts and this many further steps are confirmed.
const fn confirmed(rank: Rank, steps: u64) -> Rank {
    Rank {
        confirmed: rank
            .confirmed
            .saturating_add(rank.drafts)
            .saturating_add(steps),
        saves: 0,
        drafts: 0,
    }
}

/// The slot of the function of the update with this number.
const fn slot(number: u64) -> usize {
    (number.saturating_sub(1) % MAX_UPDATES) as usize
}
