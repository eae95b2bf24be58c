//! Tracks our direct messages until they are acknowledged, and decides when to retry them. It also
//! remembers the messages that we have received, in order to recognise duplicates.
//!
//! A *receipt* is the acknowledgement of a message. Each transmission is a *try*, which a neighbour
//! that has no route answers with a *route error*. A *transfer* is a large message that was split
//! into *parts*, each of which is a message here.
//!
//! This file also counts the bytes for each receiver, to decide when a link of its own is
//! worthwhile.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::wire::frame::Sealed;
use easypeers_proto::{MessageId, PeerId};

use super::interface::Opened;
use super::relay::MAX_RETURN_PATHS;
use super::{GIVE_UP_AFTER, RETRY_INTERVAL, TRIES_BEFORE_FLOOD};
use crate::expiring_map::ExpiringMap;
use crate::map::Map;
use crate::message::LinkId;
use crate::time::Mono;

/// The limit on our own unacknowledged messages.
pub(crate) const MAX_SENDS: usize = 256;

/// How long a received message is remembered. A duplicate is acknowledged again without being
/// decrypted.
const REMEMBER_OPENED_FOR: Duration = Duration::from_secs(600);

/// Sending this many bytes to one member within [`TRAFFIC_WINDOW`] makes us request a direct link.
const BULK_LINK_THRESHOLD_BYTES: usize = 256 << 10;
const TRAFFIC_WINDOW: Duration = Duration::from_secs(10);
const MAX_TRACKED_RECEIVERS: u32 = 64;

/// Direct messages up to this size do not wait behind larger ones in the queues along their route.
pub(crate) const SHORT: usize = 4 << 10;

/// Larger messages are parts of a transfer, and are never flooded. They wait in queues along their
/// route, so their timeout runs from the receiver's last acknowledgement.
pub(super) const MAX_FLOOD_BYTES: usize = 16 << 10;

/// A transfer whose receiver acknowledges nothing for this long is given up. It may have to find a
/// new way after an outage, which takes up to 20 s.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A part is given up after this time, even if its receiver keeps acknowledging other parts.
const PART_TIMEOUT: Duration = Duration::from_secs(300);

/// How long we wait before we resend a part to a neighbour. A link loses nothing while it is up,
/// but the receiver's buffer may have been full.
const NEIGHBOR_RESEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The last acknowledgement of a receiver.
#[derive(Debug, Clone, Copy)]
struct Heard {
    at: Mono,
    /// The time between sending the message and receiving this acknowledgement.
    took: Duration,
}

/// One of our messages that has not been acknowledged.
#[derive(Debug)]
struct Sending {
    sealed: Arc<Sealed>,
    /// A sequence number, in the order in which messages were first sent.
    number: u64,
    /// When the message was handed to us.
    since: Mono,
    /// When this message, or one that it has to wait for, last made progress.
    moved: Mono,
    /// When the next try is due.
    next: Mono,
    /// When the last try was made.
    tried: Mono,
    tries: u32,
    /// The neighbour that it went to the last time.
    along: Option<LinkId>,
    /// The neighbour in `along` has answered this try with a route error.
    has_error: bool,
    /// The number of earlier tries that may still cause a route error.
    open_tries: u32,
    /// Whether we had a route to its receiver.
    reachable: bool,
    /// How long its retry is postponed when a message ahead of it is acknowledged.
    pause: Duration,
    /// The link on which its acknowledgement arrived, and the hop count that it reported.
    receipt: Option<(LinkId, u8)>,
}

impl Sending {
    /// Whether it waits behind another message in the same queue.
    fn is_behind(&self, other: &Self) -> bool {
        let is_short = |send: &Self| send.sealed.body.len() <= SHORT;
        self.along.is_some()
            && self.along == other.along
            && self.number > other.number
            && is_short(self) == is_short(other)
    }
}

/// What to do about a message that is due.
#[derive(Debug)]
pub(super) enum Due {
    /// Try once more.
    Try {
        sealed: Arc<Sealed>,
        /// The neighbour that it went to the last time.
        before: Option<LinkId>,
        /// How often it was tried, this time included.
        tries: u32,
    },
    /// No receipt came in time.
    GiveUp { reachable: bool },
}

/// Our unacknowledged messages, and the messages that we have received.
#[derive(Debug)]
pub(super) struct Receipts {
    sends: Map<MessageId, Sending>,
    /// Messages sent so far.
    count: u64,
    /// The messages that we have decrypted. Others are not remembered, because anyone can forge
    /// them.
    opened: ExpiringMap<MessageId, Opened>,
    /// Bytes sent to each receiver within the last seconds.
    traffic: ExpiringMap<PeerId, usize>,
    heard: ExpiringMap<PeerId, Heard>,
}

impl Receipts {
    pub(super) fn new() -> Self {
        Self {
            sends: Map::default(),
            count: 0,
            opened: ExpiringMap::new(MAX_RETURN_PATHS, REMEMBER_OPENED_FOR),
            traffic: ExpiringMap::new(MAX_TRACKED_RECEIVERS, TRAFFIC_WINDOW),
            heard: ExpiringMap::new(MAX_TRACKED_RECEIVERS, STALL_TIMEOUT),
        }
    }

    pub(super) fn expire(&mut self, now: Mono) {
        self.opened.expire(now);
        self.traffic.expire(now);
        self.expire_heard(now);
    }

    fn expire_heard(&mut self, now: Mono) {
        let is_recent = |heard: &Heard| now < heard.at + STALL_TIMEOUT;
        self.heard.expire_unless(now, is_recent);
    }

    /// Asserts the cap of its table.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self) {
        self.opened.check("opened messages");
        self.traffic.check("receivers");
        self.heard.check("receivers");
        assert!(self.sends.len() <= MAX_SENDS, "direct messages");
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.sends.values().map(|send| send.next).min()
    }

    pub(super) const fn is_full(&self) -> bool {
        self.sends.len() >= MAX_SENDS
    }

    pub(super) fn start(&mut self, now: Mono, sealed: Arc<Sealed>) {
        let id = sealed.id;
        self.count = self.count.saturating_add(1);
        let sending = Sending {
            sealed,
            number: self.count,
            since: now,
            moved: now,
            next: now,
            tried: now,
            tries: 0,
            along: None,
            has_error: false,
            open_tries: 0,
            reachable: false,
            pause: RETRY_INTERVAL,
            receipt: None,
        };
        self.sends.insert(id, sending);
    }

    /// Counts bytes sent to a member. Returns whether they justify a direct link.
    pub(super) fn count_traffic(&mut self, now: Mono, to: PeerId, bytes: usize) -> bool {
        self.traffic.expire(now);
        let before = self.traffic.get(&to).copied().unwrap_or(0);
        let bytes = before.saturating_add(bytes);
        self.traffic.insert(now, to, bytes);
        bytes >= BULK_LINK_THRESHOLD_BYTES
    }

    /// Completes an acknowledged message, and postpones the retries of those queued behind it,
    /// because copies would only lengthen the queue. Returns the route that this confirms: the
    /// receiver, the link and the hop count.
    pub(super) fn finish(&mut self, now: Mono, id: MessageId) -> Option<(PeerId, LinkId, u8)> {
        let done = self.sends.remove(&id)?;
        let took = now.saturating_sub(done.tried);
        let heard = Heard { at: now, took };
        self.expire_heard(now);
        self.heard.insert(now, done.sealed.to, heard);
        for send in self.sends.values_mut() {
            if send.is_behind(&done) {
                send.moved = now;
                if send.next > now {
                    send.next = send.next.max(now + send.pause);
                }
            }
        }
        // A neighbour that drops messages may still forward the acknowledgement of a flooded copy,
        // so that does not confirm its route.
        let is_flooded = done.tries > TRIES_BEFORE_FLOOD || done.along.is_none();
        let way = done.receipt;
        let way = way.filter(|(link, _)| (done.along == Some(*link)) != is_flooded);
        way.map(|(link, hops)| (done.sealed.to, link, hops))
    }

    /// Makes the messages that were sent on a lost link due for a retry.
    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        for send in self.sends.values_mut() {
            if send.along == Some(link) {
                send.next = now;
            }
        }
    }

    /// Records the link and hop count of an acknowledgement. Returns whether we were waiting for
    /// it.
    pub(super) fn on_receipt(&mut self, id: MessageId, from: PeerId, way: (LinkId, u8)) -> bool {
        let send = self.sends.get_mut(&id);
        send.filter(|send| send.sealed.to == from)
            .map(|send| send.receipt = Some(way))
            .is_some()
    }

    pub(super) fn has_message_to(&self, peer: PeerId) -> bool {
        self.sends.values().any(|send| send.sealed.to == peer)
    }

    /// Retries the messages to this member that had no route, because there is one now.
    pub(super) fn retry_to(&mut self, now: Mono, peer: PeerId) {
        for send in self.sends.values_mut() {
            if send.sealed.to == peer && !send.reachable {
                send.next = now;
            }
        }
    }

    /// Retries all messages without a route, because a new link may provide one.
    pub(super) fn retry_all(&mut self, now: Mono) {
        for send in self.sends.values_mut() {
            send.next = if send.reachable { send.next } else { now };
        }
    }

    /// Messages that are due.
    pub(super) fn due(&self, now: Mono) -> Vec<MessageId> {
        (self.sends.iter())
            .filter(|(_, send)| send.next <= now)
            .map(|(id, _)| *id)
            .collect()
    }

    /// Gives up a message that is due, or counts another try and schedules the next. Returns `None`
    /// if the message is unknown.
    ///
    /// A message is given up after `patience` without progress. A large one whose receiver has
    /// recently acknowledged something has `STALL_TIMEOUT` and `PART_TIMEOUT` instead.
    pub(super) fn retry(&mut self, now: Mono, id: MessageId, patience: Duration) -> Option<Due> {
        // When the table is filling up, use the short timeout, so that messages to departed members
        // do not crowd out others.
        let has_room = self.sends.len() < MAX_SENDS / 2;
        let patience = if has_room { patience } else { GIVE_UP_AFTER };
        let send = self.sends.get_mut(&id)?;
        let is_large = send.sealed.body.len() > MAX_FLOOD_BYTES;
        let heard = self.heard.get(&send.sealed.to).filter(|_| is_large);
        let ends = heard.map_or(send.moved + patience, |heard| {
            (heard.at.max(send.since) + STALL_TIMEOUT).min(send.since + PART_TIMEOUT)
        });
        if now >= ends {
            let reachable = send.reachable;
            self.sends.remove(&id);
            return Some(Due::GiveUp { reachable });
        }
        let took = heard.map_or(Duration::ZERO, |heard| heard.took);
        send.tries = send.tries.saturating_add(1);
        send.tried = now;
        send.next = now
            + took
                .saturating_mul(4)
                .clamp(RETRY_INTERVAL, NEIGHBOR_RESEND_TIMEOUT);
        Some(Due::Try {
            sealed: Arc::clone(&send.sealed),
            before: send.along,
            tries: send.tries,
        })
    }

    /// Records the link of the current try, or `None` if there is none, and what we know about that
    /// next hop.
    pub(super) fn note_way(&mut self, id: MessageId, way: Option<LinkId>, end: End) {
        if let Some(send) = self.sends.get_mut(&id) {
            let is_open = send.along.is_some() && !send.has_error;
            send.open_tries = send.open_tries.saturating_add(is_open.into());
            send.along = way;
            send.has_error = false;
            send.pause = RETRY_INTERVAL;
            send.reachable |= end != End::Unknown;
            if end == End::Receiver && send.sealed.body.len() > MAX_FLOOD_BYTES {
                send.next = send.tried + NEIGHBOR_RESEND_TIMEOUT;
                send.pause = NEIGHBOR_RESEND_TIMEOUT;
            }
        }
    }

    /// Handles a route error for one of our messages. Returns its receiver if the route should be
    /// dropped, and [`Stale`] if no try explains the error. Returns `None` if the message is
    /// unknown, or if the error is legitimate but changes nothing.
    pub(super) fn on_route_error(
        &mut self,
        now: Mono,
        id: MessageId,
        link: LinkId,
    ) -> Option<Result<PeerId, Stale>> {
        let send = self.sends.get_mut(&id)?;
        if send.along != Some(link) || std::mem::replace(&mut send.has_error, true) {
            let is_unexpected = send.open_tries == 0;
            send.open_tries = send.open_tries.saturating_sub(1);
            return is_unexpected.then_some(Err(Stale));
        }
        // Ignore the error if a retry is due anyway, or once flooding has begun. Otherwise a
        // neighbour could make us flood the message repeatedly.
        if send.tries > TRIES_BEFORE_FLOOD || send.next <= now {
            return None;
        }
        send.next = now;
        send.reachable = false;
        Some(Ok(send.sealed.to))
    }

    /// The acknowledgement for a message, if we have already decrypted that message.
    pub(super) fn opened(&self, id: MessageId) -> Option<Opened> {
        self.opened.get(&id).copied()
    }

    pub(super) fn note_opened(&mut self, now: Mono, opened: Opened) {
        self.opened.insert(now, opened.id, opened);
    }
}

/// What we know about the next hop of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// We know no route.
    Unknown,
    /// The next hop is a neighbour on a known route.
    Relay,
    /// The next hop is the receiver itself.
    Receiver,
}

/// A route error that matches no outstanding try.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stale;

#[cfg(test)]
mod tests {
    use super::*;

    const BOB: PeerId = PeerId::new([2; 20]);

    fn sealed(id: u8) -> Arc<Sealed> {
        with_body(id, 10)
    }

    fn with_body(id: u8, length: usize) -> Arc<Sealed> {
        Arc::new(Sealed {
            id: MessageId::new([id; 20]),
            from: PeerId::new([1; 20]),
            to: BOB,
            body: vec![0; length].into(),
        })
    }

    /// Sends a part along the receiver's own link. Returns when it is given up, and how often it
    /// was sent.
    fn part(acknowledged: &[u64]) -> (Duration, u32) {
        let mut receipts = Receipts::new();
        receipts.start(Mono::ZERO, with_body(0, MAX_FLOOD_BYTES + 1));
        let mut tries = 0;
        for second in 0..1000 {
            let now = Duration::from_secs(second);
            if acknowledged.contains(&second) {
                receipts.start(now, with_body(9, MAX_FLOOD_BYTES + 1));
                receipts.finish(now, MessageId::new([9; 20]));
            }
            for id in receipts.due(now) {
                match receipts.retry(now, id, GIVE_UP_AFTER).unwrap() {
                    Due::Try { .. } => receipts.note_way(id, Some(LinkId(1)), End::Receiver),
                    Due::GiveUp { .. } => return (now, tries),
                }
                tries += 1;
            }
        }
        panic!("it is never given up");
    }

    #[test]
    fn a_transfer_lasts_as_long_as_its_receiver_acknowledges_something() {
        assert_eq!(part(&[]), (GIVE_UP_AFTER, 1), "nothing at all");
        let (ended, tries) = part(&[5, 30, 55, 80]);
        assert_eq!(ended, Duration::from_secs(80) + STALL_TIMEOUT);
        assert!(tries <= 11, "{tries}");
        let always: Vec<u64> = (0..1000).collect();
        assert_eq!(part(&always).0, PART_TIMEOUT);
    }

    /// Forty messages of 10 KB over 256 kbit/s. The receiver of the last one is gone.
    #[test]
    fn on_a_slow_link_messages_wait_for_those_before_them() {
        const ACK_INTERVAL_MS: u32 = 350;
        let mut receipts = Receipts::new();
        for id in 0..=40 {
            receipts.start(Mono::ZERO, with_body(id, 10_000));
        }
        let (mut tries, mut given_up) = ([0; 41], None);
        for ms in 0..60_000 {
            let now = Duration::from_millis(ms.into());
            if ms > 0 && ms % ACK_INTERVAL_MS == 0 && ms / ACK_INTERVAL_MS <= 40 {
                let done = (ms / ACK_INTERVAL_MS - 1) as u8;
                receipts.finish(now, MessageId::new([done; 20]));
            }
            for id in receipts.due(now) {
                match receipts.retry(now, id, GIVE_UP_AFTER).unwrap() {
                    Due::Try { .. } => receipts.note_way(id, Some(LinkId(1)), End::Relay),
                    Due::GiveUp { .. } => assert_eq!(given_up.replace((id, now)), None),
                }
                tries[usize::from(id.as_bytes()[0])] += 1;
            }
        }
        assert_eq!(tries[..40], [1; 40]);
        let end = Duration::from_millis((40 * ACK_INTERVAL_MS).into()) + GIVE_UP_AFTER;
        assert_eq!(given_up, Some((MessageId::new([40; 20]), end)));
    }

    #[test]
    fn what_went_along_a_lost_link_is_sent_again_at_once() {
        let mut receipts = Receipts::new();
        let id = MessageId::new([0; 20]);
        receipts.start(Mono::ZERO, with_body(0, MAX_FLOOD_BYTES + 1));
        receipts.retry(Mono::ZERO, id, GIVE_UP_AFTER);
        receipts.note_way(id, Some(LinkId(1)), End::Receiver);
        let now = Duration::from_secs(1);
        receipts.forget_link(now, LinkId(2));
        assert!(receipts.due(now).is_empty());
        receipts.forget_link(now, LinkId(1));
        assert_eq!(receipts.due(now), [id]);
    }

    #[test]
    fn a_message_is_tried_every_two_seconds() {
        let mut receipts = Receipts::new();
        receipts.start(Mono::ZERO, sealed(7));
        let id = MessageId::new([7; 20]);
        let mut all = Vec::new();
        let mut now = Mono::ZERO;
        loop {
            match receipts.retry(now, id, GIVE_UP_AFTER).unwrap() {
                Due::Try { tries, .. } => all.push(tries),
                Due::GiveUp { reachable } => {
                    assert!(!reachable);
                    break;
                }
            }
            now = receipts.deadline().unwrap();
        }
        assert_eq!((all, now), (vec![1, 2, 3, 4, 5], GIVE_UP_AFTER));
    }

    #[test]
    fn messages_to_nobody_leave_places_for_others() {
        let mut receipts = Receipts::new();
        for id in 0..=255 {
            receipts.start(Mono::ZERO, sealed(id));
        }
        assert!(receipts.is_full());
        for id in receipts.due(GIVE_UP_AFTER) {
            receipts.retry(GIVE_UP_AFTER, id, GIVE_UP_AFTER * 3);
        }
        assert!(receipts.sends.len() < MAX_SENDS / 2);
    }

    #[test]
    fn only_the_neighbour_on_the_way_can_end_it() {
        let mut receipts = Receipts::new();
        receipts.start(Mono::ZERO, sealed(7));
        let id = MessageId::new([7; 20]);
        receipts.retry(Mono::ZERO, id, GIVE_UP_AFTER);
        receipts.note_way(id, Some(LinkId(1)), End::Relay);
        let error = |receipts: &mut Receipts, link| receipts.on_route_error(Mono::ZERO, id, link);
        assert_eq!(error(&mut receipts, LinkId(2)), Some(Err(Stale)));
        assert_eq!(error(&mut receipts, LinkId(1)), Some(Ok(BOB)));
        assert_eq!(error(&mut receipts, LinkId(1)), Some(Err(Stale)), "known");
    }

    #[test]
    fn the_error_of_an_earlier_try_breaks_no_rule() {
        let (mut receipts, id) = (Receipts::new(), MessageId::new([7; 20]));
        receipts.start(Mono::ZERO, sealed(7));
        for link in [1, 2] {
            receipts.retry(Mono::ZERO, id, Duration::from_secs(10));
            receipts.note_way(id, Some(LinkId(link)), End::Unknown);
        }
        let mut error = |link| receipts.on_route_error(Mono::ZERO, id, LinkId(link));
        assert_eq!(
            [1, 1, 2].map(&mut error),
            [None, Some(Err(Stale)), Some(Ok(BOB))]
        );
    }

    #[test]
    fn much_traffic_to_one_member_deserves_a_link() {
        let mut receipts = Receipts::new();
        assert!(!receipts.count_traffic(Mono::ZERO, BOB, BULK_LINK_THRESHOLD_BYTES - 1));
        assert!(receipts.count_traffic(Mono::ZERO, BOB, 1));
        assert!(
            !receipts.count_traffic(TRAFFIC_WINDOW, BOB, 1),
            "it was long ago"
        );
    }
}
