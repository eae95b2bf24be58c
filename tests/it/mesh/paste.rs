//! Text that is pasted into the program `peer`, on terminals with and without bracketed paste.

use e2e::TestServer;
use serde_json::{Value, json};

use super::process::Process;
use super::shell::{PEER, room, with_peer};
use super::terminal::Terminal;

/// A terminal in a room with Anna and Cleo.
struct Room {
    terminal: Terminal,
    members: [Process; 2],
    server: TestServer,
}

impl Room {
    async fn open() -> Self {
        Self::on("xterm").await
    }

    async fn on(kind: &str) -> Self {
        let server = TestServer::start().await;
        let terminal = Terminal::with(kind, &server, &["paste"], None);
        let members = ["Anna", "Cleo"]
            .map(|name| Process::start(&server, "paste", &["--json", "--name", name]));
        terminal.shows("Anna").await;
        terminal.shows("Cleo").await;
        Self {
            terminal,
            members,
            server,
        }
    }

    async fn enter(&mut self, paste: &str, has_bracketed_paste: bool) {
        self.terminal.edits().await;
        self.terminal.paste(paste, has_bracketed_paste);
        self.terminal.keys("\r");
    }

    /// Returns the direct messages and then the broadcasts that each member has got.
    async fn received(&mut self) -> [Vec<String>; 2] {
        // Each kind keeps its order, so nothing can follow these.
        self.terminal.keys("end\r/msg Anna end\r/msg Cleo end\r");
        let mut received = [Vec::new(), Vec::new()];
        for (member, texts) in self.members.iter().zip(&mut received) {
            for is_direct in [true, false] {
                member
                    .event(json!({"data": "end", "direct": is_direct}))
                    .await;
                texts.extend(texts_of(member, is_direct));
            }
            texts.retain(|text| text != "end");
        }
        received
    }
}

fn texts_of(member: &Process, is_direct: bool) -> Vec<String> {
    let events = member.lines().into_iter();
    let events = events.map(|line| serde_json::from_str::<Value>(&line).unwrap());
    let messages = events.filter(|event| event["direct"] == is_direct);
    messages
        .map(|message| message["data"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn pasted_commands_run_one_by_one() {
    for has_bracketed_paste in [true, false] {
        let mut room = Room::open().await;
        room.enter("\n/msg Anna a\n/msg Cleo b", has_bracketed_paste)
            .await;
        room.terminal.shows("* Delivered to Cleo.").await;
        assert_eq!(room.received().await, [["a"], ["b"]]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_line_after_pasted_text_does_not_reach_the_room() {
    let paste = "hello\n/msg Anna secret";
    let mut room = Room::open().await;
    room.enter(paste, false).await;
    room.terminal.shows("* Delivered to Anna.").await;
    assert_eq!(
        room.received().await,
        [&["secret", "hello"][..], &["hello"]]
    );

    let mut room = Room::open().await;
    room.enter(paste, true).await;
    room.terminal.shows("! the paste was not sent").await;
    assert_eq!(room.received().await, [[""; 0]; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bracketed_paste_of_text_stays_one_message() {
    let mut room = Room::open().await;
    room.enter("/msg Anna one\ntwo\n", true).await;
    room.terminal.shows("* Delivered to Anna.").await;
    let code = "f();\n/* a comment */";
    room.enter(code, true).await;
    assert_eq!(room.received().await, [&["one\ntwo", code][..], &[code]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_editor_takes_a_long_line_whole() {
    let long = "0123456789".repeat(600);
    for has_bracketed_paste in [true, false] {
        let mut room = Room::open().await;
        room.enter(&long, has_bracketed_paste).await;
        assert_eq!(room.received().await, [[&*long]; 2]);
    }
}

/// Without the line editor, the terminal itself collects each line, and Linux gives it 4,095 bytes.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn a_line_that_the_terminal_cuts_is_named_and_not_sent() {
    for (rest, has_bracketed_paste) in [("| cat", true), ("| cat", false), ("--json", true)] {
        let (server, other) = room().await;
        let script = format!("{PEER} {rest}");
        let shell = with_peer(&server, "bash", &["-o", "pipefail", "-c", &script]);
        let mut terminal = Terminal::run("xterm", shell, None);
        other.event(json!({"event": "join"})).await;
        terminal.paste(&format!("{}\n", "\u{e9}".repeat(3000)), has_bracketed_paste);
        terminal.shows("line 1 not sent: the terminal cuts").await;
        let longest = "a".repeat(4094);
        terminal.paste(&format!("{longest}\n"), has_bracketed_paste);
        other.event(json!({"event": "message"})).await;
        assert_eq!(texts_of(&other, false), [longest]);
        terminal.keys("\u{4}");
        assert_eq!(terminal.ended().await.code(), Some(1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_that_may_be_private_reaches_its_receiver_or_nobody() {
    let mut room = Room::open().await;
    for (number, start) in [" /msg ", "\u{3000}/msg\u{3000}", "／MSG "]
        .iter()
        .enumerate()
    {
        room.enter(&format!("{start}Anna {number}"), true).await;
        room.members[0]
            .event(json!({"data": number.to_string()}))
            .await;
    }
    for (number, start) in ["draft/msg", "\\msg", "//msg", "/mgs"].iter().enumerate() {
        room.enter(&format!("{start} Anna secret"), true).await;
        let refusals = async || {
            room.terminal
                .shown()
                .matches("the line was not sent")
                .count()
                > number
        };
        e2e::until(start, refusals).await;
    }
    assert_eq!(room.received().await, [&["0", "1", "2"][..], &[]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_changes_hands_under_a_draft_gets_nothing() {
    let mut room = Room::open().await;
    room.terminal.edits().await;
    room.terminal.keys("/msg Anna secret");
    room.members[0].leave().await;
    room.terminal.shows("* Anna left.").await;
    room.members[0] = Process::start(&room.server, "paste", &["--json", "--name", "Anna"]);
    let label = format!("Anna ({})", &room.members[0].address().await[..8]);
    room.terminal.shows(&format!("* {label} joined.")).await;
    room.terminal.keys("\r");
    room.terminal.shows("! the line was not sent").await;
    room.terminal.keys(&format!("/msg {label} hello\r"));
    room.members[0].event(json!({"data": "hello"})).await;
    assert_eq!(texts_of(&room.members[0], true), ["hello"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_after_msg_stay_private_without_bracketed_paste() {
    for kind in ["xterm", "dumb"] {
        let mut room = Room::on(kind).await;
        room.terminal.paste("/msg Anna one\n\ntwo\nthree", false);
        room.terminal.shows("three").await;
        // The user presses Enter some time later.
        room.members[1].say("meanwhile");
        room.terminal.shows("Cleo: meanwhile").await;
        room.terminal.keys("\r");
        room.terminal.shows("* Delivered to Anna.").await;
        let expected = [&["one\n\ntwo\nthree", "meanwhile"][..], &[]];
        assert_eq!(room.received().await, expected, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_in_latin_1_is_refused_whole_and_the_chat_goes_on() {
    for kind in ["xterm", "dumb"] {
        let mut room = Room::on(kind).await;
        room.terminal.bytes(b"/msg Anna caf\xe9 secret\rmore\r");
        room.terminal.shows("not sent: it is not UTF-8").await;
        assert_eq!(room.received().await, [[""; 0]; 2], "{kind}");
    }
}
