//! A *node* of the simulated test network: one peer with its clocks, the faults that a test has
//! given it, and a log of what its application has seen.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Content, Draft, Kind};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::Frame;
use easypeers_proto::{InfoHash, MessageId, PeerId};
use rand::{RngExt, SeedableRng};

use super::tracker::Client;
use super::{Arrival, TOPIC};
use crate::members;
use crate::mesh::{self, Delivered, LinkId, Mesh};
use crate::message::Signed;
use crate::peer::{
    Answer, Call, Crypto, Failure, Outgoing, Output, Peer, Settings, SharedDocuments,
};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::testing::clocks;
use crate::time::{Mono, Now};

/// Bytes of an envelope before and after its payload.
const HEADER_LEN: usize = 87;
const SIGNATURE_LEN: usize = 64;

/// A stub that writes zeros as signatures, and accepts every record.
#[derive(Debug)]
struct Blank(Random);

impl Crypto for Blank {
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>) -> Option<Signed> {
        let bytes = [&[0; HEADER_LEN], draft.payload, &[0; SIGNATURE_LEN]].concat();
        let (id, payload) = (
            MessageId::new(self.0.random()),
            HEADER_LEN..HEADER_LEN + draft.payload.len(),
        );
        Some(Signed::from_draft(
            id,
            *identity.public(),
            draft,
            bytes.into(),
            payload,
        ))
    }

    fn verify(&self, _: &Record, _: &InfoHash) -> bool {
        true
    }
}

/// One node's account at the simulated backend, which issues passes and removes users.
#[derive(Debug, Default)]
pub(crate) struct Account {
    pub(crate) user: usize,
    pub(crate) can_write: bool,
    /// How often the node has asked for a pass, and when it gets the next answer.
    pub(crate) calls: usize,
    pub(super) answer_at: Option<Mono>,
    /// How many removals the tracker has sent to the node.
    pub(super) told: usize,
    /// The node runs a changed program that drops all removals.
    pub(crate) ignores_removals: bool,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) peer: Peer,
    pub(crate) me: PeerId,
    pub(super) seed: [u8; 32],
    pub(crate) identity: Arc<Identity>,
    pub(crate) documents: SharedDocuments,
    /// The swarm that the node is in.
    pub(crate) topic: InfoHash,
    pub(crate) is_alive: bool,
    pub(crate) is_asleep: bool,
    /// The node runs in a hidden browser tab.
    pub(crate) is_hidden: bool,
    pub(crate) blocked: Option<PeerId>,
    /// How many bytes of messages its application has yet to read.
    pub(crate) unread_bytes: usize,
    /// What has arrived while the node was asleep.
    pub(crate) unread: Vec<(LinkId, Arrival)>,
    /// The link from which `World::work_off` has last delivered an arrival.
    pub(super) last_read: LinkId,
    /// The node can reach the tracker and the store.
    pub(crate) is_online: bool,
    pub(crate) client: Client,
    pub(crate) account: Account,
    /// The node's pending request to the store, and when it will be answered.
    pub(super) post: Option<(Vec<u8>, Mono)>,
    /// All broadcasts to this node are dropped.
    pub(crate) is_deaf: bool,
    /// The node neither sends nor takes the frames for which this returns true.
    pub(crate) drops: fn(&Frame) -> bool,
    /// When the node's next timer is due, by the world's clock.
    pub(super) due: Option<Mono>,
    /// How far the node's wall clock is off.
    pub(crate) skew_ms: i64,
    /// How far the node's monotonic clock is behind the world's, because it started later or the
    /// machine slept.
    pub(crate) slept: Duration,
    /// The node keeps a member list, but runs no election and synchronises no shared states.
    pub(crate) has_only_list: bool,
    /// How long the node delays the broadcasts of other peers before it forwards them.
    pub(crate) delay: Duration,
    pub(crate) events: Vec<Output>,
    /// If the node `has_only_list`, the changes of its member list: `+` for a join, `~` for an
    /// update and `-` for a leave. `!`, with this node's own address, means that a neighbour has
    /// reported removing this node as crashed.
    pub(crate) list_changes: Vec<(char, PeerId)>,
    pub(super) answers: HashMap<Call, Result<Answer, Failure>>,
    /// Every host that the node has seen, in order.
    pub(crate) hosts: Vec<PeerId>,
    /// Bytes of broadcasts and direct messages that the node has received. Duplicate copies of a
    /// broadcast do not count.
    pub(crate) received: usize,
    /// Bytes of its own direct messages and broadcasts that the node has sent.
    pub(crate) sent: usize,
    /// Whether the node's mesh has ever reported `SameMesh`.
    ///
    /// A room can split into separate meshes, and a new link may lead into another one. `SameMesh`
    /// means that a new link, which neither end needed as a neighbour, led only to a member of the
    /// mesh that this node is already in.
    pub(crate) has_met_own_mesh: bool,
    /// The broadcasts of all lanes, in the order in which the mesh delivered them.
    pub(crate) released: Vec<MessageId>,
}

impl Node {
    /// Creates a node. Its keys are derived from the first seed. `history` is how far back it asks
    /// for earlier broadcasts.
    pub(super) fn new(
        (seed, mesh_seed): ([u8; 32], u64),
        (start, skew_ms): (Mono, i64),
        max_peers: usize,
        history: Duration,
        key: Option<Arc<Key>>,
    ) -> Self {
        let identity = Arc::new(Identity::from_seed(&seed));
        let topic = InfoHash::of_topic(TOPIC);
        let documents = SharedDocuments::new(topic, topic, |_| true);
        documents.lock().key = key;
        let wall_ms = clocks(start).wall_ms.saturating_add_signed(skew_ms);
        let mesh = mesh_settings(&identity, wall_ms, max_peers, history, mesh_seed);
        Self {
            peer: membership(&identity, &documents, (topic, 0), mesh),
            topic,
            me: identity.address(),
            seed,
            identity,
            documents,
            is_alive: true,
            is_asleep: false,
            is_hidden: false,
            blocked: None,
            unread_bytes: 0,
            unread: Vec::new(),
            last_read: LinkId(0),
            is_online: true,
            client: Client::default(),
            account: Account::default(),
            post: None,
            is_deaf: false,
            drops: |_| false,
            due: Some(start),
            skew_ms,
            slept: start,
            has_only_list: false,
            delay: Duration::ZERO,
            events: Vec::new(),
            list_changes: Vec::new(),
            answers: HashMap::new(),
            hosts: Vec::new(),
            received: 0,
            sent: 0,
            has_met_own_mesh: false,
            released: Vec::new(),
        }
    }

    /// Makes the node join this swarm, after it has left its previous one.
    pub(super) fn rejoin(
        &mut self,
        swarm: (InfoHash, u64),
        now: Mono,
        max_peers: usize,
        seed: u64,
    ) {
        let wall_ms = self.clocks(now).wall_ms;
        let mesh = mesh_settings(&self.identity, wall_ms, max_peers, Duration::ZERO, seed);
        self.peer = membership(&self.identity, &self.documents, swarm, mesh);
        self.topic = swarm.0;
        self.client = Client::default();
        self.is_alive = true;
        self.due = Some(now);
        self.slept = now;
    }

    /// Whether the tracker and the store serve this node.
    pub(super) const fn has_access(&self) -> bool {
        self.is_online && !self.peer.lacks_pass()
    }

    pub(crate) const fn is_awake(&self) -> bool {
        self.is_alive && !self.is_asleep
    }

    /// The size of a frame if it carries a direct message or a broadcast of this node, and 0
    /// otherwise.
    pub(super) fn own_bytes(&self, frame: &Outgoing) -> usize {
        match frame {
            Outgoing::Frame(Frame::Direct(direct)) => direct.data.len(),
            Outgoing::Frame(Frame::Route(route)) if route.sealed.from == self.me => {
                route.sealed.body.len()
            }
            Outgoing::Gossip { message, .. } if message.origin == self.me => message.bytes.len(),
            _ => 0,
        }
    }

    /// What this node's clocks show at the world's time `now`.
    pub(crate) fn clocks(&self, now: Mono) -> Now {
        Now {
            mono: now - self.slept,
            wall_ms: clocks(now).wall_ms.saturating_add_signed(self.skew_ms),
        }
    }

    /// The application has changed its documents, and asks for a turn.
    pub(crate) const fn wake(&mut self, now: Mono) {
        if self.is_awake() {
            self.due = Some(now);
        }
    }

    /// Schedules the node's next turn for its peer's next deadline.
    pub(super) fn plan(&mut self) {
        self.due = self.peer.poll_timeout().map(|due| due + self.slept);
    }

    pub(crate) const fn mesh(&self) -> &Mesh {
        &self.peer.mesh
    }

    pub(crate) const fn mesh_mut(&mut self) -> &mut Mesh {
        &mut self.peer.mesh
    }

    /// All links that are up.
    pub(crate) fn links(&self) -> Vec<LinkId> {
        self.mesh().up_links().map(|(link, _)| link).collect()
    }

    /// How many frames, messages and links the node has refused, for example for breaking a rule or
    /// a limit. Like the library's statistic `rejected`, it adds the peer's count to the mesh's.
    pub(crate) fn rejected(&self) -> u64 {
        let own = self
            .events
            .iter()
            .filter(|event| matches!(event, Output::Rejected));
        self.mesh().counters().rejected + own.count() as u64
    }

    /// Signs the node's next message without sending it.
    pub(crate) fn sign(
        &mut self,
        now: Mono,
        kind: Kind,
        order: (Lane, Option<&str>),
        payload: &[u8],
    ) -> Signed {
        let time_ms = self.clocks(now).wall_ms;
        let signed = self
            .peer
            .signer
            .sign_in(time_ms, order, kind, Content::Binary, payload);
        signed.unwrap()
    }

    pub(super) fn note_list_change(&mut self, output: &members::Output) {
        self.list_changes.push(match output {
            members::Output::Join(record) => ('+', record.address()),
            members::Output::Update(record) => ('~', record.address()),
            members::Output::Leave(record) => ('-', record.address()),
            members::Output::TakenForCrashed => ('!', self.me),
            _ => return,
        });
    }

    /// Records an output for the application, so that tests can inspect it.
    pub(super) fn note(&mut self, output: Output) {
        match &output {
            Output::Answer(call, result) => {
                assert_eq!(
                    self.answers.insert(*call, result.clone()),
                    None,
                    "answered twice"
                );
            }
            Output::Host => {
                let host = self
                    .peer
                    .host()
                    .filter(|host| self.hosts.last() != Some(host));
                self.hosts.extend(host);
            }
            _ => {}
        }
        self.events.push(output);
    }
}

fn mesh_settings(
    identity: &Identity,
    started_ms: u64,
    max_peers: usize,
    history: Duration,
    seed: u64,
) -> mesh::Settings {
    mesh::Settings {
        me: identity.address(),
        keys: *identity.public(),
        started_ms,
        max_peers,
        rate: AUTHOR_RATE,
        history,
        flip_interval: Duration::from_secs(300),
        seed,
    }
}

fn membership(
    identity: &Arc<Identity>,
    documents: &SharedDocuments,
    (topic, generation): (InfoHash, u64),
    mesh: mesh::Settings,
) -> Peer {
    let (mono, wall_ms) = (Mono::ZERO, mesh.started_ms);
    let mut rng = Random::seed_from_u64(!mesh.seed);
    let settings = Settings {
        mesh,
        has_password: false,
        identity: Arc::clone(identity),
        topic,
        name: "",
        profile: "",
        documents: documents.clone(),
        generation,
        seed: rng.random(),
        crypto: Box::new(Blank(rng)),
    };
    Peer::new(Now { mono, wall_ms }, settings, &Delivered::default())
}
