//! Absences that users of phones have met, with the times that the guide gives for them.

use tokio::time::{Instant, sleep, timeout};

use super::super::{ms, seconds, until};
use super::activity;
use super::play::hit;
use super::room::Room;
use super::scenario::{Absence, Kind, Mishap, Network, Pace, Page, Setting, Setup, Sockets};
use super::{check, simulate};

const APP_SWITCH: Kind = Kind::Away(Absence::APP_SWITCH);

fn rooms(members: usize) -> [Setup; 2] {
    [Setting::Default, Setting::Fallback].map(|setting| Setup {
        setting,
        ..Setup::new(members)
    })
}

#[test]
fn a_guest_that_switches_apps_reads_what_the_only_other_member_has_sent() {
    for room in rooms(2) {
        for length_ms in [6000, 30_000, 180_000] {
            let outcome = check(&room.with(APP_SWITCH, 1, length_ms));
            let took = outcome.missed_lines.max(outcome.answer);
            assert!(took <= seconds(3), "{room:?}, {length_ms} ms: {took:?}");
            assert!(!outcome.trace.contains("lagged"));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_member_that_is_away_for_longer_than_messages_are_kept_is_told() {
    for room in rooms(2).into_iter().chain(rooms(3)) {
        let outcome = check(&room.with(APP_SWITCH, 1, 330_000));
        assert!(outcome.trace.contains("1 has lagged"));
    }
}

#[test]
#[ignore = "slow"]
fn a_host_that_may_have_been_replaced_does_not_act_when_it_wakes() {
    for room in rooms(2).into_iter().chain(rooms(3)) {
        for (page, length_ms) in [
            (Page::Visible, 1500),
            (Page::Visible, 2200),
            (Page::Visible, 3500),
            (Page::JustHidden, 4000),
            (Page::JustHidden, 9000),
        ] {
            let absence = Absence {
                page,
                drops_packets: true,
                ..Absence::APP_SWITCH
            };
            check(&room.with(Kind::Away(absence), 0, length_ms));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_host_that_changes_its_network_stays_the_host() {
    for setting in Setting::ALL {
        for members in [2, 3, 12] {
            let room = Setup {
                setting,
                ..Setup::new(members)
            };
            let kind = Kind::NewNetwork {
                closes_sockets: true,
            };
            assert_eq!(check(&room.with(kind, 0, 700)).host, Some(0), "{room:?}");
        }
    }
}

#[test]
fn the_only_guest_gets_no_error_when_its_host_is_away_or_killed() {
    for room in rooms(2) {
        check(&room.with(APP_SWITCH, 0, 20_000));
        check(&room.with(Kind::Crash, 0, 20_000));
    }
}

#[test]
#[ignore = "slow"]
fn a_hidden_guest_of_a_busy_room_is_back_within_three_seconds() {
    for room in rooms(3) {
        let room = Setup {
            pace: Pace::Busy,
            ..room
        };
        for length_ms in [12_000, 22_000, 28_000] {
            let outcome = check(&room.with(APP_SWITCH, 2, length_ms));
            assert!(
                outcome.answer <= seconds(3),
                "{room:?}: {:?}",
                outcome.answer
            );
            assert!(outcome.named_hosts[2].iter().all(|host| *host == 0));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_hidden_page_leaves_after_twelve_seconds_and_not_after_ten() {
    for room in rooms(2).into_iter().chain(rooms(4)) {
        for sockets in [Sockets::Open, Sockets::Closed] {
            let kind = Kind::Away(Absence {
                sockets,
                ..Absence::APP_SWITCH
            });
            for victim in [0, 1] {
                assert_eq!(check(&room.with(kind, victim, 10_000)).removal, None);
                let removal = check(&room.with(kind, victim, 20_000)).removal;
                // The probes alone may need this long to find a page whose connections stay open.
                let frozen = check(&room.with(Kind::Away(Absence::PAUSE), victim, 20_000)).removal;
                let limit = frozen.unwrap().max(seconds(13)) + ms(500);
                assert!(
                    removal.is_some_and(|time| time < limit),
                    "{room:?}: {removal:?}"
                );
            }
        }
    }
}

#[test]
fn a_host_that_is_killed_after_an_app_switch_is_no_longer_taken_for_hidden() {
    for room in rooms(2).into_iter().chain(rooms(3)) {
        for changes_network in [false, true] {
            let absence = Absence {
                changes_network,
                ..Absence::APP_SWITCH
            };
            let mut scenario = room.with(Kind::Away(absence), 0, 2000);
            // The room ignores hints about a member for a minute after a wrong one.
            scenario.mishaps.push(Mishap {
                at_ms: 70_000,
                ..Mishap::new(Kind::Crash, vec![0], 20_000)
            });
            let removal = check(&scenario).removal.unwrap();
            assert!(removal < seconds(5), "{scenario:?}: {removal:?}");
        }
    }
}

#[test]
fn a_file_that_is_chosen_during_half_a_minute_in_the_file_picker_arrives() {
    for setup in rooms(2) {
        simulate(|| async {
            let room = Room::open(setup).await;
            let [receiver, sender] = [&room.devices[0], &room.devices[1]];
            sender.hide();
            sleep(ms(300)).await;
            hit(&room, 1, APP_SWITCH, 0, true);
            sender.host.cut_websockets();
            sleep(seconds(30)).await;
            hit(&room, 1, APP_SWITCH, 0, false);
            sleep(ms(100)).await;
            assert_eq!(sender.peer.members().len(), 1);
            activity::upload(sender, receiver).done().await.unwrap();
            assert!(sender.seen().leaves.is_empty());
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_file_goes_on_after_either_side_was_away_for_ten_seconds() {
    for room in rooms(2).into_iter().chain(rooms(3)) {
        for victim in [0, 1] {
            let room = Setup {
                network: Network::Narrow,
                ..room
            };
            let mut scenario = room.with(APP_SWITCH, victim, 10_000);
            scenario.mishaps[0].at_ms = 3000;
            scenario.mishaps.push(Mishap::new(Kind::Upload, vec![0], 0));
            assert!(check(&scenario).has_uploaded, "{scenario:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_host_with_a_timeout_takes_its_role_back_when_its_only_guest_wakes() {
    for room in rooms(2) {
        let room = Setup {
            host_timeout_ms: Some(3000),
            ..room
        };
        for page in [Page::Visible, Page::JustHidden] {
            for length_ms in [3000, 4000, 6000, 9000] {
                let kind = Kind::Away(Absence {
                    page,
                    ..Absence::PAUSE
                });
                assert_eq!(check(&room.with(kind, 1, length_ms)).host, Some(0));
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_host_with_a_timeout_keeps_its_role_behind_a_file_and_a_long_round_trip() {
    for network in [Network::Narrow, Network::Distant] {
        for sender in [0, 1] {
            let room = Setup {
                network,
                host_timeout_ms: Some(if network == Network::Narrow {
                    3000
                } else {
                    2000
                }),
                ..Setup::new(2)
            };
            let outcome = check(&room.with(Kind::Upload, sender, 0));
            let (_, during_upload) = outcome.trace.split_once("Begin").unwrap();
            assert!(!during_upload.contains("is the host"), "{}", outcome.trace);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_large_value_is_sent_at_once_although_the_last_member_closes() {
    for delay_ms in (0..150).step_by(10) {
        simulate(|| async {
            let room = Room::open(Setup::new(2)).await;
            let [anna, ben] = [&room.devices[0], &room.devices[1]];
            let channel = anna.peer.channel_sender::<String>("photos").unwrap();
            let leaving = ben.peer.clone();
            ben.process.spawn(async move { leaving.close().await });
            sleep(ms(delay_ms)).await;
            let (began, photo) = (Instant::now(), "x".repeat(200_000));
            for result in futures_util::future::join_all([0; 3].map(|_| channel.send(&photo))).await
            {
                assert_eq!(result, Ok(()), "{delay_ms} ms");
            }
            assert!(
                began.elapsed() < seconds(2),
                "{delay_ms} ms: {:?}",
                began.elapsed()
            );
        });
    }
}

#[test]
fn a_creator_that_returns_from_sending_the_link_leaves_the_role_to_the_friend() {
    simulate(|| async {
        let mut room = Room::empty(Setup::new(2)).await;
        room.devices.push(room.start(0).await);
        sleep(seconds(5)).await;
        room.devices[0].hide();
        hit(&room, 0, APP_SWITCH, 0, true);
        room.devices[0].host.cut_websockets();
        sleep(seconds(3)).await;
        room.devices.push(room.start(1).await);
        sleep(seconds(4)).await;
        hit(&room, 0, APP_SWITCH, 0, false);
        until("the room", || room.is_whole()).await;
        assert_eq!(
            room.devices[1].seen().roles,
            [true],
            "{}",
            room.trace.text()
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_member_that_has_missed_more_than_four_mebibytes_is_told() {
    for setup in rooms(2).into_iter().chain(rooms(3)) {
        for (count, has_lagged) in [(340, false), (450, true)] {
            simulate(|| async {
                let room = Room::open(setup).await;
                let [sender, reader] = [&room.devices[0], &room.devices[1]];
                let channel = sender.peer.channel_sender::<String>("photos").unwrap();
                let (_, mut photos) = reader.peer.channel::<String>("photos").unwrap();
                reader.hide();
                sleep(ms(300)).await;
                hit(&room, 1, APP_SWITCH, 0, true);
                reader.host.cut_websockets();
                sleep(seconds(20)).await;
                for number in 0..count {
                    let photo = format!("{number:010000}");
                    sender.process.run(channel.send(&photo)).await.unwrap();
                    sleep(ms(100)).await;
                }
                hit(&room, 1, APP_SWITCH, 0, false);
                let mut received = Vec::new();
                while let Ok(Some(photo)) = timeout(seconds(30), photos.next()).await {
                    received.extend(photo.map(|photo| photo.value.parse::<usize>().unwrap()));
                }
                let what = format!("{setup:?}: {received:?}");
                assert_eq!(reader.seen().has_lagged, has_lagged, "{what}");
                assert_eq!(received.len() < count, has_lagged, "{what}");
                assert!(
                    received.ends_with(&Vec::from_iter(count - 340..count)),
                    "{what}"
                );
            });
        }
    }
}
