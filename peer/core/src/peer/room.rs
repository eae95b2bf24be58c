//! Being in, the host and the shared states: runs their cores, and shows the results to the application.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::frame::Roster;
use easypeers_proto::wire::item::Item;

use super::{CHANNEL, Call, Origin, Output, Peer, SharedDocuments, Surroundings};
use crate::direct::Ticket;
use crate::state::{Around, Exchange};
use crate::time::Mono;

/// Shortest time between two broadcasts of writes. It leaves more than half of a peer's rate to the application.
const PACE: Duration = Duration::from_millis(33);

/// The call of every broadcast of writes.
pub(super) const WRITES: Call = Call(u64::MAX);

#[derive(Debug)]
pub(super) struct Room {
    documents: SharedDocuments,
    exchange: Exchange,
    host: Option<PeerId>,
    /// The list for which the host was worked out.
    host_for: Option<Roster>,
    /// Direct messages of the exchange. `close` does not wait for them.
    tickets: Vec<(Ticket, PeerId)>,
    /// Broadcasts of writes that are not sent yet. Meanwhile, newer writes to a key replace older ones.
    broadcasts: usize,
    next_broadcast: Mono,
    has_writes: bool,
}

impl Room {
    pub(super) fn new(documents: SharedDocuments) -> Self {
        Self {
            documents,
            exchange: Exchange::default(),
            host: None,
            host_for: None,
            tickets: Vec::new(),
            broadcasts: 0,
            next_broadcast: Mono::ZERO,
            has_writes: false,
        }
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let writes = (self.has_writes && self.broadcasts == 0).then_some(self.next_broadcast);
        writes.into_iter().chain(self.exchange.poll_timeout()).min()
    }

    /// Somebody was blocked or unblocked.
    pub(super) const fn look_again(&mut self) {
        self.host_for = None;
        self.exchange.choose_again();
    }

    /// A direct message has ended, which may be one of the exchange.
    pub(super) fn on_receipt(&mut self, now: Mono, ticket: Ticket, is_delivered: bool) {
        if let Some(at) = self.tickets.iter().position(|it| it.0 == ticket) {
            let (_, to) = self.tickets.swap_remove(at);
            self.exchange.on_receipt(now, to, is_delivered);
        }
    }

    /// A broadcast of writes has gone out or failed. The exchange repairs a failure.
    pub(super) const fn on_writes_sent(&mut self) {
        self.broadcasts = self.broadcasts.saturating_sub(1);
    }
}

impl Peer {
    /// The member that has been in longest. `None` until this peer is in.
    #[must_use]
    pub const fn host(&self) -> Option<PeerId> {
        self.room.host
    }

    pub(super) fn enter(&mut self) {
        if !self.members.is_in() {
            self.census.is_linked = self.mesh.neighbors().next().is_some();
            self.members.enter(self.now, self.census);
        }
    }

    /// Call it after the member list has had its turn.
    pub(super) fn advance_room(&mut self, around: &dyn Surroundings) {
        let list = Some(self.members.digest());
        if std::mem::replace(&mut self.room.host_for, list) != list {
            self.find_host();
        }
        self.release_early(self.now.mono, around);
        self.advance_exchange();
    }

    /// Works the host out again.
    pub(super) fn find_host(&mut self) {
        let first = self.members.host(|it| !self.hidden.contains(&it));
        // In compatibility mode, this peer may go by another address than that of its record.
        let host = first.map(|it| self.members.get(it).map_or(self.me, |_| it));
        if std::mem::replace(&mut self.room.host, host) != host {
            self.out.push_back(Output::Host);
        }
    }

    fn advance_exchange(&mut self) {
        let (now, room) = (self.now.mono, &mut self.room);
        let mut documents = room.documents.lock();
        documents.is_peer_called = false;
        if documents.is_open {
            room.exchange.activate();
        }
        let around = Around {
            members: &self.members,
            neighbors: &self.mesh.member_neighbors(),
            allows: &|it| !self.hidden.contains(&it),
        };
        room.exchange.advance(now, &documents.tables, around);
        room.has_writes = room.exchange.has_writes(&documents.tables);
        if room.exchange.is_loaded() && !std::mem::replace(&mut documents.is_loaded, true) {
            self.out.push_back(Output::Documents);
        }
        drop(documents);
        while let Some(message) = room.exchange.poll_output() {
            let (to, items) = (message.to, message.items.into());
            match self.directs.send_items(now, to, Exchange::STREAM, items) {
                Ok(ticket) => room.tickets.push((ticket, to)),
                Err(_) => room.exchange.on_receipt(now, to, false),
            }
        }
        if room.has_writes && room.broadcasts == 0 && now >= room.next_broadcast {
            self.broadcast_writes();
        }
    }

    /// Sends this peer's writes without further delay.
    pub(super) fn broadcast_writes(&mut self) {
        let (now, room) = (self.now.mono, &mut self.room);
        let items = room.exchange.take_writes(&room.documents.lock().tables);
        room.has_writes = false;
        if items.is_empty() {
            return;
        }
        (room.broadcasts, room.next_broadcast) = (room.broadcasts.saturating_add(1), now + PACE);
        let (data, lane) = (
            (Content::Binary, items.into()),
            Lane::new(CHANNEL, Exchange::STREAM),
        );
        self.sender.broadcast(now, data, lane, None, vec![WRITES]);
        self.is_sending = true;
    }

    pub(super) fn on_state_item(&mut self, origin: Origin, item: &Item<'_>) {
        let (room, from) = (&mut self.room, (origin.from, origin.is_direct));
        let tables = &mut room.documents.lock().tables;
        if !room.exchange.on_item(self.now, from, item, tables) {
            self.out.push_back(Output::Rejected);
        }
        self.out.push_back(Output::Documents);
    }
}
