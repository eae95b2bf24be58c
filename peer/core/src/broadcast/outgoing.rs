//! Sends our own broadcasts and forwards those of others. For each neighbour, it decides whether a
//! message is pushed, announced or left out.
//!
//! To *push* a message is to send it unrequested, and to *announce* it is to send only its id, so
//! that the neighbour can *pull* it. Messages are pushed along the *eager* links, which form a
//! spanning tree. They are pushed along the other, *lazy* links only when they are *flooded*. A
//! pushed message carries the list `has` of the members that have already been sent a copy.
//!
//! A *summary* is a delayed announcement that lists only the prefixes of ids. A *manifest* stands
//! for a large message, whose *pieces* are fetched afterwards. *Beacons*, which check that the mesh
//! is connected, and *lookups*, which search for a member, are flooded whatever the load. A room is
//! *busy* if it has many broadcasts a second (see `traffic`).
//!
//! This file also answers pulls, and decides how long a frame may wait to share a packet.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES, Prefix, Pushed};
use easypeers_proto::{MessageId, PeerId};

use super::announcements::Announced;
use super::publisher::Pending;
use super::{
    Arrival, Broadcast, FORCED_EVICTION_DELAY, MAX_HAS_LEN, Output, Source, Unsent, class, large,
    send,
};
use crate::count::add;
use crate::message::{Class, LinkId, Signed, prefix_of};
use crate::neighbors::{Link, Neighbors};
use crate::time::{Mono, Now};
use crate::tree::pace::{Pace, Way};

/// After we have published nothing for this long, our next message is flooded, because new members
/// may not know us yet.
const FLOOD_AFTER_SILENCE: Duration = Duration::from_secs(10);

/// When we leave, our messages up to this age are pushed along lazy links too, because nobody can
/// pull them from us afterwards.
const MAX_FINAL_PUSH_AGE_MS: u64 = 2000;

/// In a larger room, carrying `has` along the whole tree costs more bytes than the duplicates that
/// it prevents.
const MAX_ROOM_SIZE_FOR_HAS: u32 = 64;

/// Which lazy links a message is pushed along, in addition to the eager ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flood {
    None,
    /// The links that do not go through a tracker. Through a tracker, a second copy is hardly
    /// faster, and the operator pays for it.
    Direct,
    All,
}

fn is_through_tracker(neighbors: &Neighbors, link: LinkId) -> bool {
    neighbors.get(link).is_some_and(Link::is_through_tracker)
}

/// The mesh neighbours except the message's author.
fn receivers<'a>(
    neighbors: &'a Neighbors,
    message: &'a Signed,
) -> impl Iterator<Item = (LinkId, PeerId)> {
    let links = neighbors.mesh_links().map(|(id, link)| (id, link.peer));
    links.filter(|(_, peer)| *peer != message.origin)
}

/// Whether `has` names this member.
fn is_named(has: &[Prefix], peer: PeerId) -> bool {
    has.contains(&prefix_of(peer.as_bytes()))
}

impl Broadcast {
    /// Whether we would push this message to any neighbour if we accepted it.
    pub(crate) fn would_relay(&self, now: Mono, neighbors: &Neighbors, arrival: &Arrival) -> bool {
        let message = &arrival.message;
        let flood = self.flood(now, neighbors, message, false);
        receivers(neighbors, message).any(|(id, peer)| {
            id != arrival.link
                && !is_named(&arrival.has, peer)
                && self
                    .announcement_for(now, neighbors, id, message, flood)
                    .is_none()
        })
    }

    /// Whether the link that brought this message should be probed early if it then falls silent.
    ///
    /// That is not the case in a quiet room that uses the tree. There, most links fall silent after
    /// each message, and SUMMARY frames reveal what a failed link has lost.
    pub(crate) fn warrants_early_probe(&self, now: Mono, message: &Signed) -> bool {
        message.kind != Kind::Beacon && (self.traffic.may_flood(now) || self.traffic.is_busy(now))
    }

    /// How long a small broadcast, or a summary if `message` is `None`, may wait to share a packet
    /// on this link. Returns `None` if it should leave at once.
    pub(crate) fn pace(
        &self,
        now: Mono,
        me: PeerId,
        link: LinkId,
        message: Option<&Signed>,
    ) -> Option<Pace> {
        let is_covered = self.traffic.is_covered();
        let way = match (self.tree.parent(), message) {
            (_, Some(message)) if is_covered && message.origin == me => Way::Direct,
            (parent, _) if is_covered || parent.is_none() => Way::Leading,
            (parent, _) if parent == Some(link) => Way::ToParent,
            (_, Some(message)) if self.from_parent == Some(message.id) => Way::FromParent,
            _ => Way::Sideways,
        };
        self.traffic.is_busy(now).then(|| way.into())
    }

    /// Decides how widely to flood a message. `is_first` asks for all links, so that members get a
    /// new author's message from several neighbours (see [`strangers`](super::strangers)).
    fn flood(&self, now: Mono, neighbors: &Neighbors, message: &Signed, is_first: bool) -> Flood {
        let is_rare = matches!(message.kind, Kind::Beacon | Kind::Lookup);
        if message.is_large() {
            Flood::None
        } else if is_first || is_rare {
            Flood::All
        } else if self.traffic.may_flood(now) && neighbors.has_direct_link() {
            Flood::Direct
        } else {
            Flood::None
        }
    }

    /// Decides how to announce a message to a neighbour. Returns `None` if the message should be
    /// pushed.
    fn announcement_for(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        message: &Signed,
        flood: Flood,
    ) -> Option<Announced> {
        let floods = match flood {
            Flood::None => false,
            Flood::Direct => !is_through_tracker(neighbors, link),
            Flood::All => true,
        };
        if floods || self.is_eager(link) {
            return None;
        }
        (self.summary_for(now, neighbors, link, message)).or(Some(Announced::Lazy))
    }

    /// The kind of summary in which to announce a message to this neighbour, if any. A manifest is
    /// never summarized, because the queue of large messages needs its full id.
    fn summary_for(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        message: &Signed,
    ) -> Option<Announced> {
        if message.kind == Kind::Manifest {
            None
        } else if self.traffic.is_busy(now) {
            Some(Announced::Busy)
        } else if is_through_tracker(neighbors, link) {
            Some(Announced::ThroughTracker)
        } else {
            (!self.traffic.may_flood(now) && !message.is_large()).then_some(Announced::Quiet)
        }
    }

    /// Queues our own message, and sends it if possible. A beacon bypasses the queue, and is not
    /// cached.
    pub(super) fn publish(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        message: Arc<Signed>,
        chunks: Vec<Arc<[u8]>>,
    ) {
        let (now, id) = (clocks.mono, message.id);
        self.note_seen(now, id);
        if message.kind == Kind::Beacon {
            return self.push(now, neighbors, None, 0, Vec::new(), &message);
        }
        if self.publisher.push(now, message, chunks) {
            return self.flush(clocks, neighbors);
        }
        let why = if neighbors.up_links().next().is_some() {
            Unsent::TooFast
        } else {
            Unsent::NoLink
        };
        self.out.push(Output::NotPublished { id, why });
    }

    /// Sends our queued messages as far as the rate limit and memory allow. Without a link, it
    /// fails those that have waited too long.
    pub(super) fn flush(&mut self, clocks: Now, neighbors: &Neighbors) {
        let now = clocks.mono;
        if neighbors.up_links().next().is_some() {
            loop {
                let held = &mut self.large;
                let has_space = |first: &Pending| {
                    let (size, is_late) = (
                        large::size(&first.chunks),
                        now >= first.since + FORCED_EVICTION_DELAY,
                    );
                    held.make_space(now, size) || (is_late && held.force_space(now, size))
                };
                let Some(pending) = self.publisher.next(now, has_space) else {
                    return;
                };
                let Pending {
                    message, chunks, ..
                } = pending;
                if message.kind == Kind::Manifest {
                    self.large.keep(now, &message, chunks);
                }
                self.cache.insert(now, 0, None, &message);
                self.push(now, neighbors, None, 0, Vec::new(), &message);
                self.out.push(Output::Published(message));
                self.request_confirmation(clocks, neighbors);
            }
        }
        while let Some(message) = self.publisher.next_expired(now) {
            self.out.push(Output::NotPublished {
                id: message.id,
                why: Unsent::NoLink,
            });
        }
    }

    /// Treats a queued message of ours as sent although there is no link, and puts it into the
    /// cache. A member that returns later finds it there when it compares its cache with ours.
    pub(crate) fn keep_for_absent(&mut self, now: Mono, id: &MessageId) {
        let Some(Pending {
            message, chunks, ..
        }) = self.publisher.take(id)
        else {
            return;
        };
        let size = large::size(&chunks);
        if message.kind != Kind::Manifest {
            self.cache.insert(now, 0, None, &message);
        } else if self.large.make_space(now, size) || self.large.force_space(now, size) {
            self.large.keep(now, &message, chunks);
            self.cache.insert(now, 0, None, &message);
        }
        self.out.push(Output::Published(message));
    }

    /// Pushes or announces a message to every neighbour that is not known to have it. `source` is
    /// `None` for our own message.
    pub(super) fn push(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        source: Option<Source>,
        hops: u8,
        mut has: Vec<Prefix>,
        message: &Arc<Signed>,
    ) {
        let large = message.is_large();
        let flood = if let Some(source) = &source {
            self.from_parent = (self.tree.parent() == Some(source.link)).then_some(message.id);
            let is_first =
                source.is_first && self.authors.needs_backing(now, self.traffic.is_busy(now));
            self.flood(now, neighbors, message, is_first)
        } else {
            // Our beacons do not count as traffic, as those of other members do not. We would
            // otherwise stop flooding in a room that is just below the threshold.
            if message.kind != Kind::Beacon {
                self.traffic.note(now, false);
            }
            let is_first = self
                .last_published
                .is_none_or(|at| now >= at + FLOOD_AFTER_SILENCE);
            self.last_published = self
                .last_published
                .max(Some(now).filter(|_| message.kind != Kind::Beacon));
            // In a busy room in which we are linked to nearly all authors, each author sends its
            // messages to all its neighbours itself.
            let is_direct = self.traffic.is_busy(now) && self.traffic.is_covered();
            // Unless the room is busy, an author uses all its links, which in a small room reaches
            // everybody in one hop.
            match self.flood(
                now,
                neighbors,
                message,
                is_first || !self.traffic.is_busy(now),
            ) {
                _ if is_direct => Flood::All,
                flood => flood,
            }
        };
        let floods = flood != Flood::None;
        let is_resync = source.as_ref().is_some_and(|source| source.is_resync);
        // `told` collects the neighbours that learn of a manifest from us, and may therefore fetch
        // its pieces.
        let (mut push_to, mut told) = (Vec::new(), Vec::new());
        for (id, peer) in receivers(neighbors, message) {
            if source.as_ref().is_some_and(|source| source.knows(id)) {
                continue;
            }
            if is_named(&has, peer) {
                // The neighbour has been sent a copy, but that copy may be lost if a link breaks.
                // Adding the id to a summary costs little.
                let is_kept = message.kind != Kind::Beacon;
                if is_kept
                    && !self.traffic.is_covered()
                    && let Some(how) = self.summary_for(now, neighbors, id, message)
                {
                    self.announcements.add(now, id, message.id, how);
                }
                continue;
            }
            // Most neighbours already have a message that we pulled to resynchronise, so it is only
            // announced.
            let missed = is_resync.then_some(Announced::Missed);
            match missed.or_else(|| self.announcement_for(now, neighbors, id, message, flood)) {
                Some(how) => self.announcements.add(now, id, message.id, how),
                None => push_to.push((id, peer)),
            }
            told.extend((message.kind == Kind::Manifest).then_some(id));
        }
        if message.kind == Kind::Manifest {
            self.large.add_readers(now, &message.id, told.into_iter());
        }
        // The tree alone produces no duplicates, so `has` grows only if we use other links.
        if floods || push_to.iter().any(|(id, _)| !self.tree.has(*id)) {
            has.push(prefix_of(neighbors.me().as_bytes()));
            has.extend(push_to.iter().map(|(_, peer)| prefix_of(peer.as_bytes())));
            // Keep the latest entries, which are the most likely to be a receiver's neighbours.
            has.drain(..has.len().saturating_sub(MAX_HAS_LEN));
        } else if self.traffic.room_size > MAX_ROOM_SIZE_FOR_HAS {
            has.clear();
        }
        let pushed = if floods && !large {
            Pushed::Flood
        } else {
            Pushed::Tree
        };
        let links: Vec<LinkId> = push_to.into_iter().map(|(id, _)| id).collect();
        if source.is_some() {
            add(&mut self.counters.forwarded, links.len() as u64);
        } else if matches!(message.kind, Kind::Broadcast | Kind::Manifest)
            && neighbors.has_mesh_link()
        {
            self.handover.sent(now, message, &links);
        }
        if !links.is_empty() {
            self.out.push(Output::SendGossip {
                links,
                hops,
                pushed,
                has,
                message: Arc::clone(message),
                class: class(source.is_some(), large),
            });
        }
    }

    /// Before we leave, pushes our last messages along the lazy links too, in case the tree loses
    /// them.
    ///
    /// This is needed only in a busy room in which we are not linked to nearly all authors.
    /// Otherwise we have already sent our small messages along all links.
    pub(super) fn push_final_messages(&mut self, clocks: Now, neighbors: &Neighbors) {
        let is_lazy = |id: &LinkId| !self.is_eager(*id);
        let links = neighbors.mesh_links().map(|(id, _)| id);
        let links: Vec<LinkId> = links.filter(is_lazy).collect();
        if links.is_empty() || !self.traffic.is_busy(clocks.mono) || self.traffic.is_covered() {
            return;
        }
        let recent = self
            .cache
            .since(clocks.wall_ms.saturating_sub(MAX_FINAL_PUSH_AGE_MS));
        for message in recent
            .filter(|message| message.origin == neighbors.me() && message.kind == Kind::Broadcast)
        {
            self.out.push(Output::SendGossip {
                links: links.clone(),
                hops: 0,
                pushed: Pushed::Flood,
                has: Vec::new(),
                message: Arc::clone(message),
                class: Class::Own,
            });
        }
    }

    /// Offers a new neighbour the messages that were sent after its start, but that their author's
    /// slow clock has dated before it. The comparison of caches goes by timestamps, and would leave
    /// these messages out.
    ///
    /// This is done once for each link, as soon as we know the neighbour's clock.
    pub(super) fn offer_backdated(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId) {
        let (Some(neighbor), Some(their_ms)) =
            (neighbors.get(link), neighbors.wall_ms_at(clocks, link))
        else {
            return;
        };
        if !self.digests.note_backdated_offer(link) {
            return;
        }
        let started_ms = neighbor.said().epoch;
        let uptime_ms = their_ms.saturating_sub(started_ms);
        let is_backdated = |message: &Signed| {
            message.time_ms < started_ms
                && (self.order.clock_if_slow(clocks, message, their_ms))
                    .is_some_and(|clock| clock.time_ms.saturating_sub(message.time_ms) <= uptime_ms)
        };
        let mut ids: Vec<MessageId> = (self.cache.since(0))
            .filter(|message| is_backdated(message))
            .map(|message| message.id)
            .collect();
        // The latest messages are enough, because the neighbour asks for their predecessors.
        ids.drain(..ids.len().saturating_sub(MAX_MESSAGES));
        if !ids.is_empty() {
            self.out.push(send(link, IHave { ids, pull: true }));
        }
    }

    /// Returns a message that neighbours can pull, with the hop count at its arrival. A manifest
    /// stays available as long as its pieces, because a neighbour may have had to queue it.
    pub(super) fn pullable(&self, id: &MessageId) -> Option<(u8, Arc<Signed>)> {
        let cached = self.cache.get(id);
        let kept = cached.or_else(|| self.large.held_manifest(id));
        kept.map(|(hops, message)| (hops, Arc::clone(message)))
    }

    /// Sends a stored message to a neighbour that pulls it.
    pub(super) fn resend(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        id: &MessageId,
    ) {
        let Some((hops, message)) = self.pullable(id) else {
            return;
        };
        let ours = message.origin == neighbors.me();
        if ours || self.handover.is_leaving() {
            self.handover.sent_again(clocks.mono, id, link);
        }
        let their_ms = neighbors.wall_ms_at(clocks, link).unwrap_or(clocks.wall_ms);
        // If the author's clock is behind, tell the neighbour so. It would otherwise take the
        // message for older than it is, and might not deliver it.
        if let Some(clock) = self.order.clock_if_slow(clocks, &message, their_ms) {
            self.out.push(send(link, clock));
        }
        add(&mut self.counters.forwarded, u64::from(!ours));
        self.out.push(Output::SendGossip {
            links: vec![link],
            hops,
            pushed: Pushed::Pulled,
            has: vec![prefix_of(neighbors.me().as_bytes())],
            message,
            class: class(!ours, true),
        });
    }
}
