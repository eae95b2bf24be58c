//! Decides when a newcomer is *in*, which means that it knows the room well enough to take a rank.
//!
//! A newcomer that entered too early could miss the host and consider itself the host. It therefore waits
//! until it has fetched the list of a member that is in, or until the trackers say that the room is empty.
//! Timeouts cover the remaining cases, such as a room in which everybody is a newcomer. It then signs a
//! record that ranks after all writers that it knows.
//!
//! A member that was asleep or cut off *resynchronises*: it gives up its rank and enters again.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::record::Record;

use super::{Members, rank};
use crate::mesh::LinkId;
use crate::time::{Mono, Now, ms};

/// How long a newcomer that has found no member waits for the remaining trackers. With a round trip of 600
/// ms, DNS, TCP, TLS, the WebSocket's handshake and the announce take 3 s.
const WAIT_FOR_SLOW_TRACKERS: Duration = Duration::from_millis(3500);

/// How long a newcomer waits from its first link, if it lists as many members as the trackers count and none
/// of them is in. Those members have joined at the same moment, or run an older release. This also limits the
/// wait after fetching a list that may lack the host.
const WAIT_FOR_RANKED_MEMBER: Duration = Duration::from_secs(2);

/// How long a newcomer waits from its first link, if a neighbour's list or a member that the trackers count
/// is still missing. Such a member may be unreachable, or have another password.
const WAIT_FOR_MISSING_MEMBERS: Duration = Duration::from_secs(10);

/// A neighbour that has been in for less than this may be a visitor that is about to leave. If it were a
/// newcomer's only path to the room, the newcomer's first messages would be lost. So the newcomer waits up to
/// this long for another neighbour.
const ESTABLISHED_AFTER: Duration = Duration::from_secs(1);

/// A newcomer forwards fetched records only while its list has at most this many members.
const MAX_LIST_TO_FORWARD: u32 = 20;

/// What the trackers and the mesh tell a newcomer about the room.
#[derive(Debug, Clone, Copy, Default)]
pub struct Census {
    /// The highest number of other members that any tracker counts, or `None` if there is no count yet.
    pub others: Option<usize>,
    /// Every tracker has answered or failed.
    pub is_complete: bool,
    /// We have at least one link, even if that neighbour does not support member lists.
    pub is_linked: bool,
}

/// How much of the member list a newcomer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fetched {
    NotYet,
    /// We have the lists of all neighbours and know a member that is in, but no neighbour is in itself. Such
    /// a neighbour either runs an older release and has the whole list, or is a newcomer whose list may lack
    /// the host.
    SecondHand,
    /// We have the list of a neighbour that is in.
    Whole,
}

#[derive(Debug, Default)]
pub(super) struct Entering {
    pub(super) is_in: bool,
    /// When [`Members::enter`] has to be called again.
    pub(super) due: Option<Mono>,
    /// Since when the trackers have counted no other member.
    alone_since: Option<Mono>,
    linked_since: Option<Mono>,
    /// Since when we have had a neighbour's list, which may lack the host.
    fetched_since: Option<Mono>,
    /// Replaces [`WAIT_FOR_RANKED_MEMBER`] after the first link while we resynchronise. It is `None` for a
    /// newcomer.
    resync_wait: Option<Duration>,
}

impl Members {
    /// Fetches the list from the neighbours, and takes a rank once this peer knows the room. Call it after
    /// each [`advance`](Self::advance). A peer that never calls it is listed, but never becomes the host.
    pub fn enter(&mut self, now: Now, census: Census) {
        self.enter_expecting(now, census, false);
    }

    /// Like [`enter`](Self::enter). `expects_link` says that one of our offers may still bring another
    /// neighbour.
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
        // A member that resynchronises waits neither for a reported host nor for an established neighbour,
        // because the next host may need its shared state.
        let is_newcomer = self.entering.resync_wait.is_none();
        let has_list = (fetched == Fetched::Whole
            || (fetched == Fetched::SecondHand && is_nobody_missing))
            && !(is_newcomer && self.lacks_reported_host());
        let may_wait = has_list && expects_link && is_newcomer;
        let neighbor_wait =
            ESTABLISHED_AFTER * u32::from(may_wait && !self.has_established_neighbor(now.wall_ms));
        // While a crowd joins, the host's record may take long to reach a newcomer whose neighbours are
        // newcomers too.
        let is_in_crowd =
            is_newcomer && !is_nobody_missing && fetched != Fetched::Whole && self.is_anybody_in();
        let crowd_wait = self.stretch.relinking() * u32::from(is_in_crowd);
        // We enter at the earliest of these deadlines.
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

    /// While we are not in, forwards a fetched record to the neighbours that list nobody but us. They may
    /// have entered with that incomplete list, and would choose a host from it.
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

    /// Whether a neighbour ranks first, or has been in for at least [`ESTABLISHED_AFTER`].
    fn has_established_neighbor(&self, wall_ms: u64) -> bool {
        let first = self.list().filter_map(|it| rank::of(it)).min();
        let mut ranks = (self.links.values()).filter_map(|it| rank::of(self.get(it.peer)?));
        ranks.any(|it| Some(it) == first || it.0.abs_diff(wall_ms) >= ms(ESTABLISHED_AFTER))
    }

    /// Whether a neighbour has reported a member that we do not know, and that ranks before all that we do
    /// know. If that member is alive, its new record is about to arrive.
    fn lacks_reported_host(&self) -> bool {
        let first = self.writers().filter_map(|it| rank::of(it)).min();
        let mut reported = self.links.values().flat_map(|it| &it.early_reports);
        reported.any(|&(address, incarnation)| {
            rank::of_incarnation(address, incarnation).is_some_and(|it| Some(it) < first)
        })
    }

    /// Gives up our rank, so that we have to fetch the list and enter again. `resync_wait` is `None` if we
    /// have never been in.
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

    /// Removes all members except our neighbours from the list, without reporting them.
    pub(crate) fn forget_others(&mut self, now: Mono) {
        let now = self.clock.read(now);
        let is_neighbor = |peer| self.links.values().any(|it| it.peer == peer);
        self.has_forgotten |= self.list.digest.count > 0;
        (self.list).sweep(now, Some(Mono::MAX), is_neighbor, &mut self.out);
    }

    /// Requests the list from one neighbour after another, and returns how much of it we have.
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
                // Who is in has changed since we fetched this list, so the neighbour may know more members
                // now.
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

    /// Enters with a rank after all writers that we know. If we are already in, this moves us to the end.
    pub(crate) fn rank_last(&mut self, now: Now) {
        let own = self.entering.is_in.then(|| self.own.incarnation());
        self.entering = Entering {
            is_in: true,
            ..Entering::default()
        };
        // Viewers are ignored. One could claim the highest possible rank, which would leave no way to order
        // later writers.
        let known = self.writers().map(|it| it.incarnation()).max();
        let highest = known.max(own).max(self.outdated.take()).unwrap_or(0);
        self.sign(rank::after(highest, now.wall_ms), true);
        // Later newcomers need this record to rank after us, so it does not wait for a batch.
        self.flush();
    }
}
