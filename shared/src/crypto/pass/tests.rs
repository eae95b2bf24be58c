use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::crypto::Identity;

const ADDRESS: PeerId = PeerId::new([7; 20]);

fn vector(name: &str) -> Value {
    let all: Value = include_str!("../../../vectors/passes.json")
        .parse()
        .unwrap();
    all[name].clone()
}

pub(crate) fn room() -> InfoHash {
    InfoHash::of_topic("a topic")
}

fn login(text: &Value) -> Result<Login, PassError> {
    Login::parse(&text.to_string(), &room(), ADDRESS)
}

/// The writer's pass with one other claim.
pub(crate) fn pass_with(claim: &str, value: Value) -> Result<Arc<Pass>, PassError> {
    let claims = jwt::claims(vector("writer")["pass"].as_str().unwrap());
    let mut claims: Value = claims.unwrap().parse().unwrap();
    claims[claim] = value;
    Pass::parse(&sign(&Identity::from_seed(&[1; 32]), &claims))
}

pub(crate) fn user_of_size(bytes: usize) -> Value {
    json!({"id": "x".repeat(bytes - r#"{"id":""}"#.len())})
}

#[test]
fn golden_vectors() {
    for (name, can_write, lifetime_ms) in [("writer", true, 3_600_000), ("viewer", false, 60_000)] {
        let Login { pass, token, .. } = login(&vector(name)).unwrap();
        assert_eq!(
            (pass.user.id(), pass.user.json()),
            ("7", r#"{"name":"Zoë","id":"7"}"#)
        );
        assert_eq!(
            (pass.can_write, pass.issued_ms),
            (can_write, 1_800_000_000_123)
        );
        assert_eq!(pass.expires_ms - pass.issued_ms, lifetime_ms);
        assert!(Pass::parse(&token).is_err());
    }
    let removals: Value = include_str!("../../../vectors/removals.json")
        .parse()
        .unwrap();
    let text = |name: &str| removals[name].as_str().unwrap();
    for (name, room) in [
        ("one_room", text("infohash").parse().ok()),
        ("every_room", None),
    ] {
        let expected = Removal {
            user_id: "7".into(),
            room,
            issued_ms: 1_800_000_000_123,
        };
        assert_eq!(Removal::parse(text(name)), Some(expected));
        assert!(login(&vector("writer")).unwrap().issuers.verify(text(name)));
    }
}

#[test]
fn each_fault_of_a_login_has_its_own_message() {
    let good = vector("writer");
    let fault = |text: &str, room, address| Login::parse(text, &room, address).err();
    assert_eq!(fault("\n<!doctype html>", room(), ADDRESS), Some(HTML));
    assert_eq!(fault("Forbidden", room(), ADDRESS), Some(NO_LOGIN));
    assert_eq!(
        fault(&good.to_string(), InfoHash::of_topic("other"), ADDRESS),
        Some(OTHER_ROOM)
    );
    assert_eq!(
        fault(&good.to_string(), room(), PeerId::new([8; 20])),
        Some(OTHER_ADDRESS)
    );
    for (field, value, expected) in [
        ("version", json!(2), Some(NO_LOGIN)),
        ("token", json!("x".repeat(MAX_LOGIN_BYTES)), Some(NO_LOGIN)),
        ("key", vector("viewer")["key"].clone(), Some(BAD_KEY)),
        ("pass", vector("viewer")["pass"].clone(), Some(BAD_KEY)),
        ("issuers", json!(["11".repeat(32)]), Some(BAD_SIGNATURE)),
        (
            "issuers",
            json!(["11".repeat(32), good["issuers"][0]]),
            None,
        ),
        ("later", json!({}), None),
    ] {
        let mut text = good.clone();
        text[field] = value;
        assert_eq!(login(&text).err(), expected, "{field}");
    }
}

#[test]
fn claims_out_of_their_range_are_refused() {
    for (claim, value, expected) in [
        ("aud", json!(["easypeers-removal"]), BAD_CLAIMS),
        ("aud", json!([]), BAD_CLAIMS),
        ("aud", json!("easypeers-removal"), BAD_CLAIMS),
        ("exp", json!(1_800_003_601), BAD_CLAIMS),
        ("exp", json!(1_800_000_000), BAD_CLAIMS),
        ("iat", json!(-1), BAD_CLAIMS),
        ("write", json!("true"), BAD_CLAIMS),
        ("user", json!({"id": 7}), BAD_USER),
        ("user", user_of_size(MAX_USER + 1), BAD_USER),
        ("user", user_of_size(5000), BAD_USER),
    ] {
        assert_eq!(pass_with(claim, value), Err(expected), "{claim}");
    }
}

proptest! {
    #[test]
    fn a_pass_with_any_other_character_is_refused(at: prop::sample::Index, other in "[ -~]") {
        let mut text = vector("writer");
        let mut jwt = text["pass"].as_str().unwrap().to_owned();
        let at = at.index(jwt.len());
        prop_assume!(jwt[at..=at] != other);
        jwt.replace_range(at..=at, &other);
        text["pass"] = jwt.into();
        prop_assert!(login(&text).is_err());
    }
}

/// The SHA-256 of "7" begins with 790269.
#[test]
fn the_mark_of_a_user_is_part_of_the_wire_format() {
    let user = User::parse(r#"{"id":"7"}"#).unwrap();
    assert_eq!(user.mark(), UserMark([0x79, 0x02, 0x69]));
}
