//! Delivers direct messages to members that may not be our neighbours, and collects their
//! acknowledgements.
//!
//! A direct message is *sealed*, meaning end-to-end encrypted, so its sender needs the receiver's
//! public keys. To look them up, it floods a WHO frame. The receiver or one of its neighbours
//! replies with KEYS along the reverse path, and every member on that path learns a route to the
//! receiver. Messages are then forwarded hop by hop, and the acknowledgement, or *receipt*, follows
//! the reverse path. An unacknowledged message is retried along another route, and finally by
//! flooding.
//!
//! - `routes` is the routing table, with the next hop for each member.
//! - `keys` caches public keys and tracks the lookups in progress.
//! - `signed_lookups` finds a member by broadcast if WHO gets no reply.
//! - `relay` remembers reverse paths and detects duplicate floods.
//! - `detours` limits the messages that go to a random neighbour because no route is known.
//! - `receipts` tracks our unacknowledged messages, and those that we have received.

mod detours;
mod interface;
mod keys;
mod receipts;
mod relay;
mod routes;
mod signed_lookups;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Ack, Frame, Keys, Route, RouteError, Sealed, Who};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;
use rand::seq::IteratorRandom;

use crate::count::add;
use crate::message::{HOP_LIMIT, LinkId, Signed};
use crate::neighbors::{Neighbors, Penalty};
use crate::time::Mono;
use detours::Detours;
use keys::KeyBook;
use receipts::{End, Receipts};
use relay::Relay;
use signed_lookups::SignedLookups;

pub use interface::{Context, Input, Opened, Output};
pub(crate) use receipts::{MAX_SENDS, SHORT};
pub(crate) use routes::Basis;
pub use routes::Routes;

/// For how many members, besides our neighbours, we remember a route and public keys.
const MAX_REMEMBERED_MEMBERS: u32 = 4096;

/// The time between two tries to send a message or to look up keys.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// How long we keep trying, counted from the first try or from the last progress of an earlier
/// message.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);

/// Multiplies [`GIVE_UP_AFTER`] while we have to drop key lookups because neighbours forward too
/// many.
const CROWDED_TIMEOUT_FACTOR: u32 = 3;

/// A message up to this size is flooded at once if it has no route, which is cheaper than a lookup.
const MAX_IMMEDIATE_FLOOD_BYTES: usize = 1024;

/// How often a message is sent along a route before it is flooded as well.
const TRIES_BEFORE_FLOOD: u32 = 2;

/// After this try, a message is no longer flooded, because members that have seen it do not forward
/// it again. A lookup of its receiver may still find a new route.
const LAST_FLOODED_TRY: u32 = TRIES_BEFORE_FLOOD + 3;

/// Each detour lowers a message's hop limit by this much, so a message can take only a few.
const DETOUR_HOP_COST: u8 = 4;

/// The routing state of one member. It does no I/O.
#[derive(Debug)]
pub struct Routing {
    /// Our own keys.
    keys: PublicKeys,
    routes: Routes,
    key_book: KeyBook,
    signed_lookups: SignedLookups,
    relay: Relay,
    detours: Detours,
    receipts: Receipts,
    /// When we last dropped a neighbour's WHO frame because of the rate limit.
    dropped: Option<Mono>,
    forwarded: u64,
    rejected: u64,
    out: Vec<Output>,
}

impl Routing {
    /// Creates an empty state. `keys` are our own public keys.
    #[must_use]
    pub fn new(keys: PublicKeys) -> Self {
        Self {
            keys,
            routes: Routes::new(),
            key_book: KeyBook::new(),
            signed_lookups: SignedLookups::default(),
            relay: Relay::new(),
            detours: Detours::default(),
            receipts: Receipts::new(),
            dropped: None,
            forwarded: 0,
            rejected: 0,
            out: Vec::new(),
        }
    }

    /// Takes an input. Follow with [`take_outputs`](Self::take_outputs).
    pub fn handle(&mut self, now: Mono, cx: &mut Context<'_>, input: Input) {
        match input {
            Input::Route(link, route) => self.on_route(now, cx, link, route),
            Input::Ack(link, ack) => self.on_ack(now, cx, link, ack),
            Input::RouteError(link, error) => self.on_route_error(now, cx, link, error),
            Input::Who(link, who) => self.on_who(now, cx, link, who),
            Input::Keys(link, keys) => self.on_keys(now, cx, link, keys),
            Input::Lookup(message) => self.on_lookup(now, cx, &message),
            Input::FindKeys(peer) => self.on_find_keys(now, cx, peer),
            Input::Send(sealed) => self.on_send(now, sealed),
            Input::Acknowledge(opened) => {
                self.receipts.note_opened(now, opened);
                self.acknowledge(now, cx, opened);
            }
            Input::Acknowledged(id) => {
                // A direct link to the receiver needs no route. Keeping the old route through the
                // mesh gives us a fallback if that link is lost.
                if let Some(way) = self.receipts.finish(now, id)
                    && cx.neighbors.link_to(way.0) != Some(way.1)
                {
                    self.routes.learn(now, cx.neighbors, way, Basis::Receipt);
                }
            }
            Input::LinkUp => {
                self.key_book.ask_again(now);
                self.receipts.retry_all(now);
            }
            Input::Timeout => self.on_timeout(now, cx),
        }
    }

    /// Asserts that all tables are within their size limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        self.detours.check(neighbors);
        self.routes.check();
        self.key_book.check();
        self.signed_lookups.check();
        self.relay.check();
        self.receipts.check();
    }

    /// Returns the outputs produced since the last call, in order.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// When [`Input::Timeout`] is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        let (lookups, sends) = (self.key_book.deadline(), self.receipts.deadline());
        lookups.into_iter().chain(sends).min()
    }

    /// The learned routes.
    #[must_use]
    pub const fn routes(&self) -> &Routes {
        &self.routes
    }

    /// Records a route. `way` holds the member, the link to the next hop, and the number of hops.
    pub(crate) fn learn_route(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        way: (PeerId, LinkId, u8),
        basis: Basis,
    ) {
        self.routes.learn(now, neighbors, way, basis);
    }

    pub(crate) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.detours.forget_link(link);
        self.receipts.forget_link(now, link);
    }

    pub(crate) fn learn_keys(&mut self, now: Mono, peer: PeerId, keys: PublicKeys) {
        self.key_book.learn(now, peer, keys);
    }

    /// Records that a neighbour's WHO frame was dropped because of the rate limit.
    pub(crate) const fn note_dropped_question(&mut self, now: Mono) {
        self.dropped = Some(now);
    }

    /// The timeout for key lookups and for the delivery of a message.
    fn patience(&self, now: Mono) -> Duration {
        let is_crowded = self
            .dropped
            .is_some_and(|dropped| now < dropped + GIVE_UP_AFTER);
        GIVE_UP_AFTER
            * if is_crowded {
                CROWDED_TIMEOUT_FACTOR
            } else {
                1
            }
    }

    /// Whether the keys of a member that is no neighbour are known.
    pub(crate) fn knows_keys(&self, peer: PeerId) -> bool {
        self.key_book.get(peer).is_some()
    }

    /// The number of messages forwarded for other members.
    #[must_use]
    pub const fn forwarded(&self) -> u64 {
        self.forwarded
    }

    /// The number of frames that violated the protocol.
    #[must_use]
    pub const fn rejected(&self) -> u64 {
        self.rejected
    }

    pub(crate) fn expire(&mut self, now: Mono) {
        self.key_book.expire(now);
        self.routes.expire(now);
        self.relay.expire(now);
        self.detours.expire(now);
        self.receipts.expire(now);
    }

    fn send(&mut self, links: Vec<LinkId>, frame: impl Into<Frame>) {
        if !links.is_empty() {
            self.out.push(Output::Send(links, frame.into()));
        }
    }

    fn forward(&mut self, links: Vec<LinkId>, frame: impl Into<Frame>) {
        if !links.is_empty() {
            self.out.push(Output::Forward(links, frame.into()));
        }
    }

    fn on_find_keys(&mut self, now: Mono, cx: &Context<'_>, peer: PeerId) {
        let neighbor = cx.neighbors.keys_of(peer);
        let known = neighbor.or_else(|| self.key_book.get(peer));
        if known.is_some() || !self.key_book.look_for(now, peer) {
            self.out.push(Output::Keys { peer, keys: known });
        }
    }

    /// Floods a WHO frame for a member. If a reply is overdue, it also broadcasts a signed lookup.
    fn ask_who(&mut self, now: Mono, cx: &mut Context<'_>, to: PeerId, is_late: bool) {
        if is_late && cx.neighbors.keys_of(to).is_none() {
            self.sign_lookup(now, cx, to);
        }
        let id = MessageId::new(cx.rng.random());
        self.relay.flood(now, id);
        self.key_book.asked(to, id);
        let who = Who {
            id,
            to,
            hops: 0,
            hop_limit: HOP_LIMIT,
        };
        self.send(cx.neighbors.others(None), who);
    }

    fn sign_lookup(&mut self, now: Mono, cx: &Context<'_>, peer: PeerId) {
        if cx.neighbors.has_mesh_link() && self.signed_lookups.take(now, peer, cx.neighbors.me()) {
            self.out.push(Output::SignLookup(peer));
        }
    }

    /// Handles a signed lookup. If it names us, we reply with a lookup of ourselves. Any lookup
    /// reveals its author's keys, so it also serves as the reply to ours.
    fn on_lookup(&mut self, now: Mono, cx: &Context<'_>, message: &Signed) {
        let me = cx.neighbors.me();
        if message.payload() == me.as_bytes() {
            self.sign_lookup(now, cx, me);
        }
        self.on_found(now, message.origin, message.keys);
    }

    /// Completes a member's lookup, and retries the messages that had no route to it.
    fn on_found(&mut self, now: Mono, peer: PeerId, keys: PublicKeys) {
        if self.key_book.finish(peer) {
            let keys = Some(keys);
            self.out.push(Output::Keys { peer, keys });
        }
        self.receipts.retry_to(now, peer);
    }

    /// Answers a WHO frame that asks for us or for one of our neighbours, and otherwise floods it
    /// further.
    fn on_who(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, who: Who) {
        let Who { id, to, .. } = who;
        if !self.relay.flood(now, id) {
            return;
        }
        self.relay.remember(now, id, link, to);
        let hops = who.hops.saturating_add(1);
        let answer = if to == cx.neighbors.me() {
            Some((self.keys, 0))
        } else {
            let neighbor = cx.neighbors.mesh_links().find(|(_, link)| link.peer == to);
            neighbor.and_then(|(_, link)| Some((link.keys?, 1)))
        };
        if let Some((keys, hops)) = answer {
            self.send(vec![link], Keys { id, keys, hops });
        } else if hops < who.hop_limit.min(HOP_LIMIT) {
            self.forward(cx.neighbors.others(Some(link)), Who { hops, ..who });
        }
    }

    /// Learns the keys and the route from a reply to WHO, and sends the reply on along the reverse
    /// path. A reply that nobody has asked for is dropped.
    fn on_keys(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, frame: Keys) {
        let Keys { id, keys, .. } = frame;
        let peer = keys.address();
        let hops = frame.hops.saturating_add(1);
        let ours = self.key_book.has_asked(peer, id) || self.receipts.has_message_to(peer);
        let origin = self.relay.origin(id);
        if !ours && origin.is_none_or(|origin| origin.to != peer) {
            add(&mut self.rejected, u64::from(!self.relay.is_our_flood(id)));
            return;
        }
        self.routes
            .learn(now, cx.neighbors, (peer, link, hops), Basis::Word);
        self.key_book.learn(now, peer, keys);
        self.on_found(now, peer, keys);
        if let Some(origin) = origin
            && hops < HOP_LIMIT
            && cx.neighbors.is_up(origin.link)
        {
            self.send(vec![origin.link], Keys { id, keys, hops });
        }
    }

    fn on_send(&mut self, now: Mono, sealed: Arc<Sealed>) {
        if self.receipts.is_full() {
            return self.out.push(Output::Undelivered {
                id: sealed.id,
                reachable: false,
            });
        }
        let (to, bytes) = (sealed.to, sealed.body.len());
        if self.receipts.count_traffic(now, to, bytes) {
            self.out.push(Output::Bulk(to));
        }
        self.receipts.start(now, sealed);
    }

    fn on_timeout(&mut self, now: Mono, cx: &mut Context<'_>) {
        let patience = self.patience(now);
        for peer in self.key_book.due(now) {
            // The keys may have arrived in the meantime, through a new link or a broadcast.
            let neighbor = cx.neighbors.keys_of(peer);
            if let Some(keys) = neighbor.or_else(|| self.key_book.get(peer)) {
                self.on_found(now, peer, keys);
            }
            match self.key_book.retry(now, peer, patience) {
                Some(keys::Due::Ask { is_late }) => self.ask_who(now, cx, peer, is_late),
                Some(keys::Due::GiveUp) => self.out.push(Output::Keys { peer, keys: None }),
                None => {}
            }
        }
        for id in self.receipts.due(now) {
            match self.receipts.retry(now, id, patience) {
                Some(receipts::Due::Try {
                    sealed,
                    before,
                    tries,
                }) => self.try_again(now, cx, &sealed, before, tries),
                Some(receipts::Due::GiveUp { reachable }) => {
                    self.out.push(Output::Undelivered { id, reachable });
                }
                None => {}
            }
        }
    }

    /// Sends our message for the first time or again. `before` is the link of the previous try,
    /// which is avoided, and `tries` includes this try.
    ///
    /// Without a route, or after `TRIES_BEFORE_FLOOD` tries, we also look the receiver up, and
    /// flood the message if it is small enough.
    fn try_again(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        sealed: &Arc<Sealed>,
        before: Option<LinkId>,
        tries: u32,
    ) {
        let (id, to) = (sealed.id, sealed.to);
        let known = self.routes.way(now, cx.neighbors, to, before);
        // If the last neighbour had no route, another one may have.
        let way = known.or_else(|| {
            before?;
            let others = cx.neighbors.others(before).into_iter();
            others.choose(cx.rng)
        });
        let end = match way {
            Some(link) if cx.neighbors.link_to(to) == Some(link) => End::Receiver,
            Some(_) if known.is_some() => End::Relay,
            _ => End::Unknown,
        };
        self.receipts.note_way(id, way, end);
        if let Some(link) = way {
            self.out.push(Output::Used(link, to));
            self.send(vec![link], route(sealed, 0, HOP_LIMIT, false));
        }
        if way.is_none() || tries > TRIES_BEFORE_FLOOD {
            // Give the first flood time to succeed before resorting to a signed lookup.
            self.ask_who(now, cx, to, tries > TRIES_BEFORE_FLOOD + 1);
            let most = if tries > LAST_FLOODED_TRY {
                0
            } else if tries > TRIES_BEFORE_FLOOD {
                receipts::MAX_FLOOD_BYTES
            } else {
                MAX_IMMEDIATE_FLOOD_BYTES
            };
            if sealed.body.len() <= most {
                self.relay.flood(now, id);
                let links = cx.neighbors.others(None);
                self.send(links, route(sealed, 0, HOP_LIMIT, true));
            }
        }
    }

    /// Handles a direct message from a neighbour: accepts it if it is for us, and otherwise
    /// forwards it along a route, in its flood, or on a detour.
    ///
    /// If none of these is possible for a message that is not flooded, the neighbour gets a
    /// ROUTE_ERROR.
    fn on_route(&mut self, now: Mono, cx: &mut Context<'_>, link: LinkId, frame: Route) {
        let Route {
            hop_limit,
            flood,
            sealed,
            ..
        } = frame;
        let neighbors = cx.neighbors;
        let (id, from, to) = (sealed.id, sealed.from, sealed.to);
        let me = neighbors.me();
        if flood && sealed.body.len() > receipts::MAX_FLOOD_BYTES {
            // No honest member floods a message of this size.
            add(&mut self.rejected, 1);
            return self.out.push(Output::Penalize(link, Penalty::BrokenRule));
        }
        // Our own message may legitimately come back to us, and is then dropped without counting as
        // rejected.
        if from == me || from == to {
            let is_back = self.relay.is_our_flood(id) || self.receipts.has_message_to(to);
            add(&mut self.rejected, u64::from(from == to || !is_back));
            return;
        }
        let hops = frame.hops.saturating_add(1);
        self.routes
            .learn(now, neighbors, (from, link, hops), Basis::Hearsay);
        if to == me {
            return self.on_arrived(now, cx, link, hops, sealed);
        }
        if flood && !self.relay.flood(now, id) {
            return;
        }
        // If the message was here before, it is in a routing loop. We keep its original reverse
        // path.
        let back = self.relay.origin(id).map(|origin| origin.link);
        let again = !flood && back.is_some_and(|back| back != link && neighbors.is_up(back));
        if !again {
            self.relay.remember(now, id, link, to);
        }
        let neighbor = neighbors.link_to(to);
        let way = self.routes.way(now, neighbors, to, Some(link));
        let way = way.filter(|way| !again || neighbor == Some(*way));
        let mut hop_limit = hop_limit.min(HOP_LIMIT);
        let spent = hops >= hop_limit;
        if flood && spent {
            return;
        }
        let (links, flood) = match way {
            Some(way) if !spent && (!flood || neighbor == Some(way)) => (vec![way], false),
            _ if flood => (neighbors.others(Some(link)), true),
            _ => {
                // Take a detour. Another neighbour may have a route that does not lead through us.
                hop_limit = hop_limit.saturating_sub(DETOUR_HOP_COST);
                let others = neighbors.others(Some(link)).into_iter();
                // Never send it to its author, which would drop it and wait for the next retry.
                let excluded = [back, neighbors.link_to(from)];
                let detour = others.filter(|other| !excluded.contains(&Some(*other)));
                let detour = detour.choose(cx.rng).filter(|_| hops < hop_limit);
                let bytes = sealed.body.len();
                let detour = detour.filter(|_| self.detours.take(now, link, bytes));
                let Some(detour) = detour else {
                    return self.send(vec![link], RouteError { id, from: me });
                };
                (vec![detour], false)
            }
        };
        add(&mut self.forwarded, links.len() as u64);
        let route = route(&sealed, hops, hop_limit, flood);
        if flood {
            self.forward(links, route);
        } else if let Some(to) = links.first().copied() {
            let from = link;
            self.out.push(Output::Relay { from, to, route });
        }
    }

    fn on_arrived(
        &mut self,
        now: Mono,
        cx: &Context<'_>,
        link: LinkId,
        hops: u8,
        sealed: Arc<Sealed>,
    ) {
        let (id, from) = (sealed.id, sealed.from);
        self.out.push(Output::Used(link, from));
        self.relay.remember(now, id, link, from);
        match self.receipts.opened(id) {
            // This is a duplicate. Our acknowledgement was lost, or the message took two paths.
            Some(opened) => self.acknowledge(now, cx, opened),
            None => self.out.push(Output::Open { sealed, hops }),
        }
    }

    fn acknowledge(&mut self, now: Mono, cx: &Context<'_>, opened: Opened) {
        let Opened {
            id,
            from,
            hops,
            proof,
        } = opened;
        let ack = Ack {
            id,
            from: cx.neighbors.me(),
            to: from,
            hops,
            hop_limit: HOP_LIMIT,
            proof,
        };
        let message = (id, from);
        let link = self
            .relay
            .way_back(now, cx.neighbors, &self.routes, message, None);
        self.send(link.into_iter().collect(), ack);
    }

    /// Has the proof in an acknowledgement for us verified, or forwards an acknowledgement for
    /// another member.
    fn on_ack(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, ack: Ack) {
        let Ack {
            id,
            from,
            to,
            hops,
            proof,
            ..
        } = ack;
        if to == cx.neighbors.me() {
            if self.receipts.on_receipt(id, from, (link, hops)) {
                self.out.push(Output::CheckAck { id, proof, hops });
            }
            return;
        }
        let way = self
            .relay
            .way_back(now, cx.neighbors, &self.routes, (id, to), Some(link));
        let Some(way) = way else {
            return;
        };
        if let Some(hop_limit) = ack.hop_limit.min(HOP_LIMIT).checked_sub(1)
            && hop_limit > 0
        {
            self.send(vec![way], Ack { hop_limit, ..ack });
        }
    }

    /// Drops the route that has failed. If we only relayed the message, the error is passed back
    /// towards its author.
    fn on_route_error(&mut self, now: Mono, cx: &Context<'_>, link: LinkId, error: RouteError) {
        let id = error.id;
        match self.receipts.on_route_error(now, id, link) {
            Some(Ok(to)) => self.routes.end(to, link),
            Some(Err(receipts::Stale)) => add(&mut self.rejected, 1),
            None => {
                if let Some(origin) = self.relay.origin(id).filter(|origin| origin.link != link) {
                    self.routes.end(origin.to, link);
                    if cx.neighbors.is_up(origin.link) {
                        self.send(vec![origin.link], error);
                    }
                }
            }
        }
    }
}

fn route(sealed: &Arc<Sealed>, hops: u8, hop_limit: u8, flood: bool) -> Route {
    Route {
        hops,
        hop_limit,
        flood,
        sealed: Arc::clone(sealed),
    }
}
