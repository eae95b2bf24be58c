//! Drops duplicate and outdated values, by remembering the highest number that has arrived for each
//! key of each sender.
//!
//! These are values of which only the newest for each key matters, such as cursor positions. A
//! value may arrive twice: in a datagram, and later as a *reliable copy* in an ordinary message.
//!
//! Invariants: a sender that uses datagrams is not evicted while one that does not could be evicted
//! instead. Keys that arrived by datagram are evicted only by other such keys, because their
//! reliable copies may be queued behind any number of other values.

use easypeers_proto::PeerId;
use easypeers_proto::wire::item::Item;

use super::{MAX_DATAGRAM_KEYS, MAX_RELIABLE_BACKLOG};
use crate::map::Map;

/// How many keys are remembered at least, for each sender and way of sending. This covers all keys
/// whose reliable copies the sender may still hold, and some that are in flight.
const MIN_REMEMBERED_KEYS: usize = MAX_RELIABLE_BACKLOG + 2 * MAX_DATAGRAM_KEYS;

/// How many senders are remembered. At the limit we forget the one that has been silent longest,
/// preferring one that has sent no datagram.
const MAX_REMEMBERED_SENDERS: usize = 128;

/// Numbers are stored doubled, with this bit while the application has their values.
const IS_SHOWN: u64 = 1;

/// The highest number for each key id, in two generations. When the newer generation is full, it
/// replaces the older one.
#[derive(Debug, Default)]
struct Numbers {
    newer: Map<u64, u64>,
    older: Map<u64, u64>,
}

impl Numbers {
    fn get(&self, id: u64) -> Option<u64> {
        self.newer.get(&id).or_else(|| self.older.get(&id)).copied()
    }

    fn set(&mut self, id: u64, number: u64) {
        self.newer.insert(id, number);
        if self.newer.len() >= MIN_REMEMBERED_KEYS {
            self.older = std::mem::take(&mut self.newer);
        }
    }
}

#[derive(Debug, Default)]
struct Sender {
    by_datagram: Numbers,
    reliable: Numbers,
    /// The value of `Seen::values` when this sender's last value arrived.
    heard: u64,
}

/// Distinguishes new values from duplicates and from values that a newer one has overtaken.
#[derive(Debug, Default)]
pub struct Seen {
    senders: Map<PeerId, Sender>,
    /// Counts the values that have arrived, and serves as the clock for `Sender::heard`.
    values: u64,
}

impl Seen {
    /// Records a value that has arrived, and returns whether to deliver it.
    pub fn is_new(&mut self, from: PeerId, item: &Item<'_>, is_datagram: bool) -> bool {
        if self.senders.len() >= MAX_REMEMBERED_SENDERS && !self.senders.contains_key(&from) {
            self.forget_one();
        }
        let Some(sender) = self.senders.get_or_insert_with(from, Sender::default) else {
            return true;
        };
        self.values = self.values.saturating_add(1);
        sender.heard = self.values;
        let newest = (sender.by_datagram.get(item.id)).max(sender.reliable.get(item.id));
        let number = item.number << 1 | IS_SHOWN;
        let is_new = Some(number) > newest;
        match (is_new, is_datagram) {
            (true, true) => sender.by_datagram.set(item.id, number),
            (true, false) => sender.reliable.set(item.id, number),
            (false, _) => {}
        }
        is_new
    }

    /// Lets this sender's newest values pass once more, because the application forgets them.
    pub fn on_leave(&mut self, from: PeerId) {
        if let Some(sender) = self.senders.get_mut(&from) {
            for Numbers { newer, older } in [&mut sender.by_datagram, &mut sender.reliable] {
                for number in newer.values_mut().chain(older.values_mut()) {
                    *number &= !IS_SHOWN;
                }
            }
        }
    }

    fn forget_one(&mut self) {
        let eviction_order = |(_, sender): &(&PeerId, &Sender)| {
            let Numbers { newer, older } = &sender.by_datagram;
            (!newer.is_empty() || !older.is_empty(), sender.heard)
        };
        if let Some((&peer, _)) = self.senders.iter().min_by_key(eviction_order) {
            self.senders.remove(&peer);
        }
    }
}
