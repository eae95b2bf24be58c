//! A room at the real tracker whose members can be stopped, and what each of them has read.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::workloads::backend::Backend;
use super::super::{ms, seconds, until};
use crate::simulation::{Host, Line, Process, RealTracker, Udp};
use crate::{
    AppError, ChannelOptions, Easypeers, Event, IceServers, Identity, Options, PeerId, Received,
    Value,
};

pub(super) struct Room {
    pub(super) tracker: RealTracker,
    pub(super) backend: Option<Arc<Backend>>,
    udp: Udp,
    /// The bandwidth, latency and most links of the members that start from now on.
    pub(super) bits_per_second: AtomicU32,
    pub(super) latency_ms: AtomicU64,
    pub(super) max_peers: AtomicUsize,
    /// How many processes have started.
    runs: AtomicU64,
}

/// Plays a test over WebRTC and over the fallback. With a `pass_lifetime`, the room needs passes.
pub(super) fn on_both_transports(
    pass_lifetime: Option<Duration>,
    test: impl AsyncFn(&Room) + Sync,
) {
    for udp in [Udp::Works, Udp::Blocked] {
        play(udp, pass_lifetime, &test);
    }
}

/// Plays a test that sends more than the fallback allows.
pub(super) fn over_webrtc(test: impl AsyncFn(&Room) + Sync) {
    play(Udp::Works, None, &test);
}

fn play(udp: Udp, pass_lifetime: Option<Duration>, test: &(impl AsyncFn(&Room) + Sync)) {
    println!("UDP: {udp:?}");
    super::super::sweep::simulate(|| async {
        tracker::seed_choices(1);
        let tracker = RealTracker::start(|settings| {
            if pass_lifetime.is_some() {
                Backend::configure(settings);
            }
        });
        let room = Room {
            tracker,
            backend: pass_lifetime.map(|time| Arc::new(Backend::with_lifetime(time))),
            udp,
            bits_per_second: AtomicU32::new(100_000_000),
            latency_ms: AtomicU64::new(15),
            max_peers: AtomicUsize::new(Options::default().max_peers),
            runs: AtomicU64::new(0),
        };
        test(&room).await;
    });
}

impl Room {
    /// Starts `N` members, and waits until they know each other.
    pub(super) async fn fill<const N: usize>(&self) -> [Person; N] {
        let mut people = Vec::new();
        for number in 0..N {
            people.push(self.join(number as u8).await);
        }
        let is_whole = || (people.iter()).all(|person| person.peer.members().len() == N - 1);
        until("the room", is_whole).await;
        sleep(seconds(5)).await;
        people.try_into().ok().unwrap()
    }

    /// Starts the member with this number, which decides its identity, and waits until it is in.
    pub(super) async fn join(&self, number: u8) -> Person {
        let person = self.start(number, 0, |_| {}).await;
        person.process.run(person.peer.joined()).await.unwrap();
        person
    }

    /// Starts a new peer in place of `old`, as a tab does that returns from the back-forward cache.
    pub(super) async fn restore(&self, number: u8, old: &Person) -> Person {
        let person = self.start(number, 0, |_| {}).await;
        person.peer.take_over(&old.peer);
        person
    }

    pub(super) async fn start(
        &self,
        number: u8,
        clock_ahead_ms: i64,
        change: impl FnOnce(&mut Options),
    ) -> Person {
        let person = self.start_with(number, clock_ahead_ms, change).await;
        person.listen();
        person
    }

    /// Starts a member that opens no stream until it is told to [`listen`](Person::listen).
    pub(super) async fn start_deaf(&self, number: u8) -> Person {
        self.start_with(number, 0, |_| {}).await
    }

    async fn start_with(
        &self,
        number: u8,
        clock_ahead_ms: i64,
        change: impl FnOnce(&mut Options),
    ) -> Person {
        let host = self.tracker.host(Line {
            latency: ms(self.latency_ms.load(Ordering::Relaxed)),
            bits_per_second: self.bits_per_second.load(Ordering::Relaxed).into(),
            ..Line::default()
        });
        host.set_udp(self.udp);
        let builder = Easypeers::topic("missed").tracker(&host.tracker_url());
        let builder = builder.identity(Identity::from_seed(&[number; 32]));
        let builder = builder.options(|options| {
            options.ice_servers = IceServers::Only(Vec::new());
            options.bind = vec![Ipv4Addr::LOCALHOST.into()];
            options.token = self.backend.clone().map(|backend| backend.token("missed"));
            options.max_peers = self.max_peers.load(Ordering::Relaxed);
            change(options);
        });
        let process = Process::new(self.runs.fetch_add(1, Ordering::Relaxed), clock_ahead_ms);
        let peer = process.run(builder.join()).await;
        Person {
            host,
            process,
            peer: peer.unwrap(),
            seen: Arc::default(),
        }
    }
}

fn text(received: Received<Value>) -> String {
    crate::Payload::from_value(received.value).unwrap()
}

#[derive(Default)]
struct Seen {
    /// The values of all channels, each with its channel's name.
    values: Vec<(Arc<str>, Received<Value>)>,
    /// The joins, the leaves and the beginnings of the values, each with its member.
    story: Vec<(PeerId, String)>,
    has_lagged: bool,
    /// When each value came, by its channel and its beginning.
    arrivals: HashMap<(Arc<str>, PeerId, String), Instant>,
    /// When each link came up.
    links: Vec<Instant>,
}

/// When each value of a [`stream`](Person::stream) was sent.
pub(super) struct Sent {
    channel: &'static str,
    pub(super) author: PeerId,
    times: Vec<Instant>,
}

/// The highest latency of these values at this reader.
pub(super) fn slowest(reader: &Person, sent: &Sent) -> Duration {
    reader.latencies(sent).into_iter().max().unwrap()
}

pub(super) struct Person {
    pub(super) host: Host,
    pub(super) process: Process,
    pub(super) peer: Easypeers,
    seen: Arc<Mutex<Seen>>,
}

impl Person {
    pub(super) fn listen(&self) {
        let (mut events, record) = (self.peer.all_events(), Arc::clone(&self.seen));
        self.process.spawn(async move {
            while let Some(event) = events.next().await {
                let mut seen = record.lock().unwrap();
                match event {
                    Event::Channel(batch) => {
                        for value in batch.messages.iter().cloned().map(Result::unwrap) {
                            let beginning: String = text(value.clone()).chars().take(10).collect();
                            let number = beginning.trim().to_owned();
                            (seen.arrivals).insert(
                                (Arc::clone(&batch.name), value.from, number),
                                Instant::now(),
                            );
                            seen.story.push((value.from, beginning));
                            seen.values.push((Arc::clone(&batch.name), value));
                        }
                    }
                    Event::Join(member) => seen.story.push((member.address, "join".into())),
                    Event::Leave(member) => seen.story.push((member.address, "leave".into())),
                    Event::Lagged(_) => seen.has_lagged = true,
                    Event::Connect(_) => seen.links.push(Instant::now()),
                    _ => {}
                }
            }
        });
    }

    pub(super) fn story_of(&self, other: &Self) -> Vec<String> {
        let story = self.seen.lock().unwrap().story.clone().into_iter();
        let of_other = story.filter(|(member, _)| *member == other.peer.address());
        of_other.map(|(_, entry)| entry).collect()
    }

    /// Stops the process, and closes its sockets.
    pub(super) fn go_away(&self) {
        self.sleep();
        self.host.cut_websockets();
    }

    /// Stops the process while its sockets stay open, as a closed laptop does.
    pub(super) fn sleep(&self) {
        self.process.set_stopped(true);
        self.host.set_down(true);
    }

    pub(super) fn come_back(&self) {
        self.seen.lock().unwrap().links.clear();
        self.host.set_down(false);
        self.process.set_stopped(false);
    }

    pub(super) async fn flush(&self) -> Result<(), crate::SendError> {
        let peer = self.peer.clone();
        self.process.run(async move { peer.flush().await }).await
    }

    pub(super) async fn close(&self) {
        self.process.run(self.peer.close()).await;
    }

    pub(super) async fn try_send(
        &self,
        channel: &str,
        text: &str,
        options: ChannelOptions,
    ) -> Result<(), AppError> {
        let (channel, text) = (self.peer.channel_sender(channel)?, text.to_owned());
        self.process.run(channel.send_with(&text, options)).await
    }

    pub(super) async fn send(&self, channel: &str, text: &str) {
        let sent = self.try_send(channel, text, ChannelOptions::default());
        sent.await.unwrap();
    }

    pub(super) async fn say(&self, line: &str) {
        self.send("chat", line).await;
    }

    /// Sends the numbers below `count`, one after each `pause`, and returns them. It does not wait
    /// for one `send` before it calls the next, as a game loop does not.
    pub(super) async fn count(&self, channel: &str, count: u32, pause: Duration) -> Vec<String> {
        let sends = (0..count).map(|number| async move {
            sleep(pause * number).await;
            self.send(channel, &number.to_string()).await;
            number.to_string()
        });
        futures_util::future::join_all(sends).await
    }

    /// Sends `count` numbered values of this many bytes, one after each `pause`.
    pub(super) async fn stream(
        &self,
        channel: &'static str,
        count: u32,
        bytes: usize,
        pause: Duration,
    ) -> Sent {
        let sends = (0..count).map(|number| async move {
            sleep(pause * number).await;
            let began = Instant::now();
            self.send(
                channel,
                &(format!("{number:<10}") + &" ".repeat(bytes - 10)),
            )
            .await;
            began
        });
        let times = futures_util::future::join_all(sends).await;
        Sent {
            channel,
            author: self.peer.address(),
            times,
        }
    }

    /// The latency of each value that was sent. A missing one counts as an hour.
    pub(super) fn latencies(&self, sent: &Sent) -> Vec<Duration> {
        let seen = self.seen.lock().unwrap();
        let latency = |(number, began): (usize, &Instant)| {
            let arrival =
                seen.arrivals
                    .get(&(sent.channel.into(), sent.author, number.to_string()));
            arrival.map_or(seconds(3600), |arrival| *arrival - *began)
        };
        sent.times.iter().enumerate().map(latency).collect()
    }

    pub(super) fn received(&self, channel: &str) -> Vec<Received<Value>> {
        let seen = self.seen.lock().unwrap();
        let values = seen.values.iter().filter(|(name, _)| **name == *channel);
        values.map(|(_, value)| value.clone()).collect()
    }

    pub(super) fn read(&self, channel: &str) -> Vec<String> {
        self.received(channel).into_iter().map(text).collect()
    }

    pub(super) fn has_lagged(&self) -> bool {
        self.seen.lock().unwrap().has_lagged
    }

    /// Waits for the first link since the return, and returns when it came up.
    pub(super) async fn first_link(&self) -> Instant {
        let first = || self.seen.lock().unwrap().links.first().copied();
        until("a link", || first().is_some()).await;
        first().unwrap()
    }

    /// Asserts that the member has read exactly these lines of the chat, and has had no `lagged`.
    #[track_caller]
    pub(super) fn assert_chat(&self, lines: &[impl AsRef<str>]) {
        let lines = lines.iter().map(|line| line.as_ref().to_owned()).collect();
        assert_eq!((self.read("chat"), self.has_lagged()), (lines, false));
    }
}
