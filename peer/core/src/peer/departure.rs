//! Implements the graceful close of a peer. Its last broadcasts and its *goodbye*, which announces
//! that it leaves, must reach a member that stays, however many members leave at the same time.
//!
//! A broadcast counts as safe once a neighbour has *vouched* for it, by confirming that it has a
//! copy. Two kinds of neighbour cannot vouch: one that has said goodbye, and a newcomer that has
//! not found the rest of the room yet.
//!
//! A member that closes keeps its links open for a moment after its goodbye, and goes on
//! forwarding:
//!
//! ```text
//! Anna                       Ben                        Chloe, who stays
//!  | -- message, PING ------> |                          |
//!  | <---------------- PONG - |                          |   Ben has vouched for the message.
//!  | -- goodbye, PING ------> |                          |
//!  | <------------- goodbye - | -- both goodbyes ------> |   Ben leaves too, so his word no longer counts.
//!  | -- message, PING ---------------------------------> |
//!  | <-------------------------------------------- PONG - |   Anna may close her links.
//! ```
//!
//! If Ben had answered Anna's second PING before his goodbye, Anna would have left. Ben would then
//! have handed her message on himself.
//!
//! A voucher may also crash. Unless it confirms the goodbye, we therefore go on serving our large
//! broadcasts until another neighbour has them.
//!
//! Every wait has a time limit. If a broadcast of ours has still reached no member that stays, the
//! close fails and names that broadcast. If nobody stays in the room, there is nothing to wait for.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::sender::FLUSH_TIMEOUT;
use super::{Answer, Call, Failure, Output, Peer, Surroundings};
use crate::time::{Mono, Now};

/// How long the neighbours get to confirm our goodbye, on top of the round trip.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);

/// After another member's goodbye, more of them are expected for this long, plus a round trip.
const NEXT_GOODBYE_WAIT: Duration = Duration::from_millis(250);

/// The longest time that a leaving member forwards goodbyes, on top of the round trip. In a large
/// room, they may never stop.
const MAX_FORWARDING_TIME: Duration = Duration::from_millis(1500);

/// The longest round trip that a leaving member allows for. A neighbour could answer probes late on
/// purpose.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(6);

/// How long a leaving member tries to forward the broadcasts of authors that have left before it.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a leaving member waits for a request for its large broadcast. The reader may first have
/// to give up the member that it was fetching from, which takes 4 s.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// How often we ask the trackers whether any other member is still in the room. A member that has
/// just said goodbye leaves its trackers within this time.
const RECOUNT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Departure {
    /// The caller that waits until the links may be closed, and the time of our goodbye.
    waiting: Option<(Call, Mono)>,
    /// When the last goodbye of another member arrived.
    last_goodbye: Option<Mono>,
    pub(super) deadline: Option<Mono>,
    /// When to ask the trackers again whether any other member is still in the room.
    pub(super) recount_at: Option<Mono>,
}

impl Peer {
    /// Says goodbye to the members, and answers `call` when the links may be closed.
    ///
    /// The call fails if some of our broadcasts have reached only members that are leaving,
    /// although another member stays. The error lists those broadcasts. Follow this with
    /// [`deliver_rest`](Self::deliver_rest) and [`leave`](Self::leave).
    pub fn depart(&mut self, now: Now, call: Call, around: &dyn Surroundings) {
        self.set_time(now);
        self.say_goodbye();
        self.find_host();
        self.departure.waiting = Some((call, now.mono));
        // The goodbye must be queued on each link before the PING that asks the neighbour to
        // confirm it.
        while let Some(output) = self.members.poll_output() {
            self.on_members_output(output, around);
        }
        let members = &self.members;
        self.mesh
            .ask_before_leaving(now, &|author| members.get(author).is_none());
    }

    pub(super) fn on_member_goodbye(&mut self, member: PeerId) {
        self.departure.last_goodbye = Some(self.now.mono);
        // The member is passed explicitly, because its link may be gone by the end of this turn.
        self.update_unreliable(Some(member));
    }

    /// Tells the mesh which members cannot vouch for a message.
    ///
    /// `also` is added to the neighbours that the member list names.
    fn update_unreliable(&mut self, also: Option<PeerId>) {
        let mut members = self
            .members
            .unreliable_neighbors(self.room.election.misses_members());
        members.extend(also);
        self.is_sending |= self.mesh.set_unreliable(self.now, members);
    }

    /// Whether all other members have said goodbye.
    pub(super) fn is_deserted(&self) -> bool {
        self.has_last_member_left && !self.room.election.misses_members()
    }

    /// Asks the trackers for a fresh count of the room's peers, if our broadcasts wait only because
    /// the last count suggests that somebody is still there.
    ///
    /// That count may include peers that left before we met them.
    fn advance_recount(&mut self) {
        let is_in_doubt = self.has_last_member_left
            && self.room.election.misses_members()
            && self.mesh.awaited(false).next().is_some();
        let (now, due) = (self.now.mono, self.departure.recount_at);
        let is_due = due.is_some_and(|due| due <= now);
        // If there is no count, the answer to our last request is still on its way.
        if is_in_doubt && is_due && self.room.election.count.others.is_some() {
            self.out
                .push_back(Output::AskTrackers { reconnects: false });
        }
        let next = due.filter(|_| !is_due).unwrap_or(now + RECOUNT_INTERVAL);
        self.departure.recount_at = is_in_doubt.then_some(next);
    }

    /// Updates who can vouch for our broadcasts, in every turn. After `depart`, it
    /// also answers that call once nothing is left to wait for, or the waits have timed out.
    pub(super) fn advance_departure(&mut self) {
        self.update_unreliable(None);
        self.advance_recount();
        // If no other member stays, the broadcasts that only leaving members have received are
        // done.
        let count = self.room.election.count;
        if self.is_deserted() || (!self.is_linked() && count.others == Some(0) && count.is_sure()) {
            self.is_sending |= self.mesh.release_received();
        }
        let Some((call, began)) = self.departure.waiting else {
            return;
        };
        // These broadcasts have reached only members that cannot vouch. `moved` is the time of a
        // broadcast's last progress.
        let received = self.mesh.received_by_leavers();
        let ends = received.iter().map(|&(_, is_ours, moved)| match is_ours {
            true => moved + FLUSH_TIMEOUT,
            false => moved + ORPHAN_TIMEOUT,
        });
        let serving = (self.mesh.last_served_alone()).map(|at| at.max(began) + READER_TIMEOUT);
        let end = ends.chain(serving).chain(self.end_of_goodbyes(began)).max();
        self.departure.deadline = end.filter(|end| self.now.mono < *end);
        if self.departure.deadline.is_none() {
            self.departure.waiting = None;
            let lost: Vec<_> = received
                .iter()
                .filter(|message| message.1)
                .map(|message| message.0)
                .collect();
            let result = match lost.is_empty() {
                true => Ok(Answer::Flushed),
                false => Err(Failure::NotReceived(lost)),
            };
            self.out.push_back(Output::Answer(call, result));
        }
    }

    /// The time until which the links are needed to deliver our goodbye and our backfill, and to
    /// forward the goodbyes of other members. It is `None` if they are not needed. `began` is the
    /// time of our goodbye.
    fn end_of_goodbyes(&self, began: Mono) -> Option<Mono> {
        let round_trip =
            (self.mesh.neighbors().map(|neighbor| neighbor.rtt).max()?).unwrap_or_default();
        let round_trip = round_trip.min(MAX_ROUND_TRIP);
        let listed = self.members.list().take(2).count();
        let is_needed =
            (listed > 0 && self.mesh.awaits_last_answers()) || self.mesh.is_backfilling();
        let ours = is_needed.then(|| began + GOODBYE_TIMEOUT);
        // Forwarding takes two other members: one that leaves, and one that has to hear of it.
        let last = self.departure.last_goodbye.filter(|_| listed > 1);
        let others = last.map(|at| (at + NEXT_GOODBYE_WAIT).min(began + MAX_FORWARDING_TIME));
        ours.max(others).map(|end| end + round_trip)
    }
}
