use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::manifest::MAX_SIZE;
use easypeers_proto::wire::frame::{Chunk, Frame};
use rand::SeedableRng;

use super::memory::MEMORY_BUDGET;
use super::message::PIECE_TIMEOUT;
use super::transfer::RequestOutcome;
use super::*;
use crate::random::Random;
use crate::testing::{link_up, neighbors, signed};

const SECOND: Duration = Duration::from_secs(1);

fn large(sequence: u64, pieces: usize) -> (Arc<Signed>, Vec<Arc<[u8]>>) {
    let data = vec![7; CHUNK * pieces];
    let mut message = signed(sequence, &Manifest::encode(&data));
    Arc::get_mut(&mut message).unwrap().kind = easypeers_proto::crypto::envelope::Kind::Manifest;
    (message, data.chunks(CHUNK).map(Arc::from).collect())
}

/// The manifest of a large message by this author.
fn of(author: u8, sequence: u64, pieces: usize) -> Arc<Signed> {
    let (mut message, _) = large(sequence, pieces);
    Arc::get_mut(&mut message).unwrap().origin = PeerId::new([author; 20]);
    message
}

fn requests(out: &mut Vec<Output>) -> Vec<(LinkId, ChunkRequest)> {
    let requests = out.drain(..).filter_map(|output| match output {
        Output::Send {
            links,
            frame: Frame::ChunkRequest(request),
            ..
        } => Some((links[0], request)),
        _ => None,
    });
    requests.collect()
}

/// How many pieces are asked for along each link.
fn asked(out: &mut Vec<Output>) -> Vec<(LinkId, usize)> {
    let requests = requests(out).into_iter();
    requests
        .map(|(link, request)| (link, request.indices.len()))
        .collect()
}

fn chunk(message: &Signed, index: u32) -> Chunk {
    Chunk {
        message: message.id,
        index,
        data: vec![7; CHUNK].into(),
    }
}

fn request(message: &Signed, indices: Vec<u32>) -> ChunkRequest {
    ChunkRequest {
        message: message.id,
        indices,
    }
}

/// What has become of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Started {
    Yes,
    Later,
    No,
}

impl LargeMessages {
    /// Handles a manifest that has come along this link.
    fn offer(
        &mut self,
        now: Mono,
        link: LinkId,
        message: &Arc<Signed>,
        out: &mut Vec<Output>,
    ) -> Started {
        let way = Way {
            hops: 1,
            ..Way::default()
        };
        self.start(
            now,
            &Arrival {
                link,
                way,
                message: Arc::clone(message),
            },
            out,
        );
        match self.manifest(&message.id) {
            Some(_) => Started::Yes,
            None if self.is_queued(&message.id) => Started::Later,
            None => Started::No,
        }
    }

    fn is_queued(&self, id: &MessageId) -> bool {
        self.queue.waiting.iter().any(|held| held.message.id == *id)
    }

    fn has_evicted(&self, id: &MessageId) -> bool {
        self.held.get(id).is_none()
    }
}

const FIRST: LinkId = LinkId(1);
const OTHER: LinkId = LinkId(2);

#[test]
fn pieces_are_asked_for_in_a_window_and_passed_on_to_those_that_wait() {
    let nobody = neighbors(6);
    let (message, _) = large(1, 40);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let started = all.offer(Mono::ZERO, FIRST, &message, &mut out);
    assert_eq!(started, Started::Yes);
    assert_eq!(asked(&mut out), [(FIRST, 4); 4], "16 pieces");
    let waits = all.on_request(Mono::ZERO, OTHER, &request(&message, vec![0]), &mut out);
    assert_eq!(waits, RequestOutcome::default());
    let mut forwarded = 0;
    for index in 0..40 {
        let taken = all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&message, index), &mut out);
        forwarded += taken.forwarded;
        let size = taken.whole.map(|whole| whole.data.unwrap().len());
        assert_eq!(size, (index == 39).then_some(40 * CHUNK));
        let again = all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&message, index), &mut out);
        assert!(again.duplicate);
        all.check();
    }
    assert_eq!(forwarded, 1);
    assert!(all.manifest(&message.id).is_none(), "it is complete");
}

#[test]
fn a_small_message_does_not_wait_for_a_large_one() {
    let nobody = neighbors(6);
    let ((long, _), (short, _)) = (large(1, 1000), large(2, 2));
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &long, &mut out);
    all.offer(Mono::ZERO, FIRST, &short, &mut out);
    out.clear();
    for index in 0..4 {
        all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&long, index), &mut out);
    }
    let next = requests(&mut out).swap_remove(0);
    assert_eq!(next, (FIRST, request(&short, vec![0, 1])));
}

#[test]
fn a_piece_goes_to_one_neighbour_twice_at_most() {
    let nobody = neighbors(6);
    let (message, _) = large(1, 2);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&message, 0), &mut out);
    out.clear();
    let mut request_pieces = |link, indices| {
        all.on_request(Mono::ZERO, link, &request(&message, indices), &mut out);
        out.drain(..).count()
    };
    let greedy = LinkId(3);
    assert_eq!(request_pieces(greedy, vec![0; 64]), 1, "twice in one frame");
    assert_eq!(
        (0..100)
            .map(|_| request_pieces(greedy, vec![0, 1]))
            .sum::<usize>(),
        1
    );
    assert_eq!(request_pieces(OTHER, vec![0, 1]), 1);
    let taken = all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&message, 1), &mut out);
    assert_eq!(taken.forwarded, 2, "one copy for each that waits");
}

#[test]
fn fetching_costs_nothing_and_asking_again_does() {
    let (message, chunks) = large(1, 2);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.keep(Mono::ZERO, &message, chunks);
    let mut is_free = |indices| {
        let request = request(&message, indices);
        let free = all.is_free_request(OTHER, &request);
        all.on_request(Mono::ZERO, OTHER, &request, &mut out);
        free
    };
    for (free, indices) in [
        (true, vec![0]),
        (true, vec![0]),
        (false, vec![0]),
        (false, vec![2]),
        (true, vec![0, 1]),
        (true, vec![]),
        (false, vec![]),
    ] {
        assert_eq!(is_free(indices.clone()), free, "{indices:?}");
    }
    let (unknown, _) = large(2, 2);
    assert!(!all.is_free_request(OTHER, &request(&unknown, vec![0])));
}

#[test]
fn asking_for_more_missing_pieces_than_one_may_wait_for_costs_something() {
    let (message, _) = large(1, reader::MAX_AWAITED_PIECES + 1);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    let last = reader::MAX_AWAITED_PIECES as u32;
    for index in 0..=last {
        let request = request(&message, vec![index]);
        assert_eq!(
            all.is_free_request(OTHER, &request),
            index < last,
            "{index}"
        );
        all.on_request(Mono::ZERO, OTHER, &request, &mut out);
    }
}

/// Advances to the next deadline. Returns that time and the requests made then.
fn wait(all: &mut LargeMessages, neighbors: &Neighbors) -> (Mono, Vec<(LinkId, usize)>) {
    let (due, mut out) = (all.deadline().unwrap(), Vec::new());
    all.on_timeout(due, neighbors, &|_| false, false, &mut out);
    all.check();
    (due, asked(&mut out))
}

#[test]
fn another_neighbour_is_asked_when_the_first_is_lost() {
    let (message, _) = large(1, 4);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.add_source(Mono::ZERO, OTHER, message.id, &mut out);
    assert_eq!(asked(&mut out), [(FIRST, 4)]);
    all.forget_link(Mono::ZERO, FIRST);
    assert_eq!(
        wait(&mut all, &neighbors(6)),
        (Mono::ZERO, vec![(OTHER, 4)])
    );
}

#[test]
fn a_new_neighbour_is_asked_when_the_only_one_is_lost() {
    let mut rng = Random::seed_from_u64(1);
    let (message, _) = large(1, 4);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let mut neighbors = neighbors(6);
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.forget_link(Mono::ZERO, FIRST);
    for _ in 0..5 {
        assert_eq!(wait(&mut all, &neighbors).1, []);
    }
    let new = link_up(&mut neighbors, &mut rng, 2, 2);
    assert_eq!(wait(&mut all, &neighbors).1, [(new, 4)]);
}

/// A neighbour with a slow link has not failed as long as pieces come, however long one of them
/// takes.
#[test]
fn patience_is_measured_in_progress() {
    let mut rng = Random::seed_from_u64(1);
    let mut neighbors = neighbors(6);
    let [slow, other] = [1, 2].map(|at| link_up(&mut neighbors, &mut rng, at, 2));
    let messages = [1, 2].map(|at| large(at, 8).0);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    for message in &messages {
        all.offer(Mono::ZERO, slow, message, &mut out);
        all.add_source(Mono::ZERO, other, message.id, &mut out);
    }
    let mut now = Mono::ZERO;
    for (message, index) in [(0, 0), (0, 1), (0, 2), (0, 3), (1, 0)] {
        now += Duration::from_secs(3);
        all.on_timeout(now, &neighbors, &|_| false, false, &mut out);
        all.on_chunk(
            now,
            &neighbors,
            FIRST,
            chunk(&messages[message], index),
            &mut out,
        );
    }
    let asked_there = asked(&mut out)
        .into_iter()
        .filter(|(link, _)| *link == other);
    assert_eq!(asked_there.count(), 0);
    all.on_timeout(now + PIECE_TIMEOUT, &neighbors, &|_| false, false, &mut out);
    let links: Vec<LinkId> = asked(&mut out).into_iter().map(|(link, _)| link).collect();
    assert!(links.contains(&other), "nothing comes any more");
}

#[test]
fn a_download_waits_for_a_link_after_its_only_source_has_refused_and_gone() {
    let (message, mut all, mut out) = (large(1, 8).0, LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, LinkId(1), &message, &mut out);
    all.on_refusal(Mono::ZERO, &neighbors(6), LinkId(1), &message.id);
    all.forget_link(Mono::ZERO, LinkId(1));
    all.on_timeout(PIECE_TIMEOUT, &neighbors(6), &|_| false, false, &mut out);
    assert!(all.has(&message.id));
}

#[test]
fn what_there_is_no_space_for_is_fetched_later() {
    let nobody = neighbors(6);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let mib: Vec<_> = (0..20).map(|at| large(at, 64).0).collect();
    let started = mib
        .iter()
        .map(|message| all.offer(Mono::ZERO, FIRST, message, &mut out));
    let started: Vec<_> = started.collect();
    assert_eq!(started[..16], [Started::Yes; 16], "the share of an author");
    assert_eq!(started[16..], [Started::Later; 4]);
    all.add_source(Mono::ZERO, OTHER, mib[16].id, &mut out);
    all.start_queued(Mono::ZERO, &neighbors(6), &mut out);
    assert!(all.is_queued(&mib[16].id));
    for index in 0..64 {
        all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&mib[0], index), &mut out);
    }
    all.start_queued(Mono::ZERO, &neighbors(6), &mut out);
    assert_eq!(all.held.get(&mib[16].id).unwrap().sources, [FIRST, OTHER]);
    assert!(all.is_queued(&mib[17].id));
    all.check();
}

/// A manifest of the largest size, whose pieces nobody has.
fn claim(sequence: u64, author: u8) -> Arc<Signed> {
    let mut payload = vec![0; MAX_SIZE / CHUNK * 32];
    payload.splice(0..0, [0x80, 0x80, 0x80, 0x08]);
    let mut message = signed(sequence, &payload);
    Arc::get_mut(&mut message).unwrap().origin = PeerId::new([author; 20]);
    message
}

#[test]
fn who_names_large_messages_and_sends_none_takes_no_space() {
    let nobody = neighbors(6);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let mut start = |message: &Arc<Signed>| all.offer(Mono::ZERO, FIRST, message, &mut out);
    assert_eq!(start(&claim(1, 1)), Started::Yes);
    assert_eq!(start(&claim(2, 1)), Started::Later, "its share is used up");
    for author in 2..100 {
        assert_eq!(start(&claim(u64::from(author), author)), Started::Yes);
    }
    let (real, _) = large(200, 64);
    assert_eq!(start(&real), Started::Yes);
    for index in 0..64 {
        let taken = all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&real, index), &mut out);
        assert_eq!(taken.whole.is_some(), index == 63);
    }
    all.check();
}

/// The neighbour stays an active reader by fetching another message indefinitely.
#[test]
fn a_message_that_its_only_neighbour_does_not_want_holds_up_the_next_for_minutes_only() {
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let [wanted, ours] = [1, 2].map(|at| claim(at, 1));
    for message in [&wanted, &ours] {
        let chunks = vec![Arc::from([7; 1]); MAX_SIZE / CHUNK];
        all.keep(Mono::ZERO, message, chunks);
    }
    all.on_request(Mono::ZERO, OTHER, &request(&wanted, vec![]), &mut out);
    all.add_readers(Mono::ZERO, &ours, &neighbors(6), vec![FIRST]);
    let mut now = Mono::ZERO;
    for index in 0.. {
        all.on_request(now, FIRST, &request(&wanted, vec![index]), &mut out);
        if all.may_publish(now, CHUNK) {
            break;
        }
        assert!(now < COMPLETE_MESSAGE_TTL, "{now:?}");
        now += Duration::from_secs(10);
    }
    assert!(
        now > READER_IDLE_TIMEOUT * 2,
        "it may fetch the other one first"
    );
}

/// Fills the budget with messages of different authors. In each of 30 rounds, `pieces` pieces of
/// each message arrive, but one fewer of the first message. Returns the messages and the time at
/// the end.
fn fill_with_others(
    all: &mut LargeMessages,
    every: Duration,
    pieces: u32,
) -> (Vec<Arc<Signed>>, Mono) {
    let nobody = neighbors(6);
    let authors = 1..=(MEMORY_BUDGET / MAX_SIZE) as u8;
    let others: Vec<_> = authors.map(|at| claim(at.into(), at)).collect();
    let (mut now, mut out) = (Mono::ZERO, Vec::new());
    for message in &others {
        let started = all.offer(now, FIRST, message, &mut out);
        assert_eq!(started, Started::Yes);
    }
    for round in 0..30 {
        now += every;
        for (at, message) in others.iter().enumerate() {
            for piece in u32::from(at == 0)..pieces {
                let chunk = chunk(message, round * pieces + piece);
                all.on_chunk(now, &nobody, FIRST, chunk, &mut out);
            }
        }
        all.on_timeout(now, &nobody, &|_| false, false, &mut out);
        all.check();
    }
    (others, now)
}

#[test]
fn what_others_send_does_not_hold_up_ours_for_ever() {
    let mut all = LargeMessages::default();
    let (others, now) = fill_with_others(&mut all, SECOND, 25);
    assert!(!all.make_space(now, CHUNK), "they will be here soon");
    assert!(all.force_space(now, CHUNK));
    let lost = others.iter().filter(|other| all.has_evicted(&other.id));
    assert_eq!(lost.count(), 1);
    assert!(all.has_evicted(&others[0].id), "the slowest");
    all.check();
}

/// An attacker can cheaply keep many messages alive by sending an occasional piece of each.
#[test]
fn slow_messages_take_no_space_from_those_of_other_authors() {
    let nobody = neighbors(6);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let (slow, now) = fill_with_others(&mut all, SECOND * 10, 2);
    let theirs = claim(50, 1);
    let started = all.offer(now, FIRST, &theirs, &mut out);
    assert_eq!(started, Started::Later, "its author has its share");
    for author in 100..110 {
        let other = of(author as u8, author, MAX_SIZE / CHUNK);
        let started = all.offer(now, FIRST, &other, &mut out);
        assert_eq!(started, Started::Yes, "{author}");
        for index in 0..(MAX_SIZE / CHUNK) as u32 {
            let taken = all.on_chunk(now, &nobody, FIRST, chunk(&other, index), &mut out);
            assert_eq!(
                taken.whole.is_some(),
                index as usize == MAX_SIZE / CHUNK - 1
            );
        }
        all.check();
    }
    let lost = slow.iter().filter(|slow| all.has_evicted(&slow.id));
    assert_eq!(lost.count(), 0, "there is space for what they sent");
}

/// An attacker can state any size in a manifest for free.
#[test]
fn what_comes_along_a_slow_line_does_not_give_way_to_what_is_only_named() {
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let (honest, now) = fill_with_others(&mut all, SECOND, 4);
    let started = all.offer(now, FIRST, &claim(50, 50), &mut out);
    assert_eq!(started, Started::Later);
    assert!(honest.iter().all(|message| !all.is_queued(&message.id)));
}

#[test]
fn a_message_that_comes_again_takes_its_own_place() {
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let (message, chunks) = large(1, 2);
    for _ in 0..2 {
        all.keep(Mono::ZERO, &message, chunks.clone());
        all.check();
    }
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.check();
    assert!(all.manifest(&message.id).is_some());
}

#[test]
fn a_small_message_is_not_taken_as_a_large_one() {
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let started = all.offer(Mono::ZERO, FIRST, &large(1, 1).0, &mut out);
    assert_eq!(started, Started::No);
}

#[test]
fn slow_messages_give_way_when_there_is_no_space_for_what_they_sent() {
    let mut all = LargeMessages::default();
    let (slow, now) = fill_with_others(&mut all, SECOND, 10);
    let later = now + Duration::from_secs(3600);
    assert!(all.make_space(later, MEMORY_BUDGET - MAX_SIZE));
    assert!(all.has_evicted(&slow[0].id), "the slowest");
    assert!(
        all.is_queued(&slow[0].id),
        "it is fetched when there is space"
    );
    all.check();
}

/// The source is itself waiting for that author's pieces.
#[test]
fn an_author_whose_pieces_do_not_come_holds_up_no_other() {
    let nobody = neighbors(6);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    // The path is a good one, so the next authors begin with a large window.
    let first = of(3, 200, 1000);
    all.offer(Mono::ZERO, FIRST, &first, &mut out);
    for index in 0..1000 {
        all.on_chunk(Mono::ZERO, &nobody, FIRST, chunk(&first, index), &mut out);
    }
    let slow: Vec<_> = (0..60).map(|at| of(1, at, 16)).collect();
    for message in &slow {
        all.offer(Mono::ZERO, FIRST, message, &mut out);
    }
    let mut now = Mono::ZERO;
    for message in &slow {
        now += Duration::from_secs(1);
        all.on_chunk(now, &nobody, FIRST, chunk(message, 0), &mut out);
    }
    out.clear();
    let other = of(2, 100, 1000);
    all.offer(now, FIRST, &other, &mut out);
    let mut asked_for = 0;
    for index in 0..300 {
        asked_for += asked(&mut out)
            .iter()
            .map(|(_, pieces)| pieces)
            .sum::<usize>();
        assert!(asked_for > index, "{index}");
        all.on_chunk(now, &nobody, FIRST, chunk(&other, index as u32), &mut out);
    }
    assert!(asked_for >= 300 + 2 * 16, "its window grows");
    all.check();
}

/// Fills the budget with messages of our own. Returns them.
fn fill(all: &mut LargeMessages) -> Vec<Arc<Signed>> {
    let mut ours = Vec::new();
    while all.make_space(Mono::ZERO, MAX_SIZE) {
        let message = claim(ours.len() as u64, 1);
        let chunks = vec![Arc::from([7; 1]); MAX_SIZE / CHUNK];
        all.keep(Mono::ZERO, &message, chunks);
        ours.push(message);
    }
    ours
}

#[test]
fn what_neighbours_fetch_is_not_dropped_for_another_message() {
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    let ours = fill(&mut all);
    assert_eq!(ours.len(), MEMORY_BUDGET / MAX_SIZE);
    let mut now = Mono::ZERO;
    // One neighbour fetches the first one, slowly.
    for index in 0..10 {
        now += Duration::from_secs(10);
        all.on_request(now, FIRST, &request(&ours[0], vec![index]), &mut out);
    }
    assert!(
        all.make_space(now, MAX_SIZE),
        "nobody was told of the others"
    );
    assert!(all.held.get(&ours[0].id).is_some());
    let kept = ours
        .iter()
        .filter(|message| all.held.get(&message.id).is_some());
    assert_eq!(kept.count(), ours.len() - 1, "no more than is needed");
    for message in &ours[1..] {
        all.drop(&message.id);
    }
    assert!(!all.make_space(now, MEMORY_BUDGET));
    all.on_request(now, FIRST, &request(&ours[0], vec![]), &mut out);
    assert!(all.make_space(now, MEMORY_BUDGET), "it has the message");
    assert!(all.lost.is_empty());
}

#[test]
fn ours_that_has_reached_nobody_is_dropped_only_if_it_must_be() {
    let mut all = LargeMessages::default();
    let mib = |at| large(at, 64);
    let count = (MEMORY_BUDGET >> 20) as u64;
    for (message, chunks) in (0..count).map(mib) {
        all.keep(Mono::ZERO, &message, chunks);
    }
    assert!(all.make_space(READER_IDLE_TIMEOUT, 1 << 20));
    let dropped = (0..count).filter(|at| all.held.get(&mib(*at).0.id).is_none());
    assert_eq!(dropped.count(), 1);
}

#[test]
fn a_message_without_progress_is_given_up() {
    let mut rng = Random::seed_from_u64(1);
    let mut neighbors = neighbors(6);
    let source = link_up(&mut neighbors, &mut rng, 1, 2);
    let (message, _) = large(1, 4);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, source, &message, &mut out);
    let mut last = Mono::ZERO;
    while all.manifest(&message.id).is_some() {
        last = wait(&mut all, &neighbors).0;
    }
    assert!(last >= Duration::from_secs(60));
    let lost: Vec<_> = all.lost.iter().map(|lost| lost.id).collect();
    assert_eq!(lost, [message.id]);
}

#[test]
fn a_slow_source_is_replaced_by_a_neighbour_that_has_all_of_it() {
    let nobody = neighbors(6);
    let (message, _) = large(1, 64);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    let complete = request(&message, Vec::new());
    assert!(all.on_request(SECOND, OTHER, &complete, &mut out).done);
    out.clear();
    let mut now = SECOND;
    for index in 0..64 {
        now += SECOND * 39 / 10;
        all.on_chunk(now, &nobody, FIRST, chunk(&message, index), &mut out);
        all.on_timeout(now, &nobody, &|_| false, false, &mut out);
        if asked(&mut out).iter().any(|(link, _)| *link == OTHER) {
            assert!(now < SECOND * 40, "{now:?}");
            return;
        }
    }
    panic!("the slow one was asked to the end");
}

/// An attacker reports that it has the complete message, and then sends as slowly as it can.
#[test]
fn a_source_that_is_slower_than_the_one_before_is_replaced_by_that() {
    let nobody = neighbors(6);
    let (message, _) = large(1, 400);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.on_request(Mono::ZERO, OTHER, &request(&message, Vec::new()), &mut out);
    let (mut now, mut source, mut index, mut changes) = (Mono::ZERO, FIRST, 0, Vec::new());
    while index < 399 {
        now += if source == FIRST {
            SECOND / 4
        } else {
            SECOND * 39 / 10
        };
        all.on_chunk(now, &nobody, FIRST, chunk(&message, index), &mut out);
        index += 1;
        if let Some((link, _)) = asked(&mut out).last()
            && *link != source
        {
            source = *link;
            changes.push(source);
        }
    }
    assert_eq!(changes, [OTHER, FIRST]);
    assert!(now < SECOND * 150, "{now:?}");
}

#[test]
fn a_late_piece_of_a_message_whose_sources_are_all_gone_does_no_harm() {
    let nobody = neighbors(6);
    let (message, _) = large(1, 400);
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    all.on_request(Mono::ZERO, OTHER, &request(&message, Vec::new()), &mut out);
    for (index, now) in [(0, 1), (1, 31)] {
        all.on_chunk(
            SECOND * now,
            &nobody,
            FIRST,
            chunk(&message, index),
            &mut out,
        );
    }
    assert_eq!(asked(&mut out).last().map(|(link, _)| *link), Some(OTHER));
    for link in [FIRST, OTHER] {
        all.forget_link(SECOND * 32, link);
    }
    let taken = all.on_chunk(SECOND * 62, &nobody, FIRST, chunk(&message, 2), &mut out);
    assert!(!taken.rejected && !taken.duplicate && taken.whole.is_none());
}

/// No other neighbour has all pieces yet.
#[test]
fn a_slow_source_is_replaced_by_the_author() {
    let mut rng = Random::seed_from_u64(2);
    let mut neighbors = neighbors(6);
    let author = link_up(&mut neighbors, &mut rng, 3, 2);
    let (mut message, _) = large(1, 400);
    Arc::get_mut(&mut message).unwrap().origin = neighbors.up_peer(author).unwrap();
    let (mut all, mut out) = (LargeMessages::default(), Vec::new());
    all.offer(Mono::ZERO, FIRST, &message, &mut out);
    let (mut now, mut source) = (Mono::ZERO, FIRST);
    for index in 0..399 {
        now += if source == FIRST {
            SECOND * 39 / 10
        } else {
            SECOND / 10
        };
        all.on_chunk(now, &neighbors, FIRST, chunk(&message, index), &mut out);
        source = asked(&mut out).last().map_or(source, |(link, _)| *link);
    }
    assert_eq!(source, author);
    assert!(now < SECOND * 100, "{now:?}");
}

#[test]
fn refusals_do_not_end_a_download_while_further_links_are_expected() {
    let mut neighbors = neighbors(6);
    let link = link_up(&mut neighbors, &mut Random::seed_from_u64(1), 1, 2);
    let (message, mut all) = (large(1, 8).0, LargeMessages::default());
    all.offer(Mono::ZERO, link, &message, &mut Vec::new());
    let mut now = Mono::ZERO;
    for expects_links in [true, false] {
        for _ in 0..30 {
            all.on_refusal(now, &neighbors, link, &message.id);
            now += SECOND;
            if expects_links {
                all.await_links(now);
            }
            all.on_timeout(now, &neighbors, &|_| false, false, &mut Vec::new());
        }
        assert_eq!(all.has(&message.id), expects_links);
    }
}
