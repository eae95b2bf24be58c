//! Stores the shared states of one peer, and enforces their limits.
//!
//! A shared state is a named map of JSON values. A *fingerprint* is the hash of one write, and the
//! *version* is a local counter that increases with every change. A write with an empty value
//! deletes its key, which is then remembered as a tombstone.
//!
//! Of two writes to a key, the one with the higher time wins, then the one with the higher rank,
//! author and fingerprint. A write gets its time from the wall clock, but is always later than the
//! write that it replaces. An *update* keeps the time of the value from which it was computed, and
//! raises the rank (see `updates`). *Increments* are added on top of the winning write (see
//! `counters`).
//!
//! Our own writes have tighter limits than those of other members. When a partitioned room
//! reconnects, the states can therefore be merged even if both halves are full.

mod counters;
mod updates;

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::{Lineage, Rank, Share, StateError, Write};
use sha1::{Digest, Sha1};

use self::counters::Counter;
pub(crate) use self::counters::Reach;
use self::updates::{Author, Basis, Update};
use crate::sort::sort;

/// A map key that is not allowed, because assigning it to a JavaScript object would replace the
/// object's prototype.
pub const RESERVED_KEY: &str = "__proto__";

/// The limits of one state: its number of keys, and the bytes of its keys and values. The latter
/// allows for 1 MiB of values and their keys.
const MAX_KEYS: usize = 10_000;
const MAX_BYTES: usize = 1_100_000;

/// How many deleted keys (tombstones) a state remembers. Beyond that, the oldest is forgotten.
pub(super) const MAX_DELETED: usize = 20_000;

/// The number of states, and their total weight in bytes, up to which our own writes are accepted.
const LIMITS_FOR_OWN_WRITES: (usize, usize) = (256, 7 << 20);
/// The higher limits for the writes of other members. All states together still fit into one direct
/// message.
const LIMITS_FOR_REMOTE_WRITES: (usize, usize) = (1024, 15 << 20);

/// What an entry weighs besides its key and value. This is more than its overhead in a message.
const ENTRY_OVERHEAD_BYTES: usize = 48;

/// What each contribution to a lineage weighs. The rest of a lineage weighs as much as two of them.
const CONTRIBUTION_BYTES: usize = 32;

/// How far a write's time may be ahead of the wall clock. The limit moves with the clock, so even a
/// write at the limit can be replaced later.
const MAX_WRITE_TIME_AHEAD: u64 = 1 << 62;

/// The error for a write that would exceed a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Full(
    /// A description of the limit, for the user.
    pub &'static str,
);

/// A map key with its current value.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: String,
    /// The value as JSON, or `None` if the key is deleted.
    pub value: Option<Arc<str>>,
    /// The member that made the last write.
    pub author: PeerId,
}

#[derive(Debug, Clone)]
struct Entry {
    /// The key with the value and author of the winning write, without the increments.
    now: Change,
    /// The time of the last `set`, or 0 if only updates have made the value.
    time: u64,
    lineage: Lineage,
    /// It is 0 if the entry is [absent](Self::absent).
    fingerprint: u64,
    counter: Counter,
    /// Our own updates of this key, the oldest first.
    updates: Vec<Update>,
    /// What the application sees in place of the value, until our updates that `now` lacks have run
    /// again.
    shown: Option<Change>,
    /// The version of the last change that is visible to the application, or 0.
    changed: u64,
    /// The version at which this peer made the write, or 0 if another member made it.
    written: u64,
}

impl Entry {
    /// An entry that is not sent to anybody, and loses against every write. It holds the increments
    /// or our updates of a key that was never written, or shows the application that a write was
    /// undone or belongs to another room.
    fn absent(key: &str, author: PeerId) -> Self {
        Self::new(Write::new(key, 0, author, ""), 0)
    }

    fn new(write: Write<'_>, fingerprint: u64) -> Self {
        Self {
            now: Change {
                key: write.key.to_owned(),
                value: (!write.value.is_empty()).then(|| write.value.into()),
                author: write.author,
            },
            time: write.time,
            lineage: write.lineage,
            fingerprint,
            counter: Counter::default(),
            updates: Vec::new(),
            shown: None,
            changed: 0,
            written: 0,
        }
    }

    /// Of two writes to a key, the one with the higher result wins.
    fn order(&self) -> (u64, Rank, PeerId, u64) {
        (
            self.time,
            self.lineage.rank,
            self.now.author,
            self.fingerprint,
        )
    }

    /// The key with its value, including the increments.
    fn current(&self) -> &Change {
        self.counter.total.as_ref().unwrap_or(&self.now)
    }

    fn visible(&self) -> &Change {
        self.shown.as_ref().unwrap_or_else(|| self.current())
    }

    fn write(&self) -> Write<'_> {
        let value = self.now.value.as_deref().unwrap_or("");
        Write {
            lineage: self.lineage.clone(),
            ..Write::new(&self.now.key, self.time, self.now.author, value)
        }
    }

    /// The bytes of the key and the value, or `None` if the key is deleted.
    fn size(&self) -> Option<usize> {
        let value = self.current().value.as_ref()?;
        Some(value.len().saturating_add(self.now.key.len()))
    }

    fn weight(&self) -> usize {
        let lineage = match self.lineage.contributions.len() {
            0 if self.lineage == Lineage::default() => 0,
            count => count.saturating_add(2).saturating_mul(CONTRIBUTION_BYTES),
        };
        let texts = self.size().unwrap_or(self.now.key.len());
        texts
            .saturating_add(lineage)
            .saturating_add(self.counter.weight(&self.now.key))
            .saturating_add(ENTRY_OVERHEAD_BYTES)
    }
}

#[derive(Debug, Clone, Default)]
struct Table {
    name: String,
    /// Sorted by key.
    entries: Vec<Entry>,
    /// The number of keys that are not deleted, and the sum of their sizes.
    keys: usize,
    bytes: usize,
    /// The versions of the last change and of the last own write.
    changed: u64,
    written: u64,
    author: Author,
    /// A counter may have a share that is a draft.
    has_draft_shares: bool,
}

impl Table {
    fn find(&self, key: &str) -> Result<usize, usize> {
        self.entries
            .binary_search_by(|entry| entry.now.key.as_str().cmp(key))
    }

    fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.get(self.find(key).ok()?)
    }

    fn get_mut(&mut self, key: &str) -> Option<&mut Entry> {
        let at = self.find(key).ok()?;
        self.entries.get_mut(at)
    }

    /// Encodes the writes that `wanted` selects, and the shares of counters that `wanted_share`
    /// selects. That gets the version at which this peer last changed the share, or 0.
    fn encode(
        &self,
        wanted: &dyn Fn(&Entry) -> bool,
        wanted_share: &dyn Fn(&Entry, &Share, u64) -> bool,
        marks_drafts: bool,
    ) -> Vec<u8> {
        let mut writes = Vec::new();
        for entry in &self.entries {
            if entry.fingerprint != 0 && wanted(entry) {
                writes.push(entry.write());
            }
            let wanted = |share: &Share, written| wanted_share(entry, share, written);
            writes.extend(entry.counter.write(&entry.now.key, marks_drafts, &wanted));
        }
        Write::encode_all(&writes)
    }

    /// Encodes this peer's own writes from this version on, or everything for the version 0.
    fn encode_from(&self, version: u64) -> Vec<u8> {
        let is_new = |_: &Entry, _: &Share, written| written >= version;
        self.encode(&|entry| entry.written >= version, &is_new, false)
    }
}

/// All states of one peer, whether its application has opened them or not.
#[derive(Debug, Clone)]
pub struct Tables {
    /// Whether the tracker's store has supplied writes that were missing here, and that the
    /// neighbours may lack too.
    pub has_news_from_store: bool,
    tables: Vec<Table>,
    version: u64,
    /// The version of the last own write to any state.
    written: u64,
    digest: u64,
    /// The bytes of all entries, including `ENTRY_OVERHEAD_BYTES` for each.
    weight: usize,
    is_json: fn(&str) -> bool,
    /// What the update that is in progress has read.
    basis: Option<Basis>,
}

impl Tables {
    /// Creates empty tables. `is_json` validates the values that other members write.
    #[must_use]
    pub const fn new(is_json: fn(&str) -> bool) -> Self {
        Self {
            has_news_from_store: false,
            tables: Vec::new(),
            version: 0,
            written: 0,
            digest: 0,
            weight: 0,
            is_json,
            basis: None,
        }
    }

    /// A counter that increases with every change.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// The version of the last own write to this state, or 0.
    #[must_use]
    pub fn written(&self, name: &str) -> u64 {
        self.table(name).map_or(0, |table| table.written)
    }

    pub(super) const fn last_written(&self) -> u64 {
        self.written
    }

    /// The XOR of all fingerprints. Equal tables have the same digest, and empty tables have 0.
    pub(super) const fn digest(&self) -> u64 {
        self.digest
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.tables.iter().position(|table| table.name == name)
    }

    fn table(&self, name: &str) -> Option<&Table> {
        self.tables.iter().find(|table| table.name == name)
    }

    /// The value of a key, as JSON.
    #[must_use]
    pub fn get(&self, name: &str, key: &str) -> Option<Arc<str>> {
        self.table(name)?.get(key)?.visible().value.clone()
    }

    /// Where the last write to a key stands among all writes to it. The higher one wins.
    #[cfg(test)]
    pub(crate) fn precedence(&self, name: &str, key: &str) -> Option<(u64, Rank)> {
        let entry = self.table(name)?.get(key)?;
        Some((entry.time, entry.lineage.rank))
    }

    /// The keys that have changed since the version `after`, in the order of their last changes. If
    /// `after` is 0, these are all keys that are not deleted.
    #[must_use]
    pub fn changes(&self, name: &str, after: u64) -> Vec<Change> {
        let Some(table) = self.table(name).filter(|table| table.changed > after) else {
            return Vec::new();
        };
        // Each number packs the version of a change and the index of its entry. The limit on weight
        // ensures that an index fits into 20 bits. Sorting plain numbers keeps the WebAssembly
        // smaller.
        let mut order = Vec::new();
        for (at, entry) in table.entries.iter().enumerate() {
            if entry.changed > after && (after > 0 || entry.visible().value.is_some()) {
                order.push(entry.changed << 20 | at as u64);
            }
        }
        sort(&mut order);
        let entry = |place: &u64| table.entries.get((place & 0xf_ffff) as usize);
        (order
            .iter()
            .filter_map(entry)
            .map(|entry| entry.visible().clone()))
        .collect()
    }

    /// Applies a write of this peer. Its `time` must be the wall clock. The caller has validated
    /// the key and the value.
    ///
    /// # Errors
    /// [`Full`] if the write would exceed a limit, in which case nothing changes. A write that
    /// makes a state smaller always fits.
    pub fn set(&mut self, name: &str, mut write: Write<'_>) -> Result<(), Full> {
        write.time = write.time.clamp(1, MAX_WRITE_TIME_AHEAD / 2);
        if let Some(old) = self.table(name).and_then(|table| table.get(write.key)) {
            write.time = (old.counter.next_time(write.time)).max(old.time.saturating_add(1));
            write.lineage = updates::overwritten(&old.lineage, write.time);
        }
        self.put_own(name, write)
    }

    fn put_own(&mut self, name: &str, write: Write<'_>) -> Result<(), Full> {
        self.check_size(name, &write)?;
        self.put(name, write, true)
    }

    /// Checks the limits of a single state, which apply only to our own writes.
    fn check_size(&self, name: &str, write: &Write<'_>) -> Result<(), Full> {
        let table = self.table(name);
        let old = table.and_then(|table| table.get(write.key));
        let (keys, bytes) = table.map_or((0, 0), |table| (table.keys, table.bytes));
        if !write.value.is_empty() {
            let size = write.key.len().saturating_add(write.value.len());
            let old_size = old.and_then(Entry::size);
            if old_size.is_none() && keys >= MAX_KEYS {
                return Err(Full("a state has 10,000 keys at most"));
            }
            let growth = size.saturating_sub(old_size.unwrap_or(0));
            if growth > 0 && bytes.saturating_add(growth) > MAX_BYTES {
                return Err(Full("the keys and values of a state have 1.1 MB at most"));
            }
        }
        Ok(())
    }

    /// Applies the writes of other members. Returns how many were refused because they are invalid
    /// or exceed a limit.
    ///
    /// # Errors
    /// [`StateError`] if the bytes cannot be decoded, in which case nothing changes.
    pub fn merge(&mut self, name: &str, bytes: &[u8], wall_ms: u64) -> Result<usize, StateError> {
        let mut refused = 0usize;
        for write in Write::decode_all(bytes)? {
            let limit = MAX_WRITE_TIME_AHEAD.saturating_add(wall_ms);
            if !write.tally.shares.is_empty() {
                let is_taken = write.key != RESERVED_KEY && self.merge_tally(name, &write, limit);
                refused = refused.saturating_add(usize::from(!is_taken));
                continue;
            }
            let is_valid = write.time <= limit
                && (write.time > 0 || write.lineage.rank != Rank::default())
                && updates::is_within(&write.lineage, limit)
                && write.key != RESERVED_KEY
                && (write.value.is_empty() || (self.is_json)(write.value));
            let is_taken = is_valid && self.put(name, write, false).is_ok();
            refused = refused.saturating_add(usize::from(!is_taken));
        }
        Ok(refused)
    }

    /// Applies a write if it wins against the key's current one, and fits the limits of all states
    /// together. A write that loses is not an error.
    fn put(&mut self, name: &str, write: Write<'_>, is_own: bool) -> Result<(), Full> {
        let version = self.version.saturating_add(1);
        let (key, fingerprint) = (write.key, fingerprint(name, &write));
        let mut entry = Entry::new(write, fingerprint);
        let old = self.table(name).and_then(|table| table.get(key));
        if old.is_some_and(|old| old.order() >= entry.order()) {
            return Ok(());
        }
        let is_set = entry.lineage.rank == Rank::default();
        if let Some(old) = old.filter(|_| !(is_own && is_set)) {
            entry.counter = old.counter.clone();
            entry.recount(name, entry.now.author);
        }
        let growth = entry.weight().saturating_sub(old.map_or(0, Entry::weight));
        let at = self.make_room(name, growth, is_own)?;
        let mut before = None;
        if let Some(table) = self.tables.get_mut(at) {
            let id = table.author.id;
            if let Some(old) = table.get_mut(key) {
                entry.changed = old.changed;
                before = old.visible().value.clone();
                if !(is_own && is_set) {
                    entry.updates = std::mem::take(&mut old.updates);
                }
                entry.shown = (!entry.lacking(id).is_empty()).then(|| old.visible().clone());
            }
        }
        // Setting the same value again is a change too.
        if entry.visible().value != before || (is_set && before.is_some() && entry.shown.is_none())
        {
            entry.changed = version;
        }
        entry.written = if is_own { version } else { 0 };
        self.version = version;
        self.written = self.written.max(entry.written);
        self.replace(at, key, Some(entry));
        self.forget_oldest(at);
        Ok(())
    }

    /// Returns the index of a state, which is created if necessary, unless the states cannot grow
    /// by this weight.
    fn make_room(&mut self, name: &str, growth: usize, is_own: bool) -> Result<usize, Full> {
        let (most_tables, most_weight) = if is_own {
            LIMITS_FOR_OWN_WRITES
        } else {
            LIMITS_FOR_REMOTE_WRITES
        };
        let (found, count) = (self.position(name), self.tables.len());
        if (growth > 0 && self.weight.saturating_add(growth) > most_weight)
            || (found.is_none() && count >= most_tables)
        {
            return Err(Full("a topic has 256 states at most, with 7 MiB in all"));
        }
        if found.is_none() {
            let name = name.to_owned();
            self.tables.push(Table {
                name,
                ..Table::default()
            });
        }
        Ok(found.unwrap_or(count))
    }

    /// Inserts, replaces or removes one entry, and updates the digest and the totals.
    fn replace(&mut self, table: usize, key: &str, new: Option<Entry>) {
        let Some(table) = self.tables.get_mut(table) else {
            return;
        };
        let found = table.find(key);
        if let Some(old) = found.ok().and_then(|at| table.entries.get(at)) {
            self.digest ^= old.fingerprint ^ old.counter.fingerprint;
            self.weight = self.weight.saturating_sub(old.weight());
            table.keys = table.keys.saturating_sub(old.size().is_some().into());
            table.bytes = table.bytes.saturating_sub(old.size().unwrap_or(0));
        }
        if let Some(new) = &new {
            self.digest ^= new.fingerprint ^ new.counter.fingerprint;
            self.weight = self.weight.saturating_add(new.weight());
            table.keys = table.keys.saturating_add(new.size().is_some().into());
            table.bytes = table.bytes.saturating_add(new.size().unwrap_or(0));
            table.changed = table.changed.max(new.changed);
            table.written = table.written.max(new.written);
        }
        match (found, new) {
            (Ok(at), Some(new)) => {
                if let Some(old) = table.entries.get_mut(at) {
                    *old = new;
                }
            }
            (Ok(at), None) => drop(table.entries.remove(at)),
            (Err(at), Some(new)) => table.entries.insert(at, new),
            (Err(_), None) => {}
        }
    }

    /// Drops the oldest tombstones beyond [`MAX_DELETED`]. Every member drops the same ones, so
    /// their digests still agree.
    fn forget_oldest(&mut self, at: usize) {
        let has_too_many =
            |table: &&Table| table.entries.len().saturating_sub(table.keys) > MAX_DELETED;
        while let Some(table) = self.tables.get(at).filter(has_too_many) {
            let deleted = table.entries.iter().filter(|entry| entry.size().is_none());
            let oldest = deleted.min_by_key(|entry| entry.order());
            let key = oldest
                .map(|entry| entry.now.key.clone())
                .unwrap_or_default();
            self.replace(at, &key, None);
        }
    }

    /// Empties every state, because the peer moves to another room. The application sees the keys
    /// as deleted, but no deletion is sent to other members.
    pub fn clear(&mut self) {
        self.version = self.version.saturating_add(1);
        self.digest = 0;
        self.weight = 0;
        self.basis = None;
        for table in &mut self.tables {
            table
                .entries
                .retain(|entry| entry.visible().value.is_some());
            table.keys = 0;
            table.bytes = 0;
            table.changed = self.version;
            for entry in &mut table.entries {
                *entry = Entry::absent(&entry.now.key, entry.now.author);
                entry.changed = self.version;
                self.weight = self.weight.saturating_add(entry.weight());
            }
        }
    }

    /// Encodes a state for [`merge`](Self::merge). The result has the whole state if `after` is 0,
    /// and otherwise this peer's own writes after that version.
    #[must_use]
    pub fn encode(&self, name: &str, after: u64) -> Vec<u8> {
        let first = after.saturating_add((after > 0).into());
        (self.table(name)).map_or_else(|| Write::encode_all(&[]), |table| table.encode_from(first))
    }

    /// The writes to a state that `other` lacks, for [`merge`](Self::merge). Empty if there are
    /// none. Use `marks_drafts` only for bytes that stay on this device.
    pub(crate) fn lacking_in(&self, name: &str, other: &Self, marks_drafts: bool) -> Vec<u8> {
        let theirs = other.table(name);
        let find = |entry: &Entry| theirs?.get(&entry.now.key);
        let lacks = |entry: &Entry| find(entry).is_none_or(|other| other.order() < entry.order());
        let lacks_share = |entry: &Entry, share: &Share, _| {
            find(entry).is_none_or(|other| other.counter.lacks(share))
        };
        let writes =
            (self.table(name)).map(|table| table.encode(&lacks, &lacks_share, marks_drafts));
        // The first byte is the format.
        writes.filter(|bytes| bytes.len() > 1).unwrap_or_default()
    }

    /// Undoes the writes to a state that `other` lacks.
    pub(crate) fn revert_to(&mut self, name: &str, other: &Self) {
        let lacking = self.lacking_in(name, other, false);
        let at = self.position(name);
        let (Some(at), Ok(writes)) = (at, Write::decode_all(&lacking)) else {
            return;
        };
        self.version = self.version.saturating_add(1);
        for Write { key, author, .. } in writes {
            let theirs = other.table(name).and_then(|table| table.get(key));
            let mut entry = theirs.map_or_else(|| Entry::absent(key, author), Entry::clone);
            entry.changed = self.version;
            self.replace(at, key, Some(entry));
        }
    }

    /// The name and the encoded writes of each state that this peer has written to after the
    /// version `after`.
    pub(super) fn own_writes(&self, after: u64) -> impl Iterator<Item = (&str, Vec<u8>)> {
        let tables = self
            .tables
            .iter()
            .filter(move |table| table.written > after);
        tables.map(move |table| {
            (
                table.name.as_str(),
                table.encode_from(after.saturating_add(1)),
            )
        })
    }

    /// The name of each state, and its encoded entries whose fingerprints are not in the sorted
    /// list `known`.
    pub(super) fn others_than(&self, known: &[u64]) -> impl Iterator<Item = (&str, Vec<u8>)> {
        let lacks = |entry: &Entry| known.binary_search(&entry.fingerprint).is_err();
        let lacks_share =
            |entry: &Entry, _: &Share, _| known.binary_search(&entry.counter.fingerprint).is_err();
        let tables = self.tables.iter();
        tables.map(move |table| {
            (
                table.name.as_str(),
                table.encode(&lacks, &lacks_share, false),
            )
        })
    }

    /// The fingerprints of all writes and counters, as 8 bytes each. Another member can tell from
    /// them which entries we lack.
    pub(super) fn fingerprints(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for table in &self.tables {
            for entry in &table.entries {
                for fingerprint in [entry.fingerprint, entry.counter.fingerprint] {
                    if fingerprint != 0 {
                        bytes.extend_from_slice(&fingerprint.to_be_bytes());
                    }
                }
            }
        }
        bytes
    }
}

/// The first 8 bytes of the SHA-1 over the length of the state's name, that name and the write.
fn fingerprint(name: &str, write: &Write<'_>) -> u64 {
    let mut bytes = vec![name.len() as u8];
    bytes.extend_from_slice(name.as_bytes());
    write.encode(&mut bytes);
    let [a, b, c, d, e, f, g, h, ..]: [u8; 20] = Sha1::digest(&bytes).into();
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
