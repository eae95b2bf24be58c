//! https and wss with a certificate made here.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use e2e::raw::{UPGRADE, frame};
use e2e::{
    Announce, Received, TempDir, TestServer, answer, hash, offer_id, peer, proxy_header, sdp,
};
use futures_util::future::join_all;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tracker::Settings;

use crate::binary::process::Tracker;

/// A new certificate for `localhost` in `cert.pem`, its key in `key.pem`.
pub(crate) fn make_certificate(files: &TempDir) -> CertificateDer<'static> {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    files.write("cert.pem", made.cert.pem());
    files.write("key.pem", made.signing_key.serialize_pem());
    made.cert.der().clone()
}

pub(crate) fn point_to(files: &TempDir) -> impl FnOnce(&mut Settings) {
    let (cert, key) = (files.path("cert.pem"), files.path("key.pem"));
    |settings| {
        settings.tls_cert = Some(cert);
        settings.tls_key = Some(key);
    }
}

async fn start(files: &TempDir) -> TestServer {
    let root = make_certificate(files);
    let mut server = TestServer::with(point_to(files)).await;
    server.root = Some(root);
    server
}

#[tokio::test]
async fn wss_clients_exchange_offer_and_answer() {
    let files = TempDir::new();
    let server = start(&files).await;
    assert_eq!(server.get("/healthz").await.body, "ok\n");
    // In 4096, as rcgen says where nobody asks for a time.
    assert_eq!(
        server.metric("tls_certificate_expiry_seconds").await,
        67_090_118_400.0
    );
    let (mut one, mut two) = (server.client().await, server.client().await);
    two.announce(&Announce::new(hash(1), peer(2))).await;
    one.announce(&Announce::new(hash(1), peer(1)).offers(1))
        .await;
    match two.next().await {
        Received::Offer { offer, .. } => assert_eq!(offer, sdp("offer", 0)),
        other => panic!("{other:?}"),
    }
    two.send(answer(
        hash(1),
        peer(2),
        peer(1),
        offer_id(0),
        &sdp("answer", 0),
    ))
    .await;
    match one.next().await {
        Received::Answer { answer, .. } => assert_eq!(answer, sdp("answer", 0)),
        other => panic!("{other:?}"),
    }
    one.close().await;
    server.counts_become(hash(1), 0, 1).await;
}

#[tokio::test]
async fn handshakes_of_one_address_have_a_rate() {
    let files = TempDir::new();
    let root = make_certificate(&files);
    let certificate = point_to(&files);
    let server = TestServer::behind_proxy(|settings| {
        certificate(settings);
        settings.max_upgrades_per_second = 1;
    })
    .await;
    let connect = async |address: &str| {
        let header = proxy_header(address);
        let stream = e2e::tls::connect_after(server.address(), &header, Some(&root)).await;
        stream.is_ok()
    };
    let mut made = 0;
    for _ in 0..6 {
        let made_now = join_all((0..50).map(|_| connect("192.0.2.66"))).await;
        made += made_now.iter().filter(|is_made| **is_made).count();
    }
    assert!((100..300).contains(&made), "{made}");
    assert!(connect("192.0.2.1").await);
}

#[tokio::test]
async fn large_messages_pass_through_tls() {
    let files = TempDir::new();
    let server = start(&files).await;
    let (mut one, mut two) = (server.client().await, server.client().await);
    two.announce(&Announce::new(hash(1), peer(2))).await;
    for size in [100, 16_000, 16_384, 17_000, 66_000, 120_000] {
        let description = sdp("offer", size).replace("v=0", &"v".repeat(size as usize));
        one.announce(&Announce::new(hash(1), peer(1)).offer(offer_id(size), &description))
            .await;
        match two.next().await {
            Received::Offer { offer, .. } => assert_eq!(offer, description),
            other => panic!("{other:?}"),
        }
    }
    let hashes: Vec<_> = (0..100).map(hash).collect();
    for _ in 0..20 {
        assert_eq!(one.scrape(&hashes).await.len(), 100);
    }
}

/// A socket that sends one byte at a time.
struct ByteByByte(TcpStream);

impl AsyncRead for ByteByByte {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for ByteByByte {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let length = bytes.len().min(1);
        Pin::new(&mut self.0).poll_write(cx, &bytes[..length])
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[tokio::test]
async fn the_longest_record_may_come_first_and_byte_by_byte() {
    const TLS_RECORD_BYTES: usize = 16 * 1024;
    let files = TempDir::new();
    let server = start(&files).await;
    let client = e2e::tls::Client::new(server.root.as_ref().unwrap(), rustls::ALL_VERSIONS);
    // A client may even send it before it has read the answer to its upgrade.
    for waits in [true, false] {
        let socket = TcpStream::connect(server.address()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let talk = async {
            let mut stream = client.wrap(ByteByByte(socket)).await?;
            let head = format!("{UPGRADE}\r\n\r\n");
            stream.write_all(head.as_bytes()).await?;
            stream.flush().await?;
            let mut read = Vec::new();
            while waits && !read.ends_with(b"\r\n\r\n") {
                read.push(stream.read_u8().await?);
            }
            let mut text = Announce::new(hash(1), peer(waits.into())).text();
            // A frame of this length has a head of 8 bytes.
            text += &" ".repeat(TLS_RECORD_BYTES - 8 - text.len());
            let record = frame(0x81, text.as_bytes());
            assert_eq!(record.len(), TLS_RECORD_BYTES);
            stream.write_all(&record).await?;
            stream.flush().await?;
            while !String::from_utf8_lossy(&read).contains("\"interval\"") {
                read.push(stream.read_u8().await?);
            }
            io::Result::Ok(())
        };
        e2e::within("a response", talk).await.unwrap();
    }
}

#[tokio::test]
async fn messages_too_big_are_closed_over_tls_too() {
    use tokio_tungstenite::tungstenite::Message;
    let files = TempDir::new();
    let server = start(&files).await;
    let mut client = server.client().await;
    client.try_send(Message::text("x".repeat(1_000_000))).await;
    assert_eq!(client.closed().await, 1009);
}

/// What a person does wrong with the two files is named, with what to do.
#[test]
fn files_that_do_not_make_a_tls_server_are_told_apart() {
    let files = TempDir::new();
    make_certificate(&files);
    let other = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let own = std::fs::read_to_string(files.path("cert.pem")).unwrap();
    let key = std::fs::read_to_string(files.path("key.pem")).unwrap();
    let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let old_style = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n\
                     -----END RSA PRIVATE KEY-----\n";
    for (cert, key, expected) in [
        (&own, &*encrypted, "key.pem is encrypted"),
        (&own, old_style, "openssl pkey -in"),
        (
            &(other.cert.pem() + &own),
            &key,
            "number 2 belongs to the private key",
        ),
        (
            &other.cert.pem(),
            &key,
            "key.pem does not belong to the certificate in",
        ),
        (&own, "", "cannot read a private key from"),
        (&String::new(), &key, "cannot read a certificate from"),
    ] {
        files.write("cert.pem", cert);
        files.write("key.pem", key);
        let mut settings = TestServer::settings();
        point_to(&files)(&mut settings);
        let error = tracker::Server::bind(settings).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// Nobody notices a renewal that fails until clients refuse the certificate.
#[test]
#[expect(clippy::disallowed_methods, reason = "certificates are dated")]
fn the_log_warns_before_the_certificate_expires() {
    let files = TempDir::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    let ten_days = std::time::Duration::from_secs(10 * 86_400);
    params.not_after = (std::time::SystemTime::now() + ten_days).into();
    let cert = files.write("cert.pem", params.self_signed(&key).unwrap().pem());
    let key = files.write("key.pem", key.serialize_pem());
    let [cert, key] = [&cert, &key].map(|path| path.to_str().unwrap());
    let tracker = Tracker::start(&["--tls-cert", cert, "--tls-key", key]);
    tracker.wait_for_log("the TLS certificate expires in 9 days; renew it, then send SIGHUP");
}

#[tokio::test]
async fn plain_http_on_a_tls_port_is_counted_and_harms_nobody() {
    let files = TempDir::new();
    let server = start(&files).await;
    let stream = TcpStream::connect(server.address()).await.unwrap();
    let head = "GET / HTTP/1.1\r\nHost: x";
    let answered = e2e::within("the end", e2e::http::exchange(stream, head)).await;
    assert!(answered.is_err());
    server.metric_becomes("tls_errors_total", 1.0).await;
    server.client().await.fence().await;
}

#[tokio::test]
async fn a_tls_handshake_that_never_comes_is_cut_off() {
    let files = TempDir::new();
    let root = make_certificate(&files);
    let point = point_to(&files);
    let mut server = TestServer::with(|s| {
        point(s);
        s.header_timeout = std::time::Duration::from_millis(300);
    })
    .await;
    server.root = Some(root);
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    let _ = e2e::within("the end", stream.read_to_end(&mut Vec::new())).await;
    server.metric_becomes("http_timeouts_total", 1.0).await;
}

#[tokio::test]
async fn a_reload_replaces_the_certificate_and_keeps_connections() {
    let files = TempDir::new();
    let mut server = start(&files).await;
    let mut old = server.client().await;
    let mut settings = TestServer::settings();
    point_to(&files)(&mut settings);
    let root = make_certificate(&files);
    server.reloader().reload(&settings).unwrap();
    assert!(
        server.connect().await.is_err(),
        "the old certificate is gone"
    );
    server.root = Some(root);
    server.client().await.fence().await;
    old.fence().await;

    files.write("key.pem", "no key");
    assert!(server.reloader().reload(&settings).is_err());
    server.client().await.fence().await;
    assert_eq!(server.metric("reloads_total{result=\"ok\"}").await, 1.0);
    assert_eq!(server.metric("reloads_total{result=\"error\"}").await, 1.0);
}

/// More clients than rustls remembers by itself return, and again after a reload.
#[tokio::test]
async fn clients_that_return_resume_their_tls_sessions() {
    const CLIENTS: usize = 300;
    let files = TempDir::new();
    let server = start(&files).await;
    let root = server.root.clone().unwrap();
    let clients: Vec<_> = [&rustls::version::TLS13, &rustls::version::TLS12]
        .into_iter()
        .flat_map(|version| (0..CLIENTS).map(move |_| version))
        .map(|version| e2e::tls::Client::new(&root, &[version]))
        .collect();
    // A request each, because the ticket comes behind the handshake.
    let visit = async || {
        let mut resumed = 0;
        for client in &clients {
            let stream = TcpStream::connect(server.address()).await.unwrap();
            // With Nagle's algorithm, the request can wait 40 ms for a delayed acknowledgement.
            stream.set_nodelay(true).unwrap();
            let mut stream = e2e::within("a handshake", client.wrap(stream))
                .await
                .unwrap();
            let kind = stream.get_ref().1.handshake_kind();
            resumed += usize::from(kind == Some(rustls::HandshakeKind::Resumed));
            let head = "GET /healthz HTTP/1.1\r\nHost: localhost";
            let answer = e2e::within("an answer", e2e::http::exchange(&mut stream, head)).await;
            assert_eq!(answer.unwrap().status, 200);
        }
        resumed
    };
    assert_eq!(visit().await, 0);
    assert_eq!(visit().await, clients.len());
    let mut settings = TestServer::settings();
    point_to(&files)(&mut settings);
    server.reloader().reload(&settings).unwrap();
    assert_eq!(visit().await, clients.len());
    let resumed = server
        .metric("tls_handshakes_total{kind=\"resumed\"}")
        .await;
    assert_eq!(resumed, 2.0 * clients.len() as f64);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_healthcheck_asks_with_and_without_tls() {
    let files = TempDir::new();
    let check = async |settings: Settings| {
        let asked = tokio::task::spawn_blocking(move || tracker::healthcheck(&settings));
        asked.await.unwrap()
    };
    let mut settings = TestServer::settings();
    let mut plain = TestServer::start().await;
    settings.listen = vec![plain.address().into()];
    check(settings.clone()).await.unwrap();
    plain.stopped().await;
    let error = check(settings.clone()).await.unwrap_err();
    assert!(error.contains("no answer from 127.0.0.1:"), "{error}");
    let encrypted = start(&files).await;
    settings.listen = vec![encrypted.address().into()];
    point_to(&files)(&mut settings);
    check(settings).await.unwrap();
}
