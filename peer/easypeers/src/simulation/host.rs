//! The hosts (machines) of the simulated network, and reliable streams between them.
//!
//! Each host has a `Line`, its internet connection, with a latency, a bandwidth and packet loss. A
//! stream follows a `Path`: over TCP from a host to the tracker, or *directly* from host to host,
//! which stands for WebRTC over UDP. Data travels in *pieces* of a few KiB. A test can take a host
//! offline, partition the network or block UDP.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until};

/// The first and the longest wait before a lost packet is sent again. The wait doubles each time,
/// as in TCP and SCTP.
const RETRANSMISSION_TIMEOUTS: (Duration, Duration) =
    (Duration::from_millis(400), Duration::from_secs(120));

/// The first wait before a lost SYN is sent again (RFC 6298).
const SYN_TIMEOUT: Duration = Duration::from_secs(1);

/// The delays that packet loss adds to a piece.
///
/// The first loss costs a round trip plus the first value, and a second loss adds the second value.
/// Further losses are not modelled, because the packets that follow trigger a fast retransmit.
const LOSS_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// What the kernel buffers for a TCP socket.
const TCP_BUFFER: usize = 256 << 10;

/// The most bytes that travel as one piece.
const MAX_SEGMENT_BYTES: usize = 4096;

/// The payload of a full TCP packet, and the size of the IP and TCP headers.
const PACKET_PAYLOAD_BYTES: usize = 1448;
const PACKET_HEADER_BYTES: usize = 52;

/// The most pieces in flight in one direction of a stream.
const MAX_SEGMENTS_IN_FLIGHT: usize = 1024;

/// The wall time at which a simulation starts, unless its thread has a clock already.
pub(super) const START_MS: u64 = 1_800_000_000_000;

/// The hosts of all simulations in this process. A host's name contains its index in this list.
static HOSTS: Mutex<Vec<Host>> = Mutex::new(Vec::new());

thread_local! {
    /// See [`Host::open_one_path`].
    static HAS_SPARE_PATH: Cell<bool> = const { Cell::new(false) };
}

/// A host's connection to the internet. The tracker is on the internet itself, and has no line.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Line {
    /// The one-way latency. A round trip between two hosts takes four times as long.
    pub(crate) latency: Duration,
    /// The bandwidth in each direction, shared by all streams of the host.
    pub(crate) bits_per_second: f64,
    /// The size of the line's send queue, expressed as the time that it takes to drain.
    pub(crate) queue: Duration,
    /// The share of packets that are lost, and the seed that chooses them.
    pub(crate) loss: (f64, u64),
}

impl Default for Line {
    fn default() -> Self {
        Self {
            latency: Duration::from_millis(15),
            bits_per_second: 100e6,
            queue: Duration::from_millis(50),
            loss: (0.0, 0),
        }
    }
}

/// What happens to the direct connections of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Udp {
    #[default]
    Works,
    Blocked,
    /// Connections open, and then carry nothing.
    OpensOnly,
}

/// The network stack whose timeouts a host imitates.
///
/// On a host without a stack, every stream resumes the moment that an outage ends, and direct
/// connections never notice an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stack {
    Native,
    Browser,
}

#[derive(Debug, Clone, Copy, Default)]
struct Conditions {
    udp: Udp,
    stack: Option<Stack>,
    /// Direct connections work only between hosts in the same partition.
    partition: u8,
    /// The host reaches its own partition, but not the tracker.
    is_offline: bool,
    is_down: bool,
    is_browser: bool,
    /// Two hosts with this flag reach each other across partitions.
    is_gateway: bool,
    /// How often the host has changed networks, which stands for its IP address. Streams from an
    /// earlier address stop carrying data for good.
    address: u32,
    /// How often its WebSockets were cut.
    cuts: u32,
    /// The upstream bandwidth in bits per second, if it is below the line's.
    uplink: Option<f64>,
}

#[derive(Debug)]
struct Inner {
    name: String,
    line: Line,
    conditions: Mutex<Conditions>,
    /// Notified when `conditions` changes. Unlike a `watch` channel, it wakes its waiters in order,
    /// which keeps runs reproducible.
    changed: Notify,
    losses: Mutex<StdRng>,
    /// Until when the line is busy, upstream and downstream.
    busy: Mutex<[Instant; 2]>,
    tracker: Mutex<mpsc::Sender<DuplexStream>>,
    tracker_bytes: AtomicUsize,
    /// A browser opens one connection at a time, and holds this lock meanwhile.
    opening: tokio::sync::Mutex<()>,
}

/// Identifies the way between two hosts. A connection does not survive a change of its route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Route([(u32, u32); 2]);

/// A machine on the simulated network.
#[derive(Debug, Clone)]
pub(crate) struct Host(Arc<Inner>);

impl Host {
    /// Adds a host, and starts the thread's simulated clock. `tracker` gets the far end of each
    /// connection that the host opens to the tracker.
    pub(super) fn new(line: Line, tracker: mpsc::Sender<DuplexStream>) -> Self {
        super::clock::start(START_MS);
        Self::add(line, tracker)
    }

    /// Like [`new`](Self::new), but does not start the simulated clock.
    pub(super) fn add(line: Line, tracker: mpsc::Sender<DuplexStream>) -> Self {
        let mut hosts = HOSTS.lock().unwrap();
        let host = Self(Arc::new(Inner {
            // All names have the same length, so that the byte counts of a test do not depend on
            // how many hosts other tests have created.
            name: format!("host-{:08}.test", hosts.len()),
            line,
            conditions: Mutex::default(),
            changed: Notify::new(),
            losses: Mutex::new(StdRng::seed_from_u64(line.loss.1)),
            busy: Mutex::new([Instant::now(); 2]),
            tracker: Mutex::new(tracker),
            tracker_bytes: AtomicUsize::new(0),
            opening: tokio::sync::Mutex::default(),
        }));
        hosts.push(host.clone());
        host
    }

    /// Finds a host by the host name in its tracker URL. Each host reaches the tracker under a name
    /// of its own, which tells the socket code where a peer runs.
    pub(crate) fn of(name: &str) -> Option<Self> {
        let index: usize = name
            .strip_prefix("host-")?
            .strip_suffix(".test")?
            .parse()
            .ok()?;
        HOSTS.lock().unwrap().get(index).cloned()
    }

    /// The tracker's URL for a peer that is to run on this host.
    pub(crate) fn tracker_url(&self) -> String {
        format!("ws://{}", self.0.name)
    }

    /// The bytes of IP traffic between this host and the tracker, in both directions. We assume
    /// that each piece gets its own TCP acknowledgement.
    pub(crate) fn tracker_bytes(&self) -> usize {
        self.0.tracker_bytes.load(Ordering::Relaxed)
    }

    /// From now on, the host's connections lead to another tracker.
    pub(super) fn switch_tracker(&self, tracker: mpsc::Sender<DuplexStream>) {
        *self.0.tracker.lock().unwrap() = tracker;
        self.cut_websockets();
    }

    pub(crate) fn limit_uplink(&self, bits_per_second: f64) {
        self.change(|conditions| conditions.uplink = Some(bits_per_second));
    }

    pub(crate) fn set_udp(&self, udp: Udp) {
        self.change(|conditions| conditions.udp = udp);
    }

    /// Makes this host behave like a browser. It opens one connection at a time, and each takes two
    /// more round trips, for TLS and the WebSocket upgrade.
    pub(crate) fn become_browser(&self) {
        self.change(|conditions| conditions.is_browser = true);
    }

    pub(crate) fn set_stack(&self, stack: Stack) {
        self.change(|conditions| {
            conditions.stack = Some(stack);
            conditions.is_browser = stack == Stack::Browser;
        });
    }

    pub(super) fn stack(&self) -> Option<Stack> {
        self.conditions().stack
    }

    /// Moves the host to a partition of the network. All hosts start in partition 0.
    pub(crate) fn set_partition(&self, partition: u8, is_offline: bool) {
        self.change(|conditions| {
            conditions.partition = partition;
            conditions.is_offline = is_offline;
        });
    }

    /// Lets the next two hosts of this thread that try to connect across partitions reach each
    /// other.
    pub(crate) fn open_one_path() {
        HAS_SPARE_PATH.set(true);
    }

    pub(crate) fn is_browser(&self) -> bool {
        self.conditions().is_browser
    }

    pub(super) fn udp(&self) -> Udp {
        self.conditions().udp
    }

    /// Begins or ends an outage, during which no packets pass. Streams resume afterwards, as with
    /// TCP and SCTP.
    pub(crate) fn set_down(&self, is_down: bool) {
        self.change(|conditions| conditions.is_down = is_down);
    }

    /// Moves the host to another network. Its open streams stop carrying data, and neither end is
    /// notified.
    pub(crate) fn change_network(&self) {
        self.change(|conditions| conditions.address += 1);
    }

    /// Ends all connections to the tracker, as a proxy does. Bytes in flight are lost.
    pub(crate) fn cut_websockets(&self) {
        self.change(|conditions| conditions.cuts += 1);
    }

    /// The direct route to another host, or the one through the tracker, if it carries packets now.
    pub(crate) fn route_to(&self, other: &Self, is_direct: bool) -> Option<Route> {
        let ends = [self, other].map(Self::conditions);
        let route = Route(ends.map(|end| (end.address, end.cuts * u32::from(!is_direct))));
        (Path::new(&[self, other], is_direct).is_carrying()).then_some(route)
    }

    fn conditions(&self) -> Conditions {
        *self.0.conditions.lock().unwrap()
    }

    fn change(&self, change: impl FnOnce(&mut Conditions)) {
        change(&mut self.0.conditions.lock().unwrap());
        self.0.changed.notify_waiters();
    }

    /// Opens a TCP connection to the tracker.
    pub(crate) async fn connect_to_tracker(&self) -> Result<DuplexStream, String> {
        if self.is_browser() {
            let _opening = self.0.opening.lock().await;
            if self.stack().is_some() {
                Path::new(&[self], false).retransmit(SYN_TIMEOUT).await;
            }
            sleep(6 * self.0.line.latency).await;
            return self.hand_to_tracker(Path::new(&[self], false)).await;
        }
        let path = Path::new(&[self], false);
        path.retransmit(SYN_TIMEOUT).await;
        pass(Instant::now() + 2 * path.latency()).await;
        self.hand_to_tracker(path).await
    }

    async fn hand_to_tracker(&self, path: Path) -> Result<DuplexStream, String> {
        let (ours, theirs) = path.stream(TCP_BUFFER);
        let tracker = self.0.tracker.lock().unwrap().clone();
        let accepted = tracker.send(theirs).await;
        accepted.map(|()| ours).map_err(|_| "refused".to_owned())
    }
}

/// Waits until `time`. If that time has already come, it returns at once, whereas a tokio timer
/// would round up to the next millisecond.
async fn pass(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}

/// The route of one stream: from a host to the tracker, or from one host to another.
#[derive(Debug, Clone)]
pub(super) struct Path {
    /// The hosts, and their conditions when the stream began.
    hosts: Vec<(Host, Conditions)>,
    is_udp: bool,
}

impl Path {
    pub(super) fn new(hosts: &[&Host], is_udp: bool) -> Self {
        let hosts = hosts
            .iter()
            .map(|host| ((*host).clone(), host.conditions()));
        Self {
            hosts: hosts.collect(),
            is_udp,
        }
    }

    pub(super) fn latency(&self) -> Duration {
        self.hosts.iter().map(|(host, _)| host.0.line.latency).sum()
    }

    /// Waits until a connection can be made along a direct path. If `open_one_path` has been
    /// called, two hosts in different partitions become gateways first.
    pub(super) async fn wait_until_open(&self) {
        let [first, second] = [0, 1].map(|at| self.hosts[at].0.conditions());
        if first.partition != second.partition && HAS_SPARE_PATH.take() {
            for (host, _) in &self.hosts {
                host.change(|conditions| conditions.is_gateway = true);
            }
        }
        self.until(|| self.passes(|udp| udp != Udp::Blocked)).await;
    }

    /// Whether packets get through now. For a direct path, `allows` says which states of a host's
    /// UDP are good enough.
    fn passes(&self, allows: impl Fn(Udp) -> bool) -> bool {
        let partition = self.hosts[0].0.conditions().partition;
        let is_gateway = |(host, _): &(Host, _)| host.conditions().is_gateway;
        let is_bridge = self.hosts.iter().all(is_gateway);
        self.hosts.iter().all(|(host, at_first)| {
            let now = host.conditions();
            let has_route = match self.is_udp {
                true => allows(now.udp) && (now.partition == partition || is_bridge),
                false => !now.is_offline,
            };
            has_route && now.address == at_first.address && !now.is_down
        })
    }

    /// Whether an open connection along the path carries packets.
    pub(super) fn is_carrying(&self) -> bool {
        self.passes(|udp| udp == Udp::Works)
    }

    /// Waits until the conditions of the hosts are such that `holds` returns `true`.
    pub(super) async fn until(&self, holds: impl Fn() -> bool) {
        loop {
            // Subscribe before checking, because a test on another thread may change the conditions
            // in between.
            let changes = self.hosts.iter().map(|(host, _)| host.0.changed.notified());
            let changes: Vec<_> = changes.map(Box::pin).collect();
            if holds() {
                return;
            }
            futures_util::future::select_all(changes).await;
        }
    }

    /// Waits until a packet gets through. After an outage, that takes until its next
    /// retransmission.
    async fn retransmit(&self, mut timeout: Duration) {
        if self.hosts[0].1.stack.is_none() {
            return self.until(|| self.is_carrying()).await;
        }
        while !self.is_carrying() {
            sleep(timeout).await;
            timeout = RETRANSMISSION_TIMEOUTS.1.min(2 * timeout);
        }
    }

    /// A stream along the path. The first end belongs to the first host.
    pub(super) fn stream(self, buffer: usize) -> (DuplexStream, DuplexStream) {
        let ((first, near), (second, far)) = (duplex(buffer), duplex(buffer));
        let ((from_near, to_near), (from_far, to_far)) = (split(near), split(far));
        tokio::spawn(async move {
            let (host, at_first) = &self.hosts[0];
            let there = self.carry(from_near, to_far, 0);
            let back = self.carry(from_far, to_near, 1);
            tokio::select! {
                biased;
                () = self.until(|| host.conditions().cuts != at_first.cuts), if !self.is_udp => {}
                _ = async { tokio::try_join!(there, back) } => {}
            }
        });
        (first, second)
    }

    /// Moves bytes in one direction. 0 is upstream for the first host, and downstream for the
    /// second. Fails if the connection is reset.
    async fn carry(
        &self,
        mut from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
        direction: usize,
    ) -> Result<(), ()> {
        let (sender, mut in_flight) = mpsc::channel::<(Instant, Vec<u8>)>(MAX_SEGMENTS_IN_FLIGHT);
        let send = async move {
            let mut buffer = vec![0; MAX_SEGMENT_BYTES];
            loop {
                // The end of the stream travels as an empty piece.
                let length = from.read(&mut buffer).await.unwrap_or(0);
                if !self.is_udp {
                    let bytes =
                        length + PACKET_HEADER_BYTES * (length.div_ceil(PACKET_PAYLOAD_BYTES) + 1);
                    (self.hosts[0].0.0.tracker_bytes).fetch_add(bytes, Ordering::Relaxed);
                }
                let (sent_at, room_at) = self.reserve(length, direction);
                let arrives_at = sent_at + self.latency() + self.delay_by_loss();
                let piece = (arrives_at, buffer[..length].to_vec());
                if sender.send(piece).await.is_err() || length == 0 {
                    return Ok(());
                }
                if room_at > Instant::now() {
                    sleep_until(room_at).await;
                }
            }
        };
        let deliver = async move {
            while let Some((arrives_at, bytes)) = in_flight.recv().await {
                pass(arrives_at).await;
                self.retransmit(RETRANSMISSION_TIMEOUTS.0).await;
                if to.write_all(&bytes).await.is_err() {
                    // A system answers data for a closed TCP socket with a reset.
                    if !self.is_udp && self.hosts[0].1.stack.is_some() {
                        sleep(self.latency()).await;
                        return Err(());
                    }
                    break;
                }
            }
            drop(to.shutdown().await);
            Ok(())
        };
        tokio::try_join!(send, deliver).map(drop)
    }

    /// How much later a piece arrives because its packets are lost.
    fn delay_by_loss(&self) -> Duration {
        let is_lost_at = |(host, _): &(Host, Conditions)| {
            let share = host.0.line.loss.0;
            share > 0.0 && host.0.losses.lock().unwrap().random_bool(share)
        };
        let delays = [2 * self.latency() + LOSS_DELAYS[0], LOSS_DELAYS[1]].into_iter();
        (delays.take_while(|_| self.hosts.iter().any(is_lost_at))).sum()
    }

    /// Queues bytes on the line of each host. Returns when they will have left the slowest line,
    /// and when all queues will have room again.
    fn reserve(&self, bytes: usize, direction: usize) -> (Instant, Instant) {
        let now = Instant::now();
        let (mut sent_at, mut room_at) = (now, now);
        for (index, (host, _)) in self.hosts.iter().enumerate() {
            let line = host.0.line;
            let busy = &mut host.0.busy.lock().unwrap()[direction ^ index];
            let uplink = host.conditions().uplink.filter(|_| direction == index);
            let time = 8.0 * bytes as f64 / uplink.unwrap_or(line.bits_per_second);
            *busy = now.max(*busy) + Duration::from_secs_f64(time);
            sent_at = sent_at.max(*busy);
            room_at = room_at.max(busy.checked_sub(line.queue).unwrap_or(now));
        }
        (sent_at, room_at)
    }
}
