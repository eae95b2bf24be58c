//! `peer send -`, `peer send --text` and `peer receive --stdout`.

use std::fs;
use std::io::{Read, Write};
use std::process::{Child, Stdio};

use e2e::{TempDir, TestServer};
use rustix::process::Signal;
use serde_json::json;

use super::programs::{fails, receive, send, succeed};
use super::{content, tree};
use crate::mesh::process::Process;
use crate::program::command;

/// A peer whose standard output the test reads as bytes. Killed when dropped.
struct Piped(Child);

impl Piped {
    fn receive(server: &TestServer, code: &str, more: &[&str]) -> Self {
        let tracker = format!("ws://{}", server.address());
        let words = [
            &[
                "receive",
                code,
                "--tracker",
                &tracker,
                "--bind",
                "127.0.0.1",
            ],
            more,
        ]
        .concat();
        Self(
            command("peer", &words)
                .stdout(Stdio::piped())
                .spawn()
                .unwrap(),
        )
    }

    /// Up to this many bytes.
    async fn read(&mut self, most: u64) -> Vec<u8> {
        let mut output = self.0.stdout.take().unwrap();
        let read = tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::new();
            (&mut output).take(most).read_to_end(&mut bytes).unwrap();
            (output, bytes)
        });
        let (output, bytes) = e2e::within("the output", read).await.unwrap();
        self.0.stdout = Some(output);
        bytes
    }

    async fn status(&mut self) -> Option<i32> {
        e2e::until("the peer ends", || {
            std::future::ready(self.0.try_wait().unwrap().is_some())
        })
        .await;
        self.0.wait().unwrap().code()
    }
}

impl Drop for Piped {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

async fn offer(server: &TestServer, words: &[&str]) -> (Process, String) {
    let sender = Process::start(server, "send", &[words, &["--json"]].concat());
    let code = sender.event(json!({"event": "code"})).await["code"].clone();
    (sender, code.as_str().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stream_arrives_as_it_is_written_and_then_whole() {
    let server = TestServer::start().await;
    let (mut sender, code) = offer(&server, &["-"]).await;
    sender.event(json!({"event": "code", "size": null})).await;
    let mut receiver = Piped::receive(&server, &code, &["--stdout"]);
    sender.say("first");
    assert_eq!(receiver.read(6).await, b"first\n");
    // More than both sides hold.
    let size = 40 << 20;
    let mut input = sender.take_input();
    std::thread::spawn(move || input.write_all(&content(size)));
    assert!(receiver.read(u64::MAX).await == content(size));
    assert_eq!(
        (receiver.status().await, sender.ended().await.code()),
        (Some(0), Some(0))
    );
    sender
        .event(json!({"event": "done", "size": size + 6}))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_is_cut_short_fails_on_both_sides() {
    let (server, to) = (TestServer::start().await, TempDir::new());
    let (sender, code) = offer(&server, &["-"]).await;
    let receiver = receive(&server, &code, &to, &[]);
    sender.say("half");
    receiver
        .event(json!({"event": "progress", "bytes": 5}))
        .await;
    sender.signal(Signal::INT);
    sender.note("A stream cannot resume").await;
    fails(sender, 130, "interrupted").await;
    fails(receiver, 1, "left").await;
    assert_eq!(tree(to.root()), [""; 0]);

    let (mut sender, code) = offer(&server, &["-"]).await;
    let mut receiver = Piped::receive(&server, &code, &["--stdout"]);
    receiver.0.stdout = None;
    sender.say("nobody reads this");
    assert_eq!(sender.leave().await.code(), Some(1));
    assert_eq!(receiver.status().await, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_waits_for_a_receiver_that_can_take_it_and_is_saved_as_a_file() {
    let (server, to) = (TestServer::start().await, TempDir::new());
    let (mut sender, code) = offer(&server, &["-"]).await;
    // As in `peer receive CODE | tar x`.
    let mut piped = Piped::receive(&server, &code, &[]);
    assert_eq!(
        (piped.read(1).await, piped.status().await),
        (Vec::new(), Some(1))
    );
    to.write("stdin", "");
    fails(receive(&server, &code, &to, &[]), 1, "exists").await;
    sender.say("line");
    drop(sender.take_input());
    succeed([receive(&server, &code, &to, &["--overwrite"]), sender]).await;
    assert_eq!(tree(to.root()), ["stdin"]);
    assert_eq!(fs::read(to.path("stdin")).unwrap(), b"line\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_is_printed_and_not_saved() {
    let (server, text) = (TestServer::start().await, "-grüße\n\ttwo");
    for (more, expected) in [
        (&[][..], format!("{text}\n")),
        (&["--stdout"], text.to_owned()),
    ] {
        let (mut sender, code) = offer(&server, &["--text", text]).await;
        let mut receiver = Piped::receive(&server, &code.replace('-', " "), more);
        assert_eq!(receiver.read(u64::MAX).await, expected.as_bytes());
        assert_eq!(
            (receiver.status().await, sender.ended().await.code()),
            (Some(0), Some(0))
        );
    }
    let ((sender, code), to) = (offer(&server, &["--text", text]).await, TempDir::new());
    let receiver = receive(&server, &code, &to, &[]);
    receiver.event(json!({"event": "text", "text": text})).await;
    succeed([receiver, sender]).await;
    assert_eq!(tree(to.root()), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn standard_output_takes_one_file_and_no_folder() {
    let (server, from) = (TestServer::start().await, TempDir::new());
    let path = from.write("a", content(1 << 20));
    for (offered, bytes, status) in [(&*path, content(1 << 20), 0), (from.root(), Vec::new(), 1)] {
        let (_sender, code) = send(&server, &[offered]).await;
        let mut receiver = Piped::receive(&server, &code, &["--stdout", "--json"]);
        assert!(receiver.read(u64::MAX).await == bytes);
        assert_eq!(receiver.status().await, Some(status));
    }
}
