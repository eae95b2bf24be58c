//! Describes a room, and the mishaps that happen in it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::super::ms;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scenario {
    pub(super) room: Setup,
    pub(super) mishaps: Vec<Mishap>,
}

/// A room before its mishaps. Member 0 joins first, and is the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Setup {
    /// Decides every random choice of the peers, the trackers and the network.
    pub(super) seed: u64,
    pub(super) members: usize,
    /// The seconds from the last join until the first mishap.
    pub(super) age: u64,
    pub(super) pace: Pace,
    pub(super) setting: Setting,
    pub(super) network: Network,
    pub(super) are_browsers: bool,
    pub(super) has_wrong_clocks: bool,
    pub(super) host_timeout_ms: Option<u64>,
    /// Member 1 cannot host.
    pub(super) has_spectator: bool,
    /// The shared state is kept in the tracker's store.
    pub(super) keeps: bool,
    #[serde(default)]
    pub(super) access: Access,
    /// Each member sends a position with `latest` along with each broadcast.
    #[serde(default)]
    pub(super) has_positions: bool,
    /// Some broadcasts are too large for one frame.
    #[serde(default)]
    pub(super) has_large_values: bool,
}

/// What a member needs to get into the room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Access {
    #[default]
    Open,
    /// The room's edit key.
    Key,
    /// A pass from the backend.
    Pass,
}

/// How often each member broadcasts, writes and asks the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Pace {
    /// Every seven seconds, so that links fall idle in between.
    Quiet,
    /// Every second.
    Chatty,
    /// Five times a second.
    Busy,
    /// Member 0 broadcasts nearly as often as the rate limit allows, and the others every second.
    Limit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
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

impl Setting {
    pub(super) const ALL: [Self; 4] = [
        Self::Default,
        Self::WebRtcOnly,
        Self::Fallback,
        Self::Cluster,
    ];

    pub(super) const fn has_fallback(self) -> bool {
        matches!(self, Self::Default | Self::Fallback)
    }
}

/// The members' connections to the internet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Network {
    /// A round trip between two members takes 100 ms.
    Fast,
    /// As `Fast`, but a tenth of the packets between two members is lost.
    Lossy,
    /// A round trip takes 1.5 s.
    Distant,
    /// As `Fast`, but with 1 Mbit/s and a queue of 0.3 s.
    Narrow,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mishap {
    pub(super) kind: Kind,
    /// The numbers of the members that it hits.
    pub(super) victims: Vec<usize>,
    pub(super) at_ms: u64,
    pub(super) length_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    /// The victims keep their local network, but reach nobody else.
    Offline,
    /// The victims reach the tracker and each other, but no other member over WebRTC.
    Partition,
    /// A process is killed, and started again with the same identity.
    Crash,
    /// A tab is left, and returns from the back-forward cache with a new peer.
    Back,
    /// The victim blocks the next member.
    Block,
    /// A process is stopped. Its TCP connections stay open, and its WebRTC connections fall silent.
    Freeze,
    /// The scripts of a browser tab are suspended.
    Away(Absence),
    /// A device has no network for the length of the mishap, and then another one.
    NewNetwork {
        closes_sockets: bool,
    },
    /// A proxy cuts the victim's WebSockets.
    CutSockets,
    /// The victim sends a file of 1.5 MB to the next member.
    Upload,
    TrackerRestart,
    StoreOutage,
}

/// What a device does to a tab whose scripts it suspends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Absence {
    pub(super) page: Page,
    pub(super) sockets: Sockets,
    /// Packets for the tab are dropped. Otherwise they are queued.
    pub(super) drops_packets: bool,
    /// The tab wakes in another network.
    pub(super) changes_network: bool,
}

/// The state of a tab before it is suspended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Page {
    Visible,
    JustHidden,
    LongHidden,
}

impl Page {
    pub(super) const fn hidden_for(self) -> Option<Duration> {
        match self {
            Self::Visible => None,
            Self::JustHidden => Some(ms(300)),
            Self::LongHidden => Some(ms(120_000)),
        }
    }
}

/// What happens to the WebSockets of a suspended tab.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Sockets {
    Open,
    Closed,
    /// They are closed after three seconds.
    ClosedLater,
    ClosedOnWaking,
}

impl Absence {
    /// A visible tab is suspended, while the browser keeps its connections alive.
    pub(super) const PAUSE: Self = Self {
        page: Page::Visible,
        sockets: Sockets::Open,
        drops_packets: false,
        changes_network: false,
    };

    /// A device is suspended together with its network.
    pub(super) const SLEEP: Self = Self {
        drops_packets: true,
        ..Self::PAUSE
    };

    /// The user of a phone switches to another app.
    pub(super) const APP_SWITCH: Self = Self {
        page: Page::JustHidden,
        sockets: Sockets::Closed,
        ..Self::PAUSE
    };
}

impl Setup {
    /// A room of browsers that is a few seconds old.
    pub(super) const fn new(members: usize) -> Self {
        Self {
            seed: 1,
            members,
            age: 5,
            pace: Pace::Chatty,
            setting: Setting::Default,
            network: Network::Fast,
            are_browsers: true,
            has_wrong_clocks: false,
            host_timeout_ms: None,
            has_spectator: false,
            keeps: false,
            access: Access::Open,
            has_positions: false,
            has_large_values: false,
        }
    }

    /// The scenario in which one mishap hits one member of this room.
    pub(super) fn with(self, kind: Kind, victim: usize, length_ms: u64) -> Scenario {
        Scenario {
            room: self,
            mishaps: vec![Mishap::new(kind, vec![victim], length_ms)],
        }
    }
}

impl Mishap {
    pub(super) const fn new(kind: Kind, victims: Vec<usize>, length_ms: u64) -> Self {
        Self {
            kind,
            victims,
            at_ms: 0,
            length_ms,
        }
    }

    pub(super) const fn end_ms(&self) -> u64 {
        self.at_ms + self.length_ms
    }

    /// Whether the victims stop running.
    pub(super) const fn stops(&self) -> bool {
        matches!(
            self.kind,
            Kind::Crash | Kind::Back | Kind::Freeze | Kind::Away(_)
        )
    }

    /// Whether the victims keep running, but cannot reach the other members.
    pub(super) const fn cuts_off(&self) -> bool {
        matches!(self.kind, Kind::Offline | Kind::Partition)
    }
}
