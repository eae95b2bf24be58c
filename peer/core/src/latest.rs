//! Values of which only the newest of each key counts. A small one goes to neighbours in a datagram, so it waits for no lost packet.
//!
//! In: the values that the application sends, and receipts. Out: datagrams, values that are to be sent reliably as broadcasts or
//! direct messages, and results for callers. [`Seen`] is the receiving half.
//!
//! Invariants:
//! - Each value has the id of its key and a higher number than all before it, whichever way it takes. So a receiver can drop one
//!   that it has had, or has a newer one of.
//! - The last value of a key is sent reliably, unless its one receiver has sent a receipt.
//! - Each caller gets one result, here or with a reliable value. It is told "delivered" only after a receipt for its value or a newer one.

mod seen;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Latest;
use easypeers_proto::wire::item::Item;
use foldhash::quality::FixedState;

use crate::direct::MAX_MESSAGE;
use crate::map::Map;
use crate::mesh::{LinkId, Near};
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

pub use seen::Seen;

/// Limits the datagrams with values on one link to twice the frame rate of a fast screen. Beyond that, a
/// value waits and may be replaced by a newer one.
const SEND_RATE: Rate = Rate::new(250.0, 32.0);

/// Datagrams that are taken from one link: values, receipts for ours, and as many again. They bunch up while a page is busy.
pub const ACCEPTED: Rate = Rate::new(4.0 * SEND_RATE.per_second, 1000.0);

/// A key without a new value for this long has paused. The time is just above the interval of a sender of ten
/// values a second.
const KEY_PAUSED_AFTER: Duration = Duration::from_millis(120);

/// A key that never pauses is sent reliably this often: for members that are not known here yet, and in case no datagram arrives.
const RELIABLE_COPY_INTERVAL: Duration = Duration::from_secs(1);

/// While the tracker has paused the bulk data of all links, each key sends one value in this time.
const THROTTLED_SEND_INTERVAL: Duration = Duration::from_secs(10);

/// Keys whose values are under way as datagrams. The values of further keys are sent reliably.
const MAX_DATAGRAM_KEYS: usize = 256;

/// While this many keys wait to be sent reliably, new keys do not use datagrams. A receiver has to remember
/// each key until its reliable copy arrives.
const MAX_RELIABLE_BACKLOG: usize = 2 * MAX_DATAGRAM_KEYS;

/// A value of a channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// Its receiver. `None` for everybody.
    pub to: Option<PeerId>,
    /// The stream of its channel.
    pub stream: u32,
    /// Its key within that channel.
    pub key: String,
    /// One message item.
    pub item: Arc<[u8]>,
}

/// Where the members are.
#[derive(Debug, Clone, Copy)]
pub struct Around<'a> {
    /// Those that datagrams reach.
    pub near: &'a [Near],
    /// How many others there are.
    pub far: usize,
    /// Keys whose values wait to be sent reliably.
    pub backlog: usize,
}

/// What is to be done. `C` stands for a caller that waits for its result.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<C> {
    /// Send this as a datagram, or lose it.
    Datagram(LinkId, Latest),
    /// Send this as a broadcast or a direct message with its key. The callers, if there are any, get the result of that.
    Reliable(Value, Vec<C>),
    /// A value for everybody is on its way, or a newer one.
    Sent(C),
    /// The receiver has a value or a newer one, this long after the call.
    Delivered(C, Duration),
}

#[derive(Debug)]
struct Call<C> {
    number: u64,
    at: Mono,
    caller: C,
}

/// A key whose newest value has not been sent reliably, or waits for its datagram.
#[derive(Debug)]
struct Key<C> {
    id: u64,
    value: Value,
    /// Those without a result, oldest first.
    calls: Vec<Call<C>>,
    /// Its datagram has not left yet.
    is_waiting: bool,
    /// When it counts as paused, and when it is to be refreshed. `None` if the value has been sent reliably.
    copy: Option<(Mono, Mono)>,
}

impl<C> Key<C> {
    fn due(&self) -> Option<Mono> {
        self.copy.map(|(paused, refresh)| paused.min(refresh))
    }

    fn into_copy(self) -> Option<Output<C>> {
        let callers = self.calls.into_iter().map(|call| call.caller);
        self.copy
            .map(|_| Output::Reliable(self.value, callers.collect()))
    }
}

/// The items for one datagram.
struct Packet {
    link: LinkId,
    is_direct: bool,
    items: Vec<u8>,
}

/// The values that one peer sends.
#[derive(Debug)]
pub struct Values<C> {
    /// Makes the ids of keys. Another run has other ids, so its numbers can start anew.
    ids: FixedState,
    number: u64,
    /// Those that wait for their datagrams are in the order in which they began to.
    keys: Vec<Key<C>>,
    allowances: Map<LinkId, TokenBucket>,
    /// When waiting values are tried again.
    retry: Option<Mono>,
    /// The tracker has paused the bulk data of all links.
    pub(crate) is_slowed: bool,
    out: VecDeque<Output<C>>,
}

impl<C> Values<C> {
    /// `seed` must differ from that of earlier runs with the same address.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            ids: FixedState::with_seed(seed),
            number: 0,
            keys: Vec::new(),
            allowances: Map::default(),
            retry: None,
            is_slowed: false,
            out: VecDeque::new(),
        }
    }

    /// Takes a value in place of the last one of its key. Its datagram leaves with the next [`advance`](Self::advance).
    pub fn send(&mut self, now: Mono, mut value: Value, caller: C, around: Around<'_>) {
        // 56 bits take 8 bytes on the wire.
        let id = (self.ids.hash_one((value.to, value.stream, &value.key)) >> 8).max(1);
        self.number = self.number.saturating_add(1);
        value.item = numbered(value.item, id, self.number);

        let at = self.keys.iter().position(|key| key.id == id);
        let old = at.map(|at| self.keys.remove(at));
        let has_room = old.is_some()
            || (self.keys.len() < MAX_DATAGRAM_KEYS && around.backlog < MAX_RELIABLE_BACKLOG);
        let place = at.filter(|_| old.as_ref().is_some_and(|old| old.is_waiting));
        let (mut calls, copy) = old.map(|old| (old.calls, old.copy)).unwrap_or_default();
        calls.push(Call {
            number: self.number,
            at: now,
            caller,
        });

        if self.is_slowed && has_room {
            let due =
                copy.map_or_else(|| now.saturating_add(THROTTLED_SEND_INTERVAL), |(_, at)| at);
            return self.keys.push(Key {
                id,
                value,
                calls,
                is_waiting: false,
                copy: Some((due, due)),
            });
        }
        let near = receivers(value.to, around.near).count();
        let far = if value.to.is_some() { 0 } else { around.far };
        // Where most members are further away, datagrams would add much work for the gain of few.
        let takes_datagram =
            has_room && value.item.len() <= Latest::MAX_ITEMS && near >= far.max(1);
        let copy = if takes_datagram && far == 0 {
            let receiver = around.near.iter().find(|it| Some(it.peer) == value.to);
            let pause =
                KEY_PAUSED_AFTER.saturating_add(receiver.map_or(Duration::ZERO, |it| it.rtt));
            let refresh =
                copy.map_or_else(|| now.saturating_add(RELIABLE_COPY_INTERVAL), |(_, at)| at);
            Some((now.saturating_add(pause), refresh))
        } else {
            let callers = calls.drain(..).map(|call| call.caller).collect();
            self.out.push_back(Output::Reliable(value.clone(), callers));
            None
        };
        if takes_datagram {
            let key = Key {
                id,
                value,
                calls,
                is_waiting: true,
                copy,
            };
            self.keys.insert(place.unwrap_or(self.keys.len()), key);
            self.retry = Some(now);
        }
    }

    /// A neighbour has the values with these numbers.
    pub fn on_receipt(&mut self, now: Mono, from: PeerId, numbers: &[u64]) {
        self.keys.retain_mut(|key| {
            let is_named = |call: &Call<C>| numbers.contains(&call.number);
            let named = (key.value.to == Some(from)).then(|| key.calls.iter().rposition(is_named));
            let Some(last) = named.flatten() else {
                return true;
            };
            for call in key.calls.drain(..=last) {
                let rtt = now.saturating_sub(call.at);
                self.out.push_back(Output::Delivered(call.caller, rtt));
            }
            // Datagrams arrive, so there is nothing to refresh.
            key.copy =
                (key.copy).map(|(paused, _)| (paused, now.saturating_add(RELIABLE_COPY_INTERVAL)));
            !key.calls.is_empty()
        });
    }

    /// Sends the datagrams that wait, and the last values of keys that have paused. Call it at [`poll_timeout`](Self::poll_timeout).
    pub fn advance(&mut self, now: Mono, near: &[Near]) {
        (self.allowances).retain(|link, _| near.iter().any(|it| it.link == *link));
        self.retry = None;
        let mut packets = Vec::new();
        for mut key in std::mem::take(&mut self.keys) {
            let is_reachable = receivers(key.value.to, near).next().is_some();
            if key.is_waiting && is_reachable && self.pack(now, &key.value, near, &mut packets) {
                key.is_waiting = false;
                if key.value.to.is_none() {
                    let sent = key.calls.drain(..).map(|call| Output::Sent(call.caller));
                    self.out.extend(sent);
                }
            }
            if !is_reachable || key.due().map_or(!key.is_waiting, |due| due <= now) {
                self.out.extend(key.into_copy());
                continue;
            }
            if key.is_waiting {
                let token = Duration::from_secs_f32(SEND_RATE.per_second.recip());
                self.retry = Some(now.saturating_add(token));
            }
            self.keys.push(key);
        }
        // Before all else: signing takes time.
        for packet in packets.into_iter().rev() {
            let frame = match packet.is_direct {
                true => Latest::ToOne(packet.items.into()),
                false => Latest::ToAll(packet.items.into()),
            };
            self.out.push_front(Output::Datagram(packet.link, frame));
        }
    }

    /// Adds a value to a packet for each of its receivers. Returns whether the rates of all their links allow that.
    fn pack(&mut self, now: Mono, value: &Value, near: &[Near], packets: &mut Vec<Packet>) -> bool {
        let is_direct = value.to.is_some();
        let fits = |packet: &Packet, link| {
            (packet.link, packet.is_direct) == (link, is_direct)
                && packet.items.len().saturating_add(value.item.len()) <= Latest::MAX_ITEMS
        };
        let is_allowed = |to: &Near| {
            (self.allowances.get(&to.link)).is_none_or(|it| it.has(now, SEND_RATE))
                || packets.iter().any(|packet| fits(packet, to.link))
        };
        if !receivers(value.to, near).all(is_allowed) {
            return false;
        }
        for &Near { link, .. } in receivers(value.to, near) {
            if let Some(packet) = packets.iter_mut().find(|packet| fits(packet, link)) {
                packet.items.extend_from_slice(&value.item);
                continue;
            }
            let full = || TokenBucket::full(now, SEND_RATE);
            if let Some(allowance) = self.allowances.get_or_insert_with(link, full) {
                allowance.take(now, SEND_RATE);
            }
            packets.push(Packet {
                link,
                is_direct,
                items: value.item.to_vec(),
            });
        }
        true
    }

    /// Sends the last value of each key reliably without waiting for a pause, as before a flush or a goodbye.
    pub fn flush(&mut self) {
        self.retry = None;
        self.out
            .extend(self.keys.drain(..).filter_map(Key::into_copy));
    }

    /// The next thing to be done.
    pub fn poll_output(&mut self) -> Option<Output<C>> {
        self.out.pop_front()
    }

    /// When [`advance`](Self::advance) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.keys
            .iter()
            .filter_map(Key::due)
            .chain(self.retry)
            .min()
    }
}

fn receivers(to: Option<PeerId>, near: &[Near]) -> impl Iterator<Item = &Near> {
    near.iter()
        .filter(move |it| to.is_none_or(|to| it.peer == to))
}

/// The item with the id of its key and its number. One within 16 bytes of the largest message has no room for them.
fn numbered(item: Arc<[u8]>, id: u64, number: u64) -> Arc<[u8]> {
    let numbered = Item::decode_all(&item).flatten().next().map(|mut item| {
        (item.id, item.number) = (id, number);
        item.encode()
    });
    let fitting = numbered.filter(|it| it.len() <= MAX_MESSAGE);
    fitting.map_or(item, Arc::from)
}
