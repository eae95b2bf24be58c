//! The limits of states, and writes that are wrong.

use easypeers_proto::PeerId;
use easypeers_proto::wire::state::Write;

use crate::state::Tables;
use crate::state::tables::MAX_DELETED;

fn tables() -> Tables {
    Tables::new(|text| text != "broken")
}

fn write<'a>(key: &'a str, time: u64, value: &'a str) -> Write<'a> {
    Write::new(key, time, PeerId::new([1; 20]), value)
}

#[test]
fn a_full_state_refuses_growth_and_two_full_halves_merge() {
    let [mut one, mut other] = [tables(), tables()];
    for key in 0..10_000 {
        one.set("s", write(&format!("a{key:05}"), 1, "1")).unwrap();
    }
    let large = "1".repeat(1_000_000);
    other.set("s", write("large", 1, &large)).unwrap();
    let before = (one.digest(), other.digest());
    assert!(one.set("s", write("more", 1, "1")).is_err());
    assert!(other.set("s", write("more", 1, &large)).is_err());
    assert_eq!((one.digest(), other.digest()), before);

    assert_eq!(one.merge("s", &other.encode("s", 0), 0), Ok(0));
    assert_eq!(other.merge("s", &one.encode("s", 0), 0), Ok(0));
    assert_eq!(
        (one.digest(), one.changes("s", 0).len()),
        (other.digest(), 10_001)
    );
    one.set("s", write("a00000", 1, "2")).unwrap();
    one.set("s", write("large", 1, "")).unwrap();
}

#[test]
fn the_number_of_states_is_limited() {
    let mut tables = tables();
    let fitting = (0..300).filter(|key| tables.set(&key.to_string(), write("", 1, "1")).is_ok());
    assert_eq!(fitting.count(), 256);
}

#[test]
fn bad_writes_are_refused_and_the_latest_possible_one_can_be_replaced() {
    let (mut ours, mut theirs, wall_ms) = (tables(), tables(), 1000);
    let writes = Write::encode_all(&[
        write("__proto__", 1, "1"),
        write("a", 1, "broken"),
        write("a", u64::MAX, "1"),
        write("a", (1 << 62) + wall_ms, "2"),
    ]);
    assert!(
        ours.merge("s", &writes[..writes.len() - 1], wall_ms)
            .is_err()
    );
    assert_eq!(ours.digest(), 0);
    for tables in [&mut ours, &mut theirs] {
        assert_eq!(tables.merge("s", &writes, wall_ms), Ok(3));
    }
    ours.set("s", write("a", wall_ms, "3")).unwrap();
    assert_eq!(theirs.merge("s", &ours.encode("s", 0), wall_ms + 1), Ok(0));
    assert_eq!(theirs.get("s", "a").as_deref(), Some("3"));
}

#[test]
fn all_members_forget_the_same_deleted_keys() {
    let [mut one, mut other] = [tables(), tables()];
    other.set("s", write("oldest", 1, "")).unwrap();
    for key in 0..MAX_DELETED + 5 {
        one.set("s", write(&format!("{key:05}"), key as u64 + 2, ""))
            .unwrap();
    }
    one.merge("s", &other.encode("s", 0), 0).unwrap();
    other.merge("s", &one.encode("s", 0), 0).unwrap();
    assert_eq!(one.digest(), other.digest());
    assert_eq!(one.fingerprints().len(), MAX_DELETED * 8);
}

#[test]
fn changes_come_in_order_and_another_swarm_gets_nothing() {
    let mut tables = tables();
    for (key, value) in [
        ("b", "1"),
        ("a", "1"),
        ("never", ""),
        ("c", "1"),
        ("b", "2"),
        ("c", ""),
    ] {
        tables.set("s", write(key, 1, value)).unwrap();
    }
    let changes = |tables: &Tables, after| -> Vec<String> {
        let all = tables.changes("s", after).into_iter();
        all.map(|change| change.key + change.value.as_deref().unwrap_or(""))
            .collect()
    };
    assert_eq!(changes(&tables, 0), ["a1", "b2"]);
    assert_eq!(changes(&tables, 2), ["b2", "c"]);
    tables.clear();
    assert_eq!(changes(&tables, 6), ["a", "b"]);
    assert_eq!((tables.digest(), tables.encode("s", 0)), (0, vec![1]));
}

#[test]
fn the_same_value_again_is_a_change_at_any_time() {
    for time in 1_000..3_000 {
        let [mut own, mut other] = [tables(), tables()];
        for time in [1_000, time] {
            let version = other.version();
            own.set("s", write("bell", time, "true")).unwrap();
            other.merge("s", &own.encode("s", 0), 0).unwrap();
            assert_eq!(other.changes("s", version).len(), 1);
        }
    }
}
