//! Helpers that verify a certificate, read its validity period and generate keys.
//!
//! rustls has no API to parse a certificate. To read its dates, we verify it at a time when it
//! cannot be valid, and take the date from the error.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error, RootCertStore};

use crate::net::crypto;

/// Verifies the certificate of the server `name`, as a client that trusts `authority` would.
pub(crate) fn verify(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    authority: &CertificateDer<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone())?;
    let provider = Arc::new(crypto::provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .map_err(|error| Error::General(error.to_string()))?;
    verifier.verify_server_cert(certificate, &[], name, &[], now)?;
    Ok(())
}

/// Returns when a certificate expires, or `None` if it cannot be parsed.
pub(crate) fn expires(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    // Every certificate has expired at the latest possible time. rustls checks the dates first, so
    // the name and the issuer do not matter.
    let end = UnixTime::since_unix_epoch(Duration::MAX);
    let any = Ipv4Addr::LOCALHOST.into();
    match verify(certificate, &any, certificate, end) {
        Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
            SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(not_after.as_secs()))
        }
        _ => None,
    }
}

/// Returns a certificate's validity period, or `None` if it cannot be parsed.
pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Option<Range<SystemTime>> {
    let start = UnixTime::since_unix_epoch(Duration::ZERO);
    let any = Ipv4Addr::LOCALHOST.into();
    let not_before = match verify(certificate, &any, certificate, start) {
        Err(Error::InvalidCertificate(CertificateError::NotValidYetContext {
            not_before, ..
        })) => not_before.as_secs(),
        _ => 0,
    };
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(not_before)..expires(certificate)?)
}

/// Generates a key pair. The algorithm is explicit, because rcgen's default differs between its
/// releases, and the key of an ACME account must be P-256.
pub(crate) fn new_key() -> Result<rcgen::KeyPair, rcgen::Error> {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expiry_is_read_from_servers_and_authorities() {
        for is_authority in [false, true] {
            let key = new_key().unwrap();
            let mut params = rcgen::CertificateParams::new(vec!["example.org".to_owned()]).unwrap();
            params.not_after = rcgen::date_time_ymd(2031, 2, 3);
            if is_authority {
                params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            }
            let certificate = params.self_signed(&key).unwrap();
            let expected = SystemTime::UNIX_EPOCH + Duration::from_secs(1_927_843_200);
            assert_eq!(expires(certificate.der()), Some(expected));
        }
        assert_eq!(expires(&CertificateDer::from(vec![1, 2, 3])), None);
    }
}
