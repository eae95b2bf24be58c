//! Limits for each client address: open WebSockets, open HTTP sockets, how many WebSockets and requests are new
//! in a second, how many messages all its WebSockets send, and how many offers are relayed for them. For IPv6 that
//! is a /64, and a /48 counts as eight of them. An IPv4 address counts as such even if it is mapped into IPv6.
//! Loopback has no limits, because behind a reverse proxy on this host all clients would count as one.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use dashmap::DashMap;
use easypeers_proto::rate::{Rate, TokenBucket};

use super::allowance::MessageRate;
use crate::settings::Settings;
use crate::settings::networks::Networks;

/// Seconds' worth of upgrades that a client may make at once.
const UPGRADE_BURST: f32 = 10.0;

/// Links through the tracker that one client may have: six, and two more while it exchanges neighbours.
pub(crate) const LINKS_PER_CLIENT: usize = 8;

/// HTTP requests that a client may send for each upgrade. A browser that opens the page asks for about
/// ten files.
const REQUESTS_PER_UPGRADE: f32 = 10.0;

/// Messages that all connections of an address may send, for each that one of them may. A thousand clients
/// of one campus send a hundred a second, and 11,000 when all return at once.
const CONNECTIONS_AT_FULL_RATE: u32 = 10;

/// Peers that a site may have in all swarms, for each connection that one address may have. A campus of a
/// thousand clients has sixty torrents each.
const PEERS_PER_CONNECTION: usize = 60;

/// Sockets that a tracker with all its `--max-connections` still takes, to answer HTTP requests.
pub(crate) const HTTP_RESERVE: usize = 224;

/// As many of these are for this host alone, where health checks come from.
pub(crate) const LOCAL_RESERVE: usize = 16;

/// The part of all sockets that one address may use for HTTP. It takes more than a few addresses to
/// keep others out.
const HTTP_SHARE: usize = 8;
/// How many clients an IPv6 /48 counts as. It has 65,536 networks of /64, and some rented servers come
/// with one.
const SITE_CLIENTS: usize = 8;

/// What counts as one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Client {
    /// An IPv4 address, or the first address of an IPv6 network.
    Address(IpAddr),
    /// A connection from loopback. A proxy on this host may hide many clients behind that address.
    Connection(u64),
    /// The first 48 bits of an IPv6 address, which count as [`SITE_CLIENTS`].
    Site([u16; 3]),
}

impl Client {
    /// The client of a connection.
    pub(crate) fn new(address: IpAddr, connection: u64) -> Self {
        match address.to_canonical().is_loopback() {
            true => Self::Connection(connection),
            false => Self::of(address),
        }
    }

    fn site(address: IpAddr) -> Option<Self> {
        let IpAddr::V6(address) = address.to_canonical() else {
            return None;
        };
        let [a, b, c, ..] = address.segments();
        Some(Self::Site([a, b, c]))
    }

    fn size(self) -> usize {
        match self {
            Self::Site(_) => SITE_CLIENTS,
            Self::Address(_) | Self::Connection(_) => 1,
        }
    }

    fn rate(self, Rate { per_second, burst }: Rate) -> Rate {
        let size = self.size() as f32;
        Rate::new(per_second * size, burst * size)
    }

    fn of(address: IpAddr) -> Self {
        Self::Address(match address.to_canonical() {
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

/// What all connections of a site have together: of an IPv4 address, or of a /48.
#[derive(Debug, Default)]
pub(crate) struct SiteTotals {
    /// Bytes that they draw on the [`Budget`](super::budget::Budget).
    pub(crate) buffered: AtomicI64,
    /// Peers that they announced and did not stop.
    peers: AtomicUsize,
}

#[derive(Debug)]
struct Use {
    /// By [`Phase`].
    open: [usize; 2],
    upgrades: TokenBucket,
    links: TokenBucket,
    requests: TokenBucket,
    messages: TokenBucket,
    offers: TokenBucket,
    totals: Arc<SiteTotals>,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct AddressLimits {
    clients: DashMap<Client, Use>,
    /// By [`Phase`].
    max_open: [usize; 2],
    max_peers: usize,
    upgrade_rate: Rate,
    link_rate: Rate,
    request_rate: Rate,
    message_rate: Rate,
    offer_rate: Rate,
    trusted: Networks,
}

/// One of the connections that an address may have. Dropping it makes room for another.
#[derive(Debug)]
pub(crate) struct Slot {
    addresses: Arc<AddressLimits>,
    client: Client,
    phase: Phase,
    totals: Arc<SiteTotals>,
    /// The same for its /48.
    site: Option<Box<Self>>,
}

impl Slot {
    /// Whether the address may send this many messages more. If so, they are counted.
    pub(crate) fn may_send(&self, now_ms: u64, messages: f32) -> bool {
        let rate = self.addresses.message_rate;
        self.charge(now_ms, messages, rate, |used| &mut used.messages)
    }

    /// The same for the offers of an announce, which are to be relayed.
    pub(crate) fn may_relay(&self, now_ms: u64, offers: f32) -> bool {
        let rate = self.addresses.offer_rate;
        self.charge(now_ms, offers, rate, |used| &mut used.offers)
    }

    pub(crate) fn totals(&self) -> &Arc<SiteTotals> {
        &self.site.as_deref().unwrap_or(self).totals
    }

    /// Whether a connection with this many peers may not add more, because its site has too many.
    pub(crate) fn has_all_peers(&self, peers: usize) -> bool {
        let in_all = self.totals().peers.load(Ordering::Relaxed);
        peers >= PEERS_PER_CONNECTION && in_all >= self.addresses.max_peers
    }

    /// The connection had `before` peers and now has `after`.
    pub(crate) fn count_peers(&self, before: usize, after: usize) {
        let change = after.wrapping_sub(before);
        self.totals().peers.fetch_add(change, Ordering::Relaxed);
    }

    fn charge(
        &self,
        now_ms: u64,
        tokens: f32,
        rate: Rate,
        bucket: fn(&mut Use) -> &mut TokenBucket,
    ) -> bool {
        let now = Duration::from_millis(now_ms);
        let used = self.addresses.clients.get_mut(&self.client);
        let has_any = used.is_none_or(|mut used| {
            bucket(&mut used).charge_if_any(now, self.client.rate(rate), tokens)
        });
        let site = self.site.as_ref().filter(|_| has_any);
        has_any && site.is_none_or(|site| site.charge(now_ms, tokens, rate, bucket))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(mut client) = self.addresses.clients.get_mut(&self.client) {
            let open = &mut client.open[self.phase as usize];
            *open = open.saturating_sub(1);
        }
    }
}

/// The address has as many connections as it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooMany;

impl AddressLimits {
    pub(crate) fn new(settings: &Settings) -> Self {
        let upgrades = settings.max_upgrades_per_second as f32;
        let links = upgrades * LINKS_PER_CLIENT as f32;
        let requests = upgrades * REQUESTS_PER_UPGRADE;
        let messages = settings.max_messages_per_second;
        let messages = MessageRate::new(messages.saturating_mul(CONNECTIONS_AT_FULL_RATE));
        let most = settings.max_connections_per_address;
        let share = (settings.max_connections + HTTP_RESERVE) / HTTP_SHARE;
        Self {
            clients: DashMap::new(),
            max_open: [most.min(share), most],
            // One connection always has its own limit.
            max_peers: (most.saturating_mul(PEERS_PER_CONNECTION))
                .max(settings.max_swarms_per_connection),
            upgrade_rate: Rate::new(upgrades, upgrades * UPGRADE_BURST),
            link_rate: Rate::new(links, links * UPGRADE_BURST),
            request_rate: Rate::new(requests, requests * UPGRADE_BURST),
            message_rate: messages.into(),
            offer_rate: messages.offers(),
            trusted: Networks::new(&settings.trusted_proxy),
        }
    }

    pub(crate) fn is_trusted(&self, address: IpAddr) -> bool {
        self.trusted.contains(address)
    }

    /// Counts one more connection. `Ok(None)` means that the address has no limit, `Err` that it
    /// has too many connections.
    pub(crate) fn take(
        self: &Arc<Self>,
        address: IpAddr,
        phase: Phase,
        now_ms: u64,
    ) -> Result<Option<Slot>, TooMany> {
        let is_proxy = phase == Phase::Http && self.is_trusted(address);
        if is_proxy || address.to_canonical().is_loopback() {
            return Ok(None);
        }
        let site = Client::site(address);
        let site = site.map(|site| self.count(site, phase, None, now_ms));
        let site = site.transpose()?.map(Box::new);
        let slot = self.count(Client::of(address), phase, site, now_ms)?;
        Ok(Some(slot))
    }

    fn count(
        self: &Arc<Self>,
        client: Client,
        phase: Phase,
        site: Option<Box<Slot>>,
        now_ms: u64,
    ) -> Result<Slot, TooMany> {
        let mut entry = self.entry(client, now_ms);
        let open = &mut entry.open[phase as usize];
        if *open >= self.max_open(client, phase) {
            // Dropping the site's slot locks the table again.
            drop(entry);
            return Err(TooMany);
        }
        *open += 1;
        Ok(Slot {
            addresses: Arc::clone(self),
            client,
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
        self.take_token(address, now_ms, self.upgrade_rate, |used| {
            &mut used.upgrades
        })
    }

    /// Whether the address may open one more socket of a fallback link now.
    pub(crate) fn may_link(&self, address: IpAddr, now_ms: u64) -> bool {
        address.to_canonical().is_loopback()
            || self.take_token(address, now_ms, self.link_rate, |used| &mut used.links)
    }

    /// Whether the address may send one more HTTP request now.
    pub(crate) fn may_request(&self, address: IpAddr, now_ms: u64) -> bool {
        if address.to_canonical().is_loopback() {
            return true;
        }
        self.take_token(address, now_ms, self.request_rate, |used| {
            &mut used.requests
        })
    }

    fn take_token(
        &self,
        address: IpAddr,
        now_ms: u64,
        rate: Rate,
        bucket: impl Fn(&mut Use) -> &mut TokenBucket,
    ) -> bool {
        let now = Duration::from_millis(now_ms);
        let take = |client: Client| {
            let mut entry = self.entry(client, now_ms);
            bucket(&mut entry).take(now, client.rate(rate))
        };
        // The site last: a client that is refused does not use up what others there have.
        take(Client::of(address)) && Client::site(address).is_none_or(take)
    }

    fn max_open(&self, client: Client, phase: Phase) -> usize {
        let most = self.max_open[phase as usize];
        match (client, phase) {
            // Two shares: no single site keeps others out either.
            (Client::Site(_), Phase::Http) => most.saturating_mul(2),
            _ => most.saturating_mul(client.size()),
        }
    }

    fn entry(&self, client: Client, now_ms: u64) -> dashmap::mapref::one::RefMut<'_, Client, Use> {
        let now = Duration::from_millis(now_ms);
        self.clients.entry(client).or_insert_with(|| Use {
            open: [0; 2],
            upgrades: TokenBucket::full(now, client.rate(self.upgrade_rate)),
            links: TokenBucket::full(now, client.rate(self.link_rate)),
            requests: TokenBucket::full(now, client.rate(self.request_rate)),
            messages: TokenBucket::full(now, client.rate(self.message_rate)),
            offers: TokenBucket::full(now, client.rate(self.offer_rate)),
            totals: Arc::default(),
        })
    }

    /// Forgets addresses without connections once their burst is available again.
    pub(crate) fn tidy(&self, now_ms: u64) {
        let now = Duration::from_millis(now_ms);
        self.clients.retain(|client, used| {
            used.open != [0; 2]
                || !(used.upgrades).is_full(now, client.rate(self.upgrade_rate))
                || !(used.links).is_full(now, client.rate(self.link_rate))
                || !(used.requests).is_full(now, client.rate(self.request_rate))
                || !(used.messages).is_full(now, client.rate(self.message_rate))
                || !(used.offers).is_full(now, client.rate(self.offer_rate))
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
        assert!(addresses.clients.is_empty());
    }

    #[test]
    fn one_address_gets_an_eighth_of_the_http_sockets() {
        let addresses = Arc::new(AddressLimits::new(&Settings {
            max_connections: 16,
            ..Settings::default()
        }));
        let take = |text: &str, phase| addresses.take(text.parse().unwrap(), phase, 0);
        let most = (16 + HTTP_RESERVE) / 8;
        let held: Vec<_> = (0..most)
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
        addresses.tidy(5_000);
        assert_eq!(addresses.clients.len(), 1);
        addresses.tidy(11_000);
        assert!(addresses.clients.is_empty());
    }

    #[test]
    fn trusted_networks_cover_mapped_addresses() {
        let addresses = addresses();
        assert!(addresses.is_trusted("::ffff:10.1.2.3".parse().unwrap()));
        assert!(!addresses.is_trusted("192.0.2.1".parse().unwrap()));
    }
}
