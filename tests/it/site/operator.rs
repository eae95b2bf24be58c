//! What `--site` keeps private, and what it tells the operator.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};

use rustix::process::Signal;

use super::{built, get, serve};
use crate::binary::process::{Tracker, command, run, unprivileged};

#[tokio::test]
async fn no_config_file_backup_or_key_gets_out() {
    let folder = built(&[
        ("index.html", ""),
        ("tracker.toml", "site = 'dist'"),
        ("keys", &"k".repeat(40)),
    ]);
    let in_folder = |line: &str| {
        let mut command = command(&Vec::from_iter(line.split(' ')));
        command.current_dir(folder.root());
        command
    };
    folder.write("tracker.toml", "site = 'dist'\nstore = 'documents.db'");
    let tracker = Tracker::spawn(in_folder("--config tracker.toml --listen 127.0.0.1:0"));
    tracker.address();
    for line in [
        "--config dist/tracker.toml --listen 127.0.0.1:0",
        "check-config --config dist/tracker.toml --listen 127.0.0.1:0",
        "backup dist/copy.db --config tracker.toml",
    ] {
        let (status, _, stderr) = run(in_folder(line));
        assert!(
            !status.success() && stderr.contains("everybody could download"),
            "{line}: {stderr}"
        );
    }
    // This command line does not know of the site.
    assert!(
        run(in_folder("backup dist/copy.db --store documents.db"))
            .0
            .success()
    );
    fs::copy(folder.path("documents.db-wal"), folder.path("dist/log")).unwrap();
    folder.write("dist/dump.rdb", "REDIS0010");
    folder.write(
        "dist/a.pem",
        rcgen::KeyPair::generate().unwrap().serialize_pem(),
    );
    folder.write("dist/valkey.rdb", "VALKEY080");
    let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    folder.write("dist/b.pem", format!("Bag Attributes\n{key}"));
    for name in ["copy.db", "log", "dump.rdb", "valkey.rdb", "a.pem", "b.pem"] {
        assert_eq!(tracker.get(&format!("/{name}")).await.status, 404);
        tracker.wait_for_log(&format!("{name}\" is not served, because it is"));
    }
    let public = rusqlite::Connection::open(folder.path("dist/cities.db")).unwrap();
    public.execute_batch("CREATE TABLE cities (name)").unwrap();
    assert_eq!(tracker.get("/cities.db").await.status, 200);

    folder.write("tracker.toml", "site = 'dist'\ntoken-key = 'dist/keys'");
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("everybody could download --token-key");
}

#[tokio::test]
async fn the_log_says_why_a_file_is_not_served() {
    let folder = built(&[("index.html", ""), ("stats.html", ""), ("sw.js", "")]);
    symlink(
        folder.write("outside.js", ""),
        folder.path("dist/linked.js"),
    )
    .unwrap();
    let server = serve(&folder);
    server.wait_for_log("dist/stats.html; rename that");
    for _ in 0..3 {
        assert_eq!(server.get("/linked.js").await.status, 404);
    }
    assert_eq!(
        get(&server, "/sw.js", "Service-Worker: script")
            .await
            .status,
        200
    );
    server.wait_for_log("docs/store.md says what to exclude");
    assert_eq!(server.stderr().matches("a link leads out").count(), 1);
    fs::remove_dir_all(folder.path("dist")).unwrap();
    assert_eq!(server.get("/").await.status, 404);
    server.wait_for_log("mount the folder above it");
}

#[tokio::test]
async fn a_service_worker_with_the_manuals_denylist_causes_no_warning() {
    let mut manual = include_str!("../../../docs/store.md").lines();
    let denylist = manual.find(|line| line.contains("navigateFallbackDenylist"));
    let folder = built(&[("index.html", ""), ("sw.js", denylist.unwrap())]);
    let server = serve(&folder);
    let worker = get(&server, "/sw.js", "Service-Worker: script").await;
    assert_eq!(worker.status, 200);
    // A warning about the worker would come before this one.
    fs::remove_dir_all(folder.path("dist")).unwrap();
    assert_eq!(server.get("/").await.status, 404);
    server.wait_for_log("mount the folder above it");
    assert!(!server.stderr().contains("service worker"));
}

#[tokio::test]
async fn an_unreadable_page_is_named() {
    let folder = built(&[("index.html", "")]);
    fs::set_permissions(folder.path("dist/index.html"), Permissions::from_mode(0o0)).unwrap();
    let site = folder.path("dist");
    let server = Tracker::spawn(unprivileged(&[
        "--listen",
        "127.0.0.1:0",
        "--site",
        site.to_str().unwrap(),
    ]));
    server.wait_for_log("index.html\": Permission denied");
    assert_eq!(server.get("/").await.status, 403);
}
