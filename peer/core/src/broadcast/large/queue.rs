//! Queues the large messages that do not fit into memory yet.

use std::time::Duration;

use easypeers_proto::MessageId;

use super::message::LargeMessage;
use crate::budget::LARGE;
use crate::message::LinkId;
use crate::time::Mono;

/// How often we check whether a queued message fits.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The queued messages, oldest first. None of them has any pieces.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) waiting: Vec<LargeMessage>,
    pub(super) last_check: Mono,
}

impl Queue {
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(
            self.waiting.len() <= LARGE.in_all,
            "large messages that wait"
        );
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        (!self.waiting.is_empty()).then_some(self.last_check + MEMORY_CHECK_INTERVAL)
    }

    /// Whether there is room for another message that has come along this link.
    pub(super) fn has_room(&self, link: Option<&LinkId>) -> bool {
        let same = self
            .waiting
            .iter()
            .filter(|waiting| waiting.sources.front() == link);
        same.count() < LARGE.per_link && self.waiting.len() < LARGE.in_all
    }

    pub(super) fn get_mut(&mut self, id: &MessageId) -> Option<&mut LargeMessage> {
        self.waiting
            .iter_mut()
            .find(|waiting| waiting.message.id == *id)
    }
}
