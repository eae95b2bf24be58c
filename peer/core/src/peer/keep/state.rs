//! Lets a keeper persist a shared state in the tracker's store.
//!
//! A keeper maintains the log of records that stores one document. It asks its document to merge
//! records and to encode unsaved changes (see [`Question`]). Shared states live in the core, so
//! this module answers for them without involving the driver.
//!
//! A record contains a list of writes, in the format that members send to each other.

use super::job::Question;
use crate::state::Tables;

/// Tracks which writes of one shared state are in the store.
#[derive(Debug)]
pub(super) struct KeptState {
    /// The writes that are known to be in the log.
    pub(super) stored: Tables,
    /// The writes that are being appended. They move to `stored` once the store has acknowledged
    /// them.
    sent: Vec<u8>,
    /// A copy of the states from the moment at which the peer switched to another room. The switch
    /// clears the peer's own tables, which then fill with the other room's data. The keeper uses
    /// this copy until the peer returns, so that it saves the last changes and never mixes the two
    /// rooms.
    pub(super) home_tables: Option<Tables>,
}

impl KeptState {
    pub(super) const fn new() -> Self {
        Self {
            stored: Tables::new(|_| true),
            sent: Vec::new(),
            home_tables: None,
        }
    }

    /// Answers a question about the state `name`. [`Question`] describes the bytes that are
    /// returned.
    pub(super) fn answer(
        &mut self,
        question: Question,
        name: &str,
        tables: &mut Tables,
        wall_ms: u64,
    ) -> Vec<u8> {
        let tables = self.home_tables.as_mut().unwrap_or(tables);
        match question {
            Question::Merge { contents, is_whole } => {
                if is_whole {
                    self.stored = Self::new().stored;
                }
                let version = tables.version();
                let take = |content: &Vec<u8>| {
                    // Only the merge into the real tables decides whether the record is valid.
                    let _ = self.stored.merge(name, content, wall_ms);
                    u8::from(tables.merge(name, content, wall_ms) == Ok(0))
                };
                let taken = contents.iter().map(take).collect();
                tables.has_news_from_store |= tables.version() != version;
                taken
            }
            Question::Unsaved { .. } => {
                self.sent = tables.lacking_in(name, &self.stored, false);
                self.sent.clone()
            }
            Question::Appended => {
                let _ = self
                    .stored
                    .merge(name, &std::mem::take(&mut self.sent), wall_ms);
                Vec::new()
            }
            Question::Snapshot => tables.encode(name, 0),
        }
    }
}
