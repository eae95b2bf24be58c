//! Notices that much of a room has left at once.
//!
//! A member's goodbye is lost if all its neighbours leave at the same moment. A roll call would find it only after up to 35 s. So
//! after an exodus, the members that stay report all whom they have not heard of since, and the living ones refute that. This costs
//! at most two new records for each goodbye. Visitors that keep coming and going are no exodus.

use std::time::Duration;

use crate::time::Mono;

/// Goodbyes within this time count together. It also lets the members that stay find new links before they are reported.
const GOODBYE_WINDOW: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Exodus {
    goodbyes: u32,
    /// Members that have joined since the first goodbye.
    joins: u32,
    first: Mono,
    last: Mono,
}

impl Exodus {
    pub(super) const fn on_goodbye(&mut self, now: Mono) {
        if self.goodbyes == 0 {
            (self.first, self.joins) = (now, 0);
        }
        (self.goodbyes, self.last) = (self.goodbyes.saturating_add(1), now);
    }

    pub(super) const fn on_join(&mut self) {
        self.joins = self.joins.saturating_add(1);
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        (self.goodbyes > 0).then(|| self.first + GOODBYE_WINDOW)
    }

    /// If an exodus has just ended, returns the time of its last goodbye. `listed` members remain.
    pub(super) fn finish(&mut self, now: Mono, listed: u32) -> Option<Mono> {
        self.deadline().filter(|end| now >= *end)?;
        let goodbyes = std::mem::take(&mut self.goodbyes);
        let is_shrinking = goodbyes >= 2 && goodbyes / 2 > self.joins;
        (is_shrinking && goodbyes.saturating_mul(2) >= listed).then_some(self.last)
    }
}
