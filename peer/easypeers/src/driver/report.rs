//! Reports to the application, through events and through the view. The view is the snapshot of the
//! status, the neighbours and the statistics that the application's handles read.
//!
//! `Report` also counts the statistics, and collects the failures from which `tracker_status`
//! computes the status. The loss of the pass overrides that status. Many methods only forward to
//! `TrackerStatus`, and are explained there.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use easypeers_core::mesh::Counters;
use easypeers_core::peer;
use easypeers_core::session::SessionError;
use easypeers_core::time::Mono;
use easypeers_proto::PeerId;
use easypeers_proto::wire::description::HelloError;

use super::action::Count;
use super::other_versions;
use super::tracker_status::{self, TrackerStatus};
use crate::event_queue::EventSender;
use crate::model::{
    ChannelBatch, Event, Message, PeerInfo, State, Stats, Status, TrackerUrl, View,
};
use crate::rt::Clock;
use crate::tracker::{TrackerEvent, TrackerId};

/// How out of date the statistics in the view may be.
const MAX_VIEW_AGE: Duration = Duration::from_millis(250);

/// The explanation for a failed handshake when this peer has no password or key.
///
/// The tracker has introduced the two peers because they use the same identifier (the hash of a
/// topic). But knowing only the identifier must not give access to a room that was joined by its
/// topic.
const NO_SHARED_TOPIC: &str = "the last link was refused: one of the two peers knows only the identifier \
    of the room, or the other has a key. Join with the same topic in place of the identifier, or give both \
    the same password or key";

/// The figures that the view takes from the other parts of the driver.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) max_peers: Option<usize>,
    pub(super) peers: Vec<PeerInfo>,
    pub(super) is_throttled: bool,
    pub(super) mesh: Counters,
    /// WebRTC connections made so far.
    pub(super) connections: u64,
    /// Bytes sent and received on all links so far.
    pub(super) traffic: (u64, u64),
    /// How many datagrams were dropped before sending. The application loses no data, because a
    /// newer value or a reliable copy follows.
    pub(super) datagrams_unsent: u64,
    /// Requests for new links that were dropped because a neighbour forwarded too many.
    pub(super) dropped_walks: u64,
    /// Protocol frames that were dropped because the room caused too many at once.
    pub(super) frames_over_budget: u64,
    /// The bytes that neighbours have received from us over QUIC, and the number of QUIC failures.
    pub(super) quic: (u64, u64),
}

/// Why a peer has no pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PassLoss {
    Expired,
    /// The backend has revoked this user's passes. It also does so to change the user's role, so
    /// only its answer to our next request shows whether the user was removed.
    Voided,
    /// The backend has revoked the pass, and has not issued a new one.
    Removed,
}

/// The statistics, the status, and the channels through which the application learns of them.
#[derive(Debug)]
pub(super) struct Report {
    clock: Clock,
    stats: Stats,
    trackers: TrackerStatus,
    /// This peer has a password or a key.
    has_secret: bool,
    pass_loss: Option<PassLoss>,
    /// The status that was last reported.
    status: Status,
    /// Whether we have logged that no tracker answers, and no tracker has answered since.
    has_warned_of_trackers: bool,
    timeout: Duration,
    /// How many messages of Easypeers 1 were dropped since the last `Event::Lagged`.
    lagged: u64,
    /// How many incomplete large messages have already been counted as dropped.
    lost: u64,
    /// When the view is written next.
    view_due: Option<Mono>,
    view: Arc<RwLock<View>>,
    events: EventSender,
}

impl Report {
    pub(super) fn new(
        clock: Clock,
        trackers: &[TrackerUrl],
        (max_peers, timeout): (usize, Duration),
        view: Arc<RwLock<View>>,
        events: EventSender,
    ) -> Self {
        let mut trackers = TrackerStatus::new(trackers);
        let stats = Stats {
            links_refused: SessionError::labels().map(|label| (label, 0)).collect(),
            ..Stats::default()
        };
        Self {
            clock,
            stats,
            status: trackers.status(0, max_peers),
            trackers,
            has_secret: false,
            pass_loss: None,
            has_warned_of_trackers: false,
            timeout,
            lagged: 0,
            lost: 0,
            view_due: None,
            view,
            events,
        }
    }

    /// Tells the application what happened.
    pub(super) fn tell(&self, event: Event) {
        self.events.send(event);
    }

    /// Bytes of messages that the application has not read.
    pub(super) fn unread(&self) -> usize {
        self.events.unread()
    }

    /// Gives the application a message.
    pub(super) fn deliver(&mut self, message: Message) {
        self.stats.messages_received += 1;
        self.tell(Event::Message(message));
    }

    /// Gives the application messages of a channel.
    pub(super) fn deliver_batch(&mut self, batch: ChannelBatch) {
        self.stats.messages_received += batch.messages.len() as u64;
        self.tell(Event::Channel(batch));
    }

    pub(super) fn count(&mut self, count: Count) {
        match count {
            Count::Sent => self.stats.messages_sent += 1,
            Count::Rejected => self.stats.rejected += 1,
            Count::Unsent(0) => {}
            Count::Unsent(unsent) => {
                self.stats.dropped += unsent;
                self.update_view();
            }
            Count::Dropped(dropped) => {
                self.stats.dropped += dropped;
                self.lagged += dropped;
                self.update_view();
            }
        }
    }

    /// Says whether this peer has a password or a key, which changes what a refused link means.
    pub(super) const fn with_secret(mut self, has_secret: bool) -> Self {
        self.has_secret = has_secret;
        self
    }

    /// Counts a link whose handshake was refused, and records the reason for the status.
    pub(super) fn on_refused(&mut self, error: SessionError) {
        self.count_refusal(error);
        let reason = match error.label() {
            "wrong_topic_key" if !self.has_secret => NO_SHARED_TOPIC.to_owned(),
            _ => format!("the last link was refused: {error}"),
        };
        let is_password = matches!(error.label(), "password" | "wrong_topic_key");
        self.trackers.note_failed(reason, is_password);
    }

    /// Notes an offer or an answer from a peer with another version of the protocol.
    pub(super) fn on_other_version(&mut self, peer: PeerId) {
        self.count_refusal(HelloError::OtherVersion.into());
        if !self.trackers.other_versions.is_any_here() {
            tracing::warn!(target: "easypeers::status", "{}", other_versions::ADVICE);
        }
        self.trackers.other_versions.note(self.clock.now(), peer);
    }

    /// Compares the trackers' new count with the number of other members on the list.
    pub(super) fn on_count(&mut self, listed: usize) {
        let counted = self.trackers.others().unwrap_or(0);
        self.trackers
            .other_versions
            .on_count(self.clock.now(), counted, listed);
    }

    fn count_refusal(&mut self, error: SessionError) {
        tracing::debug!(%error, reason = error.label(), "link refused");
        self.stats.rejected += 1;
        let mut refused = self.stats.links_refused.iter_mut();
        if let Some((_, count)) = refused.find(|(label, _)| *label == error.label()) {
            *count += 1;
        }
    }

    /// A connection to another peer failed.
    pub(super) fn on_failed(&mut self, reason: &str) {
        let reason = format!("the last connection failed: {reason}");
        self.trackers.note_failed(reason, false);
    }

    /// Records that the pass has expired or, with `is_removed`, that the backend has revoked it.
    pub(super) const fn on_pass_lost(&mut self, is_removed: bool) {
        self.pass_loss = Some(if is_removed {
            PassLoss::Voided
        } else {
            PassLoss::Expired
        });
    }

    /// Records that fetching a pass has failed. After a revocation, that means that the user was
    /// removed.
    pub(super) fn on_no_pass(&mut self) {
        if self.pass_loss == Some(PassLoss::Voided) {
            self.pass_loss = Some(PassLoss::Removed);
        }
    }

    /// Clears the failures that the lack of a pass has caused, because a new pass has arrived.
    pub(super) fn on_pass(&mut self) {
        if self.pass_loss.take().is_some() {
            self.trackers.forget_link_failures();
        }
        self.trackers.forget_pass_failures();
    }

    /// Tells the application that it has missed broadcasts which no member keeps any more.
    pub(super) fn on_missed(&self, count: u64) {
        self.tell(Event::Lagged(count));
    }

    /// A link has stopped answering.
    pub(super) const fn on_link_lost(&mut self) {
        self.trackers.note_link_lost();
    }

    /// Records why this peer cannot make any connection, or with `None` that it can again.
    pub(super) fn on_obstacle(&mut self, obstacle: Option<String>) {
        self.trackers.note_obstacle(obstacle);
    }

    pub(super) fn on_tracker(&mut self, event: &TrackerEvent) {
        self.trackers.note(event);
    }

    /// Returns a tracker whose redundancy has changed, and whether it is now redundant. A tracker
    /// is redundant if it already knows this peer through another connection, and another tracker
    /// works.
    pub(super) fn next_redundant(&mut self) -> Option<(TrackerId, bool)> {
        self.trackers.next_redundant()
    }

    pub(super) fn members(&self) -> Option<u32> {
        self.trackers.members()
    }

    pub(super) fn swarm_count(&self) -> peer::Count {
        self.trackers.count()
    }

    pub(super) fn outdate_count(&mut self) {
        self.trackers.outdate_count();
    }

    pub(super) fn is_lost(&self, tracker: TrackerId) -> bool {
        self.trackers.is_lost(tracker)
    }

    pub(super) fn is_connected(&self, tracker: TrackerId) -> bool {
        self.trackers.is_connected(tracker)
    }

    /// Records that the wall clock is this many milliseconds ahead of other members' clocks, or
    /// with `None` that it agrees with them.
    pub(super) fn on_clock(&mut self, ahead_ms: Option<i64>) {
        match ahead_ms {
            Some(ahead_ms) => tracing::warn!(
                "{}",
                tracker_status::clock_in_words(ahead_ms, self.status.links)
            ),
            None => tracing::info!("the clock agrees with those of other peers again"),
        }
        self.trackers.note_clock(ahead_ms);
    }

    pub(super) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    pub(super) const fn status(&self) -> &Status {
        &self.status
    }

    /// The human-readable reason for the current status.
    pub(super) fn reason(&self) -> &str {
        &self.status.reason
    }

    /// Records how many members the trackers still count although they have vanished from our
    /// member list. Returns whether that number has changed.
    pub(super) const fn set_out_of_reach(&mut self, count: usize) -> bool {
        std::mem::replace(&mut self.trackers.out_of_reach, count) != count
    }

    /// Recomputes the status, and returns it if it has changed. The caller must write the view
    /// before it sends the status event.
    ///
    /// `remark` is appended to the status's reason.
    pub(super) fn new_status(
        &mut self,
        links: usize,
        max_peers: usize,
        remark: Option<&str>,
    ) -> Option<Status> {
        let mut status = self.trackers.status(links, max_peers);
        status
            .reason
            .extend(remark.into_iter().flat_map(|remark| [", ", remark]));
        if self.pass_loss == Some(PassLoss::Removed) {
            status.state = State::Offline;
            status.code = "removed";
            "this user has been removed from the room".clone_into(&mut status.reason);
        } else if self.pass_loss == Some(PassLoss::Voided) {
            status.state = State::Connecting;
            status.code = "connecting";
            "fetching a new pass".clone_into(&mut status.reason);
        }
        (status != self.status).then(|| {
            self.status = status.clone();
            status
        })
    }

    /// Logs once for each outage that no tracker can be reached. A program that shows the status
    /// itself can switch off the log target `easypeers::status`.
    pub(super) fn warn_of_lost_trackers(&mut self, are_used: bool) {
        self.has_warned_of_trackers &= self.status.trackers == 0;
        if are_used
            && self.status.code == "no_tracker"
            && !std::mem::replace(&mut self.has_warned_of_trackers, true)
        {
            tracing::warn!(target: "easypeers::status", "{}", crate::visible(&self.status.reason));
        }
    }

    /// Schedules a write of the view, because the statistics have changed.
    pub(super) fn update_view(&mut self) {
        if self.view_due.is_none() {
            self.view_due = Some(self.clock.now() + MAX_VIEW_AGE);
        }
    }

    /// When [`write_view`](Self::write_view) is due.
    pub(super) const fn deadline(&self) -> Option<Mono> {
        self.view_due
    }

    /// Whether to write the view in this iteration of the event loop. The view may be written a
    /// little early, so that a busy peer needs no timer for it.
    pub(super) fn is_due(&self, now: Mono) -> bool {
        self.view_due
            .is_some_and(|due| due <= now + MAX_VIEW_AGE / 2)
    }

    /// Publishes the view, and then sends `Event::Lagged` if messages were dropped since the last
    /// write.
    pub(super) fn write_view(&mut self, snapshot: Snapshot) {
        let lost = snapshot.mesh.lost.saturating_sub(self.lost);
        self.lost = snapshot.mesh.lost;
        // The mesh has reported those of them that the application was waiting for.
        self.stats.dropped += lost;
        self.view_due = None;
        let stats = self.stats(&snapshot);
        let mut view = self.view.write().unwrap_or_else(PoisonError::into_inner);
        view.max_peers = snapshot.max_peers;
        view.timeout = self.timeout;
        view.status = self.status.clone();
        view.is_throttled = snapshot.is_throttled;
        view.peers = snapshot.peers;
        view.trackers = self.trackers.list();
        view.stats = stats;
        view.written = Clock::start();
        drop(view);
        let lagged = std::mem::take(&mut self.lagged);
        if lagged > 0 {
            self.tell(Event::Lagged(lagged));
        }
    }

    /// Writes the view of a peer that has left.
    pub(super) fn write_left(&self) {
        let mut view = self.view.write().unwrap_or_else(PoisonError::into_inner);
        view.set_left();
    }

    fn stats(&self, snapshot: &Snapshot) -> Stats {
        let (bytes_sent, bytes_received) = snapshot.traffic;
        Stats {
            links: snapshot.peers.len() as u64,
            members: self.trackers.members(),
            links_opened: snapshot.mesh.links_opened,
            connections_created: snapshot.connections,
            messages_forwarded: snapshot.mesh.forwarded,
            duplicates: snapshot.mesh.duplicates,
            rejected: self.stats.rejected + snapshot.mesh.rejected,
            dropped: self.stats.dropped + snapshot.datagrams_unsent,
            link_requests_dropped: snapshot.dropped_walks,
            frames_over_budget: snapshot.frames_over_budget,
            bytes_sent,
            bytes_received,
            quic_bytes_sent: snapshot.quic.0,
            quic_failures: snapshot.quic.1,
            ..self.stats.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::InfoHash;
    use easypeers_proto::crypto::admission::AuthError;
    use futures_util::FutureExt;

    use super::*;
    use crate::event_queue::EventReceiver;
    use crate::model::Options;

    fn report() -> (Report, EventReceiver) {
        let options = Options::default();
        let view = View::new(
            TrackerStatus::new(&options.trackers).status(0, 6),
            Vec::new(),
            PeerId::new([1; 20]),
            InfoHash::new([2; 20]),
            &options,
        );
        let events = EventSender::new();
        let receiver = events.downgrade().subscribe();
        let report = Report::new(
            Clock::start(),
            &options.trackers,
            (6, options.timeout),
            Arc::new(RwLock::new(view)),
            events,
        );
        (report, receiver)
    }

    fn snapshot() -> Snapshot {
        Snapshot {
            is_throttled: false,
            max_peers: None,
            peers: Vec::new(),
            mesh: Counters {
                duplicates: 5,
                lost: 1,
                ..Counters::default()
            },
            connections: 3,
            traffic: (10, 20),
            datagrams_unsent: 0,
            dropped_walks: 0,
            frames_over_budget: 0,
            quic: (0, 0),
        }
    }

    #[test]
    fn counts_of_all_parts_are_in_the_view() {
        let (mut report, _events) = report();
        report.count(Count::Sent);
        report.on_refused(AuthError::WrongTopicKey.into());
        report.write_view(snapshot());
        let stats = report.view.read().unwrap().stats.clone();
        assert_eq!((stats.messages_sent, stats.duplicates), (1, 5));
        assert_eq!(
            (stats.rejected, stats.refused("wrong_topic_key")),
            (1, Some(1))
        );
        assert_eq!(
            stats.refused("bad_signature"),
            Some(0),
            "every reason is there"
        );
        assert_eq!((stats.connections_created, stats.bytes_received), (3, 20));
    }

    #[tokio::test]
    async fn what_was_dropped_is_told_with_the_next_view() {
        let (mut report, mut events) = report();
        report.count(Count::Unsent(0));
        assert_eq!(report.deadline(), None);
        report.count(Count::Unsent(4));
        report.count(Count::Dropped(2));
        report.count(Count::Dropped(1));
        assert!(report.deadline().is_some());
        assert_eq!(events.recv().now_or_never(), None);
        report.write_view(snapshot());
        assert_eq!(events.recv().await, Some(Event::Lagged(3)));
        assert_eq!(report.deadline(), None);
    }

    #[test]
    fn a_state_is_told_once() {
        let (mut report, _events) = report();
        assert_eq!(report.new_status(0, 6, None), None);
        let status = report.new_status(1, 6, None).unwrap();
        assert_eq!(status.reason, report.reason());
        assert_eq!(report.new_status(1, 6, None), None);
        let remarked = report.new_status(1, 6, Some("a remark")).unwrap();
        assert_eq!(remarked.reason, format!("{}, a remark", status.reason));
    }

    #[test]
    fn a_peer_that_left_has_no_links() {
        let (mut report, _events) = report();
        report.write_view(snapshot());
        report.write_left();
        let status = report.view.read().unwrap().status.clone();
        assert_eq!((status.state, &*status.reason), (State::Offline, "left"));
    }
}
