//! Updates of a shared state count exactly once, among whole peers.

use std::convert::Infallible;
use std::future::ready;

use easypeers_core::random::Random;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::{Member, ms, seconds, until};
use crate::simulation::{Tracker, Udp};
use crate::{AppError, Kept, SharedState};

pub(super) struct Player {
    pub(super) member: Member,
    pub(super) game: SharedState,
    kept: Option<Kept>,
}

impl Player {
    pub(super) async fn join(tracker: &Tracker, keeps: bool) -> Self {
        let member = Member::join(tracker, Udp::Works).await;
        let game = member.peer.state("game").unwrap();
        let kept = keeps.then(|| game.keep().unwrap());
        Self { member, game, kept }
    }

    pub(super) fn append(&self, item: u32) {
        let append = move |list: Option<Vec<u32>>| [list.unwrap_or_default(), vec![item]].concat();
        self.game.update("list", append).unwrap();
    }

    fn list(&self) -> Vec<u32> {
        self.game.get("list").unwrap().unwrap_or_default()
    }

    pub(super) fn like(&self) {
        self.game
            .update("likes", |likes: Option<u32>| likes.unwrap_or(0) + 1)
            .unwrap();
    }

    pub(super) fn likes(&self) -> u32 {
        self.game.get("likes").unwrap().unwrap_or(0)
    }
}

pub(super) async fn room(tracker: &Tracker, count: usize, keeps: bool) -> Vec<Player> {
    let mut players = Vec::new();
    for _ in 0..count {
        let player = Player::join(tracker, keeps).await;
        player.game.loaded().await.unwrap();
        players.push(player);
    }
    sleep(seconds(5)).await;
    players
}

#[tokio::test(start_paused = true)]
async fn eight_members_that_like_ten_times_at_once_get_eighty_likes() {
    let tracker = Tracker::start();
    let players = room(&tracker, 8, false).await;
    for _ in 0..10 {
        players.iter().for_each(Player::like);
        sleep(ms(200)).await;
    }
    let have_all = || players.iter().all(|player| player.likes() == 80);
    assert!(until("all likes", have_all).await < seconds(2));
    sleep(seconds(30)).await;
    assert!(have_all());
}

#[tokio::test(start_paused = true)]
async fn offline_updates_follow_the_saved_one_of_a_member_that_has_left() {
    let tracker = Tracker::start();
    let [anna, ben] = &room(&tracker, 2, true).await[..] else {
        unreachable!()
    };
    anna.member.host.set_down(true);
    anna.game.until_current(false).await.unwrap();
    anna.append(1);
    anna.append(2);
    ben.append(3);
    ben.kept.as_ref().unwrap().saved().await.unwrap();
    ben.member.peer.close().await;
    anna.member.host.set_down(false);
    anna.kept.as_ref().unwrap().saved().await.unwrap();
    anna.member.peer.leave().await;
    assert_eq!(room(&tracker, 1, true).await[0].list(), [3, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn scripts_that_update_and_close_without_waiting_all_count() {
    for keeps in [true, false] {
        let tracker = Tracker::start();
        let holder = room(&tracker, (!keeps).into(), false).await;
        for item in 0..5 {
            let script = Player::join(&tracker, keeps).await;
            script.append(item);
            script.member.peer.close().await;
            assert!(script.kept.is_none_or(|kept| kept.is_saved()));
        }
        assert_eq!(room(&tracker, 1, keeps).await[0].list(), [0, 1, 2, 3, 4]);
        drop(holder);
    }
}

#[tokio::test(start_paused = true)]
async fn the_host_declares_one_winner_whom_no_stale_member_replaces() {
    let tracker = Tracker::start();
    let players = room(&tracker, 4, false).await;
    for player in &players {
        let game = player.game.clone();
        let buzz = move |number: usize, _| {
            let winner = game.update("winner", move |winner: Option<usize>| {
                winner.unwrap_or(number)
            });
            ready(Ok::<_, Infallible>(winner == Ok(number)))
        };
        player.member.peer.handle("buzz", buzz).unwrap();
    }
    let buzzes = players
        .iter()
        .enumerate()
        .map(|(number, player)| async move {
            player
                .member
                .peer
                .request_host::<_, bool>("buzz", &number)
                .await
                .unwrap()
        });
    let results = futures_util::future::join_all(buzzes).await;
    assert_eq!(results.iter().filter(|has_won| **has_won).count(), 1);

    let newcomer = Player::join(&tracker, false).await;
    for number in [98, 99] {
        let claim =
            move |winner: Option<usize>| winner.filter(|winner| *winner < 98).unwrap_or(number);
        newcomer.game.update("winner", claim).unwrap();
    }
    sleep(seconds(10)).await;
    for player in players.iter().chain([&newcomer]) {
        assert_eq!(
            player.game.get("winner"),
            Ok(results.iter().position(|has_won| *has_won))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn every_update_counts_once_through_outages_and_splits() {
    let first = crate::simulation::chance::test_seed();
    for seed in (0..4).map(|case| first * 1000 + case) {
        let (mut rng, tracker) = (Random::seed_from_u64(seed), Tracker::start());
        let players = room(&tracker, 4, seed % 2 == 0).await;
        let mut count = 0;
        for _ in 0..60 {
            let host = &players[rng.random_range(0..4)].member.host;
            match rng.random_range(0..8) {
                0 => host.set_down(rng.random()),
                1 | 2 => host.set_partition(rng.random_range(0..2), false),
                _ => {}
            }
            for player in players.iter().filter(|_| rng.random()) {
                player.append(count);
                count += 1;
            }
            sleep(ms([5, 40, 500, 8000][rng.random_range(0..4)])).await;
        }
        for player in &players {
            player.member.host.set_down(false);
            player.member.host.set_partition(0, false);
        }
        let agree = || {
            players
                .iter()
                .all(|player| player.list() == players[0].list())
        };
        until(&format!("one list with seed {seed}"), agree).await;
        sleep(seconds(20)).await;
        let mut list = players[0].list();
        list.sort_unstable();
        assert!(
            agree() && list == Vec::from_iter(0..count),
            "seed {seed}: {list:?}"
        );
        for player in players {
            player.member.peer.leave().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_cannot_write_and_one_that_fails_later_is_skipped() {
    let tracker = Tracker::start();
    let host = room(&tracker, 1, false).await.remove(0);
    host.game.set("likes", &5).unwrap();
    let player = Player::join(&tracker, false).await;
    let game = player.game.clone();
    let is_refused = move |_| matches!(game.set("other", &1), Err(AppError::BadValue { .. }));
    assert_eq!(player.game.update("nested", is_refused), Ok(true));

    let picky = |likes: Option<u32>| likes.map_or(100, |_| panic!("on purpose"));
    player.game.update("likes", picky).unwrap();
    player.like();
    assert_eq!(player.likes(), 101);
    until("the like", || (host.likes(), player.likes()) == (6, 6)).await;
}
