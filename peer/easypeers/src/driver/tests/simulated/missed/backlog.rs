//! A member returns to about as many missed messages as the others can keep, or to more.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, sleep_until};

use super::super::{ms, seconds, until};
use super::room::{Person, on_both_transports, over_webrtc, slowest};
use super::{LONG_PASSES, RETURN_TIME, bring_back};
use crate::ChannelOptions;

/// Says `count` numbered lines of this many bytes, with a pause after each.
async fn talk(author: &Person, count: usize, bytes: usize, pause: Duration) {
    for number in 0..count {
        author.say(&format!("{number:<bytes$}")).await;
        sleep(pause).await;
    }
}

/// The numbers of the lines that `reader` has from `author`, and the word `leave` in its place.
fn story(reader: &Person, author: &Person) -> Vec<String> {
    let entries = reader.story_of(author).into_iter();
    let entries = entries.filter(|entry| entry != "join");
    entries.map(|entry| entry.trim().to_owned()).collect()
}

fn lines_then_leave(count: usize) -> Vec<String> {
    let lines = (0..count).map(|number| number.to_string());
    lines.chain(["leave".to_owned()]).collect()
}

#[test]
#[ignore = "slow"]
fn one_neighbour_supplies_all_that_it_keeps_at_once_and_the_authors_leave_follows() {
    on_both_transports(None, async |room| {
        let [chloe, anna, ben] = room.fill().await;
        ben.go_away();
        talk(&anna, 300, 12_000, ms(50)).await;
        anna.close().await;
        bring_back(&ben).await;
        assert_eq!(story(&ben, &anna), lines_then_leave(300));
        assert!(!ben.has_lagged() && !chloe.has_lagged());
    });
}

#[test]
#[ignore = "slow"]
fn the_leave_follows_the_missed_photos_of_an_author_that_closes_during_a_freeze() {
    for (before_s, after_s) in [(0, 4), (0, 20), (11, 2)] {
        for is_offline in [false, true] {
            on_both_transports(LONG_PASSES, async |room| {
                let [anna, ben, _chloe] = room.fill().await;
                ben.process.set_stopped(true);
                ben.host.set_down(is_offline);
                sleep(seconds(before_s)).await;
                talk(&anna, 6, 60_000, ms(10)).await;
                anna.close().await;
                sleep(seconds(after_s)).await;
                ben.come_back();
                sleep(seconds(30)).await;
                let case = format!("{before_s} s, {after_s} s, offline: {is_offline}");
                assert_eq!(story(&ben, &anna), lines_then_leave(6), "{case}");
            });
        }
    }
}

#[test]
#[ignore = "slow"]
fn on_a_slow_line_the_leave_waits_for_as_long_as_its_authors_lines_keep_coming() {
    on_both_transports(None, async |room| {
        let [_chloe, anna] = room.fill().await;
        room.bits_per_second.store(1_000_000, Relaxed);
        let ben = room.join(2).await;
        sleep(seconds(5)).await;
        ben.go_away();
        talk(&anna, 300, 6000, ms(50)).await;
        anna.close().await;
        ben.come_back();
        sleep(seconds(40)).await;
        assert_eq!(story(&ben, &anna), lines_then_leave(300));
        assert!(!ben.has_lagged());
    });
}

#[test]
#[ignore = "slow"]
fn after_an_overflow_the_newest_lines_come_promptly_although_an_author_closes() {
    on_both_transports(None, async |room| {
        let [anna, chloe, ben] = room.fill().await;
        ben.go_away();
        join(
            talk(&anna, 750, 3500, ms(20)),
            talk(&chloe, 750, 3500, ms(20)),
        )
        .await;
        ben.come_back();
        let closing = async {
            sleep(ms(300)).await;
            anna.close().await;
        };
        join(closing, sleep(RETURN_TIME)).await;
        for author in [&anna, &chloe] {
            assert!(story(&ben, author).contains(&"749".to_owned()));
        }
        assert!(ben.has_lagged());
    });
}

#[test]
#[ignore = "slow"]
fn after_an_overflow_closing_does_not_wait_once_the_reader_has_the_newest_line() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        ben.go_away();
        talk(&anna, 1000, 4500, ms(15)).await;
        ben.come_back();
        until("the last line", || {
            story(&ben, &anna).contains(&"999".to_owned())
        })
        .await;
        let began = Instant::now();
        anna.close().await;
        assert!(began.elapsed() < seconds(2), "{:?}", began.elapsed());
    });
}

#[test]
#[ignore = "slow"]
fn closing_does_not_wait_for_a_newcomer_to_fetch_what_a_former_member_has_sent() {
    for (lines, bytes, has_cursor) in [(1, 10, true), (20, 10, false), (1, 60_000, false)] {
        on_both_transports(None, async |room| {
            let [anna, ben] = room.fill().await;
            talk(&anna, lines, bytes, ms(10)).await;
            if has_cursor {
                let latest = ChannelOptions::latest("cursor");
                anna.try_send("cursors", "here", latest).await.unwrap();
            }
            sleep(seconds(2)).await;
            let early = if has_cursor {
                None
            } else {
                Some(room.join(3).await)
            };
            anna.close().await;
            let _newcomers = (early, room.join(2).await);
            sleep(seconds(3)).await;
            let began = Instant::now();
            ben.close().await;
            let time = began.elapsed();
            assert!(time < seconds(1), "{time:?} after {lines} of {bytes} bytes");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_reader_on_a_busy_line_downloads_a_backlog_only_once_and_catches_up() {
    for (burst, freeze_s, bytes, pause) in [(50, 0, 9000, 100), (0, 3, 9000, 100), (0, 3, 900, 15)]
    {
        on_both_transports(None, async |room| {
            let [anna, _ben, _chloe] = room.fill().await;
            room.bits_per_second.store(1_000_000, Relaxed);
            let dora = room.join(3).await;
            sleep(seconds(10)).await;
            let (count, before) = (30_000 / pause, dora.peer.stats().bytes_received);
            let freeze = async {
                sleep(seconds(3)).await;
                dora.process.set_stopped(true);
                sleep(seconds(freeze_s)).await;
                dora.process.set_stopped(false);
            };
            talk(&anna, burst, bytes, ms(1)).await;
            join(talk(&anna, count, bytes, ms(pause as u64)), freeze).await;
            let has_all = || dora.received("chat").len() == burst + count;
            let delay = until("the last line", has_all).await;
            let copies = (dora.peer.stats().bytes_received - before) as f64
                / ((burst + count) * (bytes + 250)) as f64;
            assert!(delay < seconds(2) && copies < 1.3, "{delay:?}, {copies}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn on_a_slow_line_the_chat_does_not_wait_for_the_backlog_of_another_channel() {
    on_both_transports(None, async |room| {
        let [anna, chloe] = room.fill().await;
        room.bits_per_second.store(1_000_000, Relaxed);
        let ben = room.join(2).await;
        sleep(seconds(5)).await;
        ben.go_away();
        sleep(seconds(15)).await;
        let (before, mut drawings) = (ben.peer.stats().bytes_received, Vec::new());
        for number in 0..120 {
            let author = [&anna, &chloe][number % 2];
            drawings.push(format!("{number:10000}"));
            author.send("drawings", &drawings[number]).await;
            if number % 5 == 0 {
                author.say("missed").await;
            }
            sleep(ms(200)).await;
        }
        ben.come_back();
        sleep_until(ben.first_link().await + seconds(3)).await;
        assert_eq!(ben.read("chat").len(), 24);
        assert!(!ben.read("drawings").is_empty());
        for count in 25..30 {
            anna.say("live").await;
            let latency = until("the line", || ben.read("chat").len() == count).await;
            assert!(latency < ms(2500), "{latency:?}");
        }
        until("the drawings", || ben.read("drawings").len() == 120).await;
        let copies = (ben.peer.stats().bytes_received - before) as f64 / 1_200_000.0;
        assert!(copies < 1.3 && !ben.has_lagged(), "{copies}");
        assert!(ben.read("drawings") == drawings, "the order");
    });
}

#[test]
#[ignore = "slow"]
fn on_a_slow_line_a_new_line_does_not_wait_for_the_backlog_of_another_author() {
    let delays = [0, 300, 600, 900, 1500, 2400];
    let cases = [(150, 8000), (1500, 600)].map(|backlog| delays.map(|delay| (backlog, delay)));
    for ((count, bytes), delay) in cases.concat() {
        println!("{count} values of {bytes} bytes, {delay} ms after the link");
        on_both_transports(None, async |room| {
            let [anna, chloe] = room.fill().await;
            room.bits_per_second.store(800_000, Relaxed);
            let ben = room.join(2).await;
            chloe.say("hello").await;
            sleep(seconds(5)).await;
            ben.go_away();
            sleep(seconds(20)).await;
            anna.stream("chat", count, bytes, ms(20)).await;
            ben.come_back();
            ben.first_link().await;
            sleep(ms(delay)).await;
            let lines = chloe.stream("chat", 2, 20, ms(1500)).await;
            sleep(seconds(25)).await;
            let worst = slowest(&ben, &lines);
            assert!(worst < seconds(2), "{worst:?}");
            assert_eq!(
                (ben.read("chat").len(), ben.has_lagged()),
                (count as usize + 3, false)
            );
        });
    }
}

#[test]
#[ignore = "slow"]
fn values_that_were_queued_during_a_short_outage_all_arrive_although_they_exceed_what_is_kept() {
    for (is_authors_outage, outage_s) in [(true, 13), (true, 6), (false, 13), (false, 6)] {
        on_both_transports(None, async |room| {
            let [anna, ben] = room.fill().await;
            let host = if is_authors_outage {
                &anna.host
            } else {
                &ben.host
            };
            let outage = async {
                host.set_down(true);
                host.cut_websockets();
                sleep(seconds(outage_s)).await;
                host.set_down(false);
                for _ in 0..20 {
                    sleep(ms(250)).await;
                    let sent = anna.try_send("pointer", "here", ChannelOptions::latest("anna"));
                    sent.await.unwrap();
                }
            };
            let burst = async {
                sleep(seconds(outage_s - 2)).await;
                anna.stream("chat", 600, 10_000, ms(0)).await
            };
            join(outage, burst).await;
            sleep(seconds(20)).await;
            assert_eq!((ben.read("chat").len(), ben.has_lagged()), (600, false));
        });
    }
}

#[test]
#[ignore = "slow"]
fn bursts_of_several_authors_all_arrive_although_they_exceed_what_is_kept() {
    for bits_per_second in [100_000_000, 20_000_000, 4_000_000] {
        over_webrtc(async |room| {
            room.bits_per_second.store(bits_per_second, Relaxed);
            let [reader, authors @ ..]: [Person; 4] = room.fill().await;
            let bursts = (authors.iter()).map(|author| author.stream("chat", 400, 10_000, ms(1)));
            join_all(bursts).await;
            sleep(seconds(60)).await;
            let result = |person: &Person| (person.read("chat").len(), person.has_lagged());
            assert_eq!(result(&reader), (1200, false));
            assert_eq!(authors.each_ref().map(result), [(800, false); 3]);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_stream_waits_only_once_for_a_reader_that_has_crashed() {
    for (author, reader) in [(0, 1), (1, 0)] {
        on_both_transports(None, async |room| {
            // In a room this young, the author asks the tracker for a new count after the crash.
            let people = [room.join(0).await, room.join(1).await];
            let crash = async {
                sleep(seconds(1)).await;
                people[reader].go_away();
            };
            let stream = async {
                let (end, mut waited) = (Instant::now() + seconds(60), Duration::ZERO);
                while Instant::now() < end {
                    let began = Instant::now();
                    people[author].send("chat", &" ".repeat(10_000)).await;
                    waited += began.elapsed();
                    sleep(ms(20)).await;
                }
                waited
            };
            let ((), waited) = join(crash, stream).await;
            assert!(waited < seconds(14), "{waited:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_burst_is_forwarded_at_once_to_a_member_that_has_just_joined() {
    for author in 0..3 {
        on_both_transports(None, async |room| {
            let people: [Person; 3] = room.fill().await;
            people[author].say("hello").await;
            sleep(seconds(1)).await;
            let newcomer = room.join(3).await;
            sleep(ms(1200)).await;
            let sent = people[author].stream("chat", 150, 10_000, ms(1)).await;
            sleep(seconds(10)).await;
            let slowest = slowest(&newcomer, &sent);
            assert!(slowest < ms(900), "{slowest:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_member_that_is_left_alone_with_a_gap_gets_lagged_and_the_later_line() {
    on_both_transports(None, async |room| {
        let [anna, chloe] = room.fill().await;
        room.bits_per_second.store(1_000_000, Relaxed);
        let ben = room.join(2).await;
        sleep(seconds(5)).await;
        ben.go_away();
        anna.stream("chat", 300, 10_000, ms(25)).await;
        sleep(seconds(15)).await;
        ben.come_back();
        sleep(seconds(5)).await;
        anna.say("last words").await;
        sleep(seconds(2)).await;
        anna.go_away();
        chloe.go_away();
        sleep(seconds(50)).await;
        let last = ben.read("chat").pop();
        assert_eq!(
            (last.as_deref(), ben.has_lagged()),
            (Some("last words"), true)
        );
    });
}
