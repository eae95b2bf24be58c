//! An author closes its peer, and what it has sent must stay in the room for the others.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join;
use tokio::time::sleep;

use super::super::{ms, seconds};
use super::bring_back;
use super::room::{on_both_transports, slowest};

#[test]
#[ignore = "slow"]
fn a_closing_author_stays_for_a_reader_if_the_member_that_confirmed_its_photo_has_failed() {
    let photo = "x".repeat(500_000);
    for (is_paused, is_killed) in [(false, false), (false, true), (true, false), (true, true)] {
        println!("Paused: {is_paused}, killed: {is_killed}");
        on_both_transports(None, async |room| {
            let [anna, chloe] = room.fill().await;
            room.bits_per_second.store(1_000_000, Relaxed);
            let ben = room.join(2).await;
            sleep(seconds(10)).await;
            ben.process.set_stopped(is_paused);
            anna.say(&photo).await;
            anna.flush().await.unwrap();
            match is_killed {
                true => chloe.go_away(),
                false => chloe.sleep(),
            }
            sleep(ms(100)).await;
            ben.process.set_stopped(false);
            anna.say("bye").await;
            anna.close().await;
            sleep(seconds(1)).await;
            let lengths = Vec::from_iter(ben.read("chat").iter().map(String::len));
            assert_eq!((lengths, ben.has_lagged()), (vec![photo.len(), 3], false));
        });
    }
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
            chloe.assert_chat(&chat[..0]);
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
