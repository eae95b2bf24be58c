//! Publishes our own broadcasts, pushes messages to neighbours, and gets ours confirmed.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::{Lane, LogId};
use easypeers_proto::wire::frame::{Frame, Positions, Way};

use super::handover::Witness;
use super::log::Log;
use super::publisher::Pending;
use super::{Broadcast, Output, class, large};
use crate::count::add;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::rate::Rate;
use crate::time::{Mono, Now};

/// How long our own large message waits for memory before other members' messages are evicted for
/// it.
const FORCED_EVICTION_DELAY: Duration = Duration::from_secs(30);

/// How often we may ask the neighbours for their positions. They send them anyway, a little later.
pub(super) const ASK_RATE: Rate = Rate::new(20.0, 50.0);

/// An *orphan* is a message whose author has left. A leaving member hands over the orphans up to
/// this age.
const MAX_ORPHAN_AGE_MS: u64 = 15_000;

/// The token of the PING that follows our goodbye.
pub(super) const GOODBYE_TOKEN: u64 = 1;

/// Describes a neighbour as a witness. Returns `None` unless its link is up.
pub(super) fn witness(now: Now, neighbors: &Neighbors, id: LinkId) -> Option<Witness> {
    let link = neighbors.get(id)?;
    let its_time_ms = neighbors.wall_ms_at(now, id).unwrap_or(now.wall_ms);
    let uptime = Duration::from_millis(its_time_ms.saturating_sub(link.said().epoch));
    Some(Witness {
        peer: link.peer,
        // The neighbour's clock may have been adjusted, but it certainly started before the link
        // came up.
        started: now.mono.saturating_sub(uptime).min(link.up_since()?),
    })
}

impl Broadcast {
    /// Queues our own message, and sends it if possible. A beacon bypasses the queue.
    pub(super) fn publish(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        message: Arc<Signed>,
        chunks: Vec<Arc<[u8]>>,
    ) {
        if message.log.is_none() {
            self.seen.insert(clocks.mono, message.id, ());
        }
        if message.kind == Kind::Beacon {
            return self.push(
                clocks.mono,
                neighbors,
                &message,
                Way::default(),
                None,
                false,
            );
        }
        self.publisher.push(clocks.mono, message, chunks);
        self.flush(clocks, neighbors);
    }

    /// Sends our queued messages as far as the rate limit and memory allow.
    pub(super) fn flush(&mut self, clocks: Now, neighbors: &Neighbors) {
        let (now, has_link) = (clocks.mono, neighbors.up_links().next().is_some());
        loop {
            let held = &mut self.large;
            let has_space = |first: &Pending| {
                let size = large::size(&first.chunks);
                let is_late = !has_link || now >= first.since + FORCED_EVICTION_DELAY;
                held.make_space(now, size) || (is_late && held.force_space(now, size))
            };
            let Some(pending) = self.publisher.next(now, has_link, has_space) else {
                return;
            };
            let message = pending.message;
            let log = message.log.and_then(|id| self.logs.get_mut(id));
            let cost = |log: &mut Log| {
                let readers = log
                    .remotes
                    .values()
                    .map(|remote| (remote.have, remote.wish));
                let cost = (log.uplink).cost(now, neighbors, &message, &Vec::from_iter(readers));
                if log.uplink.is_slow {
                    self.tree.become_leaf(now, neighbors);
                }
                cost
            };
            let way = Way {
                born_ms: clocks.wall_ms,
                cost: log.map_or(0, cost),
                ..Way::default()
            };
            if message.is_manifest() {
                self.large.keep(now, &message, pending.chunks);
                self.large
                    .add_readers(now, &message, neighbors, neighbors.others(None));
            }
            if let Some(id) = message.log {
                self.write(clocks, neighbors, id, &message, way);
            }
            self.note_traffic(now, &message);
            self.push(now, neighbors, &message, way, None, false);
            self.out.push(Output::Published(message));
        }
    }

    /// Adds our own message to its log.
    fn write(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        id: LogId,
        message: &Arc<Signed>,
        way: Way,
    ) {
        if let Some(log) = self.logs.get_or_add(id) {
            (log.author, log.is_own) = (Some(message.origin), true);
            log.follow(message, way.cost, None);
        }
        self.store(clocks, id, message, way);
        if let Some(log) = self.logs.get_mut(id).filter(|_| id.is_latest()) {
            log.show_latest(message, true);
        }
        self.mark_stale(clocks.mono, id, |_| true);
        // In an empty room, nobody needs a channel's values, unless a member is only away.
        let is_expected = match neighbors.up_links().next() {
            Some(_) => neighbors.has_mesh_link(),
            None => message.lane == Lane::PLAIN || (self.expects_return && !id.is_latest()),
        };
        if is_expected && message.kind != Kind::Bridged {
            self.handover
                .add(clocks.mono, message, neighbors.has_mesh_link());
        }
    }

    /// Sends a message that has come `from` a neighbour, or is our own, along its paths.
    pub(super) fn push(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        message: &Arc<Signed>,
        way: Way,
        from: Option<LinkId>,
        must_flood: bool,
    ) {
        let links = self.receivers(now, neighbors, message, way.cost, from, must_flood);
        if from.is_some() {
            add(&mut self.counters.forwarded, links.len() as u64);
        }
        if !links.is_empty() {
            self.out.push(Output::SendGossip {
                links,
                way: Way {
                    is_fetched: false,
                    ..way
                },
                message: Arc::clone(message),
                class: class(from.is_some(), message.is_large()),
            });
        }
    }

    /// Counts this neighbour as a witness for the messages of a log that its position covers.
    pub(super) fn confirm(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId, id: LogId) {
        if let Some(log) = self
            .logs
            .get(id)
            .filter(|log| log.is_own || self.is_leaving)
            && let Some(remote) = log.remotes.get(&link)
            && let Some(witness) = witness(clocks, neighbors, link)
        {
            // A latest message is done once a later one has replaced it.
            let dropped = if id.is_latest() { 0 } else { remote.dropped };
            // With a long backlog, the neighbour may drop a message before it reports having it.
            let has_fetched = |number| remote.served.contains(&number) && log.keeps(number);
            self.handover
                .on_witness(clocks.mono, witness, Some((id, remote.have)), &|message| {
                    message.log == Some(id)
                        && (!message.is_manifest()
                            || id.is_latest() && !log.keeps(message.sequence))
                        && (dropped < message.sequence || has_fetched(message.sequence))
                        && message.sequence <= remote.have
                });
            let passed = log.remotes.values().map(|remote| remote.have);
            self.handover
                .on_lost(id, passed.fold(log.dropped, u64::min));
            self.offer_stranded(clocks.mono, neighbors, link);
        }
    }

    /// Pushes the manifests of our large values that nobody is fetching to a neighbour that has
    /// come later. It then downloads them for the members that are away.
    fn offer_stranded(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId) {
        let large = self.handover.unreceived_large();
        for message in large.filter(|message| message.is_ordered() && message.lane != Lane::PLAIN) {
            let remote = (message.log).and_then(|id| self.logs.get(id)?.remotes.get(&link));
            if remote.is_some_and(|remote| remote.keeps(message.sequence))
                && self.large.is_stranded(now, &message.id, link)
            {
                self.large.add_readers(now, message, neighbors, vec![link]);
                self.out.push(Output::SendGossip {
                    links: vec![link],
                    way: Way::default(),
                    message: Arc::clone(message),
                    class: Class::OwnBulk,
                });
            }
        }
    }

    /// Sends a frame to all neighbours, behind our own broadcasts.
    fn send_last(&mut self, frame: Frame) {
        let links: Vec<LinkId> = self.outlets.keys().copied().collect();
        if !links.is_empty() {
            let class = Class::OwnBulk;
            self.out.push(Output::Send {
                links,
                frame,
                class,
            });
        }
    }

    /// Asks the neighbours for their positions, because the application waits for a confirmation.
    pub(crate) fn hurry(&mut self, now: Mono, neighbors: &Neighbors) {
        for link in neighbors.others(None) {
            self.offer_stranded(now, neighbors, link);
        }
        if self.handover.waiting(false).next().is_some() && self.asks.take(now, ASK_RATE) {
            let frame = Positions {
                asks: true,
                ..Positions::default()
            };
            self.send_last(frame.into());
        }
    }

    /// After our goodbye, when we last served a large message that a neighbour which stays can get
    /// only from us. A neighbour that has not confirmed the goodbye may have crashed.
    pub(crate) fn last_served_alone(&self, neighbors: &Neighbors) -> Option<Mono> {
        let is_reliable = |peer| !self.handover.unreliable().contains(&peer);
        self.large.last_served_alone(
            &|link| neighbors.up_peer(link).is_some_and(is_reliable),
            &|link| !self.unanswered.contains(&link),
        )
    }

    /// Starts tracking the recent orphans like our own messages, and sends a PING to every
    /// neighbour. Call this after our goodbye.
    pub(crate) fn ask_before_leaving(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        has_left: &dyn Fn(PeerId) -> bool,
    ) {
        self.is_leaving = true;
        self.reveal_if_needed(clocks.mono);
        let mut adopted = Vec::new();
        // Nobody fetches the current values of a member that has left.
        for (id, log) in self.logs.by_id.iter().filter(|(id, _)| !id.is_latest()) {
            if log
                .author
                .is_some_and(|author| author != neighbors.me() && has_left(author))
            {
                adopted.push(*id);
                for entry in log.entries.iter().filter(|entry| {
                    entry.way.born_ms.saturating_add(MAX_ORPHAN_AGE_MS) >= clocks.wall_ms
                        && (log.dropped.saturating_add(1)..=log.have).contains(&entry.number())
                        && (!entry.message.is_manifest()
                            || self.large.is_only_here(&entry.message.id))
                }) {
                    let age_ms = clocks.wall_ms.saturating_sub(entry.way.born_ms);
                    let age = Duration::from_millis(age_ms);
                    self.handover.adopt(clocks.mono, age, &entry.message);
                }
            }
        }
        self.unanswered = self.outlets.keys().copied().collect();
        for id in adopted {
            for link in self.unanswered.clone() {
                self.confirm(clocks, neighbors, link, id);
            }
        }
        self.tell_due(clocks, clocks.mono + Duration::from_secs(60));
        self.hurry(clocks.mono, neighbors);
        self.send_last(neighbors.ping(clocks, GOODBYE_TOKEN).into());
    }
}
