//! Who may use the store, and requests that are none.

use std::time::Duration;

use e2e::{TempDir, TestServer, hash};
use easypeers_proto::store::{PATH, START};

use super::{Database, Document};
use crate::removals::backend::{Backend, now, remove};

#[tokio::test]
async fn a_tracker_without_a_store_says_so() {
    let server = TestServer::start().await;
    assert_eq!(
        Document::new(server.address(), 1)
            .append("a")
            .await
            .unwrap_err(),
        "no_store"
    );
    assert!(
        server
            .get("/stats.json")
            .await
            .body
            .contains(r#""store":false"#)
    );
}

#[tokio::test]
async fn tokens_lists_and_origins_apply() {
    let (files, database) = (TempDir::new(), Database::sqlite());
    let mut settings = TestServer::settings();
    settings.token_key = Some(files.write("key", "k".repeat(32)));
    let server = database.serve(|served| {
        served.token_key = settings.token_key.clone();
        served.deny_file = Some(files.write("deny", hash(3).to_string()));
        served.allow_origin = vec!["https://example.org".parse().unwrap()];
    });
    let server = server.await;
    assert!(
        server
            .get("/stats.json")
            .await
            .body
            .contains(r#""store":true"#)
    );
    let mut document = Document::new(server.address(), 1);
    assert_eq!(document.append("a").await.unwrap_err(), "bad_token");
    let token = tracker::make_token(&settings, 1, &[hash(1), hash(3)]).unwrap();
    document.path = format!("/below/a/proxy{PATH}?token={token}");
    document.headers = "Origin: https://example.org\r\n".to_owned();
    assert_eq!(document.write("a").await.text(), "a");
    for refused in [
        Document {
            info_hash: hash(2),
            ..document.clone()
        },
        Document {
            info_hash: hash(3),
            ..document.clone()
        },
        Document {
            headers: "Origin: https://example.net\r\n".to_owned(),
            ..document
        },
    ] {
        assert_eq!(refused.load(START).await.unwrap_err(), "forbidden");
    }
    let expected = serde_json::json!([
        [null, "--allow-origin"],
        [hash(3).to_string(), "--deny-file"],
        [hash(2).to_string(), "--token-key"],
        [null, "--token-key"],
    ]);
    let listed = crate::admin::columns(&server, "/refusals", &["infohash", "setting"]).await;
    assert_eq!(listed, expected);
}

#[tokio::test]
async fn malformed_endless_and_stalled_requests_are_refused() {
    let database = Database::sqlite();
    let server = database
        .serve(|settings| settings.header_timeout = Duration::from_secs(2))
        .await;
    let document = Document::new(server.address(), 1);
    for body in [&b""[..], b"{}", b"eps\x02", b"eps\x01\x02 short"] {
        assert_eq!(document.send(body).await.unwrap_err(), "bad_request");
    }
    assert_eq!(document.append("").await.unwrap_err(), "bad_request");
    for (length, status) in [(1_u64 << 40, 413), (1000, 429)] {
        let head = format!("POST {PATH} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}");
        assert_eq!(server.request(&head).await.status, status);
    }
}

#[tokio::test]
async fn a_viewer_only_loads_and_a_removed_user_gets_nothing() {
    let (backend, database) = (Backend::new(1), Database::sqlite());
    let server = database
        .serve(|settings| settings.token_key = Some(backend.key.as_str().into()))
        .await;
    let at = now().await;
    let tokens = [
        backend.token("anna", 1, at),
        backend.viewer("anna", 1, at + 1),
    ];
    let [writer, viewer] = tokens.map(|token| Document {
        path: format!("{PATH}?token={token}"),
        ..Document::new(server.address(), 1)
    });
    let end = writer.write("a").await.end();
    remove(server.address(), &backend.removal("anna", Some(1), at)).await;
    for (document, code) in [(&writer, "bad_token"), (&viewer, "forbidden")] {
        assert_eq!(document.append("b").await.unwrap_err(), code);
        assert_eq!(document.compact(end, "b").await.unwrap_err(), code);
        assert_eq!(document.erase().await.unwrap_err(), code);
    }
    assert_eq!(writer.load(START).await.unwrap_err(), "bad_token");
    assert_eq!(viewer.text().await, "a");
}

#[tokio::test]
async fn the_operator_sees_who_writes_although_it_opens_no_websocket() {
    let folder = TempDir::new();
    let server = TestServer::with(|settings| {
        super::with_admin(settings);
        settings.store.store = Some(super::text(&folder.path("documents.db")).into());
    })
    .await;
    let mut document = Document::new(server.address(), 1);
    document.append(vec![0; 10_000]).await.unwrap();
    document.secret += 1;
    document.append(vec![0; 10_000]).await.unwrap_err();
    let listed = &super::top(&server, "/addresses?by=stored_bytes").await[0];
    let kilobytes =
        ["stored_bytes", "http_bytes"].map(|name| listed[name].as_u64().unwrap() / 1000);
    assert_eq!(kilobytes, [10, 20], "{listed}");
}
