//! A *record* is one entry of a room's member list: a member's signed statement that it is in the
//! room or has left it, with its name and profile.
//!
//! Records are versioned by their *incarnation*. A *proof* is the edit key's signature, which shows
//! that the member may write.
//!
//! | field | bytes |
//! | --- | --- |
//! | public keys | 64 |
//! | incarnation | number: a higher one replaces a lower one |
//! | entry time | number: milliseconds since 1970, or 0 |
//! | epoch | number: when the member's run started |
//! | log ends | two numbers, which are 0 except in a goodbye |
//! | flags | 1: the sum of 1 (has left), 2 (has a proof), 4 (has a pass), 8 (is in), 16 (can host) |
//! | name | length and UTF-8 |
//! | profile | length and UTF-8: JSON, or empty |
//! | proof | 64, only in a topic with a key: the edit key says that this member can write |
//! | pass | length and text, only in a room with passes |
//! | signature | 64: Ed25519 over a label, the topic's infohash and all bytes before it |

use std::sync::Arc;

use super::key::Key;
use super::pass::{MAX_JWT, Pass, UserMark};
use super::{Identity, PublicKeys, Signature};
use crate::varint::{self, ReadError, Reader};
use crate::{InfoHash, PeerId};

/// The longest name, in bytes.
pub const MAX_NAME: usize = 256;

/// The longest profile, in bytes of JSON.
pub const MAX_PROFILE: usize = 1024;

/// Bytes of the longest record without a pass: the sum of the fields in the table above. A pass at
/// most doubles that.
pub(crate) const MAX_LEN: usize = 64 + 5 * 10 + 1 + 2 + MAX_NAME + 2 + MAX_PROFILE + 64 + 64;

const _: () = assert!(2 + MAX_JWT <= MAX_LEN);

const LABEL: &[u8] = b"easypeers/3 member record";

/// A member's place in the order of entry, from which the room chooses its host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Seniority {
    /// When the member last entered the room, in milliseconds since 1970, raised if necessary to
    /// follow every writer that it knew. It is 0 until the member has entered.
    pub entered_ms: u64,
    /// The member has entered, and has not had to resynchronise since.
    pub is_in: bool,
    /// The member's application lets it be the host.
    pub can_host: bool,
}

impl Seniority {
    /// The entry time, if the member is in and can host.
    #[must_use]
    pub fn candidate_since_ms(self) -> Option<u64> {
        (self.is_in && self.can_host).then_some(self.entered_ms)
    }
}

/// One stay of a member in a room, from its start to its goodbye.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Run {
    /// The epoch that the messages of this run carry.
    pub epoch: u64,
    /// In a goodbye, the numbers of the last ordered broadcast and of the last latest one, if they
    /// are recent. Otherwise 0.
    pub log_ends: [u64; 2],
    /// In a goodbye, whether a large broadcast of this run has not reached any member completely.
    pub is_cut_short: bool,
}

/// What a member says in a record.
#[derive(Debug, Clone, Default)]
pub struct Claims<'a> {
    /// The record's version.
    pub incarnation: u64,
    /// The name and the profile, within their limits. `None` says that the member has left.
    pub about: Option<(&'a str, &'a str)>,
    /// The member's place in the order of entry.
    pub seniority: Seniority,
    /// The member's run.
    pub run: Run,
    /// The proof that the member is a writer.
    pub proof: Option<Signature>,
    /// The member's pass.
    pub pass: Option<Arc<Pass>>,
}

impl<'a> Claims<'a> {
    /// The claims of a member that has not entered, and has neither a proof nor a pass.
    #[must_use]
    pub fn new(incarnation: u64, about: Option<(&'a str, &'a str)>) -> Self {
        Self {
            incarnation,
            about,
            ..Self::default()
        }
    }
}

/// A record. Nothing in it can be trusted before [`verify`](Self::verify) succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    address: PeerId,
    keys: PublicKeys,
    incarnation: u64,
    seniority: Seniority,
    run: Run,
    has_left: bool,
    name: String,
    profile: String,
    proof: Option<Box<Signature>>,
    pass: Option<Arc<Pass>>,
    signature: Signature,
}

impl Record {
    /// Signs a record.
    #[must_use]
    pub fn sign(identity: &Identity, topic: &InfoHash, claims: Claims<'_>) -> Self {
        let Claims {
            incarnation,
            about,
            seniority,
            run,
            proof,
            pass,
        } = claims;
        let (name, profile) = about.unwrap_or_default();
        let mut record = Self {
            address: identity.address(),
            keys: *identity.public(),
            incarnation,
            seniority,
            run,
            has_left: about.is_none(),
            name: name.to_owned(),
            profile: profile.to_owned(),
            proof: proof.map(Box::new),
            pass,
            signature: [0; 64],
        };
        record.signature = identity.sign(&record.labelled(topic));
        record
    }

    /// Whether the member has signed this record for this topic. Returns false for a record with a
    /// writer's proof, which must be checked with `verify_writer` and the room's key.
    #[must_use]
    pub fn verify(&self, topic: &InfoHash) -> bool {
        self.proof.is_none() && self.keys.verify(&self.labelled(topic), &self.signature)
    }

    /// Whether the member has signed this record for this topic, and its proof by the edit key is
    /// valid.
    #[must_use]
    pub fn verify_writer(&self, topic: &InfoHash, key: &Key) -> bool {
        (self.proof.as_ref()).is_some_and(|proof| key.is_proof(topic, &self.keys, proof))
            && self.keys.verify(&self.labelled(topic), &self.signature)
    }

    /// Whether the record carries a proof that the member may write.
    #[must_use]
    pub const fn has_proof(&self) -> bool {
        self.proof.is_some()
    }

    /// The pass that the record carries. Verifying the record does not verify the pass.
    #[must_use]
    pub const fn pass(&self) -> Option<&Arc<Pass>> {
        self.pass.as_ref()
    }

    /// The mark of the user whose pass this record carries.
    #[must_use]
    pub fn user_mark(&self) -> Option<UserMark> {
        self.pass().map(|pass| pass.user.mark())
    }

    /// The bytes that the member signs. They include the room's infohash, so the record is not
    /// valid in another room.
    fn labelled(&self, topic: &InfoHash) -> Vec<u8> {
        let mut bytes = [LABEL, topic.as_bytes()].concat();
        self.write_fields(&mut bytes);
        bytes
    }

    fn write_fields(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.keys.as_bytes());
        let head = [self.incarnation, self.seniority.entered_ms, self.run.epoch];
        for number in head.into_iter().chain(self.run.log_ends) {
            varint::write(number, out);
        }
        out.push(
            u8::from(self.has_left)
                | u8::from(self.has_proof()) << 1
                | u8::from(self.pass.is_some()) << 2
                | u8::from(self.seniority.is_in) << 3
                | u8::from(self.seniority.can_host) << 4
                | u8::from(self.run.is_cut_short) << 5,
        );
        for text in [&self.name, &self.profile] {
            varint::write(text.len() as u64, out);
            out.extend_from_slice(text.as_bytes());
        }
        if let Some(proof) = &self.proof {
            out.extend_from_slice(&**proof);
        }
        if let Some(pass) = &self.pass {
            varint::write(pass.jwt.len() as u64, out);
            out.extend_from_slice(pass.jwt.as_bytes());
        }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        self.write_fields(out);
        out.extend_from_slice(&self.signature);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, ReadError> {
        let keys = PublicKeys::new(reader.array()?);
        let (incarnation, entered_ms) = (reader.u64()?, reader.u64()?);
        let (epoch, log_ends) = (reader.u64()?, [reader.u64()?, reader.u64()?]);
        let flags @ 0..64 = reader.u8()? else {
            return Err(ReadError::Number);
        };
        let run = Run {
            epoch,
            log_ends,
            is_cut_short: flags & 32 != 0,
        };
        Ok(Self {
            address: keys.address(),
            keys,
            incarnation,
            seniority: Seniority {
                entered_ms,
                is_in: flags & 8 != 0,
                can_host: flags & 16 != 0,
            },
            run,
            has_left: flags & 1 != 0,
            name: reader.text(MAX_NAME)?.to_owned(),
            profile: reader.text(MAX_PROFILE)?.to_owned(),
            proof: ((flags & 2 != 0).then(|| reader.array().map(Box::new))).transpose()?,
            pass: match flags & 4 {
                0 => None,
                _ => Some(Pass::parse(reader.text(MAX_JWT)?).map_err(|_| ReadError::Number)?),
            },
            signature: reader.array()?,
        })
    }

    /// The member's address.
    #[must_use]
    pub const fn address(&self) -> PeerId {
        self.address
    }

    /// The record's version. A member's record with a higher incarnation replaces one with a lower.
    #[must_use]
    pub const fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The member's place in the order of entry.
    #[must_use]
    pub const fn seniority(&self) -> Seniority {
        self.seniority
    }

    /// The member's run.
    #[must_use]
    pub const fn run(&self) -> Run {
        self.run
    }

    /// Whether the record says that the member has left.
    #[must_use]
    pub const fn has_left(&self) -> bool {
        self.has_left
    }

    /// What the member calls itself. May be empty.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The member's profile: JSON if the member is honest, or empty.
    #[must_use]
    pub fn profile(&self) -> &str {
        &self.profile
    }

    /// A short id for this record, used to compare member lists: the first 8 bytes of its
    /// signature.
    #[must_use]
    pub const fn fingerprint(&self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.signature;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_counts_for_one_topic_and_cannot_be_changed() {
        let topic = InfoHash::of_topic("a topic");
        let record = Record::sign(
            &Identity::from_seed(&[1; 32]),
            &topic,
            Claims::new(7, Some(("Ann", "1"))),
        );
        assert!(record.verify(&topic));
        assert!(!record.verify(&InfoHash::of_topic("another topic")));
        let mut bytes = Vec::new();
        record.write(&mut bytes);
        assert_eq!(Record::read(&mut Reader::new(&bytes)), Ok(record));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            let read = Record::read(&mut Reader::new(&changed));
            assert!(!read.is_ok_and(|record| record.verify(&topic)), "byte {at}");
        }
    }
}
