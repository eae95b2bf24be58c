//! A native peer's connections to trackers: the WebSocket, and HTTP/1.1 requests. TCP and TLS
//! streams to TURN servers are opened by the same code.
//!
//! - `tcp` connects to a host name, and `proxy` tunnels through an HTTP or SOCKS5 proxy.
//! - `trust` verifies TLS certificates, and `words` turns errors into messages for users.

mod proxy;
mod tcp;
mod trust;
mod words;

use std::fmt;
use std::io;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use easypeers_proto::tracker::refusal::{self, RefusalCode};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use http::header::{DATE, HOST, HeaderName, LOCATION, RETRY_AFTER};
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::Response;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Message};
use url::Url;

use self::proxy::Proxy;
use self::words::{io_words, websocket_words};
use super::{
    CONNECT_TIMEOUT, Cause, Ended, GET_TIMEOUT, MAX_ANSWER, MAX_LOG, MAX_MESSAGE, Received, Reply,
    Resource, access_refused, closed_by_tracker, no_answer,
};
use crate::model::TrackerUrl;
use crate::rt;

/// TCP, with or without TLS and a proxy.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An open stream, and its local IP address.
type Opened = (Box<dyn Stream>, IpAddr);

/// Opens WebSockets, HTTP requests and streams. It is cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Connector(Arc<ClientConfig>);

impl Connector {
    pub(crate) fn new() -> Self {
        match trust::config() {
            Ok(config) => Self(Arc::new(config)),
            // This cannot fail, because the crypto provider supports both TLS versions that we
            // compile in.
            Err(error) => unreachable!("TLS versions without ciphers: {error}"),
        }
    }

    /// Opens a WebSocket to the tracker, within the timeout `patience`.
    pub(crate) async fn connect(
        &self,
        url: &TrackerUrl,
        patience: Duration,
    ) -> Result<Socket, Ended> {
        let connected = rt::timeout(patience, Box::pin(self.upgrade(url))).await;
        connected.unwrap_or_else(|| match Proxy::of(url) {
            Some(proxy) => Err(proxy.blame(&no_answer(patience)).into()),
            None => Err(no_answer(patience).into()),
        })
    }

    /// Returns `ended` unchanged, because the response to the upgrade has already said why it was
    /// refused. A browser needs a second request for that.
    #[expect(clippy::unused_async, reason = "a browser has to ask")]
    pub(crate) async fn explain(&self, _: &TrackerUrl, ended: Ended) -> Ended {
        ended
    }

    async fn upgrade(&self, url: &TrackerUrl) -> Result<Socket, Ended> {
        let (stream, address) = self.open(url).await?;
        let mut config = WebSocketConfig::default();
        config.max_message_size = Some(MAX_MESSAGE);
        config.max_frame_size = Some(MAX_MESSAGE);
        tokio_tungstenite::client_async_with_config(url.to_string(), stream, Some(config))
            .await
            .map(|(stream, _)| Socket { stream, address })
            .map_err(|error| match error {
                tungstenite::Error::Http(response) => refused(url, &response),
                error => websocket_words(&error).into(),
            })
    }

    /// A stream to the tracker's host.
    async fn open(&self, url: &TrackerUrl) -> Result<Opened, Ended> {
        self.open_with(url, url.is_secure()).await
    }

    /// Opens a stream to the TURN server at the host and port of `url`. It uses the same proxy as a
    /// tracker with this URL would.
    pub(crate) async fn open_relay(
        &self,
        url: &TrackerUrl,
        is_tls: bool,
    ) -> Result<Box<dyn Stream>, String> {
        let opened = self.open_with(url, is_tls).await;
        let (stream, _) = opened.map_err(|ended| words::for_relay(&ended.reason))?;
        Ok(stream)
    }

    async fn open_with(&self, url: &TrackerUrl, is_tls: bool) -> Result<Opened, Ended> {
        #[cfg(any(test, feature = "testing"))]
        if let Some(host) = crate::simulation::Host::of(url.host()) {
            let stream = host.connect_to_tracker().await.map_err(Ended::offline)?;
            return Ok((Box::new(stream), std::net::Ipv4Addr::LOCALHOST.into()));
        }
        let (mut stream, address) = match Proxy::of(url) {
            Some(proxy) => proxy.tunnel(self).await?,
            None => direct(url.host(), url.port()).await?,
        };
        if is_tls {
            stream = self.secure(url.host(), stream).await?;
        }
        Ok((stream, address))
    }

    /// Runs the TLS handshake with `host` on an open stream.
    async fn secure(&self, host: &str, stream: Box<dyn Stream>) -> Result<Box<dyn Stream>, String> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| format!("no certificate can have the name {host}"))?;
        let secured = TlsConnector::from(Arc::clone(&self.0)).connect(name, stream);
        Ok(Box::new(secured.await.map_err(|error| io_words(&error))?))
    }

    /// The time at the tracker's host, to the second, from the `Date` header. Every response has
    /// that header, even a refusal.
    pub(crate) async fn date(&self, url: &TrackerUrl) -> Option<SystemTime> {
        let ask = async {
            let (stream, _) = self.open(url).await.ok()?;
            let request = Request::head(url.path_of("healthz")).header(HOST, url.authority());
            let response = exchange(stream, request).await.ok()?;
            httpdate::parse_http_date(response.headers().get(DATE)?.to_str().ok()?).ok()
        };
        rt::timeout(CONNECT_TIMEOUT, Box::pin(ask)).await?
    }

    /// Fetches `path` from the tracker's host. Returns `None` if there is no answer, or it is too
    /// large.
    pub(crate) async fn get(&self, url: &TrackerUrl, path: &str) -> Option<Resource> {
        let fetch = async {
            let (stream, _) = self.open(url).await.ok()?;
            let request = Request::get(path).header(HOST, url.authority());
            let response = exchange(stream, request).await.ok()?;
            let (head, body) = response.into_parts();
            let status = head.status;
            let body = Limited::new(body, MAX_ANSWER).collect();
            Some(match status {
                // 204 counts as success too. An Easypeers tracker sends it for `ice.json` when it
                // names no STUN or TURN servers.
                StatusCode::OK | StatusCode::NO_CONTENT => Ok(body.await.ok()?.to_bytes().into()),
                _ => Err((status.as_u16(), refusal_code(status, &head.headers))),
            })
        };
        rt::timeout(GET_TIMEOUT, Box::pin(fetch)).await?
    }

    /// Sends a POST request, and returns `None` if there is no answer. `has_progress` is set
    /// whenever a part of the answer arrives.
    pub(crate) async fn post(
        &self,
        url: &TrackerUrl,
        path: &str,
        body: Vec<u8>,
        _outlives_page: bool,
        has_progress: Arc<AtomicBool>,
    ) -> Option<Reply> {
        let (stream, _) = rt::timeout(CONNECT_TIMEOUT, Box::pin(self.open(url)))
            .await?
            .ok()?;
        let request = Request::post(path).header(HOST, url.authority());
        // The guard closes the connection as soon as this future is dropped. Otherwise it would
        // stay open until its upload had finished.
        let exchanged = exchange_with(stream, request, body.into(), rt::spawn_guarded);
        let (response, _connection) = exchanged.await.ok()?;
        let (head, body) = response.into_parts();
        let body = body.map_frame(move |frame| {
            has_progress.store(true, Ordering::Relaxed);
            frame
        });
        let body = Limited::new(body, MAX_LOG).collect();
        let body = body.await.ok()?.to_bytes();
        let code = refusal_code(head.status, &head.headers);
        Some((head.status.as_u16(), body.into(), code))
    }
}

/// Whether WebSockets to this tracker open one after another instead of in parallel. That is so
/// only for simulated browsers.
pub(crate) fn opens_one_at_a_time(url: &TrackerUrl) -> bool {
    #[cfg(test)]
    if let Some(host) = crate::simulation::Host::of(url.host()) {
        return host.is_browser();
    }
    let _ = url;
    false
}

/// A stream without a proxy.
async fn direct(host: &str, port: u16) -> Result<Opened, Ended> {
    let stream = tcp::connect(host, port).await?;
    let address = stream.local_addr().map_err(|error| io_words(&error))?;
    Ok((Box::new(stream), address.ip().to_canonical()))
}

/// Sends a request without a body. The stream is closed when the response, or the wait for it, is
/// dropped.
async fn exchange(
    stream: Box<dyn Stream>,
    request: http::request::Builder,
) -> Result<http::Response<Incoming>, String> {
    let (response, ()) = exchange_with(stream, request, Bytes::new(), rt::spawn).await?;
    Ok(response)
}

/// Sends a request with a body. `spawn` starts the task that drives the connection, and its result
/// is returned with the response.
async fn exchange_with<T>(
    stream: Box<dyn Stream>,
    request: http::request::Builder,
    body: Bytes,
    spawn: fn(rt::Boxed<()>) -> T,
) -> Result<(http::Response<Incoming>, T), String> {
    let request = request.body(Full::new(body));
    let request = request.map_err(|error| error.to_string())?;
    let mut builder = http1::Builder::new();
    let ready = builder
        .title_case_headers(true)
        .handshake(TokioIo::new(stream));
    let (mut sender, connection) = ready.await.map_err(|error| error.to_string())?;
    // The connection's errors can be ignored here, because `send_request` reports them too.
    let task = spawn(Box::pin(
        async move { drop(connection.with_upgrades().await) },
    ));
    let response = sender.send_request(request).await;
    Ok((response.map_err(|error| error.to_string())?, task))
}

/// A connection to a tracker.
pub(crate) struct Socket {
    stream: WebSocketStream<Box<dyn Stream>>,
    /// The local IP address of the connection.
    address: IpAddr,
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Socket")
    }
}

impl Socket {
    /// Waits for the next message, or the end of the connection. This method is cancel safe.
    pub(crate) async fn receive(&mut self) -> Received {
        received(self.stream.next().await)
    }

    /// Splits the socket into its two directions, so that neither has to wait for the other.
    pub(crate) fn split(self) -> (SocketWriter, SocketReader) {
        let (writer, reader) = self.stream.split();
        (SocketWriter(writer), SocketReader(reader))
    }

    pub(crate) async fn send_binary(&mut self, bytes: Vec<u8>) -> Result<(), String> {
        let sent = self.stream.send(Message::binary(bytes)).await;
        sent.map_err(|error| websocket_words(&error))
    }

    /// The local IP address of this connection.
    pub(crate) const fn local_address(&self) -> Option<IpAddr> {
        Some(self.address)
    }

    /// Whether the connection's local IP address has disappeared, because this host has changed
    /// networks.
    pub(crate) fn is_stranded(&self) -> bool {
        let bound = UdpSocket::bind((self.address, 0));
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
    }

    pub(crate) async fn send(&mut self, text: String) -> Result<(), String> {
        let sent = self.stream.send(Message::text(text)).await;
        sent.map_err(|error| websocket_words(&error))
    }

    /// Sends a WebSocket ping. Only browsers, which cannot do that, need the `_question`.
    pub(crate) async fn ping(&mut self, _question: impl FnOnce() -> String) -> Result<(), String> {
        let sent = self.stream.send(Message::Ping(Vec::new().into())).await;
        sent.map_err(|error| websocket_words(&error))
    }

    pub(crate) async fn close(&mut self) {
        // An error here means that the tracker is gone already.
        let _ = self.stream.close(None).await;
    }
}

/// The sending half of a [`Socket`], for binary messages.
pub(crate) struct SocketWriter(SplitSink<WebSocketStream<Box<dyn Stream>>, Message>);

impl SocketWriter {
    pub(crate) async fn send(&mut self, bytes: Vec<u8>) -> Result<(), String> {
        let sent = self.0.send(Message::binary(bytes)).await;
        sent.map_err(|error| websocket_words(&error))
    }

    pub(crate) async fn close(&mut self) {
        // An error here means that the tracker is gone already.
        let _ = self.0.close().await;
    }
}

/// The receiving half of a [`Socket`].
pub(crate) struct SocketReader(SplitStream<WebSocketStream<Box<dyn Stream>>>);

impl SocketReader {
    pub(crate) async fn receive(&mut self) -> Received {
        received(self.0.next().await)
    }
}

fn received(next: Option<tungstenite::Result<Message>>) -> Received {
    match next {
        Some(Ok(Message::Text(text))) => Received::Text(text.as_str().to_owned()),
        Some(Ok(Message::Binary(bytes))) => Received::Binary(bytes.into()),
        Some(Ok(Message::Close(frame))) => {
            let code = frame.as_ref().map(|frame| frame.code.into());
            closed_by_tracker(code, frame.map(|frame| frame.reason.to_string()))
        }
        Some(Ok(_)) => Received::Other,
        Some(Err(error)) => Received::Closed(Ended::new(Cause::Broken, websocket_words(&error))),
        None => closed_by_tracker(None, None),
    }
}

/// Describes a response, from the tracker or a proxy in front of it, that has refused the WebSocket
/// upgrade.
fn refused(url: &TrackerUrl, response: &Response) -> Ended {
    let header = |name: HeaderName| response.headers().get(name)?.to_str().ok();
    let status = response.status();
    let body = response.body().as_deref().unwrap_or_default();
    let moved = header(LOCATION).filter(|_| status.is_redirection());
    // Trackers send `Retry-After` in seconds. We ignore a date, which would need both clocks to
    // agree.
    let seconds = header(RETRY_AFTER).and_then(|seconds| seconds.parse().ok());
    let ended = match moved {
        Some(location) => format!("it has moved: use {}", websocket_url(url, location)).into(),
        None => access_refused(status.as_u16(), body)
            .unwrap_or_else(|| format!("HTTP error: {status}{}", cure(status)).into()),
    };
    Ended {
        code: refusal_code(status, response.headers()),
        retry_after: Duration::from_secs(seconds.unwrap_or_default()),
        ..ended
    }
}

fn refusal_code(status: StatusCode, headers: &HeaderMap) -> Option<RefusalCode> {
    let header = headers
        .get(refusal::HEADER)
        .and_then(|header| header.to_str().ok());
    RefusalCode::of_response(status.as_u16(), header)
}

/// Advice for the user after an upgrade has failed with this status.
///
/// If a proxy drops the `Upgrade` header, the tracker answers with a web page or with 404.
const fn cure(status: StatusCode) -> &'static str {
    match status.as_u16() {
        200 | 400 | 426 => {
            " instead of a WebSocket (check that a proxy passes on the headers Upgrade and Connection)"
        }
        404 => {
            " (check the URL, and that a proxy forwards its path with the headers Upgrade and Connection)"
        }
        _ => "",
    }
}

/// Converts the `Location` of a redirect, which is an HTTP URL and may be relative, to a WebSocket
/// URL.
fn websocket_url(from: &TrackerUrl, location: &str) -> String {
    let target = Url::parse(&from.to_string()).and_then(|from| from.join(location));
    let Ok(mut target) = target else {
        return location.to_owned();
    };
    let scheme = match target.scheme() {
        "http" => "ws",
        "https" => "wss",
        _ => return target.into(),
    };
    // This cannot fail, because the URL standard allows changes between http, https, ws and wss.
    let _ = target.set_scheme(scheme);
    target.into()
}
