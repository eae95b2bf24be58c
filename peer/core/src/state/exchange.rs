//! Keeps the shared states of all members in sync.
//!
//! A member broadcasts its own writes. Whatever the broadcasts miss is repaired by anti-entropy
//! (Demers et al., 1987): members compare hashes of their states, and fetch the entries that
//! differ.
//!
//! # Terms
//!
//! - A *fingerprint* is the hash of one entry. A *digest* combines the fingerprints of all states.
//! - An *item* is one typed part of a message. The exchange communicates in items of the kind
//!   `State`.
//! - A member's *rank* is its place in the order in which members entered the room. An *earlier*
//!   member has a lower rank.
//! - A member's *partners* are the members with which it compares digests. These are normally its
//!   neighbours that have finished joining.
//! - A *question* lists the fingerprints that a member has. The *answer* contains all other
//!   entries.
//! - A member is *loaded* once it has the states that the room had before it came.
//!
//! # Repair
//!
//! Partners send each other their digest after a change. A member whose digest differs sends a
//! question. It asks one partner at a time, so that it receives each entry only once.
//!
//! # Loading
//!
//! A new member is loaded once a loaded member has answered its question. It normally asks an
//! earlier partner, which answers as soon as it is loaded itself. If that partner says that it is
//! still waiting, the member asks any loaded partner instead.
//!
//! A member without an earlier neighbour *polls* its later neighbours: it asks each of them, and
//! they answer at once and say whether they are loaded. The earliest member of the room counts as
//! loaded when its poll ends. It has to poll because its neighbours may have newer states, or may
//! have entered at the same moment.
//!
//! # Members that are not partners
//!
//! In a room with keys, *writers* have the edit key, and *viewers* have only the view key. Only
//! writers are partners. The module `audience` keeps the viewers in sync.
//!
//! All neighbours of a writer may thus be unable to help it. In a room with viewers, a member
//! without an earlier neighbour therefore also takes the member that entered just before it as a
//! partner. So does a member whose poll has been unsuccessful for a while. This is the last resort,
//! because the search for a route to that partner floods the room.

mod audience;

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Roster;
use easypeers_proto::wire::item::{Item, ItemKind};

use self::audience::Audience;
use super::Tables;
use crate::election::rank::{self, Rank};
use crate::map::Map;
use crate::members::Members;
use crate::mesh::{LinkId, Neighbor};
use crate::sort::sort;
use crate::stretch::Stretch;
use crate::time::{Mono, Now};

/// The kinds of messages, which are sent in an item's `number`. An answer consists of `KIND_WRITES`
/// items, followed by `KIND_DONE`. `KIND_ASK` is a question.
const KIND_WRITES: u64 = 0;
const KIND_DIGEST: u64 = 1;
const KIND_ASK: u64 = 2;
const KIND_DONE: u64 = 3;
/// Says that the sender uses states and is not loaded. The exchange is idle until some member uses
/// states, so this message activates it from partner to partner. It has to reach the earliest
/// member, because no other member can load before that one has.
const KIND_WAITING: u64 = 5;

/// The `id` of `KIND_DONE` if the sender is loaded.
const ID_LOADED: u64 = 1;

/// The `id` of writes that are attached to a request or a response. The same writes are also
/// broadcast.
const ID_ALSO_BROADCAST: u64 = 1;

/// The `name` of a digest or question from a partner that is not a neighbour. It subscribes that
/// partner to our digests.
const NAME_FROM_AFAR: &str = "afar";

/// How long after the last change we send our digest. By then the broadcasts of the writes have
/// arrived everywhere, so the digests normally agree. A large room waits longer.
const DIGEST_DELAY: Duration = Duration::from_secs(1);

/// Replaces `DIGEST_DELAY` if the change came from an answer or from the tracker's store. No
/// broadcast carries such a change, so our partners learn of it only from our digest.
const DIGEST_DELAY_AFTER_REPAIR: Duration = Duration::from_millis(50);

/// If changes never pause, we send our digest this long after the first one.
const MAX_DIGEST_DELAY: Duration = Duration::from_secs(15);

/// How long we wait for an answer before we ask another partner.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a poll waits for answers. If a neighbour
/// stays silent, the timeout restarts for the neighbours that have not been asked yet.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// Viewers do not answer a poll, but another writer may have joined at the same moment and be
/// reachable only through viewers.
///
/// The earliest writer waits this long for that writer to appear on the member list.
const WAIT_FOR_CONCURRENT_WRITER: Duration = Duration::from_millis(300);

/// How long we send nothing after a message to a partner has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The most partners that we track, which is twice the maximum number of neighbours. Digests and
/// questions from further members are ignored.
const MAX_PARTNERS: usize = 128;

/// What the exchange needs to know from the other parts of the peer.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "a function has none")]
pub struct Around<'a> {
    /// The member list.
    pub members: &'a Members,
    /// The neighbours that are members.
    pub neighbors: &'a [Neighbor],
    /// Whether the application allows a member, that is, has not blocked it.
    pub allows: &'a dyn Fn(PeerId) -> bool,
}

/// A direct message to be sent. The caller reports its outcome to [`Exchange::on_receipt`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Message {
    /// The receiver.
    pub to: PeerId,
    /// The encoded items.
    pub items: Vec<u8>,
}

#[derive(Debug, Default)]
struct Partner {
    /// The partner's rank if we chose it, or `None` if it has only sent us messages.
    rank: Option<Rank>,
    /// The link to the partner, if it is a neighbour.
    link: Option<LinkId>,
    /// The partner has chosen us although we are not neighbours. See [`NAME_FROM_AFAR`].
    is_subscribed: bool,
    /// Whether the partner is loaded, or `None` if it has not said.
    is_loaded: Option<bool>,
    /// The partner needs no `KIND_WAITING`, because it has heard from us since its last question,
    /// or is loaded itself.
    is_informed: bool,
    /// The digest that we last sent to the partner.
    sent_digest: Option<u64>,
    /// The partner has answered since we began to load or to resynchronise.
    has_answered: bool,
    /// The partner's digest, until we have compared it with ours.
    their_digest: Option<u64>,
    /// The fingerprints in the partner's question, until we have answered it.
    question: Option<Vec<u64>>,
    /// How many of our messages to the partner have no receipt yet. We answer a question only when
    /// this is 0, which bounds what a partner can make us queue.
    in_flight: usize,
}

/// One peer's side of the exchange.
#[derive(Debug, Default)]
pub struct Exchange {
    /// Whether any member uses states. The exchange sends nothing until one does.
    is_active: bool,
    is_loaded: bool,
    /// Whether this peer is the earliest member: no writer that the application allows has entered
    /// the room before it.
    is_first: bool,
    /// At least one partner has entered the room before us.
    has_earlier: bool,
    /// Whether we must poll our neighbours if we are the earliest member. If not, we count as
    /// loaded at once.
    should_poll: bool,
    /// The deadline of that poll.
    poll_end: Option<Mono>,
    /// When we stop relying on our poll, if an earlier member exists but is not our neighbour.
    search_at: Option<Mono>,
    /// Whether `search_at` has passed, so that we take a partner that is not a neighbour.
    is_searching: bool,
    /// Scales the delays with the size of the room.
    pub(crate) stretch: Stretch,
    /// Whether this peer is about to become the host. It then polls its neighbours as if it were
    /// the earliest member, because the members that entered before it cannot host.
    pub(crate) is_successor: bool,
    /// Our own rank.
    own: Option<Rank>,
    /// Whether the host election has paused our answers and digests. The pause applies even if we
    /// are loaded.
    is_held: bool,
    partners: Map<PeerId, Partner>,
    /// The inputs from which the partners were last chosen: the member list's digest, a hash of the
    /// links, and `is_loaded`. `None` forces a new choice.
    chosen_for: Option<(Roster, u64, bool)>,
    /// The partner that we asked, and when we stop waiting.
    asked: Option<(PeerId, Mono)>,
    /// The last partner that failed to answer.
    silent: Option<PeerId>,
    /// After a failed message, nothing is sent before this time.
    retry_at: Option<Mono>,
    /// The digest of our states at the last call of `advance`.
    digest: u64,
    /// When we send our changed digest, and the limit up to which further changes can postpone
    /// that.
    digest_due: Option<(Mono, Mono)>,
    /// Whether an answer or the tracker's store has changed our states since the last call of
    /// `advance`.
    pub(crate) was_repaired: bool,
    /// Our own writes up to this version have been broadcast.
    published: u64,
    audience: Audience,
    out: VecDeque<Message>,
    /// Former partners to which messages are still in flight.
    dropped: Vec<PeerId>,
}

impl Exchange {
    /// The stream that all messages of the exchange use.
    pub const STREAM: u32 = u32::from_be_bytes(*b"stat");

    /// Starts the exchange, because the application has opened a state.
    pub const fn activate(&mut self) {
        self.is_active = true;
    }

    /// Whether the tables contain the states of the members that were in the room before this one.
    #[must_use]
    pub const fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Whether the states are loaded, or `None` while no member uses states.
    pub(crate) fn progress(&self) -> Option<bool> {
        self.is_active.then_some(self.is_loaded)
    }

    /// Starts loading again, because the tables may be out of date.
    pub(crate) fn catch_up(&mut self) {
        self.is_loaded = false;
        self.should_poll = true;
        self.poll_end = None;
        self.asked = None;
        self.chosen_for = None;
        self.retry_at = None;
        self.digest_due = None;
        self.search_at = None;
        self.is_searching = false;
        self.audience.catch_up();
        for partner in self.partners.values_mut() {
            partner.has_answered = false;
            partner.sent_digest = None;
        }
    }

    /// Treats the states as loaded, because no partner has answered for too long.
    pub(crate) const fn give_up(&mut self) {
        self.is_loaded = true;
    }

    /// Pauses or resumes our answers and digests.
    pub(crate) const fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Encodes our own writes after the version `after` as items, to be attached to a request or a
    /// response.
    pub(crate) fn writes_after(tables: &Tables, after: u64) -> Vec<u8> {
        items_of(&mut tables.own_writes(after), ID_ALSO_BROADCAST)
    }

    /// Chooses the partners again, because the results of [`Around::allows`] have changed.
    pub(crate) const fn choose_again(&mut self) {
        self.chosen_for = None;
    }

    /// Whether [`take_writes`](Self::take_writes) has writes to return.
    #[must_use]
    pub(crate) const fn has_writes(&self, tables: &Tables) -> bool {
        tables.last_written() > self.published
    }

    /// Returns the items for a broadcast, with our newest write to each key since the previous
    /// broadcast. The result may be empty.
    pub(crate) fn take_writes(&mut self, tables: &Tables) -> Vec<u8> {
        let after = std::mem::replace(&mut self.published, tables.version());
        items_of(&mut tables.own_writes(after), 0)
    }

    /// Handles an item of the kind `State`. `is_direct` is false if it came in a broadcast. Returns
    /// whether all of it was valid.
    pub(crate) fn on_item(
        &mut self,
        now: Now,
        (from, is_direct): (PeerId, bool),
        item: &Item<'_>,
        tables: &mut Tables,
    ) -> bool {
        self.is_active = true;
        match item.number {
            KIND_WRITES => {
                self.was_repaired |= is_direct && item.id != ID_ALSO_BROADCAST;
                return tables.merge(item.name, item.body, now.wall_ms) == Ok(0);
            }
            _ if !is_direct => return false,
            KIND_DONE if self.asked.is_some_and(|(asked, _)| asked == from) => {
                self.asked = None;
                if let Some(partner) = self.partners.get_mut(&from) {
                    partner.has_answered = true;
                    partner.is_loaded = Some(item.id == ID_LOADED);
                    // An earlier member's answer loads us. So does that of any loaded member,
                    // unless we are the earliest and have to finish our poll.
                    let is_enough =
                        partner.rank < self.own || (item.id == ID_LOADED && !self.is_first);
                    self.is_loaded |= partner.rank.is_some() && is_enough;
                }
            }
            KIND_DIGEST | KIND_ASK | KIND_WAITING => {
                if self.partners.len() >= MAX_PARTNERS && !self.partners.contains_key(&from) {
                    return false;
                }
                let Some(partner) = self.partners.get_or_insert_with(from, Partner::default) else {
                    return false;
                };
                partner.is_subscribed |= item.name == NAME_FROM_AFAR;
                // The partner's link may have closed since it sent this item.
                self.chosen_for.take_if(|_| partner.link.is_none());
                match item.number {
                    KIND_ASK => {
                        partner.question = Some(fingerprints(item.body));
                        partner.is_informed = false;
                    }
                    KIND_DIGEST => {
                        partner.their_digest = Some(item.id);
                        partner.is_loaded = Some(true);
                        partner.is_informed = true;
                    }
                    _ => partner.is_loaded = Some(false),
                }
            }
            _ => {}
        }
        true
    }

    /// Handles the outcome of a [`Message`].
    pub(crate) fn on_receipt(&mut self, now: Mono, to: PeerId, is_delivered: bool) {
        self.on_audience_receipt(now, to, is_delivered);
        let Some(partner) = self.partners.get_mut(&to) else {
            return;
        };
        partner.in_flight = partner.in_flight.saturating_sub(1);
        if !is_delivered {
            partner.sent_digest = None;
            self.retry_at = Some(now + RETRY_INTERVAL);
            if let Some((_, end)) = self.asked.as_mut().filter(|(asked, _)| *asked == to) {
                *end = now;
            }
        }
    }

    /// Runs the timers and sends what is due. Call it after each batch of inputs, once the member
    /// list has been updated.
    pub fn advance(&mut self, now: Mono, tables: &Tables, around: Around<'_>) {
        self.is_active |= tables.digest() != 0;
        // A message can fail before this peer has finished joining, so the retry delay must expire
        // even while it is joining.
        self.retry_at.take_if(|end| *end <= now);
        if !self.is_active {
            return;
        }
        let Some(own) = around.members.rank() else {
            self.search_at = None;
            self.own = None;
            // We have not finished joining, so we send nothing. The partners are still updated, in
            // order to cancel messages to those whose link has closed.
            let last = Rank {
                entry_time_ms: u64::MAX,
                address: PeerId::new([0; 20]),
            };
            return self.choose_partners(last, around);
        };
        if let Some((silent, _)) = self.asked.take_if(|(_, end)| *end <= now) {
            self.silent = Some(silent);
            self.chosen_for = None;
            if let Some(partner) = self.partners.get_mut(&silent) {
                // Make up a digest that differs from ours, so that this partner is asked again
                // later.
                partner.their_digest.get_or_insert_with(|| !tables.digest());
                partner.is_loaded = None;
            }
        }
        // The next host ranks itself before all other members, so that it polls.
        let own = if self.is_successor {
            Rank {
                entry_time_ms: 0,
                ..own
            }
        } else {
            own
        };
        if self.own.replace(own) != Some(own) {
            self.chosen_for = None;
        }
        // A search for a distant partner costs every member work, and a large room may only be slow
        // because it is overloaded. So we wait longer in a large room.
        let search_delay = self.stretch.crossing();
        if self.search_at.take_if(|at| *at <= now).is_some() {
            self.is_searching = true;
            self.chosen_for = None;
        }
        self.choose_partners(own, around);
        let is_polling =
            !(self.is_loaded || self.is_first || self.has_earlier || self.is_searching);
        self.search_at = is_polling.then(|| self.search_at.unwrap_or(now + search_delay));
        self.poll(now, around);
        self.note_digest(now, tables.digest());
        if self.retry_at.is_some() {
            return;
        }
        self.ask(now, own, tables);
        self.send_answers_and_digests(own, tables);
    }

    /// If we are the earliest member, runs our poll, and marks us as loaded when it ends.
    fn poll(&mut self, now: Mono, around: Around<'_>) {
        if self.is_first && !self.is_loaded {
            let has_answered = |neighbor: &Neighbor| {
                !around.members.can_write(neighbor.peer)
                    || (self.partners.get(&neighbor.peer))
                        .is_some_and(|partner| partner.has_answered)
            };
            let end = self.poll_end.get_or_insert(now + POLL_TIMEOUT);
            let is_awaited = |partner: &Partner| partner.rank.is_some() && !partner.has_answered;
            if around.neighbors.iter().all(has_answered) && !self.partners.values().any(is_awaited)
            {
                let has_viewers = (around.neighbors.iter())
                    .any(|neighbor| !around.members.can_write(neighbor.peer));
                *end = (*end).min(if has_viewers {
                    now + WAIT_FOR_CONCURRENT_WRITER
                } else {
                    now
                });
            }
            let asked = self
                .asked
                .map(|(partner, _)| partner)
                .filter(|_| now >= *end);
            let is_unasked = |(address, partner): (&PeerId, &Partner)| {
                is_awaited(partner) && Some(*address) != asked
            };
            // The partner that we asked has stayed silent. Skip it, and go on with the rest.
            if self.partners.iter().any(is_unasked)
                && let Some(silent) = asked.and_then(|address| self.partners.get_mut(&address))
            {
                silent.has_answered = true;
                self.asked = None;
                *end = now + POLL_TIMEOUT;
            }
            self.is_loaded = !self.should_poll || now >= *end;
        }
        self.poll_end.take_if(|_| self.is_loaded || !self.is_first);
    }

    /// Makes our neighbours that are writers our partners, adds a distant partner if we need one,
    /// and drops the partners that no longer qualify.
    fn choose_partners(&mut self, own: Rank, around: Around<'_>) {
        let Around {
            members,
            neighbors,
            allows,
        } = around;
        let mix = |sum: u64, neighbor: &Neighbor| {
            sum.wrapping_mul(1_000_003) ^ neighbor.link.0.wrapping_add(1)
        };
        let inputs = Some((
            members.digest(),
            neighbors.iter().fold(0, mix),
            self.is_loaded,
        ));
        if std::mem::replace(&mut self.chosen_for, inputs) == inputs {
            return;
        }
        let ranks = neighbors
            .iter()
            .filter_map(|neighbor| members.rank_of_writer(neighbor.peer));
        let mut chosen: Vec<Rank> = ranks.collect();
        let was_first = std::mem::take(&mut self.is_first);
        if !chosen.iter().any(|rank| *rank < own) {
            let ranks = members.writers().filter_map(|record| rank::of(record));
            let earlier = ranks.filter(|rank| *rank < own && allows(rank.address));
            // The distant partner is the writer that entered just before us, preferably not one
            // that has failed to answer.
            let afar = earlier.max_by_key(|rank| (Some(rank.address) != self.silent, *rank));
            self.is_first = afar.is_none();
            let has_gaps = members.writers().count() < members.list().count();
            let is_needed = has_gaps || (self.is_searching && !self.is_loaded);
            // The earliest writer learns nothing from a poll of viewers, so it polls the next
            // writer instead.
            let polls_afar = self.should_poll && !self.is_loaded && chosen.is_empty();
            let later = members.writers().filter_map(|record| rank::of(record));
            let afar = afar.or_else(|| {
                later
                    .filter(|rank| polls_afar && allows(rank.address))
                    .min()
            });
            chosen.extend(afar.filter(|_| is_needed && !neighbors.is_empty()));
        }
        self.has_earlier = chosen.iter().any(|rank| *rank < own);
        for Rank { address, .. } in &chosen {
            self.partners.get_or_insert_with(*address, Partner::default);
        }
        self.partners.retain(|address, partner| {
            let rank = chosen.iter().find(|rank| rank.address == *address).copied();
            let neighbor = neighbors.iter().find(|neighbor| neighbor.peer == *address);
            let link = neighbor.map(|neighbor| neighbor.link);
            // When we become the earliest member, we poll everybody again. The last writes of the
            // member that we were waiting for may have reached a partner after that partner's
            // answer.
            partner.has_answered &= was_first || !self.is_first;
            let has_pending_work = partner.question.is_some() || partner.their_digest.is_some();
            let is_subscribed = partner.is_subscribed && members.get(*address).is_some();
            // A neighbour that returns may ask before its new record has put it back on the list.
            let is_wanted = is_subscribed || (has_pending_work && link.is_some());
            let stays = rank.is_some() || (is_wanted && allows(*address));
            // A partner that has lost its link to us drops our question and withdraws its answer.
            if !stays || (partner.link.is_some() && link != partner.link) {
                self.asked.take_if(|(asked, _)| asked == address);
            }
            if (rank, link) != (partner.rank, partner.link) {
                partner.rank = rank;
                partner.link = link;
                partner.sent_digest = None;
            }
            if !stays && partner.in_flight > 0 {
                self.dropped.push(*address);
            }
            stays
        });
    }

    /// Schedules the sending of our digest if it has changed.
    fn note_digest(&mut self, now: Mono, digest: u64) {
        let was_repaired = std::mem::take(&mut self.was_repaired);
        if std::mem::replace(&mut self.digest, digest) != digest {
            let mut latest = self
                .digest_due
                .map_or(now + MAX_DIGEST_DELAY, |(_, latest)| latest);
            if was_repaired {
                latest = latest.min(now + DIGEST_DELAY_AFTER_REPAIR);
            }
            let quiet = DIGEST_DELAY.max(self.stretch.spreading());
            self.digest_due = Some((latest.min(now + quiet), latest));
        }
        self.digest_due.take_if(|(due, _)| *due <= now);
    }

    /// Sends a question to the most promising partner, unless we are still waiting for an answer.
    fn ask(&mut self, now: Mono, own: Rank, tables: &Tables) {
        let takes_any = !self.is_loaded && !self.is_first;
        let can_load = |partner: &Partner| {
            takes_any && partner.rank.is_some() && partner.is_loaded == Some(true)
        };
        if let Some((asked, _)) = self.asked {
            // Stop waiting only if the partner that we asked is itself not loaded, and another is.
            let is_waiting = |partner: &Partner| partner.is_loaded == Some(false);
            let is_stuck = self.partners.get(&asked).is_some_and(is_waiting);
            if !is_stuck || !self.partners.values().any(can_load) {
                return;
            }
        }
        let mut next: Option<(_, _, &mut Partner)> = None;
        for (address, partner) in self.partners.iter_mut() {
            partner
                .their_digest
                .take_if(|digest| *digest == self.digest || *digest == 0);
            let is_worth_asking = if self.is_loaded {
                partner.their_digest.is_some()
            } else if can_load(partner) {
                true
            } else if !self.has_earlier {
                partner.rank.is_some() && !partner.has_answered
            } else {
                // If members wait only for earlier members, no cycle can form. A partner that has
                // sent its digest is loaded and waits for nobody, so it is also safe to ask if the
                // earlier one is silent.
                partner.rank.is_some_and(|rank| rank < own)
                    || (self.silent.is_some() && partner.their_digest.is_some())
            };
            // Prefer neighbours, because only they accept messages from a member whose clock is far
            // off.
            let is_near = partner.rank.is_some() && partner.link.is_some();
            let worth = (can_load(partner), Some(*address) != self.silent, is_near);
            if is_worth_asking && next.as_ref().is_none_or(|(best, ..)| worth >= *best) {
                next = Some((worth, *address, partner));
            }
        }
        if let Some((_, to, partner)) = next {
            partner.their_digest = None;
            self.asked = Some((to, now + ANSWER_TIMEOUT));
            let items = partner.item(KIND_ASK, 0, &tables.fingerprints());
            self.out.push_back(partner.send(to, items));
        }
    }

    /// Answers the partners' questions, and sends each partner our digest if it is due, or
    /// `KIND_WAITING` while we are not loaded.
    ///
    /// Until we are loaded, we answer only earlier members, which ask us as part of their poll.
    fn send_answers_and_digests(&mut self, own: Rank, tables: &Tables) {
        let is_serving = self.is_loaded && !self.is_held;
        for (to, partner) in self.partners.iter_mut() {
            let is_polled = !self.is_loaded && partner.rank.is_some_and(|rank| rank < own);
            let may_answer = (is_serving || is_polled) && partner.in_flight == 0;
            if let Some(known) = partner.question.take_if(|_| may_answer) {
                let mut items = items_of(&mut tables.others_than(&known), 0);
                items.extend(partner.item(KIND_DONE, if is_serving { ID_LOADED } else { 0 }, &[]));
                self.out.push_back(partner.send(*to, items));
            }
            let is_due = partner
                .sent_digest
                .is_none_or(|digest| digest != self.digest && self.digest_due.is_none());
            if is_serving && is_due && (partner.rank.is_some() || partner.is_subscribed) {
                partner.sent_digest = Some(self.digest);
                let items = partner.item(KIND_DIGEST, self.digest, &[]);
                self.out.push_back(partner.send(*to, items));
            } else if !self.is_loaded && !partner.is_informed {
                let items = partner.item(KIND_WAITING, 0, &[]);
                self.out.push_back(partner.send(*to, items));
            }
        }
    }

    /// The next message to send.
    pub fn poll_output(&mut self) -> Option<Message> {
        self.out.pop_front()
    }

    /// Returns a former partner. The caller must cancel the pending messages to it, or the mesh
    /// would search the whole room for a route to that member.
    pub(crate) fn poll_dropped(&mut self) -> Option<PeerId> {
        self.dropped.pop()
    }

    /// When [`advance`](Self::advance) is due, if nothing else happens before.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let deadlines = [
            self.asked.map(|(_, end)| end),
            self.digest_due.map(|(due, _)| due),
            self.retry_at,
            self.poll_end,
            self.search_at,
            self.audience.due,
        ];
        deadlines.into_iter().flatten().min()
    }
}

impl Partner {
    /// Encodes an item for this partner. `number` is one of the `KIND_` constants.
    fn item(&self, number: u64, id: u64, body: &[u8]) -> Vec<u8> {
        let is_afar = self.rank.is_some() && self.link.is_none();
        let mut item = Item::new(ItemKind::State, if is_afar { NAME_FROM_AFAR } else { "" });
        item.number = number;
        item.id = id;
        item.body = body;
        item.encode()
    }

    /// Builds a message to this partner, and counts it as in flight.
    const fn send(&mut self, to: PeerId, items: Vec<u8>) -> Message {
        self.in_flight = self.in_flight.saturating_add(1);
        self.is_informed = true;
        Message { to, items }
    }
}

/// Decodes the fingerprints in a question, and sorts them.
fn fingerprints(body: &[u8]) -> Vec<u64> {
    let mut known = Vec::new();
    for bytes in body.as_chunks().0 {
        known.push(u64::from_be_bytes(*bytes));
    }
    sort(&mut known);
    known
}

/// Encodes one item for each state that has writes.
fn items_of(states: &mut dyn Iterator<Item = (&str, Vec<u8>)>, id: u64) -> Vec<u8> {
    let mut items = Vec::new();
    for (name, writes) in states {
        // The first byte is the format.
        if writes.len() > 1 {
            let mut item = Item::new(ItemKind::State, name);
            item.number = KIND_WRITES;
            item.id = id;
            item.body = &writes;
            items.extend(item.encode());
        }
    }
    items
}
