//! `tracker keygen`: writes a new Ed25519 key pair as two PEM files (RFC 8410), and overwrites nothing.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use easypeers_cli::platform::private_file;
use pem::{EncodeConfig, LineEnding, Pem};
use ring::signature::{Ed25519KeyPair, KeyPair as _};

use super::token::ED25519_PUBLIC;

/// What is in front of the seed in version 1 of PKCS#8. `ring` writes version 2, which many libraries cannot read.
const ED25519_PRIVATE: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Writes a new key pair. Only its owner may read the file of the private key.
///
/// # Errors
/// A file exists already or cannot be written. No private key is left behind then.
pub fn make_key_pair(private: &Path, public: &Path) -> io::Result<()> {
    if private == public {
        return Err(io::Error::other(
            "each key needs a file of its own, as in `tracker keygen private.pem public.pem`",
        ));
    }
    let seed: [u8; 32] = rand::random();
    let pair = Ed25519KeyPair::from_seed_unchecked(&seed);
    let pair = pair.map_err(|error| io::Error::other(error.to_string()))?;
    let text = encode("PRIVATE KEY", &ED25519_PRIVATE, &seed);
    private_file::create(private, text.as_bytes()).map_err(|error| explain(private, &error))?;
    let text = encode("PUBLIC KEY", &ED25519_PUBLIC, pair.public_key().as_ref());
    let written = File::create_new(public).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| {
        let _ = fs::remove_file(private);
        explain(public, &error)
    })
}

fn encode(tag: &str, prefix: &[u8], key: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    pem::encode_config(&Pem::new(tag, [prefix, key].concat()), config)
}

fn explain(path: &Path, error: &io::Error) -> io::Error {
    let path = path.display();
    io::Error::other(match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!("{path} exists already and is not overwritten; choose another name")
        }
        _ => format!("cannot write {path}: {error}; choose a folder that exists and is writable"),
    })
}
