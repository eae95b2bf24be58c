//! The lines that Easypeers adds to session descriptions (SDP, RFC 8866). A description has each of
//! them once at most. Other WebRTC programs ignore them.
//!
//! | line | who has it |
//! | --- | --- |
//! | `a=easypeers:` version, kind, public keys, nonce, with a space between them | members |
//! | `a=easypeers-cpace:` the share of CPace | those with a password |
//! | `a=easypeers-cookie:` the cookie that its DTLS server asks for | offers of native peers |
//! | `a=easypeers-fallback:` whether it has WebRTC, and trackers | members that take links through a tracker |
//!
//! A *member* is a peer of this protocol. CPace is the key exchange that proves knowledge of the
//! room's password, and a *share* is a peer's public value in it. Sending the DTLS cookie in
//! advance spares the other peer from asking for it during the handshake.
//!
//! Keys, nonce, share and cookie are lowercase hexadecimal digits. The member's first message on
//! the connection, the AUTH frame, signs the keys and the nonce of the `a=easypeers:` line, so they
//! can be trusted once that frame is verified. Version and kind are not signed.

use crate::crypto::PublicKeys;
use crate::crypto::admission::{NONCE_LEN, WIRE_VERSION};
pub use crate::crypto::share_attribute::{read_share, share_line};
use crate::sdp_attribute::{Repeated, bytes, only_value};

/// How the names of all our attributes start.
pub(super) const PREFIX: &str = "easypeers";

/// The name of the attribute that introduces a member.
const HELLO: &str = PREFIX;

/// The name of the attribute with a DTLS cookie.
const COOKIE: &str = "easypeers-cookie";

/// The cookie of a DTLS server (RFC 6347, section 4.2.1), 20 bytes.
pub type Cookie = [u8; 20];

/// What kind of program a peer is, which indicates how much load it can take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PeerKind {
    /// A native program.
    #[default]
    Native,
    /// A browser tab.
    Browser,
    /// A peer with little bandwidth or few connections. Unknown kinds are read as this one, because
    /// it promises the least.
    Slow,
}

impl PeerKind {
    const fn from_number(number: u8) -> Self {
        match number {
            0 => Self::Native,
            1 => Self::Browser,
            _ => Self::Slow,
        }
    }

    const fn number(self) -> u8 {
        match self {
            Self::Native => 0,
            Self::Browser => 1,
            Self::Slow => 2,
        }
    }
}

/// Why the `a=easypeers:` line of a description cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    /// The line is malformed or repeated.
    #[error("its session description introduces it with a malformed line")]
    Malformed,
    /// The line is of another version of the protocol.
    #[error("it has another version of Easypeers")]
    OtherVersion,
}

/// The content of the `a=easypeers:` line, with which a member introduces itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    /// What kind of program it is.
    pub kind: PeerKind,
    /// The member's public keys.
    pub keys: PublicKeys,
    /// Fresh random bytes for each description.
    pub nonce: [u8; NONCE_LEN],
}

impl Hello {
    /// The line, to be appended to a description.
    #[must_use]
    pub fn line(&self) -> String {
        let keys = hex::encode(self.keys.as_bytes());
        let nonce = hex::encode(self.nonce);
        let kind = self.kind.number();
        format!("a={HELLO}:{WIRE_VERSION} {kind} {keys} {nonce}\r\n")
    }

    /// Reads the line from a description, or returns `None` if there is none.
    ///
    /// # Errors
    /// [`HelloError`].
    pub fn read(sdp: &str) -> Result<Option<Self>, HelloError> {
        let Some(value) = only_value(sdp, HELLO).map_err(|Repeated| HelloError::Malformed)? else {
            return Ok(None);
        };
        let (version, fields) = value.split_once(' ').ok_or(HelloError::Malformed)?;
        match number(version) {
            Some(WIRE_VERSION) => Self::decode(fields).map(Some).ok_or(HelloError::Malformed),
            Some(_) => Err(HelloError::OtherVersion),
            None => Err(HelloError::Malformed),
        }
    }

    fn decode(fields: &str) -> Option<Self> {
        let mut fields = fields.split(' ');
        Some(Self {
            kind: PeerKind::from_number(number(fields.next()?)?),
            keys: PublicKeys::new(bytes(fields.next()?)?),
            nonce: bytes(fields.next()?)?,
        })
    }
}

/// The line of this cookie, to be appended to a description.
#[must_use]
pub fn cookie_line(cookie: &Cookie) -> String {
    format!("a={COOKIE}:{}\r\n", hex::encode(cookie))
}

/// Reads the DTLS cookie from a description. Returns `None` if there is no usable one. The DTLS
/// handshake then obtains the cookie from the server as usual.
#[must_use]
pub fn read_cookie(sdp: &str) -> Option<Cookie> {
    bytes(only_value(sdp, COOKIE).ok()??)
}

/// A number of 1 to 3 decimal digits.
fn number(digits: &str) -> Option<u8> {
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    is_number.then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::crypto::Identity;
    use crate::crypto::cpace::{Exchange, Generator, SHARE_LEN, Share, ShareError};
    use crate::crypto::share_attribute::SHARE;

    const SDP: &str = "v=0\r\nm=application 9 UDP/DTLS/SCTP webrtc-datachannel\r\na=mid:0\r\n";

    fn share(random: [u8; 32]) -> Share {
        *Exchange::start(&Generator::new(b"password", b"", b""), random).share()
    }

    fn line() -> String {
        share_line(&share([1; 32])).trim_end().to_owned()
    }

    #[test]
    fn a_cookie_is_read_or_asked_for() {
        let cookie = [0xc5; 20];
        let line = cookie_line(&cookie);
        assert_eq!(read_cookie(&format!("{SDP}{line}")), Some(cookie));
        for other in [SDP, &line[..40], &line.repeat(2)] {
            assert_eq!(read_cookie(other), None, "{other}");
        }
    }

    #[test]
    fn a_description_without_the_line_has_no_share() {
        assert_eq!(read_share(SDP), Ok(None));
        assert_eq!(read_share(""), Ok(None));
        for other in [
            "a=easypeers:1",
            "a=easypeers-cpace2:1",
            "b=easypeers-cpace:1",
        ] {
            assert_eq!(read_share(other), Ok(None));
        }
    }

    #[test]
    fn a_malformed_line_is_refused() {
        let line = line();
        let (name, digits) = line.split_once(':').unwrap();
        for bad in [
            name.to_owned(),
            format!("{name}:"),
            format!("{name}:{}", &digits[..62]),
            format!("{name}:{digits}00"),
            format!("{name}:{digits} "),
            format!("{name}: {}", &digits[1..]),
            format!("{name}:{}", digits.to_uppercase()),
            format!("{name}:{}é", &digits[..62]),
            format!("{name}:{}", "0".repeat(64)),
            format!("{name}:{}", "f".repeat(64)),
            format!("{line}\r\n{line}"),
            format!("{line}\r\n{name}"),
        ] {
            assert_eq!(
                read_share(&format!("{SDP}{bad}\r\n")),
                Err(ShareError),
                "{bad}"
            );
        }
    }

    fn hello(kind: PeerKind) -> Hello {
        Hello {
            kind,
            keys: *Identity::from_seed(&[1; 32]).public(),
            nonce: [0xa5; NONCE_LEN],
        }
    }

    #[test]
    fn a_member_is_introduced_by_one_line() {
        for kind in [PeerKind::Native, PeerKind::Browser, PeerKind::Slow] {
            let hello = hello(kind);
            let line = hello.line();
            assert!(line.starts_with(&format!("a=easypeers:3 {} ", kind.number())));
            assert!(line.ends_with("a5a5\r\n"));
            assert_eq!(Hello::read(&format!("{SDP}{line}")), Ok(Some(hello)));
        }
        for other in [SDP.to_owned(), "a=easypeers2:2\r\n".to_owned(), line()] {
            assert_eq!(Hello::read(&other), Ok(None), "{other}");
        }
    }

    #[test]
    fn another_version_is_told_from_a_malformed_line() {
        let ours = hello(PeerKind::Native);
        let line = ours.line();
        let line = line.trim_end();
        let (name, value) = line.split_once(':').unwrap();
        let [version, kind, keys, nonce] = value.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{value}");
        };
        assert_eq!((version, kind), ("3", "0"));
        for other in [
            format!("{name}:2 0 {keys} {nonce}"),
            format!("{name}:4 more"),
        ] {
            assert_eq!(Hello::read(&other), Err(HelloError::OtherVersion));
        }
        for bad in [
            name.to_owned(),
            format!("{name}:"),
            format!("{name}:+3 0 {keys} {nonce}"),
            format!("{name}:3  0 {keys} {nonce}"),
            format!("{name}:3 -1 {keys} {nonce}"),
            format!("{name}:3 0 {keys}"),
            format!("{name}:3 0 {nonce} {keys}"),
            format!("{name}:3 0 {} {nonce}", keys.to_uppercase()),
            format!("{name}:3 0 {keys} {}", &nonce[2..]),
            format!("{line}\r\n{line}"),
            format!("{line}\r\n{name}"),
        ] {
            assert_eq!(
                Hello::read(&format!("{SDP}{bad}\r\n")),
                Err(HelloError::Malformed),
                "{bad}"
            );
        }
    }

    proptest! {
        #[test]
        fn any_text_is_an_introduction_or_refused(text in ".{0,300}") {
            if let Ok(Some(hello)) = Hello::read(&format!("a={HELLO}:{text}")) {
                prop_assert_eq!(Hello::read(&hello.line()), Ok(Some(hello)));
            }
        }

        #[test]
        fn a_share_is_read_as_it_was_written(random: [u8; 32]) {
            prop_assume!(random[1..31] != [0; 30]);
            let share = share(random);
            let written = format!("{SDP}{}", share_line(&share));
            prop_assert_eq!(read_share(&written), Ok(Some(share)));
        }

        #[test]
        fn any_bytes_are_a_share_or_refused(bytes: [u8; SHARE_LEN], text in ".{0,200}") {
            let line = format!("a={SHARE}:{}\r\n", hex::encode(bytes));
            if let Ok(share) = read_share(&line) {
                let share = share.expect("a line is there");
                prop_assert_eq!(share_line(&share), line);
            }
            let _ = read_share(&format!("a={SHARE}:{text}"));
        }
    }
}
