//! Congestion control for QUIC. It is the BBRv3 (draft-ietf-ccwg-bbr) of the `noq-proto` crate,
//! with two changes that apply while the path is not congested:
//!
//! - Packet loss below 2 % is hidden from BBR. The draft has the same threshold, but applies it to
//!   each round trip, where random loss of 1 % often exceeds it.
//! - Packets are paced by the congestion window instead of BBR's rate. The pacer accumulates at
//!   most 2 ms of credit, so on a busy machine a sender never reaches the measured rate, and the
//!   estimate keeps falling.
//!
//! Both changes keep a bottleneck's queue full, which would starve TCP flows that use Cubic. They
//! are therefore suspended for a while after a loss that coincides with high queueing delay.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noq_proto::RttEstimator;
use noq_proto::congestion::{Bbr3Config, Controller, ControllerFactory, ControllerMetrics};

/// One loss may be ignored for every this many acknowledged packets.
const ACKS_PER_EXCUSED_LOSS: u32 = 50;

/// The number of losses that a new connection may ignore, and the most that acknowledgements can
/// earn.
const INITIAL_EXCUSED_LOSSES: u32 = 8;
const MAX_EXCUSED_LOSSES: u32 = 16;

/// Queueing delay is high if it exceeds both a quarter of the minimum round-trip time and this
/// value. A busy machine adds less.
const MIN_LONG_QUEUE_DELAY: Duration = Duration::from_millis(10);

/// How long a path counts as congested. It is about the time in which Cubic fills a queue again.
const CONGESTION_HOLD_TIME: Duration = Duration::from_secs(3);

/// The initial congestion window, in bytes. It is safe because the WebRTC data channel has just had
/// four times as much in flight on this path.
const INITIAL_WINDOW: u64 = 32 << 10;

#[derive(Debug)]
pub(super) struct Factory;

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let mut config = Bbr3Config::default();
        config.initial_window(INITIAL_WINDOW);
        Box::new(Tolerant {
            bbr: Arc::new(config).build(now, mtu),
            losses: Losses::new(),
        })
    }
}

/// Tells random losses from those of congestion.
#[derive(Debug, Clone)]
struct Losses {
    /// The acknowledged packets that have not been spent on ignoring a loss yet.
    credit: u32,
    is_queue_long: bool,
    congested_until: Option<Instant>,
}

impl Losses {
    fn new() -> Self {
        Self {
            credit: INITIAL_EXCUSED_LOSSES * ACKS_PER_EXCUSED_LOSS,
            is_queue_long: false,
            congested_until: None,
        }
    }

    fn on_ack(&mut self, now: Instant, rtt: Duration, least_rtt: Duration) {
        self.credit = (self.credit + 1).min(MAX_EXCUSED_LOSSES * ACKS_PER_EXCUSED_LOSS);
        self.is_queue_long = rtt > least_rtt + MIN_LONG_QUEUE_DELAY.max(least_rtt / 4);
        self.congested_until.take_if(|until| *until <= now);
    }

    /// Records a loss, and returns whether to hide it from BBR.
    fn excuses(&mut self, now: Instant) -> bool {
        if self.is_queue_long {
            self.congested_until = Some(now + CONGESTION_HOLD_TIME);
        }
        let is_excused = !self.is_congested() && self.credit >= ACKS_PER_EXCUSED_LOSS;
        if is_excused {
            self.credit -= ACKS_PER_EXCUSED_LOSS;
        }
        is_excused
    }

    fn is_congested(&self) -> bool {
        self.congested_until.is_some()
    }
}

/// BBR with the two changes that the top of this file describes.
#[derive(Debug)]
struct Tolerant {
    bbr: Box<dyn Controller>,
    losses: Losses,
}

impl Controller for Tolerant {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        packet: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.losses.on_ack(now, rtt.get(), rtt.min());
        self.bbr.on_ack(now, sent, bytes, packet, app_limited, rtt);
    }

    fn on_packet_lost(&mut self, bytes: u16, packet: u64, now: Instant) {
        if !self.losses.excuses(now) {
            self.bbr.on_packet_lost(bytes, packet, now);
        }
    }

    fn on_sent(&mut self, now: Instant, bytes: u64, largest: u64) {
        self.bbr.on_sent(now, bytes, largest);
    }

    fn on_packet_sent(&mut self, now: Instant, bytes: u16, packet: u64) {
        self.bbr.on_packet_sent(now, bytes, packet);
    }

    fn on_cwnd_limited(&mut self) {
        self.bbr.on_cwnd_limited();
    }

    fn on_end_acks(&mut self, now: Instant, flight: u64, app_limited: bool, largest: Option<u64>) {
        self.bbr.on_end_acks(now, flight, app_limited, largest);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        is_ecn: bool,
        bytes: u64,
        largest: u64,
    ) {
        self.bbr
            .on_congestion_event(now, sent, is_persistent, is_ecn, bytes, largest);
    }

    fn on_spurious_congestion_event(&mut self) {
        self.bbr.on_spurious_congestion_event();
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.bbr.on_mtu_update(mtu);
    }

    fn on_ack_frequency_update(&mut self, threshold: u64, delay: Duration) {
        self.bbr.on_ack_frequency_update(threshold, delay);
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.bbr.metrics();
        if !self.losses.is_congested() {
            // Without these values, the pacer derives its rate from the congestion window.
            metrics.pacing_rate = None;
            metrics.send_quantum = None;
        }
        metrics
    }

    fn window(&self) -> u64 {
        self.bbr.window()
    }

    fn initial_window(&self) -> u64 {
        self.bbr.initial_window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self {
            bbr: self.bbr.clone_box(),
            losses: self.losses.clone(),
        })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RTT: Duration = Duration::from_millis(50);

    #[test]
    fn random_losses_are_excused_up_to_two_percent() {
        let (mut losses, now) = (Losses::new(), tokio::time::Instant::now().into_std());
        assert!((0..INITIAL_EXCUSED_LOSSES).all(|_| losses.excuses(now)));
        (1..ACKS_PER_EXCUSED_LOSS).for_each(|_| losses.on_ack(now, RTT, RTT));
        assert!(!losses.excuses(now));
        losses.on_ack(now, RTT, RTT);
        assert!(losses.excuses(now) && !losses.is_congested());
    }

    #[test]
    fn after_a_loss_in_a_long_queue_none_is_excused_for_a_while() {
        let (mut losses, start) = (Losses::new(), tokio::time::Instant::now().into_std());
        losses.on_ack(start, RTT + Duration::from_millis(20), RTT);
        assert!(!losses.is_congested() && !losses.excuses(start));
        losses.on_ack(start + CONGESTION_HOLD_TIME / 2, RTT, RTT);
        assert!(!losses.excuses(start + CONGESTION_HOLD_TIME / 2));
        losses.on_ack(start + CONGESTION_HOLD_TIME, RTT, RTT);
        assert!(losses.excuses(start + CONGESTION_HOLD_TIME));
    }
}
