//! Plays one scenario, checks its promises, and measures how long its room needs to recover.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::{ms, seconds};
use super::activity::{self, Activity};
use super::exceptions::Exceptions;
use super::promises::{Excused, Promise, Promises};
use super::room::{Device, Room};
use super::scenario::{Kind, Mishap, Pace, Scenario, Sockets};
use crate::simulation::Udp;

const POLL_INTERVAL: Duration = ms(50);

/// The members are active from this long before the first mishap until this long after the last.
const ACTIVE_BEFORE: Duration = seconds(3);
const ACTIVE_AFTER: Duration = seconds(12);

/// The members slow down when the mishaps have lasted this long, which saves CPU time.
const QUIET_AFTER: Duration = seconds(75);

/// When [`Sockets::ClosedLater`] closes the sockets.
const SOCKET_CLOSE_DELAY: Duration = seconds(3);

/// A room has recovered only if it still works after this time.
const WATCH_TIME: Duration = seconds(40);

/// On a fast network, no recovery may take longer, and no missed broadcast either.
const MAX_RECOVERY: Duration = seconds(15);

/// A room that has not recovered after this time is given up.
const PATIENCE: Duration = seconds(150);

/// A room has not recovered as long as a line takes longer to reach everybody.
const MAX_LINE_LATENCY: Duration = seconds(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The first violation of each promise.
    pub(super) broken: BTreeMap<Promise, String>,
    /// From the end of the last mishap until the room works for good.
    pub(super) recovery: Duration,
    /// From the same moment until the host has answered a request of that mishap's first victim.
    pub(super) answer: Duration,
    /// From the same moment until everybody has the broadcasts that were sent before it.
    pub(super) missed_lines: Duration,
    /// From the start of the last mishap until the other members have a host among them, and until
    /// they have dropped its victims too, if that happens.
    pub(super) replacement: Option<Duration>,
    pub(super) removal: Option<Duration>,
    /// The host at the end, and all hosts that each member's events have named since the first
    /// mishap.
    pub(super) host: Option<usize>,
    pub(super) named_hosts: Vec<Vec<usize>>,
    /// Whether all files have arrived.
    pub(super) has_uploaded: bool,
    pub(super) excused: Excused,
    pub(super) trace: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Hide,
    Begin,
    CloseSockets,
    End,
}

/// The steps of all mishaps in their order, with their times. The origin must be late enough for
/// the pages that are hidden before it.
fn timeline(mishaps: &[Mishap], origin: Instant) -> Vec<(Instant, Step, usize)> {
    let mut steps = Vec::new();
    for (index, mishap) in mishaps.iter().enumerate() {
        let (begin, end) = (origin + ms(mishap.at_ms), origin + ms(mishap.end_ms()));
        steps.push((begin, Step::Begin, index));
        if let Kind::Away(absence) = mishap.kind {
            steps.extend((absence.page.hidden_for()).map(|time| (begin - time, Step::Hide, index)));
            let closes_at = match absence.sockets {
                Sockets::Open => None,
                Sockets::Closed => Some(begin),
                Sockets::ClosedLater => Some(end.min(begin + SOCKET_CLOSE_DELAY)),
                Sockets::ClosedOnWaking => Some(end),
            };
            steps.extend(closes_at.map(|at| (at, Step::CloseSockets, index)));
        }
        steps.push((end, Step::End, index));
    }
    steps.sort_by_key(|(at, ..)| *at);
    steps
}

/// Starts or ends a mishap that only changes a member's process and network. Members with the same
/// `partition` still reach each other.
pub(super) fn hit(room: &Room, number: usize, kind: Kind, partition: u8, begins: bool) {
    let Device {
        host,
        process,
        peer,
        ..
    } = &room.devices[number];
    let partition = partition * u8::from(begins);
    match kind {
        Kind::Offline => host.set_partition(partition, begins),
        Kind::Partition => host.set_partition(partition, false),
        Kind::Crash => {
            host.set_udp(Udp::Blocked);
            process.kill();
        }
        Kind::Block => {
            let next = room.devices[(number + 1) % room.devices.len()]
                .peer
                .address();
            match begins {
                true => peer.block(next),
                false => peer.unblock(next),
            }
        }
        Kind::Freeze => {
            host.set_udp(if begins { Udp::Blocked } else { room.udp() });
            process.set_stopped(begins);
        }
        Kind::Away(absence) => {
            if absence.changes_network && !begins {
                host.change_network();
            }
            host.set_down(begins && absence.drops_packets);
            process.set_stopped(begins);
            if process.is_hidden() && !begins {
                process.set_hidden(false);
                peer.resume();
            }
        }
        Kind::NewNetwork { closes_sockets } => {
            if begins && closes_sockets {
                host.cut_websockets();
            }
            if begins {
                host.change_network();
            }
            host.set_down(begins);
        }
        Kind::CutSockets if begins => host.cut_websockets(),
        Kind::Back | Kind::CutSockets | Kind::Upload | Kind::TrackerRestart | Kind::StoreOutage => {
        }
    }
}

struct Play {
    room: Room,
    promises: Promises,
    uploads: Vec<tokio::task::JoinHandle<bool>>,
}

impl Play {
    /// Checks the promises until `is_done` holds or the deadline has come, and returns the time
    /// then.
    async fn wait(&mut self, deadline: Instant, mut is_done: impl FnMut(&Self) -> bool) -> Instant {
        loop {
            self.promises.check(&self.room);
            if is_done(self) || Instant::now() >= deadline {
                return Instant::now();
            }
            sleep(POLL_INTERVAL.min(deadline - Instant::now())).await;
        }
    }

    async fn take_step(&mut self, step: Step, mishap: &Mishap, partition: u8) {
        let room = &mut self.room;
        room.trace
            .note(&format!("{step:?} {:?} {:?}", mishap.victims, mishap.kind));
        match (step, mishap.kind) {
            (Step::Begin, Kind::TrackerRestart) => {
                let tracker = Arc::clone(&room.trackers[0]);
                tokio::spawn(async move { tracker.restart().await });
            }
            (_, Kind::StoreOutage) => room.store.set_store_down(step == Step::Begin),
            _ => {}
        }
        for &number in &mishap.victims {
            let device = &room.devices[number];
            match (step, mishap.kind) {
                (Step::Hide, _) => device.hide(),
                (Step::CloseSockets, _) => device.host.cut_websockets(),
                (Step::Begin, Kind::Upload) => {
                    let receiver = &room.devices[(number + 1) % room.devices.len()];
                    let transfer = activity::upload(device, receiver);
                    self.uploads
                        .push(tokio::spawn(async move { transfer.done().await.is_ok() }));
                }
                (Step::Begin, Kind::Back) => device.leave_page().await,
                (Step::End, Kind::Crash | Kind::Back) => {
                    device.process.kill();
                    room.crashed.push(room.devices.remove(number));
                    let mut device = room.start(number).await;
                    if mishap.kind == Kind::Back {
                        device.take_over(room.crashed.last().unwrap());
                    }
                    Activity::start(room, &device);
                    room.devices.insert(number, device);
                }
                (_, kind) => hit(room, number, kind, partition, step == Step::Begin),
            }
        }
    }

    /// Watches the room until it has worked for [`WATCH_TIME`], and returns when that time began. A
    /// member of each side sends a line now and then, with growing pauses. Each poll calls
    /// `observe`.
    async fn watch(
        &mut self,
        sides: [usize; 2],
        mut observe: impl FnMut(&Self),
    ) -> Option<Instant> {
        let (end, mut recovery, mut round) = (Instant::now() + PATIENCE, None, 0);
        let mut is_whole = |play: &Self| {
            observe(play);
            play.room.is_whole()
        };
        while Instant::now() < end {
            self.wait(end, &mut is_whole).await;
            let lines = sides.map(|number| format!("{number} in round {round}"));
            for (number, line) in sides.iter().zip(&lines) {
                tokio::spawn(self.room.devices[*number].say(line));
            }
            round += 1;
            let limit = Instant::now() + self.promises.exceptions.stretched(MAX_LINE_LATENCY);
            let mut works =
                |play: &Self| is_whole(play) && lines.iter().all(|line| play.room.has_read(line));
            self.wait(limit, &mut works).await;
            if !works(self) {
                self.room.trace.note("the room does not work");
                recovery = None;
                continue;
            }
            let since = *recovery.get_or_insert_with(Instant::now);
            if since.elapsed() >= WATCH_TIME {
                return Some(since);
            }
            let next = Instant::now() + (since.elapsed() + seconds(2)).min(WATCH_TIME / 3);
            self.wait(next, |play| !is_whole(play)).await;
            recovery.take_if(|_| !self.room.is_whole());
        }
        None
    }

    /// Closes the room, and checks that a later visitor finds the count that was saved.
    async fn check_store(&mut self) {
        let (room, mut saved) = (&self.room, 0);
        for device in &room.devices {
            let count = device.activity.count();
            device.process.run(device.peer.close()).await;
            if device
                .activity
                .kept
                .as_ref()
                .is_some_and(crate::Kept::is_saved)
            {
                saved = saved.max(count);
            }
        }
        let visitor = room.start(0).await;
        visitor
            .process
            .run(visitor.activity.state.loaded())
            .await
            .unwrap();
        if saved == 0 || visitor.activity.count() < saved {
            let what = format!(
                "{saved} was saved, and {} is loaded",
                visitor.activity.count()
            );
            self.promises.fail(room, Promise::State, &what);
        }
    }
}

/// Plays a scenario. Unless the checks `know_mishaps`, they allow no exception.
pub(super) async fn play(scenario: &Scenario, know_mishaps: bool) -> Outcome {
    let (room, mishaps) = (Room::open(scenario.room).await, &scenario.mishaps);
    let _log = std::env::var("SCENARIO_LOG").is_ok().then(|| {
        for device in &room.devices {
            room.trace
                .note(&format!("{} is {}", device.number, device.peer.address()));
        }
        let trace = room.trace.clone();
        let logger = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG);
        let logger = logger
            .without_time()
            .with_level(false)
            .with_ansi(false)
            .with_writer(move || trace.clone());
        tracing::subscriber::set_default(logger.finish())
    });
    let hidden_for = mishaps.iter().filter_map(|mishap| match mishap.kind {
        Kind::Away(absence) => absence.page.hidden_for(),
        _ => None,
    });
    let origin = Instant::now() + ACTIVE_BEFORE.max(hidden_for.max().unwrap_or_default());
    let known = Vec::from_iter(mishaps.iter().filter(|_| know_mishaps).cloned());
    let mut play = Play {
        promises: Promises::new(Exceptions::new(room.setup, known, origin)),
        room,
        uploads: Vec::new(),
    };
    let last = mishaps.iter().max_by_key(|mishap| mishap.end_ms()).unwrap();
    let spared = (0..scenario.room.members).filter(|number| !last.victims.contains(number));
    let spared: Vec<_> = spared.collect();
    let (began, mut replacement, mut removal) = (origin + ms(last.at_ms), None, None);
    let (mut is_active, mut is_quiet) = (false, false);
    for (at, step, index) in timeline(mishaps, origin) {
        let observe = |Play { room, .. }: &Play| {
            if Instant::now() + ACTIVE_BEFORE >= origin && !std::mem::replace(&mut is_active, true)
            {
                for device in &room.devices {
                    device.seen().hosts.clear();
                    Activity::start(room, device);
                }
            }
            if Instant::now() >= origin + QUIET_AFTER && !std::mem::replace(&mut is_quiet, true) {
                (room.devices.iter())
                    .for_each(|device| device.activity.set_pace(room, Pace::Quiet));
            }
            if Instant::now() > began && !spared.is_empty() {
                let others: Vec<_> = spared.iter().map(|number| &room.devices[*number]).collect();
                let now = began.elapsed();
                replacement = replacement.or_else(|| Room::share_a_host(&others).then_some(now));
                removal = removal.or_else(|| Room::agree(&others).then_some(now));
            }
            false
        };
        play.wait(at, observe).await;
        play.take_step(step, &mishaps[index], 1 + index as u8).await;
    }

    let ended = Instant::now();
    let first = last.victims.first().copied().unwrap_or(0);
    let answer = tokio::spawn(play.room.devices[first].ask_host());
    let mut missed_lines = None;
    let observe = |Play { room, promises, .. }: &Play| {
        if ended.elapsed() >= ACTIVE_AFTER {
            room.devices
                .iter()
                .for_each(|device| device.activity.stop());
        }
        if missed_lines.is_none() && promises.first_missing(room, ended).is_none() {
            missed_lines = Some(ended.elapsed());
        }
    };
    let sides = [first, spared.last().copied().unwrap_or(0)];
    let recovery = (play.watch(sides, observe).await).map_or(PATIENCE, |since| since - ended);
    let answer = match answer.is_finished() {
        true => answer.await.unwrap() - ended,
        false => PATIENCE,
    };
    let missed_lines = missed_lines.unwrap_or(PATIENCE);
    play.promises.check_at_rest(&play.room);
    let exceptions = &play.promises.exceptions;
    let limit =
        exceptions.stretched(MAX_RECOVERY) * (1 + u32::from(exceptions.has_unnoticed_change()));
    // A request that went into a dead socket is repeated only after its own timeout.
    let answer_limit = limit + seconds(2) * u32::from(exceptions.has_unnoticed_change());
    if recovery.max(missed_lines) > limit || answer > answer_limit {
        let what = format!("recovery {recovery:?}, answer {answer:?}, lines {missed_lines:?}");
        play.promises.fail(&play.room, Promise::Recovery, &what);
    }
    let mut has_uploaded = true;
    for upload in std::mem::take(&mut play.uploads) {
        has_uploaded &= upload.is_finished() && upload.await.unwrap();
    }
    let devices = &play.room.devices;
    let host = devices.iter().position(Device::is_host);
    let named_hosts = devices
        .iter()
        .map(|device| device.seen().hosts.clone())
        .collect();
    if scenario.room.keeps {
        play.check_store().await;
    }
    Outcome {
        excused: play.promises.excused,
        broken: play.promises.broken,
        recovery,
        answer,
        missed_lines,
        replacement,
        removal,
        host,
        named_hosts,
        has_uploaded,
        trace: play.room.trace.text(),
    }
}
