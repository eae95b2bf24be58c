//! Direct messages that arrive before the first stream that wants them. Their senders have the receipt `delivered` already.
//!
//! They slow no sender down, because an application may never open that stream. Beyond the limits the oldest are dropped.

use std::collections::VecDeque;

use super::{EVENT_QUEUE, Queue, Wanted, weigh};
use crate::model::{Event, MAX_MESSAGE};

/// Bytes that wait, in at most [`EVENT_QUEUE`] events.
const MAX_BACKLOG_BYTES: usize = 2 * MAX_MESSAGE;

/// Channels whose losses are counted. Members choose the names.
const MAX_COUNTED_CHANNELS: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    events: VecDeque<Event>,
    bytes: usize,
    /// What the streams so far have wanted. Nothing of that waits.
    opened: Vec<Wanted>,
    /// How many were dropped that such a stream would have got.
    lost: Vec<(Wanted, u64)>,
}

impl Backlog {
    pub(super) fn keep(&mut self, event: Event) {
        if self.opened.iter().any(|wanted| wanted.includes(&event)) {
            return;
        }
        self.bytes += weigh(&event).0;
        self.events.push_back(event);
        while (self.events.len() > EVENT_QUEUE || self.bytes > MAX_BACKLOG_BYTES)
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= weigh(&oldest).0;
            self.count_loss(oldest);
        }
    }

    fn count_loss(&mut self, event: Event) {
        if self.lost.is_empty() {
            tracing::warn!(
                "too many direct messages wait for their first stream, so the oldest are dropped"
            );
        }
        let (wanted, count) = match event {
            Event::Channel(batch) => (Wanted::Channel(batch.name), batch.messages.len() as u64),
            _ => (Wanted::Plain, 1),
        };
        if let Some((_, lost)) = self.lost.iter_mut().find(|(it, _)| *it == wanted) {
            *lost += count;
        } else if self.lost.len() < MAX_COUNTED_CHANNELS {
            self.lost.push((wanted, count));
        }
    }

    /// Moves what a new stream wants into its queue.
    pub(super) fn hand_over(&mut self, wanted: &Wanted, queue: &mut Queue) {
        if self.opened.contains(wanted) {
            return;
        }
        self.opened.push(wanted.clone());
        for (_, lost) in
            (self.lost.iter_mut()).filter(|(it, _)| it == wanted || *wanted == Wanted::All)
        {
            queue.lost += std::mem::take(lost);
        }
        for event in std::mem::take(&mut self.events) {
            if wanted.includes(&event) {
                self.bytes -= weigh(&event).0;
                queue.push(event);
            } else {
                self.events.push_back(event);
            }
        }
    }
}
