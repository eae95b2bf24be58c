//! The tracker's Prometheus metrics, whose names have the prefix `easypeers_tracker_`.
//!
//! Every label has a fixed set of values, which this module defines, and every series starts at
//! zero. No label contains an infohash, a peer id or an IP address. Each server has its own
//! registry, because tests run several servers in one process.

mod cluster;
mod fallback;
mod family;
mod relay;
mod store;

use std::sync::Arc;

use easypeers_proto::tracker::{Event, RejectReason};
use prometheus::{Histogram, IntCounter, IntGauge, IntGaugeVec, Opts, Registry};

use crate::settings::Protocol;
use crate::settings::access::Denial;
use crate::telemetry::metrics::family::{Builder, Counters, Gauges, PREFIX, labels};

pub(crate) use crate::telemetry::metrics::cluster::{
    ClusterAnswerDropped, ClusterMetrics, ClusterOfferDropped, ClusterSignalDropped, Connect,
    FrameDropped, Kind, Operation,
};
pub(crate) use crate::telemetry::metrics::fallback::{
    FallbackMetrics, Hop, LinkClosed, LinkRefused,
};
pub(crate) use crate::telemetry::metrics::family::Label;
pub(crate) use crate::telemetry::metrics::relay::{
    RelayMetrics, Transport, TurnDropped, TurnRefused,
};
pub(crate) use crate::telemetry::metrics::store::{StoreAction, StoreMetrics, StoreRefused};

labels! {
    /// The result of a backend's request to remove a user. In a refusal, the label is also the
    /// error code.
    RemovalAnswer {
        Accepted = "accepted", Repeated = "repeated", Bad = "bad_removal",
        TooMany = "too_many_removals", Unavailable = "unavailable",
    }
    /// The result of a backend's request for the users of a room. In a refusal, the label is also
    /// the error code.
    MembersAnswer { Listed = "listed", Refused = "tracker_refused", Unavailable = "unavailable" }
    /// Why a user's access token was refused although its signature is valid. `Stale` means that
    /// the token is too old for this node to tell whether its user was removed.
    UserRefused { Removed = "removed", Stale = "stale" }
    /// Why a connection ended.
    ///
    /// `Idle`: it did not answer pings. `Slow`: it stalled in reading or sending a message.
    /// `Limit`: it kept exceeding a limit. `Buffered`: the memory budget for buffers was used up.
    /// `Token`: its access token is no longer valid. `PeerId`: another connection has its peer id.
    ClosedBy {
        Client = "client", Idle = "idle", Slow = "slow", Protocol = "protocol", Limit = "limit",
        Shutdown = "shutdown", Error = "error", Buffered = "buffered", Token = "token",
        PeerId = "peer_id", Denied = "denied",
    }
    /// Why a WebSocket upgrade was refused.
    UpgradeRefused {
        BadRequest = "bad_request", Origin = "origin", ConnectionLimit = "connection_limit",
        AddressLimit = "address_limit", Rate = "rate", Draining = "draining",
        Token = "token", Protocol = "protocol",
    }
    /// What a received message was. `Limited` was over the rate limit, and `Signal` is a message of
    /// y-webrtc, PeerJS or Trystero.
    MessageKind {
        Announce = "announce", Answer = "answer", Scrape = "scrape", Invalid = "invalid",
        Limited = "limited", Signal = "signal",
    }
    /// Why a well-formed message was refused. These share a metric with the decoder's reasons for
    /// malformed messages.
    Refused {
        RateLimit = "rate_limit", Denied = "denied", NotAllowed = "not_allowed",
        SwarmLimit = "swarm_limit", AddressSwarmLimit = "address_swarm_limit",
        ConnectionSwarmLimit = "connection_swarm_limit", IdsPerSwarm = "ids_per_swarm",
        PeerIdInUse = "peer_id_in_use", ClaimLimit = "claim_limit",
        UnsolicitedAnswer = "unsolicited_answer", Token = "token", Protocol = "protocol",
    }
    /// Why a WebRTC offer was not relayed. `Outbox` means that the receiver's send queue was full.
    OfferDropped {
        Malformed = "malformed", Limit = "limit", RateLimit = "rate_limit", NoReceiver = "no_receiver",
        Outbox = "outbox_full", Gone = "receiver_gone", Draining = "draining",
    }
    /// Why an answer was not relayed.
    AnswerDropped {
        Unsolicited = "unsolicited", Gone = "receiver_gone", Outbox = "outbox_full",
    }
    /// Why a message of y-webrtc, PeerJS or Trystero did not reach a client.
    SignalDropped { NoReceiver = "no_receiver", Gone = "receiver_gone", Queue = "queue_full" }
    /// Where a relayed message came from: a client of this tracker, or a client of another node of
    /// the cluster.
    Scope { Local = "local", Remote = "remote" }
    /// With `--nearby`, what the sender and the receiver of an offer have in common. It is unknown
    /// if the sender's node does not report the sender's network.
    Closeness { Network = "network", Provider = "provider", Other = "other", Unknown = "unknown" }
    /// What `/ice.json` answered.
    IceAnswer { Served = "served", Refused = "refused" }
    /// Whether a TLS connection began with a full handshake, or with the ticket of an earlier one.
    Handshake { Full = "full", Resumed = "resumed" }
    /// How an attempt to get the certificate of `--domain` went.
    AcmeOrder { Ok = "ok", Error = "error" }
    /// Before or after compression.
    Size { Before = "before", After = "after" }
    /// How a reload went.
    Reload { Ok = "ok", Error = "error" }
}

impl Label for Event {
    const ALL: &'static [Self] = &Self::ALL;
    fn label(self) -> &'static str {
        self.as_str()
    }
    fn index(self) -> usize {
        self as usize
    }
}

impl Label for Denial {
    const ALL: &'static [Self] = &[Self::Address, Self::Origin];
    fn label(self) -> &'static str {
        match self {
            Self::Address => "address",
            Self::Origin => "origin",
        }
    }
    fn index(self) -> usize {
        self as usize
    }
}

impl Label for Protocol {
    /// The signalling protocols. The fallback has metrics of its own.
    const ALL: &'static [Self] = &[
        Self::WebTorrent,
        Self::YWebrtc,
        Self::PeerJs,
        Self::Trystero,
    ];
    fn label(self) -> &'static str {
        match self {
            Self::WebTorrent => "webtorrent",
            Self::YWebrtc => "y-webrtc",
            Self::PeerJs => "peerjs",
            Self::Trystero => "trystero",
            Self::Fallback => "fallback",
        }
    }
    fn index(self) -> usize {
        self as usize
    }
}

/// All metrics of one tracker. Their help texts are in `Metrics::new`.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) connections: IntGauge,
    pub(crate) connections_ipv6: IntGauge,
    pub(crate) connections_limit: IntGauge,
    pub(crate) http_sockets: IntGauge,
    pub(crate) connections_opened: IntCounter,
    pub(crate) connections_closed: Counters<ClosedBy>,
    pub(crate) sockets_refused: IntCounter,
    pub(crate) accept_errors: IntCounter,
    pub(crate) http_timeouts: IntCounter,
    pub(crate) tls_handshakes: Counters<Handshake>,
    pub(crate) tls_errors: IntCounter,
    pub(crate) tls_certificate_expiry: IntGauge,
    pub(crate) acme_orders: Counters<AcmeOrder>,
    pub(crate) acme_failures: IntGauge,
    pub(crate) proxy_header_errors: IntCounter,
    pub(crate) requests_refused: IntCounter,
    pub(crate) requests_denied: Counters<Denial>,
    pub(crate) upgrades_rejected: Counters<UpgradeRefused>,
    pub(crate) messages_received: Counters<MessageKind>,
    messages_undecodable: Vec<(RejectReason, IntCounter)>,
    pub(crate) messages_refused: Counters<Refused>,
    pub(crate) received_bytes: IntCounter,
    pub(crate) sent_bytes: IntCounter,
    pub(crate) deflated_bytes: Counters<Size>,
    pub(crate) inflated_bytes: Counters<Size>,
    pub(crate) announces: Counters<Event>,
    pub(crate) announce_interval: IntGauge,
    pub(crate) swarms: IntGauge,
    pub(crate) peers_complete: IntGauge,
    pub(crate) peers_incomplete: IntGauge,
    pub(crate) offers_relayed: Counters<Scope>,
    pub(crate) offers_by_closeness: Counters<Closeness>,
    pub(crate) offers_dropped: Counters<OfferDropped>,
    pub(crate) answers_relayed: Counters<Scope>,
    pub(crate) answers_dropped: Counters<AnswerDropped>,
    pub(crate) protocol_connections: Gauges<Protocol>,
    pub(crate) protocol_messages: Counters<Protocol>,
    pub(crate) signals_relayed: Counters<Protocol>,
    pub(crate) signals_dropped: Counters<SignalDropped>,
    pub(crate) topics: IntGauge,
    pub(crate) short_of_cpu: IntGauge,
    pub(crate) peers_expired: IntCounter,
    pub(crate) swarms_evicted: IntCounter,
    pub(crate) peer_ids_taken_over: IntCounter,
    pub(crate) peers_gone: IntCounter,
    pub(crate) outbox_messages: IntGauge,
    pub(crate) buffered_bytes: IntGauge,
    pub(crate) announce_duration: Histogram,
    pub(crate) sweep_duration: Histogram,
    pub(crate) swarm_peers: SwarmPeers,
    pub(crate) reloads: Counters<Reload>,
    pub(crate) ice_requests: Counters<IceAnswer>,
    pub(crate) clock_jumps: IntCounter,
    pub(crate) cluster: Arc<ClusterMetrics>,
    pub(crate) fallback: Arc<FallbackMetrics>,
    pub(crate) relay: Arc<RelayMetrics>,
    pub(crate) store: Arc<StoreMetrics>,
    pub(crate) removals: IntGauge,
    pub(crate) removals_unknown: IntGauge,
    pub(crate) removal_requests: Counters<RemovalAnswer>,
    pub(crate) members_requests: Counters<MembersAnswer>,
    pub(crate) absent_users_dropped: IntCounter,
    pub(crate) user_tokens_refused: Counters<UserRefused>,
    log_lines_lost: IntCounter,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let b = Builder(Registry::new());
        let rejected = b.family("messages_rejected_total", "reason", "Messages refused.");
        let peers = b.add(IntGaugeVec::new(
            Opts::new(format!("{PREFIX}peers"), "Peers in all swarms."),
            &["role"],
        ));
        let build = b.add(IntGaugeVec::new(
            Opts::new(
                "easypeers_build_info",
                "Always 1; the labels tell the build.",
            ),
            &["version", "revision", "rustc"],
        ));
        build
            .with_label_values(&[crate::VERSION, crate::REVISION, crate::RUSTC])
            .set(1);
        let swarm_peers = SwarmPeers::default();
        let b = Builder(b.0);
        let _ = b.0.register(Box::new(swarm_peers.clone()));
        #[cfg(target_os = "linux")]
        let _ = b.0.register(Box::new(
            prometheus::process_collector::ProcessCollector::for_self(),
        ));
        const DURATION_BUCKETS: [f64; 13] = [
            1e-5, 2e-5, 5e-5, 1e-4, 2e-4, 5e-4, 1e-3, 2e-3, 5e-3, 1e-2, 2e-2, 5e-2, 1e-1,
        ];
        Self {
            connections: b.gauge("connections", "Open WebSocket connections."),
            connections_ipv6: b.gauge("connections_ipv6", "Open WebSocket connections over IPv6."),
            connections_limit: b.gauge("connections_limit", "Most connections at once."),
            http_sockets: b.gauge(
                "http_sockets",
                "Open sockets that speak HTTP, or have not said anything yet.",
            ),
            connections_opened: b.counter("connections_opened_total", "WebSockets opened."),
            connections_closed: b.counters(
                "connections_closed_total",
                "reason",
                "WebSockets closed.",
            ),
            sockets_refused: b.counter(
                "sockets_refused_total",
                "Sockets closed before TLS: over a limit of all connections, or of their address.",
            ),
            accept_errors: b.counter(
                "accept_errors_total",
                "Failed accept calls, such as no fds.",
            ),
            http_timeouts: b.counter(
                "http_timeouts_total",
                "Sockets closed because a first request head or a TLS handshake did not come in time, \
                 or an answer was not read.",
            ),
            tls_handshakes: b.counters(
                "tls_handshakes_total",
                "kind",
                "TLS handshakes: full ones, and those of clients that returned with a ticket.",
            ),
            tls_errors: b.counter("tls_errors_total", "Failed TLS handshakes."),
            tls_certificate_expiry: b.gauge(
                "tls_certificate_expiry_seconds",
                "When the TLS certificate expires, in seconds since 1970; 0 without TLS.",
            ),
            acme_orders: b.counters(
                "acme_orders_total",
                "result",
                "Attempts to get and store a certificate for --domain.",
            ),
            acme_failures: b.gauge(
                "acme_failures",
                "Attempts to get and store a certificate that have failed since the last good one.",
            ),
            proxy_header_errors: b.counter(
                "proxy_header_errors_total",
                "Sockets of trusted proxies that did not begin with a PROXY header.",
            ),
            requests_refused: b.counter(
                "requests_refused_total",
                "HTTP requests refused with 429: too many from one address.",
            ),
            requests_denied: b.counters(
                "requests_denied_total",
                "list",
                "HTTP requests and WebSocket upgrades refused by --deny-address or --deny-origin.",
            ),
            upgrades_rejected: b.counters(
                "upgrades_rejected_total",
                "reason",
                "WebSocket upgrades refused.",
            ),
            messages_received: b.counters(
                "messages_received_total",
                "kind",
                "Messages received from clients.",
            ),
            messages_undecodable: RejectReason::ALL
                .iter()
                .map(|&reason| (reason, rejected.with_label_values(&[reason.label()])))
                .collect(),
            messages_refused: Builder::children(&rejected),
            received_bytes: b.counter("received_bytes_total", "Bytes read from WebSockets."),
            sent_bytes: b.counter(
                "sent_bytes_total",
                "Bytes of messages sent or queued; not pings, pongs and closes.",
            ),
            deflated_bytes: b.counters(
                "deflated_bytes_total",
                "size",
                "Payload of messages that were sent compressed, before and after compressing.",
            ),
            inflated_bytes: b.counters(
                "inflated_bytes_total",
                "size",
                "Payload of messages that came compressed, before and after inflating.",
            ),
            announces: b.counters("announces_total", "event", "Announces accepted."),
            announce_interval: b.gauge(
                "announce_interval_seconds",
                "When clients that announce now should do so again, on average.",
            ),
            swarms: b.gauge("swarms", "Swarms with at least one peer."),
            peers_complete: peers.with_label_values(&["complete"]),
            peers_incomplete: peers.with_label_values(&["incomplete"]),
            offers_relayed: b.counters(
                "offers_relayed_total",
                "scope",
                "Offers written to clients here, from clients here or of another node.",
            ),
            offers_by_closeness: b.counters(
                "offers_by_closeness_total",
                "closeness",
                "With --nearby, offers written to clients here, by what they share with the sender.",
            ),
            offers_dropped: b.counters("offers_dropped_total", "reason", "Offers not relayed."),
            answers_relayed: b.counters(
                "answers_relayed_total",
                "scope",
                "Answers written to clients here, from clients here or of another node.",
            ),
            answers_dropped: b.counters("answers_dropped_total", "reason", "Answers not relayed."),
            protocol_connections: b.gauges("protocol_connections", "protocol", "Open WebSocket connections by protocol."),
            protocol_messages: b.counters("protocol_messages_total", "protocol", "Messages received from clients, by protocol."),
            signals_relayed: b.counters("signals_relayed_total", "protocol", "Messages of y-webrtc, PeerJS and Trystero written to clients here."),
            signals_dropped: b.counters("signals_dropped_total", "reason", "Messages of y-webrtc, PeerJS and Trystero that did not reach a client."),
            topics: b.gauge("topics", "Topics of y-webrtc and Trystero with a subscriber."),
            short_of_cpu: b.gauge("short_of_cpu", "1 while the tracker is so busy that new clients get no compression."),
            peers_expired: b.counter("peers_expired_total", "Peers removed because they stopped announcing."),
            swarms_evicted: b.counter(
                "swarms_gave_way_total",
                "Swarms of one peer removed because the tracker was over 90 % full.",
            ),
            peer_ids_taken_over: b.counter(
                "peer_ids_taken_over_total",
                "Peer ids passed to a new connection because the old one was dead.",
            ),
            peers_gone: b.counter(
                "peers_gone_total",
                "Peers whose rooms were told that their connections had ended without a goodbye.",
            ),
            outbox_messages: b.gauge(
                "outbox_messages",
                "Messages that wait for slow receivers, at the last sweep.",
            ),
            buffered_bytes: b.gauge(
                "buffered_bytes",
                "Memory of unfinished messages, waiting messages and claims, above 16 KiB for each \
                 connection.",
            ),
            announce_duration: b.histogram(
                "announce_duration_seconds",
                "From decoded announce to response and offers written.",
                &DURATION_BUCKETS,
            ),
            sweep_duration: b.histogram(
                "sweep_duration_seconds",
                "One pass over connections and swarms.",
                &[1e-4, 1e-3, 1e-2, 1e-1, 1.0],
            ),
            swarm_peers,
            reloads: b.counters("reloads_total", "result", "Reloads of lists and TLS files."),
            ice_requests: b.counters("ice_requests_total", "result", "Requests for /ice.json."),
            clock_jumps: b.counter(
                "clock_jumps_total",
                "Times that the system's clock was set, or stood still, by more than a second.",
            ),
            cluster: Arc::new(ClusterMetrics::new(&b)),
            fallback: Arc::new(FallbackMetrics::new(&b)),
            relay: Arc::new(RelayMetrics::new(&b)),
            store: Arc::new(StoreMetrics::new(&b)),
            removals: b.gauge("removals", "Removals of users that are kept."),
            removals_unknown: b.gauge(
                "removals_unknown",
                "1 while this node cannot read the removals of its cluster.",
            ),
            removal_requests: b.counters(
                "removal_requests_total",
                "result",
                "Removals of users that were posted to this node.",
            ),
            members_requests: b.counters(
                "members_requests_total",
                "result",
                "Requests of a backend for the users of a room.",
            ),
            absent_users_dropped: b.counter(
                "absent_users_dropped_total",
                "Peers that lost their connection and no longer count as members, because too many are away.",
            ),
            user_tokens_refused: b.counters(
                "user_tokens_refused_total",
                "reason",
                "Requests whose user was removed, or whose token is too old to tell.",
            ),
            log_lines_lost: b.counter(
                "log_lines_lost_total",
                "Log lines that standard error did not take: a full disk, or a pipe that nobody reads.",
            ),
            registry: b.0,
        }
    }

    pub(crate) fn undecodable(&self, reason: RejectReason) {
        if let Some((_, counter)) = self.messages_undecodable.iter().find(|(r, _)| *r == reason) {
            counter.inc();
        }
    }

    /// Renders all metrics in Prometheus's text format, for `/metrics`.
    pub(crate) fn render(&self) -> String {
        let lost = super::log::lines_lost();
        let told = self.log_lines_lost.get();
        self.log_lines_lost.inc_by(lost.saturating_sub(told));
        let mut text = String::new();
        // Writing into a String cannot fail.
        let _ = prometheus::TextEncoder::new().encode_utf8(&self.registry.gather(), &mut text);
        text
    }
}

/// A histogram of the current swarm sizes. Each periodic scan of the swarms replaces its values,
/// whereas an ordinary histogram only grows.
#[derive(Debug, Clone)]
pub(crate) struct SwarmPeers {
    desc: prometheus::core::Desc,
    counts: Arc<std::sync::Mutex<SwarmSizes>>,
}

/// Swarms by size.
#[derive(Debug, Clone, Default)]
pub(crate) struct SwarmSizes {
    buckets: [u64; Self::BUCKET_BOUNDS.len()],
    swarms: u64,
    peers: u64,
}

impl SwarmSizes {
    const BUCKET_BOUNDS: [usize; 9] = [1, 2, 5, 10, 50, 100, 1_000, 10_000, 100_000];

    pub(crate) fn add(&mut self, peers: usize) {
        self.swarms += 1;
        self.peers += peers as u64;
        for (bucket, bound) in self.buckets.iter_mut().zip(Self::BUCKET_BOUNDS) {
            *bucket += u64::from(peers <= bound);
        }
    }
}

impl Default for SwarmPeers {
    #[expect(
        clippy::expect_used,
        reason = "the name is a constant; any start shows a bad one"
    )]
    fn default() -> Self {
        let name = format!("{PREFIX}swarm_peers");
        let help = "Peers per swarm, as of the last sweep.".to_owned();
        let desc = prometheus::core::Desc::new(name, help, Vec::new(), Default::default());
        Self {
            desc: desc.expect("a valid metric"),
            counts: Default::default(),
        }
    }
}

impl SwarmPeers {
    pub(crate) fn set(&self, sizes: SwarmSizes) {
        *self
            .counts
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner) = sizes;
    }
}

impl prometheus::core::Collector for SwarmPeers {
    fn desc(&self) -> Vec<&prometheus::core::Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<prometheus::proto::MetricFamily> {
        use prometheus::proto;
        let sizes = self
            .counts
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .clone();
        let buckets = sizes
            .buckets
            .iter()
            .zip(SwarmSizes::BUCKET_BOUNDS)
            .map(|(&count, bound)| {
                let mut bucket = proto::Bucket::default();
                bucket.set_cumulative_count(count);
                bucket.set_upper_bound(bound as f64);
                bucket
            });
        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(sizes.swarms);
        histogram.set_sample_sum(sizes.peers as f64);
        let mut metric = proto::Metric::default();
        metric.set_histogram(histogram);
        let mut family = proto::MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(proto::MetricType::HISTOGRAM);
        family.set_metric(vec![metric]);
        vec![family]
    }
}
