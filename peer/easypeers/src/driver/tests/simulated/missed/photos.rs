//! Large values are under way while their authors, their holders or their readers fail.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::workloads::backend::Backend;
use super::super::{ms, seconds, until};
use super::room::{Person, Room, on_both_transports, over_webrtc, slowest};
use super::{LONG_PASSES, photo};
use crate::{ChannelOptions, User};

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

#[test]
#[ignore = "slow"]
fn all_survivors_get_the_same_photos_of_authors_that_flush_and_are_killed() {
    on_both_transports(None, async |room| {
        room.bits_per_second.store(20_000_000, Relaxed);
        let people: [Person; 12] = room.fill().await;
        let (authors, readers) = people.split_at(6);
        let send_and_crash = async |author: &Person| {
            for text in [photo(1), photo(1), "after".to_owned()] {
                author.say(&text).await;
            }
            author.flush().await.unwrap();
            author.go_away();
        };
        join_all(authors.iter().map(send_and_crash)).await;
        sleep(seconds(90)).await;
        for author in authors {
            let photos = |reader: &Person| {
                let story = reader.story_of(author).into_iter();
                story.filter(|entry| entry.starts_with('x')).count()
            };
            let counts: Vec<_> = readers.iter().map(photos).collect();
            assert!(counts.iter().all(|count| *count == counts[0]), "{counts:?}");
        }
    });
}

/// Sends 120 MB as fast as one fast member takes them. Returns whether three readers with this
/// bandwidth have lost any, and how long the sending took.
async fn outrun(room: &Room, bits_per_second: u32) -> (bool, Duration) {
    room.bits_per_second.store(1_000_000_000, Relaxed);
    let [anna, _ben] = room.fill().await;
    room.bits_per_second.store(bits_per_second, Relaxed);
    let readers = join_all([2, 3, 4].map(|number| room.join(number))).await;
    sleep(seconds(10)).await;
    let began = Instant::now();
    for _ in 0..24 {
        anna.say(&photo(5)).await;
        anna.flush().await.unwrap();
    }
    let sending = began.elapsed();
    anna.say("end").await;
    // Downloading all that the others keep takes this long.
    let backlog = seconds(u64::from(600_000_000 / bits_per_second));
    for reader in &readers {
        let has_end = || reader.story_of(&anna).contains(&"end".to_owned());
        let time = until("the end", has_end).await;
        assert!(time < backlog + seconds(15), "{time:?}");
        assert_eq!(reader.has_lagged(), reader.received("chat").len() < 25);
    }
    (readers.iter().any(Person::has_lagged), sending)
}

#[test]
#[ignore = "slow"]
fn the_fastest_reader_does_not_make_the_others_lose_photos() {
    over_webrtc(async |room| assert!(!outrun(room, 80_000_000).await.0));
}

#[test]
#[ignore = "slow"]
fn slow_readers_do_not_hold_up_the_author_and_go_on_soon_after_their_loss() {
    over_webrtc(async |room| {
        let (has_lost, sending) = outrun(room, 20_000_000).await;
        assert!(has_lost && sending < seconds(25), "{sending:?}");
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_reader_skips_replaced_pictures_and_soon_has_the_last_one() {
    on_both_transports(None, async |room| {
        let [anna, _ben] = room.fill().await;
        room.bits_per_second.store(8_000_000, Relaxed);
        let chloe = room.join(2).await;
        sleep(seconds(5)).await;
        for number in 0..60 {
            let picture = format!("{number:<10}{}", photo(1));
            let sent = anna.try_send("screen", &picture, ChannelOptions::latest("picture"));
            sent.await.unwrap();
            sleep(ms(250)).await;
        }
        let (shown, ended) = (chloe.received("screen").len(), Instant::now());
        let is_last = |entry: &String| entry.trim() == "59";
        until("the last", || chloe.story_of(&anna).iter().any(is_last)).await;
        assert!(ended.elapsed() < seconds(4), "{:?}", ended.elapsed());
        assert!(shown >= 10 && !chloe.has_lagged(), "{shown}");
    });
}

#[test]
#[ignore = "slow"]
fn a_fast_reader_skips_no_picture_although_several_are_under_way() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        for number in 0..100 {
            let picture = format!("{number:<20000}");
            let sent = anna.try_send("screen", &picture, ChannelOptions::latest("picture"));
            sent.await.unwrap();
            sleep(ms(25)).await;
        }
        sleep(seconds(1)).await;
        assert_eq!(ben.received("screen").len(), 100);
    });
}

#[test]
#[ignore = "slow"]
fn a_busy_author_does_not_push_out_the_photo_of_a_quiet_one() {
    over_webrtc(async |room| {
        room.bits_per_second.store(1_000_000_000, Relaxed);
        let [anna, ben, chloe] = room.fill().await;
        chloe.go_away();
        sleep(seconds(15)).await;
        anna.say(&photo(1)).await;
        for _ in 0..20 {
            ben.send("files", &photo(4)).await;
            sleep(seconds(1)).await;
        }
        sleep(seconds(20)).await;
        chloe.come_back();
        chloe.first_link().await;
        let told = until("lagged", || chloe.has_lagged()).await;
        assert!(told < seconds(3), "{told:?}");
        sleep(seconds(10)).await;
        assert_eq!(chloe.received("chat").len(), 1);
        assert!(!chloe.received("files").is_empty());
    });
}

#[test]
#[ignore = "slow"]
fn replaced_pictures_do_not_push_out_the_photos_of_their_author() {
    over_webrtc(async |room| {
        room.bits_per_second.store(1_000_000_000, Relaxed);
        let [anna, ben] = room.fill().await;
        ben.go_away();
        sleep(seconds(15)).await;
        anna.say(&photo(1)).await;
        for _ in 0..18 {
            let (picture, latest) = (photo(4), ChannelOptions::latest("picture"));
            anna.try_send("screen", &picture, latest).await.unwrap();
            sleep(seconds(2)).await;
        }
        ben.come_back();
        sleep(seconds(10)).await;
        assert_eq!((ben.received("chat").len(), ben.has_lagged()), (1, false));
    });
}

#[test]
#[ignore = "slow"]
fn two_authors_that_close_together_do_not_wait_for_a_newcomer_to_fetch_their_photos() {
    on_both_transports(None, async |room| {
        let authors: [Person; 2] = room.fill().await;
        for _ in 0..12 {
            join_all(authors.iter().map(|author| author.say("line"))).await;
            join_all(
                authors
                    .iter()
                    .map(async |author| author.say(&"x".repeat(20_000)).await),
            )
            .await;
        }
        sleep(ms(500)).await;
        let _newcomer = room.join(2).await;
        sleep(ms(500)).await;
        let began = Instant::now();
        join_all(authors.iter().map(Person::close)).await;
        assert!(began.elapsed() < seconds(8), "{:?}", began.elapsed());
    });
}

#[test]
#[ignore = "slow"]
fn photos_that_are_under_way_at_their_authors_change_of_role_follow_its_return_at_once() {
    for (head_start_ms, backend_ms) in [(0, 50), (20, 50), (50, 1000), (100, 50), (100, 5000)] {
        on_both_transports(LONG_PASSES, async |room| {
            let [anna, ben, chloe] = room.fill().await;
            let (backend, user) = (room.backend.as_ref().unwrap(), anna.peer.me().user);
            backend.latency_ms.store(backend_ms, Relaxed);
            for _ in 0..5 {
                anna.say(&"x".repeat(100_000)).await;
            }
            sleep(ms(head_start_ms)).await;
            let removal = Backend::removal(user.as_ref().map(User::id).unwrap());
            room.tracker.post("/easypeers/removals", &removal).await;
            until("the removal", || anna.peer.peers().is_empty()).await;
            until("the return", || anna.peer.peers().len() == 2).await;
            let have_all = || [&ben, &chloe].map(|reader| reader.received("chat").len()) == [5; 2];
            let time = until("the photos", have_all).await;
            assert!(time < seconds(1), "{time:?} {head_start_ms} {backend_ms}");
            anna.flush().await.unwrap();
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_author_learns_of_the_photos_that_a_reader_has_finished_while_they_had_no_link() {
    for lead_ms in (10..90).step_by(10) {
        on_both_transports(LONG_PASSES, async |room| {
            let [anna, _ben] = room.fill().await;
            let (picture, latest) = ("x".repeat(20_000), ChannelOptions::latest("picture"));
            anna.try_send("screen", &picture, latest).await.unwrap();
            anna.say(&picture).await;
            sleep(ms(lead_ms)).await;
            anna.go_away();
            sleep(seconds(20)).await;
            anna.come_back();
            let flushed = anna.flush().await;
            assert!(flushed.is_ok(), "{flushed:?} with a lead of {lead_ms} ms");
        });
    }
}

#[test]
#[ignore = "slow"]
fn authors_of_photos_that_close_one_after_the_other_do_not_wait_for_the_member_that_stays() {
    on_both_transports(None, async |room| {
        let people: [Person; 12] = room.fill().await;
        let send_and_close = async |(author, turn): (&Person, u32)| {
            author.say(&photo(1)).await;
            author.flush().await.unwrap();
            sleep(ms(300) * turn).await;
            let began = Instant::now();
            author.close().await;
            began.elapsed()
        };
        let times = join_all(people[1..].iter().zip(0..).map(send_and_close)).await;
        assert!(times.iter().all(|time| *time < seconds(12)), "{times:?}");
        let time = until("the photos", || people[0].received("chat").len() == 11).await;
        assert!(time < seconds(1) && !people[0].has_lagged(), "{time:?}");
    });
}

#[test]
#[ignore = "slow"]
fn an_author_that_leaves_during_an_upload_is_unlisted_at_once_and_its_later_line_follows() {
    for (lines, options) in [
        (&[][..], ChannelOptions::default()),
        (&["after"], ChannelOptions::default()),
        (&[], ChannelOptions::latest("picture")),
    ] {
        on_both_transports(None, async |room| {
            room.bits_per_second.store(10_000_000, Relaxed);
            let [anna, ben, chloe] = room.fill().await;
            anna.try_send("chat", &photo(8), options.clone())
                .await
                .unwrap();
            for line in lines {
                anna.say(line).await;
            }
            sleep(ms(500)).await;
            let peer = anna.peer.clone();
            anna.process.spawn(async move { peer.leave().await });
            sleep(ms(300)).await;
            anna.go_away();
            let is_unlisted = || [&ben, &chloe].map(|reader| reader.peer.members().len()) == [1; 2];
            let time = until("the leave", is_unlisted).await;
            assert!(time < seconds(2), "{time:?}");
            sleep(seconds(8)).await;
            assert!(ben.read("chat") == lines && chloe.read("chat") == lines);
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_leave_of_an_author_does_not_wait_long_for_a_photo_whose_only_holder_is_killed() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        room.bits_per_second.store(2_000_000, Relaxed);
        let [chloe, _dora] = [room.join(2).await, room.join(3).await];
        sleep(seconds(5)).await;
        anna.say(&photo(4)).await;
        anna.close().await;
        ben.go_away();
        let time = until("the leave", || {
            chloe.story_of(&anna).contains(&"leave".to_owned())
        })
        .await;
        assert!(time < seconds(20), "{time:?}");
    });
}

#[test]
#[ignore = "slow"]
fn a_line_of_a_restarted_author_follows_the_leave_that_has_waited_for_its_photo() {
    on_both_transports(None, async |room| {
        let [anna, _ben] = room.fill().await;
        room.bits_per_second.store(4_000_000, Relaxed);
        let readers = join_all((2..10).map(|number| room.join(number))).await;
        sleep(seconds(10)).await;
        anna.say(&photo(2)).await;
        anna.close().await;
        room.bits_per_second.store(100_000_000, Relaxed);
        let anna = room.start(0, 0, |_| {}).await;
        anna.say("again").await;
        sleep(seconds(60)).await;
        for reader in readers {
            let mut story = reader.story_of(&anna);
            story.retain(|entry| !entry.starts_with('x'));
            assert_eq!(story, ["join", "leave", "join", "again"]);
            assert_eq!(
                (reader.received("chat").len(), reader.has_lagged()),
                (2, false)
            );
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_photo_and_its_caption_arrive_after_a_short_outage_of_their_author() {
    for (others, outage_s) in [(1, 5), (3, 5), (3, 10)] {
        on_both_transports(None, async |room| {
            let mut readers = Vec::new();
            for number in 0..=others {
                readers.push(room.join(number).await);
            }
            sleep(seconds(10)).await;
            let anna = readers.remove(0);
            anna.host.limit_uplink(1_600_000.0);
            let lines = ["x".repeat(600_000), "caption".to_owned()];
            for line in &lines {
                anna.say(line).await;
            }
            sleep(ms(1200)).await;
            anna.go_away();
            sleep(seconds(outage_s)).await;
            anna.come_back();
            sleep(seconds(20)).await;
            for reader in &readers {
                assert!(reader.read("chat") == lines && !reader.has_lagged());
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn in_a_small_room_an_author_uploads_its_photos_once_wherever_it_is_in_the_tree() {
    for (size, author) in [(3, 0), (3, 1), (3, 2), (5, 1)] {
        for pause in [1, 300] {
            on_both_transports(None, async |room| {
                let mut people = Vec::new();
                for number in 0..size {
                    people.push(room.join(number).await);
                }
                sleep(seconds(5)).await;
                let anna = people.remove(author);
                anna.host.limit_uplink(8_000_000.0);
                let before = anna.peer.stats().bytes_sent;
                let sent = anna.stream("photos", 5, 1_000_000, ms(pause)).await;
                sleep(seconds(10)).await;
                let bytes = anna.peer.stats().bytes_sent - before;
                let worst = people.iter().map(|reader| slowest(reader, &sent)).max();
                let case = format!("author {author} of {size}, {pause} ms: {bytes}, {worst:?}");
                assert!(bytes < 5_500_000 && worst < Some(seconds(7)), "{case}");
            });
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_reader_that_closes_gets_the_line_behind_the_unfinished_photo_of_a_killed_author() {
    on_both_transports(None, async |room| {
        let [ben, _chloe] = room.fill().await;
        room.bits_per_second.store(800_000, Relaxed);
        let anna = room.join(2).await;
        sleep(seconds(5)).await;
        anna.say(&photo(2)).await;
        anna.say("caption").await;
        sleep(seconds(1)).await;
        anna.go_away();
        sleep(seconds(4)).await;
        ben.close().await;
        sleep(ms(100)).await;
        assert_eq!(
            (ben.read("chat"), ben.has_lagged()),
            (vec!["caption".into()], true)
        );
    });
}
