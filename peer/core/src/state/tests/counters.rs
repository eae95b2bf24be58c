//! Increments count exactly once, however their copies are merged, and old ones take no space.

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::{Share, Write};
use rand::{RngExt, SeedableRng};

use crate::random::Random;
use crate::state::{Reach, Tables};

const START_MS: u64 = 1_700_000_000_000;
const MINUTE_MS: u64 = 60_000;

fn tables() -> Tables {
    Tables::new(|_| true)
}

fn write(time: u64, value: &str) -> Write<'_> {
    Write::new("likes", START_MS + time, PeerId::new([1; 20]), value)
}

/// Adds `by` at a time that no other call uses, because the id of a new share derives from it.
fn add(tables: &mut Tables, time: u64, by: i64, reach: Reach) -> Option<i64> {
    let id = (time + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    tables
        .increment("s", write(time, ""), (by, id), reach)
        .unwrap()
}

fn likes(tables: &Tables) -> Option<i64> {
    tables.get("s", "likes").map(|json| json.parse().unwrap())
}

fn merge(tables: &mut Tables, bytes: &[u8]) {
    assert_eq!(tables.merge("s", bytes, START_MS), Ok(0));
}

fn meet(one: &mut Tables, other: &mut Tables) {
    merge(one, &other.encode("s", 0));
    merge(other, &one.encode("s", 0));
    assert_eq!(one.digest(), other.digest());
}

/// Each visitor likes once before it has loaded the store, and then saves. Returns the records.
fn visit(store: &mut Tables, times: impl Iterator<Item = u64>) -> Vec<Vec<u8>> {
    let one = |time| {
        let mut visitor = tables();
        add(&mut visitor, time, 1, Reach::Offline);
        merge(&mut visitor, &store.encode("s", 0));
        visitor.confirm_shares("s", START_MS + time, true);
        let record = visitor.lacking_in("s", store, false);
        merge(store, &record);
        record
    };
    times.map(one).collect()
}

fn every_minute(minutes: std::ops::Range<u64>) -> impl Iterator<Item = u64> {
    minutes.map(|minute| minute * MINUTE_MS)
}

#[test]
fn increments_add_up_in_any_order_and_with_repeats() {
    for seed in 0..30 {
        let mut random = Random::seed_from_u64(seed);
        let mut members = [(); 4].map(|()| tables());
        let (mut sent, mut sum) = (Vec::new(), 0);
        for time in 0..200 {
            let member = &mut members[random.random_range(0..4)];
            let reach = [Reach::Offline, Reach::Alone, Reach::Linked][random.random_range(0..3)];
            let (by, version) = (random.random_range(-5..10), member.version());
            add(member, time, by, reach);
            sum += by;
            sent.push(member.encode("s", version));
            for _ in 0..3 {
                merge(member, &sent[random.random_range(0..sent.len())]);
            }
            if random.random_bool(0.2) {
                member.confirm_shares("s", START_MS + time, true);
            }
        }
        for member in &mut members {
            sent.iter().rev().for_each(|bytes| merge(member, bytes));
            assert_eq!(likes(member), Some(sum), "seed {seed}");
        }
        assert!(
            members
                .iter()
                .all(|member| member.digest() == members[0].digest())
        );
    }
}

#[test]
fn set_and_delete_discard_earlier_increments_and_later_ones_add_to_them() {
    let [mut anna, mut ben] = [tables(), tables()];
    add(&mut ben, 5000, 3, Reach::Linked);
    meet(&mut anna, &mut ben);
    let old = ben.encode("s", 0);
    // Anna's clock is behind Ben's.
    anna.set("s", write(1, "100")).unwrap();
    meet(&mut anna, &mut ben);
    assert_eq!(add(&mut ben, 2, 1, Reach::Linked), Some(101));
    merge(&mut anna, &old);
    meet(&mut anna, &mut ben);
    assert_eq!(likes(&anna), Some(101));

    anna.set("s", write(6000, "")).unwrap();
    meet(&mut anna, &mut ben);
    assert_eq!((likes(&ben), ben.changes("s", 0).len()), (None, 0));
    let mut newcomer = tables();
    add(&mut newcomer, 3, 1, Reach::Offline);
    merge(&mut newcomer, &anna.encode("s", 0));
    newcomer.confirm_shares("s", START_MS + 4, true);
    meet(&mut anna, &mut newcomer);
    assert_eq!(likes(&anna), Some(1), "its clock is behind the deletion");
}

#[test]
fn an_update_reads_the_total_and_concurrent_increments_stay() {
    let [mut anna, mut ben] = [tables(), tables()];
    add(&mut ben, 1, 10, Reach::Linked);
    meet(&mut anna, &mut ben);
    assert_eq!(anna.begin_update("s", "likes").0.as_deref(), Some("10"));
    anna.finish_update("s", write(2, "20"), true, true).unwrap();
    assert_eq!(likes(&anna), Some(20));
    add(&mut ben, 3, 1, Reach::Linked);
    meet(&mut anna, &mut ben);
    assert_eq!((likes(&anna), likes(&ben)), (Some(21), Some(21)));
}

#[test]
fn only_whole_numbers_that_javascript_can_hold_are_incremented() {
    let mut tables = tables();
    for value in ["\"7\"", "1.5", "null", "9007199254740991"] {
        tables.set("s", write(1, value)).unwrap();
        let digest = tables.digest();
        assert_eq!(add(&mut tables, 2, 1, Reach::Linked), None, "{value}");
        assert_eq!(add(&mut tables, 2, i64::MAX, Reach::Linked), None);
        assert_eq!(tables.digest(), digest);
    }
    assert_eq!(add(&mut tables, 3, -1, Reach::Linked), Some((1 << 53) - 2));
}

#[test]
fn a_tally_from_the_far_future_is_refused() {
    let mut tables = tables();
    for (horizon, born) in [(u64::MAX, 1), (START_MS, u64::MAX), (0, START_MS)] {
        let mut bad = write(0, "");
        bad.tally.horizon = horizon;
        bad.tally.shares.push(Share {
            born,
            ..Share::default()
        });
        assert_eq!(tables.merge("s", &Write::encode_all(&[bad]), 0), Ok(1));
    }
    assert_eq!(tables.digest(), 0);
}

#[test]
fn folding_counts_no_old_record_twice_and_loses_no_offline_increment() {
    let (mut store, mut offline) = (tables(), tables());
    add(&mut offline, 1, 1000, Reach::Offline);
    let journal = offline.lacking_in("s", &store, true);
    let records = visit(&mut store, every_minute(1..601));
    assert!(store.encode("s", 0).len() < 6000);
    records.iter().for_each(|record| merge(&mut store, record));
    assert_eq!(likes(&store), Some(600));
    let mut backwards = tables();
    (records.iter().rev()).for_each(|record| merge(&mut backwards, record));
    assert_eq!(backwards.digest(), store.digest());

    // Two tabs restore the same journal, and the tab that wrote it comes online too.
    for (at, mut tab) in [tables(), tables(), offline].into_iter().enumerate() {
        merge(&mut tab, &store.encode("s", 0));
        merge(&mut tab, &journal);
        tab.confirm_shares("s", START_MS + 601 * MINUTE_MS + at as u64, true);
        meet(&mut store, &mut tab);
        assert_eq!(likes(&store), Some(1600));
    }
}

#[test]
fn two_halves_that_both_fold_add_up_and_a_member_that_stays_goes_on_counting() {
    let (mut one, mut stayer) = (tables(), tables());
    for round in 0..8 {
        add(&mut stayer, round * 50 * MINUTE_MS + 1, 1, Reach::Linked);
        meet(&mut one, &mut stayer);
        visit(&mut one, every_minute(round * 50 + 1..round * 50 + 51));
        meet(&mut one, &mut stayer);
    }
    let mut other = one.clone();
    visit(&mut one, every_minute(401..521));
    visit(&mut other, every_minute(401..481).map(|time| time + 7));
    meet(&mut one, &mut other);
    assert_eq!(likes(&one), Some(408 + 120 + 80));
}

#[test]
#[ignore = "slow"]
fn a_counter_stays_small_after_a_hundred_thousand_visitors() {
    let mut store = tables();
    let records = visit(&mut store, every_minute(0..100_000));
    let (size, record) = (store.encode("s", 0).len(), records[99_999].len());
    println!("the counter has {size} bytes, and a visitor's record {record}");
    assert_eq!(likes(&store), Some(100_000));
    assert!(size < 5000 && record < 80);

    visit(&mut store, (0..2500).map(|at| 100_000 * MINUTE_MS + at));
    let size = store.encode("s", 0).len();
    println!("after 2,500 more visitors at once, it has {size} bytes");
    assert_eq!(likes(&store), Some(102_500));
    assert!(size < 40_000);
}
