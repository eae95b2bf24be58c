//! Holds back messages that arrive before their sender is on the member list, so that the
//! application sees the member's `join` event first.
//!
//! A member gets on the list through its signed *record*. Normally only *items*, the typed parts of
//! messages that channels and requests use, are held. In a room with passes, *plain* messages of
//! text or bytes are held too, because the record proves which user sent them.
//!
//! If the record does not arrive in time, the message is delivered without a `join`. In a room with
//! passes, it is dropped instead.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::User;

use super::interface::{Origin, Output};
use crate::direct::MAX_MESSAGE;
use crate::time::Mono;

/// How long a message waits for its sender's record. The record never arrives if the message is
/// replayed history from a former member, or was forwarded by peers that keep no member list.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);

/// The shorter wait for a sender that has left. The message was probably sent before it left, but
/// it may have rejoined.
const DEPARTED_RECORD_TIMEOUT: Duration = Duration::from_millis(500);

/// How many messages may be held. They are also limited to [`MAX_MESSAGE`] bytes in total. Further
/// messages are delivered at once.
const MAX_HELD_MESSAGES: usize = 1024;

/// A room with passes has higher limits, because it drops the messages that exceed them. In a large
/// room, a record takes seconds to arrive.
const RECORD_TIMEOUT_WITH_PASSES: Duration = Duration::from_secs(30);
const MAX_HELD_MESSAGES_WITH_PASSES: usize = 4096;

/// How long a *missed* broadcast, which was sent while we were away, waits in a room with passes
/// once we have the member list. A former member's record comes ahead of its messages, unless its
/// pass has become invalid.
const MISSED_RECORD_TIMEOUT: Duration = Duration::from_secs(3);

/// How many senders whose wait has timed out are remembered. Beyond this number, the earliest is
/// forgotten.
const MAX_TIMED_OUT_SENDERS: usize = 256;

#[derive(Debug)]
pub(super) struct Held {
    pub(super) origin: Origin,
    pub(super) items: Vec<u8>,
    /// A plain message, in place of items.
    pub(super) plain: Option<Output>,
    /// The application gets `lagged` if the message is dropped.
    pub(super) is_missed: bool,
    size: usize,
    until: Mono,
}

#[derive(Debug, Default)]
pub(super) struct EarlyMessages {
    /// Whether the room requires passes.
    pub(super) has_passes: bool,
    held: Vec<Held>,
    /// Senders whose record did not arrive in time. Without passes, their later items are not held.
    timed_out_senders: Vec<PeerId>,
}

impl EarlyMessages {
    /// Holds these items, or returns `false` if they may not wait. `is_gone` says that the sender
    /// has left.
    pub(super) fn hold(&mut self, now: Mono, origin: Origin, items: &[u8], is_gone: bool) -> bool {
        let held = self.add(now, origin, items.len(), is_gone);
        held.map(|held| held.items = items.to_vec()).is_some()
    }

    /// Holds a plain message of `size` bytes, or returns `false` if a limit is reached.
    pub(super) fn hold_plain(
        &mut self,
        now: Mono,
        origin: Origin,
        message: Output,
        size: usize,
    ) -> bool {
        let held = self.add(now, origin, size, false);
        held.map(|held| held.plain = Some(message)).is_some()
    }

    /// Adds an empty entry for the caller to fill, or returns `None` if the message may not wait.
    fn add(&mut self, now: Mono, origin: Origin, size: usize, is_gone: bool) -> Option<&mut Held> {
        let (timeout, max_messages) = if self.has_passes {
            (RECORD_TIMEOUT_WITH_PASSES, MAX_HELD_MESSAGES_WITH_PASSES)
        } else {
            (RECORD_TIMEOUT, MAX_HELD_MESSAGES)
        };
        let bytes: usize = self.held.iter().map(|held| held.size).sum();
        if self.held.len() >= max_messages
            || bytes.saturating_add(size) > MAX_MESSAGE
            || (!self.has_passes && self.timed_out_senders.contains(&origin.from))
        {
            return None;
        }
        self.held.push(Held {
            origin,
            items: Vec::new(),
            plain: None,
            is_missed: false,
            size,
            until: now
                + if is_gone {
                    DEPARTED_RECORD_TIMEOUT
                } else {
                    timeout
                },
        });
        self.held.last_mut()
    }

    /// Marks the message that has just been held as missed. Returns `false` if it was not held.
    pub(super) fn mark_missed(&mut self, now: Mono, origin: Origin) -> bool {
        let last = self
            .held
            .last_mut()
            .filter(|held| held.origin.id == origin.id);
        last.map(|held| (held.is_missed, held.until) = (true, now + MISSED_RECORD_TIMEOUT))
            .is_some()
    }

    /// Restarts the wait of the missed messages, because the member list is still on its way.
    pub(super) fn prolong_missed(&mut self, now: Mono) {
        for held in self.held.iter_mut().filter(|held| held.is_missed) {
            held.until = now + MISSED_RECORD_TIMEOUT;
        }
    }

    /// Removes and returns the oldest held message of this sender, and of this user if one is
    /// given.
    pub(super) fn take(&mut self, from: PeerId, user: Option<&User>) -> Option<Held> {
        let is_meant = |origin: Origin| {
            origin.from == from && user.is_none_or(|user| origin.user == Some(user.mark()))
        };
        let at = self.held.iter().position(|held| is_meant(held.origin))?;
        Some(self.held.remove(at))
    }

    /// Removes and returns the held messages that `is_ready` selects, oldest first.
    pub(super) fn take_all(&mut self, is_ready: impl Fn(Origin) -> bool) -> Vec<Held> {
        self.held
            .extract_if(.., |held| is_ready(held.origin))
            .collect()
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(Origin) -> bool) {
        self.held.retain(|held| is_kept(held.origin));
    }

    /// Notes that this sender's record has arrived, so that an earlier timeout no longer counts.
    pub(super) fn on_listed(&mut self, address: PeerId) {
        self.timed_out_senders.retain(|sender| *sender != address);
    }

    /// Returns a sender whose wait has timed out. The caller must [take](Self::take) its messages.
    pub(super) fn overdue(&mut self, now: Mono) -> Option<PeerId> {
        let from = self.held.iter().find(|held| held.until <= now)?.origin.from;
        if self.timed_out_senders.len() == MAX_TIMED_OUT_SENDERS {
            self.timed_out_senders.remove(0);
        }
        self.timed_out_senders.push(from);
        Some(from)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.held.iter().map(|held| held.until).min()
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::MessageId;

    use super::*;

    fn origin(from: u8) -> Origin {
        Origin {
            id: MessageId::new([0; 20]),
            from: PeerId::new([from; 20]),
            epoch: 0,
            is_by_viewer: false,
            user: None,
            is_direct: false,
            is_late: false,
        }
    }

    #[test]
    fn items_wait_in_order_and_only_once_for_a_sender_that_is_never_listed() {
        let (mut early, from) = (EarlyMessages::default(), origin(1).from);
        for (sender, item) in [(1, 1), (2, 2), (1, 3)] {
            assert!(early.hold(
                Mono::from_millis(item.into()),
                origin(sender),
                &[item],
                false
            ));
        }
        assert!(!early.hold(Mono::ZERO, origin(3), &vec![0; MAX_MESSAGE], false));
        assert_eq!(early.overdue(RECORD_TIMEOUT), None);
        assert_eq!(early.overdue(early.deadline().unwrap()), Some(from));
        let taken = std::iter::from_fn(|| early.take(from, None));
        assert_eq!(taken.map(|held| held.items).collect::<Vec<_>>(), [[1], [3]]);
        assert!(!early.hold(RECORD_TIMEOUT, origin(1), &[4], false));
        early.on_listed(from);
        assert!(early.hold(RECORD_TIMEOUT, origin(1), &[5], false));
    }
}
