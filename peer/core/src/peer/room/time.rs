//! Connects the [`RoomClock`](crate::room_clock::RoomClock) to the neighbours. The clock is among
//! the documents, because the application reads it between the peer's turns.

use easypeers_proto::wire::frame::Time;

use crate::mesh::{LinkId, Neighbor};
use crate::message::Class;
use crate::peer::{Outgoing, Peer, Turn};

impl Peer {
    pub(in crate::peer) fn on_time(&mut self, from: Neighbor, frame: Time) {
        let answer = (self.room.documents.lock().clock).on_frame(self.now, &from, frame);
        if let Some(answer) = answer {
            self.send_time(from.link, answer);
        }
    }

    /// Call it also when a link comes up, so that a newcomer has the time before the member list.
    pub(in crate::peer) fn advance_time(&mut self) {
        let mut frames = Vec::new();
        self.room.clock_due = self.room.documents.lock().clock.advance(
            self.now,
            (self.me, self.host()),
            &self.members,
            &self.mesh.member_neighbors(),
            &mut |link, frame| frames.push((link, frame)),
        );
        for (link, frame) in frames {
            self.send_time(link, frame);
        }
    }

    fn send_time(&mut self, link: LinkId, frame: Time) {
        let frame = Outgoing::Frame(frame.into());
        self.send(vec![link], frame, Class::Control, Turn::First);
    }
}
