//! Chooses receivers for clients that make one offer at a time, such as Trystero's torrent
//! strategy. Their offer is *steered* to a peer that they have not met, instead of a random one.
//!
//! Two peers have *met* once an answer has passed between them. A meeting is *in doubt* if the
//! offer had gone to another peer first, so that the connection may have failed.
//! [`crate::core::introductions`] explains both in detail.
//!
//! Each such client has a record of the peers that it has met. For a local sender, we use the
//! sender's record. For an offer from another node of the cluster, we use the records of the
//! possible receivers.

use std::sync::Arc;

use easypeers_proto::tracker::Announce;
use easypeers_proto::{InfoHash, PeerId};

use crate::choices::Choices;
use crate::core::introductions::MAX_PEERS;
use crate::session::connection::Connection;
use crate::session::state::TrackerState;

/// The announce interval in seconds for a client that still has peers to meet. Trystero accepts no
/// shorter one.
pub(super) const SHORT_INTERVAL: u32 = 10;

type Member = (PeerId, Arc<Connection>);

/// The decision that replaces the random draw for an announce.
#[derive(Debug)]
pub(super) struct Steering {
    pub(super) receiver: Receiver,
    /// The client has not met everyone in the swarm, or a meeting is in doubt.
    pub(super) has_strangers: bool,
}

#[derive(Debug)]
pub(super) enum Receiver {
    /// This peer of our own node (tracker process) gets the offer.
    Here(Member),
    /// The offer goes to another node of the cluster, which chooses the peer.
    Elsewhere,
    /// The offer is dropped, because it is a repetition whose answer may be in flight.
    Nobody,
}

impl TrackerState {
    /// Chooses the receiver of an announce's single offer. Returns `None` if the random draw
    /// applies. `elsewhere` is the number of the swarm's peers on other nodes, or `None` without a
    /// working cluster.
    ///
    /// The offer goes to a local peer that the client has not met, with untried peers first. If
    /// everybody seems to be met, it goes to a peer whose meeting is in doubt. Otherwise it goes to
    /// another node, if there is a cluster. Large swarms are not steered, and steering ends when
    /// the client has met nobody new for a while.
    pub(super) fn steer(
        &self,
        connection: &Connection,
        announce: &Announce<'_>,
        elsewhere: Option<u64>,
        now_ms: u64,
    ) -> Option<Steering> {
        // Steer only a leecher that sends one offer but asks for several peers. Ordinary clients
        // send as many offers as they want peers.
        let ([offer], Some(2..), false) = (&*announce.offers, announce.numwant, announce.complete)
        else {
            return None;
        };
        let key = connection.key(announce.info_hash);
        let members = self.members(key, announce.peer_id, elsewhere)?;
        let mut introductions = connection.start_introductions();
        let room = introductions.enter(announce.info_hash, now_ms)?;
        if !room.is_steered(now_ms) {
            return None;
        }
        let is_here = |peer_id: &PeerId| members.iter().any(|(member, _)| member == peer_id);
        let met_elsewhere = room.met().filter(|peer_id| !is_here(peer_id)).count();
        let has_strangers_elsewhere =
            elsewhere.is_some_and(|there| there > met_elsewhere as u64 || room.is_new(now_ms));
        let queued = members
            .iter()
            .map(|(peer, _)| (room.position(*peer), *peer));
        let stranger = queued
            .filter(|(position, _)| !position.has_met())
            .min_by_key(|(position, _)| *position);
        let in_doubt = room.next_in_doubt().filter(|_| !has_strangers_elsewhere);
        let wanted = stranger.map(|(_, peer)| peer).or(in_doubt);
        let has_strangers = wanted.is_some() || has_strangers_elsewhere;
        if room.is_spent(offer.offer_id, now_ms) {
            return Some(Steering {
                receiver: Receiver::Nobody,
                has_strangers,
            });
        }
        if let Some(peer) = wanted {
            room.on_offer(peer, now_ms);
        }
        let receiver = match members.into_iter().find(|(peer, _)| Some(*peer) == wanted) {
            Some(member) => Receiver::Here(member),
            // Try the other nodes even if they seem to have no peers, because our count may be
            // stale.
            None if elsewhere.is_some() => Receiver::Elsewhere,
            None => return None,
        };
        room.spend(offer.offer_id, now_ms);
        Some(Steering {
            receiver,
            has_strangers,
        })
    }

    /// Chooses the receiver of a single offer from another node, to replace the random one in
    /// `drawn`. It prefers a peer that has not met the sender. If all have, they take turns,
    /// because only the sender's node knows which meeting is in doubt. Returns `None` to keep the
    /// random receiver.
    pub(crate) fn steer_arrival(
        &self,
        swarm: InfoHash,
        from: PeerId,
        drawn: &Connection,
        now_ms: u64,
    ) -> Option<Member> {
        // Most swarms have no steered clients. Checking whether the drawn peer has a record of
        // meetings is a cheap way to skip those swarms.
        drawn.in_room(swarm, |_| ())?;
        let queued = self.members(drawn.key(swarm), from, None)?.into_iter();
        let queued = queued.filter_map(|member| {
            let position = member.1.in_room(swarm, |room| room.position(from))?;
            Some((position, member))
        });
        let (_, member) = queued.min_by_key(|(position, _)| *position)?;
        member.1.in_room(swarm, |room| room.on_offer(from, now_ms));
        Some(member)
    }

    /// The swarm's local peers other than `except`, in random order. Returns `None` if the swarm is
    /// too large for steering.
    fn members(
        &self,
        key: InfoHash,
        except: PeerId,
        elsewhere: Option<u64>,
    ) -> Option<Vec<Member>> {
        let counts = self.swarms.scrape(key);
        let here = counts.complete as usize + counts.incomplete as usize;
        if here as u64 + elsewhere.unwrap_or(0) > MAX_PEERS as u64 {
            return None;
        }
        let mut members = Vec::with_capacity(here);
        self.swarms
            .choose(&key, &except, false, here, &mut Choices, &mut members);
        Some(members)
    }
}
