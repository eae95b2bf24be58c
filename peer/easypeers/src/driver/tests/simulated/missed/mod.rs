//! A member that has been away gets each broadcast that it has missed, or else `lagged`. It gets
//! nothing that was not meant for it.

mod backlog;
mod closing;
mod current;
mod heirs;
mod mixed;
mod photos;
mod room;
mod slow_lines;
mod users;

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, sleep_until};

use self::room::{Person, Room, on_both_transports};
use super::workloads::backend::Backend;
use super::{ms, seconds, until};
use crate::{ChannelOptions, Options, User};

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
fn a_line_comes_with_its_user_after_its_author_has_closed_reloaded_or_gone_away() {
    for fate in ["closes", "reloads", "goes away"] {
        println!("The author {fate}");
        on_both_transports(LONG_PASSES, async |room| {
            let [_chloe, anna, ben] = room.fill().await;
            let user = anna.peer.me().user;
            ben.go_away();
            sleep(seconds(10)).await;
            anna.say("hello").await;
            sleep(seconds(1)).await;
            match fate {
                "goes away" => anna.go_away(),
                _ => anna.close().await,
            }
            let _reloaded = match fate {
                "reloads" => Some(room.join(1).await),
                _ => None,
            };
            sleep(seconds(20)).await;
            bring_back(&ben).await;
            ben.assert_chat(&["hello"]);
            let line = ben.received("chat").remove(0);
            assert_eq!((line.user, line.can_write), (user, true));
        });
    }
}

#[test]
fn a_line_whose_authors_pass_has_expired_gives_lagged() {
    on_both_transports(Some(seconds(60)), async |room| {
        let [_chloe, anna, ben] = room.fill().await;
        ben.go_away();
        anna.say("hello").await;
        anna.close().await;
        sleep(seconds(90)).await;
        let newcomer = room.start(3, 0, |options| options.history = seconds(200));
        let newcomer = newcomer.await;
        ben.come_back();
        let took = until("lagged", || ben.has_lagged()).await;
        assert!(took < seconds(10), "{took:?}");
        sleep(seconds(40)).await;
        assert_eq!(ben.read("chat"), NOTHING);
        newcomer.assert_chat(NOTHING);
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
fn no_line_is_lost_when_the_clock_of_a_member_with_a_pass_is_corrected() {
    for passes in [Some(seconds(300)), LONG_PASSES] {
        for ahead_ms in [-600_000, 600_000] {
            println!("Passes last {passes:?}, and the clock is {ahead_ms} ms ahead");
            on_both_transports(passes, async |room| {
                room.backend
                    .as_ref()
                    .unwrap()
                    .latency_ms
                    .store(300, Relaxed);
                let [ben] = room.fill().await;
                let anna = room.start(1, ahead_ms, |_| {}).await;
                sleep(seconds(10)).await;
                let correction = async {
                    sleep(ms(2010)).await;
                    anna.process.set_clock(0);
                };
                let (hers, his) = (
                    anna.count("chat", 100, ms(50)),
                    ben.count("chat", 100, ms(50)),
                );
                let ((hers, his), ()) = join(join(hers, his), correction).await;
                sleep(RETURN_TIME).await;
                ben.assert_chat(&hers);
                anna.assert_chat(&his);
            });
        }
    }
}

#[test]
fn a_user_who_is_admitted_again_does_not_get_what_was_said_meanwhile() {
    on_both_transports(LONG_PASSES, async |room| {
        let [anna, _chloe, ben] = room.fill().await;
        let (backend, user) = (room.backend.as_ref().unwrap(), ben.peer.me().user);
        backend.is_down.store(true, Relaxed);
        let removal = Backend::removal(user.as_ref().map(User::id).unwrap());
        room.tracker.post("/easypeers/removals", &removal).await;
        until("the removal", || ben.peer.peers().is_empty()).await;
        sleep(seconds(5)).await;
        anna.say("secret").await;
        sleep(seconds(5)).await;
        backend.is_down.store(false, Relaxed);
        until("the return", || !ben.peer.peers().is_empty()).await;
        sleep(RETURN_TIME).await;
        anna.say("welcome").await;
        sleep(seconds(1)).await;
        assert_eq!(ben.read("chat"), ["welcome"]);
        assert!(ben.has_lagged());
    });
}

#[test]
fn a_user_who_is_removed_to_change_its_role_misses_nothing() {
    on_both_transports(LONG_PASSES, async |room| {
        let [anna, _chloe, ben] = room.fill().await;
        let (backend, user) = (room.backend.as_ref().unwrap(), ben.peer.me().user);
        backend.latency_ms.store(1000, Relaxed);
        let removal = Backend::removal(user.as_ref().map(User::id).unwrap());
        room.tracker.post("/easypeers/removals", &removal).await;
        until("the removal", || ben.peer.peers().is_empty()).await;
        anna.say("meanwhile").await;
        until("the return", || !ben.peer.peers().is_empty()).await;
        sleep(RETURN_TIME).await;
        ben.assert_chat(&["meanwhile"]);
    });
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
fn a_newcomer_keeps_a_photo_for_an_absent_member_when_its_author_closes() {
    for pause in [2, 14, 40] {
        on_both_transports(None, async |room| {
            let [anna, ben] = room.fill().await;
            ben.go_away();
            let lines = ["before".to_owned(), photo(1), "after".to_owned()];
            for line in &lines {
                anna.say(line).await;
            }
            sleep(seconds(pause)).await;
            let chloe = room.start(2, 0, |_| {}).await;
            sleep(seconds(15)).await;
            anna.process.run(anna.peer.flush()).await.unwrap();
            anna.close().await;
            bring_back(&ben).await;
            assert!(ben.read("chat") == lines && !ben.has_lagged());
            chloe.assert_chat(NOTHING);
        });
    }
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
fn a_viewers_line_stays_a_viewers_after_its_author_has_become_a_writer() {
    on_both_transports(None, async |room| {
        let key = crate::Easypeers::new_key();
        let with = |key: String| |options: &mut Options| options.key = Some(key);
        let ben = room.start(1, 0, with(key.clone())).await;
        let anna = room.start(0, 0, with(ben.peer.view_key().unwrap())).await;
        let _chloe = room.start(2, 0, with(key.clone())).await;
        sleep(seconds(10)).await;
        ben.go_away();
        anna.say("as a viewer").await;
        anna.close().await;
        let anna = room.start(0, 0, with(key)).await;
        sleep(seconds(10)).await;
        anna.say("as a writer").await;
        bring_back(&ben).await;
        let roles = Vec::from_iter(ben.received("chat").iter().map(|line| line.can_write));
        assert_eq!(roles, [false, true]);
    });
}

#[test]
#[ignore = "slow"]
fn a_newcomer_learns_that_a_line_is_a_writers_while_its_author_is_frozen() {
    for frozen_s in [2, 6, 8, 10, 12, 20] {
        on_both_transports(None, async |room| {
            let key = crate::Easypeers::new_key();
            let with_key = |options: &mut Options| {
                (options.key, options.history) = (Some(key.clone()), seconds(200));
            };
            let _ben = room.start(1, 0, with_key).await;
            let anna = room.start(0, 0, with_key).await;
            sleep(seconds(10)).await;
            anna.say("line").await;
            sleep(seconds(1)).await;
            anna.sleep();
            sleep(seconds(frozen_s)).await;
            let chloe = room.start(2, 0, with_key).await;
            sleep(seconds(15)).await;
            let roles = Vec::from_iter(chloe.received("chat").iter().map(|line| line.can_write));
            assert_eq!(roles, [true], "after {frozen_s} s");
        });
    }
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
