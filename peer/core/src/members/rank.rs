//! Who has been there longest. A member that is in says in the incarnation of its record since when, so older releases pass
//! that on, and every list with the same records has the same host.
//!
//! | bits | |
//! | --- | --- |
//! | 44 | since when: milliseconds since 1970, but later than every member that it found |
//! | 16 | counts its records |
//! | 4 | 0. An older release that takes over the identity counts in these |

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;

const ENTRY_TIME_SHIFT: u32 = 20;
const UNRANKED_MASK: u64 = 15;

/// The year 2004. It is far above the incarnations of members that are not in.
const MIN_ENTRY_TIME_MS: u64 = 1 << 40;

/// The year 2248. Above it there is room for the members that follow one with such a clock.
const MAX_WALL_CLOCK_MS: u64 = 1 << 43;
const MAX_ENTRY_TIME_MS: u64 = (1 << 44) - 2;

/// A member's place in the order of arrival. The lowest is the host.
pub(crate) type Rank = (u64, PeerId);

/// `None` for a member that is not in yet, or of an older release.
pub(crate) fn of(record: &Record) -> Option<Rank> {
    of_incarnation(record.address(), record.incarnation())
}

pub(super) fn of_incarnation(address: PeerId, incarnation: u64) -> Option<Rank> {
    is_ranked(incarnation).then_some((incarnation >> ENTRY_TIME_SHIFT, address))
}

const fn is_ranked(incarnation: u64) -> bool {
    incarnation >> ENTRY_TIME_SHIFT >= MIN_ENTRY_TIME_MS && incarnation & UNRANKED_MASK == 0
}

/// An incarnation that ranks after the `highest` that is known.
pub(super) fn after(highest: u64, wall_ms: u64) -> u64 {
    let next = (highest >> ENTRY_TIME_SHIFT).saturating_add(1);
    wall_ms
        .clamp(MIN_ENTRY_TIME_MS, MAX_WALL_CLOCK_MS)
        .max(next)
        .min(MAX_ENTRY_TIME_MS)
        << ENTRY_TIME_SHIFT
}

/// The incarnation that follows `last`. It has a rank only if the member is in.
pub(super) const fn next(last: u64, is_in: bool) -> u64 {
    let next = (if is_in { last | UNRANKED_MASK } else { last }).saturating_add(1);
    if !is_in && is_ranked(next) {
        next | 1
    } else {
        next
    }
}
