//! The format of the QUIC streams that two native peers may use beside their WebRTC data channel.
//! QUIC moves large data faster, especially when packets are lost.
//!
//! Each side opens three unidirectional streams: two *lanes*, which carry frames (protocol
//! messages), and one that confirms the frames received from the other side.
//!
//! - A lane begins with a big-endian `u64`: how many frames on the data channel come before it. The
//!   lane is not read before those have arrived, so its frames cannot overtake them. Then it has
//!   messages as in [`stream`](super).
//! - A confirmation is a big-endian `u64` for each lane: how many of its frames have been read so
//!   far.
//!
//! Invariant: lanes carry only frames that are harmless if they arrive twice, so whatever is not
//! confirmed can be sent again on the data channel.

use super::{Decoder, Event, FRAME_ID, StreamError, write_extended};
use crate::wire::frame::{Chunk, ChunkRequest, Direct, Receipt};

/// A stream of frames. Its number is the index of its QUIC stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Small frames, which should not wait behind the large frames of the other lane.
    Quick,
    /// Large frames, and those that must not overtake them.
    Bulk,
}

impl Lane {
    /// Both lanes, in the order of their numbers.
    pub const ALL: [Self; 2] = [Self::Quick, Self::Bulk];
}

/// A number of frames for each lane.
pub type Counts = [u64; 2];

/// What is wrong with a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LaneError {
    /// The bytes are not a stream of messages.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// A message that belongs on the data channel.
    #[error("message that no lane carries")]
    OutOfPlace,
    /// A [stripe](super::stripes) that is malformed, is a duplicate, or is beyond the receive
    /// window.
    #[error("stripe that no sender makes")]
    Stripe,
}

/// Whether this encoded frame may travel on a lane: direct messages, pieces of large broadcasts,
/// and the receipts and requests that belong to them.
#[must_use]
pub const fn carries(frame: &[u8]) -> bool {
    is_answer(frame) || matches!(frame, [Direct::KIND | Chunk::KIND, ..])
}

/// Whether this frame is a `RECEIPT` or a `CHUNK_REQUEST`, the replies that a sender of large
/// messages waits for.
#[must_use]
pub const fn is_answer(frame: &[u8]) -> bool {
    matches!(frame, [Receipt::KIND | ChunkRequest::KIND, ..])
}

/// The header of a lane. `after` is the number of frames on the data channel that precede the lane.
#[must_use]
pub const fn head(after: u64) -> [u8; 8] {
    after.to_be_bytes()
}

/// Encodes a frame as a message of a lane.
#[must_use]
pub fn encode(frame: &[u8]) -> Vec<u8> {
    let mut message = Vec::with_capacity(frame.len().saturating_add(6));
    let written = write_extended(FRAME_ID, frame, &mut message);
    debug_assert!(written.is_ok(), "every frame is shorter than a message");
    message
}

/// Encodes a confirmation.
#[must_use]
pub fn encode_counts(counts: Counts) -> Vec<u8> {
    counts.map(u64::to_be_bytes).concat()
}

/// Turns the bytes of a lane into frames.
#[derive(Debug, Default)]
pub struct LaneReader {
    /// The bytes of the lane's 8-byte header that have arrived so far.
    head: Vec<u8>,
    decoder: Decoder,
}

impl LaneReader {
    /// A reader for a lane that has no header, and begins with its first message.
    pub(super) fn without_head() -> Self {
        Self {
            head: head(0).to_vec(),
            decoder: Decoder::new(),
        }
    }

    /// How many bytes may be read next, given that `arrived` frames have come on the data channel.
    /// This is 0 while frames that precede the lane are still missing.
    #[must_use]
    pub fn wanted(&self, arrived: u64) -> usize {
        match self.head.first_chunk() {
            None => size_of::<u64>().saturating_sub(self.head.len()),
            Some(head) if arrived < u64::from_be_bytes(*head) => 0,
            Some(_) => usize::MAX,
        }
    }

    /// Appends the frames that these bytes complete.
    ///
    /// # Errors
    /// [`LaneError`]: the connection is to be closed.
    pub fn read(&mut self, bytes: &[u8], frames: &mut Vec<Vec<u8>>) -> Result<(), LaneError> {
        let missing = size_of::<u64>().saturating_sub(self.head.len());
        let (head, mut bytes) = bytes.split_at(missing.min(bytes.len()));
        self.head.extend_from_slice(head);
        while let Some(event) = self.decoder.next(&mut bytes)? {
            match event {
                Event::Extended {
                    id: FRAME_ID,
                    payload,
                } if carries(&payload) => frames.push(payload.into_owned()),
                _ => return Err(LaneError::OutOfPlace),
            }
        }
        Ok(())
    }
}

/// Reads confirmations.
#[derive(Debug, Default)]
pub struct CountsReader {
    /// The bytes of a confirmation that is not complete yet.
    next: Vec<u8>,
    latest: Counts,
}

impl CountsReader {
    /// Takes the next bytes of the stream.
    pub fn read(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.next.push(*byte);
            if let ([quick, bulk], []) = self.next.as_chunks() {
                self.latest = [*quick, *bulk].map(u64::from_be_bytes);
                self.next.clear();
            }
        }
    }

    /// The last confirmation that is complete.
    #[must_use]
    pub const fn latest(&self) -> Counts {
        self.latest
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RECEIPT: [u8; 4] = [Receipt::KIND, 0, 5, 1];

    fn lane() -> Vec<u8> {
        [&head(300)[..], &encode(&RECEIPT)].concat()
    }

    fn read(bytes: &[u8], piece: usize) -> (Vec<Vec<u8>>, Result<(), LaneError>) {
        let (mut reader, mut frames) = (LaneReader::default(), Vec::new());
        let result = (bytes.chunks(piece)).try_for_each(|bytes| reader.read(bytes, &mut frames));
        (frames, result)
    }

    #[test]
    fn golden_vectors() {
        let vectors: Vec<(String, String)> =
            serde_json::from_str(include_str!("../../../vectors/lanes.json")).unwrap();
        let made = [("lane", lane()), ("confirmation", encode_counts([1, 300]))];
        let made = made.map(|(name, bytes)| (name.to_owned(), hex::encode(bytes)));
        assert_eq!(vectors, made);
        assert_eq!(read(&lane(), 1), (vec![RECEIPT.to_vec()], Ok(())));
    }

    #[test]
    fn a_lane_waits_for_the_frames_on_the_data_channel() {
        let mut reader = LaneReader::default();
        assert_eq!(reader.wanted(0), 8);
        reader.read(&head(3), &mut Vec::new()).unwrap();
        assert_eq!((reader.wanted(2), reader.wanted(3)), (0, usize::MAX));
    }

    #[test]
    fn other_frames_and_keep_alives_are_refused() {
        for message in [encode(&[0x02, 0, 0, 0]), encode(&[]), vec![0; 4]] {
            let bytes = [&head(0)[..], &message].concat();
            assert_eq!(read(&bytes, 99).1, Err(LaneError::OutOfPlace));
        }
    }

    proptest! {
        #[test]
        fn how_a_lane_is_cut_changes_nothing(
            rest in proptest::collection::vec(prop_oneof![Just(0), any::<u8>()], 0..40),
            piece in 1..20usize,
        ) {
            let bytes = [lane(), rest].concat();
            prop_assert_eq!(read(&bytes, piece), read(&bytes, bytes.len()));
        }

        #[test]
        fn the_last_whole_confirmation_counts(all: [Counts; 2], piece in 1..40usize) {
            let bytes = [encode_counts(all[0]), encode_counts(all[1]), vec![7; 15]].concat();
            let mut reader = CountsReader::default();
            bytes.chunks(piece).for_each(|bytes| reader.read(bytes));
            prop_assert_eq!(reader.latest(), all[1]);
        }
    }
}
