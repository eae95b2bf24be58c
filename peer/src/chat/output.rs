//! Prints events, messages and answers in one of three styles: as JSON, as plain lines for a pipe
//! or a file, or as the chat of [`view`] on a terminal. Programs depend on the first two.
//!
//! Without JSON, each message is a line on standard output, which a program gets as
//! `3fa9c1b2: text`, and everything else goes to standard error. With JSON, everything except logs
//! goes to standard output.
//!
//! The chat style is used if both outputs are terminals and `--json` is not given. In the plain
//! style, names appear beside addresses only if standard output is a terminal.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use easypeers::{
    DEFAULT_TRACKER, Data, Easypeers, Event, InfoHash, Message, MessageId, Nickname, PeerId,
    PeerInfo, Receipt, Stats, Status, TrackerInfo, visible,
};

use super::console::Console;
use super::json::{self, Line, Who, milliseconds};
use super::labels::{self, SHORT_ADDRESS_DIGITS};
use super::line;
use super::members::{Members, shown_name};
use super::view::{self, Entry, answers, greeting};
use crate::terminal::text::quote;
use crate::terminal::wrap;

/// The column in which the values of `/info` begin.
const INFO_INDENT: usize = 12;

#[derive(Debug, Clone)]
pub(crate) struct Output {
    console: Arc<Console>,
    json: bool,
    members: Members,
}

impl Output {
    pub(crate) const fn new(console: Arc<Console>, json: bool, members: Members) -> Self {
        Self {
            console,
            json,
            members,
        }
    }

    /// Whether a person reads all of the output.
    pub(crate) fn is_chat(&self) -> bool {
        self.console.is_watched && !self.json
    }

    fn write(&self, line: &Line) -> io::Result<()> {
        self.console.line(&serde_json::to_string(line)?)
    }

    /// Prints `line` as JSON, or `note` on standard error for people.
    fn print(&self, line: impl FnOnce() -> Line, note: impl FnOnce() -> String) -> io::Result<()> {
        if self.json {
            return self.write(&line());
        }
        self.note(&note());
        Ok(())
    }

    /// Prints the first line, which says who this peer is and which room it joins.
    pub(crate) fn ready(
        &self,
        topic: &str,
        peer: &Easypeers,
        has_commands: bool,
    ) -> io::Result<()> {
        if self.is_chat() {
            let can_type = self.console.is_typed && has_commands;
            self.note(&greeting::first_line(topic, peer, can_type));
            return Ok(());
        }
        let (address, identifier): (PeerId, InfoHash) = (peer.address(), peer.identifier());
        self.print(
            || Line::Ready {
                address: address.to_string(),
                identifier: identifier.to_string(),
            },
            || {
                let help = if self.console.is_typed && has_commands {
                    "\nEvery line you type goes to all peers of the topic. /help lists the commands, /quit leaves."
                } else {
                    ""
                };
                let name = if self.console.is_terminal {
                    format!("{} ", shown_name(&address, Some(&peer.me().name)))
                } else {
                    String::new()
                };
                let topic = quote(topic);
format!("joining {topic} (swarm {identifier}) as {name}{address}{help}")
            },
        )
    }

    /// Prints an event of the library. In the chat style, most events go through `Feed` and `entry`
    /// instead.
    pub(crate) fn event(&self, event: &Event) -> io::Result<()> {
        match event {
            Event::Message(message) => self.message(message),
            Event::Lagged(_) if self.is_chat() => {
                self.note(
                    "* You missed messages: this program was too slow, or away for too long.",
                );
                Ok(())
            }
            Event::Connect(peer) => self.print(
                || Line::Connect {
                    peer: peer.to_string(),
                },
                || format!("* {}{} connected", self.name(peer), short(peer)),
            ),
            Event::Disconnect(peer) => self.print(
                || Line::Disconnect {
                    peer: peer.to_string(),
                },
                || format!("* {}{} disconnected", self.name(peer), short(peer)),
            ),
            Event::Lagged(count) => self.print(
                || Line::Lagged { count: *count },
                || format!("* this program was too slow or away: {count} messages or events lost"),
            ),
            Event::Join(member) if self.json => self.write(&Line::Join(member.into())),
            Event::Update(member) if self.json => self.write(&Line::Update(member.into())),
            Event::Leave(member) if self.json => self.write(&Line::Leave(member.into())),
            // `Chat` passes state changes to `state` instead. This program prints no other events.
            _ => Ok(()),
        }
    }

    /// Prints an entry of the chat on a terminal.
    pub(crate) fn entry(&self, entry: &Entry) -> io::Result<()> {
        match entry {
            Entry::Message(message) => self.message(message),
            Entry::Note(note) => {
                self.note(note);
                Ok(())
            }
        }
    }

    fn message(&self, message: &Message) -> io::Result<()> {
        if self.json {
            return self.write(&json::message(message));
        }
        if !self.console.is_terminal {
            return self.console.line(&plain_message(message));
        }
        let mut author = self.members.label(&message.from);
        if self.console.has_colours {
            author = view::coloured(&author, Nickname::of(&message.from).rgb());
        }
        author += mark(message);
        let text = text_of(&message.data);
        self.console
            .line(&view::message(message.time_ms, &author, &text))
    }

    /// A peer's name followed by a space. Empty unless the output is a terminal, because programs
    /// get only the address.
    fn name(&self, peer: &PeerId) -> String {
        if self.console.is_terminal {
            format!("{} ", self.members.name(peer))
        } else {
            String::new()
        }
    }

    /// Notes that a peer has a new name, in the plain style. That style shows names only if the
    /// messages go to a terminal. The chat style has its own notes for this.
    pub(crate) fn renamed(&self, peer: &PeerId, before: &str) {
        if self.console.is_terminal && !self.json && !self.is_chat() {
            let (address, name) = (short(peer), self.members.name(peer));
            self.console
                .aside(&format!("* {before} {address} is called {name}"));
        }
    }

    pub(crate) fn state(&self, status: &Status) -> io::Result<()> {
        self.print(
            || Line::State {
                state: status.state.as_str(),
                reason: status.reason.clone(),
                links: status.links,
            },
            || format!("* {}", status_text(status)),
        )
    }

    /// Reports a sent broadcast, in JSON only. People are told only about failures.
    pub(crate) fn sent(&self, id: MessageId) -> io::Result<()> {
        if self.json {
            self.write(&Line::Sent { id: id.to_string() })?;
        }
        Ok(())
    }

    /// Reports whether a direct message was delivered. `name` identifies its input line, such as
    /// `line 3 ("hello")`.
    pub(crate) fn receipt(&self, name: &str, to: PeerId, receipt: Receipt) -> io::Result<()> {
        let (hops, rtt) = match receipt {
            Receipt::Delivered { hops, rtt } => (Some(hops), Some(rtt)),
            _ => (None, None),
        };
        self.print(
            || Line::Receipt {
                to: to.to_string(),
                result: receipt.as_str(),
                hops,
                rtt_ms: rtt.map(milliseconds),
            },
            || {
                if self.is_chat() {
                    return answers::receipt(name, &self.members.label(&to), receipt);
                }
                let to = format!("{}{}", self.name(&to), short(&to));
                match receipt {
                    Receipt::Delivered { hops, rtt } => {
                        let rtt = milliseconds(rtt);
                        let links = if hops == 1 { "link" } else { "links" };
                        format!("* delivered to {to} over {hops} {links} in {rtt} ms")
                    }
                    Receipt::Unreachable => {
                        format!("* {name} not delivered: {to} is unreachable")
                    }
                    Receipt::Timeout => {
                        format!("* {name}: no receipt from {to} in time; it may have arrived")
                    }
                    _ => format!("* sent to {to}, which sends no receipts"),
                }
            },
        )
    }

    /// Prints an error. If nothing reads the JSON any more, it goes to standard error.
    pub(crate) fn error(&self, message: &str) -> io::Result<()> {
        let line = || Line::Error {
            message: message.to_owned(),
        };
        let note = || format!("! {message}");
        (self.print(line, note)).inspect_err(|_| self.console.aside(&note()))
    }

    /// Tells the user how to start a tracker, because nothing listens at this local URL.
    pub(crate) fn no_tracker(&self, url: &str) {
        let port = url.split('/').nth(2).and_then(|host| host.rsplit_once(':'));
        let flag = match port.and_then(|(_, port)| port.parse::<u16>().ok()) {
            Some(port) if url != DEFAULT_TRACKER => format!(" --port {port}"),
            _ => String::new(),
        };
        if self.is_chat() {
            return self.note(&format!(
                "* No tracker runs at {url}. Start one with `tracker{flag}` (in the source: \
                 `cargo run -p tracker`), name another with --tracker URL, or use --public."
            ));
        }
        self.console.aside(&format!(
            "* no tracker runs at {url}. Start one with `tracker{flag}` (in the source: \
             `cargo run -p tracker`), name another with --tracker URL, or use --public"
        ));
    }

    /// Tells a user at a terminal that the last lines are still being sent, and how to leave
    /// without waiting.
    pub(crate) fn waiting(&self) {
        if self.is_chat() && self.console.is_typed {
            self.note(
                "* Your last lines are still being sent. Press Ctrl-C to leave without them.",
            );
        } else if self.console.is_typed && !self.json {
            self.note("* your last lines are still being sent; press Ctrl-C to leave without them");
        }
    }

    /// Prints a note for people on standard error, even with `--json`.
    pub(crate) fn note(&self, note: &str) {
        if self.is_chat() {
            self.console.aside(&wrap::to_terminal(note, 2));
        } else {
            self.console.aside(note);
        }
    }

    /// The answer to `/nick`. An empty `chosen` name stands for the nickname.
    pub(crate) fn nick(&self, chosen: &str, peer: &Easypeers) {
        self.note(&if self.is_chat() {
            format!("* You are now called {}.", labels::written(&peer.me().name))
        } else if chosen.is_empty() {
            "* the others see your nickname again".to_owned()
        } else {
            format!("* the others see you as {}", quote(chosen))
        });
    }

    pub(crate) fn help(&self) {
        let rest = if self.is_chat() {
            "Everything else goes to the whole room. Tab completes commands and members."
        } else {
            "Everything else goes to all peers of the topic. Tab completes commands and members."
        };
        self.note(&format!("{}\n{rest}", line::HELP));
    }

    /// The answer to `/who`: the members of the room, and which of them is its elected host.
    pub(crate) fn who(&self, peer: &Easypeers) -> io::Result<()> {
        let (members, partial) = (peer.members(), peer.members_are_partial());
        let host = peer.host();
        self.print(
            || Line::Members {
                members: members.iter().map(Who::from).collect(),
                partial,
                host: host.map(|host| host.to_string()),
            },
            || {
                if self.is_chat() {
                    return answers::who(peer, &self.members);
                }
                let mut text = match (members.len(), partial) {
                    (0, _) => "* nobody else is here".to_owned(),
                    (1, _) => "* one other member:".to_owned(),
                    (count, false) => format!("* {count} other members:"),
                    (count, true) => format!("* {count} of the other members:"),
                };
                for member in &members {
                    self.members.note_name(member.address, &member.name);
                    text += &format!(
                        "\n  {}  {}",
                        member.address,
                        self.members.name(&member.address)
                    );
                    if host == Some(member.address) {
                        text += "  (host)";
                    }
                }
                if host == Some(peer.address()) {
                    text += "\n* you are the host";
                }
                text
            },
        )
    }

    /// The answer to `/peers`: this peer's links.
    pub(crate) fn peers(&self, peers: &[PeerInfo]) -> io::Result<()> {
        self.print(
            || json::peers(peers),
            || {
                if self.is_chat() {
                    return answers::peers(peers, &self.members, link_text);
                }
                if peers.is_empty() {
                    return "* no links".to_owned();
                }
                let line = |peer: &PeerInfo| {
                    let name = self.name(&peer.address);
                    format!("  {name}{}  {}", peer.address, link_text(peer))
                };
                let lines: Vec<String> = peers.iter().map(line).collect();
                lines.join("\n")
            },
        )
    }

    pub(crate) fn info(&self, topic: &str, peer: &Easypeers) -> io::Result<()> {
        let (status, stats) = (peer.status(), peer.stats());
        let text = || info_text(topic, peer, &status, &stats);
        if self.is_chat() {
            self.console.aside(&wrap::to_terminal(&text(), INFO_INDENT));
            return Ok(());
        }
        self.print(|| json::info(topic, peer, &status, &stats), text)
    }
}

/// Rewords a status for people.
///
/// The library's state is `connecting` until there is a link to another peer, even in an empty
/// room. Its reason compares the number of links with `max_peers`, even if the room has no more
/// members. Both would read like a fault.
fn status_text(status: &Status) -> String {
    let state = match status.code {
        "alone" => "alone",
        _ => status.state.as_str(),
    };
    let (links, reason) = (status.links, visible(&status.reason));
    let counted = reason.strip_prefix(&format!("{links} of "));
    match counted.and_then(|rest| rest.split_once(" links")) {
        Some((_, rest)) => {
            let peers = if links == 1 { "peer" } else { "peers" };
            let lack = match status.code {
                "few_links" => ", looking for more",
                _ => "",
            };
            format!("{state}: linked to {links} {peers}{lack}{rest}")
        }
        None => format!("{state}: {reason}"),
    }
}

/// The message as one line for a program.
fn plain_message(message: &Message) -> String {
    let text = text_of(&message.data);
    let line = match message.data {
        Data::Text(_) => one_line(&text),
        Data::Binary(_) => visible(&text),
    };
    format!("{}{}: {line}", short(&message.from), mark(message))
}

/// The suffix after a message's author, such as ` (direct)`.
const fn mark(message: &Message) -> &'static str {
    match (message.direct, message.verified) {
        (false, true) => "",
        (true, true) => " (direct)",
        (false, false) => " (unverified)",
        (true, false) => " (direct, unverified)",
    }
}

/// The text of a message, or its size if it has no text.
fn text_of(data: &Data) -> Cow<'_, str> {
    match data {
        Data::Text(text) => Cow::Borrowed(text),
        Data::Binary(bytes) => {
            readable(bytes).map_or_else(|| format!("<{} bytes>", bytes.len()).into(), Cow::from)
        }
    }
}

/// The text in a binary message, without its last line break, or `None` if the bytes are not text.
///
/// Programs in the style of Easypeers 1, the older JavaScript library, send each line of their
/// input as bytes. Small binary numbers are valid UTF-8 too, so bytes do not count as text if they
/// contain a zero or are mostly control characters.
fn readable(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?;
    let is_odd = |c: &char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    let is_text = 2 * text.chars().filter(is_odd).count() < text.chars().count();
    let line = text
        .strip_suffix("\r\n")
        .or_else(|| text.strip_suffix('\n'));
    (is_text && !text.contains('\0')).then(|| line.unwrap_or(text))
}

/// Such as `up 12 s, round trip 0.5 ms, relayed`.
fn link_text(peer: &PeerInfo) -> String {
    let rtt = peer
        .rtt
        .map(|rtt| format!(", round trip {} ms", milliseconds(rtt)));
    let compat = if peer.compat { ", Easypeers 1" } else { "" };
    let relayed = match peer.transport {
        easypeers::Transport::WebSocket => ", through the tracker",
        _ if peer.relayed => ", relayed",
        _ => "",
    };
    let up = peer.up.as_secs();
    format!("up {up} s{}{relayed}{compat}", rtt.unwrap_or_default())
}

/// Writes line breaks as `\n` and `\r` and keeps everything else, for programs that read line by
/// line.
fn one_line(text: &str) -> Cow<'_, str> {
    if text.contains(['\n', '\r']) {
        Cow::Owned(text.replace('\n', "\\n").replace('\r', "\\r"))
    } else {
        Cow::Borrowed(text)
    }
}

/// `ws://localhost:3000, 3 members` or `ws://localhost:3000, connection refused, retrying in 8 s`.
fn tracker_text(tracker: &TrackerInfo) -> String {
    let mut text = tracker.url.clone();
    if let Some(members) = tracker.members {
        text += &format!(", {members} members");
    }
    if let Some(trouble) = &tracker.trouble {
        text += ", ";
        text += trouble;
    }
    visible(&text).into_owned()
}

fn info_text(topic: &str, peer: &Easypeers, status: &Status, stats: &Stats) -> String {
    let trackers = peer.trackers();
    let trackers: Vec<String> = trackers.iter().map(tracker_text).collect();
    format!(
        "  address   {}\n  topic     {}\n  swarm     {}\n  trackers  {}\n  state     {}\n  \
         links     {} (--max-peers is {})\n  messages  {} sent, {} received, {} forwarded, {} dropped for slow peers\n  \
         traffic   {} bytes sent, {} received",
        peer.address(),
        quote(topic),
        peer.identifier(),
        trackers.join("\n            "),
        status_text(status),
        status.links,
        peer.max_peers(),
        stats.messages_sent,
        stats.messages_received,
        stats.messages_forwarded,
        stats.dropped,
        stats.bytes_sent,
        stats.bytes_received,
    )
}

/// The abbreviated form of a peer address.
fn short(peer: &PeerId) -> String {
    let mut hex = peer.to_string();
    hex.truncate(SHORT_ADDRESS_DIGITS);
    hex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_text_if_people_can_read_them() {
        for (bytes, text) in [
            (&b"hello\n"[..], Some("hello")),
            (b"hello\r\n", Some("hello")),
            (b"\n", Some("")),
            (b"one\ntwo\n\n", Some("one\ntwo\n")),
            (b"caf\xc3\xa9 \x1b[2J", Some("caf\u{e9} \x1b[2J")),
            (b"caf\xe9", None),
            (b"abc\0", None),
            (&[1, 2, 3, 65], None),
            (&[], None),
        ] {
            assert_eq!(readable(bytes), text, "{bytes:?}");
        }
    }
}
