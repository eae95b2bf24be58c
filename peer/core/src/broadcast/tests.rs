//! Tests of one member's broadcast state, without a mesh.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::{LogId, Order, Place};
use easypeers_proto::wire::frame::{Frame, Ping, Pong, Position, Positions, Want, Way, Wish};
use easypeers_proto::{MessageId, PeerId};
use rand::{RngExt, SeedableRng};

use super::logs::MAX_BYTES;
use super::{Arrival, Broadcast, Input, Output};
use crate::message::{LinkId, Signed};
use crate::neighbors::{self, Neighbors};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::testing::{clocks, link_up, message, neighbors};
use crate::time::Mono;

mod paths;
mod strangers;

const SECOND: Duration = Duration::from_secs(1);

/// A message whose author is far away.
fn arrival(link: LinkId, message: &Arc<Signed>) -> Input {
    gossip(link, message, 9, false)
}

fn gossip(link: LinkId, message: &Arc<Signed>, hops: u8, is_fetched: bool) -> Input {
    let way = Way {
        hops,
        cost: 4,
        born_ms: message.time_ms,
        is_fetched,
    };
    let message = Arc::clone(message);
    Input::Gossip(Arrival { link, way, message })
}

/// The position of a neighbour that keeps all messages up to this number.
fn position(log: LogId, have: u64) -> Position {
    Position {
        log,
        have,
        kept: u32::try_from(have).unwrap_or(u32::MAX),
        cost: 0,
        wish: Wish::Open,
        born_ms: 0,
    }
}

fn positions(link: LinkId, list: Vec<Position>, answers: bool) -> Input {
    Input::Positions(
        link,
        Positions {
            list,
            answers: answers.then_some(0),
            ..Positions::default()
        },
    )
}

/// Asks for the whole log of this message.
fn want(message: &Signed) -> Want {
    Want {
        log: message.log.unwrap(),
        after: 0,
        through: u64::MAX,
        since_ms: 0,
    }
}

/// Changes a message, and moves it to the log that it then belongs to.
fn edited(mut message: Arc<Signed>, edit: impl FnOnce(&mut Signed)) -> Arc<Signed> {
    let signed = Arc::get_mut(&mut message).unwrap();
    edit(signed);
    signed.place.take_if(|_| signed.kind == Kind::Beacon);
    signed.log = signed
        .place
        .map(|place| place.log(signed.origin, signed.epoch));
    message
}

/// A member and the links to its neighbours.
struct Member {
    broadcast: Broadcast,
    neighbors: Neighbors,
    links: Vec<LinkId>,
    rng: Random,
    now: Mono,
    template: Arc<Signed>,
}

impl Member {
    fn new(links: u64, seed: u64) -> Self {
        println!("seed {seed}");
        let mut rng = Random::seed_from_u64(seed);
        let mut neighbors = neighbors(6);
        let mut broadcast = Broadcast::new(clocks(Mono::ZERO).wall_ms, AUTHOR_RATE, Duration::ZERO);
        let links = (1..=links).map(|at| link_up(&mut neighbors, &mut rng, at, 2));
        let links: Vec<LinkId> = links.collect();
        for link in &links {
            broadcast.handle(clocks(Mono::ZERO), &neighbors, Input::LinkUp(*link));
        }
        broadcast.take_outputs();
        Self {
            broadcast,
            neighbors,
            links,
            rng,
            now: Mono::ZERO,
            template: message(0, 10),
        }
    }

    fn handle(&mut self, input: Input) -> Vec<Output> {
        let now = clocks(self.now);
        self.broadcast.handle(now, &self.neighbors, input);
        self.broadcast.take_outputs()
    }

    /// Lets time pass without running any timer. The tables expire once a minute, as in a mesh.
    fn pass(&mut self, time: Duration) {
        let minute = self.now.as_secs() / 60;
        self.now += time;
        if self.now.as_secs() / 60 > minute {
            self.broadcast.expire(clocks(self.now));
        }
    }

    /// The neighbour on this link sends its positions in the logs of these messages, and answers
    /// each WANT. Other neighbours stay silent. Returns the member's outputs of this much time.
    fn catch_up(&mut self, link: LinkId, messages: &[Arc<Signed>], time: Duration) -> Vec<Output> {
        let tops: BTreeMap<_, _> = (messages.iter())
            .map(|message| (message.log.unwrap(), message.sequence))
            .collect();
        let list = tops.into_iter().map(|(log, have)| position(log, have));
        let mut inputs = VecDeque::from([positions(link, list.collect(), false)]);
        let (end, mut outputs) = (self.now + time, Vec::new());
        loop {
            if inputs.is_empty() {
                let Some(due) = self.broadcast.deadline().filter(|due| *due <= end) else {
                    self.now = end;
                    return outputs;
                };
                self.now = self.now.max(due);
            }
            for output in self.handle(inputs.pop_front().unwrap_or(Input::Timeout)) {
                if let Some((_, want)) = as_want(&output).filter(|(to, _)| *to == link) {
                    let part = messages.iter().filter(|message| {
                        message.log == Some(want.log)
                            && (want.after + 1..=want.through).contains(&message.sequence)
                    });
                    let part: Vec<_> = part.take(256).collect();
                    inputs.extend(part.iter().map(|message| gossip(link, message, 9, true)));
                    let last = part.last().map(|last| position(want.log, last.sequence));
                    inputs.extend(last.map(|last| positions(link, vec![last], true)));
                }
                outputs.push(output);
            }
        }
    }

    /// Runs the timers of this much time, in which no neighbour answers.
    fn run(&mut self, time: Duration) -> Vec<Output> {
        self.catch_up(self.links[0], &[], time)
    }

    /// The numbers of the messages with which the member answers a WANT for the log of this one.
    fn kept(&mut self, message: &Signed) -> Vec<u64> {
        let outputs = self
            .handle(Input::Want(self.links[0], want(message)))
            .into_iter();
        let sent = outputs.filter_map(|output| match output {
            Output::SendGossip { message, .. } => Some(message.sequence),
            _ => None,
        });
        sent.collect()
    }

    /// A message of this author, sent now. It waits for no other message.
    fn message(&mut self, author: u64, epoch: u64, sequence: u64) -> Arc<Signed> {
        let mut origin = [0; 20];
        origin[..8].copy_from_slice(&author.to_be_bytes());
        let template = &self.template;
        Arc::new(Signed {
            is_by_viewer: false,
            id: MessageId::new(self.rng.random()),
            origin: PeerId::new(origin),
            keys: template.keys,
            kind: template.kind,
            content: template.content,
            epoch,
            sequence,
            time_ms: clocks(self.now).wall_ms,
            user: None,
            lane: template.lane,
            log: Some(LogId::new(PeerId::new(origin), epoch, false)),
            place: Some(Place::FIRST),
            bytes: Arc::clone(&template.bytes),
            payload: template.payload.clone(),
        })
    }
}

fn delivered(outputs: &[Output]) -> usize {
    let delivered = |output: &&Output| matches!(output, Output::Deliver(_));
    outputs.iter().filter(delivered).count()
}

fn as_want(output: &Output) -> Option<(LinkId, Want)> {
    match output {
        Output::Send {
            links,
            frame: Frame::Want(want),
            ..
        } => Some((links[0], *want)),
        _ => None,
    }
}

fn missed(outputs: &[Output]) -> u64 {
    let counts = outputs.iter().map(|output| match output {
        Output::Missed(_, count) => *count,
        _ => 0,
    });
    counts.sum()
}

fn penalized(outputs: &[Output], link: LinkId) -> bool {
    let mut outputs = outputs.iter();
    outputs.any(|output| matches!(output, Output::Penalize(to, _) if *to == link))
}

#[test]
fn nothing_is_delivered_twice_however_much_else_comes() {
    let mut member = Member::new(2, 3);
    let [honest, flooder] = member.links[..] else {
        panic!()
    };
    // The second message is from after a restart of its author.
    let old = [member.message(1, 1, 1), member.message(1, 2, 1)];
    for message in &old {
        assert_eq!(delivered(&member.handle(arrival(honest, message))), 1);
    }
    for author in 2..70_000 {
        let message = member.message(author, 1, 1);
        member.handle(arrival(flooder, &message));
        member.pass(Duration::from_millis(4));
    }
    for message in &old {
        let again = member.handle(arrival(flooder, message));
        assert_eq!(delivered(&again), 0);
    }
}

#[test]
fn only_the_tree_of_a_quiet_room_does_without_early_probes() {
    let cases = [
        (2, 2, true),
        (3, 7, true),
        (3, 20, true),
        (100, 1, true),
        (100, 2, false),
        (100, 10, true),
    ];
    for (members, rate, expected) in cases {
        let mut member = Member::new(1, 1);
        member.broadcast.traffic.room_size = members;
        for sequence in 1..=100 {
            member.pass(Duration::from_secs(1) / rate);
            let message = member.message(1, 1, sequence);
            member.handle(arrival(member.links[0], &message));
        }
        let message = member.message(1, 1, 101);
        let probes = member.broadcast.warrants_early_probe(member.now, &message);
        assert_eq!(probes, expected, "{members} members, {rate} a second");
    }
}

#[test]
fn a_thousand_members_may_say_hello_at_once() {
    let mut member = Member::new(2, 4);
    for author in 0..1000 {
        let hello = member.message(author, 1, 1);
        let copies = member.links.clone().into_iter();
        let copies = copies.map(|link| delivered(&member.handle(arrival(link, &hello))));
        assert_eq!(copies.sum::<usize>(), 1);
    }
}

#[test]
fn a_new_author_is_heard_while_others_are_invented() {
    let mut member = Member::new(3, 14);
    let [liar, one, other] = member.links[..] else {
        panic!()
    };
    member.pass(Duration::from_secs(60));
    let mut taken = 0;
    for author in 0..10_000 {
        member.pass(Duration::from_micros(500));
        let junk = member.message(author, 1, 1);
        let hops = (author % 3) as u8;
        taken += delivered(&member.handle(gossip(liar, &junk, hops, false)));
    }
    assert!(taken < 800, "{taken}");
    let far = member.message(20_000, 1, 1);
    let copies = [one, one, other, one].map(|link| delivered(&member.handle(arrival(link, &far))));
    assert_eq!(copies, [0, 0, 1, 0], "two neighbours have it");
    let near = member.message(30_000, 1, 1);
    let near = gossip(one, &near, 1, false);
    assert_eq!(delivered(&member.handle(near)), 1, "next to a neighbour");
}

#[test]
fn a_newcomer_in_a_busy_mesh_blames_nobody() {
    let mut member = Member::new(4, 12);
    for author in 0..20_000 {
        let message = member.message(author, 1, 1);
        for link in member.links.clone() {
            let outputs = member.handle(arrival(link, &message));
            assert!(!penalized(&outputs, link), "author {author}");
        }
        member.pass(Duration::from_millis(2));
    }
}

#[test]
fn who_invents_authors_is_let_go_and_who_passes_them_on_is_not() {
    let (mut first, mut second) = (Member::new(2, 5), Member::new(2, 6));
    let (flooder, link) = (first.links[0], second.links[0]);
    let mut blamed = 0;
    for author in 0..20_000 {
        let message = first.message(author, 1, 1);
        let outputs = first.handle(arrival(flooder, &message));
        blamed += usize::from(penalized(&outputs, flooder));
        if delivered(&outputs) > 0 {
            let passed_on = second.handle(arrival(link, &message));
            assert!(!penalized(&passed_on, link), "author {author}");
        }
        for member in [&mut first, &mut second] {
            member.pass(Duration::from_millis(1));
        }
    }
    assert!(blamed > 10_000, "{blamed}");
    let peer = first.neighbors.up_peer(first.links[1]).unwrap();
    let neighbor = edited(first.message(0, 1, 1), |message| message.origin = peer);
    let outputs = first.handle(arrival(first.links[1], &neighbor));
    assert_eq!(delivered(&outputs), 1, "a member that joined is heard");
}

#[test]
fn invented_authors_do_not_push_out_what_is_kept_for_others() {
    let mut member = Member::new(2, 13);
    let [honest, flooder] = member.links[..] else {
        panic!()
    };
    let message = member.message(0, 1, 1);
    member.handle(arrival(honest, &message));
    for author in 1..5000 {
        let junk = member.message(author, 1, 1);
        member.handle(arrival(flooder, &junk));
        member.pass(Duration::from_millis(1));
    }
    assert_eq!(member.kept(&message), [1]);
}

#[test]
fn a_busy_author_does_not_push_out_a_quiet_one() {
    let mut member = Member::new(1, 21);
    let link = member.links[0];
    let quiet = [1, 2, 3].map(|number| member.message(1, 1, number));
    for message in &quiet {
        member.handle(arrival(link, message));
    }
    member.template = message(0, 16_000);
    for number in 1..=(3 * MAX_BYTES / 16_000) as u64 {
        member.pass(SECOND / 20);
        let busy = member.message(2, 1, number);
        assert_eq!(delivered(&member.handle(arrival(link, &busy))), 1);
        member.broadcast.check(&member.neighbors);
    }
    assert_eq!(member.kept(&quiet[0]), [1, 2, 3]);
    let busy = member.message(2, 1, 1);
    assert!(
        member.kept(&busy)[0] > 500,
        "its own messages have made room"
    );
}

#[test]
fn replaced_latest_values_take_no_space() {
    let mut member = Member::new(1, 22);
    let link = member.links[0];
    let value = |member: &mut Member, number, key| {
        edited(member.message(1, 1, number), |message| {
            message.place = Some(Place {
                order: Order::Latest(key),
                ..Place::FIRST
            });
        })
    };
    for number in 1..=1000 {
        member.pass(SECOND / 20);
        let message = value(&mut member, number, u32::from(number > 1));
        assert_eq!(delivered(&member.handle(arrival(link, &message))), 1);
    }
    let first = value(&mut member, 1, 0);
    assert_eq!(member.kept(&first), [1, 1000], "the last value of each key");
    let log = member.broadcast.logs.get(first.log.unwrap()).unwrap();
    assert_eq!(log.bytes, 2 * super::log::weight(&first));
}

#[test]
fn a_false_position_neither_hides_a_message_nor_reports_a_loss() {
    // The liar offers messages and never sends them, or says that they are gone.
    for (have, kept) in [(1000, 1000), (1000, 0), (u64::MAX, 0), (u64::MAX, 1)] {
        let mut member = Member::new(3, 23);
        let [honest, liar, _] = member.links[..] else {
            panic!()
        };
        member.run(10 * SECOND);
        let mut said = vec![member.message(1, 1, 1)];
        let mut outputs = member.handle(arrival(honest, &said[0]));
        let born_ms = clocks(member.now).wall_ms;
        let lies = [said[0].log.unwrap(), LogId(2)].map(|log| Position {
            kept,
            born_ms,
            ..position(log, have)
        });
        outputs.extend(member.handle(positions(liar, lies.into(), false)));
        outputs.extend(member.run(60 * SECOND));
        said.push(member.message(1, 1, 2));
        outputs.extend(member.handle(arrival(honest, &said[1])));
        // The push of this one is lost.
        said.push(member.message(1, 1, 3));
        outputs.extend(member.catch_up(honest, &said, 3 * SECOND));
        assert_eq!(delivered(&outputs), 3, "{have}, {kept}");
        outputs.extend(member.run(60 * SECOND));
        assert_eq!(missed(&outputs), 0, "{have}, {kept}");
    }
}

#[test]
fn a_loss_that_two_neighbours_confirm_is_reported_once_without_another_message() {
    let mut member = Member::new(3, 24);
    member.run(10 * SECOND);
    let first = member.message(1, 1, 1);
    member.handle(arrival(member.links[0], &first));
    let gone = Position {
        kept: 0,
        born_ms: first.time_ms,
        ..position(first.log.unwrap(), 5)
    };
    for link in [member.links[0], member.links[1]] {
        member.handle(positions(link, vec![gone], false));
    }
    assert!(missed(&member.run(3 * SECOND)) > 0);
    assert_eq!(missed(&member.run(60 * SECOND)), 0);
}

/// A member whose first neighbour had five messages, and is lost after it has sent two.
fn cut_short(links: u64) -> (Member, Vec<Arc<Signed>>) {
    let mut member = Member::new(links, 25);
    let holder = member.links[0];
    member.run(10 * SECOND);
    let said: Vec<_> = (1..=5).map(|number| member.message(1, 1, number)).collect();
    let list = vec![position(said[0].log.unwrap(), 5)];
    member.handle(positions(holder, list, false));
    for message in &said[..2] {
        member.handle(arrival(holder, message));
    }
    assert_eq!(missed(&member.handle(Input::LinkGone(holder))), 0);
    (member, said)
}

#[test]
fn the_rest_of_a_backlog_is_reported_if_it_has_gone_with_its_holder() {
    let (mut member, _) = cut_short(2);
    assert_eq!(missed(&member.run(10 * SECOND)), 1);
    assert_eq!(missed(&member.run(60 * SECOND)), 0);

    let (mut member, said) = cut_short(2);
    let outputs = member.catch_up(member.links[1], &said, 60 * SECOND);
    assert_eq!((delivered(&outputs), missed(&outputs)), (3, 0));
}

#[test]
fn without_a_link_a_loss_is_reported_only_once_the_room_is_known_to_be_empty() {
    let (mut member, _) = cut_short(1);
    assert_eq!(missed(&member.run(60 * SECOND)), 0);
    member.broadcast.is_alone = true;
    assert_eq!(missed(&member.run(6 * SECOND)), 1);
    assert_eq!(missed(&member.run(60 * SECOND)), 0);
}

/// The first neighbour uses up the allowance for authors that only one neighbour knows.
#[test]
fn a_new_author_is_fetched_once_two_neighbours_have_offered_it() {
    let mut member = Member::new(3, 16);
    let [liar, one, other] = member.links[..] else {
        panic!()
    };
    member.run(600 * SECOND);
    let junk: Vec<_> = (1..1000)
        .map(|author| member.message(author, 1, 1))
        .collect();
    assert!(delivered(&member.catch_up(liar, &junk, SECOND)) < 600);
    let said = [member.message(0, 1, 1)];
    member.handle(positions(
        one,
        vec![position(said[0].log.unwrap(), 1)],
        false,
    ));
    let outputs = member.catch_up(other, &said, 10 * SECOND);
    assert_eq!(delivered(&outputs), 1);
}

#[test]
fn what_an_author_said_in_minutes_is_caught_up_with_at_once() {
    let mut member = Member::new(1, 7);
    let link = member.links[0];
    let said: Vec<_> = (1..=3000).map(|at| member.message(1, 1, at)).collect();
    member.pass(60 * SECOND);
    assert_eq!(delivered(&member.catch_up(link, &said, SECOND)), 3000);
    let next = member.message(1, 1, 3001);
    assert_eq!(delivered(&member.handle(arrival(link, &next))), 1);
}

#[test]
fn what_was_missed_for_a_minute_is_caught_up_with_while_its_author_goes_on() {
    let mut member = Member::new(1, 15);
    let link = member.links[0];
    let said: Vec<_> = (1..=3000).map(|at| member.message(1, 1, at)).collect();
    assert_eq!(delivered(&member.handle(arrival(link, &said[2999]))), 1);
    assert_eq!(delivered(&member.catch_up(link, &said, SECOND)), 2999);
    assert_eq!(delivered(&member.catch_up(link, &said, SECOND)), 0, "once");
}

/// Lets a neighbour replay old messages. Returns whether it was penalized.
fn repeat_old_messages(member: &mut Member) -> bool {
    let link = member.links[0];
    let old: Vec<_> = (1..=10_000).map(|at| member.message(at, 1, 1)).collect();
    member.pass(Duration::from_secs(600));
    let outputs = old.iter().map(|old| member.handle(arrival(link, old)));
    outputs.filter(|outputs| penalized(outputs, link)).count() > 1000
}

#[test]
fn who_repeats_old_messages_is_let_go() {
    assert!(repeat_old_messages(&mut Member::new(1, 10)));
}

#[test]
fn a_neighbour_with_a_wrong_clock_may_pass_on_what_others_with_that_clock_say() {
    let mut member = Member::new(1, 11);
    let ping = Ping {
        token: 0,
        links: 1,
        lateness_ms: 0,
        time_ms: clocks(Mono::ZERO).wall_ms - 600_000,
    };
    let input = neighbors::Input::Ping(member.links[0], ping);
    let (neighbors, rng) = (&mut member.neighbors, &mut member.rng);
    neighbors.handle(clocks(Mono::ZERO), rng, input);
    assert!(!repeat_old_messages(&mut member));
}

#[test]
fn an_answer_is_limited_and_only_its_first_copy_is_free() {
    let mut member = Member::new(1, 9);
    let said: Vec<_> = (1..=300).map(|at| member.message(1, 1, at)).collect();
    for message in &said {
        member.handle(arrival(member.links[0], message));
    }
    let price =
        |member: &Member| (member.broadcast).charged_bytes(member.links[0], &want(&said[0]));
    assert_eq!(price(&member), 0);
    assert_eq!(member.kept(&said[0]), Vec::from_iter(1..=256));
    assert_eq!(price(&member), 256 * said[0].bytes.len());
}

/// A member accepts twice what an author may send while its messages are kept. Fetching is faster
/// than the author's rate, so the author gets no penalty for that.
#[test]
fn what_is_fetched_of_an_author_is_limited_but_is_not_its_fault() {
    let mut member = Member::new(1, 8);
    let link = member.links[0];
    let author = member.neighbors.up_peer(link).unwrap();
    let most = 2 * (AUTHOR_RATE.burst + 300.0 * AUTHOR_RATE.per_second) as usize;
    let said = (1..most as u64 + 2000)
        .map(|at| edited(member.message(1, 1, at), |message| message.origin = author));
    let said: Vec<_> = said.collect();
    let mut outputs = member.catch_up(link, &said, SECOND);
    // The merge still waits for the rest.
    outputs.extend(member.handle(Input::Leave));
    let taken = delivered(&outputs);
    assert!((most..most + 200).contains(&taken), "{taken}");
    assert!(!penalized(&outputs, link));
}

#[test]
fn a_message_is_delivered_once_and_passed_on_to_the_others() {
    let mut member = Member::new(3, 1);
    let message = member.message(1, 1, 1);
    let (mut delivered, mut to) = (0, Vec::new());
    for link in member.links.clone() {
        for output in member.handle(arrival(link, &message)) {
            match output {
                Output::Deliver(_) => delivered += 1,
                Output::SendGossip { links, .. } => to.extend(links),
                Output::AuthorSeen(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }
    assert_eq!(delivered, 1);
    assert_eq!(to, member.links[1..]);
    assert_eq!(member.broadcast.counters.duplicates, 2);
}

#[test]
fn an_author_that_says_too_much_is_not_passed_on() {
    let mut member = Member::new(1, 2);
    for number in 1..=500 {
        let message = member.message(1, 1, number);
        member.handle(arrival(member.links[0], &message));
    }
    let counters = member.broadcast.counters;
    assert_eq!(counters.delivered, 2 * AUTHOR_RATE.burst as u64);
    assert_eq!(counters.rejected, 500 - counters.delivered);
}

/// Each neighbour forwards the message that it got first, and cannot know of the other.
#[test]
fn who_passes_on_one_of_two_messages_with_one_number_is_not_to_blame() {
    let mut member = Member::new(2, 9);
    let [one, other] = member.links[..] else {
        panic!()
    };
    for sequence in 1..4_000 {
        for link in [one, other] {
            let message = member.message(1, 1, sequence);
            let out = member.handle(arrival(link, &message));
            assert!(!penalized(&out, link), "message {sequence}");
        }
        member.pass(Duration::from_millis(10));
    }
}

/// The first copy may come from an attacker, with a forged hop count.
#[test]
fn a_message_is_passed_on_whatever_way_it_is_said_to_have_come() {
    let mut member = Member::new(3, 12);
    for hops in [0, 63, 64, u8::MAX] {
        let message = member.message(hops.into(), 1, 1);
        let out = member.handle(gossip(member.links[0], &message, hops, false));
        let passed_on = |output: &Output| matches!(output, Output::SendGossip { .. });
        assert!(out.iter().any(passed_on), "{hops}: {out:?}");
    }
}

/// A member that hears no beacons drops its neighbours.
#[test]
fn nobody_can_be_left_out_of_a_beacon() {
    for is_fetched in [false, true] {
        let mut member = Member::new(2, 14);
        let beacon = edited(member.message(1, 1, 1), |message| {
            message.kind = Kind::Beacon
        });
        let mut out = member
            .handle(gossip(member.links[0], &beacon, 1, is_fetched))
            .into_iter();
        let arrival = out.find_map(|output| match output {
            Output::Beacon(arrival) => Some(arrival),
            _ => None,
        });
        let out = member.handle(Input::PassOn(arrival.unwrap()));
        let goes_on = |output: &Output| matches!(output, Output::SendGossip { .. });
        assert!(out.iter().any(goes_on), "{out:?}");
    }
}

/// A member that hears no beacons drops its neighbours, so an attacker must not be able to make it
/// refuse them.
#[test]
fn a_beacon_is_heard_although_its_number_was_used_before() {
    let mut member = Member::new(2, 16);
    let [liar, honest] = member.links[..] else {
        panic!()
    };
    let first = member.message(1, 1, 7);
    member.handle(arrival(liar, &first));
    let beacon = edited(member.message(1, 1, 7), |message| {
        message.kind = Kind::Beacon
    });
    let out = member.handle(arrival(honest, &beacon));
    assert!(matches!(out[..], [Output::Beacon(_)]), "{out:?}");
}

/// An author signed two messages with one sequence number. We have one, and our neighbour has the
/// other.
#[test]
fn what_cannot_be_accepted_is_not_asked_for() {
    let mut member = Member::new(2, 17);
    let [one, other] = member.links[..] else {
        panic!()
    };
    let [first, second] = [1, 1].map(|sequence| member.message(1, 1, sequence));
    member.handle(arrival(one, &first));
    let out = member.catch_up(other, &[second], 90 * SECOND);
    assert_eq!(out.iter().find_map(as_want), None);
}

#[test]
fn a_neighbour_that_answers_probes_late_is_not_waited_for() {
    let mut member = Member::new(2, 18);
    let (neighbors, rng) = (&mut member.neighbors, &mut member.rng);
    neighbors.probe(clocks(Mono::ZERO), rng, member.links[0]);
    let token = neighbors
        .take_outputs()
        .into_iter()
        .find_map(|output| match output {
            neighbors::Output::Send(_, Frame::Ping(ping)) => Some(ping.token),
            _ => None,
        });
    member.now = Duration::from_secs(60);
    let pong = Pong {
        token: token.unwrap(),
        links: 2,
        lateness_ms: 0,
        time_ms: clocks(member.now).wall_ms,
    };
    neighbors.handle(
        clocks(member.now),
        rng,
        neighbors::Input::Pong(member.links[0], pong),
    );
    assert_eq!(
        neighbors.get(member.links[0]).unwrap().rtt(),
        Some(member.now)
    );
    for link in member.links.clone() {
        member.handle(positions(link, vec![position(LogId(2), 1)], false));
    }
    let out = member.run(5 * SECOND);
    let asked: Vec<_> = out
        .iter()
        .filter_map(as_want)
        .map(|(link, _)| link)
        .collect();
    assert!(
        member.links.iter().all(|link| asked.contains(link)),
        "{asked:?}"
    );
}

#[test]
fn our_own_beacon_does_not_end_the_flooding_of_a_large_room() {
    for (kind, floods) in [(Kind::Beacon, true), (Kind::Broadcast, false)] {
        let mut member = Member::new(1, 20);
        member.broadcast.traffic.room_size = 200;
        for sequence in 1..=20 {
            member.pass(Duration::from_secs(1));
            let message = member.message(1, 1, sequence);
            member.handle(arrival(member.links[0], &message));
        }
        let message = edited(member.message(2, 1, 1), |message| message.kind = kind);
        let chunks = Vec::new();
        member.handle(Input::Publish { message, chunks });
        let traffic = &member.broadcast.traffic;
        assert_eq!(traffic.may_flood(member.now), floods, "{kind:?}");
    }
}

#[test]
fn a_loss_is_reported_only_when_no_further_link_is_expected() {
    let mut member = Member::new(2, 19);
    member.broadcast.listed = 6;
    let said: Vec<_> = (1..=3).map(|number| member.message(1, 1, number)).collect();
    for link in member.links.clone() {
        let mut tail = position(said[2].log.unwrap(), 3);
        tail.kept = 1;
        member.handle(positions(link, vec![tail], false));
        member.handle(arrival(link, &said[2]));
    }
    assert_eq!(missed(&member.run(9 * SECOND)), 0);
    assert!(missed(&member.run(2 * SECOND)) > 0);
}
