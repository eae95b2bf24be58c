//! Congestion control for the extra WebRTC connections with which a link to another peer speeds up
//! large transfers.
//!
//! It decides how many of them to send on, and how many bytes may be in flight. It does no I/O. Its
//! inputs are acknowledgements and round-trip times.
//!
//! While data is waiting and there is no queueing delay, the link runs a *trial* with more
//! connections, and keeps them only if throughput rises. Queueing delay means that the network is
//! saturated, and more connections would only take bandwidth from other traffic. A link therefore
//! uses one connection on a saturated or slow network, and several on a lossy network.
//!
//! SCTP by itself fills a bottleneck's queue however long it is. The send window keeps the queue
//! short, as in TCP Vegas, even if the bottleneck is a browser that is slow to read.

use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_proto::wire::stream::stripes::WINDOW;

/// The most extra connections that one link may have.
pub(super) const MAX_CONNECTIONS_PER_LINK: usize = 8;

/// A trial multiplies the number of connections by this. Throughput is so noisy under packet loss
/// that a smaller step would have no measurable effect.
const TRIAL_GROWTH_FACTOR: usize = 3;

/// A trial succeeds if the throughput rises by this factor.
const MIN_TRIAL_GAIN: f32 = 1.4;

/// The minimum length of a period over which throughput is measured, in time and in round trips.
const MIN_MEASURING_PERIOD: Duration = Duration::from_millis(600);
const MIN_ROUND_TRIPS_PER_PERIOD: u32 = 10;

/// A trial has this many periods to succeed, unless there is queueing delay. It needs several,
/// because data on the new connections at first waits for the backlog of the old ones, or for a
/// lost packet.
const TRIAL_PERIODS: u32 = 4;

/// How long a trial waits for its connections.
const TRIAL_OPEN_TIMEOUT: Duration = Duration::from_secs(8);

/// The backoff after a failed trial. It grows fourfold with each consecutive failure, and is cut
/// short if throughput falls to a third.
const MIN_TRIAL_BACKOFF: Duration = Duration::from_secs(2);
const MAX_TRIAL_BACKOFF: Duration = Duration::from_secs(256);

/// The path has a queue if two of three round trips take this much longer than the shortest. Wi-Fi
/// and a busy browser tab vary by less.
const QUEUE_DELAY_THRESHOLD: Duration = Duration::from_millis(20);

/// The window shrinks if two round trips in a row take this much longer than the shortest. One may
/// have waited for a lost packet.
const MAX_QUEUE_DELAY: Duration = Duration::from_millis(60);

/// The initial window, which holds three fragments of a direct message. A larger one would fill the
/// queue of a slow network for seconds.
const INITIAL_WINDOW: usize = 144 << 10;

/// On a fast path, queueing delay shrinks the window no further than this, because the delay may
/// only mean that a browser tab is busy.
const MIN_FAST_PATH_WINDOW: usize = 192 << 10;

/// On a slow path, the window may shrink to what the path carries in this many seconds, but not
/// below this many bytes.
const MIN_SLOW_PATH_WINDOW: (f32, usize) = (0.12, 64 << 10);

/// The measurements of one period, during which the number of connections is constant. Only time in
/// which data was waiting to be sent counts.
#[derive(Debug, Default)]
struct Period {
    time: Duration,
    bytes: usize,
    /// A vote on whether the path has a queue. A delayed round trip adds 1, and any other subtracts
    /// 2.
    queued: i32,
}

impl Period {
    fn rate(&self) -> f32 {
        self.bytes as f32 / self.time.as_secs_f32()
    }
}

/// The congestion controller for the extra connections of one link.
#[derive(Debug)]
pub(super) struct Pace {
    connections: usize,
    window: usize,
    /// The size below which queueing delay does not shrink the window.
    least_window: usize,
    /// The base round-trip time, which estimates that of a path without a queue.
    shortest: Duration,
    period: Period,
    /// When bytes were last confirmed, if more were waiting then.
    busy_since: Option<Mono>,
    /// The number of connections and the bytes per second before the current trial, or `None`
    /// outside a trial.
    before: Option<(usize, f32)>,
    /// When the current trial began, or when the next one may begin.
    trial_at: Mono,
    /// The backoff that will follow the next failed trial.
    pause: Duration,
    /// Bytes per second in the last trial, if it failed.
    failed: f32,
    /// When the window was last evaluated, and whether the queueing delay was too high then.
    judged: Mono,
    was_long: bool,
    /// Whether we run in a browser, where the window grows more cautiously. Chromium's slow start
    /// would overflow a short queue, and then send almost nothing for seconds. The native stack
    /// needs a larger window to saturate the network.
    is_in_browser: bool,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            connections: 1,
            window: INITIAL_WINDOW,
            least_window: INITIAL_WINDOW,
            shortest: Duration::from_secs(60),
            period: Period::default(),
            busy_since: None,
            before: None,
            trial_at: Mono::ZERO,
            pause: MIN_TRIAL_BACKOFF,
            failed: 0.0,
            judged: Mono::ZERO,
            was_long: false,
            is_in_browser: cfg!(target_family = "wasm"),
        }
    }
}

impl Pace {
    /// How many connections to send on.
    pub(super) const fn connections(&self) -> usize {
        self.connections
    }

    /// How many bytes may be unconfirmed.
    pub(super) const fn window(&self) -> usize {
        self.window
    }

    /// Resets the state after all connections have closed. Only the minimum round-trip time is
    /// kept.
    pub(super) fn restart(&mut self) {
        *self = Self {
            shortest: self.shortest,
            ..Self::default()
        };
    }

    /// Takes a round-trip sample from a probe that was sent at `sent`, and adjusts the window.
    /// `kept` is the number of bytes in flight.
    pub(super) fn on_echo(&mut self, now: Mono, sent: Mono, kept: usize) {
        let took = now.saturating_sub(sent);
        self.shortest = self.shortest.min(took);
        let queue = took - self.shortest;
        let vote = if queue > QUEUE_DELAY_THRESHOLD { 1 } else { -2 };
        self.period.queued = self.period.queued.saturating_add(vote);
        // Use one sample per round trip, because probes that were in flight together may all have
        // been delayed by the same lost packet.
        if sent < self.judged {
            return;
        }
        self.judged = now;
        let is_long = queue > MAX_QUEUE_DELAY;
        let may_grow = match self.is_in_browser {
            true => queue <= QUEUE_DELAY_THRESHOLD && kept >= self.window,
            false => !is_long && kept > self.window / 2,
        };
        if std::mem::replace(&mut self.was_long, is_long) && is_long {
            self.window = (self.window.min(kept) / 4 * 3).max(self.least_window);
            if self.window == self.least_window {
                // Raise the base round-trip time slowly, in case the route has changed.
                self.shortest += Duration::from_millis(2);
            }
        } else if may_grow {
            self.window = (self.window / 4 * 5).min(WINDOW);
        }
    }

    /// Records acknowledged bytes. `is_waiting` says whether more data is waiting, and `open` is
    /// the number of open connections. Returns whether a trial begins.
    pub(super) fn on_confirmed(
        &mut self,
        now: Mono,
        bytes: usize,
        is_waiting: bool,
        open: usize,
    ) -> bool {
        let since = std::mem::replace(&mut self.busy_since, is_waiting.then_some(now));
        if open < self.connections {
            // A trial's connections are still opening. Measure nothing, and after a timeout make do
            // with those that are open.
            self.period = Period::default();
            if now > self.trial_at + TRIAL_OPEN_TIMEOUT {
                self.connections = open;
            }
            return false;
        }
        let Some(since) = since else {
            return false;
        };
        self.period.time += now.saturating_sub(since);
        self.period.bytes += bytes;
        let is_undecided =
            |(_, before)| self.period.rate() < before * MIN_TRIAL_GAIN && self.period.queued <= 0;
        let periods = match self.before.is_some_and(is_undecided) {
            true => TRIAL_PERIODS,
            false => 1,
        };
        self.period.time
            >= periods * MIN_MEASURING_PERIOD.max(self.shortest * MIN_ROUND_TRIPS_PER_PERIOD)
            && self.judge(now)
    }

    /// Ends a period, and with it any trial, which is undone if it gained too little.
    ///
    /// Unless a trial has just failed, queueing delay then reduces the connections by a quarter.
    /// Without such delay, the next trial may begin. Returns whether it does.
    fn judge(&mut self, now: Mono) -> bool {
        let period = std::mem::take(&mut self.period);
        let rate = period.rate();
        self.least_window = ((rate * MIN_SLOW_PATH_WINDOW.0) as usize)
            .clamp(MIN_SLOW_PATH_WINDOW.1, MIN_FAST_PATH_WINDOW);
        self.window = self.window.max(self.least_window);
        match self.before.take() {
            Some((connections, before)) if rate < before * MIN_TRIAL_GAIN => {
                self.connections = connections;
                self.failed = rate;
                self.trial_at = now + self.pause;
                self.pause = MAX_TRIAL_BACKOFF.min(4 * self.pause);
                return false;
            }
            Some(_) => {
                self.pause = MIN_TRIAL_BACKOFF;
                self.failed = 0.0;
            }
            None => {}
        }
        if period.queued > 0 {
            self.connections = (self.connections * 3 / 4).max(1);
            self.trial_at = self.trial_at.max(now + MIN_TRIAL_BACKOFF);
            // Raise the base round-trip time slowly, in case the route has changed.
            self.shortest += Duration::from_millis(1);
        } else if self.connections < MAX_CONNECTIONS_PER_LINK
            && (now >= self.trial_at || 3.0 * rate < self.failed)
        {
            // Scale the baseline down to half of the maximum number of connections. Otherwise a
            // trial that starts near the maximum could never reach the required gain.
            let from = self.connections.min(MAX_CONNECTIONS_PER_LINK / 2);
            let share = from as f32 / self.connections as f32;
            self.before = Some((self.connections, rate * share));
            self.trial_at = now;
            self.connections = MAX_CONNECTIONS_PER_LINK.min(self.connections * TRIAL_GROWTH_FACTOR);
        }
        self.before.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK_INTERVAL: Duration = Duration::from_millis(50);

    /// A network with a round trip of 50 ms. Rates are in KB/s.
    #[derive(Clone, Copy)]
    struct Line {
        /// What loss leaves one connection.
        each: usize,
        all: usize,
        /// Milliseconds that a saturated network adds.
        queue: u64,
        /// Connections that can be opened.
        opens: usize,
        is_waiting: bool,
    }

    const LOSSY_PATH: Line = Line {
        each: 250,
        all: 12_000,
        queue: 40,
        opens: MAX_CONNECTIONS_PER_LINK,
        is_waiting: true,
    };

    struct Run {
        pace: Pace,
        now: Mono,
    }

    impl Run {
        fn new() -> Self {
            let mut pace = Pace::default();
            pace.on_echo(TICK_INTERVAL, Mono::ZERO, 0);
            Self {
                pace,
                now: TICK_INTERVAL,
            }
        }

        /// The number of connections in use at each tick.
        fn on(&mut self, line: Line, seconds: u32) -> Vec<usize> {
            let tick = |_| {
                self.now += TICK_INTERVAL;
                let used = self.pace.connections().min(line.opens);
                let rate = (used * line.each).min(line.all);
                let queue = if rate == line.all { line.queue } else { 0 };
                self.echo(50 + queue, INITIAL_WINDOW);
                self.pace
                    .on_confirmed(self.now, rate * 50, line.is_waiting, line.opens);
                used
            };
            (0..seconds * 20).map(tick).collect()
        }

        fn echo(&mut self, ms: u64, kept: usize) {
            let sent = self.now.saturating_sub(Duration::from_millis(ms));
            self.pace.on_echo(self.now, sent, kept);
        }

        fn round_trips(&mut self, ms: u64, count: usize) -> usize {
            for _ in 0..count {
                self.now += Duration::from_millis(ms);
                self.echo(ms, self.pace.window());
            }
            self.pace.window()
        }
    }

    fn share(used: &[usize], wanted: impl Fn(usize) -> bool) -> f32 {
        used.iter().filter(|count| wanted(**count)).count() as f32 / used.len() as f32
    }

    #[test]
    fn a_lossy_line_gets_all_connections_within_two_seconds() {
        let used = Run::new().on(LOSSY_PATH, 60);
        assert_eq!(
            share(&used[40..], |count| count == MAX_CONNECTIONS_PER_LINK),
            1.0
        );
    }

    #[test]
    fn a_trial_outlasts_a_second_in_which_everything_waits_for_one_packet() {
        let mut run = Run::new();
        while run.pace.connections() == 1 {
            run.now += TICK_INTERVAL;
            run.pace.on_confirmed(
                run.now,
                LOSSY_PATH.each * 50,
                true,
                MAX_CONNECTIONS_PER_LINK,
            );
        }
        run.now += Duration::from_secs(1);
        run.pace
            .on_confirmed(run.now, 16_000, true, MAX_CONNECTIONS_PER_LINK);
        assert_eq!(
            run.on(LOSSY_PATH, 3).last(),
            Some(&MAX_CONNECTIONS_PER_LINK)
        );
    }

    #[test]
    fn a_line_that_becomes_lossy_gets_more_at_once() {
        let mut run = Run::new();
        let clean = Line {
            each: 12_000,
            queue: 0,
            ..LOSSY_PATH
        };
        assert_eq!(run.on(clean, 100).last(), Some(&1));
        assert_eq!(
            run.on(LOSSY_PATH, 3).last(),
            Some(&MAX_CONNECTIONS_PER_LINK)
        );
    }

    #[test]
    fn a_full_line_gets_one() {
        let mut run = Run::new();
        let slow = Line {
            all: 200,
            ..LOSSY_PATH
        };
        assert_eq!(share(&run.on(slow, 10), |count| count == 1), 1.0);
        assert!(share(&run.on(slow, 600), |count| count == 1) > 0.95);
    }

    #[test]
    fn connections_that_do_not_raise_the_rate_are_given_up_and_seldom_tried_again() {
        let line = Line {
            all: 300,
            queue: 0,
            ..LOSSY_PATH
        };
        assert!(share(&Run::new().on(line, 600), |count| count == 1) > 0.97);
    }

    #[test]
    fn connections_that_raise_the_round_trip_are_given_up_until_the_line_is_free_again() {
        let mut run = Run::new();
        run.on(LOSSY_PATH, 5);
        let used = run.on(
            Line {
                all: 200,
                ..LOSSY_PATH
            },
            5,
        );
        assert_eq!(used.last(), Some(&1));
        assert_eq!(
            run.on(LOSSY_PATH, 5).last(),
            Some(&MAX_CONNECTIONS_PER_LINK)
        );
    }

    #[test]
    fn data_that_does_not_wait_gets_no_more() {
        let line = Line {
            is_waiting: false,
            ..LOSSY_PATH
        };
        assert_eq!(share(&Run::new().on(line, 60), |count| count == 1), 1.0);
    }

    #[test]
    fn it_goes_on_with_the_connections_that_open() {
        let used = Run::new().on(
            Line {
                opens: 2,
                ..LOSSY_PATH
            },
            60,
        );
        assert_eq!(share(&used[40..], |count| count == 2), 1.0);
    }

    #[test]
    fn a_path_that_has_become_longer_is_not_taken_for_a_queue_for_ever() {
        let mut run = Run::new();
        run.pace.shortest = Duration::from_millis(5);
        assert_eq!(
            run.on(LOSSY_PATH, 30).last(),
            Some(&MAX_CONNECTIONS_PER_LINK)
        );
    }

    #[test]
    fn only_in_a_browser_the_window_stops_growing_at_a_short_queue() {
        for (is_in_browser, window) in [(true, INITIAL_WINDOW), (false, WINDOW)] {
            let mut run = Run::new();
            run.pace.is_in_browser = is_in_browser;
            assert_eq!(run.round_trips(90, 20), window);
        }
    }

    #[test]
    fn a_window_that_is_not_used_up_does_not_grow() {
        for (is_in_browser, kept) in [(true, INITIAL_WINDOW - 1), (false, INITIAL_WINDOW / 2)] {
            let mut run = Run::new();
            run.pace.is_in_browser = is_in_browser;
            for _ in 0..20 {
                run.now += TICK_INTERVAL;
                run.echo(50, kept);
            }
            assert_eq!(run.pace.window(), INITIAL_WINDOW);
        }
    }

    #[test]
    fn only_on_a_slow_line_the_window_shrinks_to_two_parts() {
        for (all, window) in [
            (500, MIN_SLOW_PATH_WINDOW.1),
            (12_000, MIN_FAST_PATH_WINDOW),
        ] {
            let mut run = Run::new();
            let line = Line {
                each: all,
                all,
                ..LOSSY_PATH
            };
            run.on(line, 5);
            assert_eq!(run.round_trips(400, 20), window);
        }
    }

    #[test]
    fn the_window_follows_a_queue_and_not_a_lost_packet() {
        for is_in_browser in [true, false] {
            let mut run = Run::new();
            run.pace.is_in_browser = is_in_browser;
            assert_eq!(run.round_trips(50, 20), WINDOW);
            run.now += Duration::from_millis(400);
            for ms in [400, 350, 300, 250, 200] {
                run.echo(ms, WINDOW);
            }
            assert_eq!(run.pace.window(), WINDOW);
            assert_eq!(run.round_trips(400, 20), INITIAL_WINDOW);
        }
    }
}
