//! The HTTPS client for requests to the ACME certificate authority. Each request opens a new
//! connection, and getting a certificate takes about ten requests.
//!
//! The public root certificates are built in, because a container may have no trust store. The
//! roots in the system's store are trusted too, or those in `SSL_CERT_FILE` if it is set.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, RETRY_AFTER, USER_AGENT};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::clock::system_time;
use crate::net::crypto;

/// The timeout for connecting to one IP address. The next address may work, for example if IPv6 is
/// broken here.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for a whole request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The largest response that is accepted. A certificate chain takes a few thousand bytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A request got no answer.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(super) struct NoAnswer(pub(super) io::Error);

/// The authority is busy, or a rate limit is reached (RFC 8555, section 6.6). We detect this
/// ourselves, because `instant-acme` would drop the `Retry-After` header.
#[derive(Debug, thiserror::Error)]
#[error("the authority wants to be asked later")]
pub(super) struct Later {
    /// True for status 503, and false for 429, which is a rate limit.
    pub(super) is_busy: bool,
    pub(super) detail: Option<String>,
    pub(super) retry_after: Option<Duration>,
}

pub(super) struct Client(TlsConnector);

impl Client {
    pub(super) fn new() -> Result<Self, Error> {
        let mut roots: RootCertStore = webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let config = ClientConfig::builder_with_provider(Arc::new(crypto::provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Other(error.into()))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self(Arc::new(config).into()))
    }

    /// Fetches a JSON document that needs no account. Also returns the `Retry-After` header.
    pub(super) async fn fetch<T: serde::de::DeserializeOwned>(
        &self,
        url: &str,
    ) -> Result<(T, Option<Duration>), Error> {
        let request = Request::get(url).header(USER_AGENT, "easypeers-tracker");
        let (head, body) = answer(self.0.clone(), request.body(BodyWrapper::default())?).await?;
        if !head.status.is_success() {
            return Err(Error::Other(
                format!("{url} answers {}", head.status).into(),
            ));
        }
        Ok((serde_json::from_slice(&body)?, retry_after(&head.headers)))
    }
}

impl HttpClient for Client {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let answer = answer(self.0.clone(), request);
        Box::pin(async move {
            let (parts, body) = answer.await?;
            let body = Box::new(body);
            Ok(BytesResponse { parts, body })
        })
    }
}

/// Sends a request within the timeout. The statuses 429 and 503 become the error `Later`, and a
/// network failure becomes `NoAnswer`.
async fn answer(
    tls: TlsConnector,
    request: Request<BodyWrapper<Bytes>>,
) -> Result<(Parts, Bytes), Error> {
    let answer = timeout(REQUEST_TIMEOUT, exchange(tls, request)).await;
    let answer = answer.unwrap_or_else(|late| Err(late.into()));
    let (head, body) = answer.map_err(|error| Error::Other(NoAnswer(error).into()))?;
    let is_busy = head.status == StatusCode::SERVICE_UNAVAILABLE;
    if !is_busy && head.status != StatusCode::TOO_MANY_REQUESTS {
        return Ok((head, body));
    }
    let problem = serde_json::from_slice::<Problem>(&body).ok();
    Err(Error::Other(Box::new(Later {
        is_busy,
        detail: problem.and_then(|problem| problem.detail),
        retry_after: retry_after(&head.headers),
    })))
}

/// Parses the `Retry-After` header, which holds seconds or a date (RFC 9110, section 10.2.3).
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until = || httpdate::parse_http_date(text).ok();
    let wait = text.parse().ok().map(Duration::from_secs);
    wait.or_else(|| Some(until()?.duration_since(system_time()).unwrap_or_default()))
}

async fn exchange(
    tls: TlsConnector,
    mut request: Request<BodyWrapper<Bytes>>,
) -> io::Result<(Parts, Bytes)> {
    let url = request.uri().clone();
    let (Some("https"), Some(authority)) = (url.scheme_str(), url.authority()) else {
        return Err(io::Error::other(format!("{url} is no https URL")));
    };
    let host = authority.host().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let stream = connect(host, authority.port_u16().unwrap_or(443)).await?;
    let stream = TokioIo::new(tls.connect(name, stream).await?);
    let (mut sender, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
    // This task ends when `sender` is dropped. Its errors are reported through `sender`.
    tokio::spawn(connection);
    let header = authority.as_str().parse().map_err(io::Error::other)?;
    request.headers_mut().insert(HOST, header);
    *request.uri_mut() = (url.path_and_query().cloned()).map_or_else(Uri::default, Uri::from);
    let response = sender.send_request(request).await;
    let (parts, body) = response.map_err(io::Error::other)?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    Ok((parts, body.map_err(io::Error::other)?.to_bytes()))
}

async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut last = io::ErrorKind::HostUnreachable.into();
    for address in lookup_host((host, port)).await? {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last = error,
            Err(_) => last = io::ErrorKind::TimedOut.into(),
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let of = |text: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]);
            retry_after(&headers).map(|wait| wait.as_secs())
        };
        let tomorrow = httpdate::fmt_http_date(system_time() + Duration::from_secs(86_400));
        assert!((80_000..=86_400).contains(&of(&tomorrow).unwrap()));
        assert_eq!(of("Sun, 06 Nov 1994 08:49:37 GMT"), Some(0));
        assert_eq!((of("120"), of("soon"), of("-1")), (Some(120), None, None));
    }
}
