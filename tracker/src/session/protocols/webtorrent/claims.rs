//! Announces with a peer id that another connection has. The holder is pinged, and the announce waits
//! until it has answered or is found dead.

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

/// How often waiting claims are looked at.
const CLAIM_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Session {
    /// Handles the announces that wait, at every tick.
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

    /// Whether the id's owner is dead, so this connection may take the id over. If that is open, the
    /// announce waits. If the owner lives, the client gets a failure.
    pub(super) fn is_dead(
        &mut self,
        connection: &Arc<Connection>,
        owner: &Arc<Connection>,
        peer: (InfoHash, PeerId),
        text: &str,
        claim: Option<PendingClaim<Arc<Connection>>>,
    ) -> bool {
        let Some(claim) = claim.filter(|claim| claim.owner == *owner) else {
            // Nobody has pinged this one yet.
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
                (self.state).refuse(connection, target, Refused::PeerIdInUse, text.into());
                false
            }
        }
    }

    fn judge(&self, claim: &PendingClaim<Arc<Connection>>) -> Claim {
        let (owner, now_us) = (&claim.owner, self.state.clock.now_us());
        judge(claim.since_us, owner.drained_us(), owner.heard_us(), now_us)
    }

    /// Pings the owner of a peer id, and keeps the announce until it is known whether it lives.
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

    /// Tells the connection how much waits.
    pub(super) fn weigh(&mut self, connection: &Connection) {
        let held = self.client.held_bytes();
        connection.resize(self.held, held);
        self.held = held;
    }

    fn hold(&mut self, connection: &Arc<Connection>, claim: PendingClaim<Arc<Connection>>) {
        let target = Target::announce(claim.peer.0);
        if !self.client.hold(claim) {
            let text = "too many announces wait for peer ids that are in use";
            (self.state).refuse(connection, target, Refused::ClaimLimit, text.into());
        } else if self.tick.is_none() {
            self.tick = Some(Box::pin(sleep(CLAIM_POLL_INTERVAL)));
            // The task must poll the new timer.
            connection.wake_owner();
        }
    }
}
