//! Parses the JWTs with which an application's backend controls access. A *user token*
//! lets one user into one room. A *removal* revokes the tokens that a user already has. A
//! *members query* asks who is in a room.
//!
//! Nothing here checks a signature or reads a clock. Times are milliseconds since 1970.
//! docs/spec/protocol.md has the formats.

use data_encoding::BASE64URL_NOPAD;
use easypeers_proto::InfoHash;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The longest lifetime of a user token. It bounds how long a removal must be kept.
pub(crate) const MAX_LIFETIME_MS: u64 = 3_600_000;

/// The maximum size of a removal. Peers do not accept a larger one.
pub(crate) const MAX_REMOVAL_BYTES: usize = 1400;

/// The two names that a JWT's header may use for Ed25519 signatures. The second is from RFC 9864.
pub(super) const ED25519_NAMES: [&str; 2] = ["EdDSA", "Ed25519"];

/// What a user token says.
#[derive(Debug)]
pub(crate) struct User {
    pub(crate) id: String,
    pub(crate) room: InfoHash,
    pub(crate) issued_ms: u64,
    pub(crate) can_write: bool,
}

impl User {
    /// Returns `None` unless the token names Ed25519, exactly one infohash and a user, and has a
    /// lifetime of at most `MAX_LIFETIME_MS`.
    pub(crate) fn parse(token: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Claims {
            iat: f64,
            exp: f64,
            infohashes: [String; 1],
            easypeers: Rights,
        }
        #[derive(Deserialize)]
        struct Rights {
            user: String,
            write: bool,
        }
        let claims: Claims = claims(token)?;
        let user = Self {
            id: claims.easypeers.user,
            room: claims.infohashes[0].parse().ok()?,
            issued_ms: milliseconds(claims.iat),
            can_write: claims.easypeers.write,
        };
        let lifetime_ms = milliseconds(claims.exp - claims.iat);
        (!user.id.is_empty() && (1..=MAX_LIFETIME_MS).contains(&lifetime_ms)).then_some(user)
    }
}

/// A statement that revokes the tokens and passes that a user was given up to `issued_ms`. A *pass*
/// is the backend's proof, for other peers, that a peer belongs to the user.
#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) user: String,
    /// `None` stands for every room.
    pub(crate) room: Option<InfoHash>,
    pub(crate) issued_ms: u64,
    /// The JWT, which is forwarded to peers so that they can verify it themselves. It has no
    /// spaces, and nothing that JSON must escape.
    pub(crate) text: String,
}

impl Removal {
    /// Returns `None` unless the JWT names Ed25519, has the audience `easypeers-removal` and a user
    /// in `sub`, and is small enough.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Claims {
            aud: serde_json::Value,
            iat: f64,
            sub: String,
            infohash: Option<String>,
        }
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if text.len() > MAX_REMOVAL_BYTES || !text.bytes().all(is_plain) {
            return None;
        }
        let claims: Claims = claims(text)?;
        let removal = Self {
            user: claims.sub,
            room: claims.infohash.map(|hex| hex.parse()).transpose().ok()?,
            issued_ms: milliseconds(claims.iat),
            text: text.to_owned(),
        };
        (has_audience(&claims.aud, "easypeers-removal") && !removal.user.is_empty())
            .then_some(removal)
    }
}

/// A request for the ids of the users in one room.
#[derive(Debug)]
pub(crate) struct MembersQuery {
    pub(crate) room: InfoHash,
    pub(crate) issued_ms: u64,
}

impl MembersQuery {
    /// Returns `None` unless the JWT names Ed25519, and has the audience `easypeers-members` and an
    /// infohash.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Claims {
            aud: serde_json::Value,
            iat: f64,
            infohash: String,
        }
        let claims: Claims = claims(text)?;
        has_audience(&claims.aud, "easypeers-members").then_some(Self {
            room: claims.infohash.parse().ok()?,
            issued_ms: milliseconds(claims.iat),
        })
    }
}

/// Whether the claim `aud` names this audience. It may be a list (RFC 7519, section 4.1.3).
fn has_audience(aud: &serde_json::Value, wanted: &str) -> bool {
    let audiences = aud
        .as_array()
        .map_or_else(|| std::slice::from_ref(aud), Vec::as_slice);
    audiences.iter().any(|audience| audience == wanted)
}

/// The algorithm that the header of a JWT names.
pub(super) fn algorithm(text: &str) -> Option<String> {
    let header = BASE64URL_NOPAD
        .decode(text.split_once('.')?.0.as_bytes())
        .ok()?;
    let header: serde_json::Value = serde_json::from_slice(&header).ok()?;
    header["alg"].as_str().map(str::to_owned)
}

/// The claims of a JWT whose header names EdDSA or Ed25519.
fn claims<T: DeserializeOwned>(text: &str) -> Option<T> {
    if !ED25519_NAMES.contains(&algorithm(text)?.as_str()) {
        return None;
    }
    payload(text)
}

/// The claims of any JWT.
pub(super) fn payload<T: DeserializeOwned>(text: &str) -> Option<T> {
    let (_, payload) = text.rsplit_once('.')?.0.split_once('.')?;
    serde_json::from_slice(&BASE64URL_NOPAD.decode(payload.as_bytes()).ok()?).ok()
}

fn milliseconds(seconds: f64) -> u64 {
    (seconds * 1000.0).round() as u64
}
