//! Roll calls find the members that nobody can report, because all their neighbours are gone too.
//!
//! A member starts one after somebody was lost or left. The call spreads, each member answers with the start of its address, and
//! answers spread in batches. After [`ANSWER_TIMEOUT`], each member takes those that it has not heard of off its own list.

use std::time::Duration;

use crate::time::Mono;

/// A member answers one call in this time, and judges at its end.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A member starts no call sooner after another one. Those that are cut off after a call then miss the next one.
const MIN_CALL_INTERVAL: Duration = Duration::from_secs(25);

/// Answers from this long before a call count for it. Their members ignore the call.
const EARLY_ANSWER_WINDOW: Duration = Duration::from_secs(13);

/// An answer that comes again within this time is not passed on.
pub(super) const DUPLICATE_ANSWER_WINDOW: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub(super) struct RollCall {
    /// When we last answered.
    last_call: Option<Mono>,
    is_running: bool,
    /// Somebody was lost since the last call.
    is_requested: bool,
}

impl RollCall {
    pub(super) const fn request(&mut self) {
        self.is_requested = true;
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        match self.last_call {
            Some(last_call) if self.is_running => Some(last_call + ANSWER_TIMEOUT),
            last_call => (self.is_requested)
                .then(|| last_call.map_or(Mono::ZERO, |last_call| last_call + MIN_CALL_INTERVAL)),
        }
    }

    /// When the call began that is running.
    pub(super) fn started_at(&self) -> Option<Mono> {
        self.last_call.filter(|_| self.is_running)
    }

    /// Whether it is time to start one.
    pub(super) fn is_due(&self, now: Mono) -> bool {
        !self.is_running && self.deadline().is_some_and(|due| due <= now)
    }

    /// Takes part in a call. Returns `false` if we already do.
    pub(super) fn join(&mut self, now: Mono) -> bool {
        if self.is_running {
            return false;
        }
        // Answers to a recent call count for this one too, and may be from members that were cut off since.
        self.is_requested &= self.last_call.is_some_and(|last_call| {
            now < last_call + EARLY_ANSWER_WINDOW + DUPLICATE_ANSWER_WINDOW
        });
        (self.last_call, self.is_running) = (Some(now), true);
        true
    }

    /// If a call is over: since when a member must have been heard of.
    pub(super) fn finish(&mut self, now: Mono) -> Option<Mono> {
        let last_call = self
            .last_call
            .filter(|last_call| self.is_running && *last_call + ANSWER_TIMEOUT <= now)?;
        self.is_running = false;
        // A timer that fires this late means that the machine slept, and has missed the answers.
        let is_late = now > last_call + MIN_CALL_INTERVAL;
        self.is_requested |= is_late;
        (!is_late).then(|| last_call.saturating_sub(EARLY_ANSWER_WINDOW))
    }
}
