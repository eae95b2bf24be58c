//! The cryptography behind the TLS of native peers, for trackers and for QUIC links.

use rustls::crypto::CryptoProvider;

#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but ring is smaller and easier to cross-compile"
)]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
