//! A room of simulated processes at the real tracker, and what its members have seen.

use std::collections::{BTreeSet, HashSet};
use std::convert::Infallible;
use std::future::ready;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::{ms, seconds, until};
use super::case::{Case, Setting};
use crate::simulation::{Host, Line, Process, RealTracker, Udp};
use crate::{Easypeers, Event, IceServers, Identity, PeerId, Transport};

/// A round trip between two members takes 100 ms.
const LATENCY: Duration = ms(25);

/// How far the clocks of members 0, 1, 2 and so on are ahead, if clocks are wrong.
const CLOCK_ERRORS_MS: [i64; 5] = [0, 90_000, -130_000, 20_000, 140_000];

#[derive(Default)]
pub(super) struct Seen {
    pub(super) members: BTreeSet<PeerId>,
    pub(super) lines: HashSet<String>,
    /// The members whose `leave` it has had.
    pub(super) left: HashSet<PeerId>,
}

pub(super) struct Device {
    pub(super) host: Host,
    pub(super) process: Process,
    pub(super) peer: Easypeers,
    pub(super) seen: Arc<Mutex<Seen>>,
}

impl Device {
    /// Broadcasts a line. Returns whether the peer has accepted it.
    pub(super) fn say(&self, line: &str) -> impl Future<Output = bool> + use<> {
        let (peer, line) = (self.peer.clone(), line.to_owned());
        self.seen.lock().unwrap().lines.insert(line.clone());
        (self.process).run(async move { peer.send(line).await.is_ok() })
    }

    /// Keeps asking the host until it has answered.
    pub(super) fn ask_host(&self) -> impl Future<Output = Instant> + use<> {
        let peer = self.peer.clone();
        self.process.run(async move {
            while peer.request_host::<(), ()>("ping", &()).await.is_err() {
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
    pub(super) text: Arc<Mutex<String>>,
}

impl Trace {
    pub(super) fn note(&self, what: &str) {
        let line = format!("{:8.2} {what}\n", self.began.elapsed().as_secs_f64());
        self.text.lock().unwrap().push_str(&line);
    }
}

pub(super) struct Room {
    case: Case,
    pub(super) trackers: Vec<RealTracker>,
    pub(super) devices: Vec<Device>,
    identities: Vec<Arc<Identity>>,
    pub(super) trace: Trace,
}

impl Room {
    /// Starts the trackers.
    pub(super) async fn empty(case: Case) -> Self {
        let is_cluster = case.setting == Setting::Cluster;
        let url = format!("memory://{:?}", std::thread::current().id());
        let url = is_cluster.then(|| url.as_str().into());
        let start = |_| RealTracker::start(|it| it.cluster_url.clone_from(&url));
        let identities = (0..case.members).map(|_| Identity::from_seed(&crate::rt::random()));
        let room = Self {
            case,
            trackers: (0..=usize::from(is_cluster)).map(start).collect(),
            devices: Vec::new(),
            identities: identities.map(Arc::new).collect(),
            trace: Trace {
                began: Instant::now(),
                text: Arc::default(),
            },
        };
        // Beacons follow the minutes of the wall clock, so the cases start at different seconds.
        drop(room.trackers[0].host(Line::default()));
        sleep(seconds(7 + case.seconds * 17 % 60)).await;
        room
    }

    /// Lets the members join one after the other.
    pub(super) async fn open(case: Case) -> Self {
        let mut room = Self::empty(case).await;
        for number in 0..case.members {
            let device = room.start(number).await;
            if number == 0 {
                device.peer.joined().await.unwrap();
            }
            room.devices.push(device);
            sleep(ms(300)).await;
        }
        until("the room", || room.is_whole()).await;
        sleep(seconds(case.age)).await;
        room
    }

    /// Starts the process of a member, on a new host.
    pub(super) async fn start(&self, number: usize) -> Device {
        let line = Line {
            latency: LATENCY,
            ..Line::default()
        };
        // Victims have every second or third number, and must be at both nodes.
        let host = self.trackers[number.div_ceil(2) % self.trackers.len()].host(line);
        host.set_stack(self.case.stack);
        host.set_udp(self.udp());
        let builder = Easypeers::topic("sweep").tracker(&host.tracker_url());
        let builder = builder.options(|it| {
            it.identity = Some(Arc::clone(&self.identities[number]));
            it.host_timeout = self.case.host_timeout;
            it.ice_servers = IceServers::Only(Vec::new());
            it.bind = vec![Ipv4Addr::LOCALHOST.into()];
            if matches!(self.case.setting, Setting::WebRtcOnly | Setting::Cluster) {
                it.transports = vec![Transport::WebRtc];
            }
        });
        let error_ms = CLOCK_ERRORS_MS[number % CLOCK_ERRORS_MS.len()];
        let process = Process::new(error_ms * i64::from(self.case.has_wrong_clocks));
        let peer = process.run(builder.join()).await.unwrap();
        let pong = |(): (), _| ready(Ok::<_, Infallible>(()));
        peer.handle("ping", pong).unwrap();
        let (mut events, seen) = (peer.events(), Arc::<Mutex<Seen>>::default());
        let (noted, tracer) = (Arc::clone(&seen), self.tracer(number));
        process.spawn(async move {
            while let Some(event) = events.next().await {
                tracer(&event);
                let mut seen = noted.lock().unwrap();
                match event {
                    Event::Join(member) => drop(seen.members.insert(member.address)),
                    Event::Leave(member) => {
                        seen.members.remove(&member.address);
                        seen.left.insert(member.address);
                    }
                    Event::Message(it) => seen.lines.extend(it.data.as_text().map(Into::into)),
                    _ => {}
                }
            }
        });
        Device {
            host,
            process,
            peer,
            seen,
        }
    }

    pub(super) fn udp(&self) -> Udp {
        match self.case.setting {
            Setting::Fallback => Udp::Blocked,
            _ => Udp::Works,
        }
    }

    /// Returns a function that adds the events of a member to the trace.
    fn tracer(&self, number: usize) -> impl Fn(&Event) + use<> {
        let trace = self.trace.clone();
        let addresses: Vec<_> = self.identities.iter().map(|it| it.address()).collect();
        move |event| {
            let name = |it: &PeerId| addresses.iter().position(|other| other == it).unwrap();
            let what = match event {
                Event::Connect(it) => format!("links to {}", name(it)),
                Event::Disconnect(it) => format!("loses its link to {}", name(it)),
                Event::Join(it) => format!("lists {}", name(&it.address)),
                Event::Leave(it) => format!("drops {}", name(&it.address)),
                Event::Host(it) => format!("has the host {}", name(it)),
                Event::State(it) => format!("is {:?}: {}", it.state, it.reason),
                Event::Message(it) => match it.data.as_text() {
                    Some(line) => format!("reads {line}"),
                    None => return,
                },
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
        let host = devices[0].peer.host();
        let agrees = |it: &&Device| {
            it.peer.host() == host && it.seen.lock().unwrap().members.len() == devices.len() - 1
        };
        devices.iter().all(agrees) && devices.iter().any(|it| Some(it.peer.address()) == host)
    }

    /// Whether everybody has read this line.
    pub(super) fn has_read(&self, line: &str) -> bool {
        (self.devices.iter()).all(|it| it.seen.lock().unwrap().lines.contains(line))
    }
}
