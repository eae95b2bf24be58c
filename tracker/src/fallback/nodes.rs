//! Decides which node of a cluster relays a link of the WebSocket fallback.
//!
//! The two ends of a link may connect to different nodes. So each link's [`Name`] has one *owner*,
//! to which the other nodes forward their sockets.
//!
//! Each node publishes an entry in the engine. The entry is one line of text with a random key in
//! hex, `ws` or `wss`, and the node's address. Other nodes use the key to prove to that node that
//! they belong to the cluster.
//!
//! Owners are chosen by rendezvous hashing, so a node that joins or leaves moves only its own share
//! of the names. The last known list of nodes stays in use while the engine is unreachable.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use easypeers_proto::cluster::NodeId;
use ring::hmac;
use sha2::{Digest as _, Sha256};

use super::{Name, lock};
use crate::settings::Settings;
use crate::settings::networks::Networks;

/// How to reach a node, and the key to authenticate with when forwarding a socket to it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    key: [u8; 32],
    pub(super) is_tls: bool,
    pub(super) address: SocketAddr,
}

/// Prints only the address, so that the key never appears in a log.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
    }
}

impl Entry {
    fn encode(&self) -> String {
        let scheme = if self.is_tls { "wss" } else { "ws" };
        format!("{} {scheme} {}", hex::encode(self.key), self.address)
    }

    /// Parses an entry. Additional fields are ignored, so that later versions can add some.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(bytes).ok()?.split(' ');
        let mut key = [0; 32];
        hex::decode_to_slice(words.next()?, &mut key).ok()?;
        let is_tls = match words.next()? {
            "ws" => false,
            "wss" => true,
            _ => return None,
        };
        let address = words.next()?.parse().ok()?;
        Some(Self {
            key,
            is_tls,
            address,
        })
    }

    /// Creates a *voucher*, which is the header value that tells this entry's node the IP address
    /// of a client that we have admitted. Its HMAC is valid for one link name only.
    pub(super) fn voucher(&self, name: Name, client: IpAddr) -> String {
        let client = client.to_string();
        let tag = hmac::sign(&self.hmac_key(), &vouched(name, &client));
        format!("{client} {}", hex::encode(tag))
    }

    fn hmac_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.key)
    }
}

fn vouched((info_hash, name): Name, client: &str) -> Vec<u8> {
    [&info_hash.as_bytes()[..], &name, client.as_bytes()].concat()
}

/// This node's list of the nodes that carry links. A tracker that is not in a cluster knows no
/// other nodes.
#[derive(Debug)]
pub(crate) struct Nodes {
    /// The id by which peers recognise this tracker. All nodes of a cluster adopt the same one.
    tracker: Mutex<[u8; 8]>,
    /// This node's entry. A node without a TCP address has none, and relays a link only if no other
    /// node responds.
    own: Option<(NodeId, Entry)>,
    others: Mutex<Vec<(NodeId, Entry)>>,
    /// The addresses from which the nodes expect a PROXY header. We assume that all nodes agree.
    proxies: Networks,
}

impl Nodes {
    /// `own` is this node and the address at which the others reach it.
    pub(crate) fn new(settings: &Settings, own: Option<(NodeId, SocketAddr)>) -> Self {
        let entry = |address| Entry {
            key: rand::random(),
            is_tls: settings.is_tls(),
            address,
        };
        let proxies = settings
            .proxy_protocol
            .then(|| Networks::new(&settings.trusted_proxy));
        Self {
            tracker: Mutex::new(rand::random()),
            own: own.map(|(id, address)| (id, entry(address))),
            others: Mutex::default(),
            proxies: proxies.unwrap_or_default(),
        }
    }

    /// The id by which two peers can tell that they use the same tracker.
    pub(crate) fn tracker(&self) -> [u8; 8] {
        *lock(&self.tracker)
    }

    /// What this node publishes in the engine.
    pub(crate) fn own_entry(&self) -> Option<String> {
        self.own.map(|(_, entry)| entry.encode())
    }

    /// Replaces the list of other nodes, and adopts the cluster's id if one is given. Returns how
    /// many entries are valid.
    pub(super) fn update(&self, tracker: Option<[u8; 8]>, entries: &[(NodeId, Vec<u8>)]) -> usize {
        if let Some(tracker) = tracker {
            *lock(&self.tracker) = tracker;
        }
        let decode = |(id, bytes): &(NodeId, Vec<u8>)| Some((*id, Entry::decode(bytes)?));
        let mut others = lock(&self.others);
        *others = entries.iter().filter_map(decode).collect();
        others.len()
    }

    /// The other nodes, as the engine last listed them.
    pub(super) fn others(&self) -> Vec<Entry> {
        lock(&self.others).iter().map(|(_, entry)| *entry).collect()
    }

    /// The nodes that rank above this one for a link name in rendezvous hashing, highest first. The
    /// list is empty if this node is the owner.
    pub(super) fn owners(&self, (info_hash, name): Name) -> Vec<Entry> {
        let score = |id: NodeId| -> [u8; 32] {
            let hash = Sha256::new().chain_update(id.to_bytes());
            hash.chain_update(info_hash)
                .chain_update(name)
                .finalize()
                .into()
        };
        let own = self.own.map(|(id, _)| score(id));
        let others = lock(&self.others).clone().into_iter();
        let scored = others.map(|(id, entry)| (score(id), entry));
        let mut better: Vec<_> = scored.filter(|(score, _)| Some(*score) > own).collect();
        better.sort_unstable_by_key(|(score, _)| std::cmp::Reverse(*score));
        better.into_iter().map(|(_, entry)| entry).collect()
    }

    /// Verifies another node's voucher, and returns the client's IP address from it.
    pub(crate) fn vouched_client(&self, name: Name, voucher: &str) -> Option<IpAddr> {
        let (_, own) = self.own?;
        let (client, tag) = voucher.split_once(' ')?;
        let tag = hex::decode(tag).ok()?;
        hmac::verify(&own.hmac_key(), &vouched(name, client), &tag).ok()?;
        client.parse().ok()
    }

    /// Whether a connection from this address of ours must begin with a PROXY header.
    pub(super) fn needs_proxy_header(&self, local: IpAddr) -> bool {
        self.proxies.contains(local)
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::InfoHash;

    use super::*;

    fn name(number: u8) -> Name {
        (InfoHash::new([1; 20]), [number; 16])
    }

    fn node(id: u64) -> Nodes {
        let address = SocketAddr::from(([10, 0, 0, id as u8], 3000));
        Nodes::new(&Settings::default(), Some((NodeId::new(id), address)))
    }

    #[test]
    fn an_entry_is_a_line_of_text() {
        let line = format!("{} wss [fd00::7]:443", "ab".repeat(32));
        let entry = Entry::decode(line.as_bytes()).unwrap();
        assert_eq!((entry.key, entry.is_tls), ([0xab; 32], true));
        assert_eq!(entry.encode(), line);
        assert_eq!(
            Entry::decode(format!("{line} more").as_bytes()),
            Some(entry)
        );
        for bad in ["", &line[2..], &line.replace("wss", "ftp"), &line[..70]] {
            assert_eq!(Entry::decode(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn all_nodes_agree_on_the_owner_and_each_owns_some_names() {
        let nodes = [1, 2, 3].map(node);
        let entry = |node: &Nodes| (node.own.unwrap().0, node.own_entry().unwrap().into_bytes());
        for node in &nodes {
            let others = nodes.iter().filter(|other| other.own != node.own);
            assert_eq!(node.update(None, &others.map(entry).collect::<Vec<_>>()), 2);
        }
        let mut owners = std::collections::BTreeSet::new();
        for name in (0..30).map(name) {
            let owner = |node: &Nodes| {
                let (_, own) = node.own.unwrap();
                node.owners(name).first().copied().unwrap_or(own)
            };
            assert!(nodes.iter().all(|node| owner(node) == owner(&nodes[0])));
            owners.insert(owner(&nodes[0]).address);
        }
        assert_eq!(owners.len(), 3);
    }

    #[test]
    fn a_voucher_is_valid_for_one_node_name_and_client() {
        let (owner, client) = (node(1), IpAddr::from([192, 0, 2, 1]));
        let voucher = owner.own.unwrap().1.voucher(name(1), client);
        assert_eq!(owner.vouched_client(name(1), &voucher), Some(client));
        assert_eq!(owner.vouched_client(name(2), &voucher), None);
        assert_eq!(node(1).vouched_client(name(1), &voucher), None);
        let altered = voucher.replace("192.0.2.1", "127.0.0.1");
        assert_eq!(owner.vouched_client(name(1), &altered), None);
    }
}
