//! Buffers messages that arrive while the application has no event stream for them, so that a
//! stream which opens a moment late misses nothing. A stream that opens too late is told how many
//! it has missed. `peer/js/backlog.js` does the same for JavaScript's listeners.
//!
//! A direct message stays until the buffer overflows, because its sender has already been told that
//! it was delivered. A broadcast stays for at most [`BROADCAST_WAIT`], and a channel's value with
//! `latest` until it is replaced or its author leaves. The buffer applies no backpressure, because
//! the application may never open a stream for these messages.

use std::collections::VecDeque;
use std::time::Duration;

use super::{EVENT_QUEUE, Queue, Wanted, weigh};
use crate::PeerId;
use crate::model::{Event, MAX_MESSAGE};
use crate::rt::Clock;

/// The most bytes of buffered direct messages. Their number is limited to [`EVENT_QUEUE`], and
/// broadcasts have the same two limits.
const MAX_BACKLOG_BYTES: usize = 2 * MAX_MESSAGE;

/// How long a broadcast stays. An application that opens its stream later than this presumably
/// wants only new broadcasts.
const BROADCAST_WAIT: Duration = Duration::from_secs(10);

/// The most channels whose dropped messages are counted. There must be a limit, because other
/// members choose the names of channels.
const MAX_COUNTED_CHANNELS: usize = 256;

#[derive(Debug)]
struct Entry {
    /// The message's position among all buffered messages.
    number: u64,
    arrived: Duration,
    event: Event,
}

/// The sender and the key of a channel's value with `latest`.
const fn key_of(event: &Event) -> Option<(PeerId, u64)> {
    match event {
        Event::Channel(batch) => batch.key,
        _ => None,
    }
}

/// The direct messages, the broadcasts or the current values, oldest first.
#[derive(Debug, Default)]
struct Waiting {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Waiting {
    /// Takes the oldest message if the limits are exceeded, or if it arrived before `since`.
    fn pop_excess(&mut self, since: Duration) -> Option<Event> {
        let is_full = self.entries.len() > EVENT_QUEUE || self.bytes > MAX_BACKLOG_BYTES;
        if !is_full && self.entries.front()?.arrived >= since {
            return None;
        }
        let oldest = self.entries.pop_front()?.event;
        self.bytes -= weigh(&oldest).0;
        Some(oldest)
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += weigh(&entry.event).0;
        self.entries.push_back(entry);
    }
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    directs: Waiting,
    broadcasts: Waiting,
    values: Waiting,
    count: u64,
    /// The number of dropped messages for each filter. The next stream with that filter reports
    /// them as lost.
    lost: Vec<(Wanted, u64)>,
    has_warned: bool,
}

impl Backlog {
    /// Buffers a message that no stream has taken.
    pub(super) fn keep(&mut self, clock: &Clock, event: Event) {
        if let Some(key) = key_of(&event) {
            self.forget_values(|other| other == key);
        }
        self.count += 1;
        let (number, arrived) = (self.count, clock.now());
        self.waiting_for(&event).push(Entry {
            number,
            arrived,
            event,
        });
        self.trim(arrived);
    }

    /// Drops the values that `is_meant` selects by their sender and key.
    pub(super) fn forget_values(&mut self, is_meant: impl Fn((PeerId, u64)) -> bool) {
        let Waiting { entries, bytes } = &mut self.values;
        entries.retain(|Entry { event, .. }| {
            let goes = key_of(event).is_some_and(&is_meant);
            *bytes -= if goes { weigh(event).0 } else { 0 };
            !goes
        });
    }

    fn waiting_for(&mut self, event: &Event) -> &mut Waiting {
        match weigh(event).1 {
            _ if key_of(event).is_some() => &mut self.values,
            true => &mut self.directs,
            false => &mut self.broadcasts,
        }
    }

    fn trim(&mut self, now: Duration) {
        let since = now.saturating_sub(BROADCAST_WAIT);
        while let Some(oldest) =
            (self.broadcasts.pop_excess(since)).or_else(|| self.values.pop_excess(Duration::ZERO))
        {
            self.count_loss(oldest);
        }
        while let Some(oldest) = self.directs.pop_excess(Duration::ZERO) {
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    "too many direct messages wait for a stream, so the oldest are dropped"
                );
            }
            self.count_loss(oldest);
        }
    }

    /// Counts a dropped message, for the stream that would have received it.
    fn count_loss(&mut self, event: Event) {
        let (wanted, count) = match event {
            Event::Channel(batch) => (Wanted::Channel(batch.name), batch.messages.len() as u64),
            _ => (Wanted::Plain, 1),
        };
        if let Some((_, lost)) = self.lost.iter_mut().find(|(kind, _)| *kind == wanted) {
            *lost += count;
        } else if self.lost.len() < MAX_COUNTED_CHANNELS {
            self.lost.push((wanted, count));
        }
    }

    /// Moves the buffered messages that match `wanted` into a new stream's queue, in their order of
    /// arrival.
    pub(super) fn hand_over(&mut self, now: Duration, wanted: &Wanted, queue: &mut Queue) {
        self.trim(now);
        self.lost.retain(|(kind, lost)| {
            let is_reported = kind == wanted || *wanted == Wanted::All;
            if is_reported {
                queue.lost += lost;
            }
            !is_reported
        });
        let mut lanes = [&mut self.directs, &mut self.broadcasts, &mut self.values]
            .map(|lane| std::mem::take(lane).entries);
        let first = |lane: &VecDeque<Entry>| lane.front().map_or(u64::MAX, |entry| entry.number);
        while let Some(entry) =
            (lanes.iter_mut().min_by_key(|lane| first(lane))).and_then(VecDeque::pop_front)
        {
            match wanted.includes(&entry.event) {
                true => queue.push(entry.event),
                false => self.waiting_for(&entry.event).push(entry),
            }
        }
    }
}
