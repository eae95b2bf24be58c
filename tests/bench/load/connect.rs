//! Opens connections: TCP, TLS where the address says so, the WebSocket handshake.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    path::Path,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use anyhow::{Context as _, Result, bail, ensure};
use e2e::tls::provider;
use rustls::{
    ClientConfig, RootCertStore,
    client::Resumption,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::{TcpSocket, TcpStream, lookup_host},
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_tungstenite::tungstenite::{
    handshake::{client::generate_key, derive_accept_key},
    http::Uri,
};

use crate::{any_certificate, args::Args};

/// Most bytes of a response to the upgrade.
const MAX_RESPONSE: usize = 16 * 1024;

/// One address to connect to.
#[derive(Clone)]
pub(crate) struct Target {
    pub address: SocketAddr,
    authority: String,
    path: String,
    deflate: bool,
    tls: Option<(TlsConnector, ServerName<'static>)>,
}

impl Target {
    pub(crate) async fn resolve(url: &str, args: &Args) -> Result<Self> {
        let uri: Uri = url.parse().with_context(|| format!("address {url}"))?;
        let secure = match uri.scheme_str() {
            Some("ws") => false,
            Some("wss") => true,
            _ => bail!("{url} starts with neither ws:// nor wss://"),
        };
        let host = uri.host().with_context(|| format!("no host in {url}"))?;
        let host = host.trim_matches(['[', ']']);
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let mut addresses = lookup_host((host, port)).await?;
        let address = addresses.next();
        let tls = if secure {
            let name = ServerName::try_from(host.to_owned())?;
            Some((
                TlsConnector::from(tls_config(args.insecure, args.ca.as_deref())?),
                name,
            ))
        } else {
            None
        };
        Ok(Self {
            address: address.with_context(|| format!("no address for {host}"))?,
            authority: uri.authority().map(ToString::to_string).unwrap_or_default(),
            path: uri.path_and_query().map_or("/", |p| p.as_str()).to_owned(),
            deflate: args.deflate,
            tls,
        })
    }

    /// For a client that cannot inflate.
    pub(crate) fn without_deflate(mut self) -> Self {
        self.deflate = false;
        self
    }

    /// For a client that keeps its own TLS sessions, as every browser does.
    pub(crate) fn with_own_sessions(&self) -> Option<Self> {
        let (connector, name) = self.tls.as_ref()?;
        let mut config = ClientConfig::clone(connector.config());
        config.resumption = Resumption::in_memory_sessions(1);
        let connector = TlsConnector::from(Arc::new(config));
        Some(Self {
            tls: Some((connector, name.clone())),
            ..self.clone()
        })
    }

    /// TLS alone, on a socket of any kind.
    pub(crate) async fn handshake<S>(&self, socket: S) -> Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (connector, name) = self.tls.as_ref().context("no wss:// address")?;
        Ok(connector.connect(name.clone(), socket).await?)
    }

    /// Whether the server agrees to compress messages.
    pub(crate) async fn takes_deflate(&self) -> Result<bool> {
        let mut stream = self.open(None).await?;
        let (agreed, _) = self.upgrade(&mut stream).await?;
        Ok(agreed)
    }

    /// A stream past the handshake, with the bytes that already came behind it.
    pub(crate) async fn connect(&self, source: Option<IpAddr>) -> Result<(Stream, Vec<u8>)> {
        let mut stream = self.open(source).await?;
        let (agreed, rest) = self.upgrade(&mut stream).await?;
        ensure!(
            agreed == self.deflate,
            "asked for permessage-deflate: {}; agreed: {agreed}",
            self.deflate
        );
        Ok((stream, rest))
    }

    async fn open(&self, source: Option<IpAddr>) -> Result<Stream> {
        let socket = match self.address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        if let Some(source) = source {
            socket.bind(SocketAddr::new(source, 0))?;
        }
        let tcp = socket.connect(self.address).await?;
        tcp.set_nodelay(true)?;
        Ok(match &self.tls {
            None => Stream::Plain(tcp),
            Some((connector, name)) => {
                let tls = Box::pin(connector.connect(name.clone(), tcp)).await?;
                Stream::Tls(Box::new(tls))
            }
        })
    }

    /// Whether messages may be compressed, and the bytes that came behind the response.
    async fn upgrade(&self, stream: &mut Stream) -> Result<(bool, Vec<u8>)> {
        let key = generate_key();
        // As Chromium and Firefox offer it.
        let extensions = match self.deflate {
            true => "Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n",
            false => "",
        };
        let request = format!(
            "GET {} HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\n{extensions}Sec-WebSocket-Key: {key}\r\n\r\n",
            self.path, self.authority,
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut response = Vec::with_capacity(512);
        let end = loop {
            if let Some(end) = response.windows(4).position(|w| w == b"\r\n\r\n") {
                break end + 4;
            }
            ensure!(response.len() < MAX_RESPONSE, "endless response");
            ensure!(
                stream.read_buf(&mut response).await? > 0,
                "closed during the handshake: {}",
                String::from_utf8_lossy(&response).escape_debug()
            );
        };
        let rest = response.split_off(end);
        let head = String::from_utf8_lossy(&response);
        let accept = derive_accept_key(key.as_bytes());
        let header = |wanted: &str| {
            head.lines().find_map(|line| {
                let (name, value) = line.split_once(':')?;
                name.eq_ignore_ascii_case(wanted).then(|| value.trim())
            })
        };
        let accepted = header("sec-websocket-accept") == Some(&accept);
        ensure!(
            head.starts_with("HTTP/1.1 101") && accepted,
            "not upgraded: {}",
            head.lines().next().unwrap_or_default()
        );
        let extensions = header("sec-websocket-extensions").unwrap_or_default();
        // Only without windows that are kept can all connections share a deflater.
        let agreed = extensions.starts_with("permessage-deflate")
            && extensions.contains("server_no_context_takeover")
            && extensions.contains("client_no_context_takeover");
        ensure!(
            agreed || extensions.is_empty(),
            "the server wants {extensions:?}, which this generator cannot do"
        );
        Ok((agreed, rest))
    }
}

fn tls_config(insecure: bool, ca: Option<&Path>) -> Result<Arc<ClientConfig>> {
    if insecure {
        return Ok(any_certificate::client_config(provider())?);
    }
    let ca = ca.context("wss needs --ca FILE or --insecure")?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(ca)? {
        roots.add(certificate?)?;
    }
    let config = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// The bytes of a connection.
#[derive(Debug)]
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(tcp) => Pin::new(tcp).poll_read(cx, buf),
            Self::Tls(tls) => Pin::new(tls).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut *self {
            Self::Plain(tcp) => Pin::new(tcp).poll_write(cx, buf),
            Self::Tls(tls) => Pin::new(tls).poll_write(cx, buf),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(tcp) => Pin::new(tcp).poll_flush(cx),
            Self::Tls(tls) => Pin::new(tls).poll_flush(cx),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(tcp) => Pin::new(tcp).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(tls).poll_shutdown(cx),
        }
    }
}
