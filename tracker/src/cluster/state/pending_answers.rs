//! Remembers WebRTC offers that have crossed between the nodes of a cluster, until they are
//! answered or time out.
//!
//! The offering node uses this table to find the connection that gets an answer. The answering node
//! uses it to find the node to which the answer goes.

use std::collections::{HashMap, VecDeque};

use crate::core::solicited::ANSWER_TIMEOUT_MS;

/// The maximum number of entries, beyond which the oldest are dropped. A node has at most 375,000
/// if 100,000 clients each announce 5 offers every 120 s, and three quarters of those go to other
/// nodes.
const MAX_ENTRIES: usize = 1 << 20;

/// Maps the hash of each unanswered offer to the destination of its answer.
#[derive(Debug)]
pub(crate) struct PendingAnswers<T> {
    /// The value, when it was added, and how often it may be taken.
    entries: HashMap<u64, (T, u64, u32)>,
    /// Each key with the time at which it was added, oldest first. A key that was added twice is in
    /// here twice.
    order: VecDeque<(u64, u64)>,
}

impl<T: Copy + PartialEq> PendingAnswers<T> {
    pub(crate) fn new() -> Self {
        Self {
            entries: HashMap::new(),
            order: VecDeque::new(),
        }
    }

    /// Adds a key. If the key exists with another value, that value is replaced. If it exists with
    /// the same value, it can be taken one more time.
    pub(crate) fn insert(&mut self, key: u64, value: T, now_ms: u64) {
        self.expire(now_ms);
        if self.order.len() >= MAX_ENTRIES {
            self.drop_oldest();
        }
        let entry = self.entries.entry(key).or_insert((value, now_ms, 0));
        if entry.0 != value {
            *entry = (value, now_ms, 0);
        }
        entry.1 = now_ms;
        entry.2 += 1;
        self.order.push_back((key, now_ms));
    }

    /// Returns the value of a key, and forgets the key once it has been taken as often as it was
    /// added.
    pub(crate) fn take(&mut self, key: u64, now_ms: u64) -> Option<T> {
        self.expire(now_ms);
        let (value, _, times) = self.entries.get_mut(&key)?;
        let value = *value;
        *times -= 1;
        if *times == 0 {
            self.entries.remove(&key);
        }
        Some(value)
    }

    /// Whether no answer is expected.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        while let Some(&(_, at)) = self.order.front() {
            if at + ANSWER_TIMEOUT_MS >= now_ms {
                break;
            }
            self.drop_oldest();
        }
        if self.order.is_empty() && self.order.capacity() > 0 {
            self.order = VecDeque::new();
            self.entries = HashMap::new();
        }
    }

    fn drop_oldest(&mut self) {
        let Some((key, at)) = self.order.pop_front() else {
            return;
        };
        // If the key has been added again since, it stays until that later time expires.
        if self.entries.get(&key).is_some_and(|entry| entry.1 <= at) {
            self.entries.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_put_in_is_taken_once_and_in_time() {
        let mut pending_answers = PendingAnswers::new();
        pending_answers.insert(1, 'a', 0);
        pending_answers.insert(2, 'b', 10);
        assert_eq!(pending_answers.take(1, 20), Some('a'));
        assert_eq!(pending_answers.take(1, 20), None);
        assert_eq!(pending_answers.take(2, 11 + ANSWER_TIMEOUT_MS), None);
        assert!(pending_answers.is_empty());
        assert_eq!(pending_answers.order.capacity(), 0);
    }

    #[test]
    fn the_same_twice_is_taken_twice_and_another_value_replaces() {
        let mut pending_answers = PendingAnswers::new();
        pending_answers.insert(1, 'a', 0);
        pending_answers.insert(1, 'a', 5);
        assert_eq!(pending_answers.take(1, 6), Some('a'));
        pending_answers.insert(1, 'b', 7);
        assert_eq!(pending_answers.take(1, 8), Some('b'));
        assert_eq!(pending_answers.take(1, 8), None);
    }

    #[test]
    fn what_is_put_in_again_lives_on() {
        let mut pending_answers = PendingAnswers::new();
        pending_answers.insert(1, 'a', 0);
        pending_answers.insert(1, 'a', 1000);
        assert_eq!(pending_answers.take(1, 500 + ANSWER_TIMEOUT_MS), Some('a'));
    }

    #[test]
    fn it_is_bounded() {
        let mut pending_answers = PendingAnswers::new();
        for key in 0..MAX_ENTRIES as u64 + 10 {
            pending_answers.insert(key, (), 0);
        }
        assert_eq!(pending_answers.entries.len(), MAX_ENTRIES);
        assert_eq!(pending_answers.take(9, 0), None);
        assert_eq!(pending_answers.take(10, 0), Some(()));
    }
}
