//! Proxies a WebSocket of the fallback to the node of the cluster that relays its link, called the
//! *owner* (see `nodes`).
//!
//! A link's two WebSockets have the same *name*, and must end up on the same node.
//!
//! This node has already authenticated the client. It opens a WebSocket to the owner's ordinary
//! port, sends the client's IP address in a signed header, and then copies frames in both
//! directions. The owner applies the quotas. If the owner does not respond, the next node in the
//! name's ranking is tried. All nodes use the same ranking, so both ends still meet while a crashed
//! node is on the list.
//!
//! `is_another_node_ready` uses the same connections to other nodes for another purpose: a node
//! that has lost Redis asks whether its clients would be better off elsewhere.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::tracker::fallback::{self, Notice, SEGMENT};
use rustls::pki_types::ServerName;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
    BufReader, copy, split,
};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsConnector;

use super::Name;
use super::nodes::{Entry, Nodes};
use super::socket::{Io, STALL_TIMEOUT, explain, write_notice};
use super::splice::checks;
use super::ticket::Ticket;
use crate::net::socket::keep_latency_low;
use crate::net::{any_certificate, crypto};
use crate::telemetry::metrics::{Hop, LinkClosed};
use crate::ws::{CLOSE_TIMEOUT, frame};

/// The request header in which one node vouches for a client to another.
pub(crate) const HOP_HEADER: &str = "easypeers-hop";

/// How long another node may take to accept a socket. Nodes share a private network.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// How many other nodes are tried before this node takes the link itself.
const MAX_NODE_ATTEMPTS: usize = 3;

/// The longest response head that is read from another node, in bytes.
const MAX_HEAD_BYTES: u64 = 4096;

/// The first byte of a Close frame.
const CLOSE_FRAME: u8 = 0x88;

/// An open WebSocket to the owner of a name.
pub(super) struct Owner {
    io: BufReader<Box<dyn Io>>,
    /// Counts this socket against the limit on the fallback's sockets.
    _place: Ticket,
}

/// Connects to the node that owns this name. Returns `None` if this node should relay the link
/// itself.
pub(super) async fn dial_owner(nodes: &Nodes, name: Name, ticket: &Ticket) -> Option<Owner> {
    let hops = &ticket.shared.metrics.hops;
    for entry in nodes.owners(name).into_iter().take(MAX_NODE_ATTEMPTS) {
        let place = ticket.for_hop()?;
        let dialled = timeout(DIAL_TIMEOUT, Box::pin(dial(nodes, entry, name, ticket))).await;
        match dialled.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(io) => {
                hops.inc(Hop::Ok);
                return Some(Owner { io, _place: place });
            }
            Err(error) => {
                hops.inc(Hop::Error);
                // Warn only at the first, second, fourth, eighth failure and so on. This keeps the
                // log short when every link fails in the same way.
                if hops.value(Hop::Error).is_power_of_two() {
                    tracing::warn!(
                        node = %entry.address, %error,
                        "cannot pass a fallback link on to another node; if this lasts, check that \
                         node's firewall and its --cluster-advertise"
                    );
                }
            }
        }
    }
    None
}

/// Whether one of the first few other nodes passes `/readyz?strict`.
pub(super) async fn is_another_node_ready(nodes: &Nodes) -> bool {
    for entry in nodes.others().into_iter().take(MAX_NODE_ATTEMPTS) {
        let ask = async {
            let mut io = connect(nodes, entry).await?;
            let request = format!(
                "GET /readyz?strict HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n",
                entry.address
            );
            io.write_all(request.as_bytes()).await?;
            io.flush().await?;
            let mut status = String::new();
            io.take(MAX_HEAD_BYTES).read_line(&mut status).await?;
            io::Result::Ok(status.starts_with("HTTP/1.1 200 "))
        };
        if matches!(timeout(DIAL_TIMEOUT, Box::pin(ask)).await, Ok(Ok(true))) {
            return true;
        }
    }
    false
}

async fn connect(nodes: &Nodes, entry: Entry) -> io::Result<BufReader<Box<dyn Io>>> {
    let mut stream = TcpStream::connect(entry.address).await?;
    keep_latency_low(&stream);
    if nodes.needs_proxy_header(stream.local_addr()?.ip()) {
        stream.write_all(b"PROXY UNKNOWN\r\n").await?;
    }
    let io: Box<dyn Io> = if entry.is_tls {
        let connector = TlsConnector::from(any_certificate::client_config(crypto::provider())?);
        let host = ServerName::from(entry.address.ip());
        Box::new(connector.connect(host, stream).await?)
    } else {
        Box::new(stream)
    };
    Ok(BufReader::new(io))
}

/// Opens the WebSocket for the link `name` at another node, on behalf of the ticket's client.
async fn dial(
    nodes: &Nodes,
    entry: Entry,
    name: Name,
    ticket: &Ticket,
) -> io::Result<BufReader<Box<dyn Io>>> {
    let mut io = connect(nodes, entry).await?;
    let request = format!(
        "GET /{SEGMENT}?{} HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {}\r\n{HOP_HEADER}: {}\r\n\r\n",
        fallback::query(&name.0, &name.1),
        entry.address,
        tungstenite::handshake::client::generate_key(),
        entry.voucher(name, ticket.client),
    );
    io.write_all(request.as_bytes()).await?;
    io.flush().await?;
    let (mut head, mut limited) = (String::new(), (&mut io).take(MAX_HEAD_BYTES));
    while !head.ends_with("\r\n\r\n") && limited.read_line(&mut head).await? > 0 {}
    if !(head.starts_with("HTTP/1.1 101 ") && head.ends_with("\r\n\r\n")) {
        let status = head.lines().next().unwrap_or_default();
        return Err(io::Error::other(format!("it answered {status:?}")));
    }
    Ok(io)
}

/// Copies between a client and the owner until either of them closes. This node also ends the link
/// if the client loses its access, or if this node shuts down.
pub(super) async fn forward(client: Box<dyn Io>, owner: Owner, mut ticket: Ticket) {
    let (mut from_client, mut to_client) = split(client);
    let (from_owner, mut to_owner) = split(owner.io);
    let upstream = async {
        // A removed user must not go on sending by ignoring its Close frame.
        tokio::select! {
            biased;
            () = ticket.withdrawn() => {}
            _ = copy(&mut from_client, &mut to_owner) => {}
        }
        let _ = to_owner.shutdown().await;
        // The owner now closes its side, which ends the other direction.
        std::future::pending::<Infallible>().await
    };
    let downstream = async {
        let mut from_owner = BufReader::new(from_owner);
        let Ok(reason) = copy_frames(&mut from_owner, &mut to_client, &ticket).await else {
            return LinkClosed::Error;
        };
        let mut close = Vec::new();
        if reason != LinkClosed::Partner {
            let (code, text) = explain(reason);
            frame::write_close(&mut close, code, text);
        }
        let goodbye = async {
            to_client.write_all(&close).await?;
            to_client.flush().await?;
            // The owner closes once the client has answered the Close frame.
            copy(&mut from_owner, &mut tokio::io::sink()).await?;
            to_client.shutdown().await
        };
        let patience = if close.is_empty() {
            STALL_TIMEOUT
        } else {
            CLOSE_TIMEOUT
        };
        let _ = timeout(patience, goodbye).await;
        reason
    };
    let reason = tokio::select! {
        biased;
        reason = downstream => reason,
        never = upstream => match never {},
    };
    // A reason of `Partner` means that the owner closed the socket, and the owner counts that in
    // its own metrics.
    ticket.closed = Some(reason).filter(|reason| *reason != LinkClosed::Partner);
}

/// Copies whole frames from the owner, so that this node can put a text message of its own between
/// them, which announces its shutdown.
///
/// Returns why the client must be closed, which is `Partner` if the owner has sent it a Close
/// frame.
async fn copy_frames(
    owner: &mut (impl AsyncBufRead + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
    ticket: &Ticket,
) -> io::Result<LinkClosed> {
    let shared = Arc::clone(&ticket.shared);
    let (mut checks, mut closes_at, mut heard) = (checks(), None, Instant::now());
    let mut withdrawn = std::pin::pin!(ticket.withdrawn());
    loop {
        let mut frame = Vec::new();
        tokio::select! {
                    biased;
                    () = shared.draining.cancelled(), if closes_at.is_none() => {
                        write_notice(&mut frame, Notice::Draining);
                        closes_at = Some(Instant::now() + shared.grace);
                    }
                    () = sleep_until(closes_at.unwrap_or(heard)), if closes_at.is_some() => {
                        return Ok(LinkClosed::Shutdown);
                    }
                    () = &mut withdrawn => return Ok(LinkClosed::Access),
                    _ = checks.tick() => {
                        if !(ticket.is_allowed)() {
                            return Ok(LinkClosed::Access);
                        }
                        // The owner closes a silent link sooner, unless its host has vanished.
                        if heard.elapsed() >= 2 * STALL_TIMEOUT {
                            return Ok(LinkClosed::Idle);
                        }
                        continue;
                    }
                    _ = owner.fill_buf() => {
                        let Ok(Ok(read)) = timeout(STALL_TIMEOUT, read_frame(owner)).await else {
                            return Ok(LinkClosed::Error);
                        };
                        frame = read;
        heard = Instant::now();
                    }
                }
        let write = async {
            client.write_all(&frame).await?;
            client.flush().await
        };
        timeout(STALL_TIMEOUT, write).await??;
        if frame.first() == Some(&CLOSE_FRAME) {
            return Ok(LinkClosed::Partner);
        }
    }
}

/// Reads one unmasked WebSocket frame from the owner, which never sends a frame whose length needs
/// more than 16 bits.
async fn read_frame(owner: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; 2];
    owner.read_exact(&mut frame).await?;
    let length = match frame[1] {
        length @ 0..126 => u16::from(length),
        126 => {
            let length = owner.read_u16().await?;
            frame.extend_from_slice(&length.to_be_bytes());
            length
        }
        _ => return Err(io::ErrorKind::InvalidData.into()),
    };
    let header = frame.len();
    frame.resize(header + usize::from(length), 0);
    owner.read_exact(&mut frame[header..]).await?;
    Ok(frame)
}
