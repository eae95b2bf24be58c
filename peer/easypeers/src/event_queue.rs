//! Queues events on their way from the driver (the peer's main task) to the application's event
//! streams. Each stream has its own queue.
//!
//! If a stream is not read, it loses its oldest events, and gets an `Event::Lagged` with their
//! number. Direct messages are not dropped in this way, because their senders are told that they
//! were delivered. Unread direct messages slow the senders down instead: see
//! [`EventSender::unread`].
//!
//! There is one exception. A stream that is no longer read, while another stream is, also loses
//! direct messages, so that it cannot block the other stream.
//!
//! Messages that arrive before the first stream for them is opened wait in the [`Backlog`].

mod backlog;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use easypeers_core::direct::{LEAST_BYTES, QUEUE_BYTES};
use tokio::sync::Notify;

use self::backlog::Backlog;
use crate::model::{Event, MAX_MESSAGE};
use crate::rt::Clock;

/// The most events that one stream buffers, not counting direct messages.
///
/// This is enough for the bursts of a room. Beyond it, the oldest events are dropped and counted in
/// [`Event::Lagged`].
pub const EVENT_QUEUE: usize = 4096;

/// The most bytes of broadcasts that one stream buffers, which is four messages of the largest
/// size.
///
/// Beyond it, the oldest events are dropped and counted in [`Event::Lagged`].
pub const EVENT_BYTES: usize = 4 * MAX_MESSAGE;

/// A stream that leaves direct messages unread for this long no longer holds up the other streams.
const UNREAD_STREAM_TIMEOUT: Duration = Duration::from_secs(10);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing here panics while it holds a lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the size of an event in bytes, and whether it is a direct message whose delivery is
/// acknowledged to its sender.
fn weigh(event: &Event) -> (usize, bool) {
    match event {
        // Messages of Easypeers 1 (the older JavaScript library) are unverified and get no
        // acknowledgement, so their sender cannot be slowed down.
        Event::Message(message) => (
            message.data.as_bytes().len(),
            message.direct && message.verified,
        ),
        Event::Channel(batch) => (batch.bytes, batch.is_direct),
        _ => (0, false),
    }
}

/// A FIFO of either direct messages or other events. Each entry has its size, and a sequence number
/// with which a stream's two lanes are merged in order.
#[derive(Debug, Default)]
struct Lane {
    events: VecDeque<(u64, usize, Event)>,
    bytes: usize,
}

impl Lane {
    fn push(&mut self, number: u64, bytes: usize, event: Event) {
        self.bytes += bytes;
        self.events.push_back((number, bytes, event));
    }

    fn pop(&mut self) -> Option<Event> {
        let (_, bytes, event) = self.events.pop_front()?;
        self.bytes -= bytes;
        Some(event)
    }

    fn first_number(&self) -> u64 {
        self.events.front().map_or(u64::MAX, |(number, ..)| *number)
    }

    /// Drops the oldest events beyond these limits. Returns how many.
    fn trim(&mut self, events: usize, bytes: usize) -> u64 {
        let mut dropped = 0;
        while self.events.len() > events || self.bytes > bytes {
            self.pop();
            dropped += 1;
        }
        dropped
    }
}

/// The unread events of one stream.
#[derive(Debug, Default)]
struct Queue {
    directs: Lane,
    others: Lane,
    /// The sequence number of the last event that was pushed.
    count: u64,
    /// Events that were dropped and not reported yet.
    lost: u64,
    is_closed: bool,
    /// Whether the queue has been read since `active` was last updated.
    was_read: bool,
    /// When the queue was last seen to be read, or to have no direct messages.
    active: Duration,
}

impl Queue {
    fn push(&mut self, event: Event) {
        self.count += 1;
        let (bytes, is_acknowledged) = weigh(&event);
        if is_acknowledged {
            self.was_read |= self.directs.events.is_empty();
            self.directs.push(self.count, bytes.max(LEAST_BYTES), event);
        } else {
            self.others.push(self.count, bytes, event);
            self.lost += self.others.trim(EVENT_QUEUE, EVENT_BYTES);
        }
    }

    fn pop(&mut self) -> Option<Event> {
        self.was_read = true;
        if self.lost > 0 {
            Some(Event::Lagged(std::mem::take(&mut self.lost)))
        } else if self.directs.first_number() < self.others.first_number() {
            self.directs.pop()
        } else {
            self.others.pop()
        }
    }

    /// Whether the stream has left direct messages unread for `UNREAD_STREAM_TIMEOUT`. Activity is
    /// sampled only by this call, so that pushing and popping need no clock.
    fn is_abandoned(&mut self, now: Duration) -> bool {
        if std::mem::take(&mut self.was_read) || self.directs.events.is_empty() {
            self.active = now;
        }
        now >= self.active + UNREAD_STREAM_TIMEOUT
    }
}

/// The filter that decides which events a stream gets.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// All events except the messages of channels.
    #[default]
    Plain,
    /// The messages of one channel.
    Channel(Arc<str>),
    /// All events except messages. The library uses this itself, because it must leave the backlog
    /// of messages to the application.
    Changes,
    All,
}

impl Wanted {
    fn includes(&self, event: &Event) -> bool {
        match (self, event) {
            (Self::All, _) => true,
            (Self::Channel(name), Event::Channel(batch)) => *name == batch.name,
            (Self::Channel(_), _) | (_, Event::Channel(_)) | (Self::Changes, Event::Message(_)) => {
                false
            }
            (Self::Plain | Self::Changes, _) => true,
        }
    }
}

#[derive(Debug, Default)]
struct Stream {
    wanted: Wanted,
    queue: Mutex<Queue>,
    changed: Notify,
}

/// The streams of one peer. They end when this is dropped.
#[derive(Debug)]
struct Streams {
    all: Mutex<Vec<Arc<Stream>>>,
    /// To avoid deadlocks, lock this only while holding the lock of `all`.
    backlog: Mutex<Backlog>,
    clock: Clock,
}

impl Drop for Streams {
    fn drop(&mut self) {
        for stream in lock(&self.all).iter() {
            lock(&stream.queue).is_closed = true;
            stream.changed.notify_one();
        }
    }
}

/// The handle with which the driver sends events to all streams.
#[derive(Debug, Clone)]
pub(crate) struct EventSender(Arc<Streams>);

impl EventSender {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Streams {
            all: Mutex::default(),
            backlog: Mutex::default(),
            clock: Clock::start(),
        }))
    }

    /// Queues an event in every stream that wants it, or a message that none wants in the backlog.
    pub(crate) fn send(&self, event: Event) {
        let streams = lock(&self.0.all);
        let mut is_taken = false;
        for stream in streams
            .iter()
            .filter(|stream| stream.wanted.includes(&event))
        {
            lock(&stream.queue).push(event.clone());
            stream.changed.notify_one();
            is_taken = true;
        }
        if let Event::Leave(member) = &event {
            lock(&self.0.backlog).forget_values(|(from, _)| from == member.address);
        }
        if !is_taken && matches!(event, Event::Message(_) | Event::Channel(_)) {
            lock(&self.0.backlog).keep(&self.0.clock, event);
        }
    }

    /// The bytes of direct messages that the slowest stream has not read. Above [`QUEUE_BYTES`],
    /// the driver accepts no more direct messages.
    ///
    /// Streams that are no longer read are ignored and trimmed, as long as another stream is being
    /// read.
    pub(crate) fn unread(&self) -> usize {
        let streams = lock(&self.0.all);
        let unread = |stream: &Arc<Stream>| lock(&stream.queue).directs.bytes;
        if streams.len() <= 1 {
            return streams.first().map_or(0, unread);
        }
        let now = self.0.clock.now();
        let (abandoned, read): (Vec<_>, Vec<_>) =
            (streams.iter()).partition(|stream| lock(&stream.queue).is_abandoned(now));
        let Some(slowest) = read.into_iter().map(unread).max() else {
            return abandoned.into_iter().map(unread).max().unwrap_or(0);
        };
        for stream in abandoned {
            let mut queue = lock(&stream.queue);
            queue.lost += queue.directs.trim(usize::MAX, QUEUE_BYTES);
        }
        slowest
    }

    pub(crate) fn downgrade(&self) -> WeakEventSender {
        WeakEventSender(Arc::downgrade(&self.0))
    }
}

/// A handle that opens new streams. It does not keep the streams open once the driver has ended.
#[derive(Debug, Clone)]
pub(crate) struct WeakEventSender(Weak<Streams>);

impl WeakEventSender {
    /// Opens a stream of the events from now on. If the driver has ended, the stream is empty.
    pub(crate) fn subscribe(&self) -> EventReceiver {
        self.subscribe_to(Wanted::Plain)
    }

    pub(crate) fn subscribe_to(&self, wanted: Wanted) -> EventReceiver {
        let stream = Arc::new(Stream {
            wanted,
            ..Stream::default()
        });
        match self.0.upgrade() {
            Some(streams) => {
                let mut all = lock(&streams.all);
                lock(&streams.backlog).hand_over(
                    streams.clock.now(),
                    &stream.wanted,
                    &mut lock(&stream.queue),
                );
                all.push(Arc::clone(&stream));
            }
            None => lock(&stream.queue).is_closed = true,
        }
        EventReceiver {
            stream,
            streams: Weak::clone(&self.0),
        }
    }
}

/// The receiving end of one stream.
#[derive(Debug)]
pub(crate) struct EventReceiver {
    stream: Arc<Stream>,
    streams: Weak<Streams>,
}

impl EventReceiver {
    /// The next event, or `None` once the driver has ended. This method is cancel safe.
    #[expect(clippy::needless_pass_by_ref_mut, reason = "only one task may wait")]
    pub(crate) async fn recv(&mut self) -> Option<Event> {
        loop {
            {
                let mut queue = lock(&self.stream.queue);
                let event = queue.pop();
                if event.is_some() || queue.is_closed {
                    return event;
                }
            }
            self.stream.changed.notified().await;
        }
    }
}

impl Drop for EventReceiver {
    fn drop(&mut self) {
        if let Some(streams) = self.streams.upgrade() {
            lock(&streams.all).retain(|stream| !Arc::ptr_eq(stream, &self.stream));
        }
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::{MessageId, PeerId};

    use super::*;
    use crate::model::{Data, Message};

    fn message(number: u64, data: &Arc<[u8]>, direct: bool) -> Event {
        Event::Message(Message {
            id: MessageId::new([1; 20]),
            from: PeerId::new([2; 20]),
            data: Data::Binary(Arc::clone(data)),
            direct,
            verified: true,
            user: None,
            hops: 1,
            time_ms: number,
            late: false,
        })
    }

    #[tokio::test]
    async fn large_broadcasts_that_nobody_reads_are_bounded_in_bytes() {
        let events = EventSender::new();
        let mut receiver = events.downgrade().subscribe();
        let data: Arc<[u8]> = vec![0; MAX_MESSAGE / 2].into();
        for number in 0..100 {
            events.send(message(number, &data, false));
        }
        assert_eq!(Arc::strong_count(&data) - 1, 8, "copies of 8 MiB");
        assert_eq!(receiver.recv().await, Some(Event::Lagged(92)));
        for number in 92..100 {
            assert_eq!(receiver.recv().await, Some(message(number, &data, false)));
        }
        assert_eq!(Arc::strong_count(&data), 1);
        // What was read takes no room.
        for number in 0..8 {
            events.send(message(number, &data, false));
            assert_eq!(receiver.recv().await, Some(message(number, &data, false)));
        }
    }

    #[tokio::test]
    async fn more_events_than_the_queue_holds_are_counted_and_direct_messages_are_kept() {
        let events = EventSender::new();
        let weak = events.downgrade();
        let mut receiver = weak.subscribe();
        let (count, data) = (EVENT_QUEUE as u64 + 5, Arc::from([1]));
        for number in 0..count {
            events.send(message(number, &data, true));
            events.send(message(number, &data, false));
        }
        assert_eq!(events.unread(), count as usize * LEAST_BYTES);
        drop(events);
        assert_eq!(receiver.recv().await, Some(Event::Lagged(5)));
        for number in 0..count {
            assert_eq!(receiver.recv().await, Some(message(number, &data, true)));
            if number >= 5 {
                assert_eq!(receiver.recv().await, Some(message(number, &data, false)));
            }
        }
        assert_eq!(receiver.recv().await, None);
        assert_eq!(weak.subscribe().recv().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_replaces_another_gets_direct_messages_and_counts_old_broadcasts() {
        let events = EventSender::new();
        let (weak, data) = (events.downgrade(), Arc::from([1]));
        drop(weak.subscribe());
        events.send(message(0, &data, false));
        events.send(message(1, &data, true));
        tokio::time::advance(Duration::from_secs(12)).await;
        events.send(message(2, &data, false));
        let mut late = weak.subscribe();
        drop(events);
        assert_eq!(late.recv().await, Some(Event::Lagged(1)));
        assert_eq!(late.recv().await, Some(message(1, &data, true)));
        assert_eq!(late.recv().await, Some(message(2, &data, false)));
        assert_eq!(late.recv().await, None);
    }

    #[tokio::test]
    async fn direct_messages_wait_for_the_first_stream_and_those_beyond_the_limit_are_counted() {
        let events = EventSender::new();
        let weak = events.downgrade();
        let _of_the_library = weak.subscribe_to(Wanted::Changes);
        let _of_a_channel = weak.subscribe_to(Wanted::Channel("chat".into()));
        let (count, data) = (EVENT_QUEUE as u64 + 3, Arc::from([1]));
        for number in 0..count {
            events.send(message(number, &data, true));
        }
        assert_eq!(events.unread(), 0, "they hold up no sender");
        let [mut first, mut second] = [(); 2].map(|()| weak.subscribe());
        drop(events);
        assert_eq!(first.recv().await, Some(Event::Lagged(3)));
        for number in 3..count {
            assert_eq!(first.recv().await, Some(message(number, &data, true)));
        }
        assert_eq!((first.recv().await, second.recv().await), (None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn broadcasts_wait_ten_seconds_for_the_first_stream() {
        let (events, data) = (EventSender::new(), Arc::from([1]));
        let sent = [true, false, false, true, false].into_iter().zip(0..);
        let sent: Vec<_> = sent
            .map(|(direct, number)| message(number, &data, direct))
            .collect();
        for event in &sent {
            events.send(event.clone());
            tokio::time::advance(Duration::from_secs(3)).await;
        }
        let [mut first, mut second] = [(); 2].map(|()| events.downgrade().subscribe());
        drop(events);
        assert_eq!(first.recv().await, Some(Event::Lagged(1)));
        for at in [0, 2, 3, 4] {
            assert_eq!(first.recv().await.as_ref(), Some(&sent[at]));
        }
        assert_eq!((first.recv().await, second.recv().await), (None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_nobody_reads_holds_up_another_one_for_ten_seconds() {
        let events = EventSender::new();
        let [mut read, mut unread] = [(); 2].map(|()| events.downgrade().subscribe());
        let data: Arc<[u8]> = vec![0; MAX_MESSAGE].into();
        for number in 0..5 {
            events.send(message(number, &data, true));
        }
        assert_eq!(events.unread(), 5 * MAX_MESSAGE);
        tokio::time::advance(UNREAD_STREAM_TIMEOUT).await;
        assert_eq!(events.unread(), 5 * MAX_MESSAGE, "neither is read");
        read.recv().await;
        assert_eq!(events.unread(), 4 * MAX_MESSAGE);
        assert_eq!(unread.recv().await, Some(Event::Lagged(1)));
        drop((read, unread));
        assert_eq!(events.unread(), 0);
    }
}
