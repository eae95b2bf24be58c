//! Decides which TLS certificates of trackers are trusted. There are three kinds:
//!
//! - Certificates that a public authority has signed. Those authorities are built in, because a
//!   container may have no certificate store.
//! - Certificates that an authority in the system's store has signed. `SSL_CERT_FILE` and
//!   `SSL_CERT_DIR` replace that store, as they do for OpenSSL, and `NODE_EXTRA_CA_CERTS` adds to
//!   it.
//! - A certificate that is itself in one of these places, such as a self-signed one from
//!   `openssl req -x509`. The program curl trusts those too.
//!
//! The files are read again for each certificate that no public authority has signed. A newly
//! installed authority therefore works without a restart, and the process keeps no copy of the
//! system's store.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::rt::warn_once;

/// The TLS configuration for connections to trackers and proxies.
pub(super) fn config() -> Result<ClientConfig, Error> {
    let provider = Arc::new(crate::tls::provider());
    let trust = Trust {
        algorithms: provider.signature_verification_algorithms,
        local: local_certificates,
    };
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions()?.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(trust));
    Ok(builder.with_no_client_auth())
}

/// The certificates that this host and its user trust.
fn local_certificates() -> Vec<CertificateDer<'static>> {
    let store = rustls_native_certs::load_native_certs();
    for error in store.errors {
        tracing::debug!(%error, "certificate store");
    }
    let mut all = store.certs;
    // `load_native_certs` has already read `SSL_CERT_FILE`, but it misses a certificate that
    // follows a byte order mark. So we read that file again.
    for variable in ["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"] {
        if let Some(path) = std::env::var_os(variable).filter(|path| !path.is_empty()) {
            match read_pem(path.as_ref()) {
                Ok(certificates) => all.extend(certificates),
                Err(reason) => warn_once(format!("{variable}: {}: {reason}", path.display())),
            }
        }
    }
    all
}

fn read_pem(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(text).flatten().collect();
    if certificates.is_empty() {
        return Err(
            "it has no certificate; expected PEM, with -----BEGIN CERTIFICATE-----".to_owned(),
        );
    }
    Ok(certificates)
}

/// Checks the dates and the name of a certificate that is itself in the trust store. If it has no
/// subject alternative names, its common name is used.
fn verify_known(
    der: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let (_, read) = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < read.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > read.validity().not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    let common = read.subject().iter_common_name().last();
    let common = common.and_then(|common| common.as_str().ok());
    if matches!(read.subject_alternative_name(), Ok(None))
        && common.is_some_and(|common| common.eq_ignore_ascii_case(&name.to_str()))
    {
        return Ok(());
    }
    verify_server_name(&ParsedCertificate::try_from(der)?, name)
}

#[derive(Debug)]
struct Trust {
    algorithms: WebPkiSupportedAlgorithms,
    /// Reads the certificates that this host and its user trust.
    local: fn() -> Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(der)?;
        let verify_chain = |roots: &RootCertStore| {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                self.algorithms.all,
            )
        };
        let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        if verify_chain(&roots).is_err() {
            let local = (self.local)();
            if local.iter().any(|known| known.as_ref() == der.as_ref()) {
                return verify_known(der, name, now).map(|()| ServerCertVerified::assertion());
            }
            roots.add_parsable_certificates(local);
            verify_chain(&roots)?;
        }
        verify_server_name(&parsed, name).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_host_without_a_store_trusts_the_public_authorities() {
        let trust = Trust {
            algorithms: crate::tls::provider().signature_verification_algorithms,
            local: Vec::new,
        };
        let chain = CertificateDer::pem_slice_iter(include_bytes!("public-chain.pem"));
        let chain: Vec<_> = chain.map(Result::unwrap).collect();
        let august_2026 = UnixTime::since_unix_epoch(Duration::from_secs(1_785_542_400));
        let verify = |name: &str, intermediates| {
            let name = ServerName::try_from(name).unwrap();
            trust.verify_server_cert(&chain[0], intermediates, &name, &[], august_2026)
        };
        verify("letsencrypt.org", &chain[1..]).unwrap();
        verify("example.org", &chain[1..]).unwrap_err();
        verify("letsencrypt.org", &[]).unwrap_err();
    }
}
