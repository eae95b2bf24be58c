//! Splits, caps and memory of the decoder.

use super::*;
use crate::{InfoHash, PeerId};
use proptest::prelude::*;

/// Feeds the pieces to the decoder for members. Returns all events, and the error if there was one.
fn decode<'a>(
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Event<'a>>, Option<StreamError>, Decoder) {
    feed(Decoder::new(), pieces)
}

/// Feeds the pieces to the decoder for peers of Easypeers 1.
fn decode_v1<'a>(
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Event<'a>>, Option<StreamError>, Decoder) {
    feed(Decoder::with_v1(), pieces)
}

fn feed<'a>(
    mut decoder: Decoder,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Event<'a>>, Option<StreamError>, Decoder) {
    let mut events = Vec::new();
    let mut fed = 0;
    for mut piece in pieces {
        fed += piece.len();
        loop {
            match decoder.next(&mut piece) {
                Ok(Some(event)) => events.push(event),
                Ok(None) => break,
                Err(error) => {
                    assert_eq!(decoder.next(&mut piece), Err(error));
                    return (events, Some(error), decoder);
                }
            }
        }
        assert!(piece.is_empty());
        assert!(decoder.heap_bytes() <= (2 * fed).min(MAX_V1_MESSAGE as usize));
    }
    (events, None, decoder)
}

fn handshake() -> Handshake {
    Handshake::new(InfoHash::new([3; 20]), PeerId::new([4; 20]))
}

/// A stream with everything in it, and its events.
fn sample() -> (Vec<u8>, Vec<Event<'static>>) {
    let extended = |id, payload: &[u8]| Event::Extended {
        id,
        payload: Cow::Owned(payload.to_vec()),
    };
    let mut out = handshake().encode().to_vec();
    write_extended(0, b"d1:md12:sw_easypeersi7eee", &mut out).unwrap();
    write_keep_alive(&mut out);
    // Bitfield, have all, an unknown type.
    out.extend_from_slice(&[0, 0, 0, 3, 5, 0xff, 0xff, 0, 0, 0, 1, 14, 0, 0, 0, 2, 99, 0]);
    write_extended(7, b"", &mut out).unwrap();
    write_extended(7, b"5:hello", &mut out).unwrap();
    write_keep_alive(&mut out);
    let events = vec![
        Event::Handshake(handshake()),
        extended(0, b"d1:md12:sw_easypeersi7eee"),
        Event::KeepAlive,
        Event::Other { kind: 5 },
        Event::Other { kind: 14 },
        Event::Other { kind: 99 },
        extended(7, b""),
        extended(7, b"5:hello"),
        Event::KeepAlive,
    ];
    (out, events)
}

#[test]
fn a_stream_in_two_pieces_or_in_single_bytes_gives_the_same_events() {
    let (bytes, events) = sample();
    for cut in 0..=bytes.len() {
        let (a, b) = bytes.split_at(cut);
        let (got, error, decoder) = decode_v1([a, b]);
        assert_eq!((got, error), (events.clone(), None), "cut at {cut}");
        assert_eq!(decoder.heap_bytes(), 0);
    }
    let (got, error, _) = decode_v1(bytes.chunks(1));
    assert_eq!((got, error), (events, None));
}

#[test]
fn a_payload_in_one_piece_is_borrowed() {
    let (bytes, _) = sample();
    let (events, _, _) = decode_v1([&bytes[..]]);
    let owned = |event: &&Event<'_>| matches!(event, Event::Extended { payload, .. } if matches!(payload, Cow::Owned(_)));
    assert_eq!(events.iter().filter(owned).count(), 0);
}

/// The largest GOSSIP is about 65 KiB, so this is as much as a neighbour can make us keep.
#[test]
fn a_frame_longer_than_its_kind_allows_is_refused_at_its_first_byte() {
    for kind in 0..=u8::MAX {
        let longest = Frame::max_len(kind).unwrap_or(Frame::LONGEST) as u32;
        for (length, refused) in [(longest, false), (longest + 1, true)] {
            let mut bytes = (length + 2).to_be_bytes().to_vec();
            bytes.extend_from_slice(&[EXTENDED, FRAME_ID, kind]);
            let (_, error, decoder) = decode([&bytes[..]]);
            assert_eq!(error.is_some(), refused, "{kind:#04x} with {length} bytes");
            assert_eq!(decoder.heap_bytes(), usize::from(!refused));
        }
    }
    const { assert!(Frame::LONGEST < 70_000) };
}

#[test]
fn only_peers_of_easypeers_1_may_send_long_messages() {
    let mut message = Vec::new();
    write_extended(3, &[b'x'; 80 << 10], &mut message).unwrap();
    let too_long = StreamError::TooLong((80 << 10) + 2);
    assert_eq!(decode([&message[..]]).1, Some(too_long));
    let bytes = [&handshake().encode()[..], &message].concat();
    let (events, error, _) = decode_v1([&bytes[..]]);
    assert_eq!((events.len(), error), (2, None));
}

#[test]
fn a_length_alone_allocates_nothing_and_too_long_is_an_error() {
    let mut bytes = MAX_MESSAGE.to_be_bytes().to_vec();
    bytes.extend_from_slice(&[EXTENDED, 7, 42]);
    let (events, error, mut decoder) = decode([&bytes[..]]);
    assert_eq!((events.len(), error), (0, None));
    assert_eq!(decoder.heap_bytes(), 1);
    let rest = vec![0; MAX_MESSAGE as usize - 3];
    let mut most = 0;
    for mut piece in rest.chunks(1000) {
        if let Some(Event::Extended { payload, .. }) = decoder.next(&mut piece).unwrap() {
            assert_eq!(payload.len(), MAX_MESSAGE as usize - 2);
            most = MAX_MESSAGE;
        }
        assert!(decoder.heap_bytes() <= MAX_MESSAGE as usize - 2);
    }
    assert_eq!((most, decoder.heap_bytes()), (MAX_MESSAGE, 0));

    let too_long = (MAX_MESSAGE + 1).to_be_bytes();
    let (_, error, _) = decode([&too_long[..]]);
    assert_eq!(error, Some(StreamError::TooLong(MAX_MESSAGE + 1)));
    let payload = vec![0; MAX_V1_MESSAGE as usize - 1];
    let mut out = Vec::new();
    assert!(write_extended(1, &payload, &mut out).is_err() && out.is_empty());
    assert!(write_extended(1, &payload[1..], &mut out).is_ok());
}

#[test]
fn another_protocol_is_known_by_its_first_wrong_byte() {
    let (_, error, _) = decode_v1([&b"GET / HTTP"[..]]);
    let length = HandshakeError::ProtocolLength(b'G');
    assert_eq!(error, Some(StreamError::Handshake(length)));
    let (_, error, _) = decode_v1([&b"\x13Bitcoin"[..]]);
    let name = HandshakeError::ProtocolName;
    assert_eq!(error, Some(StreamError::Handshake(name)));
    assert_eq!(
        decode([&[0, 0, 0, 1, 20][..]]).1,
        Some(StreamError::NoExtensionId)
    );
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_split_changes_the_events(cuts in prop::collection::vec(0usize..200, 0..30)) {
        let (bytes, events) = sample();
        let mut rest = &bytes[..];
        let mut pieces = Vec::new();
        for cut in cuts {
            let (piece, after) = rest.split_at(cut.min(rest.len()));
            pieces.push(piece);
            rest = after;
        }
        pieces.push(rest);
        let (got, error, _) = decode_v1(pieces);
        prop_assert_eq!((got, error), (events, None));
    }

    #[test]
    fn any_bytes_are_decoded_without_panic(
        bytes: Vec<u8>,
        start in 0usize..3,
        piece in 1usize..50,
    ) {
        let mut stream = handshake().encode()[..[0, 40, 68][start]].to_vec();
        // Lengths that are likely to be short.
        for (index, byte) in bytes.iter().enumerate() {
            stream.push(if index % 7 < 3 { 0 } else { *byte });
        }
        for decoder in [Decoder::new, Decoder::with_v1] {
            let (whole, error, _) = feed(decoder(), [&stream[..]]);
            let (cut, cut_error, _) = feed(decoder(), stream.chunks(piece));
            prop_assert_eq!((whole, error), (cut, cut_error));
        }
    }
}
