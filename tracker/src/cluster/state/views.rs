//! The cache of *views*. A view says how many peers of a swarm each other node of the cluster had
//! when this node last read the counts from Redis.

use std::sync::Arc;

use dashmap::DashMap;
use easypeers_proto::InfoHash;
use easypeers_proto::cluster::NodeId;

use crate::core::members::DrawWeights;

/// Offers are sent to other nodes on the basis of a view for this long after it was read.
pub(crate) const MAX_FRESH_VIEW_AGE_MS: u64 = 10_000;

/// Nodes write their counts once a second, so a younger view is not worth reading again.
const MAX_RECENT_VIEW_AGE_MS: u64 = 1_000;

/// When the cache has this many views, no more empty ones are added, because a client can scrape
/// any number of swarms that do not exist. Other views need no limit, since they belong to real
/// swarms.
const MAX_VIEWS: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };

/// The peers that one other node has in a swarm. As in BitTorrent, `complete` counts seeders and
/// `incomplete` leechers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) node: NodeId,
    pub(crate) complete: u32,
    pub(crate) incomplete: u32,
    /// How many of the node's peers count when offers are shared out among nodes.
    pub(crate) weights: DrawWeights,
}

/// The other nodes' parts of one swarm, and the time at which they were read.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) read_ms: u64,
    pub(crate) parts: Arc<[Part]>,
}

impl View {
    /// Whether the view is so new that reading it again is pointless. This is stricter than
    /// `is_fresh`.
    pub(crate) fn is_recent(&self, now_ms: u64) -> bool {
        self.read_ms + MAX_RECENT_VIEW_AGE_MS > now_ms
    }

    /// Whether the view is new enough to send offers on its basis.
    pub(crate) fn is_fresh(&self, now_ms: u64) -> bool {
        self.read_ms + MAX_FRESH_VIEW_AGE_MS > now_ms
    }
}

/// Views by swarm. An old view is kept, because its counts are the best guess until the next read.
#[derive(Debug)]
pub(crate) struct Views {
    map: DashMap<InfoHash, View>,
    /// The empty list that all empty views share, which saves an allocation for each.
    nobody: Arc<[Part]>,
}

impl Views {
    pub(crate) fn new() -> Self {
        Self {
            map: DashMap::new(),
            nobody: Arc::new([]),
        }
    }

    pub(crate) fn of(&self, info_hash: &InfoHash) -> Option<View> {
        self.map.get(info_hash).map(|view| view.clone())
    }

    /// Stores the result of a read. An empty result for a new swarm is dropped if the cache is
    /// full.
    pub(crate) fn set(&self, info_hash: InfoHash, parts: &[Part], now_ms: u64) {
        let is_full = parts.is_empty() && self.map.len() >= MAX_VIEWS;
        if is_full && !self.map.contains_key(&info_hash) {
            return;
        }
        let parts = match parts {
            [] => Arc::clone(&self.nobody),
            parts => parts.into(),
        };
        let view = View {
            read_ms: now_ms,
            parts,
        };
        self.map.insert(info_hash, view);
    }

    /// Forgets views that were not read again for `keep_ms`. Empty ones are forgotten as soon as
    /// they are too old to use.
    pub(crate) fn tidy(&self, now_ms: u64, keep_ms: u64) {
        self.map.retain(|_, view| {
            let keep = if view.parts.is_empty() {
                MAX_FRESH_VIEW_AGE_MS
            } else {
                keep_ms
            };
            view.read_ms + keep > now_ms
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: Part = Part {
        node: NodeId::new(1),
        complete: 1,
        incomplete: 2,
        weights: DrawWeights {
            complete: 1,
            incomplete: 2,
        },
    };

    #[test]
    fn swarms_that_do_not_exist_leave_room_for_others() {
        let views = Views::new();
        let hash = |number: usize| {
            let mut bytes = [0; 20];
            bytes[..8].copy_from_slice(&number.to_be_bytes());
            InfoHash::new(bytes)
        };
        for number in 0..=MAX_VIEWS {
            views.set(hash(number), &[], 1);
        }
        assert_eq!(views.map.len(), MAX_VIEWS);
        let exists = hash(MAX_VIEWS + 1);
        views.set(exists, &[PART], 1);
        assert_eq!(&*views.of(&exists).unwrap().parts, &[PART]);
    }

    #[test]
    fn views_age_and_go() {
        let views = Views::new();
        let (full, empty) = (InfoHash::new([1; 20]), InfoHash::new([2; 20]));
        views.set(full, &[PART], 1_000);
        views.set(empty, &[], 1_000);
        assert!(views.of(&full).unwrap().is_fresh(10_999));
        assert!(!views.of(&full).unwrap().is_fresh(11_000));
        views.tidy(11_000, 60_000);
        assert!(views.of(&empty).is_none());
        assert_eq!(&*views.of(&full).unwrap().parts, &[PART]);
        views.tidy(61_000, 60_000);
        assert!(views.of(&full).is_none());
    }
}
