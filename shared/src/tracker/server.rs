//! The messages that a WebTorrent tracker sends to a client: announce response, relayed offer,
//! relayed answer, scrape response and failure.
//!
//! A *swarm* is the set of peers of one infohash. The tracker relays WebRTC offers and answers
//! between them. Trackers encode these messages, and peers decode them.

use std::borrow::Cow;
use std::io::Write;

use serde_json::value::RawValue;

use super::Action;
use crate::json::{self, Json};
use crate::{InfoHash, OfferId, PeerId};

/// The failure reason for a peer id that another connection is using.
pub const PEER_ID_IN_USE: &str = "peer_id is in use by another connection";

/// A message to a client.
#[derive(Debug, Clone)]
pub enum ServerMessage<'a> {
    /// The response to an announce.
    Announced {
        /// The swarm.
        info_hash: InfoHash,
        /// Seconds until the next announce is expected.
        interval: u32,
        /// Number of seeders.
        complete: u32,
        /// Number of leechers, the announcing peer included if it is one.
        incomplete: u32,
    },
    /// Another peer's offer.
    Offer {
        /// The swarm.
        info_hash: InfoHash,
        /// The peer that made the offer.
        peer_id: PeerId,
        /// Chosen by that peer. The answer must repeat it.
        offer_id: OfferId,
        /// The session description, byte for byte.
        offer: Json<'a>,
    },
    /// Another peer's answer to an offer of this client.
    Answer {
        /// The swarm.
        info_hash: InfoHash,
        /// The peer that answers.
        peer_id: PeerId,
        /// The offer that is answered.
        offer_id: OfferId,
        /// The session description, byte for byte.
        answer: Json<'a>,
    },
    /// The response to a scrape: one entry for each infohash in it. An unknown swarm has zeros.
    Scraped(Cow<'a, [ScrapeEntry]>),
    /// A refusal. The socket stays open.
    Failure {
        /// The action that was refused, if it could be read.
        action: Option<Action>,
        /// JSON text of the `info_hash` in the refused message, with its quotes.
        info_hash: Option<&'a str>,
        /// Why it was refused.
        reason: Cow<'a, str>,
    },
}

/// Why a text is not a message to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServerMessageError {
    /// The text is not JSON, or not a JSON object.
    #[error("not a JSON object")]
    NotAnObject,
    /// This field is missing or has another type.
    #[error("{0} is missing or malformed")]
    Field(&'static str),
}

/// Counts of one swarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrapeEntry {
    /// The swarm.
    pub info_hash: InfoHash,
    /// Number of seeders.
    pub complete: u32,
    /// Number of leechers.
    pub incomplete: u32,
    /// How many peers became seeders since the tracker has known the swarm.
    pub downloaded: u32,
}

impl<'a> ServerMessage<'a> {
    /// Appends the message as JSON.
    pub fn write_json(&self, out: &mut Vec<u8>) {
        match self {
            Self::Announced {
                info_hash,
                interval,
                complete,
                incomplete,
            } => {
                out.extend_from_slice(b"{\"action\":\"announce\",\"interval\":");
                write_number(*interval, out);
                out.extend_from_slice(b",\"info_hash\":");
                info_hash.write_json(out);
                out.extend_from_slice(b",\"complete\":");
                write_number(*complete, out);
                out.extend_from_slice(b",\"incomplete\":");
                write_number(*incomplete, out);
                out.push(b'}');
            }
            Self::Offer {
                info_hash,
                peer_id,
                offer_id,
                offer,
            } => {
                write_relayed(info_hash, peer_id, offer_id, b",\"offer\":", offer, out);
            }
            Self::Answer {
                info_hash,
                peer_id,
                offer_id,
                answer,
            } => {
                write_relayed(info_hash, peer_id, offer_id, b",\"answer\":", answer, out);
            }
            Self::Scraped(entries) => write_scraped(entries, out),
            Self::Failure {
                action,
                info_hash,
                reason,
            } => {
                out.push(b'{');
                if let Some(action) = action {
                    let _ = write!(out, "\"action\":\"{}\",", action.as_str());
                }
                if let Some(info_hash) = info_hash {
                    out.extend_from_slice(b"\"info_hash\":");
                    out.extend_from_slice(info_hash.as_bytes());
                    out.push(b',');
                }
                out.extend_from_slice(b"\"failure reason\":");
                // Writing a string into memory cannot fail.
                let _ = serde_json::to_writer(&mut *out, reason);
                out.push(b'}');
            }
        }
    }

    /// Decodes one message, as a client does.
    ///
    /// # Errors
    /// [`ServerMessageError`], if the text is not one of the five messages.
    pub fn decode(text: &'a str) -> Result<Self, ServerMessageError> {
        Self::from_fields(&Fields::read(text)?)
    }

    /// Tells the kind of a message by the fields that it has, because three kinds share the action
    /// `announce`.
    ///
    /// `failure reason` means a failure, `files` a scrape response, and `offer` or `answer` a
    /// relayed description. Anything else must be the response to an announce.
    pub(super) fn from_fields(fields: &Fields<'a>) -> Result<Self, ServerMessageError> {
        use ServerMessageError::Field;
        let [
            info_hash,
            peer_id,
            offer_id,
            offer,
            answer,
            interval,
            complete,
            incomplete,
            files,
            reason,
        ] = fields.standard;
        if let Some(reason) = reason {
            return Ok(Self::Failure {
                action: match fields.action.map(RawValue::get) {
                    Some("\"announce\"") => Some(Action::Announce),
                    Some("\"scrape\"") => Some(Action::Scrape),
                    _ => None,
                },
                info_hash: info_hash.map(RawValue::get),
                reason: json::text(reason).ok_or(Field("failure reason"))?,
            });
        }
        if let Some(files) = files {
            let entries = json::entries(files.get())
                .ok_or(Field("files"))?
                .into_iter();
            let entries = entries.map(|(info_hash, counts)| scrape_entry(info_hash, counts));
            let entries: Option<Vec<_>> = entries.collect();
            return Ok(Self::Scraped(entries.ok_or(Field("files"))?.into()));
        }
        let info_hash = info_hash.and_then(|json| InfoHash::from_json(json.get()).ok());
        let info_hash = info_hash.ok_or(Field("info_hash"))?;
        let Some(description) = offer.or(answer) else {
            return Ok(Self::Announced {
                info_hash,
                interval: interval.and_then(json::number).ok_or(Field("interval"))?,
                complete: complete.and_then(json::number).unwrap_or_default(),
                incomplete: incomplete.and_then(json::number).unwrap_or_default(),
            });
        };
        let peer_id = peer_id.and_then(|json| PeerId::from_json(json.get()).ok());
        let peer_id = peer_id.ok_or(Field("peer_id"))?;
        let offer_id = offer_id.and_then(|json| OfferId::from_json(json.get()).ok());
        let offer_id = offer_id.ok_or(Field("offer_id"))?;
        Ok(if offer.is_some() {
            Self::Offer {
                info_hash,
                peer_id,
                offer_id,
                offer: description.into(),
            }
        } else {
            Self::Answer {
                info_hash,
                peer_id,
                offer_id,
                answer: description.into(),
            }
        })
    }
}

/// The fields of a message before they are validated. Null means the same as no field.
pub(super) struct Fields<'a> {
    pub(super) action: Option<&'a RawValue>,
    /// The other fields of the WebTorrent protocol, in the order of the keys in `read`. The fields
    /// below are extensions of Easypeers.
    standard: [Option<&'a RawValue>; 10],
    pub(super) starting: Option<&'a RawValue>,
    pub(super) fallback: Option<&'a RawValue>,
    pub(super) anonymous: Option<&'a RawValue>,
    pub(super) code: Option<&'a RawValue>,
    pub(super) documents: Option<&'a RawValue>,
    pub(super) removals: Option<&'a RawValue>,
    pub(super) peers: Option<&'a RawValue>,
}

impl<'a> Fields<'a> {
    pub(super) fn read(text: &'a str) -> Result<Self, ServerMessageError> {
        let keys = [
            "action",
            "info_hash",
            "peer_id",
            "offer_id",
            "offer",
            "answer",
            "interval",
            "complete",
            "incomplete",
            "files",
            "failure reason",
            "starting",
            "fallback",
            "anonymous",
            "code",
            "documents",
            "removals",
            "peers",
        ];
        let fields = json::fields(text, keys).ok_or(ServerMessageError::NotAnObject)?;
        let [
            action,
            standard @ ..,
            starting,
            fallback,
            anonymous,
            code,
            documents,
            removals,
            peers,
        ] = fields.map(|field| field.filter(|value| value.get() != "null"));
        Ok(Self {
            action,
            standard,
            starting,
            fallback,
            anonymous,
            code,
            documents,
            removals,
            peers,
        })
    }
}

/// An entry of `files` in a scrape response. Absent counts are 0.
fn scrape_entry(info_hash: &RawValue, counts: &RawValue) -> Option<ScrapeEntry> {
    let [complete, incomplete, downloaded] =
        json::fields(counts.get(), ["complete", "incomplete", "downloaded"])?;
    let count = |value: Option<&RawValue>| value.map_or(Some(0), json::number);
    Some(ScrapeEntry {
        info_hash: InfoHash::from_json(info_hash.get()).ok()?,
        complete: count(complete)?,
        incomplete: count(incomplete)?,
        downloaded: count(downloaded)?,
    })
}

fn write_relayed(
    info_hash: &InfoHash,
    peer_id: &PeerId,
    offer_id: &OfferId,
    key: &[u8],
    description: &Json<'_>,
    out: &mut Vec<u8>,
) {
    out.extend_from_slice(b"{\"action\":\"announce\",\"info_hash\":");
    info_hash.write_json(out);
    out.extend_from_slice(b",\"peer_id\":");
    peer_id.write_json(out);
    out.extend_from_slice(b",\"offer_id\":");
    offer_id.write_json(out);
    out.extend_from_slice(key);
    out.extend_from_slice(description.get().as_bytes());
    out.push(b'}');
}

fn write_scraped(entries: &[ScrapeEntry], out: &mut Vec<u8>) {
    out.extend_from_slice(b"{\"action\":\"scrape\",\"files\":{");
    for (index, entry) in entries.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        entry.info_hash.write_json(out);
        let _ = write!(
            out,
            ":{{\"complete\":{},\"incomplete\":{},\"downloaded\":{}}}",
            entry.complete, entry.incomplete, entry.downloaded
        );
    }
    out.extend_from_slice(b"}}");
}

/// Appends a decimal number. An announce response has three, and `write!` is slower.
fn write_number(mut number: u32, out: &mut Vec<u8>) {
    let mut digits = [0; 10];
    let mut at = digits.len();
    loop {
        at -= 1;
        digits[at] = b'0' + (number % 10) as u8;
        number /= 10;
        if number == 0 {
            break;
        }
    }
    out.extend_from_slice(&digits[at..]);
}
