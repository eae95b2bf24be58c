//! Turns the bytes that a terminal sends into keys: UTF-8, control characters, and the escape
//! sequences of ECMA-48 with xterm's bracketed paste.
//!
//! No key waits for a second one, and Esc never takes the letter that is typed after it.

use std::collections::VecDeque;
use std::io::{self, BufRead as _};
use std::sync::mpsc::{Receiver, sync_channel};

use crate::terminal::stdio::{self, BURST_GAP};

const ESC: u8 = 0x1b;

/// How many reads may wait for the editor. Then the reading thread blocks.
const MAX_QUEUED_READS: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    /// Text. In a bracketed paste, that includes line breaks and tabs.
    Char(char),
    /// Bytes that are not UTF-8.
    Invalid,
    Enter,
    Tab,
    Move(Reach),
    Delete(Reach),
    Up,
    Down,
    /// Inserts what was last deleted as a word or more.
    Yank,
    ClearScreen,
    /// Ctrl-C.
    Interrupt,
    /// Ctrl-D.
    EndOfInput,
    /// Ctrl-Z.
    Suspend,
    Ignored,
}

/// How far a key moves the cursor or deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Left,
    Right,
    WordLeft,
    WordRight,
    Start,
    End,
}

pub(super) struct Keyboard {
    reads: Receiver<io::Result<Vec<u8>>>,
    bytes: VecDeque<u8>,
    error: Option<io::Error>,
    is_pasting: bool,
    /// Whether the last byte was a carriage return, so that a line feed belongs to it.
    follows_return: bool,
}

impl Keyboard {
    /// Starts the thread that reads the terminal.
    pub(super) fn open() -> io::Result<Self> {
        let (sender, reads) = sync_channel(MAX_QUEUED_READS);
        let read_all = move || {
            let mut input = stdio::foreground_input();
            loop {
                let read = match cfg!(windows) {
                    true => read_windows_key(),
                    false => input.fill_buf().map(<[u8]>::to_vec),
                };
                input.consume(read.as_ref().map_or(0, Vec::len));
                let is_last = !read.as_ref().is_ok_and(|bytes| !bytes.is_empty());
                if sender.send(read).is_err() || is_last {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("keyboard".to_owned())
            .spawn(read_all)?;
        Ok(Self::new(reads))
    }

    const fn new(reads: Receiver<io::Result<Vec<u8>>>) -> Self {
        Self {
            reads,
            bytes: VecDeque::new(),
            error: None,
            is_pasting: false,
            follows_return: false,
        }
    }

    /// Waits for the next key. Returns `None` once the terminal is closed.
    pub(super) fn next(&mut self) -> io::Result<Option<Key>> {
        let Some(byte) = self.peek() else {
            return self.error.take().map_or(Ok(None), Err);
        };
        self.bytes.pop_front();
        let follows_return = std::mem::replace(&mut self.follows_return, byte == b'\r');
        Ok(Some(match byte {
            b'\n' if follows_return => Key::Ignored,
            ESC => self.escape(),
            0x80.. => self.multibyte(byte),
            b' '..=b'~' => Key::Char(byte.into()),
            b'\r' | b'\n' if self.is_pasting => Key::Char('\n'),
            b'\t' if self.is_pasting => Key::Char('\t'),
            // Ctrl-C still works if the end of a paste never comes.
            0x03 if self.bytes.is_empty() => Key::Interrupt,
            _ if self.is_pasting => Key::Ignored,
            _ => control(byte),
        }))
    }

    /// Whether every key that has been read is taken.
    pub(super) fn is_idle(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether another key follows the last one faster than a person types.
    pub(super) fn has_more(&mut self) -> bool {
        if std::mem::take(&mut self.follows_return) && self.peek_soon() == Some(b'\n') {
            self.bytes.pop_front();
        }
        self.peek_soon().is_some()
    }

    fn peek(&mut self) -> Option<u8> {
        if self.bytes.is_empty() {
            self.store(self.reads.recv().ok()?);
        }
        self.bytes.front().copied()
    }

    fn peek_soon(&mut self) -> Option<u8> {
        if self.bytes.is_empty() {
            self.store(self.reads.recv_timeout(BURST_GAP).ok()?);
        }
        self.bytes.front().copied()
    }

    fn store(&mut self, read: io::Result<Vec<u8>>) {
        match read {
            Ok(bytes) => self.bytes.extend(bytes),
            Err(error) => self.error = Some(error),
        }
    }

    fn multibyte(&mut self, first: u8) -> Key {
        let mut bytes = vec![first];
        loop {
            match str::from_utf8(&bytes) {
                Ok(text) => {
                    let character = text.chars().find(|c| !c.is_control());
                    return character.map_or(Key::Ignored, Key::Char);
                }
                Err(error)
                    if error.error_len().is_none() && matches!(self.peek(), Some(0x80..0xc0)) =>
                {
                    bytes.extend(self.bytes.pop_front());
                }
                Err(_) => return Key::Invalid,
            }
        }
    }

    /// Reads what follows Esc, if it belongs to it.
    fn escape(&mut self) -> Key {
        // Alt sends Esc and the letter together. If they come apart or amid other keys, they were
        // typed one after the other.
        let is_alt = self.bytes.len() == 1 && !self.is_pasting;
        let (length, key) = match (self.peek_soon(), self.bytes.get(1)) {
            (Some(b'['), _) => {
                self.bytes.pop_front();
                return self.control_sequence();
            }
            _ if self.is_pasting => (0, Key::Ignored),
            (Some(b'O'), Some(b'M')) => (2, Key::Enter),
            (Some(b'O'), Some(last @ (b'A'..=b'D' | b'F' | b'H' | b'P'..=b'S'))) => {
                (2, special(b"", *last))
            }
            (Some(b'b'), _) if is_alt => (1, Key::Move(Reach::WordLeft)),
            (Some(b'f'), _) if is_alt => (1, Key::Move(Reach::WordRight)),
            (Some(b'd'), _) if is_alt => (1, Key::Delete(Reach::WordRight)),
            (Some(0x7f | 0x08), _) if is_alt => (1, Key::Delete(Reach::WordLeft)),
            _ => (0, Key::Ignored),
        };
        self.bytes.drain(..length);
        key
    }

    /// Reads what follows `Esc [`: parameters, and then one final byte.
    fn control_sequence(&mut self) -> Key {
        let mut parameters = Vec::new();
        while let Some(0x20..0x40) = self.peek_soon() {
            parameters.extend(self.bytes.pop_front());
        }
        let Some(last @ 0x40..0x7f) = self.bytes.front().copied() else {
            return Key::Ignored;
        };
        self.bytes.pop_front();
        match (&parameters[..], last) {
            (b"200", b'~') => self.is_pasting = true,
            (b"201", b'~') => self.is_pasting = false,
            // F1 to F5 on the Linux console have one more letter.
            (b"", b'[') => drop(self.bytes.pop_front()),
            _ if self.is_pasting => {}
            _ => return special(&parameters, last),
        }
        Key::Ignored
    }
}

/// The key of a control character, with the bindings of Emacs that shells have.
const fn control(byte: u8) -> Key {
    match byte ^ 0x40 {
        b'A' => Key::Move(Reach::Start),
        b'B' => Key::Move(Reach::Left),
        b'C' => Key::Interrupt,
        b'D' => Key::EndOfInput,
        b'E' => Key::Move(Reach::End),
        b'F' => Key::Move(Reach::Right),
        b'H' | b'?' => Key::Delete(Reach::Left),
        b'I' => Key::Tab,
        b'J' | b'M' => Key::Enter,
        b'K' => Key::Delete(Reach::End),
        b'L' => Key::ClearScreen,
        b'N' => Key::Down,
        b'P' => Key::Up,
        b'U' => Key::Delete(Reach::Start),
        b'W' => Key::Delete(Reach::WordLeft),
        b'Y' => Key::Yank,
        b'Z' if cfg!(unix) => Key::Suspend,
        _ => Key::Ignored,
    }
}

/// The key of an escape sequence with these parameters and this final byte.
const fn special(parameters: &[u8], last: u8) -> Key {
    match (parameters, last) {
        (_, b'A') => Key::Up,
        (_, b'B') => Key::Down,
        (b"1;3" | b"1;5", b'C') => Key::Move(Reach::WordRight),
        (b"1;3" | b"1;5", b'D') => Key::Move(Reach::WordLeft),
        (_, b'C') => Key::Move(Reach::Right),
        (_, b'D') => Key::Move(Reach::Left),
        (_, b'H') | (b"1" | b"7", b'~') => Key::Move(Reach::Start),
        (_, b'F') | (b"4" | b"8", b'~') => Key::Move(Reach::End),
        (b"3", b'~') => Key::Delete(Reach::Right),
        _ => Key::Ignored,
    }
}

/// Waits for a key of the Windows console, and returns the bytes that a Unix terminal has for it.
fn read_windows_key() -> io::Result<Vec<u8>> {
    use console::Key as Windows;
    let byte = match console::Term::stdout().read_key_raw() {
        Ok(Windows::Char(character)) => return Ok(character.to_string().into_bytes()),
        Ok(Windows::Del) => return Ok(b"\x1b[3~".to_vec()),
        Ok(Windows::Enter) => b'\r',
        Ok(Windows::Tab) => b'\t',
        Ok(Windows::Backspace) => 0x7f,
        Ok(Windows::Home) => 0x01,
        Ok(Windows::ArrowLeft) => 0x02,
        Ok(Windows::CtrlC) => 0x03,
        Ok(Windows::End) => 0x05,
        Ok(Windows::ArrowRight) => 0x06,
        Ok(Windows::ArrowDown) => 0x0e,
        Ok(Windows::ArrowUp) => 0x10,
        Ok(_) => 0,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => 0xff,
        Err(error) => return Err(error),
    };
    Ok(vec![byte])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keyboard(reads: &[&[u8]]) -> Keyboard {
        let (sender, receiver) = sync_channel(reads.len());
        for read in reads {
            sender.send(Ok(read.to_vec())).unwrap();
        }
        Keyboard::new(receiver)
    }

    /// Text as it is, and other keys in angle brackets.
    fn keys(reads: &[&[u8]]) -> String {
        let mut keyboard = keyboard(reads);
        let shown = |key| match key {
            Key::Char(character) => character.to_string(),
            Key::Ignored => String::new(),
            key => format!("<{key:?}>"),
        };
        std::iter::from_fn(|| keyboard.next().unwrap())
            .map(shown)
            .collect()
    }

    #[test]
    fn no_key_takes_the_text_after_it() {
        for first in [
            &b"\x1b"[..],
            b"\x1b\x1b",
            b"\x12",
            b"\x13",
            b"\x16",
            b"\x18",
            b"\x1b[15~",
            b"\x1b[[A",
        ] {
            for text in ["no thanks", "/msg Ben hi", "bye", "OK", "1 more", "é"] {
                assert_eq!(keys(&[first, text.as_bytes()]), text);
                assert_eq!(keys(&[&[first, text.as_bytes()].concat()]), text);
            }
            assert_eq!(keys(&[first, b"b"]), "b");
        }
        assert_eq!(keys(&[b"\x1bb"]), "<Move(WordLeft)>");
    }

    #[test]
    fn keys_may_arrive_in_any_pieces() {
        let bytes = "é😀\x1b[1;5D\x7f\r\n\x1b[200~a\r\n\tb\x1b[A\x15\x1b[201~\r".as_bytes();
        for size in 1..=bytes.len() {
            let expected = "é😀<Move(WordLeft)><Delete(Left)><Enter>a\n\tb<Enter>";
            assert_eq!(keys(&Vec::from_iter(bytes.chunks(size))), expected);
        }
    }

    #[test]
    fn a_byte_of_another_encoding_takes_no_other_key_with_it() {
        assert_eq!(
            keys(&[b"\xe9t\xe9\r\xfc"]),
            "<Invalid>t<Invalid><Enter><Invalid>"
        );
    }

    #[test]
    fn ctrl_c_ends_a_paste_that_has_no_end() {
        assert_eq!(keys(&[b"\x1b[200~a\x03b", b"\x03"]), "ab<Interrupt>");
    }

    #[test]
    fn the_line_feed_of_a_line_end_is_no_further_key() {
        for (rest, has_more) in [(&b"\n"[..], false), (b"\na", true), (b"a", true)] {
            let mut keyboard = keyboard(&[b"\r", rest]);
            assert_eq!(keyboard.next().unwrap(), Some(Key::Enter));
            assert_eq!(keyboard.has_more(), has_more);
        }
    }
}
