//! A member closes its peer while messages are under way.

use std::sync::atomic::Ordering::Relaxed;

use tokio::time::sleep;

use super::super::{ms, seconds};
use super::room::on_both_transports;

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
fn a_reader_that_closes_during_a_download_gets_lagged_only_if_its_tab_returns() {
    on_both_transports(None, async |room| {
        let [anna] = room.fill().await;
        room.bits_per_second.store(800_000, Relaxed);
        let ben = room.join(1).await;
        sleep(seconds(5)).await;
        anna.say(&"x".repeat(1_000_000)).await;
        sleep(seconds(2)).await;
        ben.close().await;
        sleep(seconds(1)).await;
        assert_eq!((ben.read("chat").len(), ben.has_lagged()), (0, false));
        let restored = room.restore(1, &ben).await;
        sleep(seconds(3)).await;
        assert!(restored.has_lagged());
    });
}
