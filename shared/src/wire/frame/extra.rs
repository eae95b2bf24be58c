//! Frames that negotiate *extra connections*, and confirm the data that those carry.
//!
//! A link between two peers may add WebRTC connections to move large data faster, if one end is a
//! browser. The frames here travel on the link's *main connection*, which is the WebRTC connection
//! that the link began with. The link's *offerer* is the peer that made the offer for that
//! connection.
//!
//! All extra connections of a link are closed together. A *round* lasts from one such closing to
//! the next, and frames of an earlier round are ignored.

use super::{FrameError, FrameFields, HEADER_LEN, U64_LEN, flag, read_rest, write_numbers};
use crate::varint::Reader;
use crate::wire::sdp::MAX_SDP;

/// CAPABILITIES: the side channels that the sender's platform supports. Each side of a link sends
/// it once, after AUTH.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// The peer accepts QUIC connections on the network path of the link, with
    /// [lanes](crate::wire::stream::lanes).
    pub has_quic: bool,
    /// The peer accepts [`Extra`] and [`Progress`] on a link with a browser, and
    /// [stripes](crate::wire::stream::stripes).
    pub has_extra: bool,
}

impl Capabilities {
    const FLAG_QUIC: u8 = 1;
    const FLAG_EXTRA: u8 = 2;
}

impl FrameFields for Capabilities {
    const KIND: u8 = 0x03;
    const MAX_LEN: usize = HEADER_LEN;

    fn decode(flags: u8, _: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            has_quic: flags & Self::FLAG_QUIC != 0,
            has_extra: flags & Self::FLAG_EXTRA != 0,
        })
    }

    fn flags(&self) -> u8 {
        flag(self.has_quic, Self::FLAG_QUIC) | flag(self.has_extra, Self::FLAG_EXTRA)
    }

    fn encode(&self, _: &mut Vec<u8>) {}
}

/// What an [`Extra`] does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExtraStep {
    /// The peer that answered the link's offer asks the offerer for a total of `number`
    /// connections.
    Want = 0,
    /// The link's offerer offers the connection with this `number`.
    Offer = 1,
    /// The answer to the offer with this `number`. An empty description refuses the offer.
    Answer = 2,
    /// All connections of earlier rounds are closed.
    End = 3,
}

/// EXTRA: one step in making or ending extra connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extra {
    /// The step of the negotiation.
    pub step: ExtraStep,
    /// The sender's round.
    pub round: u64,
    /// A number whose meaning depends on the step.
    pub number: u64,
    /// A session description, which is empty if the step needs none. Decoding does not check it.
    pub sdp: std::sync::Arc<[u8]>,
}

impl Extra {
    /// A step of this round.
    #[must_use]
    pub fn new(step: ExtraStep, round: u64, number: u64, sdp: &str) -> Self {
        Self {
            step,
            round,
            number,
            sdp: sdp.as_bytes().into(),
        }
    }
}

impl FrameFields for Extra {
    const KIND: u8 = 0x38;
    const MAX_LEN: usize = HEADER_LEN + 2 * U64_LEN + MAX_SDP;

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            step: match flags & 3 {
                0 => ExtraStep::Want,
                1 => ExtraStep::Offer,
                2 => ExtraStep::Answer,
                _ => ExtraStep::End,
            },
            round: reader.u64()?,
            number: reader.u64()?,
            sdp: read_rest(reader, MAX_SDP)?,
        })
    }

    fn flags(&self) -> u8 {
        self.step as u8
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.round, self.number], out);
        out.extend_from_slice(&self.sdp);
    }
}

/// PROGRESS: confirms frames that came over extra connections, and measures the round trip of the
/// link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The sender's round.
    pub round: u64,
    /// How many frames the sender has received over extra connections in this round.
    pub taken: u64,
    /// A number that the receiver is to send back at once, or 0.
    pub probe: u64,
    /// The probe that this answers, or 0.
    pub echo: u64,
}

impl Progress {
    /// Confirms `taken` frames of this round.
    #[must_use]
    pub const fn new(round: u64, taken: u64, probe: u64, echo: u64) -> Self {
        Self {
            round,
            taken,
            probe,
            echo,
        }
    }
}

impl FrameFields for Progress {
    const KIND: u8 = 0x39;
    const MAX_LEN: usize = HEADER_LEN + 4 * U64_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let (round, taken) = (reader.u64()?, reader.u64()?);
        Ok(Self::new(round, taken, reader.u64()?, reader.u64()?))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.round, self.taken, self.probe, self.echo], out);
    }
}
