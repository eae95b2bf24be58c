//! The text that the user is typing, with its cursor and the lines that were entered before.

use std::collections::VecDeque;

use unicode_segmentation::UnicodeSegmentation;

use super::keyboard::{Key, Reach};

/// Stands in the draft for bytes that are not UTF-8. No key inserts this character otherwise.
pub(super) const INVALID: char = '\0';

/// The most lines that the arrow keys bring back.
const MAX_HISTORY_LINES: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Draft {
    text: String,
    /// An offset in `text`.
    cursor: usize,
    /// What Ctrl-Y inserts.
    deleted: String,
    /// The lines that were entered, the latest first.
    history: VecDeque<String>,
    /// The drafts that Up has replaced. Down brings back the last one.
    replaced: Vec<String>,
}

impl Draft {
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) const fn cursor(&self) -> usize {
        self.cursor
    }

    /// Applies a key that edits, and ignores any other.
    pub(super) fn edit(&mut self, key: Key) {
        match key {
            Key::Char(character) => {
                self.replace_from(self.cursor, character.encode_utf8(&mut [0; 4]))
            }
            Key::Invalid => self.edit(Key::Char(INVALID)),
            Key::Move(reach) => self.cursor = self.offset(reach),
            Key::Delete(reach) => {
                let to = self.offset(reach);
                let range = self.cursor.min(to)..self.cursor.max(to);
                self.cursor = range.start;
                let deleted = String::from_iter(self.text.drain(range));
                if !matches!(reach, Reach::Left | Reach::Right) && !deleted.is_empty() {
                    self.deleted = deleted;
                }
            }
            Key::Yank => self.replace_from(self.cursor, &self.deleted.clone()),
            Key::Up => {
                if let Some(earlier) = self.history.get(self.replaced.len()).cloned() {
                    let replaced = self.swap(earlier);
                    self.replaced.push(replaced);
                }
            }
            Key::Down => {
                if let Some(later) = self.replaced.pop() {
                    self.swap(later);
                }
            }
            _ => {}
        }
    }

    /// Replaces the text between `start` and the cursor.
    pub(super) fn replace_from(&mut self, start: usize, text: &str) {
        self.text.replace_range(start..self.cursor, text);
        self.cursor = start + text.len();
    }

    /// Returns the text, and starts a new draft.
    pub(super) fn take(&mut self) -> String {
        let text = self.swap(String::new());
        self.replaced.clear();
        if !text.is_empty() && self.history.front() != Some(&text) {
            self.history.truncate(MAX_HISTORY_LINES - 1);
            self.history.push_front(text.clone());
        }
        text
    }

    fn swap(&mut self, text: String) -> String {
        self.cursor = text.len();
        std::mem::replace(&mut self.text, text)
    }

    fn offset(&self, reach: Reach) -> usize {
        let (before, after) = self.text.split_at(self.cursor);
        let is_of_word = |c: char| !c.is_whitespace();
        match reach {
            Reach::Left => self.cursor - before.graphemes(true).next_back().map_or(0, str::len),
            Reach::Right => self.cursor + after.graphemes(true).next().map_or(0, str::len),
            Reach::WordLeft => before.trim_end().trim_end_matches(is_of_word).len(),
            Reach::WordRight => {
                self.text.len() - after.trim_start().trim_start_matches(is_of_word).len()
            }
            Reach::Start => 0,
            Reach::End => self.text.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(draft: &mut Draft, text: &str, keys: &[Key]) -> String {
        let typed = text.chars().map(Key::Char).chain(keys.iter().copied());
        typed.for_each(|key| draft.edit(key));
        let (before, after) = draft.text.split_at(draft.cursor);
        format!("{before}|{after}")
    }

    #[test]
    fn keys_work_on_whole_characters_and_words() {
        use Key::{Delete, Move, Yank};
        use Reach::{End, Left, Right, Start, WordLeft, WordRight};
        for (text, keys, expected) in [
            ("a👩\u{200d}💻", &[Delete(Left)][..], "a|"),
            ("e\u{301}x", &[Move(Start), Move(Left), Delete(Right)], "|x"),
            (
                "one two ",
                &[Delete(WordLeft), Move(Start), Yank],
                "two |one ",
            ),
            (
                "one two",
                &[Move(Start), Move(WordRight), Delete(End), Move(Right)],
                "one|",
            ),
            ("one two", &[Move(WordLeft), Delete(Start)], "|two"),
        ] {
            assert_eq!(after(&mut Draft::default(), text, keys), expected);
        }
    }

    #[test]
    fn a_look_at_earlier_lines_keeps_the_draft() {
        let mut draft = Draft::default();
        for line in ["one", "two", "two", ""] {
            after(&mut draft, line, &[]);
            assert_eq!(draft.take(), line);
        }
        assert_eq!(after(&mut draft, "new", &[Key::Up; 2]), "one|");
        assert_eq!(after(&mut draft, "", &[Key::Up, Key::Down]), "two|");
        assert_eq!(after(&mut draft, "", &[Key::Down; 2]), "new|");
    }
}
