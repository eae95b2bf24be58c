//! Finds the IPv4 address of a client that reaches the tracker through a NAT64 translator.
//!
//! The translator embeds that address in an IPv6 prefix (RFC 6052). Without unwrapping, all its
//! clients would count as one /64, with one set of limits.

use std::net::{IpAddr, Ipv4Addr};

/// The address by which a client is counted, located and denied. An IPv4-mapped address becomes
/// IPv4, and so does one in `64:ff9b::/96` or in a /96 of `64:ff9b:1::/48` (RFC 8215).
///
/// An embedded loopback address stays as it is, because loopback has no limits.
pub(crate) fn unwrap(address: IpAddr) -> IpAddr {
    if let IpAddr::V6(v6) = address
        && let [0x64, 0xff9b, 0, 0, 0, 0, ..] | [0x64, 0xff9b, 1, _, 0, 0, ..] = v6.segments()
    {
        let embedded = Ipv4Addr::from_bits(v6.to_bits() as u32);
        if !embedded.is_loopback() && !embedded.is_unspecified() {
            return embedded.into();
        }
    }
    address.to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_prefixes_of_nat64_are_unwrapped() {
        let unwrapped = |text: &str| unwrap(text.parse().unwrap()).to_string();
        for prefix in ["", "::ffff:", "64:ff9b::", "64:ff9b:1:fffe::"] {
            assert_eq!(unwrapped(&format!("{prefix}192.0.2.33")), "192.0.2.33");
        }
        for other in [
            "2001:db8::c000:221",
            "64:ff9b::7f00:1",
            "64:ff9b:1:c000:2:2100::",
        ] {
            assert_eq!(unwrapped(other), other);
        }
    }
}
