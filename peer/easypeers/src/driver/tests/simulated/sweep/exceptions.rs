//! The cases in which physics does not allow a promise to be kept. This is the only list of them.
//! The guide "When a member is away" names the same three, and a test keeps both in step.
//!
//! An excuse for two hosts, a displaced host or a `leave` needs both a mishap that explains it and
//! a loss of contact that [`Contact`] has measured. A mishap that cut nobody off excuses nothing,
//! and neither does a peer that loses contact without a reason.

use std::time::Duration;

use tokio::time::Instant;

use super::super::{ms, seconds};
use super::contact::Contact;
use super::scenario::{Kind, Mishap, Network, Page, Setting, Setup, Sockets};

/// The name of each exception in the guide.
const NAMES: [&str; 3] = ["A split", "A crash", "An outage of your own"];

/// How long a hidden page may be away without a `leave`.
const MAX_UNNOTICED_ABSENCE: Duration = seconds(10);

/// How long peers keep messages.
const MESSAGES_KEPT_FOR: Duration = seconds(300);

/// How long a mishap may still cause a `leave` or a status after it has ended, on a fast network.
const AFTERMATH: Duration = seconds(15);

/// How long a member needs to replace its links, on a fast network.
const RETURN_TIME: Duration = seconds(2);

/// How long two parts of a room may take to find each other, on a fast network.
const MEETING_TIME: Duration = seconds(10);

/// How long two parts may take to agree on a host once a link connects them, on a fast network.
const AGREEMENT_TIME: Duration = seconds(2);

/// How long a member looks for a link before it goes on alone.
const MAX_RETURN_TIME: Duration = seconds(12);

/// No silence that is shorter costs a member its place or its role. It is the time after which a
/// crash is noticed, less the latency of the last frames.
const MIN_OUTAGE: Duration = ms(1500);

/// How long a `leave` may be on its way when the contact is back, on a fast network.
const REPORT_TIME: Duration = seconds(5);

/// What the checks know about the mishaps, and about their effects.
pub(super) struct Exceptions {
    pub(super) setup: Setup,
    pub(super) mishaps: Vec<Mishap>,
    /// The time from which the mishaps count their milliseconds.
    pub(super) origin: Instant,
    pub(super) contact: Contact,
}

impl Exceptions {
    pub(super) fn new(setup: Setup, mishaps: Vec<Mishap>, origin: Instant) -> Self {
        Self {
            setup,
            mishaps,
            origin,
            contact: Contact::default(),
        }
    }

    /// The span that ends at `time`, and has this length on a fast network.
    fn before(&self, time: Instant, length: Duration) -> (Instant, Instant) {
        (time - self.stretched(length), time)
    }

    /// A slow network makes everything take longer that needs round trips.
    pub(super) fn stretched(&self, time: Duration) -> Duration {
        match self.setup.network {
            Network::Fast => time,
            Network::Lossy | Network::Narrow => 2 * time,
            Network::Distant => 4 * time,
        }
    }

    /// Whether a member may have this error for a reason other than another member's absence: its
    /// tracker is restarting, or it has had a mishap of its own on a slow network.
    pub(super) fn may_have_error(&self, member: usize, code: &str) -> bool {
        let is_restart = |mishap: &Mishap| mishap.kind == Kind::TrackerRestart;
        (code == "no_tracker" && self.recent(Instant::now(), AFTERMATH).any(is_restart))
            || (self.setup.network != Network::Fast
                && self.recent_of(member, Instant::now()).next().is_some())
    }

    /// The mishaps that are under way at this time, or have ended at most `after` before it.
    fn recent(&self, time: Instant, after: Duration) -> impl Iterator<Item = &Mishap> {
        self.mishaps.iter().filter(move |mishap| {
            let end = self.origin + ms(mishap.end_ms()) + self.stretched(after);
            (self.origin + ms(mishap.at_ms)..=end).contains(&time)
        })
    }

    /// Dead sockets that stay open have to time out before their member can meet anybody.
    fn aftermath(&self) -> Duration {
        AFTERMATH + MEETING_TIME * u32::from(self.has_unnoticed_change())
    }

    fn recent_of(&self, member: usize, time: Instant) -> impl Iterator<Item = &Mishap> {
        (self.recent(time, self.aftermath())).filter(move |mishap| mishap.victims.contains(&member))
    }

    /// Whether a mishap has stopped this member or cut it off at any time since `since`.
    fn was_disturbed(&self, member: usize, since: Instant) -> bool {
        let mishaps = self.recent(Instant::now(), since.elapsed() + seconds(3));
        let mut own = mishaps.filter(|mishap| mishap.victims.contains(&member));
        own.any(|mishap| mishap.stops() || mishap.cuts_off() || self.is_outage(mishap))
    }

    pub(super) fn is_returning(&self, member: usize) -> bool {
        (self.recent_of(member, Instant::now())).any(|mishap| mishap.stops() || mishap.cuts_off())
    }

    /// Whether this member has recently been offline, or has changed its network.
    pub(super) fn has_lost_network(&self, member: usize) -> bool {
        (self.recent_of(member, Instant::now())).any(|mishap| match mishap.kind {
            Kind::Offline | Kind::NewNetwork { .. } => true,
            Kind::Away(absence) => absence.changes_network,
            _ => false,
        })
    }

    /// **A split.** Members that run but cannot reach each other cannot agree on a host. The same
    /// holds for two members that have each had the room to themselves.
    pub(super) fn are_split(&self, first: usize, second: usize) -> bool {
        let now = Instant::now();
        let span = self.before(now, AGREEMENT_TIME);
        if self.contact.apart([first, second], span).is_none() {
            return false;
        }
        let separates = |mishap: &Mishap| {
            // A single member that is offline steps down in time, unless the others were in
            // trouble.
            let is_in_time = mishap.kind == Kind::Offline
                && mishap.victims.len() == 1
                && self.mishaps.len() == 1;
            (mishap.cuts_off() || self.is_outage(mishap))
                && !is_in_time
                && mishap.victims.contains(&first) != mishap.victims.contains(&second)
        };
        // Several members that are offline together keep a host each until their time is up.
        let takes_both_offline = |mishap: &Mishap| {
            mishap.kind == Kind::Offline
                && [first, second]
                    .iter()
                    .all(|member| mishap.victims.contains(member))
        };
        let was_missing = |member| self.is_returning(member) || self.has_lost_network(member);
        let are_meeting = self.recent(now, MEETING_TIME).next().is_some();
        self.recent(now, self.aftermath()).any(separates)
            || self.recent(now, MEETING_TIME).any(takes_both_offline)
            || (are_meeting && (0..self.setup.members).all(was_missing))
            || [first, second]
                .into_iter()
                .any(|member| self.returns_slowly(member, now))
    }

    /// With a round trip of 1.5 s, or after a few lost packets in a row, a member may need so long
    /// for a link that it goes on alone. That counts only if it has really run that long without
    /// one.
    fn returns_slowly(&self, member: usize, time: Instant) -> bool {
        matches!(self.setup.network, Network::Distant | Network::Lossy)
            && self
                .recent_of(member, time)
                .any(|mishap| mishap.stops() || mishap.cuts_off())
            && self.contact.alone(member, self.before(time, MEETING_TIME)) >= Some(MAX_RETURN_TIME)
    }

    /// **An outage of your own.** A member that runs but reaches nobody cannot tell who has left.
    pub(super) fn has_own_outage(&self, member: usize, time: Instant) -> bool {
        self.returns_slowly(member, time)
            || self
                .recent(time, self.aftermath())
                .any(|mishap| match mishap.kind {
                    Kind::Partition => true,
                    // A member that is away keeps the tracker draining for 8 s.
                    Kind::TrackerRestart => {
                        let is_long = self.setup.network != Network::Fast || self.mishaps.len() > 1;
                        (is_long && self.setup.setting == Setting::Fallback)
                            || self.is_returning(member)
                    }
                    Kind::Offline => mishap.victims.contains(&member),
                    _ => mishap.victims.contains(&member) && self.is_outage(mishap),
                })
    }

    /// Whether the other members have been away together, and have left this one with nobody to
    /// reach. As the host it steps down then, and any member may be the next. The host of a pair
    /// does so only if it has a timeout, has lost its tracker too, or waits long for a new link.
    fn was_left_alone(&self, member: usize) -> bool {
        let mut others = (0..self.setup.members).filter(|other| *other != member);
        let loses_tracker = |mishap: &Mishap| match mishap.kind {
            Kind::CutSockets | Kind::NewNetwork { .. } => mishap.victims.contains(&member),
            kind => kind == Kind::TrackerRestart,
        };
        let steps_down = self.setup.members > 2
            || self.setup.network != Network::Fast
            || self.setup.host_timeout_ms.is_some()
            || self.recent(Instant::now(), AFTERMATH).any(loses_tracker);
        steps_down && others.all(|other| self.is_returning(other))
    }

    /// Whether a host that last acted at `time` may have lost its role to a member that returns. It
    /// cannot tell the silence of all other members from an outage of its own.
    pub(super) fn may_be_displaced(&self, host: usize, time: Instant) -> bool {
        let was_alone = self.contact.alone(host, (time, Instant::now())) >= Some(MIN_OUTAGE);
        self.was_disturbed(host, time)
            || was_alone && (self.was_left_alone(host) || self.has_own_outage(host, Instant::now()))
    }

    /// Whether a change of network has left its victim without a working link for long enough to
    /// count as an outage.
    fn is_outage(&self, mishap: &Mishap) -> bool {
        let end = self.origin + ms(mishap.end_ms());
        let span = (
            end,
            Instant::now().min(end + self.stretched(AFTERMATH + MEETING_TIME)),
        );
        let was_alone = |victim: &usize| self.contact.alone(*victim, span) >= Some(MIN_OUTAGE);
        self.may_cause_outage(mishap) && mishap.victims.iter().any(was_alone)
    }

    /// A change of network may last longer than a member gets to refute its crash. It does if the
    /// old sockets stay open, unless the neighbours can help over the fallback.
    fn may_cause_outage(&self, mishap: &Mishap) -> bool {
        let is_slow = self.setup.network != Network::Fast;
        let has_restart = (self.mishaps.iter()).any(|other| other.kind == Kind::TrackerRestart);
        let is_tight = is_slow || has_restart || self.setup.host_timeout_ms.is_some();
        let can_rescue = self.setup.setting.has_fallback() && self.mishaps.len() == 1;
        match mishap.kind {
            Kind::NewNetwork { closes_sockets } => is_tight || !(closes_sockets || can_rescue),
            Kind::Away(absence) if absence.changes_network && absence.sockets == Sockets::Open => {
                is_tight || !can_rescue
            }
            Kind::CutSockets => is_slow && self.setup.setting == Setting::Fallback,
            _ => false,
        }
    }

    /// Whether a change of network has become an outage. Only a timeout shows that the old sockets
    /// are dead, and what was sent into them is fetched only afterwards.
    pub(super) fn has_unnoticed_change(&self) -> bool {
        self.mishaps.iter().any(|mishap| self.is_outage(mishap))
    }

    /// A page that freezes before it has links again after its last
    /// mishap cannot say that it is hidden, and the room sees one long absence.
    fn interrupts_return(&self, member: usize, mishap: &Mishap) -> bool {
        let earlier = self.recent(self.origin + ms(mishap.at_ms), RETURN_TIME);
        earlier
            .filter(|earlier| earlier.at_ms < mishap.at_ms && earlier.victims.contains(&member))
            .any(|earlier| earlier.stops() || matches!(earlier.kind, Kind::NewNetwork { .. }))
    }

    /// When an event that a member's application has had at this time was caused. One that comes
    /// at the moment of waking may have waited since the member was stopped.
    pub(super) fn possible_cause_time(&self, member: usize, time: Instant) -> Instant {
        let wakes = |mishap: &&Mishap| {
            mishap.stops()
                && mishap.victims.contains(&member)
                && self.origin + ms(mishap.end_ms()) == time
        };
        (self.mishaps.iter().find(wakes)).map_or(time, |mishap| self.origin + ms(mishap.at_ms))
    }

    /// On the fallback, a member has three neighbours. If all of them are away together, it needs a
    /// new link to refute a report, which takes too long with a round trip of 1.5 s.
    fn may_lack_neighbors(&self, member: usize, time: Instant) -> bool {
        let recent = self.recent(time, RETURN_TIME);
        let absences = recent.filter(|mishap| mishap.stops() || mishap.cuts_off());
        self.setup.network == Network::Distant
            && self.setup.setting == Setting::Fallback
            && absences.count() >= 3
            && self.contact.alone(member, self.before(time, REPORT_TIME)) >= Some(MIN_OUTAGE)
    }

    /// Whether every other member has a mishap when this one begins, or has only just had one. A
    /// page then has no working link on which it could say that it is hidden.
    fn has_no_witness(&self, mishap: &Mishap) -> bool {
        let mut others = (0..self.setup.members).filter(|other| !mishap.victims.contains(other));
        others.all(|other| {
            let mut recent = self.recent(self.origin + ms(mishap.at_ms), RETURN_TIME);
            recent.any(|earlier| earlier.victims.contains(&other))
        })
    }

    /// Whether `observer` may have a `leave` for `member` at this time.
    pub(super) fn may_drop(&self, observer: usize, member: usize, time: Instant) -> bool {
        let apart = (self.contact).apart([observer, member], self.before(time, REPORT_TIME));
        let has_ended = (self.recent_of(member, time))
            .any(|mishap| matches!(mishap.kind, Kind::Back | Kind::Crash));
        self.are_estranged(observer, member, time)
            || (apart >= Some(MIN_OUTAGE) || has_ended)
                && (self.may_leave(member, time) || self.has_own_outage(observer, time))
    }

    /// Whether a mishap explains why this member has been silent for too long.
    pub(super) fn may_leave(&self, member: usize, time: Instant) -> bool {
        self.has_own_outage(member, time) && self.is_returning(member)
            || self.may_lack_neighbors(member, time)
            || self
                .recent_of(member, time)
                .any(|mishap| match mishap.kind {
                    Kind::Away(_) if self.interrupts_return(member, mishap) => true,
                    // A page may freeze before the news that it is hidden has got out.
                    Kind::Away(absence)
                        if absence.page == Page::JustHidden
                            && (self.setup.network != Network::Fast
                                || self.has_no_witness(mishap)) =>
                    {
                        true
                    }
                    // On a slow network, the return itself takes longer than the time that is left
                    // for it.
                    Kind::Away(absence)
                        if absence.page != Page::Visible && !self.is_outage(mishap) =>
                    {
                        ms(mishap.length_ms) + self.stretched(seconds(3))
                            > MAX_UNNOTICED_ABSENCE + seconds(3)
                    }
                    _ => mishap.stops() || mishap.cuts_off() || self.is_outage(mishap),
                })
    }

    /// **A crash** takes along the messages that no survivor has, and so does a tab that is left.
    pub(super) fn has_crashed(&self, member: usize) -> bool {
        let mut own = (self.mishaps.iter()).filter(|mishap| mishap.victims.contains(&member));
        own.any(|mishap| matches!(mishap.kind, Kind::Crash | Kind::Back))
    }

    /// Whether somebody may have been away for longer than messages are kept.
    pub(super) fn may_have_expired(&self) -> bool {
        let end = self.mishaps.iter().map(Mishap::end_ms).max();
        ms(end.unwrap_or(0)) + self.stretched(MEETING_TIME) > MESSAGES_KEPT_FOR
    }

    /// How long before a member's start `send` may have been called for a broadcast that the member
    /// still gets. The broadcast may have waited for a link.
    pub(super) fn longest_lead(&self) -> Duration {
        self.stretched(seconds(13))
    }

    /// The times between which `reader` blocks `author`.
    pub(super) fn blocks(
        &self,
        reader: usize,
        author: usize,
    ) -> impl Iterator<Item = (Instant, Instant)> {
        let blocks = self.mishaps.iter().filter(move |mishap| {
            mishap.kind == Kind::Block
                && mishap.victims == [reader]
                && (reader + 1) % self.setup.members == author
        });
        blocks.map(|block| {
            (
                self.origin + ms(block.at_ms),
                self.origin + ms(block.end_ms()),
            )
        })
    }

    /// Whether one of these members has recently blocked the other.
    fn are_estranged(&self, first: usize, second: usize, time: Instant) -> bool {
        let mut blocks = self.blocks(first, second).chain(self.blocks(second, first));
        blocks.any(|(start, end)| (start..=end + self.stretched(AFTERMATH)).contains(&time))
    }
}

#[test]
fn the_guide_names_every_exception() {
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/absences.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    let (_, section) = guide
        .split_once("## Where physics gets in the way")
        .unwrap();
    let names = section
        .lines()
        .filter_map(|line| line.strip_prefix("- **")?.split_once("**"));
    let names: Vec<_> = names.map(|(name, _)| name.trim_end_matches('.')).collect();
    assert_eq!(names, NAMES);
    for name in NAMES {
        assert!(include_str!("exceptions.rs").contains(&format!("/// **{name}")));
    }
}
