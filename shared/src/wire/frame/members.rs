//! The frames that keep a room's member list in sync: changes, the comparison of two lists, roll
//! calls, passes, and the host's timeout.
//!
//! Each entry of the list is a signed *record*, whose version is its *incarnation*. A *report* says
//! that a member seems to be lost. In a *roll call*, all members confirm that they are still there.
//!
//! Changes spread in MEMBERS frames. Neighbours compare their lists with ROSTER, and fetch the
//! records that they lack with INDEX. Both identify a record by its *fingerprint*, the first 8
//! bytes of its signature. The *host* is the one member that the room elects as its leader.

use std::sync::Arc;

use super::{
    FrameError, FrameFields, HEADER_LEN, U32_LEN, U64_LEN, flag, list_len, read_list, write_numbers,
};
use crate::PeerId;
use crate::crypto::pass::MAX_JWT;
use crate::crypto::record::{self, Record};
use crate::id::ID_LEN;
use crate::varint::Reader;

/// The most members in a peer's list, not counting the peer itself.
pub const MAX_MEMBERS: usize = 2000;

/// The most records in one MEMBERS frame, and also the most reports. If the records carry passes,
/// only half as many fit.
pub const MAX_RECORDS: usize = 40;

/// The most entries in an INDEX or PRESENT frame: a full list plus the peer that owns it.
const MAX_ENTRIES: usize = MAX_MEMBERS + 1;

/// In MEMBERS, this flag asks the receiver to forward the content. In PRESENT, it starts a roll
/// call.
const FLAG_SPREAD: u8 = 1;

/// A flag of MEMBERS. See [`Members::is_removal_notice`].
const FLAG_REMOVAL_NOTICE: u8 = 2;

/// A flag of MEMBERS. See [`Members::are_former`].
const FLAG_FORMER: u8 = 4;

/// MEMBERS: records, and reports of lost members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Members {
    /// Whether the receiver should forward what is new to it. Not set in the answer to an
    /// [`Index`].
    pub is_news: bool,
    /// At most [`MAX_RECORDS`].
    pub records: Vec<Arc<Record>>,
    /// At most [`MAX_RECORDS`].
    pub lost: Vec<Report>,
    /// The sender has removed the receiver from its list as crashed.
    pub is_removal_notice: bool,
    /// The records are not for the list. They belong to former members, whose broadcasts follow.
    pub are_former: bool,
}

/// Says that another member's link to this member has broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// The member that seems to be lost.
    pub member: PeerId,
    /// The incarnation of its latest record.
    pub incarnation: u64,
    /// When the member entered the room, if it may be the host. A newcomer that lacks the member's
    /// record learns from this that it may be missing the host.
    pub candidate_since_ms: Option<u64>,
}

impl Report {
    /// The report about the member with this record.
    #[must_use]
    pub fn about(record: &Record) -> Self {
        Self {
            member: record.address(),
            incarnation: record.incarnation(),
            candidate_since_ms: record.seniority().candidate_since_ms(),
        }
    }
}

impl FrameFields for Members {
    const KIND: u8 = 0x60;
    const MAX_LEN: usize = HEADER_LEN
        + list_len(MAX_RECORDS, record::MAX_LEN)
        + list_len(MAX_RECORDS, ID_LEN + 2 * U64_LEN);

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            is_news: flags & FLAG_SPREAD != 0,
            // A record takes at least 128 bytes, for its public keys and its signature.
            records: read_list(reader, MAX_RECORDS, 128, |reader| {
                Record::read(reader).map(Arc::new)
            })?,
            lost: read_list(reader, MAX_RECORDS, ID_LEN, |reader| {
                Ok(Report {
                    member: reader.peer_id()?,
                    incarnation: reader.u64()?,
                    candidate_since_ms: Some(reader.u64()?).filter(|ms| *ms != 0),
                })
            })?,
            is_removal_notice: flags & FLAG_REMOVAL_NOTICE != 0,
            are_former: flags & FLAG_FORMER != 0,
        })
    }

    fn flags(&self) -> u8 {
        flag(self.is_news, FLAG_SPREAD)
            | flag(self.is_removal_notice, FLAG_REMOVAL_NOTICE)
            | flag(self.are_former, FLAG_FORMER)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.records.len() as u64], out);
        for record in &self.records {
            record.write(out);
        }
        write_numbers(&[self.lost.len() as u64], out);
        for report in &self.lost {
            out.extend_from_slice(report.member.as_bytes());
            write_numbers(
                &[report.incarnation, report.candidate_since_ms.unwrap_or(0)],
                out,
            );
        }
    }
}

/// ROSTER: a digest of the sender's member list, which includes the sender.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Roster {
    /// The number of members in the list.
    pub count: u32,
    /// The xor of their records' fingerprints.
    pub hash: u64,
}

impl FrameFields for Roster {
    const KIND: u8 = 0x61;
    const MAX_LEN: usize = HEADER_LEN + U32_LEN + 8;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            count: reader.u32()?,
            hash: u64::from_be_bytes(reader.array()?),
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.count.into()], out);
        out.extend_from_slice(&self.hash.to_be_bytes());
    }
}

/// INDEX: lists the records that the sender has. The receiver answers with the records that are
/// missing from it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Index {
    /// The fingerprints of the records that the sender has.
    pub fingerprints: Vec<u64>,
}

impl FrameFields for Index {
    const KIND: u8 = 0x62;
    const MAX_LEN: usize = HEADER_LEN + list_len(MAX_ENTRIES, 8);

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let fingerprints = read_list(reader, MAX_ENTRIES, 8, |reader| {
            reader.array().map(u64::from_be_bytes)
        })?;
        Ok(Self { fingerprints })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.fingerprints.len() as u64], out);
        out.extend(
            self.fingerprints
                .iter()
                .flat_map(|fingerprint| fingerprint.to_be_bytes()),
        );
    }
}

/// PRESENT: members that have answered a roll call.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Present {
    /// Whether this frame starts a roll call, which the receiver should answer too.
    pub is_call: bool,
    /// The first 4 bytes of the address of each member that has answered.
    pub prefixes: Vec<[u8; 4]>,
}

impl FrameFields for Present {
    const KIND: u8 = 0x63;
    const MAX_LEN: usize = HEADER_LEN + list_len(MAX_ENTRIES, 4);

    fn decode(flags: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            is_call: flags & FLAG_SPREAD != 0,
            prefixes: read_list(reader, MAX_ENTRIES, 4, |reader| reader.array())?,
        })
    }

    fn flags(&self) -> u8 {
        if self.is_call { FLAG_SPREAD } else { 0 }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_numbers(&[self.prefixes.len() as u64], out);
        out.extend_from_slice(self.prefixes.as_flattened());
    }
}

/// HOST_TIMEOUT: how soon the room's host may be replaced after it is reported as lost.
///
/// The host sends this frame to its neighbours as a heartbeat, and any member sends it before a
/// report about the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostTimeout {
    /// The host's address.
    pub host: PeerId,
    /// The timeout in milliseconds.
    pub timeout_ms: u64,
}

impl HostTimeout {
    /// The frame for this host and timeout.
    #[must_use]
    pub const fn new(host: PeerId, timeout_ms: u64) -> Self {
        Self { host, timeout_ms }
    }
}

impl FrameFields for HostTimeout {
    const KIND: u8 = 0x65;
    const MAX_LEN: usize = HEADER_LEN + ID_LEN + U64_LEN;

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self::new(reader.peer_id()?, reader.u64()?))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.host.as_bytes());
        write_numbers(&[self.timeout_ms], out);
    }
}

/// PASSES: the sender's pass, removals, or both. In a room with passes, it precedes NEIGHBOR on
/// each link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Passes {
    /// The sender's pass. Empty if the frame carries only removals.
    pub own: String,
    /// The removals, as JWTs separated by spaces.
    pub removals: String,
}

impl Passes {
    /// The most bytes of removals in one frame.
    pub const MAX_REMOVALS: usize = 16 << 10;
}

impl FrameFields for Passes {
    const KIND: u8 = 0x64;
    const MAX_LEN: usize = HEADER_LEN + list_len(MAX_JWT, 1) + list_len(Self::MAX_REMOVALS, 1);

    fn decode(_: u8, reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        Ok(Self {
            own: reader.text(MAX_JWT)?.to_owned(),
            removals: reader.text(Self::MAX_REMOVALS)?.to_owned(),
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        for text in [&self.own, &self.removals] {
            write_numbers(&[text.len() as u64], out);
            out.extend_from_slice(text.as_bytes());
        }
    }
}
