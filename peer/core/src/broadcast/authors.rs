//! Authors: how much each of them may say, and which of their messages have been here.
//!
//! This memory is why no message is delivered twice. An author stays in it until all that it said is too
//! old to be accepted again, and is never forgotten for others: when there is no room, new ones are refused.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::wire::frame::MAX_DIGEST;

use super::cache;
use super::interface::{Headline, Refusal};
use super::strangers::{self, Context, Strangers};
use crate::expiring_map::ExpiringMap;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::Rate;
use crate::time::{Mono, Short};
use crate::window::LongWindow;

/// How long an author is remembered after its last message: twice the clock window. What it said may have
/// been dated ahead by one such window, and is accepted until one after its date.
pub(super) const AGE: Duration = Duration::from_secs(600);

/// Authors that are remembered.
pub(super) const AUTHORS: u32 = 65_536;

// An author that says something just before it would be forgotten stays for another `AGE`.
const _: () = assert!(
    most(strangers::IN_ALL) + most(strangers::ASKED) <= AUTHORS as f32,
    "new authors come in faster than old ones are forgotten"
);

// Neighbours compare what they keep every half minute at the latest. What a member missed is still there then, however
// many authors are invented.
const _: () = assert!(
    strangers::IN_ALL.burst
        + strangers::ASKED.burst
        + 30.0 * (strangers::IN_ALL.per_second + strangers::ASKED.per_second)
        <= cache::MESSAGES as f32,
    "new authors push out what is kept for others"
);

// An author that goes on is not to make its messages look old that a neighbour still has for us.
const _: () = assert!(
    LongWindow::WIDTH >= cache::MESSAGES as u64,
    "messages are kept for others that refuse them"
);

/// New authors at this rate that are remembered at once.
const fn most(rate: Rate) -> f32 {
    rate.burst + rate.per_second * 2.0 * AGE.as_secs() as f32
}

/// One run of an author: its address, and when it started. Numbers of messages count within a run. A run is
/// as good as another author, since new keys cost nothing either.
type Run = (PeerId, u64);

/// What one run of an author said.
#[derive(Debug)]
struct Author {
    /// How many more messages are accepted unasked, and how many that we asked for, at the time `heard`.
    left: [f32; 2],
    heard: Short,
    /// Which of its last messages have been here.
    window: LongWindow,
}

/// The authors heard in the last ten minutes.
#[derive(Debug)]
pub(super) struct Authors {
    by_run: ExpiringMap<Run, Author>,
    strangers: Strangers,
    /// What each of them may say, and what of it we may ask for. An author must not say more by having
    /// others ask for it. But a member that was away catches up with all that a neighbour lists.
    rates: [Rate; 2],
}

impl Authors {
    pub(super) fn new(rate: Rate) -> Self {
        let listed = MAX_DIGEST as f32;
        Self {
            by_run: ExpiringMap::new(AUTHORS, AGE),
            strangers: Strangers::new(),
            rates: [rate, Rate::new(rate.per_second, rate.burst.max(listed))],
        }
    }

    /// Asserts the caps of its tables.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        self.by_run.check("authors");
        self.strangers.check(neighbors);
    }

    pub(super) fn expire(&mut self, now: Mono) {
        let is_speaking = |author: &Author| now.saturating_sub(author.heard.into()) < AGE;
        self.by_run.expire_unless(now, is_speaking);
        self.strangers.expire(now);
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.strangers.forget_link(link);
    }

    /// Whether many authors spoke for the first time just now.
    pub(super) fn is_crowded(&self, now: Mono) -> bool {
        self.strangers.is_crowded(now)
    }

    /// Whether a new author's first message should reach each member along several links, which then speak for the author. When
    /// hundreds begin to speak at once, that costs five times the traffic, so it is left out while no member needs it.
    pub(super) fn needs_witnesses(&self, now: Mono, is_busy: bool) -> bool {
        const FEW: usize = 24;
        (is_busy && self.by_run.len() <= FEW) || self.strangers.is_nearly_full(now)
    }

    /// Whether the mesh has room for the answer to a lookup.
    pub(super) fn has_room_for_answer(&self, now: Mono) -> bool {
        self.strangers.has_room_for_answer(now)
    }

    /// Why another message is not accepted from this author.
    pub(super) fn refusal(
        &self,
        now: Mono,
        message: &Headline,
        context: Context,
    ) -> Option<Refusal> {
        let Some(author) = self.by_run.get(&(message.origin, message.epoch)) else {
            let room = context.joined || self.strangers.has_room(now, message, context);
            return (!room || self.by_run.is_full()).then_some(Refusal::Stranger);
        };
        // Beacons have a limit of their own. If their numbers counted, a member could use up a number at one neighbour first,
        // which would then miss the beacon that everybody else hears.
        let is_numbered = message.kind != Kind::Beacon;
        if is_numbered && author.window.has(message.sequence) != Some(false) {
            Some(Refusal::Repeated)
        } else if author.left(now, self.rates, context.asked) < 1.0 {
            Some(Refusal::OverRate)
        } else {
            None
        }
    }

    /// Counts a message that was not refused. Returns whether its author is new.
    pub(super) fn note(&mut self, now: Mono, message: &Headline, context: Context) -> bool {
        let asked = context.asked;
        let run = (message.origin, message.epoch);
        if let Some(author) = self.by_run.get_mut(&run) {
            author.note(now, self.rates, message.sequence, asked);
            return false;
        }
        let mut author = Author {
            left: self.rates.map(|rate| rate.burst),
            heard: now.into(),
            window: LongWindow::new(),
        };
        author.note(now, self.rates, message.sequence, asked);
        self.expire(now);
        self.by_run.insert(now, run, author);
        self.strangers.accept(now, message, context);
        true
    }

    /// Remembers that a neighbour has this message of a new author. That counts when others bring it too.
    pub(super) fn wait_for(&mut self, message: &Headline, context: Context) {
        self.strangers.wait_for(message, context);
    }

    /// Charges a neighbour for a message that was refused for no fault of its author. `neighbors` is how many
    /// we have. Returns whether this one is to blame for bringing too much.
    pub(super) fn charge(
        &mut self,
        now: Mono,
        message: &Headline,
        context: Context,
        neighbors: usize,
    ) -> bool {
        (self.strangers).charge(now, message.link, context.up_since, neighbors)
    }
}

impl Author {
    fn note(&mut self, now: Mono, rates: [Rate; 2], sequence: u64, asked: bool) {
        self.left = [false, true].map(|of| {
            let left = self.left(now, rates, of);
            if of == asked { left - 1.0 } else { left }
        });
        self.heard = now.into();
        self.window.note(sequence);
    }

    fn left(&self, now: Mono, [unasked, pulled]: [Rate; 2], asked: bool) -> f32 {
        let passed = now.saturating_sub(self.heard.into());
        if asked {
            pulled.refill(self.left[1], passed)
        } else {
            unasked.refill(self.left[0], passed)
        }
    }
}
