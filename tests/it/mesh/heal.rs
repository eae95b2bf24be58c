//! A mesh of many native peers in one process, over real WebRTC: half of them are killed, then the
//! tracker, then more of them, then the tracker is back. `E2E_MESH_PEERS` sets how many there are:
//!
//! ```sh
//! E2E_MESH_PEERS=200 cargo test --release -p e2e --test it mesh::heal -- --ignored --nocapture
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use e2e::TestServer;
use easypeers::{Easypeers, Event, Options, PeerId};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use super::options;

/// Peers unless the environment says otherwise.
const DEFAULT_PEERS: usize = 24;

/// More than enough for everything that is waited for, on a machine that does other things as well.
const HEAL_TIMEOUT: Duration = Duration::from_secs(120);

/// Who got which message, and how often.
type Heard = Arc<Mutex<BTreeMap<String, BTreeMap<PeerId, usize>>>>;

/// A peer with a runtime of its own. Dropping it closes its sockets without a word, like those of a
/// killed process.
struct Process {
    runtime: Option<Runtime>,
    peer: Easypeers,
}

impl Process {
    async fn join(options: &Options, heard: &Heard) -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let peer = runtime.spawn(Easypeers::join("heal", options.clone()));
        let peer = peer.await.unwrap().unwrap();
        let (mut events, address, heard) = (peer.events(), peer.address(), Arc::clone(heard));
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                if let Event::Message(message) = event {
                    let text = message.data.as_text().unwrap_or_default().to_owned();
                    let mut heard = heard.lock().unwrap_or_else(PoisonError::into_inner);
                    *heard.entry(text).or_default().entry(address).or_default() += 1;
                }
            }
        });
        let runtime = Some(runtime);
        Self { runtime, peer }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn peers_of(processes: &[Process]) -> Vec<&Easypeers> {
    processes.iter().map(|process| &process.peer).collect()
}

/// Waits until something holds; how long that took.
async fn until(what: &str, holds: impl Fn() -> bool) -> f64 {
    let start = Instant::now();
    while !holds() {
        assert!(
            start.elapsed() < HEAL_TIMEOUT,
            "waited in vain until {what}"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    start.elapsed().as_secs_f64()
}

/// Whether the links among these peers connect them all.
fn is_connected(peers: &[&Easypeers]) -> bool {
    let mut unreached: BTreeMap<PeerId, _> = (peers.iter())
        .map(|peer| (peer.address(), peer.peers()))
        .collect();
    let mut next = vec![peers[0].address()];
    while let Some(peer) = next.pop() {
        let links = unreached.remove(&peer).into_iter().flatten();
        next.extend(links.map(|link| link.address));
    }
    unreached.is_empty()
}

/// Whether the links of these peers make one mesh, and nobody counts one that is gone.
fn is_whole(peers: &[&Easypeers]) -> bool {
    let alive: BTreeSet<PeerId> = peers.iter().map(|peer| peer.address()).collect();
    let mut links = peers.iter().flat_map(|peer| peer.peers());
    links.all(|link| alive.contains(&link.address)) && is_connected(peers)
}

/// Kills peers that the others can do without. With no tracker, a peer that loses every neighbour
/// has no way back.
fn kill_without_a_split(processes: &mut Vec<Process>, count: usize) {
    processes.sort_by_cached_key(|process| process.peer.wire_count());
    for _ in 0..count {
        let victim = (0..processes.len()).find(|&victim| {
            let mut others = peers_of(processes);
            others.remove(victim);
            is_connected(&others)
        });
        processes.remove(victim.expect("the mesh is connected"));
    }
}

/// Whether all are in one mesh, with as many links as they want. One may be missed by those who
/// find nobody that misses one too.
fn linked(peers: &[&Easypeers]) -> bool {
    let wanted = peers[0].max_peers().min(peers.len() - 1);
    let links: usize = peers.iter().map(|peer| peer.wire_count()).sum();
    is_whole(peers) && links + peers.len() >= wanted * peers.len()
}

fn describe(stage: &str, seconds: f64, peers: &[&Easypeers]) {
    let degrees: Vec<usize> = peers.iter().map(|peer| peer.wire_count()).collect();
    let stats: Vec<_> = peers.iter().map(|peer| peer.stats()).collect();
    let created: u64 = stats.iter().map(|stats| stats.connections_created).sum();
    let opened: u64 = stats.iter().map(|stats| stats.links_opened).sum();
    println!(
        "{stage}: {seconds:.1} s, {} peers, links {} to {}, {:.2} on average, {:.2} connections made a link",
        peers.len(),
        degrees.iter().min().unwrap_or(&0),
        degrees.iter().max().unwrap_or(&0),
        degrees.iter().sum::<usize>() as f64 / peers.len() as f64,
        created as f64 / opened.max(1) as f64,
    );
}

/// Some of the peers say something; everybody else hears it exactly once.
async fn everybody_hears(stage: &str, peers: &[&Easypeers], heard: &Heard) {
    let mut texts = Vec::new();
    for peer in peers.iter().step_by(peers.len().div_ceil(5)) {
        let text = format!("{stage} from {}", peer.address());
        peer.send(text.as_str()).await.unwrap();
        texts.push(text);
    }
    let complete = |text: &String| {
        let heard = heard.lock().unwrap_or_else(PoisonError::into_inner);
        let all = heard.get(text);
        let count = peers
            .iter()
            .filter(|peer| all.is_some_and(|all| all.contains_key(&peer.address())));
        count.count() + 1 == peers.len()
    };
    let took = until("everybody has heard", || texts.iter().all(complete)).await;
    let heard = heard.lock().unwrap_or_else(PoisonError::into_inner);
    let most = texts
        .iter()
        .filter_map(|text| heard.get(text)?.values().max().copied());
    assert_eq!(most.max(), Some(1), "nobody hears anything twice");
    println!(
        "{stage}: {} messages, all delivered in {took:.2} s",
        texts.len()
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_mesh_heals_with_and_without_a_tracker() {
    let count = std::env::var("E2E_MESH_PEERS")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(DEFAULT_PEERS);
    let mut server = TestServer::start().await;
    let address = server.address();
    let options = options(&server);
    let heard = Heard::default();

    let start = Instant::now();
    let mut processes = Vec::new();
    for _ in 0..count {
        processes.push(Process::join(&options, &heard).await);
    }
    let peers = peers_of(&processes);
    let settled = || is_whole(&peers) && peers.iter().all(|peer| peer.wire_count() >= 2);
    until("all have joined", settled).await;
    describe("joined", start.elapsed().as_secs_f64(), &peers);
    everybody_hears("joined", &peers, &heard).await;

    processes.drain(..count / 2);
    let peers = peers_of(&processes);
    let took = until("the mesh is whole after half were killed", || {
        is_whole(&peers)
    })
    .await;
    describe("half killed", took, &peers);
    everybody_hears("half killed", &peers, &heard).await;

    let took = until("links are made again", || linked(&peers)).await;
    describe("half killed, healed", took, &peers);
    server.stop();
    server.stopped().await;
    kill_without_a_split(&mut processes, count / 8);
    let peers = peers_of(&processes);
    let took = until("the mesh is whole without a tracker", || is_whole(&peers)).await;
    describe("more killed without a tracker", took, &peers);
    everybody_hears("more killed without a tracker", &peers, &heard).await;

    let _again = TestServer::with(|settings| settings.listen = vec![address.into()]).await;
    let took = until("all links are made again", || linked(&peers)).await;
    describe("tracker back", took, &peers);
    everybody_hears("tracker back", &peers, &heard).await;
    let newcomer = Process::join(&options, &heard).await;
    let joined = || newcomer.peer.wire_count() >= 2;
    let took = until("a newcomer has two links", joined).await;
    describe("newcomer", took, &[&newcomer.peer]);
}
