//! The switch on a network that only records, with a clock that the tests set.

use proptest::prelude::*;
use turn_server_proto::types::attribute::{
    AdditionalAddressFamily, ChannelNumber, Data, Lifetime, RequestedTransport, XorRelayedAddress,
};
use turn_server_proto::types::message::{DATA, REFRESH, SEND};
use turn_server_proto::types::stun::attribute::{
    AttributeType, Nonce, RawAttribute, Realm, Username,
};
use turn_server_proto::types::stun::message::{
    IntegrityAlgorithm, LongTermKeyCredentials, MessageType, MessageWriteVec, Method,
};
use turn_server_proto::types::stun::prelude::{AttributeWrite, MessageWrite, MessageWriteExt};

use super::*;
use crate::Settings;
use crate::core::ice::credential;
use crate::telemetry::metrics::Metrics;

const SECRET: &[u8] = b"secret";
const RELAY: [u8; 4] = [203, 0, 113, 1];
const OWN: [u8; 4] = [203, 0, 113, 2];
/// When the credentials of [`User::new`] expire.
const EXPIRES_S: u64 = 1000;

#[derive(Default)]
struct Recorder {
    open: Vec<SocketAddr>,
    last_port: u16,
    to_clients: Vec<(Client, Vec<u8>)>,
    to_peers: Vec<(SocketAddr, Vec<u8>)>,
    unix_s: u64,
}

impl Network for Recorder {
    fn open(&mut self, _: &Client, family: Option<AddressFamily>) -> Result<SocketAddr, NoSocket> {
        if family == Some(AddressFamily::IPV6) {
            return Err(NoSocket::Family);
        }
        self.last_port += 1;
        self.open.push((RELAY, self.last_port).into());
        Ok((RELAY, self.last_port).into())
    }
    fn close(&mut self, relayed: SocketAddr) {
        self.open.retain(|open| *open != relayed);
    }
    fn send_to_client(&mut self, client: &Client, message: &[u8]) {
        self.to_clients.push((*client, message.to_vec()));
    }
    fn send_to_peer(&mut self, _: SocketAddr, peer: SocketAddr, payload: &[u8]) {
        self.to_peers.push((peer, payload.to_vec()));
    }
    fn is_own(&self, address: IpAddr) -> bool {
        address == IpAddr::from(RELAY) || address == IpAddr::from(OWN)
    }
    fn unix_s(&self) -> u64 {
        self.unix_s
    }
}

struct Lab {
    switch: Switch<Recorder>,
    now: Duration,
}

struct User {
    client: Client,
    name: String,
    password: String,
    nonce: Option<Nonce>,
}

impl User {
    fn new(remote: &str) -> Self {
        let name = format!("{EXPIRES_S}:test");
        Self {
            client: Client {
                via: Via::Udp(0),
                remote: remote.parse().unwrap(),
                local: RELAY.into(),
            },
            password: credential(SECRET, &name),
            name,
            nonce: None,
        }
    }

    fn key(&self) -> LongTermKeyCredentials {
        LongTermKeyCredentials::new(self.name.clone(), self.password.clone(), "easypeers".into())
    }

    fn request(
        &self,
        method: Method,
        peer: Option<SocketAddr>,
        attributes: &[&dyn AttributeWrite],
    ) -> Vec<u8> {
        let mut request = Message::builder_request(method, MessageWriteVec::new());
        let peer = peer.map(|peer| XorPeerAddress::new(peer, request.transaction_id()));
        let peer = peer.iter().map(|peer| peer as &dyn AttributeWrite);
        for attribute in peer.chain(attributes.iter().copied()) {
            request.add_attribute(attribute).unwrap();
        }
        if let Some(nonce) = &self.nonce {
            let (name, realm) = (Username::new(&self.name), Realm::new("easypeers"));
            for attribute in [
                &name.unwrap() as &dyn AttributeWrite,
                &realm.unwrap(),
                nonce,
            ] {
                request.add_attribute(attribute).unwrap();
            }
            let signed =
                request.add_message_integrity(&self.key().into(), IntegrityAlgorithm::Sha1);
            signed.unwrap();
        }
        request.finish()
    }

    fn allocate(&self) -> Vec<u8> {
        let udp = RequestedTransport::new(RequestedTransport::UDP);
        self.request(ALLOCATE, None, &[&udp])
    }
}

/// The error code of a response, or 0.
fn code(response: &[u8]) -> u16 {
    let response = Message::from_bytes(response).unwrap();
    let error = response.attribute::<ErrorCode>();
    error.map_or(0, |error| error.code())
}

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

impl Lab {
    fn new(change: impl FnOnce(&mut RelaySettings)) -> Self {
        let mut settings = Settings::default().relay;
        change(&mut settings);
        let (metrics, network) = (Metrics::new().relay, Recorder::default());
        Self {
            switch: Switch::new(&settings, vec![SECRET.to_vec()], metrics, network),
            now: Duration::ZERO,
        }
    }

    fn pass(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.switch.network.unix_s += seconds;
        self.switch.sweep(self.now);
    }

    /// What any client gets because of this message.
    fn send(&mut self, user: &User, message: &[u8]) -> Option<(Client, Vec<u8>)> {
        self.switch.handle_client(self.now, &user.client, message);
        self.switch.network.to_clients.pop()
    }

    fn ask(&mut self, user: &User, request: &[u8]) -> Vec<u8> {
        let (client, response) = self.send(user, request).unwrap();
        assert_eq!(client, user.client);
        response
    }

    fn challenge(&mut self, user: &mut User) {
        user.nonce = None;
        let challenge = self.ask(user, &user.allocate());
        assert_eq!(code(&challenge), 401);
        user.nonce = Message::from_bytes(&challenge).unwrap().attribute().ok();
    }

    fn allocate(&mut self, user: &mut User) -> Result<SocketAddr, u16> {
        self.challenge(user);
        let response = self.ask(user, &user.allocate());
        let message = Message::from_bytes(&response).unwrap();
        let relayed = message.attribute::<XorRelayedAddress>();
        let relayed = relayed.map(|relayed| relayed.addr(message.transaction_id()));
        relayed.map_err(|_| code(&response))
    }

    fn permit(&mut self, user: &User, peer: SocketAddr) -> u16 {
        code(&self.ask(user, &user.request(CREATE_PERMISSION, Some(peer), &[])))
    }

    fn bind(&mut self, user: &User, peer: SocketAddr) -> u16 {
        let request = user.request(CHANNEL_BIND, Some(peer), &[&ChannelNumber::new(0x4000)]);
        code(&self.ask(user, &request))
    }

    fn refresh(&mut self, user: &User, seconds: u32) -> u16 {
        code(&self.ask(
            user,
            &user.request(REFRESH, None, &[&Lifetime::new(seconds)]),
        ))
    }

    fn indicate(&mut self, user: &User, peer: SocketAddr) -> Option<(Client, Vec<u8>)> {
        let mut indication = Message::builder_indication(SEND, MessageWriteVec::new());
        let peer = XorPeerAddress::new(peer, indication.transaction_id());
        indication.add_attribute(&peer).unwrap();
        indication.add_attribute(&Data::new(b"hello")).unwrap();
        self.send(user, &indication.finish())
    }
}

const ON_CHANNEL: &[u8] = b"\x40\x00\x00\x05hello";

#[test]
fn two_allocations_meet_without_the_network() {
    let mut lab = Lab::new(|_| {});
    let [mut alice, mut bob] = ["192.0.2.1:1", "[2001:db8::2]:2"].map(User::new);
    let [a, b] = [&mut alice, &mut bob].map(|user| lab.allocate(user).unwrap());
    assert_eq!(lab.bind(&alice, b), 0);
    assert_eq!(
        lab.send(&alice, ON_CHANNEL),
        None,
        "bob has not permitted it"
    );
    assert_eq!(lab.permit(&bob, a), 0);
    let (client, indication) = lab.send(&alice, ON_CHANNEL).unwrap();
    let indication = Message::from_bytes(&indication).unwrap();
    let peer = indication.attribute::<XorPeerAddress>().unwrap();
    assert_eq!((client, indication.method()), (bob.client, DATA));
    assert_eq!(peer.addr(indication.transaction_id()), a);
    assert_eq!(indication.attribute::<Data<'_>>().unwrap().data(), b"hello");
    assert_eq!(
        lab.indicate(&bob, a),
        Some((alice.client, ON_CHANNEL.to_vec()))
    );
    assert_eq!(lab.switch.network.to_peers, []);
}

#[test]
fn nothing_passes_to_or_from_a_refused_address() {
    let mut lab = Lab::new(|_| {});
    let mut alice = User::new("192.0.2.1:1");
    let relayed = lab.allocate(&mut alice).unwrap();
    let refused = [
        "10.0.0.1:53",
        "127.0.0.1:53",
        "[::ffff:127.0.0.1]:53",
        "203.0.113.2:53",
    ];
    for peer in refused.map(address) {
        assert_eq!(
            (lab.permit(&alice, peer), lab.bind(&alice, peer)),
            (403, 403)
        );
        lab.indicate(&alice, peer);
        lab.send(&alice, ON_CHANNEL);
    }
    // Another service at the address of the allocations.
    let service = SocketAddr::from((RELAY, 53));
    assert_eq!(lab.bind(&alice, service), 0);
    lab.indicate(&alice, service);
    lab.send(&alice, ON_CHANNEL);
    let public = address("198.51.100.1:53");
    lab.indicate(&alice, public);
    for peer in [service, public] {
        lab.switch.handle_peer(lab.now, relayed, peer, b"hello");
    }
    assert_eq!(lab.switch.network.to_peers, []);
    assert_eq!(lab.switch.network.to_clients, []);

    assert_eq!(lab.permit(&alice, public), 0);
    lab.indicate(&alice, public);
    lab.switch.handle_peer(lab.now, relayed, public, b"hello");
    assert_eq!(lab.switch.network.to_peers, [(public, b"hello".to_vec())]);
    assert_eq!(lab.switch.network.to_clients.len(), 1);
}

#[test]
fn a_link_outlives_its_credentials_and_nonce_and_a_new_one_needs_new_ones() {
    let mut lab = Lab::new(|_| {});
    let [mut alice, mut bob] = ["192.0.2.1:1", "192.0.2.2:2"].map(User::new);
    let [a, b] = [&mut alice, &mut bob].map(|user| lab.allocate(user).unwrap());
    // Two days.
    for _ in 0..720 {
        for (user, peer) in [(&alice, b), (&bob, a)] {
            assert_eq!((lab.refresh(user, 600), lab.bind(user, peer)), (0, 0));
        }
        lab.pass(240);
        assert!(lab.send(&alice, ON_CHANNEL).is_some());
    }
    assert_eq!(lab.allocate(&mut User::new("192.0.2.3:3")), Err(401));
    assert_eq!(lab.switch.metrics.refused.value(TurnRefused::Expired), 1);
}

/// As aiortc and werift do it.
#[test]
fn a_permission_lasts_as_long_as_its_channel() {
    let mut lab = Lab::new(|_| {});
    let [mut alice, mut bob, mut carol] =
        ["192.0.2.1:1", "192.0.2.2:2", "192.0.2.3:3"].map(User::new);
    let [a, b, c] = [&mut alice, &mut bob, &mut carol].map(|user| lab.allocate(user).unwrap());
    let (outside, unbound) = (address("198.51.100.1:1"), address("198.51.100.2:1"));
    assert_eq!(lab.permit(&carol, unbound), 0);
    for second in (0..1700).step_by(5) {
        for (user, peer) in [(&alice, b), (&bob, a), (&carol, outside)] {
            if second % 500 == 0 {
                assert_eq!(lab.refresh(user, 600), 0);
            }
            if [0, 500, 1000].contains(&second) {
                assert_eq!(lab.bind(user, peer), 0);
            }
        }
        let between = lab.send(&alice, ON_CHANNEL).is_some();
        lab.send(&carol, ON_CHANNEL);
        let out = lab.switch.network.to_peers.pop().is_some();
        let [back, without_channel] = [outside, unbound].map(|peer| {
            lab.switch.handle_peer(lab.now, c, peer, b"hello");
            lab.switch.network.to_clients.pop().is_some()
        });
        assert_eq!([between, out, back], [second <= 1600; 3], "{second}");
        assert_eq!(without_channel, second <= 300, "{second}");
        lab.pass(5);
    }
}

#[test]
fn user_names_are_valid_with_and_without_a_colon() {
    let mut lab = Lab::new(|_| {});
    for (name, expected) in [
        ("1000", Ok(())),
        ("1000:easypeers", Ok(())),
        ("easypeers", Err(401)),
    ] {
        let mut user = User::new("192.0.2.1:1");
        user.name = name.to_owned();
        user.password = credential(SECRET, name);
        assert_eq!(lab.allocate(&mut user).map(drop), expected, "{name}");
    }
}

#[test]
fn wrong_credentials_allocate_nothing_and_change_no_allocation() {
    let mut lab = Lab::new(|_| {});
    let mut alice = User::new("192.0.2.1:1");
    let relayed = lab.allocate(&mut alice).unwrap();
    let mut forger = User::new("192.0.2.1:1");
    forger.name = "99999999:test".to_owned();
    assert_eq!(lab.allocate(&mut forger), Err(401));
    forger.nonce.clone_from(&alice.nonce);
    assert_eq!(lab.refresh(&forger, 0), 401);
    assert_eq!(lab.permit(&forger, address("198.51.100.1:1")), 441);
    assert_eq!(lab.switch.network.open, [relayed]);
}

#[test]
fn a_repeated_allocate_gets_the_same_answer_and_a_new_one_replaces_the_allocation() {
    let mut lab = Lab::new(|_| {});
    let mut alice = User::new("192.0.2.1:1");
    lab.challenge(&mut alice);
    let request = alice.allocate();
    let response = lab.ask(&alice, &request);
    assert_eq!((code(&response), lab.ask(&alice, &request)), (0, response));
    let second = lab.allocate(&mut alice).unwrap();
    assert_eq!(
        (second.port(), &lab.switch.network.open),
        (2, &vec![second])
    );
}

#[test]
fn a_family_that_the_host_lacks_is_refused() {
    let mut lab = Lab::new(|_| {});
    let mut alice = User::new("192.0.2.1:1");
    lab.challenge(&mut alice);
    let udp = RequestedTransport::new(RequestedTransport::UDP);
    let only = RequestedAddressFamily::new(AddressFamily::IPV6);
    let both = AdditionalAddressFamily::new(AddressFamily::IPV6);
    for (family, expected) in [(&only as &dyn AttributeWrite, 440), (&both, 0)] {
        let request = alice.request(ALLOCATE, None, &[&udp, family]);
        assert_eq!(code(&lab.ask(&alice, &request)), expected);
    }
    assert_eq!(lab.refresh(&alice, 0), 0);
    assert_eq!(lab.switch.network.open, []);
}

#[test]
fn allocations_that_end_make_room_within_the_limits() {
    let mut lab = Lab::new(|settings| {
        settings.turn_max_allocations = 2;
        settings.turn_max_allocations_per_address = 1;
    });
    let users = ["192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:1", "192.0.2.3:1"];
    let mut users = users.map(User::new);
    let refusals = users.each_mut().map(|user| lab.allocate(user).err());
    assert_eq!(refusals, [None, Some(486), None, Some(508)]);
    assert_eq!(lab.refresh(&users[0], 0), 0);
    assert_eq!(lab.refresh(&users[0], 600), 437);
    assert!(lab.allocate(&mut users[1]).is_ok());
    lab.pass(601);
    let switch = &lab.switch;
    assert!(switch.network.open.is_empty() && switch.waiting.is_empty());
    assert_eq!(switch.metrics.allocations.of(Transport::Udp).get(), 0);
}

#[test]
fn permissions_bytes_and_challenges_are_bounded() {
    let mut lab = Lab::new(|settings| settings.turn_max_rate_per_address = 1024);
    let mut alice = User::new("192.0.2.1:1");
    lab.allocate(&mut alice).unwrap();
    let peer = |host: usize| SocketAddr::from(([198, 51, 100, host as u8], 1));
    let granted = (1..200).filter(|host| lab.permit(&alice, peer(*host)) == 0);
    assert_eq!(granted.count(), MAX_PEERS);
    assert_eq!(lab.permit(&alice, peer(1)), 0);
    for _ in 0..100 {
        lab.indicate(&alice, peer(1));
    }
    assert_eq!(lab.switch.network.to_peers.len(), 28);
    for port in 0..MAX_CHALLENGED_CLIENTS + 10 {
        lab.challenge(&mut User::new(&format!("127.0.0.1:{port}")));
    }
    assert_eq!(lab.switch.waiting.len(), MAX_CHALLENGED_CLIENTS);
}

proptest! {
    /// With right credentials, so the attributes get past authentication.
    #[test]
    fn no_message_makes_it_panic_or_send_to_a_private_address(
        method in 1..13_u16,
        attributes in prop::collection::vec(
            (prop_oneof![9..0x1c_u16, 0x1d..0x23_u16, 0x8000..0x8005_u16], prop::collection::vec(0..3_u8, 0..22)),
            0..4,
        ),
        noise in prop::collection::vec(any::<u8>(), 0..64),
    ) {
        let mut lab = Lab::new(|_| {});
        let mut alice = User::new("192.0.2.1:1");
        lab.allocate(&mut alice).unwrap();
        let raw = attributes.iter().map(|(kind, value)| RawAttribute::new(AttributeType::new(*kind), value));
        let raw: Vec<_> = raw.collect();
        let raw: Vec<_> = raw.iter().map(|raw| raw as &dyn AttributeWrite).collect();
        let mut message = alice.request(Method::new(method), Some(address("10.0.0.1:1")), &raw);
        lab.send(&alice, &message);
        MessageType::from_class_method(MessageClass::Indication, SEND).write_into(&mut message);
        for message in [&message[..], &noise, ON_CHANNEL] {
            lab.send(&alice, message);
        }
        prop_assert_eq!(lab.switch.network.to_peers, []);
    }
}

#[test]
fn a_denied_address_loses_its_allocation_and_gets_no_new_one() {
    let mut lab = Lab::new(|_| {});
    let (mut denied, mut other) = (User::new("192.0.2.1:1000"), User::new("192.0.2.2:1000"));
    lab.allocate(&mut denied).unwrap();
    lab.allocate(&mut other).unwrap();
    lab.switch
        .deny(Networks::new(&["192.0.2.1/32".parse().unwrap()]));
    assert!(!lab.switch.has_allocation(&denied.client));
    assert!(lab.switch.has_allocation(&other.client));
    assert!(lab.send(&denied, &denied.allocate()).is_none());
    lab.switch.deny(Networks::default());
    lab.allocate(&mut denied).unwrap();
}
