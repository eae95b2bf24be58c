//! The program `peer` as people use it: on a terminal, beside others.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

use e2e::{TempDir, TestServer};
use easypeers::Nickname;
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use serde_json::json;

use super::process::Process;
use super::{Peer, options};
use crate::program::command;

/// The width of every terminal in these tests.
const COLUMNS: u16 = 80;

/// What a program prints to switch bracketed paste on and off.
const BRACKETED_PASTE_ON: &str = "\x1b[?2004h";
const BRACKETED_PASTE_OFF: &str = "\x1b[?2004l";

/// A peer whose input and output are a terminal.
pub(crate) struct Terminal {
    child: Child,
    keyboard: File,
    screen: Arc<Mutex<String>>,
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("terminal: {:?}", self.shown());
        }
    }
}

impl Terminal {
    pub(super) fn start(server: &TestServer, topic: &str) -> Self {
        Self::of_kind("xterm", server, topic)
    }

    fn of_kind(kind: &str, server: &TestServer, topic: &str) -> Self {
        Self::with(kind, server, &[topic], None)
    }

    /// Its input is the terminal too, unless one is given.
    pub(crate) fn with(
        kind: &str,
        server: &TestServer,
        words: &[&str],
        input: Option<Stdio>,
    ) -> Self {
        let tracker = format!("ws://{}", server.address());
        let arguments = [words, &["--tracker", &tracker, "--bind", "127.0.0.1"]].concat();
        Self::run(kind, command("peer", &arguments), input)
    }

    /// Runs any program on a new terminal.
    pub(crate) fn run(kind: &str, mut program: Command, input: Option<Stdio>) -> Self {
        let pty = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&pty).unwrap();
        unlockpt(&pty).unwrap();
        let size = Winsize {
            ws_row: 24,
            ws_col: COLUMNS,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&pty, size).unwrap();
        let name = ptsname(&pty, Vec::new()).unwrap();
        let side = || -> OwnedFd {
            let mut open = File::options();
            let side = open.read(true).write(true).open(name.to_str().unwrap());
            side.unwrap().into()
        };
        let keyboard = File::from(pty);
        assert!(is_plain(&keyboard));
        let child = program
            .env("TERM", kind)
            .env("NO_COLOR", "1")
            .stdin(input.unwrap_or_else(|| side().into()))
            .stdout(side())
            .stderr(side())
            .spawn()
            .unwrap();
        let mut output = keyboard.try_clone().unwrap();
        let screen = Arc::new(Mutex::new(String::new()));
        let to = Arc::clone(&screen);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // An error, too, once the program has closed its side.
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..read]);
                to.lock().unwrap().push_str(&text);
            }
        });
        Self {
            child,
            keyboard,
            screen,
        }
    }

    pub(crate) fn shown(&self) -> String {
        self.screen.lock().unwrap().clone()
    }

    /// The finished lines, without escape sequences and without the prompts that they replaced.
    pub(crate) fn lines(&self) -> Vec<String> {
        let shown = self.shown();
        let mut parts = shown.split('\x1b');
        let mut text = parts.next().unwrap().to_owned();
        for part in parts {
            let end = part.find(|c: char| c.is_ascii_alphabetic());
            text += end.map_or("", |end| &part[end + 1..]);
        }
        let lines = text
            .split_inclusive("\r\n")
            .filter_map(|line| line.strip_suffix("\r\n"));
        lines
            .map(|line| line.rsplit('\r').next().unwrap().to_owned())
            .collect()
    }

    #[track_caller]
    pub(crate) fn assert_no_line_wraps(&self) {
        for line in self.lines() {
            assert!(line.chars().count() <= usize::from(COLUMNS), "{line}");
        }
    }

    /// Waits until the line editor reads the keyboard.
    pub(super) async fn edits(&self) {
        e2e::until("the editor has the terminal", async || {
            !self.is_plain() && self.wants_bracketed_paste()
        })
        .await;
    }

    fn wants_bracketed_paste(&self) -> bool {
        let shown = self.shown();
        shown.rfind(BRACKETED_PASTE_ON) > shown.rfind(BRACKETED_PASTE_OFF)
    }

    /// Pastes as a terminal does. If it `has_bracketed_paste` and the program has asked for that,
    /// it marks the start and the end.
    pub(crate) fn paste(&mut self, text: &str, has_bracketed_paste: bool) {
        let text = text.replace('\n', "\r");
        if has_bracketed_paste && self.wants_bracketed_paste() {
            self.keys(&format!("\x1b[200~{text}\x1b[201~"));
        } else {
            self.keys(&text);
        }
    }

    pub(crate) async fn shows(&self, part: &str) {
        let shows = || std::future::ready(self.shown().contains(part));
        e2e::until(&format!("{part:?} on the terminal"), shows).await;
    }

    pub(crate) fn keys(&mut self, keys: &str) {
        self.bytes(keys.as_bytes());
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.keyboard.write_all(bytes).unwrap();
    }

    pub(super) fn hang_up(&self) {
        kill_process(Pid::from_child(&self.child), Signal::HUP).unwrap();
    }

    pub(super) fn is_plain(&self) -> bool {
        is_plain(&self.keyboard)
    }

    pub(crate) async fn ended(&mut self) -> ExitStatus {
        let mut status = None;
        e2e::until("the peer ends", || {
            status = self.child.try_wait().unwrap();
            std::future::ready(status.is_some())
        })
        .await;
        status.unwrap()
    }
}

/// Whether a terminal collects lines and echoes, as a shell wants it.
fn is_plain(terminal: &File) -> bool {
    let modes = tcgetattr(terminal).unwrap().local_modes;
    modes.contains(LocalModes::ICANON | LocalModes::ECHO)
}

/// What is typed half survives what arrives meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_prompt_survives_incoming_messages() {
    let server = TestServer::start().await;
    let mut alice = Terminal::start(&server, "terminal");
    alice.shows("> ").await;
    let bob = Process::start(&server, "terminal", &[]);
    bob.note(" connected").await;
    let unedited = || std::future::ready(!alice.is_plain());
    e2e::until("the editor has the terminal", unedited).await;
    alice.keys("half a li");
    alice.shows("half a li").await;
    // Sequences that would clear the screen or fake a line are shown, not obeyed.
    bob.say("hello\u{1b}[2J\u{7}");
    alice.shows(": hello\\u{1b}[2J\\u{7}").await;
    // People are called by name.
    let joining = bob.notes().into_iter().find(|note| note.contains(" as "));
    let (_, address) = joining.as_deref().unwrap().rsplit_once(" as ").unwrap();
    let name = Nickname::of(&address.parse().unwrap());
    alice.shows(&format!(" {name}: hello")).await;
    let drawn_again = || {
        let shown = alice.shown();
        let (_, after) = shown.rsplit_once(": hello").unwrap();
        std::future::ready(after.contains("> half a li"))
    };
    e2e::until("the prompt and what was typed", drawn_again).await;
    alice.keys("ne\r");
    let whole = || {
        std::future::ready(
            bob.lines()
                .iter()
                .any(|line| line.ends_with(": half a line")),
        )
    };
    e2e::until("the whole line at the other end", whole).await;
    alice.keys("/peers\r");
    alice.shows("  up ").await;
    alice.keys("\u{3}");
    assert!(alice.ended().await.success());
    assert!(alice.is_plain(), "the terminal is as it was");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_input_on_a_terminal_leaves() {
    let server = TestServer::start().await;
    let mut alice = Terminal::start(&server, "end");
    alice.shows("> ").await;
    let unedited = || std::future::ready(!alice.is_plain());
    e2e::until("the editor has the terminal", unedited).await;
    alice.keys("\u{4}");
    assert!(alice.ended().await.success());
    assert!(alice.is_plain());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dumb_terminal_chats_without_escape_sequences() {
    let server = TestServer::start().await;
    let mut alice = Terminal::of_kind("dumb", &server, "dumb");
    alice.shows("* Nobody else is here yet.").await;
    let bob = Process::start(&server, "dumb", &["--json"]);
    alice.shows(" joined.").await;
    bob.say("hello");
    alice.shows(": hello").await;
    alice.keys("/nothing\rhello yourself\r");
    alice.shows("! unknown command /nothing").await;
    bob.event(json!({"data": "hello yourself"})).await;
    alice.keys("\u{4}");
    alice.ended().await;
    assert!(!alice.shown().contains('\u{1b}'));
}

#[tokio::test(flavor = "multi_thread")]
async fn tab_completes_commands_and_members() {
    let server = TestServer::start().await;
    let mut alice = Terminal::start(&server, "tab");
    alice.shows("* Nobody else is here yet.").await;
    let bob = Process::start(&server, "tab", &["--json"]);
    alice.shows(" joined.").await;
    let unedited = || std::future::ready(!alice.is_plain());
    e2e::until("the editor has the terminal", unedited).await;
    alice.keys("/\t");
    alice.shows("/peers").await;
    // The list does not hold messages back.
    bob.say("meanwhile");
    alice.shows(": meanwhile").await;
    alice.keys("m\t\tpsst\r");
    bob.event(json!({"data": "psst", "direct": true})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_listed_with_names_that_stay_text() {
    let server = TestServer::start().await;
    let mut alice = Terminal::start(&server, "who");
    let name = "Bob\u{1b}[2J\" 00000000: hi";
    let mut bob = Process::start(&server, "who", &["--json", "--name", name]);
    let script = Process::start(&server, "who", &["--json"]);
    let b = bob.address().await;
    script
        .event(json!({"event": "join", "peer": b, "name": name}))
        .await;
    let shown = "\"Bob\\u{1b}[2J\\\" 00000000: hi\"";
    e2e::until("the name in the list", || {
        alice.keys("/who\r");
        std::future::ready(alice.shown().contains(&format!("{}  {shown}", &b[..8])))
    })
    .await;
    e2e::until("the host is marked", || {
        alice.keys("/who\r");
        let shown = alice.shown();
        std::future::ready(shown.contains("  (host)") || shown.contains("You are the host"))
    })
    .await;
    bob.say("hello");
    alice.shows(&format!("{shown}: hello")).await;
    script.say("/who");
    let list = script
        .event(json!({"event": "members", "partial": false}))
        .await;
    assert!(
        list["members"]
            .as_array()
            .unwrap()
            .iter()
            .any(|member| member["name"] == name)
    );
    alice.keys(&format!("/nick {}\r", "x".repeat(257)));
    alice.shows("! /nick: ").await;
    alice.keys("/nick Alice\r");
    script
        .event(json!({"event": "update", "name": "Alice"}))
        .await;
    bob.leave().await;
    script.event(json!({"event": "leave", "peer": b})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_pasted_commands_do_not_freeze_the_chat() {
    let server = TestServer::start().await;
    let mut alone = Terminal::start(&server, "pasted");
    alone.shows("* Nobody else is here yet.").await;
    for round in 1..=5 {
        alone.keys(&format!("{}/nick round{round}\r", "/who\r".repeat(300)));
        alone
            .shows(&format!("You are now called round{round}."))
            .await;
    }
}

/// After `/quit` the editor still has the terminal.
#[tokio::test(flavor = "multi_thread")]
async fn who_does_not_want_to_wait_for_the_last_lines_sees_them() {
    let server = TestServer::start().await;
    let mut alone = Terminal::start(&server, "alone");
    alone.shows("> ").await;
    alone.keys("x\r/quit\r");
    alone.shows("Press Ctrl-C").await;
    let unedited = || std::future::ready(!alone.is_plain());
    e2e::until("the editor has the terminal", unedited).await;
    alone.keys("\u{3}");
    assert_eq!(alone.ended().await.code(), Some(130));
    alone.shows("line 1 (\"x\") not sent").await;
    e2e::until("bracketed paste is off", async || {
        !alone.wants_bracketed_paste()
    })
    .await;
}

/// Three processes and an application of the library: commands, and texts of every kind.
#[tokio::test(flavor = "multi_thread")]
async fn three_processes_and_their_commands() {
    let server = TestServer::start().await;
    let plain = Process::start(&server, "three", &[]);
    let script = Process::start(&server, "three", &["--json"]);
    let mut third = Process::start(&server, "three", &["--json", "--max-peers", "9"]);
    let (s, t) = (script.address().await, third.address().await);
    script.event(json!({"event": "connect", "peer": t})).await;
    plain.note(&format!("* {} connected", &s[..8])).await;
    plain.note(&format!("* {} connected", &t[..8])).await;
    // One end of a link may know of it before the other.
    for end in [&script, &third] {
        end.event(json!({"event": "state", "links": 2})).await;
    }

    third.say("/peers");
    let peers = third.event(json!({"event": "peers"})).await;
    let peers = peers["peers"].as_array().unwrap();
    assert_eq!(peers.len(), 2);
    assert!(peers.iter().any(|peer| peer["peer"] == *s));
    third.say("/info");
    let info = third.event(json!({"event": "info", "address": t})).await;
    assert_eq!(
        (&info["topic"], &info["max_peers"]),
        (&json!("three"), &json!(9))
    );
    // From a pipe this would be text, but it looks like a direct message.
    plain.say(&format!("/mgs {} secret", &s[..4]));
    plain.note("! unknown command /mgs").await;

    let mut speaker = Peer::join("three", options(&server)).await;
    speaker.links(3).await;
    let text = "two\nlines, a \\n that is none,\ttab, \u{1b}[1mbold, caf\u{e9}";
    speaker.handle.send(text).await.unwrap();
    let from = speaker.address().to_string();
    let message = json!({"event": "message", "from": from, "data": text});
    script.event(message).await;
    // One line a message: but for line breaks, as it is.
    let line = format!("{}: {}", &from[..8], text.replace('\n', "\\n"));
    plain.line(&line).await;
    speaker.handle.send(vec![0, 255]).await.unwrap();
    script
        .event(json!({"event": "message", "data": "00ff", "encoding": "hex"}))
        .await;
    plain.line(&format!("{}: <2 bytes>", &from[..8])).await;
    // Programs in the style of Easypeers 1 send lines as bytes.
    speaker.handle.send(b"hi \x1b[2J\n".to_vec()).await.unwrap();
    let message = json!({"event": "message", "data": "6869201b5b324a0a", "encoding": "hex"});
    script.event(message).await;
    plain
        .line(&format!("{}: hi \\u{{1b}}[2J", &from[..8]))
        .await;
    assert!(third.leave().await.success());
    plain.note(&format!("* {} disconnected", &t[..8])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_holds_messages_back_or_takes_a_letter() {
    let server = TestServer::start().await;
    let mut alice = Terminal::start(&server, "keys");
    alice.shows("* Nobody else is here yet.").await;
    let bob = Process::start(&server, "keys", &["--json"]);
    alice.shows(" joined.").await;
    // Esc, and Ctrl with R, S, Q, V, X, ] and \.
    for (number, key) in "\x1b\x12\x13\x11\x16\x18\x1d\x1c".chars().enumerate() {
        alice.keys(&key.to_string());
        bob.say(&format!("question {number}"));
        alice.shows(&format!(": question {number}")).await;
        alice.keys(&format!("no thanks {number}\r"));
        bob.event(json!({"data": format!("no thanks {number}")}))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn names_and_topics_are_shown_and_completed_in_every_script() {
    let (server, topic) = (TestServer::start().await, "ห้องนั่งเล่น");
    let mut alice = Terminal::start(&server, topic);
    alice.shows(&format!("in \"{topic}\".")).await;
    for (name, start) in [("कुमार 👩\u{200d}💻", "कु"), ("علی\u{200c}رضا", "علی")]
    {
        let member = Process::start(&server, topic, &["--json", "--name", name]);
        alice.shows(name).await;
        alice.keys(&format!("/msg {start}\tpsst\r"));
        member.event(json!({"data": "psst", "direct": true})).await;
    }
}

/// A tmux server of this test, which ends when this is dropped.
struct Tmux(TempDir);

impl Tmux {
    fn run(&self, words: &[&str]) -> String {
        let mut tmux = Command::new("tmux");
        tmux.args(["-f", "/dev/null", "-S"])
            .arg(self.0.path("socket"));
        String::from_utf8(tmux.args(words).output().unwrap().stdout).unwrap()
    }

    async fn shows(&self, part: &str) -> String {
        let screen = || self.run(&["capture-pane", "-p", "-S", "-"]);
        e2e::until(part, async || screen().contains(part)).await;
        screen()
    }
}

impl Drop for Tmux {
    fn drop(&mut self) {
        self.run(&["kill-server"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resizing_the_window_under_a_long_draft_erases_no_message() {
    needs::program!("tmux");
    let (server, tmux) = (TestServer::start().await, Tmux(TempDir::new()));
    let (peer, tracker) = (command("peer", &[]), format!("ws://{}", server.address()));
    let peer = [
        peer.get_program().to_str().unwrap(),
        "wide",
        "--bind",
        "127.0.0.1",
        "--tracker",
        &tracker,
    ];
    tmux.run(&[&["new-session", "-d", "-x", "40", "-y", "24"][..], &peer].concat());
    tmux.shows("Nobody else").await;
    let bob = Process::start(&server, "wide", &["--json", "--name", "Bob"]);
    tmux.shows("Bob joined.").await;
    let draft = format!("{}end", "draft ".repeat(16));
    tmux.run(&["send-keys", "-l", &draft]);
    tmux.shows(" end").await;
    let widths = ["120", "30", "60"];
    for width in widths {
        tmux.run(&["resize-window", "-x", width]);
        bob.say(&format!("at {width}"));
        tmux.shows(&format!("Bob: at {width}")).await;
    }
    tmux.run(&["send-keys", "Enter"]);
    bob.event(json!({"data": draft})).await;
    let screen = tmux.shows("Bob joined.").await;
    let has = |width| screen.contains(&format!("Bob: at {width}"));
    assert!(widths.into_iter().all(has), "{screen}");
}
