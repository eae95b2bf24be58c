//! Passes and removals: the JWTs with which an application's backend admits users to a room and
//! removes them. docs/passes.md has the formats, version 1.
//!
//! The *issuers* are the public keys with which the backend signs. A [`Pass`] says which user a
//! peer address belongs to in one room, and a [`Removal`] voids a user's earlier passes. Both are
//! public, and nothing in them can be trusted before [`Issuers::verify`] succeeds. A [`Login`] is
//! the backend's response to a peer, with the peer's own pass and the room's secrets.

mod jwt;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use sha2::{Digest, Sha256};

use self::jwt::Object;
pub use self::jwt::{Issuers, MAX_JWT, sign};
use super::key::Key;
use crate::{InfoHash, PeerId};

/// The longest lifetime of a pass, in milliseconds.
pub const MAX_LIFETIME_MS: u64 = 3_600_000;

/// The maximum size of the JSON that describes a user, in bytes.
pub const MAX_USER: usize = 512;

/// The longest text of a login, in bytes.
const MAX_LOGIN_BYTES: usize = 8 << 10;

/// Why a text is not a usable pass. The message never quotes the text, which has secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PassError(&'static str);

const HTML: PassError =
    PassError("it returned HTML. Check the URL of your route, and that the user is logged in");
const NO_LOGIN: PassError =
    PassError("its text is not a pass of version 1. Return the text of issuer.pass() unchanged");
const BAD_CLAIMS: PassError = PassError(
    "the pass needs the claims aud, infohash, address, write and iat, and an exp at most an hour later",
);
const BAD_USER: PassError =
    PassError("the user of a pass must be JSON of at most 512 bytes with a string id");
const OTHER_ADDRESS: PassError = PassError(
    "the pass is for another peer address. Give issuer.pass() the address of this call, and do not cache passes",
);
const OTHER_ROOM: PassError =
    PassError("the pass is for another room. Give issuer.pass() the topic of this call");
const BAD_SIGNATURE: PassError =
    PassError("the pass must be signed with EdDSA, by one of the keys in \"issuers\"");
const BAD_KEY: PassError =
    PassError("\"key\" must be the room's edit key for a writer, and its view key for a viewer");

/// A *mark*: a short hash of a user's id, which a peer puts into its messages.
///
/// Several users can have the same peer address one after the other, if they log in with the same
/// identity. The mark shows which of them wrote a message. It need not resist an attack, because
/// only the owner of the identity can sign for that address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UserMark(pub(crate) [u8; 3]);

impl UserMark {
    fn of_id(id: &str) -> Self {
        let [a, b, c, ..]: [u8; 32] = Sha256::digest(id.as_bytes()).into();
        Self([a, b, c])
    }
}

/// A user, exactly as the application's backend has signed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User(Arc<(String, String, UserMark)>);

impl User {
    #[must_use]
    pub fn parse(json: &str) -> Option<Self> {
        let id = Object::parse(json)?.text("id")?;
        let mark = UserMark::of_id(&id);
        (json.len() <= MAX_USER && !id.is_empty())
            .then(|| Self(Arc::new((id, json.to_owned(), mark))))
    }

    #[must_use]
    pub fn mark(&self) -> UserMark {
        self.0.2
    }

    /// The user's `id`, which is the same in all tabs and on all devices of that user.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.0.0
    }

    /// The whole user as the text of a JSON object, of 512 bytes at most. Read it with
    /// `serde_json::from_str`.
    #[must_use]
    pub fn json(&self) -> &str {
        &self.0.1
    }
}

/// A parsed pass. Its times are milliseconds since 1970, by the backend's clock.
#[derive(Debug, PartialEq, Eq)]
pub struct Pass {
    pub jwt: String,
    pub user: User,
    pub can_write: bool,
    pub address: PeerId,
    pub room: InfoHash,
    pub issued_ms: u64,
    pub expires_ms: u64,
}

impl Pass {
    /// Reads a pass without verifying its signature.
    ///
    /// # Errors
    /// A claim is missing or out of its range.
    pub fn parse(jwt: &str) -> Result<Arc<Self>, PassError> {
        // The user is the only claim whose size varies, so it is to blame if the JWT is too long.
        let claims = jwt::claims(jwt).ok_or(match jwt.len() {
            ..=MAX_JWT => BAD_CLAIMS,
            _ => BAD_USER,
        })?;
        let claims = Object::parse(&claims).ok_or(BAD_CLAIMS)?;
        let user = claims.raw("user").and_then(|raw| User::parse(raw.get()));
        Self::read(jwt, &claims, user.ok_or(BAD_USER)?).ok_or(BAD_CLAIMS)
    }

    fn read(jwt: &str, claims: &Object<'_>, user: User) -> Option<Arc<Self>> {
        claims.is_for("easypeers-pass").then_some(())?;
        let (issued_ms, expires_ms) = (claims.milliseconds("iat")?, claims.milliseconds("exp")?);
        (expires_ms.checked_sub(issued_ms))
            .filter(|lifetime| (1..=MAX_LIFETIME_MS).contains(lifetime))?;
        Some(Arc::new(Self {
            can_write: claims.raw("write")?.get().parse().ok()?,
            address: claims.text("address")?.parse().ok()?,
            room: claims.text("infohash")?.parse().ok()?,
            jwt: jwt.to_owned(),
            user,
            issued_ms,
            expires_ms,
        }))
    }
}

/// Voids the passes of a user that were issued no later than this removal.
#[derive(Debug, PartialEq, Eq)]
pub struct Removal {
    pub user_id: String,
    /// `None` stands for every room.
    pub room: Option<InfoHash>,
    pub issued_ms: u64,
}

impl Removal {
    /// Reads a removal without verifying its signature. Returns `None` if the JWT is not a removal.
    #[must_use]
    pub fn parse(jwt: &str) -> Option<Self> {
        let claims = jwt::claims(jwt)?;
        let claims = Object::parse(&claims)?;
        claims.is_for("easypeers-removal").then_some(())?;
        Some(Self {
            room: match claims.raw("infohash").filter(|raw| raw.get() != "null") {
                Some(_) => Some(claims.text("infohash")?.parse().ok()?),
                None => None,
            },
            issued_ms: claims.milliseconds("iat")?,
            user_id: claims.text("sub")?,
        })
    }
}

/// All that a peer needs to join a room with passes.
#[expect(missing_debug_implementations, reason = "the token is a secret")]
pub struct Login {
    /// The room's edit key for a writer, or its view key for a viewer.
    pub key: Arc<Key>,
    /// The same key as text.
    pub key_text: String,
    pub issuers: Issuers,
    /// The access token for trackers.
    pub token: String,
    pub pass: Arc<Pass>,
}

impl Login {
    /// Reads and verifies what the backend has returned for the peer with this address.
    ///
    /// # Errors
    /// Fails if the text is malformed, or if the other members would not accept this pass.
    pub fn parse(text: &str, room: &InfoHash, address: PeerId) -> Result<Self, PassError> {
        if text.trim_start().starts_with('<') {
            return Err(HTML);
        }
        let fields = (text.len() <= MAX_LOGIN_BYTES).then(|| Object::parse(text));
        let is_known = |claims: &Object<'_>| {
            claims
                .raw("version")
                .is_some_and(|version| version.get() == "1")
        };
        let fields = fields.flatten().filter(is_known).ok_or(NO_LOGIN)?;
        let text = |name| fields.text(name).ok_or(NO_LOGIN);
        let mut login = Self {
            pass: Pass::parse(&text("pass")?)?,
            key: Arc::new(text("key")?.parse().map_err(|_| BAD_KEY)?),
            key_text: text("key")?,
            issuers: (fields.raw("issuers").and_then(Issuers::read)).ok_or(BAD_SIGNATURE)?,
            token: text("token")?,
        };
        match &login.pass {
            pass if pass.room != *room => Err(OTHER_ROOM),
            pass if pass.address != address => Err(OTHER_ADDRESS),
            pass if pass.can_write != login.key.can_write() => Err(BAD_KEY),
            pass if !login.issuers.verify(&pass.jwt) => Err(BAD_SIGNATURE),
            _ => Ok(login),
        }
    }
}
