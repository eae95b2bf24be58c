//! The inputs of the election, which chooses the room's host, and the actions that it asks the peer
//! to carry out.
//!
//! A member's *rank* is its place in the order of entry, and it is *in* while it has one. A
//! *writer* may change the shared states, and a *candidate* is a writer that can host. A *count* is
//! a tracker's report of how many other members the room has.

use easypeers_proto::PeerId;

use super::rank::Rank;
use crate::reasons::{HostReason, ResyncReason};
use crate::stretch::Stretch;
use crate::time::Mono;

/// What the member list, the links and the application say at this moment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Facts {
    /// Our own rank, if we are in.
    pub(crate) rank: Option<Rank>,
    /// We are a writer, and the application lets us be the host.
    pub(crate) is_candidate: bool,
    /// We have said goodbye.
    pub(crate) has_left: bool,
    /// The room requires a pass, and we have no valid one.
    pub(crate) lacks_pass: bool,
    /// How many other members are on the list.
    pub(crate) listed: usize,
    /// Another listed member has a rank.
    pub(crate) is_anybody_in: bool,
    /// A listed writer has no rank.
    pub(crate) is_any_writer_out: bool,
    /// The two earliest ranks of the other candidates.
    pub(crate) line: [Option<Rank>; 2],
    /// The member that we take for the host is ourselves, or is still on the list.
    pub(crate) is_host_listed: bool,
    /// The member that we have asked to succeed us is still on the list.
    pub(crate) is_successor_listed: bool,
    /// A link has recently brought something.
    pub(crate) is_linked: bool,
    /// When a neighbour last showed that we would have heard of a report that we had crashed. A
    /// host with its own timeout steps down if this is too long ago.
    pub(crate) lease_renewed_at: Mono,
    /// How many neighbours run Easypeers 1, and so are on no member list.
    pub(crate) v1_neighbors: usize,
    /// When a tracker last brought an offer or an answer.
    pub(crate) introduced_at: Option<Mono>,
    /// Whether our states have been compared with those of other members, or `None` if nobody uses
    /// states.
    pub(crate) is_compared: Option<bool>,
    /// The handler of a request to the host is running.
    pub(crate) is_handling: bool,
    /// How much the room's size and our load lengthen the waits.
    pub(crate) stretch: Stretch,
}

/// The combined reports of all trackers on the size of the swarm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Count {
    /// The highest number of other members that a tracker has reported since the peer last asked.
    pub others: Option<usize>,
    /// Every tracker has answered or failed since then.
    pub is_complete: bool,
    /// A tracker has just started, so its count may lack members that are still reconnecting.
    pub is_starting: bool,
    /// The application has switched the trackers off.
    pub is_off: bool,
}

impl Count {
    /// Whether every tracker has failed.
    pub(crate) const fn is_lost(self) -> bool {
        self.is_complete && self.others.is_none()
    }

    /// Whether every tracker has answered or failed, and no count may lack members that are
    /// reconnecting.
    pub(crate) const fn is_sure(self) -> bool {
        self.is_complete && !self.is_starting
    }
}

/// What the election asks the peer to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Discard the trackers' count, and ask for a fresh one.
    AskTrackers,
    /// Ask for a fresh count, but keep the present one meanwhile.
    Recount,
    /// Give up our rank, and call [`begin_round`](super::Election::begin_round).
    Resynchronize(ResyncReason),
    /// Close the silent links, which makes room for new ones.
    CloseSilentLinks,
    /// Take the members off the list, since no link leads to them.
    ForgetMembers,
    /// Take a rank without a link, although the trackers may count other members.
    EnterAlone { are_others_counted: bool },
    /// Compare our states with those of the neighbours again.
    Compare,
    /// Tell the application that the host has changed.
    ReportHost(HostReason),
    /// While resigning as host: send an empty message to this successor to see whether it is awake,
    /// and report its receipt.
    Ask(PeerId),
    /// Send our last writes to this successor, and report its receipt.
    HandOver(PeerId),
    /// Take the last rank, and answer the call of `resign`.
    Resign,
    /// Fail the call of `resign`, because there is no successor.
    RefuseResignation,
}
