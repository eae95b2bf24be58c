//! The runtime abstraction: tasks, timers, clocks and random bytes, with one interface for native
//! programs and browsers.
//!
//! The protocol crates below this one do no I/O, and take time and randomness as inputs.
//!
//! `native` uses tokio, and `browser` uses the browser's event loop. A browser tab has one thread,
//! so a task there need not be `Send`: see [`MaybeSend`].

#[cfg(target_family = "wasm")]
mod browser;
#[cfg(not(target_family = "wasm"))]
mod native;

use std::future::Future;
use std::time::Duration;

use rand::Rng;
use tokio::sync::oneshot;

#[cfg(target_family = "wasm")]
pub(crate) use self::browser::{
    Boxed, Clock, MaybeSend, Spawner, blocking, blocking as computing, is_throttled, sleep, spawn,
    warn_once,
};
#[cfg(not(target_family = "wasm"))]
pub(crate) use self::native::{
    Boxed, Clock, MaybeSend, Spawner, blocking, computing, is_throttled, sleep, spawn, warn_once,
};

/// Whether the application shares one event loop with the peer, as it does in a browser. The
/// application has then had a chance to run after any sleep of zero duration.
pub(crate) const HAS_TASKS: bool = cfg!(target_family = "wasm");

/// The future's result, or `None` if it takes longer than `time`.
pub(crate) async fn timeout<T>(time: Duration, future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = future => Some(result),
        () = sleep(time) => None,
    }
}

impl Spawner {
    /// Runs a future as a task of the peer, so that its caller needs no runtime. Returns `None` if
    /// the peer's runtime has ended.
    pub(crate) async fn run<T: MaybeSend + 'static>(
        &self,
        future: impl Future<Output = T> + MaybeSend + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        self.spawn(async move { drop(sender.send(future.await)) });
        result.await.ok()
    }
}

/// Cancels its task when it is dropped.
#[must_use]
#[derive(Debug)]
pub(crate) struct TaskGuard {
    _end: oneshot::Sender<()>,
}

/// Runs a future as a task until the guard is dropped. Unlike a branch of a `select!`, the future
/// is not polled each time that another branch wakes.
pub(crate) fn spawn_guarded(future: impl Future<Output = ()> + MaybeSend + 'static) -> TaskGuard {
    let (end, ended) = oneshot::channel();
    spawn(async move {
        tokio::select! {
            biased;
            _ = ended => {}
            () = future => {}
        }
    });
    TaskGuard { _end: end }
}

/// Random bytes for a peer's own tasks. On a simulated network, where no socket is opened, they
/// come from the simulation's seed. Otherwise this is the same as `secret`.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    #[cfg(all(any(test, feature = "testing"), not(target_family = "wasm")))]
    if let Some(process) = crate::simulation::Process::current() {
        return process.random();
    }
    #[cfg(all(test, not(target_family = "wasm")))]
    if let Some(bytes) = crate::simulation::chance::random() {
        return bytes;
    }
    secret()
}

/// Random bytes from a generator that the operating system seeds, even in a simulation.
///
/// Use this for everything that the application asks for, such as a new key. The call may come from
/// a simulated peer's request handler, where `random` would be predictable.
pub(crate) fn secret<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::rng().fill_bytes(&mut bytes);
    bytes
}

/// A random number that is at least 0 and below 1.
pub(crate) fn fraction() -> f64 {
    f64::from(u32::from_le_bytes(random())) / (f64::from(u32::MAX) + 1.0)
}
