//! Tracks the exchanges in progress.
//!
//! An exchange is the offer and the answer for one new link. They travel in SIGNAL frames along the
//! path of the walk or split that brought the two members together.
//!
//! A *walk* is a request for links that travels through the mesh until a member accepts it. In a
//! *split*, a full member asks a neighbour to link to a third member, its *guest*, instead.
//!
//! The member that was found (the *inviter*) makes the offer and records an *invitation*. The
//! member that wants links (the *seeker*) answers and records a *request*. Both of them, and every
//! member in between, record their part of the *path*.
//!
//! Connections are expensive, so this file also limits how many walks, invitations and connection
//! attempts each neighbour may cause.

use std::time::Duration;

use easypeers_proto::wire::frame::{Purpose, Signal, SignalKind};
use easypeers_proto::{MessageId, PeerId};

use crate::budget::{ANSWERS, GUESTS, INVITATIONS, PATHS, RELAYS};
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// How long a link may take to come up after its offer.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long we wait for an offer in reply to our walk.
const WALK_TIMEOUT: Duration = Duration::from_secs(3);

/// Limits the walks that one neighbour may send us.
///
/// An honest neighbour sends bursts of four walks in a stable mesh, and of forty after half of the
/// mesh has failed. Without a limit, an attacker could make hundreds of members connect to invented
/// peers.
const WALK_RATE: Rate = Rate::new(4.0, 40.0);

/// A new link starts with a smaller burst, so that an attacker gains nothing by changing
/// neighbours.
const NEW_LINK_WALK_RATE: Rate = Rate::new(4.0, 4.0);

/// Limits the connection attempts that one neighbour's frames may cause. Limiting concurrent
/// attempts is not enough, because an attacker can free each slot at once by refusing the offer or
/// closing the link.
const CONNECTION_RATE: Rate = Rate::new(0.05, 8.0);

/// A new link starts with a smaller burst, as it does for walks.
const NEW_LINK_CONNECTION_RATE: Rate = Rate::new(0.05, 6.0);

/// We start no further walk for missing links while this many of our walks are in flight.
pub(super) const MAX_WALKS_IN_FLIGHT: usize = 3;

/// How long we remember the path of an exchange.
pub(super) const PATH_LIFETIME: Duration = Duration::from_secs(30);

/// The links on which an exchange passes through us.
#[derive(Debug, Clone, Copy)]
struct Path {
    /// The link that leads towards the seeker.
    seeker: Option<LinkId>,
    /// The link that leads towards the inviter.
    inviter: Option<LinkId>,
    /// How many signals of this exchange we were asked to forward. Beyond `RELAYS`, they are
    /// dropped.
    relays: u8,
    /// The exchange began with our own walk.
    ours: bool,
    /// Our own walk is still waiting for an offer, which is accepted even after the request has
    /// timed out.
    awaited: bool,
}

/// An exchange in which we are the seeker: our own walk, or an offer that we are answering.
#[derive(Debug)]
pub(super) struct PendingRequest {
    purpose: Purpose,
    /// How many new links the exchange may bring.
    links: usize,
    /// The member that has made us an offer.
    pub(super) peer: Option<PeerId>,
    /// The link to close when the new one is up.
    replaces: Option<LinkId>,
    /// The request is our own walk, and not an offer that we have not asked for.
    is_walk: bool,
    deadline: Mono,
}

impl PendingRequest {
    /// Whether this is our own walk for missing links. Only the failure of such a walk makes the
    /// search back off, so neighbours cannot slow it down with invented offers.
    pub(super) fn is_search(&self) -> bool {
        self.is_walk && self.purpose == Purpose::Links
    }
}

/// An exchange in which we make the offer.
#[derive(Debug)]
struct Invitation {
    peer: PeerId,
    /// The link of the neighbour whose frame caused the invitation.
    cause: LinkId,
    purpose: Purpose,
    /// The link to close when the new one is up.
    replaces: Option<LinkId>,
    deadline: Mono,
}

/// The outcome of the exchanges that a new link completes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Settled {
    /// The links that the new one replaces.
    pub(super) replaced: Vec<LinkId>,
    /// The new link is a bulk link: an extra link for heavy direct traffic.
    pub(super) bulk: bool,
    /// The new link was set up by an exchange over the mesh, and not through a tracker.
    pub(super) by_exchange: bool,
}

/// What is left to do when an exchange has failed.
#[derive(Debug, Default)]
pub(super) struct Failed {
    /// The neighbour whose SPLIT caused our invitation. It must be sent a refusal.
    pub(super) splitter: Option<LinkId>,
    /// Our request, if we were the seeker.
    pub(super) request: Option<PendingRequest>,
}

/// The exchanges in progress: our own, and those that we only forward.
#[derive(Debug)]
pub(super) struct Exchanges {
    paths: ExpiringMap<MessageId, Path>,
    requests: Map<MessageId, PendingRequest>,
    invitations: Map<MessageId, Invitation>,
    /// Walks that each neighbour may still send.
    walks: Map<LinkId, TokenBucket>,
    /// Connections that each neighbour may still cause.
    connections: Map<LinkId, TokenBucket>,
}

impl Exchanges {
    pub(super) fn new() -> Self {
        Self {
            paths: ExpiringMap::new(PATHS.entries(), PATH_LIFETIME),
            requests: Map::default(),
            invitations: Map::default(),
            walks: Map::default(),
            connections: Map::default(),
        }
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.walks.remove(&link);
        self.connections.remove(&link);
    }

    /// Charges one walk to a neighbour's rate limit. Returns false if the limit is used up.
    pub(super) fn take_walk(&mut self, now: Mono, link: LinkId, up_since: Mono) -> bool {
        let walks = self.walks.get(&link).copied();
        let mut walks = walks.unwrap_or_else(|| TokenBucket::full(up_since, NEW_LINK_WALK_RATE));
        let taken = walks.take(now, WALK_RATE);
        self.walks.insert(link, walks);
        taken
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        self.paths.check("paths");
        assert!(neighbors.have(self.walks.keys()), "walks");
        assert!(neighbors.have(self.connections.keys()), "connections");
        assert!(self.invitations.len() <= INVITATIONS.in_all, "invitations");
        assert!(
            self.requests.len() <= ANSWERS.in_all + MAX_WALKS_IN_FLIGHT,
            "requests"
        );
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.paths.expire(now);
        self.walks.retain(|_, walks| !walks.is_full(now, WALK_RATE));
        self.connections
            .retain(|_, connections| !connections.is_full(now, CONNECTION_RATE));
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Mono> {
        let requests = self.requests.values().map(|request| request.deadline);
        requests.chain(self.invitations.values().map(|invited| invited.deadline))
    }

    /// Records the link on which a walk arrived, so that the reply can be sent back on it.
    pub(super) fn remember_walk(&mut self, now: Mono, id: MessageId, from: LinkId) {
        self.remember(now, id, Some(from), None);
    }

    /// Records the links that lead towards the seeker and the inviter of an exchange. A link is
    /// `None` if we are that end ourselves, or do not know the link yet.
    pub(super) fn remember(
        &mut self,
        now: Mono,
        id: MessageId,
        seeker: Option<LinkId>,
        inviter: Option<LinkId>,
    ) {
        let path = Path {
            seeker,
            inviter,
            relays: 0,
            ours: self.paths.get(&id).is_some_and(|path| path.ours),
            awaited: false,
        };
        self.paths.insert(now, id, path);
    }

    /// Records our own walk, so that we recognise it if it returns.
    ///
    /// If another walk follows this one backwards to us, as in a merge of two meshes, it continues
    /// on the link `back`. `awaited` says whether we expect an offer.
    pub(super) fn remember_ours(&mut self, now: Mono, id: MessageId, back: LinkId, awaited: bool) {
        self.remember_walk(now, id, back);
        if let Some(path) = self.paths.get_mut(&id) {
            path.ours = true;
            path.awaited = awaited;
        }
    }

    /// Whether our own walk may still bring its offer.
    pub(super) fn awaits_late_offer(&self, id: MessageId) -> bool {
        self.paths.get(&id).is_some_and(|path| path.awaited)
    }

    pub(super) fn has_path(&self, id: MessageId) -> bool {
        self.paths.contains(&id)
    }

    /// Whether this is our own walk.
    pub(super) fn is_ours(&self, id: MessageId) -> bool {
        let request = self.requests.get(&id);
        request.is_some_and(|request| request.is_walk)
            || self.paths.get(&id).is_some_and(|path| path.ours)
    }

    /// Whether this is our own walk, or one that we passed on.
    pub(super) fn knows_walk(&self, id: MessageId) -> bool {
        let path = self.paths.get(&id);
        path.is_some_and(|path| path.ours || path.seeker.is_some())
    }

    /// The link towards the member that looks for links.
    pub(super) fn seeker(&self, id: MessageId) -> Option<LinkId> {
        self.paths.get(&id).and_then(|path| path.seeker)
    }

    /// The link to the other end of our exchange.
    pub(super) fn first_hop(&self, id: MessageId) -> Option<LinkId> {
        let path = self.paths.get(&id)?;
        path.seeker.or(path.inviter)
    }

    /// Returns the link on which to forward a signal that arrived on `link`, or `None` to drop it.
    ///
    /// An offer travels towards the seeker, and tells us which link leads to the inviter. An answer
    /// travels towards the inviter, and a refusal may travel either way.
    pub(super) fn relay(&mut self, link: LinkId, signal: &Signal) -> Option<LinkId> {
        let path = self.paths.get_mut(&signal.id)?;
        let next = match signal.kind {
            SignalKind::Offer if path.seeker != Some(link) => {
                path.inviter = Some(link);
                path.seeker
            }
            SignalKind::Refusal if path.inviter == Some(link) => path.seeker,
            SignalKind::Answer | SignalKind::Refusal => path.inviter,
            SignalKind::Offer => None,
        };
        path.relays = path.relays.saturating_add(1);
        next.filter(|next| usize::from(path.relays) <= RELAYS.in_all && *next != link)
    }

    /// Records that we have started a walk, from which we expect `links` new links.
    pub(super) fn request(&mut self, now: Mono, id: MessageId, purpose: Purpose, links: usize) {
        let request = PendingRequest {
            purpose,
            links,
            peer: None,
            replaces: None,
            is_walk: true,
            deadline: now + WALK_TIMEOUT,
        };
        self.requests.insert(id, request);
    }

    /// Records that we are answering an offer. If `replaces` is set, the new link replaces that
    /// link and adds none.
    pub(super) fn answer(
        &mut self,
        now: Mono,
        id: MessageId,
        peer: PeerId,
        replaces: Option<LinkId>,
    ) {
        let walk = self.requests.get(&id);
        let (purpose, links) = walk.map_or((Purpose::Links, 1), |walk| (walk.purpose, walk.links));
        let request = PendingRequest {
            purpose,
            links: if replaces.is_some() { 0 } else { links },
            peer: Some(peer),
            replaces,
            is_walk: walk.is_some_and(|walk| walk.is_walk),
            deadline: now + CONNECT_TIMEOUT,
        };
        self.requests.insert(id, request);
    }

    /// Whether frames of this neighbour may cause another invitation.
    pub(super) fn may_invite(&self, now: Mono, cause: LinkId) -> bool {
        self.invitations.len() < INVITATIONS.in_all
            && self.caused(cause).count() < INVITATIONS.per_link
            && self.may_connect(now, cause)
    }

    /// Whether walks from this neighbour may bring us another guest. The number is limited because
    /// the neighbour can forge a walk's hop count.
    pub(super) fn may_accept_guest(&self, cause: LinkId) -> bool {
        let guests = self
            .caused(cause)
            .filter(|invited| invited.replaces.is_none());
        guests.count() < GUESTS.per_link
    }

    fn caused(&self, cause: LinkId) -> impl Iterator<Item = &Invitation> {
        let invitations = self.invitations.values();
        invitations.filter(move |invitation| invitation.cause == cause)
    }

    /// Whether another offer may be answered.
    pub(super) const fn may_answer(&self) -> bool {
        self.requests.len() < ANSWERS.in_all
    }

    /// Records that we are making an offer because of a frame that arrived on `cause`.
    pub(super) fn invite(
        &mut self,
        now: Mono,
        cause: LinkId,
        id: MessageId,
        peer: PeerId,
        purpose: Purpose,
        replaces: Option<LinkId>,
    ) {
        let invitation = Invitation {
            peer,
            cause,
            purpose,
            replaces,
            deadline: now + CONNECT_TIMEOUT,
        };
        self.invitations.insert(id, invitation);
    }

    /// Charges one connection attempt to the rate limit of the neighbour that caused it.
    pub(super) fn count_connection(&mut self, now: Mono, cause: LinkId, up_since: Mono) {
        let new = || TokenBucket::full(up_since, NEW_LINK_CONNECTION_RATE);
        if let Some(left) = self.connections.get_or_insert_with(cause, new) {
            left.charge(now, CONNECTION_RATE, 1.0);
        }
    }

    /// Whether a neighbour may cause another connection.
    pub(super) fn may_connect(&self, now: Mono, cause: LinkId) -> bool {
        let left = self.connections.get(&cause);
        left.is_none_or(|left| left.has(now, CONNECTION_RATE))
    }

    /// Refunds the charge of `count_connection` for an invitation that we abandoned before creating
    /// a connection.
    pub(super) fn decline(&mut self, now: Mono, id: MessageId) {
        let cause = self.invitations.get(&id).map(|invitation| invitation.cause);
        if let Some(left) = cause.and_then(|cause| self.connections.get_mut(&cause)) {
            left.charge(now, CONNECTION_RATE, -1.0);
        }
    }

    pub(super) fn has_request(&self, id: MessageId) -> bool {
        self.requests.contains_key(&id)
    }

    /// Whether our walk is still waiting for its first offer. `None` if `id` is not a pending walk
    /// of ours.
    pub(super) fn awaits_offer(&self, id: MessageId) -> Option<bool> {
        let request = self.requests.get(&id).filter(|request| request.is_walk)?;
        Some(request.peer.is_none())
    }

    pub(super) fn has_invitation(&self, id: MessageId) -> bool {
        self.invitations.contains_key(&id)
    }

    /// Whether we have invited this peer with this exchange.
    pub(super) fn has_invited(&self, id: MessageId, peer: PeerId) -> bool {
        let invitation = self.invitations.get(&id);
        invitation.is_some_and(|invitation| invitation.peer == peer)
    }

    /// How many of our walks have neither produced a link nor failed yet.
    pub(super) fn walks(&self) -> usize {
        let requests = self.requests.values();
        requests.filter(|request| request.is_walk).count()
    }

    /// Links that our requests may bring.
    pub(super) fn links_requested(&self) -> usize {
        self.requests.values().map(|request| request.links).sum()
    }

    /// The number of invitations that would add a link, as opposed to replacing one.
    pub(super) fn links_invited(&self) -> usize {
        let adds = |invitation: &&Invitation| invitation.replaces.is_none();
        self.invitations.values().filter(adds).count()
    }

    pub(super) fn requests_bulk_link(&self) -> bool {
        let mut requests = self.requests.values();
        requests.any(|request| request.purpose == Purpose::Direct)
    }

    /// Whether a link to this peer is under way.
    pub(super) fn involves(&self, peer: PeerId) -> bool {
        let mut requests = self.requests.values();
        self.invitations
            .values()
            .any(|invited| invited.peer == peer)
            || requests.any(|request| request.peer == Some(peer))
    }

    /// The links that pending exchanges will replace.
    pub(super) fn leaving(&self) -> Vec<LinkId> {
        let invitations = self
            .invitations
            .values()
            .filter_map(|invited| invited.replaces);
        let requests = self
            .requests
            .values()
            .filter_map(|request| request.replaces);
        invitations.chain(requests).collect()
    }

    /// Completes all exchanges with `peer`, because a link to it is up.
    pub(super) fn settle(&mut self, peer: PeerId) -> Settled {
        let mut settled = Settled::default();
        let mut note = |purpose: Purpose, replaces: Option<LinkId>| {
            settled.by_exchange = true;
            if let Some(old) = replaces.filter(|old| !settled.replaced.contains(old)) {
                settled.replaced.push(old);
            }
            settled.bulk |= purpose == Purpose::Direct;
        };
        self.requests.retain(|_, request| {
            let done = request.peer == Some(peer);
            if done {
                note(request.purpose, request.replaces);
            }
            !done
        });
        self.invitations.retain(|_, invitation| {
            let done = invitation.peer == peer;
            if done {
                note(invitation.purpose, invitation.replaces);
            }
            !done
        });
        settled
    }

    /// Removes a failed exchange, and returns what the caller has to clean up.
    pub(super) fn fail(&mut self, id: MessageId) -> Failed {
        let invitation = self.invitations.remove(&id);
        Failed {
            splitter: invitation.and_then(|invitation| invitation.replaces),
            request: self.requests.remove(&id),
        }
    }

    /// The invitations that have timed out.
    pub(super) fn late_invitations(&self, now: Mono) -> Vec<MessageId> {
        (self.invitations.iter())
            .filter(|(_, invitation)| invitation.deadline <= now)
            .map(|(id, _)| *id)
            .collect()
    }

    /// Removes the requests that have timed out. Returns whether one of them was a walk for missing
    /// links.
    pub(super) fn end_late_requests(&mut self, now: Mono) -> bool {
        let mut searched = false;
        self.requests.retain(|_, request| {
            let is_late = request.deadline <= now;
            searched |= is_late && request.is_search();
            !is_late
        });
        searched
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId::new([1; 20]);
    const ALICE: PeerId = PeerId::new([2; 20]);
    const BOB: PeerId = PeerId::new([3; 20]);

    fn signal(kind: SignalKind) -> Signal {
        Signal {
            id: ID,
            kind,
            from: ALICE,
            to: BOB,
            sdp: (*b"").into(),
        }
    }

    #[test]
    fn descriptions_follow_the_way_of_their_walk_and_back() {
        let mut exchanges = Exchanges::new();
        let (seeker, inviter) = (LinkId(1), LinkId(2));
        assert_eq!(exchanges.relay(inviter, &signal(SignalKind::Offer)), None);
        exchanges.remember_walk(Mono::ZERO, ID, seeker);
        let mut relay = |from, kind| exchanges.relay(from, &signal(kind));
        assert_eq!(relay(inviter, SignalKind::Offer), Some(seeker));
        assert_eq!(relay(seeker, SignalKind::Answer), Some(inviter));
        assert_eq!(relay(inviter, SignalKind::Refusal), Some(seeker));
        assert_eq!(relay(seeker, SignalKind::Refusal), Some(inviter));
        assert_eq!(relay(seeker, SignalKind::Offer), None, "it looks for links");
    }

    #[test]
    fn an_exchange_passes_only_so_many_descriptions() {
        let mut exchanges = Exchanges::new();
        exchanges.remember_walk(Mono::ZERO, ID, LinkId(1));
        let passed = (0..1000)
            .filter(|_| {
                exchanges
                    .relay(LinkId(2), &signal(SignalKind::Offer))
                    .is_some()
            })
            .count();
        assert_eq!(passed, RELAYS.in_all);
    }

    #[test]
    fn a_new_link_settles_what_led_to_it() {
        let mut exchanges = Exchanges::new();
        let replaces = Some(LinkId(7));
        exchanges.invite(Mono::ZERO, LinkId(7), ID, ALICE, Purpose::Links, replaces);
        assert!(exchanges.involves(ALICE) && !exchanges.involves(BOB));
        assert_eq!(exchanges.leaving(), [LinkId(7)]);
        assert_eq!(exchanges.settle(BOB), Settled::default());
        let settled = exchanges.settle(ALICE);
        assert_eq!(settled.replaced, [LinkId(7)]);
        assert!(settled.by_exchange && !settled.bulk);
        assert!(!exchanges.involves(ALICE));
    }
}
