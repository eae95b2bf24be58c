//! A peer's identity: an Ed25519 key pair (RFC 8032) for signing, and an X25519 key pair (RFC 7748)
//! for receiving end-to-end encrypted messages.
//!
//! Both are derived from one 32-byte seed. The *address* of a peer is the SHA-1 of its two public
//! keys, so nobody can claim an address without having its keys.
//!
//! The text form of an identity, as in an `--identity` file, is one line: `easypeers-identity-1:`
//! and the seed as 64 hex digits.
//!
//! `RecentKeys` is a cache that makes repeated verifications with the same public key faster.

use std::fmt;

use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use sha1::{Digest, Sha1};
use x25519_dalek::{PublicKey, SharedSecret, StaticSecret};
use zeroize::Zeroizing;

use super::busy_key::BusyKey;
use super::hkdf_sha256;
use crate::{InfoHash, PeerId};

/// Length of a seed in bytes.
pub(crate) const SEED_LEN: usize = 32;
/// Length of both public keys together in bytes.
pub(crate) const PUBLIC_KEYS_LEN: usize = 64;
/// Length of an Ed25519 signature in bytes.
pub const SIGNATURE_LEN: usize = 64;

/// The most decoded keys in the cache. A full cache is emptied.
const MAX_RECENT_KEYS: usize = 64;

/// After this many verifications with one key, tables are precomputed that speed up further ones.
/// They take 110 KiB for each key.
const SIGNATURES_BEFORE_TABLES: u8 = 16;

const TEXT_PREFIX: &str = "easypeers-identity-1:";
const SIGNING_LABEL: &[u8] = b"easypeers/2 identity ed25519";
const ROOM_LABEL: &[u8] = b"easypeers/2 identity in a room";
const AGREEMENT_LABEL: &[u8] = b"easypeers/2 identity x25519";

/// An Ed25519 signature (RFC 8032), 64 bytes.
pub type Signature = [u8; SIGNATURE_LEN];

/// Why a text is not an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The file is not an identity, or is one of a version that this program does not know.
    #[error("identity does not start with \"easypeers-identity-1:\"")]
    Prefix,
    /// The seed is not 64 hexadecimal digits.
    #[error("identity is not 64 hexadecimal digits")]
    Hex,
}

/// The secret keys of a peer. They are wiped from memory on drop and are never printed.
pub struct Identity {
    seed: Zeroizing<[u8; SEED_LEN]>,
    signing: SigningKey,
    agreement: StaticSecret,
    public: PublicKeys,
}

impl Identity {
    /// Derives an identity from a seed. For a new identity the seed must be 32 bytes from a
    /// cryptographic random source.
    #[must_use]
    pub fn from_seed(seed: &[u8; SEED_LEN]) -> Self {
        let signing = SigningKey::from_bytes(&hkdf_sha256(&[], seed, &[SIGNING_LABEL]));
        let agreement = StaticSecret::from(*hkdf_sha256(&[], seed, &[AGREEMENT_LABEL]));
        let mut public = [0; PUBLIC_KEYS_LEN];
        public[..32].copy_from_slice(signing.verifying_key().as_bytes());
        public[32..].copy_from_slice(PublicKey::from(&agreement).as_bytes());
        Self {
            seed: Zeroizing::new(*seed),
            signing,
            agreement,
            public: PublicKeys(public),
        }
    }

    /// Derives an identity for one room. A broadcast's signature names no room, so with one
    /// identity for all rooms, a user's messages could be replayed from one into another.
    #[must_use]
    pub fn in_room(&self, room: &InfoHash) -> Self {
        Self::from_seed(&hkdf_sha256(room.as_bytes(), &*self.seed, &[ROOM_LABEL]))
    }

    /// Reads the text form. White space around it is ignored.
    ///
    /// # Errors
    /// [`IdentityError`].
    pub fn from_text(text: &str) -> Result<Self, IdentityError> {
        let digits = text
            .trim()
            .strip_prefix(TEXT_PREFIX)
            .ok_or(IdentityError::Prefix)?;
        let mut seed = Zeroizing::new([0; SEED_LEN]);
        hex::decode_to_slice(digits, &mut *seed).map_err(|_| IdentityError::Hex)?;
        Ok(Self::from_seed(&seed))
    }

    /// The text form, with a newline. It contains the secret seed.
    #[must_use]
    pub fn to_text(&self) -> Zeroizing<String> {
        // The capacity is reserved up front, because a string that reallocates leaves copies of the
        // secret in memory.
        let mut text = Zeroizing::new(String::with_capacity(TEXT_PREFIX.len() + 2 * SEED_LEN + 1));
        text.push_str(TEXT_PREFIX);
        let mut digits = Zeroizing::new([0; 2 * SEED_LEN]);
        // There is room for all digits, and they are ASCII.
        if hex::encode_to_slice(*self.seed, &mut *digits).is_ok() {
            text.push_str(std::str::from_utf8(&*digits).unwrap_or_default());
        }
        text.push('\n');
        text
    }

    /// The public keys.
    #[must_use]
    pub const fn public(&self) -> &PublicKeys {
        &self.public
    }

    /// The address of [`public`](Self::public).
    #[must_use]
    pub fn address(&self) -> PeerId {
        self.public.address()
    }

    /// Signs bytes, which must start with a label that names their purpose (domain separation).
    pub(crate) fn sign(&self, labelled: &[u8]) -> Signature {
        self.signing.sign(labelled).to_bytes()
    }

    /// Diffie-Hellman with the X25519 key of another peer.
    pub(super) fn agree(&self, other: &[u8; 32]) -> SharedSecret {
        self.agreement.diffie_hellman(&PublicKey::from(*other))
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.address())
    }
}

/// The public keys of a peer: 32 bytes Ed25519, then 32 bytes X25519.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PublicKeys([u8; PUBLIC_KEYS_LEN]);

impl PublicKeys {
    /// The keys with these bytes. Any bytes are accepted. If they are not valid keys, no signature
    /// verifies and no message can be encrypted for them.
    #[must_use]
    pub const fn new(bytes: [u8; PUBLIC_KEYS_LEN]) -> Self {
        Self(bytes)
    }

    /// The 64 bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; PUBLIC_KEYS_LEN] {
        &self.0
    }

    /// The address that belongs to the keys: SHA-1 of the 64 bytes.
    #[must_use]
    pub fn address(&self) -> PeerId {
        PeerId::new(Sha1::digest(self.0).into())
    }

    /// Checks a signature strictly: keys and signatures of small order or in a non-canonical
    /// encoding are refused. Nobody can then turn a valid signature into a second one without the
    /// secret key.
    pub(crate) fn verify(&self, labelled: &[u8], signature: &Signature) -> bool {
        self.verify_with(&mut RecentKeys::default(), labelled, signature)
    }

    /// Like [`verify`](Self::verify), but takes the decoded key from the cache `recent` if
    /// possible.
    pub(super) fn verify_with(
        &self,
        recent: &mut RecentKeys,
        labelled: &[u8],
        signature: &Signature,
    ) -> bool {
        let (ed25519, _) = self.halves();
        match recent.decode(&ed25519) {
            Some((_, _, Some(busy))) => busy.verify(labelled, signature),
            Some((key, ..)) => key
                .verify_strict(labelled, &ed25519_dalek::Signature::from_bytes(signature))
                .is_ok(),
            None => false,
        }
    }

    /// The X25519 key.
    pub(super) fn agreement(&self) -> [u8; 32] {
        self.halves().1
    }

    fn halves(&self) -> ([u8; 32], [u8; 32]) {
        let (mut ed25519, mut x25519) = ([0; 32], [0; 32]);
        ed25519.copy_from_slice(&self.0[..32]);
        x25519.copy_from_slice(&self.0[32..]);
        (ed25519, x25519)
    }
}

/// A cache of the decoded keys that verified recent signatures.
///
/// Decoding a key takes a tenth of the time of a whole verification, and most messages are by
/// authors who have sent others just before.
#[derive(Debug, Default)]
pub struct RecentKeys(Vec<RecentKey>);

/// A decoded key, how often it was used, and its precomputed tables once it has them.
type RecentKey = (VerifyingKey, u8, Option<BusyKey>);

impl RecentKeys {
    /// Returns the cache entry of a key, adding it if necessary, and counts the use. Returns `None`
    /// if the bytes are not an Ed25519 key.
    fn decode(&mut self, bytes: &[u8; 32]) -> Option<&RecentKey> {
        let Some(at) = self.0.iter().position(|(key, ..)| key.as_bytes() == bytes) else {
            let key = VerifyingKey::from_bytes(bytes).ok()?;
            if self.0.len() == MAX_RECENT_KEYS {
                self.0.clear();
            }
            self.0.push((key, 0, None));
            return self.0.last();
        };
        let (key, uses, busy) = &mut self.0[at];
        *uses = uses.saturating_add(1);
        if *uses == SIGNATURES_BEFORE_TABLES {
            *busy = BusyKey::new(*key);
        }
        self.0.get(at)
    }
}

impl fmt::Debug for PublicKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKeys({})", self.address())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_seed_is_one_identity_and_survives_its_text() {
        let identity = Identity::from_seed(&[7; 32]);
        let text = identity.to_text();
        let again = Identity::from_text(&format!(" {}\r\n", text.as_str())).unwrap();
        assert_eq!(again.public(), identity.public());
        assert_ne!(Identity::from_seed(&[8; 32]).address(), identity.address());
        let upper = text.replace("07", "0A");
        assert_eq!(
            Identity::from_text(&upper).unwrap().address(),
            Identity::from_seed(&[10; 32]).address()
        );
    }

    #[test]
    fn other_texts_are_refused() {
        let digits = "0".repeat(64);
        for (text, error) in [
            (String::new(), IdentityError::Prefix),
            (digits.clone(), IdentityError::Prefix),
            (
                format!("easypeers-identity-2:{digits}"),
                IdentityError::Prefix,
            ),
            (format!("{TEXT_PREFIX}{digits}0"), IdentityError::Hex),
            (
                format!("{TEXT_PREFIX}{}", "é".repeat(32)),
                IdentityError::Hex,
            ),
        ] {
            assert_eq!(Identity::from_text(&text).unwrap_err(), error, "{text}");
        }
    }

    #[test]
    fn debug_shows_the_address_only() {
        let identity = Identity::from_seed(&[7; 32]);
        let shown = format!("{identity:?}");
        assert_eq!(shown, format!("Identity({})", identity.address()));
    }

    #[test]
    fn a_decoded_key_is_never_taken_for_another() {
        let mut recent = RecentKeys::default();
        let identities: Vec<_> = (0..3 * MAX_RECENT_KEYS as u8)
            .map(|seed| Identity::from_seed(&[seed; 32]))
            .collect();
        for _ in 0..2 {
            for (one, other) in identities.iter().zip(identities.iter().rev()) {
                let signature = one.sign(b"label");
                let mut fits =
                    |keys: &PublicKeys| keys.verify_with(&mut recent, b"label", &signature);
                assert!(fits(one.public()));
                assert_eq!(fits(other.public()), one.address() == other.address());
                assert!(!fits(&PublicKeys::new([0xff; 64])));
                assert!(recent.0.len() <= MAX_RECENT_KEYS);
            }
        }
    }

    #[test]
    fn a_signature_holds_for_its_bytes_and_keys_only() {
        let (identity, other) = (Identity::from_seed(&[1; 32]), Identity::from_seed(&[2; 32]));
        let signature = identity.sign(b"label text");
        assert!(identity.public().verify(b"label text", &signature));
        assert!(!identity.public().verify(b"label texT", &signature));
        assert!(!other.public().verify(b"label text", &signature));
        // A lax check accepts the neutral point as key and as signature for any bytes.
        let mut weak = [0; 64];
        weak[0] = 1;
        assert!(!PublicKeys::new(weak).verify(b"label text", &weak));
    }
}
