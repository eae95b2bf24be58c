//! Routes: behind which link a member lies, as far as we know.
//!
//! Routes are hints, learned from signed broadcasts, from answers to questions and from what passes by. Anyone can send
//! something in the name of another member, so what passes by replaces no route of the other kinds that works. Neighbours
//! may also lie about how far away a member is. So a route that brought a receipt is the best, and for a minute only another
//! receipt replaces it. A liar can still lead the first messages astray. It cannot read or acknowledge them, and it cannot stop a flood.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::MAX_REMEMBERED_MEMBERS;
use crate::expiring_map::ExpiringMap;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Short};

/// How long a route is used after it was last seen to work.
const ROUTE_LIFETIME: Duration = Duration::from_secs(600);

/// A link that is never up. A route along it leads nowhere.
const NO_LINK: LinkId = LinkId(u64::MAX);

/// Why we believe that a member lies behind a link. The later ones are better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Basis {
    /// Something unsigned passed by.
    Hearsay,
    /// The member's keys, or a message that the member signed, arrived on the link.
    Word,
    /// Our message was acknowledged.
    Receipt,
}

#[derive(Debug, Clone, Copy)]
struct Route {
    link: LinkId,
    hops: u8,
    basis: Basis,
    /// When it got this link and this basis.
    since: Short,
    at: Short,
}

/// The learned routes, at most 4,096 of them, 40 bytes each.
#[derive(Debug)]
pub struct Routes {
    by_member: ExpiringMap<PeerId, Route>,
}

impl Routes {
    pub(super) fn new() -> Self {
        Self {
            by_member: ExpiringMap::new(MAX_REMEMBERED_MEMBERS, ROUTE_LIFETIME),
        }
    }

    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        self.by_member.check("routes");
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.by_member.expire(now);
    }

    /// Remembers that a member lies behind a link. A shorter way replaces a longer one, and a way that is up
    /// replaces one that is not.
    pub(super) fn learn(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        (peer, link, hops): (PeerId, LinkId, u8),
        basis: Basis,
    ) {
        let old = self.by_member.get(&peer);
        let better = old.is_none_or(|old| {
            let works = neighbors.is_up(old.link) && now < Mono::from(old.at) + ROUTE_LIFETIME;
            let is_shorter = hops <= old.hops || now >= Mono::from(old.at) + ROUTE_LIFETIME / 10;
            // The member may have moved. If not, the next receipt brings this route back.
            let is_old = now >= Mono::from(old.since) + ROUTE_LIFETIME / 10;
            let is_as_good = match (old.basis, basis) {
                (Basis::Receipt, Basis::Receipt) => true,
                (Basis::Receipt, Basis::Word) => is_old && is_shorter,
                _ => basis == old.basis && is_shorter,
            };
            !works || basis > old.basis || is_as_good
        });
        let same = old.filter(|old| old.link == link && old.basis == basis);
        let since = same.map_or_else(|| now.into(), |old| old.since);
        // Anybody can invent members that pass by. They push out none that we know of.
        let has_room =
            basis > Basis::Hearsay || self.by_member.contains(&peer) || !self.by_member.is_full();
        if better && has_room && peer != neighbors.me() {
            let route = Route {
                link,
                hops,
                basis,
                since,
                at: now.into(),
            };
            self.by_member.insert(now, peer, route);
        }
    }

    /// The link towards a member: its own link, or the link behind which it was last seen. Never `not`.
    pub(crate) fn way(
        &self,
        now: Mono,
        neighbors: &Neighbors,
        to: PeerId,
        not: Option<LinkId>,
    ) -> Option<LinkId> {
        let mut mesh_links = neighbors.mesh_links();
        let neighbor = mesh_links.find(|(_, link)| link.peer == to);
        let learned = || {
            let route = self.by_member.get(&to)?;
            (now < Mono::from(route.at) + ROUTE_LIFETIME && neighbors.is_up(route.link))
                .then_some(route.link)
        };
        neighbor
            .map(|(id, _)| id)
            .or_else(learned)
            .filter(|link| Some(*link) != not)
    }

    /// The way to this member along this link leads nowhere, as its neighbour says. Other neighbours cannot end
    /// it.
    pub(super) fn end(&mut self, to: PeerId, link: LinkId) {
        if let Some(route) = self.by_member.get_mut(&to)
            && route.link == link
        {
            route.link = NO_LINK;
        }
    }
}
