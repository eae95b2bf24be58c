//! What the tracker knows about one connection: the peers that it has announced, and its announces
//! that are on hold.
//!
//! An announce is put on hold if another connection already holds its peer id. The tracker pings
//! that holder, and gives the id to the newcomer unless the holder answers in time.
//!
//! This file also decides which of a connection's peer ids in one swarm receive WebRTC offers, and
//! which may answer them.

use std::ops::Range;

use easypeers_proto::{InfoHash, PeerId};

/// How long the holder of a peer id has to answer a ping before a newcomer gets the id. A client
/// that reconnects after a network change must not wait for its dead socket.
pub(crate) const CLAIM_TIMEOUT_US: u64 = 2_000_000;

/// The most bytes of announces that one connection may have on hold. One torrent's announce has
/// about 5 KiB. A client with hundreds of torrents gets failures for the excess, and announces them
/// again after its interval.
pub(crate) const MAX_HELD_BYTES: usize = 256 * 1024;

/// Most peers of one connection in one swarm. All clients in a browser tab share a socket, and some
/// libraries take a new id each time they open a room, without stopping the old one.
pub(crate) const MAX_IDS_PER_SWARM: usize = 256;

/// How many of a connection's peer ids in one swarm can receive offers, so that more ids do not
/// attract more offers.
///
/// The ids that announced most recently receive offers. The connection's other ids are called
/// *spare*.
const MAX_RECEIVING_IDS: usize = 4;

/// An announce that is on hold because another connection holds its peer id.
#[derive(Debug)]
pub(crate) struct PendingClaim<H> {
    /// The announce as it was received, to be decoded again later.
    pub(crate) text: Box<str>,
    pub(crate) peer: (InfoHash, PeerId),
    /// The connection that has the id, and was pinged.
    pub(crate) owner: H,
    /// When `owner` was pinged.
    pub(crate) since_us: u64,
}

/// The peers and the waiting announces of one connection. `H` is a connection's handle.
#[derive(Debug)]
pub(crate) struct Client<H> {
    /// Sorted by infohash, and within a swarm by the time of the last announce.
    peers: Vec<(InfoHash, PeerId)>,
    held: Vec<PendingClaim<H>>,
    /// The total length of the texts in `held`. It is cached because thousands of announces may
    /// wait.
    held_bytes: usize,
}

impl<H> Client<H> {
    pub(crate) fn new() -> Self {
        Self {
            peers: Vec::new(),
            held: Vec::new(),
            held_bytes: 0,
        }
    }

    /// Peers that this connection announced and did not stop.
    pub(crate) fn peer_count(&self) -> usize {
        self.peers.len()
    }

    /// The range of `peers` that belongs to a swarm.
    fn places(&self, info_hash: &InfoHash) -> Range<usize> {
        let start = self.peers.partition_point(|(swarm, _)| swarm < info_hash);
        let count = self.peers[start..].partition_point(|(swarm, _)| swarm == info_hash);
        start..start + count
    }

    fn place(&self, places: Range<usize>, peer_id: PeerId) -> Option<usize> {
        places.rev().find(|at| self.peers[*at].1 == peer_id)
    }

    /// How many peers this connection has in a swarm.
    pub(crate) fn ids_in(&self, info_hash: &InfoHash) -> usize {
        self.places(info_hash).len()
    }

    /// Whether this connection announced the peer and did not stop it.
    pub(crate) fn has_peer(&self, info_hash: InfoHash, peer_id: PeerId) -> bool {
        self.place(self.places(&info_hash), peer_id).is_some()
    }

    /// Records an accepted announce. Returns the id that becomes spare because of it.
    pub(crate) fn add_peer(&mut self, info_hash: InfoHash, peer_id: PeerId) -> Option<PeerId> {
        let mut places = self.places(&info_hash);
        match self.place(places.clone(), peer_id) {
            Some(at) => self.peers[at..places.end].rotate_left(1),
            None => {
                self.peers.insert(places.end, (info_hash, peer_id));
                places.end += 1;
            }
        }
        places
            .nth_back(MAX_RECEIVING_IDS)
            .map(|at| self.peers[at].1)
    }

    /// Removes a peer. Returns the spare id that now receives offers in its place.
    pub(crate) fn remove_peer(&mut self, info_hash: InfoHash, peer_id: PeerId) -> Option<PeerId> {
        let places = self.places(&info_hash);
        let removed = self.place(places.clone(), peer_id)?;
        let latest_spare = places
            .rev()
            .nth(MAX_RECEIVING_IDS)
            .filter(|at| *at < removed);
        let successor = latest_spare.map(|at| self.peers[at].1);
        self.peers.remove(removed);
        successor
    }

    /// The other peer ids of this connection on whose behalf `peer_id` may answer an offer.
    ///
    /// A relayed offer does not name its receiver, so all clients that share a socket answer it.
    /// The id that the tracker chose may have left without `stopped`. The tracker therefore also
    /// accepts an answer from an id that has announced more recently, or from a spare id, which
    /// gets no offers of its own. If the tracker accepted any id, the fastest client would win all
    /// offers.
    pub(crate) fn stands_in_for(
        &self,
        info_hash: InfoHash,
        peer_id: PeerId,
    ) -> impl Iterator<Item = PeerId> {
        let places = self.places(&info_hash);
        let first_receiving = places
            .end
            .saturating_sub(MAX_RECEIVING_IDS)
            .max(places.start);
        // A spare id may answer for every receiving id, a receiving id for the older ones, and an
        // unknown id for none.
        let end = match self.place(places.clone(), peer_id) {
            Some(own) if own < first_receiving => places.end,
            Some(own) => own,
            None => first_receiving,
        };
        self.peers[first_receiving..end].iter().map(|(_, id)| *id)
    }

    /// The peers that this connection announced and did not stop.
    pub(crate) fn peers(&self) -> &[(InfoHash, PeerId)] {
        &self.peers
    }

    /// Removes and returns all peers, and drops the announces that wait.
    pub(crate) fn take_peers(&mut self) -> Vec<(InfoHash, PeerId)> {
        self.take_held();
        std::mem::take(&mut self.peers)
    }

    /// Keeps an announce for later. Returns false if too many wait already.
    pub(crate) fn hold(&mut self, claim: PendingClaim<H>) -> bool {
        let fits = self.held_bytes + claim.text.len() <= MAX_HELD_BYTES;
        if fits {
            self.held_bytes += claim.text.len();
            self.held.push(claim);
        }
        fits
    }

    /// Drops the held announces of a peer for which the client has since sent `stopped`.
    pub(crate) fn forget_held(&mut self, info_hash: InfoHash, peer_id: PeerId) {
        let forgotten = self
            .held
            .extract_if(.., |held| held.peer == (info_hash, peer_id));
        self.held_bytes -= forgotten.map(|held| held.text.len()).sum::<usize>();
    }

    /// Bytes of the announces that wait.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    pub(crate) fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// Takes all announces that wait. Those that must go on waiting are put back with
    /// [`hold`](Self::hold).
    pub(crate) fn take_held(&mut self) -> Vec<PendingClaim<H>> {
        self.held_bytes = 0;
        std::mem::take(&mut self.held)
    }
}

/// What is known about the holder of a peer id that another client claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    /// The holder was heard from since it was pinged, so the newcomer is refused.
    Alive,
    /// The holder still has time to answer.
    Waiting,
    /// The holder is dead, so the newcomer gets the id.
    Dead,
}

/// Decides whether the holder of a peer id is alive. It was pinged at `pinged_us`, and last heard
/// at `heard_us`. On a slow connection the ping waits behind queued data, so the timeout restarts
/// at `drained_us`, when the socket last accepted some of that data.
pub(crate) fn judge(pinged_us: u64, drained_us: u64, heard_us: u64, now_us: u64) -> Claim {
    if heard_us >= pinged_us {
        Claim::Alive
    } else if now_us >= pinged_us.max(drained_us) + CLAIM_TIMEOUT_US {
        Claim::Dead
    } else {
        Claim::Waiting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_listed_once() {
        let mut client = Client::<u8>::new();
        let (hash, peer) = (InfoHash::new([1; 20]), PeerId::new([2; 20]));
        client.add_peer(hash, peer);
        client.add_peer(hash, peer);
        assert_eq!(client.peer_count(), 1);
        assert_eq!(client.ids_in(&hash), 1);
        client.remove_peer(hash, peer);
        assert_eq!(client.peer_count(), 0);
    }

    #[test]
    fn the_four_ids_that_announced_last_receive_offers() {
        let mut client = Client::<u8>::new();
        let (hash, id) = (InfoHash::new([1; 20]), |n| PeerId::new([n; 20]));
        for other in [0, 2] {
            client.add_peer(InfoHash::new([other; 20]), id(9));
        }
        let spare = [1, 2, 3, 4, 5, 6].map(|n| client.add_peer(hash, id(n)));
        assert_eq!(spare, [None, None, None, None, Some(id(1)), Some(id(2))]);
        let stands_in = |n| client.stands_in_for(hash, id(n)).collect::<Vec<_>>();
        assert_eq!(stands_in(1), [3, 4, 5, 6].map(id));
        assert_eq!(stands_in(5), [3, 4].map(id));
        assert!(stands_in(3).is_empty() && stands_in(9).is_empty());
        assert_eq!(client.add_peer(hash, id(1)), Some(id(3)));
        assert_eq!(client.remove_peer(hash, id(5)), Some(id(3)));
        assert_eq!(client.remove_peer(hash, id(2)), None, "it was spare");
        assert_eq!(client.remove_peer(hash, id(6)), None, "none is spare");
        assert_eq!((client.ids_in(&hash), client.peer_count()), (3, 5));
    }

    #[test]
    fn what_waits_is_bounded() {
        let mut client = Client::<u8>::new();
        let text = "x".repeat(100 * 1024);
        let peer = |n| (InfoHash::new([1; 20]), PeerId::new([n; 20]));
        let claim = |n| PendingClaim {
            text: text.as_str().into(),
            peer: peer(n),
            owner: 7,
            since_us: 0,
        };
        assert!(client.hold(claim(1)) && client.hold(claim(2)));
        assert!(!client.hold(claim(3)));
        assert_eq!(client.held_bytes(), 2 * text.len());
        client.forget_held(peer(1).0, peer(1).1);
        assert_eq!(client.held_bytes(), text.len());
        assert_eq!(client.take_held().len(), 1);
        assert!(!client.holds_any());
        assert!(client.hold(claim(1)) && client.hold(claim(2)));
        client.take_peers();
        assert_eq!(client.held_bytes(), 0);
    }

    #[test]
    fn a_holder_has_two_seconds_to_answer() {
        assert_eq!(judge(1_000, 0, 1_000, 1_001), Claim::Alive);
        assert_eq!(judge(1_000, 0, 999, 2_000_999), Claim::Waiting);
        assert_eq!(judge(1_000, 0, 999, 2_001_000), Claim::Dead);
        assert_eq!(judge(1_000, 0, 1_500, 9_000_000), Claim::Alive);
    }

    #[test]
    fn a_holder_on_a_slow_line_has_two_seconds_after_what_waited() {
        assert_eq!(judge(1_000, 5_000_000, 999, 6_999_999), Claim::Waiting);
        assert_eq!(judge(1_000, 5_000_000, 999, 7_000_000), Claim::Dead);
    }
}
