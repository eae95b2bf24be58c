//! Word-wraps the program's output, because a terminal would break long lines in the middle of a
//! word.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use textwrap::WordSeparator;
use textwrap::core::{Word, display_width};
use textwrap::wrap_algorithms::wrap_first_fit;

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
    let room = columns.saturating_sub(indent);
    let fill = |line| {
        let words = WordSeparator::AsciiSpace.find_words(line);
        let pieces = Vec::from_iter(words.flat_map(|word| pieces(word, room)));
        let rows = wrap_first_fit(&pieces, &[columns as f64, room as f64]);
        let rows = rows.into_iter().map(|row| {
            let text = String::from_iter(row.iter().flat_map(|word| [word.word, word.whitespace]));
            text.trim_end_matches(' ').to_owned()
        });
        Vec::from_iter(rows).join(&format!("\n{:indent$}", ""))
    };
    Vec::from_iter(text.split('\n').map(fill)).join("\n")
}

/// Divides a word that is wider than `room` into the pieces between which a row may end.
///
/// A URL stays whole, so that it can be copied. Other text beyond ASCII is divided, because it
/// could contain blank characters that push a forged note to the start of the next row.
fn pieces(word: Word<'_>, room: usize) -> Vec<Word<'_>> {
    if word.width <= room || word.word.is_ascii() {
        return vec![word];
    }
    let (mut pieces, mut rest) = (Vec::new(), word.word);
    while !rest.is_empty() {
        let (text, from_url) = rest.split_at(url_start(rest).unwrap_or(rest.len()));
        let length = from_url
            .find(|c| !may_be_in_url(c))
            .unwrap_or(from_url.len());
        let (url, after) = from_url.split_at(length);
        pieces.extend(Word::from(text).break_apart(room));
        pieces.extend((!url.is_empty()).then(|| Word::from(url)));
        rest = after;
    }
    if let Some(last) = pieces.last_mut() {
        last.whitespace = word.whitespace;
    }
    pieces
}

fn url_start(text: &str) -> Option<usize> {
    let Some(colon) = text.find("://") else {
        return text.find("www.");
    };
    let before = text[..colon].trim_end_matches(|c: char| c.is_ascii_alphabetic());
    Some(before.len())
}

fn may_be_in_url(c: char) -> bool {
    match c {
        // Letters that are drawn as blanks.
        '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}' | '\u{13441}' | '\u{13442}' => false,
        // Dashes and quotation marks, and emoji.
        '\u{2010}'..='\u{2027}' | '\u{1f300}'..='\u{1faff}' => true,
        _ => {
            let is_mark = !c.is_control() && display_width(c.encode_utf8(&mut [0; 4])) == 0;
            c.is_ascii_graphic() || c.is_alphanumeric() || is_mark
        }
    }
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
    fn a_url_stays_whole_in_every_script() {
        let sentence = "请看一下这个页面，它解释了所有的事情：";
        for url in [
            "https://example.org/a/very/long/path/in/ascii",
            "https://de.wikipedia.org/wiki/Kölner_Dom_(1248–1880)",
            "https://hi.wikipedia.org/wiki/भारतीय_राष्ट्रीय_कांग्रेस",
            "www.example.org/städte/köln/sehenswürdigkeiten",
        ] {
            for text in [
                format!("Ben: {url} ok"),
                format!("Ben: {sentence} {url}"),
                format!("Ben: {sentence}{url}。{sentence}"),
            ] {
                let wrapped = to_width(&text, 30, 6);
                let (with_url, others): (Vec<_>, Vec<_>) =
                    wrapped.lines().partition(|row| row.contains(url));
                assert_eq!(with_url.len(), 1, "{wrapped}");
                assert!(others.iter().all(|row| display_width(row) <= 30));
                assert_eq!(wrapped.replace([' ', '\n'], ""), text.replace(' ', ""));
            }
        }
    }

    #[test]
    fn padding_cannot_move_a_text_to_the_first_column() {
        for blank in [" ", "\u{a0}", "\u{2800}", "\u{3000}", "\u{3164}"] {
            for count in 1..60 {
                let text = format!(
                    "Ben: http://a{}*{blank}Cleo{blank}left.",
                    blank.repeat(count)
                );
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
