//! Plays one case, and measures how long its room needs to recover.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::super::{ms, seconds};
use super::case::{Case, Mishap};
use super::room::{Device, Room};
use crate::simulation::Udp;

const POLL_INTERVAL: Duration = ms(50);

/// A room has recovered only if it still works after this time.
const WATCH_TIME: Duration = seconds(60);

/// A room that has not recovered after this time is given up.
const PATIENCE: Duration = seconds(240);

/// A room has not recovered as long as a line takes longer to reach everybody.
const MAX_LINE_LATENCY: Duration = seconds(2);

/// The latency that the later checks allow. A healthy room may need this long when a link of its tree is replaced, because
/// a member tells each neighbour only every 4 s what it has, and the gap may lie several links away.
const MAX_REPAIRED_LINE_LATENCY: Duration = seconds(10);

/// A busy room talks until this long after the mishap. During a longer mishap than the second time, it falls quiet.
const BUSY_AFTER_MISHAP: Duration = seconds(15);
const MAX_BUSY_MISHAP: Duration = seconds(70);

#[derive(Debug, Clone)]
pub(super) struct Outcome {
    /// From the end of the mishap until the room works for good.
    pub(super) recovery: Duration,
    /// From the end of the mishap until the host has answered a request of its first victim.
    pub(super) answer: Duration,
    /// From the end of the mishap until everybody has the lines that were sent during it.
    pub(super) missed_lines: Duration,
    /// From the start of the mishap until the other members agree on a room without its victims, if they do.
    pub(super) replacement: Option<Duration>,
    /// A member that was not hit has seen another such member leave.
    pub(super) has_false_leave: bool,
    pub(super) trace: String,
}

pub(super) async fn play(case: Case) -> Outcome {
    let mut room = Room::open(case).await;
    let victims = case.victims();
    let spared: Vec<_> = (0..case.members)
        .filter(|it| !victims.contains(it))
        .collect();
    let sides = [victims[0], spared[spared.len() - 1]];
    if case.nap > 0 {
        let guest = &room.devices[sides[usize::from(case.hits_host)]];
        guest.process.set_stopped(true);
        sleep(seconds(case.nap)).await;
        guest.process.set_stopped(false);
        sleep(seconds(5)).await;
    }
    let length = seconds(case.seconds);
    if case.is_busy {
        let time = seconds(5) + length.min(MAX_BUSY_MISHAP) + BUSY_AFTER_MISHAP;
        sides.iter().for_each(|it| talk(&room.devices[*it], time));
        sleep(seconds(5)).await;
    }
    (room.devices.iter()).for_each(|it| it.seen.lock().unwrap().left.clear());

    room.trace.text.lock().unwrap().clear();
    room.trace.note("the mishap begins");
    victims
        .iter()
        .for_each(|it| hit(&room, *it, case.mishap, true));
    let (began, mut replacement) = (Instant::now(), None);
    let others: Vec<_> = spared.iter().map(|it| &room.devices[*it]).collect();
    let mut sends = JoinSet::new();
    let mut speakers = sides[usize::from(case.mishap.stops())..].to_vec();
    while began.elapsed() < length {
        if replacement.is_none() && Room::agree(&others) {
            replacement = Some(began.elapsed());
        }
        if began.elapsed() >= length - length.min(seconds(60)) / 2 {
            for number in speakers.drain(..) {
                let line = format!("{number} during the mishap");
                let said = room.devices[number].say(&line);
                sends.spawn(async move { said.await.then_some(line) });
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    room.trace.note("the mishap ends");
    match case.mishap {
        Mishap::Crash => room.devices[victims[0]] = room.start(victims[0]).await,
        mishap => victims.iter().for_each(|it| hit(&room, *it, mishap, false)),
    }

    let ended = Instant::now();
    let answer = tokio::spawn(room.devices[victims[0]].ask_host());
    let missed_lines = async {
        // A restarted process is a newcomer, which gets no earlier lines.
        let lines = sends.join_all().await.into_iter().flatten();
        let lines: Vec<_> = lines.filter(|_| case.mishap != Mishap::Crash).collect();
        wait(ended, || lines.iter().all(|it| room.has_read(it))).await
    };
    let (recovery, missed_lines) = tokio::join!(watch(&room, sides, ended), missed_lines);
    let is_spared = |address| {
        spared
            .iter()
            .any(|it| room.devices[*it].peer.address() == address)
    };
    let has_false_leave = spared.iter().any(|it| {
        let seen = room.devices[*it].seen.lock().unwrap();
        seen.left.iter().any(|it| is_spared(*it))
    });
    let trace = room.trace.text.lock().unwrap().clone();
    Outcome {
        trace,
        recovery,
        answer: match answer.is_finished() {
            true => answer.await.unwrap() - ended,
            false => PATIENCE,
        },
        missed_lines,
        replacement,
        has_false_leave,
    }
}

/// Makes a member broadcast five times a second. Two such members make a room use its tree.
fn talk(device: &Device, time: Duration) {
    let (peer, end) = (device.peer.clone(), Instant::now() + time);
    device.process.spawn(async move {
        while Instant::now() < end {
            // Sending fails while the member has no link.
            let _ = peer.send(vec![0; 50]).await;
            sleep(ms(200)).await;
        }
    });
}

/// Starts or ends the mishap for one member.
pub(super) fn hit(room: &Room, number: usize, mishap: Mishap, begins: bool) {
    let Device { host, process, .. } = &room.devices[number];
    match mishap {
        Mishap::HalfOffline | Mishap::ThirdOffline | Mishap::OneOffline => {
            host.set_partition(begins.into(), begins);
        }
        Mishap::Partition => host.set_partition(begins.into(), false),
        Mishap::Crash => {
            host.set_udp(Udp::Blocked);
            process.kill();
        }
        Mishap::Freeze => host.set_udp(if begins { Udp::Blocked } else { room.udp() }),
        Mishap::Sleep => host.set_down(begins),
        Mishap::Pause => {}
    }
    process.set_stopped(begins && mishap.stops());
}

/// Waits until the condition holds, and returns the time since `since`.
async fn wait(since: Instant, holds: impl Fn() -> bool) -> Duration {
    while !holds() && since.elapsed() < PATIENCE {
        sleep(POLL_INTERVAL).await;
    }
    since.elapsed()
}

/// Watches the room until it has worked for [`WATCH_TIME`], and returns when that time began. A member of each side
/// sends a line now and then, with growing pauses.
async fn watch(room: &Room, sides: [usize; 2], ended: Instant) -> Duration {
    let (mut recovery, mut round) = (None, 0);
    while ended.elapsed() < PATIENCE {
        wait(ended, || room.is_whole()).await;
        let lines = sides.map(|it| format!("{it} in round {round}"));
        for (number, line) in sides.iter().zip(&lines) {
            tokio::spawn(room.devices[*number].say(line));
        }
        let limit = recovery.map_or(MAX_LINE_LATENCY, |_| MAX_REPAIRED_LINE_LATENCY);
        let (sent, has_arrived) = (Instant::now(), || lines.iter().all(|it| room.has_read(it)));
        wait(ended, || has_arrived() || sent.elapsed() >= limit).await;
        round += 1;
        if !has_arrived() || !room.is_whole() {
            recovery = None;
            continue;
        }
        let since = *recovery.get_or_insert_with(Instant::now);
        if since.elapsed() >= WATCH_TIME {
            return since - ended;
        }
        let next = Instant::now() + (since.elapsed() + seconds(2)).min(WATCH_TIME / 3);
        wait(ended, || !room.is_whole() || Instant::now() >= next).await;
        recovery.take_if(|_| !room.is_whole());
    }
    PATIENCE
}
