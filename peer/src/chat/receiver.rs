//! Finds the receiver of a `/msg`, whose name, label or address is followed by the text.
//!
//! Anybody can take any name at any moment, and a name may have spaces. So a line is refused if it
//! can be read as meant for more than one peer.

use easypeers::PeerId;
use icu_normalizer::ComposingNormalizer;

use super::labels::{self, Labels, Named, SHORT_ADDRESS_DIGITS};
use super::line::{LineError, first_word};
use crate::terminal::text::quote;

/// The fewest digits of an abbreviated address. Fewer would soon match several peers.
const MIN_PREFIX_DIGITS: usize = 4;

/// The most members that an error suggests.
const MAX_SUGGESTED: usize = 4;

/// Which names the writer of a line may have had in mind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// A script means whoever has the name now, also after that member has restarted.
    Present,
    /// A person may mean a member who has just left or taken another name.
    PresentAndPast,
}

/// Why a line has no receiver.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unclear {
    #[error("nobody here is called {}; use a whole name or an address from /who", quote(.0))]
    Nobody(String),
    #[error("{} is no longer the name of a member; /who lists them", quote(.0))]
    Gone(String),
    #[error("the line was not sent, because its receiver could be more than one peer; write /msg {}", .0.join(" or /msg "))]
    Several(Vec<String>),
    #[error("{}", LineError::Incomplete)]
    NoText,
}

/// Returns the receiver and the text. `seen` has the addresses that can be abbreviated.
pub(crate) fn find<'a>(
    typed: &'a str,
    labels: &Labels,
    seen: &[PeerId],
    scope: Scope,
) -> Result<(PeerId, &'a str), Unclear> {
    let (word, text) = first_word(typed);
    if let Ok(address) = word.parse() {
        return Ok((address, text));
    }
    let is_present = |named: &Named| labels.name(&named.peer) == Some(&named.name);
    let names = || {
        labels
            .others()
            .filter(|named| scope == Scope::PresentAndPast || is_present(named))
    };
    let fitting =
        Vec::from_iter(names().filter_map(|named| Some((named, after_name(&named.name, typed)?))));

    // Each reading of the line is a receiver and a text. Rivals only stand in the way.
    let (mut readings, mut rivals) = (Vec::new(), Vec::new());
    if fitting
        .iter()
        .any(|(_, rest)| address_in_brackets(rest).is_some())
    {
        readings.extend(fitting.iter().filter_map(|(named, rest)| {
            let (digits, text) = address_in_brackets(rest)?;
            starts_with(&named.peer, digits).then_some((named.peer, text))
        }));
        if readings.is_empty() {
            let label = typed.split_inclusive(')').next().unwrap_or(word);
            return Err(Unclear::Nobody(label.to_owned()));
        }
    } else {
        let by_address = seen.iter().filter(|peer| starts_with(peer, word));
        readings.extend(by_address.map(|peer| (*peer, text)));
        for (named, text) in &fitting {
            match is_present(named) {
                true => readings.push((named.peer, text)),
                false => rivals.push(named.peer),
            }
            rivals.extend(
                names()
                    .filter(|other| named.is_namesake(other))
                    .map(|other| other.peer),
            );
        }
    }

    // If one member has had several of the names, the longest is meant.
    let Some(&(peer, text)) = readings.iter().min_by_key(|(_, text)| text.len()) else {
        return Err(match fitting.first() {
            Some((named, _)) => Unclear::Gone(named.name.clone()),
            None => Unclear::Nobody(word.to_owned()),
        });
    };
    let mut peers = Vec::from_iter(readings.iter().map(|(peer, _)| *peer).chain(rivals));
    peers.sort_unstable();
    peers.dedup();
    match peers[..] {
        [_] if text.is_empty() => Err(Unclear::NoText),
        [_] => Ok((peer, text)),
        _ => Err(Unclear::Several(suggestions(&peers, labels, seen))),
    }
}

/// How to write to each of these peers that is here. If none is, their whole addresses.
fn suggestions(peers: &[PeerId], labels: &Labels, seen: &[PeerId]) -> Vec<String> {
    let label = |peer| Some(labels::with_address(peer, labels.name(peer)?, seen));
    let present = Vec::from_iter(peers.iter().filter_map(label).take(MAX_SUGGESTED));
    if present.is_empty() {
        return Vec::from_iter(peers.iter().map(PeerId::to_string).take(MAX_SUGGESTED));
    }
    present
}

/// Whether `digits` is an abbreviation of this peer's address.
fn starts_with(peer: &PeerId, digits: &str) -> bool {
    let address = peer.to_string();
    let start = address.get(..digits.len());
    digits.len() >= MIN_PREFIX_DIGITS
        && start.is_some_and(|start| start.eq_ignore_ascii_case(digits))
}

/// Splits `(8a9458d6) text`, which follows the name in a label, into the digits and the text.
fn address_in_brackets(rest: &str) -> Option<(&str, &str)> {
    let (word, text) = first_word(rest.trim_start());
    let digits = word.strip_prefix('(')?.strip_suffix(')')?;
    let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_hex && digits.len() >= SHORT_ADDRESS_DIGITS).then_some((digits, text))
}

/// The text after the name, if `typed` starts with it in any of the ways in which it is shown.
fn after_name<'a>(name: &str, typed: &'a str) -> Option<&'a str> {
    after_words(name, typed)
        .or_else(|| after_words(&quote(name), typed))
        .or_else(|| after_words(&labels::shortened(name)?, typed))
}

/// The text after `words`, if `typed` starts with them.
fn after_words<'a>(words: &str, typed: &'a str) -> Option<&'a str> {
    let mut rest = None;
    for expected in words.split_whitespace() {
        let (word, after) = first_word(rest.unwrap_or(typed).trim_start());
        // A line may have 16 MiB, and no other spelling of a word is longer than this.
        if word.len() > 4 * expected.len() || folded(word) != folded(expected) {
            return None;
        }
        rest = Some(after);
    }
    rest
}

/// A text without what does not matter in a name: case, Unicode normalisation, and the joiners and
/// variation selectors that keyboards and terminals add or drop.
pub(crate) fn folded(text: &str) -> String {
    let text = text.replace(['\u{200c}', '\u{200d}', '\u{fe0e}', '\u{fe0f}'], "");
    ComposingNormalizer::new_nfc()
        .normalize(&text)
        .to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of each member repeats one byte: 0x11, 0x22 and so on.
    struct Room(Labels, Vec<PeerId>);

    impl Room {
        fn of(names: &[&str]) -> Self {
            let mut room = Self(Labels::default(), Vec::new());
            for (name, number) in names.iter().zip(1..) {
                room.0.insert(peer(0x11 * number), name);
                room.1.push(peer(0x11 * number));
            }
            room
        }

        fn find<'a>(&self, typed: &'a str) -> Result<(PeerId, &'a str), Unclear> {
            find(typed, &self.0, &self.1, Scope::PresentAndPast)
        }

        #[track_caller]
        fn assert_refuses(&self, typed: &str, reason: &str) {
            let error = self.find(typed).unwrap_err().to_string();
            assert!(error.contains(reason), "{typed}: {error}");
        }
    }

    fn peer(byte: u8) -> PeerId {
        PeerId::new([byte; 20])
    }

    #[test]
    fn a_receiver_is_found_by_its_name_or_its_address() {
        let room = Room::of(&[
            "Anna",
            "Teal Otter",
            "Zo\u{eb}",
            "Abba",
            "1111",
            "علی\u{200c}رضا",
        ]);
        for (typed, byte, text) in [
            ("Anna hi", 0x11, "hi"),
            ("anna  two  spaces", 0x11, " two  spaces"),
            ("Anna\u{3000}hi", 0x11, "hi"),
            ("Anna\none\ntwo", 0x11, "one\ntwo"),
            ("Anna (2024) hi", 0x11, "(2024) hi"),
            ("\"Anna\" hi", 0x11, "hi"),
            ("Teal Otter hi there", 0x22, "hi there"),
            ("\"teal otter\" hi", 0x22, "hi"),
            ("ZOE\u{308} hi", 0x33, "hi"),
            ("Abba hi", 0x44, "hi"),
            ("11111 hi", 0x11, "hi"),
            ("\"1111\" hi", 0x55, "hi"),
            ("علیرضا hi", 0x66, "hi"),
            (&format!("{} hi", "FF".repeat(20)), 0xff, "hi"),
        ] {
            assert_eq!(room.find(typed), Ok((peer(byte), text)), "{typed}");
        }
    }

    #[test]
    fn every_label_can_be_copied() {
        let long = "Maximiliane von Hohenzollern";
        let names = [
            "Kim",
            "Kim",
            "Kim (11111111)",
            long,
            &format!("{long}-Sigmaringen"),
            "Bartholomew Featherstonehaugh",
            "कुमार",
            "👩\u{200d}💻",
            "a \"b\"\t\\",
        ];
        let mut room = Room::of(&names);
        for (name, peer) in names.iter().zip(room.1.clone()) {
            let typed = format!("{} hi", room.0.label(peer, name));
            assert_eq!(room.find(&typed), Ok((peer, "hi")), "{typed}");
        }
    }

    #[test]
    fn a_receiver_that_is_not_clear_is_refused() {
        let room = Room::of(&["Anna", "Anna Lee", "Ben", "\u{412}en", "Teal Otter", "1111"]);
        for (typed, reason) in [
            (
                "Ben hi",
                "write /msg Ben (33333333) or /msg \u{412}en (44444444)",
            ),
            ("Anna Lee hi", "more than one peer"),
            ("1111 hi", "more than one peer"),
            ("Ann hi", "nobody here is called \"Ann\""),
            ("Annabel hi", "nobody here"),
            ("Teal hi", "nobody here"),
            ("111 hi", "nobody here"),
            ("9999 hi", "nobody here"),
            ("Anna (99999999) hi", "called \"Anna (99999999)\""),
            ("Teal Otter", "needs a receiver and a text"),
        ] {
            room.assert_refuses(typed, reason);
        }
        assert_eq!(room.find("\"Anna Lee\" hi"), Ok((peer(0x22), "hi")));
    }

    #[test]
    fn a_name_does_not_pass_to_another_member_while_a_person_types() {
        let mut room = Room::of(&["Ben", "Eve", "Anna", "Anna Lee"]);
        room.0.remove(&peer(0x11));
        room.assert_refuses("Ben hi", "no longer");
        for number in 0..3000 {
            room.0.insert(peer(0x22), &format!("Eve {number}"));
        }
        room.0.insert(peer(0x22), "Ben");
        room.assert_refuses("Ben hi", "write /msg Ben (22222222)");
        assert_eq!(room.find("Ben (11111111) hi"), Ok((peer(0x11), "hi")));
        room.0.insert(peer(0x44), "Cleo");
        room.assert_refuses("Anna Lee hi", "more than one peer");
        let of_script = find("Ben hi", &room.0, &room.1, Scope::Present);
        assert_eq!(of_script, Ok((peer(0x22), "hi")));
    }
}
