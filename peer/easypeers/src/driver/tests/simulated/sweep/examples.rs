//! Chosen cases that once failed, and what healing must neither cost nor disturb.

use tokio::time::sleep;

use super::super::{ms, seconds, until};
use super::case::{Case, Mishap, Setting};
use super::play::hit;
use super::room::Room;
use super::{measure, simulate};
use crate::State;
use crate::simulation::Stack;

fn assert_undisturbed(room: &Room) {
    for device in &room.devices {
        assert!(device.seen.lock().unwrap().left.is_empty());
    }
    assert!(room.is_whole() && room.devices[0].peer.is_host());
}

async fn announces(room: &Room) -> f64 {
    let series = r#"messages_received_total{kind="announce"}"#;
    room.trackers[0].metric(series).await
}

/// Only one member of the offline half gets back to the tracker, so the halves hang on its links.
#[test]
fn halves_of_a_new_room_stay_together_after_they_have_met_through_one_member() {
    let case = Case {
        setting: Setting::WebRtcOnly,
        ..Case::new(Mishap::HalfOffline, 40, 16)
    };
    simulate(|| async {
        let room = Room::open(case).await;
        for victim in case.victims() {
            hit(&room, victim, case.mishap, true);
        }
        sleep(seconds(40)).await;
        for victim in case.victims() {
            room.devices[victim].host.set_partition(0, victim != 2);
        }
        until("the halves", || room.is_whole()).await;
        for round in 0..40 {
            let line = format!("line {round}");
            assert!(room.devices[round % 16].say(&line).await);
            sleep(seconds(2)).await;
            assert!(room.has_read(&line), "{line}");
        }
    });
}

#[test]
fn a_short_sleep_of_a_guest_does_not_delay_the_next_host() {
    for nap in [0, 3, 5, 9] {
        for members in [2, 3] {
            let case = Case {
                nap,
                ..Case::new(Mishap::Freeze, 20, members)
            };
            let replacement = measure(case).replacement;
            assert!(replacement.is_some_and(|it| it < seconds(14)), "{case}");
        }
    }
}

/// The answer usually takes 1 to 2.6 s, and a second more if the first offer is ignored. A stalled socket or attempt takes 5 s.
#[test]
fn a_member_that_wakes_waits_for_no_stalled_socket_or_attempt() {
    for (mishap, seconds) in [
        (Mishap::Sleep, 12),
        (Mishap::Sleep, 21),
        (Mishap::Freeze, 66),
    ] {
        let case = Case {
            setting: Setting::WebRtcOnly,
            hits_host: false,
            ..Case::new(mishap, seconds, 2)
        };
        assert!(measure(case).answer < ms(4800), "{case}");
    }
}

#[test]
fn a_member_whose_clock_is_fast_fetches_the_lines_that_it_has_missed() {
    for outage in 18..22 {
        let case = Case {
            has_wrong_clocks: true,
            hits_host: false,
            ..Case::new(Mishap::OneOffline, outage, 2)
        };
        assert!(measure(case).missed_lines < seconds(15), "{case}");
    }
}

#[test]
fn a_host_that_crashes_is_replaced_within_two_and_a_half_seconds() {
    for setting in [Setting::Default, Setting::Fallback, Setting::Cluster] {
        for members in [2, 3, 8] {
            let case = Case {
                setting,
                ..Case::new(Mishap::Crash, 3, members)
            };
            let replacement = measure(case).replacement;
            assert!(replacement.is_some_and(|it| it < ms(2500)), "{case}");
        }
    }
}

#[test]
fn cut_sockets_a_new_network_and_a_restart_of_the_tracker_remove_nobody() {
    for setting in [Setting::Default, Setting::Fallback] {
        for (members, stack) in [(2, Stack::Native), (3, Stack::Browser), (8, Stack::Native)] {
            let case = Case {
                setting,
                stack,
                ..Case::new(Mishap::Crash, 0, members)
            };
            println!("{case}");
            simulate(|| async {
                let room = Room::open(case).await;
                // The tracker takes this for a crash, and says so.
                room.devices[0].host.cut_websockets();
                sleep(seconds(70)).await;
                assert_eq!(room.trackers[0].metric("peers_gone_total").await, 1.0);
                assert_undisturbed(&room);
                for device in &room.devices {
                    device.host.cut_websockets();
                    sleep(ms(60)).await;
                }
                sleep(seconds(70)).await;
                assert_undisturbed(&room);
                room.trackers[0].restart().await;
                sleep(seconds(70)).await;
                assert_undisturbed(&room);
                room.devices[0].host.change_network();
                sleep(seconds(30)).await;
                assert_undisturbed(&room);
            });
        }
    }
}

/// A phone closes the sockets of a tab that goes to the background, and stops its scripts.
#[test]
fn a_host_that_was_taken_for_crashed_returns_as_a_guest() {
    for members in [2, 3] {
        for pause_ms in [2500, 3500, 4500] {
            simulate(|| async {
                let room = Room::open(Case::new(Mishap::Pause, 0, members)).await;
                let [host, next] = [&room.devices[0], &room.devices[1]];
                host.process.set_stopped(true);
                host.host.cut_websockets();
                sleep(ms(pause_ms)).await;
                assert!(next.peer.is_host());
                host.process.set_stopped(false);
                for _ in 0..200 {
                    sleep(ms(50)).await;
                    assert!(next.peer.is_host(), "{members} members, {pause_ms} ms");
                }
                assert!(room.is_whole());
            });
        }
    }
}

#[test]
fn the_status_says_that_half_of_the_room_is_out_of_reach() {
    let case = Case {
        setting: Setting::WebRtcOnly,
        ..Case::new(Mishap::Partition, 0, 16)
    };
    simulate(|| async {
        let room = Room::open(case).await;
        // By now every member has announced to the full room.
        sleep(seconds(150)).await;
        let statuses = || room.devices.iter().map(|it| it.peer.status());
        for victim in case.victims() {
            hit(&room, victim, case.mishap, true);
        }
        sleep(seconds(60)).await;
        for status in statuses() {
            assert_eq!((status.state, status.code), (State::Degraded, "few_links"));
            assert!(
                status.reason.contains("8 members are out of reach"),
                "{status:?}"
            );
        }
        for victim in case.victims() {
            hit(&room, victim, case.mishap, false);
        }
        until("the halves", || room.is_whole()).await;
        sleep(seconds(1)).await;
        assert!(statuses().all(|it| !it.reason.contains("out of reach")));
    });
}

#[test]
fn one_lost_member_costs_fewer_announces_than_the_room_has_members() {
    let members = if super::is_full() { 200 } else { 24 };
    simulate(|| async {
        let room = Room::open(Case::new(Mishap::Crash, 0, members)).await;
        sleep(seconds(30)).await;
        for (victim, mishap) in [(1, Mishap::Crash), (2, Mishap::Sleep)] {
            let before = announces(&room).await;
            hit(&room, victim, mishap, true);
            sleep(seconds(30)).await;
            // This includes the regular announces of that time.
            let cost = announces(&room).await - before;
            println!("{mishap:?} among {members}: {cost} announces");
            assert!(cost <= members as f64);
        }
    });
}
