//! Keys, proofs and signed messages of the peer protocol. A *swarm* is the set of peers in one
//! room.
//!
//! The code is pure: randomness is passed in as byte arrays, and time as a number.
//!
//! - [`identity`]: the key pairs of a peer and its address.
//! - [`topic`]: the key that all members of a swarm share.
//! - [`secret`]: derives the topic key for one link. With a password, each link has its own.
//! - [`admission`]: what each side of a link proves before it is admitted.
//! - [`cpace`]: proves knowledge of a password without enabling offline guessing.
//! - [`envelope`]: signed messages. [`manifest`] and [`part`] are the payloads of large ones.
//! - [`file_tree`]: the hashes of a file and its chunks.
//! - `kept`: the keys and records of a persistent document, which a tracker stores.
//! - `key`: edit keys and view keys.
//! - `noise`: encryption of links that pass through a tracker.
//! - `pass`: what an application's backend signs to admit a user or to remove one.
//! - [`place`]: the order of an author's broadcasts.
//! - [`record`]: a member's signed entry in the member list.
//! - [`seal`]: encryption of direct messages, which only the receiver can open.
//! - [`sealed_description`]: hides the IP addresses in the offers of a room with a key.
//!
//! Every kind of signature and every derived key has its own label. Bytes that were made for one
//! purpose are therefore never valid for another.

pub mod admission;
mod busy_key;
pub mod cpace;
pub mod envelope;
pub mod file_tree;
pub mod identity;
pub mod kept;
pub mod key;
pub mod manifest;
pub mod noise;
pub mod part;
pub mod pass;
pub mod place;
pub mod record;
pub mod seal;
pub mod sealed_description;
pub mod secret;
pub(crate) mod share_attribute;
pub mod topic;

pub use identity::{Identity, PublicKeys, RecentKeys, Signature};
pub use secret::Secret;
pub use topic::TopicKey;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

/// HMAC-SHA256 (RFC 2104) with a 32-byte key over `parts`, one after another.
pub(crate) fn hmac_sha256(key: &[u8; 32], parts: &[&[u8]]) -> Hmac<Sha256> {
    // The key is shorter than a block, so it is padded with zeros as RFC 2104 specifies.
    let mut block = Zeroizing::new([0; 64]);
    block[..32].copy_from_slice(key);
    let mut mac = Hmac::<Sha256>::new((&*block).into());
    for part in parts {
        mac.update(part);
    }
    mac
}

/// HKDF-SHA256 (RFC 5869) with at most 64 bytes of output.
fn hkdf_sha256<const N: usize>(salt: &[u8], secret: &[u8], info: &[&[u8]]) -> Zeroizing<[u8; N]> {
    const { assert!(N <= 64) };
    let mut key = Zeroizing::new([0; N]);
    // This fails only for more than 8,160 bytes of output.
    let expanded = hkdf::Hkdf::<Sha256>::new(Some(salt), secret).expand_multi_info(info, &mut *key);
    debug_assert!(expanded.is_ok());
    key
}
