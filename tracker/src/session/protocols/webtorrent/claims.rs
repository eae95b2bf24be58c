//! Resolves conflicts over a peer id.
//!
//! A client that reconnects may announce a peer id that its old, dead connection still holds. We
//! call such an announce a *claim*. The tracker pings the holder and keeps the announce waiting. If
//! the holder responds, the claim is refused. If the holder closes or times out, the announce is
//! handled again and takes over the id.

use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use easypeers_proto::tracker::ClientMessage;
use easypeers_proto::tracker::server::PEER_ID_IN_USE;
use easypeers_proto::{InfoHash, PeerId};
use tokio::time::sleep;

use super::Session;
use super::reply::Target;
use crate::core::client::{Claim, PendingClaim, judge};
use crate::session::connection::Connection;
use crate::telemetry::metrics::Refused;

/// How often waiting claims are checked.
const CLAIM_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Session {
    /// On each tick of the timer, retries the queued announces whose peer id's holder has
    /// responded, closed or timed out.
    pub(super) fn poll_claims(&mut self, connection: &Arc<Connection>, cx: &mut Context<'_>) {
        while let Some(tick) = &mut self.tick {
            if tick.as_mut().poll(cx).is_pending() {
                return;
            }
            let now_ms = self.state.clock.now_ms();
            for claim in self.client.take_held() {
                if !claim.owner.has_ended() && self.judge(&claim) == Claim::Waiting {
                    self.hold(connection, claim);
                    continue;
                }
                let text = claim.text.clone();
                if let Ok((ClientMessage::Announce(announce), extensions)) =
                    ClientMessage::decode_extended(&text)
                {
                    self.announce(
                        connection,
                        &announce,
                        extensions,
                        now_ms,
                        &text,
                        Some(claim),
                    );
                }
            }
            self.weigh(connection);
            self.tick = self
                .client
                .holds_any()
                .then(|| Box::pin(sleep(CLAIM_POLL_INTERVAL)));
        }
    }

    /// Whether `owner`, which holds the peer id, is dead, so that this connection may take over the
    /// id.
    ///
    /// If it returns false, it has also dealt with the announce in `text`. The announce is queued
    /// while the outcome is unknown, and is refused if the holder is alive.
    pub(super) fn is_dead(
        &mut self,
        connection: &Arc<Connection>,
        owner: &Arc<Connection>,
        peer: (InfoHash, PeerId),
        text: &str,
        claim: Option<PendingClaim<Arc<Connection>>>,
    ) -> bool {
        let Some(claim) = claim.filter(|claim| claim.owner == *owner) else {
            // This is a new claim, or the id has a new holder, so the holder has yet to be pinged.
            self.claim(connection, Arc::clone(owner), peer, text);
            return false;
        };
        match self.judge(&claim) {
            Claim::Dead => true,
            Claim::Waiting => {
                self.hold(connection, claim);
                false
            }
            Claim::Alive => {
                let text = PEER_ID_IN_USE;
                let target = Target::announce(peer.0);
                self.state
                    .refuse(connection, target, Refused::PeerIdInUse, text.into());
                false
            }
        }
    }

    fn judge(&self, claim: &PendingClaim<Arc<Connection>>) -> Claim {
        let (owner, now_us) = (&claim.owner, self.state.clock.now_us());
        judge(claim.since_us, owner.drained_us(), owner.heard_us(), now_us)
    }

    /// Pings the holder of a peer id, and queues the announce until we know whether the holder is
    /// alive.
    pub(super) fn claim(
        &mut self,
        connection: &Arc<Connection>,
        owner: Arc<Connection>,
        peer: (InfoHash, PeerId),
        text: &str,
    ) {
        let since_us = owner.ping_for_claim(self.state.clock.now_us());
        let claim = PendingClaim {
            text: text.into(),
            peer,
            owner,
            since_us,
        };
        self.hold(connection, claim);
        self.weigh(connection);
    }

    /// Charges the size of the waiting announces to the connection's memory account.
    pub(super) fn weigh(&mut self, connection: &Connection) {
        let held = self.client.held_bytes();
        connection.resize(self.held, held);
        self.held = held;
    }

    /// Queues a claim and starts the timer, or refuses the claim if too many wait already.
    fn hold(&mut self, connection: &Arc<Connection>, claim: PendingClaim<Arc<Connection>>) {
        let target = Target::announce(claim.peer.0);
        if !self.client.hold(claim) {
            let text = "too many announces wait for peer ids that are in use";
            self.state
                .refuse(connection, target, Refused::ClaimLimit, text.into());
        } else if self.tick.is_none() {
            self.tick = Some(Box::pin(sleep(CLAIM_POLL_INTERVAL)));
            // The task must poll the new timer.
            connection.wake_owner();
        }
    }
}
