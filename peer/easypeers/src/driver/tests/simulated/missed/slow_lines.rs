//! One member has a slow or long line. It must not download messages twice, or delay the others.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::{join, join_all, join3};
use tokio::time::sleep;

use super::super::{ms, seconds, until};
use super::room::{Person, on_both_transports, slowest};
use crate::ChannelOptions;

#[test]
#[ignore = "slow"]
fn a_reader_at_250_kilobits_catches_up_after_a_burst_a_freeze_or_an_absence() {
    for (links, bytes, pause) in [(6, 15_000, 1000), (3, 3000, 200)] {
        for trouble in ["burst", "freeze", "absence"] {
            on_both_transports(None, async |room| {
                room.max_peers.store(links, Relaxed);
                let others: [Person; 6] = room.fill().await;
                room.bits_per_second.store(250_000, Relaxed);
                let dora = room.join(6).await;
                sleep(seconds(20)).await;
                let near = dora.peer.peers();
                let is_far =
                    |other: &&Person| near.iter().all(|peer| peer.address != other.peer.address());
                let anna = others.iter().find(is_far).unwrap_or(&others[0]);
                let (count, before) = (60_000 / pause, dora.peer.stats().bytes_received);
                let burst = if trouble == "burst" { count / 10 } else { 0 };
                let make_trouble = async {
                    sleep(seconds(3)).await;
                    anna.stream("burst", burst, bytes, ms(1)).await;
                    match trouble {
                        "freeze" => dora.process.set_stopped(true),
                        "absence" => dora.go_away(),
                        _ => return,
                    }
                    sleep(seconds(if trouble == "freeze" { 4 } else { 15 })).await;
                    dora.come_back();
                };
                let stream = anna.stream("stream", count, bytes, ms(pause.into()));
                let (sent, ()) = join(stream, make_trouble).await;
                sleep(seconds(2)).await;
                let latency = dora.latencies(&sent).pop().unwrap();
                let copies = (dora.peer.stats().bytes_received - before) as f64
                    / f64::from(burst + count)
                    / (bytes + 250) as f64;
                let case = format!("{links} links, {trouble}: {latency:?}, {copies} copies");
                assert!(latency < seconds(2) && copies < 1.5, "{case}");
                assert!(slowest(&dora, &sent) < seconds(30), "{case}");
            });
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_forwarder_with_a_slow_uplink_delays_the_others_by_less_than_a_second() {
    for (slow, bits_per_second) in [(1, 160_000.0), (3, 64_000.0)] {
        on_both_transports(None, async |room| {
            room.max_peers.store(3, Relaxed);
            let mut people = Vec::from(room.fill::<8>().await);
            sleep(seconds(40)).await;
            let slow = people.remove(slow);
            slow.host.limit_uplink(bits_per_second);
            let streams = (people.iter()).map(|author| author.stream("a", 60, 2000, ms(200)));
            let streams = join_all(streams).await;
            sleep(seconds(1)).await;
            for reader in &people {
                for sent in (streams.iter()).filter(|sent| sent.author != reader.peer.address()) {
                    let latency = slowest(reader, sent);
                    assert!(latency < seconds(1), "{latency:?}");
                }
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_reader_on_a_long_line_does_not_fetch_the_values_that_small_ones_have_overtaken() {
    on_both_transports(None, async |room| {
        let [ben, _chloe, _dora] = room.fill().await;
        room.latency_ms.store(600, Relaxed);
        let anna = room.join(3).await;
        sleep(seconds(20)).await;
        let before = anna.peer.stats().bytes_received;
        let work = async |author: &Person| {
            let chat = author.stream("chat", 20, 50, ms(300));
            let photos = author.stream("photos", 3, 200_000, seconds(2));
            join3(chat, photos, author.stream("strokes", 300, 2000, ms(5))).await
        };
        let (_, (chat, photos, strokes)) = join(work(&anna), work(&ben)).await;
        sleep(seconds(20)).await;
        assert!(slowest(&anna, &chat) < ms(2500));
        assert!(slowest(&anna, &photos).max(slowest(&anna, &strokes)) < seconds(15));
        let copies = (anna.peer.stats().bytes_received - before) as f64 / 1_200_000.0;
        assert!(copies < 1.12, "{copies}");
    });
}

#[test]
#[ignore = "slow"]
fn authors_do_not_take_a_busy_forwarder_for_a_slow_uplink_of_their_own() {
    on_both_transports(None, async |room| {
        let people = room.fill::<6>().await;
        sleep(seconds(20)).await;
        let streams = people.iter().map(|person| {
            person.host.limit_uplink(1_600_000.0);
            person.stream("strokes", 60, 4000, ms(200))
        });
        let streams = join_all(streams).await;
        sleep(seconds(1)).await;
        for reader in &people {
            for sent in streams
                .iter()
                .filter(|sent| sent.author != reader.peer.address())
            {
                let (last, worst) = (reader.latencies(sent).pop().unwrap(), slowest(reader, sent));
                assert!(last < ms(500) && worst < seconds(1), "{last:?}, {worst:?}");
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn an_author_with_a_slow_uplink_keeps_up_wherever_it_is_in_the_tree() {
    for author in 0..10 {
        on_both_transports(None, async |room| {
            let mut readers = Vec::from(room.fill::<10>().await);
            sleep(seconds(20)).await;
            let anna = readers.remove(author);
            anna.host.limit_uplink(800_000.0);
            let strokes = anna.stream("strokes", 120, 3000, ms(100)).await;
            sleep(seconds(1)).await;
            for reader in &readers {
                let (last, worst) = (
                    reader.latencies(&strokes).pop().unwrap(),
                    slowest(reader, &strokes),
                );
                assert!(
                    last < ms(500) && worst < seconds(4),
                    "{author}: {last:?}, {worst:?}"
                );
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_author_whose_uplink_has_no_room_for_six_copies_keeps_up() {
    for (bytes, pause) in [(2000, 50), (12_000, 300)] {
        on_both_transports(None, async |room| {
            let [anna, readers @ ..] = room.fill::<9>().await;
            sleep(seconds(20)).await;
            anna.host.limit_uplink(1_250_000.0);
            let stream = anna.stream("strokes", 30_000 / pause, bytes, ms(pause.into()));
            let (strokes, chat) = join(stream, anna.stream("chat", 60, 50, ms(500))).await;
            sleep(seconds(1)).await;
            for reader in &readers {
                let last = reader.latencies(&strokes).pop().unwrap();
                let worst = slowest(reader, &strokes).max(slowest(reader, &chat));
                assert!(last < ms(500) && worst < seconds(5), "{last:?}, {worst:?}");
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_author_whose_uplink_has_no_room_for_six_copies_keeps_its_latest_value_current() {
    on_both_transports(None, async |room| {
        let [anna, readers @ ..] = room.fill::<9>().await;
        sleep(seconds(20)).await;
        anna.host.limit_uplink(1_250_000.0);
        for number in 0..600 {
            let (world, latest) = (format!("{number:2000}"), ChannelOptions::latest("world"));
            anna.try_send("game", &world, latest).await.unwrap();
            sleep(ms(50)).await;
        }
        sleep(ms(500)).await;
        for reader in &readers {
            assert_eq!(reader.read("game").last().unwrap().trim(), "599");
        }
    });
}

#[test]
#[ignore = "slow"]
fn at_128_kilobits_the_history_begins_soon_and_is_downloaded_once() {
    on_both_transports(None, async |room| {
        let [anna, ben, _chloe] = room.fill().await;
        let draw = async |author: &Person| author.stream("strokes", 30, 8000, ms(100)).await;
        join(draw(&anna), draw(&ben)).await;
        room.bits_per_second.store(128_000, Relaxed);
        let dora = room
            .start(3, 0, |options| options.history = seconds(100))
            .await;
        dora.first_link().await;
        let first = until("the first value", || !dora.read("strokes").is_empty()).await;
        sleep(seconds(40) - first).await;
        let copies = dora.peer.stats().bytes_received as f64 / 480_000.0;
        let outcome = (first, dora.read("strokes").len(), copies);
        assert!(
            first < seconds(5) && outcome.1 == 60 && copies < 1.25,
            "{outcome:?}"
        );
    });
}

#[test]
#[ignore = "slow"]
fn on_fast_lines_large_values_take_one_hop() {
    on_both_transports(None, async |room| {
        room.latency_ms.store(25, Relaxed);
        let people: [Person; 5] = room.fill().await;
        for anna in &people {
            let chat = anna.stream("chat", 25, 50, ms(200));
            let (strokes, chat) = join(anna.stream("strokes", 25, 3000, ms(200)), chat).await;
            sleep(seconds(1)).await;
            for reader in (people.iter()).filter(|reader| reader.peer.address() != chat.author) {
                let last = reader.latencies(&strokes).pop().unwrap();
                let worst = slowest(reader, &strokes).max(slowest(reader, &chat));
                assert!(last < ms(80) && worst < ms(500), "{last:?}, {worst:?}");
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn an_author_with_a_slow_uplink_soon_stops_sending_a_copy_to_each_neighbour() {
    for (bytes, pause, count, limit_s) in
        [(8000, 250, 60, 2), (2000, 100, 150, 2), (8000, 1, 40, 9)]
    {
        on_both_transports(None, async |room| {
            let [readers @ .., anna] = room.fill::<6>().await;
            sleep(seconds(10)).await;
            anna.host.limit_uplink(400_000.0);
            anna.stream("before", 4, 50, ms(500)).await;
            let before = anna.peer.stats().bytes_sent;
            let stream = anna.stream("strokes", count, bytes, ms(pause));
            let (strokes, chat) = join(stream, anna.stream("chat", 30, 50, ms(500))).await;
            sleep(seconds(1)).await;
            for reader in &readers {
                let worst = (slowest(reader, &strokes), slowest(reader, &chat));
                assert!(
                    worst.0 < seconds(limit_s) && worst.1 < ms(1500),
                    "{worst:?}"
                );
            }
            let sent = (anna.peer.stats().bytes_sent - before) as f64;
            assert!(sent < 1.7 * f64::from(count) * bytes as f64, "{sent} bytes");
        });
    }
}

#[test]
#[ignore = "slow"]
fn latest_values_that_exceed_the_uplink_are_replaced_instead_of_queued() {
    for members in [2, 5] {
        on_both_transports(None, async |room| {
            let mut people = Vec::new();
            for number in 0..members {
                people.push(room.join(number).await);
            }
            sleep(seconds(20)).await;
            let (anna, readers) = people.split_first().unwrap();
            anna.host.limit_uplink(240_000.0);
            let channel = anna.peer.channel_sender("game").unwrap();
            let send = async |number: u32| {
                sleep(ms(33) * number).await;
                let (world, latest) = (format!("{number:2000}"), ChannelOptions::latest("world"));
                anna.process
                    .run(channel.send_with(&world, latest))
                    .await
                    .unwrap();
            };
            join(join_all((0..600).map(send)), sleep(seconds(24))).await;
            for reader in readers {
                assert_eq!(reader.read("game").last().unwrap().trim(), "599");
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_author_with_a_fast_uplink_soon_sends_100_kilobytes_a_second_to_each_neighbour() {
    on_both_transports(None, async |room| {
        room.latency_ms.store(25, Relaxed);
        let [readers @ .., anna] = room.fill::<6>().await;
        let snapshots = anna.stream("snapshots", 120, 5000, ms(50)).await;
        sleep(seconds(1)).await;
        for reader in &readers {
            let last = reader.latencies(&snapshots).pop().unwrap();
            assert!(
                last < ms(80) && slowest(reader, &snapshots) < ms(500),
                "{last:?}"
            );
        }
    });
}
