//! A wall clock that follows tokio's paused time. With the real one, a peer would see its two clocks drift apart.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use tokio::time::Instant;

thread_local! {
    /// When the clock was started, and the wall time then.
    static STARTED: RefCell<Weak<(Instant, u64)>> = const { RefCell::new(Weak::new()) };
}

/// Starts this thread's clock at this time, unless it is running. It runs until the runtime ends, because the next test on this
/// thread has another time.
pub(super) fn start(wall_ms: u64) {
    if STARTED.with_borrow(Weak::upgrade).is_none() {
        let started = Arc::new((Instant::now(), wall_ms));
        STARTED.set(Arc::downgrade(&started));
        tokio::spawn(async move {
            let _started = started;
            std::future::pending::<()>().await;
        });
    }
}

/// The wall clock of this thread's simulation, if there is one.
pub(crate) fn wall_ms() -> Option<u64> {
    let (started, wall_ms) = *STARTED.try_with(|it| it.borrow().upgrade()).ok()??;
    Some(wall_ms + started.elapsed().as_millis() as u64)
}
