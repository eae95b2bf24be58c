//! Queues the large messages that do not fit into memory yet.

use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::ChunkRequest;

use super::message::LargeMessage;
use super::reader::Reader;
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

    /// Notes a request for a message that we are not fetching, and returns whether to refuse it.
    ///
    /// For a queued message, only a neighbour's first request is refused. That makes it try other
    /// sources, but not give up.
    pub(super) fn refuses(&mut self, now: Mono, link: LinkId, request: &ChunkRequest) -> bool {
        let is_report = request.indices.is_empty();
        let readers = self.get_mut(&request.message).map(|held| &mut held.readers);
        let Some(reader) =
            readers.and_then(|all| all.get_or_insert_with(link, || Reader::new(now)))
        else {
            return !is_report;
        };
        reader.is_done |= is_report;
        !is_report && !std::mem::replace(&mut reader.was_refused, true)
    }

    pub(super) fn get_mut(&mut self, id: &MessageId) -> Option<&mut LargeMessage> {
        self.waiting
            .iter_mut()
            .find(|waiting| waiting.message.id == *id)
    }
}
