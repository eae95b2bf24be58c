//! What a peer needs to run as a service: `metrics` for Prometheus, `healthcheck` for containers,
//! and `supervisor` for systemd.

pub(crate) mod healthcheck;
pub(crate) mod metrics;
pub(crate) mod supervisor;
