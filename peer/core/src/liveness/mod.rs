//! Knows for each member, this peer included, whether it is here, silent, away or gone, and why.
//!
//! A silence raises three questions, which have different answers. The room needs a working host
//! quickly. The application should list a member patiently. And the member's messages are kept for
//! minutes, which is the job of the broadcast cache.
//!
//! A neighbour *reports* a member to the room when it can no longer reach it. A member that is
//! alive *refutes* the report by signing a newer entry for the member list.
//!
//! | A member is | when | It can be the host | The application lists it |
//! | --- | --- | --- | --- |
//! | here | nothing suggests otherwise | yes | yes |
//! | silent | a neighbour has reported it, and it has time to refute that | yes | yes |
//! | away | it has not refuted the report, but it is expected back | no | yes |
//! | gone | it has said goodbye, or its time has run out | no | no |
//!
//! [`Liveness`] is a state machine that takes an [`Event`] and may answer with a [`Verdict`]. It
//! sends nothing, and reads no clock. docs/internals/liveness.md describes it together with the
//! mechanisms that feed it.
//!
//! - [`deadlines`] has all the times, and shows that a host stops before it can be replaced.
//! - [`Life`] takes one member from here through silent to gone. The member list stores it.
//! - `watch` follows the neighbours that are about to be reported.
//! - `away` knows who is expected back, and until when.
//! - `sleep` notices that this peer has not run for a while.
//! - `self_check` then finds out whether the room has gone on without it.

mod away;
pub(crate) mod deadlines;
mod events;
mod life;
mod self_check;
mod sleep;
#[cfg(test)]
mod tests;
mod watch;

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Frame;

use self::away::Absences;
use self::deadlines::{HINTED_REMOVAL, LEASE_MARGIN, SELF_CHECK, SLEEP};
pub(crate) use self::events::{Event, Verdict};
pub(crate) use self::life::{KnownTimeout, Life, Status};
pub(crate) use self::self_check::{Cause, CheckFacts, CheckTimes, SelfCheck};
use self::sleep::SleepDetector;
pub(crate) use self::sleep::{Pause, TurnEnd};
use self::watch::Watch;
pub(crate) use self::watch::WatchFacts;
use crate::map::Map;
use crate::reasons::ResyncReason;
use crate::time::{Mono, Now, ms};

/// A member believes that others took it for crashed only if it loses a tracker within this time of
/// hearing that.
const REMOVAL_WINDOW: Duration = Duration::from_secs(60);

/// What a peer knows about liveness, apart from the [`Life`] of each entry in its member list.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    watch: Watch,
    absences: Absences,
    sleep: SleepDetector,
    self_check: SelfCheck,
    /// When the connection to a tracker last ended, while this peer had its present rank.
    tracker_lost_at: Option<Mono>,
    /// When a neighbour last said that it had taken this peer for crashed.
    removed_at: Option<Mono>,
    /// When a report about this peer last arrived.
    reported_at: Option<Mono>,
}

impl Liveness {
    /// Handles an event. The peer has to carry the verdict out before it does anything else.
    pub(crate) fn handle(&mut self, clocks: Now, event: Event) -> Option<Verdict> {
        let now = clocks.mono;
        match event {
            Event::Input => {
                let pause = self.sleep.detect(clocks)?;
                self.absences.start_catching_up(now);
                // The answers of the watched neighbours may be waiting to be read.
                self.watch.clear();
                return Some(Verdict::Paused(pause));
            }
            Event::Resumed => self.sleep.on_resume(),
            Event::TurnEnded(turn_end) => self.sleep.on_turn_end(clocks, turn_end),
            Event::TrackerLost { has_rank_to_lose } => {
                self.tracker_lost_at = has_rank_to_lose.then_some(now).or(self.tracker_lost_at);
                // Whatever has cut this peer off may have cut the watched neighbours off too.
                self.watch.clear();
                return self.judge_removal();
            }
            Event::TrackerBroken => self.self_check.on_tracker_broken(),
            Event::Interrupted {
                cause,
                silent_for,
                round_trip,
                slack,
                host_timeout,
            } => {
                self.absences.on_own_interruption(now);
                // After this long a silence, the room may have removed this peer without a hint, or
                // the host may have stepped down for lack of an answer.
                let long = host_timeout
                    .map_or(SLEEP, |timeout| timeout.saturating_sub(LEASE_MARGIN * 2))
                    .min(SLEEP);
                // The room ignores hints about a hidden page.
                let hinted = (self.absences.own_interval()).map_or(HINTED_REMOVAL, |_| long);
                let times = CheckTimes {
                    wait: (round_trip * 3).max(SELF_CHECK) + slack,
                    until_long: long.saturating_sub(silent_for),
                    until_hinted: hinted.saturating_sub(silent_for),
                };
                return (self.self_check.begin(now, cause, times)).then_some(Verdict::Check);
            }
            Event::Reported => self.reported_at = Some(now),
            Event::Removed => {
                self.removed_at = Some(now);
                return self.judge_removal();
            }
            Event::OtherList { linked_at } => self.self_check.on_other_list(now, linked_at),
            Event::Links(facts) => {
                let verdict = self.self_check.poll(now, facts, self.reported_at);
                if let Some(Verdict::Resynchronize(_)) = verdict {
                    self.absences.start_catching_up(now);
                }
                return verdict;
            }
            Event::Resynchronized => self.tracker_lost_at = None,
            Event::CutOff => self.absences.start_catching_up(now),
            Event::FirstLink => self.absences.on_own_interruption(now),
            Event::PassLost => self.absences.stop_catching_up(),
            Event::Standing {
                is_in,
                has_tracker,
                is_hidden,
            } => {
                if is_in && !self.is_in_doubt(now) {
                    self.absences.finish_catching_up(now);
                } else if has_tracker {
                    self.absences.keep_catching_up(now);
                }
                return (self.absences.set_hidden(now, is_hidden)).map(Verdict::SayHidden);
            }
            Event::Hidden(neighbor, interval) => self.absences.on_hidden(now, neighbor, interval),
            Event::Hinted(member, incarnation) => {
                return Some(match self.absences.ignores_hint(now, member, incarnation) {
                    true => Verdict::Ping(member),
                    false => Verdict::BelieveHint(member),
                });
            }
            Event::Pinged(neighbor, timeout) => self.watch.add(now, neighbor, timeout),
            Event::Watched(neighbor, facts) => {
                return (self.watch).judge(now, neighbor, facts, self.awaits_answer());
            }
            Event::Suspected(member, incarnation) => {
                return self.absences.excuse_if_hidden(now, member, incarnation);
            }
            Event::Excused(away, from) => return self.absences.on_away(now, away, from),
            Event::Lost(member, incarnation) => self.absences.on_lost(now, member, incarnation),
            Event::Settled(member) => self.absences.end(member),
        }
        None
    }

    /// A peer that was taken for crashed has had no time to step down, and the room may have
    /// another host by now. The notice is not signed, so it counts only if the peer has really lost
    /// a tracker.
    fn judge_removal(&mut self) -> Option<Verdict> {
        let (removed, lost) = self.removed_at.zip(self.tracker_lost_at)?;
        (removed.abs_diff(lost) < REMOVAL_WINDOW).then(|| {
            (self.removed_at, self.tracker_lost_at) = (None, None);
            Verdict::Resynchronize(ResyncReason::TakenForCrashed)
        })
    }

    /// Notes when each neighbour was last heard, which is `None` without a link.
    pub(crate) fn note_links(&mut self, now: Mono, heard_at: impl Fn(PeerId) -> Option<Mono>) {
        self.absences.note_links(now, heard_at);
    }

    /// Returns the members that were away and whose time is up, and which are therefore gone.
    pub(crate) fn poll_gone(&mut self, now: Mono) -> Vec<PeerId> {
        self.absences.overdue(now)
    }

    /// Whether the room may have gone on without this peer, so that it must not act as the host.
    pub(crate) fn is_in_doubt(&self, now: Mono) -> bool {
        self.self_check.is_in_doubt(now)
    }

    /// Whether this peer is checking its links, and no neighbour has answered yet.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.self_check.awaits_answer()
    }

    /// If the wall clock passes this time before the next turn, the peer has slept.
    pub(crate) fn awake_until_ms(&self) -> u64 {
        self.sleep.awake_until_ms()
    }

    /// If the wall clock passes this time before the next turn, a host may have been replaced.
    pub(crate) fn sure_until_ms(&self, now: Now) -> u64 {
        let left = self.self_check.sure_until().saturating_sub(now.mono);
        (now.wall_ms.saturating_add(ms(left))).min(self.sleep.sure_until_ms())
    }

    /// The time from which the lease of a host with its own timeout runs. Any frame renews it,
    /// because a report would arrive the same way. Once a report has arrived, only an answer shows
    /// that the refutation got out.
    ///
    /// `answered_at` is when we sent the last PING that was answered, and `heard_at` is when any
    /// member's frame last arrived.
    pub(crate) fn lease_renewed_at(&self, answered_at: Mono, heard_at: Mono) -> Mono {
        let unanswered_report = self.reported_at.filter(|&at| at > answered_at);
        let limit = unanswered_report.map_or(Mono::MAX, |at| at.saturating_sub(LEASE_MARGIN));
        answered_at.max(heard_at.min(limit))
    }

    /// Whether a neighbour that has shown up at a tracker has given its link up, judging by the
    /// PINGs that it has left unanswered. `is_answer` says that it has answered an offer of ours.
    pub(crate) fn has_abandoned_link(
        &self,
        now: Mono,
        neighbor: PeerId,
        (linked_at, heard_at): (Mono, Mono),
        is_answer: bool,
    ) -> bool {
        self.watch.is_unresponsive(now, neighbor, heard_at)
            || self.absences.is_unresponsive(now, neighbor, heard_at)
            || (self.self_check).suspects_link(linked_at, heard_at, is_answer)
    }

    /// The neighbours for which [`Event::Watched`] is due in each turn, and when each was pinged.
    pub(crate) fn watched(&self) -> impl Iterator<Item = (PeerId, Mono)> {
        self.watch.list()
    }

    /// The members that are away, with their last incarnations.
    pub(crate) const fn away(&self) -> &Map<PeerId, u64> {
        self.absences.away()
    }

    /// What a new neighbour has to be told: whether our page is hidden, and who is excused.
    pub(crate) fn greeting(&self, now: Mono) -> Vec<Frame> {
        self.absences.greeting(now)
    }

    /// When the next verdict may be due.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.watch.deadline(),
            self.absences.deadline(),
            self.self_check.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// When the next turn is due whose only purpose is to notice a pause.
    pub(crate) fn next_pulse(&self) -> Option<Mono> {
        self.sleep.poll_timeout()
    }
}
