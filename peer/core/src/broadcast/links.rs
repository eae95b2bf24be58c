//! Adapts the paths, the fetches and the waits when links come and go, and after a pause of this
//! peer.

use std::time::Duration;

use super::{Broadcast, send, send_all};
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};

/// After we get a link while we have no other, our further links take about this long.
pub(super) const RELINK_TIME: Duration = Duration::from_secs(3);

/// If we still lack links after that, we wait this much longer for them before we give a message
/// up.
const LATE_LINK_TIME: Duration = Duration::from_secs(7);

/// After a pause of this peer, reading what has arrived on its links takes about this long.
const WAKING_TIME: Duration = Duration::from_millis(250);

impl Broadcast {
    /// Tells the neighbours if our place in the tree has changed. Messages on the old paths may get
    /// lost then, as they may if a neighbour `has_lost` its path.
    pub(super) fn advance_tree(&mut self, now: Mono, neighbors: &Neighbors, has_lost: bool) {
        let news = self.tree.advance(now, neighbors);
        let news = news.filter(|(links, _)| !links.is_empty());
        (self.out).extend(news.map(|(links, place)| send_all(links, place)));
        if has_lost || self.tree.is_unsettled(now) {
            self.expect_losses(now);
        }
    }

    pub(super) fn add_link(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId) {
        let now = clocks.mono;
        let Some(place) = self.tree.add_link(now, neighbors, link) else {
            return;
        };
        self.out.push(send(link, place));
        if self.outlets.is_empty() {
            self.first_link.get_or_insert(now);
            self.relinks_until = now + RELINK_TIME;
            self.inbox.merge_until(now + WAKING_TIME);
            self.handover.on_relink(now);
        }
        if let Some(peer) = neighbors.up_peer(link) {
            self.large.on_link(now, link, peer, &mut self.out);
        }
        self.add_outlet(clocks, neighbors, link);
        self.review_all(clocks, neighbors);
    }

    pub(super) fn forget_link(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId) {
        let now = clocks.mono;
        self.authors.strangers.forget_link(link);
        self.large.forget_link(now, link);
        self.unanswered.retain(|other| *other != link);
        if self.outlets.remove(&link).is_none() {
            return;
        }
        if self.outlets.is_empty() {
            self.handover.on_relink(now);
            // The links may have ended in the middle of what had piled up during our pause.
            if self.listed > 1 {
                self.inbox.merge_until(self.woke_until);
            }
        }
        self.remember_promises(now, link);
        self.logs.by_id.retain(|id, log| {
            if (log.remotes.remove(&link)).is_some_and(|remote| remote.pushed > 0) {
                log.queued_until = Mono::ZERO;
            }
            if log.fetch.take_if(|fetch| fetch.link == link).is_some() {
                self.inbox.set_awaited(*id, None);
            }
            if log.named_by == Some(link) {
                log.named_by = log.remotes.keys().next().copied();
                return log.named_by.is_some() || log.excused > 0;
            }
            true
        });
        self.count_hearsay();
        self.leave_paths(now, link);
        for id in Vec::from_iter(self.logs.by_id.keys().copied()) {
            self.backfill(now, neighbors, id);
        }
        self.review_all(clocks, neighbors);
    }

    /// Reviews the logs that lack a message, after our links have changed.
    fn review_all(&mut self, clocks: Now, neighbors: &Neighbors) {
        let lacking = self
            .logs
            .by_id
            .iter()
            .filter(|(_, log)| log.stuck_since.is_some());
        for id in lacking.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.review(clocks, neighbors, id);
        }
    }

    pub(crate) fn is_relinking(&self, now: Mono) -> bool {
        now < self.relinks_until
    }

    /// Whether we have just returned, and may yet link to a member that has what our first
    /// neighbours lack.
    pub(super) fn expects_links(&self, now: Mono, neighbors: &Neighbors) -> bool {
        let most = neighbors.max_peers().min(self.listed);
        now < self.relinks_until + LATE_LINK_TIME
            && (1..most.saturating_sub(1)).contains(&self.outlets.len())
    }

    /// Starts every wait for a message again, because nothing could arrive while we were paused.
    pub(super) fn on_wake(&mut self, now: Mono, neighbors: &Neighbors) {
        // A link that has filled its window brings the neighbour's positions a round trip later.
        let until = now + WAKING_TIME + neighbors.median_round_trip();
        self.inbox.merge(now, until, None);
        self.woke_until = now + RELINK_TIME;
        self.large.on_wake(now);
        for log in self.logs.by_id.values_mut() {
            log.stuck_since = log.stuck_since.and(Some(now));
        }
    }
}
