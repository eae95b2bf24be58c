//! Sends, receives and forwards SIGNAL frames, which carry the offer, the answer or the refusal of
//! an exchange.
//!
//! An *exchange* sets up one new WebRTC link through the existing mesh. It begins with a *walk*,
//! which is a request for links that travels until a member accepts it, or with a *split* or a
//! *flip*, in which members rewire their links. Its frames travel along the same path. An offer is
//! *unasked* if no walk of ours has requested it.

use easypeers_proto::wire::frame::{Purpose, Signal, SignalKind};
use easypeers_proto::{MessageId, PeerId};

use super::Topology;
use super::{Context, Output};
use crate::message::LinkId;
use crate::neighbors::{Neighbors, Penalty};
use crate::time::Mono;

impl Topology {
    /// Charges one connection attempt to the neighbour that caused it.
    pub(super) fn count_connection(&mut self, now: Mono, neighbors: &Neighbors, cause: LinkId) {
        let up_since = neighbors.get(cause).and_then(|link| link.up_since());
        self.exchanges
            .count_connection(now, cause, up_since.unwrap_or(now));
    }

    /// Starts an exchange in which we make the offer to `peer`. `cause` is the link whose frame has
    /// led to it, and `replaces` is the link to close once the new one is up.
    pub(super) fn invite(
        &mut self,
        now: Mono,
        cause: LinkId,
        id: MessageId,
        peer: PeerId,
        purpose: Purpose,
        replaces: Option<LinkId>,
    ) {
        self.exchanges
            .invite(now, cause, id, peer, purpose, replaces);
        self.out.push(Output::Invite { id, peer });
    }

    /// Sends a refusal for the exchange `id` on `link`.
    pub(super) fn refuse(
        &mut self,
        neighbors: &Neighbors,
        link: LinkId,
        id: MessageId,
        to: PeerId,
    ) {
        let refusal = refusal(neighbors, id, to);
        self.send(link, refusal);
    }

    /// Handles a signal that is addressed to us, or forwards it along the path of its exchange.
    pub(super) fn on_signal(
        &mut self,
        now: Mono,
        cx: &mut Context<'_>,
        link: LinkId,
        signal: Signal,
    ) {
        // Paths have no cycles, so a signal in our name is forged. The neighbour is not penalised,
        // because it may only have forwarded it.
        if signal.from == cx.neighbors.me() {
            return self.reject();
        }
        if signal.to != cx.neighbors.me() {
            let next = self.exchanges.relay(link, &signal);
            if let Some(next) = next.filter(|next| cx.neighbors.is_up(*next)) {
                self.send(next, signal);
            }
            return;
        }
        match signal.kind {
            SignalKind::Offer => self.on_offer(now, cx.neighbors, link, signal),
            SignalKind::Answer => {
                if self.exchanges.has_invited(signal.id, signal.from) {
                    self.out.push(Output::Signal(signal));
                }
            }
            SignalKind::Refusal => {
                self.surplus.on_refused(link, signal.id);
                if self.exchanges.has_invitation(signal.id) {
                    self.out.push(Output::Withdraw(signal.id));
                    self.on_exchange_failed(now, cx, signal.id);
                }
                // If a neighbour has refused to take part in our split, try the next neighbour at
                // once.
                self.end_late(now, cx);
            }
        }
    }

    /// Has the driver answer an offer that is addressed to us, or refuses the offer. An unasked
    /// offer must also pass the limits of the neighbour that relayed it.
    fn on_offer(&mut self, now: Mono, neighbors: &Neighbors, link: LinkId, signal: Signal) {
        let (id, from) = (signal.id, signal.from);
        let acceptable = self.demand(neighbors).acceptable_links();
        let wanted = acceptable > 0 && self.exchanges.may_answer();
        if !wanted || !self.is_stranger(neighbors, from) {
            return self.refuse(neighbors, link, id, from);
        }
        match self.exchanges.awaits_offer(id) {
            Some(true) => {}
            // Only the first offer for a walk is accepted.
            Some(false) => return self.refuse(neighbors, link, id, from),
            // Our walk has timed out, but its offer is still welcome.
            None if self.exchanges.awaits_late_offer(id) => {}
            // We know this walk, but expect no offer from it. The members that relayed the offer
            // cannot know that, so it is refused without a penalty.
            None if self.exchanges.knows_walk(id) => return self.refuse(neighbors, link, id, from),
            // The remaining cases are unasked offers.
            None if self.unasked.is_pausing(now, link)
                || !self.exchanges.may_connect(now, link)
                || !self.unasked.has_room(now, link, acceptable) =>
            {
                return self.refuse(neighbors, link, id, from);
            }
            None => {
                self.count_connection(now, neighbors, link);
                self.unasked.answer(now, id, from, link);
            }
        }
        self.exchanges.remember(now, id, None, Some(link));
        // If this neighbour has prepared us for a flip, the new link replaces the link to it.
        let replaces = self.flips.is_prepared(now, id, link).then_some(link);
        self.exchanges.answer(now, id, from, replaces);
        self.out.push(Output::Signal(signal));
    }

    /// Sends our own offer, answer or refusal along the path of its exchange.
    pub(super) fn describe(&mut self, neighbors: &Neighbors, signal: Signal) {
        let link = self.exchanges.first_hop(signal.id);
        if let Some(link) = link.filter(|link| neighbors.is_up(*link)) {
            self.send(link, signal);
        }
    }

    /// Records that an exchange failed without being refused. If it began with an unasked offer,
    /// the neighbour that relayed the offer is penalised.
    pub(super) fn note_fruitless(&mut self, now: Mono, neighbors: &Neighbors, id: MessageId) {
        if let Some(cause) = self.unasked.fail(id).filter(|link| neighbors.is_up(*link)) {
            self.unasked.note_fruitless(now, cause);
            self.out.push(Output::Penalize(cause, Penalty::Fruitless));
        }
    }

    /// Cleans up a failed exchange. Tells the members that wait for it, and backs off if it was our
    /// own search.
    pub(super) fn on_exchange_failed(&mut self, now: Mono, cx: &mut Context<'_>, id: MessageId) {
        let failed = self.exchanges.fail(id);
        if let Some(splitter) = failed.splitter
            && let Some(peer) = cx.neighbors.up_peer(splitter)
        {
            self.refuse(cx.neighbors, splitter, id, peer);
        }
        if let Some(request) = failed.request {
            if let Some(peer) = request.peer {
                self.describe(cx.neighbors, refusal(cx.neighbors, id, peer));
            }
            if request.is_search() {
                self.search.back_off(now, cx.rng);
            }
        }
    }
}

fn refusal(neighbors: &Neighbors, id: MessageId, to: PeerId) -> Signal {
    Signal {
        id,
        kind: SignalKind::Refusal,
        from: neighbors.me(),
        to,
        sdp: (*b"").into(),
    }
}
