//! The settings of `--nearby`, which introduces peers of the same network to each other, and the
//! lookup of the network that an IP address belongs to.
//!
//! An address maps to a [`Place`]: its network and, if known, its internet provider. Trackers with
//! the same files give an address the same place, so the nodes of a cluster can compare places
//! without exchanging addresses.

mod groups;
mod providers;

use std::net::IpAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use sha2::{Digest as _, Sha256};

use self::groups::Groups;
use self::providers::Providers;
use crate::settings::nat64;

/// How the tracker treats peers of the same network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Nearby {
    /// Offers go to random peers
    Off,
    /// Most offers go to peers of the same network, and the rest to anybody
    Prefer,
    /// Peers of different networks never meet, and do not count each other
    Only,
}

/// Which peers meet first. Field docs are the help texts.
#[derive(Debug, Clone, Args)]
#[group(skip)]
#[non_exhaustive]
pub struct NearbySettings {
    /// Introduce peers of the same network to each other
    ///
    /// A network is one IPv4 address or one IPv6 /64
    #[arg(
        long,
        env = "EASYPEERS_NEARBY",
        value_name = "MODE",
        default_value = "off",
        ignore_case = true,
        global = true
    )]
    pub nearby: Nearby,

    /// File with address ranges that count as one network: on each line a name, then its ranges
    #[arg(
        long,
        env = "EASYPEERS_NEARBY_NETWORKS",
        value_name = "FILE",
        global = true
    )]
    pub nearby_networks: Option<PathBuf>,

    /// MMDB file with the provider (ASN) of each address, from MaxMind, DB-IP or IPinfo
    ///
    /// With --nearby prefer, peers of the same provider come second. With only, a provider counts
    /// as one network
    #[arg(
        long,
        env = "EASYPEERS_NEARBY_DATABASE",
        value_name = "FILE",
        global = true
    )]
    pub nearby_database: Option<PathBuf>,
}

/// Identifies an IP address, a named group of address ranges, or a provider. It is a hash, and part
/// of the wire format between the nodes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Network(NonZeroU64);

impl Network {
    /// Hashes a name. `kind` keeps addresses, groups and providers with the same bytes apart.
    fn named(kind: &str, name: &[u8]) -> Self {
        let hash = Sha256::new().chain_update(kind).chain_update(name);
        let mut bits = [0; 8];
        bits.copy_from_slice(&hash.finalize()[..8]);
        Self(NonZeroU64::new(u64::from_be_bytes(bits)).unwrap_or(NonZeroU64::MIN))
    }

    /// Returns `None` for 0, which stands for no network.
    pub(crate) fn from_bits(bits: u64) -> Option<Self> {
        NonZeroU64::new(bits).map(Self)
    }

    pub(crate) const fn to_bits(self) -> u64 {
        self.0.get()
    }
}

/// The network and the internet provider of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) network: Network,
    pub(crate) provider: Option<Network>,
}

/// A file that cannot be used.
#[derive(Debug)]
pub(super) struct Unusable {
    pub(super) flag: &'static str,
    pub(super) path: PathBuf,
    pub(super) error: std::io::Error,
}

/// The contents of `--nearby-networks` and `--nearby-database`.
#[derive(Debug, Default)]
pub(crate) struct Places {
    groups: Option<Groups>,
    providers: Option<Providers>,
}

impl Places {
    pub(super) fn load(settings: &NearbySettings) -> Result<Self, Unusable> {
        let (networks, database) = (&settings.nearby_networks, &settings.nearby_database);
        Ok(Self {
            groups: read("--nearby-networks", networks.as_deref(), Groups::read)?,
            providers: read("--nearby-database", database.as_deref(), Providers::read)?,
        })
    }

    /// The place of a client. Its network is its group of `--nearby-networks`, or else its IPv4
    /// address or IPv6 /64.
    ///
    /// With [`Nearby::Only`], the client's provider counts as its network, unless its address is in
    /// a group of `--nearby-networks`.
    pub(crate) fn locate(&self, address: IpAddr, mode: Nearby) -> Place {
        let (seen, address) = (address.to_canonical(), nat64::unwrap(address));
        let group = self
            .groups
            .as_ref()
            .and_then(|groups| groups.of(address).or_else(|| groups.of(seen)));
        let provider = (self.providers.as_ref())
            .and_then(|providers| providers.of(address))
            .map(|number| Network::named("provider ", &number.to_be_bytes()));
        let widened = group.or_else(|| provider.filter(|_| mode == Nearby::Only));
        let network = widened.unwrap_or_else(|| match address {
            IpAddr::V4(address) => Network::named("address ", &address.octets()),
            IpAddr::V6(address) => Network::named("address ", &address.octets()[..8]),
        });
        Place { network, provider }
    }
}

fn read<T>(
    flag: &'static str,
    path: Option<&Path>,
    parse: fn(&Path) -> std::io::Result<T>,
) -> Result<Option<T>, Unusable> {
    let Some(path) = path else { return Ok(None) };
    parse(path).map(Some).map_err(|error| Unusable {
        flag,
        path: path.to_owned(),
        error,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(address: &str) -> Network {
        let address = address.parse().unwrap();
        Places::default().locate(address, Nearby::Prefer).network
    }

    #[test]
    fn a_network_is_an_ipv4_address_or_an_ipv6_64() {
        assert_eq!(network("192.0.2.1"), network("::ffff:192.0.2.1"));
        assert_eq!(network("192.0.2.1"), network("64:ff9b::192.0.2.1"));
        assert_ne!(network("192.0.2.1"), network("192.0.2.2"));
        assert_eq!(network("2001:db8:1:2::1"), network("2001:db8:1:2:f::9"));
        assert_ne!(network("2001:db8:1:2::1"), network("2001:db8:1:3::1"));
    }

    #[test]
    fn nodes_of_every_release_give_an_address_the_same_number() {
        assert_eq!(network("192.0.2.1").to_bits(), 0x4f4b_4c0a_ad1c_bea6);
    }
}
