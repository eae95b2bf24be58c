//! Names the host, which is the candidate with the earliest rank. Three rules keep a successor from undoing what its
//! predecessor did:
//!
//! 1. A host that loses its links steps down before it is replaced. See `isolation`.
//! 2. A successor compares its states with its neighbours before it becomes the host.
//! 3. A host that resigns refuses new requests, lets its handlers finish, and sends its last writes to the successor.
//!    It gives up its rank only when they have arrived.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::rank::Rank;
use super::{Action, Election, Facts};
use crate::reasons::HostReason;
use crate::time::{Mono, Now};

/// How long a resigning host waits for its request handlers. The wait is limited because a handler may itself be
/// waiting for `resign`. Slower handlers can still answer afterwards.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a resigning host waits for the successor's receipt. Together with [`HANDLER_TIMEOUT`], this is half of a
/// request's default timeout.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The steps of RESIGNING, each with the time at which it ends at the latest.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(test, derive(Hash))]
enum Resignation {
    /// The handlers are finishing.
    Draining(Mono),
    /// The host has stepped down, and its last writes are in flight.
    HandingOver(Mono),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Succession {
    host: Option<Rank>,
    is_taking_over: bool,
    resignation: Option<Resignation>,
}

impl Election {
    /// A successor names its predecessor until it has compared its states.
    pub(crate) fn host(&self) -> Option<PeerId> {
        self.succession.host.map(|it| it.1)
    }

    pub(crate) fn is_host(&self) -> bool {
        self.host() == Some(self.me)
    }

    /// Whether this member is the host and is not resigning.
    pub(crate) fn holds_role(&self) -> bool {
        self.is_host() && self.succession.resignation.is_none()
    }

    /// Begins to resign, if this member holds the role. Returns whether it does.
    pub(crate) fn resign(&mut self, now: Mono) -> bool {
        let holds_role = self.holds_role();
        if holds_role {
            self.succession.resignation = Some(Resignation::Draining(now + HANDLER_TIMEOUT));
        }
        holds_role
    }

    /// Ends the wait for the successor, which has received the last writes or is unreachable.
    pub(crate) const fn on_handed_over(&mut self, now: Mono) {
        if let Some(Resignation::HandingOver(end)) = &mut self.succession.resignation {
            *end = now;
        }
    }

    /// Returns the next action that the ranks or a resignation call for.
    pub(crate) fn poll_host(&mut self, now: Now, facts: &Facts) -> Option<Action> {
        (self.choose_host(facts)).or_else(|| self.advance_resignation(now.mono, facts))
    }

    fn choose_host(&mut self, facts: &Facts) -> Option<Action> {
        let (old, is_host, may_host) = (self.host(), self.is_host(), self.may_host());
        let state = &mut self.succession;
        let has_stepped_down = matches!(state.resignation, Some(Resignation::HandingOver(_)));
        let own = (facts.rank).filter(|_| facts.is_candidate && !has_stepped_down);
        let was_taking_over = std::mem::take(&mut state.is_taking_over);
        let host = match facts.line[0].filter(|it| own.is_none_or(|own| *it < own)) {
            _ if facts.has_left => None,
            // A member that has lost its links cannot tell who has taken over. The next in line may be asleep.
            Some(first) if facts.rank.is_none() && !facts.is_linked && old != Some(first.1) => None,
            Some(first) => self.has_been_in.then_some(first),
            None if own.is_none() || !may_host => None,
            None if old.is_none() || is_host => own,
            None if was_taking_over && facts.is_compared != Some(false) => own,
            None => {
                state.is_taking_over = true;
                return (!was_taking_over).then_some(Action::Compare);
            }
        };
        let reason = match (std::mem::replace(&mut state.host, host), host) {
            _ if old == host.map(|it| it.1) => return None,
            _ if facts.has_left => HostReason::Closing,
            (None, _) => HostReason::Longest,
            (Some(old), Some(new)) if new < old => HostReason::Earlier,
            (_, None) if facts.rank.is_none() => HostReason::Resynchronizing,
            _ if facts.is_host_listed => HostReason::PreviousSteppedDown,
            _ => HostReason::PreviousLeft,
        };
        Some(Action::ReportHost(old, reason))
    }

    fn advance_resignation(&mut self, now: Mono, facts: &Facts) -> Option<Action> {
        let resignation = &mut self.succession.resignation;
        let (next, action) = match ((*resignation)?, facts.line[0]) {
            (Resignation::HandingOver(end), _) if self.timer.has_passed(now, end) => {
                (None, Action::Resign)
            }
            (Resignation::Draining(_), None) => (None, Action::RefuseResignation),
            (Resignation::Draining(end), Some((_, successor)))
                if !facts.is_handling || self.timer.has_passed(now, end) =>
            {
                let next = Resignation::HandingOver(now + HANDOVER_TIMEOUT);
                (Some(next), Action::HandOver(successor))
            }
            _ => return None,
        };
        *resignation = next;
        Some(action)
    }
}
