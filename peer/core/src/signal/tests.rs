use super::attempts::OPENING_TIMEOUT;
use super::offers::MAX_POOLED_OFFERS;
use super::*;

const ME: PeerId = PeerId::new([0; 20]);
const TRACKER: TrackerId = TrackerId::new(0);

const fn s(seconds: u64) -> Mono {
    Duration::from_secs(seconds)
}

const fn peer(number: u8) -> PeerId {
    PeerId::new([number; 20])
}

fn signal() -> Signal {
    with_seed(1)
}

fn with_seed(seed: u64) -> Signal {
    Signal::new(Settings {
        me: ME,
        has_password: true,
        seed,
    })
}

impl Signal {
    fn give(&mut self, now: Mono, input: Input) -> Vec<Output> {
        self.handle(now, input, |_| false);
        std::iter::from_fn(|| self.poll_output()).collect()
    }

    /// Announces, making the offers that it asks for.
    fn due(&mut self, now: Mono, want: usize) -> Vec<OfferId> {
        let mut out = self.give(
            now,
            Input::Due {
                tracker: TRACKER,
                offers_to_publish: want,
                open_links: 0,
            },
        );
        while let [Output::MakeOffer { .. }, ..] = out.as_slice() {
            let Output::MakeOffer { attempt } = out.remove(0) else {
                unreachable!()
            };
            let sdp = "offer".into();
            out.extend(self.give(now, Input::OfferMade { attempt, sdp }));
        }
        match out.as_slice() {
            [Output::Announce { offers, .. }] => offers.iter().map(|(id, _)| *id).collect(),
            other => panic!("{other:?}"),
        }
    }

    fn offer(&mut self, now: Mono, from: PeerId, number: u8) -> Vec<Output> {
        self.give(
            now,
            Input::Offer {
                via: Via::Tracker(TRACKER),
                peer: from,
                offer_id: OfferId::new([number; 20]),
                sdp: "theirs".to_owned(),
                acceptable_links: 6,
            },
        )
    }

    fn answer(&mut self, now: Mono, from: PeerId, offer_id: OfferId) -> Vec<Output> {
        self.give(
            now,
            Input::Answer {
                peer: from,
                offer_id,
                sdp: "answer".to_owned(),
            },
        )
    }
}

fn answering(out: &[Output]) -> AttemptId {
    match out {
        [Output::MakeAnswer { attempt, .. }] => *attempt,
        other => panic!("{other:?}"),
    }
}

#[test]
fn offers_are_reused_until_they_are_too_old() {
    let mut signal = signal();
    let first = signal.due(s(0), 6);
    assert_eq!(first.len(), 4);
    assert_eq!(signal.due(s(30), 6), first, "the same ones");
    assert_eq!(signal.due(s(30), 2), first, "there is no harm in too many");
    let later = signal.due(s(45), 6);
    assert_eq!(later.len(), 4);
    assert!(later.iter().all(|id| !first.contains(id)), "near their end");
    let [Output::Accept { peer: by, .. }] = &signal.answer(s(49), peer(1), first[0])[..] else {
        panic!("still good for an answer");
    };
    assert_eq!(*by, peer(1));
    let out = signal.give(s(51), Input::Timeout);
    assert!(
        out.len() == 3 && out.iter().all(|out| matches!(out, Output::Drop { .. })),
        "{out:?}"
    );
    assert!(signal.answer(s(51), peer(2), first[1]).is_empty());
}

#[test]
fn outdated_offers_are_made_anew() {
    let mut signal = signal();
    let first = signal.due(s(0), 6);
    let out = signal.give(s(1), Input::OffersOutdated);
    assert!(
        out.len() == first.len() && out.iter().all(|out| matches!(out, Output::Drop { .. })),
        "{out:?}"
    );
    assert!(signal.answer(s(2), peer(1), first[0]).is_empty());
    let later = signal.due(s(3), 6);
    assert!(later.iter().all(|id| !first.contains(id)));
}

#[test]
fn an_offer_that_was_not_taken_may_be_the_next_time() {
    let mut signal = signal();
    let attempt = answering(&signal.offer(s(0), peer(1), 1));
    signal.give(s(0), Input::AnswerFailed { attempt });
    assert!(signal.offer(s(1), peer(1), 2).is_empty(), "just failed");
    answering(&signal.offer(s(6), peer(1), 2));
    assert!(signal.offer(s(7), peer(1), 2).is_empty(), "answered once");
}

#[test]
fn the_first_answer_takes_the_offer() {
    let mut signal = signal();
    let offers = signal.due(s(0), 6);
    assert_eq!(signal.answer(s(1), peer(1), offers[0]).len(), 1);
    assert!(signal.answer(s(1), peer(2), offers[0]).is_empty());
    assert!(signal.answer(s(1), ME, offers[1]).is_empty());
    assert_eq!(
        signal.due(s(15), 1),
        offers[1..],
        "the others are still there"
    );
}

#[test]
fn an_exchange_that_got_lost_in_the_mesh_does_not_hold_up_the_tracker() {
    let (peer, offer_id) = (peer(1), OfferId::new([9; 20]));
    let theirs = Input::Offer {
        via: Via::Mesh,
        peer,
        offer_id,
        sdp: "theirs".to_owned(),
        acceptable_links: 6,
    };
    for exchange in [Input::Invite { peer, offer_id }, theirs] {
        let mut signal = signal();
        signal.give(s(0), exchange);
        assert!(signal.expects_link());
        assert_eq!(signal.due(s(1), 1).len(), 1);
        answering(&signal.offer(s(1), peer, 1));
        assert!(signal.offer(s(2), peer, 2).is_empty(), "one is under way");
    }
}

#[test]
fn an_ignored_answer_holds_up_our_own_offer_for_five_seconds_only() {
    let mut signal = signal();
    let (attempt, sdp) = (answering(&signal.offer(s(0), peer(1), 1)), "ours".into());
    signal.give(s(0), Input::AnswerMade { attempt, sdp });
    assert!(signal.due(s(4), 1).is_empty());
    let offers = signal.due(s(5), 1);
    assert_eq!(offers.len(), 1);
    signal.answer(s(5), peer(2), offers[0]);
    assert!(signal.due(s(20), 1).is_empty(), "our own offer counts");
}

#[test]
fn a_full_peer_announces_without_making_offers() {
    let mut signal = signal();
    assert!(signal.due(s(0), 0).is_empty());
    assert_eq!(signal.due(s(0), 1).len(), 1);
}

#[test]
fn an_announce_does_not_wait_for_a_slow_offer() {
    let mut signal = signal();
    let due = Input::Due {
        tracker: TRACKER,
        offers_to_publish: 1,
        open_links: 0,
    };
    let out = signal.give(s(0), due);
    let [Output::MakeOffer { attempt }] = out[..] else {
        panic!("{out:?}");
    };
    assert_eq!(signal.poll_timeout(), Some(s(3)));
    let out = signal.give(s(3), Input::Timeout);
    assert!(
        matches!(&out[..], [Output::Announce { offers, .. }] if offers.is_empty()),
        "{out:?}"
    );
    let out = signal.give(s(20), Input::Timeout);
    assert_eq!(out, [Output::Drop { attempt }]);
    let sdp = "late".into();
    let out = signal.give(s(21), Input::OfferMade { attempt, sdp });
    assert_eq!(out, [Output::Drop { attempt }]);
}

#[test]
fn a_peer_has_one_attempt_at_a_time() {
    let mut signal = signal();
    let attempt = answering(&signal.offer(s(0), peer(1), 1));
    assert!(
        signal.offer(s(0), peer(1), 2).is_empty(),
        "one is under way"
    );
    let sdp = "ours".to_owned();
    let out = signal.give(s(1), Input::AnswerMade { attempt, sdp });
    assert!(matches!(out[..], [Output::SendAnswer { .. }]));
    assert!(signal.offer(s(1), peer(1), 1).is_empty(), "known");
}

#[test]
fn peers_that_are_admitted_never_use_the_answers_up() {
    // A developer reloads with a kept identity, or with a new one each time.
    for peers in [1, 200] {
        let mut signal = signal();
        for number in 0..200 {
            let (now, peer) = (s(1) * number.into() / 20, peer(1 + number % peers));
            let attempt = answering(&signal.offer(now, peer, number));
            signal.give(now, Input::AttemptOpened { attempt, peer });
        }
    }
}

#[test]
fn visitors_that_leave_before_their_second_link_is_up_cost_nothing() {
    let mut signal = signal();
    for number in 1..200 {
        let (now, peer) = (s(1) * number.into() / 20, peer(number));
        let attempt = answering(&signal.offer(now, peer, number));
        signal.on_admitted(peer);
        signal.on_goodbye(Mono::ZERO, peer);
        assert_eq!(signal.poll_output(), Some(Output::Drop { attempt }));
    }
}

#[test]
fn a_peer_whose_attempt_has_stalled_gets_one_more_answer() {
    // A peer that missed the answer repeats its offer. One that has restarted sends another.
    for next_offer in [1, 2] {
        let mut signal = signal();
        for (at, offer) in [(0, 1), (5, next_offer)] {
            let attempt = answering(&signal.offer(s(at), peer(1), offer));
            let sdp = "ours".to_owned();
            signal.give(s(at), Input::AnswerMade { attempt, sdp });
            assert!(signal.offer(s(at + 4), peer(1), next_offer).is_empty());
        }
        assert!(signal.offer(s(20), peer(1), 3).is_empty(), "two at most");
    }
}

#[test]
fn a_peer_that_failed_is_answered_later_each_time() {
    let mut signal = signal();
    let mut offer = 1;
    let mut try_at = |at, answers: bool| {
        offer += 1;
        let out = signal.offer(s(at), peer(1), offer);
        assert_eq!(!out.is_empty(), answers, "at {at} s");
        if answers {
            let attempt = answering(&out);
            signal.give(s(at), Input::AttemptFailed { attempt });
        }
    };
    for (at, answers) in [
        (0, true),
        (4, false),
        (5, true),
        (19, false),
        (20, true),
        (79, false),
        (80, true),
    ] {
        try_at(at, answers);
    }
}

#[test]
fn answers_are_bounded() {
    let mut signal = signal();
    let taken = (1..=20)
        .filter(|n| !signal.offer(s(0), peer(*n), *n).is_empty())
        .count();
    assert_eq!(taken, 6, "as many as links are wanted");
    for attempt in signal.attempts.overdue(Mono::MAX) {
        signal.give(s(1), Input::AnswerFailed { attempt });
    }
    let taken = (21..=40)
        .filter(|n| !signal.offer(s(2), peer(*n), *n).is_empty())
        .count();
    assert_eq!(taken, 4, "ten in a minute");
    assert!(signal.offer(s(3), ME, 50).is_empty());
}

#[test]
fn neighbours_are_not_answered() {
    let mut signal = signal();
    let input = |offer: u8| Input::Offer {
        via: Via::Tracker(TRACKER),
        peer: peer(1),
        offer_id: OfferId::new([offer; 20]),
        sdp: String::new(),
        acceptable_links: 6,
    };
    signal.handle(s(0), input(1), |_| true);
    assert_eq!(signal.poll_output(), None);
    signal.handle(s(0), input(2), |_| false);
    assert!(signal.poll_output().is_some());
}

/// Strangers that each guess once. Returns how many of them could.
fn guesses(signal: &mut Signal, now: Mono, strangers: std::ops::Range<u16>) -> usize {
    let could = strangers.filter(|number| {
        let mut stranger = [0xff; 20];
        stranger[..2].copy_from_slice(&number.to_be_bytes());
        let out = signal.offer(now, PeerId::new(stranger), 1);
        let [Output::MakeAnswer { attempt, .. }] = out[..] else {
            return false;
        };
        signal.give(now, Input::NotAdmitted { attempt });
        true
    });
    could.count()
}

#[test]
fn strangers_that_guess_are_slowed_and_members_are_not() {
    let mut signal = signal();
    let member = peer(200);
    let attempt = answering(&signal.offer(s(0), member, 200));
    signal.give(
        s(0),
        Input::AttemptOpened {
            attempt,
            peer: member,
        },
    );
    let minutes = (1..=60).map(|minute: u16| {
        let strangers = 10 * minute..10 * minute + 10;
        guesses(&mut signal, s(60 * u64::from(minute)), strangers)
    });
    let each_minute: Vec<usize> = minutes.collect();
    assert_eq!(each_minute[..2], [10, 10], "a burst");
    assert!(each_minute[3..].iter().all(|guesses| *guesses <= 2));
    assert!(each_minute.iter().sum::<usize>() <= 20 + 120);

    let now = s(3600);
    let public = signal.due(now, 1)[0];
    assert!(signal.offer(now, peer(100), 100).is_empty());
    assert!(signal.answer(now, peer(100), public).is_empty());
    let over_mesh = Input::Offer {
        via: Via::Mesh,
        peer: peer(101),
        offer_id: OfferId::new([101; 20]),
        sdp: String::new(),
        acceptable_links: 6,
    };
    answering(&signal.give(now, over_mesh));
    let taken = signal.answer(now, member, public);
    assert!(!taken.is_empty(), "the offer was still there");
    let later = signal.offer(s(3631), peer(102), 102);
    assert!(matches!(later.last(), Some(Output::MakeAnswer { .. })));
}

/// Inputs in any order keep the attempts bounded, and every attempt ends.
#[test]
fn random_inputs_keep_the_bounds() {
    for seed in 0..50 {
        let mut rng = Random::seed_from_u64(seed);
        let mut signal = with_seed(seed);
        let mut now = Mono::ZERO;
        let mut known: Vec<AttemptId> = Vec::new();
        let mut offers: Vec<OfferId> = Vec::new();
        for _ in 0..2_000 {
            now += Duration::from_millis(rng.random_range(0..2_000));
            let any = |rng: &mut Random, known: &[AttemptId]| {
                known
                    .get(rng.random_range(0..known.len().max(1)))
                    .copied()
                    .unwrap_or(AttemptId(9))
            };
            let by = peer(rng.random_range(0..12));
            let want = rng.random_range(0..7);
            let attempt = any(&mut rng, &known);
            let input = match rng.random_range(0..10) {
                0 => Input::Due {
                    tracker: TrackerId::new(rng.random_range(0..3)),
                    offers_to_publish: want,
                    open_links: 0,
                },
                1 => Input::OfferMade {
                    attempt,
                    sdp: "sdp".into(),
                },
                2 => Input::OfferFailed { attempt },
                3 => Input::Offer {
                    via: Via::Tracker(TRACKER),
                    peer: by,
                    offer_id: OfferId::new(rng.random()),
                    sdp: String::new(),
                    acceptable_links: want,
                },
                4 => Input::AnswerMade {
                    attempt,
                    sdp: String::new(),
                },
                5 => Input::Answer {
                    peer: by,
                    offer_id: offers.last().copied().unwrap_or(OfferId::new([0; 20])),
                    sdp: String::new(),
                },
                6 => Input::AttemptOpened { attempt, peer: by },
                7 => Input::AttemptFailed { attempt },
                8 => Input::NotAdmitted { attempt },
                _ => Input::Timeout,
            };
            for output in signal.give(now, input) {
                match output {
                    Output::MakeOffer { attempt } | Output::MakeAnswer { attempt, .. } => {
                        known.push(attempt);
                    }
                    Output::Announce { offers: sent, .. } => {
                        assert!(sent.len() <= 2 * MAX_POOLED_OFFERS, "seed {seed}");
                        offers.extend(sent.into_iter().map(|(id, _)| id));
                    }
                    _ => {}
                }
            }
            assert!(
                signal.attempts.len() <= 6 + 2 * MAX_POOLED_OFFERS,
                "seed {seed}"
            );
            let due = signal.poll_timeout();
            assert!(due.is_none_or(|due| due > now), "seed {seed}");
        }
        signal.give(now + OPENING_TIMEOUT, Input::Timeout);
        assert_eq!(signal.poll_timeout(), None, "seed {seed}");
    }
}

#[test]
fn the_mesh_cannot_cause_attempts_without_bound() {
    let mut signal = Signal::new(Settings {
        me: PeerId::new([0; 20]),
        has_password: true,
        seed: 1,
    });
    let mut made = 0;
    for number in 0..1000u16 {
        let mut id = [1; 20];
        id[..2].copy_from_slice(&number.to_be_bytes());
        let (peer, offer_id) = (PeerId::new(id), OfferId::new(id));
        signal.handle(Mono::ZERO, Input::Invite { peer, offer_id }, |_| false);
        while let Some(output) = signal.poll_output() {
            made += usize::from(matches!(output, Output::MakeOffer { .. }));
        }
    }
    assert_eq!(made, crate::budget::ATTEMPTS.in_all);
}
