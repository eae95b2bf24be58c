//! Any bytes are writes to a state or are refused, never a panic. Writes are written as they were
//! read.

#![no_main]

use easypeers_proto::wire::state::Write;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(writes) = Write::decode_all(bytes) {
        let again = Write::encode_all(&writes);
        // A list without lineages is written in the first format, whichever it came in.
        assert!(again == bytes || again[0] < bytes[0]);
        assert_eq!(Write::decode_all(&again), Ok(writes));
    }
});
