//! Any bytes are a frame or refused, never a panic. A frame is no longer than the largest of its
//! kind, and written anew it decodes the same. So do the items in a DIRECT, and the messages of
//! files. A name that is allowed stays in its folder.

#![no_main]

use libfuzzer_sys::fuzz_target;
use easypeers_proto::wire::file::{FileMessage, name_fault};
use easypeers_proto::wire::frame::{Frame};
use easypeers_proto::wire::item::Item;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(Some(message)) = FileMessage::decode(bytes) {
        assert!(bytes.starts_with(&message.encode()));
        if let FileMessage::Offer(_, name, _) = message
            && name_fault(name).is_none()
        {
            let mut parts = std::path::Path::new(name).components();
            assert!(parts.all(|part| matches!(part, std::path::Component::Normal(_))));
        }
    }
    let Ok(frame) = Frame::decode(bytes) else {
        return;
    };
    if matches!(frame, Frame::Unknown(_)) {
        return;
    }
    if let Frame::Direct(direct) = &frame {
        for item in Item::decode_all(&direct.data).flatten() {
            assert!(Item::decode_all(&item.encode()).eq([Ok(item)]));
        }
    }
    assert!(Frame::max_len(frame.kind()).is_some_and(|most| bytes.len() <= most));
    let mut written = Vec::new();
    frame.encode(&mut written);
    assert_eq!(Frame::decode(&written), Ok(frame));
});
