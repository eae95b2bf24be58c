//! RFC 7692: permessage-deflate, by its sections.

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress};
use proptest::collection::vec;
use proptest::prelude::*;
use tracker::ws::deflate::{Deflate, with_frame};
use tracker::ws::{CloseReason, Data, ProtocolError};

use super::support::*;

/// On the first frame of a compressed message.
const RSV1: u8 = 0x40;

/// "Hello", as section 7.2.3.1 has it.
const HELLO: [u8; 7] = [0xf2, 0x48, 0xcd, 0xc9, 0xc9, 0x07, 0x00];

fn agreed() -> Run {
    Run::new(MAX_MESSAGE_BYTES).deflate()
}

fn inflates(name: &str, payload: &[u8], text: &str) {
    let whole = [frame(FIN | RSV1 | TEXT, payload)];
    check_with(name, agreed, &whole, &open().text(text));
    // Cut into frames anywhere (section 6.1).
    for at in 0..=payload.len() {
        let frames = [
            frame(RSV1 | TEXT, &payload[..at]),
            frame(FIN | CONTINUE, &payload[at..]),
        ];
        check_with(name, agreed, &frames, &open().text(text));
    }
}

fn fails(name: &str, new: impl Fn() -> Run, frames: &[Frame], error: ProtocolError, code: u16) {
    check_with(name, new, frames, &open().refused(error, code));
}

fn answer(offers: &[&str]) -> Option<String> {
    let agreed = Deflate::negotiate(offers.iter().copied(), 0);
    agreed.map(|(_, answer)| answer)
}

#[test]
fn s5_1_the_first_offer_that_can_be_met_is_accepted() {
    const PLAIN: &str =
        "permessage-deflate; server_no_context_takeover; client_no_context_takeover";
    let with_window = |bits: u8| format!("{PLAIN}; server_max_window_bits={bits}");
    for (offers, expected) in [
        (&["permessage-deflate"][..], PLAIN.to_owned()),
        // Chromium and Firefox.
        (
            &["permessage-deflate; client_max_window_bits"],
            PLAIN.to_owned(),
        ),
        // Safari.
        (
            &["x-webkit-deflate-frame, permessage-deflate"],
            PLAIN.to_owned(),
        ),
        (
            &["permessage-deflate;client_max_window_bits=8 ;  server_max_window_bits = 10"],
            with_window(10),
        ),
        (
            &["permessage-deflate; server_max_window_bits=\"15\""],
            with_window(15),
        ),
        (
            &[
                "permessage-deflate; unknown, permessage-deflate; server_max_window_bits=9, permessage-deflate",
            ],
            with_window(9),
        ),
        (
            &["mux", "permessage-deflate; server_no_context_takeover"],
            PLAIN.to_owned(),
        ),
    ] {
        assert_eq!(answer(offers), Some(expected), "{offers:?}");
    }
}

/// Section 7.1: such an offer must be declined. The connection goes on without the extension.
#[test]
fn s7_1_odd_offers_are_declined() {
    for parameters in [
        "unknown",
        "unknown=1",
        "",
        "=",
        "server_no_context_takeover=true",
        "client_no_context_takeover=1",
        "client_no_context_takeover; client_no_context_takeover",
        "server_max_window_bits",
        "server_max_window_bits=",
        "server_max_window_bits=7",
        "server_max_window_bits=16",
        "server_max_window_bits=08",
        "server_max_window_bits=+9",
        "server_max_window_bits=9; server_max_window_bits=9",
        "server_max_window_bits=\"9",
        "client_max_window_bits=0",
        "client_max_window_bits=300",
    ] {
        let offer = format!("permessage-deflate; {parameters}");
        assert_eq!(answer(&[&offer]), None, "{offer}");
    }
    for offer in [
        "",
        ",",
        ";",
        "permessage-deflate-2",
        "Permessage-Deflate",
        "deflate",
    ] {
        assert_eq!(answer(&[offer]), None, "{offer}");
    }
}

/// Section 7.1.2.1: the client keeps no more than it said.
#[test]
fn s7_1_2_1_only_what_fits_into_the_clients_window_is_compressed() {
    let (deflate, _) =
        Deflate::negotiate(["permessage-deflate; server_max_window_bits=10"], 100).unwrap();
    let wanted = [99, 100, 1024, 1025].map(|length| deflate.wants(length));
    assert_eq!(wanted, [false, true, true, false]);
    let (deflate, _) = Deflate::negotiate(["permessage-deflate"], 100).unwrap();
    assert!(deflate.wants(1 << 20));
}

#[test]
fn s6_the_bit_is_for_the_first_frame_of_a_message() {
    let reserved = ProtocolError::ReservedBits;
    for first in [TEXT, BINARY] {
        let frames = [raw([FIN | RSV1 | first])];
        refused("not agreed", &frames, reserved, 1002);
    }
    for first in [PING, PONG, CLOSE] {
        let frames = [frame(RSV1 | first, "")];
        fails("control frame", agreed, &frames, reserved, 1002);
    }
    let frames = [
        frame(RSV1 | TEXT, &HELLO[..3]),
        frame(FIN | RSV1 | CONTINUE, &HELLO[3..]),
    ];
    fails("continuation", agreed, &frames, reserved, 1002);
    for bit in [0x10, 0x20] {
        let frames = [frame(FIN | RSV1 | bit | TEXT, HELLO)];
        fails("another bit", agreed, &frames, reserved, 1002);
    }
}

#[test]
fn s6_messages_may_come_either_way() {
    let frames = [
        frame(FIN | TEXT, "plain"),
        frame(FIN | RSV1 | TEXT, HELLO),
        frame(TEXT, "pl"),
        frame(FIN | CONTINUE, "ain"),
        frame(RSV1 | BINARY, &HELLO[..1]),
        frame(PING, "?"),
        frame(FIN | CONTINUE, &HELLO[1..]),
    ];
    let expected = open().text("plain").text("Hello").text("plain");
    let expected = expected.out(b"\x8a\x01?").binary(b"Hello");
    check_with("mixed", agreed, &frames, &expected);
}

#[test]
fn s7_2_3_examples() {
    inflates("7.2.3.1, one block", &HELLO, "Hello");
    let stored = [
        0x00, 0x05, 0x00, 0xfa, 0xff, b'H', b'e', b'l', b'l', b'o', 0x00,
    ];
    inflates("7.2.3.3, no compression", &stored, "Hello");
    let last = [0xf3, 0x48, 0xcd, 0xc9, 0xc9, 0x07, 0x00, 0x00];
    inflates("7.2.3.4, BFINAL is 1", &last, "Hello");
    let two = [
        0xf2, 0x48, 0x05, 0x00, 0x00, 0x00, 0xff, 0xff, 0xca, 0xc9, 0xc9, 0x07, 0x00,
    ];
    inflates("7.2.3.5, two blocks", &two, "Hello");
    inflates("7.2.3.6, nothing", &[0x00], "");
    let twice = [&last[..7], &last].concat();
    inflates("two streams", &twice, "HelloHello");
}

/// Section 7.2.3.2: this refers to the message before, which neither side keeps.
#[test]
fn s7_2_3_2_no_window_is_kept() {
    let shared = frame(FIN | RSV1 | TEXT, [0xf2, 0x00, 0x11, 0x00, 0x00]);
    let frames = [frame(FIN | RSV1 | TEXT, HELLO), shared];
    let expected = open()
        .text("Hello")
        .refused(ProtocolError::InvalidDeflate, 1007);
    check_with("shared window", agreed, &frames, &expected);
}

#[test]
fn s7_2_2_what_is_no_deflate_is_refused() {
    let invalid = ProtocolError::InvalidDeflate;
    for payload in [&b"Hello"[..], &[0x07], &[0xff; 20]] {
        let frames = [frame(FIN | RSV1 | TEXT, payload)];
        fails("garbage", agreed, &frames, invalid, 1007);
    }
    // An empty stream of two bytes, over and over.
    let frames = [frame(FIN | RSV1 | BINARY, [0x03, 0x00].repeat(1000))];
    fails("streams without end", agreed, &frames, invalid, 1007);
    let euro = [0x00, 0x02, 0x00, 0xfd, 0xff, 0xe2, 0x82, 0x00];
    let frames = [frame(FIN | RSV1 | TEXT, euro)];
    let utf8 = ProtocolError::InvalidUtf8;
    fails("half a character", agreed, &frames, utf8, 1007);
}

/// The limit holds for what a message becomes.
#[test]
fn s8_a_message_is_as_big_as_it_is_inflated() {
    let zeros = |length: usize| {
        with_frame(Data::Binary, &vec![0; length], |frame| {
            let (frame, length) = frame.unwrap();
            frame[frame.len() - length..].to_vec()
        })
    };
    let small = || Run::new(10_000).deflate();
    let frames = [frame(FIN | RSV1 | BINARY, zeros(10_000))];
    check_with("just fits", small, &frames, &open().binary(&[0; 10_000]));
    for length in [10_001, 1_000_000] {
        let frames = [frame(FIN | RSV1 | BINARY, zeros(length))];
        fails(
            "too big",
            small,
            &frames,
            ProtocolError::MessageTooBig,
            1009,
        );
    }
}

#[test]
fn nothing_is_inflated_after_our_close() {
    let mut run = agreed();
    run.close(tracker::ws::CloseCode::Normal, "");
    let frames = [frame(FIN | RSV1 | TEXT, [0xff; 20]), frame(CLOSE, "")];
    run.feed(&encode(&frames, &mut Keys::new(1)));
    assert!(run.outcome.messages.is_empty());
    let answered = tracker::ws::Status::Closed(CloseReason::Answered);
    assert_eq!(run.outcome.status, answered);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// How a compressed message is cut changes nothing, whether it is DEFLATE or not.
    #[test]
    fn any_payload(payload in vec(any::<u8>(), 0..300), at in 0..300_usize, seed: u32) {
        let at = at.min(payload.len());
        let outcome = |frames: &[Frame], size: usize| {
            let mut run = Run::new(1000).deflate();
            encode(frames, &mut Keys::new(seed)).chunks(size).for_each(|piece| run.feed(piece));
            run.outcome
        };
        let whole = outcome(&[frame(FIN | RSV1 | BINARY, &payload)], usize::MAX);
        let parts = [
            frame(RSV1 | BINARY, &payload[..at]),
            frame(FIN | CONTINUE, &payload[at..]),
        ];
        prop_assert_eq!(&whole, &outcome(&parts, usize::MAX));
        prop_assert_eq!(&whole, &outcome(&parts, 7));
    }

    /// Another deflater's messages come out, and another inflater reads ours.
    #[test]
    fn others_are_understood_and_understand(text in "[a-f0-9:. é]{0,3000}", level in 0..=9_u32) {
        let mut theirs = Vec::with_capacity(2 * text.len() + 100);
        let mut stream = Compress::new(Compression::new(level), false);
        let flush = FlushCompress::Sync;
        stream.compress_vec(text.as_bytes(), &mut theirs, flush).unwrap();
        theirs.truncate(theirs.len() - 4);
        let mut run = agreed();
        let frames = [frame(FIN | RSV1 | TEXT, theirs)];
        run.feed(&encode(&frames, &mut Keys::new(level)));
        prop_assert_eq!(run.outcome, open().text(&text));

        let ours = with_frame(Data::Text, text.as_bytes(), |frame| {
            frame.map(|(frame, length)| frame[frame.len() - length..].to_vec())
        });
        if let Some(mut ours) = ours {
            prop_assert!(ours.len() < text.len());
            ours.extend([0, 0, 0xff, 0xff]);
            let mut plain = Vec::with_capacity(text.len() + 100);
            let mut stream = Decompress::new(false);
            stream.decompress_vec(&ours, &mut plain, FlushDecompress::Sync).unwrap();
            prop_assert_eq!(plain, text.into_bytes());
        }
    }
}
