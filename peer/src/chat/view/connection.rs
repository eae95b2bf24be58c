//! Decides when the terminal chat tells the user about the connection: when it is slow to start,
//! when it is lost, and when it is back.
//!
//! Each note about a problem says what to do.

use std::time::Duration;

use easypeers::{Status, visible};
use tokio::time::Instant;

/// Nothing is reported until an outage has lasted this long, because most end sooner by themselves.
///
/// The time runs from the start of the outage, and does not restart when one problem follows
/// another.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Problem {
    /// Nothing has failed yet, but there is no link.
    Slow,
    /// There is neither a link nor a tracker.
    Offline,
    /// The links work, but newcomers cannot find this peer.
    NoTracker,
    /// The tracker refuses this peer.
    Refused,
    /// The other members have another password or key.
    Password,
    /// The other members run a version with another protocol.
    Version,
    /// This machine's clock seems to be wrong.
    Clock,
    /// Any other reason why the members cannot be reached.
    NoLink,
}

impl Problem {
    /// The problem that a status describes, or `None` if the user need not be told anything.
    pub(super) fn of(status: &Status) -> Option<Self> {
        Some(match status.code {
            // With few links, messages still reach every member.
            "connected" | "alone" | "few_links" | "closed" => return None,
            "connecting" | "linking" => Self::Slow,
            "no_tracker" if status.links > 0 => Self::NoTracker,
            "no_tracker" => Self::Offline,
            "tracker_refused" | "identity_in_use" | "removed" => Self::Refused,
            "password_mismatch" => Self::Password,
            "other_version" => Self::Version,
            "wrong_clock" => Self::Clock,
            _ => Self::NoLink,
        })
    }

    fn note(self, reason: &str, was_connected: bool) -> String {
        let doctor = "Run peer --doctor with the same options to find the cause.";
        let reason = visible(reason);
        match self {
            Self::Slow => format!("* Still connecting ({reason}). {doctor}"),
            Self::Offline if was_connected => format!(
                "* The connection is lost ({reason}). Check your network and the tracker. \
                 This program keeps trying."
            ),
            Self::Offline => format!(
                "* Cannot connect ({reason}). Check your network, name another tracker with \
                 --tracker URL, or use --public. This program keeps trying."
            ),
            Self::NoTracker => "* The tracker is out of reach. You can keep chatting, but others \
                                may be unable to join until it is back."
                .to_owned(),
            Self::Refused => format!(
                "* The tracker refuses this peer ({reason}). Check your options, or ask the \
                 tracker's operator."
            ),
            Self::Password => "* The others in this room have another password or key. Ask them \
                               for it, and start again with --password or --key."
                .to_owned(),
            Self::Version => "* Cannot connect, because a member has another version of \
                              Easypeers. Update all members to the same version."
                .to_owned(),
            Self::Clock => format!("* Messages may be refused ({reason}). Check your clock."),
            Self::NoLink => format!("* Cannot reach the other members ({reason}). {doctor}"),
        }
    }
}

/// A period with one problem or several in a row. `problem` and `reason` are the latest.
#[derive(Debug)]
struct Outage {
    since: Instant,
    problem: Problem,
    reason: String,
    /// The problems that have been reported. Each is reported only once in an outage, because
    /// retries switch back and forth between them.
    reported: Vec<Problem>,
}

#[derive(Debug, Default)]
pub(super) struct Connection {
    outage: Option<Outage>,
    /// Whether there has ever been a status without a problem.
    was_connected: bool,
}

impl Connection {
    /// Records the latest status. Returns a note if this ends an outage that the user has been told
    /// about.
    pub(super) fn update(
        &mut self,
        now: Instant,
        problem: Option<Problem>,
        reason: &str,
    ) -> Option<&'static str> {
        let before = self.outage.take();
        let Some(problem) = problem else {
            let note = if std::mem::replace(&mut self.was_connected, true) {
                "* The connection is back."
            } else {
                "* Connected."
            };
            return (!before?.reported.is_empty()).then_some(note);
        };
        self.outage = Some(Outage {
            since: before.as_ref().map_or(now, |outage| outage.since),
            problem,
            reason: reason.to_owned(),
            reported: before.map(|outage| outage.reported).unwrap_or_default(),
        });
        None
    }

    /// When [`Self::report`] should be called.
    pub(super) fn due(&self) -> Option<Instant> {
        let outage = self.outage.as_ref()?;
        // After a failure has been reported, "still connecting" is not worth another note.
        let is_retry = outage.problem == Problem::Slow && !outage.reported.is_empty();
        let is_news = !is_retry && !outage.reported.contains(&outage.problem);
        is_news.then_some(outage.since + GRACE_PERIOD)
    }

    /// Returns the note about the current problem, and counts that problem as reported.
    pub(super) fn report(&mut self) -> Option<String> {
        let outage = self.outage.as_mut()?;
        outage.reported.push(outage.problem);
        Some(outage.problem.note(&outage.reason, self.was_connected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_outage_gets_no_note() {
        let (now, mut connection) = (Instant::now(), Connection::default());
        for problem in [Problem::Slow, Problem::NoTracker] {
            assert_eq!(connection.update(now, Some(problem), ""), None);
            assert_eq!(connection.due(), Some(now + GRACE_PERIOD));
            assert_eq!(connection.update(now, None, ""), None);
            assert_eq!(connection.due(), None);
        }
    }

    #[test]
    fn a_long_outage_gets_one_note_and_so_does_its_end() {
        let (now, mut connection) = (Instant::now(), Connection::default());
        for (start, end) in [
            ("* Cannot connect (refused).", "* Connected."),
            ("* The connection is lost", "* The connection is back."),
        ] {
            connection.update(now, Some(Problem::Slow), "trying");
            connection.update(now + GRACE_PERIOD / 2, Some(Problem::Offline), "refused");
            assert_eq!(connection.due(), Some(now + GRACE_PERIOD));
            assert!(connection.report().unwrap().starts_with(start));
            for retry in [Problem::Slow, Problem::Offline] {
                connection.update(now, Some(retry), "retrying");
                assert_eq!(connection.due(), None);
            }
            assert_eq!(connection.update(now, None, ""), Some(end));
        }
    }
}
