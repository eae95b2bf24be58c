//! Rate limiting for all protocols. A message must fit both the limit of its connection, and the
//! limit that all connections from its IP address share.

use std::ops::ControlFlow;

use crate::core::allowance::{
    Allowance, EXTRA_FRAMES_PER_MESSAGE, MessageRate, Permit, price, refused_price,
};
use crate::session::connection::Connection;
use crate::session::state::TrackerState;
use crate::ws::{Close, CloseCode};

/// Applies the rate limits to the messages of one connection.
#[derive(Debug)]
pub(crate) struct Throttle {
    /// The token buckets of this connection alone.
    allowance: Allowance,
    rate: MessageRate,
}

impl Throttle {
    pub(crate) fn new(state: &TrackerState) -> Self {
        let rate = MessageRate::new(state.settings.max_messages_per_second);
        let allowance = Allowance::new(state.clock.now_ms(), rate);
        Self { allowance, rate }
    }

    /// Charges a message of `length` bytes to both limits, and decides whether it may be handled.
    pub(crate) fn permit(&mut self, connection: &Connection, now_ms: u64, length: usize) -> Permit {
        let permit = self.allowance.permit(now_ms, self.rate, length);
        if permit == Permit::Granted && !connection.address_may_send(now_ms, price(length)) {
            return self
                .allowance
                .refuse(now_ms, self.rate, refused_price(length));
        }
        permit
    }

    /// Charges pings, pongs and fragments to both limits. `Break` closes a flooding connection.
    pub(crate) fn on_extra_frames(
        &mut self,
        connection: &Connection,
        now_ms: u64,
        frames: usize,
    ) -> ControlFlow<Close> {
        let messages = frames as f32 / EXTRA_FRAMES_PER_MESSAGE as f32;
        let mut permit = self.allowance.permit_extra(now_ms, self.rate, frames);
        if permit == Permit::Granted && !connection.address_may_send(now_ms, messages) {
            permit = self.allowance.refuse(now_ms, self.rate, messages);
        }
        match permit {
            Permit::Abusive => ControlFlow::Break(Close::new(CloseCode::Policy, "too many frames")),
            _ => ControlFlow::Continue(()),
        }
    }

    /// Charges the cost of relaying, in units of one ordinary offer. Returns false if that exceeds
    /// either limit.
    pub(crate) fn may_relay(&mut self, connection: &Connection, now_ms: u64, offers: f32) -> bool {
        offers == 0.0
            || (self.allowance.may_relay(now_ms, self.rate, offers)
                && connection.address_may_relay(now_ms, offers))
    }
}
