//! The task that runs one link.
//!
//! It runs the handshakes, decodes incoming bytes into events for the driver, and writes the frames
//! from the link's send queue, the *outbox*.
//!
//! It also limits the rate at which the neighbour is read, sends keep-alives, and reports whether a
//! TURN server relays the link. Two more tasks may run beside it: one for unreliable datagrams, and
//! one for the *side channel*, a faster transport for large transfers.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::session::{Channel, Credentials, Session, SessionError, SessionEvent};
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::stream::write_keep_alive;

use super::datagrams::DatagramQueue;
use super::ends::{Ends, FromLink};
use super::extra::Extras;
use super::outbox::Outbox;
use super::side_start::SideChannel;
use super::throttle::{MAX_SMALL_FRAME_BYTES, weight};
use crate::link::Incoming;
use crate::link::carrier::{Carrier, Receiver, Sender};
use crate::model::{Limits, LinkError};
use crate::rt::{self, Clock};

/// The timeout for the handshakes that authenticate the neighbour.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(25);

/// A keep-alive is sent after this long without a write. BitTorrent peers expect one within two
/// minutes (BEP 3).
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(55);

/// The shortest and the longest interval between two checks of whether a link is relayed. ICE may
/// switch paths at any time, but mostly does so in the first seconds.
const RELAY_CHECK_INTERVALS: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(60));

/// Everything that a link's task needs.
#[derive(Debug)]
pub(crate) struct LinkTask {
    pub(crate) ends: Ends,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) limits: Limits,
    pub(crate) extras: Arc<Extras>,
    /// Whether large transfers may use QUIC, if the neighbour supports it too.
    #[cfg(quic)]
    pub(crate) uses_quic: bool,
}

/// If bytes arrive for this long without completing a frame, the driver is told that the neighbour
/// is alive.
const PROGRESS_REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// How long to keep reading data that arrived before the link closed. It is generous, because the
/// driver may be busy.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a link that we close may take to drain its outbox. A neighbour that reads very slowly
/// could otherwise hold the connection and its queue for hours.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why the writer has stopped.
#[derive(Debug, Clone, Copy)]
enum Wrote {
    /// The outbox is closed, and everything in it was delivered.
    All,
    /// A write has failed, because the connection is closed.
    Refused,
    /// The neighbour has stopped acknowledging data.
    Stalled,
}

impl LinkTask {
    /// Queues our authentication message and starts the task. The message is sent even if the link
    /// is closed at once, because the remote peer must treat a link without one as an attempt to
    /// guess the password.
    pub(crate) fn spawn(self, link: Carrier, channel: Channel, datagrams: DatagramQueue) {
        let (role, mut proof) = (channel.role, Vec::new());
        let session = Session::start(Arc::clone(&self.credentials), channel, &mut proof);
        self.ends.outbox.push_raw(proof);
        rt::spawn(self.run(link, role, session, datagrams));
    }

    /// Runs until the link is closed by either side. [`FromLink::Closed`] is the last report.
    async fn run(self, link: Carrier, role: Role, session: Session, datagrams: DatagramQueue) {
        let datagrams = match &link {
            Carrier::WebRtc(link) => (link.datagrams().await)
                .map(|channel| rt::spawn_guarded(datagrams.carry(channel, self.ends.clone()))),
            _ => None,
        };
        #[cfg(quic)]
        let mut link = link;
        #[cfg(quic)]
        if let Carrier::WebRtc(link) = &mut link {
            link.quic.take_if(|_| !self.uses_quic);
        }
        let is_page = self.credentials.kind == PeerKind::Browser;
        let (link, side) =
            SideChannel::split_off(link, role, &self.ends, self.limits, &self.extras, is_page);
        let (sender, receiver) = link.split();
        let mut read = Box::pin(self.read(role, session, receiver, side));
        let closed = tokio::select! {
            biased;
            closed = &mut read => closed,
            wrote = self.write(&sender) => match wrote {
                Wrote::All | Wrote::Stalled => None,
                // The other side has closed. What it sent before is still read.
                Wrote::Refused => rt::timeout(DRAIN_TIMEOUT, &mut read).await.flatten(),
            },
            () = overdue(&self.ends.outbox) => None,
        };
        drop((read, datagrams));
        if closed.is_some() {
            // Frames that still wait, such as a goodbye, have a chance to arrive.
            self.ends.outbox.close(None);
            rt::timeout(Duration::from_secs(1), self.write(&sender)).await;
        }
        sender.close().await;
        self.ends.tell(FromLink::Closed(closed)).await;
    }

    /// Runs the handshakes and then passes incoming frames to the driver, until the link ends.
    ///
    /// Returns an error if the neighbour violates the protocol, or leaves or times out before it is
    /// *admitted*, that is, before the handshakes are complete. Returns `None` if the connection
    /// ends later.
    async fn read(
        &self,
        role: Role,
        mut session: Session,
        mut receiver: Receiver,
        mut side: SideChannel,
    ) -> Option<SessionError> {
        let mut out = Vec::new();
        let offered = role == Role::Offerer;
        let mut admitted = false;
        let deadline = rt::sleep(ADMISSION_TIMEOUT);
        tokio::pin!(deadline);
        let (age, mut next_look, mut was_relayed) = (Clock::start(), Duration::ZERO, false);
        let mut last_told = Duration::ZERO;
        loop {
            let now = age.now();
            if now >= next_look {
                next_look = now + now.clamp(RELAY_CHECK_INTERVALS.0, RELAY_CHECK_INTERVALS.1);
                let looked = rt::timeout(RELAY_CHECK_INTERVALS.0, receiver.is_relayed()).await;
                if let Some(relayed) = looked.flatten().filter(|is| *is != was_relayed) {
                    was_relayed = relayed;
                    side.tell(FromLink::Relayed(relayed)).await;
                }
            }
            let event = tokio::select! {
                biased;
                event = receiver.recv() => match event {
                    Some(event) => event,
                    None => return (!admitted).then_some(SessionError::Left),
                },
                () = &mut deadline, if !admitted => return Some(SessionError::Silent),
            };
            // Here `Err` is no failure. It holds an event without data, which goes straight to the
            // driver.
            let data = match event {
                Incoming::Data(data) => Ok(data),
                Incoming::Suspect => Err(FromLink::Suspect(true)),
                Incoming::Recovered => Err(FromLink::Suspect(false)),
                Incoming::Notice(notice) => Err(FromLink::Notice(notice)),
                Incoming::Pause(pause) => {
                    self.ends.outbox.set_paused(pause.0.is_some());
                    Err(FromLink::Pause(pause))
                }
                Incoming::Altered => Err(FromLink::Altered),
            };
            let data = match data {
                Ok(data) => data,
                Err(news) => {
                    self.ends.tell(news).await;
                    continue;
                }
            };
            let now = age.now();
            self.ends.traffic.received.add(data.len());
            let mut input = &data[..];
            let mut frames = 0.0;
            loop {
                let event = session.read(&mut input, &mut out);
                self.ends.outbox.set_number(session.number());
                self.ends.outbox.push_raw(std::mem::take(&mut out));
                frames += match &event {
                    Ok(Some(SessionEvent::Frame(frame))) => weight(frame),
                    Ok(Some(SessionEvent::V1Message(bytes))) => {
                        f32::from(bytes.len() <= MAX_SMALL_FRAME_BYTES)
                    }
                    _ => 0.0,
                };
                let told = match event {
                    Err(error) => return Some(error),
                    Ok(None) => break,
                    Ok(Some(SessionEvent::Frame(frame))) => FromLink::Frame(frame),
                    Ok(Some(SessionEvent::V1Message(message))) => FromLink::V1Message(message),
                    Ok(Some(SessionEvent::Admitted {
                        peer,
                        keys,
                        token,
                        kind,
                    })) => {
                        admitted = true;
                        FromLink::Admitted {
                            peer,
                            keys,
                            offered,
                            token,
                            kind,
                        }
                    }
                    Ok(Some(SessionEvent::V1 { peer })) => {
                        admitted = true;
                        FromLink::V1 { peer, offered }
                    }
                };
                side.tell(told).await;
                last_told = now;
            }
            if admitted && now >= last_told + PROGRESS_REPORT_INTERVAL {
                last_told = now;
                self.ends.tell(FromLink::Progress).await;
            }
            let wait = side.charge(frames, data.len());
            if !wait.is_zero() {
                rt::sleep(wait).await;
            }
        }
    }

    /// Writes what the outbox holds, until it is closed and all of it is acknowledged, or the
    /// neighbour stops reading.
    async fn write(&self, sender: &Sender) -> Wrote {
        let mut is_open = true;
        loop {
            // Where waiting for acknowledgements has a cost, do so only after the outbox has
            // closed.
            let awaits_arrival =
                (sender.has_free_acknowledgements() || !is_open) && self.ends.outbox.is_under_way();
            let left = tokio::select! {
                biased;
                batch = next(&self.ends.outbox), if is_open => match batch {
                    Some(batch) => {
                        self.ends.traffic.sent.add(batch.len());
                        sender.send(&batch).await
                    }
                    None => {
                        is_open = false;
                        continue;
                    }
                },
                left = sender.acknowledged(), if awaits_arrival => left,
                else => return Wrote::All,
            };
            match left {
                Ok(left) => self.ends.outbox.set_under_way(left),
                Err(error) => {
                    tracing::debug!(%error, "link cannot be written to");
                    return match error {
                        LinkError::Timeout => Wrote::Stalled,
                        _ => Wrote::Refused,
                    };
                }
            }
        }
    }
}

/// Waits until the outbox has been closed for too long.
async fn overdue(outbox: &Outbox) {
    outbox.closed().await;
    rt::sleep(CLOSE_TIMEOUT).await;
}

/// The next bytes to write: frames that wait, or a keep-alive after a long silence. `None` at the
/// end.
async fn next(outbox: &Outbox) -> Option<Vec<u8>> {
    match rt::timeout(KEEP_ALIVE_INTERVAL, outbox.take()).await {
        Some(batch) => batch,
        None => {
            let mut keep_alive = Vec::new();
            write_keep_alive(&mut keep_alive);
            Some(keep_alive)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_neighbour_has_half_a_minute_to_take_what_waits_when_its_link_is_closed() {
        let outbox = Outbox::default();
        outbox.push_raw(vec![1]);
        let wait = rt::timeout(2 * CLOSE_TIMEOUT, overdue(&outbox)).await;
        assert!(wait.is_none(), "it is open");
        let start = tokio::time::Instant::now();
        outbox.close(None);
        overdue(&outbox).await;
        assert_eq!(start.elapsed(), CLOSE_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn silence_is_broken_by_keep_alives() {
        let outbox = Outbox::default();
        let start = tokio::time::Instant::now();
        for _ in 0..2 {
            assert_eq!(next(&outbox).await, Some(vec![0; 4]));
        }
        assert_eq!(start.elapsed(), 2 * KEEP_ALIVE_INTERVAL);
        outbox.push_raw(vec![1]);
        assert_eq!(next(&outbox).await, Some(vec![1]));
        assert_eq!(start.elapsed(), 2 * KEEP_ALIVE_INTERVAL);
        outbox.close(None);
        assert_eq!(next(&outbox).await, None);
    }
}
