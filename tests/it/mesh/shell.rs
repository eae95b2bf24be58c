//! The program `peer` in pipelines, and as a job of a real shell.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::time::Duration;

use e2e::{TempDir, TestServer};
use easypeers::Nickname;
use serde_json::json;
use tokio::time::timeout;

use super::process::Process;
use super::terminal::Terminal;
use crate::program::command;

/// Prepares a program whose environment lets a shell start a peer with [`PEER`].
pub(super) fn with_peer(server: &TestServer, program: &str, arguments: &[&str]) -> Command {
    let mut shell = Command::new(program);
    shell.args(arguments).env("HISTFILE", "");
    shell.env("PEER", command("peer", &[]).get_program());
    shell.env("EASYPEERS_TRACKER", format!("ws://{}", server.address()));
    shell
}

pub(super) const PEER: &str = r#""$PEER" shell --bind 127.0.0.1"#;

fn script(server: &TestServer, text: &str) -> Process {
    Process::spawn(with_peer(server, "bash", &["-o", "pipefail", "-c", text]))
}

pub(super) async fn room() -> (TestServer, Process) {
    let server = TestServer::start().await;
    let other = Process::start(&server, "shell", &["--json"]);
    other.address().await;
    (server, other)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_variable_may_have_one_tracker_on_each_line() {
    let (server, other) = room().await;
    let mut shell = with_peer(&server, "bash", &["-c", &format!("exec {PEER} --stay")]);
    let trackers = format!("ws://127.0.0.1:1\r\nws://{}\n", server.address());
    shell.env("EASYPEERS_TRACKER", trackers);
    let _peer = Process::spawn(shell);
    other.event(json!({"event": "join"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_ends_with_its_reader_in_a_quiet_room() {
    let (server, other) = room().await;
    let mut pipeline = script(&server, &format!("{PEER} --stay | grep -m1 done"));
    other.event(json!({"event": "join"})).await;
    other.say("backup done");
    assert!(pipeline.ended().await.success());
    assert_eq!(pipeline.lines().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_without_input_is_told_how_to_stay() {
    let server = TestServer::start().await;
    let mut listener = script(&server, &format!("{PEER} </dev/null"));
    assert!(listener.ended().await.success());
    listener.note("add --stay").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_piped_log_is_sent_as_it_is() {
    let (server, other) = room().await;
    let log = ["// comment", "/quit", "/nick Ben", "/who", "last"];
    let mut sender = script(&server, &format!("printf '{}' | {PEER}", log.join("\n")));
    assert!(sender.ended().await.success());
    // A sender needs nobody to read its output.
    let send = format!("echo /msg Anna hi | {PEER} --no-commands | true");
    assert!(script(&server, &send).ended().await.success());
    for text in log.into_iter().chain(["/msg Anna hi"]) {
        other.event(json!({"event": "message", "data": text})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn input_and_output_may_be_non_blocking() {
    let (server, other) = room().await;
    let [(input, mut typed), (printed, output)] = [(); 2].map(|()| std::io::pipe().unwrap());
    rustix::io::ioctl_fionbio(&input, true).unwrap();
    rustix::io::ioctl_fionbio(&output, true).unwrap();
    let mut peer = with_peer(&server, "bash", &["-c", PEER])
        .stdin(input)
        .stdout(output)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    other.event(json!({"event": "join"})).await;
    writeln!(typed, "late").unwrap();
    other
        .event(json!({"event": "message", "data": "late"}))
        .await;
    let more_than_a_pipe_holds = "0123456789".repeat(30_000);
    other.say(&more_than_a_pipe_holds);
    let has_begun = async || rustix::io::ioctl_fionread(&printed).unwrap() > 0;
    e2e::until("the start of the line", has_begun).await;
    let line = BufReader::new(printed).lines().next().unwrap().unwrap();
    assert!(line.ends_with(&more_than_a_pipe_holds));
    drop(typed);
    assert!(peer.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_leaves_although_it_always_has_another_line_to_print() {
    const LINES: usize = 150;
    let (server, other) = room().await;
    let mut shell = with_peer(&server, "bash", &["-c", PEER]);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut peer = shell.stderr(Stdio::null()).spawn().unwrap();
    other.event(json!({"event": "join"})).await;
    let more_than_a_pipe_holds = "0123456789".repeat(7_000);
    (0..LINES).for_each(|_| other.say(&more_than_a_pipe_holds));
    let mut printed = BufReader::new(peer.stdout.take().unwrap()).lines();
    printed.next().unwrap().unwrap();
    drop(peer.stdin.take());
    let mut count = 1;
    let leave = || other.event(json!({"event": "leave"}));
    while timeout(Duration::from_millis(100), leave()).await.is_err() {
        count += 1;
        assert!(count < LINES, "the peer has not left");
        printed.next();
    }
    printed.for_each(drop);
    assert!(peer.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_background_job_listens_and_reads_the_terminal_after_fg() {
    let ((server, other), files) = (room().await, TempDir::new());
    let shell = with_peer(&server, "setsid", &["--ctty", "bash", "--norc", "-ib"]);
    let (mut terminal, log) = (Terminal::run("dumb", shell, None), files.write("log", ""));
    let arrives = async |text: &str| {
        other.say(text);
        e2e::until(text, async || {
            std::fs::read_to_string(&log).unwrap().contains(text)
        })
        .await;
    };
    terminal.keys(&format!("{PEER} --stay >{log:?} &\n"));
    other.event(json!({"event": "join"})).await;
    arrives("in the background").await;
    terminal.keys("echo back$((1)); fg\n");
    terminal.shows("back1").await;
    terminal.keys("typed\n");
    other
        .event(json!({"event": "message", "data": "typed"}))
        .await;
    terminal.keys("\x1a");
    terminal.shows("Stopped").await;
    terminal.keys("bg\n");
    arrives("after Ctrl-Z and bg").await;
    terminal.keys("kill %1; wait; exit 0\n");
    assert!(terminal.ended().await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chat_goes_on_after_ctrl_z_and_bg_and_keeps_the_unfinished_line() {
    let (server, other) = room().await;
    let shell = with_peer(&server, "setsid", &["--ctty", "bash", "--norc", "-ib"]);
    let mut terminal = Terminal::run("xterm", shell, None);
    terminal.keys(&format!("{PEER}\n"));
    other.event(json!({"event": "join"})).await;
    let mut stops = 0;
    let mut send_to_background = async |terminal: &mut Terminal, text: &str| {
        e2e::until("the editor has the terminal", async || !terminal.is_plain()).await;
        terminal.keys("\x1a");
        stops += 1;
        let has_stopped = async || terminal.shown().matches("Stopped").count() == stops;
        e2e::until("the job stops", has_stopped).await;
        terminal.keys("bg\n");
        other.say(text);
        terminal.shows(text).await;
    };
    let nickname = Nickname::of(&other.address().await.parse().unwrap());
    terminal.shows(&format!("* {nickname} ")).await;
    terminal.keys("half");
    terminal.shows("half").await;
    send_to_background(&mut terminal, "heard in the background").await;
    let before = terminal.shown().len();
    terminal.keys("fg\n");
    let is_back = async || terminal.shown()[before..].contains("> half");
    e2e::until("the line is back", is_back).await;
    terminal.keys(" a line\r");
    other
        .event(json!({"event": "message", "data": "half a line"}))
        .await;
    terminal.keys("unsent");
    terminal.shows("unsent").await;
    send_to_background(&mut terminal, "heard once more").await;
    // The shell ends with the status of the peer, which is not zero if it was stopped on its way
    // out.
    terminal.keys("kill %1; wait %1; exit\n");
    assert!(terminal.ended().await.success());
}

/// A closed terminal ends the input, and then the shell and the kernel each send HUP.
#[tokio::test(flavor = "multi_thread")]
async fn a_hangup_does_not_cut_the_goodbye_short() {
    let server = TestServer::start().await;
    let mut leaving = Terminal::with("dumb", &server, &["shell"], None);
    leaving.keys("last words\n/quit\n");
    leaving.shows("still being sent").await;
    leaving.hang_up();
    let _other = Process::start(&server, "shell", &["--history", "1m"]);
    assert!(leaving.ended().await.success());
}
