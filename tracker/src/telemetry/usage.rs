//! Counts connections, requests, refusals and bytes for each IP address and each web origin, for
//! the admin page.
//!
//! An entry stays while it has a connection, and for an hour after its last use. Clients can invent
//! any number of origins and IPv6 addresses, so of the entries without a connection only the most
//! recent are kept.

use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use dashmap::DashMap;
use ipnet::IpNet;

use crate::settings::nat64;

/// How long an entry without connections is kept.
const IDLE_RETENTION_MS: u64 = 3_600_000;

/// The most entries without connections that a clean-up leaves in a table. They take about a
/// megabyte.
const MAX_IDLE_ENTRIES: usize = 5_000;

/// What an address or an origin has done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// WebSockets that are open now, for signalling or for the fallback.
    pub(crate) connections: u64,
    pub(crate) refusals: u64,
    /// Bytes that its WebSockets for signalling have sent.
    pub(crate) signalling_bytes: u64,
    /// Bytes that the address or origin has sent through the tracker to other peers.
    pub(crate) relayed_bytes: u64,
    /// HTTP requests that were neither health checks nor for a WebSocket.
    pub(crate) requests: u64,
    /// Bytes in the bodies of those requests and of their responses.
    pub(crate) http_bytes: u64,
    /// Bytes of its writes that the store has accepted.
    pub(crate) stored_bytes: u64,
}

/// One of the [`Counts`] that only grow.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Counter {
    Refusals,
    SignallingBytes,
    RelayedBytes,
    Requests,
    HttpBytes,
    StoredBytes,
}

/// The counters of one address or origin. The table holds one `Arc` of the entry and each open
/// connection holds another, so the reference count gives the number of connections.
#[derive(Debug)]
struct Entry<K> {
    key: K,
    used_ms: AtomicU64,
    /// Indexed by [`Counter`].
    counters: [AtomicU64; 6],
}

impl<K> Entry<K> {
    fn add(&self, counter: Counter, amount: u64) {
        self.counters[counter as usize].fetch_add(amount, Relaxed);
    }
}

fn connections<K>(entry: &Arc<Entry<K>>) -> usize {
    Arc::strong_count(entry) - 1
}

#[derive(Debug)]
struct Table<K: Hash + Eq> {
    entries: DashMap<K, Arc<Entry<K>>>,
    /// How many entries may be added before the next clean-up.
    room: AtomicUsize,
}

impl<K: Hash + Eq + Clone> Table<K> {
    fn new() -> Self {
        Self {
            entries: DashMap::new(),
            room: AtomicUsize::new(MAX_IDLE_ENTRIES),
        }
    }

    /// Finds or adds an entry, and marks it as used. A clean-up runs once `room` is used up.
    fn entry(&self, key: K, now_ms: u64) -> Arc<Entry<K>> {
        let mut is_full = false;
        let entry = self.entries.entry(key.clone()).or_insert_with(|| {
            is_full = self.room.fetch_sub(1, Relaxed) == 1;
            Arc::new(Entry {
                key,
                used_ms: AtomicU64::new(now_ms),
                counters: Default::default(),
            })
        });
        let shared = Arc::clone(&entry);
        drop(entry);
        shared.used_ms.store(now_ms, Relaxed);
        if is_full {
            self.tidy(now_ms);
        }
        shared
    }

    /// Removes the entries without connections that are too old, and the least recently used ones
    /// beyond `MAX_IDLE_ENTRIES`.
    fn tidy(&self, now_ms: u64) {
        let mut idle = Vec::new();
        for entry in &self.entries {
            match connections(&entry) {
                0 => idle.push(entry.used_ms.load(Relaxed)),
                _ => entry.used_ms.store(now_ms, Relaxed),
            }
        }
        let mut oldest_ms = now_ms.saturating_sub(IDLE_RETENTION_MS);
        if let Some(last_lost) = idle.len().checked_sub(MAX_IDLE_ENTRIES + 1) {
            oldest_ms = oldest_ms.max(*idle.select_nth_unstable(last_lost).1 + 1);
        }
        self.entries
            .retain(|_, entry| connections(entry) > 0 || entry.used_ms.load(Relaxed) >= oldest_ms);
        // A clean-up visits every entry, so a larger table is cleaned up less often.
        self.room
            .store(MAX_IDLE_ENTRIES.max(self.entries.len() / 4), Relaxed);
    }

    fn list(&self) -> Vec<(K, Counts)> {
        let entries = self.entries.iter().map(|entry| {
            let count = |counter| entry.counters[counter as usize].load(Relaxed);
            let counts = Counts {
                connections: connections(&entry) as u64,
                refusals: count(Counter::Refusals),
                signalling_bytes: count(Counter::SignallingBytes),
                relayed_bytes: count(Counter::RelayedBytes),
                requests: count(Counter::Requests),
                http_bytes: count(Counter::HttpBytes),
                stored_bytes: count(Counter::StoredBytes),
            };
            (entry.key().clone(), counts)
        });
        entries.collect()
    }
}

/// The tables of the tracker's use by IP address and by web origin.
#[derive(Debug)]
pub(crate) struct Usage {
    /// `None` without `--admin-listen`, because nobody could see the table.
    addresses: Option<Table<IpNet>>,
    /// This table always exists, because connections share the text of their origin through it.
    /// Clients that are not browsers have the empty origin.
    origins: Table<Arc<str>>,
}

impl Usage {
    pub(crate) fn new(lists_addresses: bool) -> Self {
        Self {
            addresses: lists_addresses.then(Table::new),
            origins: Table::new(),
        }
    }

    /// Counts a connection until the result is dropped.
    pub(crate) fn visit(&self, address: IpAddr, origin: &str, now_ms: u64) -> Visit {
        let addresses = self.addresses.as_ref();
        Visit {
            address,
            is_cross_origin: false,
            by_address: addresses.map(|table| table.entry(client_network(address), now_ms)),
            by_origin: self.origins.entry(origin.into(), now_ms),
        }
    }

    /// Adds to a counter without an open connection. The origin is `None` for a socket that was
    /// refused before its request.
    pub(crate) fn add(
        &self,
        (address, origin): (IpAddr, Option<&str>),
        counter: Counter,
        amount: u64,
        now_ms: u64,
    ) {
        let Some(addresses) = &self.addresses else {
            return;
        };
        addresses
            .entry(client_network(address), now_ms)
            .add(counter, amount);
        if let Some(origin) = origin {
            self.origins
                .entry(origin.into(), now_ms)
                .add(counter, amount);
        }
    }

    /// Counts bytes that the TURN relay has carried. The relay groups IPv6 clients by their first
    /// 48 bits.
    pub(crate) fn on_turn(&self, address: IpAddr, bytes: u64, now_ms: u64) {
        if let Some(addresses) = &self.addresses {
            let network = IpNet::new_assert(address, if address.is_ipv6() { 48 } else { 32 });
            addresses
                .entry(network, now_ms)
                .add(Counter::RelayedBytes, bytes);
        }
    }

    /// Drops the entries that have been idle for too long.
    pub(crate) fn tidy(&self, now_ms: u64) {
        if let Some(addresses) = &self.addresses {
            addresses.tidy(now_ms);
        }
        self.origins.tidy(now_ms);
    }

    pub(crate) fn addresses(&self) -> Vec<(IpNet, Counts)> {
        self.addresses.as_ref().map(Table::list).unwrap_or_default()
    }

    pub(crate) fn origins(&self) -> Vec<(Arc<str>, Counts)> {
        self.origins.list()
    }
}

/// What counts as one client: an IPv4 address, or an IPv6 /64.
pub(super) fn client_network(address: IpAddr) -> IpNet {
    match nat64::unwrap(address) {
        address @ IpAddr::V6(_) if !address.is_loopback() => IpNet::new_assert(address, 64).trunc(),
        address => address.into(),
    }
}

/// Identifies the client of one open connection, and counts the connection and its bytes.
#[derive(Debug)]
pub(crate) struct Visit {
    address: IpAddr,
    /// Whether the client is a page of another website, to which `--allow-origin` applies.
    pub(crate) is_cross_origin: bool,
    by_address: Option<Arc<Entry<IpNet>>>,
    by_origin: Arc<Entry<Arc<str>>>,
}

impl Visit {
    pub(crate) fn address(&self) -> IpAddr {
        self.address
    }

    /// The client's web origin, which is empty if the client is not a browser.
    pub(crate) fn origin(&self) -> &str {
        &self.by_origin.key
    }

    pub(crate) fn on_signalling(&self, bytes: usize) {
        self.add(Counter::SignallingBytes, bytes);
    }

    pub(crate) fn on_relayed(&self, bytes: usize) {
        self.add(Counter::RelayedBytes, bytes);
    }

    fn add(&self, counter: Counter, bytes: usize) {
        if let Some(by_address) = &self.by_address {
            by_address.add(counter, bytes as u64);
            self.by_origin.add(counter, bytes as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn an_entry_stays_for_an_hour_after_its_last_connection() {
        let usage = Usage::new(true);
        let visit = |text: &str| usage.visit(text.parse().unwrap(), "https://example.org", 0);
        let visits = [visit("2001:db8::1"), visit("2001:db8::2")];
        visits.iter().for_each(|visit| visit.on_relayed(7));
        usage.tidy(2 * IDLE_RETENTION_MS);
        let mut counts = Counts {
            connections: 2,
            relayed_bytes: 14,
            ..Counts::default()
        };
        let network = "2001:db8::/64".parse().unwrap();
        assert_eq!(usage.addresses(), [(network, counts)]);
        drop(visits);
        counts.connections = 0;
        usage.tidy(3 * IDLE_RETENTION_MS);
        assert_eq!(usage.origins(), [("https://example.org".into(), counts)]);
        usage.tidy(3 * IDLE_RETENTION_MS + 1);
        assert!(usage.addresses().is_empty() && usage.origins().is_empty());
    }

    #[test]
    fn invented_names_take_bounded_memory_and_push_out_no_connection() {
        let usage = Usage::new(true);
        let _open = usage.visit(Ipv4Addr::BROADCAST.into(), "open", 0);
        for number in 0..6 * MAX_IDLE_ENTRIES as u32 {
            let (address, origin) = (Ipv4Addr::from_bits(number), number.to_string());
            usage.add(
                (address.into(), Some(&origin)),
                Counter::Refusals,
                1,
                number.into(),
            );
            if number % 999 == 0 {
                let sizes = [usage.addresses().len(), usage.origins().len()];
                assert!(sizes.iter().all(|size| *size <= 2 * MAX_IDLE_ENTRIES + 2));
            }
        }
        let origins = usage.origins();
        for kept in ["open", "29999"] {
            assert!(origins.iter().any(|(origin, _)| &**origin == kept));
        }
    }
}
