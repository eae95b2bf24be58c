//! Limits the rate of *strangers*, the authors that we see for the first time, as a defence against
//! Sybil attacks.
//!
//! Keys cost nothing, so one member can sign as any number of authors, each of which takes memory
//! and gets its own rate limit. If all strangers shared a single limit, an attacker could use it up
//! and lock honest strangers out. Most of the allowance is therefore reserved for strangers that
//! are *backed* in one of two ways:
//!
//! - Two neighbours push the same message, or most have a position in its log. An honest message
//!   comes along several links, whereas an attacker would need two links to us, and two to each
//!   member further on.
//! - The hop count says that the author is near the neighbour, and the neighbour has not claimed
//!   that of implausibly many authors. This carries a message through its first hops, after which
//!   most members get it from two neighbours.
//!
//! An honest member forwards only what these limits let it accept. So a neighbour that sends far
//! more refused messages is penalized, unless most neighbours do, which means that we are new in a
//! busy room. Messages that are refused for their timestamps count towards that penalty too. A
//! refused message is fetched later.

use std::collections::VecDeque;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;

use super::interface::Headline;
use crate::map::Map;
use crate::message::{LinkId, prefix};
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// The rate of strangers whose messages are pushed, over all links. The burst lets 1,000 members
/// start in the same second. A larger burst would help an attacker that keeps changing neighbours.
pub(super) const PUSHED_STRANGER_RATE: Rate = Rate::new(40.0, 1200.0);

/// The rate of strangers whose first message is a lookup, which is a broadcast that searches for a
/// member or answers such a search.
///
/// One member could make thousands of silent members answer, so nobody answers once half of this
/// burst is used. The other half is for answers already in flight.
const LOOKUP_STRANGER_RATE: Rate = Rate::new(
    PUSHED_STRANGER_RATE.per_second / 2.0,
    PUSHED_STRANGER_RATE.burst,
);

/// The part of [`PUSHED_STRANGER_RATE`] that is open to strangers without backing.
const UNBACKED_STRANGER_RATE: Rate = Rate::new(10.0, 500.0);

/// The rate of strangers whose messages we fetch. It is separate, because fetching recovers the
/// messages that [`PUSHED_STRANGER_RATE`] made us refuse.
pub(super) const FETCHED_STRANGER_RATE: Rate = Rate::new(10.0, 1200.0);

/// The part of the burst of [`FETCHED_STRANGER_RATE`] that is reserved for backed strangers.
const FETCHES_RESERVED_FOR_BACKED: f32 = 700.0;

/// The rate at which a neighbour may back strangers by claiming that they are its own neighbours. A
/// member has few neighbours, and they rarely change.
///
/// The bucket of a new link starts empty, so an attacker gains nothing by changing links.
const NEAR_STRANGER_RATE: Rate = Rate::new(0.05, 16.0);

/// The most neighbours that we assume a member to have.
const MAX_ASSUMED_NEIGHBORS: f32 = 8.0;

/// The most hops between a neighbour and an author that it backs as near. At a greater distance,
/// there are too many members for the claim to mean anything.
const MAX_NEAR_HOPS: u8 = 2;

/// The rate of refused messages that we tolerate from one neighbour. It exceeds the rate at which
/// an honest neighbour accepts strangers.
const REFUSAL_RATE: Rate = Rate::new(60.0, 2500.0);

/// The smaller allowance with which a link starts, so that an attacker gains little by changing
/// links.
const NEW_LINK_REFUSAL_RATE: Rate = Rate::new(60.0, 1200.0);

const _: () = assert!(
    REFUSAL_RATE.burst > PUSHED_STRANGER_RATE.burst + FETCHED_STRANGER_RATE.burst
        && REFUSAL_RATE.per_second
            > PUSHED_STRANGER_RATE.per_second + FETCHED_STRANGER_RATE.per_second,
    "an honest neighbour may be blamed for what it passes on"
);

/// The most refused pushes that we remember for each link, in case a second neighbour backs them.
const MAX_REFUSED_PUSHES: usize = 128;

/// The circumstances in which a message arrived.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context {
    /// We fetched the message.
    pub(super) asked: bool,
    /// The message's author is the neighbour that sent it.
    pub(super) is_from_author: bool,
    /// Most neighbours have a position in its log.
    pub(super) is_backed: bool,
    /// When the link came up.
    pub(super) up_since: Mono,
}

/// One neighbour's allowances and recently refused messages.
#[derive(Debug)]
struct LinkRecord {
    /// How many more refused messages the neighbour may send without a penalty.
    refused: TokenBucket,
    /// How many more strangers the neighbour may back by claiming that they are near it.
    near: TokenBucket,
    /// The id prefixes of refused pushes. They are searched linearly for each stranger.
    refused_pushes: VecDeque<u64>,
}

impl LinkRecord {
    const fn new(up_since: Mono) -> Self {
        Self {
            refused: TokenBucket::full(up_since, NEW_LINK_REFUSAL_RATE),
            near: TokenBucket::empty(up_since),
            refused_pushes: VecDeque::new(),
        }
    }
}

/// The remaining allowances for strangers.
#[derive(Debug)]
pub(super) struct Strangers {
    /// An entry is created on demand, and removed once its buckets are full.
    links: Map<LinkId, LinkRecord>,
    pushed: TokenBucket,
    unbacked: TokenBucket,
    fetched: TokenBucket,
    lookups: TokenBucket,
}

impl Strangers {
    pub(super) fn new() -> Self {
        Self {
            links: Map::default(),
            pushed: TokenBucket::full(Mono::ZERO, PUSHED_STRANGER_RATE),
            unbacked: TokenBucket::full(Mono::ZERO, UNBACKED_STRANGER_RATE),
            fetched: TokenBucket::full(Mono::ZERO, FETCHED_STRANGER_RATE),
            lookups: TokenBucket::full(Mono::ZERO, LOOKUP_STRANGER_RATE),
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "bringers of new authors");
        let waiting = self
            .links
            .values()
            .map(|record| record.refused_pushes.len());
        assert!(
            waiting.max().unwrap_or(0) <= MAX_REFUSED_PUSHES,
            "refused messages"
        );
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.links.retain(|_, record| {
            !record.refused.is_full(now, REFUSAL_RATE)
                || !record.near.is_full(now, NEAR_STRANGER_RATE)
        });
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Whether the allowance for strangers without backing is about to run out, probably at every
    /// member. Only then is a stranger's first message flooded to get it backed, because that costs
    /// five times the traffic.
    pub(super) fn is_nearly_full(&self, now: Mono) -> bool {
        self.unbacked.level(now, UNBACKED_STRANGER_RATE) < UNBACKED_STRANGER_RATE.burst / 4.0
    }

    /// Whether other members are likely to accept one more stranger's answer to a lookup.
    pub(super) fn may_answer_lookup(&self, now: Mono) -> bool {
        self.lookups.level(now, LOOKUP_STRANGER_RATE) > LOOKUP_STRANGER_RATE.burst / 2.0
    }

    /// Whether to fetch a stranger's message. The higher the `doubt`, from 0 to 2, the more of the
    /// allowance must be left.
    pub(super) fn may_fetch(&self, now: Mono, doubt: u8) -> bool {
        let reserved = FETCHES_RESERVED_FOR_BACKED * f32::from(doubt) / 2.0;
        // While strangers are flooded, an honest one is soon backed. Fetching the others would only
        // spread them far enough to be backed too.
        self.fetched.level(now, FETCHED_STRANGER_RATE) >= reserved + 1.0
            && (doubt < 2 || !self.is_nearly_full(now))
    }

    /// Whether the limits allow the stranger that wrote this message.
    pub(super) fn allows(&self, now: Mono, message: &Headline, context: Context) -> bool {
        let is_allowed = if context.asked {
            self.fetched.has(now, FETCHED_STRANGER_RATE)
        } else {
            self.pushed.has(now, PUSHED_STRANGER_RATE)
        };
        let backed =
            || self.is_backed_by_others(message, context) || self.is_near(now, message, context);
        is_allowed && (self.allows_unbacked(now, context) || backed())
    }

    /// Whether the limits allow another stranger without backing.
    fn allows_unbacked(&self, now: Mono, context: Context) -> bool {
        if context.asked {
            self.fetched.level(now, FETCHED_STRANGER_RATE) > FETCHES_RESERVED_FOR_BACKED
        } else {
            self.unbacked.has(now, UNBACKED_STRANGER_RATE)
        }
    }

    /// Whether enough other neighbours have this message to back its author.
    fn is_backed_by_others(&self, message: &Headline, context: Context) -> bool {
        let others = || (self.links.iter()).filter(|(link, _)| **link != message.link);
        let id = prefix(&message.id);
        context.is_backed || others().any(|(_, record)| record.refused_pushes.contains(&id))
    }

    /// Whether the neighbour may back this author as being near it.
    fn is_near(&self, now: Mono, message: &Headline, context: Context) -> bool {
        let record = self.links.get(&message.link);
        let near = record.map_or_else(
            || TokenBucket::empty(context.up_since),
            |stranger| stranger.near,
        );
        near.level(now, NEAR_STRANGER_RATE) >= near_cost(message.way.hops)
    }

    /// Charges an accepted stranger to the allowances that apply.
    ///
    /// A stranger that is our neighbour, or that other neighbours back, counts only towards the
    /// total. Any other uses the allowance for strangers without backing or, once that is empty,
    /// the neighbour's allowance for near authors.
    pub(super) fn accept(&mut self, now: Mono, message: &Headline, context: Context) {
        if message.kind == Kind::Lookup {
            self.lookups.take(now, LOOKUP_STRANGER_RATE);
        }
        let allows_unbacked = self.allows_unbacked(now, context);
        if context.asked {
            self.fetched.take(now, FETCHED_STRANGER_RATE);
        } else {
            self.pushed.take(now, PUSHED_STRANGER_RATE);
        }
        if context.is_from_author || self.is_backed_by_others(message, context) {
            self.refund(now, message.id);
        } else if !allows_unbacked {
            if let Some(record) = self.record(message.link, context.up_since) {
                record
                    .near
                    .charge(now, NEAR_STRANGER_RATE, near_cost(message.way.hops));
            }
        } else if !context.asked {
            self.unbacked.take(now, UNBACKED_STRANGER_RATE);
        }
    }

    /// Refunds the neighbours that were charged for this message, which has now proved acceptable.
    fn refund(&mut self, now: Mono, id: MessageId) {
        let id = prefix(&id);
        for (_, record) in self.links.iter_mut() {
            if let Some(at) = record
                .refused_pushes
                .iter()
                .position(|waiting| *waiting == id)
            {
                record.refused_pushes.remove(at);
                record.refused.charge(now, REFUSAL_RATE, -1.0);
            }
        }
    }

    fn record(&mut self, link: LinkId, up_since: Mono) -> Option<&mut LinkRecord> {
        self.links
            .get_or_insert_with(link, || LinkRecord::new(up_since))
    }

    /// Remembers a refused message, so that it counts as backing if another neighbour sends it too.
    pub(super) fn remember_refused(&mut self, message: &Headline, context: Context) {
        let Some(record) = self.record(message.link, context.up_since) else {
            return;
        };
        if record.refused_pushes.len() >= MAX_REFUSED_PUSHES {
            record.refused_pushes.pop_front();
        }
        record.refused_pushes.push_back(prefix(&message.id));
    }

    /// Charges a link for a refused message, and returns whether to penalize it. `neighbors` is our
    /// number of neighbours.
    pub(super) fn charge(
        &mut self,
        now: Mono,
        link: LinkId,
        context: Context,
        neighbors: usize,
    ) -> bool {
        let record = self.record(link, context.up_since);
        let paid = record.is_none_or(|record| record.refused.take(now, REFUSAL_RATE));
        // If most neighbours send many refused messages, the cause is a busy room and not an
        // attacker.
        let is_busy = |record: &&LinkRecord| {
            record.refused.level(now, REFUSAL_RATE) < REFUSAL_RATE.burst / 2.0
        };
        !paid && self.links.values().filter(is_busy).count() <= (neighbors / 2).max(1)
    }
}

/// The tokens of [`NEAR_STRANGER_RATE`] that it costs to back an author this many hops from the
/// neighbour.
///
/// A member has many more members at two hops than at one, so each of them costs less. A more
/// distant author cannot be backed.
fn near_cost(hops: u8) -> f32 {
    match hops {
        0 | 1 => 1.0,
        MAX_NEAR_HOPS => 1.0 / MAX_ASSUMED_NEIGHBORS,
        _ => f32::INFINITY,
    }
}
