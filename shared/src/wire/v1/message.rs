//! The `sw_easypeers` message of Easypeers 1, the older JavaScript library. It has the form
//! `<length>:<JSON>`, and is the payload of a BitTorrent extended message (BEP 10).
//!
//! | key | value |
//! | --- | --- |
//! | `id` | any string that is new. Easypeers 1 makes 40 hex digits and a random fraction |
//! | `has` | addresses that have the message or are getting it: a hint against duplicates |
//! | `message` | the text |
//! | `from` | the author's address |
//! | `to` | receivers, an array or one string. Absent in a broadcast |
//! | `certificate` | see `certificate` |
//!
//! An *address* is a peer's id in 40 hex digits. `Message` reads and forwards a message, and
//! `Outgoing` writes a new one. Every length is bounded. The prefix may be anything up to the first
//! colon, as in Easypeers 1. When a key is repeated, the last one counts, as in `JSON.parse`. A
//! message is forwarded by inserting one address into the list `has` in its JSON text. The
//! certificate, unknown keys and even their spelling stay the same, byte for byte.

use std::borrow::Cow;

use serde_json::value::RawValue;
use sha1::{Digest, Sha1};

use super::MAX_TEXT;
use crate::json;
use crate::{PeerId, bencode};

/// Most bytes of the JSON: 64 KiB and a certificate, which takes 7 kB with the largest key. Text,
/// `has` and `to` at their own limits fit even when they are written with escapes.
pub(crate) const MAX_JSON: usize = 80 << 10;

/// How many bytes are searched for the colon that ends the length prefix. A correct prefix takes 6
/// with its colon.
const MAX_PREFIX_BYTES: usize = 32;

/// The maximum nesting depth of objects and arrays. A message of Easypeers 1 needs 4, and unknown
/// keys may need more.
const MAX_DEPTH: usize = 32;

/// The most bytes of an id. Those of Easypeers 1 take about 60.
const MAX_ID_BYTES: usize = 128;

/// The most addresses in `has`, which take 43 bytes each. The list has the author's neighbours and
/// one address for each hop, so even a hundred would be unusual.
pub(crate) const MAX_HAS: usize = 512;

/// The most addresses in `to`. Easypeers 1 writes one.
pub(crate) const MAX_TO: usize = 32;

/// Why a message is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// No colon where the prefix should end.
    #[error("length prefix is missing")]
    Prefix,
    /// More than [`MAX_JSON`] bytes.
    #[error("json of {0} bytes is too long")]
    TooLong(usize),
    /// Not UTF-8, not a JSON object, or a lone surrogate in a key or text that is read.
    #[error("not a json object")]
    Json,
    /// Objects and arrays too deep inside each other.
    #[error("nested too deeply")]
    Depth,
    /// `id` is not a string, or too long.
    #[error("id is missing or too long")]
    Id,
    /// `from` is not an address in lower-case hex.
    #[error("from is not an address")]
    From,
    /// `message` is not a string. Easypeers 1 drops such messages too, or fails on them.
    #[error("message is not a text")]
    NotText,
    /// `message` is longer than [`MAX_TEXT`] bytes.
    #[error("text of {0} bytes is too long")]
    TextLength(usize),
    /// `has` or `to` is longer than [`MAX_HAS`] or [`MAX_TO`].
    #[error("too many addresses in a list")]
    TooManyAddresses,
}

/// A message as received. Nothing in it is verified; with the feature `compat`, `verify` checks its
/// certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message<'a> {
    /// Any string. A message with a known id is a duplicate.
    pub id: Cow<'a, str>,
    /// The text.
    pub text: Cow<'a, str>,
    /// The author's address, as claimed.
    pub from: PeerId,
    /// The addresses in `has`, skipping entries that are not addresses. `None` if there is no
    /// array: such a message is not forwarded.
    pub has: Option<Vec<PeerId>>,
    /// The addresses in `to`, skipping entries that are not addresses. `None` means everybody.
    pub to: Option<Vec<PeerId>>,
    json: &'a str,
    /// The text of the array `has`, as a slice of `json`.
    raw_has: Option<&'a str>,
    certificate: Option<&'a str>,
}

impl<'a> Message<'a> {
    /// Reads the payload of an extended message, prefix and JSON.
    ///
    /// # Errors
    /// [`MessageError`]. Easypeers 1 drops such a message silently and keeps the link.
    pub fn decode(payload: &'a [u8]) -> Result<Self, MessageError> {
        let prefix = payload.iter().take(MAX_PREFIX_BYTES);
        let prefix = prefix.take_while(|byte| **byte != b':').count();
        let json = match payload.get(prefix..) {
            Some([b':', json @ ..]) if prefix < MAX_PREFIX_BYTES => json,
            _ => return Err(MessageError::Prefix),
        };
        if json.len() > MAX_JSON {
            return Err(MessageError::TooLong(json.len()));
        }
        Self::decode_json(std::str::from_utf8(json).map_err(|_| MessageError::Json)?)
    }

    fn decode_json(json: &'a str) -> Result<Self, MessageError> {
        if !json::is_shallow(json, MAX_DEPTH) {
            return Err(MessageError::Depth);
        }
        let fields = json::fields(json, ["id", "has", "message", "from", "to", "certificate"]);
        let [id, has, message, from, to, certificate] = fields.ok_or(MessageError::Json)?;
        let id = id.and_then(json::text).ok_or(MessageError::Id)?;
        if id.len() > MAX_ID_BYTES {
            return Err(MessageError::Id);
        }
        let text = message.and_then(json::text).ok_or(MessageError::NotText)?;
        if text.len() > MAX_TEXT {
            return Err(MessageError::TextLength(text.len()));
        }
        let from = from.and_then(address).ok_or(MessageError::From)?;
        let raw_has = has.filter(|has| has.get().starts_with('['));
        // The values that are falsy in JavaScript mean that there is no receiver, as in a
        // broadcast.
        let to = match to {
            None => None,
            Some(to) => match to.get() {
                "null" | "false" | "0" | "\"\"" => None,
                list if list.starts_with('[') => Some(addresses(to, MAX_TO)?),
                _ => Some(address(to).into_iter().collect()),
            },
        };
        Ok(Self {
            id,
            text,
            from,
            has: raw_has.map(|has| addresses(has, MAX_HAS)).transpose()?,
            to,
            json,
            raw_has: raw_has.map(RawValue::get),
            certificate: certificate.map(RawValue::get),
        })
    }

    /// The JSON of `certificate`, as received.
    #[must_use]
    pub const fn certificate(&self) -> Option<&'a str> {
        self.certificate
    }

    /// Appends the payload to forward: the same text with `me` at the end of `has`. Returns `false`
    /// and appends nothing if there is no array `has`, or if the text would be too long for us to
    /// read.
    #[must_use]
    pub fn write_forward(&self, me: PeerId, out: &mut Vec<u8>) -> bool {
        let (Some(raw_has), Some(has)) = (self.raw_has, &self.has) else {
            return false;
        };
        // `raw_has` is a part of `json` and ends with the bracket before which `me` goes.
        let start = (raw_has.as_ptr() as usize).saturating_sub(self.json.as_ptr() as usize);
        let Some(ids) = raw_has.strip_suffix(']') else {
            return false;
        };
        let (before, after) = self.json.split_at(start.saturating_add(ids.len()));
        let empty = ids.trim_start_matches('[').trim().is_empty();
        let entry = format!("{}\"{me}\"", if empty { "" } else { "," });
        let json = [before, &entry, after].concat();
        if json.len() > MAX_JSON || has.len() >= MAX_HAS {
            return false;
        }
        bencode::write_bytes(json.as_bytes(), out);
        true
    }
}

/// The fields of a message that we send.
#[derive(Debug, Clone, Copy)]
pub struct Outgoing<'a> {
    /// The message's id. See [`message_id`].
    pub id: &'a str,
    /// The neighbours that we send the message to. They forward it only to peers that are not in
    /// this list.
    pub has: &'a [PeerId],
    /// At most [`MAX_TEXT`] bytes.
    pub text: &'a str,
    /// Our address.
    pub from: PeerId,
    /// The receiver of a direct message.
    pub to: Option<PeerId>,
    /// The JSON of the certificate, from `certificate::PublicKey::certify`.
    pub certificate: &'a str,
}

impl Outgoing<'_> {
    /// Appends the payload, its keys in the order in which Easypeers 1 writes them.
    pub fn write(&self, out: &mut Vec<u8>) {
        let list = |ids: &[PeerId]| {
            let ids: Vec<String> = ids.iter().map(|id| format!("\"{id}\"")).collect();
            format!("[{}]", ids.join(","))
        };
        let to = self.to.map(|to| format!("\"to\":{},", list(&[to])));
        let quote = |text| serde_json::to_string(text).unwrap_or_default();
        let json = format!(
            r#"{{"id":{},"has":{},"message":{},"from":"{}",{}"certificate":{}}}"#,
            quote(self.id),
            list(self.has),
            quote(self.text),
            self.from,
            to.unwrap_or_default(),
            self.certificate,
        );
        bencode::write_bytes(json.as_bytes(), out);
    }
}

/// An id as Easypeers 1 makes it: SHA-1 of the text, each UTF-16 unit of it cut to its low byte, in
/// hex, and a fraction in [0, 1) drawn from `random`.
#[must_use]
pub fn message_id(text: &str, random: u64) -> String {
    let latin1: Vec<u8> = text.encode_utf16().map(|unit| unit as u8).collect();
    let hash = PeerId::new(Sha1::digest(latin1).into());
    // The fraction has sixteen digits, like a double. Integer arithmetic keeps the code that prints
    // floats out of the browser package. The product of 53 and 54 bits fits into 128 bits, and the
    // result into 64.
    let digits = (u128::from(random >> 11).wrapping_mul(10_000_000_000_000_000) >> 53) as u64;
    let fraction = format!("0.{digits:016}");
    format!(
        "{hash}{}",
        fraction.trim_end_matches(['0']).trim_end_matches('.')
    )
}

/// Reads an address in lower-case hex, as Easypeers 1 writes it. Upper case is refused, because the
/// certificate is checked against the lower-case text.
fn address(value: &RawValue) -> Option<PeerId> {
    let text = json::text(value)?;
    let lower = !text.bytes().any(|byte| byte.is_ascii_uppercase());
    lower.then(|| text.parse().ok()).flatten()
}

/// The addresses in a JSON array of at most `most` entries.
fn addresses(list: &RawValue, most: usize) -> Result<Vec<PeerId>, MessageError> {
    let items: Vec<&RawValue> = serde_json::from_str(list.get()).map_err(|_| MessageError::Json)?;
    if items.len() > most {
        return Err(MessageError::TooManyAddresses);
    }
    Ok(items.into_iter().filter_map(address).collect())
}
