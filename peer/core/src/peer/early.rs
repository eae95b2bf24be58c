//! Items that arrive before the record of their sender. They wait for it, so a member's `join` comes first. In a room with
//! passes, plain messages wait too, because the record says who their user is.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::User;

use super::interface::{Origin, Output};
use crate::direct::MAX_MESSAGE;
use crate::time::Mono;

/// Time for a record to arrive. It never does from an author in the history, or across peers without a member list.
const PATIENCE: Duration = Duration::from_secs(3);

/// The same for a member that has left. Most likely these are its last words, but it may be back.
const GONE_PATIENCE: Duration = Duration::from_millis(500);

/// Messages that wait, with [`MAX_MESSAGE`] bytes in all. Further ones are delivered at once.
const MESSAGES: usize = 1024;

/// The time and the number of messages in a room with passes. They are larger because what exceeds them is dropped there, and in a
/// crowd a record takes seconds.
const STRICT: (Duration, usize) = (Duration::from_secs(30), 4096);

/// Senders for which the wait was in vain. The oldest is forgotten.
const STRANGERS: usize = 256;

#[derive(Debug)]
pub(super) struct Held {
    pub(super) origin: Origin,
    pub(super) items: Vec<u8>,
    /// A plain message, in place of items.
    pub(super) plain: Option<Output>,
    size: usize,
    until: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Early {
    /// The room has passes.
    pub(super) is_strict: bool,
    held: Vec<Held>,
    /// Their items no longer wait.
    strangers: Vec<PeerId>,
}

impl Early {
    /// Returns whether it has taken them.
    pub(super) fn hold(&mut self, now: Mono, origin: Origin, items: &[u8], is_gone: bool) -> bool {
        let held = self.add(now, origin, items.len(), is_gone);
        held.map(|it| it.items = items.to_vec()).is_some()
    }

    pub(super) fn hold_plain(
        &mut self,
        now: Mono,
        origin: Origin,
        message: Output,
        size: usize,
    ) -> bool {
        let held = self.add(now, origin, size, false);
        held.map(|it| it.plain = Some(message)).is_some()
    }

    fn add(&mut self, now: Mono, origin: Origin, size: usize, is_gone: bool) -> Option<&mut Held> {
        let (patience, most) = if self.is_strict {
            STRICT
        } else {
            (PATIENCE, MESSAGES)
        };
        let bytes: usize = self.held.iter().map(|it| it.size).sum();
        if self.held.len() >= most
            || bytes.saturating_add(size) > MAX_MESSAGE
            || (!self.is_strict && self.strangers.contains(&origin.from))
        {
            return None;
        }
        self.held.push(Held {
            origin,
            items: Vec::new(),
            plain: None,
            size,
            until: now + if is_gone { GONE_PATIENCE } else { patience },
        });
        self.held.last_mut()
    }

    /// The oldest items of this sender, and of this user if one is given.
    pub(super) fn take(&mut self, from: PeerId, user: Option<&User>) -> Option<Held> {
        let is_meant = |it: Origin| it.from == from && user.is_none_or(|user| it.user.fits(user));
        let at = self.held.iter().position(|it| is_meant(it.origin))?;
        Some(self.held.remove(at))
    }

    pub(super) fn on_listed(&mut self, address: PeerId) {
        self.strangers.retain(|it| *it != address);
    }

    /// A sender whose items have waited long enough. The caller has to [take](Self::take) them.
    pub(super) fn overdue(&mut self, now: Mono) -> Option<PeerId> {
        let from = self.held.iter().find(|it| it.until <= now)?.origin.from;
        if self.strangers.len() == STRANGERS {
            self.strangers.remove(0);
        }
        self.strangers.push(from);
        Some(from)
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.held.iter().map(|it| it.until).min()
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::MessageId;
    use easypeers_proto::crypto::pass::UserMark;

    use super::*;

    fn origin(from: u8) -> Origin {
        Origin {
            id: MessageId::new([0; 20]),
            from: PeerId::new([from; 20]),
            user: UserMark::default(),
            is_direct: false,
            is_late: false,
        }
    }

    #[test]
    fn items_wait_in_order_and_only_once_for_a_sender_that_is_never_listed() {
        let (mut early, from) = (Early::default(), origin(1).from);
        for (sender, item) in [(1, 1), (2, 2), (1, 3)] {
            assert!(early.hold(
                Mono::from_millis(item.into()),
                origin(sender),
                &[item],
                false
            ));
        }
        assert!(!early.hold(Mono::ZERO, origin(3), &vec![0; MAX_MESSAGE], false));
        assert_eq!(early.overdue(PATIENCE), None);
        assert_eq!(early.overdue(early.deadline().unwrap()), Some(from));
        let taken = std::iter::from_fn(|| early.take(from, None));
        assert_eq!(taken.map(|it| it.items).collect::<Vec<_>>(), [[1], [3]]);
        assert!(!early.hold(PATIENCE, origin(1), &[4], false));
        early.on_listed(from);
        assert!(early.hold(PATIENCE, origin(1), &[5], false));
    }
}
