//! A whole peer against others that break the rules, over real links on loopback. A member of the
//! swarm can do things that an application of the library cannot.

mod bridged;
mod direct;
mod ice;
#[cfg(feature = "compat")]
mod impostor;
mod lookup;
mod man_in_the_middle;
mod outsiders;
mod password;
#[cfg(quic)]
mod quic;
mod relay;
mod rogue;
mod simulated;
mod switched_off;
mod tracker;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::session::{Channel, Credentials};
use easypeers_proto::crypto::{Identity, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::{InfoHash, PeerId};

use super::keyed::{KeyedAnswer, Transports};
use crate::link::carrier::{Carrier, Direct};
use crate::link::{Link, LinkOptions, Transport, UdpPorts};
use crate::{Easypeers, Event, Events, IceServers, Limits, Message, Options};
use tracker::Tracker;

const TOPIC: &str = "rogues";

/// Longer than anything here takes. Only a test that hangs reaches it.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The credentials of a member of the topic.
fn member(number: u8) -> Arc<Credentials> {
    let identity = Arc::new(Identity::from_seed(&[number; 32]));
    Arc::new(Credentials {
        address: identity.address(),
        identity,
        secret: TopicKey::from_topic(TOPIC).into(),
        info_hash: InfoHash::of_topic(TOPIC),
        accepts_v1: false,
        kind: PeerKind::Native,
    })
}

async fn transport() -> Transport {
    let options = LinkOptions {
        ice_servers: Vec::new(),
        bind: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
        udp_ports: UdpPorts::Any,
        public_addresses: Vec::new(),
        relay_only: false,
        loopback: true,
        announce_channel: false,
        max_message: 16 << 10,
    };
    Transport::new(options).await.unwrap()
}

/// The transports of a peer that has only WebRTC.
async fn transports() -> Transports {
    Transports {
        direct: Some(Direct::WebRtc(Arc::new(transport().await))),
        fallbacks: None,
        udp: Default::default(),
    }
}

/// Answers the offer of a tracker's client, and waits for the WebRTC connection.
async fn answer(client: &mut tracker::Client, credentials: &Arc<Credentials>) -> (Link, Channel) {
    let (offer_id, sdp) = client.offers.pop().unwrap();
    let transports = transports().await;
    let answer = KeyedAnswer::make(&transports, credentials, (client.peer_id, None), sdp);
    let KeyedAnswer { sdp, opening } = answer.await.unwrap();
    client.answer(offer_id, credentials.address, &sdp).await;
    let open = opening.unwrap().direct().await.unwrap();
    let Carrier::WebRtc(link) = open.link else {
        panic!("{open:?}");
    };
    (link, open.channel)
}

/// The peer that is tested, with its events.
struct Honest {
    handle: Easypeers,
    events: Events,
}

impl Honest {
    async fn join(tracker: &Tracker) -> Self {
        Self::with(tracker, |_| {}).await
    }

    async fn with(tracker: &Tracker, change: impl FnOnce(&mut Options)) -> Self {
        let mut options = Options {
            trackers: vec![tracker.url()],
            ice_servers: IceServers::Only(Vec::new()),
            bind: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
            limits: Limits::none(),
            ..Options::default()
        };
        change(&mut options);
        let handle = Easypeers::join(TOPIC, options).await.unwrap();
        let events = handle.events();
        Self { handle, events }
    }

    async fn event<T>(&mut self, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        let wait = async {
            loop {
                if let Some(found) = wanted(self.events.next().await.unwrap()) {
                    return found;
                }
            }
        };
        tokio::time::timeout(TEST_TIMEOUT, wait).await.unwrap()
    }

    async fn message(&mut self) -> Message {
        self.event(|event| match event {
            Event::Message(message) => Some(message),
            _ => None,
        })
        .await
    }

    async fn connected(&mut self, peer: PeerId) {
        self.event(|event| (event == Event::Connect(peer)).then_some(()))
            .await;
    }

    async fn disconnected(&mut self, peer: PeerId) {
        self.event(|event| (event == Event::Disconnect(peer)).then_some(()))
            .await;
    }

    /// Waits until the counts, which are written now and then, fulfil the condition.
    async fn stats(&self, wanted: impl Fn(&crate::Stats) -> bool) {
        let wait = async {
            while !wanted(&self.handle.stats()) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let waited = tokio::time::timeout(TEST_TIMEOUT, wait).await;
        assert!(waited.is_ok(), "{:?}", self.handle.stats());
    }
}
