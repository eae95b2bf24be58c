//! Offers, answers and new connections: does what the signalling wants. Each step takes seconds, so
//! it runs in a task of its own and its result returns as a [`Job`].

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use easypeers_core::session::Credentials;
use easypeers_core::signal::{AttemptId, Input, Output, Via};
use easypeers_core::time::Mono;
use easypeers_proto::PeerId;
use tokio::sync::{mpsc, watch};

use super::action::Action;
use super::keyed::{DialError, KeyedAnswer, KeyedLink, KeyedOffer};
use crate::link::framed::Extras;
use crate::link::{LinkError, Transport};
use crate::model::{IceServer, IceServers, Options, Token, TrackerUrl};
use crate::rt;
pub(super) use crate::tracker::default_ice_servers;
use crate::tracker::{self, DEFAULT_STUN};

/// Time between two requests for STUN and TURN servers, whose credentials expire.
const ICE_REFRESH: Duration = Duration::from_secs(300);

/// The same when a lost tracker is back.
const ICE_RETRY: Duration = Duration::from_secs(10);

/// How long the first descriptions wait for the servers that trackers name. Most trackers answer that request as
/// fast as they accept a WebSocket. When one names servers later, the offers are made again.
const ICE_PATIENCE: Duration = Duration::from_secs(1);

/// What a task of the dialer brings.
#[derive(Debug)]
pub(super) enum Job {
    Offered {
        attempt: AttemptId,
        result: Result<KeyedOffer, DialError>,
    },
    Answered {
        attempt: AttemptId,
        peer: PeerId,
        result: Result<KeyedAnswer, DialError>,
    },
    Opened {
        attempt: AttemptId,
        peer: PeerId,
        result: Result<KeyedLink, DialError>,
    },
    /// The STUN and TURN servers that a tracker names, or `None` if it leaves them to the peer.
    IceServers(Option<Vec<IceServer>>),
}

/// What is known of the STUN and TURN servers that trackers name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Named {
    /// The trackers are being asked.
    Asking,
    /// They leave them to the peer, or the user named them.
    Nothing,
    /// They name some, or say that there are none.
    Servers,
}

/// Connections that are being made.
#[derive(Debug)]
pub(super) struct Dialer {
    transport: Arc<Transport>,
    credentials: Arc<Credentials>,
    jobs: mpsc::Sender<Job>,
    /// Offers that wait for an answer.
    offers: HashMap<AttemptId, KeyedOffer>,
    /// Why no connection could be made the last time.
    obstacle: Option<String>,
    /// The STUN and TURN servers that a tracker named.
    ice_urls: Vec<String>,
    named: watch::Sender<Named>,
    /// Whether the default server is asked until a tracker names others.
    has_default: bool,
    /// The trackers to ask for servers. None if the user named the servers.
    trackers: Vec<TrackerUrl>,
    token: Option<Token>,
    /// When they were asked, and how long after that they are asked again.
    asked: (Mono, Duration),
    /// Whether any tracker was ever connected.
    has_connected: bool,
    /// WebRTC connections made so far.
    connections: u64,
    extras: Arc<Extras>,
}

impl Dialer {
    /// `jobs` gets what the dialer's tasks bring, to be handed to [`on_job`](Self::on_job).
    pub(super) fn new(
        transport: Arc<Transport>,
        credentials: Arc<Credentials>,
        jobs: mpsc::Sender<Job>,
    ) -> Self {
        Self {
            extras: Extras::new(Arc::clone(&transport)),
            transport,
            credentials,
            jobs,
            offers: HashMap::new(),
            obstacle: None,
            ice_urls: Vec::new(),
            named: watch::Sender::new(Named::Nothing),
            has_default: false,
            trackers: Vec::new(),
            token: None,
            asked: (Mono::ZERO, Duration::ZERO),
            has_connected: false,
            connections: 0,
        }
    }

    /// Wants to ask the trackers for STUN and TURN servers now and then, unless the user named some.
    pub(super) fn look_for_ice_servers(&mut self, options: &Options) {
        if options.ice_servers != IceServers::Auto {
            return;
        }
        self.has_default = !default_ice_servers(&options.trackers).is_empty();
        if self.has_default {
            tracing::info!(
                server = DEFAULT_STUN,
                "default STUN server, unless a tracker names others or none"
            );
        }
        self.trackers.clone_from(&options.trackers);
        self.token.clone_from(&options.token);
        self.ask_now();
    }

    /// Asks the trackers at once. Descriptions wait for their answer, but not for long.
    fn ask_now(&mut self) {
        self.asked.1 = Duration::ZERO;
        self.named.send_replace(Named::Asking);
        let late = self.jobs.clone();
        rt::spawn(async move {
            rt::sleep(ICE_PATIENCE).await;
            // No answer in time counts as one that leaves them to the peer.
            let _ = late.send(Job::IceServers(None)).await;
        });
    }

    /// A tracker is connected from this local address. Returns whether the public offers must be made again.
    pub(super) fn on_connected(&mut self, was_lost: bool, from: Option<IpAddr>) -> bool {
        let is_first = !std::mem::replace(&mut self.has_connected, true);
        // This peer started before its network or its tracker, and has published no offer yet.
        let starts_anew = was_lost
            && is_first
            && !self.trackers.is_empty()
            && *self.named.borrow() != Named::Servers;
        if starts_anew {
            self.ask_now();
        } else if was_lost {
            // It may not have answered when it was asked for servers. After a sleep, their credentials may have expired.
            self.ask_soon();
        }
        self.transport.reached_tracker_from(from) || starts_anew
    }

    /// When to ask the trackers for servers.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let (asked, pause) = self.asked;
        (!self.trackers.is_empty()).then(|| asked + pause)
    }

    /// Asks the trackers again soon.
    fn ask_soon(&mut self) {
        self.asked.1 = self.asked.1.min(ICE_RETRY);
    }

    /// Asks the trackers for servers if it is time. Not to be called while they are switched off.
    pub(super) fn on_time(&mut self, now: Mono) {
        if self.deadline().is_none_or(|due| now < due) {
            return;
        }
        let is_first = self.asked.1.is_zero();
        self.asked = (now, ICE_REFRESH);
        // All are asked at once. What counts is the first that names any.
        let (results, mut answers) = mpsc::channel(self.trackers.len());
        for tracker in self.trackers.clone() {
            let (results, token) = (results.clone(), self.token.clone());
            rt::spawn(async move {
                if let Ok(url) = Token::add(token.as_ref(), &tracker).await
                    && let Some(servers) = tracker::ice_servers(&url).await
                {
                    let _ = results.send(Job::IceServers(servers)).await;
                }
            });
        }
        drop(results);
        let jobs = self.jobs.clone();
        rt::spawn(async move {
            // One that says that there are none counts if no other names any.
            let mut named: Option<Vec<IceServer>> = None;
            while named.as_ref().is_none_or(Vec::is_empty)
                && let Some(Job::IceServers(servers)) = answers.recv().await
            {
                if is_first && servers.as_ref().is_none_or(Vec::is_empty) {
                    // The first offers do not wait for the other trackers.
                    let _ = jobs.send(Job::IceServers(servers.clone())).await;
                }
                named = servers.or(named);
            }
            let _ = jobs.send(Job::IceServers(named)).await;
        });
    }

    /// WebRTC connections made so far.
    pub(super) fn connections(&self) -> u64 {
        self.connections + self.extras.made()
    }

    /// What links make their extra connections with.
    pub(super) fn extras(&self) -> Arc<Extras> {
        Arc::clone(&self.extras)
    }

    /// Drops all offers; that closes them.
    pub(super) fn close(&mut self) {
        self.offers.clear();
    }

    /// Does what the signalling wants.
    pub(super) fn on_output(&mut self, output: Output) -> Option<Action> {
        match output {
            Output::MakeOffer { attempt } => {
                self.connections += 1;
                let transport = Arc::clone(&self.transport);
                let credentials = Arc::clone(&self.credentials);
                let named = self.named.subscribe();
                let has_default = self.has_default;
                self.start(async move {
                    let make = || Box::pin(KeyedOffer::make(&transport, &credentials));
                    let (mut offer, mut made) = (make(), None);
                    let is_asking = *named.borrow() == Named::Asking;
                    if is_asking {
                        // Most trackers name no server. Then the offer is ready when the tracker is. But the default
                        // server hears nothing of this peer before a tracker could replace or refuse it.
                        let mut settled = Box::pin(settled(named));
                        let named = tokio::select! {
                            named = &mut settled => named,
                            result = &mut offer, if !has_default => {
                                made = Some(result);
                                settled.await
                            }
                        };
                        if named == Named::Servers {
                            // The servers of before may not answer at all.
                            (offer, made) = (make(), None);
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
                self.start(async move {
                    let result = offer.open(peer, &sdp).await;
                    Job::Opened {
                        attempt,
                        peer,
                        result,
                    }
                });
                None
            }
            Output::MakeAnswer { attempt, peer, sdp } => {
                self.connections += 1;
                let transport = Arc::clone(&self.transport);
                let credentials = Arc::clone(&self.credentials);
                let named = self.named.subscribe();
                self.start(async move {
                    settled(named).await;
                    let result = KeyedAnswer::make(&transport, &credentials, peer, &sdp).await;
                    Job::Answered {
                        attempt,
                        peer,
                        result,
                    }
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
            // The peer gives these to its mesh.
            Output::SendAnswer { .. }
            | Output::SendOffer { .. }
            | Output::ExchangeFailed(_)
            | Output::ExchangeDeclined(_) => None,
            Output::Drop { attempt } => {
                // Dropping an offer closes it.
                self.offers.remove(&attempt);
                None
            }
        }
    }

    /// Takes what a task brings.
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
                peer,
                result: Ok(answer),
            } => {
                let sdp = answer.sdp().to_owned();
                self.start(async move {
                    let result = answer.open().await;
                    Job::Opened {
                        attempt,
                        peer,
                        result,
                    }
                });
                let made = Action::Signal(Input::AnswerMade { attempt, sdp });
                self.note_obstacle(None).chain([made]).collect()
            }
            Job::Answered {
                attempt,
                result: Err(error),
                ..
            } => {
                tracing::debug!(%error, "answer not made");
                let failed = Action::Signal(Input::AnswerFailed { attempt });
                match error {
                    DialError::Refused(error) => vec![Action::LinkRefused(error), failed],
                    // The description of the other side is at fault, not this peer.
                    DialError::Link(LinkError::Sdp(_)) => vec![failed],
                    DialError::Link(error) => {
                        let obstacle = Some(error.to_string());
                        self.note_obstacle(obstacle).chain([failed]).collect()
                    }
                }
            }
            Job::Opened {
                attempt,
                peer,
                result: Ok(link),
            } => vec![Action::OpenLink {
                attempt,
                peer,
                link: Box::new(link),
            }],
            Job::Opened {
                attempt,
                peer,
                result: Err(error),
            } => {
                tracing::debug!(%error, %peer, "connection failed");
                let reason = match error {
                    DialError::Refused(error) => Action::LinkRefused(error),
                    DialError::Link(error) => Action::LinkFailed(error.to_string()),
                };
                vec![reason, Action::Signal(Input::AttemptFailed { attempt })]
            }
            Job::IceServers(servers) => {
                let was_asking = *self.named.borrow() == Named::Asking;
                let Some(servers) = servers else {
                    if was_asking {
                        self.named.send_replace(Named::Nothing);
                    }
                    return Vec::new();
                };
                let urls: Vec<String> = (servers.iter())
                    .flat_map(|server| server.urls.iter().cloned())
                    .collect();
                self.transport.set_ice_servers(servers);
                self.named.send_replace(Named::Servers);
                // Credentials change often, and those of an offer last longer than it does.
                let changed = std::mem::replace(&mut self.ice_urls, urls) != self.ice_urls;
                // Offers that still wait for this are made again by themselves.
                let changed = changed && !was_asking;
                let changed = changed.then_some(Action::Signal(Input::OffersOutdated));
                changed.into_iter().collect()
            }
        }
    }

    /// Notes why no connection can be made, or that one can. Tells the status if that is news.
    fn note_obstacle(&mut self, obstacle: Option<String>) -> impl Iterator<Item = Action> + use<> {
        let is_news = self.obstacle != obstacle;
        if is_news {
            if let Some(reason) = &obstacle {
                tracing::warn!(reason, "no connection can be made");
            }
            self.obstacle.clone_from(&obstacle);
        }
        is_news.then_some(Action::Obstacle(obstacle)).into_iter()
    }

    fn start(&self, work: impl Future<Output = Job> + rt::MaybeSend + 'static) {
        // Boxed: one kind of task for all jobs.
        let work: rt::Boxed<Job> = Box::pin(work);
        let jobs = self.jobs.clone();
        rt::spawn(async move {
            // When the driver is gone, what the job made is dropped, which closes it.
            let _ = jobs.send(work.await).await;
        });
    }
}

/// Waits until the trackers have named servers, or none in time.
async fn settled(mut named: watch::Receiver<Named>) -> Named {
    let known = named.wait_for(|named| *named != Named::Asking).await;
    known.map_or(Named::Nothing, |named| *named)
}

#[cfg(test)]
mod tests;
