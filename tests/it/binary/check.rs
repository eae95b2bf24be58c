//! `check-config` says what a start with the same settings says.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;

use e2e::TempDir;
use rustix::process::Signal;

use super::process::{Tracker, command, run};

/// The texts of the warnings in a log, or in the output of `check-config`.
fn warnings(stderr: &str) -> BTreeSet<&str> {
    let texts = stderr.lines().filter_map(|line| {
        let marks = ["warning: ", " WARN ", " ERROR "];
        marks.iter().find_map(|mark| Some(line.split_once(mark)?.1))
    });
    // These come from servers that the cases name, but that do not exist.
    let is_absent = |text: &&str| {
        [
            "the certificate for",
            "the cluster's engine is away",
            "cluster unix:",
        ]
        .iter()
        .any(|start| text.starts_with(start))
    };
    texts.filter(|text| !is_absent(text)).collect()
}

/// A folder with the files that the cases name.
fn folder() -> TempDir {
    let files = TempDir::new();
    for folder in ["site", "empty", "damaged"] {
        std::fs::create_dir(files.path(folder)).unwrap();
    }
    files.write("site/index.html", "<p>Hello");
    files.write("site/healthz", "hidden");
    files.write("damaged/turn-secret-1", "cut");
    files.write("list", "# nothing yet\n");
    files.write("bad", "xyz\n");
    files.write("store.toml", "store = 'new.db'\n");
    files.write(
        "keys",
        format!("{0}\na note of more than {0}\n", "k".repeat(32)),
    );
    files.write("old.db", include_bytes!("../store/fixtures/documents-1.db"));
    let key = rcgen::KeyPair::generate().unwrap();
    let mut expired = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    files.write("expired.pem", expired.self_signed(&key).unwrap().pem());
    files.write("key.pem", key.serialize_pem());
    files
}

/// A case is a command line, whose words may also set variables.
fn tracker(files: &TempDir, subcommand: &str, case: &str) -> Command {
    let mut tracker = command(&[subcommand, "--listen=127.0.0.1:0", "--drain-timeout=0s"]);
    for word in case.split(' ') {
        match word.split_once('=').filter(|_| !word.starts_with('-')) {
            Some((name, value)) => tracker.env(name, value),
            None => tracker.arg(word),
        };
    }
    tracker.current_dir(files.root());
    tracker
}

fn names(files: &TempDir) -> BTreeSet<std::ffi::OsString> {
    let entries = std::fs::read_dir(files.root()).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name());
    // SQLite keeps these beside any database that it has read.
    names
        .filter(|name| !name.to_string_lossy().starts_with("old.db-"))
        .collect()
}

#[test]
fn a_check_and_a_start_warn_of_the_same_things() {
    let turn = "--turn --turn-listen=127.0.0.1:0";
    let domain = "--domain=a.example --acme-directory=https://127.0.0.1:1/ --state-dir=new";
    for (case, words) in [
        ("--allow-file=list", "refuses every room"),
        ("--site=site", "hides site/healthz"),
        ("--site=empty", "--site: "),
        ("--token-key=keys", "counts as a secret"),
        ("--tls-cert=expired.pem --tls-key=key.pem", "has expired"),
        ("--store=old.db --store-expire=1h", "past their time"),
        (
            "--config=store.toml --cluster-url=unix:///nowhere/redis.sock",
            "missing at the other nodes",
        ),
        (turn, "name a folder for their secret"),
        (&format!("{turn} --state-dir=damaged"), "it is damaged"),
        (domain, "on port 443"),
        ("EASYPEERS_TURN_PORTS=1-2", "has no effect"),
        ("PORT=1", "is set but unused"),
        ("EASYPEERS_MAX_OFERS=5", "is not a setting"),
        (
            "EASYPEERS_CONTAINER=true --tls-self-signed=new.pem",
            "a container does not know",
        ),
    ] {
        let files = folder();
        let before = names(&files);
        let (status, _, checked) = run(tracker(&files, "check-config", case));
        assert!(
            status.success() && checked.contains(words),
            "{case}: {checked}"
        );
        assert_eq!(names(&files), before, "{case}");

        let started = Tracker::spawn(tracker(&files, "serve", case));
        started.wait_for_log(words);
        started.wait_for_output("websocket");
        started.signal(Signal::TERM);
        let (_, _, log) = started.end();
        assert_eq!(warnings(&checked), warnings(&log), "{case}");
    }
}

#[test]
fn a_check_and_a_start_refuse_the_same_things() {
    let files = folder();
    for case in [
        "--tls-cert=expired.pem",
        "--tls-cert=expired.pem --tls-key=bad",
        "--tls-self-signed=bad",
        "--deny-file=bad",
        "--allow-file=missing",
        "--token-key=bad",
        "--site=missing",
        "--site=. --store=old.db",
        "--store=missing/new.db",
        "--turn --turn-secret-file=missing",
        "--cluster-url=http://host",
        "--admin-listen=unix:/nowhere/admin.sock",
    ] {
        let (status, _, checked) = run(tracker(&files, "check-config", case));
        let (code, _, log) = Tracker::spawn(tracker(&files, "serve", case)).end();
        assert_eq!((status.code(), code), (Some(1), Some(1)), "{case}");
        assert_eq!(checked.lines().last(), log.lines().last(), "{case}");
    }
}

#[test]
fn another_program_with_a_health_route_is_not_taken_for_a_tracker() {
    for body in ["Ok", "<!doctype html>"] {
        let stranger = TcpListener::bind("127.0.0.1:0").unwrap();
        let listen = format!("--listen={}", stranger.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in stranger.incoming().flatten() {
                let _ = stream.read(&mut [0; 1024]);
                let _ = write!(stream, "HTTP/1.1 200 OK\r\n\r\n{body}");
            }
        });
        for (subcommand, words) in [
            ("check-config", "cannot listen on"),
            ("healthcheck", "another program answers"),
        ] {
            let (status, _, stderr) = run(command(&[subcommand, &listen]));
            assert!(
                status.code() == Some(1) && stderr.contains(words),
                "{stderr}"
            );
        }
    }
}
