//! Whole peers, a tracker and its store in virtual time. The tracker links all members of a swarm that it can reach.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use easypeers_proto::tracker::starting;
use easypeers_proto::wire::state::Write;
use rand::{RngExt, SeedableRng};

use super::store::Store;
use crate::mesh::{Input, LinkId};
use crate::peer::keep::{Job, Keeper, Trouble};
use crate::peer::world::{Blank, driver};
use crate::peer::{Count, Outgoing, Output, Peer, SharedDocuments, Surroundings};
use crate::random::Random;
use crate::testing::clocks;
use crate::time::{Mono, Now};

/// Also the time that a frame takes.
pub(super) const STEP: Duration = Duration::from_millis(50);
pub(super) const SECOND: Duration = Duration::from_secs(1);

/// Between two announces and between two attempts to link, and the time that the store takes.
const SLOW: u32 = 6;

const TOPICS: [&str; 2] = ["home", "elsewhere"];

struct Plain;
impl Surroundings for Plain {}

pub(super) struct Node {
    pub(super) peer: Peer,
    pub(super) documents: SharedDocuments,
    identity: Arc<Identity>,
    pub(super) swarm: usize,
    pub(super) keeps: bool,
    pub(super) is_alive: bool,
    pub(super) is_asleep: bool,
    pub(super) is_online: bool,
    /// When its membership began, and how long its monotonic clock has stood still since.
    born: Mono,
    stood: Duration,
    /// `None` is the end of the link.
    inbox: VecDeque<(LinkId, Option<Outgoing>)>,
    post: Option<(Vec<u8>, Mono)>,
}

pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    pub(super) store: Store,
    pub(super) rng: Random,
    pub(super) now: Mono,
    /// `None` while the tracker is down.
    pub(super) tracker_started: Option<Mono>,
    links: BTreeMap<LinkId, [usize; 2]>,
    serial: u64,
    steps: u32,
}

pub(super) fn keys() -> DocumentKeys {
    DocumentKeys::new(TOPICS[0], None, Kind::State, "board")
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            nodes: Vec::new(),
            store: Store::default(),
            rng: Random::seed_from_u64(seed),
            now: 60 * SECOND,
            tracker_started: Some(Mono::ZERO),
            links: BTreeMap::new(),
            serial: 0,
            steps: 0,
        }
    }

    fn peer(
        &mut self,
        identity: &Arc<Identity>,
        documents: &SharedDocuments,
        swarm: usize,
    ) -> Peer {
        let (topic, wall_ms) = (InfoHash::of_topic(TOPICS[swarm]), clocks(self.now).wall_ms);
        let crypto = Box::new(Blank(Random::seed_from_u64(self.rng.random())));
        driver::start(
            (identity, documents),
            (topic, wall_ms),
            crypto,
            &mut self.rng,
        )
    }

    pub(super) fn add(&mut self, keeps: bool) -> usize {
        let identity = Arc::new(Identity::from_seed(&self.rng.random()));
        let home = InfoHash::of_topic(TOPICS[0]);
        let documents = SharedDocuments::new(home, home, |_| true);
        (documents.lock().is_open, documents.lock().is_used) = (true, true);
        if keeps {
            let mut keeper = Keeper::new(0, Kind::State, "board", self.rng.random());
            keeper.set_keys(home, keys());
            documents.lock().keep(keeper);
        }
        let peer = self.peer(&identity, &documents, 0);
        self.nodes.push(Node {
            peer,
            documents,
            identity,
            swarm: 0,
            keeps,
            is_alive: true,
            is_asleep: false,
            is_online: true,
            born: self.now,
            stood: Duration::ZERO,
            inbox: VecDeque::new(),
            post: None,
        });
        self.nodes.len() - 1
    }

    pub(super) fn clocks(&self, at: usize) -> Now {
        let mut now = clocks(self.now);
        now.mono -= self.nodes[at].born + self.nodes[at].stood;
        now
    }

    pub(super) fn awake(&self) -> Vec<usize> {
        let is_awake = |at: &usize| self.nodes[*at].is_alive && !self.nodes[*at].is_asleep;
        (0..self.nodes.len()).filter(is_awake).collect()
    }

    pub(super) fn set(&self, at: usize, key: &str, value: &str) {
        let write = Write {
            key,
            time: self.clocks(at).wall_ms,
            author: self.nodes[at].identity.address(),
            value,
        };
        let mut documents = self.nodes[at].documents.lock();
        documents.set("board", write).unwrap();
        documents.is_peer_called = true;
    }

    pub(super) fn board(&self, at: usize) -> BTreeMap<String, String> {
        let all = self.nodes[at].documents.lock().tables.changes("board", 0);
        (all.into_iter()
            .map(|it| (it.key, it.value.unwrap().to_string())))
        .collect()
    }

    /// As the application sees it, also before the peer has had a turn.
    pub(super) fn is_host(&self, at: usize) -> bool {
        let documents = self.nodes[at].documents.lock();
        documents.standing(self.clocks(at).wall_ms).is_host
    }

    pub(super) fn is_current(&self, at: usize) -> bool {
        let documents = self.nodes[at].documents.lock();
        documents.is_current("board", self.clocks(at).wall_ms)
    }

    pub(super) fn links_of(&self, at: usize) -> usize {
        self.links.values().filter(|it| it.contains(&at)).count()
    }

    /// Its links end, and with `is_noticed` both ends learn that at once.
    pub(super) fn cut(&mut self, at: usize, is_noticed: bool) {
        for (link, ends) in self.links.extract_if(.., |_, ends| ends.contains(&at)) {
            for end in ends.into_iter().filter(|_| is_noticed) {
                self.nodes[end].inbox.push_back((link, None));
            }
        }
    }

    /// It says goodbye.
    pub(super) fn leave(&mut self, at: usize) {
        let now = self.clocks(at);
        self.nodes[at].peer.finish(now, &Plain);
        self.settle(at);
        self.nodes[at].peer.deliver_rest(now);
        self.nodes[at].peer.leave();
        self.settle(at);
        self.cut(at, true);
        self.nodes[at].inbox.clear();
    }

    /// The application chooses the other swarm and writes at once.
    pub(super) fn change_swarm(&mut self, at: usize, key: &str) {
        let node = &mut self.nodes[at];
        node.swarm = 1 - node.swarm;
        let (identity, documents) = (Arc::clone(&node.identity), node.documents.clone());
        let swarm = node.swarm;
        documents.lock().move_to(InfoHash::of_topic(TOPICS[swarm]));
        self.set(at, &format!("{swarm} {key}"), "1");
        self.leave(at);
        self.nodes[at].peer = self.peer(&identity, &documents, swarm);
        (self.nodes[at].born, self.nodes[at].stood) = (self.now, Duration::ZERO);
    }

    /// The monotonic clock of a suspended machine has stood still.
    pub(super) fn wake(&mut self, at: usize, stood: Duration) {
        self.nodes[at].is_asleep = false;
        self.nodes[at].stood += stood;
    }

    pub(super) fn step(&mut self) {
        (self.now, self.steps) = (self.now + STEP, self.steps + 1);
        let awake = self.awake();
        let waiting: Vec<_> = awake.iter().map(|at| self.nodes[*at].inbox.len()).collect();
        for (&at, count) in awake.iter().zip(waiting) {
            for _ in 0..count {
                let (link, frame) = self.nodes[at].inbox.pop_front().unwrap();
                self.deliver(at, link, frame);
            }
            self.keep(at);
            let now = self.clocks(at);
            let Node {
                peer, documents, ..
            } = &mut self.nodes[at];
            let is_due = peer.poll_timeout().is_some_and(|due| due <= now.mono);
            if is_due {
                peer.on_timeout(now);
            }
            // As with a driver, there is no turn without a cause.
            if is_due || count > 0 || documents.lock().is_peer_called {
                peer.advance(now, &Plain);
                self.settle(at);
            }
        }
        if self.steps.is_multiple_of(SLOW) {
            awake.iter().for_each(|at| self.announce(*at, &awake));
        }
    }

    fn announce(&mut self, at: usize, awake: &[usize]) {
        let (swarm, is_online) = (self.nodes[at].swarm, self.nodes[at].is_online);
        let started = self.tracker_started.filter(|_| is_online);
        let is_counted = |it: &&Node| it.is_alive && it.is_online && it.swarm == swarm;
        let others = started.map(|_| self.nodes.iter().filter(is_counted).count() - 1);
        let age = Duration::from_millis(starting::MILLISECONDS);
        self.nodes[at].peer.set_count(Count {
            others,
            is_complete: true,
            is_starting: started.is_some_and(|it| self.now < it + age),
            is_off: false,
        });
        self.nodes[at].documents.lock().is_peer_called = true;
        for &other in awake.iter().filter(|it| **it > at && started.is_some()) {
            let knows = |a: usize, b: usize| {
                (self.nodes[a].peer.mesh()).is_neighbor(self.nodes[b].identity.address())
            };
            let is_free = !knows(at, other) && !knows(other, at);
            if is_free && is_counted(&&self.nodes[other]) && self.rng.random_bool(0.7) {
                self.link(at, other);
            }
        }
    }

    fn link(&mut self, a: usize, b: usize) {
        self.serial += 1;
        let link = LinkId(self.serial);
        self.links.insert(link, [a, b]);
        for (at, other) in [(a, b), (b, a)] {
            let keys = *self.nodes[other].identity.public();
            let admitted = Input::LinkAdmitted {
                link,
                peer: keys.address(),
                keys: Some(keys),
                offered: at == a,
                token: self.serial,
            };
            let now = self.clocks(at);
            self.nodes[at].peer.handle(now, admitted);
            self.settle(at);
        }
    }

    fn keep(&mut self, at: usize) {
        let (now, node) = (clocks(self.now), &mut self.nodes[at]);
        let mut documents = node.documents.lock();
        if let Some((body, _)) = node.post.take_if(|(_, due)| *due <= now.mono) {
            let answer = match self.tracker_started.is_some() && node.is_online {
                true => self.store.post(&body),
                false => Err(Trouble::unreachable()),
            };
            documents.on_job(0, now.mono, answer);
            documents.is_peer_called = true;
        }
        if let Some(Job::Post(body, _)) = documents.poll_job(0, now) {
            node.post = Some((body, now.mono + STEP * self.rng.random_range(1..SLOW)));
        }
    }

    fn deliver(&mut self, at: usize, link: LinkId, frame: Option<Outgoing>) {
        let now = self.clocks(at);
        driver::receive(&mut self.nodes[at].peer, now, link, frame);
        self.settle(at);
    }

    fn settle(&mut self, at: usize) {
        while let Some(output) = self.nodes[at].peer.poll_output(&Plain) {
            let (links, frame) = match output {
                Output::Send { links, frame, .. } => (links, Some(frame)),
                Output::Close(link, _) => (vec![link], None),
                _ => continue,
            };
            for link in links {
                if let Some(ends) = self.links.get(&link) {
                    let other = ends[usize::from(ends[0] == at)];
                    self.nodes[other].inbox.push_back((link, frame.clone()));
                }
                if frame.is_none() {
                    self.links.remove(&link);
                }
            }
        }
    }
}
