//! The code that both kinds of side channel share.
//!
//! A link normally uses one WebRTC data
//! channel. A *side channel* is the link's second transport, for large transfers: QUIC between
//! native peers, or extra WebRTC connections if one end is a browser. Frames wait in the link's
//! *outbox*, where they are queued by *source* (their author).
//!
//! A side channel carries *lanes*, which are ordered streams of frames. The bulk lane takes large
//! frames. QUIC also has a quick lane, so that small frames do not wait behind large ones.
//!
//! Invariants:
//!
//! - A frame is kept until the neighbour confirms it. When a side channel ends, its unconfirmed
//!   frames are sent again on the data channel.
//! - The frames of one source arrive in the order in which they were queued, apart from duplicates.
//!   The receiver reads a lane only after the earlier frames on the data channel, and a small frame
//!   never overtakes a large one of its source.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use easypeers_proto::wire::stream::lanes::{Counts, Lane};
use futures_util::future::{Fuse, FusedFuture, FutureExt};
use tokio::sync::watch;

use super::ends::{Ends, FromLink};
use super::outbox::{Outbox, Taken};
use super::throttle::{MAX_SMALL_FRAME_BYTES, Throttle, weight};
use crate::model::Limits;
use crate::rt::{self, Clock};

/// The pause after a side channel has failed. After each failure in a row, this side waits twice as
/// long before it starts another.
pub(super) const MIN_RESTART_DELAY: Duration = Duration::from_secs(1);
const MAX_RESTART_DELAY: Duration = Duration::from_secs(300);

/// A side channel that has lasted this long resets the restart delay.
const STABLE_CHANNEL_AGE: Duration = Duration::from_secs(30);

/// The bytes that are read from each lane and passed to the driver in one batch.
const LANE_BATCH_BYTES: usize = 256 << 10;

/// An unconfirmed frame counts as at least this many bytes.
const MIN_FRAME_COST: usize = 256;

/// Returns the next restart delay, given the previous one and how long the failed side channel
/// lasted.
pub(super) fn next_pause(pause: Duration, lasted: Duration) -> Duration {
    match lasted > STABLE_CHANNEL_AGE {
        true => MIN_RESTART_DELAY,
        false => (2 * pause).clamp(MIN_RESTART_DELAY, MAX_RESTART_DELAY),
    }
}

/// The operations of a connected side channel.
pub(super) trait Lanes {
    type Error;

    /// Time without a confirmation after which the data channel takes over, and the error for that.
    const STALL_TIMEOUT: Duration;
    const STALL_ERROR: Self::Error;

    /// The side channel is closed when it has carried nothing for this long.
    const IDLE_TIMEOUT: Duration;

    /// Without a quick lane, small frames stay on the data channel.
    const HAS_QUICK_LANE: bool;

    /// Is called before any other method, with the number of data channel frames that the receiver
    /// must read before the lanes.
    fn begin(&mut self, _after: u64) {}

    /// Whether the lane accepts another frame while `kept` of its bytes are unconfirmed.
    fn has_room(&mut self, lane: Lane, kept: usize) -> Result<bool, Self::Error>;

    /// Queues a frame in a lane that has room.
    fn send(&mut self, lane: Lane, frame: &[u8]);

    /// How many of our frames the other side has confirmed.
    fn taken(&mut self) -> Result<Counts, Self::Error>;

    /// Reports the bytes of the frames that the other side has newly confirmed.
    fn on_confirmed(&mut self, ends: &Ends, bytes: usize);

    /// Returns received frames, up to about `most` bytes per lane. `after` is the number of frames
    /// received on the data channel so far.
    fn receive(&mut self, after: u64, most: usize) -> Result<Vec<Vec<u8>>, Self::Error>;

    /// Confirms all frames that were received.
    fn confirm(&mut self);

    /// Sends what it can, and then waits for the next event. This must be cancel safe.
    async fn turn(&mut self) -> Result<(), Self::Error>;
}

/// The frames of one lane that the neighbour has not confirmed.
#[derive(Default)]
struct Kept {
    frames: VecDeque<Taken>,
    /// The bytes of `frames`, counting at least [`MIN_FRAME_COST`] for each.
    cost: usize,
    /// How many frames of this lane the neighbour has confirmed so far.
    confirmed: u64,
}

/// Our unconfirmed frames on a side channel. Dropping this returns them to the outbox.
struct Sending<'a> {
    outbox: &'a Outbox,
    lanes: [Kept; 2],
}

impl Sending<'_> {
    fn is_empty(&self) -> bool {
        self.lanes.iter().all(|lane| lane.frames.is_empty())
    }

    /// Forgets the frames up to these counts, and returns their bytes.
    fn confirm(&mut self, counts: Counts) -> usize {
        let mut bytes = 0;
        for (lane, count) in self.lanes.iter_mut().zip(counts) {
            while lane.confirmed < count
                && let Some(taken) = lane.frames.pop_front()
            {
                lane.confirmed += 1;
                lane.cost -= taken.frame.len().max(MIN_FRAME_COST);
                bytes += taken.frame.len();
                self.outbox.confirm(&taken);
            }
        }
        bytes
    }

    /// Moves frames from the outbox into the lanes while those have room, and returns their bytes.
    fn fill<L: Lanes>(&mut self, lanes: &mut L) -> Result<usize, L::Error> {
        let mut bytes = 0;
        loop {
            let [quick, bulk] = &self.lanes;
            let room = [
                L::HAS_QUICK_LANE && lanes.has_room(Lane::Quick, quick.cost)?,
                lanes.has_room(Lane::Bulk, bulk.cost)?,
            ];
            let lane = |source: &[u8; 20], length| {
                let is_bulk = !L::HAS_QUICK_LANE
                    || length > MAX_SMALL_FRAME_BYTES
                    || bulk
                        .frames
                        .iter()
                        .rev()
                        .any(|frame| frame.source == *source);
                let lane = if is_bulk { Lane::Bulk } else { Lane::Quick };
                room[lane as usize].then_some(lane)
            };
            let Some((lane, taken)) = self.outbox.take_diverted(lane) else {
                return Ok(bytes);
            };
            lanes.send(lane, &taken.frame);
            bytes += taken.frame.len();
            let kept = &mut self.lanes[lane as usize];
            kept.cost += taken.frame.len().max(MIN_FRAME_COST);
            kept.frames.push_back(taken);
        }
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        // A source's frames in the quick lane are always older than its frames in the bulk lane.
        let [quick, bulk] = std::mem::take(&mut self.lanes);
        self.outbox
            .restore(quick.frames.into_iter().chain(bulk.frames));
    }
}

/// The parts of a link that the side channel's task needs.
#[derive(Clone)]
pub(super) struct Side {
    pub(super) ends: Ends,
    /// Whether the link goes through a TURN server.
    pub(super) is_relayed: Arc<AtomicBool>,
    /// The neighbour's rate limit, which covers the data channel and the side channel together.
    throttle: Arc<Mutex<Throttle>>,
    /// The number of frames received on the data channel.
    arrived: watch::Receiver<u64>,
}

impl Side {
    /// `arrived` counts the frames received on the data channel.
    pub(super) fn new(ends: Ends, limits: Limits, arrived: watch::Receiver<u64>) -> Self {
        Self {
            ends,
            is_relayed: Arc::default(),
            throttle: Arc::new(Mutex::new(Throttle::new(limits))),
            arrived,
        }
    }

    /// As [`Throttle::charge`].
    pub(super) fn charge(&self, frames: f32, bytes: usize) -> Duration {
        let mut throttle = self.throttle.lock().unwrap_or_else(PoisonError::into_inner);
        throttle.charge(frames, bytes)
    }

    /// Carries frames both ways. Returns `Ok` once the side channel has been idle for
    /// `IDLE_TIMEOUT`, and an error if it fails or stalls.
    pub(super) async fn carry<L: Lanes>(&self, lanes: &mut L) -> Result<(), L::Error> {
        let mut sending = Sending {
            outbox: &self.ends.outbox,
            lanes: Default::default(),
        };
        lanes.begin(self.ends.outbox.divert(L::HAS_QUICK_LANE));
        let mut arrived = self.arrived.clone();
        // The batch of received frames that is being passed to the driver, this peer's main event
        // loop. The next batch is read only after that.
        let mut handing_over = pin!(Fuse::terminated());
        let clock = Clock::start();
        // When our frames last made progress, and when we last received a frame.
        let (mut moved, mut heard) = (Duration::ZERO, Duration::ZERO);
        // The timer for checking whether the side channel is idle or has stalled.
        let mut look = pin!(rt::sleep(MIN_RESTART_DELAY));
        loop {
            let was_empty = sending.is_empty();
            let confirmed = sending.confirm(lanes.taken()?);
            if confirmed > 0 {
                lanes.on_confirmed(&self.ends, confirmed);
            }
            let sent = sending.fill(lanes)?;
            self.ends.traffic.sent.add(sent);
            if confirmed > 0 || (was_empty && sent > 0) {
                moved = clock.now();
            }
            if handing_over.is_terminated() {
                let after = *arrived.borrow_and_update();
                let frames = lanes.receive(after, LANE_BATCH_BYTES)?;
                if !frames.is_empty() {
                    heard = clock.now();
                    handing_over.set(self.hand_over(frames).fuse());
                }
            }
            tokio::select! {
                biased;
                () = &mut handing_over => lanes.confirm(),
                () = &mut look => match sending.is_empty() {
                    true if clock.now() > moved.max(heard) + L::IDLE_TIMEOUT => return Ok(()),
                    false if clock.now() > moved + L::STALL_TIMEOUT => return Err(L::STALL_ERROR),
                    true => look.set(rt::sleep(5 * MIN_RESTART_DELAY)),
                    false => look.set(rt::sleep(MIN_RESTART_DELAY)),
                },
                turn = lanes.turn() => turn?,
                () = self.ends.outbox.more_for_side() => {}
                Ok(()) = arrived.changed() => {}
            }
        }
    }

    /// Passes frames to the driver, and waits if it is busy or the neighbour exceeds its rate
    /// limit. Nothing is confirmed in the meantime, which applies backpressure.
    async fn hand_over(&self, frames: Vec<Vec<u8>>) {
        for frame in frames {
            let (weight, bytes) = (weight(&frame), frame.len());
            self.ends.traffic.received.add(bytes);
            self.ends.tell(FromLink::Frame(frame)).await;
            let wait = self.charge(weight, bytes);
            if !wait.is_zero() {
                rt::sleep(wait).await;
            }
        }
    }
}
