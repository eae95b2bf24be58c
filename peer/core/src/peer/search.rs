//! Searches for the rest of a room that is partitioned.
//!
//! After a partition, the members of each part soon have all the links that they want, so nobody
//! would make an offer. But they know two things: who is *missing*, which means gone from the
//! member list without a goodbye, and how many peers the trackers *count*. While that count is
//! clearly higher than the length of the list, the search runs in *rounds*. In each round, a few
//! members make one offer through a tracker.
//!
//! The search continues as long as missing members explain the difference. Otherwise it ends after
//! a few rounds, and attributes the difference to *strangers*, such as peers with another password.
//!
//! A neighbour *reports* a member when it loses its link to that member. The member is then a
//! *suspect* until it refutes the report or is removed from the list.

use std::time::Duration;

use easypeers_proto::PeerId;

use crate::map::Map;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// How many missing members are remembered, and for how long.
const MAX_MISSING: usize = 256;
const REMEMBER_MISSING_FOR: Duration = Duration::from_secs(3600);

/// The trackers' count is clearly higher than the member list if it has at least one extra peer per
/// this many listed members.
///
/// A smaller cut-off group finds the rest of the room by itself, because nearly all of its offers
/// reach the other side.
const MEMBERS_PER_SURPLUS_PEER: usize = 4;

/// How many members of one part make an offer in each round, on average.
const OFFERS_PER_ROUND: usize = 3;

/// The wait before the first round. It gives a member that was reported by mistake time to refute
/// the report.
const FIRST_ROUND_DELAY: Duration = Duration::from_secs(1);

/// The wait before the first round if no member is missing. During this wait, a newcomer that the
/// trackers already count appears on the list.
const FIRST_ROUND_DELAY_FOR_STRANGERS: Duration = Duration::from_secs(5);

/// The pauses after the first rounds. A search that continues repeats the last pause.
///
/// That pause is shorter than a connection attempt, so an attempt is usually under way when the
/// network comes back.
const ROUND_PAUSES: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(8),
];

/// After a [`Trigger`], this many rounds run whatever the trackers count.
const ROUNDS_WITHOUT_COUNT: usize = 3;

/// The rate limit for rounds. The burst covers a partition of about 40 minutes.
///
/// After the burst, the search makes fewer offers than the random offers that a room makes anyway,
/// whatever its trackers and members claim.
const ROUND_RATE: Rate = Rate::new(1.0 / 120.0, 300.0);

/// The shortest time between two tests of the trackers' connections. When one member fails, all
/// links to it break within this time.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The figures from the member list and the mesh that the search needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reach {
    /// The listed members that are not suspects, including this peer.
    pub(super) reachable: usize,
    /// The listed members that have been reported. If hardly anybody answers a roll call, all the
    /// silent members count too.
    pub(super) suspects: usize,
    pub(super) max_peers: usize,
    /// This peer has a member list that can be compared with a count.
    pub(super) has_list: bool,
}

/// An event after which this peer searches even if the count is no higher than the list.
#[derive(Debug, Clone, Copy)]
enum Trigger {
    /// This peer has had an outage, so the count lacks the members that are still reconnecting.
    Outage,
    /// This peer has reported the root of the broadcast tree as lost. The other members on the
    /// root's side of the partition are still on the list, so the count does not look too high.
    LostRoot,
}

#[derive(Debug)]
pub(super) struct Search {
    /// When each missing member left the list.
    missing: Map<PeerId, Mono>,
    /// The trackers' last count, minus the members that have left since.
    counted: usize,
    /// How many of the counted peers an earlier search failed to find. They do not start another
    /// search.
    strangers: usize,
    /// When the next round is due, and how many came before it.
    round: Option<(Mono, usize)>,
    /// Why the next rounds ignore the count, if they do.
    trigger: Option<Trigger>,
    /// A link has broken, and no tracker has answered since.
    is_unconfirmed: bool,
    /// The connection to a tracker has ended since the last count.
    has_lost_tracker: bool,
    /// How many missing members the trackers still count, or 0 if they are too few to matter.
    out_of_reach: usize,
    rounds: TokenBucket,
    /// The earliest time for the next test of the trackers' connections.
    may_check_at: Mono,
}

impl Search {
    pub(super) fn new() -> Self {
        Self {
            missing: Map::default(),
            counted: 0,
            strangers: 0,
            round: None,
            trigger: None,
            is_unconfirmed: false,
            has_lost_tracker: false,
            out_of_reach: 0,
            rounds: TokenBucket::full(Mono::ZERO, ROUND_RATE),
            may_check_at: Mono::ZERO,
        }
    }

    /// A link has broken without a goodbye. Returns whether to test the connections to the
    /// trackers, which the same outage may have broken.
    pub(super) fn on_link_broken(&mut self, now: Mono) -> bool {
        self.is_unconfirmed = true;
        let checks = now >= self.may_check_at;
        if checks {
            self.may_check_at = now + MIN_CHECK_INTERVAL;
        }
        checks
    }

    /// A member has left the list without a goodbye, and is not known to have crashed.
    pub(super) fn on_vanished(&mut self, now: Mono, member: PeerId) {
        if self.missing.len() == MAX_MISSING {
            let oldest = self.missing.iter().min_by_key(|(_, since)| **since);
            if let Some(oldest) = oldest.map(|(member, _)| *member) {
                self.missing.remove(&oldest);
            }
        }
        self.missing.insert(member, now);
    }

    /// A member has said goodbye or has crashed, so the trackers no longer count it.
    pub(super) fn on_left(&mut self, member: PeerId) {
        self.missing.remove(&member);
        self.counted = self.counted.saturating_sub(1);
    }

    pub(super) fn on_listed(&mut self, member: PeerId) {
        self.missing.remove(&member);
    }

    /// Notes that this peer has reported the root of the broadcast tree as lost, although no link
    /// has broken.
    pub(super) fn on_root_lost(&mut self) {
        self.trigger.get_or_insert(Trigger::LostRoot);
    }

    pub(super) const fn on_tracker_lost(&mut self) {
        self.has_lost_tracker = true;
    }

    /// Notes that the trackers count this many peers, including this one.
    pub(super) fn on_count(&mut self, now: Mono, counted: usize) {
        self.missing
            .retain(|_, since| now < *since + REMEMBER_MISSING_FOR);
        // Losing both a link and a tracker since the last count suggests an outage of this peer.
        // The `&` clears both flags.
        if std::mem::take(&mut self.is_unconfirmed) & std::mem::take(&mut self.has_lost_tracker) {
            self.trigger = Some(Trigger::Outage);
            self.round = Some((now, 0));
        }
        self.counted = counted;
    }

    pub(super) fn is_missing(&self, member: PeerId) -> bool {
        self.missing.contains_key(&member)
    }

    pub(super) const fn is_running(&self) -> bool {
        self.round.is_some()
    }

    /// Whether this peer has lost members and has yet to reach a tracker.
    pub(super) const fn needs_tracker(&self) -> bool {
        self.is_unconfirmed && !self.missing.is_empty()
    }

    /// How many missing members the trackers still count, if they are a notable part of the room.
    pub(super) const fn out_of_reach(&self) -> usize {
        self.out_of_reach
    }

    /// Runs the search. Call it in every turn of the peer. If a round is due, it returns the
    /// probability with which this peer should make an offer.
    pub(super) fn advance(&mut self, now: Mono, reach: Reach) -> Option<f64> {
        // `surplus` is how many counted peers we cannot reach, and `clearly` is the surplus from
        // which the count is clearly higher than the list.
        let surplus = self.counted.saturating_sub(reach.reachable);
        let lost = self.missing.len().saturating_add(reach.suspects);
        let clearly = reach.reachable.div_ceil(MEMBERS_PER_SURPLUS_PEER);
        let out_of_reach = surplus.min(self.missing.len());
        self.out_of_reach = if out_of_reach >= clearly {
            out_of_reach
        } else {
            0
        };
        self.strangers = self.strangers.min(surplus);
        self.trigger = self.trigger.filter(|trigger| match trigger {
            Trigger::Outage => lost > 0,
            Trigger::LostRoot => reach.suspects > 0,
        });
        let has_surplus = surplus.saturating_sub(self.strangers) >= clearly;
        if !(self.trigger.is_some() || (has_surplus && (reach.has_list || lost > 0))) {
            self.round = None;
            return None;
        }
        let delay = match lost {
            0 => FIRST_ROUND_DELAY_FOR_STRANGERS,
            _ => FIRST_ROUND_DELAY,
        };
        let (due, done) = *self.round.get_or_insert((now + delay, 0));
        if now < due {
            return None;
        }
        // One missing member alone is no partition. That member has no links, so it searches by
        // itself.
        let is_partitioned = self.out_of_reach >= reach.reachable.min(2);
        let pause =
            (ROUND_PAUSES.get(done)).or_else(|| ROUND_PAUSES.last().filter(|_| is_partitioned));
        // The rounds are used up, and missing members do not explain the surplus.
        let Some(pause) = pause else {
            self.strangers = surplus;
            self.round = None;
            return None;
        };
        self.round = Some((now + *pause, done.saturating_add(1)));
        // Estimate how many members are searching, so that together they make `OFFERS_PER_ROUND`
        // offers.
        let searchers = match self.trigger {
            // Members that have heard our report do not report the root themselves, so we may be
            // the only searcher.
            Some(Trigger::LostRoot) if reach.suspects == 1 => 1,
            // Only the neighbours of the lost members have noticed the loss.
            Some(_) => reach.reachable.min(lost.saturating_mul(reach.max_peers)),
            None => reach.reachable,
        };
        if done.saturating_add(1) >= ROUNDS_WITHOUT_COUNT {
            self.trigger = None;
        }
        let share = OFFERS_PER_ROUND as f64 / searchers.max(OFFERS_PER_ROUND) as f64;
        self.rounds.take(now, ROUND_RATE).then_some(share)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.round.map(|(due, _)| due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn reach(reachable: usize) -> Reach {
        Reach {
            reachable,
            suspects: 0,
            max_peers: 6,
            has_list: true,
        }
    }

    fn missing(count: u8, counted: usize) -> Search {
        let mut search = Search::new();
        (0..count).for_each(|number| search.on_vanished(Mono::ZERO, PeerId::new([number; 20])));
        search.on_count(Mono::ZERO, counted);
        search
    }

    /// The seconds at which rounds take place.
    fn rounds(search: &mut Search, reachable: usize, seconds: std::ops::Range<u64>) -> Vec<u64> {
        let is_round = |second: &u64| {
            search
                .advance(Mono::from_secs(*second), reach(reachable))
                .is_some()
        };
        seconds.filter(is_round).collect()
    }

    #[test]
    fn a_partitioned_room_searches_until_its_list_is_whole() {
        let mut search = missing(8, 16);
        assert_eq!(rounds(&mut search, 8, 0..40), [1, 2, 4, 8, 16, 24, 32]);
        assert_eq!(
            search.advance(Mono::from_secs(40), reach(8)),
            Some(3.0 / 8.0)
        );
        assert_eq!(search.out_of_reach(), 8);
        assert!(rounds(&mut search, 16, 41..100).is_empty());
        assert_eq!((search.out_of_reach(), search.deadline()), (0, None));
    }

    #[test]
    fn a_count_has_to_be_a_quarter_higher_than_the_list() {
        assert!(rounds(&mut missing(4, 24), 20, 0..100).is_empty());
        assert!(!rounds(&mut missing(5, 25), 20, 0..100).is_empty());
        assert!(rounds(&mut missing(20, 20), 20, 0..100).is_empty());
    }

    #[test]
    fn members_that_have_said_goodbye_since_the_count_are_not_searched_for() {
        let mut search = missing(0, 16);
        (0..8).for_each(|number| search.on_left(PeerId::new([number; 20])));
        assert!(rounds(&mut search, 8, 0..100).is_empty());
    }

    #[test]
    fn strangers_and_a_single_frozen_member_get_four_rounds() {
        let mut search = missing(0, 16);
        assert_eq!(rounds(&mut search, 8, 0..1000), [5, 6, 8, 12]);
        search.on_count(Mono::from_secs(1000), 16);
        assert!(rounds(&mut search, 8, 1000..2000).is_empty());
        assert_eq!(search.out_of_reach(), 0);
        assert_eq!(rounds(&mut missing(1, 3), 2, 0..1000), [1, 2, 4, 8]);
    }

    #[test]
    fn the_first_member_back_from_an_outage_searches_whatever_the_count() {
        let mut search = missing(1, 200);
        assert!(search.on_link_broken(Mono::ZERO) && !search.on_link_broken(Mono::ZERO));
        search.on_tracker_lost();
        assert!(search.needs_tracker());
        search.on_count(Mono::ZERO, 2);
        assert!(!search.needs_tracker());
        assert_eq!(search.advance(Mono::ZERO, reach(199)), Some(0.5));
        assert_eq!(rounds(&mut search, 199, 0..100), [1, 3]);
    }

    /// The probabilities of an offer in a room of 200, whose root is reported at first and a
    /// suspect for `seconds`.
    fn offers_after_lost_root(missing_before: u8, suspects: usize, seconds: u64) -> Vec<f64> {
        let mut search = missing(missing_before, 200);
        search.on_root_lost();
        let offers = (0..100).filter_map(|second| {
            let suspects = if second < seconds { suspects } else { 0 };
            let reach = Reach {
                suspects,
                ..reach(200 - suspects)
            };
            search.advance(Mono::from_secs(second), reach)
        });
        offers.collect()
    }

    #[test]
    fn the_member_that_reports_the_root_offers_in_each_round_unless_others_are_lost_too() {
        assert_eq!(offers_after_lost_root(0, 1, 100), [1.0; 3]);
        assert_eq!(offers_after_lost_root(30, 1, 100), [1.0; 3]);
        assert_eq!(offers_after_lost_root(0, 2, 100), [0.25; 3]);
    }

    #[test]
    fn a_refutation_of_the_root_ends_the_search_although_members_have_vanished_earlier() {
        assert_eq!(offers_after_lost_root(30, 1, 1).len(), 0);
        assert_eq!(offers_after_lost_root(30, 1, 2).len(), 1);
    }

    #[test]
    fn liars_cannot_keep_a_room_searching() {
        let mut search = Search::new();
        let mut hour = |hour: u64| {
            let rounds = (3600 * hour..3600 * (hour + 1)).filter_map(|second| {
                let now = Mono::from_secs(second);
                search.on_vanished(now, PeerId::new([second as u8; 20]));
                search.on_count(now, 100 + second as usize);
                search.advance(now, reach(8))
            });
            rounds.count()
        };
        assert!(hour(0) <= 330);
        assert!(hour(1) <= 31 && hour(2) <= 31);
    }
}
