//! Scripts, units and dashboards that were written against the programs of the last release.

use std::collections::HashSet;

use e2e::{TempDir, TestServer};
use serde_json::{Value, json};

use super::{FIXTURES, LAST, fixture};
use crate::binary::process::{Tracker, run};
use crate::deploy::free_port;
use crate::mesh::process::Process;
use crate::program::command;

fn last(name: &str) -> String {
    fixture(&format!("{LAST}/{name}"))
}

/// Fails with the lines of the fixture that are not among `present`.
fn assert_kept<'a>(name: &str, present: impl Iterator<Item = &'a str>) {
    let present: HashSet<_> = present.collect();
    let released = last(name);
    let gone: Vec<_> = (released.lines())
        .filter(|line| !present.contains(line))
        .collect();
    assert!(released.lines().count() > 5, "{name} is too short");
    assert!(gone.is_empty(), "gone from {name}: {gone:#?}");
}

/// The `# TYPE` lines of a `/metrics`, and its series without their values.
fn series(metrics: &str) -> impl Iterator<Item = &str> {
    metrics.lines().map(|line| match line.rsplit_once(' ') {
        Some((series, _)) if !line.starts_with('#') => series,
        _ => line,
    })
}

/// Every key of `released` is in `present`, with a value of the same type.
fn assert_same_shape(path: &str, released: &Value, present: &Value) {
    let kind = std::mem::discriminant;
    assert_eq!(kind(released), kind(present), "{path}: {present}");
    for (key, value) in released.as_object().into_iter().flatten() {
        assert_same_shape(&format!("{path}.{key}"), value, &present[key]);
    }
}

#[test]
fn every_command_flag_and_variable_is_there() {
    for name in [
        "tracker",
        "tracker-token",
        "tracker-backup",
        "tracker-restore",
        "peer",
    ] {
        let words: Vec<_> = name.split('-').chain(["--help"]).collect();
        let (status, help, errors) = run(command(words[0], &words[1..]));
        assert!(status.success(), "{errors}");
        let words = help.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
        assert_kept(&format!("{name}-names.txt"), words);
    }
}

#[tokio::test]
async fn the_tracker_has_its_routes_counts_and_metrics() {
    let tracker = Tracker::start(&[]);
    let metrics = tracker.get("/metrics").await.body;
    assert_kept("tracker-metrics.txt", series(&metrics));
    let stats = tracker.get("/stats.json?history").await.body;
    let [released, present] = [last("stats.json"), stats].map(|text| text.parse().unwrap());
    assert_same_shape("stats", &released, &present);
    assert_routes(&tracker, "routes.txt").await;
}

async fn assert_routes(tracker: &Tracker, name: &str) {
    for line in last(name).lines() {
        let path = line.split(' ').next().unwrap();
        let answer = tracker.get(path).await;
        let kind = answer.header("content-type");
        assert_eq!(format!("{path} {} {kind}", answer.status).trim_end(), line);
    }
}

/// tests/browser/releases/stores.test.mjs reads the documents of this store.
#[tokio::test]
async fn a_tracker_with_a_site_and_a_store_has_its_routes_metrics_and_documents() {
    let (folder, site) = (TempDir::new(), format!("{FIXTURES}/{LAST}/site"));
    let store = folder.path("documents.db");
    std::fs::copy(format!("{FIXTURES}/{LAST}/documents.db"), &store).unwrap();
    let (store, admin) = (
        store.to_str().unwrap(),
        format!("127.0.0.1:{}", free_port()),
    );
    let tracker = Tracker::start(&["--site", &site, "--store", store, "--admin-listen", &admin]);
    assert_routes(&tracker, "site-routes.txt").await;
    let metrics = tracker.get("/metrics").await.body;
    assert_kept("store-metrics.txt", series(&metrics));

    let released: Value = last("documents.json").parse().unwrap();
    let present = admin_list(&admin, "documents").await;
    assert_same_shape("documents", &released, &present);
    let [released, present] = [&released, &present].map(|list| list.as_array().unwrap());
    assert!(released.len() >= 2);
    assert_eq!(released.len(), present.len());
    for (released, present) in released.iter().zip(present) {
        assert_same_shape("document", released, present);
        assert_eq!(released["id"], present["id"]);
    }
}

async fn admin_list(admin: &str, name: &str) -> Value {
    let stream = e2e::tls::connect(admin.parse().unwrap(), None).await;
    let head = format!("GET /{name} HTTP/1.1\r\nHost: localhost\r\nConnection: close");
    let answer = e2e::http::exchange(stream.unwrap(), &head).await.unwrap();
    answer.body.parse().unwrap()
}

#[tokio::test]
async fn the_lists_of_the_admin_address_have_their_fields() {
    let (admin, origin) = (
        format!("127.0.0.1:{}", free_port()),
        "https://denied.example",
    );
    let tracker = Tracker::start(&["--admin-listen", &admin, "--deny-origin", origin]);
    let stream = e2e::tls::connect(tracker.address(), None).await;
    let head = format!(
        "GET /ice.json HTTP/1.1\r\nHost: localhost\r\nOrigin: {origin}\r\nConnection: close"
    );
    e2e::http::exchange(stream.unwrap(), &head).await.unwrap();
    for name in ["addresses", "origins", "refusals"] {
        let present = admin_list(&admin, name).await;
        let released: Value = last(&format!("{name}.json")).parse().unwrap();
        assert_same_shape(name, &released[0], &present[0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_take_the_values_of_their_flags_and_have_their_metrics() {
    let server = TestServer::start().await;
    let swarm = "c".repeat(40);
    let common = format!(
        "--tracker ws://{} --bind 127.0.0.1 --json --stay --no-stun --identifier {swarm} --max-peers 3 --timeout 5s \
         --history 1m --rate 10/20 --accept-bridged",
        server.address()
    );
    let by_flags = "--password secret --log-level error --metrics-listen 127.0.0.1:0 --public-address 127.0.0.1";
    let flags = format!("{common} {by_flags}");
    let one = Process::with(&flags.split(' ').collect::<Vec<_>>());
    let mut by_variables = command("peer", &common.split(' ').collect::<Vec<_>>());
    by_variables.envs([
        ("EASYPEERS_PASSWORD", "secret"),
        ("EASYPEERS_LOG_LEVEL", "off"),
        ("EASYPEERS_METRICS_LISTEN", "127.0.0.1:0"),
    ]);
    let two = Process::spawn(by_variables);

    let (first, second) = (one.address().await, two.address().await);
    one.event(json!({"event": "connect", "peer": second})).await;
    one.say("hello\n/info");
    let message = json!({"event": "message", "from": first, "data": "hello", "direct": false, "verified": true, "hops": 1});
    two.event(message).await;
    let info = json!({"event": "info", "identifier": swarm, "max_peers": 3});
    one.event(info).await;

    for peer in [one, two] {
        peer.note("/metrics").await;
        let notes = peer.notes().concat();
        let (_, url) = notes.split_once("http://").unwrap();
        let address = url.split('/').next().unwrap().parse().unwrap();
        let stream = e2e::tls::connect(address, None).await.unwrap();
        let head = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close";
        let metrics = e2e::http::exchange(stream, head).await.unwrap();
        assert_kept("peer-metrics.txt", series(&metrics.body));
    }
}
