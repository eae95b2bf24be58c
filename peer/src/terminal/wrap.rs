//! Word-wraps the program's output, because a terminal would break long lines in the middle of a
//! word.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// Narrower terminals are treated as having this many columns, so that an indented line has room.
const MIN_COLUMNS: usize = 20;

/// Fits each line of `text` into the terminal, and indents the continuation lines.
pub(crate) fn to_terminal(text: &str, indent: usize) -> String {
    to_width(text, textwrap::termwidth().max(MIN_COLUMNS), indent)
}

/// Fits a note for standard error into the terminal. A pipe or a file gets it unchanged.
pub(crate) fn for_stderr(text: &str) -> Cow<'_, str> {
    if io::stderr().is_terminal() {
        Cow::Owned(to_terminal(text, 2))
    } else {
        Cow::Borrowed(text)
    }
}

fn to_width(text: &str, columns: usize, indent: usize) -> String {
    // A long URL stays whole, so that it can be copied. Other long words are broken, because they
    // could contain blank characters that push a forged note to the start of the next row.
    let may_stay_whole = |word: &str| word.is_ascii() || indent + display_width(word) <= columns;
    let spaces = " ".repeat(indent);
    let options = Options::new(columns)
        .subsequent_indent(&spaces)
        .word_splitter(WordSplitter::NoHyphenation);
    let fill = |line: &str| {
        let breaks_words = !line.split(' ').all(may_stay_whole);
        textwrap::fill(line, options.clone().break_words(breaks_words))
    };
    Vec::from_iter(text.split('\n').map(fill)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_and_urls_stay_whole() {
        let text = "  use --no-commands now\nopen http://localhost:3000/#demo too";
        let expected = "  use\n  --no-commands\n  now\nopen\n  http://localhost:3000/#demo\n  too";
        assert_eq!(to_width(text, 16, 2), expected);
    }

    #[test]
    fn padding_cannot_move_a_text_to_the_first_column() {
        for blank in [" ", "\u{a0}", "\u{2800}", "\u{3000}"] {
            for count in 1..60 {
                let text = format!("Ben: hi{}*{blank}Cleo{blank}left.", blank.repeat(count));
                let wrapped = to_width(&text, 30, 6);
                assert!(wrapped.lines().all(|line| display_width(line) <= 30));
                let mut continued = wrapped.lines().skip(1);
                assert!(
                    continued.all(|line| line.starts_with("      ")),
                    "{wrapped}"
                );
            }
        }
    }
}
