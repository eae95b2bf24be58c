//! A set of IP networks that is quick to search, for settings such as `--deny-address` and
//! `--trusted-proxy`. This file also has the strict parser for `--deny-address` and
//! `--nearby-networks`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;

use crate::settings::nat64;

/// A set of IP addresses. An IPv4-mapped address such as `::ffff:192.0.2.7` counts as its IPv4
/// address.
#[derive(Debug, Clone, Default)]
pub(crate) struct Networks {
    /// Sorted, and without overlaps.
    networks: Arc<[IpNet]>,
}

impl Networks {
    pub(crate) fn new(networks: &[IpNet]) -> Self {
        let mut networks = networks.to_vec();
        networks.sort_by_cached_key(|network| (network.network(), network.prefix_len()));
        networks.dedup_by(|later, earlier| earlier.contains(&*later));
        Self {
            networks: networks.into(),
        }
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let before = self
            .networks
            .partition_point(|network| network.network() <= address);
        let last = self.networks[..before].last();
        last.is_some_and(|network| network.contains(&address))
    }

    /// Whether the set has a client's address, or the IPv4 address that NAT64 has embedded in it.
    pub(crate) fn contains_client(&self, address: IpAddr) -> bool {
        self.contains(address) || self.contains(nat64::unwrap(address))
    }
}

/// Parses an address or a network. The error continues a sentence that begins with the quoted text.
///
/// Mistakes get a suggestion but are never corrected, because a wrong guess would lock out the
/// wrong clients.
pub(crate) fn denied(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    match parse(text) {
        Some(network) if network == network.trunc() => Ok(network),
        Some(network) => Err(format!(
            "is not the start of its network; did you mean {}, or only {}?",
            network.trunc(),
            network.addr()
        )),
        None => Err(format!("is not an IP address or a network; {}", cure(text))),
    }
}

/// Parses an address or CIDR notation. An IPv4-mapped network becomes its IPv4 network.
fn parse(text: &str) -> Option<IpNet> {
    let Some((address, length)) = text.split_once('/') else {
        return Some(text.parse::<IpAddr>().ok()?.to_canonical().into());
    };
    let (address, length): (IpAddr, u8) = (address.parse().ok()?, length.parse().ok()?);
    match (address, address.to_canonical()) {
        (IpAddr::V6(_), mapped @ IpAddr::V4(_)) => IpNet::new(mapped, length.checked_sub(96)?).ok(),
        _ => IpNet::new(address, length).ok(),
    }
}

/// The advice for a text that is not an address or a network.
fn cure(text: &str) -> String {
    let words: Vec<_> = text
        .split(|c: char| c.is_whitespace() || c == ';')
        .collect();
    let words: Vec<_> = words.into_iter().filter(|word| !word.is_empty()).collect();
    let address = text
        .split_once('/')
        .map(|(address, _)| address.parse::<IpAddr>());
    if let Some(network) = meant(text) {
        match network.prefix_len() == network.max_prefix_len() {
            true => format!("did you mean {}?", network.addr()),
            false => format!("did you mean {}?", network.trunc()),
        }
    } else if words.len() > 1 && words.iter().all(|word| parse(word).is_some()) {
        format!("did you mean {}?", words.join(","))
    } else if let Some(Ok(address)) = address {
        let most = IpNet::from(address).max_prefix_len();
        format!("the number after the slash must be from 0 to {most}")
    } else if text.contains("://") || text.rsplit_once('.').is_some_and(is_top_level_domain) {
        "to refuse the pages of a website, use --deny-origin".to_owned()
    } else {
        "use one such as 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32".to_owned()
    }
}

fn is_top_level_domain((_, last): (&str, &str)) -> bool {
    last.len() > 1 && last.chars().all(char::is_alphabetic)
}

/// Guesses the network from notations that we do not accept: with a port, brackets, quotes, a
/// netmask, leading zeros or wildcards.
fn meant(text: &str) -> Option<IpNet> {
    let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip().to_canonical().into());
    let bare = || parse(&text.replace(['[', ']', '"', '\'', ' '], ""));
    let with_mask = || {
        let (address, mask) = text.split_once(['/', ' '])?;
        let mask: Ipv4Addr = mask.parse().ok()?;
        IpNet::with_netmask(address.parse().ok()?, mask.into()).ok()
    };
    let with_wildcards = || {
        let parts = text.trim_end_matches(['*', 'x', '.']).split('.');
        let parts: Vec<u8> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
        let mut octets = [0; 4];
        octets.get_mut(..parts.len())?.copy_from_slice(&parts);
        IpNet::new(octets.into(), 8 * parts.len() as u8).ok()
    };
    (with_port().or_else(bare).or_else(with_mask)).or_else(with_wildcards)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn addresses_and_networks_are_read() {
        for (text, network) in [
            (" 192.0.2.7 ", "192.0.2.7/32"),
            ("192.0.2.0/24", "192.0.2.0/24"),
            ("2001:DB8::/32", "2001:db8::/32"),
            ("::ffff:192.0.2.7", "192.0.2.7/32"),
            ("::ffff:192.0.2.0/120", "192.0.2.0/24"),
            ("0.0.0.0/0", "0.0.0.0/0"),
        ] {
            assert_eq!(denied(text).unwrap().to_string(), network);
        }
    }

    #[test]
    fn a_malformed_one_gets_a_correction() {
        for (text, cure) in [
            ("192.0.2.7/24", "mean 192.0.2.0/24, or only 192.0.2.7?"),
            ("192.0.2.7:443", "mean 192.0.2.7?"),
            ("[2001:db8::1]:443", "mean 2001:db8::1?"),
            ("[2001:db8::1]", "mean 2001:db8::1?"),
            ("192.0.2.0 / 24", "mean 192.0.2.0/24?"),
            ("192.0.2.0/255.255.255.0", "mean 192.0.2.0/24?"),
            ("192.0.2.*", "mean 192.0.2.0/24?"),
            ("198.51.*.*", "mean 198.51.0.0/16?"),
            ("192.0.2", "mean 192.0.2.0/24?"),
            ("192.000.002.007", "mean 192.0.2.7?"),
            ("192.0.2.1 192.0.2.2", "mean 192.0.2.1,192.0.2.2?"),
            ("192.0.2.0/33", "from 0 to 32"),
            ("2001:db8::/129", "from 0 to 128"),
            ("example.org", "--deny-origin"),
            ("https://example.org", "--deny-origin"),
            ("192.0.2.256", "2001:db8::/32"),
            ("192.0.2.1-192.0.2.9", "2001:db8::/32"),
            ("", "2001:db8::/32"),
        ] {
            let error = denied(text).unwrap_err();
            assert!(error.ends_with(cure), "{text}: {error}");
        }
    }

    #[test]
    fn ipv6_networks_and_mapped_addresses_do_not_mix() {
        let set = |text| Networks::new(&[denied(text).unwrap()]);
        let mapped = "::ffff:192.0.2.7".parse().unwrap();
        assert!(set("192.0.2.0/24").contains(mapped) && !set("::/0").contains(mapped));
        assert!(!set("0.0.0.0/0").contains("2001:db8::1".parse().unwrap()));
    }

    proptest! {
        #[test]
        fn the_set_has_what_any_of_its_networks_has(
            list in prop::collection::vec((any::<u8>(), 24..=32_u8), 0..12),
            last: u8,
        ) {
            let address = |last| IpAddr::from([192, 0, 2, last]);
            let network = |(last, length)| IpNet::new(address(last), length).unwrap();
            let list: Vec<_> = list.into_iter().map(network).collect();
            let expected = list.iter().any(|network| network.contains(&address(last)));
            prop_assert_eq!(Networks::new(&list).contains(address(last)), expected);
        }

        #[test]
        fn no_text_causes_a_panic(text in "[0-9a-fx.:/* \\[\\]é]{0,24}") {
            let _ = denied(&text);
        }
    }
}
