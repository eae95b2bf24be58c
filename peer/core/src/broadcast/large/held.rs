//! Stores large broadcasts by id.
//!
//! A large broadcast is fetched in pieces, and is *complete* once we have all of them. Most stored
//! messages are complete, and are kept only for neighbours (*readers*) that may still fetch them.
//! The incomplete messages have their own map, so that handling a piece scans a few messages and
//! not thousands.

use easypeers_proto::MessageId;

use super::message::{COMPLETE_MESSAGE_TTL, LargeMessage};
use crate::map::Map;
use crate::time::Mono;

/// The messages are boxed, because an insertion moves other entries, of which there may be a
/// thousand.
type Messages = Map<MessageId, Box<LargeMessage>>;

#[derive(Debug, Default)]
pub(super) struct Held {
    /// The messages that lack at least one piece.
    pub(super) incomplete: Messages,
    pub(super) complete: Messages,
    complete_bytes: usize,
    /// No complete message expires before this time.
    complete_due: Mono,
}

impl Held {
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(self.incomplete.values().all(|held| !held.is_complete()));
        assert!(self.complete.values().all(|held| held.is_complete()));
        let bytes: usize = self.complete.values().map(|held| held.size).sum();
        assert_eq!(self.complete_bytes, bytes, "bytes of whole messages");
        let mut due = self.complete.values().map(|held| held.deadline());
        assert!(due.all(|due| self.complete_due <= due), "deadlines");
    }

    pub(super) fn get(&self, id: &MessageId) -> Option<&LargeMessage> {
        let held = self.incomplete.get(id).or_else(|| self.complete.get(id));
        held.map(|held| &**held)
    }

    pub(super) fn get_mut(&mut self, id: &MessageId) -> Option<&mut LargeMessage> {
        let incomplete = self.incomplete.get_mut(id);
        let held = incomplete.or_else(|| self.complete.get_mut(id));
        held.map(|held| &mut **held)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&MessageId, &LargeMessage)> {
        let all = self.incomplete.iter().chain(self.complete.iter());
        all.map(|(id, held)| (id, &**held))
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &LargeMessage> {
        self.iter().map(|(_, held)| held)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut LargeMessage> {
        let complete = self.complete.values_mut();
        self.incomplete
            .values_mut()
            .chain(complete)
            .map(|held| &mut **held)
    }

    /// The bytes that all messages count against the memory budget.
    pub(super) fn bytes(&self, now: Mono) -> usize {
        let incomplete = self.incomplete.values().map(|held| held.bytes(now));
        self.complete_bytes.saturating_add(incomplete.sum())
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let incomplete = self.incomplete.values().map(|held| held.deadline());
        let complete = (!self.complete.is_empty()).then_some(self.complete_due);
        incomplete.chain(complete).min()
    }

    /// Adds a message, replacing any with the same id.
    pub(super) fn insert(&mut self, id: MessageId, held: Box<LargeMessage>) {
        self.remove(&id);
        if held.is_complete() {
            for other in self
                .complete
                .values_mut()
                .take_while(|_| !held.message.is_ordered())
            {
                other.is_replaced |= held.message.replaces(&other.message);
            }
            self.complete_bytes = self.complete_bytes.saturating_add(held.size);
            self.complete.insert(id, held);
        } else {
            self.incomplete.insert(id, held);
        }
    }

    pub(super) fn remove(&mut self, id: &MessageId) -> Option<Box<LargeMessage>> {
        self.incomplete.remove(id).or_else(|| {
            let held = self.complete.remove(id)?;
            self.complete_bytes = self.complete_bytes.saturating_sub(held.size);
            Some(held)
        })
    }

    /// Moves a message to `complete` after its last piece has arrived.
    pub(super) fn finish(&mut self, id: &MessageId) {
        if let Some(held) = self.incomplete.remove(id) {
            self.insert(*id, held);
        }
    }

    /// Returns the complete messages that have been unused for too long. A message for which
    /// `is_wanted` holds is renewed instead, because a reader that still lacks it may be fetching
    /// other messages first.
    pub(super) fn expired(
        &mut self,
        now: Mono,
        is_wanted: impl Fn(&LargeMessage) -> bool,
    ) -> Vec<MessageId> {
        let mut old = Vec::new();
        if now < self.complete_due {
            return old;
        }
        self.complete_due = now + COMPLETE_MESSAGE_TTL;
        for (id, held) in self.complete.iter_mut() {
            if now < held.deadline() {
                self.complete_due = self.complete_due.min(held.deadline());
            } else if is_wanted(held) {
                held.last_progress = now;
            } else {
                old.push(*id);
            }
        }
        old
    }
}
