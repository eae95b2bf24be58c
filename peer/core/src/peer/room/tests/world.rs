//! Whole peers of a topic with a key, in virtual time. A test chooses their links, so a viewer can be the only way to a writer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::Draft;
use easypeers_proto::crypto::kept::{DocumentKeys, Kind};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::store::{Action, Answer, Request};
use easypeers_proto::wire::frame::{Addition, Frame};
use easypeers_proto::wire::state::Write;
use rand::{RngExt, SeedableRng};

use crate::mesh::{Input, LinkId};
use crate::message::Signed;
use crate::peer::keep::{Job, Keeper};
use crate::peer::world::driver;
use crate::peer::{Count, Crypto, Ed25519, Outgoing, Output, Peer, SharedDocuments, Surroundings};
use crate::random::Random;
use crate::testing::clocks;
use crate::time::{Mono, Now};

/// Also the time that a frame takes, and a request to the store.
pub(super) const STEP: Duration = Duration::from_millis(30);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const TOPIC: &str = "quiz";

struct Plain;
impl Surroundings for Plain {}

/// Leaves out the check of viewers' records, of which a thousand members make millions. Those of writers do not come here.
#[derive(Debug)]
struct Trusting;

impl Crypto for Trusting {
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>, extension: u8) -> Option<Signed> {
        Ed25519.sign(identity, draft, extension)
    }

    fn verify(&self, _: &Record, _: &InfoHash) -> bool {
        true
    }
}

pub(super) struct Node {
    pub(super) peer: Peer,
    pub(super) documents: SharedDocuments,
    pub(super) identity: Arc<Identity>,
    pub(super) rejected: usize,
    /// Bytes of its own direct messages and broadcasts.
    pub(super) sent: usize,
    pub(super) is_deaf: bool,
    born: Mono,
    /// `None` is the end of the link.
    inbox: Vec<(LinkId, Option<Outgoing>)>,
    post: Option<Vec<u8>>,
}

/// How a member joins.
#[derive(Default)]
pub(super) struct Join<'a> {
    pub(super) can_write: bool,
    pub(super) keeps: bool,
    pub(super) links: &'a [usize],
}

pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    /// The view key and the edit key.
    pub(super) keys: [Arc<Key>; 2],
    /// The log of a store that checks nothing.
    pub(super) records: Vec<Vec<u8>>,
    pub(super) rng: Random,
    pub(super) now: Mono,
    pub(super) links: BTreeMap<LinkId, [usize; 2]>,
    serial: u64,
}

impl World {
    pub(super) fn new() -> Self {
        let edit: Key = Key::edit_text(&[1; 32]).parse().unwrap();
        Self {
            nodes: Vec::new(),
            keys: [edit.view_text().parse().unwrap(), edit].map(Arc::new),
            records: Vec::new(),
            rng: Random::seed_from_u64(1),
            now: 3600 * SECOND,
            links: BTreeMap::new(),
            serial: 0,
        }
    }

    pub(super) fn document(&self, can_write: bool) -> DocumentKeys {
        let key = &self.keys[usize::from(can_write)];
        DocumentKeys::with_key(TOPIC, key, Kind::State, "board")
    }

    pub(super) fn add(&mut self, join: Join<'_>) -> usize {
        let identity = Arc::new(Identity::from_seed(&self.rng.random()));
        let topic = InfoHash::of_topic(TOPIC);
        let documents = SharedDocuments::new(topic, topic, |_| true);
        documents.lock().key = Some(Arc::clone(&self.keys[usize::from(join.can_write)]));
        documents.lock().is_open = true;
        documents.lock().is_used = true;
        if join.keeps {
            let mut keeper = Keeper::new(0, Kind::State, "board", self.rng.random());
            keeper.set_keys(topic, self.document(join.can_write));
            documents.lock().keep(keeper);
        }
        let wall_ms = clocks(self.now).wall_ms;
        let (at, crypto) = (self.nodes.len(), Box::new(Trusting));
        let mut peer = driver::start(
            (&identity, &documents),
            (topic, wall_ms),
            crypto,
            &mut self.rng,
        );
        peer.set_count(Count {
            others: Some(if join.links.is_empty() { 0 } else { at }),
            is_complete: true,
            ..Count::default()
        });
        self.nodes.push(Node {
            peer,
            documents,
            identity,
            rejected: 0,
            sent: 0,
            is_deaf: false,
            born: self.now,
            inbox: Vec::new(),
            post: None,
        });
        join.links.iter().for_each(|other| self.link(at, *other));
        at
    }

    pub(super) fn clocks(&self, at: usize) -> Now {
        let (mut now, node) = (clocks(self.now), &self.nodes[at]);
        now.mono -= node.born;
        now
    }

    /// It passes by the library's refusal of a viewer's write.
    pub(super) fn set(&self, at: usize, key: &str, value: &str) {
        let write = Write {
            key,
            time: self.clocks(at).wall_ms,
            author: self.nodes[at].identity.address(),
            value,
        };
        self.nodes[at].documents.lock().set("board", write).unwrap();
    }

    pub(super) fn get(&self, at: usize, key: &str) -> Option<String> {
        let value = self.nodes[at].documents.lock().tables.get("board", key);
        value.map(|it| it.to_string())
    }

    pub(super) fn is_current(&self, at: usize) -> bool {
        let documents = self.nodes[at].documents.lock();
        documents.is_current("board", self.clocks(at).wall_ms)
    }

    /// The host as this member sees it.
    pub(super) fn host(&self, at: usize) -> Option<usize> {
        let host = self.nodes[at].peer.host()?;
        (self.nodes.iter()).position(|it| it.identity.address() == host)
    }

    pub(super) fn link(&mut self, a: usize, b: usize) {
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

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += STEP;
            let inboxes = self
                .nodes
                .iter_mut()
                .map(|it| std::mem::take(&mut it.inbox));
            for (at, inbox) in inboxes.collect::<Vec<_>>().into_iter().enumerate() {
                for (link, frame) in inbox {
                    self.deliver(at, link, frame);
                }
                self.keep(at);
                let (now, peer) = (self.clocks(at), &mut self.nodes[at].peer);
                if peer.poll_timeout().is_some_and(|due| due <= now.mono) {
                    peer.on_timeout(now);
                }
                peer.advance(now, &Plain);
                self.settle(at);
            }
        }
    }

    fn keep(&mut self, at: usize) {
        let (now, node) = (self.clocks(at), &mut self.nodes[at]);
        let mut documents = node.documents.lock();
        if let Some(body) = node.post.take() {
            let mut answer = Answer::default();
            match Request::decode(&body).unwrap().action {
                Action::Load { after } => {
                    let marked = (1u128..).map(u128::to_be_bytes).zip(&self.records);
                    let later = marked.filter(|(mark, _)| *mark > after);
                    answer.records = later.map(|(mark, it)| (mark, &**it)).collect();
                }
                Action::Append { record } => self.records.push(record.to_vec()),
                Action::Compact { .. } => panic!("the store asks for no snapshot"),
            }
            documents.on_job(0, now.mono, Ok(answer.encode()));
        }
        if let Some(Job::Post(body, _)) = documents.poll_job(0, now) {
            node.post = Some(body);
        }
    }

    pub(super) fn deliver(&mut self, at: usize, link: LinkId, frame: Option<Outgoing>) {
        let (now, node) = (self.clocks(at), &mut self.nodes[at]);
        if !(node.is_deaf && matches!(frame, Some(Outgoing::Gossip { .. }))) {
            driver::receive(&mut node.peer, now, link, frame);
        }
        self.settle(at);
    }

    fn settle(&mut self, at: usize) {
        let me = self.nodes[at].peer.me;
        while let Some(output) = self.nodes[at].peer.poll_output(&Plain) {
            let (links, frame) = match output {
                Output::Send { links, frame, .. } => (links, Some(frame)),
                Output::Close(link, _) => (vec![link], None),
                other => {
                    self.nodes[at].rejected += usize::from(matches!(other, Output::Rejected));
                    continue;
                }
            };
            self.nodes[at].sent += links.len()
                * match &frame {
                    Some(Outgoing::Addition(Addition::Direct(it))) => it.data.len(),
                    Some(Outgoing::Frame(Frame::Route(it))) if it.sealed.from == me => {
                        it.sealed.body.len()
                    }
                    Some(Outgoing::Gossip { message, .. }) if message.origin == me => {
                        message.bytes.len()
                    }
                    _ => 0,
                };
            for link in links {
                if let Some(ends) = self.links.get(&link) {
                    let other = ends[usize::from(ends[0] == at)];
                    self.nodes[other].inbox.push((link, frame.clone()));
                }
                if frame.is_none() {
                    self.links.remove(&link);
                }
            }
        }
    }
}
