//! Clients that take what others need: peer ids, offers, room for swarms and answers, and the
//! tracker's time. An honest client among them notices nothing.

use std::time::Duration;

use e2e::{Announce, Client, RawClient, Received, TestServer, answer, hash, offer_id, peer, sdp};
use e2e::{until, within};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio_tungstenite::tungstenite::Message;

use crate::limits::{behind_proxy, from};

/// A client at 192.0.2.`host`.
async fn host(server: &TestServer, host: u32) -> Client {
    let client = from(server, &format!("192.0.2.{host}")).await;
    client.expect("a WebSocket")
}

/// A client that answers pings as soon as it reads them, but reads only 60 KB a second.
async fn on_a_slow_line(server: &TestServer) -> Client {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let stream = within("a connection", socket.connect(server.address())).await;
    let (mut down, mut up) = stream.unwrap().into_split();
    let (near, far) = tokio::io::duplex(4096);
    let (mut far_read, mut far_write) = tokio::io::split(far);
    tokio::spawn(async move { tokio::io::copy(&mut far_read, &mut up).await });
    tokio::spawn(async move {
        let mut bytes = [0; 3_000];
        while let Ok(count @ 1..) = down.read(&mut bytes).await {
            far_write.write_all(&bytes[..count]).await?;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        std::io::Result::Ok(())
    });
    let upgraded = within("an upgrade", Client::upgrade(Box::new(near), "/", &[])).await;
    upgraded.expect("a WebSocket")
}

#[tokio::test]
async fn a_client_on_a_slow_line_keeps_its_id_however_it_is_flooded() {
    let server = TestServer::start().await;
    let mut victim = on_a_slow_line(&server).await;
    victim.announce(&Announce::new(hash(1), peer(1))).await;
    let (mut flooder, mut thief) = (server.client().await, server.client().await);
    let large = sdp("offer", 1).replace("v=0", &"a".repeat(100_000));
    let flood = Announce::new(hash(1), peer(2)).offer(offer_id(1), &large);
    let dropped = "offers_dropped_total{reason=\"outbox_full\"}";
    while server.metric(dropped).await == 0.0 {
        flooder.announce(&flood).await;
    }
    thief.send(Announce::new(hash(1), peer(1)).text()).await;
    let going_on = async {
        loop {
            flooder.announce(&flood).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        reason = thief.failure() => assert!(reason.contains("in use"), "{reason}"),
        () = going_on => {}
    }
    assert_eq!(server.metric("peer_ids_taken_over_total").await, 0.0);
}

#[tokio::test]
async fn an_answer_goes_to_no_other_client_with_the_offerers_id() {
    let server = TestServer::start().await;
    let (mut offerer, mut answerer) = (server.client().await, server.client().await);
    answerer.announce(&Announce::new(hash(1), peer(2))).await;
    let announce = Announce::new(hash(1), peer(1));
    offerer.announce(&announce.clone().offers(1)).await;
    offerer.announce(&announce.clone().event("stopped")).await;
    let mut other = server.client().await;
    other.announce(&announce).await;
    let description = sdp("answer", 1);
    let text = answer(hash(1), peer(2), peer(1), offer_id(0), &description);
    assert_eq!(answerer.offers().await, [offer_id(0)]);
    answerer.send(text).await;
    answerer.fence().await;
    other.fence().await;
    let gone = "answers_dropped_total{reason=\"receiver_gone\"}";
    assert_eq!(server.metric(gone).await, 1.0);
}

/// A peer id with an owner that is dead, but still connected.
async fn dead(server: &TestServer) -> RawClient {
    let mut dead = RawClient::open(server.address()).await;
    let announce = Announce::new(hash(1), peer(1)).text();
    dead.send(&announce).await.unwrap();
    server.counts_become(hash(1), 0, 1).await;
    dead
}

#[tokio::test]
async fn of_two_that_claim_a_dead_clients_id_one_gets_it_and_keeps_it() {
    let server = TestServer::start().await;
    let _dead = dead(&server).await;
    let (mut one, mut two) = (server.client().await, server.client().await);
    one.send(Announce::new(hash(1), peer(1)).text()).await;
    two.send(Announce::new(hash(1), peer(1)).text()).await;
    let replies = [one.next().await, two.next().await];
    let got = replies
        .iter()
        .filter(|reply| matches!(reply, Received::Announced { .. }));
    assert_eq!(got.count(), 1, "{replies:?}");
    assert_eq!(server.metric("peer_ids_taken_over_total").await, 1.0);
    let in_use = "messages_rejected_total{reason=\"peer_id_in_use\"}";
    assert_eq!(server.metric(in_use).await, 1.0);
    let closed = "connections_closed_total{reason=\"idle\"}";
    server.metric_becomes(closed, 1.0).await;
}

#[tokio::test]
async fn a_connection_may_have_256_ids_in_a_swarm() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    for number in 0..256 {
        let counts = client.announce(&Announce::new(hash(1), peer(number))).await;
        assert_eq!(counts, (0, number + 1));
    }
    client.send(Announce::new(hash(1), peer(256)).text()).await;
    let reason = client.failure().await;
    assert!(
        reason.contains("too many peer ids of one connection"),
        "{reason}"
    );
    let series = "messages_rejected_total{reason=\"ids_per_swarm\"}";
    assert_eq!(server.metric(series).await, 1.0);
    // Those it has go on, one that stops makes room, and other swarms are not affected.
    client.announce(&Announce::new(hash(1), peer(3))).await;
    client.announce(&Announce::new(hash(2), peer(256))).await;
    client
        .announce(&Announce::new(hash(1), peer(0)).event("stopped"))
        .await;
    client.announce(&Announce::new(hash(1), peer(256))).await;
}

/// One address has 160 peers in a swarm, and twenty others have one each.
#[tokio::test]
async fn most_offers_go_past_an_address_with_hundreds_of_ids() {
    let server = behind_proxy(|_| {}).await;
    let (mut greedy, mut honest) = (Vec::new(), Vec::new());
    for connection in 0..40 {
        let mut client = host(&server, 1).await;
        for number in 0..4 {
            let id = peer(1_000 + 4 * connection + number);
            client.announce(&Announce::new(hash(1), id)).await;
        }
        greedy.push(client);
    }
    for number in 2..22 {
        let mut client = host(&server, number).await;
        client.announce(&Announce::new(hash(1), peer(number))).await;
        honest.push(client);
    }
    let mut sender = host(&server, 30).await;
    for _ in 0..40 {
        let announce = Announce::new(hash(1), peer(30)).offers(5);
        sender.announce(&announce).await;
    }
    let mut got = 0;
    for client in &mut honest {
        got += client.offers().await.len();
    }
    // 20 of 24 expect 167 of 200, with a deviation of 5. By ids it would be 22.
    assert!(got > 120, "{got} of 200");
}

#[tokio::test]
async fn an_address_may_found_a_sixteenth_of_all_swarms() {
    let server = behind_proxy(|s| s.max_swarms = 160).await;
    let mut greedy = host(&server, 1).await;
    for number in 0..10 {
        let announce = Announce::new(hash(number), peer(1));
        greedy.announce(&announce).await;
    }
    greedy.send(Announce::new(hash(10), peer(1)).text()).await;
    let reason = greedy.failure().await;
    assert!(
        reason.contains("too many swarms from your address"),
        "{reason}"
    );
    let series = "messages_rejected_total{reason=\"address_swarm_limit\"}";
    assert_eq!(server.metric(series).await, 1.0);
    let mut other = host(&server, 2).await;
    other.announce(&Announce::new(hash(10), peer(2))).await;
    // A swarm of others may be joined.
    greedy.announce(&Announce::new(hash(10), peer(1))).await;
}

#[tokio::test]
async fn an_address_may_have_sixty_peers_for_each_connection() {
    let server = behind_proxy(|s| {
        s.max_connections_per_address = 2;
        s.max_swarms_per_connection = 100;
    })
    .await;
    let (mut one, mut two) = (host(&server, 1).await, host(&server, 1).await);
    for number in 0..100 {
        one.announce(&Announce::new(hash(number), peer(1))).await;
    }
    // Each connection has its share whatever the others have.
    for number in 0..60 {
        two.announce(&Announce::new(hash(number), peer(2))).await;
    }
    two.send(Announce::new(hash(60), peer(2)).text()).await;
    let reason = two.failure().await;
    assert!(reason.contains("from your address"), "{reason}");
    // Those that it has stay, and other addresses have their own.
    two.announce(&Announce::new(hash(19), peer(2))).await;
    let mut other = host(&server, 2).await;
    other.announce(&Announce::new(hash(60), peer(3))).await;
    one.close().await;
    server.metric_becomes("connections", 2.0).await;
    for number in 60..100 {
        two.announce(&Announce::new(hash(number), peer(2))).await;
    }
}

#[tokio::test]
async fn an_ipv6_48_may_have_the_connections_of_eight_addresses() {
    let server = behind_proxy(|s| s.max_connections_per_address = 1).await;
    let client = async |network: u32| from(&server, &format!("2001:db8:1:{network:x}::1")).await;
    let mut open = Vec::new();
    for network in 0..8 {
        open.push(client(network).await.unwrap());
    }
    assert_eq!(client(8).await.unwrap_err().status, 429);
    open.pop().unwrap().close().await;
    until("there is room again", || async { client(8).await.is_ok() }).await;
}

/// Thirty addresses take all they can get, again and again.
#[tokio::test]
async fn newcomers_find_room_while_others_fill_the_tracker() {
    let server = behind_proxy(|s| {
        s.max_swarms = 200;
        // Swarms are looked through as often.
        s.ping_interval = Duration::from_secs(3);
    })
    .await;
    let mut greedy = Vec::new();
    for number in 1..=30 {
        greedy.push(host(&server, number).await);
    }
    let mut newcomers = Vec::new();
    for newcomer in 100..115 {
        for (client, number) in greedy.iter_mut().zip(1..) {
            for swarm in 0..12 {
                let announce = Announce::new(hash(1_000 * number + swarm), peer(number));
                client.send(announce.text()).await;
            }
            for _ in 0..12 {
                client.next().await;
            }
        }
        let announce = Announce::new(hash(newcomer), peer(newcomer)).text();
        let mut newcomer = host(&server, newcomer).await;
        let accepted = async {
            newcomer.send(announce.clone()).await;
            while !matches!(newcomer.next().await, Received::Announced { .. }) {
                tokio::time::sleep(Duration::from_millis(100)).await;
                newcomer.send(announce.clone()).await;
            }
        };
        within("room for a newcomer", accepted).await;
        newcomers.push(newcomer);
    }
    assert!(server.metric("swarms_gave_way_total").await > 0.0);
}

/// A client answers ten offers after four others have sent it 800.
#[tokio::test]
async fn a_flood_of_offers_does_not_push_out_those_of_others() {
    let server = TestServer::start().await;
    // Offers of seeders go to leechers first, of which there is one.
    let mut answerer = server.client().await;
    answerer.announce(&Announce::new(hash(1), peer(0))).await;
    let mut honest = Vec::new();
    for number in 1..=10 {
        let mut client = server.client().await;
        let announce = Announce::new(hash(1), peer(number)).seeding();
        client.announce(&announce.offers(1)).await;
        honest.push(client);
    }
    for number in 11..15 {
        let mut flooder = server.client().await;
        for offer in 0..200 {
            let announce = Announce::new(hash(1), peer(number)).seeding();
            let announce = announce.offer(offer_id(offer), &sdp("offer", offer));
            flooder.announce(&announce).await;
        }
    }
    assert_eq!(answerer.offers().await.len(), 810);
    for (client, number) in honest.iter_mut().zip(1..) {
        let description = sdp("answer", number);
        let text = answer(hash(1), peer(0), peer(number), offer_id(0), &description);
        answerer.send(text).await;
        assert!(matches!(client.next().await, Received::Answer { .. }));
    }
}

#[tokio::test]
async fn a_client_that_keeps_a_pace_of_refused_messages_is_closed() {
    let server = TestServer::with(|s| s.max_messages_per_second = 10).await;
    let mut client = server.client().await;
    let text = Announce::new(hash(1), peer(1)).text();
    // Some are granted in each round, and fewer than a burst refused.
    let flood = async {
        loop {
            for _ in 0..40 {
                if !client.try_send(Message::text(text.clone())).await {
                    return;
                }
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    within("the server to close", flood).await;
    let mut explained = 0;
    let code = loop {
        match client.next().await {
            Received::Announced { .. } => {}
            Received::Failure { .. } => explained += 1,
            Received::Closed { code, .. } => break code,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(code, 1008);
    let series = "messages_rejected_total{reason=\"rate_limit\"}";
    let refused = server.metric(series).await;
    assert!(
        explained >= 10 && refused >= 90.0,
        "{explained} of {refused}"
    );
    until("it is closed for a limit", || async {
        let closed = "connections_closed_total{reason=\"limit\"}";
        server.metric(closed).await == 1.0
    })
    .await;
}

#[tokio::test]
async fn a_client_behind_nat64_counts_as_its_ipv4_address() {
    let server = behind_proxy(|settings| {
        settings.max_connections_per_address = 1;
        settings.deny_address = vec!["198.51.100.0/24".parse().unwrap()];
    })
    .await;
    let mut clients = Vec::new();
    for host in 1..=20 {
        let client = from(&server, &format!("64:ff9b::192.0.2.{host}")).await;
        clients.push(client.expect("a WebSocket"));
    }
    assert!(from(&server, "192.0.2.1").await.is_err());
    assert!(from(&server, "64:ff9b::198.51.100.1").await.is_err());
}
