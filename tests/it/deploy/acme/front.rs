//! An authority's directory and renewal advice (RFC 9773), which Debian's Pebble lacks, with
//! answers that the test sets.

use std::sync::{Arc, Mutex};

use e2e::TempDir;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

#[derive(Default)]
pub(super) struct Answers {
    /// Without `renewalInfo`, which is added.
    pub(super) directory: Value,
    /// This many requests get 503.
    pub(super) busy: usize,
    /// The path of a certificate that must be replaced at once.
    pub(super) revoked: Option<String>,
    /// The paths of all requests for advice.
    pub(super) asked: Vec<String>,
}

/// Serves with `cert.pem` and `key.pem` of `files` until the test ends. Returns the directory's
/// URL.
pub(super) async fn start(files: &TempDir, answers: &Arc<Mutex<Answers>>) -> String {
    let chain = vec![CertificateDer::from_pem_file(files.path("cert.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(files.path("key.pem")).unwrap();
    let provider = Arc::new(e2e::tls::provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("https://{}", listener.local_addr().unwrap());
    let (directory, answers) = (format!("{origin}/dir"), Arc::clone(answers));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(stream) = acceptor.accept(stream).await else {
                continue;
            };
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap_or(0) > 2 {}
            let path = head.split(' ').nth(1).unwrap_or_default();
            let (status, body) = answers.lock().unwrap().answer(&origin, path);
            let length = body.to_string().len();
            let answer = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    directory
}

impl Answers {
    fn answer(&mut self, origin: &str, path: &str) -> (&'static str, Value) {
        if self.busy > 0 {
            self.busy -= 1;
            let problem = json!({"type": "urn:ietf:params:acme:error:rateLimited", "detail": "Service busy; retry later"});
            return ("503 Service Unavailable\r\nRetry-After: 2", problem);
        }
        if path == "/dir" {
            self.directory["renewalInfo"] = format!("{origin}/advice").into();
            return ("200 OK", self.directory.clone());
        }
        self.asked.push(path.to_owned());
        let year = if self.revoked.as_deref() == Some(path) {
            2020
        } else {
            2050
        };
        let window = json!({"start": format!("{year}-01-01T00:00:00Z"), "end": format!("{year}-01-02T00:00:00Z")});
        (
            "200 OK\r\nRetry-After: 21600",
            json!({"suggestedWindow": window, "explanationURL": format!("{origin}/{year}")}),
        )
    }
}
