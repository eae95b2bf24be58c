//! Keeps reconnecting to one tracker, with a growing delay after each failure.
//!
//! The driver (the peer's main task) can mark the peer as *eager* when its room depends on a quick
//! reconnection. An eager peer uses shorter delays and timeouts.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::schedule::Backoff;
use easypeers_proto::tracker::starting;

use super::{Left, Task, printable};
use crate::rt::{self, Clock};
use crate::socket::{CONNECT_TIMEOUT, Cause, Ended};
use crate::tracker::{Command, TrackerEvent, Wish, Wishes};

/// The delay between attempts while this device has no network and reaches no tracker. It can be
/// short, because such attempts put no load on a tracker.
const OFFLINE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The longest delay between the attempts of an eager peer.
///
/// A peer is eager if it has lost a part of its room, or if `Peer::speaks_for_room` holds: the peer
/// has shared documents, and it is the room's host, is the host's successor or knows no host. Such
/// a peer must reconnect while a restarted tracker still reports that it is starting. Otherwise the
/// tracker would tell newcomers that the room is empty.
const MAX_EAGER_RETRY_DELAY: Duration = Duration::from_millis(starting::MILLISECONDS * 2 / 3);

/// The upper limit of the connect timeout.
///
/// Opening a connection takes four round trips, which exceed the default timeout on a network with
/// round trips of 3 s. The timeout therefore doubles after an attempt has timed out.
const MAX_CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

/// The connect timeout of an eager peer.
///
/// The operating system retransmits a lost SYN at growing intervals. When the network comes back, a
/// new attempt therefore succeeds sooner than an old one. Chromium delays repeated attempts by up
/// to this time.
const EAGER_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// One in this many attempts of an eager peer gets twice the timeout, in case the network has
/// become very slow. One in the square of this number gets four times the timeout.
const ATTEMPTS_PER_PATIENT_ATTEMPT: u32 = 6;

/// The longest pause after a connection has broken, if it had lasted [`MIN_WORKING_TIME`]. The
/// device may have changed its network, and the room removes a member that is not back at its
/// tracker within two seconds.
const MAX_PAUSE_AFTER_BREAK: Duration = Duration::from_millis(250);
const MIN_WORKING_TIME: Duration = Duration::from_secs(2);

/// How often the pause may be that short before the backoff applies. A proxy that keeps cutting its
/// connections would otherwise make all peers behind it reconnect every few seconds for good.
const MAX_SHORT_PAUSES: u32 = 8;

/// The backoff is reset after a connection that has lasted this long.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(30);

/// A longer `Retry-After` is cut to this, so that one response cannot keep a peer away for good.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);

/// A token that was fetched for a WebSocket fallback connection to this tracker is reused for our
/// next connection, if it is no older than this.
const MAX_REUSED_TOKEN_AGE: Duration = Duration::from_secs(10);

impl Task {
    /// The task's main loop: connects, serves the connection, reports its loss, pauses and connects
    /// again, until the peer leaves.
    ///
    /// `wishes` says whether the driver wants this tracker to be used, to *rest* (stay disconnected
    /// for now) or to be left.
    pub(in crate::tracker) async fn run(mut self, wishes: &mut Wishes) {
        // Ask the driver for the first announce now, so that it makes the offers while we connect.
        if self.tell(TrackerEvent::Due(self.id)).await.is_err() {
            return;
        }
        self.is_prepared = true;
        let mut backoff = Backoff::default();
        let mut short_pauses = 0;
        let (mut told_offline, mut was_refused) = (None, false);
        loop {
            let since = self.clock.now();
            let ended = match self.connection(wishes).await {
                Ok(ended) => ended,
                Err(Left) => return,
            };
            self.routes.remove(self.id);
            self.is_prepared = false;
            // A tracker that has restarted refuses all passes (signed permissions from the
            // application's backend) that were issued earlier. So retry at once with a new pass,
            // and count only a second refusal as a failure.
            was_refused = !was_refused && self.renews_pass(&ended);
            if was_refused {
                continue;
            }
            if std::mem::take(&mut self.is_stale) {
                backoff.reset();
                continue;
            }
            let lasted = self.clock.now().saturating_sub(since);
            if lasted > BACKOFF_RESET_AFTER {
                backoff.reset();
                short_pauses = 0;
            }
            let is_resting = matches!(*wishes.borrow_and_update(), Wish::Rest(_));
            let is_offline = ended.cause == Cause::Offline && self.routes.is_empty() && !is_resting;
            let retry_in = (!is_resting).then(|| {
                if is_offline {
                    return OFFLINE_RETRY_INTERVAL;
                }
                // An attempt that has timed out has already waited long enough.
                if self.is_eager && self.timeouts > Some(0) {
                    return Duration::ZERO;
                }
                let random = rt::fraction();
                let has_broken = ended.cause == Cause::Broken && lasted >= MIN_WORKING_TIME;
                if has_broken && short_pauses < MAX_SHORT_PAUSES {
                    short_pauses += 1;
                    return MAX_PAUSE_AFTER_BREAK.mul_f64(random);
                }
                // Add jitter, so that peers that were refused together do not all return at the
                // same time.
                let asked = (ended.retry_after.min(MAX_RETRY_AFTER)).mul_f64(1.0 + random / 4.0);
                let pause = backoff.next(self.schedule.deficit(), random);
                asked.max(self.shortened(pause))
            });
            let may_hurry = ended.retry_after.is_zero();
            let lost = TrackerEvent::Lost {
                tracker: self.id,
                error: printable(&ended.reason),
                code: ended.code,
                cause: ended.cause,
                retry_in,
            };
            // While the device is offline, attempts fail every second. Report each reason only
            // once.
            let is_news = !is_offline || told_offline.as_ref() != Some(&ended.reason);
            told_offline = is_offline.then_some(ended.reason);
            if (is_news && self.tell(lost).await.is_err())
                || self.pause(retry_in, may_hurry, wishes).await.is_err()
            {
                return;
            }
        }
    }

    /// Opens one connection and serves it. Returns why it ended.
    ///
    /// It first gets an access token. The time that connecting takes sets the timeout of the next
    /// attempt.
    async fn connection(&mut self, wishes: &mut Wishes) -> Result<Ended, Left> {
        let connect = async {
            let signed = self
                .signed_url
                .get(self.signed.as_ref(), MAX_REUSED_TOKEN_AGE)
                .await;
            let cause = match self.signed_url.pass() {
                Some(_) => Cause::PassFailed,
                None => Cause::TokenFailed,
            };
            let signed = signed.map_err(|reason| Ended::new(cause, reason))?;
            let url = Arc::clone(&self.signed.insert(signed).url);
            let (clock, connect_timeout) = (Clock::start(), self.next_connect_timeout());
            let connected = self.connector.connect(&url, connect_timeout).await;
            let took = clock.now();
            self.connect_timeout = (2 * took).clamp(CONNECT_TIMEOUT, MAX_CONNECT_TIMEOUT);
            self.timeouts = match connected {
                Ok(_) => {
                    self.connect_time = took;
                    Some(0)
                }
                Err(_) => self
                    .timeouts
                    .map(|count| count.saturating_add(1) * u32::from(took >= connect_timeout)),
            };
            if let Err(ended) = connected {
                return Err(self.connector.explain(&url, ended).await);
            }
            connected
        };
        let connected = tokio::select! {
            biased;
            why = unwanted(wishes) => return why.map(|why| why.to_owned().into()),
            connected = connect => connected,
        };
        let mut socket = match connected {
            Ok(socket) => socket,
            Err(ended) => return Ok(ended),
        };
        self.routes.add(self.id, socket.local_address());
        let why = tokio::select! {
            biased;
            served = self.serve(&mut socket) => match served {
                Ok(ended) => {
                    // Send a WebSocket Close frame, without waiting. Otherwise the tracker would
                    // tell the room that this peer has crashed.
                    rt::timeout(Duration::ZERO, socket.close()).await;
                    return Ok(ended);
                }
                Err(Left) => Err(Left),
            },
            why = unwanted(wishes) => why,
        };
        self.leave(&mut socket).await;
        why.map(|why| why.to_owned().into())
    }

    /// The timeout for opening the next connection.
    fn next_connect_timeout(&self) -> Duration {
        let Some(timeouts) = self.timeouts.filter(|_| self.is_eager) else {
            return self.connect_timeout;
        };
        let is_turn = |every: u32| timeouts % every == every - 1;
        let doublings = u32::from(is_turn(ATTEMPTS_PER_PATIENT_ATTEMPT))
            + u32::from(is_turn(ATTEMPTS_PER_PATIENT_ATTEMPT.pow(2)));
        (EAGER_CONNECT_TIMEOUT * (1 << doublings)).max(2 * self.connect_time)
    }

    /// Waits for `time`, or until the driver wants something else. Commands that change a setting
    /// are applied meanwhile, and announces and answers are dropped.
    ///
    /// With `None`, there is no time limit. `may_hurry` is false if the tracker has sent
    /// `Retry-After`. Otherwise the pause is shortened for an eager peer, and `Refresh` or `Check`
    /// ends it.
    async fn pause(
        &mut self,
        time: Option<Duration>,
        may_hurry: bool,
        wishes: &mut Wishes,
    ) -> Result<(), Left> {
        let began = self.clock.now();
        loop {
            let pause = time.unwrap_or_default();
            // The peer may become eager during the pause.
            let pause = if may_hurry {
                self.shortened(pause)
            } else {
                pause
            };
            tokio::select! {
                biased;
                () = rt::sleep((began + pause).saturating_sub(self.clock.now())), if time.is_some() => return Ok(()),
                said = wishes.changed() => {
                    said.map_err(|_| Left)?;
                    match *wishes.borrow_and_update() {
                        Wish::Use => return Ok(()),
                        Wish::Rest(_) if time.is_some() => return Ok(()),
                        Wish::Rest(_) => {}
                        Wish::Leave => return Err(Left),
                    }
                }
                command = self.commands.recv() => match command.ok_or(Left)? {
                    Command::Refresh(_) | Command::Check if time.is_some() && may_hurry => return Ok(()),
                    command => self.note(&command),
                },
            }
        }
    }

    fn shortened(&self, pause: Duration) -> Duration {
        match self.is_eager {
            true => pause.min(MAX_EAGER_RETRY_DELAY),
            false => pause,
        }
    }
}

/// Waits until the driver no longer wants this tracker. Returns the reason if it should only
/// disconnect for now, and `Left` if the task must end.
async fn unwanted(wishes: &mut Wishes) -> Result<&'static str, Left> {
    match wishes.wait_for(|wish| *wish != Wish::Use).await.as_deref() {
        Ok(Wish::Rest(why)) => Ok(why),
        _ => Err(Left),
    }
}
