//! The built-in STUN and TURN server of `--turn` (RFC 8489, RFC 8656), which runs on a thread of
//! its own. We call it the *relay*.
//!
//! The relay forwards the traffic of peers that cannot connect directly, through an *allocation*: a
//! UDP port that it opens for one client.
//!
//! A client's message passes through these modules:
//!
//! 1. `udp` or `stream` reads it from a socket, in a task that `driver` starts.
//! 2. `switch` finds the client's allocation, and decides whether the message may pass.
//! 3. `session` handles the TURN protocol, with the crate `turn-server-proto`.
//! 4. `sockets` sends the result.
//!
//! `switch`, `session`, `quota`, `destinations` and `urls` do no I/O.

mod destinations;
mod driver;
mod host;
mod hub;
mod outbox;
mod quota;
mod session;
mod shortage;
mod sockets;
mod stream;
mod switch;
mod udp;
mod urls;

use std::cmp::Reverse;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};

use axum::http::uri::Authority;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite};
use tokio::runtime::{Builder, Runtime};
use tokio_rustls::server::TlsStream;

use self::hub::Hub;
pub(crate) use self::quota::Usage;
use self::urls::Places;
use crate::core::ice::IceServers;
use crate::net::listen::{self, ListenError};
use crate::net::socket::Listener;
use crate::settings::RelaySettings;
use crate::settings::networks::Networks;
use crate::telemetry::metrics::{RelayMetrics, Transport};
use crate::telemetry::usage;

/// With port 0, how many times we try to get a port that is free for both TCP and UDP.
const MAX_PORT_ATTEMPTS: usize = 16;

/// A running relay. It stops when it is dropped.
pub(crate) struct Relay {
    /// This is `None` only while the relay is being dropped.
    runtime: Option<Runtime>,
    hub: Arc<Hub>,
    places: Places,
    /// The secret from which new credentials are made. It is a copy of the switch's first secret,
    /// so that `/ice.json` need not wait for the switch's lock.
    secret: RwLock<Vec<u8>>,
}

/// Prints only the addresses, so that the secret never appears in a log.
impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.places.fmt(f)
    }
}

impl Relay {
    /// Binds the relay's addresses and starts serving. If `secrets` is empty, it generates a random
    /// secret.
    pub(crate) fn start(
        settings: &RelaySettings,
        has_tls: bool,
        secrets: &[Vec<u8>],
        metrics: &Arc<RelayMetrics>,
    ) -> Result<Self, ListenError> {
        let secret = rand::random::<[u8; 32]>().to_vec();
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("relay")
            .enable_all()
            .build()
            .map_err(ListenError::Relay)?;
        let handle = runtime.handle().clone();
        let mut relay = Self {
            runtime: Some(runtime),
            hub: Hub::new(settings, vec![secret.clone()], metrics),
            places: Places {
                listens: Vec::new(),
                public: settings.public_address.clone(),
                has_tls,
            },
            secret: RwLock::new(secret),
        };
        relay.set_secrets(secrets);
        // Sockets belong to the runtime in which they are made.
        let _entered = handle.enter();
        for &wanted in &settings.turn_listen {
            let (address, tcp, udp) = listen(wanted).map_err(|error| ListenError::Bind {
                address: wanted.into(),
                flag: "--turn-listen",
                error,
            })?;
            relay.places.listens.push(address);
            handle.spawn(driver::accept(Arc::clone(&relay.hub), tcp));
            handle.spawn(driver::read_clients(Arc::clone(&relay.hub), udp));
        }
        handle.spawn(driver::sweep(Arc::clone(&relay.hub)));
        metrics
            .allocations_limit
            .set(settings.turn_max_allocations as i64);
        metrics.rate_limit.set(settings.turn_max_rate as i64);
        Ok(relay)
    }

    /// The addresses on which the relay listens, with the ports that the system chose.
    pub(crate) fn listens(&self) -> &[SocketAddr] {
        &self.places.listens
    }

    /// Replaces the secrets. New credentials are made with the first, and new allocations accept
    /// credentials from any of them. An empty list changes nothing.
    pub(crate) fn set_secrets(&self, secrets: &[Vec<u8>]) {
        if let Some(first) = secrets.first().filter(|first| !first.is_empty()) {
            self.hub.turn(|switch, _| switch.secrets = secrets.to_vec());
            first.clone_into(&mut self.secret.write().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Ends the allocations of these addresses, and ignores their requests from now on.
    pub(crate) fn deny(&self, addresses: &Networks) {
        self.hub.turn(|switch, _| switch.deny(addresses.clone()));
    }

    /// Adds the bytes that were relayed since the last call to the admin page's usage per IP
    /// address.
    pub(crate) fn report(&self, to: &usage::Usage, now_ms: u64) {
        for (address, bytes) in self.hub.turn(|switch, _| switch.quota.take_unreported()) {
            to.on_turn(address, bytes, now_ms);
        }
    }

    /// The `count` IP addresses for which the most bytes were relayed.
    pub(crate) fn heaviest(&self, count: usize) -> Vec<Usage> {
        let mut all = self.hub.turn(|switch, _| switch.quota.usage());
        all.sort_unstable_by_key(|usage| Reverse((usage.relayed_bytes, usage.allocations)));
        all.truncate(count);
        all
    }

    /// Adds the relay's URLs to `servers`, with credentials that are valid until `expires_s`.
    /// `site` is the `Host` header of the client's request.
    pub(crate) fn name(&self, servers: &mut IceServers, site: Option<&Authority>, expires_s: u64) {
        let (stun, turn) = self.places.urls(site);
        let secret = self.secret.read().unwrap_or_else(PoisonError::into_inner);
        servers.prepend(stun, turn, &secret, expires_s);
    }

    /// Takes over a connection from the https port, for which [`is_turn`] has returned true.
    pub(crate) fn serve_tls<S>(&self, socket: TlsStream<S>, ends: udp::Ends)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        if let Some(runtime) = &self.runtime {
            let hub = Arc::clone(&self.hub);
            runtime.spawn(stream::serve(hub, socket, Transport::Tls, ends));
        }
    }
}

/// Whether a TLS connection speaks TURN instead of HTTP. It waits for the first byte, but does not
/// consume it.
pub(crate) async fn is_turn<S: AsyncRead + AsyncWrite + Unpin>(socket: &mut TlsStream<S>) -> bool {
    // ALPN cannot tell us, because browsers offer no protocol name for TURN. A TURN request starts
    // with a zero byte.
    matches!(socket.fill_buf().await, Ok([0, ..]))
}

impl Drop for Relay {
    fn drop(&mut self) {
        // Dropping a runtime would block, which tokio forbids inside a task.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Binds one port for TCP and UDP.
fn listen(wanted: SocketAddr) -> io::Result<(SocketAddr, Listener, udp::Listener)> {
    let both = |wanted| {
        let tcp = listen::bind_tcp(wanted)?;
        let address = tcp.local_addr()?;
        let udp = udp::Listener::new(udp::bind(address)?)?;
        io::Result::Ok((address, Listener::Tcp(tcp), udp))
    };
    let mut attempts = 1..MAX_PORT_ATTEMPTS;
    loop {
        match listen::or_ipv4(wanted, both) {
            Err(error) if listen::is_port_taken(&error) => {
                if wanted.port() != 0 || attempts.next().is_none() {
                    return Err(error);
                }
            }
            bound => return bound,
        }
    }
}
