//! Frames that wait to be written to a neighbour.
//!
//! Control frames and small messages go before large ones. Large ones of several authors take turns, so that
//! none holds up the others. What the queue of a slow neighbour has no room for is lost in this order: large
//! broadcasts, small ones, and at last those of our own. Direct messages are not dropped for others: each of
//! their senders has a share of its own, and an honest one does not exceed it.

mod diverted;

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use easypeers_proto::wire::frame::{Members, Ping};
use easypeers_proto::wire::stream::write_extended;

use easypeers_core::message::{Class, LinkId};

pub(super) use self::diverted::Taken;

/// Most broadcasts that wait, and most control frames.
const MAX_FRAMES: usize = 4096;

/// Most bytes of broadcasts that wait, and most bytes of control frames. An empty queue takes a frame of any
/// size. As much as a neighbour may have asked for.
const MAX_BYTES: usize = 4 << 20;

/// The most bytes of direct messages that may wait for one sender. An honest sender has fewer in flight along a
/// route.
const MAX_DIRECT_BYTES_PER_SOURCE: usize = 1 << 20;

/// The limits on all waiting direct messages, and on the number of their sources. They are needed because a
/// sender's address is not verified here.
const MAX_DIRECT_BYTES: usize = 8 << 20;
const MAX_SOURCES: usize = 256;

/// Bytes that are written at once: one message of the channel.
const WRITE_BATCH_BYTES: usize = 16 << 10;

/// Bytes that are held at most. They fill several packets.
const MAX_HELD_BYTES: usize = WRITE_BATCH_BYTES / 2;

/// Bytes that one source of large messages writes before it is the turn of another: the largest frame.
const BYTES_PER_TURN: usize = 64 << 10;

/// After this many bytes in a row have overtaken the large messages, a large message gets a turn.
const MAX_PRIORITY_BYTES: usize = 128 << 10;

/// While a tracker has paused bulk data, frames above this size wait, and so do the later ones of their source.
const MAX_UNPAUSED_FRAME_BYTES: usize = 4 << 10;

/// What takes turns with others: the large messages of an author, the pieces of a large broadcast, or the direct
/// messages of a member. `None` for frames that go first.
pub(crate) type Source = Option<[u8; 20]>;

/// Bytes of a source that name the neighbour that relayed it.
const RELAY_PREFIX_BYTES: usize = 8;

/// What direct messages take turns as that a neighbour brings for others. Senders are not proven, so what one neighbour
/// brings has a share of the room and of the turns, whatever senders it names.
pub(crate) fn relayed(from: LinkId, source: [u8; 20]) -> [u8; 20] {
    let mut relayed = [0; 20];
    relayed[..RELAY_PREFIX_BYTES].copy_from_slice(&from.0.to_be_bytes());
    relayed[RELAY_PREFIX_BYTES..].copy_from_slice(&source[..20 - RELAY_PREFIX_BYTES]);
    relayed
}

type Frame = (Class, Arc<Vec<u8>>);

/// Large frames of one source.
#[derive(Debug)]
struct Bulk {
    source: [u8; 20],
    frames: VecDeque<Frame>,
    /// Bytes of its direct messages. Broadcasts of the same member do not use up their room.
    direct_bytes: usize,
    /// How many of the first frames the side channel has put back. They count towards no limit.
    restored: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// Bytes of the handshakes.
    raw: VecDeque<Vec<u8>>,
    control: VecDeque<Arc<Vec<u8>>>,
    control_bytes: usize,
    /// Small broadcasts.
    small: VecDeque<Frame>,
    /// The first one's turn is next.
    bulk: VecDeque<Bulk>,
    /// Bytes that it wrote in this turn.
    turn: usize,
    /// Bytes written before large messages since the last one.
    stretch: usize,
    direct_bytes: usize,
    /// Number and bytes of all broadcasts that wait, small and large.
    broadcasts: usize,
    broadcast_bytes: usize,
    /// Broadcasts of our own were dropped since somebody last asked.
    has_lost_own: bool,
    /// Bytes of all that waits.
    waiting: usize,
    /// Bytes that were taken and that the neighbour has not acknowledged.
    under_way: usize,
    /// What is written last.
    goodbye: Option<Arc<Vec<u8>>>,
    closed: bool,
    /// The outbox was closed with a goodbye, whether or not that has been written yet.
    has_goodbye: bool,
    /// Somebody waits for [`Outbox::has_room`].
    awaited: bool,
    /// The number that the receiver gave our extension.
    number: u8,
    /// All that waits is held for a later packet.
    is_held: bool,
    /// The tracker that carries the link has asked for a pause of bulk data.
    is_paused: bool,
    diverted: diverted::Diverted,
}

/// The queue of one link, shared by the link's task and the loop.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: Mutex<Queue>,
    changed: Notify,
    closing: Notify,
    room: Arc<Notify>,
    for_side: Notify,
}

impl Outbox {
    /// Notifies `room` when there may be room that [`has_room`](Self::has_room) has denied.
    pub(crate) fn new(room: Arc<Notify>) -> Self {
        Self {
            room,
            ..Self::default()
        }
    }

    /// Frames go out under this number from now on.
    pub(crate) fn set_number(&self, number: u8) {
        self.lock().number = number;
    }

    /// Queues bytes of the handshakes, which go first.
    pub(crate) fn push_raw(&self, bytes: Vec<u8>) {
        let mut queue = self.lock();
        if !bytes.is_empty() && !queue.closed {
            queue.waiting += bytes.len();
            queue.raw.push_back(bytes);
            queue.is_held = false;
            drop(queue);
            self.changed.notify_one();
        }
    }

    /// Queues a frame. Returns how many messages were dropped to make room, this one included.
    #[must_use]
    pub(crate) fn push(&self, class: Class, source: Source, frame: Arc<Vec<u8>>) -> u64 {
        self.enqueue(class, source, frame, false)
    }

    /// Queues a small frame like [`push`](Self::push), but holds it back until the next frame is pushed, or
    /// until [`release`](Self::release).
    #[must_use]
    pub(crate) fn hold(&self, class: Class, frame: Arc<Vec<u8>>) -> u64 {
        self.enqueue(class, None, frame, true)
    }

    /// Queues a frame that would be a datagram on WebRTC, unless it would have to wait behind
    /// many others. Returns whether it was queued.
    pub(crate) fn push_if_prompt(&self, frame: Arc<Vec<u8>>) -> bool {
        let has_room = self.lock().control_bytes < WRITE_BATCH_BYTES;
        has_room && self.push(Class::Control, None, frame) == 0
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.lock().is_paused = is_paused;
        self.changed.notify_one();
    }

    pub(crate) fn is_held(&self) -> bool {
        self.lock().is_held
    }

    /// Lets held frames go out. Returns whether there were any.
    pub(crate) fn release(&self) -> bool {
        let was_held = std::mem::take(&mut self.lock().is_held);
        if was_held {
            self.changed.notify_one();
        }
        was_held
    }

    fn enqueue(&self, class: Class, source: Source, frame: Arc<Vec<u8>>, holds: bool) -> u64 {
        let mut queue = self.lock();
        if queue.closed {
            return 0;
        }
        let source = queue.source_for(source, &frame);
        if queue.concerns_side(&frame) {
            self.for_side.notify_one();
        }
        let is_held = holds
            && source.is_none()
            && (queue.is_held || queue.waiting == 0)
            && queue.waiting + frame.len() < MAX_HELD_BYTES;
        queue.is_held = is_held;
        let dropped = match (class, source) {
            (Class::Control, None) => queue.push_control(frame),
            (Class::Control, Some(source)) if !queue.has_share(&source, frame.len()) => 1,
            (Class::Control, Some(source)) => queue.push_direct(source, frame),
            _ => queue.push_broadcast(class, source, frame),
        };
        drop(queue);
        if !is_held {
            self.changed.notify_one();
        }
        dropped
    }

    /// Whether broadcasts of our own were dropped since the last call.
    pub(crate) fn has_lost_own(&self) -> bool {
        std::mem::take(&mut self.lock().has_lost_own)
    }

    /// Whether a broadcast of our own of this size would go out soon, and nothing be dropped for it.
    pub(crate) fn has_room(&self, size: usize) -> bool {
        let mut queue = self.lock();
        let small = queue.small.iter().filter(|(class, _)| *class == Class::Own);
        let small: usize = small.map(|(_, frame)| frame.len()).sum();
        let has_room = queue.broadcasts < MAX_FRAMES
            && queue.broadcast_bytes + size <= MAX_BYTES
            && small < WRITE_BATCH_BYTES;
        queue.awaited |= !has_room;
        has_room
    }

    /// Queues nothing from now on. What waits is still written, and the goodbye after it.
    pub(crate) fn close(&self, goodbye: Option<Arc<Vec<u8>>>) {
        let mut queue = self.lock();
        if !queue.closed {
            (queue.closed, queue.is_held) = (true, false);
            queue.waiting += goodbye.as_ref().map_or(0, |frame| frame.len());
            (queue.has_goodbye, queue.goodbye) = (goodbye.is_some(), goodbye);
        }
        drop(queue);
        self.changed.notify_one();
        self.closing.notify_one();
    }

    pub(crate) fn has_goodbye(&self) -> bool {
        self.lock().has_goodbye
    }

    /// Waits until it is closed. Only one task may wait.
    pub(crate) async fn closed(&self) {
        self.closing.notified().await;
    }

    /// The next bytes to write, once there are any. `None` when the outbox is closed and empty.
    pub(crate) async fn take(&self) -> Option<Vec<u8>> {
        loop {
            {
                let mut queue = self.lock();
                if let Some(batch) = queue.take() {
                    queue.under_way += batch.len();
                    if std::mem::take(&mut queue.awaited) {
                        self.room.notify_one();
                    }
                    if queue.has_more_for_side() {
                        self.for_side.notify_one();
                    }
                    return Some(batch);
                }
                if queue.closed && !queue.waits_for_side() {
                    return None;
                }
            }
            self.changed.notified().await;
        }
    }

    /// Whether the neighbour has not acknowledged all that was taken.
    pub(crate) fn is_under_way(&self) -> bool {
        self.lock().under_way > 0
    }

    /// Sets how many bytes were taken and are not acknowledged by the neighbour.
    pub(crate) fn set_under_way(&self, bytes: usize) {
        let mut queue = self.lock();
        queue.under_way = bytes;
        queue.diverted.set_under_way(bytes);
    }

    /// Bytes that wait or that the neighbour has not acknowledged.
    pub(crate) fn unsent(&self) -> usize {
        let queue = self.lock();
        queue.waiting + queue.under_way + queue.diverted.unconfirmed()
    }

    /// Bytes of direct messages of this source that wait.
    pub(crate) fn direct_bytes(&self, source: [u8; 20]) -> usize {
        let queue = self.lock();
        let bulk = queue.bulk.iter().find(|bulk| bulk.source == source);
        bulk.map_or(0, |bulk| bulk.direct_bytes)
    }

    /// Whether frames of this source wait, or have left and are not acknowledged.
    pub(crate) fn is_carrying(&self, source: [u8; 20]) -> bool {
        let queue = self.lock();
        queue.direct().any(|bulk| bulk.source == source)
            || queue.diverted.is_in_flight(source, queue.under_way)
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        // Nothing below panics while it holds the lock.
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn push_control(&mut self, frame: Arc<Vec<u8>>) -> u64 {
        let bytes = self.control_bytes + frame.len();
        let is_full = self.control.len() >= MAX_FRAMES || bytes > MAX_BYTES;
        if is_full && !self.control.is_empty() {
            return 1;
        }
        self.control_bytes = bytes;
        self.waiting += frame.len();
        self.control.push_back(frame);
        0
    }

    /// Whether there is room for more direct messages of the neighbour that brings these.
    fn has_share(&self, source: &[u8; 20], bytes: usize) -> bool {
        let same = |bulk: &&Bulk| bulk.source[..RELAY_PREFIX_BYTES] == source[..RELAY_PREFIX_BYTES];
        let same = self.direct().filter(same);
        let (sources, waiting) = same.fold((0, 0), |(sources, waiting), bulk| {
            (sources + 1, waiting + bulk.direct_bytes)
        });
        let is_known = self.direct().any(|bulk| bulk.source == *source);
        // No neighbour may have more than what is free, so there is always something left for others.
        (is_known || sources <= MAX_SOURCES - self.direct().count())
            && waiting + bytes <= MAX_DIRECT_BYTES - self.direct_bytes
    }

    /// Where direct messages wait.
    fn direct(&self) -> impl Iterator<Item = &Bulk> {
        self.bulk.iter().filter(|bulk| bulk.direct_bytes > 0)
    }

    fn push_direct(&mut self, source: [u8; 20], frame: Arc<Vec<u8>>) -> u64 {
        let known = self.bulk.iter().find(|bulk| bulk.source == source);
        let is_full = match known {
            Some(bulk) => bulk.direct_bytes + frame.len() > MAX_DIRECT_BYTES_PER_SOURCE,
            None => self.direct().count() >= MAX_SOURCES,
        };
        if is_full || self.direct_bytes + frame.len() > MAX_DIRECT_BYTES {
            return 1;
        }
        self.direct_bytes += frame.len();
        self.push_bulk(source, Class::Control, frame);
        0
    }

    fn push_broadcast(&mut self, class: Class, source: Source, frame: Arc<Vec<u8>>) -> u64 {
        let mut dropped = 0;
        while self.broadcasts > 0
            && (self.broadcasts >= MAX_FRAMES || self.broadcast_bytes + frame.len() > MAX_BYTES)
        {
            let least = self.drop_least(class);
            self.has_lost_own |= least.unwrap_or(class) >= Class::OwnBulk;
            dropped += 1;
            if least.is_none() {
                return dropped;
            }
        }
        self.broadcasts += 1;
        self.broadcast_bytes += frame.len();
        if let Some(source) = source {
            self.push_bulk(source, class, frame);
        } else {
            self.waiting += frame.len();
            self.small.push_back((class, frame));
        }
        dropped
    }

    fn push_bulk(&mut self, source: [u8; 20], class: Class, frame: Arc<Vec<u8>>) {
        let length = frame.len();
        self.waiting += length;
        let direct_bytes = if class == Class::Control { length } else { 0 };
        if let Some(bulk) = self.bulk.iter_mut().find(|bulk| bulk.source == source) {
            bulk.direct_bytes += direct_bytes;
            return bulk.frames.push_back((class, frame));
        }
        self.bulk.push_back(Bulk {
            source,
            frames: VecDeque::from([(class, frame)]),
            direct_bytes,
            restored: 0,
        });
    }

    /// Drops a broadcast of the lowest class, unless that is above this one. It is the oldest one of the source with most bytes
    /// waiting. Returns its class.
    fn drop_least(&mut self, class: Class) -> Option<Class> {
        let bulk = self.bulk.iter().enumerate().flat_map(|(source, bulk)| {
            let frames = bulk.frames.iter().enumerate();
            let waiting = Reverse(bulk.frames.iter().map(|(_, frame)| frame.len()).sum());
            frames.map(move |(at, (class, _))| (*class, waiting, at, Some(source)))
        });
        let small = self.small.iter().enumerate();
        let small = small.map(|(at, (class, _))| (*class, Reverse(0), at, None));
        let broadcasts = bulk
            .chain(small)
            .filter(|(class, ..)| *class != Class::Control);
        let least = broadcasts.min().filter(|(least, ..)| *least <= class);
        let (least, _, at, source) = least?;
        match source {
            Some(source) => drop(self.take_bulk(source, at)),
            None => drop(self.take_small(at)),
        }
        Some(least)
    }

    fn take_small(&mut self, at: usize) -> Option<Arc<Vec<u8>>> {
        let (_, frame) = self.small.remove(at)?;
        self.broadcasts -= 1;
        self.broadcast_bytes -= frame.len();
        self.waiting -= frame.len();
        Some(frame)
    }

    fn take_bulk(&mut self, source: usize, at: usize) -> Option<Arc<Vec<u8>>> {
        let bulk = self.bulk.get_mut(source)?;
        let (class, frame) = bulk.frames.remove(at)?;
        if at < bulk.restored {
            bulk.restored -= 1;
        } else if class == Class::Control {
            bulk.direct_bytes -= frame.len();
            self.direct_bytes -= frame.len();
        } else {
            self.broadcasts -= 1;
            self.broadcast_bytes -= frame.len();
        }
        if bulk.frames.is_empty() {
            self.bulk.remove(source);
        }
        self.waiting -= frame.len();
        Some(frame)
    }

    /// Whether a pause holds this source up. The member list passes, because newcomers need it.
    fn is_paused(&self, bulk: &Bulk) -> bool {
        let is_bulk =
            |frame: &[u8]| frame.len() > MAX_UNPAUSED_FRAME_BYTES && frame[0] != Members::KIND;
        self.is_paused && bulk.frames.front().is_some_and(|(_, frame)| is_bulk(frame))
    }

    /// The next large frame of the source whose turn it is.
    fn next_bulk(&mut self) -> Option<Arc<Vec<u8>>> {
        // The goodbye must not wait for the end of a pause.
        while self.closed
            && let Some(paused) = self.bulk.iter().position(|it| self.is_paused(it))
        {
            self.take_bulk(paused, 0);
        }
        self.turn_to_channel()?;
        let sources = self.bulk.len();
        let last = self.bulk.front()?.source;
        let frame = self.take_bulk(0, 0)?;
        self.diverted.keep(last, &frame);
        self.turn += frame.len();
        if self.bulk.len() < sources {
            self.turn = 0;
        } else if self.turn >= BYTES_PER_TURN {
            self.turn = 0;
            self.bulk.rotate_left(1);
        }
        if self.turn == 0 {
            // No neighbour has two turns while what others brought waits.
            let other =
                |bulk: &Bulk| bulk.source[..RELAY_PREFIX_BYTES] != last[..RELAY_PREFIX_BYTES];
            if let Some(next) = self.bulk.iter().position(other) {
                let next = self.bulk.remove(next);
                next.into_iter().for_each(|bulk| self.bulk.push_front(bulk));
            }
        }
        Some(frame)
    }

    fn next_control(&mut self) -> Option<Arc<Vec<u8>>> {
        let frame = self.control.pop_front()?;
        self.control_bytes -= frame.len();
        self.waiting -= frame.len();
        Some(frame)
    }

    /// The next frame in the order of their importance.
    fn next(&mut self) -> Option<Arc<Vec<u8>>> {
        if self.stretch < MAX_PRIORITY_BYTES || !self.has_bulk() {
            let first = self.next_control().or_else(|| self.take_small(0));
            if let Some(frame) = first {
                self.stretch += frame.len();
                return Some(frame);
            }
        }
        self.stretch = 0;
        if let Some(frame) = self.next_bulk() {
            if frame.first() != Some(&Ping::KIND) || self.small.is_empty() {
                return Some(frame);
            }
            // Its answer says that all earlier broadcasts have arrived, the small ones as well.
            self.push_broadcast(Class::OwnBulk, None, frame);
            return self.next();
        }
        if self.waits_for_side() {
            return None;
        }
        let goodbye = self.goodbye.take()?;
        self.waiting -= goodbye.len();
        Some(goodbye)
    }

    fn take(&mut self) -> Option<Vec<u8>> {
        if self.is_held {
            return None;
        }
        let mut batch = Vec::new();
        while let Some(bytes) = self.raw.pop_front() {
            self.waiting -= bytes.len();
            batch.extend_from_slice(&bytes);
        }
        // A frame that does not fit goes out with the batch, in pieces of its own.
        while batch.len() < WRITE_BATCH_BYTES
            && let Some(frame) = self.next()
        {
            // Every frame that this peer makes is below the limit of a message.
            let written = write_extended(self.number, &frame, &mut batch);
            debug_assert!(written.is_ok());
            self.diverted.count_frame(frame.len());
        }
        if batch.is_empty() {
            self.forget_memory();
            return None;
        }
        Some(batch)
    }

    /// An idle link keeps no memory for the next burst.
    fn forget_memory(&mut self) {
        self.raw = VecDeque::new();
        self.control = VecDeque::new();
        self.small = VecDeque::new();
        if !self.waits_for_side() {
            self.bulk = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests;
