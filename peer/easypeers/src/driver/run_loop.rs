//! One membership of one swarm: its parts, and the loop that runs them.
//!
//! The loop waits for links, trackers, tasks, timers and the application. It hands what arrives to
//! the part that is responsible, and carries out the [`Action`]s that the part returns, in their
//! order. Parts do not know each other: what one needs to know of another is an argument.

mod app;
mod direct;
mod mesh_output;
mod room;
mod tracker_event;

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::direct::Directs;
use easypeers_core::members::Members;
use easypeers_core::mesh::{Delivered, Input, LinkId, Mesh, Reason, Settings};
use easypeers_core::session::Credentials;
use easypeers_core::signal::{self, Signal};
use easypeers_core::time::Mono;
#[cfg(target_family = "wasm")]
use easypeers_core::topology::BROWSER_FLIP_INTERVAL;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::place::Lane;
use futures_util::future::OptionFuture;
use tokio::sync::{mpsc, oneshot};

use super::action::Action;
use super::command::{Change, Command, Reply};
use super::dialer::{self, Dialer, Job};
use super::direct::Callers;
use super::ice_list::IceList;
use super::link_table::LinkTable;
use super::pacer::{Hold, Pacer};
use super::report::{Report, Snapshot};
use super::requests::{Handled, Requests};
use super::sender::{CHANNEL, NO_CHANNELS, Pieces, Sender, Unlinked};
use super::signer::Signer;
use super::v1_bridge::{self, V1Bridge};
use crate::event_queue::EventSender;
use crate::link::Transport;
use crate::link::framed::FromLink;
use crate::model::{Data, Event, Options, PeerInfo, SendError, Shared, View};
use crate::rt::{self, Clock};
use crate::tracker::{TrackerEvent, Trackers};

/// Events of links that wait for the loop. Beyond that the links' tasks wait, and their neighbours
/// with them.
const LINK_QUEUE: usize = 256;

/// Results of the dialer's tasks that wait for the loop.
const JOB_QUEUE: usize = 64;

/// Events of links, or commands, that are taken at once before anything else gets a turn.
const BATCH: usize = 64;

/// Items of channels that are queued at once before any is sent, because they share envelopes.
const ITEMS: usize = 1024;

/// Time for what was sent to arrive, before a peer joins under another identity or identifier.
const FINISH: Duration = Duration::from_secs(5);

/// Time to say goodbye, once a neighbour has got everything.
const LEAVE: Duration = Duration::from_secs(2);

/// Time to certify the last messages for neighbours of Easypeers 1.
const CERTIFY: Duration = Duration::from_secs(5);

/// Time between two exchanges of neighbours that a member starts, on average. Each makes two links
/// between four members, so a native peer takes part in twelve an hour. They keep the mesh random and
/// cost next to nothing. Browsers can afford fewer connections: two exchanges an hour.
#[cfg(not(target_family = "wasm"))]
const FLIP_INTERVAL: Duration = Duration::from_secs(1200);
#[cfg(target_family = "wasm")]
const FLIP_INTERVAL: Duration = BROWSER_FLIP_INTERVAL;

/// Why a membership ended.
#[derive(Debug)]
pub(super) enum End {
    Closed(Option<Reply<()>>),
    Rejoin {
        change: Change,
        use_trackers: bool,
        delivered: Delivered,
        reply: Reply<Result<(), SendError>>,
    },
}

/// What a membership is made from.
#[derive(Debug)]
pub(super) struct Setup<'a> {
    pub(super) options: &'a Options,
    pub(super) max_peers: usize,
    pub(super) timeout: Duration,
    pub(super) use_trackers: bool,
    /// What the application got in an earlier membership of this swarm.
    pub(super) delivered: Delivered,
    pub(super) credentials: Arc<Credentials>,
    pub(super) transport: Arc<Transport>,
    pub(super) view: Arc<std::sync::RwLock<View>>,
    pub(super) events: EventSender,
    pub(super) shared: Shared,
}

/// What the loop waits for, commands aside.
#[derive(Debug)]
struct Inbox {
    links: mpsc::Receiver<(LinkId, FromLink)>,
    jobs: mpsc::Receiver<Job>,
    trackers: mpsc::Receiver<TrackerEvent>,
    pieces: mpsc::Receiver<Pieces>,
    handled: mpsc::Receiver<Handled>,
}

/// A peer's membership of one swarm.
#[derive(Debug)]
pub(super) struct Membership {
    clock: Clock,
    credentials: Arc<Credentials>,
    mesh: Mesh,
    signal: Signal,
    trackers: Trackers,
    links: LinkTable,
    pacer: Pacer,
    /// Streams on which a request or an answer has arrived in this turn.
    requested: Vec<u32>,
    dialer: Dialer,
    signer: Signer,
    sender: Sender,
    directs: Directs,
    callers: Callers,
    members: Members,
    requests: Requests,
    room: room::Room,
    ice_list: IceList,
    shared: Shared,
    report: Report,
    /// In compatibility mode.
    v1: Option<V1Bridge>,
    /// Without a bridge: whether the application wants messages of Easypeers 1.
    accepts_bridged: bool,
    inbox: Inbox,
}

impl Membership {
    pub(super) fn join(setup: Setup<'_>) -> Self {
        let Setup {
            options,
            max_peers,
            timeout,
            use_trackers,
            delivered,
            credentials,
            transport,
            view,
            events,
            shared,
        } = setup;
        let clock = Clock::start();
        let me = credentials.address;
        let identity = &credentials.identity;
        let (mut trackers, tracker_events) =
            Trackers::spawn(&options.trackers, credentials.info_hash, me, timeout);
        trackers.use_them(use_trackers);
        let (jobs, job_results) = mpsc::channel(JOB_QUEUE);
        let (sender, pieces) = Sender::new();
        let (from_links, link_events) = mpsc::channel(LINK_QUEUE);
        let (requests, handled) = Requests::new();
        let (about, topic) = (shared.lock().about.clone(), credentials.info_hash);
        let mut membership = Self {
            clock,
            mesh: Mesh::new(Settings {
                me,
                keys: *identity.public(),
                started_ms: clock.started_ms(),
                max_peers,
                rate: options.limits.author,
                history: options.history,
                flip_interval: FLIP_INTERVAL,
                seed: u64::from_ne_bytes(rt::random()),
            }),
            signal: Signal::new(signal::Settings {
                me,
                has_password: credentials.secret.is_password(),
                seed: u64::from_ne_bytes(rt::random()),
            }),
            trackers,
            links: LinkTable::new(Arc::clone(&credentials), options, from_links),
            pacer: Pacer::default(),
            requested: Vec::new(),
            dialer: Dialer::new(transport, Arc::clone(&credentials), jobs),
            signer: Signer::new(Arc::clone(identity), clock),
            sender,
            directs: Directs::new(Arc::clone(identity), clock.started_ms(), rt::random()),
            callers: Callers::default(),
            members: Members::new(
                clock.both(),
                Arc::clone(identity),
                topic,
                &about.name,
                &about.profile,
            ),
            requests,
            room: room::Room::default(),
            ice_list: IceList::new(options),
            shared,
            report: Report::new(clock, &options.trackers, (max_peers, timeout), view, events),
            v1: V1Bridge::start(&credentials, clock),
            accepts_bridged: options.accept_bridged,
            credentials,
            inbox: Inbox {
                links: link_events,
                jobs: job_results,
                trackers: tracker_events,
                pieces,
                handled,
            },
        };
        membership.mesh.listen(CHANNEL);
        membership.mesh.resume(&delivered);
        membership.dialer.look_for_ice_servers(options);
        membership.write_view();
        membership
    }

    pub(super) async fn run(mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let mut end = self.until_end(commands).await;
        self.leave_room(matches!(end, End::Closed(_)));
        if let End::Rejoin { delivered, .. } = &mut end {
            self.finish_sends().await;
            self.mesh.release_held(self.clock.both());
            *delivered = self.mesh.delivered();
        }
        Box::pin(self.leave()).await;
        end
    }

    /// Runs until what was sent has arrived, but not for long. Commands wait meanwhile: they are for the next membership.
    async fn finish_sends(&mut self) {
        let ((reply, broadcasts), (caller, directs)) = (oneshot::channel(), oneshot::channel());
        self.sender.flush(reply);
        self.callers.flush(caller);
        self.on_time();
        // Without commands, the loop ends when this sender is dropped.
        let (running, mut no_commands) = mpsc::channel(1);
        let wait = async move {
            rt::timeout(FINISH, async { tokio::join!(broadcasts, directs) }).await;
            drop(running);
        };
        tokio::join!(wait, Box::pin(self.until_end(&mut no_commands)));
    }

    async fn until_end(&mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let room = self.links.room();
        loop {
            let wait = self.deadline().saturating_sub(self.clock.now());
            let v1 = OptionFuture::from(self.v1.as_mut().map(V1Bridge::next));
            tokio::select! {
                command = commands.recv() => {
                    let Some(command) = command else {
                        return End::Closed(None);
                    };
                    let more = std::iter::from_fn(|| commands.try_recv().ok()).take(ITEMS);
                    let mut others = 0;
                    for command in std::iter::once(command).chain(more) {
                        let is_item = matches!(command, Command::Publish { .. });
                        if let Some(end) = self.on_command(command) {
                            return end;
                        }
                        self.settle();
                        while !is_item && self.send_next() {
                            self.settle();
                        }
                        others += usize::from(!is_item);
                        if others > BATCH {
                            break;
                        }
                    }
                }
                Some((link, event)) = self.inbox.links.recv() => self.on_link(link, event),
                Some(job) = self.inbox.jobs.recv() => {
                    if let Job::IceServers(named) = &job {
                        self.ice_list.on_named(named.as_ref());
                    }
                    let actions = self.dialer.on_job(job);
                    self.perform(actions);
                }
                Some(event) = self.inbox.trackers.recv() => self.on_tracker(event),
                Some(pieces) = self.inbox.pieces.recv() => {
                    let actions = self.sender.on_pieces(pieces, &mut self.signer);
                    self.perform(actions);
                }
                Some(handled) = self.inbox.handled.recv() => self.on_handled(handled),
                Some(Some(done)) = v1 => self.on_v1(done),
                // A message may have waited for it.
                () = room.notified() => {}
                () = rt::sleep(wait) => {
                    self.pacer.on_timer();
                    self.tell_mesh(Input::Timeout);
                }
            }
            self.settle();
            for _ in 0..BATCH {
                let Ok((link, event)) = self.inbox.links.try_recv() else {
                    break;
                };
                self.on_link(link, event);
                self.settle();
            }
            self.on_time();
        }
    }

    fn deadline(&self) -> Mono {
        let ice_servers = self.dialer.deadline();
        [
            ice_servers.filter(|_| self.trackers.are_used()),
            self.mesh.poll_timeout(),
            self.signal.poll_timeout(),
            self.directs.poll_timeout(),
            self.members.poll_timeout(),
            self.requests.deadline(),
            self.room.deadline(),
            self.report.deadline(),
            self.sender.deadline(),
            self.pacer.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
        .unwrap_or(Mono::MAX)
        // Timers do not take an unlimited time.
        .min(self.clock.now() + Duration::from_secs(3600))
    }

    fn on_time(&mut self) {
        let now = self.clock.now();
        if self.trackers.are_used() {
            self.dialer.on_time(now);
        }
        if self.signal.poll_timeout().is_some_and(|due| due <= now) {
            self.tell_signal(signal::Input::Timeout);
            self.settle();
        }
        while self.send_next() {
            self.settle();
        }
        self.advance_app();
        self.advance_directs();
        self.pacer.release(now, |link| self.links.release(link));
        if self.report.is_due(now) {
            self.write_view();
        }
    }

    /// Carries out a command. Returns `Some` if the command ends this membership.
    fn on_command(&mut self, command: Command) -> Option<End> {
        match command {
            Command::Broadcast {
                data,
                options,
                reply,
            } => {
                let now = self.clock.now();
                self.sender
                    .broadcast(now, data, Lane::PLAIN, options.latest, reply);
            }
            Command::Publish {
                stream,
                item,
                latest,
                reply,
            } => {
                let (now, lane) = (self.clock.now(), Lane::new(CHANNEL, stream));
                (self.sender).broadcast(now, Data::Binary(item), lane, latest, reply);
                if self.sender.lacks_channels(&self.mesh) {
                    self.tell_status();
                }
            }
            Command::App(command) => self.on_app_command(command),
            Command::Flush { reply } => {
                self.broadcast_writes();
                self.sender.flush(reply);
            }
            Command::FlushDirect { reply } => self.callers.flush(reply),
            Command::Direct {
                to,
                data,
                to_v1,
                reply,
            } => self.send_direct(to, data, to_v1, reply),
            Command::SetMaxPeers { max_peers, reply } => {
                self.tell_mesh(Input::SetMaxPeers(max_peers));
                self.settle();
                self.tell_trackers_need();
                self.write_view();
                let _ = reply.send(());
            }
            Command::SetTimeout { timeout, reply } => {
                self.report.set_timeout(timeout);
                self.trackers.set_interval(timeout);
                self.write_view();
                let _ = reply.send(());
            }
            Command::Disconnect { peer, reply } => {
                let link = self.links.link_to(peer, &self.mesh);
                if let Some(link) = link {
                    let closed = self.links.close(link, None);
                    self.act(closed);
                }
                let _ = reply.send(link.is_some());
            }
            Command::UseTrackers { use_them, reply } => {
                self.trackers.use_them(use_them);
                let _ = reply.send(());
            }
            Command::Close { reply } => return Some(End::Closed(Some(reply))),
            Command::Rejoin { change, reply } => match change.address {
                Some(address) if !self.credentials.accepts_v1 && !self.is_ours(address) => {
                    let _ = reply.send(Err(SendError::ForeignAddress(address)));
                }
                _ => {
                    return Some(End::Rejoin {
                        change,
                        use_trackers: self.trackers.are_used(),
                        delivered: Delivered::default(),
                        reply,
                    });
                }
            },
        }
        None
    }

    /// Gives the mesh the next broadcast of the application. Returns whether there was one.
    fn send_next(&mut self) -> bool {
        let (links, mesh) = (&self.links, &self.mesh);
        let has_room = |size| links.has_room(mesh, size);
        let unlinked = Unlinked {
            reason: self.report.reason(),
            is_alone: self.report.members() == Some(1) && self.members.list().next().is_none(),
        };
        let (now, signer) = (self.clock.now(), &mut self.signer);
        let actions = self.sender.next(now, mesh, has_room, unlinked, signer);
        let any = !actions.is_empty();
        self.perform(actions);
        any
    }

    fn is_ours(&self, address: PeerId) -> bool {
        address == self.credentials.address || address == self.credentials.identity.address()
    }

    fn on_link(&mut self, link: LinkId, event: FromLink) {
        self.report.update_view();
        if let FromLink::Admitted { peer, .. } | FromLink::V1 { peer, .. } = event
            && !self.shared.allows(peer)
        {
            return self.refuse(link);
        }
        if let Some(bridge) = &mut self.v1 {
            match event {
                FromLink::V1Message(message) => {
                    let action = bridge.on_message(link, message);
                    return self.perform(action);
                }
                FromLink::Closed(_) => bridge.forget_link(link),
                _ => {}
            }
        }
        let now = self.clock.both();
        let actions = self.links.on_event(link, event, now, &self.mesh);
        self.perform(actions);
    }

    /// Ends a link to a member that the application does not allow.
    fn refuse(&mut self, link: LinkId) {
        self.members.on_goodbye(link);
        let closed = self.links.close(link, Some(Reason::Full));
        self.act(closed);
    }

    fn on_v1(&mut self, done: v1_bridge::Done) {
        let Some(bridge) = &mut self.v1 else {
            return;
        };
        let links = self.links.v1_links(&self.mesh);
        let knows = |id: &_| self.mesh.knows(id);
        let actions = bridge.on_done(done, &links, knows, &mut self.signer);
        self.perform(actions);
    }

    fn tell_mesh(&mut self, input: Input) {
        self.mesh.handle(self.clock.both(), input);
    }

    fn tell_signal(&mut self, input: signal::Input) {
        let (mesh, shared) = (&self.mesh, &self.shared);
        // A link to a peer of Easypeers 1 is reason enough to refuse it another one. It is no reason to
        // refuse the member whose address that peer may claim.
        let is_from_v1 = match &input {
            signal::Input::Offer { sdp, .. } | signal::Input::Answer { sdp, .. } => {
                !dialer::is_from_member(sdp)
            }
            _ => false,
        };
        self.signal.handle(self.clock.now(), input, |peer| {
            mesh.is_neighbor(*peer)
                || mesh.is_banned(*peer)
                || !shared.allows(*peer)
                || (is_from_v1 && mesh.is_v1_neighbor(*peer))
        });
    }

    /// Carries actions out in their order.
    fn perform(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            self.act(action);
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Mesh(input) => self.tell_mesh(input),
            Action::Addition(link, frame) => {
                self.mesh.handle_addition(self.clock.both(), link, frame);
            }
            Action::Hurry => self.mesh.hurry(self.clock.both()),
            Action::Goodbye(link) => self.members.on_goodbye(link),
            Action::Signal(input) => self.tell_signal(input),
            Action::OpenLink {
                attempt,
                peer,
                link,
            } => self.links.open(attempt, peer, *link),
            Action::Announce { tracker, offers } => self.trackers.announce(tracker, offers),
            Action::Answer {
                tracker,
                to,
                offer_id,
                sdp,
            } => self.trackers.answer(tracker, to, offer_id, sdp),
            Action::Send {
                links,
                frame,
                class,
                source,
            } => self.queue(&links, &frame, (class, source), Hold::Nothing),
            Action::Deliver(message) if !self.shared.allows(message.from) => {}
            Action::Deliver(message) => self.report.deliver(message),
            Action::Count(count) => self.report.count(count),
            Action::LinkRefused(error) => self.report.on_refused(error),
            Action::LinkFailed(reason) => self.report.on_failed(&reason),
            Action::Obstacle(obstacle) => {
                self.report.on_obstacle(obstacle);
                self.tell_status();
            }
            Action::UpdateView => self.report.update_view(),
        }
    }

    /// Does what the cores want, until they want nothing.
    fn settle(&mut self) {
        loop {
            if let Some(effect) = self.mesh.poll_effect() {
                self.on_effect(effect);
            } else if let Some(output) = self.directs.poll_output() {
                self.on_direct_output(output);
            } else if let Some(output) = self.members.poll_output() {
                self.on_members_output(output);
            } else if let Some(output) = self.signal.poll_output() {
                let action = self.dialer.on_output(output);
                self.perform(action);
            } else if let Some(opened) = self.links.next_opened(&self.mesh) {
                self.act(opened);
            } else {
                return;
            }
        }
    }

    /// Tells the application the state, if it or its reason changed.
    fn tell_status(&mut self) {
        let links = self.mesh.neighbors().count();
        let remark = self
            .sender
            .lacks_channels(&self.mesh)
            .then_some(NO_CHANNELS);
        if let Some(status) = self.report.new_status(links, self.mesh.max_peers(), remark) {
            self.write_view();
            self.report.tell(Event::State(status));
        }
    }

    fn write_view(&mut self) {
        let now = self.clock.now();
        let peers = self.mesh.neighbors().map(|neighbor| PeerInfo {
            address: neighbor.peer,
            up: now.saturating_sub(neighbor.up_since),
            rtt: neighbor.rtt,
            offered: neighbor.offered,
            compat: neighbor.compat,
            browser: self.links.is_browser(neighbor.peer, &self.mesh),
            relayed: self.links.is_relayed(neighbor.peer, &self.mesh),
        });
        let mut mesh = self.mesh.counters();
        mesh.duplicates += self.v1.as_ref().map_or(0, V1Bridge::duplicates);
        let traffic = self.links.traffic();
        self.report.write_view(Snapshot {
            max_peers: self.mesh.max_peers(),
            peers: peers.collect(),
            mesh,
            connections: self.dialer.connections(),
            traffic: (traffic.sent.get(), traffic.received.get()),
            quic: (traffic.quic_confirmed.get(), traffic.quic_failures.get()),
        });
    }

    /// Says goodbye to neighbours and trackers. First a neighbour has some time to get everything.
    async fn leave(mut self) {
        // What fits goes out, and senders get their receipts before our goodbye.
        self.advance_directs();
        self.directs.leave();
        self.mesh.release_held(self.clock.both());
        self.settle();
        self.leave_members();
        let mut has_unsent = self.links.has_unsent();
        self.links.leave_members();
        let has_v1_links = !self.links.v1_links(&self.mesh).is_empty();
        if let Some(bridge) = self.v1.take_if(|_| has_v1_links)
            && let Some(last) = rt::timeout(CERTIFY, bridge.finish()).await
        {
            has_unsent |= !last.is_empty();
            self.perform(last);
        }
        self.links.leave();
        self.sender.give_up();
        self.dialer.close();
        self.report.write_left();
        for neighbor in self.mesh.neighbors() {
            self.report.tell(Event::Disconnect(neighbor.peer));
        }
        let Self {
            mut inbox,
            mut links,
            trackers,
            ..
        } = self;
        if has_unsent {
            links.hand_over(&mut inbox.links).await;
        }
        let rest = async { while links.closed(&mut inbox.links).await.is_some() {} };
        rt::timeout(LEAVE, async { tokio::join!(rest, trackers.stop()) }).await;
    }
}
