//! Delivers the messages of latest logs, which are their authors' current values.
//!
//! The latest log of a member that is *present*, on the application's list, is kept and fetched
//! whatever its age. The application gets its messages whenever the member becomes present.

use std::time::Duration;

use easypeers_proto::crypto::place::LogId;

use super::inbox::Delivery;
use super::large::report_done;
use super::log::Entry;
use super::{Arrival, Broadcast, Output};
use crate::message::{LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now, ms};

/// A key is *moving* if it has had a new value within this time.
const MOVING_FOR: Duration = Duration::from_secs(2);

/// The most moving keys that are counted for one author, so that it cannot slow all others down.
const MAX_COUNTED_KEYS: usize = 4;

impl Broadcast {
    /// Notes that the author of this latest log has become present, and delivers its values.
    pub(crate) fn show(&mut self, clocks: Now, neighbors: &Neighbors, id: LogId) {
        self.logs.present.insert(id, ());
        let entries = self.logs.get(id).map(|log| log.entries.clone());
        for entry in entries.unwrap_or_default() {
            if (self.logs.get(id)).is_some_and(|log| !log.is_replaced(&entry.message)) {
                self.show_entry(clocks, neighbors, id, entry);
            }
        }
        self.on_progress(clocks, id);
        self.review(clocks, neighbors, id);
    }

    fn show_entry(&mut self, clocks: Now, neighbors: &Neighbors, id: LogId, entry: Entry) {
        let Entry { message, way, .. } = entry;
        if !message.is_manifest() {
            self.deliver_latest(clocks.mono, id, Delivery::new(&message, way));
        } else if self.large.has(&message.id) {
            if let Some(whole) = self.large.whole(&message.id) {
                self.deliver_latest(clocks.mono, id, whole);
            }
        } else if let Some(link) = self.holder_of(id, &message) {
            self.download(clocks, neighbors, &Arrival { link, way, message });
        }
    }

    /// The nearest neighbour to the author that has this message.
    fn holder_of(&self, id: LogId, message: &Signed) -> Option<LinkId> {
        let remotes = self.logs.get(id)?.remotes.iter();
        let best = remotes.min_by_key(|(_, remote)| (remote.have < message.sequence, remote.cost));
        best.map(|(link, _)| *link)
    }

    /// Notes that the author of this latest log is not present any more.
    pub(crate) fn hide(&mut self, clocks: Now, id: LogId) {
        self.logs.present.remove(&id);
        if let Some(log) = self.logs.get_mut(id) {
            log.changed = clocks.mono;
            for entry in &mut log.entries {
                entry.is_shown = false;
            }
        }
    }

    /// Lets a value replace the older ones of its key, and delivers it if its author is present.
    pub(super) fn deliver_latest(&mut self, now: Mono, id: LogId, delivery: Delivery) {
        self.skip_replaced(now, &delivery.message, true);
        let is_wanted = self.logs.is_wanted(id);
        if (self.logs.get_mut(id)).is_some_and(|log| log.show_latest(&delivery.message, is_wanted))
        {
            self.out.push(Output::Deliver(delivery));
        }
    }

    /// Stops fetching the large values that this one replaces, and tells the neighbours that they
    /// need not keep those for us. `is_whole` says whether we have all of the new value.
    pub(super) fn skip_replaced(&mut self, now: Mono, newer: &Signed, is_whole: bool) {
        for id in (self.large).skip_replaced(now, newer, is_whole, &mut self.out) {
            let links = self.outlets.keys().copied().collect();
            self.out.push(report_done(links, id));
        }
    }

    /// Whether the large messages of this log of ours are piling up on our uplink.
    pub(crate) fn is_backed_up(&self, now: Mono, id: LogId) -> bool {
        self.logs.get(id).is_some_and(|log| {
            let confirmed = log.remotes.values().map(|remote| remote.have).max();
            confirmed.is_some_and(|confirmed| log.uplink.is_backed_up(now, confirmed))
        })
    }

    /// How many keys of other members are moving.
    pub(crate) fn moving_keys(&self, now: Now) -> usize {
        let since_ms = now.wall_ms.saturating_sub(ms(MOVING_FOR));
        let logs = self.logs.present.keys().filter_map(|id| self.logs.get(*id));
        let newest = logs.flat_map(|log| log.entries.iter().rev().take(MAX_COUNTED_KEYS));
        newest.filter(|entry| entry.way.born_ms >= since_ms).count()
    }
}
