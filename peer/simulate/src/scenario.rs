//! The format of the simulator's scenarios, which are the TOML files in `peer/simulate/scenarios`.
//!
//! A scenario has *steps*, which are timed actions such as killing peers, and *bars*, which are
//! limits for the measured values.

use serde::Deserialize;

use crate::hostile::AttackKind;

/// A scenario: how a mesh starts, what happens to it, and the bars that its measures must keep.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The name of the file without its extension.
    #[serde(default)]
    pub name: String,
    /// What the scenario shows, in one line.
    pub title: String,
    /// The number of links that each peer aims for.
    #[serde(default = "six")]
    pub(crate) max_peers: usize,
    /// How far back a new peer asks for messages, in seconds.
    #[serde(default)]
    pub(crate) history_s: f64,
    /// Whether the peers keep member lists. Each list takes memory and time for every peer, so most
    /// scenarios do without.
    #[serde(default)]
    pub(crate) members: bool,
    #[serde(default)]
    pub(crate) network: NetworkModel,
    #[serde(default)]
    pub(crate) start: Start,
    /// Attacks. The scenario runs once for each of them, see [`Scenario::for_each_attack`].
    #[serde(default)]
    attacks: Vec<AttackKind>,
    /// What the hostile peers of this run do.
    #[serde(skip)]
    pub(crate) attack: Option<AttackKind>,
    /// Seconds of the measured part, after the start.
    pub(crate) run_s: f64,
    /// Further runs with other seeds. Each measure is then the mean of all runs.
    #[serde(default)]
    pub(crate) repeats: u64,
    /// Seconds between two samples of the graph of links.
    #[serde(default = "quarter")]
    pub(crate) look_s: f64,
    #[serde(default, rename = "step")]
    pub(crate) steps: Vec<Step>,
    #[serde(default, rename = "bar")]
    pub(crate) bars: Vec<Bar>,
}

impl Scenario {
    /// The scenario itself, or one for each of its attacks.
    #[must_use]
    pub fn for_each_attack(self) -> Vec<Self> {
        if self.attacks.is_empty() {
            return vec![self];
        }
        let with = |kind: &AttackKind| {
            let mut one = self.clone();
            one.bars.retain(|bar| !bar.except.contains(kind));
            Self {
                name: format!("{}-{}", self.name, kind.name()),
                title: format!("{}: {}", self.title, kind.title()),
                attacks: Vec::new(),
                attack: Some(*kind),
                ..one
            }
        };
        self.attacks.iter().map(with).collect()
    }

    /// Whether some peers attack the others.
    #[must_use]
    pub const fn is_hostile(&self) -> bool {
        self.attack.is_some()
    }

    /// The same scenario with hostile peers that do not attack. `None` if no bar compares with
    /// that.
    pub(crate) fn without_attack(&self) -> Option<Self> {
        let compares = |bar: &Bar| bar.measure.starts_with("attack.connections_ratio");
        (self.is_hostile() && self.bars.iter().any(compares)).then(|| Self {
            attack: None,
            ..self.clone()
        })
    }
}

const fn six() -> usize {
    6
}

const fn quarter() -> f64 {
    0.25
}

/// The network between the peers. Fractions are numbers from 0 to 1.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct NetworkModel {
    pub(crate) latency: Latency,
    /// The fraction of the frames that is lost and retransmitted.
    pub(crate) loss: f64,
    /// The fraction of the droppable frames that a slow reader loses.
    pub(crate) dropped: f64,
    /// The fraction of the connections that breaks in a minute.
    pub(crate) resets: f64,
    /// The fraction of the pairs of peers that can never connect.
    pub(crate) unreachable: f64,
    /// The fraction of the peers whose timers fire once a second: hidden tabs.
    pub(crate) late: f64,
    /// The fraction of the peers whose timers fire once a minute: tabs that have been hidden for
    /// long.
    pub(crate) very_late: f64,
    /// Microseconds of work for a packet at each of its ends, however many frames it has.
    pub(crate) packet_us: u64,
}

impl Default for NetworkModel {
    fn default() -> Self {
        Self {
            latency: Latency::Uniform,
            loss: 0.0,
            dropped: 0.0,
            resets: 0.0,
            unreachable: 0.1,
            late: 0.0,
            very_late: 0.0,
            packet_us: 0,
        }
    }
}

#[derive(Debug, Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Latency {
    /// 10 to 100 ms.
    Uniform,
    /// Log-normal with a mean of 75 ms.
    Wan,
    /// 1 to 2 s, so a round trip takes 3 s on average.
    Slow,
}

/// How the mesh starts, before the first step.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Start {
    /// The fraction of all peers that joins at the start.
    pub(crate) share: f64,
    /// Seconds in which they join.
    pub(crate) over_s: f64,
    /// Seconds of rest after that.
    pub(crate) settle_s: f64,
}

impl Default for Start {
    fn default() -> Self {
        Self {
            share: 1.0,
            over_s: 20.0,
            settle_s: 60.0,
        }
    }
}

/// Something that happens to the mesh.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    /// When the step happens, in seconds from the beginning of the measured part.
    #[serde(default)]
    pub(crate) at: f64,
    /// The prefix of the names of this step's measures.
    #[serde(default)]
    pub(crate) label: String,
    #[serde(rename = "do")]
    pub(crate) action: Action,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Action {
    /// Peers join: the fraction `share` of the run's number of peers, plus `count`.
    Join {
        #[serde(default)]
        share: f64,
        #[serde(default)]
        count: usize,
        #[serde(default)]
        over_s: f64,
    },
    /// A fraction of the peers dies without a goodbye.
    Kill { share: f64 },
    /// A fraction of the peers says goodbye and stops.
    Leave { share: f64 },
    /// The member at this depth of the broadcast tree that has the most descendants stops. The root
    /// is at depth 0.
    Fell {
        depth: usize,
        /// The member's links do not close, so its neighbors need seconds to notice.
        #[serde(default)]
        silently: bool,
    },
    /// The tracker starts or stops.
    Tracker { up: bool },
    /// Each second this fraction of the peers dies and as many join.
    Churn { rate: f64, for_s: f64 },
    /// Peers broadcast `count` messages, one every `every_s` seconds. By default, one random peer
    /// sends all of them.
    Publish {
        count: usize,
        every_s: f64,
        /// Bytes of each message.
        size: usize,
        /// Each message has another random sender.
        #[serde(default)]
        many: bool,
        /// All peers send in turn.
        #[serde(default)]
        in_turn: bool,
        /// The label of an earlier step, whose sender then sends these messages too.
        #[serde(default, rename = "as")]
        sender: String,
    },
    /// Random peers send direct messages to random peers.
    Direct {
        count: usize,
        every_s: f64,
        /// Bytes of each message.
        size: usize,
        /// Each receiver broadcasts something first, so that the senders know its keys and a route
        /// to it. It then gets several messages.
        #[serde(default)]
        warm: bool,
    },
    /// This fraction of the peers cannot reach the others for a time.
    Partition { share: f64, for_s: f64 },
    /// This fraction of the peers relays nothing for others.
    Droppers { share: f64 },
    /// One peer broadcasts this many messages a second.
    Flood { rate: f64, for_s: f64, size: usize },
    /// This fraction of the peers is hostile from here on: besides what honest peers do, it attacks
    /// its neighbors in the way that the scenario names.
    Attack { share: f64 },
    /// The hostile peers stop.
    Retreat {},
    /// Measures how long the graph of links takes to get into this state. The numbers are minimums.
    Await {
        /// All living peers are in one component.
        #[serde(default)]
        whole: bool,
        /// The fraction of the living peers in the largest component.
        #[serde(default)]
        share: f64,
        #[serde(default)]
        mean_degree: f64,
        /// Links between the sides of a partition.
        #[serde(default)]
        bridges: usize,
        /// Every member list has exactly the peers that its owner can reach.
        #[serde(default)]
        lists: bool,
    },
    /// Measures the largest component, and by how much it is smaller than right after the last
    /// kill.
    Survivors {},
    /// Resets the counts of costs.
    Count {},
}

/// A limit that a measured value must keep.
///
/// The entries of `at_most` and `at_least` are for 1,000, 10,000 and 100,000 peers. A number of
/// peers in between takes the limit of the lower one, and fewer than 1,000 take the first. Where a
/// list has no entry, there is no limit.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bar {
    /// The name of the measured value, as `--verbose` prints it.
    pub(crate) measure: String,
    #[serde(default)]
    pub(crate) at_most: Vec<f64>,
    #[serde(default)]
    pub(crate) at_least: Vec<f64>,
    /// A tighter upper limit for 200 peers or fewer, which is the size that every test run
    /// simulates.
    small_at_most: Option<f64>,
    /// A looser upper limit for the worst of several seeds, if the measure depends on luck. The
    /// other limits then apply to the median.
    pub(crate) worst_at_most: Option<f64>,
    /// A looser lower limit for the worst of several seeds.
    pub(crate) worst_at_least: Option<f64>,
    /// The attacks to which this bar does not apply.
    #[serde(default)]
    except: Vec<AttackKind>,
}

/// The limit of a bar for one number of peers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Limit {
    AtMost(f64),
    AtLeast(f64),
}

impl Limit {
    pub(crate) fn is_kept_by(self, value: f64) -> bool {
        match self {
            Self::AtMost(limit) => value <= limit,
            Self::AtLeast(limit) => value >= limit,
        }
    }
}

impl Bar {
    /// The limit for this number of peers. `None` if the bar has none.
    pub(crate) fn limit(&self, peers: usize) -> Option<Limit> {
        if let Some(limit) = self.small_at_most.filter(|_| peers <= 200) {
            return Some(Limit::AtMost(limit));
        }
        let size = match peers {
            0..10_000 => 0,
            10_000..100_000 => 1,
            _ => 2,
        };
        let most = self.at_most.get(size).copied().map(Limit::AtMost);
        most.or_else(|| self.at_least.get(size).copied().map(Limit::AtLeast))
    }
}
