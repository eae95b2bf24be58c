//! Handles a simulated peer's connections, from the end of their handshakes until they close.
//!
//! A connection is a link once the peer's protocol code (its *mesh*) counts it as up. A *turn* is
//! the handling of one event by one peer.
//!
//! `c` is a connection's number, and `side` is this peer's end of it: 0 if it made the offer, and 1
//! if it answered.

use easypeers_core::mesh::{self, Goodbye, LinkId, Reason};
use easypeers_core::signal;

use super::{OPEN_TIMEOUT, SIGNATURE_TIME, Turn};
use crate::check;
use crate::event::Event;
use crate::index::index;
use crate::measure::Costs;
use crate::network::{Closing, Stage};
use crate::time::MS;

impl Turn<'_> {
    /// Ends this side's authentication handshake, and offers the connection to the mesh. If the
    /// other side has gone in the meantime, the connection times out instead.
    pub(crate) fn on_admitted(&mut self, c: u32, side: usize) {
        let network = &mut self.world.network;
        let far = 1 - side;
        let other = network.peer_at(c, far);
        if network.stage_at(c, side) != Stage::Open {
            return;
        }
        if network.stage_at(c, far) == Stage::Closed || !network.reaches(self.p, other) {
            // The other side has died or become unreachable, so its proof of identity never
            // arrives.
            let side = side as u8;
            let closed = Event::Closed { conn: c, side };
            return self
                .world
                .queue
                .push(self.node.clock() + OPEN_TIMEOUT, closed);
        }
        network.admit(c, side);
        let token = network.token(c);
        let other = &self.world.peers[other];
        let input = mesh::Input::LinkAdmitted {
            link: LinkId(c.into()),
            peer: other.id,
            keys: Some(other.keys),
            offered: side == 0,
            token,
        };
        self.node.work(2 * SIGNATURE_TIME);
        self.mesh(input);
    }

    /// Tells the protocol code that a connection has closed. If it had not become a link yet, its
    /// connection attempt fails.
    pub(crate) fn on_closed(&mut self, c: u32, side: usize) {
        let network = &self.world.network;
        let other = network.peer_at(c, 1 - side);
        // The simulator does not transmit GOODBYE frames. If the other peer is alive and reachable,
        // it closed the link on purpose and would have sent one.
        if self.world.peers[other].alive && network.reaches(self.p, other) {
            self.node.peer.on_goodbye(LinkId(c.into()));
        }
        self.world.network.close_side(c, side);
        self.changed = true;
        if let Some(attempt) = self.node.links.take_failed(c) {
            self.signal(signal::Input::AttemptFailed { attempt });
        }
        self.mesh(mesh::Input::LinkClosed(LinkId(c.into())));
        self.settle();
        self.node.links.remove(c);
    }

    /// Tells the mesh that a connection has been silent for so long that it may be broken.
    pub(crate) fn on_suspect(&mut self, c: u32) {
        self.mesh(mesh::Input::LinkSuspect(LinkId(c.into())));
    }

    /// Records which connections the mesh now counts as links.
    pub(super) fn note_links(&mut self) {
        let mut degree = 0;
        for c in self.node.links.all() {
            let up = self.node.counts(*c);
            degree += u32::from(up);
            let rise = self.world.network.set_up(*c, self.p, up);
            if rise.whole {
                self.world.costs.link();
            }
            if rise.new {
                self.risen += 1;
                if check::ON {
                    let stage = self.world.network.stage_at(*c, rise.side);
                    let verdict = self.world.checks.on_up(*c, stage == Stage::Admitted);
                    self.world.hold(self.p, verdict);
                }
            }
        }
        self.world.peers[self.p].note_degree(degree, self.node.clock());
    }

    /// Closes a link at the mesh's request. This peer's own side sees the close a little later.
    pub(super) fn close(&mut self, link: LinkId, goodbye: Option<&Goodbye>) {
        self.changed = true;
        self.flush(&[link]);
        let conn = index(link.0 as usize);
        let now = self.node.clock();
        let side = self.world.network.side_of(conn, self.p);
        if self.world.network.is_up_at(conn, side) {
            self.note_close(conn, side, goodbye);
        }
        match self.world.network.close(conn, side, now) {
            Closing::AlreadyClosed => return,
            Closing::Unheard => {}
            Closing::Heard { side, at } => {
                self.world.queue.push(at, Event::Closed { conn, side });
            }
        }
        let side = side as u8;
        let closed = Event::Closed { conn, side };
        self.world.queue.push(now + MS, closed);
    }

    /// Updates the counts and checks for a link that the mesh closes. No goodbye means that the
    /// mesh considers the neighbor dead.
    fn note_close(&mut self, c: u32, side: usize, goodbye: Option<&Goodbye>) {
        let network = &self.world.network;
        let other = network.peer_at(c, 1 - side);
        if goodbye.is_none()
            && network.stage_at(c, 1 - side) == Stage::Admitted
            && self.world.peers[other].alive
            && network.reaches(self.p, other)
        {
            self.count(Costs::false_accusation);
        }
        if goodbye.is_some_and(|goodbye| goodbye.reason == Reason::Split) {
            self.replaced += 1;
        }
        if check::ON && !self.world.peers[other].hostile {
            let verdict = self.world.checks.on_close((c, side), goodbye);
            self.world.hold(self.p, verdict);
        }
    }
}
