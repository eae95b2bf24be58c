//! Outgoing: which neighbours are sent a message, ours or another member's, and which only hear of it.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{Gossip, Pushed};
use easypeers_proto::{MessageId, PeerId};

use super::announcements::Announced;
use super::publisher::Pending;
use super::{
    Arrival, Broadcast, LATE, MAX_HAS, Output, Source, Unsent, class, has_tree, is_current, large,
};
use crate::count::add;
use crate::message::{Class, LinkId, Signed};
use crate::neighbors::{Link, Neighbors};
use crate::time::{Mono, Now};
use crate::tree::pace::{Pace, Way};

/// After a pause this long, our next message goes to all neighbours. Members may have joined that have not heard of us.
const PAUSE: Duration = Duration::from_secs(10);

/// When we leave, our messages of this many milliseconds go to all neighbours. They could not pull them from us any more.
const LAST_MS: u64 = 2000;

/// In a larger room, carrying the names of a flood's receivers along the tree to everybody costs more than the copies that they save.
const SMALL_ROOM: u32 = 64;

/// Which neighbours outside the tree are sent a message in whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flood {
    None,
    /// Those whose links do not go through a tracker. There, a second copy is hardly faster, and the operator pays for it.
    Direct,
    All,
}

fn is_through_tracker(neighbors: &Neighbors, link: LinkId) -> bool {
    neighbors.get(link).is_some_and(Link::is_through_tracker)
}

/// The neighbours that a message is for.
fn receivers<'a>(
    neighbors: &'a Neighbors,
    message: &'a Signed,
) -> impl Iterator<Item = (LinkId, PeerId)> {
    let links = neighbors.mesh_links().map(|(id, link)| (id, link.peer));
    links.filter(|(id, peer)| *peer != message.origin && may_have(neighbors, *id, message))
}

/// Whether a message says that it was sent to this member.
fn is_named(has: &[PeerId], peer: PeerId) -> bool {
    has.contains(&peer) || has.contains(&Gossip::short(peer))
}

/// Whether this neighbour can take a message of this kind.
pub(super) fn may_have(neighbors: &Neighbors, link: LinkId, message: &Signed) -> bool {
    message.extension().is_none() || is_current(neighbors, link)
}

impl Broadcast {
    /// Whether this message would be sent on in whole at once, if it were accepted.
    pub(crate) fn would_relay(&self, now: Mono, neighbors: &Neighbors, arrival: &Arrival) -> bool {
        let message = &arrival.message;
        let flood = self.flood(now, neighbors, message, false);
        receivers(neighbors, message).any(|(id, peer)| {
            id != arrival.link
                && !is_named(&arrival.has, peer)
                && self.announced(now, neighbors, id, message, flood).is_none()
        })
    }

    /// When a small broadcast that we send on just now leaves, or else a summary. `None` is at once.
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

    /// How widely a message is sent. An author's first one may have to go to all, so that several neighbours speak for the author.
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

    /// How a neighbour hears of a message. `None` if it is sent in whole.
    fn announced(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        message: &Signed,
        flood: Flood,
    ) -> Option<Announced> {
        let has_tree = has_tree(neighbors, link);
        if !has_tree && !message.is_large() {
            let may_mute = message.kind == Kind::Broadcast && message.origin != neighbors.me();
            let is_muted = may_mute && self.grafts.is_muted(now, link, message.origin);
            return is_muted.then_some(Announced::Muted);
        }
        let floods = match flood {
            Flood::None => false,
            Flood::Direct => !is_through_tracker(neighbors, link),
            Flood::All => true,
        };
        if (has_tree && floods) || self.is_eager(link) {
            return None;
        }
        (self.summarized(now, neighbors, link, message)).or(Some(Announced::Lazy))
    }

    /// The kind of summary by which this neighbour would hear of a message, if any. A manifest that has to wait for room is known by its whole id.
    fn summarized(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        message: &Signed,
    ) -> Option<Announced> {
        if !has_tree(neighbors, link) || message.kind == Kind::Manifest {
            None
        } else if self.traffic.is_busy(now) {
            Some(Announced::Busy)
        } else if is_through_tracker(neighbors, link) {
            Some(Announced::ThroughTracker)
        } else {
            (!self.traffic.may_flood(now) && !message.is_large()).then_some(Announced::Quiet)
        }
    }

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

    /// Messages that wait go out as soon as there is a link, at our rate. Links that come up later get them from
    /// there.
    pub(super) fn flush(&mut self, clocks: Now, neighbors: &Neighbors) {
        let now = clocks.mono;
        if neighbors.up_links().next().is_some() {
            loop {
                let held = &mut self.large;
                let has_room = |first: &Pending| {
                    let (size, is_late) = (large::size(&first.chunks), now >= first.since + LATE);
                    held.make_room(now, size) || (is_late && held.take_room(now, size))
                };
                let Some(pending) = self.publisher.next(now, has_room) else {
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
                self.ask_for_arrivals(clocks, neighbors);
            }
        }
        while let Some(message) = self.publisher.next_expired(now) {
            self.out.push(Output::NotPublished {
                id: message.id,
                why: Unsent::NoLink,
            });
        }
    }

    /// Sends to every neighbour but the author, the sender and those that are known to have it: in whole or, along
    /// lazy links, by its id.
    pub(super) fn push(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        source: Option<Source>,
        hops: u8,
        mut has: Vec<PeerId>,
        message: &Arc<Signed>,
    ) {
        let large = message.is_large();
        let flood = if let Some(source) = &source {
            self.from_parent = (self.tree.parent() == Some(source.link)).then_some(message.id);
            let is_first =
                source.is_first && self.authors.needs_witnesses(now, self.traffic.is_busy(now));
            self.flood(now, neighbors, message, is_first)
        } else {
            self.traffic.note(now, false);
            let is_first = self.spoke.is_none_or(|at| now >= at + PAUSE);
            self.spoke = self
                .spoke
                .max(Some(now).filter(|_| message.kind != Kind::Beacon));
            let is_direct = self.traffic.is_busy(now) && self.traffic.is_covered();
            // An author floods along all its links, which in a small room reaches everybody.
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
        let asked = source.as_ref().is_some_and(|source| source.asked);
        let (mut whole, mut told) = (Vec::new(), Vec::new());
        for (id, peer) in receivers(neighbors, message) {
            if source.as_ref().is_some_and(|source| source.knows(id)) {
                continue;
            }
            if is_named(&has, peer) {
                // Its copy may get lost with a link. A summary goes there anyway.
                let is_kept = message.kind != Kind::Beacon;
                if is_kept
                    && !self.traffic.is_covered()
                    && let Some(how) = self.summarized(now, neighbors, id, message)
                {
                    self.announce(now, id, message.id, how);
                }
                continue;
            }
            // What was missed once is passed on to those that miss it too, and only to them.
            let missed = asked.then_some(Announced::Missed);
            match missed.or_else(|| self.announced(now, neighbors, id, message, flood)) {
                Some(how) => self.announce(now, id, message.id, how),
                None => whole.push((id, peer)),
            }
            told.extend((message.kind == Kind::Manifest).then_some(id));
        }
        if message.kind == Kind::Manifest {
            self.large.told(now, &message.id, told.into_iter());
        }
        // Along the tree alone, no member is reached twice.
        if floods || whole.iter().any(|(id, _)| !self.tree.has(*id)) {
            has.push(neighbors.me());
            has.extend(whole.iter().map(|(_, peer)| *peer));
            // The latest matter most: a receiver's neighbours are more likely among them.
            has.drain(..has.len().saturating_sub(MAX_HAS));
        } else if self.traffic.room_size > SMALL_ROOM {
            has.clear();
        }
        // An older peer does not recognise short addresses, so they are not used near one.
        if (neighbors.mesh_links()).all(|(id, _)| is_current(neighbors, id)) {
            has.iter_mut().for_each(|peer| *peer = Gossip::short(*peer));
        }
        // A peer without the tree mutes only what is flooded, and prunes only what is not.
        let is_flooded = floods || whole.iter().any(|(id, _)| !has_tree(neighbors, *id));
        let pushed = if is_flooded && !large {
            Pushed::Flood
        } else {
            Pushed::Tree
        };
        let links: Vec<LinkId> = whole.into_iter().map(|(id, _)| id).collect();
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

    fn announce(&mut self, now: Mono, link: LinkId, id: MessageId, how: Announced) {
        if how == Announced::Muted {
            self.grafts.note_muted(now, link);
        }
        self.announcements.add(now, link, id, how);
    }

    /// We leave: the neighbours outside the tree get our last messages too, in case ours in the tree drops them.
    pub(super) fn send_last(&mut self, clocks: Now, neighbors: &Neighbors) {
        let is_lazy = |id: &LinkId| has_tree(neighbors, *id) && !self.is_eager(*id);
        let links = neighbors.mesh_links().map(|(id, _)| id);
        let links: Vec<LinkId> = links.filter(is_lazy).collect();
        if links.is_empty() || !self.traffic.is_busy(clocks.mono) || self.traffic.is_covered() {
            return;
        }
        let recent = self.cache.since(clocks.wall_ms.saturating_sub(LAST_MS));
        for message in recent.filter(|it| it.origin == neighbors.me() && it.kind == Kind::Broadcast)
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

    /// A message that neighbours can ask for, and how many links it had travelled along when it came. A manifest is
    /// kept as long as its pieces, because a neighbour may have had no room for them before.
    pub(super) fn kept(&self, id: &MessageId) -> Option<(u8, Arc<Signed>)> {
        let cached = self.cache.get(id);
        let kept = cached.or_else(|| self.large.held_manifest(id));
        kept.map(|(hops, message)| (hops, Arc::clone(message)))
    }

    /// Sends a kept message to a neighbour that asked for it.
    pub(super) fn resend(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        link: LinkId,
        id: &MessageId,
    ) {
        let kept = self.kept(id);
        let Some((hops, message)) = kept.filter(|(_, it)| may_have(neighbors, link, it)) else {
            return;
        };
        let ours = message.origin == neighbors.me();
        if ours || self.handover.is_leaving() {
            self.handover.sent_again(now, id, link);
        }
        add(&mut self.counters.forwarded, u64::from(!ours));
        self.out.push(Output::SendGossip {
            links: vec![link],
            hops,
            pushed: Pushed::Pulled,
            has: vec![neighbors.me()],
            message,
            class: class(!ours, true),
        });
    }
}
