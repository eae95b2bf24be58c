//! `POST /easypeers/store`, the HTTP interface of the document store, which keeps clients'
//! encrypted documents. It checks the client's access, reads the request within limits, and hands
//! it to the store.
//!
//! Requests need no special header, so pages of other origins can send them without a CORS
//! preflight. Such pages can also read every refusal.
//!
//! After a write, the tracker sends a *notice* to the document's *followers*, which are the clients
//! that have asked to be told of changes. A follower that gets a notice loads the document's new
//! records.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes, HttpBody as _};
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use easypeers_proto::InfoHash;
use easypeers_proto::store::{self, Refusal};
use easypeers_proto::tracker::hints;
use http_body_util::BodyExt as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::visitor::{Visitor, refusing};
use super::{challenge, grant, is_admitted};
use crate::cluster::signal::Signal;
use crate::session::state::TrackerState;
use crate::settings::access::Verdict;
use crate::store::{Failure, Lease, Order, Store};
use crate::telemetry::metrics::{Label as _, StoreRefused};
use crate::telemetry::refusals;
use crate::telemetry::usage::Counter;

/// The slowest average rate at which a client may upload a request. The same minimum applies to
/// reading the response.
const MIN_BYTES_PER_SECOND: u64 = 4 * 1024;

/// The notice about an erased document is repeated after this time.
///
/// A client postpones its load if a notice comes within four seconds of an edit that it has
/// received directly from a peer, because it assumes that the edit caused the notice. The repeated
/// notice comes after those four seconds.
const ERASURE_NOTICE_REPEAT_DELAY: Duration = Duration::from_secs(5);

/// A refusal: its code for the client, and its entry in the operator's list.
struct Refused(StoreRefused, refusals::Refusal<'static>);

impl Refused {
    fn new(code: StoreRefused, message: impl Into<String>) -> Self {
        Self(code, refusals::Refusal::new(code.label(), message.into()))
    }

    /// Gives the operator a more exact reason than the code, which several settings share.
    fn because(mut self, reason: &'static str) -> Self {
        self.1.reason = reason;
        self
    }

    fn about(self, info_hash: InfoHash) -> Self {
        Self(self.0, self.1.about(Some(info_hash)))
    }
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Self {
        let code = match failure {
            Failure::WrongSecret => StoreRefused::WrongSecret,
            Failure::ReadOnly => StoreRefused::ReadOnly,
            Failure::Deleted => StoreRefused::Deleted,
            Failure::Stale => StoreRefused::Stale,
            Failure::DocumentFull => StoreRefused::DocumentFull,
            Failure::AddressFull => StoreRefused::AddressFull,
            Failure::StoreFull | Failure::NoSpace(_) => StoreRefused::StoreFull,
            Failure::Busy => StoreRefused::Busy,
            Failure::Fault(_) => StoreRefused::Unavailable,
        };
        let refused = Self::new(code, failure.to_string());
        match failure {
            Failure::NoSpace(_) => refused.because("no_space"),
            _ => refused,
        }
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let Self(code, listed) = self;
        let message = listed.message.to_string();
        let status = match code {
            StoreRefused::BadRequest => StatusCode::BAD_REQUEST,
            StoreRefused::BadToken => StatusCode::UNAUTHORIZED,
            StoreRefused::Forbidden | StoreRefused::WrongSecret | StoreRefused::ReadOnly => {
                StatusCode::FORBIDDEN
            }
            StoreRefused::Deleted => StatusCode::GONE,
            StoreRefused::Stale => StatusCode::CONFLICT,
            StoreRefused::DocumentFull => StatusCode::PAYLOAD_TOO_LARGE,
            StoreRefused::AddressFull | StoreRefused::Busy => StatusCode::TOO_MANY_REQUESTS,
            StoreRefused::NoStore => StatusCode::NOT_IMPLEMENTED,
            StoreRefused::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            StoreRefused::StoreFull => StatusCode::INSUFFICIENT_STORAGE,
        };
        let challenge = (code == StoreRefused::BadToken).then(|| challenge(&message));
        let code = code.label().to_owned();
        let response = (status, challenge, Json(Refusal { code, message })).into_response();
        match status {
            // These statuses describe the state of a document or of the tracker. They deny no
            // client access, so they are not reported to the operator as refusals.
            StatusCode::CONFLICT | StatusCode::GONE | StatusCode::NOT_IMPLEMENTED => response,
            _ => refusing(response, listed),
        }
    }
}

/// Whether a request is for the store. The path may have any prefix, like that of a WebSocket.
pub(super) fn is_wanted<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path().ends_with(store::PATH)
}

pub(super) async fn answer(
    state: &Arc<TrackerState>,
    peer: IpAddr,
    request: Request<Body>,
) -> Response {
    let (head, mut body) = request.into_parts();
    let served = serve(state, peer, &head.uri, &head.headers, &mut body).await;
    if let Err(Refused(code, _)) = &served {
        state.metrics.store.refused.inc(*code);
        if !body.is_end_stream() {
            // Read and discard the rest of the body. A browser reads no response until it has sent
            // the whole request, and would otherwise only see a broken connection.
            let discard = async move { while let Some(Ok(_)) = body.frame().await {} };
            tokio::spawn(timeout(state.settings.header_timeout, discard));
        }
    }
    let anybody = [(
        header::ACCESS_CONTROL_ALLOW_ORIGIN,
        HeaderValue::from_static("*"),
    )];
    (anybody, served).into_response()
}

/// Checks the origin and the token, reads the body, checks that the client may read or write the
/// topic that the body names, and then lets the store answer.
async fn serve(
    state: &Arc<TrackerState>,
    peer: IpAddr,
    uri: &Uri,
    headers: &HeaderMap,
    body: &mut Body,
) -> Result<Bytes, Refused> {
    let bad_token = |text: &str| Refused::new(StoreRefused::BadToken, text);
    let store = store_of(state)?;
    if !is_admitted(state, headers) {
        let text = "this tracker does not serve pages of your origin";
        return Err(Refused::new(StoreRefused::Forbidden, text).because("origin"));
    }
    let grant = grant(state, uri, headers).map_err(bad_token)?;
    let visitor = Visitor::of(state, peer, headers);
    let mut lease = store.lease(visitor.address);
    let body = read(body, store, &mut lease, state.settings.header_timeout).await?;
    // Check the token again after reading the body. A removed user could otherwise begin a request
    // before the removal, and finish it long after.
    state.removals.admit(&grant).map_err(bad_token)?;
    let order = decode(&body)?;
    let info_hash = order.request.info_hash;
    let forbidden = |reason, text: &str| {
        let refused = Refused::new(StoreRefused::Forbidden, text);
        Err(refused.because(reason).about(info_hash))
    };
    let unserved = "this tracker does not serve this topic";
    match state.access().verdict(&info_hash) {
        _ if !grant.covers(&info_hash) => {
            return forbidden("token", "your access token is not for this topic");
        }
        _ if order.writes() && grant.user().is_some_and(|user| !user.can_write) => {
            let text = "your pass does not allow writing; the backend can issue one with canWrite";
            return forbidden("forbidden", text);
        }
        Verdict::Denied("") => return forbidden("denied", unserved),
        Verdict::Denied(message) => return forbidden("denied", message),
        Verdict::NotAllowed => return forbidden("not_allowed", unserved),
        Verdict::Served => {}
    }
    if !order.writes() {
        let loaded = store.serve(order, &body, lease).await;
        return loaded.map_err(|failure| Refused::from(failure).about(info_hash));
    }
    // Write in a separate task, because this future is cancelled if the client disconnects. The
    // write may succeed anyway, and followers must then be notified.
    let written = tokio::spawn(write(Arc::clone(state), visitor, body, lease)).await;
    let written = written.unwrap_or_else(|_| Err(Failure::Busy.into()));
    written.map_err(|refused| refused.about(info_hash))
}

fn store_of(state: &TrackerState) -> Result<&Store, Refused> {
    let text = "this tracker has no store; the operator can start it with --store FILE";
    (state.store.get()).ok_or_else(|| Refused::new(StoreRefused::NoStore, text))
}

fn decode(body: &[u8]) -> Result<Order<'_>, Refused> {
    Order::decode(body).map_err(|error| Refused::new(StoreRefused::BadRequest, error.to_string()))
}

/// Serves a request that changes a document, and tells the document's followers on all nodes.
async fn write(
    state: Arc<TrackerState>,
    visitor: Visitor,
    body: Bytes,
    lease: Lease,
) -> Result<Bytes, Refused> {
    let order = decode(&body)?;
    let written = store_of(&state)?.serve(order, &body, lease).await;
    if written.is_ok() {
        visitor.count(&state, Counter::StoredBytes, body.len());
    }
    // Notify after a database fault too, because the write may have happened.
    if let Ok(_) | Err(Failure::Fault(_)) = written {
        let (swarm, document) = (order.request.info_hash, hints::prefix(&order.request.name));
        let tell = move || {
            state.followers.on_write(swarm, document);
            if let Some(node) = state.node() {
                node.signal_all(Signal::Changed(swarm, document));
            }
        };
        tell();
        if order.erases {
            tokio::spawn(async move {
                sleep(ERASURE_NOTICE_REPEAT_DELAY).await;
                tell();
            });
        }
    }
    Ok(written?)
}

/// Reads the request's body, and charges it to `lease`, the request's share of the store's memory.
///
/// The lease grows only as bytes arrive, so a large `Content-Length` alone takes no memory from
/// other requests.
async fn read(
    body: &mut Body,
    store: &Store,
    lease: &mut Lease,
    patience: Duration,
) -> Result<Bytes, Refused> {
    let broken = || {
        Refused::new(
            StoreRefused::Busy,
            "the request arrived too slowly, or not in full; try again",
        )
    };
    let (start, mut bytes) = (Instant::now(), Vec::new());
    loop {
        let length = bytes.len() as u64;
        if length.saturating_add(body.size_hint().lower()) > store.max_request() {
            return Err(Failure::DocumentFull.into());
        }
        lease.grow_to(length)?;
        // `patience` is both the longest pause in the upload, and how far the upload may fall
        // behind `MIN_BYTES_PER_SECOND`.
        let earned = start + Duration::from_secs(length / MIN_BYTES_PER_SECOND);
        match timeout_at(earned.min(Instant::now()) + patience, body.frame()).await {
            Ok(None) => return Ok(bytes.into()),
            Ok(Some(Ok(frame))) => bytes.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Ok(Some(Err(_))) | Err(_) => return Err(broken()),
        }
    }
}
