//! What must hold in every state and at every step of the model.

use std::time::Duration;

use super::member::{Member, address};
use super::room::{Room, Step};

/// Every timer of a room has run out this long after its last mishap.
const MAX_SETTLING_TIME: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Violation {
    /// Linked members have exchanged their lists and compared their states, but name different hosts.
    Disagreement,
    /// A member is the host although it may lack what an earlier host wrote, or cannot host.
    StaleHost,
    /// A member has entered with a rank before that of a host to which it has a link that has not stalled.
    Displacement,
    /// A member has succeeded a host that has not stepped down.
    EarlyReplacement,
    /// A member has become the host although a neighbour that it lists is the host too.
    SecondHost,
    /// The mishaps have ended, but the room does not settle with one host that all members name.
    NoHost,
}

fn check(room: &Room, violation: Violation, is_violated: bool) -> Result<(), Violation> {
    let is_checked = room.setup.without.is_none_or(|it| it.1 == violation);
    match is_checked && is_violated {
        true => Err(violation),
        false => Ok(()),
    }
}

pub(super) fn check_state(room: &Room, steps: &[Step]) -> Result<(), Violation> {
    let is_settled = |it: &&Member| {
        it.is_in && (it.is_compared || !room.setup.uses_states) && it.awaits.is_none()
    };
    for a in room.awake().filter(is_settled) {
        for b in room.awake().filter(is_settled).filter(|it| it.at > a.at) {
            let third = |it: &Member| it.listed().find(|at| ![a.at, b.at].contains(at));
            let have_same_list = room.are_in_step(a.at, b.at) && third(a) == third(b);
            let disagree = a.election.host() != b.election.host();
            check(room, Violation::Disagreement, have_same_list && disagree)?;
        }
    }
    let is_stale = |it: &Member| {
        !it.can_host() || (room.setup.uses_states && (it.is_stale || !it.election.is_current()))
    };
    check(
        room,
        Violation::StaleHost,
        room.awake().any(|it| it.is_host() && is_stale(it)),
    )?;

    if room.members.iter().any(|it| it.trouble.is_some()) {
        return Ok(());
    }
    let is_at_rest = !steps.iter().any(|it| it.is_due());
    let host = room.awake().find(|it| it.election.holds_role());
    let has_candidate = room.awake().any(Member::can_host);
    let follows = |it: &Member| {
        host.is_some() == has_candidate
            && it.election.host() == host.map(|it| address(it.at))
            && (it.election.is_current() || !room.setup.uses_states)
    };
    let is_restless = room.now > room.disturbed_at + MAX_SETTLING_TIME;
    check(
        room,
        Violation::NoHost,
        is_restless || (is_at_rest && !room.awake().all(follows)),
    )
}

pub(super) fn check_step(before: &Room, room: &Room) -> Result<(), Violation> {
    for (old, new) in before.members.iter().zip(&room.members) {
        let has_entered = new.is_in && new.rank() != old.rank();
        let has_become_host = new.is_host() && !old.election.is_host();
        for host in room.awake().filter(|it| it.is_host() && it.at != new.at) {
            // Without a consensus, two members can enter before either hears of the other's rank. The first host waits
            // for the others' ranks, but only for a while, so a mishap can delay them beyond that.
            let has_heard = |a: &Member, b: &Member| a.rank_of(b.at) == b.rank();
            let is_race = room.was_delayed
                && !(has_heard(new, host) && (has_entered || has_heard(host, new)));
            let is_behind = old.links[host.at].is_some_and(|it| it.is_behind);
            let is_linked = room.are_linked(new.at, host.at) && !is_behind && !is_race;
            let lists = |a: &Member, b: &Member| a.list[b.at].is_listed();
            // A member has to believe a tracker that leaves out the others.
            let displaces = has_entered && is_linked && new.rank() < host.rank();
            check(
                room,
                Violation::Displacement,
                displaces && (!new.was_misled || lists(new, host)),
            )?;

            // A host that has never heard of another member takes its outage for a restart of the tracker.
            let has_met = host.list[new.at].incarnation > 0;
            let succeeds = has_become_host && old.followed == host.rank();
            check(
                room,
                Violation::EarlyReplacement,
                succeeds && has_met && !host.was_misled,
            )?;

            let is_second = has_become_host && is_linked && lists(old, host) && lists(host, old);
            check(
                room,
                Violation::SecondHost,
                is_second && !new.was_misled && !host.was_misled,
            )?;
        }
    }
    Ok(())
}
