//! Keeps the records of former members for as long as their broadcasts are kept.
//!
//! A member that fetches a missed broadcast needs its author's record, which says who the author's
//! user is and whether it may write. So a neighbour that sends such a broadcast first *introduces*
//! the author, with a record that is not put on the list.
//!
//! Several users may have one peer address in turn, so a record is kept for each of them.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::UserMark;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{self, MAX_MEMBERS};

use crate::broadcast::KEPT_FOR;
use crate::map::Map;
use crate::message::LinkId;
use crate::time::Mono;

/// The most links that are remembered as having been sent a record.
const MAX_TOLD: usize = 8;

#[derive(Debug)]
struct Entry {
    record: Arc<Record>,
    until: Mono,
    /// The member has vanished without a goodbye.
    may_return: bool,
    /// A neighbour has introduced the member, so no `join` is to be expected.
    is_introduced: bool,
    told: Vec<LinkId>,
}

/// A peer address and, in a room with passes, its user.
pub(crate) type Author = (PeerId, Option<UserMark>);

fn author_of(record: &Record) -> Author {
    (record.address(), record.user_mark())
}

#[derive(Debug, Default)]
pub(crate) struct Former(Map<Author, Entry>);

impl Former {
    /// The entry of the last user of this address.
    fn last(&self, address: PeerId) -> Option<&Entry> {
        let entries = self.0.iter_from(&(address, None));
        let entries = entries.map_while(|(author, entry)| (author.0 == address).then_some(entry));
        entries.max_by_key(|entry| entry.record.incarnation())
    }

    pub(super) fn last_record(&self, address: PeerId) -> Option<&Arc<Record>> {
        self.last(address).map(|entry| &entry.record)
    }

    pub(super) fn get(&self, author: Author) -> Option<&Arc<Record>> {
        self.0.get(&author).map(|entry| &entry.record)
    }

    pub(crate) fn is_introduced(&self, address: PeerId) -> bool {
        self.last(address).is_some_and(|entry| entry.is_introduced)
    }

    /// The members that have recently vanished without a goodbye. Some may have returned.
    pub(crate) fn absent(&self, now: Mono) -> impl Iterator<Item = PeerId> {
        let addresses = self.0.keys().map(|(address, _)| *address);
        addresses.filter(move |address| {
            (self.last(*address)).is_some_and(|entry| entry.may_return && now < entry.until)
        })
    }

    /// Keeps the record of a member that has left the list.
    pub(crate) fn add(&mut self, now: Mono, record: &Arc<Record>, may_return: bool) {
        self.0.retain(|_, entry| now < entry.until);
        if self.0.len() < MAX_MEMBERS {
            let entry = Entry {
                record: Arc::clone(record),
                until: now + KEPT_FOR,
                may_return,
                is_introduced: false,
                told: Vec::new(),
            };
            self.0.insert(author_of(record), entry);
        }
    }

    /// Keeps a verified record, unless we have it or a newer one.
    pub(crate) fn keep(&mut self, now: Mono, record: &Arc<Record>) {
        if self
            .get(author_of(record))
            .is_none_or(|known| known.incarnation() < record.incarnation())
        {
            self.add(now, record, false);
        }
    }

    /// Keeps a verified record that a neighbour has introduced.
    pub(super) fn on_introduced(&mut self, now: Mono, record: &Arc<Record>) {
        self.keep(now, record);
        if let Some(entry) = self.0.get_mut(&author_of(record)) {
            entry.is_introduced = true;
        }
    }

    /// The frame that introduces this author, unless the link has had it or we lack the record.
    pub(crate) fn introduce(&mut self, link: LinkId, author: Author) -> Option<frame::Members> {
        let entry = self
            .0
            .get_mut(&author)
            .filter(|entry| !entry.told.contains(&link))?;
        entry.told.insert(0, link);
        entry.told.truncate(MAX_TOLD);
        Some(frame::Members {
            records: vec![Arc::clone(&entry.record)],
            are_former: true,
            ..frame::Members::default()
        })
    }

    pub(super) fn retain(&mut self, mut stays: impl FnMut(&Record) -> bool) {
        self.0.retain(|_, entry| stays(&entry.record));
    }
}
