//! Tracks the links that carry broadcasts in addition to the [tree](super), as requested with
//! GRAFT and PRUNE frames.
//!
//! A link outside the tree normally carries only the ids of broadcasts, and a member *pulls*
//! (requests) a message that the tree fails to bring. GRAFT makes such a link carry whole
//! broadcasts, in both directions, until PRUNE undoes that. A member grafts the link along which it
//! had to pull, which routes around a member that drops or delays messages. It prunes that link
//! after a while, to see whether the tree works again.

use std::time::Duration;

use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::time::Mono;

/// Two pulls lead to a graft if the time between them is in this range. Closer pulls stem from a
/// single loss.
const GRAFTING_PULL_GAP: std::ops::Range<Duration> =
    Duration::from_millis(200)..Duration::from_secs(10);

/// The shortest and the longest duration of a first graft. If another graft is needed soon after
/// one has ended, it lasts four times as long, up to `MAX_GRAFT_TIME`.
const MIN_GRAFT_TIME: Duration = Duration::from_secs(4);
const MAX_FIRST_GRAFT_TIME: Duration = Duration::from_secs(64);
const MAX_GRAFT_TIME: Duration = Duration::from_secs(256);

#[derive(Debug, Default)]
pub(crate) struct Grafts {
    /// The grafted links, each with the time at which we prune it. That time is `Mono::MAX` if the
    /// neighbour has grafted the link, so such a graft never expires.
    links: Map<LinkId, Mono>,
    /// When we last had to pull a message, unless that has led to a graft.
    pulled: Option<Mono>,
    /// When our last graft ends, and how long it lasts.
    last: Option<(Mono, Duration)>,
}

impl Grafts {
    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "grafts");
    }

    pub(crate) fn has(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    /// Grafts a link without a time limit, unless it is grafted already.
    pub(crate) fn on_graft(&mut self, link: LinkId) {
        self.links.get_or_insert_with(link, || Mono::MAX);
    }

    pub(crate) fn on_prune(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Records that a message had to be pulled. Returns whether the link along which it came should
    /// be grafted.
    pub(crate) fn on_pulled(&mut self, now: Mono) -> bool {
        let since = self.pulled.map(|at| now.saturating_sub(at));
        if since.is_none_or(|since| since >= GRAFTING_PULL_GAP.end) {
            self.pulled = Some(now);
        }
        let is_again = since.is_some_and(|since| GRAFTING_PULL_GAP.contains(&since));
        self.pulled.take_if(|_| is_again).is_some()
    }

    /// Records that we graft a link. `wanted` is the
    /// preferred duration.
    pub(crate) fn graft(&mut self, now: Mono, link: LinkId, wanted: Duration) {
        let time = match self.last {
            Some((end, time)) if now < end => time,
            Some((end, time)) if now < end + MIN_GRAFT_TIME => (time * 4).min(MAX_GRAFT_TIME),
            _ => Duration::ZERO,
        };
        let time = time.max(wanted.clamp(MIN_GRAFT_TIME, MAX_FIRST_GRAFT_TIME));
        self.last = Some((now + time, time));
        self.links.insert(link, now + time);
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let ends = self.links.values().copied();
        ends.min().filter(|end| *end < Mono::MAX)
    }

    /// A link whose graft has expired, and that we must prune.
    pub(crate) fn next_ended(&self, now: Mono) -> Option<LinkId> {
        let mut links = self.links.iter();
        links.find(|(_, end)| **end <= now).map(|(link, _)| *link)
    }
}
