//! Uses extra WebRTC connections as the [side channel](super::side) for large transfers on a link
//! (a connection to another peer) where at least one end is a browser.
//!
//! SCTP halves its rate for every lost packet, but each connection does so separately, so several
//! are faster on a lossy network. Small messages stay on the link's own data channel, where they no
//! longer wait behind large ones.
//!
//! Large frames are striped across the connections, in both directions. One set of connections
//! lasts for a *round*. If one of them breaks, the round ends and the link's data channel takes
//! over.
//!
//! - `bundle` holds the connections of a round.
//! - `pace` decides how many of them are used, and how many bytes are in flight.
//! - `allowance` limits how many connections a peer makes.
//!
//! Offers and answers travel only over the authenticated link, and contain the certificates'
//! fingerprints. DTLS therefore rejects anybody but the neighbour.

mod allowance;
mod bundle;
mod pace;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::frame::{Extra, ExtraStep, Frame, Progress};
use tokio::sync::mpsc;

pub(crate) use self::allowance::Extras;
use self::allowance::Share;
use self::bundle::Bundle;
use self::pace::Pace;
use super::outbox::Outbox;
use super::side::{Side, next_pause};
use crate::rt::{self, Clock};

/// A backlog that the link sends within this time is not worth an extra connection, which takes
/// longer to open.
const MIN_BACKLOG_DURATION: Duration = Duration::from_millis(200);

/// Why a round has ended, in words for the log.
type Ended = &'static str;

/// The state that we keep about the peer at the other end of the link, from one round to the next.
struct Neighbor {
    outbox: Arc<Outbox>,
    /// Our role on the link. Only the link's offerer makes offers, which avoids offer collisions.
    role: Role,
    /// The control frames that the neighbour sends on the link's data channel. EXTRA frames open
    /// and close connections. PROGRESS frames acknowledge our frames and measure the round trip.
    signals: mpsc::Receiver<Frame>,
    /// The number of the current or next round. Control frames carry it, so that late ones are
    /// recognised.
    round: u64,
    clock: Clock,
    pace: Pace,
    share: Share,
}

/// Runs the rounds of one link, one after the other. A round starts when the neighbour asks for it,
/// or when large frames have been waiting in our send queue for a while.
pub(super) async fn run(
    side: Side,
    extras: Arc<Extras>,
    role: Role,
    signals: mpsc::Receiver<Frame>,
) {
    let outbox = &side.ends.outbox;
    let mut neighbor = Neighbor {
        outbox: Arc::clone(outbox),
        role,
        signals,
        round: 0,
        clock: Clock::start(),
        pace: Pace::default(),
        share: Share::new(extras),
    };
    // Measure the base round-trip time now, because the path may never be idle again.
    neighbor.report(0, neighbor.probe(), 0);
    let mut pause = Duration::ZERO;
    loop {
        let call = tokio::select! {
            biased;
            call = neighbor.called() => Some(call),
            () = lasting_backlog(outbox, pause) => None,
        };
        let (round, start) = (neighbor.round, neighbor.clock.now());
        // Boxed, because most links never need it.
        let ended = Box::pin(async {
            let mut bundle = Bundle::new(&mut neighbor, &side);
            bundle.connect(call).await?;
            side.carry(&mut bundle).await
        });
        let why = ended.await.err().unwrap_or("not needed");
        tracing::debug!(link = side.ends.id.0, why, "extra connections closed");
        // Tell the neighbour that the round is over, unless it has ended the round itself.
        if neighbor.round == round {
            neighbor.round = round.saturating_add(1);
            neighbor.signal(ExtraStep::End, 0, "");
        }
        pause = next_pause(pause, neighbor.clock.now().saturating_sub(start));
    }
}

/// Sleeps for `pause`, and then waits for a backlog that still has a large frame after
/// `MIN_BACKLOG_DURATION`.
async fn lasting_backlog(outbox: &Outbox, pause: Duration) {
    rt::sleep(pause).await;
    loop {
        outbox.backlog().await;
        rt::sleep(MIN_BACKLOG_DURATION).await;
        if outbox.has_large() {
            return;
        }
    }
}

impl Neighbor {
    /// Waits until the neighbour starts a round, and returns its first signal.
    async fn called(&mut self) -> Extra {
        loop {
            match self.signals.recv().await {
                Some(Frame::Extra(extra)) if extra.round >= self.round => {
                    self.round = extra.round;
                    if matches!(extra.step, ExtraStep::Want | ExtraStep::Offer) {
                        return extra;
                    }
                }
                Some(Frame::Progress(progress)) => self.on_progress(progress, 0, 0),
                Some(_) => {}
                None => std::future::pending().await,
            }
        }
    }

    /// Echoes the neighbour's round-trip probe, and measures the echo of ours. `taken` is the
    /// number of its frames that we acknowledge, and `kept` is our bytes in flight.
    fn on_progress(&mut self, progress: Progress, taken: u64, kept: usize) {
        if progress.probe != 0 {
            self.report(taken, 0, progress.probe);
        }
        if let Some(sent) = progress.echo.checked_sub(1) {
            self.pace
                .on_echo(self.clock.now(), Duration::from_millis(sent), kept);
        }
    }

    /// The value for a round-trip probe: the time in milliseconds plus one, because zero means that
    /// there is no probe.
    fn probe(&self) -> u64 {
        self.clock.now().as_millis() as u64 + 1
    }

    /// Sends a PROGRESS frame. It acknowledges `taken` frames, and may carry our own `probe` or the
    /// `echo` of the neighbour's. Zero stands for no probe or echo.
    fn report(&self, taken: u64, probe: u64, echo: u64) {
        self.say(&Progress::new(self.round, taken, probe, echo).into());
    }

    /// Sends an EXTRA frame. `number` is the wanted number of connections for `Want`, and the
    /// offer's number for `Offer` and `Answer`.
    fn signal(&self, step: ExtraStep, number: u64, sdp: &str) {
        self.say(&Extra::new(step, self.round, number, sdp).into());
    }

    fn say(&self, frame: &Frame) {
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        self.outbox.push_signal(bytes);
    }
}
