//! A member with all keys that sends whatever a test wants.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use easypeers_proto::crypto::envelope::{Content, Draft, Kind};
use easypeers_proto::crypto::place::{LogId, Place};
use easypeers_proto::crypto::{Identity, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::{Ack, Frame, Gossip, Keys, Neighbor, Ping, Way, Who};
use easypeers_proto::wire::stream::write_extended;
use easypeers_proto::{InfoHash, PeerId};
use tokio::time::Instant;

use super::tracker::Client;
use super::{Honest, TEST_TIMEOUT, TOPIC, Tracker, answer};
use crate::link::{LinkEvent, LinkReceiver, LinkSender};
use crate::{Data, Event, rt};
use easypeers_core::session::{Credentials, Session, SessionEvent};

pub(super) const NOW: i64 = 0;
const MINUTE: i64 = 60_000;

pub(super) struct Rogue {
    pub(super) identity: Arc<Identity>,
    session: Session,
    sender: LinkSender,
    receiver: LinkReceiver,
    /// What it received: frames or, from a peer that takes it for one of Easypeers 1, messages.
    pub(super) frames: Vec<Vec<u8>>,
    clock: rt::Clock,
    /// How many messages it has signed outside its log, and in it.
    signed: [AtomicU64; 2],
}

impl Rogue {
    /// Answers the peer's offer and becomes its neighbour.
    pub(super) async fn join(number: u8, client: &mut Client) -> Self {
        let identity = Arc::new(Identity::from_seed(&[number; 32]));
        let rogue = Self::connect(identity.address(), identity, client).await;
        let neighbor = Neighbor {
            epoch: rogue.clock.started_ms(),
            links: 1,
            max_links: 6,
        };
        rogue.send(neighbor).await;
        rogue
    }

    /// Connects under any address. The rogue counts as a peer of Easypeers 1 if the address is not
    /// its own.
    pub(super) async fn connect(
        address: PeerId,
        identity: Arc<Identity>,
        client: &mut Client,
    ) -> Self {
        let is_member = address == identity.address();
        let credentials = Arc::new(Credentials {
            address,
            identity: Arc::clone(&identity),
            secret: TopicKey::from_topic(TOPIC).into(),
            info_hash: InfoHash::of_topic(TOPIC),
            accepts_v1: !is_member,
            kind: PeerKind::Native,
        });
        let (link, channel) = answer(client, &credentials).await;
        let mut out = Vec::new();
        let session = Session::start(credentials, channel, &mut out);
        let (sender, receiver) = link.split();
        sender.send(&out).await.unwrap();
        let mut rogue = Self {
            identity,
            session,
            sender,
            receiver,
            frames: Vec::new(),
            clock: rt::Clock::start(),
            signed: Default::default(),
        };
        while !rogue.read().await {}
        rogue
    }

    pub(super) fn address(&self) -> PeerId {
        self.identity.address()
    }

    /// Reads once. Returns whether the peer admitted us.
    pub(super) async fn read(&mut self) -> bool {
        self.hears().await.expect("open")
    }

    /// Reads once. Returns whether the peer admitted us, or `None` if it has closed the link.
    pub(super) async fn hears(&mut self) -> Option<bool> {
        let received = tokio::time::timeout(TEST_TIMEOUT, self.receiver.recv()).await;
        let LinkEvent::Data(data) = received.expect("something in time")? else {
            return Some(false);
        };
        let mut admitted = false;
        let mut out = Vec::new();
        let mut input = &data[..];
        while let Some(event) = self.session.read(&mut input, &mut out).unwrap() {
            match event {
                SessionEvent::Frame(frame) | SessionEvent::V1Message(frame) => {
                    self.frames.push(frame);
                }
                SessionEvent::Admitted { .. } | SessionEvent::V1 { .. } => admitted = true,
            }
        }
        // The peer may have hung up.
        let _ = self.sender.send(&out).await;
        Some(admitted)
    }

    pub(super) async fn send(&self, frame: impl Into<Frame>) {
        let mut payload = Vec::new();
        frame.into().encode(&mut payload);
        self.send_bytes(&payload).await;
    }

    /// Shows that it lives.
    async fn ping(&self) {
        let ping = Ping {
            token: 0,
            links: 1,
            lateness_ms: 0,
            time_ms: self.clock.wall_ms(),
        };
        self.send(ping).await;
    }

    async fn send_bytes(&self, frame: &[u8]) {
        let mut bytes = Vec::new();
        write_extended(self.session.number(), frame, &mut bytes).unwrap();
        // The peer may have hung up.
        let _ = self.sender.send(&bytes).await;
    }

    pub(super) async fn gossip(&self, envelope: &[u8]) {
        let gossip = Gossip {
            way: Way {
                born_ms: self.clock.wall_ms(),
                ..Way::default()
            },
            envelope: envelope.into(),
        };
        self.send(gossip).await;
    }

    /// A time before any that a test gives to a message.
    fn epoch(&self) -> u64 {
        self.clock.started_ms() - 600_000
    }

    pub(super) fn log(&self) -> LogId {
        LogId::new(self.address(), self.epoch(), false)
    }

    /// A broadcast of this member, `age_ms` old.
    pub(super) fn envelope(&self, text: &str, age_ms: i64) -> Vec<u8> {
        self.sign(Kind::Broadcast, Content::Text, text.as_bytes(), age_ms)
    }

    pub(super) fn sign(
        &self,
        kind: Kind,
        content: Content,
        payload: &[u8],
        age_ms: i64,
    ) -> Vec<u8> {
        let time_ms = self.clock.wall_ms().checked_add_signed(-age_ms).unwrap();
        // No message waits for another, so a refused one holds nothing up.
        let place = (!matches!(kind, Kind::Beacon | Kind::Lookup)).then_some(Place::FIRST);
        let before = self.signed[usize::from(place.is_some())].fetch_add(1, Ordering::Relaxed);
        let numbers = (self.epoch(), before + 1);
        Draft {
            content,
            place,
            ..Draft::new(kind, numbers, time_ms, payload)
        }
        .sign(&self.identity)
    }

    /// The texts of broadcasts that arrived, up to this one.
    pub(super) async fn texts_until(&mut self, last: &str) -> Vec<String> {
        loop {
            let gossip = self.frames.iter().filter_map(|frame| {
                let Ok(Frame::Gossip(gossip)) = Frame::decode(frame) else {
                    return None;
                };
                let envelope =
                    easypeers_proto::crypto::envelope::Envelope::decode(&gossip.envelope).unwrap();
                Some(String::from_utf8(envelope.draft().payload.to_vec()).unwrap())
            });
            let texts: Vec<String> = gossip.collect();
            if texts.last().is_some_and(|text| text == last) {
                return texts;
            }
            self.read().await;
        }
    }
}

/// A peer with two rogues for neighbours.
async fn surrounded(tracker: &Tracker) -> (Honest, Rogue, Rogue, Client) {
    let mut honest = Honest::join(tracker).await;
    let mut client = tracker.accept().await;
    let first = Rogue::join(1, &mut client).await;
    honest.connected(first.address()).await;
    let second = Rogue::join(2, &mut client).await;
    honest.connected(second.address()).await;
    (honest, first, second, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn altered_old_and_repeated_messages_go_no_further() {
    let tracker = Tracker::bind().await;
    let (mut honest, rogue, mut witness, _client) = surrounded(&tracker).await;
    let good = rogue.envelope("good", NOW);
    // A field that the signature does not cover would show here.
    let mut altered = 0;
    for at in [good.len() - 1, good.len() - 64, good.len() - 66, 80] {
        let mut bad = good.clone();
        bad[at] ^= 1;
        rogue.gossip(&bad).await;
        altered += 1;
    }
    rogue.gossip(&rogue.envelope("too old", 6 * MINUTE)).await;
    rogue
        .gossip(&rogue.envelope("from the future", -6 * MINUTE))
        .await;
    rogue.gossip(&good).await;
    rogue.gossip(&good).await;
    rogue.gossip(&rogue.envelope("last", NOW)).await;
    let texts = [honest.message().await, honest.message().await].map(|message| message.data);
    assert_eq!(texts, [Data::from("good"), Data::from("last")]);
    assert_eq!(witness.texts_until("last").await, ["good", "last"]);
    honest
        .stats(|stats| stats.rejected == altered + 2 && stats.duplicates == 1)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_neighbour_that_forwards_too_much_that_is_false_is_closed() {
    let tracker = Tracker::bind().await;
    let (mut honest, rogue, mut witness, _client) = surrounded(&tracker).await;
    for number in 0..20 {
        let mut bad = rogue.envelope(&format!("false {number}"), NOW);
        let last = bad.len() - 1;
        bad[last] ^= 1;
        rogue.gossip(&bad).await;
    }
    honest.disconnected(rogue.address()).await;
    honest.handle.send("still here").await.unwrap();
    assert_eq!(witness.texts_until("still here").await, ["still here"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn nonsense_in_a_frame_closes_the_link_and_nothing_else() {
    let tracker = Tracker::bind().await;
    let (mut honest, rogue, mut witness, _client) = surrounded(&tracker).await;
    let mut bytes = Vec::new();
    // GOSSIP, cut short.
    write_extended(rogue.session.number(), &[16, 0], &mut bytes).unwrap();
    assert!(Frame::decode(&[16, 0]).is_err());
    rogue.sender.send(&bytes).await.unwrap();
    honest.disconnected(rogue.address()).await;
    honest.handle.send("still here").await.unwrap();
    witness.texts_until("still here").await;
}

/// An acknowledgement of a message that was never opened proves nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_forged_acknowledgement_is_refused() {
    let tracker = Tracker::bind().await;
    let (honest, mut rogue, mut witness, _client) = surrounded(&tracker).await;
    // The receiver is behind the witness.
    let receiver = Identity::from_seed(&[3; 32]);
    let to = receiver.address();
    let handle = honest.handle.clone();
    let sent = tokio::spawn(async move { handle.send_to(to, "secret").await });
    let mut route = None;
    while route.is_none() {
        witness.read().await;
        for frame in std::mem::take(&mut witness.frames) {
            match Frame::decode(&frame) {
                Ok(Frame::Who(Who { id, .. })) => {
                    let keys = *receiver.public();
                    witness.send(Keys { id, keys, hops: 1 }).await;
                }
                Ok(Frame::Route(found)) => route = Some(found.sealed),
                _ => {}
            }
        }
    }
    let sealed = route.unwrap();
    let (id, from, to, body) = (sealed.id, sealed.from, sealed.to, &sealed.body);
    assert_eq!((from, to), (honest.handle.address(), receiver.address()));
    assert!(!body.windows(6).any(|text| text == b"secret"), "sealed");
    for rogue in [&mut rogue, &mut witness] {
        let ack = Ack {
            id,
            from: to,
            to: from,
            hops: 1,
            hop_limit: 16,
            proof: [0; 16],
        };
        rogue.send(ack).await;
    }
    honest.stats(|stats| stats.rejected > 0).await;
    assert!(!sent.is_finished());
    let opened = easypeers_proto::crypto::seal::open(body, &receiver, from).unwrap();
    let ack = Ack {
        id,
        from: to,
        to: from,
        hops: 1,
        hop_limit: 16,
        proof: opened.1.prove(&id, 1, true),
    };
    witness.send(ack).await;
    let receipt = sent.await.unwrap().unwrap();
    assert!(
        matches!(receipt, crate::Receipt::Delivered { hops: 1, .. }),
        "{receipt:?}"
    );
}

/// Its link is closed, and the others are not delayed. Its queue is bounded until then. The
/// sender has missed nothing, so it gets no `Lagged`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_neighbour_that_stops_reading_is_closed() {
    let tracker = Tracker::bind().await;
    let (mut honest, stalled, mut reader, _client) = surrounded(&tracker).await;
    let handle = honest.handle.clone();
    let second = Duration::from_secs(1);
    let receiving = tokio::spawn(async move {
        let mut pinged = Instant::now();
        while !reader.frames.iter().any(|frame| is_text(frame, "the end")) {
            if pinged.elapsed() > second {
                pinged = Instant::now();
                reader.ping().await;
            }
            reader.frames.clear();
            reader.read().await;
        }
    });
    let sending = async {
        loop {
            handle.send(vec![0; 16 << 10]).await.unwrap();
            // About as fast as the other neighbour reads.
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    // On a busy machine, silence would end the link before its queue is full.
    let pinging = async {
        while handle.stats().dropped == 0 {
            stalled.ping().await;
            tokio::time::sleep(second).await;
        }
    };
    let closed = honest.event(|event| {
        assert!(!matches!(event, Event::Lagged(_)));
        (event == Event::Disconnect(stalled.address())).then_some(())
    });
    tokio::select! {
        never = sending => never,
        _ = async { tokio::join!(pinging, closed) } => {}
    }
    honest.handle.send("the end").await.unwrap();
    tokio::time::timeout(TEST_TIMEOUT, receiving)
        .await
        .unwrap()
        .unwrap();
    drop(stalled);
}

pub(super) fn is_text(frame: &[u8], text: &str) -> bool {
    frame
        .windows(text.len())
        .any(|window| window == text.as_bytes())
}

/// Searching for a member that does not exist ends.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_to_nobody_is_unreachable() {
    let tracker = Tracker::bind().await;
    let (honest, _rogue, mut witness, _client) = surrounded(&tracker).await;
    let nobody = PeerId::new([9; 20]);
    let sent = honest.handle.send_to(nobody, "anybody there?");
    let asked = async {
        loop {
            let who = witness.frames.iter().any(
                |frame| matches!(Frame::decode(frame), Ok(Frame::Who(who)) if who.to == nobody),
            );
            if who {
                return;
            }
            witness.read().await;
        }
    };
    let (receipt, ()) = tokio::join!(sent, asked);
    assert_eq!(receipt.unwrap(), crate::Receipt::Unreachable);
}
