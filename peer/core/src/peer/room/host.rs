//! Determines the host, which is the writer with the earliest rank, and hands the role over. Three rules keep a
//! successor from undoing what its predecessor did:
//!
//! 1. A host that loses its links steps down before it is replaced. [`Life`](crate::peer::life::Life) ensures that.
//! 2. A successor compares its states with its neighbours before it becomes the host.
//! 3. A host that resigns refuses new requests, lets its handlers finish, and sends its last writes to the
//!    successor. It gives up its rank only when they have arrived.

use std::time::Duration;

use easypeers_proto::PeerId;

use crate::members::rank::{self, Rank};
use crate::peer::callers::Waiter;
use crate::peer::{Answer, Call, Encoded, Failure, Output, Peer};
use crate::state::Exchange;
use crate::time::{Mono, Now};

/// How long a resigning host waits for its request handlers. The wait is limited because a handler may itself be
/// waiting for `resign`. Slower handlers can still answer afterwards.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a resigning host waits for the successor's receipt. Together with [`HANDLER_TIMEOUT`], this is half of
/// a request's default timeout.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// A call of `resign` that is under way.
#[derive(Debug, Clone, Copy)]
pub(super) struct Resignation {
    call: Call,
    /// The handlers have finished or timed out, and the last writes are in flight.
    has_stepped_down: bool,
    /// When the present step ends at the latest.
    pub(super) deadline: Mono,
}

impl Peer {
    /// The writer that has been in the room longest. It is `None` if there is no writer, before this peer has
    /// entered, and while it must resynchronise to find out. A successor reports its predecessor until it has
    /// compared its states.
    #[must_use]
    pub const fn host(&self) -> Option<PeerId> {
        self.room.host
    }

    /// Whether this peer is the host and is not resigning.
    fn holds_role(&self) -> bool {
        self.room.host == Some(self.me) && self.room.resignation.is_none()
    }

    /// Whether this peer runs requests that are meant for the host.
    pub(in crate::peer) fn takes_host_requests(&self) -> bool {
        self.holds_role()
            && self
                .room
                .documents
                .lock()
                .are_states_current(self.now.wall_ms)
    }

    /// Hands the role of the host to the next writer. This peer takes the last rank.
    pub fn resign(&mut self, now: Now, call: Call) {
        self.set_time(now);
        if !self.holds_role() {
            return (self.out).push_back(Output::Answer(call, Err(Failure::NotHost)));
        }
        self.room.resignation = Some(Resignation {
            call,
            has_stepped_down: false,
            deadline: now.mono + HANDLER_TIMEOUT,
        });
    }

    /// Ends the wait for the successor, which has received the last writes or is unreachable.
    pub(in crate::peer) fn on_handed_over(&mut self) {
        if let Some(it) = (self.room.resignation.as_mut()).filter(|it| it.has_stepped_down) {
            it.deadline = self.now.mono;
        }
    }

    pub(super) fn advance_resignation(&mut self) {
        let Some(resignation) = self.room.resignation else {
            return;
        };
        let is_due = self.now.mono >= resignation.deadline;
        if resignation.has_stepped_down {
            if is_due {
                // A member that has begun to resynchronise meanwhile has no rank to give up.
                if self.members.is_in() {
                    self.members.rank_last(self.now);
                }
                self.end_resignation(Ok(Answer::Flushed));
            }
            return;
        }
        let Some((_, successor)) = self.ranks().min() else {
            return self.end_resignation(Err(Failure::Alone));
        };
        if is_due || !self.requests.is_running_for_host() {
            self.room.resignation = Some(Resignation {
                has_stepped_down: true,
                deadline: self.now.mono + HANDOVER_TIMEOUT,
                ..resignation
            });
            self.find_host();
            self.hand_over(successor);
        }
    }

    fn hand_over(&mut self, successor: PeerId) {
        self.broadcast_writes();
        let (stream, item) = (Exchange::STREAM, [].into());
        let writes = self.prepend_recent_writes(successor, Encoded { stream, item });
        match writes.item.is_empty() {
            true => self.on_handed_over(),
            false => self.send_item(successor, writes, Waiter::HandOver),
        }
    }

    fn end_resignation(&mut self, result: Result<Answer, Failure>) {
        if let Some(Resignation { call, .. }) = self.room.resignation.take() {
            self.find_host();
            self.out.push_back(Output::Answer(call, result));
        }
    }

    /// Calls [`find_host`](Self::find_host), which scans the member list, only if its inputs have changed.
    pub(super) fn check_host(&mut self) {
        let is_out_of_reach = !self.members.is_in() && !self.is_linked();
        let room = &mut self.room;
        let flags = [
            self.members.is_in(),
            is_out_of_reach,
            room.life.may_host(),
            room.is_taking_over && room.exchange.is_loaded(),
        ];
        let facts = Some((self.members.digest(), flags));
        if std::mem::replace(&mut room.host_inputs, facts) != facts {
            self.find_host();
        }
    }

    /// The ranks of the other writers that are in and allowed.
    fn ranks(&self) -> impl Iterator<Item = Rank> {
        let ranks = self.members.writers().filter_map(|it| rank::of(it));
        ranks.filter(|it| !self.blocked.contains(&it.1))
    }

    /// Determines the host, and reports a change. If this peer is the successor, it starts to compare its states
    /// first.
    pub(in crate::peer) fn find_host(&mut self) {
        let has_stepped_down = self.room.resignation.is_some_and(|it| it.has_stepped_down);
        let own = (self.members.rank()).filter(|_| !self.room.is_viewer && !has_stepped_down);
        let earlier = || self.ranks().filter(|it| own.is_none_or(|own| *it < own));
        let (first, old) = (earlier().min(), self.room.host);
        let is_host_or_successor = own.is_some() && earlier().nth(1).is_none();
        self.room.is_host_or_successor = is_host_or_successor;
        // A member that has lost its links cannot tell who has taken over. The next in line may be the one that is
        // asleep.
        let knows_room = self.members.is_in() || self.is_linked();
        let was_taking_over = std::mem::take(&mut self.room.is_taking_over);
        let host = match first {
            _ if self.members.has_left() => None,
            Some((_, first)) if !knows_room && old != Some(first) => None,
            Some((_, first)) => self.room.has_been_in.then_some(first),
            None if own.is_none() || !self.room.life.may_host() => None,
            None if old.is_none_or(|it| it == self.me) => Some(self.me),
            None => {
                if !was_taking_over {
                    self.room.exchange.catch_up();
                    self.room.host_inputs = None;
                }
                self.room.is_taking_over = self.room.exchange.progress() == Some(false);
                old.filter(|_| self.room.is_taking_over).or(Some(self.me))
            }
        };
        self.note_earlier_writers(own);
        if host != old {
            self.room.host = host;
            // The old host's leave is reported only now, so that the application's listener already sees the new
            // host.
            let has_left = |it: &PeerId| *it != self.me && !self.is_shown(*it);
            self.out.extend(old.filter(has_left).map(Output::Unlisted));
            self.out.push_back(Output::Host);
        }
    }

    fn note_earlier_writers(&mut self, own: Option<Rank>) {
        let mut documents = self.room.documents.lock();
        if self.room.has_documents && documents.is_for(self.room.generation) {
            let listed = (self.members.writers()).filter(|it| own.is_none() || rank::of(it) < own);
            let listed = listed.map(|it| it.address());
            let earlier: Vec<_> = listed.filter(|it| !self.blocked.contains(it)).collect();
            if documents.earlier != earlier {
                documents.earlier = earlier;
                self.out.push_back(Output::Documents);
            }
        }
    }
}
