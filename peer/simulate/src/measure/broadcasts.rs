//! Measures simulated broadcasts: how many peers each one reaches, how fast, and with how many
//! duplicates.
//!
//! A broadcast is *followed* if it is measured. Each belongs to a *step*, which is one action of
//! the scenario.

use std::collections::HashMap;

use easypeers_proto::MessageId;
use easypeers_proto::wire::frame::Prefix;

use super::{Measures, float, highest, mean, percent};
use crate::index::{IndexSet, index};
use crate::time::{Time, to_seconds};

/// One followed broadcast.
#[derive(Debug)]
struct Broadcast {
    step: u32,
    /// The number of the peer that sent it.
    origin: u32,
    at: Time,
    /// The peers that were members when it was sent.
    expected: IndexSet,
    /// The peers that have delivered it to their applications.
    got: IndexSet,
    delivered: u64,
    /// How many duplicates peers have delivered to their applications.
    repeated: u64,
    /// How many copies have arrived over any link, including redundant ones.
    copies: u64,
    /// The highest hop count at an expected receiver.
    last_hop: u8,
    /// When the last expected receiver got it.
    last: Time,
    /// The sum of the latencies of the expected receivers.
    waited: Time,
    /// How many receivers `waited` covers.
    waiters: u64,
    /// Links from the author to the farthest peer, breadth first.
    depth: usize,
}

/// A living peer that a step added.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Newcomer {
    pub(crate) peer: u32,
    pub(crate) born: Time,
}

/// All followed broadcasts.
#[derive(Debug, Default)]
pub(crate) struct Broadcasts {
    all: Vec<Broadcast>,
    by_id: HashMap<MessageId, u32>,
    /// The author of each broadcast, by the first 4 bytes of its id.
    origins: HashMap<Prefix, u32>,
}

impl Broadcasts {
    /// Follows a broadcast from now on. `expected` are the peers that should get it. Returns its
    /// number.
    pub(crate) fn follow(
        &mut self,
        step: u32,
        origin: u32,
        at: Time,
        expected: IndexSet,
        depth: usize,
    ) -> u32 {
        self.all.push(Broadcast {
            step,
            origin,
            at,
            expected,
            got: IndexSet::default(),
            delivered: 0,
            repeated: 0,
            copies: 0,
            last_hop: 0,
            last: at,
            waited: 0,
            waiters: 0,
            depth,
        });
        index(self.all.len() - 1)
    }

    /// Records the message id under which the broadcast with this number was sent.
    pub(crate) fn name(&mut self, number: u32, id: MessageId) {
        if let Some(Broadcast { origin, .. }) = self.all.get(number as usize) {
            self.by_id.insert(id, number);
            self.origins
                .extend(id.as_bytes().first_chunk().map(|prefix| (*prefix, *origin)));
        }
    }

    /// The author of the latest broadcast among those of the steps that `of_step` accepts.
    pub(crate) fn last_origin(&self, of_step: impl Fn(u32) -> bool) -> Option<u32> {
        let last = self
            .all
            .iter()
            .rev()
            .find(|broadcast| of_step(broadcast.step));
        last.map(|broadcast| broadcast.origin)
    }

    /// The author of the broadcast whose id begins with these bytes.
    pub(crate) fn origin(&self, id: &[u8]) -> Option<u32> {
        self.origins.get(id.first_chunk::<4>()?).copied()
    }

    /// Counts a copy of a broadcast that has arrived at any peer.
    pub(crate) fn count_copy(&mut self, id: &MessageId) {
        if let Some(broadcast) = self.by_id.get(id) {
            self.all[*broadcast as usize].copies += 1;
        }
    }

    /// Records that peer `p` has delivered the broadcast to its application.
    pub(crate) fn count_delivery(&mut self, p: u32, id: &MessageId, hops: u8, at: Time) {
        if let Some(broadcast) = self.by_id.get(id) {
            let broadcast = &mut self.all[*broadcast as usize];
            broadcast.repeated += u64::from(!broadcast.got.insert(p));
            broadcast.delivered += 1;
            // A peer that joined later and fetched the broadcast as history must not count towards
            // its latency.
            if broadcast.expected.contains(p) {
                broadcast.last_hop = broadcast.last_hop.max(hops);
                broadcast.last = broadcast.last.max(at);
                broadcast.waited += at - broadcast.at;
                broadcast.waiters += 1;
            }
        }
    }

    /// Measures the broadcasts of a step. `live` are the living peers, `newcomers` those that a
    /// step added, and `history` says how far back newcomers ask for messages.
    ///
    /// `time_s` and `time_mean_s` are the time until a broadcast's last receiver had it, and
    /// `delay_mean_s` is the mean over all receivers. `bfs_depth` is the fewest hops that could
    /// reach every peer, for comparison with `last_hop`. `extra_copies` is the redundant copies per
    /// delivery. Broadcasts that died with their author do not count as missed.
    pub(crate) fn measure(
        &self,
        step: u32,
        label: &str,
        live: &[u32],
        newcomers: &[Newcomer],
        history: Time,
        all: &mut Measures,
    ) {
        let of_step = || self.all.iter().filter(|broadcast| broadcast.step == step);
        let is_orphan = |broadcast: &&Broadcast| broadcast.died_with_author(live);
        all.add(
            label,
            "died_with_author",
            float(of_step().filter(is_orphan).count()),
        );
        let reached = of_step()
            .filter(|broadcast| !is_orphan(broadcast))
            .map(|broadcast| broadcast.reached(live));
        let (expected, got) = reached.fold((0, 0), |(e, g), (x, y)| (e + x, g + y));
        all.add(label, "messages", float(of_step().count()));
        all.add(label, "delivered_percent", percent(got, expected));
        all.add(label, "missed", (expected - got) as f64);
        let repeated = of_step().map(|broadcast| broadcast.repeated).sum::<u64>();
        all.add(label, "repeated", repeated as f64);
        let times = || of_step().map(|broadcast| to_seconds(broadcast.last - broadcast.at));
        all.add(label, "time_mean_s", mean(times()));
        all.add(label, "time_s", highest(times()));
        let waited = to_seconds(of_step().map(|broadcast| broadcast.waited).sum());
        let receivers: u64 = of_step().map(|broadcast| broadcast.waiters).sum();
        all.add(label, "delay_mean_s", waited / receivers as f64);
        let hops = || of_step().map(|broadcast| f64::from(broadcast.last_hop));
        all.add(label, "last_hop", highest(hops()));
        all.add(label, "last_hop_mean", mean(hops()));
        let depths = || of_step().map(|broadcast| float(broadcast.depth));
        all.add(label, "bfs_depth", highest(depths()));
        all.add(label, "bfs_depth_mean", mean(depths()));
        let (expected, got) = self.caught_up(step, newcomers, history);
        all.add(label, "history_percent", percent(got, expected));
        let copies = of_step().map(|broadcast| broadcast.copies).sum::<u64>() as f64;
        let delivered = of_step().map(|broadcast| broadcast.delivered).sum::<u64>() as f64;
        all.add(label, "extra_copies", copies / delivered - 1.0);
    }

    /// How many messages from before they joined the newcomers asked for, and how many they got.
    fn caught_up(&self, step: u32, newcomers: &[Newcomer], history: Time) -> (u64, u64) {
        let mut counts = (0, 0);
        for Newcomer { peer, born } in newcomers {
            let wanted = born.saturating_sub(history)..*born;
            let of_step = self.all.iter().filter(|broadcast| broadcast.step == step);
            for broadcast in of_step.filter(|broadcast| wanted.contains(&broadcast.at)) {
                counts.0 += 1;
                counts.1 += u64::from(broadcast.got.contains(*peer));
            }
        }
        counts
    }
}

impl Broadcast {
    /// Whether the author is dead and no living peer has received the broadcast, so that nobody can
    /// pass it on.
    fn died_with_author(&self, live: &[u32]) -> bool {
        live.iter()
            .all(|p| *p != self.origin && !self.got.contains(*p))
    }

    /// How many of the living peers should have received the broadcast, and how many did.
    fn reached(&self, live: &[u32]) -> (u64, u64) {
        let mut counts = (0, 0);
        for p in live {
            if self.expected.contains(*p) {
                counts.0 += 1;
                counts.1 += u64::from(self.got.contains(*p));
            }
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::SECOND;

    #[test]
    fn a_broadcast_is_missed_unless_it_has_died_with_its_author() {
        let mut broadcasts = Broadcasts::default();
        // Peer 9 is dead, and its second message has reached a living peer.
        for (number, origin) in [(1, 9), (2, 9), (3, 3)] {
            let mut expected = IndexSet::default();
            expected.insert(1);
            expected.insert(2);
            let followed = broadcasts.follow(0, origin, 0, expected, 1);
            broadcasts.name(followed, MessageId::new([number; 20]));
        }
        broadcasts.count_delivery(1, &MessageId::new([2; 20]), 1, SECOND);
        let mut all = Measures::default();
        broadcasts.measure(0, "x", &[1, 2, 3], &[], 0, &mut all);
        let values = all.into_values();
        assert_eq!(values["x.died_with_author"], 1.0);
        assert_eq!(values["x.missed"], 3.0);
    }

    #[test]
    fn a_broadcast_is_measured_at_the_members_and_its_history_at_the_newcomers() {
        let mut broadcasts = Broadcasts::default();
        let mut expected = IndexSet::default();
        for p in [1, 2, 3] {
            expected.insert(p);
        }
        let id = MessageId::new([1; 20]);
        let followed = broadcasts.follow(0, 9, SECOND, expected, 3);
        broadcasts.name(followed, id);
        assert_eq!(broadcasts.last_origin(|step| step == 0), Some(9));
        assert_eq!(broadcasts.last_origin(|step| step == 1), None);
        for _ in 0..6 {
            broadcasts.count_copy(&id);
        }
        broadcasts.count_delivery(1, &id, 1, 2 * SECOND);
        broadcasts.count_delivery(2, &id, 2, 3 * SECOND);
        broadcasts.count_delivery(5, &id, 9, 60 * SECOND);
        let mut all = Measures::default();
        // Peer 3 is dead, peer 5 joined within the history and peer 6 after it.
        let newcomers = [(5, 10), (6, 50)].map(|(peer, born)| Newcomer {
            peer,
            born: born * SECOND,
        });
        broadcasts.measure(0, "x", &[1, 2, 5, 6], &newcomers, 20 * SECOND, &mut all);
        let values = all.into_values();
        let value = |name: &str| values.get(&format!("x.{name}")).copied();
        assert_eq!(value("delivered_percent"), Some(100.0));
        assert_eq!(value("time_s"), Some(2.0));
        assert_eq!(value("last_hop"), Some(2.0));
        assert_eq!(value("history_percent"), Some(100.0));
        assert_eq!(value("extra_copies"), Some(1.0));
    }
}
