//! A flip rewires two links without changing any member's number of links.
//!
//! It starts when two members, A and C, have just been linked although both were *full*, which
//! means that they had all the links that they want:
//!
//! ```text
//! A --- C        A --- C
//! |     |   =>
//! b     d        b --- d
//! ```
//!
//! C proposes its neighbour d to A, and *prepares* d by telling it to expect an offer. A sends b a
//! SPLIT frame, which asks b to link to d instead of A. The offer of b travels through A and C to
//! d. When b and d are linked, b leaves A and d leaves C.
//!
//! Each member occasionally flips with the member at the end of a long random *walk* (a request
//! that is forwarded from neighbour to neighbour), which keeps the mesh a random graph. Flips also
//! happen when a tracker links two full members that may be in separate meshes, and during a
//! *merge*, which joins two separate meshes of one room.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{Flip, FlipStep, Purpose, WalkTarget};
use rand::RngExt;

use super::Context;
use super::Topology;
use super::exchange::PATH_LIFETIME;
use crate::budget::PREPARED;
use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::neighbors::SLACK;
use crate::random::Random;
use crate::time::{Mono, Short};

/// How many walks each side of a merge sends out. Each asks one member to flip with the other mesh,
/// and each such flip adds two links between the meshes.
pub(super) const WALKS_PER_MERGE: usize = 6;

/// The shortest time between two merges that we start.
const MIN_MERGE_INTERVAL: Duration = Duration::from_secs(60);

/// The first and the longest delay between flips that neighbours trigger. The delay doubles each
/// time, and is reset after a quiet period. We cannot verify what neighbours claim, and a flip
/// costs two connections.
const FLIP_BACKOFF_RANGE: (Duration, Duration) =
    (Duration::from_secs(10), Duration::from_secs(600));

/// The shortest time between two flip proposals that we accept.
const MIN_ACCEPT_INTERVAL: Duration = Duration::from_secs(5);

/// When the next flip of one kind may start, and the pause after it.
#[derive(Debug)]
struct FlipBackOff {
    next: Short,
    pause: Short,
}

impl FlipBackOff {
    fn new() -> Self {
        Self {
            next: Mono::ZERO.into(),
            pause: FLIP_BACKOFF_RANGE.0.into(),
        }
    }

    /// Returns whether a flip may start now. If so, starts the next delay.
    fn take(&mut self, now: Mono) -> bool {
        let (next, mut pause) = (Mono::from(self.next), Duration::from(self.pause));
        if now < next {
            return false;
        }
        if now >= next + FLIP_BACKOFF_RANGE.1 {
            pause = FLIP_BACKOFF_RANGE.0;
        }
        self.next = (now + pause).into();
        self.pause = (pause * 2).min(FLIP_BACKOFF_RANGE.1).into();
        true
    }
}

/// When flips start, and which neighbours have prepared one.
#[derive(Debug)]
pub(super) struct Flips {
    /// The flips that each neighbour has prepared us for, oldest first. The cap applies to each
    /// neighbour.
    prepared: Map<LinkId, VecDeque<(Mono, MessageId)>>,
    /// The average time between our periodic flips.
    interval: Duration,
    next: Option<Mono>,
    last_accepted: Option<Mono>,
    last_merge: Option<Mono>,
    /// Limits the flips that merge walks ask us to start.
    across: FlipBackOff,
    /// Limits the flips that we start because neighbours withhold messages.
    deprived: FlipBackOff,
}

impl Flips {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            prepared: Map::default(),
            interval,
            next: None,
            last_accepted: None,
            last_merge: None,
            across: FlipBackOff::new(),
            deprived: FlipBackOff::new(),
        }
    }

    /// Asserts that the table is within its limit.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.prepared.keys()), "prepared flips");
        let most = self.prepared.values().map(VecDeque::len).max();
        assert!(most.unwrap_or(0) <= PREPARED.per_link, "prepared flips");
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.prepared.retain(|_, flips| {
            flips.retain(|(at, _)| now < *at + PATH_LIFETIME);
            !flips.is_empty()
        });
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.prepared.remove(&link);
    }

    /// When we start the next flip.
    pub(super) fn due(&self) -> Mono {
        self.next.unwrap_or(Mono::ZERO)
    }

    /// Returns whether a periodic flip is due, and if so schedules the next. The first call only
    /// schedules.
    pub(super) fn is_time(&mut self, now: Mono, rng: &mut Random) -> bool {
        let due = self.next;
        if due.is_some_and(|due| due > now) {
            return false;
        }
        let mean = self.interval;
        let wait = mean.mul_f64(-rng.random_range(f64::EPSILON..1.0).ln());
        self.next = Some(now + wait.clamp(mean / 10, mean * 4));
        due.is_some()
    }

    /// Records that the neighbour on `link` has told us to expect the offer of a flip.
    pub(super) fn prepare(&mut self, now: Mono, id: MessageId, link: LinkId) {
        if let Some(flips) = self.prepared.get_or_insert_with(link, VecDeque::new) {
            if flips.len() >= PREPARED.per_link {
                flips.pop_front();
            }
            flips.push_back((now, id));
        }
    }

    /// Whether this neighbour has prepared us for the exchange, so that the new link replaces the
    /// neighbour's.
    pub(super) fn is_prepared(&self, now: Mono, id: MessageId, link: LinkId) -> bool {
        let mut flips = self.prepared.get(&link).into_iter().flatten();
        flips.any(|(at, flip)| *flip == id && now < *at + PATH_LIFETIME)
    }

    /// Whether we may accept a flip proposal now.
    pub(super) fn may_accept(&self, now: Mono) -> bool {
        self.last_accepted
            .is_none_or(|last| now >= last + MIN_ACCEPT_INTERVAL)
    }

    pub(super) const fn note_accepted(&mut self, now: Mono) {
        self.last_accepted = Some(now);
    }

    /// Returns whether a merge may start now. If so, records its start.
    pub(super) fn may_merge(&mut self, now: Mono) -> bool {
        let may = self
            .last_merge
            .is_none_or(|last| now >= last + MIN_MERGE_INTERVAL);
        if may {
            self.last_merge = Some(now);
        }
        may
    }

    /// Returns whether a flip with the other mesh of a merge may start now. If so, records its
    /// start.
    pub(super) fn may_cross(&mut self, now: Mono) -> bool {
        self.across.take(now)
    }

    /// Returns whether flips may start now because neighbours have withheld messages. If so,
    /// records their start.
    pub(super) fn note_deprived(&mut self, now: Mono) -> bool {
        self.deprived.take(now)
    }
}

impl Topology {
    /// Sends a walk for a flip to a random member, unless we still have to request links, are
    /// resolving a surplus link, or have no room for another link.
    pub(super) fn start_flip(&mut self, now: Mono, cx: &mut Context<'_>) {
        let demand = self.demand(cx.neighbors);
        let settled = demand.links_to_request() == 0 && self.surplus.is_empty();
        if settled && demand.acceptable_links() > 0 {
            self.start_walk(now, cx, Purpose::Flip, WalkTarget::Random, 0, 0);
        }
    }

    /// Starts flips because neighbours had messages and did not forward them. A full member whose
    /// neighbours all behave like that would not otherwise look for better neighbours.
    pub(super) fn on_deprived(&mut self, now: Mono, cx: &mut Context<'_>) {
        if self.flips.note_deprived(now) {
            for _ in 0..SLACK {
                self.start_flip(now, cx);
            }
        }
    }

    /// Proposes a flip on a link that is surplus (above `max_peers`) for both sides, and names the
    /// neighbour that we give up.
    pub(super) fn propose_flip(&mut self, now: Mono, cx: &mut Context<'_>, link: LinkId) {
        let Some(other) = cx.neighbors.up_peer(link) else {
            return;
        };
        let leaving = self.exchanges.leaving();
        let partner = self
            .surplus
            .partner(now, cx, link, other, &self.bulk, &leaving);
        let Some(partner) = partner else {
            return self.surplus.remove(link);
        };
        let Some(peer) = cx.neighbors.up_peer(partner) else {
            return;
        };
        let id = MessageId::new(cx.rng.random());
        self.exchanges.remember(now, id, Some(partner), Some(link));
        self.surplus.propose(now, link, id, partner);
        for (to, step, peer) in [
            (partner, FlipStep::Prepare, other),
            (link, FlipStep::Propose, peer),
        ] {
            self.send(to, Flip { id, step, peer });
        }
    }

    /// Handles a FLIP frame: remembers a preparation, or accepts or refuses a proposal. The module
    /// `surplus` sends the SPLIT for an accepted proposal.
    pub(super) fn on_flip(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, flip: Flip) {
        let Flip { id, step, peer } = flip;
        match step {
            FlipStep::Prepare => self.flips.prepare(now, id, link),
            FlipStep::Propose => {
                if self.surplus.is_awaiting(link)
                    && self.flips.may_accept(now)
                    && peer != cx.neighbors.me()
                {
                    self.flips.note_accepted(now);
                    self.surplus.accept_flip(now, link, id, peer);
                } else if let Some(other) = cx.neighbors.up_peer(link) {
                    self.refuse(cx.neighbors, link, id, other);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn flips_start_at_random_times_around_their_interval() {
        let mut rng = Random::seed_from_u64(3);
        let interval = Duration::from_secs(1000);
        let mut flips = Flips::new(interval);
        assert!(
            !flips.is_time(Mono::ZERO, &mut rng),
            "the first time is planned"
        );
        for _ in 0..200 {
            let due = flips.due();
            assert!(!flips.is_time(due - Duration::from_millis(1), &mut rng));
            assert!(flips.is_time(due, &mut rng));
            let wait = flips.due() - due;
            assert!(wait >= interval / 10 && wait <= interval * 4);
        }
    }

    #[test]
    fn exchanges_of_deprived_members_grow_rare() {
        let mut flips = Flips::new(Duration::from_secs(1000));
        let times: Vec<u64> = (0..1000)
            .filter(|at| flips.note_deprived(Duration::from_secs(*at)))
            .collect();
        assert_eq!(times, [0, 10, 30, 70, 150, 310, 630]);
    }

    #[test]
    fn only_the_neighbour_that_prepared_a_flip_gives_us_up() {
        let mut flips = Flips::new(Duration::from_secs(1000));
        let id = MessageId::new([1; 20]);
        flips.prepare(Mono::ZERO, id, LinkId(1));
        assert!(!flips.is_prepared(Mono::ZERO, id, LinkId(2)));
        assert!(flips.is_prepared(Mono::ZERO, id, LinkId(1)));
        assert!(!flips.is_prepared(PATH_LIFETIME, id, LinkId(1)), "too late");
    }

    #[test]
    fn a_neighbour_that_prepares_flips_without_end_pushes_out_only_its_own() {
        let mut flips = Flips::new(Duration::from_secs(1000));
        let honest = MessageId::new([1; 20]);
        flips.prepare(Mono::ZERO, honest, LinkId(1));
        for byte in 2..=255 {
            flips.prepare(Mono::ZERO, MessageId::new([byte; 20]), LinkId(2));
        }
        assert!(flips.is_prepared(Mono::ZERO, honest, LinkId(1)));
        let kept = (2..=255).map(|byte| MessageId::new([byte; 20]));
        let kept = kept.filter(|id| flips.is_prepared(Mono::ZERO, *id, LinkId(2)));
        assert_eq!(kept.count(), PREPARED.per_link);
        flips.forget_link(LinkId(2));
        assert_eq!(flips.prepared.len(), 1);
    }

    #[test]
    fn walks_that_claim_to_cross_meshes_cause_ever_fewer_flips() {
        let mut flips = Flips::new(Duration::from_secs(1000));
        let times: Vec<u64> = (0..3000)
            .filter(|at| flips.may_cross(Duration::from_secs(*at)))
            .collect();
        assert_eq!(times, [0, 10, 30, 70, 150, 310, 630, 1230, 1830, 2430]);
    }
}
