//! Direct messages from one peer to another, without a mesh. `network` has one.

mod network;

use std::collections::HashMap;
use std::time::Duration;

use easypeers_proto::wire::frame::{Direct, Receipt};

use super::outgoing::MAX_IN_FLIGHT_PER_ROUTE;
use super::window::{MAX_WINDOW_BYTES, MIN_WINDOW_BYTES};
use super::*;
use crate::mesh::{Input, LinkId, Opened};
use crate::testing::{STARTED_MS, clocks};

const SECOND: Duration = Duration::from_secs(1);

/// What one peer sends to another.
#[derive(Debug, Clone)]
enum Packet {
    Frame(Frame),
    Sealed(Arc<Sealed>),
    Proof(Opened),
}

/// How a peer reaches the others.
#[derive(Debug, Clone, Copy)]
enum Path {
    Route,
    /// A neighbour that takes no DIRECT frames.
    OldNeighbor,
    Link(u64),
}

struct Peer {
    directs: Directs,
    identity: Arc<Identity>,
    now: Mono,
    path: Path,
    queued: usize,
    unread: usize,
    delivered: Vec<Delivery>,
    outcomes: HashMap<Ticket, Outcome>,
    rejected: usize,
}

/// The identity of the peer with this number. Only those below 9 exist.
fn identity(number: u8) -> Identity {
    Identity::from_seed(&[number; 32])
}

impl Peer {
    fn new(number: u8, path: Path) -> Self {
        let identity = Arc::new(identity(number));
        Self {
            directs: Directs::new(Arc::clone(&identity), STARTED_MS, [number; 32]),
            identity,
            now: Mono::ZERO,
            path,
            queued: 0,
            unread: 0,
            delivered: Vec::new(),
            outcomes: HashMap::new(),
            rejected: 0,
        }
    }

    fn address(&self) -> PeerId {
        self.identity.address()
    }

    fn send(&mut self, to: &Self, data: &[u8]) -> Ticket {
        let (to, data) = (to.address(), data.into());
        let sent = self.directs.send(self.now, to, Content::Binary, data);
        sent.unwrap()
    }

    fn neighbor(path: Path, peer: PeerId) -> Option<Neighbor> {
        let Path::Link(link) = path else { return None };
        let (link, epoch) = (LinkId(link), STARTED_MS);
        Some(Neighbor { link, peer, epoch })
    }

    /// A turn of its driver. Returns what it sends.
    fn turn(&mut self) -> Vec<Packet> {
        let (path, queued) = (self.path, self.queued);
        let outlet = |peer, _| match path {
            Path::Route => None,
            _ => Some(Outlet::new(Self::neighbor(path, peer), queued)),
        };
        self.directs.advance(clocks(self.now), self.unread, outlet);
        let (mut packets, mut has_new_keys) = (Vec::new(), false);
        while let Some(output) = self.directs.poll_output() {
            match output {
                Output::Send(_, frame) => packets.push(Packet::Frame(frame)),
                Output::Mesh(Input::Direct(sealed)) => packets.push(Packet::Sealed(sealed)),
                Output::Mesh(Input::Acknowledge(opened)) => packets.push(Packet::Proof(opened)),
                Output::Mesh(Input::FindKeys(peer)) => {
                    let mut all = (0..9).map(|number| *identity(number).public());
                    let keys = all.find(|keys| keys.address() == peer);
                    self.directs.on_keys(peer, keys);
                    has_new_keys = true;
                }
                Output::Mesh(_) | Output::Keys(..) => {}
                Output::Deliver(message) => self.delivered.push(message),
                Output::Finished(ticket, outcome) => {
                    assert_eq!(self.outcomes.insert(ticket, outcome), None);
                }
                Output::Rejected => self.rejected += 1,
            }
        }
        if has_new_keys {
            packets.extend(self.turn());
        }
        packets
    }

    /// Takes packets, and returns what it sends in its next turn.
    fn take(&mut self, from: PeerId, packets: &[Packet]) -> Vec<Packet> {
        let (now, unread) = (clocks(self.now), self.unread);
        for packet in packets {
            match packet {
                Packet::Frame(frame) => {
                    let from = Self::neighbor(Path::Link(1), from).unwrap();
                    self.directs.on_frame(now, from, frame, unread);
                }
                Packet::Sealed(sealed) => self.directs.on_sealed(now, sealed, 2, unread),
                Packet::Proof(proof) => {
                    self.directs
                        .on_proof(now.mono, proof.id, proof.proof, proof.hops)
                }
            }
        }
        self.turn()
    }

    /// The first byte of each message that it has, and whether that was late.
    fn heard(&self) -> Vec<(u8, bool)> {
        let messages = self.delivered.iter();
        let heard = messages.map(|delivery| (delivery.payload.as_bytes()[0], delivery.is_late));
        heard.collect()
    }

    fn has_delivered(&self, ticket: Ticket) -> bool {
        matches!(self.outcomes.get(&ticket), Some(Outcome::Delivered { .. }))
    }
}

fn pair(path: Path) -> (Peer, Peer) {
    (Peer::new(1, path), Peer::new(2, path))
}

/// Passes packets back and forth until there are none.
fn talk(alice: &mut Peer, bob: &mut Peer, mut packets: Vec<Packet>) {
    while !packets.is_empty() {
        let acks = bob.take(alice.address(), &packets);
        packets = alice.take(bob.address(), &acks);
    }
}

const PATHS: [Path; 3] = [Path::Route, Path::OldNeighbor, Path::Link(1)];

#[test]
fn messages_of_every_size_arrive_in_order_and_are_acknowledged() {
    for path in PATHS {
        let (mut alice, mut bob) = pair(path);
        let sizes = [9 * PART, 0, 2 * PART + 1, PART, 10].repeat(4);
        let sent: Vec<_> = (0..).zip(sizes).map(|(at, size)| vec![at; size]).collect();
        let tickets: Vec<_> = sent.iter().map(|data| alice.send(&bob, data)).collect();
        let first = alice.turn();
        talk(&mut alice, &mut bob, first);
        let arrived = bob
            .delivered
            .iter()
            .map(|delivery| delivery.payload.as_bytes());
        assert!(arrived.eq(&sent), "{path:?}");
        let is_right = |delivery: &Delivery| delivery.from == alice.address() && !delivery.is_late;
        assert!(bob.delivered.iter().all(is_right));
        assert!(tickets.iter().all(|ticket| alice.has_delivered(*ticket)));
        assert_eq!(alice.directs.poll_timeout(), None);
    }
}

#[test]
fn a_thousand_messages_at_once_all_wait_and_share_receipts() {
    let (mut alice, mut bob) = pair(Path::Link(1));
    let tickets: Vec<_> = (0..1000).map(|_| alice.send(&bob, b"x")).collect();
    let first = alice.turn();
    let acks = bob.take(alice.address(), &first);
    assert_eq!(acks.len(), 1);
    let more = alice.take(bob.address(), &acks);
    talk(&mut alice, &mut bob, more);
    assert_eq!(bob.delivered.len(), 1000);
    assert!(tickets.iter().all(|ticket| alice.has_delivered(*ticket)));
}

#[test]
fn a_large_message_holds_up_its_own_stream_only() {
    for path in PATHS {
        let (mut alice, mut bob) = pair(path);
        for (stream, data) in [
            (7, vec![1; 40 * PART]),
            (7, vec![2]),
            (9, vec![3]),
            (0, vec![4]),
        ] {
            let sent = alice
                .directs
                .send_items(Mono::ZERO, bob.address(), stream, data.into());
            sent.unwrap();
        }
        let first = alice.turn();
        talk(&mut alice, &mut bob, first);
        assert_eq!(bob.heard(), [3, 4, 1, 2].map(|number| (number, false)));
        assert!(
            bob.delivered
                .iter()
                .map(|delivery| delivery.stream)
                .eq([9, 0, 7, 7])
        );
        assert_eq!(alice.outcomes.len(), 4);
    }
}

#[test]
fn the_queue_is_limited_in_bytes_and_shared_data_counts_once() {
    let (mut alice, bob) = pair(Path::Route);
    let mut send = |data| {
        alice
            .directs
            .send(Mono::ZERO, bob.address(), Content::Binary, data)
    };
    let shared: Arc<[u8]> = vec![0; MAX_MESSAGE].into();
    assert!((0..1000).all(|_| send(Arc::clone(&shared)).is_ok()));
    let accepted = (0..).take_while(|_| send(vec![0; 1 << 20].into()).is_ok());
    assert_eq!(accepted.count(), 47);
}

#[test]
fn a_forged_proof_and_a_message_for_another_peer_are_refused() {
    let (mut alice, mut bob) = pair(Path::Route);
    let mut eve = Peer::new(3, Path::Route);
    let ticket = alice.send(&bob, b"secret");
    let sealed = alice.turn();
    assert!(eve.take(alice.address(), &sealed).is_empty());
    assert_eq!((eve.delivered.len(), eve.rejected), (0, 1));
    let [Packet::Proof(real)] = bob.take(alice.address(), &sealed)[..] else {
        panic!("no proof");
    };
    let proof = [0; 16];
    alice.take(eve.address(), &[Packet::Proof(Opened { proof, ..real })]);
    let receipt = Receipt::new(0, u32::MAX, true).into();
    alice.take(eve.address(), &[Packet::Frame(receipt)]);
    assert_eq!((alice.outcomes.len(), alice.rejected), (0, 1));
    alice.take(bob.address(), &[Packet::Proof(real)]);
    assert!(alice.has_delivered(ticket));
}

/// A relay can record a sealed message and send it again.
#[test]
fn a_message_that_comes_again_is_acknowledged_and_not_delivered() {
    for (path, size) in PATHS
        .into_iter()
        .flat_map(|path| [(path, 5), (path, PART + 1)])
    {
        let (mut alice, mut bob) = pair(path);
        alice.send(&bob, &vec![7; size]);
        let recorded = alice.turn();
        for _ in 0..3 {
            assert!(!bob.take(alice.address(), &recorded).is_empty());
        }
        assert_eq!(bob.delivered.len(), 1);
    }
}

#[test]
fn what_a_lost_link_left_unacknowledged_goes_on_without_a_duplicate() {
    for next in [Path::Link(2), Path::Route] {
        let (mut alice, mut bob) = pair(Path::Link(1));
        let sizes = (1..).zip([10, 3 * PART, 10]);
        let tickets: Vec<_> = sizes
            .map(|(at, size)| alice.send(&bob, &vec![at; size]))
            .collect();
        // The receipts are lost with the link, and so is half of the large message.
        bob.take(alice.address(), &alice.turn()[..3]);
        alice.path = next;
        let again = alice.turn();
        talk(&mut alice, &mut bob, again);
        assert_eq!(bob.heard(), [(1, false), (2, false), (3, false)]);
        assert!(tickets.iter().all(|ticket| alice.has_delivered(*ticket)));
    }
}

#[test]
fn later_messages_wait_while_the_missing_one_makes_progress_and_two_seconds_more() {
    let (mut alice, mut bob) = pair(Path::Route);
    alice.send(&bob, &vec![1; 6 * PART]);
    alice.send(&bob, &[2]);
    let (from, packets) = (alice.address(), alice.turn());
    bob.take(from, &packets[6..]);
    for part in packets[..5].chunks(1) {
        bob.now += SECOND;
        bob.take(from, part);
    }
    assert_eq!(bob.heard(), []);
    bob.now = bob.directs.poll_timeout().unwrap();
    assert_eq!(bob.now, 7 * SECOND);
    bob.turn();
    bob.take(from, &packets[5..6]);
    assert_eq!(bob.heard(), [(2, false), (1, true)]);
}

#[test]
fn held_messages_are_limited_in_bytes_and_delivered_at_the_end() {
    let (alice, mut bob) = pair(Path::Link(1));
    let after_a_gap = |sequence| {
        let frame = Direct::new(sequence, 1, STARTED_MS, Content::Binary, &[7; PART]);
        [Packet::Frame(frame.into())]
    };
    let most = (order::MAX_HELD_BYTES / PART) as u64;
    for at in 0..=most {
        assert!(bob.delivered.is_empty());
        bob.take(alice.address(), &after_a_gap(2 + at));
    }
    assert_eq!(bob.delivered.len() as u64, most + 1);
    bob.take(alice.address(), &after_a_gap(1000));
    bob.directs.leave();
    bob.turn();
    assert_eq!(bob.delivered.len() as u64, most + 2);
}

#[test]
fn nothing_waits_for_a_message_that_was_given_up() {
    let (mut alice, mut bob) = pair(Path::Route);
    let lost = alice.send(&bob, &[1]);
    let [Packet::Sealed(sealed)] = &alice.turn()[..] else {
        panic!("not sealed");
    };
    alice.directs.on_undelivered(sealed.id, true);
    alice.send(&bob, &[2]);
    bob.take(alice.address(), &alice.turn());
    assert_eq!(bob.heard(), [(2, false)]);
    assert_eq!(alice.outcomes[&lost], Outcome::Timeout);
}

#[test]
fn a_route_has_a_window_of_eight_parts() {
    let (mut alice, mut bob) = pair(Path::Route);
    let ticket = alice.send(&bob, &vec![7; 2 * MAX_IN_FLIGHT_PER_ROUTE]);
    let mut in_flight = alice.turn();
    assert_eq!(in_flight.len(), 8);
    while let Some(last) = in_flight.pop() {
        let acks = bob.take(alice.address(), &[last]);
        in_flight.extend(alice.take(bob.address(), &acks));
        assert!(in_flight.len() <= 8);
    }
    assert!(alice.has_delivered(ticket));
}

/// What the queue of a link has no room for would be lost, and sent again seconds later.
#[test]
fn messages_to_many_members_along_routes_fit_the_queue_of_one_link() {
    let mut alice = Peer::new(1, Path::Route);
    let mut others = [2, 3, 4, 5, 6].map(|number| Peer::new(number, Path::Route));
    for other in &others {
        for size in [300 << 10, 40 << 10, 1 << 10].repeat(3) {
            alice.send(other, &vec![7; size]);
        }
    }
    let mut in_flight = VecDeque::from(alice.turn());
    while let Some(Packet::Sealed(next)) = in_flight.pop_front() {
        let bytes = in_flight.iter().map(|packet| match packet {
            Packet::Sealed(sealed) => sealed.body.len(),
            _ => 0,
        });
        assert!(bytes.sum::<usize>() <= 512 << 10);
        let to = others
            .iter_mut()
            .find(|other| other.address() == next.to)
            .unwrap();
        let acks = to.take(alice.address(), &[Packet::Sealed(next)]);
        in_flight.extend(alice.take(to.address(), &acks));
    }
    assert!(others.iter().all(|other| other.delivered.len() == 9));
}

#[test]
fn a_neighbour_gets_as_much_as_its_link_takes() {
    let (mut alice, mut bob) = pair(Path::Link(1));
    for _ in 0..3 {
        alice.send(&bob, &vec![7; 2 * MAX_WINDOW_BYTES]);
    }
    let mut in_flight = VecDeque::from(alice.turn());
    let mut ack = |queued| {
        let acks = bob.take(alice.address(), &[in_flight.pop_front().unwrap()]);
        alice.queued = queued;
        in_flight.extend(alice.take(bob.address(), &acks));
        in_flight.len()
    };
    assert_eq!(
        [(); 8].map(|()| ack(MIN_WINDOW_BYTES)),
        [4; 8],
        "its link is busy"
    );
    assert_eq!(
        (0..500).map(|_| ack(0)).max(),
        Some(MAX_WINDOW_BYTES / PART)
    );
}

/// What waits in a page holds up everything else that comes from the same neighbour.
#[test]
fn a_neighbour_that_handles_messages_slowly_has_few_waiting() {
    for (per_second, delay) in [(1e6, 50), (10e6, 1), (5e6, 150)] {
        let (mut alice, mut bob) = pair(Path::Link(1));
        let size = 32 << 20;
        for _ in 0..4 {
            alice.send(&bob, &vec![7; size / 4]);
        }
        let (mut free, mut backlog, mut done) = (Mono::ZERO, Duration::ZERO, 0);
        let (mut in_flight, mut next) = (VecDeque::new(), alice.turn());
        loop {
            for packet in next {
                free = free.max(alice.now) + Duration::from_secs_f64(PART as f64 / per_second);
                in_flight.push_back((free + Duration::from_millis(delay), packet));
            }
            if done > size / 2 {
                backlog = backlog.max(free.saturating_sub(alice.now));
            }
            let Some((handled, packet)) = in_flight.pop_front() else {
                break;
            };
            alice.now = handled;
            done += PART;
            let acks = bob.take(alice.address(), &[packet]);
            next = alice.take(bob.address(), &acks);
        }
        let reached = size as f64 / alice.now.as_secs_f64();
        assert!(reached > 0.85 * per_second, "{reached} of {per_second}");
        assert!(backlog < SECOND * 2 / 5, "{backlog:?} of messages wait");
    }
}

#[test]
fn a_slow_reader_slows_the_sender_and_one_that_reads_nothing_gets_no_more() {
    let (mut alice, mut bob) = pair(Path::Link(1));
    let tickets: Vec<_> = (0..200).map(|_| alice.send(&bob, &[7; PART])).collect();
    let (from, mut packets) = (alice.address(), alice.turn());
    bob.unread = acks::MAX_UNREAD_FOR_LARGE_PARTS + 1000;
    for _ in 0..120 {
        alice.now += SECOND;
        bob.now += SECOND;
        bob.unread -= 1;
        packets = alice.take(bob.address(), &bob.take(from, &packets));
    }
    assert!(bob.delivered.len() < 70, "{}", bob.delivered.len());
    assert!(
        alice
            .outcomes
            .keys()
            .all(|ticket| alice.has_delivered(*ticket))
    );
    bob.unread = 0;
    packets = alice.take(bob.address(), &bob.take(from, &packets));
    talk(&mut alice, &mut bob, packets);
    assert!(tickets.iter().all(|ticket| alice.has_delivered(*ticket)));
    assert_eq!(bob.delivered.len(), 200);

    bob.unread = QUEUE_BYTES;
    let refused = alice.send(&bob, b"x");
    while !alice.outcomes.contains_key(&refused) {
        assert!(bob.take(from, &alice.turn()).is_empty());
        alice.now = alice.directs.poll_timeout().unwrap_or_default();
    }
    assert_eq!(alice.outcomes[&refused], Outcome::Timeout);
    assert_eq!((bob.delivered.len(), bob.rejected), (200, 3));
}

/// Each message would take ten seconds.
#[test]
fn messages_that_wait_for_a_member_that_is_gone_end_with_the_first() {
    let (mut alice, bob) = pair(Path::Route);
    let tickets: Vec<_> = (0..100).map(|_| alice.send(&bob, b"hello")).collect();
    let in_flight = alice.turn();
    assert!(in_flight.len() < tickets.len());
    for packet in in_flight {
        if let Packet::Sealed(sealed) = packet {
            alice.directs.on_undelivered(sealed.id, true);
        }
    }
    assert!(alice.turn().is_empty());
    assert!(
        tickets
            .iter()
            .all(|ticket| alice.outcomes[ticket] == Outcome::Timeout)
    );
}

#[test]
fn a_receiver_without_keys_is_unreachable() {
    let mut alice = Peer::new(1, Path::Route);
    let ticket = alice.send(&Peer::new(9, Path::Route), b"hello");
    assert!(alice.turn().is_empty());
    assert_eq!(alice.outcomes[&ticket], Outcome::Unreachable);
}

#[test]
fn a_text_that_is_not_utf8_is_refused() {
    let (alice, mut bob) = pair(Path::Link(1));
    let frame = Direct::new(1, 1, STARTED_MS, Content::Text, &[0xff]).into();
    assert!(
        bob.take(alice.address(), &[Packet::Frame(frame)])
            .is_empty()
    );
    assert_eq!((bob.delivered.len(), bob.rejected), (0, 1));
}
