//! The methods with which a driver (the code that runs the mesh and does its I/O) queries and
//! controls broadcasts, apart from [`Input`](super::Input) and [`Output`](super::Output).
//!
//! Our own broadcast is
//! *unconfirmed* until a neighbour that stays in the room has *vouched* for it, by confirming that
//! it has a copy.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::crypto::record::Run;
use easypeers_proto::{MessageId, PeerId};

use super::Mesh;
use crate::broadcast::{Arrival, Delivered, Fate, Input};
use crate::message::Signed;
use crate::time::{Mono, Now};

impl Mesh {
    /// The queueing delay of incoming broadcasts, if they leave this peer short of CPU time.
    pub(crate) fn overload(&self, now: Mono) -> Option<Duration> {
        self.broadcast.overload(now)
    }

    /// Whether so many of our messages wait for the rate limit that no bridged one should be added.
    pub(crate) fn is_queue_full(&self) -> bool {
        self.broadcast.publisher.is_full()
    }

    /// Prepares to leave: delivers the broadcasts that wait for earlier ones, and confirms those
    /// that we have.
    pub(crate) fn release_held(&mut self, now: Now) {
        self.turn(now, false, |mesh| mesh.broadcast_input(now, Input::Leave));
    }

    /// A record of the broadcasts that this mesh has delivered to the application, for
    /// [`resume`](Self::resume).
    #[must_use]
    pub fn delivered(&self, now: Now) -> Delivered {
        self.broadcast.delivered(now)
    }

    /// Tells a new mesh which broadcasts the application received during an earlier stay in the
    /// same room. The mesh delivers neither those nor any earlier broadcasts of their authors.
    pub fn resume(&mut self, now: Now, delivered: &Delivered) {
        self.broadcast.resume(now, delivered);
    }

    /// Asks the neighbours to confirm our [`unconfirmed`](Self::unconfirmed) broadcasts, because
    /// the application is waiting for them.
    pub(crate) fn hurry(&mut self, now: Now) {
        self.broadcast.hurry(now.mono, &self.neighbors);
        self.route_broadcasts(now);
    }

    /// Starts the wait for each confirmation again, because none could arrive while we slept.
    pub(crate) const fn restart_confirmations(&mut self, now: Mono) {
        self.broadcast.handover.on_relink(now);
    }

    /// Notes that this peer has paused, so that the broadcasts of that time are put into order.
    pub(crate) fn expect_missed_broadcasts(&mut self, now: Now) {
        self.broadcast_input(now, Input::Woke);
        self.due = self.deadline();
    }

    /// Notes that this peer has been cut off, so that it cannot tell others what they have missed.
    pub(crate) const fn note_outage(&mut self, now: Now) {
        self.broadcast.outage_ms = now.wall_ms;
    }

    /// Whether a broadcast from this time was sent after our start, and is too old to have come
    /// straight to us.
    pub(crate) fn was_missed(&self, now: Now, born_ms: u64) -> bool {
        self.broadcast.was_missed(now, &self.neighbors, born_ms)
    }

    /// Whether a neighbour knows of every broadcast since this time.
    pub(crate) fn is_witnessed_since(&self, time_ms: u64) -> bool {
        self.broadcast.is_witnessed_since(time_ms)
    }

    /// Whether we have only just got our first link, so that further ones are to be expected.
    pub(crate) fn is_relinking(&self, now: Mono) -> bool {
        self.broadcast.is_relinking(now)
    }

    /// Sets whether a member that is away may return for the broadcasts that we send without a
    /// link.
    pub(crate) const fn set_expects_return(&mut self, expects_return: bool) {
        self.broadcast.expects_return = expects_return;
    }

    /// Sets whether nobody is left who could supply a missed broadcast.
    pub(crate) const fn set_alone(&mut self, is_alone: bool) {
        self.broadcast.is_alone = is_alone;
    }

    /// Sets the members that cannot vouch for a broadcast, for example because they are leaving.
    /// Returns whether the list has changed.
    pub(crate) fn set_unreliable(&mut self, now: Now, members: Vec<PeerId>) -> bool {
        let has_changed = self.broadcast.handover.unreliable() != members;
        if has_changed {
            let is_linked = |peer| (self.neighbors.up_links()).any(|(_, link)| link.peer == peer);
            (self.broadcast.handover).set_unreliable(now.mono, members, &is_linked);
            self.hurry(now);
        }
        has_changed
    }

    /// The broadcasts that only members which cannot vouch have received. Each comes with whether
    /// we are its author, and when it last made progress.
    pub(crate) fn received_by_leavers(&self) -> Vec<(MessageId, bool, Mono)> {
        self.broadcast.handover.received().collect()
    }

    /// Whether one of our large broadcasts has not reached any member completely.
    pub(crate) fn is_uploading(&self) -> bool {
        self.broadcast.handover.unreceived_large().next().is_some()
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

    /// When we last served a large broadcast that a neighbour can get only from us.
    pub(crate) fn last_served_alone(&self) -> Option<Mono> {
        self.broadcast.last_served_alone(&self.neighbors)
    }

    /// Whether a newcomer has yet to confirm messages that it is to keep for absent members.
    pub(crate) fn is_backfilling(&self) -> bool {
        self.broadcast.is_backfilling()
    }

    /// Whether a neighbour has yet to confirm our goodbye.
    pub(crate) const fn awaits_last_answers(&self) -> bool {
        !self.broadcast.unanswered.is_empty()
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

    /// Notes a sign that some member has crashed, which may have broken the paths of broadcasts.
    pub(crate) fn note_crash(&mut self, now: Mono) {
        self.broadcast.traffic.note_crash(now);
    }

    /// Notes that a member has left the room, so that it will send no more pieces.
    pub(crate) fn on_author_gone(&mut self, author: Option<PeerId>, fate: Fate) {
        self.broadcast.on_author_gone(author, fate);
        self.due = self.deadline();
    }

    /// Notes that the application's list has another run of this member, with the `new` epoch, or
    /// none any more.
    pub(crate) fn set_run(&mut self, now: Now, member: PeerId, old: Option<u64>, new: Option<u64>) {
        if let Some(epoch) = old {
            self.broadcast.hide(now, LogId::new(member, epoch, true));
        }
        if let Some(epoch) = new {
            let id = LogId::new(member, epoch, true);
            if old.is_none() {
                self.broadcast.on_author_back(member);
            }
            self.broadcast.show(now, &self.neighbors, id);
            self.route_broadcasts(now);
            self.due = self.deadline();
        }
    }

    /// Sets the length of the member list, and whether it has room for all members. If not, the
    /// application also gets the values of authors that it does not list.
    pub(crate) const fn set_list(&mut self, listed: usize, lists_everybody: bool) {
        self.broadcast.listed = listed;
        self.broadcast.logs.lists_everybody = lists_everybody;
    }

    /// Whether missed broadcasts wait for the `join` of an author, although none `awaits_join` any
    /// more. Call [`on_all_joins`](Self::on_all_joins) then.
    pub(crate) fn has_all_joins(&self, awaits_join: &dyn Fn(PeerId) -> bool) -> bool {
        self.broadcast.has_all_joins(awaits_join)
    }

    pub(crate) fn on_all_joins(&mut self, now: Now) {
        self.turn(now, false, |mesh| mesh.broadcast.on_all_joins());
    }

    /// Stops waiting for vanished authors to finish their uploads.
    pub(crate) fn expect_no_author_back(&mut self) {
        self.broadcast.expect_no_author_back();
    }

    /// Whether broadcasts of a run that has ended are on their way to the application. Those that
    /// we lack count only if they `may_arrive`.
    pub(crate) fn has_more_of(&self, member: PeerId, run: Run, may_arrive: bool) -> bool {
        [false, true]
            .into_iter()
            .zip(run.log_ends)
            // Only a goodbye makes a `leave` wait for current values.
            .filter(|(is_latest, end)| !is_latest || *end > 0)
            .any(|(is_latest, end)| {
                let id = LogId::new(member, run.epoch, is_latest);
                self.broadcast
                    .has_more_of(id, if may_arrive { end } else { 0 })
            })
    }

    /// Whether we are fetching reliable broadcasts that we have missed of this run of a member.
    pub(crate) fn is_catching_up(&self, member: PeerId, epoch: u64) -> bool {
        (self.broadcast).is_catching_up(LogId::new(member, epoch, false))
    }

    /// How many `latest` keys of other members keep getting new values.
    pub(crate) fn moving_keys(&self, now: Now) -> usize {
        self.broadcast.moving_keys(now)
    }

    /// Whether our large values with `latest` are piling up on our uplink.
    pub(crate) fn is_backed_up(&self, now: Mono) -> bool {
        let id = LogId::new(self.neighbors.me(), self.neighbors.epoch(), true);
        self.broadcast.is_backed_up(now, id)
    }

    /// Stops offering a broadcast to neighbours.
    pub fn discard(&mut self, message: &Signed) {
        self.broadcast.discard(message);
    }

    pub(crate) const fn set_room_size(&mut self, size: u32) {
        self.broadcast.traffic.room_size = size;
    }
}
