//! The chat's directory of the members that it has seen, with their chosen names. It resolves the
//! receiver of `/msg` from a name or the start of an address, and supplies Tab completion.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers::{Member, Nickname, PeerId};
use icu_normalizer::ComposingNormalizer;

use super::labels::Labels;
use super::line::{self, Address, LineError};
use crate::terminal::text::quote;

/// The most addresses that are remembered. The one that was seen longest ago is dropped first.
const MAX_SEEN: usize = 2048;

/// A handle to the directory. Clones share the data, because the line editor reads it on its own
/// thread.
#[derive(Debug, Clone, Default)]
pub(crate) struct Members(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// The addresses that were seen, the latest first.
    seen: VecDeque<PeerId>,
    /// The names of the members that are present. The library limits their number.
    names: HashMap<PeerId, String>,
    /// The member that left last. Its connection closes a moment later, and the note about that
    /// should still use its name.
    last_left: Option<(PeerId, String)>,
    labels: Labels,
}

impl Known {
    fn chosen_name(&self, peer: &PeerId) -> Option<&str> {
        let left = self.last_left.as_ref().filter(|(left, _)| left == peer);
        let chosen = (self.names.get(peer)).or_else(|| left.map(|(_, name)| name));
        chosen.map(String::as_str)
    }
}

impl Members {
    /// Remembers that this address was just seen, so that `/msg` can resolve its first digits.
    pub(crate) fn note(&self, peer: PeerId) {
        let seen = &mut self.lock().seen;
        if let Some(at) = seen.iter().position(|seen| *seen == peer) {
            seen.remove(at);
        }
        seen.truncate(MAX_SEEN - 1);
        seen.push_front(peer);
    }

    /// A member has joined or changed its name.
    pub(crate) fn note_name(&self, member: &Member) {
        self.note(member.address);
        let mut known = self.lock();
        known.names.insert(member.address, member.name.clone());
        known.labels.insert(member.address, &member.name);
    }

    /// Records this peer's own name, so that a member with the same name stands out.
    pub(crate) fn note_own_name(&self, me: &Member) {
        self.lock().labels.insert(me.address, &me.name);
    }

    /// A member has left. Its address stays known.
    pub(crate) fn forget_name(&self, peer: &PeerId) {
        let mut known = self.lock();
        known.last_left = known.names.remove_entry(peer);
        known.labels.remove(peer);
    }

    /// A peer's label under its present name.
    pub(crate) fn label(&self, peer: &PeerId) -> String {
        let name = self.lock().chosen_name(peer).map(str::to_owned);
        let name = name.unwrap_or_else(|| Nickname::of(peer).to_string());
        self.label_as(peer, &name)
    }

    /// The label of a peer under a name that it has or once had.
    pub(crate) fn label_as(&self, peer: &PeerId, name: &str) -> String {
        self.lock().labels.label(*peer, name)
    }

    /// A peer's name for lines that also show its address. A name that the peer chose itself is
    /// quoted and escaped, so it cannot pose as another part of the line.
    pub(crate) fn name(&self, peer: &PeerId) -> String {
        shown_name(peer, self.lock().chosen_name(peer))
    }

    /// All remembered addresses, the latest first.
    pub(crate) fn all(&self) -> Vec<PeerId> {
        self.lock().seen.iter().copied().collect()
    }

    /// Splits what follows `/msg` into the receiver and the text, or says why the receiver is not
    /// clear.
    ///
    /// An address wins over a name, because anybody can take any name. For the same reason, a line
    /// that fits the names of several members is refused.
    pub(crate) fn receiver<'a>(&self, typed: &'a str) -> Result<(PeerId, &'a str), String> {
        let (word, text) = typed.split_once(' ').unwrap_or((typed, ""));
        let address = line::address(word);
        if let Some(address) = address.as_ref().filter(|address| self.could_be(address)) {
            return Ok((self.resolve(address)?, text));
        }
        let names = &self.lock().names;
        let named = names.iter().filter_map(|(peer, name)| {
            let text = after(name, typed).or_else(|| after(&quote(name), typed));
            Some((*peer, text?))
        });
        match named.collect::<Vec<_>>()[..] {
            [(_, "")] => Err(LineError::Incomplete.to_string()),
            [one] => Ok(one),
            [] if address.is_some() => Err(format!(
                "no peer seen here has an address that starts with {word}, or that name; /who lists the members"
            )),
            [] => Err(format!(
                "nobody here is called {word:?}; use a whole name or an address from /who"
            )),
            ref several => Err(format!(
                "{word:?} fits the names of {} members; use an address from /who, or quote the whole name",
                several.len()
            )),
        }
    }

    /// Whether an address is complete, or is the start of one that was seen.
    fn could_be(&self, address: &Address) -> bool {
        match address {
            Address::Full(_) => true,
            Address::Prefix(prefix) => {
                (self.lock().seen.iter()).any(|peer| peer.to_string().starts_with(prefix))
            }
        }
    }

    /// The member that a typed address means, or why there is none.
    pub(crate) fn resolve(&self, address: &Address) -> Result<PeerId, String> {
        let prefix = match address {
            Address::Full(peer) => return Ok(*peer),
            Address::Prefix(prefix) => prefix,
        };
        let seen = &self.lock().seen;
        let mut matching = seen
            .iter()
            .filter(|peer| peer.to_string().starts_with(prefix));
        match (matching.next(), matching.next()) {
            (Some(peer), None) => Ok(*peer),
            (None, _) => Err(format!(
                "no peer seen here has an address that starts with {prefix}"
            )),
            (Some(_), Some(_)) => Err(format!(
                "several addresses start with {prefix}: use more digits"
            )),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The nickname of a peer, or the name that it chose in quotes.
pub(crate) fn shown_name(peer: &PeerId, chosen: Option<&str>) -> String {
    let nickname = Nickname::of(peer).to_string();
    match chosen {
        Some(name) if name != nickname => quote(name),
        _ => nickname,
    }
}

/// The text after `name`, if `typed` starts with that name as whole words. Case and Unicode
/// normalisation do not matter.
fn after<'a>(name: &str, typed: &'a str) -> Option<&'a str> {
    // Limit the search, because a line may have 16 MiB. No other spelling of the name is longer
    // than this.
    let longest = 4 * name.len();
    let start = typed.bytes().take(longest + 1).enumerate();
    let mut spaces = start.filter(|(_, byte)| *byte == b' ');
    let (words, text) = match spaces.nth(name.matches(' ').count()) {
        Some((at, _)) => (&typed[..at], &typed[at + 1..]),
        None if typed.len() <= longest => (typed, ""),
        None => return None,
    };
    let folded = |text| {
        ComposingNormalizer::new_nfc()
            .normalize(text)
            .to_lowercase()
    };
    (folded(words) == folded(name)).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of each member repeats one byte: 0x11, 0x22 and so on.
    fn room(names: &[&str]) -> Members {
        let members = Members::default();
        for (name, number) in names.iter().zip(1..) {
            let address = PeerId::new([0x11 * number; 20]);
            members.note(address);
            members.lock().names.insert(address, (*name).to_owned());
        }
        members
    }

    #[test]
    fn a_receiver_is_found_by_its_name_or_its_address() {
        let members = room(&["Anna", "Teal Otter", "Zo\u{eb}", "Abba", "1111"]);
        for (typed, byte, text) in [
            ("Anna hi", 0x11, "hi"),
            ("anna  two  spaces", 0x11, " two  spaces"),
            ("\"Anna\" hi", 0x11, "hi"),
            ("Teal Otter hi there", 0x22, "hi there"),
            ("\"teal otter\" hi", 0x22, "hi"),
            ("ZOE\u{308} hi", 0x33, "hi"),
            ("Abba hi", 0x44, "hi"),
            // A name cannot take the messages that are meant for an address.
            ("1111 hi", 0x11, "hi"),
            ("\"1111\" hi", 0x55, "hi"),
            (&format!("{} hi", "ff".repeat(20)), 0xff, "hi"),
        ] {
            let expected = (PeerId::new([byte; 20]), text);
            assert_eq!(members.receiver(typed), Ok(expected), "{typed}");
        }
    }

    #[test]
    fn a_receiver_that_is_not_clear_is_refused() {
        let members = room(&["Anna", "Anna Lee", "Ben", "ben", "Teal Otter", "Gone"]);
        let gone = PeerId::new([0x66; 20]);
        members.forget_name(&gone);
        assert_eq!(members.name(&gone), "\"Gone\"");
        for (typed, reason) in [
            ("Ben hi", "names of 2 members"),
            ("Anna Lee hi", "names of 2 members"),
            ("Ann hi", "nobody here is called \"Ann\""),
            ("Annabel hi", "nobody here"),
            ("Teal hi", "nobody here"),
            ("Gone hi", "nobody here"),
            ("Teal Otter", "needs a receiver and a text"),
            ("9999 hi", "starts with 9999"),
        ] {
            let error = members.receiver(typed).unwrap_err();
            assert!(error.contains(reason), "{typed}: {error}");
        }
        let lee = PeerId::new([0x22; 20]);
        assert_eq!(members.receiver("\"Anna Lee\" hi"), Ok((lee, "hi")));
    }
}
