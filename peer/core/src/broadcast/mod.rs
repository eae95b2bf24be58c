//! Delivers each broadcast to every member of the room, although a member is linked to only a few
//! others. docs/internals/broadcast.md explains the design.
//!
//! Each author numbers its broadcasts without gaps, in a *log*. Members push new messages along the
//! author's paths, and tell their neighbours how far they have got. A member therefore always knows
//! what it lacks and who has it, whether it has lost one packet or has been away for minutes.
//!
//! # Terms
//!
//! - A member's *position* in a log says which of its messages the member has.
//! - To *push* a message is to send it unrequested, and to *flood* it is to push it to all
//!   neighbours. To *fetch* it is to ask for it with WANT.
//! - A *large* message does not fit into a frame. Its *manifest* is in the log, and its *pieces*
//!   are requested separately.
//! - A *beacon* checks that the mesh is connected, and a *lookup* finds a member. Both are flooded,
//!   belong to no log, and do not go to the application.
//! - A *bridged* message is one that a member has republished for a peer of Easypeers 1.
//!
//! # Example: a message gets around a crashed member
//!
//! ```text
//! A ====> B (crashed)        A
//! ‖       ‖                  ‖                    ==>  the path of A's log
//! v       v                  v                    - -  a link that carries only positions
//! C - - - D ====> E          C ====> D ====> E
//!      before                  after step 3
//! ```
//!
//! 1. A pushes message 7 to B and C. Nobody has noticed B's crash yet, so D and E get nothing.
//! 2. C tells D that it has got to 7.
//! 3. D waits for a moment, sends WANT to C, and asks C to push A's next messages too.
//! 4. D gets message 7, and pushes it to E.
//!
//! # Files
//!
//! - `log` and `logs` keep the messages.
//! - `incoming` accepts a message, within the rate limits of `authors` and `strangers`, and `inbox`
//!   gives it to the application in order. `current` does that for values with `latest`.
//! - `paths` chooses where it is pushed, by the load that `traffic` and `uplink` measure.
//! - `positions` finds missing messages, `fetch` and `answers` repair them, and `losses` gives them
//!   up. `queues` tells them from delayed ones.
//! - `publisher`, `outgoing` and `handover` send our own messages and see them confirmed.
//! - `backfill` copies what only we have to a newcomer, for members that are away.
//! - `large` transfers pieces.
//! - `links` handles links that come and go, and `progress` does so for authors.

mod answers;
mod authors;
mod backfill;
mod current;
mod fetch;
mod handover;
mod inbox;
mod incoming;
mod interface;
mod large;
mod links;
mod log;
mod logs;
mod losses;
mod outgoing;
mod paths;
mod positions;
mod progress;
pub(crate) mod publisher;
mod queues;
mod strangers;
#[cfg(test)]
mod tests;
mod traffic;
mod uplink;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{ChunkRequest, Frame};

use crate::count::add;
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::{Mono, Now};
use crate::tree::Tree;
use authors::{AUTHOR_TTL, Authors};
use backfill::Heir;
use handover::Handover;
use inbox::Inbox;
use large::LargeMessages;
use logs::Logs;
use outgoing::{ASK_RATE, GOODBYE_TOKEN, witness};
use positions::Outlet;
use publisher::Publisher;
use traffic::Traffic;

pub use inbox::Delivery;
pub use interface::{Arrival, Counters, Delivered, Fate, Headline, Input, Output, Refusal};
pub(crate) use logs::KEPT_FOR;

/// The most ids of beacons, lookups and bridged messages that are remembered.
const MAX_SEEN_IDS: u32 = 65_536;

/// Builds the output that sends a control frame along one link.
fn send(link: LinkId, frame: impl Into<Frame>) -> Output {
    send_all(vec![link], frame)
}

fn send_all(links: Vec<LinkId>, frame: impl Into<Frame>) -> Output {
    Output::Send {
        links,
        frame: frame.into(),
        class: Class::Control,
    }
}

/// The priority of a broadcast in a link's send queue.
const fn class(forwarded: bool, large: bool) -> Class {
    match (forwarded, large) {
        (true, true) => Class::ForwardedBulk,
        (true, false) => Class::Forwarded,
        (false, true) => Class::OwnBulk,
        (false, false) => Class::Own,
    }
}

/// Converts a past time on a neighbour's clock to our clock.
fn our_time(now: Now, neighbors: &Neighbors, link: LinkId, their_ms: u64) -> u64 {
    let their_now_ms = neighbors.wall_ms_at(now, link).unwrap_or(now.wall_ms);
    now.wall_ms
        .saturating_sub(their_now_ms.saturating_sub(their_ms))
}

/// One member's state of the broadcast protocol.
#[derive(Debug)]
pub struct Broadcast {
    pub(crate) logs: Logs,
    /// The timers of the logs. One counts only if its log names the same time.
    timers: BinaryHeap<Reverse<(Mono, LogId)>>,
    outlets: Map<LinkId, Outlet>,
    /// When the last link that waits for our positions gets them.
    last_turn: Mono,
    /// The ids of the beacons, lookups and bridged messages that we have accepted or published.
    pub(crate) seen: ExpiringMap<MessageId, ()>,
    authors: Authors,
    inbox: Inbox,
    pub(crate) publisher: Publisher,
    pub(crate) traffic: Traffic,
    pub(crate) tree: Tree,
    pub(crate) large: LargeMessages,
    pub(crate) handover: Handover,
    heir: Option<Heir>,
    asks: TokenBucket,
    first_link: Option<Mono>,
    /// When a neighbour last pushed a new message of a log to us.
    pushed_at: Mono,
    /// Until this time, our line is taken to be full of late answers.
    congested_until: Mono,
    /// Until this time we are finding links after we had none, and fetch without waiting.
    relinks_until: Mono,
    /// Until this time we are reading what has piled up during a pause of this peer.
    woke_until: Mono,
    /// Until this time we expect more losses.
    repairs_until: Mono,
    /// When our last outage began or was noticed, in milliseconds since 1970.
    pub(crate) outage_ms: u64,
    /// A member has recently vanished without a goodbye, and may return for our broadcasts.
    pub(crate) expects_return: bool,
    /// The authors that have vanished without a crash while we lacked some of their messages.
    frozen: Vec<PeerId>,
    /// The length of the member list, which includes us.
    pub(crate) listed: usize,
    /// The room is known to have no other member.
    pub(crate) is_alone: bool,
    /// We have said goodbye, and these links have not confirmed that yet.
    is_leaving: bool,
    pub(crate) unanswered: Vec<LinkId>,
    pub(crate) counters: Counters,
    out: Vec<Output>,
}

impl Broadcast {
    /// Creates the state of a member that started at `started_ms`, in milliseconds since 1970.
    /// `rate` limits each author's messages, and `history` says how far before the start the
    /// application wants messages.
    ///
    /// We accept twice `rate` from other authors, so that jitter and clock drift do not make us
    /// refuse an author that keeps to the limit.
    #[must_use]
    pub fn new(started_ms: u64, rate: Rate, history: Duration) -> Self {
        Self {
            logs: Logs::new(started_ms, history),
            timers: BinaryHeap::new(),
            outlets: Map::default(),
            last_turn: Mono::ZERO,
            seen: ExpiringMap::new(MAX_SEEN_IDS, AUTHOR_TTL),
            authors: Authors::new(Rate::new(rate.per_second * 2.0, rate.burst * 2.0)),
            inbox: Inbox::default(),
            publisher: Publisher::new(rate),
            traffic: Traffic::default(),
            tree: Tree::new(),
            large: LargeMessages::default(),
            handover: Handover::default(),
            heir: None,
            asks: TokenBucket::full(Mono::ZERO, ASK_RATE),
            first_link: None,
            pushed_at: Mono::ZERO,
            congested_until: Mono::ZERO,
            relinks_until: Mono::ZERO,
            woke_until: Mono::ZERO,
            repairs_until: Mono::ZERO,
            outage_ms: 0,
            expects_return: false,
            frozen: Vec::new(),
            listed: 0,
            is_alone: false,
            is_leaving: false,
            unanswered: Vec::new(),
            counters: Counters::default(),
            out: Vec::new(),
        }
    }

    /// Handles an input. Call [`take_outputs`](Self::take_outputs) afterwards.
    pub fn handle(&mut self, clocks: Now, neighbors: &Neighbors, input: Input) {
        let now = clocks.mono;
        let is_leaving = matches!(input, Input::Leave);
        match input {
            Input::Gossip(arrival) => self.on_gossip(clocks, neighbors, arrival),
            Input::Refused(headline, refusal) => {
                self.on_refused(clocks, neighbors, &headline, refusal)
            }
            Input::Chunk(link, chunk) => self.on_chunk(clocks, neighbors, link, chunk),
            Input::Publish { message, chunks } => self.publish(clocks, neighbors, message, chunks),
            Input::PassOn(Arrival { link, way, message }) => {
                self.push(now, neighbors, &message, way, Some(link), false);
            }
            Input::Positions(link, frame) => self.on_positions(clocks, neighbors, link, &frame),
            Input::Want(link, want) => self.on_want(clocks, neighbors, link, &want),
            Input::ChunkRequest(link, request) => {
                self.on_chunk_request(clocks, neighbors, link, &request)
            }
            Input::NoChunks(link, id) => self.large.on_refusal(now, neighbors, link, &id),
            Input::Tree(link, place) => {
                let has_lost = self.tree.on_place(clocks, neighbors, link, place);
                self.advance_tree(now, neighbors, has_lost);
            }
            Input::Answered(link, token) => {
                self.unanswered
                    .retain(|other| *other != link || token != GOODBYE_TOKEN);
                if self.tree.on_round_trip(now, neighbors, link) {
                    self.advance_tree(now, neighbors, false);
                }
            }
            Input::LinkUp(link) => self.add_link(clocks, neighbors, link),
            Input::LinkLeaving { link, is_replaced } => {
                self.tree.remove_link(now, neighbors, link, is_replaced);
                self.advance_tree(now, neighbors, false);
            }
            Input::LinkGone(link) => self.forget_link(clocks, neighbors, link),
            Input::Woke => self.on_wake(now, neighbors),
            Input::Leave => self.tell_due(clocks, now + Duration::from_secs(60)),
            Input::Timeout => self.on_timeout(clocks, neighbors),
        }
        self.reveal_if_needed(now);
        self.tidy(clocks, is_leaving);
        self.run_timers(clocks, neighbors, None);
    }

    fn on_timeout(&mut self, clocks: Now, neighbors: &Neighbors) {
        let now = clocks.mono;
        self.flush(clocks, neighbors);
        if self.tree.deadline().is_some_and(|due| due <= now) {
            self.advance_tree(now, neighbors, false);
        }
        let next_review = self.timers.peek().map(|Reverse((due, _))| *due);
        for due in self.positions_deadline().into_iter().chain(next_review) {
            // A sleep is no sign of overload.
            if due <= now && now >= self.woke_until {
                self.traffic.note_timer(now, due);
            }
        }
        self.run_timers(clocks, neighbors, Some(now));
        self.spare_trackers(now, neighbors);
        self.tell_due(clocks, now);
        if self.expects_links(now, neighbors) {
            self.large.await_links(now);
        }
        let is_current = |message: &Signed| self.logs.is_current(message);
        (self.large).on_timeout(now, neighbors, &is_current, self.is_alone, &mut self.out);
    }

    /// Skips the large messages that were lost, and brings the logs and the inbox within their
    /// limits. With `is_leaving`, the application gets everything that can still be delivered.
    fn tidy(&mut self, clocks: Now, is_leaving: bool) {
        let now = clocks.mono;
        for message in std::mem::take(&mut self.large.lost) {
            add(&mut self.counters.lost, 1);
            self.skip(now, &message);
        }
        while let Some(id) = self.logs.make_room(clocks)
            && let Some(log) = self.logs.get_mut(id)
        {
            match log.behind_gap() {
                Some(_) => self.give_up(clocks, id),
                None => log.trim(|_, _| true),
            }
        }
        self.inbox
            .end_merge(if is_leaving { Mono::MAX } else { now }, &mut self.out);
        while let Some((id, first)) = self.inbox.obstacle(is_leaving) {
            match self
                .logs
                .get(id)
                .is_some_and(|log| !log.has_predecessor_of(&first) && log.behind_gap().is_some())
            {
                true => self.give_up(clocks, id),
                false => self.skip(now, &first),
            }
        }
    }

    fn on_chunk_request(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        request: &ChunkRequest,
    ) {
        let now = clocks.mono;
        let served = self.large.on_request(now, link, request, &mut self.out);
        add(&mut self.counters.forwarded, served.forwarded);
        add(&mut self.counters.rejected, served.rejected);
        if request.indices.is_empty()
            && let Some(witness) = witness(clocks, neighbors, link)
        {
            self.handover
                .on_witness(now, witness, None, &|message| message.id == request.message);
        }
        if served.done {
            // The message may be evictable now, which would free memory for one that waits.
            self.flush(clocks, neighbors);
            self.large.start_queued(now, neighbors, &mut self.out);
        }
        // Serving a piece is progress for a message whose confirmation we wait for: our own, or one
        // that we hand over for an author that has left.
        let is_handed_over = || {
            self.handover
                .received()
                .any(|received| received.0 == request.message)
        };
        if served.ours || (served.forwarded > 0 && is_handed_over()) {
            self.handover.note_piece(now);
        }
    }

    fn count_hearsay(&mut self) {
        for (link, outlet) in self.outlets.iter_mut() {
            let logs = self.logs.by_id.values();
            outlet.hearsay = logs.filter(|log| log.named_by == Some(*link)).count();
        }
    }

    fn expire_logs(&mut self, now: Now) {
        self.logs.expire(now);
        self.count_hearsay();
    }

    pub(crate) fn expire(&mut self, now: Now) {
        self.seen.expire(now.mono);
        self.authors.expire(now.mono);
        self.handover.expire(now.mono);
        self.expire_logs(now);
    }

    /// Asserts that all tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.outlets.keys()), "links of positions");
        self.seen.check("ids that were here");
        self.authors.check(neighbors);
        self.logs.check();
        self.inbox.check();
        self.tree.check(neighbors);
        self.large.check();
        self.handover.check();
    }

    /// Returns the outputs since the last call, in order.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        let is_delivery = |output: &&Output| matches!(output, Output::Deliver(_));
        add(
            &mut self.counters.delivered,
            self.out.iter().filter(is_delivery).count() as u64,
        );
        std::mem::take(&mut self.out)
    }

    fn positions_deadline(&self) -> Option<Mono> {
        self.outlets.values().filter_map(|outlet| outlet.due).min()
    }

    /// When [`Input::Timeout`] is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.publisher.deadline(),
            self.tree.deadline(),
            self.positions_deadline(),
            self.timers.peek().map(|Reverse((due, _))| *due),
            self.inbox.deadline(),
            self.large.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Removes a message from its log, so that neighbours can no longer fetch it.
    pub(crate) fn discard(&mut self, message: &Signed) {
        if let Some(log) = message.log.and_then(|id| self.logs.get_mut(id)) {
            log.remove(message.sequence);
        }
    }

    /// Whether we would push this message to any neighbour if we accepted it.
    pub(crate) fn would_relay(&self, now: Mono, neighbors: &Neighbors, arrival: &Arrival) -> bool {
        !(self.receivers(
            now,
            neighbors,
            &arrival.message,
            arrival.way.cost,
            Some(arrival.link),
            false,
        ))
        .is_empty()
    }

    /// Whether the link that brought this message should be probed early if it then falls silent.
    ///
    /// That is not the case in a quiet room that is too large to flood. There, most links fall
    /// silent after each message, and positions reveal what a failed link has lost.
    pub(crate) fn warrants_early_probe(&self, now: Mono, message: &Signed) -> bool {
        message.log.is_some() && (self.traffic.may_flood(now) || self.traffic.is_busy(now))
    }

    /// The queueing delay of incoming broadcasts, if they leave this peer short of CPU time.
    pub(crate) fn overload(&self, now: Mono) -> Option<Duration> {
        (self.traffic.is_overloaded(now)).then(|| Duration::from_secs_f32(self.traffic.queueing_s))
    }
}
