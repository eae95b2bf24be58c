//! `GET /easypeers/scrape.json?info_hash=HEX`: the numbers of seeders and leechers of one torrent,
//! as JSON that a website can fetch.
//!
//! Such a request for counts is a *scrape*. The origin, the access token and the lists of
//! infohashes are checked as for a scrape over a WebSocket. Errors are JSON too.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use easypeers_proto::InfoHash;
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::assets::secure;
use super::client_address::{Peer, client_address};
use super::visitor::refusing;
use super::{challenge, grant, is_admitted};
use crate::session::state::TrackerState;
use crate::telemetry::refusals::Refusal;

/// In a cluster, how long a request waits for the counts of other nodes, and how often it checks
/// whether they have arrived.
const READ_TIMEOUT: Duration = Duration::from_millis(750);
const READ_POLL_INTERVAL: Duration = Duration::from_millis(25);

pub(super) async fn counts(
    State(state): State<Arc<TrackerState>>,
    Extension(Peer(peer)): Extension<Peer>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    if !is_admitted(&state, &headers) {
        let text = "this tracker does not serve pages of your origin";
        let response = failure(StatusCode::FORBIDDEN, text);
        return refusing(response, Refusal::new("origin", text));
    }
    let grant = match grant(&state, &uri, &headers) {
        Ok(grant) => grant,
        Err(text) => {
            let mut response = failure(StatusCode::UNAUTHORIZED, text);
            response.headers_mut().extend(challenge(text));
            return refusing(response, Refusal::new("token", text));
        }
    };
    let info_hash = match wanted(uri.query().unwrap_or_default()) {
        Ok(info_hash) => info_hash,
        Err(text) => return failure(StatusCode::BAD_REQUEST, &text),
    };
    // With `--nearby`, the counts may depend on the network that the client is in.
    let reach = state.reach_of(client_address(&state.addresses, peer, &headers));
    let scrape = || state.scrape_served([info_hash], &grant, reach).pop();
    let mut entry = scrape();
    // If the cached counts of other nodes are stale, the scrape has requested new ones. A website
    // may ask only once, so wait for them.
    if let Some(node) = state.node().filter(|node| node.is_up() && entry.is_some()) {
        let key = reach.key(info_hash);
        let is_read =
            || (node.views.of(&key)).is_some_and(|view| view.is_fresh(state.clock.now_ms()));
        let reading = async {
            while !is_read() {
                sleep(READ_POLL_INTERVAL).await;
            }
        };
        let _ = timeout(READ_TIMEOUT, reading).await;
        entry = scrape();
    }
    let Some(entry) = entry else {
        let text = "this infohash is not served here, or your token is not for it";
        return failure(StatusCode::FORBIDDEN, text);
    };
    let counts = json!({
        "complete": entry.complete,
        "incomplete": entry.incomplete,
        "downloaded": entry.downloaded,
    });
    answer(StatusCode::OK, counts)
}

fn wanted(query: &str) -> Result<InfoHash, String> {
    let mut values = (query.split('&')).filter_map(|pair| pair.strip_prefix("info_hash="));
    match (values.next(), values.next()) {
        (Some(text), None) => {
            // Some clients, such as p2p-media-loader, use a text of 20 characters as their
            // infohash.
            let text = percent_decode_str(text).decode_utf8_lossy();
            let info_hash = text.parse().or_else(|_| InfoHash::from_binary(&text));
            info_hash.map_err(|_| {
                format!(
                    "info_hash={text:.60} is not 40 hexadecimal digits, nor a text of 20 characters"
                )
            })
        }
        (Some(_), Some(_)) => Err("info_hash is repeated; ask for one torrent at a time".into()),
        (None, _) => {
            Err("info_hash is missing; add ?info_hash= and its 40 hexadecimal digits".into())
        }
    }
}

fn failure(status: StatusCode, message: &str) -> Response {
    answer(status, json!({ "message": message }))
}

fn answer(status: StatusCode, body: serde_json::Value) -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    let mut response = (status, headers, Json(body)).into_response();
    // An error may echo parts of the request, so browsers must not interpret it as HTML.
    secure(response.headers_mut());
    response
}
