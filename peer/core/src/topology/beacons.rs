//! Beacons are signed heartbeats of the whole mesh. Wall-clock time is divided into *slots* of one
//! minute, and usually one member floods a beacon through the room in each slot.
//!
//! New neighbours compare the beacons that they have heard to learn whether they are in separate
//! meshes. A member that hears none is *isolated*: its neighbours forward nothing to it.
//!
//! No sender is elected. Each member draws a time in the slot, with later times exponentially more
//! likely, and stays quiet if it hears a beacon before then. The first member is due about 2 s
//! before the second in a room of any size, and a flood takes less than that.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::wire::frame::MAX_BEACONS;
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;

use crate::message::Signed;
use crate::random::Random;
use crate::sort::sort;
use crate::time::{Mono, Now, ms};

/// Length of a slot.
const SLOT_MS: u64 = 60_000;

/// The median time between the moments at which the first and the second member are due to send a
/// beacon.
const SEND_DELAY_STEP: Duration = Duration::from_secs(2);

/// The longest delay within a slot, in units of `SEND_DELAY_STEP`. Among 2^18 members, the first is
/// due after about two steps.
const MAX_SEND_DELAY_STEPS: f64 = 20.0;

/// How many beacons of one slot are forwarded. There are several only if members send at the same
/// moment, or are malicious.
const MAX_BEACONS_PER_SLOT: usize = 4;

/// For how many past slots the beacons are kept.
const REMEMBERED_SLOTS: u64 = 4;

/// After this many consecutive slots without another member's beacon, we consider ourselves
/// isolated.
const ISOLATED_AFTER_SLOTS: u32 = 4;

/// Isolation is detected only in a room with at least this many peers. In a smaller room, we may be
/// the sender of the beacon four times in a row by chance.
const MIN_SWARM_TO_DETECT_ISOLATION: usize = 16;

/// Only neighbours that have been linked for this long are blamed for our isolation.
pub(super) const MIN_SUSPECT_LINK_AGE: Duration =
    Duration::from_millis(SLOT_MS * (ISOLATED_AFTER_SLOTS - 1) as u64);

/// What the beacons of a new neighbour show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// We have heard nothing that could be compared.
    Unknown,
    /// The neighbour is in our mesh.
    Same,
    /// The neighbour may be in another mesh.
    Other,
    /// The neighbour is in another mesh: in two whole slots we have heard different beacons.
    Apart,
}

/// What we know at the start of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SlotStarted {
    /// No other member's beacon has arrived for several slots.
    pub(super) isolated: bool,
}

/// The beacons heard in the last minutes.
#[derive(Debug)]
pub(super) struct Beacons {
    /// The slots and ids of the beacons that we have heard, sorted by slot.
    heard: VecDeque<(u64, MessageId)>,
    slot: u64,
    /// When the slot ends.
    end: Mono,
    /// When we send our own beacon, unless another member sends one first.
    due: Option<Mono>,
    /// Consecutive slots without another member's beacon.
    silent_slots: u32,
    /// Another member's beacon has arrived in the current slot.
    heard_others: bool,
    /// The last slot in which a loss left us two or more links short. The mesh may have been
    /// partitioned then, so sharing a beacon up to that slot does not prove that a neighbour is
    /// still in our mesh.
    broken: Option<u64>,
}

impl Beacons {
    pub(super) const fn new() -> Self {
        Self {
            heard: VecDeque::new(),
            slot: 0,
            end: Mono::ZERO,
            due: None,
            silent_slots: 0,
            heard_others: false,
            broken: None,
        }
    }

    /// Asserts that the list of beacons is within its limit.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        const MAX_HEARD: usize = MAX_BEACONS_PER_SLOT * (REMEMBERED_SLOTS as usize + 2);
        assert!(self.heard.len() <= MAX_HEARD, "beacons");
    }

    fn count(&self, slot: u64) -> usize {
        self.heard.iter().filter(|(at, _)| *at == slot).count()
    }

    /// Records that the mesh may have been partitioned, for example because several links are
    /// missing.
    pub(super) const fn note_broken(&mut self, now: Now) {
        self.broken = Some(slot_of(now.wall_ms));
    }

    /// When the slot ends or our own beacon is due, whichever comes first.
    pub(super) fn deadline(&self) -> Mono {
        self.due.map_or(self.end, |due| due.min(self.end))
    }

    /// Forgets the beacons that are far from this slot. Beacons from much later slots were heard
    /// before the clock was set back.
    fn forget_distant_slots(&mut self, slot: u64) {
        while let Some((at, _)) = self.heard.front()
            && at.saturating_add(REMEMBERED_SLOTS) < slot
        {
            self.heard.pop_front();
        }
        while let Some((at, _)) = self.heard.back()
            && *at > slot.saturating_add(1)
        {
            self.heard.pop_back();
        }
    }

    /// Starts the slot of this time, and draws the time of our own beacon in it. Returns `None` if
    /// that slot is already the current one.
    pub(super) fn start_slot(
        &mut self,
        now: Now,
        rng: &mut Random,
        swarm_size: usize,
    ) -> Option<SlotStarted> {
        let slot = slot_of(now.wall_ms);
        let into = now.wall_ms % SLOT_MS;
        self.end = Duration::from_millis(ms(now.mono).saturating_add(SLOT_MS.saturating_sub(into)));
        if slot == self.slot {
            return None;
        }
        // A member that joins in the middle of a slot may have missed its beacon, and sends none.
        let whole = slot.checked_sub(1) == Some(self.slot);
        self.silent_slots = if whole && !self.heard_others {
            self.silent_slots.saturating_add(1)
        } else {
            0
        };
        self.heard_others = false;
        self.slot = slot;
        self.forget_distant_slots(slot);
        // The logarithm halves the probability with each step before the latest possible time.
        let steps = (MAX_SEND_DELAY_STEPS + rng.random_range(f64::EPSILON..1.0).log2()).max(0.0);
        let wait = SEND_DELAY_STEP
            .mul_f64(steps)
            .saturating_sub(Duration::from_millis(into));
        let quiet = whole && self.count(slot) == 0;
        self.due = quiet.then_some(now.mono + wait);
        let isolated = self.silent_slots >= ISOLATED_AFTER_SLOTS
            && swarm_size >= MIN_SWARM_TO_DETECT_ISOLATION;
        if isolated {
            self.silent_slots = 0;
        }
        Some(SlotStarted { isolated })
    }

    /// Records that we refused another member's beacon. Its arrival still shows that we are not
    /// isolated.
    pub(super) const fn on_refused(&mut self) {
        self.heard_others = true;
    }

    /// Whether it is our turn to send a beacon now.
    pub(super) fn take_turn(&mut self, now: Mono) -> bool {
        let due = self.due.is_some_and(|due| due <= now);
        if due {
            self.due = None;
        }
        due
    }

    /// Records a beacon, which may be our own, and returns whether to forward it. A beacon that is
    /// more than one slot away is not forwarded. That is not the neighbour's fault, because any of
    /// the clocks may be wrong.
    pub(super) fn on_beacon(&mut self, now: Now, me: PeerId, beacon: &Signed) -> bool {
        self.heard_others |= beacon.origin != me;
        let slot = slot_of(beacon.time_ms);
        let current = slot_of(now.wall_ms);
        if slot.abs_diff(current) > 1 {
            return false;
        }
        self.forget_distant_slots(current);
        if slot == current {
            self.due = None;
        }
        let wanted = self.count(slot) < MAX_BEACONS_PER_SLOT;
        if wanted {
            let at = self.heard.partition_point(|(at, _)| *at <= slot);
            self.heard.insert(at, (slot, beacon.id));
        }
        wanted
    }

    /// The most recent beacons with their slots, newest first, which we report to a new neighbour.
    pub(super) fn latest(&self) -> Vec<(u64, MessageId)> {
        let latest = self.heard.iter().rev();
        latest.take(MAX_BEACONS).copied().collect()
    }

    /// Compares a new neighbour's beacons with ours. The meshes are separate if we share no beacon,
    /// although both of us have heard some in the same two completed slots.
    pub(super) fn compare(&mut self, now: Now, theirs: &[(u64, MessageId)]) -> Verdict {
        let current = slot_of(now.wall_ms);
        self.forget_distant_slots(current);
        let whole = |slot: u64| slot < current && slot.saturating_add(REMEMBERED_SLOTS) > current;
        let theirs: Vec<(u64, MessageId)> = (theirs.iter())
            .filter(|(slot, _)| whole(*slot))
            .copied()
            .collect();
        let ours = || self.heard.iter().filter(|(slot, _)| whole(*slot));
        if ours().next().is_none() {
            // We are new and have no beacons of our own to compare. We adopt this neighbour's, so
            // that we can compare the next neighbour with it.
            for (slot, id) in theirs {
                if self.count(slot) < MAX_BEACONS_PER_SLOT {
                    self.heard.push_back((slot, id));
                }
            }
            let mut heard = std::mem::take(&mut self.heard).into();
            sort(&mut heard);
            self.heard = heard.into();
            return Verdict::Unknown;
        }
        if ours().any(|beacon| theirs.contains(beacon)) {
            let after = |slot: u64| self.broken.is_none_or(|broken| slot > broken);
            let same = ours().any(|beacon| after(beacon.0) && theirs.contains(beacon));
            return if same { Verdict::Same } else { Verdict::Other };
        }
        let mut both: Vec<u64> = ours().map(|(slot, _)| *slot).collect();
        both.retain(|slot| theirs.iter().any(|(other, _)| other == slot));
        both.dedup();
        if both.len() >= 2 {
            Verdict::Apart
        } else {
            Verdict::Other
        }
    }
}

const fn slot_of(ms: u64) -> u64 {
    ms / SLOT_MS
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::testing::clocks;

    /// This long after the start.
    fn at(passed_ms: u64) -> Now {
        clocks(Duration::from_millis(passed_ms))
    }

    fn id(byte: u8) -> MessageId {
        MessageId::new([byte; 20])
    }

    /// Beacons in the fifth slot from the start, with one beacon in each slot before it.
    fn heard(first: u8) -> (Beacons, Now) {
        let mut beacons = Beacons::new();
        let now = at(5 * SLOT_MS);
        let current = slot_of(now.wall_ms);
        let slots = (1..5).zip(first..);
        beacons.heard = slots.map(|(ago, byte)| (current - ago, id(byte))).collect();
        beacons.heard.make_contiguous().sort_unstable();
        (beacons, now)
    }

    #[test]
    fn common_beacons_show_one_mesh_and_different_ones_two() {
        let (mut ours, now) = heard(1);
        let (same, other) = (heard(1).0.latest(), heard(100).0.latest());
        assert_eq!(ours.compare(now, &same), Verdict::Same);
        assert_eq!(ours.compare(now, &other), Verdict::Apart);
        assert_eq!(
            ours.compare(now, &other[1..2]),
            Verdict::Other,
            "one slot is no proof"
        );
        ours.note_broken(now);
        assert_eq!(
            ours.compare(now, &same),
            Verdict::Other,
            "from before the break"
        );
    }

    #[test]
    fn a_newcomer_takes_over_what_its_first_neighbour_heard() {
        let (theirs, now) = heard(1);
        let mut ours = Beacons::new();
        assert_eq!(ours.compare(now, &theirs.latest()), Verdict::Unknown);
        assert_eq!(ours.compare(now, &theirs.latest()), Verdict::Same);
    }

    #[test]
    fn four_slots_without_another_member_are_suspicious() {
        let mut rng = Random::seed_from_u64(4);
        let mut beacons = Beacons::new();
        let mut isolated = Vec::new();
        for slot in 0..8 {
            let now = at(slot * SLOT_MS);
            let started = beacons
                .start_slot(now, &mut rng, MIN_SWARM_TO_DETECT_ISOLATION)
                .unwrap();
            isolated.push(started.isolated);
            assert!(
                beacons
                    .start_slot(now, &mut rng, MIN_SWARM_TO_DETECT_ISOLATION)
                    .is_none()
            );
        }
        assert_eq!(
            isolated,
            [false, false, false, false, true, false, false, false]
        );
    }

    /// Its clock is wrong, or it has no room for the authors of beacons. That is not its
    /// neighbours' fault.
    #[test]
    fn who_refuses_beacons_does_not_doubt_its_neighbours() {
        let mut rng = Random::seed_from_u64(4);
        let mut beacons = Beacons::new();
        for slot in 0..8 {
            let now = at(slot * SLOT_MS);
            let started = beacons
                .start_slot(now, &mut rng, MIN_SWARM_TO_DETECT_ISOLATION)
                .unwrap();
            assert!(!started.isolated);
            if slot % 2 == 0 {
                beacons.on_refused();
            } else {
                let old = crate::testing::message(1, 0);
                assert!(!beacons.on_beacon(now, crate::testing::ME, &old));
            }
        }
    }

    #[test]
    fn a_clock_that_is_set_back_again_and_again_leaves_no_beacons_of_the_future() {
        let mut rng = Random::seed_from_u64(4);
        let mut beacons = Beacons::new();
        for slot in (2..200).rev() {
            let now = at(slot * SLOT_MS);
            beacons.start_slot(now, &mut rng, MIN_SWARM_TO_DETECT_ISOLATION);
            let current = slot_of(now.wall_ms);
            let ids = (0..MAX_BEACONS_PER_SLOT as u8).map(|byte| (current, id(byte)));
            beacons.heard.extend(ids);
            beacons.heard.make_contiguous().sort_unstable();
            beacons.check();
        }
    }
}
