//! One membership of one swarm: its parts, and the loop that runs them.
//!
//! The loop waits for links, trackers, tasks, timers and the application. It hands what arrives to the peer, or first to the part
//! that checks it, and carries out what they want in their order.

mod command;
mod output;
mod pass;
mod successor;
mod tracker_event;

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::mesh::{self, Delivered, Input, LinkId, Reason};
use easypeers_core::peer::{self, Ed25519, Peer, Pieces, Surroundings, Turn};
use easypeers_core::session::Credentials;
use easypeers_core::signal;
use easypeers_core::time::Mono;
#[cfg(target_family = "wasm")]
use easypeers_core::topology::BROWSER_FLIP_INTERVAL;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::Addition;
use futures_util::future::OptionFuture;
use tokio::sync::{mpsc, oneshot};

use super::account::Account;
use super::action::Action;
use super::calls::{Caller, Calls, NO_CHANNELS};
use super::command::{Change, Command, Reply};
use super::dialer::{Dialer, Job};
use super::handlers::{Handled, Handlers};
use super::ice_list::IceList;
use super::link_table::{Cause, LinkTable};
use super::link_target::next_target;
use super::report::{Report, Snapshot};
use super::successors::{News, Successors};
use super::v1_bridge::{self, V1Bridge};
use crate::event_queue::EventSender;
use crate::link::Transport;
use crate::link::framed::{FromLink, Outbox};
use crate::model::{DEFAULT_MAX_PEERS, Event, Options, PeerInfo, SendError, Shared, View};
use crate::rt::{self, Clock};
use crate::tracker::{TrackerEvent, Trackers};

/// Events of links that wait for the loop. Beyond that the links' tasks wait, and their neighbours
/// with them.
const MAX_QUEUED_LINK_EVENTS: usize = 256;

/// Results of the dialer's tasks that wait for the loop.
const MAX_QUEUED_JOBS: usize = 64;

/// Events of links, or commands, that are taken at once before anything else gets a turn.
const MAX_EVENTS_PER_TURN: usize = 64;

/// How many channel items the loop queues before it sends any. Items that wait together share an envelope.
const MAX_ITEMS_PER_TURN: usize = 1024;

/// Time for what was sent to arrive, before a peer joins under another identity or identifier.
const REJOIN_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to say goodbye, once a neighbour has got everything.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time to certify the last messages for neighbours of Easypeers 1.
const V1_CERTIFY_TIMEOUT: Duration = Duration::from_secs(5);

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
    pub(super) max_peers: Option<usize>,
    pub(super) timeout: Duration,
    pub(super) use_trackers: bool,
    pub(super) generation: u64,
    /// What the application got in an earlier membership of this swarm.
    pub(super) delivered: Delivered,
    pub(super) credentials: Arc<Credentials>,
    pub(super) transport: Arc<Transport>,
    pub(super) view: Arc<std::sync::RwLock<View>>,
    pub(super) events: EventSender,
    pub(super) shared: Shared,
    pub(super) account: Option<Account>,
}

/// What the loop waits for, commands aside.
#[derive(Debug)]
struct Inbox {
    links: mpsc::Receiver<(LinkId, FromLink)>,
    jobs: mpsc::Receiver<Job>,
    successors: mpsc::Receiver<News>,
    trackers: mpsc::Receiver<TrackerEvent>,
    pieces: mpsc::Receiver<Pieces>,
    handled: mpsc::Receiver<Handled>,
}

/// The parts that the peer may ask.
#[derive(Debug)]
struct Io {
    links: LinkTable,
    shared: Shared,
    report: Report,
}

impl Surroundings for Io {
    fn has_room(&self, link: LinkId, size: usize) -> bool {
        self.links.outbox(link).is_some_and(|it| it.has_room(size))
    }

    fn queued(&self, link: LinkId, source: [u8; 20]) -> usize {
        (self.links.outbox(link)).map_or(0, |it| it.direct_bytes(source))
    }

    fn is_paced(&self, link: LinkId, source: [u8; 20]) -> bool {
        (self.links.outbox(link)).is_some_and(|it| it.is_paced(source))
    }

    fn is_carrying(&self, link: LinkId, source: [u8; 20]) -> bool {
        (self.links.outbox(link)).is_some_and(|it| it.is_carrying(source))
    }

    fn is_held(&self, link: LinkId) -> bool {
        self.links.outbox(link).is_some_and(Outbox::is_held)
    }

    fn allows(&self, member: PeerId) -> bool {
        self.shared.allows(member)
    }

    fn unread(&self) -> usize {
        self.report.unread()
    }

    fn shares_task(&self) -> bool {
        rt::HAS_TASKS
    }

    fn is_throttled(&self) -> bool {
        rt::is_throttled()
    }
}

/// How often the option `allow` is asked again about members. It may change its mind about one that sends nothing.
const ALLOW_RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A peer's membership of one swarm.
#[derive(Debug)]
pub(super) struct Membership {
    clock: Clock,
    credentials: Arc<Credentials>,
    peer: Peer,
    io: Io,
    trackers: Trackers,
    dialer: Dialer,
    successors: Successors,
    /// What the application has set.
    max_peers: Option<usize>,
    calls: Calls,
    handlers: Handlers,
    pieces: mpsc::Sender<Pieces>,
    ice_list: IceList,
    /// In compatibility mode.
    v1: Option<V1Bridge>,
    /// Without a bridge: whether the application wants messages of Easypeers 1.
    accepts_bridged: bool,
    /// When the option `allow` is next asked about all members, if it is set.
    recheck_at: Option<Mono>,
    /// What the last [`Event::Role`] has said.
    is_host: bool,
    /// See [`Command::Close`].
    handed_over: Option<Reply<Result<(), SendError>>>,
    /// In a room with passes: where they come from, and the task that last fetched one.
    account: Option<Account>,
    fetching: Option<rt::TaskGuard>,
    inbox: Inbox,
}

impl Membership {
    pub(super) fn join(setup: Setup<'_>) -> Self {
        let Setup {
            options,
            max_peers,
            timeout,
            use_trackers,
            generation,
            delivered,
            credentials,
            transport,
            view,
            events,
            shared,
            account,
        } = setup;
        let clock = shared.states.corrected(Clock::start());
        let (chosen, max_peers) = (max_peers, max_peers.unwrap_or(DEFAULT_MAX_PEERS));
        let me = credentials.address;
        let identity = &credentials.identity;
        let (mut trackers, tracker_events) = Trackers::spawn(
            &options.trackers,
            options.token.as_ref(),
            credentials.info_hash,
            me,
            timeout,
        );
        trackers.use_them(use_trackers);
        let (jobs, job_results) = mpsc::channel(MAX_QUEUED_JOBS);
        // One broadcast is cut at a time.
        let (pieces, cut) = mpsc::channel(1);
        let (from_links, link_events) = mpsc::channel(MAX_QUEUED_LINK_EVENTS);
        let (handlers, handled) = Handlers::new(me);
        let mut dialer = Dialer::new(transport, Arc::clone(&credentials), jobs);
        dialer.choose_transports(options);
        let (successors, news) = Successors::new(dialer.direct());
        let about = shared.lock().about.clone();
        let settings = peer::Settings {
            mesh: mesh::Settings {
                me,
                keys: *identity.public(),
                started_ms: clock.started_ms(),
                max_peers,
                rate: options.limits.author,
                history: options.history,
                flip_interval: FLIP_INTERVAL,
                seed: u64::from_ne_bytes(rt::random()),
            },
            has_password: credentials.secret.is_password(),
            identity: Arc::clone(identity),
            topic: credentials.info_hash,
            name: &about.name,
            profile: &about.profile,
            documents: shared.states.documents.clone(),
            generation,
            crypto: Box::new(Ed25519),
            seed: rt::random(),
        };
        let has_secret = options.password.is_some() || shared.states.lock().key.is_some();
        let mut membership = Self {
            clock,
            peer: Peer::new(clock.both(), settings, &delivered),
            io: Io {
                links: LinkTable::new(Arc::clone(&credentials), options, from_links),
                shared,
                report: Report::new(clock, &options.trackers, (max_peers, timeout), view, events)
                    .with_secret(has_secret),
            },
            trackers,
            dialer,
            successors,
            max_peers: chosen,
            calls: Calls::default(),
            handlers,
            pieces,
            ice_list: IceList::new(options),
            v1: V1Bridge::start(&credentials, clock),
            accepts_bridged: options.accept_bridged,
            recheck_at: options
                .allow
                .is_some()
                .then(|| clock.now() + ALLOW_RECHECK_INTERVAL),
            is_host: false,
            handed_over: None,
            account,
            fetching: None,
            credentials,
            inbox: Inbox {
                links: link_events,
                jobs: job_results,
                successors: news,
                trackers: tracker_events,
                pieces: cut,
                handled,
            },
        };
        if membership.account.is_some() {
            membership.peer.require_passes();
            membership.on_pass_news();
        }
        membership.dialer.look_for_ice_servers(options);
        membership.tell_count();
        membership.write_view();
        membership
    }

    pub(super) async fn run(mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let mut end = self.until_end(commands).await;
        self.io.shared.states.lock().is_closed = matches!(end, End::Closed(_));
        self.io.shared.states.notify();
        self.finish();
        if matches!(end, End::Rejoin { .. }) {
            self.finish_sends().await;
            self.finish();
        } else if let Some(reply) = self.handed_over.take() {
            self.depart(reply).await;
            self.finish();
        }
        let rest = self.peer.deliver_rest(self.clock.both());
        if let End::Rejoin { delivered, .. } = &mut end {
            *delivered = rest;
        }
        Box::pin(self.leave()).await;
        end
    }

    /// What fits goes out.
    fn finish(&mut self) {
        self.peer.finish(self.clock.both(), &self.io);
        self.settle();
    }

    /// Runs until what was sent has arrived, but not for long. Commands wait meanwhile: they are for the next membership.
    async fn finish_sends(&mut self) {
        let ((reply, broadcasts), (caller, directs)) = (oneshot::channel(), oneshot::channel());
        (self.peer).flush(self.clock.both(), self.calls.add(Caller::Flush(reply)));
        (self.peer).flush_directs(self.calls.add(Caller::Flush(caller)));
        let wait = async move {
            rt::timeout(REJOIN_FLUSH_TIMEOUT, async {
                tokio::join!(broadcasts, directs)
            })
            .await;
        };
        self.run_during(wait).await;
    }

    /// Says goodbye to the members, and runs until the links are no longer needed.
    async fn depart(&mut self, reply: Reply<Result<(), SendError>>) {
        let (caller, departed) = oneshot::channel();
        let call = self.calls.add(Caller::Flush(caller));
        self.peer.depart(self.clock.both(), call, &self.io);
        let wait = async move {
            let _ = reply.send(departed.await.unwrap_or(Ok(())));
        };
        self.run_during(wait).await;
    }

    /// Runs the loop without taking commands, until `wait` has ended.
    async fn run_during(&mut self, wait: impl Future<Output = ()>) {
        self.on_time();
        // The loop ends when this sender is dropped.
        let (running, mut no_commands) = mpsc::channel(1);
        let wait = async move {
            wait.await;
            drop(running);
        };
        tokio::join!(wait, Box::pin(self.until_end(&mut no_commands)));
    }

    async fn until_end(&mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let room = self.io.links.room();
        loop {
            let wait = self.deadline().saturating_sub(self.clock.now());
            let v1 = OptionFuture::from(self.v1.as_mut().map(V1Bridge::next));
            let pass =
                OptionFuture::from(self.account.as_ref().map(|it| it.token.has_news.notified()));
            tokio::select! {
                command = commands.recv() => {
                    let Some(command) = command else {
                        return End::Closed(None);
                    };
                    let more = std::iter::from_fn(|| commands.try_recv().ok()).take(MAX_ITEMS_PER_TURN);
                    let mut others = 0;
                    for command in std::iter::once(command).chain(more) {
                        let is_item = matches!(command, Command::Publish { .. });
                        if let Some(end) = self.on_command(command) {
                            return end;
                        }
                        self.settle();
                        others += usize::from(!is_item);
                        if others > MAX_EVENTS_PER_TURN {
                            break;
                        }
                    }
                }
                Some((link, event)) = self.inbox.links.recv() => self.on_link(link, event),
                Some(job) = self.inbox.jobs.recv() => {
                    self.ice_list.on_job(&job, self.trackers.are_used());
                    let actions = self.dialer.on_job(job);
                    self.perform(actions);
                }
                Some(news) = self.inbox.successors.recv() => self.on_successor(news),
                Some(event) = self.inbox.trackers.recv() => self.on_tracker(event),
                Some(pieces) = self.inbox.pieces.recv() => self.peer.on_pieces(self.clock.both(), pieces),
                Some((from, id, answer)) = self.inbox.handled.recv() => {
                    self.handlers.stop(from, id);
                    self.peer.respond(self.clock.both(), (from, id), answer);
                }
                Some(Some(done)) = v1 => self.on_v1(done),
                Some(()) = pass => self.on_pass_news(),
                // A message may have waited for it.
                () = room.notified() => {}
                () = rt::sleep(wait) => self.on_timer(),
            }
            self.settle();
            for _ in 0..MAX_EVENTS_PER_TURN {
                let Ok((link, event)) = self.inbox.links.try_recv() else {
                    break;
                };
                self.on_link(link, event);
                self.settle();
            }
            self.on_time();
        }
    }

    fn on_timer(&mut self) {
        #[cfg(not(target_family = "wasm"))]
        for link in self.io.links.with_heartbeat() {
            let since = self.clock.now().saturating_sub(crate::link::HEARD_WITHIN);
            self.peer.on_heartbeat(since, link);
        }
        self.peer.on_timeout(self.clock.both());
    }

    fn deadline(&self) -> Mono {
        let ice_servers = self.dialer.deadline();
        [
            ice_servers.filter(|_| self.trackers.are_used()),
            self.peer.poll_timeout(),
            self.io.report.deadline(),
            self.recheck_at,
            self.io.links.deadline(),
            self.successors.deadline(),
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
        if self.recheck_at.is_some_and(|at| at <= now) {
            self.recheck_at = Some(now + ALLOW_RECHECK_INTERVAL);
            self.peer.recheck_members(self.clock.both(), &self.io);
        }
        self.end_broken_links();
        self.adjust_link_target();
        self.peer.advance(self.clock.both(), &self.io);
        self.settle();
        (self.successors).advance(now, &self.peer, self.trackers.are_used());
        self.io.shared.lock().is_partial = self.peer.members().is_partial();
        self.io.shared.lock().queued_bytes = self.peer.queued_bytes();
        self.trackers.set_eager(self.peer.speaks_for_room());
        (self.trackers).follow(&self.io.shared.states.lock().stores);
        if self.io.report.is_due(now) {
            self.write_view();
        }
    }

    fn adjust_link_target(&mut self) {
        let (mesh, listed) = (self.peer.mesh(), self.peer.members().digest().count);
        let (current, links) = (mesh.max_peers(), self.io.links.count(mesh));
        let room = mesh.swarm_size().max(listed as usize);
        let target = (self.max_peers).unwrap_or_else(|| next_target(current, links, room));
        if target != current {
            self.tell_mesh(Input::SetMaxPeers(target));
            self.settle();
            self.tell_trackers_need();
            self.tell_status();
        }
    }

    fn on_link(&mut self, link: LinkId, event: FromLink) {
        self.io.report.update_view();
        if let FromLink::Admitted { peer, .. } | FromLink::V1 { peer, .. } = event
            && !self.io.shared.allows(peer)
        {
            return self.act(self.io.links.close(link, Some(Reason::Full)));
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
        let actions = self.io.links.on_event(link, event, now, self.peer.mesh());
        self.perform(actions);
    }

    fn on_v1(&mut self, done: v1_bridge::Done) {
        let Some(bridge) = &mut self.v1 else {
            return;
        };
        let links = self.io.links.v1_links(self.peer.mesh());
        let knows = |id: &_| self.peer.mesh().knows(id);
        let actions = bridge.on_done(done, &links, knows);
        self.perform(actions);
    }

    fn tell_mesh(&mut self, input: Input) {
        self.peer.handle(self.clock.both(), input);
    }

    fn tell_signal(&mut self, input: signal::Input) {
        self.peer.handle_signal(self.clock.both(), input, &self.io);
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
                if let Addition::Extra(extra) = &frame {
                    self.successors.on_extra(link, extra);
                }
                self.peer.handle_addition(self.clock.both(), link, frame);
            }
            Action::Bridge(body) => self.peer.publish(self.clock.both(), Kind::Bridged, &body),
            Action::Goodbye(link) => {
                self.successors.on_goodbye(link);
                self.peer.on_goodbye(link);
            }
            Action::Signal(input) => {
                self.dialer.on_outcome(&input);
                self.tell_signal(input);
            }
            Action::OpenLink { attempt, link } => {
                (self.io.links).open(Cause::Attempt(attempt), *link, self.dialer.extras());
            }
            Action::Watch(link, origin, outbox) => {
                self.peer.set_next_rank(origin.rank);
                (self.successors).watch(self.clock.now(), link, origin, outbox);
            }
            Action::Broken(link) => self.successors.on_broken(link),
            Action::Progress(link) => self.on_progress(link),
            Action::Throttled(link) => {
                self.peer.on_throttled(self.clock.both(), link);
                self.on_progress(link);
            }
            Action::Pause(link, is_paused) => self.peer.set_paused(link, is_paused),
            Action::UpdateStatus => self.tell_status(),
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
            } => self.queue(&links, &frame, class, Turn::First),
            Action::Deliver(message) if !self.io.shared.allows(message.from) => {}
            Action::Deliver(message) => self.deliver(message),
            Action::Count(count) => self.io.report.count(count),
            Action::LinkRefused(error) => self.io.report.on_refused(error),
            Action::LinkFailed(reason) => self.io.report.on_failed(&reason),
            Action::Obstacle(obstacle) => {
                self.io.report.on_obstacle(obstacle);
                self.tell_status();
            }
            Action::UpdateView => self.io.report.update_view(),
        }
    }

    /// Bytes move along this link, although they have not completed a frame.
    fn on_progress(&mut self, link: LinkId) {
        self.peer.on_progress(self.clock.both(), link);
        if let Some(from) = self.peer.mesh().up_peer(link) {
            self.io.shared.files.on_progress(from);
        }
    }

    /// Does what the peer wants, until it wants nothing.
    fn settle(&mut self) {
        loop {
            if let Some(output) = self.peer.poll_output(&self.io) {
                self.on_output(output);
            } else if let Some(opened) = self.io.links.next_opened(self.peer.mesh()) {
                self.act(opened);
            } else {
                return;
            }
        }
    }

    /// Tells the application the state, if it or its reason changed.
    fn tell_status(&mut self) {
        let links = self.peer.mesh().neighbors().count();
        let remark = self.peer.lacks_channels().then_some(NO_CHANNELS);
        let remark = remark.or_else(|| self.io.links.throttling());
        if let Some(status) = self
            .io
            .report
            .new_status(links, self.peer.mesh().max_peers(), remark)
        {
            self.write_view();
            self.io.report.tell(Event::State(status));
        }
    }

    fn write_view(&mut self) {
        let now = self.clock.now();
        let peers = self.peer.mesh().neighbors().map(|neighbor| PeerInfo {
            address: neighbor.peer,
            up: now.saturating_sub(neighbor.up_since),
            rtt: neighbor.rtt,
            offered: neighbor.offered,
            compat: neighbor.compat,
            browser: self.io.links.is_browser(neighbor.peer, self.peer.mesh()),
            relayed: self.io.links.is_relayed(neighbor.peer, self.peer.mesh()),
            transport: self.io.links.transport(neighbor.peer, self.peer.mesh()),
        });
        let mut mesh = self.peer.mesh().counters();
        mesh.duplicates += self.v1.as_ref().map_or(0, V1Bridge::duplicates);
        let traffic = self.io.links.traffic();
        mesh.rejected += traffic.datagrams_refused.get();
        self.io.report.write_view(Snapshot {
            max_peers: self.max_peers,
            peers: peers.collect(),
            mesh,
            connections: self.dialer.connections(),
            traffic: (traffic.sent.get(), traffic.received.get()),
            dropped_walks: self.peer.mesh().dropped_walks(),
            frames_over_budget: self.peer.mesh().frames_over_budget(),
            datagrams_unsent: traffic.datagrams_unsent.get(),
            quic: (traffic.quic_confirmed.get(), traffic.quic_failures.get()),
        });
    }

    /// Says goodbye to neighbours and trackers. First a neighbour has some time to get everything.
    async fn leave(mut self) {
        // Senders get their receipts before our goodbye.
        self.settle();
        self.peer.leave();
        self.settle();
        let members = {
            let mut state = self.io.shared.lock();
            state.host = None;
            std::mem::take(&mut state.members)
        };
        self.tell_role(false);
        for member in members.values() {
            self.io.report.tell(Event::Leave(member.clone()));
        }
        let mut has_unsent = self.io.links.has_unsent();
        self.io.links.leave_members();
        let has_v1_links = !self.io.links.v1_links(self.peer.mesh()).is_empty();
        if let Some(bridge) = self.v1.take_if(|_| has_v1_links)
            && let Some(last) = rt::timeout(V1_CERTIFY_TIMEOUT, bridge.finish()).await
        {
            has_unsent |= !last.is_empty();
            self.perform(last);
        }
        self.io.links.leave();
        self.dialer.close();
        self.successors.close();
        self.io.report.write_left();
        for neighbor in self.peer.mesh().neighbors() {
            self.io.report.tell(Event::Disconnect(neighbor.peer));
        }
        let Self {
            mut inbox,
            io: Io { mut links, .. },
            trackers,
            dialer,
            ..
        } = self;
        if has_unsent {
            links.hand_over(&mut inbox.links).await;
        }
        let rest = async { while links.closed(&mut inbox.links).await.is_some() {} };
        rt::timeout(GOODBYE_TIMEOUT, async {
            tokio::join!(rest, trackers.stop())
        })
        .await;
        // Connections that are still opening get our proof before they are closed. The task ends with the last of them.
        let (mut jobs, extras) = (inbox.jobs, dialer.extras());
        rt::spawn(async move {
            while let Some(job) = jobs.recv().await {
                if let Job::Opened {
                    attempt,
                    result: Ok(link),
                } = job
                {
                    links.open(Cause::Attempt(attempt), link, Arc::clone(&extras));
                    links.leave();
                }
            }
        });
    }
}
