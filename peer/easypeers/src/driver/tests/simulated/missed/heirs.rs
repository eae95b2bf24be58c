//! The members that have an absent member's messages leave, and newcomers keep those for it.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join;
use tokio::time::sleep;

use super::super::{ms, seconds};
use super::room::{Person, Room, on_both_transports, slowest};
use super::{LONG_PASSES, NOTHING, bring_back, photo};

/// Starts a member, and waits for its first link.
async fn meet(room: &Room, number: u8) -> Person {
    let person = room.start(number, 0, |_| {}).await;
    person.first_link().await;
    person
}

/// Brings back a member that has met nobody who is in the room now, which takes it longer.
async fn return_to_strangers(person: &Person) {
    person.come_back();
    person.first_link().await;
    sleep(seconds(3)).await;
}

#[test]
#[ignore = "slow"]
fn a_newcomer_keeps_all_lines_for_an_absent_member_while_their_author_goes_on_writing() {
    for (count, bytes, pause, is_cut) in [
        (50, 10, 100, true),
        (50, 10, 100, false),
        (20, 10, 10, true),
        (600, 10, 25, true),
        (100, 3000, 200, true),
    ] {
        println!("{count} values of {bytes} bytes, one in {pause} ms, cut: {is_cut}");
        on_both_transports(None, async |room| {
            let [anna, ben] = room.fill().await;
            match is_cut {
                true => ben.go_away(),
                false => ben.sleep(),
            }
            let arrive = async {
                sleep(ms((count * pause * 2 / 3).max(3000).into())).await;
                room.start(2, 0, |_| {}).await
            };
            let strokes = anna.stream("strokes", count, bytes, ms(pause.into()));
            let (chat, (_, chloe)) =
                join(anna.count("chat", 5, ms(400)), join(strokes, arrive)).await;
            sleep(seconds(12)).await;
            anna.flush().await.unwrap();
            anna.close().await;
            bring_back(&ben).await;
            ben.assert_chat(&chat);
            assert_eq!(ben.read("strokes").len(), count as usize);
            chloe.assert_chat(NOTHING);
            assert!(chloe.read("strokes").len() <= count as usize / 2);
        });
    }
}

#[test]
#[ignore = "slow"]
fn new_lines_do_not_wait_for_what_a_newcomer_keeps_for_an_absent_member() {
    on_both_transports(None, async |room| {
        let [anna, ben] = room.fill().await;
        ben.go_away();
        anna.stream("strokes", 100, 10_000, ms(200)).await;
        sleep(seconds(2)).await;
        room.bits_per_second.store(800_000, Relaxed);
        let chloe = room.start(2, 0, |_| {}).await;
        let (strokes, chat) = join(
            anna.stream("strokes", 16, 20, ms(500)),
            anna.stream("chat", 16, 20, ms(500)),
        )
        .await;
        sleep(seconds(10)).await;
        for sent in [strokes, chat] {
            let worst = slowest(&chloe, &sent);
            assert!(worst < seconds(2), "{worst:?}");
        }
        anna.close().await;
        bring_back(&ben).await;
        sleep(seconds(15)).await;
        assert_eq!((ben.read("strokes").len(), ben.has_lagged()), (116, false));
    });
}

#[test]
#[ignore = "slow"]
fn lines_reach_an_absent_member_that_neither_their_author_nor_their_keeper_has_met() {
    for stay in [0, 1500] {
        println!("The author stays for {stay} ms");
        on_both_transports(None, async |room| {
            let [anna, ben] = room.fill().await;
            ben.go_away();
            sleep(seconds(15)).await;
            let chloe = meet(room, 2).await;
            anna.close().await;
            let arrive = async {
                sleep(seconds(4)).await;
                meet(room, 3).await
            };
            let (lines, _dora) = join(chloe.count("chat", 50, ms(100)), arrive).await;
            sleep(ms(stay)).await;
            chloe.flush().await.unwrap();
            chloe.close().await;
            return_to_strangers(&ben).await;
            ben.assert_chat(&lines);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_conversation_outlasts_several_quick_changes_of_the_only_member() {
    on_both_transports(LONG_PASSES, async |room| {
        let [anna, ben, chloe] = room.fill().await;
        ben.go_away();
        let (lines, strokes) = join(
            anna.count("chat", 100, ms(100)),
            chloe.count("strokes", 100, ms(100)),
        )
        .await;
        chloe.close().await;
        sleep(seconds(5)).await;
        let mut keeper = anna;
        for number in 3..7 {
            let heir = meet(room, number).await;
            keeper.close().await;
            heir.assert_chat(NOTHING);
            keeper = heir;
        }
        return_to_strangers(&ben).await;
        ben.assert_chat(&lines);
        assert_eq!(ben.read("strokes"), strokes);
    });
}

#[test]
#[ignore = "slow"]
fn a_newcomer_keeps_nothing_of_an_empty_room_and_a_megabyte_of_a_busy_past() {
    for (had_company, most_bytes) in [(false, 100_000), (true, 1_400_000)] {
        on_both_transports(None, async |room| {
            let anna = room.join(0).await;
            if had_company {
                let ben = room.join(1).await;
                sleep(seconds(2)).await;
                ben.close().await;
                sleep(seconds(5)).await;
            }
            anna.stream("strokes", 300, 10_000, ms(100)).await;
            sleep(seconds(2)).await;
            let chloe = room.join(2).await;
            sleep(seconds(30)).await;
            let bytes = chloe.peer.stats().bytes_received;
            assert!(bytes < most_bytes, "{bytes}");
            assert_eq!(
                (chloe.read("strokes").len(), chloe.has_lagged()),
                (0, false)
            );
        });
    }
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
