//! Decides when a member knows the room well enough to *enter* it, by taking a *rank*. That is its
//! place in the order of entry, from which the host is chosen. A member with a rank is *in*.
//!
//! A newcomer that entered too early could miss the host and consider itself the host. It therefore
//! waits until it has fetched the member list from a member that is in, or until the trackers say
//! that the room is empty. Timeouts cover the remaining cases, such as a room in which everybody is
//! a newcomer.
//!
//! The [`Headcount`] keeps a group of newcomers from mistaking itself for the whole room. While the
//! trackers count more members than a newcomer has met, the host may be among the rest.

use std::time::Duration;

use super::{Election, Facts, since};
use crate::stretch::Stretch;
use crate::time::{Mono, Now};

/// How long a newcomer that has found no member waits for the remaining trackers. With a round trip
/// of 600 ms, DNS, TCP, TLS, the WebSocket's handshake and the announce take 3 s.
const WAIT_FOR_SLOW_TRACKERS: Duration = Duration::from_millis(3500);

/// How long a newcomer waits from its first link, if it lists as many members as the trackers count
/// and none of them is in. This also limits the waits for a list that may lack the host, and for
/// the ranks of other newcomers.
const WAIT_FOR_RANKED_MEMBER: Duration = Duration::from_secs(2);

/// How long a newcomer waits from its first link, if a neighbour's list or a member that the
/// trackers count is still missing. Such a member may be unreachable, or have another password.
const WAIT_FOR_MISSING_MEMBERS: Duration = Duration::from_secs(10);

/// A neighbour that has been in for less than this may be a visitor that is about to leave. If it
/// were a newcomer's only path to the room, the newcomer's first messages would be lost. So the
/// newcomer waits up to this long for another.
pub(crate) const ESTABLISHED_AFTER: Duration = Duration::from_secs(1);

/// How long after its start a member expects to meet everybody whom the trackers count.
const MEETING_TIMEOUT: Duration = Duration::from_secs(30);

/// For each second that the last tracker answers after the first, we wait this many seconds before
/// we compare the trackers' count with the members that we have met.
///
/// A link through the slow tracker takes about that long. Until then, its count may lack newcomers
/// that we have met through faster trackers.
const SLOW_TRACKER_FACTOR: u32 = 4;

/// What the trackers and the mesh tell a newcomer about the room.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Census {
    /// The highest number of other members that any tracker counts, or `None` if there is no count
    /// yet.
    pub(crate) others: Option<usize>,
    /// Every tracker has answered or failed.
    pub(crate) is_complete: bool,
    /// We have at least one link, even if that neighbour runs Easypeers 1.
    pub(crate) is_linked: bool,
}

/// How much of the member list a newcomer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fetched {
    /// Neither of the cases below holds yet.
    NotYet,
    /// We have the lists of all neighbours and know a member that is in, but no neighbour is in
    /// itself. Such a neighbour is a newcomer, whose list may lack the host.
    SecondHand,
    /// We have the list of a neighbour that is in.
    Whole,
}

/// What the member list says while this member is not in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ListFacts {
    /// The time on the list's own clock, and how many times slower than real time it runs under the
    /// present load.
    pub(crate) clock: (Mono, u32),
    pub(crate) fetched: Fetched,
    /// How many other members are listed, or `None` while a neighbour's list is outstanding.
    pub(crate) listed: Option<usize>,
    /// A neighbour is a member, as opposed to a peer of Easypeers 1.
    pub(crate) has_neighbors: bool,
    pub(crate) is_anybody_in: bool,
    /// A neighbour has reported an unknown member that ranks first. If it is alive, its new record
    /// is about to arrive.
    pub(crate) lacks_reported_host: bool,
    /// A neighbour ranks first or has been in for [`ESTABLISHED_AFTER`], or no further neighbour is
    /// to be expected.
    pub(crate) has_lasting_path: bool,
    /// No listed member has ever been in, and none has a lower address than ours.
    pub(crate) is_first_newcomer: bool,
}

/// The waits before a member enters. They run on the member list's clock, which slows down under
/// load. Each `since` field says since when its condition has held without a break.
#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Entry {
    alone_since: Option<Mono>,
    linked_since: Option<Mono>,
    fetched_since: Option<Mono>,
    /// Replaces [`WAIT_FOR_RANKED_MEMBER`] after the first link while we resynchronise. It is
    /// `None` for a newcomer.
    resync_wait: Option<Duration>,
}

impl Entry {
    pub(crate) fn new(resync_wait: Option<Duration>) -> Self {
        Self {
            resync_wait,
            ..Self::default()
        }
    }

    /// The time that is left until the member enters, unless the facts change. It is `None` if none
    /// of the waits has begun.
    pub(crate) fn wait(
        &mut self,
        census: Census,
        list: &ListFacts,
        stretch: Stretch,
    ) -> Option<Duration> {
        let (now, is_newcomer) = (list.clock.0, self.resync_wait.is_none());
        let is_nobody_missing =
            !list.has_neighbors || (list.listed.is_some() && census.others <= list.listed);
        let link_wait = match is_nobody_missing {
            true => self.resync_wait.unwrap_or(WAIT_FOR_RANKED_MEMBER),
            false => WAIT_FOR_MISSING_MEMBERS,
        };
        let tracker_wait = WAIT_FOR_SLOW_TRACKERS * u32::from(!census.is_complete);
        // A member that resynchronises waits neither for a reported host nor for an established
        // neighbour, because the next host may need its shared state.
        let is_whole = list.fetched == Fetched::Whole;
        let has_list =
            (is_whole || is_nobody_missing) && !(is_newcomer && list.lacks_reported_host);
        let neighbor_wait = ESTABLISHED_AFTER * u32::from(is_newcomer && !list.has_lasting_path);
        // While a crowd joins, the host's record may take long to reach a newcomer whose neighbours
        // are newcomers too.
        let is_in_crowd = is_newcomer && !is_nobody_missing && !is_whole && list.is_anybody_in;
        let crowd_wait = stretch.relinking() * u32::from(is_in_crowd);
        let alone = since(&mut self.alone_since, now, census.others == Some(0));
        let linked = since(&mut self.linked_since, now, census.is_linked);
        let fetched = since(
            &mut self.fetched_since,
            now,
            list.fetched != Fetched::NotYet,
        );
        // The member enters at the earliest of four times: it has a usable list, the trackers count
        // nobody else, it has had a link for long enough, or it has had a doubtful list for long
        // enough.
        let ends = [
            fetched.filter(|_| has_list).map(|at| at + neighbor_wait),
            alone.map(|at| at + tracker_wait),
            linked.map(|at| at + link_wait.max(tracker_wait * u32::from(is_newcomer)) + crowd_wait),
            fetched.map(|at| at + WAIT_FOR_RANKED_MEMBER + crowd_wait),
        ];
        Some(ends.into_iter().flatten().min()?.saturating_sub(now))
    }
}

/// Checks whether a newcomer has met as many members as the trackers count.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Headcount {
    /// When the first tracker gave its count.
    began: Option<Mono>,
    /// From when the counts can be compared. It is set once every tracker has answered or failed.
    comparable_at: Option<Mono>,
    /// This member has met everybody, or [`MEETING_TIMEOUT`] has passed.
    has_ended: bool,
    /// How many members it had met when it last asked for a count.
    met_when_asked: usize,
}

impl Election {
    /// Whether the trackers may count a member that this newcomer has not met.
    pub(crate) const fn misses_members(&self) -> bool {
        self.headcount.began.is_some()
            && !(self.headcount.has_ended || self.count.is_off || self.count.is_lost())
    }

    /// Compares the trackers' count with the members that we have met. Returns whether a fresh
    /// count is needed.
    pub(super) fn advance_headcount(&mut self, now: Mono, facts: &Facts) -> bool {
        let (count, state) = (self.count, &mut self.headcount);
        state.has_ended |= now >= MEETING_TIMEOUT;
        if count.others.is_some() {
            let took = now.saturating_sub(*state.began.get_or_insert(now));
            if count.is_complete {
                state
                    .comparable_at
                    .get_or_insert(now + took * SLOW_TRACKER_FACTOR);
            }
        }
        let is_early = !self.has_been_in
            && state
                .comparable_at
                .is_some_and(|at| !self.timer.has_passed(now, at));
        let met = facts.v1_neighbors.saturating_add(facts.listed);
        if state.has_ended || is_early || count.others.is_none_or(|others| others > met) {
            return false;
        }
        if self.has_been_in || facts.is_anybody_in {
            // Until this member is in, it may have received only a part of the list.
            state.has_ended = self.has_been_in;
        } else if facts.listed > 0 && met > state.met_when_asked {
            // Ask again, because members that joined after the count could make the numbers match
            // by accident.
            state.met_when_asked = met;
            self.count.is_complete = false;
            return true;
        } else {
            state.has_ended = count.is_sure();
        }
        false
    }

    /// Whether a member that is not in takes its rank now.
    pub(crate) fn may_enter(&mut self, now: Now, facts: &Facts, list: &ListFacts) -> bool {
        let count = self.count;
        // With the trackers switched off, there is nobody to wait for.
        let is_alone =
            self.seems_alone(now, facts) || (count.is_off && self.is_counted_empty(facts));
        // A newcomer does not wait for further members merely because a tracker has not answered.
        let has_met_only_newcomers = self.misses_members()
            && (self.headcount.comparable_at.is_some() || count.is_starting)
            && facts.listed > 0
            && !facts.is_anybody_in;
        let census = Census {
            // `usize::MAX` means that members are missing, however many are listed. A count of zero
            // is passed on only if it can be trusted.
            others: match has_met_only_newcomers {
                true => Some(usize::MAX),
                false => self.others(facts).filter(|count| *count > 0 || is_alone),
            },
            is_complete: count.is_complete || count.is_off,
            is_linked: facts.is_linked,
        };
        let wait = self.entry.wait(census, list, facts.stretch);
        let end = wait.map(|wait| now.mono + wait * list.clock.1);
        // The headcount has confirmed that the room consists of these newcomers, so the first of
        // them need not wait.
        let is_founder = self.headcount.has_ended
            && count.is_sure()
            && count
                .others
                .is_some_and(|others| others > 0 && Some(others) == list.listed)
            && (list.is_first_newcomer && !self.has_been_in);
        let enters = is_founder || end.is_some_and(|end| self.timer.has_passed(now.mono, end));
        self.has_been_in |= enters;
        if enters && facts.line[0].is_none() {
            self.succession.awaits_ranks_until = Some(now.mono + WAIT_FOR_RANKED_MEMBER);
        }
        enters
    }
}
