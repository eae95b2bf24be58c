//! Queues the large messages that do not fit into memory yet.
//!
//! A large message begins with its *manifest*, which lists the hashes of its *pieces*. Its
//! *sources* are the neighbours from which we can fetch it.
//!
//! The queue keeps only the id, author, size and sources, and the manifest is pulled (requested)
//! again once the message fits. We do not forward the manifest before that, because neighbours
//! would request pieces that we cannot serve.

use std::time::Duration;

use easypeers_proto::{MessageId, PeerId};

use crate::budget::LARGE;
use crate::message::{LinkId, Signed};
use crate::time::Mono;

/// The most sources that are remembered for each message.
const MAX_SOURCES: usize = 8;

/// How long we wait for a pulled manifest before the message is given up.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How often we check whether a queued message fits.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Waiting {
    id: MessageId,
    author: PeerId,
    size: usize,
    sources: Vec<LinkId>,
    /// When we pulled the manifest. Memory is reserved for the message from then on.
    asked: Option<Mono>,
}

/// The next candidate to leave the queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Next {
    pub(super) id: MessageId,
    pub(super) author: PeerId,
    pub(super) size: usize,
}

/// The queued messages, oldest first.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: Vec<Waiting>,
    last_check: Mono,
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

    /// The authors and sizes of the messages for which memory is reserved.
    pub(super) fn reserved(&self) -> impl Iterator<Item = (PeerId, usize)> {
        let asked = self
            .waiting
            .iter()
            .filter(|waiting| waiting.asked.is_some());
        asked.map(|waiting| (waiting.author, waiting.size))
    }

    /// Queues a message. Returns `false` if the queue, or this link's share of it, is full.
    pub(super) fn push(&mut self, link: LinkId, message: &Signed, size: usize) -> bool {
        let first = (self.waiting.iter()).filter(|waiting| waiting.sources.first() == Some(&link));
        let fits = first.count() < LARGE.per_link && self.waiting.len() < LARGE.in_all;
        if fits {
            self.waiting.push(Waiting {
                id: message.id,
                author: message.origin,
                size,
                sources: vec![link],
                asked: None,
            });
        }
        fits
    }

    /// Records that a neighbour has a manifest. Returns `false` if the message is not queued.
    pub(super) fn add_source(&mut self, link: LinkId, id: &MessageId) -> bool {
        let waiting = self.waiting.iter_mut().find(|waiting| waiting.id == *id);
        waiting.is_some_and(|waiting| {
            if waiting.sources.len() < MAX_SOURCES && !waiting.sources.contains(&link) {
                waiting.sources.push(link);
            }
            true
        })
    }

    pub(super) fn contains(&self, id: &MessageId) -> bool {
        self.waiting.iter().any(|waiting| waiting.id == *id)
    }

    /// Among the messages without a reservation, the one whose author has the fewest bytes in
    /// incomplete messages.
    ///
    /// `incomplete` returns those bytes for an author. This order keeps one author from taking all
    /// the memory that becomes free.
    pub(super) fn next(&self, incomplete: impl Fn(PeerId) -> usize) -> Option<Next> {
        let waiting = self
            .waiting
            .iter()
            .filter(|waiting| waiting.asked.is_none());
        let next = waiting.min_by_key(|waiting| incomplete(waiting.author))?;
        Some(Next {
            id: next.id,
            author: next.author,
            size: next.size,
        })
    }

    /// Reserves memory for a message, and returns the neighbours from which to pull its manifest.
    pub(super) fn reserve(&mut self, now: Mono, id: &MessageId) -> Vec<LinkId> {
        let waiting = self.waiting.iter_mut().find(|waiting| waiting.id == *id);
        waiting.map_or_else(Vec::new, |waiting| {
            waiting.asked = Some(now);
            waiting.sources.clone()
        })
    }

    /// Removes a message whose manifest has arrived again.
    pub(super) fn remove(&mut self, id: &MessageId) {
        self.waiting.retain(|waiting| waiting.id != *id);
    }

    /// Removes a source, and drops the messages that have no other.
    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.waiting.retain_mut(|waiting| {
            waiting.sources.retain(|source| *source != link);
            !waiting.sources.is_empty()
        });
    }

    /// Gives up the messages whose manifests did not arrive in time, and returns their number.
    pub(super) fn on_timeout(&mut self, now: Mono) -> usize {
        self.last_check = now;
        let before = self.waiting.len();
        let is_late = |asked: Mono| now >= asked + MANIFEST_TIMEOUT;
        self.waiting
            .retain(|waiting| !waiting.asked.is_some_and(is_late));
        before.saturating_sub(self.waiting.len())
    }
}
