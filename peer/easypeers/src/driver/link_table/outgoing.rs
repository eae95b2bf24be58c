//! Queues frames for sending. Each link has an *outbox*, a bounded queue from which the link's task
//! writes.

use std::sync::Arc;

use easypeers_core::mesh::LinkId;
use easypeers_core::message::Class;

use super::LinkTable;
use crate::link::framed::{Outbox, Source};

impl LinkTable {
    /// Queues a frame on each of these links. Returns how many messages were dropped to make room.
    ///
    /// `class` decides which frames may be dropped when an outbox is full. Frames with a `source`
    /// are queued per source and sent round-robin, and those without one go first.
    pub(in crate::driver) fn send(
        &self,
        links: &[LinkId],
        frame: &Arc<Vec<u8>>,
        class: Class,
        source: Source,
    ) -> u64 {
        let entries = links.iter().filter_map(|link| self.links.get(link));
        entries
            .map(|entry| entry.outbox.push(class, source, Arc::clone(frame)))
            .sum()
    }

    /// Like [`send`](Self::send), but the small frame is held back until other frames are sent, or
    /// until [`release`](Self::release).
    pub(in crate::driver) fn hold(
        &self,
        links: &[LinkId],
        frame: &Arc<Vec<u8>>,
        class: Class,
    ) -> u64 {
        let entries = links.iter().filter_map(|link| self.links.get(link));
        (entries.map(|entry| entry.outbox.hold(class, Arc::clone(frame)))).sum()
    }

    /// Sends a frame unreliably, ahead of the large frames that wait in the outbox. If it cannot be
    /// sent promptly, it is dropped and counted.
    ///
    /// A link that a tracker relays has no unreliable channel, so there the frame goes into the
    /// outbox, if it would not have to wait long.
    pub(in crate::driver) fn send_datagram(&self, link: LinkId, frame: Arc<Vec<u8>>) {
        let is_sent = self.links.get(&link).map(|entry| match &entry.datagrams {
            Some(sender) => sender.send(frame),
            None => entry.outbox.push_if_prompt(frame),
        });
        if is_sent == Some(false) {
            self.traffic.datagrams_unsent.add(1);
        }
    }

    /// Sends the frames that `hold` has held back on this link.
    pub(in crate::driver) fn release(&self, link: LinkId) {
        self.outbox(link).map(Outbox::release);
    }

    /// The outbox of a link whose task still runs.
    pub(in crate::driver) fn outbox(&self, link: LinkId) -> Option<&Outbox> {
        let entry = self
            .links
            .get(&link)
            .filter(|entry| entry.lingers_until.is_none());
        entry.map(|entry| &*entry.outbox)
    }
}
