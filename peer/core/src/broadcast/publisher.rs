//! Our own broadcasts that wait: for a first link, for our rate, or for room for their pieces.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;

use crate::message::Signed;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// Messages that wait.
const PENDING: usize = 64;

/// How long they wait for a link.
pub(crate) const PENDING_AGE: Duration = Duration::from_secs(10);

/// Between two looks whether there is room for pieces.
pub(crate) const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// A message that waits, with its pieces if it is a manifest.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) since: Mono,
    pub(super) message: Arc<Signed>,
    pub(super) chunks: Vec<Arc<[u8]>>,
}

/// Our own broadcasts in their order.
#[derive(Debug)]
pub(super) struct Publisher {
    pending: VecDeque<Pending>,
    rate: Rate,
    bucket: TokenBucket,
    /// There was no room for the first one. Look again then.
    look_again: Mono,
}

impl Publisher {
    pub(super) const fn new(rate: Rate) -> Self {
        Self {
            pending: VecDeque::new(),
            rate,
            bucket: TokenBucket::full(Mono::ZERO, rate),
            look_again: Mono::ZERO,
        }
    }

    /// Asserts the cap of its queue.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.pending.len() <= PENDING, "own broadcasts that wait");
    }

    /// When the first message may go out or is too old.
    pub(super) fn deadline(&self, has_link: bool) -> Option<Mono> {
        let first = self.pending.front()?;
        Some(if has_link {
            self.bucket.next(self.rate).max(self.look_again)
        } else {
            first.since + PENDING_AGE
        })
    }

    /// Queues a message. `false` if too many wait.
    pub(super) fn push(&mut self, now: Mono, message: Arc<Signed>, chunks: Vec<Arc<[u8]>>) -> bool {
        // Questions leave room for the application.
        let most = if message.is_question() {
            PENDING / 2
        } else {
            PENDING
        };
        let room = self.pending.len() < most;
        if room {
            self.pending.push_back(Pending {
                since: now,
                message,
                chunks,
            });
        }
        room
    }

    /// The next message that may go out, as there is a link. `has_room` says whether there is room for its pieces.
    pub(super) fn next(
        &mut self,
        now: Mono,
        has_room: impl FnOnce(&Pending) -> bool,
    ) -> Option<Pending> {
        let first = self.pending.front()?;
        if !self.bucket.has(now, self.rate) {
            return None;
        }
        if first.message.kind == Kind::Manifest && !has_room(first) {
            self.look_again = now + LOOK_AGAIN;
            return None;
        }
        self.bucket.take(now, self.rate);
        self.pending.pop_front()
    }

    /// The next message that has waited too long for a link.
    pub(super) fn next_expired(&mut self, now: Mono) -> Option<Arc<Signed>> {
        let first = self.pending.front()?;
        if now < first.since + PENDING_AGE {
            return None;
        }
        self.pending.pop_front().map(|pending| pending.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::message;

    fn push(publisher: &mut Publisher, at: u64) -> bool {
        publisher.push(Mono::ZERO, message(at, 10), Vec::new())
    }

    #[test]
    fn messages_wait_for_a_link_and_for_their_rate() {
        let mut publisher = Publisher::new(Rate::new(1.0, 2.0));
        for at in 0..3 {
            assert!(push(&mut publisher, at));
        }
        assert_eq!(publisher.deadline(false), Some(PENDING_AGE));
        let mut next = |now| publisher.next(now, |_| true).is_some();
        assert!(next(Mono::ZERO) && next(Mono::ZERO));
        assert!(!next(Mono::ZERO), "above the burst");
        let due = publisher.deadline(true).unwrap();
        assert!(due < PENDING_AGE && publisher.next_expired(due).is_none());
        assert!(publisher.next(due, |_| true).is_some());
        assert_eq!(publisher.deadline(true), None);
    }

    #[test]
    fn only_so_many_messages_wait_and_only_so_long_for_a_link() {
        let mut publisher = Publisher::new(Rate::new(1.0, 1.0));
        let taken = (0..100).filter(|at| push(&mut publisher, *at));
        assert_eq!(taken.count(), PENDING);
        let expired = std::iter::from_fn(|| publisher.next_expired(PENDING_AGE));
        assert_eq!(expired.count(), PENDING);
    }

    #[test]
    fn a_large_message_and_those_after_it_wait_for_room() {
        let mut publisher = Publisher::new(Rate::new(1.0, 9.0));
        let mut large = message(1, 10);
        Arc::get_mut(&mut large).unwrap().kind = Kind::Manifest;
        publisher.push(Mono::ZERO, large, vec![Arc::from([1])]);
        push(&mut publisher, 2);
        assert!(publisher.next(Mono::ZERO, |_| false).is_none());
        assert_eq!(publisher.deadline(true), Some(LOOK_AGAIN));
        let next = publisher.next(LOOK_AGAIN, |first| first.chunks.len() == 1);
        assert_eq!(next.unwrap().chunks.len(), 1);
        assert!(publisher.next(LOOK_AGAIN, |_| false).is_some());
    }
}
