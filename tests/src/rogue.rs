//! A member that passes admission over real WebRTC and then breaks the rules, in all the ways that
//! the simulator's hostile members do.
//!
//! First it does each thing once and waits until the neighbour has done what it was made to do. So
//! every attack is a real one. Then it does all of them as fast as the link takes them.

mod frames;
mod heard;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use easypeers::link::{Link, LinkOptions, LinkSender, Transport, UdpPorts};
use easypeers_core::session::{Channel, Credentials, Session};
use easypeers_proto::crypto::{Identity, PublicKeys, TopicKey};
use easypeers_proto::wire::description::{Hello, PeerKind};
use easypeers_proto::wire::frame::{Frame, Neighbor};
use easypeers_proto::wire::stream::write_extended;
use easypeers_proto::{InfoHash, OfferId, PeerId};
use rand::RngExt;
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::client::{Client, Received};
use crate::messages::{Announce, answer};
use crate::wait::{DEADLINE, within};
use frames::Frames;
use heard::Wire;

pub use easypeers_proto::crypto::admission::Role;

/// Bytes that are written at once.
const WRITE_BATCH_BYTES: usize = 16 << 10;

/// Between two announces of an offer.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);

/// Between two tries to make the neighbour connect to nobody. It refuses while the connections that
/// an earlier attacker has caused are still failing.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// A hostile member with one neighbour.
pub struct Rogue {
    neighbor: PublicKeys,
    frames: Frames,
    wire: Wire,
    sender: LinkSender,
    /// Stays connected, as an honest member would.
    _tracker: Client,
}

/// Appends a frame as the neighbour numbers it.
fn write(frame: &Frame, number: u8, out: &mut Vec<u8>) {
    let mut payload = Vec::new();
    frame.encode(&mut payload);
    write_extended(number, &payload, out).expect("a short frame");
}

impl fmt::Debug for Rogue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rogue")
            .field("neighbor", &self.neighbor())
            .finish_non_exhaustive()
    }
}

#[expect(clippy::disallowed_methods, reason = "messages are dated")]
fn now_ms() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
    u64::try_from(since_1970.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// A link before admission.
struct Met {
    link: Link,
    nonce: [u8; 32],
    remote: Hello,
}

/// A peer that looks for a neighbour.
struct Seeker {
    transport: Transport,
    client: Client,
    credentials: Credentials,
}

impl Seeker {
    /// Our line for a description, and its nonce.
    fn hello(&self) -> ([u8; 32], String) {
        let nonce = rand::rng().random();
        let hello = self.credentials.hello(nonce);
        (nonce, hello.expect("an address of our own").line())
    }

    /// Makes an offer until a member answers it.
    async fn offer(&mut self) -> Met {
        let (info_hash, me) = (self.credentials.info_hash, self.credentials.address);
        loop {
            let offer = self.transport.offer().await.expect("an offer");
            let (nonce, line) = self.hello();
            let description = description("offer", &(offer.sdp().to_owned() + &line));
            let id = OfferId::new(rand::rng().random());
            let announce = Announce::new(info_hash, me).with("numwant", 1);
            let announce = announce.offer(id, &description);
            self.client.send(announce.text()).await;
            let answered = tokio::time::timeout(ANNOUNCE_INTERVAL, self.answer_to(id)).await;
            let Ok(sdp) = answered else { continue };
            if let Ok(link) = offer.open(&sdp).await {
                let remote = member(&sdp);
                return Met {
                    link,
                    nonce,
                    remote,
                };
            }
        }
    }

    /// Waits for the answer to this offer.
    async fn answer_to(&mut self, id: OfferId) -> String {
        loop {
            if let Received::Answer {
                offer_id, answer, ..
            } = self.client.next().await
                && offer_id == id
            {
                return sdp(&answer);
            }
        }
    }

    /// Answers the first offer of a member.
    async fn answer(&mut self) -> Met {
        let (info_hash, me) = (self.credentials.info_hash, self.credentials.address);
        let announce = Announce::new(info_hash, me);
        self.client.send(announce.text()).await;
        loop {
            let Received::Offer {
                peer_id,
                offer_id,
                offer,
                ..
            } = self.client.next().await
            else {
                continue;
            };
            let offer = sdp(&offer);
            let pending = self.transport.answer(&offer).await.expect("an answer");
            let (nonce, line) = self.hello();
            let description = description("answer", &(pending.sdp().to_owned() + &line));
            let text = answer(info_hash, me, peer_id, offer_id, &description);
            self.client.send(text).await;
            if let Ok(link) = pending.open().await {
                let remote = member(&offer);
                return Met {
                    link,
                    nonce,
                    remote,
                };
            }
        }
    }
}

/// The JSON of a description.
fn description(kind: &str, sdp: &str) -> String {
    serde_json::json!({"type": kind, "sdp": sdp}).to_string()
}

/// The text in the JSON of a description.
fn sdp(description: &str) -> String {
    let value: serde_json::Value = serde_json::from_str(description).expect("JSON");
    value["sdp"].as_str().unwrap_or_default().to_owned()
}

fn member(sdp: &str) -> Hello {
    let hello = Hello::read(sdp).expect("a line of a member");
    hello.expect("a member")
}

impl Rogue {
    /// Joins a topic through a tracker and becomes the neighbour of a member: of one that answers
    /// its offer, or of one whose offer it answers.
    ///
    /// # Panics
    /// When no member admits it in time.
    pub async fn join(tracker: SocketAddr, topic: &str, role: Role) -> Self {
        let identity = Arc::new(Identity::from_seed(&rand::rng().random()));
        let options = LinkOptions {
            ice_servers: Vec::new(),
            relay_only: false,
            loopback: true,
            announce_channel: false,
            bind: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
            udp_ports: UdpPorts::Any,
            public_addresses: Vec::new(),
            max_message: 16 << 10,
        };
        let transport = Transport::new(options).await.expect("a transport");
        // Dropped at once: nobody is at its addresses any more.
        let nobody = transport.offer().await.expect("an offer").sdp().to_owned();
        let stream = TcpStream::connect(tracker).await.expect("a tracker");
        let client = Client::upgrade(Box::new(stream), "/", &[]).await;
        let mut seeker = Seeker {
            transport,
            client: client.expect("a WebSocket"),
            credentials: Credentials {
                address: identity.address(),
                identity: Arc::clone(&identity),
                secret: TopicKey::from_topic(topic).into(),
                info_hash: InfoHash::of_topic(topic),
                accepts_v1: false,
                kind: PeerKind::Native,
            },
        };
        let met = async {
            match role {
                Role::Offerer => seeker.offer().await,
                Role::Answerer => seeker.answer().await,
            }
        };
        let met = within("a neighbour", met).await;
        let neighbor = met.remote.keys;
        let channel = Channel {
            role: met.link.role(),
            local_fingerprint: met.link.local_fingerprint(),
            remote_fingerprint: met.link.remote_fingerprint(),
            topic_key: TopicKey::from_topic(topic),
            nonce: met.nonce,
            remote: Some(met.remote),
        };
        let mut out = Vec::new();
        let session = Session::start(Arc::new(seeker.credentials), channel, &mut out);
        let (sender, receiver) = met.link.split();
        sender.send(&out).await.expect("an open link");
        let mut wire = Wire::new(identity.address(), session, receiver);
        within("admission", async {
            while !wire.is_admitted() {
                wire.read().await.expect("an open link");
            }
        })
        .await;
        let accepted = Neighbor {
            epoch: now_ms(),
            links: 1,
            max_links: 6,
        };
        wire.reply(&accepted.into());
        sender.send(&wire.take_out()).await.expect("an open link");
        Self {
            frames: Frames::new(identity, neighbor, nobody),
            neighbor,
            wire,
            sender,
            _tracker: seeker.client,
        }
    }

    /// Its own address.
    #[must_use]
    pub fn address(&self) -> PeerId {
        self.frames.address()
    }

    /// The member that it is linked to.
    #[must_use]
    pub fn neighbor(&self) -> PeerId {
        self.neighbor.address()
    }

    /// Attacks the neighbour until that closes the link. Returns how many frames were sent. Needs a
    /// small and a large broadcast of honest members first.
    ///
    /// # Panics
    /// When the neighbour does not do what each frame should make it do, or says goodbye for
    /// another reason than the broken rules.
    pub async fn attack(mut self) -> u64 {
        within("a small and a large broadcast", async {
            while !self.wire.heard.is_complete() {
                self.read().await;
            }
        })
        .await;
        let each = self.frames.each(&mut self.wire.heard);
        each.iter().for_each(|frame| self.wire.reply(frame));
        let mut again = Instant::now() + RETRY_INTERVAL;
        let deadline = tokio::time::timeout(DEADLINE, async {
            while !self.wire.heard.effects.are_all() {
                self.flush().await;
                let read = tokio::time::timeout_at(again, self.wire.read());
                if let Ok(read) = read.await {
                    read.expect("an open link");
                } else {
                    let missing = self.frames.missing(&self.wire.heard.effects);
                    missing.iter().for_each(|frame| self.wire.reply(frame));
                    again += RETRY_INTERVAL;
                }
            }
        });
        let done = deadline.await;
        assert!(
            done.is_ok(),
            "not all happened: {:?}",
            self.wire.heard.effects
        );
        let mut sent = each.len() as u64;
        loop {
            let mut batch = self.wire.take_out();
            while batch.len() < WRITE_BATCH_BYTES {
                for frame in self.frames.each(&mut self.wire.heard) {
                    write(&frame, self.wire.number(), &mut batch);
                    sent += 1;
                }
            }
            // A neighbour that is busy closing the link may no longer read.
            let sending = self.sender.send(&batch);
            let reading = async { while self.wire.read().await.is_some() {} };
            tokio::select! {
                biased;
                () = reading => return sent,
                open = sending => if open.is_err() {
                    return sent;
                },
            }
        }
    }

    /// Sends what waits and reads once.
    async fn read(&mut self) {
        self.flush().await;
        self.wire.read().await.expect("an open link");
    }

    /// Sends what waits.
    async fn flush(&mut self) {
        let out = self.wire.take_out();
        if !out.is_empty() {
            self.sender.send(&out).await.expect("an open link");
        }
    }
}
