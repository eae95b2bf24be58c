//! Renews this peer's own pass halfway through its lifetime, and retries with exponential backoff.
//!
//! A member without a valid pass is offline. It has no links and ignores how many peers the
//! trackers count, so it never concludes that it is alone. With the next pass it resynchronises, as
//! it does after any outage.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::pass::{Login, Pass};

use super::{Output, Peer};
use crate::passes::Passes;
use crate::time::{Mono, Now};

/// The delay after the first failed renewal. It doubles with each further failure.
const FIRST_RETRY_DELAY_MS: u64 = 500;
const MAX_RETRY_DELAY_MS: u64 = 30_000;

/// The longest retry delay once the pass has expired.
///
/// It is shorter than `election::deadlines::RESYNC`, so after an outage of the backend, all members
/// return while the first one back is still waiting for them.
const MAX_OFFLINE_RETRY_DELAY_MS: u64 = 8_000;

/// A member stops using its pass this long before it expires, so that a host steps down before the
/// other members replace it.
///
/// Members estimate the backend's time differently, because passes take a while to arrive and may
/// be dated in whole seconds.
const EXPIRY_MARGIN_MS: u64 = 1_500;

/// A backend also removes a user to change its role, or to end its other sessions. A peer that has
/// its next pass within this time was not meant to miss anything.
const MAX_BRIEF_REMOVAL: Duration = Duration::from_secs(10);

/// When this peer stops using its own pass.
fn usable_until_ms(pass: &Pass) -> u64 {
    let lifetime_ms = pass.expires_ms.saturating_sub(pass.issued_ms);
    pass.expires_ms
        .saturating_sub(EXPIRY_MARGIN_MS.min(lifetime_ms / 4))
}

#[derive(Debug, Default)]
pub(super) struct Renewal {
    /// Our pass, while it is valid.
    pub(super) pass: Option<Arc<Pass>>,
    /// When to request the next pass, by the backend's clock. It is `None` while a request is in
    /// flight.
    ask_at_ms: Option<u64>,
    retry_delay_ms: u64,
    /// When the last pass was lost, if that was because the backend removed our user.
    removed_at: Option<Mono>,
    /// Other members were listed when the last pass expired.
    had_other_members: bool,
    /// When our user was admitted again after a lasting removal, in milliseconds since 1970.
    /// The application gets `lagged` in place of earlier broadcasts.
    pub(super) readmitted_ms: u64,
}

impl Peer {
    /// Makes this a room with passes. Call it before anything else.
    pub fn require_passes(&mut self) {
        self.members.passes = Some(Box::new(Passes::new(self.now, self.topic)));
        self.early.has_passes = true;
        self.renewal.ask_at_ms = Some(0);
    }

    pub(super) const fn lacks_pass(&self) -> bool {
        self.has_passes() && self.renewal.pass.is_none()
    }

    /// Whether we wait for a pass to learn the time. Our broadcasts wait too, because the other
    /// members refuse a message with a wrong timestamp.
    pub(super) fn doubts_clock(&self) -> bool {
        self.renewal.retry_delay_ms == 0
            && (self.members.passes.as_ref())
                .is_some_and(|passes| passes.has_clock_jumped(self.now))
    }

    /// Whether the pass in `login` is neither revoked nor a repeat of our previous pass. We
    /// estimate the backend's clock from a pass's time of issue, so a repeat would set that
    /// estimate back.
    pub fn is_new_pass(&self, login: &mut Login) -> bool {
        self.members.last_issued_ms() != Some(login.pass.issued_ms)
            && (self.members.passes.as_ref()).is_some_and(|passes| !passes.voids(login))
    }

    /// Schedules a retry, because [`Output::AskPass`] has produced no new pass.
    pub fn on_no_pass(&mut self, now: Now) {
        self.set_time(now);
        self.is_sending = true;
        let renewal = &mut self.renewal;
        let longest = match renewal.pass.is_some() || renewal.removed_at.is_some() {
            true => MAX_RETRY_DELAY_MS,
            false => MAX_OFFLINE_RETRY_DELAY_MS,
        };
        renewal.retry_delay_ms = (renewal
            .retry_delay_ms
            .saturating_mul(2)
            .max(FIRST_RETRY_DELAY_MS))
        .min(longest);
        renewal.ask_at_ms = (self.members.passes.as_ref())
            .map(|passes| passes.now_ms().saturating_add(renewal.retry_delay_ms));
    }

    /// Adopts the [new](Self::is_new_pass) pass that [`Output::AskPass`] has produced, and shows it
    /// to the neighbours. This also applies the user's role, and resynchronises if the peer was
    /// offline.
    pub fn on_pass(&mut self, now: Now, login: Login) {
        // If the pass undoes a jump of the clock, that looks like a sleep, but no time has passed.
        let (had_jumped, outage) = (self.doubts_clock(), self.outage);
        self.set_time(now);
        if had_jumped && !self.doubts_clock() {
            self.outage = outage;
        }
        self.is_sending = true;
        let is_first = self.members.last_issued_ms().is_none();
        let Some(passes) = &mut self.members.passes else {
            return;
        };
        let Login {
            key, issuers, pass, ..
        } = login;
        passes.on_issued(now, &pass, issuers);
        let has_dropped_key = passes.has_dropped_key;
        self.signer.user = Some(pass.user.mark());
        self.directs.set_user(pass.user.mark());
        let new = Renewal {
            pass: Some(Arc::clone(&pass)),
            ask_at_ms: Some(pass.issued_ms.midpoint(pass.expires_ms)),
            readmitted_ms: match self.renewal.removed_at {
                Some(at) if now.mono > at + MAX_BRIEF_REMOVAL => now.wall_ms,
                _ => self.renewal.readmitted_ms,
            },
            ..Renewal::default()
        };
        let old = std::mem::replace(&mut self.renewal, new);
        self.share_passes(pass.jwt.clone());
        self.set_role(pass.can_write);
        self.members.set_pass(pass, key);
        let listed = self.members.list().count();
        self.check_passes();
        if has_dropped_key && self.members.list().count() < listed {
            // The backend has retired a signing key. The members that we evicted for it will return
            // with new passes, and one of them may still be the host.
            self.come_online(true);
        } else if old.pass.is_none() && !is_first {
            self.come_online(old.had_other_members);
        }
    }

    /// Asks for a new pass when the peer next runs its timers, unless one is on its way.
    pub fn renew_pass(&mut self) {
        self.renewal.ask_at_ms = self.renewal.ask_at_ms.map(|_| 0);
    }

    /// Goes offline, because our pass has expired or our user was removed.
    pub fn lose_pass(&mut self, is_removed: bool) {
        if self.renewal.pass.take().is_some() {
            self.renewal.removed_at = is_removed.then_some(self.now.mono);
            self.renewal.had_other_members = !is_removed && self.members.list().next().is_some();
            self.sender.is_deserted = false;
            self.out.push_back(Output::PassLost { is_removed });
            self.renew_pass();
            self.go_offline();
        }
    }

    /// Goes offline if our pass is about to expire, and renews it if the clock has jumped. Call it
    /// whenever the time is set.
    pub(super) fn check_own_pass(&mut self) {
        if self.doubts_clock() {
            self.renew_pass();
        }
        if let Some(passes) = &mut self.members.passes {
            passes.set_time(self.now);
            if (self.renewal.pass.as_ref())
                .is_some_and(|pass| usable_until_ms(pass) <= passes.now_ms())
            {
                self.lose_pass(false);
            }
        }
    }

    /// Drops the members whose passes have become invalid, and asks for our next pass if that is
    /// due.
    pub(super) fn advance_passes(&mut self) {
        self.check_passes();
        if let Some(passes) = &self.members.passes
            && (self.renewal.ask_at_ms.take_if(|at| *at <= passes.now_ms())).is_some()
        {
            self.out.push_back(Output::AskPass);
        }
    }

    /// The next time at which any pass expires, or at which our own must be renewed.
    pub(super) fn passes_deadline(&self) -> Option<Mono> {
        let passes = self.members.passes.as_ref()?;
        let due = (self.renewal.ask_at_ms.unwrap_or(u64::MAX)).min(passes.next_expiry_ms);
        let due = due.min(
            self.renewal
                .pass
                .as_deref()
                .map_or(u64::MAX, usable_until_ms),
        );
        (due < u64::MAX).then(|| passes.mono_of(self.now.mono, due))
    }
}
