//! Opens the extra WebRTC connections with which a link speeds up large transfers, and spreads
//! large frames over them.
//!
//! The offers and answers for the extra connections travel on the link's own data channel.
//!
//! Outgoing frames are cut into numbered pieces, called *stripes*. Each stripe goes to the next
//! connection that is free, and the receiver joins them again. A [`Bundle`] lasts for one *round*,
//! which ends when a connection breaks or all have been idle for long.
//!
//! Every slow operation is a future that owns its connection, and hands it back in a [`Step`].
//! Dropping the bundle therefore closes all connections.

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use easypeers_core::time::Mono;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::frame::{Extra, ExtraStep, Frame};
use easypeers_proto::wire::stream::lanes::{Counts, Lane};
use easypeers_proto::wire::stream::stripes::{Cutter, Joiner};

use super::pace::MAX_CONNECTIONS_PER_LINK;
use super::{Ended, Neighbor};
use crate::link::framed::ends::Ends;
use crate::link::framed::side::{Lanes, Side};
use crate::link::{Link, LinkEvent, LinkReceiver, LinkSender, PendingAnswer, PendingOffer};
use crate::rt::{self, Boxed, MaybeSend};

/// How long the first connection may take to exchange its offer and answer, and to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(40);

/// How often the round trip is measured while data is in flight. Because these probes are frequent,
/// SCTP also notices a lost one from those that follow, without waiting for a timeout.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// The result of one slow operation on a connection.
enum Step {
    Offered(Box<PendingOffer>),
    /// Our answer to the neighbour's offer with this number, or `None` if we could not make one.
    Answered(u64, Option<Box<PendingAnswer>>),
    Opened(Box<Link>),
    NotOpened,
    /// The connection with this index in `senders` has sent its stripe, and is free again.
    Sent(usize, Box<LinkSender>),
    Received(Box<LinkReceiver>, Vec<u8>),
    /// An open connection has failed or stopped answering, which ends the round.
    Broken,
}

/// The extra connections of one round, and the frames in flight on them.
pub(super) struct Bundle<'a> {
    neighbor: &'a mut Neighbor,
    side: &'a Side,
    /// The operations in progress.
    steps: Vec<Boxed<Step>>,
    /// Our offers by their numbers, until they are answered.
    offers: Vec<Option<Box<PendingOffer>>>,
    /// The open connections. An entry is `None` while its connection is sending a stripe.
    senders: Vec<Option<Box<LinkSender>>>,
    /// The index of the connection that got the last stripe.
    last: usize,
    cutter: Cutter,
    joiner: Joiner,
    /// The number of our frames that the neighbour has acknowledged.
    taken: u64,
    /// The bytes of our frames that are still in flight.
    kept: usize,
    /// Whether the send window is full.
    is_full: bool,
    /// The number of frames that we have read from the neighbour.
    read: u64,
    /// How many of those we have acknowledged.
    told: u64,
    /// When we last sent a probe to measure the round trip.
    probed: Mono,
}

impl<'a> Bundle<'a> {
    pub(super) fn new(neighbor: &'a mut Neighbor, side: &'a Side) -> Self {
        Self {
            neighbor,
            side,
            steps: Vec::new(),
            offers: Vec::new(),
            senders: Vec::new(),
            last: 0,
            cutter: Cutter::default(),
            joiner: Joiner::default(),
            taken: 0,
            kept: 0,
            is_full: false,
            read: 0,
            told: 0,
            probed: Mono::ZERO,
        }
    }

    /// Waits until the first connection is open. `call` is the neighbour's first signal, if the
    /// neighbour has started this round.
    pub(super) async fn connect(&mut self, call: Option<Extra>) -> Result<(), Ended> {
        match call {
            Some(call) => self.on_extra(&call)?,
            None => self.want(1),
        }
        let opened = async {
            while self.senders.is_empty() {
                if self.neighbor.role == Role::Offerer && self.neighbor.share.count() == 0 {
                    return Err("none could be made");
                }
                self.turn().await?;
            }
            Ok(())
        };
        let opened = rt::timeout(CONNECT_TIMEOUT, opened).await;
        opened.unwrap_or(Err("none was made in time"))
    }

    fn start(&mut self, step: impl Future<Output = Step> + MaybeSend + 'static) {
        self.steps.push(Box::pin(step));
    }

    /// Raises the number of connections to `count`. Only the link's offerer makes offers, so the
    /// answerer asks it to.
    fn want(&mut self, count: usize) {
        while self.neighbor.share.count() < count {
            if self.neighbor.role == Role::Answerer {
                return self.neighbor.signal(ExtraStep::Want, count as u64, "");
            }
            let Some(transport) = self.neighbor.share.take() else {
                return;
            };
            let is_relayed = self.side.is_relayed.load(Ordering::Relaxed);
            self.start(async move {
                let offer = transport.offer_extra(is_relayed).await;
                offer.map_or(Step::NotOpened, |offer| Step::Offered(offer.into()))
            });
        }
    }

    /// Handles an EXTRA frame, with which the neighbour asks for connections, offers one, answers
    /// our offer or ends the round. An error ends the round. An answer with an empty SDP refuses an
    /// offer.
    fn on_extra(&mut self, extra: &Extra) -> Result<(), Ended> {
        if extra.round > self.neighbor.round {
            self.neighbor.round = extra.round;
            return Err("the neighbour closed them");
        }
        let number = extra.number;
        let sdp = str::from_utf8(&extra.sdp).unwrap_or_default().to_owned();
        match (extra.step, self.neighbor.role) {
            _ if extra.round < self.neighbor.round => {}
            (ExtraStep::Want, Role::Offerer) => {
                self.want(number.min(MAX_CONNECTIONS_PER_LINK as u64) as usize)
            }
            (ExtraStep::Offer, Role::Answerer) => match self.neighbor.share.take() {
                Some(transport) => {
                    let is_relayed = self.side.is_relayed.load(Ordering::Relaxed);
                    self.start(async move {
                        let answer = transport.answer_extra(&sdp, is_relayed).await;
                        Step::Answered(number, answer.ok().map(Box::new))
                    });
                }
                None => self.neighbor.signal(ExtraStep::Answer, number, ""),
            },
            (ExtraStep::Answer, Role::Offerer) => {
                let offer = self.offers.get_mut(number as usize).and_then(Option::take);
                let offer = offer.ok_or("an answer to no offer")?;
                self.start(async move { opened(offer.open(&sdp).await.ok()) });
            }
            (ExtraStep::End, _) => {}
            _ => return Err("a step of the wrong side"),
        }
        Ok(())
    }

    fn on_step(&mut self, step: Step) -> Result<(), Ended> {
        match step {
            Step::Offered(offer) => {
                let number = self.offers.len() as u64;
                self.neighbor.signal(ExtraStep::Offer, number, offer.sdp());
                self.offers.push(Some(offer));
            }
            Step::Answered(number, Some(answer)) => {
                self.neighbor
                    .signal(ExtraStep::Answer, number, answer.sdp());
                self.start(async move { opened(answer.open().await.ok()) });
            }
            Step::Answered(number, None) => {
                self.neighbor.signal(ExtraStep::Answer, number, "");
                self.neighbor.share.give_back(1);
            }
            Step::NotOpened => self.neighbor.share.give_back(1),
            Step::Opened(link) => {
                let (sender, receiver) = link.split();
                self.senders.push(Some(sender.into()));
                self.listen(receiver.into());
                let (link, open) = (self.side.ends.id.0, self.senders.len());
                tracing::debug!(link, open, "an extra connection is up");
            }
            Step::Sent(place, sender) => self.senders[place] = Some(sender),
            Step::Received(receiver, stripe) => {
                self.joiner.push(stripe).map_err(|_| "a bad stripe")?;
                self.listen(receiver);
            }
            Step::Broken => return Err("one of them broke"),
        }
        Ok(())
    }

    fn listen(&mut self, mut receiver: Box<LinkReceiver>) {
        self.start(async move {
            match receiver.recv().await {
                Some(LinkEvent::Data(stripe)) => Step::Received(receiver, stripe),
                // Stripes are joined in order, so one dead connection would block all the others.
                _ => Step::Broken,
            }
        });
    }

    /// Gives a stripe to each free connection, round robin. A faster connection is free more often,
    /// and so carries more.
    fn deal(&mut self) {
        let (used, last) = (self.neighbor.pace.connections(), self.last);
        let used = used.min(self.senders.len());
        for place in (1..=used).map(|step| (last + step) % used) {
            if self.senders[place].is_some()
                && let Some(stripe) = self.cutter.cut()
                && let Some(sender) = self.senders[place].take()
            {
                self.last = place;
                self.start(async move {
                    match sender.send(&stripe).await {
                        Ok(_) => Step::Sent(place, sender),
                        Err(_) => Step::Broken,
                    }
                });
            }
        }
    }
}

fn opened(link: Option<Link>) -> Step {
    link.map_or(Step::NotOpened, |link| Step::Opened(link.into()))
}

impl Lanes for Bundle<'_> {
    type Error = Ended;

    /// A connection can stay open without delivering anything. The link's own data channel must
    /// then take over before the application's `flush` gives up, which it does after 15 s.
    const STALL_TIMEOUT: Duration = Duration::from_secs(10);
    const STALL_ERROR: Ended = "no progress";

    /// Both ends limit the rate of new connections, so the next file should find these still open.
    const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

    const HAS_QUICK_LANE: bool = false;

    fn has_room(&mut self, _: Lane, kept: usize) -> Result<bool, Ended> {
        self.kept = kept;
        self.is_full = self.cutter.is_full() || kept >= self.neighbor.pace.window();
        Ok(!self.is_full)
    }

    fn send(&mut self, _: Lane, frame: &[u8]) {
        self.cutter.push(frame, self.neighbor.outbox.undiverted());
    }

    fn taken(&mut self) -> Result<Counts, Ended> {
        // The first count is that of the quick lane for small frames, which only QUIC has.
        Ok([0, self.taken])
    }

    fn on_confirmed(&mut self, _: &Ends, bytes: usize) {
        let (now, pace) = (self.neighbor.clock.now(), &mut self.neighbor.pace);
        if pace.on_confirmed(now, bytes, self.is_full, self.senders.len()) {
            let count = pace.connections();
            self.want(count);
        }
    }

    fn receive(&mut self, after: u64, most: usize) -> Result<Vec<Vec<u8>>, Ended> {
        let frames = self.joiner.read(after, most).map_err(|_| "a bad frame")?;
        self.read += frames.len() as u64;
        Ok(frames)
    }

    fn confirm(&mut self) {
        self.told = self.read;
        self.neighbor.report(self.told, 0, 0);
    }

    /// Hands out stripes and sends a probe if one is due. It then waits for one control frame from
    /// the neighbour, or for one operation to finish, and handles that.
    async fn turn(&mut self) -> Result<(), Ended> {
        self.deal();
        let now = self.neighbor.clock.now();
        if self.kept > 0 && now >= self.probed + PROBE_INTERVAL {
            self.probed = now;
            self.neighbor.report(self.told, self.neighbor.probe(), 0);
        }
        poll_fn(|context| {
            if let Poll::Ready(Some(signal)) = self.neighbor.signals.poll_recv(context) {
                match signal {
                    Frame::Extra(extra) => self.on_extra(&extra)?,
                    Frame::Progress(progress) if progress.round == self.neighbor.round => {
                        self.taken = progress.taken;
                        self.neighbor.on_progress(progress, self.told, self.kept);
                    }
                    _ => {}
                }
                return Poll::Ready(Ok(()));
            }
            for at in 0..self.steps.len() {
                if let Poll::Ready(step) = self.steps[at].as_mut().poll(context) {
                    drop(self.steps.remove(at));
                    return Poll::Ready(self.on_step(step));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl Drop for Bundle<'_> {
    fn drop(&mut self) {
        self.neighbor.share.give_back(self.neighbor.share.count());
        self.neighbor.pace.restart();
    }
}
