//! Handles the events of the tracker connections, and tells their tasks how many more links
//! (connections to other peers) this peer wants.

use easypeers_core::session::SessionError;
use easypeers_core::signal::{self, Via};
use easypeers_proto::wire::description::{Hello, HelloError};

use super::Membership;
use crate::socket::Cause;
use crate::tracker::{Deficit, TrackerEvent};

impl Membership {
    /// Updates the status with a tracker's event, and passes the event on: offers and answers to
    /// the core's signalling, and member counts, removed users and crashed peers to the core.
    ///
    /// It also disconnects from a *redundant* tracker, which already knows this peer through
    /// another URL.
    pub(super) fn on_tracker(&mut self, event: TrackerEvent) {
        if self.refuse_if_useless(&event) {
            return self.tell_status();
        }
        let was_connected = self.io.report.is_connected(event.tracker());
        let was_lost = self.io.report.is_lost(event.tracker());
        self.io.report.on_tracker(&event);
        if matches!(event, TrackerEvent::Announced { .. }) {
            self.io.report.on_count(self.peer.members().list().count());
        }
        while let Some((tracker, is_redundant)) = self.io.report.next_redundant() {
            self.trackers.set_redundant(tracker, is_redundant);
        }
        self.tell_count();
        self.tell_keepers(&event);
        let via = Via::Tracker(event.tracker());
        if let TrackerEvent::Offer { tracker, peer, .. } = &event {
            self.dialer.note_offer(*peer, *tracker);
        }
        match event {
            TrackerEvent::Connected(tracker) => {
                let from = self.trackers.local_address(tracker);
                if self.dialer.on_connected(was_lost, from) {
                    self.tell_signal(signal::Input::OffersOutdated);
                }
            }
            TrackerEvent::Lost {
                tracker,
                error,
                cause,
                ..
            } => {
                tracing::info!(tracker = tracker.index(), %error, "tracker lost");
                self.tell_signal(signal::Input::TrackerLost(tracker));
                if cause == Cause::Broken {
                    self.peer.on_tracker_broken();
                }
                // If all links are lost as well, this device may have changed networks. The
                // prepared offers would then contain old IP addresses.
                if was_connected && self.peer.mesh().neighbors().count() == 0 {
                    self.tell_signal(signal::Input::OffersOutdated);
                }
            }
            TrackerEvent::Failure {
                tracker, reason, ..
            } => {
                tracing::warn!(tracker = tracker.index(), %reason, "tracker refused");
            }
            TrackerEvent::Changed(..) => {}
            TrackerEvent::Removed(_, removals) => {
                self.peer.on_removals(self.clock.both(), None, &removals);
            }
            TrackerEvent::Gone(_, peers) => self.peer.on_gone(self.clock.both(), &peers),
            TrackerEvent::Due(tracker) => {
                self.peer
                    .on_announce_due(self.clock.both(), tracker, &self.io);
            }
            TrackerEvent::Announced {
                tracker,
                complete,
                incomplete,
                ..
            } => {
                let obstacle = self
                    .dialer
                    .set_fallback(tracker, self.trackers.fallback(tracker));
                self.perform(obstacle);
                // The tracker protocol counts seeders and leechers. Their sum is the size of the
                // room.
                let size = complete.saturating_add(incomplete) as usize;
                self.peer
                    .on_swarm_size(self.clock.both(), tracker, size, &self.io);
                self.tell_trackers_need();
            }
            TrackerEvent::Offer {
                peer,
                offer_id,
                sdp,
                ..
            } => self.tell_signal(signal::Input::Offer {
                via,
                peer,
                offer_id,
                sdp,
                acceptable_links: self.peer.mesh().acceptable_links(),
            }),
            TrackerEvent::Answer {
                peer,
                offer_id,
                sdp,
                ..
            } => self.tell_signal(signal::Input::Answer {
                peer,
                offer_id,
                sdp,
            }),
        }
        self.tell_status();
    }

    /// Tells the persistent documents when a tracker reports that their stored copies have changed,
    /// or when such reports may have been missed. Without reports, the documents poll the tracker's
    /// store.
    fn tell_keepers(&self, event: &TrackerEvent) {
        let states = &self.io.shared.states;
        match event {
            TrackerEvent::Changed(tracker, documents) => states.lock().on_hint(*tracker, documents),
            TrackerEvent::Connected(tracker) | TrackerEvent::Lost { tracker, .. } => {
                states.lock().on_hints_lost(*tracker);
            }
            _ => return,
        }
        states.notify();
    }

    /// Refuses an offer or answer from a peer that we cannot link to, before it uses up one of our
    /// offers or connection attempts. Returns whether it has.
    fn refuse_if_useless(&mut self, event: &TrackerEvent) -> bool {
        let (TrackerEvent::Offer { peer, sdp, .. } | TrackerEvent::Answer { peer, sdp, .. }) =
            event
        else {
            return false;
        };
        match Hello::read(sdp) {
            Err(HelloError::OtherVersion) => {
                self.io.report.on_other_version(*peer);
                self.tell_count();
            }
            Ok(None) | Err(HelloError::Malformed) if !self.credentials.accepts_v1 => {
                self.io.report.on_refused(SessionError::NoCommonExtension);
            }
            _ => return false,
        }
        true
    }

    /// Tells the core how many other members the trackers count, and how reliable that count is.
    pub(super) fn tell_count(&mut self) {
        let mut count = self.io.report.swarm_count();
        count.is_off = !self.trackers.are_used();
        self.peer.set_count(count);
    }

    /// Tells the trackers' tasks how many links are missing, which decides how soon they announce
    /// again.
    pub(super) fn tell_trackers_need(&self) {
        let links = self.peer.mesh().neighbors().count();
        // Trackers may report different numbers of members. We use the largest.
        let members = self.io.report.members().unwrap_or(0) as usize;
        let deficit = Deficit::new(links, self.peer.mesh().max_peers(), members);
        self.trackers.set_deficit(deficit);
    }
}
