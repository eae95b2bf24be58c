//! Leaves a room. The peer finishes what it is sending, and then says goodbye to the members, to
//! its neighbours and to the trackers.
//!
//! `Membership::run` calls the steps in this order: `finish`, then `finish_sends` before a rejoin
//! or `depart` before a graceful close, and last `leave`. "The loop" is the driver's event loop.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::Membership;
use super::surroundings::Io;
use crate::driver::calls::Caller;
use crate::driver::command::Reply;
use crate::driver::dialer::Job;
use crate::driver::link_table::Cause;
use crate::model::{Event, SendError};
use crate::rt;

/// How long to wait for sent messages to arrive, before the peer joins again with another identity
/// or in another room.
const REJOIN_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the links and the tracker connections to close, once one neighbour has
/// received all our messages.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long pending connections may go on opening after the peer has left. They normally time out
/// by themselves sooner.
///
/// `FIXED_PORT_OPENING_TIMEOUT` applies instead if the application has chosen the UDP ports,
/// because `close` waits until those ports are free for the next peer.
const OPENING_TIMEOUT: Duration = Duration::from_secs(60);
const FIXED_PORT_OPENING_TIMEOUT: Duration = Duration::from_millis(250);

/// How long to wait for the certificates of our last messages to neighbours that run Easypeers 1,
/// whose protocol requires one for each message.
const V1_CERTIFY_TIMEOUT: Duration = Duration::from_secs(5);

impl Membership {
    /// Sends the waiting messages for which the links have room.
    pub(super) fn finish(&mut self) {
        self.peer.finish(self.clock.both(), &self.io);
        self.settle();
    }

    /// Runs the loop until our messages have arrived, for at most [`REJOIN_FLUSH_TIMEOUT`].
    /// Commands stay queued meanwhile, because they are meant for the next membership.
    pub(super) async fn finish_sends(&mut self) {
        let ((reply, broadcasts), (caller, directs)) = (oneshot::channel(), oneshot::channel());
        self.peer
            .flush(self.clock.both(), self.calls.add(Caller::Flush(reply)));
        self.peer
            .flush_directs(self.calls.add(Caller::Flush(caller)));
        let wait = async move {
            rt::timeout(REJOIN_FLUSH_TIMEOUT, async {
                tokio::join!(broadcasts, directs)
            })
            .await;
        };
        self.run_during(wait).await;
    }

    /// Says goodbye to the members, and runs until the links are no longer needed, because a member
    /// that stays has received our last messages. The outcome is sent to `reply`.
    pub(super) async fn depart(&mut self, reply: Reply<Result<(), SendError>>) {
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

    /// Says goodbye to neighbours and trackers, after giving one neighbour some time to receive all
    /// our messages.
    ///
    /// The application also gets a `Leave` event for each member and a `Disconnect` event for each
    /// neighbour, and the status becomes closed.
    pub(super) async fn leave(mut self) {
        // Send the pending receipts for direct messages first, so that they arrive before our
        // goodbye.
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
        // A connection that is still opening gets our proof of membership before it is closed,
        // because the other side counts an aborted handshake as a guess at the password. The
        // background task ends with the last such connection.
        let (mut jobs, extras) = (inbox.jobs, dialer.extras());
        let limit = match dialer.has_fixed_ports() {
            true => FIXED_PORT_OPENING_TIMEOUT,
            false => OPENING_TIMEOUT,
        };
        let finish_opening = async move {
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
        };
        rt::spawn(async move {
            rt::timeout(limit, finish_opening).await;
        });
    }
}
