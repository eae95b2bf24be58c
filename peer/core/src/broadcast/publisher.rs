//! Queues our own broadcasts until the rate limit allows them and their pieces fit into memory.
//!
//! A message that has a number in a log is never dropped, because it would leave a gap.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::message::Signed;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// From this many messages on, the queue is full for lookups and bridged messages. The application
/// adds only one at a time.
const MAX_PENDING: usize = 64;

/// How often we check whether a blocked large message fits into memory.
pub(crate) const MEMORY_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A queued message, with its pieces if it is a manifest.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) since: Mono,
    pub(super) message: Arc<Signed>,
    pub(super) chunks: Vec<Arc<[u8]>>,
}

/// The queue of our unsent broadcasts, oldest first.
#[derive(Debug)]
pub(crate) struct Publisher {
    pending: VecDeque<Pending>,
    rate: Rate,
    bucket: TokenBucket,
    /// When to try again, after the first message did not fit into memory.
    retry_at: Mono,
}

impl Publisher {
    pub(super) const fn new(rate: Rate) -> Self {
        Self {
            pending: VecDeque::new(),
            rate,
            bucket: TokenBucket::full(Mono::ZERO, rate),
            retry_at: Mono::ZERO,
        }
    }

    /// When the first message may be sent.
    pub(super) fn deadline(&self) -> Option<Mono> {
        (!self.pending.is_empty()).then(|| self.bucket.next(self.rate).max(self.retry_at))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.pending.len() >= MAX_PENDING
    }

    /// Queues a message. Our search for another member is dropped once the queue is half full.
    pub(super) fn push(&mut self, since: Mono, message: Arc<Signed>, chunks: Vec<Arc<[u8]>>) {
        if !message.is_question() || self.pending.len() < MAX_PENDING / 2 {
            self.pending.push_back(Pending {
                since,
                message,
                chunks,
            });
        }
    }

    /// Takes the first message if the rate limit allows it and, for a manifest, there is space for
    /// its pieces. Without a link, a message costs nobody anything, so the rate does not apply.
    pub(super) fn next(
        &mut self,
        now: Mono,
        has_link: bool,
        has_space: impl FnOnce(&Pending) -> bool,
    ) -> Option<Pending> {
        let first = self.pending.front()?;
        if has_link && !self.bucket.has(now, self.rate) {
            return None;
        }
        if first.message.is_manifest() && !has_space(first) {
            self.retry_at = now + MEMORY_RETRY_INTERVAL;
            return None;
        }
        if has_link {
            self.bucket.take(now, self.rate);
        }
        self.pending.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::message;

    #[test]
    fn messages_wait_for_their_rate_while_there_is_a_link() {
        let mut publisher = Publisher::new(Rate::new(1.0, 2.0));
        for number in 1..=5 {
            publisher.push(Mono::ZERO, message(number, 10), Vec::new());
        }
        let mut next = |seconds, has_link| {
            let pending = publisher.next(Mono::from_secs(seconds), has_link, |_| true);
            pending.map(|pending| pending.message.sequence)
        };
        let sent = [
            next(0, true),
            next(0, true),
            next(0, true),
            next(1, true),
            next(1, false),
        ];
        assert_eq!(sent, [Some(1), Some(2), None, Some(3), Some(4)]);
    }
}
