//! `POST /easypeers/removals`, with which an application's backend revokes a user's access.
//!
//! The body is a *removal*: a signed JWT that voids the user's earlier tokens. Its signature is the
//! only authentication, and the status is 200 only once the removal is in force.

use axum::Json;
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use serde_json::json;

use super::backend;
use crate::cluster::signal::Signal;
use crate::core::removals::Fit;
use crate::session::state::TrackerState;
use crate::settings::token::accounts::Removal;
use crate::telemetry::metrics::{Label as _, RemovalAnswer};

type Refused = (RemovalAnswer, StatusCode, &'static str);

/// Whether a request is for this route. The path may have any prefix, like that of the store.
pub(super) fn is_wanted<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path().ends_with("/easypeers/removals")
}

pub(super) async fn answer(state: &TrackerState, body: Body) -> Response {
    match serve(state, body).await {
        Ok(answer) => {
            state.metrics.removal_requests.inc(answer);
            Json(json!({"accepted": true})).into_response()
        }
        Err((answer, status, message)) => {
            state.metrics.removal_requests.inc(answer);
            backend::refuse(status, answer.label(), message)
        }
    }
}

/// Verifies the removal and puts it in force. In a cluster, it is first stored in the shared log in
/// Redis, and the other nodes are told to read that log.
async fn serve(state: &TrackerState, body: Body) -> Result<RemovalAnswer, Refused> {
    let jwt = backend::read(state, body).await.unwrap_or_default();
    let removal = Removal::parse(&jwt).ok_or((
        RemovalAnswer::Bad,
        StatusCode::BAD_REQUEST,
        "the body must be an EdDSA JWT of at most 1400 bytes, with the aud easypeers-removal, an iat, \
         the user's id as a string in sub, and optionally an infohash of 40 hex digits",
    ))?;
    backend::verify(state, &jwt, removal.issued_ms)
        .map_err(|text| (RemovalAnswer::Bad, StatusCode::UNAUTHORIZED, text))?;
    let fit = match state.node() {
        Some(_) => state.removal_log.post(&removal, &state.removals).await,
        None => Ok(state.removals.post(removal)),
    };
    match fit {
        Ok(Fit::New) => {
            if let Some(node) = state.node() {
                node.signal_all(Signal::Removed);
            }
            Ok(RemovalAnswer::Accepted)
        }
        Ok(Fit::Known) => Ok(RemovalAnswer::Repeated),
        Ok(Fit::Full) => Err((
            RemovalAnswer::TooMany,
            StatusCode::TOO_MANY_REQUESTS,
            "too many users were removed within the last hour; give this user no new pass, and try again later",
        )),
        Err(error) => {
            tracing::debug!(%error, "cannot store a removal");
            let text = "the tracker cannot store the removal in its Redis; try again, and if this lasts, \
                        check that the Redis is reachable, has free memory and allows xadd and xrange";
            Err((
                RemovalAnswer::Unavailable,
                StatusCode::SERVICE_UNAVAILABLE,
                text,
            ))
        }
    }
}
