//! Tracks our own broadcasts until they are safe with another member, so that flushing and closing
//! know how long to wait.
//!
//! Broadcasts have no acknowledgement of their own. We send a PING behind them, at the lowest
//! priority that any of them has, so the PONG *confirms* everything that was sent along that link
//! before the PING. A large broadcast is fetched in pieces instead, and the neighbour confirms it
//! with an empty request for pieces.
//!
//! A neighbour that confirms a message is a *witness*. The message is safe, and stops *waiting*,
//! once a witness *vouches* for it. Every witness does so, unless it is *unreliable* (leaving, or
//! not yet linked to the rest of the room), or started too late to deliver the message to its
//! application. If that *voucher* says goodbye soon afterwards, the message waits again.
//! `peer::departure` has an example.
//!
//! A member that leaves also tracks the recent messages of authors that have left before it,
//! because it may have their only copy.
//!
//! Invariants: a waiting message never times out here, so the application learns of every message
//! that was not received. One neighbour's behaviour does not affect the copies sent to others, and
//! a PONG counts as progress only if it vouches for a message.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::Lane;
use easypeers_proto::{MessageId, PeerId};

use crate::message::{LinkId, Signed};
#[cfg(any(test, fuzzing, debug_assertions))]
use crate::neighbors::Neighbors;
use crate::rate::{Rate, TokenBucket};
use crate::time::Mono;

/// The most messages that are tracked: 15 s at the default rate. Beyond that the oldest are
/// forgotten, because the confirmation of a later message implies that they have arrived too.
const MAX_TRACKED_MESSAGES: usize = 1024;

/// The rate of PINGs while we send messages. The burst lets a PING follow each message after a
/// pause, because the neighbour may leave as soon as it has read the message.
const PING_RATE: Rate = Rate::new(1.0, 10.0);

/// The longest time between two PINGs for new messages while the application waits for
/// confirmation.
const HURRIED_PING_INTERVAL: Duration = Duration::from_millis(200);

/// After this many bytes a PING is sent regardless of the rate, so that progress is visible on a
/// slow link.
const MAX_BYTES_BETWEEN_PINGS: usize = 64 << 10;

/// How long we wait for a PONG before we repeat the PING, which may have been lost with its link.
const PONG_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a neighbour must stay in the room after it has vouched for a message. By then it has
/// forwarded the message.
const MIN_VOUCHER_STAY: Duration = Duration::from_secs(5);

/// A neighbour that confirms a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Witness {
    pub(super) link: LinkId,
    pub(super) peer: PeerId,
    /// When the neighbour started, by our clock. It does not deliver earlier messages to its
    /// application.
    pub(super) started: Mono,
}

/// The copy of a message that was sent along one link.
#[derive(Debug)]
struct SentCopy {
    link: LinkId,
    /// A PONG with this token or a higher one confirms the copy.
    min_token: u64,
    /// The copy was sent a second time. Only this first repetition raises `min_token`. Otherwise a
    /// neighbour that keeps pulling the message could prevent its confirmation.
    was_resent: bool,
    /// The neighbour that has confirmed the copy, or `None` while the copy is in flight.
    witness: Option<Witness>,
}

impl SentCopy {
    const fn new(link: LinkId, min_token: u64) -> Self {
        Self {
            link,
            min_token,
            was_resent: false,
            witness: None,
        }
    }
}

/// How far a message without a voucher has got. The order of the variants matters: from `Received`
/// on, some member has the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    /// No neighbour has confirmed the message.
    Nobody,
    /// Only neighbours that started after the message was sent have it, so no application has seen
    /// it.
    Latecomers,
    /// An unreliable member has the message. That is enough if no member stays in the room.
    Received,
    /// The author has left, and we track the message because we may have the only copy.
    Orphan,
}

#[derive(Debug)]
struct Tracked {
    id: MessageId,
    /// The message is the manifest of a large broadcast, so a PONG does not confirm it.
    is_large: bool,
    /// The message is an ordinary broadcast, and does not carry the values of a channel.
    is_plain: bool,
    /// When the message was first sent. `sent` also advances when it is resent, stranded or vouched
    /// for.
    published: Mono,
    sent: Mono,
    reach: Reach,
    /// The application has been told that the message was not received, so nothing waits for it any
    /// more.
    is_reported: bool,
    /// At most one copy for each link.
    copies: Vec<SentCopy>,
}

impl Tracked {
    /// The links whose copies have not been confirmed.
    fn unanswered(&self) -> impl Iterator<Item = LinkId> {
        let copies = self.copies.iter().filter(|copy| copy.witness.is_none());
        copies.map(|copy| copy.link)
    }

    fn is_in_flight(&self) -> bool {
        self.unanswered().next().is_some()
    }

    /// Updates `reach`, and returns a witness that can vouch for the message.
    fn find_voucher(&mut self, unreliable: &[PeerId]) -> Option<PeerId> {
        for witness in self.copies.iter().filter_map(|copy| copy.witness) {
            // Only an ordinary broadcast must reach an application. For a channel's values, a
            // neighbour that started later is good enough.
            if self.is_plain && self.reach < Reach::Received && witness.started > self.published {
                self.reach = Reach::Latecomers;
                continue;
            }
            self.reach = self.reach.max(Reach::Received);
            if !unreliable.contains(&witness.peer) {
                return Some(witness.peer);
            }
        }
        None
    }
}

/// The PING that follows our goodbye.
#[derive(Debug)]
struct GoodbyePing {
    /// The token of that PING, or zero until we leave.
    token: u64,
    /// The links that have not answered it.
    unanswered: Vec<LinkId>,
}

/// Our broadcasts that are not known to be safe yet, oldest first.
#[derive(Debug)]
pub(crate) struct Handover {
    waiting: VecDeque<Tracked>,
    /// Messages whose vouchers may still leave too soon. Their `sent` is the time of vouching.
    vouched: VecDeque<(PeerId, Tracked)>,
    /// Members that cannot vouch.
    unreliable: Vec<PeerId>,
    goodbye_ping: GoodbyePing,
    /// A counter that rises with every send. Each PING carries its current value as the token.
    send_count: u64,
    /// The token of our latest PING. If `send_count` is higher, there are copies that no PING
    /// covers yet.
    last_token: u64,
    pinged_at: Mono,
    pings: TokenBucket,
    /// The neighbour that last vouched, if it did so since the last PING. During a steady stream,
    /// only this neighbour is pinged.
    witness: Option<LinkId>,
    /// The last PING went only to the neighbour in `witness`.
    pinged_one: bool,
    /// The application is waiting, so the next PING is sent early.
    is_hurried: bool,
    /// Bytes sent since the last PING.
    bytes: usize,
    /// When a PONG last vouched for a message, and when a large message last made progress.
    confirmed: Mono,
    fetched: Mono,
}

impl Handover {
    pub(super) const fn new() -> Self {
        Self {
            waiting: VecDeque::new(),
            vouched: VecDeque::new(),
            unreliable: Vec::new(),
            goodbye_ping: GoodbyePing {
                token: 0,
                unanswered: Vec::new(),
            },
            send_count: 0,
            last_token: 0,
            pinged_at: Mono::ZERO,
            pings: TokenBucket::full(Mono::ZERO, PING_RATE),
            witness: None,
            pinged_one: false,
            is_hurried: false,
            bytes: 0,
            confirmed: Mono::ZERO,
            fetched: Mono::ZERO,
        }
    }

    /// Asserts that the tables are within their limits.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        let count = self.waiting.len().saturating_add(self.vouched.len());
        assert!(count <= MAX_TRACKED_MESSAGES, "own broadcasts on their way");
        for tracked in &self.waiting {
            let links = tracked.copies.iter().map(|copy| &copy.link);
            assert!(neighbors.have(links), "links of own broadcasts");
            assert!(
                tracked.copies.len() <= neighbors.count(),
                "links of own broadcasts"
            );
        }
    }

    /// When this message, or one before it, last made progress.
    fn last_progress(&self, tracked: &Tracked) -> Mono {
        tracked.sent.max(match tracked.is_large {
            true => self.fetched,
            false if tracked.is_in_flight() => self.confirmed,
            false => Mono::ZERO,
        })
    }

    /// The messages that nobody vouches for, and when each last made progress.
    ///
    /// With `only_plain`, the messages of channels are left out.
    pub(super) fn waiting(&self, only_plain: bool) -> impl Iterator<Item = (MessageId, Mono)> {
        let wanted = self
            .waiting
            .iter()
            .filter(move |tracked| !tracked.is_reported && (tracked.is_plain || !only_plain));
        wanted.map(|tracked| (tracked.id, self.last_progress(tracked)))
    }

    /// The waiting messages that some member has received: each id, whether we are the author, and
    /// the last progress.
    pub(crate) fn received(&self) -> impl Iterator<Item = (MessageId, bool, Mono)> {
        let received = (self.waiting.iter())
            .filter(|handed| handed.reach >= Reach::Received && !handed.is_reported);
        received.map(|handed| {
            (
                handed.id,
                handed.reach != Reach::Orphan,
                self.last_progress(handed),
            )
        })
    }

    /// Stops waiting for the messages that some member has received. Call this when nobody stays in
    /// the room to vouch.
    pub(crate) fn release_received(&mut self) {
        self.waiting.retain(|handed| handed.reach < Reach::Received);
    }

    /// Notes that these messages were reported to the application as not received, so that they
    /// fail no later flush. A small message that has reached nobody is still offered to new
    /// neighbours.
    pub(crate) fn on_reported(&mut self, ids: &[MessageId]) {
        self.waiting.retain_mut(|handed| {
            handed.is_reported |= ids.contains(&handed.id);
            !handed.is_reported || (handed.reach == Reach::Nobody && !handed.is_large)
        });
    }

    /// The messages, except large ones, that have no copy in flight and have not been sent along
    /// this link.
    pub(super) fn stranded(&self, link: LinkId) -> impl Iterator<Item = MessageId> {
        let is_elsewhere = move |copy: &SentCopy| copy.witness.is_some() && copy.link != link;
        let stranded =
            move |tracked: &&Tracked| !tracked.is_large && tracked.copies.iter().all(is_elsewhere);
        self.waiting
            .iter()
            .filter(stranded)
            .map(|tracked| tracked.id)
    }

    /// Starts tracking a message that we have sent along these links.
    pub(super) fn sent(&mut self, now: Mono, message: &Signed, links: &[LinkId]) {
        self.bytes = self.bytes.saturating_add(message.bytes.len());
        self.add(now, message, links, Reach::Nobody);
    }

    /// Starts tracking a message whose author has left, because we are leaving too and may have the
    /// only copy.
    pub(super) fn adopt(&mut self, now: Mono, message: &Signed) {
        if self.waiting.len().saturating_add(self.vouched.len()) < MAX_TRACKED_MESSAGES {
            self.add(now, message, &[], Reach::Orphan);
        }
    }

    fn add(&mut self, now: Mono, message: &Signed, links: &[LinkId], reach: Reach) {
        self.send_count = self.send_count.saturating_add(1);
        self.expire(now);
        let is_full = self.waiting.len().saturating_add(self.vouched.len()) == MAX_TRACKED_MESSAGES;
        if is_full && self.vouched.pop_front().is_none() {
            self.waiting.pop_front();
        }
        let is_large = message.kind == Kind::Manifest;
        let links = links.iter().filter(|_| !is_large);
        self.waiting.push_back(Tracked {
            id: message.id,
            is_large,
            is_plain: message.lane == Lane::PLAIN,
            published: now,
            sent: now,
            reach,
            is_reported: false,
            copies: links
                .map(|link| SentCopy::new(*link, self.send_count))
                .collect(),
        });
    }

    /// Forgets the messages whose vouchers have stayed long enough.
    pub(super) fn expire(&mut self, now: Mono) {
        while (self.vouched.front())
            .is_some_and(|(_, vouched)| now >= vouched.sent + MIN_VOUCHER_STAY)
        {
            self.vouched.pop_front();
        }
    }

    pub(crate) fn unreliable(&self) -> &[PeerId] {
        &self.unreliable
    }

    /// Replaces the list of unreliable members. Messages for which they recently vouched wait
    /// again.
    pub(super) fn set_unreliable(&mut self, now: Mono, members: Vec<PeerId>) {
        self.expire(now);
        for (voucher, mut tracked) in std::mem::take(&mut self.vouched).into_iter().rev() {
            if members.contains(&voucher) {
                // Trigger another PING, because other neighbours' PONGs were ignored while the
                // message had a voucher.
                tracked.sent = now;
                self.send_count = self.send_count.saturating_add(1);
                self.waiting.push_front(tracked);
            } else {
                self.vouched.push_front((voucher, tracked));
            }
        }
        self.unreliable = members;
        self.find_vouchers(now);
    }

    /// Moves the messages that now have a voucher to `vouched`. Returns whether there were any.
    fn find_vouchers(&mut self, now: Mono) -> bool {
        let before = self.waiting.len();
        for mut tracked in std::mem::take(&mut self.waiting) {
            match tracked.find_voucher(&self.unreliable) {
                Some(voucher) => self.vouched.push_back((
                    voucher,
                    Tracked {
                        sent: now,
                        ..tracked
                    },
                )),
                None => self.waiting.push_back(tracked),
            }
        }
        self.waiting.len() < before
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Tracked> {
        let vouched = self.vouched.iter_mut().map(|(_, tracked)| tracked);
        self.waiting.iter_mut().chain(vouched)
    }

    /// Records that a tracked message was resent or offered along this link.
    pub(super) fn sent_again(&mut self, now: Mono, id: &MessageId, link: LinkId) {
        let mut small = self.waiting.iter_mut().filter(|tracked| !tracked.is_large);
        let Some(tracked) = small.find(|tracked| tracked.id == *id) else {
            return;
        };
        let min_token = self.send_count.saturating_add(1);
        match tracked.copies.iter_mut().find(|copy| copy.link == link) {
            Some(copy) if copy.was_resent || copy.witness.is_some() => return,
            // The first copy was lost.
            Some(copy) => {
                copy.min_token = min_token;
                copy.was_resent = true;
            }
            None => tracked.copies.push(SentCopy::new(link, min_token)),
        }
        // Only the answer to a future PING can confirm this copy.
        self.send_count = min_token;
        tracked.sent = now;
    }

    /// Records that a neighbour fetched a piece of a tracked message, which counts as progress.
    pub(super) const fn note_piece(&mut self, now: Mono) {
        self.fetched = now;
    }

    /// Records that a neighbour has all pieces of this large message.
    pub(super) fn on_complete(&mut self, now: Mono, witness: Witness, id: &MessageId) {
        if let Some(tracked) = self.all_mut().find(|tracked| tracked.id == *id) {
            tracked.copies.retain(|copy| copy.link != witness.link);
            tracked.copies.push(SentCopy {
                witness: Some(witness),
                ..SentCopy::new(witness.link, 0)
            });
        }
        if self.find_vouchers(now) {
            self.fetched = now;
        }
    }

    /// Whether any waiting message has a copy that a PONG could confirm.
    pub(super) fn awaits_answer(&self) -> bool {
        self.waiting.iter().any(Tracked::is_in_flight)
    }

    /// Handles a PONG, which may also be the answer to an ordinary liveness probe.
    pub(super) fn on_answer(&mut self, now: Mono, witness: Witness, token: u64) {
        if token > self.last_token {
            return;
        }
        if token >= self.goodbye_ping.token {
            self.goodbye_ping
                .unanswered
                .retain(|link| *link != witness.link);
        }
        let copies = self
            .waiting
            .iter_mut()
            .flat_map(|tracked| &mut tracked.copies);
        for copy in copies.filter(|copy| copy.link == witness.link && copy.min_token <= token) {
            copy.witness = Some(witness);
        }
        if self.find_vouchers(now) {
            self.confirmed = now;
            self.witness = Some(witness.link);
        }
        self.is_hurried &= !self.waiting.is_empty();
    }

    /// Records the PING that follows our goodbye along these links, and returns its token.
    pub(super) fn ping_after_goodbye(&mut self, now: Mono, links: &[LinkId]) -> u64 {
        self.send_count = self.send_count.saturating_add(1);
        self.last_token = self.send_count;
        self.pinged_at = now;
        self.pings = TokenBucket::full(now, PING_RATE);
        self.goodbye_ping = GoodbyePing {
            token: self.send_count,
            unanswered: links.to_vec(),
        };
        self.send_count
    }

    pub(super) const fn is_leaving(&self) -> bool {
        self.goodbye_ping.token > 0
    }

    /// Whether a neighbour has yet to answer the PING that followed our goodbye.
    pub(crate) const fn awaits_last_answers(&self) -> bool {
        !self.goodbye_ping.unanswered.is_empty()
    }

    /// Brings the next PING forward, because the application is waiting for confirmation.
    pub(super) fn hurry(&mut self) {
        self.is_hurried =
            self.awaits_answer() && (self.send_count > self.last_token || self.pinged_one);
    }

    /// When the next PING is due.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.awaits_answer()
            .then(|| match self.send_count > self.last_token {
                true if self.bytes >= MAX_BYTES_BETWEEN_PINGS => self.pinged_at,
                _ if self.is_hurried => {
                    (self.pinged_at + HURRIED_PING_INTERVAL).min(self.pings.next(PING_RATE))
                }
                true => self.pings.next(PING_RATE),
                false => self.pinged_at + PONG_TIMEOUT,
            })
    }

    /// If a PING is due, records it as sent and returns its token and links.
    pub(super) fn take_due_ping(&mut self, now: Mono) -> Option<(u64, Vec<LinkId>)> {
        self.deadline().filter(|due| *due <= now)?;
        self.last_token = self.send_count;
        self.pinged_at = now;
        self.pings.take(now, PING_RATE);
        let is_hurried = std::mem::take(&mut self.is_hurried);
        // We send so steadily that the burst of PINGs is used up. It is then enough to ask the last
        // voucher, provided that it was sent all the messages in flight.
        let is_stream = !is_hurried && !self.pings.has(now, PING_RATE);
        self.bytes = 0;
        let got_all = |link: &LinkId| {
            let mut sent = self.waiting.iter().filter(|tracked| tracked.is_in_flight());
            sent.all(|tracked| tracked.unanswered().any(|other| other == *link))
        };
        let witness = self
            .witness
            .take()
            .filter(|link| is_stream && got_all(link));
        self.pinged_one = witness.is_some();
        if let Some(link) = witness {
            return Some((self.send_count, vec![link]));
        }
        let mut links: Vec<LinkId> = self.waiting.iter().flat_map(Tracked::unanswered).collect();
        links.sort_unstable();
        links.dedup();
        Some((self.send_count, links))
    }

    /// Forgets the copies that were sent along a link, because the link has closed or its send
    /// queue was dropped.
    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.goodbye_ping.unanswered.retain(|other| *other != link);
        for (_, tracked) in &mut self.vouched {
            tracked.copies.retain(|copy| copy.link != link);
        }
        for tracked in &mut self.waiting {
            let was_in_flight = tracked.is_in_flight();
            tracked.copies.retain(|copy| copy.link != link);
            if was_in_flight && !tracked.is_in_flight() {
                // Restart the wait, because another neighbour may still pull the message.
                tracked.sent = now;
            }
        }
    }
}

#[cfg(test)]
mod tests;
