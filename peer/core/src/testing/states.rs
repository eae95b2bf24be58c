//! Fuzzing harnesses that each feed one state machine with arbitrary inputs, which are generated
//! from a string of bytes.
//!
//! They cover the parts of the mesh one by one, signalling, the schedule of announces, sessions,
//! direct messages and the member list. Besides panics, most of them check that tables stay within
//! their limits and that one input causes a bounded number of outputs.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::record::{Claims, Record, Seniority};
use easypeers_proto::crypto::{Identity, TopicKey};
use easypeers_proto::wire::description::{Hello, PeerKind};
use easypeers_proto::wire::frame::{self, Frame};
use easypeers_proto::{InfoHash, OfferId, PeerId};
use rand::SeedableRng;

use super::chaos::{Choices, MAX_OUTPUTS_PER_INPUT};
use super::{STARTED_MS, clocks, link_up, neighbors};
use crate::broadcast::{self, Broadcast};
use crate::direct::{self, Directs, Outlet};
use crate::election::Fetched;
use crate::members::Members;
use crate::mesh::Neighbor;
use crate::message::LinkId;
use crate::neighbors::{self as links, Neighbors};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::routing::{self, Routing};
use crate::schedule::{Deficit, Schedule};
use crate::session::{Channel, Credentials, Session, SessionEvent};
use crate::signal::{self, AttemptId, Signal, Via};
use crate::time::Now;
use crate::topology::{self, Topology};
use crate::tracker::TrackerId;

/// How many links are up while a state machine is tested alone.
const LINK_COUNT: u64 = 5;

/// The most links that signalling is told it can accept.
const MAX_ACCEPTABLE_LINKS: u8 = 7;

/// The environment that one part of the mesh needs to run alone.
struct Alone<'a> {
    choices: Choices<'a>,
    now: Now,
    neighbors: Neighbors,
    rng: Random,
}

impl<'a> Alone<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        let mut alone = Self {
            choices: Choices::new(bytes),
            now: clocks(Duration::ZERO),
            neighbors: neighbors(6),
            rng: Random::seed_from_u64(1),
        };
        for number in 0..LINK_COUNT {
            link_up(&mut alone.neighbors, &mut alone.rng, number, 3);
        }
        alone
    }

    /// One of the links that are up. The mesh never passes inputs from other links to its parts.
    fn link(&mut self) -> LinkId {
        LinkId(u64::from(self.choices.byte()) % LINK_COUNT)
    }

    /// Advances the time, and returns whether there are bytes left for another step.
    fn next(&mut self) -> bool {
        super::count_step();
        self.choices.pass_time(&mut self.now);
        !self.choices.is_empty()
    }
}

/// Feeds the table of neighbours.
pub fn run_neighbors(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    while alone.next() {
        let (now, link) = (alone.now, alone.link());
        let input = match (alone.choices.below(4), alone.choices.frame(now)) {
            (0, _) => links::Input::Suspect(link),
            (1, _) => links::Input::Overdue(link),
            (_, Frame::Neighbor(said)) => links::Input::Neighbor(link, said),
            (_, Frame::Ping(ping)) => links::Input::Ping(link, ping),
            (_, Frame::Pong(pong)) => links::Input::Pong(link, pong),
            (2, _) => links::Input::SetMaxPeers(usize::from(alone.choices.below(12))),
            _ => continue,
        };
        alone.neighbors.handle(now, &mut alone.rng, input);
        assert!(alone.neighbors.take_outputs().len() <= MAX_OUTPUTS_PER_INPUT);
        alone.neighbors.check(LINK_COUNT as usize);
    }
}

/// Feeds the topology.
pub fn run_topology(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    let mut topology = Topology::new(Duration::from_secs(300));
    let routing = Routing::new(*Identity::from_seed(&[1; 32]).public());
    while alone.next() {
        let (now, link) = (alone.now, alone.link());
        let input = match alone.choices.frame(now) {
            Frame::LinkRequest(request) => topology::Input::LinkRequest(link, request),
            Frame::Signal(signal) if alone.choices.flag() => topology::Input::Signal(link, signal),
            Frame::Signal(signal) => topology::Input::Describe(signal),
            Frame::Split(split) => topology::Input::Split(link, split),
            Frame::Flip(flip) => topology::Input::Flip(link, flip),
            Frame::Shuffle(shuffle) => topology::Input::Shuffle(link, shuffle),
            Frame::ShuffleReply(reply) => topology::Input::ShuffleReply(reply),
            Frame::Beacons(beacons) => topology::Input::Beacons(link, beacons),
            _ => match alone.choices.below(8) {
                0 if alone.choices.flag() => {
                    topology::Input::ExchangeDeclined(alone.choices.message())
                }
                0 => topology::Input::ExchangeFailed(alone.choices.message()),
                1 => topology::Input::LinkUp(link),
                2 => topology::Input::LinkLost,
                3 => topology::Input::Deprived,
                4 => topology::Input::Bulk(alone.choices.peer()),
                5 => topology::Input::BeaconTimeout,
                6 => topology::Input::Timeout,
                _ => topology::Input::Search,
            },
        };
        let mut cx = topology::Context {
            neighbors: &alone.neighbors,
            routes: routing.routes(),
            rng: &mut alone.rng,
        };
        topology.handle(now, &mut cx, input);
        assert!(topology.take_outputs().len() <= MAX_OUTPUTS_PER_INPUT);
        topology.check(&alone.neighbors);
    }
}

/// Feeds the broadcast protocol.
pub fn run_broadcast(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    let mut broadcast = Broadcast::new(STARTED_MS, AUTHOR_RATE, Duration::from_secs(60));
    for number in 0..LINK_COUNT {
        broadcast.handle(
            alone.now,
            &alone.neighbors,
            broadcast::Input::LinkUp(LinkId(number)),
        );
    }
    while alone.next() {
        let (now, link) = (alone.now, alone.link());
        let input = match alone.choices.frame(now) {
            Frame::Positions(positions) => broadcast::Input::Positions(link, positions),
            Frame::Want(want) => broadcast::Input::Want(link, want),
            Frame::NoChunks(frame) => broadcast::Input::NoChunks(link, frame.message),
            Frame::ChunkRequest(request) => broadcast::Input::ChunkRequest(link, request),
            _ => match alone.choices.below(8) {
                6 | 7 => match alone.choices.other_frame(now) {
                    Frame::Tree(place) => broadcast::Input::Tree(link, place),
                    _ => broadcast::Input::Timeout,
                },
                0 | 1 => broadcast::Input::Timeout,
                2 => broadcast::Input::Woke,
                _ => broadcast::Input::Gossip(alone.choices.arrival(link, now)),
            },
        };
        broadcast.handle(now, &alone.neighbors, input);
        assert!(broadcast.take_outputs().len() <= MAX_OUTPUTS_PER_INPUT);
        broadcast.check(&alone.neighbors);
    }
}

/// Feeds the routing of direct messages.
pub fn run_routing(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    let mut routing = Routing::new(*Identity::from_seed(&[1; 32]).public());
    while alone.next() {
        let (now, link) = (alone.now, alone.link());
        let input = match alone.choices.frame(now) {
            Frame::Route(route) if alone.choices.flag() => routing::Input::Route(link, route),
            Frame::Route(route) => routing::Input::Send(route.sealed),
            Frame::Ack(ack) => routing::Input::Ack(link, ack),
            Frame::RouteError(error) => routing::Input::RouteError(link, error),
            Frame::Who(who) => routing::Input::Who(link, who),
            Frame::Keys(keys) => routing::Input::Keys(link, keys),
            _ => match alone.choices.below(5) {
                0 => routing::Input::FindKeys(alone.choices.peer()),
                1 => routing::Input::Acknowledged(alone.choices.message()),
                2 => routing::Input::LinkUp,
                3 => routing::Input::Lookup(alone.choices.signed(now)),
                _ => routing::Input::Timeout,
            },
        };
        let mut cx = routing::Context {
            neighbors: &alone.neighbors,
            rng: &mut alone.rng,
        };
        routing.handle(now.mono, &mut cx, input);
        // Every pending message may be retried at once, along two routes or to all neighbours.
        assert!(routing.take_outputs().len() <= MAX_OUTPUTS_PER_INPUT + 2 * routing::MAX_SENDS);
        routing.check(&alone.neighbors);
    }
}

/// Feeds signalling. The attempts that it starts get arbitrary results, and other inputs refer to
/// invented offers.
pub fn run_signal(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    let mut signal = Signal::new(signal::Settings {
        me: super::ME,
        has_password: true,
        seed: 1,
    });
    let mut attempts: Vec<AttemptId> = Vec::new();
    while alone.next() {
        let choices = &mut alone.choices;
        let (peer, offer_id) = (choices.peer(), OfferId::new(*choices.message().as_bytes()));
        let tracker = TrackerId::new(usize::from(choices.below(3)));
        let picked = attempts.get(usize::from(choices.byte())).copied();
        let via = if choices.flag() {
            Via::Mesh
        } else {
            Via::Tracker(tracker)
        };
        let (sdp, links) = (
            "v=0".to_owned(),
            usize::from(choices.below(MAX_ACCEPTABLE_LINKS + 1)),
        );
        let input = match (choices.below(14), picked) {
            (0, _) => signal::Input::Due {
                tracker,
                offers_to_publish: links,
                open_links: links,
            },
            (1, _) => signal::Input::SwarmSize {
                tracker,
                size: choices.number() as usize,
            },
            (2 | 3, _) => signal::Input::Offer {
                via,
                peer,
                offer_id,
                sdp,
                acceptable_links: links,
            },
            (4 | 5, _) => signal::Input::Invite { peer, offer_id },
            (6, _) => signal::Input::Withdraw(offer_id),
            (7, _) => signal::Input::Answer {
                peer,
                offer_id,
                sdp,
            },
            (8, Some(attempt)) => signal::Input::OfferMade {
                attempt,
                sdp: sdp.into(),
            },
            (9, Some(attempt)) => signal::Input::AnswerMade { attempt, sdp },
            (10, Some(attempt)) => signal::Input::AttemptOpened { attempt, peer },
            (11, Some(attempt)) => signal::Input::NotAdmitted { attempt },
            (12, Some(attempt)) => signal::Input::AttemptFailed { attempt },
            _ => signal::Input::Timeout,
        };
        signal.handle(alone.now.mono, input, |_| false);
        let outputs = std::iter::from_fn(|| signal.poll_output());
        let mut count = 0;
        for output in outputs {
            count += 1;
            if let signal::Output::MakeOffer { attempt }
            | signal::Output::MakeAnswer { attempt, .. } = output
            {
                attempts.insert(0, attempt);
                attempts.truncate(64);
            }
        }
        assert!(count <= MAX_OUTPUTS_PER_INPUT, "{count} outputs");
        signal.check(MAX_ACCEPTABLE_LINKS.into());
    }
}

/// Feeds the schedule of announces, and checks that an announce is always followed by a pause.
pub fn run_schedule(bytes: &[u8]) {
    let mut alone = Alone::new(bytes);
    let mut schedule = Schedule::new(Duration::from_secs(30), Deficit::new(0, 6, 0));
    while alone.next() {
        let (now, choices) = (alone.now.mono, &mut alone.choices);
        let random = f64::from(choices.byte()) / 256.0;
        match choices.below(6) {
            0 => schedule.connected(now),
            1 => schedule.asked(now),
            2 => schedule.interval(Duration::from_secs(choices.number().into())),
            3 => {
                let interval = Duration::from_secs(u64::from(choices.byte()) + 1);
                schedule.set_own_interval(interval, now, random);
            }
            4 => {
                let (links, size) = (usize::from(choices.below(8)), choices.number() as usize);
                schedule.set_deficit(Deficit::new(links, 6, size), now, random);
            }
            _ => {
                schedule.announced(now, random);
                assert!(schedule.due() > now, "announces without a pause");
            }
        }
    }
}

/// Feeds two sessions: one with a stranger that claims to be a member, and one that accepts peers
/// of Easypeers 1. Neither may admit the stranger as a member.
pub fn run_session(bytes: &[u8]) {
    for accepts_v1 in [false, true] {
        feed_session(accepts_v1, bytes);
    }
}

fn feed_session(accepts_v1: bool, bytes: &[u8]) {
    let identity = Arc::new(Identity::from_seed(&[1; 32]));
    let credentials = Credentials {
        address: identity.address(),
        identity,
        secret: TopicKey::from_topic("fuzz").into(),
        info_hash: InfoHash::of_topic("fuzz"),
        accepts_v1,
        kind: PeerKind::Native,
    };
    let channel = Channel {
        role: Role::Answerer,
        local_fingerprint: [1; 32],
        remote_fingerprint: [2; 32],
        topic_key: TopicKey::from_topic("fuzz"),
        nonce: [3; 32],
        remote: (!accepts_v1).then(|| Hello {
            kind: PeerKind::Native,
            keys: *Identity::from_seed(&[2; 32]).public(),
            nonce: [4; 32],
        }),
    };
    let mut out = Vec::new();
    let mut session = Session::start(Arc::new(credentials), channel, &mut out);
    let mut input = bytes;
    while let Ok(Some(event)) = session.read(&mut input, &mut out) {
        let is_v1 = matches!(event, SessionEvent::V1 { .. } | SessionEvent::V1Message(_));
        assert!(accepts_v1 && is_v1, "a stranger is admitted: {event:?}");
    }
    assert!(out.len() <= 2048, "{} bytes to a stranger", out.len());
}

/// Feeds direct messages with frames of neighbours, while links change and the application's
/// backlog of unread bytes varies.
///
/// # Panics
/// If one of our messages does not end exactly once.
pub fn run_direct(bytes: &[u8]) {
    let (mut choices, mut now) = (Choices::new(bytes), clocks(Duration::ZERO));
    let mut directs = Directs::new(Identity::from_seed(&[1; 32]).into(), STARTED_MS, [2; 32]);
    let mut unfinished = Vec::new();
    let mut is_running = true;
    while is_running {
        super::count_step();
        choices.pass_time(&mut now);
        let neighbor = Neighbor {
            link: LinkId(choices.below(2).into()),
            peer: PeerId::new([choices.below(3); 20]),
            epoch: choices.below(2).into(),
        };
        let unread = usize::from(choices.byte().saturating_sub(180)) << 20;
        match choices.below(8) {
            0 => {
                let data = vec![0; usize::from(choices.byte()) << 9].into();
                unfinished.extend(directs.send(now.mono, neighbor.peer, Content::Binary, data));
            }
            1 => directs.on_keys(neighbor.peer, None),
            2 | 3 => directs.advance(now, unread, |peer, _| {
                (peer == neighbor.peer).then_some(Outlet::new(Some(neighbor), 0))
            }),
            _ => directs.on_frame(now, neighbor, &choices.other_frame(now), unread),
        }
        is_running = !choices.is_empty();
        if !is_running {
            directs.leave();
        }
        while let Some(output) = directs.poll_output() {
            if let direct::Output::Finished(ticket, _) = output {
                assert_eq!(
                    unfinished.extract_if(.., |other| *other == ticket).count(),
                    1
                );
            }
        }
    }
    assert_eq!(unfinished, []);
}

/// Feeds a member list with frames of neighbours, while links come and go.
///
/// # Panics
/// If its digest is not that of its list, or a timer stays due.
pub fn run_members(bytes: &[u8]) {
    let (mut choices, mut now) = (Choices::new(bytes), clocks(Duration::ZERO));
    let topic = InfoHash::of_topic("members");
    let identities = [0, 1, 2, 3].map(|number| Arc::new(Identity::from_seed(&[number; 32])));
    let sign = |at: usize| {
        let about = [Some(("a", "")), Some(("b", "1")), None][at % 3];
        let incarnation = [1, 2, 3, STARTED_MS, u64::MAX][at % 5];
        let seniority = Seniority {
            entered_ms: incarnation,
            is_in: at % 7 < 4,
            can_host: !at.is_multiple_of(7),
        };
        Arc::new(Record::sign(
            &identities[at % 4],
            &topic,
            Claims {
                seniority,
                ..Claims::new(incarnation, about)
            },
        ))
    };
    let records: Vec<_> = (0..60).map(sign).collect();
    let neighbors = [1, 2, 3].map(|at| Neighbor {
        link: LinkId(at as u64),
        peer: identities[at].address(),
        epoch: 0,
    });
    let mut members = Members::new(now, 0, Arc::clone(&identities[0]), topic, "", "");
    while !choices.is_empty() {
        super::count_step();
        choices.pass_time(&mut now);
        let record = &records[usize::from(choices.below(60))];
        let (mut news, mut roster) = (frame::Members::default(), frame::Roster::default());
        let mut present = frame::Present::default();
        news.is_news = choices.flag();
        present.is_call = choices.flag();
        roster.count = choices.number();
        present
            .prefixes
            .extend(record.address().as_bytes().first_chunk());
        if choices.flag() {
            news.records.push(Arc::clone(record));
        } else {
            news.lost.push(frame::Report::about(record));
        }
        let frame: Frame = match choices.below(5) {
            0 => roster.into(),
            1 => frame::Index::default().into(),
            2 => present.into(),
            _ => news.into(),
        };
        let (from, is_genuine) = (
            neighbors[usize::from(choices.below(3))],
            choices.below(8) > 0,
        );
        members.on_frame(now.mono, from, frame, |_| is_genuine);
        members.advance(now.mono, &neighbors[..usize::from(choices.below(8).min(3))]);
        if !members.is_in() && members.fetch_list(now, false).fetched == Fetched::Whole {
            members.rank_last(now);
        }
        assert!(std::iter::from_fn(|| members.poll_output()).count() <= MAX_OUTPUTS_PER_INPUT);
        assert_eq!(members.digest().count as usize, members.list().count() + 1);
        assert!(members.poll_timeout().is_none_or(|due| due > now.mono));
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    #[test]
    fn any_inputs_keep_each_state_bounded() {
        let states = [
            run_neighbors,
            run_topology,
            run_broadcast,
            run_routing,
            run_direct,
            run_members,
            run_signal,
            run_schedule,
            run_session,
        ];
        for seed in 0..6 {
            println!("seed {seed}");
            let mut bytes = vec![0; 30_000];
            Random::seed_from_u64(seed).fill(&mut bytes[..]);
            for run in states {
                run(&bytes);
            }
        }
    }
}
