//! Builds the spanning tree along which the broadcasts of occasional authors travel.
//!
//! The tree consists of the shortest paths from one member, the *root*. A member's *place* is its
//! path from the root and the cost of that path. Each member sends its place to its neighbours in a
//! TREE frame, and takes the neighbour that offers the cheapest path as its *parent*. The cost of a
//! link follows from the shortest round trip that it has had. A path never contains a member twice,
//! which prevents loops as in BGP (RFC 4271, section 9.1.2).
//!
//! Each tree has a *generation*. If neighbours are in different trees, the higher generation wins,
//! and within a generation the root with the lowest address. A member that loses the root, or finds
//! no path to it for a while, starts the next generation with itself as the root. A generation is
//! accepted only if it is no higher than the wall clock, in milliseconds since 1970. So there is
//! always a next generation, whichever one a malicious member claims.
//!
//! A member with a slow uplink adds a surcharge to the cost of its place, so that its children look
//! for other parents, like a stub router in OSPF (RFC 6987). If it is the root, they replace it.
//!
//! # Invariants
//!
//! - A link is outside the tree only if both its ends have said that they are in the same tree.
//!   Parts of the room that disagree therefore send each other every broadcast.
//! - The cost of a link never rises, and a surcharge never ends, so load cannot make paths flap.

use std::cmp::Reverse;
use std::time::Duration;

use easypeers_proto::wire::frame::{Prefix, Tree as Place};

use crate::map::Map;
use crate::message::{LinkId, prefix_of};
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::{Mono, Now};

/// How long we wait without a path to the root before we give the root up: this many round trips,
/// within these bounds. It leaves time for our children to find other parents.
const ROOT_LOSS_ROUND_TRIPS: u32 = 4;
const ROOT_LOSS_TIMEOUT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// How long messages may still get lost near a member that has lost its path to the root.
const SETTLING_TIME: Duration = Duration::from_millis(700);

/// If our path has grown by more than this many hops, and its cost has doubled, it most likely
/// leads to a root that is gone. Many fast links in place of a slow one are no sign of that.
const MAX_DETOUR_HOPS: usize = 6;

/// [`MAX_DETOUR_HOPS`] as a cost, for paths that are too long to list all their members.
const MAX_DETOUR_COST: u32 = MAX_DETOUR_HOPS as u32 * LINK_COST_BOUNDS.1;

/// Each this many milliseconds of a link's round trip add 1 to its cost.
const ROUND_TRIP_MS_PER_COST: u128 = 16;

/// The lowest and the highest cost of a link. All fast links cost the same, which keeps a tree of
/// nearby members shallow.
const LINK_COST_BOUNDS: (u32, u32) = (4, 32);

/// What a member with a slow uplink adds to the cost of its place.
const SURCHARGE: u32 = 4 * LINK_COST_BOUNDS.1;

/// How long a new link has the highest cost. The old path must stay in use for the messages that
/// were already in flight.
const NEW_LINK_WARM_UP: Duration = Duration::from_secs(1);

/// The rate of our TREE frames. They use at most a twelfth of a link's rate limit, however often an
/// attacker changes the tree.
const PATH_UPDATE_RATE: Rate = Rate::new(10.0, 20.0);

/// A cheaper path is announced at most once in this many times the delay that overload causes, like
/// a route in BGP (RFC 4271, section 9.2.1.1). Each member would otherwise pass on every step
/// towards the best path, and keep the room overloaded.
const DELAYS_PER_IMPROVEMENT: u32 = 4;
const MAX_IMPROVEMENT_WAIT: Duration = Duration::from_secs(4);

/// The generation and the root of a place. The greatest one wins.
type Precedence = (u64, Reverse<Prefix>);

fn precedence(place: &Place) -> Option<Precedence> {
    Some((place.generation, Reverse(*place.path.first()?)))
}

/// Whether the change from the `old` place to the `new` one means that a member has lost its path
/// to the root. Finding a cheaper path is no loss.
fn is_loss(old: &Place, new: &Place) -> bool {
    old != new && old.path.len() > 1 && (new.path.is_empty() || new.cost >= old.cost)
}

/// A neighbour's place, and the cost of our link to it.
#[derive(Debug)]
struct Offer {
    place: Place,
    link_cost: u32,
    /// Until this time the link keeps the highest cost (see `NEW_LINK_WARM_UP`).
    is_new_until: Option<Mono>,
    /// If the neighbour's generation is ahead of our wall clock: when the clock will reach it.
    is_early_until: Option<Mono>,
}

impl Offer {
    /// Updates the link's cost from its round trip, and returns whether the cost has fallen.
    fn measure(&mut self, neighbors: &Neighbors, link: LinkId) -> bool {
        let round_trip = neighbors.get(link).and_then(|neighbor| neighbor.rtt());
        let steps =
            round_trip.and_then(|rtt| u32::try_from(rtt.as_millis() / ROUND_TRIP_MS_PER_COST).ok());
        let cost = steps.unwrap_or(LINK_COST_BOUNDS.1).max(LINK_COST_BOUNDS.0);
        let is_less = self.is_new_until.is_none() && cost < self.link_cost;
        if is_less {
            self.link_cost = cost;
        }
        is_less
    }

    /// The cost of the path from the root through this neighbour to us.
    const fn cost(&self) -> u32 {
        self.place.cost.saturating_add(self.link_cost)
    }

    /// Whether this path may be used. Its generation must not lie in the future, and its cost must
    /// be below the maximum, because a cost that cannot rise any more would hide that the root is
    /// gone.
    const fn is_credible(&self) -> bool {
        self.is_early_until.is_none() && self.cost() < u32::MAX
    }
}

/// Our place in the tree, and those of the neighbours.
#[derive(Debug)]
pub(crate) struct Tree {
    /// Our place. Its path is empty while we have no path to the root.
    ours: Place,
    theirs: Map<LinkId, Offer>,
    parent: Option<LinkId>,
    /// [`SURCHARGE`] once our uplink has proved slow, and 0 before.
    surcharge: u32,
    /// The tree that we are in or were in last, and the cost and the length of the cheapest path
    /// that we have had in it.
    last: Option<(Precedence, (u32, usize))>,
    /// While we have no path to the root: when we give that root up.
    gives_up: Option<Mono>,
    /// The root that we have given up last, until [`Self::take_lost_root`] is called.
    lost_root: Option<Prefix>,
    /// Our place has changed, and the neighbours are to be told from this time on.
    news_due: Option<Mono>,
    /// When they may next be told of a cheaper path.
    quiet_until: Mono,
    /// Until this time, our recent loss of a path may still make messages get lost.
    settles: Mono,
    updates: TokenBucket,
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self {
            ours: Place::default(),
            theirs: Map::default(),
            parent: None,
            surcharge: 0,
            last: None,
            gives_up: None,
            lost_root: None,
            news_due: None,
            quiet_until: Mono::ZERO,
            settles: Mono::ZERO,
            updates: TokenBucket::full(Mono::ZERO, PATH_UPDATE_RATE),
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        let links = self.theirs.keys().chain(&self.parent);
        assert!(neighbors.have(links), "links of the tree");
        assert!(self.ours.path.len() <= Place::MAX_PATH, "path");
    }

    /// Whether this link is in the tree, so that broadcasts are pushed along it.
    ///
    /// That is the case for the links to our parent and our children, and to any neighbour that is
    /// not known to be in the same tree.
    pub(crate) fn has(&self, link: LinkId) -> bool {
        self.theirs
            .get(&link)
            .is_some_and(|Offer { place: theirs, .. }| {
                let is_child = theirs.path.iter().nth_back(1) == self.ours.path.last();
                let agrees =
                    precedence(theirs).is_some() && precedence(theirs) == precedence(&self.ours);
                !agrees || is_child || self.parent == Some(link)
            })
    }

    pub(crate) fn link_cost(&self, link: LinkId) -> u32 {
        self.theirs
            .get(&link)
            .map_or(LINK_COST_BOUNDS.1, |offer| offer.link_cost)
    }

    pub(crate) const fn parent(&self) -> Option<LinkId> {
        self.parent
    }

    /// An upper bound for the number of tree links between this neighbour and us.
    pub(crate) fn distance(&self, link: LinkId) -> usize {
        let theirs = self
            .theirs
            .get(&link)
            .map_or(0, |offer| offer.place.path.len());
        (theirs.saturating_add(self.ours.path.len())).saturating_sub(2)
    }

    /// Registers a new link, and returns our place to be sent along it. Returns `None` if the
    /// neighbour runs Easypeers 1.
    pub(crate) fn add_link(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
    ) -> Option<Place> {
        neighbors.get(link).filter(|neighbor| !neighbor.is_v1())?;
        if self.theirs.is_empty() {
            // Start in the lowest generation, so that a newcomer does not take the role of the root
            // from the members that are already there.
            self.take_root(neighbors, 0);
            self.news_due = None;
        }
        let offer = Offer {
            place: Place::default(),
            link_cost: LINK_COST_BOUNDS.1,
            is_new_until: Some(now + NEW_LINK_WARM_UP),
            is_early_until: None,
        };
        self.theirs.insert(link, offer);
        Some(self.ours.clone())
    }

    /// Handles a neighbour's TREE frame. Returns whether the neighbour has lost its old path.
    pub(crate) fn on_place(
        &mut self,
        now: Now,
        neighbors: &Neighbors,
        link: LinkId,
        new: Place,
    ) -> bool {
        let Some(offer) = self.theirs.get_mut(&link) else {
            return false;
        };
        let has_lost = is_loss(&offer.place, &new);
        let early = Duration::from_millis(new.generation.saturating_sub(now.wall_ms));
        offer.is_early_until = (!early.is_zero()).then(|| now.mono.saturating_add(early));
        offer.place = new;
        self.choose(now.mono, neighbors, None);
        has_lost
    }

    /// Updates a link's cost after its round trip may have been measured. Returns whether the cost
    /// has fallen.
    pub(crate) fn on_round_trip(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) -> bool {
        let is_less =
            (self.theirs.get_mut(&link)).is_some_and(|offer| offer.measure(neighbors, link));
        if is_less {
            self.choose(now, neighbors, None);
        }
        is_less
    }

    /// Asks our children to take other parents, because our uplink is slow.
    pub(crate) fn become_leaf(&mut self, now: Mono, neighbors: &Neighbors) {
        if std::mem::replace(&mut self.surcharge, SURCHARGE) == 0 {
            match self.ours.path.len() {
                1 => self.take_root(neighbors, self.ours.generation),
                _ => self.choose(now, neighbors, None),
            }
        }
    }

    /// Whether we lost our path to the root within the last `SETTLING_TIME`.
    pub(crate) fn is_unsettled(&self, now: Mono) -> bool {
        now < self.settles
    }

    /// Removes a link that is about to be lost. Unless another link replaces it, its peer may be
    /// gone, so paths through that peer are avoided.
    pub(crate) fn remove_link(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        is_replaced: bool,
    ) {
        let lost = self.theirs.remove(&link);
        if self.parent == Some(link) {
            let peer = lost.and_then(|offer| offer.place.path.last().copied());
            self.choose(now, neighbors, peer.filter(|_| !is_replaced));
        }
    }

    /// Chooses our parent again, and notes if that has cost us our path to the root.
    fn choose(&mut self, now: Mono, neighbors: &Neighbors, lost: Option<Prefix>) {
        let old = self.ours.clone();
        self.take_parent(now, neighbors, lost);
        if is_loss(&old, &self.ours) {
            self.settles = now + SETTLING_TIME;
        }
    }

    /// Takes the best parent whose path does not lead through `lost`, a neighbour that may be gone.
    ///
    /// Without such a parent, we wait for a path until `ROOT_LOSS_TIMEOUT`, and then become the
    /// root of the next generation. We do so at once if `lost` is the root, or if the best path has
    /// grown implausibly long.
    fn take_parent(&mut self, now: Mono, neighbors: &Neighbors, lost: Option<Prefix>) {
        let me = prefix_of(neighbors.me().as_bytes());
        let Some((current, cheapest)) = self.last else {
            return;
        };
        let is_usable = |path: &[Prefix]| {
            path.iter()
                .all(|prefix| *prefix != me && Some(*prefix) != lost)
        };
        let offers = self
            .theirs
            .iter()
            .filter(|(_, offer)| offer.is_credible() && is_usable(&offer.place.path));
        let offers =
            offers.filter_map(|(link, offer)| Some((*link, precedence(&offer.place)?, offer)));
        let best = offers.max_by_key(|(link, precedence, offer)| {
            let round_trip = neighbors.get(*link).and_then(|neighbor| neighbor.rtt());
            let is_other = self.parent != Some(*link);
            let cost = (offer.cost(), is_other, round_trip.unwrap_or(Duration::MAX));
            (*precedence, Reverse(cost))
        });
        let root = current.1.0;
        match best.filter(|(_, precedence, _)| *precedence >= current) {
            Some((_, precedence, offer))
                if offer.place.path.len() == 1 && offer.place.cost > self.surcharge =>
            {
                self.take_root(neighbors, precedence.0.saturating_add(1));
            }
            Some((link, precedence, offer)) => {
                let mut path = [&offer.place.path, &[me][..]].concat();
                let way = (offer.cost(), path.len());
                let cheapest = if precedence == current {
                    cheapest.min(way)
                } else {
                    way
                };
                // The path is too long for a TREE frame, so the member next to the root is left
                // out. The length then stops growing, and only the cost can reveal a detour.
                let is_cut = path.len() > Place::MAX_PATH;
                if path.len() > cheapest.1.saturating_add(MAX_DETOUR_HOPS)
                    && offer.cost() / 2 > cheapest.0
                    || is_cut && offer.cost() > cheapest.0.saturating_add(MAX_DETOUR_COST)
                {
                    return self.replace_root(neighbors, current);
                }
                if is_cut {
                    path.remove(1);
                }
                self.last = Some((precedence, cheapest));
                let cost = offer.cost().saturating_add(self.surcharge);
                self.settle(Some(link), Place::new(precedence.0, cost, path));
            }
            None if root == me => {}
            // The link was probably exchanged for another one, so the root does not count as lost.
            // A sparse mesh cannot rely on that, because the neighbour's path may be closing at the
            // same moment.
            None if lost == Some(root)
                && !neighbors.is_sparse()
                && self.has_other_path(root, me) =>
            {
                self.take_root(neighbors, current.0.saturating_add(1));
            }
            None if lost == Some(root) || self.gives_up.is_some_and(|end| end <= now) => {
                self.replace_root(neighbors, current);
            }
            None => {
                let wait = neighbors.median_round_trip() * ROOT_LOSS_ROUND_TRIPS;
                let wait = wait.clamp(ROOT_LOSS_TIMEOUT.0, ROOT_LOSS_TIMEOUT.1);
                let end = self.gives_up.unwrap_or(now + wait);
                self.settle(None, Place::new(current.0, 0, Vec::new()));
                self.gives_up = Some(end);
            }
        }
    }

    /// Whether a neighbour has a path from `root` that does not lead through `me`.
    fn has_other_path(&self, root: Prefix, me: Prefix) -> bool {
        let mut paths = self.theirs.values().map(|offer| &offer.place.path);
        paths.any(|path| path.first() == Some(&root) && !path.contains(&me))
    }

    /// Gives up the root of this tree, and starts the next generation.
    fn replace_root(&mut self, neighbors: &Neighbors, (generation, Reverse(root)): Precedence) {
        self.lost_root = Some(root);
        self.take_root(neighbors, generation.saturating_add(1));
    }

    /// Returns the root that we have given up since the last call, because we found no path to it.
    pub(crate) const fn take_lost_root(&mut self) -> Option<Prefix> {
        self.lost_root.take()
    }

    /// Makes us the root of a tree of this generation.
    fn take_root(&mut self, neighbors: &Neighbors, generation: u64) {
        let place = Place::new(
            generation,
            self.surcharge,
            vec![prefix_of(neighbors.me().as_bytes())],
        );
        self.last = precedence(&place).map(|precedence| (precedence, (0, 1)));
        self.settle(None, place);
    }

    /// Sets our parent and our place, and notes whether the neighbours must be told.
    fn settle(&mut self, parent: Option<LinkId>, place: Place) {
        if place != self.ours {
            let is_cheaper =
                precedence(&place) == precedence(&self.ours) && place.cost < self.ours.cost;
            let due = if is_cheaper {
                self.quiet_until
            } else {
                Mono::ZERO
            };
            self.news_due = Some(self.news_due.map_or(due, |other| other.min(due)));
        }
        self.parent = parent;
        self.ours = place;
        self.gives_up = None;
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let update = (self.news_due).map(|due| due.max(self.updates.next(PATH_UPDATE_RATE)));
        let offers = self.theirs.values();
        let waits =
            offers.flat_map(|offer| offer.is_new_until.into_iter().chain(offer.is_early_until));
        waits.chain(update).chain(self.gives_up).min()
    }

    /// Runs the timers. If our place has changed, returns it with the links along which to send it.
    pub(crate) fn advance(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
    ) -> Option<(Vec<LinkId>, Place)> {
        let mut is_due = self.gives_up.is_some_and(|end| end <= now);
        for (link, offer) in self.theirs.iter_mut() {
            if offer.is_new_until.take_if(|end| *end <= now).is_some() {
                is_due |= offer.measure(neighbors, *link);
            }
            is_due |= offer.is_early_until.take_if(|end| *end <= now).is_some();
        }
        if is_due {
            self.choose(now, neighbors, None);
        }
        let has_news = self.news_due.is_some_and(|due| due <= now);
        (has_news && self.updates.take(now, PATH_UPDATE_RATE)).then(|| {
            self.news_due = None;
            let delay = (neighbors.median_round_trip() / 2).min(neighbors.lateness(now));
            self.quiet_until = now + (delay * DELAYS_PER_IMPROVEMENT).min(MAX_IMPROVEMENT_WAIT);
            (self.theirs.keys().copied().collect(), self.ours.clone())
        })
    }
}
