//! Serves the second data channel of a link.
//!
//! This channel is unordered and has no retransmissions. It carries only LATEST frames, which hold
//! values such as cursor positions that the next value supersedes.
//!
//! Invariants:
//!
//! - A datagram never waits behind the link's other frames. It is dropped if it cannot be sent at
//!   once.
//! - A datagram that is malformed, too large or over the rate limit is dropped and counted. It does
//!   not close the link.
//! - The channel is created before the handshakes, so it exists by the time that the neighbour
//!   learns that we support it.

use std::sync::Arc;

use easypeers_core::latest::ACCEPTED;
use easypeers_core::rate::TokenBucket;
use easypeers_core::time::Mono;
use easypeers_proto::wire::frame::Frame;
use tokio::sync::mpsc;

use super::ends::{Ends, FromLink};
use crate::link::Datagrams;
use crate::rt::Clock;

/// The limit on datagrams that wait for the link's task. It has room for a burst of values and a
/// burst of receipts. Further datagrams are dropped.
const MAX_QUEUED_DATAGRAMS: usize = 128;

/// The handle through which the driver sends datagrams on one link.
#[derive(Debug)]
pub(crate) struct DatagramSender(mpsc::Sender<Arc<Vec<u8>>>);

impl DatagramSender {
    /// Queues a datagram. Returns false if the queue is full or the link has ended.
    pub(crate) fn send(&self, frame: Arc<Vec<u8>>) -> bool {
        self.0.try_send(frame).is_ok()
    }
}

/// The datagrams that wait for a link's task.
#[derive(Debug)]
pub(crate) struct DatagramQueue(mpsc::Receiver<Arc<Vec<u8>>>);

impl DatagramQueue {
    pub(crate) fn new() -> (DatagramSender, Self) {
        let (sender, queue) = mpsc::channel(MAX_QUEUED_DATAGRAMS);
        (DatagramSender(sender), Self(queue))
    }

    /// Sends and receives datagrams. If this channel fails, the link continues without it.
    pub(in crate::link) async fn carry(mut self, channel: Datagrams, ends: Ends) {
        tokio::join!(self.write(&channel, &ends), read(&channel, &ends));
    }

    async fn write(&mut self, channel: &Datagrams, ends: &Ends) {
        while let Some(frame) = self.0.recv().await {
            if channel.send(&frame).await {
                ends.traffic.sent.add(frame.len());
            } else {
                ends.traffic.datagrams_unsent.add(1);
            }
        }
    }
}

async fn read(channel: &Datagrams, ends: &Ends) {
    let clock = Clock::start();
    let mut allowance = TokenBucket::full(clock.now(), ACCEPTED);
    while let Some((bytes, unread)) = channel.recv().await {
        ends.traffic.received.add(bytes.len());
        let is_taken = takes(&mut allowance, clock.now(), &bytes);
        ends.traffic
            .datagrams_refused
            .add(unread + usize::from(!is_taken));
        if is_taken {
            ends.tell(FromLink::Frame(bytes)).await;
        }
    }
}

/// Whether a received datagram is within the rate limit and is a well-formed LATEST frame.
fn takes(allowance: &mut TokenBucket, now: Mono, bytes: &[u8]) -> bool {
    allowance.take(now, ACCEPTED) && matches!(Frame::decode(bytes), Ok(Frame::Latest(_)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use easypeers_proto::wire::frame::Latest;

    use super::*;

    #[test]
    fn datagrams_beyond_the_rate_are_not_taken() {
        let mut allowance = TokenBucket::full(Mono::ZERO, ACCEPTED);
        let mut taken = |now| {
            let all = (0..10_000).filter(|_| takes(&mut allowance, now, &[Latest::KIND, 0]));
            all.count() as f32
        };
        assert_eq!(taken(Mono::ZERO), ACCEPTED.burst);
        assert_eq!(taken(Duration::from_millis(500)), ACCEPTED.per_second / 2.0);
    }
}
