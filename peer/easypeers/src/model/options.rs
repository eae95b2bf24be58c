//! The options of a peer, with their defaults and limits.
//!
//! An *announce* is the periodic message with which a peer tells a tracker that it is in a room.
//! *Easypeers 1* is the older JavaScript library.

use std::fmt;
#[cfg(not(target_family = "wasm"))]
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::rate::{AUTHOR_RATE, Rate};
use easypeers_proto::InfoHash;
#[cfg(feature = "compat")]
use easypeers_proto::PeerId;
use easypeers_proto::crypto::Identity;

use super::app::Allow;
use super::ice_server::IceServer;
use super::join_error::JoinError;
use super::max_peers::DEFAULT_MAX_PEERS;
use super::token::Token;
use super::tracker_url::TrackerUrl;
use super::transport::Transport;
#[cfg(not(target_family = "wasm"))]
use super::udp_ports::UdpPorts;

/// The default tracker: one on this host.
pub const DEFAULT_TRACKER: &str = "ws://localhost:3000";

/// Default time between two announces, unless the tracker asks for another.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The shortest and the longest time between two announces. More frequent announces would burden a
/// tracker, and a tracker forgets peers that announce less often.
pub(crate) const ANNOUNCE_INTERVAL_BOUNDS: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(3600));

/// Which STUN and TURN servers help through NATs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum IceServers {
    /// Use the servers in the tracker's `/ice.json`, which may list none.
    ///
    /// If no tracker has such a list, or the requests for it fail, the peer uses
    /// `stun:stun.l.google.com:19302`. The first offers wait a second for the list, and are made
    /// again if it arrives later. It uses no server if every tracker is on loopback or a private
    /// network.
    #[default]
    Auto,
    /// Use exactly these servers. An empty list means no server.
    Only(Vec<IceServer>),
}

/// Limits on what this peer accepts from others, and on what it sends. Every rate is finite, at
/// least 0.001 a second, with a burst of at least 1.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Limits {
    /// The rate of broadcasts that each peer may send. Default: 70 a second, with bursts of 200.
    ///
    /// This peer's own broadcasts wait if they exceed the rate. From other peers it accepts and
    /// forwards twice as many, so a peer that keeps to the rate loses nothing. All members of a
    /// room should use the same rate.
    pub author: Rate,
    /// The rate at which frames of up to 4 KiB are read from one neighbour. Default: 1,000 a
    /// second, with bursts of 2,000.
    ///
    /// A broadcast counts as a fifth of a frame. Excess frames wait in the neighbour's queue, and
    /// are read later.
    pub link_frames: Rate,
    /// The rate at which bytes are read from one neighbour. Default: 64 MiB a second, with bursts
    /// of 64 MiB.
    pub link_bytes: Rate,
}

impl Default for Limits {
    fn default() -> Self {
        const MIB: f32 = (1 << 20) as f32;
        Self {
            author: AUTHOR_RATE,
            link_frames: Rate::new(1000.0, 2000.0),
            link_bytes: Rate::new(64.0 * MIB, 64.0 * MIB),
        }
    }
}

/// The lowest rate per second, which is one in 17 minutes. Much lower rates would need longer waits
/// than timers support.
const MIN_PER_SECOND: f32 = 0.001;

/// The smallest burst. A token bucket that holds less than one token would never let anything pass.
const MIN_BURST: f32 = 1.0;

impl Limits {
    /// Checks that every rate lets something pass.
    pub(crate) fn check(&self) -> Result<(), JoinError> {
        let Self {
            author,
            link_frames,
            link_bytes,
        } = self;
        for (name, value, least) in [
            ("author.per_second", author.per_second, MIN_PER_SECOND),
            ("author.burst", author.burst, MIN_BURST),
            (
                "link_frames.per_second",
                link_frames.per_second,
                MIN_PER_SECOND,
            ),
            ("link_frames.burst", link_frames.burst, MIN_BURST),
            (
                "link_bytes.per_second",
                link_bytes.per_second,
                MIN_PER_SECOND,
            ),
            ("link_bytes.burst", link_bytes.burst, MIN_BURST),
        ] {
            if !value.is_finite() || value < least {
                return Err(JoinError::Limit { name, value, least });
            }
        }
        Ok(())
    }

    /// Practically no limits: for measurements, and for members that trust each other.
    #[must_use]
    pub const fn none() -> Self {
        const UNLIMITED_RATE: Rate = Rate::new(1e9, 1e9);
        Self {
            author: UNLIMITED_RATE,
            link_frames: UNLIMITED_RATE,
            link_bytes: UNLIMITED_RATE,
        }
    }
}

/// How a broadcast is sent. Start from [`SendOptions::default`] and change the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SendOptions {
    /// A key for values of which only the latest matters, such as cursors or presence.
    ///
    /// If several messages with the same key are waiting to be sent, only the newest goes out. Such
    /// a message does not wait for other messages, and never arrives after a newer one with its
    /// key. Default: every message goes out, and they arrive in order.
    pub latest: Option<String>,
}

impl SendOptions {
    /// Options with this key for [`latest`](Self::latest).
    #[must_use]
    pub fn latest(key: impl Into<String>) -> Self {
        Self {
            latest: Some(key.into()),
        }
    }
}

/// The options of a peer. Start from [`Options::default`] and change the fields.
#[derive(Clone)]
#[non_exhaustive]
pub struct Options {
    /// The name that other members see for this peer, at most 256 bytes. Default: a nickname that
    /// is derived from its address.
    pub name: String,
    /// Further data about this peer that other members see, at most 1 KiB of JSON. Default: `null`.
    pub profile: serde_json::Value,
    /// This peer links only to the members that it allows, and delivers nothing from others.
    /// Default: all are allowed.
    pub allow: Option<Allow>,
    /// How many links to keep, from [`MIN_MAX_PEERS`](crate::MIN_MAX_PEERS) to
    /// [`MAX_MAX_PEERS`](crate::MAX_MAX_PEERS). Default: 6.
    ///
    /// With the default, a peer in a room of more than seven members keeps only about three links
    /// that go through the tracker instead of WebRTC. To keep six there too, call
    /// [`Builder::max_peers`](crate::Builder::max_peers).
    pub max_peers: usize,
    /// The application has chosen `max_peers`, even if it equals the default.
    pub(crate) is_max_peers_set: bool,
    /// Time between two announces, unless the tracker asks for another; default 30 s. At least 1 s
    /// and at most 1 h; other values are adjusted.
    pub timeout: Duration,
    /// Trackers. All of them are used at once. Default: [`DEFAULT_TRACKER`].
    pub trackers: Vec<TrackerUrl>,
    /// A function that fetches access tokens. It is called before each connection to a tracker
    /// whose URL has no token, and when a tracker's document store refuses the last token.
    pub token: Option<Token>,
    /// Joins the room with this infohash, instead of the room whose infohash is derived from the
    /// topic.
    ///
    /// Peers that joined by topic admit only peers that joined by the same topic, because the
    /// topic's text is part of the secret. With a `password`, peers that joined either way admit
    /// each other.
    pub identifier: Option<InfoHash>,
    /// The keys of this peer. Default: a new identity.
    pub identity: Option<Arc<Identity>>,
    /// The address of this peer. Default: the one that is derived from the identity.
    ///
    /// Any other address requires `compat`. The peer cannot prove that it owns such an address, so
    /// all other peers treat it as a peer of Easypeers 1.
    #[cfg(feature = "compat")]
    pub address: Option<PeerId>,
    /// Only peers that use the same password can connect. Peers of Easypeers 1 know no password, so
    /// it cannot be combined with `compat`.
    pub password: Option<String>,
    /// An edit key or a view key, in place of a `password`: see
    /// [`Easypeers::new_key`](crate::Easypeers::new_key).
    pub key: Option<String>,
    /// The transports that links may use. By default a link uses WebRTC whenever that works, and
    /// goes through the tracker otherwise. With only [`Transport::WebRtc`], no data ever passes
    /// through a tracker. With only [`Transport::WebSocket`], no STUN server is asked and other
    /// peers never see this host's IP address.
    pub transports: Vec<Transport>,
    /// STUN and TURN servers.
    pub ice_servers: IceServers,
    /// Uses relayed candidates only, which hides this host's addresses behind a TURN server.
    pub relay_only: bool,
    /// Local addresses to use. Empty: those of every interface.
    #[cfg(not(target_family = "wasm"))]
    pub bind: Vec<IpAddr>,
    /// Local UDP ports to use.
    #[cfg(not(target_family = "wasm"))]
    pub udp_ports: UdpPorts,
    /// IP addresses to advertise to other peers instead of this host's own, for a host behind a NAT
    /// that maps ports one to one.
    #[cfg(not(target_family = "wasm"))]
    pub public_addresses: Vec<IpAddr>,
    /// Sends large messages to native neighbours over QUIC, which stays fast when packets are lost.
    /// Default: yes. It has no effect without the feature `quic`.
    pub quic: bool,
    /// How far back to replay broadcasts from before joining, at most five minutes. Members keep at
    /// most 4 MiB for this. Default: nothing is replayed.
    pub history: Duration,
    /// Whether this peer may become the [host](crate::Easypeers::host). Turn it off for spectators,
    /// displays and bots. Default: yes.
    pub can_host: bool,
    /// How long this peer may be silent as the host before it is replaced, at least 2 s. It steps
    /// down half a second earlier, and its successor takes over about a second later. Default: a
    /// silent host is replaced after about 12 s, and no value makes that longer.
    pub host_timeout: Option<Duration>,
    /// How much other peers may send.
    pub limits: Limits,
    /// Whether to deliver the messages of Easypeers 1 that other members relay. Default: no.
    ///
    /// Anyone may have written them, so they are never `verified` and never `direct`. With `compat`
    /// they are delivered in any case.
    pub accept_bridged: bool,
    /// Connects to peers of Easypeers 1 too. Their messages are not authenticated; see SECURITY.md.
    #[cfg(feature = "compat")]
    pub compat: bool,
}

impl fmt::Debug for Options {
    /// Leaves out the password and the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hidden = |secret: &Option<String>| secret.as_ref().map(|_| "***");
        let mut options = f.debug_struct("Options");
        options
            .field("name", &self.name)
            .field("profile", &self.profile)
            .field("allow", &self.allow)
            .field("max_peers", &self.max_peers)
            .field("timeout", &self.timeout)
            .field("trackers", &self.trackers)
            .field("token", &self.token)
            .field("identifier", &self.identifier)
            .field("identity", &self.identity)
            .field("password", &hidden(&self.password))
            .field("key", &hidden(&self.key))
            .field("transports", &self.transports)
            .field("ice_servers", &self.ice_servers)
            .field("relay_only", &self.relay_only)
            .field("quic", &self.quic)
            .field("history", &self.history)
            .field("can_host", &self.can_host)
            .field("host_timeout", &self.host_timeout)
            .field("limits", &self.limits)
            .field("accept_bridged", &self.accept_bridged);
        #[cfg(not(target_family = "wasm"))]
        options
            .field("bind", &self.bind)
            .field("udp_ports", &self.udp_ports)
            .field("public_addresses", &self.public_addresses);
        #[cfg(feature = "compat")]
        options
            .field("address", &self.address)
            .field("compat", &self.compat);
        options.finish()
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            name: String::new(),
            profile: serde_json::Value::Null,
            allow: None,
            max_peers: DEFAULT_MAX_PEERS,
            is_max_peers_set: false,
            timeout: DEFAULT_TIMEOUT,
            trackers: DEFAULT_TRACKER.parse().into_iter().collect(),
            token: None,
            identifier: None,
            identity: None,
            #[cfg(feature = "compat")]
            address: None,
            password: None,
            key: None,
            transports: vec![Transport::WebRtc, Transport::WebSocket],
            ice_servers: IceServers::Auto,
            relay_only: false,
            #[cfg(not(target_family = "wasm"))]
            bind: Vec::new(),
            #[cfg(not(target_family = "wasm"))]
            udp_ports: UdpPorts::Any,
            #[cfg(not(target_family = "wasm"))]
            public_addresses: Vec::new(),
            quic: true,
            history: Duration::ZERO,
            can_host: true,
            host_timeout: None,
            limits: Limits::default(),
            accept_bridged: false,
            #[cfg(feature = "compat")]
            compat: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_that_lets_nothing_pass_is_refused_by_its_name() {
        Limits::default().check().unwrap();
        Limits::none().check().unwrap();
        let fine = Rate::new(1.0, 1.0);
        for (rate, field) in [
            (Rate::new(0.0, 1.0), "per_second"),
            (Rate::new(-1.0, 1.0), "per_second"),
            (Rate::new(f32::NAN, 1.0), "per_second"),
            (Rate::new(f32::INFINITY, 1.0), "per_second"),
            (Rate::new(1.0, 0.5), "burst"),
            (Rate::new(1.0, f32::NAN), "burst"),
            (Rate::new(1.0, f32::INFINITY), "burst"),
        ] {
            for at in 0..3 {
                let mut rates = [fine; 3];
                rates[at] = rate;
                let [author, link_frames, link_bytes] = rates;
                let limits = Limits {
                    author,
                    link_frames,
                    link_bytes,
                };
                let Err(JoinError::Limit { name, .. }) = limits.check() else {
                    panic!("{limits:?}");
                };
                let rate = ["author", "link_frames", "link_bytes"][at];
                assert_eq!(name, format!("{rate}.{field}"));
            }
        }
        let none = Limits {
            author: Rate::new(0.0, 1.0),
            ..Limits::default()
        };
        assert_eq!(
            none.check().unwrap_err().to_string(),
            "limits.author.per_second is 0; it must be a finite number of at least 0.001"
        );
    }
}
