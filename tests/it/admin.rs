//! `--admin-listen`: what only the operator sees.

use std::net::Ipv4Addr;

use e2e::{Announce, TestServer, hash, peer, proxy_header};
use serde_json::{Value, json};
use tracker::Settings;
use tracker::settings::Listen;

use crate::binary::process::{command, run};
use crate::fallback::end::{End, exchange, paired, path};
use crate::limits::{behind_proxy, from};

pub(crate) fn with_admin(settings: &mut Settings) {
    settings.admin_listen = Some(Listen::Tcp((Ipv4Addr::LOCALHOST, 0).into()));
}

pub(crate) async fn top(server: &TestServer, path: &str) -> Vec<Value> {
    let answer = server.get_admin(path).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

#[tokio::test]
async fn the_largest_swarms_come_first() {
    let server = TestServer::with(with_admin).await;
    assert!(top(&server, "/swarms").await.is_empty());
    let mut clients = Vec::new();
    // Swarm 2 has three peers, swarm 3 two, and the others one.
    for (peer_number, swarms) in [(1, 1..61), (2, 2..4), (3, 2..3)] {
        let mut client = server.client().await;
        for swarm in swarms {
            let announce = Announce::new(hash(swarm), peer(peer_number));
            let announce = match peer_number {
                1 => announce.event("completed"),
                _ => announce,
            };
            client.announce(&announce).await;
        }
        clients.push(client);
    }
    let entry = |swarm, incomplete| {
        json!({
            "infohash": hash(swarm).to_string(), "complete": 1, "incomplete": incomplete, "downloaded": 1,
        })
    };
    let largest = [entry(2, 2), entry(3, 1), entry(1, 0)];
    assert_eq!(top(&server, "/swarms?top=3").await, largest);
    assert_eq!(top(&server, "/swarms").await.len(), 50);
    assert_eq!(top(&server, "/swarms?top=1000").await.len(), 60);
}

#[tokio::test]
async fn a_wrong_number_of_swarms_is_refused() {
    let server = TestServer::with(with_admin).await;
    for number in ["0", "1001", "all", ""] {
        let answer = server.get_admin(&format!("/swarms?top={number}")).await;
        let text = format!("top={number} is not a whole number from 1 to 1000\n");
        assert_eq!((answer.status, answer.body), (400, text));
    }
}

#[tokio::test]
async fn nobody_else_sees_them() {
    let server = TestServer::with(with_admin).await;
    for path in [
        "/swarms",
        "/addresses",
        "/origins",
        "/refusals",
        "/admin.js",
    ] {
        assert_eq!(server.get(path).await.status, 404, "{path}");
    }
    // And the operator's address is no way around the rules of the other.
    assert_eq!(server.get_admin("/healthz").await.status, 200);
    assert_eq!(server.get_admin("/stats").await.status, 404);
}

#[tokio::test]
async fn the_operator_is_served_by_a_full_tracker_and_without_a_proxy() {
    let server = TestServer::behind_proxy(|settings| {
        with_admin(settings);
        settings.max_connections = 1;
    })
    .await;
    let header = proxy_header("192.0.2.1");
    let mut client = server.through_proxy(&header).await.unwrap();
    client.announce(&Announce::new(hash(1), peer(1))).await;
    assert_eq!(top(&server, "/swarms").await.len(), 1);
}

/// Fetches the list at `path`, and returns its columns with these names.
pub(crate) async fn columns(server: &TestServer, path: &str, names: &[&str]) -> Value {
    let rows = top(server, path).await;
    let row = |row: &Value| Value::from_iter(names.iter().map(|name| row[name].clone()));
    rows.iter().map(row).collect()
}

#[tokio::test]
async fn addresses_and_origins_show_connections_refusals_and_bytes() {
    let server = behind_proxy(|settings| {
        with_admin(settings);
        settings.max_swarms_per_connection = 1;
    })
    .await;
    let origin = "https://app.example";
    let page = [("x-forwarded-for", "192.0.2.1"), ("origin", origin)];
    let mut tab = server.try_client("/", &page).await.unwrap();
    let dial = async || End::try_dial(&server, &path(1), &page).await.unwrap();
    let mut link = paired(dial().await, dial().await).await;
    exchange(&mut link, 1).await;
    tab.announce(&Announce::new(hash(1), peer(1))).await;
    let mut program = from(&server, "2001:db8::7").await.unwrap();
    program.announce(&Announce::new(hash(1), peer(2))).await;
    for _ in 0..2 {
        program.send(Announce::new(hash(2), peer(2)).text()).await;
        program.failure().await;
    }

    let counts = ["address", "connections", "refusals"];
    let (busy, refused) = (json!(["192.0.2.1", 3, 0]), json!(["2001:db8::/64", 1, 2]));
    let by_connections = columns(&server, "/addresses", &counts).await;
    assert_eq!(by_connections, json!([busy, refused]));
    let by_refusals = columns(&server, "/addresses?by=refusals&top=1", &counts).await;
    assert_eq!(by_refusals, json!([refused]));
    let origins = columns(&server, "/origins", &["origin", "connections", "refusals"]).await;
    assert_eq!(origins, json!([[origin, 3, 0], [null, 1, 2]]));
    for list in ["/addresses", "/origins"] {
        let rows = top(&server, &format!("{list}?by=relayed_bytes")).await;
        let bytes = |row: usize, name: &str| rows[row][name].as_u64().unwrap();
        // Each end has sent one record of 16,400 bytes, in a frame with a header of 8.
        assert_eq!(
            (bytes(0, "relayed_bytes"), bytes(1, "relayed_bytes")),
            (32_816, 0)
        );
        assert!(bytes(0, "signalling_bytes") > 0);
        assert!(bytes(1, "signalling_bytes") > bytes(0, "signalling_bytes"));
    }
    let names = [
        "address", "origin", "infohash", "reason", "setting", "count",
    ];
    let expected = json!([[
        "2001:db8::7",
        null,
        hash(2).to_string(),
        "connection_swarm_limit",
        "--max-swarms-per-connection",
        2,
    ]]);
    assert_eq!(columns(&server, "/refusals", &names).await, expected);
    assert_eq!(server.get_admin("/origins?by=size").await.status, 400);

    drop((tab, link, program));
    let left = json!([["2001:db8::/64", 0, 2], ["192.0.2.1", 0, 0]]);
    let have_left = || async { columns(&server, "/addresses", &counts).await == left };
    e2e::until("they are listed without connections", have_left).await;
}

#[tokio::test]
async fn refusals_of_every_route_are_listed_with_a_bounded_origin() {
    let server = TestServer::with(|settings| {
        with_admin(settings);
        settings.allow_origin = vec!["https://app.example".parse().unwrap()];
    })
    .await;
    let origin = format!("<b>\t\u{202e}{}", "x".repeat(5_000));
    for path in ["/", &path(1)] {
        assert!(
            server
                .try_client(path, &[("origin", "null")])
                .await
                .is_err()
        );
    }
    let head = format!("GET /ice.json HTTP/1.1\r\nHost: localhost\r\nOrigin: {origin}");
    assert_eq!(server.request(&head).await.status, 403);
    let mut client = server.client().await;
    client.send("{").await;
    client.failure().await;
    let shown = format!("<b>????{}", "x".repeat(293));
    let expected = json!([
        ["not_json", null, null],
        ["origin", shown, null],
        ["origin", "null", hash(1).to_string()],
        ["origin", "null", null],
    ]);
    let listed = columns(&server, "/refusals", &["reason", "origin", "infohash"]).await;
    assert_eq!(listed, expected);
}

#[tokio::test]
async fn private_metrics_move_to_the_admin_address() {
    let site = e2e::TempDir::new();
    let index = site.write("index.html", "<p>An application");
    for site in [None, index.parent()] {
        let server = TestServer::with(|settings| {
            with_admin(settings);
            settings.private_metrics = true;
            settings.site = site.map(ToOwned::to_owned);
        })
        .await;
        for path in ["/metrics", "/stats", "/stats.json", "/stats.json?history"] {
            for public in [path, &format!("/easypeers{path}")] {
                let response = server.get(public).await;
                // With a site, `/easypeers/metrics` leads to `/metrics`.
                assert!(matches!(response.status, 404 | 307), "{public}");
                assert!(!response.body.contains("announces"), "{public}");
            }
            let response = server.get_admin(path).await;
            assert_eq!(response.status, 200, "{path}");
            assert!(response.body.contains("nnounces"), "{path}");
            assert_eq!(response.header("access-control-allow-origin"), "");
        }
        assert_eq!(server.get("/healthz").await.status, 200);
        let page = server.get(site.map_or("/", |_| "/easypeers/")).await.body;
        assert!(page.contains(r#"<span hidden><a href="stats">"#));
    }
    let (status, _, errors) = run(command(&["--private-metrics"]));
    assert!(
        !status.success() && errors.contains("--admin-listen"),
        "{errors}"
    );
}

#[tokio::test]
async fn a_client_that_only_downloads_is_listed_and_a_health_check_is_not() {
    let site = e2e::TempDir::new();
    let file = site.write("video.mp4", "x".repeat(300_000));
    let server = TestServer::with(|settings| {
        with_admin(settings);
        settings.site = file.parent().map(ToOwned::to_owned);
    })
    .await;
    server.get("/healthz").await;
    assert!(top(&server, "/addresses").await.is_empty());
    let bytes = server.get("/style.css").await.body.len() + 300_000;
    assert_eq!(
        server.get("/video.mp4").await.header("content-length"),
        "300000"
    );
    for list in ["/addresses?by=http_bytes", "/origins?by=requests"] {
        let listed = columns(&server, list, &["connections", "requests", "http_bytes"]).await;
        assert_eq!(listed, json!([[0, 2, bytes]]));
    }
}

#[tokio::test]
async fn host_names_are_refused_unless_the_operator_has_listed_them() {
    for (listed, own, monitored) in [
        (vec![], 403, 200),
        (vec!["admin.example".to_owned()], 200, 403),
    ] {
        let server = TestServer::with(|settings| {
            with_admin(settings);
            settings.admin_host = listed;
            settings.private_metrics = true;
        })
        .await;
        for (host, status) in [
            ("localhost:9000", 200),
            ("127.0.0.1", 200),
            ("[::1]:3010", 200),
            ("Admin.example.:443", own),
            ("other.example:3010", 403),
            ("localhost.other.example", 403),
        ] {
            let head = format!("GET /addresses HTTP/1.1\r\nHost: {host}");
            assert_eq!(server.request_admin(&head).await.status, status, "{host}");
        }
        let head = "GET /metrics HTTP/1.1\r\nHost: tracker:3010";
        assert_eq!(server.request_admin(head).await.status, monitored);
    }
}
