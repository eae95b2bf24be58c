//! A team whose members log in.

use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;

use super::*;
use crate::{Request, User};

#[tokio::test(start_paused = true)]
async fn every_member_message_and_request_has_its_user() {
    let tracker = RealTracker::start(Backend::configure);
    let room = Room::new(&tracker, "team", Udp::Works).with_accounts(true);
    let people = room.fill(2, Duration::ZERO).await;
    let (anna, ben) = (&people[0].peer, &people[1].peer);
    let user = ben.me().user;
    assert_eq!(
        user.as_ref().map(User::id),
        Some(&*ben.address().to_string())
    );
    assert_eq!(anna.members()[0].user, user);

    let (mut events, (_, mut values)) = (anna.events(), anna.channel::<u8>("chat").unwrap());
    ben.channel_sender("chat").unwrap().send(&1).await.unwrap();
    assert_eq!(values.next().await.unwrap().unwrap().user, user);
    ben.send("to all").await.unwrap();
    ben.send_to(anna.address(), "to one").await.unwrap();
    let mut senders = Vec::new();
    while senders.len() < 2 {
        if let Event::Message(message) = events.next().await.unwrap() {
            senders.push(message.user);
        }
    }
    assert_eq!(senders, [user.clone(), user.clone()]);

    let who = |(), request: Request| async move {
        Ok::<_, Infallible>(request.user().unwrap().json().to_owned())
    };
    anna.handle("who", who).unwrap();
    let answer: String = ben.request_host("who", &()).await.unwrap();
    assert_eq!(answer, user.unwrap().json());
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_the_tracker_costs_each_member_one_pass_and_no_link() {
    for udp in [Udp::Works, Udp::Blocked] {
        let tracker = RealTracker::start(Backend::configure);
        let room = Room::new(&tracker, "team", udp).with_accounts(true);
        let people = room.fill(3, Duration::ZERO).await;
        let mut events = people[0].peer.events();
        sleep(seconds(10)).await;
        tracker.restart().await;
        sleep(seconds(30)).await;
        assert_eq!(room.backend.as_ref().unwrap().calls.load(Relaxed), 6);
        assert!(
            people
                .iter()
                .all(|person| person.peer.status().code == "connected")
        );
        room.assert_whole(&people);
        while let Ok(Some(event)) = tokio::time::timeout(ms(1), events.next()).await {
            assert!(!matches!(event, Event::State(status) if status.code == "tracker_refused"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_room_pauses_when_the_backend_is_down_for_longer_than_a_pass_lasts() {
    let tracker = RealTracker::start(Backend::configure);
    let room = Room::new(&tracker, "team", Udp::Works).with_accounts(true);
    let people = room.fill(3, seconds(3)).await;
    let boards: Vec<_> = people
        .iter()
        .map(|person| person.peer.state("board").unwrap())
        .collect();
    let backend = room.backend.as_ref().unwrap();
    backend.is_down.store(true, Relaxed);
    sleep(seconds(100)).await;
    room.assert_undisturbed(&people);
    sleep(seconds(500)).await;
    for (person, board) in people.iter().zip(&boards) {
        let status = person.peer.status();
        assert_eq!((status.code, person.peer.is_host()), ("pass_failed", false));
        assert!(status.reason.contains("the backend is down"), "{status:?}");
        board
            .set(&person.peer.address().to_string(), &true)
            .unwrap();
    }
    backend.is_down.store(false, Relaxed);
    let has_all = || {
        boards
            .iter()
            .all(|board| board.is_current() && board.to_json().as_object().unwrap().len() == 3)
    };
    assert!(until("the writes", has_all).await < seconds(15));
}

#[tokio::test(start_paused = true)]
async fn a_peer_with_a_pass_refuses_to_move_to_another_room() {
    let tracker = RealTracker::start(Backend::configure);
    let room = Room::new(&tracker, "team", Udp::Works).with_accounts(true);
    let people = room.fill(2, Duration::ZERO).await;
    let elsewhere = crate::InfoHash::of_topic("another team");
    let error = people[0].peer.set_identifier(elsewhere).await.unwrap_err();
    assert_eq!(error.code(), "invalid_argument");
    sleep(seconds(10)).await;
    room.assert_whole(&people);
}

#[tokio::test(start_paused = true)]
async fn a_login_fails_with_the_reason() {
    let fails = |_, _| async { Err::<String, _>("status 403") };
    let builder = Easypeers::topic("team").tracker("ws://127.0.0.1:9");
    let builder = builder.options(|options| options.bind = vec![Ipv4Addr::LOCALHOST.into()]);
    let error = builder.clone().login(fails).await.unwrap_err();
    assert_eq!(
        (error.code(), &*error.to_string()),
        ("pass_failed", "the pass function failed: status 403")
    );
    let hangs = |_, _| std::future::pending::<Result<String, String>>();
    assert_eq!(
        builder.clone().login(hangs).await.unwrap_err().code(),
        "pass_failed"
    );
    let error = builder.password("secret").login(fails).await.unwrap_err();
    assert_eq!(error.code(), "invalid_argument");
}

#[tokio::test(start_paused = true)]
async fn a_tracker_with_another_key_is_answered_with_ever_fewer_passes() {
    let tracker = RealTracker::start(|settings| {
        settings.token_secret = "0123456789abcdef".repeat(2).parse().ok()
    });
    let room = Room::new(&tracker, "team", Udp::Works).with_accounts(true);
    let person = room.join().await;
    let _kept = person.peer.state("board").unwrap().keep().unwrap();
    let calls = || room.backend.as_ref().unwrap().calls.load(Relaxed);
    sleep(seconds(40)).await;
    assert!((4..=7).contains(&calls()), "{}", calls());
    sleep(seconds(300)).await;
    assert!((10..=17).contains(&calls()), "{}", calls());
    assert_eq!(person.peer.status().code, "tracker_refused");
}
