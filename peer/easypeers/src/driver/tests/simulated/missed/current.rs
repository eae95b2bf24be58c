//! A value with `latest` is its author's current value, from the author's `join` to its `leave`.

use futures_util::future::{join, join_all};
use tokio::time::sleep;

use super::room::{Person, on_both_transports};
use super::{LONG_PASSES, bring_back, ms, photo, seconds};
use crate::ChannelOptions;

async fn point(person: &Person, key: &str, value: &str) {
    let sent = person.try_send("cursor", value, ChannelOptions::latest(key));
    sent.await.unwrap();
}

#[test]
#[ignore = "slow"]
fn a_newcomer_gets_the_values_of_present_members_however_old_they_are() {
    for passes in [None, LONG_PASSES] {
        on_both_transports(passes, async |room| {
            let anna = room.join(0).await;
            point(&anna, "pointer", "alone").await;
            let ben = room.join(1).await;
            for value in ["old", "new"] {
                point(&ben, "pointer", value).await;
                point(&ben, "picture", &[value, &photo(1)].concat()).await;
            }
            let chloe = room.join(2).await;
            point(&chloe, "pointer", "gone").await;
            chloe.close().await;
            for (number, wait) in [(3, 1), (4, 700)] {
                sleep(seconds(wait)).await;
                let newcomer = room.join(number).await;
                sleep(seconds(3)).await;
                assert_eq!(newcomer.story_of(&anna), ["join", "alone"]);
                assert_eq!(newcomer.story_of(&ben), ["join", "new", "newxxxxxxx"]);
                assert!(newcomer.story_of(&chloe).is_empty() && !newcomer.has_lagged());
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn values_come_again_with_each_join() {
    for absence in [100, 700] {
        on_both_transports(None, async |room| {
            let [anna, ben, chloe] = room.fill().await;
            point(&anna, "pointer", "anna").await;
            point(&ben, "pointer", "ben").await;
            sleep(seconds(1)).await;
            ben.go_away();
            sleep(seconds(absence)).await;
            point(&chloe, "pointer", "meanwhile").await;
            bring_back(&ben).await;
            let story = ["join", "ben", "leave", "join", "ben"];
            assert_eq!(anna.story_of(&ben), story);
            assert_eq!(ben.story_of(&anna).last().unwrap(), "anna");
            assert_eq!(ben.story_of(&chloe).last().unwrap(), "meanwhile");
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_leave_of_a_member_that_says_goodbye_comes_last() {
    on_both_transports(None, async |room| {
        let mut people = Vec::from(room.fill::<14>().await);
        while people.len() > 1 {
            let leaver = people.pop().unwrap();
            for step in 0..20 {
                join(point(&leaver, "note", &step.to_string()), sleep(ms(16))).await;
            }
            leaver.say("bye").await;
            leaver.close().await;
            sleep(seconds(1)).await;
            for person in &people {
                let story = person.story_of(&leaver);
                let has = |entry: &str| story.iter().any(|other| other == entry);
                assert!(has("19") && has("bye"), "{story:?}");
                assert_eq!(story.last().unwrap(), "leave", "{story:?}");
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_photo_that_arrives_while_the_room_chooses_a_host_comes_before_the_leave_of_the_old_one() {
    for size in [20_000, 100_000, 500_000] {
        on_both_transports(None, async |room| {
            let people = room.fill::<10>().await;
            let (host, guests) = people.split_first().unwrap();
            host.say(&"x".repeat(size)).await;
            host.close().await;
            sleep(seconds(10)).await;
            for person in guests {
                assert_eq!(person.story_of(host), ["join", "xxxxxxxxxx", "leave"]);
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_value_of_a_killed_member_does_not_follow_its_leave() {
    on_both_transports(None, async |room| {
        let [anna, ben, _chloe] = room.fill().await;
        ben.go_away();
        point(&anna, "pointer", "last").await;
        sleep(seconds(1)).await;
        anna.go_away();
        sleep(seconds(40)).await;
        bring_back(&ben).await;
        sleep(seconds(30)).await;
        assert_eq!(ben.story_of(&anna).last().unwrap(), "leave");
    });
}

#[test]
#[ignore = "slow"]
fn a_direct_value_does_not_follow_a_newer_broadcast() {
    on_both_transports(None, async |room| {
        let people = room.fill::<12>().await;
        let (anna, others) = people.split_first().unwrap();
        let (channel, old) = (
            anna.peer.channel_sender("cursor").unwrap(),
            "old".to_owned(),
        );
        let direct = others.iter().map(|other| {
            let options = ChannelOptions::latest("pointer");
            anna.process
                .run(channel.send_to_with(other.peer.address(), &old, options))
        });
        let newer = async {
            sleep(ms(1)).await;
            point(anna, "pointer", "new").await;
        };
        join(join_all(direct), newer).await;
        sleep(seconds(3)).await;
        for other in others {
            assert_eq!(other.read("cursor").last().unwrap(), "new");
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_values_of_an_earlier_run_do_not_count_after_a_reload() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        point(&anna, "pointer", "before").await;
        point(&anna, "note", "before").await;
        sleep(seconds(1)).await;
        anna.go_away();
        let anna = room.start(0, 0, |_| {}).await;
        point(&anna, "pointer", "after").await;
        let chloe = room.join(2).await;
        sleep(seconds(20)).await;
        assert_eq!(chloe.read("cursor"), ["after"]);
        assert_eq!(ben.read("cursor"), ["before", "before", "after"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_stream_that_opens_late_starts_with_the_current_values() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        let chloe = room.start_deaf(2).await;
        for value in ["old", "new"] {
            join(
                point(&anna, "pointer", value),
                point(&ben, "pointer", "gone"),
            )
            .await;
            sleep(seconds(20)).await;
        }
        ben.close().await;
        sleep(seconds(20)).await;
        chloe.listen();
        sleep(seconds(1)).await;
        assert_eq!(
            (chloe.read("cursor"), chloe.has_lagged()),
            (vec!["new".into()], false)
        );
    });
}

#[test]
#[ignore = "slow"]
fn pointers_slow_down_in_a_busy_room_and_end_at_their_last_positions() {
    on_both_transports(None, async |room| {
        let people = room.fill::<16>().await;
        let moves = async |person: &Person| {
            let steps = (0..300).map(|step| async move {
                sleep(ms(16) * step).await;
                point(person, "pointer", &step.to_string()).await;
            });
            join_all(steps).await
        };
        join_all(people.iter().map(moves)).await;
        sleep(seconds(1)).await;
        for other in &people[1..] {
            let story = people[0].story_of(other);
            // The 16 keys share 300 values a second, for 4.8 s.
            assert!((70..110).contains(&story.len()), "{}", story.len());
            assert_eq!(story.last().unwrap(), "299");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_large_current_value_comes_before_the_leave_of_its_author() {
    on_both_transports(None, async |room| {
        let people = room.fill::<6>().await;
        let (anna, others) = people.split_first().unwrap();
        point(anna, "picture", &photo(1)).await;
        anna.close().await;
        sleep(seconds(10)).await;
        for person in others {
            assert_eq!(person.story_of(anna), ["join", "xxxxxxxxxx", "leave"]);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_leave_does_not_wait_for_a_large_value_that_was_replaced() {
    on_both_transports(None, async |room| {
        let [anna, ben, chloe] = room.fill().await;
        for value in [&photo(5), &photo(5), "last"] {
            point(&anna, "picture", value).await;
            sleep(ms(60)).await;
        }
        anna.close().await;
        sleep(seconds(2)).await;
        for person in [ben, chloe] {
            assert_eq!(person.story_of(&anna), ["join", "last", "leave"]);
        }
    });
}
