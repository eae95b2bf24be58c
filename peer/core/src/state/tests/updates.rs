//! Updates count exactly once. Each update here appends its own word to a list, so a value shows
//! which updates it includes, and how often.

use std::collections::BTreeSet;

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::Write;
use rand::{RngExt, SeedableRng};

use crate::random::Random;
use crate::state::Tables;

const START_MS: u64 = 1_800_000_000_000;
const MINUTE_MS: u64 = 60_000;

/// A member, with the part of the library that keeps and runs the functions of updates.
#[derive(Clone)]
struct Member {
    tables: Tables,
    address: PeerId,
    wall_ms: u64,
    is_current: bool,
    /// The word of each slot. A function appends its word, and a word with `?` only starts a list.
    words: Vec<String>,
}

impl Member {
    fn new(number: u16) -> Self {
        let mut address = [0; 20];
        address[..2].copy_from_slice(&number.to_be_bytes());
        Self {
            tables: Tables::new(|_| true),
            address: PeerId::new(address),
            wall_ms: START_MS,
            is_current: true,
            words: Vec::new(),
        }
    }

    fn list(&self) -> String {
        self.tables
            .get("s", "list")
            .as_deref()
            .unwrap_or("")
            .to_owned()
    }

    fn set(&mut self, value: &str) {
        let write = Write::new("list", self.wall_ms, self.address, value);
        self.tables.set("s", write).unwrap();
    }

    fn update(&mut self, word: &str) {
        let read = self.tables.begin_update("s", "list");
        self.finish(read.0.as_deref(), &read.1, Some(word));
    }

    fn finish(&mut self, old: Option<&str>, slots: &[usize], new: Option<&str>) {
        let old = old.unwrap_or("");
        let mut list = old.to_owned();
        for word in slots.iter().map(|slot| &*self.words[*slot]).chain(new) {
            if list.is_empty() || !word.ends_with('?') {
                list = format!("{list} {word}").trim().to_owned();
            }
        }
        let write = Write::new(
            "list",
            self.wall_ms,
            self.address,
            if list == old { "" } else { &list },
        );
        let slot = self
            .tables
            .finish_update("s", write, new.is_some(), self.is_current);
        if let (Some(slot), Some(word)) = (slot.unwrap(), new) {
            self.words
                .resize(self.words.len().max(slot + 1), String::new());
            self.words[slot] = word.to_owned();
        }
    }

    fn rerun(&mut self) {
        while self.tables.due_key("s").is_some() {
            let read = self.tables.begin_update("s", "list");
            self.finish(read.0.as_deref(), &read.1, None);
        }
        if self.is_current && !self.tables.with_drafts(&|_| true).is_empty() {
            assert!(self.tables.confirm_drafts("s"));
        }
    }

    fn writes(&self) -> Vec<u8> {
        self.tables.encode("s", 0)
    }

    fn merge(&mut self, writes: &[u8]) {
        assert_eq!(self.tables.merge("s", writes, self.wall_ms), Ok(0));
    }

    fn hear(&mut self, other: &Self) {
        self.merge(&other.writes());
        self.rerun();
    }
}

fn members<const N: usize>() -> [Member; N] {
    std::array::from_fn(|number| Member::new(number as u16))
}

/// Lets all members hear each other at once, until they agree. Returns their list.
fn agree(members: &mut [&mut Member]) -> String {
    for _ in 0..100 {
        members.iter_mut().for_each(|member| member.rerun());
        let all: Vec<_> = members.iter().map(|member| member.writes()).collect();
        if all.iter().all(|writes| *writes == all[0]) {
            return members[0].list();
        }
        for member in members.iter_mut() {
            all.iter().for_each(|writes| member.merge(writes));
        }
    }
    panic!("the members keep running their updates again");
}

/// Members update one list while messages are late, lost and reordered, the room splits, clocks are
/// off, and members restart.
fn play(seed: u64) {
    let mut rng = Random::seed_from_u64(seed);
    let count = rng.random_range(2..10);
    let mut room: Vec<_> = (0..count)
        .map(|number| Member::new(number as u16))
        .collect();
    let skews: Vec<u64> = (0..count)
        .map(|_| [0, 0, 700, 90 * MINUTE_MS][rng.random_range(0..4)])
        .collect();
    let mut parts = vec![0; count];
    // The words of each member's present run, and the messages with their arrival and receiver.
    let mut made = vec![Vec::new(); count];
    let mut in_flight: Vec<(u64, usize, Vec<u8>)> = Vec::new();
    let mut now = START_MS;
    for step in 0..400 {
        now += [1, 10, 50, 3 * MINUTE_MS][rng.random_range(0..4)];
        let at = rng.random_range(0..count);
        room[at].wall_ms = now + skews[at];
        let member = &mut room[at];
        match rng.random_range(0..100) {
            0..35 => {
                // Messages may arrive while the functions run.
                let (word, (old, slots)) =
                    (step.to_string(), member.tables.begin_update("s", "list"));
                for (.., writes) in in_flight.iter().filter(|(_, to, _)| *to == at) {
                    if rng.random_bool(0.1) {
                        member.merge(writes);
                    }
                }
                member.finish(old.as_deref(), &slots, Some(&word));
                made[at].push(word);
            }
            35..40 => parts[at] = rng.random_range(0..3),
            40..48 => member.is_current = !member.is_current,
            48 => {
                *member = Member {
                    is_current: false,
                    ..Member::new(at as u16)
                };
                made[at].clear();
            }
            49..55 => member.tables.prefer_drafts("s", &Tables::new(|_| true)),
            _ => member.rerun(),
        }
        for to in (0..count).filter(|to| parts[*to] == parts[at]) {
            if rng.random_bool(0.7) {
                in_flight.push((step + rng.random_range(0..15), to, room[at].writes()));
            }
        }
        for (_, to, writes) in in_flight.extract_if(.., |(due, ..)| *due <= step) {
            room[to].merge(&writes);
        }
        for (member, made) in room.iter().zip(&made) {
            check(seed, &member.list(), made);
        }
    }
    room.iter_mut().for_each(|member| member.is_current = true);
    let list = agree(&mut room.iter_mut().collect::<Vec<_>>());
    made.iter().for_each(|made| check(seed, &list, made));
    assert!(
        room.iter().all(|member| member.list() == list),
        "seed {seed}"
    );
}

/// Checks that no word is in the list twice, and that it has these words in their order.
fn check(seed: u64, list: &str, made: &[String]) {
    let words: Vec<_> = list.split_whitespace().collect();
    assert_eq!(
        BTreeSet::from_iter(&words).len(),
        words.len(),
        "seed {seed}: {list}"
    );
    let made = Vec::from_iter(made.iter().map(String::as_str));
    let found: Vec<_> = words
        .into_iter()
        .filter(|word| made.contains(word))
        .collect();
    assert_eq!(found, made, "seed {seed}: {list}");
}

#[test]
fn each_update_of_a_running_member_counts_once_and_none_counts_twice() {
    let first = std::env::var("TEST_SEED").map_or(1, |seed| seed.parse::<u32>().unwrap());
    (0..12).for_each(|case| play(u64::from(first) * 1000 + case));
}

#[test]
#[ignore = "slow"]
fn the_same_holds_in_many_rooms() {
    (0..300).for_each(play);
}

#[test]
fn drafts_give_way_to_the_update_of_a_member_that_has_left() {
    let [mut gone, mut offline] = members();
    gone.set("start");
    offline.hear(&gone);
    offline.is_current = false;
    ["a", "b"].into_iter().for_each(|word| offline.update(word));
    gone.update("saved");
    offline.merge(&gone.writes());
    assert_eq!(
        offline.list(),
        "start a b",
        "until its updates have run again"
    );
    offline.rerun();
    assert_eq!(offline.list(), "start saved a b");
}

#[test]
fn a_draft_gives_way_to_one_that_is_saved_or_confirmed_and_to_a_value_of_an_earlier_release() {
    let [mut saved, mut confirmed, mut earlier] = members();
    for member in [&mut saved, &mut confirmed] {
        member.is_current = false;
        member.update("first");
    }
    saved.tables.prefer_drafts("s", &Tables::new(|_| true));
    confirmed.is_current = true;
    confirmed.rerun();
    // Up to 0.1.8, the update of a missing key had the time 1.
    earlier.merge(&Write::encode_all(&[Write::new(
        "list",
        1,
        earlier.address,
        "first",
    )]));
    for gone in [saved, confirmed, earlier] {
        let mut visitor = Member {
            is_current: false,
            ..Member::new(9)
        };
        ["a", "b"].into_iter().for_each(|word| visitor.update(word));
        visitor.hear(&gone);
        assert_eq!(visitor.list(), "first a b");
    }
}

#[test]
fn a_set_replaces_the_updates_before_it_but_no_later_one_and_no_draft() {
    let [mut early, mut late, mut offline, mut setter] = members();
    offline.is_current = false;
    late.wall_ms += 2000;
    setter.wall_ms += 1000;
    for (member, word) in [
        (&mut early, "early"),
        (&mut late, "late"),
        (&mut offline, "draft"),
    ] {
        member.update(word);
    }
    setter.set("reset");
    assert_eq!(
        agree(&mut [&mut early, &mut late, &mut offline, &mut setter]),
        "reset late draft"
    );
}

#[test]
fn a_set_replaces_the_updates_that_it_has_seen_whatever_the_clocks_say() {
    for is_current in [true, false] {
        let [mut fast, mut setter] = members();
        fast.wall_ms += 60 * MINUTE_MS;
        fast.is_current = is_current;
        fast.update("a");
        setter.hear(&fast);
        setter.set("reset");
        assert_eq!(agree(&mut [&mut fast, &mut setter]), "reset");
    }
}

#[test]
fn an_update_that_has_changed_nothing_never_takes_effect_later() {
    let [mut host, mut other] = members();
    other.set("winner");
    host.hear(&other);
    host.wall_ms += 5000;
    host.update("loser?");
    other.set("");
    assert_eq!(agree(&mut [&mut host, &mut other]), "");

    // Of two hosts in a split room, one has declared the wrong winner.
    other.update("anna?");
    host.update("ben?");
    assert!(["anna?", "ben?"].contains(&&*agree(&mut [&mut host, &mut other])));
    host.set("");
    assert_eq!(agree(&mut [&mut host, &mut other]), "");
}

#[test]
fn a_draft_that_has_changed_nothing_runs_on_the_value_of_the_room() {
    let [mut stale, mut room] = members();
    room.set("old");
    stale.hear(&room);
    stale.is_current = false;
    stale.update("default?");
    room.set("");
    assert_eq!(agree(&mut [&mut stale, &mut room]), "default?");
}

#[test]
fn a_member_that_updates_faster_than_the_round_trip_does_not_starve_another() {
    let [mut busy, mut other] = members();
    other.update("once");
    let mut in_flight = std::collections::VecDeque::new();
    for tick in 0..60 {
        busy.update(&tick.to_string());
        in_flight.push_back((busy.writes(), other.writes()));
        if in_flight.len() > 6 {
            let (busys, others) = in_flight.pop_front().unwrap();
            other.merge(&busys);
            other.rerun();
            busy.merge(&others);
        }
    }
    assert_eq!(busy.list().matches("once").count(), 1);
}

#[test]
fn a_lineage_stays_small_and_an_author_that_it_has_forgotten_does_not_count_twice() {
    let mut first = Member::new(0);
    first.update("first");
    let mut last = first.clone();
    for number in 1..300 {
        let mut visitor = Member::new(number);
        visitor.wall_ms += u64::from(number) * MINUTE_MS;
        visitor.hear(&last);
        visitor.update("x");
        last = visitor;
    }
    assert!(last.writes().len() - last.list().len() < 1100);
    first.hear(&last);
    assert_eq!(first.list(), last.list());
}

#[test]
fn only_the_latest_ten_thousand_updates_are_kept() {
    let [mut busy, mut other] = members();
    for number in 0..25_000 {
        let (_, slots) = busy.tables.begin_update("s", "list");
        let value = (number % 2).to_string();
        let write = Write::new("list", START_MS, busy.address, &value);
        assert_eq!(
            (
                slots.len(),
                busy.tables.finish_update("s", write, true, false)
            ),
            (0, Ok(Some(number % 10_000)))
        );
    }
    other.set("reset");
    busy.merge(&other.writes());
    let (_, slots) = busy.tables.begin_update("s", "list");
    assert!(
        slots
            .into_iter()
            .eq((15_000..25_000).map(|number| number % 10_000))
    );
}

#[test]
fn another_peer_of_the_process_takes_the_updates_over() {
    let [mut old, mut room, mut new] = members();
    old.update("seen");
    room.hear(&old);
    room.update("other");
    old.is_current = false;
    old.update("offline");
    new.merge(&room.writes());
    new.merge(&old.writes());
    new.tables
        .import_updates("s", &old.tables.export_updates("s"));
    new.words = old.words;
    new.update("new");
    assert_eq!(agree(&mut [&mut new, &mut room]), "seen other offline new");
}

#[test]
fn a_lineage_that_no_update_could_exceed_is_refused() {
    let mut member = Member::new(0);
    let mut writes = [(); 3].map(|()| Write::new("list", 1, member.address, "a"));
    writes[0].lineage.rank.drafts = u64::MAX;
    writes[1].lineage.horizon = u64::MAX;
    writes[2].time = 0;
    assert_eq!(
        member
            .tables
            .merge("s", &Write::encode_all(&writes), START_MS),
        Ok(3)
    );
}
