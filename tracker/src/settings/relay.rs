//! Settings of the built-in STUN and TURN server, and the parsers of their values.
//!
//! An *allocation* is the relay address that a TURN server reserves for one client.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use clap::Args;
use ipnet::IpNet;

use super::values::{count, network, port, size, switch};

/// The port of STUN and TURN (RFC 8489, section 18.6), on all addresses.
const DEFAULT_TURN_LISTEN: &str = "[::]:3478";

/// The settings of `--turn`. The documentation of each field is also its text in `--help`.
#[derive(Debug, Clone, Args)]
#[group(skip)]
#[non_exhaustive]
pub struct RelaySettings {
    /// Run a STUN and TURN server for pages and peers
    ///
    /// It relays for peers that cannot reach each other directly, over UDP and TCP on
    /// --turn-listen, and over TLS on the https port. They find it in /ice.json
    #[arg(long, env = "EASYPEERS_TURN", value_parser = switch, global = true)]
    pub turn: bool,

    /// Address and port of --turn, for UDP and TCP
    ///
    /// Repeatable. A second port lets clients find out what kind of NAT they are behind
    #[arg(long, env = "EASYPEERS_TURN_LISTEN", value_name = "ADDRESS:PORT", value_delimiter = ',',
          default_value = DEFAULT_TURN_LISTEN, value_parser = listen, global = true)]
    pub turn_listen: Vec<SocketAddr>,

    /// IP address at which clients reach --turn, if this host is behind a mapped address
    ///
    /// Repeatable, once for IPv4 and once for IPv6. Default: the host that a client asked for
    /// /ice.json
    #[arg(long, env = "EASYPEERS_PUBLIC_ADDRESS", value_name = "ADDRESS", value_delimiter = ',',
          value_parser = address, global = true)]
    pub public_address: Vec<IpAddr>,

    /// UDP ports from which --turn sends to peers that do not use it themselves, such as
    /// 50000-50999
    ///
    /// Each allocation takes one. Default: any free port
    #[arg(long, env = "EASYPEERS_TURN_PORTS", value_name = "FIRST-LAST", value_parser = ports,
          global = true)]
    pub turn_ports: Option<RangeInclusive<u16>>,

    /// Private network, or address of this host, to which --turn may relay
    ///
    /// Such as 10.0.0.0/8. Every client can then send to every UDP port there. Repeatable. Default:
    /// none
    #[arg(long, env = "EASYPEERS_TURN_ALLOW", value_name = "CIDR", value_delimiter = ',',
          value_parser = network, global = true)]
    pub turn_allow: Vec<IpNet>,

    /// Maximum number of allocations of --turn. A link takes up to three at each end. The file
    /// descriptor limit may allow fewer
    #[arg(long, env = "EASYPEERS_TURN_MAX_ALLOCATIONS", value_name = "N", default_value = "20000",
          value_parser = count, global = true)]
    pub turn_max_allocations: usize,

    /// Maximum number of allocations of one address (for IPv6, of one /48). Loopback has no limit
    #[arg(long, env = "EASYPEERS_TURN_MAX_ALLOCATIONS_PER_ADDRESS", value_name = "N",
          default_value = "1000", value_parser = count, global = true)]
    pub turn_max_allocations_per_address: usize,

    /// Maximum number of bytes a second that --turn relays
    #[arg(long, env = "EASYPEERS_TURN_MAX_RATE", value_name = "BYTES", default_value = "32MiB",
          value_parser = size, global = true)]
    pub turn_max_rate: usize,

    /// Maximum number of bytes a second that --turn relays for one address. Loopback has no limit
    #[arg(long, env = "EASYPEERS_TURN_MAX_RATE_PER_ADDRESS", value_name = "BYTES",
          default_value = "4MiB", value_parser = size, global = true)]
    pub turn_max_rate_per_address: usize,
}

fn listen(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    text.parse()
        .map_err(|_| match port(text.trim_start_matches(':')) {
            Ok(port) => format!("is not an address with a port; did you mean [::]:{port}?"),
            Err(_) => {
                format!("is not an address with a port; use one such as {DEFAULT_TURN_LISTEN}")
            }
        })
}

fn address(text: &str) -> Result<IpAddr, String> {
    let bare = text.trim().trim_start_matches('[').trim_end_matches(']');
    match bare.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) if !address.is_unspecified() && !address.is_multicast() => Ok(address),
        _ => Err("is not the IP address of a host; use one such as 203.0.113.7".to_owned()),
    }
}

fn ports(text: &str) -> Result<RangeInclusive<u16>, String> {
    let bounds = text.split_once('-').or_else(|| text.split_once(".."));
    match bounds.map(|(first, last)| (port(first), port(last))) {
        Some((Ok(first @ 1..), Ok(last))) if first <= last => Ok(first..=last),
        _ => Err("is not a range of ports; use one such as 50000-50999".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_values_are_refused_with_an_example() {
        assert_eq!(ports("50000 - 50999"), Ok(50_000..=50_999));
        for bad in ["", "50000", "0-9", "9-8", "1-65536"] {
            assert!(ports(bad).unwrap_err().contains("50000-50999"), "{bad}");
        }
        assert_eq!(address("::ffff:192.0.2.1"), Ok([192, 0, 2, 1].into()));
        for bad in ["example.org", "0.0.0.0", "192.0.2.1:3478", "224.0.0.1"] {
            assert!(address(bad).is_err(), "{bad}");
        }
        assert!(listen("3479").unwrap_err().ends_with("[::]:3479?"));
    }
}
