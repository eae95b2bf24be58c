//! The options `can_host` and `host_timeout`, and newcomers that arrive together, with the real driver and tracker.

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::{ms, seconds, until};
use super::case::{Case, Mishap, Setting};
use super::play::hit;
use super::room::{Device, Room};
use super::simulate;
use crate::simulation::Stack;
use crate::{Easypeers, JoinError};

fn with_timeout(setting: Setting, mishap: Mishap, members: usize) -> Case {
    Case {
        setting,
        host_timeout: Some(seconds(3)),
        ..Case::new(mishap, 0, members)
    }
}

/// Whether the guests reach each other without the host, which they may not in a new room. A guest whose only link leads
/// to a silent host cannot tell that from its own outage, so it does not rely on the timeout.
fn are_connected(guests: &[Device]) -> bool {
    let has_link = |from: &Device, to: &Device| {
        (from.peer.peers().iter()).any(|neighbor| neighbor.address == to.peer.address())
    };
    let (mut reached, mut rest) = (vec![&guests[0]], Vec::from_iter(&guests[1..]));
    while let Some(guest) = reached.pop() {
        reached
            .extend(rest.extract_if(.., |other| has_link(guest, other) && has_link(other, guest)));
    }
    rest.is_empty()
}

#[test]
fn a_host_with_a_timeout_of_three_seconds_steps_down_and_is_replaced_in_about_four() {
    for setting in [Setting::Default, Setting::Fallback, Setting::Cluster] {
        for mishap in [Mishap::Freeze, Mishap::Pause, Mishap::OneOffline] {
            for members in [2, 3, 8] {
                let case = with_timeout(setting, mishap, members);
                simulate(|| async {
                    let room = Room::open(case).await;
                    let (old, guests) = room.devices.split_first().unwrap();
                    until("links among the guests", || are_connected(guests)).await;
                    room.trace.note("the host falls silent");
                    hit(&room, 0, mishap, true);
                    let took = until("the next host", || {
                        guests.iter().any(|it| it.peer.is_host())
                    })
                    .await;
                    assert!(!old.peer.is_host(), "{case}");
                    let took =
                        took + until("the others", || Room::agree(&Vec::from_iter(guests))).await;
                    println!("{case}: {took:?}");
                    assert!(
                        (seconds(3)..ms(4600)).contains(&took),
                        "{case}: {took:?}\n{}",
                        room.trace.text.lock().unwrap()
                    );
                    hit(&room, 0, mishap, false);
                    until("the old host", || room.is_whole()).await;
                    assert!(!old.peer.is_host(), "{case}");
                });
            }
        }
    }
}

#[test]
fn a_host_with_a_timeout_keeps_its_role_while_the_tracker_restarts_and_guests_freeze() {
    for stack in [Stack::Browser, Stack::Native] {
        let case = Case {
            stack,
            ..with_timeout(Setting::Default, Mishap::Freeze, 4)
        };
        simulate(|| async {
            let room = Room::open(case).await;
            room.trackers[0].restart().await;
            for guest in 1..4 {
                hit(&room, guest, Mishap::Freeze, true);
                sleep(seconds(20)).await;
                hit(&room, guest, Mishap::Freeze, false);
                until("the guest", || room.is_whole()).await;
                assert!(room.devices[0].peer.is_host());
            }
        });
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
fn newcomers_that_join_a_new_room_together_have_one_host_when_they_have_joined() {
    for setting in [Setting::WebRtcOnly, Setting::Fallback, Setting::Cluster] {
        for members in [2, 2, 2, 3, 3] {
            let case = Case {
                setting,
                ..Case::new(Mishap::Crash, 0, members)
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
                println!("{case}: {:?}", began.elapsed());
                assert!(hosts.iter().all(|it| it.0 == hosts[0].0), "{case}");
            });
        }
    }
}
