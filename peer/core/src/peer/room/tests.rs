//! Tests of rooms with writers and viewers, including viewers that run modified code. Their
//! attempts to write to the store are tested in tests/it/store/keys.rs.

use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use easypeers_proto::crypto::envelope::Content;
use easypeers_proto::crypto::record::{Claims, Record, Seniority};
use easypeers_proto::wire::frame::{MAX_MEMBERS, MAX_RECORDS, Members};
use easypeers_proto::wire::item::{Item, ItemKind};
use rand::seq::IndexedRandom;

use super::{Exchange, Room};
use crate::peer::world::{Arrival, SECOND, STEP, TOPIC, World, document_keys, key};
use crate::peer::{Count, Encoded, Outgoing, Output};

/// A viewer may listen for two seconds before it asks the writer.
const MAX_VIEWER_LOAD_TIME: Duration = Duration::from_millis(2500);

const QUESTION: &str = "\"2 + 2?\"";

/// How a member joins. The test chooses its links, so a viewer can be the only way to a writer.
#[derive(Default)]
struct Join<'a> {
    can_write: bool,
    keeps: bool,
    links: &'a [usize],
}

fn add(world: &mut World, join: Join<'_>) -> usize {
    let at = world.add_member(Some(key(join.can_write)), join.keeps, 0);
    world.nodes[at].peer.set_count(Count {
        others: Some(if join.links.is_empty() { 0 } else { at }),
        is_complete: true,
        ..Count::default()
    });
    for other in join.links {
        world.link(at, *other);
    }
    at
}

fn run(world: &mut World, time: Duration) {
    let end = world.now + time;
    while world.now < end {
        world.step();
    }
}

/// How many items and records a member has refused.
fn rejected(world: &World, at: usize) -> usize {
    let events = world.nodes[at].events.iter();
    events
        .filter(|event| matches!(event, Output::Rejected))
        .count()
}

fn join(world: &mut World, can_write: bool, links: &[usize]) -> usize {
    let at = add(
        world,
        Join {
            can_write,
            links,
            ..Join::default()
        },
    );
    run(world, 3 * SECOND);
    at
}

#[test]
fn of_two_writers_that_join_a_room_of_viewers_together_only_one_finds_it_empty() {
    let mut world = World::room(8, 1);
    let links = &[join(&mut world, false, &[])];
    let writer = || Join {
        can_write: true,
        keeps: false,
        links,
    };
    let mut waiting = vec![add(&mut world, writer()), add(&mut world, writer())];
    let mut fills = 0;
    for _ in 0..100 {
        world.step();
        for at in waiting
            .extract_if(.., |at| world.is_current(*at))
            .collect::<Vec<_>>()
        {
            if world.board(at).is_empty() {
                world.set(at, "question", QUESTION);
                fills += 1;
            }
        }
    }
    assert_eq!((waiting.len(), fills), (0, 1));
}

/// A link is replaced when two offers cross. The newcomer may be in by then, although the founder
/// has heard nothing from it.
#[test]
fn the_founder_stays_the_host_if_its_first_link_is_replaced_at_once() {
    let mut world = World::room(8, 1);
    let founder = join(&mut world, true, &[]);
    let newcomer = add(
        &mut world,
        Join {
            can_write: true,
            keeps: false,
            links: &[founder],
        },
    );
    while world.degree(founder) == 0 {
        world.run(Duration::from_millis(1));
    }
    world.sleep(founder);
    world.run(SECOND / 2);
    assert_eq!(world.host(newcomer), Some(founder));
    world.nodes[founder].unread.clear();
    world.wake(founder, Duration::ZERO);
    let first = world.nodes[newcomer].links()[0];
    world.nodes[newcomer].peer.on_goodbye(first);
    world.cut(first);
    world.link(founder, newcomer);
    run(&mut world, 3 * SECOND);
    assert_eq!(
        [founder, newcomer].map(|at| world.host(at)),
        [Some(founder); 2]
    );
}

/// Links a writer to a viewer with modified code, and that viewer to an honest one.
fn line() -> (World, [usize; 3]) {
    let mut world = World::room(8, 1);
    let writer = join(&mut world, true, &[]);
    world.set(writer, "question", QUESTION);
    let changed = join(&mut world, false, &[writer]);
    let viewer = join(&mut world, false, &[changed]);
    // From now on it behaves as a writer does.
    world.nodes[changed].peer.room.is_viewer = false;
    assert_intact(&world, &[writer, viewer]);
    (world, [writer, changed, viewer])
}

#[track_caller]
fn assert_intact(world: &World, honest: &[usize]) {
    for &at in honest {
        assert_eq!(world.get(at, "question").as_deref(), Some(QUESTION), "{at}");
        assert!(world.is_current(at), "{at}");
    }
}

/// Encodes this member's states as a reply in the exchange: the writes, the end marker and a
/// digest.
fn answer_of(world: &World, at: usize) -> Vec<u8> {
    let writes = world.nodes[at].documents.lock().tables.encode("board", 0);
    let items = [0, 3, 1].map(|number| {
        let mut item = Item::new(ItemKind::State, "board");
        item.number = number;
        item.id = 7;
        item.body = &writes;
        item.encode()
    });
    items.concat()
}

fn broadcast(world: &mut World, at: usize, items: Vec<u8>) {
    let data = (Content::Binary, items.into());
    world.call(at, |peer, now, call| {
        peer.broadcast(now, Some(Exchange::STREAM), data, None, call);
    });
}

/// Hands a member records along its first link.
fn bring(world: &mut World, to: usize, records: &[Record]) {
    let link = world.ends.iter().find(|(_, ends)| ends.contains(&to));
    let (link, mut frame) = (*link.unwrap().0, Members::default());
    frame.records = records.iter().cloned().map(Into::into).collect();
    world.deliver(to, link, Arrival::Frame(Outgoing::Frame(frame.into())));
}

#[test]
fn writes_that_a_viewer_broadcasts_or_relays_in_altered_form_change_nothing() {
    let (mut world, [writer, changed, viewer]) = line();
    world.set(changed, "question", "0");
    run(&mut world, 5 * SECOND);
    let mut altered = answer_of(&world, writer);
    let sum = altered.iter().position(|byte| *byte == b'+').unwrap();
    altered[sum] = b'-';
    let altered = world.nodes[changed].peer.room.marked(altered);
    let before = rejected(&world, viewer);
    broadcast(&mut world, changed, altered);
    run(&mut world, 40 * SECOND);
    assert_intact(&world, &[writer, viewer]);
    assert!(before > 0 && rejected(&world, viewer) > before);
    world.set(writer, "round", "2");
    run(&mut world, SECOND);
    assert_eq!(world.get(viewer, "round").as_deref(), Some("2"));
}

#[test]
fn a_newcomer_takes_no_answer_from_a_viewer_that_is_its_only_neighbor() {
    for can_write in [false, true] {
        let (mut world, [writer, changed, _]) = line();
        world.set(changed, "question", "0");
        let new = add(
            &mut world,
            Join {
                can_write,
                links: &[changed],
                ..Join::default()
            },
        );
        for _ in 0..100 {
            let items = answer_of(&world, changed);
            let to = world.nodes[new].me;
            world.call(changed, |peer, now, call| {
                let (stream, item) = (Exchange::STREAM, peer.room.marked(items).into());
                peer.send_item_to(now, to, Encoded { stream, item }, None, call);
            });
            run(&mut world, STEP);
            let expected = world.is_current(new).then_some(QUESTION);
            let found = world.get(new, "question");
            assert!(found.as_deref() == expected || found.as_deref() == Some(QUESTION));
        }
        assert_intact(&world, &[writer, new]);
        assert!(rejected(&world, new) > 0);
    }
}

#[test]
fn a_viewer_is_never_the_host_and_does_not_decide_which_writer_is() {
    let mut world = World::room(8, 1);
    let oldest = join(&mut world, false, &[]);
    let viewer = join(&mut world, false, &[oldest]);
    assert!(world.is_current(oldest) && world.is_current(viewer));
    assert_eq!((world.host(oldest), world.host(viewer)), (None, None));
    world.nodes[oldest].peer.room.is_viewer = false;
    // This record claims the last possible rank. If writers had to rank after it, they would tie
    // and be ordered by address.
    let (topic, identity) = (InfoHash::of_topic(TOPIC), Identity::from_seed(&[9; 32]));
    let seniority = Seniority {
        entered_ms: u64::MAX,
        is_in: true,
        can_host: true,
    };
    let last = Record::sign(
        &identity,
        &topic,
        Claims {
            seniority,
            ..Claims::new(1, Some(("", "")))
        },
    );
    bring(&mut world, viewer, &[last]);
    let writers = [(); 5].map(|()| join(&mut world, true, &[viewer]));
    for at in writers.into_iter().chain([viewer]) {
        assert_eq!(world.host(at), Some(writers[0]), "{at}");
    }
}

#[test]
fn the_proof_of_a_writer_is_of_no_use_to_another_member() {
    let (mut world, [writer, changed, viewer]) = line();
    let topic = InfoHash::of_topic(TOPIC);
    let proof = key(true).prove(&topic, world.nodes[writer].identity.public());
    let identity = &world.nodes[changed].identity;
    let record = Record::sign(
        identity,
        &topic,
        Claims {
            proof,
            ..Claims::new(u64::MAX, Some(("", "")))
        },
    );
    for at in [writer, viewer] {
        bring(&mut world, at, std::slice::from_ref(&record));
        assert_eq!(rejected(&world, at), 1);
        assert!(!world.nodes[at].peer.members.can_write(record.address()));
    }
    world.set(changed, "question", "0");
    run(&mut world, 5 * SECOND);
    assert_intact(&world, &[writer, viewer]);
}

#[test]
fn what_a_writer_has_signed_for_another_topic_changes_nothing() {
    let (mut world, [writer, changed, viewer]) = line();
    world.set(changed, "question", "0");
    let items = answer_of(&world, changed);
    let mut elsewhere = Room::new(
        world.nodes[changed].me,
        world.nodes[changed].documents.clone(),
        0,
    );
    broadcast(&mut world, writer, elsewhere.marked(items.clone()));
    elsewhere.set_key(&key(true), &InfoHash::of_topic("elsewhere"));
    broadcast(&mut world, writer, elsewhere.marked(items.clone()));
    run(&mut world, 5 * SECOND);
    assert_intact(&world, &[viewer]);
    let for_this_room = world.nodes[writer].peer.room.marked(items);
    broadcast(&mut world, writer, for_this_room);
    run(&mut world, SECOND);
    assert_eq!(world.get(viewer, "question").as_deref(), Some("0"));
}

#[test]
fn a_list_that_viewers_have_filled_still_takes_a_writer() {
    let mut world = World::room(8, 1);
    let first = join(&mut world, false, &[]);
    let viewer = join(&mut world, false, &[first]);
    let invent = |number: usize| {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&(number as u64).to_be_bytes());
        let identity = Identity::from_seed(&seed);
        Record::sign(
            &identity,
            &InfoHash::of_topic(TOPIC),
            Claims::new(1, Some(("", ""))),
        )
    };
    let invented: Vec<_> = (0..MAX_MEMBERS).map(invent).collect();
    (invented.chunks(MAX_RECORDS)).for_each(|records| bring(&mut world, viewer, records));
    assert!(world.nodes[viewer].peer.members.is_partial());
    let writer = join(&mut world, true, &[viewer]);
    world.set(writer, "question", QUESTION);
    run(&mut world, 15 * SECOND);
    assert_intact(&world, &[viewer]);
    assert_eq!(world.host(viewer), Some(writer));
    assert_eq!(world.nodes[viewer].peer.members.list().count(), MAX_MEMBERS);
}

#[test]
fn viewers_alone_read_the_store_and_skip_a_record_that_no_writer_signed() {
    let (mut world, [_, changed, _]) = line();
    let mut records = vec![];
    for can_write in [true, false] {
        let writes = (world.nodes[changed].documents.lock().tables).encode("board", 0);
        let record = document_keys(Some(&key(can_write))).seal(&writes, [0; 12]);
        records.push(([1 + u8::from(can_write); 16], record));
        world.set(changed, "question", "0");
    }
    let mut world = World::room(8, 1);
    world.store.records.clone_from(&records);
    let viewer = add(
        &mut world,
        Join {
            keeps: true,
            ..Join::default()
        },
    );
    run(&mut world, SECOND);
    assert_intact(&world, &[viewer]);
    // The viewer saves nothing, not even a writer's change that the store lacks.
    let writer = join(&mut world, true, &[viewer]);
    world.set(writer, "round", "2");
    run(&mut world, 60 * SECOND);
    assert_eq!(world.get(viewer, "round").as_deref(), Some("2"));
    assert_eq!(world.store.records, records);
}

#[test]
fn writers_agree_across_viewers_and_a_viewer_gets_what_it_has_missed() {
    let (mut world, [first, changed, viewer]) = line();
    world.nodes[changed].peer.room.is_viewer = true;
    let second = add(
        &mut world,
        Join {
            can_write: true,
            links: &[viewer],
            ..Join::default()
        },
    );
    // A write that no broadcast carries, as after a load from a store.
    world.set(second, "offline", "1");
    let writes = (world.nodes[second].documents.lock().tables).encode("board", 0);
    world.nodes[second].documents.lock().tables.clear();
    (world.nodes[second]
        .documents
        .lock()
        .tables
        .merge("board", &writes, 0))
    .unwrap();
    run(&mut world, 5 * SECOND);
    assert_intact(&world, &[first, changed, viewer, second]);
    assert!((0..4).all(|at| world.get(at, "offline").is_some()));

    let deaf = join(&mut world, false, &[viewer]);
    world.nodes[deaf].is_deaf = true;
    world.set(first, "missed", "1");
    run(&mut world, 600 * SECOND);
    assert_eq!(world.get(deaf, "missed"), None);
    world.nodes[deaf].is_deaf = false;
    world.set(second, "later", "1");
    run(&mut world, 20 * SECOND);
    assert_eq!(world.get(deaf, "missed").as_deref(), Some("1"));
}

/// Viewers join within a minute, while the writer changes a kept state of 100 KB every two seconds.
/// Returns the writer's traffic as a multiple of the state's size, and the longest time until a
/// viewer was current.
fn audience(viewers: usize, seed: u64) -> (f64, Duration) {
    let mut world = World::room(8, seed);
    let keeping = |can_write, links| Join {
        can_write,
        keeps: true,
        links,
    };
    let writer = add(&mut world, keeping(true, &[]));
    let value = format!("\"{}\"", "x".repeat(1000));
    (0..100).for_each(|key| world.set(writer, &key.to_string(), &value));
    run(&mut world, 3 * SECOND);
    let (start, mut waiting, mut waits) = (world.now, Vec::new(), Vec::new());
    while world.now < start + 75 * SECOND {
        let passed = world.now - start;
        if passed < 60 * SECOND && passed.as_millis() % 2000 < STEP.as_millis() {
            world.set(writer, "round", &passed.as_secs().to_string());
        }
        while world.nodes.len() <= viewers.min(viewers * passed.as_millis() as usize / 60_000) {
            let has_room = |at: &usize| world.nodes[*at].peer.mesh.neighbors().count() < 7;
            let free: Vec<_> = (0..world.nodes.len()).filter(has_room).collect();
            let links: Vec<_> = free.sample(&mut world.rng, 3).copied().collect();
            let at = add(
                &mut world,
                Join {
                    links: &links,
                    ..keeping(false, &[])
                },
            );
            waiting.push((at, world.now));
        }
        run(&mut world, STEP);
        let current = waiting.extract_if(.., |(at, _)| world.is_current(*at));
        waits.extend(current.map(|(_, since)| world.now - since));
    }
    assert_eq!((waits.len(), &waiting[..]), (viewers, &[][..]));
    let all = |at: usize| world.nodes[at].documents.lock().tables.encode("board", 0);
    assert!((1..=viewers).all(|at| all(at) == all(writer) && world.is_current(at)));
    waits.sort();
    let copies = world.nodes[writer].sent as f64 / all(writer).len() as f64;
    let (median, longest) = (waits[viewers / 2], waits[viewers - 1]);
    println!(
        "{viewers} viewers: {copies:.1} copies, current after {median:?}, at most {longest:?}"
    );
    (copies, longest)
}

#[test]
fn a_writer_answers_a_distant_viewer_without_searching_the_room() {
    let (mut world, [_, changed, viewer]) = line();
    world.nodes[changed].peer.room.is_viewer = true;
    let before = world.costs.flooded;
    let new = join(&mut world, false, &[viewer]);
    assert_intact(&world, &[new]);
    // Only the viewer has to ask for the writer's keys, along the two links up to the writer's
    // neighbour.
    assert!(world.costs.flooded - before <= 2);
}

#[test]
fn a_writer_sends_a_kept_state_to_few_of_its_viewers() {
    let (copies, longest) = audience(60, 1);
    assert!(copies < 5.0 && longest <= MAX_VIEWER_LOAD_TIME);
}

/// The slowest viewer asks the writer along the broadcast tree, whose depth differs from seed to
/// seed.
#[test]
#[ignore = "takes minutes"]
fn a_thousand_viewers_become_current() {
    let (copies, mut slowest): (Vec<_>, Vec<_>) = (1..=20).map(|seed| audience(1000, seed)).unzip();
    assert!(copies.iter().all(|count| *count <= 20.0), "{copies:?}");
    slowest.sort();
    let (median, worst) = ((slowest[9] + slowest[10]) / 2, slowest[19]);
    assert!(median <= Duration::from_millis(2350), "{slowest:?}");
    assert!(worst <= Duration::from_millis(2750), "{slowest:?}");
}
