//! What the log says about a proxy, a port forwarder or a firewall in front of the tracker.

use tokio::net::UdpSocket;

use super::process::Tracker;

const RELAY: [&str; 4] = [
    "--turn",
    "--turn-listen=127.0.0.1:0",
    "--turn-secret",
    "north",
];

async fn ask_for_servers(tracker: &Tracker, headers: &str) {
    let stream = e2e::tls::connect(tracker.address(), None).await.unwrap();
    let head = format!("GET /ice.json HTTP/1.1\r\n{headers}\r\nConnection: close");
    e2e::http::exchange(stream, &head).await.unwrap();
}

fn log(tracker: Tracker) -> String {
    tracker.signal(rustix::process::Signal::TERM);
    tracker.end().2
}

#[tokio::test]
async fn a_proxy_that_is_not_trusted_is_named_once() {
    for (flags, count) in [(&[][..], 1), (&["--trusted-proxy=127.0.0.1"], 0)] {
        let tracker = Tracker::start(flags);
        for _ in 0..3 {
            ask_for_servers(&tracker, "Host: localhost\r\nX-Forwarded-For: 192.0.2.1").await;
        }
        let log = log(tracker);
        let warnings = log.matches("127.0.0.1 sends X-Forwarded-For").count();
        assert_eq!(warnings, count, "{log}");
    }
}

#[tokio::test]
async fn a_trusted_proxy_that_hides_its_clients_is_named_once_with_the_cure() {
    let tracker = Tracker::start(&["--trusted-proxy=127.0.0.1"]);
    let cases = [
        (
            "X-Forwarded-For: 192.0.2.1, 10.0.0.7",
            "10.0.0.7 seems to be a second proxy",
            "add it to --trusted-proxy",
        ),
        (
            "X-Real-IP: 192.0.2.1",
            "such as X-Real-IP",
            "in X-Forwarded-For",
        ),
    ];
    for (header, ..) in cases.iter().chain(&cases) {
        ask_for_servers(&tracker, &format!("Host: localhost\r\n{header}")).await;
    }
    let log = log(tracker);
    for (_, sign, cure) in cases {
        let lines: Vec<_> = log.lines().filter(|line| line.contains(sign)).collect();
        assert!(matches!(lines[..], [line] if line.contains(cure)), "{log}");
    }
}

#[tokio::test]
async fn a_forwarder_that_hides_clients_is_named() {
    for (host, count) in [("peers.example.org", 1), ("localhost:3000", 0)] {
        let tracker = Tracker::start(&RELAY);
        ask_for_servers(&tracker, &format!("Host: {host}")).await;
        let log = log(tracker);
        assert_eq!(log.matches("port forwarder").count(), count, "{log}");
    }
}

#[tokio::test]
async fn a_relay_that_no_client_reaches_is_named() {
    let (open, closed) = (Tracker::start(&RELAY), Tracker::start(&RELAY));
    open.wait_for_output("(UDP and TCP)");
    let output = open.stdout();
    let line = output.lines().find(|line| line.starts_with("turn"));
    let address = line.unwrap().split_whitespace().nth(1).unwrap();
    let binding = [&[0, 1, 0, 0, 0x21, 0x12, 0xa4, 0x42][..], &[7; 12]].concat();
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&binding, address).await.unwrap();
    e2e::within("an answer", socket.recv(&mut [0; 100]))
        .await
        .unwrap();

    for tracker in [&open, &open, &closed, &closed] {
        ask_for_servers(tracker, "Host: localhost").await;
    }
    closed.wait_for_log("no STUN request has arrived");
    assert!(!log(open).contains("no STUN request"));
}
