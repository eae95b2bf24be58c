//! Tests one tracker for `peer --doctor`.
//!
//! It sends an announce without offers under a random peer id, and compares the tracker's clock
//! with ours. If the tracker offers the *WebSocket fallback*, which relays traffic between peers
//! that cannot use WebRTC, it also opens a connection (a link) through that.

use std::time::{Duration, SystemTime};

use easypeers_proto::tracker::extensions::TrackerMessage;
use easypeers_proto::tracker::fallback::{self, Notice};
use easypeers_proto::tracker::{Announce, ClientMessage, Event, ServerMessage};
use easypeers_proto::{InfoHash, PeerId};

use crate::model::TrackerUrl;
use crate::rt::{self, Clock};
use crate::socket::{CONNECT_TIMEOUT, Connector, Received, Socket};
use crate::tracker::task::outgoing;

/// How long to wait for the response to the announce, and for the tracker to join the test link.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Visit {
    /// How many other peers the tracker counts in the room, or why it did not say.
    pub(super) others: Result<u32, String>,
    /// How many seconds this host's clock is ahead of the tracker's. `None` if the tracker was not
    /// reached or did not tell its time.
    pub(super) ahead_s: Option<i64>,
    /// The result of opening a link through the tracker. `None` if the tracker offers no WebSocket
    /// fallback for this room.
    pub(super) fallback: Option<Result<(), String>>,
}

pub(super) async fn visit(url: &TrackerUrl, swarm: InfoHash) -> Visit {
    let connector = Connector::new();
    let mut socket = match connector.connect(url, CONNECT_TIMEOUT).await {
        Ok(socket) => socket,
        Err(ended) => {
            return Visit {
                others: Err(ended.reason),
                ahead_s: None,
                fallback: None,
            };
        }
    };
    let answer = rt::timeout(RESPONSE_TIMEOUT, Box::pin(count(&mut socket, swarm))).await;
    let silent = || Err("it opens a WebSocket but does not answer an announce".to_owned());
    drop(socket);
    let date = connector.date(url).await;
    let date = date.and_then(|date| date.duration_since(SystemTime::UNIX_EPOCH).ok());
    let now_s = Clock::start().wall_ms() / 1000;
    let answer = answer.unwrap_or_else(silent);
    let fallback = match answer {
        Ok((_, true)) => Some(Box::pin(link(&connector, url, swarm)).await),
        _ => None,
    };
    Visit {
        fallback,
        others: answer.map(|(others, _)| others),
        ahead_s: date.map(|date| now_s.cast_signed() - date.as_secs().cast_signed()),
    }
}

/// Opens both ends of a link through the tracker, and waits until the tracker has joined them.
async fn link(connector: &Connector, url: &TrackerUrl, swarm: InfoHash) -> Result<(), String> {
    let url = url.sibling(fallback::SEGMENT, &fallback::query(&swarm, &rt::secret()));
    let open = || connector.connect(&url, CONNECT_TIMEOUT);
    let mut one = open().await.map_err(|ended| ended.reason)?;
    let mut other = open().await.map_err(|ended| ended.reason)?;
    let paired = rt::timeout(RESPONSE_TIMEOUT, async {
        loop {
            match one.receive().await {
                Received::Text(text) if Notice::parse(&text) == Some(Notice::Paired) => {
                    return Ok(());
                }
                Received::Closed(ended) => return Err(ended.reason),
                _ => {}
            }
        }
    });
    let paired = paired.await;
    one.close().await;
    other.close().await;
    paired.unwrap_or_else(|| Err("the tracker does not join its two ends".to_owned()))
}

/// Joins the room with an announce, and leaves it again. Returns the number of other peers, and
/// whether the tracker offers the fallback.
async fn count(socket: &mut Socket, swarm: InfoHash) -> Result<(u32, bool), String> {
    let peer_id = PeerId::new(rt::secret());
    let announce = |event| {
        outgoing::json(&ClientMessage::Announce(Announce {
            info_hash: swarm,
            peer_id,
            event,
            complete: false,
            numwant: Some(0),
            offers: Vec::new(),
            offers_skipped: 0,
        }))
    };
    let mut started = announce(Event::Started);
    fallback::ask(&mut started);
    socket.send(started).await?;
    let (all, has_fallback) = loop {
        let text = match socket.receive().await {
            Received::Text(text) => text,
            Received::Binary(_) | Received::Other => continue,
            Received::Closed(ended) => return Err(ended.reason),
        };
        match TrackerMessage::decode(&text) {
            Ok(TrackerMessage::Standard(
                ServerMessage::Announced {
                    complete,
                    incomplete,
                    ..
                },
                extensions,
            )) => {
                break (
                    complete.saturating_add(incomplete),
                    extensions.fallback.is_some(),
                );
            }
            Ok(TrackerMessage::Refused(reason, _)) => {
                return Err(format!("it refuses the topic: {reason}"));
            }
            _ => {}
        }
    };
    // If this message is lost, closing the connection has the same effect.
    let _ = socket.send(announce(Event::Stopped)).await;
    socket.close().await;
    Ok((all.saturating_sub(1), has_fallback))
}
