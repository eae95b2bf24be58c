//! Turns the library's events into the entries of the terminal chat, in the order in which a person
//! expects them: a member arrives, then speaks, and then leaves.
//!
//! To achieve that order, a message is held back briefly until its author's name is known. The feed
//! also merges in the notes of `presence` about members, and of `connection` about outages. The
//! caller passes in events, and calls `take_entries` after each one and at the time `due`.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers::{Easypeers, Event, Message, Nickname, PeerId, State, Status};
use tokio::time::Instant;

use super::connection::{Connection, Problem};
use super::presence::Presence;
use crate::chat::members::Members;

/// How long a message waits for its author's name. A newcomer's first message can arrive before its
/// name does.
const NAME_TIMEOUT: Duration = Duration::from_secs(1);

/// The most messages that wait for a name. With more, all of them are shown at once.
const MAX_WAITING_MESSAGES: usize = 64;

/// Something to print.
#[derive(Debug)]
pub(crate) enum Entry {
    Note(String),
    Message(Message),
}

#[derive(Debug)]
pub(crate) struct Feed {
    members: Members,
    presence: Presence,
    connection: Connection,
    /// Messages in the order of their arrival, each with the time until which it may wait.
    waiting: VecDeque<(Instant, Message)>,
    /// Neighbours that run Easypeers 1, the older JavaScript library. They are not in the member
    /// list, but they are in the chat.
    old_neighbours: Vec<PeerId>,
    entries: Vec<Entry>,
}

impl Feed {
    pub(crate) fn new(members: Members) -> Self {
        Self {
            members,
            presence: Presence::default(),
            connection: Connection::default(),
            waiting: VecDeque::new(),
            old_neighbours: Vec::new(),
            entries: Vec::new(),
        }
    }

    pub(crate) fn on_event(&mut self, now: Instant, event: &Event, peer: &Easypeers) {
        let is_old = |address: &PeerId| {
            (peer.peers().iter()).any(|link| link.address == *address && link.compat)
        };
        match event {
            Event::Message(message) => {
                self.waiting
                    .push_back((now + NAME_TIMEOUT, message.clone()));
            }
            Event::Join(member) | Event::Update(member) => {
                self.presence.insert(now, member.address, &member.name);
            }
            Event::Leave(member) => self.on_leave(now, &member.address),
            Event::Connect(address) if is_old(address) => {
                self.old_neighbours.push(*address);
                let nickname = Nickname::of(address).to_string();
                self.presence.insert(now, *address, &nickname);
            }
            Event::Disconnect(address) if self.old_neighbours.contains(address) => {
                self.old_neighbours.retain(|other| other != address);
                self.on_leave(now, address);
            }
            _ => {}
        }
    }

    fn on_leave(&mut self, now: Instant, peer: &PeerId) {
        // Show this member's waiting messages now, because its name is about to be forgotten.
        if self
            .waiting
            .iter()
            .any(|(_, message)| message.from == *peer)
        {
            self.stop_waiting();
        }
        self.presence.remove(now, peer);
    }

    pub(crate) fn on_status(&mut self, now: Instant, status: &Status) {
        self.presence.set_alone(now, status.code == "alone");
        self.presence.is_offline = status.state == State::Offline;
        let note = self
            .connection
            .update(now, Problem::of(status), &status.reason);
        self.entries
            .extend(note.map(|note| Entry::Note(note.to_owned())));
    }

    /// Marks the current connection problem as reported, because the caller has printed a more
    /// specific note.
    pub(crate) fn on_problem_explained(&mut self) {
        self.connection.report();
    }

    /// Called once the library knows all members that were in the room before this peer.
    pub(crate) fn on_members_loaded(&mut self, now: Instant) {
        self.presence.on_loaded(now);
    }

    /// When [`Self::take_entries`] has more to return, unless an event comes first.
    pub(crate) fn due(&self) -> Option<Instant> {
        let message = self.waiting.front().map(|(due, _)| *due);
        let times = [message, self.presence.due(), self.connection.due()];
        times.into_iter().flatten().min()
    }

    /// Returns what should be printed now.
    pub(crate) fn take_entries(&mut self, now: Instant) -> Vec<Entry> {
        if self.waiting.len() > MAX_WAITING_MESSAGES {
            self.stop_waiting();
        }
        while let Some((due, message)) = self.waiting.front()
            && (*due <= now || !message.verified || self.presence.is_here(&message.from))
        {
            self.release_message();
        }
        let is_due = |due: Option<Instant>| due.is_some_and(|due| due <= now);
        let has_problem = is_due(self.connection.due());
        // A departure that caused the problem is reported first.
        if has_problem || is_due(self.presence.due()) {
            self.report_presence();
        }
        if has_problem {
            self.entries
                .extend(self.connection.report().map(Entry::Note));
        }
        std::mem::take(&mut self.entries)
    }

    /// Releases all messages, whether or not their authors are known.
    pub(crate) fn stop_waiting(&mut self) {
        while !self.waiting.is_empty() {
            self.release_message();
        }
    }

    /// Moves the oldest waiting message to the entries, after any unreported news of its author.
    fn release_message(&mut self) {
        let Some((_, message)) = self.waiting.pop_front() else {
            return;
        };
        if self.presence.has_news_of(&message.from) {
            self.report_presence();
        }
        self.entries.push(Entry::Message(message));
    }

    fn report_presence(&mut self) {
        let notes = self.presence.report(&self.members);
        self.entries.extend(notes.into_iter().map(Entry::Note));
    }
}
