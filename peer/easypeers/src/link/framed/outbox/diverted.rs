//! The frames of an outbox that take the side channel while it is up.
//!
//! Invariant: such a frame counts as unsent until it is confirmed or put back, and the goodbye waits for it.

use std::collections::VecDeque;
use std::sync::Arc;

use easypeers_core::message::Class;
use easypeers_proto::wire::stream::lanes;

use super::{Bulk, Outbox, Queue, Source};
use crate::link::framed::throttle::MAX_SMALL_FRAME_BYTES;

/// A side channel is worth its handshake once this many bytes wait. It equals the data channel's initial window.
const MIN_BACKLOG_BYTES: usize = 128 << 10;

/// The source under which RECEIPT and CHUNK_REQUEST frames are queued when they take turns with other frames
/// instead of going first on the data channel.
const ANSWER_SOURCE: [u8; 20] = [0xff; 20];

/// Bytes before each frame on the data channel.
const FRAME_HEADER_BYTES: u64 = 6;

/// A link through a tracker may leave this many bytes unacknowledged although they have arrived.
const UNACKNOWLEDGED_TAIL: usize = 8 << 10;

/// A frame that has left the queue.
#[derive(Debug)]
pub(in crate::link::framed) struct Taken {
    pub(in crate::link::framed) source: [u8; 20],
    pub(in crate::link::framed) frame: Arc<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct Diverted {
    is_on: bool,
    /// Whether the side channel takes small frames as well.
    takes_all: bool,
    /// Bytes that the side channel has taken and the neighbour has not confirmed.
    unconfirmed: usize,
    /// The sources of those frames, with how many are small and how many large.
    sources: Vec<([u8; 20], [usize; 2])>,
    /// Frames that the data channel has taken, and their bytes.
    frames: u64,
    bytes: u64,
    /// How many of them there were up to the last one that a side channel could have carried.
    undiverted: u64,
    /// The unacknowledged frames on the data channel that QUIC could carry. On a lossy path, waiting for them
    /// takes seconds.
    on_channel: VecDeque<OnChannel>,
    /// The sources with unacknowledged frames on the data channel, and the value of `bytes` after their last one.
    ends: Vec<([u8; 20], u64)>,
}

#[derive(Debug)]
struct OnChannel {
    taken: Taken,
    /// Frames before it, and bytes up to its end.
    before: u64,
    end: u64,
}

/// Where the next frame of a source goes.
#[derive(Debug, PartialEq, Eq)]
enum Way {
    Channel,
    Side,
    /// On the data channel, once it cannot overtake anything there.
    Later,
}

impl Diverted {
    fn way(&self, bulk: &Bulk) -> Way {
        let Some(frame) = bulk.for_side().filter(|_| self.is_on) else {
            return Way::Channel;
        };
        if self.takes_all || frame.len() > MAX_SMALL_FRAME_BYTES {
            return Way::Side;
        }
        // Small frames that followed each other would never return to the data channel.
        match self.sources.iter().find(|it| it.0 == bulk.source) {
            None => Way::Channel,
            Some((_, [_, 0])) => Way::Later,
            Some(_) => Way::Side,
        }
    }

    fn add(&mut self, Taken { source, frame }: &Taken) {
        self.unconfirmed += frame.len();
        let at = self.sources.iter().position(|it| it.0 == *source);
        let at = at.unwrap_or_else(|| {
            self.sources.push((*source, [0; 2]));
            self.sources.len() - 1
        });
        self.sources[at].1[usize::from(frame.len() > MAX_SMALL_FRAME_BYTES)] += 1;
    }

    fn remove(&mut self, Taken { source, frame }: &Taken) {
        self.unconfirmed -= frame.len();
        self.sources.retain_mut(|(other, counts)| {
            counts[usize::from(frame.len() > MAX_SMALL_FRAME_BYTES)] -=
                usize::from(other == source);
            *counts != [0; 2]
        });
    }

    pub(super) const fn unconfirmed(&self) -> usize {
        self.unconfirmed
    }

    /// Whether frames of this source are in flight on either channel. The data channel has `under_way` bytes in flight.
    pub(super) fn is_in_flight(&self, source: [u8; 20], under_way: usize) -> bool {
        self.sources.iter().any(|it| it.0 == source)
            || (under_way > UNACKNOWLEDGED_TAIL && self.ends.iter().any(|it| it.0 == source))
    }

    /// The data channel is about to take a large frame.
    pub(super) fn keep(&mut self, source: [u8; 20], frame: &Arc<Vec<u8>>) {
        if !lanes::carries(frame) {
            return;
        }
        self.undiverted = self.frames + 1;
        let end = self.bytes + FRAME_HEADER_BYTES + frame.len() as u64;
        self.ends.retain(|it| it.0 != source);
        self.ends.push((source, end));
        if cfg!(quic) {
            let frame = Arc::clone(frame);
            self.on_channel.push_back(OnChannel {
                taken: Taken { source, frame },
                before: self.frames,
                end,
            });
        }
    }

    /// The data channel has taken a frame of this length.
    pub(super) const fn count_frame(&mut self, length: usize) {
        self.frames += 1;
        self.bytes += FRAME_HEADER_BYTES + length as u64;
    }

    /// All but this many bytes on the data channel are acknowledged.
    pub(super) fn set_under_way(&mut self, bytes: usize) {
        let acknowledged = self.bytes.saturating_sub(bytes as u64);
        self.ends.retain(|it| it.1 > acknowledged);
        let arrived = self.on_channel.partition_point(|it| it.end <= acknowledged);
        self.on_channel.drain(..arrived);
        if self.on_channel.is_empty() {
            self.on_channel = VecDeque::new();
        }
    }
}

impl Bulk {
    /// The next frame, if a side channel can carry it.
    fn for_side(&self) -> Option<&[u8]> {
        let (_, frame) = self.frames.front()?;
        lanes::carries(frame).then_some(frame)
    }
}

impl Queue {
    /// The source that a new frame waits under.
    pub(super) fn source_for(&self, source: Source, frame: &[u8]) -> Source {
        source.or_else(|| {
            (self.diverted.takes_all && lanes::is_answer(frame)).then_some(ANSWER_SOURCE)
        })
    }

    /// Whether the side channel has to hear of a new frame.
    pub(super) fn concerns_side(&self, frame: &[u8]) -> bool {
        lanes::carries(frame)
            && (self.diverted.is_on || self.waiting + frame.len() >= MIN_BACKLOG_BYTES)
    }

    /// Whether the side channel has to hear that the data channel has taken frames.
    pub(super) fn has_more_for_side(&self) -> bool {
        (self.bulk.iter()).any(|it| self.diverted.way(it) == Way::Side)
    }

    /// Whether large frames wait for the data channel.
    pub(super) fn has_bulk(&self) -> bool {
        self.bulk.iter().any(|it| self.is_for_channel(it))
    }

    fn is_for_channel(&self, bulk: &Bulk) -> bool {
        self.diverted.way(bulk) == Way::Channel && !self.is_paused(bulk)
    }

    /// Makes a frame the first of its source again.
    fn put_back(&mut self, Taken { source, frame }: Taken) {
        self.waiting += frame.len();
        self.is_held = false;
        if !self.bulk.iter().any(|it| it.source == source) {
            self.bulk.push_back(Bulk {
                source,
                frames: VecDeque::new(),
                direct_bytes: 0,
                restored: 0,
            });
        }
        if let Some(bulk) = self.bulk.iter_mut().find(|it| it.source == source) {
            bulk.frames.push_front((Class::Control, frame));
            bulk.restored += 1;
        }
    }

    /// Gives the turn to the first source that has a frame for the data channel, if there is one.
    pub(super) fn turn_to_channel(&mut self) -> Option<()> {
        if self.diverted.is_on || self.is_paused {
            let at = self.bulk.iter().position(|it| self.is_for_channel(it))?;
            let first = self.bulk.remove(at)?;
            self.bulk.push_front(first);
        }
        Some(())
    }

    /// Whether the side channel has frames, or is about to take some.
    pub(super) fn waits_for_side(&self) -> bool {
        self.diverted.unconfirmed > 0 || !self.bulk.is_empty()
    }
}

impl Outbox {
    /// Waits until so much is queued that a side channel should carry it.
    pub(in crate::link::framed) async fn backlog(&self) {
        let is_there = |queue: &Queue| {
            queue.waiting >= MIN_BACKLOG_BYTES
                && queue.bulk.iter().any(|it| it.for_side().is_some())
        };
        while !is_there(&self.lock()) {
            self.for_side.notified().await;
        }
    }

    /// Whether a source waits with a large frame that a side channel could carry.
    pub(in crate::link::framed) fn has_large(&self) -> bool {
        let is_large = |it: &Bulk| {
            it.for_side()
                .is_some_and(|frame| frame.len() > MAX_SMALL_FRAME_BYTES)
        };
        self.lock().bulk.iter().any(is_large)
    }

    /// Queues a frame about the side channel. A closed outbox takes it while its goodbye waits: the neighbour's may wait as well.
    pub(in crate::link::framed) fn push_signal(&self, frame: Vec<u8>) {
        let mut queue = self.lock();
        if !queue.closed || queue.waits_for_side() {
            // If the queue is full, the side channel stalls and ends.
            queue.push_control(frame.into());
            queue.is_held = false;
            self.changed.notify_one();
        }
    }

    /// Waits until there may be a new frame for the side channel.
    pub(in crate::link::framed) async fn more_for_side(&self) {
        self.for_side.notified().await;
    }

    /// Keeps the large frames that a side channel can carry from the data channel. One that `takes_all` also gets the small ones,
    /// and once more those that are under way. Returns how many frames on the data channel come before them.
    pub(in crate::link::framed) fn divert(&self, takes_all: bool) -> u64 {
        let mut queue = self.lock();
        (queue.diverted.is_on, queue.diverted.takes_all) = (true, takes_all);
        if !takes_all {
            return queue.diverted.undiverted;
        }
        let again = std::mem::take(&mut queue.diverted.on_channel);
        let before = again.front().map_or(queue.diverted.frames, |it| it.before);
        for frame in again.into_iter().rev() {
            queue.put_back(frame.taken);
        }
        before
    }

    /// How many frames on the data channel must arrive before one that is diverted now.
    pub(in crate::link::framed) fn undiverted(&self) -> u64 {
        self.lock().diverted.undiverted
    }

    /// Whether the link paces the direct messages of this source itself, because its side channel carries them.
    pub(crate) fn is_paced(&self, source: [u8; 20]) -> bool {
        let diverted = &self.lock().diverted;
        diverted.takes_all || diverted.sources.iter().any(|it| it.0 == source)
    }

    /// The next frame that `place` has a place for, given its source and length. Sources take turns of one frame.
    pub(in crate::link::framed) fn take_diverted<T>(
        &self,
        place: impl Fn(&[u8; 20], usize) -> Option<T>,
    ) -> Option<(T, Taken)> {
        let mut queue = self.lock();
        let (at, source, place) = queue.bulk.iter().enumerate().find_map(|(at, bulk)| {
            let frame = bulk.for_side();
            let frame = frame.filter(|_| queue.diverted.way(bulk) == Way::Side)?;
            let place = place(&bulk.source, frame.len())?;
            Some((at, bulk.source, place))
        })?;
        let frame = queue.take_bulk(at, 0)?;
        let taken = Taken { source, frame };
        queue.diverted.add(&taken);
        if queue.bulk.get(at).is_some_and(|it| it.source == source)
            && let Some(bulk) = queue.bulk.remove(at)
        {
            if bulk.for_side().is_none() {
                self.changed.notify_one();
            }
            queue.bulk.push_back(bulk);
        }
        // Direct messages wait in the loop until there is room here.
        self.room.notify_one();
        Some((place, taken))
    }

    /// The neighbour has confirmed this frame.
    pub(in crate::link::framed) fn confirm(&self, taken: &Taken) {
        let mut queue = self.lock();
        queue.diverted.remove(taken);
        if queue.closed || queue.has_bulk() {
            self.changed.notify_one();
        }
    }

    /// The side channel has ended. The data channel carries everything again, and first these frames, which were not confirmed.
    pub(in crate::link::framed) fn restore(&self, frames: impl DoubleEndedIterator<Item = Taken>) {
        let mut queue = self.lock();
        (queue.diverted.is_on, queue.diverted.takes_all) = (false, false);
        for taken in frames.rev() {
            queue.diverted.remove(&taken);
            queue.put_back(taken);
        }
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests;
