//! Encryption for persistent documents, which a tracker stores as a log of records that it cannot
//! read. docs/internals/documents.md has the format.
//!
//! `DocumentKeys` derives a document's name, access secret and encryption key from the room's
//! secrets. It also builds the requests to the tracker's store.
//!
//! A *sealed record* consists of its version, a random nonce, and the content encrypted with
//! ChaCha20-Poly1305 (RFC 8439). A *bundle* packs several records into one. When a member compacts
//! the log, it uses a bundle to preserve the records that it cannot read.
//!
//! In a room with edit and view keys, viewers also have the encryption key. So a record there ends
//! with a signature by the edit key, which only writers have.

use std::fmt;
use std::sync::Arc;

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{ChaCha20Poly1305, Nonce};
use zeroize::Zeroizing;

use super::key::Key;
use super::{Secret, TopicKey, hkdf_sha256};
use crate::InfoHash;
use crate::store::{Action, Request, START, Writer};

const NAME_LABEL: &[u8] = b"easypeers/2 name of a document";
const KEYS_LABEL: &[u8] = b"easypeers/2 keys of a document";
const RECORD_LABEL: &[u8] = b"easypeers/2 kept record";

/// The first byte of a record says whether it is sealed or a bundle.
const SEALED: u8 = 1;
const BUNDLE: u8 = 2;

/// What a document's records contain. Documents of different kinds may have the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Updates of Yjs, in its encoding 1.
    Yjs = 1,
    /// Writes to a shared state.
    State = 2,
}

/// The keys of one document, which every member of the room can derive.
pub struct DocumentKeys {
    /// The document's name at the tracker. It does not depend on the password, so a peer with a
    /// wrong password is refused, instead of finding a new, empty document.
    pub name: [u8; 32],
    /// The access secret, which the tracker requires for every read and write.
    pub access: [u8; 32],
    /// Encrypts the records. The tracker never sees this key.
    key: Zeroizing<[u8; 32]>,
    /// The room's edit key or view key, or `None` in a room without such keys.
    writer: Option<Arc<Key>>,
}

impl DocumentKeys {
    /// Derives the keys for a room without edit and view keys. `password` is the room's password,
    /// if it has one.
    #[must_use]
    pub fn new(topic: &str, password: Option<&Secret>, kind: Kind, name: &str) -> Self {
        let topic = TopicKey::from_topic(topic);
        let secret = password.map_or(&topic, Secret::key);
        Self::derive(&topic, [&topic, secret], kind, name)
    }

    /// Derives the keys for a room with edit and view keys. Each pair of those has its own
    /// documents.
    #[must_use]
    pub fn with_key(topic: &str, key: &Arc<Key>, kind: Kind, name: &str) -> Self {
        let secret = key.topic_key(&InfoHash::of_topic(topic));
        Self {
            writer: Some(Arc::clone(key)),
            ..Self::derive(&TopicKey::from_topic(topic), [&secret; 2], kind, name)
        }
    }

    /// Derives the document's name from `secrets[0]`, and its access secret and encryption key from
    /// `secrets[1]`. `topic` is the salt.
    fn derive(topic: &TopicKey, secrets: [&TopicKey; 2], kind: Kind, name: &str) -> Self {
        let [of_name, secret] = secrets.map(TopicKey::as_bytes);
        let about = |label: &[u8]| [label, &[kind as u8], name.as_bytes()].concat();
        let derive =
            |secret: &[u8], label: &[u8]| *hkdf_sha256::<32>(topic.as_bytes(), secret, &[label]);
        let keys = about(KEYS_LABEL);
        let seed = Zeroizing::new(derive(secret, &keys));
        Self {
            name: derive(of_name, &about(NAME_LABEL)),
            access: derive(&*seed, b"access"),
            key: Zeroizing::new(derive(&*seed, b"records")),
            writer: None,
        }
    }

    /// Whether the tracker's store and the other members accept records from this peer.
    #[must_use]
    pub fn can_write(&self) -> bool {
        self.writer.as_ref().is_none_or(|writer| writer.can_write())
    }

    /// The body of a request for this document. With an edit key, every request except a load is
    /// signed.
    #[must_use]
    pub fn request(&self, info_hash: InfoHash, action: Action<'_>) -> Vec<u8> {
        let body = self.unsigned(info_hash, action).encode();
        match action {
            Action::Load { .. } => body,
            _ => self.signed(body),
        }
    }

    /// The body of a request that erases this document.
    #[must_use]
    pub fn erase_request(&self, info_hash: InfoHash) -> Vec<u8> {
        let request = self.unsigned(info_hash, Action::Load { after: START });
        self.signed(request.encode_erase())
    }

    fn unsigned<'a>(&self, info_hash: InfoHash, action: Action<'a>) -> Request<'a> {
        Request {
            info_hash,
            name: self.name,
            secret: self.access,
            writer: self.writer.as_ref().map(|key| Writer {
                key: key.public(),
                signature: [0; 64],
            }),
            action,
        }
    }

    /// In a room with keys, replaces the last 64 bytes of a request with its signature. A viewer
    /// cannot sign, so its request keeps zeros there.
    fn signed(&self, mut body: Vec<u8>) -> Vec<u8> {
        if let Some(key) = &self.writer
            && let Some((signed, signature)) = body.split_last_chunk_mut()
        {
            *signature = key.sign(signed).unwrap_or([0; 64]);
        }
        body
    }

    /// Encrypts `content` into a record. `nonce` must be fresh random bytes.
    #[must_use]
    pub fn seal(&self, content: &[u8], nonce: [u8; 12]) -> Vec<u8> {
        let sealed = self.cipher().encrypt(&Nonce::from(nonce), payload(content));
        // Encryption fails only for a content of 256 GiB.
        let mut record = [&[SEALED][..], &nonce, &sealed.unwrap_or_default()].concat();
        if let Some(signature) =
            (self.writer.as_ref()).and_then(|writer| writer.sign(&self.labelled(&record)))
        {
            record.extend_from_slice(&signature);
        }
        record
    }

    /// Decrypts a record. Returns `None` if it is damaged, belongs to another document, has a later
    /// version, or was written by a viewer.
    #[must_use]
    pub fn open(&self, mut record: &[u8]) -> Option<Vec<u8>> {
        if let Some(key) = &self.writer {
            let (sealed, signature) = record.split_last_chunk()?;
            record = key
                .verify(&self.labelled(sealed), signature)
                .then_some(sealed)?;
        }
        let (nonce, sealed) = record.strip_prefix(&[SEALED])?.split_first_chunk::<12>()?;
        let opened = self.cipher().decrypt(&Nonce::from(*nonce), payload(sealed));
        opened.ok()
    }

    /// The bytes that a record's signature covers. They include the document's name, so a record
    /// cannot be copied into another document.
    fn labelled(&self, sealed: &[u8]) -> Vec<u8> {
        [RECORD_LABEL, &self.name, sealed].concat()
    }

    fn cipher(&self) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new((&*self.key).into())
    }
}

impl fmt::Debug for DocumentKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DocumentKeys")
    }
}

const fn payload(msg: &[u8]) -> Payload<'_, 'static> {
    Payload {
        msg,
        aad: &[SEALED],
    }
}

/// Joins records into one bundle. Each record must be smaller than 4 GiB.
#[must_use]
pub fn bundle(records: &[Vec<u8>]) -> Vec<u8> {
    let mut bundle = vec![BUNDLE];
    for record in records {
        bundle.extend_from_slice(&(record.len() as u32).to_be_bytes());
        bundle.extend_from_slice(record);
    }
    bundle
}

/// Returns the records in a bundle. A record that is not a bundle, or is a damaged one, is returned
/// as the only element.
#[must_use]
pub fn unbundle(record: &[u8]) -> Vec<&[u8]> {
    let parts = || {
        let (mut rest, mut parts) = (record.strip_prefix(&[BUNDLE])?, Vec::new());
        while !rest.is_empty() || parts.is_empty() {
            let (length, after) = rest.split_first_chunk()?;
            let (part, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            parts.push(Some(part).filter(|part| !part.is_empty())?);
            rest = after;
        }
        Some(parts)
    };
    parts().unwrap_or_else(|| vec![record])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    /// An independent implementation in Python made them from the description.
    #[test]
    fn golden_vectors() {
        let all: Value = serde_json::from_str(include_str!("../../vectors/kept.json")).unwrap();
        let mut records = Vec::new();
        for case in all["documents"].as_array().unwrap() {
            let text = |name: &str| case[name].as_str().unwrap();
            let bytes = |name: &str| hex::decode(text(name)).unwrap();
            let swarm = InfoHash::of_topic(text("topic"));
            let password = (case["password"].as_str())
                .map(|password| Secret::from_password(password, &swarm).unwrap());
            let kind = if case["kind"] == 1 {
                Kind::Yjs
            } else {
                Kind::State
            };
            let keys = DocumentKeys::new(text("topic"), password.as_ref(), kind, text("name"));
            assert_eq!(keys.name[..], bytes("stored_name"));
            assert_eq!(keys.access[..], bytes("access"));
            let record = keys.seal(&bytes("content"), bytes("nonce").try_into().unwrap());
            assert_eq!(record, bytes("record"));
            assert_eq!(keys.open(&record), Some(bytes("content")));
            assert!(
                records
                    .iter()
                    .all(|other: &Vec<u8>| keys.open(other).is_none())
            );
            records.push(record);
        }
        assert_eq!(hex::encode(bundle(&records)), all["bundle"]);
        assert_eq!(unbundle(&bundle(&records)), records);
    }

    proptest! {
        #[test]
        fn a_changed_record_does_not_open(content: Vec<u8>, at: prop::sample::Index, bit in 0..8u8) {
            let keys = DocumentKeys::new("topic", None, Kind::Yjs, "name");
            let mut record = keys.seal(&content, [7; 12]);
            *at.get_mut(&mut record) ^= 1 << bit;
            prop_assert_eq!(keys.open(&record), None);
        }

        #[test]
        fn no_byte_of_a_bundle_is_lost(rest in prop::collection::vec(0..3u8, 0..16)) {
            let record = [&[BUNDLE][..], &rest].concat();
            let parts: Vec<_> = unbundle(&record).into_iter().map(<[u8]>::to_vec).collect();
            prop_assert!(parts == [record.clone()] || bundle(&parts) == record);
        }
    }
}
