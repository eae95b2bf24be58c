//! The metrics of the WebSocket fallback, which carries links between peers that cannot use WebRTC.
//! A tracker that has switched it off exports them at zero.

use easypeers_proto::tracker::fallback::Limit;
use prometheus::{IntCounter, IntGauge};

use crate::telemetry::metrics::family::{Builder, Counters, Label, labels};

labels! {
    /// Why a request for a link was refused before the WebSocket upgrade. `Off` means that the
    /// fallback is disabled, and `Hop` that a forwarded request did not come from a node of the
    /// cluster.
    LinkRefused {
        BadRequest = "bad_request", Origin = "origin", Token = "token", Infohash = "infohash",
        Off = "off", Rate = "rate", Limit = "limit", AddressLimit = "address_limit",
        Draining = "draining", Hop = "hop", Budget = "budget",
    }
    /// Why a socket of a link was closed.
    ///
    /// `Partner`: the other end closed. `Unpaired`: the other end never arrived. `Taken`: the link
    /// has two ends already. `WaitLimit`: too many sockets of the address wait for their other end.
    /// `Slow`: the client stopped reading. `Access`: the client is no longer allowed.
    LinkClosed {
        Client = "client", Partner = "partner", Unpaired = "unpaired", Taken = "taken",
        WaitLimit = "wait_limit", Oversized = "oversized", Protocol = "protocol", Idle = "idle",
        Slow = "slow", Access = "access", Shutdown = "shutdown", Error = "error",
    }
    /// How an attempt to pass a socket on to another node went.
    Hop { Ok = "ok", Error = "error" }
}

impl Label for Limit {
    const ALL: &'static [Self] = &[Self::Link, Self::Address, Self::Total];
    fn label(self) -> &'static str {
        match self {
            Self::Link => "link",
            Self::Address => "address",
            Self::Total => "total",
        }
    }
    fn index(self) -> usize {
        self as usize
    }
}

#[derive(Debug)]
pub(crate) struct FallbackMetrics {
    pub(crate) links: IntGauge,
    pub(crate) waiting: IntGauge,
    pub(crate) sockets: IntGauge,
    pub(crate) sockets_limit: IntGauge,
    pub(crate) forwarded_bytes: IntCounter,
    pub(crate) allowance: IntGauge,
    pub(crate) allowance_limit: IntGauge,
    pub(crate) throttled_seconds: Counters<Limit>,
    pub(crate) refused: Counters<LinkRefused>,
    pub(crate) closed: Counters<LinkClosed>,
    pub(crate) other_nodes: IntGauge,
    pub(crate) hops: Counters<Hop>,
}

impl FallbackMetrics {
    pub(super) fn new(b: &Builder) -> Self {
        Self {
            links: b.gauge(
                "fallback_links",
                "Links between peers that this tracker carries.",
            ),
            waiting: b.gauge(
                "fallback_waiting",
                "Sockets that wait for the other end of their link.",
            ),
            sockets: b.gauge(
                "fallback_sockets",
                "Open sockets of the fallback, including those to other nodes.",
            ),
            sockets_limit: b.gauge(
                "fallback_sockets_limit",
                "Most sockets of the fallback at once; 0 if it is off.",
            ),
            forwarded_bytes: b.counter(
                "fallback_forwarded_bytes_total",
                "Payload that was forwarded from one end of a link to the other.",
            ),
            allowance: b.gauge(
                "fallback_allowance_bytes",
                "The part of --fallback-budget that can be used right now.",
            ),
            allowance_limit: b.gauge(
                "fallback_allowance_limit_bytes",
                "The allowance after a long pause; 0 if the fallback is off or unlimited.",
            ),
            throttled_seconds: b.counters(
                "fallback_throttled_seconds_total",
                "limit",
                "Seconds in which a quota slowed a link down, summed over all links.",
            ),
            refused: b.counters(
                "fallback_refused_total",
                "reason",
                "Requests for a link that were refused before the WebSocket upgrade.",
            ),
            closed: b.counters(
                "fallback_closed_total",
                "reason",
                "Sockets of links closed.",
            ),
            other_nodes: b.gauge(
                "fallback_other_nodes",
                "Other nodes of the cluster to which sockets can be passed on.",
            ),
            hops: b.counters(
                "fallback_hops_total",
                "result",
                "Attempts to pass a socket on to the node that owns its link.",
            ),
        }
    }
}
