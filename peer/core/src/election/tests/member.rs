//! One member of the model. Its election and its self-check are real. Its list, links and states
//! are reduced to what the election sees of them.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::room::{Rule, Setup, Trouble};
use easypeers_proto::crypto::record::Seniority;

use crate::election::rank::{self, Rank};
use crate::election::{Action, Count, Election, Facts, Fetched, ListFacts};
use crate::liveness::{Cause, CheckFacts, CheckTimes, SelfCheck, Verdict, deadlines};
use crate::reasons::ResyncReason;
use crate::time::{Mono, Now, ms};

pub(super) const MAX_MEMBERS: usize = 3;

/// The probes give a silent link up after this time.
const LINK_TIMEOUT: Duration = Duration::from_secs(8);

/// A roll call removes a member that nobody reports after this time.
pub(super) const ROLL_CALL_TIME: Duration = Duration::from_secs(10);

/// The self-check takes the time zero for "never answered", so its clock starts later.
const CHECK_CLOCK_LEAD: Duration = Duration::from_secs(1);

const HOST_TIMEOUT: Duration = Duration::from_secs(3);

const START_MS: u64 = 1_800_000_000_000;

pub(super) const fn address(at: usize) -> PeerId {
    PeerId::new([at as u8; 20])
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Status {
    #[default]
    Unknown,
    Alive,
    Suspect,
    Lost,
    Left,
}

/// An entry of the member list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Known {
    pub(super) incarnation: u64,
    pub(super) seniority: Seniority,
    pub(super) status: Status,
    /// When the member is removed, unless it is a neighbour.
    pub(super) expires_at: Option<Mono>,
    /// The member has told its host timeout.
    pub(super) has_lease: bool,
    /// When the tracker said that this neighbour was gone, if it has been silent since.
    pub(super) hinted_at: Option<Mono>,
    /// The member was removed after a hint, and is told so when it links again.
    pub(super) has_crashed: bool,
}

impl Known {
    pub(super) const fn is_listed(self) -> bool {
        matches!(self.status, Status::Alive | Status::Suspect)
    }
}

/// One end of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Link {
    pub(super) silent_since: Option<Mono>,
    /// The neighbour is a host with a timeout, and has been reported for this silence. A peer does
    /// that only once.
    pub(super) is_reported: bool,
    /// The link has been silent, and what waited meanwhile has not arrived yet.
    pub(super) is_behind: bool,
    /// The neighbour's first digest, until it is read: whether it was in and listed other members
    /// when the link came up.
    pub(super) greeting: Option<bool>,
    /// The neighbour's first frame says that it has taken this member for crashed.
    pub(super) brings_removal: bool,
    /// The neighbour's first digest differs from this member's own.
    pub(super) has_other_list: bool,
    /// The neighbour's list has arrived in this round.
    pub(super) has_list: bool,
}

#[derive(Debug, Clone, Hash)]
pub(super) struct Member {
    pub(super) at: usize,
    setup: Setup,
    pub(super) election: Election,
    self_check: SelfCheck,
    /// A report about this member has arrived since its last turn.
    is_reported: bool,
    started: Mono,
    pub(super) is_gone: bool,
    pub(super) trouble: Option<(Trouble, Mono)>,
    pub(super) incarnation: u64,
    pub(super) seniority: Seniority,
    pub(super) is_in: bool,
    pub(super) list: [Known; MAX_MEMBERS],
    pub(super) links: [Option<Link>; MAX_MEMBERS],
    pub(super) introduced_at: Option<Mono>,
    /// When a link last worked, which stands for the last answered heartbeat.
    pub(super) answered_at: Mono,
    /// When the tracker's next count arrives, if that has news.
    pub(super) count_at: Option<Mono>,
    pub(super) is_compared: bool,
    /// The member whose receipt a resignation waits for.
    pub(super) awaits: Option<usize>,
    /// Another member may have been the host since this one last compared its states. Only the
    /// properties read this.
    pub(super) is_stale: bool,
    /// A count has left out a member that was there. Only the properties read this.
    pub(super) was_misled: bool,
    /// The member was the only guest of a host with a timeout when that host lost contact with it
    /// and stepped down. Only the properties read this.
    pub(super) was_given_up: bool,
    /// The last [`predecessor`](Self::predecessor) that it has had since it entered. Only the
    /// properties read this.
    pub(super) followed: Option<Rank>,
}

impl Member {
    pub(super) fn new(at: usize, setup: Setup, now: Mono) -> Self {
        let mut election = Election::new(address(at));
        if setup.has_timeout {
            election.set_host_timeout(HOST_TIMEOUT);
        }
        Self {
            at,
            setup,
            election,
            answered_at: Mono::ZERO,
            self_check: SelfCheck::default(),
            is_reported: false,
            started: now,
            is_gone: false,
            trouble: None,
            incarnation: START_MS,
            seniority: Seniority::default(),
            is_in: false,
            list: Default::default(),
            links: Default::default(),
            introduced_at: None,
            count_at: Some(now),
            is_compared: false,
            awaits: None,
            is_stale: true,
            was_misled: false,
            was_given_up: false,
            followed: None,
        }
    }

    pub(super) fn has(&self, trouble: Trouble) -> bool {
        self.trouble.is_some_and(|(current, _)| current == trouble)
    }

    pub(super) fn is_awake(&self) -> bool {
        !self.is_gone && !self.has(Trouble::Asleep) && !self.has(Trouble::AsleepWithoutSocket)
    }

    /// Whether the tracker counts it.
    pub(super) fn is_at_tracker(&self) -> bool {
        let troubles = [
            Trouble::Offline,
            Trouble::OfflineWithoutSocket,
            Trouble::AsleepWithoutSocket,
        ];
        !self.is_gone && !troubles.into_iter().any(|trouble| self.has(trouble))
    }

    /// Whether its links can carry anything.
    pub(super) fn is_reachable(&self) -> bool {
        !self.is_gone && (self.trouble.is_none() || self.has(Trouble::LateCounts))
    }

    pub(super) fn can_host(&self) -> bool {
        self.at > 0 || !self.setup.has_spectator
    }

    fn candidates(&self) -> impl Iterator<Item = Rank> {
        let able = self.listed().filter(|at| self.list[*at].seniority.can_host);
        able.filter_map(|at| self.rank_of(at))
    }

    pub(super) fn is_host(&self) -> bool {
        self.is_awake() && self.election.is_host() && !self.self_check.is_in_doubt(Mono::ZERO)
    }

    pub(super) fn rank(&self) -> Option<Rank> {
        Rank::new(address(self.at), self.seniority)
    }

    pub(super) fn rank_of(&self, other: usize) -> Option<Rank> {
        let known = Some(self.list[other]).filter(|entry| entry.is_listed())?;
        Rank::new(address(other), known.seniority)
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = usize> {
        (0..MAX_MEMBERS).filter(|at| self.list[*at].is_listed())
    }

    /// The earliest listed candidate, if it came before this member.
    pub(super) fn predecessor(&self) -> Option<Rank> {
        let first = self.candidates().min();
        first.filter(|first| !self.can_host() || self.rank().is_none_or(|own| *first < own))
    }

    /// With slow clocks, each member's clock is an hour behind that of the member that joined
    /// before it.
    pub(super) fn clocks(&self, now: Mono) -> Now {
        let behind_ms = 3_600_000 * self.at as u64 * u64::from(self.setup.has_slow_clocks);
        Now {
            mono: now - self.started,
            wall_ms: START_MS + ms(now) - behind_ms,
        }
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let election = self.election.poll_timeout().map(|at| at + self.started);
        // Heartbeats renew a lease for as long as a link works.
        let lease_end = self.election.lease().map(|(_, end)| end + self.started);
        let election = election.filter(|at| Some(*at) != lease_end || !self.is_answered());
        let links = self.links.iter().flatten();
        let links = links.filter_map(|link| Some(link.silent_since? + LINK_TIMEOUT));
        let links = links.chain((0..MAX_MEMBERS).filter_map(|at| self.report_at(at)));
        let list = self.list.iter().filter_map(|entry| entry.expires_at);
        let removals = (self.list.iter())
            .filter_map(|known| Some(known.hinted_at? + deadlines::HINTED_REMOVAL));
        let check = self.self_check.deadline().map(|due| due - CHECK_CLOCK_LEAD);
        list.chain(links)
            .chain(election)
            .chain(removals)
            .chain(check)
            .min()
    }

    /// Begins the self-check, after this member has been silent for some time.
    pub(super) fn check_self(&mut self, now: Mono, cause: Cause, silent_for: Duration) {
        let times = CheckTimes {
            wait: deadlines::SELF_CHECK,
            until_long: deadlines::SLEEP.saturating_sub(silent_for),
            until_hinted: deadlines::HINTED_REMOVAL.saturating_sub(silent_for),
        };
        if self.setup.has(Rule::HostChecksItself) {
            self.self_check.begin(now + CHECK_CLOCK_LEAD, cause, times);
            if cause == Cause::TrackerLost {
                self.self_check.on_tracker_broken();
            }
        }
    }

    /// Stands for the digest of the member list.
    pub(super) fn roster(&self) -> [bool; MAX_MEMBERS] {
        std::array::from_fn(|at| at == self.at || self.list[at].is_listed())
    }

    pub(super) fn on_report(&mut self) {
        self.is_reported = self.setup.has(Rule::HostHeedsSigns);
        self.sign();
    }

    pub(super) fn on_other_list(&mut self, now: Mono) {
        if let Some(linked_at) = self
            .introduced_at
            .filter(|_| self.setup.has(Rule::HostHeedsSigns))
        {
            self.self_check
                .on_other_list(now + CHECK_CLOCK_LEAD, linked_at + CHECK_CLOCK_LEAD);
        }
    }

    fn advance_self_check(&mut self, now: Mono) {
        let is_reported = std::mem::take(&mut self.is_reported);
        loop {
            let (mono, others) = (now + CHECK_CLOCK_LEAD, self.election.count.others);
            let mut links = self.links.iter().flatten();
            // An answer arrives after everything that the neighbour has sent before.
            let is_answered = links.any(|link| {
                link.silent_since.is_none() && link.greeting.is_none() && !link.is_behind
            });
            let facts = CheckFacts {
                answered_at: if is_answered { mono } else { Mono::ZERO },
                has_links: self.links.iter().any(Option::is_some),
                is_alone: self.listed().count() == 0,
                has_tracker: others.is_some() && self.is_at_tracker(),
            };
            match self
                .self_check
                .poll(mono, facts, is_reported.then_some(mono))
            {
                Some(Verdict::Resynchronize(_)) => self.resynchronize(now, ResyncReason::Slept),
                // The probes close the silent links later, which is the worse case.
                Some(_) => {}
                None => return,
            }
        }
    }

    /// Removes a hinted neighbour that has stayed silent.
    fn watch_hinted(&mut self, now: Mono, other: usize) {
        let is_silent = self.links[other].is_none_or(|link| link.silent_since.is_some());
        let hinted_at = &mut self.list[other].hinted_at;
        hinted_at.take_if(|_| !is_silent);
        if hinted_at
            .take_if(|at| now >= *at + deadlines::HINTED_REMOVAL)
            .is_some()
        {
            self.links[other] = None;
            self.remove(other, Status::Lost);
            self.list[other].has_crashed = true;
        }
    }

    /// When a neighbour with a host timeout is reported. The worst case is the moment it falls
    /// silent.
    fn report_at(&self, other: usize) -> Option<Mono> {
        let link = self.links[other].filter(|link| !link.is_reported && self.list[other].has_lease);
        link?.silent_since
    }

    pub(super) fn is_answered(&self) -> bool {
        (self.links.iter().flatten()).any(|link| link.silent_since.is_none())
    }

    pub(super) fn sign(&mut self) {
        self.incarnation += 1;
        self.seniority.is_in = self.is_in;
        self.seniority.can_host = self.can_host();
    }

    pub(super) fn suspect(&mut self, now: Mono, other: usize) {
        let has_timeout = self.setup.has_timeout && self.list[other].has_lease;
        let timeout = if has_timeout {
            HOST_TIMEOUT
        } else {
            deadlines::REFUTE
        };
        let known = &mut self.list[other];
        if known.status == Status::Alive {
            known.status = Status::Suspect;
            known.expires_at = Some(now + timeout);
        }
    }

    pub(super) fn break_link(&mut self, now: Mono, other: usize) {
        if self.links[other].take().is_some() {
            self.suspect(now, other);
        }
    }

    pub(super) fn ask_trackers(&mut self, now: Mono) {
        self.election.count = Count::default();
        self.count_at = Some(now);
    }

    pub(super) fn resynchronize(&mut self, now: Mono, reason: ResyncReason) {
        self.election.begin_round(self.clocks(now).mono, reason);
        self.is_compared = false;
        self.followed = None;
        (self.links.iter_mut().flatten()).for_each(|link| link.has_list = false);
        if std::mem::take(&mut self.is_in) {
            self.sign();
        }
        self.follow(now, Election::poll_host);
    }

    /// Runs the timers of the links and the list, and then the election, in the order in which a
    /// peer does.
    pub(super) fn turn(&mut self, now: Mono) {
        for other in 0..MAX_MEMBERS {
            self.watch_hinted(now, other);
            let silent_since = self.links[other].and_then(|link| link.silent_since);
            if let Some(since) = silent_since.filter(|_| self.list[other].has_lease) {
                self.watch_host(now, other, since);
            }
            if silent_since.is_some_and(|since| now >= since + LINK_TIMEOUT) {
                self.break_link(now, other);
            }
            if (self.list[other].expires_at.take_if(|at| *at <= now)).is_some() {
                self.remove(other, Status::Lost);
                self.list[other].has_lease = false;
            }
        }
        let clocks = self.clocks(now);
        self.advance_self_check(now);
        self.follow(now, Election::poll_links);
        let (facts, list) = (self.facts(), self.list_facts(now));
        if !self.is_in && self.election.may_enter(clocks, &facts, &list) {
            self.take_rank(now);
        }
        self.follow(now, Election::poll_host);
        let is_compared = self.facts().is_compared;
        if self
            .election
            .advance(clocks.mono, self.is_in, is_compared, false)
        {
            self.is_compared = true;
            self.is_stale = false;
        }
        self.follow(now, Election::poll_host);
        self.is_stale |= self.predecessor().is_some();
        self.followed = self.predecessor().or(self.followed).filter(|_| self.is_in);
        if self.election.poll_timeout() == Some(clocks.mono) && self.setup.has(Rule::LeaseEnds) {
            self.turn(now);
        }
    }

    /// Reports a silent host that has a timeout, and closes its link once that has run out.
    fn watch_host(&mut self, now: Mono, host: usize, silent_since: Mono) {
        let is_pair = self.listed().count() == 1;
        if self.report_at(host).is_some() {
            self.links[host].as_mut().unwrap().is_reported = true;
            self.suspect(now, host);
            if is_pair {
                self.ask_trackers(now);
            }
        }
        let is_host_cut_off = match is_pair {
            true => self.election.is_only_guest(silent_since - self.started),
            false => self.is_answered(),
        };
        if is_host_cut_off
            && !self.self_check.awaits_answer()
            && self.list[host].expires_at.is_some_and(|end| end <= now)
        {
            self.links[host] = None;
        }
    }

    /// Takes a member off the list, unless it is a neighbour.
    fn remove(&mut self, other: usize, status: Status) {
        if self.links[other].is_some() {
            self.list[other].status = Status::Alive;
        } else if self.list[other].is_listed() {
            self.list[other].status = status;
            self.list[other].expires_at = None;
            self.election.on_vanished();
        }
    }

    fn forget_others(&mut self) {
        for other in self.listed().collect::<Vec<_>>() {
            self.remove(other, Status::Unknown);
        }
    }

    fn rank_last(&mut self, now: Mono) {
        let known = self.listed().map(|at| self.list[at].seniority.entered_ms);
        let known = known.filter(|_| self.setup.has(Rule::NewcomerRanksLast));
        let latest_ms = known.fold(self.seniority.entered_ms, u64::max);
        self.seniority.entered_ms = rank::entry_time(latest_ms, self.clocks(now).wall_ms);
        self.is_in = true;
        self.sign();
    }

    fn take_rank(&mut self, now: Mono) {
        self.rank_last(now);
        if !self.facts().is_linked {
            self.forget_others();
        }
    }

    fn facts(&self) -> Facts {
        let counts =
            |rank: &Rank| rank.address != address(0) || self.setup.has(Rule::EveryCandidateCounts);
        let ranks = self.candidates().filter(counts);
        Facts {
            rank: self.rank(),
            is_candidate: self.can_host(),
            lease_renewed_at: self.answered_at.saturating_sub(self.started),
            listed: self.listed().count(),
            is_anybody_in: self.listed().any(|at| self.rank_of(at).is_some()),
            is_any_writer_out: self.setup.has(Rule::FirstHostAwaitsRanks)
                && self.listed().any(|at| self.rank_of(at).is_none()),
            is_successor_listed: self
                .listed()
                .any(|at| Some(address(at)) == self.election.successor()),
            line: [ranks.min(), None],
            is_linked: self.links.iter().any(Option::is_some),
            introduced_at: self.introduced_at.map(|at| at - self.started),
            is_compared: self.setup.uses_states.then_some(self.is_compared),
            ..Facts::default()
        }
    }

    fn list_facts(&self, now: Mono) -> ListFacts {
        let (facts, links) = (self.facts(), || self.links.iter().flatten());
        let has_all = links().all(|link| link.has_list);
        let is_whole = |at: usize| {
            self.links[at].is_some_and(|link| {
                (link.has_list && self.rank_of(at).is_some())
                    || !self.setup.has(Rule::NewcomerFetchesList)
            })
        };
        ListFacts {
            clock: (self.clocks(now).mono, 1),
            fetched: match facts.is_linked && has_all && facts.is_anybody_in {
                _ if (0..MAX_MEMBERS).any(is_whole) => Fetched::Whole,
                true => Fetched::SecondHand,
                false => Fetched::NotYet,
            },
            listed: has_all.then_some(facts.listed),
            has_neighbors: facts.is_linked,
            is_anybody_in: facts.is_anybody_in,
            lacks_reported_host: false,
            has_lasting_path: true,
            is_first_newcomer: (self.listed())
                .all(|at| at > self.at && self.list[at].seniority.entered_ms == 0),
        }
    }

    fn follow(&mut self, now: Mono, poll: fn(&mut Election, Now, &Facts) -> Option<Action>) {
        loop {
            let (clocks, facts) = (self.clocks(now), self.facts());
            let Some(action) = poll(&mut self.election, clocks, &facts) else {
                return;
            };
            match action {
                Action::AskTrackers => self.ask_trackers(now),
                Action::Recount => self.count_at = Some(now),
                Action::Resynchronize(ResyncReason::LinksLost)
                    if !self.setup.has(Rule::HostStepsDown) => {}
                Action::Resynchronize(ResyncReason::Unanswered)
                    if !self.setup.has(Rule::LeaseEnds) =>
                {
                    return;
                }
                Action::Resynchronize(reason) => {
                    for other in (0..MAX_MEMBERS).filter(|_| reason == ResyncReason::Unanswered) {
                        self.break_link(now, other);
                    }
                    self.resynchronize(now, reason);
                }
                Action::CloseSilentLinks | Action::ReportHost(_) => {}
                Action::ForgetMembers => self.forget_others(),
                Action::EnterAlone { .. } if !self.setup.has(Rule::MemberGoesOnAlone) => return,
                Action::EnterAlone { .. } => self.take_rank(now),
                Action::Compare => self.is_compared &= !self.setup.has(Rule::SuccessorCompares),
                Action::Ask(successor) | Action::HandOver(successor) => {
                    self.awaits = Some(successor.as_bytes()[0].into())
                }
                Action::Resign | Action::RefuseResignation => {
                    self.awaits = None;
                    if self.is_in && action == Action::Resign {
                        self.rank_last(now);
                    }
                }
            }
        }
    }
}
