//! How many extra connections a link sends on, and how many bytes it has in flight on them. A pure state: confirmed bytes and round
//! trips of the link go in.
//!
//! It tries more connections while data waits and the path has no queue, and keeps them only if the rate rises. A queue means that the
//! line is full: more connections would only take from others. So a full or slow line gets one, and a lossy one gets several.
//!
//! SCTP fills a queue however long it is. The window keeps it short, as in TCP Vegas. That includes a page that is slow to read.

use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_proto::wire::stream::stripes::WINDOW;

/// Most connections of a link.
pub(super) const MOST: usize = 8;

/// A trial uses this many times the connections. Under loss a rate is so uneven that a smaller step would not show.
const STEP: usize = 3;

/// It succeeds if the rate rises by this factor.
const GAIN: f32 = 1.4;

/// Time and round trips over which a rate is measured, at least.
const PERIOD: Duration = Duration::from_millis(600);
const ROUND_TRIPS: u32 = 10;

/// A trial gets this many periods to succeed, unless the path has a queue. At first, what its connections have brought waits behind
/// the backlog of the old ones, or behind one lost packet.
const TRIAL_PERIODS: u32 = 4;

/// How long a trial waits for its connections.
const OPENING: Duration = Duration::from_secs(8);

/// The pause after a trial that failed. It grows fourfold with each one in a row, and ends if the rate falls to a third.
const PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(256);

/// The path has a queue if two of three round trips take this much longer than the shortest. Wi-Fi and a busy page vary by less.
const QUEUE: Duration = Duration::from_millis(20);

/// The window shrinks if two round trips in a row take this much longer than the shortest. One may have waited for a lost packet.
const LONG_QUEUE: Duration = Duration::from_millis(60);

/// The window at first: three parts of a direct message. A larger one would fill the queue of a slow line for seconds.
const FIRST_WINDOW: usize = 144 << 10;

/// A queue shrinks the window no further than this on a fast line, where it may only show that a page is busy.
const LEAST_WINDOW: usize = 192 << 10;

/// On a slow line that is too long a queue. There the window may shrink to what the line carries in this many seconds, but
/// not below two parts.
const SLOW_LINE: (f32, usize) = (0.12, 64 << 10);

/// What was seen with one number of connections. It counts only the time in which data waited for them.
#[derive(Debug, Default)]
struct Period {
    time: Duration,
    bytes: usize,
    /// Round trips with a queue, less twice those without.
    queued: i32,
}

impl Period {
    fn rate(&self) -> f32 {
        self.bytes as f32 / self.time.as_secs_f32()
    }
}

#[derive(Debug)]
pub(super) struct Pace {
    connections: usize,
    window: usize,
    least_window: usize,
    shortest: Duration,
    period: Period,
    /// When bytes were last confirmed, if more were waiting then.
    busy_since: Option<Mono>,
    /// The connections and their bytes per second before the trial that runs.
    before: Option<(usize, f32)>,
    /// When that trial began, or when the next one may.
    trial_at: Mono,
    pause: Duration,
    /// Bytes per second in the last trial, if it failed.
    failed: f32,
    /// When the window was last judged, and whether the queue was long then.
    judged: Mono,
    was_long: bool,
    /// A browser sends. Chromium's slow start would overrun a short queue, and then send almost nothing for seconds.
    /// So its window goes no further than the path takes. The native stack needs the room to fill a line.
    is_in_browser: bool,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            connections: 1,
            window: FIRST_WINDOW,
            least_window: FIRST_WINDOW,
            shortest: Duration::from_secs(60),
            period: Period::default(),
            busy_since: None,
            before: None,
            trial_at: Mono::ZERO,
            pause: PAUSE,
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

    /// All connections are closed. Only the round trip is still known.
    pub(super) fn restart(&mut self) {
        *self = Self {
            shortest: self.shortest,
            ..Self::default()
        };
    }

    /// A probe that was `sent` on the link has come back, while `kept` bytes are unconfirmed.
    pub(super) fn on_echo(&mut self, now: Mono, sent: Mono, kept: usize) {
        let took = now.saturating_sub(sent);
        self.shortest = self.shortest.min(took);
        let queue = took - self.shortest;
        let vote = if queue > QUEUE { 1 } else { -2 };
        self.period.queued = self.period.queued.saturating_add(vote);
        // All probes that were under way at once may have waited for the same packet.
        if sent < self.judged {
            return;
        }
        self.judged = now;
        let is_long = queue > LONG_QUEUE;
        let may_grow = match self.is_in_browser {
            true => queue <= QUEUE && kept >= self.window,
            false => !is_long && kept > self.window / 2,
        };
        if std::mem::replace(&mut self.was_long, is_long) && is_long {
            self.window = (self.window.min(kept) / 4 * 3).max(self.least_window);
            if self.window == self.least_window {
                // The path may have become longer.
                self.shortest += Duration::from_millis(2);
            }
        } else if may_grow {
            self.window = (self.window / 4 * 5).min(WINDOW);
        }
    }

    /// Bytes were confirmed, while this many connections are `open`. Returns whether a trial begins.
    pub(super) fn on_confirmed(
        &mut self,
        now: Mono,
        bytes: usize,
        is_waiting: bool,
        open: usize,
    ) -> bool {
        let since = std::mem::replace(&mut self.busy_since, is_waiting.then_some(now));
        if open < self.connections {
            self.period = Period::default();
            if now > self.trial_at + OPENING {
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
            |(_, before)| self.period.rate() < before * GAIN && self.period.queued <= 0;
        let periods = match self.before.is_some_and(is_undecided) {
            true => TRIAL_PERIODS,
            false => 1,
        };
        self.period.time >= periods * PERIOD.max(self.shortest * ROUND_TRIPS) && self.judge(now)
    }

    /// Ends a period. Returns whether a trial begins.
    fn judge(&mut self, now: Mono) -> bool {
        let period = std::mem::take(&mut self.period);
        let rate = period.rate();
        self.least_window = ((rate * SLOW_LINE.0) as usize).clamp(SLOW_LINE.1, LEAST_WINDOW);
        self.window = self.window.max(self.least_window);
        match self.before.take() {
            Some((connections, before)) if rate < before * GAIN => {
                (self.connections, self.failed) = (connections, rate);
                self.trial_at = now + self.pause;
                self.pause = LONGEST_PAUSE.min(4 * self.pause);
                return false;
            }
            Some(_) => (self.pause, self.failed) = (PAUSE, 0.0),
            None => {}
        }
        if period.queued > 0 {
            self.connections = (self.connections * 3 / 4).max(1);
            self.trial_at = self.trial_at.max(now + PAUSE);
            // The path may have become longer.
            self.shortest += Duration::from_millis(1);
        } else if self.connections < MOST && (now >= self.trial_at || 3.0 * rate < self.failed) {
            // From more than this, all of them could not raise the rate enough.
            let from = self.connections.min(MOST / 2);
            let share = from as f32 / self.connections as f32;
            (self.before, self.trial_at) = (Some((self.connections, rate * share)), now);
            self.connections = MOST.min(self.connections * STEP);
        }
        self.before.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(50);

    /// A line with a round trip of 50 ms. Rates are in KB/s.
    #[derive(Clone, Copy)]
    struct Line {
        /// What loss leaves one connection.
        each: usize,
        all: usize,
        /// Milliseconds that a full line adds.
        queue: u64,
        /// Connections that can be opened.
        opens: usize,
        is_waiting: bool,
    }

    const LOSSY: Line = Line {
        each: 250,
        all: 12_000,
        queue: 40,
        opens: MOST,
        is_waiting: true,
    };

    struct Run {
        pace: Pace,
        now: Mono,
    }

    impl Run {
        fn new() -> Self {
            let mut pace = Pace::default();
            pace.on_echo(TICK, Mono::ZERO, 0);
            Self { pace, now: TICK }
        }

        /// The number of connections in use at each tick.
        fn on(&mut self, line: Line, seconds: u32) -> Vec<usize> {
            let tick = |_| {
                self.now += TICK;
                let used = self.pace.connections().min(line.opens);
                let rate = (used * line.each).min(line.all);
                let queue = if rate == line.all { line.queue } else { 0 };
                self.echo(50 + queue, FIRST_WINDOW);
                (self.pace).on_confirmed(self.now, rate * 50, line.is_waiting, line.opens);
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
        used.iter().filter(|it| wanted(**it)).count() as f32 / used.len() as f32
    }

    #[test]
    fn a_lossy_line_gets_all_connections_within_two_seconds() {
        let used = Run::new().on(LOSSY, 60);
        assert_eq!(share(&used[40..], |it| it == MOST), 1.0);
    }

    #[test]
    fn a_trial_outlasts_a_second_in_which_everything_waits_for_one_packet() {
        let mut run = Run::new();
        while run.pace.connections() == 1 {
            run.now += TICK;
            run.pace.on_confirmed(run.now, LOSSY.each * 50, true, MOST);
        }
        run.now += Duration::from_secs(1);
        run.pace.on_confirmed(run.now, 16_000, true, MOST);
        assert_eq!(run.on(LOSSY, 3).last(), Some(&MOST));
    }

    #[test]
    fn a_line_that_becomes_lossy_gets_more_at_once() {
        let mut run = Run::new();
        let clean = Line {
            each: 12_000,
            queue: 0,
            ..LOSSY
        };
        assert_eq!(run.on(clean, 100).last(), Some(&1));
        assert_eq!(run.on(LOSSY, 3).last(), Some(&MOST));
    }

    #[test]
    fn a_full_line_gets_one() {
        let mut run = Run::new();
        let slow = Line { all: 200, ..LOSSY };
        assert_eq!(share(&run.on(slow, 10), |it| it == 1), 1.0);
        assert!(share(&run.on(slow, 600), |it| it == 1) > 0.95);
    }

    #[test]
    fn connections_that_do_not_raise_the_rate_are_given_up_and_seldom_tried_again() {
        let line = Line {
            all: 300,
            queue: 0,
            ..LOSSY
        };
        assert!(share(&Run::new().on(line, 600), |it| it == 1) > 0.97);
    }

    #[test]
    fn connections_that_raise_the_round_trip_are_given_up_until_the_line_is_free_again() {
        let mut run = Run::new();
        run.on(LOSSY, 5);
        let used = run.on(Line { all: 200, ..LOSSY }, 5);
        assert_eq!(used.last(), Some(&1));
        assert_eq!(run.on(LOSSY, 5).last(), Some(&MOST));
    }

    #[test]
    fn data_that_does_not_wait_gets_no_more() {
        let line = Line {
            is_waiting: false,
            ..LOSSY
        };
        assert_eq!(share(&Run::new().on(line, 60), |it| it == 1), 1.0);
    }

    #[test]
    fn it_goes_on_with_the_connections_that_open() {
        let used = Run::new().on(Line { opens: 2, ..LOSSY }, 60);
        assert_eq!(share(&used[40..], |it| it == 2), 1.0);
    }

    #[test]
    fn a_path_that_has_become_longer_is_not_taken_for_a_queue_for_ever() {
        let mut run = Run::new();
        run.pace.shortest = Duration::from_millis(5);
        assert_eq!(run.on(LOSSY, 30).last(), Some(&MOST));
    }

    #[test]
    fn only_in_a_browser_the_window_stops_growing_at_a_short_queue() {
        for (is_in_browser, window) in [(true, FIRST_WINDOW), (false, WINDOW)] {
            let mut run = Run::new();
            run.pace.is_in_browser = is_in_browser;
            assert_eq!(run.round_trips(90, 20), window);
        }
    }

    #[test]
    fn a_window_that_is_not_used_up_does_not_grow() {
        for (is_in_browser, kept) in [(true, FIRST_WINDOW - 1), (false, FIRST_WINDOW / 2)] {
            let mut run = Run::new();
            run.pace.is_in_browser = is_in_browser;
            for _ in 0..20 {
                run.now += TICK;
                run.echo(50, kept);
            }
            assert_eq!(run.pace.window(), FIRST_WINDOW);
        }
    }

    #[test]
    fn only_on_a_slow_line_the_window_shrinks_to_two_parts() {
        for (all, window) in [(500, SLOW_LINE.1), (12_000, LEAST_WINDOW)] {
            let mut run = Run::new();
            let line = Line {
                each: all,
                all,
                ..LOSSY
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
            assert_eq!(run.round_trips(400, 20), FIRST_WINDOW);
        }
    }
}
