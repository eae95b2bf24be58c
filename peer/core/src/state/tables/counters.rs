//! Counts the increments of a key, which commute and therefore never have to run again.
//!
//! A key's value is that of its last write, or 0, plus its [`Tally`]. A tally is a PN-counter
//! (Shapiro, Preguiça, Baquero and Zawirski, 2011): each author adds to a [`Share`] that only it
//! changes, and merging keeps the newest version of each share.
//!
//! To keep a tally small, an author *folds* the oldest shares into one number, and moves the
//! *horizon* past their birth times. A share that was born up to the horizon counts as included, so
//! an old copy of it is never added twice. A `set` or `delete` moves the horizon to its own time,
//! and discards what was folded. An author only adds to a share that is far from being folded.
//!
//! A share that is born while no other member or store can get it is a *draft*. The horizon cannot
//! include it, so it stays however long its author is offline. When it is *confirmed*, it is born
//! again if it is old.
//!
//! Invariant: the shares are sorted by id, and only drafts were born up to the horizon.

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::{MAX_SHARES, Rank, Share, Tally, Write};

use super::{Change, Entry, Full, MAX_WRITE_TIME_AHEAD, Tables, fingerprint};
use crate::sort::sort;

/// A tally keeps this many shares, and more while they are recent, up to [`MAX_RECENT_SHARES`]. An
/// author begins a new share once its old one has used up half of these margins.
const MIN_SHARES: usize = 256;
const MAX_RECENT_SHARES: usize = 2048;
const RECENT_MS: u64 = 60 * 60 * 1000;

/// What each share weighs. The rest of a tally weighs as much as three of them, besides its key.
const SHARE_BYTES: usize = 48;

/// The largest whole number that JavaScript represents exactly.
const MAX_TOTAL: u64 = (1 << 53) - 1;

/// The rank of the 0 with which a counter starts: above all drafts, and below any confirmed update.
const START_RANK: Rank = Rank {
    confirmed: 0,
    saves: 1 << 32,
    drafts: 0,
};

/// How well this peer is connected when it increments a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The state is not current, or neither a member nor a tracker can be reached.
    Offline,
    /// The state is current and kept, and this peer has a tracker but no link.
    Alone,
    /// The state is current, and whoever else has it is within reach.
    Linked,
}

/// The increments of one key.
#[derive(Debug, Clone, Default)]
pub(super) struct Counter {
    /// The time of the last `set` or `delete` that the counter has seen, or 0.
    since: u64,
    horizon: u64,
    folded: i64,
    /// Each share, with the version at which this peer last changed it, or 0.
    shares: Vec<(Share, u64)>,
    /// The id of the share to which this peer last added.
    own: u64,
    /// The key with its total, unless the last write is not a whole number.
    pub(super) total: Option<Change>,
    /// It is 0 if there are no shares.
    pub(super) fingerprint: u64,
}

impl Counter {
    pub(super) fn sum(&self) -> i64 {
        (self.shares.iter()).fold(self.folded, |sum, (share, _)| sum.wrapping_add(share.sum))
    }

    /// A time that is later than all that the counter knows of.
    pub(super) fn next_time(&self, wall_ms: u64) -> u64 {
        let born = self.shares.iter().map(|(share, _)| share.born);
        let latest = born.fold(self.horizon, u64::max);
        (latest.saturating_add(1)).max(wall_ms.min(MAX_WRITE_TIME_AHEAD / 2))
    }

    pub(super) const fn weight(&self, key: &str) -> usize {
        match self.shares.len() {
            0 => 0,
            count => {
                (count.saturating_add(3).saturating_mul(SHARE_BYTES)).saturating_add(key.len())
            }
        }
    }

    fn find(&self, id: u64) -> Result<usize, usize> {
        self.shares.binary_search_by_key(&id, |(share, _)| share.id)
    }

    fn share(&self, id: u64) -> Option<&Share> {
        Some(&self.shares.get(self.find(id).ok()?)?.0)
    }

    /// Whether merging this share would change the counter.
    pub(super) fn lacks(&self, share: &Share) -> bool {
        match self.share(share.id) {
            Some(ours) => ours.steps < share.steps || ours.born < share.born,
            None => share.is_draft || share.born > self.horizon,
        }
    }

    /// Merges one share. `written` is the version of the change if this peer makes it, or else 0.
    fn add(&mut self, share: Share, written: u64) {
        match self.find(share.id) {
            Err(at) => self.shares.insert(at, (share, written)),
            Ok(at) => {
                if let Some((ours, version)) = self.shares.get_mut(at) {
                    (ours.steps, ours.sum) = (ours.steps, ours.sum).max((share.steps, share.sum));
                    ours.born = ours.born.max(share.born);
                    ours.is_draft &= share.is_draft;
                    *version = written.max(*version);
                }
            }
        }
    }

    /// Whether a change to this share has ample time to reach the members that may fold it.
    fn is_young(&self, share: &Share, wall_ms: u64) -> bool {
        let later = self.shares.iter().filter(|other| other.0.born > share.born);
        let most = match wall_ms.saturating_sub(share.born) < RECENT_MS / 2 {
            true => MAX_RECENT_SHARES / 2,
            false => MIN_SHARES / 2,
        };
        share.born > self.horizon && later.count() < most
    }

    /// Folds the shares that are no longer needed. The counter must have no drafts.
    fn fold(&mut self, wall_ms: u64) {
        let mut born: Vec<u64> = self.shares.iter().map(|(share, _)| share.born).collect();
        sort(&mut born);
        let before = |kept: usize| {
            let at = born.len().checked_sub(kept);
            at.and_then(|at| born.get(at))
                .map_or(0, |born| born.saturating_sub(1))
        };
        let old = before(MIN_SHARES).min(wall_ms.saturating_sub(RECENT_MS));
        let limit = old.max(before(MAX_RECENT_SHARES));
        for (share, _) in &self.shares {
            if share.born <= limit {
                self.folded = self.folded.wrapping_add(share.sum);
                self.horizon = self.horizon.max(share.born);
            }
        }
    }

    /// The write with the shares that `wanted` selects, if there are any.
    pub(super) fn write<'a>(
        &self,
        key: &'a str,
        marks_drafts: bool,
        wanted: &dyn Fn(&Share, u64) -> bool,
    ) -> Option<Write<'a>> {
        let author = self.total.as_ref().map_or(NOBODY, |total| total.author);
        let mut write = Write::new(key, self.since, author, "");
        write.tally.horizon = self.horizon;
        write.tally.folded = self.folded;
        for (share, written) in &self.shares {
            if wanted(share, *written) {
                let is_draft = share.is_draft && marks_drafts;
                write.tally.shares.push(Share { is_draft, ..*share });
            }
        }
        (!write.tally.shares.is_empty()).then_some(write)
    }
}

/// Stands for the author in a fingerprint, because members see different last authors.
const NOBODY: PeerId = PeerId::new([0; 20]);

impl Entry {
    /// The number to which the increments are added, unless the last write is something else.
    fn base(&self) -> Option<i64> {
        (self.now.value.as_deref()).map_or(Some(0), |value| value.parse().ok())
    }

    /// Restores the counter's invariant and its total, after `author` has changed the entry.
    pub(super) fn recount(&mut self, name: &str, author: PeerId) {
        let (base, counter) = (self.base(), &mut self.counter);
        if counter.since < self.time {
            (counter.since, counter.horizon, counter.folded) = (self.time, self.time, 0);
        }
        let horizon = counter.horizon;
        (counter.shares).retain(|(share, _)| share.is_draft || share.born > horizon);
        let Some(mut write) = counter.write(&self.now.key, false, &|_, _| true) else {
            return *counter = Counter::default();
        };
        write.author = NOBODY;
        counter.fingerprint = fingerprint(name, &write);
        counter.total = base.map(|base| Change {
            key: self.now.key.clone(),
            value: Some(base.wrapping_add(counter.sum()).to_string().into()),
            author,
        });
    }
}

impl Tables {
    /// A copy of a key's entry, or an absent one.
    fn entry_to_count(&self, name: &str, key: &str, author: PeerId) -> Entry {
        let entry = self.table(name).and_then(|table| table.get(key));
        entry.map_or_else(|| Entry::absent(key, author), Entry::clone)
    }

    /// Writes 0 to a key that has never been written, so that a newcomer's default gives way to the
    /// counter and its updates run again. The state must be current.
    fn start_counter(&mut self, name: &str, key: &str, author: PeerId) -> Result<(), Full> {
        let entry = self.table(name).and_then(|table| table.get(key));
        if entry.is_some_and(|entry| entry.time > 0 || entry.now.value.is_some()) {
            return Ok(());
        }
        let mut start = Write::new(key, 0, author, "0");
        start.lineage.rank = START_RANK;
        self.put_own(name, start)
    }

    /// Adds `by` to the key of `write`, whose `time` is the wall clock. `id` is a random number.
    /// Returns the new total, or `None` if the value or the total is not a whole number that
    /// JavaScript represents exactly. Nothing changes then.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit, in which case nothing changes.
    pub(crate) fn increment(
        &mut self,
        name: &str,
        write: Write<'_>,
        (by, id): (i64, u64),
        reach: Reach,
    ) -> Result<Option<i64>, Full> {
        let entry = self.entry_to_count(name, write.key, write.author);
        let total = (entry.base())
            .and_then(|base| base.wrapping_add(entry.counter.sum()).checked_add(by))
            .filter(|total| total.unsigned_abs() <= MAX_TOTAL);
        let Some(total) = total else {
            return Ok(None);
        };
        let (text, wall_ms) = (total.to_string(), write.time);
        self.check_size(name, &Write::new(write.key, 0, write.author, &text))?;
        if reach != Reach::Offline {
            self.start_counter(name, write.key, write.author)?;
        }
        let mut entry = self.entry_to_count(name, write.key, write.author);
        let counter = &mut entry.counter;
        let own = counter.share(counter.own).filter(|own| {
            own.is_draft || (reach != Reach::Offline && counter.is_young(own, wall_ms))
        });
        let mut share = own.copied().unwrap_or_else(|| Share {
            id: id >> 8,
            born: counter.next_time(wall_ms).max(entry.time.saturating_add(1)),
            is_draft: reach != Reach::Linked,
            ..Share::default()
        });
        share.steps = share.steps.saturating_add(1);
        share.sum = share.sum.wrapping_add(by);
        counter.own = share.id;
        counter.add(share, self.version.saturating_add(1));
        if !counter.shares.iter().any(|(share, _)| share.is_draft) {
            counter.fold(wall_ms);
        }
        self.put_counter(name, entry, write.author, true)?;
        Ok(Some(total))
    }

    /// Merges a write that has a tally. Returns whether it was valid and fitted.
    pub(super) fn merge_tally(&mut self, name: &str, write: &Write<'_>, limit: u64) -> bool {
        let Tally {
            horizon,
            folded,
            shares,
        } = &write.tally;
        let mut entry = self.entry_to_count(name, write.key, write.author);
        let counter = &mut entry.counter;
        (counter.since, counter.horizon, counter.folded) =
            (counter.since, counter.horizon, counter.folded).max((write.time, *horizon, *folded));
        for share in shares {
            counter.add(*share, 0);
        }
        (write.time..=limit).contains(horizon)
            && shares.iter().all(|share| share.born <= limit)
            && self.put_counter(name, entry, write.author, false).is_ok()
    }

    /// Stores an entry whose counter `author` has changed.
    fn put_counter(
        &mut self,
        name: &str,
        mut entry: Entry,
        author: PeerId,
        is_own: bool,
    ) -> Result<(), Full> {
        let key = entry.now.key.clone();
        let old = self.table(name).and_then(|table| table.get(&key));
        let (weight, known) = (old.map_or(0, Entry::weight), entry.counter.fingerprint);
        let before = entry.visible().clone();
        entry.recount(name, author);
        if entry.counter.shares.len() > MAX_SHARES {
            return Err(Full("a counter has too many authors at once"));
        }
        let is_news = entry.counter.fingerprint != known;
        if !is_news && old.is_none() {
            return Ok(());
        }
        let at = self.make_room(name, entry.weight().saturating_sub(weight), is_own)?;
        if is_news {
            self.version = self.version.saturating_add(1);
        }
        if entry.visible().value != before.value {
            entry.changed = self.version;
        } else if let Some(total) = &mut entry.counter.total {
            total.author = before.author;
        }
        if let Some(table) = self.tables.get_mut(at) {
            table.has_draft_shares |= entry.counter.shares.iter().any(|(share, _)| share.is_draft);
            if is_own && is_news {
                table.written = self.version;
                self.written = self.version;
            }
        }
        self.replace(at, &key, Some(entry));
        self.forget_oldest(at);
        Ok(())
    }

    /// Prepares the drafts of a state's counters for the members or the store. If it `is_sure` that
    /// they arrive, they are confirmed.
    pub(crate) fn confirm_shares(&mut self, name: &str, wall_ms: u64, is_sure: bool) {
        let table = self.tables.iter_mut().find(|table| table.name == name);
        let Some(table) = table.filter(|table| table.has_draft_shares) else {
            return;
        };
        table.has_draft_shares = false;
        let mut entries = Vec::new();
        for entry in &table.entries {
            if entry.counter.shares.iter().any(|(share, _)| share.is_draft) {
                entries.push(entry.visible().clone());
            }
        }
        for Change { key, author, .. } in entries {
            if is_sure {
                // Without room for its start, the counter still has the right total.
                let _ = self.start_counter(name, &key, author);
            }
            let mut entry = self.entry_to_count(name, &key, author);
            let (old, version) = (entry.counter.clone(), self.version.saturating_add(1));
            for (share, written) in &mut entry.counter.shares {
                if share.is_draft && !old.is_young(share, wall_ms) {
                    share.born = old.next_time(wall_ms);
                    *written = version;
                }
                share.is_draft &= !is_sure;
            }
            if is_sure {
                entry.counter.fold(wall_ms);
            }
            // A counter that does not grow always fits.
            let _ = self.put_counter(name, entry, author, true);
        }
    }
}
