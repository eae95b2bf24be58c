//! The order of frames, and which are dropped.

use super::*;

const ALICE: Source = Some([1; 20]);
const BOB: Source = Some([2; 20]);

fn frame(byte: u8, len: usize) -> Arc<Vec<u8>> {
    vec![byte; len].into()
}

/// The first bytes of the frames in the order in which they are written, and how often each.
async fn drain(outbox: &Outbox) -> Vec<(u8, usize)> {
    outbox.close(None);
    let mut all = Vec::new();
    while let Some(batch) = outbox.take().await {
        all.extend(batch);
    }
    let (mut frames, mut left) = (Vec::<(u8, usize)>::new(), &all[..]);
    while let Some((head, rest)) = left.split_first_chunk::<4>() {
        let length = u32::from_be_bytes(*head) as usize;
        let byte = rest[2];
        match frames.last_mut() {
            Some((last, count)) if *last == byte => *count += 1,
            _ => frames.push((byte, 1)),
        }
        left = &rest[length..];
    }
    frames
}

#[tokio::test]
async fn frames_go_out_under_the_receivers_number_and_the_goodbye_last() {
    let outbox = Outbox::default();
    outbox.push_raw(vec![9; 3]);
    outbox.set_number(7);
    assert_eq!(outbox.push(Class::Own, None, frame(1, 2)), 0);
    assert_eq!(outbox.unsent(), 5);
    outbox.close(Some(frame(2, 1)));
    assert_eq!(outbox.push(Class::Own, None, frame(3, 2)), 0, "closed");
    let expected = [9, 9, 9, 0, 0, 0, 4, 20, 7, 1, 1, 0, 0, 0, 3, 20, 7, 2];
    assert_eq!(outbox.take().await.unwrap(), expected);
    assert_eq!(outbox.take().await, None);
    assert_eq!(outbox.unsent(), expected.len());
    outbox.set_under_way(0);
    assert_eq!(outbox.unsent(), 0);
}

#[tokio::test]
async fn small_frames_overtake_large_ones_but_do_not_hold_them_up() {
    let outbox = Outbox::default();
    for _ in 0..2 {
        assert_eq!(outbox.push(Class::OwnBulk, ALICE, frame(1, 60_000)), 0);
    }
    for _ in 0..300 {
        assert_eq!(outbox.push(Class::Own, None, frame(2, 1000)), 0);
    }
    assert_eq!(outbox.push(Class::Control, None, frame(3, 10)), 0);
    let order = drain(&outbox).await;
    assert_eq!(order, [(3, 1), (2, 132), (1, 1), (2, 132), (1, 1), (2, 36)]);
}

#[tokio::test]
async fn a_question_about_broadcasts_overtakes_none_of_them() {
    let outbox = Outbox::default();
    let push = |class, source, byte, length| {
        assert_eq!(outbox.push(class, source, frame(byte, length)), 0);
    };
    push(Class::OwnBulk, ALICE, 1, 20_000);
    for _ in 0..200 {
        push(Class::Own, None, 2, 1000);
    }
    push(Class::OwnBulk, ALICE, Ping::KIND, 20);
    assert_eq!(
        drain(&outbox).await,
        [(2, 132), (1, 1), (2, 68), (Ping::KIND, 1)]
    );
}

#[tokio::test]
async fn large_messages_take_turns() {
    let outbox = Outbox::default();
    for _ in 0..8 {
        assert_eq!(
            outbox.push(Class::ForwardedBulk, ALICE, frame(1, 16_384)),
            0
        );
    }
    for _ in 0..2 {
        assert_eq!(outbox.push(Class::Control, BOB, frame(2, 65_536)), 0);
    }
    assert_eq!(drain(&outbox).await, [(1, 4), (2, 1), (1, 4), (2, 1)]);
}

#[tokio::test]
async fn what_matters_least_is_dropped_first() {
    const QUARTER: u64 = 16;
    let outbox = Outbox::default();
    let push = |count, class, source, byte| -> u64 {
        let frames = (0..count).map(|_| frame(byte, MAX_BYTES / 64));
        frames.map(|frame| outbox.push(class, source, frame)).sum()
    };
    for (byte, class, source) in [
        (1, Class::Own, None),
        (2, Class::Forwarded, None),
        (3, Class::ForwardedBulk, ALICE),
        (4, Class::ForwardedBulk, ALICE),
    ] {
        assert_eq!(push(QUARTER, class, source, byte), 0);
    }
    assert_eq!(
        push(QUARTER, Class::Own, None, 5),
        QUARTER,
        "the older bulk"
    );
    let bulk = push(QUARTER, Class::ForwardedBulk, BOB, 6);
    assert_eq!(bulk, QUARTER, "the other one");
    assert_eq!(push(QUARTER, Class::Control, None, 7), 0);
    assert_eq!(push(2 * QUARTER, Class::OwnBulk, BOB, 8), 2 * QUARTER);
    assert_eq!(push(QUARTER, Class::Forwarded, None, 9), QUARTER);
    assert_eq!(push(1, Class::OwnBulk, BOB, 8), 1, "the oldest of them");
    let kept = drain(&outbox).await.into_iter();
    let kept = kept.fold([0; 10], |mut kept, (byte, count)| {
        kept[usize::from(byte)] += count;
        kept
    });
    assert_eq!(kept, [0, 16, 0, 0, 0, 16, 0, 16, 32, 0]);
}

#[tokio::test]
async fn who_sends_most_loses_first() {
    let outbox = Outbox::default();
    let bulk = |source, byte| {
        let frame = frame(byte, MAX_BYTES / 64);
        outbox.push(Class::ForwardedBulk, source, frame)
    };
    assert_eq!(bulk(BOB, 2), 0);
    let dropped: u64 = (0..200).map(|_| bulk(ALICE, 1)).sum();
    assert_eq!(dropped, 200 - 63);
    assert!(drain(&outbox).await.contains(&(2, 1)));
}

#[tokio::test]
async fn a_sender_of_direct_messages_cannot_take_the_room_of_others() {
    let outbox = Outbox::default();
    let dropped: u64 = (0..100)
        .map(|_| {
            outbox.push(
                Class::Control,
                ALICE,
                frame(1, MAX_DIRECT_BYTES_PER_SOURCE / 20),
            )
        })
        .sum();
    assert_eq!(dropped, 80);
    assert_eq!(
        outbox.push(
            Class::Control,
            BOB,
            frame(2, MAX_DIRECT_BYTES_PER_SOURCE / 20)
        ),
        0
    );
    let strangers = (3..=255u8).map(|at| Some([at; 20]));
    let dropped: u64 = strangers
        .map(|stranger| {
            outbox.push(
                Class::Control,
                stranger,
                frame(3, MAX_DIRECT_BYTES_PER_SOURCE / 20),
            )
        })
        .sum();
    assert_eq!(dropped, 253 - (8 * 20 - 21), "names cost nothing");
}

#[tokio::test]
async fn broadcasts_leave_room_for_direct_messages_of_their_author() {
    let outbox = Outbox::default();
    for _ in 0..200 {
        assert_eq!(outbox.push(Class::OwnBulk, ALICE, frame(1, 10_000)), 0);
    }
    assert_eq!(outbox.push(Class::Control, ALICE, frame(2, 100)), 0);
}

#[tokio::test]
async fn a_neighbour_that_invents_senders_leaves_room_and_turns_for_others() {
    let outbox = Outbox::default();
    let dropped: u64 = (0..=255u8)
        .map(|at| {
            let source = Some(relayed(LinkId(1), [at; 20]));
            outbox.push(Class::Control, source, frame(1, BYTES_PER_TURN))
        })
        .sum();
    assert_eq!(dropped, 256 - 64, "half of the room");
    for (link, byte) in [(2, 2), (3, 3)] {
        let source = Some(relayed(LinkId(link), [0; 20]));
        assert_eq!(
            outbox.push(Class::Control, source, frame(byte, BYTES_PER_TURN)),
            0
        );
    }
    let order = drain(&outbox).await;
    assert_eq!(order, [(1, 1), (2, 1), (1, 1), (3, 1), (1, 62)]);
}

#[tokio::test]
async fn control_is_kept_and_bounded() {
    let outbox = Outbox::default();
    let dropped: u64 = (0..2 * MAX_FRAMES)
        .map(|_| outbox.push(Class::Control, None, frame(1, 1)))
        .sum();
    assert_eq!(dropped, MAX_FRAMES as u64);
}

#[tokio::test]
async fn held_frames_leave_with_the_next_urgent_one_or_when_they_are_released() {
    use futures_util::FutureExt;
    let outbox = Outbox::default();
    let written = || {
        outbox
            .take()
            .now_or_never()
            .flatten()
            .map(|frames| frames.len())
    };
    assert_eq!(outbox.hold(Class::Own, frame(1, 4)), 0);
    assert_eq!(written(), None);
    assert_eq!(outbox.push(Class::Control, None, frame(2, 4)), 0);
    assert_eq!(written(), Some(20));
    assert_eq!(outbox.hold(Class::Forwarded, frame(1, 4)), 0);
    assert_eq!(written(), None);
    outbox.release();
    assert_eq!(written(), Some(10));
    assert_eq!(outbox.hold(Class::Forwarded, frame(1, MAX_HELD_BYTES)), 0);
    assert!(written().is_some(), "it fills packets by itself");
    assert_eq!(outbox.hold(Class::Own, frame(1, 4)), 0);
    outbox.close(None);
    assert_eq!(written(), Some(10));
}
