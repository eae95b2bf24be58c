//! The application that every member runs. It broadcasts numbers and positions, writes to a shared
//! state, and asks the host to raise a counter.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::ms;
use super::super::slow::Zeros;
use super::room::{Device, Room};
use super::scenario::{Access, Pace};
use crate::simulation::Process;
use crate::{Channel, ChannelOptions, Easypeers, FileOffer, Kept, SharedState, Transfer};

/// A broadcast is named by its author's run and by its number within that run.
pub(super) type Name = (u64, u32);

/// The size of a large value, and how often a member sends one in a room of up to three.
const LARGE_BYTES: usize = 40_000;
const LARGE_INTERVAL: Duration = ms(6000);

#[derive(Default)]
pub(super) struct Record {
    /// The broadcasts whose `send` has succeeded, and when it was called.
    pub(super) sent: Vec<(u32, Instant)>,
    /// The numbers of the large ones.
    pub(super) large: Vec<u32>,
    /// The broadcasts that have arrived, in their order.
    pub(super) received: Vec<Name>,
    /// The last position that this member has sent.
    pub(super) position: Option<u32>,
    /// The last position that has arrived from each run.
    pub(super) positions: BTreeMap<u64, u32>,
    /// How often a position has come again, as it does when its author joins again.
    pub(super) repeated_positions: usize,
    /// A value that has arrived with the wrong user or right to write, or after a newer position.
    pub(super) wrong: Option<Name>,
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
    /// Its values are padded with a text.
    channel: Channel<(Name, String)>,
    cursor: Channel<Name>,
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
        let (channel, mut messages) = peer.channel::<(Name, String)>("numbers").unwrap();
        let (received, trace) = (Arc::clone(&record), room.trace.clone());
        let is_traced = room.setup.members <= 4 && room.setup.pace != Pace::Limit;
        let has_passes = room.setup.access == Access::Pass;
        process.spawn(async move {
            while let Some(message) = messages.next().await {
                let Ok(message) = message else { continue };
                let (name, _) = message.value;
                if is_traced {
                    trace.note(&format!("{number} reads {name:?}"));
                }
                let user = message.user.map(|user| user.id().to_owned());
                let is_right =
                    message.can_write && user == has_passes.then(|| message.from.to_string());
                let mut record = received.lock().unwrap();
                record.received.push(name);
                record.wrong = record.wrong.or_else(|| (!is_right).then_some(name));
            }
        });
        let (cursor, mut positions) = peer.channel::<Name>("cursor").unwrap();
        let received = Arc::clone(&record);
        process.spawn(async move {
            while let Some(message) = positions.next().await {
                let Ok(message) = message else { continue };
                let (mut record, (run, number)) = (received.lock().unwrap(), message.value);
                match record.positions.insert(run, number).cmp(&Some(number)) {
                    Ordering::Less => {}
                    Ordering::Equal => record.repeated_positions += 1,
                    Ordering::Greater => record.wrong = Some(message.value),
                }
            }
        });
        let restarts = room.crashed.iter().filter(|device| device.number == number);
        Self {
            run: (number + 1000 * restarts.count()) as u64,
            kept: room.setup.keeps.then(|| state.keep().unwrap()),
            state,
            record,
            channel,
            cursor,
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
        let (cursor, setup) = (this.cursor.clone(), room.setup);
        device.process.spawn(async move {
            sleep(delay).await;
            let (mut next_request, mut next_large) = (Instant::now(), Instant::now());
            for number in 0.. {
                let Some(interval) = record.lock().unwrap().interval else {
                    return;
                };
                let (channel, noted, now) = (channel.clone(), Arc::clone(&record), Instant::now());
                let mut padding = String::new();
                if setup.has_large_values && now >= next_large {
                    next_large = now + LARGE_INTERVAL * setup.members.div_ceil(3).pow(2) as u32;
                    padding = "x".repeat(LARGE_BYTES);
                    record.lock().unwrap().large.push(number);
                }
                process.spawn(async move {
                    if channel.send(&((run, number), padding)).await.is_ok() {
                        noted.lock().unwrap().sent.push((number, now));
                    }
                });
                if setup.has_positions {
                    let (cursor, noted) = (cursor.clone(), Arc::clone(&record));
                    process.spawn(async move {
                        let latest = ChannelOptions::latest("cursor");
                        if cursor.send_with(&(run, number), latest).await.is_ok() {
                            let last = &mut noted.lock().unwrap().position;
                            *last = Some(number).max(*last);
                        }
                    });
                }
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
            // Positions count towards the rate limit too.
            Pace::Limit if self.run == 0 => ms(15) * (1 + u32::from(room.setup.has_positions)),
            Pace::Chatty | Pace::Limit => ms(1000),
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
