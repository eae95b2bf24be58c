//! Our own broadcasts, until a neighbour that stays in the room has vouched for them.
//!
//! A neighbour that answers a PING has everything that was sent along its link before, because the PING is as little
//! urgent as the largest of these messages. A neighbour that has a whole large broadcast says so itself.
//! If that neighbour says goodbye soon afterwards, the message waits again. `peer::departure` has an example.
//!
//! Invariants: time alone ends nothing here, so the application learns of every message that was not received. What one
//! neighbour does says nothing about the copies that others have, and counts as progress only where a message arrives.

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

/// Messages remembered: those of 15 s at the usual rate. When there are more, the later ones show whether the oldest have
/// arrived.
const OURS: usize = 1024;

/// How often the neighbours are asked while messages are sent. After a pause every message is followed by a question,
/// because the neighbour may leave as soon as it has read it.
const QUESTIONS: Rate = Rate::new(1.0, 10.0);

/// Time between two questions while the application waits for an answer.
const HURRIED: Duration = Duration::from_millis(200);

/// After this many bytes there is a question in any case. On a slow link the answers show that messages arrive one after
/// the other.
const BYTES: usize = 64 << 10;

/// Time for an answer. The question may have been lost with its link.
const AGAIN: Duration = Duration::from_secs(5);

/// How long a neighbour must stay after it has vouched for a message. By then it has passed the message on.
const VOUCHER_STAY: Duration = Duration::from_secs(5);

/// A neighbour that confirms a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Witness {
    pub(super) link: LinkId,
    pub(super) peer: PeerId,
    /// When it started. It hides earlier messages from its application.
    pub(super) started: Mono,
}

/// A message that went along a link.
#[derive(Debug)]
struct SentCopy {
    link: LinkId,
    /// An answer to a question with this number or a later one confirms it.
    number: u64,
    /// The neighbour has asked for it since. It can do so once, or it would never confirm anything.
    again: bool,
    witness: Option<Witness>,
}

impl SentCopy {
    const fn new(link: LinkId, number: u64) -> Self {
        Self {
            link,
            number,
            again: false,
            witness: None,
        }
    }
}

/// Who has had a message that nobody vouches for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Nobody,
    /// Only neighbours that started after it was sent, so no application has seen it.
    Latecomers,
    /// A member that cannot vouch. That is enough if nobody stays in the room.
    Received,
    /// It is the message of another member, who has left.
    Orphan,
}

#[derive(Debug)]
struct Ours {
    id: MessageId,
    /// Its pieces are fetched by the neighbours.
    is_large: bool,
    /// It is a plain message, and does not carry the values of a channel.
    is_plain: bool,
    /// When it first went out, and when it last did.
    published: Mono,
    sent: Mono,
    reach: Reach,
    /// Where it went in whole, each link once.
    copies: Vec<SentCopy>,
}

impl Ours {
    fn unanswered(&self) -> impl Iterator<Item = LinkId> {
        let copies = self.copies.iter().filter(|copy| copy.witness.is_none());
        copies.map(|copy| copy.link)
    }

    fn is_under_way(&self) -> bool {
        self.unanswered().next().is_some()
    }

    /// Notes who has the message, and returns a member that can vouch for it.
    fn find_voucher(&mut self, unreliable: &[PeerId]) -> Option<PeerId> {
        for witness in self.copies.iter().filter_map(|copy| copy.witness) {
            // A channel needs no receiver.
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

/// Our own broadcasts on their way to a first neighbour, oldest first.
#[derive(Debug)]
pub(crate) struct Handover {
    waiting: VecDeque<Ours>,
    /// Messages for which a member has vouched lately. Their `sent` is the time of that.
    vouched: VecDeque<(PeerId, Ours)>,
    /// Members that cannot vouch.
    unreliable: Vec<PeerId>,
    /// The token of the question that follows our goodbye, and the links that have not answered it.
    last_question: (u64, Vec<LinkId>),
    /// Copies sent so far, and how many there were at the last question.
    sent: u64,
    asked: u64,
    asked_at: Mono,
    questions: TokenBucket,
    /// The neighbour that last confirmed a message, if that was after the last question. In a stream of messages only it is asked.
    witness: Option<LinkId>,
    /// The last question went to that neighbour alone.
    asked_one: bool,
    /// The application waits for the answer to the next question.
    is_hurried: bool,
    /// Bytes sent since the last question.
    bytes: usize,
    /// When a neighbour last confirmed a small message, and when one last fetched something of a large one.
    confirmed: Mono,
    fetched: Mono,
}

impl Handover {
    pub(super) const fn new() -> Self {
        Self {
            waiting: VecDeque::new(),
            vouched: VecDeque::new(),
            unreliable: Vec::new(),
            last_question: (0, Vec::new()),
            sent: 0,
            asked: 0,
            asked_at: Mono::ZERO,
            questions: TokenBucket::full(Mono::ZERO, QUESTIONS),
            witness: None,
            asked_one: false,
            is_hurried: false,
            bytes: 0,
            confirmed: Mono::ZERO,
            fetched: Mono::ZERO,
        }
    }

    /// Asserts the caps of its tables.
    #[cfg(any(test, fuzzing, debug_assertions))]
    pub(super) fn check(&self, neighbors: &Neighbors) {
        let count = self.waiting.len().saturating_add(self.vouched.len());
        assert!(count <= OURS, "own broadcasts on their way");
        for ours in &self.waiting {
            let links = ours.copies.iter().map(|copy| &copy.link);
            assert!(neighbors.have(links), "links of own broadcasts");
            assert!(
                ours.copies.len() <= neighbors.count(),
                "links of own broadcasts"
            );
        }
    }

    /// When this message, or one before it, last made progress.
    fn moved(&self, ours: &Ours) -> Mono {
        ours.sent.max(match ours.is_large {
            true => self.fetched,
            false if ours.is_under_way() => self.confirmed,
            false => Mono::ZERO,
        })
    }

    /// The messages that nobody vouches for, and when each last made progress.
    pub(super) fn waiting(&self, only_plain: bool) -> impl Iterator<Item = (MessageId, Mono)> {
        let wanted = self
            .waiting
            .iter()
            .filter(move |ours| ours.is_plain || !only_plain);
        wanted.map(|ours| (ours.id, self.moved(ours)))
    }

    /// Those of them that a member has received, and whether we are the author of each.
    pub(crate) fn received(&self) -> impl Iterator<Item = (MessageId, bool, Mono)> {
        let received = self.waiting.iter().filter(|it| it.reach >= Reach::Received);
        received.map(|it| (it.id, it.reach != Reach::Orphan, self.moved(it)))
    }

    /// Nobody stays in the room, so the messages that a member has received need no voucher.
    pub(crate) fn release_received(&mut self) {
        self.waiting.retain(|it| it.reach < Reach::Received);
    }

    /// The application has learned that these messages were not received. Those that no present member wants must not fail every later flush too.
    pub(crate) fn on_reported(&mut self, ids: &[MessageId]) {
        (self.waiting).retain(|it| it.reach == Reach::Nobody || !ids.contains(&it.id));
    }

    /// Small messages that are on their way to nobody, and have not been sent along this link.
    pub(super) fn stranded(&self, link: LinkId) -> impl Iterator<Item = MessageId> {
        let is_elsewhere = move |copy: &SentCopy| copy.witness.is_some() && copy.link != link;
        let stranded = move |ours: &&Ours| !ours.is_large && ours.copies.iter().all(is_elsewhere);
        self.waiting.iter().filter(stranded).map(|ours| ours.id)
    }

    /// A message went out along these links.
    pub(super) fn sent(&mut self, now: Mono, message: &Signed, links: &[LinkId]) {
        self.bytes = self.bytes.saturating_add(message.bytes.len());
        self.add(now, message, links, Reach::Nobody);
    }

    /// We leave, and may be the only member that has this message of an author who has left.
    pub(super) fn adopt(&mut self, now: Mono, message: &Signed) {
        if self.waiting.len().saturating_add(self.vouched.len()) < OURS {
            self.add(now, message, &[], Reach::Orphan);
        }
    }

    fn add(&mut self, now: Mono, message: &Signed, links: &[LinkId], reach: Reach) {
        self.sent = self.sent.saturating_add(1);
        self.expire(now);
        let is_full = self.waiting.len().saturating_add(self.vouched.len()) == OURS;
        if is_full && self.vouched.pop_front().is_none() {
            self.waiting.pop_front();
        }
        let is_large = message.kind == Kind::Manifest;
        let links = links.iter().filter(|_| !is_large);
        self.waiting.push_back(Ours {
            id: message.id,
            is_large,
            is_plain: message.lane() == Lane::PLAIN,
            published: now,
            sent: now,
            reach,
            copies: links.map(|link| SentCopy::new(*link, self.sent)).collect(),
        });
    }

    pub(super) fn expire(&mut self, now: Mono) {
        while (self.vouched.front()).is_some_and(|(_, it)| now >= it.sent + VOUCHER_STAY) {
            self.vouched.pop_front();
        }
    }

    pub(crate) fn unreliable(&self) -> &[PeerId] {
        &self.unreliable
    }

    /// From now on these members cannot vouch, and what they have vouched for lately waits again.
    pub(super) fn set_unreliable(&mut self, now: Mono, members: Vec<PeerId>) {
        self.expire(now);
        for (voucher, mut ours) in std::mem::take(&mut self.vouched).into_iter().rev() {
            if members.contains(&voucher) {
                // The other neighbours are asked again, because their answers were not noted.
                (ours.sent, self.sent) = (now, self.sent.saturating_add(1));
                self.waiting.push_front(ours);
            } else {
                self.vouched.push_front((voucher, ours));
            }
        }
        self.unreliable = members;
        self.find_vouchers(now);
    }

    /// Returns whether any message has found one.
    fn find_vouchers(&mut self, now: Mono) -> bool {
        let before = self.waiting.len();
        for mut ours in std::mem::take(&mut self.waiting) {
            match ours.find_voucher(&self.unreliable) {
                Some(voucher) => self
                    .vouched
                    .push_back((voucher, Ours { sent: now, ..ours })),
                None => self.waiting.push_back(ours),
            }
        }
        self.waiting.len() < before
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Ours> {
        let vouched = self.vouched.iter_mut().map(|(_, ours)| ours);
        self.waiting.iter_mut().chain(vouched)
    }

    /// A message was also sent along this link, to a neighbour that asked for it.
    pub(super) fn sent_again(&mut self, now: Mono, id: &MessageId, link: LinkId) {
        let mut small = self.waiting.iter_mut().filter(|ours| !ours.is_large);
        let Some(ours) = small.find(|ours| ours.id == *id) else {
            return;
        };
        let number = self.sent.saturating_add(1);
        match ours.copies.iter_mut().find(|copy| copy.link == link) {
            Some(copy) if copy.again || copy.witness.is_some() => return,
            // The first copy was lost.
            Some(copy) => (copy.number, copy.again) = (number, true),
            None => ours.copies.push(SentCopy::new(link, number)),
        }
        // Not before the next question.
        self.sent = number;
        ours.sent = now;
    }

    /// A piece of a message went out.
    pub(super) const fn note_piece(&mut self, now: Mono) {
        self.fetched = now;
    }

    /// A neighbour says that it has this large message.
    pub(super) fn on_whole(&mut self, now: Mono, witness: Witness, id: &MessageId) {
        if let Some(ours) = self.all_mut().find(|ours| ours.id == *id) {
            ours.copies.retain(|copy| copy.link != witness.link);
            ours.copies.push(SentCopy {
                witness: Some(witness),
                ..SentCopy::new(witness.link, 0)
            });
        }
        if self.find_vouchers(now) {
            self.fetched = now;
        }
    }

    /// Whether an answer would change anything.
    pub(super) fn awaits_answer(&self) -> bool {
        self.waiting.iter().any(Ours::is_under_way)
    }

    /// A neighbour answers a PING, which may be one of the usual probes.
    pub(super) fn on_answer(&mut self, now: Mono, witness: Witness, token: u64) {
        if token > self.asked {
            return;
        }
        if token >= self.last_question.0 {
            self.last_question.1.retain(|link| *link != witness.link);
        }
        let copies = self.waiting.iter_mut().flat_map(|ours| &mut ours.copies);
        for copy in copies.filter(|copy| copy.link == witness.link && copy.number <= token) {
            copy.witness = Some(witness);
        }
        if self.find_vouchers(now) {
            self.confirmed = now;
            self.witness = Some(witness.link);
        }
        self.is_hurried &= !self.waiting.is_empty();
    }

    /// Returns the token of the question that follows our goodbye along these links.
    pub(super) fn ask_last(&mut self, now: Mono, links: &[LinkId]) -> u64 {
        self.sent = self.sent.saturating_add(1);
        (self.asked, self.asked_at) = (self.sent, now);
        self.questions = TokenBucket::full(now, QUESTIONS);
        self.last_question = (self.sent, links.to_vec());
        self.sent
    }

    pub(super) const fn is_leaving(&self) -> bool {
        self.last_question.0 > 0
    }

    pub(crate) const fn awaits_last_answers(&self) -> bool {
        !self.last_question.1.is_empty()
    }

    /// The application waits until the messages so far have arrived.
    pub(super) fn hurry(&mut self) {
        self.is_hurried = self.awaits_answer() && (self.sent > self.asked || self.asked_one);
    }

    /// When to ask the neighbours.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.awaits_answer().then(|| match self.sent > self.asked {
            true if self.bytes >= BYTES => self.asked_at,
            _ if self.is_hurried => (self.asked_at + HURRIED).min(self.questions.next(QUESTIONS)),
            true => self.questions.next(QUESTIONS),
            false => self.asked_at + AGAIN,
        })
    }

    /// The question that is due, if there is one: its token and whom to ask.
    pub(super) fn ask(&mut self, now: Mono) -> Option<(u64, Vec<LinkId>)> {
        self.deadline().filter(|due| *due <= now)?;
        self.asked = self.sent;
        self.asked_at = now;
        self.questions.take(now, QUESTIONS);
        let is_hurried = std::mem::take(&mut self.is_hurried);
        let is_stream = !is_hurried && !self.questions.has(now, QUESTIONS);
        self.bytes = 0;
        let got_all = |link: &LinkId| {
            let mut sent = self.waiting.iter().filter(|ours| ours.is_under_way());
            sent.all(|ours| ours.unanswered().any(|other| other == *link))
        };
        let witness = self
            .witness
            .take()
            .filter(|link| is_stream && got_all(link));
        self.asked_one = witness.is_some();
        if let Some(link) = witness {
            return Some((self.sent, vec![link]));
        }
        let mut links: Vec<LinkId> = self.waiting.iter().flat_map(Ours::unanswered).collect();
        links.sort_unstable();
        links.dedup();
        Some((self.sent, links))
    }

    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        self.last_question.1.retain(|other| *other != link);
        for (_, ours) in &mut self.vouched {
            ours.copies.retain(|copy| copy.link != link);
        }
        for ours in &mut self.waiting {
            let was_under_way = ours.is_under_way();
            ours.copies.retain(|copy| copy.link != link);
            if was_under_way && !ours.is_under_way() {
                // Another neighbour may come and ask for it.
                ours.sent = now;
            }
        }
    }
}

#[cfg(test)]
mod tests;
