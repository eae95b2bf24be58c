//! A firewall blocks UDP, so all links go through the tracker.

use tracker::settings::FallbackBudget;

use super::*;
use crate::{ChannelOptions, Value};

const CLASS_SIZE: u32 = 30;

/// The time between two lines of a class's chat.
const CHAT_INTERVAL: Duration = seconds(10);

/// Sends lines of 100 bytes, each from another person. Returns how many deliveries that must cause.
async fn chat(people: &[Person], lines: usize, pause: Duration) -> usize {
    for line in 0..lines {
        let author = &people[line * 11 % people.len()].peer;
        let chat = author.channel_sender("chat").unwrap();
        chat.send(&"x".repeat(98)).await.unwrap();
        sleep(pause).await;
    }
    lines * (people.len() - 1)
}

/// The class chats, the teacher's cursor moves at 30 Hz, and each person posts a photo. Returns
/// when `time` has passed, and asserts that every line has arrived before the next one was sent.
async fn lesson(people: &[Person], time: Duration, photo_size: usize) {
    let tally = Tally::new(people, "chat");
    let cursor = people[0].peer.channel_sender("cursor").unwrap();
    let point = async {
        for x in 0..=u32::MAX {
            let latest = ChannelOptions::latest("teacher");
            cursor.try_send_with(&[x, x], latest).unwrap();
            sleep(seconds(1) / 30).await;
        }
    };
    let post = paced(CLASS_SIZE, ms(100), async |number| {
        let photos = people[number as usize].peer.channel_sender("photos");
        let photo = Value::Bytes(vec![number as u8; photo_size].into());
        photos.unwrap().try_send(&photo).unwrap();
    });
    let talk = async {
        for line in 0..time.as_secs() / CHAT_INTERVAL.as_secs() {
            let author = &people[line as usize * 11 % people.len()].peer;
            let chat = author.channel_sender("chat").unwrap();
            chat.try_send(&"x".repeat(98)).unwrap();
            sleep(CHAT_INTERVAL).await;
            let expected = (line as usize + 1) * (people.len() - 1);
            assert_eq!(tally.total(), expected, "after line {line}");
        }
    };
    tokio::select! {
        () = point => unreachable!(),
        _ = async { tokio::join!(post, talk) } => {}
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_lesson_with_chat_a_cursor_and_photos_fits_into_the_default_budget() {
    let tracker = RealTracker::start(|_| {});
    let room = Room::new(&tracker, "lesson", Udp::Blocked);
    let people = room.fill(CLASS_SIZE, seconds(30)).await;
    let (photos, cursor) = (Tally::new(&people, "photos"), Tally::new(&people, "cursor"));
    let time = size(seconds(10), seconds(45 * 60));
    lesson(&people, time, size(20_000, 400_000)).await;
    let all = (CLASS_SIZE * (CLASS_SIZE - 1)) as usize;
    let took = until("the photos", || photos.total() == all).await;
    assert!(took < seconds(30), "{took:?}");
    assert!(cursor.total() as u64 > 20 * time.as_secs() * u64::from(CLASS_SIZE - 1));
    room.assert_undisturbed(&people);
    assert_no_limit_was_met(&tracker).await;
    let left = tracker.metric("fallback_allowance_bytes").await;
    let most = tracker.metric("fallback_allowance_limit_bytes").await;
    println!("the allowance has fallen by {:.0} MB", (most - left) / 1e6);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn with_a_hundredth_of_the_budget_a_lesson_is_slow_and_its_room_stays_whole() {
    const FALLBACK_BUDGET_BYTES: u64 = (80 << 30) / 100;
    let budget = Some(FallbackBudget::Bytes(FALLBACK_BUDGET_BYTES));
    let (tracker, start) = (
        RealTracker::start(|settings| settings.fallback_budget = budget),
        Instant::now(),
    );
    let room = Room::new(&tracker, "lesson", Udp::Blocked);
    let mut people = room.fill(CLASS_SIZE, seconds(30)).await;
    lesson(&people, size(seconds(60), seconds(45 * 60)), 400_000).await;
    room.assert_whole(&people);
    for person in &people {
        let status = person.peer.status();
        assert_eq!(status.code, "connected");
        assert!(status.reason.contains("--fallback-budget"), "{status:?}");
    }

    // One address may have a twentieth of the budget at once, and all of the refill.
    let carried = tracker.metric("fallback_forwarded_bytes_total").await;
    let refill = 0.9 * start.elapsed().as_secs_f64() / (30.0 * 86_400.0);
    let left = tracker.metric("fallback_allowance_bytes").await;
    let left = left - FALLBACK_BUDGET_BYTES as f64 * 0.05;
    println!("the tracker has carried {:.1} MB", carried / 1e6);
    println!("the class has {:.1} MB left", left / 1e6);
    assert!(
        carried <= FALLBACK_BUDGET_BYTES as f64 * (0.05 + refill),
        "{carried}"
    );

    people.push(room.join().await);
    let newcomer = &people[CLASS_SIZE as usize].peer;
    let took = until("a link", || newcomer.wire_count() > 0).await;
    assert!(took < seconds(10), "{took:?}");
    know_each_other(&people).await;
    room.assert_whole(&people);
}

/// Rooms of these sizes fill within half a minute, and then each person says something.
async fn school(tracker: RealTracker, sizes: &[u32]) {
    let rooms =
        (0..sizes.len()).map(|index| Room::new(&tracker, &format!("room {index}"), Udp::Blocked));
    let rooms: Vec<_> = rooms.collect();
    let classes = join_all(rooms.iter().zip(sizes).map(async |(room, size)| {
        let people = room.fill(*size, seconds(30)).await;
        let tally = Tally::new(&people, "chat");
        let expected = chat(&people, people.len(), seconds(1)).await;
        sleep(seconds(10)).await;
        assert_eq!(tally.total(), expected);
        people
    }))
    .await;
    for (room, people) in rooms.iter().zip(&classes) {
        room.assert_undisturbed(people);
        assert!(
            people
                .iter()
                .all(|person| person.peer.status().code == "connected")
        );
    }
    assert_no_limit_was_met(&tracker).await;
    println!("{} sockets", tracker.metric("fallback_sockets").await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_school_has_rooms_of_seven_and_of_thirty_behind_one_address() {
    let (groups, classes) = size((13, 1), (30, 3));
    let sizes = [vec![7; groups], vec![CLASS_SIZE; classes]].concat();
    school(RealTracker::start(|_| {}), &sizes).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "a measurement that takes minutes"]
async fn a_thousand_people_share_one_address() {
    // On a machine with a low limit of open files, the default would leave the fallback too few of
    // them.
    let tracker = RealTracker::start(|settings| settings.max_connections = 5000);
    school(tracker, &[vec![7; 142], vec![6]].concat()).await;
}

/// The simulated network counts an acknowledgement for every packet, so real TCP needs less.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_class_costs_the_tracker_few_sockets_and_bytes() {
    tracker::seed_choices(crate::simulation::chance::test_seed());
    let tracker = RealTracker::start(|_| {});
    let room = Room::new(&tracker, "class", Udp::Blocked);
    let people = room.fill(CLASS_SIZE, seconds(30)).await;
    let tally = Tally::new(&people, "chat");
    // The first line of each author is flooded.
    let first = chat(&people, people.len(), seconds(1)).await;
    sleep(seconds(45)).await;
    let bytes = || {
        people
            .iter()
            .map(|person| person.host.tracker_bytes())
            .sum::<usize>()
    };
    let before = bytes();
    sleep(seconds(60)).await;
    let (at_rest, before) = ((bytes() - before) / 60, bytes());
    let expected = first + chat(&people, 30, seconds(1)).await;
    let for_a_line = (bytes() - before) / 30 - at_rest;
    let sockets = tracker.metric("fallback_sockets").await + f64::from(CLASS_SIZE);
    println!("{sockets} sockets, {at_rest} bytes a second at rest, {for_a_line} bytes for a line");
    room.assert_undisturbed(&people);
    assert_eq!(tally.total(), expected);
    assert!(sockets <= 150.0 && at_rest < 14_000 && for_a_line < 50_000);
}
