//! A room of simulated processes at the real tracker, and what its members have seen.

use std::collections::{BTreeSet, HashSet};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};

use easypeers_proto::crypto::key::Key;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use super::super::workloads::backend::Backend;
use super::super::{ms, seconds, until};
use super::activity::Activity;
use super::scenario::{Access, Network, Setting, Setup};
use crate::simulation::{Host, Line, Process, RealTracker, Stack, Tracker, Udp};
use crate::{Easypeers, Event, IceServers, Identity, InfoHash, PeerId, Transport};

/// How far the clocks of members 0, 1, 2 and so on are ahead, if clocks are wrong.
const CLOCK_ERRORS_MS: [i64; 5] = [0, 90_000, -130_000, 20_000, 140_000];

const TOPIC: &str = "sweep";

/// Passes outlast every mishap, because a line is lost when its author's pass expires.
const PASS_LIFETIME: std::time::Duration = seconds(3000);

/// The events that a member's application has had.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) members: BTreeSet<PeerId>,
    pub(super) lines: HashSet<String>,
    /// The numbers of the members whose `leave` it has had, and when.
    pub(super) leaves: Vec<(usize, Instant)>,
    /// The numbers of the members that the event `host` has named.
    pub(super) hosts: Vec<usize>,
    /// The values of the event `role`.
    pub(super) roles: Vec<bool>,
    pub(super) has_lagged: bool,
}

/// One run of a member's process.
pub(super) struct Device {
    pub(super) number: usize,
    pub(super) host: Host,
    pub(super) process: Process,
    pub(super) peer: Easypeers,
    pub(super) started: Instant,
    pub(super) activity: Activity,
    seen: Arc<Mutex<Seen>>,
}

impl Device {
    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap()
    }

    pub(super) fn is_host(&self) -> bool {
        self.process.call(|| self.peer.is_host())
    }

    pub(super) fn named_host(&self) -> Option<PeerId> {
        self.process.call(|| self.peer.host())
    }

    /// The user follows a link. The peer gets a moment for its goodbyes before the tab is frozen.
    pub(super) async fn leave_page(&self) {
        let (peer, leaves) = (self.peer.clone(), self.seen().leaves.len());
        self.activity.stop();
        self.process.spawn(async move { peer.leave().await });
        sleep(ms(1)).await;
        self.process.set_stopped(true);
        // A peer that leaves reports a `leave` for every member.
        self.seen().leaves.truncate(leaves);
    }

    /// Continues where `old` has stopped, as a tab does that returns from the back-forward cache.
    pub(super) fn take_over(&mut self, old: &Self) {
        self.peer.take_over(&old.peer);
        self.started = old.started;
        self.seen().has_lagged = old.seen().has_lagged;
        (self.activity.record().received).clone_from(&old.activity.record().received);
    }

    /// The user switches to another tab or app.
    pub(super) fn hide(&self) {
        self.process.set_hidden(true);
        self.peer.resume();
    }

    pub(super) fn has_link_to(&self, other: &Self) -> bool {
        let address = other.peer.address();
        (self.peer.peers().iter()).any(|neighbor| neighbor.address == address)
    }

    /// Broadcasts a line. Returns whether the peer has accepted it.
    pub(super) fn say(&self, line: &str) -> impl Future<Output = bool> + use<> {
        let (peer, line) = (self.peer.clone(), line.to_owned());
        self.seen().lines.insert(line.clone());
        self.process
            .run(async move { peer.send(line).await.is_ok() })
    }

    /// Keeps asking the host until it has answered.
    pub(super) fn ask_host(&self) -> impl Future<Output = Instant> + use<> {
        let peer = self.peer.clone();
        self.process.run(async move {
            while peer.request_host::<(), u64>("count", &()).await.is_err() {
                sleep(ms(100)).await;
            }
            Instant::now()
        })
    }
}

/// What has happened in a room, one line for each event.
#[derive(Clone)]
pub(super) struct Trace {
    began: Instant,
    text: Arc<Mutex<String>>,
}

impl Trace {
    pub(super) fn stamp(&self, what: &str) -> String {
        format!("{:8.3} {what}", self.began.elapsed().as_secs_f64())
    }

    pub(super) fn note(&self, what: &str) {
        let line = self.stamp(what) + "\n";
        self.text.lock().unwrap().push_str(&line);
    }

    pub(super) fn text(&self) -> String {
        self.text.lock().unwrap().clone()
    }
}

/// Lets a logger add its lines.
impl std::io::Write for Trace {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.note(&format!("    {}", String::from_utf8_lossy(line).trim()));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

pub(super) struct Room {
    pub(super) setup: Setup,
    pub(super) trackers: Vec<Arc<RealTracker>>,
    /// The simulated tracker whose store the real ones borrow.
    pub(super) store: Tracker,
    pub(super) devices: Vec<Device>,
    /// The earlier runs of the members that have crashed, or have returned by Back.
    pub(super) crashed: Vec<Device>,
    identities: Vec<Arc<Identity>>,
    addresses: Vec<PeerId>,
    random: Mutex<StdRng>,
    pub(super) trace: Trace,
}

impl Room {
    /// Starts the trackers.
    pub(super) async fn empty(setup: Setup) -> Self {
        let mut random = StdRng::seed_from_u64(setup.seed);
        tracker::seed_choices(random.random());
        let is_cluster = setup.setting == Setting::Cluster;
        let url = format!("memory://{:?}", std::thread::current().id());
        let url = is_cluster.then(|| url.as_str().into());
        let store = Tracker::start();
        let start = |_| {
            let mut tracker = RealTracker::start(|settings| {
                settings.cluster_url.clone_from(&url);
                if setup.access == Access::Pass {
                    Backend::configure(settings);
                }
            });
            if setup.keeps {
                tracker.use_store_of(&store);
            }
            Arc::new(tracker)
        };
        let trackers: Vec<_> = (0..=usize::from(is_cluster)).map(start).collect();
        let identities = (0..setup.members).map(|_| Identity::from_seed(&random.random()));
        let identities: Vec<_> = identities.map(Arc::new).collect();
        let address = |identity: &Arc<Identity>| match setup.access {
            Access::Pass => identity.in_room(&InfoHash::of_topic(TOPIC)).address(),
            _ => identity.address(),
        };
        // This starts the wall clock. Beacons follow its minutes, so rooms begin at different
        // seconds.
        drop(trackers[0].host(Line::default()));
        sleep(ms(random.random_range(7000..67_000))).await;
        Self {
            setup,
            trackers,
            store,
            devices: Vec::new(),
            crashed: Vec::new(),
            addresses: identities.iter().map(address).collect(),
            identities,
            random: Mutex::new(random),
            trace: Trace {
                began: Instant::now(),
                text: Arc::default(),
            },
        }
    }

    /// Lets the members join one after the other.
    pub(super) async fn open(setup: Setup) -> Self {
        let mut room = Self::empty(setup).await;
        for number in 0..setup.members {
            let device = room.start(number).await;
            if number == 0 {
                device.process.run(device.peer.joined()).await.unwrap();
            }
            room.devices.push(device);
            sleep(ms(300)).await;
        }
        until("the room", || room.is_whole()).await;
        sleep(seconds(setup.age)).await;
        room
    }

    pub(super) fn draw_seed(&self) -> u64 {
        self.random.lock().unwrap().random()
    }

    fn line(&self) -> Line {
        let fast = Line {
            latency: ms(25),
            ..Line::default()
        };
        match self.setup.network {
            Network::Fast => fast,
            Network::Lossy => Line {
                loss: (0.05, self.draw_seed()),
                ..fast
            },
            Network::Distant => Line {
                latency: ms(375),
                ..fast
            },
            Network::Narrow => Line {
                bits_per_second: 1e6,
                queue: ms(300),
                ..fast
            },
        }
    }

    /// Starts the process of a member, on a new host.
    pub(super) async fn start(&self, number: usize) -> Device {
        let setup = self.setup;
        // Victims have every second or third number, and must be at both nodes.
        let host = self.trackers[number.div_ceil(2) % self.trackers.len()].host(self.line());
        host.set_stack([Stack::Native, Stack::Browser][usize::from(setup.are_browsers)]);
        host.set_udp(self.udp());
        let builder = Easypeers::topic(TOPIC).tracker(&host.tracker_url());
        let builder = builder.options(|options| {
            options.identity = Some(Arc::clone(&self.identities[number]));
            options.host_timeout = setup.host_timeout_ms.map(ms);
            options.can_host = !(setup.has_spectator && number == 1);
            options.ice_servers = IceServers::Only(Vec::new());
            options.bind = vec![Ipv4Addr::LOCALHOST.into()];
            match setup.access {
                Access::Open => {}
                Access::Key => options.key = Some(Key::edit_text(&[1; 32])),
                Access::Pass => {
                    let backend = Arc::new(Backend::with_lifetime(PASS_LIFETIME));
                    options.token = Some(backend.token(TOPIC));
                }
            }
            if !setup.setting.has_fallback() {
                options.transports = vec![Transport::WebRtc];
            }
        });
        let error_ms = CLOCK_ERRORS_MS[number % CLOCK_ERRORS_MS.len()];
        let process = Process::new(
            self.draw_seed(),
            error_ms * i64::from(setup.has_wrong_clocks),
        );
        let peer = process.run(builder.join()).await.unwrap();
        let (mut events, seen) = (peer.events(), Arc::<Mutex<Seen>>::default());
        let observe = self.observer(number, Arc::clone(&seen));
        process.spawn(async move {
            while let Some(event) = events.next().await {
                observe(event);
            }
        });
        Device {
            number,
            activity: process.call(|| Activity::new(self, number, &process, &peer)),
            host,
            process,
            peer,
            started: Instant::now(),
            seen,
        }
    }

    pub(super) fn udp(&self) -> Udp {
        match self.setup.setting {
            Setting::Fallback => Udp::Blocked,
            _ => Udp::Works,
        }
    }

    /// Returns a function that gives the number of the member with an address.
    pub(super) fn numbers(&self) -> impl Fn(PeerId) -> usize + use<> {
        let addresses = self.addresses.clone();
        move |address| {
            addresses
                .iter()
                .position(|other| *other == address)
                .unwrap()
        }
    }

    /// Returns a function that records the events of a member, and adds them to the trace.
    fn observer(&self, number: usize, seen: Arc<Mutex<Seen>>) -> impl Fn(Event) + use<> {
        let (trace, number_of) = (self.trace.clone(), self.numbers());
        move |event| {
            let mut seen = seen.lock().unwrap();
            let what = match event {
                Event::Connect(peer) => format!("links to {}", number_of(peer)),
                Event::Disconnect(peer) => format!("loses its link to {}", number_of(peer)),
                Event::Join(member) => {
                    seen.members.insert(member.address);
                    format!("lists {}", number_of(member.address))
                }
                Event::Leave(member) => {
                    seen.members.remove(&member.address);
                    seen.leaves
                        .push((number_of(member.address), Instant::now()));
                    format!("drops {}", number_of(member.address))
                }
                Event::Host(host) => {
                    seen.hosts.push(number_of(host));
                    format!("has the host {}", number_of(host))
                }
                Event::Role { is_host } => {
                    seen.roles.push(is_host);
                    format!("is the host: {is_host}")
                }
                Event::Lagged(count) => {
                    seen.has_lagged = true;
                    format!("has lagged by {count}")
                }
                // The reason may name a simulated host, whose number depends on other tests.
                Event::State(status) => format!("is {} with {} links", status.code, status.links),
                Event::Message(message) => {
                    return seen.lines.extend(message.data.as_text().map(Into::into));
                }
                Event::File(offer) => return super::activity::accept(offer),
                _ => return,
            };
            trace.note(&format!("{number} {what}"));
        }
    }

    /// Whether everybody lists everybody, and all agree on a host.
    pub(super) fn is_whole(&self) -> bool {
        Self::agree(&self.devices.iter().collect::<Vec<_>>())
    }

    /// Whether these members list exactly each other, and agree on a host among them.
    pub(super) fn agree(devices: &[&Device]) -> bool {
        let lists_all = |device: &&Device| device.seen().members.len() == devices.len() - 1;
        devices.iter().all(lists_all) && Self::share_a_host(devices)
    }

    pub(super) fn share_a_host(devices: &[&Device]) -> bool {
        let host = devices[0].named_host();
        devices.iter().all(|device| device.named_host() == host)
            && (devices.iter()).any(|device| Some(device.peer.address()) == host)
    }

    /// Whether everybody has read this line.
    pub(super) fn has_read(&self, line: &str) -> bool {
        (self.devices.iter()).all(|device| device.seen().lines.contains(line))
    }
}
