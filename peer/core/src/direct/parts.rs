//! Reassembles large direct messages, whose parts are sent and acknowledged one by one.
//!
//! The first part reserves memory for the whole message, so its later parts need no further memory.
//! If no memory is left, the part is not acknowledged, and its sender tries again.
//!
//! An unfinished message is given up if no new part arrives for 40 s, or if it arrives slowly and a
//! new message needs its memory. Its remaining parts are then refused.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::MAX_PAYLOAD;
use easypeers_proto::crypto::part::Part;

use super::{MAX_MESSAGE, PART};
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::time::Mono;

/// The most bytes that are reserved for unfinished messages: enough for four messages of the
/// largest size, or about 500 of the smallest.
const MAX_RESERVED_BYTES: usize = 4 * MAX_MESSAGE;

/// The bytes that one sender can reserve. A sender transmits large messages one after the other,
/// but begins the next before the last parts of the previous one are acknowledged.
const MAX_RESERVED_BYTES_PER_SENDER: usize = 2 * MAX_MESSAGE;

/// A message is given up when no new part arrives for this long. Its sender gives up after 30 s
/// without an acknowledgement.
const NEXT_PART_TIMEOUT: Duration = Duration::from_secs(40);

/// How long a new message is exempt from [`MIN_BYTES_PER_SECOND`].
const SPEED_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// A message that arrives more slowly may be dropped when memory is short. Otherwise a sender could
/// block all others by sending one part now and then.
const MIN_BYTES_PER_SECOND: f32 = (64 << 10) as f32;

/// How many abandoned messages are remembered, and for how long. Their senders give up within five
/// minutes.
const MAX_REMEMBERED_GIVEN_UP: u32 = 4096;
const REMEMBER_GIVEN_UP_FOR: Duration = Duration::from_secs(360);

/// The parts of one unfinished message.
#[derive(Debug)]
struct Group {
    parts: Vec<Option<Vec<u8>>>,
    missing: usize,
    /// The bytes that have arrived, and the most that may arrive.
    bytes: usize,
    reserved: usize,
    /// When the first part arrived.
    since: Mono,
    /// When the latest new part arrived, or `wait_for` restarted the timeout.
    last: Mono,
}

/// Identifies a message by its sender and by the id that its parts share.
type GroupId = (PeerId, [u8; 20]);

/// Unfinished messages.
#[derive(Debug)]
pub(super) struct Parts {
    groups: Map<GroupId, Group>,
    /// Messages that were given up. Their senders regard the discarded parts as delivered, so the
    /// remaining parts must not be acknowledged.
    given_up: ExpiringMap<GroupId, ()>,
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            groups: Map::default(),
            given_up: ExpiringMap::new(MAX_REMEMBERED_GIVEN_UP, REMEMBER_GIVEN_UP_FOR),
        }
    }
}

/// What became of a part.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Added {
    /// The part was stored, and others are still missing.
    Kept,
    /// The message is whole.
    Whole(Vec<u8>),
    /// There is no room for the part, or it contradicts the other parts. It must not be
    /// acknowledged.
    Refused,
}

impl Parts {
    pub(super) fn add(&mut self, now: Mono, from: PeerId, part: &Part<'_>) -> Added {
        let id = (from, part.group);
        let is_last = part.index.checked_add(1) == Some(part.count);
        if part.data.len() < PART && !is_last {
            // Otherwise a sender could reserve memory for a whole message by sending only a few
            // bytes.
            return Added::Refused;
        }
        if !self.groups.contains_key(&id) && !self.open(id, part.count, now) {
            return Added::Refused;
        }
        let Some(group) = self.groups.get_mut(&id) else {
            return Added::Refused;
        };
        let length = part.data.len();
        if group.parts.len() != part.count as usize
            || length > group.reserved.saturating_sub(group.bytes)
        {
            return Added::Refused;
        }
        let Some(slot) = group.parts.get_mut(part.index as usize) else {
            return Added::Refused;
        };
        if slot.is_none() {
            *slot = Some(part.data.to_vec());
            group.missing = group.missing.saturating_sub(1);
            group.bytes = group.bytes.saturating_add(length);
            group.last = now;
        }
        if group.missing > 0 {
            return Added::Kept;
        }
        let whole = self.groups.remove(&id);
        let parts = whole.map(|group| group.parts).unwrap_or_default();
        // `concat` copies whole parts. Collecting byte by byte would block the event loop.
        let parts: Vec<Vec<u8>> = parts.into_iter().flatten().collect();
        Added::Whole(parts.concat())
    }

    /// Whether a message was completed. The caller must know that one of its parts was accepted,
    /// because an unknown message looks the same as a completed one.
    pub(super) fn is_done(&self, from: PeerId, group: [u8; 20]) -> bool {
        let id = (from, group);
        !self.groups.contains_key(&id) && !self.given_up.contains(&id)
    }

    /// Reserves memory for a message. Returns whether that succeeded.
    fn open(&mut self, id: GroupId, count: u32, now: Mono) -> bool {
        let count = count as usize;
        let reserved = MAX_MESSAGE.min(count.saturating_mul(MAX_PAYLOAD));
        if count == 0
            || self.given_up.contains(&id)
            || !self.make_room(
                now,
                MAX_RESERVED_BYTES_PER_SENDER.saturating_sub(reserved),
                |(from, _)| *from == id.0,
            )
            || !self.make_room(now, MAX_RESERVED_BYTES.saturating_sub(reserved), |_| true)
        {
            return false;
        }
        let group = Group {
            parts: vec![None; count],
            missing: count,
            bytes: 0,
            reserved,
            since: now,
            last: now,
        };
        self.groups.insert(id, group);
        true
    }

    /// Gives up slow messages, the slowest first, until the messages that `these` selects reserve
    /// at most `most` bytes. Returns whether that was achieved.
    fn make_room(&mut self, now: Mono, most: usize, these: impl Fn(&GroupId) -> bool) -> bool {
        loop {
            let groups = || self.groups.iter().filter(|(id, _)| these(id));
            let reserved: usize = groups().map(|(_, group)| group.reserved).sum();
            if reserved <= most {
                return true;
            }
            let speeds = groups().filter_map(|(id, group)| {
                let time = now.saturating_sub(group.since);
                let speed = group.bytes as f32 / time.as_secs_f32();
                (time >= SPEED_GRACE_PERIOD && speed < MIN_BYTES_PER_SECOND).then_some((*id, speed))
            });
            let Some((slowest, _)) = speeds.min_by(|a, b| a.1.total_cmp(&b.1)) else {
                return false;
            };
            self.groups.remove(&slowest);
            self.given_up.insert(now, slowest, ());
        }
    }

    /// Restarts the timeout of the messages from the senders that `is_meant` selects. It is used
    /// when their next parts are only delayed, by a slow or paused link.
    pub(super) fn wait_for(&mut self, now: Mono, is_meant: impl Fn(PeerId) -> bool) {
        for (_, group) in self.groups.iter_mut().filter(|(id, _)| is_meant(id.0)) {
            group.last = now;
        }
    }

    pub(super) fn expire(&mut self, now: Mono) {
        let given_up = &mut self.given_up;
        given_up.expire(now);
        self.groups.retain(|id, group| {
            let keep = now < group.last + NEXT_PART_TIMEOUT;
            if !keep {
                given_up.insert(now, *id, ());
            }
            keep
        });
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let groups = self.groups.values();
        groups.map(|group| group.last + NEXT_PART_TIMEOUT).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: PeerId = PeerId::new([1; 20]);
    const BOB: PeerId = PeerId::new([2; 20]);

    /// Parts of a message of the largest size.
    const MAX_PART_COUNT: u32 = 342;

    fn part(group: u8, index: u32, count: u32, data: &[u8]) -> Part<'_> {
        Part {
            group: [group; 20],
            index,
            count,
            data,
        }
    }

    #[test]
    fn parts_in_any_order_make_the_message_once() {
        let mut parts = Parts::default();
        let [a, b, other] = b"abX".map(|byte| vec![byte; PART]);
        let mut add = |index, data| parts.add(Mono::ZERO, ALICE, &part(1, index, 3, data));
        assert_eq!(add(2, b"c"), Added::Kept);
        assert_eq!(add(0, &a), Added::Kept);
        assert_eq!(add(0, &other), Added::Kept, "the first one counts");
        assert_eq!(add(3, &b), Added::Refused, "beyond the count");
        assert_eq!(add(1, b"b"), Added::Refused, "only the last one is short");
        assert_eq!(add(1, &b), Added::Whole([&a[..], &b, b"c"].concat()));
        assert!(parts.deadline().is_none());
        assert!(parts.is_done(ALICE, [1; 20]));
    }

    #[test]
    fn parts_that_contradict_each_other_are_refused() {
        let mut parts = Parts::default();
        let mut add = |part| parts.add(Mono::ZERO, ALICE, &part);
        let full = vec![0; PART];
        assert_eq!(add(part(1, 0, 3, &full)), Added::Kept);
        assert_eq!(add(part(1, 1, 2, b"b")), Added::Refused, "another count");
        let more = vec![0; 3 * MAX_PAYLOAD];
        assert_eq!(add(part(1, 1, 3, &more)), Added::Refused, "too much");
    }

    #[test]
    fn large_messages_of_one_sender_leave_room_for_others() {
        let mut parts = Parts::default();
        let (now, full) = (Mono::ZERO, vec![0; PART]);
        let taken = (0..9).filter(|group| {
            parts.add(now, ALICE, &part(*group, 0, MAX_PART_COUNT, &full)) == Added::Kept
        });
        assert_eq!(taken.count(), 2);
        for group in 0..2 {
            let added = parts.add(now, BOB, &part(group, 0, MAX_PART_COUNT, &full));
            assert_eq!(added, Added::Kept);
        }
        parts.expire(NEXT_PART_TIMEOUT);
        assert!(parts.groups.is_empty());
    }

    /// Identities cost nothing, so a share for each sender is not enough.
    #[test]
    fn messages_that_hardly_move_give_way() {
        let mut parts = Parts::default();
        let mut now = Mono::ZERO;
        let full = vec![0; PART];
        for index in 0..10 {
            for sender in 1..=3 {
                let slow = parts.add(
                    now,
                    PeerId::new([sender; 20]),
                    &part(1, index, MAX_PART_COUNT, &full),
                );
                assert_eq!(slow, Added::Kept);
            }
            for at in 0..10 {
                let next = part(1, 10 * index + at, MAX_PART_COUNT, &full);
                assert_eq!(parts.add(now, PeerId::new([9; 20]), &next), Added::Kept);
            }
            if now < SPEED_GRACE_PERIOD {
                let refused = parts.add(
                    now,
                    PeerId::new([8; 20]),
                    &part(1, 0, MAX_PART_COUNT, &full),
                );
                assert_eq!(refused, Added::Refused);
            }
            now += Duration::from_secs(1);
        }
        let newcomer = parts.add(
            now,
            PeerId::new([8; 20]),
            &part(1, 0, MAX_PART_COUNT, &full),
        );
        assert_eq!(newcomer, Added::Kept);
        assert!(parts.groups.contains_key(&(PeerId::new([9; 20]), [1; 20])));
        let given_up = (1..=3).find(|sender| {
            let id = (PeerId::new([*sender; 20]), [1; 20]);
            !parts.groups.contains_key(&id)
        });
        let more = part(1, 50, MAX_PART_COUNT, &full);
        let more = parts.add(now, PeerId::new([given_up.unwrap(); 20]), &more);
        assert_eq!(more, Added::Refused, "it cannot be completed any more");
    }
}
