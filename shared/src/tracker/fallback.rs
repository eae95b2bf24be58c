//! The messages between a peer and a tracker for the WebSocket fallback. Where WebRTC cannot
//! connect two peers, a tracker relays data between their WebSockets, which then form a link.
//!
//! A client adds `"fallback":true` to an announce. If the tracker would carry links for this client
//! and infohash, it adds `"fallback":"<16 hex digits>"` to the response. The digits name the
//! tracker, so that two peers can tell that they share it even if they know it by different URLs.
//!
//! Each end of a link then opens a WebSocket to the path [`SEGMENT`] with the same [`query`], and
//! waits for [`Notice::Paired`]. docs/spec/protocol.md has the details.
//!
//! On an open link, binary messages are the peers' encrypted *records*. Text messages come from the
//! tracker, and are a `Notice` or a `Pause`.

use serde_json::value::RawValue;

use crate::{InfoHash, json};

/// The last segment of the path at which links are opened.
pub const SEGMENT: &str = "link";

/// The largest binary message on a link, in bytes: 16 KiB and an authentication tag.
pub const MAX_RECORD: usize = 16 * 1024 + 16;

const QUESTION: &str = ",\"fallback\":true";
const ANSWER: &str = ",\"fallback\":\"";

/// Adds `"fallback":true` to the JSON of an announce.
pub fn ask(announce: &mut String) {
    announce.pop();
    announce.extend([QUESTION, "}"]);
}

/// Whether the JSON of an announce has `"fallback":true`.
#[must_use]
pub fn is_asked(announce: &str) -> bool {
    json::is_true(json::field(announce, "fallback"))
}

/// Adds the tracker's name to the JSON of a response. Call it before [`super::starting::tell`],
/// whose field must be the last one.
pub fn tell(response: &mut Vec<u8>, tracker: [u8; 8]) {
    response.pop();
    response.extend_from_slice([ANSWER, &hex::encode(tracker), "\"}"].concat().as_bytes());
}

/// The tracker's name, if this response to an announce offers the fallback.
#[must_use]
pub fn read(response: &str) -> Option<[u8; 8]> {
    decode(json::field(response, "fallback")?)
}

pub(super) fn decode(name: &RawValue) -> Option<[u8; 8]> {
    let mut tracker = [0; 8];
    hex::decode_to_slice(json::text(name)?.as_bytes(), &mut tracker).ok()?;
    Some(tracker)
}

/// The query parameters that name a link, without a leading `?` or `&`. Both peers derive the same
/// `name` from their session descriptions, and the tracker pairs the two sockets that have it.
#[must_use]
pub fn query(info_hash: &InfoHash, name: &[u8; 16]) -> String {
    let (info_hash, name) = (hex::encode(info_hash), hex::encode(name));
    ["info_hash=", &info_hash, "&name=", &name].concat()
}

/// Why the parameters of a link are malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueryError {
    /// `info_hash` is not 40 hexadecimal digits.
    InfoHash,
    /// `name` is not 32 hexadecimal digits.
    Name,
}

/// Reads what [`query`] wrote, among any other parameters. Returns `None` unless both parameters
/// are present. If one is repeated, its last value counts.
#[must_use]
pub fn parse_query(query: &str) -> Option<Result<(InfoHash, [u8; 16]), QueryError>> {
    let value = |key: &str| query.rsplit('&').find_map(|pair| pair.strip_prefix(key));
    let (info_hash, digits) = (value("info_hash=")?, value("name=")?);
    let Ok(info_hash) = info_hash.parse() else {
        return Some(Err(QueryError::InfoHash));
    };
    let mut name = [0; 16];
    Some(match hex::decode_to_slice(digits, &mut name) {
        Ok(()) => Ok((info_hash, name)),
        Err(_) => Err(QueryError::Name),
    })
}

/// The quota that slows a link down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// The rate of one link.
    Link,
    /// The quota of one IP address.
    Address,
    /// The tracker's whole budget.
    Total,
}

/// A text message from the tracker on a link. Peers ignore text that they do not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice {
    /// The other peer has connected, and encrypted records may now be sent.
    Paired,
    /// A quota is slowing the link down. This is sent at most every five seconds.
    Throttled(Limit),
    /// The tracker is about to stop and will close the link.
    Draining,
}

impl Notice {
    /// The notice with this text, if there is one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "paired" => Self::Paired,
            "throttled link" => Self::Throttled(Limit::Link),
            "throttled address" => Self::Throttled(Limit::Address),
            "throttled total" => Self::Throttled(Limit::Total),
            "draining" => Self::Draining,
            _ => return None,
        })
    }

    /// The text of the WebSocket message.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Paired => "paired",
            Self::Throttled(Limit::Link) => "throttled link",
            Self::Throttled(Limit::Address) => "throttled address",
            Self::Throttled(Limit::Total) => "throttled total",
            Self::Draining => "draining",
        }
    }
}

/// A text message from the tracker that asks both ends of a link to pause their bulk data, because
/// this quota is nearly used up. `None` ends the pause. Each change is sent once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pause(pub Option<Limit>);

impl Pause {
    /// The message with this text, if there is one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let all = [None, Some(Limit::Address), Some(Limit::Total)].map(Self);
        all.into_iter().find(|variant| variant.as_str() == text)
    }

    /// The text of the WebSocket message.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self.0 {
            Some(Limit::Address) => "pause address",
            Some(_) => "pause total",
            None => "resume",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tracker::starting;

    const TRACKER: [u8; 8] = [0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef];
    const LINK: (InfoHash, [u8; 16]) = (InfoHash::new([0x11; 20]), [0x22; 16]);

    #[test]
    fn golden_vectors() {
        let all: serde_json::Value = include_str!("../../vectors/fallback.json").parse().unwrap();
        let mut announce = r#"{"action":"announce"}"#.to_owned();
        assert!(!is_asked(&announce));
        ask(&mut announce);
        assert!(is_asked(&announce));
        assert_eq!(all["announce"], announce);

        let mut response = br#"{"complete":0}"#.to_vec();
        tell(&mut response, TRACKER);
        starting::tell(&mut response, 5000);
        let response = str::from_utf8(&response).unwrap();
        assert_eq!(all["response"], response);
        assert_eq!(read(response), Some(TRACKER));
        assert_eq!(starting::read(response), Some(5000));

        assert_eq!(all["query"], query(&LINK.0, &LINK.1));
        let notices = [
            Notice::Paired,
            Notice::Throttled(Limit::Link),
            Notice::Throttled(Limit::Address),
            Notice::Throttled(Limit::Total),
            Notice::Draining,
        ];
        for (index, notice) in notices.into_iter().enumerate() {
            assert_eq!(all["notices"][index], notice.as_str());
            assert_eq!(Notice::parse(notice.as_str()), Some(notice));
        }
        let pauses = [Some(Limit::Address), Some(Limit::Total), None].map(Pause);
        for (index, pause) in pauses.into_iter().enumerate() {
            assert_eq!(all["pauses"][index], pause.as_str());
            assert_eq!(Pause::parse(pause.as_str()), Some(pause));
        }
    }

    #[test]
    fn malformed_text_is_not_read() {
        for value in [
            "true",
            "\"0123\"",
            "\"0123456789abcdeü\"",
            "\"0123456789abcdef",
        ] {
            assert_eq!(
                read(&format!("{{\"complete\":0,\"fallback\":{value}}}")),
                None
            );
        }
        assert_eq!(Notice::parse("throttled"), None);

        let good = query(&LINK.0, &LINK.1);
        assert_eq!(
            parse_query(&format!("name=mine&{good}&token=a")),
            Some(Ok(LINK))
        );
        assert_eq!(parse_query(&good.replace("name", "nickname")), None);
        assert_eq!(
            parse_query(&format!("{good}2")),
            Some(Err(QueryError::Name))
        );
        assert_eq!(
            parse_query(&good.replace('1', "x")),
            Some(Err(QueryError::InfoHash))
        );
    }
}
