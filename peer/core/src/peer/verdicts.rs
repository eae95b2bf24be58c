//! Passes events to [`Liveness`](crate::liveness::Liveness), and carries out its verdicts.
//!
//! The events come from `healing`, `absence` and `waking`. A *hint* is a tracker's claim that a
//! member is gone, and a *report* is a neighbour's.

use easypeers_proto::wire::frame::Hidden;

use super::Peer;
use crate::liveness::{Event, Verdict};
use crate::reasons::ResyncReason;
use crate::time::ms;

impl Peer {
    /// Returns whether the event has led to a verdict.
    pub(super) fn tell_liveness(&mut self, event: Event) -> bool {
        let Some(verdict) = self.liveness.handle(self.now, event) else {
            return false;
        };
        match verdict {
            Verdict::Paused(pause) => self.on_pause(pause),
            Verdict::Check => {
                self.mesh.ping_all(self.now);
                // The application may read its standing before this turn ends.
                self.update_standing();
            }
            Verdict::Resynchronize(ResyncReason::TakenForCrashed) if !self.members.is_in() => {}
            Verdict::Resynchronize(reason) => {
                // The notice of a removal has come over a link, so the room is not empty.
                if reason != ResyncReason::TakenForCrashed {
                    self.ask_trackers(false);
                }
                self.resynchronize(reason);
            }
            Verdict::ReplaceLinks => self.replace_links(),
            Verdict::CloseLinks(silent_since) => self.close_dead_links(silent_since),
            Verdict::SayHidden(interval) => {
                self.tell_neighbors(None, Hidden::new(ms(interval)).into());
            }
            Verdict::Ping(member) => _ = self.mesh.ping_member(self.now, member),
            Verdict::BelieveHint(member) => {
                if self.members.note_hint(self.now.mono, member) {
                    self.watch(member);
                    self.mesh.note_crash(self.now.mono);
                }
            }
            Verdict::VoidHint(member) => self.members.void_hint(member),
            Verdict::Report(member) => self.report_neighbor(member),
            Verdict::Remove(member) => self.remove_neighbor(member),
            Verdict::Excuse(away, from) => {
                self.members.void_hint(away.member);
                self.tell_neighbors(from, away.into());
            }
        }
        true
    }
}
