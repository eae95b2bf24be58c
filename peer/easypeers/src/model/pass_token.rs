//! The access token of this peer's pass. The driver sets it, and the tasks that speak to trackers and stores wait for it.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use easypeers_proto::crypto::pass::Login;
use tokio::sync::Notify;

use super::join_error::JoinError;
use super::tracker_url::TrackerUrl;

/// What our tracker says about the token of a user that was removed.
pub(crate) const REMOVED: &str = "has been removed";

#[derive(Default)]
pub(crate) struct PassToken {
    state: Mutex<State>,
    changed: Notify,
    /// Wakes the driver.
    pub(crate) has_news: Notify,
}

#[derive(Default)]
pub(crate) struct State {
    /// The token, or why there is none. `None` while a pass is on its way.
    pub(crate) token: Option<Result<String, String>>,
    has_had_pass: bool,
    /// News for the driver: the application's answer, with how many milliseconds the backend's clock is ahead of this device's.
    pub(crate) fetched: Option<Result<(Login, i64), String>>,
    /// News for the driver: a tracker has refused the token, and whether that was because of a removal.
    pub(crate) refusal: Option<bool>,
}

impl PassToken {
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set(&self, token: Result<String, String>) {
        let mut state = self.lock();
        state.has_had_pass |= token.is_ok();
        state.token = Some(token);
        drop(state);
        self.changed.notify_waiters();
    }

    pub(crate) fn is_usable(&self) -> bool {
        matches!(self.lock().token, Some(Ok(_)))
    }

    pub(crate) async fn get(&self) -> Result<String, String> {
        loop {
            let changed = self.changed.notified();
            if let Some(token) = &self.lock().token {
                return token.clone();
            }
            changed.await;
        }
    }

    /// Waits for the first pass. It counts even if it has been refused by the time that the caller runs again.
    pub(crate) async fn logged_in(&self) -> Result<(), JoinError> {
        match self.get().await {
            Err(reason) if !self.lock().has_had_pass => Err(JoinError::Pass(reason)),
            _ => Ok(()),
        }
    }

    /// A tracker has refused this URL. However many connections report the same token, the application is asked only once.
    pub(crate) fn on_refused(&self, url: &TrackerUrl, reason: &str) {
        let mut state = self.lock();
        if matches!(&state.token, Some(Ok(token)) if url.to_string().ends_with(token.as_str())) {
            (state.token, state.refusal) = (None, Some(reason.contains(REMOVED)));
            self.has_news.notify_one();
        }
    }
}

impl fmt::Debug for PassToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PassToken")
    }
}
