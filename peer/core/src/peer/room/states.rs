//! Connects the [`Exchange`], which synchronises shared states, to the network. New writes go out
//! as broadcasts, and comparisons between two members use direct messages.
//!
//! In a room with keys, a *writer* has the edit key and may change the states, and a *viewer* can
//! only read them.
//!
//! This file also attaches our recent writes to requests and responses, and makes the peer wait for
//! the tracker's store if a state is persisted there.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::item::Item;

use super::{RecentWrites, STATE_WRITES_CALL};
use crate::direct::MAX_MESSAGE;
use crate::election::rank;
use crate::peer::{Encoded, Origin, Output, Peer};
use crate::state::{Around, Exchange};

/// The shortest time between two broadcasts of writes. It leaves more than half of a peer's rate
/// limit for broadcasts to the application.
const MIN_BROADCAST_INTERVAL: Duration = Duration::from_millis(33);

/// A write is assumed to be in flight for one to two of these periods.
const RECENT_WRITE_WINDOW: Duration = Duration::from_secs(1);

impl Peer {
    /// Runs the exchange, reports its progress to the election, and sends its messages.
    ///
    /// The states count as up to date (*current*) only once they have been compared with other
    /// members and each persisted document has been read from its store, or those waits have timed
    /// out.
    pub(super) fn advance_exchange(&mut self) {
        self.room.exchange.stretch = self.stretch;
        self.room.exchange.is_successor = self.room.election.is_taking_over();
        let (now, room) = (self.now.mono, &mut self.room);
        let mut documents = room.documents.lock();
        documents.is_peer_called = false;
        if documents.is_open {
            room.exchange.activate();
        }
        if std::mem::replace(&mut room.has_documents, documents.is_used) != documents.is_used {
            room.line_of = None;
        }
        let is_ours = documents.is_for(room.generation);
        // Another member may have found the store empty too and be filling the document, so the
        // states are compared again.
        let is_store_empty = is_ours && std::mem::take(&mut documents.is_store_empty);
        if is_store_empty && room.election.is_current() {
            room.election.compare_again();
            room.exchange.catch_up();
        }
        let is_reading =
            self.members.is_in() && is_ours && documents.keepers().any(|keeper| keeper.is_awaited);
        let is_reading = room.election.awaits_stores(now, is_reading);
        let has_listened = documents
            .listened
            .is_none_or(|serial| serial >= documents.standing.serial);
        let tables = documents.tables_of(room.generation);
        room.exchange.was_repaired |= std::mem::take(&mut tables.has_news_from_store);
        room.exchange.hold(!room.election.is_serving(now));
        // A hash of the states, which the earliest writer broadcasts for the viewers.
        let mut digest = Vec::new();
        // Skip the work in rooms without states, because this code runs for every message.
        if room.exchange.progress().is_some() || tables.version() > 0 {
            let around = Around {
                members: &self.members,
                neighbors: &self.mesh.member_neighbors(),
                allows: &|address| !self.blocked.contains(&address),
            };
            if room.is_viewer {
                // If the host is blocked or no writer can host, a viewer follows another writer.
                let writers = self.members.writers().filter_map(|record| rank::of(record));
                let mut writers = room
                    .election
                    .host()
                    .into_iter()
                    .chain(writers.map(|rank| rank.address));
                let source = writers.find(|writer| (around.allows)(*writer));
                room.exchange
                    .follow(now, tables, around, source, is_reading);
            } else {
                room.exchange.advance(now, tables, around);
                if !room.mark.is_empty() {
                    digest = room.exchange.serve(now, tables, around);
                }
            }
        }
        // `advance` returns `true` if the comparison has timed out.
        if room.election.advance(
            now,
            self.members.is_in(),
            room.exchange.progress(),
            has_listened,
        ) {
            room.exchange.give_up();
        }
        if is_ours && room.election.is_current() && documents.confirm_drafts(self.now.wall_ms) {
            self.out.push_back(Output::Documents);
        }
        let tables = documents.tables_of(room.generation);
        room.has_writes = room.exchange.has_writes(tables);
        if now >= room.recent_writes.rotates_at {
            let old = room.recent_writes.next_after;
            room.recent_writes = RecentWrites {
                after: old,
                next_after: tables.version(),
                rotates_at: now + RECENT_WRITE_WINDOW,
            };
            room.prepended_versions.retain(|(_, had)| *had > old);
        }
        drop(documents);
        while let Some(to) = room.exchange.poll_dropped() {
            let is_for = |ticket| room.exchange_tickets.contains(&(ticket, to));
            self.directs.withdraw((to, Exchange::STREAM), &is_for);
            room.exchange_tickets
                .retain(|(_, receiver)| *receiver != to);
        }
        while let Some(message) = room.exchange.poll_output() {
            let (to, items) = (message.to, room.marked(message.items).into());
            match self.directs.send_items(now, to, Exchange::STREAM, items) {
                Ok(ticket) => room.exchange_tickets.push((ticket, to)),
                Err(_) => room.exchange.on_receipt(now, to, false),
            }
        }
        if !digest.is_empty()
            || (room.has_writes && room.queued_broadcasts == 0 && now >= room.next_broadcast)
        {
            self.broadcast_writes_and(&digest);
        }
        if is_store_empty && self.room.election.count.is_lost() {
            // The tracker's store has answered although all tracker connections had failed, so the
            // tracker may be back too.
            self.ask_trackers(false);
        }
    }

    /// Sends this peer's writes without further delay.
    pub(in crate::peer) fn broadcast_writes(&mut self) {
        self.broadcast_writes_and(&[]);
    }

    /// Queues one broadcast with our unsent writes, followed by the encoded `item`, which may be
    /// empty.
    fn broadcast_writes_and(&mut self, item: &[u8]) {
        let (now, room) = (self.now.mono, &mut self.room);
        let mut items = room
            .exchange
            .take_writes(room.documents.lock().tables_of(room.generation));
        items.extend_from_slice(item);
        room.has_writes = false;
        if items.is_empty() {
            return;
        }
        room.queued_broadcasts = room.queued_broadcasts.saturating_add(1);
        room.next_broadcast = now + MIN_BROADCAST_INTERVAL;
        let (data, lane) = (
            (Content::Binary, room.marked(items).into()),
            Lane(Exchange::STREAM),
        );
        self.sender
            .broadcast(now, data, lane, None, vec![STATE_WRITES_CALL]);
        self.is_sending = true;
    }

    /// Prepends our recent state writes to a request or a response, which could otherwise overtake
    /// the broadcast of those writes. The receiver therefore applies the writes first.
    ///
    /// The writes are left out if the message would become too large.
    pub(in crate::peer) fn prepend_recent_writes(
        &mut self,
        to: PeerId,
        message: Encoded,
    ) -> Encoded {
        let (room, key) = (&mut self.room, (to, message.stream));
        if !room.has_documents || to == self.me {
            return message;
        }
        let had = room
            .prepended_versions
            .iter()
            .find(|(other, _)| *other == key);
        let after = had.map_or(room.recent_writes.after, |(_, version)| *version);
        let mut documents = room.documents.lock();
        let tables = documents.tables_of(room.generation);
        let mut items = room.marked(Exchange::writes_after(tables, after));
        if items.len() == room.mark.len()
            || items.len().saturating_add(message.item.len()) > MAX_MESSAGE
        {
            return message;
        }
        room.prepended_versions.retain(|(other, _)| *other != key);
        room.prepended_versions.push((key, tables.version()));
        items.extend_from_slice(&message.item);
        Encoded {
            stream: message.stream,
            item: items.into(),
        }
    }

    /// Passes a state item to the exchange. What is accepted depends on whether its sender and this
    /// peer are writers.
    pub(in crate::peer) fn on_state_item(&mut self, origin: Origin, item: &Item<'_>) {
        let (room, from) = (&mut self.room, (origin.from, origin.is_direct));
        let mut documents = room.documents.lock();
        let tables = documents.tables_of(room.generation);
        let version = tables.version();
        let exchange = &mut room.exchange;
        // The tuple is (the sender can write, this peer is a viewer). A viewer may only ask a
        // writer for the states, and writers ignore the digest that is broadcast for viewers.
        let is_valid = match (self.members.can_write(origin.from), room.is_viewer) {
            (false, true) => false,
            (false, false) => origin.is_direct && exchange.on_viewers_item(origin.from, item),
            (true, true) => exchange.on_writers_item(self.now, origin.from, item, tables),
            _ if !room.mark.is_empty() && Exchange::is_announcement(item, origin.is_direct) => true,
            (true, false) => exchange.on_item(self.now, from, item, tables),
        };
        if !is_valid {
            self.out.push_back(Output::Rejected);
        }
        if tables.version() != version && documents.is_for(room.generation) {
            let kept = documents
                .keepers()
                .find(|keeper| keeper.keeps_state(item.name));
            kept.into_iter().for_each(|keeper| keeper.noticed());
            self.out.push_back(Output::Documents);
        }
    }
}
