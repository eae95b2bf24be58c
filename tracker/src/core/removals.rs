//! The table of removed users. It says which user tokens are void, and which removals a client has
//! yet to be sent.
//!
//! A *removal* is a signed statement from an application's backend that voids a user's earlier
//! tokens, for one room or for every room. The table has one entry for each user and room, and the
//! latest removal wins. An entry is dropped only when no token that it voids could still be valid.
//! Times are milliseconds since 1970.
//!
//! The table is in memory, so it can miss removals: those from before a restart, those that Redis
//! has lost, and those made while this node cannot reach its cluster. It therefore also says which
//! tokens are too old to be trusted.

use std::collections::{BTreeMap, HashMap};

use easypeers_proto::InfoHash;

use crate::settings::token::MAX_CLOCK_SKEW_MS;
use crate::settings::token::accounts::{MAX_LIFETIME_MS, Removal, User};

/// How long a removal is kept. Tokens are accepted for [`MAX_CLOCK_SKEW_MS`] after they expire, and
/// the rest is a margin.
pub(crate) const REMOVAL_RETENTION_MS: u64 = MAX_LIFETIME_MS + 2 * MAX_CLOCK_SKEW_MS;

/// The most removals in one scope, which is either one room or "every room". A peer has to store
/// the removals of both scopes.
const MAX_REMOVALS_PER_SCOPE: usize = 4_000;

/// Removals in the whole table.
const MAX_REMOVALS: usize = 100_000;

/// While this node is cut off from its cluster, and so may miss removals, it accepts only tokens up
/// to this age. The backend has only just vouched for the user of such a token.
const MAX_TOKEN_AGE_WHEN_CUT_OFF_MS: u64 = 60_000;

/// Whether a removal could be added to the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    New,
    /// The table has this removal, or a later one of the same user and room.
    Known,
    Full,
}

/// The removals that this node knows, by room and user.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// The key `None` stands for every room.
    scopes: HashMap<Option<InfoHash>, Scope>,
    count: usize,
    /// Entries are numbered from 1 in the order of their arrival.
    last_number: u64,
    /// Removals from before this time may have been lost.
    lost_ms: u64,
    /// Since when this node has been unable to read the removals of its cluster. It is `None` while
    /// it can, and without a cluster.
    pub(crate) cut_off_ms: Option<u64>,
}

/// The removals for one room, or those for every room.
#[derive(Debug, Default)]
struct Scope {
    /// The number of each user's entry.
    numbers: HashMap<String, u64>,
    entries: BTreeMap<u64, Removal>,
}

impl Table {
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The user's removal in one scope, if it was issued at or after `since_ms`.
    fn find(&self, room: Option<InfoHash>, user: &str, since_ms: u64) -> Option<&Removal> {
        let scope = self.scopes.get(&room)?;
        let removal = scope.entries.get(scope.numbers.get(user)?)?;
        (removal.issued_ms >= since_ms).then_some(removal)
    }

    /// The removal that voids this user's token.
    pub(crate) fn voiding(&self, user: &User) -> Option<&Removal> {
        let find = |room| self.find(room, &user.id, user.issued_ms);
        find(Some(user.room)).or_else(|| find(None))
    }

    /// Whether the token could have been voided by a removal that is not in the table.
    pub(crate) fn doubts(&self, user: &User, now_ms: u64) -> bool {
        let fresh_ms = now_ms.saturating_sub(MAX_TOKEN_AGE_WHEN_CUT_OFF_MS);
        let cut_off_ms = self.cut_off_ms.map_or(0, |since| since.max(fresh_ms));
        user.issued_ms < self.lost_ms.max(cut_off_ms)
    }

    /// Notes that removals from before this time may have been lost.
    pub(crate) fn on_loss(&mut self, at_ms: u64) {
        self.lost_ms = self.lost_ms.max(at_ms);
    }

    pub(crate) fn fit(&self, removal: &Removal) -> Fit {
        let scope = self.scopes.get(&removal.room);
        let is_full = scope.is_some_and(|scope| scope.entries.len() >= MAX_REMOVALS_PER_SCOPE);
        match self.find(removal.room, &removal.user, 0) {
            Some(kept) if kept.issued_ms >= removal.issued_ms => Fit::Known,
            None if is_full || self.count >= MAX_REMOVALS => Fit::Full,
            _ => Fit::New,
        }
    }

    /// Stores a removal that has been accepted, and returns whether it is new.
    ///
    /// The size limits are not applied here, because several nodes may each have accepted the last
    /// removal that fits. Only when the table has twice `MAX_REMOVALS` entries is a removal
    /// dropped, and recorded as a loss.
    pub(crate) fn insert(&mut self, removal: Removal, now_ms: u64) -> bool {
        if has_expired(&removal, now_ms) || self.fit(&removal) == Fit::Known {
            return false;
        }
        if self.count >= 2 * MAX_REMOVALS {
            self.on_loss(now_ms);
            return false;
        }
        self.last_number += 1;
        let scope = self.scopes.entry(removal.room).or_default();
        match scope.numbers.insert(removal.user.clone(), self.last_number) {
            Some(earlier) => drop(scope.entries.remove(&earlier)),
            None => self.count += 1,
        }
        scope.entries.insert(self.last_number, removal);
        true
    }

    /// The next removal after entry `number` that applies to `room`, with its own number.
    pub(crate) fn after(&self, number: u64, room: InfoHash) -> Option<(u64, &Removal)> {
        let first = |room| self.scopes.get(&room)?.entries.range(number + 1..).next();
        let both = [Some(room), None].into_iter().filter_map(first);
        let (number, removal) = both.min_by_key(|(number, _)| **number)?;
        Some((*number, removal))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Removal> {
        self.scopes
            .values()
            .flat_map(|swarm| swarm.entries.values())
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        // A clock that was far ahead at the start must not lock users out once it is corrected.
        self.lost_ms = self.lost_ms.min(now_ms + MAX_CLOCK_SKEW_MS);
        self.scopes.retain(|_, scope| {
            scope.entries.retain(|_, removal| {
                if !has_expired(removal, now_ms) {
                    return true;
                }
                scope.numbers.remove(&removal.user);
                self.count -= 1;
                // If the clock is set back, the tokens that this removal voided must not become
                // valid again.
                self.lost_ms = self.lost_ms.max(removal.issued_ms + 1);
                false
            });
            !scope.entries.is_empty()
        });
    }
}

fn has_expired(removal: &Removal, now_ms: u64) -> bool {
    now_ms.saturating_sub(removal.issued_ms) > REMOVAL_RETENTION_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: InfoHash = InfoHash::new([0; 20]);

    fn removal(user: usize, room: InfoHash, issued_ms: u64) -> Removal {
        Removal {
            user: user.to_string(),
            room: Some(room),
            issued_ms,
            text: String::new(),
        }
    }

    fn user(issued_ms: u64) -> User {
        User {
            id: "7".to_owned(),
            room: ROOM,
            issued_ms,
            can_write: true,
        }
    }

    #[test]
    fn a_removal_outlasts_the_tokens_that_it_voids() {
        let mut table = Table::default();
        assert!(table.insert(removal(7, ROOM, 5), 5) && table.insert(removal(7, ROOM, 9), 9));
        table.expire(9 + REMOVAL_RETENTION_MS);
        assert!(table.voiding(&user(9)).is_some());
        table.expire(10 + REMOVAL_RETENTION_MS);
        assert_eq!((table.count(), table.scopes.len()), (0, 0));
        assert!(!table.insert(removal(7, ROOM, 9), 10 + REMOVAL_RETENTION_MS));
        assert!(table.doubts(&user(9), 20), "the clock was set back");
        assert!(!table.doubts(&user(10), 20));
    }

    #[test]
    fn a_node_that_is_cut_off_trusts_only_fresh_tokens() {
        let table = Table {
            cut_off_ms: Some(100),
            ..Table::default()
        };
        assert!(table.doubts(&user(99), 100));
        assert!(!table.doubts(&user(100), 100 + MAX_TOKEN_AGE_WHEN_CUT_OFF_MS));
        assert!(table.doubts(&user(100), 101 + MAX_TOKEN_AGE_WHEN_CUT_OFF_MS));
    }

    #[test]
    fn users_are_admitted_again_after_a_clock_that_was_ahead_is_corrected() {
        let mut table = Table::default();
        table.on_loss(86_400_000);
        table.expire(0);
        assert!(
            table.doubts(&user(0), 0) && !table.doubts(&user(MAX_CLOCK_SKEW_MS), MAX_CLOCK_SKEW_MS)
        );
    }

    #[test]
    fn the_whole_table_is_bounded() {
        let mut table = Table::default();
        for number in 0..=2 * MAX_REMOVALS {
            let removal = removal(number, InfoHash::new([number as u8; 20]), 5);
            assert_eq!(table.fit(&removal) == Fit::New, number < MAX_REMOVALS);
            assert_eq!(table.insert(removal, 6), number < 2 * MAX_REMOVALS);
        }
        assert!(table.doubts(&user(5), 6));
    }
}
