//! Joins two WebSockets into a fallback link.
//!
//! Both peers open a socket with the same name. This module pairs the two, and forwards their
//! encrypted messages (*records*) in both directions.
//!
//! The task of the first socket runs the whole link. It reads one socket only while nothing is
//! queued for the other, so TCP slows a sender down to the pace of its receiver.

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use easypeers_proto::tracker::fallback::{Limit, Notice, Pause};
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until};

use super::socket::{Io, Read, STALL_TIMEOUT, Socket};
use super::ticket::Ticket;
use super::{Name, lock};
use crate::telemetry::metrics::LinkClosed;

/// How long the first socket waits for the second.
const PAIRING_TIMEOUT: Duration = Duration::from_secs(30);

/// The shortest time between two notices that a link is throttled.
const MIN_NOTICE_INTERVAL: Duration = Duration::from_secs(5);

/// The time between two checks of a socket's timeouts and of its client's access.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The link names that are in use. Until a link's second socket arrives, its entry holds the
/// channel that passes that socket to the first one's task.
#[derive(Debug, Default)]
pub(super) struct Splices(Mutex<HashMap<Name, Option<Partner>>>);

struct Partner(oneshot::Sender<Socket>);

impl std::fmt::Debug for Partner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partner").finish_non_exhaustive()
    }
}

/// Frees a name when it is dropped.
struct Claim<'a> {
    splices: &'a Splices,
    name: Name,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        lock(&self.splices.0).remove(&self.name);
    }
}

/// What becomes of a new socket.
enum Arrival {
    First(Socket, oneshot::Receiver<Socket>),
    /// The socket was handed to the task of the first one.
    Second,
    Refused(Socket, LinkClosed),
}

impl Splices {
    /// Serves a socket until it is closed, or until the task of its partner has taken it over.
    pub(super) async fn join(&self, name: Name, io: Box<dyn Io>, ticket: Ticket) {
        let (mut first, mut second) = match self.arrive(name, Socket::new(io, ticket)) {
            Arrival::First(socket, second) => (socket, second),
            Arrival::Second => return,
            Arrival::Refused(socket, reason) => return socket.close(reason).await,
        };
        let claim = Claim {
            splices: self,
            name,
        };
        match wait(&mut first, &mut second).await {
            Ok(second) => {
                let mut link = Link::new([first, second]);
                let [first_reason, second_reason] = link.run().await;
                drop(claim);
                let [first, second] = link.sockets;
                tokio::join!(first.close(first_reason), second.close(second_reason));
            }
            Err(reason) => {
                drop(claim);
                // The second socket may have arrived just before the name was freed.
                let late = async {
                    if let Ok(second) = second.try_recv() {
                        second.close(LinkClosed::Partner).await;
                    }
                };
                tokio::join!(first.close(reason), late);
            }
        }
    }

    fn arrive(&self, name: Name, mut socket: Socket) -> Arrival {
        let mut names = lock(&self.0);
        match names.get_mut(&name).map(Option::take) {
            Some(Some(Partner(partner))) => match partner.send(socket) {
                Ok(()) => Arrival::Second,
                Err(socket) => Arrival::Refused(socket, LinkClosed::Partner),
            },
            Some(None) => Arrival::Refused(socket, LinkClosed::Taken),
            None if socket.ticket.start_waiting() => {
                let (sender, second) = oneshot::channel();
                names.insert(name, Some(Partner(sender)));
                Arrival::First(socket, second)
            }
            None => Arrival::Refused(socket, LinkClosed::WaitLimit),
        }
    }
}

/// A timer for the regular checks.
///
/// A `select!` must poll it before any socket. A busy socket uses up the task's cooperative budget
/// in Tokio, and a timer that is polled after that would never fire.
pub(super) fn checks() -> Interval {
    let mut checks = interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    checks
}

/// Waits for the second socket. Meanwhile the first is read, to answer pings and to notice its end.
async fn wait(
    first: &mut Socket,
    second: &mut oneshot::Receiver<Socket>,
) -> Result<Socket, LinkClosed> {
    let shared = Arc::clone(&first.ticket.shared);
    let (deadline, mut checks) = (Instant::now() + PAIRING_TIMEOUT, checks());
    loop {
        let withdrawn = first.ticket.withdrawn();
        let listen = poll_fn(|cx| {
            loop {
                let _ = first.poll_flush(cx);
                if let Err(reason) = ready!(first.poll_read(cx, None)) {
                    return Poll::Ready(reason);
                }
            }
        });
        tokio::select! {
            biased;
            () = withdrawn => return Err(LinkClosed::Access),
            second = &mut *second => return second.map_err(|_| LinkClosed::Error),
            () = shared.draining.cancelled() => {
                first.notify(Notice::Draining);
                return Err(LinkClosed::Shutdown);
            }
            () = sleep_until(deadline) => return Err(LinkClosed::Unpaired),
            _ = checks.tick() => first.fault().map_or(Ok(()), Err)?,
            reason = listen => return Err(reason),
        }
    }
}

/// Two sockets that are paired.
struct Link {
    sockets: [Socket; 2],
    /// When either client last sent something, or had bytes that waited for a quota.
    heard: Instant,
    /// The limit that has slowed the link down since the last check.
    throttled: Option<Limit>,
    /// When the clients were last told about a limit.
    told: Option<Instant>,
}

/// The close reasons for both sockets when the socket at `index` ends the link. The other socket
/// gets `Partner`.
fn ended_by(index: usize, reason: LinkClosed) -> [LinkClosed; 2] {
    let mut reasons = [LinkClosed::Partner; 2];
    reasons[index] = reason;
    reasons
}

impl Link {
    fn new(sockets: [Socket; 2]) -> Self {
        Self {
            sockets,
            heard: Instant::now(),
            throttled: None,
            told: None,
        }
    }

    /// Forwards records until the link ends. Returns why each socket must be closed.
    async fn run(&mut self) -> [LinkClosed; 2] {
        let shared = Arc::clone(&self.sockets[0].ticket.shared);
        self.sockets[0].ticket.stop_waiting();
        shared.metrics.links.inc();
        self.notify(Notice::Paired);
        let (mut checks, mut closes_at) = (checks(), None);
        let reasons = loop {
            tokio::select! {
                biased;
                () = shared.draining.cancelled(), if closes_at.is_none() => {
                    self.notify(Notice::Draining);
                    closes_at = Some(Instant::now() + shared.grace);
                }
                () = sleep_until(closes_at.unwrap_or(self.heard)), if closes_at.is_some() => {
                    break [LinkClosed::Shutdown; 2];
                }
                () = self.sockets[0].ticket.withdrawn() => break ended_by(0, LinkClosed::Access),
                () = self.sockets[1].ticket.withdrawn() => break ended_by(1, LinkClosed::Access),
                _ = checks.tick() => {
                    let paused_by = self.tell_pause();
                    if let Some(limit) = self.throttled.take().or(paused_by) {
                        shared.metrics.throttled_seconds.inc(limit);
                    }
                    if let Some(reasons) = self.fault() {
                        break reasons;
                    }
                }
                reasons = poll_fn(|cx| self.poll(cx)) => break reasons,
            }
        };
        shared.metrics.links.dec();
        reasons
    }

    fn notify(&mut self, notice: Notice) {
        for socket in &mut self.sockets {
            socket.notify(notice);
        }
    }

    /// Tells both clients whether to pause their bulk data. Both are told while either is over its
    /// limit, so that the receiver knows why nothing arrives. Returns that limit.
    fn tell_pause(&mut self) -> Option<Limit> {
        let limit = self
            .sockets
            .iter()
            .find_map(|counts| counts.ticket.paused_by());
        for socket in &mut self.sockets {
            socket.set_pause(Pause(limit));
        }
        limit
    }

    /// The close reasons if the link must end, because a client has stopped reading or has lost its
    /// access, or because the link is idle.
    fn fault(&self) -> Option<[LinkClosed; 2]> {
        let mut sockets = self.sockets.iter().enumerate();
        let fault = sockets.find_map(|(index, socket)| Some(ended_by(index, socket.fault()?)));
        // While a client reads slowly, we do not read from its partner. That must not count as an
        // idle link.
        let is_idle =
            self.heard.elapsed() >= STALL_TIMEOUT && !self.sockets.iter().any(Socket::is_blocked);
        fault.or_else(|| is_idle.then_some([LinkClosed::Idle; 2]))
    }

    /// Reads each socket in turn, until neither can go on.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<[LinkClosed; 2]> {
        loop {
            let mut has_moved = false;
            for index in 0..2 {
                let [first, second] = &mut self.sockets;
                let (from, to) = if index == 0 {
                    (first, second)
                } else {
                    (second, first)
                };
                if to.poll_flush(cx).is_pending() {
                    continue;
                }
                match from.poll_read(cx, Some(to)) {
                    Poll::Pending => continue,
                    Poll::Ready(Err(reason)) => return Poll::Ready(ended_by(index, reason)),
                    Poll::Ready(Ok(Read::Bytes)) => drop(self.tell_pause()),
                    Poll::Ready(Ok(Read::Throttled(limit))) => self.on_throttled(limit),
                }
                has_moved = true;
                self.heard = Instant::now();
            }
            if !has_moved {
                return Poll::Pending;
            }
        }
    }

    /// Records that a quota holds the link's bytes back, and now and then tells both clients.
    fn on_throttled(&mut self, limit: Limit) {
        self.throttled = Some(limit);
        if self
            .told
            .is_none_or(|told| told.elapsed() >= MIN_NOTICE_INTERVAL)
        {
            self.told = Some(Instant::now());
            self.notify(Notice::Throttled(limit));
        }
    }
}
