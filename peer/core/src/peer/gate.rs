//! Decides whose links count and whose messages are delivered. The application's `allow` and `block` always have a say, and a room
//! with passes also fails closed:
//!
//! - A link comes up only after its other end has shown a valid pass, and ends with that pass.
//! - Nothing is delivered from an author whose record, and so whose pass, is unknown.
//! - A removal goes to the neighbours before anything that this peer writes afterwards.

use easypeers_proto::PeerId;
use easypeers_proto::crypto::pass::Pass;
use easypeers_proto::wire::frame::{self, Frame};

use super::{Origin, Outgoing, Output, Peer, Surroundings, Turn};
use crate::mesh::{Input, LinkId};
use crate::message::Class;
use crate::passes::Verdict;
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

    /// Whether something that this author has sent may be delivered now.
    pub(super) fn admits(&mut self, author: PeerId, around: &dyn Surroundings) -> bool {
        if self.is_unproven(author) {
            self.out.push_back(Output::Rejected);
            return false;
        }
        around.allows(author)
    }

    /// Delivers a plain message of this size. In a room with passes, it first waits for its author's record.
    pub(super) fn deliver_plain(&mut self, origin: Origin, message: Output, size: usize) {
        if !self.is_unproven(origin.from) {
            self.out.push_back(message);
        } else if !self.early.hold_plain(self.now.mono, origin, message, size) {
            self.out.push_back(Output::Rejected);
        }
    }

    /// Returns whether the mesh may have this input. A link comes up with the NEIGHBOR of its other end, so that is where the pass
    /// is demanded.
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
                    passes.links.insert(link, (peer, None));
                    let (own, removals) = (own.jwt.clone(), passes.shared());
                    self.send_passes(&[link], own, &removals);
                    return true;
                }
                _ => link,
            },
            Input::Frame {
                link,
                frame: Frame::Neighbor(_),
            } if passes.links.get(&link).is_none_or(|it| it.1.is_none()) => link,
            _ => return true,
        };
        self.out.push_back(Output::Rejected);
        self.refuse(refused);
        false
    }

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
            let full = Outgoing::Addition(std::mem::take(&mut frame).into());
            self.send(links.to_vec(), full, Class::Control, Turn::First);
        }
    }

    /// Sends the new removals along all links, and our own pass unless that is empty.
    pub(super) fn tell_neighbors(&mut self, own: String) {
        if let Some(passes) = &mut self.members.passes {
            passes.links.retain(|link, _| self.mesh.has_link(*link));
            let links: Vec<_> = passes.links.keys().copied().collect();
            let news = std::mem::take(&mut passes.news);
            self.send_passes(&links, own, &news);
        }
    }

    pub(super) fn on_passes(&mut self, link: LinkId, frame: &frame::Passes) {
        if let Some(passes) = &mut self.members.passes
            && let Some(&(peer, _)) = passes.links.get(&link)
            && !frame.own.is_empty()
        {
            let pass = Pass::parse(&frame.own).ok();
            match (pass.as_ref()).map_or(Verdict::Forged, |it| passes.judge(it, peer, None)) {
                Verdict::Valid => drop(passes.links.insert(link, (peer, pass))),
                Verdict::Void => self.out.push_back(Output::Rejected),
                Verdict::Forged => self.broken_rule(link),
            }
        }
        self.on_removals(self.now, Some(link), &frame.removals);
    }

    /// Takes removals, which are separated by spaces, from a neighbour or from a tracker.
    pub fn on_removals(&mut self, now: Now, from: Option<LinkId>, removals: &str) {
        self.set_time(now);
        for jwt in removals.split(' ').filter(|it| !it.is_empty()) {
            match (
                self.members.passes.as_mut().map(|it| it.add_removal(jwt)),
                from,
            ) {
                (Some(Verdict::Valid), _) => {}
                (Some(Verdict::Forged), Some(link)) => self.broken_rule(link),
                _ => self.out.push_back(Output::Rejected),
            }
        }
        self.check_passes();
    }

    /// Ends the memberships and the links whose passes have expired or were removed.
    pub(super) fn check_passes(&mut self) {
        let Some(passes) = &mut self.members.passes else {
            return;
        };
        let (mut void, mut is_removed) = (Vec::new(), false);
        if passes.next_expiry_ms <= passes.now_ms() {
            passes.next_expiry_ms = u64::MAX;
            // The expiry of our own pass was noticed when the time was set.
            is_removed = (self.renewal.pass.as_ref()).is_some_and(|it| !passes.is_in_force(it));
            let links = std::mem::take(&mut passes.links);
            for (link, (_, pass)) in links.iter() {
                if self.mesh.has_link(*link)
                    && pass.as_ref().is_some_and(|it| !passes.is_in_force(it))
                {
                    void.push(*link);
                }
            }
            passes.links = links;
            self.members.evict(self.now.mono);
        } else if passes.news.is_empty() {
            return;
        }
        // A removed neighbour gets the news too, so that it knows why its link ends.
        self.tell_neighbors(String::new());
        for link in void {
            self.refuse(link);
        }
        if is_removed {
            self.lose_pass(true);
        }
    }
}
