use super::*;
use crate::tracker::{ClientMessage, refusal};

/// These fields make a valid announce, and a valid response too.
const BASE: &str = r#""action":"announce","interval":9,"info_hash":"aaaaaaaaaaaaaaaaaaaa","peer_id":"bbbbbbbbbbbbbbbbbbbb""#;

const ALL_ASKED: AnnounceExtensions = AnnounceExtensions {
    fallback: true,
    starting: true,
    user: true,
    follow: true,
    gone: true,
};

const ALL_ANSWERED: ResponseExtensions = ResponseExtensions {
    fallback: Some([0x1f; 8]),
    anonymous: true,
    starting_ms: Some(5000),
};

/// Decodes a message that begins with these fields and one that ends with them, and expects the
/// same result.
fn at_both_ends<T: PartialEq + std::fmt::Debug>(fields: &str, decode: fn(&str) -> T) -> T {
    let first = decode(&format!("{{{fields},{BASE}}}"));
    assert_eq!(first, decode(&format!("{{{BASE},{fields}}}")));
    first
}

fn asked(fields: &str) -> AnnounceExtensions {
    at_both_ends(fields, |text| {
        let (_, asked) = ClientMessage::decode_extended(text).unwrap();
        assert_eq!(fallback::is_asked(text), asked.fallback);
        assert_eq!(starting::is_asked(text), asked.starting);
        assert_eq!(hints::is_asked(text), asked.follow);
        asked
    })
}

fn answered(fields: &str) -> ResponseExtensions {
    at_both_ends(fields, |text| {
        let Ok(TrackerMessage::Standard(_, answered)) = TrackerMessage::decode(text) else {
            panic!("{text}");
        };
        assert_eq!(fallback::read(text), answered.fallback);
        assert_eq!(starting::read(text), answered.starting_ms);
        answered
    })
}

fn code(fields: &str) -> Option<RefusalCode> {
    at_both_ends(fields, |text| match TrackerMessage::decode(text) {
        Ok(TrackerMessage::Refused(_, code)) => code,
        other => panic!("{other:?}"),
    })
}

#[test]
fn spaces_escapes_and_the_order_of_keys_do_not_matter() {
    let fields =
        r#" "follow": true , "\u0075ser" :true, "gone":true, "starting": true, "fallback": true "#;
    assert_eq!(asked(fields), ALL_ASKED);
    let fields = r#" "starting": 5000 , "anonymous": true, "fallback" : "1f1f1f1f1f1f1f1f" "#;
    assert_eq!(answered(fields), ALL_ANSWERED);

    let notice = r#"{ "documents": "1f1f1f1f1f1f1f1f", "action": "changed" }"#;
    let notice = TrackerMessage::decode(notice);
    assert!(matches!(notice, Ok(TrackerMessage::Changed(names)) if names == [[0x1f; 8]]));
    let removed = TrackerMessage::decode(r#"{ "removals": "a b", "action": "removed", "x": "" }"#);
    assert!(matches!(removed, Ok(TrackerMessage::Removed(jwt)) if jwt == "a b"));
}

#[test]
fn strings_nested_objects_and_wrong_types_are_no_extensions() {
    for fields in [
        r#""x":",\"follow\":true,\"starting\":5,\"anonymous\":true""#,
        r#""x":{"y":0,"follow":true,"starting":true,"fallback":true,"user":true}"#,
        r#""x":{"y":0,"fallback":"1f1f1f1f1f1f1f1f","anonymous":true,"starting":5}"#,
        r#""follow":"true","starting":"5","fallback":1,"user":[true],"anonymous":{}"#,
        r#""follow":null,"starting":-1,"fallback":"1f","user":false,"anonymous":false"#,
        r#""follow":true,"follow":false,"starting":5,"starting":null"#,
    ] {
        assert_eq!(asked(fields), AnnounceExtensions::default(), "{fields}");
        assert_eq!(answered(fields), ResponseExtensions::default(), "{fields}");
    }
    for text in [
        r#"{"action":"changed","documents":[]}"#,
        r#"{"action":"changed","documents":"1f"}"#,
        r#"{"action":"removed","removals":7}"#,
        r#"{"documents":"","removals":""}"#,
    ] {
        assert!(TrackerMessage::decode(text).is_err(), "{text}");
        assert_eq!(hints::read(text), None, "{text}");
    }
}

#[test]
fn each_field_is_written_as_the_specification_shows() {
    let mut announce = r#"{"a":0}"#.to_owned();
    AnnounceExtensions::default().append_to(&mut announce);
    ALL_ASKED.append_to(&mut announce);
    assert_eq!(
        announce,
        r#"{"a":0,"fallback":true,"starting":true,"user":true,"follow":true,"gone":true}"#
    );
    let mut response = br#"{"a":0}"#.to_vec();
    ResponseExtensions::default().append_to(&mut response);
    ALL_ANSWERED.append_to(&mut response);
    assert_eq!(
        response,
        br#"{"a":0,"fallback":"1f1f1f1f1f1f1f1f","anonymous":true,"starting":5000}"#
    );
    assert_eq!(
        write_removals(&["a", "b"]),
        r#"{"action":"removed","removals":"a b"}"#
    );
    let mut failure = br#"{"failure reason":"no"}"#.to_vec();
    refusal::append_code(&mut failure, "token");
    assert_eq!(failure, br#"{"failure reason":"no","code":"token"}"#);
}

#[test]
fn a_failure_is_recognised_by_its_code_alone() {
    for (name, expected) in [
        (r#""peer_id_in_use""#, Some(RefusalCode::PeerIdInUse)),
        (r#""token""#, Some(RefusalCode::TokenForAnotherRoom)),
        (r#""denied""#, None),
        ("7", None),
    ] {
        let text = refusal::TOKEN_FOR_ANOTHER_ROOM;
        let fields = format!(r#""code": {name}, "failure reason": "{text}""#);
        assert_eq!(code(&fields), expected);
    }
}

#[test]
fn an_http_refusal_is_recognised_by_its_status_and_its_header() {
    let (decode, removed) = (RefusalCode::of_response, Some(RefusalCode::UserRemoved));
    assert_eq!(decode(401, Some("removed")), removed);
    assert_eq!(decode(401, None), None);
    assert_eq!(decode(401, Some("bad_token")), None);
    assert_eq!(decode(403, Some("removed")), None);
}
