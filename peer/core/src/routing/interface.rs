//! What goes into routing and what comes out of it.

use std::sync::Arc;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Ack, Frame, Keys, Route, RouteError, Sealed, Who};
use easypeers_proto::{MessageId, PeerId};

use crate::message::{LinkId, Signed};
use crate::neighbors::{Neighbors, Penalty};
use crate::random::Random;

/// What happens to direct messages.
#[derive(Debug)]
pub enum Input {
    /// A sealed message came along this link.
    Route(LinkId, Route),
    /// An acknowledgement came along this link.
    Ack(LinkId, Ack),
    /// A neighbour cannot pass a message on.
    RouteError(LinkId, RouteError),
    /// A question for a member's keys came along this link.
    Who(LinkId, Who),
    /// A member's keys came along this link.
    Keys(LinkId, Keys),
    /// A signed lookup arrived. Its author's keys and route are already learned.
    Lookup(Arc<Signed>),
    /// The application wants a member's keys.
    FindKeys(PeerId),
    /// The application sends a sealed message.
    Send(Arc<Sealed>),
    /// The sealed message was opened: acknowledge it.
    Acknowledge(Opened),
    /// The proof of an acknowledgement was checked.
    Acknowledged(MessageId),
    /// A link is up.
    LinkUp,
    /// Time has passed.
    Timeout,
}

/// A sealed message that we could open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Opened {
    /// The message.
    pub id: MessageId,
    /// The message's author.
    pub from: PeerId,
    /// Links that it travelled along.
    pub hops: u8,
    /// Shows its author that we could open it.
    pub proof: [u8; 16],
}

/// What routing wants done or known.
#[derive(Debug)]
pub enum Output {
    /// Send a control frame along these links.
    Send(Vec<LinkId>, Frame),
    /// Pass on a direct message.
    Relay {
        /// The neighbour that brought it.
        from: LinkId,
        /// Where it goes on.
        to: LinkId,
        /// The message.
        route: Route,
    },
    /// Pass on what another member floods. It costs that member little, so it gives way to broadcasts.
    Forward(Vec<LinkId>, Frame),
    /// Broadcast a signed lookup for this member.
    SignLookup(PeerId),
    /// A member's keys were found, or not in time.
    Keys {
        /// The member.
        peer: PeerId,
        /// The member's public keys, or `None` if they were not found in time.
        keys: Option<PublicKeys>,
    },
    /// A sealed message for us: open it, then [`Input::Acknowledge`].
    Open {
        /// The message.
        sealed: Arc<Sealed>,
        /// Links that it travelled along.
        hops: u8,
    },
    /// Check the proof, then [`Input::Acknowledged`].
    CheckAck {
        /// The message.
        id: MessageId,
        /// What its receiver sent to show that it opened it.
        proof: [u8; 16],
        /// Links that the message travelled along.
        hops: u8,
    },
    /// Our sealed message was not acknowledged in time.
    Undelivered {
        /// The message.
        id: MessageId,
        /// Whether there was a way to its receiver.
        reachable: bool,
    },
    /// This neighbour broke a rule.
    Penalize(LinkId, Penalty),
    /// A message between this neighbour and us went along its link.
    Used(LinkId, PeerId),
    /// There is a lot of traffic to this member: it deserves a link of its own.
    Bulk(PeerId),
}

/// What routing reads.
#[derive(Debug)]
pub struct Context<'a> {
    /// The links.
    pub neighbors: &'a Neighbors,
    /// Where random choices come from.
    pub rng: &'a mut Random,
}
