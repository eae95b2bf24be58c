//! The list itself: what is known of each member, and its digest.
//!
//! A member that is gone keeps its entry for a while, so an old record does not bring it back.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{MAX_MEMBERS, Roster};

use super::{Output, Outputs};
use crate::time::Mono;

/// Time for a member to refute a report that it is lost.
pub(crate) const REFUTE: Duration = Duration::from_secs(5);

/// How long a member that left or was reported is remembered. Neighbours that missed it are corrected meanwhile.
const REMEMBER_GONE_FOR: Duration = Duration::from_secs(60);

/// How long a member that missed a roll call is kept out. Neighbours come to the same verdict sooner than that.
const REMEMBER_ABSENT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Alive,
    /// Reported as lost, and still listed.
    Suspect,
    /// It left, or did not refute a report.
    Gone,
    /// It missed a roll call. Nobody is told: if a partition heals, its record is simply fetched again.
    Absent,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Arc<Record>,
    pub(super) status: Status,
    /// When its status ends.
    expires_at: Mono,
    /// When its record arrived.
    pub(super) received_at: Mono,
    /// When it last answered a roll call.
    pub(super) answered_at: Option<Mono>,
}

impl Entry {
    pub(super) const fn is_listed(&self) -> bool {
        matches!(self.status, Status::Alive | Status::Suspect)
    }

    /// When it was last known to be there.
    pub(super) fn last_heard(&self) -> Mono {
        self.answered_at.unwrap_or_default().max(self.received_at)
    }
}

#[derive(Debug, Default)]
pub(super) struct List {
    /// Sorted by address. At most [`MAX_MEMBERS`] are listed, and as many are gone.
    entries: Vec<Entry>,
    /// Of the listed entries.
    pub(super) digest: Roster,
    /// No status ends before this.
    pub(super) due: Option<Mono>,
    /// When a member was last taken off the list.
    pub(super) shrunk_at: Mono,
    /// A member has been reported, and had not refuted that at the last sweep.
    pub(super) has_suspects: bool,
}

impl List {
    fn find(&self, address: PeerId) -> Result<usize, usize> {
        (self.entries).binary_search_by_key(&address, |it| it.record.address())
    }

    pub(super) fn get(&self, address: PeerId) -> Option<&Entry> {
        self.entries.get(self.find(address).ok()?)
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|it| it.is_listed())
    }

    /// The listed members whose addresses begin with these bytes.
    pub(super) fn with_prefix(&mut self, prefix: [u8; 4]) -> impl Iterator<Item = &mut Entry> {
        let of = |it: &Entry| super::prefix(it.record.address());
        let first = self.entries.partition_point(|it| of(it) < prefix);
        let rest = self.entries.get_mut(first..).unwrap_or_default().iter_mut();
        rest.take_while(move |it| of(it) == prefix)
            .filter(|it| it.is_listed())
    }

    pub(super) const fn is_full(&self) -> bool {
        self.digest.count as usize >= MAX_MEMBERS
    }

    /// On a full list, a writer takes the place of a viewer. Returns whether the record has a place.
    pub(super) fn make_room(&mut self, now: Mono, record: &Record, out: &mut Outputs) -> bool {
        if !self.is_full() || self.get(record.address()).is_some_and(Entry::is_listed) {
            return true;
        }
        let is_viewer = |it: &&mut Entry| it.is_listed() && !it.record.has_proof();
        let Some(viewer) = self.entries.iter_mut().find(is_viewer) else {
            return false;
        };
        (viewer.status, viewer.expires_at) = (Status::Absent, now);
        remove_from_digest(&mut self.digest, &viewer.record);
        out.push_back(Output::Leave(Arc::clone(&viewer.record)));
        true
    }

    /// Takes a record that is newer than what is known of its member.
    pub(super) fn put(&mut self, now: Mono, record: &Arc<Record>, out: &mut Outputs) {
        if self.entries.len() >= 2 * MAX_MEMBERS {
            self.entries.retain(Entry::is_listed);
        }
        let found = self.find(record.address());
        let old = found.ok().and_then(|at| self.entries.get(at));
        let answered_at = old.and_then(|old| old.answered_at);
        let old = old.filter(|old| old.is_listed());
        let old = old.map(|old| Arc::clone(&old.record));
        let mut entry = Entry {
            record: Arc::clone(record),
            status: Status::Alive,
            expires_at: Mono::MAX,
            received_at: now,
            answered_at,
        };
        if let Some(old) = &old {
            remove_from_digest(&mut self.digest, old);
        }
        if record.has_left() {
            (entry.status, entry.expires_at, self.shrunk_at) =
                (Status::Gone, now + REMEMBER_GONE_FOR, now);
            self.schedule_sweep(entry.expires_at);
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

    /// A member is reported as lost. Returns whether that is news.
    pub(super) fn suspect(&mut self, now: Mono, address: PeerId, incarnation: u64) -> bool {
        let entry = self
            .find(address)
            .ok()
            .and_then(|at| self.entries.get_mut(at));
        let is_reported =
            |it: &&mut Entry| it.status == Status::Alive && it.record.incarnation() == incarnation;
        let Some(entry) = entry.filter(is_reported) else {
            return false;
        };
        (entry.status, entry.expires_at) = (Status::Suspect, now + REFUTE);
        self.has_suspects = true;
        self.schedule_sweep(now + REFUTE);
        true
    }

    fn schedule_sweep(&mut self, at: Mono) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Ends what is due. `cutoff` is the time since which a member must have been heard of, if a roll call is over.
    /// Neighbours stay. Returns whether that calls for a roll call: a reported member is gone, or one stays only because it is new here.
    pub(super) fn sweep(
        &mut self,
        now: Mono,
        cutoff: Option<Mono>,
        is_neighbor: impl Fn(PeerId) -> bool,
        out: &mut Outputs,
    ) -> bool {
        self.entries
            .retain(|it| it.is_listed() || now < it.expires_at);
        let mut needs_roll_call = false;
        for entry in self.entries.iter_mut().filter(|it| it.is_listed()) {
            let is_reported = entry.expires_at <= now;
            if !is_reported && cutoff.is_none_or(|cutoff| entry.last_heard() >= cutoff) {
                needs_roll_call |=
                    cutoff > entry.answered_at && !is_neighbor(entry.record.address());
                continue;
            }
            (entry.status, entry.expires_at) = if is_neighbor(entry.record.address()) {
                (Status::Alive, Mono::MAX)
            } else if is_reported {
                (Status::Gone, now + REMEMBER_GONE_FOR)
            } else {
                (Status::Absent, now + REMEMBER_ABSENT_FOR)
            };
            if !entry.is_listed() {
                (needs_roll_call, self.shrunk_at) = (needs_roll_call || is_reported, now);
                remove_from_digest(&mut self.digest, &entry.record);
                out.push_back(Output::Leave(Arc::clone(&entry.record)));
            }
        }
        self.has_suspects = self.entries.iter().any(|it| it.status == Status::Suspect);
        let ends = self.entries.iter().map(|it| it.expires_at);
        self.due = ends.min().filter(|due| *due < Mono::MAX);
        needs_roll_call
    }

    /// Deletes the entries that may not stay. Returns whether any of them was listed.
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

    pub(super) fn forget_absent(&mut self) {
        self.entries.retain(|it| it.status != Status::Absent);
    }

    /// Forgets the members that were taken off the list without a goodbye.
    pub(super) fn forget_lost(&mut self) {
        (self.entries).retain(|it| it.is_listed() || it.record.has_left());
    }
}

fn visible_fields(record: &Record) -> ([&str; 3], bool) {
    let user = record.pass().map_or("", |it| it.user.json());
    ([record.name(), record.profile(), user], record.has_proof())
}

const fn remove_from_digest(digest: &mut Roster, record: &Record) {
    digest.count = digest.count.saturating_sub(1);
    digest.hash ^= record.fingerprint();
}
