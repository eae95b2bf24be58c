//! Tries each rule with a time just below and just above its threshold.

use std::time::Duration;

use easypeers_proto::PeerId;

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
    for (is_hidden, stall) in [(false, STALL), (true, HIDDEN_STALL)] {
        assert_eq!(pause_after(stall, is_hidden), None);
        assert_eq!(
            pause_after(stall + TICK, is_hidden),
            Some(Pause::Stall(stall + TICK))
        );
        assert_eq!(
            pause_after(LONG_SLEEP + 299 * TICK, is_hidden),
            Some(Pause::Sleep)
        );
        assert_eq!(
            pause_after(LONG_SLEEP + 300 * TICK, is_hidden),
            Some(Pause::LongSleep)
        );
    }
    assert!(matches!(
        pause_after(SLEEP + 300 * TICK, false),
        Some(Pause::Stall(_))
    ));
    assert_eq!(pause_after(SLEEP + 301 * TICK, false), Some(Pause::Sleep));
}

const UNANSWERED: CheckFacts = CheckFacts {
    answered_at: Duration::ZERO,
    reported_at: None,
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
    assert_eq!(check.poll(START + SELF_CHECK - TICK, UNANSWERED), None);
    assert!(!check.is_in_doubt(START + SELF_CHECK - TICK));
    assert_eq!(
        check.poll(START + SELF_CHECK, UNANSWERED),
        Some(Remedy::ReplaceLinks)
    );
    assert!(check.is_in_doubt(START + SELF_CHECK));
    assert_eq!(check.poll(START + 2 * SECOND, ANSWERED), None);
    assert!(!check.is_in_doubt(START + 2 * SECOND));
    assert_eq!(
        check.poll(START + 3 * SECOND, ANSWERED),
        Some(Remedy::CloseLinks(START))
    );
    assert_eq!(check.deadline(), None);
}

#[test]
fn a_long_stall_costs_the_rank_unless_a_neighbour_answers_without_a_report() {
    let reported = CheckFacts {
        reported_at: Some(START),
        ..ANSWERED
    };
    for (facts, after, remedy) in [
        (ANSWERED, TICK, None),
        (reported, TICK, Some(Remedy::Resynchronize(Cause::Stall))),
        (UNANSWERED, SELF_CHECK - TICK, None),
        (
            UNANSWERED,
            SELF_CHECK,
            Some(Remedy::Resynchronize(Cause::Stall)),
        ),
    ] {
        let mut check = check_after(Cause::Stall, Duration::ZERO);
        assert!(check.is_in_doubt(START));
        assert_eq!(check.poll(START + after, facts), remedy);
    }
}

#[test]
fn another_member_list_on_a_new_link_counts_only_after_a_long_silence() {
    for (after, remedy) in [
        (SECOND - TICK, None),
        (SECOND, Some(Remedy::Resynchronize(Cause::Stall))),
    ] {
        let mut check = check_after(Cause::Stall, SECOND);
        check.on_other_list(START + after, START + after);
        assert_eq!(check.poll(START + after, ANSWERED), remedy);
    }
}

#[test]
fn another_member_list_counts_sooner_if_the_tracker_is_back_too_late_to_void_its_hint() {
    let resynchronize = Some(Remedy::Resynchronize(Cause::TrackerLost));
    for (back_after, remedy) in [
        (HINTED_REMOVAL - TICK, None),
        (HINTED_REMOVAL, resynchronize),
    ] {
        let mut check = check_after(Cause::TrackerLost, SLEEP);
        check.on_tracker_broken();
        let linked_at = START + 3 * SECOND;
        assert_eq!(
            check.poll(START + back_after, UNANSWERED),
            Some(Remedy::ReplaceLinks)
        );
        check.on_other_list(linked_at, linked_at);
        assert_eq!(check.poll(linked_at, ANSWERED), remedy);
    }
}

#[test]
fn a_report_after_a_short_stall_costs_the_rank_only_if_the_socket_has_broken() {
    let reported = CheckFacts {
        reported_at: Some(START),
        ..ANSWERED
    };
    let resynchronize = Some(Remedy::Resynchronize(Cause::Stall));
    for (stall, has_broken, remedy) in [
        (HINTED_REMOVAL, true, resynchronize),
        (HINTED_REMOVAL - TICK, true, None),
        (SLEEP - TICK, false, None),
    ] {
        let mut check = check_after(Cause::Stall, SLEEP.saturating_sub(stall));
        if has_broken {
            check.on_tracker_broken();
        }
        assert_eq!(check.poll(START, reported), remedy);
    }
}

#[test]
fn a_hidden_neighbour_is_listed_for_twelve_seconds_after_its_socket_has_broken() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, SECOND);
    assert!(absences.ignores_hint(START, BEN, 7));
    let reported_at = START + 5 * SECOND;
    let patience = absences.patience_with(reported_at, BEN).unwrap();
    assert!(absences.excuse(reported_at, BEN, 7, patience));
    assert!(absences.on_lost(START + 10 * SECOND, BEN, 7));
    assert_eq!(absences.deadline(), Some(START + AWAY));
    assert_eq!(absences.overdue(START + AWAY - TICK), []);
    assert_eq!(absences.overdue(START + AWAY), [BEN]);
}

#[test]
fn a_silence_during_our_own_interruption_does_not_count_unless_the_page_is_overdue() {
    for (silence, patience) in [(AWAY - TICK, Some(AWAY)), (AWAY, None)] {
        let mut absences = Absences::default();
        absences.on_hidden(START, BEN, SECOND);
        let now = START + SECOND + silence;
        absences.on_own_interruption(now);
        assert_eq!(absences.patience_with(now, BEN), patience);
    }
}

#[test]
fn a_page_that_is_visible_again_gets_no_patience() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, SECOND);
    absences.on_hidden(START, BEN, Duration::ZERO);
    assert!(!absences.ignores_hint(START, BEN, 7));
    assert_eq!(absences.patience_with(START, BEN), None);
    assert!(!absences.on_lost(START, BEN, 7));
}

#[test]
fn a_liar_gets_one_bounded_excuse_of_each_kind_for_an_incarnation() {
    let mut absences = Absences::default();
    absences.on_hidden(START, BEN, 1000 * SECOND);
    assert_eq!(absences.patience_with(START, BEN), Some(AWAY));
    assert!(absences.excuse(START, BEN, 7, 1000 * SECOND));
    assert!(absences.on_lost(START, BEN, 7));
    assert!(!absences.excuse(START + 11 * SECOND, BEN, 7, AWAY));
    assert_eq!(absences.deadline(), Some(START + AWAY));
    assert!(absences.excuse(START + 11 * SECOND, BEN, 7, Duration::ZERO));
    assert!(!absences.excuse(START + 13 * SECOND, BEN, 7, Duration::ZERO));
    assert_eq!(absences.deadline(), Some(START + 11 * SECOND + RETURN));
}

#[test]
fn a_timer_that_fires_late_extends_an_absence_once() {
    for (lateness, waits_again) in [(HIDDEN_STALL - TICK, false), (HIDDEN_STALL, true)] {
        let mut absences = Absences::default();
        absences.excuse(START, BEN, 7, AWAY);
        assert!(absences.on_lost(START, BEN, 7));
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
    let mut watch = Watch::default();
    let heard_at = START + 5 * SECOND;
    assert_eq!(watch.lease_renewed_at(START, heard_at), heard_at);
    watch.on_reported(START + 2 * SECOND);
    assert_eq!(watch.lease_renewed_at(START, heard_at), START + 1500 * TICK);
    assert_eq!(
        watch.lease_renewed_at(START + 3 * SECOND, heard_at),
        heard_at
    );
}

#[test]
fn the_notice_of_a_removal_counts_only_for_the_rank_that_was_without_its_tracker() {
    for (had_rank, has_resynchronized, counts) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let mut watch = Watch::default();
        watch.on_tracker_lost(START, had_rank);
        if has_resynchronized {
            watch.on_resynchronize();
        }
        watch.on_removed(START + 20 * SECOND);
        assert_eq!(watch.take_removal(), counts);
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
