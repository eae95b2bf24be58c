//! Replaces a link (a connection to another peer) that a tracker relays over WebSockets with a
//! WebRTC link, once WebRTC works.
//!
//! The peer that made the original offer keeps trying, with growing delays. The new offers and
//! answers travel on the relayed link itself, in frames of the type EXTRA, which has no other use
//! on such a link. They therefore need no signalling connection, and the tracker cannot read them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_core::message::Class;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::frame::{Extra, ExtraStep};
use tokio::sync::mpsc;

use super::frames::encode;
use super::pair::{KeyedLink, Origin};
use crate::link::carrier::{Direct, Pending};
use crate::link::framed::Outbox;
use crate::rt;

/// The delay before each try, in seconds. The last delay is repeated.
///
/// The delays grow because each try sends an offer and an answer through the tracker, which counts
/// them against its budget for relayed traffic.
const RETRY_DELAYS_S: [u16; 6] = [0, 5, 30, 60, 120, 300];

/// The index into [`RETRY_DELAYS_S`] at which two newly connected peers start. It skips the short
/// delays, because their first WebRTC connection is still being tried.
pub(super) const INITIAL_TRY_COUNT: usize = 2;

/// How long to wait for the answer to an offer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The attempts to upgrade one link through a tracker.
#[derive(Debug)]
pub(super) struct Upgrade {
    /// The WebRTC link that is to be made.
    pub(super) origin: Origin,
    /// Makes the WebRTC connections.
    pub(super) direct: Direct,
    /// The send queue of the relayed link.
    pub(super) outbox: Arc<Outbox>,
    /// The EXTRA frames that arrive on the link.
    pub(super) frames: mpsc::Receiver<Extra>,
    /// Whether we have waited for an offer before. Only the first offer is answered without a
    /// pause.
    pub(super) has_answered: bool,
}

impl Upgrade {
    /// Waits for the next try and makes it. `on_connection` is called for each WebRTC connection.
    ///
    /// The original offerer sleeps and then sends an offer, and the other peer waits for that
    /// offer. Returns the open connection, or `None` if this try has failed.
    pub(super) async fn try_once(&mut self, on_connection: impl Fn()) -> Option<KeyedLink> {
        let pair = Arc::clone(&self.origin.pair);
        let tries = pair.tries.load(Ordering::Relaxed);
        let pause = Duration::from_secs(RETRY_DELAYS_S[tries.min(RETRY_DELAYS_S.len() - 1)].into());
        let offer = if pair.role == Role::Offerer {
            rt::sleep(pause).await;
            None
        } else {
            // Each answer creates a WebRTC connection, so limit the rate at which a hostile
            // neighbour can make us answer.
            if std::mem::replace(&mut self.has_answered, true) {
                rt::sleep(pause / 8).await;
            }
            Some(self.next(ExtraStep::Offer, None).await)
        };
        pair.tries.store(tries + 1, Ordering::Relaxed);
        on_connection();
        let round = offer.as_ref().map_or(tries as u64, |(round, _)| *round);
        let offer = offer.map(|(_, sdp)| sdp);
        let pending = self.direct.describe(offer.as_deref()).await.ok();
        let theirs = match offer {
            Some(offer) => {
                // If we could not make an answer, send an empty one, so that the offerer does not
                // wait for its timeout.
                let sdp = pending.as_ref().map_or("", Pending::sdp);
                self.send(ExtraStep::Answer, round, sdp);
                offer
            }
            None => {
                self.send(ExtraStep::Offer, round, pending.as_ref()?.sdp());
                let answer = self.next(ExtraStep::Answer, Some(round));
                rt::timeout(ANSWER_TIMEOUT, answer).await?.1
            }
        };
        let opened = pending?.open(&theirs).await;
        opened.ok().map(|link| self.origin.with(link))
    }

    fn send(&self, step: ExtraStep, round: u64, sdp: &str) {
        let frame = encode(&Extra::new(step, round, 0, sdp).into());
        // If the queue is full, this try fails and another one follows.
        let _ = self.outbox.push(Class::Control, None, frame);
    }

    /// Waits for the next frame of this `step`, and of this `round` if one is given. Returns its
    /// round (the number of the try) and its SDP.
    async fn next(&mut self, step: ExtraStep, round: Option<u64>) -> (u64, String) {
        while let Some(frame) = self.frames.recv().await {
            if frame.step == step && round.is_none_or(|round| round == frame.round) {
                let sdp = String::from_utf8_lossy(&frame.sdp).into_owned();
                return (frame.round, sdp);
            }
        }
        // The link is gone, and this task is about to be dropped.
        std::future::pending().await
    }
}
