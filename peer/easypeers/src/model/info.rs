//! The types in which a peer reports its neighbours, its trackers and its statistics.

use std::time::Duration;

use easypeers_proto::PeerId;
use serde::{Serialize, Serializer};

/// A neighbour, as `Easypeers::peers` lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerInfo {
    /// The neighbour's peer address.
    pub address: PeerId,
    /// How long the link has been up.
    pub up: Duration,
    /// Round trip of the last ping, if there was one.
    pub rtt: Option<Duration>,
    /// Whether this peer made the offer.
    pub offered: bool,
    /// Whether the neighbour runs Easypeers 1, the older JavaScript library.
    pub compat: bool,
    /// Whether the neighbour says that it runs in a browser.
    pub browser: bool,
    /// Whether the link goes through a TURN server. A browser may switch to a direct path later.
    pub relayed: bool,
    /// Whether the link uses WebRTC or goes through the tracker. This can change while it is up.
    pub transport: super::transport::Transport,
}

/// A tracker, as `Easypeers::trackers` lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrackerInfo {
    /// The tracker's URL, without the value of an access token.
    pub url: String,
    /// Whether the tracker is connected.
    pub connected: bool,
    /// How many members the tracker counts in the room, including this peer.
    pub members: Option<u32>,
    /// Why the tracker is not connected and when the next attempt is, or what it has refused.
    pub trouble: Option<String>,
    /// Whether the last attempt found no program listening on the tracker's port. This is for the
    /// program `peer`, and not part of the API.
    #[doc(hidden)]
    pub is_port_closed: bool,
}

/// Counts since the peer joined, and current sizes. Serde writes the field names in camel case, as
/// in JavaScript.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Stats {
    /// Links up now.
    pub links: u64,
    /// The highest number of members that any tracker counts in the room, including this peer.
    pub members: Option<u32>,
    /// Links that came up.
    pub links_opened: u64,
    /// WebRTC connections made, including offers that nobody answered.
    pub connections_created: u64,
    /// Links refused before they came up, by reason: `wrong_topic_key`, `bad_signature` and so on.
    /// All reasons are listed.
    #[serde(serialize_with = "write_map")]
    pub links_refused: Vec<(&'static str, u64)>,
    /// Messages that this peer sent.
    pub messages_sent: u64,
    /// Messages given to the application.
    pub messages_received: u64,
    /// Copies of messages that this peer has forwarded to neighbours.
    pub messages_forwarded: u64,
    /// Messages that arrived although this peer already had them.
    pub duplicates: u64,
    /// Links, messages and frames refused: bad proofs, wrong lengths, replays.
    pub rejected: u64,
    /// Messages that were not passed on because a neighbour was too slow. It fetches them later.
    pub dropped: u64,
    /// Requests for new links that were dropped because a neighbour forwarded too many of them. A
    /// few are normal in a small room.
    pub link_requests_dropped: u64,
    /// Lookups, repairs and other protocol frames that were dropped because the room caused too
    /// many of them at once.
    pub frames_over_budget: u64,
    /// Bytes written to links.
    pub bytes_sent: u64,
    /// Bytes read from links.
    pub bytes_received: u64,
    /// Bytes that neighbours have received from this peer over QUIC. They are included in
    /// `bytes_sent`.
    pub quic_bytes_sent: u64,
    /// QUIC connections that failed or never came up. The data channel took over each time.
    pub quic_failures: u64,
}

fn write_map<S: Serializer>(counts: &[(&str, u64)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(counts.iter().copied())
}

impl Stats {
    /// How many links were refused for this reason. `None` if there is no such reason.
    #[must_use]
    pub fn refused(&self, reason: &str) -> Option<u64> {
        let mut refused = self.links_refused.iter();
        refused.find_map(|(other, count)| (*other == reason).then_some(*count))
    }
}
