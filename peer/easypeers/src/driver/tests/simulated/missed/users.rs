//! Missed messages keep their author's user and role, and follow the reader's pass.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join;
use tokio::time::sleep;

use super::super::workloads::backend::Backend;
use super::super::{ms, seconds, until};
use super::room::on_both_transports;
use super::{LONG_PASSES, NOTHING, RETURN_TIME, bring_back};
use crate::{Options, User};

#[test]
#[ignore = "slow"]
fn missed_lines_keep_their_users_after_an_identity_has_returned_as_another_user() {
    for (first_closes, second_closes, witness_closes) in [
        (true, false, false),
        (false, false, false),
        (true, true, false),
        (true, false, true),
    ] {
        println!("Who closes: {first_closes}, {second_closes}, {witness_closes}");
        on_both_transports(LONG_PASSES, async |room| {
            let [chloe, anna, ben] = room.fill().await;
            let first = anna.peer.me().user;
            ben.go_away();
            sleep(seconds(10)).await;
            anna.say("first").await;
            sleep(seconds(1)).await;
            match first_closes {
                true => anna.close().await,
                false => anna.sleep(),
            }
            let backend = room.backend.as_ref().unwrap();
            backend.handed_on.set(anna.peer.address()).unwrap();
            let successor = room.join(1).await;
            let second = successor.peer.me().user;
            assert_ne!(first, second);
            successor.say("second").await;
            sleep(seconds(5)).await;
            if second_closes {
                successor.close().await;
            }
            if witness_closes {
                chloe.close().await;
            }
            sleep(seconds(5)).await;
            bring_back(&ben).await;
            ben.assert_chat(&["first", "second"]);
            let users = Vec::from_iter(ben.received("chat").into_iter().map(|line| line.user));
            assert_eq!(users, [first, second]);
        });
    }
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
fn missed_lines_do_not_wait_for_the_join_of_a_blocked_author() {
    on_both_transports(None, async |room| {
        let [anna, ben, chloe] = room.fill().await;
        ben.peer.block(anna.peer.address());
        sleep(seconds(5)).await;
        ben.go_away();
        sleep(seconds(20)).await;
        anna.say("muted").await;
        chloe.say("heard").await;
        sleep(seconds(2)).await;
        ben.come_back();
        ben.first_link().await;
        sleep(seconds(1)).await;
        ben.assert_chat(&["heard"]);
    });
}
