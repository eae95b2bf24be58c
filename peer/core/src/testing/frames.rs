//! A fuzzing harness that feeds the bytes of frames to a whole peer, through the same checks that a
//! driver (the code that does a peer's I/O) makes.
//!
//! Some of the frames carry messages with real signatures, which a fuzzer could not produce by
//! itself.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Draft, Envelope, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::crypto::place::{Lane, Places};
use easypeers_proto::wire::frame::{Chunk, Frame, Gossip, Neighbor, Way};

use super::{STARTED_MS, clocks, count_step};
use crate::mesh::{self, Delivered, Input, LinkId};
use crate::message::Signed;
use crate::peer::frames::{Read, read};
use crate::peer::signatures::Signatures;
use crate::peer::{Ed25519, Outgoing, Output, Peer, Settings, SharedDocuments, Surroundings};
use crate::rate::AUTHOR_RATE;
use crate::time::{Mono, ms};

/// The data of every large broadcast. It travels as two chunks (*pieces*), after a signed
/// *manifest* of their hashes.
const LARGE_PAYLOAD: &[u8] = &[7; CHUNK + 1];

/// What the peer has done with the frames.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Frames that the checks have refused.
    pub refused: usize,
    /// Broadcasts that reached the application.
    pub delivered: usize,
    /// Delivered broadcasts that came in pieces.
    pub large: usize,
    /// Broadcasts that went to another neighbour.
    pub forwarded: usize,
}

struct Plain;
impl Surroundings for Plain {}

/// The peer under test, and the members that send it frames.
struct Subject {
    peer: Peer,
    signatures: Signatures,
    /// Two neighbours, and a member further away.
    others: [Identity; 3],
    /// The link to each neighbour. A link that gets closed is replaced by a new one.
    links: [LinkId; 2],
    now: Mono,
    /// The number of the last beacon or lookup.
    sequence: u64,
    /// The logs of `others`.
    places: [Places; 3],
    /// The last manifest that was made.
    manifest: Option<Signed>,
    outcome: Outcome,
}

/// Feeds a peer with frames that are made from `bytes`.
///
/// Each step of the input is a byte that chooses the link and the way to make a frame, a byte for
/// the length, and that many bytes.
///
/// # Panics
/// If the peer passes on a message with a wrong signature, delivers one that did not come from its
/// author's own link, or delivers a large one with other data than its manifest names.
pub fn run_frames(mut bytes: &[u8]) -> Outcome {
    let mut subject = Subject::new();
    while let [choice, length, rest @ ..] = bytes {
        count_step();
        let data;
        (data, bytes) = rest.split_at(rest.len().min(usize::from(*length)));
        subject.step(*choice, data);
    }
    subject.outcome
}

impl Subject {
    fn new() -> Self {
        let (identity, topic) = (Identity::from_seed(&[9; 32]), InfoHash::of_topic("frames"));
        let settings = Settings {
            mesh: mesh::Settings {
                me: identity.address(),
                keys: *identity.public(),
                started_ms: STARTED_MS,
                max_peers: 6,
                rate: AUTHOR_RATE,
                history: Duration::ZERO,
                flip_interval: Duration::from_secs(300),
                seed: 1,
            },
            has_password: false,
            identity: Arc::new(identity),
            topic,
            name: "",
            profile: "",
            documents: SharedDocuments::new(topic, topic, |_| true),
            generation: 0,
            crypto: Box::new(Ed25519),
            seed: [1; 32],
        };
        Self {
            peer: Peer::new(clocks(Mono::ZERO), settings, &Delivered::default()),
            signatures: Signatures::default(),
            others: [1, 2, 3].map(|seed| Identity::from_seed(&[seed; 32])),
            links: [LinkId(0), LinkId(1)],
            now: Mono::ZERO,
            sequence: 0,
            places: Default::default(),
            manifest: None,
            outcome: Outcome::default(),
        }
    }

    /// Brings up a new link to each neighbour that has none.
    fn connect(&mut self) {
        for (at, (link, other)) in self.links.iter_mut().zip(&self.others).enumerate() {
            if self.peer.mesh().up_links().any(|(up, _)| up == *link) {
                continue;
            }
            let now = clocks(self.now);
            self.peer.handle(now, Input::LinkClosed(*link));
            *link = LinkId(link.0 + 2);
            let (link, token) = (*link, link.0);
            let admitted = Input::LinkAdmitted {
                link,
                peer: other.address(),
                keys: Some(*other.public()),
                offered: at == 0,
                token,
            };
            self.peer.handle(now, admitted);
            let frame = Frame::from(Neighbor {
                epoch: STARTED_MS,
                links: 1,
                max_links: 6,
            });
            self.peer.handle(now, Input::Frame { link, frame });
        }
    }

    /// Makes one frame from `data`, feeds it to the peer, and runs the peer's timers.
    ///
    /// In `choice`, bit 0 selects the link and bit 1 the author. Bit 2 may corrupt the frame, bits
    /// 3 to 5 select its kind, and the highest bits a variant of that kind.
    fn step(&mut self, choice: u8, data: &[u8]) {
        self.now += Duration::from_millis(50);
        self.connect();
        let (at, now) = (usize::from(choice & 1), clocks(self.now));
        // The neighbour is the author, or only passes the message on.
        let author = if choice & 2 == 0 { at } else { 2 };
        let mut bytes = match (choice >> 3) % 8 {
            0 => self.gossip(author, Kind::Broadcast, 0, data),
            1 => self.gossip(author, Kind::Broadcast, 1, data),
            2 => {
                let kinds = [Kind::Manifest, Kind::Bridged, Kind::Beacon, Kind::Lookup];
                self.gossip(author, kinds[usize::from(choice >> 6)], 0, data)
            }
            3 => self.gossip(author, Kind::Manifest, 0, &Manifest::encode(LARGE_PAYLOAD)),
            4 | 5 => self.chunk(choice >> 7),
            _ => data.to_vec(),
        };
        // The last byte is part of a signature or of a piece.
        if let Some(last) = bytes
            .last_mut()
            .filter(|_| choice & 4 != 0 && data.len() % 4 == 3)
        {
            *last ^= 1;
        }
        let link = self.links[at];
        match read(link, &bytes, now, self.peer.mesh(), &mut self.signatures) {
            Read::Input(input) => self.peer.handle(now, input),
            Read::Skip => {}
            // A driver would close the link here. We keep it, or most frames would reach a peer
            // whose links have only just come up.
            Read::Goodbye(_)
            | Read::Replaced
            | Read::OutOfPlace
            | Read::Malformed(_)
            | Read::Wrong(_) => {
                self.outcome.refused += 1;
            }
        }
        self.settle();
        self.peer.on_timeout(now);
        self.peer.advance(now, &Plain);
        self.settle();
    }

    /// Encodes a frame with a broadcast that `others[author]` has really signed.
    fn gossip(&mut self, author: usize, kind: Kind, stream: u32, payload: &[u8]) -> Vec<u8> {
        let time_ms = STARTED_MS + ms(self.now);
        let (number, place) = if matches!(kind, Kind::Beacon | Kind::Lookup) {
            self.sequence += 1;
            (self.sequence, None)
        } else {
            let (number, place) = self.places[author].next(Lane(stream), time_ms, None);
            (number, Some(place))
        };
        let numbers = (STARTED_MS, number);
        let draft = Draft {
            place,
            lane: Lane(stream),
            ..Draft::new(kind, numbers, time_ms, payload)
        };
        let envelope: Arc<[u8]> = draft.sign(&self.others[author]).into();
        if kind == Kind::Manifest {
            let decoded = Envelope::decode(&envelope).ok();
            self.manifest = decoded.map(|decoded| Signed::new(&decoded, Arc::clone(&envelope)));
        }
        let gossip = Gossip {
            way: Way {
                hops: u8::from(author == 2),
                born_ms: time_ms,
                ..Way::default()
            },
            envelope,
        };
        encode(&gossip.into())
    }

    fn chunk(&self, index: u8) -> Vec<u8> {
        let (Some(manifest), Some(data)) = (
            &self.manifest,
            LARGE_PAYLOAD.chunks(CHUNK).nth(index.into()),
        ) else {
            return Vec::new();
        };
        let chunk = Chunk {
            message: manifest.id,
            index: index.into(),
            data: data.into(),
        };
        encode(&chunk.into())
    }

    /// Takes all outputs of the peer, and asserts that what it forwards and delivers is authentic.
    fn settle(&mut self) {
        let fits = |signed: &Signed| {
            Envelope::decode(&signed.bytes).is_ok_and(|envelope| envelope.verify().is_ok())
        };
        while let Some(output) = self.peer.poll_output(&Plain) {
            match output {
                Output::Send {
                    frame: Outgoing::Gossip { message, .. },
                    ..
                } => match self.signatures.check(&message) {
                    Ok(()) => {
                        assert!(fits(&message), "a forged message is passed on");
                        self.outcome.forwarded += 1;
                    }
                    Err(author) => self.peer.discard(&message, author),
                },
                Output::Broadcast { message, data, .. } => {
                    let is_neighbor = |identity: &Identity| identity.address() == message.origin;
                    assert!(fits(&message) || self.others[..2].iter().any(is_neighbor));
                    self.outcome.delivered += 1;
                    if let Some(data) = data {
                        assert_eq!(Manifest::encode(&data), message.payload());
                        self.outcome.large += 1;
                    }
                }
                _ => {}
            }
        }
    }
}

fn encode(frame: &Frame) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::random::Random;

    #[test]
    fn no_frame_gets_a_forged_message_past_the_checks() {
        let outcomes = (0..40).map(|seed| {
            println!("seed {seed}");
            let mut bytes = vec![0; 8000];
            Random::seed_from_u64(seed).fill(&mut bytes[..]);
            let counts = run_frames(&bytes);
            [
                counts.refused,
                counts.delivered,
                counts.large,
                counts.forwarded,
            ]
        });
        let most = outcomes.reduce(|a, b| std::array::from_fn(|at| a[at].max(b[at])));
        assert!(
            !most.unwrap().contains(&0),
            "a path is not reached: {most:?}"
        );
    }
}
