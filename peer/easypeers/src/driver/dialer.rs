//! Sets up connections to other peers, and fetches the lists of STUN and TURN servers from the
//! trackers.
//!
//! The signalling logic in `easypeers_core` decides when to make an offer or an answer, and calls
//! each try to connect an *attempt*. The dialer does the I/O. Each step can take seconds, so it
//! runs in its own task, and its result comes back as a [`Job`].
//!
//! A link uses WebRTC or the *WebSocket fallback*, in which a tracker
//! relays the traffic. A *description* is the SDP text of an offer or an answer.
//!
//! The STUN and TURN servers come from the application, or else from the first tracker that names
//! any. If no tracker has a list, a public STUN server is the default, unless all trackers are on
//! the local network. The first offers and answers wait briefly for this choice, and the offers are
//! made again if it changes later.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::map::Map;
use easypeers_core::session::Credentials;
use easypeers_core::signal::{AttemptId, Input, Output, Via};
use easypeers_core::time::Mono;
use easypeers_core::tracker::TrackerId;
use easypeers_proto::PeerId;
use tokio::sync::{mpsc, oneshot, watch};

use super::action::Action;
use super::keyed::{DialError, KeyedAnswer, KeyedOffer, Opening, Transports};
use super::pair::KeyedLink;
use crate::link::carrier::Direct;
use crate::link::framed::Extras;
use crate::link::websocket::Fallback;
use crate::link::{LinkError, Transport};
use crate::model::{self, IceServer, IceServers, Options, Token, TrackerUrl};
use crate::rt;
pub(super) use crate::tracker::default_ice_servers;
use crate::tracker::{self, DEFAULT_STUN};

/// Time between two requests for STUN and TURN servers, whose credentials expire.
const ICE_REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// The time between two such requests when the connection to a tracker has just been restored.
const ICE_RECONNECT_INTERVAL: Duration = Duration::from_secs(10);

/// The delay before a request that no tracker has answered is repeated. It doubles with each
/// further failure.
const ICE_FIRST_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The reason that is reported when this peer has neither WebRTC nor a tracker with the fallback.
const NO_FALLBACK: &str = "this peer does not use WebRTC, and no tracker offers the WebSocket fallback: \
    use an Easypeers tracker whose --fallback-budget is above 0, or add \"webrtc\" to the transports where there is WebRTC";

/// How long the first offers and answers wait for the trackers' STUN and TURN servers. Most
/// trackers answer that request as fast as they accept a WebSocket. If a tracker names servers
/// later, the offers are made again.
const ICE_SERVERS_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of one of the dialer's tasks.
#[derive(Debug)]
pub(super) enum Job {
    /// Our offer has been made, or could not be made.
    Offered {
        attempt: AttemptId,
        result: Result<KeyedOffer, DialError>,
    },
    /// Our answer to another peer's offer has been made, or could not be made.
    Answered {
        attempt: AttemptId,
        result: Result<KeyedAnswer, DialError>,
    },
    /// An attempt can open two connections, one for each transport. It fails only if it opens none.
    Opened {
        attempt: AttemptId,
        result: Result<KeyedLink, DialError>,
    },
    /// The STUN and TURN servers that a tracker names, or `None` if it leaves them to the peer.
    IceServers(Option<Vec<IceServer>>),
    /// `ICE_SERVERS_TIMEOUT` has passed, so the first offers and answers stop waiting for the
    /// trackers' STUN and TURN servers.
    IceServersLate,
    /// The last request for servers has ended. The value says whether any tracker has answered.
    IceRequestEnded(bool),
}

/// What is known of the STUN and TURN servers that trackers name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IceState {
    /// The trackers are being asked.
    Asking,
    /// The trackers have named no servers so far.
    Nothing,
    /// The servers are settled: a tracker has named some or said that there are none, or the
    /// default is in use.
    Servers,
}

/// The state of all connections that are being made.
#[derive(Debug)]
pub(super) struct Dialer {
    transport: Arc<Transport>,
    usable_transports: Transports,
    /// The tracker of each entry of `usable_transports.fallbacks`.
    fallback_trackers: Vec<TrackerId>,
    /// The peer that sent the most recent offer, and the tracker that delivered it.
    last_offer: Option<(PeerId, TrackerId)>,
    /// The attempts that have no link yet. Dropping an attempt's sender cancels its connection
    /// through the WebSocket fallback.
    opening: Map<AttemptId, oneshot::Sender<()>>,
    /// The running attempts that began after a link last opened or closed. Only their failures are
    /// reported, because the failure of an older attempt does not show a network problem.
    since_last_link: Map<AttemptId, ()>,
    /// A neighbour has disconnected, and no attempt has failed since. The next failure may be due
    /// to an offer that the neighbour made before it froze.
    has_lost_neighbor: bool,
    credentials: Arc<Credentials>,
    jobs: mpsc::Sender<Job>,
    /// Offers that wait for an answer.
    offers: Map<AttemptId, KeyedOffer>,
    /// Why this peer cannot make any connection, as last reported. `None` if it can.
    obstacle: Option<String>,
    /// The STUN and TURN servers that a tracker named.
    ice_urls: Vec<String>,
    /// Whether the STUN and TURN servers are known yet. Offers and answers wait while it is
    /// `Asking`.
    named: watch::Sender<IceState>,
    /// The public default STUN server, or an empty list if this peer needs none.
    ///
    /// It must never be contacted if a tracker names other servers or says that there are none,
    /// however slow that tracker is.
    default: Vec<IceServer>,
    /// Whether the trackers were asked and none returned a list of servers. The peer then uses
    /// `default`.
    is_left_to_peer: bool,
    /// The trackers to ask for servers. The list is empty if the application has named the servers.
    trackers: Vec<TrackerUrl>,
    token: Option<Token>,
    /// When the trackers were last asked for servers.
    asked_at: Mono,
    /// The delay after `asked_at` until they are asked again.
    ask_again_after: Duration,
    /// The pause after the next request that no tracker answers.
    ice_back_off: Duration,
    /// Whether any tracker was ever connected.
    has_connected: bool,
    /// WebRTC connections made so far.
    connections: u64,
    extras: Arc<Extras>,
}

impl Dialer {
    /// The results of the dialer's tasks are sent to `jobs`, and must be passed to
    /// [`on_job`](Self::on_job).
    pub(super) fn new(
        transport: Arc<Transport>,
        credentials: Arc<Credentials>,
        jobs: mpsc::Sender<Job>,
    ) -> Self {
        Self {
            extras: Extras::new(Arc::clone(&transport)),
            usable_transports: Transports {
                direct: Some(Direct::WebRtc(Arc::clone(&transport))),
                fallbacks: None,
                udp: Default::default(),
            },
            fallback_trackers: Vec::new(),
            last_offer: None,
            opening: Map::default(),
            since_last_link: Map::default(),
            has_lost_neighbor: false,
            transport,
            credentials,
            jobs,
            offers: Map::default(),
            obstacle: None,
            ice_urls: Vec::new(),
            named: watch::Sender::new(IceState::Nothing),
            default: Vec::new(),
            is_left_to_peer: false,
            trackers: Vec::new(),
            token: None,
            asked_at: Mono::ZERO,
            ask_again_after: Duration::ZERO,
            ice_back_off: ICE_FIRST_RETRY_DELAY,
            has_connected: false,
            connections: 0,
        }
    }

    /// Notes that a neighbour has disconnected. Running attempts to reach the same peer may now
    /// fail too, and those failures are not reported.
    pub(super) fn on_disconnect(&mut self) {
        self.has_lost_neighbor = true;
        self.since_last_link = Map::default();
    }

    /// Returns whether a failure is the first since a neighbour has disconnected. Neither that
    /// failure nor those of the other running attempts are reported.
    pub(super) fn excuse_failure(&mut self) -> bool {
        let is_excused = std::mem::take(&mut self.has_lost_neighbor);
        if is_excused {
            self.since_last_link = Map::default();
        }
        is_excused
    }

    /// A WebRTC connection has replaced a link through the tracker.
    pub(super) fn on_upgraded(&self) {
        self.usable_transports.udp.note_working();
    }

    /// Uses only the transports that the application allows.
    pub(super) fn choose_transports(&mut self, options: &Options) {
        let allows = |transport| options.transports.contains(&transport);
        #[cfg(test)]
        if let Some(host) = crate::simulation::Host::of(options.trackers[0].host()) {
            self.usable_transports.direct = Some(Direct::Simulated(host));
        }
        self.usable_transports
            .direct
            .take_if(|_| !allows(model::Transport::WebRtc));
        self.usable_transports.fallbacks = allows(model::Transport::WebSocket).then(Vec::new);
    }

    /// Whether the application has chosen the UDP ports.
    pub(super) fn has_fixed_ports(&self) -> bool {
        #[cfg(not(target_family = "wasm"))]
        return self.transport.has_fixed_ports();
        #[cfg(target_family = "wasm")]
        false
    }

    /// The factory for WebRTC connections, or `None` if WebRTC is switched off.
    pub(super) fn direct(&self) -> Option<Direct> {
        self.usable_transports.direct.clone()
    }

    /// Records whether a tracker offers the WebSocket fallback, as its response to an announce has
    /// said.
    ///
    /// For a peer without WebRTC, it may return an action that reports whether any way to connect
    /// is left.
    pub(super) fn set_fallback(
        &mut self,
        tracker: TrackerId,
        fallback: Option<Fallback>,
    ) -> Option<Action> {
        let fallbacks = self.usable_transports.fallbacks.as_mut()?;
        if let Some(at) = self
            .fallback_trackers
            .iter()
            .position(|other| *other == tracker)
        {
            self.fallback_trackers.remove(at);
            fallbacks.remove(at);
        }
        if let Some(fallback) = fallback {
            // Put this tracker first, because the tracker that has answered last is the most likely
            // to be up.
            self.fallback_trackers.insert(0, tracker);
            fallbacks.insert(0, fallback);
        }
        let obstacle = fallbacks.is_empty().then(|| NO_FALLBACK.to_owned());
        (self.usable_transports.direct.is_none()).then(|| self.report_obstacle(obstacle))?
    }

    /// Remembers which tracker has delivered an offer. One entry is enough: if the signalling wants
    /// to answer the offer, `MakeAnswer` is its very next output.
    pub(super) const fn note_offer(&mut self, peer: PeerId, tracker: TrackerId) {
        self.last_offer = Some((peer, tracker));
    }

    /// The *fallback id* of the tracker that has just delivered this peer's offer, if that tracker
    /// offers the fallback. Descriptions name trackers by this id.
    fn via(&mut self, peer: PeerId) -> Option<[u8; 8]> {
        let (_, tracker) = self.last_offer.take().filter(|(from, _)| *from == peer)?;
        let at = self
            .fallback_trackers
            .iter()
            .position(|other| *other == tracker)?;
        Some(self.usable_transports.fallbacks.as_ref()?.get(at)?.id)
    }

    /// Observes an input for the signalling. When an attempt has ended, its dial through the
    /// tracker is cancelled.
    pub(super) fn on_outcome(&mut self, input: &Input) {
        if let Input::AttemptOpened { attempt, .. }
        | Input::AttemptFailed { attempt }
        | Input::NotAdmitted { attempt } = input
        {
            self.opening.remove(attempt);
        }
    }

    /// Counts a WebRTC connection that is being made.
    pub(super) fn count_connection(&mut self) {
        self.connections += u64::from(self.usable_transports.direct.is_some());
    }

    /// Starts to ask the trackers for STUN and TURN servers periodically, unless the application
    /// has named its own.
    pub(super) fn look_for_ice_servers(&mut self, options: &Options) {
        if options.ice_servers != IceServers::Auto {
            return;
        }
        if self.usable_transports.direct.is_some() {
            self.default = default_ice_servers(&options.trackers);
        }
        if !self.default.is_empty() {
            tracing::info!(
                server = DEFAULT_STUN,
                "default STUN server, unless a tracker names others or none"
            );
        }
        self.trackers.clone_from(&options.trackers);
        self.token.clone_from(&options.token);
        self.ask_now();
    }

    /// Asks the trackers at once. Offers and answers wait for the response, for at most
    /// [`ICE_SERVERS_TIMEOUT`].
    fn ask_now(&mut self) {
        self.ask_again_after = Duration::ZERO;
        self.is_left_to_peer = false;
        self.named.send_replace(IceState::Asking);
        let late = self.jobs.clone();
        rt::spawn(async move {
            rt::sleep(ICE_SERVERS_TIMEOUT).await;
            let _ = late.send(Job::IceServersLate).await;
        });
    }

    /// Handles a new connection to a tracker from the local IP address `from`. `was_lost` means
    /// that the previous connection to that tracker, or the attempt to open it, had failed. Returns
    /// whether the offers for trackers must be made again.
    pub(super) fn on_connected(&mut self, was_lost: bool, from: Option<IpAddr>) -> bool {
        let is_first = !std::mem::replace(&mut self.has_connected, true);
        // The first connection has succeeded only after a failure, so this peer started before its
        // network or its tracker was up. No offer has been published yet, so we can ask for servers
        // again and let the offers wait for them.
        let starts_anew = was_lost
            && is_first
            && !self.trackers.is_empty()
            && *self.named.borrow() != IceState::Servers;
        if starts_anew {
            self.ask_now();
        } else if was_lost {
            // The tracker may have missed our request for servers. After a sleep, the TURN
            // credentials may also have expired.
            self.ask_soon();
        }
        let has_other_servers = self.use_default();
        self.transport.reached_tracker_from(from) || starts_anew || has_other_servers
    }

    /// Uses the default STUN server if the trackers have returned no list. Returns whether the
    /// offers for trackers must be made again.
    ///
    /// We wait until a tracker is connected, because a browser cannot tell a tracker without a list
    /// from a tracker that is down.
    fn use_default(&mut self) -> bool {
        if !self.is_left_to_peer || *self.named.borrow() == IceState::Servers {
            return false;
        }
        if self.default.is_empty() {
            self.stop_waiting();
            return false;
        }
        self.has_connected && self.use_servers(self.default.clone())
    }

    /// Lets offers and answers proceed without waiting any longer for the trackers' servers.
    fn stop_waiting(&self) {
        if *self.named.borrow() == IceState::Asking {
            self.named.send_replace(IceState::Nothing);
        }
    }

    /// Uses these servers from now on. Returns whether the offers for trackers must be made again.
    fn use_servers(&mut self, servers: Vec<IceServer>) -> bool {
        let urls: Vec<String> = (servers.iter())
            .flat_map(|server| server.urls.iter().cloned())
            .collect();
        self.transport.set_ice_servers(servers);
        let was_asking = self.named.send_replace(IceState::Servers) == IceState::Asking;
        // Compare only the URLs. Credentials change often, and the old ones outlive the offers that
        // use them.
        let changed = std::mem::replace(&mut self.ice_urls, urls) != self.ice_urls;
        // Offers that are still waiting for the servers restart by themselves.
        changed && !was_asking
    }

    /// When to ask the trackers for servers.
    pub(super) fn deadline(&self) -> Option<Mono> {
        (!self.trackers.is_empty()).then(|| self.asked_at + self.ask_again_after)
    }

    /// Asks the trackers again soon.
    fn ask_soon(&mut self) {
        self.ask_again_after = self.ask_again_after.min(ICE_RECONNECT_INTERVAL);
    }

    /// Asks the trackers for servers if the request is due. Do not call this while the application
    /// has switched the trackers off.
    pub(super) fn on_time(&mut self, now: Mono) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        let is_first = self.ask_again_after.is_zero();
        self.asked_at = now;
        self.ask_again_after = ICE_REFRESH_INTERVAL;
        // All trackers are asked at once, and the first one that names any servers wins.
        let (results, mut answers) = mpsc::channel(self.trackers.len());
        for tracker in self.trackers.clone() {
            let (results, token) = (results.clone(), self.token.clone());
            let mut named = self.named.subscribe();
            rt::spawn(async move {
                let dialer_dropped = async { while named.changed().await.is_ok() {} };
                let servers = tokio::select! {
                    biased;
                    () = dialer_dropped => None,
                    servers = tracker::ice_servers(&tracker, token.as_ref()) => servers,
                };
                if let Some(servers) = servers {
                    let _ = results.send(Job::IceServers(servers)).await;
                }
            });
        }
        drop(results);
        let (jobs, transport) = (self.jobs.clone(), Arc::clone(&self.transport));
        rt::spawn(async move {
            // An empty list counts only if no other tracker names any servers.
            let mut named: Option<Vec<IceServer>> = None;
            let (clock, mut is_answered) = (rt::Clock::start(), false);
            while named.as_ref().is_none_or(Vec::is_empty)
                && let Some(Job::IceServers(servers)) = answers.recv().await
            {
                if is_first && servers.as_ref().is_none_or(Vec::is_empty) {
                    // The first offers do not wait for the other trackers.
                    let _ = jobs.send(Job::IceServers(servers.clone())).await;
                }
                named = servers.or(named);
                is_answered = true;
            }
            if named.is_some() {
                transport.set_request_time(clock.now());
            }
            let _ = jobs.send(Job::IceServers(named)).await;
            let _ = jobs.send(Job::IceRequestEnded(is_answered)).await;
        });
    }

    /// WebRTC connections made so far.
    pub(super) fn connections(&self) -> u64 {
        self.connections + self.extras.made()
    }

    /// The factory with which a link makes additional WebRTC connections to its peer.
    pub(super) fn extras(&self) -> Arc<Extras> {
        Arc::clone(&self.extras)
    }

    /// Drops all offers, which closes their connections, and cancels all fallback connections that
    /// are being opened.
    pub(super) fn close(&mut self) {
        self.offers = Map::default();
        self.opening = Map::default();
    }

    /// Carries out an output of the signalling.
    ///
    /// Returns what the event loop has to do at once. Slow work is started in a task instead, and
    /// ends in `on_job`.
    pub(super) fn on_output(&mut self, output: Output) -> Option<Action> {
        match output {
            Output::MakeOffer { attempt } => {
                self.count_connection();
                let usable_transports = self.usable_transports.clone();
                let credentials = Arc::clone(&self.credentials);
                let named = self.named.subscribe();
                let has_default = !self.default.is_empty();
                self.start(async move {
                    let make = || Box::pin(KeyedOffer::make(&usable_transports, &credentials));
                    let (mut offer, mut made) = (make(), None);
                    let is_asking = *named.borrow() == IceState::Asking;
                    if is_asking {
                        // Start the offer while we wait. Most trackers name no server, and then the
                        // offer is ready when the tracker is. With a default server there will be
                        // servers either way, so an early offer would be wasted.
                        let mut settled = Box::pin(settled(named));
                        let named = tokio::select! {
                            biased;
                            named = &mut settled => named,
                            result = &mut offer, if !has_default => {
                                made = Some(result);
                                settled.await
                            }
                        };
                        if named == IceState::Servers {
                            // Start again with the new servers, because the previous ones may never
                            // answer.
                            offer = make();
                            made = None;
                        }
                    }
                    let result = match made {
                        Some(result) => result,
                        None => offer.await,
                    };
                    Job::Offered { attempt, result }
                });
                None
            }
            Output::Announce { tracker, offers } => Some(Action::Announce { tracker, offers }),
            Output::Accept { attempt, peer, sdp } => {
                let Some(offer) = self.offers.remove(&attempt) else {
                    return Some(Action::Signal(Input::AttemptFailed { attempt }));
                };
                self.open(attempt, offer.accept(&self.usable_transports, peer, sdp));
                None
            }
            Output::MakeAnswer { attempt, peer, sdp } => {
                self.count_connection();
                let (usable_transports, from) =
                    (self.usable_transports.clone(), (peer, self.via(peer)));
                let credentials = Arc::clone(&self.credentials);
                let named = self.named.subscribe();
                self.start(async move {
                    settled(named).await;
                    let result =
                        KeyedAnswer::make(&usable_transports, &credentials, from, sdp).await;
                    Job::Answered { attempt, result }
                });
                None
            }
            Output::SendAnswer {
                via: Via::Tracker(tracker),
                peer,
                offer_id,
                sdp,
            } => Some(Action::Answer {
                tracker,
                to: peer,
                offer_id,
                sdp,
            }),
            // The core handles these outputs itself, by passing them to its mesh.
            Output::SendAnswer { .. }
            | Output::SendOffer { .. }
            | Output::ExchangeFailed(_)
            | Output::ExchangeDeclined(_) => None,
            Output::Drop { attempt } => {
                // Dropping an offer closes it.
                self.offers.remove(&attempt);
                self.opening.remove(&attempt);
                None
            }
        }
    }

    /// Handles the result of a task, and returns the actions that report it to the signalling and
    /// to the peer's status.
    pub(super) fn on_job(&mut self, job: Job) -> Vec<Action> {
        match job {
            Job::Offered {
                attempt,
                result: Ok(offer),
            } => {
                let sdp = offer.sdp().into();
                self.offers.insert(attempt, offer);
                let made = Action::Signal(Input::OfferMade { attempt, sdp });
                self.note_obstacle(None).chain([made]).collect()
            }
            Job::Offered {
                attempt,
                result: Err(error),
            } => {
                let failed = Action::Signal(Input::OfferFailed { attempt });
                let obstacle = Some(error.to_string());
                self.note_obstacle(obstacle).chain([failed]).collect()
            }
            Job::Answered {
                attempt,
                result: Ok(KeyedAnswer { sdp, opening }),
            } => {
                self.open(attempt, opening);
                let made = Action::Signal(Input::AnswerMade { attempt, sdp });
                self.note_obstacle(None).chain([made]).collect()
            }
            Job::Answered {
                attempt,
                result: Err(error),
            } => {
                tracing::debug!(%error, "answer not made");
                let failed = Action::Signal(Input::AnswerFailed { attempt });
                match error {
                    DialError::Refused(error) => vec![Action::LinkRefused(error), failed],
                    // The description of the other side is at fault, not this peer.
                    DialError::Link(LinkError::Sdp(_)) => vec![failed],
                    DialError::NoTransport | DialError::Fallback(_) => {
                        vec![Action::LinkFailed(error.to_string()), failed]
                    }
                    DialError::Link(error) => {
                        let obstacle = Some(error.to_string());
                        self.note_obstacle(obstacle).chain([failed]).collect()
                    }
                }
            }
            Job::Opened {
                attempt,
                result: Ok(link),
            } => {
                self.since_last_link = Map::default();
                vec![Action::OpenLink {
                    attempt,
                    link: Box::new(link),
                }]
            }
            Job::Opened {
                attempt,
                result: Err(error),
            } => {
                tracing::debug!(%error, "connection failed");
                let failed = Action::Signal(Input::AttemptFailed { attempt });
                let is_news =
                    self.since_last_link.remove(&attempt).is_some() && !self.excuse_failure();
                match error {
                    DialError::Refused(error) => vec![Action::LinkRefused(error), failed],
                    _ if !is_news => vec![failed],
                    error => vec![Action::LinkFailed(error.to_string()), failed],
                }
            }
            Job::IceRequestEnded(true) => {
                self.ice_back_off = ICE_FIRST_RETRY_DELAY;
                Vec::new()
            }
            // No tracker has answered, which does not mean that there are no servers. Ask again,
            // with exponential backoff.
            Job::IceRequestEnded(false) => {
                self.ask_again_after = self.ask_again_after.min(self.ice_back_off);
                self.ice_back_off = ICE_REFRESH_INTERVAL.min(2 * self.ice_back_off);
                Vec::new()
            }
            Job::IceServersLate => {
                self.stop_waiting();
                Vec::new()
            }
            Job::IceServers(servers) => {
                self.is_left_to_peer = servers.is_none();
                let changed = match servers {
                    Some(servers) => self.use_servers(servers),
                    None => self.use_default(),
                };
                let changed = changed.then_some(Action::Signal(Input::OffersOutdated));
                changed.into_iter().collect()
            }
        }
    }

    /// Opens the WebRTC connection and the fallback connection concurrently, and reports each one
    /// that opens. A failure is reported only if neither opens.
    fn open(&mut self, attempt: AttemptId, opening: Result<Opening, DialError>) {
        let opening = match opening {
            Ok(opening) => opening,
            Err(error) => {
                let result = Err(error);
                return self.start(async move { Job::Opened { attempt, result } });
            }
        };
        let (is_wanted, unwanted) = oneshot::channel();
        self.opening.insert(attempt, is_wanted);
        self.since_last_link.insert(attempt, ());
        let jobs = self.jobs.clone();
        rt::spawn(async move {
            // When the driver is gone, the connection is dropped, which closes it.
            let report = async |result| drop(jobs.send(Job::Opened { attempt, result }).await);
            let (dial, refusal) = (opening.through_tracker(), opening.refusal());
            let through_tracker = async {
                let link = tokio::select! {
                    biased;
                    link = dial => link?,
                    _ = unwanted => return None,
                };
                report(Ok(link)).await;
                Some(())
            };
            let direct = async {
                let link = Box::pin(opening.direct()).await?;
                report(Ok(link)).await;
                Ok(())
            };
            let results = tokio::select! {
                biased;
                results = async { tokio::join!(direct, through_tracker) } => results,
                () = jobs.closed() => return,
            };
            if let (Err(error), None) = results {
                let reason = refusal.and_then(|refusal| refusal.reason());
                report(Err(reason.map_or(error, DialError::Fallback))).await;
            }
        });
    }

    /// Records why WebRTC cannot create an offer or answer, or with `None` that it can. Does
    /// nothing if WebRTC is switched off.
    fn note_obstacle(&mut self, obstacle: Option<String>) -> impl Iterator<Item = Action> + use<> {
        let uses_webrtc = self.usable_transports.direct.is_some();
        (uses_webrtc
            .then(|| self.report_obstacle(obstacle))
            .flatten())
        .into_iter()
    }

    /// Records why no connection can be made, or with `None` that one can. If the value has
    /// changed, returns the action that updates the peer's status.
    fn report_obstacle(&mut self, obstacle: Option<String>) -> Option<Action> {
        let is_news = self.obstacle != obstacle;
        if is_news {
            if let Some(reason) = &obstacle {
                tracing::warn!(reason, "no connection can be made");
            }
            self.obstacle.clone_from(&obstacle);
        }
        is_news.then_some(Action::Obstacle(obstacle))
    }

    /// Runs `work` in a task, and sends its result to `jobs`.
    fn start(&self, work: impl Future<Output = Job> + rt::MaybeSend + 'static) {
        // Boxing lets all jobs share one type of task.
        let work: rt::Boxed<Job> = Box::pin(work);
        let jobs = self.jobs.clone();
        rt::spawn(async move {
            // If the driver has stopped, the job's offer or connection is dropped, which closes it.
            tokio::select! {
                biased;
                job = work => drop(jobs.send(job).await),
                () = jobs.closed() => {}
            }
        });
    }
}

/// Waits until the trackers have named their servers, or the wait for them has ended.
async fn settled(mut named: watch::Receiver<IceState>) -> IceState {
    let known = named.wait_for(|named| *named != IceState::Asking).await;
    known.map_or(IceState::Nothing, |named| *named)
}

#[cfg(test)]
mod tests;
