//! Anti-entropy: neighbours compare their caches when their link comes up, twice a minute, and
//! after one of them has closed another link. Each pulls what it lacks.
//!
//! This resynchronises a room after a partition, and gives a newcomer the history that it asks for.
//!
//! The side that made the link's WebRTC offer sends DIGEST with a window of time, the number of
//! messages in it and a hash of their ids. The other side stays silent if its cache matches.
//! Otherwise it lists its latest ids, and each side pulls what it lacks. If the list does not reach
//! back to the start of the window, the older part is compared a second later.
//!
//! A member that has been disconnected or asleep does not wait for the other side. It sends a
//! digest along each new link at once, whose window covers the whole cache. So does a member that
//! has found a lost member again.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{Digest, MAX_DIGEST};

use super::cache::{self, Cache, Span};
use super::order::Cutoffs;
use super::{MAX_CLOCK_SKEW_MS, Output, send};
use crate::map::Map;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, Short, ms};

/// The usual time between two comparisons on one link.
pub(super) const DIGEST_INTERVAL: Duration = Duration::from_secs(30);

/// The time between two comparisons during a surge of new authors, whose messages evict others from
/// the cache sooner.
const SURGE_DIGEST_INTERVAL: Duration = Duration::from_secs(10);

/// Younger messages are not compared, because they may still be in flight even without overload.
const MIN_COMPARED_AGE_MS: u64 = 2000;

/// The time until a link's second comparison, which covers the messages that were too young for the
/// first.
const SECOND_DIGEST_DELAY: Duration = Duration::from_secs(3);

/// For this long after this peer has been disconnected or asleep, it sends a digest along each new
/// link at once.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

/// The shortest time between two of our replies to one neighbour.
const MIN_REPLY_INTERVAL: Duration = Duration::from_secs(1);

/// The state of the comparisons on one link.
#[derive(Debug, Default)]
struct Comparison {
    /// When we send the next digest. Only the side that offered the link sends them regularly.
    due: Option<Short>,
    /// The next digest covers the whole cache.
    is_catching_up: bool,
    /// The next digest includes the messages that may still be in flight.
    includes_young: bool,
    /// The window of our latest digest, or of the one that we are about to send. It is empty once
    /// the digest is answered.
    asked: Span,
    /// The window of the previous digest, if it is unanswered. On a slow link, its reply arrives
    /// after we have sent the next digest.
    asked_before: Span,
    /// `asked` is the remainder of a partly compared window, and has not been sent yet.
    is_older_part: bool,
    /// When we last replied to a digest from this neighbour.
    answered: Option<Short>,
    /// We have offered the messages that a slow clock has dated before this neighbour's start.
    has_offered_backdated: bool,
}

/// What the caller must do about a received digest.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DigestAction {
    /// Nothing.
    Nothing,
    /// Reconcile our list with the one in the neighbour's reply. Both cover the same window of
    /// time.
    Reconcile {
        ours: Vec<MessageId>,
        theirs: Vec<MessageId>,
    },
    /// Penalize the neighbour, whose reply matches no request of ours.
    Penalize,
}

/// The comparisons with all neighbours.
#[derive(Debug)]
pub(super) struct Digests {
    /// When we started, in milliseconds since 1970.
    started_ms: u64,
    /// How far before our start the application wants messages.
    history: Duration,
    links: Map<LinkId, Comparison>,
    /// Until this time, a digest of the whole cache is sent along each new link at once.
    catches_up_until: Mono,
    /// When the latest comparison that follows the closing of a link was or is due.
    compares_after_loss_at: Mono,
}

impl Digests {
    pub(super) fn new(started_ms: u64, history: Duration) -> Self {
        Self {
            started_ms,
            history,
            links: Map::default(),
            catches_up_until: Mono::ZERO,
            compares_after_loss_at: Mono::ZERO,
        }
    }

    /// Asserts that every comparison belongs to an existing link.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "comparisons");
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let due = self.links.values().filter_map(|link| link.due);
        due.min().map(Mono::from)
    }

    /// The earliest timestamp of a message that our application wants.
    pub(super) fn wanted_from_ms(&self, now: Now) -> u64 {
        Cutoffs::new(now, self.started_ms, self.history).history_ms
    }

    /// The window of time to compare. It leaves out messages that have expired, that precede the
    /// wanted history, or that may still be in flight, which can take up to `delay`.
    ///
    /// Authors date their messages by their own clocks, so the start of the wanted history is taken
    /// from the slowest clock among the neighbours.
    fn span(&self, now: Now, neighbors: &Neighbors, delay: Duration) -> Span {
        let wall = now.wall_ms;
        let kept = wall.saturating_sub(ms(cache::MAX_AGE));
        let wanted = self.wanted_from_ms(now);
        let fresh = MIN_COMPARED_AGE_MS.max(ms(delay));
        let ahead_ms = neighbors.clock_offsets().fold(0, i64::max).unsigned_abs();
        (
            kept.max(wanted.saturating_sub(ahead_ms)),
            wall.saturating_sub(fresh),
        )
    }

    /// Registers a new mesh link, and schedules its first comparison if we offered it.
    pub(super) fn add_link(&mut self, now: Mono, neighbors: &Neighbors, id: LinkId) {
        let offered = neighbors.get(id).is_some_and(|link| link.offered);
        let is_catching_up = now < self.catches_up_until;
        let comparison = Comparison {
            due: (offered || is_catching_up).then_some(now.into()),
            is_catching_up,
            ..Comparison::default()
        };
        self.links.insert(id, comparison);
    }

    /// Records that the backdated messages are offered along this link. Returns whether that is the
    /// first time.
    pub(super) fn note_backdated_offer(&mut self, id: LinkId) -> bool {
        let link = self.links.get_mut(&id);
        link.is_some_and(|link| !std::mem::replace(&mut link.has_offered_backdated, true))
    }

    /// Starts catching up, because this peer has been out of touch with its room or a part of it.
    pub(super) fn expect_missed(&mut self, now: Mono) {
        self.catches_up_until = now + CATCH_UP_TIME;
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Schedules a comparison on every other link, because this one is closing. A message that is
    /// in flight on it will be lost, but the other neighbours assume that we have it. It needs
    /// `delay` to reach them.
    pub(super) fn compare_without(&mut self, now: Mono, link: LinkId, delay: Duration) {
        if self.links.remove(&link).is_none() || now < self.compares_after_loss_at {
            return;
        }
        // The replies on a slow link must not fall behind by more than one digest.
        let earliest = self.compares_after_loss_at + SECOND_DIGEST_DELAY;
        let soon = earliest.max(now + delay.max(MIN_REPLY_INTERVAL));
        self.compares_after_loss_at = soon;
        for other in self.links.values_mut() {
            other.due = Some(other.due.map_or(soon, |due| soon.min(due.into())).into());
            other.includes_young = true;
        }
    }

    /// Sends the digests that are due.
    ///
    /// `has_surge` says that unusually many new authors have appeared, and `is_busy` that the room
    /// has a high rate of broadcasts. `delay` is how long a broadcast may currently be in flight.
    pub(super) fn on_timeout(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        cache: &mut Cache,
        (has_surge, is_busy, delay): (bool, bool, Duration),
        out: &mut Vec<Output>,
    ) {
        let now = clocks.mono;
        let is_due = |link: &Comparison| link.due.is_some_and(|due| Mono::from(due) <= now);
        if !self.links.values().any(is_due) {
            return;
        }
        cache.expire(now);
        let whole = self.span(clocks, neighbors, delay);
        for (id, link) in self.links.iter_mut() {
            if !is_due(link) {
                continue;
            }
            let up = neighbors.get(*id).and_then(|link| link.up_since());
            let young = up.is_some_and(|up| now < up + SECOND_DIGEST_DELAY);
            let interval = match (young, has_surge) {
                (true, _) => SECOND_DIGEST_DELAY,
                (false, true) => SURGE_DIGEST_INTERVAL,
                (false, false) => DIGEST_INTERVAL,
            };
            let offered = neighbors.get(*id).is_some_and(|link| link.offered);
            link.due = offered.then_some((now + interval).into());
            if !std::mem::take(&mut link.is_older_part) {
                // In a busy room, two caches never agree on their oldest messages, so compare only
                // the newer half.
                let recent = (is_busy && !has_surge && !young).then(|| cache.comparable_from_ms());
                link.asked_before = link.asked;
                // The latest messages of a neighbour whose clock is ahead lie in our future.
                let behind_ms = neighbors.clock_offset_to(*id).min(0).unsigned_abs();
                let from_ms = recent.flatten().unwrap_or(0).max(whole.0);
                let includes_young = std::mem::take(&mut link.includes_young);
                let (from_ms, to_ms) = match std::mem::take(&mut link.is_catching_up) {
                    // A distant author's wrong clock may date a missed message before our start, or
                    // in our future.
                    true => (
                        clocks.wall_ms.saturating_sub(ms(cache::MAX_AGE)),
                        clocks.wall_ms.saturating_add(MAX_CLOCK_SKEW_MS),
                    ),
                    false if includes_young && !is_busy => (from_ms, clocks.wall_ms),
                    false => (from_ms, whole.1),
                };
                link.asked = (from_ms, to_ms.saturating_add(behind_ms));
            }
            let (from_ms, to_ms) = link.asked;
            let (count, xor_hash) = cache.fingerprint(link.asked);
            let digest = Digest {
                from_ms,
                to_ms,
                count,
                xor_hash,
                reply: false,
                ids: Vec::new(),
            };
            out.push(send(*id, digest));
        }
    }

    /// Handles a neighbour's digest, or its reply to ours.
    pub(super) fn on_digest(
        &mut self,
        now: Mono,
        cache: &Cache,
        id: LinkId,
        digest: Digest,
        out: &mut Vec<Output>,
    ) -> DigestAction {
        let span = (digest.from_ms, digest.to_ms);
        let Some(link) = self.links.get_mut(&id) else {
            return DigestAction::Nothing;
        };
        if digest.reply {
            // A reply must end where our window ends, but may cover only its newer part.
            let fits = |(start, end): Span| {
                start < end && span.1 == end && (start..=end).contains(&span.0)
            };
            let (start, end) = if !link.is_older_part && fits(link.asked) {
                std::mem::take(&mut link.asked)
            } else if fits(std::mem::take(&mut link.asked_before)) {
                // Our newer digest covers the older part of that window.
                (0, 0)
            } else {
                return DigestAction::Penalize;
            };
            let (part, ours) = cache.latest(span, MAX_DIGEST);
            // The lists do not reach back to the start of the window, so compare the rest next.
            if start < part.0 && part.0 < end {
                link.asked = (start, part.0);
                link.is_older_part = true;
                link.due = Some((now + MIN_REPLY_INTERVAL).into());
            }
            return DigestAction::Reconcile {
                ours,
                theirs: digest.ids,
            };
        }
        let may_reply = link
            .answered
            .is_none_or(|last| now >= Mono::from(last) + MIN_REPLY_INTERVAL);
        if !may_reply || cache.fingerprint(span) == (digest.count, digest.xor_hash) {
            return DigestAction::Nothing;
        }
        link.answered = Some(now.into());
        let ((from_ms, _), ids) = cache.latest(span, MAX_DIGEST);
        let reply = Digest {
            from_ms,
            reply: true,
            ids,
            ..digest
        };
        out.push(send(id, reply));
        DigestAction::Nothing
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::wire::frame::Frame;
    use rand::SeedableRng;

    use super::*;
    use crate::random::Random;
    use crate::testing::{link_up, message, neighbors};

    const AT_REST: (bool, bool, Duration) = (false, false, Duration::ZERO);

    fn digest(out: &mut Vec<Output>) -> Digest {
        match out.pop() {
            Some(Output::Send {
                frame: Frame::Digest(digest),
                ..
            }) => digest,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn equal_neighbours_say_nothing_and_different_ones_list_their_ids() {
        let mut rng = Random::seed_from_u64(1);
        let (mut neighbors, mut out) = (neighbors(6), Vec::new());
        let link = link_up(&mut neighbors, &mut rng, 1, 2);
        let mut digests = Digests::new(1_000_000_000, Duration::from_secs(600));
        digests.add_link(Mono::ZERO, &neighbors, link);
        let (mut ours, mut theirs) = (Cache::new(), Cache::new());
        let now = Duration::from_secs(10);
        let clocks = Now {
            mono: now,
            wall_ms: 1_000_010_000,
        };
        digests.on_timeout(clocks, &neighbors, &mut ours, AT_REST, &mut out);
        let question = digest(&mut out);
        assert_eq!(
            digests.on_digest(now, &theirs, link, question.clone(), &mut out),
            DigestAction::Nothing
        );
        assert!(out.is_empty());
        // Only the neighbour has this message from before our start.
        let missed = message(1_000_000_000 - 5_000, 10);
        theirs.insert(Mono::ZERO, 1, None, &missed);
        digests.on_digest(now, &theirs, link, question, &mut out);
        let reply = digest(&mut out);
        let action = digests.on_digest(now, &ours, link, reply.clone(), &mut out);
        assert!(matches!(action, DigestAction::Reconcile { theirs, .. } if theirs == [missed.id]));
        let action = digests.on_digest(now, &ours, link, reply, &mut out);
        assert_eq!(action, DigestAction::Penalize, "it was not asked again");
    }

    #[test]
    fn a_member_that_closes_a_link_compares_its_latest_messages_with_all_neighbours() {
        let mut rng = Random::seed_from_u64(1);
        let (mut neighbors, mut out) = (neighbors(6), Vec::new());
        let mut digests = Digests::new(1_000_000_000, Duration::ZERO);
        let links = [1, 2, 3].map(|number| link_up(&mut neighbors, &mut rng, number, 2));
        for link in links {
            digests.add_link(Mono::ZERO, &neighbors, link);
        }
        let now = Duration::from_secs(10);
        let clocks = Now {
            mono: now,
            wall_ms: 1_000_010_000,
        };
        digests.on_timeout(clocks, &neighbors, &mut Cache::new(), AT_REST, &mut out);
        assert_eq!(digests.deadline(), Some(now + DIGEST_INTERVAL));
        digests.compare_without(now, links[0], Duration::ZERO);
        assert_eq!(digests.deadline(), Some(now + MIN_REPLY_INTERVAL));
        out.clear();
        let later = Now {
            mono: now + MIN_REPLY_INTERVAL,
            wall_ms: 1_000_011_000,
        };
        digests.on_timeout(later, &neighbors, &mut Cache::new(), AT_REST, &mut out);
        assert_eq!(out.len(), 2);
        assert_eq!(digest(&mut out).to_ms, later.wall_ms);
    }

    #[test]
    fn an_answer_may_arrive_after_the_next_question() {
        let (mut neighbors, mut out, mut cache) = (neighbors(6), Vec::new(), Cache::new());
        let link = link_up(&mut neighbors, &mut Random::seed_from_u64(1), 1, 2);
        let mut digests = Digests::new(0, Duration::ZERO);
        digests.add_link(Mono::ZERO, &neighbors, link);
        let [first, second] = [(); 2].map(|()| {
            let mono = digests.deadline().unwrap();
            let wall_ms = 1_000_000_000 + ms(mono);
            digests.on_timeout(
                Now { mono, wall_ms },
                &neighbors,
                &mut cache,
                AT_REST,
                &mut out,
            );
            Digest {
                reply: true,
                ..digest(&mut out)
            }
        });
        let penalties = [first.clone(), first, second].map(|reply| {
            let now = Duration::from_secs(7);
            digests.on_digest(now, &cache, link, reply, &mut out) == DigestAction::Penalize
        });
        assert_eq!(penalties, [false, true, false]);
    }

    #[test]
    fn neighbours_compare_everything_they_keep_however_much_it_is() {
        let mut rng = Random::seed_from_u64(2);
        let (mut neighbors, mut out) = (neighbors(6), Vec::new());
        let link = link_up(&mut neighbors, &mut rng, 1, 2);
        let mut digests = Digests::new(0, Duration::ZERO);
        digests.add_link(Mono::ZERO, &neighbors, link);
        let (mut ours, mut theirs) = (Cache::new(), Cache::new());
        let first = 1_000_000_000;
        let all: Vec<_> = (0..2000).map(|at| message(first + at * 100, 10)).collect();
        for (at, message) in all.iter().enumerate() {
            theirs.insert(Mono::ZERO, 1, None, message);
            if at % 500 != 7 {
                ours.insert(Mono::ZERO, 1, None, message);
            }
        }
        let mut now = Duration::from_secs(210);
        let everything = (0, u64::MAX);
        while ours.fingerprint(everything) != theirs.fingerprint(everything) {
            assert!(now < Duration::from_secs(220), "a second for each part");
            let clocks = Now {
                mono: now,
                wall_ms: first + ms(now),
            };
            digests.on_timeout(clocks, &neighbors, &mut ours, AT_REST, &mut out);
            let question = digest(&mut out);
            digests.on_digest(now, &theirs, link, question, &mut out);
            let reply = digest(&mut out);
            let action = digests.on_digest(now, &ours, link, reply, &mut out);
            let DigestAction::Reconcile { theirs: listed, .. } = action else {
                panic!("{action:?}");
            };
            let missed = listed.iter().filter(|id| ours.get(id).is_none());
            for id in missed.copied().collect::<Vec<_>>() {
                ours.insert(now, 1, None, theirs.get(&id).unwrap().1);
            }
            now = digests.deadline().unwrap();
        }
    }
}
