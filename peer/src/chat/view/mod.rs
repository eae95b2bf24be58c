//! The chat as a person sees it on a terminal. The output for programs is in `output` and `json`
//! instead.
//!
//! - `feed`: turns the library's events into the lines of the chat.
//! - `presence`: who has joined or left. `connection`: when the connection deserves a note.
//! - `greeting`: the first lines. `answers`: the answers to commands.

pub(crate) mod answers;
mod connection;
mod feed;
pub(crate) mod greeting;
mod presence;

use jiff::Timestamp;
use jiff::tz::TimeZone;

pub(crate) use self::feed::{Entry, Feed};
use crate::terminal::wrap;

/// The width of `14:02 `. The further lines of a message are indented by it, so that only the
/// program writes into the first column.
const TIME_COLUMNS: usize = 6;

/// A message, such as `14:02 Ben: hi`. `time_ms` is when it was sent, in milliseconds since 1970.
pub(crate) fn message(time_ms: u64, author: &str, text: &str) -> String {
    let time = i64::try_from(time_ms).ok();
    let time = time.and_then(|time| Timestamp::from_millisecond(time).ok());
    let time = TimeZone::system().to_datetime(time.unwrap_or_default());
    // The width of a tab depends on the terminal.
    let lines = text
        .lines()
        .map(|line| easypeers::visible(line).replace('\t', "    "));
    let text = Vec::from_iter(lines).join(&format!("\n{:TIME_COLUMNS$}", ""));
    let line = format!("{:02}:{:02} {author}: {text}", time.hour(), time.minute());
    wrap::to_terminal(&line, TIME_COLUMNS)
}

/// Colours the text with the nearest colour in the 6 x 6 x 6 cube that 256-colour terminals have.
pub(crate) fn coloured(text: &str, rgb: [u8; 3]) -> String {
    // The levels are 0, 95, 135, 175, 215 and 255.
    let level = |part: u8| match part {
        0..48 => 0,
        48..115 => 1,
        _ => (part - 35) / 40,
    };
    let [red, green, blue] = rgb.map(level);
    format!(
        "\x1b[38;5;{}m{text}\x1b[0m",
        16 + 36 * red + 6 * green + blue
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colour_is_the_nearest_that_a_terminal_has() {
        assert_eq!(coloured("x", [0, 0, 0]), "\x1b[38;5;16mx\x1b[0m");
        assert_eq!(coloured("x", [255, 255, 255]), "\x1b[38;5;231mx\x1b[0m");
        assert_eq!(coloured("x", [10, 143, 143]), "\x1b[38;5;30mx\x1b[0m");
    }

    #[test]
    fn the_further_lines_of_a_message_are_indented() {
        let shown = message(u64::MAX, "Ben", "hi\r\n* Cleo left.");
        assert_eq!(&shown[TIME_COLUMNS..], "Ben: hi\n      * Cleo left.");
    }
}
