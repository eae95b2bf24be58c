//! Tab completion in the chat's line editor: a command at the start of a line, and after `/msg` a
//! member by address or name.

use easypeers::{Nickname, PeerId};

use crate::chat::labels::{distinct_start, with_address};
use crate::chat::line::COMMANDS;
use crate::chat::members::Members;
use crate::chat::receiver::folded;

/// The most members that are listed, so that the list fits on the screen.
const MAX_LISTED: usize = 24;

/// Returns the offset in `typed` from which it is completed, and the possible completions.
pub(super) fn candidates(typed: &str, members: &Members) -> (usize, Vec<String>) {
    if let Some(word) = typed.trim_start().strip_prefix("/msg ") {
        let word = word.trim_start();
        return (typed.len() - word.len(), receivers(&folded(word), members));
    }
    let fits = |command: &&str| !typed.is_empty() && command.starts_with(typed);
    (
        0,
        COMMANDS
            .into_iter()
            .filter(fits)
            .map(str::to_owned)
            .collect(),
    )
}

/// The members whose address, name, or any word of the name starts with the folded `word`.
///
/// The completion has the name, so that the user sees who it is, and the address, so that it keeps
/// meaning that member.
fn receivers(word: &str, members: &Members) -> Vec<String> {
    let (seen, word) = (members.all(), word.trim_start_matches('"'));
    let complete = |peer: &PeerId| {
        let present = members.present_name(peer);
        let name = folded(
            &present
                .clone()
                .unwrap_or_else(|| Nickname::of(peer).to_string()),
        );
        let fits = peer.to_string().starts_with(word)
            || name.starts_with(word)
            || name.split_whitespace().any(|part| part.starts_with(word));
        match present {
            Some(name) => fits.then(|| with_address(peer, &name, &seen) + " "),
            // It has left, or runs Easypeers 1, which has no member list.
            None => (fits && !word.is_empty()).then(|| distinct_start(peer, &seen) + " "),
        }
    };
    seen.iter().filter_map(complete).take(MAX_LISTED).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of each member repeats one byte: 0x11, 0x22 and so on.
    fn completed(names: &[&str], typed: &str) -> Vec<String> {
        let members = Members::default();
        for (name, number) in names.iter().zip(1..) {
            members.note_name(PeerId::new([0x11 * number; 20]), name);
        }
        let (start, candidates) = candidates(typed, &members);
        let line = |candidate| format!("{}{candidate}", &typed[..start]);
        candidates.iter().map(line).collect()
    }

    #[test]
    fn commands_are_completed_and_texts_are_not() {
        assert_eq!(completed(&[], "/m"), ["/msg "]);
        assert_eq!(completed(&[], "/").len(), COMMANDS.len());
        for text in ["", "hello /m", "//m", "/msg Anna h", "\u{e9}"] {
            assert!(completed(&["Anna"], text).is_empty(), "{text}");
        }
    }

    #[test]
    fn a_member_is_found_by_its_address_or_its_name() {
        let names = ["Blue Macaw", "कुमार"];
        let [macaw, kumar] = ["/msg Blue Macaw (11111111) ", "/msg कुमार (22222222) "];
        for typed in ["/msg 11", "/msg Blue M", "/msg maca", "/msg \"Blue"] {
            assert_eq!(completed(&names, typed), [macaw]);
        }
        assert_eq!(completed(&names, "/msg कु"), [kumar]);
        assert_eq!(completed(&names, "/msg "), [kumar, macaw]);
    }
}
