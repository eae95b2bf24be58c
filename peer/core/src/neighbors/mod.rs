//! Keeps the table of this peer's links, and detects neighbours that have failed.
//!
//! A link is *admitted* once the other peer has proven its keys. Both ends then send a NEIGHBOR
//! frame to accept the link, after which it is *up* and carries messages. The other parts of the
//! mesh read this table, but do not change it.
//!
//! A *member* is any peer in the room that speaks the current protocol. *Easypeers 1* (v1) is the
//! older JavaScript library, whose peers have no keys and understand none of these frames.
//!
//! A newly admitted link is refused if the peer is banned or we already have too many links. A
//! neighbour that breaks the protocol collects penalty points, and too many points get it banned.
//!
//! # Duplicate links
//!
//! Two peers can end up with two links between them. Both peers apply these rules in order, so they
//! keep the same link without having to negotiate:
//!
//! - If the links name different *epochs* (start times of the other peer), that peer has restarted,
//!   and the link with the later epoch stays.
//! - A link whose connection has ended gives way to a new one.
//! - The link with the higher ordinal stays. The module `replacement` explains ordinals.
//! - If each peer made one of the offers, the link offered by the lower peer address stays.
//! - The link with the higher token stays. The token is a number that both ends of a link know and
//!   no other link has.
//!
//! # Modules
//!
//! - `probes`: pings silent neighbours, and closes the links of those that do not answer.
//! - `replacement`: supports replacing a failing link without losing the neighbour.
//! - `survey`: measures the current round-trip time to the neighbours.
//! - `clock`: detects that our wall clock is wrong or has jumped.

mod clock;
mod interface;
mod probes;
mod replacement;
mod survey;
#[cfg(test)]
mod tests;

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::PublicKeys;
use easypeers_proto::wire::frame::{Frame, Neighbor};

use crate::count::add;
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::LinkId;
use crate::random::Random;
use crate::stretch::Lateness;
use crate::time::{Mono, Now, Short, ms};
pub use clock::CLOCK_TOLERANCE_MS;
use clock::WallClock;
pub(crate) use clock::difference;
use replacement::Replacement;
use survey::Survey;

pub use interface::{Goodbye, Input, NeighborView, Output, Penalty, Reason};

/// How many links above `max_peers` are accepted. A new link comes up before the link that it
/// replaces is closed, so both need room for a while.
pub(crate) const SLACK: usize = 2;

/// A mesh counts as sparse if `max_peers` is at most this. See [`Neighbors::is_sparse`].
const MAX_PEERS_OF_SPARSE_MESH: usize = 4;

/// Silence after which a neighbour is probed.
const PROBE_AFTER_SILENCE: Duration = Duration::from_secs(5);

/// The lower and upper bounds of a probe's timeout. Within them, the timeout is five round trips.
const PROBE_TIMEOUT_BOUNDS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3));

/// The most that a probe's timeout is extended because timers fire late at either end, as they do
/// in a hidden browser tab or on an overloaded machine.
const MAX_LATENESS_ALLOWANCE: Duration = Duration::from_secs(60);

/// After this many consecutive unanswered probes, the link is closed.
const MAX_MISSED_PROBES: u8 = 3;

/// How long we wait for the other peer's NEIGHBOR frame before we close an admitted link. This
/// leaves time for that peer to verify our keys, and for a round trip on a bad network.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);

/// When we refuse a link because we are full, our goodbye suggests up to this many other members.
const MAX_PEERS_IN_GOODBYE: usize = 8;

/// The penalty points at which a neighbour is disconnected and banned. One point is forgiven each
/// second.
const BAN_THRESHOLD: f32 = 100.0;

/// How long a ban lasts, and how many bans are remembered.
const BAN_DURATION: Duration = Duration::from_secs(600);
const MAX_BANS: u32 = 1024;

/// A PING that checks whether a neighbour is alive, and has not been answered yet.
#[derive(Debug, Clone, Copy)]
struct Probe {
    token: u64,
    sent: Short,
    deadline: Short,
    /// How many misses already count against the link.
    misses: u8,
    first: FirstProbe,
}

/// The first probe in a series of unanswered ones.
#[derive(Debug, Clone, Copy)]
struct FirstProbe {
    token: u64,
    sent: Short,
}

/// A link whose peer has proven its keys.
#[derive(Debug)]
pub struct Link {
    pub(crate) peer: PeerId,
    /// `None` for a peer of Easypeers 1.
    pub(crate) keys: Option<PublicKeys>,
    /// Whether we made the offer.
    pub(crate) offered: bool,
    token: u64,
    admitted: Short,
    last_heard: Short,
    /// When the neighbour last answered a probe.
    answered: Short,
    /// The neighbour's latest NEIGHBOR frame. The link cannot be up before the first one arrives.
    said: Option<Neighbor>,
    up_since: Option<Short>,
    probe: Option<Probe>,
    /// A probe that other frames have ended before the round trip was known. Its answer still
    /// counts.
    unanswered: Option<FirstProbe>,
    rtt: Option<Short>,
    /// How late the neighbour's timers fire, as reported in its last PING or PONG.
    lateness_ms: u32,
    /// How many milliseconds our wall clock is ahead of the neighbour's.
    ahead_ms: Option<i64>,
    /// Set when our wall clock jumps, as after a sleep. Frames may have waited in a queue since
    /// before the jump, so their timestamps are ignored until the neighbour answers a new probe.
    time_is_old: bool,
    /// The last probe got no answer in time while other frames arrived, so it waits behind data.
    is_congested: bool,
    /// The neighbour's penalty points. `scored` is when they were last updated.
    score: f32,
    scored: Short,
    /// `None` unless the driver, which does the peer's I/O, can replace this link with another one
    /// to the same peer.
    replacement: Option<Replacement>,
}

impl Link {
    /// Whether the neighbour speaks only the protocol of Easypeers 1.
    pub(crate) const fn is_v1(&self) -> bool {
        self.keys.is_none()
    }

    /// When the link came up, or `None` if it is only admitted.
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

    /// The neighbour's epoch and link counts. All are zero until its NEIGHBOR frame has arrived.
    pub(crate) fn said(&self) -> Neighbor {
        self.said.unwrap_or(Neighbor {
            epoch: 0,
            links: 0,
            max_links: 0,
        })
    }

    /// Whether the link can be closed without taking the neighbour's last link away.
    pub(crate) fn is_spare(&self) -> bool {
        self.up_since.is_none() || self.said.is_none_or(|said| said.links > 1)
    }

    /// When the link must next be probed or, if it has failed, closed.
    fn deadline(&self) -> Mono {
        let deadline = match (&self.probe, self.up_since) {
            // Easypeers 1 does not answer probes, so we rely on WebRTC to report a failure.
            _ if self.is_v1() => Mono::MAX,
            (Some(probe), _) => probe.deadline.into(),
            (None, None) => Mono::from(self.admitted) + ACCEPT_TIMEOUT,
            (None, Some(_)) => Mono::from(self.last_heard) + self.idle(),
        };
        let excused_until = self
            .replacement
            .and_then(|replacement| replacement.excused_until);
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
    /// A lower bound of the links' deadlines. It saves a scan of all links for every frame.
    due: Mono,
    /// How late our own timers run.
    pub(crate) late: Lateness,
    wall: WallClock,
    banned: ExpiringMap<PeerId, ()>,
    opened: u64,
    /// Set by [`set_next_ordinal`](Self::set_next_ordinal), and moved into the next link that is
    /// admitted.
    next_replacement: Option<Replacement>,
    survey: Option<Survey>,
    /// The send time of the latest [`ping_all`](Self::ping_all) that any neighbour has answered. It
    /// proves that we were still connected at that time.
    pub(crate) answered_at: Mono,
    out: Vec<Output>,
}

impl Neighbors {
    /// Creates an empty table. `epoch` is when this peer started, in milliseconds since 1970.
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
            next_replacement: None,
            survey: None,
            answered_at: Mono::ZERO,
            out: Vec::new(),
        }
    }

    /// Asserts that the tables are within their limits. `most` is the largest value that
    /// [`max_peers`](Self::max_peers) has ever had.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, most: usize) {
        self.banned.check("banned peers");
        // Peers of Easypeers 1 may fill `most` slots, and members may then still claim half as many
        // slots again. One further link may be about to replace an existing link to the same peer.
        let room = [most, SLACK, most.div_ceil(2), 1].iter().sum();
        assert!(self.count() <= room, "{} links", self.links.len());
    }

    /// Whether all of these links exist. Other modules use this to assert that they keep no state
    /// for closed links.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn have<'a>(&self, mut links: impl Iterator<Item = &'a LinkId>) -> bool {
        links.all(|link| self.links.contains_key(link))
    }

    /// Handles an input. Call [`take_outputs`](Self::take_outputs) afterwards.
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
                    up_since: None,
                    probe: None,
                    unanswered: None,
                    rtt: None,
                    lateness_ms: 0,
                    ahead_ms: None,
                    time_is_old: false,
                    is_congested: false,
                    score: 0.0,
                    scored: now.into(),
                    replacement: self.next_replacement.take(),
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

    /// Returns the outputs since the last call, in order.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// Refuses a link if its peer is banned or we have no room. Otherwise it adds the link to the
    /// table, and sends our NEIGHBOR frame. A link to a peer of Easypeers 1 is accepted at once.
    fn on_admitted(&mut self, id: LinkId, link: Link) {
        if link.peer == self.me || self.is_banned(link.peer) {
            return self.out.push(Output::Close(id, Some(Reason::Protocol)));
        }
        // If we already have a link to this peer, only one of the two will stay.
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

    fn on_neighbor(&mut self, id: LinkId, said: Neighbor) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        if let Some(before) = &mut link.said {
            // The epoch of a link never changes, because a peer that really restarts makes a new
            // link. Members keep state for each epoch of an author, so a neighbour must not be able
            // to invent epochs for free.
            let epoch = before.epoch;
            *before = Neighbor { epoch, ..said };
        } else {
            link.said = Some(said);
            self.out.push(Output::Accepted(id));
        }
    }

    /// If another link to the same peer is already up, returns it and which of the two stays.
    pub(crate) fn rival(&self, id: LinkId) -> Option<(LinkId, Stays)> {
        let link = self.links.get(&id)?;
        let mut others = self.links.iter();
        others
            .find(|(_, other)| other.peer == link.peer && other.up_since.is_some())
            .map(|(other, state)| (*other, self.stays(link, state)))
    }

    /// Applies the rules for duplicate links from the module's documentation.
    fn stays(&self, new: &Link, old: &Link) -> Stays {
        let epoch = |link: &Link| link.said.map(|said| said.epoch);
        match epoch(new).cmp(&epoch(old)) {
            std::cmp::Ordering::Greater => return Stays::Restarted,
            std::cmp::Ordering::Less => return Stays::Old,
            std::cmp::Ordering::Equal => {}
        }
        let new_stays = if old.has_ended() {
            true
        } else if new.ordinal() != old.ordinal() {
            new.ordinal() > old.ordinal()
        } else if new.offered == old.offered {
            new.token > old.token
        } else {
            new.offered == (self.me < new.peer)
        };
        if new_stays { Stays::New } else { Stays::Old }
    }

    /// Marks the link as up.
    pub(crate) fn raise(&mut self, now: Mono, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.up_since = Some(now.into());
        }
        self.wake_for(id);
        add(&mut self.opened, 1);
    }

    /// Removes a link from the table, and returns its state.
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

    /// Builds the goodbye that we send when we close a link for this reason.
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

    /// Whether the timestamp of a PING is older than the neighbour's known clock allows. Either the
    /// frame has waited in a queue, or that clock was set back.
    fn seems_delayed(&self, now: Now, id: LinkId, theirs_ms: u64) -> bool {
        (self.wall_ms_at(now, id))
            .is_some_and(|expected_ms| expected_ms.saturating_sub(theirs_ms) > clock::MAX_DELAY_MS)
    }

    /// Records a neighbour's timestamp, and reports if our own clock now looks wrong or right
    /// again.
    ///
    /// A timestamp may have waited in a queue, for at most `delay` if that is known. So the offset
    /// is the lowest one that we have seen, unless a timestamp rules that out.
    fn compare_clocks(&mut self, now: Now, id: LinkId, theirs_ms: u64, delay: Option<Duration>) {
        if let Some(link) = self.links.get_mut(&id).filter(|link| !link.time_is_old) {
            let most = difference(now.wall_ms, theirs_ms);
            let least = delay.map_or(i64::MIN, |delay| most.saturating_sub_unsigned(ms(delay)));
            link.ahead_ms = Some(link.ahead_ms.unwrap_or(most).clamp(least, most));
        }
        let ahead = self.links.values().filter_map(|link| link.ahead_ms);
        if let Some(wrong) = self.wall.compare(ahead) {
            self.out.push(Output::ClockOff(wrong));
        }
    }

    /// Checks whether the wall clock has jumped, and returns `true` if so. Call it before each
    /// input.
    ///
    /// After a jump, all neighbours are probed. The machine may have slept for so long that they
    /// have closed their links, or the clock may have been corrected and must be compared again.
    pub(crate) fn note_turn(&mut self, now: Now, rng: &mut Random) -> bool {
        let jumped = self.wall.has_jumped(now);
        if jumped {
            // The measured offsets are now invalid, including those of links that are not up yet.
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

    /// Estimates the current time on a neighbour's wall clock, if we know its offset.
    pub(crate) fn wall_ms_at(&self, now: Now, id: LinkId) -> Option<u64> {
        let ahead = self.links.get(&id)?.ahead_ms?;
        Some(now.wall_ms.saturating_add_signed(ahead.saturating_neg()))
    }

    /// When this peer started, in milliseconds since 1970.
    pub(crate) const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Records that data has arrived on this link. Returns whether the link exists.
    pub(crate) fn heard(&mut self, now: Mono, id: LinkId) -> bool {
        self.note_heard(now, id, true)
    }

    /// Adds penalty points to a neighbour. Returns `true` if it is now banned, in which case the
    /// caller must close the link.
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

    /// Refuses links to this peer for ten minutes.
    pub(crate) fn ban(&mut self, now: Mono, peer: PeerId) {
        self.banned.insert(now, peer, ());
    }

    /// Whether this peer is banned.
    #[must_use]
    pub(crate) fn is_banned(&self, peer: PeerId) -> bool {
        self.banned.contains(&peer)
    }

    pub(crate) fn expire(&mut self, now: Mono) {
        self.banned.expire(now);
    }

    /// A time at or before the earliest deadline of any link.
    pub(crate) const fn due(&self) -> Mono {
        self.due
    }

    /// The exact earliest deadline of any link.
    pub(crate) fn next_due(&self) -> Mono {
        let deadlines = self.links.values().map(Link::deadline);
        deadlines.fold(Mono::MAX, Mono::min)
    }

    /// Recomputes [`due`](Self::due) after the overdue links have been handled.
    pub(crate) fn plan(&mut self) {
        self.due = self.next_due();
    }

    /// Lowers `due` if this link's deadline is earlier. Call it whenever that deadline may have
    /// become earlier.
    fn wake_for(&mut self, id: LinkId) {
        if let Some(link) = self.links.get(&id) {
            self.due = self.due.min(link.deadline());
        }
    }

    fn send(&mut self, link: LinkId, frame: impl Into<Frame>) {
        self.out.push(Output::Send(vec![link], frame.into()));
    }

    /// The content of our own NEIGHBOR frame.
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

    /// The number of links that this peer aims for.
    #[must_use]
    pub const fn max_peers(&self) -> usize {
        self.max_peers
    }

    /// Whether `max_peers` is so low that closing a surplus link could partition the room.
    pub(crate) const fn is_sparse(&self) -> bool {
        self.max_peers <= MAX_PEERS_OF_SPARSE_MESH
    }

    /// How many links have come up since the start.
    #[must_use]
    pub const fn opened(&self) -> u64 {
        self.opened
    }

    /// The number of links, including those that are not up yet. A link and the link that is about
    /// to replace it count as one.
    pub(crate) fn count(&self) -> usize {
        let links = self.links.values();
        links.filter(|link| !self.is_successor(link)).count()
    }

    pub(crate) fn get(&self, id: LinkId) -> Option<&Link> {
        self.links.get(&id)
    }

    /// The links that are up, including those to peers of Easypeers 1.
    pub(crate) fn up_links(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.links
            .iter()
            .filter(|(_, link)| link.up_since.is_some())
            .map(|(id, link)| (*id, link))
    }

    /// The links that are up, except for those to peers of Easypeers 1.
    pub(crate) fn mesh_links(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.up_links().filter(|(_, link)| !link.is_v1())
    }

    /// The ids of the [`mesh_links`](Self::mesh_links), except for `not`.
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

    /// Whether the neighbour on this link has this address and this epoch.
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

    /// Whether there is a link to this member, up or not. Links to peers of Easypeers 1 are
    /// ignored. Such a peer can claim any address, and could otherwise lock out the address's
    /// owner.
    #[must_use]
    pub fn has(&self, peer: PeerId) -> bool {
        self.keys_of(peer).is_some()
    }

    /// How many links to peers of Easypeers 1 may be closed to make room for members. Those peers
    /// may fill all free slots. But they prove no identity and may all come from one machine, so
    /// members can always claim half of the slots.
    pub(crate) fn v1_links_to_replace(&self) -> usize {
        let links = self.links.values().filter(|link| link.is_v1());
        links.count().saturating_sub(self.max_peers / 2)
    }

    /// The newest link to a peer of Easypeers 1, if such a link may be closed for a member.
    pub(crate) fn v1_link_to_replace(&self) -> Option<LinkId> {
        let links = self.links.iter().filter(|(_, link)| link.is_v1());
        let newest = links.map(|(id, _)| *id).max();
        newest.filter(|_| self.v1_links_to_replace() > 0)
    }

    /// Whether there is a link to a peer of Easypeers 1 that claims this address.
    #[must_use]
    pub(crate) fn has_v1(&self, peer: PeerId) -> bool {
        let mut links = self.links.values();
        links.any(|link| link.peer == peer && link.is_v1())
    }

    /// The public keys of a member, if we have a link to it.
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
