//! Much at once: nothing that was accepted is lost.

use std::collections::BTreeSet;

use e2e::TestServer;
use easypeers::{Event, MessageId, SendError, SendOptions};
use futures_util::future::join_all;
use rustix::process::Signal;

use super::process::Process;
use super::{Peer, options};

/// Peers that are all linked to some others.
async fn mesh(server: &TestServer, topic: &str, count: usize) -> Vec<Peer> {
    let mut peers = Vec::new();
    for _ in 0..count {
        peers.push(Peer::join(topic, options(server)).await);
    }
    for peer in &mut peers {
        peer.links(2).await;
    }
    peers
}

/// All others get each of them once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn twenty_messages_of_100_kb_in_one_go() {
    let (server, count, size) = (TestServer::start().await, 20, 100_000);
    let mut peers = mesh(&server, "in one go", 10).await;
    let sends = (0..count).map(|at| peers[0].handle.send(vec![at as u8; size]));
    let sent: BTreeSet<MessageId> = join_all(sends)
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect();
    assert_eq!(sent.len(), count);
    for peer in &mut peers[1..] {
        let mut missing = sent.clone();
        while !missing.is_empty() {
            let message = peer.message().await;
            assert!(missing.remove(&message.id), "twice");
            let bytes = message.data.as_bytes();
            assert!(bytes.len() == size && bytes.iter().all(|byte| *byte == bytes[0]));
        }
        // What the test has read need not stay in memory.
        peer.heard.clear();
    }
    peers[0].handle.flush().await.unwrap();
}

/// What only the latest counts of never lies in a queue: the others hear the newest soon.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn of_cursors_only_the_latest_waits() {
    let server = TestServer::start().await;
    let mut peers = mesh(&server, "cursors", 3).await;
    let moves = (0..3000).map(|at| {
        let position = format!("{at}");
        peers[0]
            .handle
            .send_with(position, SendOptions::latest("cursor"))
    });
    let sent = join_all(moves).await;
    let last = sent.last().unwrap().clone().unwrap();
    let different: BTreeSet<_> = sent.into_iter().map(Result::unwrap).collect();
    assert!(different.len() < 1000, "{}", different.len());
    let heard = peers[1].until(|event| match event {
        Event::Message(message) if message.id == last => Some(message.data.clone()),
        _ => None,
    });
    assert_eq!(heard.await.as_text(), Some("2999"));
}

/// A pipe leaves when a neighbour has all of it.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_line_through_a_pipe_arrives() {
    let server = TestServer::start().await;
    let bob = Process::start(&server, "long line", &["--stay"]);
    bob.note("nobody else").await;
    let mut alice = Process::start(&server, "long line", &[]);
    let line = "x".repeat(50_000);
    alice.say(&line);
    assert!(alice.leave().await.success());
    let arrived = || std::future::ready(bob.lines().iter().any(|heard| heard.ends_with(&line)));
    e2e::until("the line", arrived).await;
}

/// The neighbour is stopped, so nothing arrives, and nothing says so for a while.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_pipe_names_the_lines_that_nobody_received() {
    let server = TestServer::start().await;
    let bob = Process::start(&server, "nobody", &["--stay"]);
    let mut alice = Process::start(&server, "nobody", &[]);
    alice.note(" connected").await;
    bob.signal(Signal::STOP);
    alice.say("is lost");
    alice.say(&"x".repeat(50_000));
    assert_eq!(alice.leave().await.code(), Some(1));
    let notes = alice.notes();
    let lost = notes.iter().filter(|note| note.contains("not sent"));
    let lost: Vec<_> = lost.map(|note| &note[..20]).collect();
    assert_eq!(lost, ["! line 1 (\"is lost\")", "! line 2 (\"xxxxxxxxx"]);
    bob.signal(Signal::KILL);
}

#[tokio::test]
async fn a_peer_without_neighbours_says_that_nothing_was_sent() {
    let server = TestServer::start().await;
    let alice = Peer::join("alone", options(&server)).await;
    tokio::time::pause();
    let (first, second) = tokio::join!(alice.handle.send("a"), alice.handle.send(vec![0; 99_999]));
    for refused in [first, second] {
        assert!(
            matches!(refused, Err(SendError::NotConnected(_))),
            "{refused:?}"
        );
    }
    alice.handle.flush().await.unwrap();
}

/// However the chat ends, what was typed is sent, or named.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_end_of_the_chat_loses_lines_without_a_word() {
    let server = TestServer::start().await;
    let nobody = format!("/msg {} hello", "00".repeat(20));
    // The second signal has to come while the peer still waits for an answer to line 2.
    let endings = ["twice", "pipe", "INT", "TERM"].map(|ending| {
        let alone = Process::start(&server, &format!("alone, {ending}"), &["--json"]);
        for line in ["x", &nobody, "/info"] {
            alone.say(line);
        }
        (ending, alone)
    });
    for (ending, mut alone) in endings {
        // It has read the lines before.
        alone.event(serde_json::json!({"event": "info"})).await;
        let code = match ending {
            "pipe" => alone.leave().await.code(),
            _ => {
                if ending != "INT" {
                    alone.signal(Signal::TERM);
                }
                if ending != "TERM" {
                    alone.signal(Signal::INT);
                }
                alone.ended().await.code()
            }
        };
        let is_named = |part: &str| alone.lines().iter().any(|line| line.contains(part));
        assert!(is_named(r#"line 1 (\"x\") not sent: "#), "{ending}");
        let has_failed = is_named(r#"line 2 (\"hello\") not "#) || is_named(r#""unreachable""#);
        assert!(has_failed, "{ending}");
        let expected = if ending == "twice" { 130 } else { 1 };
        assert_eq!(code, Some(expected), "{ending}");
    }
}

/// Several times what the queue of a link holds, and then a small one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_largest_broadcasts_go_out_and_hold_up_nothing() {
    let server = TestServer::start().await;
    let mut peers = mesh(&server, "largest", 3).await;
    let sizes = [5 << 20, 16 << 20, 1];
    let sends = sizes.map(|size| peers[0].handle.send(vec![7; size]));
    for sent in join_all(sends).await {
        sent.unwrap();
    }
    for peer in &mut peers[1..] {
        let mut arrived = Vec::new();
        while arrived.len() < sizes.len() {
            arrived.push(peer.message().await.data.as_bytes().len());
            peer.heard.clear();
        }
        arrived.sort_unstable();
        assert_eq!(arrived, [1, 5 << 20, 16 << 20]);
    }
    peers[0].handle.flush().await.unwrap();
}
