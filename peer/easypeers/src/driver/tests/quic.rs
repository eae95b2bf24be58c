//! QUIC between two peers, through a NAT of the test's own that counts its packets and can drop
//! them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

use super::tracker::Client;
use super::{Honest, TEST_TIMEOUT, Tracker};
use crate::link::UdpPorts;
use crate::{Data, Event, Options, Receipt};

const MIB: usize = 1 << 20;

/// Bytes of QUIC.
#[derive(Debug)]
struct Counts {
    seen: AtomicUsize,
    /// What comes beyond this is dropped.
    allowed: AtomicUsize,
    /// If not 0, every datagram of QUIC with a number that is a multiple of this is lost.
    lose_each: AtomicUsize,
}

/// Two peers with a link. Each knows the other by a port of the NAT only.
struct Pair {
    alice: Honest,
    bob: Honest,
    quic: Arc<Counts>,
    _clients: [Client; 2],
    _nat: JoinSet<()>,
}

/// The port of the one candidate in a description, and the description with another one.
fn replace_port(sdp: &str, socket: &UdpSocket) -> (u16, String) {
    let (before, _) = sdp.split_once(" typ host").unwrap();
    let port = before.rsplit(' ').next().unwrap();
    let other = socket.local_addr().unwrap().port();
    let sdp = sdp.replace(&format!(" {port} typ"), &format!(" {other} typ"));
    (port.parse().unwrap(), sdp)
}

async fn forward(from: Arc<UdpSocket>, out: Arc<UdpSocket>, to: u16, quic: Arc<Counts>) {
    let (mut buffer, mut number) = ([0; 2048], 0usize);
    loop {
        let Ok(length) = from.recv(&mut buffer).await else {
            continue;
        };
        if buffer[0] & 0x40 != 0 {
            number += 1;
            let is_blocked = quic.seen.fetch_add(length, Relaxed) >= quic.allowed.load(Relaxed);
            if is_blocked || number.is_multiple_of(quic.lose_each.load(Relaxed)) {
                continue;
            }
        }
        let _ = out.send_to(&buffer[..length], ("127.0.0.1", to)).await;
    }
}

impl Pair {
    async fn new() -> Self {
        Self::with(|_| {}, |_| {}).await
    }

    async fn with(alice: impl FnOnce(&mut Options), bob: impl FnOnce(&mut Options)) -> Self {
        let tracker = Tracker::bind().await;
        let mut alice = Honest::with(&tracker, alice).await;
        let mut to_alice = tracker.accept().await;
        let mut bob = Honest::with(&tracker, bob).await;
        let mut to_bob = tracker.accept().await;
        let bind = async || {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let _ = socket2::SockRef::from(&socket).set_recv_buffer_size(2 * MIB);
            Arc::new(socket)
        };
        let (as_alice, as_bob) = (bind().await, bind().await);
        let (offer_id, offer) = to_alice.offers[0].clone();
        let (alices, offer) = replace_port(&offer, &as_alice);
        to_bob.offer(offer_id, to_alice.peer_id, &offer).await;
        let (bobs, answer) = replace_port(&to_bob.answered().await, &as_bob);
        let quic = Arc::new(Counts {
            seen: 0.into(),
            allowed: usize::MAX.into(),
            lose_each: 0.into(),
        });
        let mut nat = JoinSet::new();
        for (from, out, to) in [(&as_alice, &as_bob, alices), (&as_bob, &as_alice, bobs)] {
            nat.spawn(forward(
                Arc::clone(from),
                Arc::clone(out),
                to,
                Arc::clone(&quic),
            ));
        }
        to_alice.answer(offer_id, to_bob.peer_id, &answer).await;
        alice.connected(to_bob.peer_id).await;
        bob.connected(to_alice.peer_id).await;
        Self {
            alice,
            bob,
            quic,
            _clients: [to_alice, to_bob],
            _nat: nat,
        }
    }

    /// Sends large and small direct messages in turns, `mib` MiB in all. Each must arrive once and
    /// in order, on this link.
    async fn transfer(&mut self, mib: usize) {
        let sizes = [MIB - 10, 10].repeat(mib).into_iter().enumerate();
        let sent: Vec<Data> = sizes
            .map(|(at, size)| vec![at as u8; size].into())
            .collect();
        let to = self.bob.handle.address();
        let sends = sent
            .iter()
            .map(|data| self.alice.handle.send_to(to, data.clone()));
        let reading = async {
            for data in &sent {
                let message = self.bob.event(|event| match event {
                    Event::Message(message) => Some(message),
                    Event::Disconnect(_) => panic!("the link was lost"),
                    _ => None,
                });
                let message = message.await;
                assert!(message.data == *data && !message.late);
            }
        };
        for receipt in tokio::join!(join_all(sends), reading).0 {
            assert_eq!(receipt.map(Receipt::as_str), Ok("delivered"));
        }
    }

    /// Sends until QUIC has carried a part of it. On a busy machine the data channel may be done
    /// before a handshake is.
    async fn warm_up(&mut self) {
        let before = self.alice.handle.stats().quic_bytes_sent;
        let start = Instant::now();
        while start.elapsed() < TEST_TIMEOUT {
            self.transfer(1).await;
            if self.alice.handle.stats().quic_bytes_sent > before {
                return;
            }
        }
        panic!("QUIC does not come up: {:?}", self.alice.handle.stats());
    }

    async fn carried(&self, mib: usize) {
        let bytes = (mib * MIB) as u64;
        (self.alice.stats(|stats| stats.quic_bytes_sent >= bytes)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quic_starts_with_the_first_large_message_and_carries_the_next_ones() {
    let mut pair = Pair::new().await;
    let to = pair.bob.handle.address();
    pair.alice.handle.send_to(to, "hello").await.unwrap();
    pair.bob.message().await;
    assert_eq!(pair.quic.seen.load(Relaxed), 0);
    pair.warm_up().await;
    pair.quic.lose_each.store(50, Relaxed);
    pair.transfer(4).await;
    pair.carried(4).await;
    // The same connection serves the other direction.
    std::mem::swap(&mut pair.alice, &mut pair.bob);
    pair.transfer(2).await;
    pair.carried(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_broadcasts_go_over_quic() {
    let mut pair = Pair::new().await;
    let start = Instant::now();
    while pair.alice.handle.stats().quic_bytes_sent < MIB as u64 {
        assert!(start.elapsed() < TEST_TIMEOUT, "QUIC does not carry them");
        let data = Data::from(vec![7; MIB]);
        pair.alice.handle.send(data.clone()).await.unwrap();
        assert!(pair.bob.message().await.data == data);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quic_shares_the_one_port_of_a_peer() {
    let one_port = |options: &mut Options| options.udp_ports = UdpPorts::One(0);
    let mut pair = Pair::with(one_port, one_port).await;
    pair.warm_up().await;
    pair.transfer(2).await;
    pair.carried(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_packet_of_quic_is_sent_if_one_side_has_it_off() {
    let mut pair = Pair::with(|_| {}, |options| options.quic = false).await;
    pair.transfer(2).await;
    std::mem::swap(&mut pair.alice, &mut pair.bob);
    pair.transfer(2).await;
    assert_eq!(pair.quic.seen.load(Relaxed), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_channel_carries_everything_while_quic_does_not_come_up() {
    let mut pair = Pair::new().await;
    pair.quic.allowed.store(0, Relaxed);
    while pair.quic.seen.load(Relaxed) == 0 {
        pair.transfer(2).await;
    }
    assert_eq!(pair.alice.handle.stats().quic_bytes_sent, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_when_quic_fails_in_a_transfer_and_it_comes_back_later() {
    let mut pair = Pair::new().await;
    pair.warm_up().await;
    let seen = pair.quic.seen.load(Relaxed);
    pair.quic.allowed.store(seen + 3 * MIB / 2, Relaxed);
    pair.transfer(4).await;
    pair.alice.stats(|stats| stats.quic_failures > 0).await;
    pair.bob.stats(|stats| stats.quic_failures > 0).await;
    pair.quic.allowed.store(usize::MAX, Relaxed);
    pair.warm_up().await;
}

/// The lane of the large message stands still for as long as the test likes.
#[tokio::test(flavor = "multi_thread")]
async fn a_small_broadcast_does_not_wait_for_what_quic_carries() {
    let mut pair = Pair::new().await;
    pair.warm_up().await;
    pair.quic.allowed.store(0, Relaxed);
    let (alice, to) = (pair.alice.handle.clone(), pair.bob.handle.address());
    let mut large = Box::pin(alice.send_to(to, vec![7; MIB]));
    assert!((&mut large).now_or_never().is_none());
    alice.send("small").await.unwrap();
    assert_eq!(pair.bob.message().await.data, Data::from("small"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_direct_message_overtakes_a_large_one_of_another_channel() {
    let mut pair = Pair::new().await;
    pair.warm_up().await;
    let (alice, to) = (pair.alice.handle.clone(), pair.bob.handle.address());
    let mut large = Box::pin(alice.send_to(to, vec![7; 16 * MIB]));
    assert!((&mut large).now_or_never().is_none());
    let seen = pair.quic.seen.load(Relaxed);
    while pair.quic.seen.load(Relaxed) < seen + MIB {
        sleep(Duration::from_millis(1)).await;
    }
    let chat = alice.channel_sender::<String>("chat").unwrap();
    let small = "small".to_owned();
    tokio::select! {
        biased;
        _ = large => panic!("the large message was first"),
        receipt = chat.send_to(to, &small) => assert_eq!(receipt.unwrap().as_str(), "delivered"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_receipt_of_a_peer_that_closes_at_once_arrives() {
    let mut pair = Pair::new().await;
    pair.warm_up().await;
    pair.quic.lose_each.store(7, Relaxed);
    let sending = pair
        .alice
        .handle
        .send_to(pair.bob.handle.address(), vec![7; 100_000]);
    let closing = async {
        pair.bob.message().await;
        pair.bob.handle.close().await;
    };
    let (receipt, ()) = tokio::join!(sending, closing);
    assert_eq!(receipt.map(Receipt::as_str), Ok("delivered"));
}
