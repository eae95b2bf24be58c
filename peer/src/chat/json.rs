//! The output of `peer --json`: each event is one JSON object on its own line.

use std::time::Duration;

use easypeers::{Data, Easypeers, Member, Message, PeerInfo, Stats, Status, TrackerInfo};
use serde::Serialize;

/// An event as JSON. Scripts depend on the field names.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
pub(crate) enum Line {
    /// The peer has started. `identifier` is the room's infohash.
    Ready {
        address: String,
        identifier: String,
    },
    Message {
        from: String,
        data: String,
        /// `hex` for binary data, which is written in hex digits. Absent for text.
        #[serde(skip_serializing_if = "Option::is_none")]
        encoding: Option<&'static str>,
        /// Whether the message was sent to this peer alone.
        direct: bool,
        id: String,
        /// False only for a message of Easypeers 1, the older JavaScript library, whose author is
        /// not proven.
        verified: bool,
        /// How many links the message has crossed.
        hops: u32,
        /// Whether a later message of the same sender was delivered first. Only present if true.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        late: bool,
    },
    /// A link has come up. In contrast, `Join` reports any member of the room, linked or not.
    Connect {
        peer: String,
    },
    Disconnect {
        peer: String,
    },
    Join(Who),
    Update(Who),
    Leave(Who),
    /// The answer to `/who`. `partial` says that the list does not have all members.
    Members {
        members: Vec<Who>,
        partial: bool,
        host: Option<String>,
    },
    State {
        state: &'static str,
        reason: String,
        links: usize,
    },
    /// A broadcast has been sent under this message id.
    Sent {
        id: String,
    },
    /// The outcome of `/msg`. `hops` and `rtt_ms` are present only if the message was delivered.
    Receipt {
        to: String,
        result: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        hops: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        rtt_ms: Option<f64>,
    },
    /// This many messages or events were lost, because the program was too slow or was away.
    Lagged {
        count: u64,
    },
    Error {
        message: String,
    },
    Peers {
        peers: Vec<Neighbor>,
    },
    Info {
        address: String,
        identifier: String,
        topic: String,
        trackers: Vec<Tracker>,
        max_peers: usize,
        state: &'static str,
        reason: String,
        links: usize,
        messages_sent: u64,
        messages_received: u64,
        messages_forwarded: u64,
        bytes_sent: u64,
        bytes_received: u64,
    },
}

/// A member.
#[derive(Debug, Serialize)]
pub(crate) struct Who {
    peer: String,
    name: String,
    profile: serde_json::Value,
}

impl From<&Member> for Who {
    fn from(member: &Member) -> Self {
        Self {
            peer: member.address.to_string(),
            name: member.name.clone(),
            profile: member.profile.clone(),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Neighbor {
    peer: String,
    /// The age of the link in seconds.
    up_s: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    rtt_ms: Option<f64>,
    /// Whether this peer made the WebRTC offer.
    offered: bool,
    /// Whether the neighbour runs Easypeers 1.
    compat: bool,
    /// Whether the link goes through a TURN server.
    relayed: bool,
    transport: &'static str,
}

#[derive(Debug, Serialize)]
pub(crate) struct Tracker {
    url: String,
    connected: bool,
    /// How many members the tracker counts in the room, including this peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<u32>,
    /// Why the tracker is not connected, or what it has refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<String>,
}

/// A received message.
pub(crate) fn message(message: &Message) -> Line {
    let (data, encoding) = match &message.data {
        Data::Text(text) => (text.to_string(), None),
        Data::Binary(bytes) => (hex::encode(bytes), Some("hex")),
    };
    Line::Message {
        from: message.from.to_string(),
        data,
        encoding,
        direct: message.direct,
        id: message.id.to_string(),
        verified: message.verified,
        hops: message.hops,
        late: message.late,
    }
}

/// The answer to `/peers`.
pub(crate) fn peers(peers: &[PeerInfo]) -> Line {
    Line::Peers {
        peers: peers.iter().map(neighbor).collect(),
    }
}

fn neighbor(peer: &PeerInfo) -> Neighbor {
    Neighbor {
        peer: peer.address.to_string(),
        up_s: peer.up.as_secs(),
        rtt_ms: peer.rtt.map(milliseconds),
        offered: peer.offered,
        compat: peer.compat,
        relayed: peer.relayed,
        transport: peer.transport.as_str(),
    }
}

/// The answer to `/info`.
pub(crate) fn info(topic: &str, peer: &Easypeers, status: &Status, stats: &Stats) -> Line {
    Line::Info {
        address: peer.address().to_string(),
        identifier: peer.identifier().to_string(),
        topic: topic.to_owned(),
        trackers: peer.trackers().into_iter().map(tracker).collect(),
        max_peers: peer.max_peers(),
        state: status.state.as_str(),
        reason: status.reason.clone(),
        links: status.links,
        messages_sent: stats.messages_sent,
        messages_received: stats.messages_received,
        messages_forwarded: stats.messages_forwarded,
        bytes_sent: stats.bytes_sent,
        bytes_received: stats.bytes_received,
    }
}

fn tracker(info: TrackerInfo) -> Tracker {
    Tracker {
        url: info.url,
        connected: info.connected,
        members: info.members,
        trouble: info.trouble,
    }
}

/// Milliseconds, rounded to a hundredth.
pub(crate) fn milliseconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e5).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(line: &Line) -> String {
        serde_json::to_string(line).unwrap()
    }

    #[test]
    fn events_have_the_fields_that_scripts_read() {
        let address = "ab".repeat(20);
        let ready = Line::Ready {
            address: address.clone(),
            identifier: "cd".repeat(20),
        };
        let expected = format!(
            r#"{{"event":"ready","address":"{address}","identifier":"{}"}}"#,
            "cd".repeat(20)
        );
        assert_eq!(json(&ready), expected);
        let receipt = Line::Receipt {
            to: "x".to_owned(),
            result: "delivered",
            hops: Some(2),
            rtt_ms: Some(milliseconds(Duration::from_micros(12_345))),
        };
        let expected =
            r#"{"event":"receipt","to":"x","result":"delivered","hops":2,"rtt_ms":12.35}"#;
        assert_eq!(json(&receipt), expected);
        let state = Line::State {
            state: "joined",
            reason: "2 of 6 links".to_owned(),
            links: 2,
        };
        let expected = r#"{"event":"state","state":"joined","reason":"2 of 6 links","links":2}"#;
        assert_eq!(json(&state), expected);
        assert_eq!(
            json(&Line::Lagged { count: 3 }),
            r#"{"event":"lagged","count":3}"#
        );
    }
}
