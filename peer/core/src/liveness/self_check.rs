//! Finds out whether the room has gone on without this peer, after a pause or the loss of a
//! tracker.
//!
//! The peer sends a PING to every neighbour. A neighbour that has removed the peer has closed the
//! old link, and on a new link the removal shows before any answer. An answer therefore normally
//! means that the peer is still a member. Until then it is *in doubt*, and does not act as the
//! host.
//!
//! | Cause | In doubt | Without an answer |
//! | --- | --- | --- |
//! | The connection to a tracker has ended. | after [`SELF_CHECK`] | It replaces its links. |
//! | A short stall | at once | It replaces its links. |
//! | A long stall | at once | It closes its links, and gives up its rank. |
//! | A sleep | never, since it has given up its rank | It closes its links. |
//!
//! A *stall* is a pause that is too short to count as a sleep. The *rank* is the peer's place in
//! the order of entry, which decides who the host is.
//!
//! A silence or a stall is *long* if the room may have removed the peer for that alone. A shorter
//! one is enough if the peer has been without its tracker meanwhile, because the tracker then sends
//! the room a *hint* that the peer is gone. In both cases an answer may come from a neighbour that
//! does not know of the removal. So the peer gives up its rank at any sign of one: a *report* that
//! it has crashed, or a new neighbour with another member list.

use std::time::Duration;

use super::Verdict;
use super::deadlines::SELF_CHECK;
use crate::reasons::ResyncReason;
use crate::time::{Mono, ms};

/// Frames that arrive this soon after a pause may have waited in a buffer, and prove nothing.
const BUFFERED_FOR: Duration = Duration::from_millis(250);

/// Why the peer checks itself, from the mildest cause to the gravest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Cause {
    TrackerLost,
    Stall,
    Sleep,
}

/// The time limits of a check, counted from its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CheckTimes {
    /// How long the answers may take.
    pub(crate) wait: Duration,
    /// The time after which the peer's silence is long. It is zero after a long stall.
    pub(crate) until_long: Duration,
    /// The time after which a hint may have removed the peer.
    pub(crate) until_hinted: Duration,
}

/// What the links and the trackers say at this moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CheckFacts {
    /// When we sent the last PING that a neighbour has answered.
    pub(crate) answered_at: Mono,
    pub(crate) has_links: bool,
    /// Nobody else is listed, or a tracker has just counted nobody else.
    pub(crate) is_alone: bool,
    pub(crate) has_tracker: bool,
}

#[derive(Debug, Clone, Copy, Hash)]
struct Check {
    cause: Cause,
    began: Mono,
    /// When the answers are overdue. It is `None` afterwards.
    due: Option<Mono>,
    wait: Duration,
    /// When the loss of a tracker begins to cause doubt. It is `None` afterwards. Unlike `due`, it
    /// does not depend on this peer's load or round trips, because the room's deadlines do not.
    doubt_at: Option<Mono>,
    /// When the silence is long, unless a neighbour has answered before.
    long_at: Mono,
    /// When a hint may have removed the peer, if it still lacks its tracker then.
    hinted_at: Mono,
    /// The connection to a tracker has broken, and was not back in time to void the hint.
    may_be_hinted: bool,
    is_answered: bool,
    /// `Verdict::ReplaceLinks` has been returned.
    is_replacing: bool,
    /// When a new neighbour last had another member list.
    other_list_at: Option<Mono>,
}

impl Check {
    /// Whether the check ends by closing the silent links, as it does after a sleep or a long
    /// stall.
    fn closes_links(&self) -> bool {
        self.cause == Cause::Sleep || self.long_at <= self.began
    }

    /// The time from which a report or another member list is a sign of a removal.
    fn removable_at(&self) -> Mono {
        let at = match self.may_be_hinted {
            true => self.long_at.min(self.hinted_at),
            false => self.long_at,
        };
        at.max(self.began)
    }
}

#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct SelfCheck(Option<Check>);

impl SelfCheck {
    /// Begins a check. Returns whether to send the PINGs.
    ///
    /// A check that is still unanswered passes its cause and its time limits on, where those are
    /// stricter. The loss of a tracker does not restart such a check.
    pub(crate) fn begin(&mut self, now: Mono, cause: Cause, times: CheckTimes) -> bool {
        let running = self
            .0
            .filter(|check| !check.is_answered || check.closes_links());
        if running.is_some() && cause == Cause::TrackerLost {
            return false;
        }
        let running = running.filter(|check| !check.is_answered);
        self.0 = Some(Check {
            cause: running.map_or(cause, |check| check.cause.max(cause)),
            began: now,
            due: Some(now + times.wait),
            wait: times.wait,
            doubt_at: Some(now + SELF_CHECK),
            long_at: (now + times.until_long).min(running.map_or(Mono::MAX, |check| check.long_at)),
            hinted_at: (now + times.until_hinted)
                .min(running.map_or(Mono::MAX, |check| check.hinted_at)),
            may_be_hinted: running.is_some_and(|check| check.may_be_hinted),
            is_answered: false,
            is_replacing: false,
            other_list_at: None,
        });
        true
    }

    /// Notes that the lost connection to a tracker has broken. The tracker sends a hint then,
    /// but not when it has closed the connection itself.
    pub(crate) const fn on_tracker_broken(&mut self) {
        if let Some(check) = &mut self.0 {
            check.may_be_hinted = true;
        }
    }

    /// Notes that the neighbour on a link which came up at `linked_at` has another member list.
    pub(crate) fn on_other_list(&mut self, now: Mono, linked_at: Mono) {
        if let Some(check) = self.0.as_mut().filter(|check| linked_at >= check.began) {
            check.other_list_at = Some(now);
        }
    }

    /// Whether a link has failed the check. That is known sooner if its neighbour
    /// `has_answered_offer`, which a peer does only if it has no link to us. A link that came up
    /// during the check cannot fail it, however soon that was.
    pub(crate) fn suspects_link(
        &self,
        linked_at: Mono,
        heard_at: Mono,
        has_answered_offer: bool,
    ) -> bool {
        self.0.is_some_and(|check| {
            (check.is_replacing || has_answered_offer)
                && linked_at < check.began
                && heard_at < check.began + BUFFERED_FOR
        })
    }

    /// Whether no neighbour has answered yet, so that a new one should be asked too.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.0.is_some_and(|check| !check.is_answered)
    }

    /// The time from which the peer must not act as the host. See the table at the top.
    pub(crate) fn sure_until(&self) -> Mono {
        self.0.map_or(Mono::MAX, |check| match check.cause {
            _ if check.is_answered => Mono::MAX,
            Cause::TrackerLost => check.doubt_at.unwrap_or_default(),
            Cause::Stall => Mono::ZERO,
            Cause::Sleep => Mono::MAX,
        })
    }

    pub(crate) fn is_in_doubt(&self, now: Mono) -> bool {
        self.sure_until() <= now
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.0?.due.into_iter().chain(self.0?.doubt_at).min()
    }

    /// Returns the next verdict that the facts call for. `reported_at` is when a report about this
    /// peer last arrived.
    pub(crate) fn poll(
        &mut self,
        now: Mono,
        facts: CheckFacts,
        reported_at: Option<Mono>,
    ) -> Option<Verdict> {
        let check = self.0.as_mut()?;
        let is_overdue = check.due.is_none_or(|due| due <= now);
        check.doubt_at.take_if(|at| *at <= now);
        let is_answered = ms(facts.answered_at) >= ms(check.began);
        check.may_be_hinted &= !facts.has_tracker || now >= check.hinted_at;
        // First, give up the rank if the peer is cut off or seems to have been removed. The check
        // then continues as after a sleep, so this happens only once.
        if check.cause != Cause::Sleep && !check.is_answered {
            let is_cut_off =
                check.closes_links() && !is_answered && (is_overdue || !facts.has_links);
            let last_sign = reported_at.max(check.other_list_at);
            if is_cut_off || last_sign >= Some(check.removable_at()) {
                return Some(Verdict::Resynchronize(
                    match std::mem::replace(&mut check.cause, Cause::Sleep) {
                        Cause::TrackerLost => ResyncReason::LinksLost,
                        Cause::Stall | Cause::Sleep => ResyncReason::Slept,
                    },
                ));
            }
        }
        // Second, close the links that have stayed silent, once their time is up.
        let is_first_answer = is_answered && !std::mem::replace(&mut check.is_answered, true);
        if check.closes_links() || (check.is_replacing && is_answered) {
            if is_first_answer && check.is_replacing {
                // The other replacements get as long as a PING would.
                check.due = Some(now + check.wait);
                return None;
            }
            let silent_since = match is_answered {
                true => check.began,
                false => check.began + BUFFERED_FOR,
            };
            self.0.take_if(|_| is_overdue)?;
            return Some(Verdict::CloseLinks(silent_since));
        }
        // Otherwise an answer, or an empty room, ends the check. Without one, the links are
        // replaced as soon as the answers are overdue and a tracker can be reached.
        if is_answered || facts.is_alone {
            self.0 = None;
            return None;
        }
        check.due.take_if(|_| is_overdue);
        let may_replace = is_overdue && facts.has_tracker && !check.is_replacing;
        check.is_replacing |= may_replace;
        may_replace.then_some(Verdict::ReplaceLinks)
    }
}
