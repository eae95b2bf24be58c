//! Chooses the room's host, and hands the role over when a host resigns.
//!
//! A member's *rank* is its place in the order of entry, and it is *in* while it has one. A
//! *writer* may change the shared states, and a *candidate* is a writer that can host. The host is
//! the candidate with the earliest rank. A member that enters while no candidate is in first waits
//! for the ranks of the other writers, which may be entering at the same moment.
//!
//! Three rules keep a successor from undoing what its predecessor did:
//!
//! 1. A host that loses its links steps down before it is replaced. See `isolation`.
//! 2. A successor compares its states with its neighbours before it becomes the host. If it has
//!    just lost its last link, a tracker must show that the outage is not its own.
//! 3. A host that resigns refuses new requests, lets its handlers finish, and sends its last writes
//!    to the successor. It gives up its rank only when they have arrived. While the successor is
//!    asleep, it goes on as the host.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::rank::Rank;
use super::{Action, Election, Facts};
use crate::reasons::HostReason;
use crate::time::{Mono, Now};

/// How long a resigning host waits for its request handlers. The wait is limited because a handler
/// may itself be waiting for `resign`. Slower handlers can still answer afterwards.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a resigning host waits for the successor's receipt. Requests wait meanwhile, so this is
/// well below their default timeout.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a resigning host goes on for a successor that does not answer. One that is asleep has
/// left the list by then.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(15);

/// The steps of a resignation, in order. `Serving` is skipped if the successor answers in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Step {
    /// The successor has yet to confirm a message.
    Asking,
    /// The successor has not confirmed it within [`HANDLER_TIMEOUT`], so the host runs requests
    /// again while it waits.
    Serving,
    /// The handlers are finishing.
    Draining,
    /// The host has stepped down, and its last writes are in flight.
    HandingOver,
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Succession {
    host: Option<Rank>,
    /// No host is chosen before this time, unless all listed writers have their ranks sooner.
    pub(super) awaits_ranks_until: Option<Mono>,
    /// We have the earliest rank, and are comparing our states before we become the host.
    is_taking_over: bool,
    /// The present step, and when it ends at the latest.
    resignation: Option<(Step, Mono)>,
    successor: Option<PeerId>,
}

impl Election {
    /// The host as this member sees it. A member that is taking over still names its predecessor,
    /// until it has compared its states.
    pub(crate) fn host(&self) -> Option<PeerId> {
        self.succession.host.map(|host| host.address)
    }

    pub(crate) const fn successor(&self) -> Option<PeerId> {
        self.succession.successor
    }

    pub(crate) fn is_host(&self) -> bool {
        self.host() == Some(self.me)
    }

    pub(crate) const fn is_taking_over(&self) -> bool {
        self.succession.is_taking_over
    }

    /// Whether this member runs the requests that are meant for the host.
    pub(crate) fn holds_role(&self) -> bool {
        self.is_host()
            && self
                .succession
                .resignation
                .is_none_or(|(step, _)| step == Step::Serving)
    }

    /// Begins to resign. Returns `false` if this member is not the host, or is resigning already.
    pub(crate) fn resign(&mut self, now: Mono) -> bool {
        let may_resign = self.is_host() && self.succession.resignation.is_none();
        if may_resign {
            self.succession.resignation = Some((Step::Asking, now + HANDLER_TIMEOUT));
            self.succession.successor = None;
        }
        may_resign
    }

    /// The message of [`Action::Ask`] has reached this member.
    pub(crate) fn on_answer(&mut self, now: Mono, from: PeerId) {
        let state = &mut self.succession;
        state.resignation = match state.resignation {
            other if state.successor != Some(from) => other,
            Some((Step::Asking, end)) => Some((Step::Draining, end)),
            Some((Step::Serving, _)) => Some((Step::Draining, now + HANDLER_TIMEOUT)),
            other => other,
        };
    }

    /// The message of [`Action::HandOver`] has arrived, or has failed.
    pub(crate) const fn on_handed_over(&mut self, now: Mono) {
        if let Some((Step::HandingOver, end)) = &mut self.succession.resignation {
            *end = now;
        }
    }

    /// Returns the next action that the ranks or a resignation call for.
    pub(crate) fn poll_host(&mut self, now: Now, facts: &Facts) -> Option<Action> {
        (self.choose_host(now.mono, facts))
            .or_else(|| self.advance_lease(now.mono, facts))
            .or_else(|| self.advance_resignation(now.mono, facts))
    }

    /// Updates the host from the ranks. Returns `ReportHost` if the host has changed, or `Compare`
    /// if this member begins to take over.
    fn choose_host(&mut self, now: Mono, facts: &Facts) -> Option<Action> {
        let (old, is_host, is_ready) = (self.host(), self.is_host(), self.is_ready());
        let may_take_over = facts.is_compared != Some(false) && !self.may_be_offline(facts);
        let state = &mut self.succession;
        let has_stepped_down = matches!(state.resignation, Some((Step::HandingOver, _)));
        let own = facts
            .rank
            .filter(|_| facts.is_candidate && !has_stepped_down);
        state
            .awaits_ranks_until
            .take_if(|end| !facts.is_any_writer_out || self.timer.has_passed(now, *end));
        let was_taking_over = std::mem::take(&mut state.is_taking_over);
        // `Some` is another candidate that ranks before us, and `None` means that there is none.
        let host = match facts.line[0].filter(|first| own.is_none_or(|own| *first < own)) {
            _ if facts.has_left || state.awaits_ranks_until.is_some() => None,
            // A member that is resynchronising cannot tell who has taken over, since its list may
            // be incomplete.
            Some(first) if facts.rank.is_none() && old != Some(first.address) => None,
            Some(first) => self.has_been_in.then_some(first),
            None if own.is_none() || !is_ready => None,
            None if old.is_none() || is_host => own,
            None if was_taking_over && may_take_over => own,
            None => {
                state.is_taking_over = true;
                return (!was_taking_over).then_some(Action::Compare);
            }
        };
        let reason = match (std::mem::replace(&mut state.host, host), host) {
            _ if old == host.map(|host| host.address) => return None,
            _ if facts.has_left => HostReason::Closing,
            (None, _) => HostReason::Longest,
            (Some(old), Some(new)) if new < old => HostReason::Earlier,
            (_, None) if facts.rank.is_none() => HostReason::Resynchronizing,
            _ if facts.is_host_listed => HostReason::PreviousSteppedDown,
            _ => HostReason::PreviousLeft,
        };
        Some(Action::ReportHost(reason))
    }

    /// Moves a resignation on to its next `Step` when the present one is complete or has timed
    /// out. The successor is the other candidate with the earliest rank.
    fn advance_resignation(&mut self, now: Mono, facts: &Facts) -> Option<Action> {
        let (is_host, state) = (self.is_host(), &mut self.succession);
        let (step, end) = state.resignation?;
        let is_due = self.timer.has_passed(now, end);
        let (next, timeout, action) = match (step, facts.line[0].map(|first| first.address)) {
            (Step::HandingOver, _) if is_due => {
                return state.resignation.take().and(Some(Action::Resign));
            }
            (Step::HandingOver, _) => return None,
            // A successor that has just woken has no rank for a moment.
            (_, None) if facts.is_successor_listed && !is_due => return None,
            (_, None) => {
                return state
                    .resignation
                    .take()
                    .and(Some(Action::RefuseResignation));
            }
            (Step::Draining, Some(successor)) if is_due || !facts.is_handling => (
                Step::HandingOver,
                HANDOVER_TIMEOUT,
                Some(Action::HandOver(successor)),
            ),
            (Step::Draining, _) => return None,
            _ if !is_host => (Step::Draining, HANDLER_TIMEOUT, None),
            (_, Some(successor)) if state.successor.replace(successor) != Some(successor) => {
                return Some(Action::Ask(successor));
            }
            _ if !is_due => return None,
            (Step::Asking, _) => (Step::Serving, SUCCESSOR_TIMEOUT, None),
            (Step::Serving, _) => (Step::Draining, HANDLER_TIMEOUT, None),
        };
        state.resignation = Some((next, now + timeout));
        action.or_else(|| self.advance_resignation(now, facts))
    }
}
