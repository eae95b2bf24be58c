//! Closes links (connections to other peers), and removes them from the table once their tasks have
//! ended.
//!
//! A *goodbye* is the last frame on a link, which says why it is closed. A link that breaks without
//! one may get a *successor*, a new link to the same peer. The *mesh* is the routing logic in
//! `easypeers_core`, and must be told when a link is gone.

use std::fmt::Display;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_core::mesh::{Goodbye, Input, LinkId, Mesh, Reason};
use easypeers_core::reasons::CloseReason;
use easypeers_core::session::SessionError;
use easypeers_core::signal;
use easypeers_core::time::Mono;
use tokio::sync::mpsc;

use super::{Entry, LinkTable};
use crate::driver::action::Action;
use crate::driver::pair::FIRST_WEBRTC_ORDINAL;
use crate::driver::{ROOM_LOG, frames};
use crate::link::framed::FromLink;
use crate::rt;

/// How long a leaving peer waits until one neighbour has received everything. An application that
/// must be sure of delivery calls `flush` first.
pub(super) const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the mesh keeps a link whose connection has ended, while we try to open a successor.
///
/// A tracker that restarts is back within this time. The mesh may drop the link sooner, because its
/// pings go unanswered.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(5);

impl Entry {
    /// Logs why a link has ended. Only the first reason is logged, and only for a link that has
    /// completed its handshake.
    fn log_end(&self, why: &dyn Display) {
        if (self.member || self.v1) && !self.is_end_logged.swap(true, Ordering::Relaxed) {
            tracing::debug!(target: ROOM_LOG, "the link to {} is closed: {why}", self.expected);
        }
    }
}

impl LinkTable {
    /// Closes a link, and returns the action that tells the mesh. If there is a `reason`, it is
    /// sent to the neighbour in a goodbye. `why` is for the log.
    #[must_use]
    pub(in crate::driver) fn close(
        &self,
        link: LinkId,
        reason: Option<Reason>,
        why: &dyn Display,
    ) -> Action {
        let goodbye = reason.map(|reason| Goodbye {
            reason,
            peers: Vec::new(),
        });
        self.say_goodbye(link, goodbye.as_ref(), why);
        Action::Mesh(Input::LinkClosed(link))
    }

    /// Closes a link that the mesh has given up. The link's task ends once its outbox is written.
    pub(in crate::driver) fn say_goodbye(
        &self,
        link: LinkId,
        goodbye: Option<&Goodbye>,
        why: &dyn Display,
    ) {
        let Some(entry) = self.links.get(&link) else {
            return;
        };
        entry.log_end(why);
        let goodbye = goodbye.filter(|_| entry.member);
        entry.outbox.close(goodbye.map(frames::encode_goodbye));
    }

    /// Closes a link whose neighbour does not answer.
    ///
    /// If the link has never come up, the neighbour may have frozen during the handshake, and will
    /// complete it when it wakes. A goodbye keeps it from taking the link for a working one.
    pub(in crate::driver) fn close_unanswered(&self, link: LinkId) {
        let is_opening = (self.links.get(&link)).is_some_and(|entry| entry.attempt.is_some());
        let goodbye = is_opening.then(|| Goodbye {
            reason: Reason::Full,
            peers: Vec::new(),
        });
        self.say_goodbye(link, goodbye.as_ref(), &CloseReason::Unanswered);
    }

    /// Handles the end of a link's task. `error` says why its handshake has failed, if it has.
    ///
    /// A link that may get a successor *lingers* in the table and in the mesh for
    /// `SUCCESSOR_TIMEOUT`. Any other link is removed, and the returned actions tell the mesh, the
    /// status and the signalling.
    pub(super) fn on_closed(
        &mut self,
        link: LinkId,
        mut error: Option<SessionError>,
        now: Mono,
        mesh: &Mesh,
    ) -> Vec<Action> {
        if let Some(entry) = self.links.get_mut(&link) {
            match &error {
                Some(error) => entry.log_end(error),
                None => entry.log_end(&"its connection has ended"),
            }
            let is_up = mesh.up_peer(link).is_some();
            // Proxies and hosting platforms often cut WebSockets, so the peer is probably still
            // there. Keep such a link in the mesh until its successor is up. The same holds for a
            // link that the neighbour has said it is replacing.
            if is_up && error.is_none() && (entry.is_replaced || entry.is_websocket()) {
                entry.lingers_until = Some(now + SUCCESSOR_TIMEOUT);
                entry.on_end = None;
                return vec![Action::Ended(link), Action::Broken(link)];
            }
        }
        // An aborted handshake normally counts as a failed guess at the password. Do not count it
        // if this peer has already proven the password on another link.
        let is_cut =
            |error: &SessionError| matches!(error, SessionError::Left | SessionError::Silent);
        error.take_if(|error| is_cut(error) && self.is_proven(link));
        let mut actions = Vec::new();
        actions.extend(error.map(|error| match error {
            // Without a password there is nothing to guess, and users do leave during the
            // handshake. Report a failed connection instead of a refusal.
            SessionError::Left if !self.credentials.secret.is_password() => {
                Action::HandshakeAborted(error.to_string())
            }
            error => Action::LinkRefused(error),
        }));
        let Some(entry) = self.links.remove(&link) else {
            return actions;
        };
        let failed = entry.attempt.map(|attempt| {
            Action::Signal(if entry.member {
                signal::Input::AttemptFailed { attempt }
            } else {
                signal::Input::NotAdmitted { attempt }
            })
        });
        actions.extend(failed);
        actions.push(Action::Mesh(Input::LinkClosed(link)));
        actions
    }

    /// Whether another link that stems from the same offer and answer (see `pair`) has completed
    /// its handshake.
    ///
    /// A successor always counts as proven, because it is opened only after an earlier link has
    /// completed its handshake.
    fn is_proven(&self, link: LinkId) -> bool {
        let origin = self
            .links
            .get(&link)
            .and_then(|entry| entry.origin.as_ref());
        let admitted = self.links.values().filter(|entry| entry.member);
        let mut admitted = admitted.filter_map(|entry| entry.origin.as_ref());
        origin.is_some_and(|ours| {
            ours.ordinal > FIRST_WEBRTC_ORDINAL || admitted.any(|other| other.is_same_series(ours))
        })
    }

    /// Removes one broken link that was waiting for a successor, if it has been replaced or its
    /// time is up. Returns the action that tells the mesh.
    pub(in crate::driver) fn next_ended(&mut self, now: Mono, mesh: &Mesh) -> Option<Action> {
        let (&link, _) = self.links.iter().find(|(id, entry)| {
            entry
                .lingers_until
                .is_some_and(|until| now >= until || !mesh.has_link(**id))
        })?;
        self.links.remove(&link);
        Some(Action::Mesh(Input::LinkClosed(link)))
    }

    /// Says goodbye on every link.
    pub(in crate::driver) fn leave(&self) {
        self.leave_where(|_| true);
    }

    /// Says goodbye on every link except those to peers of Easypeers 1. Those links stay open,
    /// because the last messages for them may still be waiting for their certificates.
    pub(in crate::driver) fn leave_members(&self) {
        self.leave_where(|entry| !entry.v1);
    }

    fn leave_where(&self, is_selected: impl Fn(&Entry) -> bool) {
        let goodbye = Goodbye {
            reason: Reason::Leaving,
            peers: Vec::new(),
        };
        for (link, _) in self.links.iter().filter(|(_, entry)| is_selected(entry)) {
            self.say_goodbye(*link, Some(&goodbye), &CloseReason::Leaving);
        }
    }

    /// Whether any neighbour has not acknowledged all that was sent to it.
    pub(in crate::driver) fn has_unsent(&self) -> bool {
        self.links.values().any(|entry| entry.outbox.unsent() > 0)
    }

    /// Waits until a link's task has ended. Returns whether its neighbour has received everything,
    /// or `None` if no link is left.
    pub(in crate::driver) async fn closed(
        &mut self,
        events: &mut mpsc::Receiver<(LinkId, FromLink)>,
    ) -> Option<bool> {
        self.links.retain(|_, entry| entry.lingers_until.is_none());
        while !self.links.is_empty() {
            if let (link, FromLink::Closed(_)) = events.recv().await? {
                let entry = self.links.remove(&link);
                // A link whose handshake was not complete has carried none of our messages, so it
                // does not count.
                let is_done =
                    |entry: Entry| (entry.member || entry.v1) && entry.outbox.unsent() == 0;
                return Some(entry.is_some_and(is_done));
            }
        }
        None
    }

    /// Waits until one neighbour has received everything. The wait has a timeout, because a
    /// neighbour can read as slowly as it likes.
    pub(in crate::driver) async fn hand_over(
        &mut self,
        events: &mut mpsc::Receiver<(LinkId, FromLink)>,
    ) {
        let handed_over = async { while self.closed(events).await == Some(false) {} };
        rt::timeout(HAND_OVER_TIMEOUT, handed_over).await;
    }
}
