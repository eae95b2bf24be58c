//! Stores the latest record and the status of each member, and keeps the digest up to date.
//!
//! A *record* is a member's signed description of itself. The *digest* is the length and the hash
//! of the list. A *suspect* is a member that has been reported as crashed, and has not refuted that
//! yet. In a *roll call*, every member has to answer in order to stay on the list.
//!
//! A member is *listed* while it is alive or a suspect. After its removal, its entry stays for a
//! while as a tombstone, so that an old record cannot bring the member back.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{MAX_MEMBERS, Roster};

use super::{Output, Outputs};
use crate::election::rank;
use crate::liveness::{Life, Status};
use crate::time::Mono;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Arc<Record>,
    /// The member's status, and when that status expires.
    pub(super) life: Life,
    /// When the record arrived.
    pub(super) received_at: Mono,
    /// When the member last answered a roll call.
    pub(super) answered_at: Option<Mono>,
}

impl Entry {
    pub(super) const fn is_listed(&self) -> bool {
        self.life.is_listed()
    }

    pub(super) const fn status(&self) -> Status {
        self.life.status()
    }

    /// When we last received a new record or an answer to a roll call from the member.
    pub(super) fn last_heard(&self) -> Mono {
        self.answered_at.unwrap_or_default().max(self.received_at)
    }
}

#[derive(Debug, Default)]
pub(super) struct List {
    /// Sorted by peer address. At most [`MAX_MEMBERS`] are listed. All tombstones are dropped when
    /// there are twice that many entries.
    entries: Vec<Entry>,
    /// The digest of the listed entries, without our own record.
    pub(super) digest: Roster,
    /// When the next sweep is due, which removes expired entries. No entry expires before this.
    pub(super) due: Option<Mono>,
    /// When a member was last taken off the list.
    pub(super) shrunk_at: Mono,
    /// A member has been reported since the last sweep, or was still a suspect then.
    pub(super) has_suspects: bool,
    /// How many members are suspects.
    pub(super) suspects: usize,
}

impl List {
    fn find(&self, address: PeerId) -> Result<usize, usize> {
        self.entries
            .binary_search_by_key(&address, |entry| entry.record.address())
    }

    pub(super) fn get(&self, address: PeerId) -> Option<&Entry> {
        self.entries.get(self.find(address).ok()?)
    }

    pub(super) fn get_mut(&mut self, address: PeerId) -> Option<&mut Entry> {
        let at = self.find(address).ok()?;
        self.entries.get_mut(at)
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.is_listed())
    }

    /// The listed members whose addresses begin with these bytes.
    pub(super) fn with_prefix(&mut self, prefix: [u8; 4]) -> impl Iterator<Item = &mut Entry> {
        let of = |entry: &Entry| super::prefix(entry.record.address());
        let first = self.entries.partition_point(|entry| of(entry) < prefix);
        let rest = self.entries.get_mut(first..).unwrap_or_default().iter_mut();
        rest.take_while(move |entry| of(entry) == prefix)
            .filter(|entry| entry.is_listed())
    }

    pub(super) const fn is_full(&self) -> bool {
        self.digest.count as usize >= MAX_MEMBERS
    }

    /// Makes room for a record, and returns whether there is room. On a full list, a member that
    /// can write displaces a viewer, which can only read.
    pub(super) fn make_room(&mut self, now: Mono, record: &Record, out: &mut Outputs) -> bool {
        if !self.is_full() || self.get(record.address()).is_some_and(Entry::is_listed) {
            return true;
        }
        let is_viewer = |entry: &&mut Entry| entry.is_listed() && !entry.record.has_proof();
        let Some(viewer) = self.entries.iter_mut().find(is_viewer) else {
            return false;
        };
        viewer.life.displace(now);
        remove_from_digest(&mut self.digest, &viewer.record);
        out.push_back(Output::Leave(Arc::clone(&viewer.record)));
        true
    }

    /// Stores a record and emits the resulting event. The record must be newer than the one that it
    /// replaces.
    pub(super) fn put(&mut self, now: Mono, record: &Arc<Record>, out: &mut Outputs) {
        if self.entries.len() >= 2 * MAX_MEMBERS {
            self.entries.retain(Entry::is_listed);
        }
        let found = self.find(record.address());
        let old = found.ok().and_then(|at| self.entries.get(at));
        let answered_at = old.and_then(|old| old.answered_at);
        let old = old.filter(|old| old.is_listed());
        let life = old.map_or(Life::NEW, |old| {
            old.life.renewed(rank::of(&old.record) == rank::of(record))
        });
        let was_suspect = old.is_some_and(|old| old.status() == Status::Suspect);
        let old = old.map(|old| Arc::clone(&old.record));
        self.suspects = self.suspects.saturating_sub(was_suspect.into());
        let mut entry = Entry {
            record: Arc::clone(record),
            life,
            received_at: now,
            answered_at,
        };
        if let Some(old) = &old {
            remove_from_digest(&mut self.digest, old);
        }
        if record.has_left() {
            entry.life.settle(now, Status::Gone);
            self.shrunk_at = now;
            self.schedule_sweep(entry.life.expires_at());
            out.extend(old.map(Output::Leave));
        } else {
            self.digest.count = self.digest.count.saturating_add(1);
            self.digest.hash ^= record.fingerprint();
            match old {
                None => out.push_back(Output::Join(Arc::clone(record))),
                Some(old) if visible_fields(&old) == visible_fields(record) => {}
                Some(_) => out.push_back(Output::Update(Arc::clone(record))),
            }
        }
        match found {
            Ok(at) => drop(self.entries.splice(at..=at, [entry])),
            Err(at) => self.entries.insert(at, entry),
        }
    }

    /// Makes a member a suspect, if it is alive and has this incarnation. Returns whether its
    /// status changed.
    pub(super) fn suspect(&mut self, now: Mono, address: PeerId, incarnation: u64) -> bool {
        let is_reported = |entry: &&mut Entry| {
            entry.status() == Status::Alive && entry.record.incarnation() == incarnation
        };
        let Some(entry) = self.get_mut(address).filter(is_reported) else {
            return false;
        };
        entry.life.suspect(now);
        let expires_at = entry.life.expires_at();
        self.has_suspects = true;
        self.suspects = self.suspects.saturating_add(1);
        self.schedule_sweep(expires_at);
        true
    }

    /// Notes a *hint*, which is a tracker's claim that a member is gone. Returns `false` if the
    /// hint is ignored.
    pub(super) fn hint(&mut self, now: Mono, address: PeerId) -> bool {
        let Some(entry) = self.get_mut(address) else {
            return false;
        };
        let is_news = entry.life.hint(now);
        if entry.status() == Status::Suspect {
            let expires_at = entry.life.expires_at();
            self.schedule_sweep(expires_at);
        }
        is_news
    }

    pub(super) fn void_all_hints(&mut self) {
        (self.entries.iter_mut()).for_each(|entry| entry.life.void_hint());
    }

    fn schedule_sweep(&mut self, at: Mono) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Deletes expired tombstones and removes expired suspects. At the end of a roll call, it also
    /// removes the members that were last heard before `cutoff`. Neighbours are never removed.
    ///
    /// Returns whether another roll call is needed: a suspect was removed, or a member did not
    /// answer and stays only because its record arrived recently.
    pub(super) fn sweep(
        &mut self,
        now: Mono,
        cutoff: Option<Mono>,
        is_neighbor: impl Fn(PeerId) -> bool,
        out: &mut Outputs,
    ) -> bool {
        self.entries
            .retain(|entry| entry.is_listed() || now < entry.life.expires_at());
        let mut needs_roll_call = false;
        for entry in self.entries.iter_mut().filter(|entry| entry.is_listed()) {
            let is_reported = entry.life.expires_at() <= now;
            if !is_reported && cutoff.is_none_or(|cutoff| entry.last_heard() >= cutoff) {
                needs_roll_call |=
                    cutoff > entry.answered_at && !is_neighbor(entry.record.address());
                continue;
            }
            let status = if is_neighbor(entry.record.address()) {
                Status::Alive
            } else if is_reported {
                Status::Gone
            } else {
                Status::Absent
            };
            entry.life.settle(now, status);
            if !entry.is_listed() {
                needs_roll_call = needs_roll_call || is_reported;
                self.shrunk_at = now;
                remove_from_digest(&mut self.digest, &entry.record);
                out.push_back(Output::Leave(Arc::clone(&entry.record)));
            }
        }
        let suspects = self
            .listed()
            .filter(|entry| entry.status() == Status::Suspect);
        self.suspects = suspects.count();
        self.has_suspects = self.suspects > 0;
        let ends = self.entries.iter().map(|entry| entry.life.expires_at());
        self.due = ends.min().filter(|due| *due < Mono::MAX);
        needs_roll_call
    }

    /// Deletes the entries for which `stays` returns `false`, and leaves no tombstones. Returns
    /// whether any of them was listed.
    pub(super) fn evict(
        &mut self,
        now: Mono,
        mut stays: impl FnMut(&Record) -> bool,
        out: &mut Outputs,
    ) -> bool {
        let before = self.digest.count;
        self.entries.retain(|entry| {
            let stays = stays(&entry.record);
            if !stays && entry.is_listed() {
                self.shrunk_at = now;
                remove_from_digest(&mut self.digest, &entry.record);
                out.push_back(Output::Leave(Arc::clone(&entry.record)));
            }
            stays
        });
        self.digest.count < before
    }

    /// Deletes the tombstones of the members that have missed a roll call or lost their place on a
    /// full list, so that their records are accepted again. Returns whether there were any.
    pub(super) fn forget_absent(&mut self) -> bool {
        let count = self.entries.len();
        self.entries
            .retain(|entry| entry.status() != Status::Absent);
        self.entries.len() < count
    }

    /// Deletes the tombstones of the members that were removed with neither a goodbye nor a hint.
    /// Returns whether there were any.
    pub(super) fn forget_lost(&mut self) -> bool {
        let count = self.entries.len();
        self.entries
            .retain(|entry| entry.is_listed() || entry.record.has_left() || entry.life.is_hinted());
        self.entries.len() < count
    }
}

/// The parts of a record that decide what the application sees. A change to any of them causes an
/// [`Output::Update`].
fn visible_fields(record: &Record) -> ([&str; 3], bool, u64) {
    let user = record.pass().map_or("", |pass| pass.user.json());
    (
        [record.name(), record.profile(), user],
        record.has_proof(),
        record.run().epoch,
    )
}

const fn remove_from_digest(digest: &mut Roster, record: &Record) {
    digest.count = digest.count.saturating_sub(1);
    digest.hash ^= record.fingerprint();
}
