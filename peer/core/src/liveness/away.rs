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

use super::deadlines::{AWAY, HIDDEN_STALL, HINTED_PING, RETURN};
use crate::map::Map;
use crate::time::Mono;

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
pub(crate) struct Absences {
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
    pub(crate) fn set_hidden(&mut self, now: Mono, is_hidden: bool) -> Option<Duration> {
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

    /// The interval that a new neighbour has to be told, if any. A page that is visible again says
    /// so too, because the neighbour may have lost that news with an earlier link.
    pub(crate) fn interval_for_new_link(&self) -> Option<Duration> {
        self.was_hidden
            .then(|| self.own_interval().unwrap_or_default())
    }

    /// The longest time between two of our frames, if our page is hidden.
    pub(crate) fn own_interval(&self) -> Option<Duration> {
        let page = self.own_page?;
        Some(page.repeat_at.map_or(MAX_INTERVAL, |_| REPEAT_INTERVAL))
    }

    /// Notes what a neighbour says about its page. An interval of zero means that it is visible.
    pub(crate) fn on_hidden(&mut self, now: Mono, neighbor: PeerId, interval: Duration) {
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
    pub(crate) fn note_links(&mut self, now: Mono, heard_at: impl Fn(PeerId) -> Option<Mono>) {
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
    pub(crate) fn on_own_interruption(&mut self, now: Mono) {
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
    pub(crate) fn ignores_hint(&mut self, now: Mono, member: PeerId, incarnation: u64) -> bool {
        if let Some(hidden) = self.hidden.get_mut(&member) {
            hidden.hinted_at.get_or_insert(now);
            return true;
        }
        self.excused_until(member, incarnation) > Some(now)
    }

    /// Whether a hidden neighbour has not answered the PING that followed a hint.
    pub(crate) fn is_unresponsive(&self, now: Mono, neighbor: PeerId, heard_at: Mono) -> bool {
        let hinted_at = self
            .hidden
            .get(&neighbor)
            .and_then(|hidden| hidden.hinted_at);
        hinted_at.is_some_and(|at| heard_at <= at && now >= at + HINTED_PING)
    }

    /// How much longer a neighbour that has just been reported is to be listed, if it is hidden.
    pub(crate) fn patience_with(&self, now: Mono, neighbor: PeerId) -> Option<Duration> {
        let until = self.hidden.get(&neighbor)?.silent_since().min(now) + AWAY;
        (until > now).then(|| until.saturating_sub(now))
    }

    /// Excuses a member for the `remaining` time, or with zero because it is connecting again.
    /// Returns whether that is news.
    pub(crate) fn excuse(
        &mut self,
        now: Mono,
        member: PeerId,
        incarnation: u64,
        remaining: Duration,
    ) -> bool {
        let known = self.excuses.get(&member).copied();
        let mut excuse = known
            .filter(|excuse| excuse.incarnation == incarnation)
            .unwrap_or_default();
        let (is_known, wait) = match remaining.is_zero() {
            true => (&mut excuse.is_returning, RETURN),
            false => (&mut excuse.is_hidden, remaining.min(AWAY)),
        };
        if std::mem::replace(is_known, true) {
            return false;
        }
        excuse.incarnation = incarnation;
        excuse.until = excuse.until.max(now + wait);
        self.excuses.insert(member, excuse);
        true
    }

    fn excused_until(&self, member: PeerId, incarnation: u64) -> Option<Mono> {
        let excuse = self.excuses.get(&member)?;
        (excuse.incarnation == incarnation).then_some(excuse.until)
    }

    /// The excuses that a new neighbour may have missed: each member, its incarnation and the
    /// remaining time.
    pub(crate) fn excuses(&self, now: Mono) -> impl Iterator<Item = (PeerId, u64, Duration)> {
        let running = self.excuses.iter();
        running
            .filter(move |(_, excuse)| excuse.is_hidden && now < excuse.until)
            .map(move |(member, excuse)| {
                (
                    *member,
                    excuse.incarnation,
                    excuse.until.saturating_sub(now),
                )
            })
    }

    /// This peer has woken or lost its links. Whoever it loses until it is in again is probably
    /// still in the room.
    pub(crate) fn start_catching_up(&mut self, now: Mono) {
        self.catching_up_until = Some(now + AWAY);
    }

    /// This peer has reached a tracker, so it will soon be in again, with the others or alone.
    pub(crate) fn keep_catching_up(&mut self, now: Mono) {
        if let Some(until) = &mut self.catching_up_until {
            *until = now + AWAY;
        }
    }

    /// This peer has the room's list again. A member that it has taken for lost meanwhile still
    /// needs time to refute that.
    pub(crate) fn finish_catching_up(&mut self, now: Mono) {
        let grace = RETURN * u32::from(!self.away.is_empty());
        if let Some(until) = &mut self.catching_up_until {
            *until = (*until).min(now + grace);
        }
    }

    /// This peer has lost its right to be in the room.
    pub(crate) const fn stop_catching_up(&mut self) {
        self.catching_up_until = None;
    }

    fn away_until(&self, member: PeerId, incarnation: u64) -> Option<Mono> {
        (self.excused_until(member, incarnation)).max(self.catching_up_until)
    }

    /// The member list has removed a member without a goodbye. Returns whether it is now away.
    pub(crate) fn on_lost(&mut self, now: Mono, member: PeerId, incarnation: u64) -> bool {
        let is_away = self.away_until(member, incarnation) > Some(now);
        match is_away {
            true => drop(self.away.insert(member, incarnation)),
            false => drop(self.excuses.remove(&member)),
        }
        is_away
    }

    /// The last incarnation of a member that is away.
    pub(crate) fn away_with(&self, member: PeerId) -> Option<u64> {
        self.away.get(&member).copied()
    }

    pub(crate) fn away(&self) -> impl Iterator<Item = PeerId> {
        self.away.keys().copied()
    }

    /// Stops waiting for a member, because it is back or has left. Returns whether it was away.
    pub(crate) fn end(&mut self, member: PeerId) -> bool {
        self.excuses.remove(&member);
        self.away.remove(&member).is_some()
    }

    /// Returns the members whose time is up, and which are therefore gone.
    pub(crate) fn overdue(&mut self, now: Mono) -> Vec<PeerId> {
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

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let repeat_at = self.own_page.and_then(|page| page.repeat_at);
        self.next_end().into_iter().chain(repeat_at).min()
    }
}
