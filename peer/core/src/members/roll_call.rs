//! Times the roll calls, which find crashed members that nobody reports because all their
//! neighbours are gone too.
//!
//! A member starts a roll call after another member has left or was lost. The call is flooded
//! through the room, and so is each member's answer, which is the prefix of its peer address. After
//! [`ANSWER_TIMEOUT`], each member removes from its own list the members that it has not heard
//! from. If only a few are silent, or the room is overloaded, it reports them instead, which lets
//! them prove that they are alive. This file has only the timing, and the parent module does the
//! rest.

use std::time::Duration;

use crate::time::Mono;

/// How long a member collects answers. It ignores further calls during this time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// When a member counts the answers so far, to find out whether it has been cut off from most of
/// the room. That leaves it time for a new link before the call ends.
const INTERIM_COUNT_DELAY: Duration = Duration::from_secs(4);

/// The minimum time from one call until we start another. By then the earlier answers no longer
/// count, so a member that was cut off after answering misses the new call.
const MIN_CALL_INTERVAL: Duration = Duration::from_secs(25);

/// Answers that arrived up to this long before a call count for it, because their senders may still
/// be in an earlier call and ignore this one.
const EARLY_ANSWER_WINDOW: Duration = Duration::from_secs(13);

/// A member's answer that arrives again within this time, and in the same call, is not forwarded.
const DUPLICATE_ANSWER_WINDOW: Duration = Duration::from_secs(8);

/// A call that we join this soon after a sleep may have waited in a buffer.
const BUFFERED_CALL_WINDOW: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct RollCall {
    /// When we last started or joined a call.
    last_call: Option<Mono>,
    is_running: bool,
    /// When the interim count of the running call is due. It is `None` afterwards.
    interim_count_at: Option<Mono>,
    /// We have to start a call as soon as [`MIN_CALL_INTERVAL`] allows.
    is_requested: bool,
    woke_at: Option<Mono>,
}

impl RollCall {
    pub(super) const fn request(&mut self) {
        self.is_requested = true;
    }

    pub(super) const fn on_wake(&mut self, now: Mono) {
        self.woke_at = Some(now);
    }

    /// When the running call has its interim count or ends, or else when the requested call starts.
    pub(super) fn deadline(&self) -> Option<Mono> {
        match self.last_call {
            Some(last_call) if self.is_running => {
                self.interim_count_at.or(Some(last_call + ANSWER_TIMEOUT))
            }
            last_call => self
                .is_requested
                .then(|| last_call.map_or(Mono::ZERO, |last_call| last_call + MIN_CALL_INTERVAL)),
        }
    }

    /// When we started or joined the running call, if there is one.
    pub(super) fn started_at(&self) -> Option<Mono> {
        self.last_call.filter(|_| self.is_running)
    }

    pub(super) const fn skip_interim_count(&mut self) {
        self.interim_count_at = None;
    }

    /// Returns `true` once for each call, when its interim count is due.
    pub(super) fn take_interim_count(&mut self, now: Mono) -> bool {
        self.interim_count_at.take_if(|due| *due <= now).is_some()
    }

    /// The cutoff of the running call, if there is one. Members that were last heard before that
    /// time have yet to answer.
    pub(super) fn cutoff(&self) -> Option<Mono> {
        Some(self.started_at()?.saturating_sub(EARLY_ANSWER_WINDOW))
    }

    /// Whether an answer need not be forwarded, because the same member's answer was forwarded at
    /// `answered_at`. One from before the call does not count, because our neighbours may have
    /// dropped it as a duplicate of a still older one.
    pub(super) fn is_duplicate(&self, now: Mono, answered_at: Option<Mono>) -> bool {
        answered_at >= self.last_call
            && answered_at.is_some_and(|at| now < at + DUPLICATE_ANSWER_WINDOW)
    }

    /// Whether it is time to start a call.
    pub(super) fn is_due(&self, now: Mono) -> bool {
        !self.is_running && self.deadline().is_some_and(|due| due <= now)
    }

    /// Starts or joins a call. Returns `false` if one is already running.
    pub(super) fn join(&mut self, now: Mono) -> bool {
        if self.is_running {
            return false;
        }
        // This call satisfies our own request, unless the previous call was recent. The answers to
        // that previous call then count for this one too, and may come from members that have been
        // cut off since.
        self.is_requested &= self.last_call.is_some_and(|last_call| {
            now < last_call + EARLY_ANSWER_WINDOW + DUPLICATE_ANSWER_WINDOW
        });
        self.last_call = Some(now);
        self.is_running = true;
        self.interim_count_at = Some(now + INTERIM_COUNT_DELAY);
        true
    }

    /// Ends the running call if its time is up, and returns its cutoff.
    pub(super) fn finish(&mut self, now: Mono) -> Option<Mono> {
        let last_call = self
            .last_call
            .filter(|last_call| self.is_running && *last_call + ANSWER_TIMEOUT <= now)?;
        let cutoff = self.cutoff();
        self.is_running = false;
        // A device that was asleep may have lost the answers with its links, so we repeat the call.
        // A timer that fires this late is a sign of a sleep too.
        let has_slept = self
            .woke_at
            .is_some_and(|at| last_call < at + BUFFERED_CALL_WINDOW);
        let is_late = has_slept || now > last_call + MIN_CALL_INTERVAL;
        self.is_requested |= is_late;
        cutoff.filter(|_| !is_late)
    }
}
