//! Keeps a group of newcomers from mistaking itself for the whole room, and choosing a second host.
//!
//! A newcomer compares the trackers' count with the number of members that it has met. While the count is higher,
//! the established members may be among those that it has not met.

use std::time::Duration;

use crate::peer::{Output, Peer};
use crate::time::Mono;

/// How long after its start a member expects to meet everybody whom the trackers count. The rest are asleep, or
/// have another password.
const MEETING_TIMEOUT: Duration = Duration::from_secs(30);

/// A link through a slow tracker takes about this many times as long as that tracker's first count. Until then, its
/// count may lack newcomers that we have met through faster trackers, so the numbers cannot be compared.
const SLOW_TRACKER_FACTOR: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Headcount {
    /// When the first tracker gave its count.
    began: Option<Mono>,
    /// Every tracker has answered or failed once.
    has_heard_all: bool,
    /// The counts are not compared before this time. See [`SLOW_TRACKER_FACTOR`].
    pub(super) deadline: Option<Mono>,
    /// This peer has met everybody, or [`MEETING_TIMEOUT`] has passed.
    has_ended: bool,
    /// How many members this peer had met when it last asked for a count.
    met_when_asked: usize,
}

impl Peer {
    /// Whether the trackers may count a member that this newcomer has not met.
    pub(in crate::peer) const fn misses_members(&self) -> bool {
        self.room.headcount.began.is_some()
            && !(self.room.headcount.has_ended
                || self.room.count.is_off
                || self.room.count.is_lost())
    }

    /// Whether every tracker has answered or failed, and none counts another member.
    pub(in crate::peer) fn is_counted_alone(&self) -> bool {
        let count = self.room.count;
        count.others == Some(0) && count.is_complete && !count.is_starting
    }

    /// Whether this peer has met only newcomers, and should wait for further members. It does not wait merely
    /// because a tracker has not answered.
    pub(super) fn has_met_only_newcomers(&self) -> bool {
        self.misses_members()
            && (self.room.headcount.has_heard_all || self.room.count.is_starting)
            && self.members.list().next().is_some()
            && !self.members.is_anybody_in()
    }

    pub(super) fn advance_headcount(&mut self) {
        let (now, count, headcount) = (self.now.mono, self.room.count, &mut self.room.headcount);
        headcount.has_ended |= now >= MEETING_TIMEOUT;
        if count.others.is_some() {
            let began = *headcount.began.get_or_insert(now);
            if count.is_complete && !std::mem::replace(&mut headcount.has_heard_all, true) {
                headcount.deadline = Some(
                    now + now
                        .saturating_sub(began)
                        .saturating_mul(SLOW_TRACKER_FACTOR),
                );
            }
        }
        headcount
            .deadline
            .take_if(|end| *end <= now || self.room.has_been_in);
        if headcount.has_ended || headcount.deadline.is_some() {
            return;
        }
        let listed = self.members.digest().count.saturating_sub(1);
        let without_list =
            (self.mesh.neighbors().count()).saturating_sub(self.mesh.member_neighbors().len());
        let met = without_list.saturating_add(listed as usize);
        if count.others.is_none_or(|others| others > met) {
            return;
        }
        if self.room.has_been_in || self.members.is_anybody_in() {
            // Until this peer is in, it may have received only a part of the member list.
            self.room.headcount.has_ended = self.room.has_been_in;
        } else if listed > 0 && met > self.room.headcount.met_when_asked {
            // Ask again, because members that joined after the count could make the numbers match by accident.
            self.room.headcount.met_when_asked = met;
            self.room.count.is_complete = false;
            self.out
                .push_back(Output::AskTrackers { reconnects: false });
        } else {
            self.room.headcount.has_ended = count.is_complete && !count.is_starting;
        }
    }
}
