//! The *sweep*: one regular pass over all connections and swarms, instead of a timer for each.
//!
//! It pings quiet connections, and closes those that are silent, stalled or no longer allowed to
//! use the tracker. It also removes peers that have stopped announcing, drops outdated entries from
//! the tracker's other tables, measures the load to adapt the announce interval, and samples
//! metrics.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::clock::{Clock, cpu_time, unix_ms, unix_s};
use crate::cluster::state::lock;
use crate::session::state::TrackerState;
use crate::settings::Settings;
use crate::telemetry::metrics::{ClosedBy, SwarmSizes};

/// Pings that may go unanswered.
const MAX_MISSED_PINGS: u64 = 2;

/// A connection is closed if its socket accepts no queued bytes for this many ping intervals.
const OUTBOX_TIMEOUT_PINGS: u64 = 1;

/// How many ping intervals a message may take from its first byte to its last. With the default
/// settings, the largest message must arrive at 2 KiB a second.
const MESSAGE_TIMEOUT_PINGS: u64 = 2;

/// The time between two passes over the swarms, and so the longest delay in expiring a peer.
const SWARM_SWEEP_INTERVAL_MS: u64 = 30_000;

/// How late the announce of a hidden browser tab can be.
///
/// Chromium may run such a tab's timers only once a minute. An announce may wait for two timers:
/// one for the interval, and one for the end of ICE gathering.
const MAX_HIDDEN_TAB_DELAY_MS: u64 = 120_000;

/// Starts a task that sweeps until it is cancelled.
pub(crate) fn start(state: Arc<TrackerState>, stop: CancellationToken) -> JoinHandle<()> {
    // Read the clock before spawning. The task may first run after clients have been served, and
    // would miss a jump of the clock before that.
    let jumps = Jumps::start(state.clock);
    tokio::spawn(run(state, jumps, stop))
}

async fn run(state: Arc<TrackerState>, mut jumps: Jumps, stop: CancellationToken) {
    let ping_ms = state.settings.ping_interval.as_millis() as u64;
    let mut ticks = interval(Duration::from_millis(period_ms(ping_ms)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut swept_ms = 0;
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let timer = state.metrics.sweep_duration.start_timer();
        sweep_connections(&state, ping_ms);
        let now_ms = state.clock.now_ms();
        // Swarms are swept less often than connections, unless their table is nearly full.
        if now_ms - swept_ms >= SWARM_SWEEP_INTERVAL_MS.min(ping_ms) || state.swarms.is_crowded() {
            swept_ms = now_ms;
            let patience_ms = patience_ms(&state.settings);
            let mut sizes = SwarmSizes::default();
            let oldest_ms = now_ms.saturating_sub(patience_ms);
            let expired = state.swarms.expire(oldest_ms, |peers| sizes.add(peers));
            state.metrics.swarm_peers.set(sizes);
            state
                .metrics
                .peers_expired
                .inc_by(expired.peers.len() as u64);
            for connection in expired.peers {
                connection.request_peer_check();
            }
            let evicted = expired.evicted as u64;
            state.metrics.swarms_evicted.inc_by(evicted);
            let changed = expired.changed.into_iter();
            changed.for_each(|info_hash| state.counts_changed(info_hash));
            state.addresses.forget_idle(now_ms);
            if let Some(relay) = state.relay.get() {
                relay.report(&state.usage, now_ms);
            }
            state.usage.tidy(now_ms);
            state.removals.table().expire(unix_ms());
            lock(&state.members.roster).expire(now_ms);
            state.measure_announces();
        }
        state.measure_cpu(state.clock.elapsed(), cpu_time());
        state.update_history();
        if jumps.look(state.clock) {
            state.metrics.clock_jumps.inc();
            tracing::warn!("the system's clock was set or stood still");
        }
        timer.observe_duration();
    }
}

/// The time between two passes over the connections.
fn period_ms(ping_ms: u64) -> u64 {
    (ping_ms / 6).clamp(50, 5_000)
}

/// Detects when the system's clock is set, by comparing it with the monotonic clock.
///
/// Only logs, access tokens, certificates and TURN credentials depend on the system's clock, but
/// the operator should know of a jump.
struct Jumps {
    /// The system's time when the server's clock was zero.
    origin: SystemTime,
}

impl Jumps {
    /// Smaller jumps are ignored, because NTP makes such corrections all the time.
    const MIN_CLOCK_JUMP: Duration = Duration::from_secs(1);

    fn start(clock: Clock) -> Self {
        let origin = clock.origin();
        Self { origin }
    }

    /// Whether the system's clock was set since the last call.
    fn look(&mut self, clock: Clock) -> bool {
        let before = std::mem::replace(&mut self.origin, clock.origin());
        let parted = match self.origin.duration_since(before) {
            Ok(ahead) => ahead,
            Err(behind) => behind.duration(),
        };
        parted > Self::MIN_CLOCK_JUMP
    }
}

/// How long a peer may go without an announce before it expires.
///
/// It may miss one announce, or be as late as a hidden browser tab. If `--announce-interval` is a
/// range, the client may have been given the longest interval.
fn patience_ms(settings: &Settings) -> u64 {
    let longest_ms = settings.announce_interval.end().as_millis() as u64;
    longest_ms + longest_ms.max(MAX_HIDDEN_TAB_DELAY_MS) + 30_000
}

/// Closes the connections that are too slow, denied, silent or no longer have a valid token, and
/// pings the quiet ones. A connection's *outbox* is its queue of unsent messages.
fn sweep_connections(state: &TrackerState, ping_ms: u64) {
    let mut waiting = 0;
    let (access, now_s) = (state.access(), unix_s());
    for connection in &state.connections {
        let now_ms = state.clock.now_ms();
        let outbox = connection.tidy(now_ms);
        waiting += outbox.messages;
        let is_late = |since_ms: Option<u64>, intervals| {
            since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) > ping_ms * intervals)
        };
        if is_late(outbox.since_ms, OUTBOX_TIMEOUT_PINGS)
            || is_late(connection.unfinished_ms(), MESSAGE_TIMEOUT_PINGS)
        {
            connection.request_close(ClosedBy::Slow);
            continue;
        }
        // A reload closes denied connections at once, but may miss one that opens at the same
        // moment.
        if state.close_if_denied(&access, &connection) {
            continue;
        }
        if !access.admits_still(connection.grant(), now_s) {
            connection.request_close(ClosedBy::Token);
            continue;
        }
        match due(
            now_ms,
            connection.heard_ms(),
            connection.pinged_ms(),
            ping_ms,
        ) {
            Due::Nothing => {}
            Due::Ping => connection.ping(now_ms),
            Due::Close => connection.request_close(ClosedBy::Idle),
        }
    }
    state.metrics.outbox_messages.set(waiting as i64);
}

/// What the sweep must do with a connection.
#[derive(Debug, PartialEq, Eq)]
enum Due {
    Nothing,
    Ping,
    Close,
}

/// Decides whether to ping or close a connection, by when the client was last heard and last
/// pinged. Both times may be later than `now_ms`, because other tasks update them concurrently.
fn due(now_ms: u64, heard_ms: u64, pinged_ms: u64, ping_ms: u64) -> Due {
    let silent_ms = now_ms.saturating_sub(heard_ms);
    // Ping one sweep period early, because the next pass would be too late for a proxy that cuts a
    // socket after exactly one ping interval. A further fifth of a period allows for the ping's
    // travel time.
    let quiet_ms = ping_ms - (period_ms(ping_ms) * 6 / 5).min(ping_ms / 5);
    if silent_ms > ping_ms * (1 + MAX_MISSED_PINGS) {
        Due::Close
    } else if silent_ms >= quiet_ms && now_ms.saturating_sub(pinged_ms) >= quiet_ms {
        Due::Ping
    } else {
        Due::Nothing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_may_be_as_late_as_the_longest_interval_allows() {
        let settings = Settings {
            announce_interval: Duration::from_secs(120)..=Duration::from_secs(600),
            ..Settings::default()
        };
        assert_eq!(patience_ms(&settings), 1_230_000);
    }

    #[test]
    fn a_short_interval_leaves_time_for_the_timers_of_a_hidden_tab() {
        for (interval_s, patience_s) in [(1, 151), (30, 180), (120, 270)] {
            let interval = Duration::from_secs(interval_s);
            let settings = Settings {
                announce_interval: interval..=interval,
                ..Settings::default()
            };
            assert_eq!(patience_ms(&settings), patience_s * 1000);
        }
    }

    #[test]
    fn a_quiet_client_is_pinged_once_an_interval_and_then_closed() {
        assert_eq!(due(100, 100, 0, 10), Due::Nothing);
        assert_eq!(due(100, 90, 0, 10), Due::Ping);
        assert_eq!(due(100, 90, 95, 10), Due::Nothing);
        assert_eq!(due(100, 70, 90, 10), Due::Ping);
        assert_eq!(due(100, 69, 90, 10), Due::Close);
    }

    #[test]
    fn a_ping_comes_before_a_proxy_with_the_same_timeout_cuts_the_socket() {
        let ping_ms = Settings::default().ping_interval.as_millis() as u64;
        for heard_ms in 0..period_ms(ping_ms) {
            let mut passes = (0..).map(|number| number * period_ms(ping_ms));
            let pinged_ms = passes.find(|now_ms| due(*now_ms, heard_ms, 0, ping_ms) == Due::Ping);
            assert!((24_000..29_000).contains(&(pinged_ms.unwrap() - heard_ms)));
        }
    }

    #[test]
    fn a_ping_by_another_task_in_the_meantime_is_no_trouble() {
        assert_eq!(due(100, 90, 101, 10), Due::Nothing);
        assert_eq!(due(100, 101, 101, 10), Due::Nothing);
    }
}
