//! Broadcasts that the tests of a mesh sign themselves, and what they read of a node's mesh.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::frame::Way;
use easypeers_proto::{MessageId, PeerId};

use crate::broadcast::Arrival;
use crate::mesh::{Input, LinkId};
use crate::message::Signed;
use crate::peer::world::{Node, World};
use crate::time::Mono;

impl Node {
    /// The link towards a member.
    pub(super) fn way(&self, now: Mono, to: PeerId) -> Option<LinkId> {
        let mesh = self.mesh();
        mesh.routing.routes().way(now, &mesh.neighbors, to, None)
    }
}

impl World {
    /// Signs the next message of a node's plain lane, without sending it.
    pub(super) fn message(&mut self, from: usize, kind: Kind, payload: &[u8]) -> Arc<Signed> {
        self.sign(from, kind, Lane::PLAIN, payload, None)
    }

    pub(super) fn publish(&mut self, from: usize) -> MessageId {
        let message = self.message(from, Kind::Broadcast, b"hello");
        let (id, chunks) = (message.id, Vec::new());
        self.input(from, Input::Publish { message, chunks });
        id
    }

    /// A message with its place in a lane.
    pub(super) fn sign(
        &mut self,
        from: usize,
        kind: Kind,
        lane: Lane,
        payload: &[u8],
        latest: Option<&str>,
    ) -> Arc<Signed> {
        Arc::new(self.nodes[from].sign(self.now, kind, (lane, latest), payload))
    }

    /// Broadcasts this many bytes.
    pub(super) fn say(&mut self, from: usize, size: usize, latest: Option<&str>) -> Arc<Signed> {
        self.say_in(Lane::PLAIN, from, size, latest)
    }

    pub(super) fn say_in(
        &mut self,
        lane: Lane,
        from: usize,
        size: usize,
        latest: Option<&str>,
    ) -> Arc<Signed> {
        let data = vec![7; size];
        let (kind, chunks, payload) = if size > CHUNK {
            let chunks = data.chunks(CHUNK).map(Arc::from).collect();
            (Kind::Manifest, chunks, Manifest::encode(&data))
        } else {
            (Kind::Broadcast, Vec::new(), data)
        };
        let signed = self.sign(from, kind, lane, &payload, latest);
        if latest.is_some() {
            self.show_everywhere(&signed);
        }
        let message = Arc::clone(&signed);
        self.input(from, Input::Publish { message, chunks });
        signed
    }

    /// A neighbour pushes this message to a node.
    pub(super) fn push(&mut self, at: usize, link: LinkId, message: Arc<Signed>) {
        let way = Way {
            hops: 1,
            born_ms: message.time_ms,
            ..Way::default()
        };
        let arrival = Arrival { link, way, message };
        self.input(at, Input::Gossip(arrival));
    }

    pub(super) fn delivered(&self, at: usize, id: MessageId) -> usize {
        self.heard(at)
            .into_iter()
            .filter(|heard| *heard == id)
            .count()
    }

    /// Broadcasts of the first node that no neighbour is known to have.
    pub(super) fn unconfirmed(&self) -> Vec<MessageId> {
        let left = self.nodes[0].mesh().unconfirmed();
        left.map(|(id, _)| id).collect()
    }
}
