//! Fetches this peer's passes from the application, and validates them.
//!
//! A pass arrives together with the room's key and a token for the trackers. The protocol core
//! (`easypeers_core`) decides when a new pass is needed.

use std::sync::Arc;

use easypeers_proto::crypto::pass::Login;
use easypeers_proto::{InfoHash, PeerId};

use crate::model::{PassToken, Shared, Token};
use crate::rt::Clock;

/// The tolerance for using the timestamp in a pass to correct this device's clock.
///
/// The timestamp is off by the time that the pass took to arrive. We therefore reject a pass that
/// took longer than this, and do not correct clock differences that are smaller than this.
const CLOCK_TOLERANCE_MS: u64 = 15_000;

/// The source of this peer's passes. It exists only in a room that requires them.
#[derive(Debug, Clone)]
pub(super) struct Account {
    topic: String,
    /// The application's function that fetches a pass from its backend.
    function: Token,
    shared: Shared,
    /// Where fetched passes are left for the event loop, and where the tracker connections get the
    /// current token.
    pub(super) token: Arc<PassToken>,
}

impl Account {
    /// Returns `None` in a room without passes.
    pub(super) fn new(topic: &str, function: Option<&Token>, shared: &Shared) -> Option<Self> {
        Some(Self {
            token: function?.pass.clone()?,
            function: function?.clone(),
            topic: topic.to_owned(),
            shared: shared.clone(),
        })
    }

    /// Calls the application's function that returns a pass. Stores the pass or the error in
    /// `self.token`, and wakes the event loop, which picks it up.
    ///
    /// A pass is an error if it cannot be parsed, conflicts with the room key or user that the peer
    /// already has, or took longer than `CLOCK_TOLERANCE_MS` to arrive.
    pub(super) async fn fetch(self, room: InfoHash, address: PeerId) {
        let clock = Clock::start();
        let text = self.function.call(address.to_string()).await;
        let fetched = text.and_then(|text| {
            let login = Login::parse(&text, &room, address).map_err(|error| error.to_string())?;
            if let Some(conflict) = self.shared.states.lock().conflict_with(&login) {
                return Err(conflict.into());
            }
            if clock.wall_ms().abs_diff(clock.started_ms()) > CLOCK_TOLERANCE_MS {
                return Err("this device has slept before it answered".into());
            }
            let ahead_ms = login.pass.issued_ms.wrapping_sub(clock.wall_ms());
            Ok((login, ahead_ms.cast_signed()))
        });
        self.token.lock().fetched = Some(fetched);
        self.token.has_news.notify_one();
    }

    /// Starts to use the room key and the user from a pass, and corrects the clock if necessary.
    /// `ahead_ms` is how far the backend's clock is ahead of this device's.
    pub(super) fn adopt(&self, login: &Login, ahead_ms: i64) {
        let states = &self.shared.states;
        if ahead_ms.abs_diff(states.clock_offset()) > CLOCK_TOLERANCE_MS {
            let is_wrong = ahead_ms.unsigned_abs() > CLOCK_TOLERANCE_MS;
            states.set_clock_offset(if is_wrong { ahead_ms } else { 0 });
        }
        states.lock().adopt(&self.topic, login);
        self.token.lock().key_text = Some(login.key_text.clone());
    }

    /// Fetches the first pass if necessary. Returns whether the peer has the room's key, without
    /// which it cannot join.
    pub(super) async fn log_in(&self, room: InfoHash, address: PeerId) -> bool {
        if self.shared.states.lock().key.is_some() {
            return true;
        }
        self.clone().fetch(room, address).await;
        let fetched = self.token.lock().fetched.take();
        match &fetched {
            Some(Ok((login, ahead_ms))) => self.adopt(login, *ahead_ms),
            Some(Err(reason)) => {
                self.token.set(Err(reason.clone()));
                return false;
            }
            None => {}
        }
        // Put the pass back, so that the event loop hands it to the core when the peer joins.
        self.token.lock().fetched = fetched;
        true
    }
}
