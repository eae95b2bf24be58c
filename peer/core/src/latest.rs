//! Sends values of which only the newest one for each key matters, such as cursor positions.
//!
//! A small value goes to neighbours in an unreliable datagram, so the retransmission of a lost
//! packet does not delay it.
//!
//! A datagram may be lost, so a key's last value is repeated in an ordinary message, its *reliable
//! copy*. The copy is sent when the key has had no new value for a moment, and otherwise once a
//! second.
//!
//! Datagrams reach only neighbours. If a receiver is no neighbour, or the value does not fit into a
//! datagram, every value is sent reliably at once.
//!
//! The inputs are the application's values and the neighbours' receipts. The outputs are datagrams,
//! values to be sent reliably as broadcasts or direct messages, and results for callers. [`Seen`]
//! is the receiving side.
//!
//! Invariants:
//!
//! - Each value carries the id of its key and a higher number than all earlier values, whether it
//!   travels in a datagram or reliably. A receiver can therefore drop duplicates and outdated
//!   values.
//! - The last value of a key is also sent reliably, unless it has a single receiver that has sent a
//!   receipt.
//! - Each caller gets exactly one result, either from this module or from the reliable send. The
//!   result is "delivered" only after a receipt for the caller's value or a newer one.

mod seen;
#[cfg(test)]
mod tests;
mod throttle;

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
use throttle::{Offer, Throttle};

/// Limits the datagrams with values on one link to twice the frame rate of a fast screen. Beyond
/// that, a value waits and may be replaced by a newer one.
const SEND_RATE: Rate = Rate::new(250.0, 32.0);

/// The rate at which we accept datagrams from one link. It covers the neighbour's values and its
/// receipts for ours, twice over. The burst is large because datagrams pile up while a browser tab
/// is busy.
pub const ACCEPTED: Rate = Rate::new(4.0 * SEND_RATE.per_second, 1000.0);

/// A key counts as *paused* if it has had no new value for this long, and its last value is then
/// sent reliably. The time is just above the interval between ten values a second.
const KEY_PAUSED_AFTER: Duration = Duration::from_millis(120);

/// How often a key that never pauses is also sent reliably. The copy reaches members that we do not
/// know of yet, and helps if no datagram gets through.
const RELIABLE_COPY_INTERVAL: Duration = Duration::from_secs(1);

/// While our links run through a tracker that has paused bulk data on all of them, each key sends
/// only one value in this time.
const THROTTLED_SEND_INTERVAL: Duration = Duration::from_secs(10);

/// How many keys can use datagrams at the same time. The values of further keys are sent reliably.
const MAX_DATAGRAM_KEYS: usize = 256;

/// While this many keys wait to be sent reliably, new keys do not use datagrams. A receiver has to
/// remember each key until its reliable copy arrives.
const MAX_RELIABLE_BACKLOG: usize = 2 * MAX_DATAGRAM_KEYS;

/// A value that the application sends on a channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// The receiver, or `None` for a broadcast.
    pub to: Option<PeerId>,
    /// The stream of the value's channel.
    pub stream: u32,
    /// The key, within that channel, whose previous value this one replaces.
    pub key: String,
    /// The value, encoded as one item of the kind `Message`.
    pub item: Arc<[u8]>,
}

/// What the sender needs to know to choose between datagrams and a reliable send.
#[derive(Debug, Clone, Copy)]
pub struct Around<'a> {
    /// The neighbours that datagrams can reach.
    pub near: &'a [Near],
    /// The number of members that datagrams cannot reach.
    pub far: usize,
    /// The number of keys whose values are queued to be sent reliably.
    pub backlog: usize,
    /// The number of other members' keys that keep getting new values.
    pub moving_keys: usize,
    /// This peer is short of CPU time.
    pub is_saturated: bool,
    /// Our large values are piling up on our uplink.
    pub is_backed_up: bool,
}

/// What the owner of [`Values`] has to do next. `C` identifies a caller that waits for its result.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<C> {
    /// Send this frame as a datagram. It may be dropped.
    Datagram(LinkId, Latest),
    /// Send this value as a broadcast or a direct message, with its key. The listed callers get the
    /// result of that send.
    Reliable(Value, Vec<C>),
    /// The caller's broadcast value, or a newer one, has been sent in datagrams.
    Sent(C),
    /// The receiver has acknowledged the caller's value or a newer one, this long after the call.
    Delivered(C, Duration),
}

/// A call of `send` that waits for its result, with the number of its value and the time of the
/// call.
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
    /// The calls that have no result yet, oldest first.
    calls: Vec<Call<C>>,
    /// The datagram with this value has not been sent yet.
    is_waiting: bool,
    /// Two deadlines, the earlier of which triggers the reliable copy: when the key counts as
    /// paused, and when the periodic copy is due. `None` if the value has already been sent
    /// reliably.
    copy_deadlines: Option<(Mono, Mono)>,
}

impl<C> Key<C> {
    fn due(&self) -> Option<Mono> {
        self.copy_deadlines
            .map(|(paused, refresh)| paused.min(refresh))
    }

    fn into_reliable_copy(self) -> Option<Output<C>> {
        let callers = self.calls.into_iter().map(|call| call.caller);
        self.copy_deadlines
            .map(|_| Output::Reliable(self.value, callers.collect()))
    }
}

/// The items for one datagram.
struct Packet {
    link: LinkId,
    /// The values are for this neighbour alone, and are not broadcast.
    is_direct: bool,
    items: Vec<u8>,
}

/// The values that one peer sends.
#[derive(Debug)]
pub struct Values<C> {
    /// Hashes keys into ids. The ids differ after each restart of the peer, so the numbers of the
    /// values can start at 1 again.
    ids: FixedState,
    number: u64,
    /// The active keys. Those that wait for a datagram are in the order in which they began to
    /// wait.
    keys: Vec<Key<C>>,
    throttle: Throttle<C>,
    rate_limits: Map<LinkId, TokenBucket>,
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
            throttle: Throttle::new(),
            rate_limits: Map::default(),
            retry: None,
            is_slowed: false,
            out: VecDeque::new(),
        }
    }

    /// Replaces the previous value of the same key. The datagram is sent by the next call of
    /// [`advance`](Self::advance).
    ///
    /// The value gets no datagram if it is too large, if too many keys are active, or if most
    /// receivers are not neighbours. It is then only sent reliably.
    pub fn send(&mut self, now: Mono, mut value: Value, caller: C, around: Around<'_>) {
        // 56 bits take 8 bytes on the wire.
        let id = (self.ids.hash_one((value.stream, &value.key)) >> 8).max(1);
        self.number = self.number.saturating_add(1);
        value.item = numbered(value.item, id, self.number);
        let calls = vec![Call {
            number: self.number,
            at: now,
            caller,
        }];
        self.offer(now, Offer { id, value, calls }, around);
    }

    /// Starts a value on its way, unless it is a broadcast whose key rests.
    fn offer(&mut self, now: Mono, offer: Offer<C>, around: Around<'_>) {
        let rest = throttle::rest(around, offer.value.item.len());
        let offer = match offer.value.to {
            Some(_) => Some(offer),
            None => self.throttle.pass(now, offer, rest),
        };
        let Some(Offer {
            id,
            value,
            calls: new_calls,
        }) = offer
        else {
            return;
        };
        let at = (self.keys.iter()).position(|key| (key.id, key.value.to) == (id, value.to));
        let old = at.map(|at| self.keys.remove(at));
        let has_room = old.is_some()
            || (self.keys.len() < MAX_DATAGRAM_KEYS && around.backlog < MAX_RELIABLE_BACKLOG);
        // A key that was already waiting for its datagram keeps its place in the queue.
        let place = at.filter(|_| old.as_ref().is_some_and(|old| old.is_waiting));
        let (mut calls, copy_deadlines) = old
            .map(|old| (old.calls, old.copy_deadlines))
            .unwrap_or_default();
        calls.extend(new_calls);

        // While the tracker throttles us, no datagrams are sent, and only the reliable copy goes
        // out.
        if self.is_slowed && has_room {
            let due = copy_deadlines
                .map_or_else(|| now.saturating_add(THROTTLED_SEND_INTERVAL), |(_, at)| at);
            return self.keys.push(Key {
                id,
                value,
                calls,
                is_waiting: false,
                copy_deadlines: Some((due, due)),
            });
        }
        let near = receivers(value.to, around.near).count();
        let far = if value.to.is_some() { 0 } else { around.far };
        // If most members are not neighbours, datagrams would add much work and benefit only a few.
        let takes_datagram =
            has_room && value.item.len() <= Latest::MAX_ITEMS && near >= far.max(1);
        let copy_deadlines = if takes_datagram && far == 0 {
            let receiver = around.near.iter().find(|near| Some(near.peer) == value.to);
            let pause =
                KEY_PAUSED_AFTER.saturating_add(receiver.map_or(Duration::ZERO, |near| near.rtt));
            let refresh = copy_deadlines
                .map_or_else(|| now.saturating_add(RELIABLE_COPY_INTERVAL), |(_, at)| at);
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
                copy_deadlines,
            };
            self.keys.insert(place.unwrap_or(self.keys.len()), key);
            self.retry = Some(now);
        }
    }

    /// Handles a neighbour's receipt for the values with these numbers.
    pub(crate) fn on_receipt(&mut self, now: Mono, from: PeerId, numbers: &[u64]) {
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
            // The datagrams get through, so the periodic reliable copy can be postponed.
            key.copy_deadlines = key
                .copy_deadlines
                .map(|(paused, _)| (paused, now.saturating_add(RELIABLE_COPY_INTERVAL)));
            !key.calls.is_empty()
        });
    }

    /// Sends the datagrams that wait, and the last values of keys that have paused. Call it at
    /// [`poll_timeout`](Self::poll_timeout).
    pub fn advance(&mut self, now: Mono, around: Around<'_>) {
        while let Some(rested) = self.throttle.take(now) {
            self.offer(now, rested, around);
        }
        let near = around.near;
        self.rate_limits
            .retain(|link, _| near.iter().any(|neighbor| neighbor.link == *link));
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
            // The key is finished if datagrams reach none of its receivers, if its reliable copy is
            // due, or if both its datagram and its copy have been sent.
            if !is_reachable || key.due().map_or(!key.is_waiting, |due| due <= now) {
                self.out.extend(key.into_reliable_copy());
                continue;
            }
            if key.is_waiting {
                let token = Duration::from_secs_f32(SEND_RATE.per_second.recip());
                self.retry = Some(now.saturating_add(token));
            }
            self.keys.push(key);
        }
        // Datagrams go to the front of the queue, because signing the reliable copies takes time.
        for packet in packets.into_iter().rev() {
            let frame = match packet.is_direct {
                true => Latest::ToOne(packet.items.into()),
                false => Latest::ToAll(packet.items.into()),
            };
            self.out.push_front(Output::Datagram(packet.link, frame));
        }
    }

    /// Adds a value to a packet for each of its receivers. Returns `false`, and adds nothing, if
    /// the rate limit of any of their links forbids it.
    fn pack(&mut self, now: Mono, value: &Value, near: &[Near], packets: &mut Vec<Packet>) -> bool {
        let is_direct = value.to.is_some();
        let fits = |packet: &Packet, link| {
            (packet.link, packet.is_direct) == (link, is_direct)
                && packet.items.len().saturating_add(value.item.len()) <= Latest::MAX_ITEMS
        };
        let is_allowed = |to: &Near| {
            (self.rate_limits.get(&to.link)).is_none_or(|bucket| bucket.has(now, SEND_RATE))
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
            if let Some(bucket) = self.rate_limits.get_or_insert_with(link, full) {
                bucket.take(now, SEND_RATE);
            }
            packets.push(Packet {
                link,
                is_direct,
                items: value.item.to_vec(),
            });
        }
        true
    }

    /// Sends the last value of each key reliably without waiting for a pause, as before a flush or
    /// a goodbye.
    pub fn flush(&mut self) {
        self.retry = None;
        self.out
            .extend(self.keys.drain(..).filter_map(Key::into_reliable_copy));
        while let Some(Offer { value, calls, .. }) = self.throttle.take(Mono::MAX) {
            let callers = calls.into_iter().map(|call| call.caller).collect();
            self.out.push_back(Output::Reliable(value, callers));
        }
    }

    /// Returns the next output, if there is one.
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
            .chain(self.throttle.deadline())
            .min()
    }
}

fn receivers(to: Option<PeerId>, near: &[Near]) -> impl Iterator<Item = &Near> {
    near.iter()
        .filter(move |neighbor| to.is_none_or(|to| neighbor.peer == to))
}

/// Writes the key's id and the value's number into the item. An item that would then exceed
/// [`MAX_MESSAGE`] is returned unchanged.
fn numbered(item: Arc<[u8]>, id: u64, number: u64) -> Arc<[u8]> {
    let numbered = Item::decode_all(&item).flatten().next().map(|mut item| {
        item.id = id;
        item.number = number;
        item.encode()
    });
    let fitting = numbered.filter(|item| item.len() <= MAX_MESSAGE);
    fitting.map_or(item, Arc::from)
}
