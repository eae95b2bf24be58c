//! A cable between two network devices of this machine, with a delay, a rate, a queue and losses.
//! The devices are TAP devices: what the kernel sends to one of them, this program reads as
//! Ethernet frames, and writes to the other one when it is due. It needs root, and no netem in the
//! kernel.
//!
//! One thread does both directions. After some work it pauses for [`POLL_INTERVAL`], and then
//! handles what has gathered at once. That is what makes 100,000 packets a second cheap, and it
//! makes times inexact by as much.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::time::Duration;

use clap::Parser;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::time::Instant;
use tun_rs::{DeviceBuilder, Layer, SyncDevice};

/// Sleep between two rounds while packets flow. The system adds about 50 µs.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// An Ethernet frame, with room to spare: the devices have an MTU of 1,500 bytes.
const MAX_FRAME: usize = 2048;

/// Makes two TAP devices and carries frames between them until it is killed.
#[derive(Debug, Parser)]
struct Arguments {
    /// Name of one device
    left: String,
    /// Name of the other device
    right: String,
    /// Time that a frame travels, in milliseconds: half of the round trip
    #[arg(long, default_value_t = 0.0)]
    delay_ms: f64,
    /// Share of the frames that are lost, in percent
    #[arg(long, default_value_t = 0.0)]
    loss: f64,
    /// Loses all frames for this many milliseconds at a time, and not single ones
    #[arg(long, default_value_t = 0.0)]
    burst_ms: f64,
    /// Rate in each direction, in Mbit/s
    #[arg(long, default_value_t = 1000.0)]
    mbit: f64,
    /// Length of the queue in front of the cable, in milliseconds at this rate. What exceeds it is
    /// dropped
    #[arg(long, default_value_t = 50.0)]
    queue_ms: f64,
    /// Decides which frames are lost
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// One direction of the cable.
struct Direction<'a> {
    from: &'a SyncDevice,
    to: &'a SyncDevice,
    /// When the last frame in the queue has left it.
    busy_until: Instant,
    /// Frames in the queue or on their way, with the time of their arrival.
    frames: VecDeque<(Instant, Box<[u8]>)>,
    random: SmallRng,
    /// Whether frames are lost now, and until when that is decided.
    fate: (bool, Instant),
}

impl<'a> Direction<'a> {
    fn new(from: &'a SyncDevice, to: &'a SyncDevice, seed: u64) -> Self {
        Self {
            from,
            to,
            busy_until: Instant::now(),
            frames: VecDeque::new(),
            random: SmallRng::seed_from_u64(seed),
            fate: (false, Instant::now()),
        }
    }

    /// Reads all frames that wait. Returns whether there was one.
    fn accept(&mut self, cable: &Arguments) -> std::io::Result<bool> {
        let mut buffer = [0; MAX_FRAME];
        let now = Instant::now();
        let mut any = false;
        loop {
            let length = match self.from.recv(&mut buffer) {
                Ok(length) => length,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(any),
                Err(error) => return Err(error),
            };
            any = true;
            if now >= self.fate.1 {
                let is_lost = self.random.random::<f64>() * 100.0 < cable.loss;
                self.fate = (is_lost, now + Duration::from_secs_f64(cable.burst_ms / 1e3));
            }
            if self.fate.0 {
                continue;
            }
            let start = self.busy_until.max(now);
            if start - now > Duration::from_secs_f64(cable.queue_ms / 1e3) {
                continue;
            }
            self.busy_until =
                start + Duration::from_secs_f64(length as f64 * 8.0 / (cable.mbit * 1e6));
            let arrival = self.busy_until + Duration::from_secs_f64(cable.delay_ms / 1e3);
            self.frames.push_back((arrival, buffer[..length].into()));
        }
    }

    /// Writes the frames that are due. Returns whether there was one.
    fn deliver(&mut self) -> bool {
        let now = Instant::now();
        let mut any = false;
        while self.next_due().is_some_and(|due| due <= now) {
            if let Some((_, frame)) = self.frames.pop_front() {
                // A device that is down takes nothing, like a socket without a plug.
                let _ = self.to.send(&frame);
            }
            any = true;
        }
        any
    }

    fn next_due(&self) -> Option<Instant> {
        self.frames.front().map(|(due, _)| *due)
    }
}

fn tap(name: &str) -> std::io::Result<SyncDevice> {
    let device = DeviceBuilder::new()
        .name(name)
        .layer(Layer::L2)
        .inherit_enable_state()
        .build_sync()?;
    device.set_nonblocking(true)?;
    Ok(device)
}

fn main() -> anyhow::Result<()> {
    let cable = Arguments::parse();
    let (left, right) = (tap(&cable.left)?, tap(&cable.right)?);
    let mut directions = [
        Direction::new(&left, &right, cable.seed),
        Direction::new(&right, &left, !cable.seed),
    ];
    println!("ready");
    loop {
        let mut any = false;
        for direction in &mut directions {
            any |= direction.accept(&cable)?;
            any |= direction.deliver();
        }
        if any {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        let due = directions.iter().filter_map(Direction::next_due).min();
        let wait = due.map(|due| due.saturating_duration_since(Instant::now()));
        let wait = wait.map(Timespec::try_from).transpose()?;
        let mut devices = [&left, &right].map(|device| PollFd::new(device, PollFlags::IN));
        poll(&mut devices, wait.as_ref())?;
    }
}
