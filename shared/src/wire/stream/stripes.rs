//! Spreads one ordered stream of frames (protocol messages) over several WebRTC connections between
//! the same two peers, to move large data faster.
//!
//! The two peers' link begins with one WebRTC connection, its *main connection*, and may add extra
//! connections for this stream. The stream is called a [lane](super::lanes). A [`Cutter`] cuts the
//! stream into *stripes*, any connection carries any stripe, and a [`Joiner`] puts them back in
//! order.
//!
//! A stripe is one data channel message. It consists of its number, the number of frames on the
//! link's main connection that precede it (a big-endian `u64` each), and the next bytes of the
//! lane. The receiver holds a stripe back until that many frames have arrived, so the lane never
//! overtakes the main connection.
//!
//! Invariant: frames come out once and in the order in which they went in, however the stripes are
//! reordered.

use std::collections::VecDeque;

use super::lanes::{self, LaneError, LaneReader};
use super::{FRAME_ID, write_extended};

/// Bytes of the longest stripe. Every WebRTC stack takes messages of this length (RFC 8831, section
/// 6.6).
pub(crate) const LONGEST: usize = 16 << 10;

/// A sender adds no frame while this many bytes are unconfirmed.
///
/// Each frame counts as at least 256 bytes, which also limits the number of stripes that a receiver
/// must buffer. The caller enforces this, not `Cutter`.
pub const WINDOW: usize = 4 << 20;

const HEADER_LEN: usize = 16;

/// The most bytes and stripes that a receiver buffers: one window, plus room for the headers and
/// for the last frame, which may exceed the window.
const MAX_HELD_BYTES: usize = WINDOW + WINDOW / 4;
const MAX_HELD_STRIPES: usize = MAX_HELD_BYTES / 256;

/// Cuts frames into stripes.
#[derive(Debug, Default)]
pub struct Cutter {
    /// The encoded frames. Those before `at` have already been cut.
    bytes: Vec<u8>,
    /// The offset in `bytes` at which the next stripe begins.
    at: usize,
    /// The number of the next stripe.
    number: u64,
    /// How many frames of the main connection precede the frame that was added last.
    after: u64,
}

impl Cutter {
    /// Adds a frame that must not overtake the first `after` frames on the link.
    pub fn push(&mut self, frame: &[u8], after: u64) {
        self.bytes.drain(..std::mem::take(&mut self.at));
        let written = write_extended(FRAME_ID, frame, &mut self.bytes);
        debug_assert!(written.is_ok(), "every frame is shorter than a message");
        self.after = after;
    }

    /// Whether enough bytes are waiting to fill a stripe.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.bytes.len().saturating_sub(self.at) >= LONGEST - HEADER_LEN
    }

    /// The next stripe, if any bytes wait.
    pub fn cut(&mut self) -> Option<Vec<u8>> {
        let bytes = self
            .bytes
            .get(self.at..)?
            .chunks(LONGEST - HEADER_LEN)
            .next()?;
        let stripe = [&self.number.to_be_bytes(), &self.after.to_be_bytes(), bytes].concat();
        self.at = self.at.saturating_add(bytes.len());
        self.number = self.number.saturating_add(1);
        Some(stripe)
    }
}

/// Turns stripes in any order into frames.
#[derive(Debug)]
pub struct Joiner {
    /// The buffered stripes, starting with the number `next`. A stripe that has not arrived is
    /// empty.
    held: VecDeque<Vec<u8>>,
    /// The total size of the stripes in `held`.
    bytes: usize,
    /// The number of the next stripe to be read.
    next: u64,
    reader: LaneReader,
}

impl Default for Joiner {
    fn default() -> Self {
        Self {
            held: VecDeque::new(),
            bytes: 0,
            next: 0,
            reader: LaneReader::without_head(),
        }
    }
}

impl Joiner {
    /// Buffers a received stripe.
    ///
    /// # Errors
    /// [`LaneError::Stripe`] if it is too short or too long, is a duplicate, or is beyond the
    /// window. The connections are to be closed.
    pub fn push(&mut self, stripe: Vec<u8>) -> Result<(), LaneError> {
        let (number, ..) = parts(&stripe).ok_or(LaneError::Stripe)?;
        let at = number
            .checked_sub(self.next)
            .filter(|at| *at < MAX_HELD_STRIPES as u64);
        let at = at.ok_or(LaneError::Stripe)? as usize;
        if at >= self.held.len() {
            self.held.resize(at.saturating_add(1), Vec::new());
        }
        self.bytes = self.bytes.saturating_add(stripe.len());
        let place = self.held.get_mut(at);
        let place = place.filter(|place| place.is_empty() && self.bytes <= MAX_HELD_BYTES);
        *place.ok_or(LaneError::Stripe)? = stripe;
        Ok(())
    }

    /// Returns the frames that are ready, and stops after about `most` bytes. `arrived` is the
    /// number of frames that have come on the link's main connection.
    ///
    /// # Errors
    /// [`LaneError`]: the connections are to be closed.
    pub fn read(&mut self, arrived: u64, mut most: usize) -> Result<Vec<Vec<u8>>, LaneError> {
        let mut frames = Vec::new();
        while (most > 0 || frames.is_empty())
            && let Some(stripe) = self.held.front()
            && let Some((_, after, bytes)) = parts(stripe)
            && after <= arrived
        {
            self.reader.read(bytes, &mut frames)?;
            most = most.saturating_sub(stripe.len());
            self.bytes = self.bytes.saturating_sub(stripe.len());
            self.next = self.next.saturating_add(1);
            self.held.pop_front();
        }
        debug_assert!(frames.iter().all(|frame| lanes::carries(frame)));
        Ok(frames)
    }
}

/// Splits a stripe into its number, the count of preceding frames, and its data.
fn parts(stripe: &[u8]) -> Option<(u64, u64, &[u8])> {
    let (number, rest) = stripe.split_first_chunk()?;
    let (after, bytes) = rest.split_first_chunk()?;
    let parts = (
        u64::from_be_bytes(*number),
        u64::from_be_bytes(*after),
        bytes,
    );
    (!bytes.is_empty() && stripe.len() <= LONGEST).then_some(parts)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::frame::{Direct, Receipt};

    fn frame(length: usize) -> Vec<u8> {
        let rest = (1..length).map(|at| at as u8);
        [Direct::KIND].into_iter().chain(rest).collect()
    }

    fn stripe(number: u64, length: usize) -> Vec<u8> {
        [&number.to_be_bytes()[..], &vec![0; length - 8]].concat()
    }

    #[test]
    fn golden_vector() {
        let vectors: Vec<(String, String)> =
            serde_json::from_str(include_str!("../../../vectors/stripes.json")).unwrap();
        let mut cutter = Cutter::default();
        let made = [("first", 0), ("second", 300)].map(|(name, after)| {
            cutter.push(&[Receipt::KIND, 0, 5, 1], after);
            (name.to_owned(), hex::encode(cutter.cut().unwrap()))
        });
        assert_eq!(vectors, made);
    }

    #[test]
    fn a_stripe_waits_for_the_frames_on_the_link() {
        let (mut cutter, mut joiner) = (Cutter::default(), Joiner::default());
        cutter.push(&frame(9), 3);
        joiner.push(cutter.cut().unwrap()).unwrap();
        assert_eq!(joiner.read(2, 1), Ok(vec![]));
        assert_eq!(joiner.read(3, 1), Ok(vec![frame(9)]));
    }

    #[test]
    fn stripes_that_no_sender_makes_are_refused() {
        let far = [stripe(MAX_HELD_STRIPES as u64, 17), stripe(u64::MAX, 17)];
        let others = [stripe(0, 16), stripe(0, LONGEST + 1), stripe(1, 17)];
        for bad in far.into_iter().chain(others) {
            let mut joiner = Joiner::default();
            joiner.push(stripe(1, 17)).unwrap();
            assert_eq!(joiner.push(bad), Err(LaneError::Stripe));
        }
        let mut joiner = Joiner::default();
        let held = (1..).take_while(|number| joiner.push(stripe(*number, LONGEST)).is_ok());
        assert_eq!(held.count(), MAX_HELD_BYTES / LONGEST);
    }

    #[test]
    fn a_whole_window_is_held_whatever_the_size_of_its_frames() {
        for length in [2, 256, 257, LONGEST, 64 << 10] {
            let (mut cutter, mut joiner) = (Cutter::default(), Joiner::default());
            for _ in 0..=WINDOW / length.max(256) {
                cutter.push(&frame(length), 1);
                std::iter::from_fn(|| cutter.cut()).for_each(|stripe| joiner.push(stripe).unwrap());
            }
        }
    }

    proptest! {
        #[test]
        fn the_order_of_stripes_changes_nothing(
            lengths in proptest::collection::vec(2..40_000usize, 1..8),
            places in proptest::collection::vec(any::<usize>(), 32),
        ) {
            let frames: Vec<_> = lengths.into_iter().map(frame).collect();
            let (mut cutter, mut stripes) = (Cutter::default(), Vec::new());
            for frame in &frames {
                cutter.push(frame, 0);
                stripes.extend(cutter.cut());
            }
            stripes.extend(std::iter::from_fn(|| cutter.cut()));
            let (mut joiner, mut read) = (Joiner::default(), Vec::new());
            for place in places.into_iter().take(stripes.len()) {
                joiner.push(stripes.remove(place % stripes.len())).unwrap();
                read.extend(joiner.read(0, usize::MAX).unwrap());
            }
            prop_assert_eq!(read, frames);
        }
    }
}
