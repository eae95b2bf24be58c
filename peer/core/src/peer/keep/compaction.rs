//! The part of an attempt that replaces the log by a snapshot.

use super::{Goal, Job, Keeper, Question, Step};
use crate::count::add;
use crate::time::Mono;

/// The store keeps the records that its last snapshot replaced, so it takes two snapshots in a row to be rid of them.
const SNAPSHOTS_TO_PURGE: u8 = 2;

/// Snapshots that one call of the application tries. One fails if another member's arrives first.
const MAX_SNAPSHOT_TRIES: u8 = 8;

impl Keeper {
    /// A snapshot is made only right after the document has had the whole log, so it cannot lack a record.
    pub(super) fn compact(&mut self, now: Mono, goal: Goal) {
        let is_fresh = self.is_whole && (goal == Goal::CompactForTracker || goal == self.goal);
        self.goal = goal;
        let Some(log) = &mut self.log else {
            return;
        };
        if !is_fresh {
            log.rewind();
            self.load(now);
        } else if log.count > 0 && (log.wants_snapshot || self.goal != Goal::CompactForTracker) {
            self.start(Step::Snapshot, Some(Job::Ask(Question::Snapshot)));
        } else {
            self.on_compacted(now, true);
        }
    }

    /// The store has taken the snapshot or needs none, or else it has taken another member's first.
    pub(super) fn on_compacted(&mut self, now: Mono, is_accepted: bool) {
        match self.goal.clone() {
            Goal::MakeRoom(trouble) => {
                self.goal = Goal::Verify(trouble);
                self.load(now);
            }
            Goal::Purge { tries, in_a_row } => {
                let tries = tries.saturating_add(1);
                let in_a_row = if is_accepted {
                    in_a_row.saturating_add(1)
                } else {
                    0
                };
                if in_a_row < SNAPSHOTS_TO_PURGE && tries < MAX_SNAPSHOT_TRIES {
                    return self.compact(now, Goal::Purge { tries, in_a_row });
                }
                add(
                    &mut self.progress.compactions,
                    (in_a_row == SNAPSHOTS_TO_PURGE).into(),
                );
                self.end(now, None);
            }
            _ => self.end(now, None),
        }
    }
}
