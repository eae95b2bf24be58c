//! `--domain` against Pebble, which really connects to the tracker, at the address that its DNS
//! mock names.
//!
//! Every tracker here is started by [`tracker`], which names an authority on loopback.

mod front;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use e2e::{Announce, Client, TempDir, peer, until, within};
use easypeers_proto::InfoHash;
use rustix::process::Signal;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::json;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{Program, free_port};
use crate::binary::process::{Tracker, command, run};

const NAME: &str = "peers.example.test";

fn tracker(port: u16, directory: &str, state: &Path) -> Command {
    assert!(directory.starts_with("https://127.0.0.1:"), "{directory}");
    let mut command = command(&["--domain", NAME, "--acme-directory", directory]);
    command.args(["--listen", &format!("127.0.0.1:{port}"), "--state-dir"]);
    command.arg(state);
    command
}

/// The body of an answer, whatever the server's certificate.
fn curl(arguments: &[&str]) -> Option<String> {
    let mut curl = Command::new("curl");
    curl.args(["-q", "--fail", "--insecure", "--noproxy", "*"]);
    let output = curl.args(arguments).output().unwrap();
    (output.status.success()).then(|| String::from_utf8(output.stdout).unwrap())
}

fn metric(port: u16, series: &str) -> f64 {
    let text = curl(&[&format!("https://127.0.0.1:{port}/metrics")]).unwrap();
    let start = format!("easypeers_tracker_{series} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&start));
    value.unwrap().parse().unwrap()
}

/// A connection of a client that trusts only `root`, if it accepts the tracker's certificate.
async fn connect(port: u16, root: &str) -> Option<TlsStream<TcpStream>> {
    let mut roots = rustls::RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(root.as_bytes());
    roots.add(root.unwrap()).unwrap();
    let provider = Arc::new(e2e::tls::provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    let connector = TlsConnector::from(Arc::new(config));
    (connector.connect(NAME.try_into().unwrap(), stream).await).ok()
}

/// Waits for a valid certificate other than `old`.
async fn served(
    port: u16,
    root: &str,
    old: Option<&CertificateDer<'_>>,
) -> (TlsStream<TcpStream>, CertificateDer<'static>) {
    let look = async {
        loop {
            if let Some(stream) = connect(port, root).await {
                let certificate = stream.get_ref().1.peer_certificates().unwrap()[0].clone();
                if old != Some(&certificate) {
                    return (stream, certificate);
                }
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    within("a new certificate", look).await
}

/// An authority, its DNS, and the port on which it validates.
struct Pebble {
    programs: Vec<Program>,
    files: TempDir,
    dns_files: TempDir,
    directory: String,
    port: u16,
    api: u16,
    dns_admin: u16,
}

impl Pebble {
    /// Starts nothing yet.
    fn new() -> Self {
        let files = TempDir::new();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        files.write("cert.pem", own.cert.pem());
        files.write("key.pem", own.signing_key.serialize_pem());
        let api = free_port();
        Self {
            programs: Vec::new(),
            files,
            dns_files: TempDir::new(),
            directory: format!("https://127.0.0.1:{api}/dir"),
            port: free_port(),
            api,
            dns_admin: free_port(),
        }
    }

    /// Returns the root of the certificates, which are valid for `seconds`.
    async fn start(&mut self, seconds: u32) -> String {
        let local = |port: u16| format!("127.0.0.1:{port}");
        let (dns, admin) = (local(free_port()), local(free_port()));
        let mut mock = Command::new("pebble-challtestsrv");
        mock.args(["-dns01", &dns, "-management", &local(self.dns_admin)]);
        mock.args(["-http01=", "-https01=", "-tlsalpn01="]);
        mock.args(["-defaultIPv4=", "-defaultIPv6="]);
        self.programs.push(Program::start(&self.dns_files, mock));
        let is_up = || async { TcpStream::connect(local(self.dns_admin)).await.is_ok() };
        until("the DNS mock listens", is_up).await;

        let config = json!({ "pebble": {
            "listenAddress": local(self.api),
            "managementListenAddress": admin,
            "certificate": self.files.path("cert.pem"),
            "privateKey": self.files.path("key.pem"),
            "tlsPort": self.port,
            "certificateValidityPeriod": seconds,
        }});
        let mut pebble = Command::new("pebble");
        pebble.args(["-strict", "-dnsserver", &dns, "-config"]);
        pebble.arg(self.files.write("pebble.json", config.to_string()));
        // It validates each order anew, and neither sleeps nor refuses at random.
        pebble.env_remove("PEBBLE_VA_ALWAYS_VALID");
        pebble.env("PEBBLE_AUTHZREUSE", "0");
        pebble.env("PEBBLE_VA_NOSLEEP", "1");
        pebble.env("PEBBLE_WFE_NONCEREJECT", "0");
        self.programs.push(Program::start(&self.files, pebble));
        let root = format!("https://{admin}/roots/0");
        let is_up = || async { curl(&[&self.directory]).is_some() && curl(&[&root]).is_some() };
        until("Pebble answers", is_up).await;
        curl(&[&root]).unwrap()
    }

    fn point_name_at(&self, address: &str) {
        let admin = format!("http://127.0.0.1:{}", self.dns_admin);
        let record = json!({ "host": NAME, "addresses": [address] }).to_string();
        for call in ["clear-a", "add-a"] {
            curl(&["--data", &record, &format!("{admin}/{call}")]).unwrap();
        }
    }

    fn state(&self) -> PathBuf {
        self.files.path("state/of/tracker")
    }

    fn tracker(&self) -> Command {
        let mut command = tracker(self.port, &self.directory, &self.state());
        command.env("SSL_CERT_FILE", self.files.path("cert.pem"));
        command
    }
}

#[tokio::test]
#[ignore = "needs pebble and curl"]
async fn a_certificate_is_renewed_while_connections_stay() {
    let mut pebble = Pebble::new();
    let root = pebble.start(9).await;
    pebble.point_name_at("127.0.0.1");
    let tracker = Tracker::spawn(pebble.tracker());
    let port = pebble.port;
    tracker.wait_for_output(&format!("websocket  wss://{NAME}:{port}\n"));
    tracker.wait_for_log("authorities validate --domain on port 443");

    let (stream, first) = served(port, &root, None).await;
    let mut client = Client::upgrade(Box::new(stream), "/", &[]).await.unwrap();
    tracker.wait_for_log("serving a new certificate");
    let expiry = metric(port, "tls_certificate_expiry_seconds");
    assert!(expiry > 0.0);

    served(port, &root, Some(&first)).await;
    let announce = Announce::new(InfoHash::new([1; 20]), peer(1));
    let (complete, incomplete) = client.announce(&announce).await;
    assert_eq!(complete + incomplete, 1);
    let is_later = || async { metric(port, "tls_certificate_expiry_seconds") > expiry };
    until("the metric shows a later expiry", is_later).await;
    assert_eq!(metric(port, "acme_orders_total{result=\"error\"}"), 0.0);
}

#[tokio::test]
#[ignore = "needs pebble and curl"]
async fn each_failure_says_what_to_check_and_the_certificate_outlives_a_restart() {
    let mut pebble = Pebble::new();
    let port = pebble.port;
    let tracker = Tracker::spawn(pebble.tracker());
    tracker.wait_for_log("the authority cannot be reached");
    tracker.wait_for_log(&format!("{}. Trying again in 2 s", pebble.directory));
    // It is healthy without a certificate, and says so in its metrics.
    let listen = format!("127.0.0.1:{port}");
    let healthcheck = command(&["--domain", NAME, "--listen", &listen, "healthcheck"]);
    assert_eq!(run(healthcheck).1, "healthy\n");
    assert!(metric(port, "acme_failures") >= 2.0);
    assert_eq!(metric(port, "tls_certificate_expiry_seconds"), 0.0);

    let root = pebble.start(90 * 86_400).await;
    tracker.wait_for_log(&format!("Check that the A and AAAA records of {NAME}"));
    tracker.wait_for_log("Trying again in 2 min");
    // The tracker does not listen there.
    pebble.point_name_at("127.0.0.2");
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("Failed to connect to 127.0.0.2");
    tracker.wait_for_log("leads to the tracker, without a proxy or CDN. Trying again in 4 min");
    assert!(connect(port, &root).await.is_none());

    pebble.point_name_at("127.0.0.1");
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("serving a new certificate");
    let (_, certificate) = served(port, &root, None).await;
    assert_eq!(metric(port, "acme_failures"), 0.0);
    assert_eq!(metric(port, "acme_orders_total{result=\"ok\"}"), 1.0);
    tracker.kill();

    let files: Vec<_> = fs::read_dir(pebble.state()).unwrap().flatten().collect();
    assert_eq!(files.len(), 1, "{files:?}");
    assert_eq!(files[0].metadata().unwrap().permissions().mode() & 0o77, 0);
    pebble.programs.clear();
    let tracker = Tracker::spawn(pebble.tracker());
    assert_eq!(served(port, &root, None).await.1, certificate);
    tracker.signal(Signal::TERM);
    let (status, _, log) = tracker.end();
    assert!(status == Some(0) && !log.contains("asking"), "{log}");
}

#[tokio::test]
#[ignore = "needs pebble and curl"]
async fn an_authority_that_is_not_trusted_or_is_none_gets_no_order() {
    let mut pebble = Pebble::new();
    pebble.start(3600).await;
    let mut command = pebble.tracker();
    command.env_remove("SSL_CERT_FILE");
    Tracker::spawn(command).wait_for_log("name its root certificate in SSL_CERT_FILE");
    pebble.directory += "ectory";
    Tracker::spawn(pebble.tracker()).wait_for_log("is a working ACME directory");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs pebble and curl"]
async fn a_busy_authority_is_asked_again_soon_and_its_advice_renews_a_certificate() {
    let mut pebble = Pebble::new();
    let root = pebble.start(90 * 86_400).await;
    pebble.point_name_at("127.0.0.1");
    let answers = Arc::new(Mutex::new(front::Answers {
        directory: curl(&[&pebble.directory]).unwrap().parse().unwrap(),
        busy: 1,
        ..Default::default()
    }));
    pebble.directory = front::start(&pebble.files, &answers).await;
    let tracker = Tracker::spawn(pebble.tracker());
    tracker.wait_for_log("the authority is busy. This passes by itself. Trying again in 2 s");
    let (_, first) = served(pebble.port, &root, None).await;
    tracker.wait_for_log(&format!(
        "advises to renew the certificate for {NAME} in 80 days"
    ));

    let revoked = answers.lock().unwrap().asked.pop();
    answers.lock().unwrap().revoked = revoked;
    tracker.signal(Signal::HUP);
    served(pebble.port, &root, Some(&first)).await;
    tracker.wait_for_log("/2020");
    let is_asked = || async { answers.lock().unwrap().asked.len() == 2 };
    until("it asks about the new certificate", is_asked).await;
    assert_eq!(metric(pebble.port, "acme_orders_total{result=\"ok\"}"), 2.0);
}

/// The tracker wrote the fixture for this authority, and named the file after it.
const STORED_FOR: &str = "https://127.0.0.1:14000/dir";
const STORED_AS: &str = "acme-peers.example.test-6d8ba56d.json";
const STORED: &str = include_str!("../../released/acme/state-1.json");

/// The certificate is not due for years. The tracker asks for advice, so it gets an authority of
/// this test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_of_version_1_opens_and_stays_as_it_is() {
    let (mut authority, answers) = (Pebble::new(), Arc::default());
    authority.directory = front::start(&authority.files, &answers).await;
    let port = authority.port;
    // A first start makes the file for this authority.
    Tracker::spawn(authority.tracker()).wait_for_log("Trying again");
    let file = fs::read_dir(authority.state())
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    fs::write(&file, STORED).unwrap();
    let tracker = Tracker::spawn(authority.tracker());
    tracker.wait_for_log("advises to renew");
    // The authority's key identifier and the serial number, as `openssl x509 -text` has them.
    assert_eq!(
        answers.lock().unwrap().asked,
        ["/advice/oa0ZqqBt3k0rHZbMxGOblx9GmAc.SfdNbQpadFM"]
    );
    served(port, include_str!("../../released/acme/root.pem"), None).await;
    tracker.signal(Signal::TERM);
    let (status, _, log) = tracker.end();
    assert!(status == Some(0) && !log.contains("asking"), "{log}");
    assert_eq!(fs::read_to_string(file).unwrap(), STORED);
}

#[test]
fn state_that_cannot_be_used_is_refused_and_kept() {
    let state = TempDir::new();
    let check = |folder: &Path| {
        let mut command = tracker(0, STORED_FOR, folder);
        command.arg("check-config");
        let (status, _, stderr) = run(command);
        (status.code(), stderr)
    };
    let later = STORED.replace("\"version\": 1", "\"version\": 2");
    let keyless = STORED.replace("PRIVATE KEY", "KEY");
    for (text, words) in [
        (&*later, "has version 2"),
        (&STORED[..500], "is damaged"),
        (&keyless, "is damaged"),
        ("", "is damaged"),
    ] {
        let file = state.write(STORED_AS, text);
        let (status, stderr) = check(state.root());
        assert!(status == Some(1) && stderr.contains(words), "{stderr}");
        assert_eq!(fs::read_to_string(file).unwrap(), text);
    }
    let (status, stderr) = check(&state.path(STORED_AS));
    assert!(status == Some(1) && stderr.contains("a folder"), "{stderr}");
    // The user who checks may not be the one who serves.
    assert_eq!(check(&state.path("new")).0, Some(0));
    assert!(!state.path("new").exists());
}
