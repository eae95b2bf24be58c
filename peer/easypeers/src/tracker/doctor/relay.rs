//! Tests TURN servers (relays) for `peer --doctor`, each URL separately.
//!
//! Two endpoints on this machine open a WebRTC connection (a link) that may only use the relay. Its
//! handshakes succeed only if traffic flows in both directions.

use std::time::Duration;

use futures_util::future::try_join;
use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;

use crate::link::{IceServer, LinkError, LinkOptions, Transport, UdpPorts};
use crate::model::{Options, TrackerUrl};

/// How many relays are tested at once. A TURN server limits the allocations per IP address.
const MAX_CONCURRENT_RELAYS: usize = 3;

/// How long the link may take to open, once both ends have their TURN allocation.
const LINK_OPEN_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a relay is of no use.
#[derive(Debug, Clone)]
pub(super) enum Trouble {
    /// The relay gave no allocation. The reason is known only if it was reached over TCP or TLS.
    NoAllocation(Option<String>),
    /// The relay gave no allocation because it is at one of its limits, which the text names.
    Full(String),
    /// The relay gave allocations, but no link opened between them.
    NoTraffic,
    /// The relay could not be tried, for this reason.
    Unusable(String),
}

/// Tests all TURN URLs, and returns each with its result.
pub(super) async fn try_all(
    servers: &[IceServer],
    options: &Options,
) -> Vec<(String, Result<(), Trouble>)> {
    let mut tries = Vec::new();
    for server in servers {
        let is_turn = |url: &&String| url.to_ascii_lowercase().starts_with("turn");
        for url in server.urls.iter().filter(is_turn) {
            let alone = IceServer {
                urls: vec![url.clone()],
                ..server.clone()
            };
            tries.push(async move { (url.clone(), Box::pin(link(alone, options)).await) });
        }
    }
    stream::iter(tries)
        .buffered(MAX_CONCURRENT_RELAYS)
        .collect()
        .await
}

/// Opens and closes a link that may use only `server`, which has a single URL.
async fn link(server: IceServer, options: &Options) -> Result<(), Trouble> {
    let transport = Transport::new(LinkOptions {
        ice_servers: vec![server],
        relay_only: true,
        loopback: options.trackers.iter().any(TrackerUrl::is_loopback),
        announce_channel: false,
        bind: options.bind.clone(),
        // A peer that is already running may be using the ports of the options.
        udp_ports: UdpPorts::Any,
        public_addresses: Vec::new(),
        max_message: 16 << 10,
    });
    let unusable = |error: LinkError| Trouble::Unusable(error.to_string());
    let transport = transport.await.map_err(unusable)?;
    let trouble = |error| match error {
        LinkError::NoCandidate => match transport.relay_trouble() {
            Some(reason) if transport.was_relay_full() => Trouble::Full(reason),
            reason => Trouble::NoAllocation(reason),
        },
        error => unusable(error),
    };
    let offer = transport.offer().await.map_err(trouble)?;
    let answer = transport.answer(offer.sdp()).await.map_err(trouble)?;
    let sdp = answer.sdp().to_owned();
    let Ok(Ok((one, other))) =
        timeout(LINK_OPEN_TIMEOUT, try_join(offer.open(&sdp), answer.open())).await
    else {
        return Err(Trouble::NoTraffic);
    };
    // Closing both ends releases the allocations on the server.
    for end in [one, other] {
        end.split().0.close().await;
    }
    Ok(())
}
