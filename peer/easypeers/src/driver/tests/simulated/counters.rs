//! Increments of a shared state and the room's time, among whole peers.

use tokio::time::sleep;

use super::updates::{Player, room};
use super::{ms, seconds, until};
use crate::AppError;
use crate::simulation::Tracker;

fn press(player: &Player) {
    player.game.increment("likes", 1).unwrap();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn twenty_five_members_that_press_five_times_a_second_see_the_total_within_a_second() {
    let tracker = Tracker::start();
    let players = room(&tracker, 25, true).await;
    for round in 1..=25_u32 {
        for player in &players {
            press(player);
            sleep(ms(8)).await;
        }
        let a_second_ago = 25 * round.saturating_sub(5);
        assert!(players.iter().all(|player| player.likes() >= a_second_ago));
    }
    let have_all = || players.iter().all(|player| player.likes() == 625);
    let took = until("all likes", have_all).await;
    println!("all have the total {took:?} after the last press");
    assert!(took < seconds(1));
    let times = players.iter().map(|player| player.member.peer.now());
    let spread = times.clone().max().unwrap() - times.min().unwrap();
    assert!(spread <= 25, "the room's times differ by {spread} ms");
    for player in players {
        player.member.peer.close().await;
    }
    assert_eq!(room(&tracker, 1, true).await[0].likes(), 625);
}

#[tokio::test(start_paused = true)]
async fn increments_on_both_sides_of_an_outage_count_although_their_author_has_left() {
    for keeps in [true, false] {
        let tracker = Tracker::start();
        let players = room(&tracker, 3, keeps).await;
        let [anna, ben, cleo] = &players[..] else {
            unreachable!()
        };
        anna.game.set("likes", &100).unwrap();
        until("the start", || ben.likes() + cleo.likes() == 200).await;
        anna.member.host.set_down(true);
        for _ in 0..4 {
            players.iter().for_each(press);
            sleep(seconds(10)).await;
        }
        ben.member.peer.close().await;
        anna.member.host.set_down(false);
        until("all likes", || anna.likes() == 112 && cleo.likes() == 112).await;
        sleep(seconds(40)).await;
        assert_eq!((anna.likes(), cleo.likes()), (112, 112));
    }
}

#[tokio::test(start_paused = true)]
async fn scripts_that_increment_and_close_without_waiting_all_count() {
    for keeps in [true, false] {
        let tracker = Tracker::start();
        let holder = room(&tracker, (!keeps).into(), false).await;
        for _ in 0..5 {
            let script = Player::join(&tracker, keeps).await;
            press(&script);
            script.member.peer.close().await;
            assert!(matches!(
                script.game.increment("likes", 1),
                Err(AppError::Send(_))
            ));
        }
        assert_eq!(room(&tracker, 1, keeps).await[0].likes(), 5);
        drop(holder);
    }
}

#[tokio::test(start_paused = true)]
async fn increments_and_updates_of_one_key_all_count() {
    let tracker = Tracker::start();
    let players = room(&tracker, 3, false).await;
    for _ in 0..5 {
        players.iter().for_each(press);
        players.iter().for_each(Player::like);
        sleep(ms(20)).await;
    }
    sleep(seconds(5)).await;
    assert!(players.iter().all(|player| player.likes() == 30));
    players[0].append(1);
    let refused = players[0].game.increment("list", 1);
    assert!(
        matches!(refused, Err(AppError::BadValue { .. })),
        "{refused:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_newcomers_writes_before_loaded_apply_to_the_sum() {
    type Write = fn(&Player);
    let double: Write = |player| {
        let doubled = player
            .game
            .update("likes", |likes: Option<u32>| likes.unwrap_or(0) * 2);
        doubled.unwrap();
    };
    let default: Write = |player| {
        assert_eq!(player.game.get::<u32>("likes").unwrap(), None);
        player.game.set("likes", &5).unwrap();
    };
    let reset: Write = |player| player.game.set("likes", &100).unwrap();
    for (keeps, is_loaded) in [(false, false), (false, true), (true, false), (true, true)] {
        for (write, total) in [(double, 20), (default, 10), (reset, 100)] {
            let tracker = Tracker::start();
            let anna = Player::join(&tracker, keeps).await;
            sleep(seconds(u64::from(is_loaded) * 5)).await;
            anna.game.increment("likes", 10).unwrap();
            sleep(seconds(5)).await;
            let ben = Player::join(&tracker, keeps).await;
            write(&ben);
            sleep(seconds(10)).await;
            assert_eq!(
                (anna.likes(), ben.likes()),
                (total, total),
                "{keeps} {is_loaded}"
            );
        }
    }
}
