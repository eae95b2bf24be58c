//! A member that has been away gets each broadcast that it has missed, or else `lagged`. It gets
//! nothing that was not meant for it.

mod backlog;
mod closing;
mod current;
mod heirs;
mod mixed;
mod newcomers;
mod photos;
mod room;
mod slow_lines;
mod users;

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join;
use tokio::time::{Instant, sleep, sleep_until};

use self::room::{Person, on_both_transports};
use super::{ms, seconds, until};
use crate::ChannelOptions;

/// The time in which a member that returns must have its messages, or `lagged`.
const RETURN_TIME: Duration = seconds(6);

/// A lifetime of passes that outlasts every test.
const LONG_PASSES: Option<Duration> = Some(seconds(3000));

const NOTHING: &[&str] = &[];

async fn bring_back(person: &Person) {
    person.come_back();
    sleep(RETURN_TIME).await;
}

fn photo(megabytes: usize) -> String {
    "x".repeat(megabytes * 1_000_000)
}

#[test]
#[ignore = "slow"]
fn quiet_channels_of_a_busy_author_arrive_within_seconds() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        let channels = Vec::from_iter((0..20).map(|number| format!("channel {number}")));
        let absence = async {
            sleep(seconds(2)).await;
            ben.go_away();
            for channel in &channels {
                join(anna.send(channel, "line"), sleep(ms(2500))).await;
            }
            bring_back(&ben).await;
            for channel in &channels {
                assert_eq!(ben.read(channel), ["line"], "{channel}");
            }
        };
        let (numbers, ()) = join(anna.count("chat", 3600, ms(17)), absence).await;
        sleep(seconds(1)).await;
        ben.assert_chat(&numbers);
    });
}

#[test]
#[ignore = "slow"]
fn a_minute_of_fifty_values_a_second_arrives_within_three_seconds_of_the_first_link() {
    on_both_transports(None, async |room| {
        let [anna, ben, _chloe] = room.fill().await;
        ben.go_away();
        let numbers = anna.count("chat", 3000, ms(20)).await;
        ben.come_back();
        sleep_until(ben.first_link().await + seconds(3)).await;
        ben.assert_chat(&numbers);
    });
}

#[test]
#[ignore = "slow"]
fn more_missed_values_than_may_be_unread_all_reach_a_prompt_reader() {
    on_both_transports(None, async |room| {
        let [anna, ben, _chloe] = room.fill().await;
        ben.go_away();
        let numbers = anna.count("chat", 6000, ms(20)).await;
        bring_back(&ben).await;
        assert_eq!(ben.read("chat").len(), numbers.len());
        ben.assert_chat(&numbers);
    });
}

#[test]
#[ignore = "slow"]
fn positions_do_not_push_a_line_out() {
    on_both_transports(None, async |room| {
        let [anna, ben, _chloe] = room.fill().await;
        ben.go_away();
        anna.say("hello").await;
        for number in 0..6000 {
            let (position, latest) = (format!("{number:600}"), ChannelOptions::latest("anna"));
            anna.try_send("cursor", &position, latest).await.unwrap();
            sleep(ms(16)).await;
        }
        bring_back(&ben).await;
        ben.assert_chat(&["hello"]);
        assert_eq!(ben.read("cursor").last().unwrap().trim(), "5999");
        let newcomer = room.start(3, 0, |options| options.history = seconds(200));
        let newcomer = newcomer.await;
        sleep(RETURN_TIME).await;
        newcomer.assert_chat(&["hello"]);
    });
}

#[test]
fn a_tab_that_returns_by_back_gets_what_was_sent_meanwhile_and_nothing_twice() {
    for passes in [None, LONG_PASSES] {
        on_both_transports(passes, async |room| {
            let [anna, ben, _chloe] = room.fill().await;
            anna.say("before").await;
            sleep(seconds(1)).await;
            ben.process.run(ben.peer.leave()).await;
            anna.say("meanwhile").await;
            sleep(seconds(4)).await;
            let restored = room.restore(1, &ben).await;
            sleep(RETURN_TIME).await;
            ben.assert_chat(&["before"]);
            restored.assert_chat(&["meanwhile"]);
        });
    }
}

#[test]
fn sends_succeed_while_the_only_other_member_sleeps_with_an_open_socket() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        ben.sleep();
        let numbers = anna.count("chat", 80, ms(500)).await;
        bring_back(&ben).await;
        ben.assert_chat(&numbers);
    });
}

#[test]
fn flush_fails_for_a_line_that_only_its_author_has() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        ben.go_away();
        sleep(seconds(20)).await;
        anna.say("first").await;
        anna.process.run(anna.peer.flush()).await.unwrap_err();
        anna.say("second").await;
        ben.come_back();
        anna.process.run(anna.peer.flush()).await.unwrap();
        anna.process.kill();
        sleep(seconds(1)).await;
        ben.assert_chat(&["first", "second"]);
    });
}

#[test]
fn a_line_that_was_sent_while_its_author_was_blocked_stays_muted() {
    for unblocks_after in [ms(0), seconds(10)] {
        on_both_transports(None, async |room| {
            let [_chloe, anna, ben] = room.fill().await;
            ben.peer.block(anna.peer.address());
            sleep(seconds(5)).await;
            ben.go_away();
            sleep(seconds(10)).await;
            anna.say("muted").await;
            sleep(seconds(60)).await;
            ben.come_back();
            sleep(unblocks_after).await;
            ben.peer.unblock(anna.peer.address());
            sleep(seconds(20)).await;
            anna.say("heard").await;
            sleep(seconds(2)).await;
            ben.assert_chat(&["heard"]);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_member_can_close_at_any_time_after_it_has_blocked_the_only_other_one() {
    for wait_s in (0..24).step_by(2) {
        on_both_transports(None, async |room| {
            let [ben, anna] = room.fill().await;
            ben.say("line").await;
            sleep(ms(300)).await;
            anna.peer.block(ben.peer.address());
            sleep(seconds(wait_s)).await;
            let began = Instant::now();
            anna.close().await;
            assert!(began.elapsed() < seconds(6), "after {wait_s} s");
        });
    }
}

#[test]
fn answers_follow_their_questions_after_an_absence_and_after_a_reload() {
    for away_s in [5, 40] {
        on_both_transports(None, async |room| {
            let [anna, chloe] = room.fill().await;
            let ben = room.start(2, -5000, |_| {}).await;
            sleep(seconds(10)).await;
            chloe.go_away();
            let mut lines = Vec::new();
            for number in 0..5 {
                for (author, reader, kind) in [(&anna, &ben, "question"), (&ben, &anna, "answer")] {
                    let line = format!("{kind} {number}");
                    author.say(&line).await;
                    until("the line", || reader.read("chat").contains(&line)).await;
                    lines.push(line);
                }
                sleep(seconds(away_s) / 5).await;
            }
            bring_back(&chloe).await;
            chloe.assert_chat(&lines);
            chloe.close().await;
            let reloaded = room.start(1, 0, |options| options.history = seconds(200));
            let reloaded = reloaded.await;
            sleep(RETURN_TIME).await;
            reloaded.assert_chat(&lines);
        });
    }
}

#[test]
fn a_long_absence_from_a_quiet_room_gives_no_lagged() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        anna.say("hello").await;
        sleep(seconds(1)).await;
        for minutes in [6, 90] {
            ben.go_away();
            sleep(seconds(60 * minutes)).await;
            ben.come_back();
            sleep(seconds(30)).await;
            ben.assert_chat(&["hello"]);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_long_absence_gives_no_lagged_if_the_first_neighbour_is_a_newcomer() {
    on_both_transports(None, async |room| {
        room.latency_ms.store(150, Relaxed);
        let anna = room.join(0).await;
        room.latency_ms.store(5, Relaxed);
        let ben = room.join(1).await;
        sleep(seconds(10)).await;
        anna.say("hello").await;
        sleep(seconds(1)).await;
        ben.go_away();
        sleep(seconds(360)).await;
        let _chloe = room.join(2).await;
        ben.come_back();
        sleep(seconds(30)).await;
        ben.assert_chat(&["hello"]);
    });
}

#[test]
fn a_line_that_has_expired_gives_lagged_although_its_author_stays_silent() {
    for has_written_before in [false, true] {
        on_both_transports(None, async |room| {
            let [anna, ben, chloe] = room.fill().await;
            if has_written_before {
                anna.say("hello").await;
                sleep(seconds(1)).await;
            }
            ben.go_away();
            sleep(seconds(2)).await;
            anna.say("lost").await;
            sleep(seconds(360)).await;
            bring_back(&ben).await;
            assert!(ben.has_lagged() && !ben.read("chat").contains(&"lost".to_owned()));
            assert!(!anna.has_lagged() && !chloe.has_lagged());
        });
    }
}

#[test]
fn a_photo_that_nobody_keeps_any_more_gives_lagged_within_seconds() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        ben.go_away();
        sleep(seconds(20)).await;
        anna.send("chat", &photo(15)).await;
        anna.say("after the photo").await;
        sleep(seconds(1)).await;
        // A newcomer gets the photo's manifest for members that are away, but not all its pieces.
        let chloe = room.start(2, 0, |_| {}).await;
        sleep_until(chloe.first_link().await + ms(700)).await;
        anna.process.kill();
        sleep(seconds(5)).await;
        bring_back(&ben).await;
        assert!(ben.has_lagged());
        assert_eq!(ben.read("chat"), ["after the photo"]);
    });
}

#[test]
#[ignore = "slow"]
fn lines_behind_the_unfinished_photo_of_a_killed_author_follow_once_it_cannot_be_a_short_outage() {
    on_both_transports(None, async |room| {
        let [anna, ben, chloe] = room.fill().await;
        anna.say(&photo(12)).await;
        anna.say("after").await;
        sleep(ms(100)).await;
        anna.go_away();
        sleep(seconds(16)).await;
        for person in [ben, chloe] {
            assert!(person.read("chat") == ["after"] && person.has_lagged());
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_member_that_closes_and_restarts_with_a_slower_clock_is_listed_at_once() {
    on_both_transports(None, async |room| {
        let ben = room.join(0).await;
        for number in 1..8 {
            for ahead_ms in [10_000, 0] {
                let anna = room.start(number, ahead_ms, |_| {}).await;
                anna.first_link().await;
                sleep(seconds(2)).await;
                assert_eq!(ben.peer.members().len(), 1, "member {number}");
                anna.say("hello").await;
                anna.close().await;
            }
        }
    });
}
