//! Generates arbitrary inputs and frames for the mesh from a string of bytes, and runs a mesh on
//! them.
//!
//! The generated fields often refer to links, members and messages that exist, so that the inputs
//! get past the first checks. Tests pass random bytes, and fuzzers pass the bytes that they choose.

use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::{Content, Draft, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::crypto::place::{Lane, LogId, Order, Place};
use easypeers_proto::crypto::{Identity, PublicKeys};
use easypeers_proto::wire::frame::{
    Ack, Beacons, Capabilities, ChunkRequest, Direct, Flip, FlipStep, Frame, Keys, Latest,
    LinkRequest, Neighbor, NoChunks, Ping, Pong, Position, Positions, Purpose, Receipt, Route,
    RouteError, Sealed, Shuffle, ShuffleReply, Signal, SignalKind, Split, Tree, WalkTarget, Want,
    Way, Who, Wish,
};
use easypeers_proto::{MessageId, PeerId};

use crate::broadcast::{Arrival, Headline, Refusal};
use crate::mesh::{Input, Mesh, Opened, Output, Settings};
use crate::message::{LinkId, Signed};
use crate::rate::AUTHOR_RATE;
use crate::testing::STARTED_MS;
use crate::time::{Now, ms};

/// How many different links and members the inputs usually refer to.
const DISTINCT_IDS: u8 = 12;

/// The highest value that `max_peers` is ever set to.
const MAX_PEERS: u8 = 11;

/// The most outputs that one input may cause.
///
/// The answer to a WANT has up to 256 messages.
pub(super) const MAX_OUTPUTS_PER_INPUT: usize = 300;

/// A source of choices, which consumes a string of bytes. Once the bytes are used up, every choice
/// is the first alternative.
#[derive(Debug)]
pub struct Choices<'a> {
    bytes: &'a [u8],
    /// The current number of each link, and whether it is open. A number is never used twice.
    links: [(u64, bool); DISTINCT_IDS as usize],
}

impl<'a> Choices<'a> {
    /// Choices made from these bytes.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        let links = std::array::from_fn(|at| (at as u64, false));
        Self { bytes, links }
    }

    /// Whether the bytes are used up.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// A byte.
    pub fn byte(&mut self) -> u8 {
        let (first, rest) = self.bytes.split_first().unwrap_or((&0, &[]));
        self.bytes = rest;
        *first
    }

    /// A number below `end`.
    pub fn below(&mut self, end: u8) -> u8 {
        self.byte() % end
    }

    /// A boolean.
    pub fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// A small number, or `u32::MAX`.
    pub fn number(&mut self) -> u32 {
        match self.byte() {
            255 => u32::MAX,
            small => small.into(),
        }
    }

    /// A link id, usually of a link that may be open.
    pub fn link(&mut self) -> LinkId {
        let at = self.below(DISTINCT_IDS);
        LinkId(self.links[usize::from(at)].0)
    }

    fn id(&mut self) -> [u8; 20] {
        let mut id = [0; 20];
        id[0] = self.byte();
        if self.below(4) == 0 {
            id[1] = self.byte();
            id[2] = self.byte();
        }
        id
    }

    /// A message id, often one that was generated before.
    pub fn message(&mut self) -> MessageId {
        MessageId::new(self.id())
    }

    /// A peer address, often that of a neighbour or our own.
    pub fn peer(&mut self) -> PeerId {
        match self.byte() {
            number @ 0..200 => keys(number % (DISTINCT_IDS + 1)).address(),
            _ => PeerId::new(self.id()),
        }
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        let count = match self.byte() {
            250.. => 64,
            count => count % 4,
        };
        (0..count).map(|_| item(self)).collect()
    }

    fn body(&mut self) -> Arc<[u8]> {
        let length = match self.byte() {
            250.. => 60_000,
            length => usize::from(length) * 10,
        };
        vec![7; length].into()
    }

    /// A timestamp: usually the current time, and sometimes almost five minutes off or an extreme
    /// value.
    fn time_ms(&mut self, now: Now) -> u64 {
        match self.below(8) {
            0 => u64::MAX,
            1 => 0,
            2 => now.wall_ms + 290_000,
            3 => now.wall_ms - 290_000,
            _ => now.wall_ms,
        }
    }

    /// A number in a log. It is usually small, so that positions and messages meet.
    fn sequence(&mut self) -> u64 {
        match self.byte() {
            255 => u64::MAX,
            large @ 200.. => large.into(),
            small => (small % 8).into(),
        }
    }

    /// One of the logs to which [`signed`](Self::signed) messages belong.
    fn log(&mut self) -> LogId {
        let author = keys(self.below(DISTINCT_IDS)).address();
        LogId::new(author, self.below(4).into(), self.flag())
    }

    fn position(&mut self, now: Now) -> Position {
        Position {
            log: self.log(),
            have: self.sequence(),
            kept: self.number(),
            cost: self.number(),
            wish: [Wish::Open, Wish::Send, Wish::Stop][usize::from(self.below(3))],
            born_ms: self.time_ms(now),
        }
    }

    fn way(&mut self, now: Now) -> Way {
        Way {
            hops: self.byte(),
            cost: self.number(),
            born_ms: self.time_ms(now),
            is_fetched: self.flag(),
        }
    }

    /// A frame about the tree or a direct message.
    pub fn other_frame(&mut self, now: Now) -> Frame {
        let prefix = |[a, b, c, d, ..]: &[u8; 20]| [*a, *b, *c, *d];
        match self.below(10) {
            0 => Capabilities::default().into(),
            9 => Latest::Receipt(vec![self.number().into()]).into(),
            5..=8 => {
                let path = self.list(|identity| prefix(identity.peer().as_bytes()));
                let path = path.into_iter().take(Tree::MAX_PATH).collect();
                let generation = [0, 1, 2, u64::MAX][usize::from(self.below(4))];
                let cost = [0, 4, 9, u32::MAX][usize::from(self.below(4))];
                Tree::new(generation, cost, path).into()
            }
            1 | 2 => {
                let content = [Content::Text, Content::Binary][usize::from(self.below(2))];
                let (sequence, oldest) = (self.number().into(), self.number().into());
                let whole = Direct::new(sequence, oldest, self.time_ms(now), content, &self.body());
                let count = self.below(3) + 1;
                whole.part(self.below(count).into(), count.into()).into()
            }
            _ => Receipt::new(self.number().into(), self.number(), self.flag()).into(),
        }
    }

    /// A frame of any kind.
    pub fn frame(&mut self, now: Now) -> Frame {
        match self.below(23) {
            0 => Neighbor {
                epoch: self.byte().into(),
                links: self.number(),
                max_links: self.number(),
            }
            .into(),
            1 => LinkRequest {
                id: self.message(),
                from: self.peer(),
                hops: self.byte(),
                purpose: [
                    Purpose::Links,
                    Purpose::Flip,
                    Purpose::Direct,
                    Purpose::Merge,
                ][usize::from(self.below(4))],
                missing: self.number(),
                target: match self.below(3) {
                    0 => WalkTarget::Random,
                    1 => WalkTarget::To(self.peer()),
                    _ => WalkTarget::Along(self.message()),
                },
            }
            .into(),
            2 => Signal {
                id: self.message(),
                kind: self.signal_kind(),
                from: self.peer(),
                to: self.peer(),
                sdp: (*b"v=0").into(),
            }
            .into(),
            3 => Split {
                id: self.message(),
                peer: self.peer(),
            }
            .into(),
            4 => Shuffle {
                id: self.message(),
                from: self.peer(),
                hops: self.byte(),
                peers: self.list(Self::peer),
            }
            .into(),
            5 => ShuffleReply {
                id: self.message(),
                peers: self.list(Self::peer),
            }
            .into(),
            6 => Flip {
                id: self.message(),
                step: [FlipStep::Propose, FlipStep::Prepare][usize::from(self.below(2))],
                peer: self.peer(),
            }
            .into(),
            7..=9 => Positions {
                list: self.list(|choices| choices.position(now)),
                complete_ms: self.flag().then(|| self.time_ms(now)),
                asks: self.flag(),
                answers: self.flag().then(|| self.flag().into()),
            }
            .into(),
            10 => Want {
                log: self.log(),
                after: self.sequence(),
                through: self.sequence(),
                since_ms: self.time_ms(now),
            }
            .into(),
            11 => NoChunks {
                message: self.message(),
            }
            .into(),
            12 => ChunkRequest {
                message: self.message(),
                indices: self.list(Self::number),
            }
            .into(),
            13 => Route {
                hops: self.byte(),
                hop_limit: self.byte(),
                flood: self.flag(),
                sealed: self.sealed(),
            }
            .into(),
            14 => Ack {
                id: self.message(),
                from: self.peer(),
                to: self.peer(),
                hops: self.byte(),
                hop_limit: self.byte(),
                proof: [1; 16],
            }
            .into(),
            15 => RouteError {
                id: self.message(),
                from: self.peer(),
            }
            .into(),
            16 => Who {
                id: self.message(),
                to: self.peer(),
                hops: self.byte(),
                hop_limit: self.byte(),
            }
            .into(),
            17 => Keys {
                id: self.message(),
                keys: keys(self.below(DISTINCT_IDS)),
                hops: self.byte(),
            }
            .into(),
            18 => Beacons {
                beacons: self.list(|choices| {
                    let slot = choices.time_ms(now) / 60_000;
                    (slot, choices.message())
                }),
            }
            .into(),
            19 => Ping {
                token: self.byte().into(),
                links: self.number(),
                lateness_ms: self.number(),
                time_ms: self.time_ms(now),
            }
            .into(),
            20 => Pong {
                token: self.byte().into(),
                links: self.number(),
                lateness_ms: self.number(),
                time_ms: self.time_ms(now),
            }
            .into(),
            21 => Frame::Unknown(self.byte()),
            // WHO is chosen more often than the other kinds, because an attacker that floods sends
            // bursts of one kind.
            _ => Who {
                id: self.message(),
                to: self.peer(),
                hops: 0,
                hop_limit: 16,
            }
            .into(),
        }
    }

    fn signal_kind(&mut self) -> SignalKind {
        [SignalKind::Offer, SignalKind::Answer, SignalKind::Refusal][usize::from(self.below(3))]
    }

    fn sealed(&mut self) -> Arc<Sealed> {
        Arc::new(Sealed {
            id: self.message(),
            from: self.peer(),
            to: self.peer(),
            body: self.body(),
        })
    }

    /// A broadcast without a real signature. The mesh assumes that its driver has verified it.
    pub fn signed(&mut self, now: Now) -> Arc<Signed> {
        let (kind, payload): (_, Arc<[u8]>) = match self.below(6) {
            0 => (Kind::Manifest, Manifest::encode(&[7; CHUNK * 2]).into()),
            1 => (Kind::Beacon, Arc::default()),
            2 => (Kind::Bridged, self.body()),
            3 => (Kind::Lookup, self.peer().as_ref().into()),
            _ => (Kind::Broadcast, self.body()),
        };
        // An id is a hash, so it belongs to one author.
        let id = self.message();
        let keys = keys(id.as_bytes()[0] % DISTINCT_IDS);
        let place = Place {
            gap_ms: u64::from(self.byte()) * 100,
            ahead_ms: self.number().into(),
            order: match self.below(3) {
                0 if kind != Kind::Bridged => Order::Latest(self.below(4).into()),
                _ => Order::After(self.below(4).into()),
            },
        };
        let has_lane = matches!(kind, Kind::Broadcast | Kind::Manifest);
        let numbers = (self.below(4).into(), self.sequence());
        let draft = Draft {
            lane: Lane(u32::from(has_lane && self.below(8) == 7)),
            place: (has_lane || kind == Kind::Bridged).then_some(place),
            ..Draft::new(kind, numbers, self.time_ms(now), &payload)
        };
        Arc::new(Signed::from_draft(
            id,
            keys,
            &draft,
            Arc::clone(&payload),
            0..payload.len(),
        ))
    }

    /// A broadcast that came along this link.
    pub fn arrival(&mut self, link: LinkId, now: Now) -> Arrival {
        Arrival {
            link,
            way: self.way(now),
            message: self.signed(now),
        }
    }

    /// An input of any kind for a mesh.
    pub fn input(&mut self, now: Now) -> Input {
        let link = self.link();
        let at = link.0 as usize % self.links.len();
        match self.below(40) {
            0..=2 if !self.links[at].1 => {
                self.links[at].1 = true;
                let keys = keys(at as u8 + 1);
                Input::LinkAdmitted {
                    link,
                    peer: keys.address(),
                    keys: (self.below(8) > 0).then_some(keys),
                    offered: self.flag(),
                    token: self.byte().into(),
                }
            }
            0..=2 => {
                self.links[at] = (link.0 + u64::from(DISTINCT_IDS), false);
                Input::LinkClosed(link)
            }
            3 => Input::LinkSuspect(link),
            4..=8 => Input::Gossip(self.arrival(link, now)),
            9 => {
                let refusals = [
                    Refusal::OtherTime,
                    Refusal::Duplicate,
                    Refusal::OverRate,
                    Refusal::Stranger,
                ];
                let headline = Headline::new(link, self.way(now), &self.signed(now));
                Input::Refused(headline, refusals[usize::from(self.below(4))])
            }
            10 => Input::BrokenRule(link),
            11 => Input::Hints(self.list(Self::peer)),
            12 => Input::SwarmSize(self.number() as usize),
            13 => Input::Chunk {
                link,
                message: self.message(),
                index: self.number(),
                data: vec![7; CHUNK].into(),
            },
            14 => Input::Publish {
                message: self.signed(now),
                chunks: vec![vec![7; CHUNK].into(); 2],
            },
            15 => Input::FindKeys(self.peer()),
            16 => Input::Direct(self.sealed()),
            17 => Input::Acknowledge(Opened {
                id: self.message(),
                from: self.peer(),
                hops: self.byte(),
                proof: [1; 16],
            }),
            18 => Input::Acknowledged(self.message()),
            19 => Input::Signal {
                id: self.message(),
                to: self.peer(),
                kind: self.signal_kind(),
                sdp: (*b"v=0").into(),
            },
            20 if self.flag() => Input::ExchangeDeclined(self.message()),
            20 => Input::ExchangeFailed(self.message()),
            21 => Input::SetMaxPeers(usize::from(self.below(MAX_PEERS - 1)) + 2),
            22 => Input::Timeout,
            _ => Input::Frame {
                link,
                frame: self.frame(now),
            },
        }
    }

    /// Advances the time: usually a little, sometimes by minutes. The wall clock may also jump.
    pub fn pass_time(&mut self, now: &mut Now) {
        let passed = match self.byte() {
            0..200 => Duration::from_millis(1),
            seconds @ 200..250 => Duration::from_secs(u64::from(seconds) - 199),
            _ => Duration::from_secs(400),
        };
        now.mono += passed;
        now.wall_ms += ms(passed);
        if self.byte() == 255 {
            now.wall_ms = STARTED_MS + u64::from(self.number());
        }
    }
}

/// The public keys of one of a few fixed identities. Number 0 is the mesh under test.
fn keys(number: u8) -> PublicKeys {
    use std::sync::LazyLock;
    static KEYS: LazyLock<Vec<PublicKeys>> = LazyLock::new(|| {
        let seeds = (0..=DISTINCT_IDS).map(|number| [number; 32]);
        seeds
            .map(|seed| *Identity::from_seed(&seed).public())
            .collect()
    });
    KEYS[usize::from(number % (DISTINCT_IDS + 1))]
}

/// Feeds a mesh with inputs made from these bytes. Returns how many there were.
///
/// # Panics
/// If a table exceeds its limit, an input causes too many outputs, or a timer does not stop.
pub fn run_mesh(bytes: &[u8]) -> u64 {
    let mut choices = Choices::new(bytes);
    let mut now = super::clocks(Duration::ZERO);
    let mut mesh = Mesh::new(Settings {
        me: keys(0).address(),
        keys: keys(0),
        started_ms: STARTED_MS,
        max_peers: 6,
        rate: AUTHOR_RATE,
        history: Duration::from_secs(60),
        flip_interval: Duration::from_secs(300),
        seed: 1,
    });
    let mut steps = 0;
    while !choices.is_empty() {
        steps += 1;
        super::count_step();
        choices.pass_time(&mut now);
        let mut what = Start::default();
        // `Start` ends the formatting early by returning an error, which is ignored.
        if choices.below(8) == 7 {
            let (link, frame) = (choices.link(), choices.other_frame(now));
            let _ = write!(what, "{frame:?}");
            mesh.handle(now, Input::Frame { link, frame });
        } else {
            let input = choices.input(now);
            let _ = write!(what, "{input:?}");
            mesh.handle(now, input);
        }
        let outputs = std::iter::from_fn(|| mesh.poll_output());
        let outputs = outputs.filter(|output| !matches!(output, Output::Disconnect(_)));
        let count = outputs.count();
        assert!(
            count <= MAX_OUTPUTS_PER_INPUT,
            "{count} outputs after {}",
            what.0
        );
        mesh.check(MAX_PEERS.into());
    }
    steps
}

/// Collects the start of a long text. The rest is never formatted, because that would take longer
/// than the step itself.
#[derive(Debug, Default)]
struct Start(String);

impl Write for Start {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.push_str(text);
        if self.0.len() < 200 {
            Ok(())
        } else {
            Err(fmt::Error)
        }
    }
}

#[cfg(test)]
mod tests;
