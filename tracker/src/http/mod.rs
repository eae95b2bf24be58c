//! The tracker's HTTP server. It applies rate limits and deny lists to each request, and then
//! either upgrades it to a WebSocket or passes it to the router.
//!
//! The routes serve web pages, swarm counts, ICE servers, the document store, health checks and
//! metrics.

mod admin;
mod assets;
mod backend;
mod charts;
mod client_address;
mod counts;
mod denied;
mod diagnosis;
pub(crate) mod healthcheck;
mod ice;
mod link;
mod members;
mod metered;
mod network_host;
mod peerjs;
mod ready;
mod removals;
mod routes;
mod scrape;
mod site;
mod store;
mod trust;
mod upgrade;
mod visitor;

use std::convert::Infallible;
use std::error::Error as _;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri, header};
use easypeers_proto::tracker::refusal;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use self::client_address::Peer;
use self::visitor::{Visitor, refusing};
use crate::core::address_limits::{Phase, Slot};
use crate::session::driver::Handler;
use crate::session::protocols::route::Route;
use crate::session::state::TrackerState;
use crate::settings::token::Grant;
use crate::telemetry::refusals::Refusal;

pub(crate) use self::admin::admin_router;
pub(crate) use self::routes::router;

/// The `Retry-After` for a rate-limited client, in seconds. Its address has its full burst again by
/// then.
const RATE_LIMIT_RETRY_AFTER: &str = "10";

/// The maximum size of a request's line and headers.
const MAX_HEAD_BYTES: usize = 16 * 1024;

/// Whether the request's `Origin` may use the tracker. A request without that header always may.
fn is_admitted(state: &TrackerState, headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| (headers.get(name)).map(|text| text.to_str().unwrap_or_default());
    (state.access()).admits(text(header::ORIGIN), text(header::HOST))
}

/// What the request's access token allows, or a text that says why it is refused.
///
/// The token may be in the header `Authorization` or in the query, because a browser cannot set
/// headers on a WebSocket.
fn grant(state: &TrackerState, uri: &Uri, headers: &HeaderMap) -> Result<Grant, &'static str> {
    let header = headers.get(header::AUTHORIZATION);
    let bearer = header
        .and_then(|text| text.to_str().ok()?.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, token)| token.trim());
    let parameters = || uri.query().into_iter().flat_map(|query| query.split('&'));
    let token = bearer.or_else(|| parameters().find_map(|text| text.strip_prefix("token=")));
    state.grant(token)
}

/// The headers of a response with status 401, for an error of [`grant`]. They say how to
/// authenticate (RFC 9110, section 11.6.1), and give the refusal a code that scripts of other
/// origins may read.
fn challenge(error: &str) -> [(HeaderName, HeaderValue); 3] {
    let code = match error {
        refusal::USER_REMOVED => refusal::REMOVED_CODE,
        _ => "bad_token",
    };
    let headers = [
        (header::WWW_AUTHENTICATE, "Bearer"),
        (HeaderName::from_static(refusal::HEADER), code),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, refusal::HEADER),
    ];
    headers.map(|(name, value)| (name, HeaderValue::from_static(value)))
}

/// Serves HTTP on one socket until it closes or is upgraded.
///
/// `peer` is the IP address at the other end, which may be a proxy. `handler` creates the protocol
/// handler for a WebSocket.
pub(crate) async fn serve<S, F, H>(
    state: &Arc<TrackerState>,
    stream: S,
    peer: IpAddr,
    router: Router,
    handler: F,
    stop: CancellationToken,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    H: Handler,
    F: Fn(Route) -> H,
{
    // A *slot* counts one open socket against the limit of an IP address. This one is used only for
    // the sockets of trusted proxies; see `may_ask`.
    let place = Mutex::new(None);
    let is_proxy = state.addresses.is_trusted(peer);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(Peer(peer));
        let upgraded = upgrade::is_wanted(request.headers());
        let router = router.clone();
        // A WebSocket takes a slot of its own when it opens, so it needs no HTTP slot.
        let place = (!upgraded).then_some(&place);
        let visitor = Visitor::of(state, peer, request.headers());
        // `Ok` is a finished response, and `Err` hands the request on to the router.
        let response = if !may_ask(state, peer, visitor.address, place) {
            state.metrics.requests_refused.inc();
            let text = "too many requests from your address";
            let mut response = Response::new(Body::from(format!("{text}\n")));
            *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
            let later = HeaderValue::from_static(RATE_LIMIT_RETRY_AFTER);
            response.headers_mut().insert(header::RETRY_AFTER, later);
            Ok(refusing(response, Refusal::new("rate", text)))
        } else if let Some(response) = denied::refuse(state, &visitor, &request) {
            Ok(response)
        } else if upgraded && let Some(name) = link::named(request.uri()) {
            Ok(link::upgrade(state, peer, request, name))
        } else if upgraded {
            Ok(upgrade::upgrade(state, &visitor, request, &handler))
        } else {
            Err(request.map(Body::new))
        };
        async move {
            let response = match response {
                Ok(mut response) if !response.status().is_informational() && !is_proxy => {
                    // Close the socket after a refusal. No limit counts refusals, so one socket
                    // could otherwise keep sending requests that we must refuse.
                    let close = HeaderValue::from_static("close");
                    response.headers_mut().insert(header::CONNECTION, close);
                    response
                }
                Ok(response) => response,
                Err(request) => metered::route(state, &visitor, router, request).await?,
            };
            visitor.on_response(state, &response);
            Ok::<_, Infallible>(response)
        }
    });
    converse(state, stream, service, stop).await;
}

/// Serves plain HTTP without WebSockets on one socket. The admin address and the redirect on port
/// 80 use this.
pub(crate) async fn serve_routes<S>(
    state: &TrackerState,
    stream: S,
    router: Router,
    stop: CancellationToken,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let service =
        service_fn(|request: Request<Incoming>| router.clone().oneshot(request.map(Body::new)));
    converse(state, stream, service, stop).await;
}

/// Serves requests until the socket closes or is upgraded. When `stop` is cancelled, it finishes
/// the current request and closes.
async fn converse<S, A>(state: &TrackerState, stream: S, service: A, stop: CancellationToken)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    A: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible>,
{
    let has_asked = &AtomicBool::new(false);
    let service = service_fn(move |request| {
        has_asked.store(true, Ordering::Relaxed);
        service.call(request)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(state.settings.header_timeout)
        .max_buf_size(MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    tokio::pin!(connection);
    let result = tokio::select! {
        biased;
        result = &mut connection => result,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        // A keep-alive connection that times out between two requests is normal, and is not
        // counted.
        if (error.is_timeout() && !has_asked.load(Ordering::Relaxed)) || is_stalled(&error) {
            state.metrics.http_timeouts.inc();
        }
        tracing::debug!(%error, "HTTP connection failed");
    }
}

/// Whether a client may send one more HTTP request.
///
/// The socket of a trusted proxy is not charged to any address when it is accepted. So `place`
/// holds a slot that charges it to the client of its latest request.
fn may_ask(
    state: &TrackerState,
    peer: IpAddr,
    client: IpAddr,
    place: Option<&Mutex<Option<Slot>>>,
) -> bool {
    let now_ms = state.clock.now_ms();
    if let Some(place) = place
        && state.addresses.is_trusted(peer)
    {
        let mut place = place.lock().unwrap_or_else(PoisonError::into_inner);
        // Release the old slot first, because it may belong to the same client.
        *place = None;
        match state.addresses.take(client, Phase::Http, now_ms) {
            Ok(taken) => *place = taken,
            Err(_) => return false,
        }
    }
    state.addresses.may_request(client, now_ms)
}

/// Whether the client stopped reading; see [`Progress`](crate::net::progress::Progress).
fn is_stalled(error: &hyper::Error) -> bool {
    let cause = error
        .source()
        .and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::TimedOut)
}
