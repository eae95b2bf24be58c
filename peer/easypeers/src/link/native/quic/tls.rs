//! The TLS configuration for the QUIC connection that runs beside a WebRTC connection.
//!
//! Each side presents its DTLS certificate, and accepts only the certificate whose fingerprint was
//! in the remote session description. The peers' handshake on the data channel has already bound
//! both certificates to their identities, so QUIC needs no further authentication.

use std::sync::Arc;

use noq_proto::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use ring::digest::{SHA256, digest};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible,
    SignatureScheme,
};
use webrtc::peer_connection::RTCCertificate;

use super::QuicError;

/// The ALPN name of our protocol.
const ALPN: &[u8] = b"easypeers/2";

/// Our certificate, and the fingerprint of the other side's.
#[derive(Debug)]
pub(super) struct Tls {
    ours: RTCCertificate,
    theirs: [u8; 32],
}

impl Tls {
    pub(super) const fn new(ours: RTCCertificate, theirs: [u8; 32]) -> Self {
        Self { ours, theirs }
    }

    pub(super) fn client(&self) -> Result<QuicClientConfig, QuicError> {
        let (ours, theirs) = self.parts()?;
        let mut config = rustls::ClientConfig::builder_with_provider(Arc::clone(&theirs.provider))
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(theirs)
            .with_client_cert_resolver(ours);
        config.alpn_protocols = vec![ALPN.to_vec()];
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        config.try_into().map_err(|_| QuicError::Setup)
    }

    pub(super) fn server(&self) -> Result<QuicServerConfig, QuicError> {
        let (ours, theirs) = self.parts()?;
        let mut config = rustls::ServerConfig::builder_with_provider(Arc::clone(&theirs.provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(theirs)
            .with_cert_resolver(ours);
        config.alpn_protocols = vec![ALPN.to_vec()];
        config.send_tls13_tickets = 0;
        config.try_into().map_err(|_| QuicError::Setup)
    }

    /// Returns our certificate with its key, and the verifier for the other side's certificate.
    fn parts(&self) -> Result<(Arc<SingleCertAndKey>, Arc<Pinned>), QuicError> {
        let mut provider = crate::tls::provider();
        // Prefer AES-128-GCM, which is the fastest of the three suites and the one that DTLS uses.
        let first = rustls::CipherSuite::TLS13_AES_128_GCM_SHA256;
        provider
            .cipher_suites
            .sort_by_key(|suite| suite.suite() != first);
        let ours = &self.ours.dtls_certificate;
        let key = ours.private_key.signing_key.to_pkcs8_der();
        let key = key.ok().flatten().ok_or(QuicError::Setup)?;
        let key = PrivateKeyDer::Pkcs8(key.into_bytes().into());
        let ours = CertifiedKey::from_der(ours.certificate.clone(), key, &provider)?;
        let theirs = Pinned {
            fingerprint: self.theirs,
            provider: Arc::new(provider),
        };
        Ok((Arc::new(ours.into()), Arc::new(theirs)))
    }
}

/// Accepts the certificate with this SHA-256, whatever its names and dates.
#[derive(Debug)]
struct Pinned {
    fingerprint: [u8; 32],
    provider: Arc<CryptoProvider>,
}

impl Pinned {
    fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if digest(&SHA256, certificate).as_ref() == self.fingerprint {
            Ok(())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }
}

/// The methods that both kinds of verifier have.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls13RequiredForQuic.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        (self.check(certificate)).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Pinned {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        (self.check(certificate)).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}
