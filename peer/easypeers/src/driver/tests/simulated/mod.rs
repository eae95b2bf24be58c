//! Whole peers on the simulated network, in paused time. The times that these tests assert are
//! simulated, so they do not depend on the machine.

mod attacks;
mod closing;
mod connecting;
mod counters;
mod missed;
mod slow;
mod stale;
mod sweep;
mod switching;
mod updates;
mod workloads;

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::simulation::{Host, Line, Tracker, Udp};
use crate::{Easypeers, Event, IceServers, Options, Transport};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Waits until the condition holds, and returns how long that took.
async fn until(what: &str, mut condition: impl FnMut() -> bool) -> Duration {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < seconds(900), "gave up waiting for {what}");
        sleep(ms(20)).await;
    }
    start.elapsed()
}

/// A peer on a host of its own, and all events that it has had.
struct Member {
    host: Host,
    peer: Easypeers,
    events: Arc<Mutex<Vec<(Instant, Event)>>>,
}

impl Member {
    async fn join(tracker: &Tracker, udp: Udp) -> Self {
        Self::with(tracker, Line::default(), udp, |_| {}).await
    }

    async fn with(
        tracker: &Tracker,
        line: Line,
        udp: Udp,
        change: impl FnOnce(&mut Options),
    ) -> Self {
        let host = tracker.host(line);
        host.set_udp(udp);
        let builder = Easypeers::topic("simulated").tracker(&host.tracker_url());
        let builder = builder.options(|options| {
            options.ice_servers = IceServers::Only(Vec::new());
            options.bind = vec![Ipv4Addr::LOCALHOST.into()];
        });
        let peer = builder.options(change).join().await.unwrap();
        let (mut stream, events) = (peer.events(), Arc::<Mutex<Vec<_>>>::default());
        let log = Arc::clone(&events);
        tokio::spawn(async move {
            while let Some(event) = stream.next().await {
                log.lock().unwrap().push((Instant::now(), event));
            }
        });
        Self { host, peer, events }
    }

    /// Whether it has exactly this many links, all with this transport.
    fn has(&self, links: usize, transport: Transport) -> bool {
        let peers = self.peer.peers();
        peers.len() == links && peers.iter().all(|neighbor| neighbor.transport == transport)
    }

    fn found<T>(&self, wanted: impl Fn(Instant, &Event) -> Option<T>) -> Vec<T> {
        let events = self.events.lock().unwrap();
        events
            .iter()
            .filter_map(|(at, event)| wanted(*at, event))
            .collect()
    }

    /// The texts that it has received from this member with this prefix, and when.
    fn texts(&self, from: &Self, prefix: &str) -> Vec<(Instant, String)> {
        let from = from.peer.address();
        self.found(|at, event| match event {
            Event::Message(message) if message.from == from => {
                Some((at, message.data.as_text()?.strip_prefix(prefix)?.to_owned()))
            }
            _ => None,
        })
    }

    /// The events that tell an application that the room has changed.
    fn disturbances(&self) -> Vec<Event> {
        self.found(|_, event| {
            let disturbs = matches!(event, Event::Leave(_) | Event::Host(_) | Event::Lagged(_));
            disturbs.then(|| event.clone())
        })
    }
}

/// Waits until everybody is linked to everybody over this transport.
async fn linked(members: &[&Member], transport: Transport) -> Duration {
    let is_complete = || {
        members
            .iter()
            .all(|member| member.has(members.len() - 1, transport))
    };
    until(transport.as_str(), is_complete).await
}

/// Waits until the members agree on a host, and then forgets their events.
async fn settle(members: &[&Member]) {
    let host = || members[0].peer.host();
    until("a host", || {
        host().is_some() && members.iter().all(|member| member.peer.host() == host())
    })
    .await;
    sleep(seconds(5)).await;
    for member in members {
        member.events.lock().unwrap().clear();
    }
}

/// Two members that are linked over this transport. The first one is the host.
async fn pair(tracker: &Tracker, line: Line, transport: Transport) -> [Member; 2] {
    let udp = match transport {
        Transport::WebRtc => Udp::Works,
        Transport::WebSocket => Udp::Blocked,
    };
    let first = Member::with(tracker, Line::default(), Udp::Works, |_| {}).await;
    first.peer.joined().await.unwrap();
    let second = Member::with(tracker, line, udp, |_| {}).await;
    linked(&[&first, &second], transport).await;
    settle(&[&first, &second]).await;
    [first, second]
}

/// A member that keeps sending numbered broadcasts, and numbered direct messages to another one.
struct Load {
    is_on: Arc<Mutex<bool>>,
    tasks: Vec<tokio::task::JoinHandle<usize>>,
}

impl Load {
    /// `prefixes` chooses among `all ` for broadcasts and `one ` for direct messages.
    fn start(from: &Member, to: &Member, prefixes: &[&'static str], pause: Duration) -> Self {
        let is_on = Arc::new(Mutex::new(true));
        let tasks = prefixes.iter().map(|&prefix| {
            let (peer, to, is_on) = (from.peer.clone(), to.peer.address(), Arc::clone(&is_on));
            tokio::spawn(async move {
                let mut sends = Vec::new();
                while *is_on.lock().unwrap() {
                    let (peer, text) = (peer.clone(), format!("{prefix}{:<1200}", sends.len()));
                    sends.push(tokio::spawn(async move {
                        if prefix == "all " {
                            return peer.send(text).await.map(drop).unwrap();
                        }
                        let receipt = peer.send_to(to, text).await.unwrap();
                        assert!(
                            matches!(receipt, crate::Receipt::Delivered { .. }),
                            "{receipt:?}"
                        );
                    }));
                    sleep(pause).await;
                }
                let count = sends.len();
                futures_util::future::try_join_all(sends).await.unwrap();
                count
            })
        });
        let tasks = tasks.collect();
        Self { is_on, tasks }
    }

    /// Stops, and checks that every message has arrived once and in order. Returns the longest
    /// silence.
    async fn finish(self, from: &Member, to: &Member, prefixes: &[&str]) -> Duration {
        *self.is_on.lock().unwrap() = false;
        let mut silence = Duration::ZERO;
        for (task, prefix) in self.tasks.into_iter().zip(prefixes) {
            let count = task.await.unwrap();
            from.peer.flush().await.unwrap();
            sleep(seconds(5)).await;
            let texts = to.texts(from, prefix);
            let numbers = texts.iter().map(|(_, text)| text.trim().parse().unwrap());
            let wrong = numbers
                .enumerate()
                .find(|(at, number): &(usize, usize)| at != number);
            assert_eq!((wrong, texts.len()), (None, count), "{prefix}");
            let gaps = texts.windows(2).map(|pair| pair[1].0 - pair[0].0);
            silence = silence.max(gaps.max().unwrap());
        }
        silence
    }
}

const BROADCAST_AND_DIRECT: &[&str] = &["all ", "one "];
