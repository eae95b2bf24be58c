//! The members as the application sees them, and the items that they send.

use std::sync::Arc;

use easypeers_proto::crypto::pass::{User, UserMark};
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::Addition;
use easypeers_proto::wire::item::{Item, ItemKind};
use easypeers_proto::{MessageId, PeerId};

use super::callers::Waiter;
use super::requests::is_for_host;
use super::room::ROOM_MARK_NUMBER;
use super::{Body, Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::members;
use crate::message::Class;
use crate::time::{Mono, Now};

/// What answers to an INDEX take turns as. They can be large, and must not hold up control frames.
const MEMBER_LIST_SOURCE: [u8; 20] = *b"the list of members.";

impl Peer {
    pub fn set_profile(&mut self, name: &str, profile: &str) {
        self.members.set_profile(name, profile);
    }

    /// [`Surroundings::allows`] has other answers.
    pub fn check_members(&mut self, now: Now, around: &dyn Surroundings) {
        self.set_time(now);
        self.room.on_allowed_changed();
        for record in self.members.list().cloned().collect::<Vec<_>>() {
            self.show(record, around);
        }
        for (link, peer) in self.mesh.up_links().collect::<Vec<_>>() {
            if !around.allows(peer) {
                self.refuse(link);
            }
        }
    }

    /// [`Surroundings::allows`] may refuse a member that it has allowed so far. Nothing happens if it does not.
    pub fn recheck_members(&mut self, now: Now, around: &dyn Surroundings) {
        let is_banned = |address| !self.blocked.contains(&address) && !around.allows(address);
        if self.members.list().any(|it| is_banned(it.address()))
            || self.mesh.up_links().any(|(_, peer)| !around.allows(peer))
        {
            self.check_members(now, around);
        }
    }

    /// Whether a member is on the application's list.
    pub(super) fn is_shown(&self, member: PeerId) -> bool {
        self.members.get(member).is_some() && !self.blocked.contains(&member)
    }

    /// Items arrived in a broadcast or a direct message.
    pub(super) fn on_items(&mut self, origin: Origin, body: Body, around: &dyn Surroundings) {
        if !around.allows(origin.from) {
            return;
        }
        let is_unproven = self.lacks_author_pass(origin);
        if is_unproven || self.awaits_join(origin.from) {
            // The application never sees such a question, and in a crowd the viewer's record takes seconds to get here.
            if origin.is_direct && !is_unproven && self.room.is_viewers_question(body.as_bytes()) {
                return self.deliver_items(origin, body);
            }
            let is_gone = !is_unproven && self.members.is_gone(origin.from);
            if (self.early).hold(self.now.mono, origin, body.as_bytes(), is_gone) {
                return;
            }
            if is_unproven {
                return self.out.push_back(Output::Rejected);
            }
        }
        self.release_held(origin.from, around);
        self.deliver_items(origin, body);
    }

    /// Whether the application may yet hear of this member's `join`.
    pub(super) fn awaits_join(&self, member: PeerId) -> bool {
        !self.is_shown(member) && (!self.members.is_partial() || self.has_passes())
    }

    /// Delivers the items that have waited for the `join` of this member.
    pub(super) fn release_held(&mut self, from: PeerId, around: &dyn Surroundings) {
        let user = self.members.user(from).cloned();
        self.release_held_of(from, user.as_ref(), around);
    }

    /// With a `user`, the items of other users at this address go on waiting.
    fn release_held_of(&mut self, from: PeerId, user: Option<&User>, around: &dyn Surroundings) {
        while let Some(held) = self.early.take(from, user) {
            match (self.admits(held.origin, around), held.plain) {
                (false, _) => {}
                (true, Some(message)) => self.out.push_back(message),
                (true, None) => self.deliver_items(held.origin, Body::Bytes(held.items)),
            }
        }
    }

    /// Delivers the items whose wait is over at this time.
    pub(super) fn release_early(&mut self, now: Mono, around: &dyn Surroundings) {
        while let Some(from) = self.early.overdue(now) {
            self.release_held_of(from, None, around);
        }
    }

    /// This peer is the host and asks itself, or answers or cancels such a request.
    pub(super) fn on_own_request(&mut self, item: &[u8]) {
        let origin = Origin {
            id: MessageId::new([0; 20]),
            from: self.me,
            user: UserMark::default(),
            is_direct: true,
            is_late: false,
        };
        self.deliver_items(origin, Body::Bytes(item.to_vec()));
    }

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
        if is_for_application
            && let Some(body) = self.without_stale_values(origin.from, body, false)
        {
            self.out.push_back(Output::Items(origin, body));
        }
    }

    pub(super) fn on_members_output(&mut self, output: members::Output, around: &dyn Surroundings) {
        match output {
            members::Output::Send(link, frame) => {
                let turn = match &frame {
                    Addition::Members(it) if !it.is_news => Turn::Source(MEMBER_LIST_SOURCE),
                    _ => Turn::First,
                };
                self.send(vec![link], Outgoing::Addition(frame), Class::Control, turn);
            }
            members::Output::Join(record) => {
                self.signal.on_admitted(record.address());
                self.has_last_member_left = false;
                self.show(record, around);
            }
            members::Output::Update(record) => {
                self.show(record, around);
            }
            members::Output::Leave(record) => {
                // Without a link, it was given up and has said nothing.
                let is_linked = self.mesh.neighbors().next().is_some();
                let is_blocked = |it: &Arc<Record>| self.blocked.contains(&it.address());
                self.has_last_member_left = is_linked && self.members.list().all(is_blocked);
                self.blocked.retain(|it| *it != record.address());
                if self.members.is_lost(record.address()) {
                    self.room.on_vanished();
                }
                self.hide(record.address());
            }
            members::Output::Goodbye(address) => {
                self.signal.on_goodbye(self.now.mono, address);
                self.on_member_goodbye(address);
                if self.has_passes() {
                    // The goodbye may be the only record that arrives of a short visit.
                    self.release_held(address, around);
                }
            }
            members::Output::VoidPass => self.out.push_back(Output::Rejected),
            members::Output::BrokenRule(link) => self.broken_rule(link),
        }
    }

    /// Puts a member on the application's list, if it is allowed.
    fn show(&mut self, record: Arc<Record>, around: &dyn Surroundings) {
        let address = record.address();
        self.blocked.retain(|it| *it != address);
        if !around.allows(address) {
            self.blocked.push(address);
            return self.hide(address);
        }
        self.out.push_back(Output::Listed(record));
        self.early.on_listed(address);
        self.release_held(address, around);
    }

    fn hide(&mut self, address: PeerId) {
        self.requests.on_left(address, &mut self.out);
        match self.host() == Some(address) {
            // It reports the leave together with the new host.
            true => self.find_host(),
            false => self.out.push_back(Output::Unlisted(address)),
        }
    }
}
