//! Neighbors: the links of this peer, from admission to their end.
//!
//! A link is *admitted* once its peer has proven its keys, and *up* once both sides have accepted it
//! with NEIGHBOR. This state probes silent neighbours, finds dead ones, and keeps the score of those
//! that break rules. The other states read it and never change it.
//!
//! Two links to one peer are resolved alike on both sides: a newer epoch means that the peer has
//! restarted, and its link wins. Else the higher rank wins, see `succession`. Else, when the two offers crossed, the link stays whose offerer has the
//! lower address. Else, when one side made both, the link with the higher token stays.
//!
//! The probes wait longer for peers whose timers run late (Lifeguard: Dadgar, Phillips and Currey, 2017).

mod clock;
mod interface;
mod probes;
mod succession;
mod survey;
#[cfg(test)]
mod tests;

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Capabilities, Frame, Neighbor};

use crate::count::add;
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::LinkId;
use crate::random::Random;
use crate::stretch::Lateness;
use crate::time::{Mono, Now, Short};
#[doc(hidden)]
pub use clock::CLOCK_TOLERANCE_MS;
use clock::WallClock;
pub(crate) use clock::difference;
use succession::Succession;
use survey::Survey;

pub use interface::{Goodbye, Input, NeighborView, Output, Penalty, Reason};

/// Links above `max_peers` that are accepted while neighbours are exchanged for them.
pub const SLACK: usize = 2;

/// See [`Neighbors::is_sparse`].
const MAX_PEERS_OF_SPARSE_MESH: usize = 4;

/// Silence after which a neighbour is probed.
const PROBE_AFTER_SILENCE: Duration = Duration::from_secs(5);

/// Shortest and longest time for the answer to a probe. Between them, it is five round trips.
const PROBE_TIMEOUT_BOUNDS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3));

/// Most time added for timers that run late on either side: a hidden tab, a suspended machine.
const MAX_LATENESS_ALLOWANCE: Duration = Duration::from_secs(60);

/// Unanswered probes after which a neighbour is dead.
const MAX_MISSED_PROBES: u8 = 3;

/// How long we wait for the answer to our NEIGHBOR before we close the link. It allows for a proof and a round trip
/// on a bad network.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Peers named in a goodbye, for a peer that needs others to try.
const MAX_PEERS_IN_GOODBYE: usize = 8;

/// The penalty points at which a neighbour is disconnected and banned. One point is forgiven each second.
const BAN_THRESHOLD: f32 = 100.0;

/// How long a neighbour that broke the rules is kept out, and how many of them are remembered.
const BAN_DURATION: Duration = Duration::from_secs(600);
const MAX_BANS: u32 = 1024;

/// A probe without an answer yet.
#[derive(Debug, Clone, Copy)]
struct Probe {
    token: u64,
    sent: Short,
    deadline: Short,
    misses: u8,
    /// The token of the first probe in this row of unanswered ones, and when it was sent.
    first: (u64, Short),
}

/// A link whose peer has proven its keys.
#[derive(Debug)]
pub struct Link {
    pub(crate) peer: PeerId,
    /// `None` for a peer of Easypeers 1.
    pub(crate) keys: Option<PublicKeys>,
    /// We made the offer.
    pub(crate) offered: bool,
    token: u64,
    admitted: Short,
    last_heard: Short,
    /// When it last answered a probe.
    answered: Short,
    /// What its NEIGHBOR said. The link is not up before that came.
    said: Option<Neighbor>,
    capabilities: Capabilities,
    up_since: Option<Short>,
    probe: Option<Probe>,
    rtt: Option<Short>,
    /// How late its peer's timers run, by its own word.
    lateness_ms: u32,
    /// How many milliseconds our wall clock is ahead of its peer's.
    ahead_ms: Option<i64>,
    /// Our wall clock has jumped. Until the peer answers a later probe, the times it tells may be from before.
    time_is_old: bool,
    /// Points lost, and when they were last counted.
    score: f32,
    scored: Short,
    /// `None` unless the driver can replace this link.
    succession: Option<Succession>,
}

impl Link {
    /// Whether its peer speaks the protocol of Easypeers 1 only.
    pub(crate) const fn is_v1(&self) -> bool {
        self.keys.is_none()
    }

    /// Whether its peer has these capabilities. They do not change once the link is up.
    pub(crate) const fn can(&self, capabilities: Capabilities) -> bool {
        self.capabilities.contains(capabilities)
    }

    /// Since when it counts.
    pub(crate) fn up_since(&self) -> Option<Mono> {
        self.up_since.map(Mono::from)
    }

    pub(crate) fn last_heard(&self) -> Mono {
        self.last_heard.into()
    }

    /// The round trip of the last probe.
    pub(crate) fn rtt(&self) -> Option<Duration> {
        self.rtt.map(Duration::from)
    }

    /// What its peer last said about itself.
    pub(crate) fn said(&self) -> Neighbor {
        self.said.unwrap_or(Neighbor {
            epoch: 0,
            links: 0,
            max_links: 0,
        })
    }

    /// Whether closing it leaves its peer with another link.
    pub(crate) fn is_spare(&self) -> bool {
        self.up_since.is_none() || self.said.is_none_or(|said| said.links > 1)
    }

    fn deadline(&self) -> Mono {
        let deadline = match (&self.probe, self.up_since) {
            // Easypeers 1 answers no probes. Its connection's own checks have to do.
            _ if self.is_v1() => Mono::MAX,
            (Some(probe), _) => probe.deadline.into(),
            (None, None) => Mono::from(self.admitted) + ACCEPT_TIMEOUT,
            (None, Some(_)) => Mono::from(self.last_heard) + self.idle(),
        };
        let excused_until = self.succession.and_then(|it| it.excused_until);
        excused_until.map_or(deadline, |until| deadline.max(until.into()))
    }
}

/// Which of two links to one peer stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stays {
    Old,
    New,
    /// The new one, because the peer has restarted.
    Restarted,
}

/// The links of this peer.
#[derive(Debug)]
pub struct Neighbors {
    me: PeerId,
    /// When we started, in milliseconds since 1970.
    epoch: u64,
    max_peers: usize,
    links: Map<LinkId, Link>,
    /// No link is due before this. May be too early, never too late.
    due: Mono,
    /// How late our own timers run.
    pub(crate) late: Lateness,
    wall: WallClock,
    banned: ExpiringMap<PeerId, ()>,
    opened: u64,
    /// For the link that is admitted next.
    next_succession: Option<Succession>,
    survey: Option<Survey>,
    /// When the last PING to all neighbours that one of them has answered was sent.
    pub(crate) answered_at: Mono,
    out: Vec<Output>,
}

impl Neighbors {
    /// No links yet. `epoch` is when we started, in milliseconds since 1970.
    #[must_use]
    pub fn new(me: PeerId, epoch: u64, max_peers: usize) -> Self {
        Self {
            me,
            epoch,
            max_peers,
            links: Map::default(),
            due: Mono::MAX,
            late: Lateness::default(),
            wall: WallClock::default(),
            banned: ExpiringMap::new(MAX_BANS, BAN_DURATION),
            opened: 0,
            next_succession: None,
            survey: None,
            answered_at: Mono::ZERO,
            out: Vec::new(),
        }
    }

    /// Asserts the caps of its tables. `most` is the largest [`max_peers`](Self::max_peers) that there was.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, most: usize) {
        self.banned.check("banned peers");
        // Peers of Easypeers 1 may hold all places when members need half of them. One link is about to replace another
        // one to the same peer.
        let room = [most, SLACK, most.div_ceil(2), 1].iter().sum();
        assert!(self.count() <= room, "{} links", self.links.len());
    }

    /// Whether there is a link for each of these. What is remembered of a link goes with it.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn have<'a>(&self, mut links: impl Iterator<Item = &'a LinkId>) -> bool {
        links.all(|link| self.links.contains_key(link))
    }

    /// Takes an input. Follow with [`take_outputs`](Self::take_outputs).
    pub fn handle(&mut self, clocks: Now, rng: &mut Random, input: Input) {
        let now = clocks.mono;
        match input {
            Input::Admitted {
                link,
                peer,
                keys,
                offered,
                token,
            } => {
                let state = Link {
                    peer,
                    keys,
                    offered,
                    token,
                    admitted: now.into(),
                    last_heard: now.into(),
                    answered: now.into(),
                    said: None,
                    capabilities: Capabilities::default(),
                    up_since: None,
                    probe: None,
                    rtt: None,
                    lateness_ms: 0,
                    ahead_ms: None,
                    time_is_old: false,
                    score: 0.0,
                    scored: now.into(),
                    succession: self.next_succession.take(),
                };
                self.on_admitted(link, state);
            }
            Input::Neighbor(link, said) => self.on_neighbor(link, said),
            Input::Ping(link, ping) => self.on_ping(clocks, rng, link, ping),
            Input::Pong(link, pong) => self.on_pong(clocks, link, pong),
            Input::Suspect(link) => self.on_suspect(clocks, rng, link),
            Input::SetMaxPeers(max_peers) => {
                self.max_peers = max_peers;
                self.tell_links();
            }
            Input::Overdue(link) => self.on_overdue(clocks, rng, link),
        }
    }

    /// What is to be done since the last call, in order.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    fn on_admitted(&mut self, id: LinkId, link: Link) {
        if link.peer == self.me || self.is_banned(link.peer) {
            return self.out.push(Output::Close(id, Some(Reason::Protocol)));
        }
        // It may replace one to the same peer.
        let replaces = self.links.values().any(|other| other.peer == link.peer);
        let others = self.count().saturating_sub(replaces.into());
        let v1 = link.is_v1();
        let room = if v1 {
            self.max_peers
        } else {
            (self.max_peers.saturating_add(SLACK)).saturating_add(self.v1_links_to_replace())
        };
        if others >= room {
            return self.out.push(Output::Close(id, Some(Reason::Full)));
        }
        self.links.insert(id, link);
        self.wake_for(id);
        if v1 {
            self.out.push(Output::Accepted(id));
        } else {
            let ours = self.ours();
            self.send(id, ours);
        }
    }

    /// A neighbour names its capabilities. That counts only before its NEIGHBOR.
    pub(crate) fn note_capabilities(&mut self, id: LinkId, capabilities: Capabilities) {
        if let Some(link) = self.links.get_mut(&id).filter(|link| link.said.is_none()) {
            link.capabilities = capabilities;
        }
    }

    fn on_neighbor(&mut self, id: LinkId, said: Neighbor) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        if let Some(before) = &mut link.said {
            // A peer that restarts has a new link. With each start that it claims, others would have to remember
            // another author.
            let epoch = before.epoch;
            *before = Neighbor { epoch, ..said };
        } else {
            link.said = Some(said);
            self.out.push(Output::Accepted(id));
        }
    }

    /// The other link to the peer of this link that is up, and which of the two stays.
    pub(crate) fn rival(&self, id: LinkId) -> Option<(LinkId, Stays)> {
        let link = self.links.get(&id)?;
        let mut others = self.links.iter();
        others
            .find(|(_, other)| other.peer == link.peer && other.up_since.is_some())
            .map(|(other, state)| (*other, self.stays(link, state)))
    }

    fn stays(&self, new: &Link, old: &Link) -> Stays {
        let epoch = |link: &Link| link.said.map(|said| said.epoch);
        match epoch(new).cmp(&epoch(old)) {
            std::cmp::Ordering::Greater => return Stays::Restarted,
            std::cmp::Ordering::Less => return Stays::Old,
            std::cmp::Ordering::Equal => {}
        }
        let new_stays = if new.rank() != old.rank() {
            new.rank() > old.rank()
        } else if new.offered == old.offered {
            new.token > old.token
        } else {
            new.offered == (self.me < new.peer)
        };
        if new_stays { Stays::New } else { Stays::Old }
    }

    /// The link counts from now on.
    pub(crate) fn raise(&mut self, now: Mono, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.up_since = Some(now.into());
        }
        self.wake_for(id);
        add(&mut self.opened, 1);
    }

    /// The link is gone. What was known of it.
    pub(crate) fn remove(&mut self, id: LinkId) -> Option<Link> {
        self.links.remove(&id)
    }

    /// Tells the neighbours how many links we have.
    pub(crate) fn tell_links(&mut self) {
        let links: Vec<LinkId> = self.mesh_links().map(|(id, _)| id).collect();
        if !links.is_empty() {
            let ours = self.ours();
            self.out.push(Output::Send(links, ours.into()));
        }
    }

    /// What a goodbye with this reason says.
    pub(crate) fn goodbye(&self, reason: Reason) -> Goodbye {
        let peers = match reason {
            Reason::Full => self
                .mesh_links()
                .map(|(_, link)| link.peer)
                .take(MAX_PEERS_IN_GOODBYE)
                .collect(),
            Reason::Duplicate | Reason::Protocol | Reason::Leaving | Reason::Split => Vec::new(),
        };
        Goodbye { reason, peers }
    }

    /// Whether a neighbour whose clock was right now tells a time that is far in the past. Its frame may only
    /// have waited in a queue.
    fn seems_delayed(&self, now: Now, id: LinkId, theirs_ms: u64) -> bool {
        let known = self.links.get(&id).and_then(|link| link.ahead_ms);
        known.is_some_and(|ahead_ms| ahead_ms <= clock::MAX_CLOCK_ERROR_MS)
            && difference(now.wall_ms, theirs_ms) > clock::MAX_CLOCK_ERROR_MS
    }

    fn compare_clocks(&mut self, now: Now, id: LinkId, theirs_ms: u64) {
        if let Some(link) = self.links.get_mut(&id).filter(|link| !link.time_is_old) {
            link.ahead_ms = Some(difference(now.wall_ms, theirs_ms));
        }
        let ahead = self.links.values().filter_map(|link| link.ahead_ms);
        if let Some(wrong) = self.wall.compare(ahead) {
            self.out.push(Output::ClockOff(wrong));
        }
    }

    /// Notes the time of a turn. After a jump of the wall clock, the neighbours are probed: the machine may
    /// have slept while they gave us up, or the clock may be right now.
    pub(crate) fn note_turn(&mut self, now: Now, rng: &mut Random) -> bool {
        let jumped = self.wall.has_jumped(now);
        if jumped {
            // Also of links that are not up yet.
            for link in self.links.values_mut() {
                link.ahead_ms = None;
                link.time_is_old = true;
            }
            let links: Vec<LinkId> = self.mesh_links().map(|(id, _)| id).collect();
            for id in links {
                self.probe(now, rng, id);
            }
        }
        jumped
    }

    /// The time by the wall clock of a neighbour, if it has told.
    pub(crate) fn wall_ms_at(&self, now: Now, id: LinkId) -> Option<u64> {
        let ahead = self.links.get(&id)?.ahead_ms?;
        Some(now.wall_ms.saturating_add_signed(ahead.saturating_neg()))
    }

    /// How many milliseconds our wall clock is ahead of each neighbour's. Differences that latency explains count as zero.
    pub(crate) fn clock_offsets(&self) -> impl Iterator<Item = i64> {
        let offsets = self.links.values().filter_map(|link| link.ahead_ms);
        offsets.map(clock::notable)
    }

    /// How many milliseconds our wall clock is ahead of one neighbour's. The offset is zero if it is unknown or if
    /// latency explains it.
    pub(crate) fn clock_offset_to(&self, id: LinkId) -> i64 {
        let ahead_ms = self.links.get(&id).and_then(|link| link.ahead_ms);
        ahead_ms.map_or(0, clock::notable)
    }

    /// The median of [`clock_offsets`](Self::clock_offsets).
    pub(crate) fn clock_offset(&self) -> i64 {
        clock::median(self.clock_offsets().collect()).unwrap_or(0)
    }

    /// Something came along this link.
    pub(crate) fn heard(&mut self, now: Mono, id: LinkId) -> bool {
        self.note_heard(now, id, true)
    }

    /// A neighbour breaks a rule. Whether it is to be let go.
    pub(crate) fn penalize(&mut self, now: Mono, id: LinkId, penalty: Penalty) -> bool {
        let Some(link) = self.links.get_mut(&id) else {
            return false;
        };
        let forgiven = now.saturating_sub(link.scored.into()).as_secs_f32();
        link.score = (link.score - forgiven).max(0.0) + penalty.points();
        link.scored = now.into();
        let banned = (link.score >= BAN_THRESHOLD).then_some(link.peer);
        if let Some(peer) = banned {
            self.ban(now, peer);
        }
        banned.is_some()
    }

    /// Keeps a peer out for ten minutes.
    pub(crate) fn ban(&mut self, now: Mono, peer: PeerId) {
        self.banned.insert(now, peer, ());
    }

    /// Whether this peer is kept out.
    #[must_use]
    pub fn is_banned(&self, peer: PeerId) -> bool {
        self.banned.contains(&peer)
    }

    pub(crate) fn expire(&mut self, now: Mono) {
        self.banned.expire(now);
    }

    /// When a link wants something done, at the earliest.
    pub(crate) const fn due(&self) -> Mono {
        self.due
    }

    pub(crate) fn next_due(&self) -> Mono {
        let deadlines = self.links.values().map(Link::deadline);
        deadlines.fold(Mono::MAX, Mono::min)
    }

    pub(crate) fn plan(&mut self) {
        self.due = self.next_due();
    }

    fn wake_for(&mut self, id: LinkId) {
        if let Some(link) = self.links.get(&id) {
            self.due = self.due.min(link.deadline());
        }
    }

    fn send(&mut self, link: LinkId, frame: impl Into<Frame>) {
        self.out.push(Output::Send(vec![link], frame.into()));
    }

    /// What we say about ourselves.
    fn ours(&self) -> Neighbor {
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Neighbor {
            epoch: self.epoch,
            links: count(self.up_links().count()),
            max_links: count(self.max_peers),
        }
    }

    /// Our own address.
    #[must_use]
    pub const fn me(&self) -> PeerId {
        self.me
    }

    /// Links that we want.
    #[must_use]
    pub const fn max_peers(&self) -> usize {
        self.max_peers
    }

    /// Whether members keep so few links that some surplus ones can be all that joins two parts of the room.
    pub(crate) const fn is_sparse(&self) -> bool {
        self.max_peers <= MAX_PEERS_OF_SPARSE_MESH
    }

    /// Links that came up since the start.
    #[must_use]
    pub const fn opened(&self) -> u64 {
        self.opened
    }

    /// Links, those included that only one side has accepted. A link and its successor count as one.
    pub(crate) fn count(&self) -> usize {
        let links = self.links.values();
        links.filter(|link| !self.is_successor(link)).count()
    }

    pub(crate) fn get(&self, id: LinkId) -> Option<&Link> {
        self.links.get(&id)
    }

    /// Links that both sides accepted, those to peers of Easypeers 1 included.
    pub(crate) fn up_links(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.links
            .iter()
            .filter(|(_, link)| link.up_since.is_some())
            .map(|(id, link)| (*id, link))
    }

    /// Links that are up, to peers that speak our frames.
    pub(crate) fn mesh_links(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.up_links().filter(|(_, link)| !link.is_v1())
    }

    /// The mesh links but one.
    pub(crate) fn others(&self, not: Option<LinkId>) -> Vec<LinkId> {
        self.mesh_links()
            .map(|(id, _)| id)
            .filter(|id| Some(*id) != not)
            .collect()
    }

    pub(crate) fn has_mesh_link(&self) -> bool {
        self.mesh_links().next().is_some()
    }

    pub(crate) fn is_up(&self, id: LinkId) -> bool {
        self.links
            .get(&id)
            .is_some_and(|link| link.up_since.is_some())
    }

    /// The link to a member.
    pub(crate) fn link_to(&self, peer: PeerId) -> Option<LinkId> {
        self.mesh_links()
            .find(|(_, link)| link.peer == peer)
            .map(|(id, _)| id)
    }

    /// Whether the peer of this link has this address and has started at this time.
    pub(crate) fn is_run_of(&self, id: LinkId, peer: PeerId, epoch: u64) -> bool {
        let link = self.links.get(&id);
        link.is_some_and(|link| link.peer == peer && link.said().epoch == epoch)
    }

    /// The peer at the other end of a link that is up.
    #[must_use]
    pub fn up_peer(&self, id: LinkId) -> Option<PeerId> {
        let link = self.links.get(&id)?;
        link.up_since.map(|_| link.peer)
    }

    /// Whether there is a link to this member, up or not. A peer of Easypeers 1 can claim any address,
    /// so a link to one must not keep out the member that has it.
    #[must_use]
    pub fn has(&self, peer: PeerId) -> bool {
        self.keys_of(peer).is_some()
    }

    /// Links to peers of Easypeers 1 that make room for members. They may fill all places, because any
    /// number of them can come from one host, but keep only half of them when members need places.
    pub(crate) fn v1_links_to_replace(&self) -> usize {
        let links = self.links.values().filter(|link| link.is_v1());
        links.count().saturating_sub(self.max_peers / 2)
    }

    /// The first one to go, if there are any: the newest.
    pub(crate) fn v1_link_to_replace(&self) -> Option<LinkId> {
        let links = self.links.iter().filter(|(_, link)| link.is_v1());
        let newest = links.map(|(id, _)| *id).max();
        newest.filter(|_| self.v1_links_to_replace() > 0)
    }

    /// Whether there is a link to a peer of Easypeers 1 that claims this address.
    #[must_use]
    pub fn has_v1(&self, peer: PeerId) -> bool {
        let mut links = self.links.values();
        links.any(|link| link.peer == peer && link.is_v1())
    }

    /// The keys of a member that there is a link to.
    pub(crate) fn keys_of(&self, peer: PeerId) -> Option<PublicKeys> {
        let mut links = self.links.values().filter(|link| link.peer == peer);
        links.find_map(|link| link.keys)
    }

    /// The neighbours whose links are up.
    pub fn view(&self) -> impl Iterator<Item = NeighborView> {
        self.links.values().filter_map(|link| {
            Some(NeighborView {
                peer: link.peer,
                offered: link.offered,
                up_since: link.up_since()?,
                rtt: link.rtt(),
                compat: link.is_v1(),
            })
        })
    }
}
