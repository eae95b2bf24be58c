//! Tracks which other nodes of the cluster are alive, so that offers go only to live nodes. It does
//! no I/O.
//!
//! The main source is the list of nodes in the engine. A dead node is noticed sooner when a message
//! (*frame*) that is published to it finds no subscriber.

use std::collections::{HashMap, HashSet};

use easypeers_proto::cluster::{NodeId, NodeStatus};

use crate::cluster::model::MAX_NODES;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Alive,
    /// A frame to the node found no subscriber, or the node is no longer in the engine's list. A
    /// new heartbeat makes it alive again.
    Dead,
    /// The node has said that it shuts down. It gets no more offers, and never returns with this
    /// id.
    Leaving,
}

/// The last known state of each other node.
#[derive(Debug, Default)]
pub(crate) struct Nodes {
    /// The state of each node, and the field `heartbeat` of its last status. A node increases that
    /// number with each status. It is `u64::MAX` until a status has been read.
    ///
    /// Dead nodes stay in the map, so that an unchanged status does not revive them. When the map
    /// exceeds four times `MAX_NODES`, `look` drops all nodes that are no longer listed.
    known: HashMap<NodeId, (State, u64)>,
}

impl Nodes {
    /// Updates the nodes from the current list. Returns whether any node has come or gone.
    pub(crate) fn look(&mut self, listed: &[(NodeId, NodeStatus)]) -> bool {
        let mut changed = false;
        for &(node, status) in listed.iter().take(MAX_NODES) {
            let (state, beat) = self.known.entry(node).or_insert((State::Dead, u64::MAX));
            if *state == State::Dead && *beat != status.heartbeat {
                *state = State::Alive;
                changed = true;
            }
            *beat = status.heartbeat;
        }
        let listed: HashSet<_> = listed.iter().map(|(node, _)| *node).collect();
        for (node, (state, _)) in &mut self.known {
            if *state == State::Alive && !listed.contains(node) {
                *state = State::Dead;
                changed = true;
            }
        }
        if self.known.len() > 4 * MAX_NODES {
            self.known.retain(|node, _| listed.contains(node));
        }
        changed
    }

    /// Whether offers may be sent to this node.
    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        matches!(self.known.get(&node), Some((State::Alive, _)))
    }

    /// Whether the node has an entry, in any state. A node that is no longer listed may have been
    /// dropped (see `known`).
    pub(crate) fn is_known(&self, node: NodeId) -> bool {
        self.known.contains_key(&node)
    }

    /// Records a node as dead, unless it is already known.
    ///
    /// The engine also stores each node's count of peers for each swarm. A count from an unknown
    /// node makes us read the list of nodes, in case that node has just joined. If the node is not
    /// listed, this entry keeps its leftover counts from causing that read again and again.
    pub(crate) fn mark_absent(&mut self, node: NodeId) {
        if self.known.len() < 4 * MAX_NODES {
            self.known.entry(node).or_insert((State::Dead, u64::MAX));
        }
    }

    /// Marks a node as dead, because a frame to it found no subscriber. Returns whether it was
    /// alive until now.
    pub(crate) fn lose(&mut self, node: NodeId) -> bool {
        match self.known.get_mut(&node) {
            Some((state @ State::Alive, _)) => {
                *state = State::Dead;
                true
            }
            _ => false,
        }
    }

    /// Records that a node is leaving, and takes no more offers.
    pub(crate) fn leave(&mut self, node: NodeId) {
        if self.known.len() < 4 * MAX_NODES {
            self.known.insert(node, (State::Leaving, u64::MAX));
        }
    }

    /// Marks a node as alive because it has just sent the signal `Recall`, which nodes send when
    /// they connect. Returns whether the node was unknown or dead.
    ///
    /// If we waited for the next read of the list, the node's clients would miss signals.
    pub(crate) fn welcome(&mut self, node: NodeId) -> bool {
        let is_new = matches!(self.known.get(&node), None | Some((State::Dead, _)));
        if is_new && self.known.len() < 4 * MAX_NODES {
            self.known.insert(node, (State::Alive, u64::MAX));
        }
        is_new
    }

    pub(crate) fn alive(&self) -> impl Iterator<Item = NodeId> {
        let known = self.known.iter();
        known.filter_map(|(node, (state, _))| (*state == State::Alive).then_some(*node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(nodes: &[(u64, u64)]) -> Vec<(NodeId, NodeStatus)> {
        let status = |heartbeat| NodeStatus {
            heartbeat,
            started_s: 0,
            peers: 0,
        };
        let nodes = nodes.iter();
        nodes
            .map(|&(node, beat)| (NodeId::new(node), status(beat)))
            .collect()
    }

    #[test]
    fn nodes_come_and_go_with_the_list() {
        let mut nodes = Nodes::default();
        assert!(nodes.look(&listed(&[(1, 5), (2, 9)])));
        assert!(!nodes.look(&listed(&[(1, 6), (2, 9)])));
        assert_eq!(nodes.alive().count(), 2);
        assert!(nodes.look(&listed(&[(1, 7)])));
        assert!(nodes.is_alive(NodeId::new(1)) && !nodes.is_alive(NodeId::new(2)));
        assert!(!nodes.is_alive(NodeId::new(3)) && !nodes.is_known(NodeId::new(3)));
    }

    #[test]
    fn a_lost_node_is_back_with_its_next_sign_of_life_only() {
        let mut nodes = Nodes::default();
        nodes.look(&listed(&[(1, 5)]));
        assert!(nodes.lose(NodeId::new(1)) && !nodes.lose(NodeId::new(1)));
        nodes.look(&listed(&[(1, 5)]));
        assert!(!nodes.is_alive(NodeId::new(1)));
        nodes.look(&listed(&[(1, 6)]));
        assert!(nodes.is_alive(NodeId::new(1)));
    }

    #[test]
    fn a_node_that_has_just_connected_is_alive_before_it_is_listed() {
        let mut nodes = Nodes::default();
        nodes.look(&listed(&[(2, 5)]));
        assert!(nodes.welcome(NodeId::new(3)) && !nodes.welcome(NodeId::new(2)));
        assert_eq!(nodes.alive().count(), 2);
    }

    #[test]
    fn who_leaves_does_not_return() {
        let mut nodes = Nodes::default();
        nodes.look(&listed(&[(1, 5)]));
        nodes.leave(NodeId::new(1));
        nodes.look(&listed(&[(1, 6)]));
        assert!(!nodes.is_alive(NodeId::new(1)));
    }

    #[test]
    fn a_list_of_strangers_is_bounded() {
        let mut nodes = Nodes::default();
        for number in 0..100 {
            let many: Vec<_> = (0..2000).map(|n| (number * 10_000 + n, 1)).collect();
            nodes.look(&listed(&many));
            nodes.mark_absent(NodeId::new(u64::MAX - number));
        }
        assert!(nodes.known.len() <= 5 * MAX_NODES);
    }
}
