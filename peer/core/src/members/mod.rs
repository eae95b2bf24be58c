//! The member list: who is in the topic. A pure core that runs next to the [`Mesh`](crate::mesh::Mesh), and sends nothing
//! while nobody joins or leaves.
//!
//! - A member signs a [`Record`] when it joins, changes or leaves. Neighbours pass on what is new to them.
//! - Neighbours compare digests after a change. One that lacks records sends an index and gets the others.
//! - When a link breaks without a goodbye, each end reports the other. A member that is alive refutes that with a new
//!   record (SWIM: Das, Gupta and Motivala, 2002).
//! - A roll call after a loss finds the members that were cut off along with all their neighbours. `exodus` is quicker after many goodbyes.
//! - All times are those of a `clock` that runs slower while the room is overloaded.
//! - In a topic with a key, the record of a writer has a proof. See `writers`. In a room with passes, every record has one. See `users`.
//! - A newcomer is *in* once it has the list. Of those that are in, the one that came first is the host.
//!
//! The driver hands over frames, calls [`Members::advance`] and [`Members::enter`] once a turn, and then takes the outputs.

mod batches;
mod clock;
mod compare;
mod entering;
mod exodus;
mod incoming;
mod link;
mod list;
pub(crate) mod rank;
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
use easypeers_proto::crypto::record::Record;
use easypeers_proto::crypto::{Identity, Signature};
use easypeers_proto::wire::frame::{Addition, Present, Roster};
use easypeers_proto::{InfoHash, PeerId};

use crate::map::Map;
use crate::mesh::{LinkId, Neighbor};
use crate::passes::Passes;
use crate::stretch::Stretch;
use crate::time::{Mono, Now};
use batches::Batches;
use clock::Clock;
pub use entering::Census;
use entering::Entering;
use exodus::Exodus;
use link::{Link, send_members};
pub(crate) use list::REFUTE;
use list::{Entry, List, Status};
use roll_call::{DUPLICATE_ANSWER_WINDOW, RollCall};

/// Shortest time between two of our records.
const MIN_SIGN_INTERVAL: Duration = Duration::from_millis(250);

/// What the member list wants done or known.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// Send a frame along a link.
    Send(LinkId, Addition),
    /// A member is new on the list.
    Join(Arc<Record>),
    /// A member has another name or profile.
    Update(Arc<Record>),
    /// A member is off the list. This is its last record.
    Leave(Arc<Record>),
    /// A member has signed its goodbye. It need not have been on the list.
    #[doc(hidden)]
    Goodbye(PeerId),
    /// This neighbour passed on a record with a wrong signature.
    BrokenRule(LinkId),
    /// A record was dropped, because its pass has expired or was removed.
    #[doc(hidden)]
    VoidPass,
}

type Outputs = VecDeque<Output>;

fn prefix(address: PeerId) -> [u8; 4] {
    let [a, b, c, d, ..] = *address.as_bytes();
    [a, b, c, d]
}

/// One peer's list of the other members.
#[derive(Debug)]
pub struct Members {
    identity: Arc<Identity>,
    topic: InfoHash,
    own: Arc<Record>,
    /// In a topic with a key: that, and our proof if we can write.
    key: Option<Arc<Key>>,
    proof: Option<Signature>,
    /// In a room with passes: what judges them, and the one for our records.
    pub(crate) passes: Option<Box<Passes>>,
    pass: Option<Arc<Pass>>,
    /// Our name and profile, which may be newer than `own`.
    name_and_profile: (String, String),
    /// We owe a record with a higher incarnation than this.
    outdated: Option<u64>,
    may_sign_at: Mono,
    list: List,
    is_partial: bool,
    /// Members were taken off the list for lack of a link, and nobody was told.
    has_forgotten: bool,
    links: Map<LinkId, Link>,
    clock: Clock,
    stretch: Stretch,
    batches: Batches,
    may_send_index_at: Mono,
    /// The digest at the last turn, and since when.
    last_digest: (Roster, Mono),
    /// When the neighbours get our digest.
    send_digest_at: Option<Mono>,
    roll_call: RollCall,
    exodus: Exodus,
    entering: Entering,
    out: Outputs,
}

impl Members {
    /// A list without members. `name` and `profile` are ours, within the limits of a [`Record`].
    #[must_use]
    pub fn new(
        now: Now,
        identity: Arc<Identity>,
        topic: InfoHash,
        name: &str,
        profile: &str,
    ) -> Self {
        Self {
            // The time as incarnation is above those of earlier runs.
            own: Record::sign(&identity, &topic, now.wall_ms, Some((name, profile))).into(),
            identity,
            topic,
            key: None,
            proof: None,
            passes: None,
            pass: None,
            name_and_profile: (name.to_owned(), profile.to_owned()),
            outdated: None,
            may_sign_at: Mono::ZERO,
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
            exodus: Exodus::default(),
            entering: Entering::default(),
            out: Outputs::new(),
        }
    }

    /// Changes our name and profile.
    pub fn set_profile(&mut self, name: &str, profile: &str) {
        self.name_and_profile = (name.to_owned(), profile.to_owned());
        self.supersede(self.own.incarnation());
    }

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
        let entry = self.list.get(address).filter(|it| it.is_listed());
        entry.map(|entry| &entry.record)
    }

    /// Whether this member has said goodbye or was lost, within the last minute.
    #[must_use]
    pub fn is_gone(&self, address: PeerId) -> bool {
        // With a new link, it is back before its record says so.
        let is_back = |link: &Link| link.peer == address && !link.is_leaving;
        self.list.get(address).is_some_and(|it| !it.is_listed())
            && !self.links.values().any(is_back)
    }

    /// Whether this member is off the list without a goodbye.
    pub(crate) fn is_lost(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_none_or(|it| !it.is_listed() && !it.record.has_left())
    }

    /// Whether this peer is in: see [`enter`](Self::enter).
    #[must_use]
    pub const fn is_in(&self) -> bool {
        self.entering.is_in
    }

    /// The member that has been in longest, among this peer and those that it `allows`. `None` until this peer is in.
    #[must_use]
    pub fn host(&self, allows: impl Fn(PeerId) -> bool) -> Option<PeerId> {
        let mut first = self.rank()?;
        for other in self.list().filter_map(|it| rank::of(it)) {
            if other < first && allows(other.1) {
                first = other;
            }
        }
        Some(first.1)
    }

    pub(crate) fn rank(&self) -> Option<rank::Rank> {
        // An earlier run may have used up the incarnations.
        let last = (u64::MAX, self.own.address());
        (self.entering.is_in).then(|| rank::of(&self.own).unwrap_or(last))
    }

    /// Whether the topic has more members than the list holds.
    #[must_use]
    pub const fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// The digest of the list, with this peer. Lists that agree have the same.
    #[must_use]
    pub fn digest(&self) -> Roster {
        let mut digest = self.list.digest;
        digest.count = digest.count.saturating_add(1);
        digest.hash ^= self.own.fingerprint();
        digest
    }

    /// One side of this link has said goodbye.
    pub fn on_goodbye(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.is_leaving = true;
        }
    }

    /// A neighbour sent a frame of the member list. `verify` checks the signature of a record.
    pub fn on_frame(
        &mut self,
        now: Mono,
        from: Neighbor,
        frame: Addition,
        verify: impl Fn(&Record) -> bool,
    ) {
        let now = self.clock.read(now);
        self.add_link(now, from);
        match frame {
            Addition::Members(frame) => self.on_members(now, from.link, frame, verify),
            Addition::Roster(theirs) => {
                self.is_partial &= self.list.is_full() || theirs != self.digest();
                if let Some(link) = self.links.get_mut(&from.link) {
                    link.roster = Some((theirs, now));
                }
            }
            Addition::Index(index) => self.on_index(from.link, index),
            Addition::Present(present) => self.on_present(now, from.link, &present),
            _ => {}
        }
    }

    fn report(&mut self, now: Mono, from: Option<LinkId>, address: PeerId, incarnation: u64) {
        if self.list.suspect(now, address, incarnation) {
            self.batches.is_urgent = true;
            self.queue_news(from, |link| link.lost.push((address, incarnation)));
        }
    }

    fn queue_news(&mut self, from: Option<LinkId>, add: impl Fn(&mut Link)) {
        let others = self.links.iter_mut().filter(|(id, _)| Some(**id) != from);
        others.for_each(|(_, link)| add(link));
    }

    fn on_present(&mut self, now: Mono, from: LinkId, present: &Present) {
        if present.is_call {
            self.join_roll_call(now, Some(from));
        }
        for prefix in &present.prefixes {
            self.note_present(now, Some(from), *prefix);
        }
    }

    fn join_roll_call(&mut self, now: Mono, from: Option<LinkId>) {
        if !self.roll_call.join(now) {
            return;
        }
        self.batches.is_urgent = true;
        self.queue_news(from, |link| link.present.is_call = true);
        let me = prefix(self.own.address());
        self.queue_news(None, |link| link.present.prefixes.push(me));
        // Their timers may run late.
        let neighbors: Vec<_> = self.links.iter().map(|(id, it)| (*id, it.peer)).collect();
        for (link, peer) in neighbors {
            self.note_present(now, Some(link), prefix(peer));
        }
    }

    fn note_present(&mut self, now: Mono, from: Option<LinkId>, prefix: [u8; 4]) {
        let mut is_news = false;
        for entry in self.list.with_prefix(prefix) {
            if entry
                .answered_at
                .is_none_or(|last| now >= last + DUPLICATE_ANSWER_WINDOW)
            {
                (entry.answered_at, is_news) = (Some(now), true);
            }
        }
        if is_news {
            self.queue_news(from, |link| link.present.prefixes.push(prefix));
        }
    }

    fn add_link(&mut self, now: Mono, neighbor: Neighbor) {
        if self.links.contains_key(&neighbor.link) {
            return;
        }
        if self.links.is_empty() {
            // It was we who were cut off.
            self.list.forget_lost();
            // A neighbour may hand back those of them that have crashed.
            if std::mem::take(&mut self.has_forgotten) {
                self.roll_call.request();
            }
        }
        let mut link = Link::new(now, neighbor.peer);
        // The neighbour may be in a part of the room that a running roll call and its answers have not reached.
        let started_at = self.roll_call.started_at();
        if started_at.is_some() {
            let present = self.list.listed().filter(|it| it.answered_at >= started_at);
            let present = present.map(|it| &it.record).chain([&self.own]);
            link.present.prefixes = present.map(|it| prefix(it.address())).collect();
            // Newcomers get no call, or a stream of them would keep it going for ever.
            let known = self.list.get(neighbor.peer);
            link.present.is_call = known.is_some_and(|it| Some(it.last_heard()) < started_at);
        }
        self.links.insert(neighbor.link, link);
        // A member that was cut off for a moment has missed the report that it has to refute.
        let suspects = self.list.listed().filter(|it| it.status == Status::Suspect);
        let lost = suspects.map(|it| (it.record.address(), it.record.incarnation()));
        let (own, lost) = (std::slice::from_ref(&self.own), lost.collect::<Vec<_>>());
        send_members(neighbor.link, true, own, &lost, &mut self.out);
        self.out
            .push_back(Output::Send(neighbor.link, self.digest().into()));
    }

    /// Notes which links there are, runs the timers and sends what waits. `neighbors` is what
    /// [`Mesh::member_neighbors`](crate::mesh::Mesh::member_neighbors) returns.
    pub fn advance(&mut self, now: Mono, neighbors: &[Neighbor]) {
        let now = self.clock.read(now);
        self.set_links(now, neighbors);
        let mut cutoff = self.roll_call.finish(now);
        // A roll call is only reliable while all clocks keep step. Otherwise, members that have missed it may refute that.
        if let Some(cutoff) = cutoff.take_if(|_| self.clock.is_out_of_step()) {
            self.report_matching(now, &|it| it.last_heard() < cutoff);
        }
        if let Some(end) = self.exodus.finish(now, self.list.digest.count) {
            self.report_matching(now, &|it| it.received_at <= end);
        }
        if let Some(cutoff) = cutoff {
            // Once it is off our list, a neighbour that has missed the call would hand it back.
            self.report_silent_host(now, cutoff);
        }
        if cutoff.is_some() || self.list.due.is_some_and(|due| due <= now) {
            let is_neighbor = |peer| neighbors.iter().any(|it| it.peer == peer);
            if self.list.sweep(now, cutoff, is_neighbor, &mut self.out) {
                self.roll_call.request();
            }
        }
        if let Some(cutoff) = cutoff {
            self.report_silent_host(now, cutoff);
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

    /// Reports these members as lost, unless they are neighbours.
    fn report_matching(&mut self, now: Mono, matches: &dyn Fn(&Entry) -> bool) {
        let absent = self.list.listed().filter(|it| matches(it));
        let absent: Vec<_> = absent.map(|it| Arc::clone(&it.record)).collect();
        for record in absent {
            if self.links.values().all(|it| it.peer != record.address()) {
                self.report(now, None, record.address(), record.incarnation());
            }
        }
    }

    /// When the news goes out, if there is any.
    fn next_batch(&self) -> Option<Mono> {
        let due = self.batches.due(self.list.digest.count);
        self.links.values().any(Link::has_news).then_some(due)
    }

    /// Whether a member will be taken off the list unless it answers in time.
    pub(crate) fn is_judging(&self) -> bool {
        self.roll_call.started_at().is_some() || self.list.has_suspects
    }

    /// Says how long the neighbours take to answer at present, and what else stretches the waits. Call it before
    /// [`advance`](Self::advance).
    pub(crate) fn set_pace(&mut self, round_trip: Duration, stretch: Stretch) {
        self.stretch = stretch;
        (self.clock).set_speed(round_trip, stretch.round_trip(), self.list.digest.count);
    }

    fn set_links(&mut self, now: Mono, neighbors: &[Neighbor]) {
        let mut broken = Vec::new();
        self.links.retain(|id, link| {
            let is_up = neighbors.iter().any(|it| it.link == *id);
            if !is_up && !link.is_leaving && neighbors.iter().all(|it| it.peer != link.peer) {
                broken.push(link.peer);
            }
            is_up
        });
        for neighbor in neighbors {
            self.add_link(now, *neighbor);
        }
        for peer in broken {
            if let Some(incarnation) = self.get(peer).map(|it| it.incarnation()) {
                self.report(now, None, peer, incarnation);
            }
        }
    }

    fn sign(&mut self, outdated: u64, is_here: bool) {
        if self.has_left() {
            return;
        }
        let about = is_here.then_some((
            self.name_and_profile.0.as_str(),
            self.name_and_profile.1.as_str(),
        ));
        let incarnation = rank::next(outdated.max(self.own.incarnation()), self.entering.is_in);
        let own = Arc::new(Record::sign_with_pass(
            &self.identity,
            &self.topic,
            incarnation,
            about,
            self.proof,
            self.pass.clone(),
        ));
        self.batches.is_urgent = true;
        self.queue_news(None, |link| link.queue_record(&own));
        self.own = own;
    }

    fn flush(&mut self) {
        self.batches.is_urgent = false;
        for (id, link) in self.links.iter_mut() {
            link.flush(*id, &mut self.out);
        }
    }

    /// This peer leaves. Its goodbye has to be sent before the links are closed.
    pub fn leave(&mut self) {
        self.sign(self.outdated.unwrap_or(0), false);
        self.flush();
    }

    pub(crate) fn has_left(&self) -> bool {
        self.own.has_left()
    }

    /// The neighbours that have said goodbye. While we are a newcomer that `misses_members`, these are also the other newcomers.
    pub(crate) fn unreliable_neighbors(&self, misses_members: bool) -> Vec<PeerId> {
        let is_apart = misses_members && !self.is_in() && !self.is_anybody_in();
        let links = self.links.values().filter(|it| it.is_leaving || is_apart);
        links.map(|it| it.peer).collect()
    }

    /// The next thing to be done or known.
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
