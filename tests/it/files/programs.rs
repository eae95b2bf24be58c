//! `peer send` and `peer receive` as processes.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use e2e::{Announce, Client, TempDir, TestServer, offer_id, peer};
use easypeers::InfoHash;
use serde_json::json;

use super::{content, tree};
use crate::mesh::process::Process;

pub(super) async fn send(server: &TestServer, paths: &[&Path]) -> (Process, String) {
    let paths = paths.iter().map(|path| path.to_str().unwrap());
    let sender = Process::start(server, "send", &Vec::from_iter(paths.chain(["--json"])));
    let code = sender.event(json!({"event": "code"})).await["code"].clone();
    (sender, code.as_str().unwrap().to_owned())
}

pub(super) fn receive(server: &TestServer, code: &str, to: &TempDir, more: &[&str]) -> Process {
    let arguments = [code, "--json", "--dir", to.root().to_str().unwrap()];
    Process::start(server, "receive", &[&arguments, more].concat())
}

pub(super) async fn fails(mut process: Process, status: i32, code: &str) {
    assert_eq!(process.ended().await.code(), Some(status));
    process.event(json!({"event": "error", "code": code})).await;
}

pub(super) async fn succeed(both: [Process; 2]) {
    for mut process in both {
        assert_eq!(process.ended().await.code(), Some(0));
        process.event(json!({"event": "done"})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_arrives_as_it_was_but_for_its_symbolic_links() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    fs::create_dir_all(from.path("фото/empty")).unwrap();
    for size in 0..100 {
        from.write(&format!("фото/報告 {size}"), content(size));
    }
    let file = from.write("large", content(3 << 20));
    let expected = tree(from.root());
    symlink(&file, from.path("фото/link")).unwrap();
    to.write("large.easypeers1.part", content(1 << 20));
    let (sender, code) = send(&server, &[&from.path("фото"), &file]).await;
    sender
        .event(json!({"event": "skipped", "name": "фото/link"}))
        .await;
    let link = format!("http://{}/#receive={code}", server.address());
    sender.event(json!({"link": link, "files": 101})).await;
    // The link names the tracker.
    let folder = to.root().to_str().unwrap();
    let receiver = Process::with(&[
        "receive",
        &link,
        "--json",
        "--dir",
        folder,
        "--bind",
        "127.0.0.1",
    ]);
    receiver
        .event(json!({"name": "large", "resumed": 1 << 20}))
        .await;
    succeed([receiver, sender]).await;
    assert_eq!(tree(to.root()), expected);
    for name in expected {
        assert!(
            fs::read(to.path(&name)).ok() == fs::read(from.path(&name)).ok(),
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_overwritten_without_the_flag_and_the_offer_stays() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let paths = [
        from.write("a", "new"),
        from.write("b", "same"),
        from.write("c", ""),
    ];
    to.write("a", "old");
    to.write("b", "same");
    let (sender, code) = send(&server, &paths.each_ref().map(|path| &**path)).await;
    fails(receive(&server, &code, &to, &[]), 1, "exists").await;
    assert_eq!(tree(to.root()), ["a", "b"]);
    assert_eq!(fs::read(to.path("a")).unwrap(), b"old");
    let receiver = receive(&server, &code, &to, &["--overwrite"]);
    receiver
        .event(json!({"event": "skipped", "name": "b"}))
        .await;
    succeed([receiver, sender]).await;
    assert_eq!(fs::read(to.path("a")).unwrap(), b"new");
}

/// Returns a code with the number of `code`, but with other words.
fn wrong(code: &str) -> String {
    let other = if code.ends_with("otter") {
        "lemon"
    } else {
        "otter"
    };
    format!("{}-{other}", code.rsplit_once('-').unwrap().0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_code_can_be_corrected() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (sender, code) = send(&server, &[&from.write("a", "1")]).await;
    let mut typo = receive(&server, &format!("{code}qq"), &to, &[]);
    assert_eq!(typo.ended().await.code(), Some(2));
    typo.note("Did you mean").await;
    fails(receive(&server, &wrong(&code), &to, &[]), 3, "wrong_code").await;
    succeed([receive(&server, &code, &to, &[]), sender]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_wrong_guesses_end_the_offer() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (sender, code) = send(&server, &[&from.write("a", "1")]).await;
    for _ in 0..3 {
        assert_eq!(
            receive(&server, &wrong(&code), &to, &[])
                .ended()
                .await
                .code(),
            Some(3)
        );
    }
    fails(sender, 3, "too_many_guesses").await;
    fails(receive(&server, &code, &to, &[]), 3, "no_offer").await;
    assert!(tree(to.root()).is_empty());
}

/// Waits for one program in the room of `code`, and sends it offers as a peer of 0.1.8 does.
async fn offer_another_version(server: &TestServer, code: &str, count: u32) -> Client {
    let number = code.split_once('-').unwrap().0;
    let room = InfoHash::of_topic(&format!("easypeers-send-{number}"));
    let is_there = || async {
        let counts = server.scrape(room).await;
        counts.complete + counts.incomplete == 1
    };
    e2e::until("the program has announced", is_there).await;
    let offer = json!({"type": "offer", "sdp": "a=easypeers:2 0 00 00\r\n"}).to_string();
    let mut client = server.client().await;
    for number in 0..count {
        let announce = Announce::new(room, peer(1)).offer(offer_id(number), &offer);
        client.send(announce.text()).await;
    }
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_of_another_version_uses_up_no_guesses() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (sender, code) = send(&server, &[&from.write("a", "1")]).await;
    let _old = offer_another_version(&server, &code, 3).await;
    succeed([receive(&server, &code, &to, &[]), sender]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sender_of_another_version_is_not_taken_for_a_wrong_code() {
    let (server, to) = (TestServer::start().await, TempDir::new());
    let code = "4821-otter-lemon-harbor";
    let mut receiver = receive(&server, code, &to, &[]);
    let _old = offer_another_version(&server, code, 1).await;
    assert_eq!(receiver.ended().await.code(), Some(1));
    let error = json!({"event": "error", "code": "unreachable"});
    let error = receiver.event(error).await.to_string();
    assert!(error.contains("another version"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_cannot_be_sent_ends_the_offer() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    for (path, code) in [
        (from.path("missing"), "io"),
        (from.write("CON", ""), "bad_name"),
    ] {
        fails(
            Process::start(&server, "send", &[path.to_str().unwrap(), "--json"]),
            1,
            code,
        )
        .await;
    }
    let (sender, code) = send(&server, &[&from.write("a", "1")]).await;
    fs::remove_file(from.path("a")).unwrap();
    fails(receive(&server, &code, &to, &[]), 1, "refused").await;
    fails(sender, 1, "changed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_goes_through_the_tracker_and_a_wrong_code_counts_there_too() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let file = from.write("large", content(1 << 20));
    let (sender, code) = send(&server, &[&file]).await;
    let only_websocket = ["--transport", "websocket"];
    fails(
        receive(&server, &wrong(&code), &to, &only_websocket),
        3,
        "wrong_code",
    )
    .await;
    succeed([receive(&server, &code, &to, &only_websocket), sender]).await;
    assert!(fs::read(to.path("large")).unwrap() == content(1 << 20));
}

/// The requests with which the receiver checks on the sender wait behind the data, and time out.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "it has to outlast the minute after which a silent sender is given up"]
async fn a_file_that_trickles_through_the_tracker_for_over_a_minute_arrives() {
    const MAX_RELAY_RATE: usize = 2048;
    let server = TestServer::with(|settings| {
        settings.relay.turn = true;
        settings.relay.turn_listen = vec!["127.0.0.1:0".parse().unwrap()];
        settings.relay.turn_max_rate_per_address = MAX_RELAY_RATE;
    })
    .await;
    let (from, to, bytes) = (
        TempDir::new(),
        TempDir::new(),
        content(110 * MAX_RELAY_RATE),
    );
    let (sender, code) = send(&server, &[&from.write("file", &bytes)]).await;
    let receiver = receive(&server, &code, &to, &["--transport", "websocket"]);
    for carried in (0..bytes.len()).step_by(5 * MAX_RELAY_RATE) {
        let forwarded = async || server.metric("fallback_forwarded_bytes_total").await;
        e2e::until("more bytes", async || forwarded().await >= carried as f64).await;
    }
    succeed([receiver, sender]).await;
    assert!(fs::read(to.path("file")).unwrap() == bytes);
}
