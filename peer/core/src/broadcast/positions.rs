//! Tells each neighbour how far we have got in each log, and records the neighbours' positions.
//!
//! A new link gets our positions, and after that only those that have changed. The links take
//! turns, so that the number of packets does not grow with the number of links, and a member still
//! hears from one of its neighbours soon after any loss.
//!
//! A neighbour fetches the last messages of each log that it hears of, and keeps them for members
//! that are away. In a room with many visitors that would slow every visit down, so we *withhold*
//! most logs that have not changed since the neighbour's start.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use easypeers_proto::crypto::place::LogId;
use easypeers_proto::wire::frame::{Position, Positions};

use super::fetch::WANT_RATE;
use super::links::RELINK_TIME;
use super::log::{Log, Remote};
use super::outgoing::witness;
use super::uplink::CONFIRMATION_INTERVAL;
use super::{Broadcast, our_time, send};
use crate::budget::HEARSAY;
use crate::count::add;
use crate::message::{LinkId, Signed};
use crate::neighbors::{Link, Neighbors};
use crate::rate::TokenBucket;
use crate::time::{Mono, Now};

/// The time between two POSITIONS frames on any links, and the same while losses are being
/// repaired.
const TURN: Duration = Duration::from_millis(100);
const HURRIED_TURN: Duration = Duration::from_millis(20);

/// With more links than this, most messages come straight from their authors, and the turns are
/// longer.
const MANY_LINKS: usize = 12;

/// An author gets our position at once if our last frame to it is this old. It may be about to
/// leave, and wait for a confirmation.
const PROMPT_AFTER: Duration = Duration::from_secs(1);

/// A neighbour hears of this many logs from before its start, which are the newest ones.
const MAX_EARLIER_LOGS: usize = 8;

/// While a member is away, a neighbour that has stayed this long hears of all logs.
const WITHHOLDING_TIME: Duration = Duration::from_secs(10);

/// How far our estimate of a neighbour's start may be off.
const START_TOLERANCE: Duration = Duration::from_secs(1);

/// The state of one link to a member.
#[derive(Debug)]
pub(super) struct Outlet {
    /// The logs whose positions the neighbour has yet to get, and when it gets them.
    stale: Vec<LogId>,
    pub(super) due: Option<Mono>,
    told_at: Option<Mono>,
    /// Until this time, the link is new.
    pub(super) new_until: Mono,
    /// If we withhold logs from the neighbour, our estimate of its start.
    withheld_before: Option<Mono>,
    /// Since when the neighbour has followed all logs, by our clock.
    pub(super) complete_since_ms: Option<u64>,
    /// How many logs we know only from this neighbour's positions.
    pub(super) hearsay: usize,
    /// The neighbour has failed to send messages that it had, so others are preferred until then.
    pub(super) shunned_until: Mono,
    /// When a message that we had asked for last arrived.
    pub(super) served_at: Mono,
    /// Until this time, the link delivers messages that have piled up, faster than they were sent.
    pub(super) backlog_until: Mono,
    pub(super) wants: TokenBucket,
}

impl Log {
    /// Our position, as the neighbour on this link gets it.
    pub(super) fn position(&self, id: LogId, link: LinkId, have: u64) -> Position {
        let kept = u32::try_from(have.saturating_sub(self.dropped)).unwrap_or(u32::MAX);
        Position {
            log: id,
            have,
            kept,
            cost: self.path.cost,
            wish: self.path.wish(link),
            born_ms: if kept == 0 { self.born_ms } else { 0 },
        }
    }
}

impl Broadcast {
    /// Sends our first positions along a new link.
    pub(super) fn add_outlet(&mut self, clocks: Now, neighbors: &Neighbors, link: LinkId) {
        let now = clocks.mono;
        self.expire_logs(clocks);
        let started =
            witness(clocks, neighbors, link).map_or(Mono::ZERO, |witness| witness.started);
        let (mut told, mut earlier, mut withholds) = (Vec::new(), BinaryHeap::new(), false);
        for (id, log) in self.logs.by_id.iter().filter(|(_, log)| log.have > 0) {
            if log.is_own || log.changed >= started || (id.is_latest() && self.logs.is_wanted(*id))
            {
                told.push(*id);
            } else if !id.is_latest() {
                earlier.push(Reverse((log.changed, *id)));
                withholds |= earlier.len() > MAX_EARLIER_LOGS && earlier.pop().is_some();
            }
        }
        told.extend(earlier.iter().map(|Reverse((_, id))| *id));
        let outlet = Outlet {
            stale: Vec::new(),
            due: Some(now),
            told_at: None,
            new_until: now + RELINK_TIME,
            withheld_before: withholds.then_some(started),
            complete_since_ms: None,
            hearsay: 0,
            shunned_until: Mono::ZERO,
            served_at: Mono::ZERO,
            backlog_until: Mono::ZERO,
            wants: TokenBucket::full(now, WANT_RATE),
        };
        self.choose_heir(clocks, neighbors, link, started + START_TOLERANCE);
        self.outlets.insert(link, outlet);
        for id in told {
            self.mark_stale(now, id, |other| other == link);
            if let Some(log) = self.logs.get_mut(id)
                && let Some(remote) = log.remotes.get_mut(&link)
            {
                remote.linked_at = log.have;
            }
        }
        let wants_earlier = self.logs.start(clocks).wanted_ms < self.complete_since_ms(clocks);
        self.tell(clocks, link, wants_earlier);
    }

    /// Schedules the withheld positions for the neighbours that may have to keep those logs for
    /// others, because a member is away or we are leaving.
    pub(super) fn reveal_if_needed(&mut self, now: Mono) {
        let is_due = |started: Mono| {
            self.is_leaving || (self.expects_return && now >= started + WITHHOLDING_TIME)
        };
        let due = self
            .outlets
            .iter()
            .filter(|(_, outlet)| outlet.withheld_before.is_some_and(is_due));
        for link in due.map(|(link, _)| *link).collect::<Vec<_>>() {
            self.reveal(now, link);
        }
    }

    fn reveal(&mut self, now: Mono, link: LinkId) {
        if (self.outlets.get_mut(&link))
            .is_some_and(|outlet| outlet.withheld_before.take().is_some())
        {
            let known = self.logs.by_id.iter().filter(|(_, log)| log.have > 0);
            for id in known.map(|(id, _)| *id).collect::<Vec<_>>() {
                self.mark_stale(now, id, |other| other == link);
            }
        }
    }

    /// Schedules our position in this log for the links that `is_concerned` selects.
    pub(super) fn mark_stale(
        &mut self,
        now: Mono,
        id: LogId,
        is_concerned: impl Fn(LinkId) -> bool,
    ) {
        let turn = match now < self.repairs_until {
            true => HURRIED_TURN,
            false if self.outlets.len() > MANY_LINKS => TURN * 3,
            false => TURN.max(self.traffic.sparing_turn()),
        };
        let Some(log) = self.logs.get_mut(id) else {
            return;
        };
        for (link, outlet) in self.outlets.iter_mut() {
            if is_concerned(*link)
                && let Some(remote) = log.remotes.get_or_insert_with(*link, Remote::default)
            {
                if !std::mem::replace(&mut remote.is_stale, true) {
                    outlet.stale.push(id);
                }
                if outlet.due.is_none() {
                    self.last_turn = now.max(self.last_turn + turn);
                    outlet.due = Some(self.last_turn);
                }
            }
        }
    }

    /// Counts a new broadcast. If it makes the room busy, the links give up the late turns that
    /// they got while the room was quiet.
    pub(super) fn note_traffic(&mut self, now: Mono, message: &Signed) {
        let was_busy = self.traffic.is_busy(now);
        self.traffic.note(now, message.is_large());
        if !was_busy && self.traffic.is_busy(now) && !self.traffic.sparing_turn().is_zero() {
            self.hurry_positions(now);
        }
    }

    /// Sends the waiting positions soon.
    pub(super) fn hurry_positions(&mut self, now: Mono) {
        self.last_turn = self.last_turn.min(now);
        for due in self
            .outlets
            .values_mut()
            .filter_map(|outlet| outlet.due.as_mut())
        {
            self.last_turn += HURRIED_TURN;
            *due = self.last_turn.min(*due);
        }
    }

    /// Confirms a message to its author, who is on this link, unless we have just told it
    /// something. A large message cannot wait for its turn, because the author times it.
    pub(super) fn confirm_promptly(&mut self, now: Mono, link: LinkId, is_large: bool) {
        let interval = if is_large {
            CONFIRMATION_INTERVAL
        } else {
            PROMPT_AFTER
        };
        if let Some(outlet) = self.outlets.get_mut(&link) {
            let soonest = outlet.told_at.map_or(now, |at| now.max(at + interval));
            outlet.due = outlet.due.map(|due| {
                if is_large || soonest == now {
                    due.min(soonest)
                } else {
                    due
                }
            });
        }
    }

    /// Sends the positions whose turn has come by `until`.
    pub(super) fn tell_due(&mut self, clocks: Now, until: Mono) {
        let is_due = |outlet: &Outlet| outlet.due.is_some_and(|due| due <= until);
        while let Some((link, _)) = { self.outlets.iter().find(|(_, outlet)| is_due(outlet)) } {
            self.tell(clocks, *link, false);
        }
    }

    /// Lets the changed positions wait on each link through a tracker whose neighbour would learn
    /// nothing from them, because the operator pays for every frame.
    pub(super) fn spare_trackers(&mut self, now: Mono, neighbors: &Neighbors) {
        for (id, outlet) in self.outlets.iter_mut() {
            if outlet.due.is_some_and(|due| due <= now)
                && let Some(link) = neighbors.get(*id).filter(|link| link.is_through_tracker())
            {
                let is_known = |log: &Log| {
                    let has = |remote: &Remote| remote.have.max(remote.pushed) >= log.have;
                    !log.path.is_stream
                        && log.author != Some(link.peer)
                        && log.remotes.get(id).is_some_and(has)
                };
                if (outlet.stale.iter()).all(|log| self.logs.get(*log).is_none_or(is_known)) {
                    outlet.due = None;
                }
            }
        }
    }

    /// Sends the changed positions along one link, as far as they fit into a frame. If the link's
    /// first frame `asks`, the neighbour withholds nothing.
    fn tell(&mut self, clocks: Now, link: LinkId, asks: bool) {
        let (now, complete_since_ms) = (clocks.mono, self.complete_since_ms(clocks));
        let Some(outlet) = self.outlets.get_mut(&link) else {
            return;
        };
        let mut frame = Positions {
            asks,
            ..Positions::default()
        };
        if outlet.told_at.replace(now).is_none() {
            frame.complete_ms = Some(clocks.wall_ms.saturating_sub(complete_since_ms));
        }
        let rest = outlet
            .stale
            .split_off(outlet.stale.len().min(Positions::MAX));
        outlet.due = (!rest.is_empty()).then(|| now + HURRIED_TURN);
        let mut relieved = Vec::new();
        for id in std::mem::replace(&mut outlet.stale, rest) {
            if let Some(log) = self.logs.get_mut(id)
                && let Some(remote) = log.remotes.get_mut(&link)
            {
                remote.is_stale = false;
                // A new source pushes only what it gets from now on. If it is ahead of us, we
                // fetch the messages in between. Under overload that is slow, so the former source
                // goes on instead.
                let takes_over = log.path.source == Some(link)
                    && (remote.have <= log.have || !self.traffic.is_overloaded(now));
                frame.list.push(log.position(id, link, log.have));
                let former = log.path.former.take_if(|_| takes_over);
                let was_untold =
                    log.path.source == Some(link) && std::mem::take(&mut log.path.is_untold);
                if former.is_some() || was_untold {
                    relieved.push((id, former.filter(|_| !was_untold)));
                }
            }
        }
        if !frame.list.is_empty() || frame.complete_ms.is_some() {
            self.out.push(send(link, frame));
        }
        for (id, former) in relieved {
            self.mark_stale(now, id, |other| {
                former.map_or(other != link, |former| other == former)
            });
        }
    }

    /// Handles a POSITIONS frame.
    pub(super) fn on_positions(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        frame: &Positions,
    ) {
        let Some(outlet) = self.outlets.get_mut(&link) else {
            return;
        };
        if let Some(complete_ms) = frame.complete_ms {
            outlet.complete_since_ms = Some(clocks.wall_ms.saturating_sub(complete_ms));
            // Our estimate is wrong if the neighbour's clock is ahead.
            let started = clocks
                .mono
                .saturating_sub(Duration::from_millis(complete_ms));
            if frame.asks || outlet.withheld_before > Some(started + START_TOLERANCE) {
                self.reveal(clocks.mono, link);
                self.tell(clocks, link, false);
            }
        }
        if frame.asks {
            self.tell(clocks, link, false);
        }
        for position in &frame.list {
            if !self.note_position(clocks, neighbors, link, position) {
                add(&mut self.counters.rejected, 1);
                continue;
            }
            if let Some(count) = frame.answers {
                self.on_answer(clocks, neighbors, link, position, count);
            }
            self.confirm(clocks, neighbors, link, position.log);
            self.consider_source(clocks.mono, position.log, link);
            self.review(clocks, neighbors, position.log);
            self.backfill(clocks.mono, neighbors, position.log);
        }
    }

    /// Records a neighbour's position. Returns `false` if it has named too many unknown logs.
    fn note_position(
        &mut self,
        clocks: Now,
        neighbors: &Neighbors,
        link: LinkId,
        position: &Position,
    ) -> bool {
        let is_new = self.logs.get(position.log).is_none();
        let Some(outlet) = self.outlets.get_mut(&link) else {
            return false;
        };
        if is_new && outlet.hearsay >= HEARSAY.per_link {
            return false;
        }
        let Some(log) = self.logs.get_or_add(position.log) else {
            return false;
        };
        if is_new {
            outlet.hearsay = outlet.hearsay.saturating_add(1);
            (log.named_by, log.changed) = (Some(link), clocks.mono);
        }
        if position.kept == 0 && position.have > log.top() {
            let born_ms = our_time(clocks, neighbors, link, position.born_ms);
            log.born_ms = log.born_ms.max(born_ms);
        }
        if let Some(round_trip) = neighbors.get(link).and_then(Link::rtt) {
            (log.uplink).on_position(clocks.mono, position.have, round_trip);
        }
        let was_withheld = log.have > 0 && !log.remotes.contains_key(&link);
        if let Some(remote) = log.remotes.get_or_insert_with(link, Remote::default) {
            let dropped = position.have.saturating_sub(position.kept.into());
            remote.have = remote.have.max(position.have);
            remote.dropped = remote.refused.max(dropped);
            remote.cost = position.cost.saturating_add(self.tree.link_cost(link));
            remote.wish = position.wish;
        }
        // The neighbour has the log from somebody else, and cannot leave until we confirm it.
        if was_withheld {
            self.mark_stale(clocks.mono, position.log, |other| other == link);
        }
        true
    }
}
