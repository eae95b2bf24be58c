//! A member returns to about as many missed messages as the others can keep, or to more.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join;
use tokio::time::{Instant, sleep};

use super::super::{ms, seconds, until};
use super::room::{Person, on_both_transports};
use super::{RETURN_TIME, bring_back, photo};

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
fn missed_photos_come_from_another_member_when_their_author_is_killed_meanwhile() {
    on_both_transports(None, async |room| {
        let [anna, _chloe] = room.fill().await;
        room.bits_per_second.store(10_000_000, Relaxed);
        let ben = room.join(2).await;
        sleep(seconds(5)).await;
        ben.go_away();
        for _ in 0..12 {
            anna.say(&photo(1)).await;
            sleep(seconds(1)).await;
        }
        ben.come_back();
        sleep(seconds(1)).await;
        anna.go_away();
        sleep(seconds(40)).await;
        assert_eq!((ben.read("chat").len(), ben.has_lagged()), (12, false));
    });
}

#[test]
#[ignore = "slow"]
fn the_photo_of_an_author_that_stalls_during_the_upload_arrives_after_its_return() {
    on_both_transports(None, async |room| {
        let [anna, ben, chloe] = room.fill().await;
        anna.say(&photo(12)).await;
        anna.say("after").await;
        sleep(ms(100)).await;
        anna.sleep();
        sleep(seconds(25)).await;
        anna.come_back();
        sleep(seconds(20)).await;
        for person in [ben, chloe] {
            assert_eq!((person.read("chat").len(), person.has_lagged()), (2, false));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_reader_goes_on_when_the_last_holder_of_missed_photos_is_killed() {
    for (lines, wait) in [(&["after"][..], 15), (&[], 75)] {
        on_both_transports(None, async |room| {
            let [anna, chloe] = room.fill().await;
            room.bits_per_second.store(10_000_000, Relaxed);
            let ben = room.join(2).await;
            sleep(seconds(5)).await;
            ben.go_away();
            anna.say(&photo(12)).await;
            for line in lines {
                anna.say(line).await;
            }
            sleep(seconds(14)).await;
            ben.come_back();
            sleep(seconds(2)).await;
            anna.close().await;
            sleep(seconds(1)).await;
            chloe.process.kill();
            sleep(seconds(10)).await;
            assert!(ben.peer.members().is_empty());
            sleep(seconds(wait - 10)).await;
            assert!(ben.has_lagged() && ben.read("chat") == lines);
        });
    }
}

/// Sends two photos, and a line on another channel that overtakes the second one's manifest.
async fn overtake_a_photo(author: &Person, reader: &Person) {
    author.say(&photo(2)).await;
    sleep(ms(300)).await;
    author.say(&photo(2)).await;
    author.send("other", "line").await;
    until("the line", || !reader.read("other").is_empty()).await;
}

#[test]
#[ignore = "slow"]
fn a_photo_that_was_overtaken_arrives_although_its_reader_or_its_author_freezes() {
    for (sleeper, time_s) in [(0, 8), (0, 25), (1, 8), (1, 45)] {
        on_both_transports(None, async |room| {
            room.bits_per_second.store(10_000_000, Relaxed);
            let people: [Person; 3] = room.fill().await;
            overtake_a_photo(&people[0], &people[1]).await;
            people[sleeper].sleep();
            sleep(seconds(time_s)).await;
            people[sleeper].come_back();
            sleep(seconds(30)).await;
            for reader in &people[1..] {
                let got = (reader.read("chat").len(), reader.has_lagged());
                assert_eq!(got, (2, false), "{sleeper} sleeps for {time_s} s");
            }
        });
    }
}
