//! The native [`Transport`], the factory for WebRTC links.
//!
//! It configures the `webrtc` crate (*the stack*) from [`LinkOptions`], and creates the offers and
//! answers that become an open [`Link`](super::Link).
//!
//! The transport holds what all links share: the DTLS certificate, the STUN and TURN servers, the
//! local addresses, and the sockets if links share one port. It also rewrites our session
//! descriptions before they are sent (`told`).

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use rand::RngExt;
use rtc::crypto::{RTCCryptoProvider, SignatureScheme, default_provider};
use rtc::dtls::cipher_suite::CipherSuiteId;
use rtc::ice::mdns::MulticastDnsMode;
use rtc::peer_connection::certificate::CertificateParams;
use rtc::peer_connection::configuration::setting_engine::SctpMaxMessageSize;
use tokio::sync::watch;
use webrtc::data_channel::RTCDataChannelInit;
use webrtc::peer_connection::{
    PeerConnectionBuilder, RTCCertificate, RTCConfigurationBuilder, RTCIceServer,
    RTCIceTransportPolicy, SettingEngineBuilder,
};

use super::addresses::Addresses;
use super::connection::{Connection, Handler, Signals};
use super::cookie::{CookieProvider, ServerCookie};
use super::heartbeat::{STACK_CHECK_INTERVAL, SUSPECT_AFTER_SILENCE};
use super::packets::CheckedPackets;
use super::pending::{PendingAnswer, PendingOffer, named_channel};
use super::ports::{Lease, free_port, usable};
use super::runtime::LinkRuntime;
use super::server::{Usable, check_all, check_one_port};
use super::shared_port::SharedPort;
use super::streams::{Experience, Streams};
use super::window::MAX_WINDOW;
use super::{GATHER_TIMEOUT, IceServer, LinkError, LinkOptions, OPEN_TIMEOUT, UdpPorts};
use crate::link::relay_patience;
use crate::open_files;
use crate::rt;
use easypeers_proto::wire::description::read_cookie;
use easypeers_proto::wire::sdp::{
    Description, Kind, SdpError, best_candidates, own_hosts, relays, rewrite_own,
};

/// How often a link tries to bind a port of the range. A retry is needed only if something else
/// takes the port first, which is rare.
const MAX_PORT_TRIES: u32 = 4;

/// How long a peer that has left waits for the WebRTC stack to close its sockets. That usually
/// takes milliseconds.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit on extra connections, which speed up large transfers (see `framed::extra`). Each has a
/// socket for every local address.
const MAX_EXTRA_CONNECTIONS: usize = 96;

/// Makes links. Cheap to clone; all clones share one DTLS certificate.
#[derive(Clone)]
pub struct Transport {
    inner: Arc<Inner>,
    /// Whether connections ask TURN servers.
    uses_relays: bool,
    /// Whether this transport makes the extra connections of a link.
    pub(super) is_extra: bool,
}

struct Inner {
    options: LinkOptions,
    ice_servers: Mutex<Usable>,
    /// What has been learnt about the TURN servers, such as which transport reached them last.
    experience: Arc<Experience>,
    certificate: RTCCertificate,
    crypto: Arc<dyn RTCCryptoProvider>,
    /// The timeout for a data channel to open.
    open: Duration,
    relay_patience: Mutex<Duration>,
    local: Mutex<Addresses>,
    /// The shared sockets. There are none unless the option is [`UdpPorts::One`].
    shared: Mutex<SharedPorts>,
    /// The transport holds a lease itself, because it can bind new sockets for as long as it
    /// exists.
    _lease: Lease,
}

/// Sockets that connections share, one for each local address.
type Ports = Arc<[Arc<SharedPort>]>;

/// The sockets of one port.
#[derive(Debug, Default)]
pub(super) struct SharedPorts {
    /// The sockets for the addresses that this machine has now.
    pub(super) current: Ports,
    /// All sockets that links may still be using. They are reused if their address comes back.
    known: Vec<Weak<SharedPort>>,
    /// Gives a [`Lease`] to each socket of the transport, shared or not.
    leases: watch::Sender<()>,
}

impl SharedPorts {
    /// Updates the sockets to match this machine's current addresses. Returns the first error if
    /// any address cannot be bound.
    pub(super) fn follow(&mut self, addresses: &[IpAddr], port: u16) -> Option<LinkError> {
        let mut error = None;
        let bind = |address| {
            let mut known = self.known.iter().filter_map(Weak::upgrade);
            let known = known.find(|port| port.local().ip() == address);
            let bound = known.map_or_else(
                || SharedPort::bind(address, port, Lease::new(&self.leases)),
                Ok,
            );
            let failed =
                |source| error = error.take().or(Some(LinkError::Port { address, source }));
            bound.map_err(failed).ok()
        };
        self.current = addresses.iter().copied().filter_map(bind).collect();
        self.known.retain(|port| port.strong_count() > 0);
        for port in self.current.iter() {
            if !self
                .known
                .iter()
                .any(|known| known.as_ptr() == Arc::as_ptr(port))
            {
                self.known.push(Arc::downgrade(port));
            }
        }
        error
    }
}

impl Inner {
    fn uses_loopback(&self) -> bool {
        let addresses = self.local().now();
        addresses.is_ok_and(|addresses| addresses.iter().any(IpAddr::is_loopback))
    }

    fn local(&self) -> MutexGuard<'_, Addresses> {
        self.local.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ice_servers(&self) -> MutexGuard<'_, Usable> {
        let servers = self.ice_servers.lock();
        servers.unwrap_or_else(PoisonError::into_inner)
    }

    fn shared(&self) -> MutexGuard<'_, SharedPorts> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The addresses that the stack should bind for one connection, and the shared sockets that it
    /// uses instead.
    fn addresses(&self) -> Result<(Vec<SocketAddr>, Ports), LinkError> {
        let mut addresses = self.local().for_connection()?;
        let mut shared = self.shared();
        if let UdpPorts::One(port) = self.options.udp_ports {
            if let Some(error) = shared.follow(&addresses, port) {
                tracing::debug!(%error, "shared UDP port");
            }
            addresses = shared
                .current
                .iter()
                .map(|port| port.local().ip())
                .collect();
        }
        let ports = Arc::clone(&shared.current);
        drop(shared);
        if addresses.is_empty() {
            return Err(LinkError::NoAddress);
        }
        let range = match &self.options.udp_ports {
            UdpPorts::Range(range) => Some(range),
            UdpPorts::Any | UdpPorts::One(_) => None,
        };
        let bind = |address| match range {
            Some(range) => free_port(address, range),
            None => Ok(SocketAddr::new(address, 0)),
        };
        let addresses: Result<_, LinkError> = addresses.into_iter().map(bind).collect();
        Ok((addresses?, ports))
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport")
            .field("options", &self.inner.options)
            .finish_non_exhaustive()
    }
}

impl Transport {
    /// Prepares what all links share.
    ///
    /// # Errors
    ///
    /// [`LinkError::IceServer`] for a malformed server or if none can be used, [`LinkError::Port`]
    /// when a port asked for is taken, [`LinkError::Address`] for an address that this machine does
    /// not have, [`LinkError::NoAddress`] on a machine without any.
    pub async fn new(options: LinkOptions) -> Result<Self, LinkError> {
        Self::with_deadline(options, OPEN_TIMEOUT)
            .await
            .map_err(explained)
    }

    /// As `new`, but with `open` as the timeout for a data channel to open.
    #[expect(clippy::unused_async, reason = "shared sockets need a runtime")]
    pub(super) async fn with_deadline(
        options: LinkOptions,
        open: Duration,
    ) -> Result<Self, LinkError> {
        check_all(&options.ice_servers)?;
        options
            .bind
            .iter()
            .try_for_each(|address| usable(*address))?;
        let crypto = default_provider().map_err(|_| LinkError::Failed)?;
        let certificate = new_certificate(&*crypto)?;
        let local = Addresses::new(&options);
        let mut shared = SharedPorts::default();
        match &options.udp_ports {
            UdpPorts::One(port) => {
                check_one_port(&options.ice_servers)?;
                if let Some(error) = shared.follow(&local.now()?, *port) {
                    return Err(error);
                }
                if shared.current.is_empty() {
                    return Err(LinkError::NoAddress);
                }
            }
            UdpPorts::Range(range) if range.is_empty() => {
                let address = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
                let source = io::Error::new(io::ErrorKind::InvalidInput, "the range is empty");
                return Err(LinkError::Port { address, source });
            }
            UdpPorts::Any | UdpPorts::Range(_) => {}
        }
        let transport = Self {
            inner: Arc::new(Inner {
                ice_servers: Mutex::default(),
                experience: Arc::default(),
                options,
                certificate,
                crypto,
                open,
                relay_patience: Mutex::new(GATHER_TIMEOUT),
                local: Mutex::new(local),
                _lease: Lease::new(&shared.leases),
                shared: Mutex::new(shared),
            }),
            uses_relays: true,
            is_extra: false,
        };
        transport.set_ice_servers(transport.inner.options.ice_servers.clone());
        Ok(transport)
    }

    /// Replaces the STUN and TURN servers, for links made from now on. Those that cannot be used
    /// are left out and logged.
    pub fn set_ice_servers(&self, servers: Vec<IceServer>) {
        let is_one_port = matches!(self.inner.options.udp_ports, UdpPorts::One(_));
        *self.inner.ice_servers() = Usable::of(&servers, is_one_port);
    }

    /// Notes that a tracker was reached from this address, which links then offer first. Returns
    /// whether the offers that were made before lack it.
    pub(crate) fn reached_tracker_from(&self, address: Option<IpAddr>) -> bool {
        address.is_some_and(|address| self.inner.local().reached_tracker_from(address))
    }

    pub(crate) fn has_fixed_ports(&self) -> bool {
        !matches!(self.inner.options.udp_ports, UdpPorts::Any)
    }

    /// Waits until the ports that the application has chosen are free again. The future does not
    /// keep the transport alive.
    pub(crate) fn ports_freed(&self) -> impl Future<Output = ()> + use<> {
        let leases = (self.has_fixed_ports()).then(|| self.inner.shared().leases.clone());
        async move {
            if let Some(leases) = leases
                && rt::timeout(PORT_RELEASE_TIMEOUT, leases.closed())
                    .await
                    .is_none()
            {
                tracing::warn!("the peer has closed, but some of its UDP ports are still in use");
            }
        }
    }

    /// Makes an offer.
    ///
    /// # Errors
    ///
    /// [`LinkError`] when there is no address, port or candidate to offer.
    pub async fn offer(&self) -> Result<PendingOffer, LinkError> {
        let announce = self.inner.options.announce_channel;
        self.offer_with((!announce).then(named_channel)).await
    }

    /// Makes an offer whose data channel has these settings. With `None`, the channel is negotiated
    /// in-band.
    pub(super) async fn offer_with(
        &self,
        channel: Option<RTCDataChannelInit>,
    ) -> Result<PendingOffer, LinkError> {
        let (connection, signals) = self.connect().await?;
        PendingOffer::make(self, connection, signals, channel).await
    }

    /// Answers an offer.
    ///
    /// # Errors
    ///
    /// [`LinkError::Sdp`] for an offer that is refused, and as [`Transport::offer`].
    pub async fn answer(&self, offer: &str) -> Result<PendingAnswer, LinkError> {
        let cookie = read_cookie(offer);
        let offer = self.read(offer, Kind::Offer)?;
        let (connection, signals) = self.connect().await?;
        if let Some(cookie) = cookie {
            let relays = relays(&offer.text);
            connection.set_server(ServerCookie { cookie, relays });
        }
        PendingAnswer::make(self, connection, signals, &offer).await
    }

    /// The limit on open extra connections. They may use only a quarter of a port range, so that
    /// the rest remains for links.
    pub(crate) fn most_extra(&self) -> usize {
        match &self.inner.options.udp_ports {
            UdpPorts::Range(range) => MAX_EXTRA_CONNECTIONS.min(range.len() / 4),
            UdpPorts::Any | UdpPorts::One(_) => MAX_EXTRA_CONNECTIONS,
        }
    }

    /// Makes an offer for an extra connection of a link. It asks no TURN server unless that link is
    /// relayed.
    pub(crate) async fn offer_extra(&self, is_relayed: bool) -> Result<PendingOffer, LinkError> {
        let transport = self.for_extra(is_relayed);
        transport.offer_with(Some(named_channel())).await
    }

    /// Answers an offer from [`offer_extra`](Self::offer_extra).
    pub(crate) async fn answer_extra(
        &self,
        offer: &str,
        is_relayed: bool,
    ) -> Result<PendingAnswer, LinkError> {
        self.for_extra(is_relayed).answer(offer).await
    }

    fn for_extra(&self, is_relayed: bool) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            uses_relays: is_relayed || self.inner.options.relay_only,
            is_extra: true,
        }
    }

    /// Validates a remote description. Unless we use loopback ourselves, its loopback candidates
    /// are removed. They would point at our own machine, and cause permission requests that TURN
    /// servers refuse.
    pub(super) fn read(&self, sdp: &str, kind: Kind) -> Result<Description, SdpError> {
        let description = Description::read(sdp, kind)?;
        Ok(if self.inner.uses_loopback() {
            description
        } else {
            description.without_loopback()
        })
    }

    /// The DTLS certificate that all links of this transport use.
    #[cfg(quic)]
    pub(super) fn certificate(&self) -> RTCCertificate {
        self.inner.certificate.clone()
    }

    /// Notes how long a request to the tracker took, which shows how slow this network is.
    pub(crate) fn set_request_time(&self, time: Duration) {
        let patience = self.inner.relay_patience.lock();
        *patience.unwrap_or_else(PoisonError::into_inner) = relay_patience(time);
    }

    /// How long a description waits for a relayed candidate.
    pub(super) fn relay_patience(&self) -> Duration {
        let patience = self.inner.relay_patience.lock();
        *patience.unwrap_or_else(PoisonError::into_inner)
    }

    /// The timeout for a data channel to open.
    pub(super) fn open_deadline(&self) -> Duration {
        self.inner.open
    }

    /// Creates a peer connection. With a port range, another link or program may take a port
    /// between our check and the stack's bind, so a failure is retried.
    async fn connect(&self) -> Result<(Connection, Signals), LinkError> {
        let mut left = match self.inner.options.udp_ports {
            UdpPorts::Range(_) => MAX_PORT_TRIES,
            UdpPorts::Any | UdpPorts::One(_) => 1,
        };
        loop {
            left -= 1;
            match self.try_connect().await {
                Err(LinkError::Stack(_)) if left > 0 => {}
                result => return result.map_err(explained),
            }
        }
    }

    /// Builds one peer connection of the stack, with our own runtime and sockets, and a crypto
    /// provider that validates incoming packets (see `packets`).
    async fn try_connect(&self) -> Result<(Connection, Signals), LinkError> {
        if self.inner.options.relay_only && !self.has_relay() {
            return Err(LinkError::NoRelay);
        }
        // This runs on a blocking thread, because finding a free port may take thousands of binds.
        let inner = Arc::clone(&self.inner);
        let (addresses, shared) = rt::blocking(move || inner.addresses()).await?;
        let mut settings = self.settings();
        let mut usable = self.inner.ice_servers().clone();
        if !self.uses_relays {
            usable.drop_relays();
        }
        let streams = Streams::new(&usable, &self.inner.experience);
        let mut servers = usable.udp;
        servers.extend(streams.iter().flat_map(|streams| streams.stand_ins()));
        let mut runtime = LinkRuntime::default();
        runtime.streams.clone_from(&streams);
        runtime.lease = Lease::new(&self.inner.shared().leases);
        let mut cookie = None;
        let stack: Arc<dyn RTCCryptoProvider> = Arc::new(CheckedPackets {
            stack: Arc::clone(&self.inner.crypto),
            setup: Arc::clone(&runtime.setup),
        });
        let ufrag = ice_text(match shared.is_empty() {
            true => UFRAG_LEN,
            false => SHARED_PORT_UFRAG_LEN,
        });
        settings = settings.with_ice_credentials(ufrag.clone(), ice_text(PASSWORD_LEN));
        // Only a connection with sockets of its own can shorten the DTLS handshake (see `cookie`).
        if shared.is_empty() {
            let fresh = rt::random();
            cookie = Some(fresh);
            let provider = CookieProvider {
                stack,
                cookie: fresh,
            };
            settings = settings.with_crypto_provider(Arc::new(provider));
        } else {
            settings = settings.with_crypto_provider(stack);
            runtime.shared = Some((shared, ufrag));
        }
        let setup = Arc::clone(&runtime.setup);
        let (handler, signals) = Handler::new(Arc::clone(&self.inner.experience));
        let built = PeerConnectionBuilder::new()
            .with_configuration(self.configuration(servers))
            .with_setting_engine(settings.build())
            .with_handler(Arc::new(handler))
            .with_runtime(Arc::new(runtime))
            // Any pool size makes the stack stop a connection's event loop when the connection is
            // dropped. The pool itself is unused, because our runtime spawns ordinary tasks.
            .with_dedicated_reactor_pool_size(1)
            .with_udp_addrs(addresses)
            .build();
        // Boxed, because the stack's future is large.
        let stack = Box::pin(built).await?;
        Ok((Connection::new(stack, setup, cookie, streams), signals))
    }

    /// Prepares our description for other peers. It keeps the best candidates, and substitutes the
    /// shared port and the public IP address. Loopback candidates keep their address for peers on
    /// this machine, unless they are the only ones of their address family.
    pub(super) fn told(&self, sdp: &str) -> String {
        let options = &self.inner.options;
        let shared = Arc::clone(&self.inner.shared().current);
        let best_first = self.inner.local().latest().to_vec();
        let sdp = best_candidates(sdp, |local| {
            let position = best_first
                .iter()
                .position(|other| Ok(*other) == local.parse());
            position.unwrap_or(usize::MAX)
        });
        let own = own_hosts(&sdp);
        rewrite_own(&sdp, |local| {
            let port = shared.iter().find(|port| port.local().ip() == local.ip());
            let port = port.map_or_else(|| local.port(), |port| port.local().port());
            let same_family = |address: IpAddr| address.is_ipv4() == local.is_ipv4();
            let public = options.public_addresses.iter();
            let public = public.copied().find(|public| same_family(*public));
            let hidden = !local.ip().is_loopback()
                || own
                    .iter()
                    .all(|a| !same_family(a.ip()) || a.ip().is_loopback());
            let address = public.filter(|_| hidden).unwrap_or_else(|| local.ip());
            SocketAddr::new(address, port)
        })
    }

    /// Whether a TURN server is among the ICE servers.
    pub fn has_relay(&self) -> bool {
        self.inner.ice_servers().has_relay()
    }

    /// Why a TURN server over TCP or TLS gave no relay, the last time that one failed. Over UDP,
    /// only a full one is noticed.
    pub fn relay_trouble(&self) -> Option<String> {
        self.inner.experience.trouble()
    }

    /// Whether a TURN server has ever refused a relay because it was full.
    pub(crate) fn was_relay_full(&self) -> bool {
        self.inner.experience.was_full()
    }

    fn configuration(
        &self,
        servers: Vec<RTCIceServer>,
    ) -> webrtc::peer_connection::RTCConfiguration {
        let policy = if self.inner.options.relay_only {
            RTCIceTransportPolicy::Relay
        } else {
            RTCIceTransportPolicy::All
        };
        RTCConfigurationBuilder::new()
            .with_ice_servers(servers)
            .with_ice_transport_policy(policy)
            .with_certificates(vec![self.inner.certificate.clone()])
            .build()
    }

    fn settings(&self) -> SettingEngineBuilder {
        let ms = |ms| Some(Duration::from_millis(ms));
        SettingEngineBuilder::new()
            // These are the cipher suites that `packets` can validate and that every browser
            // supports.
            .with_dtls_cipher_suites(vec![
                CipherSuiteId::Tls_Ecdhe_Ecdsa_With_Aes_128_Gcm_Sha256,
                CipherSuiteId::Tls_Ecdhe_Ecdsa_With_ChaCha20_Poly1305_Sha256,
            ])
            // The initial DTLS retransmission timeout, which doubles each time. Browsers also start
            // below a second.
            .with_dtls_flight_interval(Duration::from_millis(500))
            .with_multicast_dns_mode(MulticastDnsMode::Disabled)
            .with_prflx_acceptance_min_wait(ms(0))
            .with_srflx_acceptance_min_wait(ms(100))
            // Leave time to find a direct path, which may take several tries through two NATs.
            .with_relay_acceptance_min_wait(ms(300))
            .with_ice_connection_attempts(ms(20), Some(100))
            // With a shorter failure timeout, a connection would fail before a late answer arrives.
            .with_ice_timeouts(
                Some(SUSPECT_AFTER_SILENCE),
                ms(15_400),
                Some(STACK_CHECK_INTERVAL),
            )
            .with_sctp_max_message_size(SctpMaxMessageSize::Bounded(self.inner.options.max_message))
            .with_sctp_max_receive_buffer_size(MAX_WINDOW as u32)
    }
}

/// Replaces the error with one about the open file limit, if that limit was the cause.
fn explained(error: LinkError) -> LinkError {
    let cause = match &error {
        LinkError::Port { source, .. } | LinkError::Address { source, .. } => {
            open_files::cause_of(source)
        }
        LinkError::NoAddress | LinkError::Stack(_) => open_files::exhausted(),
        _ => None,
    };
    cause.unwrap_or(error)
}

fn new_certificate(crypto: &dyn RTCCryptoProvider) -> Result<RTCCertificate, LinkError> {
    // Browsers use a generic subject like this too. It reveals nothing about the peer.
    let params = CertificateParams::new(vec!["webrtc".to_owned()]);
    let params = params.map_err(|_| LinkError::Failed)?;
    let scheme = SignatureScheme::EcdsaP256Sha256;
    let expires = params.not_after.into();
    let mut certificate = RTCCertificate::generate(crypto.crypto(), scheme, params)?;
    // Otherwise, on 32-bit ARM, the stack would treat the certificate as expired after 48 hours.
    certificate.expires = expires;
    Ok(certificate)
}

/// Characters of an ICE user fragment and password: 29 and 190 bits (RFC 8445, section 5.3, asks
/// for 24 and 128). The fragment is short because every check carries those of both ends.
const UFRAG_LEN: usize = 5;
const PASSWORD_LEN: usize = 32;

/// A shared port finds a STUN request's connection by the user fragment alone, so there it must be
/// hard to guess.
const SHARED_PORT_UFRAG_LEN: usize = 16;

fn ice_text(len: usize) -> String {
    let random = rand::rng().sample_iter(rand::distr::Alphanumeric);
    random.take(len).map(char::from).collect()
}
