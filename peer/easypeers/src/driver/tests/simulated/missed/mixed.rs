//! Authors mix small values with ones of several kilobytes, which the small ones overtake.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join3;
use tokio::time::sleep;

use super::super::{ms, seconds, until};
use super::room::{Person, on_both_transports, slowest};

#[test]
#[ignore = "slow"]
fn nobody_pauses_while_others_crash_freeze_leave_and_join_and_the_frozen_one_catches_up() {
    for shift in [2, 3, 4] {
        on_both_transports(None, async |room| {
            let mut people = room.fill::<7>().await;
            people.rotate_left(shift);
            let [anna, ben, readers @ .., crashing, frozen, leaving] = &people;
            let work = async |author: &Person| {
                let later = async |delay, channel, bytes| {
                    sleep(ms(delay)).await;
                    author.stream(channel, 40, bytes, ms(400)).await
                };
                let chat = author.stream("chat", 80, 50, ms(200));
                <[_; 3]>::from(join3(chat, later(100, "a", 3000), later(300, "b", 12_000)).await)
            };
            let trouble = async {
                sleep(seconds(2)).await;
                crashing.process.kill();
                sleep(ms(2500)).await;
                frozen.process.set_stopped(true);
                sleep(ms(2500)).await;
                leaving.close().await;
                room.join(9).await
            };
            let (hers, his, _newcomer) = join3(work(anna), work(ben), trouble).await;
            sleep(seconds(1)).await;
            let worst = |reader| {
                hers.iter()
                    .chain(&his)
                    .map(|sent| slowest(reader, sent))
                    .max()
            };
            assert!(readers.iter().all(|reader| worst(reader) < Some(ms(500))));
            frozen.process.set_stopped(false);
            let took = until("all values", || worst(frozen) < Some(seconds(60))).await;
            assert!(took < seconds(2), "{took:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn short_answers_follow_long_questions_after_a_short_freeze() {
    for latency_ms in [15, 50] {
        on_both_transports(None, async |room| {
            room.latency_ms.store(latency_ms, Relaxed);
            let [anna, ben, chloe, _dora] = room.fill().await;
            chloe.process.set_stopped(true);
            let mut lines = Vec::new();
            for number in 0..24 {
                for (author, reader, bytes) in [(&anna, &ben, 12_000), (&ben, &anna, 20)] {
                    let line = format!("{number:<bytes$}");
                    author.say(&line).await;
                    until("the line", || reader.read("chat").contains(&line)).await;
                    lines.push(line);
                }
                sleep(ms(250 - latency_ms * 4)).await;
            }
            chloe.process.set_stopped(false);
            sleep(seconds(4)).await;
            assert!(chloe.read("chat") == lines && !chloe.has_lagged());
        });
    }
}

#[test]
#[ignore = "slow"]
fn answers_of_a_member_that_stays_follow_the_questions_of_one_that_has_left() {
    for (latency_ms, bits_per_second) in [(15, 100_000_000), (300, 100_000_000), (100, 200_000)] {
        println!("{latency_ms} ms, {bits_per_second} bit/s");
        on_both_transports(None, async |room| {
            let [anna, ben, chloe, _others @ ..] = room.fill::<9>().await;
            room.bits_per_second.store(bits_per_second, Relaxed);
            room.latency_ms.store(latency_ms, Relaxed);
            room.max_peers.store(2, Relaxed);
            let dora = room.join(9).await;
            sleep(seconds(5)).await;
            dora.host.set_down(true);
            dora.host.cut_websockets();
            sleep(seconds(30)).await;
            let mut lines = Vec::new();
            for number in 0..10 {
                let (author, reader) = [(&anna, &ben), (&ben, &anna)][number % 2];
                let line = number.to_string();
                author.say(&line).await;
                until("the line", || reader.read("chat").contains(&line)).await;
                lines.push(line);
            }
            anna.close().await;
            chloe.stream("strokes", 30, 12_000, ms(20)).await;
            dora.come_back();
            sleep(seconds(25)).await;
            dora.assert_chat(&lines);
        });
    }
}
