//! Finds a client's IP address behind reverse proxies. It is the rightmost entry of
//! `X-Forwarded-For` that is not a trusted proxy.
//!
//! Without `--trusted-proxy` the header is ignored, because anybody can send it. Other headers with
//! a client's address are never believed. They only show that a proxy is set up wrongly.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};

use super::diagnosis::{self, ProxyFault};
use crate::core::address_limits::AddressLimits;
use crate::net::proxy_header::without_zone;

/// The headers in which proxies and CDNs write a single address of a client.
const OTHER_HEADERS: [&str; 4] = [
    "x-real-ip",
    "cf-connecting-ip",
    "true-client-ip",
    "fly-client-ip",
];

/// The other end of a request's socket.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peer(pub(super) IpAddr);

/// The address that a request comes from. `peer` is the other end of the socket.
///
/// Each proxy appends the address from which it got the request, so only entries that trusted
/// proxies have appended can be believed. A malformed entry ends the search at the last trusted
/// proxy.
pub(super) fn client_address(
    addresses: &AddressLimits,
    peer: IpAddr,
    headers: &HeaderMap,
) -> IpAddr {
    let (client, fault) = trace(addresses, peer, headers);
    if let Some(fault) = fault {
        diagnosis::on_proxy_fault(fault, client);
    }
    client
}

/// The client's address, and the reason to think that it is really that of a proxy.
fn trace(
    addresses: &AddressLimits,
    peer: IpAddr,
    headers: &HeaderMap,
) -> (IpAddr, Option<ProxyFault>) {
    let peer = peer.to_canonical();
    let values = headers.get_all("x-forwarded-for").iter().rev();
    let hops = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.rsplit(','));
    let mut client = peer;
    for hop in hops.map(str::trim).filter(|hop| !hop.is_empty()) {
        match (addresses.is_trusted(client), parse(hop)) {
            (true, Some(address)) => client = address,
            (true, None) => return (client, Some(ProxyFault::Unreadable)),
            // Some proxies repeat the client's address.
            (false, Some(address)) if address == client => {}
            (false, _) if client == peer => return (client, Some(ProxyFault::Untrusted)),
            (false, _) => return (client, Some(ProxyFault::SecondProxy)),
        }
    }
    let is_hidden =
        named_elsewhere(headers).any(|named| named != client && !addresses.is_trusted(named));
    let fault = match (client == peer, addresses.is_trusted(client)) {
        // Health checks come straight from trusted networks too, but have no origin.
        (true, true)
            if headers.contains_key(header::ORIGIN) && !headers.contains_key("x-forwarded-for") =>
        {
            Some(ProxyFault::NoHeader)
        }
        _ if !is_hidden => None,
        (true, _) => Some(ProxyFault::OtherHeader),
        (false, _) => Some(ProxyFault::SecondProxy),
    };
    (client, fault)
}

/// The addresses in [`OTHER_HEADERS`], and the first one in `Forwarded` (RFC 7239).
fn named_elsewhere(headers: &HeaderMap) -> impl Iterator<Item = IpAddr> {
    let text = |name| headers.get(name)?.to_str().ok();
    let mut pairs = text("forwarded")
        .into_iter()
        .flat_map(|text| text.split([',', ';']));
    let forwarded = pairs.find_map(|pair| pair.trim().strip_prefix("for="));
    OTHER_HEADERS
        .into_iter()
        .filter_map(text)
        .chain(forwarded)
        .filter_map(parse)
}

/// An address, as proxies write it: perhaps in quotes, with a port, a zone, or IPv6 in brackets.
fn parse(hop: &str) -> Option<IpAddr> {
    let hop = hop.trim_matches('"');
    let address = match hop.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?.0,
        // More than one colon is IPv6 without a port.
        None => match hop.split_once(':') {
            Some((address, port)) if !port.contains(':') => address,
            _ => hop,
        },
    };
    without_zone(address)
        .parse()
        .ok()
        .map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    fn seen(trusted: &[&str], peer: &str, forwarded: &[&str]) -> String {
        let trusted_proxy = trusted.iter().map(|text| text.parse().unwrap()).collect();
        let addresses = AddressLimits::new(&Settings {
            trusted_proxy,
            ..Settings::default()
        });
        let mut headers = HeaderMap::new();
        for value in forwarded {
            headers.append("x-forwarded-for", value.parse().unwrap());
        }
        client_address(&addresses, peer.parse().unwrap(), &headers).to_string()
    }

    #[test]
    fn the_rightmost_untrusted_hop_counts() {
        let local = &["127.0.0.0/8", "10.0.0.0/8"];
        assert_eq!(seen(&[], "127.0.0.1", &["192.0.2.1"]), "127.0.0.1");
        assert_eq!(seen(local, "198.51.100.1", &["192.0.2.1"]), "198.51.100.1");
        assert_eq!(seen(local, "127.0.0.1", &["192.0.2.1"]), "192.0.2.1");
        assert_eq!(
            seen(local, "127.0.0.1", &["203.0.113.9, 192.0.2.1, 10.1.1.1"]),
            "192.0.2.1"
        );
        assert_eq!(
            seen(local, "127.0.0.1", &["203.0.113.9", "192.0.2.1,10.1.1.1"]),
            "192.0.2.1"
        );
        assert_eq!(
            seen(local, "127.0.0.1", &["[2001:db8::1]:443"]),
            "2001:db8::1"
        );
        assert_eq!(seen(local, "127.0.0.1", &["192.0.2.1:5000"]), "192.0.2.1");
        assert_eq!(seen(local, "127.0.0.1", &["garbage"]), "127.0.0.1");
        assert_eq!(seen(local, "::ffff:127.0.0.1", &["192.0.2.1"]), "192.0.2.1");
        assert_eq!(seen(local, "127.0.0.1", &[]), "127.0.0.1");
    }

    #[test]
    fn a_proxy_that_hides_its_clients_is_noticed() {
        use ProxyFault::{NoHeader, OtherHeader, SecondProxy, Unreadable, Untrusted};
        let addresses = AddressLimits::new(&Settings {
            trusted_proxy: vec!["10.0.0.0/8".parse().unwrap()],
            ..Settings::default()
        });
        let (trusted, other) = ("10.0.0.1", "172.17.0.1");
        for (peer, lines, expected) in [
            (trusted, "", None),
            (other, "origin https://a.example", None),
            (
                trusted,
                "x-forwarded-for 192.0.2.1|x-real-ip 192.0.2.1",
                None,
            ),
            (trusted, "x-forwarded-for 192.0.2.1,192.0.2.1", None),
            (
                trusted,
                "x-forwarded-for 192.0.2.1,10.0.0.2|x-real-ip 10.0.0.2",
                None,
            ),
            (
                trusted,
                "x-forwarded-for 10.0.0.1|origin https://a.example",
                None,
            ),
            (other, "x-forwarded-for 192.0.2.1", Some(Untrusted)),
            (
                trusted,
                "x-forwarded-for 192.0.2.1,198.51.100.1",
                Some(SecondProxy),
            ),
            (
                trusted,
                "x-forwarded-for 198.51.100.1|cf-connecting-ip 192.0.2.1",
                Some(SecondProxy),
            ),
            (trusted, "x-real-ip 192.0.2.1", Some(OtherHeader)),
            (other, "x-real-ip 192.0.2.1", Some(OtherHeader)),
            (
                trusted,
                "forwarded proto=https;for=\"[2001:db8::1]\"",
                Some(OtherHeader),
            ),
            (trusted, "origin https://a.example", Some(NoHeader)),
            (trusted, "x-forwarded-for $remote_addr", Some(Unreadable)),
        ] {
            let pairs = lines.split('|').filter_map(|line| line.split_once(' '));
            let headers =
                pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let (_, fault) = trace(&addresses, peer.parse().unwrap(), &headers.collect());
            assert_eq!(fault, expected, "{peer}: {lines}");
        }
    }

    /// If a client's address cannot be read, all clients count as the proxy.
    #[test]
    fn addresses_are_read_as_proxies_write_them() {
        for (written, client) in [
            ("192.0.2.1,", "192.0.2.1"),
            ("192.0.2.1, ,10.1.1.1 ,", "192.0.2.1"),
            ("\"192.0.2.1\"", "192.0.2.1"),
            ("\"[2001:db8::1]:443\"", "2001:db8::1"),
            ("[2001:db8::1]", "2001:db8::1"),
            ("2001:db8::1", "2001:db8::1"),
            ("fe80::1%eth0", "fe80::1"),
            ("[fe80::1%25eth0]:5000", "fe80::1"),
        ] {
            let local = &["127.0.0.0/8", "10.0.0.0/8"];
            assert_eq!(seen(local, "127.0.0.1", &[written]), client, "{written}");
        }
    }
}
