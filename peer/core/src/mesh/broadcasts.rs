//! The methods with which a driver (the code that runs the mesh and does its I/O) queries and
//! controls broadcasts, apart from [`Input`](super::Input) and [`Output`](super::Output).
//!
//! Our own broadcast is
//! *unconfirmed* until a neighbour that stays in the room has *vouched* for it, by confirming that
//! it has a copy.

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::{MessageId, PeerId};

use super::Mesh;
use crate::broadcast::{Arrival, Delivered};
use crate::message::{LinkId, Signed};
use crate::time::{Mono, Now};
use crate::tree::pace::Pace;

impl Mesh {
    /// Whether a broadcast that was just delivered is out of order: a later one of its author was
    /// delivered before it.
    #[must_use]
    pub fn is_late(&self, id: &MessageId) -> bool {
        self.broadcast.is_late(id)
    }

    /// How long to hold a small broadcast that the mesh has just output for this link, so that
    /// several share a packet. `None` as the `message` stands for a SUMMARY frame, which lists ids.
    ///
    /// Returns `None` if the room is not busy, and the frame should be sent at once.
    #[must_use]
    pub fn pace(&self, now: Mono, link: LinkId, message: Option<&Signed>) -> Option<Pace> {
        self.broadcast.pace(now, self.neighbors.me(), link, message)
    }

    /// Prepares to leave: delivers the broadcasts that wait for earlier ones, and makes sure that
    /// our last broadcasts are sent to all neighbours.
    pub(crate) fn release_held(&mut self, now: Now) {
        self.turn(now, false, |mesh| {
            mesh.broadcast.leave(now, &mesh.neighbors);
            mesh.route_broadcasts(now);
        });
    }

    /// A record of the broadcasts that this mesh has delivered to the application, for
    /// [`resume`](Self::resume).
    #[must_use]
    pub fn delivered(&self) -> Delivered {
        self.broadcast.delivered(self.neighbors.me())
    }

    /// Tells a new mesh which broadcasts the application received during an earlier stay in the
    /// same room. The mesh delivers neither those nor any earlier broadcasts of their authors.
    pub fn resume(&mut self, delivered: &Delivered) {
        self.broadcast.resume(Mono::ZERO, delivered);
    }

    /// Asks the neighbours soon to confirm our [`unconfirmed`](Self::unconfirmed) broadcasts,
    /// because the application is waiting for them.
    pub(crate) fn hurry(&mut self, now: Now) {
        self.turn(now, false, |mesh| mesh.broadcast.hurry());
    }

    /// Notes that this peer has been asleep or disconnected, so that it compares its cache of
    /// broadcasts with its next neighbours at once.
    pub(crate) fn expect_missed_broadcasts(&mut self, now: Now) {
        self.broadcast.expect_missed(now.mono);
        self.due = self.deadline();
    }

    /// Returns and resets the number of gaps in authors' sequences whose messages are lost for
    /// good.
    pub(crate) const fn take_missed_broadcasts(&mut self) -> u64 {
        self.broadcast.take_missed()
    }

    /// Treats our own broadcast as sent although there is no link, and keeps it for members that
    /// return.
    pub(crate) fn keep_for_absent(&mut self, now: Now, id: &MessageId) {
        self.broadcast.keep_for_absent(now.mono, id);
        self.route_broadcasts(now);
        self.due = self.deadline();
    }

    /// Sets the members that cannot vouch for a broadcast, for example because they are leaving.
    /// Returns whether the list has changed.
    pub(crate) fn set_unreliable(&mut self, now: Now, members: Vec<PeerId>) -> bool {
        let has_changed = self.broadcast.handover.unreliable() != members;
        if has_changed {
            self.broadcast
                .set_unreliable(now.mono, &self.neighbors, members);
            self.route_broadcasts(now);
            self.due = self.deadline();
        }
        has_changed
    }

    /// The broadcasts that only members which cannot vouch have received. Each comes with whether
    /// we are its author, and when it last made progress.
    pub(crate) fn received_by_leavers(&self) -> Vec<(MessageId, bool, Mono)> {
        self.broadcast.handover.received().collect()
    }

    /// Stops waiting for the broadcasts of `received_by_leavers`, because no member stays in the
    /// room. Returns whether there were any.
    pub(crate) fn release_received(&mut self) -> bool {
        let has_any = self.broadcast.handover.received().next().is_some();
        if has_any {
            self.broadcast.handover.release_received();
            self.due = self.deadline();
        }
        has_any
    }

    /// Notes that the application has been told that these broadcasts were not received.
    pub(crate) fn on_reported(&mut self, ids: &[MessageId]) {
        self.broadcast.handover.on_reported(ids);
        self.due = self.deadline();
    }

    /// Asks the neighbours to confirm that they have received our goodbye.
    ///
    /// We also hand over the recent broadcasts of the authors for which `has_left` holds, because
    /// we may have their only copy.
    pub(crate) fn ask_before_leaving(&mut self, now: Now, has_left: &dyn Fn(PeerId) -> bool) {
        self.broadcast
            .ask_before_leaving(now, &self.neighbors, has_left);
        self.route_broadcasts(now);
        self.due = self.deadline();
    }

    /// Whether a neighbour has yet to confirm our goodbye.
    pub(crate) const fn awaits_last_answers(&self) -> bool {
        self.broadcast.handover.awaits_last_answers()
    }

    /// Whether the verification of this broadcast's signature can be deferred.
    ///
    /// That is the case if it arrived on its author's own link, and would not be forwarded at once.
    /// A driver that defers the check must make it before it carries out any
    /// [`SendGossip`](super::Output::SendGossip) of the message, and must
    /// [`discard`](Self::discard) a message that fails it.
    #[must_use]
    pub fn may_defer_check(&self, now: Mono, arrival: &Arrival) -> bool {
        let message = &arrival.message;
        let link = self.neighbors.get(arrival.link);
        message.kind == Kind::Broadcast
            && link.is_some_and(|link| link.keys == Some(message.keys))
            && !self.broadcast.would_relay(now, &self.neighbors, arrival)
    }

    /// Stops offering a broadcast to neighbours.
    pub fn discard(&mut self, id: &MessageId) {
        self.broadcast.discard(id);
    }

    pub(crate) const fn set_room_size(&mut self, size: u32) {
        self.broadcast.set_room_size(size);
    }
}
