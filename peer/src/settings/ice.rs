//! Parses the values of `--ice-server`: `stun:HOST[:PORT]` and `turn:USER:PASSWORD@HOST[:PORT]`.
//! These are the URLs of RFC 7064 and RFC 7065, with a TURN server's credentials added before the
//! host.
//!
//! The user name and password may be percent-encoded (RFC 3986), because a password may contain
//! `@`. An IPv6 address needs brackets. URLs for TCP and TLS are accepted too. The library skips
//! those that it does not support, and refuses to start if no other URL is left.

use easypeers::link::IceServer;
use easypeers_cli::credentials;
use easypeers_proto::ice::IceUrl;

const URL_FORMS_HINT: &str = "use stun:HOST[:PORT] or turn:USER:PASSWORD@HOST[:PORT]";

/// Reads one server.
pub(crate) fn parse(text: &str) -> Result<IceServer, String> {
    let (scheme, _) = text
        .split_once(':')
        .ok_or_else(|| URL_FORMS_HINT.to_owned())?;
    match scheme {
        "stun" | "stuns" => Ok(IceServer {
            // A query has no meaning in a STUN URL, but some server lists include one.
            urls: vec![url(text.strip_suffix("?transport=udp").unwrap_or(text))?],
            username: None,
            credential: None,
        }),
        "turn" | "turns" => {
            let (server, login) = credentials::split(text)?;
            let missing = "a TURN server needs turn:USER:PASSWORD@HOST[:PORT]";
            let (user, password) = login.ok_or(missing)?;
            Ok(IceServer {
                urls: vec![url(&server)?],
                username: Some(user),
                credential: Some(password),
            })
        }
        _ => Err(URL_FORMS_HINT.to_owned()),
    }
}

/// Validates a URL, and adds the default port if it has none.
fn url(text: &str) -> Result<String, String> {
    let read = text.parse::<IceUrl>();
    read.map(|url| url.to_string())
        .map_err(|error| format!("{error}; {URL_FORMS_HINT}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stun_and_turn_servers() {
        for (text, url) in [
            ("stun:example.org", "stun:example.org:3478"),
            ("stun:192.0.2.1:19302", "stun:192.0.2.1:19302"),
            ("stun:[2001:db8::1]", "stun:[2001:db8::1]:3478"),
            ("stun:[::1]:5", "stun:[::1]:5"),
        ] {
            let server = parse(text).unwrap();
            assert_eq!(server.urls, [url]);
            assert_eq!((server.username, server.credential), (None, None));
        }
        let server = parse("turn:ann:p%40ss:w%25rd@turn.example.org:5000").unwrap();
        assert_eq!(server.urls, ["turn:turn.example.org:5000"]);
        assert_eq!(server.username.as_deref(), Some("ann"));
        assert_eq!(server.credential.as_deref(), Some("p@ss:w%rd"));
        // Names of time-limited credentials hold a colon (coturn's REST scheme).
        let server = parse("turn:1700000000%3Aann:x=@h").unwrap();
        assert_eq!(server.username.as_deref(), Some("1700000000:ann"));
        assert_eq!(server.credential.as_deref(), Some("x="));
    }

    #[test]
    fn what_turn_services_hand_out() {
        for (text, url) in [
            ("stun:h?transport=udp", "stun:h:3478"),
            ("turn:a:b@h?transport=udp", "turn:h:3478?transport=udp"),
            ("turn:a:b@h:80?transport=tcp", "turn:h:80?transport=tcp"),
            ("turns:a:b@h", "turns:h:5349"),
        ] {
            assert_eq!(parse(text).unwrap().urls, [url]);
        }
        for (text, user, password) in [
            ("turn:1800000000:ann:a+/b=@h", "1800000000:ann", "a+/b="),
            ("turn:1800000000:a:b@c:d=@h", "1800000000:a:b@c", "d="),
            ("turn:1800000000:d=@h", "1800000000", "d="),
            ("turn:1234:pass:word@h", "1234", "pass:word"),
        ] {
            let server = parse(text).unwrap();
            assert_eq!(server.username.as_deref(), Some(user));
            assert_eq!(server.credential.as_deref(), Some(password));
        }
    }

    #[test]
    fn what_is_no_server_is_refused() {
        for text in [
            "",
            "stun",
            "stun:",
            "stun::3478",
            "stun:h:0",
            "stun:h:65536",
            "stun:a b",
            "stun://h",
            "stun:::1",
            "stun:[::1",
            "turn:h",
            "turn:user@h",
            "turn:a:%4@h",
            "turn:a:%ff@h",
            "turn:a:b@h?transport=smoke",
            "turn:a:%zz@h",
            "turn:a:%+1@h",
            "https://h",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
