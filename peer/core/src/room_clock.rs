//! Keeps the room's time, on which all members agree whatever their devices' clocks say.
//!
//! The room's time starts as the wall clock of the first member. From then on, each member adds an
//! *offset* to its monotonic clock, so a correction of a wall clock changes nothing. Neighbours
//! exchange TIME frames, and each round trip bounds the difference of their monotonic clocks
//! (Cristian, 1989). A neighbour that knows the room's time thus has a *vote* on our offset.
//!
//! 1. The *anchor* is the host's vote if the host is this peer or a neighbour, and otherwise the
//!    median. Votes that are far from the anchor are ignored.
//! 2. Of the remaining votes, we drop the highest and the lowest, and average the rest (LeBlanc,
//!    Zhang, Koutsoukos and Sundaram, 2013). That evens out the drift of the clocks across a large
//!    room. The anchor counts alone if there are few votes, or if every member is our neighbour.
//!
//! Invariant: one guest cannot move a member's time beyond those of its honest neighbours, provided
//! that it has the host or two honest members as neighbours.
//!
//! Two rooms that were founded apart have different times when they meet. The members that get an
//! earlier host then stop voting until they have the time of that host's side.

#![expect(
    clippy::arithmetic_side_effects,
    reason = "all times are below `MAX_TIME_MS`, so sums of a few cannot overflow"
)]

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Time;

use crate::election::rank::{self, Rank};
use crate::members::Members;
use crate::mesh::{LinkId, Neighbor};
use crate::time::{Mono, Now, ms};

/// Frames with a later time are ignored. It is in the year 10889.
const MAX_TIME_MS: u64 = 1 << 48;

/// A new link is measured again after the first interval, because a peer that has just started is
/// busy and answers late. Each further interval is four times as long, up to the second one.
const INTERVALS_MS: (i64, i64) = (2000, 60_000);

/// Two clocks are assumed to drift apart by at most a millisecond in this many.
const MS_PER_DRIFT: i64 = 10_000;

/// A vote that is further than this from the anchor is wrong, and not merely imprecise.
const MAX_SPREAD_MS: i64 = 30;

/// A round trip that takes longer than this has probably waited in a queue.
const MAX_ROUND_TRIP_MS: i64 = 250;

/// The [`Time::host_entered_ms`] of a member without a vote.
const NO_VOTE: u64 = u64::MAX;

/// We tell the neighbours at once if our offset has moved by more than this, but no more often than
/// the interval allows.
const NOTICE_THRESHOLD_MS: i64 = 5;
const NOTICE_INTERVAL_MS: i64 = 250;

/// If the wall clock gains this much on the monotonic clock at once, either the device has slept or
/// somebody has set the clock. Only the neighbours can tell which.
const MIN_JUMP_MS: i64 = 500;

/// How long we wait for the neighbours after such a jump, before we take it for a sleep. That is
/// time enough to make new links.
const JUMP_TIMEOUT_MS: i64 = 5000;

/// How long a new host waits before it is the anchor, because a returning member may seem to be the
/// host for a moment. A newcomer waits as long for further links before it votes.
const SETTLE_MS: i64 = 2000;

/// After a correction backwards by up to this much, the time stands still until it has caught up. A
/// larger error is corrected at once, or this peer would disagree with the room for that long.
const MAX_STANDSTILL_MS: i64 = 2000;

/// What we know of one neighbour's clock. Times are milliseconds of our monotonic clock.
#[derive(Debug)]
struct Source {
    link: LinkId,
    peer: PeerId,
    /// The least and the most by which its monotonic clock is ahead of ours.
    ahead: Option<(i64, i64)>,
    measured_at: i64,
    /// Its offset and [`Time::host_entered_ms`], if it knows the room's time.
    claim: Option<(i64, u64)>,
    ask_at: i64,
    interval: i64,
}

/// One peer's view of the room's time. It outlasts the peer's memberships.
#[derive(Debug, Default)]
pub struct RoomClock {
    /// What the monotonic clock that [`read`](Self::read) gets showed when that of the current
    /// membership was at zero.
    pub membership_start: Mono,
    /// The room's time minus the monotonic clock. Until we have one, the wall clock stands in.
    offset: Option<i64>,
    /// Our [`Time::host_entered_ms`], or `None` while we have no vote.
    host_entered_ms: Option<u64>,
    /// The host, and when it becomes the anchor.
    host: Option<(Rank, i64)>,
    /// The wall clock minus the monotonic clock, when we last looked.
    wall_ahead: i64,
    /// How far the wall clock has jumped while we have not heard from a neighbour.
    jump: i64,
    jumped_at: i64,
    /// The offset that the neighbours know, and the earliest time for the next notice.
    told: Option<i64>,
    tell_at: i64,
    last_read: i64,
    sources: Vec<Source>,
    has_news: bool,
}

impl RoomClock {
    /// The room's time in milliseconds since 1970.
    pub fn read(&mut self, now: Now) -> u64 {
        let mono = self.look(now);
        let time = mono + self.offset.unwrap_or(self.wall_ahead);
        if !(time..=time + MAX_STANDSTILL_MS).contains(&self.last_read) {
            self.last_read = time;
        }
        self.last_read.max(0) as u64
    }

    /// Forgets the room, because a new membership begins. The time runs on until that has its own.
    pub(crate) fn leave_room(&mut self) {
        self.sources.clear();
        self.host_entered_ms = None;
        self.host = None;
    }

    /// Handles a jump of the wall clock. Returns the monotonic clock, which starts at 1.
    fn look(&mut self, now: Now) -> i64 {
        let mono = ms(now.mono) as i64 + 1;
        let wall_ahead = now.wall_ms.min(MAX_TIME_MS) as i64 - mono;
        let jump = wall_ahead - std::mem::replace(&mut self.wall_ahead, wall_ahead);
        if let Some(offset) = &mut self.offset {
            if jump >= MIN_JUMP_MS {
                self.jump += jump;
                self.jumped_at = mono;
                self.host_entered_ms = None;
                self.told = None;
                for source in &mut self.sources {
                    source.ahead = None;
                    source.ask_at = mono;
                }
            }
            let is_alone = jump >= MIN_JUMP_MS && self.jump == jump && self.sources.is_empty();
            if is_alone || mono >= self.jumped_at + JUMP_TIMEOUT_MS {
                *offset += std::mem::take(&mut self.jump);
            }
        }
        mono
    }

    /// Like [`look`](Self::look), for a time of the current membership.
    fn look_in_membership(&mut self, mut now: Now) -> i64 {
        now.mono += self.membership_start;
        self.look(now)
    }

    fn frame(&self, mono: i64, asks: bool, echo_ms: u64) -> Time {
        let offset = self.offset.filter(|_| self.jump == 0);
        Time {
            asks,
            sent_ms: mono as u64,
            echo_ms,
            room_ms: offset.map_or(0, |offset| (mono + offset) as u64),
            host_entered_ms: self.host_entered_ms.unwrap_or(NO_VOTE),
        }
    }

    /// Returns the source for a neighbour, which is added if it is new.
    fn source(&mut self, mono: i64, neighbor: &Neighbor) -> Option<&mut Source> {
        let found = (self.sources.iter()).position(|source| source.link == neighbor.link);
        let at = found.unwrap_or(self.sources.len());
        if found.is_none() {
            self.sources.push(Source {
                link: neighbor.link,
                peer: neighbor.peer,
                ahead: None,
                measured_at: mono,
                claim: None,
                ask_at: mono,
                interval: INTERVALS_MS.0,
            });
        }
        self.sources.get_mut(at)
    }

    /// Handles a neighbour's frame, and returns the answer. The answer to a first question asks
    /// back, so that three frames give both ends a round trip.
    pub(crate) fn on_frame(&mut self, now: Now, from: &Neighbor, frame: Time) -> Option<Time> {
        let (mono, jumped_at) = (self.look_in_membership(now), self.jumped_at);
        if frame.sent_ms.max(frame.echo_ms).max(frame.room_ms) > MAX_TIME_MS {
            return None;
        }
        let (sent, echo) = (frame.sent_ms as i64, frame.echo_ms as i64);
        let source = self.source(mono, from)?;
        source.claim =
            (frame.room_ms > 0).then_some((frame.room_ms as i64 - sent, frame.host_entered_ms));
        // An answer to a question from before a sleep may have waited for the whole sleep.
        if (jumped_at.max(1)..=mono).contains(&echo) {
            // Both clocks are rounded down to a millisecond.
            let (mut least, mut most) = (sent - mono - 1, sent - echo + 1);
            let drift = (mono - source.measured_at) / MS_PER_DRIFT;
            // Old bounds that contradict the new ones are from before the neighbour slept.
            if let Some((old_least, old_most)) = source.ahead
                && old_least - drift <= most
                && old_most + drift >= least
            {
                least = least.max(old_least - drift);
                most = most.min(old_most + drift);
            }
            source.ahead = Some((least, most));
            source.measured_at = mono;
        }
        // Until a vote is in, this is better than the wall clock. It is behind by the latency.
        if frame.room_ms > 0 {
            self.offset.get_or_insert(frame.room_ms as i64 - mono);
        }
        self.has_news = true;
        (frame.asks).then(|| self.frame(mono, echo == 0, frame.sent_ms))
    }

    /// Follows the neighbours and the host, and passes the frames that are due to `send`. Returns
    /// when to call it again.
    pub(crate) fn advance(
        &mut self,
        now: Now,
        (me, host): (PeerId, Option<PeerId>),
        members: &Members,
        neighbors: &[Neighbor],
        send: &mut dyn FnMut(LinkId, Time),
    ) -> Option<Mono> {
        let mono = self.look_in_membership(now);
        let is_linked = |source: &Source| neighbors.iter().any(|other| other.link == source.link);
        self.sources.retain(is_linked);
        for neighbor in neighbors {
            self.source(mono, neighbor);
        }
        let rank_of = |address| match address == me {
            true => members.rank(),
            false => members.get(address).and_then(|record| rank::of(record)),
        };
        let host = host.and_then(rank_of);
        if host != self.host.map(|(host, _)| host) {
            self.host = host.map(|host| (host, mono + SETTLE_MS));
        }
        if let Some((host, anchor_at)) = self.host
            && let Some(entered_ms) = self.host_entered_ms
            && entered_ms != host.entry_time_ms
            && mono >= anchor_at
        {
            // A successor has our time, but an earlier host comes from another room.
            self.host_entered_ms = Some(host.entry_time_ms).filter(|new| *new > entered_ms);
            self.has_news = true;
        }
        if std::mem::take(&mut self.has_news) || self.host_entered_ms.is_none() {
            self.choose(mono, me, members, &rank_of);
        }

        let offset = self.offset.filter(|_| self.jump == 0);
        let has_moved = offset.is_some_and(|offset| {
            (self.told).is_none_or(|told| (offset - told).abs() > NOTICE_THRESHOLD_MS)
        });
        let tells = has_moved && mono >= self.tell_at;
        if tells {
            self.told = offset;
            self.tell_at = mono + NOTICE_INTERVAL_MS;
        }
        let mut due = i64::MAX;
        let mut wake_at = |at: i64| due = if at > mono { due.min(at) } else { due };
        let frame = self.frame(mono, false, 0);
        for source in &mut self.sources {
            let asks = mono >= source.ask_at;
            if asks {
                // One exchange serves both ends, so the lower address repeats it.
                source.ask_at = match me < source.peer {
                    true => mono + source.interval,
                    false => i64::MAX,
                };
                source.interval = (source.interval * 4).min(INTERVALS_MS.1);
            }
            if asks || tells {
                send(source.link, Time { asks, ..frame });
            }
            wake_at(source.ask_at);
        }
        if has_moved && !tells {
            wake_at(self.tell_at);
        }
        if self.jump > 0 {
            wake_at(self.jumped_at + JUMP_TIMEOUT_MS);
        }
        if let Some((host, anchor_at)) = self.host
            && self.host_entered_ms != Some(host.entry_time_ms)
        {
            wake_at(anchor_at);
        }
        (due < i64::MAX).then(|| now.mono + Duration::from_millis((due - mono) as u64))
    }

    /// Sets our offset from the votes, or founds the room's time if that is up to us.
    fn choose(
        &mut self,
        mono: i64,
        me: PeerId,
        members: &Members,
        rank_of: &dyn Fn(PeerId) -> Option<Rank>,
    ) {
        let own = self.host_entered_ms.and(self.offset);
        let host = (self.host)
            .filter(|(_, anchor_at)| own.is_none() || mono >= *anchor_at)
            .map(|(host, _)| host);
        let mut votes = Vec::from_iter(own.map(|own| (me, own)));
        for source in &self.sources {
            if let (Some((least, most)), Some((offset, entered_ms))) = (source.ahead, source.claim)
                && entered_ms <= host.map_or(NO_VOTE - 1, |host| host.entry_time_ms)
            {
                // A slow round trip is no reason to move, unless it rules out our offset.
                let vote = own.filter(|own| {
                    most - least > MAX_ROUND_TRIP_MS && (least..=most).contains(&(own - offset))
                });
                votes.push((source.peer, vote.unwrap_or((least + most) / 2 + offset)));
            }
        }
        let address = host.map(|host| host.address);
        let has_host = votes.iter().any(|(peer, _)| Some(*peer) == address);
        let is_small = members.digest().count as usize <= self.sources.len() + 1;
        if has_host && is_small {
            votes.retain(|(peer, _)| Some(*peer) == address);
        }
        let is_early = self.host.is_some_and(|(_, anchor_at)| mono < anchor_at);
        if let Some(offset) = agree(&votes, address, rank_of) {
            self.offset = Some(offset);
            self.jump = 0;
            if is_early && !has_host && votes.len() < 3 {
                return;
            }
        } else {
            let others = members.list().filter_map(|record| rank::of(record));
            let first = || others.chain(members.rank()).min();
            if self.jump > 0 || !members.is_in() || host.or_else(first) != members.rank() {
                return;
            }
            self.offset.get_or_insert(self.wall_ahead);
        }
        if own.is_none() && members.is_in() {
            self.host_entered_ms = Some(host.map_or(0, |host| host.entry_time_ms));
            self.told = None;
        }
    }
}

/// Combines the members' votes into one offset, unless there are none.
fn agree(
    votes: &[(PeerId, i64)],
    host: Option<PeerId>,
    rank_of: &dyn Fn(PeerId) -> Option<Rank>,
) -> Option<i64> {
    let is_median = |vote: i64| {
        let count = |order| {
            votes
                .iter()
                .filter(|other| other.1.cmp(&vote) == order)
                .count()
        };
        count(std::cmp::Ordering::Less).max(count(std::cmp::Ordering::Greater)) * 2 <= votes.len()
    };
    // Of two medians, that of the member which has been in the room for longer counts.
    let (_, anchor) = votes.iter().min_by_key(|(peer, vote)| {
        let entered_ms = rank_of(*peer).map_or(u64::MAX, |rank| rank.entry_time_ms);
        (Some(*peer) != host, !is_median(*vote), entered_ms)
    })?;
    let (mut count, mut sum, mut least, mut most) = (0, 0, 0, 0);
    for (_, vote) in votes {
        let ahead = vote - anchor;
        if ahead.abs() <= MAX_SPREAD_MS {
            count += 1;
            sum += ahead;
            least = ahead.min(least);
            most = ahead.max(most);
        }
    }
    Some(match count {
        ..4 => *anchor,
        _ => anchor + (2 * (sum - least - most) + count - 2).div_euclid(2 * (count - 2)),
    })
}
