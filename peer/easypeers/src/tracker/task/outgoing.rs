//! Encodes the commands of the driver (the peer's main task) as JSON messages of the WebTorrent
//! tracker protocol.
//!
//! An *announce* joins a room and carries WebRTC offers for other peers. An *answer* replies to
//! another peer's offer.

use std::sync::Arc;

use easypeers_core::schedule::Deficit;
use easypeers_proto::OfferId;
use easypeers_proto::tracker::extensions::AnnounceExtensions;
use easypeers_proto::tracker::{Announce, Answer, ClientMessage, Event, Offer, Scrape};
use serde::Serialize;
use serde_json::value::RawValue;

use super::Task;
use crate::rt;
use crate::tracker::Command;

/// The size limit of an announce. Offers are left out until it fits or only one is left. The
/// tracker `aquatic_ws` closes the connection if a frame is larger.
const MAX_ANNOUNCE_BYTES: usize = 16 << 10;

impl Task {
    /// Returns the message to send for a command, or `None` if it needs none. For an announce, it
    /// also schedules the next one, and adds the Easypeers extensions that we want from the
    /// tracker.
    pub(super) fn message(&mut self, command: Command) -> Option<String> {
        Some(match command {
            Command::Announce(offers) => {
                let event = if self.joined {
                    Event::Update
                } else {
                    Event::Started
                };
                self.joined = true;
                self.unanswered = self.unanswered.saturating_add(1);
                self.schedule.announced(self.clock.now(), rt::fraction());
                // The fallback id identifies a tracker that can relay connections over WebSockets.
                // A tracker node changes its id when it adopts that of its cluster. An outdated id
                // may be why this peer has no connections, so ask for it again.
                let has_no_link =
                    matches!(self.schedule.deficit(), Deficit::Alone | Deficit::Isolated);
                let extensions = AnnounceExtensions {
                    fallback: has_no_link || self.routes.fallback(self.id).is_none(),
                    starting: self.may_be_starting,
                    user: event == Event::Started && self.signed_url.pass().is_some(),
                    follow: self.follows,
                    gone: has_no_link || event == Event::Started,
                };
                let mut offers = &offers[..];
                loop {
                    let mut announce = self.announce(event, offers);
                    extensions.append_to(&mut announce);
                    match offers {
                        [fewer @ .., _]
                            if announce.len() > MAX_ANNOUNCE_BYTES && !fewer.is_empty() =>
                        {
                            offers = fewer;
                        }
                        _ => break announce,
                    }
                }
            }
            Command::Answer { to, offer_id, sdp } => {
                let answer = description("answer", &sdp)?;
                json(&ClientMessage::Answer(Answer {
                    info_hash: self.info_hash,
                    peer_id: self.peer_id,
                    to_peer_id: to,
                    offer_id,
                    answer: &answer,
                }))
            }
            // Subscribe to document changes with an extra announce, because the next regular one
            // may be minutes away.
            Command::Follow if self.joined => return self.message(Command::Announce(Vec::new())),
            Command::Deficit(_)
            | Command::Follow
            | Command::Interval(_)
            | Command::Refresh(_)
            | Command::Check
            | Command::Eager(_) => return None,
        })
    }

    /// Encodes a standard announce, without extensions.
    pub(super) fn announce(&self, event: Event, offers: &[(OfferId, Arc<str>)]) -> String {
        let offers: Vec<(OfferId, Box<RawValue>)> = offers
            .iter()
            .filter_map(|(id, sdp)| Some((*id, description("offer", sdp)?)))
            .collect();
        json(&ClientMessage::Announce(Announce {
            info_hash: self.info_hash,
            peer_id: self.peer_id,
            event,
            complete: false,
            numwant: Some(offers.len()),
            offers: offers
                .iter()
                .map(|(offer_id, offer)| Offer {
                    offer_id: *offer_id,
                    offer,
                })
                .collect(),
            offers_skipped: 0,
        }))
    }

    /// A scrape request, which changes nothing at the tracker and so can serve as a ping.
    pub(super) fn scrape(&self) -> String {
        json(&ClientMessage::Scrape(Scrape {
            info_hashes: vec![self.info_hash],
        }))
    }
}

pub(in crate::tracker) fn json(message: &ClientMessage<'_>) -> String {
    let mut bytes = Vec::new();
    message.write_json(&mut bytes);
    // The conversion loses nothing. Binary ids are written as escapes or two-byte characters, and
    // everything else is text already.
    String::from_utf8_lossy(&bytes).into_owned()
}

/// A session description as the JSON of an `RTCSessionDescription`.
fn description(kind: &str, sdp: &str) -> Option<Box<RawValue>> {
    #[derive(Serialize)]
    struct Description<'a> {
        r#type: &'a str,
        sdp: &'a str,
    }
    serde_json::value::to_raw_value(&Description { r#type: kind, sdp }).ok()
}
