//! What a rogue hears: messages to repeat, requests for its own messages, and what its
//! neighbour did because of the attack.

use std::collections::HashMap;
use std::sync::Arc;

use easypeers::link::{LinkEvent, LinkReceiver};
use easypeers_core::session::{Session, SessionEvent};
use easypeers_proto::crypto::envelope::{Envelope, Kind};
use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Frame, GoodbyeReason, Gossip, Pong, SignalKind, Want};
use easypeers_proto::{MessageId, PeerId};

use super::frames::gossip;
use super::{now_ms, write};

/// What the neighbour did because of the attack, by how often.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Effects {
    /// The neighbour answered offers of peers that do not exist, and so made a connection for each.
    answers: u64,
    /// The neighbour made offers to peers that do not exist.
    invitations: u64,
    /// The neighbour asked for messages that do not exist.
    misled: u64,
    /// The neighbour asked for our messages, and got them.
    served: u64,
    /// The neighbour sent a message that we had.
    copies: u64,
    /// The neighbour sent a piece of a large broadcast.
    pieces: u64,
    /// The neighbour acknowledged our sealed message, which is repeated from then on.
    receipts: u64,
}

impl Effects {
    pub(super) const fn has_answered(&self) -> bool {
        self.answers > 0
    }

    pub(super) const fn has_invited(&self) -> bool {
        self.invitations > 0
    }

    /// Whether each kind of attack had its effect.
    pub(super) const fn are_all(&self) -> bool {
        self.answers > 0
            && self.invitations > 0
            && self.misled > 0
            && self.served > 0
            && self.copies > 0
            && self.pieces > 0
            && self.receipts > 0
    }
}

/// A message's log, and its number there.
type Address = (LogId, u64);

/// What is known from the neighbour.
#[derive(Debug, Default)]
pub(super) struct Heard {
    /// A broadcast of another member.
    pub(super) broadcast: Option<(Address, Arc<[u8]>)>,
    /// A large one.
    pub(super) manifest: Option<MessageId>,
    /// Our messages that the neighbour is made to ask for.
    pub(super) offered: HashMap<Address, Arc<[u8]>>,
    pub(super) effects: Effects,
}

impl Heard {
    /// Whether there is something to repeat and to ask for.
    pub(super) const fn is_complete(&self) -> bool {
        self.broadcast.is_some() && self.manifest.is_some()
    }

    fn on_gossip(&mut self, me: PeerId, gossip: Gossip) {
        let Ok(envelope) = Envelope::decode(&gossip.envelope) else {
            return;
        };
        let draft = envelope.draft();
        let Some(place) = draft.place else {
            return;
        };
        let address = (place.log(envelope.from(), draft.epoch), draft.sequence);
        match draft.kind {
            Kind::Manifest => self.manifest = Some(envelope.id()),
            Kind::Broadcast if envelope.from() != me => {
                // The first one is kept: the older it is, the sooner it is forgotten elsewhere.
                match &self.broadcast {
                    Some((known, _)) => {
                        let again = *known == address && gossip.way.is_fetched;
                        self.effects.copies += u64::from(again);
                    }
                    None => self.broadcast = Some((address, gossip.envelope)),
                }
            }
            _ => {}
        }
    }

    /// Takes a frame. Returns what to say.
    fn on_frame(&mut self, me: PeerId, frame: Frame) -> Vec<Frame> {
        let is_complete = self.is_complete();
        let effects = &mut self.effects;
        match frame {
            Frame::Ping(ping) => {
                let pong = Pong {
                    token: ping.token,
                    links: 1,
                    lateness_ms: 0,
                    time_ms: now_ms(),
                };
                return vec![pong.into()];
            }
            Frame::Gossip(gossip) => self.on_gossip(me, gossip),
            // Earlier broadcasts are sent only on request.
            Frame::Positions(positions) if !is_complete && positions.answers.is_none() => {
                let wants = positions.list.iter().map(|position| Want {
                    log: position.log,
                    after: 0,
                    through: position.have,
                    since_ms: 0,
                });
                return wants.map(Frame::from).collect();
            }
            Frame::Signal(signal) => match signal.kind {
                SignalKind::Answer => effects.answers += 1,
                SignalKind::Offer => effects.invitations += 1,
                SignalKind::Refusal => {}
            },
            Frame::Want(want) => {
                let part = want.after + 1..=want.through;
                let ours = self
                    .offered
                    .extract_if(|(log, number), _| *log == want.log && part.contains(number));
                let ours: Vec<_> = ours.map(|(_, ours)| gossip(ours, true)).collect();
                effects.served += ours.len() as u64;
                effects.misled += u64::from(ours.is_empty());
                return ours;
            }
            Frame::Chunk(_) => effects.pieces += 1,
            Frame::Ack(_) => effects.receipts += 1,
            _ => {}
        }
        Vec::new()
    }
}

/// The link to the neighbour, as far as it is read.
pub(super) struct Wire {
    me: PeerId,
    session: Session,
    receiver: LinkReceiver,
    is_admitted: bool,
    /// What waits to be sent.
    out: Vec<u8>,
    pub(super) heard: Heard,
}

impl Wire {
    pub(super) fn new(me: PeerId, session: Session, receiver: LinkReceiver) -> Self {
        Self {
            me,
            session,
            receiver,
            is_admitted: false,
            out: Vec::new(),
            heard: Heard::default(),
        }
    }

    /// Whether the neighbour has proved who it is.
    pub(super) const fn is_admitted(&self) -> bool {
        self.is_admitted
    }

    /// The number under which the neighbour takes frames.
    pub(super) fn number(&self) -> u8 {
        self.session.number()
    }

    /// Sends a frame with the next bytes.
    pub(super) fn reply(&mut self, frame: &Frame) {
        write(frame, self.session.number(), &mut self.out);
    }

    /// What is to be sent.
    pub(super) fn take_out(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// Reads once, and loses nothing when it is dropped before. `None`: the link is closed.
    pub(super) async fn read(&mut self) -> Option<()> {
        let data = match self.receiver.recv().await? {
            LinkEvent::Data(data) => data,
            LinkEvent::Suspect | LinkEvent::Recovered => return Some(()),
        };
        let mut input = &data[..];
        while let Some(event) = self.session.read(&mut input, &mut self.out).ok()? {
            match event {
                SessionEvent::Admitted { .. } => self.is_admitted = true,
                SessionEvent::Frame(frame) => match Frame::decode(&frame) {
                    Ok(Frame::Goodbye(goodbye)) => {
                        assert_eq!(
                            goodbye.reason,
                            GoodbyeReason::Protocol,
                            "why it was cut off"
                        );
                        return None;
                    }
                    Ok(frame) => {
                        let replies = self.heard.on_frame(self.me, frame);
                        replies.iter().for_each(|reply| self.reply(reply));
                    }
                    Err(_) => {}
                },
                _ => {}
            }
        }
        Some(())
    }
}
