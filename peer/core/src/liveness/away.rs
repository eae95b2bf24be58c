//! Knows which silent members are expected back, so that the application keeps listing them.
//!
//! A phone freezes a hidden browser tab (a *page*) and closes its sockets, which looks exactly like
//! a crash. The tracker then sends a *hint* that the member is gone. So a page tells its neighbours
//! when it is hidden. If it then falls silent, they *excuse* it: they tell the room to ignore the
//! hint, and to list the member for [`AWAY`]. The member list still removes it at the usual time,
//! so the room gets a new host. From then on the member is *away*.
//!
//! A member that seemed to be gone and shows up at a tracker gets a shorter excuse, to finish its
//! new link. And after this peer has itself been paused or cut off, every member that it loses
//! counts as away until it has found the room again.
//!
//! A member gets each kind of excuse once for each *incarnation*, which is the version number of
//! its signed entry in the member list. It can get another only by signing a new entry, which shows
//! that it is here.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Away, Frame, Hidden};

use super::Verdict;
use super::deadlines::{AWAY, HIDDEN_STALL, HINTED_PING, RETURN};
use crate::map::Map;
use crate::mesh::LinkId;
use crate::time::{Mono, ms};

/// A page that was just hidden tells its neighbours so at this interval, so that they know when it
/// froze.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// How long a page keeps repeating that it is hidden. Phones freeze a page within this time, or
/// only after minutes.
const REPEAT_FOR: Duration = Duration::from_secs(30);

/// The longest silence of a running neighbour, since an idle link is probed this often.
const MAX_INTERVAL: Duration = Duration::from_secs(5);

/// A neighbour whose page is hidden.
#[derive(Debug, Clone, Copy)]
struct HiddenNeighbor {
    /// The longest time between two of its frames while it is running.
    interval: Duration,
    heard_at: Mono,
    /// When a tracker said that it was gone, if it has been silent since.
    hinted_at: Option<Mono>,
}

impl HiddenNeighbor {
    /// The latest time at which it can have stopped running.
    fn silent_since(&self) -> Mono {
        (self.heard_at + self.interval).min(self.hinted_at.unwrap_or(Mono::MAX))
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Excuse {
    incarnation: u64,
    until: Mono,
    /// The member has had the excuse for a hidden page.
    is_hidden: bool,
    /// The member has had the excuse for showing up at a tracker.
    is_returning: bool,
}

/// What this peer has told its neighbours about its own page.
#[derive(Debug, Clone, Copy)]
struct OwnPage {
    hidden_at: Mono,
    /// `None` once the repetitions have ended.
    repeat_at: Option<Mono>,
}

#[derive(Debug, Default)]
pub(super) struct Absences {
    own_page: Option<OwnPage>,
    /// Our own page has been hidden at some time.
    was_hidden: bool,
    hidden: Map<PeerId, HiddenNeighbor>,
    excuses: Map<PeerId, Excuse>,
    /// The members that are away, with their last incarnations.
    away: Map<PeerId, u64>,
    /// This peer has woken or lost its links, and lists the others until it has found them again.
    catching_up_until: Option<Mono>,
    /// A late timer has already extended the wait for the members that are away.
    has_waited_again: bool,
}

impl Absences {
    /// Notes whether our own page is hidden. Returns the interval to send to the neighbours, if it
    /// is time for that. Zero tells them that the page is visible again.
    pub(super) fn set_hidden(&mut self, now: Mono, is_hidden: bool) -> Option<Duration> {
        if !is_hidden {
            return self.own_page.take().map(|_| Duration::ZERO);
        }
        self.was_hidden = true;
        let page = self.own_page.get_or_insert(OwnPage {
            hidden_at: now,
            repeat_at: Some(now),
        });
        page.repeat_at.filter(|&at| at <= now)?;
        page.repeat_at = (now < page.hidden_at + REPEAT_FOR).then(|| now + REPEAT_INTERVAL);
        self.own_interval()
    }

    /// The frames that tell a new neighbour whether our page is hidden, and whom the room is
    /// waiting for. A page that is visible again says so too, because the neighbour may have lost
    /// that news with an earlier link.
    pub(super) fn greeting(&self, now: Mono) -> Vec<Frame> {
        let interval_ms = self.own_interval().map_or(0, ms);
        let mut frames = Vec::from_iter(self.was_hidden.then(|| Hidden::new(interval_ms).into()));
        for (member, excuse) in self.excuses.iter() {
            if excuse.is_hidden && now < excuse.until {
                let remaining_ms = ms(excuse.until.saturating_sub(now)).max(1);
                frames.push(Away::new(*member, excuse.incarnation, remaining_ms).into());
            }
        }
        frames
    }

    /// The longest time between two of our frames, if our page is hidden.
    pub(super) fn own_interval(&self) -> Option<Duration> {
        let page = self.own_page?;
        Some(page.repeat_at.map_or(MAX_INTERVAL, |_| REPEAT_INTERVAL))
    }

    /// Notes what a neighbour says about its page. An interval of zero means that it is visible.
    pub(super) fn on_hidden(&mut self, now: Mono, neighbor: PeerId, interval: Duration) {
        if interval.is_zero() {
            self.hidden.remove(&neighbor);
            return;
        }
        let hidden = HiddenNeighbor {
            interval: interval.min(MAX_INTERVAL),
            heard_at: now,
            hinted_at: None,
        };
        self.hidden.insert(neighbor, hidden);
    }

    /// Updates when each hidden neighbour was last heard. `heard_at` is `None` without a link.
    pub(super) fn note_links(&mut self, now: Mono, heard_at: impl Fn(PeerId) -> Option<Mono>) {
        for (neighbor, hidden) in self.hidden.iter_mut() {
            hidden.heard_at = hidden.heard_at.max(heard_at(*neighbor).unwrap_or_default());
            hidden.hinted_at.take_if(|at| *at < hidden.heard_at);
        }
        self.hidden.retain(|neighbor, hidden| {
            now < hidden.silent_since() + AWAY || heard_at(*neighbor).is_some()
        });
    }

    /// Notes that this peer may have been paused or cut off. Its hidden neighbours may then have
    /// been running until now without being heard.
    pub(super) fn on_own_interruption(&mut self, now: Mono) {
        for (neighbor, hidden) in self.hidden.iter_mut() {
            if now >= hidden.silent_since() + AWAY {
                continue;
            }
            hidden.heard_at = hidden.heard_at.max(now.saturating_sub(hidden.interval));
            if let Some(excuse) = self
                .excuses
                .get_mut(neighbor)
                .filter(|excuse| excuse.is_hidden)
            {
                excuse.until = excuse.until.max(hidden.silent_since().min(now) + AWAY);
            }
        }
    }

    /// Notes a tracker's hint. Returns whether it has to be ignored, because the member is expected
    /// back.
    pub(super) fn ignores_hint(&mut self, now: Mono, member: PeerId, incarnation: u64) -> bool {
        if let Some(hidden) = self.hidden.get_mut(&member) {
            hidden.hinted_at.get_or_insert(now);
            return true;
        }
        self.excused_until(member, incarnation) > Some(now)
    }

    /// Whether a hidden neighbour has not answered the PING that followed a hint.
    pub(super) fn is_unresponsive(&self, now: Mono, neighbor: PeerId, heard_at: Mono) -> bool {
        let hinted_at = self
            .hidden
            .get(&neighbor)
            .and_then(|hidden| hidden.hinted_at);
        hinted_at.is_some_and(|at| heard_at <= at && now >= at + HINTED_PING)
    }

    /// Excuses a member that has just been reported, if it is a neighbour whose page is hidden.
    pub(super) fn excuse_if_hidden(
        &mut self,
        now: Mono,
        member: PeerId,
        incarnation: u64,
    ) -> Option<Verdict> {
        let until = self.hidden.get(&member)?.silent_since().min(now) + AWAY;
        let remaining_ms = (until > now).then(|| ms(until.saturating_sub(now)).max(1))?;
        self.on_away(now, Away::new(member, incarnation, remaining_ms), None)
    }

    /// Applies an excuse, and has it forwarded if it is news. A remaining time of zero means that
    /// the member is connecting again.
    pub(super) fn on_away(
        &mut self,
        now: Mono,
        away: Away,
        from: Option<LinkId>,
    ) -> Option<Verdict> {
        let known = self.excuses.get(&away.member).copied();
        let mut excuse = known
            .filter(|excuse| excuse.incarnation == away.incarnation)
            .unwrap_or_default();
        let (is_known, wait) = match away.remaining_ms {
            0 => (&mut excuse.is_returning, RETURN),
            ms => (&mut excuse.is_hidden, Duration::from_millis(ms).min(AWAY)),
        };
        if std::mem::replace(is_known, true) {
            return None;
        }
        excuse.incarnation = away.incarnation;
        excuse.until = excuse.until.max(now + wait);
        self.excuses.insert(away.member, excuse);
        Some(Verdict::Excuse(away, from))
    }

    fn excused_until(&self, member: PeerId, incarnation: u64) -> Option<Mono> {
        let excuse = self.excuses.get(&member)?;
        (excuse.incarnation == incarnation).then_some(excuse.until)
    }

    /// This peer has woken or lost its links. Whoever it loses until it is in again is probably
    /// still in the room.
    pub(super) fn start_catching_up(&mut self, now: Mono) {
        self.catching_up_until = Some(now + AWAY);
    }

    /// This peer has reached a tracker, so it will soon be in again, with the others or alone.
    pub(super) fn keep_catching_up(&mut self, now: Mono) {
        if let Some(until) = &mut self.catching_up_until {
            *until = now + AWAY;
        }
    }

    /// This peer has the room's list again. A member that it has taken for lost meanwhile still
    /// needs time to refute that.
    pub(super) fn finish_catching_up(&mut self, now: Mono) {
        let grace = RETURN * u32::from(!self.away.is_empty());
        if let Some(until) = &mut self.catching_up_until {
            *until = (*until).min(now + grace);
        }
    }

    /// This peer has lost its right to be in the room.
    pub(super) const fn stop_catching_up(&mut self) {
        self.catching_up_until = None;
    }

    fn away_until(&self, member: PeerId, incarnation: u64) -> Option<Mono> {
        (self.excused_until(member, incarnation)).max(self.catching_up_until)
    }

    /// The member list has removed a member without a goodbye. It is away if it is expected back.
    pub(super) fn on_lost(&mut self, now: Mono, member: PeerId, incarnation: u64) {
        match self.away_until(member, incarnation) > Some(now) {
            true => drop(self.away.insert(member, incarnation)),
            false => self.end(member),
        }
    }

    pub(super) const fn away(&self) -> &Map<PeerId, u64> {
        &self.away
    }

    /// Stops waiting for a member, because it is back or has left.
    pub(super) fn end(&mut self, member: PeerId) {
        self.excuses.remove(&member);
        self.away.remove(&member);
    }

    /// Returns the members whose time is up, and which are therefore gone.
    pub(super) fn overdue(&mut self, now: Mono) -> Vec<PeerId> {
        // A hidden page without links cannot tell a short sleep from a late timer. If it has slept,
        // a member may have tried in vain to return, and needs time for another attempt.
        let is_late = self.next_end().is_some_and(|end| end + HIDDEN_STALL <= now);
        if is_late && !self.has_waited_again {
            self.catching_up_until = self.catching_up_until.max(Some(now + RETURN));
        }
        self.has_waited_again = !self.away.is_empty() && (self.has_waited_again || is_late);
        self.catching_up_until.take_if(|until| *until <= now);
        (self.away.iter())
            .filter(|&(&member, &incarnation)| self.away_until(member, incarnation) <= Some(now))
            .map(|(member, _)| *member)
            .collect()
    }

    /// When the first absence ends.
    fn next_end(&self) -> Option<Mono> {
        let ends = (self.away.iter()).map(|(&member, &incarnation)| {
            self.away_until(member, incarnation).unwrap_or_default()
        });
        ends.min()
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let repeat_at = self.own_page.and_then(|page| page.repeat_at);
        self.next_end().into_iter().chain(repeat_at).min()
    }
}
