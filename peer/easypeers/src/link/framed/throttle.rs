//! Rate limits for the frames and bytes that we read from one neighbour.
//!
//! A neighbour that exceeds them loses nothing. We pause reading, which applies backpressure.

use std::time::Duration;

use easypeers_core::rate::TokenBucket;
use easypeers_proto::wire::frame::{Direct, Gossip, Progress, Receipt};

use crate::model::Limits;
use crate::rt::Clock;

/// Frames above this size count only towards the byte rate, not towards the frame rate.
pub(super) const MAX_SMALL_FRAME_BYTES: usize = 4 << 10;

/// How much a frame counts towards the frame rate.
///
/// Direct messages, receipts and PROGRESS frames are cheap, because they need no verification and
/// cause no further frames to other peers. Broadcasts (GOSSIP) are discounted because one neighbour
/// may forward them for the whole room, and each author has a separate limit.
pub(super) fn weight(frame: &[u8]) -> f32 {
    match frame.first() {
        _ if frame.len() > MAX_SMALL_FRAME_BYTES => 0.0,
        Some(&(Direct::KIND | Receipt::KIND | Progress::KIND)) => 1.0 / 16.0,
        Some(&Gossip::KIND) => 1.0 / 5.0,
        _ => 1.0,
    }
}

/// Limits how fast a neighbour is read.
pub(super) struct Throttle {
    clock: Clock,
    limits: Limits,
    frames: TokenBucket,
    bytes: TokenBucket,
}

impl Throttle {
    pub(super) fn new(limits: Limits) -> Self {
        let clock = Clock::start();
        Self {
            frames: TokenBucket::full(clock.now(), limits.link_frames),
            bytes: TokenBucket::full(clock.now(), limits.link_bytes),
            clock,
            limits,
        }
    }

    /// Counts what was read. `frames` is the sum of the frames' weights (see `weight`). Returns how
    /// long to pause reading, which is zero within the rates.
    pub(super) fn charge(&mut self, frames: f32, bytes: usize) -> Duration {
        let now = self.clock.now();
        let frames = self.frames.charge(now, self.limits.link_frames, frames);
        let bytes = self.bytes.charge(now, self.limits.link_bytes, bytes as f32);
        frames.max(bytes)
    }
}
