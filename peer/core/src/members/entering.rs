//! Lets a newcomer enter the room: fetches the member list from its neighbours, and then signs the
//! record with which it takes its rank.
//!
//! A member's *record* is its signed entry in the list. Its *rank* is its place in the order of
//! entry, which decides who the host is. A member is *in* once it has a rank. It needs the list
//! first, so that it can rank after all members that came before it.
//!
//! The crate's `election` decides when the list is complete enough, from the `ListFacts` that this
//! file gathers. A member that has been cut off gives up its rank here, and then enters in the same
//! way. The list is requested with an *index* of the records that we have, and a *digest* is the
//! length and the hash of a list.

use std::sync::Arc;

use easypeers_proto::crypto::record::Record;

use super::Members;
use crate::election::{ESTABLISHED_AFTER, Fetched, ListFacts, rank};
use crate::mesh::LinkId;
use crate::time::{Mono, Now, ms};

/// A newcomer forwards fetched records only while its list has at most this many members.
const MAX_LIST_TO_FORWARD: u32 = 20;

#[derive(Debug, Default)]
pub(super) struct Entering {
    pub(super) is_in: bool,
    /// When the list has to be fetched again.
    pub(super) due: Option<Mono>,
}

impl Members {
    /// Continues to fetch the list, and returns how far that has got. `expects_link` says that one
    /// of our offers may still bring another neighbour.
    pub(crate) fn fetch_list(&mut self, now: Now, expects_link: bool) -> ListFacts {
        let time = self.clock.read(now.mono);
        let fetched = self.ask_neighbors(time);
        let needs_index =
            fetched == Fetched::NotYet && self.links.values().any(|link| link.needs_index());
        self.entering.due = needs_index.then_some(self.may_send_index_at);
        let has_all = self.links.values().all(|link| link.fetched.is_some());
        let is_later = |record: &Arc<Record>| {
            record.address() > self.own.address() && record.seniority().entered_ms == 0
        };
        ListFacts {
            is_first_newcomer: self.list().all(is_later),
            clock: (time, self.clock.slowdown()),
            fetched,
            listed: has_all.then_some(self.list.digest.count as usize),
            has_neighbors: !self.links.is_empty(),
            is_anybody_in: self.is_anybody_in(),
            lacks_reported_host: fetched != Fetched::NotYet && self.lacks_reported_host(),
            has_lasting_path: fetched == Fetched::NotYet
                || !expects_link
                || self.has_established_neighbor(now.wall_ms),
        }
    }

    /// While we are not in, forwards a fetched record to the neighbours that list nobody but us.
    /// Those neighbours may have entered with that incomplete list, and would choose a host from
    /// it.
    pub(super) fn forward_to_dependants(&mut self, from: LinkId, record: &Arc<Record>) {
        for (id, link) in self.links.iter_mut() {
            let knows_only_us = link.roster.is_some_and(|(digest, _)| digest.count <= 2);
            if *id != from
                && knows_only_us
                && !self.entering.is_in
                && self.list.digest.count <= MAX_LIST_TO_FORWARD
            {
                link.queue_record(record);
            }
        }
    }

    pub(crate) fn is_anybody_in(&self) -> bool {
        self.list().any(|record| rank::of(record).is_some())
    }

    /// Whether a neighbour ranks first, or has been in for at least [`ESTABLISHED_AFTER`].
    fn has_established_neighbor(&self, wall_ms: u64) -> bool {
        let first = self.list().filter_map(|record| rank::of(record)).min();
        let mut ranks = (self.links.values()).filter_map(|link| rank::of(self.get(link.peer)?));
        ranks.any(|rank| {
            Some(rank) == first || rank.entry_time_ms.abs_diff(wall_ms) >= ms(ESTABLISHED_AFTER)
        })
    }

    /// Whether a neighbour has reported a member as crashed that we do not list, and that ranks
    /// before all listed members that can host.
    fn lacks_reported_host(&self) -> bool {
        let first = self.candidates().min();
        let mut reported = self.links.values().flat_map(|link| &link.early_reports);
        reported.any(|report| {
            let rank = |entry_time_ms| rank::Rank {
                entry_time_ms,
                address: report.member,
            };
            report
                .candidate_since_ms
                .is_some_and(|since| first.is_none_or(|first| rank(since) < first))
        })
    }

    /// Gives up our rank, so that we have to fetch the list and enter again.
    pub(crate) fn go_out(&mut self) {
        let was_in = std::mem::take(&mut self.entering).is_in;
        for link in self.links.values_mut() {
            link.fetched = None;
            link.roster = None;
            link.awaits_reply = false;
            link.has_reply_ended = false;
            link.was_in_at_reply = false;
        }
        if was_in {
            let outdated = self.outdated.take().unwrap_or(0);
            self.sign(outdated, true);
        }
    }

    /// Removes all members except our neighbours from the list, without reporting them.
    pub(crate) fn forget_others(&mut self, now: Mono) {
        let now = self.clock.read(now);
        let is_neighbor = |peer| self.links.values().any(|link| link.peer == peer);
        self.has_forgotten |= self.list.digest.count > 0;
        self.list
            .sweep(now, Some(Mono::MAX), is_neighbor, &mut self.out);
    }

    /// Requests the list from one neighbour after another, and returns how much of it we have.
    fn ask_neighbors(&mut self, now: Mono) -> Fetched {
        // A neighbour whose digest equals ours, with or without our own record, need not be asked.
        let digests = [self.digest(), self.list.digest];
        let is_anybody_in = self.is_anybody_in();
        for link in self.links.values_mut() {
            let entry = self.list.get(link.peer).filter(|entry| entry.is_listed());
            let is_in = entry.is_some_and(|entry| rank::of(&entry.record).is_some());
            let agrees = link
                .roster
                .is_some_and(|(digest, _)| digests.contains(&digest));
            // A reply from before the neighbour entered is outdated once the neighbour is in.
            let has_reply_ended =
                std::mem::take(&mut link.has_reply_ended) && (link.was_in_at_reply || !is_in);
            if has_reply_ended || agrees {
                link.fetched = Some((is_in, is_anybody_in));
                link.awaits_reply = false;
            } else if link.fetched != Some((is_in, is_anybody_in)) {
                // Since we fetched this list, it has changed whether the neighbour or any listed
                // member is in. So the neighbour may know more members now.
                link.fetched = None;
            }
        }
        let links = || self.links.values();
        if links().any(|link| link.fetched == Some((true, true))) {
            return Fetched::Whole;
        }
        if is_anybody_in && !self.links.is_empty() && links().all(|link| link.fetched.is_some()) {
            return Fetched::SecondHand;
        }
        let may_ask = now >= self.may_send_index_at || !links().any(|link| link.awaits_reply);
        let next = self
            .links
            .iter()
            .find(|(_, link)| may_ask && link.needs_index());
        if let Some(id) = next.map(|(id, _)| *id) {
            self.send_index(now, id);
        }
        Fetched::NotYet
    }

    /// Enters with a rank after all writers that we know. If we are already in, this moves us to
    /// the end.
    pub(crate) fn rank_last(&mut self, now: Now) {
        self.entering = Entering {
            is_in: true,
            due: None,
        };
        // Viewers, which cannot write or host, are ignored. A viewer could claim the highest
        // possible rank, which would leave no way to order later writers.
        let known = self.writers().map(|record| record.seniority().entered_ms);
        self.entered_ms = rank::entry_time(known.fold(self.entered_ms, u64::max), now.wall_ms);
        let outdated = self.outdated.take().unwrap_or(0);
        self.sign(outdated, true);
        // Later newcomers need this record to rank after us, so it does not wait for a batch.
        self.flush();
    }
}
