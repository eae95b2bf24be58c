//! The cryptography behind all of the tracker's TLS, as a server and as a client.

use rustls::crypto::CryptoProvider;

#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but ring is smaller and easier to cross-compile"
)]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
