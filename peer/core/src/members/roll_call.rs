//! Roll calls find the members that nobody can report, because all their neighbours are gone too.
//!
//! A member starts one after somebody was lost or left. The call spreads, each member answers with the start of its address, and
//! answers spread in batches. After [`JUDGE`], each member takes those that it has not heard of off its own list.

use std::time::Duration;

use crate::time::Mono;

/// A member answers one call in this time, and judges at its end.
const JUDGE: Duration = Duration::from_secs(10);

/// A member starts no call sooner after another one. Those that are cut off after a call then miss the next one.
const PAUSE: Duration = Duration::from_secs(25);

/// Answers from this long before a call count for it. Their members ignore the call.
const EARLIER: Duration = Duration::from_secs(13);

/// An answer that comes again within this time is not passed on.
pub(super) const SAME_ANSWER: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub(super) struct RollCall {
    /// When we last answered.
    last: Option<Mono>,
    is_running: bool,
    /// Somebody was lost since the last call.
    is_wanted: bool,
}

impl RollCall {
    pub(super) const fn want(&mut self) {
        self.is_wanted = true;
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        match self.last {
            Some(last) if self.is_running => Some(last + JUDGE),
            last => (self.is_wanted).then(|| last.map_or(Mono::ZERO, |last| last + PAUSE)),
        }
    }

    /// When the call began that is running.
    pub(super) fn began(&self) -> Option<Mono> {
        self.last.filter(|_| self.is_running)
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
        self.is_wanted &= self
            .last
            .is_some_and(|last| now < last + EARLIER + SAME_ANSWER);
        (self.last, self.is_running) = (Some(now), true);
        true
    }

    /// If a call is over: since when a member must have been heard of.
    pub(super) fn finish(&mut self, now: Mono) -> Option<Mono> {
        let last = self
            .last
            .filter(|last| self.is_running && *last + JUDGE <= now)?;
        self.is_running = false;
        // A timer that fires this late means that the machine slept, and has missed the answers.
        let is_late = now > last + PAUSE;
        self.is_wanted |= is_late;
        (!is_late).then(|| last.saturating_sub(EARLIER))
    }
}
