//! Relays messages between the members of a room (the *mesh*) and peers that run Easypeers 1, the
//! older JavaScript library ("v1 peers").
//!
//! Each v1 message carries a *certificate*, which the bridge checks first. The certificate proves
//! nothing about the author, but v1 peers also drop a message with a damaged one. The message is
//! then delivered to the application as unverified, forwarded to other v1 peers, and broadcast in
//! the mesh with the bridge's signature.
//!
//! In the other direction, the bridge adds certificates to members' broadcasts and sends them to
//! its v1 neighbours. Every bridge derives the same id for a message, so members get it once even
//! if there are several bridges.
//!
//! Making or checking a certificate costs milliseconds of CPU time, so a separate task does that
//! work, one certificate at a time. Each v1 neighbour may send a few messages a second. Messages
//! that do not fit into the task's queue are dropped and counted.
//!
//! The bridge also sends direct messages to v1 neighbours, after a lookup has found no member with
//! the same address (see `claims`).

mod certificates;
mod claims;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::expiring_map::ExpiringMap;
use easypeers_core::mesh::{Input, LinkId};
use easypeers_core::message::{Class, Signed};
use easypeers_core::peer::bridged::{FRACTION, is_from_bridge, v1_payload};
use easypeers_core::rate::{Rate, TokenBucket};
use easypeers_core::session::Credentials;
use easypeers_core::time::Mono;
use easypeers_proto::crypto::envelope::{Content, Kind, bridged_id};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::wire::v1::MAX_TEXT;
use easypeers_proto::wire::v1::message;
use easypeers_proto::{MessageId, PeerId};
use tokio::sync::mpsc;

use crate::driver::action::{Action, Count};
use crate::driver::bridged;
use crate::driver::command::Reply;
use crate::model::{Data, Options, Receipt, SendError};
use crate::rt::{self, Clock};
use certificates::Work;
use claims::{Claims, LOOKUP_TIMEOUT};

pub(in crate::driver) use claims::Waiting;

/// How many certificates can wait to be made or checked. The most expensive kind takes 15 ms, so a
/// full queue takes half a second.
const MAX_QUEUED_CERTIFICATES: usize = 32;

/// How many results are queued for the driver's event loop. Beyond that, the certificate task
/// waits.
const MAX_QUEUED_RESULTS: usize = 64;

/// The rate at which messages are accepted from one v1 peer. It is enough for a chat, but not for a
/// stream of updates.
const V1_MESSAGE_RATE: Rate = Rate::new(5.0, 20.0);

/// How many ids of v1 messages are remembered to detect duplicates, and for how long.
const MAX_SEEN_IDS: u32 = 16_384;
const SEEN_ID_LIFETIME: Duration = Duration::from_secs(600);

/// The result of background work: a certificate that was checked or made, or a lookup that has
/// timed out.
#[derive(Debug)]
pub(in crate::driver) enum Done {
    Checked {
        link: LinkId,
        payload: Vec<u8>,
    },
    Refused {
        link: LinkId,
    },
    /// No member has claimed this peer address within `LOOKUP_TIMEOUT` (see `claims`).
    Unclaimed(PeerId),
    Made {
        payload: Arc<Vec<u8>>,
        links: Vec<LinkId>,
        class: Class,
    },
}

/// The state of the bridge.
#[derive(Debug)]
pub(in crate::driver) struct V1Bridge {
    credentials: Arc<Credentials>,
    clock: Clock,
    work: mpsc::Sender<Work>,
    results: mpsc::Sender<Done>,
    done: mpsc::Receiver<Done>,
    claims: Claims,
    /// The ids of recent v1 messages, to detect duplicates.
    seen: ExpiringMap<MessageId, ()>,
    /// How many duplicate messages have arrived.
    duplicates: u64,
    /// The rate limiter of each v1 neighbour.
    buckets: HashMap<LinkId, TokenBucket>,
}

/// Whether the application wants links to v1 peers.
pub(in crate::driver) const fn is_wanted(options: &Options) -> bool {
    options.compat
}

/// The address that the application chose for this peer.
pub(in crate::driver) const fn address(options: &Options) -> Option<PeerId> {
    options.address
}

impl V1Bridge {
    /// Starts the bridge and its certificate task, which ends when the bridge is dropped. Returns
    /// `None` if this peer does not accept v1 peers.
    pub(in crate::driver) fn start(credentials: &Arc<Credentials>, clock: Clock) -> Option<Self> {
        credentials.accepts_v1.then(|| {
            let (bridge, queue) = Self::new(Arc::clone(credentials), clock);
            rt::spawn(certificates::run(queue, bridge.results.clone()));
            bridge
        })
    }

    fn new(credentials: Arc<Credentials>, clock: Clock) -> (Self, mpsc::Receiver<Work>) {
        let (work, queue) = mpsc::channel(MAX_QUEUED_CERTIFICATES);
        let (results, done) = mpsc::channel(MAX_QUEUED_RESULTS);
        let bridge = Self {
            credentials,
            clock,
            work,
            results,
            done,
            claims: Claims::new(),
            seen: ExpiringMap::new(MAX_SEEN_IDS, SEEN_ID_LIFETIME),
            duplicates: 0,
            buckets: HashMap::new(),
        };
        (bridge, queue)
    }

    /// The next result of the task, to be passed to [`on_done`](Self::on_done). This method is
    /// cancel safe.
    pub(in crate::driver) async fn next(&mut self) -> Option<Done> {
        self.done.recv().await
    }

    /// Waits until all queued certificates are made. Returns the actions that send those messages
    /// to v1 neighbours.
    pub(in crate::driver) async fn finish(self) -> Vec<Action> {
        let Self {
            work,
            results,
            mut done,
            ..
        } = self;
        drop((work, results));
        let mut last = Vec::new();
        while let Some(done) = done.recv().await {
            last.extend(made(done));
        }
        last
    }

    /// How many duplicate messages have arrived so far. The mesh counts the duplicates that came
    /// through it.
    pub(in crate::driver) const fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Removes the rate limiter of a link that has closed.
    pub(in crate::driver) fn forget_link(&mut self, link: LinkId) {
        self.buckets.remove(&link);
    }

    /// Whether a link may send another message now.
    fn admit(&mut self, now: Mono, link: LinkId) -> bool {
        let bucket = self.buckets.entry(link);
        let bucket = bucket.or_insert_with(|| TokenBucket::full(now, V1_MESSAGE_RATE));
        bucket.take(now, V1_MESSAGE_RATE)
    }

    /// Takes a message of a v1 peer and queues its certificate to be checked. Duplicates are
    /// skipped. Returns an action only to count a message that is malformed, over the rate limit,
    /// or does not fit into the queue.
    pub(in crate::driver) fn on_message(
        &mut self,
        link: LinkId,
        payload: Vec<u8>,
    ) -> Option<Action> {
        if !self.admit(self.clock.now(), link) {
            return Some(Action::Count(Count::Dropped(1)));
        }
        let Ok(read) = message::Message::decode(&payload) else {
            return Some(Action::Count(Count::Rejected));
        };
        // A member skips messages that another bridge has certified, because it gets the signed
        // original from the mesh.
        let known = self.credentials.are_provable() && is_from_bridge(&read.id);
        if known || self.seen.contains(&bridged_id(&read.id)) {
            self.duplicates += 1;
            return None;
        }
        let queued = self.work.try_send(Work::Check { link, payload });
        queued.err().map(|_| Action::Count(Count::Dropped(1)))
    }

    /// Handles a result of the bridge's task. `v1_links` are the links to v1 neighbours, and
    /// `knows` says whether the mesh already has a message.
    pub(in crate::driver) fn on_done(
        &mut self,
        done: Done,
        v1_links: &[(LinkId, PeerId)],
        knows: impl Fn(&MessageId) -> bool,
    ) -> Vec<Action> {
        match done {
            Done::Checked { link, payload } => self.on_checked(link, &payload, v1_links, knows),
            // The link stays open, as it would between v1 peers.
            Done::Refused { link } => {
                tracing::debug!(link = link.0, "refused");
                vec![Action::Count(Count::Rejected)]
            }
            Done::Unclaimed(peer) => self.on_unclaimed(peer, v1_links),
            done @ Done::Made { .. } => made(done).into_iter().collect(),
        }
    }

    /// Handles a v1 message with a valid certificate, unless it is a duplicate or our own.
    ///
    /// It is delivered if it is for this peer or for everyone. It is passed on to v1 neighbours and
    /// the mesh unless it names this peer as a receiver, or lacks `has`, the list of peers that
    /// already have it.
    fn on_checked(
        &mut self,
        link: LinkId,
        payload: &[u8],
        v1_links: &[(LinkId, PeerId)],
        knows: impl Fn(&MessageId) -> bool,
    ) -> Vec<Action> {
        let Ok(read) = message::Message::decode(payload) else {
            return Vec::new();
        };
        let id = bridged_id(&read.id);
        let new = self.seen.insert(self.clock.now(), id, ());
        if !new || knows(&id) || read.from == self.credentials.address {
            self.duplicates += 1;
            return Vec::new();
        }
        let mut actions = Vec::new();
        let me = self.credentials.address;
        let mut message = bridged::for_application(me, self.clock, id, &read, 1);
        if let Some(message) = &mut message {
            // Only a message from the neighbour itself is direct, because a forwarded one can claim
            // any author.
            message.direct = read.to.is_some() && v1_links.contains(&(link, read.from));
        }
        actions.extend(message.map(Action::Deliver));
        if is_for(me, &read) || read.has.is_none() {
            return actions;
        }
        actions.extend(self.forward(Some(link), &read, v1_links));
        let body = [id.as_bytes().as_slice(), payload].concat();
        actions.push(Action::Bridge(body));
        actions
    }

    /// Takes a bridged message that arrived through the mesh.
    pub(in crate::driver) fn on_bridged(
        &mut self,
        signed: &Signed,
        hops: u8,
        v1_links: &[(LinkId, PeerId)],
    ) -> Vec<Action> {
        let Ok(read) = message::Message::decode(v1_payload(signed.payload())) else {
            return Vec::new();
        };
        if !self.seen.insert(self.clock.now(), signed.id, ()) {
            self.duplicates += 1;
            return Vec::new();
        }
        let mut actions = Vec::new();
        let me = self.credentials.address;
        let message = bridged::for_application(me, self.clock, signed.id, &read, hops.into());
        actions.extend(message.map(Action::Deliver));
        if !is_for(me, &read) {
            actions.extend(self.forward(None, &read, v1_links));
        }
        actions
    }

    /// Forwards a v1 message to other v1 peers, with its certificate as it is.
    fn forward(
        &self,
        from: Option<LinkId>,
        read: &message::Message<'_>,
        v1_links: &[(LinkId, PeerId)],
    ) -> Option<Action> {
        let has = read.has.as_deref().unwrap_or_default();
        let links: Vec<LinkId> = v1_links
            .iter()
            .filter(|(link, peer)| Some(*link) != from && *peer != read.from && !has.contains(peer))
            .map(|(link, _)| *link)
            .collect();
        let mut payload = Vec::new();
        let forward =
            !links.is_empty() && read.write_forward(self.credentials.address, &mut payload);
        forward.then(|| Action::Send {
            links,
            frame: payload.into(),
            class: Class::Forwarded,
        })
    }

    /// Sends a member's broadcast, which may be our own, to v1 neighbours.
    ///
    /// The message goes out later, when its certificate is made. Returns an action only to count a
    /// message that is dropped, because v1 peers cannot take it or the queue is full.
    pub(in crate::driver) fn bridge(
        &self,
        signed: &Signed,
        v1_links: &[(LinkId, PeerId)],
    ) -> Option<Action> {
        if matches!(signed.kind, Kind::Bridged | Kind::Lookup) || signed.lane != Lane::PLAIN {
            return None;
        }
        let (links, mut has): (Vec<LinkId>, Vec<PeerId>) = v1_links
            .iter()
            .filter(|(_, peer)| *peer != signed.origin)
            .copied()
            .unzip();
        if links.is_empty() {
            return None;
        }
        let text = match (signed.kind, signed.content) {
            (Kind::Broadcast, Content::Text) => v1_text(signed.payload()),
            // Peers of Easypeers 1 support neither binary data nor large messages, which the mesh
            // sends in pieces.
            _ => None,
        };
        let Some(text) = text else {
            return Some(Action::Count(Count::Unsent(1)));
        };
        let me = self.credentials.address;
        let ours = signed.origin == self.credentials.identity.address();
        if !ours {
            has.push(me);
        }
        // The suffix `FRACTION` marks a message as coming from a bridge, and other bridges skip
        // such messages. A peer that cannot prove its membership must not use the mark, because the
        // mesh does not carry its messages to them.
        let id = if self.credentials.are_provable() {
            format!("{}{FRACTION}", signed.id)
        } else {
            message::message_id(&text, u64::from_ne_bytes(rt::random()))
        };
        self.certify(Work::Make {
            id,
            from: if ours { me } else { signed.origin },
            to: None,
            has,
            text,
            links,
            class: if ours { Class::Own } else { Class::Forwarded },
        })
        .err()
    }

    /// Sends a direct message to a v1 neighbour, after checking that no member has the same
    /// address.
    ///
    /// The check is needed because the neighbour may be an impostor, and the message is not
    /// end-to-end encrypted.
    pub(in crate::driver) fn send_direct(
        &mut self,
        link: LinkId,
        to: PeerId,
        data: Data,
        reply: Reply<Result<Receipt, SendError>>,
    ) -> Vec<Action> {
        if self.claims.is_unclaimed(self.clock.now(), to) {
            return self.send_unsealed(link, to, &data, reply);
        }
        if !self.claims.hold(Waiting { to, data, reply }) {
            return Vec::new();
        }
        let results = self.results.clone();
        rt::spawn(async move {
            rt::sleep(LOOKUP_TIMEOUT).await;
            // The bridge may be gone.
            let _ = results.send(Done::Unclaimed(to)).await;
        });
        vec![Action::Mesh(Input::FindKeys(to))]
    }

    /// Takes the messages that wait for this address, once the mesh's lookup of it has ended.
    pub(in crate::driver) fn take_waiting(&mut self, to: PeerId) -> Vec<Waiting> {
        self.claims.take(to)
    }

    /// Sends the waiting direct messages to the v1 neighbour `to`, because no member has claimed
    /// its address in time.
    fn on_unclaimed(&mut self, to: PeerId, v1_links: &[(LinkId, PeerId)]) -> Vec<Action> {
        let Some((link, _)) = v1_links.iter().find(|(_, peer)| *peer == to) else {
            // The v1 neighbour is gone, or the address belongs to a member after all. Another
            // lookup settles the waiting messages.
            return vec![Action::Mesh(Input::FindKeys(to))];
        };
        self.claims.note_unclaimed(self.clock.now(), to);
        let waiting = self.claims.take(to).into_iter();
        waiting
            .flat_map(|Waiting { data, reply, .. }| self.send_unsealed(*link, to, &data, reply))
            .collect()
    }

    /// Sends a direct message in the v1 format, without end-to-end encryption. v1 peers send no
    /// acknowledgement, so the best result is `Receipt::Sent`.
    fn send_unsealed(
        &self,
        link: LinkId,
        to: PeerId,
        data: &Data,
        reply: Reply<Result<Receipt, SendError>>,
    ) -> Vec<Action> {
        let Some(text) = data.as_text().and_then(|text| v1_text(text.as_bytes())) else {
            let _ = reply.send(Err(SendError::NotForV1));
            return Vec::new();
        };
        let id = message::message_id(&text, u64::from_ne_bytes(rt::random()));
        let certified = self.certify(Work::Make {
            id,
            from: self.credentials.address,
            to: Some(to),
            has: vec![to],
            text,
            links: vec![link],
            class: Class::Control,
        });
        let mut actions = vec![Action::Count(Count::Sent), Action::UpdateView];
        let result = certified.map(|()| Receipt::Sent).map_err(|dropped| {
            actions.push(dropped);
            SendError::Busy
        });
        let _ = reply.send(result);
        actions
    }

    /// Queues a certificate to be made. If the queue is full, returns the action that counts the
    /// loss.
    fn certify(&self, work: Work) -> Result<(), Action> {
        let queued = self.work.try_send(work);
        queued.map_err(|_| Action::Count(Count::Unsent(1)))
    }
}

/// Returns the action that sends a message whose certificate has been made, or `None` for any other
/// result.
fn made(done: Done) -> Option<Action> {
    let Done::Made {
        payload,
        links,
        class,
    } = done
    else {
        return None;
    };
    Some(Action::Send {
        links,
        frame: payload,
        class,
    })
}

/// Whether a message names this peer as a receiver. Such a message is not forwarded.
fn is_for(me: PeerId, read: &message::Message<'_>) -> bool {
    read.to.as_ref().is_some_and(|to| to.contains(&me))
}

/// Returns the bytes as a text if v1 peers accept it, which requires UTF-8 and a limited length.
fn v1_text(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(bytes).ok()?;
    (text.len() <= MAX_TEXT).then(|| text.to_owned())
}
