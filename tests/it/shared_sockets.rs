//! One socket that carries many clients or many torrents, as in a browser tab and in libtorrent.
//! Some of these clients leave without `stopped`. tests/browser/interop/torrent-clients.full.mjs
//! runs the real ones.

use std::time::Duration;

use e2e::{Announce, Client, Received, TestServer, answer, hash, offer_id, peer, sdp};

use crate::limits::{behind_proxy, from};

/// A client whose address is not loopback, so that all limits apply.
async fn tab(server: &TestServer) -> Client {
    from(server, "192.0.2.1").await.unwrap()
}

/// Lets time pass in steps that are short enough for pings, and returns after a sweep over the
/// swarms. A client of the tests answers pings by itself, but a scrape also shows that it has been
/// heard.
async fn pass(server: &TestServer, seconds: u64, clients: &mut [Client]) {
    for _ in 0..seconds / 30 {
        let sweeps = server.reloader().sweeps();
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(30)).await;
        tokio::time::resume();
        e2e::until("a sweep", || async { server.reloader().sweeps() > sweeps }).await;
        for client in &mut *clients {
            client.fence().await;
        }
    }
}

/// Players of p2p-media-loader have a swarm for each quality, and switch without a word.
#[tokio::test]
async fn entries_that_stop_announcing_expire_although_their_socket_lives() {
    let server = behind_proxy(|_| {}).await;
    let mut players = Vec::new();
    for number in 0..21 {
        let mut player = tab(&server).await;
        player.announce(&Announce::new(hash(1), peer(number))).await;
        players.push(player);
    }
    for _ in 0..3 {
        // Only the first one stays with the old quality.
        for (player, number) in players.iter_mut().zip(0..) {
            let quality = hash(if number == 0 { 1 } else { 2 });
            player.announce(&Announce::new(quality, peer(number))).await;
        }
        pass(&server, 120, &mut players).await;
    }
    assert_eq!(server.metric("peers_expired_total").await, 20.0);
    let mut newcomer = tab(&server).await;
    for _ in 0..40 {
        let announce = Announce::new(hash(1), peer(99)).offers(1);
        assert_eq!(newcomer.announce(&announce).await, (0, 2));
    }
    newcomer.fence().await;
    assert_eq!(players[0].offers().await.len(), 40);
    let returning = Announce::new(hash(1), peer(1));
    assert_eq!(players[1].announce(&returning).await, (0, 3));
}

#[tokio::test]
async fn a_hidden_tab_may_announce_two_minutes_late() {
    for interval in [1, 30, 120] {
        let duration = Duration::from_secs(interval);
        let server = behind_proxy(|s| s.announce_interval = duration..=duration).await;
        let mut hidden = [tab(&server).await];
        hidden[0].announce(&Announce::new(hash(1), peer(1))).await;
        pass(&server, interval + 120, &mut hidden).await;
        assert_eq!(server.scrape(hash(1)).await.incomplete, 1, "{interval}");
        pass(&server, 90, &mut hidden).await;
        assert_eq!(server.scrape(hash(1)).await.incomplete, 0, "{interval}");
    }
}

#[tokio::test]
async fn expired_entries_make_room_under_the_limit_of_their_socket() {
    let server = behind_proxy(|s| s.max_swarms_per_connection = 2).await;
    let mut player = [tab(&server).await];
    for video in 0..3 {
        for quality in 0..2 {
            let announce = Announce::new(hash(2 * video + quality), peer(1));
            player[0].announce(&announce).await;
        }
        pass(&server, 330, &mut player).await;
    }
}

/// p2pt takes a new id each time a room is opened. An offer does not name its receiver, so the one
/// client that is left answers all that arrive.
#[tokio::test]
async fn a_tab_that_opens_a_room_again_and_again_can_answer_every_offer() {
    let server = behind_proxy(|_| {}).await;
    let (mut p2pt, mut friend) = (tab(&server).await, tab(&server).await);
    for opened in 1..=12 {
        p2pt.announce(&Announce::new(hash(1), peer(opened))).await;
        let announce = Announce::new(hash(1), peer(99)).offers(1);
        assert_eq!(friend.announce(&announce).await, (0, opened + 1));
        friend.fence().await;
        assert_eq!(p2pt.offers().await, [offer_id(0)]);
        let description = sdp("answer", opened);
        p2pt.send(answer(
            hash(1),
            peer(opened),
            peer(99),
            offer_id(0),
            &description,
        ))
        .await;
        let got = friend.next().await;
        let is_right = matches!(got, Received::Answer { peer_id, .. } if peer_id == peer(opened));
        assert!(is_right, "{got:?}");
    }
}

#[tokio::test]
async fn six_clients_of_one_tab_all_get_their_answers_and_no_failure() {
    let server = behind_proxy(|_| {}).await;
    let (mut six, mut friend) = (tab(&server).await, tab(&server).await);
    for number in 0..6 {
        six.announce(&Announce::new(hash(1), peer(number))).await;
    }
    let announce = Announce::new(hash(1), peer(99)).offers(1);
    friend.announce(&announce).await;
    friend.fence().await;
    assert_eq!(six.offers().await, [offer_id(0)]);
    let description = sdp("answer", 0);
    for number in 0..6 {
        six.send(answer(
            hash(1),
            peer(number),
            peer(99),
            offer_id(0),
            &description,
        ))
        .await;
    }
    six.fence().await;
    assert!(matches!(friend.next().await, Received::Answer { .. }));
    friend.fence().await;

    // The first client's offers are answered even if all the others announce in the meantime.
    six.announce(&Announce::new(hash(1), peer(0)).offers(10))
        .await;
    six.offers().await;
    for number in 1..6 {
        six.announce(&Announce::new(hash(1), peer(number))).await;
    }
    let [id] = friend.offers().await[..] else {
        panic!("the friend gets one of the offers");
    };
    friend
        .send(answer(hash(1), peer(99), peer(0), id, &description))
        .await;
    assert!(matches!(six.next().await, Received::Answer { .. }));
}

#[tokio::test]
async fn a_socket_with_many_ids_gets_the_offers_of_four() {
    for honest in [0, 2, 12] {
        let server = behind_proxy(|_| {}).await;
        let (mut greedy, mut others) = (tab(&server).await, Vec::new());
        for number in 0..100 {
            let announce = Announce::new(hash(1), peer(number)).with("left", number % 2);
            greedy.announce(&announce).await;
        }
        for number in 0..honest {
            let mut client = tab(&server).await;
            client
                .announce(&Announce::new(hash(1), peer(100 + number)))
                .await;
            others.push(client);
        }
        let mut sender = tab(&server).await;
        // As its receiving ids stop, the others take their places.
        for stopped in (90..100).rev() {
            let announce = Announce::new(hash(1), peer(999)).offers(20);
            sender.announce(&announce).await;
            sender.fence().await;
            assert_eq!(greedy.offers().await.len(), 4);
            for client in &mut others {
                assert_eq!(client.offers().await.len(), 1);
            }
            let stop = Announce::new(hash(1), peer(stopped)).event("stopped");
            greedy.announce(&stop).await;
        }
    }
}

/// libtorrent announces up to 1,600 torrents, unless it is told otherwise.
#[tokio::test]
async fn a_seeder_of_1600_torrents_is_served() {
    let server = behind_proxy(|_| {}).await;
    let mut seeder = tab(&server).await;
    for number in 0..1_600 {
        let announce = Announce::new(hash(number), peer(number)).seeding();
        assert_eq!(seeder.announce(&announce).await, (1, 0));
    }
    seeder.close().await;
    server.metric_becomes("swarms", 0.0).await;
}

#[tokio::test]
async fn the_keys_of_bittorrent_tracker_count_each_peer_id_once() {
    let server = behind_proxy(|_| {}).await;
    let (mut one, mut two) = (
        tab(&server).await,
        from(&server, "2001:db8::1").await.unwrap(),
    );
    for swarm in 0..3 {
        one.announce(&Announce::new(hash(swarm), peer(1)).seeding())
            .await;
        one.announce(&Announce::new(hash(swarm), peer(2)).with("left", swarm))
            .await;
        two.announce(&Announce::new(hash(swarm), peer(3))).await;
    }
    let stats: serde_json::Value = server.get("/stats.json").await.body.parse().unwrap();
    for (key, count) in [
        ("peers", 9),
        ("peersAll", 3),
        ("peersSeederOnly", 1),
        ("peersLeecherOnly", 1),
        ("peersSeederAndLeecher", 1),
        ("peersIPv4", 2),
        ("peersIPv6", 1),
    ] {
        assert_eq!(stats[key], count, "{key}");
    }
}
