//! Interprets several lines that are pasted into the chat at once.
//!
//! They arrive as one input. A line that was meant as a private message must never reach the wrong
//! members.

use super::line::{Line, LineError, is_blank};

/// Splits an input into the lines to carry out. `parse` reads one line.
///
/// Text stays one message, also after a leading `/msg`. A list of commands runs line by line. Any
/// other mix gives `None`, because a line of text may be meant for the `/msg` above it.
pub(crate) fn split(
    input: &str,
    parse: impl Fn(&str) -> Result<Line, LineError>,
) -> Option<Vec<&str>> {
    if !input.contains('\n') {
        return Some(vec![input]);
    }
    // A line such as `/* a comment */` is text.
    let is_text = |line| {
        matches!(
            parse(line),
            Ok(Line::Broadcast(_)) | Err(LineError::Unknown(_))
        )
    };
    let lines = Vec::from_iter(input.lines().filter(|line| !line.chars().all(is_blank)));
    let starts_with_msg = || {
        matches!(
            parse(lines[0]),
            Ok(Line::Direct(_)) | Err(LineError::Incomplete)
        )
    };
    match lines.iter().filter(|line| !is_text(line)).count() {
        commands if commands == lines.len() => Some(lines),
        0 => Some(vec![input.trim_matches('\n')]),
        1 if starts_with_msg() => Some(vec![input.trim_matches('\n')]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chat::line::{Source, parse};

    fn lines(input: &str) -> Option<Vec<&str>> {
        split(input, |line| parse(line, Source::Person, |_| true))
    }

    #[test]
    fn commands_run_one_by_one_and_text_stays_together() {
        for (input, expected) in [
            (" /msg Anna a", &[" /msg Anna a"][..]),
            ("/msg Anna a\n/msg Cleo b", &["/msg Anna a", "/msg Cleo b"]),
            ("\n  /msg Anna a\n\n/who\n", &["  /msg Anna a", "/who"]),
            ("\n  one\n\ntwo\n", &["  one\n\ntwo"]),
            ("\n/msg Anna one\ntwo\n", &["/msg Anna one\ntwo"]),
            ("\u{200b}/msg Anna\none", &["\u{200b}/msg Anna\none"]),
            ("\n\n", &[]),
        ] {
            assert_eq!(lines(input).unwrap(), expected, "{input:?}");
        }
    }

    #[test]
    fn a_mix_of_commands_and_text_is_refused() {
        for input in [
            "hi\n/msg Anna a",
            "hi\n\u{200b}/msg Anna a",
            "/msg Anna a\nb\n/who",
            "/mgs Anna a\nb",
            "/nick Ben\nhi",
        ] {
            assert_eq!(lines(input), None, "{input:?}");
        }
    }
}
