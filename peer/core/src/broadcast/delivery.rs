//! Connects [`order`](super::order), which delivers each author's broadcasts in order, to the rest
//! of the protocol.
//!
//! This file passes large messages to `order` once all their *pieces* (the chunks in which they are
//! fetched) have arrived, and exposes the state of `order` to the driver, which is the code that
//! runs the protocol. It also handles *gaps*, which are missing messages in an author's sequence. A
//! MISSED frame asks a neighbour which messages it has in a gap.

use std::sync::Arc;

use easypeers_proto::wire::frame::{Chunk, IHave, Missed};
use easypeers_proto::{MessageId, PeerId};

use super::order::{Complete, Delivered};
use super::{Broadcast, Output, send};
use crate::count::add;
use crate::message::LinkId;
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};

impl Broadcast {
    /// Handles a received piece. If that completes a message, the message is delivered in its
    /// author's order.
    pub(super) fn on_chunk(&mut self, clocks: Now, neighbors: &Neighbors, chunk: Chunk) {
        let now = clocks.mono;
        let manifest = self.large.manifest(&chunk.message).map(Arc::clone);
        let mut out = Vec::new();
        let taken = self.large.on_chunk(now, neighbors, chunk, &mut out);
        add(&mut self.counters.forwarded, taken.forwarded);
        add(&mut self.counters.duplicates, u64::from(taken.duplicate));
        add(&mut self.counters.rejected, u64::from(taken.rejected));
        if let Some(manifest) = manifest.filter(|_| !taken.duplicate && !taken.rejected) {
            self.order.on_progress(now, &manifest);
        }
        for output in out {
            match output {
                Output::DeliverLarge {
                    message,
                    hops,
                    data,
                } => {
                    let data = Some(data);
                    let complete = Complete {
                        message,
                        hops,
                        data,
                    };
                    self.order.on_complete(clocks, complete, &mut self.out);
                }
                output => self.out.push(output),
            }
        }
        if taken.delivered {
            self.fetch_queued(now, neighbors);
        }
    }

    /// Skips the gaps that have timed out, and sends the MISSED frames that are due.
    ///
    /// The first request for a gap goes to the neighbour that brought the message behind it. If the
    /// author is a neighbour and we are not overloaded, a second one goes to the author, or to
    /// another neighbour if the author has had the first.
    pub(super) fn ask_for_gaps(&mut self, clocks: Now, neighbors: &Neighbors) {
        for request in self.order.on_timeout(clocks, &mut self.out) {
            let is_overloaded = self.traffic.is_overloaded(clocks.mono);
            let links = neighbors.mesh_links().map(|(id, _)| id);
            // The neighbour that sent us a message is the most likely to have its predecessors.
            let brought = self.cache.link(&request.waiting);
            let link = if request.is_repeated {
                let author = neighbors.link_to(request.frame.author);
                let best = links.max_by_key(|id| (Some(*id) != brought, Some(*id) == author));
                best.filter(|_| author.is_some() && !is_overloaded)
            } else {
                if is_overloaded {
                    self.missing.on_gap(clocks.mono);
                }
                links.max_by_key(|id| Some(*id) == brought)
            };
            self.out.extend(link.map(|link| send(link, request.frame)));
        }
    }

    /// Answers MISSED by announcing the cached messages that fall into the neighbour's gap.
    pub(super) fn on_missed(&mut self, link: LinkId, missed: &Missed) {
        let ids = self.cache.missed(missed);
        if !ids.is_empty() {
            self.out.push(send(link, IHave { ids, pull: true }));
        }
    }

    /// Handles a link that has come up while we had no other. Unless this is our very first link,
    /// we have been disconnected and may have missed messages.
    pub(super) fn on_only_link(&mut self, now: Mono) {
        if !self.order.on_only_link(now) {
            self.expect_missed(now);
        }
    }

    /// Prepares to recover messages, because this peer has been disconnected and may have missed
    /// any message up to now.
    pub(crate) fn expect_missed(&mut self, now: Mono) {
        self.digests.expect_missed(now);
        self.order.restart_gaps(now);
    }

    /// Compares the whole cache on the links that come up in the next seconds.
    pub(crate) fn compare_whole_cache(&mut self, now: Mono) {
        self.digests.expect_missed(now);
    }

    /// Returns and resets the number of gaps whose messages are lost for good.
    pub(crate) const fn take_missed(&mut self) -> u64 {
        self.order.take_missed()
    }

    /// Whether a message that was just delivered came after a later one of its author.
    pub(crate) fn is_late(&self, id: &MessageId) -> bool {
        self.order.is_late(id)
    }

    /// Returns a record of what the application has been given, for `resume`.
    pub(crate) fn delivered(&self, me: PeerId) -> Delivered {
        self.order.delivered(me)
    }

    /// Prepares to leave the room: in a busy room, sends our last messages along further links, and
    /// delivers the messages that wait behind gaps.
    pub(crate) fn leave(&mut self, now: Now, neighbors: &Neighbors) {
        self.push_final_messages(now, neighbors);
        self.order.release_all(now, &mut self.out);
    }

    /// Takes over the record of an earlier stay in the room, so that the application does not get
    /// those messages again.
    pub(crate) fn resume(&mut self, now: Mono, delivered: &Delivered) {
        self.order.resume(now, delivered);
    }
}
