//! The public types for members, channel messages and requests, and `AppError`, the error of those
//! APIs.
//!
//! Values travel between members in *items*, the wire format of channel messages, requests and
//! responses.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::{MAX_USER, User};
use easypeers_proto::crypto::record::{self, Record};
use easypeers_proto::nickname::Nickname;
use easypeers_proto::wire::item::{Format, Item, MAX_META, MAX_NAME};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Serialize, Serializer};

use super::send_error::SendError;

/// How deep JSON may nest. serde_json reads no deeper.
const MAX_DEPTH: usize = 127;

/// A member of the room. Serde writes it with the field names of the JavaScript API, and with the
/// address in hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Member {
    /// The member's peer address, which is authenticated.
    pub address: PeerId,
    /// The name that the member has chosen, or else the [`Nickname`] of its address. Any member can
    /// take any name.
    pub name: String,
    /// The profile that the member has set. It is `null` if the member has set none, or has sent
    /// invalid JSON.
    pub profile: serde_json::Value,
    /// Whether the member may write, which is `false` if it has only a view key. This is
    /// authenticated.
    pub can_write: bool,
    /// The authenticated user that the member belongs to, in a room with passes.
    #[serde(serialize_with = "write_user", skip_serializing_if = "Option::is_none")]
    pub user: Option<User>,
}

fn write_user<S: Serializer>(user: &Option<User>, serializer: S) -> Result<S::Ok, S::Error> {
    let json = user
        .as_ref()
        .and_then(|user| serde_json::from_str(user.json()).ok());
    Option::<serde_json::Value>::serialize(&json, serializer)
}

impl Member {
    pub(crate) fn of(record: &Record, can_write: bool) -> Self {
        let user = record.pass().map(|pass| pass.user.clone());
        Self::new(
            record.address(),
            record.name(),
            record.profile(),
            can_write,
            user,
        )
    }

    pub(crate) fn new(
        address: PeerId,
        name: &str,
        profile: &str,
        can_write: bool,
        user: Option<User>,
    ) -> Self {
        Self {
            address,
            can_write,
            user,
            name: match name {
                "" => Nickname::of(&address).to_string(),
                name => name.to_owned(),
            },
            profile: serde_json::from_str(profile).unwrap_or_default(),
        }
    }
}

/// This peer's name and profile, in the form in which other members receive them. The profile is
/// JSON text, or empty.
#[derive(Debug, Clone, Default)]
pub(crate) struct About {
    pub(crate) name: String,
    pub(crate) profile: String,
}

impl About {
    pub(crate) fn new(name: &str, profile: &serde_json::Value) -> Result<Self, AppError> {
        let profile = match profile {
            serde_json::Value::Null => String::new(),
            profile => profile.to_string(),
        };
        within("the name", name.len(), record::MAX_NAME)?;
        within("the profile", profile.len(), record::MAX_PROFILE)?;
        let name = name.to_owned();
        Ok(Self { name, profile })
    }
}

/// A filter that decides which members this peer accepts: see
/// [`Options::allow`](super::Options::allow).
#[derive(Clone)]
pub struct Allow(Arc<AssertUnwindSafe<Predicate>>);

type Predicate = Box<dyn Fn(PeerId) -> bool + Send + Sync>;

impl Allow {
    /// `allows` is called for each new connection and each message, in the peer's own task. It must
    /// be quick.
    pub fn new(allows: impl Fn(PeerId) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(AssertUnwindSafe(Box::new(allows))))
    }

    pub(crate) fn allows(&self, address: PeerId) -> bool {
        (self.0.0)(address)
    }
}

impl fmt::Debug for Allow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Allow")
    }
}

/// The untyped value of a channel message or a request. Use it as the type of a channel to send
/// bytes, or to accept values of any type.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Value {
    /// The text of a JSON value.
    Json(Arc<str>),
    /// Bytes: a `Uint8Array` in JavaScript.
    Bytes(Arc<[u8]>),
    /// A media type and bytes: a `Blob` in JavaScript.
    Blob(String, Arc<[u8]>),
}

impl Value {
    /// Sets the format and the body of `item` from this value, after checking it.
    pub(crate) fn write<'a>(&'a self, item: &mut Item<'a>) -> Result<(), AppError> {
        (item.format, item.body) = match self {
            Self::Json(text) => (Format::Json, checked_json(text)?.as_bytes()),
            Self::Bytes(bytes) => (Format::Bytes, &bytes[..]),
            Self::Blob(media_type, bytes) => {
                within("the media type", media_type.len(), MAX_NAME)?;
                item.media_type = media_type;
                (Format::Blob, &bytes[..])
            }
        };
        Ok(())
    }

    /// The value of an item that arrived.
    pub(crate) fn read(item: &Item<'_>) -> Result<Self, AppError> {
        Ok(match item.format {
            Format::Json => {
                let text = std::str::from_utf8(item.body).map_err(AppError::bad_value)?;
                Self::Json(checked_json(text)?.into())
            }
            Format::Blob => Self::Blob(item.media_type.to_owned(), item.body.into()),
            _ => Self::Bytes(item.body.into()),
        })
    }
}

/// The types that a channel or a request can carry: [`Value`], and every type that serde can
/// serialise and deserialise, which is sent as JSON.
pub trait Payload: Sized {
    /// The value to send.
    ///
    /// # Errors
    /// [`AppError::BadValue`] if JSON cannot carry it, as with NaN and infinity.
    fn to_value(&self) -> Result<Value, AppError>;

    /// Reads a value that arrived.
    ///
    /// # Errors
    /// [`AppError::BadValue`] if it is not of this type.
    fn from_value(value: Value) -> Result<Self, AppError>;
}

impl Payload for Value {
    fn to_value(&self) -> Result<Value, AppError> {
        Ok(self.clone())
    }

    fn from_value(value: Value) -> Result<Self, AppError> {
        Ok(value)
    }
}

impl<T: Serialize + DeserializeOwned> Payload for T {
    fn to_value(&self) -> Result<Value, AppError> {
        let text = serde_json::to_string(self).map_err(AppError::bad_value)?;
        // `serde_json` writes NaN and infinity as `null`, so only such a text can hide one.
        if text.contains("null") {
            super::finite::check(self).map_err(AppError::bad_value)?;
        }
        Ok(Value::Json(text.into()))
    }

    fn from_value(value: Value) -> Result<Self, AppError> {
        match value {
            Value::Json(text) => serde_json::from_str(&text).map_err(AppError::bad_value),
            _ => Err(AppError::bad_value("expected JSON, found bytes")),
        }
    }
}

/// Returns the text if it is valid JSON that nests no deeper than `MAX_DEPTH`, so that every peer
/// can parse it.
pub(crate) fn checked_json(text: &str) -> Result<&str, AppError> {
    // With `IgnoredAny`, serde_json checks the syntax but not the depth, so the loop below does
    // that.
    serde_json::from_str::<IgnoredAny>(text).map_err(AppError::bad_value)?;
    let (mut depth, mut is_in_string, mut bytes) = (0usize, false, text.bytes());
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            (b'[' | b'{', false) if depth == MAX_DEPTH => {
                return Err(AppError::bad_value("JSON nests more than 127 deep"));
            }
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth -= 1,
            _ => {}
        }
    }
    Ok(text)
}

/// Fails with `TooLong` if `bytes` exceeds `most`. `what` names the value in the message.
pub(crate) const fn within(what: &'static str, bytes: usize, most: usize) -> Result<(), AppError> {
    if bytes > most {
        return Err(AppError::TooLong { what, bytes, most });
    }
    Ok(())
}

/// How a message is sent on a channel. Start from [`ChannelOptions::default`] and change the
/// fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChannelOptions {
    /// A key that makes this the sender's current value, such as its cursor. A newer value with the
    /// same key replaces it, and members that join later get it too.
    pub latest: Option<String>,
    /// JSON text that arrives next to the value, such as the name of a file. At most 4 KiB.
    pub meta: Option<String>,
}

impl ChannelOptions {
    /// Options with this key for [`latest`](Self::latest).
    #[must_use]
    pub fn latest(key: impl Into<String>) -> Self {
        let latest = Some(key.into());
        Self { latest, meta: None }
    }

    pub(crate) fn checked_meta(&self) -> Result<&str, AppError> {
        let Some(meta) = &self.meta else {
            return Ok("");
        };
        within("meta", meta.len(), MAX_META)?;
        checked_json(meta)
    }
}

/// A message that arrived on a channel.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Received<T> {
    /// The value that was sent.
    pub value: T,
    /// The sender, which is authenticated.
    pub from: PeerId,
    /// Whether the sender [can write](Member::can_write).
    pub can_write: bool,
    /// The authenticated user that has sent the message, in a room with passes.
    pub user: Option<User>,
    /// The JSON text of the sender's option `meta`, if any.
    pub meta: Option<String>,
    /// Whether the value was sent to this peer alone.
    pub direct: bool,
    /// Whether a direct message is out of order: a later message of its sender on this channel was
    /// delivered first.
    pub late: bool,
}

/// Messages of one channel that arrived together. They count as one event.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChannelBatch {
    /// The sender and the id of the key, if the batch is one value with `latest`.
    pub(crate) key: Option<(PeerId, u64)>,
    /// The channel.
    pub name: Arc<str>,
    /// Each message, or why it cannot be read.
    pub messages: Arc<[Result<Received<Value>, AppError>]>,
    pub(crate) bytes: usize,
    pub(crate) is_direct: bool,
}

/// What a handler knows about its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Request {
    /// The member that has sent the request, which is authenticated.
    pub from: PeerId,
    /// Whether the member that asks [can write](Member::can_write).
    pub can_write: bool,
    /// Whether the request was addressed to the room's host, whoever that is.
    pub(crate) is_for_host: bool,
    pub(crate) user: InlineUser,
}

impl Request {
    /// The authenticated user that has sent the request, in a room with passes.
    #[must_use]
    pub fn user(&self) -> Option<User> {
        self.user.json().and_then(User::parse)
    }
}

/// The JSON of a user and its length, without an allocation, because a [`Request`] is `Copy`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct InlineUser([u8; MAX_USER], usize);

impl InlineUser {
    pub(crate) fn new(user: Option<&User>) -> Self {
        let (json, mut bytes) = (user.map_or("", User::json), [0; MAX_USER]);
        bytes[..json.len()].copy_from_slice(json.as_bytes());
        Self(bytes, json.len())
    }

    fn json(&self) -> Option<&str> {
        str::from_utf8(&self.0[..self.1])
            .ok()
            .filter(|text| !text.is_empty())
    }
}

impl fmt::Debug for InlineUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.json().fmt(f)
    }
}

/// An error of the APIs for members, channels, requests and shared states.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AppError {
    /// The message was not sent.
    #[error(transparent)]
    Send(#[from] SendError),
    /// A name, a profile or the like is above its limit.
    #[error("{what} has {bytes} bytes, and may have {most} at most")]
    #[non_exhaustive]
    TooLong {
        /// What is too long, such as a name or a profile.
        what: &'static str,
        /// The actual size in bytes.
        bytes: usize,
        /// The limit in bytes.
        most: usize,
    },
    /// A value is not JSON, or not of the expected type.
    #[error("bad value{}: {reason}", .from.map_or_else(String::new, |from| format!(" from {from}")))]
    #[non_exhaustive]
    BadValue {
        /// The member that sent the value, or `None` if it is this peer's own.
        from: Option<PeerId>,
        /// What is wrong.
        reason: String,
    },
    /// At least this many events of a channel were lost, because it was not read in time or this
    /// peer was away for too long.
    #[error(
        "{0} batches of messages were lost, because they were not read in time or this peer was away"
    )]
    Lagged(u64),
    /// The member has no handler of this name.
    #[error("the member has no handler named {0:?}")]
    NoHandler(String),
    /// The handler failed, with this message.
    #[error("the handler failed: {0}")]
    Handler(String),
    /// No answer in time. The handler may have run.
    #[error("no answer in time")]
    Timeout,
    /// The member left before it answered. The handler may have run.
    #[error("the member left before it answered")]
    Left,
    /// No member with this address can be reached.
    #[error("no member with this address can be reached")]
    Unreachable,
    /// One of the two peers already has [`MAX_REQUESTS`](super::MAX_REQUESTS) unanswered requests.
    /// The handler did not run.
    #[error("too many requests are waiting for their answers")]
    TooManyRequests,
    /// No host has taken a request within its timeout, or this peer is closed. The request has not
    /// run.
    #[error(
        "no host has taken the request: this peer is not in its room, only viewers are here, or the host cannot load a kept state"
    )]
    NoHost,
    /// A write does not fit into a shared state. The text describes the limit.
    #[error("the write does not fit: {0}. Delete keys, or keep large data in Yjs")]
    StateFull(&'static str),
    /// Only the host can resign.
    #[error("this peer is not the host")]
    NotHost,
    /// No other member could take the host's place.
    #[error("no other member could become the host")]
    Alone,
    /// This peer has only a view key, so it cannot write.
    #[error("this peer has a view key, and only an edit key can write")]
    ReadOnly,
    /// The application's backend has removed this user from the room, so it cannot write.
    #[error("this user has been removed from the room, and cannot write")]
    Removed,
}

impl AppError {
    /// A stable name for programs. JavaScript has the same as `error.code`.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Send(error) => error.code(),
            Self::TooLong { .. } | Self::StateFull(_) => "too_long",
            Self::NoHost => "no_host",
            Self::NotHost => "not_host",
            Self::Alone => "alone",
            Self::ReadOnly => "read_only",
            Self::Removed => "removed",
            Self::BadValue { .. } => "bad_value",
            Self::Lagged(_) => "lagged",
            Self::NoHandler(_) => "no_handler",
            Self::Handler(_) => "handler_failed",
            Self::Timeout => "timeout",
            Self::Left => "left",
            Self::Unreachable => "unreachable",
            Self::TooManyRequests => "too_many_requests",
        }
    }

    pub(crate) fn bad_value(reason: impl ToString) -> Self {
        let reason = reason.to_string();
        Self::BadValue { from: None, reason }
    }

    /// Adds the member that sent the bad value to the error.
    pub(crate) fn sent_by(mut self, member: PeerId) -> Self {
        if let Self::BadValue { from, .. } = &mut self {
            *from = Some(member);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_that_is_broken_or_nests_too_deep_is_refused() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let deepest = Value::Json(checked_json(&nested(MAX_DEPTH)).unwrap().into());
        assert!(serde_json::Value::from_value(deepest).is_ok());
        assert!(checked_json(&format!(r#"["\"{}"]"#, "[".repeat(500))).is_ok());
        for bad in [
            &nested(MAX_DEPTH + 1),
            &nested(10_000),
            "",
            "{",
            "1 2",
            "NaN",
        ] {
            assert_eq!(checked_json(bad).unwrap_err().code(), "bad_value");
        }
    }

    #[test]
    fn every_finite_float_comes_back_as_it_was() {
        use rand::{RngExt, SeedableRng};

        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let drawn = (0..1000).flat_map(|_| {
            [
                100.0 * random.random::<f64>(),
                f64::from_bits(random.random()),
            ]
        });
        let edges = [
            11.547_005_383_792_515,
            -0.0,
            f64::MAX,
            f64::MIN_POSITIVE,
            5e-324,
        ];
        for number in drawn.chain(edges).filter(|number| number.is_finite()) {
            let read = f64::from_value(number.to_value().unwrap()).unwrap();
            assert_eq!(read.to_bits(), number.to_bits(), "{number}");
            let single = (number as f32).clamp(f32::MIN, f32::MAX);
            let read = f32::from_value(single.to_value().unwrap()).unwrap();
            assert_eq!(read.to_bits(), single.to_bits(), "{single}");
        }
    }

    #[test]
    fn nan_and_infinity_are_refused_wherever_they_are() {
        #[derive(Serialize, serde::Deserialize)]
        enum Shape {
            Circle(f32),
            Line(f64, f64),
            Point { x: Option<f64> },
            Named(std::collections::BTreeMap<u128, Vec<(f64,)>>),
        }
        for (number, is_allowed) in [(1.0, true), (f64::NAN, false), (f64::NEG_INFINITY, false)] {
            for shape in [
                Shape::Circle(number as f32),
                Shape::Line(0.0, number),
                Shape::Point { x: Some(number) },
                Shape::Named([(u128::MAX, vec![(number,)])].into()),
            ] {
                let code = (shape, None::<u8>)
                    .to_value()
                    .err()
                    .map(|error| error.code());
                assert_eq!(code, (!is_allowed).then_some("bad_value"));
            }
        }
    }

    #[test]
    fn a_member_is_serialized_as_javascript_has_it() {
        let (address, user) = (PeerId::new([0xab; 20]), User::parse(r#"{"id":"7"}"#));
        let mut json = serde_json::json!({"address": "ab".repeat(20), "name": "Ann", "profile": {}, "canWrite": true});
        let written =
            |user| serde_json::to_value(Member::new(address, "Ann", "{}", true, user)).unwrap();
        assert_eq!(written(None), json);
        json["user"] = serde_json::json!({"id": "7"});
        assert_eq!(written(user), json);
    }

    #[test]
    fn a_profile_above_its_limit_says_so() {
        let error = About::new("Ann", &"x".repeat(1 << 20).into()).unwrap_err();
        let words = "the profile has 1048578 bytes, and may have 1024 at most";
        assert_eq!((error.code(), &*error.to_string()), ("too_long", words));
    }
}
