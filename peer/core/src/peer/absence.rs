//! Keeps a silent member on the application's list while it is expected back, and tells the room to
//! do the same. [`Liveness`](crate::liveness::Liveness) makes the decisions.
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
use crate::liveness::Event;
use crate::mesh::{LinkId, Neighbor};
use crate::message::Class;
use crate::reasons::{Explanation, LeaveReason};

impl Peer {
    /// Whether a member is off the member list, but still on the application's.
    pub(super) fn is_away(&self, member: PeerId) -> bool {
        self.liveness.away().contains_key(&member)
    }

    /// Whether a member has left, and is not expected back.
    pub(super) fn is_gone(&self, member: PeerId) -> bool {
        self.members.is_gone(member) && !self.is_away(member)
    }

    /// The incarnation of a member that is listed or away.
    pub(super) fn incarnation_of(&self, member: PeerId) -> Option<u64> {
        let listed = self.members.get(member).map(|record| record.incarnation());
        listed.or_else(|| self.liveness.away().get(&member).copied())
    }

    pub(super) fn tell_neighbors(&mut self, except: Option<LinkId>, frame: Frame) {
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
        if self.mesh.neighbors().nth(1).is_none() {
            self.tell_liveness(Event::FirstLink);
        }
        for frame in self.liveness.greeting(self.now.mono) {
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
        self.tell_liveness(Event::Hidden(from, interval));
    }

    /// Handles a neighbour's excuse, unless it is for another incarnation than the one that we
    /// know.
    pub(super) fn on_away(&mut self, from: Neighbor, frame: Away) {
        if self.incarnation_of(frame.member) == Some(frame.incarnation) {
            self.tell_liveness(Event::Excused(frame, Some(from.link)));
        }
    }

    /// Excuses a member that has been reported, if it is a neighbour whose page is hidden.
    pub(super) fn excuse_if_hidden(&mut self, member: PeerId) {
        if let Some(incarnation) = self.incarnation_of(member) {
            self.tell_liveness(Event::Suspected(member, incarnation));
        }
    }

    /// Tells the room that a member which seemed to be gone has shown up at a tracker.
    pub(super) fn on_returning(&mut self, member: PeerId) {
        let seems_gone = self.members.is_hinted(member) || self.members.suspects(member);
        if (seems_gone || self.is_away(member))
            && let Some(incarnation) = self.incarnation_of(member)
        {
            self.tell_liveness(Event::Excused(Away::new(member, incarnation, 0), None));
        }
    }

    /// Keeps a member on the application's list although the member list has removed it, if it is
    /// expected back. Returns whether the member is now away.
    pub(super) fn keep_if_expected(&mut self, record: &Record, reason: LeaveReason) -> bool {
        let member = record.address();
        if matches!(reason, LeaveReason::Goodbye | LeaveReason::PassVoid) {
            return false;
        }
        self.excuse_if_hidden(member);
        self.tell_liveness(Event::Lost(member, record.incarnation()));
        if !self.is_away(member) {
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
            self.tell_liveness(Event::CutOff);
        }
        self.members.forget_others(self.now.mono);
    }

    /// Takes a member that is away off the application's list.
    pub(super) fn stop_waiting_for(&mut self, member: PeerId, reason: LeaveReason) {
        let was_away = self.is_away(member);
        self.tell_liveness(Event::Settled(member));
        if was_away {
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
        let away = self.liveness.away().keys().copied();
        for member in away.filter(|member| matches(*member)).collect::<Vec<_>>() {
            self.stop_waiting_for(member, reason);
        }
    }

    /// Tells the neighbours whether our page is hidden, and ends the absences whose time is up.
    pub(super) fn advance_absences(&mut self, around: &dyn Surroundings) {
        let (now, mesh) = (self.now.mono, &self.mesh);
        (self.liveness).note_links(now, |member| Some(mesh.last_heard_from(member)?.1));
        self.tell_liveness(Event::Standing {
            is_in: self.members.is_in(),
            has_tracker: self.room.election.count.others.is_some(),
            is_hidden: around.is_throttled(),
        });
        for member in self.liveness.poll_gone(now) {
            self.stop_waiting_for(member, LeaveReason::NotBack);
        }
    }
}
