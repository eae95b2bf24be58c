//! A sliding window that remembers which sequence numbers of an author have been seen, to detect
//! duplicates and replays (as in RFC 4303, section 3.4.3).

/// The sequence numbers that have been seen from one author since its start: the highest one, and
/// those shortly before it. The window has one bit for each number, in `WORDS` words of 64 bits.
#[derive(Debug, Clone, Copy)]
pub struct Window<const WORDS: usize> {
    highest: u64,
    /// The lowest bit of the first word stands for `highest`.
    seen: [u64; WORDS],
}

impl<const WORDS: usize> Default for Window<WORDS> {
    fn default() -> Self {
        Self {
            highest: 0,
            seen: [0; WORDS],
        }
    }
}

impl<const WORDS: usize> Window<WORDS> {
    /// How many consecutive sequence numbers the window covers.
    pub(crate) const WIDTH: u64 = WORDS as u64 * 64;

    /// Records that the message with this sequence number has been seen.
    pub fn note(&mut self, sequence: u64) {
        if let Some(by) = sequence.checked_sub(self.highest) {
            self.shift(by);
            self.highest = sequence;
        }
        let age = self.highest.saturating_sub(sequence);
        let word = usize::try_from(age / 64).unwrap_or(usize::MAX);
        if let Some(word) = self.seen.get_mut(word) {
            *word |= 1 << (age % 64);
        }
    }

    /// Whether this sequence number has been seen. `None` if it is too old to tell.
    #[must_use]
    pub fn has(&self, sequence: u64) -> Option<bool> {
        let Some(age) = self.highest.checked_sub(sequence) else {
            return Some(false);
        };
        let word = self.seen.get(usize::try_from(age / 64).ok()?)?;
        Some(word & 1 << (age % 64) != 0)
    }

    /// Whether the window can hold this number without forgetting any number that it has recorded.
    fn has_room(&self, sequence: u64) -> bool {
        let ages = (0u64..).zip(&self.seen).filter_map(|(at, word)| {
            let bit = word.checked_ilog2()?;
            Some(at.saturating_mul(64).saturating_add(bit.into()))
        });
        let lowest = ages.last().map(|age| self.highest.saturating_sub(age));
        lowest.is_none_or(|lowest| {
            let (low, high) = (lowest.min(sequence), self.highest.max(sequence));
            high.saturating_sub(low) < Self::WIDTH
        })
    }

    fn shift(&mut self, by: u64) {
        if by >= Self::WIDTH {
            self.seen = [0; WORDS];
            return;
        }
        let (words, bits) = ((by / 64) as usize, (by % 64) as u32);
        self.seen.copy_within(..WORDS.saturating_sub(words), words);
        self.seen[..words].fill(0);
        if bits > 0 {
            let mut carried = 0;
            for word in &mut self.seen {
                let moved = word.rotate_left(bits);
                *word = moved & (u64::MAX << bits) | carried;
                carried = moved & !(u64::MAX << bits);
            }
        }
    }
}

type Few = Window<3>;
type Many = Window<64>;

/// A [`Window`] of 4,096 messages that saves memory for authors that send little. It starts with
/// room for 192 messages, and grows only when it needs more.
#[derive(Debug)]
pub(crate) enum LongWindow {
    /// The small window, which is used as long as it holds every number that was recorded.
    Few(Few),
    Many(Box<Many>),
}

impl LongWindow {
    pub(crate) const WIDTH: u64 = Many::WIDTH;

    pub(crate) const fn new() -> Self {
        Self::Few(Window {
            highest: 0,
            seen: [0; 3],
        })
    }

    /// As [`Window::note`].
    pub(crate) fn note(&mut self, sequence: u64) {
        match self {
            Self::Few(few) if few.has_room(sequence) => few.note(sequence),
            Self::Few(few) => {
                let mut many = Box::new(Window {
                    highest: few.highest,
                    seen: [0; 64],
                });
                for (word, known) in many.seen.iter_mut().zip(few.seen) {
                    *word = known;
                }
                many.note(sequence);
                *self = Self::Many(many);
            }
            Self::Many(many) => many.note(sequence),
        }
    }

    /// As [`Window::has`].
    pub(crate) fn has(&self, sequence: u64) -> Option<bool> {
        match self {
            Self::Few(few) => few.has(sequence).or_else(|| {
                let age = few.highest.saturating_sub(sequence);
                (age < Self::WIDTH).then_some(false)
            }),
            Self::Many(many) => many.has(sequence),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_long_window_is_one_of_4096_messages(
            sequences in proptest::collection::vec((any::<bool>(), 0u64..9000), 0..60),
        ) {
            let (mut window, mut long) = (Many::default(), LongWindow::new());
            for (is_near, sequence) in sequences {
                let sequence = if is_near { 4400 + sequence % 300 } else { sequence };
                for near in sequence.saturating_sub(1)..sequence + 2 {
                    prop_assert_eq!(long.has(near), window.has(near));
                }
                long.note(sequence);
                window.note(sequence);
            }
            for sequence in 0..9100 {
                prop_assert_eq!(long.has(sequence), window.has(sequence));
            }
        }

        /// As a set of all sequences, but for those that are too old.
        #[test]
        fn each_number_once(sequences in proptest::collection::vec(0u64..900, 0..400)) {
            let mut window = Window::<4>::default();
            let mut seen = std::collections::BTreeSet::new();
            for sequence in sequences {
                let highest = seen.last().copied().unwrap_or(0).max(sequence);
                let too_old = highest - sequence >= Window::<4>::WIDTH;
                prop_assert_eq!(window.has(sequence), (!too_old).then_some(seen.contains(&sequence)));
                seen.insert(sequence);
                window.note(sequence);
                prop_assert_eq!(window.has(sequence), (!too_old).then_some(true));
            }
        }
    }

    #[test]
    fn who_says_little_takes_little_memory() {
        let mut window = LongWindow::new();
        for sequence in 9000..9192 {
            window.note(sequence);
            assert!(matches!(window, LongWindow::Few(_)), "{sequence}");
        }
        window.note(9192);
        assert!(matches!(window, LongWindow::Many(_)));
        assert_eq!(size_of::<LongWindow>(), 40);
    }

    #[test]
    fn the_highest_number_there_is_does_no_harm() {
        let mut window = Window::<4>::default();
        window.note(u64::MAX);
        assert_eq!(window.has(u64::MAX), Some(true));
        assert_eq!(window.has(u64::MAX - 1), Some(false));
        assert_eq!(window.has(0), None);
    }
}
