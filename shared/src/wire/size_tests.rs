//! How much room signed messages and records take in frames.

use std::sync::Arc;

use super::frame::{Frame, Gossip, MAX_RECORDS, Members, Way};
use super::stream::write_extended;
use crate::crypto::Identity;
use crate::crypto::envelope::tests::draft;
use crate::crypto::pass::MAX_USER;
use crate::crypto::pass::tests::{pass_with, room, user_of_size};
use crate::crypto::record::{Claims, MAX_NAME, MAX_PROFILE, Record};

/// A 12-byte text must take at most 300 bytes on the stream, headers included.
#[test]
fn a_short_text_is_cheap() {
    let identity = Identity::from_seed(&[1; 32]);
    let envelope = draft(b"hello, world").sign(&identity);
    let mut frame = Vec::new();
    Frame::from(Gossip {
        way: Way {
            hops: 3,
            cost: 12,
            born_ms: 1_800_000_000_000,
            is_fetched: false,
        },
        envelope: envelope.into(),
    })
    .encode(&mut frame);
    let mut stream = Vec::new();
    write_extended(1, &frame, &mut stream).unwrap();
    println!("{} bytes", stream.len());
    assert!(stream.len() <= 300);
}

#[test]
fn a_frame_holds_half_as_many_of_the_largest_records_with_passes() {
    let pass = pass_with("user", user_of_size(MAX_USER)).unwrap();
    let (name, profile) = ("n".repeat(MAX_NAME), "1".repeat(MAX_PROFILE));
    let (identity, about) = (Identity::from_seed(&[2; 32]), Some((&*name, &*profile)));
    let claims = Claims {
        proof: Some([0; 64]),
        pass: Some(pass),
        ..Claims::new(u64::MAX, about)
    };
    let record = Arc::new(Record::sign(&identity, &room(), claims));
    let frame = Frame::from(Members {
        records: vec![record; MAX_RECORDS / 2],
        ..Members::default()
    });
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    assert!(bytes.len() <= Frame::LONGEST);
    assert_eq!(Frame::decode(&bytes), Ok(frame));
}
