//! Implements `--domain`, which gets a certificate from a public certificate authority through ACME
//! (RFC 8555).
//!
//! The tracker proves that it controls the domain on the HTTPS port itself (the TLS-ALPN-01
//! challenge, RFC 8737), so it does not need port 80. Each TLS handshake uses the current
//! certificate, so a renewal does not affect open connections. Until the first certificate is
//! issued, the tracker serves a self-signed one, so that health checks and metrics work.
//!
//! - `order` makes one attempt to get a certificate, and `client` sends its HTTPS requests.
//! - `failure` tells the operator what to check when an attempt fails.
//! - `store` keeps the keys and the certificate in `--state-dir`.
//! - `advice` asks the authority when to renew. `server::renewal` decides when to order.

pub(crate) mod advice;
mod client;
pub(crate) mod failure;
mod order;
mod store;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use instant_acme::CertificateIdentifier;
use rustls::crypto::ring::sign;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::Notify;

use self::advice::Advice;
use self::failure::Failure;
use self::store::{Issued, Store};
use super::certificate;
use super::tls_error::TlsError;
use crate::net::crypto;
use crate::settings::Settings;

/// The ALPN protocol name that an authority offers when it validates the domain.
pub(crate) const ALPN: &[u8] = b"acme-tls/1";

/// Holds the certificate for one domain, and orders new ones.
pub(crate) struct Acme {
    pub(crate) domain: String,
    /// The URL of the authority's ACME directory.
    pub(crate) directory: String,
    /// Wakes the renewal task early, while it waits to retry or to fetch renewal information.
    pub(crate) retry: Notify,
    store: Store,
    served: Mutex<Served>,
}

struct Served {
    certificate: Arc<CertifiedKey>,
    /// `None` while the certificate is the self-signed one.
    validity: Option<Range<SystemTime>>,
    /// The certificate that answers the TLS-ALPN-01 challenge, while an order is in progress.
    proof: Option<Arc<CertifiedKey>>,
}

impl fmt::Debug for Acme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Acme").field(&self.domain).finish()
    }
}

impl Acme {
    /// Loads the stored certificate for `domain` from `--state-dir`, without using the network.
    pub(crate) fn load(domain: &str, settings: &Settings) -> Result<Self, TlsError> {
        let folder = settings.state_dir.as_ref().ok_or(TlsError::NoStateDir)?;
        let store = Store::open(folder, domain, &settings.acme_directory)?;
        let served = match store.issued() {
            Some(issued) => Served::of(&issued).map_err(|reason| store.damaged(&reason))?,
            None => Served {
                certificate: self_signed(domain, Vec::new())?,
                validity: None,
                proof: None,
            },
        };
        Ok(Self {
            domain: domain.to_owned(),
            directory: settings.acme_directory.clone(),
            retry: Notify::new(),
            store,
            served: Mutex::new(served),
        })
    }

    /// The validity period of the issued certificate, or `None` if none has been issued yet.
    pub(crate) fn validity(&self) -> Option<Range<SystemTime>> {
        self.served().validity.clone()
    }

    /// Asks the authority when to renew. Returns `None` if it offers no such information, or if no
    /// certificate has been issued yet.
    pub(crate) async fn advice(&self) -> Result<Option<Advice>, Failure> {
        match self.identifier() {
            Some(certificate) => advice::fetch(&self.directory, &certificate).await,
            None => Ok(None),
        }
    }

    /// The identifier by which the authority knows the issued certificate (RFC 9773).
    fn identifier(&self) -> Option<CertificateIdentifier<'static>> {
        let served = self.served();
        served.validity.as_ref()?;
        let identifier = CertificateIdentifier::try_from(served.certificate.cert.first()?);
        identifier.ok().map(CertificateIdentifier::into_owned)
    }

    /// Orders a certificate and serves it from then on. Call [`save`](Self::save) afterwards to
    /// write it to disk.
    pub(crate) async fn order(&self) -> Result<(), Failure> {
        // Authorities limit the certificates per domain, so we first check that we can save one.
        self.save()?;
        let issued = order::run(self).await;
        self.served().proof = None;
        let issued = issued?;
        *self.served() = Served::of(&issued).map_err(Failure::Unusable)?;
        self.store.set_issued(issued);
        Ok(())
    }

    /// Writes the account's key and the certificate to `--state-dir`.
    pub(crate) fn save(&self) -> Result<(), Failure> {
        self.store.save().map_err(Failure::State)
    }

    fn served(&self) -> MutexGuard<'_, Served> {
        self.served.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ResolvesServerCert for Acme {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let served = self.served();
        // A client that offers only the ACME protocol is the authority, validating the domain.
        match hello.alpn().is_some_and(|offered| offered.eq([ALPN])) {
            true => served.proof.clone(),
            false => Some(Arc::clone(&served.certificate)),
        }
    }
}

impl Served {
    fn of(issued: &Issued) -> Result<Self, String> {
        let chain = CertificateDer::pem_slice_iter(issued.chain.as_bytes());
        let chain = chain.collect::<Result<Vec<_>, _>>().unwrap_or_default();
        let validity = chain.first().and_then(certificate::validity);
        let validity = validity.ok_or("the certificate cannot be read")?;
        let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes());
        let key = key.map_err(|_| "the certificate's key cannot be read")?;
        let certificate = CertifiedKey::from_der(chain, key, &crypto::provider());
        let certificate = certificate.map_err(|_| "the key does not belong to the certificate")?;
        Ok(Self {
            certificate: Arc::new(certificate),
            validity: Some(validity),
            proof: None,
        })
    }
}

/// Makes a self-signed certificate: the placeholder for the time before the first order or, with
/// the ACME extension, the answer to a challenge.
fn self_signed(
    domain: &str,
    extensions: Vec<rcgen::CustomExtension>,
) -> Result<Arc<CertifiedKey>, TlsError> {
    let key = certificate::new_key()?;
    let mut params = rcgen::CertificateParams::new([domain.to_owned()])?;
    let name = "Easypeers tracker, waiting for its certificate";
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, name);
    params.custom_extensions = extensions;
    let chain = vec![params.self_signed(&key)?.der().clone()];
    // `CertifiedKey::from_der` would refuse the critical extension of a challenge certificate.
    let key = sign::any_ecdsa_type(&key.into())?;
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}
