//! Compares the trackers' count with the members that a newcomer has met. Until the two agree, it may have met only other newcomers.

use std::time::Duration;

use crate::peer::{Output, Peer};
use crate::time::Mono;

/// How long after its start a member expects to meet everybody whom the trackers count. The rest are asleep, or have another password.
const MEETING_TIMEOUT: Duration = Duration::from_secs(30);

/// A link through a slow tracker takes about this many times as long as that tracker's first count. Until then, the other newcomers
/// may not have reached it, and its count cannot be compared with the members that we have met elsewhere.
const SLOW_TRACKER_FACTOR: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Headcount {
    /// When the first tracker gave its count.
    began: Option<Mono>,
    /// Every tracker has answered or failed once.
    has_heard_all: bool,
    /// Until then, the counts prove nothing.
    pub(super) deadline: Option<Mono>,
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

    /// Whether every tracker has had its say, and none counts another member.
    pub(in crate::peer) fn is_counted_alone(&self) -> bool {
        let count = self.room.count;
        count.others == Some(0) && count.is_complete && !count.is_starting
    }

    /// Whether this peer has met only newcomers, and must not take them for the whole room yet. A tracker that hangs is no reason.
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
            // Until it is in, a newcomer may have only a part of that member's list.
            self.room.headcount.has_ended = self.room.has_been_in;
        } else if listed > 0 && met > self.room.headcount.met_when_asked {
            // Members that came after the count would stand in for those that it has counted.
            self.room.headcount.met_when_asked = met;
            self.room.count.is_complete = false;
            self.out
                .push_back(Output::AskTrackers { reconnects: false });
        } else {
            self.room.headcount.has_ended = count.is_complete && !count.is_starting;
        }
    }
}
