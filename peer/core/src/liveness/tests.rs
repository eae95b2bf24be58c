//! Tries each rule with a time just below and just above its threshold.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Away;

use super::deadlines::{
    AWAY, HIDDEN_STALL, HINTED_REMOVAL, LONG_SLEEP, RETURN, SELF_CHECK, SLEEP, STALL,
};
use super::*;
use crate::stretch::Stretch;
use crate::testing::clocks;

const BEN: PeerId = PeerId::new([2; 20]);
const SECOND: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(1);
const START: Duration = Duration::from_secs(100);

/// What a host notices whose next turn comes after this gap, and was due after 0.3 s.
fn pause_after(gap: Duration, is_hidden: bool) -> Option<Pause> {
    let mut detector = SleepDetector::default();
    let turn_end = TurnEnd {
        due: Some(START + 300 * TICK),
        has_documents: false,
        hidden_tab_lateness: is_hidden.then_some(SECOND),
        is_linked: true,
        is_host: true,
        has_company: true,
        lease_end: None,
        stretch: Stretch::default(),
    };
    detector.on_turn_end(clocks(START), turn_end);
    let is_sure = clocks(START + gap).wall_ms <= detector.sure_until_ms();
    let pause = detector.detect(clocks(START + gap));
    assert_eq!(is_sure, pause.is_none());
    pause
}

#[test]
fn a_gap_is_nothing_a_stall_a_sleep_or_a_long_sleep() {
    let since_ms = clocks(START).wall_ms;
    let sleep = |is_long| Some(Pause::Sleep { since_ms, is_long });
    for (is_hidden, stall) in [(false, STALL), (true, HIDDEN_STALL)] {
        assert_eq!(pause_after(stall, is_hidden), None);
        assert_eq!(
            pause_after(stall + TICK, is_hidden),
            Some(Pause::Stall(stall + TICK))
        );
        assert_eq!(
            pause_after(LONG_SLEEP + 299 * TICK, is_hidden),
            sleep(false)
        );
        assert_eq!(pause_after(LONG_SLEEP + 300 * TICK, is_hidden), sleep(true));
    }
    assert!(matches!(
        pause_after(SLEEP + 300 * TICK, false),
        Some(Pause::Stall(_))
    ));
    assert_eq!(pause_after(SLEEP + 301 * TICK, false), sleep(false));
}

const UNANSWERED: CheckFacts = CheckFacts {
    answered_at: Duration::ZERO,
    has_links: true,
    is_alone: false,
    has_tracker: true,
};

const ANSWERED: CheckFacts = CheckFacts {
    answered_at: START,
    ..UNANSWERED
};

fn check_after(cause: Cause, until_long: Duration) -> SelfCheck {
    let mut check = SelfCheck::default();
    let times = CheckTimes {
        wait: SELF_CHECK,
        until_long,
        until_hinted: until_long.saturating_sub(SLEEP.saturating_sub(HINTED_REMOVAL)),
    };
    assert!(check.begin(START, cause, times));
    check
}

#[test]
fn a_lost_tracker_causes_doubt_only_when_the_answer_is_overdue() {
    let mut check = check_after(Cause::TrackerLost, SLEEP);
    assert_eq!(
        check.poll(START + SELF_CHECK - TICK, UNANSWERED, None),
        None
    );
    assert!(!check.is_in_doubt(START + SELF_CHECK - TICK));
    assert_eq!(
        check.poll(START + SELF_CHECK, UNANSWERED, None),
        Some(Verdict::ReplaceLinks)
    );
    assert!(check.is_in_doubt(START + SELF_CHECK));
    assert_eq!(check.poll(START + 2 * SECOND, ANSWERED, None), None);
    assert!(!check.is_in_doubt(START + 2 * SECOND));
    assert_eq!(
        check.poll(START + 3 * SECOND, ANSWERED, None),
        Some(Verdict::CloseLinks(START))
    );
    assert_eq!(check.deadline(), None);
}

#[test]
fn a_long_stall_costs_the_rank_unless_a_neighbour_answers_without_a_report() {
    let resynchronize = Some(Verdict::Resynchronize(ResyncReason::Slept));
    for (facts, reported_at, after, verdict) in [
        (ANSWERED, None, TICK, None),
        (ANSWERED, Some(START), TICK, resynchronize),
        (UNANSWERED, None, SELF_CHECK - TICK, None),
        (UNANSWERED, None, SELF_CHECK, resynchronize),
    ] {
        let mut check = check_after(Cause::Stall, Duration::ZERO);
        assert!(check.is_in_doubt(START));
        assert_eq!(check.poll(START + after, facts, reported_at), verdict);
    }
}

#[test]
fn another_member_list_on_a_new_link_counts_only_after_a_long_silence() {
    for (after, verdict) in [
        (SECOND - TICK, None),
        (SECOND, Some(Verdict::Resynchronize(ResyncReason::Slept))),
    ] {
        let mut check = check_after(Cause::Stall, SECOND);
        check.on_other_list(START + after, START + after);
        assert_eq!(check.poll(START + after, ANSWERED, None), verdict);
    }
}

#[test]
fn another_member_list_counts_sooner_if_the_tracker_is_back_too_late_to_void_its_hint() {
    let resynchronize = Some(Verdict::Resynchronize(ResyncReason::LinksLost));
    for (back_after, verdict) in [
        (HINTED_REMOVAL - TICK, None),
        (HINTED_REMOVAL, resynchronize),
    ] {
        let mut check = check_after(Cause::TrackerLost, SLEEP);
        check.on_tracker_broken();
        let linked_at = START + 3 * SECOND;
        assert_eq!(
            check.poll(START + back_after, UNANSWERED, None),
            Some(Verdict::ReplaceLinks)
        );
        check.on_other_list(linked_at, linked_at);
        assert_eq!(check.poll(linked_at, ANSWERED, None), verdict);
    }
}

#[test]
fn a_report_after_a_short_stall_costs_the_rank_only_if_the_socket_has_broken() {
    let resynchronize = Some(Verdict::Resynchronize(ResyncReason::Slept));
    for (stall, has_broken, verdict) in [
        (HINTED_REMOVAL, true, resynchronize),
        (HINTED_REMOVAL - TICK, true, None),
        (SLEEP - TICK, false, None),
    ] {
        let mut check = check_after(Cause::Stall, SLEEP.saturating_sub(stall));
        if has_broken {
            check.on_tracker_broken();
        }
        assert_eq!(check.poll(START, ANSWERED, Some(START)), verdict);
    }
}

/// How much longer Ben is listed if he is reported now.
fn patience(absences: &mut Absences, now: Mono) -> Option<Duration> {
    match absences.excuse_if_hidden(now, BEN, 7)? {
        Verdict::Excuse(away, None) => Some(Duration::from_millis(away.remaining_ms)),
        verdict => panic!("{verdict:?}"),
    }
}

/// Excuses Ben, and returns whether that is news.
fn excuse(absences: &mut Absences, now: Mono, remaining: Duration) -> bool {
    (absences.on_away(now, Away::new(BEN, 7, ms(remaining)), None)).is_some()
}

fn is_away_when_lost(absences: &mut Absences, now: Mono) -> bool {
    absences.on_lost(now, BEN, 7);
    absences.away().contains_key(&BEN)
}

#[test]
fn a_hidden_neighbour_is_listed_for_twelve_seconds_after_its_socket_has_broken() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, SECOND);
    assert!(absences.ignores_hint(START, BEN, 7));
    assert!(patience(&mut absences, START + 5 * SECOND).is_some());
    assert!(is_away_when_lost(&mut absences, START + 10 * SECOND));
    assert_eq!(absences.deadline(), Some(START + AWAY));
    assert_eq!(absences.overdue(START + AWAY - TICK), []);
    assert_eq!(absences.overdue(START + AWAY), [BEN]);
}

#[test]
fn a_silence_during_our_own_interruption_does_not_count_unless_the_page_is_overdue() {
    for (silence, expected) in [(AWAY - TICK, Some(AWAY)), (AWAY, None)] {
        let mut absences = Absences::default();
        absences.on_hidden(START, BEN, SECOND);
        let now = START + SECOND + silence;
        absences.on_own_interruption(now);
        assert_eq!(patience(&mut absences, now), expected);
    }
}

#[test]
fn a_page_that_is_visible_again_gets_no_patience() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, SECOND);
    absences.on_hidden(START, BEN, Duration::ZERO);
    assert!(!absences.ignores_hint(START, BEN, 7));
    assert_eq!(patience(&mut absences, START), None);
    assert!(!is_away_when_lost(&mut absences, START));
}

#[test]
fn a_liar_gets_one_bounded_excuse_of_each_kind_for_an_incarnation() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, 1000 * SECOND);
    assert_eq!(patience(&mut absences, START), Some(AWAY));
    let mut absences = Absences::default();
    assert!(excuse(&mut absences, START, 1000 * SECOND));
    assert!(is_away_when_lost(&mut absences, START));
    assert!(!excuse(&mut absences, START + 11 * SECOND, AWAY));
    assert_eq!(absences.deadline(), Some(START + AWAY));
    assert!(excuse(&mut absences, START + 11 * SECOND, Duration::ZERO));
    assert!(!excuse(&mut absences, START + 13 * SECOND, Duration::ZERO));
    assert_eq!(absences.deadline(), Some(START + 11 * SECOND + RETURN));
}

#[test]
fn a_timer_that_fires_late_extends_an_absence_once() {
    for (lateness, waits_again) in [(HIDDEN_STALL - TICK, false), (HIDDEN_STALL, true)] {
        let mut absences = Absences::default();
        excuse(&mut absences, START, AWAY);
        assert!(is_away_when_lost(&mut absences, START));
        let woken = START + AWAY + lateness;
        assert_eq!(absences.overdue(woken).is_empty(), waits_again);
        if waits_again {
            assert_eq!(absences.deadline(), Some(woken + RETURN));
            assert_eq!(absences.overdue(woken + 60 * SECOND), [BEN]);
        }
    }
}

#[test]
fn a_hidden_page_falls_silent_after_half_a_minute() {
    let mut absences = Absences::default();
    let told = (0..600).filter_map(|second| absences.set_hidden(START + second * SECOND, true));
    assert_eq!(told.count(), 31);
    assert_eq!(absences.deadline(), None);
    assert_eq!(
        absences.set_hidden(START + 600 * SECOND, false),
        Some(Duration::ZERO)
    );
    assert_eq!(absences.set_hidden(START + 601 * SECOND, false), None);
}

#[test]
fn any_frame_renews_a_lease_until_a_report_has_arrived() {
    let mut liveness = Liveness::default();
    let heard_at = START + 5 * SECOND;
    assert_eq!(liveness.lease_renewed_at(START, heard_at), heard_at);
    liveness.handle(clocks(START + 2 * SECOND), Event::Reported);
    assert_eq!(
        liveness.lease_renewed_at(START, heard_at),
        START + 1500 * TICK
    );
    assert_eq!(
        liveness.lease_renewed_at(START + 3 * SECOND, heard_at),
        heard_at
    );
}

#[test]
fn the_notice_of_a_removal_counts_only_for_the_rank_that_was_without_its_tracker() {
    for (has_rank_to_lose, has_resynchronized, counts) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let mut liveness = Liveness::default();
        liveness.handle(clocks(START), Event::TrackerLost { has_rank_to_lose });
        if has_resynchronized {
            liveness.handle(clocks(START), Event::Resynchronized);
        }
        let verdict = liveness.handle(clocks(START + 20 * SECOND), Event::Removed);
        assert_eq!(
            verdict,
            counts.then_some(Verdict::Resynchronize(ResyncReason::TakenForCrashed))
        );
    }
}

#[test]
fn an_answer_condemns_only_a_silent_link_from_before_the_check() {
    let check = check_after(Cause::Stall, SECOND);
    let (before, soon) = (START - TICK, START + 100 * TICK);
    assert!(check.suspects_link(before, soon, true));
    assert!(!check.suspects_link(before, soon, false));
    assert!(!check.suspects_link(before, START + SECOND, true));
    assert!(!check.suspects_link(soon, soon, true));
}
