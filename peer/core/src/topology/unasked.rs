//! Limits the WebRTC offers that neighbours relay to us although we have not asked for them.
//!
//! A member normally asks for offers with a *walk*, which is a request that travels through the
//! mesh. An *unasked* offer is legitimate when other members rewire their links in a *split* or a
//! *flip*, and send one of their neighbours to us.
//!
//! An attacker can invent such offers, and each one that we answer occupies a connection until it
//! fails. So there is a cap for each neighbour, and a total cap of half of the links that we could
//! accept. If a neighbour's offers are *fruitless*, which means that they lead to no link, we
//! refuse them for longer and longer.

use std::time::Duration;

use easypeers_proto::{MessageId, PeerId};

use crate::back_off::BackOff;
use crate::budget::UNASKED;
use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::time::{Mono, Short};

/// How long a neighbour's offers are refused after each consecutive failure. The first two failures
/// cause no pause, because NATs make honest offers fail too.
const BACKOFF_AFTER_FAILURES: [Duration; 5] = [
    Duration::ZERO,
    Duration::ZERO,
    Duration::from_secs(15),
    Duration::from_secs(60),
    Duration::from_secs(240),
];

/// An answer is forgotten after this long if the driver has not reported its outcome. Connection
/// attempts take 90 s at most.
const ANSWER_LIFETIME: Duration = Duration::from_secs(100);

/// An offer that we answer.
#[derive(Debug)]
struct Answer {
    /// The id of the exchange. A member that starts a split uses the same id for every neighbour
    /// that it sends to us.
    id: MessageId,
    peer: PeerId,
    /// The neighbour that relayed the offer.
    link: LinkId,
    since: Short,
}

/// The unasked offers that we answer.
#[derive(Debug, Default)]
pub(super) struct Unasked {
    /// The answers whose connection has neither come up nor failed yet, oldest first.
    answers: Vec<Answer>,
    /// Neighbours whose offers led to no links.
    fruitless: Map<LinkId, BackOff>,
}

impl Unasked {
    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.fruitless.keys()), "fruitless offers");
        for answer in &self.answers {
            assert!(
                self.pending_from(answer.link) <= UNASKED.per_link,
                "unasked offers"
            );
        }
    }

    fn pending_from(&self, link: LinkId) -> usize {
        let pending_from = self.answers.iter().filter(|answer| answer.link == link);
        pending_from.count()
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.fruitless.remove(&link);
    }

    /// Whether this neighbour's offers are refused for now, because the last ones led to no link.
    pub(super) fn is_pausing(&self, now: Mono, link: LinkId) -> bool {
        let fruitless = self.fruitless.get(&link);
        fruitless.is_some_and(|fruitless| fruitless.is_pausing(now))
    }

    /// Records that an offer which this neighbour relayed has led to no link.
    pub(super) fn note_fruitless(&mut self, now: Mono, link: LinkId) {
        let mut fruitless = self.fruitless.get(&link).copied().unwrap_or_default();
        fruitless.note_failure(now, &BACKOFF_AFTER_FAILURES);
        self.fruitless.insert(link, fruitless);
    }

    /// Whether another offer of this neighbour may be answered when `acceptable` more links could
    /// be accepted.
    pub(super) fn has_room(&mut self, now: Mono, link: LinkId, acceptable: usize) -> bool {
        self.answers
            .retain(|answer| now < Mono::from(answer.since) + ANSWER_LIFETIME);
        self.answers.len() < acceptable.div_ceil(2) && self.pending_from(link) < UNASKED.per_link
    }

    /// Records that we are answering an offer which this neighbour has relayed.
    pub(super) fn answer(&mut self, now: Mono, id: MessageId, peer: PeerId, link: LinkId) {
        self.answers.reserve_exact(1);
        self.answers.push(Answer {
            id,
            peer,
            link,
            since: now.into(),
        });
    }

    /// Removes the oldest answer of a failed exchange. Returns the neighbour that relayed its
    /// offer.
    pub(super) fn fail(&mut self, id: MessageId) -> Option<LinkId> {
        let at = self.answers.iter().position(|answer| answer.id == id)?;
        let link = self.answers.remove(at).link;
        self.answers.shrink_to_fit();
        Some(link)
    }

    /// Removes the answers to `peer`, whose link is up, and resets the backoff of the neighbours
    /// that relayed its offers.
    pub(super) fn settle(&mut self, peer: PeerId) {
        self.answers.retain(|answer| {
            if answer.peer == peer {
                self.fruitless.remove(&answer.link);
            }
            answer.peer != peer
        });
        // The list is usually empty, so free its memory.
        self.answers.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIAR: LinkId = LinkId(1);
    const HONEST: LinkId = LinkId(2);

    #[test]
    fn a_neighbour_has_a_share_of_the_places_and_half_of_them_are_for_others() {
        let mut unasked = Unasked::default();
        let answer = |unasked: &mut Unasked, link, byte| {
            let (id, peer) = (MessageId::new([byte; 20]), PeerId::new([byte; 20]));
            unasked.answer(Mono::ZERO, id, peer, link);
        };
        assert!(!unasked.has_room(Mono::ZERO, LIAR, 0));
        for byte in 0..2 {
            assert!(unasked.has_room(Mono::ZERO, LIAR, 8));
            answer(&mut unasked, LIAR, byte);
        }
        assert!(!unasked.has_room(Mono::ZERO, LIAR, 8));
        assert!(unasked.has_room(Mono::ZERO, HONEST, 8));
        assert!(
            !unasked.has_room(Mono::ZERO, HONEST, 4),
            "the others are kept"
        );
        assert_eq!(unasked.fail(MessageId::new([1; 20])), Some(LIAR));
        assert_eq!(unasked.fail(MessageId::new([1; 20])), None, "once");
        unasked.settle(PeerId::new([0; 20]));
        assert!(unasked.has_room(Mono::ZERO, LIAR, 1));
    }

    #[test]
    fn an_answer_that_nobody_tells_of_is_forgotten() {
        let mut unasked = Unasked::default();
        for byte in 0..2 {
            let (id, peer) = (MessageId::new([byte; 20]), PeerId::new([byte; 20]));
            let now = ANSWER_LIFETIME * u32::from(byte);
            assert!(unasked.has_room(now, LIAR, 2), "{byte}");
            unasked.answer(now, id, peer, LIAR);
        }
        assert_eq!(unasked.answers.len(), 1);
    }
}
