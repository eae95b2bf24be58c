//! One document's log at a tracker: contents go in and come out, and only sealed records travel.
//!
//! Invariant: a compaction keeps every record that was not read, by carrying it along unchanged.

use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::kept::{DocumentKeys, bundle, unbundle};
use easypeers_proto::store::{Action, Answer, Mark, START};
use easypeers_proto::tracker::hints::{self, Prefix};

use super::job::{Job, Question};

/// A load fails when no byte has arrived for this long. One that makes progress may take any time.
const LOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for a write, and bytes for which it gets a second more.
const BASE_WRITE_TIMEOUT: Duration = Duration::from_secs(15);
const MIN_UPLOAD_BYTES_PER_SECOND: usize = 20_000;

/// The first bytes of a record, which have its nonce. No other record has the same.
const RECORD_HEAD_LEN: usize = 13;

/// A load whose contents the document is taking.
#[derive(Debug, Default)]
struct PendingLoad {
    is_whole: bool,
    count: usize,
    last: Option<Mark>,
    wants_snapshot: bool,
    /// The records that could be opened, and the others.
    sealed: Vec<Vec<u8>>,
    unreadable: Vec<Vec<u8>>,
}

#[derive(Debug)]
pub(super) struct Log {
    info_hash: InfoHash,
    pub(super) keys: DocumentKeys,
    /// The last record that was read.
    mark: Mark,
    /// The heads of the records that were appended since, and of the one that is being appended.
    appended: Vec<Vec<u8>>,
    appending: Vec<u8>,
    loaded: PendingLoad,
    /// Records up to the mark, and those of them that cannot be read.
    pub(super) count: usize,
    pub(super) unreadable: Vec<Vec<u8>>,
    /// As the last answer said.
    pub(super) wants_snapshot: bool,
}

impl Log {
    pub(super) fn new(info_hash: InfoHash, keys: DocumentKeys) -> Self {
        Self {
            info_hash,
            keys,
            mark: START,
            appended: Vec::new(),
            appending: Vec::new(),
            loaded: PendingLoad::default(),
            count: 0,
            unreadable: Vec::new(),
            wants_snapshot: false,
        }
    }

    pub(super) fn can_write(&self) -> bool {
        self.keys.can_write()
    }

    /// How hints name this document.
    pub(super) fn prefix(&self) -> Prefix {
        hints::prefix(&self.keys.name)
    }

    pub(super) fn erase_request(&self) -> Vec<u8> {
        self.keys.erase_request(self.info_hash)
    }

    /// Makes the next load read everything.
    pub(super) const fn rewind(&mut self) {
        self.mark = START;
    }

    /// Asks for the records that the document has not had.
    pub(super) fn load(&self) -> Job {
        self.post(Action::Load { after: self.mark })
    }

    /// Opens the records for the document. `None` if the log is back at a backup, and has to be loaded in whole.
    pub(super) fn on_loaded(&mut self, answer: &Answer<'_>) -> Option<Question> {
        let is_whole = answer.is_whole || self.mark == START;
        let has = |head: &Vec<u8>| answer.records.iter().any(|(_, it)| it.starts_with(head));
        if !is_whole && !self.appended.iter().all(has) {
            self.rewind();
            return None;
        }
        self.loaded = PendingLoad {
            is_whole,
            count: answer.records.len(),
            last: answer.records.last().map(|(mark, _)| *mark),
            wants_snapshot: answer.wants_snapshot,
            ..PendingLoad::default()
        };
        let mut contents = Vec::new();
        for part in answer.records.iter().flat_map(|(_, it)| unbundle(it)) {
            let content = self.keys.open(part);
            match content {
                Some(_) => self.loaded.sealed.push(part.to_vec()),
                None => self.loaded.unreadable.push(part.to_vec()),
            }
            contents.extend(content);
        }
        Some(Question::Merge { contents, is_whole })
    }

    /// The document has said which contents it took. Returns whether they were the whole log.
    pub(super) fn on_merged(&mut self, taken: &[u8]) -> bool {
        let mut loaded = std::mem::take(&mut self.loaded);
        if loaded.is_whole {
            (self.mark, self.count, self.unreadable) = (START, 0, Vec::new());
        }
        self.unreadable.append(&mut loaded.unreadable);
        for (at, record) in loaded.sealed.into_iter().enumerate() {
            if taken.get(at) != Some(&1) {
                self.unreadable.push(record);
            }
        }
        self.count = self.count.saturating_add(loaded.count);
        self.mark = loaded.last.unwrap_or(self.mark);
        self.appended.clear();
        self.wants_snapshot = loaded.wants_snapshot;
        loaded.is_whole
    }

    pub(super) fn append(&mut self, content: &[u8], nonce: [u8; 12]) -> Job {
        let record = self.keys.seal(content, nonce);
        self.appending = record.iter().take(RECORD_HEAD_LEN).copied().collect();
        self.post(Action::Append { record: &record })
    }

    /// The last content is on the tracker's disk.
    pub(super) fn on_appended(&mut self, answer: &Answer<'_>) {
        self.wants_snapshot = answer.wants_snapshot;
        self.appended.push(std::mem::take(&mut self.appending));
    }

    /// Replaces the records that were read by a snapshot, unless another member is faster.
    pub(super) fn compact(&mut self, content: &[u8], nonce: [u8; 12]) -> Job {
        let mut snapshot = self.keys.seal(content, nonce);
        if !self.unreadable.is_empty() {
            snapshot = bundle(&[&[snapshot][..], &self.unreadable].concat());
        }
        self.wants_snapshot = false;
        let (through, snapshot) = (self.mark, &*snapshot);
        self.post(Action::Compact { through, snapshot })
    }

    fn post(&self, action: Action<'_>) -> Job {
        let request = self.keys.request(self.info_hash, action);
        let time = match action {
            Action::Load { .. } => LOAD_IDLE_TIMEOUT,
            _ => {
                BASE_WRITE_TIMEOUT
                    + Duration::from_secs((request.len() / MIN_UPLOAD_BYTES_PER_SECOND) as u64)
            }
        };
        Job::Post(request, time)
    }
}
