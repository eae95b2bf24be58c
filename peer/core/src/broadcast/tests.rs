//! Tests of one member's broadcast state, without a mesh.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::{
    Digest, Frame, IHave, MAX_MESSAGES, Ping, Pong, Pull, Pushed, Summary, Tree,
};
use easypeers_proto::{MessageId, PeerId};
use rand::{RngExt, SeedableRng};

use super::{Arrival, Broadcast, Input, Output};
use crate::message::{LinkId, Signed};
use crate::neighbors::{self, Neighbors};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::testing::{clocks, link_up, message, neighbors};
use crate::time::{Mono, Now};

/// A message whose author is far away.
fn arrival(link: LinkId, message: &Arc<Signed>) -> Input {
    pushed(link, message, 9, Pushed::Flood)
}

fn pushed(link: LinkId, message: &Arc<Signed>, hops: u8, pushed: Pushed) -> Input {
    Input::Gossip(Arrival {
        link,
        hops,
        pushed,
        has: Vec::new(),
        message: Arc::clone(message),
    })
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

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.broadcast.expire(self.now);
    }

    /// A message of this author, sent now. It was signed by keys that nobody else has seen.
    fn message(&mut self, author: u64, epoch: u64, sequence: u64) -> Arc<Signed> {
        let mut origin = [0; 20];
        origin[..8].copy_from_slice(&author.to_be_bytes());
        let template = &self.template;
        Arc::new(Signed {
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
            place: None,
            bytes: Arc::clone(&template.bytes),
            payload: template.payload.clone(),
        })
    }
}

fn delivered(outputs: &[Output]) -> usize {
    let delivered = |output: &&Output| matches!(output, Output::Deliver { .. });
    outputs.iter().filter(delivered).count()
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
        let probes = member
            .broadcast
            .warrants_early_probe(member.now, &member.template);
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
        taken += delivered(&member.handle(pushed(liar, &junk, hops, Pushed::Flood)));
    }
    assert!(taken < 800, "{taken}");
    let far = member.message(20_000, 1, 1);
    let copies = [one, one, other, one].map(|link| delivered(&member.handle(arrival(link, &far))));
    assert_eq!(copies, [0, 0, 1, 0], "two neighbours have it");
    let near = member.message(30_000, 1, 1);
    let near = pushed(one, &near, 1, Pushed::Flood);
    assert_eq!(delivered(&member.handle(near)), 1, "next to a neighbour");
}

#[test]
fn a_newcomer_in_a_busy_mesh_blames_nobody() {
    let mut member = Member::new(4, 12);
    for author in 0..20_000 {
        let message = member.message(author, 1, 1);
        for link in member.links.clone() {
            if !member.broadcast.knows(&message.id) {
                let outputs = member.handle(arrival(link, &message));
                assert!(!penalized(&outputs, link), "author {author}");
            }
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
    let mut neighbor = first.message(0, 1, 1);
    let peer = first.neighbors.up_peer(first.links[1]).unwrap();
    Arc::get_mut(&mut neighbor).unwrap().origin = peer;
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
    let ids = vec![message.id];
    let sent = member.handle(Input::Pull(honest, Pull { ids }));
    assert_eq!(sent.len(), 1, "{sent:?}");
}

/// Announces these messages for an immediate pull, and answers the member's pulls.
fn catch_up(member: &mut Member, link: LinkId, messages: &[Arc<Signed>]) -> usize {
    let mut count = 0;
    for some in messages.chunks(MAX_MESSAGES) {
        let ids = some.iter().map(|message| message.id).collect();
        let asked = member.handle(Input::IHave(link, IHave { ids, pull: true }));
        for output in asked {
            let Output::Send {
                frame: Frame::Pull(pull),
                ..
            } = output
            else {
                panic!("{output:?}");
            };
            for message in some.iter().filter(|some| pull.ids.contains(&some.id)) {
                let input = pushed(link, message, 9, Pushed::Pulled);
                count += delivered(&member.handle(input));
            }
        }
    }
    count
}

/// Each neighbour compares its digest at a time of its own, and has invented authors to offer as
/// well.
#[test]
fn a_new_author_is_caught_up_with_once_most_neighbours_have_offered_it() {
    let mut member = Member::new(5, 16);
    member.pass(Duration::from_secs(600));
    let missed = [member.message(0, 1, 1)];
    let mut authors = 1..;
    let copies = [0, 0, 1, 2].map(|at| {
        let link = member.links[at];
        member.pass(Duration::from_secs(10));
        member.handle(Input::Timeout);
        // This exceeds the allowance for strangers, which is 500 at first and then 100 in ten
        // seconds.
        let count = if authors.start == 1 { 600 } else { 200 };
        let junk = authors.by_ref().take(count);
        let junk: Vec<_> = junk.map(|author| member.message(author, 1, 1)).collect();
        assert!(catch_up(&mut member, link, &junk) < count);
        catch_up(&mut member, link, &missed)
    });
    assert_eq!(copies, [0, 0, 0, 1]);
}

#[test]
fn what_an_author_said_in_minutes_is_caught_up_with_at_once() {
    let mut member = Member::new(1, 7);
    let link = member.links[0];
    let said: Vec<_> = (1..=256).map(|at| member.message(1, 1, at)).collect();
    assert_eq!(catch_up(&mut member, link, &said), 256);
    let next = member.message(1, 1, 257);
    assert_eq!(delivered(&member.handle(arrival(link, &next))), 1);
}

/// Old sequence numbers arrive last, because live messages come first and digests list the latest
/// messages first.
#[test]
fn what_was_missed_for_a_minute_is_caught_up_with_while_its_author_goes_on() {
    let mut member = Member::new(1, 15);
    let link = member.links[0];
    let said: Vec<_> = (1..=3000).map(|at| member.message(1, 1, at)).collect();
    let (latest, missed) = said.split_last().unwrap();
    assert_eq!(delivered(&member.handle(arrival(link, latest))), 1);
    let mut count = 0;
    for some in missed.rchunks(MAX_MESSAGES) {
        count += catch_up(&mut member, link, some);
        member.pass(Duration::from_secs(1));
    }
    assert_eq!(count, missed.len());
    assert_eq!(catch_up(&mut member, link, &said), 0, "once");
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
fn a_message_that_is_asked_for_twice_at_once_is_sent_once() {
    let mut member = Member::new(1, 9);
    let link = member.links[0];
    let message = member.message(1, 1, 1);
    member.handle(arrival(link, &message));
    let ids = vec![message.id; MAX_MESSAGES];
    let pull = Pull { ids };
    assert_eq!(member.broadcast.answer_len(&pull), message.bytes.len());
    let sent = member.handle(Input::Pull(link, pull));
    assert_eq!(sent.len(), 1, "{sent:?}");
}

#[test]
fn an_author_may_say_no_more_by_having_others_ask_for_it() {
    let mut member = Member::new(1, 8);
    let link = member.links[0];
    let said: Vec<_> = (1..=5000).map(|at| member.message(1, 1, at)).collect();
    let taken = catch_up(&mut member, link, &said);
    assert!(taken < 500, "{taken}");
}

/// The messages of these tests are dated from here.
const START: Now = Now {
    mono: Mono::ZERO,
    wall_ms: 0,
};

#[test]
fn a_message_is_delivered_once_and_passed_on_to_the_others() {
    let mut rng = Random::seed_from_u64(1);
    let mut neighbors = neighbors(6);
    let mut broadcast = Broadcast::new(0, AUTHOR_RATE, Duration::ZERO);
    let links = [1, 2, 3].map(|at| link_up(&mut neighbors, &mut rng, at, 2));
    for link in links {
        broadcast.handle(START, &neighbors, Input::LinkUp(link));
    }
    broadcast.take_outputs();
    let message = message(1, 10);
    for link in links {
        broadcast.handle(START, &neighbors, arrival(link, &message));
    }
    let (mut delivered, mut to) = (0, Vec::new());
    for output in broadcast.take_outputs() {
        match output {
            Output::Deliver { .. } => delivered += 1,
            Output::SendGossip { links, .. } => to.extend(links),
            Output::AuthorSeen { .. } => {}
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(delivered, 1);
    assert_eq!(to, links[1..]);
    assert_eq!(broadcast.counters().duplicates, 2);
}

#[test]
fn an_author_that_says_too_much_is_not_passed_on() {
    let mut rng = Random::seed_from_u64(2);
    let mut neighbors = neighbors(6);
    let mut broadcast = Broadcast::new(0, AUTHOR_RATE, Duration::ZERO);
    let link = link_up(&mut neighbors, &mut rng, 1, 2);
    broadcast.handle(START, &neighbors, Input::LinkUp(link));
    for at in 0..500 {
        broadcast.handle(START, &neighbors, arrival(link, &message(at + 1, 10)));
    }
    let counters = broadcast.counters();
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
        let out = member.handle(pushed(member.links[0], &message, hops, Pushed::Flood));
        let passed_on = |output: &Output| matches!(output, Output::SendGossip { .. });
        assert!(out.iter().any(passed_on), "{hops}: {out:?}");
    }
}

/// Lets the first neighbour compare a window, in which it has `count` messages of new authors.
/// Returns how many of them the member accepts, and how many it announces to other neighbours.
fn compare_with_strangers(member: &mut Member, to_ms: u64, count: u32) -> (usize, usize) {
    let link = member.links[0];
    member.pass(Duration::from_secs(1));
    let digest = Digest {
        from_ms: 0,
        to_ms,
        count,
        xor_hash: 1,
        reply: false,
        ids: Vec::new(),
    };
    if member.handle(Input::Digest(link, digest)).is_empty() {
        return (0, 0);
    }
    let (mut accepted, mut out) = (0, Vec::new());
    for _ in 0..count {
        let author = member.rng.random();
        let mut message = member.message(author, 1, 1);
        Arc::get_mut(&mut message).unwrap().time_ms = to_ms - 1;
        let ids = vec![message.id];
        member.handle(Input::IHave(link, IHave { ids, pull: true }));
        out.extend(member.handle(pushed(link, &message, 9, Pushed::Pulled)));
        accepted += usize::from(member.broadcast.knows(&message.id));
    }
    member.pass(Duration::from_secs(1));
    out.extend(member.handle(Input::Timeout));
    let announced = out.iter().map(|output| match output {
        Output::Send {
            frame: Frame::IHave(have),
            ..
        } => have.ids.len(),
        _ => 0,
    });
    (accepted, announced.sum())
}

#[test]
fn unwanted_history_leaves_allowance_for_current_messages() {
    let member = &mut Member::new(2, 15);
    let started_ms = clocks(Mono::ZERO).wall_ms;
    member.handle(Input::Compare(member.links[0]));
    let parts = (1..=4).map(|part| compare_with_strangers(member, started_ms - part * 10_000, 256));
    let announced: usize = parts.map(|(_, announced)| announced).sum();
    let current = compare_with_strangers(member, started_ms + 3000, 100);
    assert_eq!(current, (100, 100));
    assert!(announced < 128, "{announced} old messages were announced");
    // The rest of the history arrives with later comparisons.
    member.pass(Duration::from_secs(30));
    let (accepted, _) = compare_with_strangers(member, started_ms - 20_000, 256);
    assert_eq!(accepted, 256);
    assert_eq!(member.broadcast.counters().rejected, 0);
}

/// Resynchronising pulls an author's messages faster than its rate limit allows.
#[test]
fn an_author_is_not_to_blame_for_what_we_ask_it_for() {
    let mut member = Member::new(1, 13);
    let link = member.links[0];
    let author = member.neighbors.up_peer(link).unwrap();
    let said = (1..=1000).map(|at| {
        let mut message = member.message(1, 1, at);
        Arc::get_mut(&mut message).unwrap().origin = author;
        message
    });
    let said: Vec<_> = said.collect();
    for some in said.chunks(MAX_MESSAGES) {
        let ids = some.iter().map(|message| message.id).collect();
        member.handle(Input::IHave(link, IHave { ids, pull: true }));
        for message in some {
            let out = member.handle(pushed(link, message, 0, Pushed::Pulled));
            assert!(!penalized(&out, link), "message {}", message.sequence);
        }
    }
}

/// A member that hears no beacons drops its neighbours.
#[test]
fn nobody_can_be_left_out_of_a_beacon() {
    for asked in [false, true] {
        let mut member = Member::new(2, 14);
        let mut beacon = member.message(1, 1, 1);
        Arc::get_mut(&mut beacon).unwrap().kind = Kind::Beacon;
        let ids = vec![beacon.id];
        if asked {
            // Any other message that is pulled like this would only be announced to the neighbours.
            member.handle(Input::IHave(member.links[0], IHave { ids, pull: true }));
        }
        let arrival = Arrival {
            link: member.links[0],
            hops: 1,
            pushed: if asked { Pushed::Pulled } else { Pushed::Flood },
            has: vec![crate::message::prefix_of(
                member
                    .neighbors
                    .up_peer(member.links[1])
                    .unwrap()
                    .as_bytes(),
            )],
            message: beacon,
        };
        let mut out = member.handle(Input::Gossip(arrival)).into_iter();
        let passing = out.find_map(|output| match output {
            Output::Beacon(passing) => Some(passing),
            _ => None,
        });
        let out = member.handle(Input::PassOn(passing.unwrap()));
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
    let mut beacon = member.message(1, 1, 7);
    Arc::get_mut(&mut beacon).unwrap().kind = Kind::Beacon;
    let out = member.handle(arrival(honest, &beacon));
    assert!(matches!(out[..], [Output::Beacon(_)]), "{out:?}");
}

/// An author signed two messages with one sequence number. We have one, and our neighbour has the
/// other.
#[test]
fn what_cannot_be_accepted_is_asked_for_once() {
    let mut member = Member::new(2, 17);
    let [one, other] = member.links[..] else {
        panic!()
    };
    let [first, second] = [1, 1].map(|sequence| member.message(1, 1, sequence));
    member.handle(arrival(one, &first));
    let mut asked = 0;
    for _ in 0..3 {
        let ids = vec![second.id];
        let out = member.handle(Input::IHave(other, IHave { ids, pull: true }));
        if !out.is_empty() {
            asked += 1;
            let out = member.handle(pushed(other, &second, 0, Pushed::Pulled));
            assert!(!penalized(&out, other));
        }
        member.pass(Duration::from_secs(30));
    }
    assert_eq!(asked, 1);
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
        let ids = vec![message(1, 10).id];
        member.handle(Input::IHave(link, IHave { ids, pull: false }));
    }
    let mut asked = 0;
    while asked < 2 {
        member.now = member.broadcast.deadline(&member.neighbors).unwrap();
        assert!(member.now < Duration::from_secs(65), "{:?}", member.now);
        asked += member.handle(Input::Timeout).len();
    }
}

#[test]
fn a_message_that_the_parent_announces_is_pulled_at_once_although_others_announced_it_first() {
    let mut member = Member::new(0, 19);
    let receive = |member: &mut Member, link, summary| {
        let mut outputs = member.handle(Input::Summary(link, summary));
        outputs.extend(member.handle(Input::Timeout));
        let summaries = outputs.into_iter().filter_map(|output| match output {
            Output::Send {
                links,
                frame: Frame::Summary(summary),
                ..
            } => Some((links, summary)),
            _ => None,
        });
        summaries.collect::<Vec<_>>()
    };
    // All three neighbours are children of the same root, and the first has the cheapest path.
    let [parent, first, second] = [1, 2, 3].map(|number| {
        let (neighbors, rng) = (&mut member.neighbors, &mut member.rng);
        let link = link_up(neighbors, rng, number.into(), 2);
        member.handle(Input::LinkUp(link));
        let place = Tree::new(0, u32::from(number) * 4, vec![[0; 4], [number; 4]]);
        member.handle(Input::Tree(link, place));
        link
    });
    let eager = [parent, first, second].map(|link| member.broadcast.is_eager(link));
    assert_eq!(eager, [true, false, false]);

    let summary = |is_request| Summary::new(vec![[7; 4]], is_request);
    // The tree may still bring a message that only lazy links have announced.
    assert_eq!(receive(&mut member, first, summary(false)), []);
    assert_eq!(receive(&mut member, second, summary(false)), []);
    let pulls = receive(&mut member, parent, summary(false));
    assert_eq!(pulls, [(vec![parent], summary(true))]);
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
        let mut message = member.message(2, 1, 1);
        Arc::get_mut(&mut message).unwrap().kind = kind;
        let chunks = Vec::new();
        member.handle(Input::Publish { message, chunks });
        let traffic = &member.broadcast.traffic;
        assert_eq!(traffic.may_flood(member.now), floods, "{kind:?}");
    }
}
