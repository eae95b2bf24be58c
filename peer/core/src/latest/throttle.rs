//! Slows the broadcasts of each key down as the room gets busy, so that an application may send at
//! every pointer event.
//!
//! After a key has sent a value, it *rests*. Only the newest value of that time is kept, and is
//! sent when the rest ends. Each member counts the room's moving keys by itself, so together they
//! keep to one budget without having to agree on anything.

use std::time::Duration;

use super::{Around, Call, Value};
use crate::message::BULK_THRESHOLD_BYTES;
use crate::time::Mono;

/// The values per second that all keys of a room share: if members have to forward them, and if
/// every member gets them in datagrams, which cost half as much.
const FORWARDED_BUDGET: u32 = 300;
const DATAGRAM_BUDGET: u32 = 600;

/// The budget for forwarded values while this peer is short of CPU time. More values would only
/// queue up, and all of them would arrive later.
const SATURATED_BUDGET: u32 = 75;

/// A shorter rest would only add jitter to a value in every frame of a screen.
const MIN_REST: Duration = Duration::from_millis(17);

/// The longest rest. A key with a longer one would no longer count as moving.
const MAX_REST: Duration = Duration::from_secs(1);

/// The most keys that rest. The others are slowed only by the rate limit.
const MAX_RESTING_KEYS: usize = 256;

/// How long a key rests after a value of this many bytes.
pub(super) fn rest(around: Around<'_>, bytes: usize) -> Duration {
    // A value that is queued on a link cannot be replaced any more.
    if around.is_backed_up && bytes > BULK_THRESHOLD_BYTES {
        return MAX_REST;
    }
    let budget = match around {
        Around { far: 0, .. } => DATAGRAM_BUDGET,
        _ if around.is_saturated => SATURATED_BUDGET,
        _ => FORWARDED_BUDGET,
    };
    let keys = around.moving_keys.saturating_add(1);
    (Duration::from_secs(1) * keys as u32 / budget).min(MAX_REST)
}

/// A numbered value with the id of its key, and the calls that wait for it.
#[derive(Debug)]
pub(super) struct Offer<C> {
    pub(super) id: u64,
    pub(super) value: Value,
    pub(super) calls: Vec<Call<C>>,
}

#[derive(Debug)]
struct Resting<C> {
    id: u64,
    until: Mono,
    newest: Option<Offer<C>>,
}

#[derive(Debug)]
pub(super) struct Throttle<C>(Vec<Resting<C>>);

impl<C> Throttle<C> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Returns the value if it may be sent now, and lets its key rest. Otherwise it is kept.
    pub(super) fn pass(
        &mut self,
        now: Mono,
        mut new: Offer<C>,
        rest: Duration,
    ) -> Option<Offer<C>> {
        self.0.retain(|key| now < key.until || key.newest.is_some());
        if let Some(key) = self.0.iter_mut().find(|key| key.id == new.id) {
            if let Some(mut old) = key.newest.take() {
                old.calls.append(&mut new.calls);
                new.calls = old.calls;
            }
            key.newest = Some(new);
            return None;
        }
        if rest >= MIN_REST && self.0.len() < MAX_RESTING_KEYS {
            self.0.push(Resting {
                id: new.id,
                until: now + rest,
                newest: None,
            });
        }
        Some(new)
    }

    /// Takes a kept value whose key's rest ends by this time.
    pub(super) fn take(&mut self, until: Mono) -> Option<Offer<C>> {
        let is_due = |key: &Resting<C>| key.until <= until && key.newest.is_some();
        let at = self.0.iter().position(is_due)?;
        self.0.remove(at).newest
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let waiting = self.0.iter().filter(|key| key.newest.is_some());
        waiting.map(|key| key.until).min()
    }
}
