//! One membership of one swarm, without I/O. The library and the simulator both run it. It is no part of this crate's API, and
//! changes without notice.
//!
//! A driver hands over what has happened, and then takes outputs until there are none. It ends each turn with [`Peer::advance`],
//! and begins one at [`Peer::poll_timeout`] at the latest. The peer works only while its outputs are taken, so what it asks its
//! [`Surroundings`] includes the effects of all earlier outputs.
//!
//! - `frames`, `bridged`: checks of what arrives on a link, which a driver makes first. `signatures`: checks that can wait.
//! - `effects`: what the mesh wants. `pacer`: when frames go out that may share a packet.
//! - `sender`, `signer`: our broadcasts. `direct`, `callers`: our direct messages, and who waits for their receipts.
//! - `latest`: values of channels of which only the newest counts.
//! - `items`, `early`, `requests`: members, and what arrives for channels and handlers.
//! - `departure`: how the last messages and the goodbye reach a member that stays.
//! - `gate`: whose links and messages count. `renewal`: this peer's own pass.
//! - `life`, `sleep`: resynchronising and being current. `room`, `documents`: the host and the shared states. `keep`: documents in a store.

pub mod bridged;
mod callers;
mod departure;
mod direct;
mod documents;
mod early;
mod effects;
pub mod frames;
mod gate;
mod interface;
mod items;
pub mod keep;
mod latest;
mod life;
mod pacer;
mod renewal;
mod requests;
mod room;
mod sender;
pub mod signatures;
mod signer;
mod sleep;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) mod world;

use std::collections::VecDeque;
use std::sync::Arc;

use easypeers_proto::crypto::envelope::{Content, Kind};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::description::Hello;
use easypeers_proto::wire::frame::Addition;
use easypeers_proto::{InfoHash, MessageId, PeerId};

use self::callers::Callers;
use self::departure::Departure;
pub use self::documents::{Documents, SharedDocuments, Standing};
use self::early::EarlyMessages;
pub use self::interface::{
    Answer, Body, Call, Count, Data, Encoded, Failure, Origin, Outgoing, Output, Settings,
    Surroundings, Turn,
};
use self::pacer::Pacer;
use self::renewal::Renewal;
use self::requests::Requests;
pub use self::requests::{MAX_REQUESTS, Refusal, is_for_host};
use self::room::Room;
pub use self::sender::{CHANNEL, Pieces};
use self::sender::{Event, Sender};
pub use self::signer::{Crypto, Ed25519, Signer};
use crate::direct::Directs;
use crate::latest::{Seen, Value, Values};
use crate::members::Members;
use crate::mesh::{Delivered, Input, LinkId, Mesh};
use crate::signal::{self, Signal};
use crate::stretch::Stretch;
use crate::time::{Mono, Now};
use crate::tracker::TrackerId;

/// The steps that end a turn, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Members,
    Enter,
    Room,
    Directs,
    Done,
}

/// A peer's membership of one swarm.
#[derive(Debug)]
pub struct Peer {
    /// The time of the last input.
    now: Now,
    /// In compatibility mode, this may be another address than that of the identity.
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
    requests: Requests,
    early: EarlyMessages,
    renewal: Renewal,
    room: Room,
    pacer: Pacer,
    departure: Departure,
    /// The member list has become empty while this peer had a link.
    has_last_member_left: bool,
    /// As of the end of the last turn.
    stretch: Stretch,
    /// Listed members that the application does not allow.
    blocked: Vec<PeerId>,
    /// The sender has its turn before the next step.
    is_sending: bool,
    step: Step,
    out: VecDeque<Output>,
}

impl Peer {
    /// `delivered` is what the application got in an earlier membership of this swarm.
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
        mesh.listen(CHANNEL);
        mesh.resume(delivered);
        let mut members = Members::new(now, Arc::clone(&identity), topic, name, profile);
        let key = settings.documents.lock().key.clone();
        let mut room = Room::new(settings.documents, settings.generation);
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
            requests: Requests::default(),
            early: EarlyMessages::default(),
            renewal: Renewal::default(),
            room,
            pacer: Pacer::default(),
            departure: Departure::default(),
            has_last_member_left: false,
            stretch: Stretch::default(),
            blocked: Vec::new(),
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

    /// For a simulated peer that breaks the rules.
    pub const fn signer(&mut self) -> &mut Signer {
        &mut self.signer
    }

    /// For a simulation that weighs them.
    #[must_use]
    pub fn into_mesh_and_signal(self) -> (Mesh, Signal) {
        (self.mesh, self.signal)
    }

    /// Takes a checked frame, news of a link, or a setting.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.set_time(now);
        if !self.guard_link(&input) {
            return;
        }
        if let Input::LinkAdmitted {
            peer,
            keys: Some(_),
            ..
        } = input
        {
            self.signal.on_admitted(peer);
        }
        self.mesh.handle(now, input);
    }

    pub fn handle_addition(&mut self, now: Now, link: LinkId, frame: Addition) {
        self.set_time(now);
        match frame {
            Addition::Passes(frame) => self.on_passes(link, &frame),
            frame => self.mesh.handle_addition(now, link, frame),
        }
    }

    /// The neighbour has said goodbye, so the end of this link says nothing about it.
    pub fn on_goodbye(&mut self, link: LinkId) {
        self.members.on_goodbye(link);
    }

    /// The driver can replace the link that it reports next as admitted. Of two links to one peer,
    /// the one with the higher rank stays. Even ranks go through a tracker.
    pub const fn set_next_rank(&mut self, rank: u32) {
        self.mesh.set_next_rank(rank);
    }

    /// Whether such a link seems to have failed, so that the driver should make its successor.
    #[must_use]
    pub fn is_in_doubt(&self, link: LinkId) -> bool {
        self.mesh.is_in_doubt(link)
    }

    /// What the broadcasts that wait count towards [`QUEUE_BYTES`](crate::direct::QUEUE_BYTES).
    #[doc(hidden)]
    #[must_use]
    pub const fn queued_bytes(&self) -> usize {
        self.sender.queued_bytes()
    }

    /// The neighbour is alive, although no whole frame has arrived on this link.
    pub fn on_progress(&mut self, now: Now, link: LinkId) {
        self.mesh.note_progress(now.mono, link);
        if let Some(from) = self.mesh.up_peer(link) {
            self.directs.on_progress(now.mono, from);
        }
    }

    /// The tracker that carries this link holds bytes of it back, so its silence means nothing for a while.
    #[doc(hidden)]
    pub fn on_throttled(&mut self, now: Now, link: LinkId) {
        self.mesh.note_throttled(now.mono, link);
    }

    /// The tracker that carries this link has asked both ends to pause their bulk data, or to resume.
    #[doc(hidden)]
    pub fn set_paused(&mut self, link: LinkId, is_paused: bool) {
        self.mesh.set_paused(link, is_paused);
    }

    /// The connection of this link has had a heartbeat since this time, and everything that was sent along it is acknowledged.
    #[doc(hidden)]
    pub fn on_heartbeat(&mut self, since: Mono, link: LinkId) {
        self.mesh.note_heartbeat(since, link);
    }

    /// The signature of a broadcast that came along its author's link does not fit.
    pub fn discard(&mut self, id: &MessageId, author: LinkId) {
        self.mesh.discard(id);
        self.broken_rule(author);
    }

    fn broken_rule(&mut self, link: LinkId) {
        self.out.push_back(Output::Rejected);
        self.tell_mesh(Input::BrokenRule(link));
    }

    fn tell_mesh(&mut self, input: Input) {
        self.mesh.handle(self.now, input);
    }

    /// Takes news of an offer, an answer or an attempt to connect.
    pub fn handle_signal(&mut self, now: Now, input: signal::Input, around: &dyn Surroundings) {
        self.set_time(now);
        // A link to a peer of Easypeers 1 is reason enough to refuse it another one. It is no reason to
        // refuse the member whose address that peer may claim.
        let is_from_v1 = match &input {
            signal::Input::Offer { sdp, .. } | signal::Input::Answer { sdp, .. } => {
                !is_from_member(sdp)
            }
            _ => false,
        };
        // A goodbye can overtake what its member has sent over the mesh. One that returns comes through a tracker.
        let is_from_mesh = matches!(
            input,
            signal::Input::Offer {
                via: signal::Via::Mesh,
                ..
            } | signal::Input::Invite { .. }
        );
        let (mesh, members, lacks_pass) = (&self.mesh, &self.members, self.lacks_pass());
        // After its goodbye, this peer wants new links only to hand messages on.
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

    /// A tracker may be sent an announce.
    pub fn on_announce_due(&mut self, now: Now, tracker: TrackerId, around: &dyn Surroundings) {
        let due = signal::Input::Due {
            tracker,
            offers_to_publish: self.mesh.offers_to_publish(),
            open_links: self.mesh.neighbors().count(),
        };
        self.handle_signal(now, due, around);
    }

    /// A tracker counts this many members.
    pub fn on_swarm_size(
        &mut self,
        now: Now,
        tracker: TrackerId,
        size: usize,
        around: &dyn Surroundings,
    ) {
        self.handle(now, Input::SwarmSize(size));
        self.handle_signal(now, signal::Input::SwarmSize { tracker, size }, around);
    }

    /// Queues a broadcast: a plain one, or with a stream an item of a channel. If one with the same key for `latest` still waits,
    /// the new one takes its place.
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
        let lane = stream.map_or(Lane::PLAIN, |stream| Lane::new(CHANNEL, stream));
        (self.sender).broadcast(now.mono, data, lane, latest, vec![call]);
        // Items wait for the end of the turn, because they share envelopes.
        self.is_sending |= stream.is_none();
    }

    /// Answers once a neighbour has all broadcasts and writes so far, or none of them makes progress.
    pub fn flush(&mut self, now: Now, call: Call) {
        self.set_time(now);
        self.broadcast_writes();
        self.flush_latest();
        self.sender.flush(call);
        self.is_sending = true;
    }

    /// Takes what [`Output::Cut`] has asked for.
    pub fn on_pieces(&mut self, now: Now, pieces: Pieces) {
        self.set_time(now);
        self.sender.on_pieces(now, pieces, &mut self.signer);
    }

    /// Signs and sends a message that is not the application's.
    pub fn publish(&mut self, now: Now, kind: Kind, payload: &[u8]) {
        if let Some(signed) = (self.signer).sign(now.wall_ms, kind, Content::Binary, payload) {
            let (message, chunks) = (Arc::new(signed), Vec::new());
            self.handle(now, Input::Publish { message, chunks });
        }
    }

    /// Whether the application uses channels, and no neighbour takes them.
    #[must_use]
    pub fn lacks_channels(&self) -> bool {
        self.sender.lacks_channels(&self.mesh)
    }

    /// The time of [`poll_timeout`](Self::poll_timeout) has come.
    pub fn on_timeout(&mut self, now: Now) {
        self.pacer.on_timer();
        self.handle(now, Input::Timeout);
    }

    /// Ends a turn: runs the timers, and sends what has gathered.
    pub fn advance(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        if (self.signal.poll_timeout()).is_some_and(|due| due <= now.mono) {
            self.handle_signal(now, signal::Input::Timeout, around);
        }
        self.advance_passes();
        self.advance_latest();
        (self.is_sending, self.step) = (true, Step::Members);
    }

    /// The next thing to be done or known.
    pub fn poll_output(&mut self, around: &dyn Surroundings) -> Option<Output> {
        loop {
            if let Some(output) = self.out.pop_front() {
                return Some(output);
            } else if let Some(effect) = self.mesh.poll_effect() {
                self.on_effect(effect, around);
            } else if let Some(output) = self.directs.poll_output() {
                self.on_direct_output(output, around);
            } else if let Some(output) = self.members.poll_output() {
                self.on_members_output(output, around);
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

    /// Returns the next step.
    fn take_step(&mut self, around: &dyn Surroundings) -> Step {
        match self.step {
            Step::Members => {
                self.requests.expire(self.now.mono, &mut self.out);
                let is_judging = self.members.is_judging();
                let round_trip = is_judging.then(|| self.mesh.survey(self.now));
                let lateness = (!around.is_throttled()).then(|| self.mesh.lateness(self.now.mono));
                self.stretch = Stretch {
                    listed: self.members.digest().count,
                    counted: self.mesh.swarm_size(),
                    lateness: lateness.unwrap_or_default(),
                };
                self.mesh.set_room_size(self.stretch.room_size());
                (self.members).set_pace(round_trip.unwrap_or_default(), self.stretch);
                (self.members).advance(self.now.mono, &self.mesh.member_neighbors());
                Step::Enter
            }
            Step::Enter => {
                self.enter();
                self.advance_departure();
                Step::Room
            }
            Step::Room => {
                self.advance_room(around);
                Step::Directs
            }
            Step::Directs | Step::Done => {
                if self.advance_directs(around) {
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

    /// Gives the mesh the next broadcast of the application. Returns whether there was one.
    fn send_next(&mut self, around: &dyn Surroundings) -> bool {
        let mesh = &self.mesh;
        let has_room = |size| {
            let room = mesh.up_links().map(|(link, _)| around.has_room(link, size));
            room.reduce(|some, other| some || other)
        };
        let is_alone = self.is_alone();
        self.sender.is_deserted = self.is_deserted();
        (self.sender).next(self.now, mesh, has_room, is_alone, &mut self.signer)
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
                if let Err(Failure::NotReceived(ids)) = &result {
                    self.mesh.on_reported(ids);
                }
                self.out.push_back(Output::Answer(call, result));
            }
        }
    }

    /// When the next turn is due, if nothing else happens before.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let room = self.room.deadline();
        self.deadline_without_room().into_iter().chain(room).min()
    }

    /// The deadline of all parts but the room.
    fn deadline_without_room(&self) -> Option<Mono> {
        let deadlines = [
            self.mesh.poll_timeout(),
            self.signal.poll_timeout(),
            self.directs.poll_timeout(),
            self.members.poll_timeout(),
            self.values.poll_timeout(),
            self.requests.deadline(),
            self.early.deadline(),
            self.passes_deadline(),
            self.sender.deadline(),
            self.pacer.deadline(),
            self.departure.deadline,
        ];
        deadlines.into_iter().flatten().min()
    }

    /// The first step of leaving: the last writes go out, and items that wait are delivered. Turns may follow.
    pub fn finish(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        self.broadcast_writes();
        self.flush_latest();
        self.release_early(Mono::MAX, around);
        (self.is_sending, self.step) = (true, Step::Directs);
    }

    /// The second step: delivers what has waited for its order, and acknowledges it. Returns what the application has had.
    pub fn deliver_rest(&mut self, now: Now) -> Delivered {
        self.set_time(now);
        self.directs.leave();
        self.mesh.release_held(now);
        self.mesh.delivered()
    }

    /// The last step: says goodbye to the members, and fails what is not sent. The driver then closes the links.
    pub fn leave(&mut self) {
        self.members.leave();
        self.sender.give_up();
        self.requests.give_up(&mut self.out);
    }
}

/// Whether a description says that it is a member's. It proves nothing: AUTH on the link does.
#[must_use]
pub fn is_from_member(sdp: &str) -> bool {
    matches!(Hello::read(sdp), Ok(Some(_)))
}
