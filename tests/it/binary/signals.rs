//! TERM and INT drain, a second one does not wait, HUP reads files again.

use std::process::{Command, Stdio};

use e2e::{Announce, TempDir, hash, peer};
use rustix::process::Signal;

use super::process::{Tracker, command, wait};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn term_and_int_drain_and_exit_with_0() {
    for signal in [Signal::TERM, Signal::INT] {
        let tracker = Tracker::start(&[]);
        let mut client = tracker.client().await;
        client.announce(&Announce::new(hash(1), peer(1))).await;
        tracker.signal(signal);
        assert_eq!(client.closed().await, 1001);
        let (status, _, stderr) = tracker.end();
        assert_eq!(status, Some(0), "{stderr}");
        assert!(
            stderr.contains("draining") && stderr.contains("stopped"),
            "{stderr}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_signals_end_nothing() {
    let tracker = Tracker::start(&[]);
    let mut client = tracker.client().await;
    for signal in [Signal::USR1, Signal::USR2, Signal::ALARM, Signal::XFSZ] {
        tracker.signal(signal);
        client.fence().await;
    }
    tracker.signal(Signal::TERM);
    assert_eq!(client.closed().await, 1001);
    assert_eq!(tracker.end().0, Some(0));
}

#[test]
fn a_peer_stays_after_other_signals_and_under_nohup_after_a_hangup() {
    let arguments = ["--tracker", "ws://127.0.0.1:9", "--stay", "--json"];
    let program = crate::program::command("peer", &arguments);
    let mut nohup = Command::new("nohup");
    nohup.arg(program.get_program()).args(arguments);
    nohup.env_clear().stdin(Stdio::null());
    let peer = Tracker::spawn(nohup);
    peer.wait_for_output("address");
    for signal in [Signal::USR1, Signal::USR2, Signal::ALARM, Signal::HUP] {
        peer.signal(signal);
    }
    // It goes on trying its tracker.
    let lines = || peer.stdout().lines().count();
    let before = lines().max(3);
    wait("more events", || (lines() > before).then_some(()));
    peer.signal(Signal::TERM);
    assert_eq!(peer.end().0, Some(0));
}

#[test]
fn a_port_in_the_environment_is_said_to_be_unused() {
    let mut command = command(&["--listen", "127.0.0.1:0"]);
    command.env("PORT", "8080");
    let tracker = Tracker::spawn(command);
    tracker.wait_for_log("PORT=8080 is set but unused");
    assert_ne!(tracker.address().port(), 8080);

    let port = crate::deploy::free_port().to_string();
    let mut check =
        super::process::command(&["check-config", "--listen", "127.0.0.1:0", "--port", &port]);
    check.env("PORT", &port);
    let (status, _, stderr) = super::process::run(check);
    assert_eq!((status.code(), &*stderr), (Some(0), ""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_signal_exits_at_once() {
    let tracker = Tracker::start(&["--drain-timeout", "1h"]);
    let mut clients = Vec::new();
    for _ in 0..200 {
        clients.push(tracker.client().await);
    }
    tracker.signal(Signal::TERM);
    tracker.wait_for_log("draining");
    tracker.signal(Signal::INT);
    let (status, _, stderr) = tracker.end();
    // A drain that came to its end would exit with 0.
    assert_eq!(status, Some(1), "{stderr}");
    assert!(stderr.contains("second signal"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hup_reads_lists_again_and_survives_a_bad_one() {
    let files = TempDir::new();
    let deny = files.write("deny", "");
    let config = files.write("tracker.toml", "log-level = \"info\"\n");
    let arguments = [
        "--deny-file",
        deny.to_str().unwrap(),
        "--config",
        config.to_str().unwrap(),
    ];
    let tracker = Tracker::start(&arguments);
    let mut client = tracker.client().await;
    client.announce(&Announce::new(hash(1), peer(1))).await;

    files.write("deny", format!("{} no longer\n", hash(1)));
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("reloaded");
    client.send(Announce::new(hash(1), peer(1)).text()).await;
    assert_eq!(client.failure().await, "no longer");

    files.write("deny", "broken\n");
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("reload failed");
    client.send(Announce::new(hash(1), peer(1)).text()).await;
    assert_eq!(client.failure().await, "no longer");

    files.write("deny", "");
    files.write("tracker.toml", "nonsense = 1\n");
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("unknown key");

    files.write("tracker.toml", "log-level = \"debug\"\n");
    tracker.signal(Signal::HUP);
    // The list and the log level change one after the other, and this line follows both.
    let is_reloaded = || std::future::ready(tracker.stderr().matches("reloaded").count() == 2);
    e2e::until("the second reload has ended", is_reloaded).await;
    let mut client = tracker.client().await;
    client.announce(&Announce::new(hash(1), peer(2))).await;
    tracker.wait_for_log("DEBUG");
}
