//! Identifies the client behind an HTTP request, the *visitor*, by its IP address and origin.
//!
//! The visitor is checked against the deny lists. Its requests, its refusals and the bytes that it
//! sends through the WebSocket fallback are counted for the admin page.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::http::{HeaderMap, Response, header};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::client_address::client_address;
use crate::fallback::Io;
use crate::session::state::TrackerState;
use crate::settings::access::{Denial, is_own_page};
use crate::telemetry::refusals::Refusal;
use crate::telemetry::usage::{Counter, Visit};

/// An origin is truncated to this length. A real one is shorter, because a host name has at most
/// 253 bytes.
const MAX_ORIGIN_BYTES: usize = 300;

/// The client of a request.
#[derive(Debug, Clone)]
pub(super) struct Visitor {
    pub(super) address: IpAddr,
    /// The header `Origin`, reduced to printable ASCII. It is empty for a client that is not a
    /// browser.
    origin: String,
    /// Whether the request comes from a page of another website.
    is_cross_origin: bool,
}

impl Visitor {
    /// Identifies the sender of a request. `peer` is the other end of the socket, which may be a
    /// proxy.
    pub(super) fn of(state: &TrackerState, peer: IpAddr, headers: &HeaderMap) -> Self {
        Self::at(client_address(&state.addresses, peer, headers), headers)
    }

    /// Describes the sender of a request whose IP address is already known.
    pub(super) fn at(address: IpAddr, headers: &HeaderMap) -> Self {
        let origin = headers.get(header::ORIGIN);
        let bytes = origin.into_iter().flat_map(|origin| origin.as_bytes());
        let printable = |byte: &u8| match byte {
            b' '..=b'~' => char::from(*byte),
            _ => '?',
        };
        let origin: String = bytes.take(MAX_ORIGIN_BYTES).map(printable).collect();
        let host = headers
            .get(header::HOST)
            .and_then(|host| host.to_str().ok());
        let is_own = host.is_some_and(|host| is_own_page(&origin, host));
        Self {
            address,
            is_cross_origin: !origin.is_empty() && !is_own,
            origin,
        }
    }

    /// The deny list that this client is on, if any.
    pub(super) fn denial(&self, state: &TrackerState) -> Option<Denial> {
        state.access().denial(self.address, &self.origin)
    }

    /// Whether the current lists of addresses and origins allow this client.
    pub(super) fn is_admitted(&self, state: &TrackerState) -> bool {
        self.denial(state).is_none()
            && (!self.is_cross_origin || state.access().allows_origin(&self.origin))
    }

    /// Counts an open connection of this client until the result is dropped.
    pub(super) fn visit(&self, state: &TrackerState) -> Visit {
        let mut visit = state
            .usage
            .visit(self.address, &self.origin, state.clock.now_ms());
        visit.is_cross_origin = self.is_cross_origin;
        visit
    }

    /// Adds to this client's entries in the admin lists.
    pub(super) fn count(&self, state: &TrackerState, counter: Counter, amount: usize) {
        let client = (self.address, Some(self.origin.as_str()));
        state
            .usage
            .add(client, counter, amount as u64, state.clock.now_ms());
    }

    /// Reports a refusal to the operator, if the response was marked by [`refusing`].
    pub(super) fn on_response(&self, state: &TrackerState, response: &Response<Body>) {
        if let Some(refusal) = response.extensions().get::<Refusal<'static>>() {
            state.on_refusal(self.address, Some(&self.origin), refusal);
        }
    }
}

/// Marks a response as a refusal that the operator should see.
pub(super) fn refusing(mut response: Response<Body>, refusal: Refusal<'static>) -> Response<Body> {
    response.extensions_mut().insert(refusal);
    response
}

/// Wraps a socket of the WebSocket fallback, so that the bytes read from it count as its client's
/// relayed bytes.
///
/// `visit` is `None` for a socket that another node of the cluster has forwarded, because that node
/// does the counting.
pub(super) fn counted(io: Box<dyn Io>, visit: Option<Visit>) -> Box<dyn Io> {
    match visit {
        Some(visit) => Box::new(Counted { io, visit }),
        None => io,
    }
}

struct Counted {
    io: Box<dyn Io>,
    visit: Visit,
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buffer))?;
        self.visit.on_relayed(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
