//! Implements links with the browser's `RTCPeerConnection`. No other folder uses that API.
//!
//! Offers and answers are sent once their candidates are gathered (no trickle ICE). The code works
//! around three behaviours of Chromium:
//!
//! - It does not close the data channel when the remote peer disappears, so we watch
//!   `connectionState` instead.
//! - It reports a channel that the remote peer negotiated in-band as open too early, and silently
//!   loses what is sent at that moment (seen with version 159). After answering an Easypeers 1
//!   peer, we therefore wait for that peer's first message.
//! - It starts a DTLS handshake as soon as an address responds, even before the answer to its offer
//!   has arrived. If that answer is lost or late, the offer goes to another peer, whose handshake
//!   then fails because of the first one (seen with version 156). We therefore make the offerer the
//!   DTLS client, so that the answerer cannot start a handshake.
//!
//! `channel` and `datagrams` send and receive on an open link. `limit` handles Chromium's limit on
//! connections, and `twins` saves TURN allocations between two peers in the same tab.
//!
//! Sources: W3C WebRTC 1.0, RFC 8842.

mod channel;
mod connection;
mod datagrams;
mod limit;
mod twins;

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use easypeers_proto::crypto::admission::Role;
use easypeers_proto::wire::sdp::{
    CHANNEL_STREAM, Description, Kind, SdpError, best_candidates, channel_line,
};
use js_sys::{Array, Reflect};
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    RtcConfiguration, RtcDataChannel, RtcDataChannelInit, RtcIceServer, RtcIceTransportPolicy,
    RtcPeerConnection, RtcSdpType, RtcSessionDescriptionInit,
};

pub use self::channel::{Link, LinkReceiver, LinkSender};
use self::connection::{Connection, ConnectionState, RELAY_CANDIDATE_MARKER};
pub(super) use self::datagrams::Datagrams;
use self::limit::retry_at_limit;
use self::twins::Twins;
use super::{
    CHANNEL_LABEL, FIRST_CANDIDATE_TIMEOUT, GATHER_TIMEOUT, IceServer, LinkError, LinkEvent,
    LinkOptions, OPEN_TIMEOUT, STUN_TIMEOUT, Terms, relay_patience,
};
use crate::link::state::{Gathering, State};
use crate::rt;

/// How long the answerer waits for the offerer's first message, which peers normally send at once.
/// After this time the channel is treated as open anyway.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

impl From<JsValue> for LinkError {
    fn from(error: JsValue) -> Self {
        let words = error.dyn_ref::<js_sys::Error>().map(js_sys::Error::message);
        Self::Stack(words.map_or_else(|| "the browser refused".to_owned(), String::from))
    }
}

impl IceServer {
    /// Checks that a browser can use all URLs of this server.
    ///
    /// # Errors
    ///
    /// [`LinkError::IceServer`] for a URL that is malformed, and for a TURN server without user
    /// name or credential.
    pub fn check(&self) -> Result<(), LinkError> {
        self.urls
            .iter()
            .try_for_each(|url| self.read_url(url).map(|_| ()))
    }

    fn is_relay(&self) -> bool {
        self.urls.iter().any(|url| url.starts_with("turn"))
    }

    /// Converts the server for the browser, keeping only the `wanted` URLs. Returns `None` if no
    /// URL is left.
    fn to_js(&self, wanted: Urls) -> Option<RtcIceServer> {
        let (server, urls) = (RtcIceServer::new(), Array::new());
        for url in self.urls.iter().filter_map(|url| wanted.choose(url)) {
            urls.push(&url.into());
        }
        server.set_urls(&urls);
        if let Some(username) = &self.username {
            server.set_username(username);
        }
        if let Some(credential) = &self.credential {
            server.set_credential(credential);
        }
        (urls.length() > 0).then_some(server)
    }
}

/// Which of the STUN and TURN URLs a connection is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Urls {
    All,
    /// Only the URLs that mean the same without `?transport=`, because some builds of WebKit throw
    /// on that query (WebKit bug 320931).
    WithoutQuery,
    Stun,
    /// STUN, and TURN over UDP.
    Udp,
}

impl Urls {
    fn choose(self, url: &str) -> Option<&str> {
        match self {
            Self::All => Some(url),
            Self::Stun => url.starts_with("stun").then_some(url),
            Self::Udp => (!url.starts_with("turns") && !url.ends_with("tcp")).then_some(url),
            Self::WithoutQuery => match url.split_once('?') {
                Some((bare, query)) => {
                    (query.ends_with("tcp") == url.starts_with("turns")).then_some(bare)
                }
                None => Some(url),
            },
        }
    }
}

/// Whether WebRTC exists here. Workers and Node have none, and a browser may have it switched off.
pub(crate) fn has_webrtc() -> bool {
    Reflect::get(&js_sys::global(), &"RTCPeerConnection".into())
        .is_ok_and(|constructor| constructor.is_function())
}

/// The factory for links, which makes offers and answers.
#[derive(Debug)]
pub struct Transport {
    relay_only: bool,
    loopback: bool,
    announce_channel: bool,
    ice_servers: RefCell<Vec<IceServer>>,
    /// How long candidate gathering waits for a TURN server.
    relay_patience: Cell<Duration>,
    /// Whether the last connection reached a TURN server over UDP. If so, the next one leaves out
    /// the TCP and TLS URLs, because a browser holds an allocation at each URL for the life of a
    /// connection.
    has_udp_relay: Cell<bool>,
}

impl Transport {
    /// Creates the factory, with the settings that all its links share.
    ///
    /// # Errors
    ///
    /// [`LinkError::IceServer`] for a server that cannot be used.
    #[expect(clippy::unused_async, reason = "a native one needs a runtime")]
    pub async fn new(options: LinkOptions) -> Result<Self, LinkError> {
        options.ice_servers.iter().try_for_each(IceServer::check)?;
        Ok(Self {
            relay_only: options.relay_only,
            loopback: options.loopback,
            announce_channel: options.announce_channel,
            ice_servers: RefCell::new(options.ice_servers),
            relay_patience: Cell::new(GATHER_TIMEOUT),
            has_udp_relay: Cell::new(false),
        })
    }

    /// Replaces the STUN and TURN servers, for links made from now on. Those that cannot be used
    /// are left out.
    pub fn set_ice_servers(&self, mut servers: Vec<IceServer>) {
        servers.retain(|server| server.check().is_ok());
        *self.ice_servers.borrow_mut() = servers;
    }

    /// Always returns false. The browser chooses local addresses itself, so a new address never
    /// makes our offers outdated.
    #[expect(clippy::unused_self, reason = "a native one keeps the address")]
    pub(crate) const fn reached_tracker_from(&self, _: Option<IpAddr>) -> bool {
        false
    }

    /// Notes how long a request to the tracker took, which shows how slow this network is.
    pub(crate) fn set_request_time(&self, time: Duration) {
        self.relay_patience.set(relay_patience(time));
    }

    /// Gathers candidates for our offer or answer, and notes whether a TURN server was reached over
    /// UDP. `names_channel` is explained in `Pending`.
    async fn describe(
        &self,
        connection: Connection,
        description: &JsValue,
        kind: Kind,
        names_channel: bool,
        urls: Urls,
    ) -> Result<Pending, LinkError> {
        let asks_relay = urls != Urls::Stun && self.has_relay();
        // Chromium goes on gathering for seconds after the last candidate that it will find.
        let goal = match asks_relay {
            true => (Gathering::Relay, self.relay_patience.get()),
            false => (Gathering::Reflexive, GATHER_TIMEOUT),
        };
        let pending = Pending::describe(connection, description, kind, names_channel, goal).await;
        if asks_relay {
            let has_udp_relay = |pending: &Pending| pending.connection.facts().has_udp_relay;
            self.has_udp_relay
                .set(pending.as_ref().is_ok_and(has_udp_relay));
        }
        pending
    }

    /// Whether there is a TURN server.
    pub fn has_relay(&self) -> bool {
        self.ice_servers.borrow().iter().any(IceServer::is_relay)
    }

    /// Makes an offer.
    ///
    /// # Errors
    ///
    /// [`LinkError`] when there is no candidate to offer.
    pub async fn offer(&self) -> Result<PendingOffer, LinkError> {
        let pending = self.offer_with(Urls::All, !self.announce_channel).await?;
        Ok(PendingOffer {
            twins: (!self.relay_only).then(|| Twins::list(pending.fingerprint)),
            pending,
            loopback: self.loopback,
        })
    }

    /// The limit on extra connections, which speed up large transfers (see `framed::extra`). Each
    /// relayed one holds an allocation at every TURN URL.
    #[expect(clippy::unused_self, reason = "a native one may have few ports")]
    pub(crate) const fn most_extra(&self) -> usize {
        24
    }

    /// Makes an offer for an extra connection of a link. It asks no TURN server unless that link is
    /// relayed.
    pub(crate) async fn offer_extra(&self, is_relayed: bool) -> Result<PendingOffer, LinkError> {
        Ok(PendingOffer {
            pending: self.offer_with(self.urls(is_relayed), true).await?,
            loopback: self.loopback,
            twins: None,
        })
    }

    /// Answers an offer from [`offer_extra`](Self::offer_extra).
    pub(crate) async fn answer_extra(
        &self,
        offer: &str,
        is_relayed: bool,
    ) -> Result<PendingAnswer, LinkError> {
        self.answer_with(self.urls(is_relayed), offer).await
    }

    /// The URLs for an extra connection of a link. They include TURN servers only if that link is
    /// relayed, or only relays are allowed.
    const fn urls(&self, is_relayed: bool) -> Urls {
        match is_relayed || self.relay_only {
            true => Urls::All,
            false => Urls::Stun,
        }
    }

    async fn offer_with(&self, urls: Urls, names_channel: bool) -> Result<Pending, LinkError> {
        let connection = self.connect(urls).await?;
        connection.adopt(&create_channel(connection.peer(), names_channel));
        let offer = JsFuture::from(connection.peer().create_offer()).await?;
        self.describe(connection, &offer, Kind::Offer, names_channel, urls)
            .await
    }

    /// Answers an offer.
    ///
    /// # Errors
    ///
    /// [`LinkError::Sdp`] for an offer that is refused, and as [`Transport::offer`].
    pub async fn answer(&self, offer: &str) -> Result<PendingAnswer, LinkError> {
        self.answer_with(Urls::All, offer).await
    }

    /// Answers an offer, without TURN servers if the offer comes from a peer in this same tab.
    ///
    /// If such an offer has relay candidates, we answer a *twin* of it instead, which is a new
    /// offer without them (see `twins`).
    async fn answer_with(&self, mut urls: Urls, offer: &str) -> Result<PendingAnswer, LinkError> {
        let mut offer = read(offer, Kind::Offer, self.loopback)?;
        let mut twin = None;
        if let Some(twins) = Twins::of(offer.fingerprint).filter(|_| !self.relay_only) {
            if !offer.text.contains(RELAY_CANDIDATE_MARKER) {
                urls = Urls::Stun;
            // Creating the twin (see `twins`) fails if the browser's policy allows only relays.
            } else if let Ok(pending) = self.offer_with(Urls::Stun, offer.has_channel).await {
                offer = read(&pending.sdp, Kind::Offer, self.loopback)?;
                urls = Urls::Stun;
                twin = Some((twins, pending));
            }
        }
        // Make the offerer the DTLS client, for the reason given at the top of this file.
        offer.text = offer.text.replace("a=setup:actpass", "a=setup:active");
        let connection = self.connect(urls).await?;
        set_remote(connection.peer(), RtcSdpType::Offer, &offer).await?;
        if offer.has_channel {
            connection.adopt(&create_channel(connection.peer(), true));
        }
        let answer = JsFuture::from(connection.peer().create_answer()).await?;
        let names_channel = offer.has_channel;
        let pending = self
            .describe(connection, &answer, Kind::Answer, names_channel, urls)
            .await?;
        let terms = pending.terms(Role::Answerer, &offer);
        if let Some((twins, twin)) = twin {
            twins.add(pending.fingerprint, twin);
        }
        Ok(PendingAnswer { pending, terms })
    }

    async fn connect(&self, urls: Urls) -> Result<Connection, LinkError> {
        retry_at_limit(|| self.try_connect(urls)).await
    }

    fn try_connect(&self, urls: Urls) -> Result<Connection, LinkError> {
        if self.relay_only && !self.has_relay() {
            return Err(LinkError::NoRelay);
        }
        let configuration = RtcConfiguration::new();
        let servers = self.ice_servers.borrow();
        let wanted = match urls {
            Urls::All if self.has_udp_relay.get() => Urls::Udp,
            urls => urls,
        };
        let servers: Array = servers
            .iter()
            .filter_map(|server| server.to_js(wanted))
            .collect();
        configuration.set_ice_servers(&servers);
        if self.relay_only {
            configuration.set_ice_transport_policy(RtcIceTransportPolicy::Relay);
        }
        let error = match RtcPeerConnection::new_with_configuration(&configuration) {
            Ok(peer) => return Ok(Connection::new(peer)),
            Err(error) => error,
        };
        let name = error.dyn_ref::<js_sys::Error>().map(js_sys::Error::name);
        // The constructor throws `UnknownError` only when the tab has too many connections.
        if name.is_some_and(|name| name == "UnknownError") {
            Err(LinkError::TooManyConnections)
        } else if urls == Urls::All {
            // This may be a build of WebKit that rejects the query of a URL.
            self.try_connect(Urls::WithoutQuery)
        } else {
            Err(error.into())
        }
    }
}

/// Validates a remote description. Unless `loopback` is set, its loopback candidates are removed,
/// because they would point at our own host.
fn read(sdp: &str, kind: Kind, loopback: bool) -> Result<Description, SdpError> {
    let description = Description::read(sdp, kind)?;
    Ok(if loopback {
        description
    } else {
        description.without_loopback()
    })
}

/// Creates the link's data channel. If `is_named`, both descriptions declare it, and otherwise it
/// is negotiated in-band. Channels are ordered and reliable by default (W3C WebRTC, section 6.2).
fn create_channel(peer: &RtcPeerConnection, is_named: bool) -> RtcDataChannel {
    let init = RtcDataChannelInit::new();
    if is_named {
        init.set_negotiated(true);
        init.set_id(CHANNEL_STREAM);
    }
    peer.create_data_channel_with_data_channel_dict(CHANNEL_LABEL, &init)
}

async fn set_remote(
    peer: &RtcPeerConnection,
    kind: RtcSdpType,
    description: &Description,
) -> Result<(), LinkError> {
    let init = RtcSessionDescriptionInit::new(kind);
    init.set_sdp(&description.text);
    JsFuture::from(peer.set_remote_description(&init)).await?;
    Ok(())
}

/// The state that a pending offer and a pending answer have in common.
#[derive(Debug)]
struct Pending {
    connection: Connection,
    sdp: String,
    fingerprint: [u8; 32],
    /// Whether both descriptions declare the data channel, so that it is not negotiated in-band.
    names_channel: bool,
}

impl Pending {
    /// Sets the local description, gathers candidates, and builds the SDP to send.
    async fn describe(
        connection: Connection,
        description: &JsValue,
        kind: Kind,
        names_channel: bool,
        goal: (Gathering, Duration),
    ) -> Result<Self, LinkError> {
        let peer = connection.peer();
        JsFuture::from(peer.set_local_description(description.unchecked_ref())).await?;
        gather(&connection, goal).await?;
        let complete = connection.peer().local_description();
        // The browser's priorities say which of its addresses are best.
        let mut sdp = best_candidates(&complete.ok_or(LinkError::Closed)?.sdp(), |_| 0);
        let fingerprint = Description::read(&sdp, kind)?.fingerprint;
        if names_channel {
            sdp.push_str(&channel_line());
        }
        Ok(Self {
            connection,
            sdp,
            fingerprint,
            names_channel,
        })
    }

    fn terms(&self, role: Role, remote: &Description) -> Terms {
        Terms {
            role,
            local_fingerprint: self.fingerprint,
            remote_fingerprint: remote.fingerprint,
            remote_max_message: remote.max_message,
        }
    }

    /// Waits for an open channel. Dropped on failure, which closes the connection.
    async fn open(self, terms: Terms) -> Result<Link, LinkError> {
        let opened = self
            .connection
            .wait_for(|facts| facts.open || facts.state.is_over());
        let facts = rt::timeout(OPEN_TIMEOUT, opened)
            .await
            .ok_or(LinkError::Timeout)?;
        if terms.role == Role::Answerer && !self.names_channel {
            let spoken = |facts: &ConnectionState| facts.news > 0 || facts.state.is_over();
            rt::timeout(FIRST_MESSAGE_TIMEOUT, self.connection.wait_for(spoken)).await;
        }
        match facts.state {
            State::Violated => return Err(LinkError::Channel),
            State::Failed => return Err(LinkError::Failed),
            State::Closed => return Err(LinkError::Closed),
            State::New | State::Connected | State::Suspect => {}
        }
        let channel = self.connection.channel().ok_or(LinkError::Closed)?;
        Ok(Link::new(self.connection, channel, terms))
    }
}

/// Waits for a first candidate, and then until gathering reaches `goal` or `time` has passed.
async fn gather(
    connection: &Connection,
    (goal, time): (Gathering, Duration),
) -> Result<(), LinkError> {
    let within = |time: Duration, reached: Gathering| {
        rt::timeout(
            time,
            connection.wait_for(move |facts| facts.gathering >= reached),
        )
    };
    let some = within(FIRST_CANDIDATE_TIMEOUT.max(time), Gathering::SomeCandidate).await;
    // Gathering also completes when the browser has found no candidate at all.
    if !some.is_some_and(|facts| facts.candidates) {
        return Err(LinkError::NoCandidate);
    }
    within(STUN_TIMEOUT, Gathering::Complete).await;
    within(time.saturating_sub(STUN_TIMEOUT), goal).await;
    Ok(())
}

/// An offer that waits for its answer. Dropping it closes it.
#[derive(Debug)]
pub struct PendingOffer {
    pending: Pending,
    loopback: bool,
    twins: Option<Rc<Twins>>,
}

impl PendingOffer {
    /// The complete description to send.
    pub fn sdp(&self) -> &str {
        &self.pending.sdp
    }

    /// Applies the answer and waits for the channel, at most 25 s.
    ///
    /// # Errors
    ///
    /// [`LinkError::Sdp`] for an answer that is refused, [`LinkError::Timeout`] and
    /// [`LinkError::Failed`] when the other side is not reached or is not who the answer says.
    pub async fn open(self, answer: &str) -> Result<Link, LinkError> {
        let answer = read(answer, Kind::Answer, self.loopback)?;
        let Self { pending, twins, .. } = self;
        // A peer in this tab may have answered a twin of our offer, which then replaces it.
        let twin = twins.and_then(|twins| twins.take(answer.fingerprint));
        let pending = twin.unwrap_or(pending);
        set_remote(pending.connection.peer(), RtcSdpType::Answer, &answer).await?;
        let terms = pending.terms(Role::Offerer, &answer);
        pending.open(terms).await
    }
}

/// An answer that waits for the channel. Dropping it closes it.
#[derive(Debug)]
pub struct PendingAnswer {
    pending: Pending,
    terms: Terms,
}

impl PendingAnswer {
    /// The complete description to send.
    pub fn sdp(&self) -> &str {
        &self.pending.sdp
    }

    /// Waits for the channel, at most 25 s.
    ///
    /// # Errors
    ///
    /// As [`PendingOffer::open`], and [`LinkError::Channel`] for a channel that is unordered or not
    /// reliable.
    pub fn open(self) -> impl Future<Output = Result<Link, LinkError>> {
        self.pending.open(self.terms)
    }
}
