//! Closes a peer gracefully. The Rust and JavaScript APIs both follow the steps below. A *kept*
//! state is a shared state that is stored at a tracker.
//!
//! 1. Stop taking requests.
//! 2. Let the running handlers finish, for at most [`HANDLER_TIMEOUT`].
//! 3. Deliver the messages and answers, and save the kept states. These two run side by side, so
//!    neither holds the other up.
//! 4. Say goodbye. From here on, writes fail with `closed`.
//! 5. Save what was written during step 3, and free the handlers and the sockets.
//!
//! A Yjs document lives in JavaScript, so `peer/js/api.js` waits for step 2 and closes those
//! documents before it starts the rest.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::oneshot;

use super::Easypeers;
use crate::driver::Command;
use crate::keep::lock;
use crate::model::SendError;
use crate::rt::{self, Clock};

/// How long running request handlers get to finish. This is half of the time that Docker waits
/// before it kills a container, which leaves time to save.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(5);

/// Lets all callers of `close` share one task.
#[derive(Debug, Default)]
pub(super) struct Closing {
    has_begun: AtomicBool,
    /// Warnings that describe what was lost. They are set when the closing task has ended.
    warnings: Mutex<Option<Vec<String>>>,
}

/// The task that closes the peer. It wakes the callers of `close` when it is dropped, so that they
/// return even if the runtime has shut down.
struct Task {
    peer: Easypeers,
    warnings: Vec<String>,
}

impl Task {
    /// Carries out steps 2 to 5.
    async fn run(mut self) {
        let peer = self.peer.clone();
        if !peer.handlers_finished().await {
            // Only a Rust handler is cancelled halfway. A JavaScript handler keeps running, and
            // learns of the close through its `AbortSignal`.
            tracing::warn!("the peer closes, but a request handler has not finished in 5 s");
        }
        // If the backend has removed our user, no member accepts our messages any more, so do not
        // wait for their delivery.
        let is_removed = || peer.status().code == "removed";
        let deliver = async {
            if is_removed() {
                Ok(())
            } else {
                peer.flush().await?;
                match peer.settle_updates().await {
                    true => peer.flush().await,
                    false => Ok(()),
                }
            }
        };
        let (delivered, ()) = tokio::join!(deliver, peer.keeping.save(false));
        self.report("the peer closes, but ", delivered);
        let handed_over = peer.say_goodbye(!is_removed()).await;
        self.report("the peer has closed, but ", handed_over);
        peer.keeping.save(true).await;
    }

    /// Logs and collects a warning for an error, unless the error only says that the peer is
    /// closed.
    fn report(&mut self, introduction: &str, result: Result<(), SendError>) {
        if let Some(error) = result
            .err()
            .filter(|error| !matches!(error, SendError::Closed))
        {
            let warning = [introduction, &error.to_string()].concat();
            tracing::warn!("{}", crate::visible(&warning));
            self.warnings.push(warning);
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        *lock(&self.peer.closing.warnings) = Some(std::mem::take(&mut self.warnings));
        self.peer.states().notify();
    }
}

impl Easypeers {
    /// Closes the peer without losing the messages and writes that it has accepted. Call it before
    /// your program ends.
    ///
    /// The peer stops taking requests, and gives running handlers 5 s to finish. It then
    /// [delivers](Self::flush) its messages, saves its kept states within 30 s, says goodbye, and
    /// drops its handlers. File transfers that are in progress fail. Every caller waits until the
    /// peer has closed, and closing goes on if a caller's future is dropped.
    ///
    /// What could not be delivered or saved is logged as a warning. To handle it in your program,
    /// call `flush` before, and [`Kept::is_saved`](crate::Kept::is_saved) afterwards. A handler
    /// that closes its own peer should spawn this call, because it would otherwise wait for itself
    /// for those 5 s.
    pub async fn close(&self) {
        self.close_with_warnings().await;
    }

    /// [`close`](Self::close) for code that cannot await. It blocks the calling thread, so do not
    /// call it inside the peer's runtime.
    ///
    /// If messages are waiting and no other peer is connected, it waits up to 10 s for a
    /// connection. [`leave_blocking`](Self::leave_blocking) does not.
    ///
    /// ```
    /// # let network = easypeers::testing::TestNetwork::new();
    /// # let peer = easypeers::Easypeers::topic("game").tracker(network.url()).spawn()?;
    /// let scores = peer.state("scores")?;
    /// let kept = scores.keep()?;
    /// scores.set("Anna", &12)?;
    /// peer.close_blocking();
    /// assert!(kept.is_saved());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(not(target_family = "wasm"))]
    pub fn close_blocking(&self) {
        let peer = self.clone();
        (self.states().spawner).wait_for(async move { peer.close().await });
    }

    /// Implements `close`, and returns the warnings about messages that may have been lost. The
    /// first call starts the closing task.
    pub(crate) async fn close_with_warnings(&self) -> Vec<String> {
        self.refuse_requests();
        if !self.closing.has_begun.swap(true, Ordering::Relaxed) {
            let task = Task {
                peer: self.clone(),
                warnings: Vec::new(),
            };
            self.states().spawner.spawn(task.run());
        }
        (self.states().wait(|_| lock(&self.closing.warnings).clone())).await
    }

    /// Step 1 of closing: stops taking requests. Returns whether any handler is running.
    pub(crate) fn refuse_requests(&self) -> bool {
        let mut state = self.shared.lock();
        state.closing.get_or_insert_with(Clock::start);
        let is_running = state.running_handlers > 0;
        drop(state);
        self.states().notify();
        is_running
    }

    /// Step 2 of closing: waits for the running handlers. Returns whether all have finished in
    /// time.
    pub(crate) async fn handlers_finished(&self) -> bool {
        let waited = self.shared.lock().closing.map(|closing| closing.now());
        let left = HANDLER_TIMEOUT.saturating_sub(waited.unwrap_or_default());
        let finished = self.shared.until(|state| state.running_handlers == 0);
        rt::timeout(left, finished).await.is_some()
    }

    /// Says goodbye as [`close`](Self::close) does, for this project's programs that have neither
    /// handlers nor kept states.
    ///
    /// # Errors
    /// [`SendError::NotReceived`] with the broadcasts that only leaving members have, although
    /// somebody stays.
    #[doc(hidden)]
    pub async fn depart(&self) -> Result<(), SendError> {
        self.keeping.stop();
        self.say_goodbye(true).await
    }

    /// Says goodbye and ends without [flushing](Self::flush), saving or waiting for handlers.
    ///
    /// Connected peers get 5 s to receive the messages that are already queued for them. Other
    /// waiting messages are lost, and so are messages above 16 KiB that no peer has received
    /// completely.
    pub async fn leave(&self) {
        self.keeping.stop();
        let _ = self.say_goodbye(false).await;
    }

    /// [`leave`](Self::leave) for code that cannot await. If no other peer is connected, it returns
    /// at once. Do not call it inside the peer's runtime.
    #[cfg(not(target_family = "wasm"))]
    pub fn leave_blocking(&self) {
        let peer = self.clone();
        (self.states().spawner).wait_for(async move { peer.leave().await });
    }

    /// Lets this peer deliver the broadcasts that were sent since `old` has left. A tab that
    /// returns from the back-forward cache calls it before the new peer's task first runs.
    #[cfg(any(test, all(feature = "javascript", target_family = "wasm")))]
    pub(crate) fn take_over(&self, old: &Self) {
        let delivered = std::mem::take(&mut old.shared.lock().delivered);
        self.shared.lock().delivered = delivered;
    }

    /// Stops the driver (the peer's task). With `hands_over`, the connections stay open until a
    /// member that stays in the room has received our last messages.
    async fn say_goodbye(&self, hands_over: bool) -> Result<(), SendError> {
        self.shared.files.leave();
        let (reply, result) = oneshot::channel();
        let handed_over = hands_over.then_some(reply);
        // The driver may have ended already.
        let _ = self.commands.send(Command::Close { handed_over }).await;
        self.shared.until(|state| state.has_ended).await;
        result.await.unwrap_or(Ok(()))
    }
}
