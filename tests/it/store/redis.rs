//! What only a Redis can do wrong, its format, and its backups.

use std::fs;
use std::process::Command;

use easypeers_proto::store::START;

use super::files::refusal;
use super::{Database, Document, assert_has_the_fixture, documents, fixture, operate, start, text};
use crate::binary::process::{command, run};
use crate::cluster::redis::Redis;

pub(super) fn restored(dump: &[u8]) -> Redis {
    let mut redis = Redis::stopped(&[]);
    fs::write(redis.socket().with_file_name("dump.rdb"), dump).unwrap();
    redis.restart();
    while !redis.ask(&["PING"]).contains("PONG") {}
    redis
}

#[tokio::test]
async fn version_1_opens_and_its_backup_is_restored() {
    needs::program!("redis-server");
    let redis = restored(&fixture("documents-1.rdb"));
    let copy = redis.socket().with_file_name("copy.rdb");
    redis.ask(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
    let backup = Command::new("redis-cli")
        .args(["-s", text(&redis.socket()), "--rdb", text(&copy)])
        .output();
    assert!(backup.unwrap().status.success());
    let database = Database::Redis(restored(&fs::read(copy).unwrap()));
    assert_has_the_fixture(&database.serve(|_| {}).await).await;
}

#[tokio::test]
async fn a_redis_without_memory_refuses_and_serves_what_it_has() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let tracker = start(&redis.url());
    let document = Document::new(tracker.address(), 1);
    let end = document.write("a b").await.end();
    tracker.wait_for_log("may lose saved changes; set `appendonly yes`");
    redis.ask(&["CONFIG", "SET", "maxmemory", "1"]);
    assert_eq!(document.append("c").await.unwrap_err(), "store_full");
    assert_eq!(document.compact(end, "AB").await.unwrap_err(), "store_full");
    assert_eq!(document.text().await, "a b");
    tracker.wait_for_log("raise its maxmemory");
    redis.ask(&["CONFIG", "SET", "maxmemory", "0"]);
    assert_eq!(document.write("c").await.text(), "a b c");
}

#[tokio::test]
async fn a_later_version_or_a_lost_log_is_never_served_or_changed() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let tracker = start(&redis.url());
    let document = Document::new(tracker.address(), 1);
    document.write("a").await;
    redis.ask(&["HSET", "ep:store", "version", "2"]);
    assert_eq!(document.append("b").await.unwrap_err(), "unavailable");
    tracker.wait_for_log("version 2 of the store's format");
    let (status, _, stderr) = run(command(&[
        "check-config",
        "--listen",
        "127.0.0.1:0",
        "--store",
        &redis.url(),
    ]));
    assert!(
        !status.success() && stderr.contains("version 2"),
        "{stderr}"
    );
    redis.ask(&["HSET", "ep:store", "version", "1"]);
    assert_eq!(document.text().await, "a");

    redis.ask(&[
        "EVAL",
        "redis.call('DEL', redis.call('KEYS', '*:log')[1])",
        "0",
    ]);
    assert_eq!(document.load(START).await.unwrap_err(), "unavailable");
    tracker.wait_for_log("has lost a part of document");
}

#[tokio::test]
async fn a_redis_that_hides_its_settings_is_warned_of_and_an_evicted_document_is_no_new_one() {
    needs::program!("redis-server");
    let mut options = vec![
        "--maxmemory-policy",
        "allkeys-lru",
        "--user",
        "default",
        "on",
        "nopass",
        "~*",
        "+@all",
        "-config",
    ];
    let redis = Redis::start(&options);
    let check = |redis: &Redis| {
        run(command(&[
            "check-config",
            "--listen",
            "127.0.0.1:0",
            "--store",
            &redis.url(),
        ]))
        .2
    };
    let said = check(&redis);
    for words in [
        "`maxmemory-policy allkeys-lru`",
        "`appendonly no`",
        "check that it has `appendfsync always`",
    ] {
        assert!(said.contains(words), "{said}");
    }
    options.push("-info");
    assert!(check(&Redis::start(&options)).contains("check that it has `appendonly yes`"));

    let database = Database::Redis(redis);
    let (server, Database::Redis(redis)) = (database.serve(|_| {}).await, &database) else {
        unreachable!()
    };
    let document = Document::new(server.address(), 1);
    document.write("a").await;
    let listed = documents(&server).await.remove(0);
    let key = format!("ep:store:{}", listed["id"].as_str().unwrap());
    redis.ask(&["DEL", &key, &format!("{key}:log")]);
    assert_eq!(document.load(START).await.unwrap_err(), "unavailable");
    assert_eq!(operate(&server, "DELETE", &listed, "").await, 200);
    assert!(
        redis
            .ask(&["HGET", "ep:store", "bytes"])
            .ends_with("\n0\r\n")
    );
    assert_eq!(document.write("b").await.text(), "b");
}

#[test]
fn a_redis_cluster_is_refused_at_the_start() {
    needs::program!("redis-server");
    let bus = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let redis = Redis::start(&[
        "--cluster-enabled",
        "yes",
        "--bind",
        "127.0.0.1",
        "--cluster-port",
        &bus.to_string(),
    ]);
    for slots in [&["PING"][..], &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]] {
        assert!(redis.ask(slots).starts_with('+'));
        for verb in ["check-config", "serve"] {
            assert!(refusal(&[verb, "--store", &redis.url()]).contains("cluster mode off"));
        }
    }
}
