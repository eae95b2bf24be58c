//! The extended handshake (BEP 10) with a peer of Easypeers 1 (v1), the older JavaScript library.
//! It is the payload of the extended message with id 0: one bencoded dictionary.
//!
//! Easypeers 1 sends its messages as a BitTorrent extension named `sw_easypeers`, and this
//! handshake says whether a peer supports that extension.
//!
//! The dictionary's entry `m` maps the names of extensions to numbers. Each side chooses the
//! numbers under which it *receives* messages. Unknown keys and bytes after the dictionary are
//! ignored.

use std::num::NonZeroU8;

use crate::bencode::{self, BencodeError, Value};

/// The number under which this build receives `sw_easypeers` messages. v1 uses the same one, which
/// makes captures easier to read.
pub const SW_EASYPEERS_NUMBER: u8 = 3;

/// Why an extended handshake is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ExtensionError {
    /// The payload is not valid bencode.
    #[error("not bencoded: {0}")]
    Bencode(#[from] BencodeError),
    /// The payload is valid bencode but not a dictionary.
    #[error("not a dictionary")]
    NotADictionary,
}

/// An extended handshake, without what Easypeers does not use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ExtensionHandshake {
    /// The number under which the sender receives `sw_easypeers` messages, if it supports them.
    pub sw_easypeers: Option<NonZeroU8>,
}

impl ExtensionHandshake {
    /// The handshake that this build sends.
    #[must_use]
    pub const fn ours() -> Self {
        Self {
            sw_easypeers: NonZeroU8::new(SW_EASYPEERS_NUMBER),
        }
    }

    /// Reads the payload of an extended message with id 0. An extension that `m` does not name, or
    /// names with a number outside 1 to 255, counts as unsupported.
    ///
    /// # Errors
    /// [`ExtensionError`].
    pub fn decode(payload: &[u8]) -> Result<Self, ExtensionError> {
        let (value, _) = bencode::read(payload)?;
        let dict = value.as_dict().ok_or(ExtensionError::NotADictionary)?;
        let number = || {
            let m = dict.get(b"m")?.as_dict()?;
            let number = m.get(b"sw_easypeers").and_then(Value::as_integer)?;
            NonZeroU8::new(number.try_into().ok()?)
        };
        Ok(Self {
            sw_easypeers: number(),
        })
    }

    /// Appends the payload of the message with id 0.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let m = self
            .sw_easypeers
            .map(|number| format!("12:sw_easypeersi{number}e"));
        let m = m.unwrap_or_default();
        out.extend_from_slice(format!("d1:md{m}ee").as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn decoded(payload: &[u8]) -> ExtensionHandshake {
        ExtensionHandshake::decode(payload).unwrap()
    }

    #[test]
    fn v1_and_the_smallest_form_name_their_number() {
        let v1 = b"d4:keys9:SEA Pairs1:md11:lt_donthavei2e12:sw_easypeersi3e11:ut_metadatai1eee";
        for (payload, number) in [
            (&v1[..], 3),
            (b"d1:md12:sw_easypeersi7eee", 7),
            (b"d1:md12:sw_easypeersi255eee trailing", 255),
        ] {
            let shake = decoded(payload);
            assert_eq!(shake.sw_easypeers.map(NonZeroU8::get), Some(number));
        }
    }

    #[test]
    fn an_odd_number_or_no_m_means_not_spoken() {
        for payload in [
            &b"de"[..],
            b"d1:mi1ee",
            b"d1:mdee",
            b"d1:md12:sw_easypeersi0eee",
            b"d1:md12:sw_easypeersi-1e3:ep2i256eee",
            b"d1:md12:sw_easypeers1:33:ep2leee",
        ] {
            assert_eq!(decoded(payload), ExtensionHandshake::default());
        }
    }

    #[test]
    fn ours_names_the_number_of_v1() {
        let mut out = Vec::new();
        ExtensionHandshake::ours().encode(&mut out);
        assert_eq!(out, b"d1:md12:sw_easypeersi3eee");
        let list = ExtensionHandshake::decode(b"le");
        assert_eq!(list, Err(ExtensionError::NotADictionary));
        let cut = ExtensionHandshake::decode(b"d1:m");
        let truncated = ExtensionError::Bencode(BencodeError::Truncated);
        assert_eq!(cut, Err(truncated));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn handshakes_round_trip(number: Option<u8>) {
            let sw_easypeers = number.and_then(NonZeroU8::new);
            let shake = ExtensionHandshake { sw_easypeers };
            let mut out = Vec::new();
            shake.encode(&mut out);
            prop_assert_eq!(ExtensionHandshake::decode(&out), Ok(shake));
        }

        #[test]
        fn any_damage_is_decoded_without_panic(index: prop::sample::Index, byte: u8) {
            let mut out = Vec::new();
            ExtensionHandshake::ours().encode(&mut out);
            let index = index.index(out.len());
            out[index] = byte;
            let _ = ExtensionHandshake::decode(&out);
            let _ = ExtensionHandshake::decode(&out[index..]);
        }
    }
}
