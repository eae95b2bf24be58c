//! Sends and receives *frames*, the messages between the nodes of a cluster.
//!
//! Frames travel through Redis's publish-subscribe channels. Most of them carry WebRTC offers and
//! answers between peers that are connected to different nodes.
//!
//! Both nodes remember an offer, so that its answer finds the way back. The sending node notes the
//! offerer's connection in `sent`, and the receiving node notes the sending node in `origins`.

use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use easypeers_proto::cluster::{Body, Frame, NodeId, RelayedAnswer};
use easypeers_proto::tracker::ServerMessage;

use super::signals;
use crate::choices::Choices;
use crate::clock::Clock;
use crate::cluster::model::{Relay, RelayError};
use crate::cluster::placed::PlacedOffers;
use crate::cluster::state::outgoing::{Lost, OutboundFrame};
use crate::cluster::state::{Node, lock};
use crate::core::outbox::Pushed;
use crate::core::reach::Reach;
use crate::core::site::Site;
use crate::core::solicited::Offerer;
use crate::core::swarms::Arrival;
use crate::session::state::TrackerState;
use crate::settings::Nearby;
use crate::telemetry::metrics::{
    ClusterAnswerDropped, ClusterOfferDropped, FrameDropped, Kind, Operation, Scope,
};
use crate::ws::Data;

/// The most frames that are published in one batch.
const MAX_FRAMES_PER_SEND: usize = 512;

/// The most received frames that are handled before the task yields.
const MAX_FRAMES_PER_TURN: usize = 32;

/// How many times offers are sent to another node because the node that was chosen for them is
/// gone.
const MAX_DELIVERY_ATTEMPTS: u8 = 3;

/// Publishes the queued frames until Redis fails. Offers for a node that is gone are redistributed
/// among the remaining nodes.
pub(super) async fn send(clock: Clock, node: Arc<Node>, relay: Arc<dyn Relay>) -> RelayError {
    loop {
        let mut batch = node.outgoing.take(MAX_FRAMES_PER_SEND).await;
        let frames = batch.frames.iter();
        let frames: Vec<_> = frames
            .map(|frame| (frame.to, Arc::clone(&frame.bytes)))
            .collect();
        let receivers = match relay.publish(&frames).await {
            Ok(receivers) => receivers,
            Err(error) => {
                node.metrics.errors.inc(Operation::Publish);
                return error;
            }
        };
        for (frame, receivers) in batch.frames.drain(..).zip(receivers) {
            if receivers > 0 {
                node.metrics.frames_sent.inc(frame.kind);
                node.metrics.sent_bytes.inc_by(frame.bytes.len() as u64);
            } else {
                node.lose(frame, clock.now_ms());
            }
        }
    }
}

impl Node {
    /// Handles a frame that found no subscriber: marks its node as dead, and sends its offers to
    /// other nodes.
    fn lose(&self, frame: OutboundFrame, now_ms: u64) {
        if lock(&self.nodes).lose(frame.to) {
            tracing::info!(node = %frame.to, "a node is gone: it does not listen");
            self.metrics.nodes.dec();
            self.doubt_counts();
        }
        let Ok((_, placed)) = PlacedOffers::decode(&frame.bytes) else {
            self.outgoing.lose(&frame, Lost::Node);
            return;
        };
        let (offers, mut offerer) = (&placed.offers, None);
        {
            let mut sent = lock(&self.sent);
            for offer in &offers.offers {
                let key = self.sent_key(frame.to, offers, &offer.offer_id);
                offerer = sent.take(key, now_ms).or(offerer);
            }
        }
        let mut left_over = offers.offers.len();
        if let Some(offerer) = offerer.filter(|_| frame.tries < MAX_DELIVERY_ATTEMPTS) {
            let others = self.others(&placed.reach.key(offers.info_hash), now_ms);
            let (connection, tries) = (offerer.connection, frame.tries + 1);
            left_over = self.deal(&placed, connection, &others.parts, tries, now_ms);
        }
        self.metrics
            .offers_dropped
            .add(ClusterOfferDropped::Node, left_over);
    }
}

/// Handles the frames that arrive from Redis, until the task is aborted.
pub(super) async fn receive(state: Arc<TrackerState>, node: Arc<Node>) {
    loop {
        for (kind, bytes) in node.inbox.take(MAX_FRAMES_PER_TURN).await {
            let handled = match kind {
                Kind::Signal => signals::handle(&state, &node, &bytes),
                Kind::Offers => PlacedOffers::decode(&bytes)
                    .map(|(from, offers)| take_offers(&state, &node, from, &offers)),
                _ => Frame::decode(&bytes).map(|frame| handle(&state, &node, &frame)),
            };
            if let Err(error) = handled {
                tracing::debug!(?kind, %error, "a frame that is none");
                node.metrics.frames_dropped.inc(FrameDropped::of(error));
            }
        }
        tokio::task::yield_now().await;
    }
}

/// Handles pings, answers and goodbyes. Our own ping shows that frames still reach us, and another
/// node's ping asks us to read the list of nodes.
fn handle(state: &TrackerState, node: &Node, frame: &Frame<'_>) {
    let own = frame.node == node.id;
    match &frame.body {
        Body::Ping(count) if own => {
            node.pong.fetch_max(*count, Ordering::Relaxed);
        }
        Body::Ping(_) => node.hello.notify_one(),
        Body::Answer(answer) if !own => take_answer(state, node, frame.node, answer),
        Body::Leave if !own => {
            let mut nodes = lock(&node.nodes);
            nodes.leave(frame.node);
            // The leaving node's clients are about to reconnect, so the counts of peers may be too
            // low for a while.
            node.doubt_counts();
            node.metrics.nodes.set(1 + nodes.alive().count() as i64);
        }
        _ => node.metrics.frames_dropped.inc(FrameDropped::Foreign),
    }
}

/// Relays the offers of a peer on another node, each to a random local peer of the swarm. `reach`
/// says which peers the sender may meet under `--nearby`.
fn take_offers(state: &TrackerState, node: &Node, from: NodeId, placed: &PlacedOffers<'_>) {
    let (metrics, offers, reach) = (&node.metrics, &placed.offers, placed.reach);
    if from == node.id {
        return metrics.frames_dropped.inc(FrameDropped::Foreign);
    }
    let count = offers.offers.len();
    if state.is_draining() {
        metrics
            .offers_dropped
            .add(ClusterOfferDropped::Draining, count);
        return;
    }
    let (swarm, peer_id) = (offers.info_hash, offers.peer_id);
    let mut chosen = Vec::with_capacity(count);
    let arrival = Arrival {
        sender: peer_id,
        reach,
        leechers_first: offers.incomplete_only,
        count,
        close: placed.close,
    };
    // Both nodes must agree on `--nearby only`. At a node without that mode, a client could
    // announce the key of another network's swarm as an infohash, and so reach that network.
    if matches!(reach, Reach::Only(_)) == (state.settings.nearby.nearby == Nearby::Only) {
        state
            .swarms
            .choose_for(&reach.key(swarm), &arrival, &mut Choices, &mut chosen);
    }
    metrics
        .offers_dropped
        .add(ClusterOfferDropped::NoReceiver, count - chosen.len());
    if chosen.is_empty() {
        // Redis still lists peers on this node that have left. Writing the swarm's counts again
        // corrects that.
        node.dirty.mark(reach.key(swarm));
    }
    let now_ms = state.clock.now_ms();
    // A single offer may be *steered*: its random receiver is replaced, preferably by a peer that
    // has not met the sender yet.
    if let ([_], [drawn]) = (&*offers.offers, &mut *chosen)
        && !offers.incomplete_only
        && let Some(stranger) = state.steer_arrival(swarm, peer_id, &drawn.1, now_ms)
    {
        *drawn = stranger;
    }
    // We know neither the sender's connection nor its IP address, so for the receiver's limits on
    // offers it counts as a network (`Site`) of its own. Answers are routed to its node through
    // `origins`.
    let by = Offerer {
        connection: 0,
        site: Site::Single(state.offers.hash_one(peer_id)),
    };
    for (offer, (receiver, connection)) in offers.offers.iter().zip(chosen) {
        let offer_id = offer.offer_id;
        let key = state.offer_key(&swarm, &receiver, &peer_id, &offer_id);
        // Record the origin before sending the offer, because the answer may arrive at once.
        lock(&node.origins).insert(key, from, now_ms);
        let message = ServerMessage::Offer {
            info_hash: swarm,
            peer_id,
            offer_id,
            offer: offer.offer.into(),
        };
        let write = |payload: &mut Vec<u8>| message.write_json(payload);
        let (pushed, size) = connection.with_frame(Data::Text, write, |frame| {
            (connection.send_offer(frame, key, by, now_ms), frame.len())
        });
        let dropped = match pushed {
            Pushed::Written | Pushed::Started | Pushed::Queued => {
                connection.count_closeness(reach);
                state.metrics.offers_relayed.add(Scope::Remote, 1);
                state.metrics.sent_bytes.inc_by(size as u64);
                continue;
            }
            Pushed::Full => ClusterOfferDropped::Outbox,
            Pushed::Gone => ClusterOfferDropped::Gone,
        };
        let _ = lock(&node.origins).take(key, now_ms);
        metrics.offers_dropped.inc(dropped);
    }
}

/// Relays an answer from another node to the local peer that made the offer. The offer must have
/// gone to exactly that node, and must not have been answered yet.
fn take_answer(state: &TrackerState, node: &Node, from: NodeId, answer: &RelayedAnswer<'_>) {
    let metrics = &node.metrics;
    let RelayedAnswer {
        info_hash,
        peer_id,
        to_peer_id,
        offer_id,
        answer,
    } = *answer;
    let key = node.answer_key(from, &info_hash, &to_peer_id, &offer_id);
    let now_ms = state.clock.now_ms();
    let offerer = lock(&node.sent).take(key, now_ms);
    let Some(offerer) = offerer else {
        metrics
            .answers_dropped
            .inc(ClusterAnswerDropped::Unsolicited);
        return;
    };
    let swarm = offerer.reach.key(info_hash);
    let Some(offerer) = state.offerer(&swarm, &to_peer_id, offerer.connection) else {
        metrics.answers_dropped.inc(ClusterAnswerDropped::Gone);
        return;
    };
    offerer.in_room(info_hash, |room| {
        room.on_answer_received(peer_id, offer_id, now_ms)
    });
    let message = ServerMessage::Answer {
        info_hash,
        peer_id,
        offer_id,
        answer: answer.into(),
    };
    if state.send_answer(&offerer, &message) {
        state.metrics.answers_relayed.inc(Scope::Remote);
    } else if offerer.has_ended() {
        metrics.answers_dropped.inc(ClusterAnswerDropped::Gone);
    } else {
        metrics.answers_dropped.inc(ClusterAnswerDropped::Outbox);
    }
}
