//! Interprets several lines that are pasted into the chat at once.
//!
//! With bracketed paste, the line editor returns all of them as one input. A line that was meant as
//! a private message must never reach the wrong members.

/// Splits an input into the lines to carry out. `is_command` says whether a line is a command.
///
/// Text stays one message, also after a leading `/msg`. A list of commands runs line by line. Any
/// other mix gives `None`, because a line of text may be meant for the `/msg` above it.
pub(crate) fn split(input: &str, is_command: impl Fn(&str) -> bool) -> Option<Vec<&str>> {
    if !input.contains('\n') {
        return Some(vec![input]);
    }
    let lines = input.lines().map(str::trim_start);
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty()));
    match lines.iter().filter(|line| is_command(line)).count() {
        commands if commands == lines.len() => Some(lines),
        0 => Some(vec![input.trim_matches('\n')]),
        1 if lines[0].starts_with("/msg ") => Some(vec![input.trim_start().trim_end_matches('\n')]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(input: &str) -> Option<Vec<&str>> {
        split(input, |line| line.starts_with('/'))
    }

    #[test]
    fn commands_run_one_by_one_and_text_stays_together() {
        for (input, expected) in [
            (" /msg Anna a", &[" /msg Anna a"][..]),
            ("/msg Anna a\n/msg Cleo b", &["/msg Anna a", "/msg Cleo b"]),
            ("\n  /msg Anna a\n\n/who\n", &["/msg Anna a", "/who"]),
            ("\n  one\n\ntwo\n", &["  one\n\ntwo"]),
            ("\n/msg Anna one\ntwo\n", &["/msg Anna one\ntwo"]),
            ("\n\n", &[]),
        ] {
            assert_eq!(lines(input).unwrap(), expected, "{input:?}");
        }
    }

    #[test]
    fn a_mix_of_commands_and_text_is_refused() {
        for input in ["hi\n/msg Anna a", "/msg Anna a\nb\n/who", "/nick Ben\nhi"] {
            assert_eq!(lines(input), None, "{input:?}");
        }
    }
}
