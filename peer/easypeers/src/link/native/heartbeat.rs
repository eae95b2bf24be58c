//! Reduces the keep-alive traffic of an open connection to one ICE check and its response every two
//! seconds, with no wake-ups in between.
//!
//! By default the `webrtc` crate (*the stack*) wakes five times a second, both ends send checks,
//! and the answerer follows each check that it receives with one of its own. We configure the stack
//! to send a check whenever it wakes, and our sockets drop the checks that are not due. Our runtime
//! lets the stack sleep until the next check is due, unless SCTP may have a timer running.
//!
//! Only one end, which *leads*, sends the regular checks. If an expected packet is overdue, both
//! ends send checks at a faster rate.

use std::net::SocketAddr;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use webrtc::runtime::Transmit;

use super::sctp_timers::SctpTimers;
use super::stun;

/// Time between two checks of the end that leads.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// After this much silence, a check or its answer was lost, and either end sends checks at the pace
/// of [`CHECK_RETRY_INTERVAL`].
const RETRY_AFTER_SILENCE: Duration = Duration::from_millis(2250);
const CHECK_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// After this much silence, the stack's next check reports the connection as *suspect*, which is
/// the ICE state `disconnected`.
pub(super) const SUSPECT_AFTER_SILENCE: Duration = Duration::from_millis(2600);

/// A connection that is not suspect has been heard from within this time.
pub(crate) const HEARD_WITHIN: Duration =
    SUSPECT_AFTER_SILENCE.saturating_add(CHECK_RETRY_INTERVAL);

/// The minimum interval between the checks that the stack tries to send. It must be less than
/// [`CHECK_RETRY_INTERVAL`].
pub(super) const STACK_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The time from which all connections of a process count their check intervals. They therefore
/// check at the same moments, and the process wakes once for all of them.
static FIRST_BEAT: LazyLock<Instant> = LazyLock::new(Instant::now);

#[derive(Debug)]
struct Beats {
    /// Whether this end sends the regular checks.
    leads: bool,
    /// The address that data was last sent to. Checks to other addresses are never dropped.
    path: Option<SocketAddr>,
    /// When the last check was sent, and when a check or an answer last arrived.
    checked: Instant,
    heard: Instant,
}

impl Beats {
    /// When the next check is due: at the next regular beat if we lead, or as a retry after too
    /// much silence.
    fn next_check(&self) -> Instant {
        let retry = (self.checked + CHECK_RETRY_INTERVAL).max(self.heard + RETRY_AFTER_SILENCE);
        let age = self.checked.saturating_duration_since(*FIRST_BEAT);
        let phase = Duration::from_nanos((age.as_nanos() % CHECK_INTERVAL.as_nanos()) as u64);
        match self.leads {
            true => retry.min(self.checked + (CHECK_INTERVAL - phase)),
            false => retry,
        }
    }
}

/// Decides when one connection sends ICE checks, and how long its stack may sleep.
#[derive(Debug, Default)]
pub(super) struct Heartbeat {
    /// `None` until the channel is open.
    beats: Mutex<Option<Beats>>,
    sctp: Mutex<SctpTimers>,
}

impl Heartbeat {
    fn lock(&self) -> MutexGuard<'_, Option<Beats>> {
        self.beats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the heartbeat once the data channel is open. `leads` must be true unless the remote
    /// end is certain to lead.
    pub(super) fn start(&self, leads: bool) {
        LazyLock::force(&FIRST_BEAT);
        let now = Instant::now();
        *self.lock() = Some(Beats {
            leads,
            path: None,
            checked: now,
            heard: now,
        });
    }

    pub(super) fn sctp(&self) -> MutexGuard<'_, SctpTimers> {
        self.sctp.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether to send this packet. Returns false for an ICE check that is not due yet.
    pub(super) fn lets_pass(&self, transmit: &Transmit<'_>) -> bool {
        let is_single = transmit
            .segment_size
            .is_none_or(|size| size >= transmit.contents.len());
        let mut beats = self.lock();
        let Some(beats) = beats.as_mut() else {
            return true;
        };
        let (now, to) = (Instant::now(), Some(transmit.destination));
        // 23 starts a DTLS record with data, and 0, 1 starts a STUN Binding request, which is a
        // check.
        match stun::relayed(transmit.contents) {
            [23, ..] => beats.path = to,
            [0, 1, ..] if to == beats.path && is_single => {
                if now < beats.next_check() {
                    return false;
                }
                beats.checked = now;
            }
            _ => {}
        }
        true
    }

    /// Records an incoming check or response. It is not authenticated here, but a forged one cannot
    /// delay the regular checks of the leading end.
    pub(super) fn on_received(&self, datagram: &[u8], from: SocketAddr) {
        if let [0 | 1, 1, ..] = stun::relayed(datagram)
            && let Some(beats) = self
                .lock()
                .as_mut()
                .filter(|beats| beats.path == Some(from))
        {
            beats.heard = Instant::now();
        }
    }

    /// Extends a sleep that the stack asks for until the next check is due, if SCTP is idle.
    pub(super) fn stretch(&self, asked: Duration) -> Duration {
        if !self.sctp().is_idle() {
            return asked;
        }
        let beats = self.lock();
        let check = beats.as_ref().filter(|beats| beats.path.is_some());
        let until_check =
            check.map(|beats| beats.next_check().saturating_duration_since(Instant::now()));
        asked.max(until_check.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::super::sctp_timers::tests::{data, sack};
    use super::*;

    const CHECK: &[u8] = &[0, 1, 0, 0];
    const ANSWER: &[u8] = &[1, 1, 0, 0];
    const DATA: &[u8] = &[23, 254, 253];

    fn address(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    fn sends(end: &Heartbeat, contents: &[u8], port: u16) -> bool {
        end.lets_pass(&Transmit {
            destination: address(port),
            ecn: None,
            contents,
            segment_size: None,
            src_ip: None,
        })
    }

    fn open(leads: bool) -> Heartbeat {
        let end = Heartbeat::default();
        end.start(leads);
        assert!(sends(&end, DATA, 1));
        end
    }

    /// Runs one end for a minute as the stack does. Returns how often it woke and how many checks
    /// it sent.
    async fn minute(end: &Heartbeat, is_answered: bool) -> (u32, u32) {
        let (start, mut wakes, mut checks) = (Instant::now(), 0, 0);
        while start.elapsed() < Duration::from_secs(60) {
            tokio::time::sleep(end.stretch(STACK_CHECK_INTERVAL)).await;
            wakes += 1;
            if sends(end, CHECK, 1) {
                checks += 1;
                if is_answered {
                    end.on_received(ANSWER, address(1));
                }
            }
        }
        (wakes, checks)
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_wakes_only_for_its_checks() {
        let (wakes, checks) = minute(&open(true), true).await;
        assert!((30..=32).contains(&checks), "{checks}");
        assert!(wakes <= checks + 2, "{wakes}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_that_follows_checks_only_after_a_silence_and_then_quickly() {
        let end = open(false);
        for _ in 0..10 {
            tokio::time::sleep(CHECK_INTERVAL).await;
            end.on_received(CHECK, address(1));
            assert!(sends(&end, ANSWER, 1) && !sends(&end, CHECK, 1));
            assert!(sends(&end, CHECK, 2), "another candidate");
        }
        assert_eq!(end.stretch(STACK_CHECK_INTERVAL), RETRY_AFTER_SILENCE);
        let (_, checks) = minute(&end, false).await;
        assert!(checks > 200, "{checks}");
    }

    #[tokio::test(start_paused = true)]
    async fn timers_stay_on_time_while_data_is_under_way() {
        let end = open(false);
        end.sctp().on_received(&data(1));
        assert_eq!(
            end.stretch(STACK_CHECK_INTERVAL),
            STACK_CHECK_INTERVAL,
            "an acknowledgement is owed"
        );
        end.sctp().on_sent(&sack(1));
        assert_eq!(end.stretch(STACK_CHECK_INTERVAL), RETRY_AFTER_SILENCE);
        end.sctp().on_sent(&data(5));
        let repair = Duration::from_millis(30);
        assert_eq!(end.stretch(repair), repair);
        end.sctp().on_received(&sack(5));
        assert_eq!(end.stretch(STACK_CHECK_INTERVAL), RETRY_AFTER_SILENCE);
    }
}
