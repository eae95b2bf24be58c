//! A simulated wall clock that follows tokio's paused time.
//!
//! In a test with paused time, the monotonic clock jumps ahead whenever all tasks wait. With the
//! real wall clock, a peer would see its two clocks drift apart.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Weak};

use tokio::time::Instant;

thread_local! {
    /// When the clock was started, and the wall time then.
    static STARTED: RefCell<Weak<(Instant, u64)>> = const { RefCell::new(Weak::new()) };
    /// The time of the last write to a shared state.
    static LAST_WRITE_MS: Cell<u64> = const { Cell::new(0) };
}

/// Starts this thread's simulated clock at `wall_ms`, unless it is already running. The clock ends
/// with the tokio runtime, so that the next test on this thread can start its own.
pub(super) fn start(wall_ms: u64) {
    if STARTED.with_borrow(Weak::upgrade).is_none() {
        let started = Arc::new((Instant::now(), wall_ms));
        LAST_WRITE_MS.set(0);
        #[cfg(test)]
        super::chance::restart();
        STARTED.set(Arc::downgrade(&started));
        tokio::spawn(async move {
            let _started = started;
            std::future::pending::<()>().await;
        });
    }
}

/// The wall clock of this thread's simulation, if there is one.
pub(crate) fn wall_ms() -> Option<u64> {
    let (started, wall_ms) = *STARTED.try_with(|clock| clock.borrow().upgrade()).ok()??;
    Some(wall_ms + started.elapsed().as_millis() as u64)
}

/// Waits for the next whole second, because Chromium fires the timers of a hidden tab only then.
#[cfg(test)]
pub(crate) async fn next_throttled_tick() {
    let wait_ms = (1000 - wall_ms().unwrap_or(0) % 1000) % 1000;
    if wait_ms > 0 {
        tokio::time::sleep(std::time::Duration::from_millis(wait_ms)).await;
    }
}

/// The timestamp for a write to a shared state that is made when the clock shows `now_ms`.
///
/// The last write wins, but paused time does not advance between two writes. In a simulation, each
/// write therefore gets a later timestamp than the one before.
pub(crate) fn time_of_write(now_ms: u64) -> u64 {
    if wall_ms() != Some(now_ms) {
        return now_ms;
    }
    LAST_WRITE_MS.set(now_ms.max(LAST_WRITE_MS.get() + 1));
    LAST_WRITE_MS.get()
}
