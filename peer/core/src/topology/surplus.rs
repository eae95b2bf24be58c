//! Brings a member with surplus links back to `max_peers`, by a split, by a flip or by closing a
//! link. A link is *surplus* if it exceeds `max_peers`, the number of links that a member aims for.
//!
//! A *split* makes room for a new neighbour that still needs links, our *guest*. We send SPLIT to
//! another neighbour, the *partner*, which links to the guest and then closes its link to us. The
//! guest ends up with two more links, and everybody else with as many as before (insertion into a
//! random regular graph: Law and Siu, INFOCOM 2003). If the partner fails, we try another. If none
//! succeeds, we close the guest's link, provided that it has other links.
//!
//! In a *flip*, both ends of a surplus link give up one neighbour each, and those two neighbours
//! link to each other (see the module `flip`). A *bridge* is a link that has reconnected a
//! partitioned room.
//!
//! A single surplus link is tolerated for a grace period, in case another neighbour leaves. The
//! oldest links are never given up, and neither is a *bulk link*, which is an extra link for heavy
//! direct traffic.

use std::cmp::Reverse;
use std::time::Duration;

use easypeers_proto::{MessageId, PeerId};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::Context;
use super::bulk_link::BulkLinks;
use super::exchange::CONNECT_TIMEOUT;
use super::tree_links::TreeLinks;
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::LinkId;
use crate::neighbors::{Link, Neighbors};
use crate::rate::{Rate, TokenBucket};
use crate::time::{Mono, Short};

/// How many times we ask a partner before giving up on a split.
const MAX_PARTNER_TRIES: u8 = 3;

/// How often one neighbour may be asked to be a partner. This uses about half of what
/// [`crate::budget::PER_LINK`] allows us, so a neighbour that keeps refusing has no reason to
/// penalize us.
const SPLIT_RATE_PER_PARTNER: Rate = Rate::new(0.5, 6.0);

/// The most splits that we start for the same guest.
const MAX_SPLITS_PER_GUEST: u8 = 3;

/// For how many guests, and for how long, we remember the number of splits.
const MAX_REMEMBERED_GUESTS: u32 = 1024;
const REMEMBER_GUEST_FOR: Duration = Duration::from_secs(600);

/// Neighbours that have been linked for this long are preferred as partners.
const PREFERRED_PARTNER_AGE: Duration = Duration::from_secs(60);

/// The oldest links are never given up. One link is protected in this way for every this many of
/// `max_peers`.
///
/// Peer addresses cost nothing, so an attacker could otherwise replace every neighbour within a
/// minute. Protecting more links would also protect neighbours that forward nothing.
const LINKS_PER_PROTECTED_LINK: usize = 6;

/// How many bridges are remembered. A member that keeps vanishing and returning can claim no more
/// links than that.
const MAX_BRIDGES: usize = 2;

/// How long a single surplus link is kept. If a neighbour leaves meanwhile, no split is needed.
pub(super) const KEEP_SURPLUS_FOR: Duration = Duration::from_secs(60);

/// A member that has just joined keeps a surplus link for this shorter time, so that the mesh
/// settles quickly when many members join at once.
const NEWCOMER_KEEPS_SURPLUS_FOR: Duration = Duration::from_secs(12);

/// How long a guest has to find a second link by itself. If it finds none, we start a split at
/// once.
const SECOND_LINK_TIMEOUT: Duration = Duration::from_millis(500);

/// How long we wait for the other side to propose a flip.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(3);

/// How long we wait for a partner: its own timeout, plus time for its refusal to reach us.
const PARTNER_TIMEOUT: Duration = CONNECT_TIMEOUT.saturating_add(Duration::from_secs(2));

/// How a surplus link is being resolved.
#[derive(Debug)]
enum SurplusLink {
    /// We ask a partner to link to `target` instead of us. The target is the guest or, in a flip,
    /// the neighbour that the other side has proposed.
    Splitting {
        id: MessageId,
        target: PeerId,
        tries: u8,
        partner: Option<LinkId>,
        deadline: Mono,
    },
    /// We offered one of our neighbours for a flip. It leaves us when its new link is up.
    Proposed {
        id: MessageId,
        partner: LinkId,
        deadline: Mono,
    },
    /// We are waiting for the other side to propose a flip.
    Awaiting { deadline: Mono },
}

impl SurplusLink {
    /// The link to the neighbour that we give up.
    const fn partner(&self) -> Option<LinkId> {
        match self {
            Self::Splitting { partner, .. } => *partner,
            Self::Proposed { partner, .. } => Some(*partner),
            Self::Awaiting { .. } => None,
        }
    }

    /// Whether a split or flip is in progress. A split without a partner is stalled.
    const fn is_running(&self) -> bool {
        !matches!(self, Self::Splitting { partner: None, .. })
    }

    fn gives_up(&self, link: LinkId) -> bool {
        self.partner() == Some(link)
    }

    const fn deadline(&self) -> Option<Mono> {
        match self {
            Self::Splitting { partner: None, .. } => None,
            Self::Splitting { deadline, .. }
            | Self::Proposed { deadline, .. }
            | Self::Awaiting { deadline } => Some(*deadline),
        }
    }
}

/// A split for which a partner has been chosen. The caller sends the SPLIT frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StartedSplit {
    /// The guest's link.
    pub(super) link: LinkId,
    pub(super) id: MessageId,
    pub(super) target: PeerId,
    /// The neighbour to be asked.
    pub(super) partner: LinkId,
}

/// A flip that must be refused because its link is being closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EndedFlip {
    pub(super) id: MessageId,
    pub(super) target: PeerId,
}

/// The grace period during which a single surplus link is tolerated.
#[derive(Debug, Clone, Copy)]
struct Kept {
    until: Short,
    /// Whether the period has been extended, which happens once if every neighbour has another
    /// link.
    extended: bool,
}

/// The surplus links, and how each is being resolved.
#[derive(Debug)]
pub(super) struct Surplus {
    links: Map<LinkId, SurplusLink>,
    /// The current grace period, if any.
    kept: Option<Kept>,
    /// How many splits we have started for each guest.
    guests: ExpiringMap<PeerId, u8>,
    /// The neighbours that were recently asked to be partners.
    asked: Map<LinkId, TokenBucket>,
    /// Our links in the broadcast tree, which we prefer to keep.
    pub(super) tree: TreeLinks,
    /// The latest links that may each be the only one to another part of the room.
    bridges: Vec<LinkId>,
}

impl Surplus {
    pub(super) fn new() -> Self {
        Self {
            links: Map::default(),
            kept: None,
            guests: ExpiringMap::new(MAX_REMEMBERED_GUESTS, REMEMBER_GUEST_FOR),
            asked: Map::default(),
            tree: TreeLinks::default(),
            bridges: Vec::new(),
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "surplus links");
        self.guests.check("guests");
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.guests.expire(now);
        self.asked
            .retain(|_, bucket| !bucket.is_full(now, SPLIT_RATE_PER_PARTNER));
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Mono> {
        let kept = self.kept.map(|kept| kept.until.into());
        let links = self.links.values().filter_map(SurplusLink::deadline);
        links.chain(kept)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.links.is_empty()
    }

    /// How many splits and flips are in progress. Each will remove one link.
    pub(super) fn running(&self) -> usize {
        let links = self.links.values();
        links.filter(|surplus| surplus.is_running()).count()
    }

    /// Whether this neighbour is the partner of a running split or flip.
    pub(super) fn gives_up(&self, link: LinkId) -> bool {
        self.heir(link).is_some()
    }

    /// The surplus link that will replace the link to this partner.
    pub(super) fn heir(&self, link: LinkId) -> Option<LinkId> {
        let mut links = self.links.iter();
        let heir = links.find(|(_, surplus)| surplus.gives_up(link));
        heir.map(|(heir, _)| *heir)
    }

    pub(super) fn note_bridge(&mut self, link: LinkId) {
        self.bridges.truncate(MAX_BRIDGES - 1);
        self.bridges.insert(0, link);
    }

    pub(super) fn is_bridge(&self, link: LinkId) -> bool {
        self.bridges.contains(&link)
    }

    pub(super) fn forget(&mut self, link: LinkId) {
        self.bridges.retain(|bridge| *bridge != link);
        self.links.remove(&link);
        // Once the partner's link is gone, for whatever reason, the surplus is resolved.
        self.links.retain(|_, surplus| !surplus.gives_up(link));
    }

    /// Stops resolving this link by a split or a flip.
    pub(super) fn remove(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Starts waiting for a flip proposal on a link that is surplus for both sides.
    pub(super) fn await_proposal(&mut self, now: Mono, link: LinkId) {
        let deadline = now + PROPOSAL_TIMEOUT;
        self.links.insert(link, SurplusLink::Awaiting { deadline });
    }

    pub(super) fn is_awaiting(&self, link: LinkId) -> bool {
        matches!(self.links.get(&link), Some(SurplusLink::Awaiting { .. }))
    }

    /// Records that we have proposed a flip on `link`, in which we give up `partner`.
    pub(super) fn propose(&mut self, now: Mono, link: LinkId, id: MessageId, partner: LinkId) {
        let proposed = SurplusLink::Proposed {
            id,
            partner,
            deadline: now + PARTNER_TIMEOUT * 2,
        };
        self.links.insert(link, proposed);
    }

    /// Accepts a flip proposal. It continues as a split whose `target` is the other side's
    /// neighbour.
    pub(super) fn accept_flip(&mut self, now: Mono, link: LinkId, id: MessageId, target: PeerId) {
        let splitting = SurplusLink::Splitting {
            id,
            target,
            tries: 0,
            partner: None,
            deadline: now,
        };
        self.links.insert(link, splitting);
    }

    /// Handles a neighbour's refusal of a split or a flip.
    pub(super) fn on_refused(&mut self, link: LinkId, id: MessageId) {
        let mut ended = None;
        for (surplus_link, surplus) in self.links.iter_mut() {
            match surplus {
                SurplusLink::Splitting {
                    id: ours, partner, ..
                } if *ours == id && *partner == Some(link) => *partner = None,
                SurplusLink::Proposed { id: ours, .. } if *ours == id && *surplus_link == link => {
                    ended = Some(*surplus_link);
                }
                _ => {}
            }
        }
        if let Some(ended) = ended {
            self.links.remove(&ended);
        }
    }

    /// Handles timeouts. A split loses its partner, and a proposed or awaited flip is abandoned.
    pub(super) fn end_late(&mut self, now: Mono) {
        self.links.retain(|_, surplus| match surplus {
            SurplusLink::Splitting {
                partner, deadline, ..
            } => {
                if *deadline <= now {
                    *partner = None;
                }
                true
            }
            SurplusLink::Proposed { deadline, .. } | SurplusLink::Awaiting { deadline } => {
                *deadline > now
            }
        });
    }

    /// Forgets the splits that have no partner. Called when there is no surplus link any more.
    pub(super) fn forget_stalled(&mut self) {
        self.links.retain(|_, surplus| surplus.is_running());
    }

    /// Starts the grace period, in case the link that has just come up is surplus.
    pub(super) fn note_link(&mut self, now: Mono) {
        self.kept = Some(Kept {
            until: (now + SECOND_LINK_TIMEOUT).into(),
            extended: false,
        });
    }

    /// Ends the grace period.
    pub(super) const fn stop_keeping(&mut self) {
        self.kept = None;
    }

    /// Whether a single surplus link is still tolerated. Extends or ends the grace period as
    /// needed. A split that needs a partner ends it at once.
    pub(super) fn keeps_one(&mut self, now: Mono, neighbors: &Neighbors) -> bool {
        if self.split_without_partner().is_some() {
            self.kept = None;
        }
        let Some(kept) = &mut self.kept else {
            return false;
        };
        if now < kept.until.into() {
            return true;
        }
        let mut links = neighbors.mesh_links();
        if kept.extended || links.any(|(_, link)| !link.is_spare()) {
            self.kept = None;
            return false;
        }
        let keep_for = if now < KEEP_SURPLUS_FOR {
            NEWCOMER_KEEPS_SURPLUS_FOR
        } else {
            KEEP_SURPLUS_FOR
        };
        *kept = Kept {
            until: (now + keep_for).into(),
            extended: true,
        };
        true
    }

    /// Chooses a partner for a split that needs one, or else for a new guest. Returns `None` if
    /// there is no guest or no suitable partner.
    pub(super) fn start_split(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        bulk: &BulkLinks,
        leaving: &[LinkId],
    ) -> Option<StartedSplit> {
        let (link, id, target, tries) = self
            .split_without_partner()
            .or_else(|| self.new_guest(now, cx))?;
        let partner = self.partner(now, cx, link, target, bulk, leaving);
        let full = || TokenBucket::full(now, SPLIT_RATE_PER_PARTNER);
        if let Some(asked) =
            partner.and_then(|partner| self.asked.get_or_insert_with(partner, full))
        {
            asked.take(now, SPLIT_RATE_PER_PARTNER);
        }
        let splitting = SurplusLink::Splitting {
            id,
            target,
            // If no neighbour is suitable, the split is not tried again.
            tries: partner.map_or(MAX_PARTNER_TRIES, |_| tries.saturating_add(1)),
            partner,
            deadline: now + PARTNER_TIMEOUT,
        };
        self.links.insert(link, splitting);
        Some(StartedSplit {
            link,
            id,
            target,
            partner: partner?,
        })
    }

    /// A split that needs a partner and has tries left, as its link, id, target and tries so far.
    fn split_without_partner(&self) -> Option<(LinkId, MessageId, PeerId, u8)> {
        self.links.iter().find_map(|(link, surplus)| match surplus {
            SurplusLink::Splitting {
                partner: None,
                tries,
                id,
                target,
                ..
            } if *tries < MAX_PARTNER_TRIES => Some((*link, *id, *target, *tries)),
            _ => None,
        })
    }

    /// Chooses the newest neighbour that wants more links as the guest, and counts a split against
    /// it.
    fn new_guest(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
    ) -> Option<(LinkId, MessageId, PeerId, u8)> {
        let can_use = |(id, link): &(LinkId, &Link)| {
            let said = link.said();
            let splits = self.guests.get(&link.peer);
            said.links < said.max_links
                && !self.links.contains_key(id)
                && splits.is_none_or(|splits| *splits < MAX_SPLITS_PER_GUEST)
        };
        let guests = cx.neighbors.mesh_links().filter(can_use);
        let (link, state) = guests.max_by_key(|(id, _)| *id)?;
        let target = state.peer;
        let splits = self.guests.get(&target).copied().unwrap_or(0);
        self.guests.insert(now, target, splits.saturating_add(1));
        Some((link, MessageId::new(cx.rng.random()), target, 0))
    }

    /// Chooses a neighbour that could link to `target` instead of us. It must have other links.
    /// Links that do not carry the broadcasts of a busy room are preferred, and among them the
    /// older ones.
    ///
    /// `guest` is the surplus link, and `leaving` lists the links that other exchanges will
    /// replace.
    pub(super) fn partner(
        &self,
        now: Mono,
        cx: &mut Context<'_>,
        guest: LinkId,
        target: PeerId,
        bulk: &BulkLinks,
        leaving: &[LinkId],
    ) -> Option<LinkId> {
        let mut free: Vec<(LinkId, bool)> = (cx.neighbors.mesh_links())
            .filter(|(id, link)| {
                *id != guest
                    && !is_protected(cx.neighbors, *id)
                    && link.peer != target
                    && !bulk.contains(*id)
                    && link.said().links > 1
                    && !self.links.contains_key(id)
                    && !self.gives_up(*id)
                    && !leaving.contains(id)
                    && (self.asked.get(id))
                        .is_none_or(|bucket| bucket.has(now, SPLIT_RATE_PER_PARTNER))
            })
            .map(|(id, link)| {
                (
                    id,
                    link.up_since()
                        .is_some_and(|at| now >= at + PREFERRED_PARTNER_AGE),
                )
            })
            .collect();
        if free.iter().any(|(id, _)| !self.tree.is_busy(*id)) {
            free.retain(|(id, _)| !self.tree.is_busy(*id));
        }
        let old: Vec<LinkId> = (free.iter())
            .filter(|(_, old)| *old)
            .map(|(id, _)| *id)
            .collect();
        let any: Vec<LinkId> = free.iter().map(|(id, _)| *id).collect();
        let chosen = if old.is_empty() { &any } else { &old };
        chosen.choose(cx.rng).copied()
    }

    /// Chooses the link to close when more than `most` are up, and returns it with any flip that
    /// depends on it.
    ///
    /// Bridges are closed last, and just before them the other links whose loss may partition the
    /// room. Of the remaining links, those whose split has failed are closed first, then those of
    /// the neighbours with the most links. In a tie the newest link is closed, because a link that
    /// has lasted is likely to last. A neighbour's only link is never chosen.
    pub(super) fn least_needed(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        bulk: &BulkLinks,
        most: usize,
    ) -> Option<(LinkId, Option<EndedFlip>)> {
        if counted_up(neighbors, bulk) <= most {
            return None;
        }
        let (id, _) = (neighbors.up_links())
            .filter(|(id, link)| {
                let runs = self.links.get(id).is_some_and(SurplusLink::is_running);
                // A link that came up in this instant may have replaced one that is already closed.
                let new = link.up_since() == Some(now);
                !bulk.contains(*id)
                    && !is_protected(neighbors, *id)
                    && link.is_spare()
                    && !runs
                    && !new
            })
            .max_by_key(|(id, link)| {
                let has_failed = self.links.contains_key(id);
                let risk = Reverse((self.is_bridge(*id), self.tree.split_risk(*id)));
                (risk, has_failed, link.said().links, *id)
            })?;
        let ended = match self.links.get(&id) {
            Some(SurplusLink::Splitting {
                id: flip, target, ..
            }) if neighbors.up_peer(id) != Some(*target) => Some(EndedFlip {
                id: *flip,
                target: *target,
            }),
            _ => None,
        };
        Some((id, ended))
    }
}

/// Whether this is one of the oldest links, which are never given up.
fn is_protected(neighbors: &Neighbors, id: LinkId) -> bool {
    let older = neighbors.mesh_links().filter(|(other, _)| *other < id);
    older.count() < neighbors.max_peers() / LINKS_PER_PROTECTED_LINK
}

/// The number of links that are up, not counting bulk links.
pub(super) fn counted_up(neighbors: &Neighbors, bulk: &BulkLinks) -> usize {
    let links = neighbors.up_links();
    links.filter(|(id, _)| !bulk.contains(*id)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId::new([1; 20]);

    #[test]
    fn a_refused_flip_ends_and_a_refused_split_looks_for_another_partner() {
        let mut surplus = Surplus::new();
        surplus.propose(Mono::ZERO, LinkId(1), ID, LinkId(2));
        assert_eq!(surplus.heir(LinkId(2)), Some(LinkId(1)));
        surplus.on_refused(LinkId(9), ID);
        assert_eq!(surplus.running(), 1, "another neighbour cannot refuse it");
        surplus.on_refused(LinkId(1), ID);
        assert!(surplus.is_empty());
        surplus.accept_flip(Mono::ZERO, LinkId(1), ID, PeerId::new([5; 20]));
        assert_eq!(surplus.running(), 0, "it has no partner yet");
        assert!(surplus.split_without_partner().is_some());
    }

    #[test]
    fn a_proposal_is_awaited_for_some_seconds() {
        let mut surplus = Surplus::new();
        surplus.await_proposal(Mono::ZERO, LinkId(1));
        surplus.end_late(PROPOSAL_TIMEOUT / 2);
        assert!(surplus.is_awaiting(LinkId(1)));
        surplus.end_late(PROPOSAL_TIMEOUT);
        assert!(surplus.is_empty());
    }

    #[test]
    fn what_a_lost_link_was_for_is_forgotten() {
        let mut surplus = Surplus::new();
        surplus.propose(Mono::ZERO, LinkId(1), ID, LinkId(2));
        surplus.forget(LinkId(2));
        assert!(surplus.is_empty());
    }
}
