//! Keeps the list of a room's members, and the order in which they have entered.
//!
//! A member is linked to only a few others, its neighbours, and no server has the list. Yet every
//! member has to learn who joins, leaves or crashes. This module spreads those changes by gossip,
//! and sends nothing while nothing changes. It detects crashes with the suspicion mechanism of SWIM
//! (Das, Gupta and Motivala, 2002).
//!
//! # Terms
//!
//! - A [`Record`] is a member's signed description of itself. Its *incarnation* is a version
//!   number, and the highest one wins (`list`). A *goodbye* is a record which says that the member
//!   has left.
//! - A *report* says that a member's link broke unannounced. The member is then a *suspect*. It is
//!   removed as *lost* unless it *refutes* the report by signing a newer record (`incoming`).
//! - A *hint* is a tracker's claim that a member is gone. It shortens the time for a refutation
//!   (`hints`). That time is also shorter for a host that has set its own timeout (`host_timeout`).
//! - In a *roll call*, every member has to *answer*. This finds members that vanished together with
//!   all their neighbours, so that nobody reported them (`roll_call`, and `exodus` for a faster
//!   special case).
//! - *News* is what each member forwards to its neighbours: new records, reports, roll calls and
//!   answers. It is queued for each link (`link`) and sent in batches (`batches`).
//! - A *digest* ([`Roster`]) is the length and the hash of a list. If the digests of two neighbours
//!   differ, one sends an *index* of its records, and the other's *reply* contains the records that
//!   are missing from that index (`compare`).
//! - A *newcomer* *enters* once it has the list, and is then *in* (`entering`). Its *rank* is its
//!   place in the order of entry. The crate's `election` decides when it enters, and who the host
//!   is.
//! - A record may carry a *proof* of the right to write (`writers`), and a *pass* that names a user
//!   (`users`).
//!
//! # Example: a link breaks
//!
//! ```text
//! A ----- B
//! |       x
//! D ----- C
//! ```
//!
//! 1. B loses its link to C, and reports C's current incarnation. The report travels through A to
//!    D. All three now treat C as a suspect, but still list it.
//! 2. If C is alive, it gets the report from D and signs a newer record, which travels back to B. C
//!    has also reported B, which refutes that in the same way. No application sees anybody leave.
//! 3. If C has crashed, no record arrives. After five seconds, A, B and D each emit
//!    [`Output::Leave`]. They then hold a roll call, in case C was their only path to other
//!    members.
//!
//! # Usage
//!
//! [`Members`] does no I/O, and runs next to the [`Mesh`](crate::mesh::Mesh). In each turn of its
//! event loop, the driver passes frames to [`Members::on_frame`], calls [`Members::advance`], and
//! drains [`Members::poll_output`]. These methods convert real time to the time of a private clock
//! (`clock`), which runs slower while the room is overloaded, so all timeouts grow with the load.

mod batches;
mod clock;
mod compare;
mod entering;
mod exodus;
mod former;
mod hints;
mod host_timeout;
mod incoming;
mod link;
mod list;
mod roll_call;
#[cfg(test)]
mod tests;
mod users;
mod writers;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::Pass;
use easypeers_proto::crypto::record::{Claims, Record, Run, Seniority};
use easypeers_proto::crypto::{Identity, Signature};
use easypeers_proto::wire::frame::{Frame, Present, Report, Roster};
use easypeers_proto::{InfoHash, PeerId};

use crate::election::rank;
use crate::liveness::Status;
use crate::map::Map;
use crate::mesh::{LinkId, Neighbor};
use crate::passes::Passes;
use crate::reasons::LeaveReason;
use crate::stretch::Stretch;
use crate::time::{Mono, Now};
use batches::Batches;
use clock::Clock;
use entering::Entering;
use exodus::Exodus;
use link::{Link, send_members};
use list::{Entry, List};
use roll_call::RollCall;

/// The minimum time between two records that we sign to change our profile or to refute a report.
const MIN_SIGN_INTERVAL: Duration = Duration::from_millis(250);

/// If at most one member in this many misses a roll call, the silent members are reported. If more
/// miss it, the room is probably partitioned, and reports would not reach them.
const MEMBERS_PER_REPORTED_SILENCE: usize = 8;

/// If at most one member in this many has answered a running roll call, this peer has probably been
/// cut off from the others.
const MEMBERS_PER_ANSWER_WHEN_CUT_OFF: usize = 4;

/// A frame to send or an event to handle, from [`Members::poll_output`].
#[derive(Debug)]
pub enum Output {
    /// Send a frame along a link.
    Send(LinkId, Frame),
    /// A member was added to the list.
    Join(Arc<Record>),
    /// A member's name, profile, user or right to write has changed.
    Update(Arc<Record>),
    /// A member was removed from the list. This is the last record with which it was listed.
    Leave(Arc<Record>),
    /// A member has signed its goodbye. It need not have been on the list.
    Goodbye(PeerId),
    /// This neighbour sent a record with a forged signature, proof or pass.
    BrokenRule(LinkId),
    /// A record was dropped, because its pass has expired or its user was removed.
    VoidPass,
    /// A neighbour has sent the record of a former member.
    Former,
    /// The last link to a member has broken without a goodbye, and no tracker has said that the
    /// member is gone.
    LinkBroken,
    /// A neighbour says that it has removed this peer as crashed.
    TakenForCrashed,
    /// A member has become a suspect. The report about it has not been forwarded yet.
    Suspected(PeerId),
    /// A report about this peer has arrived.
    Reported,
    /// A link has come up to a member.
    Linked(LinkId),
}

type Outputs = VecDeque<Output>;

/// The first bytes of a peer address, which identify a member in a roll call.
fn prefix(address: PeerId) -> [u8; 4] {
    let [a, b, c, d, ..] = *address.as_bytes();
    [a, b, c, d]
}

/// One peer's list of the other members.
#[derive(Debug)]
pub struct Members {
    pub(crate) former: former::Former,
    /// How our run ends, for our goodbye. Its epoch is not used.
    pub(crate) ending: Run,
    identity: Arc<Identity>,
    topic: InfoHash,
    /// Our latest record.
    own: Arc<Record>,
    /// The room's edit key or view key, if it has one. Either can verify the proofs of writers.
    key: Option<Arc<Key>>,
    /// Our proof that we hold the edit key, which goes into each of our records.
    proof: Option<Signature>,
    /// Verifies the passes of other members, if the room requires passes.
    pub(crate) passes: Option<Box<Passes>>,
    /// Our own pass, which goes into each of our records.
    pass: Option<Arc<Pass>>,
    /// Whether we may become the host.
    pub(crate) can_host: bool,
    /// When we last entered the room. See [`Seniority`].
    entered_ms: u64,
    /// Our name and profile, which may be newer than `own`.
    name: String,
    profile: String,
    /// If this is set, we have to sign a new record whose incarnation is higher than this one.
    outdated: Option<u64>,
    may_sign_at: Mono,
    list: List,
    is_partial: bool,
    /// [`Self::forget_others`] has removed members without reporting them. The first link that
    /// comes up after we had none then starts a roll call.
    has_forgotten: bool,
    links: Map<LinkId, Link>,
    clock: Clock,
    stretch: Stretch,
    batches: Batches,
    may_send_index_at: Mono,
    /// Our digest as of the last [`Self::advance`], and when it last changed.
    last_digest: (Roster, Mono),
    /// The earliest time at which a changed digest is sent to the neighbours.
    send_digest_at: Option<Mono>,
    roll_call: RollCall,
    /// How many members have answered the running roll call, including this peer, if its interim
    /// count has found only a few.
    minority: Option<usize>,
    exodus: Exodus,
    entering: Entering,
    out: Outputs,
}

impl Members {
    /// Creates an empty list. `name` and `profile` are ours, and must be within the limits of a
    /// [`Record`].
    #[must_use]
    pub fn new(
        now: Now,
        epoch: u64,
        identity: Arc<Identity>,
        topic: InfoHash,
        name: &str,
        profile: &str,
    ) -> Self {
        Self {
            // Starting from the wall clock makes this record newer than the records that
            // the same identity signed before a restart.
            own: Record::sign(
                &identity,
                &topic,
                Claims {
                    run: Run {
                        epoch,
                        ..Run::default()
                    },
                    ..Claims::new(now.wall_ms, Some((name, profile)))
                },
            )
            .into(),
            identity,
            topic,
            key: None,
            proof: None,
            passes: None,
            pass: None,
            can_host: true,
            entered_ms: 0,
            name: name.to_owned(),
            profile: profile.to_owned(),
            outdated: None,
            may_sign_at: Mono::ZERO,
            former: former::Former::default(),
            ending: Run::default(),
            list: List::default(),
            is_partial: false,
            has_forgotten: false,
            links: Map::default(),
            clock: Clock::default(),
            stretch: Stretch::default(),
            batches: Batches::default(),
            may_send_index_at: Mono::ZERO,
            last_digest: (Roster::default(), Mono::ZERO),
            send_digest_at: None,
            roll_call: RollCall::default(),
            minority: None,
            exodus: Exodus::default(),
            entering: Entering::default(),
            out: Outputs::new(),
        }
    }

    /// Changes our name and profile.
    pub fn set_profile(&mut self, name: &str, profile: &str) {
        self.name = name.to_owned();
        self.profile = profile.to_owned();
        self.supersede(self.own.incarnation());
    }

    /// Schedules a new record of ours, with an incarnation above this one.
    fn supersede(&mut self, incarnation: u64) {
        self.outdated = self.outdated.max(Some(incarnation));
    }

    /// The other members, in the order of their addresses.
    pub fn list(&self) -> impl Iterator<Item = &Arc<Record>> {
        self.list.listed().map(|entry| &entry.record)
    }

    /// The record of a member on the list.
    #[must_use]
    pub fn get(&self, address: PeerId) -> Option<&Arc<Record>> {
        let entry = self.list.get(address).filter(|entry| entry.is_listed());
        entry.map(|entry| &entry.record)
    }

    /// Whether this member has said goodbye or was lost, within the last minute.
    #[must_use]
    pub(crate) fn is_gone(&self, address: PeerId) -> bool {
        // A member that has linked to us again is back, even if its new record has not arrived yet.
        let is_back = |link: &Link| link.peer == address && !link.is_leaving;
        self.list
            .get(address)
            .is_some_and(|entry| !entry.is_listed())
            && !self.links.values().any(is_back)
    }

    /// Whether this member is not listed and we know of no goodbye from it.
    pub(crate) fn is_lost(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_none_or(|entry| !entry.is_listed() && !entry.record.has_left())
    }

    /// The run that this member's goodbye has ended.
    pub(crate) fn goodbye_of(&self, address: PeerId) -> Option<Run> {
        let record = &self.list.get(address)?.record;
        record.has_left().then(|| record.run())
    }

    /// Why a member has just left the list.
    pub(crate) fn why_gone(&self, address: PeerId) -> LeaveReason {
        match self.list.get(address) {
            // Only an expired or revoked pass removes a member without leaving a tombstone.
            None => LeaveReason::PassVoid,
            Some(entry) if entry.record.has_left() => LeaveReason::Goodbye,
            Some(entry) if entry.status() == Status::Absent && self.links.is_empty() => {
                LeaveReason::Unreachable
            }
            Some(entry) if entry.status() == Status::Absent => LeaveReason::Absent,
            Some(entry) if entry.life.is_hinted() => LeaveReason::Crashed,
            Some(entry) if entry.life.host_timeout.is_some() => LeaveReason::HostTimeout,
            Some(_) => LeaveReason::Silent,
        }
    }

    /// Whether this member has been reported, and has not refuted the report yet.
    pub(crate) fn suspects(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_some_and(|entry| entry.status() == Status::Suspect)
    }

    pub(crate) const fn suspect_count(&self) -> usize {
        self.list.suspects
    }

    /// Whether this peer has finished joining and has a rank.
    #[must_use]
    pub const fn is_in(&self) -> bool {
        self.entering.is_in
    }

    /// The member that entered the room first, among this peer and the members that can host.
    /// Returns `None` until this peer is in.
    #[cfg(test)]
    fn host(&self) -> Option<PeerId> {
        let first = self.candidates().fold(self.rank()?, Ord::min);
        Some(first.address)
    }

    /// Our own rank, once we are in.
    pub(crate) fn rank(&self) -> Option<rank::Rank> {
        rank::of(&self.own)
    }

    /// Whether the room has more members than the list can hold.
    #[must_use]
    pub const fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// The digest of the list, including this peer. Members whose lists agree have the same digest.
    #[must_use]
    pub fn digest(&self) -> Roster {
        let mut digest = self.list.digest;
        digest.count = digest.count.saturating_add(1);
        digest.hash ^= self.own.fingerprint();
        digest
    }

    /// Notes that either side is closing this link on purpose, so the neighbour is not reported
    /// when it closes.
    pub fn on_goodbye(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.is_leaving = true;
        }
    }

    /// Handles a neighbour's MEMBERS, ROSTER, INDEX or PRESENT frame. `verify` checks the signature
    /// of a record.
    pub fn on_frame(
        &mut self,
        now: Mono,
        from: Neighbor,
        frame: Frame,
        verify: impl Fn(&Record) -> bool,
    ) {
        let now = self.clock.read(now);
        self.add_link(now, from);
        match frame {
            Frame::Members(frame) => self.on_members(now, from.link, frame, verify),
            Frame::Roster(theirs) => {
                // The list is complete again once it has room and agrees with a neighbour's.
                self.is_partial &= self.list.is_full() || theirs != self.digest();
                if let Some(link) = self.links.get_mut(&from.link) {
                    link.roster = Some((theirs, now));
                }
            }
            Frame::Index(index) => self.on_index(from.link, index),
            Frame::Present(present) => self.on_present(now, from.link, &present),
            _ => {}
        }
    }

    /// Makes a member a suspect, and forwards the report if it is new. `from` is `None` for our own
    /// reports.
    fn report(&mut self, now: Mono, from: Option<LinkId>, address: PeerId, incarnation: u64) {
        if self.list.suspect(now, address, incarnation) {
            self.out.push_back(Output::Suspected(address));
            self.forward_host_timeout(from, address);
            self.batches.is_urgent = true;
            let report = self.get(address).map(|record| Report::about(record));
            self.queue_news(from, |link| link.lost.extend(report));
        }
    }

    /// Calls `add` for every link except the one that the news came `from`.
    fn queue_news(&mut self, from: Option<LinkId>, add: impl Fn(&mut Link)) {
        let others = self.links.iter_mut().filter(|(id, _)| Some(**id) != from);
        others.for_each(|(_, link)| add(link));
    }

    /// Handles a PRESENT frame, which carries a roll call, answers to one, or both.
    fn on_present(&mut self, now: Mono, from: LinkId, present: &Present) {
        if present.is_call {
            self.join_roll_call(now, Some(from));
        }
        for prefix in &present.prefixes {
            self.note_present(now, Some(from), *prefix);
        }
    }

    /// Notes that this peer has just woken from a sleep.
    pub(crate) fn on_wake(&mut self, now: Mono) {
        self.roll_call.on_wake(self.clock.read(now));
    }

    /// Forwards and answers a roll call, unless one is already running. `from` is `None` if we
    /// start it.
    fn join_roll_call(&mut self, now: Mono, from: Option<LinkId>) {
        if !self.roll_call.join(now) {
            return;
        }
        if self.clock.is_out_of_step() {
            self.roll_call.skip_interim_count();
        }
        self.batches.is_urgent = true;
        self.queue_news(from, |link| link.present.is_call = true);
        let me = prefix(self.own.address());
        self.queue_news(None, |link| link.present.prefixes.push(me));
        // We answer for our neighbours too, because their timers may fire late, as in a hidden
        // browser tab.
        let neighbors: Vec<_> = self
            .links
            .iter()
            .map(|(id, link)| (*id, link.peer))
            .collect();
        for (link, peer) in neighbors {
            self.note_present(now, Some(link), prefix(peer));
        }
    }

    /// Stores a member's answer to a roll call, and forwards it unless it is a duplicate.
    fn note_present(&mut self, now: Mono, from: Option<LinkId>, prefix: [u8; 4]) {
        let mut is_news = false;
        for entry in self.list.with_prefix(prefix) {
            if !self.roll_call.is_duplicate(now, entry.answered_at) {
                entry.answered_at = Some(now);
                is_news = true;
            }
        }
        if is_news {
            self.queue_news(from, |link| link.present.prefixes.push(prefix));
        }
    }

    /// If this link is new, sends the neighbour our record, the unrefuted reports and our digest.
    fn add_link(&mut self, now: Mono, neighbor: Neighbor) {
        if self.links.contains_key(&neighbor.link) {
            return;
        }
        let mut link = Link::new(now, neighbor.peer);
        if self.links.is_empty() {
            // We had no link, so the members that we considered lost were probably only out of our
            // reach.
            link.may_be_from_partition = self.list.forget_lost();
            // We are about to fetch the forgotten members again, including any that have crashed.
            if std::mem::take(&mut self.has_forgotten) {
                self.roll_call.request();
            }
        }
        // The neighbour may be in a part of the room that a running roll call and its answers have
        // not reached.
        let started_at = self.roll_call.started_at();
        if started_at.is_some() {
            let present = self
                .list
                .listed()
                .filter(|entry| entry.answered_at >= started_at);
            let present = present.map(|entry| &entry.record).chain([&self.own]);
            link.present.prefixes = present.map(|record| prefix(record.address())).collect();
            // The call is not forwarded to newcomers, or a steady stream of them would keep it
            // going for ever.
            let known = self.list.get(neighbor.peer);
            link.present.is_call = known.is_some_and(|entry| Some(entry.last_heard()) < started_at);
        }
        self.links.insert(neighbor.link, link);
        self.out.push_back(Output::Linked(neighbor.link));
        // A member that was cut off for a moment has missed the report that it has to refute.
        let suspects = self
            .list
            .listed()
            .filter(|entry| entry.status() == Status::Suspect);
        let lost: Vec<_> = suspects.map(|entry| Report::about(&entry.record)).collect();
        let own = std::slice::from_ref(&self.own);
        // A member that we have removed as crashed must learn that before we answer any of its
        // PINGs.
        if self.get(neighbor.peer).is_none() && self.has_crashed(neighbor.peer) {
            self.out
                .push_back(Output::Send(neighbor.link, Self::removal_notice()));
        }
        send_members(neighbor.link, true, own, &lost, &mut self.out);
        self.out
            .push_back(Output::Send(neighbor.link, self.digest().into()));
    }

    /// Updates the set of links, runs the timers and sends the news that is due. `neighbors` is
    /// what [`Mesh::member_neighbors`](crate::mesh::Mesh::member_neighbors) returns.
    pub fn advance(&mut self, now: Mono, neighbors: &[Neighbor]) {
        let now = self.clock.read(now);
        self.set_links(now, neighbors);
        // `cutoff` is set if a roll call has just ended. Members that were last heard before it
        // have missed that call.
        let mut cutoff = self.roll_call.finish(now);
        // A roll call is reliable only while the clocks of all members run at the same speed. If
        // ours was slowed down, we report the silent members instead of removing them, so that they
        // can refute the reports. We do the same if only a few are silent, because their answers
        // may have been lost with a link.
        let reports =
            |cutoff: &mut Mono| self.clock.is_out_of_step() || self.are_few_silent(*cutoff);
        if let Some(cutoff) = cutoff.take_if(reports) {
            self.report_matching(now, &|entry| entry.last_heard() < cutoff);
        }
        if let Some(end) = self.exodus.finish(now, self.list.digest.count) {
            self.report_matching(now, &|entry| entry.received_at <= end);
        }
        if let Some(cutoff) = cutoff {
            // The host has to be reported before the sweep removes it. Otherwise we would fetch its
            // record again from a neighbour that has missed the roll call.
            self.report_silent_host(now, cutoff);
        }
        if cutoff.is_some() || self.list.due.is_some_and(|due| due <= now) {
            let is_neighbor = |peer| neighbors.iter().any(|neighbor| neighbor.peer == peer);
            if self.list.sweep(now, cutoff, is_neighbor, &mut self.out) {
                self.roll_call.request();
            }
        }
        if let Some(cutoff) = cutoff {
            self.report_silent_host(now, cutoff);
        }
        if self.roll_call.take_interim_count(now) || self.minority.is_some() {
            self.minority = self.count_minority();
        }
        if self.roll_call.is_due(now) {
            self.join_roll_call(now, None);
        }
        if let Some(outdated) = self.outdated.take_if(|_| now >= self.may_sign_at) {
            self.may_sign_at = now + MIN_SIGN_INTERVAL;
            self.sign(outdated, true);
        }
        self.compare(now);
        if self
            .next_batch()
            .is_some_and(|due| due <= now || self.has_left())
        {
            self.batches.last = Some(now);
            self.flush();
        }
    }

    /// Whether some members, but only a small share, have not been heard since `cutoff`.
    fn are_few_silent(&self, cutoff: Mono) -> bool {
        let silent = self
            .list
            .listed()
            .filter(|entry| entry.last_heard() < cutoff);
        let few = self.list.digest.count as usize / MEMBERS_PER_REPORTED_SILENCE;
        (1..=few).contains(&silent.count())
    }

    /// Counts the members that have answered the running roll call, if they are only a few. Under
    /// overload, the other answers may just be late.
    fn count_minority(&self) -> Option<usize> {
        let cutoff = (self.roll_call.cutoff()).filter(|_| !self.clock.is_out_of_step())?;
        let others = (self.list.listed()).filter(|entry| entry.last_heard() >= cutoff);
        let answered = others.count().saturating_add(1);
        let few = self.digest().count as usize / MEMBERS_PER_ANSWER_WHEN_CUT_OFF;
        (answered <= few).then_some(answered)
    }

    /// How many of the listed members seem to be out of reach, because they have been reported, or
    /// because hardly anybody answers a roll call.
    pub(crate) fn unreachable_count(&self) -> usize {
        let listed = self.digest().count as usize;
        let silent = self
            .minority
            .map_or(0, |answered| listed.saturating_sub(answered));
        silent.max(self.suspect_count())
    }

    /// Reports the member whose address begins with these bytes, unless it is a neighbour. Returns
    /// whether any member is a suspect now.
    pub(crate) fn report_prefix(&mut self, now: Mono, start: [u8; 4]) -> bool {
        let now = self.clock.read(now);
        self.report_matching(now, &|entry| prefix(entry.record.address()) == start);
        self.list.suspects > 0
    }

    /// Reports every listed member that `matches`, except our neighbours.
    fn report_matching(&mut self, now: Mono, matches: &dyn Fn(&Entry) -> bool) {
        let absent = self.list.listed().filter(|entry| matches(entry));
        let absent: Vec<_> = absent.map(|entry| Arc::clone(&entry.record)).collect();
        for record in absent {
            if self
                .links
                .values()
                .all(|link| link.peer != record.address())
            {
                self.report(now, None, record.address(), record.incarnation());
            }
        }
    }

    /// When the next batch is due, or `None` if no news is queued.
    fn next_batch(&self) -> Option<Mono> {
        let due = self.batches.due(self.list.digest.count);
        self.links.values().any(Link::has_news).then_some(due)
    }

    /// Whether a roll call or a report is pending, so that a member will be removed unless we hear
    /// from it in time.
    pub(crate) fn is_judging(&self) -> bool {
        self.roll_call.started_at().is_some() || self.list.has_suspects
    }

    /// Adapts the timeouts to the current round-trip time to the neighbours, and to the load and
    /// room size in `stretch`. Call it before [`advance`](Self::advance).
    pub(crate) fn set_pace(&mut self, round_trip: Duration, stretch: Stretch) {
        self.stretch = stretch;
        self.clock
            .set_speed(round_trip, stretch.round_trip(), self.list.digest.count);
    }

    /// Adds and removes links to match `neighbors`, and reports each neighbour whose last link
    /// broke unannounced.
    fn set_links(&mut self, now: Mono, neighbors: &[Neighbor]) {
        let mut broken = Vec::new();
        self.links.retain(|id, link| {
            let is_up = neighbors.iter().any(|neighbor| neighbor.link == *id);
            if !is_up
                && !link.is_leaving
                && neighbors.iter().all(|neighbor| neighbor.peer != link.peer)
            {
                broken.push(link.peer);
            }
            is_up
        });
        for neighbor in neighbors {
            self.add_link(now, *neighbor);
        }
        for peer in broken {
            if let Some(incarnation) = self.get(peer).map(|record| record.incarnation()) {
                self.report(now, None, peer, incarnation);
                self.out
                    .extend((!self.has_crashed(peer)).then_some(Output::LinkBroken));
            }
        }
    }

    /// Signs and queues a record that is newer than both `outdated` and our latest one. If
    /// `is_here` is `false`, the record is our goodbye.
    fn sign(&mut self, outdated: u64, is_here: bool) {
        if self.has_left() {
            return;
        }
        let about = is_here.then_some((self.name.as_str(), self.profile.as_str()));
        let claims = Claims {
            incarnation: outdated.max(self.own.incarnation()).saturating_add(1),
            about,
            seniority: Seniority {
                entered_ms: self.entered_ms,
                is_in: self.entering.is_in,
                can_host: self.can_host,
            },
            run: Run {
                epoch: self.own.run().epoch,
                ..self.ending
            },
            proof: self.proof,
            pass: self.pass.clone(),
        };
        let own = Arc::new(Record::sign(&self.identity, &self.topic, claims));
        self.batches.is_urgent = true;
        self.queue_news(None, |link| link.queue_record(&own));
        self.own = own;
    }

    /// Sends the queued news on all links now.
    fn flush(&mut self) {
        self.batches.is_urgent = false;
        for (id, link) in self.links.iter_mut() {
            link.flush(*id, &mut self.out);
        }
    }

    /// Signs and sends our goodbye. The caller must send the resulting frames before it closes the
    /// links.
    pub fn leave(&mut self) {
        self.sign(self.outdated.unwrap_or(0), false);
        self.flush();
    }

    pub(crate) fn has_left(&self) -> bool {
        self.own.has_left()
    }

    /// The neighbours that we cannot rely on to carry a message to the room, because their links
    /// are closing.
    ///
    /// `misses_members` says that there should be members which we have not found. If so, and
    /// neither we nor any listed member is in, this returns all neighbours, because they may be cut
    /// off from the room together with us.
    pub(crate) fn unreliable_neighbors(&self, misses_members: bool) -> Vec<PeerId> {
        let is_apart = misses_members && !self.is_in() && !self.is_anybody_in();
        let links = self
            .links
            .values()
            .filter(|link| link.is_leaving || is_apart);
        links.map(|link| link.peer).collect()
    }

    /// Takes the next frame to send or event to handle.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.out.pop_front()
    }

    /// When [`advance`](Self::advance) is due, if nothing else happens before.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let deadlines = [
            self.list.due,
            self.roll_call.deadline(),
            self.exodus.deadline(),
            self.outdated.map(|_| self.may_sign_at),
            self.next_batch(),
            self.next_digest(),
            self.entering.due,
            self.next_index().map(|(due, _)| due),
        ];
        let due = deadlines.into_iter().flatten().min();
        due.map(|due| self.clock.real_time_of(due))
    }
}
