//! A room whose members run a small game, and the rules that must hold at every step of it.
//!
//! The first member fills the empty board. The host raises a count twice a second, and whenever a
//! member asks it for a number. It does that with `set`, as released applications do. Beside it,
//! every writer raises a [`Tally`] with `update`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use easypeers_proto::crypto::kept::unbundle;
use easypeers_proto::wire::item::{Item, ItemKind};
use easypeers_proto::{InfoHash, PeerId};
use rand::RngExt;

use super::parts::Meeting;
use super::successor::Successor;
use super::tally::Tally;
use crate::election::rank::Rank;
use crate::liveness::deadlines;
use crate::mesh::LinkId;
use crate::peer::world::{Backend, SECOND, STEP, TOPIC, Tracker, World, document_keys, key};
use crate::peer::{Call, Encoded, Output};
use crate::state::Tables;
use crate::testing::clocks;
use crate::time::{Mono, ms};

/// For a minute after it has lost its links, a member does not believe a count of zero. Its turns
/// are up to a second apart.
const ZERO_COUNT_DISTRUST_PERIOD: Duration = Duration::from_secs(58);

/// The time that the first frames of a link take. A member that becomes the host later than that
/// must have compared.
pub(super) const LINK_SETUP_TIME: Duration = Duration::from_millis(250);

static HOME_SWARM: LazyLock<InfoHash> = LazyLock::new(|| InfoHash::of_topic(TOPIC));

/// With `LIFE_TRACE=1`, every change of a member's links, host and count is printed.
static IS_TRACED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("LIFE_TRACE").is_some());

/// What the test knows of a member.
#[derive(Default)]
pub(super) struct Member {
    pub(super) keeps: bool,
    pub(super) is_viewer: bool,
    pub(super) has_loaded: bool,
    /// The count that it saw when it was last current.
    pub(super) seen: u64,
    /// The count that it had at the step before, and who wrote that.
    had: (u64, usize),
    /// The version of its states at that step.
    version: u64,
    successor: Successor,
    /// The rank with which it became the host, and when. A host that has kept its rank through a
    /// sleep has no such time.
    tenure: Option<(Rank, Option<Mono>)>,
    pub(super) meetings: Vec<Meeting>,
    /// When it was last awake.
    awake: Mono,
    /// The line that was last printed for it.
    trace: String,
    /// The last round of resynchronisation in which it entered the room.
    entered: u64,
    /// Whether it had a link at the previous step, and the tracker's count at that step.
    before: (bool, Option<usize>),
    /// When it last had a working link, unless somebody has said goodbye since.
    pub(super) linked: Option<Mono>,
    /// When it last believed that it had a link.
    believed_linked: Option<Mono>,
    /// Requests that its handler works on, and when it ends each.
    pub(super) running: Vec<(PeerId, u64, Mono)>,
}

pub(super) struct Room {
    pub(super) world: World,
    pub(super) members: Vec<Member>,
    has_key: bool,
    fills: usize,
    pub(super) is_counting: bool,
    /// The longest time that a handler takes.
    pub(super) handler_time: Duration,
    /// The highest count so far, and the highest that may be lost by the limits that
    /// [`Room::raise`] names.
    highest: u64,
    pub(super) at_risk: u64,
    /// A host has lagged behind a member that it could reach, because two parts of the room had
    /// just met.
    pub(super) is_excused: bool,
    pub(super) tally: Tally,
    /// When a host last counted on from an old value.
    forked: Option<Mono>,
    /// For each count and its author, the part of the room in which it was written.
    pub(super) written_in: BTreeMap<(u64, usize), Vec<usize>>,
    /// Since when both ends of each link have been awake.
    pub(super) working: BTreeMap<LinkId, Mono>,
    requests: u64,
    /// Keys that a member has written, and those that have to be in the store.
    pub(super) written: Vec<(usize, String)>,
    pub(super) saved: BTreeSet<String>,
}

impl Room {
    pub(super) fn new(seed: u64, members: usize, keeps: bool) -> Self {
        Self::with(seed, members, keeps, false, Tracker::default())
    }

    /// With a key, every third member is a viewer.
    pub(super) fn with(
        seed: u64,
        members: usize,
        keeps: bool,
        has_key: bool,
        tracker: Tracker,
    ) -> Self {
        Self::in_world(World::room(8, seed), members, keeps, has_key, tracker)
    }

    /// A room with a key, whose passes last this long.
    pub(super) fn with_passes(
        seed: u64,
        members: usize,
        keeps: bool,
        lifetime: Duration,
        tracker: Tracker,
    ) -> Self {
        let mut world = World::room(8, seed);
        world.backend = Some(Backend::new(lifetime));
        Self::in_world(world, members, keeps, true, tracker)
    }

    fn in_world(
        mut world: World,
        members: usize,
        keeps: bool,
        has_key: bool,
        tracker: Tracker,
    ) -> Self {
        world.now = 60 * SECOND;
        world.tracker = Some(tracker);
        let mut room = Self {
            world,
            members: Vec::new(),
            has_key,
            fills: 0,
            is_counting: false,
            handler_time: 4 * STEP,
            highest: 0,
            at_risk: 0,
            is_excused: false,
            tally: Tally::new(has_key),
            forked: None,
            written_in: BTreeMap::new(),
            working: BTreeMap::new(),
            requests: 0,
            written: Vec::new(),
            saved: BTreeSet::new(),
        };
        for _ in 0..members {
            room.add(keeps);
            let pause = STEP * room.world.rng.random_range(0..8);
            room.run(pause);
        }
        room.run(6 * SECOND);
        assert!(room.members.iter().all(|member| member.has_loaded));
        assert_eq!(room.fills, 1);
        room.is_counting = true;
        room
    }

    pub(super) fn tracker(&mut self) -> &mut Tracker {
        self.world.tracker.as_mut().unwrap()
    }

    /// The clocks of the members differ by up to half a second.
    pub(super) fn add(&mut self, keeps: bool) -> usize {
        let is_viewer = self.has_key && self.members.len() % 3 == 2;
        self.members.push(Member {
            keeps,
            is_viewer,
            ..Member::default()
        });
        let skew_ms = self.world.rng.random_range(-250..250);
        self.world
            .add_member(self.has_key.then(|| key(!is_viewer)), keeps, skew_ms)
    }

    pub(super) fn is_home(&self, at: usize) -> bool {
        self.world.nodes[at].topic == *HOME_SWARM
    }

    pub(super) fn count(&self, at: usize) -> u64 {
        self.count_and_author(at).0
    }

    pub(super) fn count_and_author(&self, at: usize) -> (u64, usize) {
        self.world.get(at, "count").map_or((0, at), |value| {
            let (count, author) = value.split_once(' ').unwrap();
            (count.parse().unwrap(), author.parse().unwrap())
        })
    }

    /// The members in the order in which they become the host.
    pub(super) fn line(&self) -> Vec<usize> {
        let mut awake = self.world.awake();
        awake.sort_by_key(|at| self.world.nodes[*at].peer.members().rank());
        awake
    }

    pub(super) fn hosts(&self) -> usize {
        let awake = self.world.awake().into_iter();
        awake.filter(|at| self.world.is_host(*at)).count()
    }

    /// The keys of the board that the store has.
    pub(super) fn stored(&self) -> BTreeSet<String> {
        let mut tables = Tables::new(|_| true);
        let keys = document_keys(self.has_key.then(|| key(true)).as_ref());
        for record in (self.world.store.records.iter()).flat_map(|(_, bundle)| unbundle(bundle)) {
            (tables.merge("board", &keys.open(record).unwrap(), 0)).unwrap();
        }
        (tables
            .changes("board", 0)
            .into_iter()
            .map(|change| change.key))
        .collect()
    }

    /// A member asks the host for the next number.
    pub(super) fn ask(&mut self, at: usize) -> Call {
        self.ask_within(at, 10 * SECOND)
    }

    pub(super) fn ask_within(&mut self, at: usize, timeout: Duration) -> Call {
        self.requests += 1;
        let mut item = Item::new(ItemKind::Request, "next");
        item.id = self.requests;
        item.number = 10_000;
        self.world.call(at, |peer, now, call| {
            peer.request(now, (None, item.id), Encoded::new(&item), timeout, call);
        })
    }

    pub(super) fn resign(&mut self, at: usize) -> Call {
        self.world
            .call(at, |peer, now, call| peer.resign(now, call))
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            self.note_links();
            // An application's timer may fire before its peer has noticed a sleep.
            for at in self.world.awake() {
                if self.is_home(at) {
                    self.play(at);
                }
            }
            self.world.step();
            for at in self.world.awake() {
                if *IS_TRACED {
                    self.trace(at);
                }
                if self.is_home(at) {
                    let version = self.world.nodes[at].documents.lock().tables.version();
                    if std::mem::replace(&mut self.members[at].version, version) != version {
                        self.note_author(at);
                        self.tally.check_member(&self.world, at);
                    }
                    self.check(at);
                }
            }
            self.tally.check_store(&self.world);
        }
    }

    /// Runs until this holds, for a minute at most. Returns how long that took.
    #[track_caller]
    pub(super) fn until(&mut self, holds: impl Fn(&Self) -> bool) -> Duration {
        let start = self.world.now;
        while !holds(self) {
            assert!(self.world.now < start + 60 * SECOND, "it never happened");
            self.run(STEP);
        }
        self.world.now - start
    }

    fn note_links(&mut self) {
        let world = &self.world;
        let is_awake = |ends: &[usize; 2]| ends.iter().all(|at| world.nodes[*at].is_awake());
        self.working
            .retain(|link, _| world.ends.get(link).is_some_and(is_awake));
        let (now, mut links) = (world.now, world.ends.clone());
        links.retain(|_, ends| is_awake(ends));
        for (link, ends) in links {
            if !self.working.contains_key(&link) {
                self.note_new_link(ends);
            }
            if now >= *self.working.entry(link).or_insert(now) + SECOND {
                for at in ends {
                    self.members[at].linked = Some(now);
                }
            }
        }
    }

    fn note_author(&mut self, at: usize) {
        let has = self.count_and_author(at);
        if std::mem::replace(&mut self.members[at].had, has) != has && self.members[at].keeps {
            self.note_kept_count(at);
        }
    }

    fn trace(&mut self, at: usize) {
        let (world, node) = (&self.world, &self.world.nodes[at]);
        let others = 0..world.nodes.len();
        let neighbors = others.filter(|other| node.mesh().is_neighbor(world.nodes[*other].me));
        let line = format!(
            "{at} links {:?}, lists {}, is told {:?}, rank {:?}, host {:?}, current {}, count {:?}",
            neighbors.collect::<Vec<_>>(),
            node.peer.members().list().count(),
            node.client.told,
            node.peer
                .members()
                .rank()
                .map(|rank| rank.entry_time_ms % 1_000_000),
            world.host(at),
            world.is_current(at),
            self.count_and_author(at),
        );
        if line != self.members[at].trace {
            println!("{:?}: {line}", world.now);
            self.members[at].trace = line;
        }
    }

    fn check(&mut self, at: usize) {
        let (now, count, node) = (
            self.world.now,
            self.members[at].had.0,
            &self.world.nodes[at],
        );
        let member = &mut self.members[at];
        let standing = node.documents.lock().standing(node.clocks(now).wall_ms);
        let rank = node.peer.members().rank();
        // Timers stand still on a suspended machine, so a peer learns of that time only at its next
        // turn.
        let (last, own) = (node.peer.now, node.clocks(now));
        let unnoticed_ms = (own.wall_ms - last.wall_ms).saturating_sub(ms(own.mono - last.mono));
        for pass in node
            .peer
            .members()
            .list()
            .filter_map(|record| record.pass())
        {
            assert!(
                clocks(now).wall_ms - unnoticed_ms < pass.expires_ms + 1000,
                "{now:?}: {at} lists a member whose pass has expired"
            );
        }
        member.tenure.take_if(|tenure| Some(tenure.0) != rank);
        let has_slept =
            now > std::mem::replace(&mut member.awake, now) + deadlines::REFUTE + SECOND;
        match &mut member.tenure {
            Some((_, since)) if has_slept => *since = None,
            None if standing.is_host => member.tenure = rank.map(|rank| (rank, Some(now))),
            _ => {}
        }
        member
            .successor
            .check(&self.world, at, standing.is_host, &self.working);
        let has_entered = standing.is_in
            && std::mem::replace(&mut member.entered, standing.round) != standing.round;
        let (is_linked, told) = (node.mesh().up_links().next().is_some(), node.client.told);
        let (was_linked, told_before) = std::mem::replace(&mut member.before, (is_linked, told));
        if has_entered && !is_linked && !was_linked {
            let waited = node.client.since.map(|since| now - since);
            let is_empty = told == Some(0) || told_before == Some(0);
            let misses_somebody = member
                .linked
                .is_some_and(|linked| now < linked + ZERO_COUNT_DISTRUST_PERIOD);
            // Since it has noticed the loss of its links, its tracker has answered but has brought
            // no offer.
            let is_room_silent = member.believed_linked.is_some_and(|linked| {
                let client = &node.client;
                now >= linked + deadlines::REFUTE
                    && client
                        .since
                        .is_some_and(|since| since <= linked + 2 * SECOND + STEP)
                    && client
                        .introduced_at
                        .is_none_or(|introduced| introduced <= linked || introduced == now)
            });
            // A member that knows of no other has to believe a tracker's count of zero, even a
            // wrong one.
            assert!(
                waited >= Some(deadlines::RESYNC)
                    || (is_empty && !misses_somebody)
                    || is_room_silent,
                "{now:?}: {at} went on alone with a count of {told:?}, after {waited:?} at the tracker"
            );
        }
        if node.peer.is_linked() {
            member.believed_linked = Some(now);
        }
        if self.world.is_current(at) {
            let seen = std::mem::replace(&mut member.seen, count);
            assert!(
                seen <= count || seen <= self.at_risk,
                "{now:?}: {at} saw {seen}, and then {count}"
            );
        }
    }

    fn play(&mut self, at: usize) {
        let (world, member) = (&mut self.world, &mut self.members[at]);
        let is_loaded = world.nodes[at].documents.lock().is_loaded("board");
        if is_loaded
            && !std::mem::replace(&mut member.has_loaded, true)
            && !member.is_viewer
            && world.board(at).is_empty()
        {
            world.set(at, &format!("0 template {at}"), "1");
            self.fills += 1;
        }
        if (world.nodes[at].documents.lock().keeper(0)).is_some_and(|keeper| keeper.is_saved()) {
            let own = self.written.extract_if(.., |(author, _)| *author == at);
            self.saved.extend(own.map(|(_, key)| key));
        }
        if self.is_counting && world.is_host(at) && world.now.subsec_millis().is_multiple_of(500) {
            self.raise(at);
        }
        self.handle_requests(at);
    }

    /// The handler takes a while, and then answers with the next number.
    fn handle_requests(&mut self, at: usize) {
        let (world, running) = (&mut self.world, &mut self.members[at].running);
        for event in std::mem::take(&mut world.nodes[at].events) {
            if let Output::Request(from, item) = event {
                let id = Item::decode_all(&item).next().unwrap().unwrap().id;
                let time = world.rng.random_range(Duration::ZERO..=self.handler_time);
                running.push((from, id, world.now + time));
            }
        }
        let ended: Vec<_> = running.extract_if(.., |call| call.2 <= world.now).collect();
        for (from, id, _) in ended {
            // A member can lose its links or fall asleep while a handler runs.
            let answer = self.world.is_host(at).then(|| {
                let mut item = Item::new(ItemKind::Response, "next");
                item.id = id;
                item.number = self.raise(at);
                Encoded::new(&item)
            });
            self.world
                .act(at, |peer, now| peer.respond(now, (from, id), answer));
        }
    }

    /// The host raises the count, and returns it. It must not lag behind any current member that it
    /// can reach.
    ///
    /// The limits of a system without consensus: the host cannot know of a higher count that only
    /// members have who are asleep, have crashed, or are in another part of a partitioned room.
    /// That includes an old host that has not noticed its isolation yet. Counts that were reached
    /// until then may be lost, and so may those of the next second, because clocks differ.
    pub(super) fn raise(&mut self, at: usize) -> u64 {
        let (now, count) = (self.world.now, self.count(at));
        if count < self.highest {
            let reachable = self.part_of(at).into_iter();
            let mut current = reachable.filter(|other| self.world.is_current(*other));
            let ahead =
                current.find(|other| self.count(*other) > count && !self.members[*other].is_viewer);
            assert!(
                ahead.is_none_or(|other| {
                    self.has_met_another_part(at) || self.has_count_of_another_part(at, other)
                }),
                "{now:?}: host {at} counts on from {count}, although {ahead:?} is ahead"
            );
            self.is_excused |= ahead.is_some();
            self.forked = Some(now);
        }
        self.highest = self.highest.max(count + 1);
        if self.forked.is_some_and(|forked| now <= forked + SECOND) {
            self.at_risk = self.highest;
        }
        self.world.set(at, "count", &format!("{} {at}", count + 1));
        self.written_in.insert((count + 1, at), self.part_of(at));
        self.world.raise(at, Tally::KEY);
        count + 1
    }

    /// Whether a new link or the store has just joined the part of the room that this member was
    /// already hosting to another part. A meeting elsewhere may also be what has made it the host,
    /// if the other part's host has stepped down.
    pub(super) fn has_met_another_part(&self, host: usize) -> bool {
        let (now, member) = (self.world.now, &self.members[host]);
        let since = member.tenure.and_then(|tenure| tenure.1);
        let Some(since) = since.filter(|_| now <= member.awake + deadlines::REFUTE + SECOND) else {
            return false;
        };
        member
            .meetings
            .iter()
            .any(|meeting| meeting.excuses(since, now))
    }
}
