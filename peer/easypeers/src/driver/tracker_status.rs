//! Computes the `Status` that the application sees: a state, a code and a human-readable reason.
//!
//! The inputs are the number of links (connections to other peers), recent connection failures, the
//! error of this device's clock, and the latest event from each tracker.
//!
//! The same records give the trackers' member count for the protocol core, and show which trackers
//! are redundant because two URLs lead to one server. An *announce* is the message with which a
//! peer joins a room (a *swarm*) at a tracker, and its response has the member count.

use std::time::Duration;

use easypeers_core::neighbors::CLOCK_TOLERANCE_MS;
use easypeers_core::peer::Count;
use easypeers_proto::tracker::refusal::RefusalCode;

use super::other_versions::{self, OtherVersions};
use crate::model::{State, Status, TrackerInfo, TrackerUrl};
use crate::socket::Cause;
use crate::tracker::{TrackerEvent, TrackerId};

/// A tracker counts as redundant after it has refused this many announces in a row because our peer
/// id is in use.
///
/// One refusal is not enough, because the tracker may still hold a connection that this peer has
/// just lost.
const REFUSALS_UNTIL_REDUNDANT: u8 = 2;

/// What is known of one tracker.
#[derive(Debug, Default)]
struct TrackerState {
    url: String,
    connected: bool,
    lost: Option<Loss>,
    /// Whether the tracker has refused the last connection because the application's backend has
    /// removed this user.
    is_removed: bool,
    /// The reason and the code of the tracker's last failure message.
    failure: Option<(String, Option<RefusalCode>)>,
    /// The number of members that the tracker counts in the swarm, including this peer.
    members: Option<u32>,
    /// Whether the tracker has answered or failed since the last `outdate_count`.
    is_fresh: bool,
    /// The tracker has just started, so its count may miss members that have not reconnected yet.
    is_starting: bool,
    /// How many announces in a row the tracker has refused because our peer id is in use.
    id_refusals: u8,
    /// The tracker already has this peer through another connection, and another tracker works.
    is_redundant: bool,
}

/// Why a tracker is not connected.
#[derive(Debug)]
struct Loss {
    reason: String,
    cause: Cause,
    /// The delay until the next attempt.
    retry_in: Option<Duration>,
}

impl TrackerState {
    fn is_lost_by(&self, cause: Cause) -> bool {
        self.lost.as_ref().is_some_and(|loss| loss.cause == cause)
    }
}

/// What is known of all trackers, and of the links that they led to.
#[derive(Debug)]
pub(super) struct TrackerStatus {
    all: Vec<TrackerState>,
    /// Why the last attempt to link has failed. It is cleared when a link is up.
    failed: Option<String>,
    /// Whether a handshake has failed because of a different password or key since this peer last
    /// had a link.
    is_password_wrong: bool,
    /// Whether our last link has stopped answering, and no tracker has reported a member count
    /// since.
    is_link_lost: bool,
    /// The warning about a different password has been logged. It appears only once.
    has_warned: bool,
    /// Why this peer can make no connection.
    obstacle: Option<String>,
    /// How many milliseconds our wall clock is ahead of other members' clocks. `None` if the
    /// difference is too small to report.
    clock_ahead_ms: Option<i64>,
    /// How many members the trackers still count although they have vanished from our member list.
    pub(super) out_of_reach: usize,
    pub(super) other_versions: OtherVersions,
    /// Whether the platform has WebRTC. This is cached, because in a browser the check is a call
    /// into JavaScript.
    has_webrtc: bool,
}

impl TrackerStatus {
    pub(super) fn new(urls: &[TrackerUrl]) -> Self {
        let known = urls.iter().map(|url| TrackerState {
            url: url.shown(),
            ..TrackerState::default()
        });
        Self {
            all: known.collect(),
            failed: None,
            is_password_wrong: false,
            is_link_lost: false,
            has_warned: false,
            obstacle: None,
            clock_ahead_ms: None,
            out_of_reach: 0,
            other_versions: OtherVersions::default(),
            has_webrtc: crate::link::has_webrtc(),
        }
    }

    /// Updates the state of the tracker from which the event came.
    pub(super) fn note(&mut self, event: &TrackerEvent) {
        let Some(known) = self.all.get_mut(event.tracker().index()) else {
            return;
        };
        known.is_fresh |= matches!(
            event,
            TrackerEvent::Lost {
                retry_in: Some(_),
                ..
            } | TrackerEvent::Announced { .. }
                | TrackerEvent::Failure { .. }
        );
        match event {
            TrackerEvent::Connected(_) => {
                known.connected = true;
                known.lost = None;
                known.is_removed = false;
            }
            TrackerEvent::Lost {
                error,
                code,
                cause,
                retry_in,
                ..
            } => {
                known.connected = false;
                known.members = None;
                known.lost = Some(Loss {
                    reason: error.clone(),
                    cause: *cause,
                    retry_in: *retry_in,
                });
                known.is_removed = *code == Some(RefusalCode::UserRemoved);
            }
            TrackerEvent::Announced {
                complete,
                incomplete,
                is_starting,
                ..
            } => {
                known.is_starting = *is_starting;
                self.is_link_lost = false;
                known.failure = None;
                known.id_refusals = 0;
                known.members = Some(complete.saturating_add(*incomplete));
                // If we are alone in the room now, the peer with the other password has left.
                self.is_password_wrong &= known.members > Some(1);
            }
            TrackerEvent::Failure { reason, code, .. } => {
                known.failure = Some((reason.clone(), *code));
                if *code == Some(RefusalCode::PeerIdInUse) {
                    known.id_refusals = known.id_refusals.saturating_add(1);
                }
            }
            TrackerEvent::Due(_)
            | TrackerEvent::Removed(..)
            | TrackerEvent::Gone(..)
            | TrackerEvent::Changed(..)
            | TrackerEvent::Offer { .. }
            | TrackerEvent::Answer { .. } => {}
        }
    }

    /// Finds a tracker whose redundancy has changed, and returns it with the new value.
    ///
    /// A tracker is redundant if it already knows this peer through another connection, and another
    /// tracker works. That happens when two URLs lead to the same server.
    pub(super) fn next_redundant(&mut self) -> Option<(TrackerId, bool)> {
        let works = |known: &TrackerState| {
            known.connected && known.members.is_some() && known.id_refusals == 0
        };
        let working = self.all.iter().filter(|known| works(known)).count();
        let mut all = self.all.iter_mut().enumerate();
        all.find_map(|(index, known)| {
            let others = working - usize::from(works(known));
            let is_redundant = known.id_refusals >= REFUSALS_UNTIL_REDUNDANT && others > 0;
            (is_redundant != known.is_redundant).then(|| {
                known.is_redundant = is_redundant;
                known.id_refusals = if is_redundant {
                    REFUSALS_UNTIL_REDUNDANT
                } else {
                    0
                };
                (TrackerId::new(index), is_redundant)
            })
        })
    }

    /// Records why an attempt to connect to a peer has failed.
    pub(super) fn note_failed(&mut self, reason: String, is_password: bool) {
        if is_password && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                "a peer in this room has another password or key, or only one of the two knows the topic behind the identifier, so it gets no link"
            );
        }
        self.failed = Some(reason);
        self.is_password_wrong |= is_password;
    }

    /// Forgets that trackers were unreachable for lack of a pass, because a new pass has arrived.
    pub(super) fn forget_pass_failures(&mut self) {
        for known in &mut self.all {
            known.lost.take_if(|loss| loss.cause == Cause::PassFailed);
        }
    }

    /// Forgets the link failures from a time when this peer had no valid pass (permission to be in
    /// the room), because they say nothing about the network.
    pub(super) fn forget_link_failures(&mut self) {
        self.failed = None;
        self.is_link_lost = false;
    }

    pub(super) const fn note_link_lost(&mut self) {
        self.is_link_lost = true;
    }

    /// Records why this peer cannot make any connection, or with `None` that it can again.
    pub(super) fn note_obstacle(&mut self, obstacle: Option<String>) {
        self.obstacle = obstacle;
    }

    /// Records how far the wall clock is ahead of other members' clocks, or with `None` that it
    /// agrees with them again.
    pub(super) const fn note_clock(&mut self, ahead_ms: Option<i64>) {
        self.clock_ahead_ms = ahead_ms;
    }

    /// Whether the last attempt to reach this tracker has failed, or its connection was lost.
    pub(super) fn is_lost(&self, tracker: TrackerId) -> bool {
        (self.all.get(tracker.index())).is_some_and(|known| known.lost.is_some())
    }

    pub(super) fn is_connected(&self, tracker: TrackerId) -> bool {
        (self.all.get(tracker.index())).is_some_and(|known| known.connected)
    }

    fn is_any_lost_by(&self, cause: Cause) -> bool {
        self.all.iter().any(|known| known.is_lost_by(cause))
    }

    fn any_connected(&self) -> bool {
        self.all.iter().any(|known| known.connected)
    }

    /// The state of each tracker, for the application.
    pub(super) fn list(&self) -> Vec<TrackerInfo> {
        let info = |known: &TrackerState| TrackerInfo {
            url: known.url.clone(),
            connected: known.connected,
            members: known.members,
            trouble: known
                .lost
                .as_ref()
                .map(in_words)
                .or_else(|| known.failure.as_ref().map(|(reason, _)| reason.clone())),
            is_port_closed: known.is_lost_by(Cause::NotListening),
        };
        self.all.iter().map(info).collect()
    }

    /// The highest member count that any tracker reports.
    pub(super) fn members(&self) -> Option<u32> {
        self.all.iter().filter_map(|known| known.members).max()
    }

    /// The number of members other than this peer.
    pub(super) fn others(&self) -> Option<usize> {
        let others = self.members()?.saturating_sub(1);
        Some(usize::try_from(others).unwrap_or(usize::MAX))
    }

    /// The member count for the core. It uses only what trackers have said since the last
    /// `outdate_count`, and is complete once every tracker has answered, failed or is redundant.
    pub(super) fn count(&self) -> Count {
        let fresh = || self.all.iter().filter(|tracker| tracker.is_fresh);
        let has_ended = |tracker: &TrackerState| {
            let has_said =
                tracker.members.is_some() || tracker.lost.is_some() || tracker.failure.is_some();
            tracker.is_redundant || (tracker.is_fresh && has_said)
        };
        let members = fresh().filter_map(|tracker| tracker.members).max();
        Count {
            others: members.map(|count| {
                self.other_versions
                    .discount(count.saturating_sub(1) as usize)
            }),
            is_complete: self.all.iter().all(has_ended),
            is_starting: fresh().any(|tracker| tracker.is_starting && tracker.members.is_some()),
            is_off: false,
        }
    }

    /// Excludes the counts so far from `count`, because the core has asked for fresh ones.
    pub(super) fn outdate_count(&mut self) {
        self.all
            .iter_mut()
            .for_each(|tracker| tracker.is_fresh = false);
    }

    /// Whether the clock is so far off that messages are refused. A smaller difference is mentioned
    /// in the reason, but does not change the state or the code.
    fn is_clock_wrong(&self) -> bool {
        self.clock_ahead_ms
            .is_some_and(|ahead| ahead.unsigned_abs() > CLOCK_TOLERANCE_MS)
    }

    /// The code of the status, which names the most important part of its reason. The arms of the
    /// `match` are in the order of importance.
    fn code(&self, state: State, links: usize) -> &'static str {
        let connected = self.all.iter().filter(|known| known.connected);
        let failure = connected.filter_map(|known| known.failure.as_ref()).next();
        let is_cut_off_by = |cause| !self.any_connected() && self.is_any_lost_by(cause);
        match (state, self.others()) {
            (State::Joined, _) => "connected",
            _ if is_cut_off_by(Cause::TokenFailed) => "token_failed",
            _ if is_cut_off_by(Cause::PassFailed) => "pass_failed",
            _ if !self.any_connected() && self.all.iter().any(|tracker| tracker.is_removed) => {
                "removed"
            }
            _ if is_cut_off_by(Cause::AccessRefused) => "tracker_refused",
            (State::Offline, _) => "no_tracker",
            _ if self.is_clock_wrong() => "wrong_clock",
            _ if links > 0 && !self.any_connected() => "no_tracker",
            _ if self.obstacle.is_some() => "no_network",
            (_, None) if matches!(failure, Some((_, Some(RefusalCode::PeerIdInUse)))) => {
                "identity_in_use"
            }
            (_, None) if failure.is_some() => "tracker_refused",
            _ if links > 0 => "few_links",
            (_, None) => "connecting",
            _ if self.is_password_wrong => "password_mismatch",
            _ if self.is_link_lost => "link_failed",
            (_, Some(0)) => "alone",
            _ if self.other_versions.is_any_here() => "other_version",
            _ if self.failed.is_some() => "link_failed",
            _ => "linking",
        }
    }

    /// The status of a peer that has `links` links and wants `max_peers`.
    ///
    /// `Joined` needs half of those links or one to every other member, a connected tracker, a
    /// clock that is not too far off, and no member out of reach. Any other peer with links is
    /// `Degraded`. If there is a link, this call also clears the recorded connection failures.
    pub(super) fn status(&mut self, links: usize, max_peers: usize) -> Status {
        let connected = self.any_connected();
        let tried = self.all.iter().any(|known| known.lost.is_some());
        let enough = links >= max_peers.div_ceil(2)
            || (links > 0
                && self
                    .others()
                    .is_some_and(|others| links >= self.other_versions.discount(others)));
        let state = match (links, connected) {
            (0, false) if tried => State::Offline,
            (0, _) => State::Connecting,
            (_, true) if enough && !self.is_clock_wrong() && self.out_of_reach == 0 => {
                State::Joined
            }
            _ => State::Degraded,
        };
        let is_announced = self.members().is_some();
        let failures = self.all.iter().filter(|known| known.connected);
        let failures: Vec<String> = failures
            .filter_map(|known| {
                Some(failure_in_words(
                    &known.url,
                    known.failure.as_ref()?,
                    is_announced,
                ))
            })
            .collect();
        let mut parts = Vec::new();
        if links > 0 {
            parts.push(format!("{links} of {max_peers} links"));
            match self.out_of_reach {
                0 => {}
                1 => parts.push("one member is out of reach".to_owned()),
                count => parts.push(format!("{count} members are out of reach")),
            }
        }
        self.is_link_lost &= links == 0;
        if !connected {
            parts.push(self.unreached());
        } else if self.is_link_lost {
            parts.push("the last link has stopped answering".to_owned());
        } else if links == 0 {
            match self.others() {
                Some(0) => parts.push("nobody else is here yet".to_owned()),
                Some(1) => parts.push("one other peer is here".to_owned()),
                Some(others) => parts.push(format!("{others} other peers are here")),
                None if failures.is_empty() => parts.push("announcing".to_owned()),
                None => {}
            }
        }
        // Failed attempts, including those with a wrong password, are reported only while there is
        // no link.
        self.failed = self.failed.take().filter(|_| links == 0);
        self.is_password_wrong &= links == 0;
        let obstacle = self.obstacle.as_ref();
        let obstacle = obstacle.map(|reason| format!("no connection can be made: {reason}"));
        parts.extend(obstacle.or_else(|| self.failed.clone()));
        parts.extend(
            self.other_versions
                .is_any_here()
                .then(|| other_versions::ADVICE.to_owned()),
        );
        parts.extend(
            self.clock_ahead_ms
                .map(|ahead_ms| clock_in_words(ahead_ms, links)),
        );
        parts.extend(failures);
        if connected && !self.has_webrtc && self.obstacle.is_none() {
            parts.push("links go through the tracker because there is no WebRTC here".to_owned());
        }
        Status {
            state,
            reason: parts.join(", "),
            code: self.code(state, links),
            links,
            trackers: self.all.iter().filter(|known| known.connected).count(),
        }
    }

    /// The reason while no tracker is connected: each tracker's failure, or the URLs that are being
    /// tried if none has failed yet.
    fn unreached(&self) -> String {
        let several: Vec<_> = self
            .all
            .iter()
            .filter_map(|known| Some((&known.url, known.lost.as_ref()?)))
            .collect();
        match several.as_slice() {
            [] => {
                let urls: Vec<&str> = self.all.iter().map(|known| known.url.as_str()).collect();
                format!("trying {}", urls.join(", "))
            }
            several => {
                let each = several
                    .iter()
                    .map(|(url, why)| format!("{url}: {}", in_words(why)));
                let each: Vec<String> = each.collect();
                // Do not say "no tracker reached" if a tracker has answered and refused access.
                match self.is_any_lost_by(Cause::AccessRefused) {
                    true => each.join("; "),
                    false => format!("no tracker reached: {}", each.join("; ")),
                }
            }
        }
    }
}

/// Describes a tracker's refusal.
///
/// "Peer id in use" normally means that another tab or process has our identity. But if another
/// tracker has accepted our announce (`is_announced`), this peer holds the id itself, because two
/// URLs lead to one server.
fn failure_in_words(
    url: &str,
    (failure, code): &(String, Option<RefusalCode>),
    is_announced: bool,
) -> String {
    if *code == Some(RefusalCode::PeerIdInUse) && !is_announced {
        return format!(
            "this identity is in use by another tab or process: close that one, or give each its own identity \
             ({url} says: {failure})"
        );
    }
    format!("{url} says: {failure}")
}

/// Describes the problem with a clock that is `ahead_ms` ahead of the clocks of our neighbours.
/// `links` is the number of neighbours.
pub(super) fn clock_in_words(ahead_ms: i64, links: usize) -> String {
    let seconds = ahead_ms.unsigned_abs().saturating_add(500) / 1000;
    let rounded = |unit: u64| (seconds + unit / 2) / unit;
    let off = match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", rounded(60)),
        7200..172_800 => format!("{} h", rounded(3600)),
        _ => format!("{} days", rounded(86_400)),
    };
    let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
    if ahead_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS {
        return format!(
            "the clock here is {off} {side} that of other peers, which works up to five minutes"
        );
    }
    if links <= 1 {
        return format!(
            "the clock here is {off} {side} the other peer's clock: one of the two is wrong, and messages may be \
             refused until it is set"
        );
    }
    format!(
        "the clock here is {off} {side} the other peers' clocks: set it, or they refuse messages"
    )
}

fn in_words(loss: &Loss) -> String {
    match loss.retry_in {
        Some(time) => {
            let seconds = (time.as_millis() as u64).div_ceil(1000);
            format!("{}, retrying in {seconds} s", loss.reason)
        }
        None => loss.reason.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use easypeers_core::tracker::TrackerId;

    fn trackers(urls: &[&str]) -> TrackerStatus {
        let urls: Vec<TrackerUrl> = urls.iter().map(|url| url.parse().unwrap()).collect();
        TrackerStatus::new(&urls)
    }

    fn lost(tracker: usize, seconds: u64) -> TrackerEvent {
        TrackerEvent::Lost {
            tracker: TrackerId::new(tracker),
            code: None,
            cause: Cause::NotListening,
            error: "connection refused".to_owned(),
            retry_in: Some(Duration::from_secs(seconds)),
        }
    }

    fn announced(incomplete: u32) -> TrackerEvent {
        TrackerEvent::Announced {
            tracker: TrackerId::new(0),
            complete: 0,
            incomplete,
            is_starting: false,
        }
    }

    #[test]
    fn words_for_every_state() {
        let mut trackers = trackers(&["ws://localhost:3000"]);
        let said = |trackers: &mut TrackerStatus, links| {
            let status = trackers.status(links, 6);
            (status.state, status.reason)
        };
        let (state, reason) = said(&mut trackers, 0);
        assert_eq!(state, State::Connecting);
        assert_eq!(reason, "trying ws://localhost:3000");
        trackers.note(&lost(0, 8));
        let expected =
            "no tracker reached: ws://localhost:3000: connection refused, retrying in 8 s";
        assert_eq!(
            said(&mut trackers, 0),
            (State::Offline, expected.to_owned())
        );
        let expected = format!("4 of 6 links, {expected}");
        assert_eq!(said(&mut trackers, 4), (State::Degraded, expected));
        trackers.note(&TrackerEvent::Lost {
            tracker: TrackerId::new(0),
            code: None,
            cause: Cause::Other,
            error: "switched off here".to_owned(),
            retry_in: None,
        });
        let expected = "no tracker reached: ws://localhost:3000: switched off here".to_owned();
        assert_eq!(said(&mut trackers, 0), (State::Offline, expected));
        trackers.note(&TrackerEvent::Connected(TrackerId::new(0)));
        assert_eq!(
            said(&mut trackers, 0),
            (State::Connecting, "announcing".to_owned())
        );
        let failure = TrackerEvent::Failure {
            tracker: TrackerId::new(0),
            reason: "ask the owner".to_owned(),
            code: None,
        };
        trackers.note(&failure);
        let expected = "ws://localhost:3000 says: ask the owner";
        assert_eq!(
            said(&mut trackers, 0),
            (State::Connecting, expected.to_owned())
        );
        let expected = format!("4 of 6 links, {expected}");
        assert_eq!(said(&mut trackers, 4), (State::Joined, expected));
        trackers.note(&announced(1));
        let expected = "nobody else is here yet".to_owned();
        assert_eq!(said(&mut trackers, 0), (State::Connecting, expected));
        trackers.note(&announced(2));
        assert_eq!(
            said(&mut trackers, 1),
            (State::Joined, "1 of 6 links".to_owned())
        );
        trackers.note_failed(
            "the last link was refused: another password".to_owned(),
            true,
        );
        let expected = "one other peer is here, the last link was refused: another password";
        assert_eq!(
            said(&mut trackers, 0),
            (State::Connecting, expected.to_owned())
        );
        trackers.note_obstacle(Some("no address".to_owned()));
        let expected = "one other peer is here, no connection can be made: no address";
        assert_eq!(said(&mut trackers, 0).1, expected);
        trackers.note_obstacle(None);
        trackers.note(&announced(20));
        assert_eq!(
            said(&mut trackers, 2),
            (State::Degraded, "2 of 6 links".to_owned())
        );
        assert_eq!(
            said(&mut trackers, 3),
            (State::Joined, "3 of 6 links".to_owned())
        );
    }

    #[test]
    fn a_code_for_every_reason() {
        let mut trackers = trackers(&["ws://localhost:3000"]);
        let tracker = TrackerId::new(0);
        let refusal = |reason: &str, code| TrackerEvent::Failure {
            code,
            tracker,
            reason: reason.to_owned(),
        };
        let no_access = |code| TrackerEvent::Lost {
            code,
            tracker,
            cause: Cause::AccessRefused,
            error: "this access token has expired".to_owned(),
            retry_in: Some(Duration::from_secs(1)),
        };
        assert_eq!(trackers.status(0, 6).code, "connecting");
        for (event, links, code) in [
            (lost(0, 1), 0, "no_tracker"),
            (no_access(Some(RefusalCode::UserRemoved)), 0, "removed"),
            (no_access(None), 0, "tracker_refused"),
            (no_access(None), 4, "tracker_refused"),
            (lost(0, 1), 4, "no_tracker"),
            (TrackerEvent::Connected(tracker), 0, "connecting"),
            (refusal("ask the owner", None), 0, "tracker_refused"),
            (
                refusal("taken", Some(RefusalCode::PeerIdInUse)),
                0,
                "identity_in_use",
            ),
            (announced(1), 0, "alone"),
            (announced(9), 3, "connected"),
            (announced(9), 1, "few_links"),
            (announced(9), 0, "linking"),
        ] {
            trackers.note(&event);
            assert_eq!(trackers.status(links, 6).code, code);
        }
        trackers.note_failed(String::new(), false);
        assert_eq!(trackers.status(0, 6).code, "link_failed");
        trackers.note_failed(String::new(), true);
        assert_eq!(trackers.status(0, 6).code, "password_mismatch");
        trackers.note(&announced(1));
        assert_eq!(trackers.status(0, 6).code, "alone");
        trackers.note_obstacle(Some(String::new()));
        assert_eq!(trackers.status(0, 6).code, "no_network");
        trackers.note_clock(Some(600_000));
        assert_eq!(trackers.status(3, 6).code, "wrong_clock");
    }

    #[test]
    fn a_tracker_that_has_this_peer_already_is_redundant_while_another_works() {
        let mut trackers = trackers(&["ws://a.example", "ws://b.example"]);
        let refused = TrackerEvent::Failure {
            tracker: TrackerId::new(1),
            reason: "taken".to_owned(),
            code: Some(RefusalCode::PeerIdInUse),
        };
        for tracker in 0..2 {
            trackers.note(&TrackerEvent::Connected(TrackerId::new(tracker)));
        }
        for _ in 0..3 {
            trackers.note(&refused);
        }
        assert_eq!(
            trackers.next_redundant(),
            None,
            "no other has taken an announce"
        );
        trackers.note(&announced(1));
        let second = TrackerId::new(1);
        assert_eq!(trackers.next_redundant(), Some((second, true)));
        assert_eq!(trackers.next_redundant(), None, "said once");
        trackers.note(&lost(0, 1));
        assert_eq!(trackers.next_redundant(), Some((second, false)));
        trackers.note(&TrackerEvent::Connected(TrackerId::new(0)));
        trackers.note(&announced(1));
        trackers.note(&refused);
        assert_eq!(
            trackers.next_redundant(),
            None,
            "one refusal may be due to a lost connection"
        );
    }

    #[test]
    fn one_dead_tracker_is_no_trouble_and_two_are_named() {
        let mut trackers = trackers(&["ws://a.example", "ws://b.example"]);
        trackers.note(&lost(0, 2));
        trackers.note(&lost(1, 3));
        let reason = trackers.status(0, 6).reason;
        assert!(
            reason.contains("a.example") && reason.contains("b.example"),
            "{reason}"
        );
        trackers.note(&TrackerEvent::Connected(TrackerId::new(1)));
        let status = trackers.status(3, 6);
        assert_eq!(
            (status.state, &*status.reason),
            (State::Joined, "3 of 6 links")
        );
        // The list of trackers still says it.
        let trouble = trackers.list().into_iter().map(|tracker| tracker.trouble);
        let refused = "connection refused, retrying in 2 s".to_owned();
        assert_eq!(trouble.collect::<Vec<_>>(), [Some(refused), None]);
    }

    #[test]
    fn a_wrong_clock_is_said_until_it_is_right() {
        let mut trackers = trackers(&["ws://a.example"]);
        trackers.note(&TrackerEvent::Connected(TrackerId::new(0)));
        assert_eq!(trackers.status(6, 6).state, State::Joined);
        trackers.note_clock(Some(-599_990));
        let status = trackers.status(6, 6);
        assert_eq!(status.state, State::Degraded);
        assert_eq!(
            status.reason,
            "6 of 6 links, the clock here is 10 min behind the other peers' clocks: set it, or they refuse messages"
        );
        let alone = trackers.status(1, 6).reason;
        assert!(
            alone.contains("10 min behind the other peer's clock: one of the two is wrong"),
            "{alone}"
        );
        for (ahead_ms, code) in [
            (70_000, "connected"),
            (-300_000, "connected"),
            (300_001, "wrong_clock"),
        ] {
            trackers.note_clock(Some(ahead_ms));
            let status = trackers.status(6, 6);
            assert_eq!(
                (status.code, status.reason.contains("the clock here")),
                (code, true)
            );
        }
        trackers.note_clock(None);
        assert_eq!(trackers.status(6, 6).state, State::Joined);
    }
}
