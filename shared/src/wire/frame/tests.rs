use proptest::prelude::*;

use super::*;
use crate::crypto::Identity;
use crate::crypto::PublicKeys;
use crate::crypto::admission::Proof;
use crate::crypto::envelope::Content;
use crate::crypto::manifest::CHUNK;
use crate::crypto::pass::UserMark;
use crate::crypto::place::LogId;
use crate::crypto::record::{Claims, Record, Run, Seniority};
use crate::wire::item::{Item, ItemKind};
use crate::{InfoHash, MessageId, PeerId};

const ID: MessageId = MessageId::new([1; 20]);
const ALICE: PeerId = PeerId::new([2; 20]);
const BOB: PeerId = PeerId::new([3; 20]);
const LOG: LogId = LogId(0x0102_0304_0506_0708);

fn all() -> Vec<Frame> {
    vec![
        Auth {
            proof: Proof {
                signature: [4; 64],
                mac: [5; 32],
            },
        }
        .into(),
        Goodbye {
            reason: GoodbyeReason::Full,
            peers: vec![ALICE, BOB],
        }
        .into(),
        Neighbor {
            epoch: 1_800_000_000_000,
            links: 3,
            max_links: 6,
        }
        .into(),
        LinkRequest {
            id: ID,
            from: ALICE,
            hops: 5,
            purpose: Purpose::Links,
            missing: 4,
            target: WalkTarget::Random,
        }
        .into(),
        Signal {
            id: ID,
            kind: SignalKind::Answer,
            from: ALICE,
            to: BOB,
            sdp: (*b"v=0").into(),
        }
        .into(),
        Split { id: ID, peer: BOB }.into(),
        Shuffle {
            id: ID,
            from: ALICE,
            hops: 2,
            peers: vec![BOB],
        }
        .into(),
        ShuffleReply {
            id: ID,
            peers: vec![ALICE, BOB],
        }
        .into(),
        Flip {
            id: ID,
            step: FlipStep::Prepare,
            peer: BOB,
        }
        .into(),
        Positions {
            list: vec![position(2, Wish::Open, 0), position(1, Wish::Send, 0)],
            ..Positions::default()
        }
        .into(),
        Positions {
            list: vec![position(0, Wish::Stop, 1_700_000_000_000)],
            complete_ms: Some(3000),
            ..Positions::default()
        }
        .into(),
        Positions {
            asks: true,
            answers: Some(3),
            ..Positions::default()
        }
        .into(),
        Want {
            log: LOG,
            after: 5,
            through: 300,
            since_ms: 1_700_000_000_000,
        }
        .into(),
        NoChunks { message: ID }.into(),
        Beacons {
            beacons: vec![(28_333_333, ID)],
        }
        .into(),
        LinkRequest {
            id: ID,
            from: ALICE,
            hops: 0,
            purpose: Purpose::Direct,
            missing: 1,
            target: WalkTarget::To(BOB),
        }
        .into(),
        LinkRequest {
            id: ID,
            from: ALICE,
            hops: 0,
            purpose: Purpose::Flip,
            missing: 0,
            target: WalkTarget::Along(ID),
        }
        .into(),
        gossip(false),
        ChunkRequest {
            message: ID,
            indices: vec![0, 127, 128, 1023],
        }
        .into(),
        Chunk {
            message: ID,
            index: 300,
            data: (*b"piece").into(),
        }
        .into(),
        Route {
            hops: 1,
            hop_limit: 16,
            flood: true,
            sealed: sealed(b"sealed"),
        }
        .into(),
        Ack {
            id: ID,
            from: BOB,
            to: ALICE,
            hops: 2,
            hop_limit: 16,
            proof: [6; 16],
        }
        .into(),
        RouteError { id: ID, from: BOB }.into(),
        Who {
            id: ID,
            to: BOB,
            hops: 0,
            hop_limit: 16,
        }
        .into(),
        Keys {
            id: ID,
            keys: PublicKeys::new([7; 64]),
            hops: 1,
        }
        .into(),
        Ping {
            token: u64::MAX,
            links: 1,
            lateness_ms: 0,
            time_ms: 1_700_000_000_000,
        }
        .into(),
        Pong {
            token: 0,
            links: u32::MAX,
            lateness_ms: 250,
            time_ms: 0,
        }
        .into(),
        gossip(true),
    ]
}

/// More frames, with the names of their vectors.
fn named() -> Vec<(&'static str, Frame)> {
    let text = Direct::new(300, 298, 1_700_000_000_000, Content::Text, b"hello");
    let part = Direct::new(7, 5, 1, Content::Binary, &[0xff]).part(2, 3);
    let author = PeerId::new([2; 20]);
    let (identity, topic) = (Identity::from_seed(&[1; 32]), InfoHash::of_topic("a topic"));
    let seniority = Seniority {
        entered_ms: 5,
        is_in: true,
        can_host: true,
    };
    let claims = Claims {
        seniority,
        run: Run {
            epoch: 6,
            log_ends: [8, 9],
            is_cut_short: false,
        },
        ..Claims::new(7, Some(("Ann", "{}")))
    };
    let members = Members {
        is_news: true,
        records: vec![Record::sign(&identity, &topic, claims).into()],
        lost: vec![Report {
            member: author,
            incarnation: 300,
            candidate_since_ms: Some(5),
        }],
        is_removal_notice: false,
        are_former: false,
    };
    let mut value = Item::new(ItemKind::Message, "at");
    value.id = 7;
    value.number = 300;
    value.body = &[1, 2];
    vec![
        (
            "capabilities",
            Capabilities {
                has_quic: false,
                has_extra: true,
            }
            .into(),
        ),
        ("direct", text.clone().into()),
        (
            "direct_of_user",
            Direct {
                user: Some(UserMark([1, 2, 3])),
                ..text
            }
            .into(),
        ),
        ("direct_part", part.into()),
        ("receipt", Receipt::new(300, 2, true).into()),
        ("receipt_of_parts", Receipt::new(5, 1, false).into()),
        (
            "direct_of_stream",
            Direct::new(1, 1, 1, Content::Binary, &[])
                .of_stream(300)
                .into(),
        ),
        (
            "receipt_of_stream",
            Receipt::new(1, 1, true).of_stream(300).into(),
        ),
        ("extra_want", Extra::new(ExtraStep::Want, 0, 3, "").into()),
        (
            "extra_offer",
            Extra::new(ExtraStep::Offer, 300, 1, "v=0").into(),
        ),
        (
            "extra_refusal",
            Extra::new(ExtraStep::Answer, 300, 1, "").into(),
        ),
        ("extra_end", Extra::new(ExtraStep::End, 1, 0, "").into()),
        ("progress", Progress::new(1, 300, 7, 0).into()),
        ("members", members.into()),
        (
            "removal_notice",
            Members {
                is_removal_notice: true,
                ..Members::default()
            }
            .into(),
        ),
        ("roster", Roster { count: 3, hash: 1 }.into()),
        (
            "index",
            Index {
                fingerprints: vec![1, 2],
            }
            .into(),
        ),
        (
            "present",
            Present {
                is_call: true,
                prefixes: vec![[7; 4]],
            }
            .into(),
        ),
        ("tree", Tree::new(300, 7, vec![[1; 4], [2; 4]]).into()),
        ("tree_detached", Tree::new(1, 0, Vec::new()).into()),
        ("latest", Latest::ToAll(value.encode().into()).into()),
        ("latest_to_one", Latest::ToOne(value.encode().into()).into()),
        ("latest_receipt", Latest::Receipt(vec![5, 300]).into()),
        (
            "passes",
            Passes {
                own: "a.b.c".into(),
                removals: "d.e.f g.h.i".into(),
            }
            .into(),
        ),
        (
            "time",
            Time {
                asks: true,
                sent_ms: 300,
                echo_ms: 1,
                room_ms: 3000,
                host_entered_ms: 1000,
            }
            .into(),
        ),
        ("host_timeout", HostTimeout::new(author, 3000).into()),
        ("hidden", Hidden::new(1000).into()),
        ("away", Away::new(author, 300, 3000).into()),
        (
            "former_members",
            Members {
                are_former: true,
                ..Members::default()
            }
            .into(),
        ),
    ]
}

fn position(kept: u32, wish: Wish, born_ms: u64) -> Position {
    Position {
        log: LOG,
        have: 300,
        kept,
        cost: 8,
        wish,
        born_ms,
    }
}

fn gossip(is_fetched: bool) -> Frame {
    Frame::from(Gossip {
        way: Way {
            hops: 2,
            cost: 8,
            born_ms: 1_700_000_000_000,
            is_fetched,
        },
        envelope: (*b"envelope").into(),
    })
}

fn sealed(body: &[u8]) -> Arc<Sealed> {
    Arc::new(Sealed {
        id: ID,
        from: ALICE,
        to: BOB,
        body: body.into(),
    })
}

fn encode(frame: &Frame) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

#[test]
fn every_frame_comes_back_and_no_cut_one_does() {
    for frame in all()
        .into_iter()
        .chain(named().into_iter().map(|(_, frame)| frame))
    {
        let bytes = encode(&frame);
        assert_eq!(Frame::decode(&bytes).as_ref(), Ok(&frame));
        assert!(
            Some(bytes.len()) <= Frame::max_len(frame.kind()),
            "{frame:?}"
        );
        // The byte string at the end ends with the frame: a shorter one is another frame.
        let open = match &frame {
            Frame::Gossip(gossip) => gossip.envelope.len(),
            Frame::Chunk(chunk) => chunk.data.len(),
            Frame::Route(route) => route.sealed.body.len(),
            Frame::Signal(signal) => signal.sdp.len(),
            Frame::Direct(direct) => direct.data.len(),
            Frame::Extra(extra) => extra.sdp.len(),
            Frame::Latest(Latest::ToAll(items) | Latest::ToOne(items)) => items.len(),
            _ => 0,
        };
        for end in 0..bytes.len() - open {
            let error = Frame::decode(&bytes[..end]).unwrap_err();
            assert_eq!(error, FrameError::Truncated, "{frame:?} cut at {end}");
        }
        if open == 0 && !matches!(frame, Frame::Direct(_) | Frame::Extra(_)) {
            let mut long = bytes.clone();
            long.push(0);
            assert_eq!(Frame::decode(&long), Err(FrameError::Trailing));
        }
        let mut flagged = bytes;
        flagged[1] |= 0x80;
        assert_eq!(
            Frame::decode(&flagged).as_ref(),
            Ok(&frame),
            "unknown flags"
        );
    }
}

#[test]
fn unknown_types_are_skipped_or_close() {
    assert_eq!(Frame::decode(&[0x7f, 0, 1, 2]), Ok(Frame::Unknown(0x7f)));
    assert_eq!(Frame::decode(&[0x80, 0]), Err(FrameError::Unknown));
    assert_eq!(Frame::decode(&[]), Err(FrameError::Truncated));
}

#[test]
fn lists_and_bodies_have_limits() {
    let gossip = |envelope: usize| {
        Frame::from(Gossip {
            way: Way::default(),
            envelope: vec![0; envelope].into(),
        })
    };
    let frames = |more: usize| {
        [
            Positions {
                list: vec![position(1, Wish::Open, 0); Positions::MAX + more],
                ..Positions::default()
            }
            .into(),
            Goodbye {
                reason: GoodbyeReason::Other(9),
                peers: vec![ALICE; MAX_PEERS + more],
            }
            .into(),
            ChunkRequest {
                message: ID,
                indices: vec![1; MAX_INDICES + more],
            }
            .into(),
            gossip(MAX_BODY + more),
            Chunk {
                message: ID,
                index: 0,
                data: vec![0; CHUNK + more].into(),
            }
            .into(),
            Route {
                hops: 0,
                hop_limit: 0,
                flood: false,
                sealed: sealed(&vec![0; MAX_BODY + more]),
            }
            .into(),
        ]
    };
    for frame in frames(0) {
        assert!(Frame::decode(&encode(&frame)).is_ok(), "at its limit");
    }
    for frame in frames(1) {
        assert_eq!(Frame::decode(&encode(&frame)), Err(FrameError::TooLong));
    }
}

/// The largest frame of each kind, or one with longer lists and byte strings.
fn largest(more: usize) -> Vec<Frame> {
    let peers = vec![BOB; MAX_PEERS + more];
    let bytes = |length| vec![0; length + more].into();
    let (hops, hop_limit, token, links) = (u8::MAX, u8::MAX, u64::MAX, u32::MAX);
    vec![
        Auth {
            proof: Proof {
                signature: [4; 64],
                mac: [5; 32],
            },
        }
        .into(),
        Goodbye {
            reason: GoodbyeReason::Other(u8::MAX),
            peers: peers.clone(),
        }
        .into(),
        Neighbor {
            epoch: u64::MAX,
            links,
            max_links: u32::MAX,
        }
        .into(),
        LinkRequest {
            id: ID,
            from: ALICE,
            hops,
            purpose: Purpose::Merge,
            missing: u32::MAX,
            target: WalkTarget::Along(ID),
        }
        .into(),
        Signal {
            id: ID,
            kind: SignalKind::Offer,
            from: ALICE,
            to: BOB,
            sdp: bytes(MAX_SDP),
        }
        .into(),
        Split { id: ID, peer: BOB }.into(),
        Shuffle {
            id: ID,
            from: ALICE,
            hops,
            peers: peers.clone(),
        }
        .into(),
        ShuffleReply { id: ID, peers }.into(),
        Flip {
            id: ID,
            step: FlipStep::Propose,
            peer: BOB,
        }
        .into(),
        Gossip {
            way: Way {
                hops,
                cost: u32::MAX,
                born_ms: u64::MAX,
                is_fetched: true,
            },
            envelope: bytes(MAX_BODY),
        }
        .into(),
        Positions {
            list: vec![
                Position {
                    have: u64::MAX,
                    cost: u32::MAX,
                    ..position(0, Wish::Stop, u64::MAX)
                };
                Positions::MAX + more
            ],
            complete_ms: Some(u64::MAX),
            asks: true,
            answers: Some(u64::MAX),
        }
        .into(),
        Want {
            log: LOG,
            after: u64::MAX,
            through: u64::MAX,
            since_ms: u64::MAX,
        }
        .into(),
        NoChunks { message: ID }.into(),
        ChunkRequest {
            message: ID,
            indices: vec![u32::MAX; MAX_INDICES + more],
        }
        .into(),
        Chunk {
            message: ID,
            index: u32::MAX,
            data: bytes(CHUNK),
        }
        .into(),
        Route {
            hops,
            hop_limit,
            flood: false,
            sealed: sealed(&vec![0; MAX_BODY + more]),
        }
        .into(),
        Ack {
            id: ID,
            from: ALICE,
            to: BOB,
            hops,
            hop_limit,
            proof: [6; 16],
        }
        .into(),
        RouteError { id: ID, from: BOB }.into(),
        Who {
            id: ID,
            to: BOB,
            hops,
            hop_limit,
        }
        .into(),
        Keys {
            id: ID,
            keys: PublicKeys::new([7; 64]),
            hops,
        }
        .into(),
        Beacons {
            beacons: vec![(u64::MAX, ID); MAX_BEACONS + more],
        }
        .into(),
        Ping {
            token,
            links,
            lateness_ms: u32::MAX,
            time_ms: token,
        }
        .into(),
        Pong {
            token,
            links,
            lateness_ms: u32::MAX,
            time_ms: token,
        }
        .into(),
    ]
}

#[test]
fn max_len_is_the_length_of_the_largest_frame() {
    let (frames, longer) = (largest(0), largest(1));
    for kind in 0..=u8::MAX {
        let there = frames.iter().any(|frame| frame.kind() == kind)
            || named().iter().any(|(_, frame)| frame.kind() == kind);
        assert_eq!(Frame::max_len(kind).is_some(), there, "{kind:#04x}");
    }
    for (frame, longer) in frames.iter().zip(&longer) {
        let kind = frame.kind();
        let mut bytes = encode(frame);
        assert_eq!(Some(bytes.len()), Frame::max_len(kind), "{kind:#04x}");
        assert_eq!(Frame::decode(&bytes).as_ref(), Ok(frame), "{kind:#04x}");
        bytes.push(0);
        let error = Frame::decode(&bytes).unwrap_err();
        assert!(
            matches!(error, FrameError::Trailing | FrameError::TooLong),
            "{kind:#04x} with a byte more: {error}"
        );
        if longer != frame {
            let error = Frame::decode(&encode(longer));
            assert_eq!(error, Err(FrameError::TooLong), "{kind:#04x}");
        }
    }
}

/// These bytes change only with the protocol's version, so another implementation can rely on them.
#[test]
fn golden_vectors() {
    let vectors: Vec<(String, String)> =
        serde_json::from_str(include_str!("../../../vectors/frames.json")).unwrap();
    let names = [
        ("auth", 0),
        ("goodbye", 1),
        ("neighbor", 2),
        ("need", 3),
        ("need_to", 15),
        ("need_along", 16),
        ("signal", 4),
        ("split", 5),
        ("shuffle", 6),
        ("shuffle_reply", 7),
        ("flip", 8),
        ("positions", 9),
        ("positions_first", 10),
        ("positions_flags", 11),
        ("want", 12),
        ("no_chunks", 13),
        ("beacons", 14),
        ("gossip", 17),
        ("chunk_request", 18),
        ("chunk", 19),
        ("route", 20),
        ("ack", 21),
        ("route_error", 22),
        ("who", 23),
        ("keys", 24),
        ("ping", 25),
        ("pong", 26),
        ("gossip_fetched", 27),
    ];
    let frames = all();
    assert_eq!(names.len(), frames.len(), "every frame has a vector");
    let made = names
        .into_iter()
        .map(|(name, at)| (name, frames[at].clone()))
        .chain(named());
    let made = made.map(|(name, frame)| (name.to_owned(), hex::encode(encode(&frame))));
    assert_eq!(vectors, made.collect::<Vec<_>>());
}

proptest! {
    #[test]
    fn a_frame_has_one_form(
        at in 0..named().len(),
        rest in proptest::collection::vec(any::<u8>(), 1..40),
    ) {
        let bytes = [&[named()[at].1.kind()], &rest[..]].concat();
        if let Ok(frame) = Frame::decode(&bytes) {
            let mut again = encode(&frame);
            // Unknown flags are not kept.
            again[1] = bytes[1];
            prop_assert_eq!(again, bytes);
        }
    }

    #[test]
    fn arbitrary_bytes_do_no_harm(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        if let Ok(frame) = Frame::decode(&bytes)
            && !matches!(frame, Frame::Unknown(_))
        {
            let mut again = encode(&frame);
            // Unknown flags are not kept.
            again[1] = bytes[1];
            prop_assert_eq!(again, bytes, "one frame has one form");
        }
    }
}
