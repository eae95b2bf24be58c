//! Chooses and sorts the local IP addresses that a native peer offers as ICE host candidates for
//! its WebRTC links.
//!
//! We cannot bind a wildcard address, because a host candidate gets the address of its socket. A
//! machine may have dozens of addresses, mostly on container bridges, so only the best few are
//! used. Addresses from which a tracker was reached come first.
//!
//! It also notices when the best address has changed, so that offers without it can be replaced.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use super::{LinkError, LinkOptions};
use crate::open_files;

/// The limit on local addresses. Each one costs a socket and a candidate for every link.
const MAX_ADDRESSES: usize = 8;

/// How many of the addresses from which a tracker was reached are remembered.
const MAX_REACHED_ADDRESSES: usize = 4;

/// The name prefixes of interfaces that lead only to local containers and virtual machines. The
/// last three are those of Windows.
const VIRTUAL_INTERFACE_PREFIXES: [&str; 17] = [
    "br-",
    "bridge",
    "cali",
    "cni",
    "docker",
    "flannel",
    "incusbr",
    "lxcbr",
    "lxdbr",
    "podman",
    "vboxnet",
    "veth",
    "virbr",
    "vmnet",
    "vEthernet",
    "VirtualBox",
    "VMware",
];

/// An address of this machine, and the name of its interface.
type Found = (IpAddr, String);

/// The addresses of one peer.
#[derive(Debug)]
pub(super) struct Addresses {
    /// The addresses that the application asked for. An empty list allows all, and `0.0.0.0` or
    /// `::` allows all of its family.
    asked: Vec<IpAddr>,
    wants_loopback: bool,
    /// The addresses that have reached a tracker, the latest first.
    reached: Vec<IpAddr>,
    /// The addresses of the latest connection.
    latest: Vec<IpAddr>,
    /// The addresses common to all connections made since the offers were last declared outdated,
    /// or `None` if no connection was made since then.
    common: Option<Vec<IpAddr>>,
}

impl Addresses {
    pub(super) fn new(options: &LinkOptions) -> Self {
        Self {
            asked: options.bind.clone(),
            wants_loopback: options.loopback,
            reached: Vec::new(),
            latest: Vec::new(),
            common: None,
        }
    }

    /// The addresses for a new connection, the best first.
    pub(super) fn for_connection(&mut self) -> Result<Vec<IpAddr>, LinkError> {
        let now = self.now()?;
        let common = self.common.get_or_insert_with(|| now.clone());
        common.retain(|address| now.contains(address));
        self.latest.clone_from(&now);
        Ok(now)
    }

    /// The addresses of the latest connection.
    pub(super) fn latest(&self) -> &[IpAddr] {
        &self.latest
    }

    /// Notes that a tracker was reached from this address. Returns whether the offers made so far
    /// lack the address that is now best, and are therefore outdated.
    pub(super) fn reached_tracker_from(&mut self, address: IpAddr) -> bool {
        self.reached.retain(|other| *other != address);
        self.reached.insert(0, address);
        self.reached.truncate(MAX_REACHED_ADDRESSES);
        let now = self.now().unwrap_or_default();
        let lacks =
            |common: &mut Vec<IpAddr>| now.first().is_some_and(|best| !common.contains(best));
        self.common.take_if(lacks).is_some()
    }

    /// The addresses that a connection would get now.
    pub(super) fn now(&self) -> Result<Vec<IpAddr>, LinkError> {
        if !self.asked.is_empty() && !self.asked.iter().any(IpAddr::is_unspecified) {
            return Ok(self.choose(&[]));
        }
        let mut found = match listed() {
            Ok(found) => found,
            Err(error) => return Err(open_files::cause_of(&error).unwrap_or(LinkError::NoAddress)),
        };
        found.retain(|(address, _)| !is_tentative(*address));
        Ok(self.choose(&found))
    }

    /// Picks the best addresses among those that the application asked for and those `found` on
    /// this machine.
    ///
    /// Addresses that have reached a tracker come first. They are followed by those asked for by
    /// name, loopback, and the rest, with container bridges last.
    fn choose(&self, found: &[Found]) -> Vec<IpAddr> {
        let is_wanted = |address: IpAddr| {
            let any = match address {
                IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            is_usable(address) && (self.asked.is_empty() || self.asked.contains(&any))
        };
        let (loopback, routable): (Vec<&Found>, Vec<&Found>) = (found.iter())
            .filter(|(address, _)| is_wanted(*address))
            .partition(|(address, _)| address.is_loopback());
        // Loopback is used if a tracker runs on this machine, or if there is no other address, in
        // which case all peers are local. IPv6 loopback is used only if there is no IPv4 loopback.
        let loopback = loopback.iter().map(|(address, _)| *address);
        let loopback = loopback.min_by_key(IpAddr::is_ipv6);
        let loopback = loopback.filter(|_| self.wants_loopback || routable.is_empty());
        let mut best_first: Vec<usize> = (0..routable.len()).collect();
        best_first.sort_by_key(|at| {
            let (address, name) = routable[*at];
            let on_interface = || routable.iter().filter(|(_, other)| other == name);
            let is_uplink = on_interface().any(|(other, _)| self.reached.contains(other));
            let is_bridge = VIRTUAL_INTERFACE_PREFIXES
                .iter()
                .any(|start| name.starts_with(start));
            // An interface's further addresses of the same family come later, because IPv6 adds a
            // temporary address every day.
            let first = on_interface().find(|(other, _)| other.is_ipv4() == address.is_ipv4());
            let is_further = first.is_some_and(|(first, _)| first != address);
            (is_bridge && !is_uplink, is_further, !is_uplink)
        });
        let asked = self
            .asked
            .iter()
            .filter(|address| !address.is_unspecified());
        let others = best_first.into_iter().map(|at| routable[at].0);
        let mut all: Vec<IpAddr> = Vec::new();
        for address in asked.copied().chain(loopback).chain(others) {
            if !all.contains(&address) {
                all.push(address);
            }
        }
        all.sort_by_key(|address| {
            let reached = self.reached.iter().position(|other| other == address);
            reached.unwrap_or(MAX_REACHED_ADDRESSES)
        });
        all.truncate(MAX_ADDRESSES);
        all
    }
}

/// The addresses that the system lists.
#[cfg(not(windows))]
fn listed() -> io::Result<Vec<Found>> {
    let interfaces = rtc::shared::ifaces::ifaces()?.into_iter();
    let found = interfaces.filter_map(|interface| Some((interface.addr?.ip(), interface.name)));
    Ok(found.collect())
}

/// The addresses that the system lists. On Windows, `rtc` leaves the names of the interfaces empty.
#[cfg(windows)]
fn listed() -> io::Result<Vec<Found>> {
    let interfaces = if_addrs::get_if_addrs()?.into_iter();
    Ok(interfaces
        .map(|interface| (interface.ip(), interface.name))
        .collect())
}

/// Excludes unspecified and link-local addresses. A link-local address means nothing to another
/// machine without its zone.
fn is_usable(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => !v4.is_link_local() && !v4.is_unspecified(),
        IpAddr::V6(v6) => !v6.is_unicast_link_local() && !v6.is_unspecified(),
    }
}

/// Whether the system lists this address although it cannot be bound yet (RFC 4862, section 5.4).
/// An unplugged interface stays in that state. Windows does this for IPv4 too.
fn is_tentative(address: IpAddr) -> bool {
    let is_refused = |error: io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    is_usable(address) && UdpSocket::bind((address, 0)).is_err_and(is_refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn on(name: &str, texts: &[&str]) -> Vec<Found> {
        let addresses = all(texts).into_iter();
        addresses
            .map(|address| (address, name.to_owned()))
            .collect()
    }

    fn addresses(asked: &[&str], wants_loopback: bool, reached: &[&str]) -> Addresses {
        Addresses {
            asked: all(asked),
            wants_loopback,
            reached: all(reached),
            latest: Vec::new(),
            common: None,
        }
    }

    /// Eight interfaces whose names start like this.
    fn eight(start: &str) -> Vec<Found> {
        let one = |net| on(&format!("{start}{net}"), &[&format!("172.2{net}.0.1")]);
        (0..8).flat_map(one).collect()
    }

    /// Other hosts can do nothing with it, and ask TURN servers for permissions in vain.
    #[test]
    fn loopback_is_used_with_a_tracker_there_or_where_all_peers_must_be() {
        let host = ["127.0.0.1", "192.0.2.1", "::1", "2001:db8::1", "fe80::1"];
        let routable = ["192.0.2.1", "2001:db8::1"];
        let with_loopback = ["127.0.0.1", "192.0.2.1", "2001:db8::1"];
        for (asked, interfaces, wants_loopback, expected) in [
            (&[][..], &host[..], false, &routable[..]),
            (&[], &host, true, &with_loopback),
            (&["0.0.0.0"], &host, false, &["192.0.2.1"]),
            // There is no other address, so there are no peers elsewhere.
            (&[], &["127.0.0.1", "::1"], false, &["127.0.0.1"]),
            (&[], &["::1"], false, &["::1"]),
            // The user wants it.
            (&["127.0.0.1"], &host, false, &["127.0.0.1"]),
        ] {
            // As through a proxy on this machine.
            let addresses = addresses(asked, wants_loopback, &["127.0.0.1"]);
            let chosen = addresses.choose(&on("eth0", interfaces));
            assert_eq!(chosen, all(expected), "{asked:?} of {interfaces:?}");
        }
    }

    #[test]
    fn the_address_that_reached_a_tracker_comes_first_and_its_interface_next() {
        let host = [eight("net"), on("eth0", &["192.0.2.1", "2001:db8::1"])].concat();
        let chosen = addresses(&[], false, &["2001:db8::1"]).choose(&host);
        assert_eq!(
            chosen[..3],
            all(&["2001:db8::1", "192.0.2.1", "172.20.0.1"])
        );
        assert_eq!(chosen.len(), MAX_ADDRESSES);
    }

    #[test]
    fn neither_bridges_nor_temporary_addresses_crowd_out_a_vpn() {
        let temporary = (1..=9).flat_map(|day| on("eth0", &[&format!("2001:db8::{day}")]));
        let host = [eight("br-"), temporary.collect(), on("wg0", &["10.8.0.2"])].concat();
        let chosen = addresses(&[], false, &[]).choose(&host);
        assert_eq!(
            chosen[..3],
            all(&["2001:db8::1", "10.8.0.2", "2001:db8::2"])
        );
    }

    #[test]
    fn the_virtual_adapters_of_windows_do_not_crowd_out_a_vpn() {
        for start in [
            "vEthernet (WSL) ",
            "VirtualBox Host-Only Network #",
            "VMware Network Adapter VMnet",
        ] {
            let host = [eight(start), on("Tailscale", &["100.64.0.2"])].concat();
            let chosen = addresses(&[], false, &[]).choose(&host);
            assert_eq!(chosen[..1], all(&["100.64.0.2"]), "{start}");
        }
    }

    #[test]
    fn offers_are_outdated_once_and_only_if_they_lack_the_best_address() {
        let mut addresses = addresses(&["192.0.2.1", "192.0.2.2"], false, &[]);
        let [first, second] = [addresses.asked[0], addresses.asked[1]];
        addresses.for_connection().unwrap();
        assert!(!addresses.reached_tracker_from(second), "they have it");
        addresses.common = Some(vec![second]);
        addresses.for_connection().unwrap();
        assert!(addresses.reached_tracker_from(first));
        assert!(!addresses.reached_tracker_from(first));
    }
}
