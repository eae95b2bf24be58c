//! Reports changes of the member list to the application, and dispatches incoming items to
//! channels, requests and shared states.
//!
//! The two belong together because the application should see a member's `join` before its items,
//! and nothing from a blocked member.
//!
//! An *item* is a typed part of a message. A member's *record* is its signed entry in the member
//! list, and the `join` event is reported when the record arrives. The *application's list* differs
//! from the member list: it omits blocked members, and keeps silent members that are expected back
//! (see `absence`).
//!
//! The member list's other outputs are handled here too. Its frames go to the driver, and its
//! events go to signalling, the election and the detection of crashes and partitions.

use std::sync::Arc;

use easypeers_proto::crypto::pass::User;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::Frame;
use easypeers_proto::wire::item::{Item, ItemKind};
use easypeers_proto::{MessageId, PeerId};

use super::callers::Waiter;
use super::early::Held;
use super::requests::is_for_host;
use super::room::ROOM_MARK_NUMBER;
use super::{Body, Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::broadcast::KEPT_FOR;
use crate::liveness::Event;
use crate::members;
use crate::message::{Class, LinkId, Signed};
use crate::reasons::{Explanation, LeaveReason};
use crate::time::{Mono, Now, ms};

/// The id of the send queue for replies to a neighbour's request for records (an INDEX frame),
/// which carry parts of the member list. They can be large, and must not delay control frames.
const MEMBER_LIST_SOURCE: [u8; 20] = *b"the list of members.";

impl Peer {
    pub fn set_profile(&mut self, name: &str, profile: &str) {
        self.members.set_profile(name, profile);
    }

    /// Applies [`Surroundings::allows`] to all members and links again. Call it when its answers
    /// have changed.
    pub fn check_members(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        self.room.on_allowed_changed();
        self.stop_waiting_if(LeaveReason::Blocked, |member| !around.allows(member));
        for record in self.members.list().cloned().collect::<Vec<_>>() {
            self.show(record, around);
        }
        for (link, peer) in self.mesh.up_links().collect::<Vec<_>>() {
            if !around.allows(peer) {
                self.refuse(link);
            }
        }
    }

    /// Calls [`check_members`](Self::check_members), but only if a member or neighbour that was
    /// allowed is now refused.
    pub fn recheck_members(&mut self, now: Now, around: &dyn Surroundings) {
        let is_banned = |address| !self.blocked.contains(&address) && !around.allows(address);
        if self
            .members
            .list()
            .any(|record| is_banned(record.address()))
            || self.mesh.up_links().any(|(_, peer)| !around.allows(peer))
        {
            self.check_members(now, around);
        }
    }

    /// Notes that the application allows this member again. Neighbours may still keep what it has
    /// sent while it was blocked.
    pub fn note_unblocked(&mut self, member: PeerId) {
        let now_ms = self.now.wall_ms;
        self.unblocked.retain(|&(other, since_ms)| {
            other != member && now_ms.saturating_sub(since_ms) <= ms(KEPT_FOR)
        });
        self.unblocked.push((member, now_ms));
    }

    /// Whether a member has recently vanished without a goodbye, and has not returned.
    pub(super) fn expects_return(&self) -> bool {
        let mut absent = self.members.former.absent(self.now.mono);
        absent.any(|member| self.members.get(member).is_none())
    }

    /// Sends the record of an author that the neighbour may not list, ahead of its messages. The
    /// neighbour needs it to know the author's user, and whether it may write.
    pub(super) fn introduce_author(&mut self, links: &[LinkId], message: &Signed) {
        let listed = self.members.get(message.origin).cloned();
        if let Some(record) = listed.filter(|record| record.user_mark() == message.user) {
            // A newcomer does not list a member that is suspected.
            if !self.members.suspects(message.origin) {
                return;
            }
            self.members.former.keep(self.now.mono, &record);
        }
        let author = (message.origin, message.user);
        for &link in links {
            if let Some(frame) = self.members.former.introduce(link, author) {
                self.send(
                    vec![link],
                    Outgoing::Frame(frame.into()),
                    Class::Control,
                    Turn::First,
                );
            }
        }
    }

    /// Whether a member is on the application's list.
    pub(super) fn is_shown(&self, member: PeerId) -> bool {
        self.members.get(member).is_some() && !self.blocked.contains(&member)
    }

    /// Delivers the items of a broadcast or a direct message, or holds them until their sender's
    /// record arrives.
    pub(super) fn on_items(&mut self, origin: Origin, body: Body, around: &dyn Surroundings) {
        if !around.allows(origin.from) {
            return;
        }
        self.end_earlier_run(origin);
        let is_unproven = self.lacks_author_pass(origin);
        if is_unproven || self.awaits_join(origin.from) {
            // A request for the states from a viewer (a read-only member) need not wait, because
            // the application never sees it. In a large room, the viewer's record takes seconds to
            // arrive.
            if origin.is_direct && !is_unproven && self.room.is_viewers_question(body.as_bytes()) {
                return self.deliver_items(origin, body);
            }
            let is_gone = !is_unproven && self.members.is_gone(origin.from);
            if self
                .early
                .hold(self.now.mono, origin, body.as_bytes(), is_gone)
            {
                return;
            }
            if is_unproven {
                return self.out.push_back(Output::Rejected);
            }
        }
        self.release_held(origin.from, around);
        self.deliver_items(origin, body);
    }

    /// Whether this member's `join` has not been reported yet, and can still be expected.
    pub(super) fn awaits_join(&self, member: PeerId) -> bool {
        !self.is_shown(member)
            && !self.presence.has(member)
            && !self.members.former.is_introduced(member)
            && (!self.members.is_partial() || self.has_passes())
    }

    /// Delivers the items that have waited for the `join` of this member.
    pub(super) fn release_held(&mut self, from: PeerId, around: &dyn Surroundings) {
        let user = self.members.user(from).cloned();
        self.release_held_of(from, user.as_ref(), around);
    }

    /// Delivers the held messages from this address. If a `user` is given, those of other users
    /// stay held.
    fn release_held_of(&mut self, from: PeerId, user: Option<&User>, around: &dyn Surroundings) {
        while let Some(held) = self.early.take(from, user) {
            self.deliver_held(held, around);
        }
    }

    fn deliver_held(&mut self, held: Held, around: &dyn Surroundings) {
        match (self.admits(held.origin, around), held.plain) {
            (false, _) if held.is_missed && around.allows(held.origin.from) => {
                self.out.push_back(Output::Missed(1));
            }
            (false, _) => {}
            (true, Some(message)) => self.out.push_back(message),
            (true, None) => self.deliver_items(held.origin, Body::Bytes(held.items)),
        }
    }

    /// Delivers the held messages of all members whose records have arrived, in their order.
    pub(super) fn release_listed(&mut self, around: &dyn Surroundings) {
        let mut early = std::mem::take(&mut self.early);
        let ready = early
            .take_all(|origin| !self.awaits_join(origin.from) && !self.lacks_author_pass(origin));
        self.early = early;
        for held in ready {
            self.deliver_held(held, around);
        }
    }

    /// Releases the messages whose wait for a record has timed out by `now`.
    pub(super) fn release_early(&mut self, now: Mono, around: &dyn Surroundings) {
        if !self.members.is_in() && now < Mono::MAX {
            self.early.prolong_missed(now);
        }
        while let Some(from) = self.early.overdue(now) {
            self.release_held_of(from, None, around);
        }
    }

    /// Releases all held messages because we leave. Messages whose author has not shown a valid
    /// pass are discarded. They do not count as rejected, because the author's record may well be
    /// on its way.
    pub(super) fn release_all_early(&mut self, around: &dyn Surroundings) {
        let mut early = std::mem::take(&mut self.early);
        early.retain(|origin| !self.lacks_author_pass(origin));
        self.early = early;
        self.release_early(Mono::MAX, around);
    }

    /// Delivers an item that this peer has addressed to itself. That happens when the host makes a
    /// request to the host.
    pub(super) fn on_own_request(&mut self, item: &[u8]) {
        let origin = Origin {
            id: MessageId::new([0; 20]),
            from: self.me,
            epoch: 0,
            is_by_viewer: false,
            user: None,
            is_direct: true,
            is_late: false,
        };
        self.deliver_items(origin, Body::Bytes(item.to_vec()));
    }

    /// Dispatches the items of one message: state items to the shared states, requests and
    /// responses to `requests`, and those of channels and files to the application.
    ///
    /// Requests, responses and files are accepted only in direct messages. In a room with an edit
    /// key, a state item is accepted only after the *mark*, an item that names this room.
    fn deliver_items(&mut self, origin: Origin, body: Body) {
        let (mut is_for_application, mut is_for_room) = (false, self.room.mark.is_empty());
        for item in Item::decode_all(body.as_bytes()) {
            match item {
                Ok(item) if item.kind == ItemKind::Message => is_for_application = true,
                Ok(item)
                    if item.kind == ItemKind::State
                        && item.number == ROOM_MARK_NUMBER
                        && !self.room.mark.is_empty() =>
                {
                    is_for_room = item.encode() == self.room.mark;
                }
                Ok(item) if item.kind == ItemKind::State => match is_for_room {
                    true => self.on_state_item(origin, &item),
                    false => self.out.push_back(Output::Rejected),
                },
                Ok(item) if origin.is_direct && item.kind == ItemKind::File => {
                    is_for_application = true;
                }
                Ok(item) if origin.is_direct => {
                    let now = self.now.mono;
                    let is_host = is_for_host(&item) && self.takes_host_requests();
                    let (requests, out) = (&mut self.requests, &mut self.out);
                    if let Some(refusal) = requests.on_item(now, origin.from, &item, is_host, out) {
                        self.send_item(origin.from, refusal, Waiter::Nobody);
                    }
                }
                _ => self.out.push_back(Output::Rejected),
            }
        }
        if is_for_application && let Some(body) = self.without_stale_values(origin, body, false) {
            self.out.push_back(Output::Items(origin, body));
        }
    }

    pub(super) fn on_members_output(&mut self, output: members::Output, around: &dyn Surroundings) {
        match output {
            members::Output::Send(link, frame) => {
                let turn = match &frame {
                    Frame::Members(members) if !members.is_news => Turn::Source(MEMBER_LIST_SOURCE),
                    _ => Turn::First,
                };
                self.send(vec![link], Outgoing::Frame(frame), Class::Control, turn);
            }
            members::Output::Join(record) => {
                self.signal.on_admitted(record.address());
                self.search.on_listed(record.address());
                self.has_last_member_left = false;
                self.tell_liveness(Event::Settled(record.address()));
                self.show(record, around);
            }
            members::Output::Update(record) => {
                self.show(record, around);
            }
            members::Output::Leave(record) => {
                // If we have no link, the member cannot have said goodbye. We have merely lost
                // contact with it.
                let is_linked = self.mesh.neighbors().next().is_some();
                let is_blocked = |record: &Arc<Record>| self.blocked.contains(&record.address());
                self.has_last_member_left = is_linked && self.members.list().all(is_blocked);
                let was_blocked = is_blocked(&record);
                self.blocked.retain(|blocked| *blocked != record.address());
                if self.members.is_lost(record.address()) {
                    self.room.election.on_vanished();
                    self.mesh.note_crash(self.now.mono);
                    // Only a member that may still be running is worth a search.
                    match was_blocked || self.members.has_crashed(record.address()) {
                        true => self.search.on_left(record.address()),
                        false => self.search.on_vanished(self.now.mono, record.address()),
                    }
                }
                let reason = self.members.why_gone(record.address());
                let may_return =
                    !was_blocked && !matches!(reason, LeaveReason::Goodbye | LeaveReason::PassVoid);
                if reason != LeaveReason::PassVoid {
                    self.members.former.add(self.now.mono, &record, may_return);
                }
                if !was_blocked {
                    if !self.lacks_pass() && self.keep_if_expected(&record, reason) {
                        return;
                    }
                    let leave = Explanation::Leave(record.address(), reason);
                    self.out.push_back(Output::Explain(leave));
                }
                self.tell_liveness(Event::Settled(record.address()));
                self.hide(record.address());
            }
            members::Output::Goodbye(address) => {
                self.signal.on_goodbye(self.now.mono, address);
                self.search.on_left(address);
                self.on_member_goodbye(address);
                self.stop_waiting_for(address, LeaveReason::Goodbye);
                if self.has_passes() {
                    // After a short visit, the goodbye may be the only record of the member that
                    // reaches us.
                    self.release_held(address, around);
                }
            }
            members::Output::Former => self.has_new_records = true,
            members::Output::LinkBroken => {
                let checks = self.search.on_link_broken(self.now.mono);
                self.out.extend(checks.then_some(Output::CheckTrackers));
            }
            members::Output::TakenForCrashed => _ = self.tell_liveness(Event::Removed),
            members::Output::Suspected(member) => {
                self.mesh.note_crash(self.now.mono);
                self.excuse_if_hidden(member);
            }
            members::Output::Reported => _ = self.tell_liveness(Event::Reported),
            members::Output::Linked(link) => {
                self.advance_time();
                self.tell_absences(link);
            }
            members::Output::VoidPass => self.out.push_back(Output::Rejected),
            members::Output::BrokenRule(link) => self.broken_rule(link),
        }
    }

    /// Puts a member on the application's list and delivers its held messages, or takes it off that
    /// list if it is not allowed.
    fn show(&mut self, record: Arc<Record>, around: &dyn Surroundings) {
        let address = record.address();
        let was_blocked = self.blocked.contains(&address);
        self.blocked.retain(|blocked| *blocked != address);
        if !around.allows(address) {
            let leave = Explanation::Leave(address, LeaveReason::Blocked);
            self.out
                .extend((!was_blocked).then_some(Output::Explain(leave)));
            self.blocked.push(address);
            return self.hide(address);
        }
        if was_blocked {
            self.note_unblocked(address);
        }
        self.room.unlisted_host.take_if(|host| *host == address);
        self.list(record);
        self.early.on_listed(address);
        self.has_new_records = true;
    }

    /// Takes a member off the application's list, and ends the requests to and from it.
    pub(super) fn hide(&mut self, address: PeerId) {
        self.requests.on_left(address, &mut self.out);
        match self.host() == Some(address) && self.members.get(address).is_none() {
            // The member was the host. `find_host` reports its leave together with the new host.
            true => {
                self.room.unlisted_host = Some(address);
                self.find_host();
            }
            false => self.unlist(address),
        }
    }
}
