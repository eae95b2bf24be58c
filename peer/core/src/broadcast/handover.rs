//! Our own broadcasts that no neighbour is known to have yet.
//!
//! A neighbour that answers a PING has everything that was sent along its link before, because the PING is as little
//! urgent as the largest of these messages. A neighbour that has a whole large broadcast says so itself.
//!
//! Invariants: time alone ends nothing here, so the application learns of every message that was not received. What one
//! neighbour does says nothing about the copies that others have, and counts as progress only where a message arrives.

use std::collections::VecDeque;
use std::time::Duration;

use easypeers_proto::MessageId;
use easypeers_proto::crypto::envelope::Kind;
use easypeers_proto::crypto::place::Lane;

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

/// A message that went along a link.
#[derive(Debug)]
struct SentCopy {
    link: LinkId,
    /// An answer to a question with this number or a later one confirms it.
    number: u64,
    /// The neighbour has asked for it since. It can do so once, or it would never confirm anything.
    again: bool,
}

#[derive(Debug)]
struct Ours {
    id: MessageId,
    /// Its pieces are fetched by the neighbours.
    is_large: bool,
    /// It is a plain message, and does not carry the values of a channel.
    is_plain: bool,
    /// When it last went out.
    sent: Mono,
    /// Where a small message went in whole, each link once.
    copies: Vec<SentCopy>,
}

/// Our own broadcasts on their way to a first neighbour, oldest first.
#[derive(Debug)]
pub(super) struct Handover {
    waiting: VecDeque<Ours>,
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
        assert!(self.waiting.len() <= OURS, "own broadcasts on their way");
        for ours in &self.waiting {
            let links = ours.copies.iter().map(|copy| &copy.link);
            assert!(neighbors.have(links), "links of own broadcasts");
            assert!(
                ours.copies.len() <= neighbors.count(),
                "links of own broadcasts"
            );
        }
    }

    /// The messages that no neighbour is known to have, and when each or one before it last made progress.
    pub(super) fn waiting(&self, only_plain: bool) -> impl Iterator<Item = (MessageId, Mono)> {
        let is_wanted = move |ours: &&Ours| ours.is_plain || !only_plain;
        self.waiting.iter().filter(is_wanted).map(|ours| {
            let moved = match ours.is_large {
                true => self.fetched,
                false if ours.copies.is_empty() => Mono::ZERO,
                false => self.confirmed,
            };
            (ours.id, moved.max(ours.sent))
        })
    }

    /// Small messages whose links are gone.
    pub(super) fn stranded(&self) -> impl Iterator<Item = MessageId> {
        let stranded = |ours: &&Ours| !ours.is_large && ours.copies.is_empty();
        self.waiting.iter().filter(stranded).map(|ours| ours.id)
    }

    /// A message went out along these links.
    pub(super) fn sent(&mut self, now: Mono, message: &Signed, links: &[LinkId]) {
        self.sent = self.sent.saturating_add(1);
        self.bytes = self.bytes.saturating_add(message.bytes.len());
        if self.waiting.len() == OURS {
            self.waiting.pop_front();
        }
        let is_large = message.kind == Kind::Manifest;
        let links = links.iter().filter(|_| !is_large);
        let copies = links.map(|link| SentCopy {
            link: *link,
            number: self.sent,
            again: false,
        });
        self.waiting.push_back(Ours {
            id: message.id,
            is_large,
            is_plain: message.lane() == Lane::PLAIN,
            sent: now,
            copies: copies.collect(),
        });
    }

    /// A message was also sent along this link, to a neighbour that asked for it.
    pub(super) fn sent_again(&mut self, now: Mono, id: &MessageId, link: LinkId) {
        let mut small = self.waiting.iter_mut().filter(|ours| !ours.is_large);
        let Some(ours) = small.find(|ours| ours.id == *id) else {
            return;
        };
        let number = self.sent.saturating_add(1);
        match ours.copies.iter_mut().find(|copy| copy.link == link) {
            Some(copy) if copy.again => return,
            // The first copy was lost.
            Some(copy) => (copy.number, copy.again) = (number, true),
            None => ours.copies.push(SentCopy {
                link,
                number,
                again: false,
            }),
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
    pub(super) fn on_whole(&mut self, now: Mono, id: &MessageId) {
        let at = self.waiting.iter().position(|ours| ours.id == *id);
        if at.and_then(|at| self.waiting.remove(at)).is_some() {
            self.fetched = now;
        }
    }

    /// Whether an answer would change anything.
    pub(super) fn awaits_answer(&self) -> bool {
        self.waiting.iter().any(|ours| !ours.copies.is_empty())
    }

    /// A neighbour answers a PING, which may be one of the usual probes.
    pub(super) fn on_answer(&mut self, now: Mono, link: LinkId, token: u64) {
        if token > self.asked {
            return;
        }
        let before = self.waiting.len();
        let has = |copy: &SentCopy| copy.link == link && copy.number <= token;
        (self.waiting).retain(|ours| !ours.copies.iter().any(has));
        if self.waiting.len() < before {
            self.confirmed = now;
            self.witness = Some(link);
        }
        self.is_hurried &= self.awaits_answer();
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
            let mut sent = self.waiting.iter().filter(|ours| !ours.copies.is_empty());
            sent.all(|ours| ours.copies.iter().any(|copy| copy.link == *link))
        };
        let witness = self
            .witness
            .take()
            .filter(|link| is_stream && got_all(link));
        self.asked_one = witness.is_some();
        if let Some(link) = witness {
            return Some((self.sent, vec![link]));
        }
        let copies = self.waiting.iter().flat_map(|ours| &ours.copies);
        let mut links: Vec<LinkId> = copies.map(|copy| copy.link).collect();
        links.sort_unstable();
        links.dedup();
        Some((self.sent, links))
    }

    pub(super) fn forget_link(&mut self, now: Mono, link: LinkId) {
        for ours in &mut self.waiting {
            let before = ours.copies.len();
            ours.copies.retain(|copy| copy.link != link);
            if before > 0 && ours.copies.is_empty() {
                // Another neighbour may come and ask for it.
                ours.sent = now;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::message;

    const ALICE: LinkId = LinkId(1);
    const BOB: LinkId = LinkId(2);

    fn left(handover: &Handover) -> usize {
        handover.waiting(false).count()
    }

    /// It reads everything and answers everything. It only asks for our last message all the time.
    #[test]
    fn a_neighbour_that_asks_again_and_again_keeps_nothing_from_being_confirmed() {
        for answers in [ALICE, BOB] {
            let mut handover = Handover::new();
            handover.sent(Mono::ZERO, &message(1, 10), &[ALICE, BOB]);
            let (mut now, mut asked) = (Mono::ZERO, 0);
            while left(&handover) > 0 {
                now += Duration::from_millis(10);
                let question = handover.ask(now);
                handover.sent_again(now, &message(1, 10).id, ALICE);
                if let Some((token, links)) = question {
                    assert_eq!(links, [ALICE, BOB]);
                    handover.on_answer(now, answers, token);
                    asked += 1;
                }
                assert!(asked <= 2, "it had two copies");
                assert!(handover.waiting.iter().all(|ours| ours.copies.len() <= 2));
            }
        }
    }

    #[test]
    fn in_a_stream_one_neighbour_is_asked_once_a_second_unless_the_application_waits() {
        let mut handover = Handover::new();
        let (mut now, mut pings) = (Mono::ZERO, 0);
        for at in 0..60 * 30 {
            now += Duration::from_secs(1) / 60;
            handover.sent(now, &message(at, 10), &[ALICE, BOB]);
            if let Some((token, links)) = handover.ask(now) {
                pings += if at < 60 * 10 { 0 } else { links.len() };
                handover.on_answer(now, links[0], token);
            }
        }
        assert!((19..=21).contains(&pings), "{pings} in 20 s");
        handover.sent(now, &message(9999, 10), &[ALICE, BOB]);
        now = handover.deadline().unwrap();
        assert_eq!(handover.ask(now).unwrap().1, [ALICE], "who does not answer");
        handover.hurry();
        assert_eq!(handover.ask(now + HURRIED).unwrap().1, [ALICE, BOB]);
    }

    /// A caller that waits learns that the message did not arrive.
    #[test]
    fn only_what_arrives_is_progress() {
        let mut handover = Handover::new();
        let sent = Duration::from_secs(5);
        handover.sent(sent, &message(1, 10), &[ALICE]);
        let (token, _) = handover.ask(sent).unwrap();
        for second in 6..100 {
            let now = Duration::from_secs(second);
            handover.on_answer(now, BOB, token);
            handover.on_answer(now, ALICE, 0);
            handover.on_whole(now, &message(9, 10).id);
            let first = handover.waiting(false).next();
            assert_eq!(first, Some((message(1, 10).id, sent)));
        }
        handover.forget_link(Duration::from_secs(100), ALICE);
        assert_eq!(handover.stranded().count(), 1);
        assert_eq!(handover.deadline(), None, "nobody can answer");
    }
}
