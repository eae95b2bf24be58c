//! The links of this peer: their tasks and outboxes, what arrives on them, and how they are closed.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use easypeers_core::mesh::{Goodbye, Input, LinkId, Mesh, Reason};
use easypeers_core::message::Class;
use easypeers_core::peer::frames::{Read, read};
use easypeers_core::peer::signatures::Signatures;
use easypeers_core::session::{Credentials, SessionError};
use easypeers_core::signal::{self, AttemptId};
use easypeers_core::time::{Mono, Now};
use easypeers_proto::PeerId;
use easypeers_proto::tracker::fallback::{Limit, Notice, Pause};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::Addition;
use tokio::sync::{Notify, mpsc, oneshot};

use super::action::{Action, Count};
use super::frames;
use super::link_target::Links;
use super::pair::{FIRST_WEBRTC_RANK, KeyedLink, Origin};
use crate::link::carrier::Carrier;
use crate::link::framed::{
    DatagramQueue, DatagramSender, Ends, Extras, FromLink, LinkTask, Outbox, Source, Traffic,
    side_capabilities,
};
use crate::model::{Limits, Options, Transport};
use crate::rt;

/// How long a peer that leaves waits until one neighbour has everything. To be sure that it arrives, call `flush` first.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the mesh keeps a link whose connection has ended, while a successor is on its way. A
/// tracker that restarts is back within this time. The mesh's probes may end the link sooner.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the status says that the tracker slows links down. The tracker repeats that every 5 s.
const THROTTLED_STATUS_DURATION: Duration = Duration::from_secs(12);

/// Why a link is being opened.
#[derive(Debug)]
pub(super) enum Cause {
    Attempt(AttemptId),
    /// It replaces another link. The sender is dropped when it ends.
    Successor(oneshot::Sender<()>),
}

/// A link, from its open channel to the end of its task.
#[derive(Debug)]
struct Entry {
    outbox: Arc<Outbox>,
    datagrams: Option<DatagramSender>,
    /// The peer that it was made to, as the tracker or a member named it.
    expected: PeerId,
    /// The attempt that made it, until the link is up.
    attempt: Option<AttemptId>,
    /// It has proven to be a member, and understands our frames.
    member: bool,
    /// It is a peer of Easypeers 1.
    v1: bool,
    /// It says that it runs in a browser.
    browser: bool,
    /// It goes through a TURN server.
    relayed: bool,
    /// The checks of its connection go unanswered.
    is_suspect: bool,
    /// Its place in its line of links, if it has a fallback.
    origin: Option<Origin>,
    /// The limit because of which its tracker has paused bulk data.
    paused_by: Option<Limit>,
    /// The neighbour has said goodbye, because another link takes over.
    is_replaced: bool,
    /// Its task has ended. The mesh is told at this time, unless a successor is up before.
    lingers_until: Option<Mono>,
    on_end: Option<oneshot::Sender<()>>,
}

impl Entry {
    fn is_websocket(&self) -> bool {
        self.origin.as_ref().is_some_and(Origin::is_websocket)
    }
}

/// All links.
#[derive(Debug)]
pub(super) struct LinkTable {
    links: HashMap<LinkId, Entry>,
    /// The number of the last link.
    last: u64,
    credentials: Arc<Credentials>,
    limits: Limits,
    traffic: Arc<Traffic>,
    events: mpsc::Sender<(LinkId, FromLink)>,
    room: Arc<Notify>,
    signatures: Signatures,
    uses_quic: bool,
    /// Which limit of a tracker slows links down, and until when the status says so.
    throttled: Option<(Limit, Mono)>,
}

impl LinkTable {
    /// `events` gets what the links' tasks report, to be handed to [`on_event`](Self::on_event).
    pub(super) fn new(
        credentials: Arc<Credentials>,
        options: &Options,
        events: mpsc::Sender<(LinkId, FromLink)>,
    ) -> Self {
        Self {
            links: HashMap::new(),
            last: 0,
            credentials,
            limits: options.limits,
            traffic: Arc::default(),
            events,
            room: Arc::default(),
            signatures: Signatures::default(),
            uses_quic: options.quic,
            throttled: None,
        }
    }

    /// Is notified when a neighbour may take more after its outbox had no room.
    pub(super) fn room(&self) -> Arc<Notify> {
        Arc::clone(&self.room)
    }

    /// The checks of what these links have brought.
    pub(super) const fn signatures(&mut self) -> &mut Signatures {
        &mut self.signatures
    }

    /// Starts the task of a new link, which runs the handshakes first.
    pub(super) fn open(&mut self, cause: Cause, link: KeyedLink, extras: Arc<Extras>) {
        let (attempt, on_end) = match cause {
            Cause::Attempt(attempt) => (Some(attempt), None),
            Cause::Successor(on_end) => (None, Some(on_end)),
        };
        let (id, outbox) = self.insert(attempt, link.origin.pair.peer);
        let task = LinkTask {
            ends: Ends {
                id,
                outbox,
                events: self.events.clone(),
                traffic: Arc::clone(&self.traffic),
            },
            credentials: Arc::clone(&self.credentials),
            limits: self.limits,
            extras,
            #[cfg(quic)]
            uses_quic: self.uses_quic,
        };
        let (sender, datagrams) = DatagramQueue::new();
        if let Some(entry) = self.links.get_mut(&id) {
            entry.datagrams = matches!(link.link, Carrier::WebRtc(_)).then_some(sender);
            entry.origin = Some(link.origin).filter(|it| it.pair.fallback.is_some());
            entry.on_end = on_end;
        }
        task.spawn(link.link, link.channel, datagrams);
    }

    fn insert(&mut self, attempt: Option<AttemptId>, peer: PeerId) -> (LinkId, Arc<Outbox>) {
        self.last += 1;
        let id = LinkId(self.last);
        let outbox = Arc::new(Outbox::new(self.room()));
        let entry = Entry {
            outbox: Arc::clone(&outbox),
            datagrams: None,
            expected: peer,
            attempt,
            member: false,
            v1: false,
            browser: false,
            relayed: false,
            is_suspect: false,
            origin: None,
            paused_by: None,
            is_replaced: false,
            lingers_until: None,
            on_end: None,
        };
        self.links.insert(id, entry);
        (id, outbox)
    }

    /// Takes what a link's task reports.
    pub(super) fn on_event(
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
                    tracing::debug!(%peer, "not the peer that the tracker named");
                    return vec![self.close(link, None)];
                }
                let origin = entry.origin.clone();
                let watch = origin.map(|it| Action::Watch(link, it, Arc::clone(&entry.outbox)));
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
                vec![self.close(link, None)]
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
            // The loop hands them to the bridge.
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
                // At the highest rate of a link, probes still pass.
                let throttled = (limit != Limit::Link).then_some(Action::Throttled(link));
                throttled
                    .into_iter()
                    .chain([Action::UpdateStatus])
                    .collect()
            }
            FromLink::Pause(Pause(limit)) => {
                if let Some(entry) = self.links.get_mut(&link) {
                    // Pauses come and go every few seconds, and the status should not.
                    let ended = std::mem::replace(&mut entry.paused_by, limit);
                    self.throttled = limit
                        .or(ended)
                        .map(|it| (it, now.mono + THROTTLED_STATUS_DURATION));
                }
                vec![Action::Pause(link, limit.is_some()), Action::UpdateStatus]
            }
            FromLink::Notice(Notice::Draining) => vec![Action::Broken(link)],
            FromLink::Notice(Notice::Paired) => Vec::new(),
            FromLink::Altered => vec![Action::Count(Count::Rejected)],
            FromLink::Closed(error) => self.on_closed(link, error, now.mono, mesh),
        }
    }

    fn on_frame(&mut self, link: LinkId, bytes: &[u8], now: Now, mesh: &Mesh) -> Vec<Action> {
        match read(link, bytes, now, mesh, &mut self.signatures) {
            Read::Input(input) => vec![Action::Mesh(input)],
            Read::Addition(frame) => vec![Action::Addition(link, frame)],
            Read::Skip => Vec::new(),
            Read::Goodbye(goodbye) => {
                tracing::debug!(reason = ?goodbye.reason, "neighbour says goodbye");
                vec![
                    Action::Goodbye(link),
                    Action::Mesh(Input::Hints(goodbye.peers)),
                    self.close(link, None),
                ]
            }
            Read::Replaced => {
                let closed = self.close(link, None);
                // The goodbye can overtake the frame that brings the other link up on our side.
                let has_rival = self.has_rival(link, mesh);
                if let Some(entry) = self.links.get_mut(&link) {
                    entry.is_replaced = has_rival;
                }
                let closed = (!has_rival).then_some(closed);
                [Action::Goodbye(link)].into_iter().chain(closed).collect()
            }
            Read::Malformed(error) => {
                tracing::debug!(%error, "bad frame");
                vec![
                    Action::Count(Count::Rejected),
                    self.close(link, Some(Reason::Protocol)),
                ]
            }
            Read::OutOfPlace => vec![self.close(link, Some(Reason::Protocol))],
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

    /// Whether another link of the same line has been admitted.
    fn is_proven(&self, link: LinkId) -> bool {
        let origin = self.links.get(&link).and_then(|it| it.origin.as_ref());
        let admitted = self.links.values().filter(|it| it.member);
        let mut admitted = admitted.filter_map(|it| it.origin.as_ref());
        origin.is_some_and(|ours| {
            ours.rank > FIRST_WEBRTC_RANK || admitted.any(|other| other.is_same_line(ours))
        })
    }

    fn on_closed(
        &mut self,
        link: LinkId,
        mut error: Option<SessionError>,
        now: Mono,
        mesh: &Mesh,
    ) -> Vec<Action> {
        if let Some(entry) = self.links.get_mut(&link) {
            let is_up = mesh.up_peer(link).is_some();
            // Proxies and hosting platforms cut WebSockets all the time, so that says nothing about the peer.
            if is_up && error.is_none() && (entry.is_replaced || entry.is_websocket()) {
                (entry.lingers_until, entry.on_end) = (Some(now + SUCCESSOR_TIMEOUT), None);
                return vec![Action::Broken(link)];
            }
        }
        // Refusals count as guesses at the password, and a peer that has proved it does not guess.
        let is_cut = |it: &SessionError| matches!(it, SessionError::Left | SessionError::Silent);
        error.take_if(|it| is_cut(it) && self.is_proven(link));
        let mut actions = Vec::new();
        actions.extend(error.map(|error| match error {
            // Without a password there is nothing to guess, and visitors do leave during the handshake.
            SessionError::Left if !self.credentials.secret.is_password() => {
                Action::LinkFailed(error.to_string())
            }
            error => Action::LinkRefused(error),
        }));
        let Some(entry) = self.links.remove(&link) else {
            return actions;
        };
        let failed = entry.attempt.map(|attempt| {
            Action::Signal(if entry.member {
                signal::Input::AttemptFailed { attempt }
            } else {
                signal::Input::NotAdmitted { attempt }
            })
        });
        actions.extend(failed);
        actions.push(Action::Mesh(Input::LinkClosed(link)));
        actions
    }

    /// Removes a link whose task has ended and that has been replaced, or has waited long enough.
    pub(super) fn next_ended(&mut self, now: Mono, mesh: &Mesh) -> Option<Action> {
        let (&link, _) = self.links.iter().find(|(id, entry)| {
            (entry.lingers_until).is_some_and(|until| now >= until || !mesh.has_link(**id))
        })?;
        self.links.remove(&link);
        Some(Action::Mesh(Input::LinkClosed(link)))
    }

    /// The status no longer says that links are slowed down once that is old news. Returns whether it has just ended.
    pub(super) fn ends_throttling(&mut self, now: Mono) -> bool {
        self.throttled.take_if(|(_, until)| now >= *until).is_some()
    }

    /// Why the tracker slows links down, for the status.
    pub(super) fn throttling(&self) -> Option<&'static str> {
        let paused_by = self.links.values().find_map(|entry| entry.paused_by);
        let limit = paused_by.or_else(|| self.throttled.map(|(limit, _)| limit));
        limit.map(|limit| match limit {
            Limit::Link => "the WebSocket fallback runs at the tracker's highest rate for one link",
            Limit::Address => "the tracker slows the WebSocket fallback down, because this IP address has used up its share of --fallback-budget",
            Limit::Total => "the tracker slows the WebSocket fallback down, because its --fallback-budget is used up",
        })
    }

    /// When [`next_ended`](Self::next_ended) or [`ends_throttling`](Self::ends_throttling) has something to do.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let lingering = self.links.values().filter_map(|entry| entry.lingers_until);
        lingering
            .chain(self.throttled.map(|(_, until)| until))
            .min()
    }

    /// An attempt whose link has come up since the last call, and the peer at its other end.
    pub(super) fn next_opened(&mut self, mesh: &Mesh) -> Option<Action> {
        self.links.iter_mut().find_map(|(id, entry)| {
            let attempt = entry.attempt?;
            let peer = mesh.up_peer(*id)?;
            entry.attempt = None;
            Some(Action::Signal(signal::Input::AttemptOpened {
                attempt,
                peer,
            }))
        })
    }

    /// Queues a frame on each of these links. Returns how many messages were dropped to make room.
    pub(super) fn send(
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

    /// The same for a small frame that waits for others, or for [`release`](Self::release).
    pub(super) fn hold(&self, links: &[LinkId], frame: &Arc<Vec<u8>>, class: Class) -> u64 {
        let entries = links.iter().filter_map(|link| self.links.get(link));
        (entries.map(|entry| entry.outbox.hold(class, Arc::clone(frame)))).sum()
    }

    /// Sends a frame past the large ones that wait in the outbox, or loses it.
    pub(super) fn send_datagram(&self, link: LinkId, frame: Arc<Vec<u8>>) {
        let is_sent = self.links.get(&link).map(|entry| match &entry.datagrams {
            Some(sender) => sender.send(frame),
            None => entry.outbox.push_if_prompt(frame),
        });
        if is_sent == Some(false) {
            self.traffic.datagrams_unsent.add(1);
        }
    }

    /// Lets held frames go out.
    pub(super) fn release(&self, link: LinkId) {
        self.outbox(link).map(Outbox::release);
    }

    /// The outbox of a link whose task still runs.
    pub(super) fn outbox(&self, link: LinkId) -> Option<&Outbox> {
        let entry = self
            .links
            .get(&link)
            .filter(|it| it.lingers_until.is_none());
        entry.map(|entry| &*entry.outbox)
    }

    /// Whether broadcasts of our own were dropped for a slow neighbour since the last call.
    pub(super) fn has_lost_own(&self, link: LinkId) -> bool {
        let entry = self.links.get(&link);
        entry.is_some_and(|entry| entry.outbox.has_lost_own())
    }

    /// Closes a link and tells the mesh at once. The neighbour is told the reason, if there is one.
    #[must_use]
    pub(super) fn close(&self, link: LinkId, reason: Option<Reason>) -> Action {
        let goodbye = reason.map(|reason| Goodbye {
            reason,
            peers: Vec::new(),
        });
        self.say_goodbye(link, goodbye.as_ref());
        Action::Mesh(Input::LinkClosed(link))
    }

    /// Closes a link of which the mesh has let go. Its task ends once the outbox is written.
    pub(super) fn say_goodbye(&self, link: LinkId, goodbye: Option<&Goodbye>) {
        let Some(entry) = self.links.get(&link) else {
            return;
        };
        let goodbye = goodbye.filter(|_| entry.member);
        entry.outbox.close(goodbye.map(frames::encode_goodbye));
    }

    /// Says goodbye on every link.
    pub(super) fn leave(&self) {
        self.leave_those(|_| true);
    }

    /// Says goodbye on every link but those to peers of Easypeers 1, which may have to wait for their last messages.
    pub(super) fn leave_members(&self) {
        self.leave_those(|entry| !entry.v1);
    }

    fn leave_those(&self, are_meant: impl Fn(&Entry) -> bool) {
        let goodbye = Goodbye {
            reason: Reason::Leaving,
            peers: Vec::new(),
        };
        for (link, _) in self.links.iter().filter(|(_, entry)| are_meant(entry)) {
            self.say_goodbye(*link, Some(&goodbye));
        }
    }

    /// The idle WebRTC links to native peers whose checks are answered. A browser answers checks even for a frozen tab.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn with_heartbeat(&self) -> impl Iterator<Item = LinkId> {
        let links = self.links.iter().filter(|(_, it)| {
            let is_native = it.datagrams.is_some() && it.member && !it.browser;
            is_native && !it.is_suspect && it.lingers_until.is_none() && it.outbox.unsent() == 0
        });
        links.map(|(link, _)| *link)
    }

    /// Whether any neighbour has not acknowledged all that was sent to it.
    pub(super) fn has_unsent(&self) -> bool {
        self.links.values().any(|entry| entry.outbox.unsent() > 0)
    }

    /// Waits until a link's task has ended. Returns whether its neighbour has got everything, or `None` when there
    /// is no link left.
    pub(super) async fn closed(
        &mut self,
        events: &mut mpsc::Receiver<(LinkId, FromLink)>,
    ) -> Option<bool> {
        self.links.retain(|_, entry| entry.lingers_until.is_none());
        while !self.links.is_empty() {
            if let (link, FromLink::Closed(_)) = events.recv().await? {
                let entry = self.links.remove(&link);
                // A link that was not admitted yet had nothing to give.
                let is_done =
                    |entry: Entry| (entry.member || entry.v1) && entry.outbox.unsent() == 0;
                return Some(entry.is_some_and(is_done));
            }
        }
        None
    }

    /// Waits until a neighbour has got everything, but not for long: it may take as little at a time as it likes.
    pub(super) async fn hand_over(&mut self, events: &mut mpsc::Receiver<(LinkId, FromLink)>) {
        let handed_over = async { while self.closed(events).await == Some(false) {} };
        rt::timeout(HAND_OVER_TIMEOUT, handed_over).await;
    }

    /// How many links of each kind are up.
    pub(super) fn count(&self, mesh: &Mesh) -> Links {
        let mut links = Links::default();
        for (_, entry) in self
            .links
            .iter()
            .filter(|(id, _)| mesh.up_peer(**id).is_some())
        {
            let origin = entry.origin.as_ref();
            match origin.is_none_or(|it| it.pair.has_been_direct.load(Ordering::Relaxed)) {
                true => links.direct += 1,
                false => links.through_tracker += 1,
            }
        }
        links
    }

    /// The link to a neighbour.
    pub(super) fn link_to(&self, peer: PeerId, mesh: &Mesh) -> Option<LinkId> {
        let mut links = self.links.keys().copied();
        links.find(|link| mesh.up_peer(*link) == Some(peer))
    }

    /// Whether a neighbour says that it runs in a browser.
    pub(super) fn is_browser(&self, peer: PeerId, mesh: &Mesh) -> bool {
        self.link_to(peer, mesh)
            .and_then(|link| self.links.get(&link))
            .is_some_and(|entry| entry.browser)
    }

    /// Whether the link to a neighbour goes through a TURN server.
    pub(super) fn is_relayed(&self, peer: PeerId, mesh: &Mesh) -> bool {
        self.link_to(peer, mesh)
            .and_then(|link| self.links.get(&link))
            .is_some_and(|entry| entry.relayed)
    }

    /// The transport of the link to a neighbour.
    pub(super) fn transport(&self, peer: PeerId, mesh: &Mesh) -> Transport {
        let entry = self
            .link_to(peer, mesh)
            .and_then(|link| self.links.get(&link));
        match entry.is_some_and(Entry::is_websocket) {
            true => Transport::WebSocket,
            false => Transport::WebRtc,
        }
    }

    /// The links to neighbours of Easypeers 1, without those that claim the address of a member.
    pub(super) fn v1_links(&self, mesh: &Mesh) -> Vec<(LinkId, PeerId)> {
        let links = self.links.iter().filter(|(_, entry)| entry.v1);
        links
            .filter_map(|(link, _)| Some((*link, mesh.up_peer(*link)?)))
            .filter(|(_, peer)| !mesh.is_member(*peer))
            .collect()
    }

    /// What went through all links so far.
    pub(super) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Adds what the links can do to the capabilities that the mesh names.
    pub(super) fn with_capabilities(&self, frame: Addition) -> Addition {
        match frame {
            Addition::Capabilities(ours) => (ours | side_capabilities(self.uses_quic)).into(),
            frame => frame,
        }
    }
}

#[cfg(test)]
mod tests;
