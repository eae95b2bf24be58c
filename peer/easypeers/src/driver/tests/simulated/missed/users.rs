//! Two users log in with one identity, one after the other, as on a shared computer.

use tokio::time::sleep;

use super::super::seconds;
use super::room::on_both_transports;
use super::{LONG_PASSES, bring_back};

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
