//! One case of the sweep: a room, its setting, and what happens to it.

use std::fmt;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::simulation::Stack;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    /// This share of the members keeps its local network, but reaches nobody else.
    HalfOffline,
    ThirdOffline,
    OneOffline,
    /// Two halves reach the tracker, but not each other.
    Partition,
    /// A process is killed, and started again with the same identity.
    Crash,
    /// A process is stopped. Its TCP connections stay open, and its WebRTC connections fall silent.
    Freeze,
    /// A device is suspended together with its network.
    Sleep,
    /// The scripts of a browser tab are suspended, while the browser keeps its connections alive.
    Pause,
}

impl Mishap {
    pub(super) const ALL: [Self; 8] = [
        Self::HalfOffline,
        Self::ThirdOffline,
        Self::OneOffline,
        Self::Partition,
        Self::Crash,
        Self::Freeze,
        Self::Sleep,
        Self::Pause,
    ];

    /// Whether the victim stops running.
    pub(super) const fn stops(self) -> bool {
        matches!(self, Self::Crash | Self::Freeze | Self::Sleep | Self::Pause)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    /// WebRTC works, and the tracker offers the fallback.
    Default,
    /// Peers use only WebRTC, as they do with a foreign tracker.
    WebRtcOnly,
    /// UDP is blocked.
    Fallback,
    /// Members are spread over two nodes, and use only WebRTC.
    Cluster,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Case {
    pub(super) mishap: Mishap,
    pub(super) seconds: u64,
    pub(super) members: usize,
    /// The seconds from the last join until the mishap.
    pub(super) age: u64,
    pub(super) is_busy: bool,
    pub(super) setting: Setting,
    pub(super) stack: Stack,
    pub(super) has_wrong_clocks: bool,
    /// A guest's tab pauses for this many seconds, shortly before the mishap.
    pub(super) nap: u64,
    pub(super) hits_host: bool,
    pub(super) host_timeout: Option<Duration>,
}

/// Every duration of the sweep, in seconds.
pub(super) fn durations() -> impl Iterator<Item = u64> + Clone {
    (1..=70).chain([120, 300, 1800])
}

impl Case {
    /// A quiet room of browsers that is a few seconds old, in which the mishap hits the host.
    pub(super) const fn new(mishap: Mishap, seconds: u64, members: usize) -> Self {
        Self {
            mishap,
            seconds,
            members,
            age: 5,
            is_busy: false,
            setting: Setting::Default,
            stack: Stack::Browser,
            has_wrong_clocks: false,
            nap: 0,
            hits_host: true,
            host_timeout: None,
        }
    }

    /// Draws the room and the setting. Large and busy rooms take much CPU time, so they are rarer.
    pub(super) fn draw(seed: u64, mishap: Mishap, seconds: u64, follows_nap: bool) -> Self {
        let case = (seconds << 8) + ((mishap as u64) << 1) + u64::from(follows_nap);
        let random = &mut StdRng::seed_from_u64((seed << 32) + case);
        let sizes = [(2, 5), (3, 5), (7, 4), (8, 4), (16, 4), (40, 1)];
        let members = sizes.choose_weighted(random, |it| it.1).unwrap().0;
        let settings = [
            Setting::Default,
            Setting::WebRtcOnly,
            Setting::Fallback,
            Setting::Cluster,
        ];
        Self {
            mishap,
            seconds,
            members,
            age: random.random_range(3..10) + 150 * u64::from(random.random_bool(0.3)),
            is_busy: random.random_bool(0.2),
            setting: *settings.choose(random).unwrap(),
            stack: *[Stack::Native, Stack::Browser].choose(random).unwrap(),
            has_wrong_clocks: random.random_bool(0.25),
            nap: random.random_range(1..=20) * u64::from(follows_nap),
            hits_host: random.random(),
            host_timeout: None,
        }
    }

    /// The numbers of the members that the mishap hits. The host has number 0.
    pub(super) fn victims(&self) -> Vec<usize> {
        let step = match self.mishap {
            Mishap::HalfOffline | Mishap::Partition => 2,
            Mishap::ThirdOffline => 3,
            _ => self.members,
        };
        let first = usize::from(!self.hits_host);
        (first..self.members).step_by(step).collect()
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            (self.is_busy, " busy"),
            (self.has_wrong_clocks, " wrong-clocks"),
            (self.hits_host, " host"),
        ];
        let words: String = words.iter().filter(|it| it.0).map(|it| it.1).collect();
        write!(
            f,
            "{:?} {}s nap={} members={} age={} {:?} {:?}{words}",
            self.mishap, self.seconds, self.nap, self.members, self.age, self.setting, self.stack
        )
    }
}
