//! The *switch* is the TURN relay's state machine. It tracks which client has which allocation, and
//! decides where each datagram goes (RFC 8656).
//!
//! It does no I/O. The caller passes in clients' messages, peers' datagrams and the time, and the
//! switch sends through a [`Network`] without copying the bytes. A datagram for another allocation
//! is handed over directly, and never touches the network. Nothing goes to or comes from any other
//! address unless [`reach`] allows it.
//!
//! A *challenge* is the 401 response with a nonce that a client gets before it can authenticate.
//!
//! An *allocation* is a UDP port that the relay has opened for a client, and its *relayed address*
//! is where peers send to. A *permission* lets one IP address exchange datagrams with the
//! allocation, and a *channel* is a short number for one peer's address and port.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use turn_server_proto::types::AddressFamily;
use turn_server_proto::types::attribute::{RequestedAddressFamily, XorPeerAddress};
use turn_server_proto::types::message::{ALLOCATE, CHANNEL_BIND, CREATE_PERMISSION};
use turn_server_proto::types::stun::attribute::ErrorCode;
use turn_server_proto::types::stun::message::{
    BINDING, Message, MessageClass, MessageHeader, TransactionId,
};
use turn_server_proto::types::stun::prelude::{Attribute, AttributeFromRaw, AttributeStaticType};

use super::destinations::{Owner, Reach, reach};
use super::quota::{Held, Quota};
use super::session::{self, Refusal, Session};
use super::shortage::{Shortage, warning_limiter};
use crate::settings::RelaySettings;
use crate::settings::networks::Networks;
use crate::telemetry::log_limiter::LogLimiter;
use crate::telemetry::metrics::{RelayMetrics, Transport, TurnDropped, TurnRefused};

/// The maximum size of a message or a datagram. WebRTC stays below 1,500 bytes.
pub(super) const MAX_MESSAGE_BYTES: usize = 4096;

/// The most UDP clients that have been challenged and have no allocation yet. Beyond that, the
/// oldest is forgotten, and gets a new challenge.
const MAX_CHALLENGED_CLIENTS: usize = 8192;

/// How long a client may take to answer its challenge.
pub(super) const CHALLENGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most permissions and channels of one allocation. A WebRTC connection asks for one or two for
/// each remote ICE candidate.
const MAX_PEERS: usize = 128;

/// The lifetime of a TURN channel, which outlasts a permission (RFC 8656, section 12).
const PEER_LIFETIME: Duration = Duration::from_secs(600);

/// How often the relay itself renews the permissions that belong to channels.
///
/// RFC 8656 lets a permission expire after 300 s, and leaves its renewal to the client. But aiortc
/// and werift renew only the channel, after 500 s, because that works with coturn.
const PERMISSION_RENEWAL_INTERVAL: Duration = Duration::from_secs(240);

/// One client, as RFC 8656's 5-tuple. IPv4 addresses are never mapped into IPv6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Client {
    pub(super) via: Via,
    pub(super) remote: SocketAddr,
    /// The address of this host that the client sends to. It is the unspecified address if that is
    /// not known.
    pub(super) local: IpAddr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Via {
    /// UDP, with the index of the listener.
    Udp(usize),
    /// TCP, with a number that identifies the connection.
    Tcp(u64),
    Tls(u64),
}

impl Client {
    const fn transport(&self) -> Transport {
        match self.via {
            Via::Udp(_) => Transport::Udp,
            Via::Tcp(_) => Transport::Tcp,
            Via::Tls(_) => Transport::Tls,
        }
    }
}

/// Why there is no socket for an allocation.
#[derive(Debug)]
pub(super) enum NoSocket {
    Family,
    Port(io::Error),
}

/// The switch's interface to the sockets and the operating system. Tests replace it.
pub(super) trait Network {
    /// Opens the socket of an allocation, and returns its relayed address.
    fn open(
        &mut self,
        client: &Client,
        family: Option<AddressFamily>,
    ) -> Result<SocketAddr, NoSocket>;
    fn close(&mut self, relayed: SocketAddr);
    fn send_to_client(&mut self, client: &Client, message: &[u8]);
    fn send_to_peer(&mut self, relayed: SocketAddr, peer: SocketAddr, payload: &[u8]);
    /// Whether an address is one of this host's.
    fn is_own(&self, address: IpAddr) -> bool;
    /// Seconds since 1970.
    fn unix_s(&self) -> u64;
}

#[derive(Debug)]
struct Allocation {
    session: Session,
    relayed: SocketAddr,
    /// The transaction id of the Allocate request and our response, which is sent again if the
    /// client retransmits.
    made_by: (TransactionId, Vec<u8>),
    peers: Vec<Peer>,
    /// The last successful ChannelBind request, whose credentials are reused to renew permissions.
    last_bind: Vec<u8>,
    /// When the permissions of its channels are renewed next.
    renewal: Duration,
}

/// A channel to a peer, or a permission if the port is 0.
#[derive(Debug, Clone, Copy)]
struct Peer {
    address: SocketAddr,
    reach: Reach,
    until: Duration,
}

impl Allocation {
    /// What the client may reach at this IP address, or `None` if it has no permission or channel
    /// for it.
    fn reach(&self, address: IpAddr) -> Option<Reach> {
        let known = self.peers.iter().find(|peer| peer.address.ip() == address);
        known.map(|peer| peer.reach)
    }

    /// Forgets the peers that have expired, and makes each permission last as long as its channel.
    fn sweep(&mut self, now: Duration) {
        self.peers.retain(|peer| now <= peer.until);
        if self.renewal <= now {
            self.renewal = now + PERMISSION_RENEWAL_INTERVAL;
            for channel in self.peers.iter().filter(|peer| peer.address.port() != 0) {
                self.session.permit(now, &self.last_bind, channel.address);
            }
        }
    }
}

/// The relay's clients and allocations. It routes datagrams, and sends them through `network`.
pub(super) struct Switch<N> {
    pub(super) network: N,
    /// The secrets from which valid credentials are derived.
    pub(super) secrets: Vec<Vec<u8>>,
    /// The networks of `--turn-allow`, which clients may reach even if they are not public.
    allowed: Networks,
    /// The addresses of `--deny-address`, whose requests are ignored.
    denied: Networks,
    pub(super) quota: Quota,
    warnings: LogLimiter<TurnRefused>,
    metrics: Arc<RelayMetrics>,
    /// The sessions of clients that have sent an Allocate request, which has not succeeded yet.
    waiting: HashMap<Client, Session>,
    /// When each UDP client was challenged, oldest first. TCP and TLS clients are not listed,
    /// because they are forgotten when their connection closes.
    challenged: VecDeque<(Duration, Client)>,
    allocations: HashMap<Client, Allocation>,
    /// The client of each relayed address.
    relayed: BTreeMap<SocketAddr, Client>,
    /// A reusable buffer for the message that goes to a client.
    message: Vec<u8>,
}

impl<N: Network> Switch<N> {
    pub(super) fn new(
        settings: &RelaySettings,
        secrets: Vec<Vec<u8>>,
        metrics: Arc<RelayMetrics>,
        network: N,
    ) -> Self {
        Self {
            network,
            secrets,
            allowed: Networks::new(&settings.turn_allow),
            denied: Networks::default(),
            quota: Quota::new(settings),
            warnings: warning_limiter(),
            metrics,
            waiting: HashMap::new(),
            challenged: VecDeque::new(),
            allocations: HashMap::new(),
            relayed: BTreeMap::new(),
            message: Vec::new(),
        }
    }

    /// Counts a new TCP or TLS connection, and returns whether the limits allow it. If they do, the
    /// caller must later call [`on_closed`](Self::on_closed).
    pub(super) fn on_connected(&mut self, now: Duration, client: &Client) -> bool {
        let taken = self.quota.take(now, client.remote.ip(), Held::Connection);
        if taken.is_err() {
            self.metrics.refused.inc(TurnRefused::ConnectionLimit);
        }
        taken.is_ok()
    }

    pub(super) fn on_closed(&mut self, client: &Client) {
        self.quota.give_back(client.remote.ip(), Held::Connection);
        self.waiting.remove(client);
        self.release(client);
    }

    /// Ends the allocations of these addresses, and ignores their requests from now on.
    pub(super) fn deny(&mut self, addresses: Networks) {
        let mut clients: Vec<_> = self.allocations.keys().copied().collect();
        clients.retain(|client| addresses.contains(client.remote.ip()));
        clients.iter().for_each(|client| self.release(client));
        self.denied = addresses;
    }

    pub(super) fn has_allocation(&self, client: &Client) -> bool {
        self.allocations.contains_key(client)
    }

    /// Handles one message from a client.
    pub(super) fn handle_client(&mut self, now: Duration, client: &Client, message: &[u8]) {
        let class = MessageHeader::from_bytes(message).map(|header| header.get_type().class());
        let handled = match class {
            _ if message.len() > MAX_MESSAGE_BYTES => Err(TurnDropped::TooLarge),
            Ok(MessageClass::Request) => self.on_request(now, client, message),
            Ok(MessageClass::Indication) => self.on_data(now, client, message),
            Err(_) if matches!(message, [0x40..=0x7f, ..]) => self.on_data(now, client, message),
            _ => Err(TurnDropped::Malformed),
        };
        if let Err(reason) = handled {
            self.metrics.dropped.inc(reason);
        }
    }

    /// Handles a datagram that a peer has sent to an allocation's socket.
    pub(super) fn handle_peer(
        &mut self,
        now: Duration,
        relayed: SocketAddr,
        peer: SocketAddr,
        payload: &[u8],
    ) {
        let delivered = match payload.len() {
            0..=MAX_MESSAGE_BYTES => self.deliver(now, (peer, relayed), payload, None),
            _ => Err(TurnDropped::TooLarge),
        };
        if let Err(reason) = delivered {
            self.metrics.dropped.inc(reason);
        }
    }

    /// Removes what has expired.
    pub(super) fn sweep(&mut self, now: Duration) {
        let is_late = |(since, _): &(Duration, Client)| *since + CHALLENGE_TIMEOUT < now;
        while self.challenged.front().is_some_and(is_late) {
            self.forget_oldest();
        }
        let mut ended = Vec::new();
        for (client, allocation) in &mut self.allocations {
            allocation.sweep(now);
            if allocation.session.has_ended(now) {
                ended.push(*client);
            }
        }
        ended.iter().for_each(|client| self.release(client));
        self.quota.sweep(now);
    }

    fn forget_oldest(&mut self) {
        if let Some((_, client)) = self.challenged.pop_front() {
            self.waiting.remove(&client);
        }
    }

    fn release(&mut self, client: &Client) {
        if let Some(allocation) = self.allocations.remove(client) {
            self.relayed.remove(&allocation.relayed);
            self.network.close(allocation.relayed);
            self.quota.give_back(client.remote.ip(), Held::Allocation);
            self.metrics.allocations.of(client.transport()).dec();
        }
    }

    /// Relays the payload of a client's ChannelData message or Send indication to its peer.
    fn on_data(
        &mut self,
        now: Duration,
        client: &Client,
        message: &[u8],
    ) -> Result<(), TurnDropped> {
        let allocation = self.allocations.get_mut(client);
        let allocation = allocation.ok_or(TurnDropped::NoPermission)?;
        let unwrapped = allocation.session.unwrap(now, message);
        let (payload, peer) = unwrapped.ok_or(TurnDropped::NoPermission)?;
        let (relayed, sender) = (allocation.relayed, client.remote.ip());
        if self.relayed.contains_key(&peer) {
            return self.deliver(now, (relayed, peer), payload, Some(sender));
        }
        if allocation.reach(peer.ip()) != Some(Reach::Everything) {
            return Err(TurnDropped::Destination);
        }
        self.quota.charge(now, sender, payload.len())?;
        self.metrics.relayed_bytes.inc_by(payload.len() as u64);
        self.network.send_to_peer(relayed, peer, payload);
        Ok(())
    }

    /// Passes a datagram to the client of an allocation. If it comes from another client of this
    /// relay, `sender` is that client's address, and is charged instead of the receiver.
    fn deliver(
        &mut self,
        now: Duration,
        (peer, relayed): (SocketAddr, SocketAddr),
        payload: &[u8],
        sender: Option<IpAddr>,
    ) -> Result<(), TurnDropped> {
        let client = self.relayed.get(&relayed);
        let client = client.ok_or(TurnDropped::NoPermission)?;
        let allocation = self.allocations.get_mut(client);
        let allocation = allocation.ok_or(TurnDropped::NoPermission)?;
        let may_arrive = sender.is_some() || allocation.reach(peer.ip()) == Some(Reach::Everything);
        let session = &mut allocation.session;
        if !may_arrive || !session.wrap(now, payload, (peer, relayed), &mut self.message) {
            return Err(TurnDropped::NoPermission);
        }
        let payer = sender.unwrap_or_else(|| client.remote.ip());
        self.quota.charge(now, payer, payload.len())?;
        self.metrics.relayed_bytes.inc_by(payload.len() as u64);
        self.network.send_to_client(client, &self.message);
        Ok(())
    }

    /// Answers a STUN or TURN request.
    fn on_request(
        &mut self,
        now: Duration,
        client: &Client,
        bytes: &[u8],
    ) -> Result<(), TurnDropped> {
        if self.denied.contains_client(client.remote.ip()) {
            return Err(TurnDropped::Denied);
        }
        let request = Message::from_bytes(bytes).map_err(|_| TurnDropped::Malformed)?;
        let method = request.method();
        let allocation = self.allocations.get(client);
        // The source of an unauthenticated UDP request may be spoofed, so responses to such
        // requests are rate-limited.
        let is_proven = client.transport() != Transport::Udp
            || allocation.is_some_and(|allocation| allocation.session.is_authentic(&request));
        if !is_proven && !self.quota.may_answer(now, client.remote.ip()) {
            return Err(TurnDropped::RequestRate);
        }
        let response = match allocation {
            _ if method == BINDING => {
                self.metrics.bindings.inc();
                session::binding(&request, client.remote)
            }
            Some(Allocation { made_by, .. }) if made_by.0 == request.transaction_id() => {
                Some(made_by.1.clone())
            }
            _ if method == ALLOCATE => self.on_allocate(now, client, &request),
            Some(_) => self.on_upkeep(now, client, &request),
            None => session::mismatch(&request),
        };
        let response = response.ok_or(TurnDropped::Malformed)?;
        self.network.send_to_client(client, &response);
        Ok(())
    }

    /// Handles an Allocate request.
    ///
    /// A client that already has an allocation is challenged again and gets a new one, instead of
    /// the error 437. Such a client is a new program or connection that reuses the port of one that
    /// ended without releasing its allocation.
    fn on_allocate(
        &mut self,
        now: Duration,
        client: &Client,
        request: &Message<'_>,
    ) -> Option<Vec<u8>> {
        let mut session = self.waiting.remove(client).unwrap_or_else(|| {
            if client.transport() == Transport::Udp {
                if self.challenged.len() == MAX_CHALLENGED_CLIENTS {
                    self.forget_oldest();
                }
                self.challenged.push_back((now, *client));
            }
            Session::new(client.remote)
        });
        if let Err(reason) = session.admit(request, &self.secrets, self.network.unix_s()) {
            self.metrics.refused.inc(reason);
        }
        if let Some(refusal) = session.answer(now, request.as_bytes()) {
            self.waiting.insert(*client, session);
            return Some(refusal);
        }
        if !session.is_authentic(request) {
            return None;
        }
        self.release(client);
        let family = request.attribute::<RequestedAddressFamily>().ok();
        let family = family.map(|asked| asked.family());
        let opened = self.open(now, client, family);
        let response = session.allocate(now, family.unwrap_or(AddressFamily::IPV4), opened.ok());
        let relayed = match opened {
            Ok(relayed) => relayed,
            Err(refusal) => {
                let refusal = session.refusal(request, refusal);
                self.waiting.insert(*client, session);
                return refusal;
            }
        };
        let allocation = Allocation {
            session,
            relayed,
            made_by: (
                request.transaction_id(),
                response.clone().unwrap_or_default(),
            ),
            peers: Vec::new(),
            last_bind: Vec::new(),
            renewal: now + PERMISSION_RENEWAL_INTERVAL,
        };
        self.allocations.insert(*client, allocation);
        self.relayed.insert(relayed, *client);
        self.metrics.allocations.of(client.transport()).inc();
        if response.is_none() {
            self.release(client);
        }
        response
    }

    /// Opens the socket for a new allocation if the limits allow it, and returns its relayed
    /// address.
    fn open(
        &mut self,
        now: Duration,
        client: &Client,
        family: Option<AddressFamily>,
    ) -> Result<SocketAddr, Refusal> {
        let address = client.remote.ip();
        let shortage = match self.quota.take(now, address, Held::Allocation) {
            Err(TurnRefused::AddressLimit) => Shortage::AddressLimit,
            Err(_) => Shortage::Limit,
            Ok(()) => {
                let opened = self.network.open(client, family);
                match opened.inspect_err(|_| self.quota.give_back(address, Held::Allocation)) {
                    Ok(relayed) => return Ok(relayed),
                    Err(NoSocket::Port(error)) => Shortage::Port(error),
                    Err(NoSocket::Family) => {
                        let code = ErrorCode::ADDRESS_FAMILY_NOT_SUPPORTED;
                        return Err((code, "Address Family not Supported"));
                    }
                }
            }
        };
        self.metrics.refused.inc(shortage.label());
        if self.warnings.is_due(now, &shortage.label()) {
            tracing::warn!("the relay refuses allocations: {shortage}");
        }
        Err(shortage.refusal())
    }

    /// Handles Refresh, CreatePermission and ChannelBind requests.
    fn on_upkeep(
        &mut self,
        now: Duration,
        client: &Client,
        request: &Message<'_>,
    ) -> Option<Vec<u8>> {
        let allocation = self.allocations.get(client)?;
        let peers = match [CREATE_PERMISSION, CHANNEL_BIND].contains(&request.method()) {
            true => self.peers_after(now, allocation, request),
            false => Ok(allocation.peers.clone()),
        };
        let allocation = self.allocations.get_mut(client)?;
        let peers = match peers {
            Ok(peers) => peers,
            Err((reason, refusal)) => {
                self.metrics.refused.inc(reason);
                return allocation.session.refusal(request, refusal);
            }
        };
        let response = allocation.session.answer(now, request.as_bytes())?;
        let header = MessageHeader::from_bytes(&response).ok()?;
        if header.get_type().has_class(MessageClass::Success) {
            allocation.peers = peers;
            if request.has_method(CHANNEL_BIND) {
                allocation.last_bind = request.as_bytes().to_vec();
            }
        }
        if allocation.session.has_ended(now) {
            self.release(client);
        }
        Some(response)
    }

    /// The channels and permissions that an allocation would have if this request succeeded, or the
    /// reason to refuse the request.
    fn peers_after(
        &self,
        now: Duration,
        allocation: &Allocation,
        request: &Message<'_>,
    ) -> Result<Vec<Peer>, (TurnRefused, Refusal)> {
        // Authenticate first. Otherwise the response would tell anybody which addresses this host
        // has.
        if !allocation.session.is_authentic(request) {
            return Err((
                TurnRefused::Credentials,
                (ErrorCode::WRONG_CREDENTIALS, "Wrong Credentials"),
            ));
        }
        let named = request
            .iter_attributes()
            .filter(|(_, attribute)| attribute.get_type() == XorPeerAddress::TYPE)
            .filter_map(|(_, attribute)| XorPeerAddress::from_raw(attribute).ok());
        let mut peers = allocation.peers.clone();
        for mut address in named.map(|peer| peer.addr(request.transaction_id())) {
            if request.has_method(CREATE_PERMISSION) {
                address.set_port(0);
            }
            let known = allocation.reach(address.ip());
            let reach = known.unwrap_or_else(|| self.reach(address.ip()));
            if reach == Reach::Nothing {
                return Err((
                    TurnRefused::Destination,
                    (ErrorCode::FORBIDDEN, "Forbidden"),
                ));
            }
            peers.retain(|peer| peer.address != address);
            if peers.len() == MAX_PEERS {
                return Err((
                    TurnRefused::PeerLimit,
                    (ErrorCode::INSUFFICIENT_CAPACITY, "Too many peers"),
                ));
            }
            peers.push(Peer {
                address,
                reach,
                until: now + PEER_LIFETIME,
            });
        }
        Ok(peers)
    }

    fn reach(&self, address: IpAddr) -> Reach {
        let ports = SocketAddr::new(address, 0)..=SocketAddr::new(address, u16::MAX);
        let owner = match self.relayed.range(ports).next() {
            Some(_) => Owner::Relay,
            None if self.network.is_own(address) => Owner::Host,
            None => Owner::Other,
        };
        reach(address, owner, &self.allowed)
    }
}

#[cfg(test)]
mod tests;
