//! Links through the tracker when a member's network changes or fails.

use super::*;

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_tab_in_three_rooms_stays_in_all_of_them_when_its_network_changes() {
    let tracker = RealTracker::start(|_| {});
    let tab = tracker.host(Line {
        latency: ms(150),
        ..Line::default()
    });
    tab.become_browser();
    let rooms = ["one", "two", "three"].map(|topic| Room::new(&tracker, topic, Udp::Works));
    let members = join_all(rooms.iter().map(async |room| {
        let mut people = room.fill(6, seconds(6)).await;
        people.push(room.join_on(tab.clone(), |_| {}).await);
        until("six links", || people[6].peer.wire_count() == 6).await;
        people
    }))
    .await;
    sleep(seconds(60)).await;
    tab.set_udp(Udp::Blocked);
    tab.change_network();
    sleep(seconds(90)).await;
    for (room, people) in rooms.iter().zip(&members) {
        room.assert_whole(people);
        assert_eq!(people[6].peer.wire_count(), 6);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_class_on_the_fallback_replaces_a_host_that_has_vanished_and_loses_no_line() {
    tracker::seed_choices(crate::simulation::chance::test_seed());
    let tracker = RealTracker::start(|_| {});
    let room = Room::new(&tracker, "class", Udp::Blocked);
    let people = room.fill(14, seconds(30)).await;
    sleep(seconds(60)).await;
    let (host, others) = people.split_first().unwrap();
    let tally = Tally::new(others, "chat");
    (room.reports.lock().unwrap().closed).insert(host.peer.address());
    host.host.set_down(true);
    for person in others {
        let chat = person.peer.channel_sender("chat").unwrap();
        chat.try_send(&"Is anybody there?".to_owned()).unwrap();
    }
    let successor = Some(others[0].peer.address());
    let is_replaced = || others.iter().all(|other| other.peer.host() == successor);
    let took = until("a new host", is_replaced).await;
    println!("{took:?}");
    assert!(took < seconds(14), "{took:?}");
    assert_eq!(tally.total(), 13 * 12);
    assert_eq!(room.reports.lock().unwrap().faults, [""; 0]);
}
