//! `POST /easypeers/members`, with which an application's backend asks who is in a room.
//!
//! The body is a signed JWT that names the room, and is authenticated like a removal. The response
//! has the ids of the room's users.

use std::collections::BTreeSet;

use axum::Json;
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use serde_json::json;

use super::backend;
use crate::session::state::TrackerState;
use crate::settings::token::accounts::MembersQuery;
use crate::telemetry::metrics::{Label as _, MembersAnswer};

/// Whether a request is for this route. The path may have any prefix, like that of the store.
pub(super) fn is_wanted<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path().ends_with("/easypeers/members")
}

pub(super) async fn answer(state: &TrackerState, body: Body) -> Response {
    match serve(state, body).await {
        Ok(users) => {
            state.metrics.members_requests.inc(MembersAnswer::Listed);
            Json(json!({"members": users})).into_response()
        }
        Err((answer, status, message)) => {
            state.metrics.members_requests.inc(answer);
            backend::refuse(status, answer.label(), message)
        }
    }
}

async fn serve(
    state: &TrackerState,
    body: Body,
) -> Result<BTreeSet<String>, (MembersAnswer, StatusCode, &'static str)> {
    let jwt = backend::read(state, body).await.unwrap_or_default();
    let query = MembersQuery::parse(&jwt).ok_or((
        MembersAnswer::Refused,
        StatusCode::BAD_REQUEST,
        "the body must be an EdDSA JWT of at most 1400 bytes, with the aud easypeers-members, an iat, \
         and an infohash of 40 hex digits",
    ))?;
    backend::verify(state, &jwt, query.issued_ms)
        .map_err(|text| (MembersAnswer::Refused, StatusCode::UNAUTHORIZED, text))?;
    state.users_in(query.room).await.ok_or((
        MembersAnswer::Unavailable,
        StatusCode::SERVICE_UNAVAILABLE,
        "the tracker cannot ask all nodes of its cluster; try again, and if this lasts, check that \
         the Redis is reachable and that every node has release 0.2 or later",
    ))
}
