//! One sender and its receivers in virtual time. Datagrams are lost, repeated and reordered.
//! Reliable values wait for their turn, and arrive late and in any order.

use std::collections::BTreeMap;

use easypeers_proto::wire::item::ItemKind;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::random::Random;

const SENDER: PeerId = PeerId::new([9; 20]);

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn peer(member: usize) -> PeerId {
    PeerId::new([member as u8; 20])
}

/// A key, and the place of a value among all calls.
type Sample = (u32, u32);

enum Arrival {
    Datagram(usize, Latest),
    Reliable(usize, Arc<[u8]>),
    Receipt(usize, Vec<u64>),
}

#[derive(Default)]
struct Member {
    seen: Seen,
    got: Vec<Sample>,
}

impl Member {
    fn newest(&self, key: u32) -> Option<u32> {
        let mut got = self.got.iter().rev();
        got.find(|got| got.0 == key).map(|got| got.1)
    }
}

struct World {
    now: Mono,
    random: Random,
    loss: f64,
    values: Values<Sample>,
    /// The first members are the near ones.
    near: Vec<Near>,
    members: Vec<Member>,
    /// Reliable values leave at the rate of an author.
    queue: VecDeque<Value>,
    under_way: BTreeMap<(Mono, u64), Arrival>,
    /// The last value of each key, and who is to get it.
    last: BTreeMap<u32, (u32, Option<usize>)>,
    calls: u32,
    results: Vec<Sample>,
    datagrams: usize,
    reliable: usize,
}

impl World {
    fn new(seed: u64, loss: f64, near: usize, far: usize) -> Self {
        let neighbor = |member| Near {
            link: LinkId(member as u64),
            peer: peer(member),
            rtt: ms(50),
        };
        Self {
            now: Mono::ZERO,
            random: Random::seed_from_u64(seed),
            loss,
            values: Values::new(seed),
            near: (0..near).map(neighbor).collect(),
            members: (0..near + far).map(|_| Member::default()).collect(),
            queue: VecDeque::new(),
            under_way: BTreeMap::new(),
            last: BTreeMap::new(),
            calls: 0,
            results: Vec::new(),
            datagrams: 0,
            reliable: 0,
        }
    }

    fn send(&mut self, key: u32, to: Option<usize>, size: usize) {
        self.calls += 1;
        let body = [
            &key.to_be_bytes()[..],
            &self.calls.to_be_bytes(),
            &vec![0; size],
        ]
        .concat();
        let mut item = Item::new(ItemKind::Message, "at");
        item.body = &body;
        let value = Value {
            to: to.map(peer),
            stream: item.stream(),
            key: key.to_string(),
            item: item.encode().into(),
        };
        let around = Around {
            near: &self.near,
            far: self.members.len() - self.near.len(),
            backlog: self.queue.len(),
            moving_keys: 0,
            is_saturated: false,
            is_backed_up: false,
        };
        self.values.send(self.now, value, (key, self.calls), around);
        self.last.insert(key, (self.calls, to));
        self.carry_out();
    }

    fn post(&mut self, longest: u64, arrival: Arrival) {
        let at = self.now + ms(self.random.random_range(25..longest));
        self.under_way.insert((at, self.random.random()), arrival);
    }

    fn post_datagram(&mut self, arrival: impl Fn() -> Arrival) {
        if !self.random.random_bool(self.loss) {
            self.post(if self.loss > 0.0 { 200 } else { 26 }, arrival());
        }
        if self.loss < 1.0 && self.random.random_bool(self.loss) {
            self.post(2000, arrival());
        }
    }

    fn carry_out(&mut self) {
        while let Some(output) = self.values.poll_output() {
            match output {
                Output::Datagram(link, frame) => {
                    self.datagrams += 1;
                    self.post_datagram(|| Arrival::Datagram(link.0 as usize, frame.clone()));
                }
                Output::Reliable(value, callers) => {
                    self.reliable += 1;
                    self.results.extend(callers);
                    match self.queue.iter_mut().find(|queued| queued.key == value.key) {
                        Some(older) => *older = value,
                        None => self.queue.push_back(value),
                    }
                }
                Output::Sent(call) => self.results.push(call),
                Output::Delivered((key, call), _) => {
                    let to = self.last[&key].1.unwrap();
                    assert!(
                        self.members[to].newest(key) >= Some(call),
                        "a false receipt"
                    );
                    self.results.push((key, call));
                }
            }
        }
    }

    /// Returns the numbers of the items.
    fn deliver(&mut self, member: usize, items: &[u8], is_datagram: bool) -> Vec<u64> {
        let member = &mut self.members[member];
        let note = |item: Item<'_>| {
            if member.seen.is_new(SENDER, &item, is_datagram) {
                let word =
                    |at: usize| u32::from_be_bytes(item.body[at..at + 4].try_into().unwrap());
                let (key, call) = (word(0), word(4));
                assert!(
                    member.newest(key) < Some(call),
                    "twice, or after a newer one"
                );
                member.got.push((key, call));
            }
            item.number
        };
        Item::decode_all(items).flatten().map(note).collect()
    }

    fn arrive(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Reliable(to, item) => drop(self.deliver(to, &item, false)),
            Arrival::Datagram(to, Latest::ToAll(items)) => drop(self.deliver(to, &items, true)),
            Arrival::Datagram(to, Latest::ToOne(items)) => {
                assert!(items.len() <= Latest::MAX_ITEMS);
                let numbers = self.deliver(to, &items, true);
                self.post_datagram(|| Arrival::Receipt(to, numbers.clone()));
            }
            Arrival::Datagram(_, other) => panic!("{other:?}"),
            Arrival::Receipt(from, numbers) => {
                self.values.on_receipt(self.now, peer(from), &numbers)
            }
        }
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            if self
                .values
                .poll_timeout()
                .is_some_and(|due| due <= self.now)
            {
                let around = Around {
                    near: &self.near,
                    far: self.members.len() - self.near.len(),
                    backlog: self.queue.len(),
                    moving_keys: 0,
                    is_saturated: false,
                    is_backed_up: false,
                };
                self.values.advance(self.now, around);
            }
            while let Some(next) = self
                .under_way
                .first_entry()
                .filter(|entry| entry.key().0 <= self.now)
            {
                let arrival = next.remove();
                self.arrive(arrival);
            }
            self.carry_out();
            if self.now.as_millis().is_multiple_of(14)
                && let Some(value) = self.queue.pop_front()
            {
                let is_meant = |member: &usize| value.to.is_none_or(|to| to == peer(*member));
                for member in (0..self.members.len()).filter(is_meant) {
                    self.post(1000, Arrival::Reliable(member, Arc::clone(&value.item)));
                }
            }
            self.now += ms(1);
        }
    }

    /// Runs until nothing is left to do. Everybody has the last values then, and each call has had
    /// one result.
    fn finish(&mut self) {
        while self.values.poll_timeout().is_some() || self.queue.len() + self.under_way.len() > 0 {
            self.run(100);
        }
        for (key, (call, to)) in &self.last {
            for (at, member) in self.members.iter().enumerate() {
                let expected = to.is_none_or(|to| to == at).then_some(*call);
                assert_eq!(member.newest(*key), expected, "key {key} at member {at}");
            }
        }
        let mut results: Vec<u32> = self.results.iter().map(|result| result.1).collect();
        results.sort_unstable();
        assert!(results.into_iter().eq(1..=self.calls));
    }

    /// 30 values a second.
    fn play(&mut self, to: Option<usize>, count: usize) {
        for _ in 0..count {
            self.send(0, to, 0);
            self.run(33);
        }
    }
}

#[test]
fn with_loss_and_reordering_no_value_comes_twice_or_after_a_newer_one_and_the_last_arrives() {
    for seed in 0..200 {
        let mut world = World::new(seed, 0.05, 3, seed as usize % 3);
        let all = world.near.clone();
        for _ in 0..300 {
            let key = world.random.random_range(0..6);
            let size = [0, 0, 0, 500, 5000][world.random.random_range(0..5)];
            world.send(key, [None, Some(0), Some(2)][key as usize % 3], size);
            let pause = [0, 0, 5, 33, 33, 200][world.random.random_range(0..6)];
            world.run(pause);
            // Links end, and others take their place.
            if world.random.random_bool(0.02) {
                world.near = all[..world.random.random_range(0..=3)].to_vec();
            }
        }
        // As before a goodbye. No datagram and no timer may be needed after it.
        if seed % 2 == 0 {
            world.values.flush();
            world.carry_out();
            assert_eq!(world.values.poll_timeout(), None, "seed {seed}");
        }
        world.finish();
    }
}

#[test]
fn a_stream_to_neighbours_is_sent_reliably_once_a_second_and_at_its_end() {
    let mut world = World::new(1, 0.0, 2, 0);
    world.play(None, 100);
    assert_eq!(world.results.len(), 100, "no caller waits for a round trip");
    world.finish();
    assert_eq!((world.datagrams, world.reliable), (200, 4));
    assert!(world.members.iter().all(|member| member.got.len() == 100));
}

#[test]
fn a_stream_to_one_neighbour_needs_no_reliable_copy_while_receipts_arrive() {
    let mut world = World::new(1, 0.0, 2, 5);
    world.play(Some(1), 100);
    world.finish();
    assert_eq!((world.datagrams, world.reliable), (100, 0));
    assert_eq!(world.members[1].got.len(), 100);
}

#[test]
fn values_arrive_once_a_second_if_no_datagram_does() {
    for to in [None, Some(0)] {
        let mut world = World::new(1, 1.0, 1, 0);
        world.play(to, 100);
        assert_eq!(world.reliable, 3);
        world.finish();
    }
}

#[test]
fn members_further_away_get_every_value_reliably_and_neighbours_datagrams_if_they_are_half() {
    for (near, far, datagrams) in [(2, 1, 20), (2, 2, 20), (2, 3, 0), (0, 0, 0)] {
        let mut world = World::new(1, 0.0, near, far);
        world.play(None, 10);
        world.finish();
        assert_eq!((world.datagrams, world.reliable), (datagrams, 10));
    }
}

#[test]
fn values_of_several_keys_share_datagrams_and_take_turns_at_the_rate_of_the_link() {
    let mut world = World::new(1, 0.0, 1, 0);
    for _ in 0..900 {
        (0..20).for_each(|key| world.send(key, None, 200));
        world.run(1);
    }
    let most = SEND_RATE.burst + 0.9 * SEND_RATE.per_second;
    assert!(
        (200..=most as usize).contains(&world.datagrams),
        "{}",
        world.datagrams
    );
    for key in 0..20 {
        let got = world.members[0].got.iter().filter(|got| got.0 == key);
        assert!(got.count() >= 40, "key {key}");
    }
    world.finish();
}

#[test]
fn thousands_of_keys_arrive_once_each() {
    let mut world = World::new(1, 0.05, 1, 0);
    for key in 0..5000 {
        world.send(key, None, 0);
        world.run(u64::from(key % 2));
    }
    world.finish();
    assert_eq!(world.members[0].got.len(), 5000);
}

#[test]
fn a_receipt_counts_only_from_the_receiver_and_for_a_value_that_it_was_sent() {
    let mut world = World::new(1, 1.0, 2, 0);
    world.send(0, Some(0), 0);
    world.send(1, None, 0);
    world.values.on_receipt(Mono::ZERO, peer(1), &[1, 2]);
    world.values.on_receipt(Mono::ZERO, peer(0), &[0, 2, 3]);
    assert_eq!(world.values.poll_output(), None);
    world.finish();
}

#[test]
fn a_sender_that_restarts_is_not_held_to_its_old_numbers() {
    let mut world = World::new(1, 0.0, 1, 0);
    world.play(None, 10);
    world.finish();
    world.values = Values::new(2);
    world.play(None, 1);
    world.finish();
}

#[test]
fn a_crowd_does_not_displace_what_a_neighbour_sent_by_datagram() {
    let (mut seen, mut item) = (Seen::default(), Item::new(ItemKind::Message, ""));
    item.id = 1;
    item.number = 1;
    let neighbor = PeerId::new([255; 20]);
    assert!(seen.is_new(neighbor, &item, true));
    assert!((0..255).all(|member| seen.is_new(peer(member), &item, false)));
    assert!(!seen.is_new(neighbor, &item, false));
    assert!(seen.is_new(peer(0), &item, false), "it is forgotten");
}
