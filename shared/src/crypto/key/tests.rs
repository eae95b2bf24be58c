use std::sync::Arc;

use proptest::prelude::*;
use serde_json::Value;

use super::*;
use crate::crypto::Identity;
use crate::crypto::kept::{DocumentKeys, Kind};
use crate::crypto::record::{Claims, Record};
use crate::store::{Action, Request};
use crate::varint::Reader;

fn keys(seed: u8) -> [Arc<Key>; 2] {
    let edit: Key = Key::edit_text(&[seed; 32]).parse().unwrap();
    let view = edit.view_text().parse().unwrap();
    [edit, view].map(Arc::new)
}

/// An independent implementation in Python made them from the description.
#[test]
fn golden_vectors() {
    let all: Value = include_str!("../../../vectors/keys.json").parse().unwrap();
    let text = |name: &str| all[name].as_str().unwrap();
    let bytes = |name: &str| hex::decode(text(name)).unwrap();
    let [edit, view] = keys(1);
    assert_eq!(bytes("seed"), [1; 32]);
    assert_eq!(Key::edit_text(&[1; 32]), text("edit_key"));
    let topic = InfoHash::of_topic(text("topic"));
    let identity = Identity::from_seed(&bytes("identity_seed").try_into().unwrap());
    let proof = edit.prove(&topic, identity.public());
    assert_eq!(proof.unwrap()[..], bytes("proof"));
    let record = Record::sign(
        &identity,
        &topic,
        Claims {
            proof,
            ..Claims::new(7, Some(("Ann", "{}")))
        },
    );
    let mut written = Vec::new();
    record.write(&mut written);
    assert_eq!(written, bytes("member_record"));
    assert_eq!(Record::read(&mut Reader::new(&written)), Ok(record.clone()));

    let document = |key| DocumentKeys::with_key(text("topic"), key, Kind::State, text("name"));
    for key in [&edit, &view] {
        assert_eq!(key.view_text(), text("view_key"));
        assert_eq!(key.topic_key(&topic).as_bytes()[..], bytes("topic_key"));
        assert_eq!(key.room(&topic)[..], bytes("room"));
        assert!(record.verify_writer(&topic, key));
        assert_eq!(document(key).name[..], bytes("stored_name"));
        assert_eq!(document(key).access[..], bytes("access"));
        assert_eq!(document(key).open(&bytes("record")), Some(bytes("content")));
    }
    let nonce = bytes("nonce").try_into().unwrap();
    let record = &document(&edit).seal(&bytes("content"), nonce);
    assert_eq!(*record, bytes("record"));
    for (name, action) in [
        ("append", Action::Append { record }),
        ("load", Action::Load { after: [0; 16] }),
    ] {
        let body = document(&edit).request(topic, action);
        assert_eq!(body, bytes(name));
        let read = Request::decode(&body).unwrap();
        assert_eq!((read.action, read.encode()), (action, body.clone()));
    }
}

#[test]
fn a_text_that_is_no_whole_key_says_what_is_wrong() {
    let error = |text: &str| text.parse::<Key>().unwrap_err();
    for text in [Key::edit_text(&[1; 32]), keys(1)[0].view_text()] {
        let spaced: Key = format!(" \t{text}\r\n").parse().unwrap();
        assert_eq!(spaced.can_write(), text.starts_with(EDIT));
        for end in 4..text.len() {
            assert_eq!(error(&text[..end]), KeyError::Damaged, "{end}");
        }
        for at in EDIT.len()..text.len() {
            let mut changed = text.clone();
            changed.replace_range(at..=at, if &text[at..=at] == "0" { "1" } else { "0" });
            assert_eq!(error(&changed), KeyError::Damaged, "{at}");
        }
        assert_eq!(error(&format!("{text}00")), KeyError::Damaged);
        assert_eq!(error(&text.replacen("1-", "2-", 1)), KeyError::Version);
        assert_eq!(error(&text.replacen("1-", "12-", 1)), KeyError::Version);
    }
    let promoted = keys(1)[0].view_text().replace(VIEW, EDIT);
    assert_eq!(error(&promoted), KeyError::Damaged);
    assert_eq!(["", "secret", "editor"].map(error), [KeyError::Foreign; 3]);
}

#[test]
fn a_proof_counts_for_one_member_one_topic_and_one_key() {
    let ([edit, view], [other, _]) = (keys(1), keys(2));
    let [ann, bob] = [1, 2].map(|seed| Identity::from_seed(&[seed; 32]));
    let [topic, elsewhere] = ["topic", "elsewhere"].map(InfoHash::of_topic);
    let record = |identity, proof| {
        Record::sign(
            identity,
            &topic,
            Claims {
                proof,
                ..Claims::new(1, None)
            },
        )
    };
    let proof = edit.prove(&topic, ann.public());
    assert!(record(&ann, proof).verify_writer(&topic, &view));
    // Without the key, nobody can check the proof.
    assert!(!record(&ann, proof).verify(&topic));
    for wrong in [
        record(&bob, proof),
        record(&ann, edit.prove(&elsewhere, ann.public())),
        record(&ann, other.prove(&topic, ann.public())),
        record(&ann, view.prove(&topic, ann.public())),
    ] {
        assert!(!wrong.verify_writer(&topic, &view));
    }
}

#[test]
fn a_record_opens_only_if_a_writer_signed_it_for_this_document() {
    let [edit, view] = keys(1);
    let document = |key, name| DocumentKeys::with_key("topic", key, Kind::Yjs, name);
    let signed = document(&edit, "a").seal(b"old", [1; 12]);
    let mut forged = document(&view, "a").seal(b"new", [1; 12]);
    assert_eq!(document(&edit, "a").open(&forged), None);
    forged.extend(&signed[forged.len()..]);
    assert_eq!(forged.len(), signed.len());
    assert_eq!(document(&edit, "a").open(&forged), None);
    assert_eq!(document(&view, "b").open(&signed), None);
    assert_eq!(document(&view, "a").open(&signed).unwrap(), b"old");
}

proptest! {
    #[test]
    fn no_text_makes_it_panic(text in "(edit|view)?[12]?-?[0-9a-fé]{0,110}") {
        prop_assert!(text.parse::<Key>().is_err());
    }
}
