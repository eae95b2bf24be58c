//! A simulated process: the tasks of one peer, which a test can stop, continue or kill, and its wall clock.

use std::cell::RefCell;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};

use tokio::task::AbortHandle;

thread_local! {
    /// The process whose future is being polled.
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
}

#[derive(Debug, Default)]
struct State {
    is_stopped: bool,
    /// The tasks that were woken while the process was stopped.
    waiting: Vec<Waker>,
    tasks: Vec<AbortHandle>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Process {
    state: Arc<Mutex<State>>,
    clock_ahead_ms: i64,
}

impl Process {
    /// A process whose wall clock is wrong by this many milliseconds.
    pub(crate) fn new(clock_ahead_ms: i64) -> Self {
        Self {
            state: Arc::default(),
            clock_ahead_ms,
        }
    }

    /// The process of the calling task, if it belongs to one.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// How far the wall clock of the calling task is ahead.
    pub(crate) fn clock_ahead_ms() -> i64 {
        CURRENT.with_borrow(|it| it.as_ref().map_or(0, |it| it.clock_ahead_ms))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Runs a future as a part of this process. So do all tasks that it starts with `rt::spawn`.
    pub(crate) fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let (process, mut future) = (self.clone(), Box::pin(future));
        poll_fn(move |cx| {
            if process.state().is_stopped {
                process.state().waiting.push(cx.waker().clone());
                return Poll::Pending;
            }
            let outer = CURRENT.replace(Some(process.clone()));
            let result = future.as_mut().poll(cx);
            CURRENT.set(outer);
            result
        })
    }

    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let task = tokio::spawn(self.run(future)).abort_handle();
        let mut state = self.state();
        state.tasks.retain(|it| !it.is_finished());
        state.tasks.push(task);
    }

    /// Like SIGSTOP and SIGCONT. Both clocks keep running.
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        let mut state = self.state();
        state.is_stopped = is_stopped;
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Like SIGKILL. The streams of the process end.
    pub(crate) fn kill(&self) {
        self.state().tasks.drain(..).for_each(|it| it.abort());
    }
}
