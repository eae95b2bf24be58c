//! Rate limits on the work that a neighbour's frames cause, as a defence against flooding.
//!
//! Each kind of frame has a *price* in points, which is charged to the neighbour before the frame
//! is handled. One point is about the work of forwarding a small frame. A frame whose effect is no
//! larger than its bytes is free, because the driver already limits the bytes and frames of a link.
//!
//! There are two limits. [`PER_LINK`] is what one neighbour may spend. [`IN_ALL`] is what all
//! neighbours together may spend on frames that *spread*, which means that they make us send frames
//! to other members. An honest member forwards no more than [`IN_ALL`]. A neighbour above
//! [`PER_LINK`] is therefore not just forwarding what other members sent, and is penalized.
//!
//! Prices limit how fast something may happen. [`CAPS`] limit how much of it may be in progress at
//! once, and are enforced by the modules that keep the state in question.
//!
//! Most caps concern the search for new links, which the module `topology` explains. A *walk* is a
//! request for a link that is forwarded until a member accepts it, and an *exchange* is the offer
//! and the answer for one link. A *splitter* is a member with all its links that makes room for a
//! *guest* by handing it one neighbour, the *partner*. A *flip* rewires two links to keep the mesh
//! random.

use easypeers_proto::wire::frame::{
    Away, Beacons, Capabilities, ChunkRequest, Extra, Flip, Frame, Hidden, HostTimeout, Index,
    Keys, Latest, LinkRequest, Neighbor, Ping, Positions, Roster, Route, Shuffle, ShuffleReply,
    Signal, Split, Time, Tree, Want, Who,
};

use crate::map::Map;
use crate::message::LinkId;
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// The points that all neighbours together may spend on frames that spread.
///
/// In the simulator's scenarios without attackers, the busiest of 1,000 members used at most three
/// quarters of the burst.
pub const IN_ALL: Rate = Rate::new(200.0, 2000.0);

/// The points that one neighbour may spend: everything that it may forward for other members, and a
/// quarter more for its own frames.
pub const PER_LINK: Rate = Rate::new(250.0, 2500.0);

/// The last half of the burst of [`IN_ALL`] is reserved for neighbours that spend no more than this
/// on frames that spread. The rate is an equal share for each of eight busy neighbours.
const FAIR_SHARE_RATE: Rate = Rate::new(IN_ALL.per_second / 8.0, PER_LINK.burst / 4.0);

/// Points for the frames that we flood ourselves: what a neighbour allows us beyond the frames that
/// we forward.
const OWN_FLOOD_RATE: Rate = Rate::new(
    PER_LINK.per_second - IN_ALL.per_second,
    PER_LINK.burst - IN_ALL.burst,
);

/// When a frame makes us send data, this many bytes of it cost one point.
const BYTES_PER_POINT: f32 = 1024.0;

/// The points for each position. At 5,000 messages a second, a neighbour spends at most 100 points
/// a second.
const POINTS_PER_POSITION: f32 = 0.02;

/// A neighbour cannot know how large the messages are that it asks for. So they leave it this many
/// points for its other frames.
const RESERVED_POINTS: f32 = 500.0;

/// The number of neighbours that a flooded frame is assumed to reach.
const FLOOD_FANOUT: f32 = 8.0;

/// What a frame costs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Price {
    /// The kind on the wire.
    pub kind: u8,
    /// The name of this kind of frame in the protocol's description.
    pub name: &'static str,
    /// Points for each frame.
    pub points: f32,
    /// Whether the frame makes us send frames to other members, and so counts towards [`IN_ALL`].
    pub spreads: bool,
    /// A description of what the frame causes, and of what is charged in addition to `points`.
    pub effect: &'static str,
}

const fn price(
    kind: u8,
    name: &'static str,
    points: f32,
    spreads: bool,
    effect: &'static str,
) -> Price {
    Price {
        kind,
        name: words(name),
        points,
        spreads,
        effect: words(effect),
    }
}

/// Text that is only needed for the protocol's documentation. It is left out of the WebAssembly
/// build, which browsers have to download.
const fn words(text: &'static str) -> &'static str {
    if cfg!(target_family = "wasm") {
        ""
    } else {
        text
    }
}

/// The price of every kind that costs more than its bytes.
#[rustfmt::skip]
pub const PRICES: &[Price] = &[
    price(Neighbor::KIND, "NEIGHBOR", 1.0, false, "looks at our links again"),
    price(LinkRequest::KIND, "LINK_REQUEST", 4.0, true, "a walk goes on, or we connect to its author"),
    price(Signal::KIND, "SIGNAL", 4.0, true, "a description goes on, or we connect to its author"),
    price(Split::KIND, "SPLIT", 250.0, false, "we connect to a peer"),
    price(Shuffle::KIND, "SHUFFLE", 4.0, true, "a walk goes on"),
    price(ShuffleReply::KIND, "SHUFFLE_REPLY", 4.0, true, "addresses go back along a walk"),
    price(Flip::KIND, "FLIP", 4.0, false, "a link may change places"),
    price(Positions::KIND, "POSITIONS", 0.6, false, "0.02 for each position: we compare it with ours"),
    price(Want::KIND, "WANT", 0.25, false, "1 for each KiB of messages up to the highest one that it has fetched before"),
    price(Route::KIND, "ROUTE", 0.0, true, "if it goes to all: 8, and 8 for each KiB"),
    price(Who::KIND, "WHO", 8.0, true, "a question goes to all"),
    price(Keys::KIND, "KEYS", 4.0, true, "keys go back along a way"),
    price(Beacons::KIND, "BEACONS", 10.0, false, "two meshes may be joined"),
    price(Ping::KIND, "PING", 1.0, false, "we answer"),
    price(Time::KIND, "TIME", 1.0, false, "we may answer, and adjust the room's time"),
    price(ChunkRequest::KIND, "CHUNK_REQUEST", 1.0, false, "none while it fetches a message: each piece goes out at most twice"),
    price(Capabilities::KIND, "CAPABILITIES", 1.0, false, "we may start a side channel"),
    price(Extra::KIND, "EXTRA", 25.0, false, "we may make extra connections, within their own limits"),
    price(Roster::KIND, "ROSTER", 1.0, false, "we may send INDEX"),
    price(Index::KIND, "INDEX", 100.0, false, "we send up to 768 KiB of records"),
    price(HostTimeout::KIND, "HOST_TIMEOUT", 4.0, false, "we look for the host on our list"),
    price(Hidden::KIND, "HIDDEN", 1.0, false, "we note that the neighbour's page is hidden"),
    price(Away::KIND, "AWAY", 1.0, false, "we wait for a member, and forward the frame once"),
    price(Tree::KIND, "TREE", 2.0, false, "we may take another parent, and tell our neighbours"),
    price(Latest::KIND, "LATEST", 0.02, false, "we note the numbers of its values, and may send a receipt"),
];

/// A limit on how many things of one kind, which neighbours cause, may be in progress or remembered
/// at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cap {
    /// A description of what is limited.
    pub what: &'static str,
    /// The most that one neighbour may cause, or [`ANY`]. This leaves room for the other
    /// neighbours.
    pub per_link: usize,
    /// The limit for all neighbours together, or [`ANY`] if `per_link` is the only limit.
    pub in_all: usize,
    /// A description of what happens beyond the limit.
    pub beyond: &'static str,
}

impl Cap {
    /// The limit for all neighbours together, for a table that forgets its oldest entries.
    pub(crate) const fn entries(self) -> u32 {
        self.in_all as u32
    }
}

/// No limit of this kind.
pub const ANY: usize = usize::MAX;

const fn cap(what: &'static str, per_link: usize, in_all: usize, beyond: &'static str) -> Cap {
    Cap {
        what,
        per_link,
        in_all,
        beyond,
    }
}

/// Limits our pending offers over the mesh. One neighbour may cause only half of them, so newcomers
/// can still join through the other neighbours.
pub(crate) const INVITATIONS: Cap = cap("our offers over the mesh", 4, 8, "refused");

/// Limits the pending offers to guests that one neighbour's walks may cause. A full member has room
/// for only two guests, and cannot verify how far a walk has travelled.
pub(crate) const GUESTS: Cap = cap(
    "our offers to guests, whose walks came far",
    1,
    ANY,
    "the walk goes on",
);

/// Limits our pending answers to offers that we did not request. It allows two because a splitter
/// asks another partner after 17 s, when the first connection may still be failing. Together, such
/// answers may also use only half of the links that we can accept, which leaves the rest for
/// trackers and our own walks.
pub(crate) const UNASKED: Cap = cap(
    "answers to offers that we did not look for",
    2,
    ANY,
    "refused",
);

/// Limits our pending answers to offers over the mesh: one for each link that we may want.
pub(crate) const ANSWERS: Cap = cap("offers over the mesh that we answer", ANY, 32, "refused");

/// Limits the connections being set up over the mesh. It is above [`INVITATIONS`] because a failing
/// attempt outlasts its invitation.
pub(crate) const ATTEMPTS: Cap = cap(
    "connections being made over the mesh",
    ANY,
    16,
    "no more offers are made",
);

/// Limits the flips whose offers a neighbour has told us to expect. An honest neighbour prepares
/// one every few seconds at most, and each lasts for 30 s.
pub(crate) const PREPARED: Cap = cap(
    "flips that were prepared",
    8,
    ANY,
    "the neighbour's oldest is forgotten",
);

/// Limits the exchanges of other members whose paths we remember. A member that forwards at the
/// highest allowed rate collects about 1,500 in the 30 s for which they are kept.
pub(crate) const PATHS: Cap = cap(
    "exchanges that pass through",
    ANY,
    4096,
    "the oldest is forgotten",
);

/// Limits the signals that we relay for one exchange: an offer, an answer and a refusal for each
/// partner that a splitter may try.
pub(crate) const RELAYS: Cap = cap(
    "descriptions passed on for one exchange",
    ANY,
    10,
    "dropped",
);

/// Limits the logs that we know only from a neighbour's positions.
pub const HEARSAY: Cap = cap(
    "logs of which no message has arrived",
    2048,
    ANY,
    "not remembered",
);

/// Limits the large messages that wait for memory. One neighbour may cause a quarter of them.
pub(crate) const LARGE: Cap = cap("large messages without room yet", 256, 1024, "lost");

/// All limits on what neighbours cause.
pub const CAPS: [Cap; 10] = [
    INVITATIONS,
    GUESTS,
    UNASKED,
    ANSWERS,
    ATTEMPTS,
    PREPARED,
    PATHS,
    RELAYS,
    HEARSAY,
    LARGE,
];

/// The result of charging a frame, which decides whether the frame is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The frame is paid for.
    Paid,
    /// The frame is dropped without a penalty. Either all neighbours together cause too much and
    /// this one has used its share, or it has requested more data than it can pay for.
    Crowded,
    /// The frame is dropped, because this neighbour causes more work than an honest one would.
    Overdrawn,
}

/// What the neighbours may still spend.
#[derive(Debug)]
pub(crate) struct Budget {
    /// Two buckets for each link, one for [`PER_LINK`] and one for [`FAIR_SHARE_RATE`].
    links: Map<LinkId, [TokenBucket; 2]>,
    /// The bucket for `IN_ALL`.
    all: TokenBucket,
    /// The bucket for `OWN_FLOOD_RATE`.
    own: TokenBucket,
}

impl Budget {
    pub(crate) fn new() -> Self {
        Self {
            links: Map::default(),
            all: TokenBucket::full(Mono::ZERO, IN_ALL),
            own: TokenBucket::full(Mono::ZERO, OWN_FLOOD_RATE),
        }
    }

    pub(crate) fn add_link(&mut self, now: Mono, link: LinkId) {
        let buckets = [PER_LINK, FAIR_SHARE_RATE].map(|rate| TokenBucket::full(now, rate));
        self.links.insert(link, buckets);
    }

    /// Asserts that every entry belongs to an existing link.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(crate) fn check(&self, neighbors: &Neighbors) {
        assert!(neighbors.have(self.links.keys()), "budgets");
    }

    pub(crate) fn forget_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Charges a neighbour for a frame. `answer` is how many bytes of messages it asks for.
    pub(crate) fn charge(
        &mut self,
        now: Mono,
        link: LinkId,
        frame: &Frame,
        answer: usize,
    ) -> Verdict {
        let Some(price) = price_of(frame) else {
            return Verdict::Paid;
        };
        let request = price.points + extra(frame);
        let points = request + answer as f32 / BYTES_PER_POINT;
        if points == 0.0 {
            return Verdict::Paid;
        }
        let Some([bucket, modest]) = self.links.get_mut(&link) else {
            return Verdict::Crowded;
        };
        let left = bucket.level(now, PER_LINK);
        if left < points || (answer > 0 && left < points + RESERVED_POINTS) {
            // A neighbour that cannot pay for the messages pays only for its request, and is not
            // penalised.
            let asks = left >= request;
            if asks {
                bucket.charge(now, PER_LINK, request);
            }
            return if asks {
                Verdict::Crowded
            } else {
                Verdict::Overdrawn
            };
        }
        // A frame that is dropped below is charged too. An honest neighbour never sends that many.
        bucket.charge(now, PER_LINK, points);
        if price.spreads {
            let left_in_all = self.all.level(now, IN_ALL);
            // The last half of the burst is reserved for neighbours that have spent little. Flooded
            // direct messages may use only the first quarter, because a WHO frame finds a route for
            // them at less cost.
            let has_spent = modest.level(now, FAIR_SHARE_RATE) < points;
            modest.charge(now, FAIR_SHARE_RATE, if has_spent { 0.0 } else { points });
            let kept = match frame {
                Frame::Route(_) => IN_ALL.burst * 0.75,
                _ if has_spent => IN_ALL.burst * 0.5,
                _ => points,
            };
            if left_in_all < kept.max(points) {
                return Verdict::Crowded;
            }
            self.all.charge(now, IN_ALL, points);
        }
        Verdict::Paid
    }

    /// Whether we may send a frame of our own now. If we flooded more frames than this allows, the
    /// neighbours would drop them and penalise us.
    pub(crate) fn may_send(&mut self, now: Mono, frame: &Frame) -> bool {
        let is_flood = match frame {
            Frame::Who(_) => true,
            Frame::Route(route) => route.flood,
            _ => false,
        };
        let Some(price) = price_of(frame).filter(|_| is_flood) else {
            return true;
        };
        let points = price.points + extra(frame);
        // We may also use the points that are left over from forwarding for other members.
        [(&mut self.own, OWN_FLOOD_RATE), (&mut self.all, IN_ALL)]
            .into_iter()
            .any(|(bucket, rate)| {
                let has_room = bucket.level(now, rate) >= points;
                if has_room {
                    bucket.charge(now, rate, points);
                }
                has_room
            })
    }
}

fn price_of(frame: &Frame) -> Option<&'static Price> {
    PRICES.iter().find(|price| price.kind == frame.kind())
}

/// The points that are charged in addition to the frame's fixed price.
fn extra(frame: &Frame) -> f32 {
    match frame {
        Frame::Positions(positions) => positions.list.len() as f32 * POINTS_PER_POSITION,
        Frame::Route(route) if route.flood => {
            FLOOD_FANOUT * (1.0 + route.sealed.body.len() as f32 / BYTES_PER_POINT)
        }
        _ => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use easypeers_proto::crypto::Identity;
    use easypeers_proto::crypto::place::LogId;
    use easypeers_proto::wire::frame::{RouteError, Sealed};
    use easypeers_proto::{MessageId, PeerId};

    use super::*;

    /// All honest neighbours pass on what a few members flood.
    #[test]
    fn questions_are_passed_on_while_direct_messages_are_flooded() {
        let (id, to) = (MessageId::new([1; 20]), PeerId::new([2; 20]));
        let sealed = Arc::new(Sealed {
            id,
            from: PeerId::new([3; 20]),
            to,
            body: vec![0; 1000].into(),
        });
        let route = Route {
            hops: 1,
            hop_limit: 64,
            flood: true,
            sealed,
        };
        let (hops, hop_limit) = (1, 64);
        let who = Who {
            id,
            to,
            hops,
            hop_limit,
        };
        let links = [1, 2, 3, 4, 5, 6].map(LinkId);
        let mut budget = Budget::new();
        for link in links {
            budget.add_link(Mono::ZERO, link);
        }
        let mut dropped = 0;
        for at in 0..1000 {
            let now = Duration::from_millis(at * 10);
            let link = links[at as usize % links.len()];
            let verdict = budget.charge(now, link, &route.clone().into(), 0);
            dropped += usize::from(verdict == Verdict::Crowded);
            if at % 20 == 7 {
                assert_eq!(budget.charge(now, link, &who.into(), 0), Verdict::Paid);
            }
        }
        assert!(dropped > 500, "{dropped}");
    }

    /// A neighbour may have missed any number of messages, and cannot know how large they are.
    #[test]
    fn who_asks_for_many_messages_is_not_to_blame() {
        let want = Frame::from(Want {
            log: LogId(2),
            after: 0,
            through: 1,
            since_ms: 0,
        });
        let mut budget = Budget::new();
        budget.add_link(Mono::ZERO, LinkId(1));
        let mut charge = |at: u64, answer| {
            let now = Duration::from_millis(at * 10);
            budget.charge(now, LinkId(1), &want, answer)
        };
        let verdicts: Vec<_> = (0..3000).map(|at| charge(at, 16 << 10)).collect();
        assert!(!verdicts.contains(&Verdict::Overdrawn));
        let answered = verdicts.iter().filter(|verdict| **verdict == Verdict::Paid);
        let answered = answered.count();
        assert!((400..700).contains(&answered), "{answered}");
        let verdicts: Vec<_> = (0..10_000).map(|_| charge(3000, 0)).collect();
        assert!(verdicts.contains(&Verdict::Overdrawn), "questions alone");
    }

    /// The flooder stays just below the rate that is penalised.
    #[test]
    fn a_steady_flooder_leaves_room_for_the_questions_of_others() {
        let keys = Frame::from(Keys {
            id: MessageId::new([1; 20]),
            keys: *Identity::from_seed(&[1; 32]).public(),
            hops: 0,
        });
        let who = Frame::from(Who {
            id: MessageId::new([1; 20]),
            to: PeerId::new([2; 20]),
            hops: 0,
            hop_limit: 64,
        });
        let mut budget = Budget::new();
        for link in [1, 2] {
            budget.add_link(Mono::ZERO, LinkId(link));
        }
        for at in 0..62 * 120 {
            let now = Duration::from_secs(at) / 62;
            let verdict = budget.charge(now, LinkId(1), &keys, 0);
            assert_ne!(verdict, Verdict::Overdrawn);
            if at % 62 == 30 {
                assert_eq!(budget.charge(now, LinkId(2), &who, 0), Verdict::Paid);
            }
        }
    }

    #[test]
    fn a_flooder_is_overdrawn_although_its_frames_are_dropped() {
        let who = Who {
            id: MessageId::new([1; 20]),
            to: PeerId::new([2; 20]),
            hops: 0,
            hop_limit: 64,
        };
        let (flooder, honest) = (LinkId(1), LinkId(2));
        let mut budget = Budget::new();
        budget.add_link(Mono::ZERO, flooder);
        budget.add_link(Mono::ZERO, honest);
        let mut charge = |now, link| budget.charge(now, link, &who.into(), 0);
        let verdicts: Vec<_> = (0..1000)
            .map(|at| charge(Duration::from_millis(at), flooder))
            .collect();
        assert_eq!(verdicts[0], Verdict::Paid);
        assert!(verdicts.contains(&Verdict::Crowded));
        assert_eq!(verdicts[999], Verdict::Overdrawn);
        assert_eq!(charge(Duration::from_secs(1), honest), Verdict::Paid);
    }

    /// A member cannot help it if many messages that we send along its link lead nowhere.
    #[test]
    fn who_says_that_ways_end_pays_nothing() {
        let error = RouteError {
            id: MessageId::new([1; 20]),
            from: PeerId::new([2; 20]),
        };
        let mut budget = Budget::new();
        budget.add_link(Mono::ZERO, LinkId(1));
        for _ in 0..10_000 {
            let verdict = budget.charge(Mono::ZERO, LinkId(1), &error.into(), 0);
            assert_eq!(verdict, Verdict::Paid);
        }
    }

    /// An application may look for hundreds of members that are gone.
    #[test]
    fn neighbours_take_all_that_we_flood() {
        let (us, others) = (LinkId(1), LinkId(2));
        let (mut ours, mut theirs) = (Budget::new(), Budget::new());
        ours.add_link(Mono::ZERO, others);
        theirs.add_link(Mono::ZERO, us);
        let who = Frame::from(Who {
            id: MessageId::new([1; 20]),
            to: PeerId::new([2; 20]),
            hops: 0,
            hop_limit: 64,
        });
        let mut sent = 0;
        for second in 0..60 {
            let now = Duration::from_secs(second);
            for at in 0..300 {
                // Others flood as well.
                let passed_on = at % 2 == 0 && ours.charge(now, others, &who, 0) == Verdict::Paid;
                if passed_on || ours.may_send(now, &who) {
                    sent += 1;
                    assert_ne!(theirs.charge(now, us, &who, 0), Verdict::Overdrawn);
                }
            }
        }
        assert!(sent > 1000, "{sent}");
    }
}
