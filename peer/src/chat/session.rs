//! The main loop of the terminal chat. It sends each input line to the room or runs it as a
//! command, and prints the room's events.
//!
//! Error messages refer to an input line by its *name*, such as `line 3 ("hello")`.
//!
//! Input comes from a person or from a pipe. No line may be lost silently, so before it exits, the
//! chat waits until another peer has each of its messages. It reports each line that did not
//! arrive, and then exits with status 1.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use easypeers::tracker::TrackerUrl;
use easypeers::{
    Easypeers, Event, Events, Identity, Member, MessageId, PeerId, Receipt, SendError, Status,
    TrackerInfo,
};
use easypeers_cli::platform::signals::{self, Signals};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::console::Console;
use super::line::{self, Line, LineError, Source};
use super::members::Members;
use super::output::Output;
use super::paste;
use super::receiver::{Scope, Unclear};
use super::typed::Typed;
use super::view::{Feed, greeting};
use crate::service::metrics;
use crate::service::supervisor;
use crate::settings::args::Arguments;
use crate::terminal::stdio;
use crate::terminal::text::quote;

/// The most messages that may be waiting for a link or a delivery receipt. At this limit, no
/// further input is read from a pipe. A terminal is always read, because Ctrl-C may be next.
const MAX_PENDING: usize = 32;

/// How many sent lines are remembered, so that we can report those that did not arrive.
const MAX_SENT: usize = 1024;

/// How long we wait for the input thread when we check whether a pipe has more lines.
const NEXT_LINE_TIMEOUT: Duration = Duration::from_millis(250);

/// How long after the start a `/msg` from a pipe waits for the member list. A broadcast waits
/// equally long for a link.
const MEMBER_LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a line is quoted in a message about that line.
const MAX_EXCERPT_CHARS: usize = 40;

/// The result of sending a message.
enum Outcome {
    Broadcast(Result<MessageId, SendError>),
    Direct(PeerId, Result<Receipt, SendError>),
}

type Sending = Pin<Box<dyn Future<Output = (String, Outcome)> + Send>>;

struct Chat {
    peer: Easypeers,
    topic: String,
    output: Output,
    /// Turns events into chat entries for a person at a terminal. `None` if a program reads the
    /// output.
    feed: Option<Feed>,
    /// The sends in progress. Each yields the name of its line and its outcome.
    pending: FuturesUnordered<Sending>,
    /// The names of the lines in `pending`.
    unsent: Vec<String>,
    /// Lines read so far.
    lines: usize,
    /// The ids and names of the lines that were broadcast, the latest last.
    sent: VecDeque<(MessageId, String)>,
    /// The names of the members, for `/msg`, Tab completion and the output.
    members: Members,
    started: Instant,
    /// Whether a person types the lines.
    is_typed: bool,
    source: Source,
    /// False once a tracker has answered, or the hint on how to start one is printed.
    may_hint: bool,
    /// The status that was printed last.
    printed: Option<Status>,
    /// Whether something could not be sent. Then the exit status is 1.
    failed: bool,
}

/// What to do after a line.
#[derive(PartialEq, Eq)]
enum Next {
    Continue,
    Leave,
}

/// Joins the mesh, chats, and leaves it. Also starts the metrics server and reports to systemd.
///
/// `typed` yields the input lines. A further signal or Ctrl-C while leaving abandons the unsent
/// lines, and the exit status is 130.
pub(crate) async fn run(
    arguments: &Arguments,
    identity: Option<Arc<Identity>>,
    console: &Arc<Console>,
    mut typed: mpsc::Receiver<Typed>,
    members: Members,
) -> anyhow::Result<ExitCode> {
    signals::ignore_others().context("cannot wait for signals")?;
    let mut signals = Signals::stop_or_hangup().context("cannot wait for signals")?;
    let metrics = match arguments.metrics_listen {
        Some(address) => Some(metrics::bind(address).await?),
        None => None,
    };
    let mut options = arguments.options();
    options.identity = identity;
    options.name = arguments.name.clone().unwrap_or_default();
    let peer = Easypeers::join(&arguments.topic, options).await?;
    let mut events = peer.events();
    if let Some(listener) = metrics {
        let address = listener.local_addr()?;
        console.note(&format!("metrics at http://{address}/metrics"));
        tokio::spawn(metrics::serve(listener, peer.clone())?);
    }
    members.note_own_name(&peer.me());
    let output = Output::new(Arc::clone(console), arguments.json, members.clone());
    let mut chat = Chat {
        topic: arguments.topic.clone(),
        feed: output.is_chat().then(|| Feed::new(members.clone())),
        output,
        pending: FuturesUnordered::new(),
        unsent: Vec::new(),
        lines: 0,
        sent: VecDeque::new(),
        members,
        started: Instant::now(),
        is_typed: console.is_typed,
        source: match (console.is_typed, arguments.json) {
            _ if arguments.no_commands => Source::Verbatim,
            (true, _) => Source::Person,
            (false, true) => Source::JsonPipe,
            (false, false) => Source::Pipe,
        },
        may_hint: true,
        printed: None,
        failed: false,
        peer,
    };
    tokio::spawn(end_if_stuck(
        Signals::stop_or_hangup().context("cannot wait for signals")?,
        chat.peer.clone(),
        Arc::clone(console),
    ));
    supervisor::ready();
    let watchdog = tokio::spawn(supervisor::watchdog(chat.peer.clone()));
    let result = (chat.run_loop(&mut events, &mut typed, &mut signals, arguments)).await;
    if result.is_err() {
        // `note_unread` also fails on the closed output, but only after it has printed its message
        // on standard error.
        let _ = chat
            .note_unread(&mut typed, "standard output is closed")
            .await;
    }
    signals.ignore_hangups();
    watchdog.abort();
    supervisor::stopping();
    let result = tokio::select! {
        left = chat.leave(events) => result.and(left),
        () = interrupt(&mut typed, &mut signals, console.has_prompt()) => {
            chat.give_up();
            return Ok(ExitCode::from(130));
        }
    };
    match result {
        // A broken pipe is not an error: the program that read the messages wants no more of them.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write to standard output")
        }
        _ if chat.failed => Ok(ExitCode::FAILURE),
        _ => Ok(ExitCode::SUCCESS),
    }
}

/// Closes the peer and exits the process if, after a signal, the chat loop is blocked on an output
/// that nobody reads.
#[expect(clippy::exit, reason = "the main thread cannot end")]
async fn end_if_stuck(mut signals: Signals, peer: Easypeers, console: Arc<Console>) {
    signals.next().await;
    signals.ignore_hangups();
    console.stuck().await;
    tracing::error!("ended by a signal while nothing read the output");
    tokio::select! {
        () = peer.close() => {}
        () = signals.next() => {}
    }
    std::process::exit(130);
}

/// Waits for a signal, or for Ctrl-C in the line editor. After `/quit`, the editor still controls
/// the terminal, so Ctrl-C arrives as input and not as a signal.
async fn interrupt(typed: &mut mpsc::Receiver<Typed>, signals: &mut Signals, has_editor: bool) {
    loop {
        tokio::select! {
            () = signals.next() => return,
            Some(typed) = typed.recv(), if has_editor => if typed == Typed::Interrupt {
                return;
            },
        }
    }
}

/// Whether the input has another line, which is then discarded.
async fn has_more(typed: &mut mpsc::Receiver<Typed>) -> bool {
    let next = tokio::time::timeout(NEXT_LINE_TIMEOUT, typed.recv()).await;
    matches!(next, Ok(Some(Typed::Line(_) | Typed::Unsendable(_))))
}

impl Chat {
    /// Handles input and events until the user quits, a signal arrives, or the output is closed.
    /// Without `--stay`, it also ends once the input has ended and every line is sent.
    async fn run_loop(
        &mut self,
        events: &mut Events,
        typed: &mut mpsc::Receiver<Typed>,
        signals: &mut Signals,
        arguments: &Arguments,
    ) -> io::Result<()> {
        let stay = arguments.stay;
        self.output
            .ready(&self.topic, &self.peer, !arguments.no_commands)?;
        self.on_state(&self.peer.status())?;
        let mut reading = true;
        let mut output_closed = pin!(stdio::output_closed());
        let mut second_line = Box::pin(greeting::second_line(self.peer.clone(), arguments));
        let mut is_greeting = self.feed.is_some();
        loop {
            self.print_feed()?;
            let feed_due = self.feed.as_ref().and_then(Feed::due);
            // Watch for a closed output only if this peer is meant to keep listening. A peer that
            // only sends what is piped into it needs no reader, and ends with its input.
            let is_listening =
                (stay || self.is_typed) && self.pending.is_empty() && typed.is_empty();
            tokio::select! {
                event = events.next() => match event {
                    Some(event) => self.on_event(&event)?,
                    None => return Ok(()),
                },
                line = &mut second_line, if is_greeting => {
                    is_greeting = false;
                    self.on_greeted(line.as_deref());
                }
                () = sleep_until(feed_due.unwrap_or(self.started)), if feed_due.is_some() => {}
                Some((name, outcome)) = self.pending.next() => self.on_outcome(&name, outcome)?,
                line = typed.recv(), if reading && (self.is_typed || self.pending.len() < MAX_PENDING) => match line {
                    Some(Typed::Line(line)) => {
                        if self.on_input(&line).await? == Next::Leave {
                            return Ok(());
                        }
                    }
                    Some(Typed::Unsendable(why)) => {
                        self.failed = true;
                        self.lines += 1;
                        self.output.error(&format!("line {} not sent: {why}", self.lines))?;
                    }
                    Some(Typed::Interrupt) => return Ok(()),
                    Some(Typed::Failed(why)) => {
                        self.failed = true;
                        self.output.error(&format!("cannot read standard input: {why}"))?;
                        return Ok(());
                    }
                    Some(Typed::End) | None => reading = false,
                },
                () = &mut output_closed, if is_listening => return Err(io::ErrorKind::BrokenPipe.into()),
                () = signals.next() => return self.note_unread(typed, "a signal ended this program").await,
            }
            if !reading && !stay && self.pending.is_empty() {
                if self.lines == 0 && !self.is_typed {
                    self.output.note(
                        "* leaving, because standard input is empty; add --stay to keep listening",
                    );
                }
                return Ok(());
            }
        }
    }

    fn print_feed(&mut self) -> io::Result<()> {
        let Some(feed) = &mut self.feed else {
            return Ok(());
        };
        let entries = feed.take_entries(Instant::now());
        entries
            .iter()
            .try_for_each(|entry| self.output.entry(entry))
    }

    /// Prints the greeting's share link, if there is one, and lets the feed report who is in the
    /// room.
    fn on_greeted(&mut self, line: Option<&str>) {
        if let Some(line) = line {
            self.output.note(line);
        }
        if let Some(feed) = &mut self.feed {
            feed.on_members_loaded(Instant::now());
        }
    }

    /// Reports an error if the chat ends early while a pipe still has lines, so that they are not
    /// lost silently.
    async fn note_unread(
        &mut self,
        typed: &mut mpsc::Receiver<Typed>,
        why: &str,
    ) -> io::Result<()> {
        if !has_more(typed).await {
            return Ok(());
        }
        self.failed = true;
        let next = self.lines + 1;
        self.output
            .error(&format!("line {next} and all after it not sent: {why}"))
    }

    /// Leaves the room once every line is sent and a neighbour has it, and reports the lines that
    /// did not arrive. Incoming messages are printed until the end, because their senders get
    /// delivery receipts until then.
    async fn leave(&mut self, mut events: Events) -> io::Result<()> {
        if let Some(feed) = &mut self.feed {
            feed.stop_waiting();
        }
        let mut result = self.print_feed();
        let output = self.output.clone();
        let printing = async move {
            while let Some(event) = events.next().await {
                if matches!(event, Event::Message(_) | Event::Lagged(_)) {
                    let printed = output.event(&event);
                    result = result.and(printed);
                }
                // In a busy room another event is always ready, and `finish` would never run.
                tokio::task::yield_now().await;
            }
            result
        };
        let (finished, printed) = tokio::join!(self.finish(), printing);
        finished.and(printed)
    }

    /// Waits for the pending sends and for their confirmation by a neighbour, and then leaves the
    /// room.
    async fn finish(&mut self) -> io::Result<()> {
        if !self.pending.is_empty() {
            self.output.waiting();
        }
        // Keep sending the messages even if printing their outcomes fails.
        let mut result = Ok(());
        while let Some((name, outcome)) = self.pending.next().await {
            let printed = self.on_outcome(&name, outcome);
            result = result.and(printed);
        }
        let flushed = self.peer.flush().await;
        let named = self.name_lost(flushed);
        let departed = self.peer.depart().await;
        let named_later = self.name_lost(departed);
        result.and(named).and(named_later)
    }

    /// Prints an error for each line whose broadcast `outcome` lists as not received.
    fn name_lost(&mut self, outcome: Result<(), SendError>) -> io::Result<()> {
        let mut result = Ok(());
        if let Err(SendError::NotReceived(lost)) = outcome {
            self.failed = true;
            for (_, name) in self.sent.iter().filter(|(id, _)| lost.contains(id)) {
                let why = "no other peer has received it";
                let printed = self.output.error(&format!("{name} not sent: {why}"));
                result = result.and(printed);
            }
        }
        result
    }

    /// Reports the lines that are still unsent or unconfirmed, after the user has interrupted the
    /// wait for them.
    fn give_up(&self) {
        let unsent = self.unsent.iter();
        let unsent = unsent.map(|name| format!("{name} not sent: interrupted"));
        let last = self.sent.back().map(|(_, name)| name);
        let unsure = last
            .map(|name| format!("{name} and those before it may not have arrived: interrupted"));
        for error in unsure.into_iter().chain(unsent) {
            // The program that reads the errors may be gone as well.
            let _ = self.output.error(&error);
        }
    }

    fn on_event(&mut self, event: &Event) -> io::Result<()> {
        match event {
            Event::Connect(peer) => self.members.note(*peer),
            Event::Message(message) => self.members.note(message.from),
            Event::Join(member) | Event::Update(member) => self.on_name(member),
            Event::Leave(member) => self.members.forget_name(&member.address),
            Event::State(status) => return self.on_state(status),
            _ => {}
        }
        match &mut self.feed {
            Some(feed) if !matches!(event, Event::Lagged(_)) => {
                feed.on_event(Instant::now(), event, &self.peer);
                Ok(())
            }
            _ => self.output.event(event),
        }
    }

    /// Records a member's name. A new neighbour is first shown under its generated nickname,
    /// because its chosen name arrives later, so a note tells the user that both are the same peer.
    fn on_name(&self, member: &Member) {
        let before = self.members.name(&member.address);
        self.members.note_name(member.address, &member.name);
        let is_neighbour =
            || (self.peer.peers().iter()).any(|neighbor| neighbor.address == member.address);
        if self.members.name(&member.address) != before && is_neighbour() {
            self.output.renamed(&member.address, &before);
        }
    }

    /// Prints a status, unless it was the last one printed: the first status may arrive again as an
    /// event.
    fn on_state(&mut self, status: &Status) -> io::Result<()> {
        if self.printed.as_ref() == Some(status) {
            return Ok(());
        }
        self.printed = Some(status.clone());
        match &mut self.feed {
            Some(feed) => feed.on_status(Instant::now(), status),
            None => self.output.state(status)?,
        }
        self.may_hint &= status.trackers == 0;
        // The terminal chat prints one note for each problem, and the hint replaces that note. So
        // it waits until the status reports the missing tracker.
        if self.may_hint && (self.feed.is_none() || status.code == "no_tracker") {
            self.hint_at_tracker();
        }
        Ok(())
    }

    /// If no tracker listens at a URL on this machine, tells the user once how to start one.
    fn hint_at_tracker(&mut self) {
        let is_missing = |tracker: &TrackerInfo| {
            let url = tracker.url.parse::<TrackerUrl>();
            tracker.is_port_closed && url.is_ok_and(|url| url.is_loopback())
        };
        if let Some(missing) = self.peer.trackers().into_iter().find(is_missing) {
            self.output.no_tracker(&missing.url);
            self.may_hint = false;
            if let Some(feed) = &mut self.feed {
                feed.on_problem_explained();
            }
        }
    }

    /// Reports the result of a send. A successful broadcast is remembered, because it may still
    /// turn out that no peer has received it.
    fn on_outcome(&mut self, name: &str, outcome: Outcome) -> io::Result<()> {
        self.unsent.retain(|unsent| unsent != name);
        match outcome {
            Outcome::Broadcast(Ok(id)) => {
                if self.sent.len() == MAX_SENT {
                    self.sent.pop_front();
                }
                self.sent.push_back((id, name.to_owned()));
                self.output.sent(id)
            }
            Outcome::Direct(to, Ok(receipt)) => {
                self.failed |= matches!(receipt, Receipt::Unreachable | Receipt::Timeout);
                self.output.receipt(name, to, receipt)
            }
            Outcome::Broadcast(Err(error)) | Outcome::Direct(_, Err(error)) => {
                self.failed = true;
                self.output.error(&format!("{name} not sent: {error}"))
            }
        }
    }

    fn parse(&self, line: &str) -> Result<Line, LineError> {
        line::parse(line, self.source, |text| {
            let found = self.members.receiver(text, Scope::PresentAndPast);
            !matches!(found, Err(Unclear::Nobody(_)))
        })
    }

    /// Carries out one line, or the several lines of a paste.
    async fn on_input(&mut self, input: &str) -> io::Result<Next> {
        let Some(lines) = paste::split(input, |line| self.parse(line)) else {
            self.lines += 1;
            self.failed = true;
            let why = "it mixes commands and text; paste them separately";
            self.output
                .error(&format!("the paste was not sent: {why}"))?;
            return Ok(Next::Continue);
        };
        for line in lines {
            if self.on_line(line).await? == Next::Leave {
                return Ok(Next::Leave);
            }
        }
        Ok(Next::Continue)
    }

    async fn on_line(&mut self, line: &str) -> io::Result<Next> {
        self.lines += 1;
        match self.parse(line) {
            Ok(Line::Empty) => {}
            Ok(Line::Broadcast(text)) => {
                let peer = self.peer.clone();
                let name = name(self.lines, &text);
                self.start(
                    name,
                    async move { Outcome::Broadcast(peer.send(text).await) },
                )
                .await?;
            }
            Ok(Line::Direct(typed)) => match self.receiver(&typed).await {
                Ok((to, text)) => {
                    let (peer, text) = (self.peer.clone(), text.to_owned());
                    let name = name(self.lines, &text);
                    // This also reaches peers of Easypeers 1, the older JavaScript library. That is
                    // safe by default, because such peers can connect only with `--compat`.
                    let sent = async move { Outcome::Direct(to, peer.send_to_v1(to, text).await) };
                    self.start(name, sent).await?;
                }
                Err(why) => {
                    self.failed = true;
                    self.output.error(&why.to_string())?;
                }
            },
            Ok(Line::Nick(name)) => match self.peer.set_profile(&name, &serde_json::Value::Null) {
                Ok(()) => {
                    self.members.note_own_name(&self.peer.me());
                    self.output.nick(&name, &self.peer);
                }
                Err(error) => {
                    self.failed = true;
                    self.output.error(&format!("/nick: {error}"))?;
                }
            },
            Ok(Line::Who) => self.output.who(&self.peer)?,
            Ok(Line::Peers) => self.output.peers(&self.peer.peers())?,
            Ok(Line::Info) => self.output.info(&self.topic, &self.peer)?,
            Ok(Line::Help) => self.output.help(),
            Ok(Line::Quit) => return Ok(Next::Leave),
            Err(error) => {
                self.failed = true;
                self.output.error(&error.to_string())?;
            }
        }
        Ok(Next::Continue)
    }

    /// Splits the argument of `/msg` into the receiver and the text.
    ///
    /// A pipe delivers its first line before the members are known, and a name that fits one of
    /// them may fit a second. So for piped input this waits for the member list.
    async fn receiver<'a>(&self, typed: &'a str) -> Result<(PeerId, &'a str), Unclear> {
        if !self.is_typed && line::first_word(typed).0.parse::<PeerId>().is_err() {
            let deadline = self.started + MEMBER_LIST_TIMEOUT;
            let _ = tokio::time::timeout_at(deadline, self.peer.joined()).await;
        }
        for member in self.peer.members() {
            self.members.note_name(member.address, &member.name);
        }
        let scope = if self.is_typed {
            Scope::PresentAndPast
        } else {
            Scope::Present
        };
        self.members.receiver(typed, scope)
    }

    /// Starts sending before the next line is read, because lines have to arrive in the order in
    /// which they were typed. The outcome is awaited in the loop.
    async fn start(
        &mut self,
        name: String,
        sending: impl Future<Output = Outcome> + Send + 'static,
    ) -> io::Result<()> {
        self.unsent.push(name.clone());
        let mut sending: Sending = Box::pin(async move { (name, sending.await) });
        match futures_util::poll!(sending.as_mut()) {
            std::task::Poll::Ready((name, outcome)) => self.on_outcome(&name, outcome),
            std::task::Poll::Pending => {
                self.pending.push(sending);
                Ok(())
            }
        }
    }
}

/// How a line is named in errors.
fn name(number: usize, text: &str) -> String {
    let excerpt: String = text.chars().take(MAX_EXCERPT_CHARS).collect();
    let dots = if excerpt.len() < text.len() {
        "..."
    } else {
        ""
    };
    format!("line {number} ({}{dots})", quote(&excerpt))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_named_by_its_number_and_its_beginning() {
        assert_eq!(name(3, "backup done"), "line 3 (\"backup done\")");
        let long = name(1, &"\u{e9}\t".repeat(50_000));
        assert_eq!(long, format!("line 1 (\"{}\"...)", "\u{e9}\\t".repeat(20)));
    }
}
