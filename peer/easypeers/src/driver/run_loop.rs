//! The event loop of one membership, which lasts from joining a room until leaving it.
//!
//! The loop waits for links (connections to other peers), trackers, tasks, timers and the
//! application. It hands each event to the *core*, which is the protocol's state machine in
//! `easypeers_core`, or first to the part of the driver that checks the event. It then carries out
//! the results in order. One iteration of the loop is called a *turn*.
//!
//! This file has the state and the loop. Each submodule handles one kind of input or output, or one
//! phase of the membership.

mod action;
mod command;
mod join;
mod leave;
mod link_event;
mod output;
mod pass;
mod status;
mod successor;
mod surroundings;
mod timers;
mod tracker_event;

use std::sync::Arc;

use easypeers_core::mesh::{Delivered, LinkId};
use easypeers_core::peer::{Peer, Pieces};
use easypeers_core::session::Credentials;
use easypeers_core::time::Mono;
use futures_util::future::OptionFuture;
use tokio::sync::mpsc;

pub(super) use self::join::Setup;
use self::surroundings::Io;
use super::account::Account;
use super::calls::Calls;
use super::command::{Change, Command, Reply};
use super::dialer::{Dialer, Job};
use super::handlers::{Handled, Handlers};
use super::ice_list::IceList;
use super::successors::{News, Successors};
use super::v1_bridge::V1Bridge;
use crate::link::framed::FromLink;
use crate::model::SendError;
use crate::rt::{self, Clock};
use crate::tracker::{TrackerEvent, Trackers};

/// How many link events or commands the loop handles in a row before it attends to anything else.
const MAX_EVENTS_PER_TURN: usize = 64;

/// How many channel messages the loop queues before it sends any. Messages that are queued together
/// are sent as one signed broadcast.
const MAX_ITEMS_PER_TURN: usize = 1024;

/// Why a membership ended.
#[derive(Debug)]
pub(super) enum End {
    Closed,
    /// The application has changed the peer's identity, address or room, so a new membership
    /// follows. `delivered` records the messages that must not be delivered again.
    Rejoin {
        change: Change,
        use_trackers: bool,
        delivered: Delivered,
        reply: Reply<Result<(), SendError>>,
    },
}

/// The queues on which the loop waits, besides the queue of the application's commands.
#[derive(Debug)]
struct Inbox {
    links: mpsc::Receiver<(LinkId, FromLink)>,
    /// Offers, answers, opened connections and lists of ICE servers from the dialer's tasks.
    jobs: mpsc::Receiver<Job>,
    /// Progress in replacing links that have failed or that a tracker relays.
    successors: mpsc::Receiver<News>,
    trackers: mpsc::Receiver<TrackerEvent>,
    /// Large broadcasts that a background task has split into pieces.
    pieces: mpsc::Receiver<Pieces>,
    /// The results of the application's request handlers.
    handled: mpsc::Receiver<Handled>,
}

/// The state of a peer while it is in one room.
#[derive(Debug)]
pub(super) struct Membership {
    clock: Clock,
    credentials: Arc<Credentials>,
    /// The core.
    peer: Peer,
    io: Io,
    trackers: Trackers,
    dialer: Dialer,
    successors: Successors,
    /// The value of `max_peers`, if the application has set one.
    max_peers: Option<usize>,
    calls: Calls,
    handlers: Handlers,
    pieces: mpsc::Sender<Pieces>,
    ice_list: IceList,
    /// The bridge to peers of Easypeers 1, the older JavaScript library. It exists only in
    /// compatibility mode.
    v1: Option<V1Bridge>,
    /// Whether the application wants the messages of Easypeers 1 that other members relay. It
    /// applies only if this peer has no bridge itself.
    accepts_bridged: bool,
    /// When to call the application's `allow` callback again for all members. `None` if there is no
    /// such callback.
    recheck_at: Option<Mono>,
    /// The value that the last `Event::Role` has reported.
    is_host: bool,
    /// See [`Command::Close`].
    handed_over: Option<Reply<Result<(), SendError>>>,
    /// In a room that requires passes (signed permissions from the application's backend): their
    /// source, and the task that last fetched one.
    account: Option<Account>,
    fetching: Option<rt::TaskGuard>,
    inbox: Inbox,
}

impl Membership {
    /// Runs the loop until the membership ends, and then leaves the room.
    ///
    /// Before a rejoin, it waits for sent messages to arrive. Before a close with `handed_over`, it
    /// waits until a member that stays has received them.
    pub(super) async fn run(mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let mut end = self.until_end(commands).await;
        self.io.shared.states.lock().is_closed = matches!(end, End::Closed);
        self.io.shared.states.notify();
        self.finish();
        if matches!(end, End::Rejoin { .. }) {
            self.finish_sends().await;
            self.finish();
        } else if let Some(reply) = self.handed_over.take() {
            self.depart(reply).await;
            self.finish();
        }
        let rest = self.peer.deliver_rest(self.clock.both(), &self.io);
        match &mut end {
            End::Rejoin { delivered, .. } => *delivered = rest,
            End::Closed => {
                self.io.shared.lock().delivered = Delivered {
                    continues: true,
                    ..rest
                };
            }
        }
        Box::pin(self.leave()).await;
        end
    }

    /// The loop itself. It returns when a command ends the membership, or when all senders of
    /// `commands` are dropped.
    async fn until_end(&mut self, commands: &mut mpsc::Receiver<Command>) -> End {
        let room = self.io.links.room();
        loop {
            let wait = self.deadline().saturating_sub(self.clock.now());
            let v1 = OptionFuture::from(self.v1.as_mut().map(V1Bridge::next));
            let pass = OptionFuture::from(
                self.account
                    .as_ref()
                    .map(|account| account.token.has_news.notified()),
            );
            // The branches are polled in a fixed order, so that simulated runs can be replayed. No
            // branch starves, because each turn also calls `take_waiting_events`.
            tokio::select! {
                biased;
                Some(()) = pass => self.on_pass_news(),
                Some(Some(done)) = v1 => self.on_v1(done),
                command = commands.recv() => {
                    let Some(command) = command else {
                        return End::Closed;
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
                Some(job) = self.inbox.jobs.recv() => self.on_job(job),
                Some(news) = self.inbox.successors.recv() => self.on_successor(news),
                Some(event) = self.inbox.trackers.recv() => self.on_tracker(event),
                Some(pieces) = self.inbox.pieces.recv() => self.peer.on_pieces(self.clock.both(), pieces),
                Some(handled) = self.inbox.handled.recv() => self.on_handled(handled),
                // A link's full send queue has room again, so a waiting message may be sent now.
                () = room.notified() => {}
                () = rt::sleep(wait) => self.on_timer(),
            }
            self.settle();
            self.take_waiting_events();
            self.on_time();
        }
    }

    /// Handles a batch of waiting link events, and one event from each other queue.
    fn take_waiting_events(&mut self) {
        for _ in 0..MAX_EVENTS_PER_TURN {
            let Ok((link, event)) = self.inbox.links.try_recv() else {
                break;
            };
            self.on_link(link, event);
            self.settle();
        }
        if let Ok(job) = self.inbox.jobs.try_recv() {
            self.on_job(job);
            self.settle();
        }
        if let Ok(news) = self.inbox.successors.try_recv() {
            self.on_successor(news);
            self.settle();
        }
        if let Ok(event) = self.inbox.trackers.try_recv() {
            self.on_tracker(event);
            self.settle();
        }
        if let Ok(pieces) = self.inbox.pieces.try_recv() {
            self.peer.on_pieces(self.clock.both(), pieces);
            self.settle();
        }
        if let Ok(handled) = self.inbox.handled.try_recv() {
            self.on_handled(handled);
            self.settle();
        }
    }

    fn on_job(&mut self, job: Job) {
        self.ice_list.on_job(&job, self.trackers.are_used());
        let actions = self.dialer.on_job(job);
        self.perform(actions);
    }

    fn on_handled(&mut self, (from, id, answer): Handled) {
        self.handlers.stop(from, id);
        self.peer.respond(self.clock.both(), (from, id), answer);
    }

    /// Carries out the core's outputs until there are none left. It also reports the links that
    /// have come up meanwhile to the core's signalling.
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
}
