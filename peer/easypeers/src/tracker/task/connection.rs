//! Runs one open WebSocket connection to a tracker. It waits for the tracker's messages, the
//! driver's commands and timers, and decides when the connection ends.
//!
//! An *announce* is the message with which a peer joins a room at the tracker, and offers
//! connections to other peers.

use std::time::Duration;

use easypeers_core::schedule::Deficit;
use easypeers_core::time::Mono;
use easypeers_proto::crypto::sealed_description::is_sealed;
use easypeers_proto::tracker::extensions::TrackerMessage;
use easypeers_proto::tracker::refusal::RefusalCode;
use easypeers_proto::tracker::{Event, ServerMessage};
use easypeers_proto::wire::sdp::own_hosts;

use super::liveness::{Liveness, URGENT_REPLY_TIMEOUT};
use super::{Left, Task};
use crate::rt;
use crate::socket::{Cause, Ended, Received, Socket};
use crate::tracker::{Command, LEAVE_TIMEOUT, TrackerEvent};

/// How often a peer that is alone in its room checks that its device still has the same IP address.
/// It has no connections to peers whose failure would reveal a change of network.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The timeout for the reply to the first announce of a connection.
///
/// The tracker `aquatic_ws` ignores announces with a peer id that another connection holds, and
/// frees the id when either connection closes. A peer that has just dropped a dead connection waits
/// only [`URGENT_REPLY_TIMEOUT`].
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(45);

/// The timeout for writing one message to the tracker.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// If this many announces are unanswered when a failure message arrives, we assume that the tracker
/// has stopped serving the room, and reconnect.
const MAX_UNANSWERED_ANNOUNCES: u8 = 3;

/// If a token expires after lasting at least this long, the task reconnects at once with a new one,
/// and reports no failure to the application.
const MIN_TOKEN_LIFETIME: Duration = Duration::from_secs(1);

impl Task {
    /// Serves an open connection. Returns why it ended.
    ///
    /// The driver makes the offers, so an announce takes two steps: this loop sends
    /// `TrackerEvent::Due`, and the driver responds with `Command::Announce`.
    ///
    /// We end the connection ourselves if the tracker is silent, does not read, or refuses the
    /// token or the room, and if the device has slept or changed its IP address.
    pub(super) async fn serve(&mut self, socket: &mut Socket) -> Result<Ended, Left> {
        self.joined = false;
        self.is_new_connection = true;
        self.unanswered = 0;
        self.is_evicting = false;
        self.reply_by = None;
        self.may_be_starting = true;
        self.recount_at = None;
        let now = self.clock.now();
        self.schedule.connected(now);
        if self.is_prepared {
            self.schedule.asked(now);
        }
        self.tell(TrackerEvent::Connected(self.id)).await?;
        // `was_served` says whether the tracker has accepted an announce on this connection.
        let (mut liveness, mut was_served) = (Liveness::new(now, self.connect_time), false);
        loop {
            let deficit = self.schedule.deficit();
            let wake = (self.schedule.due())
                .min(liveness.ping_at(deficit))
                .min(liveness.ends_at(deficit))
                .min(self.reply_by.unwrap_or(Mono::MAX))
                .min(self.recount_at.unwrap_or(Mono::MAX))
                .saturating_sub(self.clock.now());
            let watches_address = deficit == Deficit::Alone && socket.local_address().is_some();
            let wake = wake.min(if watches_address {
                ADDRESS_CHECK_INTERVAL
            } else {
                wake
            });
            // `before` is a `stopped` message that has to go out before `message`.
            let (mut ping, mut before) = (false, None);
            let message = tokio::select! {
                // Commands come first, so that a tracker cannot starve them with a flood of
                // messages.
                biased;
                command = self.commands.recv() => {
                    let command = command.ok_or(Left)?;
                    if matches!(command, Command::Refresh(true)) && self.joined {
                        self.is_stale = true;
                        return Ok(self.cut_off("this device has slept"));
                    }
                    if self.is_premature(&command, socket) {
                        self.tell(TrackerEvent::Due(self.id)).await?;
                        continue;
                    }
                    if !self.joined && matches!(command, Command::Announce(_)) {
                        before = self.prepare_joining();
                    }
                    self.note(&command);
                    liveness.note_sent(self.clock.now(), &command);
                    self.message(command)
                }
                received = socket.receive() => {
                    liveness.hear(self.clock.now());
                    match received {
                        Received::Text(text) => {
                            let message = TrackerMessage::decode(&text);
                            // The token is part of the URL, so we must reconnect to present another
                            // one.
                            if let Ok(TrackerMessage::Refused(reason, Some(RefusalCode::TokenForAnotherRoom))) = &message
                                && self.has_token
                            {
                                return Ok(Ended::access_refused(reason));
                            }
                            was_served |= !self.is_evicting
                                && matches!(message, Ok(TrackerMessage::Standard(ServerMessage::Announced { .. }, _)));
                            // A failure message does not say which request it refers to. Reconnect,
                            // because the reply to a new connection's first announce shows whether
                            // the tracker still serves us.
                            if let Ok(TrackerMessage::Refused(reason, _)) = &message
                                && was_served
                                && self.unanswered >= MAX_UNANSWERED_ANNOUNCES
                            {
                                return Ok(reason.to_string().into());
                            }
                            if let Some(event) = self.on_message(message) {
                                self.tell(event).await?;
                            }
                        }
                        Received::Binary(_) | Received::Other => {}
                        Received::Closed(Ended { reason, code, cause, .. }) => {
                            let has_lasted = self.clock.now() >= now + MIN_TOKEN_LIFETIME;
                            self.is_stale = self.has_token && code == Some(RefusalCode::TokenExpired) && has_lasted;
                            return Ok(Ended::new(cause, reason));
                        }
                    }
                    None
                }
                () = rt::sleep(wake) => {
                    let now = self.clock.now();
                    if now >= liveness.ends_at(deficit) {
                        return Ok(Ended { cause: Cause::Broken, ..self.cut_off("it fell silent") });
                    }
                    if self.reply_by.is_some_and(|by| now >= by) {
                        return Ok(self.cut_off("it ignores this peer's announce"));
                    }
                    if self.recount_at.take_if(|at| *at <= now).is_some() || now >= self.schedule.due() {
                        self.schedule.asked(now);
                        self.tell(TrackerEvent::Due(self.id)).await?;
                    }
                    ping = now >= liveness.ping_at(deficit);
                    None
                }
            };
            // If our IP address is gone, no reply can arrive any more, and the operating system
            // would keep retrying for minutes.
            if (message.is_some() || watches_address) && socket.is_stranded() {
                return Ok(self.cut_off("this device has another address now"));
            }
            let sent = async {
                if ping {
                    liveness.pinged = self.clock.now();
                    socket.ping(|| self.scrape()).await?;
                }
                for message in [before, message].into_iter().flatten() {
                    socket.send(message).await?;
                }
                Ok::<_, String>(())
            };
            match rt::timeout(SEND_TIMEOUT, sent).await {
                Some(Ok(())) => {}
                Some(Err(error)) => return Ok(error.into()),
                None => return Ok(self.cut_off("it does not read")),
            }
        }
    }

    /// Whether this announce should be dropped and made again.
    ///
    /// The offers of the first announce are made while we connect. They may lack the local IP
    /// address from which we have since reached the tracker. The driver has learned of the
    /// connection by now, and has made better offers if it can. Sealed offers do not show their
    /// addresses, so the driver is always asked again for those.
    fn is_premature(&mut self, command: &Command, socket: &Socket) -> bool {
        let (Command::Announce(offers), Some(address)) = (command, socket.local_address()) else {
            return false;
        };
        let lacks_it = |sdp: &str| {
            let is_elsewhere = || own_hosts(sdp).iter().all(|own| own.ip() != address);
            is_sealed(sdp) || (sdp.contains("\na=candidate:") && is_elsewhere())
        };
        std::mem::take(&mut self.is_prepared) && offers.iter().any(|(_, sdp)| lacks_it(sdp))
    }

    /// Prepares for the first announce of a connection.
    ///
    /// If we dropped the last connection without the tracker's knowledge, returns a `stopped`
    /// message to send first. The npm package bittorrent-tracker keeps sending to a peer id's old
    /// connection until that id has stopped.
    fn prepare_joining(&mut self) -> Option<String> {
        self.is_evicting = std::mem::take(&mut self.was_cut_off);
        let reply_timeout = if self.is_evicting {
            URGENT_REPLY_TIMEOUT
        } else {
            FIRST_REPLY_TIMEOUT
        };
        self.reply_by = Some(self.clock.now() + reply_timeout);
        self.unanswered = self.is_evicting.into();
        self.is_evicting.then(|| self.announce(Event::Stopped, &[]))
    }

    /// Notes that we are dropping the connection, so the tracker may still hold our peer id.
    /// Returns `reason` as the connection's result.
    fn cut_off(&mut self, reason: &str) -> Ended {
        self.was_cut_off |= self.joined;
        reason.to_owned().into()
    }

    /// Tells the tracker that this peer leaves the room, and closes the connection.
    pub(super) async fn leave(&self, socket: &mut Socket) {
        let farewell = async {
            if self.joined {
                let stopped = self.announce(Event::Stopped, &[]);
                let _ = socket.send(stopped).await;
            }
            socket.close().await;
        };
        rt::timeout(LEAVE_TIMEOUT, farewell).await;
    }
}
