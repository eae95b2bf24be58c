//! Authors that we hear for the first time. Keys cost nothing, so one member can sign as any number of
//! authors. Each of them takes memory and a whole rate, so they come in no faster than is allowed here.
//!
//! A liar takes the places that are for everybody at once. Most places are for authors that somebody speaks for:
//!
//! - Two neighbours bring the same message. What a real member says comes along several links. A liar would need
//!   two links to us, and two to each member further on.
//! - We pulled the message from most of our neighbours, one after the other. Two are not enough here: given minutes,
//!   invented authors would spread through the whole mesh that way, and take all places.
//! - The neighbour says that the author is near itself, and has not said so of more authors than there can be.
//!   This takes a message as far as the members around its author, and from there on most have two neighbours
//!   that have it.
//!
//! A member accepts no more than this, and so passes on no more. A neighbour that brings much more of what we
//! refuse is therefore not only passing on what others sent, and is penalized. But when most neighbours do, we are
//! new in a busy mesh. What is refused for lack of room is nobody's fault. Neighbours that have it offer it again
//! when digests are compared.
//!
//! Messages from another time are charged to the neighbour too. An honest one brings few.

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

/// New authors from all neighbours together. A mesh in which 1,000 members say hello in the same second
/// loses nothing. With a larger burst, a liar that finds new neighbours again and again is heard for longer.
pub(super) const IN_ALL: Rate = Rate::new(40.0, 1200.0);

/// Those of them whose first message is a lookup. One member could make thousands of silent ones answer, so nobody answers once
/// half of this burst is used. The other half counts the answers that were already on their way.
const LOOKUPS: Rate = Rate::new(IN_ALL.per_second / 2.0, IN_ALL.burst);

/// Those of them that nobody speaks for.
const UNKNOWN: Rate = Rate::new(10.0, 500.0);

/// New authors of messages that we asked for. They have room of their own, because asking is how a member gets
/// what it refused while others filled [`IN_ALL`].
pub(super) const ASKED: Rate = Rate::new(10.0, 1200.0);

/// Places among them for authors that somebody speaks for.
const RESERVED: f32 = 700.0;

/// Authors next to it that a neighbour may speak for. It has few neighbours, and a new one a minute at most. A new
/// link starts without any, so that a liar gains nothing by looking for others.
const NEAR: Rate = Rate::new(0.05, 16.0);

/// Each member has at most this many others around it.
const AROUND: f32 = 8.0;

/// As many new authors in a short time, for whom nobody speaks, show that some may be invented.
const CROWD: f32 = 128.0;

/// Links from the author within which a neighbour may speak for it. Further away are too many authors.
const FAR: u8 = 2;

/// Refused messages of one neighbour: more than all that it accepts itself.
const PER_LINK: Rate = Rate::new(60.0, 2500.0);

/// Those of a new neighbour, so that a liar gains little by looking for others.
const FIRST: Rate = Rate::new(60.0, 1200.0);

const _: () = assert!(
    PER_LINK.burst > IN_ALL.burst + ASKED.burst
        && PER_LINK.per_second > IN_ALL.per_second + ASKED.per_second,
    "an honest neighbour may be blamed for what it passes on"
);

/// Refused messages of one neighbour that another one may still bring. An honest one brings few.
const WAITING: usize = 128;

/// Messages that we pulled from one neighbour and then refused. One comparison of digests can bring hundreds.
const PULLED: usize = 1024;

/// What we know of a message besides what it says.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context {
    /// We asked for it.
    pub(super) asked: bool,
    /// Its author is the neighbour that sent it.
    pub(super) joined: bool,
    /// Another neighbour has announced it.
    pub(super) announced: bool,
    /// Since when the link is up.
    pub(super) up_since: Mono,
    /// How many neighbours could have it.
    pub(super) mesh_links: usize,
}

/// What one neighbour brought lately.
#[derive(Debug)]
struct Brought {
    refused: TokenBucket,
    near: TokenBucket,
    /// Prefixes of refused messages. All of them are searched for each new author.
    waiting: VecDeque<u64>,
    /// Prefixes of refused messages that we had asked for.
    pulled: VecDeque<u64>,
}

impl Brought {
    const fn new(up_since: Mono) -> Self {
        Self {
            refused: TokenBucket::full(up_since, FIRST),
            near: TokenBucket::empty(up_since),
            waiting: VecDeque::new(),
            pulled: VecDeque::new(),
        }
    }
}

/// What the neighbours may still bring.
#[derive(Debug)]
pub(super) struct Strangers {
    /// A neighbour that is not here has brought nothing for a while.
    links: Map<LinkId, Brought>,
    all: TokenBucket,
    unknown: TokenBucket,
    asked: TokenBucket,
    lookups: TokenBucket,
}

impl Strangers {
    pub(super) fn new() -> Self {
        Self {
            links: Map::default(),
            all: TokenBucket::full(Mono::ZERO, IN_ALL),
            unknown: TokenBucket::full(Mono::ZERO, UNKNOWN),
            asked: TokenBucket::full(Mono::ZERO, ASKED),
            lookups: TokenBucket::full(Mono::ZERO, LOOKUPS),
        }
    }

    /// Asserts the caps of its tables.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "bringers of new authors");
        let waiting = self.links.values().map(|brought| brought.waiting.len());
        assert!(waiting.max().unwrap_or(0) <= WAITING, "refused messages");
        let pulled = self.links.values().map(|brought| brought.pulled.len());
        assert!(pulled.max().unwrap_or(0) <= PULLED, "refused pulls");
    }

    pub(super) fn expire(&mut self, now: Mono) {
        (self.links).retain(|_, brought| {
            !brought.pulled.is_empty()
                || !brought.refused.is_full(now, PER_LINK)
                || !brought.near.is_full(now, NEAR)
        });
    }

    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Whether many new authors came just now.
    pub(super) fn is_crowded(&self, now: Mono) -> bool {
        self.unknown.level(now, UNKNOWN) < UNKNOWN.burst - CROWD
    }

    /// Whether the places for authors that nobody speaks for are about to run out. They do so at all members alike.
    pub(super) fn is_nearly_full(&self, now: Mono) -> bool {
        self.unknown.level(now, UNKNOWN) < UNKNOWN.burst / 4.0
    }

    /// Whether the mesh has room for the answer to a lookup, as far as we can tell.
    pub(super) fn has_room_for_answer(&self, now: Mono) -> bool {
        self.lookups.level(now, LOOKUPS) > LOOKUPS.burst / 2.0
    }

    /// Whether there is room for another new author.
    pub(super) fn has_room(&self, now: Mono, message: &Headline, context: Context) -> bool {
        let room = if context.asked {
            self.asked.has(now, ASKED)
        } else {
            self.all.has(now, IN_ALL)
        };
        let backed = || self.is_confirmed(message, context) || self.is_near(now, message, context);
        room && (self.takes_unknown(now, context) || backed())
    }

    /// Whether there is a place for an author that nobody speaks for.
    fn takes_unknown(&self, now: Mono, context: Context) -> bool {
        if context.asked {
            self.asked.level(now, ASKED) > RESERVED
        } else {
            self.unknown.has(now, UNKNOWN)
        }
    }

    /// Whether enough neighbours have this message.
    fn is_confirmed(&self, message: &Headline, context: Context) -> bool {
        let others = || (self.links.iter()).filter(|(link, _)| **link != message.link);
        let id = prefix(&message.id);
        let pulled_from = others().filter(|(_, brought)| brought.pulled.contains(&id));
        context.announced
            || others().any(|(_, brought)| brought.waiting.contains(&id))
            || (context.asked && pulled_from.count() >= (context.mesh_links / 2).max(1))
    }

    /// Whether the neighbour may speak for this author.
    fn is_near(&self, now: Mono, message: &Headline, context: Context) -> bool {
        let brought = self.links.get(&message.link);
        let near = brought.map_or_else(|| TokenBucket::empty(context.up_since), |it| it.near);
        near.level(now, NEAR) >= part(message.hops)
    }

    /// A new author is accepted.
    pub(super) fn accept(&mut self, now: Mono, message: &Headline, context: Context) {
        if message.kind == Kind::Lookup {
            self.lookups.take(now, LOOKUPS);
        }
        let takes_unknown = self.takes_unknown(now, context);
        if context.asked {
            self.asked.take(now, ASKED);
        } else {
            self.all.take(now, IN_ALL);
        }
        if context.joined || self.is_confirmed(message, context) {
            self.acquit(now, message.id);
        } else if !takes_unknown {
            if let Some(brought) = self.brought(message.link, context.up_since) {
                brought.near.charge(now, NEAR, part(message.hops));
            }
        } else if !context.asked {
            self.unknown.take(now, UNKNOWN);
        }
    }

    /// The neighbours that this message was refused from were right to bring it.
    fn acquit(&mut self, now: Mono, id: MessageId) {
        let id = prefix(&id);
        for (_, brought) in self.links.iter_mut() {
            if let Some(at) = brought.waiting.iter().position(|waiting| *waiting == id) {
                brought.waiting.remove(at);
                brought.refused.charge(now, PER_LINK, -1.0);
            }
        }
    }

    fn brought(&mut self, link: LinkId, up_since: Mono) -> Option<&mut Brought> {
        (self.links).get_or_insert_with(link, || Brought::new(up_since))
    }

    /// Another neighbour may bring this message, which is refused now.
    pub(super) fn wait_for(&mut self, message: &Headline, context: Context) {
        let Some(brought) = self.brought(message.link, context.up_since) else {
            return;
        };
        let id = prefix(&message.id);
        if context.asked && brought.pulled.contains(&id) {
            return;
        }
        let (list, most) = if context.asked {
            (&mut brought.pulled, PULLED)
        } else {
            (&mut brought.waiting, WAITING)
        };
        if list.len() >= most {
            list.pop_front();
        }
        list.push_back(id);
    }

    /// Charges a neighbour for a refused message. `neighbors` is how many we have. Returns whether this one is
    /// to blame for bringing too much.
    pub(super) fn charge(
        &mut self,
        now: Mono,
        link: LinkId,
        up_since: Mono,
        neighbors: usize,
    ) -> bool {
        let brought = self.brought(link, up_since);
        let paid = brought.is_none_or(|brought| brought.refused.take(now, PER_LINK));
        // Where most neighbours bring much, the mesh is busy, or we are new in it.
        let is_busy =
            |brought: &&Brought| brought.refused.level(now, PER_LINK) < PER_LINK.burst / 2.0;
        !paid && self.links.values().filter(is_busy).count() <= (neighbors / 2).max(1)
    }
}

/// What an author counts that is this many links away from the neighbour.
fn part(hops: u8) -> f32 {
    match hops {
        0 | 1 => 1.0,
        FAR => 1.0 / AROUND,
        _ => f32::INFINITY,
    }
}
