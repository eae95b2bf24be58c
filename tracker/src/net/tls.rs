//! The tracker's TLS configuration. Its certificate comes from files (`--tls-cert`), from ACME
//! (`--domain`), or from the tracker's own certificate authority (`--tls-self-signed`).
//!
//! Clients resume sessions with tickets (RFC 5077, RFC 8446 section 2.2). That saves the tracker a
//! signature for each client that returns, and needs no session cache.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::SystemTime;

use rustls::ServerConfig;
use rustls::crypto::ring::Ticketer;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ProducesTickets, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::TlsAcceptor;

use super::acme::{self, Acme};
use super::authority::{self, Trust};
use super::certificate;
use super::pem_file::{chain, private_key};
use super::tls_error::TlsError;
use crate::net::crypto;
use crate::settings::Settings;

/// The ALPN protocol name that TURN clients may offer (RFC 7443).
const TURN_ALPN: &[u8] = b"stun.turn";

/// The current certificate, which can be replaced while the tracker runs.
#[derive(Clone)]
pub(crate) struct Tls {
    current: Arc<RwLock<Current>>,
    /// Encrypts tickets, with a new key every 6 hours. It outlives a reload: otherwise every client
    /// would need a full handshake after one.
    tickets: Arc<dyn ProducesTickets>,
    /// With `--domain`, the ACME client holds the certificate, and `current` never changes.
    pub(crate) acme: Option<Arc<Acme>>,
}

#[derive(Clone)]
struct Current {
    acceptor: TlsAcceptor,
    /// When the server's certificate expires, if that can be read.
    expires: Option<SystemTime>,
    own: Option<OwnAuthority>,
}

/// The tracker's own authority, if it signed the certificate.
#[derive(Clone)]
struct OwnAuthority {
    path: PathBuf,
    /// The values of `--tls-name`.
    named: Vec<String>,
    trust: Arc<Trust>,
}

impl Tls {
    /// Loads the certificate that the settings ask for. Returns `None` if TLS is off.
    pub(crate) fn load(settings: &Settings) -> Result<Option<Self>, TlsError> {
        if !settings.is_tls() {
            return Ok(None);
        }
        let tickets = Ticketer::new().map_err(TlsError::Tickets)?;
        let acme = (settings.domain.as_ref()).map(|domain| Acme::load(domain, settings));
        let acme = acme.transpose()?.map(Arc::new);
        let current = match &acme {
            Some(acme) => Some(ordered(acme, &tickets)?),
            None => current(settings, &tickets)?,
        };
        Ok(current.map(|current| Self {
            current: Arc::new(RwLock::new(current)),
            tickets,
            acme,
        }))
    }

    /// Reads the certificate and the key again, or makes ACME retry. Open connections are not
    /// affected.
    pub(crate) fn reload(&self, settings: &Settings) -> Result<(), TlsError> {
        if let Some(acme) = &self.acme {
            acme.retry.notify_one();
        } else if let Some(current) = current(settings, &self.tickets)? {
            self.set(current);
        }
        Ok(())
    }

    /// Issues a new certificate if the tracker has an authority of its own.
    pub(crate) fn renew(&self) -> Result<(), TlsError> {
        if let Some(own) = self.current().own {
            self.set(issue(&own.path, &own.named, &self.tickets)?);
        }
        Ok(())
    }

    fn set(&self, current: Current) {
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = current;
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.current().acceptor
    }

    /// What clients need in order to trust the tracker's own authority. It is `None` without
    /// `--tls-self-signed`.
    pub(crate) fn trust(&self) -> Option<Arc<Trust>> {
        self.current().own.map(|own| own.trust)
    }

    /// When the certificate expires, if that can be read.
    pub(crate) fn expires(&self) -> Option<SystemTime> {
        self.current().expires
    }

    fn current(&self) -> Current {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.clone()
    }
}

/// Loads the certificate of `--tls-cert`, or issues one for `--tls-self-signed`. Returns `None` if
/// neither is set.
fn current(
    settings: &Settings,
    tickets: &Arc<dyn ProducesTickets>,
) -> Result<Option<Current>, TlsError> {
    if let Some(path) = &settings.tls_self_signed {
        return issue(path, &settings.tls_name, tickets).map(Some);
    }
    let (Some(cert), Some(key)) = (&settings.tls_cert, &settings.tls_key) else {
        return Ok(None);
    };
    let (chain, private) = (chain("--tls-cert", cert)?, private_key("--tls-key", key)?);
    let acceptor = acceptor(chain.clone(), private.clone_key(), tickets);
    let acceptor = acceptor.map_err(|error| match error {
        TlsError::Config(rustls::Error::InconsistentKeys(_)) => misfit(&chain, &private, cert, key),
        error => error,
    })?;
    Ok(Some(Current {
        acceptor,
        expires: certificate::expires(&chain[0]),
        own: None,
    }))
}

/// A configuration that asks `acme` for its latest certificate in each handshake.
fn ordered(acme: &Arc<Acme>, tickets: &Arc<dyn ProducesTickets>) -> Result<Current, TlsError> {
    let mut config = config(Arc::<Acme>::clone(acme), tickets)?;
    config.alpn_protocols.push(acme::ALPN.to_vec());
    Ok(Current {
        acceptor: Arc::new(config).into(),
        expires: None,
        own: None,
    })
}

/// Issues a certificate with the tracker's own authority, which is stored in `path`.
fn issue(
    path: &Path,
    named: &[String],
    tickets: &Arc<dyn ProducesTickets>,
) -> Result<Current, TlsError> {
    let issued = authority::issue(path, named)?;
    Ok(Current {
        expires: certificate::expires(&issued.chain[0]),
        acceptor: acceptor(issued.chain, issued.key, tickets)?,
        own: Some(OwnAuthority {
            path: path.to_owned(),
            named: named.to_vec(),
            trust: Arc::new(issued.trust),
        }),
    })
}

/// Explains why the key does not match the first certificate: either the chain is in the wrong
/// order, or the key belongs to none of its certificates.
fn misfit(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
    cert_path: &Path,
    key_path: &Path,
) -> TlsError {
    let provider = crypto::provider();
    let fits = |certificate: &CertificateDer<'static>| {
        CertifiedKey::from_der(vec![certificate.clone()], key.clone_key(), &provider).is_ok()
    };
    match chain.iter().position(fits) {
        Some(place) => TlsError::Order {
            path: cert_path.to_owned(),
            number: place + 1,
        },
        None => TlsError::Misfit {
            cert: cert_path.to_owned(),
            key: key_path.to_owned(),
        },
    }
}

fn acceptor(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    tickets: &Arc<dyn ProducesTickets>,
) -> Result<TlsAcceptor, TlsError> {
    let certificate = CertifiedKey::from_der(chain, key, &crypto::provider())?;
    let certificate = Arc::new(SingleCertAndKey::from(certificate));
    Ok(Arc::new(config(certificate, tickets)?).into())
}

fn config(
    certificate: Arc<dyn ResolvesServerCert>,
    tickets: &Arc<dyn ProducesTickets>,
) -> Result<ServerConfig, TlsError> {
    let provider = Arc::new(crypto::provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(certificate);
    config.ticketer = Arc::clone(tickets);
    // A client that gets one ticket per connection can resume each of its connections.
    config.send_tls13_tickets = 1;
    config.alpn_protocols = vec![TURN_ALPN.to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}
