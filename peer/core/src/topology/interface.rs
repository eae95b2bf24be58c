//! The inputs and outputs of the topology state machine, which decides which members we have links
//! to. The [parent module](super) explains its mechanisms.
//!
//! An *exchange* is the WebRTC offer and answer for one new link, relayed along existing links. A
//! *beacon* is a heartbeat that one member broadcasts in each one-minute *slot*. A *shuffle* trades
//! peer addresses with a random member. A link is *surplus* if it exceeds `max_peers`.

use easypeers_proto::wire::frame::{
    Beacons, Flip, Frame, LinkRequest, Shuffle, ShuffleReply, Signal, Split,
};
use easypeers_proto::{MessageId, PeerId};

use crate::message::LinkId;
use crate::neighbors::{Neighbors, Penalty, Reason};
use crate::random::Random;
use crate::routing::Routes;

/// An event that the topology handles.
#[derive(Debug)]
pub enum Input {
    /// A walk, which is a request for new links, arrived on this link.
    LinkRequest(LinkId, LinkRequest),
    /// The offer, the answer or the refusal of an exchange came along this link.
    Signal(LinkId, Signal),
    /// A neighbour asks us to replace our link to it with a link to another peer. This is called a
    /// split.
    Split(LinkId, Split),
    /// A neighbour prepares or proposes a flip, which rewires two links.
    Flip(LinkId, Flip),
    /// A shuffle arrived on this link, with a sample of peer addresses.
    Shuffle(LinkId, Shuffle),
    /// The reply to a shuffle arrived, for us or to be forwarded.
    ShuffleReply(ShuffleReply),
    /// A new neighbour reports the beacons that it has heard, which shows whether it is in our
    /// mesh.
    Beacons(LinkId, Beacons),
    /// Other members to try, which a neighbour suggested when it closed its link.
    Hints(Vec<PeerId>),
    /// Our offer or answer is ready to be sent to the other end of its exchange.
    Describe(Signal),
    /// An exchange failed on our side.
    ExchangeFailed(MessageId),
    /// We declined an exchange, because we have no room for a link or have failed to reach its peer
    /// before.
    ExchangeDeclined(MessageId),
    /// A link is up.
    LinkUp(LinkId),
    /// All outputs that a new link caused have been handled.
    LinkSettled,
    /// A link that was up is gone.
    LinkLost,
    /// Neighbours have withheld broadcasts from us, so we should look for better ones.
    Deprived,
    /// We send so many direct messages to this member that a link to it would be worthwhile.
    Bulk(PeerId),
    /// This link has carried a direct message to or from this peer. That keeps an extra link for
    /// heavy traffic from becoming idle.
    Used(LinkId, PeerId),
    /// A timer fired: start a new beacon slot or send our beacon, if either is due.
    BeaconTimeout,
    /// A timer fired: handle timeouts and surplus links.
    Timeout,
    /// Timeouts have been handled: start the walks, flips and shuffles that are due.
    Search,
}

/// An action or a notification for the caller.
#[derive(Debug)]
pub enum Output {
    /// Send a control frame along this link.
    Send(LinkId, Frame),
    /// Make an offer for this peer.
    Invite {
        /// The exchange.
        id: MessageId,
        /// The peer to be invited.
        peer: PeerId,
    },
    /// An offer to be answered, or the answer to ours.
    Signal(Signal),
    /// Our offer was refused, so abandon its connection.
    Withdraw(MessageId),
    /// A new link that neither side needed has turned out to lead into our own mesh, and not into a
    /// separate one.
    SameMesh,
    /// Several links are missing, so the mesh may have been partitioned.
    MaybeSplit,
    /// Sign and publish a beacon.
    SignBeacon,
    /// A new one-minute beacon slot has started, so expired state can be removed.
    SlotStarted,
    /// A link has taken the place of another one.
    Replaced {
        /// The link that will be closed.
        old: LinkId,
        /// The link that takes its place.
        new: LinkId,
    },
    /// This neighbour broke a rule.
    Penalize(LinkId, Penalty),
    /// Close this link.
    Close(LinkId, Reason),
    /// Close the link to this peer, and ban the peer.
    Ban(LinkId, PeerId),
    /// More than this many links are up. Close those that `Topology::let_go` chooses.
    TooManyLinks(usize),
    /// A shuffle claims that this member is reachable through this link, in this many hops.
    RouteLearnt(PeerId, LinkId, u8),
}

/// The state of other modules that the topology needs.
#[derive(Debug)]
pub struct Context<'a> {
    /// The links.
    pub neighbors: &'a Neighbors,
    /// The link through which each known member is reachable.
    pub routes: &'a Routes,
    /// Where random choices come from.
    pub rng: &'a mut Random,
}
