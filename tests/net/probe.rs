//! One end of a measurement between two peers: joins a topic, then sends or receives messages. It
//! uses the library with its default options, so limits and rates are those of any user. Both ends
//! print JSON lines:
//!
//! 1. The receiver prints `{"waiting":true}` when the tracker knows it. Now start the sender.
//! 2. The sender prints `{"join_ms":...}` when the link is up.
//! 3. The sender prints its report when it has sent everything, and stays. Now send SIGTERM to the
//!    receiver.
//! 4. The receiver prints its report as soon as everything has arrived, or after [`STALL_TIMEOUT`]
//!    without progress.
//!
//! Every message has a number, the time of sending and a pattern, so the receiver can tell loss,
//! repetition, damage and delay. Both ends need the same clock.

use std::collections::{BTreeMap, HashSet};
use std::future::pending;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use easypeers::tracker::TrackerUrl;
use easypeers::{Data, Easypeers, Event, Options, PeerId};
use futures_util::stream::{self, Stream, StreamExt};
use rustix::time::{ClockId, clock_gettime};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, interval, sleep, sleep_until, timeout};

/// How long the receiver waits without progress once the sender has finished. Progress is a
/// message, or more bytes than an idle link has: several large messages may be under way for
/// minutes.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
const MIN_PROGRESS_BYTES: u64 = 64 << 10;

/// How long the sender waits for a link.
const LINK_DEADLINE: Duration = Duration::from_secs(60);

/// Between two messages of [`Kind::Beside`]: the rate that every author may keep up.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(50);

/// Time until the counts of a peer show what it has done.
const WAIT_FOR_STATS: Duration = Duration::from_millis(300);

/// Direct messages that are under way at the same time.
const MAX_MESSAGES_IN_FLIGHT: usize = 4;

const MIB: usize = 1 << 20;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Role {
    Send,
    Receive,
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Kind {
    /// Direct messages, 4 at once
    Direct,
    /// Broadcasts, one after the other
    Broadcast,
    /// Broadcasts, 20 a second, while direct messages of 1 MiB fill the link
    Beside,
    /// One file
    File,
    /// Broadcasts, 20 a second, while a file is sent
    BesideFile,
}

/// Sends or receives messages, and reports what became of them.
#[derive(Debug, Parser)]
struct Arguments {
    role: Role,
    kind: Kind,
    /// Number of messages
    count: u32,
    /// Size of each, at least 12
    bytes: usize,
    /// Where to meet
    tracker: TrackerUrl,
    /// The topic to meet in
    topic: String,
    /// The file to send, or the folder to receive it in
    #[arg(long, required_if_eq_any = [("kind", "file"), ("kind", "beside-file")])]
    file: Option<PathBuf>,
    /// Send everything on the data channel
    #[arg(long)]
    no_quic: bool,
}

/// Microseconds since 1970.
fn now() -> u64 {
    let time = clock_gettime(ClockId::Realtime);
    time.tv_sec.unsigned_abs() * 1_000_000 + time.tv_nsec.unsigned_abs() / 1000
}

const HEADER_BYTES: usize = 12;

fn message(number: u32, length: usize) -> Data {
    let mut bytes = vec![number.to_le_bytes()[0]; length];
    bytes[..4].copy_from_slice(&number.to_le_bytes());
    bytes[4..HEADER_BYTES].copy_from_slice(&now().to_le_bytes());
    bytes.into()
}

/// Number and time of sending; `None` for a damaged message.
fn parse(bytes: &[u8]) -> Option<(u32, u64)> {
    let (number, rest) = bytes.split_first_chunk()?;
    let (sent, rest) = rest.split_first_chunk()?;
    let intact = rest.iter().all(|byte| *byte == number[0]);
    intact.then(|| (u32::from_le_bytes(*number), u64::from_le_bytes(*sent)))
}

/// Counts by what became of the messages: `accepted` or `delivered`, or why not.
type Results = BTreeMap<String, u32>;

/// Sends direct messages, [`MAX_MESSAGES_IN_FLIGHT`] at a time, and yields what became of each.
fn send_direct(
    peer: &Easypeers,
    to: PeerId,
    count: u32,
    bytes: usize,
) -> impl Stream<Item = String> {
    let send = move |number| async move {
        match peer.send_to(to, message(number, bytes)).await {
            Ok(receipt) => receipt.as_str().to_owned(),
            Err(error) => error.to_string(),
        }
    };
    stream::iter(0..count)
        .map(send)
        .buffer_unordered(MAX_MESSAGES_IN_FLIGHT)
}

async fn broadcast(peer: &Easypeers, number: u32, bytes: usize) -> String {
    match peer.send(message(number, bytes)).await {
        Ok(_) => "accepted".to_owned(),
        Err(error) => error.to_string(),
    }
}

async fn send(arguments: &Arguments, peer: Easypeers, joined: Instant) -> anyhow::Result<()> {
    let mut events = peer.events();
    let linked = async {
        while let Some(event) = events.next().await {
            if let Event::Connect(to) = event {
                return Some(to);
            }
        }
        None
    };
    let Ok(Some(to)) = timeout(LINK_DEADLINE, linked).await else {
        anyhow::bail!("no link: {}", peer.status().reason);
    };
    println!("{}", json!({ "join_ms": joined.elapsed().as_millis() }));

    let (count, bytes) = (arguments.count, arguments.bytes);
    let start = Instant::now();
    let mut results = Results::new();
    // Of the direct messages that only fill the link.
    let mut filling = Results::new();
    match arguments.kind {
        Kind::Direct => {
            let mut sending = pin!(send_direct(&peer, to, count, bytes));
            while let Some(result) = sending.next().await {
                *results.entry(result).or_default() += 1;
            }
        }
        Kind::Broadcast => {
            for number in 0..count {
                *results
                    .entry(broadcast(&peer, number, bytes).await)
                    .or_default() += 1;
            }
        }
        Kind::File => {
            let path = arguments.file.clone().unwrap_or_default();
            peer.send_file(to, path).await?.done().await?;
        }
        Kind::BesideFile => {
            let path = arguments.file.clone().unwrap_or_default();
            let transfer = peer.send_file(to, path).await?;
            transfer.progress(0).await;
            let mut ticks = interval(MESSAGE_INTERVAL);
            for number in 0..count {
                ticks.tick().await;
                *results
                    .entry(broadcast(&peer, number, bytes).await)
                    .or_default() += 1;
            }
            let is_running = transfer.bytes() < transfer.size();
            anyhow::ensure!(is_running, "the file ended first; take a larger one");
        }
        Kind::Beside => {
            let mut sending = pin!(send_direct(&peer, to, u32::MAX, MIB));
            let mut ticks = interval(MESSAGE_INTERVAL);
            let mut number = 0;
            while number < count {
                tokio::select! {
                    Some(result) = sending.next() => *filling.entry(result).or_default() += 1,
                    _ = ticks.tick() => {
                        *results.entry(broadcast(&peer, number, bytes).await).or_default() += 1;
                        number += 1;
                    }
                }
            }
        }
    }
    let seconds = start.elapsed().as_secs_f64();
    sleep(WAIT_FOR_STATS).await;
    let stats = peer.stats();
    let report = json!({
        "seconds": seconds,
        "quic_bytes": (!arguments.no_quic).then_some(stats.quic_bytes_sent),
        "quic_failures": stats.quic_failures,
        "results": results,
        "filling": filling,
    });
    println!("{report}");
    // What was broadcast may still be on its way.
    pending().await
}

async fn receive(arguments: &Arguments, peer: Easypeers) -> anyhow::Result<()> {
    let mut events = peer.events();
    while peer
        .trackers()
        .iter()
        .all(|tracker| tracker.members.is_none())
    {
        sleep(Duration::from_millis(10)).await;
    }
    println!("{}", json!({ "waiting": true }));

    let mut finished = signal(SignalKind::terminate())?;
    let mut patience = None;
    let mut bytes = 0;
    let mut numbers = HashSet::new();
    let (mut twice, mut damaged, mut lagged) = (0, 0, 0);
    let (mut first_sent, mut last_arrival) = (u64::MAX, 0);
    let mut delays = Vec::new();
    while patience.is_none() || numbers.len() < arguments.count as usize {
        let event = tokio::select! {
            event = events.next() => event,
            _ = finished.recv() => {
                patience = Some(Instant::now() + STALL_TIMEOUT);
                continue;
            }
            () = sleep_until(patience.unwrap_or_else(Instant::now)), if patience.is_some() => {
                let received = peer.stats().bytes_received;
                if received < bytes + MIN_PROGRESS_BYTES {
                    break;
                }
                bytes = received;
                patience = Some(Instant::now() + STALL_TIMEOUT);
                continue;
            }
        };
        match event {
            Some(Event::Message(message)) => {
                if message.direct != (arguments.kind == Kind::Direct) {
                    continue;
                }
                let arrival = now();
                let Some((number, sent)) = parse(message.data.as_bytes()) else {
                    damaged += 1;
                    continue;
                };
                if !numbers.insert(number) {
                    twice += 1;
                    continue;
                }
                first_sent = first_sent.min(sent);
                last_arrival = arrival;
                delays.push(arrival.saturating_sub(sent) as f64 / 1e3);
                patience = patience.map(|_| Instant::now() + STALL_TIMEOUT);
            }
            Some(Event::File(offer)) => {
                let transfer = offer.accept(arguments.file.clone().unwrap_or_default());
                if arguments.kind == Kind::File {
                    transfer.done().await?;
                    numbers.insert(0);
                }
            }
            Some(Event::Lagged(events)) => lagged += events,
            Some(_) => {}
            None => anyhow::bail!("the peer ended"),
        }
    }
    delays.sort_by(f64::total_cmp);
    let quantile = |of: f64| delays.get(((delays.len() as f64 - 1.0) * of).round() as usize);
    let report = json!({
        "arrived": numbers.len(),
        "missing": (0..arguments.count).filter(|number| !numbers.contains(number)).take(10).collect::<Vec<_>>(),
        "twice": twice,
        "damaged": damaged,
        "lagged": lagged,
        "seconds": last_arrival.saturating_sub(first_sent) as f64 / 1e6,
        "delay_ms": { "p50": quantile(0.5), "p99": quantile(0.99), "max": quantile(1.0) },
    });
    println!("{report}");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    let mut options = Options::default();
    options.trackers = vec![arguments.tracker.clone()];
    options.quic = !arguments.no_quic;
    let start = Instant::now();
    let peer = Easypeers::join(&arguments.topic, options).await?;
    match arguments.role {
        Role::Send => send(&arguments, peer, start).await,
        Role::Receive => receive(&arguments, peer).await,
    }
}
