//! Sends and receives channel values with a `latest` key. Only the newest value per key matters, as
//! with cursor positions.
//!
//! [`crate::latest`] decides whether a value travels as a datagram, as a reliable message, or as a
//! datagram followed by a *reliable copy*. This file carries those decisions out, and drops
//! incoming values that are outdated.

#[cfg(test)]
mod tests;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::frame::Latest;
use easypeers_proto::wire::item::{Item, ItemKind};

use super::{Answer, Body, Call, Encoded, Origin, Output, Peer, Surroundings};
use crate::direct::{Outcome, QUEUE_BYTES};
use crate::latest::{self, Around, Value, Values};
use crate::mesh::{Near, Neighbor};
use crate::time::Mono;

/// Datagrams that are addressed only to us are dropped while the application has this many unread
/// bytes. Their reliable copies arrive once it has read more.
const MAX_UNREAD_BYTES: usize = QUEUE_BYTES / 2;

/// A placeholder, because the API of channels exposes no message ids.
pub(super) const NO_ID: MessageId = MessageId::new([0; 20]);

impl Peer {
    /// Sends a value, by datagram if enough of its receivers are neighbours that accept datagrams
    /// (`near`).
    pub(super) fn send_latest(&mut self, value: Value, call: Call) {
        self.with_values(|values, now, around| values.send(now, value, call, around));
    }

    pub(super) fn advance_latest(&mut self) {
        if (self.values.poll_timeout()).is_some_and(|due| due <= self.now.mono) {
            self.with_values(|values, now, around| values.advance(now, around));
        }
    }

    /// Lets `act` use [`Values`], and carries out what that decides.
    fn with_values(&mut self, act: impl FnOnce(&mut Values<Call>, Mono, Around<'_>)) {
        let near = self.mesh.near();
        let is_listed = |neighbor: &&Near| self.members.get(neighbor.peer).is_some();
        let listed = near.iter().filter(is_listed).count();
        let around = Around {
            near: &near,
            far: self.members.list().count().saturating_sub(listed),
            backlog: self.sender.keyed().saturating_add(self.callers.keyed()),
            moving_keys: self.mesh.moving_keys(self.now),
            is_saturated: self.stretch.is_saturated,
            is_backed_up: self.mesh.is_backed_up(self.now.mono),
        };
        self.values.is_slowed = self.mesh.is_paused();
        act(&mut self.values, self.now.mono, around);
        self.handle_latest_outputs();
    }

    /// Queues the reliable copy of each key's last value now, so that a flush or a goodbye waits
    /// for it.
    pub(super) fn flush_latest(&mut self) {
        self.values.flush();
        self.handle_latest_outputs();
    }

    fn handle_latest_outputs(&mut self) {
        while let Some(output) = self.values.poll_output() {
            let (call, answer) = match output {
                latest::Output::Datagram(link, frame) => {
                    self.out.push_back(Output::Datagram(link, frame));
                    continue;
                }
                latest::Output::Reliable(value, calls) => {
                    self.send_reliably(value, calls);
                    continue;
                }
                latest::Output::Sent(call) => (call, Answer::Sent(NO_ID)),
                latest::Output::Delivered(call, rtt) => {
                    (call, Answer::Receipt(Outcome::Delivered { hops: 1, rtt }))
                }
            };
            self.out
                .extend([Output::Sent, Output::Answer(call, Ok(answer))]);
        }
    }

    /// Queues a value as an ordinary broadcast or direct message. `calls` is empty if its callers
    /// got their result when the datagram was sent.
    fn send_reliably(&mut self, value: Value, calls: Vec<Call>) {
        let Value {
            to,
            stream,
            key,
            item,
        } = value;
        let Some(to) = to else {
            let (lane, data) = (Lane(stream), (Content::Binary, item));
            return self
                .sender
                .broadcast(self.now.mono, data, lane, Some(key), calls);
        };
        let next = self
            .callers
            .add_latest((to, stream, key), Encoded { stream, item }, calls);
        if let Some((message, waiter)) = next {
            self.send_item(to, message, waiter);
        }
    }

    /// Handles a datagram with values or with a receipt. Values that are addressed only to us are
    /// acknowledged with a receipt, which spares their sender the reliable copy.
    pub(super) fn on_datagram(&mut self, from: Neighbor, frame: Latest, around: &dyn Surroundings) {
        let (items, is_direct) = match frame {
            Latest::ToAll(items) => (items, false),
            Latest::ToOne(items) if around.unread() < MAX_UNREAD_BYTES => (items, true),
            Latest::Receipt(numbers) => {
                self.values.on_receipt(self.now.mono, from.peer, &numbers);
                return self.handle_latest_outputs();
            }
            _ => return,
        };
        let origin = Origin {
            id: NO_ID,
            from: from.peer,
            epoch: from.epoch,
            is_by_viewer: false,
            user: self.user_at(from.link),
            is_direct,
            is_late: false,
        };
        // A value that overtakes its sender's `join` is dropped, because it would be stale after
        // waiting. A newer value or the reliable copy follows.
        if !around.allows(from.peer)
            || self.awaits_join(from.peer)
            || self.lacks_author_pass(origin)
        {
            return;
        }
        self.release_held(from.peer, around);
        if let Some(body) = self.without_stale_values(origin, Body::Bytes(items.to_vec()), true) {
            self.out.push_back(Output::Items(origin, body));
        }
        if is_direct {
            let numbers = Item::decode_all(&items).flatten().map(|item| item.number);
            let receipt = Latest::Receipt(numbers.take(Latest::MAX_NUMBERS).collect());
            self.out.push_back(Output::Datagram(from.link, receipt));
        }
    }

    /// Removes the values that are duplicates, older than one already delivered, or not current.
    /// Returns `None` if no item is left.
    pub(super) fn without_stale_values(
        &mut self,
        origin: Origin,
        body: Body,
        is_datagram: bool,
    ) -> Option<Body> {
        let items = || Item::decode_all(body.as_bytes()).flatten();
        let mut kept: Option<Vec<u8>> = None;
        for (at, item) in items().enumerate() {
            let is_new = item.kind != ItemKind::Message
                || item.id == 0
                || (self.is_current(origin) && self.seen.is_new(origin.from, &item, is_datagram));
            match (is_new, &mut kept) {
                (true, Some(kept)) => kept.extend(item.encode()),
                (false, None) => {
                    kept = Some(items().take(at).flat_map(|item| item.encode()).collect())
                }
                _ => {}
            }
        }
        match kept {
            Some(kept) => (!kept.is_empty()).then_some(Body::Bytes(kept)),
            None => Some(body),
        }
    }
}
