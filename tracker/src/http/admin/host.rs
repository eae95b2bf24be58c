//! Implements `--admin-host`, which checks the `Host` header of requests to the admin address.
//!
//! A website can point its own name at 127.0.0.1, and then read the admin address through the
//! operator's browser (DNS rebinding). So a name is refused unless the operator has listed it.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use crate::session::state::TrackerState;

/// Routes that monitoring asks for by a service's name, and that show only totals. Without
/// `--admin-host`, they answer to any name.
const MONITORED_PATHS: [&str; 2] = ["/healthz", "/metrics"];

/// Responds with 403 if the host is unknown.
pub(super) async fn check(
    State(state): State<Arc<TrackerState>>,
    request: Request,
    next: Next,
) -> Response {
    let listed = &state.settings.admin_host;
    let is_open = listed.is_empty() && MONITORED_PATHS.contains(&request.uri().path());
    if let Some(host) = request.headers().get(header::HOST)
        && !is_open
        && !is_known(host.as_bytes(), listed)
    {
        let text = format!("the host {host:?} is not in --admin-host; add its name there\n");
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    next.run(request).await
}

/// IP addresses and `localhost` are always allowed, because DNS rebinding needs a name that the
/// attacker controls.
fn is_known(host: &[u8], listed: &[String]) -> bool {
    Authority::try_from(host).is_ok_and(|authority| {
        let name = authority.host().trim_end_matches('.').to_ascii_lowercase();
        let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        is_address || name == "localhost" || listed.contains(&name)
    })
}
