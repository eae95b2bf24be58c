//! The options `can_host` and `host_timeout`, and newcomers that arrive together, with the real
//! driver and tracker.

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::{ms, seconds, until};
use super::play::hit;
use super::room::{Device, Room};
use super::scenario::{Absence, Kind, Setting, Setup};
use super::simulate;
use crate::{Easypeers, JoinError};

fn with_timeout(setting: Setting, members: usize) -> Setup {
    Setup {
        setting,
        host_timeout_ms: Some(3000),
        ..Setup::new(members)
    }
}

/// Whether the guests reach each other without the host, which they may not in a new room. A guest
/// whose only link leads to a silent host cannot tell that from its own outage, so it does not rely
/// on the timeout.
fn are_connected(guests: &[Device]) -> bool {
    let (mut reached, mut rest) = (vec![&guests[0]], Vec::from_iter(&guests[1..]));
    while let Some(guest) = reached.pop() {
        reached.extend(rest.extract_if(.., |other| {
            guest.has_link_to(other) && other.has_link_to(guest)
        }));
    }
    rest.is_empty()
}

#[test]
#[ignore = "slow"]
fn a_host_with_a_timeout_of_three_seconds_steps_down_and_is_replaced_in_about_four() {
    for setting in [Setting::Default, Setting::Fallback, Setting::Cluster] {
        for mishap in [Kind::Freeze, Kind::Away(Absence::PAUSE), Kind::Offline] {
            for members in [2, 3, 8] {
                let case = format!("{mishap:?} among {members}, {setting:?}");
                simulate(|| async {
                    let room = Room::open(with_timeout(setting, members)).await;
                    let (old, guests) = room.devices.split_first().unwrap();
                    until("links among the guests", || are_connected(guests)).await;
                    room.trace.note("the host falls silent");
                    hit(&room, 0, mishap, 1, true);
                    let took = until("the next host", || {
                        guests.iter().any(|guest| guest.peer.is_host())
                    })
                    .await;
                    assert!(!old.peer.is_host(), "{case}");
                    let took =
                        took + until("the others", || Room::agree(&Vec::from_iter(guests))).await;
                    println!("{case}: {took:?}");
                    assert!(
                        (seconds(3)..ms(4600)).contains(&took),
                        "{case}: {took:?}\n{}",
                        room.trace.text()
                    );
                    hit(&room, 0, mishap, 1, false);
                    until("the old host", || room.is_whole()).await;
                    assert!(!old.peer.is_host(), "{case}");
                });
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_host_with_a_timeout_keeps_its_role_while_the_tracker_restarts_and_guests_freeze() {
    for are_browsers in [true, false] {
        let case = Setup {
            are_browsers,
            ..with_timeout(Setting::Default, 4)
        };
        simulate(|| async {
            let room = Room::open(case).await;
            room.trackers[0].restart().await;
            for guest in 1..4 {
                hit(&room, guest, Kind::Freeze, 1, true);
                sleep(seconds(20)).await;
                hit(&room, guest, Kind::Freeze, 1, false);
                until("the guest", || room.is_whole()).await;
                assert!(room.devices[0].peer.is_host());
            }
        });
    }
}

/// The bytes that a member of an idle room sends on its links each second.
fn idle_bytes(setup: Setup) -> u64 {
    simulate(|| async {
        let room = Room::open(Setup { age: 60, ..setup }).await;
        let sent = || (room.devices.iter()).map(|device| device.peer.stats().bytes_sent);
        let before: u64 = sent().sum();
        sleep(seconds(120)).await;
        (sent().sum::<u64>() - before) / 120 / setup.members as u64
    })
}

/// A lease that ends before a crash is noticed needs heartbeats, which is why it is only an option.
#[test]
#[ignore = "slow"]
fn only_a_host_with_a_timeout_pays_for_heartbeats() {
    for members in [2, 20] {
        let [plain, leased] = [None, Some(2000)].map(|host_timeout_ms| {
            idle_bytes(Setup {
                host_timeout_ms,
                ..Setup::new(members)
            })
        });
        println!("{members} members: {plain} bytes a second each, and {leased} with a timeout");
        assert!(plain > 0 && plain * 11 / 10 < leased);
    }
}

#[test]
fn a_host_timeout_below_two_seconds_is_refused() {
    simulate(|| async {
        let joined = Easypeers::topic("sweep")
            .host_timeout(ms(1999))
            .join()
            .await;
        let Err(error @ JoinError::HostTimeout(_)) = joined else {
            panic!("{joined:?}");
        };
        let expected = "host_timeout is 1999 ms; it must be at least 2000 ms";
        assert_eq!(error.to_string(), expected);
    });
}

#[test]
#[ignore = "slow"]
fn newcomers_that_join_a_new_room_together_have_one_host_when_they_have_joined() {
    for setting in [Setting::WebRtcOnly, Setting::Fallback, Setting::Cluster] {
        for (seed, members) in (1..).zip([2, 2, 2, 3, 3]) {
            let case = Setup {
                seed,
                setting,
                ..Setup::new(members)
            };
            simulate(|| async {
                let room = Room::empty(case).await;
                let began = Instant::now();
                let hosts = join_all((0..members).map(async |number| {
                    let device = room.start(number).await;
                    device.peer.joined().await.unwrap();
                    (device.peer.host(), device)
                }));
                let hosts = hosts.await;
                println!("{case:?}: {:?}", began.elapsed());
                assert!(hosts.iter().all(|host| host.0 == hosts[0].0), "{case:?}");
            });
        }
    }
}
