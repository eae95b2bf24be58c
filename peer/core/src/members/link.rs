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
const RECORDS: Rate = Rate::new(100.0, 4000.0);

/// Reports of one neighbour that are passed on. A partition can lose a whole list at once.
const REPORTS: Rate = Rate::new(10.0, 2000.0);

/// Time for two lists that differ by the latest news to agree by themselves.
const SETTLE: Duration = Duration::from_secs(3);

/// Time before a neighbour whose answer brought nothing is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Link {
    pub(super) peer: PeerId,
    /// One side has said goodbye, so its end says nothing about the member.
    pub(super) is_leaving: bool,
    /// The neighbour's digest, and when it arrived.
    pub(super) roster: Option<(Roster, Mono)>,
    /// The neighbour was in before we knew of it, so it may come from another part of the room. It has not been asked since.
    pub(super) is_stranger: bool,
    /// When it got our INDEX, unless the answer brought something new.
    pub(super) asked: Option<Mono>,
    /// The answer to our INDEX has not ended yet, or has just ended.
    pub(super) is_awaited: bool,
    pub(super) has_answered: bool,
    /// Whether the neighbour was in when it made that answer. The record with which it comes in may overtake the answer.
    pub(super) was_in: bool,
    /// While we are not in: we have the neighbour's list, and whether the neighbour and whether anybody was in then.
    pub(super) fetched: Option<(bool, bool)>,
    pub(super) records: Vec<Arc<Record>>,
    pub(super) lost: Vec<(PeerId, u64)>,
    pub(super) present: Present,
    /// The neighbour's reports about members whose records we do not have yet. The oldest is forgotten.
    pub(super) early_reports: Vec<(PeerId, u64)>,
    checks: TokenBucket,
    reports: TokenBucket,
}

impl Link {
    pub(super) fn new(now: Mono, peer: PeerId) -> Self {
        Self {
            peer,
            is_leaving: false,
            roster: None,
            is_stranger: false,
            asked: None,
            is_awaited: false,
            has_answered: false,
            was_in: false,
            fetched: None,
            records: Vec::new(),
            lost: Vec::new(),
            present: Present::default(),
            early_reports: Vec::new(),
            checks: TokenBucket::full(now, RECORDS),
            reports: TokenBucket::full(now, REPORTS),
        }
    }

    pub(super) fn may_check(&mut self, now: Mono) -> bool {
        self.checks.take(now, RECORDS)
    }

    pub(super) fn may_report(&mut self, now: Mono) -> bool {
        self.reports.take(now, REPORTS)
    }

    /// Keeps a report until its record arrives. A newcomer may be the only way on which the report can reach its member.
    pub(super) fn keep_report(&mut self, address: PeerId, incarnation: u64) {
        if self.early_reports.len() == MAX_RECORDS {
            self.early_reports.remove(0);
        }
        self.early_reports.push((address, incarnation));
    }

    /// The incarnation of this member that the neighbour had reported before we knew the member.
    pub(super) fn take_report(&mut self, address: PeerId) -> Option<u64> {
        let at = self.early_reports.iter().position(|it| it.0 == address)?;
        Some(self.early_reports.remove(at).1)
    }

    /// When to ask this neighbour for the records that we lack. Our list last `changed` and `shrunk` at these times.
    pub(super) fn ask_at(&self, ours: Roster, changed: Mono, shrunk: Mono) -> Option<Mono> {
        let (theirs, told) = self.roster.filter(|(theirs, _)| *theirs != ours)?;
        let ready = match theirs.count.cmp(&ours.count) {
            // No news is under way that would make the lists agree.
            _ if self.is_stranger => told,
            // It asks us first.
            std::cmp::Ordering::Less => return None,
            std::cmp::Ordering::Equal => changed.max(told) + SETTLE,
            std::cmp::Ordering::Greater if told < shrunk => shrunk + SETTLE,
            std::cmp::Ordering::Greater => told,
        };
        Some(
            self.asked
                .map_or(ready, |asked| ready.max(asked + ASK_AGAIN)),
        )
    }

    /// A frame of the answer to our INDEX has arrived.
    pub(super) fn on_answer(&mut self, records: &[Arc<Record>]) {
        if let Some(own) = records.iter().find(|it| it.address() == self.peer) {
            self.was_in = rank::of(own).is_some();
        }
        if records.len() < per_frame(records) {
            self.has_answered = std::mem::take(&mut self.is_awaited);
        }
    }

    pub(super) const fn is_unasked(&self) -> bool {
        self.fetched.is_none() && !self.is_awaited
    }

    pub(super) const fn has_news(&self) -> bool {
        let has_answers = self.present.is_call || !self.present.prefixes.is_empty();
        has_answers || !self.records.is_empty() || !self.lost.is_empty()
    }

    /// Queues a record in place of an older one of the same member.
    pub(super) fn add_record(&mut self, record: &Arc<Record>) {
        self.forget_records(record);
        self.records.push(Arc::clone(record));
    }

    /// The neighbour has this record, or is about to get it. It needs neither a copy nor an older one.
    pub(super) fn forget_records(&mut self, record: &Record) {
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
pub(super) fn per_frame(records: &[Arc<Record>]) -> usize {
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
    let (mut records, mut lost) = (records.chunks(per_frame(records)), lost.chunks(MAX_RECORDS));
    while records.len() > 0 || lost.len() > 0 {
        let mut frame = Members::default();
        frame.is_news = is_news;
        frame.records = records.next().unwrap_or_default().to_vec();
        frame.lost = lost.next().unwrap_or_default().to_vec();
        out.push_back(Output::Send(link, frame.into()));
    }
}
