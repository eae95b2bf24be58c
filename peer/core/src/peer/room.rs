//! Maintains this peer's membership in its room: who the host is, whether the shared states are up
//! to date, and what happens when the peer's pass is lost or replaced.
//!
//! The result is published to the application as its [`Standing`](super::Standing).
//!
//! - `host` connects the [`Election`], which chooses the host and decides when this peer may enter
//!   the room or must resynchronise.
//! - `states` carries the messages of the [`Exchange`], which synchronises shared states.
//! - `time` carries the frames that keep the room's time.
//!
//! In a room with keys, a *writer* has the edit key, and a *viewer* can only read. A *count* is a
//! tracker's report of how many other peers are in the room. A member's *rank* is its place in the
//! order of entry, and it is *in* while it has one. To *resynchronise*, it gives up its rank,
//! enters again and compares its states anew.

mod host;
mod states;
#[cfg(test)]
mod tests;
mod time;

use easypeers_proto::crypto::key::Key;
use easypeers_proto::wire::frame::Roster;
use easypeers_proto::wire::item::{Item, ItemKind};
use easypeers_proto::{InfoHash, PeerId};

use super::{Call, Count, Output, Peer, SharedDocuments, Surroundings};
use crate::direct::Ticket;
use crate::election::Election;
use crate::election::rank::{self, Rank};
use crate::liveness::{Event, TurnEnd};
use crate::reasons::{LeaveReason, ResyncReason};
use crate::state::Exchange;
use crate::time::Mono;

/// The call id that is reserved for broadcasts of state writes. Its answers do not go to the
/// driver.
pub(super) const STATE_WRITES_CALL: Call = Call(u64::MAX);

/// The `number` that identifies a state item as a [`Room::mark`].
pub(super) const ROOM_MARK_NUMBER: u64 = 4;

/// Which of our writes may still be in flight. They are attached to requests and responses, which
/// could otherwise overtake them.
#[derive(Debug)]
struct RecentWrites {
    /// The version of the tables after which writes count as recent.
    after: u64,
    /// The version that replaces `after` at `rotates_at`.
    next_after: u64,
    rotates_at: Mono,
}

#[derive(Debug)]
pub(super) struct Room {
    documents: SharedDocuments,
    /// Which of the application's choices of a room this membership belongs to. See `documents`.
    generation: u64,
    /// An encoded item that names this room, or empty if the room has no edit key. State items are
    /// accepted only if they follow the mark in the same message. Otherwise a viewer could replay
    /// what a writer has signed for another topic.
    pub(super) mark: Vec<u8>,
    is_viewer: bool,
    pub(super) election: Election,
    /// Every tracker has failed since the last count.
    has_lost_trackers: bool,
    /// The trackers' connections are being replaced, and no count has arrived since.
    pub(super) is_reconnecting: bool,
    /// A host that has left, and whose leave is not reported yet. The application learns of the
    /// leave together with the next host.
    pub(super) unlisted_host: Option<PeerId>,
    exchange: Exchange,
    /// The two earliest ranks among the other members that can host. `line_of` is the digest of the
    /// member list from which they were taken.
    line: [Option<Rank>; 2],
    line_of: Option<Roster>,
    /// A listed writer has no rank.
    is_any_writer_out: bool,
    /// The application's pending call to resign as the host.
    resign_call: Option<Call>,
    /// The exchange's direct messages in flight, with their receivers. `close` does not wait for
    /// them.
    exchange_tickets: Vec<(Ticket, PeerId)>,
    /// The number of unsent broadcasts of writes. Further writes wait for them, and only the newest
    /// per map key is sent.
    queued_broadcasts: usize,
    next_broadcast: Mono,
    /// Some of our writes have not been queued for a broadcast yet.
    has_writes: bool,
    /// The application has opened a shared state or another document.
    has_documents: bool,
    recent_writes: RecentWrites,
    /// For each receiver and stream, the version up to which [`Peer::prepend_recent_writes`] has
    /// already sent our writes.
    prepended_versions: Vec<((PeerId, u32), u64)>,
    /// When the room's clock next has to run.
    clock_due: Option<Mono>,
}

impl Room {
    pub(super) fn new(me: PeerId, documents: SharedDocuments, generation: u64) -> Self {
        documents.lock().join(generation);
        let mut exchange = Exchange::default();
        exchange.catch_up();
        Self {
            documents,
            generation,
            mark: Vec::new(),
            is_viewer: false,
            election: Election::new(me),
            has_lost_trackers: false,
            is_reconnecting: false,
            unlisted_host: None,
            exchange,
            line: [None; 2],
            line_of: None,
            is_any_writer_out: false,
            resign_call: None,
            exchange_tickets: Vec::new(),
            queued_broadcasts: 0,
            next_broadcast: Mono::ZERO,
            has_writes: false,
            has_documents: false,
            recent_writes: RecentWrites {
                after: 0,
                next_after: 0,
                rotates_at: Mono::ZERO,
            },
            prepended_versions: Vec::new(),
            clock_due: None,
        }
    }

    /// Builds the room's mark from its edit key or view key, and takes our role from that key.
    pub(super) fn set_key(&mut self, key: &Key, topic: &InfoHash) {
        let (mut item, room) = (Item::new(ItemKind::State, ""), key.room(topic));
        item.number = ROOM_MARK_NUMBER;
        item.body = &room;
        self.mark = item.encode();
        self.is_viewer = !key.can_write();
    }

    /// Prepends the room's mark to these state items.
    fn marked(&self, mut items: Vec<u8>) -> Vec<u8> {
        items.splice(..0, self.mark.iter().copied());
        items
    }

    /// Whether these items are only a viewer's request for the states.
    pub(super) fn is_viewers_question(&self, items: &[u8]) -> bool {
        let rest = items.strip_prefix(&*self.mark);
        !self.mark.is_empty() && rest.is_some_and(Exchange::is_viewers_question)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let writes =
            (self.has_writes && self.queued_broadcasts == 0).then_some(self.next_broadcast);
        let deadlines = [
            writes,
            self.clock_due,
            self.exchange.poll_timeout(),
            self.election.poll_timeout(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Makes the peer choose the host and the exchange's partners again, because a member was
    /// blocked or unblocked.
    pub(super) const fn on_allowed_changed(&mut self) {
        self.line_of = None;
        self.exchange.choose_again();
    }

    /// Reports the outcome of a direct message to the exchange, if the exchange sent it.
    pub(super) fn on_receipt(&mut self, now: Mono, ticket: Ticket, is_delivered: bool) {
        if let Some(at) = self
            .exchange_tickets
            .iter()
            .position(|(sent, _)| *sent == ticket)
        {
            let (_, to) = self.exchange_tickets.swap_remove(at);
            self.exchange.on_receipt(now, to, is_delivered);
        }
    }

    /// Notes that a broadcast of writes was sent or has failed. After a failure, the exchange's
    /// next comparison delivers the writes.
    pub(super) const fn on_writes_sent(&mut self) {
        self.queued_broadcasts = self.queued_broadcasts.saturating_sub(1);
    }
}

impl Peer {
    /// Updates the trackers' count. When a fresh count arrives, persisted documents retry the
    /// stores that have failed.
    pub fn set_count(&mut self, count: Count) {
        let room = &mut self.room;
        let old = std::mem::replace(&mut room.election.count, count);
        room.has_lost_trackers |= count.is_lost();
        room.is_reconnecting &= count.others.is_none();
        if old.others.is_none() && count.others.is_some() {
            let was_lost = std::mem::take(&mut room.has_lost_trackers);
            (room.documents.lock().keepers())
                .for_each(|keeper| keeper.on_tracker_reached(was_lost));
            self.out.push_back(Output::Documents);
        }
    }

    /// Closes all links and empties the member list.
    pub(super) fn forget_room(&mut self) {
        self.close_links(Mono::MAX);
        self.members.advance(self.now.mono, &[]);
        self.members.forget_others(self.now.mono);
    }

    /// Drops all links and members, because this peer has lost its pass.
    pub(super) fn go_offline(&mut self) {
        self.tell_liveness(Event::PassLost);
        self.stop_waiting_if(LeaveReason::Unreachable, |_| true);
        self.forget_room();
        self.ask_trackers(true);
        self.resynchronize(ResyncReason::PassLost);
    }

    /// Resynchronises with a new pass. `expects_others` says that other members are probably about
    /// to return too.
    pub(super) fn come_online(&mut self, expects_others: bool) {
        if expects_others {
            self.room.election.expect_others(self.now.wall_ms);
        }
        self.ask_trackers(false);
        self.resynchronize(ResyncReason::NewPass);
    }

    /// Applies the role from a new pass. If a writer has become a viewer or the reverse, the peer
    /// resynchronises and enters the room anew.
    pub(super) fn set_role(&mut self, can_write: bool) {
        if std::mem::replace(&mut self.room.is_viewer, !can_write) == can_write {
            self.room.exchange = Exchange::default();
            self.ask_trackers(false);
            self.resynchronize(ResyncReason::NewPass);
        }
    }

    /// Handles the digest of a neighbour's member list, which may show that the room carried on
    /// while we were cut off.
    pub(super) fn on_roster(&mut self, from: PeerId, roster: Roster) {
        let is_in = (self.members.get(from)).is_some_and(|record| rank::of(record).is_some());
        // A neighbour that lists only us and itself proves nothing. It may have entered through us,
        // over a link that was replaced before we read from it.
        let lists_only_us = roster == self.members.digest() && roster.count == 2;
        if self
            .room
            .election
            .on_neighbor_met(is_in && roster.count > 1 && !lists_only_us)
        {
            self.resynchronize(ResyncReason::RoomWentOn);
        }
        self.check_roster(from, roster);
    }

    /// Updates the host, the shared states and the standing. Call it after the member list has
    /// advanced.
    pub(super) fn advance_room(&mut self, around: &dyn Surroundings) {
        self.release_early(self.now.mono, around);
        self.advance_absences(around);
        self.find_host();
        self.advance_exchange();
        self.find_host();
        self.advance_time();
        self.advance_heartbeats();
        self.update_standing();
        self.send_host_requests();
    }

    /// Publishes to the application whether this peer is in, up to date and the host.
    ///
    /// Nothing is published if the application has switched to another room, or while an empty
    /// store still has to trigger a new comparison of states.
    pub(super) fn update_standing(&mut self) {
        let may_be_replaced = self.may_be_replaced();
        let (now, room) = (self.now.mono, &self.room);
        let mut documents = room.documents.lock();
        if !documents.is_for(room.generation) || documents.is_store_empty {
            return;
        }
        let old = documents.standing;
        let new = &mut documents.standing;
        new.is_in = self.members.is_in();
        new.is_current = room.election.is_current() && !may_be_replaced;
        new.has_loaded |= new.is_current;
        new.serial = old
            .serial
            .saturating_add((new.is_current && !old.is_current).into());
        new.is_linked = self.mesh.up_links().next().is_some();
        new.is_stranded = room.election.is_stranded(now);
        new.lacks_tracker = room.election.count.is_lost();
        new.is_host = room.election.is_host();
        if *new != old {
            documents.note_loaded();
            self.out.push_back(Output::Documents);
        }
    }

    /// Tells the sleep detector and the documents when the next turn is expected.
    pub(super) fn end_turn(&mut self, around: &dyn Surroundings) {
        let room = &self.room;
        let turn_end = TurnEnd {
            due: (self.deadline_without_room().into_iter())
                .chain(room.election.poll_timeout())
                .min(),
            has_documents: room.has_documents,
            hidden_tab_lateness: (around.is_throttled())
                .then(|| self.mesh.lateness().longest(self.now.mono)),
            is_linked: self.is_linked(),
            is_host: room.election.is_host(),
            has_company: self.members.digest().count > 1,
            lease_end: room.election.lease().map(|(_, end)| end),
            stretch: self.stretch,
        };
        self.tell_liveness(Event::TurnEnded(turn_end));
        let mut documents = self.room.documents.lock();
        documents.awake_until_ms = self.liveness.awake_until_ms();
        documents.sure_until_ms = match turn_end.is_host {
            true => self.liveness.sure_until_ms(self.now),
            false => u64::MAX,
        };
    }
}
