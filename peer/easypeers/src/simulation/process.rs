//! A simulated process, which groups the tasks of one peer and gives them their own wall clock and
//! seeded random numbers.
//!
//! A test can suspend, resume or kill the process, or hide it like a background browser tab.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::PeerId;

thread_local! {
    /// The process whose future is being polled.
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
}

#[derive(Debug)]
struct State {
    random: StdRng,
    is_hidden: bool,
    is_stopped: bool,
    /// The tasks that were woken while the process was stopped.
    waiting: Vec<Waker>,
    tasks: Vec<AbortHandle>,
    /// When a frame of each neighbour last arrived.
    heard: BTreeMap<PeerId, Instant>,
}

#[derive(Debug, Clone)]
pub(crate) struct Process {
    state: Arc<Mutex<State>>,
    clock_ahead_ms: Arc<AtomicI64>,
}

/// Calls a function with `process` as the current process, or with no current process for `None`.
pub(super) fn call_in<T>(process: Option<&Process>, call: impl FnOnce() -> T) -> T {
    /// Restores the outer process even if the call panics.
    struct Outer(Option<Process>);
    impl Drop for Outer {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let _outer = Outer(CURRENT.replace(process.cloned()));
    call()
}

impl Process {
    /// A process whose wall clock is wrong by `clock_ahead_ms`.
    pub(crate) fn new(seed: u64, clock_ahead_ms: i64) -> Self {
        let state = State {
            random: StdRng::seed_from_u64(seed),
            is_hidden: false,
            is_stopped: false,
            waiting: Vec::new(),
            tasks: Vec::new(),
            heard: BTreeMap::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            clock_ahead_ms: Arc::new(clock_ahead_ms.into()),
        }
    }

    /// The process of the calling task, if it belongs to one.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.try_with(|current| current.borrow().clone()).ok()?
    }

    /// How many milliseconds the wall clock of the current process is ahead of the simulation's.
    pub(crate) fn clock_ahead_ms() -> i64 {
        Self::current().map_or(0, |process| process.clock_ahead_ms.load(Ordering::Relaxed))
    }

    /// Sets the wall clock, as a user or a time server does. The monotonic clock is unaffected.
    #[cfg(test)]
    pub(crate) fn set_clock(&self, ahead_ms: i64) {
        self.clock_ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    /// Notes that the peer of the current process has read a frame of this neighbour.
    pub(crate) fn note_frame(from: Option<PeerId>) {
        if let Some((process, from)) = Self::current().zip(from) {
            process.state().heard.insert(from, Instant::now());
        }
    }

    pub(crate) fn heard_at(&self, from: PeerId) -> Option<Instant> {
        self.state().heard.get(&from).copied()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.state().random.fill_bytes(&mut bytes);
        bytes
    }

    /// Calls a function with the clock of this process, even if the process is stopped.
    pub(crate) fn call<T>(&self, call: impl FnOnce() -> T) -> T {
        call_in(Some(self), call)
    }

    /// Runs a future in this process. Tasks that it starts with `rt::spawn` belong to this process
    /// too.
    pub(crate) fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let (process, mut future) = (self.clone(), Box::pin(future));
        poll_fn(move |context| {
            if process.is_stopped() {
                process.state().waiting.push(context.waker().clone());
                return Poll::Pending;
            }
            process.call(|| future.as_mut().poll(context))
        })
    }

    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let task = tokio::spawn(self.run(future)).abort_handle();
        let mut state = self.state();
        state.tasks.retain(|task| !task.is_finished());
        state.tasks.push(task);
    }

    /// Whether the process is a hidden browser tab, whose timers are throttled.
    pub(crate) fn is_hidden(&self) -> bool {
        self.state().is_hidden
    }

    pub(crate) fn set_hidden(&self, is_hidden: bool) {
        self.state().is_hidden = is_hidden;
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.state().is_stopped
    }

    /// Suspends or resumes the process, like SIGSTOP and SIGCONT. Its monotonic clock and its wall
    /// clock keep running.
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        let mut state = self.state();
        state.is_stopped = is_stopped;
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Aborts all tasks, like SIGKILL. That also closes the network streams of the process.
    pub(crate) fn kill(&self) {
        self.set_stopped(true);
        self.state().tasks.drain(..).for_each(|task| task.abort());
    }
}
