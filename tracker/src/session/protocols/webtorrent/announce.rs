//! Handles an announce: adds or refreshes its peer, responds with the swarm's counts, and relays
//! its offers.
//!
//! Each WebRTC offer in the announce goes to a different peer, its *receiver*. In a cluster,
//! receivers may be connected to other nodes.
//!
//! An announce is refused if the client's token, the access lists or a limit on peers or swarms
//! forbids it. It waits if another connection holds its peer id. Offers beyond the limits on offers
//! are dropped, but the announce succeeds.
//!
//! Receivers are drawn at random. For a client that makes one offer at a time, *steering* can
//! discard that draw: the offer goes to a peer that the client has not met, or is dropped as a
//! repetition. See the module `steering`.

use std::cell::RefCell;
use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::limits::MAX_OFFERS;
use easypeers_proto::tracker::extensions::AnnounceExtensions;
use easypeers_proto::tracker::{Announce, Event, ServerMessage};
use tokio::time::Instant;

use super::Session;
use super::reply::Target;
use super::steering::{Receiver, SHORT_INTERVAL, Steering};
use crate::choices::Choices;
use crate::cluster::state::Sender;
use crate::cluster::state::held_responses::Response;
use crate::cluster::state::others::{Others, ViewFreshness};
use crate::core::allowance::offer_price;
use crate::core::client::{MAX_IDS_PER_SWARM, PendingClaim};
use crate::core::founders::Full;
use crate::core::offer_allocation::OfferAllocation;
use crate::core::outbox::Pushed;
use crate::core::reach::Reach;
use crate::core::role::Presence;
use crate::core::swarms::{Outcome, Request};
use crate::session::connection::Connection;
use crate::telemetry::metrics::{ClosedBy, OfferDropped, Refused, Scope};
use crate::ws::Data;

thread_local! {
    /// The receivers of one announce's offers. The buffer is reused to avoid an allocation per
    /// announce.
    static CHOSEN: RefCell<Vec<(PeerId, Arc<Connection>)>> = const { RefCell::new(Vec::new()) };
}

/// A limit that was reached: its label in the metrics, and the failure text for the client.
type Limit = (Refused, &'static str);

/// The limit that all connections of a *site* share, which is an IPv4 address or an IPv6 /48.
const SITE_IS_FULL: Limit = (
    Refused::AddressSwarmLimit,
    "too many swarms from your address",
);

/// How many offers of an announce may be relayed, and how many are dropped for each reason.
struct Granted {
    count: usize,
    dropped: [(OfferDropped, usize); 2],
}

/// An announce that its swarm has accepted.
struct Accepted {
    /// Seeders and leechers on this node.
    counts: (u32, u32),
    /// The announcing peer is new in the swarm.
    joined: bool,
    /// In a cluster, which offers go to local peers and which go to other nodes.
    allocation: Option<OfferAllocation>,
}

impl Session {
    /// Handles an announce, which was decoded from `text`.
    ///
    /// If another connection holds the peer id, `text` is queued and this method is called again
    /// later. `claim` is the queued entry on that second call, and otherwise `None`. See
    /// [`super::claims`].
    pub(super) fn announce(
        &mut self,
        connection: &Arc<Connection>,
        announce: &Announce<'_>,
        extensions: AnnounceExtensions,
        now_ms: u64,
        text: &str,
        claim: Option<PendingClaim<Arc<Connection>>>,
    ) {
        let started = Instant::now();
        let Announce {
            info_hash,
            peer_id,
            event,
            ..
        } = *announce;
        if !self.is_granted(connection, info_hash) {
            return;
        }
        if event == Event::Stopped {
            self.stop(connection, info_hash, peer_id);
            return;
        }
        if !self.is_served(connection, info_hash) {
            return;
        }
        let state = Arc::clone(&self.state);
        let granted = self.grant_offers(connection, announce, now_ms);
        // A tracker that is shutting down relays no new offers.
        let receivers = if state.is_draining() {
            0
        } else {
            granted.count
        };
        let mut others = state
            .node()
            .map(|node| node.others(&connection.key(info_hash), now_ms));
        let request = Request {
            info_hash,
            peer_id,
            connection,
            presence: Presence {
                complete: announce.complete,
                just_completed: event == Event::Completed,
            },
            receivers,
            elsewhere: others.as_ref().map(Others::elsewhere),
            now_ms,
            // A client that has reached a limit may only refresh its existing peers. A peer in the
            // client's own list counts as existing, even if the tracker has evicted that swarm and
            // must create it again.
            known_only: self.limit_reached(connection, announce).is_some()
                && !self.client.has_peer(info_hash, peer_id),
            dead: None,
        };
        CHOSEN.with_borrow_mut(|chosen| {
            let Some(mut accepted) = self.join(announce, extensions, &request, text, claim, chosen)
            else {
                return;
            };
            // `--nearby prefer` relies on the other nodes' counts, so read them again as the swarm
            // grows.
            if let Some(node) = state.node().filter(|_| accepted.joined)
                && let Reach::Prefer(_) = connection.reach()
            {
                node.follow_growth(info_hash, accepted.counts.0 + accepted.counts.1);
            }
            let is_up = state.node().is_some_and(|node| node.is_up());
            let elsewhere = (request.elsewhere.filter(|_| is_up)).map(|elsewhere| elsewhere.all);
            let steering =
                (receivers > 0).then(|| state.steer(connection, announce, elsewhere, now_ms));
            let mut interval = state.next_announce();
            if let Some(Steering {
                receiver,
                has_strangers,
            }) = steering.flatten()
            {
                // Steering replaces the receivers that `join` has drawn.
                chosen.clear();
                accepted.allocation = None;
                match receiver {
                    Receiver::Here(member) => chosen.push(member),
                    Receiver::Elsewhere => {
                        let there = elsewhere.unwrap_or(0);
                        accepted.allocation =
                            Some(OfferAllocation::draw(0, there, 1, &mut Choices));
                    }
                    Receiver::Nobody => {}
                }
                // A client that still has peers to meet should announce again soon, if the load
                // allows.
                if has_strangers && state.has_spare_capacity() {
                    interval = interval.min(SHORT_INTERVAL);
                }
            }
            state.metrics.announces.inc(event);
            self.respond_or_hold(&request, extensions, interval, &accepted, others.as_mut());
            let elsewhere = accepted.allocation.as_ref().zip(others.as_ref());
            self.relay_offers(
                connection,
                announce,
                granted.count,
                chosen,
                elsewhere,
                now_ms,
            );
            chosen.clear();
            for (reason, count) in granted.dropped {
                if count > 0 {
                    state.metrics.offers_dropped.add(reason, count);
                }
            }
        });
        state
            .metrics
            .announce_duration
            .observe(started.elapsed().as_secs_f64());
    }

    /// Sends the response. In a cluster, this node may first have to read the swarm's counts from
    /// Redis. The response is then held until that read, and so are the offers for other nodes.
    ///
    /// If the client asks for it, this also subscribes it to changes of the swarm's stored
    /// documents.
    fn respond_or_hold(
        &self,
        request: &Request<'_, Arc<Connection>>,
        extensions: AnnounceExtensions,
        interval: u32,
        accepted: &Accepted,
        others: Option<&mut Others>,
    ) {
        let (state, counts, now_ms) = (&self.state, accepted.counts, request.now_ms);
        let elsewhere = others.as_deref().map_or((0, 0), Others::counts);
        let is_alone = counts.0 + counts.1 <= 1;
        // `Some` if the other nodes' counts must be read before we respond.
        let unread = others.filter(|others| others.need_reading(accepted.joined, is_alone));
        let response = Response {
            connection: request.connection.id(),
            info_hash: request.info_hash,
            key: request.connection.key(request.info_hash),
            interval,
            counts,
            is_new_follower: state.store.get().is_some()
                && extensions.follow
                && state.followers.add(request.info_hash, request.connection),
            asked: AnnounceExtensions {
                user: extensions.user && accepted.joined,
                ..extensions
            },
        };
        match state.node().zip(unread) {
            Some((node, others)) if node.hold_response(response, now_ms) => {
                // This makes `relay_offers` queue the offers for other nodes until the read.
                others.freshness = ViewFreshness::Aged
            }
            _ => state.respond(request.connection, response, elsewhere, now_ms),
        }
    }

    /// Applies `numwant`, `--max-offers` and the rate limit to the offers of an announce.
    fn grant_offers(
        &mut self,
        connection: &Connection,
        announce: &Announce<'_>,
        now_ms: u64,
    ) -> Granted {
        let asked = announce
            .numwant
            .unwrap_or(usize::MAX)
            .min(announce.offers.len());
        let allowed = asked.min(self.state.settings.max_offers);
        let offers = announce.offers[..allowed].iter();
        let price = offers.map(|offer| offer_price(offer.offer.get().len()));
        let count = match self.throttle.may_relay(connection, now_ms, price.sum()) {
            true => allowed,
            false => 0,
        };
        let dropped = [
            (OfferDropped::Limit, asked - allowed),
            (OfferDropped::RateLimit, allowed - count),
        ];
        Granted { count, dropped }
    }

    /// The limit that keeps this connection from adding a peer to the swarm, if any.
    fn limit_reached(&self, connection: &Connection, announce: &Announce<'_>) -> Option<Limit> {
        let peers = self.client.peer_count();
        if self.client.ids_in(&announce.info_hash) >= MAX_IDS_PER_SWARM {
            Some((
                Refused::IdsPerSwarm,
                "too many peer ids of one connection in this swarm",
            ))
        } else if peers >= self.state.settings.max_swarms_per_connection {
            Some((
                Refused::ConnectionSwarmLimit,
                "too many swarms on one connection",
            ))
        } else {
            connection
                .site_is_at_peer_limit(peers)
                .then_some(SITE_IS_FULL)
        }
    }

    /// Adds or refreshes the peer, and draws receivers into `chosen`. Returns `None` if the
    /// announce was refused, or was queued because another connection holds its peer id.
    fn join(
        &mut self,
        announce: &Announce<'_>,
        extensions: AnnounceExtensions,
        request: &Request<'_, Arc<Connection>>,
        text: &str,
        claim: Option<PendingClaim<Arc<Connection>>>,
        chosen: &mut Vec<(PeerId, Arc<Connection>)>,
    ) -> Option<Accepted> {
        let Request {
            info_hash,
            peer_id,
            connection,
            ..
        } = *request;
        let mut outcome = Choices::with(|rng| self.state.swarms.announce(request, rng, chosen));
        if let Outcome::Owned(owner) = &outcome {
            if !self.is_dead(connection, owner, (info_hash, peer_id), text, claim) {
                return None;
            }
            let dead = Some(owner);
            let request = Request { dead, ..*request };
            let taken = self.state.swarms.announce(&request, &mut Choices, chosen);
            if matches!(taken, Outcome::Accepted { .. }) {
                self.state.metrics.peer_ids_taken_over.inc();
                // Close the dead connection, so that answers to its offers go to the new one.
                owner.request_close(ClosedBy::Idle);
            }
            outcome = taken;
        }
        let (refused, reason) = match outcome {
            Outcome::Accepted {
                complete,
                incomplete,
                joined,
                changed,
                allocation,
            } => {
                let before = self.client.peer_count();
                // Only a connection's latest few ids in a swarm receive offers. An older one
                // becomes *spare*.
                if let Some(spare) = self.client.add_peer(info_hash, peer_id) {
                    self.state
                        .swarms
                        .set_spare(&info_hash, &spare, connection, true);
                }
                let after = self.client.peer_count();
                if joined {
                    connection.count_peers(before, after);
                }
                self.state.take_seat(connection, peer_id);
                if extensions.gone {
                    connection.set_hears_of_gone(true);
                    connection.mark_as_easypeers();
                }
                if changed {
                    self.state.counts_changed(connection.key(info_hash));
                }
                let counts = (complete, incomplete);
                return Some(Accepted {
                    counts,
                    joined,
                    allocation,
                });
            }
            Outcome::Owned(owner) => {
                // A third connection has taken over the id in the meantime.
                self.claim(connection, owner, (info_hash, peer_id), text);
                return None;
            }
            Outcome::TooManyOnConnection => self
                .limit_reached(connection, announce)
                .unwrap_or(SITE_IS_FULL),
            Outcome::TooManySwarms(Full::Site) => SITE_IS_FULL,
            Outcome::TooManySwarms(_) => (Refused::SwarmLimit, "tracker is full: too many swarms"),
        };
        let target = Target::announce(info_hash);
        self.state
            .refuse(connection, target, refused, reason.into());
        None
    }

    /// Relays the first `granted` offers, each to one of the chosen peers, in order. In a cluster,
    /// only some of the offers are for peers here, and the others are sent to other nodes.
    fn relay_offers(
        &self,
        offerer: &Connection,
        announce: &Announce<'_>,
        granted: usize,
        chosen: &[(PeerId, Arc<Connection>)],
        elsewhere: Option<(&OfferAllocation, &Others)>,
        now_ms: u64,
    ) {
        let Announce {
            info_hash, peer_id, ..
        } = *announce;
        let (mut relayed, mut bytes, mut full, mut gone) = (0, 0, 0, 0);
        let stays =
            |place: usize| elsewhere.is_none_or(|(allocation, _)| allocation.is_local(place));
        let offers = announce.offers.iter().enumerate();
        let offers = offers.filter(|(place, _)| stays(*place));
        let (by, reach) = (offerer.as_offerer(), offerer.reach());
        for ((_, offer), (receiver, connection)) in offers.zip(chosen) {
            let offer_id = offer.offer_id;
            let message = ServerMessage::Offer {
                info_hash,
                peer_id,
                offer_id,
                offer: offer.offer.into(),
            };
            let key = self
                .state
                .offer_key(&info_hash, receiver, &peer_id, &offer_id);
            if let Some(node) = self.state.node() {
                // The same offer may have come through another node before. Its answer must now
                // stay here.
                node.forget_origin(key, now_ms);
            }
            let write = |payload: &mut Vec<u8>| message.write_json(payload);
            let (pushed, size) = connection.with_frame(Data::Text, write, |frame| {
                let pushed = connection.send_offer(frame, key, by, now_ms);
                (pushed, frame.len())
            });
            match pushed {
                Pushed::Full => full += 1,
                Pushed::Gone => gone += 1,
                Pushed::Written | Pushed::Started | Pushed::Queued => {
                    if reach != Reach::Anywhere {
                        connection.count_closeness(reach);
                    }
                    relayed += 1;
                    bytes += size as u64;
                }
            }
        }
        // Send the remaining offers to other nodes, and count those that have no receiver anywhere.
        let without_peer = match (self.state.node(), elsewhere) {
            (Some(node), Some((allocation, others))) if !self.state.is_draining() => {
                let sender = Sender {
                    connection: offerer.id(),
                    reach,
                };
                node.relay(sender, announce, granted, allocation, others, now_ms)
            }
            _ => granted - chosen.len(),
        };
        let metrics = &self.state.metrics;
        metrics.offers_relayed.add(Scope::Local, relayed);
        metrics.sent_bytes.inc_by(bytes);
        let dropped = &metrics.offers_dropped;
        let unmatched = match self.state.is_draining() {
            true => OfferDropped::Draining,
            false => OfferDropped::NoReceiver,
        };
        // The decoder keeps the first `MAX_OFFERS` offers and skips the rest, malformed or not.
        let skipped = match announce.offers.len() {
            MAX_OFFERS => OfferDropped::Limit,
            _ => OfferDropped::Malformed,
        };
        for (reason, count) in [
            (OfferDropped::Outbox, full),
            (OfferDropped::Gone, gone),
            (unmatched, without_peer),
            (skipped, announce.offers_skipped),
        ] {
            if count > 0 {
                dropped.add(reason, count);
            }
        }
    }
}
