//! Limits the rate of each author's broadcasts.
//!
//! Pushed and fetched messages have separate limits. A *stranger* is an author that we have no
//! record of yet, and the module `strangers` limits how many of those are accepted. No author is
//! evicted: when the table is full, new authors are refused.

use std::time::Duration;

use easypeers_proto::PeerId;

use super::KEPT_FOR;
use super::interface::{Headline, Refusal};
use super::strangers::{self, Context, Strangers};
use crate::expiring_map::ExpiringMap;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::Rate;
use crate::time::{Mono, Short};

/// How long an author is remembered after its last message. This is twice the allowed clock skew,
/// because a timestamp may be ahead by that skew, and stays acceptable for as long again.
pub(super) const AUTHOR_TTL: Duration = Duration::from_secs(600);

/// The most authors that are remembered.
const MAX_AUTHORS: u32 = 65_536;

// The limits on strangers must keep the table from filling up.
const _: () = assert!(
    max_remembered(strangers::PUSHED_STRANGER_RATE)
        + max_remembered(strangers::FETCHED_STRANGER_RATE)
        <= MAX_AUTHORS as f32,
    "new authors come in faster than old ones are forgotten"
);

/// The most authors that this rate of strangers adds to the table. An author that sends again just
/// before it expires stays for a second [`AUTHOR_TTL`].
const fn max_remembered(rate: Rate) -> f32 {
    rate.burst + rate.per_second * 2.0 * AUTHOR_TTL.as_secs() as f32
}

/// An author's peer address and epoch (its start time). Sequence numbers begin again with each
/// epoch, so a restarted member counts as a new author. That gives an attacker nothing, since new
/// keys are free too.
type AuthorId = (PeerId, u64);

/// The rate limits of one author.
#[derive(Debug)]
struct Author {
    /// The tokens for pushed and for fetched messages, as of `heard`.
    tokens: [f32; 2],
    heard: Short,
}

/// The authors heard in the last ten minutes.
#[derive(Debug)]
pub(super) struct Authors {
    by_id: ExpiringMap<AuthorId, Author>,
    pub(super) strangers: Strangers,
    /// Each author's limits for pushed and for fetched messages.
    ///
    /// Fetching is limited so that an author cannot evade its rate by positions. The burst covers
    /// all that an author may send while its messages are kept.
    rates: [Rate; 2],
}

impl Authors {
    pub(super) fn new(rate: Rate) -> Self {
        let kept = rate.burst + rate.per_second * KEPT_FOR.as_secs_f32();
        Self {
            by_id: ExpiringMap::new(MAX_AUTHORS, AUTHOR_TTL),
            strangers: Strangers::new(),
            rates: [rate, Rate::new(rate.per_second, kept)],
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        self.by_id.check("authors");
        self.strangers.check(neighbors);
    }

    pub(super) fn expire(&mut self, now: Mono) {
        let is_speaking = |author: &Author| now.saturating_sub(author.heard.into()) < AUTHOR_TTL;
        self.by_id.expire_unless(now, is_speaking);
        self.strangers.expire(now);
    }

    /// Returns the reason to refuse this message because of its author, if there is one.
    pub(super) fn refusal(
        &self,
        now: Mono,
        message: &Headline,
        context: Context,
    ) -> Option<Refusal> {
        let Some(author) = self.by_id.get(&(message.origin, message.epoch)) else {
            // A neighbour's own messages are exempt from the limits on strangers.
            let is_allowed = context.is_from_author || self.strangers.allows(now, message, context);
            return (!is_allowed || self.by_id.is_full()).then_some(Refusal::Stranger);
        };
        (author.tokens(now, self.rates, context.asked) < 1.0).then_some(Refusal::OverRate)
    }

    /// Records an accepted message. Returns whether its author is new.
    pub(super) fn note(&mut self, now: Mono, message: &Headline, context: Context) -> bool {
        let asked = context.asked;
        let id = (message.origin, message.epoch);
        if let Some(author) = self.by_id.get_mut(&id) {
            author.note(now, self.rates, asked);
            return false;
        }
        let mut author = Author {
            tokens: self.rates.map(|rate| rate.burst),
            heard: now.into(),
        };
        author.note(now, self.rates, asked);
        self.expire(now);
        self.by_id.insert(now, id, author);
        self.strangers.accept(now, message, context);
        true
    }
}

impl Author {
    /// Takes a token from the limit for fetched messages if `asked`,
    /// or else from the limit for pushed ones.
    fn note(&mut self, now: Mono, rates: [Rate; 2], asked: bool) {
        self.tokens = [false, true].map(|of| {
            let tokens = self.tokens(now, rates, of);
            if of == asked { tokens - 1.0 } else { tokens }
        });
        self.heard = now.into();
    }

    /// The tokens that are available now for fetched messages if `asked`, or else for pushed ones.
    fn tokens(&self, now: Mono, [pushed, fetched]: [Rate; 2], asked: bool) -> f32 {
        let passed = now.saturating_sub(self.heard.into());
        if asked {
            fetched.refill(self.tokens[1], passed)
        } else {
            pushed.refill(self.tokens[0], passed)
        }
    }
}
