//! Any bytes behind the kind of LATEST are a datagram or are refused, never a panic. A datagram is
//! small, has only messages with a key, and is written as it was read.

#![no_main]

use easypeers_proto::wire::frame::{Frame, Latest};
use easypeers_proto::wire::item::{Item, ItemKind};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let bytes = [&[Latest::KIND], bytes].concat();
    let Ok(frame) = Frame::decode(&bytes) else {
        return;
    };
    assert!(Some(bytes.len()) <= Frame::max_len(Latest::KIND));
    if let Frame::Latest(Latest::ToAll(items) | Latest::ToOne(items)) = &frame {
        for item in Item::decode_all(items) {
            assert!(item.is_ok_and(|item| item.kind == ItemKind::Message && item.id != 0));
        }
    }
    let mut written = Vec::new();
    frame.encode(&mut written);
    // Unknown flags are not kept.
    assert_eq!(written[2..], bytes[2..]);
});
