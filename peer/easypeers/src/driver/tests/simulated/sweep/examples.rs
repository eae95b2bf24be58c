//! Chosen cases that once failed, and what healing must neither cost nor disturb.

use tokio::time::sleep;

use super::super::{ms, seconds, until};
use super::play::hit;
use super::room::{Device, Room};
use super::scenario::{Absence, Kind, Mishap, Pace, Setting, Setup};
use super::{check, simulate};
use crate::State;
use crate::simulation::Host;

fn assert_undisturbed(room: &Room) {
    for device in &room.devices {
        assert!(device.seen().leaves.is_empty());
    }
    assert!(room.is_whole() && room.devices[0].peer.is_host());
}

async fn announces(room: &Room) -> f64 {
    let series = r#"messages_received_total{kind="announce"}"#;
    room.trackers[0].metric(series).await
}

fn without_fallback(members: usize) -> Setup {
    Setup {
        setting: Setting::WebRtcOnly,
        ..Setup::new(members)
    }
}

/// Starts or ends a mishap for the members with even numbers.
fn hit_half(room: &Room, kind: Kind, begins: bool) {
    for victim in (0..room.devices.len()).step_by(2) {
        hit(room, victim, kind, 1, begins);
    }
}

/// The links between members with even and odd numbers.
fn links_between_halves(room: &Room) -> Vec<(usize, usize)> {
    let (even, odd): (Vec<&Device>, Vec<_>) =
        (room.devices.iter()).partition(|device| device.number % 2 == 0);
    let pairs = even
        .iter()
        .flat_map(|first| odd.iter().map(move |second| (first, second)));
    let linked = pairs.filter(|(first, second)| first.has_link_to(second));
    linked
        .map(|(first, second)| (first.number, second.number))
        .collect()
}

/// Both halves have all the links that they want, and the network lets only one pair reach across.
#[test]
#[ignore = "slow"]
fn the_only_link_between_two_full_halves_is_kept() {
    for seed in 1..=3 {
        simulate(|| async {
            let room = Room::open(Setup {
                seed,
                ..without_fallback(16)
            })
            .await;
            hit_half(&room, Kind::Partition, true);
            sleep(seconds(60)).await;
            assert_eq!(links_between_halves(&room), []);
            let links: usize = room
                .devices
                .iter()
                .map(|device| device.peer.wire_count())
                .sum();
            assert!(links >= 16 * 6 - 4, "{links} ends of links");
            Host::open_one_path();
            until("the halves", || room.is_whole()).await;
            let bridge = links_between_halves(&room);
            assert_eq!(bridge.len(), 1);
            for round in 0..60 {
                let line = format!("line {round}");
                assert!(room.devices[round % 16].say(&line).await);
                sleep(seconds(3)).await;
                assert!(room.has_read(&line), "{line}");
                assert_eq!(links_between_halves(&room), bridge);
            }
        });
    }
}

/// Only one member of the offline half gets back to the tracker, so the halves hang on its links.
#[test]
#[ignore = "slow"]
fn halves_of_a_new_room_stay_together_after_they_have_met_through_one_member() {
    simulate(|| async {
        let room = Room::open(without_fallback(16)).await;
        hit_half(&room, Kind::Offline, true);
        sleep(seconds(40)).await;
        for victim in (0..16).step_by(2) {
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
fn a_peer_backs_off_from_a_proxy_that_keeps_cutting_its_connections() {
    simulate(|| async {
        let room = Room::open(Setup::new(2)).await;
        let series = "connections_opened_total";
        let before = room.trackers[0].metric(series).await;
        for _ in 0..100 {
            room.devices[1].host.cut_websockets();
            sleep(seconds(3)).await;
        }
        let opened = room.trackers[0].metric(series).await - before;
        assert!((9.0..80.0).contains(&opened), "{opened} connections");
        assert_undisturbed(&room);
    });
}

#[test]
#[ignore = "slow"]
fn a_short_sleep_of_a_guest_does_not_delay_the_next_host() {
    for nap in [0, 3, 5, 9] {
        for members in [2, 3] {
            let mut scenario = Setup::new(members).with(Kind::Freeze, 0, 20_000);
            scenario.mishaps[0].at_ms = 1000 * (nap + 5);
            let nap = Mishap::new(Kind::Away(Absence::PAUSE), vec![members - 1], 1000 * nap);
            scenario.mishaps.push(nap);
            let removal = check(&scenario).removal;
            assert!(
                removal.is_some_and(|time| time < seconds(14)),
                "{scenario:?}"
            );
        }
    }
}

/// A stalled socket or attempt would take 5 s.
#[test]
#[ignore = "slow"]
fn a_member_that_wakes_waits_for_no_stalled_socket_or_attempt() {
    let sleep = Kind::Away(Absence::SLEEP);
    for (kind, length_ms) in [(sleep, 12_000), (sleep, 21_000), (Kind::Freeze, 66_000)] {
        let scenario = without_fallback(2).with(kind, 1, length_ms);
        let answer = check(&scenario).answer;
        assert!(answer < ms(3500), "{scenario:?}: {answer:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_member_whose_clock_is_fast_fetches_the_lines_that_it_has_missed() {
    let room = Setup {
        has_wrong_clocks: true,
        ..Setup::new(2)
    };
    for outage in 18..22 {
        let outcome = check(&room.with(Kind::Offline, 1, 1000 * outage));
        assert!(!outcome.trace.contains("lagged"));
    }
}

/// The clock of member 2 is slow by more than the age of the room.
#[test]
#[ignore = "slow"]
fn the_first_broadcast_of_a_distant_author_with_a_slow_clock_is_fetched() {
    for seed in 1..=4 {
        let setup = Setup {
            seed,
            has_wrong_clocks: true,
            pace: Pace::Quiet,
            ..Setup::new(20)
        };
        simulate(|| async {
            let room = Room::open(setup).await;
            let author = &room.devices[2];
            let is_distant = |device: &&Device| device.number != 2 && !device.has_link_to(author);
            let reader = room.devices.iter().find(is_distant).unwrap().number;
            hit(&room, reader, Kind::Offline, 1, true);
            sleep(seconds(20)).await;
            assert!(author.say("the only line").await);
            sleep(seconds(5)).await;
            hit(&room, reader, Kind::Offline, 1, false);
            sleep(seconds(15)).await;
            assert!(room.has_read("the only line"), "seed {seed}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_host_that_crashes_is_replaced_in_about_two_and_a_half_seconds() {
    for setting in [Setting::Default, Setting::Fallback, Setting::Cluster] {
        for members in [2, 3, 8] {
            let room = Setup {
                setting,
                ..Setup::new(members)
            };
            let removal = check(&room.with(Kind::Crash, 0, 3000)).removal;
            // The removal takes 2 s, and the successor then compares its state with its neighbours.
            assert!(removal.is_some_and(|time| time < ms(2650)), "{room:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn cut_sockets_a_new_network_and_a_restart_of_the_tracker_remove_nobody() {
    for setting in [Setting::Default, Setting::Fallback] {
        for (members, are_browsers) in [(2, false), (3, true), (8, false)] {
            let setup = Setup {
                setting,
                are_browsers,
                ..Setup::new(members)
            };
            println!("{setup:?}");
            simulate(|| async {
                let room = Room::open(setup).await;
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
                let room = Room::open(Setup::new(members)).await;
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
#[ignore = "slow"]
fn the_status_says_that_half_of_the_room_is_out_of_reach() {
    simulate(|| async {
        let room = Room::open(without_fallback(16)).await;
        // By now every member has announced to the full room.
        sleep(seconds(150)).await;
        let statuses = || room.devices.iter().map(|device| device.peer.status());
        hit_half(&room, Kind::Partition, true);
        sleep(seconds(60)).await;
        for status in statuses() {
            assert_eq!((status.state, status.code), (State::Degraded, "few_links"));
            assert!(
                status.reason.contains("8 members are out of reach"),
                "{status:?}"
            );
        }
        hit_half(&room, Kind::Partition, false);
        until("the halves", || room.is_whole()).await;
        sleep(seconds(1)).await;
        assert!(statuses().all(|status| !status.reason.contains("out of reach")));
    });
}

#[test]
#[ignore = "slow"]
fn one_lost_member_costs_fewer_announces_than_the_room_has_members() {
    let members = if super::is_full() { 200 } else { 24 };
    simulate(|| async {
        let room = Room::open(Setup::new(members)).await;
        sleep(seconds(30)).await;
        for (victim, mishap) in [(1, Kind::Crash), (2, Kind::Away(Absence::SLEEP))] {
            let before = announces(&room).await;
            hit(&room, victim, mishap, 1, true);
            sleep(seconds(30)).await;
            // This includes the regular announces of that time.
            let cost = announces(&room).await - before;
            println!("{mishap:?} among {members}: {cost} announces");
            assert!(cost <= members as f64);
        }
    });
}
