//! What a person reads in the chat of the program `peer`, on a terminal with 80 columns.

use e2e::TestServer;

use super::process::Process;
use super::terminal::Terminal;

fn terminal(server: &TestServer, name: &str) -> Terminal {
    Terminal::with("xterm", server, &["our room", "--name", name], None)
}

fn member(server: &TestServer, name: &str) -> Process {
    Process::start(server, "our room", &["--json", "--name", name])
}

/// The lines of the chat, with `HH:MM` for each time. A loaded machine may add notes about a slow
/// connection, which are left out.
fn chat(terminal: &Terminal) -> Vec<String> {
    let mut lines = terminal.lines();
    let is_about_delay = |line: &str| {
        ([
            "* Still connecting",
            "* Connected.",
            "* The connection is back.",
            "  ",
        ]
        .iter())
        .any(|start| line.starts_with(start))
    };
    lines.retain(|line| !is_about_delay(line));
    for line in &mut lines {
        if let [b'0'..=b'2', b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', ..] = line.as_bytes() {
            line.replace_range(..5, "HH:MM");
        }
    }
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chat_is_about_people_and_not_about_links() {
    let server = TestServer::start().await;
    let anna = terminal(&server, "Anna");
    anna.shows("* Nobody else is here yet.").await;
    let ben = member(&server, "Ben");
    anna.shows("* Ben joined.").await;
    let mut cleo = member(&server, "Cleo");
    anna.shows("* Cleo joined.").await;
    ben.say("hi");
    anna.shows("Ben: hi").await;
    cleo.leave().await;
    anna.shows("* Cleo left.\r\n").await;
    let link = format!("http://{}/#our%20room", server.address());
    let expected = [
        "You are Anna in \"our room\". Type a message, or /help.",
        &format!("The same room in a browser: {link}"),
        "* Nobody else is here yet.",
        "* Ben joined.",
        "* Cleo joined.",
        "HH:MM Ben: hi",
        "* Cleo left.",
    ];
    assert_eq!(chat(&anna), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_arrives_before_it_speaks_and_leaves_afterwards() {
    let server = TestServer::start().await;
    let anna = terminal(&server, "Anna");
    anna.shows("* Nobody else is here yet.").await;
    let mut ben = member(&server, "Ben");
    ben.say("backup done");
    ben.leave().await;
    anna.shows("* Ben left.\r\n").await;
    let expected = ["* Ben joined.", "HH:MM Ben: backup done", "* Ben left."];
    assert_eq!(chat(&anna)[3..], expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn namesakes_get_their_addresses_and_every_answer_fits() {
    let server = TestServer::start().await;
    let names = ["Ben", "\u{412}en", "Anna", &"* Nobody left. ".repeat(17)];
    let members = names.map(|name| member(&server, name));
    let mut addresses = Vec::new();
    for member in &members {
        addresses.push(member.address().await);
    }
    let mut anna = terminal(&server, "Anna");
    e2e::until("all members are known", || {
        anna.keys("/who\r");
        std::future::ready(anna.shown().contains("* 4 other members are here:"))
    })
    .await;
    for index in 0..3 {
        members[index].say("hi");
        let label = format!("{} ({})", names[index], &addresses[index][..8]);
        anna.shows(&format!(" {label}: hi")).await;
    }
    members[3].say(&format!("hi{}* Cleo left.", " ".repeat(42)));
    anna.shows("Cleo left.").await;
    anna.edits().await;
    anna.keys("/who\r/peers\r/info\r/help\r/nothing\r/msg Nemo hi\r/nick Annie\r");
    anna.shows("* You are now called Annie.").await;
    anna.shows("(--max-peers is 6)").await;
    anna.shows("/msg ADDRESS text").await;
    anna.assert_no_line_wraps();
    let lines = anna.lines();
    assert!(
        !lines
            .iter()
            .any(|line| line.starts_with("* Cleo") || line.starts_with("* Nobody left"))
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_lost_connection_and_its_return_get_one_line_each() {
    let mut server = TestServer::start().await;
    let address = server.address();
    let anna = terminal(&server, "Anna");
    anna.shows("* Nobody else is here yet.").await;
    server.stop();
    server.stopped().await;
    anna.shows("* The connection is lost").await;
    let _server = TestServer::with(|settings| settings.listen = vec![address.into()]).await;
    anna.shows("* The connection is back.").await;
    assert_eq!(anna.shown().matches("* The connection is lost").count(), 1);
    anna.assert_no_line_wraps();
}
