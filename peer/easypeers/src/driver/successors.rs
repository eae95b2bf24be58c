//! Replaces a link with a *successor* to the same peer, without losing that peer as a neighbour.
//! There are two kinds of replacement:
//!
//! - A *rescue* makes a link through the tracker when a link is suspect, or has ended without a
//!   goodbye. Both ends can compute the new link's name, so it needs no signalling.
//! - An *upgrade* makes a WebRTC link to replace a link through the tracker.
//!
//! The links that stem from one offer and answer form a *series* (see `pair`). A link's *ordinal*
//! is its sequence number in the series: even ordinals go through the tracker, and odd ordinals use
//! WebRTC. An `Origin` holds a link's series and ordinal.
//!
//! A tracker relays a link by joining the two WebSockets that present the same *name*, which both
//! ends derive from the series and the ordinal.
//!
//! The new link runs the same handshake as any other. The mesh (the routing logic in
//! `easypeers_core`) keeps the link with the higher ordinal, and sends again whatever was lost on
//! the old one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_core::mesh::LinkId;
use easypeers_core::peer::Peer;
use easypeers_core::time::Mono;
use easypeers_proto::wire::frame::Extra;
use tokio::sync::{mpsc, oneshot};

use super::pair::{FIRST_WEBRTC_ORDINAL, KeyedLink, Origin};
use super::upgrade::Upgrade;
use crate::link::carrier::Direct;
use crate::link::framed::Outbox;
use crate::rt::{self, TaskGuard};

/// How long a rescue keeps trying after the mesh has given up the old link. After that, the two
/// peers need a new offer and answer to connect.
const RESCUE_TIMEOUT: Duration = Duration::from_secs(25);

/// The most concurrent rescues for one pair of peers.
///
/// If a link breaks during its handshakes, one end may have moved on to the next ordinal and the
/// other not. The names of both ordinals are therefore tried.
const MAX_RESCUES_PER_PAIR: usize = 2;

/// The least time between a link's handshake and its rescue, and between two tries. It limits the
/// work that a tracker or a neighbour can cause by breaking each link as soon as it opens.
const MIN_RESCUE_INTERVAL: Duration = Duration::from_millis(500);

/// A WebRTC link that has lasted this long shows that WebRTC works. If it fails, the upgrade back
/// to WebRTC starts without a delay.
const STABLE_LINK_AGE: Duration = Duration::from_secs(30);

/// How many reports of rescues and upgrades are queued for the loop. Beyond that, their tasks wait.
const MAX_QUEUED_NEWS: usize = 16;

/// What a rescue or an upgrade reports.
#[derive(Debug)]
pub(super) enum News {
    /// The other end of this link has also started a rescue, so it is alive.
    Paired(LinkId),
    /// A WebRTC connection is being made.
    Connection,
    /// A successor's connection is open. Nothing is ever sent on the oneshot channel: the event
    /// loop drops its `Sender` when that link ends, which makes the rescue or upgrade try again.
    Opened(Box<KeyedLink>, oneshot::Sender<()>),
}

/// A link that can be replaced. It is watched from the end of its handshake until it no longer
/// needs a rescue.
#[derive(Debug)]
struct Watched {
    link: LinkId,
    origin: Origin,
    outbox: Arc<Outbox>,
    admitted: Mono,
    /// The link's connection has ended, or the tracker is about to end it.
    is_broken: bool,
    /// If the other end has also started a rescue, ours continues until this time, even if the link
    /// recovers.
    paired_until: Mono,
    /// When the mesh gave the link up. From then on, the link is *lost*.
    lost: Option<Mono>,
    /// The running rescue. Dropping the guard cancels it.
    rescue: Option<TaskGuard>,
    /// The running upgrade, and the queue that passes it the other peer's offers and answers.
    upgrade: Option<(mpsc::Sender<Extra>, TaskGuard)>,
}

impl Watched {
    fn has_failed(&self, peer: &Peer) -> bool {
        self.is_broken || self.lost.is_some() || peer.is_in_doubt(self.link)
    }
}

/// The rescues and upgrades of all links.
#[derive(Debug)]
pub(super) struct Successors {
    links: Vec<Watched>,
    direct: Option<Direct>,
    news: mpsc::Sender<News>,
}

impl Successors {
    pub(super) fn new(direct: Option<Direct>) -> (Self, mpsc::Receiver<News>) {
        let (news, receiver) = mpsc::channel(MAX_QUEUED_NEWS);
        let links = Vec::new();
        let successors = Self {
            links,
            direct,
            news,
        };
        (successors, receiver)
    }

    /// Starts to watch a link that has just completed its handshake. Its two peers must share a
    /// tracker that can relay links.
    ///
    /// For a link through the tracker, this also starts the upgrade, if both peers have WebRTC.
    pub(super) fn watch(&mut self, now: Mono, link: LinkId, origin: Origin, outbox: Arc<Outbox>) {
        // `tries` counts the attempts at WebRTC, and the delay before an upgrade grows with it. The
        // first WebRTC link has just worked, so the delays start over. A later WebRTC link resets
        // them only if it has lasted for `STABLE_LINK_AGE` (see `advance`).
        if origin.ordinal == FIRST_WEBRTC_ORDINAL {
            origin.pair.tries.store(0, Ordering::Relaxed);
        }
        origin
            .pair
            .has_been_direct
            .fetch_or(!origin.is_websocket(), Ordering::Relaxed);
        let is_wanted = origin.is_websocket() && origin.pair.has_webrtc;
        let upgrade = self.direct.clone().filter(|_| is_wanted).map(|direct| {
            // Only the latest offer or answer matters, and honest peers send one at a time.
            let (sender, frames) = mpsc::channel(2);
            let upgrade = Upgrade {
                origin: origin.upgrade(),
                direct,
                outbox: Arc::clone(&outbox),
                frames,
                has_answered: false,
            };
            let task = keep_upgrading(upgrade, self.news.clone());
            (sender, rt::spawn_guarded(task))
        });
        self.links.push(Watched {
            link,
            origin,
            outbox,
            admitted: now,
            is_broken: false,
            paired_until: Mono::ZERO,
            lost: None,
            rescue: None,
            upgrade,
        });
    }

    fn get(&mut self, link: LinkId) -> Option<&mut Watched> {
        self.links.iter_mut().find(|watched| watched.link == link)
    }

    /// The connection of this link has ended, or is about to end.
    pub(super) fn on_broken(&mut self, link: LinkId) {
        if let Some(watched) = self.get(link) {
            watched.is_broken = true;
        }
    }

    /// Handles the tracker's notice that the other end of this link has also started a rescue.
    pub(super) fn on_paired(&mut self, now: Mono, link: LinkId) {
        if let Some(watched) = self.get(link) {
            watched.paired_until = now + RESCUE_TIMEOUT;
        }
    }

    /// Passes on an EXTRA frame. On a link through a tracker, such frames carry the offers and
    /// answers of an upgrade.
    pub(super) fn on_extra(&mut self, link: LinkId, frame: &Extra) {
        if let Some((frames, _)) = self.get(link).and_then(|watched| watched.upgrade.as_ref()) {
            let _ = frames.try_send(frame.clone());
        }
    }

    /// Notes that one side has closed this link on purpose. Neither this link nor the lost links
    /// that it has replaced are rescued.
    pub(super) fn on_goodbye(&mut self, link: LinkId) {
        if let Some(origin) = self.get(link).map(|watched| watched.origin.clone()) {
            self.links.retain(|watched| {
                let is_earlier = watched.origin.is_same_series(&origin)
                    && watched.origin.ordinal < origin.ordinal;
                watched.link != link && !(is_earlier && watched.lost.is_some())
            });
        }
    }

    /// Starts and stops rescues. Call it at the end of each iteration of the event loop. `may_dial`
    /// is false while the application has switched the trackers off.
    pub(super) fn advance(&mut self, now: Mono, peer: &Peer, may_dial: bool) {
        while let Some(ended) = self
            .links
            .iter()
            .find(|watched| watched.outbox.has_goodbye())
        {
            self.on_goodbye(ended.link);
        }
        for watched in &mut self.links {
            if watched.lost.is_none() && !peer.mesh().has_link(watched.link) {
                watched.lost = Some(now);
                watched.upgrade = None;
            }
        }
        while let Some(at) =
            (self.links.iter()).position(|watched| self.is_over(watched, now, peer))
        {
            self.links.remove(at);
        }
        for at in 0..self.links.len() {
            let watched = &self.links[at];
            if !may_dial || (!watched.has_failed(peer) && now >= watched.paired_until) {
                self.links[at].rescue = None;
            } else if watched.rescue.is_none() && self.has_room_for(&watched.origin) {
                let age = now.saturating_sub(watched.admitted);
                // WebRTC has worked for a long time, so the upgrade after this rescue need not
                // wait.
                if age >= STABLE_LINK_AGE && !watched.origin.is_websocket() {
                    watched.origin.pair.tries.store(0, Ordering::Relaxed);
                }
                let (origin, wait) = (
                    watched.origin.rescuer(),
                    MIN_RESCUE_INTERVAL.saturating_sub(age),
                );
                let task = rescue(watched.link, origin, wait, self.news.clone());
                self.links[at].rescue = Some(rt::spawn_guarded(task));
            }
        }
    }

    /// Whether a lost link needs no rescue any more, because time is up or its peer has a good
    /// link.
    fn is_over(&self, watched: &Watched, now: Mono, peer: &Peer) -> bool {
        let is_good = |other: &Watched| {
            peer.mesh().up_peer(other.link) == Some(watched.origin.pair.peer)
                && !other.has_failed(peer)
        };
        watched
            .lost
            .is_some_and(|lost| now >= lost + RESCUE_TIMEOUT || self.links.iter().any(is_good))
    }

    /// Whether another rescue may start for this link.
    ///
    /// Two of our own rescues must not have the same name, because the tracker would join them to
    /// each other. The link through the tracker `2n` and its WebRTC upgrade `2n + 1` are both
    /// rescued by the next even ordinal, `2n + 2`, so `| 1` makes them compare as equal.
    fn has_room_for(&self, origin: &Origin) -> bool {
        let running = self.links.iter().filter(|watched| watched.rescue.is_some());
        let mut running = running.filter(|watched| watched.origin.is_same_series(origin));
        running.clone().count() < MAX_RESCUES_PER_PAIR
            && running.all(|watched| watched.origin.ordinal | 1 != origin.ordinal | 1)
    }

    /// The earliest time at which a rescue times out.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let lost = self.links.iter().filter_map(|watched| watched.lost);
        lost.min().map(|lost| lost + RESCUE_TIMEOUT)
    }

    /// Ends all rescues and upgrades.
    pub(super) fn close(&mut self) {
        self.links.clear();
    }
}

/// The task of a rescue. After `wait`, it opens the link `origin` through the tracker to replace
/// `link`, and tries again until it is cancelled.
async fn rescue(link: LinkId, origin: Origin, wait: Duration, news: mpsc::Sender<News>) {
    rt::sleep(wait).await;
    // Report only the first pairing. Each report extends the life of the old link, so a tracker
    // could otherwise keep a dead link up for ever.
    let mut paired = Some(News::Paired(link));
    let mut on_paired = || drop(paired.take().map(|paired| news.try_send(paired)));
    while let Some(successor) = Box::pin(origin.dial(&mut on_paired)).await {
        hand_over(successor, &news).await;
    }
}

/// The task of an upgrade. It tries WebRTC again and again, until it is cancelled.
async fn keep_upgrading(mut upgrade: Upgrade, news: mpsc::Sender<News>) {
    loop {
        let on_connection = || drop(news.try_send(News::Connection));
        if let Some(successor) = Box::pin(upgrade.try_once(on_connection)).await {
            hand_over(successor, &news).await;
        }
    }
}

/// Gives a successor to the event loop, and waits until that link has ended. If the link comes up,
/// the calling task is cancelled first, so this returns only after a failure.
async fn hand_over(successor: KeyedLink, news: &mpsc::Sender<News>) {
    let (ends, ended) = oneshot::channel();
    let _ = news.send(News::Opened(Box::new(successor), ends)).await;
    let _ = ended.await;
    rt::sleep(MIN_RESCUE_INTERVAL).await;
}
