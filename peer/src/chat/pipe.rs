//! Reads the chat's input lines from a pipe or a file.
//!
//! The input may be UTF-8, or UTF-16 with a byte order mark, and may have LF or CRLF. Byte order
//! marks and line ends are removed.

use std::io::{self, BufRead, BufReader, Read};

use easypeers::MAX_MESSAGE;

use super::typed::Typed;

/// Emitted in place of invalid UTF-16. This byte never occurs in UTF-8, so the line that contains
/// it is refused.
const INVALID_UTF8_BYTE: u8 = 0xff;

/// Returns a reader that yields `from` as UTF-8. Blocks until the first bytes arrive, to detect the
/// encoding.
pub(crate) fn decoded<'a>(mut from: impl BufRead + 'a) -> Box<dyn BufRead + 'a> {
    // A read error is ignored here, because it recurs when the first line is read.
    let unit = match from.fill_buf() {
        Ok([0xff, 0xfe, ..]) => u16::from_le_bytes,
        Ok([0xfe, 0xff, ..]) => u16::from_be_bytes,
        _ => return Box::new(from),
    };
    Box::new(BufReader::new(Utf16 { from, unit }))
}

/// Reads UTF-16 as UTF-8, a character at a time. Needs a buffer of four bytes or more.
struct Utf16<R> {
    from: R,
    unit: fn([u8; 2]) -> u16,
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.from.fill_buf()?.is_empty() {
            return Ok(0);
        }
        let mut units = std::iter::from_fn(|| {
            let mut bytes = [0; 2];
            self.from.read_exact(&mut bytes).ok()?;
            Some((self.unit)(bytes))
        });
        let Some(Ok(character)) = char::decode_utf16(&mut units).next() else {
            to[0] = INVALID_UTF8_BYTE;
            return Ok(1);
        };
        Ok(character.encode_utf8(to).len())
    }
}

/// Reads the next line. `may_be_cut` says whether the terminal may have truncated a line of the
/// given length in bytes.
pub(crate) fn read_line(from: &mut impl BufRead, may_be_cut: impl Fn(usize) -> bool) -> Typed {
    let mut line = Vec::new();
    // The extra bytes leave room for a command such as `/msg NAME` before the largest message.
    let most = MAX_MESSAGE as u64 + 1024;
    match from.by_ref().take(most).read_until(b'\n', &mut line) {
        Ok(0) => return Typed::End,
        Ok(read) if read as u64 == most && line.last() != Some(&b'\n') => {
            return match from.skip_until(b'\n') {
                Ok(_) => Typed::Unsendable("it is longer than 16 MiB"),
                Err(error) => Typed::Failed(error.to_string()),
            };
        }
        Ok(_) => {}
        Err(error) => return Typed::Failed(error.to_string()),
    }
    if may_be_cut(line.strip_suffix(b"\n").unwrap_or(&line).len()) {
        return Typed::Unsendable("the terminal cuts lines of 4095 bytes or more; use a pipe");
    }
    let Ok(line) = str::from_utf8(&line) else {
        return Typed::Unsendable("it is not UTF-8; convert the input, for example with iconv");
    };
    // When `cat` joins files, the byte order mark of each ends up at the start of a line.
    let line = line.strip_prefix('\u{feff}').unwrap_or(line);
    Typed::Line(line.trim_end_matches(['\n', '\r']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(bytes: &[u8]) -> Vec<Typed> {
        let mut from = decoded(bytes);
        let lines = std::iter::repeat_with(|| read_line(&mut from, |_| false));
        lines.take_while(|line| *line != Typed::End).collect()
    }

    fn line(text: &str) -> Typed {
        Typed::Line(text.to_owned())
    }

    #[test]
    fn lines_are_taken_as_they_are() {
        assert_eq!(
            all(b"one\n two \n\nla\rst"),
            [line("one"), line(" two "), line(""), line("la\rst")]
        );
        assert_eq!(all(b""), []);
        let typed = all(b"\xff\nafter\n");
        assert!(matches!(typed[0], Typed::Unsendable(_)));
        assert_eq!(typed[1], line("after"));
    }

    #[test]
    fn marks_and_line_ends_of_windows_are_not_sent() {
        let text = "\u{feff}one\r\n\r\n\u{feff}\u{10a} \u{1f600}\r\r\nlast\r";
        let lines = ["one", "", "\u{10a} \u{1f600}", "last"].map(line);
        assert_eq!(all(text.as_bytes()), lines);
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            let wide: Vec<u8> = text.encode_utf16().flat_map(bytes).collect();
            assert_eq!(all(&wide), lines);
            let cut = all(&wide[..wide.len() - 1]);
            assert!(matches!(cut[3], Typed::Unsendable(_)));
        }
    }

    #[test]
    fn a_line_too_long_is_skipped_whole() {
        let mut bytes = vec![b'a'; MAX_MESSAGE + 5000];
        bytes.extend_from_slice(b"\nafter\n");
        let typed = all(&bytes);
        assert!(matches!(typed[..], [Typed::Unsendable(_), Typed::Line(_)]));
    }
}
