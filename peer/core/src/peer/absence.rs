//! Keeps a silent member on the application's list while it is expected back, and tells the room to
//! do the same. [`Absences`](crate::liveness::Absences) explains the rules.
//!
//! A phone freezes a hidden browser tab (a *page*), which looks like a crash: a tracker sends a
//! *hint* that the member is gone, and its neighbours *report* it to the room. A page therefore
//! sends a HIDDEN frame when it is hidden. If it then falls silent, its neighbours *excuse* it with
//! an AWAY frame, which is flooded through the room and cancels the hint.
//!
//! There are two lists. The *member list*, from which the host is chosen, still removes the member
//! at the usual time. The *application's list* keeps the member until the excuse ends, and the
//! member is *away* meanwhile. An excuse applies to one *incarnation*, which is the version number
//! of the member's signed entry in the member list.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{Away, Frame, Hidden};

use super::{Outgoing, Output, Peer, Surroundings, Turn};
use crate::mesh::{LinkId, Neighbor};
use crate::message::Class;
use crate::reasons::{Explanation, LeaveReason};
use crate::time::ms;

impl Peer {
    /// Whether a member is off the member list, but still on the application's.
    pub(super) fn is_away(&self, member: PeerId) -> bool {
        self.liveness.absences.away_with(member).is_some()
    }

    /// Whether a member has left, and is not expected back.
    pub(super) fn is_gone(&self, member: PeerId) -> bool {
        self.members.is_gone(member) && !self.is_away(member)
    }

    /// The incarnation of a member that is listed or away.
    fn incarnation_of(&self, member: PeerId) -> Option<u64> {
        let listed = self.members.get(member).map(|record| record.incarnation());
        listed.or_else(|| self.liveness.absences.away_with(member))
    }

    fn tell_neighbors(&mut self, except: Option<LinkId>, frame: Frame) {
        let neighbors = self.mesh.member_neighbors().into_iter();
        let mut links: Vec<LinkId> = neighbors.map(|neighbor| neighbor.link).collect();
        links.retain(|link| Some(*link) != except);
        if !links.is_empty() {
            self.send(links, Outgoing::Frame(frame), Class::Control, Turn::First);
        }
    }

    /// Tells a new neighbour whether our page is hidden, and whom the room is waiting for. If it is
    /// our only neighbour, we may have been cut off until now.
    pub(super) fn tell_absences(&mut self, link: LinkId) {
        let absences = &mut self.liveness.absences;
        if self.mesh.neighbors().nth(1).is_none() {
            absences.on_own_interruption(self.now.mono);
        }
        let hidden =
            (absences.interval_for_new_link()).map(|interval| Hidden::new(ms(interval)).into());
        let excuses = (absences.excuses(self.now.mono)).map(|(member, incarnation, remaining)| {
            Away::new(member, incarnation, ms(remaining).max(1)).into()
        });
        for frame in hidden.into_iter().chain(excuses).collect::<Vec<_>>() {
            self.send(
                vec![link],
                Outgoing::Frame(frame),
                Class::Control,
                Turn::First,
            );
        }
    }

    pub(super) fn on_hidden(&mut self, from: PeerId, frame: Hidden) {
        let interval = Duration::from_millis(frame.interval_ms);
        self.liveness
            .absences
            .on_hidden(self.now.mono, from, interval);
    }

    /// Handles a neighbour's excuse, unless it is for another incarnation than the one that we
    /// know.
    pub(super) fn on_away(&mut self, from: Neighbor, frame: Away) {
        if self.incarnation_of(frame.member) == Some(frame.incarnation) {
            self.excuse(Some(from.link), frame);
        }
    }

    /// Applies an excuse, and forwards it if it is new. `from` is `None` for our own excuses.
    ///
    /// A remaining time of 0 means that the member is connecting again.
    fn excuse(&mut self, from: Option<LinkId>, frame: Away) {
        let remaining = Duration::from_millis(frame.remaining_ms);
        let absences = &mut self.liveness.absences;
        if absences.excuse(self.now.mono, frame.member, frame.incarnation, remaining) {
            self.members.void_hint(frame.member);
            self.tell_neighbors(from, frame.into());
        }
    }

    /// Excuses a member that has been reported, if it is a neighbour whose page is hidden.
    pub(super) fn excuse_if_hidden(&mut self, member: PeerId) {
        let patience = self.liveness.absences.patience_with(self.now.mono, member);
        if let Some((incarnation, patience)) = self.incarnation_of(member).zip(patience) {
            self.excuse(None, Away::new(member, incarnation, ms(patience).max(1)));
        }
    }

    /// Tells the room that a member which seemed to be gone has shown up at a tracker.
    pub(super) fn on_returning(&mut self, member: PeerId) {
        let seems_gone = self.members.is_hinted(member) || self.members.suspects(member);
        if (seems_gone || self.is_away(member))
            && let Some(incarnation) = self.incarnation_of(member)
        {
            self.excuse(None, Away::new(member, incarnation, 0));
        }
    }

    /// Notes a tracker's hint, unless the member is expected back. Returns whether the hint counts,
    /// in which case the caller pings the member and reports it if it stays silent.
    pub(super) fn note_hint(&mut self, member: PeerId) -> bool {
        let Some(incarnation) = self.incarnation_of(member) else {
            return false;
        };
        if self
            .liveness
            .absences
            .ignores_hint(self.now.mono, member, incarnation)
        {
            // The answer to this PING, or its absence, shows whether the page was frozen when its
            // socket to the tracker closed.
            self.mesh.ping_member(self.now, member);
            return false;
        }
        self.members.note_hint(self.now.mono, member)
    }

    /// Keeps a member on the application's list although the member list has removed it, if it is
    /// expected back. Returns whether the member is now away.
    pub(super) fn keep_if_expected(&mut self, record: &Record, reason: LeaveReason) -> bool {
        let member = record.address();
        if matches!(reason, LeaveReason::Goodbye | LeaveReason::PassVoid) {
            self.liveness.absences.end(member);
            return false;
        }
        self.excuse_if_hidden(member);
        if !(self.liveness.absences).on_lost(self.now.mono, member, record.incarnation()) {
            return false;
        }
        if reason == LeaveReason::HostTimeout {
            // The application has asked for quick answers, so requests do not wait for this host.
            self.requests.on_left(member, &mut self.out);
        }
        self.out
            .push_back(Output::Explain(Explanation::Away(member)));
        self.find_host();
        true
    }

    /// Empties the member list, because this peer has had no link for some time.
    ///
    /// A member that nobody has reported was not a neighbour, and may be well. If a tracker counts
    /// other members, the application keeps listing it while this peer looks for new links.
    pub(super) fn forget_unreachable(&mut self) {
        let is_unreported = |record: &Arc<Record>| !self.members.suspects(record.address());
        if self.room.election.count.others > Some(0) && self.members.list().any(is_unreported) {
            self.liveness.absences.start_catching_up(self.now.mono);
        }
        self.members.forget_others(self.now.mono);
    }

    /// Takes a member that is away off the application's list.
    pub(super) fn stop_waiting_for(&mut self, member: PeerId, reason: LeaveReason) {
        if self.liveness.absences.end(member) {
            self.out
                .push_back(Output::Explain(Explanation::Leave(member, reason)));
            self.hide(member);
        }
    }

    /// Stops waiting for those members that are away and for which `matches` returns `true`.
    pub(super) fn stop_waiting_if(
        &mut self,
        reason: LeaveReason,
        matches: impl Fn(PeerId) -> bool,
    ) {
        let away = self.liveness.absences.away();
        for member in away.filter(|member| matches(*member)).collect::<Vec<_>>() {
            self.stop_waiting_for(member, reason);
        }
    }

    /// Tells the neighbours whether our page is hidden, and ends the absences whose time is up.
    pub(super) fn advance_absences(&mut self, around: &dyn Surroundings) {
        let now = self.now.mono;
        let (absences, mesh) = (&mut self.liveness.absences, &self.mesh);
        absences.note_links(now, |member| Some(mesh.last_heard_from(member)?.1));
        // After a pause of our own, every member that we lose counts as away, until we have caught
        // up with the room.
        if self.members.is_in() && !self.liveness.self_check.is_in_doubt(now) {
            absences.finish_catching_up(now);
        } else if self.room.election.count.others.is_some() {
            absences.keep_catching_up(now);
        }
        if let Some(interval) = absences.set_hidden(now, around.is_throttled()) {
            self.tell_neighbors(None, Hidden::new(ms(interval)).into());
        }
        for member in self.liveness.absences.overdue(now) {
            self.stop_waiting_for(member, LeaveReason::NotBack);
        }
    }
}
