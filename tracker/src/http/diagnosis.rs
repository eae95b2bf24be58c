//! Tells the operator about mistakes in the network in front of the tracker.
//!
//! These mistakes cannot be seen in the settings, only in the requests that arrive. Each one is
//! logged once for the life of the process, so clients cannot fill the log.
//!
//! The mistakes are a reverse proxy or a port forwarder that hides the addresses of clients, and a
//! closed UDP port of `--turn`.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use axum::http::uri::Authority;

use crate::telemetry::metrics::RelayMetrics;

/// How long clients have to send their first STUN request. They normally do so within a second.
const FIRST_STUN_TIMEOUT: Duration = Duration::from_secs(10);

/// A sign that the address which counts as a request's client is that of a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProxyFault {
    /// It has sent `X-Forwarded-For`, but is not trusted.
    Untrusted,
    /// A trusted proxy has got the request from it, and the request names an earlier sender.
    SecondProxy,
    /// It names the client in another header than `X-Forwarded-For`.
    OtherHeader,
    /// It is trusted, and has passed on a browser's request without naming the client.
    NoHeader,
    /// It is trusted, and its entry in `X-Forwarded-For` is no address.
    Unreadable,
}

/// Called for a request that counts as one from `proxy`, because of `fault`.
pub(super) fn on_proxy_fault(fault: ProxyFault, proxy: IpAddr) {
    // Private and public senders have separate warnings. Anybody on the internet can send these
    // headers, and must not use up the one warning about a real proxy.
    static WARNINGS: [[Once; 2]; 5] = [const { [const { Once::new() }; 2] }; 5];
    let is_private = is_private(proxy);
    WARNINGS[fault as usize][usize::from(is_private)].call_once(|| {
        // A public address may be that of a client, which `--log-addresses` protects.
        let (proxy, trust) = match is_private {
            true => (proxy.to_string(), "If it is your reverse proxy, add it"),
            false => ("a public IP address".to_owned(), "If you use a CDN, add its networks"),
        };
        let trust = format!("{trust} to --trusted-proxy (EASYPEERS_TRUSTED_PROXY)");
        let send = "Let the proxy send the client's IP address in X-Forwarded-For";
        let (sign, cure) = match fault {
            ProxyFault::Untrusted => ("sends X-Forwarded-For but is not a --trusted-proxy", trust),
            ProxyFault::SecondProxy => (
                "seems to be a second proxy in front of your --trusted-proxy",
                format!("{trust}, and let the inner proxy append to X-Forwarded-For"),
            ),
            ProxyFault::OtherHeader => (
                "names its clients in a header that the tracker ignores, such as X-Real-IP",
                format!("{send}, and list the proxy in --trusted-proxy"),
            ),
            ProxyFault::NoHeader => (
                "is a --trusted-proxy but sends no X-Forwarded-For",
                format!("{send}, or use --proxy-protocol"),
            ),
            ProxyFault::Unreadable => ("sends an X-Forwarded-For that is no IP address", send.to_owned()),
        };
        tracing::warn!(
            "{proxy} {sign}, so all its clients count as one address, for limits and for --nearby. {cure}"
        );
    });
}

/// Called when `client` has fetched `/ice.json` with the `Host` header `site`, and was told to use
/// the built-in TURN relay.
pub(super) fn on_relay_named(
    client: IpAddr,
    site: Option<&Authority>,
    metrics: &Arc<RelayMetrics>,
) {
    static HIDDEN: Once = Once::new();
    static IS_SECOND: AtomicBool = AtomicBool::new(false);
    static SILENT: Once = Once::new();
    if is_private(client) && site.is_some_and(|site| is_public_host(site.host())) {
        HIDDEN.call_once(|| {
            tracing::warn!(
                "--turn: a client that used a public name arrived from a private IP address. \
                 Unless it is in your own network, a port forwarder or proxy hides the addresses \
                 of clients, so STUN gives them a wrong one and they all share one limit. Forward \
                 ports with NAT, or give the container the host's network"
            );
        });
    }
    // Expect STUN traffic only after the second request. A single one may be the operator's `curl`,
    // and a connection needs two peers.
    if IS_SECOND.swap(true, Ordering::Relaxed) {
        SILENT.call_once(|| drop(tokio::spawn(expect_stun(Arc::downgrade(metrics)))));
    }
}

/// Waits, and warns if the relay has still not seen any STUN request.
async fn expect_stun(metrics: Weak<RelayMetrics>) {
    tokio::time::sleep(FIRST_STUN_TIMEOUT).await;
    // An embedded tracker may have ended meanwhile.
    if metrics
        .upgrade()
        .is_some_and(|metrics| metrics.bindings.get() == 0)
    {
        tracing::warn!(
            "--turn: clients were told to use the relay, but no STUN request has arrived, so peers \
             behind NATs cannot link directly. Open the UDP port of --turn-listen. If this host \
             has only an HTTP port, remove --turn, and peers will use a public STUN server"
        );
    }
}

fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            // 100.64.0.0/10 (RFC 6598), which hosting platforms use internally.
            let is_shared = matches!(address.octets(), [100, 64..128, ..]);
            address.is_private() || address.is_loopback() || address.is_link_local() || is_shared
        }
        IpAddr::V6(address) => {
            address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local()
        }
    }
}

fn is_public_host(host: &str) -> bool {
    let local = ["local", "localhost", "lan", "internal", "arpa"];
    match host.trim_matches(['[', ']']).parse() {
        Ok(address) => !is_private(address),
        Err(_) => (host.rsplit_once('.')).is_some_and(|(_, ending)| !local.contains(&ending)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_and_addresses_of_the_internet_are_public() {
        for host in ["peers.example.org", "203.0.113.7", "[2001:db8::1]"] {
            assert!(is_public_host(host), "{host}");
        }
        for host in "localhost tracker nas.local 172.17.0.1 100.64.0.2 [::1] [fd00::1]".split(' ') {
            assert!(!is_public_host(host), "{host}");
        }
    }
}
