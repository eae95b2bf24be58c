//! A newcomer gets nothing from before its start, and does not pay for the room's past.

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::{ms, seconds};
use super::room::{Person, Room, on_both_transports};
use super::{NOTHING, RETURN_TIME, photo};
use crate::Options;

#[test]
fn a_newcomer_gets_nothing_from_before_its_start_through_a_member_that_has_stalled() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        let script = room.join(2).await;
        ben.process.set_stopped(true);
        script.say("game over").await;
        script.process.spawn({
            let peer = script.peer.clone();
            async move { peer.close().await }
        });
        sleep(seconds(2)).await;
        let chloe = room.start(3, 0, |_| {}).await;
        sleep(seconds(1)).await;
        ben.process.set_stopped(false);
        sleep(seconds(30)).await;
        anna.assert_chat(&["game over"]);
        ben.assert_chat(&["game over"]);
        chloe.assert_chat(NOTHING);
    });
}

#[test]
fn nobody_downloads_photos_from_before_its_start() {
    on_both_transports(None, async |room| {
        let [anna] = room.fill().await;
        for _ in 0..4 {
            anna.send("photos", &photo(3)).await;
        }
        sleep(seconds(2)).await;
        let (ben, chloe) = (room.join(1).await, room.join(2).await);
        sleep(seconds(3)).await;
        ben.go_away();
        sleep(seconds(25)).await;
        ben.come_back();
        sleep(seconds(30)).await;
        for person in [ben, chloe] {
            let bytes = person.peer.stats().bytes_received;
            assert!(bytes < 200_000, "{bytes} bytes");
            assert!(person.read("photos").is_empty() && !person.has_lagged());
        }
    });
}

#[test]
fn photos_that_were_sent_in_an_empty_room_do_not_delay_the_next_one() {
    on_both_transports(None, async |room| {
        let [anna] = room.fill().await;
        for _ in 0..8 {
            anna.send("photos", &photo(2)).await;
        }
        sleep(seconds(1)).await;
        let ben = room.join(1).await;
        let began = Instant::now();
        anna.send("photos", &photo(2)).await;
        assert!(began.elapsed() <= ms(300), "{:?}", began.elapsed());
        sleep(seconds(10)).await;
        assert_eq!((ben.read("photos").len(), ben.has_lagged()), (1, false));
    });
}

/// Lets this many visitors come one after another, say their numbers and leave.
async fn visit(room: &Room, count: u8) -> Vec<String> {
    let mut lines = Vec::new();
    for number in 100..100 + count {
        let visitor = room.join(number).await;
        visitor.say(&number.to_string()).await;
        visitor.close().await;
        lines.push(number.to_string());
    }
    lines
}

#[test]
#[ignore = "slow"]
fn a_newcomer_fetches_nothing_of_most_earlier_visitors_unless_it_wants_history() {
    on_both_transports(None, async |room| {
        let _members: [Person; 2] = room.fill().await;
        let mut costs = Vec::new();
        let mut lines = Vec::new();
        for (number, count) in [(10, 10), (11, 40)] {
            lines.extend(visit(room, count).await);
            let newcomer = room.join(number).await;
            sleep(seconds(15)).await;
            costs.push(newcomer.peer.stats().bytes_received);
            newcomer.close().await;
        }
        assert!(costs[1] < costs[0] * 3 / 2, "{costs:?}");
        let curious = room
            .start(12, 0, |options| options.history = seconds(300))
            .await;
        sleep(seconds(8)).await;
        curious.assert_chat(&lines);
    });
}

#[test]
#[ignore = "slow"]
fn the_lines_of_many_visitors_reach_an_absent_member_although_their_last_witness_is_killed() {
    for (clock_ahead_ms, is_killed) in [(0, true), (120_000, false)] {
        on_both_transports(None, async |room| {
            let [anna] = room.fill().await;
            let ben = room.start(1, clock_ahead_ms, |_| {}).await;
            sleep(seconds(10)).await;
            ben.go_away();
            let lines = visit(room, 12).await;
            let _chloe = room.join(2).await;
            sleep(seconds(16)).await;
            if is_killed {
                anna.go_away();
                sleep(seconds(15)).await;
            }
            ben.come_back();
            sleep(seconds(15)).await;
            ben.assert_chat(&lines);
        });
    }
}

#[test]
#[ignore = "slow"]
fn short_visitors_with_history_close_promptly() {
    on_both_transports(None, async |room| {
        let members: [Person; 3] = room.fill().await;
        let come_and_go = async |first: u8| {
            let mut times = Vec::new();
            for number in first..first + 15 {
                let with_history = |options: &mut Options| options.history = seconds(300);
                let visitor = room.start(number, 0, with_history).await;
                visitor.process.run(visitor.peer.ready()).await.unwrap();
                let bytes = if number % 5 == 0 { 30_000 } else { 50 };
                visitor.say(&"x".repeat(bytes)).await;
                let began = Instant::now();
                visitor.close().await;
                times.push(began.elapsed());
            }
            times
        };
        let times = join_all([10, 50, 90].map(come_and_go)).await.concat();
        assert!(times.iter().all(|time| *time < seconds(3)), "{times:?}");
        sleep(RETURN_TIME).await;
        for member in members {
            assert_eq!(
                (member.read("chat").len(), member.has_lagged()),
                (45, false)
            );
        }
    });
}
