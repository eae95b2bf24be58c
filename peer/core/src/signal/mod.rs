//! Decides which WebRTC offers to make and publish, which offers of other peers to answer, and when
//! to give up on a connection.
//!
//! This is a state machine without I/O. [`Input`]s and the time go into [`Signal::handle`], and
//! [`Output`]s come out of [`Signal::poll_output`]. The driver, which calls it, owns the
//! connections and the sockets.
//!
//! # Terms
//!
//! - A *description* is the SDP of an offer or an answer.
//! - An *attempt* is one try to open a link. The peer is *admitted* once it has proven its keys and
//!   that it knows the room's topic and password.
//! - An *announce* is our periodic message to a tracker. It carries *public offers*, which the
//!   tracker hands to any peers of the *swarm* (the peers that are in the same room).
//! - Descriptions can also travel along the existing links of the *mesh*. That is called an
//!   *exchange*, and our offer in it is an *invitation*.
//!
//! # Modules
//!
//! - `offer_policy`: how many offers to include in an announce.
//! - `offers`: the pool of public offers, and the announces that wait for them.
//! - `answers`: which offers of other peers may be answered.
//! - `guesses`: slows down strangers that guess the password.
//! - `attempts`: the attempts with a known peer, and their limits.
//! - `interface`: the inputs and outputs.
//!
//! [`Signal`] owns the states of these modules, hands each input to them, and passes the results of
//! one to the next.
//!
//! # Invariants
//!
//! - A peer is answered a second time only if the first attempt has stalled.
//! - There are no more attempts than links that we could accept, except for the attempts that the
//!   mesh asks for, which have their own limit.
//! - Every attempt is ended by the driver or by a deadline.
//! - Every map is bounded.

mod answers;
mod attempts;
mod guesses;
mod interface;
mod offer_policy;
mod offers;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::{OfferId, PeerId};
use rand::{RngExt, SeedableRng};

use crate::random::Random;
use crate::rate::{Rate, TokenBucket};
use crate::sort::sort;
use crate::time::Mono;
use crate::tracker::TrackerId;
use answers::Answers;
use attempts::{Attempts, Ended};
use guesses::Guesses;
use offer_policy::OfferPolicy;
use offers::Offers;

pub use interface::{AttemptId, Input, Output, Settings, Via};

/// Age at which a public offer is dropped. Trackers and NATs forget after about a minute.
const OFFER_LIFETIME: Duration = Duration::from_secs(50);

/// The longest time that the driver may take to create an offer or an answer.
const DESCRIPTION_TIMEOUT: Duration = Duration::from_secs(20);

/// Limits how often we answer a member that we have lost although earlier attempts with it have
/// failed. The limit is needed because anybody can make an offer under that member's address.
const PARDON_RATE: Rate = Rate::new(0.25, 8.0);

/// The signalling state of one peer in one swarm.
#[derive(Debug)]
pub struct Signal {
    me: PeerId,
    attempts: Attempts,
    offers: Offers,
    answers: Answers,
    /// `None` unless the swarm has a password.
    guesses: Option<Guesses>,
    policy: OfferPolicy,
    pardons: TokenBucket,
    rng: Random,
    /// The earliest deadline, as computed after the last input.
    due: Option<Mono>,
    out: VecDeque<Output>,
}

impl Signal {
    /// Creates the state, without any attempts, offers or trackers.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self {
            me: settings.me,
            attempts: Attempts::default(),
            offers: Offers::default(),
            answers: Answers::default(),
            guesses: settings.has_password.then(Guesses::default),
            policy: OfferPolicy::default(),
            pardons: TokenBucket::full(Mono::ZERO, PARDON_RATE),
            rng: Random::seed_from_u64(settings.seed),
            due: None,
            out: VecDeque::new(),
        }
    }

    /// Handles an input. `is_neighbor` says whether we already have a link to a peer, or want none
    /// for another reason. Call [`poll_output`](Self::poll_output) afterwards until it returns
    /// `None`.
    pub fn handle(&mut self, now: Mono, input: Input, is_neighbor: impl Fn(&PeerId) -> bool) {
        self.expire(now);
        self.dispatch(now, input, is_neighbor);
        if let Some(tracker) = self.policy.random_offer(now, &mut self.rng) {
            self.plan_announce(now, tracker, 1);
        }
        self.out.extend(self.offers.announce(now));
        self.due = self.next_due();
    }

    /// Forgives the failed attempts of a peer that we or another member have admitted. A
    /// short-lived member often leaves before all its links are up, which is not its fault.
    pub(crate) fn on_admitted(&mut self, peer: PeerId) {
        self.answers.note_success(peer);
    }

    /// Prepares to answer an offer of a member that we have lost contact with. Earlier attempts
    /// with it must not keep it out, because all attempts fail during a partition.
    pub(crate) fn pardon(&mut self, now: Mono, peer: PeerId) {
        if !self.attempts.is_promising(now, peer) && self.pardons.take(now, PARDON_RATE) {
            self.answers.note_success(peer);
            let ended = self.attempts.make_room_for(now, peer);
            self.out
                .extend(ended.map(|attempt| Output::Drop { attempt }));
        }
    }

    /// The highest number of peers that any connected tracker has reported.
    pub(crate) fn swarm_size(&self) -> usize {
        self.policy.size()
    }

    /// With this probability, publishes one offer although this peer may have all its links.
    pub(crate) fn offer_by_chance(&mut self, now: Mono, probability: f64) {
        if self.rng.random::<f64>() < probability {
            self.offer_now(now, 1);
        }
    }

    /// Publishes this many offers, although this peer may have all its links.
    pub(crate) fn offer_now(&mut self, now: Mono, count: usize) {
        if let Some(tracker) = self.policy.fullest_tracker(&mut self.rng) {
            self.plan_announce(now, tracker, count);
            self.out.extend(self.offers.announce(now));
            self.due = self.next_due();
        }
    }

    /// Whether an offer or an attempt may still bring a link.
    pub(crate) fn expects_link(&self) -> bool {
        self.attempts.len() > 0 || self.offers.next_deadline().is_some()
    }

    /// Ends all attempts with a member that has said goodbye. They would otherwise keep newcomers
    /// waiting until their deadlines.
    pub(crate) fn on_goodbye(&mut self, now: Mono, peer: PeerId) {
        self.answers.note_success(peer);
        if let Some(guesses) = &mut self.guesses {
            guesses.on_goodbye(now, peer);
        }
        for attempt in self.attempts.with(peer) {
            let exchange = self
                .attempts
                .remove(attempt)
                .and_then(|attempt| attempt.exchange);
            self.out.extend(exchange.map(Output::ExchangeDeclined));
            self.out.push_back(Output::Drop { attempt });
        }
    }

    /// Asserts that the tables are within their limits. `most` is the largest number of links that
    /// was ever acceptable.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn check(&self, most: usize) {
        self.attempts.check(most);
        self.offers.check();
        self.answers.check();
        if let Some(guesses) = &self.guesses {
            guesses.check();
        }
    }

    /// Returns the next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        let output = self.out.pop_front();
        if output.is_none() {
            // Free the queue's memory, so that an idle peer does not keep it until the next burst.
            self.out = VecDeque::new();
        }
        output
    }

    /// When [`Input::Timeout`] is due, at the latest.
    pub const fn poll_timeout(&self) -> Option<Mono> {
        self.due
    }

    fn dispatch(&mut self, now: Mono, input: Input, is_neighbor: impl Fn(&PeerId) -> bool) {
        match input {
            Input::Due {
                tracker,
                offers_to_publish,
                open_links,
            } => {
                self.offers.note_links(open_links);
                let offers = self.policy.offers(now, offers_to_publish, open_links);
                self.plan_announce(now, tracker, offers);
            }
            Input::TrackerLost(tracker) => {
                self.policy.note_lost(tracker);
                let ended = self.attempts.end_answers_via(Via::Tracker(tracker));
                self.out
                    .extend(ended.into_iter().map(|attempt| Output::Drop { attempt }));
            }
            Input::SwarmSize { tracker, size } => {
                self.policy.note_size(now, tracker, size, &mut self.rng);
                self.answers.expire(now);
            }
            Input::SameMesh => self.policy.note_same_mesh(),
            Input::MaybeSplit => self.policy.note_partition(now, &mut self.rng),
            Input::OfferMade { attempt, sdp } => self.on_offer_made(now, attempt, sdp),
            Input::Offer {
                via,
                peer,
                offer_id,
                sdp,
                acceptable_links,
            } => {
                // An offer is answered if it is new or its attempt has stalled, we have room for
                // the link, and the limits on password guesses and on answers allow it.
                let acceptable = peer != self.me
                    && (!self.answers.has_answered(peer, offer_id)
                        || self.attempts.has_stalled(now, peer))
                    && !is_neighbor(&peer)
                    && self.attempts.allow_answer(now, via, peer, acceptable_links)
                    && (via == Via::Mesh || self.allows_guess(now, peer));
                if acceptable && self.answers.allow(now, via, peer) {
                    self.answers.note_answered(now, via, peer, offer_id);
                    let attempt = self.attempts.answer(now, via, peer, offer_id);
                    let answer = Output::MakeAnswer { attempt, peer, sdp };
                    self.out.push_back(answer);
                } else if via == Via::Mesh {
                    self.out.push_back(Output::ExchangeDeclined(offer_id));
                }
            }
            Input::Invite { peer, offer_id } => {
                let invite = !is_neighbor(&peer) && self.attempts.allow_invitation(peer);
                self.out.push_back(if invite {
                    self.attempts.invite(now, peer, offer_id)
                } else {
                    Output::ExchangeDeclined(offer_id)
                });
            }
            Input::Withdraw(offer_id) => self.out.extend(self.attempts.withdraw(offer_id)),
            Input::AnswerMade { attempt, sdp } => {
                self.out
                    .extend(self.attempts.on_answer_made(now, attempt, sdp));
            }
            Input::Answer {
                peer,
                offer_id,
                sdp,
            } => {
                if peer != self.me && !is_neighbor(&peer) {
                    self.on_answer(now, peer, offer_id, sdp);
                }
            }
            Input::OffersOutdated => self.renew_offers(now),
            Input::AttemptOpened { attempt, peer } => {
                self.offers.remove(attempt);
                self.attempts.remove(attempt);
                self.answers.note_success(peer);
                if let Some(guesses) = &mut self.guesses {
                    guesses.note_member(now, peer);
                }
            }
            Input::NotAdmitted { attempt } => {
                // A failure over the mesh is no guess of the password: only members can make such
                // attempts, and they know the password.
                if let Some(Ended { peer, exchange }) = self.fail(now, attempt)
                    && exchange.is_none()
                    && let Some(guesses) = &mut self.guesses
                {
                    guesses.note_guess(now, peer);
                }
            }
            Input::OfferFailed { attempt }
            | Input::AnswerFailed { attempt }
            | Input::AttemptFailed { attempt } => {
                self.fail(now, attempt);
            }
            Input::Timeout => {}
        }
    }

    fn next_due(&self) -> Option<Mono> {
        let attempts = self.attempts.next_deadline().into_iter();
        let offers = self.offers.next_deadline();
        attempts
            .chain(offers)
            .chain(self.policy.next_random_offer())
            .min()
    }

    /// Plans an announce to this tracker with up to `offers` offers, and starts to make those that
    /// the pool lacks.
    fn plan_announce(&mut self, now: Mono, tracker: TrackerId, offers: usize) {
        // The mesh has already subtracted its own attempts from `offers`, so only the attempts
        // through trackers count here.
        let connecting = self.attempts.expected_from_trackers(now);
        let missing = self.offers.plan_announce(now, tracker, offers, connecting);
        self.make_offers(now, missing);
    }

    fn make_offers(&mut self, now: Mono, count: usize) {
        for _ in 0..count {
            let attempt = self.attempts.next_id();
            self.out.push_back(self.offers.start(now, attempt));
        }
    }

    /// Drops all public offers. Offers that were still being made are made again.
    fn renew_offers(&mut self, now: Mono) {
        let making = self.offers.making();
        let old = self.offers.clear().into_iter();
        self.out.extend(old.map(|attempt| Output::Drop { attempt }));
        self.make_offers(now, making);
    }

    fn on_offer_made(&mut self, now: Mono, attempt: AttemptId, sdp: Arc<str>) {
        // An offer over the mesh has an id already and does not use this one.
        let offer_id = OfferId::new(self.rng.random());
        if self.offers.is_making(attempt) {
            self.offers.on_offer_made(now, attempt, offer_id, sdp);
        } else {
            let out = self.attempts.on_offer_made(now, attempt, sdp);
            self.out.push_back(out);
        }
    }

    /// Accepts an answer to one of our invitations or public offers. Any other answer is ignored.
    fn on_answer(&mut self, now: Mono, peer: PeerId, offer_id: OfferId, sdp: String) {
        let allows_guess = self.allows_guess(now, peer);
        let attempt = self.attempts.accept(now, peer, offer_id).or_else(|| {
            // If we refuse this answer, the offer stays in the pool for another peer to answer.
            let attempt = allows_guess.then(|| self.offers.take(offer_id))??;
            self.attempts.open(now, attempt, peer);
            Some(attempt)
        });
        if let Some(attempt) = attempt {
            self.out.push_back(Output::Accept { attempt, peer, sdp });
        }
    }

    /// Whether the limit on password guesses allows a link to this peer, which a tracker has
    /// introduced.
    fn allows_guess(&self, now: Mono, peer: PeerId) -> bool {
        (self.guesses.as_ref()).is_none_or(|guesses| guesses.allow(now, peer))
    }

    /// Ends an attempt that has not led to a link.
    fn fail(&mut self, now: Mono, attempt: AttemptId) -> Option<Ended> {
        self.offers.remove(attempt);
        let ended = self.attempts.remove(attempt)?;
        self.out.extend(ended.exchange.map(Output::ExchangeFailed));
        if ended.exchange.is_none() {
            // Only failures through trackers count against the peer. An offer over the mesh can
            // name any member, so the neighbour that relayed it is penalised instead.
            self.answers.note_failure(now, ended.peer);
        }
        Some(ended)
    }

    /// Ends the attempts and offers that are past their deadlines, in the order in which they
    /// began.
    fn expire(&mut self, now: Mono) {
        let mut overdue = self.attempts.overdue(now);
        overdue.extend(self.offers.overdue(now));
        sort(&mut overdue);
        for attempt in overdue {
            self.fail(now, attempt);
            self.out.push_back(Output::Drop { attempt });
        }
    }
}
