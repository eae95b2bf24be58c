//! The inputs of [`Liveness`](super::Liveness), and the verdicts that the peer carries out.
//!
//! A *hint* is a tracker's claim that a member is gone, and a *report* is a neighbour's. An
//! *incarnation* is the version number of a member's entry in the member list, and a member's
//! *rank* is its place in the order of entry.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Away;

use super::{Cause, CheckFacts, Pause, TurnEnd, WatchFacts};
use crate::mesh::LinkId;
use crate::reasons::ResyncReason;
use crate::time::Mono;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Event {
    /// The peer is about to handle an input.
    Input,
    /// The browser tab was hidden or shown, or runs again after it was frozen.
    Resumed,
    TurnEnded(TurnEnd),
    /// The connection to a tracker has ended. A peer `has_rank_to_lose` if it is in and lists
    /// others. Otherwise a later notice of its removal concerns an earlier rank or run.
    TrackerLost {
        has_rank_to_lose: bool,
    },
    /// That connection has broken, so the tracker may hint that this peer is gone.
    TrackerBroken,
    /// This peer has a reason to check its links.
    Interrupted {
        cause: Cause,
        silent_for: Duration,
        round_trip: Duration,
        /// How much longer an answer may wait to be read, because this peer is overloaded.
        slack: Duration,
        /// The timeout of the host, if that is a neighbour which has one.
        host_timeout: Option<Duration>,
    },
    /// A report about this peer has arrived.
    Reported,
    /// A neighbour says that it has removed this peer after a hint.
    Removed,
    /// The neighbour on a link that came up at this time has another member list.
    OtherList {
        linked_at: Mono,
    },
    /// The state of the links and trackers. The peer repeats it until there is no verdict.
    Links(CheckFacts),
    /// This peer has given up its rank.
    Resynchronized,
    /// This peer is about to forget members that may be well, because it has no link.
    CutOff,
    /// A link has come up while this peer had no other.
    FirstLink,
    /// This peer has lost its right to be in the room.
    PassLost,
    /// The state of this peer, once in each turn.
    Standing {
        is_in: bool,
        has_tracker: bool,
        is_hidden: bool,
    },
    /// A neighbour's page is hidden and sends at this interval, or is visible if that is zero.
    Hidden(PeerId, Duration),
    /// A tracker has sent a hint about the member with this incarnation.
    Hinted(PeerId, u64),
    /// A neighbour has to answer a PING within this time, and is *watched* until it does.
    Pinged(PeerId, Duration),
    /// The state of a watched neighbour in this turn, or `None` if it has no link.
    Watched(PeerId, Option<WatchFacts>),
    /// The member with this incarnation has been reported.
    Suspected(PeerId, u64),
    /// An excuse for a member has arrived on this link, or is our own.
    Excused(Away, Option<LinkId>),
    /// The member list has removed the member with this incarnation, without a goodbye.
    Lost(PeerId, u64),
    /// The member is back or has left, so nobody waits for it.
    Settled(PeerId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// This peer has not run for a while.
    Paused(Pause),
    /// Send a PING to every neighbour.
    Check,
    /// Give up the rank, because the room may have another host.
    Resynchronize(ResyncReason),
    /// Look for new links, since the network may have changed. The old ones stay meanwhile.
    ReplaceLinks,
    /// Close the links that have been silent since this time.
    CloseLinks(Mono),
    /// Tell the neighbours that our page is hidden and sends at this interval, or with zero that it
    /// is visible.
    SayHidden(Duration),
    /// Ignore the hint, but send a PING, which shows whether the member's page is frozen.
    Ping(PeerId),
    /// Pass the hint to the member list, and watch the member.
    BelieveHint(PeerId),
    /// The watched neighbour has answered, or its hint has expired.
    VoidHint(PeerId),
    /// The watched neighbour has not answered in time.
    Report(PeerId),
    /// The neighbour has not refuted its report. Tell it so, and close its link.
    Remove(PeerId),
    /// Discard any hint about the excused member, and forward the excuse on all other links.
    Excuse(Away, Option<LinkId>),
}
