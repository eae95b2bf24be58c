//! Turns the events and frames that a link's task reports into actions for the event loop.
//!
//! Each link has a task that does its I/O. The *mesh* is the
//! routing logic in `easypeers_core`. A link that a tracker relays over WebSockets also gets
//! notices from that tracker, for example when it is throttled.
//!
//! A link is *admitted* when its handshake has succeeded, and *up* once the mesh uses it. `V1`
//! stands for Easypeers 1, the older JavaScript library, whose peers cannot prove their address.

use std::sync::Arc;

use easypeers_core::mesh::{Input, LinkId, Mesh, Reason};
use easypeers_core::message::Class;
use easypeers_core::peer::frames::{Read, read};
use easypeers_core::reasons::CloseReason;
use easypeers_core::time::Now;
use easypeers_proto::tracker::fallback::{Limit, Notice, Pause};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::GoodbyeReason;

use super::LinkTable;
use super::throttling::THROTTLED_STATUS_DURATION;
use crate::driver::action::{Action, Count};
use crate::driver::frames;
use crate::link::framed::{FromLink, side_capabilities};

impl LinkTable {
    /// Handles an event of a link's task.
    pub(in crate::driver) fn on_event(
        &mut self,
        link: LinkId,
        event: FromLink,
        now: Now,
        mesh: &Mesh,
    ) -> Vec<Action> {
        match event {
            FromLink::Admitted {
                peer,
                keys,
                offered,
                token,
                kind,
            } => {
                let Some(entry) = self.links.get_mut(&link) else {
                    return Vec::new();
                };
                entry.member = true;
                entry.browser = kind == PeerKind::Browser;
                if entry.expected != peer {
                    return vec![self.close(link, None, &"another peer has answered in its place")];
                }
                let capabilities = frames::encode(&side_capabilities(self.uses_quic).into());
                // The queue is still empty, so nothing is dropped.
                let _ = entry.outbox.push(Class::Control, None, capabilities);
                // Only a link that can be replaced through a tracker has an `origin`, and is
                // watched for failures.
                let origin = entry.origin.clone();
                let watch =
                    origin.map(|origin| Action::Watch(link, origin, Arc::clone(&entry.outbox)));
                let admitted = Action::Mesh(Input::LinkAdmitted {
                    link,
                    peer,
                    keys: Some(keys),
                    offered,
                    token,
                });
                let paused = entry.paused_by.map(|_| Action::Pause(link, true));
                watch.into_iter().chain([admitted]).chain(paused).collect()
            }
            FromLink::V1 { peer, .. } if mesh.is_member(peer) => {
                tracing::debug!(%peer, "claims the address of a member");
                vec![self.close(link, None, &CloseReason::Protocol)]
            }
            FromLink::V1 { peer, offered } => {
                if let Some(entry) = self.links.get_mut(&link) {
                    entry.v1 = true;
                }
                vec![Action::Mesh(Input::LinkAdmitted {
                    link,
                    peer,
                    keys: None,
                    offered,
                    token: 0,
                })]
            }
            FromLink::Frame(_) if !mesh.has_link(link) => Vec::new(),
            FromLink::Frame(frame) => self.on_frame(link, &frame, now, mesh),
            // The event loop passes these messages to `v1_bridge` itself.
            FromLink::V1Message(_) => Vec::new(),
            FromLink::Relayed(relayed) => {
                if let Some(entry) = self.links.get_mut(&link) {
                    entry.relayed = relayed;
                }
                Vec::new()
            }
            FromLink::Suspect(is_suspect) => {
                if let Some(entry) = self.links.get_mut(&link) {
                    entry.is_suspect = is_suspect;
                }
                Vec::from_iter(is_suspect.then_some(Action::Mesh(Input::LinkSuspect(link))))
            }
            FromLink::Progress => vec![Action::Progress(link)],
            FromLink::Notice(Notice::Throttled(limit)) => {
                self.throttled = Some((limit, now.mono + THROTTLED_STATUS_DURATION));
                // Under the tracker's per-link rate limit, our liveness pings still get through, so
                // the core need not be told. Under the other limits they may not.
                let throttled = (limit != Limit::Link).then_some(Action::Throttled(link));
                throttled
                    .into_iter()
                    .chain([Action::UpdateStatus])
                    .collect()
            }
            FromLink::Pause(Pause(limit)) => {
                if let Some(entry) = self.links.get_mut(&link) {
                    // Pauses begin and end every few seconds. Keep reporting the limit for a while
                    // after a pause, so that the status does not flicker.
                    let ended = std::mem::replace(&mut entry.paused_by, limit);
                    self.throttled = limit
                        .or(ended)
                        .map(|limit| (limit, now.mono + THROTTLED_STATUS_DURATION));
                }
                vec![Action::Pause(link, limit.is_some()), Action::UpdateStatus]
            }
            // The tracker is about to stop, so start to replace the link now.
            FromLink::Notice(Notice::Draining) => vec![Action::Broken(link)],
            FromLink::Notice(Notice::Paired) => Vec::new(),
            FromLink::Altered => vec![Action::Count(Count::Rejected)],
            FromLink::Closed(error) => self.on_closed(link, error, now.mono, mesh),
        }
    }

    /// Decodes and validates a frame. A goodbye, a malformed frame or a frame that is out of place
    /// closes the link. Other violations are reported to the mesh.
    fn on_frame(&mut self, link: LinkId, bytes: &[u8], now: Now, mesh: &Mesh) -> Vec<Action> {
        match read(link, bytes, now, mesh, &mut self.signatures) {
            Read::Input(input) => vec![Action::Mesh(input)],
            Read::Skip => Vec::new(),
            Read::Goodbye(goodbye) => {
                let why = match goodbye.reason {
                    GoodbyeReason::Leaving => "the neighbour is leaving",
                    GoodbyeReason::Protocol => {
                        "the neighbour says that this peer has broken the protocol's rules"
                    }
                    _ => "the neighbour no longer wants it",
                };
                vec![
                    Action::Goodbye(link),
                    Action::Mesh(Input::Hints(goodbye.peers)),
                    self.close(link, None, &why),
                ]
            }
            Read::Replaced => {
                let closed = self.close(link, None, &CloseReason::Duplicate);
                // The neighbour closes this link because another one replaces it. Its goodbye can
                // arrive before the new link is up on our side. In that case we keep the old link
                // for now, so that the peer stays a neighbour.
                let has_rival = self.has_rival(link, mesh);
                if let Some(entry) = self.links.get_mut(&link) {
                    entry.is_replaced = has_rival;
                }
                let closed = (!has_rival).then_some(closed);
                [Action::Goodbye(link)].into_iter().chain(closed).collect()
            }
            Read::Malformed(error) => {
                vec![
                    Action::Count(Count::Rejected),
                    self.close(link, Some(Reason::Protocol), &error),
                ]
            }
            Read::OutOfPlace => {
                vec![self.close(link, Some(Reason::Protocol), &CloseReason::Protocol)]
            }
            Read::Wrong(what) => {
                tracing::debug!(link = link.0, what, "refused");
                vec![
                    Action::Count(Count::Rejected),
                    Action::Mesh(Input::BrokenRule(link)),
                ]
            }
        }
    }

    /// Whether this link is up, and the mesh has admitted another one to the same peer.
    fn has_rival(&self, link: LinkId, mesh: &Mesh) -> bool {
        let peer = mesh.up_peer(link);
        let mut others = self.links.iter().filter(|(id, _)| **id != link);
        others.any(|(id, entry)| Some(entry.expected) == peer && entry.member && mesh.has_link(*id))
    }
}
