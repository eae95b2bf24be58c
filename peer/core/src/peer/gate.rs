//! Enforces access control on links and messages.
//!
//! The application's `allow` and `block` apply in every room. A room that requires passes also has
//! these rules:
//!
//! - A link comes up only after the other end has shown a valid pass, and closes when that pass
//!   expires or is revoked.
//! - A message is delivered only if we have its author's *record* (its signed entry in the member
//!   list), with a pass for the user who wrote the message.
//! - A *removal*, with which the backend revokes a user's passes, goes to the neighbours before
//!   anything that this peer writes afterwards.

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::{Pass, User, UserMark};
use easypeers_proto::wire::frame::{self, Frame};

use super::{Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::mesh::{Input, LinkId};
use crate::message::Class;
use crate::passes::{Link, Verdict};
use crate::time::Now;

impl Peer {
    pub(super) const fn has_passes(&self) -> bool {
        self.members.passes.is_some()
    }

    /// Whether this room needs passes, and this peer knows of no valid one for this address.
    #[must_use]
    pub fn is_unproven(&self, address: PeerId) -> bool {
        self.has_passes() && self.members.user(address).is_none()
    }

    /// Whether this room needs passes, and this peer knows of no valid one for the user who wrote
    /// this message.
    pub(super) fn lacks_author_pass(&self, origin: Origin) -> bool {
        self.has_passes()
            && (self.user_of(origin)).is_none_or(|user| origin.user != Some(user.mark()))
    }

    /// The user who wrote this message, in a room with passes. Only a broadcast can be that of an
    /// earlier user of its peer address.
    #[must_use]
    pub fn user_of(&self, origin: Origin) -> Option<&User> {
        match origin.is_direct {
            true => self.members.user(origin.from),
            false => self.members.author(origin.from, origin.user),
        }
    }

    /// Whether the user who wrote this message could write then, and still can.
    #[must_use]
    pub fn is_by_writer(&self, origin: Origin) -> bool {
        let record =
            (self.members.author_record(origin.from, origin.user)).filter(|_| self.has_passes());
        !origin.is_by_viewer
            && record.map_or_else(
                || self.members.can_write(origin.from),
                |record| record.has_proof(),
            )
    }

    /// Identifies the user whose pass the other end of this link has shown.
    pub(super) fn user_at(&self, link: LinkId) -> Option<UserMark> {
        let link = self.members.passes.as_ref()?.links.get(&link)?;
        Some(link.pass.as_ref()?.user.mark())
    }

    /// Whether this message may be delivered now. A message whose author lacks a valid pass is
    /// counted as rejected.
    pub(super) fn admits(&mut self, origin: Origin, around: &dyn Surroundings) -> bool {
        if self.lacks_author_pass(origin) {
            self.out.push_back(Output::Rejected);
            return false;
        }
        around.allows(origin.from)
    }

    /// Delivers a plain message of this size. In a room with passes, it first waits for its
    /// author's record.
    pub(super) fn deliver_plain(&mut self, origin: Origin, message: Output, size: usize) {
        if !self.lacks_author_pass(origin) {
            self.out.push_back(message);
        } else if !self.early.hold_plain(self.now.mono, origin, message, size) {
            self.out.push_back(Output::Rejected);
        }
    }

    /// Returns whether this input may go on to the mesh. We send our pass as soon as a link is
    /// admitted. The other end's pass must arrive before its NEIGHBOR frame, which would bring the
    /// link up.
    pub(super) fn guard_link(&mut self, input: &Input) -> bool {
        let Some(passes) = &mut self.members.passes else {
            return true;
        };
        let refused = match *input {
            Input::LinkAdmitted {
                link, peer, keys, ..
            } => match (&self.renewal.pass, keys) {
                (Some(own), Some(_)) => {
                    passes.links.retain(|link, _| self.mesh.has_link(*link));
                    passes.links.insert(
                        link,
                        Link {
                            peer,
                            pass: None,
                            void_removals: 0,
                        },
                    );
                    let (own, removals) = (own.jwt.clone(), passes.shared());
                    self.send_passes(&[link], own, &removals);
                    return true;
                }
                _ => link,
            },
            Input::Frame {
                link,
                frame: Frame::Neighbor(_),
            } if passes
                .links
                .get(&link)
                .is_none_or(|link| link.pass.is_none()) =>
            {
                link
            }
            _ => return true,
        };
        self.out.push_back(Output::Rejected);
        self.refuse(refused);
        false
    }

    /// Sends our own pass and these removals, in as many frames as they need.
    fn send_passes(&mut self, links: &[LinkId], own: String, mut removals: &[String]) {
        let mut frame = frame::Passes {
            own,
            removals: String::new(),
        };
        while !frame.own.is_empty() || !removals.is_empty() {
            while let [next, rest @ ..] = removals
                && frame.removals.len().saturating_add(next.len()) < frame::Passes::MAX_REMOVALS
            {
                frame.removals.extend([next, " "]);
                removals = rest;
            }
            let full = Outgoing::Frame(std::mem::take(&mut frame).into());
            self.send(links.to_vec(), full, Class::Control, Turn::First);
        }
    }

    /// Sends the new removals to all neighbours, together with our pass unless `own` is empty.
    pub(super) fn share_passes(&mut self, own: String) {
        if let Some(passes) = &mut self.members.passes {
            passes.links.retain(|link, _| self.mesh.has_link(*link));
            let links: Vec<_> = passes.links.keys().copied().collect();
            let news = std::mem::take(&mut passes.news);
            self.send_passes(&links, own, &news);
        }
    }

    /// Handles a neighbour's PASSES frame, which carries its own pass, removals, or both. A forged
    /// pass is penalised, while one that is merely invalid is ignored.
    pub(super) fn on_passes(&mut self, link: LinkId, frame: &frame::Passes) {
        if let Some(passes) = &mut self.members.passes
            && let Some(&Link { peer, .. }) = passes.links.get(&link)
            && !frame.own.is_empty()
        {
            let pass = Pass::parse(&frame.own).ok();
            match (pass.as_ref()).map_or(Verdict::Forged, |pass| passes.judge(pass, peer, None)) {
                Verdict::Valid => {
                    if let Some(link) = passes.links.get_mut(&link) {
                        link.pass = pass;
                    }
                }
                Verdict::Void => self.out.push_back(Output::Rejected),
                Verdict::Forged => self.broken_rule(link),
            }
        }
        self.on_removals(self.now, Some(link), &frame.removals);
    }

    /// Handles a space-separated list of removals. `from` is `None` if they come from a tracker.
    pub fn on_removals(&mut self, now: Now, from: Option<LinkId>, removals: &str) {
        self.set_time(now);
        for jwt in removals.split(' ').filter(|jwt| !jwt.is_empty()) {
            let passes = self.members.passes.as_mut();
            match (passes.map(|passes| passes.take_removal(jwt, from)), from) {
                (Some(Verdict::Valid), _) => {}
                (Some(Verdict::Forged), Some(link)) => self.broken_rule(link),
                _ => self.out.push_back(Output::Rejected),
            }
        }
        self.check_passes();
    }

    /// Evicts the members and closes the links whose passes are no longer valid, and forwards new
    /// removals. If our own pass was revoked, this peer goes offline.
    pub(super) fn check_passes(&mut self) {
        let Some(passes) = &mut self.members.passes else {
            return;
        };
        let (mut void, mut is_removed) = (Vec::new(), false);
        // A new removal or a retired signing key sets `next_expiry_ms` to 0, which forces this
        // check.
        if passes.next_expiry_ms <= passes.now_ms() {
            passes.next_expiry_ms = u64::MAX;
            // `set_time` has already handled the expiry of our own pass, so an invalid one was
            // revoked.
            is_removed = (self.renewal.pass.as_ref()).is_some_and(|pass| !passes.is_in_force(pass));
            let links = std::mem::take(&mut passes.links);
            for (link, Link { pass, .. }) in links.iter() {
                if self.mesh.has_link(*link)
                    && pass.as_ref().is_some_and(|pass| !passes.is_in_force(pass))
                {
                    void.push(*link);
                }
            }
            passes.links = links;
            self.members.evict(self.now.mono);
            if let Some(passes) = &mut self.members.passes {
                passes.has_dropped_key = false;
            }
        } else if passes.news.is_empty() {
            return;
        }
        // A removed neighbour gets the removal too, so that it knows why its link closes.
        self.share_passes(String::new());
        for link in void {
            self.refuse(link);
        }
        if is_removed {
            self.lose_pass(true);
        }
    }
}
