//! Notices when two parts of a partitioned room meet. That is the only excuse for a host to lag
//! behind a member that it can reach.
//!
//! A *part* is a set of members that reach each other along working links. A new link is a meeting
//! only if it joins two parts, and only if the other part has gone on by itself: it has its own
//! host, or a count that was written there. So neither another link within a part nor the link of a
//! newcomer excuses anything.

use std::time::Duration;

use super::room::{LINK_SETUP_TIME, Room};
use crate::peer::world::{SECOND, STEP};
use crate::time::Mono;

/// The time that two parts of a room get to agree on one host and one count after they have met.
const MAX_MERGE_TIME: Duration = Duration::from_secs(10);

/// A moment at which a member's part met another one.
#[derive(Clone, Copy)]
pub(super) struct Meeting {
    at: Mono,
    /// How long the news takes to reach the member. If it becomes the host later than that, it must
    /// have compared.
    delay: Duration,
}

impl Meeting {
    /// Whether a member that has been the host `since` then may still lag behind.
    pub(super) fn excuses(self, since: Mono, now: Mono) -> bool {
        since <= self.at + self.delay && now < self.at + MAX_MERGE_TIME
    }
}

impl Room {
    pub(super) fn part_of(&self, at: usize) -> Vec<usize> {
        self.world
            .reachable(at, |link| self.working.contains_key(&link))
    }

    /// Call it just before a link between these members counts as working.
    pub(super) fn note_new_link(&mut self, [a, b]: [usize; 2]) {
        for (near, far) in [(a, b), (b, a)] {
            let others = self.part_of(far);
            if others.contains(&near) {
                return;
            }
            for at in self.part_of(near) {
                let has_gone_on = |other: &usize| {
                    let count = self.count_and_author(*other);
                    let is_news =
                        count != self.count_and_author(at) && self.was_written_apart(count, at);
                    is_news || self.world.is_host(*other)
                };
                if others.iter().any(has_gone_on) {
                    self.note_meeting(at, if at == near { LINK_SETUP_TIME } else { SECOND });
                }
            }
        }
    }

    /// A member with `keep` has a new count. If that was written in another part, the two parts
    /// have met through the store.
    pub(super) fn note_kept_count(&mut self, keeper: usize) {
        let (part, (count, author)) = (self.part_of(keeper), self.count_and_author(keeper));
        if !part.contains(&author) && self.was_written_apart((count, author), keeper) {
            for at in part {
                self.note_meeting(at, LINK_SETUP_TIME);
            }
        }
    }

    /// Whether the host has just taken over a later write from another part, which is lower than
    /// this other member's count and has yet to reach it.
    pub(super) fn has_count_of_another_part(&self, host: usize, other: usize) -> bool {
        let mut meetings = self.members[host].meetings.iter();
        meetings.any(|meeting| self.world.now < meeting.at + SECOND)
            && self.was_written_apart(self.count_and_author(host), other)
    }

    /// Whether the member was outside the part in which this count was written.
    fn was_written_apart(&self, count_and_author: (u64, usize), member: usize) -> bool {
        let part = self.written_in.get(&count_and_author);
        part.is_some_and(|part| !part.contains(&member))
    }

    fn note_meeting(&mut self, member: usize, delay: Duration) {
        let at = self.world.now;
        self.members[member].meetings.push(Meeting { at, delay });
    }
}

#[test]
#[should_panic = "is ahead"]
fn a_newcomer_and_its_links_are_no_excuse_for_a_host_that_lags_behind() {
    let mut room = Room::new(1, 3, false);
    let line = room.line();
    room.run(MAX_MERGE_TIME);
    let newcomer = room.add(false);
    room.until(|room| room.world.degree(newcomer) == 3);
    // The host loses its count, as a fault in the peer might make it.
    room.world.set(line[0], "count", "0 0");
    room.raise(line[0]);
}

#[test]
#[should_panic = "is ahead"]
fn a_meeting_is_no_excuse_for_a_later_host_that_lags_behind_its_guest() {
    let mut room = Room::new(1, 1, false);
    room.world.nodes[0].is_online = false;
    room.run(SECOND);
    let other = room.add(false);
    room.until(|room| room.world.is_host(other));
    room.world.nodes[0].is_online = true;
    room.world.link(0, other);
    room.run(3 * SECOND);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    for (old, new) in [(host, guest), (guest, host)] {
        room.resign(old);
        assert!(room.until(|room| room.world.is_host(new)) < SECOND);
        room.run(SECOND);
    }
    // The host loses its count, as a fault in the peer might make it.
    room.world.set(host, "count", &format!("0 {host}"));
    room.raise(host);
}

#[test]
fn a_host_is_excused_for_a_while_after_its_part_has_met_another() {
    let mut room = Room::new(1, 1, false);
    room.world.nodes[0].is_online = false;
    room.run(SECOND);
    let other = room.add(false);
    room.until(|room| room.world.is_host(other));
    assert!(!room.has_met_another_part(0));
    room.world.link(0, other);
    room.run(SECOND);
    assert!(room.has_met_another_part(0));
    room.run(MAX_MERGE_TIME);
    assert!(room.world.is_host(0) && !room.has_met_another_part(0));
}

/// The member wrote the guest's count itself, but it has returned with empty states and cannot know
/// that count.
#[test]
fn a_host_that_returns_from_another_swarm_is_excused_when_it_meets_its_own_earlier_count() {
    let mut room = Room::new(1, 2, false);
    let [host, guest] = room.line()[..] else {
        unreachable!()
    };
    room.run(MAX_MERGE_TIME);
    // The guest misses the host's goodbye, and the tracker tells the returning host that the room
    // is empty.
    room.world.isolate(guest, false, false);
    room.world.nodes[guest].is_online = false;
    room.wander(host, 2 * SECOND);
    assert!(room.world.is_host(host) && !room.world.is_host(guest));
    assert!(room.count(host) < room.count(guest) && !room.is_excused);

    room.world.link(host, guest);
    room.run(STEP);
    room.raise(host);
    assert!(room.is_excused);
}
