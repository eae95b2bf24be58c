//! The SQLite file: backups, its format, and files that fail.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use e2e::{Announce, TempDir, hash, peer};
use easypeers_proto::store::START;
use rustix::process::Signal;

use super::{Database, Document, assert_has_the_fixture, fixture, start, text};
use crate::binary::process::{Tracker, command, run};

/// What a command prints that must fail.
pub(super) fn refusal(arguments: &[&str]) -> String {
    let mut tracker = command(arguments);
    tracker.env("EASYPEERS_LISTEN", "127.0.0.1:0");
    let (status, _, stderr) = run(tracker);
    assert_eq!(status.code(), Some(1), "{arguments:?}: {stderr}");
    stderr
}

#[tokio::test]
async fn version_1_opens() {
    let folder = TempDir::new();
    folder.write("documents.db", fixture("documents-1.db"));
    let database = Database::Sqlite(folder);
    assert_has_the_fixture(&database.serve(|_| {}).await).await;
}

#[tokio::test]
async fn a_backup_of_a_running_tracker_is_restored() {
    let folder = TempDir::new();
    let (file, copy) = (folder.path("documents.db"), folder.path("copy.db"));
    let tracker = start(text(&file));
    let mut document = Document::new(tracker.address(), 1);
    document.write("a b").await;
    let backup = ["backup", text(&copy), "--store", text(&file)];
    let (status, _, stderr) = run(command(&backup));
    assert!(status.success(), "{stderr}");
    assert!(refusal(&backup).contains("exists already"));
    for private in [&file, &copy, &folder.path("documents.db-wal")] {
        assert_eq!(
            fs::metadata(private).unwrap().permissions().mode() & 0o077,
            0
        );
    }
    let later = document.write("c").await.end();
    tracker.kill();

    // By hand, as an earlier manual said.
    for end in ["", "-wal", "-shm"] {
        fs::rename(
            folder.path(&format!("documents.db{end}")),
            folder.path(&format!("old.db{end}")),
        )
        .unwrap();
    }
    fs::copy(&copy, &file).unwrap();
    let tracker = start(text(&file));
    document.at = tracker.address();
    assert_eq!(document.write("d").await.text(), "a b d");
    // A member from before the restore has not seen d, although it has that position.
    assert_eq!(document.compact(later, "abc").await.unwrap_err(), "stale");
    assert!(document.load(later).await.unwrap().is_whole);

    // After a clean stop, the one file has everything.
    tracker.signal(Signal::TERM);
    assert_eq!(tracker.end().0, Some(0));
    assert!(!folder.path("documents.db-wal").exists());
    fs::copy(&file, &copy).unwrap();
    let tracker = start(text(&copy));
    assert_eq!(Document::new(tracker.address(), 1).text().await, "a b d");
}

#[test]
fn a_damaged_foreign_or_later_file_is_refused_and_left_as_it_is() {
    let sound = fixture("documents-1.db");
    let changed = |at: usize, bytes: &[u8]| {
        let mut file = sound.clone();
        file[at..at + bytes.len()].copy_from_slice(bytes);
        file
    };
    for (content, words) in [
        (b"some notes\n".repeat(50), "no SQLite database"),
        (sound[..sound.len() / 2].to_vec(), "is damaged"),
        (changed(3 * 4096, &[0xff; 4096]), "is damaged"),
        (
            changed(60, &[0, 0, 0, 2]),
            "version 2 of the store's format",
        ),
        (changed(68, b"abcd"), "another program"),
    ] {
        let folder = TempDir::new();
        let (file, copy) = (
            folder.write("documents.db", &content),
            folder.path("copy.db"),
        );
        for verb in [&["serve"][..], &["check-config"], &["backup", text(&copy)]] {
            let error = refusal(&[verb, &["--store", text(&file)]].concat());
            assert!(
                error.contains(words) && error.contains(text(&file)),
                "{verb:?}: {error}"
            );
            assert!(fs::read(&file).unwrap() == content && !copy.exists());
        }
    }
}

#[test]
fn a_wrong_place_is_refused_and_a_check_creates_nothing() {
    let folder = TempDir::new();
    let missing = folder.path("missing/documents.db");
    for verb in ["serve", "check-config"] {
        assert!(refusal(&[verb, "--store", text(&missing)]).contains("there is no folder"));
        assert!(refusal(&[verb, "--store", text(folder.root())]).contains("it is a folder"));
        let error = refusal(&[
            verb,
            "--store",
            "postgres://user:secret@localhost/documents",
        ]);
        assert!(
            error.contains("redis://") && !error.contains("secret"),
            "{error}"
        );
    }
    let file = folder.path("documents.db");
    let (status, _, stderr) = run(command(&[
        "check-config",
        "--listen",
        "127.0.0.1:0",
        "--store",
        text(&file),
    ]));
    assert!(status.success() && !file.exists(), "{stderr}");
}

#[tokio::test]
async fn damage_under_a_running_tracker_stops_writes_and_serves_no_gap() {
    let folder = TempDir::new();
    let file = folder.write("documents.db", fixture("documents-1.db"));
    let tracker = start(text(&file));
    let [one, two] = [1, 2].map(|name| Document::new(tracker.address(), name));
    let db = rusqlite::Connection::open(&file).unwrap();
    assert_eq!(
        db.execute("DELETE FROM records WHERE content = ?", [b"c"]),
        Ok(1)
    );
    assert_eq!(one.load(START).await.unwrap_err(), "unavailable");
    tracker.wait_for_log("the database is damaged");
    assert_eq!(two.append("y").await.unwrap_err(), "unavailable");
    assert_eq!(two.text().await, "x");
}

#[tokio::test]
async fn a_write_that_waits_for_the_disk_holds_up_nobody_else() {
    let folder = TempDir::new();
    let file = folder.write("documents.db", fixture("documents-1.db"));
    let tracker = Tracker::start(&["--store", text(&file), "--workers", "1"]);
    let document = Document::new(tracker.address(), 2);
    let db = rusqlite::Connection::open(&file).unwrap();
    db.execute_batch("BEGIN IMMEDIATE").unwrap();
    let writer = document.clone();
    let write = tokio::spawn(async move { while writer.append("y").await.is_err() {} });
    let mut client = tracker.client().await;
    for swarm in 0..20 {
        client.announce(&Announce::new(hash(swarm), peer(1))).await;
        assert_eq!(document.text().await, "x");
    }
    assert!(!write.is_finished());
    drop(db);
    write.await.unwrap();
    assert_eq!(document.text().await, "x y");
}
