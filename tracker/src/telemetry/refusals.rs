//! Records the clients that the tracker has recently refused, for the list on the admin page and
//! for the log.
//!
//! Clients decide how many refusals there are. So the list drops its oldest entry when it is full,
//! and the log gets only a few lines a minute for each address, and for all addresses together.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::net::IpAddr;

use easypeers_proto::InfoHash;
use ipnet::IpNet;

use super::usage::client_network;
use crate::settings::access::Denial;

/// The most entries in the list. One takes at most 600 bytes, unless the operator has written a
/// long message for denied clients.
const MAX_LISTED_REFUSALS: usize = 1_000;

/// A refusal that equals one of this many latest entries only raises that entry's count. So a
/// client that keeps retrying does not push other entries out.
const MERGE_WINDOW_ENTRIES: usize = 32;

const LOG_WINDOW_MS: u64 = 60_000;
const MAX_LINES_PER_ADDRESS: usize = 10;
const MAX_LINES_IN_TOTAL: usize = 60;

/// What a client was refused, and why.
#[derive(Debug, Clone)]
pub(crate) struct Refusal<'a> {
    /// A fixed code for the reason. Most codes are also labels of the metric that counts the
    /// refusal.
    pub(crate) reason: &'static str,
    /// What the client was told. It never contains text that the client has sent.
    pub(crate) message: Cow<'a, str>,
    pub(crate) info_hash: Option<InfoHash>,
}

impl<'a> Refusal<'a> {
    pub(crate) fn new(reason: &'static str, message: impl Into<Cow<'a, str>>) -> Self {
        Self {
            reason,
            message: message.into(),
            info_hash: None,
        }
    }

    pub(crate) fn about(self, info_hash: Option<InfoHash>) -> Self {
        Self { info_hash, ..self }
    }
}

impl From<Denial> for Refusal<'static> {
    fn from(denial: Denial) -> Self {
        match denial {
            Denial::Address => {
                Self::new("denied_address", "this tracker does not serve your address")
            }
            Denial::Origin => Self::new(
                "denied_origin",
                "this tracker does not serve pages of your origin",
            ),
        }
    }
}

/// The setting that causes the refusals with this reason, if one does.
pub(crate) fn setting(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "denied_address" => "--deny-address",
        "denied_origin" => "--deny-origin",
        "origin" => "--allow-origin",
        "denied" => "--deny-file",
        "not_allowed" => "--allow-file",
        "token" | "bad_token" => "--token-key",
        "protocol" => "--protocols",
        "connection_limit" => "--max-connections",
        "address_limit" => "--max-connections-per-address",
        "rate" => "--max-upgrades-per-second",
        "rate_limit" => "--max-messages-per-second",
        "swarm_limit" => "--max-swarms",
        "connection_swarm_limit" => "--max-swarms-per-connection",
        "budget" => "--fallback-budget",
        "address_full" => "--store-max-per-address",
        "document_full" => "--store-max-document",
        "store_full" => "--store-max-size",
        _ => return None,
    })
}

/// An entry of the list.
#[derive(Debug, Clone)]
pub(crate) struct Listed {
    /// When the refusal last happened, on the server's clock.
    pub(crate) at_ms: u64,
    pub(crate) count: u64,
    pub(crate) address: IpAddr,
    /// The web origin. It is empty for a client that is not a browser, and for a socket that was
    /// refused before its request.
    pub(crate) origin: Box<str>,
    pub(crate) refusal: Refusal<'static>,
}

/// The list of recent refusals, and the state that limits their lines in the log.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// The latest is first.
    listed: VecDeque<Listed>,
    /// When and for whom the lines of the last minute were logged, the oldest first.
    lines: VecDeque<(u64, IpNet)>,
    /// How many refusals were left out of the log since the last logged one.
    unlogged: u64,
}

impl Refusals {
    /// Adds a refusal to the list.
    pub(crate) fn add(
        &mut self,
        address: IpAddr,
        origin: &str,
        refusal: &Refusal<'_>,
        now_ms: u64,
    ) {
        let is_same = |known: &Listed| {
            (known.address, &*known.origin) == (address, origin)
                && known.refusal.reason == refusal.reason
                && known.refusal.info_hash == refusal.info_hash
                && known.refusal.message == refusal.message
        };
        let place = self
            .listed
            .iter()
            .take(MERGE_WINDOW_ENTRIES)
            .position(is_same);
        let known = place.and_then(|place| self.listed.remove(place));
        let mut entry = known.unwrap_or_else(|| Listed {
            at_ms: 0,
            count: 0,
            address,
            origin: origin.into(),
            refusal: Refusal::new(refusal.reason, refusal.message.to_string())
                .about(refusal.info_hash),
        });
        entry.at_ms = now_ms;
        entry.count += 1;
        self.listed.truncate(MAX_LISTED_REFUSALS - 1);
        self.listed.push_front(entry);
    }

    /// The latest entries, the newest first.
    pub(crate) fn latest(&self, count: usize) -> Vec<Listed> {
        self.listed.iter().take(count).cloned().collect()
    }

    /// Whether a refusal of this address may be logged now. If so, returns how many refusals were
    /// left out of the log since its last line.
    pub(crate) fn may_log(&mut self, address: IpAddr, now_ms: u64) -> Option<u64> {
        let is_old = |(at_ms, _): &(u64, IpNet)| at_ms + LOG_WINDOW_MS <= now_ms;
        while self.lines.front().is_some_and(is_old) {
            self.lines.pop_front();
        }
        let client = client_network(address);
        let own = self.lines.iter().filter(|(_, known)| *known == client);
        if self.lines.len() >= MAX_LINES_IN_TOTAL || own.count() >= MAX_LINES_PER_ADDRESS {
            self.unlogged += 1;
            return None;
        }
        self.lines.push_back((now_ms, client));
        Some(std::mem::take(&mut self.unlogged))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn address(number: u32) -> IpAddr {
        Ipv4Addr::from_bits(number).into()
    }

    #[test]
    fn a_client_that_tries_again_has_one_entry_and_the_list_is_bounded() {
        let (mut refusals, refusal) = (Refusals::default(), Refusal::from(Denial::Address));
        refusals.add(address(1), "", &refusal, 0);
        for now_ms in 1..=5_000 {
            refusals.add(address(2), "", &refusal, now_ms);
        }
        let latest = refusals.latest(usize::MAX);
        let latest: Vec<_> = latest
            .iter()
            .map(|refusal| (refusal.count, refusal.at_ms))
            .collect();
        assert_eq!(latest, [(5_000, 5_000), (1, 0)]);
        for number in 3..=5_000 {
            refusals.add(address(number), "", &refusal, 6_000);
        }
        let latest = refusals.latest(usize::MAX);
        assert_eq!(latest.len(), MAX_LISTED_REFUSALS);
        assert_eq!(latest[0].address, address(5_000));
    }

    #[test]
    fn one_address_cannot_fill_the_log_or_hide_the_others() {
        let mut refusals = Refusals::default();
        let lines = (0..1_000).filter_map(|now_ms| refusals.may_log(address(1), now_ms));
        assert_eq!(lines.count(), MAX_LINES_PER_ADDRESS);
        assert_eq!(refusals.may_log(address(2), 1_000), Some(990));
        let lines = (3..1_000).filter_map(|number| refusals.may_log(address(number), 1_000));
        assert_eq!(
            lines.count(),
            MAX_LINES_IN_TOTAL - MAX_LINES_PER_ADDRESS - 1
        );
        assert!(refusals.may_log(address(1), LOG_WINDOW_MS).is_some());
    }
}
