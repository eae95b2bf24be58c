//! Parses one line of chat input as a message to everybody, or as a command if it starts with a
//! slash.
//!
//! `//text` sends `/text`. A line that starts with a path such as `/usr/bin` is a message too.

use easypeers::PeerId;

/// The fewest digits of an abbreviated address. Fewer would soon match several peers.
const MIN_PREFIX_DIGITS: usize = 4;

/// What a line asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    /// The line is empty, and nothing is sent.
    Empty,
    /// Send to all members.
    Broadcast(String),
    /// Send to one member. This is the receiver and the text together, because a name may contain
    /// spaces.
    Direct(String),
    /// Change this peer's name. An empty name restores the generated nickname.
    Nick(String),
    Who,
    Peers,
    Info,
    Help,
    Quit,
}

/// A peer address as the user typed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    Full(PeerId),
    /// The first 4 to 39 hex digits of a peer address, in lower case.
    Prefix(String),
}

/// Why a line is not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LineError {
    #[error("unknown command {0}; /help lists the commands, //text sends /text")]
    Unknown(String),
    #[error("/msg needs a receiver and a text: /msg NAME text, or /msg ADDRESS text")]
    Incomplete,
    #[error("{command} takes no argument, but got {argument:?}")]
    Argument {
        command: &'static str,
        argument: String,
    },
}

/// The commands as Tab completes them.
pub(crate) const COMMANDS: [&str; 7] = [
    "/msg ", "/who", "/nick ", "/peers", "/info", "/help", "/quit",
];

/// The list of commands in the answer to `/help`.
pub(crate) const HELP: &str = "\
/msg NAME text      send a direct message to a member that /who lists
/msg ADDRESS text   the same by address; its first 4 digits are enough
/who                list the members
/nick NAME          take a name; without one, take the nickname again
/peers              list the links
/info               show address, swarm, trackers, state and counts
/help               show this
/quit               leave, like Ctrl-C and Ctrl-D
//text              send a text that starts with a slash";

/// Reads a line without its line break.
pub(crate) fn parse(line: &str) -> Result<Line, LineError> {
    if line.is_empty() {
        return Ok(Line::Empty);
    }
    let Some(command) = line.strip_prefix('/') else {
        return Ok(Line::Broadcast(line.to_owned()));
    };
    if command.starts_with('/') {
        return Ok(Line::Broadcast(command.to_owned()));
    }
    let (name, rest) = command.split_once(' ').unwrap_or((command, ""));
    let alone = |command, line| match rest.trim() {
        "" => Ok(line),
        argument => Err(LineError::Argument {
            command,
            argument: argument.to_owned(),
        }),
    };
    match name {
        "msg" => direct(rest),
        "nick" => Ok(Line::Nick(rest.trim().to_owned())),
        "who" => alone("/who", Line::Who),
        "peers" => alone("/peers", Line::Peers),
        "info" => alone("/info", Line::Info),
        "help" => alone("/help", Line::Help),
        "quit" => alone("/quit", Line::Quit),
        _ if name.contains('/') => Ok(Line::Broadcast(line.to_owned())),
        _ => Err(LineError::Unknown(format!("/{name}"))),
    }
}

fn direct(rest: &str) -> Result<Line, LineError> {
    let rest = rest.trim_start();
    match rest.split_once(' ') {
        None | Some((_, "")) => Err(LineError::Incomplete),
        Some(_) => Ok(Line::Direct(rest.to_owned())),
    }
}

/// The address that a word stands for, if it looks like one.
pub(crate) fn address(word: &str) -> Option<Address> {
    if let Ok(full) = word.parse() {
        return Some(Address::Full(full));
    }
    let hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
    (hex && (MIN_PREFIX_DIGITS..40).contains(&word.len()))
        .then(|| Address::Prefix(word.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_sent_as_they_are() {
        let broadcast = |text: &str| Ok(Line::Broadcast(text.to_owned()));
        assert_eq!(parse("hello"), broadcast("hello"));
        assert_eq!(parse("  two  spaces "), broadcast("  two  spaces "));
        assert_eq!(parse(" /quit"), broadcast(" /quit"));
        assert_eq!(parse("//quit"), broadcast("/quit"));
        assert_eq!(parse("///"), broadcast("//"));
        assert_eq!(parse("/var/log is full"), broadcast("/var/log is full"));
        assert_eq!(parse(""), Ok(Line::Empty));
    }

    #[test]
    fn commands() {
        for command in COMMANDS {
            assert!(HELP.contains(command), "{command}");
            assert!(!matches!(parse(command), Err(LineError::Unknown(_))));
        }
        assert_eq!(parse("/peers"), Ok(Line::Peers));
        assert_eq!(parse("/info "), Ok(Line::Info));
        assert_eq!(parse("/help"), Ok(Line::Help));
        assert_eq!(parse("/quit"), Ok(Line::Quit));
        let error = parse("/quit now").unwrap_err().to_string();
        assert_eq!(error, "/quit takes no argument, but got \"now\"");
        for unknown in ["/", "/q", "/Quit", "/msgs a b", "/ hello"] {
            assert!(
                matches!(parse(unknown), Err(LineError::Unknown(_))),
                "{unknown}"
            );
        }
    }

    #[test]
    fn a_direct_message_has_a_receiver_and_a_text() {
        let rest = "01ab  two  spaces".to_owned();
        assert_eq!(parse("/msg  01ab  two  spaces"), Ok(Line::Direct(rest)));
        for bad in ["/msg", "/msg 01ab", "/msg 01ab "] {
            assert_eq!(parse(bad), Err(LineError::Incomplete), "{bad}");
        }
    }

    #[test]
    fn an_address_is_written_in_full_or_by_its_start() {
        let full = "0123456789abcdef0123456789ABCDEF01234567";
        assert_eq!(address(full), Some(Address::Full(full.parse().unwrap())));
        assert_eq!(address("01AB"), Some(Address::Prefix("01ab".to_owned())));
        for bad in ["01a", "01ag", "\u{e9}\u{e9}", &format!("{full}0")] {
            assert_eq!(address(bad), None, "{bad}");
        }
    }
}
