//! `peer send` and `peer receive` as a person types and sees them.

use std::fs;
use std::process::Stdio;

use e2e::{TempDir, TestServer};
use serde_json::json;

use super::programs::{receive, send};
use super::tree;
use crate::mesh::process::Process;
use crate::mesh::terminal::Terminal;
use crate::program::command;

#[tokio::test(flavor = "multi_thread")]
async fn the_receiver_types_the_code_sees_what_comes_and_may_decline() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (mut sender, code) = send(&server, &[&from.write("report.pdf", [0; 1500])]).await;
    let words = ["receive", "--dir", to.root().to_str().unwrap()];
    for (answer, status, saved) in [("n\n", 1, &[][..]), ("\n", 0, &["report.pdf"])] {
        let mut terminal = Terminal::with("xterm", &server, &words, None);
        terminal.shows("Code or link: ").await;
        terminal.keys(&format!("{code}qq\n"));
        terminal.shows("Did you mean").await;
        terminal.keys(&format!("{}\n", code.replace('-', " ")));
        terminal.shows("[Y/n]").await;
        terminal.shows("report.pdf  1.50 kB").await;
        terminal.keys(answer);
        assert_eq!(terminal.ended().await.code(), Some(status));
        assert_eq!(tree(to.root()), saved);
        sender
            .event(json!({"event": "failed", "code": "rejected"}))
            .await;
    }
    assert_eq!(sender.ended().await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_enter_after_a_pasted_code_does_not_accept_the_files() {
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let (_sender, code) = send(&server, &[&from.write("report.pdf", "1")]).await;
    let words = ["receive", "--dir", to.root().to_str().unwrap()];
    for has_bracketed_paste in [true, false] {
        let mut terminal = Terminal::with("xterm", &server, &words, None);
        terminal.shows("Code or link: ").await;
        // The second line end is the Enter. In one write, it surely comes before the question.
        terminal.paste(&format!("{code}\n\n"), has_bracketed_paste);
        terminal.shows("[Y/n]").await;
        terminal.keys("n\r");
        assert_eq!(terminal.ended().await.code(), Some(1));
        assert!(tree(to.root()).is_empty());
    }
}

/// The tracker in the pasted command replaces the one that the receiver usually uses.
#[tokio::test(flavor = "multi_thread")]
async fn the_command_that_the_sender_prints_can_be_pasted_at_the_prompt() {
    let (server, from) = (TestServer::start().await, TempDir::new());
    let usual = TestServer::start().await;
    let path = from.write("report.pdf", "1");
    for has_bracketed_paste in [true, false] {
        let sender = Terminal::with("xterm", &server, &["send", path.to_str().unwrap()], None);
        sender.shows("cannot reach this tracker as localhost").await;
        let lines = sender.lines();
        let printed = lines.iter().find(|line| line.contains("peer receive "));
        let to = TempDir::new();
        let words = [
            "receive",
            "--dir",
            to.root().to_str().unwrap(),
            "--bind",
            "127.0.0.1",
        ];
        let mut start = command("peer", &words);
        start.env("EASYPEERS_TRACKER", format!("ws://{}", usual.address()));
        let mut receiver = Terminal::run("xterm", start, None);
        receiver.shows("Code or link: ").await;
        receiver.paste(printed.unwrap(), has_bracketed_paste);
        receiver.keys("\r");
        receiver.shows("[Y/n]").await;
        receiver.keys("\r");
        assert!(receiver.ended().await.success());
        assert_eq!(tree(to.root()), ["report.pdf"]);
        sender.assert_no_line_wraps();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sender_shows_a_qr_code_and_yes_and_json_ask_nothing() {
    let (server, from) = (TestServer::start().await, TempDir::new());
    let path = from.write("a", "1");
    for flag in ["--yes", "--json"] {
        let (mut sender, to) = (
            Terminal::with("xterm", &server, &["send", path.to_str().unwrap()], None),
            TempDir::new(),
        );
        sender.shows("cannot reach this tracker as localhost").await;
        let shown = sender.shown();
        assert!(
            shown.contains("█ ▄▄▄▄▄ █") && shown.contains("On this machine"),
            "{shown}"
        );
        let code = &shown
            .split_once("peer receive ")
            .unwrap()
            .1
            .split(' ')
            .next()
            .unwrap();
        let words = ["receive", code, flag, "--dir", to.root().to_str().unwrap()];
        assert!(
            Terminal::with("xterm", &server, &words, None)
                .ended()
                .await
                .success()
        );
        assert!(sender.ended().await.success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_that_is_piped_into_send_goes_nowhere() {
    let (server, from) = (TestServer::start().await, TempDir::new());
    for (word, form) in [
        ("send", "| peer send -"),
        ("receive", "peer receive CODE"),
        ("4821-otter-lemon-harbor", "peer receive 4821"),
    ] {
        let input = Stdio::from(fs::File::open(from.write("input", "secret\n")).unwrap());
        let mut terminal = Terminal::with("xterm", &server, &[word], Some(input));
        assert_eq!(terminal.ended().await.code(), Some(2));
        terminal.shows(form).await;
        let mut script = Process::start(&server, word, &[]);
        assert_eq!(script.ended().await.code(), Some(2));
        script.note(form).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tracker_of_the_config_file_is_used_and_printed_without_its_token() {
    let (server, home, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let tracker = format!("ws://{}/?token=", server.address());
    fs::create_dir_all(home.path("easypeers")).unwrap();
    home.write(
        "easypeers/peer.toml",
        format!("tracker = \"{tracker}s3cret\"\r\n"),
    );
    let mut start = command("peer", &["send", "--text", "hello", "--bind", "127.0.0.1"]);
    start.env("XDG_CONFIG_HOME", home.root());
    let mut sender = Process::spawn(start);
    sender.note("in place of TOKEN").await;
    let has_link =
        || std::future::ready(sender.lines().concat().contains("/?token=TOKEN#receive="));
    e2e::until("the link", has_link).await;
    let printed = sender.lines().join("\n");
    assert!(
        printed.contains(&format!("--tracker '{tracker}TOKEN'")) && !printed.contains("s3cret"),
        "{printed}"
    );
    let code = printed
        .split_once("peer receive ")
        .unwrap()
        .1
        .split(' ')
        .next()
        .unwrap();
    assert!(receive(&server, code, &to, &[]).ended().await.success());
    assert!(sender.ended().await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn version_1_of_the_config_file_opens() {
    let (server, home) = (TestServer::start().await, TempDir::new());
    let (fixture, host) = (
        include_str!("../../released/peer-1.toml"),
        server.address().to_string(),
    );
    fs::create_dir_all(home.path("easypeers")).unwrap();
    home.write(
        "easypeers/peer.toml",
        fixture.replace("tracker.example", &host),
    );
    let mut start = command("peer", &["send", "--text", "x", "--bind", "127.0.0.1"]);
    start.env("XDG_CONFIG_HOME", home.root());
    let peer = Process::spawn(start);
    let both = format!("--tracker ws://{host} --tracker ws://{host}/a/");
    e2e::until("the command", || {
        std::future::ready(peer.lines().concat().contains(&both))
    })
    .await;
}

/// A proxy in front of the tracker answers as one with `--site` does.
#[tokio::test(flavor = "multi_thread")]
async fn the_link_leads_to_a_page_that_has_moved() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
    use tokio::net::{TcpListener, TcpStream};

    let (server, proxy) = (
        TestServer::start().await,
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let (behind, host) = (server.address(), proxy.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = proxy.accept().await {
            tokio::spawn(async move {
                let mut start = [0; 22];
                client.read_exact(&mut start).await?;
                let mut tracker = TcpStream::connect(behind).await?;
                let is_probe = &start == b"GET /easypeers/healthz";
                tracker
                    .write_all(if is_probe { b"GET /healthz" } else { &start })
                    .await?;
                copy_bidirectional(&mut client, &mut tracker).await
            });
        }
    });
    let tracker = format!("ws://{host}");
    let sender = Process::with(&[
        "send",
        "--text",
        "x",
        "--json",
        "--tracker",
        &tracker,
        "--bind",
        "127.0.0.1",
    ]);
    let link = sender.event(json!({"event": "code"})).await["link"].clone();
    let link = link.as_str().unwrap();
    assert!(
        link.starts_with(&format!("http://{host}/easypeers/#receive=")),
        "{link}"
    );
    super::programs::succeed([
        Process::with(&["receive", link, "--json", "--bind", "127.0.0.1"]),
        sender,
    ])
    .await;
}
