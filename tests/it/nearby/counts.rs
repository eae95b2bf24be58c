//! `/easypeers/scrape.json`.

use e2e::{Announce, TempDir, TestServer, hash, peer};
use serde_json::{Value, json};
use tracker::make_token;
use tracker::settings::Nearby;

use super::{joined, nodes};

/// The status and the body, which a page of any origin may read.
async fn ask(server: &TestServer, query: &str, header: &str) -> (u16, Value) {
    let line = format!("GET /easypeers/scrape.json?{query} HTTP/1.1");
    let head = format!("{line}\r\nHost: localhost\r\n{header}");
    let response = server.request(head.trim_end()).await;
    assert_eq!(response.header("access-control-allow-origin"), "*");
    let body = serde_json::from_str(&response.body).unwrap();
    (response.status, body)
}

fn swarm(number: u32) -> String {
    format!("info_hash={}", hash(number))
}

fn counts(complete: u32, incomplete: u32, downloaded: u32) -> (u16, Value) {
    let body = json!({"complete": complete, "incomplete": incomplete, "downloaded": downloaded});
    (200, body)
}

#[tokio::test]
async fn a_site_gets_the_counts_of_one_torrent() {
    let server = TestServer::start().await;
    let _leecher = joined(&server, "192.0.2.1", 1).await;
    let mut seeder = joined(&server, "192.0.2.2", 2).await;
    let done = Announce::new(hash(1), peer(2)).seeding().event("completed");
    seeder.announce(&done).await;
    assert_eq!(ask(&server, &swarm(1), "").await, counts(1, 1, 1));
    let capitals = format!("info_hash={}", hash(1).to_string().to_uppercase());
    assert_eq!(ask(&server, &capitals, "").await, counts(1, 1, 1));
    assert_eq!(ask(&server, &swarm(2), "").await, counts(0, 0, 0));
    for (query, expected) in [
        ("", "is missing"),
        ("info_hash=abc", "abc is not 40 hexadecimal digits"),
        (&format!("{}&{}", swarm(1), swarm(2)), "is repeated"),
    ] {
        let (status, body) = ask(&server, query, "").await;
        assert_eq!(status, 400);
        assert!(body["message"].to_string().contains(expected), "{body}");
    }
}

#[tokio::test]
async fn the_counts_include_other_nodes_and_with_only_no_other_network() {
    let servers = nodes(2, Nearby::Only, |_| {}).await;
    let _viewer = joined(&servers[0], "192.0.2.1", 1).await;
    for (address, leechers) in [("192.0.2.1", 1), ("192.0.2.2", 0)] {
        let header = format!("X-Forwarded-For: {address}");
        let answer = ask(&servers[1], &swarm(1), &header).await;
        assert_eq!(answer, counts(0, leechers, 0));
    }
}

#[tokio::test]
async fn tokens_lists_and_origins_apply_as_to_a_scrape() {
    let files = TempDir::new();
    let mut settings = TestServer::settings();
    settings.token_key = Some(files.write("key", "a secret that only the operator has"));
    settings.deny_file = Some(files.write("denied", hash(2).to_string()));
    settings.allow_origin = vec!["https://video.example".parse().unwrap()];
    settings.nearby.nearby = Nearby::Only;
    let token = make_token(&settings, 1, &[hash(1), hash(2)]).unwrap();
    let server = TestServer::with(|own| *own = settings).await;

    let mut viewer = (server.try_client(&format!("/?token={token}"), &[]).await).unwrap();
    viewer.announce(&Announce::new(hash(1), peer(1))).await;
    let with_token = |number| format!("{}&token={token}", swarm(number));
    let answer = ask(&server, &with_token(1), "Origin: https://video.example").await;
    assert_eq!(answer, counts(0, 1, 0));
    for (query, header, status) in [
        (swarm(1), "", 401),
        (with_token(1), "Origin: https://other.example", 403),
        (with_token(2), "", 403),
        (with_token(3), "", 403),
    ] {
        assert_eq!(ask(&server, &query, header).await.0, status, "{query}");
    }
}

#[tokio::test]
async fn the_hash_of_a_video_player_needs_no_conversion() {
    let server = TestServer::start().await;
    let video = easypeers_proto::InfoHash::new(*b"a+b/0123456789ABCDEF");
    let mut viewer = server.client().await;
    viewer.announce(&Announce::new(video, peer(1))).await;
    for text in ["a+b/0123456789ABCDEF", "a%2Bb%2F0123456789ABCDEF"] {
        let answer = ask(&server, &format!("info_hash={text}"), "").await;
        assert_eq!(answer, counts(0, 1, 0), "{text}");
    }
}
