//! Rate limits for one connection: how many messages it may send, and how many offers it may have
//! relayed. Both are token buckets, in which long messages cost more.
//!
//! Refused messages drain a third bucket. Its level decides whether the client gets a failure
//! response, is ignored, or is disconnected.

use std::time::Duration;

use easypeers_proto::rate::{Rate, TokenBucket};

/// How many refused messages of a burst get a failure response. The response costs more than the
/// message did, so the rest of a flood is ignored silently.
const MAX_EXPLAINED_REFUSALS: f32 = 10.0;

/// Whether a message may be handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Permit {
    Granted,
    /// Refuse the message with a failure.
    Refused,
    /// Ignore the message.
    Ignored,
    /// Close the connection, because the client kept sending after a whole burst of its messages
    /// was refused.
    Abusive,
}

/// The token buckets of one connection.
#[derive(Debug)]
pub(crate) struct Allowance {
    /// Messages that may still be sent.
    bucket: TokenBucket,
    /// Offers that may still be relayed.
    offers: TokenBucket,
    /// How many more messages may be refused before the connection is closed. Only time refills
    /// this bucket, and granted messages do not.
    refusals: TokenBucket,
    /// Pings, pongs and fragments that do not add up to a whole token yet.
    extra: u8,
}

/// A message costs one token, plus one for each full block of this size. Otherwise a client could
/// make us decode 25 MB a second by sending 25 KB of compressed data.
const BYTES_PER_MESSAGE: usize = 16 * 1024;

/// The tokens that a message of this length costs.
pub(crate) fn price(length: usize) -> f32 {
    1.0 + (length / BYTES_PER_MESSAGE) as f32
}

/// The tokens that a refused message costs. It had to be inflated and checked like any other, so a
/// client that sends long ones is disconnected sooner.
pub(crate) fn refused_price(length: usize) -> f32 {
    price(length).powi(2)
}

/// An offer costs one token, plus one for each full block of this size. A browser's offers are
/// smaller.
const BYTES_PER_OFFER: usize = 4 * 1024;

/// The tokens that relaying an offer of this length costs.
pub(crate) fn offer_price(length: usize) -> f32 {
    1.0 + (length / BYTES_PER_OFFER) as f32
}

/// The burst of offers, as a multiple of the burst of messages. By default, a client with 500
/// torrents and ten offers for each can announce them all twice.
const OFFERS_PER_MESSAGE: u32 = 5;

/// This many pings, pongs or fragments count as one message.
pub(crate) const EXTRA_FRAMES_PER_MESSAGE: usize = 4;

/// Seconds' worth of messages that a client may send at once.
const BURST_SECONDS: u32 = 10;

/// A limit in messages per second, and its burst.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageRate {
    rate: u32,
    burst: u32,
}

impl MessageRate {
    pub(crate) fn new(per_second: u32) -> Self {
        Self {
            rate: per_second,
            burst: per_second.saturating_mul(BURST_SECONDS),
        }
    }

    /// The rate limit for relayed offers. Its sustained rate equals that of messages.
    ///
    /// Offers need their own limit because an announce has up to `--max-offers` of them, and
    /// relaying them takes far more time than reading the announce.
    pub(crate) fn offers(self) -> Rate {
        let burst = self.burst.saturating_mul(OFFERS_PER_MESSAGE);
        Rate::new(self.rate as f32, burst as f32)
    }
}

impl From<MessageRate> for Rate {
    fn from(limit: MessageRate) -> Self {
        Self::new(limit.rate as f32, limit.burst as f32)
    }
}

impl Allowance {
    pub(crate) fn new(now_ms: u64, limit: MessageRate) -> Self {
        let bucket = TokenBucket::full(Duration::from_millis(now_ms), limit.into());
        Self {
            bucket,
            offers: TokenBucket::full(Duration::from_millis(now_ms), limit.offers()),
            refusals: bucket,
            extra: 0,
        }
    }

    /// Whether a message of this length may be handled.
    pub(crate) fn permit(&mut self, now_ms: u64, limit: MessageRate, length: usize) -> Permit {
        let now = Duration::from_millis(now_ms);
        if self.bucket.charge_if_any(now, limit.into(), price(length)) {
            return Permit::Granted;
        }
        self.refuse(now_ms, limit, refused_price(length))
    }

    /// Charges the total price of an announce's offers. Returns whether they may be relayed.
    pub(crate) fn may_relay(&mut self, now_ms: u64, limit: MessageRate, offers: f32) -> bool {
        let now = Duration::from_millis(now_ms);
        self.offers.charge_if_any(now, limit.offers(), offers)
    }

    /// Charges a refusal that costs `messages` tokens, and decides how to respond.
    pub(crate) fn refuse(&mut self, now_ms: u64, limit: MessageRate, messages: f32) -> Permit {
        let now = Duration::from_millis(now_ms);
        let rate = Rate::from(limit);
        let before = self.refusals.level(now, rate);
        self.refusals.charge(now, rate, messages);
        if before < messages {
            Permit::Abusive
        } else if before > rate.burst - MAX_EXPLAINED_REFUSALS {
            Permit::Refused
        } else {
            Permit::Ignored
        }
    }

    /// Charges frames that completed no message, such as pings. Returns the decision for the last
    /// whole token that they add up to.
    pub(crate) fn permit_extra(
        &mut self,
        now_ms: u64,
        limit: MessageRate,
        frames: usize,
    ) -> Permit {
        let frames = frames + usize::from(self.extra);
        self.extra = (frames % EXTRA_FRAMES_PER_MESSAGE) as u8;
        let messages = frames / EXTRA_FRAMES_PER_MESSAGE;
        let permits = (0..messages).map(|_| self.permit(now_ms, limit, 0));
        permits.fold(Permit::Granted, |_, latest| latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_refused_and_then_closed() {
        let limit = MessageRate { rate: 1, burst: 3 };
        let mut client = Allowance::new(0, limit);
        let permits: Vec<_> = (0..7).map(|_| client.permit(0, limit, 100)).collect();
        use Permit::{Abusive, Granted, Refused};
        assert_eq!(
            permits,
            [
                Granted, Granted, Granted, Refused, Refused, Refused, Abusive
            ]
        );
        assert_eq!(client.permit(1_000, limit, 100), Granted);
    }

    #[test]
    fn only_the_first_refusals_are_explained() {
        let limit = MessageRate {
            rate: 10,
            burst: 100,
        };
        let mut client = Allowance::new(0, limit);
        let mut count = |now_ms, permit| {
            (0..100)
                .filter(|_| client.permit(now_ms, limit, 100) == permit)
                .count()
        };
        assert_eq!(count(0, Permit::Granted), 100);
        assert_eq!(count(0, Permit::Refused), 10);
        assert_eq!(count(0, Permit::Abusive), 100);
    }

    /// Two refused messages after each granted one.
    #[test]
    fn a_flood_that_keeps_a_pace_is_closed_too() {
        let limit = MessageRate {
            rate: 10,
            burst: 100,
        };
        let mut client = Allowance::new(0, limit);
        let mut permits = (0..10_000).map(|number| client.permit(number * 100 / 3, limit, 100));
        assert!(permits.any(|permit| permit == Permit::Abusive));
    }

    #[test]
    fn a_long_message_counts_as_several() {
        let limit = MessageRate { rate: 1, burst: 5 };
        let mut client = Allowance::new(0, limit);
        assert_eq!(
            client.permit(0, limit, 7 * BYTES_PER_MESSAGE),
            Permit::Granted
        );
        // 8 of 5 were taken.
        assert_eq!(client.permit(3_900, limit, 100), Permit::Refused);
        assert_eq!(client.permit(4_100, limit, 100), Permit::Granted);
        let refused = 5 * BYTES_PER_MESSAGE;
        assert_eq!(client.permit(4_100, limit, refused), Permit::Abusive);
    }

    /// A compressed message of 128 KiB takes more time than a thousand short ones, even if it is
    /// ignored.
    #[test]
    fn long_messages_that_are_refused_soon_close_the_connection() {
        let limit = MessageRate::new(200);
        let mut client = Allowance::new(0, limit);
        let permits = (0..1_000).map(|_| client.permit(0, limit, 8 * BYTES_PER_MESSAGE));
        let refused = permits.skip_while(|permit| *permit == Permit::Granted);
        let until_closed = refused.take_while(|permit| *permit != Permit::Abusive);
        assert_eq!(until_closed.count(), 24);
    }

    #[test]
    fn four_frames_without_a_message_count_as_one() {
        let limit = MessageRate { rate: 1, burst: 3 };
        let mut client = Allowance::new(0, limit);
        assert_eq!(client.permit_extra(0, limit, 3), Permit::Granted);
        assert_eq!(client.permit_extra(0, limit, 9), Permit::Granted);
        assert_eq!(client.permit_extra(0, limit, 3), Permit::Granted);
        assert_eq!(client.permit_extra(0, limit, 1), Permit::Refused);
        assert_eq!(client.permit_extra(0, limit, 12), Permit::Abusive);
    }
}
