//! CPace, a balanced password-authenticated key exchange (PAKE): draft-irtf-cfrg-cpace-21 with the
//! group ristretto255 (RFC 9496) and SHA-512.
//!
//! Two peers that know the same password send each other a [`Share`] and get the same key. Neither
//! the shares nor later proofs made with that key reveal anything about the password. A peer that
//! does not know the password can test one guess for each [`Exchange`] that it takes part in, and
//! cannot test any offline.
//!
//! This is the draft's variant with fixed roles: the peer that made the WebRTC offer is party A,
//! and the peer that answered is party B.

use std::fmt;

use curve25519_dalek::ristretto::{CompressedRistretto, RistrettoPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::IsIdentity;
use sha2::{Digest, Sha512};
use zeroize::Zeroizing;

use super::admission::Role;
use crate::varint;

/// Length of a share in bytes.
pub(crate) const SHARE_LEN: usize = 32;
/// Length of the key of an exchange in bytes.
pub(crate) const KEY_LEN: usize = 64;

const GENERATOR_LABEL: &[u8] = b"CPaceRistretto255";
const KEY_LABEL: &[u8] = b"CPaceRistretto255_ISK";

/// Bytes that SHA-512 processes at once. Zeros fill the first block after the password, so the time
/// to hash does not depend on its length.
const HASH_BLOCK: usize = 128;

/// The bytes are not an element of the group, or are its identity element, which would give a key
/// that anybody knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a valid CPace share")]
pub struct ShareError;

/// The public value that a peer sends in an exchange. It is never the identity element.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Share {
    point: RistrettoPoint,
    bytes: [u8; SHARE_LEN],
}

impl Share {
    /// Reads the share of another peer.
    ///
    /// # Errors
    /// [`ShareError`].
    pub fn decode(bytes: [u8; SHARE_LEN]) -> Result<Self, ShareError> {
        let point = CompressedRistretto(bytes).decompress().ok_or(ShareError)?;
        if point.is_identity() {
            return Err(ShareError);
        }
        Ok(Self { point, bytes })
    }

    /// The bytes to send.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; SHARE_LEN] {
        &self.bytes
    }
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Share")
    }
}

/// The group element that is derived from a password. It is as secret as the password, because it
/// would let an attacker test guesses offline.
#[derive(Clone)]
pub struct Generator(Zeroizing<RistrettoPoint>);

impl Generator {
    /// The generator of a password in a channel and a session (the draft's PRS, CI and sid).
    #[must_use]
    pub fn new(password: &[u8], channel: &[u8], session: &[u8]) -> Self {
        let with_length = |part: &[u8]| varint::len(part.len() as u64) + part.len();
        let used = with_length(GENERATOR_LABEL) + with_length(password) + 1;
        let padding = [0; HASH_BLOCK];
        let padding = &padding[..HASH_BLOCK.saturating_sub(used)];
        let hash = hash_parts(&[GENERATOR_LABEL, password, padding, channel, session]);
        Self(Zeroizing::new(RistrettoPoint::from_uniform_bytes(&hash)))
    }
}

impl fmt::Debug for Generator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Generator")
    }
}

/// One side of one exchange.
///
/// Invariant: a secret scalar yields only one key. So this type is not `Clone`, and
/// [`finish`](Self::finish) consumes it. Its share may be sent to several peers, but the exchange
/// can be finished with only one of them.
pub struct Exchange {
    scalar: Zeroizing<Scalar>,
    share: Share,
}

impl Exchange {
    /// Begins an exchange. `random` must be fresh random bytes.
    #[must_use]
    pub fn start(generator: &Generator, random: [u8; 32]) -> Self {
        let mut random = Zeroizing::new(random);
        // 252 bits, as the draft recommends. That is less than the order of the group.
        random[31] &= 0x0f;
        let scalar = Zeroizing::new(Scalar::from_bytes_mod_order(*random));
        let point = *generator.0 * *scalar;
        let bytes = point.compress().to_bytes();
        let share = Share { point, bytes };
        Self { scalar, share }
    }

    /// The share to send to the other side.
    #[must_use]
    pub const fn share(&self) -> &Share {
        &self.share
    }

    /// Derives the key. Both sides get the same key if they have the same generator, session,
    /// shares and data. `data` is the associated data of the offerer and then of the answerer.
    ///
    /// # Errors
    /// [`ShareError`], if the shares lead to the identity element.
    pub fn finish(
        self,
        role: Role,
        remote: &Share,
        data: [&[u8]; 2],
        session: &[u8],
    ) -> Result<Zeroizing<[u8; KEY_LEN]>, ShareError> {
        let secret = Zeroizing::new(remote.point * *self.scalar);
        if secret.is_identity() {
            return Err(ShareError);
        }
        let secret = Zeroizing::new(secret.compress().to_bytes());
        let [offerer, answerer] = match role {
            Role::Offerer => [&self.share, remote],
            Role::Answerer => [remote, &self.share],
        };
        Ok(hash_parts(&[
            KEY_LABEL,
            session,
            &*secret,
            &offerer.bytes,
            data[0],
            &answerer.bytes,
            data[1],
        ]))
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Exchange")
    }
}

/// SHA-512 over parts, each after its length (the draft's `lv_cat`).
fn hash_parts(parts: &[&[u8]]) -> Zeroizing<[u8; KEY_LEN]> {
    let mut hash = Sha512::new();
    let mut length = Vec::new();
    for part in parts {
        length.clear();
        varint::write(part.len() as u64, &mut length);
        hash.update(&length);
        hash.update(part);
    }
    Zeroizing::new(hash.finalize().into())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// The test vectors of the draft, appendix B.3.
    fn vectors() -> Value {
        serde_json::from_str(include_str!("../../vectors/cpace.json")).unwrap()
    }

    fn bytes(value: &Value) -> Vec<u8> {
        let text = value.as_str().unwrap();
        hex::decode(text).unwrap()
    }

    fn array<const N: usize>(value: &Value) -> [u8; N] {
        bytes(value).try_into().unwrap()
    }

    /// The draft's generator, and an exchange of each side.
    fn draft(vectors: &Value) -> (Generator, [Exchange; 2]) {
        let input = |name: &str| bytes(&vectors[name]);
        let generator = Generator::new(&input("PRS"), &input("CI"), &input("sid"));
        let sides = ["ya", "yb"].map(|y| Exchange::start(&generator, array(&vectors[y])));
        (generator, sides)
    }

    #[test]
    fn the_vectors_of_the_draft() {
        let vectors = vectors();
        let (generator, [a, b]) = draft(&vectors);
        assert_eq!(generator.0.compress().to_bytes(), array(&vectors["g"]));
        let (share_a, share_b) = (*a.share(), *b.share());
        assert_eq!(*share_a.as_bytes(), array(&vectors["Ya"]));
        assert_eq!(*share_b.as_bytes(), array(&vectors["Yb"]));
        let secret = (share_b.point * *a.scalar).compress().to_bytes();
        assert_eq!(secret, array(&vectors["K"]));
        let (data_a, data_b) = (bytes(&vectors["ADa"]), bytes(&vectors["ADb"]));
        let data = [&*data_a, &*data_b];
        let session = bytes(&vectors["sid"]);
        let key: [u8; KEY_LEN] = array(&vectors["ISK_IR"]);
        let to_a = a.finish(Role::Offerer, &share_b, data, &session).unwrap();
        let to_b = b.finish(Role::Answerer, &share_a, data, &session).unwrap();
        assert_eq!((*to_a, *to_b), (key, key));
    }

    #[test]
    fn a_product_of_the_draft() {
        let valid = &vectors()["valid"];
        let point = Share::decode(array(&valid["X"])).unwrap().point;
        let scalar = Scalar::from_bytes_mod_order(array(&valid["s"]));
        let product = (point * scalar).compress().to_bytes();
        assert_eq!(product, array(&valid["sX"]));
    }

    #[test]
    fn the_invalid_shares_of_the_draft_are_refused() {
        let vectors = vectors();
        let invalid = vectors["invalid"].as_array().unwrap();
        assert_eq!(invalid.len(), 2);
        for share in invalid {
            assert_eq!(Share::decode(array(share)), Err(ShareError));
        }
    }

    #[test]
    fn a_scalar_of_zero_gives_no_key() {
        let (generator, [_, other]) = draft(&vectors());
        let zero = Exchange::start(&generator, [0; 32]);
        assert_eq!(Share::decode(*zero.share().as_bytes()), Err(ShareError));
        let key = zero.finish(Role::Offerer, other.share(), [&[], &[]], &[]);
        assert_eq!(key.map(|_| ()), Err(ShareError));
    }

    #[test]
    fn another_password_channel_session_or_datum_gives_another_key() {
        const NONE: [&[u8]; 2] = [&[], &[]];
        let offerer = |data, session: &[u8], theirs: &Share| {
            let generator = Generator::new(b"password", b"channel", b"");
            let exchange = Exchange::start(&generator, [1; 32]);
            *exchange
                .finish(Role::Offerer, theirs, data, session)
                .unwrap()
        };
        let answerer = |password: &[u8], channel: &[u8], role| {
            let ours = Generator::new(b"password", b"channel", b"");
            let ours = *Exchange::start(&ours, [1; 32]).share();
            let exchange = Exchange::start(&Generator::new(password, channel, b""), [2; 32]);
            let share = *exchange.share();
            (*exchange.finish(role, &ours, NONE, b"").unwrap(), share)
        };
        let (key, share) = answerer(b"password", b"channel", Role::Answerer);
        assert_eq!(offerer(NONE, b"", &share), key);
        assert_ne!(offerer([b"x", b""], b"", &share), key);
        assert_ne!(offerer([b"", b"x"], b"", &share), key);
        assert_ne!(offerer(NONE, b"x", &share), key);
        for (password, channel, role) in [
            (&b"Password"[..], &b"channel"[..], Role::Answerer),
            (b"password", b"Channel", Role::Answerer),
            (b"password", b"channel", Role::Offerer),
        ] {
            let (key, share) = answerer(password, channel, role);
            assert_ne!(offerer(NONE, b"", &share), key);
        }
    }

    /// A password longer than a block leaves no room for zeros.
    #[test]
    fn passwords_of_any_length_have_a_generator() {
        let mut seen = Vec::new();
        for length in [0, 1, 107, 108, 109, 110, 127, 128, 300] {
            let generator = Generator::new(&vec![b'x'; length], b"", b"");
            let point = generator.0.compress().to_bytes();
            assert!(!seen.contains(&point), "{length}");
            seen.push(point);
        }
    }

    #[test]
    fn nothing_secret_is_printed() {
        let (generator, [exchange, _]) = draft(&vectors());
        assert_eq!(format!("{generator:?} {exchange:?}"), "Generator Exchange");
    }
}
