//! Checks a request for a WebSocket that is to be one end of a fallback link, and hands the socket
//! to the module `fallback`.
//!
//! A fallback link connects two peers through the tracker when WebRTC fails. In a cluster, a node
//! may forward its client's socket to another node. Such a request is a *hop*, and carries a
//! *voucher*, which proves that it comes from a node.
//!
//! Both peers open a WebSocket with the same infohash and link name in the query, and are paired by
//! those.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, Uri};
use easypeers_proto::tracker::fallback::{QueryError, SEGMENT, parse_query};
use easypeers_proto::tracker::refusal::TOKEN_FOR_ANOTHER_ROOM;
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio_rustls::server::TlsStream;

use super::client_address::client_address;
use super::upgrade::{self, check_handshake};
use super::visitor::{Visitor, counted, refusing};
use super::{grant, is_admitted};
use crate::clock::unix_s;
use crate::fallback::{HOP_HEADER, Io, Name, Ticket};
use crate::net::progress::Progress;
use crate::net::socket::Stream;
use crate::session::state::TrackerState;
use crate::settings::access::Verdict;
use crate::telemetry::metrics::{Label as _, LinkRefused, UpgradeRefused};
use crate::telemetry::refusals;

/// The link that a request names. Returns `None` if it asks for another kind of WebSocket.
pub(super) fn named(uri: &Uri) -> Option<Result<Name, QueryError>> {
    let segment = uri.path().trim_end_matches('/').rsplit('/').next();
    parse_query(uri.query().filter(|_| segment == Some(SEGMENT))?)
}

/// Responds to the upgrade request. With status 101, it also spawns a task that takes over the
/// socket.
pub(super) fn upgrade(
    state: &Arc<TrackerState>,
    peer: IpAddr,
    mut request: Request<Incoming>,
    name: Result<Name, QueryError>,
) -> Response<Body> {
    let info_hash = name.as_ref().ok().map(|(info_hash, _)| *info_hash);
    let (name, key, ticket) = match check(state, peer, &request, name) {
        Ok(accepted) => accepted,
        Err((refused, status, text)) => {
            state.metrics.fallback.refused.inc(refused);
            tracing::debug!(?refused, "link refused");
            let response = upgrade::refusal(status, text, None);
            let reason = match refused {
                LinkRefused::Draining => return response,
                // Use a separate label, because the limits on signalling connections have the same
                // labels as these.
                LinkRefused::AddressLimit | LinkRefused::Limit => "link_limit",
                _ => refused.label(),
            };
            return refusing(
                response,
                refusals::Refusal::new(reason, text).about(info_hash),
            );
        }
    };
    let is_hop = request.headers().contains_key(HOP_HEADER);
    // For a hop, the forwarding node counts the client's traffic for the admin page.
    let visit = (!is_hop).then(|| Visitor::of(state, peer, request.headers()).visit(state));
    let (state, upgraded) = (Arc::clone(state), hyper::upgrade::on(&mut request));
    tokio::spawn(async move {
        let io = upgraded.await.ok().and_then(stream);
        let io = io.map(|io| counted(io, visit));
        match state.fallback.get().zip(io) {
            Some((fallback, io)) if is_hop => fallback.serve_here(name, io, ticket).await,
            Some((fallback, io)) => fallback.serve(name, io, ticket).await,
            None => {}
        }
    });
    upgrade::switching(key, request.headers())
}

type Refusal = (LinkRefused, StatusCode, &'static str);

/// Validates the request and applies the limits. Returns the link's name, the value for
/// `Sec-WebSocket-Accept`, and a ticket that counts the socket against the limits while it lives.
fn check(
    state: &Arc<TrackerState>,
    peer: IpAddr,
    request: &Request<Incoming>,
    name: Result<Name, QueryError>,
) -> Result<(Name, HeaderValue, Ticket), Refusal> {
    let key = check_handshake(state, request).map_err(|(refused, status, text)| match refused {
        UpgradeRefused::Draining => (LinkRefused::Draining, status, text),
        _ => (LinkRefused::BadRequest, status, text),
    })?;
    let Some(fallback) = state.fallback.get() else {
        let text = "the fallback is switched off here; see --fallback-budget and --protocols";
        return Err((LinkRefused::Off, StatusCode::FORBIDDEN, text));
    };
    let name = name.map_err(|error| {
        let text = match error {
            QueryError::InfoHash => "info_hash must be 40 hexadecimal digits",
            _ => "name must be 32 hexadecimal digits",
        };
        (LinkRefused::BadRequest, StatusCode::BAD_REQUEST, text)
    })?;
    let ticket = match request.headers().get(HOP_HEADER) {
        // The node that forwards the client has checked its access, and keeps checking it.
        Some(voucher) => {
            let voucher = voucher.to_str().unwrap_or_default();
            let text = "this voucher is not from a node of this cluster";
            let client = fallback.nodes.vouched_client(name, voucher);
            let client = client.ok_or((LinkRefused::Hop, StatusCode::FORBIDDEN, text))?;
            fallback.admit(client, || true)
        }
        None => {
            let client = client_address(&state.addresses, peer, request.headers());
            let (is_allowed, is_user) = check_access(state, client, request, name)?;
            // If the token names a user, the link must end when the backend revokes that user.
            let removals = is_user.then(|| state.removals.changes.subscribe());
            fallback
                .admit(client, is_allowed)
                .map(|ticket| ticket.watching(removals))
        }
    };
    let ticket = ticket.map_err(|refused| match refused {
        LinkRefused::AddressLimit => {
            let text = "too many links from your address";
            (refused, StatusCode::TOO_MANY_REQUESTS, text)
        }
        LinkRefused::Budget => {
            let text = "the tracker's --fallback-budget has nothing left for a new link";
            (refused, StatusCode::TOO_MANY_REQUESTS, text)
        }
        _ => {
            let text = "this tracker carries as many links as it may";
            (refused, StatusCode::SERVICE_UNAVAILABLE, text)
        }
    })?;
    Ok((name, key, ticket))
}

/// Applies the same access rules as for an announce. Returns a function that checks later whether
/// the link is still allowed, and whether the client's token names a user.
fn check_access(
    state: &Arc<TrackerState>,
    client: IpAddr,
    request: &Request<Incoming>,
    (info_hash, _): Name,
) -> Result<(impl Fn() -> bool + Send + Sync + use<>, bool), Refusal> {
    if !is_admitted(state, request.headers()) {
        let text = "this tracker does not serve pages of your origin";
        return Err((LinkRefused::Origin, StatusCode::FORBIDDEN, text));
    }
    if !state.addresses.may_link(client, state.clock.now_ms()) {
        let text = "too many new connections from your address; slow down";
        return Err((LinkRefused::Rate, StatusCode::TOO_MANY_REQUESTS, text));
    }
    let grant = grant(state, request.uri(), request.headers())
        .map_err(|text| (LinkRefused::Token, StatusCode::UNAUTHORIZED, text))?;
    if !grant.covers(&info_hash) {
        let text = TOKEN_FOR_ANOTHER_ROOM;
        return Err((LinkRefused::Token, StatusCode::FORBIDDEN, text));
    }
    if state.access().verdict(&info_hash) != Verdict::Served {
        let text = "this infohash is not served here";
        return Err((LinkRefused::Infohash, StatusCode::FORBIDDEN, text));
    }
    let (state, visitor) = (Arc::clone(state), Visitor::at(client, request.headers()));
    let is_user = grant.user().is_some();
    let is_allowed = move || {
        let access = state.access();
        access.admits_still(&grant, unix_s())
            && access.verdict(&info_hash) == Verdict::Served
            && visitor.is_admitted(&state)
            && grant
                .user()
                .is_none_or(|user| state.removals.table().voiding(user).is_none())
    };
    Ok((is_allowed, is_user))
}

/// Takes the socket out of hyper. Returns `None` if the client sent frames before it had our
/// answer, which RFC 6455 forbids in section 4.1.
fn stream(upgraded: Upgraded) -> Option<Box<dyn Io>> {
    let (io, early): (Box<dyn Io>, _) = match upgraded.downcast::<TokioIo<Progress<Stream>>>() {
        Ok(parts) => (Box::new(parts.io.into_inner().into_inner()), parts.read_buf),
        Err(upgraded) => {
            let parts = upgraded.downcast::<TokioIo<TlsStream<Progress<Stream>>>>();
            let parts = parts.ok()?;
            let mut tls = parts.io.into_inner();
            tls.get_mut().0.wait_forever();
            (Box::new(tls), parts.read_buf)
        }
    };
    early.is_empty().then_some(io)
}
