//! Reads, authenticates and refuses the requests of an application's backend.
//!
//! The body of such a request is a JWT. Its signature is the only authentication.

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde_json::json;
use tokio::time::timeout;

use super::visitor::refusing;
use crate::clock::unix_ms;
use crate::session::state::TrackerState;
use crate::settings::token::MAX_CLOCK_SKEW_MS;
use crate::settings::token::accounts::MAX_REMOVAL_BYTES;
use crate::telemetry::refusals::Refusal;

/// Returns the JWT, unless the body is too large, too slow or no text.
pub(super) async fn read(state: &TrackerState, body: Body) -> Option<String> {
    // A JWT from a file or a shell may end with a line break.
    let bytes = to_bytes(body, MAX_REMOVAL_BYTES + 2);
    let bytes = timeout(state.settings.header_timeout, bytes)
        .await
        .ok()?
        .ok()?;
    Some(str::from_utf8(&bytes).ok()?.trim().to_owned())
}

/// Checks that the JWT is recent, and is signed with a key of `--token-key`.
pub(super) fn verify(state: &TrackerState, jwt: &str, issued_ms: u64) -> Result<(), &'static str> {
    let access = state.access();
    if !access.has_issuer() {
        Err(
            "this tracker has no Ed25519 token key; start it with the backend's public key in --token-key",
        )
    } else if issued_ms.abs_diff(unix_ms()) > MAX_CLOCK_SKEW_MS {
        Err(
            "the request's iat is more than a minute off; sign it just before you send it, and check \
             the clocks of the backend and the tracker",
        )
    } else if !access.is_from_issuer(jwt) {
        Err(
            "the request's signature does not match the tracker's key; add the backend's public key \
             to the file of --token-key",
        )
    } else {
        Ok(())
    }
}

pub(super) fn refuse(status: StatusCode, code: &'static str, message: &'static str) -> Response {
    let body = Json(json!({"code": code, "message": message}));
    refusing((status, body).into_response(), Refusal::new(code, message))
}
