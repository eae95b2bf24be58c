//! The queue of frames that wait to be written to one link.
//!
//! Control frames and small broadcasts are sent first. Large broadcasts and direct messages are
//! queued by [`Source`], and the sources are served round robin, so that none blocks the others.
//!
//! If a slow neighbour's queue overflows, broadcasts are dropped in this order: large ones that we
//! forward, small ones that we forward, and finally our own. Direct messages are never dropped to
//! make room for others. Each sender has its own quota for them, which an honest sender does not
//! exceed.
//!
//! Large frames may leave through a *side channel*, a second and faster transport to the same
//! neighbour (see `diverted`). If a tracker relays the link, it may *pause* large frames to save
//! bandwidth.
//!
//! The driver fills the queue. It gives each frame a `Class`, which decides what is dropped first.
//! Direct messages have the class `Control`, and differ from control frames in having a source. A
//! *goodbye* is the last frame of a link that we close.

mod diverted;

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use easypeers_proto::wire::frame::{Members, Ping};
use easypeers_proto::wire::stream::write_extended;

use easypeers_core::message::{Class, LinkId};

pub(super) use self::diverted::Taken;

/// The limit on the number of queued broadcasts. Control frames have a separate limit of the same
/// size.
const MAX_FRAMES: usize = 4096;

/// The limit on the bytes of queued broadcasts, and separately of control frames. It covers all
/// that a neighbour may have requested. An empty queue accepts a frame of any size.
const MAX_BYTES: usize = 4 << 20;

/// The most bytes of direct messages that may wait for one sender. An honest sender has fewer in
/// flight along a route.
const MAX_DIRECT_BYTES_PER_SOURCE: usize = 1 << 20;

/// The limits on all waiting direct messages, and on the number of their sources. They are needed
/// because a sender's address is not verified here.
const MAX_DIRECT_BYTES: usize = 8 << 20;
const MAX_SOURCES: usize = 256;

/// The target size of one write, which is one data channel message.
const WRITE_BATCH_BYTES: usize = 16 << 10;

/// The limit on the bytes that [`Outbox::hold`] holds back. This many already fill several packets.
const MAX_HELD_BYTES: usize = WRITE_BATCH_BYTES / 2;

/// The bytes that one source may write before the next source's turn. It is the size of the largest
/// frame.
const BYTES_PER_TURN: usize = 64 << 10;

/// After this many bytes in a row have overtaken the large messages, a large message gets a turn.
const MAX_PRIORITY_BYTES: usize = 128 << 10;

/// While a tracker has paused bulk data, frames above this size wait, and so do the later ones of
/// their source.
const MAX_UNPAUSED_FRAME_BYTES: usize = 4 << 10;

/// The key under which frames are queued for the round robin. It stands for an author's large
/// messages, the pieces of one large broadcast, or a member's direct messages. Frames with `None`
/// have priority.
pub(crate) type Source = Option<[u8; 20]>;

/// The length of the prefix of a source that identifies the neighbour that relayed its frames.
const RELAY_PREFIX_BYTES: usize = 8;

/// Returns the source under which to queue direct messages that the neighbour on link `from` relays
/// for others. Their senders are not authenticated, so quotas and turns also apply per neighbour,
/// whichever senders it claims.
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
    /// The bytes of this source's direct messages. Its broadcasts do not count towards that quota.
    direct_bytes: usize,
    /// The number of frames at the front that the side channel has put back. They count towards no
    /// limit.
    restored: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// Handshake bytes, which are written as they are.
    raw: VecDeque<Vec<u8>>,
    control: VecDeque<Arc<Vec<u8>>>,
    control_bytes: usize,
    /// Small broadcasts.
    small: VecDeque<Frame>,
    /// The queues of the sources in round-robin order, starting with the one whose turn it is.
    bulk: VecDeque<Bulk>,
    /// The bytes that the first source has written in its current turn.
    turn: usize,
    /// The bytes of priority frames that were written since the last large frame.
    stretch: usize,
    direct_bytes: usize,
    /// Number and bytes of all broadcasts that wait, small and large.
    broadcasts: usize,
    broadcast_bytes: usize,
    /// The total bytes in the queue.
    waiting: usize,
    /// The bytes in flight, which have left the queue and are not acknowledged yet.
    under_way: usize,
    /// The frame to write last, after the outbox has been closed and drained.
    goodbye: Option<Arc<Vec<u8>>>,
    closed: bool,
    /// The outbox was closed with a goodbye, whether or not that has been written yet.
    has_goodbye: bool,
    /// Whether a caller of [`Outbox::has_room`] got `false`, and waits to be notified.
    awaited: bool,
    /// The message id that the neighbour assigned to our protocol extension (BEP 10).
    number: u8,
    /// Whether the queued frames are held back, so that they share a packet with a later one.
    is_held: bool,
    /// The tracker that carries the link has asked for a pause of bulk data.
    is_paused: bool,
    diverted: diverted::Diverted,
}

/// The send queue of one link. The driver fills it, and the link's task drains it.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: Mutex<Queue>,
    /// Wakes the link's writer when there may be something to write.
    changed: Notify,
    /// Wakes the task that waits in `closed`.
    closing: Notify,
    /// Wakes the driver when space may have become free.
    room: Arc<Notify>,
    /// Wakes the side channel's task when there may be a frame for it.
    for_side: Notify,
}

impl Outbox {
    /// Creates an outbox. `room` is notified when space may have become free after
    /// [`has_room`](Self::has_room) returned false.
    pub(crate) fn new(room: Arc<Notify>) -> Self {
        Self {
            room,
            ..Self::default()
        }
    }

    /// Sets the extension message id (BEP 10) with which frames are written from now on.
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

    /// Queues a small frame like [`push`](Self::push), but holds it back until the next frame is
    /// pushed, or until [`release`](Self::release).
    #[must_use]
    pub(crate) fn hold(&self, class: Class, frame: Arc<Vec<u8>>) -> u64 {
        self.enqueue(class, None, frame, true)
    }

    /// Queues a frame that would be an unreliable datagram on WebRTC, unless it would have to wait
    /// behind many others. Returns whether it was queued.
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

    /// Queues a frame, and returns how many messages were dropped. With `holds`, a priority frame
    /// is held back if only held frames wait, and all of them stay below `MAX_HELD_BYTES`.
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

    /// Whether a broadcast of our own with this size would be sent soon, without causing any frame
    /// to be dropped.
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

    /// Stops accepting frames. Those already queued are still written, followed by `goodbye`.
    pub(crate) fn close(&self, goodbye: Option<Arc<Vec<u8>>>) {
        let mut queue = self.lock();
        if !queue.closed {
            queue.closed = true;
            queue.is_held = false;
            queue.waiting += goodbye.as_ref().map_or(0, |frame| frame.len());
            queue.has_goodbye = goodbye.is_some();
            queue.goodbye = goodbye;
        }
        drop(queue);
        self.changed.notify_one();
        self.closing.notify_one();
    }

    pub(crate) fn has_goodbye(&self) -> bool {
        self.lock().has_goodbye
    }

    /// Waits until the outbox is closed. Only one task may wait.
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

    /// Whether any bytes are in flight on the data channel.
    pub(crate) fn is_under_way(&self) -> bool {
        self.lock().under_way > 0
    }

    /// Records how many bytes are in flight on the data channel.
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

    /// The bytes of this source's queued direct messages.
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
    /// Queues a control frame. Returns 1 if it is dropped because the queue is full, and
    /// otherwise 0.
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

    /// Whether the neighbour that relays this source has quota left for `bytes` more.
    fn has_share(&self, source: &[u8; 20], bytes: usize) -> bool {
        let same = |bulk: &&Bulk| bulk.source[..RELAY_PREFIX_BYTES] == source[..RELAY_PREFIX_BYTES];
        let same = self.direct().filter(same);
        let (sources, waiting) = same.fold((0, 0), |(sources, waiting), bulk| {
            (sources + 1, waiting + bulk.direct_bytes)
        });
        let is_known = self.direct().any(|bulk| bulk.source == *source);
        // A neighbour may use no more than remains free, so there is always room left for others.
        (is_known || sources <= MAX_SOURCES - self.direct().count())
            && waiting + bytes <= MAX_DIRECT_BYTES - self.direct_bytes
    }

    /// The sources that have direct messages queued.
    fn direct(&self) -> impl Iterator<Item = &Bulk> {
        self.bulk.iter().filter(|bulk| bulk.direct_bytes > 0)
    }

    /// Queues a direct message. Returns 1 if it is dropped because it exceeds a quota, and
    /// otherwise 0.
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

    /// Queues a broadcast, and returns how many were dropped to make room. The new one is dropped
    /// itself if all queued ones rank above it.
    fn push_broadcast(&mut self, class: Class, source: Source, frame: Arc<Vec<u8>>) -> u64 {
        let mut dropped = 0;
        while self.broadcasts > 0
            && (self.broadcasts >= MAX_FRAMES || self.broadcast_bytes + frame.len() > MAX_BYTES)
        {
            dropped += 1;
            if self.drop_least(class).is_none() {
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

    /// Drops a broadcast of the lowest queued class, and returns that class. It picks the oldest
    /// frame of the source with the most queued bytes. Nothing is dropped if all broadcasts rank
    /// above `class`.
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

    /// Removes frame number `at` of the source with this index in `bulk`, and updates the byte
    /// counts.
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

    /// Whether this source is blocked because the tracker has paused bulk data. The member list is
    /// exempt, because new members need it.
    fn is_paused(&self, bulk: &Bulk) -> bool {
        let is_bulk =
            |frame: &[u8]| frame.len() > MAX_UNPAUSED_FRAME_BYTES && frame[0] != Members::KIND;
        self.is_paused && bulk.frames.front().is_some_and(|(_, frame)| is_bulk(frame))
    }

    /// The next large frame of the source whose turn it is.
    fn next_bulk(&mut self) -> Option<Arc<Vec<u8>>> {
        // The goodbye must not wait for the end of a pause.
        while self.closed
            && let Some(paused) = self.bulk.iter().position(|bulk| self.is_paused(bulk))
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
            // Prefer a source from another neighbour, so that no neighbour gets two turns in a row
            // while others wait.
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

    /// Takes the next frame in order of priority.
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
            // The reply to a PING confirms all earlier broadcasts, so the PING must also queue
            // behind the small ones.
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

    /// Encodes the next bytes to write: those of the handshakes, and then frames up to about
    /// `WRITE_BATCH_BYTES`. Returns `None` if nothing may be written now.
    fn take(&mut self) -> Option<Vec<u8>> {
        if self.is_held {
            return None;
        }
        let mut batch = Vec::new();
        while let Some(bytes) = self.raw.pop_front() {
            self.waiting -= bytes.len();
            batch.extend_from_slice(&bytes);
        }
        // The last frame may exceed the batch size. The link then splits the batch into several
        // messages.
        while batch.len() < WRITE_BATCH_BYTES
            && let Some(frame) = self.next()
        {
            // This cannot fail, because all our frames are below the message size limit.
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

    /// Frees the queues' buffers, so that an idle link uses little memory.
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
