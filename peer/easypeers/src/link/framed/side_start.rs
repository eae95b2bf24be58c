//! Starts the [side channel](super::side) that both ends of a link support, and forwards its
//! control frames to it from the data channel.
//!
//! A link's *side channel* is a second transport for large transfers: QUIC, or extra WebRTC
//! connections.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::{Capabilities, Extra, Frame, Progress};
use tokio::sync::{mpsc, watch};

use super::ends::{Ends, FromLink};
use super::extra::{self, Extras};
use super::side::Side;
use crate::link::carrier::Carrier;
use crate::model::Limits;
use crate::rt::{self, TaskGuard};

/// The limit on control frames that wait for the task of the extra connections. While the queue is
/// full, the data channel is not read.
const MAX_QUEUED_SIGNALS: usize = 32;

/// The kinds of side channel that this peer supports.
pub(crate) fn capabilities(uses_quic: bool) -> Capabilities {
    Capabilities {
        has_quic: cfg!(quic) && uses_quic,
        has_extra: true,
    }
}

/// The handle to the side channel that the data channel's reader holds. Dropping it ends the side
/// channel.
pub(super) struct SideChannel {
    side: Side,
    /// The number of frames received on the data channel.
    arrived: watch::Sender<u64>,
    role: Role,
    /// Whether either end of the link is a browser. Such a link uses extra WebRTC connections.
    has_page: bool,
    /// `None` once the neighbour has named its capabilities, or if the link can have no side
    /// channel.
    extras: Option<Arc<Extras>>,
    /// The queue of control frames for the task of the extra connections, once that runs.
    signals: Option<mpsc::Sender<Frame>>,
    task: Option<TaskGuard>,
    #[cfg(quic)]
    quic: Option<Box<crate::link::native::quic::Quic>>,
    /// The number that identifies this link at both ends. The handshake provides it.
    #[cfg(quic)]
    token: u64,
}

impl SideChannel {
    /// Takes what a side channel will need from `link`, and returns the link with the new handle.
    /// Only a WebRTC link can have a side channel. `is_page` says whether we run in a browser.
    pub(super) fn split_off(
        link: Carrier,
        role: Role,
        ends: &Ends,
        limits: Limits,
        extras: &Arc<Extras>,
        is_page: bool,
    ) -> (Carrier, Self) {
        #[cfg(quic)]
        let mut link = link;
        let (arrived, count) = watch::channel(0);
        let side = Self {
            side: Side::new(ends.clone(), limits, count),
            arrived,
            role,
            has_page: is_page,
            extras: matches!(link, Carrier::WebRtc(_)).then(|| Arc::clone(extras)),
            signals: None,
            task: None,
            #[cfg(quic)]
            quic: match &mut link {
                Carrier::WebRtc(link) => link.quic.take().map(Box::new),
                _ => None,
            },
            #[cfg(quic)]
            token: 0,
        };
        (link, side)
    }

    /// As [`Side::charge`].
    pub(super) fn charge(&self, frames: f32, bytes: usize) -> Duration {
        self.side.charge(frames, bytes)
    }

    /// Passes an event from the data channel to the driver, after the side channel has taken what
    /// it needs from it.
    pub(super) async fn tell(&mut self, event: FromLink) {
        let (mut is_frame, mut is_for_loop) = (false, true);
        match &event {
            #[cfg_attr(not(quic), expect(unused_variables, reason = "for QUIC"))]
            FromLink::Admitted { token, kind, .. } => {
                self.has_page |= *kind == PeerKind::Browser;
                #[cfg(quic)]
                (self.token = *token);
            }
            FromLink::Relayed(is) => self.side.is_relayed.store(*is, Ordering::Relaxed),
            FromLink::Frame(frame) => {
                is_frame = true;
                is_for_loop = self.on_frame(frame).await;
            }
            _ => {}
        }
        if is_for_loop {
            self.side.ends.tell(event).await;
        }
        self.arrived
            .send_modify(|frames| *frames += u64::from(is_frame));
    }

    /// Handles a frame if it concerns the side channel, and returns whether the driver must get the
    /// frame too.
    ///
    /// That is so for all but a well-formed PROGRESS frame, because the driver applies the
    /// per-frame rate limits and closes a link for a malformed frame.
    async fn on_frame(&mut self, frame: &[u8]) -> bool {
        let [Capabilities::KIND | Extra::KIND | Progress::KIND, ..] = frame else {
            return true;
        };
        match (Frame::decode(frame), &self.signals) {
            (Ok(Frame::Capabilities(theirs)), _) => self.start(theirs),
            (Ok(signal), Some(signals)) => drop(signals.send(signal).await),
            (Ok(_), _) => {}
            (Err(_), _) => return true,
        }
        frame[0] != Progress::KIND
    }

    /// Starts the task for the side channel that both ends support. Only frames of an authenticated
    /// neighbour get here.
    fn start(&mut self, theirs: Capabilities) {
        let Some(extras) = self.extras.take() else {
            return;
        };
        let side = self.side.clone();
        if self.has_page && theirs.has_extra {
            let (sender, signals) = mpsc::channel(MAX_QUEUED_SIGNALS);
            self.signals = Some(sender);
            self.task = Some(rt::spawn_guarded(extra::run(
                side, extras, self.role, signals,
            )));
            #[cfg(quic)]
            return;
        }
        #[cfg(quic)]
        if let Some(quic) = (self.quic.take()).filter(|_| theirs.has_quic) {
            self.task = Some(rt::spawn_guarded(super::quic::run(
                side,
                quic.listen(self.token),
            )));
        }
    }
}
