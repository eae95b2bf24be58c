//! The settings, inputs, outputs and counters of the mesh, which manages a peer's links and
//! forwards messages along them.
//!
//! The driver runs the mesh, and does its I/O and its cryptography. An *exchange* is the WebRTC
//! offer and answer for a new link, relayed along existing links. A *sealed* message is an
//! end-to-end encrypted direct message. A large broadcast is sent as a signed *manifest*, and its
//! *pieces* are fetched afterwards.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Frame, Sealed, Signal, SignalKind, Way};
use easypeers_proto::{MessageId, PeerId};

use crate::broadcast::{Arrival, Delivery, Headline, Refusal};
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Goodbye;
use crate::rate::Rate;
use crate::routing::Opened;

/// The configuration of a mesh.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Our peer address.
    pub me: PeerId,
    /// Our public keys.
    pub keys: PublicKeys,
    /// When this peer started, in milliseconds since 1970. This is our *epoch*, and
    /// [`Mono`](crate::time::Mono) counts from it.
    pub started_ms: u64,
    /// The number of links that this peer aims for.
    pub max_peers: usize,
    /// How many broadcasts each author may send.
    pub rate: Rate,
    /// How far before our start the application wants broadcasts.
    pub history: Duration,
    /// The average time between two flips that we start. A flip swaps neighbours with another
    /// member, which keeps the mesh random.
    pub flip_interval: Duration,
    /// Seeds every random choice.
    pub seed: u64,
}

/// A neighbour whose link is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Neighbor {
    /// The link to the neighbour.
    pub link: LinkId,
    /// The neighbour's peer address.
    pub peer: PeerId,
    /// When the neighbour started, in milliseconds since 1970.
    pub epoch: u64,
}
/// An event that the mesh handles.
#[derive(Debug)]
pub enum Input {
    /// The peer of a link has proven its keys and that it knows the topic.
    LinkAdmitted {
        /// The link.
        link: LinkId,
        /// The peer at the other end of the link.
        peer: PeerId,
        /// The peer's public keys. `None` for a peer of Easypeers 1, which has none.
        keys: Option<PublicKeys>,
        /// Whether we made the offer.
        offered: bool,
        /// A number that both sides of this link know and no other link has.
        token: u64,
    },
    /// The connection of a link is gone.
    LinkClosed(LinkId),
    /// The transport suspects that this link has failed, so it is probed at once.
    LinkSuspect(LinkId),
    /// A frame has arrived that needs no check by the driver, or has passed it. GOSSIP and CHUNK
    /// have their own inputs, and the driver handles AUTH and GOODBYE itself.
    Frame {
        /// The link that it came along.
        link: LinkId,
        /// The frame.
        frame: Frame,
    },
    /// A broadcast has arrived, and its signature has been verified.
    Gossip(Arrival),
    /// A broadcast that is [refused](super::Mesh::refusal).
    Refused(Headline, Refusal),
    /// A neighbour has sent something that failed the driver's checks, so it is penalised.
    BrokenRule(LinkId),
    /// Other members to link to, which a neighbour suggested when it closed its link.
    Hints(Vec<PeerId>),
    /// The number of peers in the room, as a tracker has reported it.
    SwarmSize(usize),
    /// A piece of a large broadcast has arrived, and matches the hash in its manifest.
    Chunk {
        /// The link that it came along.
        link: LinkId,
        /// The broadcast.
        message: MessageId,
        /// Which piece, counted from 0.
        index: u32,
        /// The bytes of the piece, at most 16 KiB.
        data: Arc<[u8]>,
    },
    /// Broadcast our message.
    Publish {
        /// The message.
        message: Arc<Signed>,
        /// The pieces, if the message is a manifest.
        chunks: Vec<Arc<[u8]>>,
    },
    /// Find the keys of a member.
    FindKeys(PeerId),
    /// Send our sealed message.
    Direct(Arc<Sealed>),
    /// We have decrypted a sealed message, so send its acknowledgement.
    Acknowledge(Opened),
    /// The acknowledgement of our sealed message has a valid proof.
    Acknowledged(MessageId),
    /// Our offer or answer is ready to be sent to the other side of an exchange.
    Signal {
        /// The exchange.
        id: MessageId,
        /// The other side.
        to: PeerId,
        /// An offer or an answer.
        kind: SignalKind,
        /// The session description (SDP).
        sdp: Arc<[u8]>,
    },
    /// An exchange has failed on our side.
    ExchangeFailed(MessageId),
    /// We declined an exchange, because we had no room for a link or have failed to reach its peer
    /// before. No neighbour is to blame.
    ExchangeDeclined(MessageId),
    /// Keep this many links from now on.
    SetMaxPeers(usize),
    /// Time has passed.
    Timeout,
}

/// An action or an event for the driver.
#[derive(Debug)]
pub enum Output {
    /// Send a frame along these links.
    Send {
        /// The links.
        links: Vec<LinkId>,
        /// The frame.
        frame: Frame,
        /// The frame's priority in the send queue.
        class: Class,
    },
    /// Forward a direct message as a control frame. The messages from one neighbour must not crowd
    /// those of other neighbours out of the send queue.
    Relay {
        /// The link that it came along.
        from: LinkId,
        /// The link along which to forward it.
        to: LinkId,
        /// The message.
        frame: Frame,
    },
    /// Send a broadcast along these links, as GOSSIP.
    SendGossip {
        /// The links.
        links: Vec<LinkId>,
        /// How it has come to us.
        way: Way,
        /// The broadcast.
        message: Arc<Signed>,
        /// The broadcast's priority in the send queue.
        class: Class,
    },
    /// A neighbour has sent a frame about the member list, a direct message or a `latest` value.
    /// The frame has been charged to its budget.
    Frame(Neighbor, Frame),
    /// Close a link.
    Close {
        /// The link.
        link: LinkId,
        /// The goodbye to send before closing, if there is a reason to give.
        goodbye: Option<Goodbye>,
    },
    /// Make an offer for this peer. Reply with [`Input::Signal`], [`Input::ExchangeFailed`] or
    /// [`Input::ExchangeDeclined`].
    Invite {
        /// The exchange.
        id: MessageId,
        /// The peer.
        peer: PeerId,
    },
    /// An offer to be answered with [`Input::Signal`], or the answer to ours.
    Signal(Signal),
    /// A new link that neither side needed has turned out to lead into our own mesh, and not into a
    /// separate part of the room.
    SameMesh,
    /// Several links are missing, so the mesh may be partitioned.
    MaybeSplit,
    /// The other side has refused our offer, so abandon its connection.
    Withdraw(MessageId),
    /// There is a new neighbour.
    Connect(PeerId),
    /// A neighbour is gone.
    Disconnect(PeerId),
    /// A broadcast for the application.
    Deliver(Delivery),
    /// At least this many broadcasts for the application are lost. Their author is named if we know
    /// it.
    Missed(Option<PeerId>, u64),
    /// Our broadcast is on its way, or is kept for members that are away.
    Published(Arc<Signed>),
    /// Our wall clock is this many milliseconds ahead of the neighbours' clocks, and the error
    /// exceeds a minute. `None` means that it is right again.
    ///
    /// Members refuse messages whose timestamps are off by five minutes.
    ClockOff(Option<i64>),
    /// Sign a message that the mesh itself needs, and pass it back in [`Input::Publish`].
    Sign {
        /// A beacon, which is a heartbeat of the mesh, or a lookup, which searches for a member.
        kind: Kind,
        /// The message's payload, which is binary.
        payload: Vec<u8>,
    },
    /// The search for a member's public keys has ended.
    Keys {
        /// The member.
        peer: PeerId,
        /// The member's public keys, or `None` if they were not found in time.
        keys: Option<PublicKeys>,
    },
    /// Decrypt a sealed message for us, and reply with [`Input::Acknowledge`].
    Open {
        /// The message.
        sealed: Arc<Sealed>,
        /// The number of links that it crossed.
        hops: u8,
    },
    /// Verify the proof in an acknowledgement. If it is valid, reply with [`Input::Acknowledged`].
    CheckAck {
        /// The message.
        id: MessageId,
        /// The receiver's proof that it has decrypted the message.
        proof: [u8; 16],
        /// The number of links that the message crossed.
        hops: u8,
    },
    /// Our sealed message was not acknowledged in time.
    Undelivered {
        /// The message.
        id: MessageId,
        /// Whether the mesh had a route to the receiver.
        reachable: bool,
    },
}

/// Totals since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Links that came up.
    pub links_opened: u64,
    /// Broadcasts given to the application.
    pub delivered: u64,
    /// Copies of broadcasts and direct messages passed on.
    pub forwarded: u64,
    /// Copies of known broadcasts.
    pub duplicates: u64,
    /// Frames that broke a rule, or exceeded a limit that an honest neighbour stays within.
    pub rejected: u64,
    /// Large broadcasts that were given up before they were complete.
    pub lost: u64,
    /// How many merges we have started with separate meshes of the same room.
    pub merges: u64,
}
