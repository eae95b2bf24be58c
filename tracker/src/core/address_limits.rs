//! Limits for each IP address, so that opening more connections does not give a client more of the
//! tracker.
//!
//! An address has a limit on its open sockets, and rate limits on upgrades, fallback links, HTTP
//! requests, messages and relayed offers. Each open socket holds a [`Slot`], through which its
//! messages are charged.
//!
//! One IPv6 user has many addresses, so a whole /64 counts as one address. Its /48 is charged too,
//! and has eight times the limits. For example, `2001:db8:1:2::9` is charged to `2001:db8:1:2::/64`
//! and to `2001:db8:1::/48`, and is refused if either is at its limit. An IPv4-mapped address
//! counts as IPv4, and so does one of NAT64.
//!
//! Loopback has no limits, because all clients behind a reverse proxy on this machine would share
//! them.
//!
//! Sites also have a limit on their peers in swarms. A `--trusted-proxy` has no limit on its HTTP
//! sockets.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use dashmap::DashMap;
use easypeers_proto::rate::{Rate, TokenBucket};

use super::allowance::MessageRate;
use crate::settings::Settings;
use crate::settings::nat64;
use crate::settings::networks::Networks;

/// The burst of upgrades, fallback links and HTTP requests, in seconds of their rates.
const BURST_SECONDS: f32 = 10.0;

/// The fallback links that one peer needs: six, and two more while it exchanges neighbours.
pub(crate) const LINKS_PER_CLIENT: usize = 8;

/// The rate of HTTP requests, as a multiple of the rate of upgrades. The demo page loads about ten
/// files.
const REQUESTS_PER_UPGRADE: f32 = 10.0;

/// The message rate of an address, as a multiple of the rate of one connection. A thousand clients
/// behind one address send a hundred messages a second, and 11,000 when they all reconnect at once.
const CONNECTIONS_AT_FULL_RATE: u32 = 10;

/// A site may announce this many peers for each connection that `--max-connections-per-address`
/// allows. By default, that suffices for a thousand clients with sixty torrents each.
const PEERS_PER_CONNECTION: usize = 60;

/// The sockets that are accepted beyond `--max-connections`, so that a full tracker still answers
/// HTTP requests.
pub(crate) const RESERVED_HTTP_SOCKETS: usize = 224;

/// This many of the reserved sockets are kept for this machine, where health checks come from.
pub(crate) const RESERVED_LOCAL_SOCKETS: usize = 16;

/// One address may hold at most the total number of sockets divided by this number for HTTP, so
/// that a few addresses cannot lock out all other clients.
const HTTP_QUOTA_DIVISOR: usize = 8;

/// An IPv6 /48 has the limits of this many addresses. It contains 65,536 /64 networks, and some
/// rented servers come with a whole /48.
const ADDRESSES_PER_IPV6_SITE: usize = 8;

/// The source of traffic that usage is charged to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    /// An IPv4 address, or the first address of an IPv6 /64.
    Address(IpAddr),
    /// A connection from loopback, by its id. Each one counts separately, because a proxy on this
    /// machine may hide many clients behind that address.
    Connection(u64),
    /// The first 48 bits of an IPv6 address.
    Site([u16; 3]),
}

impl Source {
    /// The source of the connection with this address and id.
    pub(crate) fn new(address: IpAddr, connection: u64) -> Self {
        match address.to_canonical().is_loopback() {
            true => Self::Connection(connection),
            false => Self::of_address(address),
        }
    }

    fn of_ipv6_site(address: IpAddr) -> Option<Self> {
        let IpAddr::V6(address) = nat64::unwrap(address) else {
            return None;
        };
        let [a, b, c, ..] = address.segments();
        Some(Self::Site([a, b, c]))
    }

    fn limit_multiplier(self) -> usize {
        match self {
            Self::Site(_) => ADDRESSES_PER_IPV6_SITE,
            Self::Address(_) | Self::Connection(_) => 1,
        }
    }

    fn scale(self, Rate { per_second, burst }: Rate) -> Rate {
        let multiplier = self.limit_multiplier() as f32;
        Rate::new(per_second * multiplier, burst * multiplier)
    }

    fn of_address(address: IpAddr) -> Self {
        Self::Address(match nat64::unwrap(address) {
            v4 @ IpAddr::V4(_) => v4,
            IpAddr::V6(v6) => {
                let network = v6.to_bits() & !u128::from(u64::MAX);
                IpAddr::V6(Ipv6Addr::from_bits(network))
            }
        })
    }
}

/// What a connection is used for. Each phase has a limit of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// A socket that speaks HTTP, or has not said anything yet.
    Http,
    /// An open WebSocket.
    WebSocket,
}

/// Totals over all connections of a site, which is an IPv4 address or an IPv6 /48.
#[derive(Debug, Default)]
pub(crate) struct SiteTotals {
    /// The buffered bytes that count against the [`Budget`](super::budget::Budget).
    pub(crate) buffered: AtomicI64,
    /// The peers that are in swarms now.
    peers: AtomicUsize,
}

/// The open sockets and the token buckets of one [`Source`].
#[derive(Debug)]
struct Usage {
    /// Indexed by [`Phase`].
    open: [usize; 2],
    upgrades: TokenBucket,
    links: TokenBucket,
    requests: TokenBucket,
    messages: TokenBucket,
    offers: TokenBucket,
    totals: Arc<SiteTotals>,
}

/// The configured limits, and the usage of every address that was active recently.
#[derive(Debug)]
pub(crate) struct AddressLimits {
    usage: DashMap<Source, Usage>,
    /// Indexed by [`Phase`].
    max_open: [usize; 2],
    max_peers: usize,
    upgrade_rate: Rate,
    link_rate: Rate,
    request_rate: Rate,
    message_rate: Rate,
    offer_rate: Rate,
    trusted_proxies: Networks,
}

/// Counts one open socket against its address's limit until it is dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    limits: Arc<AddressLimits>,
    source: Source,
    phase: Phase,
    totals: Arc<SiteTotals>,
    /// For an IPv6 address, the slot that the socket also holds in its /48.
    site: Option<Box<Self>>,
}

impl Slot {
    /// Charges messages to the address's rate limit. Returns false if that limit is used up.
    pub(crate) fn may_send(&self, now_ms: u64, messages: f32) -> bool {
        let rate = self.limits.message_rate;
        self.charge(now_ms, messages, rate, |usage| &mut usage.messages)
    }

    /// Charges offers to the address's rate limit. Returns false if they must not be relayed.
    pub(crate) fn may_relay(&self, now_ms: u64, offers: f32) -> bool {
        let rate = self.limits.offer_rate;
        self.charge(now_ms, offers, rate, |usage| &mut usage.offers)
    }

    /// The totals of the socket's site: those of its /48 for IPv6, and of its own address for IPv4.
    pub(crate) fn totals(&self) -> &Arc<SiteTotals> {
        &self.site.as_deref().unwrap_or(self).totals
    }

    /// Whether a connection with this many peers may not add more, because its site has too many. A
    /// connection with few peers is exempt, so one client cannot lock out the others of its site.
    pub(crate) fn is_at_peer_limit(&self, peers: usize) -> bool {
        let site_peers = self.totals().peers.load(Ordering::Relaxed);
        peers >= PEERS_PER_CONNECTION && site_peers >= self.limits.max_peers
    }

    /// Updates the site's total when the connection's number of peers changes.
    pub(crate) fn count_peers(&self, before: usize, after: usize) {
        // A decrease wraps around, so that adding it subtracts.
        let change = after.wrapping_sub(before);
        self.totals().peers.fetch_add(change, Ordering::Relaxed);
    }

    /// Charges `tokens` to one bucket of the address, and then to that of its /48. Returns false if
    /// either is empty.
    fn charge(
        &self,
        now_ms: u64,
        tokens: f32,
        rate: Rate,
        bucket: fn(&mut Usage) -> &mut TokenBucket,
    ) -> bool {
        let now = Duration::from_millis(now_ms);
        let usage = self.limits.usage.get_mut(&self.source);
        let has_tokens = usage.is_none_or(|mut usage| {
            bucket(&mut usage).charge_if_any(now, self.source.scale(rate), tokens)
        });
        let site = self.site.as_ref().filter(|_| has_tokens);
        has_tokens && site.is_none_or(|site| site.charge(now_ms, tokens, rate, bucket))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(mut source) = self.limits.usage.get_mut(&self.source) {
            let open = &mut source.open[self.phase as usize];
            *open = open.saturating_sub(1);
        }
    }
}

/// The address or its /48 has reached its limit of open sockets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooManySockets;

impl AddressLimits {
    pub(crate) fn new(settings: &Settings) -> Self {
        let upgrades = settings.max_upgrades_per_second as f32;
        let links = upgrades * LINKS_PER_CLIENT as f32;
        let requests = upgrades * REQUESTS_PER_UPGRADE;
        let messages = settings.max_messages_per_second;
        let messages = MessageRate::new(messages.saturating_mul(CONNECTIONS_AT_FULL_RATE));
        let limit = settings.max_connections_per_address;
        let share = (settings.max_connections + RESERVED_HTTP_SOCKETS) / HTTP_QUOTA_DIVISOR;
        Self {
            usage: DashMap::new(),
            max_open: [limit.min(share), limit],
            // A single connection must be able to reach `--max-swarms-per-connection`.
            max_peers: (limit.saturating_mul(PEERS_PER_CONNECTION))
                .max(settings.max_swarms_per_connection),
            upgrade_rate: Rate::new(upgrades, upgrades * BURST_SECONDS),
            link_rate: Rate::new(links, links * BURST_SECONDS),
            request_rate: Rate::new(requests, requests * BURST_SECONDS),
            message_rate: messages.into(),
            offer_rate: messages.offers(),
            trusted_proxies: Networks::new(&settings.trusted_proxy),
        }
    }

    pub(crate) fn is_trusted(&self, address: IpAddr) -> bool {
        self.trusted_proxies.contains(address)
    }

    /// Counts one more connection. `Ok(None)` means that the address has no limit, `Err` that it
    /// has too many connections.
    pub(crate) fn take(
        self: &Arc<Self>,
        address: IpAddr,
        phase: Phase,
        now_ms: u64,
    ) -> Result<Option<Slot>, TooManySockets> {
        let is_proxy = phase == Phase::Http && self.is_trusted(address);
        if is_proxy || address.to_canonical().is_loopback() {
            return Ok(None);
        }
        let site = Source::of_ipv6_site(address);
        let site = site.map(|site| self.take_slot(site, phase, None, now_ms));
        let site = site.transpose()?.map(Box::new);
        let slot = self.take_slot(Source::of_address(address), phase, site, now_ms)?;
        Ok(Some(slot))
    }

    fn take_slot(
        self: &Arc<Self>,
        source: Source,
        phase: Phase,
        site: Option<Box<Slot>>,
        now_ms: u64,
    ) -> Result<Slot, TooManySockets> {
        let mut entry = self.entry(source, now_ms);
        let open = &mut entry.open[phase as usize];
        if *open >= self.max_open(source, phase) {
            // Release the table's lock first, because dropping the site's slot locks the table
            // again.
            drop(entry);
            return Err(TooManySockets);
        }
        *open += 1;
        Ok(Slot {
            limits: Arc::clone(self),
            source,
            phase,
            totals: Arc::clone(&entry.totals),
            site,
        })
    }

    /// Whether the address may open one more WebSocket now.
    pub(crate) fn may_upgrade(&self, address: IpAddr, now_ms: u64) -> bool {
        if address.to_canonical().is_loopback() {
            return true;
        }
        self.take_token(address, now_ms, self.upgrade_rate, |usage| {
            &mut usage.upgrades
        })
    }

    /// Whether the address may open one more socket of a fallback link now.
    pub(crate) fn may_link(&self, address: IpAddr, now_ms: u64) -> bool {
        address.to_canonical().is_loopback()
            || self.take_token(address, now_ms, self.link_rate, |usage| &mut usage.links)
    }

    /// Whether the address may send one more HTTP request now.
    pub(crate) fn may_request(&self, address: IpAddr, now_ms: u64) -> bool {
        if address.to_canonical().is_loopback() {
            return true;
        }
        self.take_token(address, now_ms, self.request_rate, |usage| {
            &mut usage.requests
        })
    }

    fn take_token(
        &self,
        address: IpAddr,
        now_ms: u64,
        rate: Rate,
        bucket: impl Fn(&mut Usage) -> &mut TokenBucket,
    ) -> bool {
        let now = Duration::from_millis(now_ms);
        let take = |source: Source| {
            let mut entry = self.entry(source, now_ms);
            bucket(&mut entry).take(now, source.scale(rate))
        };
        // The /48 is charged last, so that a refused address does not use up the tokens of the
        // other addresses in its /48.
        take(Source::of_address(address)) && Source::of_ipv6_site(address).is_none_or(take)
    }

    fn max_open(&self, source: Source, phase: Phase) -> usize {
        let limit = self.max_open[phase as usize];
        match (source, phase) {
            // Eight times the limit could be all HTTP sockets, so a /48 gets only twice as many.
            (Source::Site(_), Phase::Http) => limit.saturating_mul(2),
            _ => limit.saturating_mul(source.limit_multiplier()),
        }
    }

    fn entry(
        &self,
        source: Source,
        now_ms: u64,
    ) -> dashmap::mapref::one::RefMut<'_, Source, Usage> {
        let now = Duration::from_millis(now_ms);
        self.usage.entry(source).or_insert_with(|| Usage {
            open: [0; 2],
            upgrades: TokenBucket::full(now, source.scale(self.upgrade_rate)),
            links: TokenBucket::full(now, source.scale(self.link_rate)),
            requests: TokenBucket::full(now, source.scale(self.request_rate)),
            messages: TokenBucket::full(now, source.scale(self.message_rate)),
            offers: TokenBucket::full(now, source.scale(self.offer_rate)),
            totals: Arc::default(),
        })
    }

    /// Forgets the addresses that have no connections and whose token buckets have all refilled.
    pub(crate) fn forget_idle(&self, now_ms: u64) {
        let now = Duration::from_millis(now_ms);
        self.usage.retain(|source, usage| {
            usage.open != [0; 2]
                || !(usage.upgrades).is_full(now, source.scale(self.upgrade_rate))
                || !(usage.links).is_full(now, source.scale(self.link_rate))
                || !(usage.requests).is_full(now, source.scale(self.request_rate))
                || !(usage.messages).is_full(now, source.scale(self.message_rate))
                || !(usage.offers).is_full(now, source.scale(self.offer_rate))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses() -> Arc<AddressLimits> {
        let settings = Settings {
            max_connections_per_address: 2,
            max_upgrades_per_second: 1,
            trusted_proxy: vec!["10.0.0.0/8".parse().unwrap()],
            ..Settings::default()
        };
        Arc::new(AddressLimits::new(&settings))
    }

    #[test]
    fn a_client_is_an_ipv4_address_or_an_ipv6_network() {
        let addresses = addresses();
        let take = |text: &str| addresses.take(text.parse().unwrap(), Phase::WebSocket, 0);
        let held = (
            take("192.0.2.1").unwrap(),
            take("::ffff:192.0.2.1").unwrap(),
        );
        assert!(take("192.0.2.1").is_err());
        assert!(take("192.0.2.2").is_ok());
        let _v6 = (
            take("2001:db8::1").unwrap(),
            take("2001:db8::2:0:0:2").unwrap(),
        );
        assert!(take("2001:db8::ffff").is_err());
        assert!(take("2001:db8:0:1::1").is_ok());
        drop(held);
        assert!(take("192.0.2.1").unwrap().is_some());
    }

    #[test]
    fn an_ipv6_48_counts_as_eight_clients() {
        let addresses = addresses();
        let take = |network: u32, phase| {
            let address = format!("2001:db8:1:{network:x}::1").parse().unwrap();
            addresses.take(address, phase, 0)
        };
        let held: Vec<_> = (0..16)
            .map(|network| take(network, Phase::WebSocket).unwrap())
            .collect();
        assert!(take(16, Phase::WebSocket).is_err());
        assert!(take(16, Phase::Http).is_ok());
        drop(held);
        assert!(take(16, Phase::WebSocket).is_ok());
        let upgrades = (0..100).filter(|network| {
            let address = format!("2001:db8:1:{network:x}::1").parse().unwrap();
            addresses.may_upgrade(address, 0)
        });
        assert_eq!(upgrades.count(), 80);
    }

    #[test]
    fn the_largest_number_means_any_number() {
        let addresses = Arc::new(AddressLimits::new(&Settings {
            max_connections_per_address: usize::MAX,
            ..Settings::default()
        }));
        let address = "2001:db8::1".parse().unwrap();
        for phase in [Phase::Http, Phase::WebSocket] {
            assert!(addresses.take(address, phase, 0).is_ok());
        }
    }

    #[test]
    fn loopback_is_never_counted() {
        let addresses = addresses();
        for text in ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"] {
            for _ in 0..50 {
                assert!(
                    addresses
                        .take(text.parse().unwrap(), Phase::Http, 0)
                        .unwrap()
                        .is_none()
                );
                assert!(addresses.may_upgrade(text.parse().unwrap(), 0));
            }
        }
        assert!(addresses.usage.is_empty());
    }

    #[test]
    fn one_address_gets_an_eighth_of_the_http_sockets() {
        let addresses = Arc::new(AddressLimits::new(&Settings {
            max_connections: 16,
            ..Settings::default()
        }));
        let take = |text: &str, phase| addresses.take(text.parse().unwrap(), phase, 0);
        let limit = (16 + RESERVED_HTTP_SOCKETS) / 8;
        let held: Vec<_> = (0..limit)
            .map(|_| take("192.0.2.1", Phase::Http).unwrap())
            .collect();
        assert!(take("192.0.2.1", Phase::Http).is_err());
        assert!(take("192.0.2.1", Phase::WebSocket).is_ok());
        assert!(take("192.0.2.2", Phase::Http).is_ok());
        drop(held);
        assert!(take("192.0.2.1", Phase::Http).is_ok());
    }

    #[test]
    fn upgrades_have_a_rate_and_quiet_clients_are_forgotten() {
        let addresses = addresses();
        let address = "192.0.2.1".parse().unwrap();
        assert_eq!(
            (0..20)
                .filter(|_| addresses.may_upgrade(address, 0))
                .count(),
            10
        );
        addresses.forget_idle(5_000);
        assert_eq!(addresses.usage.len(), 1);
        addresses.forget_idle(11_000);
        assert!(addresses.usage.is_empty());
    }

    #[test]
    fn trusted_networks_cover_mapped_addresses() {
        let addresses = addresses();
        assert!(addresses.is_trusted("::ffff:10.1.2.3".parse().unwrap()));
        assert!(!addresses.is_trusted("192.0.2.1".parse().unwrap()));
    }
}
