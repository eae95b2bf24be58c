//! What the member list keeps for one link: what waits to be passed on along it, and how the list at its other end compares.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{MAX_MEMBERS, MAX_RECORDS, Members, Present, Roster};

use super::{Output, Outputs, rank};
use crate::mesh::LinkId;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// Signatures that one neighbour can have checked: a whole list twice, and a large topic that fills in 20 s.
const SIGNATURE_CHECK_RATE: Rate = Rate::new(100.0, 4000.0);

/// Reports of one neighbour that are passed on. A partition can lose a whole list at once.
const REPORT_RATE: Rate = Rate::new(10.0, 2000.0);

/// Time for two lists that differ by the latest news to agree by themselves.
const WAIT_FOR_NEWS: Duration = Duration::from_secs(3);

/// Time before a neighbour whose answer brought nothing is asked again.
const INDEX_RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Link {
    pub(super) peer: PeerId,
    /// One side has said goodbye, so its end says nothing about the member.
    pub(super) is_leaving: bool,
    /// The neighbour's digest, and when it arrived.
    pub(super) roster: Option<(Roster, Mono)>,
    /// The neighbour was in before we knew of it, so it may come from another part of the room. It has not been asked since.
    pub(super) may_be_from_partition: bool,
    /// When it got our INDEX, unless the answer brought something new.
    pub(super) index_sent_at: Option<Mono>,
    /// The answer to our INDEX has not ended yet, or has just ended.
    pub(super) awaits_reply: bool,
    pub(super) has_reply_ended: bool,
    /// Whether the neighbour was in when it made that answer. The record with which it comes in may overtake the answer.
    pub(super) was_in_at_reply: bool,
    /// While we are not in: we have the neighbour's list, and whether the neighbour and whether anybody was in then.
    pub(super) fetched: Option<(bool, bool)>,
    pub(super) records: Vec<Arc<Record>>,
    pub(super) lost: Vec<(PeerId, u64)>,
    pub(super) present: Present,
    /// The neighbour's reports about members whose records we do not have yet. The oldest is forgotten.
    pub(super) early_reports: Vec<(PeerId, u64)>,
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
            index_sent_at: None,
            awaits_reply: false,
            has_reply_ended: false,
            was_in_at_reply: false,
            fetched: None,
            records: Vec::new(),
            lost: Vec::new(),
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

    /// Keeps a report until its record arrives. A newcomer may be the only way on which the report can reach its member.
    pub(super) fn keep_early_report(&mut self, address: PeerId, incarnation: u64) {
        if self.early_reports.len() == MAX_RECORDS {
            self.early_reports.remove(0);
        }
        self.early_reports.push((address, incarnation));
    }

    /// The incarnation of this member that the neighbour had reported before we knew the member.
    pub(super) fn take_early_report(&mut self, address: PeerId) -> Option<u64> {
        let at = self.early_reports.iter().position(|it| it.0 == address)?;
        Some(self.early_reports.remove(at).1)
    }

    /// When to ask this neighbour for the records that we lack. Our list last `changed_at` and `shrunk_at` at these times.
    pub(super) fn index_due_at(
        &self,
        ours: Roster,
        changed_at: Mono,
        shrunk_at: Mono,
    ) -> Option<Mono> {
        let (theirs, received_at) = self.roster.filter(|(theirs, _)| *theirs != ours)?;
        let ready = match theirs.count.cmp(&ours.count) {
            // No news is under way that would make the lists agree.
            _ if self.may_be_from_partition => received_at,
            // It asks us first.
            std::cmp::Ordering::Less => return None,
            std::cmp::Ordering::Equal => changed_at.max(received_at) + WAIT_FOR_NEWS,
            std::cmp::Ordering::Greater if received_at < shrunk_at => shrunk_at + WAIT_FOR_NEWS,
            std::cmp::Ordering::Greater => received_at,
        };
        Some(self.index_sent_at.map_or(ready, |index_sent_at| {
            ready.max(index_sent_at + INDEX_RETRY_INTERVAL)
        }))
    }

    /// A frame of the answer to our INDEX has arrived.
    pub(super) fn on_reply(&mut self, records: &[Arc<Record>]) {
        if let Some(own) = records.iter().find(|it| it.address() == self.peer) {
            self.was_in_at_reply = rank::of(own).is_some();
        }
        if records.len() < records_per_frame(records) {
            self.has_reply_ended = std::mem::take(&mut self.awaits_reply);
        }
    }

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

    /// The neighbour has this record, or is about to get it. It needs neither a copy nor an older one.
    pub(super) fn unqueue_up_to(&mut self, record: &Record) {
        let (address, incarnation) = (record.address(), record.incarnation());
        (self.records).retain(|it| it.address() != address || it.incarnation() > incarnation);
    }

    /// Sends what waits.
    pub(super) fn flush(&mut self, id: LinkId, out: &mut Outputs) {
        let (records, lost) = (
            std::mem::take(&mut self.records),
            std::mem::take(&mut self.lost),
        );
        send_members(id, true, &records, &lost, out);
        if self.has_news() {
            self.present.prefixes.truncate(MAX_MEMBERS + 1);
            out.push_back(Output::Send(id, std::mem::take(&mut self.present).into()));
        }
    }
}

/// How many of these records make a full frame.
pub(super) fn records_per_frame(records: &[Arc<Record>]) -> usize {
    match records.first().and_then(|it| it.pass()) {
        Some(_) => MAX_RECORDS / 2,
        None => MAX_RECORDS,
    }
}

/// Sends records and reports in as many frames as they need.
pub(super) fn send_members(
    link: LinkId,
    is_news: bool,
    records: &[Arc<Record>],
    lost: &[(PeerId, u64)],
    out: &mut Outputs,
) {
    let (mut records, mut lost) = (
        records.chunks(records_per_frame(records)),
        lost.chunks(MAX_RECORDS),
    );
    while records.len() > 0 || lost.len() > 0 {
        let mut frame = Members::default();
        frame.is_news = is_news;
        frame.records = records.next().unwrap_or_default().to_vec();
        frame.lost = lost.next().unwrap_or_default().to_vec();
        out.push_back(Output::Send(link, frame.into()));
    }
}
