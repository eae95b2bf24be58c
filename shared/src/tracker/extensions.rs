//! The fields and messages that Easypeers adds to the WebTorrent tracker protocol.
//!
//! A peer asks for an extension with a field in its announce, which is the message that joins a
//! room or renews the membership. The tracker replies with a field in its response, or later with
//! messages of their own. `TrackerMessage` decodes everything that a peer can receive.
//!
//! The fields are decoded in the same pass as the rest of a message. White space and the order of
//! keys do not matter, and a field of the wrong type counts as absent.

use std::borrow::Cow;

use super::hints::{self, Prefix};
use super::refusal::RefusalCode;
use super::server::{Fields, ServerMessage, ServerMessageError};
use super::{fallback, gone, starting};
use crate::{PeerId, json};

/// The fields that Easypeers adds to an announce. Other trackers ignore them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AnnounceExtensions {
    /// Asks whether the tracker offers the WebSocket [`fallback`].
    pub fallback: bool,
    /// Asks whether the tracker is still [`starting`].
    pub starting: bool,
    /// Asks whether the tracker has verified the connection's user. A tracker without a token key
    /// ignores the access token that comes with a login, so logins would seem to work although the
    /// tracker could not remove any user.
    pub user: bool,
    /// Asks for [notices](hints) when one of the swarm's stored documents changes.
    pub follow: bool,
    /// Asks to be told of peers that are [`gone`], for as long as the connection lasts.
    pub gone: bool,
}

impl AnnounceExtensions {
    /// Adds the fields to the JSON of an announce.
    pub fn append_to(self, announce: &mut String) {
        if self.fallback {
            fallback::ask(announce);
        }
        if self.starting {
            starting::ask(announce);
        }
        if self.user {
            announce.pop();
            announce.push_str(",\"user\":true}");
        }
        if self.follow {
            hints::ask(announce);
        }
        if self.gone {
            gone::ask(announce);
        }
    }
}

/// The tracker's answers to [`AnnounceExtensions`]. A client that has not asked never gets them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ResponseExtensions {
    /// The tracker's id, if it offers to relay links over WebSockets.
    pub fallback: Option<[u8; 8]>,
    /// The tracker has not verified any user for this connection.
    pub anonymous: bool,
    /// The milliseconds that remain of the tracker's start-up period.
    pub starting_ms: Option<u64>,
}

impl ResponseExtensions {
    /// Adds the fields to the JSON of a response.
    pub fn append_to(self, response: &mut Vec<u8>) {
        if let Some(name) = self.fallback {
            fallback::tell(response, name);
        }
        if self.anonymous {
            response.pop();
            response.extend_from_slice(b",\"anonymous\":true}");
        }
        if let Some(left_ms) = self.starting_ms {
            starting::tell(response, left_ms);
        }
    }
}

/// Any message that a tracker sends to a peer.
#[derive(Debug, Clone)]
pub enum TrackerMessage<'a> {
    /// A message of the WebTorrent dialect other than a failure. The extensions only have a meaning
    /// for the response to an announce.
    Standard(ServerMessage<'a>, ResponseExtensions),
    /// A failure, with its text for people and its code.
    Refused(Cow<'a, str>, Option<RefusalCode>),
    /// These stored documents have changed. An empty list means that any document may have.
    Changed(Vec<Prefix>),
    /// Removals of users, as JWTs that are separated by spaces and not verified yet.
    Removed(Cow<'a, str>),
    /// The connections of these peers have ended without a goodbye, as after a crash.
    Gone(Vec<PeerId>),
}

impl<'a> TrackerMessage<'a> {
    /// Decodes one message.
    ///
    /// # Errors
    /// [`ServerMessageError`], if the text is none of these messages.
    pub fn decode(text: &'a str) -> Result<Self, ServerMessageError> {
        use ServerMessageError::Field;
        let fields = Fields::read(text)?;
        match fields.action.and_then(json::text).as_deref() {
            Some("changed") => {
                let documents = fields.documents.and_then(hints::decode);
                documents.map(Self::Changed).ok_or(Field("documents"))
            }
            Some("removed") => {
                let removals = fields.removals.and_then(json::text);
                removals.map(Self::Removed).ok_or(Field("removals"))
            }
            Some("gone") => {
                let peers = fields.peers.and_then(gone::decode);
                peers.map(Self::Gone).ok_or(Field("peers"))
            }
            _ => Ok(Self::extend(ServerMessage::from_fields(&fields)?, &fields)),
        }
    }

    /// Adds what Easypeers knows beyond the standard: the code of a failure, or a response's
    /// extensions.
    fn extend(message: ServerMessage<'a>, fields: &Fields<'a>) -> Self {
        if let ServerMessage::Failure { reason, .. } = message {
            let code = fields.code.and_then(json::text);
            let code = code.as_deref().and_then(RefusalCode::of_failure);
            return Self::Refused(reason, code);
        }
        let extensions = ResponseExtensions {
            fallback: fields.fallback.and_then(fallback::decode),
            anonymous: json::is_true(fields.anonymous),
            starting_ms: fields.starting.and_then(starting::decode),
        };
        Self::Standard(message, extensions)
    }
}

/// The JSON of [`TrackerMessage::Removed`]. A JWT needs no escaping.
#[must_use]
pub fn write_removals(jwts: &[&str]) -> String {
    format!(r#"{{"action":"removed","removals":"{}"}}"#, jwts.join(" "))
}

#[cfg(test)]
mod tests;
