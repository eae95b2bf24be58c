//! Removals, members queries and user tokens, as the tracker reads them. No text causes a panic,
//! and a removal that is accepted can be put into a message as it is.

#![no_main]

use data_encoding::BASE64URL_NOPAD;
use libfuzzer_sys::fuzz_target;
use tracker::fuzzing::{members_query, removal, user_token};

fuzz_target!(|text: &str| {
    // The input is also tried as the claims, because mutations of base64 seldom give JSON.
    let claims = BASE64URL_NOPAD.encode(text.as_bytes());
    for jwt in [text, &format!("eyJhbGciOiJFZERTQSJ9.{claims}.AA")] {
        if let Some((user, ..)) = removal(jwt) {
            assert!(!user.is_empty() && jwt.len() <= 1400 && !jwt.contains(' '));
            let quoted = serde_json::to_string(jwt).expect("JSON");
            assert_eq!(quoted, format!("\"{jwt}\""));
        }
        members_query(jwt);
        assert!(user_token(jwt).is_none_or(|(user, ..)| !user.is_empty()));
    }
});
