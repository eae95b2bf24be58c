//! Rooms whose host hands out numbers from a kept state, while members and the tracker fail.

use std::convert::Infallible;
use std::future::ready;

use tokio::time::sleep;

use super::{Member, seconds, until};
use crate::simulation::{Line, Tracker, Udp};
use crate::{AppError, Event, Kept, Options, SharedState};

/// A member that raises the number whenever it is asked as the host.
struct Player {
    member: Member,
    game: SharedState,
    _kept: Option<Kept>,
}

impl Player {
    async fn join(tracker: &Tracker, udp: Udp, keeps: bool) -> Self {
        let member = Member::join(tracker, udp).await;
        let game = member.peer.state("game").unwrap();
        let state = game.clone();
        let next = move |(): (), _| {
            let number = state.update("number", |number: Option<u64>| number.unwrap_or(0) + 1);
            ready(Ok::<_, Infallible>(number.ok()))
        };
        member.peer.handle("next", next).unwrap();
        Self {
            member,
            _kept: keeps.then(|| game.keep().unwrap()),
            game,
        }
    }

    fn number(&self) -> u64 {
        self.game.get("number").unwrap().unwrap_or(0)
    }

    fn ask(&self) -> impl Future<Output = Result<u64, AppError>> + use<> {
        let peer = self.member.peer.clone();
        async move { Ok(peer.request_host("next", &()).await?) }
    }

    fn roles(&self) -> Vec<bool> {
        self.member.found(|_, event| match event {
            Event::Role { is_host } => Some(*is_host),
            _ => None,
        })
    }

    /// The process ends without a goodbye.
    fn kill(self) {
        self.member.host.set_down(true);
        self.member.host.cut_websockets();
        tokio::spawn(async move { self.member.peer.leave().await });
    }
}

/// A tracker whose store has the number 100, and whose room is empty.
async fn tracker_with_100() -> Tracker {
    let tracker = Tracker::start();
    let player = Player::join(&tracker, Udp::Works, true).await;
    player.game.loaded().await.unwrap();
    player.game.set("number", &100).unwrap();
    player.member.peer.close().await;
    tracker
}

/// Players that came in one after the other.
async fn room<const N: usize>(tracker: &Tracker, udp: Udp, keeps: bool) -> [Player; N] {
    let mut players = Vec::new();
    for _ in 0..N {
        let player = Player::join(tracker, udp, keeps).await;
        player.game.loaded().await.unwrap();
        players.push(player);
    }
    sleep(seconds(5)).await;
    players.try_into().ok().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_starts_during_an_outage_goes_on_from_the_stored_number() {
    for outage in [1, 10, 40] {
        let tracker = tracker_with_100().await;
        tracker.set_down(true);
        let player = Player::join(&tracker, Udp::Works, true).await;
        sleep(seconds(outage)).await;
        tracker.set_down(false);
        player.member.peer.joined().await.unwrap();
        assert_eq!(player.number(), 100);
        assert_eq!(player.ask().await, Ok(101));
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_whose_store_is_down_refuses_to_start_from_nothing() {
    let tracker = tracker_with_100().await;
    tracker.set_store_down(true);
    let player = Player::join(&tracker, Udp::Works, true).await;
    assert_eq!(player.ask().await, Err(AppError::NoHost));
    tracker.set_store_down(false);
    assert_eq!(player.ask().await, Ok(101));
}

#[tokio::test(start_paused = true)]
async fn a_host_that_reloads_near_the_end_of_an_outage_finds_its_room() {
    for (outage, is_killed) in (30..40).zip([false, true].into_iter().cycle()) {
        let tracker = Tracker::start();
        let [host, guest] = room(&tracker, Udp::Works, false).await;
        host.game.set("number", &100).unwrap();
        tracker.set_down(true);
        sleep(seconds(outage)).await;
        match is_killed {
            true => host.kill(),
            false => host.member.peer.close().await,
        }
        tracker.set_down(false);
        let reloaded = Player::join(&tracker, Udp::Works, false).await;
        reloaded.game.loaded().await.unwrap();
        assert_eq!((reloaded.number(), guest.number()), (100, 100));
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_that_is_cut_off_reports_that_it_has_lost_the_role() {
    let tracker = Tracker::start();
    let [host, guest] = room(&tracker, Udp::Works, false).await;
    assert_eq!((host.roles(), guest.roles()), (vec![true], vec![]));
    host.member.host.set_down(true);
    until("a new host", || guest.member.peer.is_host()).await;
    assert_eq!(
        (host.roles(), guest.roles()),
        (vec![true, false], vec![true])
    );
    assert_eq!(host.member.peer.host(), None);

    let waiting = tokio::spawn(host.ask());
    host.member.host.set_down(false);
    assert_eq!(waiting.await.unwrap(), Ok(1));
    guest.member.peer.close().await;
    until("the old host", || host.member.peer.is_host()).await;
    sleep(seconds(1)).await;
    assert_eq!(
        (host.roles(), guest.roles()),
        (vec![true, false, true], vec![true, false])
    );
}

#[tokio::test(start_paused = true)]
async fn a_value_that_is_sent_while_the_tracker_returns_arrives_or_fails() {
    for _ in 0..5 {
        let tracker = Tracker::start();
        let players: [Player; 3] = room(&tracker, Udp::Blocked, false).await;
        let channels = players
            .each_ref()
            .map(|player| player.member.peer.channel::<usize>("chat"));
        let (senders, mut receivers): (Vec<_>, Vec<_>) = channels.into_iter().flatten().unzip();
        tracker.set_down(true);
        sleep(seconds(15)).await;
        let sends = senders.iter().enumerate();
        let sends = sends.map(|(at, channel)| async move { channel.send(&at).await.is_ok() });
        tracker.set_down(false);
        let are_sent = futures_util::future::join_all(sends).await;
        sleep(seconds(30)).await;
        let mut arrived = [false; 3];
        for receiver in &mut receivers {
            while let Some(received) = receiver.try_recv() {
                arrived[received.unwrap().value] = true;
            }
        }
        assert_eq!(are_sent, arrived);
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_that_the_store_refuses_is_not_current() {
    let tracker = tracker_with_100().await;
    let mistyped = |options: &mut Options| options.password = Some("mistyped".into());
    let member = Member::with(&tracker, Line::default(), Udp::Works, mistyped).await;
    let game = member.peer.state("game").unwrap();
    assert_eq!(
        game.keep().unwrap().loaded().await.unwrap_err().code(),
        "wrong_secret"
    );
    let chat = member.peer.state("chat").unwrap();
    chat.until_current(true).await.unwrap();
    assert!(!game.is_current());
}

#[tokio::test(start_paused = true)]
async fn only_the_first_write_after_a_get_is_a_default() {
    let first_writes: [fn(&SharedState); 3] = [
        |game| game.set("number", &1).unwrap(),
        |game| game.delete("number").unwrap(),
        |game| assert_eq!(game.update("number", |old| old.unwrap_or(1)), Ok(1)),
    ];
    for first_write in first_writes {
        let tracker = tracker_with_100().await;
        sleep(seconds(1)).await;
        let player = Player::join(&tracker, Udp::Works, true).await;
        assert_eq!(player.game.get::<u64>("number"), Ok(None));
        first_write(&player.game);
        player.game.set("number", &2).unwrap();
        player.game.loaded().await.unwrap();
        sleep(seconds(5)).await;
        assert_eq!(player.number(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_default_from_before_the_load_replaces_nothing() {
    for keeps in [false, true] {
        let tracker = tracker_with_100().await;
        // Either the store or a member has the number.
        let holder = match keeps {
            true => None,
            false => Some(room::<1>(&tracker, Udp::Works, true).await),
        };
        let player = Player::join(&tracker, Udp::Works, keeps).await;
        for key in ["number", "new"] {
            assert_eq!(player.game.get::<u64>(key), Ok(None));
            player.game.set(key, &2).unwrap();
        }
        player.game.loaded().await.unwrap();
        sleep(seconds(5)).await;
        for player in holder.iter().flatten().chain([&player]) {
            assert_eq!(
                player.game.to_json(),
                serde_json::json!({"number": 100, "new": 2})
            );
        }
        player.game.set("number", &0).unwrap();
        sleep(seconds(5)).await;
        assert_eq!(player.number(), 0);
    }
}
