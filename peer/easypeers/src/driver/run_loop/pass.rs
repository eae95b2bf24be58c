//! Renews this peer's pass, and hands each new one to the protocol core and the tracker
//! connections.
//!
//! A pass comes with a token that authenticates this peer to the trackers.

use super::Membership;
use crate::model::Event;
use crate::rt;

const STALE_PASS_REASON: &str =
    "the pass was used before or has been removed. Issue a new one for each call";

impl Membership {
    /// Starts to fetch a pass, and cancels an earlier fetch. The result arrives in `on_pass_news`.
    pub(super) fn ask_for_pass(&mut self) {
        let (room, address) = (self.credentials.info_hash, self.credentials.address);
        let fetch = self
            .account
            .clone()
            .map(|account| account.fetch(room, address));
        self.fetching = fetch.map(rt::spawn_guarded);
    }

    /// Handles a pass that has expired or, with `is_removed`, was revoked. It withdraws the token,
    /// and fails all file transfers.
    pub(super) fn on_pass_lost(&mut self, is_removed: bool) {
        if let Some(account) = &self.account {
            account.token.lock().token = None;
        }
        self.io.shared.files.end_with(None);
        self.io.report.on_pass_lost(is_removed);
        self.tell_status();
    }

    /// Handles a newly fetched pass, a failure to fetch one, or a tracker's refusal of the current
    /// token.
    pub(super) fn on_pass_news(&mut self) {
        let Some(account) = self.account.clone() else {
            return;
        };
        let mut news = account.token.lock();
        let (refusal, fetched) = (news.refusal.take(), news.fetched.take());
        drop(news);
        // `true` means that the backend has removed the user. After any other refusal, the old pass
        // stays valid while a new one is fetched.
        match refusal {
            Some(true) => self.peer.lose_pass(true),
            Some(false) => self.peer.renew_pass(),
            None => {}
        }
        let Some(fetched) = fetched else {
            return;
        };
        // A pass that was requested before the peer changed its room or address may arrive late,
        // and must be rejected.
        let is_ours = |room, address| {
            (room, address) == (self.credentials.info_hash, self.credentials.address)
        };
        let fetched = fetched.and_then(|(mut login, ahead_ms)| {
            match is_ours(login.pass.room, login.pass.address) && self.peer.is_new_pass(&mut login)
            {
                true => Ok((login, ahead_ms)),
                false => Err(STALE_PASS_REASON.to_owned()),
            }
        });
        let (token, has_user_changed) = match fetched {
            Ok((login, ahead_ms)) => {
                let (members, pass) = (self.peer.members(), &login.pass);
                let has_user_changed = members
                    .user(pass.address)
                    .is_some_and(|user| *user != pass.user)
                    || members.can_write(pass.address) != pass.can_write;
                account.adopt(&login, ahead_ms);
                self.clock = self.io.shared.states.corrected(self.clock);
                let token = login.token.clone();
                self.peer.on_pass(self.clock.both(), login);
                (Ok(token), has_user_changed)
            }
            Err(reason) => {
                self.io.report.on_no_pass();
                self.peer.on_no_pass(self.clock.both());
                (Err(reason), false)
            }
        };
        // The old pass may have expired just now. Handle the core's outputs first, because the
        // expiry clears the token and would otherwise clear the new one.
        self.settle();
        // Publish the new token, and retry the trackers at once if they lacked one. A failed fetch
        // does not replace a token that is still usable.
        let had_failed = matches!(account.token.lock().token, Some(Err(_)));
        if token.is_ok() {
            self.io.report.on_pass();
            account.token.set(token);
            if had_failed {
                self.trackers.refresh(false);
            }
        } else if !account.token.is_usable() {
            account.token.set(token);
        }
        self.tell_status();
        // The user or the right to write has changed. Send a status event even if the status is the
        // same, so that the application gets to see the change.
        if has_user_changed {
            self.io
                .report
                .tell(Event::State(self.io.report.status().clone()));
        }
    }
}
