//! Measures the current round-trip time to the neighbours, including the time that frames wait for
//! a CPU at either end.
//!
//! The PINGs that detect failed links (*probes*) cannot measure that, because a link is probed only
//! while it is silent. A *survey* sends one PING to all neighbours, and ends when half of them have
//! answered. A single slow or crashed neighbour therefore does not change the result.

use std::time::Duration;

use super::{Neighbors, Output};
use crate::time::{Mono, Now, nanos};

/// The shortest time between the starts of two surveys. Twice the lateness of our own timers is
/// added, because surveys make an overload worse.
const MIN_SURVEY_INTERVAL: Duration = Duration::from_secs(3);

/// A survey that began longer ago says nothing about the present.
const MAX_SURVEY_AGE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
pub(super) struct Survey {
    started: Mono,
    answers: usize,
    is_running: bool,
    /// The result of the last survey that has ended.
    round_trip: Duration,
}

impl Survey {
    /// The token of the survey's PING. Inverting the start time keeps it apart from the smaller
    /// tokens that other PINGs derive from counters and times.
    const fn token(&self) -> u64 {
        !nanos(self.started)
    }
}

impl Neighbors {
    /// Returns the current round-trip time to the neighbours. This starts a survey if one is due,
    /// so call it only while the result is needed.
    ///
    /// While a survey runs, the result is at least the time that it has waited so far. The result
    /// is zero if nothing has been measured.
    pub(crate) fn survey(&mut self, clocks: Now) -> Duration {
        let now = clocks.mono;
        let (links, pause) = (
            self.others(None),
            MIN_SURVEY_INTERVAL + self.lateness(now) * 2,
        );
        self.survey
            .take_if(|survey| links.is_empty() || now >= survey.started + MAX_SURVEY_AGE);
        let has_half = self.survey.is_some_and(|survey| self.has_half(survey));
        let mut round_trip = Duration::ZERO;
        if let Some(survey) = &mut self.survey {
            // The survey can also end because neighbours that did not answer have left.
            survey.is_running &= !has_half;
            let waited = now.saturating_sub(survey.started);
            if survey.is_running {
                return survey.round_trip.max(waited);
            }
            round_trip = survey.round_trip;
            if waited < pause {
                return round_trip;
            }
        }
        if !links.is_empty() {
            let survey = *self.survey.insert(Survey {
                started: now,
                answers: 0,
                is_running: true,
                round_trip,
            });
            let ping = self.ping(clocks, survey.token());
            self.out.push(Output::Send(links, ping.into()));
        }
        round_trip
    }

    /// Whether half of the neighbours have answered. Links that came up after the start of the
    /// survey were never asked, so they do not count.
    fn has_half(&self, survey: Survey) -> bool {
        let asked = (self.mesh_links()).filter(|(_, link)| link.up_since() <= Some(survey.started));
        survey.answers.saturating_mul(2) >= asked.count()
    }

    /// Counts a PONG if it belongs to the running survey.
    pub(super) fn note_answer(&mut self, now: Mono, token: u64) {
        let Some(mut survey) = self
            .survey
            .filter(|survey| survey.is_running && survey.token() == token)
        else {
            return;
        };
        survey.answers = survey.answers.saturating_add(1);
        if self.has_half(survey) {
            survey.is_running = false;
            // Some members are still overloaded when the median round trip has recovered, so the
            // result falls by at most half with each survey.
            let before = survey.round_trip.checked_div(2).unwrap_or_default();
            survey.round_trip = now.saturating_sub(survey.started).max(before);
        }
        self.survey = Some(survey);
    }
}
