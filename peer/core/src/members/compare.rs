//! Repairs member lists that have missed changes, by comparing them between neighbours
//! (anti-entropy).
//!
//! A list consists of the members' signed *records*, and changes normally spread as *news*. After
//! its list has changed, a member sends its neighbours a *digest*, which is the length and the hash
//! of the list. A neighbour that seems to lack records sends back an *index*, which lists the
//! hashes of the records that it has. The *reply* contains all other records.
//!
//! A newcomer fetches its first list with an index too. It is *in* once it has the list and has
//! entered the room.

use std::time::Duration;

use easypeers_proto::wire::frame::{self, Index};

use super::link::{records_per_frame, send_members};
use super::{Members, Output};
use crate::liveness::Status;
use crate::mesh::LinkId;
use crate::sort::sort;
use crate::time::Mono;

/// The delay from a change of the list until we send its digest, and the time between two of our
/// indexes.
const COMPARE_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum size of the records in one reply. The neighbour sends another index for the rest.
const MAX_REPLY_BYTES: usize = 768 << 10;

/// The approximate size of a record without its name, profile and pass.
const RECORD_OVERHEAD_BYTES: usize = 140;

impl Members {
    /// Sends our digest and our next index, if they are due.
    pub(super) fn compare(&mut self, now: Mono) {
        let digest = self.digest();
        if digest != self.last_digest.0 {
            self.last_digest = (digest, now);
            self.send_digest_at.get_or_insert(now + COMPARE_INTERVAL);
        }
        if self.next_digest().is_some_and(|due| due <= now) {
            // Queued news goes first, or the neighbours would request records that they are about
            // to receive.
            self.send_digest_at = None;
            self.batches.last = Some(now);
            self.flush();
            let frames = self.links.keys().map(|id| Output::Send(*id, digest.into()));
            self.out.extend(frames);
        }
        if let Some((_, id)) = self.next_index().filter(|(due, _)| *due <= now) {
            self.send_index(now, id);
        }
    }

    /// When our digest is due. It waits for the next batch of news, so that both share a packet.
    pub(super) fn next_digest(&self) -> Option<Mono> {
        Some(
            self.send_digest_at?
                .max(self.next_batch().unwrap_or_default()),
        )
    }

    /// Sends our index to the neighbour on this link, and notes that a reply is expected.
    pub(super) fn send_index(&mut self, now: Mono, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        link.awaits_reply = true;
        link.reply_is_news = std::mem::take(&mut link.may_be_from_partition);
        // A newcomer asks before it has the neighbour's digest. A reply with nothing new is then no
        // reason to delay the next index.
        link.index_sent_at = (self.entering.is_in || link.roster.is_some()).then_some(now);
        // A newcomer omits the neighbour's own record from its index. The reply then contains that
        // record, which shows whether the neighbour was in when it replied.
        let wanted = (!self.entering.is_in).then_some(link.peer);
        let known = self
            .list()
            .filter(|record| Some(record.address()) != wanted);
        let fingerprints = known
            .chain([&self.own])
            .map(|record| record.fingerprint())
            .collect();
        self.out
            .push_back(Output::Send(id, Index { fingerprints }.into()));
        self.may_send_index_at = now + COMPARE_INTERVAL;
    }

    /// When our next index is due, and on which link. A full list requests no records.
    pub(super) fn next_index(&self) -> Option<(Mono, LinkId)> {
        let (digest, changed_at) = self.last_digest;
        let links = self.links.iter().filter(|_| !self.list.is_full());
        let due = links.filter_map(|(id, link)| {
            Some((
                link.index_due_at(digest, changed_at, self.list.shrunk_at)?,
                *id,
            ))
        });
        due.min()
            .map(|(due, id)| (due.max(self.may_send_index_at), id))
    }

    /// Replies with the records that are missing from a neighbour's index.
    pub(super) fn on_index(&mut self, from: LinkId, mut theirs: Index) {
        // The reply omits suspects (members that were reported as crashed), or newcomers would copy
        // a dead member from each other for ever. Queued reports are sent first, because the
        // neighbour has to know if an omitted suspect may be the host.
        if let Some(link) = self
            .links
            .get_mut(&from)
            .filter(|link| !link.lost.is_empty())
        {
            link.flush(from, &mut self.out);
        }
        sort(&mut theirs.fingerprints);
        let alive = self
            .list
            .listed()
            .filter(|entry| entry.status() == Status::Alive);
        let all = alive.map(|entry| &entry.record).chain([&self.own]);
        let lacking = all.filter(|record| {
            theirs
                .fingerprints
                .binary_search(&record.fingerprint())
                .is_err()
        });
        let mut bytes_left = Some(MAX_REPLY_BYTES);
        let fitting = lacking.take_while(|record| {
            let pass = record.pass().map_or(0, |pass| pass.jwt.len());
            let sizes = [
                RECORD_OVERHEAD_BYTES,
                record.name().len(),
                record.profile().len(),
                pass,
            ];
            bytes_left =
                bytes_left.and_then(|bytes_left| bytes_left.checked_sub(sizes.iter().sum()));
            bytes_left.is_some()
        });
        let records: Vec<_> = fitting.cloned().collect();
        send_members(from, false, &records, &[], &mut self.out);
        // The receiver recognises the end of a reply by a frame that is not full, so we may need an
        // empty one.
        if records.len().is_multiple_of(records_per_frame(&records)) {
            let end = frame::Members::default();
            self.out.push_back(Output::Send(from, end.into()));
        }
    }
}
