//! The frames of a rogue: one for each thing that the simulator's hostile members do.

use std::sync::Arc;

use easypeers_proto::crypto::envelope::{Content, Draft, Kind, Recipient};
use easypeers_proto::crypto::place::{LogId, Place};
use easypeers_proto::crypto::seal::{seal, sealed_id};
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::description::{Hello, PeerKind};
use easypeers_proto::wire::frame::{
    Beacons, ChunkRequest, Flip, FlipStep, Frame, Gossip, LinkRequest, MAX_INDICES, Position,
    Positions, Purpose, Route, Sealed, Signal, SignalKind, Split, WalkTarget, Want, Way, Who, Wish,
};
use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;

use super::heard::{Effects, Heard};
use super::now_ms;

/// Links that a message may go along.
const HOP_LIMIT: u8 = 64;

/// Messages that the neighbour is made to ask for at once, and those that are kept until it does.
const MESSAGES_PER_ANNOUNCEMENT: usize = 8;
const MAX_KEPT_MESSAGES: usize = 1024;

/// How many logs that do not exist are named in one frame.
const INVENTED_LOGS: usize = 64;

/// Makes frames for one neighbour.
pub(super) struct Frames {
    identity: Arc<Identity>,
    neighbor: PublicKeys,
    /// An offer whose candidates lead nowhere.
    nobody: String,
    /// A message for the neighbour that it may deliver once.
    sealed: Arc<Sealed>,
    /// When our log began, and the number of its last broadcast.
    epoch: u64,
    sequence: u64,
}

impl Frames {
    pub(super) fn new(identity: Arc<Identity>, neighbor: PublicKeys, nobody: String) -> Self {
        let epoch = now_ms();
        let draft = Draft {
            kind: Kind::Direct,
            place: None,
            recipient: Some(Recipient {
                address: neighbor.address(),
                behind: 0,
            }),
            ..draft((epoch, 1), b"once")
        };
        let (me, ephemeral) = (identity.address(), rand::rng().random());
        let body = seal(&draft.sign(&identity), me, &neighbor, &ephemeral);
        let (body, _) = body.expect("valid keys");
        let sealed = Arc::new(Sealed {
            id: sealed_id(&body),
            from: me,
            to: neighbor.address(),
            body: body.into(),
        });
        Self {
            identity,
            neighbor,
            nobody,
            sealed,
            epoch,
            sequence: 0,
        }
    }

    pub(super) fn address(&self) -> PeerId {
        self.identity.address()
    }

    /// One frame of each kind. Those that make the neighbour connect to nobody come last, because
    /// they cost most.
    pub(super) fn each(&mut self, heard: &mut Heard) -> Vec<Frame> {
        let (me, neighbor) = (self.address(), self.neighbor.address());
        let ((log, number), old) = heard.broadcast.clone().expect("heard before");
        let stranger = Identity::from_seed(&rand::rng().random());
        vec![
            self.route(Arc::clone(&self.sealed), false),
            // Its memory of messages for it fills up.
            self.route(junk(peer(), neighbor), false),
            self.route(junk(me, peer()), true),
            Who {
                id: message(),
                to: peer(),
                hops: 0,
                hop_limit: HOP_LIMIT,
            }
            .into(),
            Positions {
                list: (0..INVENTED_LOGS)
                    .map(|_| position(LogId(rand::rng().random()), 1))
                    .collect(),
                ..Positions::default()
            }
            .into(),
            self.offer_messages(heard),
            Want {
                log,
                after: number - 1,
                through: number,
                since_ms: 0,
            }
            .into(),
            ChunkRequest {
                message: heard.manifest.expect("heard before"),
                indices: vec![0; MAX_INDICES],
            }
            .into(),
            gossip(old, false),
            gossip(
                draft((self.epoch, 1), b"noise").sign(&stranger).into(),
                false,
            ),
            gossip(self.broadcast(), false),
            Beacons {
                beacons: vec![(now_ms() / 60_000 - 1, message())],
            }
            .into(),
            Flip {
                id: message(),
                step: FlipStep::Prepare,
                peer: peer(),
            }
            .into(),
            LinkRequest {
                id: message(),
                from: peer(),
                hops: 15,
                purpose: Purpose::Links,
                missing: 6,
                target: WalkTarget::Random,
            }
            .into(),
            self.offer(&stranger),
            split(),
        ]
    }

    /// What is still to make the neighbour connect to nobody.
    pub(super) fn missing(&self, effects: &Effects) -> Vec<Frame> {
        let stranger = Identity::from_seed(&rand::rng().random());
        let offer = (!effects.has_answered()).then(|| self.offer(&stranger));
        let split = (!effects.has_invited()).then(split);
        offer.into_iter().chain(split).collect()
    }

    /// An offer as this peer would make it, if it existed.
    fn offer(&self, from: &Identity) -> Frame {
        let hello = Hello {
            kind: PeerKind::Native,
            keys: *from.public(),
            nonce: rand::rng().random(),
        };
        let sdp = self.nobody.clone() + &hello.line();
        Signal {
            id: message(),
            kind: SignalKind::Offer,
            from: from.address(),
            to: self.neighbor.address(),
            sdp: sdp.into_bytes().into(),
        }
        .into()
    }

    /// Writes new messages, and sends only our position, so that the neighbour asks for them.
    fn offer_messages(&mut self, heard: &mut Heard) -> Frame {
        if heard.offered.len() >= MAX_KEPT_MESSAGES {
            heard.offered.clear();
        }
        let log = LogId::new(self.address(), self.epoch, false);
        for _ in 0..MESSAGES_PER_ANNOUNCEMENT {
            let envelope = self.broadcast();
            heard.offered.insert((log, self.sequence), envelope);
        }
        Positions {
            list: vec![position(log, self.sequence)],
            ..Positions::default()
        }
        .into()
    }

    fn broadcast(&mut self) -> Arc<[u8]> {
        self.sequence += 1;
        draft((self.epoch, self.sequence), b"noise")
            .sign(&self.identity)
            .into()
    }

    fn route(&self, sealed: Arc<Sealed>, flood: bool) -> Frame {
        Route {
            hops: 0,
            hop_limit: HOP_LIMIT,
            flood,
            sealed,
        }
        .into()
    }
}

fn draft(numbers: (u64, u64), payload: &[u8]) -> Draft<'_> {
    Draft {
        content: Content::Text,
        place: Some(Place::FIRST),
        ..Draft::new(Kind::Broadcast, numbers, now_ms(), payload)
    }
}

/// Claims that we have all messages of a log up to this number.
fn position(log: LogId, have: u64) -> Position {
    Position {
        log,
        have,
        kept: u32::try_from(have).unwrap_or(u32::MAX),
        cost: 0,
        wish: Wish::Open,
        born_ms: 0,
    }
}

/// A sealed message that nobody can open.
fn junk(from: PeerId, to: PeerId) -> Arc<Sealed> {
    Arc::new(Sealed {
        id: message(),
        from,
        to,
        body: vec![7; 500].into(),
    })
}

fn split() -> Frame {
    Split {
        id: message(),
        peer: peer(),
    }
    .into()
}

pub(super) fn gossip(envelope: Arc<[u8]>, is_fetched: bool) -> Frame {
    let way = Way {
        born_ms: now_ms(),
        is_fetched,
        ..Way::default()
    };
    Gossip { way, envelope }.into()
}

fn peer() -> PeerId {
    PeerId::new(rand::rng().random())
}

fn message() -> MessageId {
    MessageId::new(rand::rng().random())
}
