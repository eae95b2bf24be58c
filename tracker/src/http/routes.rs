//! Builds the router for all public HTTP routes, and implements the statistics: `/stats` for
//! people, `/stats.json` for programs, and `/metrics` for Prometheus.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use axum::extract::{RawQuery, Request, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get};
use axum::{Extension, Json, Router};
use serde::Serialize;

use super::assets::{self, secure};
use super::charts::charts;
use super::client_address::{Peer, client_address};
use super::counts::counts;
use super::ice::ice_json;
use super::ready::{healthz, readyz};
use super::scrape::scrape;
use super::site::{self, StaticSite};
use super::{members, network_host, peerjs, removals, store, trust};
use crate::core::swarms::Totals;
use crate::net::tls::Tls;
use crate::session::state::TrackerState;
use crate::settings::Protocol;
use crate::telemetry::history::SAMPLE_INTERVAL;
use crate::telemetry::metrics::Label as _;

/// With `--site`, the tracker's own routes are also served below this prefix.
const OWN_ROUTES_PREFIX: &str = "/easypeers";

/// Builds the router. `listens` are the TCP addresses on which the tracker listens.
///
/// With `--site`, the operator's own application takes over `/`, and the demo page moves below
/// `/easypeers/`. Most other routes are then served both with and without that prefix.
pub(crate) fn router(state: Arc<TrackerState>, tls: Option<Tls>, listens: &[SocketAddr]) -> Router {
    let trust = tls.filter(|tls| tls.trust().is_some());
    let mut routes = assets::routes(trust.is_some(), !state.settings.private_metrics);
    routes.push((
        assets::beside_files("network.json"),
        network_host::route(listens),
    ));
    let others = [
        ("/ice.json", get(ice_json)),
        ("/scrape", get(scrape)),
        ("/healthz", healthz()),
        ("/readyz", readyz()),
    ];
    let statistics = statistics().map(|(path, handler)| match state.settings.private_metrics {
        true => (path, get(private)),
        false => (path, handler),
    });
    let others = others
        .into_iter()
        .chain(statistics)
        .chain(trust.into_iter().flat_map(trust::routes));
    routes.extend(others.map(|(path, handler)| (path.to_owned(), handler)));
    let mut site = None;
    if let Some(folder) = &state.settings.site {
        // `/metrics` only gets a redirect below the prefix. A proxy that blocks `/metrics` would
        // not know that it must block a second path.
        let below = routes
            .iter()
            .filter(|(path, _)| path != "/metrics")
            .map(|(path, handler)| (format!("{OWN_ROUTES_PREFIX}{path}"), handler.clone()));
        let below: Vec<_> = below.collect();
        routes.retain(|(path, _)| !assets::moves_with_page(path));
        routes.push((
            OWN_ROUTES_PREFIX.to_owned(),
            get(|uri: Uri| std::future::ready(site::add_slash(&uri))),
        ));
        let metrics = get(|| async { Redirect::temporary("../metrics") });
        let below = below
            .into_iter()
            .chain([(format!("{OWN_ROUTES_PREFIX}/metrics"), metrics)]);
        let names = routes.iter().map(|(path, _)| &path[1..]);
        site = Some(Arc::new(StaticSite::new(folder, names, state.clock)));
        routes.extend(below);
    }
    // This route always has the prefix, because at the top level it could shadow a file of
    // `--site`.
    routes.push((format!("{OWN_ROUTES_PREFIX}/scrape.json"), get(counts)));
    let add = |router: Router<_>, (path, handler): (String, _)| router.route(&path, handler);
    let router = routes.into_iter().fold(Router::new(), add);
    let fallback = move |state, peer, request| fallback(site.clone(), state, peer, request);
    router.fallback(fallback).with_state(state)
}

/// The routes that `--private-metrics` moves to the admin address.
pub(super) fn statistics() -> [(&'static str, MethodRouter<Arc<TrackerState>>); 3] {
    [
        ("/stats", get(stats_page)),
        ("/stats.json", get(stats_json)),
        ("/metrics", get(metrics)),
    ]
}

/// The response to public requests for statistics with `--private-metrics`. It still tells the demo
/// page whether there is a document store.
async fn private(State(state): State<Arc<TrackerState>>) -> impl IntoResponse {
    let body = serde_json::json!({
        "message": "this tracker shows its statistics only to its operator",
        "store": state.store.get().is_some(),
    });
    (StatusCode::NOT_FOUND, Json(body))
}

/// What `/stats.json` says: current counts, and totals since the start. The keys in camel case are
/// those of bittorrent-tracker's `/stats.json`.
#[derive(Debug, Serialize)]
struct Stats {
    version: &'static str,
    revision: &'static str,
    uptime_seconds: u64,
    connections: i64,
    connections_limit: i64,
    /// Connections by protocol.
    clients: BTreeMap<&'static str, i64>,
    /// The number of y-webrtc and Trystero topics.
    topics: usize,
    swarms: usize,
    /// Memberships in swarms, so a peer in two swarms counts twice. `complete` of them are seeders,
    /// and `incomplete` are leechers.
    peers: usize,
    complete: usize,
    incomplete: usize,
    announces_total: u64,
    offers_relayed_total: u64,
    answers_relayed_total: u64,
    /// Whether the tracker is shutting down.
    draining: bool,
    /// Whether the tracker stores documents.
    store: bool,
    torrents: usize,
    #[serde(rename = "activeTorrents")]
    active_torrents: usize,
    /// This field and the following `peers_*` fields count each peer once, however many swarms it
    /// is in.
    #[serde(rename = "peersAll")]
    peers_all: usize,
    #[serde(rename = "peersSeederOnly")]
    peers_seeder_only: usize,
    #[serde(rename = "peersLeecherOnly")]
    peers_leecher_only: usize,
    #[serde(rename = "peersSeederAndLeecher")]
    peers_seeder_and_leecher: usize,
    #[serde(rename = "peersIPv4")]
    peers_ipv4: usize,
    #[serde(rename = "peersIPv6")]
    peers_ipv6: usize,
    /// Included only with `?history`, because a day's samples take up to 100 KB.
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<Past>,
}

/// The last 24 hours; see `telemetry::history`.
#[derive(Debug, Serialize)]
struct Past {
    /// The time of the last sample, in seconds since 1970.
    last_sample: u64,
    step_seconds: u64,
    series: BTreeMap<&'static str, Vec<u64>>,
}

impl Past {
    fn of(state: &TrackerState) -> Self {
        let history = state.history();
        let last = state.clock.origin() + history.last();
        let last = last.duration_since(SystemTime::UNIX_EPOCH);
        Self {
            last_sample: last.unwrap_or_default().as_secs(),
            step_seconds: SAMPLE_INTERVAL.as_secs(),
            series: history.by_name(),
        }
    }
}

impl Stats {
    async fn of(state: &Arc<TrackerState>) -> Self {
        let distinct = state.distinct_peers().await;
        let metrics = &state.metrics;
        let Totals {
            swarms,
            complete,
            incomplete,
        } = state.swarms.totals();
        let clients = |protocol: &Protocol| {
            (
                protocol.label(),
                metrics.protocol_connections.of(*protocol).get(),
            )
        };
        Self {
            version: crate::VERSION,
            revision: crate::REVISION,
            uptime_seconds: state.clock.elapsed().as_secs(),
            connections: metrics.connections.get(),
            connections_limit: metrics.connections_limit.get(),
            clients: Protocol::ALL.iter().map(clients).collect(),
            topics: state.topics().len(),
            swarms,
            peers: complete + incomplete,
            complete,
            incomplete,
            announces_total: metrics.announces.total(),
            offers_relayed_total: metrics.offers_relayed.total(),
            answers_relayed_total: metrics.answers_relayed.total(),
            draining: state.is_draining(),
            store: state.store.get().is_some(),
            torrents: swarms,
            active_torrents: swarms,
            peers_all: distinct.all,
            peers_seeder_only: distinct.seeder_only,
            peers_leecher_only: distinct.leecher_only,
            peers_seeder_and_leecher: distinct.seeder_and_leecher,
            peers_ipv4: distinct.ipv4,
            peers_ipv6: distinct.ipv6,
            history: None,
        }
    }
}

async fn stats_json(
    State(state): State<Arc<TrackerState>>,
    RawQuery(query): RawQuery,
) -> impl IntoResponse {
    let mut stats = Stats::of(&state).await;
    if query.is_some_and(|query| query.split('&').any(|key| key == "history")) {
        stats.history = Some(Past::of(&state));
    }
    // Private statistics get no CORS header. Otherwise any website could read them from the admin
    // address through the operator's browser.
    let anybody =
        (!state.settings.private_metrics).then_some([(header::ACCESS_CONTROL_ALLOW_ORIGIN, "*")]);
    (anybody, [(header::CACHE_CONTROL, "no-store")], Json(stats))
}

async fn stats_page(State(state): State<Arc<TrackerState>>) -> Response {
    let stats = Stats::of(&state).await;
    let clients = |protocol: Protocol| stats.clients[protocol.label()].to_string();
    let rows = [
        ("Version", format!("{} ({})", stats.version, stats.revision)),
        ("Uptime", uptime(stats.uptime_seconds)),
        (
            "Connections",
            format!("{} of {}", stats.connections, stats.connections_limit),
        ),
        (
            "Sockets of the fallback",
            state.metrics.fallback.sockets.get().to_string(),
        ),
        (
            "Clients of WebTorrent and Easypeers",
            clients(Protocol::WebTorrent),
        ),
        ("Clients of y-webrtc", clients(Protocol::YWebrtc)),
        ("Clients of PeerJS", clients(Protocol::PeerJs)),
        ("Clients of Trystero's relay", clients(Protocol::Trystero)),
        ("Topics of y-webrtc and Trystero", stats.topics.to_string()),
        ("Swarms", stats.swarms.to_string()),
        ("Peers", stats.peers.to_string()),
        ("Complete", stats.complete.to_string()),
        ("Incomplete", stats.incomplete.to_string()),
        ("Announces since start", stats.announces_total.to_string()),
        (
            "Offers relayed since start",
            stats.offers_relayed_total.to_string(),
        ),
        (
            "Answers relayed since start",
            stats.answers_relayed_total.to_string(),
        ),
    ];
    let rows: String = rows
        .iter()
        .map(|(name, value)| format!("<tr><th scope=\"row\">{name}</th><td>{value}</td></tr>\n"))
        .collect();
    let page = format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <title>Tracker statistics</title>{}</head>\n\
         <body><main><h1>Statistics</h1>\n<table>\n{rows}</table>\n{}\
         <p>For programs: <a href=\"stats.json?history\">/stats.json?history</a>, \
         <a href=\"metrics\">/metrics</a>. <a href=\"./\">Back to the page</a>.</p>\
         </main></body></html>\n",
        assets::links(),
        charts(&state.history())
    );
    let mut response = Html(page).into_response();
    secure(response.headers_mut());
    response
}

/// The two largest units: `12 s`, `3 min 12 s`, `5 h 3 min`, `2 d 5 h`.
fn uptime(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{minutes} min {} s", seconds % 60),
        3600..86_400 => format!("{hours} h {} min", minutes % 60),
        _ => format!("{days} d {} h", hours % 24),
    }
}

/// Serves `/metrics`. Loopback and the admin address get current values. Other clients get values
/// that are cached for a second, because rendering costs much more than a request.
async fn metrics(
    State(state): State<Arc<TrackerState>>,
    peer: Option<Extension<Peer>>,
    headers: HeaderMap,
) -> impl IntoResponse {
    let client = peer.map(|Extension(Peer(peer))| client_address(&state.addresses, peer, &headers));
    let text = match client.is_none_or(|client| client.is_loopback()) {
        true => state.render_metrics(),
        false => state.recent_metrics(),
    };
    let kind = "text/plain; version=0.0.4; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text)
}

/// Handles requests that match no fixed route, including those for the files of `--site`.
///
/// PeerJS puts its key into the path, and the paths of the store and of the backend may have any
/// prefix. So these cannot have routes of their own.
async fn fallback(
    site: Option<Arc<StaticSite>>,
    State(state): State<Arc<TrackerState>>,
    Extension(Peer(peer)): Extension<Peer>,
    request: Request,
) -> Response {
    if store::is_wanted(&request) {
        return store::answer(&state, peer, request).await;
    }
    if removals::is_wanted(&request) {
        return removals::answer(&state, request.into_body()).await;
    }
    if members::is_wanted(&request) {
        return members::answer(&state, request.into_body()).await;
    }
    let (path, headers) = (request.uri().path(), request.headers());
    let is_ours = path
        .strip_prefix(OWN_ROUTES_PREFIX)
        .is_some_and(|rest| rest.starts_with('/'));
    let site = site.filter(|_| !is_ours);
    // A browser that navigates to a page such as `/room/peers` wants the site, not PeerJS's list.
    let is_visitor = site.is_some() && site::is_navigation(headers);
    let answer = (!is_visitor).then(|| peerjs::answer(&state, peer, path, headers));
    match (answer.flatten(), site) {
        (Some(answer), _) => answer,
        (None, Some(site)) => site.answer(request).await,
        (None, None) => not_found().into_response(),
    }
}

fn not_found() -> (StatusCode, &'static str) {
    let text = "Not found. Here are /, /stats, /stats.json, /scrape, /healthz, /readyz and \
                /metrics; a WebSocket opens on any path.\n";
    (StatusCode::NOT_FOUND, text)
}
