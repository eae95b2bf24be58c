//! Compares the trackers' count with the members that a newcomer has met. Until the two agree, it may have met only other newcomers.

use std::time::Duration;

use crate::peer::{Output, Peer};

/// How long after its start a member expects to meet everybody whom the trackers count. The rest are asleep, or have another password.
const MEETING_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Headcount {
    /// A tracker has given a first count.
    has_begun: bool,
    has_ended: bool,
    /// How many members this peer had met when it last asked for a count.
    met_when_asked: usize,
}

impl Peer {
    /// Whether the trackers may count a member that this newcomer has not met.
    pub(in crate::peer) const fn misses_members(&self) -> bool {
        self.room.headcount.has_begun
            && !(self.room.headcount.has_ended
                || self.room.count.is_off
                || self.room.count.is_lost())
    }

    /// Whether every tracker has had its say, and none counts another member.
    pub(in crate::peer) fn is_counted_alone(&self) -> bool {
        let count = self.room.count;
        count.others == Some(0) && count.is_complete && !count.is_starting
    }

    pub(super) fn count_heads(&mut self) {
        self.room.headcount.has_begun |= self.room.count.others.is_some();
        self.room.headcount.has_ended |= self.now.mono >= MEETING_TIMEOUT;
        if self.room.headcount.has_ended {
            return;
        }
        let (count, listed) = (
            self.room.count,
            self.members.digest().count.saturating_sub(1),
        );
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
