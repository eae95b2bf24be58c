//! Decides which accepted broadcasts the application gets, and in which order.
//!
//! Messages take different paths and are sometimes lost and pulled, so they arrive out of order.
//! This module restores each author's order, without letting a lost message block the later ones
//! for long. It also drops messages that are older than the history that the application asked for.
//!
//! An author's clock may be wrong, so this module also estimates the offset of each author's clock
//! before it judges the age of a message (see `run`).
//!
//! # Terms
//!
//! - A *run* is the sequence of messages that one author sends in one [`Lane`] between two
//!   restarts. Each channel is a lane, and plain broadcasts form another. Each run has its own
//!   order.
//! - An *ordered* message refers to its predecessor in the run (its [`Place`]). A `latest` message
//!   has a key instead, and supersedes earlier messages with that key.
//! - A run has a *gap* while a predecessor is missing. The messages behind the gap are *held*.
//! - A message is *late* if it is delivered after a later ordered message of its run.
//! - An *extension* is a broadcast of a library feature. It is delivered only if its kind was
//!   registered with `listen`.
//!
//! # Example: message 2 is lost
//!
//! ```text
//!   0 ms   1 and 3 arrive    Deliver 1, and hold 3.
//! 300 ms   2 is missing      Send MISSED to the neighbour that brought 3. It announces 2, and we pull it.
//! 400 ms   2 arrives         Deliver 2 and 3.
//! ```
//!
//! If no part of message 2 arrives for [`GAP_TIMEOUT`], or too much is held, message 3 is delivered
//! without it. If message 2 arrives after that, it is delivered as late. If it is so old that it
//! cannot still be in flight, the application is told that it has missed a message.
//!
//! # Invariants
//!
//! - Only ordered messages are held.
//! - A `latest` message is never delivered after a newer one with its key.
//! - Nothing here affects which messages are forwarded.

mod run;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::{Lane, Place};
use easypeers_proto::wire::frame::{Clock, Missed};
use easypeers_proto::{MessageId, PeerId};

use super::Output;
use super::authors::{AUTHOR_TTL, MAX_AUTHORS};
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::Signed;
use crate::neighbors::{Neighbors, difference};
use crate::rate::{Rate, TokenBucket};
use crate::time::{Mono, Now};
pub(super) use run::Cutoffs;
use run::{MAX_ASSUMED_LATENCY_MS, Run};

/// How long held messages wait for a predecessor of which no part arrives.
const GAP_TIMEOUT: Duration = Duration::from_secs(2);

/// On slow links, the timeout of a gap is this many round trips instead. Requesting a missing
/// message takes two round trips.
const ROUND_TRIPS_PER_GAP: u32 = 4;

/// After this peer was disconnected, the timeout of a gap starts only this much later, because its
/// links may have to be replaced first.
const RELINK_TIME: Duration = Duration::from_secs(3);

/// The longest timeout of a gap. A neighbour could answer probes late on purpose.
const MAX_GAP_TIMEOUT: Duration = Duration::from_secs(10);

/// A skipped message that is older than this is lost, and not merely late.
const MAX_LATE_AGE_MS: u64 = 5000;

/// The timeout of a gap just after we joined. It is shorter, because the predecessor may have
/// passed before our link was up.
const JOIN_GAP_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a gap lasts before we send MISSED. It often closes by itself, because small messages
/// overtake bigger ones.
const GAP_REQUEST_DELAY: Duration = Duration::from_millis(300);

/// If a gap lasts this long, we ask its author too. The first neighbour may lack the message as
/// well.
const SECOND_GAP_REQUEST_DELAY: Duration = Duration::from_secs(1);

/// The rate of MISSED frames. They use at most a fifth of a link's rate limit, however many gaps
/// authors invent.
const GAP_REQUEST_RATE: Rate = Rate::new(5.0, 32.0);

/// The most bytes that are held: enough for the largest message and small ones behind it. Beyond
/// that, the gap that holds the most bytes is skipped.
const MAX_HELD_BYTES: usize = 20 << 20;

/// The bytes of bookkeeping that are counted for each held message.
const HELD_OVERHEAD_BYTES: usize = 256;

/// The most runs with a gap. Beyond that, the gap that holds the most bytes is skipped.
const MAX_GAPS: usize = 256;

/// The most ids that [`Order::is_late`] remembers. Each input adds at most one.
const MAX_LATE_IDS: u32 = 1024;

/// How many CLOCK frames are remembered, and for how long. A neighbour sends one just before a
/// message that we have pulled, to tell us the time on the author's clock.
const MAX_REPORTED_CLOCKS: u32 = 256;
const REPORTED_CLOCK_TTL: Duration = Duration::from_secs(60);

/// An author's peer address and epoch, and one of its lanes.
type RunId = (PeerId, u64, Lane);

/// A record of what the application has been given, so that it does not get the same messages again
/// after rejoining the room.
#[derive(Debug, Clone, Default)]
pub struct Delivered(Vec<(RunId, u64)>);

/// A message that is ready for the application. If it is large, all its pieces have arrived.
#[derive(Debug)]
pub(super) struct Complete {
    pub(super) message: Arc<Signed>,
    pub(super) hops: u8,
    /// The content, if the message is a manifest.
    pub(super) data: Option<Vec<u8>>,
}

impl Complete {
    fn size(&self) -> usize {
        let data = self.data.as_ref().map_or(0, Vec::len);
        (self.message.bytes.len().saturating_add(data)).saturating_add(HELD_OVERHEAD_BYTES)
    }
}

/// A MISSED frame that is due.
#[derive(Debug)]
pub(super) struct GapRequest {
    pub(super) frame: Missed,
    /// The first message behind the gap.
    pub(super) waiting: MessageId,
    /// This is the second request for the gap, which goes to the author.
    pub(super) is_repeated: bool,
}

/// The messages of one run that wait for a predecessor.
#[derive(Debug)]
struct Gap {
    /// The messages and their arrival times, by sequence number.
    held: BTreeMap<u64, (Mono, Complete)>,
    bytes: usize,
    /// When the gap opened, or when a missing message last made progress.
    since: Mono,
    /// We have just joined, and have seen nothing of the missing message.
    is_after_join: bool,
    /// How many MISSED frames have been due since `since`.
    requests: u8,
    timeout: Duration,
}

impl Gap {
    /// When the gap is skipped.
    fn end(&self) -> Mono {
        self.since
            + if self.is_after_join {
                JOIN_GAP_TIMEOUT
            } else {
                self.timeout
            }
    }

    /// When the next MISSED frame is due or, after the last one, when the gap is skipped.
    fn due(&self) -> Mono {
        match (self.requests, self.is_after_join) {
            (0, true) => self.since,
            (0, false) => self.since + GAP_REQUEST_DELAY,
            (1, false) => self.since + SECOND_GAP_REQUEST_DELAY,
            _ => self.end(),
        }
    }

    /// The held message with the lowest sequence number.
    fn head(&self) -> Option<&Signed> {
        let (_, (_, complete)) = self.held.first_key_value()?;
        Some(&complete.message)
    }

    /// Restarts the timeout if the message with this sequence number precedes the held ones.
    /// Returns whether it does.
    fn note_progress(&mut self, now: Mono, sequence: u64) -> bool {
        let is_awaited = self.head().is_some_and(|head| sequence < head.sequence);
        if is_awaited {
            self.since = now;
            self.is_after_join = false;
        }
        is_awaited
    }

    fn pop(&mut self) -> Option<Complete> {
        let (_, (_, complete)) = self.held.pop_first()?;
        self.bytes = self.bytes.saturating_sub(complete.size());
        Some(complete)
    }
}

/// The reorder buffer between accepted broadcasts and the application.
#[derive(Debug)]
pub(super) struct Order {
    /// When we started, in milliseconds since 1970.
    started_ms: u64,
    /// How far before our start the application wants messages.
    history: Duration,
    runs: ExpiringMap<RunId, Run>,
    gaps: Map<RunId, Gap>,
    /// The earliest deadline of any gap.
    due: Option<Mono>,
    /// When we got our first link.
    joined: Option<Mono>,
    /// The timeout of new gaps.
    gap_timeout: Duration,
    /// When the time for replacing dead links ends.
    relinked_at: Mono,
    /// How many gaps were skipped for good since the application was last told.
    missed: u64,
    requests: TokenBucket,
    /// The ids of the messages that were delivered late.
    late: ExpiringMap<MessageId, ()>,
    /// How far the clocks of authors are ahead of ours, according to the neighbours.
    reported_clocks: ExpiringMap<PeerId, i64>,
    delivered: u64,
}

fn run_of(message: &Signed) -> RunId {
    (message.origin, message.epoch, message.lane)
}

impl Order {
    pub(super) fn new(started_ms: u64, history: Duration) -> Self {
        Self {
            started_ms,
            history,
            runs: ExpiringMap::new(MAX_AUTHORS, AUTHOR_TTL),
            gaps: Map::default(),
            due: None,
            joined: None,
            gap_timeout: GAP_TIMEOUT,
            relinked_at: Mono::ZERO,
            missed: 0,
            requests: TokenBucket::full(Mono::ZERO, GAP_REQUEST_RATE),
            late: ExpiringMap::new(MAX_LATE_IDS, AUTHOR_TTL),
            reported_clocks: ExpiringMap::new(MAX_REPORTED_CLOCKS, REPORTED_CLOCK_TTL),
            delivered: 0,
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        self.runs.check("authors of the application");
        assert!(self.gaps.len() <= MAX_GAPS, "authors that are held");
        assert!(self.bytes() <= MAX_HELD_BYTES, "bytes that are held");
        assert!(self.gaps.values().all(|gap| !gap.held.is_empty()));
        assert_eq!(self.due, self.gaps.values().map(Gap::due).min());
    }

    pub(super) const fn deadline(&self) -> Option<Mono> {
        self.due
    }

    /// The number of messages delivered to the application.
    pub(super) const fn count(&self) -> u64 {
        self.delivered
    }

    pub(super) fn is_late(&self, id: &MessageId) -> bool {
        self.late.contains(id)
    }

    pub(super) fn expire(&mut self, now: Mono) {
        let is_speaking = |run: &Run| now.saturating_sub(run.heard.into()) < AUTHOR_TTL;
        self.runs.expire_unless(now, is_speaking);
        self.late.expire(now);
        self.reported_clocks.expire(now);
    }

    /// Delivers everything that is held.
    pub(super) fn release_all(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(id) = self.first_overdue(Mono::MAX) {
            self.release(now, id, true, out);
        }
    }

    /// Notes that a link has come up while we had no other. Returns whether it is our very first
    /// link.
    pub(super) fn on_only_link(&mut self, now: Mono) -> bool {
        let is_first = self.joined.is_none();
        self.joined.get_or_insert(now);
        is_first
    }

    /// Restarts the timeout of every gap, because no message could arrive while this peer was
    /// disconnected.
    pub(super) fn restart_gaps(&mut self, now: Mono) {
        self.relinked_at = now + RELINK_TIME;
        for gap in self.gaps.values_mut() {
            gap.since = now;
            gap.timeout = self.gap_timeout + RELINK_TIME;
            gap.requests = 0;
        }
        self.update_deadline();
    }

    /// Adapts the timeout of gaps to the round trip of our slowest link. The timeout of an open gap
    /// can only grow.
    pub(super) fn set_round_trip(&mut self, round_trip: Duration) {
        self.gap_timeout = (round_trip * ROUND_TRIPS_PER_GAP).clamp(GAP_TIMEOUT, MAX_GAP_TIMEOUT);
        for gap in self.gaps.values_mut() {
            gap.timeout = gap.timeout.max(self.gap_timeout);
        }
        self.update_deadline();
    }

    pub(super) const fn take_missed(&mut self) -> u64 {
        std::mem::replace(&mut self.missed, 0)
    }

    /// Records what has been delivered. Our own messages are included, because they would come back
    /// as history if we rejoined under another peer address.
    pub(super) fn delivered(&self, me: PeerId) -> Delivered {
        let runs = self.runs.iter().map(|(id, run)| (*id, run.highest));
        Delivered(
            runs.chain([((me, self.started_ms, Lane::PLAIN), u64::MAX)])
                .collect(),
        )
    }

    /// Takes over the record of an earlier stay in the room, so that those messages are not
    /// delivered again.
    pub(super) fn resume(&mut self, now: Mono, delivered: &Delivered) {
        for (id, highest) in &delivered.0 {
            self.runs.insert(now, *id, Run::resumed(now, *highest));
        }
    }

    fn cutoffs(&self, now: Now) -> Cutoffs {
        Cutoffs::new(now, self.started_ms, self.history)
    }

    fn bytes(&self) -> usize {
        self.gaps.values().map(|gap| gap.bytes).sum()
    }

    /// Records the time on an author's clock, as a neighbour has reported it in a CLOCK frame.
    pub(super) fn on_clock(&mut self, now: Now, clock: Clock) {
        // Offsets into the future are ignored. A neighbour could otherwise claim that an author's
        // clock is ahead, and make us drop that author's messages as too old.
        let ahead_ms = difference(clock.time_ms, now.wall_ms).min(0);
        self.reported_clocks
            .insert(now.mono, clock.author, ahead_ms);
    }

    /// Builds a CLOCK frame with the current time of a message's author, if that time is notably
    /// behind `their_ms`, the time of the neighbour that pulls the message.
    pub(super) fn clock_if_slow(&self, now: Now, message: &Signed, their_ms: u64) -> Option<Clock> {
        let ahead_ms = self.runs.get(&run_of(message))?.ahead_ms();
        let time_ms = now.wall_ms.saturating_add_signed(ahead_ms);
        (difference(their_ms, time_ms) > MAX_ASSUMED_LATENCY_MS)
            .then(|| Clock::new(message.origin, time_ms))
    }

    /// Decides whether the application wants a newly accepted message or manifest. `is_pushed` says
    /// that it is live traffic, so that its timestamp shows the author's current time.
    pub(super) fn on_accepted(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        message: &Signed,
        is_pushed: bool,
        out: &mut Vec<Output>,
    ) {
        if matches!(message.kind, Kind::Beacon | Kind::Lookup) {
            return;
        }
        let (id, cutoffs) = (run_of(message), self.cutoffs(now));
        if !self.runs.contains(&id) {
            self.expire(now.mono);
            self.runs.insert(now.mono, id, Run::new(now.mono));
        }
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        let link = neighbors.link_to(message.origin);
        let told_ms = link.and_then(|link| neighbors.wall_ms_at(now, link));
        let ahead = |time_ms| difference(time_ms, now.wall_ms);
        // If the author is our neighbour, it reports its time directly. That keeps a replayed
        // message from passing as new.
        let seen_ms = is_pushed.then_some(message.time_ms);
        run.note_clock(told_ms.map(ahead), seen_ms.map(ahead));
        // If we know an author only from pulled messages, we assume the clock that a neighbour has
        // reported for it, or else the clock of most of our neighbours.
        let reported_ms = self.reported_clocks.get(&message.origin).copied();
        run.assume_clock(|| {
            reported_ms.unwrap_or_else(|| neighbors.clock_offset().saturating_neg().min(0))
        });
        if run.admit(cutoffs, message, is_pushed) {
            return self.on_progress(now.mono, message);
        }
        // The application does not want this message, so later messages need not wait for it.
        run.heard = now.mono.into();
        run.last = run.last.max(message.sequence);
        self.release(now, id, false, out);
    }

    /// Records that a message or one of its pieces has arrived, which restarts the timeout of a gap
    /// that waits for it.
    pub(super) fn on_progress(&mut self, now: Mono, message: &Signed) {
        let id = run_of(message);
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        run.heard = now.into();
        if let Some(gap) = self.gaps.get_mut(&id)
            && message.is_ordered()
            && message.sequence > run.last
            && gap.note_progress(now, message.sequence)
        {
            self.update_deadline();
        }
    }

    /// Delivers or holds a complete message. It is dropped unless
    /// [`on_accepted`](Self::on_accepted) found it wanted.
    pub(super) fn on_complete(&mut self, now: Now, complete: Complete, out: &mut Vec<Output>) {
        let (id, sequence) = (run_of(&complete.message), complete.message.sequence);
        let cutoffs = self.cutoffs(now);
        let Some(run) = self.runs.get_mut(&id).filter(|run| run.wants(sequence)) else {
            return;
        };
        let missing = run.missing_before(cutoffs, &complete.message);
        match complete.message.place {
            Some(Place::Latest(key)) if !run.is_newest(key, sequence) => {}
            Some(Place::Ordered { .. })
                if sequence > run.last && (missing.is_some() || self.gaps.contains_key(&id)) =>
            {
                let is_after_join = now.mono < self.joined.unwrap_or_default() + GAP_TIMEOUT
                    && missing.is_some_and(|missing| !run.wants(missing));
                self.hold(now, complete, is_after_join, out);
            }
            _ => self.deliver(now.mono, complete, out),
        }
    }

    /// Holds an ordered message until its predecessors are delivered. If too much is held, the
    /// largest gaps are skipped.
    fn hold(&mut self, now: Now, complete: Complete, is_after_join: bool, out: &mut Vec<Output>) {
        let (id, sequence) = (run_of(&complete.message), complete.message.sequence);
        let new = || Gap {
            held: BTreeMap::new(),
            bytes: 0,
            since: now.mono,
            is_after_join,
            requests: 0,
            timeout: self.gap_timeout + self.relinked_at.saturating_sub(now.mono),
        };
        let Some(gap) = self.gaps.get_or_insert_with(id, new) else {
            return;
        };
        if gap.note_progress(now.mono, sequence) {
            gap.requests = 0;
        }
        // A hostile author can sign two manifests with one sequence number.
        if !gap.held.contains_key(&sequence) {
            gap.bytes = gap.bytes.saturating_add(complete.size());
            gap.held.insert(sequence, (now.mono, complete));
        }
        self.release(now, id, false, out);
        while (self.gaps.len() > MAX_GAPS || self.bytes() > MAX_HELD_BYTES)
            && let Some((largest, _)) = self.gaps.iter().max_by_key(|(_, gap)| gap.bytes)
        {
            self.release(now, *largest, true, out);
        }
    }

    /// Delivers a run's held messages up to the next missing one. With `give_up`, the first gap is
    /// skipped.
    fn release(&mut self, now: Now, id: RunId, give_up: bool, out: &mut Vec<Output>) {
        let Some(mut gap) = self.gaps.remove(&id) else {
            return;
        };
        let (cutoffs, mut skip) = (self.cutoffs(now), give_up);
        while let Some(head) = gap.head() {
            let run = self.runs.get(&id);
            let waits = run.is_some_and(|run| run.missing_before(cutoffs, head).is_some());
            if !std::mem::take(&mut skip) && waits {
                break;
            }
            let lost_before_ms = now.wall_ms.saturating_sub(MAX_LATE_AGE_MS);
            if waits && run.is_some_and(|run| run.has_lost_before(cutoffs, head, lost_before_ms)) {
                self.missed = self.missed.saturating_add(1);
            }
            if let Some(complete) = gap.pop() {
                gap.requests = 0;
                gap.is_after_join = false;
                self.deliver(now.mono, complete, out);
            }
        }
        // The next gap has been open since the messages behind it arrived, so it does not get a
        // whole new timeout.
        if give_up && let Some(arrived) = gap.held.values().map(|(at, _)| *at).min() {
            gap.since = gap.since.max(arrived);
        }
        if !gap.held.is_empty() {
            self.gaps.insert(id, gap);
        }
        self.update_deadline();
    }

    fn deliver(&mut self, now: Mono, complete: Complete, out: &mut Vec<Output>) {
        let Complete {
            message,
            hops,
            data,
        } = complete;
        if let Some(run) = self.runs.get_mut(&run_of(&message)) {
            run.highest = run.highest.max(message.sequence);
            if !matches!(message.place, Some(Place::Latest(_))) {
                if message.sequence < run.last {
                    self.late.insert(now, message.id, ());
                }
                run.last = run.last.max(message.sequence);
            }
        }
        self.delivered = self.delivered.saturating_add(1);
        out.push(match data {
            None => Output::Deliver { message, hops },
            Some(data) => Output::DeliverLarge {
                message,
                hops,
                data,
            },
        });
    }

    fn update_deadline(&mut self) {
        self.due = self.gaps.values().map(Gap::due).min();
    }

    /// Skips the gaps that have timed out. Returns the MISSED frames that are due.
    pub(super) fn on_timeout(&mut self, now: Now, out: &mut Vec<Output>) -> Vec<GapRequest> {
        let mut requests = Vec::new();
        if self.due.is_none_or(|due| due > now.mono) {
            return requests;
        }
        while let Some(id) = self.first_overdue(now.mono) {
            self.release(now, id, true, out);
        }
        let cutoffs = self.cutoffs(now);
        for (id, gap) in self.gaps.iter_mut() {
            if gap.due() > now.mono {
                continue;
            }
            gap.requests = gap.requests.saturating_add(1);
            if let (Some(run), Some(head)) = (self.runs.get(id), gap.head())
                && self.requests.take(now.mono, GAP_REQUEST_RATE)
            {
                let (between, from_ms) =
                    (run.last..head.sequence, run.waits_from_ms(cutoffs, head));
                requests.push(GapRequest {
                    frame: Missed::new(*id, between, from_ms),
                    waiting: head.id,
                    is_repeated: gap.requests > 1,
                });
            }
        }
        self.update_deadline();
        requests
    }

    fn first_overdue(&self, now: Mono) -> Option<RunId> {
        let mut gaps = self.gaps.iter();
        gaps.find(|(_, gap)| gap.end() <= now).map(|(id, _)| *id)
    }
}
