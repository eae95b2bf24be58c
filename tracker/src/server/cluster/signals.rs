//! Dispatches each [`Signal`] from another node of the cluster to the code that handles it. Signals
//! are all messages between nodes except WebTorrent's offers and answers, pings and goodbyes.

use std::sync::Arc;

use easypeers_proto::cluster::FrameError;

use crate::cluster::signal::Signal;
use crate::cluster::state::{Node, lock};
use crate::session::protocols::peerjs::exchange;
use crate::session::protocols::topics;
use crate::session::state::TrackerState;
use crate::telemetry::metrics::FrameDropped;

/// Decodes and handles one signal. Fails if the signal, or the client's message in it, is
/// malformed.
///
/// `topics` serves y-webrtc and Trystero, `exchange` serves PeerJS, and `followers` are the clients
/// that watch stored documents. The variants of `Signal` say what each signal means.
pub(super) fn handle(
    state: &Arc<TrackerState>,
    node: &Node,
    bytes: &[u8],
) -> Result<(), FrameError> {
    let (from, signal) = Signal::decode(bytes)?;
    let mut is_valid = true;
    match signal {
        _ if from == node.id => node.metrics.frames_dropped.inc(FrameDropped::Foreign),
        Signal::Publish(dialect, text) => is_valid = topics::on_publish(state, dialect, text),
        Signal::Recall => {
            let mut nodes = lock(&node.nodes);
            let is_new = nodes.welcome(from);
            node.report(&nodes, is_new);
            drop(nodes);
            topics::on_recall(state, node, from);
            state.followers.on_gap();
        }
        Signal::Changed(swarm, document) => state.followers.on_write(swarm, document),
        Signal::Gone(swarm, peer) => state.on_gone(swarm, peer),
        Signal::RollCall(number, swarms) => node.on_roll_call(from, number, swarms, |swarm| {
            let counts = state.swarms.scrape(swarm);
            counts.complete + counts.incomplete > 0
        }),
        Signal::RollReply(number, swarms) => node.on_roll_reply(number, swarms),
        Signal::Evicted => node.on_evicted_entry(),
        Signal::Removed => state.removal_log.grown.notify_one(),
        Signal::WhoIsIn(number, room) => state.members.on_question(node, from, number, room),
        Signal::Users(number, users) => is_valid = state.members.on_reply(from, number, users),
        Signal::Goodbye(room, peer, user) => {
            lock(&state.members.roster).on_goodbye_elsewhere(room, user, peer);
        }
        Signal::Claim { id, token } => exchange::on_claim(state, node, from, id, token),
        Signal::Vote { id, token, is_free } => exchange::on_vote(state, id, token, is_free),
        Signal::Seek(id) => exchange::on_seek(state, node, from, id),
        Signal::Here(id) => exchange::on_here(state, node, from, id),
        Signal::Message(id, text) => is_valid = exchange::on_message(state, id, text),
    }
    is_valid.then_some(()).ok_or(FrameError::Malformed)
}
