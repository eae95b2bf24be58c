//! Checks an invariant without exceptions: a new host has every write of the count that its
//! neighbours had when its rank became the earliest.

use std::collections::BTreeMap;

use easypeers_proto::wire::state::Rank;

use super::room::LINK_SETUP_TIME;
use crate::election::rank;
use crate::mesh::LinkId;
use crate::peer::world::World;
use crate::time::Mono;

type Precedence = Option<(u64, Rank)>;

#[derive(Default)]
pub(super) struct Successor {
    /// What the member must know before it becomes the host. Each entry has a link, since when it
    /// has worked, and the precedence of that neighbour's count.
    owed: Option<Vec<(LinkId, Mono, Precedence)>>,
}

impl Successor {
    /// `working` says since when both ends of each link have been awake.
    pub(super) fn check(
        &mut self,
        world: &World,
        at: usize,
        is_host: bool,
        working: &BTreeMap<LinkId, Mono>,
    ) {
        let time_at = |at: usize| {
            let documents = world.nodes[at].documents.lock();
            documents.tables.precedence("board", "count")
        };
        let members = world.nodes[at].peer.members();
        let mut others = members.writers().filter_map(|record| rank::of(record));
        if !members
            .rank()
            .is_some_and(|own| others.all(|other| own < other))
        {
            return self.owed = None;
        }
        let owed = self.owed.get_or_insert_with(|| {
            let links = world.nodes[at].links().into_iter().filter_map(|link| {
                let since = working
                    .get(&link)
                    .filter(|since| world.now >= **since + LINK_SETUP_TIME)?;
                let other = world.ends.get(&link)?.iter().find(|end| **end != at)?;
                (members.can_write(world.nodes[*other].me)).then(|| (link, *since, time_at(*other)))
            });
            links.collect()
        });
        for (link, since, time) in owed.extract_if(.., |_| is_host) {
            assert!(
                time_at(at) >= time || working.get(&link) != Some(&since),
                "{:?}: {at} has become the host without the count of its neighbour",
                world.now
            );
        }
    }
}
