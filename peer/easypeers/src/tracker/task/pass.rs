//! Reports whether a tracker has accepted, ignored or refused the access token of this peer's pass.
//!
//! The reports go to `PassToken`, which asks for a new pass after a refusal.

use super::Task;
use crate::socket::{Cause, Ended};

impl Task {
    /// If the tracker has refused the token of a pass, asks for a new pass. Returns whether a new
    /// token is available or being fetched.
    pub(super) fn renews_pass(&self, ended: &Ended) -> bool {
        let refused = self
            .signed
            .as_ref()
            .filter(|_| ended.cause == Cause::AccessRefused);
        let refused = self.signed_url.pass().zip(refused);
        refused.is_some_and(|(pass, signed)| pass.on_refused(&signed.url, ended.code))
    }

    /// Handles an accepted announce. If `is_anonymous`, the tracker has ignored the token, which
    /// causes a warning. Otherwise the token is good, and the first such announce of a connection
    /// resets the backoff between new passes.
    pub(super) fn on_accepted(&mut self, is_anonymous: bool) {
        if let (Some(pass), Some(signed)) = (self.signed_url.pass(), &self.signed) {
            if is_anonymous {
                pass.on_ignored(&signed.url);
            } else if std::mem::take(&mut self.is_new_connection) {
                pass.lock().pause = None;
            }
        }
    }
}
