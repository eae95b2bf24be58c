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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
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
    fn the_highest_number_there_is_does_no_harm() {
        let mut window = Window::<4>::default();
        window.note(u64::MAX);
        assert_eq!(window.has(u64::MAX), Some(true));
        assert_eq!(window.has(u64::MAX - 1), Some(false));
        assert_eq!(window.has(0), None);
    }
}
