//! Digests: neighbours compare what they have, when they meet and then twice a minute, and pull what they
//! miss. A partition that has healed catches up this way, and a newcomer that wants it gets what was said before it
//! came.
//!
//! The side that made the offer sends DIGEST: a window of time, the number of messages in it and a hash over their
//! ids. The other side says nothing if its own are the same. Else it lists the latest of its ids, and each side pulls what
//! it misses. If the list does not reach back to the start of the window, the older part is compared a second later.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::{Digest, MAX_DIGEST};

use super::cache::{self, Cache, Shared, Span};
use super::order::Since;
use super::{Output, is_current, send};
use crate::map::Map;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, Short, ms};

/// Between two comparisons.
pub(super) const INTERVAL: Duration = Duration::from_secs(30);

/// Time between two comparisons while many new authors speak. They push older messages out of the cache sooner.
const CROWDED: Duration = Duration::from_secs(10);

/// Younger messages may still be on their way, even without overload.
const FRESH_MS: u64 = 2000;

/// After the first comparison of a link, for what was too young then.
const AGAIN: Duration = Duration::from_secs(3);

/// Comparisons of one neighbour are answered no faster.
const SPACING: Duration = Duration::from_secs(1);

/// The comparisons of one link.
#[derive(Debug, Default)]
struct Compared {
    /// When we compare next. Only the side that made the offer does.
    due: Option<Short>,
    /// The window that we asked about, or are about to ask about. Empty once it is answered.
    asked: Span,
    /// The window of the question before, if that is unanswered. On a slow link, its answer arrives after the next question.
    asked_before: Span,
    /// It is the older part of a window whose later part was compared.
    is_older_part: bool,
    answered: Option<Short>,
}

/// What a digest calls for.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Called {
    /// Nothing.
    Nothing,
    /// The neighbour has answered our question. Both lists cover the same window of time.
    Level {
        ours: Vec<MessageId>,
        theirs: Vec<MessageId>,
    },
    /// It answers what we have not asked.
    Penalty,
}

/// The comparisons with all neighbours.
#[derive(Debug)]
pub(super) struct Digests {
    /// When we started, in milliseconds since 1970.
    started_ms: u64,
    /// How much from before the start is wanted.
    history: Duration,
    links: Map<LinkId, Compared>,
}

impl Digests {
    pub(super) fn new(started_ms: u64, history: Duration) -> Self {
        Self {
            started_ms,
            history,
            links: Map::default(),
        }
    }

    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "comparisons");
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let due = self.links.values().filter_map(|link| link.due);
        due.min().map(Mono::from)
    }

    /// The window that matters to us: not before we came, or as much earlier as the application wants.
    fn span(&self, now: Now, delay: Duration) -> Span {
        let wall = now.wall_ms;
        let kept = wall.saturating_sub(ms(cache::AGE));
        let wanted = Since::new(now, self.started_ms, self.history).history_ms;
        let fresh = FRESH_MS.max(ms(delay));
        (kept.max(wanted), wall.saturating_sub(fresh))
    }

    /// A mesh link is up.
    pub(super) fn add_link(&mut self, now: Mono, neighbors: &Neighbors, id: LinkId) {
        let offered = neighbors.get(id).is_some_and(|link| link.offered);
        let compared = Compared {
            due: offered.then_some(now.into()),
            ..Compared::default()
        };
        self.links.insert(id, compared);
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Asks the neighbours whose turn it is.
    pub(super) fn on_timeout(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        cache: &mut Cache,
        (is_crowded, is_busy, delay): (bool, bool, Duration),
        out: &mut Vec<Output>,
    ) {
        let now = clocks.mono;
        let is_due = |link: &Compared| link.due.is_some_and(|due| Mono::from(due) <= now);
        if !self.links.values().any(is_due) {
            return;
        }
        cache.expire(now);
        let whole = self.span(clocks, delay);
        for (id, link) in self.links.iter_mut() {
            if !is_due(link) {
                continue;
            }
            let up = neighbors.get(*id).and_then(|link| link.up_since());
            let young = up.is_some_and(|up| now < up + AGAIN);
            let pause = match (young, is_crowded) {
                (true, _) => AGAIN,
                (false, true) => CROWDED,
                (false, false) => INTERVAL,
            };
            link.due = Some((now + pause).into());
            if !std::mem::take(&mut link.is_older_part) {
                // Two members of a busy room never keep the same oldest messages.
                let recent = (is_busy && !is_crowded && !young).then(|| cache.whole_from_ms());
                link.asked_before = link.asked;
                link.asked = (recent.flatten().unwrap_or(0).max(whole.0), whole.1);
            }
            let (from_ms, to_ms) = link.asked;
            let shared = cache.shared(is_current(neighbors, *id));
            let (count, xor_hash) = shared.summary(link.asked);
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

    /// A neighbour asks what we have, or answers.
    pub(super) fn on_digest(
        &mut self,
        now: Mono,
        cache: Shared<'_>,
        id: LinkId,
        digest: Digest,
        out: &mut Vec<Output>,
    ) -> Called {
        let span = (digest.from_ms, digest.to_ms);
        let Some(link) = self.links.get_mut(&id) else {
            return Called::Nothing;
        };
        if digest.reply {
            let fits = |(start, end): Span| {
                start < end && span.1 == end && (start..=end).contains(&span.0)
            };
            let (start, end) = if !link.is_older_part && fits(link.asked) {
                std::mem::take(&mut link.asked)
            } else if fits(std::mem::take(&mut link.asked_before)) {
                // The present question covers the older part of that window.
                (0, 0)
            } else {
                return Called::Penalty;
            };
            let (part, ours) = cache.latest(span, MAX_DIGEST);
            if start < part.0 && part.0 < end {
                link.asked = (start, part.0);
                link.is_older_part = true;
                link.due = Some((now + SPACING).into());
            }
            return Called::Level {
                ours,
                theirs: digest.ids,
            };
        }
        let rested = link
            .answered
            .is_none_or(|last| now >= Mono::from(last) + SPACING);
        if !rested || cache.summary(span) == (digest.count, digest.xor_hash) {
            return Called::Nothing;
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
        Called::Nothing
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
            digests.on_digest(now, theirs.shared(true), link, question.clone(), &mut out),
            Called::Nothing
        );
        assert!(out.is_empty());
        // Of the neighbour's last minutes.
        let missed = message(1_000_000_000 - 5_000, 10);
        theirs.insert(Mono::ZERO, 1, None, &missed);
        digests.on_digest(now, theirs.shared(true), link, question, &mut out);
        let reply = digest(&mut out);
        let called = digests.on_digest(now, ours.shared(true), link, reply.clone(), &mut out);
        assert!(matches!(called, Called::Level { theirs, .. } if theirs == [missed.id]));
        let called = digests.on_digest(now, ours.shared(true), link, reply, &mut out);
        assert_eq!(called, Called::Penalty, "it was not asked again");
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
            digests.on_digest(now, cache.shared(true), link, reply, &mut out) == Called::Penalty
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
        while ours.shared(true).summary(everything) != theirs.shared(true).summary(everything) {
            assert!(now < Duration::from_secs(220), "a second for each part");
            let clocks = Now {
                mono: now,
                wall_ms: first + ms(now),
            };
            digests.on_timeout(clocks, &neighbors, &mut ours, AT_REST, &mut out);
            let question = digest(&mut out);
            digests.on_digest(now, theirs.shared(true), link, question, &mut out);
            let reply = digest(&mut out);
            let called = digests.on_digest(now, ours.shared(true), link, reply, &mut out);
            let Called::Level { theirs: listed, .. } = called else {
                panic!("{called:?}");
            };
            let missed = listed.iter().filter(|id| ours.get(id).is_none());
            for id in missed.copied().collect::<Vec<_>>() {
                ours.insert(now, 1, None, theirs.get(&id).unwrap().1);
            }
            now = digests.deadline().unwrap();
        }
    }
}
