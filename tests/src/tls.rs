//! The client's side of TLS.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The cryptography behind the TLS of the tests and the load generator.
#[must_use]
#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but ring is smaller and easier to cross-compile"
)]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// A plain or encrypted socket.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

/// Connects, and trusts exactly the certificate `root`, for the name `localhost`, if there is one.
///
/// # Errors
/// Of the system or of TLS.
///
/// # Panics
/// When `root` is no certificate.
pub async fn connect(
    address: SocketAddr,
    root: Option<&CertificateDer<'static>>,
) -> std::io::Result<Box<dyn Io>> {
    connect_after(address, b"", root).await
}

/// Connects like [`connect`], but sends `first` before anything else.
///
/// # Errors
/// Of the system or of TLS.
///
/// # Panics
/// When `root` is no certificate.
pub async fn connect_after(
    address: SocketAddr,
    first: &[u8],
    root: Option<&CertificateDer<'static>>,
) -> std::io::Result<Box<dyn Io>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    stream.write_all(first).await?;
    match root {
        Some(root) => wrap(stream, root).await,
        None => Ok(Box::new(stream)),
    }
}

/// TLS on an open socket; trusts exactly `root`, for the name `localhost`.
///
/// # Errors
/// Of TLS.
///
/// # Panics
/// When `root` is no certificate.
pub async fn wrap(
    stream: TcpStream,
    root: &CertificateDer<'static>,
) -> std::io::Result<Box<dyn Io>> {
    let client = Client::new(root, rustls::ALL_VERSIONS);
    Ok(Box::new(client.wrap(stream).await?))
}

/// A client that keeps its TLS sessions, as a browser does.
#[derive(Clone)]
pub struct Client(TlsConnector);

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Trusts exactly `root`, for the name `localhost`, and speaks only `versions`.
    ///
    /// # Panics
    /// When `root` is no certificate.
    #[must_use]
    pub fn new(
        root: &CertificateDer<'static>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(root.clone()).expect("a certificate");
        let provider = Arc::new(provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .expect("TLS versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self(TlsConnector::from(Arc::new(config)))
    }

    /// TLS on an open socket, or on what stands for one.
    ///
    /// # Errors
    /// Of TLS.
    ///
    /// # Panics
    /// Never.
    pub async fn wrap<S: Io>(&self, stream: S) -> std::io::Result<TlsStream<S>> {
        let name = ServerName::try_from("localhost").expect("a name");
        self.0.connect(name, stream).await
    }
}
