//! A broadcast's *place*: its position in the order of its author's broadcasts.
//!
//! A broadcast is either *ordered*, so that receivers deliver it after its predecessor, or
//! *latest*, so that it replaces earlier broadcasts with the same key (such as "cursor"). A `Lane`
//! is a group of broadcasts with an order of its own.

use sha2::{Digest, Sha256};

/// A group of one author's messages that are ordered relative to each other: the plain messages, or
/// the [items](crate::wire::item) of the stream with this number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lane(pub u32);

impl Lane {
    /// Plain messages.
    pub const PLAIN: Self = Self(0);
}

/// How a broadcast relates to the others of its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// The broadcast is delivered after an earlier one.
    Ordered {
        /// How much lower the predecessor's sequence number is. 0 if there is no predecessor.
        distance: u64,
        /// How many milliseconds earlier the predecessor was sent.
        age_ms: u64,
    },
    /// The broadcast replaces earlier broadcasts whose key has this hash.
    Latest(u32),
}

/// Chooses the places of one author's broadcasts.
#[derive(Debug, Default)]
pub struct Places {
    /// The sequence and the time of the last ordered broadcast of each lane, sorted by lane. A
    /// `BTreeMap` would add to a browser's download.
    last: Vec<(Lane, (u64, u64))>,
}

impl Places {
    /// Returns the place of the broadcast with this sequence number and time. `latest` is the
    /// broadcast's key, if only the newest broadcast for that key counts.
    pub fn next(&mut self, lane: Lane, sequence: u64, time_ms: u64, latest: Option<&str>) -> Place {
        if let Some(key) = latest {
            let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(key).into();
            return Place::Latest(u32::from_be_bytes([a, b, c, d]));
        }
        let this = (sequence, time_ms);
        let (last, last_ms) = match self.last.binary_search_by_key(&lane, |entry| entry.0) {
            Ok(at) => std::mem::replace(&mut self.last[at].1, this),
            Err(at) => {
                self.last.insert(at, (lane, this));
                this
            }
        };
        Place::Ordered {
            distance: sequence.saturating_sub(last),
            age_ms: time_ms.saturating_sub(last_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broadcast_follows_the_last_ordered_one_of_its_lane() {
        let mut places = Places::default();
        let ordered = |distance, age_ms| Place::Ordered { distance, age_ms };
        assert_eq!(places.next(Lane::PLAIN, 2, 1000, None), ordered(0, 0));
        assert_eq!(
            places.next(Lane::PLAIN, 3, 1100, Some("abc")),
            Place::Latest(0xba78_16bf)
        );
        assert_eq!(places.next(Lane(3), 4, 2000, None), ordered(0, 0));
        assert_eq!(places.next(Lane::PLAIN, 5, 3567, None), ordered(3, 2567));
    }
}
