//! Parses one line of chat input as a message to everybody or as a command.
//!
//! A line that may have been meant as `/msg` is never a message to everybody. It is either
//! understood or refused.

use icu_normalizer::ComposingNormalizer;
use textwrap::core::display_width;

use crate::terminal::text::quote;

/// The slash, and the wide one that Chinese and Japanese keyboards type.
const SLASHES: [char; 2] = ['/', '／'];

/// What other chats call `/msg`.
const OTHER_NAMES_OF_MSG: [&str; 9] = [
    "dm", "m", "message", "pm", "privmsg", "query", "tell", "w", "whisper",
];

/// Who writes the lines, which decides the commands that are obeyed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// A person at a terminal, who has all commands. `//text` sends `/text`.
    Person,
    /// A pipe or a file, which may hold any text, such as a log. Only `/msg` is obeyed.
    Pipe,
    /// A pipe with `--json`. The commands that only ask for an event are obeyed too.
    JsonPipe,
    /// `--no-commands`.
    Verbatim,
}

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

/// Why a line is not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LineError {
    #[error("unknown command {0}; /help lists the commands, //text sends /text")]
    Unknown(String),
    #[error(
        "unknown command {0}, so the line was not sent; to write to one member, use /msg NAME text"
    )]
    Mistyped(String),
    #[error(
        "the line was not sent, because it may be a private message; /msg works only at the start of a line, with one slash"
    )]
    Misplaced,
    #[error("/msg needs a receiver and a text: /msg NAME text, or /msg ADDRESS text")]
    Incomplete,
    #[error("{command} takes no argument, but got {}", quote(.argument))]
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

/// Reads a line without its line break. `has_receiver` says whether a text starts with the name or
/// the address of a member.
pub(crate) fn parse(
    line: &str,
    source: Source,
    has_receiver: impl Fn(&str) -> bool,
) -> Result<Line, LineError> {
    let text = || Ok(Line::Broadcast(line.to_owned()));
    match source {
        _ if line.is_empty() => return Ok(Line::Empty),
        Source::Verbatim => return text(),
        Source::Person if has_misplaced_msg(line, has_receiver) => {
            return Err(LineError::Misplaced);
        }
        _ => {}
    }
    let Some(command) = line.trim_start_matches(is_blank).strip_prefix(SLASHES) else {
        return text();
    };
    let (word, rest) = first_word(command);
    let name = folded(word);
    let shown = || format!("/{}", easypeers::visible(word));
    let alone = |command, line| match rest.trim() {
        "" => Ok(line),
        argument => Err(LineError::Argument {
            command,
            argument: argument.to_owned(),
        }),
    };
    match (&*name, source) {
        ("msg", _) => direct(rest, source),
        _ if resembles_msg(&name) => Err(LineError::Mistyped(shown())),
        (_, Source::Pipe) => text(),
        ("who", _) => alone("/who", Line::Who),
        ("peers", _) => alone("/peers", Line::Peers),
        ("info", _) => alone("/info", Line::Info),
        (_, Source::JsonPipe) => text(),
        ("nick", _) => Ok(Line::Nick(rest.trim().to_owned())),
        ("help", _) => alone("/help", Line::Help),
        ("quit", _) => alone("/quit", Line::Quit),
        _ if line.starts_with("//") => Ok(Line::Broadcast(line[1..].to_owned())),
        // A path such as `/usr/bin`.
        _ if name.contains('/') => text(),
        _ => Err(LineError::Unknown(shown())),
    }
}

/// Whether a person may have meant this line for one member, whoever is in the room.
pub(crate) fn may_be_private(line: &str) -> bool {
    use LineError::{Incomplete, Misplaced, Mistyped};
    let parsed = parse(line, Source::Person, |_| true);
    matches!(
        parsed,
        Ok(Line::Direct(_)) | Err(Incomplete | Misplaced | Mistyped(_))
    )
}

fn direct(rest: &str, source: Source) -> Result<Line, LineError> {
    // This is what `/msg $NAME Ben is late` becomes in a script whose variable is empty.
    let lacks_receiver = source != Source::Person && rest.starts_with(char::is_whitespace);
    let rest = rest.trim_start();
    if lacks_receiver || first_word(rest).1.is_empty() {
        return Err(LineError::Incomplete);
    }
    Ok(Line::Direct(rest.to_owned()))
}

/// Whether the name of a command is `msg` with a typo or without its space, or is a synonym.
fn resembles_msg(name: &str) -> bool {
    let is_typo = || name.len() <= 8 && strsim::damerau_levenshtein(name, "msg") <= 1;
    let is_other = || is_typo() || OTHER_NAMES_OF_MSG.contains(&name);
    name.starts_with("msg") || (!name.contains('/') && is_other())
}

/// Whether the line has a `/msg` that would not be taken for the command: after a forgotten draft
/// or a copied prompt, with two slashes, with none, or with another key in place of the slash.
fn has_misplaced_msg(line: &str, has_receiver: impl Fn(&str) -> bool) -> bool {
    let line = line.trim_start_matches(is_blank).trim_end();
    // This keeps the offsets of the line.
    let lower = line.to_ascii_lowercase();
    lower.match_indices("msg").any(|(at, word)| {
        let (before, after) = (&line[..at], &line[at + word.len()..]);
        if !after.starts_with(char::is_whitespace) {
            return false;
        }
        let has_receiver = || has_receiver(after.trim_start());
        match before.strip_suffix(SLASHES) {
            Some("") => false,
            Some(_) => has_receiver(),
            None if before.is_empty() => has_receiver(),
            // Many keyboards have the slash on the key of the 7.
            None => matches!(
                before,
                "\\" | "|" | "?" | "!" | "." | ":" | "-" | "7" | "、"
            ),
        }
    })
}

/// The text up to the first white space, and the text after that one character.
pub(crate) fn first_word(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).unwrap_or((text, ""))
}

/// Whether a character cannot be seen.
pub(crate) fn is_blank(c: char) -> bool {
    c.is_whitespace()
        || c.is_control()
        || matches!(c, '\u{2800}' | '\u{3164}')
        || display_width(c.encode_utf8(&mut [0; 4])) == 0
}

/// The name of a command in lower case, with wide letters as ordinary ones.
fn folded(word: &str) -> String {
    ComposingNormalizer::new_nfkc()
        .normalize(word)
        .to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(source: Source, line: &str) -> Result<Line, LineError> {
        parse(line, source, |text| text.starts_with("Anna"))
    }

    fn typed(line: &str) -> Result<Line, LineError> {
        from(Source::Person, line)
    }

    fn broadcast(text: &str) -> Result<Line, LineError> {
        Ok(Line::Broadcast(text.to_owned()))
    }

    #[test]
    fn texts_are_sent_as_they_are() {
        for text in [
            "hello",
            "  two  spaces ",
            "/var/log is full",
            " // a comment",
            "msg me later",
            "use /msg NAME text",
            "I will msg Anna today",
        ] {
            assert_eq!(typed(text), broadcast(text));
        }
        assert_eq!(typed("//quit"), broadcast("/quit"));
        assert_eq!(typed("//msg NAME text"), broadcast("/msg NAME text"));
        assert_eq!(typed("///"), broadcast("//"));
        assert_eq!(typed(""), Ok(Line::Empty));
    }

    #[test]
    fn commands() {
        for command in COMMANDS {
            assert!(HELP.contains(command), "{command}");
            assert!(!matches!(typed(command), Err(LineError::Unknown(_))));
        }
        assert_eq!(typed("/peers"), Ok(Line::Peers));
        assert_eq!(typed("/info "), Ok(Line::Info));
        assert_eq!(typed("/help"), Ok(Line::Help));
        assert_eq!(typed(" /Quit"), Ok(Line::Quit));
        let error = typed("/quit now").unwrap_err().to_string();
        assert_eq!(error, "/quit takes no argument, but got \"now\"");
        for unknown in ["/", "/q", "/ hello"] {
            assert!(
                matches!(typed(unknown), Err(LineError::Unknown(_))),
                "{unknown}"
            );
        }
    }

    #[test]
    fn a_direct_message_has_a_receiver_and_a_text() {
        let rest = "01ab  two  spaces".to_owned();
        assert_eq!(typed("/msg  01ab  two  spaces"), Ok(Line::Direct(rest)));
        for bad in ["/msg", "/msg 01ab", "/msg 01ab "] {
            assert_eq!(typed(bad), Err(LineError::Incomplete), "{bad}");
        }
        let without_name = from(Source::Pipe, "/msg  Anna is late");
        assert_eq!(without_name, Err(LineError::Incomplete));
    }

    #[test]
    fn msg_is_understood_after_blanks_and_on_any_keyboard() {
        for start in [
            " /msg ",
            "\t/msg\t",
            "\u{3000}/msg\u{3000}",
            "\u{a0}\u{200b}\u{feff}\u{200f}/msg\u{a0}",
            "/MSG ",
            "／ｍｓｇ ",
        ] {
            for source in [Source::Person, Source::Pipe, Source::JsonPipe] {
                let direct = Ok(Line::Direct("Anna secret".to_owned()));
                assert_eq!(
                    from(source, &format!("{start}Anna secret")),
                    direct,
                    "{start:?}"
                );
            }
        }
    }

    #[test]
    fn a_near_miss_of_msg_is_refused() {
        for start in [
            "/mgs ", "/ms ", "/msgs ", "/msg", "/msg/", "/msg: ", "/w ", "/dm ",
        ] {
            for source in [Source::Person, Source::Pipe, Source::JsonPipe] {
                let parsed = from(source, &format!("{start}Nemo secret"));
                assert!(matches!(parsed, Err(LineError::Mistyped(_))), "{start}");
            }
        }
        for start in [
            "msg",
            "\\msg",
            "7msg",
            "//msg",
            "> /msg",
            "a draft/msg",
            "/nick Ben /msg",
            "/msg Cleo hi /MSG",
        ] {
            let line = format!("{start} Anna secret");
            assert_eq!(typed(&line), Err(LineError::Misplaced), "{start}");
            assert!(may_be_private(&line));
        }
    }

    #[test]
    fn a_pipe_cannot_end_or_rename_the_peer() {
        for text in ["/quit", "/nick Ben", "/help", "// comment", "/tmp is full"] {
            assert_eq!(from(Source::Pipe, text), broadcast(text));
            assert_eq!(from(Source::JsonPipe, text), broadcast(text));
        }
        assert_eq!(from(Source::Pipe, "/who"), broadcast("/who"));
        assert_eq!(from(Source::JsonPipe, "/who"), Ok(Line::Who));
        assert_eq!(
            from(Source::Verbatim, "/msg Anna a"),
            broadcast("/msg Anna a")
        );
    }
}
