//! Carries out the `Action`s that the driver's parts return, by passing each to the part that it
//! concerns or to the protocol core (`self.peer`).
//!
//! The *mesh* is the part of the core that manages links (connections to other peers), and the
//! *signalling* is the part that exchanges offers and answers. `driver/action.rs` explains each
//! action.

use easypeers_core::mesh::{Input, LinkId};
use easypeers_core::peer::Turn;
use easypeers_core::signal;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::Frame;

use super::Membership;
use crate::driver::action::Action;
use crate::driver::link_table::Cause;

impl Membership {
    /// Carries actions out in their order.
    pub(super) fn perform(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            self.act(action);
        }
    }

    pub(super) fn act(&mut self, action: Action) {
        match action {
            Action::Mesh(input) => {
                if let Input::Frame {
                    link,
                    frame: Frame::Extra(extra),
                } = &input
                {
                    self.successors.on_extra(*link, extra);
                }
                #[cfg(all(test, not(target_family = "wasm")))]
                if let Input::Frame { link, .. } = &input {
                    crate::simulation::Process::note_frame(self.peer.mesh().up_peer(*link));
                }
                self.tell_mesh(input);
            }
            Action::Bridge(body) => self.peer.publish(self.clock.both(), Kind::Bridged, &body),
            Action::Goodbye(link) => {
                self.successors.on_goodbye(link);
                self.peer.on_goodbye(link);
            }
            Action::Signal(input) => {
                self.dialer.on_outcome(&input);
                self.tell_signal(input);
            }
            Action::OpenLink { attempt, link } => {
                self.io
                    .links
                    .open(Cause::Attempt(attempt), *link, self.dialer.extras());
            }
            Action::Watch(link, origin, outbox) => {
                // Of two links to one peer, the mesh keeps the one with the higher ordinal.
                self.peer.set_next_ordinal(origin.ordinal);
                self.successors
                    .watch(self.clock.now(), link, origin, outbox);
            }
            Action::Broken(link) => self.successors.on_broken(link),
            Action::Ended(link) => self.peer.on_connection_ended(link),
            Action::Progress(link) => self.on_progress(link),
            Action::Throttled(link) => {
                self.peer.on_throttled(self.clock.both(), link);
                self.on_progress(link);
            }
            Action::Pause(link, is_paused) => self.peer.set_paused(link, is_paused),
            Action::UpdateStatus => self.tell_status(),
            Action::Announce { tracker, offers } => self.trackers.announce(tracker, offers),
            Action::Answer {
                tracker,
                to,
                offer_id,
                sdp,
            } => self.trackers.answer(tracker, to, offer_id, sdp),
            Action::Send {
                links,
                frame,
                class,
            } => self.queue(&links, &frame, class, Turn::First),
            // Drop the messages of peers that the application has blocked or does not allow.
            Action::Deliver(message) if !self.io.shared.allows(message.from) => {}
            Action::Deliver(message) => self.io.report.deliver(message),
            Action::Count(count) => self.io.report.count(count),
            Action::LinkRefused(error) => self.io.report.on_refused(error),
            // The status reports a failed connection only while this peer has no neighbours. Do not
            // record one now, or the status would show a stale failure later.
            Action::LinkFailed(_) if self.peer.mesh().neighbors().next().is_some() => {}
            Action::LinkFailed(reason) => self.io.report.on_failed(&reason),
            Action::HandshakeAborted(reason) => {
                if !self.dialer.excuse_failure() {
                    self.act(Action::LinkFailed(reason));
                }
            }
            Action::Obstacle(obstacle) => {
                self.io.report.on_obstacle(obstacle);
                self.tell_status();
            }
            Action::UpdateView => self.io.report.update_view(),
        }
    }

    pub(super) fn tell_mesh(&mut self, input: Input) {
        self.peer.handle(self.clock.both(), input);
    }

    pub(super) fn tell_signal(&mut self, input: signal::Input) {
        self.peer.handle_signal(self.clock.both(), input, &self.io);
    }

    /// Notes that bytes are moving on this connection, although no whole frame has arrived. The
    /// core and the file transfers take that as a sign that the neighbour is alive.
    fn on_progress(&mut self, link: LinkId) {
        self.peer.on_progress(self.clock.both(), link);
        if let Some(from) = self.peer.mesh().up_peer(link) {
            self.io.shared.files.on_progress(from);
        }
    }
}
