//! The application that every member runs. It broadcasts numbers, writes to a shared state, and
//! asks the host to raise a counter.

use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::ms;
use super::super::slow::Zeros;
use super::room::{Device, Room};
use super::scenario::Pace;
use crate::simulation::Process;
use crate::{Channel, Easypeers, FileOffer, Kept, SharedState, Transfer};

/// A broadcast is named by its author's run and by its number within that run.
pub(super) type Name = (u64, u32);

#[derive(Default)]
pub(super) struct Record {
    /// The broadcasts whose `send` has succeeded, and when it was called.
    pub(super) sent: Vec<(u32, Instant)>,
    /// The broadcasts that have arrived, in their order.
    pub(super) received: Vec<Name>,
    /// Those of them that were marked as late.
    pub(super) late: Vec<Name>,
    /// The last value that this member has written to its own key.
    pub(super) written: Option<u32>,
    /// The handler of a request to the host has run since the last check.
    pub(super) has_served: bool,
    /// The member does nothing while this is `None`, and otherwise acts this often.
    interval: Option<Duration>,
}

pub(super) struct Activity {
    /// Tells the runs of a member apart.
    pub(super) run: u64,
    pub(super) state: SharedState,
    pub(super) kept: Option<Kept>,
    record: Arc<Mutex<Record>>,
    channel: Channel<Name>,
}

impl Activity {
    /// Sets up the listeners and the handler. The member stays silent until [`Self::start`].
    pub(super) fn new(room: &Room, number: usize, process: &Process, peer: &Easypeers) -> Self {
        let record = Arc::<Mutex<Record>>::default();
        let state = peer.state("game").unwrap();
        let (counter, served) = (state.clone(), Arc::clone(&record));
        let count = move |(): (), _| {
            served.lock().unwrap().has_served = true;
            let count = counter.update("count", |count: Option<u64>| count.unwrap_or(0) + 1);
            ready(Ok::<_, Infallible>(count.unwrap_or(0)))
        };
        peer.handle("count", count).unwrap();
        let (channel, mut messages) = peer.channel::<Name>("numbers").unwrap();
        let (received, trace) = (Arc::clone(&record), room.trace.clone());
        let is_traced = room.setup.members <= 4;
        process.spawn(async move {
            while let Some(message) = messages.next().await {
                let Ok(message) = message else { continue };
                if is_traced || message.late {
                    let late = ["", " late"][usize::from(message.late)];
                    trace.note(&format!("{number} reads {:?}{late}", message.value));
                }
                let mut record = received.lock().unwrap();
                record.received.push(message.value);
                record.late.extend(message.late.then_some(message.value));
            }
        });
        let restarts = room.crashed.iter().filter(|device| device.number == number);
        Self {
            run: (number + 1000 * restarts.count()) as u64,
            kept: room.setup.keeps.then(|| state.keep().unwrap()),
            state,
            record,
            channel,
        }
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    pub(super) fn count(&self) -> u64 {
        self.state.get("count").unwrap().unwrap_or(0)
    }

    /// The key to which only this run of the member writes.
    pub(super) fn key(&self) -> String {
        format!("member {}", self.run)
    }

    /// Makes the member act until [`Self::stop`].
    pub(super) fn start(room: &Room, device: &Device) {
        let this = &device.activity;
        this.set_pace(room, room.setup.pace);
        let delay = ms(room.draw_seed() % 1000);
        let (peer, process) = (device.peer.clone(), device.process.clone());
        let (record, channel) = (Arc::clone(&this.record), this.channel.clone());
        let (state, key, run) = (this.state.clone(), this.key(), this.run);
        device.process.spawn(async move {
            sleep(delay).await;
            let mut next_request = Instant::now();
            for number in 0.. {
                let Some(interval) = record.lock().unwrap().interval else {
                    return;
                };
                let (channel, noted, now) = (channel.clone(), Arc::clone(&record), Instant::now());
                process.spawn(async move {
                    if channel.send(&(run, number)).await.is_ok() {
                        noted.lock().unwrap().sent.push((number, now));
                    }
                });
                if now >= next_request {
                    next_request = now + ms(2000);
                    state.set(&key, &number).unwrap();
                    record.lock().unwrap().written = Some(number);
                    let peer = peer.clone();
                    process.spawn(async move {
                        let _ = peer.request_host::<(), u64>("count", &()).await;
                    });
                }
                sleep(interval).await;
            }
        });
    }

    /// The members of a large room act less often, because the work grows with its square.
    pub(super) fn set_pace(&self, room: &Room, pace: Pace) {
        let interval = match pace {
            Pace::Quiet => ms(7000),
            Pace::Chatty => ms(1000),
            Pace::Busy => ms(200),
        };
        self.record().interval = Some(interval * room.setup.members.div_ceil(3) as u32);
    }

    pub(super) fn stop(&self) {
        self.record().interval = None;
    }
}

/// Sends a file of 1.5 MB.
pub(super) fn upload(from: &Device, to: &Device) -> Transfer {
    let send = || {
        from.peer
            .send_file_from(to.peer.address(), "zeros", 1_500_000, Zeros)
    };
    from.process.call(send).unwrap()
}

pub(super) fn accept(offer: FileOffer) {
    drop(offer.accept_into(Zeros));
}
