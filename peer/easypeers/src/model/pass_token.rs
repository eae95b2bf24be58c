//! Shares the access token of this peer's pass between tasks.
//!
//! A pass comes with a token for trackers. The driver sets the token, and the
//! tasks that talk to trackers and their document stores wait for it. They also report here when it
//! is refused, which makes the driver fetch a new pass.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_proto::crypto::pass::Login;
use easypeers_proto::tracker::refusal::RefusalCode;
use tokio::sync::Notify;

use super::join_error::JoinError;
use super::tracker_url::TrackerUrl;
use crate::rt::Clock;

/// The bounds of the exponential backoff between two passes that are fetched because of refusals.
const REFUSAL_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// The current token, and the mailbox in which other tasks leave news for the driver.
#[derive(Default)]
pub(crate) struct PassToken {
    state: Mutex<State>,
    changed: Notify,
    /// Wakes the driver when `State::fetched` or `State::refusal` has been set.
    pub(crate) has_news: Notify,
}

#[derive(Default)]
pub(crate) struct State {
    /// The token, or the reason why there is none. `None` while a pass is being fetched.
    pub(crate) token: Option<Result<String, String>>,
    has_had_pass: bool,
    /// The result of the last fetch, until the driver takes it. The number says how many
    /// milliseconds the backend's clock is ahead of this device's.
    pub(crate) fetched: Option<Result<(Login, i64), String>>,
    /// Set when a tracker has refused the token, until the driver takes it. The value says whether
    /// the reason was that the backend has removed the user.
    pub(crate) refusal: Option<bool>,
    /// The backoff: when a refusal last led to a new pass, and how long to wait before the next one
    /// may. It is cleared when a tracker accepts a connection.
    pub(crate) pause: Option<(Clock, Duration)>,
    /// The text of the room key that came with the last pass. A tab that returns from the
    /// back-forward cache starts its new peer with this key.
    pub(crate) key_text: Option<String>,
    /// A warning that JavaScript has yet to print.
    pub(crate) warning: Option<String>,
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

    /// Returns the token or the reason why there is none. It waits while a pass is being fetched.
    pub(crate) async fn get(&self) -> Result<String, String> {
        loop {
            let changed = self.changed.notified();
            if let Some(token) = &self.lock().token {
                return token.clone();
            }
            changed.await;
        }
    }

    /// Waits for the first pass. This succeeds even if a tracker has already refused that pass by
    /// the time the caller is woken.
    pub(crate) async fn logged_in(&self) -> Result<(), JoinError> {
        match self.get().await {
            Err(reason) if !self.lock().has_had_pass => Err(JoinError::Pass(reason)),
            _ => Ok(()),
        }
    }

    /// Reports that a tracker has refused the token in `url`, on any of its endpoints. Returns
    /// whether another token is available or being fetched.
    ///
    /// However many connections report the same token, the application is asked for a new pass only
    /// once. During the backoff no pass is fetched, and the token stays in use for other trackers.
    pub(crate) fn on_refused(&self, url: &TrackerUrl, code: Option<RefusalCode>) -> bool {
        let mut state = self.lock();
        if !matches!(&state.token, Some(Ok(token)) if url.to_string().ends_with(token.as_str())) {
            return true;
        }
        let (shortest, longest) = REFUSAL_PAUSES;
        let pause = match state.pause {
            Some((since, pause)) if since.now() < pause => return false,
            Some((since, pause)) if since.now() < 2 * longest => longest.min(2 * pause),
            _ => shortest,
        };
        state.pause = Some((Clock::start(), pause));
        state.token = None;
        state.refusal = Some(code == Some(RefusalCode::UserRemoved));
        self.has_news.notify_one();
        true
    }

    /// Warns that a tracker has ignored the token, and so does not authenticate users.
    pub(crate) fn on_ignored(&self, url: &TrackerUrl) {
        let words = " does not check who is logged in, so nobody can be removed and former members can use its store. \
            Start it with your backend's public key in --token-key.";
        let warning = ["the tracker at ", url.authority(), words].concat();
        #[cfg(not(target_family = "wasm"))]
        crate::rt::warn_once(warning.clone());
        self.lock().warning = Some(warning);
    }
}

impl fmt::Debug for PassToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PassToken")
    }
}
