//! Connects the peer to the [`Election`], which chooses the room's host and decides when this peer
//! may enter the room or must resynchronise.
//!
//! The election is a pure state machine. This file gathers its inputs (`Facts`) from the member
//! list, the mesh and the trackers, and carries out its actions.
//!
//! A member *enters* the room by taking a *rank*, which is its place in the order of entry. A
//! *writer* is a member that may change shared states, and a *candidate* is a writer that can host.
//! The host is the candidate with the earliest rank. A member is *in* while it has a rank.

use std::time::Duration;

use easypeers_proto::PeerId;

use crate::election::{Action, Election, Facts, rank};
use crate::liveness::Event;
use crate::liveness::deadlines::LEASE_MARGIN;
use crate::peer::callers::Waiter;
use crate::peer::{Answer, Call, Encoded, Failure, Output, Peer};
use crate::reasons::{Explanation, ResyncReason};
use crate::state::Exchange;
use crate::time::Now;

/// If all links are silent for this long, this peer considers itself cut off. The mesh may keep a
/// silent link for minutes if the neighbour's timers have run late, which is too long for a host.
const LINK_SILENCE_TIMEOUT: Duration = Duration::from_secs(9);

impl Peer {
    /// The host, which is the candidate that has been in the room longest.
    ///
    /// It is `None` if there is no candidate, before this peer has entered, and while this peer
    /// must resynchronise to find out who the host is.
    #[must_use]
    pub fn host(&self) -> Option<PeerId> {
        self.room.election.host()
    }

    /// Whether this peer should reconnect quickly to a restarted tracker, which would otherwise
    /// tell newcomers that the room is empty. The host does so, and also its successor in case the
    /// host has crashed.
    #[must_use]
    pub fn speaks_for_room(&self) -> bool {
        let own = self.members.candidacy();
        let is_next = own.is_some_and(|own| self.room.line[1].is_none_or(|second| own < second));
        self.room.has_documents && (self.host().is_none() || is_next)
    }

    /// Whether this peer runs requests that are meant for the host.
    pub(in crate::peer) fn takes_host_requests(&self) -> bool {
        self.room.election.holds_role()
            && !self.may_be_replaced()
            && (self.room.documents.lock()).are_states_current(self.now.wall_ms)
    }

    /// Starts to hand the role of the host to the next candidate, after which this peer takes the
    /// last rank. `call` fails if this peer is not the host, is already resigning, or has no
    /// successor.
    pub fn resign(&mut self, now: Now, call: Call) {
        self.set_time(now);
        match self.room.election.resign(now.mono) {
            true => self.room.resign_call = Some(call),
            false => self
                .out
                .push_back(Output::Answer(call, Err(Failure::NotHost))),
        }
    }

    /// Whether any link has received data within [`LINK_SILENCE_TIMEOUT`].
    pub(in crate::peer) fn is_linked(&self) -> bool {
        self.mesh.last_heard() >= Some(self.now.mono.saturating_sub(LINK_SILENCE_TIMEOUT))
    }

    /// Whether the room is known to have no other member. Values on a channel then need no
    /// receiver.
    pub(in crate::peer) fn is_alone(&mut self) -> bool {
        let (facts, election) = (self.facts(), &self.room.election);
        election.seems_alone(self.now, &facts)
            && (election.count.is_complete || self.members.is_in())
    }

    /// Gathers the election's inputs. The member list is scanned only if it has changed.
    fn facts(&mut self) -> Facts {
        let digest = self.members.digest();
        if self.room.line_of.replace(digest) != Some(digest) {
            self.scan_list();
        }
        let is_listed = |address| address == self.me || self.members.get(address).is_some();
        Facts {
            rank: self.members.rank(),
            is_candidate: self.members.can_host && !self.room.is_viewer,
            has_left: self.members.has_left(),
            lacks_pass: self.lacks_pass(),
            listed: digest.count.saturating_sub(1) as usize,
            is_anybody_in: self.members.is_anybody_in(),
            is_any_writer_out: self.room.is_any_writer_out,
            line: self.room.line,
            is_host_listed: self.host().is_some_and(is_listed),
            is_successor_listed: self.room.election.successor().is_some_and(is_listed),
            is_linked: self.is_linked(),
            lease_renewed_at: self.lease_renewed_at(),
            v1_neighbors: self.mesh.v1_neighbors(),
            introduced_at: self.introduced_at,
            is_compared: self.room.exchange.progress(),
            is_handling: self.requests.is_running_for_host(),
            stretch: self.stretch,
        }
    }

    /// Finds the two earliest ranks among the other candidates, and tells the documents which
    /// writers came before this peer.
    ///
    /// Blocked members keep their place in the line of succession, because all members have to
    /// agree on the host.
    fn scan_list(&mut self) {
        let ranks = || self.members.candidates();
        let (room, first) = (&mut self.room, ranks().min());
        room.line = [first, ranks().filter(|rank| Some(*rank) != first).min()];
        room.is_any_writer_out = self
            .members
            .writers()
            .any(|record| rank::of(record).is_none());
        let mut documents = room.documents.lock();
        if room.has_documents && documents.is_for(room.generation) {
            let own = self.members.rank().filter(|_| !room.is_viewer);
            let earlier =
                (self.members.writers()).filter(|record| own.is_none() || rank::of(record) < own);
            let mut earlier: Vec<_> = earlier.map(|record| record.address()).collect();
            earlier.retain(|address| !self.blocked.contains(address));
            if std::mem::replace(&mut documents.earlier, earlier) != documents.earlier {
                self.out.push_back(Output::Documents);
            }
        }
    }

    /// Carries out the election's actions for the current state of the links and trackers, and
    /// enters the room if this peer may.
    pub(in crate::peer) fn enter(&mut self) {
        self.advance_self_check();
        let facts = self.follow(Election::poll_links);
        if facts.rank.is_none() {
            let list = self
                .members
                .fetch_list(self.now, self.signal.expects_link());
            if self.room.election.may_enter(self.now, &facts, &list) {
                self.take_rank();
            }
        }
    }

    /// Lets the election choose the host again and continue a resignation, and carries out the
    /// result.
    pub(in crate::peer) fn find_host(&mut self) {
        self.follow(Election::poll_host);
    }

    /// Carries out the actions of `poll` until there are no more, and returns the facts as they are
    /// then.
    fn follow(&mut self, poll: fn(&mut Election, Now, &Facts) -> Option<Action>) -> Facts {
        loop {
            let facts = self.facts();
            match poll(&mut self.room.election, self.now, &facts) {
                Some(action) => self.carry_out(action),
                None => return facts,
            }
        }
    }

    fn carry_out(&mut self, action: Action) {
        let (now, stream) = (self.now.mono, Exchange::STREAM);
        let empty = || Encoded {
            stream,
            item: [].into(),
        };
        match action {
            Action::AskTrackers => self.ask_trackers(false),
            Action::Recount => self
                .out
                .push_back(Output::AskTrackers { reconnects: false }),
            Action::Resynchronize(reason) => {
                // This host has heard no neighbour within its own timeout. Log it if that timeout
                // is too short for the round trip, and close the links that have gone silent.
                if let (ResyncReason::Unanswered, Some((timeout, _))) =
                    (reason, self.room.election.lease())
                {
                    let round_trip = self.mesh.median_round_trip();
                    if round_trip + LEASE_MARGIN >= timeout {
                        let explanation = Explanation::TimeoutTooShort(round_trip);
                        self.out.push_back(Output::Explain(explanation));
                    }
                    self.close_links(now.saturating_sub(timeout / 2));
                }
                self.resynchronize(reason);
            }
            Action::CloseSilentLinks => {
                self.close_links(now.saturating_sub(LINK_SILENCE_TIMEOUT));
                self.members.advance(now, &self.mesh.member_neighbors());
            }
            Action::ForgetMembers => self.forget_unreachable(),
            Action::EnterAlone { are_others_counted } => {
                self.out
                    .extend(are_others_counted.then_some(Output::Unreached));
                self.take_rank();
            }
            Action::Compare => self.room.exchange.catch_up(),
            Action::ReportHost(reason) => {
                self.out
                    .push_back(Output::Explain(Explanation::Host(self.host(), reason)));
                // The old host's leave is reported only now, so that the application's listener
                // sees the new host.
                if let Some(host) = self.room.unlisted_host.take() {
                    self.unlist(host);
                }
                self.out.push_back(Output::Host);
            }
            Action::Ask(successor) => {
                self.send_item(successor, empty(), Waiter::Successor(successor))
            }
            Action::HandOver(successor) => {
                self.broadcast_writes();
                let writes = self.prepend_recent_writes(successor, empty());
                match writes.item.is_empty() {
                    true => self.room.election.on_handed_over(now),
                    false => self.send_item(successor, writes, Waiter::HandOver),
                }
            }
            Action::Resign => {
                // A member that has begun to resynchronise meanwhile has no rank to give up.
                if self.members.is_in() {
                    self.members.rank_last(self.now);
                }
                self.answer_resign(Ok(Answer::Flushed));
            }
            Action::RefuseResignation => self.answer_resign(Err(Failure::Alone)),
        }
    }

    fn answer_resign(&mut self, result: Result<Answer, Failure>) {
        let call = self.room.resign_call.take();
        self.out
            .extend(call.map(|call| Output::Answer(call, result)));
    }

    /// Enters the room, after all known writers. Without a link, the listed members cannot be
    /// reached, and are forgotten.
    fn take_rank(&mut self) {
        self.members.rank_last(self.now);
        // We may now know that the room is empty, so the sender must look again at the broadcasts
        // that wait for a link.
        self.is_sending = true;
        if !self.is_linked() {
            self.members.forget_others(self.now.mono);
        }
    }

    /// Discards the trackers' count of peers, and asks for a fresh one. With `reconnects`, the
    /// connections to the trackers are replaced first.
    pub(in crate::peer) fn ask_trackers(&mut self, reconnects: bool) {
        let count = &mut self.room.election.count;
        count.others = None;
        count.is_complete = false;
        count.is_starting = false;
        self.room.is_reconnecting |= reconnects;
        self.out.push_back(Output::AskTrackers { reconnects });
    }

    /// Starts to resynchronise with the room: gives up our rank, and marks all documents as out of
    /// date.
    pub(in crate::peer) fn resynchronize(&mut self, reason: ResyncReason) {
        self.out
            .push_back(Output::Explain(Explanation::Resync(reason)));
        self.tell_liveness(Event::Resynchronized);
        let room = &mut self.room;
        room.election.begin_round(self.now.mono, reason);
        self.members.go_out();
        room.exchange.catch_up();
        let mut documents = room.documents.lock();
        if documents.is_for(room.generation) {
            documents.begin_round();
            documents.standing.is_host = false;
        }
        drop(documents);
        self.find_host();
        self.out.push_back(Output::Documents);
    }
}
