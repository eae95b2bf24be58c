//! Extra WebRTC connections as the [side channel](super::side) of a link with a page. SCTP halves its rate for every lost packet, and
//! each connection does so on its own. Small messages keep the link to themselves.
//!
//! The connections of one *round* carry one lane in stripes, both ways. If one of them breaks, the round ends and the link takes over.
//!
//! - `bundle`: the connections of a round.
//! - `pace`: how many of them are used, and how much is in flight.
//! - `allowance`: how many a peer makes.
//!
//! Invariant: their descriptions travel only on the admitted link, and name the certificates. So DTLS refuses anybody but the neighbour.

mod allowance;
mod bundle;
mod pace;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::frame::{Addition, Extra, ExtraStep, Progress};
use tokio::sync::mpsc;

pub(crate) use self::allowance::Extras;
use self::allowance::Share;
use self::bundle::Bundle;
use self::pace::Pace;
use super::outbox::Outbox;
use super::side::{Side, next_pause};
use crate::rt::{self, Clock};

/// A backlog that the link sends within this time is not worth an extra connection, which takes longer to open.
const MIN_BACKLOG_DURATION: Duration = Duration::from_millis(200);

/// Why a round has ended, in words for the log.
type Ended = &'static str;

/// What lasts from one round of a link to the next.
struct Neighbor {
    outbox: Arc<Outbox>,
    /// Only the link's offerer makes offers, so two never cross.
    role: Role,
    /// The EXTRA and PROGRESS frames that the neighbour sends.
    signals: mpsc::Receiver<Addition>,
    round: u64,
    clock: Clock,
    pace: Pace,
    share: Share,
}

/// Runs the rounds of one link, one after the other.
pub(super) async fn run(
    side: Side,
    extras: Arc<Extras>,
    role: Role,
    signals: mpsc::Receiver<Addition>,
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
    // Later there may be no moment without a queue.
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
        if neighbor.round == round {
            neighbor.round = round.saturating_add(1);
            neighbor.signal(ExtraStep::End, 0, "");
        }
        pause = next_pause(pause, neighbor.clock.now().saturating_sub(start));
    }
}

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
    /// Waits until it starts a round.
    async fn called(&mut self) -> Extra {
        loop {
            match self.signals.recv().await {
                Some(Addition::Extra(extra)) if extra.round >= self.round => {
                    self.round = extra.round;
                    if matches!(extra.step, ExtraStep::Want | ExtraStep::Offer) {
                        return extra;
                    }
                }
                Some(Addition::Progress(progress)) => self.on_progress(progress, 0, 0),
                Some(_) => {}
                None => std::future::pending().await,
            }
        }
    }

    /// Answers its probe, and measures ours. We have `taken` frames of it, and keep `kept` bytes for it.
    fn on_progress(&mut self, progress: Progress, taken: u64, kept: usize) {
        if progress.probe != 0 {
            self.report(taken, 0, progress.probe);
        }
        if let Some(sent) = progress.echo.checked_sub(1) {
            (self.pace).on_echo(self.clock.now(), Duration::from_millis(sent), kept);
        }
    }

    /// A probe is the time in milliseconds, plus one.
    fn probe(&self) -> u64 {
        self.clock.now().as_millis() as u64 + 1
    }

    fn report(&self, taken: u64, probe: u64, echo: u64) {
        self.say(&Progress::new(self.round, taken, probe, echo).into());
    }

    fn signal(&self, step: ExtraStep, number: u64, sdp: &str) {
        self.say(&Extra::new(step, self.round, number, sdp).into());
    }

    fn say(&self, frame: &Addition) {
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        self.outbox.push_signal(bytes);
    }
}
