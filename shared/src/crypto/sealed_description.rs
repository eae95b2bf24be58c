//! Encrypts the WebRTC part of a session description, which lists the peer's IP addresses.
//!
//! A tracker hands offers to everybody who names the infohash. In a room with a key, only holders
//! of the key should learn the addresses, or be able to make us send packets anywhere. A password
//! is never used for this, because anybody could then test guesses against an offer.

use base64ct::{Base64UrlUnpadded, Encoding};
use chacha20poly1305::ChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit};

use super::admission::AuthError;
use super::{TopicKey, hkdf_sha256};
use crate::sdp_attribute::only_value;

const ATTRIBUTE: &str = "easypeers-sealed";
const KEY_LABEL: &[u8] = b"easypeers/3 sealed description";

/// The length of the random nonce.
pub(super) const NONCE_LEN: usize = 12;

/// Whether the description has a sealed part.
#[must_use]
pub fn is_sealed(sdp: &str) -> bool {
    !matches!(only_value(sdp, ATTRIBUTE), Ok(None))
}

/// Returns the line that stands for the WebRTC part `text`, which may be empty.
pub(super) fn seal(key: &TopicKey, text: &str, nonce: [u8; NONCE_LEN]) -> String {
    // This fails only for a text of many gigabytes.
    let sealed = cipher(key).encrypt(&nonce.into(), text.as_bytes());
    let bytes = [&nonce[..], &sealed.unwrap_or_default()].concat();
    let value = Base64UrlUnpadded::encode_string(&bytes);
    format!("a={ATTRIBUTE}:{value}\r\n")
}

/// Returns the WebRTC part of a description. Whatever stands outside the sealed line is left out.
pub(super) fn open(key: &TopicKey, sdp: &str) -> Result<String, AuthError> {
    let opened = only_value(sdp, ATTRIBUTE).ok().flatten().and_then(|value| {
        let bytes = Base64UrlUnpadded::decode_vec(value).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
        String::from_utf8(cipher(key).decrypt(nonce.into(), sealed).ok()?).ok()
    });
    opened.ok_or(AuthError::WrongTopicKey)
}

fn cipher(key: &TopicKey) -> ChaCha20Poly1305 {
    let key = hkdf_sha256::<32>(&[], key.as_bytes(), &[KEY_LABEL]);
    ChaCha20Poly1305::new((&*key).into())
}

#[cfg(test)]
mod tests {
    use super::super::Secret;
    use super::*;

    const WEBRTC: &str = "v=0\r\na=candidate:1 1 udp 1 192.0.2.7 5000 typ host\r\n";

    fn keyed(byte: u8) -> Secret {
        Secret::from_room_key(TopicKey::from_topic(&byte.to_string()))
    }

    #[test]
    fn only_a_holder_of_the_key_reads_the_addresses() {
        let sdp = keyed(1).hide_addresses(WEBRTC, [7; NONCE_LEN]);
        assert!(is_sealed(&sdp) && !sdp.contains("192.0.2.7"));
        assert_eq!(keyed(1).webrtc_part(&sdp).as_deref(), Ok(WEBRTC));
        let open = Secret::from(TopicKey::from_topic("1"));
        for outsider in [keyed(2), open] {
            assert_eq!(outsider.webrtc_part(&sdp), Err(AuthError::WrongTopicKey));
        }
    }

    #[test]
    fn candidates_that_an_outsider_has_written_are_never_used() {
        let sealed = keyed(1).hide_addresses("", [7; NONCE_LEN]);
        let part = |sdp: &str| keyed(1).webrtc_part(sdp);
        assert_eq!(part(&format!("{WEBRTC}{sealed}")).as_deref(), Ok(""));
        let cut = &sealed[..sealed.len() - 6];
        for sdp in [WEBRTC, cut, &sealed.repeat(2), "a=easypeers-sealed:\r\n"] {
            assert_eq!(part(sdp), Err(AuthError::WrongTopicKey), "{sdp}");
        }
    }

    #[test]
    fn a_password_seals_nothing() {
        let secret = Secret::from_password("secret", &crate::InfoHash::of_topic("demo")).unwrap();
        assert_eq!(secret.hide_addresses(WEBRTC, [7; NONCE_LEN]), WEBRTC);
        assert_eq!(secret.webrtc_part(WEBRTC).as_deref(), Ok(WEBRTC));
    }
}
