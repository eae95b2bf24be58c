//! The steps of a room: what its network and its tracker do, and the mishaps.
//!
//! Lists, counts, links and receipts arrive in any order, and time passes only when none is
//! outstanding. They are late only through a mishap. A mishap can begin and end between any two
//! steps, and so just before and just after each timer.

use std::fmt;
use std::time::Duration;

use super::member::{Known, Link, Member, ROLL_CALL_TIME, Status, address};
use super::properties::Violation;
use crate::election::Count;
use crate::liveness::{Cause, deadlines};
use crate::reasons::ResyncReason;
use crate::time::Mono;

/// How long a count may be out of date while the member does not ask.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);

/// A rule that the model can take away from the election, by hiding a fact from it or by ignoring
/// its action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Rule {
    EveryCandidateCounts,
    SuccessorCompares,
    SleeperResynchronizes,
    NewcomerFetchesList,
    NewcomerRanksLast,
    FirstHostAwaitsRanks,
    HostStepsDown,
    HostChecksItself,
    HostHeedsSigns,
    LeaseEnds,
    GuestHeedsNewcomer,
    MemberGoesOnAlone,
}

#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Setup {
    pub(super) members: usize,
    /// How many of the members have joined one after another before the search begins.
    pub(super) settled: usize,
    pub(super) mishaps: u8,
    pub(super) uses_states: bool,
    pub(super) has_slow_clocks: bool,
    /// The first member cannot host.
    pub(super) has_spectator: bool,
    /// The tracker also counts a peer that has another password.
    pub(super) has_stranger: bool,
    /// Every member has a host timeout.
    pub(super) has_timeout: bool,
    /// The tracker hints that a member is gone when its socket closes.
    pub(super) has_hints: bool,
    /// A rule that is taken away, and the only property that is checked then.
    pub(super) without: Option<(Rule, Violation)>,
}

impl Setup {
    pub(super) const fn new(members: usize, settled: usize, mishaps: u8) -> Self {
        Self {
            members,
            settled,
            mishaps,
            uses_states: true,
            has_slow_clocks: false,
            has_spectator: false,
            has_stranger: false,
            has_timeout: false,
            // Hints multiply the states by six, which is too much for two mishaps.
            has_hints: mishaps < 2,
            without: None,
        }
    }

    pub(super) fn has(self, rule: Rule) -> bool {
        self.without.is_none_or(|without| without.0 != rule)
    }
}

/// A mishap that lasts until [`Step::Recover`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Trouble {
    Asleep,
    /// The member reaches neither the others nor the tracker, which stops counting it.
    Offline,
    /// As the two above, but the member's socket has closed, so the tracker hints that it is gone.
    AsleepWithoutSocket,
    OfflineWithoutSocket,
    /// The member reaches the tracker, but not the others.
    Partition,
    LateCounts,
}

impl Trouble {
    const fn is_sleep(self) -> bool {
        matches!(self, Self::Asleep | Self::AsleepWithoutSocket)
    }

    const fn causes_hint(self) -> bool {
        matches!(self, Self::AsleepWithoutSocket | Self::OfflineWithoutSocket)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Join,
    Link(usize, usize),
    /// The first member's list and reports reach the second.
    Gossip(usize, usize),
    Count(usize),
    Compared(usize),
    Receipt(usize),
    Timer(usize),
    Wait(Mono),
    Recover(usize),
    Mishap(usize, Mishap),
}

impl Step {
    /// Whether the room takes this step by itself.
    pub(super) const fn is_due(self) -> bool {
        !matches!(self, Self::Join | Self::Recover(_) | Self::Mishap(..))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    Goodbye,
    Crash,
    Resign,
    /// The tracker answers with this number of other members, which is one too few or one too many.
    Miscount(usize),
    Begin(Trouble),
}

#[derive(Debug, Clone, Hash)]
pub(super) struct Room {
    pub(super) setup: Setup,
    pub(super) now: Mono,
    pub(super) members: Vec<Member>,
    pub(super) mishaps_left: u8,
    /// When the last member joined, or the last mishap began or ended.
    pub(super) disturbed_at: Mono,
    /// A member has been asleep, out of reach or without counts.
    pub(super) was_delayed: bool,
}

impl Room {
    pub(super) fn new(setup: Setup) -> Self {
        let mut room = Self {
            setup,
            now: Mono::ZERO,
            members: Vec::new(),
            mishaps_left: setup.mishaps,
            disturbed_at: Mono::ZERO,
            was_delayed: false,
        };
        for _ in 0..setup.settled {
            room.take(Step::Join);
            while let Some(step) = room.steps().into_iter().find(|step| step.is_due()) {
                room.take(step);
            }
        }
        room
    }

    pub(super) fn awake(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_awake())
    }

    /// Whether both members have a link to each other that carries frames.
    pub(super) fn are_linked(&self, a: usize, b: usize) -> bool {
        let works = |a: usize, b: usize| {
            self.members[a].links[b].is_some_and(|link| link.silent_since.is_none())
        };
        works(a, b) && works(b, a)
    }

    /// Whether two members are linked, and neither has news for the other.
    pub(super) fn are_in_step(&self, a: usize, b: usize) -> bool {
        self.are_linked(a, b) && !self.has_news(a, b) && !self.has_news(b, a)
    }

    fn has_news(&self, from: usize, to: usize) -> bool {
        let receiver = &self.members[to];
        receiver.links[from].is_some_and(|link| !link.has_list || link.is_behind)
            || (0..self.members.len()).any(|about| self.news(from, to, about).is_some())
    }

    /// The record or the report about a member that one member has for another.
    fn news(&self, from: usize, to: usize, about: usize) -> Option<Known> {
        let entry = |at: usize| match at == about {
            true => Known {
                incarnation: self.members[at].incarnation,
                seniority: self.members[at].seniority,
                status: Status::Alive,
                expires_at: None,
                has_lease: self.members[at].election.lease().is_some(),
                ..Known::default()
            },
            false => self.members[at].list[about],
        };
        let (theirs, ours) = (entry(from), entry(to));
        let is_newer = theirs.incarnation > ours.incarnation || ours.status == Status::Unknown;
        let is_report = theirs.incarnation == ours.incarnation
            && ours.status == Status::Alive
            && matches!(theirs.status, Status::Suspect | Status::Lost);
        let is_record = is_newer && (theirs.is_listed() || theirs.status == Status::Left);
        let is_heartbeat =
            about == from && ours.status == Status::Alive && theirs.has_lease && !ours.has_lease;
        (is_report || is_record || is_heartbeat).then_some(theirs)
    }

    /// What the tracker would tell this member now.
    fn count(&self, at: usize) -> Option<usize> {
        let counted = self
            .members
            .iter()
            .filter(|member| member.is_at_tracker())
            .count();
        (self.members[at].is_at_tracker())
            .then(|| counted - 1 + usize::from(self.setup.has_stranger))
    }

    /// A member finishes its comparison with a neighbour that is current, or with all neighbours if
    /// it ranks first.
    fn may_finish_comparing(&self, member: &Member) -> bool {
        let at = member.at;
        let mut neighbors = self.awake().filter(|other| self.are_linked(at, other.at));
        match member.predecessor() {
            None => neighbors.all(|other| self.are_in_step(at, other.at)),
            Some(_) => {
                neighbors.any(|other| self.are_in_step(at, other.at) && other.election.is_current())
            }
        }
    }

    pub(super) fn steps(&self) -> Vec<Step> {
        let (mut steps, mut deadlines, mut mishaps) = (Vec::new(), Vec::new(), Vec::new());
        for member in self.awake() {
            let at = member.at;
            for other in self.awake().filter(|other| other.at != at) {
                let is_new = member.links[other.at].is_none() && other.links[at].is_none();
                if is_new && at < other.at && member.is_reachable() && other.is_reachable() {
                    steps.push(Step::Link(at, other.at));
                }
                if self.are_linked(at, other.at) && self.has_news(at, other.at) {
                    steps.push(Step::Gossip(at, other.at));
                }
            }
            let count_at = member.count_at.filter(|_| !member.has(Trouble::LateCounts));
            if count_at.is_some_and(|due| due <= self.now) {
                steps.push(Step::Count(at));
                let right = self.count(at).into_iter();
                let wrong =
                    right.flat_map(|count| count.checked_sub(1).into_iter().chain([count + 1]));
                mishaps.extend(wrong.map(|count| Step::Mishap(at, Mishap::Miscount(count))));
            }
            let is_comparing = self.setup.uses_states && member.is_in && !member.is_compared;
            if is_comparing && self.may_finish_comparing(member) {
                steps.push(Step::Compared(at));
            }
            if member
                .awaits
                .is_some_and(|awaited| self.are_linked(at, awaited))
            {
                steps.push(Step::Receipt(at));
            }
            if member
                .deadline()
                .is_some_and(|deadline| deadline <= self.now)
            {
                steps.push(Step::Timer(at));
            }
            deadlines.extend(member.deadline().into_iter().chain(count_at));
            if member.election.clone().resign(Mono::ZERO) {
                mishaps.push(Step::Mishap(at, Mishap::Resign));
            }
        }
        let mut free =
            Vec::from_iter((self.members.len() < self.setup.members).then_some(Step::Join));
        for member in self.members.iter().filter(|member| !member.is_gone) {
            let at = member.at;
            mishaps.push(Step::Mishap(at, Mishap::Crash));
            if let Some((trouble, since)) = member.trouble {
                free.push(Step::Recover(at));
                let is_noticed = since + deadlines::SLEEP + Duration::from_millis(1);
                deadlines.extend((trouble.is_sleep()).then_some(is_noticed));
                continue;
            }
            mishaps.push(Step::Mishap(at, Mishap::Goodbye));
            let troubles = [
                Trouble::Asleep,
                Trouble::Offline,
                Trouble::AsleepWithoutSocket,
                Trouble::OfflineWithoutSocket,
                Trouble::Partition,
                Trouble::LateCounts,
            ];
            let troubles = troubles
                .into_iter()
                .filter(|trouble| self.setup.has_hints || !trouble.causes_hint());
            mishaps.extend(troubles.map(|trouble| Step::Mishap(at, Mishap::Begin(trouble))));
        }
        if steps.is_empty() {
            let next = deadlines
                .into_iter()
                .filter(|deadline| *deadline > self.now)
                .min();
            steps.extend(next.map(Step::Wait));
        }
        steps.extend(free);
        steps.extend(mishaps.into_iter().filter(|_| self.mishaps_left > 0));
        steps
    }

    pub(super) fn take(&mut self, step: Step) {
        let now = self.now;
        let lease_holder =
            (self.members.iter()).position(|member| member.election.lease().is_some());
        if !step.is_due() {
            self.disturbed_at = now;
        }
        match step {
            Step::Join => self.join(),
            Step::Link(a, b) => {
                for (at, other) in [(a, b), (b, a)] {
                    let has_company =
                        self.members[other].is_in && self.members[other].listed().count() > 0;
                    let brings_removal =
                        std::mem::take(&mut self.members[other].list[at].has_crashed);
                    let has_other_list = self.members[at].roster() != self.members[other].roster();
                    let member = &mut self.members[at];
                    member.links[other] = Some(Link {
                        has_other_list,
                        brings_removal,
                        greeting: Some(has_company),
                        ..Link::default()
                    });
                    member.introduced_at = Some(now);
                    member.turn(now);
                }
            }
            Step::Gossip(from, to) => self.gossip(from, to),
            Step::Count(at) => self.tell_count(at, self.count(at)),
            Step::Compared(at) => self.act(at, |member| {
                member.is_compared = true;
                member.is_stale = false;
            }),
            Step::Receipt(at) => self.act(at, |member| {
                let from = address(member.awaits.take().unwrap());
                member.election.on_handed_over(member.clocks(now).mono);
                member.election.on_answer(member.clocks(now).mono, from);
            }),
            Step::Timer(at) => self.members[at].turn(now),
            Step::Wait(until) => {
                self.now = until;
                for at in 0..self.members.len() {
                    if self.members[at].election.lease().is_some() && self.members[at].is_answered()
                    {
                        self.act(at, |member| member.answered_at = until);
                    }
                }
            }
            Step::Recover(at) => self.recover(at),
            Step::Mishap(at, mishap) => self.begin(at, mishap),
        }
        if let Some(host) = lease_holder {
            self.note_given_up(host);
        }
        self.update_links();
        for at in 0..self.members.len() {
            let member = &self.members[at];
            if !member.is_gone && member.election.count.others != self.count(at) {
                (self.members[at].count_at).get_or_insert(self.now + ANNOUNCE_INTERVAL);
            }
        }
    }

    fn note_given_up(&mut self, host: usize) {
        let host = &self.members[host];
        if !host.is_in && host.listed().count() == 1 {
            let guest = host.listed().next().unwrap();
            let guest = &mut self.members[guest];
            guest.was_given_up |= !guest.is_reachable();
        }
    }

    fn join(&mut self) {
        // Only a guest that watches a silent host has a use for the newcomer's offer.
        for member in &mut self.members {
            let is_watching = member.links.iter().flatten().any(|link| link.is_reported);
            let gets_offer = member.is_awake() && member.is_at_tracker();
            if is_watching && gets_offer && self.setup.has(Rule::GuestHeedsNewcomer) {
                member
                    .election
                    .on_unknown_peer(member.clocks(self.now).mono);
            }
        }
        let newcomer = Member::new(self.members.len(), self.setup, self.now);
        self.members.push(newcomer);
    }

    fn act(&mut self, at: usize, act: impl FnOnce(&mut Member)) {
        act(&mut self.members[at]);
        self.members[at].turn(self.now);
    }

    fn tell_count(&mut self, at: usize, others: Option<usize>) {
        let present = self.members.iter().filter(|member| !member.is_gone).count();
        self.act(at, |member| {
            member.was_misled |= others.is_some_and(|count| count + 1 < present);
            member.count_at = None;
            member.election.count = Count {
                others,
                is_complete: true,
                ..Count::default()
            };
        });
    }

    fn gossip(&mut self, from: usize, to: usize) {
        let now = self.now;
        for about in 0..self.members.len() {
            let (Some(news), receiver) = (self.news(from, to, about), &mut self.members[to]) else {
                continue;
            };
            if about == to {
                receiver.on_report();
                continue;
            }
            let is_far = receiver.links[about].is_none() && news.status != Status::Left;
            receiver.list[about] = Known {
                incarnation: news.incarnation,
                seniority: news.seniority,
                status: if news.status == Status::Left {
                    Status::Left
                } else {
                    Status::Alive
                },
                expires_at: is_far.then_some(now + ROLL_CALL_TIME),
                has_lease: news.has_lease,
                ..receiver.list[about]
            };
            if matches!(news.status, Status::Suspect | Status::Lost) {
                receiver.suspect(now, about);
            }
        }
        self.act(to, |receiver| {
            let link = receiver.links[from].as_mut().unwrap();
            link.is_behind = false;
            link.has_list = true;
            let is_removed = std::mem::take(&mut link.brings_removal);
            let greeting = link.greeting.take();
            if std::mem::take(&mut link.has_other_list) {
                receiver.on_other_list(now);
            }
            if greeting.is_some_and(|greeting| receiver.election.on_neighbor_met(greeting)) {
                receiver.resynchronize(now, ResyncReason::RoomWentOn);
            } else if is_removed && receiver.is_in {
                receiver.resynchronize(now, ResyncReason::TakenForCrashed);
            }
        });
    }

    fn begin(&mut self, at: usize, mishap: Mishap) {
        let now = self.now;
        self.mishaps_left -= 1;
        match mishap {
            Mishap::Miscount(others) => self.tell_count(at, Some(others)),
            Mishap::Resign => self.act(at, |member| {
                assert!(member.election.resign(member.clocks(now).mono))
            }),
            Mishap::Begin(trouble) => {
                self.members[at].trouble = Some((trouble, now));
                if trouble.causes_hint() {
                    self.hint(at);
                }
                if trouble == Trouble::OfflineWithoutSocket {
                    self.members[at].check_self(now, Cause::TrackerLost, Duration::ZERO);
                }
            }
            Mishap::Goodbye | Mishap::Crash => {
                for other in 0..self.members.len() {
                    if self.are_linked(at, other) {
                        let incarnation = self.members[at].incarnation + 1;
                        self.act(other, |other| {
                            other.break_link(now, at);
                            if mishap == Mishap::Goodbye {
                                other.list[at].incarnation = incarnation;
                                other.list[at].expires_at = None;
                                other.list[at].status = Status::Left;
                            }
                        });
                    }
                }
                self.hint(at);
                // What it knew no longer matters, and would only keep equal states apart.
                self.members[at] = Member::new(at, self.setup, Mono::ZERO);
                self.members[at].is_gone = true;
            }
        }
    }

    /// The tracker tells the members that run that this one is gone.
    fn hint(&mut self, gone: usize) {
        for member in self.members.iter_mut().filter(|_| self.setup.has_hints) {
            if member.is_awake() && member.is_at_tracker() {
                member.list[gone].hinted_at = Some(self.now);
            }
        }
    }

    fn recover(&mut self, at: usize) {
        let now = self.now;
        // A report after a hint matters only from here on, so it needs no timer of its own.
        for other in &mut self.members {
            let hinted_at = other.list[at].hinted_at;
            if hinted_at.is_some_and(|hinted_at| now >= hinted_at + deadlines::HINTED_PING) {
                other.suspect(now, at);
            }
        }
        let member = &mut self.members[at];
        let (trouble, since) = member.trouble.take().unwrap();
        self.was_delayed = true;
        if trouble.is_sleep() && now > since + deadlines::SLEEP {
            member.is_stale = true;
            member.ask_trackers(now);
            if self.setup.has(Rule::SleeperResynchronizes) {
                member.resynchronize(now, ResyncReason::Slept);
            }
        } else if trouble == Trouble::AsleepWithoutSocket {
            if now > since + deadlines::HIDDEN_STALL {
                member.check_self(now, Cause::Stall, now - since);
            }
            member.check_self(now, Cause::TrackerLost, Duration::ZERO);
        }
        self.update_links();
        self.members[at].turn(now);
    }

    /// A link is silent while one of its members is out of reach, or has closed its end.
    fn update_links(&mut self) {
        for a in 0..self.members.len() {
            for b in 0..self.members.len() {
                let works = self.members[a].is_reachable()
                    && self.members[b].is_reachable()
                    && self.members[b].links[a].is_some();
                if let Some(link) = &mut self.members[a].links[b] {
                    link.is_behind |= !works;
                    link.is_reported &= !works;
                    link.silent_since = (!works).then(|| link.silent_since.unwrap_or(self.now));
                }
            }
        }
    }
}

impl fmt::Display for Room {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for member in self.members.iter().filter(|member| !member.is_gone) {
            let rank = member.rank().map(|rank| rank.entry_time_ms % 1_000_000);
            let host = member.election.host().map(|host| host.as_bytes()[0]);
            let listed: Vec<_> = member.listed().collect();
            write!(
                out,
                "| {}: rank {rank:?}, host {host:?}, lists {listed:?} ",
                member.at
            )?;
        }
        Ok(())
    }
}
