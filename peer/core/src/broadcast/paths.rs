//! Chooses the links along which the messages of a log are pushed.
//!
//! The messages of an occasional author take the *shared paths*: all links for one hop or two, and
//! then those of the room's spanning tree. A quiet room uses all links throughout, and so does
//! a moderately busy one while members crash.
//!
//! An author that keeps sending gets its own shortest paths, as in PIM-SM (RFC 7761). For its log,
//! each member then names one neighbour as its *source*, and tells the others to stop. Positions
//! carry these wishes, and the cost of each member's path.
//!
//! Every member sees from a message's signed header whether its author keeps sending, so all of
//! them return to the shared paths at the same message.

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::Wish;

use super::Broadcast;
use super::log::{Log, Remote};
use super::uplink::SHARED_COST;
use crate::message::{LinkId, Signed};
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// An author keeps sending if its messages are at most this far apart.
const MAX_STREAM_GAP_MS: u64 = 10_000;

/// A path must cost this much less than the present one to replace it. A fast link costs 4.
const MIN_SAVING: u32 = 2;

/// A member with more links than this does not flood other authors' messages. Most of its
/// neighbours have them already.
const MAX_FLOODED_LINKS: usize = 8;

/// Whether a message follows its predecessor soon enough to take the author's own paths. A manifest
/// never does, because each neighbour that gets it from the author fetches all pieces from there.
fn continues_stream(message: &Signed, cost: u32) -> bool {
    let is_soon = (message.place).is_some_and(|place| place.gap_ms <= MAX_STREAM_GAP_MS);
    is_soon && message.sequence > 1 && message.kind != Kind::Manifest && cost < SHARED_COST
}

impl Log {
    /// Updates the path for a message that is newer than all others. `pusher` is the link that has
    /// brought it unrequested.
    pub(super) fn follow(&mut self, message: &Signed, cost: u32, pusher: Option<LinkId>) {
        let path = &mut self.path;
        if cost > path.cost {
            path.rose_at = message.sequence;
        }
        path.cost = cost;
        path.is_stream = continues_stream(message, cost);
        if path.is_stream {
            path.is_untold |= path.source.is_none();
            path.source = path.source.or(pusher);
        } else {
            (path.source, path.former) = (None, None);
            for remote in self.remotes.values_mut() {
                remote.wish = Wish::Open;
            }
        }
    }
}

impl Broadcast {
    /// Whether we have a link to every member. The others then most likely have that too.
    pub(super) fn is_fully_linked(&self) -> bool {
        self.outlets.len().saturating_add(1) >= self.traffic.room_size as usize
    }

    /// The links along which to push a message that has come `from` a neighbour, or is our own.
    /// With `must_flood`, it takes all links whatever the load and its size.
    pub(super) fn receivers(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        message: &Signed,
        cost: u32,
        from: Option<LinkId>,
        must_flood: bool,
    ) -> Vec<LinkId> {
        let log = message.log.and_then(|id| self.logs.get(id));
        let ignores_load = from.is_none() || message.log.is_none();
        let is_from_author =
            from.is_some_and(|link| neighbors.is_run_of(link, message.origin, message.epoch));
        let is_second_hop = is_from_author && self.traffic.floods_second_hop(now);
        // Until the wishes have arrived, the tree's root would send a copy of each large message to
        // everybody. A few authors that start together would fill its uplink.
        let goes_straight = (from.is_none() || is_from_author)
            && message.is_large()
            && continues_stream(message, cost)
            && self.is_fully_linked();
        // As the tree's root, an author would upload all pieces to everybody. It leaves that to one
        // neighbour, as the other authors leave it to the root.
        let is_relayed = message.is_manifest() && message.is_large() && self.is_fully_linked();
        let relay = || {
            let links = neighbors.mesh_links().map(|(id, _)| id);
            (links.filter(|id| self.tree.has(*id))).min_by_key(|id| self.tree.link_cost(*id))
        };
        let is_broken = self.traffic.floods_around_crashes(now, message.bytes.len());
        let may_flood = (is_second_hop || is_broken || self.traffic.may_flood(now))
            && neighbors.count() <= MAX_FLOODED_LINKS
            && neighbors.has_direct_link();
        let links = neighbors.mesh_links().filter(|(id, link)| {
            // Through a tracker, a second copy is hardly faster, and the operator pays for it.
            let floods = ignores_load || (may_flood && !link.is_through_tracker());
            let remote = log.and_then(|log| log.remotes.get(id));
            // All neighbours of a member that has just returned count as its links in the tree.
            let is_returning = self
                .outlets
                .get(id)
                .is_some_and(|outlet| now < outlet.new_until)
                && remote.is_some_and(|remote| remote.have < remote.linked_at);
            let floods = floods && !message.is_large();
            let is_wanted = match remote.map_or(Wish::Open, |remote| remote.wish) {
                Wish::Open if goes_straight => from.is_none() || must_flood,
                Wish::Open if is_returning && from.is_some() && message.is_large() => must_flood,
                Wish::Open if is_relayed && from.is_none() => relay() == Some(*id),
                Wish::Open if is_relayed && is_from_author => true,
                Wish::Open => self.tree.has(*id) || must_flood || floods,
                wish => wish == Wish::Send || (is_broken && floods && !link.is_through_tracker()),
            };
            is_wanted
                && Some(*id) != from
                && !neighbors.is_run_of(*id, message.origin, message.epoch)
                && remote.is_none_or(|remote| remote.have < message.sequence)
        });
        links.map(|(id, _)| id).collect()
    }

    /// Makes the neighbour on this link our source if its position shows a cheaper path.
    pub(super) fn consider_source(&mut self, now: Mono, id: LogId, link: LinkId) {
        let is_shunned = self.is_shunned(now, link);
        let was_slow = |link| {
            self.outlets
                .get(&link)
                .is_some_and(|outlet| outlet.was_slow(now))
        };
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        let path = &mut log.path;
        let of_source = path.source.and_then(|source| log.remotes.get(&source));
        let cost = of_source.map_or(path.cost, |source| source.cost.min(path.cost));
        // The author's own link wins a tie, because its messages need no check of their signature.
        let saving = |remote: &Remote| {
            if remote.cost == self.tree.link_cost(link) {
                0
            } else {
                MIN_SAVING
            }
        };
        let is_cheaper = log.remotes.get(&link).is_some_and(|remote| {
            remote.have >= path.rose_at && remote.cost.saturating_add(saving(remote)) <= cost
        });
        let is_slower = was_slow(link) && !path.source.is_some_and(was_slow);
        if is_cheaper && path.is_stream && !is_shunned && !is_slower && path.source != Some(link) {
            let old = path.source.replace(link);
            path.owed_after = log.remotes.get(&link).map_or(0, |remote| remote.have);
            let unused = old.filter(|_| path.former.is_some());
            path.former = path.former.or(old);
            self.mark_stale(now, id, |other| {
                other == link || old.is_none() || Some(other) == unused
            });
        }
    }

    /// Replaces a source that has failed, and tells the neighbours at once. Without a new source,
    /// we return to the shared paths.
    pub(super) fn replace_source(&mut self, now: Mono, id: LogId, new: Option<LinkId>) {
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        (log.path.source, log.path.former) = (new, None);
        let chosen = new.and_then(|link| log.remotes.get(&link));
        log.path.owed_after = chosen.map_or(0, |remote| remote.have);
        self.mark_stale(now, id, |_| true);
        for (link, outlet) in self.outlets.iter_mut() {
            if new.is_none_or(|new| new == *link) {
                outlet.due = Some(now);
            }
        }
    }

    /// Finds other sources for the logs that have come along a link which is gone.
    pub(super) fn leave_paths(&mut self, now: Mono, link: LinkId) {
        let mut orphans = Vec::new();
        for (id, log) in self.logs.by_id.iter_mut() {
            log.path.former.take_if(|former| *former == link);
            if log.path.source == Some(link) {
                // A neighbour that is no farther from the author than we are does not depend on us.
                let others = log.remotes.iter().filter(|(other, remote)| {
                    let cost = remote.cost.saturating_sub(self.tree.link_cost(**other));
                    remote.have >= log.path.rose_at && cost < log.path.cost
                });
                let best = others.min_by_key(|(_, remote)| remote.cost);
                orphans.push((*id, best.map(|(other, _)| *other)));
            }
        }
        for (id, new) in orphans {
            self.replace_source(now, id, new);
        }
    }
}
