//! Sends the frames that get our broadcasts confirmed by a neighbour. [`handover`](super::handover)
//! tracks the results.
//!
//! A PING is sent behind our broadcasts, so its PONG confirms that they have arrived. The neighbour
//! that answers is a *witness*. A neighbour is *unreliable* if it is leaving or is not yet linked
//! to the rest of the room, and its confirmation is then not enough. A message is *stranded* if it
//! still needs confirmation and no copy is in flight. It is offered to another neighbour in an
//! IHAVE frame, which lists ids that the neighbour can pull.
//!
//! A member that leaves also has the recent messages of departed authors confirmed in this way,
//! because it may hold their only copy.

use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{IHave, MAX_MESSAGES};
use easypeers_proto::{MessageId, PeerId};

use super::handover::Witness;
use super::{Broadcast, Output, send};
use crate::message::{Class, LinkId};
use crate::neighbors::Neighbors;
use crate::time::{Mono, Now};

/// An *orphan* is a message whose author has left. A leaving member hands over the orphans up to
/// this age.
const MAX_ORPHAN_AGE_MS: u64 = 15_000;

/// The most orphans that are handed over. Each IHAVE frame that offers them costs a round trip.
const MAX_ORPHANS: usize = 4 * MAX_MESSAGES;

/// Describes a neighbour as a witness. Returns `None` unless its link is up.
pub(super) fn witness(now: Now, neighbors: &Neighbors, id: LinkId) -> Option<Witness> {
    let link = neighbors.get(id)?;
    let its_time_ms = neighbors.wall_ms_at(now, id).unwrap_or(now.wall_ms);
    let uptime = Duration::from_millis(its_time_ms.saturating_sub(link.said().epoch));
    Some(Witness {
        link: id,
        peer: link.peer,
        // The neighbour's clock may have been adjusted, but it certainly started before the link
        // came up.
        started: now.mono.saturating_sub(uptime).min(link.up_since()?),
    })
}

impl Broadcast {
    /// Sends a PING to confirm our latest broadcasts, if one is due.
    pub(super) fn request_confirmation(&mut self, clocks: Now, neighbors: &Neighbors) {
        if let Some((token, links)) = self.handover.take_due_ping(clocks.mono) {
            self.out.push(Output::Send {
                links,
                frame: neighbors.ping(clocks, token).into(),
                class: Class::OwnBulk,
            });
        }
    }

    /// Announces the stranded messages along this link. The neighbour pulls those that it lacks,
    /// and a later PONG confirms them all.
    pub(super) fn offer_stranded(&mut self, now: Mono, link: LinkId) {
        let stranded = self.handover.stranded(link);
        let kept = stranded.filter(|id| self.cache.get(id).is_some());
        let ids: Vec<MessageId> = kept.take(MAX_MESSAGES).collect();
        for id in &ids {
            self.handover.sent_again(now, id, link);
        }
        if !ids.is_empty() {
            self.out.push(send(link, IHave { ids, pull: true }));
        }
    }

    /// Offers the stranded messages to one neighbour. A reliable neighbour is preferred, and then
    /// any link other than `lost`, which has just failed to get them confirmed.
    pub(super) fn offer_to_next(&mut self, now: Mono, neighbors: &Neighbors, lost: Option<LinkId>) {
        let unreliable = self.handover.unreliable();
        let links = neighbors.mesh_links();
        let best =
            links.max_by_key(|(id, link)| (!unreliable.contains(&link.peer), Some(*id) != lost));
        if let Some((link, _)) = best {
            self.offer_stranded(now, link);
        }
    }

    /// Replaces the list of unreliable members, and offers the messages that are stranded now to a
    /// neighbour.
    pub(crate) fn set_unreliable(
        &mut self,
        now: Mono,
        neighbors: &Neighbors,
        members: Vec<PeerId>,
    ) {
        self.handover.set_unreliable(now, members);
        self.offer_to_next(now, neighbors, None);
    }

    /// Starts tracking the recent orphans like our own messages, and sends a PING to every
    /// neighbour. Call this after our goodbye.
    pub(crate) fn ask_before_leaving(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        has_left: &dyn Fn(PeerId) -> bool,
    ) {
        let links: Vec<LinkId> = neighbors.mesh_links().map(|(id, _)| id).collect();
        let recent = self
            .cache
            .since(clocks.wall_ms.saturating_sub(MAX_ORPHAN_AGE_MS));
        let orphans = recent.filter(|message| {
            let may_be_lacking =
                message.kind == Kind::Broadcast || self.large.is_only_here(&message.id);
            message.origin != neighbors.me() && has_left(message.origin) && may_be_lacking
        });
        let orphans: Vec<_> = orphans.collect();
        for message in orphans
            .iter()
            .skip(orphans.len().saturating_sub(MAX_ORPHANS))
        {
            self.handover.adopt(clocks.mono, message);
        }
        // The orphans are offered to the first reliable neighbour that answers.
        let token = self.handover.ping_after_goodbye(clocks.mono, &links);
        if links.is_empty() {
            return;
        }
        self.out.push(Output::Send {
            links,
            frame: neighbors.ping(clocks, token).into(),
            class: Class::OwnBulk,
        });
    }
}
