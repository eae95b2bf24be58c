//! A shared state as a kept document. The content of a record is a list of writes, as members send them to each other.

use super::job::Question;
use crate::state::Tables;

#[derive(Debug)]
pub(super) struct KeptState {
    /// What the log is known to have.
    pub(super) stored: Tables,
    /// The last answer to `Unsaved`.
    sent: Vec<u8>,
    /// While the peer is in another swarm: the state as it was in that of the topic.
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
                    // The tables have the last word on what is valid.
                    let _ = self.stored.merge(name, content, wall_ms);
                    u8::from(tables.merge(name, content, wall_ms) == Ok(0))
                };
                let taken = contents.iter().map(take).collect();
                tables.has_news_from_store |= tables.version() != version;
                taken
            }
            Question::Unsaved { .. } => {
                self.sent = tables.lacking_in(name, &self.stored);
                self.sent.clone()
            }
            Question::Appended => {
                let _ = (self.stored).merge(name, &std::mem::take(&mut self.sent), wall_ms);
                Vec::new()
            }
            Question::Snapshot => tables.encode(name, 0),
        }
    }
}
