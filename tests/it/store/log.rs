//! What both databases do in the same way.

use std::time::Duration;

use e2e::{hash, until};
use easypeers_proto::store::START;
use futures_util::future::join_all;

use super::{Database, Document, documents, operate};
use crate::admin::top;

on_both!(
    a_log_is_read_whole_or_from_a_mark_and_outlives_its_tracker,
    another_secret_neither_reads_nor_writes,
    a_snapshot_replaces_what_was_read_and_can_be_undone,
    of_two_snapshots_at_once_one_counts,
    a_snapshot_cannot_replace_one_that_its_author_has_not_read,
    a_long_log_asks_for_a_snapshot,
    limits_refuse_with_a_code_and_delete_nothing,
    an_address_may_add_only_so_much,
    the_operator_lists_and_deletes,
    only_unused_documents_expire,
);

async fn a_log_is_read_whole_or_from_a_mark_and_outlives_its_tracker(database: &Database) {
    let mut server = database.serve(|_| {}).await;
    let mut document = Document::new(server.address(), 1);
    let empty = document.load(START).await.unwrap();
    assert!(empty.is_whole && empty.records.is_empty());
    assert!(
        documents(&server).await.is_empty(),
        "a load creates nothing"
    );
    let log = document.write("a b c").await;
    let large: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
    let other = Document::new(server.address(), 2);
    other.append(&large).await.unwrap();
    let first = other.write("").await.end();
    other.append(&large).await.unwrap();
    assert!(other.load(first).await.unwrap().records == [&large[..]]);
    assert!(other.write("").await.records == [&large[..]; 2]);

    server.stopped().await;
    let server = database.serve(|_| {}).await;
    document.at = server.address();
    for (after, text, is_whole) in [
        (START, "a b c", true),
        (log.marks[0], "b c", false),
        (log.end(), "", false),
        (first, "a b c", true),
        ([0xff; 16], "a b c", true),
    ] {
        let read = document.load(after).await.unwrap();
        assert_eq!((&*read.text(), read.is_whole), (text, is_whole));
    }
    document.info_hash = hash(2);
    assert_eq!(document.text().await, "");
}

async fn another_secret_neither_reads_nor_writes(database: &Database) {
    let server = database.serve(|_| {}).await;
    let document = Document::new(server.address(), 1);
    let end = document.write("a").await.end();
    let stranger = Document {
        secret: 8,
        ..document.clone()
    };
    for answer in [
        stranger.load(START).await,
        stranger.append("b").await,
        stranger.compact(end, "b").await,
    ] {
        assert_eq!(answer.unwrap_err(), "wrong_secret");
    }
    assert_eq!(document.text().await, "a");
    assert_eq!(
        server
            .metric(r#"store_refused_total{reason="wrong_secret"}"#)
            .await,
        3.0
    );
}

async fn a_snapshot_replaces_what_was_read_and_can_be_undone(database: &Database) {
    let server = database.serve(|_| {}).await;
    let document = Document::new(server.address(), 1);
    let read = document.write("a b").await;
    document.append("c").await.unwrap();
    document.compact(read.end(), "AB").await.unwrap();
    let late = document.load(read.marks[0]).await.unwrap();
    assert!(late.is_whole && late.text() == "AB c");
    let read = document.write("d").await;
    document.compact(read.marks[1], "spoilt").await.unwrap();
    let spoilt = document.write("e").await;
    assert_eq!(spoilt.text(), "spoilt d e");

    let listed = &documents(&server).await[0];
    assert_eq!(operate(&server, "POST", listed, "/undo").await, 200);
    assert_eq!(operate(&server, "POST", listed, "/undo").await, 404);
    // A member that saw only the spoilt log must not replace what came back.
    assert_eq!(
        document.compact(spoilt.end(), "x").await.unwrap_err(),
        "stale"
    );
    let back = document.load(spoilt.end()).await.unwrap();
    assert_eq!(back.text(), "AB c d e");
    assert_eq!(documents(&server).await[0]["bytes"], 5 + 4 * 64);
    document.compact(back.marks[0], "ab").await.unwrap();
    assert_eq!(document.write("f").await.text(), "ab c d e f");
    server
        .metric_becomes("store_bytes", f64::from(256 + 8 + 6 * 64))
        .await;
}

async fn of_two_snapshots_at_once_one_counts(database: &Database) {
    let servers = [database.serve(|_| {}).await, database.serve(|_| {}).await];
    let [ann, bob] = [0, 1].map(|at| Document::new(servers[at].address(), 1));
    for round in 0..10 {
        let end = ann.write("a b").await.end();
        let (first, second, appended) = tokio::join!(
            ann.compact(end, "A"),
            bob.compact(end, "B"),
            bob.append("c")
        );
        appended.unwrap();
        let (text, code) = match (first, second) {
            (Ok(_), Err(code)) => ("A c", code),
            (Err(code), Ok(_)) => ("B c", code),
            both => panic!("round {round}: {both:?}"),
        };
        assert_eq!((&*bob.text().await, &*code), (text, "stale"));
    }
}

/// A snapshot may have changes that no record has, and its author then takes them for saved.
async fn a_snapshot_cannot_replace_one_that_its_author_has_not_read(database: &Database) {
    let server = database.serve(|_| {}).await;
    let document = Document::new(server.address(), 1);
    let first = document.write("a").await.end();
    let second = document.write("b").await.end();
    document.compact(first, "AX").await.unwrap();
    assert_eq!(document.compact(second, "AB").await.unwrap_err(), "stale");
    let read = document.load(second).await.unwrap();
    assert!(read.is_whole && read.text() == "AX b");
}

async fn a_long_log_asks_for_a_snapshot(database: &Database) {
    let server = database.serve(|_| {}).await;
    let document = Document::new(server.address(), 1);
    let appended = join_all((1..200).map(|_| document.append("a"))).await;
    assert!(
        appended
            .into_iter()
            .all(|answer| !answer.unwrap().wants_snapshot)
    );
    assert!(document.append("a").await.unwrap().wants_snapshot);
    let log = document.write("").await;
    assert!(log.wants_snapshot && log.records.len() == 200);
    assert!(
        !document
            .compact(log.end(), vec![0; 200_000])
            .await
            .unwrap()
            .wants_snapshot
    );
    assert!(
        !document
            .append(vec![0; 90_000])
            .await
            .unwrap()
            .wants_snapshot
    );
    assert!(
        document
            .append(vec![0; 20_000])
            .await
            .unwrap()
            .wants_snapshot
    );
}

async fn limits_refuse_with_a_code_and_delete_nothing(database: &Database) {
    let server = database.serve(|settings| {
        settings.store.store_max_document = 10_000;
        settings.store.store_max_size = 19_000;
    });
    let server = server.await;
    let [one, two] = [1, 2].map(|name| Document::new(server.address(), name));
    let long = "x".repeat(6000);
    let end = one.write(&long).await.end();
    for refused in [
        one.append(&long).await,
        one.compact(end, vec![0; 9990]).await,
        two.append(vec![0; 30_000]).await,
    ] {
        assert_eq!(refused.unwrap_err(), "document_full");
    }
    one.compact(end, "short").await.unwrap();
    let end = one.write(&long).await.end();
    two.append(&long).await.unwrap();
    assert_eq!(two.append([0; 1000]).await.unwrap_err(), "store_full");
    let listed = top(&server, "/refusals").await;
    assert_eq!(listed[0]["infohash"], two.info_hash.to_string());
    assert_eq!(listed[0]["setting"], "--store-max-size");
    assert_eq!(
        (one.text().await, two.text().await),
        (format!("short {long}"), long)
    );
    // This drops the log before the last snapshot, and so makes room.
    one.compact(end, "shorter").await.unwrap();
    two.append([0; 1000]).await.unwrap();
}

async fn an_address_may_add_only_so_much(database: &Database) {
    let server = database.serve(|settings| {
        settings.trusted_proxy = vec!["127.0.0.0/8".parse().unwrap()];
        settings.store.store_max_per_address = 100_000;
    });
    let server = server.await;
    let from = |address: &str| Document {
        headers: format!("X-Forwarded-For: {address}\r\n"),
        ..Document::new(server.address(), 1)
    };
    let (greedy, record) = (from("2001:db8:1:1::1"), vec![b'x'; 30_000]);
    greedy.append(&record).await.unwrap();
    // Snapshots count only as far as they make the store grow.
    for _ in 0..5 {
        greedy
            .compact(greedy.write("").await.end(), &record)
            .await
            .unwrap();
    }
    greedy.append(&record).await.unwrap();
    assert_eq!(
        from("2001:db8:1:2::1").append(&record).await.unwrap_err(),
        "address_full"
    );
    from("192.0.2.1").append(&record).await.unwrap();
    assert_eq!(greedy.write("small").await.records.len(), 4);
}

async fn the_operator_lists_and_deletes(database: &Database) {
    let server = database.serve(|_| {}).await;
    let [small, large] = [1, 2].map(|name| Document::new(server.address(), name));
    small.write("a").await;
    let end = large.write("bb cc").await.end();
    let listed = documents(&server).await;
    let sizes: Vec<_> = listed
        .iter()
        .map(|entry| entry["bytes"].as_u64().unwrap())
        .collect();
    assert_eq!(sizes, [4 + 2 * 64, 1 + 64]);
    assert_eq!(listed[0]["infohash"], hash(1).to_string());
    assert_eq!(server.get("/documents").await.status, 404);

    let id = listed[0]["id"].as_str().unwrap();
    let from_a_page =
        format!("DELETE /documents/{id} HTTP/1.1\r\nHost: a\r\nOrigin: https://example.org");
    assert_eq!(server.request_admin(&from_a_page).await.status, 403);
    assert_eq!(operate(&server, "DELETE", &listed[0], "0").await, 400);
    assert_eq!(operate(&server, "DELETE", &listed[0], "").await, 200);
    assert_eq!(operate(&server, "DELETE", &listed[0], "").await, 404);
    assert_eq!(
        (large.text().await, small.text().await),
        (String::new(), "a".into())
    );
    // The same positions again are other records.
    large.write("d e").await;
    assert_eq!(large.compact(end, "old").await.unwrap_err(), "stale");
    server
        .metric_becomes("store_bytes", f64::from(2 * 256 + 3 * 65))
        .await;
    assert_eq!(server.metric("store_documents").await, 2.0);
}

async fn only_unused_documents_expire(database: &Database) {
    let mut server = database.serve(|_| {}).await;
    for name in [1, 2] {
        Document::new(server.address(), name).write("a").await;
    }
    let written = documents(&server).await[0]["last_used"].as_u64().unwrap();
    server.stopped().await;
    // A load notes the use of a document once an eighth of its lifetime has passed.
    let lifetime = |seconds| Some(Duration::from_secs(seconds));
    let server = database
        .serve(|settings| settings.store.store_expire = lifetime(7))
        .await;
    let read = Document::new(server.address(), 1);
    until("the unused document has expired", || async {
        assert_eq!(read.text().await, "a");
        server.metric("store_expired_total").await > 0.0
    })
    .await;
    assert_eq!(Document::new(server.address(), 2).text().await, "");
    assert!(documents(&server).await[0]["last_used"].as_u64().unwrap() > written + 1);
}
