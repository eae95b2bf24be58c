//! A *node*: one simulated peer, made of the library's real protocol code and the state that the
//! simulator needs to drive it.
//!
//! The driver is what feeds that code with events and time. The protocol code does no I/O, and its
//! parts are called the *cores*.
//!
//! - `links`: the connections. `packing`: which frames share a packet.
//! - `tracker_client`: the conversation with the tracker.

mod links;
mod packing;
mod tracker_client;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use easypeers_core::mesh::{self, Delivered, Headline, LinkId, Refusal};
use easypeers_core::message::Signed;
use easypeers_core::peer::{Count, Output, Peer, Settings, SharedDocuments, Surroundings};
use easypeers_core::rate::AUTHOR_RATE;
use easypeers_core::schedule::Deficit;
use easypeers_core::signal::{self, AttemptId};
use easypeers_core::time::{Mono, Now};
use easypeers_core::topology::BROWSER_FLIP_INTERVAL;
use easypeers_core::tracker::TrackerId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::wire::frame::Way;
use easypeers_proto::{InfoHash, PeerId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) use links::Links;
use packing::Packing;
pub(crate) use tracker_client::{Due, TrackerClient};

use crate::message::{SIGNATURE_TIME, Signatures};
use crate::time::{EPOCH_MS, MS, Time, from_duration, to_duration};

/// The id of the only tracker.
pub(crate) const TRACKER: TrackerId = TrackerId::new(0);

/// Whether the peer runs in a hidden browser tab. The peer is told of no send queues, because the
/// network model handles those.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tab(pub(crate) bool);

impl Surroundings for Tab {
    fn is_throttled(&self) -> bool {
        self.0
    }
}

/// A living peer and the state of its driver.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) peer: Peer,
    tab: Tab,
    pub(crate) tracker: TrackerClient,
    pub(crate) links: Links,
    pub(crate) packing: Packing,
    /// Offers that wait for an answer: each one's connection attempt, and its number in the run.
    offers: Vec<(AttemptId, u32)>,
    /// Unfinished direct messages: their receivers, and their numbers in the plan.
    pub(crate) directs: Vec<(PeerId, u32)>,
    /// How many signatures were made or checked and have not yet been charged to `clock`. See
    /// [`Signatures::unpaid`].
    unpaid: Arc<AtomicU64>,
    /// The peer's own time. It runs ahead of the simulation while the peer is busy, for example
    /// with signatures.
    clock: Time,
    /// When the next wake-up is planned. `Time::MAX` if none is.
    wake: Time,
    /// When the peer started. The cores measure time from this moment.
    born: Time,
}

impl Node {
    /// Creates a node. `history` is how far back it asks for messages from before its start.
    pub(crate) fn new(
        identity: Identity,
        (max_peers, history): (usize, Time),
        tab: Tab,
        born: Time,
        rng: &mut StdRng,
    ) -> Self {
        let (unpaid, wall_ms) = (Arc::default(), EPOCH_MS + born / MS);
        let topic = InfoHash::of_topic("simulated");
        let settings = Settings {
            mesh: mesh::Settings {
                me: identity.address(),
                keys: *identity.public(),
                started_ms: wall_ms,
                max_peers,
                rate: AUTHOR_RATE,
                history: to_duration(history),
                flip_interval: BROWSER_FLIP_INTERVAL,
                seed: rng.random(),
            },
            has_password: false,
            identity: identity.into(),
            topic,
            name: "A name of usual length",
            profile: "",
            documents: SharedDocuments::new(topic, topic, |_| true),
            generation: 0,
            crypto: Box::new(Signatures {
                rng: StdRng::seed_from_u64(rng.random()),
                unpaid: Arc::clone(&unpaid),
            }),
            seed: [0; 32],
        };
        let mono = Mono::ZERO;
        Self {
            peer: Peer::new(Now { mono, wall_ms }, settings, &Delivered::default()),
            tab,
            tracker: TrackerClient::new(),
            links: Links::default(),
            packing: Packing::default(),
            offers: Vec::new(),
            directs: Vec::new(),
            unpaid,
            clock: born,
            wake: Time::MAX,
            born,
        }
    }

    /// The peer's own time, which is ahead of the simulation's while the peer is busy.
    pub(crate) const fn clock(&self) -> Time {
        self.clock
    }

    /// Advances the peer's clock to the simulation's time, if it is behind.
    pub(crate) fn catch_up(&mut self, now: Time) {
        self.clock = self.clock.max(now);
    }

    /// Makes the peer busy for this time.
    pub(crate) const fn work(&mut self, span: Time) {
        self.clock += span;
    }

    /// The time as the cores count it.
    pub(crate) const fn now(&self) -> Mono {
        to_duration(self.clock - self.born)
    }

    /// The peer's monotonic time and its wall clock, as the cores take them.
    pub(crate) fn clocks(&self) -> Now {
        let (mono, wall_ms) = (self.now(), EPOCH_MS + self.clock / MS);
        Now { mono, wall_ms }
    }

    /// Passes an input to the core that handles WebRTC offers and answers.
    pub(crate) fn signal(&mut self, input: signal::Input) {
        self.peer.handle_signal(self.clocks(), input, &self.tab);
    }

    /// Lets the cores finish their work at the end of a turn, in which the peer has handled an
    /// event.
    pub(crate) fn advance(&mut self) {
        self.peer.advance(self.clocks(), &self.tab);
    }

    /// The next thing that the cores want done. Also advances the peer's clock by the time that
    /// their signatures have taken.
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        loop {
            let output = self.peer.poll_output(&self.tab);
            if self.unpaid.load(Ordering::Relaxed) > 0 {
                self.clock += SIGNATURE_TIME * self.unpaid.swap(0, Ordering::Relaxed);
            }
            if output.is_some() {
                return output;
            }
            // The peer must learn which attempts have become links.
            let mesh = self.peer.mesh();
            let up = |c: u32| mesh.up_peer(LinkId(c.into()));
            let (attempt, peer) = self.links.take_opened(up)?;
            self.signal(signal::Input::AttemptOpened { attempt, peer });
        }
    }

    /// The description of an offer is ready.
    pub(crate) fn on_offer_made(&mut self, attempt: AttemptId, offer: u32) {
        self.offers.push((attempt, offer));
        let sdp = offer.to_string().into();
        self.signal(signal::Input::OfferMade { attempt, sdp });
    }

    /// Removes an offer from those that wait for an answer. Returns false if it was not waiting.
    pub(crate) fn take_offer(&mut self, attempt: AttemptId) -> bool {
        let at = self.offers.iter().position(|(a, _)| *a == attempt);
        at.map(|at| self.offers.swap_remove(at)).is_some()
    }

    /// The simulation time at which the next timer of the cores or the tracker client is due.
    /// `Time::MAX` if there is none.
    pub(crate) fn deadline(&self) -> Time {
        let due = self.peer.poll_timeout().map_or(Time::MAX, from_duration);
        (self.born.saturating_add(due)).min(self.tracker.due(self.born))
    }

    /// Plans a wake-up. Returns false if an earlier one is already planned, which will then plan
    /// the next.
    pub(crate) const fn plan_wake(&mut self, due: Time) -> bool {
        let earlier = due < self.wake;
        if earlier {
            self.wake = due;
        }
        earlier
    }

    /// Consumes the wake-up at `now`. Returns false if it is stale, because another one was planned
    /// in its place.
    pub(crate) const fn take_wake(&mut self, now: Time) -> bool {
        let planned = self.wake == now;
        if planned {
            self.wake = Time::MAX;
        }
        planned
    }

    /// Whether a wake-up is planned for a timer of the cores.
    pub(crate) fn is_awaited(&self) -> bool {
        self.wake < Time::MAX && self.peer.poll_timeout().is_some()
    }

    /// Whether the mesh counts this connection as a link.
    pub(crate) fn counts(&self, conn: u32) -> bool {
        self.peer.mesh().up_peer(LinkId(conn.into())).is_some()
    }

    /// Why the mesh refuses a message. Asked before its signature is checked.
    /// `None` means that the mesh would accept it.
    pub(crate) fn refusal(
        &self,
        link: LinkId,
        way: Way,
        message: &Signed,
    ) -> Option<(Headline, Refusal)> {
        let headline = Headline::new(link, way, message);
        let refusal = self.peer.mesh().refusal(self.clocks(), &headline)?;
        Some((headline, refusal))
    }

    /// Asserts that the mesh's tables are within their size limits. To save time, only some turns
    /// are checked.
    #[cfg(debug_assertions)]
    pub(crate) fn check(&self) {
        if self.clock().is_multiple_of(64) {
            self.peer.mesh().check(self.peer.mesh().max_peers());
        }
    }

    /// Links that the mesh counts.
    pub(crate) fn degree(&self) -> usize {
        self.peer.mesh().neighbors().count()
    }

    /// How many more links the mesh would accept from other peers.
    pub(crate) fn acceptable_links(&self) -> usize {
        self.peer.mesh().acceptable_links()
    }

    /// How urgently the peer needs links.
    pub(crate) fn deficit(&self) -> Deficit {
        let mesh = self.peer.mesh();
        Deficit::new(self.degree(), mesh.max_peers(), mesh.swarm_size())
    }

    /// Tells the cores that it is time to announce to the tracker.
    pub(crate) fn announce_due(&mut self) {
        self.peer.on_announce_due(self.clocks(), TRACKER, &self.tab);
    }

    /// Passes on the number of members that the tracker has reported.
    pub(crate) fn on_swarm_size(&mut self, size: usize) {
        self.peer
            .on_swarm_size(self.clocks(), TRACKER, size, &self.tab);
        self.set_count(Some(size.saturating_sub(1)));
    }

    /// Sets the number of other members according to the tracker. `None` means that the tracker is
    /// unreachable.
    pub(crate) fn set_count(&mut self, others: Option<usize>) {
        self.peer.set_count(Count {
            others,
            is_complete: true,
            ..Count::default()
        });
    }

    /// Whether the mesh would accept this message.
    pub(crate) fn takes(&self, message: &Signed) -> bool {
        let link = LinkId(u64::MAX);
        self.refusal(link, Way::default(), message).is_none()
    }

    /// Drops the node and returns how many bytes its mesh and its signalling occupied.
    pub(crate) fn weigh(self, heap: fn() -> usize) -> usize {
        let cores = self.peer.into_mesh_and_signal();
        let inline = size_of_val(&cores);
        let before = heap();
        drop(cores);
        inline + before.saturating_sub(heap())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::SECOND;

    fn node(born: Time) -> Node {
        let identity = Identity::from_seed(&[1; 32]);
        Node::new(
            identity,
            (6, 0),
            Tab(false),
            born,
            &mut StdRng::seed_from_u64(1),
        )
    }

    #[test]
    fn a_later_wake_up_is_not_planned_twice() {
        let mut node = node(SECOND);
        assert!(node.plan_wake(9 * SECOND));
        assert!(!node.plan_wake(10 * SECOND));
        assert!(node.plan_wake(8 * SECOND));
        assert!(!node.take_wake(9 * SECOND), "replaced");
        assert!(node.take_wake(8 * SECOND));
        assert!(node.plan_wake(10 * SECOND));
    }

    #[test]
    fn a_busy_peer_is_ahead_of_the_run() {
        let mut node = node(SECOND);
        node.work(5 * MS);
        node.catch_up(SECOND + 3 * MS);
        assert_eq!(node.clock(), SECOND + 5 * MS);
        assert_eq!(node.now(), to_duration(5 * MS));
    }

    #[test]
    fn offers_are_made_announced_and_taken_once() {
        let mut node = node(0);
        node.announce_due();
        let mut offers = Vec::new();
        while let Some(output) = node.poll_output() {
            if let Output::Signal(signal::Output::MakeOffer { attempt }) = output {
                offers.push(attempt);
            }
        }
        assert!(!offers.is_empty());
        for (number, attempt) in (0..).zip(&offers) {
            node.on_offer_made(*attempt, number);
        }
        let announced = std::iter::from_fn(|| node.poll_output()).find_map(|output| match output {
            Output::Signal(signal::Output::Announce { offers, .. }) => Some(offers.len()),
            _ => None,
        });
        assert_eq!(announced, Some(offers.len()));
        assert!(node.take_offer(offers[0]));
        assert!(!node.take_offer(offers[0]));
    }
}
