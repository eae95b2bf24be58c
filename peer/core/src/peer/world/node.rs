//! One peer of a world, and what its application has seen.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::{Content, Draft, KIND_AT, Kind, NONCE_AT};
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::{InfoHash, MessageId, PeerId};
use rand::{RngExt, SeedableRng};

use crate::mesh::{self, Delivered, LinkId, Mesh};
use crate::message::Signed;
use crate::peer::{Answer, Call, Crypto, Failure, Output, Peer, Settings, SharedDocuments};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::testing::clocks;
use crate::time::{Mono, Now};

/// Bytes of an envelope before and after its payload.
const HEADER: usize = 87;
const SIGNATURE: usize = 64;

/// Signatures that are blank and always fit.
#[derive(Debug)]
pub(crate) struct Blank(pub(crate) Random);

impl Crypto for Blank {
    fn sign(&mut self, identity: &Identity, draft: &Draft<'_>, extension: u8) -> Option<Signed> {
        let mut bytes = [&[0; HEADER], draft.payload, &[0; SIGNATURE]].concat();
        bytes[KIND_AT] = extension;
        bytes[NONCE_AT..][..draft.nonce.len()].copy_from_slice(&draft.nonce);
        Some(Signed {
            id: MessageId::new(self.0.random()),
            origin: identity.address(),
            keys: *identity.public(),
            kind: draft.kind,
            content: draft.content,
            epoch: draft.epoch,
            sequence: draft.sequence,
            time_ms: draft.time_ms,
            bytes: bytes.into(),
            payload: HEADER..HEADER + draft.payload.len(),
        })
    }

    fn verify(&self, _: &Record, _: &InfoHash) -> bool {
        true
    }
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) peer: Peer,
    pub(crate) me: PeerId,
    pub(super) seed: [u8; 32],
    pub(crate) identity: Arc<Identity>,
    pub(crate) documents: SharedDocuments,
    pub(crate) is_alive: bool,
    /// When its next timer is due, by the time of the world.
    pub(super) due: Option<Mono>,
    /// How far its wall clock is off.
    pub(crate) skew_ms: i64,
    /// How far its monotonic clock is behind, because it started later or the machine slept.
    pub(crate) slept: Duration,
    /// It neither sends nor takes additions, like a peer of the first release.
    pub(crate) is_old: bool,
    /// It does not name the capability of the tree, like a peer of the second release.
    pub(crate) lacks_tree: bool,
    /// It keeps a member list, but never comes in, like a peer of the second release.
    pub(crate) lacks_states: bool,
    /// How long it keeps the broadcasts of others before it passes them on.
    pub(crate) delay: Duration,
    pub(crate) events: Vec<Output>,
    pub(super) answers: HashMap<Call, Result<Answer, Failure>>,
    /// Broadcasts that it delivered out of order.
    pub(crate) late: Vec<MessageId>,
    /// Every host that it has had.
    pub(crate) hosts: Vec<PeerId>,
    /// Bytes of broadcasts and direct messages that it got, without further copies of a broadcast.
    pub(crate) received: usize,
    pub(crate) has_met_own_mesh: bool,
}

impl Node {
    /// The first seed gives its keys. `history` is how far back it asks for messages.
    pub(super) fn new(
        (seed, mesh_seed): ([u8; 32], u64),
        (start, skew_ms): (Mono, i64),
        max_peers: usize,
        history: Duration,
    ) -> Self {
        let (identity, topic) = (
            Arc::new(Identity::from_seed(&seed)),
            InfoHash::of_topic("world"),
        );
        let documents = SharedDocuments::new(topic, topic, |_| true);
        let wall_ms = clocks(start).wall_ms.saturating_add_signed(skew_ms);
        let mut rng = Random::seed_from_u64(!mesh_seed);
        let settings = Settings {
            mesh: mesh::Settings {
                me: identity.address(),
                keys: *identity.public(),
                started_ms: wall_ms,
                max_peers,
                rate: AUTHOR_RATE,
                history,
                flip_interval: Duration::from_secs(300),
                seed: mesh_seed,
            },
            has_password: false,
            identity: Arc::clone(&identity),
            topic,
            name: "",
            profile: "",
            documents: documents.clone(),
            generation: 0,
            seed: rng.random(),
            crypto: Box::new(Blank(rng)),
        };
        let mono = Mono::ZERO;
        Self {
            peer: Peer::new(Now { mono, wall_ms }, settings, &Delivered::default()),
            me: identity.address(),
            seed,
            identity,
            documents,
            is_alive: true,
            due: Some(start),
            skew_ms,
            slept: start,
            is_old: false,
            lacks_tree: false,
            lacks_states: false,
            delay: Duration::ZERO,
            events: Vec::new(),
            answers: HashMap::new(),
            late: Vec::new(),
            hosts: Vec::new(),
            received: 0,
            has_met_own_mesh: false,
        }
    }

    /// The time by its clocks, while it is this late in the world.
    pub(crate) fn clocks(&self, now: Mono) -> Now {
        Now {
            mono: now - self.slept,
            wall_ms: clocks(now).wall_ms.saturating_add_signed(self.skew_ms),
        }
    }

    /// The application has changed its documents, and asks for a turn.
    pub(crate) const fn wake(&mut self, now: Mono) {
        self.due = Some(now);
    }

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

    /// What the library reports as `rejected`.
    pub(crate) fn rejected(&self) -> u64 {
        let own = self
            .events
            .iter()
            .filter(|it| matches!(it, Output::Rejected));
        self.mesh().counters().rejected + own.count() as u64
    }

    /// Signs its next message, and does not send it.
    pub(crate) fn sign(
        &mut self,
        now: Mono,
        kind: Kind,
        order: (Lane, Option<&str>),
        payload: &[u8],
    ) -> Signed {
        let time_ms = self.clocks(now).wall_ms;
        let signed = (self.peer.signer).sign_in(time_ms, order, kind, Content::Binary, payload);
        signed.unwrap()
    }

    pub(super) fn note(&mut self, output: Output) {
        match &output {
            Output::Answer(call, result) => {
                assert_eq!(
                    self.answers.insert(*call, result.clone()),
                    None,
                    "answered twice"
                );
            }
            Output::Broadcast {
                message,
                is_late: true,
                ..
            } => self.late.push(message.id),
            Output::Host => {
                let host = self.peer.host().filter(|it| self.hosts.last() != Some(it));
                self.hosts.extend(host);
            }
            _ => {}
        }
        self.events.push(output);
    }
}
