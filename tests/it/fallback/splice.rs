//! Pairing, forwarding and bad input on one tracker.

use e2e::{Announce, TempDir, TestServer, hash, peer};
use easypeers_proto::tracker::fallback::{self, MAX_RECORD};
use easypeers_proto::tracker::starting;
use tokio_tungstenite::tungstenite::Message;
use tracker::settings::FallbackBudget;

use super::end::{End, ask, exchange, pair, paired, path};
use crate::tls::{make_certificate, point_to};

#[tokio::test]
async fn only_a_client_that_asks_is_told_the_name_of_the_tracker() {
    let (server, other) = (TestServer::start().await, TestServer::start().await);
    let mut client = server.client().await;
    let mut announce = Announce::new(hash(1), peer(2)).text();
    client.send(announce.clone()).await;
    assert!(!client.next_text().await.contains("fallback"));

    fallback::ask(&mut announce);
    starting::ask(&mut announce);
    client.send(announce).await;
    let response = client.next_text().await;
    // On a slow machine the tracker may no longer be starting.
    assert_eq!(
        starting::read(&response).is_some(),
        response.contains("starting")
    );
    let name = fallback::read(&response).unwrap();
    assert_eq!(
        fallback::read(&ask(server.client().await).await),
        Some(name)
    );
    assert_ne!(
        fallback::read(&ask(other.client().await).await).unwrap(),
        name
    );
}

#[tokio::test]
async fn records_pass_unchanged_and_in_order_with_and_without_tls() {
    let files = TempDir::new();
    for root in [None, Some(make_certificate(&files))] {
        let mut server = TestServer::with(|settings| {
            settings.fallback_budget = Some(FallbackBudget::Unlimited);
            if root.is_some() {
                point_to(&files)(settings);
            }
        })
        .await;
        server.root = root;
        let offer = [("sec-websocket-extensions", "permessage-deflate")];
        let one = End::try_dial(&server, &path(1), &offer).await.unwrap();
        // A proxy may keep a prefix, and the tracker's URL may have a query of its own.
        let two = End::dial(&server, &format!("/p2p{}", path(1).replace('?', "?a=b&"))).await;
        let mut ends = paired(one, two).await;
        exchange(&mut ends, 600).await;
        let bytes = 2 * 100 * (MAX_RECORD + 5252);
        server
            .metric_becomes("fallback_forwarded_bytes_total", bytes as f64)
            .await;
        assert_eq!(server.metric("fallback_links").await, 1.0);
        assert_eq!(server.metric("connections").await, 0.0);
    }
}

#[tokio::test]
async fn the_last_record_arrives_before_the_close_however_its_sender_leaves() {
    let server = TestServer::start().await;
    for says_goodbye in [true, false] {
        let [mut one, mut two] = pair(&server, &server, &path(1)).await;
        one.send(Message::binary("bye")).await;
        if says_goodbye {
            one.send(Message::Close(None)).await;
            assert_eq!(one.next().await, Message::Close(None));
        }
        drop(one);
        assert_eq!(two.next().await, Message::binary("bye"));
        assert_eq!(two.close_code().await, 1000);
    }
    server.metric_becomes("fallback_sockets", 0.0).await;
    server
        .metric_becomes("fallback_closed_total{reason=\"partner\"}", 2.0)
        .await;
}

#[tokio::test]
async fn sockets_are_paired_only_by_both_infohash_and_name() {
    let server = TestServer::start().await;
    let elsewhere = format!("/link?{}", fallback::query(&hash(2), &[1; 16]));
    let mut first = Vec::new();
    for path in [path(1), path(2), elsewhere] {
        first.push((End::dial(&server, &path).await, path));
    }
    server.metric_becomes("fallback_waiting", 3.0).await;
    for (one, path) in first {
        exchange(&mut paired(one, End::dial(&server, &path).await).await, 6).await;
    }
}

#[tokio::test]
async fn without_both_parameters_the_path_still_serves_webtorrent() {
    let server = TestServer::start().await;
    for path in [
        "/link",
        "/link?name=mine",
        "/link?info_hash=1",
        &path(1).replace("link", "uplink"),
    ] {
        server.try_client(path, &[]).await.unwrap().fence().await;
    }
}

#[tokio::test]
async fn a_malformed_name_is_refused() {
    let server = TestServer::start().await;
    let good = path(1);
    for (path, field) in [
        (format!("{good}0"), "name"),
        (good.replace("name=01", "name=zz"), "name"),
        (good.replace("info_hash=", "info_hash=00"), "info_hash"),
    ] {
        let (status, text) = End::try_dial(&server, &path, &[]).await.err().unwrap();
        assert!(status == 400 && text.starts_with(field), "{status} {text}");
    }
    server
        .metric_becomes("fallback_refused_total{reason=\"bad_request\"}", 3.0)
        .await;
}

#[tokio::test]
async fn a_third_socket_is_closed_and_the_link_goes_on() {
    let server = TestServer::start().await;
    let mut ends = pair(&server, &server, &path(1)).await;
    assert_eq!(End::dial(&server, &path(1)).await.close_code().await, 1008);
    exchange(&mut ends, 6).await;
    server
        .metric_becomes("fallback_closed_total{reason=\"taken\"}", 1.0)
        .await;
}

#[tokio::test]
async fn an_oversized_record_or_a_text_ends_the_link_and_is_not_forwarded() {
    let server = TestServer::start().await;
    for (message, code, reason) in [
        (Message::binary(vec![0; MAX_RECORD + 1]), 1009, "oversized"),
        (Message::text("draining"), 1008, "protocol"),
    ] {
        let [mut one, two] = pair(&server, &server, &path(1)).await;
        one.send(message).await;
        assert_eq!(
            (one.close_code().await, two.close_code().await),
            (code, 1000)
        );
        let series = format!("fallback_closed_total{{reason=\"{reason}\"}}");
        server.metric_becomes(&series, 1.0).await;
    }
    let mut early = End::dial(&server, &path(1)).await;
    early.send(Message::binary("too early")).await;
    assert_eq!(early.close_code().await, 1008);
    server.metric_becomes("fallback_sockets", 0.0).await;
}

#[tokio::test]
async fn a_spent_budget_slows_links_and_says_so_while_signalling_goes_on() {
    let server = TestServer::with(|settings| {
        settings.fallback_budget = Some(FallbackBudget::Bytes(100 << 10));
        settings.max_connections = 1;
    })
    .await;
    let [mut one, mut two] = pair(&server, &server, &path(1)).await;
    one.send(Message::binary(vec![0; MAX_RECORD])).await;
    for end in [&mut one, &mut two] {
        assert_eq!(end.next().await, Message::text("throttled total"));
    }
    // New sockets use up the rest, and then there is nothing left for another one.
    let mut others = Vec::new();
    let refusal = loop {
        let name = path(2 + others.len() as u8);
        match End::try_dial(&server, &name, &[]).await {
            Ok(end) => others.push(paired(end, End::dial(&server, &name).await).await),
            Err(refusal) => break refusal,
        }
        let [end, _] = others.last_mut().unwrap();
        end.send(Message::binary(vec![0; MAX_RECORD])).await;
        assert!(end.next().await.is_text());
    };
    assert!(refusal.0 == 429 && refusal.1.contains("--fallback-budget"));
    let refused = server.metric("fallback_refused_total{reason=\"budget\"}");
    assert_eq!(refused.await, 1.0);
    let mut client = server.client().await;
    assert_eq!(
        client.announce(&Announce::new(hash(1), peer(1))).await,
        (0, 1)
    );
    let links = server.metric("fallback_links").await;
    assert_eq!(links, 1.0 + others.len() as f64);
}

#[tokio::test]
async fn a_tracker_that_stops_tells_its_links_first() {
    let mut server = TestServer::start().await;
    let ends = pair(&server, &server, &path(1)).await;
    server.stop();
    for mut end in ends {
        assert_eq!(end.next().await, Message::text("draining"));
        assert_eq!(end.close_code().await, 1001);
    }
    server.stopped().await;
}
