//! The member list's state for one link: the queued news, the progress of comparing lists with the
//! neighbour, and the neighbour's rate limits.
//!
//! *News* consists of members' signed *records*, of *reports* that a member's link has broken, and
//! of roll calls and their answers. To compare lists, neighbours exchange *digests* (a length and a
//! hash). A member then sends an *index* of the records that it has, and the *reply* contains the
//! missing ones. A member is *in* once it has entered the room.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{MAX_MEMBERS, MAX_RECORDS, Members, Present, Report, Roster};

use super::{Output, Outputs, rank};
use crate::mesh::LinkId;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// Limits how many records we verify for one neighbour. The burst covers a full list twice, and the
/// rate covers a room that fills the list in 20 s.
const SIGNATURE_CHECK_RATE: Rate = Rate::new(100.0, 4000.0);

/// Limits how many reports we accept from one neighbour. The burst covers a partition that cuts off
/// a full list.
const REPORT_RATE: Rate = Rate::new(10.0, 2000.0);

/// How long we delay an index when news that is still in flight may make the two lists agree.
const WAIT_FOR_NEWS: Duration = Duration::from_secs(3);

/// The time before we send another index to a neighbour whose reply brought nothing new.
const INDEX_RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Link {
    pub(super) peer: PeerId,
    /// The link is being closed on purpose, so the neighbour is not reported when it closes.
    pub(super) is_leaving: bool,
    /// The neighbour's digest, and when it arrived.
    pub(super) roster: Option<(Roster, Mono)>,
    /// The neighbour may come from the other side of a partition, because it was already in when we
    /// learned of it, or because we lost members while we had no link. Sending it an index clears
    /// this flag.
    pub(super) may_be_from_partition: bool,
    /// Our last index was sent because of `may_be_from_partition`, so the unknown members in its
    /// reply are forwarded as news.
    pub(super) reply_is_news: bool,
    /// When we last sent an index. A reply that brings a new record clears this, so the next index
    /// need not wait.
    pub(super) index_sent_at: Option<Mono>,
    /// We have sent an index, and the last frame of the reply has not arrived yet.
    pub(super) awaits_reply: bool,
    /// The reply is complete, and `ask_neighbors` has not seen that yet.
    pub(super) has_reply_ended: bool,
    /// Whether the neighbour was in when it replied. Our list cannot tell us, because the record
    /// with which the neighbour entered may overtake an earlier reply.
    pub(super) was_in_at_reply: bool,
    /// Set once we have the neighbour's list while we are entering. The flags say whether the
    /// neighbour was in at that time, and whether any listed member was.
    pub(super) fetched: Option<(bool, bool)>,
    /// The records for the next batch.
    pub(super) records: Vec<Arc<Record>>,
    /// The reports for the next batch.
    pub(super) lost: Vec<Report>,
    /// The next batch tells the neighbour that we have removed it as crashed.
    pub(super) is_removed: bool,
    /// The roll call and the answers for the next batch.
    pub(super) present: Present,
    /// The neighbour's reports about members whose records we do not have yet. When the list is
    /// full, the oldest report is dropped.
    pub(super) early_reports: Vec<Report>,
    signature_checks: TokenBucket,
    reports: TokenBucket,
}

impl Link {
    pub(super) fn new(now: Mono, peer: PeerId) -> Self {
        Self {
            peer,
            is_leaving: false,
            roster: None,
            may_be_from_partition: false,
            reply_is_news: false,
            index_sent_at: None,
            awaits_reply: false,
            has_reply_ended: false,
            was_in_at_reply: false,
            fetched: None,
            records: Vec::new(),
            lost: Vec::new(),
            is_removed: false,
            present: Present::default(),
            early_reports: Vec::new(),
            signature_checks: TokenBucket::full(now, SIGNATURE_CHECK_RATE),
            reports: TokenBucket::full(now, REPORT_RATE),
        }
    }

    pub(super) fn may_verify(&mut self, now: Mono) -> bool {
        self.signature_checks.take(now, SIGNATURE_CHECK_RATE)
    }

    pub(super) fn may_report(&mut self, now: Mono) -> bool {
        self.reports.take(now, REPORT_RATE)
    }

    /// Keeps a report until the member's record arrives. We may be the only path on which the
    /// report can reach that member.
    pub(super) fn keep_early_report(&mut self, report: Report) {
        if self.early_reports.len() == MAX_RECORDS {
            self.early_reports.remove(0);
        }
        self.early_reports.push(report);
    }

    /// Removes an early report about this member, and returns it.
    pub(super) fn take_early_report(&mut self, address: PeerId) -> Option<Report> {
        let at = self
            .early_reports
            .iter()
            .position(|report| report.member == address)?;
        Some(self.early_reports.remove(at))
    }

    /// When to send this neighbour an index, or `None` if its digest gives no reason to.
    /// `changed_at` and `shrunk_at` say when our list last changed and last lost a member.
    pub(super) fn index_due_at(
        &self,
        ours: Roster,
        changed_at: Mono,
        shrunk_at: Mono,
    ) -> Option<Mono> {
        let (theirs, received_at) = self.roster.filter(|(theirs, _)| *theirs != ours)?;
        let ready = match theirs.count.cmp(&ours.count) {
            // After a partition, no news is in flight that would make the lists agree.
            _ if self.may_be_from_partition => received_at,
            // The side with the shorter list sends its index first.
            std::cmp::Ordering::Less => return None,
            std::cmp::Ordering::Equal => changed_at.max(received_at) + WAIT_FOR_NEWS,
            // The neighbour's list may be longer only because it has not heard of a leave yet.
            std::cmp::Ordering::Greater if received_at < shrunk_at => shrunk_at + WAIT_FOR_NEWS,
            std::cmp::Ordering::Greater => received_at,
        };
        Some(self.index_sent_at.map_or(ready, |index_sent_at| {
            ready.max(index_sent_at + INDEX_RETRY_INTERVAL)
        }))
    }

    /// Handles one frame of the reply to our index. A frame that is not full is the last.
    pub(super) fn on_reply(&mut self, records: &[Arc<Record>]) {
        if let Some(own) = records.iter().find(|record| record.address() == self.peer) {
            self.was_in_at_reply = rank::of(own).is_some();
        }
        if records.len() < records_per_frame(records) {
            self.has_reply_ended = std::mem::take(&mut self.awaits_reply);
        }
    }

    /// Whether we still have to request this neighbour's list while we are entering.
    pub(super) const fn needs_index(&self) -> bool {
        self.fetched.is_none() && !self.awaits_reply
    }

    pub(super) const fn has_news(&self) -> bool {
        let has_answers = self.present.is_call || !self.present.prefixes.is_empty();
        has_answers || !self.records.is_empty() || !self.lost.is_empty()
    }

    /// Queues a record in place of an older one of the same member.
    pub(super) fn queue_record(&mut self, record: &Arc<Record>) {
        self.unqueue_up_to(record);
        self.records.push(Arc::clone(record));
    }

    /// Removes this record and older ones of its member from the queue, because the neighbour has
    /// the record or is about to get it.
    pub(super) fn unqueue_up_to(&mut self, record: &Record) {
        let (address, incarnation) = (record.address(), record.incarnation());
        self.records
            .retain(|queued| queued.address() != address || queued.incarnation() > incarnation);
    }

    /// Sends all queued news.
    pub(super) fn flush(&mut self, id: LinkId, out: &mut Outputs) {
        let (records, lost) = (
            std::mem::take(&mut self.records),
            std::mem::take(&mut self.lost),
        );
        send_members(id, true, &records, &lost, out);
        if std::mem::take(&mut self.is_removed) {
            out.push_back(Output::Send(id, super::Members::removal_notice()));
        }
        if self.has_news() {
            self.present.prefixes.truncate(MAX_MEMBERS + 1);
            out.push_back(Output::Send(id, std::mem::take(&mut self.present).into()));
        }
    }
}

/// How many of these records make a full frame. Records with passes are larger, so fewer fit.
pub(super) fn records_per_frame(records: &[Arc<Record>]) -> usize {
    match records.first().and_then(|record| record.pass()) {
        Some(_) => MAX_RECORDS / 2,
        None => MAX_RECORDS,
    }
}

/// Sends records and reports in as many frames as they need.
pub(super) fn send_members(
    link: LinkId,
    is_news: bool,
    records: &[Arc<Record>],
    lost: &[Report],
    out: &mut Outputs,
) {
    let (mut records, mut lost) = (
        records.chunks(records_per_frame(records)),
        lost.chunks(MAX_RECORDS),
    );
    while records.len() > 0 || lost.len() > 0 {
        let frame = Members {
            is_news,
            records: records.next().unwrap_or_default().to_vec(),
            lost: lost.next().unwrap_or_default().to_vec(),
            ..Members::default()
        };
        out.push_back(Output::Send(link, frame.into()));
    }
}
