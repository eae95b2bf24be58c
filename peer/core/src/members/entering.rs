//! Decides when a newcomer is *in*: it has the list of a member that is in, or the trackers say that nobody is there. It then
//! signs a record that ranks after all that it knows.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::record::Record;

use super::{Members, rank};
use crate::mesh::LinkId;
use crate::time::{Mono, Now, ms};

/// How long a newcomer that has found no member waits for the remaining trackers. With a round trip of 600 ms, DNS, TCP, TLS, the
/// WebSocket's handshake and the announce take 3 s.
const WAIT_FOR_SLOW_TRACKERS: Duration = Duration::from_millis(3500);

/// From the first link until we are in, if all that the trackers count are listed and none of them is in. They have joined at
/// the same moment, or run an older release.
const WAIT_FOR_RANKED_MEMBER: Duration = Duration::from_secs(2);

/// The same while members are missing. They may be out of reach, or have another password.
const WAIT_FOR_MISSING_MEMBERS: Duration = Duration::from_secs(10);

/// A neighbour that has been in for less than this may be a visitor that is about to leave. If it were a newcomer's only way to the
/// room, the newcomer's first messages would leave with it. So the newcomer waits up to this long for another neighbour.
const ESTABLISHED_AFTER: Duration = Duration::from_secs(1);

/// The longest list that a member passes on while it fetches it.
const MAX_LIST_TO_FORWARD: u32 = 20;

/// What a newcomer knows besides its list.
#[derive(Debug, Clone, Copy, Default)]
pub struct Census {
    /// The most other members that any tracker counts.
    pub others: Option<usize>,
    /// Every tracker has answered or failed.
    pub is_complete: bool,
    /// There is a link, with or without a member list at its end.
    pub is_linked: bool,
}

/// How much of the member list a newcomer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fetched {
    NotYet,
    /// It has the lists of all neighbours, and these name a member that is in, but no neighbour is in itself. One of an older
    /// release never is, and has the whole list. Another newcomer may have only a part of it, without the host.
    SecondHand,
    /// It has the list of a member that is in.
    Whole,
}

#[derive(Debug, Default)]
pub(super) struct Entering {
    pub(super) is_in: bool,
    pub(super) due: Option<Mono>,
    alone_since: Option<Mono>,
    linked_since: Option<Mono>,
    /// Since when it has had a list, which may lack the host.
    fetched_since: Option<Mono>,
    /// For a member that has been in: what it waits in place of [`WAIT_FOR_RANKED_MEMBER`].
    resync_wait: Option<Duration>,
}

impl Members {
    /// Call it after each [`advance`](Self::advance). A peer that never does is listed, but is never the host.
    pub fn enter(&mut self, now: Now, census: Census) {
        self.enter_expecting(now, census, false);
    }

    /// The same for a peer that knows whether it `expects_link`: one of its offers may still bring another neighbour.
    pub(crate) fn enter_expecting(&mut self, now: Now, census: Census, expects_link: bool) {
        if self.entering.is_in {
            return;
        }
        let mono = self.clock.read(now.mono);
        let now = Now { mono, ..now };
        let fetched = self.fetch_list(now.mono);
        let is_nobody_missing = self.links.is_empty()
            || (self.links.values().all(|it| it.fetched.is_some())
                && census.others <= Some(self.list.digest.count as usize));
        let link_wait = if is_nobody_missing {
            self.entering.resync_wait.unwrap_or(WAIT_FOR_RANKED_MEMBER)
        } else {
            WAIT_FOR_MISSING_MEMBERS
        };
        let tracker_wait = if census.is_complete {
            Duration::ZERO
        } else {
            WAIT_FOR_SLOW_TRACKERS
        };
        let since = |first: &mut Option<Mono>, holds: bool| {
            *first = holds.then(|| first.unwrap_or(now.mono));
            *first
        };
        let alone = since(&mut self.entering.alone_since, census.others == Some(0));
        let linked = since(&mut self.entering.linked_since, census.is_linked);
        let fetched_since = since(&mut self.entering.fetched_since, fetched != Fetched::NotYet);
        // A member that resynchronises waits for neither a host nor a lasting neighbour, because the next host may need its states.
        let is_newcomer = self.entering.resync_wait.is_none();
        let has_list = (fetched == Fetched::Whole
            || (fetched == Fetched::SecondHand && is_nobody_missing))
            && !(is_newcomer && self.lacks_reported_host());
        let may_wait = has_list && expects_link && is_newcomer;
        let neighbor_wait =
            ESTABLISHED_AFTER * u32::from(may_wait && !self.has_established_neighbor(now.wall_ms));
        // While a crowd joins, the host's record may take long to reach a newcomer whose neighbours are newcomers too.
        let is_in_crowd =
            is_newcomer && !is_nobody_missing && fetched != Fetched::Whole && self.is_anybody_in();
        let crowd_wait = self.stretch.relinking() * u32::from(is_in_crowd);
        let due = [
            fetched_since
                .filter(|_| has_list)
                .map(|it| it + neighbor_wait),
            alone.map(|it| it + tracker_wait),
            linked.map(|it| it + link_wait.max(tracker_wait * u32::from(is_newcomer)) + crowd_wait),
            fetched_since.map(|it| it + WAIT_FOR_RANKED_MEMBER + crowd_wait),
        ];
        let due = due.into_iter().flatten().min();
        if due.is_some_and(|due| due <= now.mono) {
            return self.rank_last(now);
        }
        let needs_index = self.links.values().any(|it| it.needs_index());
        let index_due =
            (needs_index && fetched == Fetched::NotYet).then_some(self.may_send_index_at);
        self.entering.due = due.into_iter().chain(index_due).min();
    }

    /// Passes a fetched record on to the neighbours that know only us. They may have come in with that partial list, and would choose
    /// a host from it.
    pub(super) fn forward_to_dependants(&mut self, from: LinkId, record: &Arc<Record>) {
        for (id, link) in self.links.iter_mut() {
            let knows_only_us = link.roster.is_some_and(|(it, _)| it.count <= 2);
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
        self.list().any(|it| rank::of(it).is_some())
    }

    /// Whether a neighbour is the earliest member, or has been in for longer than a [`ESTABLISHED_AFTER`].
    fn has_established_neighbor(&self, wall_ms: u64) -> bool {
        let first = self.list().filter_map(|it| rank::of(it)).min();
        let mut ranks = (self.links.values()).filter_map(|it| rank::of(self.get(it.peer)?));
        ranks.any(|it| Some(it) == first || it.0.abs_diff(wall_ms) >= ms(ESTABLISHED_AFTER))
    }

    /// Whether a neighbour has reported a member that we do not know, and that ranks before all that we do know. If that member is
    /// alive, its new record is about to arrive.
    fn lacks_reported_host(&self) -> bool {
        let first = self.writers().filter_map(|it| rank::of(it)).min();
        let mut reported = self.links.values().flat_map(|it| &it.early_reports);
        reported.any(|&(address, incarnation)| {
            rank::of_incarnation(address, incarnation).is_some_and(|it| Some(it) < first)
        })
    }

    /// This peer gives up its rank, and has to enter again.
    pub(crate) fn go_out(&mut self, resync_wait: Option<Duration>) {
        let was_in_at_reply = self.entering.is_in;
        self.entering = Entering {
            resync_wait,
            ..Entering::default()
        };
        for link in self.links.values_mut() {
            (link.fetched, link.roster) = (None, None);
            (
                link.awaits_reply,
                link.has_reply_ended,
                link.was_in_at_reply,
            ) = (false, false, false);
        }
        if was_in_at_reply {
            let outdated = self.outdated.take().unwrap_or(0);
            self.sign(outdated, true);
        }
    }

    /// Takes all members but the neighbours off the list.
    pub(crate) fn forget_others(&mut self, now: Mono) {
        let now = self.clock.read(now);
        let is_neighbor = |peer| self.links.values().any(|it| it.peer == peer);
        self.has_forgotten |= self.list.digest.count > 0;
        (self.list).sweep(now, Some(Mono::MAX), is_neighbor, &mut self.out);
    }

    /// Asks one neighbour after the other.
    fn fetch_list(&mut self, now: Mono) -> Fetched {
        let digests = [self.digest(), self.list.digest];
        let is_anybody_in = self.is_anybody_in();
        for link in self.links.values_mut() {
            let entry = self.list.get(link.peer).filter(|it| it.is_listed());
            let is_in = entry.is_some_and(|it| rank::of(&it.record).is_some());
            let agrees = link.roster.is_some_and(|(it, _)| digests.contains(&it));
            let has_reply_ended =
                std::mem::take(&mut link.has_reply_ended) && (link.was_in_at_reply || !is_in);
            if has_reply_ended || agrees {
                (link.fetched, link.awaits_reply) = (Some((is_in, is_anybody_in)), false);
            } else if link.fetched != Some((is_in, is_anybody_in)) {
                // It has met the others since, and knows more now.
                link.fetched = None;
            }
        }
        let links = || self.links.values();
        if links().any(|it| it.fetched == Some((true, true))) {
            return Fetched::Whole;
        }
        if is_anybody_in && !self.links.is_empty() && links().all(|it| it.fetched.is_some()) {
            return Fetched::SecondHand;
        }
        let may_ask = now >= self.may_send_index_at || !links().any(|it| it.awaits_reply);
        let next = self
            .links
            .iter()
            .find(|(_, it)| may_ask && it.needs_index());
        if let Some(id) = next.map(|(id, _)| *id) {
            self.send_index(now, id);
        }
        Fetched::NotYet
    }

    /// This peer is in, after all members that it knows.
    pub(crate) fn rank_last(&mut self, now: Now) {
        let own = self.entering.is_in.then(|| self.own.incarnation());
        self.entering = Entering {
            is_in: true,
            ..Entering::default()
        };
        // A viewer could claim the last rank there is, and so end the order of later writers.
        let known = self.writers().map(|it| it.incarnation()).max();
        let highest = known.max(own).max(self.outdated.take()).unwrap_or(0);
        self.sign(rank::after(highest, now.wall_ms), true);
        // Later newcomers rank after this record, so it does not wait for a batch.
        self.flush();
    }
}
