//! Tracks our own broadcasts until they are safe with another member, so that flushing and closing
//! know how long to wait.
//!
//! A neighbour is a *witness* of a message once its position covers that message or, for a large
//! one, once it reports that it has all pieces. The message is safe, and stops *waiting*, when a
//! witness *vouches* for it. Every witness does so, unless it is *unreliable* (leaving, or not yet
//! linked to the rest of the room), or started too late to deliver the message to its application.
//! If that *voucher* says goodbye soon afterwards, the message waits again. `peer::departure` has
//! an example.
//!
//! A member that leaves also tracks the recent messages of authors that have left before it,
//! because it may have their only copy.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::place::{Lane, LogId};
use easypeers_proto::{MessageId, PeerId};

use super::KEPT_FOR;
use crate::message::Signed;
use crate::time::Mono;

/// The most messages that are tracked: 15 s at the default rate. Beyond that the oldest are
/// forgotten, because the confirmation of a later message implies that they have arrived too.
const MAX_TRACKED_MESSAGES: usize = 1024;

/// How long a neighbour must stay in the room after it has vouched for a message. By then it has
/// forwarded the message.
const MIN_VOUCHER_STAY: Duration = Duration::from_secs(5);

/// A new message for absent members counts as having waited at most this long. A flush then has
/// three seconds left, in which a member that is just returning can link to us.
const WAITED_FOR_ABSENT: Duration = Duration::from_secs(12);

/// The most witnesses that are remembered for each message. They are the latest ones.
const MAX_WITNESSES: usize = 16;

/// A neighbour that confirms a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Witness {
    pub(super) peer: PeerId,
    /// When the neighbour started, by our clock. It does not deliver earlier messages to its
    /// application.
    pub(super) started: Mono,
}

#[derive(Debug)]
struct Tracked {
    message: Arc<Signed>,
    /// How many messages were tracked before this one.
    serial: u64,
    /// The author has left, and we may have the only copy.
    is_orphan: bool,
    /// The message was sent without a link, for members that are away.
    is_for_absent: bool,
    published: Mono,
    /// When the message began to wait, or was vouched for.
    since: Mono,
    witnesses: Vec<PeerId>,
    /// Some member has had the message, even if it cannot vouch.
    is_received: bool,
    is_vouched: bool,
    /// We no longer keep the message, and all neighbours have skipped it.
    is_lost: bool,
}

impl Tracked {
    fn is_plain(&self) -> bool {
        self.message.lane == Lane::PLAIN
    }
}

/// Our broadcasts that are not known to be safe yet, or have only just become so, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    tracked: VecDeque<Tracked>,
    /// How many have ever been tracked.
    pub(crate) added: u64,
    /// How many of them are not vouched for.
    waiting: usize,
    /// Members that cannot vouch.
    unreliable: Vec<PeerId>,
    /// When a small message was last vouched for, and when a large one last made progress.
    confirmed: Mono,
    fetched: Mono,
    /// When we last lost our last link, or got our first.
    relinked: Mono,
}

impl Handover {
    /// Asserts that the list is within its limit.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        assert!(
            self.tracked.len() <= MAX_TRACKED_MESSAGES,
            "own broadcasts on their way"
        );
    }

    fn unvouched(&self) -> impl Iterator<Item = &Tracked> {
        // They are usually the last few, so the oldest of them is searched from the end.
        let newest_first = self.tracked.iter().enumerate().rev();
        let unvouched = newest_first.filter(|(_, tracked)| !tracked.is_vouched);
        let oldest = unvouched.take(self.waiting).last();
        let first = oldest.map_or(self.tracked.len(), |(at, _)| at);
        (self.tracked.range(first..)).filter(|tracked| !tracked.is_vouched)
    }

    /// When this message, or one before it, last made progress.
    fn last_progress(&self, tracked: &Tracked) -> Mono {
        if tracked.is_lost {
            return Mono::ZERO;
        }
        // The absent members may be gone for good, so their time runs from when we lost them.
        if tracked.is_for_absent && !tracked.is_received {
            let earliest = tracked.since.saturating_sub(WAITED_FOR_ABSENT);
            return self.relinked.max(self.fetched).max(earliest);
        }
        tracked.since.max(match tracked.message.is_manifest() {
            true => self.fetched,
            false if !tracked.is_received => self.confirmed,
            false => Mono::ZERO,
        })
    }

    /// The messages that nobody vouches for, oldest first: each serial number, id and last
    /// progress.
    ///
    /// With `only_plain`, the messages of channels are left out.
    pub(crate) fn waiting(&self, only_plain: bool) -> impl Iterator<Item = (u64, MessageId, Mono)> {
        let wanted = (self.unvouched())
            .filter(move |tracked| tracked.is_plain() || tracked.is_for_absent || !only_plain);
        wanted.map(|tracked| {
            (
                tracked.serial,
                tracked.message.id,
                self.last_progress(tracked),
            )
        })
    }

    /// The waiting messages that some member has received: each id, whether we are the author, and
    /// the last progress.
    pub(crate) fn received(&self) -> impl Iterator<Item = (MessageId, bool, Mono)> {
        let received = self.unvouched().filter(|tracked| tracked.is_received);
        received.map(|tracked| {
            (
                tracked.message.id,
                !tracked.is_orphan,
                self.last_progress(tracked),
            )
        })
    }

    /// The bytes of our last messages that no member has received, and when they last made
    /// progress.
    pub(crate) fn backlog(&self) -> (usize, Mono) {
        let (mut bytes, mut first) = (0usize, Mono::ZERO);
        // Other messages are confirmed out of turn.
        let in_turn = (self.tracked.iter().rev())
            .filter(|tracked| tracked.message.is_ordered() && !tracked.message.is_manifest());
        for tracked in in_turn.take_while(|tracked| !tracked.is_received) {
            bytes = bytes.saturating_add(tracked.message.bytes.len());
            first = tracked.published;
        }
        (bytes, first.max(self.confirmed).max(self.relinked))
    }

    /// The manifests of the large messages that no member has received.
    pub(crate) fn unreceived_large(&self) -> impl Iterator<Item = &Arc<Signed>> {
        let unreceived = (self.unvouched()).filter(|tracked| !tracked.is_received);
        (unreceived.map(|tracked| &tracked.message)).filter(|message| message.is_manifest())
    }

    /// The number of our oldest ordered message that no member has received, and when we sent it.
    pub(super) fn first_unreceived(&self) -> Option<(u64, Mono)> {
        let is_meant = |tracked: &&Tracked| !tracked.is_received && tracked.message.is_ordered();
        let first = self.unvouched().find(is_meant)?;
        Some((first.message.sequence, first.published))
    }

    /// Stops waiting for the messages that some member has received. Call this when nobody stays in
    /// the room to vouch.
    pub(crate) fn release_received(&mut self) {
        self.retain(&|tracked| tracked.is_vouched || !tracked.is_received);
    }

    /// Forgets messages that were reported to the application as not received, so that they fail no
    /// later flush.
    pub(crate) fn on_reported(&mut self, ids: &[MessageId]) {
        self.retain(&|tracked| !ids.contains(&tracked.message.id));
    }

    fn retain(&mut self, stays: &dyn Fn(&Tracked) -> bool) {
        self.tracked.retain(stays);
        self.waiting = self
            .tracked
            .iter()
            .filter(|tracked| !tracked.is_vouched)
            .count();
    }

    /// Forgets the messages whose vouchers have stayed long enough, and those that we no longer
    /// keep for absent members.
    pub(super) fn expire(&mut self, now: Mono) {
        self.retain(&|tracked| match tracked.is_vouched {
            true => now < tracked.since + MIN_VOUCHER_STAY,
            false => !tracked.is_for_absent || now < tracked.published + KEPT_FOR,
        });
    }

    /// Starts tracking a message that we have published.
    pub(super) fn add(&mut self, now: Mono, message: &Arc<Signed>, has_link: bool) {
        self.expire(now);
        if self.tracked.len() == MAX_TRACKED_MESSAGES {
            let vouched = self.tracked.iter().position(|tracked| tracked.is_vouched);
            self.waiting = self.waiting.saturating_sub(usize::from(vouched.is_none()));
            self.tracked.remove(vouched.unwrap_or(0));
        }
        self.waiting = self.waiting.saturating_add(1);
        self.tracked.push_back(Tracked {
            message: Arc::clone(message),
            serial: self.added,
            is_orphan: false,
            is_for_absent: !has_link && message.lane != Lane::PLAIN,
            published: now,
            since: now,
            witnesses: Vec::new(),
            is_received: false,
            is_vouched: false,
            is_lost: false,
        });
        self.added = self.added.saturating_add(1);
    }

    /// Starts tracking a message whose author has left, because we are leaving too and may have the
    /// only copy.
    pub(super) fn adopt(&mut self, now: Mono, age: Duration, message: &Arc<Signed>) {
        if self.tracked.len() < MAX_TRACKED_MESSAGES {
            self.add(now, message, true);
            if let Some(added) = self.tracked.back_mut() {
                (added.is_orphan, added.is_received) = (true, true);
                added.published = now.saturating_sub(age);
            }
        }
    }

    pub(crate) fn unreliable(&self) -> &[PeerId] {
        &self.unreliable
    }

    /// Replaces the list of unreliable members. Messages for which only they have recently vouched
    /// wait again. A member that drops off the list vouches again only if it `is_linked`.
    pub(crate) fn set_unreliable(
        &mut self,
        now: Mono,
        members: Vec<PeerId>,
        is_linked: &dyn Fn(PeerId) -> bool,
    ) {
        self.expire(now);
        for tracked in &mut self.tracked {
            (tracked.witnesses).retain(|peer| !self.unreliable.contains(peer) || is_linked(*peer));
        }
        let new = members
            .iter()
            .filter(|member| !self.unreliable.contains(member));
        let new: Vec<PeerId> = new.copied().collect();
        self.unreliable = members;
        self.judge(now, &new);
    }

    /// Finds the messages that have gained a voucher, and those that have lost theirs because these
    /// members have become unreliable.
    fn judge(&mut self, now: Mono, dropped: &[PeerId]) {
        for tracked in &mut self.tracked {
            let mut witnesses = tracked.witnesses.iter();
            if tracked.is_vouched && !witnesses.clone().any(|peer| dropped.contains(peer)) {
                continue;
            }
            let is_vouched = witnesses.any(|peer| !self.unreliable.contains(peer));
            if std::mem::replace(&mut tracked.is_vouched, is_vouched) != is_vouched {
                tracked.since = now;
                match tracked.message.is_manifest() {
                    _ if !is_vouched => {}
                    true => self.fetched = now,
                    false => self.confirmed = now,
                }
            }
        }
        self.retain(&|_| true);
    }

    /// Records that a neighbour has the messages that `has` selects, and will not fetch those of
    /// the log in `position` up to its number.
    pub(super) fn on_witness(
        &mut self,
        now: Mono,
        witness: Witness,
        position: Option<(LogId, u64)>,
        has: &dyn Fn(&Signed) -> bool,
    ) {
        for tracked in &mut self.tracked {
            let message = &tracked.message;
            let is_passed = position
                .is_some_and(|(log, have)| message.log == Some(log) && message.sequence <= have);
            let counts = match witness.started > tracked.published {
                // A neighbour that started later does not need a message that others have had.
                true if tracked.is_received => is_passed || has(message),
                // Only a plain broadcast must reach an application. For a channel's values, such a
                // neighbour is good enough.
                true => !tracked.is_plain() && has(message),
                false => has(message),
            };
            if counts && !tracked.witnesses.contains(&witness.peer) {
                if tracked.witnesses.len() == MAX_WITNESSES {
                    tracked.witnesses.remove(0);
                }
                tracked.witnesses.push(witness.peer);
                tracked.is_received = true;
            }
        }
        self.judge(now, &[]);
    }

    /// Records that nobody can get the small messages of this log up to this number any more, so a
    /// flush need not wait before it reports those that no member has received.
    pub(super) fn on_lost(&mut self, log: LogId, through: u64) {
        for tracked in self
            .tracked
            .iter_mut()
            .filter(|tracked| !tracked.is_received)
        {
            let message = &tracked.message;
            tracked.is_lost |=
                message.log == Some(log) && message.sequence <= through && !message.is_manifest();
        }
    }

    /// Restarts every wait, because we have lost our last link, got our first, or slept.
    pub(crate) const fn on_relink(&mut self, now: Mono) {
        (self.confirmed, self.fetched, self.relinked) = (now, now, now);
    }

    /// Records that a neighbour fetched a piece of a tracked message, which counts as progress.
    pub(super) const fn note_piece(&mut self, now: Mono) {
        self.fetched = now;
    }
}
