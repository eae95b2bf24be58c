//! Connects the member list, the trackers and the mesh, so that a room recovers quickly from a
//! crash or a partition.
//!
//! A neighbour *reports* a member that it can no longer reach. The member is then removed from the
//! list, unless it *refutes* the report in time.
//!
//! **A crash.** A tracker sends a *hint* when a member's connection has ended without a goodbye.
//! Peers do not trust a tracker, so a hint alone removes nobody:
//!
//! 1. The member's neighbours send it a PING. Anything that it sends from then on voids the hint.
//! 2. A neighbour that hears nothing reports the member as usual.
//! 3. A member that is both hinted and reported has less time than usual to refute the report.
//!
//! A hint counts for nothing if the member's page is hidden, or if the member returns to a tracker
//! (see `absence`). A host that misses its heartbeat is pinged and reported in the same way (see
//! `host_timeout`). If this peer learns that it was itself removed after a hint, it resynchronises.
//!
//! **A partition.** [`Search`](super::search::Search) decides when to look for the other part. A
//! link that brings members back is a *bridge*, which the mesh keeps.
//!
//! **A partition without a broken link.** Links that are closed on purpose cause no report, but
//! they too can be the last ones between two parts. The only sign is that one part loses the root
//! of the broadcast tree, so that part reports the root.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::search::Reach;
use super::{Outgoing, Peer, Turn};
use crate::liveness::{Cause, Event, WatchFacts};
use crate::members::Members;
use crate::mesh::LinkId;
use crate::message::Class;
use crate::reasons::CloseReason;
use crate::time::{Mono, Now, ms};

impl Peer {
    /// Handles a tracker's hint that the connections of these peers have ended without a goodbye.
    pub fn on_gone(&mut self, now: Now, peers: &[PeerId]) {
        self.set_time(now);
        // Under overload, silence says little.
        if self.mesh.is_overloaded(now.mono) {
            return;
        }
        for &member in peers {
            if let Some(incarnation) = self.incarnation_of(member) {
                self.tell_liveness(Event::Hinted(member, incarnation));
            }
        }
    }

    /// Sends a PING to a member if it is a neighbour, and reports it unless it answers.
    pub(super) fn watch(&mut self, member: PeerId) {
        if let Some(timeout) = self.mesh.ping_member(self.now, member) {
            self.tell_liveness(Event::Pinged(member, timeout));
        }
    }

    /// Notes that an offer or an answer of this peer has arrived.
    pub(super) fn on_introduced(&mut self, now: Mono, peer: PeerId) {
        self.introduced_at = Some(now);
        if self.members.get(peer).is_none() {
            self.room.election.on_unknown_peer(now);
        }
    }

    /// Handles an offer or an answer that a member has sent through a tracker.
    ///
    /// If our link to the member is silent, the member has given that link up. We close the link,
    /// because we would otherwise refuse the new one.
    pub(super) fn on_met_at_tracker(&mut self, member: PeerId, is_answer: bool) {
        let now = self.now.mono;
        self.on_returning(member);
        let Some((link, heard_at)) = self.mesh.last_heard_from(member) else {
            return;
        };
        let age = self.mesh.age_when_last_heard(member).unwrap_or_default();
        let times = (heard_at.saturating_sub(age), heard_at);
        if (self.liveness).has_abandoned_link(now, member, times, is_answer)
            || self.mesh.is_unresponsive(now, link)
        {
            self.close_link(link, CloseReason::Abandoned);
            self.members.report_member(now, member);
            self.on_returning(member);
        }
    }

    /// Notes that the connection whose loss was just handled has broken, so that its tracker
    /// may tell the room that this peer is gone.
    pub fn on_tracker_broken(&mut self) {
        self.tell_liveness(Event::TrackerBroken);
    }

    /// Handles the end of a connection to a tracker: discards all hints, and checks whether our own
    /// links still work.
    ///
    /// Whatever has cut this peer off from the tracker may have cut the hinted members off just
    /// before.
    pub(super) fn on_tracker_lost(&mut self) {
        let has_rank_to_lose = self.members.is_in() && self.members.digest().count > 1;
        self.search.on_tracker_lost();
        self.members.void_all_hints();
        self.tell_liveness(Event::TrackerLost { has_rank_to_lose });
        self.check_self(Cause::TrackerLost, Duration::ZERO);
    }

    /// Tells liveness the state of each neighbour that has yet to answer the PING of `watch`.
    pub(super) fn advance_watched(&mut self) {
        for (member, since) in self.liveness.watched().collect::<Vec<_>>() {
            let is_online = match self.is_pair() {
                true => self.room.election.is_only_guest(since),
                false => ms(self.mesh.answered_at()) >= ms(since),
            };
            let facts = self.mesh.last_heard_from(member).map(|(_, heard_at)| {
                let (life, list_time) = self.members.life(self.now.mono, member);
                WatchFacts {
                    heard_at,
                    life,
                    list_time,
                    is_online,
                }
            });
            self.tell_liveness(Event::Watched(member, facts));
        }
    }

    fn is_pair(&self) -> bool {
        self.members.digest().count == 2
    }

    pub(super) fn report_neighbor(&mut self, member: PeerId) {
        self.members.report_member(self.now.mono, member);
        // If the member has only changed its network, it is waiting for a replacement of its link.
        if let Some((link, _)) = self.mesh.last_heard_from(member)
            && self.members.is_hinted(member)
        {
            self.mesh.doubt(link);
        }
        // A removal by the host's timeout needs evidence that this peer is online. Another
        // neighbour's answer shows that. In a room of two, only a tracker can.
        match self.is_pair() {
            _ if !self.members.has_host_timeout(member) => {}
            true => self.ask_trackers(false),
            false => self.mesh.ping_all(self.now),
        }
    }

    pub(super) fn remove_neighbor(&mut self, member: PeerId) {
        if let Some((link, _)) = self.mesh.last_heard_from(member) {
            // A member that is only stalled will read this notice right after the report. Without
            // the notice, it would just refute the report and carry on.
            let notice = Outgoing::Frame(Members::removal_notice());
            self.send(vec![link], notice, Class::Control, Turn::First);
            self.close_link(link, CloseReason::Removed);
        }
    }

    /// Whether a member has vanished from the list without a goodbye, or has been reported.
    pub(super) fn has_lost(&self, member: PeerId) -> bool {
        self.search.is_missing(member) || self.members.suspects(member)
    }

    /// Tells the mesh if this new link may be the only one to another part of the room.
    pub(super) fn note_bridge(&mut self, link: LinkId, peer: PeerId) {
        if self.search.is_running() || self.has_lost(peer) || self.liveness.awaits_answer() {
            self.mesh.note_bridge(link);
        }
    }

    /// Reports the root of the tree if this peer has lost its path to it, and no report explains
    /// that. A root that is within reach refutes the report before the search makes its first
    /// offer.
    fn report_lost_root(&mut self) {
        if let Some(root) = self.mesh.take_lost_root()
            && self.members.suspect_count() == 0
            && self.mesh.neighbors().next().is_some()
            && self.members.report_prefix(self.now.mono, root)
        {
            self.search.on_root_lost();
            self.mesh.note_possible_partition(self.now);
        }
    }

    /// Runs the search for the other part of a partitioned room. When a round of the search is due,
    /// this peer may publish an offer through a tracker.
    pub(super) fn advance_search(&mut self) {
        self.report_lost_root();
        let listed = self.members.digest().count;
        let suspects = self.members.unreachable_count();
        let reach = Reach {
            reachable: (listed as usize).saturating_sub(suspects).max(1),
            suspects,
            max_peers: self.mesh.max_peers(),
            has_list: self.members.is_in() && listed > 1 && !self.members.is_partial(),
        };
        if let Some(probability) = self.search.advance(self.now.mono, reach)
            && !self.members.has_left()
            && !self.lacks_pass()
        {
            self.signal.offer_by_chance(self.now.mono, probability);
        }
    }

    /// How many members the trackers still count although they have vanished from the list. It is
    /// zero unless they are a notable part of the room.
    #[must_use]
    pub const fn out_of_reach(&self) -> usize {
        self.search.out_of_reach()
    }

    /// Whether this peer has lost members and cannot reach a tracker, so that it should try often
    /// to reconnect.
    #[must_use]
    pub const fn is_cut_off(&self) -> bool {
        self.search.needs_tracker()
    }
}
