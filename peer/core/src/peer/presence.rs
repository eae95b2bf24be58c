//! Keeps a member's values between its `join` and its `leave`.
//!
//! A value with `latest` is its author's current value. The application therefore gets it only
//! while the author is on its list, and gets it again after each `join`. A member that restarts
//! begins a new *run*, and the values of its earlier run do not count any more.
//!
//! A goodbye and the broadcasts before it take different paths. So the goodbye says where its
//! author's logs end, and the `leave` waits for those broadcasts. A goodbye in the middle of an
//! upload counts as a crash, because that broadcast will never be complete.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::{Record, Run};

use super::{Origin, Output, Peer};
use crate::broadcast::Fate;
use crate::map::Map;
use crate::reasons::LeaveReason;
use crate::time::Mono;

/// How long a `leave` waits for broadcasts that have not begun to arrive, and for how many round
/// trips on top of that.
const LAST_BROADCASTS_TIMEOUT: Duration = Duration::from_secs(3);
const LAST_BROADCASTS_ROUND_TRIPS: u32 = 4;

/// A goodbye names the end of a log only if that was written this recently. Members have had older
/// broadcasts long ago, or have forgotten the log.
const RECENT_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(super) struct Presence {
    /// The members on the application's list, each with the epoch of its run.
    runs: Map<PeerId, u64>,
    /// Those of them that have said goodbye, and until when their broadcasts are expected.
    leaving: Map<PeerId, (Run, Mono)>,
}

impl Presence {
    /// Whether the application has had this member's `join`, and not its `leave`.
    pub(super) fn has(&self, member: PeerId) -> bool {
        self.runs.contains_key(&member)
    }

    pub(super) fn deadline(&self, now: Mono) -> Option<Mono> {
        let ends = self.leaving.values().map(|(_, until)| *until);
        ends.filter(|until| now < *until).min()
    }
}

impl Peer {
    /// Reports a member's `join` or its new record, and then its current values.
    pub(super) fn list(&mut self, record: Arc<Record>) {
        let (member, epoch) = (record.address(), record.run().epoch);
        if self.presence.leaving.contains_key(&member) {
            self.report_leave(member);
        }
        self.out.push_back(Output::Listed(record));
        self.set_run(member, Some(epoch));
    }

    /// Reports a member's `leave`, as soon as the broadcasts before its goodbye are delivered, and
    /// those that we are fetching after an absence.
    pub(super) fn unlist(&mut self, member: PeerId) {
        let mut goodbye = self.members.goodbye_of(member);
        if goodbye.take_if(|run| run.is_cut_short).is_some() {
            self.mesh.on_author_gone(Some(member), Fate::Left);
        }
        // Without a tracker, it may be this peer that is cut off.
        if self.room.election.count.others.is_some() && self.members.is_lost(member) {
            // A member that has lost its pass is disconnected, and may return with a new one.
            let fate = match self.members.why_gone(member) {
                LeaveReason::Crashed | LeaveReason::PassVoid => Fate::Disconnected,
                _ => Fate::Frozen,
            };
            // The last other member takes along what it held of earlier authors.
            let author = (self.members.digest().count > 1).then_some(member);
            self.mesh.on_author_gone(author, fate);
        }
        let run = self.presence.runs.get(&member).and_then(|&epoch| {
            // A goodbye that was said during our absence does not reach us.
            let missed = (self.mesh.is_catching_up(member, epoch)).then(|| Run {
                epoch,
                ..Run::default()
            });
            goodbye.or(missed)
        });
        match run {
            Some(run) => {
                let path = self.mesh.median_round_trip() * LAST_BROADCASTS_ROUND_TRIPS;
                let until = self.now.mono + LAST_BROADCASTS_TIMEOUT + path;
                (self.presence.leaving).get_or_insert_with(member, || (run, until));
                self.advance_presence();
            }
            None => self.report_leave(member),
        }
    }

    pub(super) fn advance_presence(&mut self) {
        let listed = self.members.digest().count as usize;
        self.mesh.set_list(listed, !self.members.is_partial());
        let is_expected = |author| self.awaits_join(author) && !self.blocked.contains(&author);
        if self.mesh.has_all_joins(&is_expected) {
            self.mesh.on_all_joins(self.now);
        }
        // A frozen author keeps its socket, so the tracker would count more members than we list.
        if (self.room.election.count.others).is_some_and(|others| others < listed) {
            self.mesh.expect_no_author_back();
        }
        let is_done = |(member, (run, until)): &(&PeerId, &(Run, Mono))| {
            let (is_overdue, is_linked) = (self.now.mono >= *until, self.is_linked());
            // Without a link, a download may stall for any length of time.
            (is_overdue && !is_linked)
                || !self
                    .mesh
                    .has_more_of(**member, *run, is_linked && !is_overdue)
        };
        let done = self.presence.leaving.iter().filter(is_done);
        for member in done.map(|(member, _)| *member).collect::<Vec<_>>() {
            self.report_leave(member);
        }
    }

    /// Reports the `leave` that still waits for an earlier run of this message's author.
    pub(super) fn end_earlier_run(&mut self, origin: Origin) {
        if (self.presence.leaving.get(&origin.from))
            .is_some_and(|(run, _)| run.epoch < origin.epoch)
        {
            self.report_leave(origin.from);
        }
    }

    fn report_leave(&mut self, member: PeerId) {
        self.presence.leaving.remove(&member);
        self.seen.on_leave(member);
        self.set_run(member, None);
        self.out.push_back(Output::Unlisted(member));
    }

    pub(super) fn set_run(&mut self, member: PeerId, epoch: Option<u64>) {
        let old = match epoch {
            Some(epoch) => self.presence.runs.insert(member, epoch),
            None => self.presence.runs.remove(&member),
        };
        if old != epoch {
            self.mesh.set_run(self.now, member, old, epoch);
        }
    }

    /// Whether a value with `latest` comes from the current run of a member on the application's
    /// list. A value may be the first sign of a new run.
    pub(super) fn is_current(&mut self, origin: Origin) -> bool {
        let Some(&epoch) = self.presence.runs.get(&origin.from) else {
            return self.members.is_partial() && !self.members.is_gone(origin.from);
        };
        self.set_run(origin.from, Some(epoch.max(origin.epoch)));
        epoch <= origin.epoch
    }

    /// Says goodbye to the members.
    pub(super) fn say_goodbye(&mut self) {
        let since_ms = self.now.wall_ms.saturating_sub(RECENT_MS);
        self.members.ending.log_ends = self.signer.places.ends_since(since_ms);
        self.members.ending.is_cut_short = self.mesh.is_uploading();
        self.members.leave();
    }
}
