//! Combines the state machines of this crate into a whole peer, without I/O.
//!
//! The mesh, signalling, direct messages, the member list and shared states each solve one problem,
//! and the output of one is often the input of another. [`Peer`] connects them, so that the library
//! and the simulator run the same logic.
//!
//! # Terms
//!
//! - A *membership* lasts from joining a swarm (a room, as the tracker identifies it) until leaving
//!   it. Each has its own [`Peer`].
//! - The driver owns the sockets and timers. It feeds inputs to the peer and carries out each
//!   [`Output`].
//! - A *turn* is one iteration of the driver's loop. It ends with [`Peer::advance`], and the next
//!   one must begin no later than [`Peer::poll_timeout`].
//! - A *call* is an operation of the application that gets exactly one [`Output::Answer`].
//! - An *item* is a unit of a channel, request, file or shared state. One message can carry several
//!   items, and the items of one *stream* stay in order. A *plain* message carries only the
//!   application's bytes.
//! - A message with a *`latest` key* may be replaced by a newer one with the same key, as suits
//!   cursor positions.
//! - A *record* is a member's signed entry in the member list. (`keep` has log records, which are
//!   unrelated.)
//! - A member is *in* once it has a *rank*, which says when it entered the room. A *writer* is a
//!   member that may change shared states. The *host* is the writer with the earliest rank, among
//!   those that can host. A member is *current* when its shared states are up to date.
//!
//! # Example: a turn that sends a broadcast
//!
//! ```text
//! driver                           Peer
//!   | -- broadcast(data, call) ---> |   `sender` queues the message.
//!   | -- poll_output() -----------> |   `signer` signs it, and the mesh chooses the links.
//!   | <------------- Output::Send - |   The driver writes the frame to those links.
//!   | -- poll_output() -----------> |
//!   | <----------- Output::Answer - |   The application learns the message's id.
//!   | -- advance() ---------------> |   The turn ends.
//!   | -- poll_timeout() ----------> |   The driver waits until then, or for the next input.
//! ```
//!
//! The diagram omits some outputs. After its inputs, and again after `advance`, the driver calls
//! [`Peer::poll_output`] until that returns `None`. The peer does most of its work inside these
//! calls, so the [`Surroundings`] that it queries already reflect all earlier outputs.
//!
//! # Files
//!
//! - Types for the driver: `interface`.
//! - Validating incoming frames: `frames`, `signatures`, `bridged`.
//! - Sending frames: `mesh_outputs`, `pacer`.
//! - Sending broadcasts: `sender`, `signer`.
//! - Direct messages, requests and `latest` values: `direct`, `callers`, `requests`, `latest`.
//! - Delivering to the application: `items`, `early`.
//! - Access control with passes: `gate`, `renewal`.
//! - Resynchronising, the host and shared states: `room`, `documents`. The decisions are made in
//!   the crate's module `election`.
//! - Recovering from crashes and partitions: `healing`, `search`, `host_timeout`.
//! - Absences of other members and of this peer: `absence`, `waking`. The decisions are made in the
//!   crate's module `liveness`, and `verdicts` carries them out.
//! - Persistence: `keep`.
//! - Leaving without losing messages: `departure`.

mod absence;
pub mod bridged;
mod callers;
mod departure;
mod direct;
mod documents;
mod early;
pub mod frames;
mod gate;
mod healing;
mod host_timeout;
mod interface;
mod items;
pub mod keep;
mod latest;
mod mesh_outputs;
mod pacer;
mod presence;
mod renewal;
mod requests;
mod room;
mod search;
mod sender;
pub mod signatures;
mod signer;
#[cfg(test)]
mod tests;
mod verdicts;
mod waking;
#[cfg(test)]
pub(crate) mod world;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::description::Hello;
use easypeers_proto::wire::frame::Frame;
use easypeers_proto::{InfoHash, PeerId};

use self::callers::Callers;
use self::departure::Departure;
pub use self::documents::{Documents, SharedDocuments, Standing};
use self::early::EarlyMessages;
use self::host_timeout::Heartbeats;
pub use self::interface::{
    Answer, Body, Call, Data, Encoded, Failure, Origin, Outgoing, Output, Settings, Surroundings,
    Turn,
};
use self::latest::NO_ID;
use self::pacer::{MAX_HELD_BYTES, Pacer};
use self::presence::Presence;
use self::renewal::Renewal;
use self::requests::Requests;
pub use self::requests::{MAX_REQUESTS, Refusal, is_for_host};
use self::room::Room;
use self::search::Search;
pub use self::sender::Pieces;
use self::sender::{Event, Sender};
pub use self::signer::{Crypto, Ed25519, Signer};
use self::waking::Outage;
use crate::direct::Directs;
pub use crate::election::{Count, HOST_TIMEOUTS};
use crate::latest::{Seen, Value, Values};
use crate::liveness::Liveness;
use crate::members::Members;
use crate::mesh::{Delivered, Input, LinkId, Mesh};
use crate::message::Signed;
use crate::signal::{self, Signal};
use crate::stretch::Stretch;
use crate::time::{Mono, Now};
use crate::tracker::TrackerId;

/// The steps that end a turn, in order. All outputs of one step are taken before the next step
/// runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Expires requests, adapts the timeouts to the load, and runs the member list.
    Members,
    /// Enters the room or resynchronises if necessary, and continues a graceful close.
    Enter,
    /// Searches for lost members, chooses the host, and synchronises the shared states.
    Room,
    /// Sends direct messages, and releases the held frames that are due.
    Directs,
    Done,
}

/// A peer's membership of one swarm.
#[derive(Debug)]
pub struct Peer {
    /// The time of the last input.
    now: Now,
    /// Our peer address. In the mode that is compatible with Easypeers 1, it may differ from the
    /// address of our identity.
    me: PeerId,
    topic: InfoHash,
    mesh: Mesh,
    signal: Signal,
    directs: Directs,
    members: Members,
    signer: Signer,
    sender: Sender,
    callers: Callers,
    values: Values<Call>,
    seen: Seen,
    presence: Presence,
    requests: Requests,
    early: EarlyMessages,
    renewal: Renewal,
    room: Room,
    search: Search,
    liveness: Liveness,
    heartbeats: Heartbeats,
    /// Set while this peer is cut off from the room, until it has entered again.
    outage: Option<Outage>,
    /// When a tracker last delivered an offer or an answer from another peer.
    introduced_at: Option<Mono>,
    pacer: Pacer,
    departure: Departure,
    /// The last allowed member left the list while this peer still had a link.
    has_last_member_left: bool,
    /// The pending calls of [`flush_silently`](Self::flush_silently).
    silent_flushes: Vec<Call>,
    /// How much the room's size and our load lengthen timeouts. It is updated once per turn.
    stretch: Stretch,
    /// Listed members that the application does not allow.
    blocked: Vec<PeerId>,
    /// When members were last unblocked, in milliseconds since 1970. What they have sent before is
    /// not delivered.
    unblocked: Vec<(PeerId, u64)>,
    /// Records have arrived, for which messages may be waiting.
    has_new_records: bool,
    /// The sender may have work, and must run before the next [`Step`].
    is_sending: bool,
    step: Step,
    out: VecDeque<Output>,
}

impl Peer {
    /// Starts a membership. `delivered` names the broadcasts that the application received in an
    /// earlier membership of this swarm, so that they are not delivered twice.
    #[must_use]
    pub fn new(now: Now, settings: Settings<'_>, delivered: &Delivered) -> Self {
        let Settings {
            identity,
            topic,
            name,
            profile,
            ..
        } = settings;
        let (me, epoch, seed) = (
            settings.mesh.me,
            settings.mesh.started_ms,
            settings.mesh.seed,
        );
        let mut mesh = Mesh::new(settings.mesh);
        mesh.resume(now, delivered);
        let mut members = Members::new(now, epoch, Arc::clone(&identity), topic, name, profile);
        let key = settings.documents.lock().key.clone();
        let mut room = Room::new(me, settings.documents, settings.generation);
        if let Some(key) = key {
            room.set_key(&key, &topic);
            members.set_key(key);
        }
        Self {
            now,
            me,
            topic,
            mesh,
            signal: Signal::new(signal::Settings {
                me,
                has_password: settings.has_password,
                seed: !seed,
            }),
            directs: Directs::new(Arc::clone(&identity), epoch, settings.seed),
            members,
            signer: Signer::new(identity, epoch, settings.crypto),
            sender: Sender::default(),
            callers: Callers::default(),
            values: Values::new(seed ^ epoch),
            seen: Seen::default(),
            presence: Presence::default(),
            requests: Requests::default(),
            early: EarlyMessages::default(),
            renewal: Renewal::default(),
            room,
            search: Search::new(),
            liveness: Liveness::default(),
            heartbeats: Heartbeats::default(),
            outage: None,
            introduced_at: None,
            pacer: Pacer::default(),
            departure: Departure::default(),
            has_last_member_left: false,
            silent_flushes: Vec::new(),
            stretch: Stretch::default(),
            blocked: Vec::new(),
            unblocked: Vec::new(),
            has_new_records: false,
            is_sending: false,
            step: Step::Done,
            out: VecDeque::new(),
        }
    }

    #[must_use]
    pub const fn mesh(&self) -> &Mesh {
        &self.mesh
    }

    #[must_use]
    pub const fn members(&self) -> &Members {
        &self.members
    }

    /// Lets the simulator sign messages that break the protocol's rules.
    pub const fn signer(&mut self) -> &mut Signer {
        &mut self.signer
    }

    /// Takes the peer apart, so that the simulator can measure the memory of these two parts.
    #[must_use]
    pub fn into_mesh_and_signal(self) -> (Mesh, Signal) {
        (self.mesh, self.signal)
    }

    /// Handles a validated frame, a link event or a changed setting.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.set_time(now);
        if let Input::Frame {
            link,
            frame: Frame::Passes(passes),
        } = &input
        {
            return self.on_passes(*link, passes);
        }
        if !self.guard_link(&input) {
            return;
        }
        let admitted = match input {
            Input::LinkAdmitted {
                link,
                peer,
                keys: Some(_),
                ..
            } => Some((link, peer)),
            _ => None,
        };
        self.mesh.handle(now, input);
        if let Some((link, peer)) = admitted {
            self.signal.on_admitted(peer);
            self.note_bridge(link, peer);
        }
    }

    /// Notes that the neighbour closes this link on purpose, so that it is not suspected of having
    /// crashed.
    pub fn on_goodbye(&mut self, link: LinkId) {
        self.members.on_goodbye(link);
        if (self.mesh.up_peer(link)).is_some_and(|peer| self.members.get(peer).is_some()) {
            self.mesh.note_exchange(self.now, link);
        }
    }

    /// Marks the next admitted link as one that the driver can replace. Of two links to one peer,
    /// the one with the higher `ordinal` stays. Links through a tracker have even ordinals.
    pub const fn set_next_ordinal(&mut self, ordinal: u32) {
        self.mesh.set_next_ordinal(ordinal);
    }

    /// Whether a replaceable link seems to have failed, so that the driver should open its
    /// replacement.
    #[must_use]
    pub fn is_in_doubt(&self, link: LinkId) -> bool {
        self.mesh.is_in_doubt(link)
    }

    /// How many bytes the queued broadcasts count towards
    /// [`QUEUE_BYTES`](crate::direct::QUEUE_BYTES).
    #[must_use]
    pub const fn queued_bytes(&self) -> usize {
        self.sender.queued_bytes()
    }

    /// Notes that the neighbour is alive, although no complete frame has arrived on this link.
    pub fn on_progress(&mut self, now: Now, link: LinkId) {
        self.mesh.note_progress(now.mono, link);
        if let Some(from) = self.mesh.up_peer(link) {
            self.directs.on_progress(now.mono, from);
        }
    }

    /// Notes that the neighbour on this link has begun to connect a replacement link through a
    /// tracker.
    pub fn on_paired(&mut self, now: Now, link: LinkId) {
        self.set_time(now);
        if let Some(member) = self.mesh.up_peer(link) {
            self.on_returning(member);
        }
        self.on_progress(now, link);
    }

    /// Notes that the tracker that carries this link is throttling it. For a while, silence is no
    /// sign of failure.
    pub fn on_throttled(&mut self, now: Now, link: LinkId) {
        self.mesh.note_throttled(now.mono, link);
    }

    /// Notes that the connection of a link has ended, while the driver waits for its replacement.
    pub fn on_connection_ended(&mut self, link: LinkId) {
        self.mesh.note_ended(link);
    }

    /// The tracker that carries this link has asked both ends to pause their bulk data, or to
    /// resume.
    pub fn set_paused(&mut self, link: LinkId, is_paused: bool) {
        self.mesh.set_paused(link, is_paused);
    }

    /// Notes that the link's transport has received a heartbeat after `since`, and has no
    /// unacknowledged data.
    pub fn on_heartbeat(&mut self, since: Mono, link: LinkId) {
        self.mesh.note_heartbeat(since, link);
    }

    /// Drops a broadcast whose deferred signature check (see `signatures`) has failed, and
    /// penalises the link of its author.
    pub fn discard(&mut self, message: &Signed, author: LinkId) {
        self.mesh.discard(message);
        self.broken_rule(author);
    }

    /// Counts a rejected frame, and penalises the neighbour on this link for breaking the protocol.
    fn broken_rule(&mut self, link: LinkId) {
        self.out.push_back(Output::Rejected);
        self.tell_mesh(Input::BrokenRule(link));
    }

    fn tell_mesh(&mut self, input: Input) {
        self.mesh.handle(self.now, input);
    }

    /// Handles a signalling event: an offer, an answer or the result of a connection attempt.
    ///
    /// Offers and answers also count as signs of life of their sender. They are ignored if we want
    /// no link to that peer, for example because it is blocked or already a neighbour.
    pub fn handle_signal(&mut self, now: Now, input: signal::Input, around: &dyn Surroundings) {
        self.set_time(now);
        match input {
            signal::Input::TrackerLost(_) => self.on_tracker_lost(),
            // This offer waited in the old tracker connection while the device slept, so it is
            // stale. Answering it would only delay our own offers.
            signal::Input::Offer {
                via: signal::Via::Tracker(_),
                ..
            } if self.room.is_reconnecting => return,
            signal::Input::Offer { peer, .. } | signal::Input::Answer { peer, .. } => {
                let is_offer = matches!(input, signal::Input::Offer { .. });
                self.on_introduced(now.mono, peer);
                if !matches!(
                    input,
                    signal::Input::Offer {
                        via: signal::Via::Mesh,
                        ..
                    }
                ) {
                    self.on_met_at_tracker(peer, !is_offer);
                }
                if is_offer && self.has_lost(peer) {
                    self.signal.pardon(now.mono, peer);
                }
            }
            _ => {}
        }
        // A peer of Easypeers 1 can claim any address. A link to such a peer therefore rules out a
        // second v1 link for that address, but not a link to the member that really owns it.
        let is_from_v1 = match &input {
            signal::Input::Offer { sdp, .. } | signal::Input::Answer { sdp, .. } => {
                !is_from_member(sdp)
            }
            _ => false,
        };
        // An offer over the mesh can arrive after its sender's goodbye, and is then stale. A member
        // that really returns sends its offer through a tracker.
        let is_from_mesh = matches!(
            input,
            signal::Input::Offer {
                via: signal::Via::Mesh,
                ..
            } | signal::Input::Invite { .. }
        );
        let (mesh, members, lacks_pass) = (&self.mesh, &self.members, self.lacks_pass());
        // After its goodbye, this peer wants new links only if it has broadcasts that no remaining
        // member has received.
        let is_done = members.has_left() && mesh.received_by_leavers().is_empty();
        self.signal.handle(now.mono, input, |peer| {
            mesh.is_neighbor(*peer)
                || mesh.is_banned(*peer)
                || lacks_pass
                || is_done
                || !around.allows(*peer)
                || (is_from_mesh && members.is_gone(*peer) && !members.is_lost(*peer))
                || (is_from_v1 && mesh.is_v1_neighbor(*peer))
        });
    }

    /// Tells signalling that the schedule allows an announce to this tracker.
    pub fn on_announce_due(&mut self, now: Now, tracker: TrackerId, around: &dyn Surroundings) {
        let due = signal::Input::Due {
            tracker,
            offers_to_publish: self.mesh.offers_to_publish(),
            open_links: self.mesh.neighbors().count(),
        };
        self.handle_signal(now, due, around);
    }

    /// Handles the swarm size that a tracker has reported.
    pub fn on_swarm_size(
        &mut self,
        now: Now,
        tracker: TrackerId,
        size: usize,
        around: &dyn Surroundings,
    ) {
        self.handle(now, Input::SwarmSize(size));
        self.handle_signal(now, signal::Input::SwarmSize { tracker, size }, around);
        self.search.on_count(now.mono, self.signal.swarm_size());
    }

    /// Queues a broadcast. With a `stream`, `data` is an item of a channel, and otherwise a plain
    /// message. It replaces a queued broadcast with the same `latest` key.
    pub fn broadcast(
        &mut self,
        now: Now,
        stream: Option<u32>,
        data: Data,
        latest: Option<String>,
        call: Call,
    ) {
        self.set_time(now);
        let latest = match (stream, latest) {
            (Some(stream), Some(key)) => {
                let value = Value {
                    to: None,
                    stream,
                    key,
                    item: data.1,
                };
                return self.send_latest(value, call);
            }
            (_, latest) => latest,
        };
        let lane = stream.map_or(Lane::PLAIN, Lane);
        // An application that awaits each call must not be slowed down by the pacer. So a value
        // that can share an envelope counts as sent at once, and anything else ends the wait.
        let mut calls = vec![call];
        if self.pacer.holds_own() {
            let bytes = self.sender.queued_bytes().saturating_add(data.1.len());
            if stream.is_some() && bytes < MAX_HELD_BYTES {
                calls.clear();
                self.out
                    .push_back(Output::Answer(call, Ok(Answer::Sent(NO_ID))));
            } else {
                self.pacer.release_own(Mono::MAX);
            }
        }
        self.sender.broadcast(now.mono, data, lane, latest, calls);
        // Items wait for the end of the turn, so that several can share one signed envelope.
        self.is_sending |= stream.is_none();
    }

    /// Answers `call` once a neighbour has confirmed all earlier broadcasts and state writes. The
    /// call fails if they stop making progress.
    pub fn flush(&mut self, now: Now, call: Call) {
        self.set_time(now);
        self.broadcast_writes();
        self.flush_latest();
        self.sender.flush(call);
        self.pacer.release_own(Mono::MAX);
        self.is_sending = true;
    }

    /// Like [`flush`](Self::flush), for a wait that the application has not asked for. A loss is
    /// then still reported to the application's next flush.
    pub fn flush_silently(&mut self, now: Now, call: Call) {
        self.silent_flushes.push(call);
        self.flush(now, call);
    }

    /// Continues a large broadcast with the chunks that [`Output::Cut`] requested.
    pub fn on_pieces(&mut self, now: Now, pieces: Pieces) {
        self.set_time(now);
        self.sender.on_pieces(now, pieces, &mut self.signer);
    }

    /// Signs and broadcasts a message of the protocol itself, such as the lookup of a member. It
    /// bypasses the application's queue.
    pub fn publish(&mut self, now: Now, kind: Kind, payload: &[u8]) {
        if (kind == Kind::Beacon || !self.mesh.is_queue_full())
            && let Some(signed) = self
                .signer
                .sign(now.wall_ms, kind, Content::Binary, payload)
        {
            let (message, chunks) = (Arc::new(signed), Vec::new());
            self.handle(now, Input::Publish { message, chunks });
        }
    }

    /// Whether the application uses channels although none of our neighbours supports them.
    #[must_use]
    pub fn lacks_channels(&self) -> bool {
        self.sender.lacks_channels(&self.mesh)
    }

    /// Begins a turn because the deadline of [`poll_timeout`](Self::poll_timeout) has passed.
    pub fn on_timeout(&mut self, now: Now) {
        self.pacer.on_timer();
        self.handle(now, Input::Timeout);
    }

    /// Ends a turn: runs the timers that are due, and sends what was queued during the turn.
    pub fn advance(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        if (self.signal.poll_timeout()).is_some_and(|due| due <= now.mono) {
            self.handle_signal(now, signal::Input::Timeout, around);
        }
        self.advance_passes();
        self.advance_latest();
        self.is_sending = true;
        self.step = Step::Members;
    }

    /// Runs the peer's parts until one has an output for the driver. Returns `None` when all are
    /// idle.
    pub fn poll_output(&mut self, around: &dyn Surroundings) -> Option<Output> {
        loop {
            if let Some(output) = self.out.pop_front() {
                return Some(output);
            } else if let Some(output) = self.mesh.poll_output() {
                self.on_mesh(output, around);
            } else if let Some(output) = self.directs.poll_output() {
                self.on_direct_output(output, around);
            } else if let Some(output) = self.members.poll_output() {
                self.on_members_output(output, around);
            } else if std::mem::take(&mut self.has_new_records) {
                self.release_listed(around);
            } else if let Some(output) = self.signal.poll_output() {
                self.on_signal_output(output);
            } else if let Some(event) = self.sender.poll_event() {
                self.on_sender_event(event);
            } else if self.is_sending {
                self.is_sending = self.send_next(around);
            } else if self.step == Step::Done {
                return None;
            } else {
                self.step = self.take_step(around);
            }
        }
    }

    /// Runs the current step, and returns the next one.
    fn take_step(&mut self, around: &dyn Surroundings) -> Step {
        match self.step {
            Step::Members => {
                self.requests.expire(self.now.mono, &mut self.out);
                self.advance_watched();
                let is_judging = self.members.is_judging();
                let round_trip = is_judging.then(|| self.mesh.survey(self.now));
                let lateness = (!around.is_throttled()).then(|| self.mesh.lateness());
                self.stretch = Stretch {
                    listed: self.members.digest().count,
                    counted: self.mesh.swarm_size(),
                    lateness: lateness
                        .map_or(Duration::ZERO, |lateness| lateness.get(self.now.mono)),
                    stall: lateness
                        .map_or(Duration::ZERO, |lateness| lateness.longest(self.now.mono)),
                    is_saturated: lateness.is_some() && self.mesh.overload(self.now.mono).is_some(),
                };
                self.mesh.set_room_size(self.stretch.room_size());
                let is_alone = !self.is_linked() && self.is_alone();
                self.mesh.set_alone(is_alone);
                self.members
                    .set_pace(round_trip.unwrap_or_default(), self.stretch);
                self.members
                    .advance(self.now.mono, &self.mesh.member_neighbors());
                Step::Enter
            }
            Step::Enter => {
                self.enter();
                self.advance_departure();
                Step::Room
            }
            Step::Room => {
                self.advance_presence();
                self.advance_search();
                self.advance_room(around);
                Step::Directs
            }
            Step::Directs | Step::Done => {
                if self.advance_directs(around) {
                    return Step::Directs;
                }
                if self.pacer.release_own(self.now.mono) {
                    self.is_sending = true;
                    return Step::Directs;
                }
                let out = &mut self.out;
                self.pacer.release(self.now.mono, |link| {
                    let is_held = around.is_held(link);
                    out.extend(is_held.then_some(Output::Release(link)));
                    is_held
                });
                self.end_turn(around);
                Step::Done
            }
        }
    }

    /// Hands the application's next broadcast to the mesh. Returns whether the sender should run
    /// again.
    fn send_next(&mut self, around: &dyn Surroundings) -> bool {
        let expects_return = self.expects_return();
        self.mesh.set_expects_return(expects_return);
        // While a tracker answers, it is the other members that are away, and not this peer.
        let is_online = self.room.election.count.others.is_some() && !self.lacks_pass();
        let (is_alone, mesh) = (self.is_alone() || (expects_return && is_online), &self.mesh);
        let must_wait = self.doubts_clock() || self.pacer.holds_own();
        let has_room = |size| {
            if must_wait {
                return Some(false);
            }
            let room = mesh.up_links().map(|(link, _)| around.has_room(link, size));
            room.reduce(|some, other| some || other)
        };
        self.sender.is_deserted = self.is_deserted();
        self.signer.is_viewer = !self.members.can_write(self.me);
        self.sender
            .next(self.now, mesh, has_room, is_alone, &mut self.signer)
    }

    fn on_sender_event(&mut self, event: Event) {
        match event {
            Event::Publish(message, chunks) => {
                self.out.push_back(Output::Sent);
                self.tell_mesh(Input::Publish { message, chunks });
            }
            Event::RequestConfirmation => self.mesh.hurry(self.now),
            Event::Cut(data) => self.out.push_back(Output::Cut(data)),
            Event::Answer(room::STATE_WRITES_CALL, _) => self.room.on_writes_sent(),
            Event::Answer(call, result) => {
                let is_silent = self.silent_flushes.contains(&call);
                self.silent_flushes.retain(|flush| *flush != call);
                if let (Err(Failure::NotReceived(ids)), false) = (&result, is_silent) {
                    self.mesh.on_reported(ids);
                }
                self.out.push_back(Output::Answer(call, result));
            }
        }
    }

    /// When the next turn is due, if nothing else happens before.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let deadlines = [
            self.deadline_without_room(),
            self.room.deadline(),
            self.liveness.next_pulse(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// The earliest deadline of all parts except `room` and the sleep detector.
    fn deadline_without_room(&self) -> Option<Mono> {
        let deadlines = [
            self.mesh.poll_timeout(),
            self.signal.poll_timeout(),
            self.directs.poll_timeout(),
            self.members.poll_timeout(),
            self.values.poll_timeout(),
            self.requests.deadline(),
            self.early.deadline(),
            self.presence.deadline(self.now.mono),
            self.passes_deadline(),
            self.sender.deadline(),
            self.pacer.deadline(),
            self.departure.deadline,
            self.search.deadline(),
            self.liveness.deadline(),
            self.departure.recount_at,
            self.heartbeats.deadline,
        ];
        deadlines.into_iter().flatten().min()
    }

    /// The first step of leaving: sends the last writes, and delivers the items that wait for their
    /// sender's record. More turns may follow.
    pub fn finish(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        self.broadcast_writes();
        self.flush_latest();
        self.release_all_early(around);
        self.pacer.release_own(Mono::MAX);
        self.is_sending = true;
        self.step = Step::Directs;
    }

    /// The second step of leaving: delivers and acknowledges the messages that were held back to
    /// keep their order. Pass the result to [`new`](Self::new) when joining this swarm again.
    pub fn deliver_rest(&mut self, now: Now, around: &dyn Surroundings) -> Delivered {
        self.set_time(now);
        self.directs.leave();
        self.mesh.release_held(now);
        while let Some(output) = self.mesh.poll_output() {
            self.on_mesh(output, around);
        }
        self.release_all_early(around);
        self.mesh.delivered(now)
    }

    /// The last step of leaving: says goodbye, and fails the calls whose messages are unsent. The
    /// driver then closes the links.
    pub fn leave(&mut self) {
        self.say_goodbye();
        self.sender.give_up();
        self.requests.give_up(&mut self.out);
    }
}

/// Whether a session description claims to come from a member, as opposed to a peer of Easypeers 1.
/// Only the link's AUTH frame proves the claim.
fn is_from_member(sdp: &str) -> bool {
    matches!(Hello::read(sdp), Ok(Some(_)))
}
