//! The runtime for the WebRTC stack: tokio, with our own sockets.
//!
//! Eight things differ from the stack's tokio runtime:
//! - Drivers run as tasks of the application's runtime and end when their connection is dropped.
//! - A socket hands the driver an empty datagram after each burst. The driver writes
//!   before it handles what it read, so the answer to the last datagram of a burst would wait for
//!   the next timer: 456 ms of a connection's start. The driver skips empty datagrams.
//! - The driver does not sleep before it has had two more turns, as long as a connection is being made. Each
//!   step through a TURN server would wait for the next timer otherwise: 200 ms.
//! - An idle connection sleeps until its next check is due, see `heartbeat`.
//! - Connections may share sockets, see [`SharedPort`].
//! - A socket also reaches TURN servers over TCP and TLS, see [`Streams`].
//! - A socket takes one datagram per read, which saves 96 KiB of buffer per connection.
//! - Names of ICE servers must be found within 2 s. The driver does nothing else meanwhile, and a name server that does
//!   not answer would keep even two peers of one LAN from connecting.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use webrtc::runtime::{
    AsyncInterval, AsyncTcpListener, AsyncTcpStream, AsyncUdpSocket, JoinHandle, Runtime,
    TokioRuntime,
};

use super::nonces::Accounts;
use super::shared_port::SharedPort;
use super::socket::{LinkSocket, Setup};
use super::streams::{StreamSocket, Streams};

type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The time allowed for resolving the names of all ICE servers of a connection.
const DNS_TIMEOUT: Duration = Duration::from_secs(2);

/// The runtime of one connection.
#[derive(Debug)]
pub(super) struct LinkRuntime {
    /// Until when names may be looked up. Set by the first one.
    names_by: OnceLock<tokio::time::Instant>,
    /// Where all connections share one port: its sockets, and the connection's user fragment.
    pub(super) shared: Option<(Arc<[Arc<SharedPort>]>, String)>,
    pub(super) streams: Option<Arc<Streams>>,
    pub(super) setup: Arc<Setup>,
    accounts: Arc<Accounts>,
}

impl LinkRuntime {
    pub(super) fn new(accounts: Accounts) -> Self {
        Self {
            names_by: OnceLock::new(),
            shared: None,
            streams: None,
            setup: Arc::default(),
            accounts: Arc::new(accounts),
        }
    }

    fn udp(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let setup = Arc::clone(&self.setup);
        let Some((ports, ufrag)) = &self.shared else {
            let accounts = Arc::clone(&self.accounts);
            return Ok(Arc::new(LinkSocket::new(socket, setup, accounts)?));
        };
        // The stack bound a socket of its own, which only lends its address.
        let alias = socket.local_addr()?;
        let port = ports.iter().find(|port| port.local().ip() == alias.ip());
        let port = port.ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok(Arc::new(port.attach(ufrag, alias, setup)))
    }

    async fn in_time<T>(&self, lookup: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let by = (self.names_by).get_or_init(|| tokio::time::Instant::now() + DNS_TIMEOUT);
        let found = tokio::time::timeout_at(*by, lookup).await;
        found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl Runtime for LinkRuntime {
    fn spawn(&self, future: Boxed<'static, ()>) -> Box<dyn JoinHandle> {
        TokioRuntime.spawn(future)
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let udp = self.udp(socket)?;
        let Some(streams) = self.streams.clone() else {
            return Ok(udp);
        };
        let (setup, accounts) = (Arc::clone(&self.setup), Arc::clone(&self.accounts));
        Ok(Arc::new(StreamSocket::new(udp, streams, setup, accounts)))
    }

    fn wrap_tcp_listener(&self, _: std::net::TcpListener) -> io::Result<Arc<dyn AsyncTcpListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn connect_tcp<'a>(&'a self, _: SocketAddr) -> Boxed<'a, io::Result<Arc<dyn AsyncTcpStream>>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }

    fn resolve_host<'a>(&'a self, host: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>> {
        match Streams::resolve(host) {
            Some(stand_ins) => Box::pin(std::future::ready(Ok(stand_ins))),
            None => Box::pin(self.in_time(TokioRuntime.resolve_host(host))),
        }
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn sleep(&self, duration: Duration) -> Boxed<'static, ()> {
        if !self.setup.needs_turn() {
            return TokioRuntime.sleep(self.setup.sleep_time(duration));
        }
        let setup = Arc::clone(&self.setup);
        Box::pin(async move { setup.had_turn() })
    }

    fn interval(&self, period: Duration) -> Box<dyn AsyncInterval> {
        TokioRuntime.interval(period)
    }

    fn block_on(&self, future: Pin<Box<dyn Future<Output = ()> + '_>>) {
        TokioRuntime.block_on(future);
    }

    fn yield_now(&self) -> Boxed<'static, ()> {
        TokioRuntime.yield_now()
    }

    fn name(&self) -> &'static str {
        "easypeers"
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn name_servers_that_do_not_answer_hold_a_connection_up_once() {
        let runtime = LinkRuntime::new(Accounts {
            servers: Vec::new(),
            crypto: rtc::crypto::default_provider().unwrap(),
            experience: Arc::default(),
        });
        let start = tokio::time::Instant::now();
        for _ in 0..3 {
            let found = runtime.in_time(pending::<io::Result<()>>()).await;
            assert_eq!(found.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
        assert_eq!(start.elapsed(), DNS_TIMEOUT);
        runtime.in_time(ready(Ok(()))).await.unwrap();
    }
}
