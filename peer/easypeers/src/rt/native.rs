//! Tasks, timers and clocks for native programs, built on tokio.
//!
//! In tests, a peer can run in a simulated process (see `simulation`). Its tasks and its wall clock
//! are then those of the simulation.

use std::future::Future;
use std::io;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::thread::available_parallelism;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use easypeers_core::time::Now;
use easypeers_proto::PeerId;
use tokio::runtime::{self, Handle};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;
use tracing::{Instrument as _, Span};

/// `Send` in native builds, where a task may move to another thread. In a browser it is no
/// restriction.
pub(crate) trait MaybeSend: Send {}
impl<T: Send> MaybeSend for T {}

/// A boxed future with this output.
pub(crate) type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Runs a future as a detached task. The task inherits the caller's tracing span, so its log lines
/// name the same peer.
pub(crate) fn spawn(future: impl Future<Output = ()> + MaybeSend + 'static) {
    let future = future.in_current_span();
    #[cfg(any(test, feature = "testing"))]
    if let Some(process) = crate::simulation::Process::current() {
        return process.spawn(future);
    }
    tokio::spawn(future);
}

/// Starts tasks in the runtime of a peer, from any thread. If that runtime has ended, the task is
/// dropped at once.
#[derive(Debug, Clone)]
pub(crate) struct Spawner {
    runtime: Handle,
    /// Names the peer in every line that its tasks log.
    span: Arc<AssertUnwindSafe<Span>>,
    /// If the runtime has a thread of its own, that thread ends when the last clone of this is
    /// dropped.
    _thread: Option<Arc<AssertUnwindSafe<oneshot::Sender<()>>>>,
}

impl Spawner {
    /// A spawner for the tokio runtime in which the caller runs.
    pub(crate) fn current() -> Self {
        Self {
            runtime: Handle::current(),
            span: new_span(),
            _thread: None,
        }
    }

    /// Starts a runtime on a new thread.
    pub(crate) fn on_new_thread() -> io::Result<Self> {
        let (keep_running, dropped) = oneshot::channel();
        let (started, runtime) = std::sync::mpsc::sync_channel(1);
        // The runtime is built and dropped on its own thread. Dropping a runtime panics in async
        // code, and our caller may be async.
        let run = move || match runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = started.send(Ok(runtime.handle().clone()));
                let _ = runtime.block_on(dropped);
            }
            Err(error) => drop(started.send(Err(error))),
        };
        std::thread::Builder::new()
            .name("easypeers".to_owned())
            .spawn(run)?;
        Ok(Self {
            runtime: runtime.recv().map_err(io::Error::other)??,
            span: new_span(),
            _thread: Some(Arc::new(AssertUnwindSafe(keep_running))),
        })
    }

    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + MaybeSend + 'static) {
        let future = self.logging(future);
        #[cfg(test)]
        if let Some(process) = crate::simulation::Process::current() {
            return process.spawn(future);
        }
        self.runtime.spawn(future);
    }

    /// Makes `future`, and the tasks that it starts, log as a part of this peer.
    pub(crate) fn logging<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        future.instrument(self.span.0.clone())
    }

    /// Gives the peer its name in the log, which is the start of its address.
    pub(crate) fn name(&self, address: PeerId) {
        self.span
            .record("address", format_args!("{:.8}", address.to_string()));
    }

    /// Runs a future as a task, and blocks the calling thread until it has ended. Returns `None` if
    /// the task was dropped.
    pub(crate) fn wait_for<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = std::sync::mpsc::sync_channel(1);
        self.spawn(async move { drop(sender.send(future.await)) });
        result.recv().ok()
    }
}

/// Creates the tracing span of a peer. It has no parent, because a peer outlives whatever its
/// application was doing when it joined.
fn new_span() -> Arc<AssertUnwindSafe<Span>> {
    let span = tracing::info_span!(parent: None, "peer", address = tracing::field::Empty);
    Arc::new(AssertUnwindSafe(span))
}

/// Waits for `time`. In a simulated hidden tab, the wait is extended as a browser would extend it.
pub(crate) async fn sleep(time: Duration) {
    tokio::time::sleep(time).await;
    #[cfg(test)]
    if is_throttled() && !time.is_zero() {
        crate::simulation::next_throttled_tick().await;
    }
}

/// Whether timers may fire much too late. Natively, that is so only in a simulated hidden browser
/// tab.
pub(crate) fn is_throttled() -> bool {
    #[cfg(test)]
    if let Some(process) = crate::simulation::Process::current() {
        return process.is_hidden();
    }
    false
}

/// A monotonic clock that starts at 0, and the wall clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    start: Instant,
    started_ms: u64,
    /// A correction that is added to the wall clock if the device's clock is known to be wrong.
    pub(crate) offset_ms: i64,
}

impl Clock {
    pub(crate) fn start() -> Self {
        Self {
            start: Instant::now(),
            started_ms: wall_ms(),
            offset_ms: 0,
        }
    }

    /// Time since the start.
    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Milliseconds since 1970. Read anew each time: the monotonic clock stands still while the
    /// machine sleeps, and the wall clock may be corrected while we run.
    pub(crate) fn wall_ms(&self) -> u64 {
        wall_ms().saturating_add_signed(self.offset_ms)
    }

    /// The current time of the monotonic clock and of the wall clock.
    pub(crate) fn both(&self) -> Now {
        Now {
            mono: self.now(),
            wall_ms: self.wall_ms(),
        }
    }

    /// Milliseconds since 1970 at the start.
    pub(crate) const fn started_ms(&self) -> u64 {
        self.started_ms.saturating_add_signed(self.offset_ms)
    }
}

fn wall_ms() -> u64 {
    #[cfg(any(test, feature = "testing"))]
    if let Some(simulated) = crate::simulation::wall_ms() {
        #[cfg(test)]
        let simulated =
            simulated.saturating_add_signed(crate::simulation::Process::clock_ahead_ms());
        return simulated;
    }
    #[expect(clippy::disallowed_methods, reason = "this is where time comes from")]
    let wall = SystemTime::now();
    let since_1970 = wall.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX)
}

/// Runs long, blocking work on tokio's thread pool for blocking tasks.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // A simulation runs the work inline, because another thread would finish at an unpredictable
    // moment, and the run could not be replayed.
    #[cfg(any(test, feature = "testing"))]
    if crate::simulation::Process::current().is_some() {
        return work();
    }
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and drops the caller's task too.
            Err(_cancelled) => std::future::pending().await,
        },
    }
}

/// Runs CPU-heavy work, such as hashing a password, with at most one such job per core.
///
/// Without that limit, a process that opens hundreds of rooms at once would starve the tasks of its
/// running peers, and need gigabytes of memory for the hashes.
pub(crate) async fn computing<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    static CORES: LazyLock<Semaphore> =
        LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, usize::from)));
    // A simulation skips the limit. Tokio's paused clock would jump ahead while we wait for a core
    // that another test is using.
    #[cfg(any(test, feature = "testing"))]
    if crate::simulation::wall_ms().is_some() {
        return blocking(work).await;
    }
    let core = CORES.acquire().await;
    blocking(move || {
        let _core = core;
        work()
    })
    .await
}

/// Logs a warning, unless it is among the last 64 that were logged. Use it for warnings that each
/// peer of a process would repeat every few minutes.
pub(crate) fn warn_once(text: String) {
    static SAID: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let mut said = SAID.lock().unwrap_or_else(PoisonError::into_inner);
    if !said.contains(&text) {
        tracing::warn!("{}", crate::text::visible(&text));
        said.truncate(63);
        said.insert(0, text);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::FutureExt;

    #[tokio::test]
    async fn no_more_passwords_are_hashed_at_once_than_there_are_cores() {
        static RUNNING: AtomicUsize = AtomicUsize::new(0);
        let hash = || {
            let running = RUNNING.fetch_add(1, Ordering::SeqCst) + 1;
            let topic = easypeers_proto::InfoHash::of_topic("a topic");
            easypeers_proto::crypto::Secret::from_password("a password", &topic).unwrap();
            RUNNING.fetch_sub(1, Ordering::SeqCst);
            running
        };
        let cores = super::available_parallelism().unwrap().get();
        let all = futures_util::future::join_all((0..4 * cores).map(|_| super::computing(hash)));
        assert!(all.await.iter().all(|running| *running <= cores));
    }

    #[test]
    fn blocking_work_does_not_panic_while_the_runtime_shuts_down() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let handle = runtime.handle().clone();
        runtime.shutdown_background();
        let _inside = handle.enter();
        assert_eq!(super::blocking(|| 1).now_or_never(), None);
    }
}
