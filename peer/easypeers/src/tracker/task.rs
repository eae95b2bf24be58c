//! One tracker: one connection after the other, until the handle is gone or says goodbye.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::json::Json;
use easypeers_proto::tracker::client::{Announce, Answer, ClientMessage, Event, Offer, Scrape};
use easypeers_proto::tracker::extensions::{
    AnnounceExtensions, ResponseExtensions, TrackerMessage,
};
use easypeers_proto::tracker::refusal::RefusalCode;
use easypeers_proto::tracker::server::{ServerMessage, ServerMessageError};
use easypeers_proto::tracker::starting;
use easypeers_proto::wire::sdp::own_hosts;
use easypeers_proto::{InfoHash, OfferId, PeerId};
use rand::RngExt;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::sync::mpsc;

use super::routes::Routes;
use super::{Command, STOP, TrackerEvent, TrackerId, Wish, Wishes};
use crate::link::websocket::{Fallback, Refusal};
use crate::model::{Signed, SignedUrl};
use crate::rt::{self, Clock};
use crate::socket::{ACCESS_REFUSED, CONNECT_TIMEOUT, Connector, Ended, Received, Socket};
use crate::text::visible;
use easypeers_core::schedule::{Backoff, Deficit, Schedule};
use easypeers_core::time::Mono;

/// A connection is dead when nothing was heard for this long, in which three pings are sent.
const SILENCE: Duration = Duration::from_secs(150);
const PING: Duration = Duration::from_secs(50);

/// A peer that has lost its links can't wait that long: its own network may have changed. Trackers answer an
/// announce. Without an answer after this time it gets a ping, and after as long again the connection is dead.
const ANSWER: Duration = Duration::from_secs(5);

/// How often a peer that waits alone checks that its device still has the same address. No link would show a change of network.
const WATCH: Duration = Duration::from_secs(2);

/// Time for the reply to the first announce of a connection. aquatic_ws ignores an id that another connection holds, and
/// frees it when either of them closes. A peer that was just cut off waits only [`ANSWER`].
const FIRST_REPLY: Duration = Duration::from_secs(45);

/// How long the reply to `started` may take after the reply to the `stopped` that was sent with it.
const SECOND_REPLY: Duration = Duration::from_secs(1);

/// Bytes of the largest announce with several offers. aquatic_ws closes the connection for a larger frame.
const MAX_ANNOUNCE: usize = 16 << 10;

/// Pause between attempts while no tracker can be reached for lack of a network. They put no load on a tracker.
const OFFLINE_PAUSE: Duration = Duration::from_secs(1);

/// Longest pause between attempts of a peer that speaks for its room. It is back while the tracker still says that it is starting.
const EAGER_PAUSE: Duration = Duration::from_millis(starting::MILLISECONDS * 2 / 3);

/// The longest time that a connection gets to open. Four round trips of 3 s do not fit into the usual
/// time, so the time doubles after an attempt that has used it up.
const LONGEST_CONNECT: Duration = Duration::from_secs(20);

/// Time for a tracker to take one message.
const SEND: Duration = Duration::from_secs(10);

/// After a connection that lasted this long, the next pause is short again.
const GOOD: Duration = Duration::from_secs(30);

/// Characters of a tracker's reason that are kept. People read them.
const REASON: usize = 200;

/// After this many announces without a response, a failure means that the tracker has stopped serving the room.
const REFUSED_ANNOUNCES: u8 = 3;

/// Time between two reasons. Each becomes an event, and thousands of them would push out messages.
const BETWEEN_REASONS: Duration = Duration::from_secs(1);

/// Longest time that a tracker can keep a peer away with `Retry-After`. By then it has more room, or the
/// peer should ask why not.
const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(600);

/// A token that a link has fetched serves the next connection too, if it is no older than this.
const FRESH_TOKEN: Duration = Duration::from_secs(10);

/// A token that has lasted this long is renewed at once, and the application hears nothing of it.
const SHORTEST_TOKEN: Duration = Duration::from_secs(1);

pub(super) struct Task {
    pub(super) id: TrackerId,
    pub(super) has_token: bool,
    pub(super) signed_url: SignedUrl,
    /// What the last connection has used. The next one gets another token.
    pub(super) signed: Option<Signed>,
    pub(super) is_eager: bool,
    /// Announces ask for hints about kept documents.
    pub(super) follows: bool,
    /// The connection is from before a sleep, or its token has expired. That is no failure, so the next one follows at once.
    pub(super) is_stale: bool,
    /// The time that the next connection gets to open, and the time that the last one took.
    pub(super) patience: Duration,
    pub(super) connect_time: Duration,
    /// The tracker has not said on this connection that it has started, and when it will have.
    pub(super) may_be_starting: bool,
    pub(super) started_at: Option<Mono>,
    pub(super) info_hash: InfoHash,
    pub(super) peer_id: PeerId,
    pub(super) connector: Connector,
    pub(super) routes: Routes,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) events: mpsc::Sender<TrackerEvent>,
    pub(super) schedule: Schedule,
    pub(super) clock: Clock,
    /// Whether this connection has announced.
    pub(super) joined: bool,
    /// The tracker has not accepted an announce with the token of this connection yet.
    pub(super) is_new_connection: bool,
    /// Whether the announce of the next connection is being prepared.
    pub(super) is_prepared: bool,
    /// Whether the last connection was given up without the tracker's knowledge, so the tracker may still hold our id.
    pub(super) was_cut_off: bool,
    /// Whether the `stopped` that frees that id still waits for a reply.
    pub(super) is_evicting: bool,
    /// When this connection is given up, unless the tracker reacts to its first announce.
    pub(super) reply_by: Option<Mono>,
    /// Announces that were not replied to. Other replies are ignored, because each could become an event.
    pub(super) unanswered: u8,
    /// Reasons that come earlier are ignored.
    pub(super) next_reason: Mono,
}

/// The handle is gone or told the task to leave.
struct Left;

/// What a connection has shown of itself.
#[derive(Debug, Clone, Copy)]
struct Signs {
    heard: Mono,
    pinged: Mono,
    /// The first announce since something was heard.
    announced: Option<Mono>,
    /// The driver suspects the connection, and nothing was heard since.
    is_suspect: bool,
}

impl Signs {
    const fn new(now: Mono) -> Self {
        Self {
            heard: now,
            pinged: now,
            announced: None,
            is_suspect: false,
        }
    }

    fn hear(&mut self, now: Mono) {
        self.heard = now;
        (self.announced, self.is_suspect) = (None, false);
    }

    /// Trackers reply to announces only.
    fn note_sent(&mut self, now: Mono, command: &Command) {
        if matches!(command, Command::Announce(_)) {
            self.announced.get_or_insert(now);
        }
        self.is_suspect |= matches!(command, Command::Check);
    }

    /// Whether an announce without a reply soon ends the connection.
    fn is_urgent(&self, deficit: Deficit) -> bool {
        self.is_suspect || deficit.is_urgent()
    }

    /// When the next ping is due.
    fn ping_at(&self, deficit: Deficit) -> Mono {
        let regular = self.pinged + PING;
        match self.announced {
            Some(at) if self.is_urgent(deficit) && self.pinged < at => regular.min(at + ANSWER),
            _ => regular,
        }
    }

    /// When the connection is dead, unless something is heard.
    fn ends_at(&self, deficit: Deficit) -> Mono {
        let silent = self.heard + SILENCE;
        match self.announced {
            Some(at) if self.is_urgent(deficit) => silent.min(at + 2 * ANSWER),
            _ => silent,
        }
    }
}

impl Task {
    pub(super) async fn run(mut self, wishes: &mut Wishes) {
        // The offers of the first announce are made while the tracker is being connected to.
        if self.tell(TrackerEvent::Due(self.id)).await.is_err() {
            return;
        }
        self.is_prepared = true;
        let mut backoff = Backoff::default();
        let (mut told_offline, mut was_refused) = (None, false);
        loop {
            let since = self.clock.now();
            let ended = match self.connection(wishes).await {
                Ok(ended) => ended,
                Err(Left) => return,
            };
            self.routes.remove(self.id);
            self.is_prepared = false;
            // After its restart, a tracker refuses all earlier passes. So only the refusal of a new one is a failure.
            was_refused = !was_refused && self.renews_pass(&ended);
            if was_refused {
                continue;
            }
            if std::mem::take(&mut self.is_stale) {
                backoff.reset();
                continue;
            }
            if self.clock.now().saturating_sub(since) > GOOD {
                backoff.reset();
            }
            let is_resting = matches!(*wishes.borrow_and_update(), Wish::Rest(_));
            let is_offline = ended.is_offline && self.routes.is_empty() && !is_resting;
            let retry_in = (!is_resting).then(|| {
                if is_offline {
                    return OFFLINE_PAUSE;
                }
                let random: f64 = rand::rng().random();
                // Peers that were refused together must not return together.
                let asked =
                    (ended.retry_after.min(LONGEST_RETRY_AFTER)).mul_f64(1.0 + random / 4.0);
                let pause = backoff.next(self.schedule.deficit(), random);
                asked.max(self.shortened(pause))
            });
            let may_hurry = ended.retry_after.is_zero();
            let lost = TrackerEvent::Lost {
                tracker: self.id,
                error: printable(&ended.reason),
                code: ended.code,
                retry_in,
            };
            let is_news = !is_offline || told_offline.as_ref() != Some(&ended.reason);
            told_offline = is_offline.then_some(ended.reason);
            if (is_news && self.tell(lost).await.is_err())
                || self.pause(retry_in, may_hurry, wishes).await.is_err()
            {
                return;
            }
        }
    }

    /// If the tracker has refused a pass's token, asks for another pass. Returns whether one is coming.
    fn renews_pass(&self, ended: &Ended) -> bool {
        let refused = self
            .signed
            .as_ref()
            .filter(|_| ended.reason.starts_with(ACCESS_REFUSED));
        let refused = self.signed_url.pass().zip(refused);
        refused.is_some_and(|(pass, signed)| pass.on_refused(&signed.url, ended.code))
    }

    /// One connection, from connecting to its end. Returns why it ended.
    async fn connection(&mut self, wishes: &mut Wishes) -> Result<Ended, Left> {
        let connect = async {
            let signed = self
                .signed_url
                .get(self.signed.as_ref(), FRESH_TOKEN)
                .await?;
            let url = Arc::clone(&self.signed.insert(signed).url);
            let clock = Clock::start();
            let connected = self.connector.connect(&url, self.patience).await;
            self.connect_time = clock.now();
            self.patience = (2 * self.connect_time).clamp(CONNECT_TIMEOUT, LONGEST_CONNECT);
            if let Err(ended) = connected {
                return Err(self.connector.explain(&url, ended).await);
            }
            connected
        };
        let connected = tokio::select! {
            biased;
            why = unwanted(wishes) => return why.map(|why| why.to_owned().into()),
            connected = connect => connected,
        };
        let mut socket = match connected {
            Ok(socket) => socket,
            Err(ended) => return Ok(ended),
        };
        self.routes.add(self.id, socket.local_address());
        let why = tokio::select! {
            served = self.serve(&mut socket) => match served {
                Ok(error) => return Ok(error.into()),
                Err(Left) => Err(Left),
            },
            why = unwanted(wishes) => why,
        };
        self.leave(&mut socket).await;
        why.map(|why| why.to_owned().into())
    }

    /// Waits for `time`, or until the driver wants something else. Notes commands that outlast a
    /// connection and drops the others.
    async fn pause(
        &mut self,
        time: Option<Duration>,
        may_hurry: bool,
        wishes: &mut Wishes,
    ) -> Result<(), Left> {
        let began = self.clock.now();
        loop {
            let pause = time.unwrap_or_default();
            // The peer may come to speak for its room during the pause.
            let pause = if may_hurry {
                self.shortened(pause)
            } else {
                pause
            };
            tokio::select! {
                () = rt::sleep((began + pause).saturating_sub(self.clock.now())), if time.is_some() => return Ok(()),
                said = wishes.changed() => {
                    said.map_err(|_| Left)?;
                    match *wishes.borrow_and_update() {
                        Wish::Use => return Ok(()),
                        Wish::Rest(_) if time.is_some() => return Ok(()),
                        Wish::Rest(_) => {}
                        Wish::Leave => return Err(Left),
                    }
                }
                command = self.commands.recv() => match command.ok_or(Left)? {
                    Command::Refresh(_) | Command::Check if time.is_some() && may_hurry => return Ok(()),
                    command => self.note(&command),
                },
            }
        }
    }

    fn shortened(&self, pause: Duration) -> Duration {
        match self.is_eager {
            true => pause.min(EAGER_PAUSE),
            false => pause,
        }
    }

    fn note(&mut self, command: &Command) {
        let (now, random) = (self.clock.now(), rand::rng().random());
        match command {
            Command::Deficit(deficit) => self.schedule.set_deficit(*deficit, now, random),
            Command::Interval(interval) => self.schedule.set_own_interval(*interval, now, random),
            Command::Eager(is_eager) => self.is_eager = *is_eager,
            Command::Follow => self.follows = true,
            Command::Refresh(_) | Command::Check => self.schedule.connected(now),
            Command::Announce(_) | Command::Answer { .. } => {}
        }
    }

    /// Serves an open connection. Returns why it ended.
    async fn serve(&mut self, socket: &mut Socket) -> Result<String, Left> {
        self.joined = false;
        self.is_new_connection = true;
        self.unanswered = 0;
        self.is_evicting = false;
        self.reply_by = None;
        (self.may_be_starting, self.started_at) = (true, None);
        let now = self.clock.now();
        self.schedule.connected(now);
        if self.is_prepared {
            self.schedule.asked(now);
        }
        self.tell(TrackerEvent::Connected(self.id)).await?;
        let (mut signs, mut was_served) = (Signs::new(now), false);
        loop {
            let deficit = self.schedule.deficit();
            let wake = (self.schedule.due())
                .min(signs.ping_at(deficit))
                .min(signs.ends_at(deficit))
                .min(self.reply_by.unwrap_or(Mono::MAX))
                .min(self.started_at.unwrap_or(Mono::MAX))
                .saturating_sub(self.clock.now());
            let watches_address = deficit == Deficit::Alone && socket.local_address().is_some();
            let wake = wake.min(if watches_address { WATCH } else { wake });
            let (mut ping, mut before) = (false, None);
            let message = tokio::select! {
                received = socket.receive() => {
                    signs.hear(self.clock.now());
                    match received {
                        Received::Text(text) => {
                            let message = TrackerMessage::decode(&text);
                            // Only a new connection can bring another token.
                            if let Ok(TrackerMessage::Refused(reason, Some(RefusalCode::TokenForAnotherRoom))) = &message
                                && self.has_token
                            {
                                return Ok([ACCESS_REFUSED, reason].concat());
                            }
                            was_served |= !self.is_evicting
                                && matches!(message, Ok(TrackerMessage::Standard(ServerMessage::Announced { .. }, _)));
                            // A failure does not say what it is about. The first announce of a new connection will show that.
                            if let Ok(TrackerMessage::Refused(reason, _)) = &message
                                && was_served
                                && self.unanswered >= REFUSED_ANNOUNCES
                            {
                                return Ok(reason.to_string());
                            }
                            if let Some(event) = self.on_message(message) {
                                self.tell(event).await?;
                            }
                        }
                        Received::Binary(_) | Received::Other => {}
                        Received::Closed(Ended { reason, code, .. }) => {
                            let has_lasted = self.clock.now() >= now + SHORTEST_TOKEN;
                            self.is_stale = self.has_token && code == Some(RefusalCode::TokenExpired) && has_lasted;
                            return Ok(reason);
                        }
                    }
                    None
                }
                command = self.commands.recv() => {
                    let command = command.ok_or(Left)?;
                    if matches!(command, Command::Refresh(true)) && self.joined {
                        self.is_stale = true;
                        return Ok(self.cut_off("this device has slept"));
                    }
                    if self.is_premature(&command, socket) {
                        self.tell(TrackerEvent::Due(self.id)).await?;
                        continue;
                    }
                    if !self.joined && matches!(command, Command::Announce(_)) {
                        before = self.prepare_joining();
                    }
                    self.note(&command);
                    signs.note_sent(self.clock.now(), &command);
                    self.message(command)
                }
                () = rt::sleep(wake) => {
                    let now = self.clock.now();
                    if now >= signs.ends_at(deficit) {
                        return Ok(self.cut_off("it fell silent"));
                    }
                    if self.reply_by.is_some_and(|by| now >= by) {
                        return Ok(self.cut_off("it ignores this peer's announce"));
                    }
                    if self.started_at.take_if(|at| *at <= now).is_some() || now >= self.schedule.due() {
                        self.schedule.asked(now);
                        self.tell(TrackerEvent::Due(self.id)).await?;
                    }
                    ping = now >= signs.ping_at(deficit);
                    None
                }
            };
            // Nothing can arrive there any more, and the system would try for minutes.
            if (message.is_some() || watches_address) && socket.is_stranded() {
                return Ok(self.cut_off("this device has another address now"));
            }
            let sent = async {
                if ping {
                    signs.pinged = self.clock.now();
                    socket.ping(|| self.scrape()).await?;
                }
                for message in [before, message].into_iter().flatten() {
                    socket.send(message).await?;
                }
                Ok(())
            };
            match rt::timeout(SEND, sent).await {
                Some(Ok(())) => {}
                Some(Err(error)) => return Ok(error),
                None => return Ok(self.cut_off("it does not read")),
            }
        }
    }

    /// Whether this is the prepared announce, and its offers lack the address that has reached the tracker since. The
    /// driver has then heard of the connection, and made better offers if it can.
    fn is_premature(&mut self, command: &Command, socket: &Socket) -> bool {
        let (Command::Announce(offers), Some(address)) = (command, socket.local_address()) else {
            return false;
        };
        let lacks_it = |sdp: &str| {
            sdp.contains("\na=candidate:") && own_hosts(sdp).iter().all(|own| own.ip() != address)
        };
        std::mem::take(&mut self.is_prepared) && offers.iter().any(|(_, sdp)| lacks_it(sdp))
    }

    /// The first announce of a connection is about to be sent. Returns a message to send before it: npm's
    /// bittorrent-tracker keeps sending to an id's old connection until that id has stopped.
    fn prepare_joining(&mut self) -> Option<String> {
        self.is_evicting = std::mem::take(&mut self.was_cut_off);
        let patience = if self.is_evicting {
            ANSWER
        } else {
            FIRST_REPLY
        };
        self.reply_by = Some(self.clock.now() + patience);
        self.unanswered = self.is_evicting.into();
        self.is_evicting.then(|| self.announce(Event::Stopped, &[]))
    }

    /// Gives the connection up for this reason.
    fn cut_off(&mut self, reason: &str) -> String {
        self.was_cut_off |= self.joined;
        reason.to_owned()
    }

    /// A question that changes nothing.
    fn scrape(&self) -> String {
        json(&ClientMessage::Scrape(Scrape {
            info_hashes: vec![self.info_hash],
        }))
    }

    fn message(&mut self, command: Command) -> Option<String> {
        Some(match command {
            Command::Announce(offers) => {
                let event = if self.joined {
                    Event::Update
                } else {
                    Event::Started
                };
                self.joined = true;
                self.unanswered = self.unanswered.saturating_add(1);
                self.schedule
                    .announced(self.clock.now(), rand::rng().random());
                // A node changes its name when it adopts that of its cluster, which may be why no link opens.
                let has_no_link =
                    matches!(self.schedule.deficit(), Deficit::Alone | Deficit::Isolated);
                let extensions = AnnounceExtensions {
                    fallback: has_no_link || self.routes.fallback(self.id).is_none(),
                    starting: self.may_be_starting,
                    user: event == Event::Started && self.signed_url.pass().is_some(),
                    follow: self.follows,
                    ..AnnounceExtensions::default()
                };
                let mut offers = &offers[..];
                loop {
                    let mut announce = self.announce(event, offers);
                    extensions.append_to(&mut announce);
                    match offers {
                        [fewer @ .., _] if announce.len() > MAX_ANNOUNCE && !fewer.is_empty() => {
                            offers = fewer;
                        }
                        _ => break announce,
                    }
                }
            }
            Command::Answer { to, offer_id, sdp } => {
                let answer = description("answer", &sdp)?;
                json(&ClientMessage::Answer(Answer {
                    info_hash: self.info_hash,
                    peer_id: self.peer_id,
                    to_peer_id: to,
                    offer_id,
                    answer: &answer,
                }))
            }
            // The next regular announce may be minutes away.
            Command::Follow if self.joined => return self.message(Command::Announce(Vec::new())),
            Command::Deficit(_)
            | Command::Follow
            | Command::Interval(_)
            | Command::Refresh(_)
            | Command::Check
            | Command::Eager(_) => return None,
        })
    }

    fn announce(&self, event: Event, offers: &[(OfferId, Arc<str>)]) -> String {
        let offers: Vec<(OfferId, Box<RawValue>)> = offers
            .iter()
            .filter_map(|(id, sdp)| Some((*id, description("offer", sdp)?)))
            .collect();
        json(&ClientMessage::Announce(Announce {
            info_hash: self.info_hash,
            peer_id: self.peer_id,
            event,
            complete: false,
            numwant: Some(offers.len()),
            offers: offers
                .iter()
                .map(|(offer_id, offer)| Offer {
                    offer_id: *offer_id,
                    offer,
                })
                .collect(),
            offers_skipped: 0,
        }))
    }

    /// Handles a message from the tracker. Returns the event for the driver, if there is one.
    fn on_message(
        &mut self,
        message: Result<TrackerMessage<'_>, ServerMessageError>,
    ) -> Option<TrackerEvent> {
        let tracker = self.id;
        match message {
            Ok(TrackerMessage::Standard(message, extensions)) => {
                self.on_standard(&message, extensions)
            }
            Ok(TrackerMessage::Refused(reason, code)) => self.on_failure(&reason, code),
            Ok(TrackerMessage::Changed(documents)) => {
                Some(TrackerEvent::Changed(tracker, documents))
            }
            Ok(TrackerMessage::Removed(removals)) => {
                Some(TrackerEvent::Removed(tracker, removals.into_owned()))
            }
            Err(error) => {
                self.reply_by = None;
                let tracker = tracker.index();
                tracing::debug!(
                    error = printable(&error.to_string()),
                    tracker,
                    "message not understood"
                );
                None
            }
        }
    }

    fn on_standard(
        &mut self,
        message: &ServerMessage<'_>,
        extensions: ResponseExtensions,
    ) -> Option<TrackerEvent> {
        let tracker = self.id;
        // A browser pings with a scrape, which a tracker answers even if it ignores our id.
        if !matches!(message, ServerMessage::Scraped(_)) {
            self.reply_by = None;
        }
        let is_evicting = matches!(message, ServerMessage::Announced { .. })
            && std::mem::take(&mut self.is_evicting);
        Some(match *message {
            ServerMessage::Announced {
                info_hash,
                interval,
                complete,
                incomplete,
            } if info_hash == self.info_hash => {
                self.unanswered = self.unanswered.checked_sub(1)?;
                self.schedule.interval(Duration::from_secs(interval.into()));
                self.on_accepted(extensions.anonymous);
                self.note_fallback(extensions.fallback);
                if is_evicting {
                    // The reply to `stopped` does not count this peer, so a room of two would look empty. Some trackers
                    // send no such reply, and then this was the only one. Announce again unless a second one follows.
                    self.started_at = Some(self.clock.now() + SECOND_REPLY);
                    return None;
                }
                let left = extensions.starting_ms.filter(|_| self.may_be_starting);
                self.may_be_starting = left.is_some();
                self.started_at = left.map(|it| self.clock.now() + Duration::from_millis(it));
                TrackerEvent::Announced {
                    tracker,
                    is_starting: left.is_some(),
                    complete,
                    incomplete,
                }
            }
            ServerMessage::Offer {
                info_hash,
                peer_id: peer,
                offer_id,
                offer,
            } if info_hash == self.info_hash => TrackerEvent::Offer {
                tracker,
                peer,
                offer_id,
                sdp: sdp(offer)?,
            },
            ServerMessage::Answer {
                info_hash,
                peer_id: peer,
                offer_id,
                answer,
            } if info_hash == self.info_hash => TrackerEvent::Answer {
                tracker,
                peer,
                offer_id,
                sdp: sdp(answer)?,
            },
            _ => return None,
        })
    }

    /// Records that links can go through this tracker, if it has given a new name for that.
    fn note_fallback(&self, name: Option<[u8; 8]>) {
        let known = self.routes.fallback(self.id).map(|it| it.id);
        if let Some(id) = name.filter(|id| Some(*id) != known) {
            let fallback = Fallback {
                id,
                url: self.signed_url.clone(),
                info_hash: self.info_hash,
                connector: self.connector.clone(),
                refusal: Refusal::default(),
                connect_time: self.connect_time,
            };
            self.routes.set_fallback(self.id, fallback);
        }
    }

    fn on_failure(&mut self, reason: &str, code: Option<RefusalCode>) -> Option<TrackerEvent> {
        self.reply_by = None;
        // Our tracker lets only the holder of an id stop. It checks the old connection when we announce.
        let is_expected =
            std::mem::take(&mut self.is_evicting) && code == Some(RefusalCode::PeerIdInUse);
        let now = self.clock.now();
        if is_expected || now < self.next_reason {
            return None;
        }
        self.next_reason = now + BETWEEN_REASONS;
        Some(TrackerEvent::Failure {
            tracker: self.id,
            reason: printable(reason),
            code,
        })
    }

    /// The tracker has accepted an announce. It has either verified the token of the pass, or ignored it.
    fn on_accepted(&mut self, is_anonymous: bool) {
        if let (Some(pass), Some(signed)) = (self.signed_url.pass(), &self.signed) {
            if is_anonymous {
                pass.on_ignored(&signed.url);
            } else if std::mem::take(&mut self.is_new_connection) {
                pass.lock().pause = None;
            }
        }
    }

    async fn tell(&self, event: TrackerEvent) -> Result<(), Left> {
        self.events.send(event).await.map_err(|_| Left)
    }

    /// Leaves the swarm and the tracker.
    async fn leave(&self, socket: &mut Socket) {
        let farewell = async {
            if self.joined {
                let stopped = self.announce(Event::Stopped, &[]);
                let _ = socket.send(stopped).await;
            }
            socket.close().await;
        };
        rt::timeout(STOP, farewell).await;
    }
}

/// Returns why the tracker is not wanted for now, or fails when the task should leave or the handle is
/// gone.
async fn unwanted(wishes: &mut Wishes) -> Result<&'static str, Left> {
    match wishes.wait_for(|wish| *wish != Wish::Use).await.as_deref() {
        Ok(Wish::Rest(why)) => Ok(why),
        _ => Err(Left),
    }
}

/// The SDP in the JSON of an `RTCSessionDescription`.
fn sdp(json: Json<'_>) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct Description {
        sdp: String,
    }
    let description: Description = serde_json::from_str(json.get()).ok()?;
    Some(description.sdp)
}

/// What a tracker says, for people: not too long, and safe to print.
fn printable(text: &str) -> String {
    let end = text
        .char_indices()
        .nth(REASON)
        .map_or(text.len(), |(end, _)| end);
    visible(&text[..end]).into_owned()
}

pub(super) fn json(message: &ClientMessage<'_>) -> String {
    let mut bytes = Vec::new();
    message.write_json(&mut bytes);
    // Ids are written as escapes or two-byte characters, everything else is text already.
    String::from_utf8_lossy(&bytes).into_owned()
}

/// A session description as the JSON of an `RTCSessionDescription`.
fn description(kind: &str, sdp: &str) -> Option<Box<RawValue>> {
    #[derive(Serialize)]
    struct Description<'a> {
        r#type: &'a str,
        sdp: &'a str,
    }
    serde_json::value::to_raw_value(&Description { r#type: kind, sdp }).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Mono {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_peer_without_links_soon_gives_up_a_tracker_that_does_not_answer() {
        let mut signs = Signs::new(s(0));
        assert_eq!(signs.ping_at(Deficit::Isolated), s(50));
        let answer = Command::Answer {
            to: PeerId::new([1; 20]),
            offer_id: OfferId::new([2; 20]),
            sdp: String::new(),
        };
        signs.note_sent(s(1), &answer);
        assert_eq!(signs.ends_at(Deficit::Isolated), s(150), "it gets no reply");
        signs.note_sent(s(10), &Command::Announce(Vec::new()));
        for patient in [Deficit::None, Deficit::Some] {
            assert_eq!(
                (signs.ping_at(patient), signs.ends_at(patient)),
                (s(50), s(150))
            );
        }
        let urgent = Deficit::Isolated;
        assert_eq!(
            (signs.ping_at(urgent), signs.ends_at(urgent)),
            (s(15), s(20))
        );
        signs.pinged = s(15);
        assert_eq!(
            (signs.ping_at(urgent), signs.ends_at(urgent)),
            (s(65), s(20))
        );
        signs.hear(s(16));
        assert_eq!(signs.ends_at(urgent), s(166));
    }
}
