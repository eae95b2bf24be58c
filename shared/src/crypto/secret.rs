//! Derives the *topic key* of a link (a connection between two peers) from the secret of their
//! swarm (room). Each side must prove that it knows this key before the link is used.
//!
//! Without a password, all links use the key of the topic. With a password each link has a topic
//! key of its own: the session descriptions carry the public values (*shares*) of CPace, a
//! password-authenticated key exchange, from whose result that key is derived. So a stranger that
//! connects gets nothing that it could test passwords against later.
//!
//! To use it, call `Secret::start` for each new link, append `KeyExchange::line` to our session
//! description, and pass the other side's description to `KeyExchange::finish`.

use super::admission::{AuthError, Role};
use super::cpace::{Exchange, Generator, ShareError};
use super::sealed_description::{self, NONCE_LEN};
use super::share_attribute::{read_share, share_line};
use super::topic::TopicError;
use super::{TopicKey, hkdf_sha256};
use crate::{InfoHash, PeerId};

const LINK_LABEL: &[u8] = b"easypeers/2 topic key of a link";

/// Why two sides do not agree on a topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PasswordError {
    /// We have a password, but the other side's session description has no CPace share.
    #[error("the other side uses no password")]
    Missing,
    /// We have no password, but the other side's session description has a CPace share.
    #[error("the other side uses a password")]
    Unexpected,
    /// The other side's CPace share is malformed or not valid.
    #[error("the other side sent a CPace share that is not valid")]
    Share(#[from] ShareError),
}

/// The secret that all members of a swarm share.
#[derive(Debug, Clone)]
pub struct Secret {
    /// The key that is derived from the topic, or from the password if there is one.
    key: TopicKey,
    /// The CPace generator. `None` if the swarm has no password.
    generator: Option<Generator>,
    /// Whether `key` is too strong to guess, so that session descriptions can be sealed with it.
    is_room_key: bool,
}

impl From<TopicKey> for Secret {
    /// The secret of a swarm without a password.
    fn from(key: TopicKey) -> Self {
        Self {
            key,
            generator: None,
            is_room_key: false,
        }
    }
}

impl Secret {
    /// The secret of a swarm with a password. It takes about 20 ms natively. Call it once per
    /// swarm.
    ///
    /// # Errors
    /// [`TopicError`].
    pub fn from_password(password: &str, info_hash: &InfoHash) -> Result<Self, TopicError> {
        let key = TopicKey::from_password(password, info_hash)?;
        let generator = Generator::new(key.as_bytes(), info_hash.as_bytes(), &[]);
        Ok(Self {
            key,
            generator: Some(generator),
            is_room_key: false,
        })
    }

    /// The secret of a swarm with an edit key or with passes, from the topic key that these give.
    #[must_use]
    pub const fn from_room_key(key: TopicKey) -> Self {
        Self {
            key,
            generator: None,
            is_room_key: true,
        }
    }

    /// Returns what stands for the WebRTC part `webrtc` in our session description. `random` must
    /// be fresh random bytes.
    #[must_use]
    pub fn hide_addresses(&self, webrtc: &str, random: [u8; NONCE_LEN]) -> String {
        match self.is_room_key {
            true => sealed_description::seal(&self.key, webrtc, random),
            false => webrtc.to_owned(),
        }
    }

    /// Returns the text to give to WebRTC from the other side's session description.
    ///
    /// # Errors
    /// [`AuthError::WrongTopicKey`] if the two sides have different keys, or only one has a key.
    pub fn webrtc_part(&self, sdp: &str) -> Result<String, AuthError> {
        match self.is_room_key {
            true => sealed_description::open(&self.key, sdp),
            false if sealed_description::is_sealed(sdp) => Err(AuthError::WrongTopicKey),
            false => Ok(sdp.to_owned()),
        }
    }

    pub(super) const fn key(&self) -> &TopicKey {
        &self.key
    }

    /// Whether the swarm has a password.
    #[must_use]
    pub const fn is_password(&self) -> bool {
        self.generator.is_some()
    }

    /// Begins to agree on the topic key of one link. `random` must be fresh random bytes.
    #[must_use]
    pub fn start(&self, random: [u8; 32]) -> KeyExchange {
        let exchange = self.generator.as_ref();
        KeyExchange {
            key: self.key.clone(),
            exchange: exchange.map(|generator| Exchange::start(generator, random)),
        }
    }
}

/// Our side of the key agreement for one new link. Finishing it consumes it, and yields one topic
/// key.
#[derive(Debug)]
pub struct KeyExchange {
    key: TopicKey,
    exchange: Option<Exchange>,
}

impl KeyExchange {
    /// The SDP line to append to our session description. Empty without a password.
    #[must_use]
    pub fn line(&self) -> String {
        let exchange = self.exchange.as_ref();
        exchange.map_or_else(String::new, |exchange| share_line(exchange.share()))
    }

    /// The topic key of the link, from the session description of the other side. `role` is ours.
    ///
    /// # Errors
    /// After a [`PasswordError`], the link must not be made. A different password is not detected
    /// here: it yields a different key, and authentication fails later.
    pub fn finish(
        self,
        role: Role,
        local: PeerId,
        remote: PeerId,
        sdp: &str,
    ) -> Result<TopicKey, PasswordError> {
        let share = read_share(sdp)?;
        let (exchange, share) = match (self.exchange, share) {
            (None, None) => return Ok(self.key),
            (None, Some(_)) => return Err(PasswordError::Unexpected),
            (Some(_), None) => return Err(PasswordError::Missing),
            (Some(exchange), Some(share)) => (exchange, share),
        };
        let [offerer, answerer] = match role {
            Role::Offerer => [&local, &remote],
            Role::Answerer => [&remote, &local],
        };
        let addresses = [&offerer.as_bytes()[..], answerer.as_bytes()];
        let result = exchange.finish(role, &share, addresses, &[])?;
        let salt = self.key.as_bytes();
        Ok(TopicKey::new(hkdf_sha256(salt, &*result, &[LINK_LABEL])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: PeerId = PeerId::new([1; 20]);
    const BOB: PeerId = PeerId::new([2; 20]);

    fn password(password: &str) -> Secret {
        Secret::from_password(password, &InfoHash::of_topic("demo")).unwrap()
    }

    /// A proof under the key that a side gets.
    fn proof(key: Result<TopicKey, PasswordError>) -> Result<[u8; 32], PasswordError> {
        key.map(|key| key.mac(b"any"))
    }

    /// What both sides prove after their lines were changed on their way.
    fn meet(
        alice: &Secret,
        bob: &Secret,
        change: impl Fn(String) -> String,
    ) -> [Result<[u8; 32], PasswordError>; 2] {
        let (alice, bob) = (alice.start([3; 32]), bob.start([4; 32]));
        let (offer, answer) = (change(alice.line()), change(bob.line()));
        [
            proof(alice.finish(Role::Offerer, ALICE, BOB, &answer)),
            proof(bob.finish(Role::Answerer, BOB, ALICE, &offer)),
        ]
    }

    #[test]
    fn only_the_same_password_gives_the_same_key() {
        let secret = password("opensesame");
        let [alice, bob] = meet(&secret, &secret, |line| line);
        assert_eq!(alice, bob);
        assert_ne!(alice, Ok(secret.key.mac(b"any")), "a key of the link");
        let [alice, bob] = meet(&secret, &password("opensesami"), |line| line);
        assert!(alice.is_ok() && bob.is_ok());
        assert_ne!(alice, bob);
    }

    #[test]
    fn without_a_password_descriptions_and_key_stay_as_they_are() {
        let secret = Secret::from(TopicKey::from_topic("demo"));
        assert_eq!(secret.start([1; 32]).line(), "");
        let key = Ok(TopicKey::from_topic("demo").mac(b"any"));
        assert_eq!(meet(&secret, &secret, |line| line), [key, key]);
    }

    #[test]
    fn a_password_on_one_side_only_is_refused_by_both() {
        let open = Secret::from(TopicKey::from_topic("demo"));
        let results = meet(&password("opensesame"), &open, |line| line);
        let expected = [Err(PasswordError::Missing), Err(PasswordError::Unexpected)];
        assert_eq!(results, expected);
    }

    #[test]
    fn a_share_that_was_changed_or_swapped_gives_no_common_key() {
        let secret = password("opensesame");
        let stranger = password("guess").start([5; 32]);
        let [alice, bob] = meet(&secret, &secret, |_| stranger.line());
        assert!(alice.is_ok() && bob.is_ok());
        assert_ne!(alice, bob);
        let removed = meet(&secret, &secret, |_| String::new());
        assert_eq!(removed, [Err(PasswordError::Missing); 2]);
        let bad = meet(&secret, &secret, |line| line.replace("cpace:", "cpace:0"));
        assert_eq!(bad, [Err(ShareError.into()); 2]);
    }

    #[test]
    fn the_key_belongs_to_both_addresses_and_roles() {
        let secret = password("opensesame");
        let key = |role, local, remote| {
            let (ours, theirs) = (secret.start([3; 32]), secret.start([4; 32]));
            proof(ours.finish(role, local, remote, &theirs.line()))
        };
        let good = key(Role::Offerer, ALICE, BOB);
        assert_ne!(good, key(Role::Offerer, ALICE, ALICE));
        assert_ne!(good, key(Role::Offerer, BOB, ALICE));
        assert_ne!(good, key(Role::Answerer, ALICE, BOB));
    }
}
