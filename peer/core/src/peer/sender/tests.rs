//! Tests of the sender's queueing, ordering and timeouts, without a network.

use std::collections::HashMap;

use easypeers_proto::crypto::Identity;
use easypeers_proto::wire::frame::Neighbor;

use super::*;
use crate::direct::MAX_MESSAGE;
use crate::mesh::{Input, LinkId, Settings};
use crate::peer::Ed25519;
use crate::rate::AUTHOR_RATE;
use crate::testing::clocks;

/// A sender, and a mesh that starts without neighbours.
struct Test {
    sender: Sender,
    signer: Signer,
    mesh: Mesh,
    now: Mono,
    has_room: Option<bool>,
    is_alone: bool,
    calls: u64,
    answers: HashMap<Call, Result<Answer, Failure>>,
    cut: Option<Data>,
}

impl Test {
    fn new() -> Self {
        let identity = Arc::new(Identity::from_seed(&[1; 32]));
        Self {
            sender: Sender::default(),
            calls: 0,
            answers: HashMap::new(),
            cut: None,
            mesh: Mesh::new(Settings {
                me: identity.address(),
                keys: *identity.public(),
                started_ms: 0,
                max_peers: 6,
                rate: AUTHOR_RATE,
                history: Duration::ZERO,
                flip_interval: Duration::from_secs(1200),
                seed: 1,
            }),
            signer: Signer::new(identity, 1, Box::new(Ed25519)),
            now: Mono::ZERO,
            has_room: Some(true),
            is_alone: false,
        }
    }

    fn call(&mut self) -> Call {
        self.calls += 1;
        Call(self.calls)
    }

    fn queue(&mut self, bytes: Arc<[u8]>, lane: Lane, latest: Option<&str>) -> Call {
        let (call, latest) = (self.call(), latest.map(str::to_owned));
        self.sender
            .broadcast(self.now, (Content::Binary, bytes), lane, latest, vec![call]);
        call
    }

    fn send(&mut self, data: impl AsRef<[u8]>, latest: Option<&str>) -> Call {
        self.queue(data.as_ref().into(), Lane::PLAIN, latest)
    }

    fn publish(&mut self, stream: u32, item: &str) -> Call {
        self.queue(item.as_bytes().into(), Lane(stream), None)
    }

    /// Takes the sender's events. Returns what the mesh is given, with its number of pieces.
    fn published(&mut self) -> Option<(Arc<Signed>, usize)> {
        let mut published = None;
        while let Some(event) = self.sender.poll_event() {
            match event {
                Event::Publish(message, chunks) => published = Some((message, chunks.len())),
                Event::Answer(call, result) => assert!(self.answers.insert(call, result).is_none()),
                Event::Cut(data) => self.cut = Some(data),
                Event::RequestConfirmation => {}
            }
        }
        published
    }

    fn answer(&mut self, call: Call) -> Option<Result<Answer, Failure>> {
        self.published();
        self.answers.get(&call).cloned()
    }

    /// The mesh gets a neighbour, which is a member or runs Easypeers 1.
    fn link(&mut self, number: u8, is_member: bool) {
        let now = Now {
            mono: self.now,
            wall_ms: 0,
        };
        let (link, identity) = (LinkId(number.into()), Identity::from_seed(&[number; 32]));
        let admitted = Input::LinkAdmitted {
            link,
            peer: identity.address(),
            keys: is_member.then_some(*identity.public()),
            offered: true,
            token: 0,
        };
        self.mesh.handle(now, admitted);
        if !is_member {
            return;
        }
        let frame = Neighbor {
            epoch: 1,
            links: 1,
            max_links: 6,
        };
        let frame = frame.into();
        self.mesh.handle(now, Input::Frame { link, frame });
    }

    /// Runs the sender once. Returns the message that it publishes, and the number of its chunks.
    fn next(&mut self) -> Option<(Arc<Signed>, usize)> {
        let (now, has_room, signer) = (clocks(self.now), self.has_room, &mut self.signer);
        self.sender
            .next(now, &self.mesh, |_| has_room, self.is_alone, signer);
        self.published()
    }

    /// The texts that go out, each as soon as the mesh has sent the one before.
    fn texts(&mut self) -> Vec<String> {
        std::iter::from_fn(|| {
            let (message, _) = self.next()?;
            self.sender.on_published(message.id);
            Some(String::from_utf8(message.payload().to_vec()).unwrap())
        })
        .collect()
    }
}

#[test]
fn a_caller_is_answered_when_its_broadcast_is_sent() {
    let mut test = Test::new();
    let answer = test.send("hello", None);
    let (message, chunks) = test.next().unwrap();
    assert_eq!((message.kind, chunks), (Kind::Broadcast, 0));
    assert!(test.answer(answer).is_none(), "the mesh has not sent it");
    test.sender.on_published(message.id);
    assert_eq!(test.answer(answer).unwrap(), Ok(Answer::Sent(message.id)));
}

/// The order holds although hashing a large broadcast takes longer than sending the small ones
/// after it.
#[test]
fn broadcasts_go_out_in_the_order_of_their_calls() {
    let mut test = Test::new();
    let sizes = [
        10,
        2 * MAX_UNCHUNKED_BYTES + 1,
        20,
        16 << 20,
        30,
        MAX_UNCHUNKED_BYTES + 1,
        40,
        50,
    ];
    let answers = sizes.map(|size| test.send(vec![7; size], None));
    let mut sent = Vec::new();
    for answer in answers {
        let next = match test.next() {
            Some(next) => next,
            None => {
                assert!(test.next().is_none(), "the others wait");
                let pieces = Pieces::new(&test.cut.take().unwrap());
                test.sender
                    .on_pieces(clocks(test.now), pieces, &mut test.signer);
                test.published().unwrap()
            }
        };
        sent.push(next.1);
        assert!(test.answer(answer).is_none(), "the mesh has not sent it");
        test.sender.on_published(next.0.id);
        assert_eq!(test.answer(answer).unwrap(), Ok(Answer::Sent(next.0.id)));
    }
    assert_eq!(sent, [0, 3, 0, 1024, 0, 2, 0, 0]);
}

/// The chunks are sent only when neighbours request them.
#[test]
fn the_largest_broadcast_needs_room_only_for_its_manifest() {
    for size in [
        1,
        MAX_UNCHUNKED_BYTES,
        MAX_UNCHUNKED_BYTES + 1,
        5 << 20,
        MAX_MESSAGE,
    ] {
        let mut test = Test::new();
        let _answer = test.send(vec![7; size], None);
        let has_room = |size| Some(size <= 2 * MAX_UNCHUNKED_BYTES);
        test.sender.next(
            clocks(test.now),
            &test.mesh,
            has_room,
            false,
            &mut test.signer,
        );
        let is_out = test.published().is_some() || test.cut.is_some();
        assert!(
            is_out && test.sender.queue.front().is_none(),
            "{size} bytes"
        );
    }
}

#[test]
fn the_latest_takes_the_place_of_those_that_wait() {
    let mut test = Test::new();
    test.has_room = Some(false);
    let mut answers = vec![test.send("first", None)];
    for number in 0..100 {
        answers.push(test.send(format!("cursor {number}"), Some("cursor")));
        answers.push(test.send(format!("typing {number}"), Some("typing")));
    }
    answers.push(test.send("last", None));
    assert_eq!(test.texts(), [""; 0], "the neighbours take nothing");
    test.has_room = Some(true);
    assert_eq!(test.texts(), ["first", "cursor 99", "typing 99", "last"]);
    let ids: Vec<_> = (answers.iter())
        .map(|call| test.answer(*call).unwrap().unwrap())
        .collect();
    assert_eq!(ids[1], ids[199], "the one that went out");
}

#[test]
fn the_latest_takes_turns_with_a_long_queue() {
    let mut test = Test::new();
    let _answers = ["a", "b", "c"].map(|text| test.send(text, None));
    test.now += OVERTAKE_DELAY;
    let mut sent = Vec::new();
    for _ in 0..6 {
        let _answer = test.send("-", Some("cursor"));
        let (message, _) = test.next().unwrap();
        test.sender.on_published(message.id);
        let is_latest = message.log.unwrap().is_latest();
        assert_eq!(is_latest, message.payload() == b"-");
        sent.extend_from_slice(message.payload());
    }
    assert_eq!(sent, b"-a-b-c");
}

#[test]
fn thousands_of_broadcasts_wait_and_another_lane_passes_them_in_its_own_order() {
    let mut test = Test::new();
    let answers: Vec<_> = (0..5000).map(|_| test.send("plain", None)).collect();
    for (stream, item) in [(1, "1"), (2, "a"), (1, "2")] {
        test.publish(stream, item);
    }
    assert!(answers.iter().all(|call| test.answer(*call).is_none()));
    test.now += OVERTAKE_DELAY;
    for expected in ["12", "plain", "a", "plain", "plain"] {
        let (message, _) = test.next().unwrap();
        test.sender.on_published(message.id);
        assert_eq!(message.payload(), expected.as_bytes());
    }
}

#[test]
fn a_burst_of_items_shares_a_few_envelopes() {
    let mut test = Test::new();
    let items: Vec<String> = (0..1000).map(|number| format!("{number:40}")).collect();
    let answers: Vec<_> = items.iter().map(|item| test.publish(1, item)).collect();
    let envelopes = test.texts();
    assert_eq!((envelopes.len(), envelopes.concat()), (3, items.concat()));
    assert!(
        answers
            .into_iter()
            .all(|call| test.answer(call).unwrap().is_ok())
    );
}

#[test]
fn items_wait_for_a_neighbour_that_takes_them_and_plain_broadcasts_go_on() {
    let mut test = Test::new();
    test.link(2, false);
    let early = test.publish(1, "early");
    let _plain = test.send("plain", None);
    assert_eq!(test.texts(), ["plain"]);
    assert!(test.sender.lacks_channels(&test.mesh));
    test.now = LINK_WAIT_TIMEOUT / 2;
    let _late = test.publish(1, "late");
    let flushed = test.call();
    test.sender.flush(flushed);
    assert_eq!(test.texts(), [""; 0]);
    test.now = test.sender.deadline().unwrap();
    assert_eq!((test.now, test.texts()), (LINK_WAIT_TIMEOUT, Vec::new()));
    let error = Failure::NoChannels;
    assert_eq!(test.answer(early).unwrap(), Err(error));
    assert!(test.answer(flushed).is_none(), "one item still waits");
    test.link(3, true);
    assert_eq!(test.texts(), ["late"]);
    test.next();
    assert_eq!(test.answer(flushed).unwrap(), Ok(Answer::Flushed));
}

#[test]
fn a_broadcast_waits_for_a_link_but_not_for_ever() {
    let mut test = Test::new();
    test.has_room = None;
    let early = test.send("early", None);
    test.now = LINK_WAIT_TIMEOUT / 2;
    let late = test.send("late", None);
    assert!(test.next().is_none());
    test.now = test.sender.deadline().unwrap();
    assert_eq!(test.now, LINK_WAIT_TIMEOUT);
    assert!(test.next().is_none());
    let error = Failure::NoLink;
    assert_eq!(test.answer(early).unwrap(), Err(error));
    test.has_room = Some(true);
    assert_eq!(test.texts(), ["late"]);
    assert!(test.answer(late).unwrap().is_ok());
}

#[test]
fn an_item_waits_for_a_link_unless_nobody_else_is_here() {
    let mut test = Test::new();
    test.has_room = None;
    let item = test.publish(1, "item");
    let plain = test.send("plain", None);
    assert!(test.next().is_none());
    assert!(test.answer(item).is_none(), "others may be here");
    test.is_alone = true;
    let (kept, _) = test.next().expect("it is signed for members that are away");
    test.sender.on_published(kept.id);
    assert!(test.next().is_none());
    assert!(test.answer(item).unwrap().is_ok());
    assert!(test.answer(plain).is_none(), "it still waits");
}

#[test]
fn a_large_item_is_kept_if_the_last_member_leaves_while_it_is_cut() {
    let mut test = Test::new();
    let call = test.publish(5, &"x".repeat(200_000));
    test.next();
    let pieces = Pieces::new(&test.cut.take().unwrap());
    test.has_room = None;
    test.is_alone = true;
    test.sender
        .on_pieces(clocks(test.now), pieces, &mut test.signer);
    let (manifest, _) = test.next().unwrap();
    test.sender.on_published(manifest.id);
    assert_eq!(test.answer(call), Some(Ok(Answer::Sent(manifest.id))));
}

#[test]
fn a_broadcast_that_waited_for_others_outlives_a_short_loss_of_all_links() {
    let mut test = Test::new();
    test.has_room = Some(false);
    let waiting = test.send("after a long queue", None);
    test.now = LINK_WAIT_TIMEOUT * 2;
    assert!(test.next().is_none());
    test.has_room = None;
    assert!(test.next().is_none());
    assert_eq!(test.sender.deadline(), Some(LINK_WAIT_TIMEOUT * 3));
    test.now += LINK_WAIT_TIMEOUT / 2;
    assert!(test.next().is_none());
    assert!(test.answer(waiting).is_none(), "it still waits");
    test.has_room = Some(true);
    assert_eq!(test.texts(), ["after a long queue"]);
}

#[test]
fn what_is_too_much_is_refused_and_not_lost() {
    for (size, error) in [(MAX_MESSAGE, Failure::Busy), (1, Failure::TooFast)] {
        let (mut test, data) = (Test::new(), Arc::<[u8]>::from(vec![0; size]));
        test.has_room = Some(false);
        let answer = |_| {
            let call = test.queue(Arc::clone(&data), Lane::PLAIN, None);
            test.answer(call)
        };
        let refused = (0..100_000).find_map(answer).unwrap();
        assert_eq!(refused, Err(error));
    }
}

#[test]
fn the_place_of_a_small_message_has_room_for_a_large_one_only_if_there_is_any() {
    let mut test = Test::new();
    test.has_room = Some(false);
    let keys = ["a", "b", "c", "d", "e", "f"];
    for key in keys {
        test.send("small", Some(key));
    }
    let refused = keys.map(|key| {
        let call = test.send(vec![0; MAX_MESSAGE], Some(key));
        test.answer(call).is_some()
    });
    assert_eq!(refused, [false, false, false, true, true, true]);
}

#[test]
fn callers_that_still_wait_learn_that_the_peer_left() {
    let mut test = Test::new();
    let answers = [10, MAX_UNCHUNKED_BYTES + 1, 10].map(|size| test.send(vec![7; size], None));
    test.next();
    test.sender.give_up();
    for answer in answers {
        let answer = test.answer(answer).unwrap();
        assert!(matches!(answer, Err(Failure::Ended)));
    }
}
