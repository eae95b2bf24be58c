//! `--deny-address` and `--deny-origin`: an operator stops a client, and learns of each refusal.

use e2e::{Announce, Client, Response, TempDir, TestServer, hash, peer};
use rustix::process::Signal;

use crate::admin::{top, with_admin};
use crate::binary::process::{Tracker, command, run};
use crate::fallback::end::{End, exchange, paired, path};
use crate::limits::behind_proxy;

const DENIED_ORIGIN: &str = "https://bad.example";
const ALLOWED_ORIGIN: &str = "https://good.example";

fn headers<'a>(address: &'a str, origin: &'a str) -> [(&'static str, &'a str); 2] {
    [("x-forwarded-for", address), ("origin", origin)]
}

async fn page(tracker: &Tracker, address: &str, origin: &str) -> Result<Client, Response> {
    let stream = e2e::tls::connect(tracker.address(), None).await.unwrap();
    Client::upgrade(stream, "/", &headers(address, origin)).await
}

#[tokio::test]
async fn denied_clients_are_refused_on_every_route_but_the_health_checks() {
    let server = behind_proxy(|settings| {
        settings.deny_address = ["192.0.2.0/25", "2001:db8::/32"]
            .map(|range| range.parse().unwrap())
            .into();
        settings.deny_origin = vec![DENIED_ORIGIN.parse().unwrap()];
        settings.allow_origin = vec![
            DENIED_ORIGIN.parse().unwrap(),
            ALLOWED_ORIGIN.parse().unwrap(),
        ];
    })
    .await;
    for (address, origin, text) in [
        ("192.0.2.127", ALLOWED_ORIGIN, "your address"),
        ("::ffff:192.0.2.1", ALLOWED_ORIGIN, "your address"),
        ("2001:db8:5::1", ALLOWED_ORIGIN, "your address"),
        ("192.0.2.128", DENIED_ORIGIN, "your origin"),
    ] {
        for path in [
            "/",
            "/y-webrtc",
            "/peerjs?key=k&id=a&token=t",
            "/healthz",
            &path(1),
        ] {
            let refusal = server
                .try_client(path, &headers(address, origin))
                .await
                .unwrap_err();
            assert_eq!(refusal.status, 403, "{address} {path}");
            assert!(refusal.body.contains(text), "{}", refusal.body);
        }
        for (request, status, body) in [
            ("GET /ice.json", 403, text),
            ("GET /scrape", 403, text),
            ("GET /key/id", 403, text),
            ("POST /easypeers/store", 403, r#""code":"forbidden""#),
            ("GET /healthz", 200, "ok"),
            ("GET /readyz", 200, "ready"),
        ] {
            let head = format!(
                "{request} HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: {address}\r\nOrigin: {origin}"
            );
            let response = server.request(&head).await;
            assert_eq!(response.status, status, "{address} {request}");
            assert!(response.body.contains(body), "{}", response.body);
        }
    }
    for (list, count) in [("address", 27.0), ("origin", 9.0)] {
        let series = format!("requests_denied_total{{list=\"{list}\"}}");
        assert_eq!(server.metric(&series).await, count);
    }
    let neighbour = server
        .try_client("/", &headers("192.0.2.128", ALLOWED_ORIGIN))
        .await;
    neighbour.unwrap().fence().await;
    server.client().await.fence().await;
}

#[tokio::test]
async fn a_reload_closes_the_sockets_and_links_of_denied_clients() {
    let mut settings = TestServer::settings();
    settings.trusted_proxy = vec!["127.0.0.0/8".parse().unwrap()];
    with_admin(&mut settings);
    let server = TestServer::with(|defaults| *defaults = settings.clone()).await;
    let mut clients = Vec::new();
    for (number, address, origin) in [
        (1, "192.0.2.1", ALLOWED_ORIGIN),
        (2, "192.0.2.2", DENIED_ORIGIN),
        (3, "192.0.2.3", ALLOWED_ORIGIN),
    ] {
        let (headers, link) = (headers(address, origin), path(number));
        let mut client = server.try_client("/", &headers).await.unwrap();
        client
            .announce(&Announce::new(hash(1), peer(number.into())))
            .await;
        let topics = server.try_client("/y-webrtc", &headers).await.unwrap();
        let end = End::try_dial(&server, &link, &headers).await.unwrap();
        let partner = End::try_dial(&server, &link, &[]).await.unwrap();
        clients.push((client, topics, paired(end, partner).await));
    }
    settings.deny_address = vec!["192.0.2.1/32".parse().unwrap()];
    settings.deny_origin = vec![DENIED_ORIGIN.parse().unwrap()];
    server.reloader().reload(&settings).unwrap();
    let (mut stays, _topics, mut link) = clients.pop().unwrap();
    for (mut client, mut topics, [end, _partner]) in clients {
        assert_eq!((client.closed().await, topics.closed().await), (1008, 1008));
        assert_eq!(end.close_code().await, 1008);
    }
    assert_eq!(
        stays.announce(&Announce::new(hash(1), peer(3))).await,
        (0, 1)
    );
    exchange(&mut link, 6).await;
    let closed = "connections_closed_total{reason=\"denied\"}";
    server.metric_becomes(closed, 4.0).await;
    let refusals = top(&server, "/refusals").await;
    let mut reasons: Vec<_> = refusals
        .iter()
        .map(|refusal| refusal["reason"].as_str().unwrap())
        .collect();
    reasons.sort_unstable();
    assert_eq!(reasons, ["denied_address", "denied_origin"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hup_reads_both_lists_and_a_bad_entry_keeps_the_old_ones() {
    let files = TempDir::new();
    let config = files.write("tracker.toml", "");
    let tracker = Tracker::start(&[
        "--config",
        config.to_str().unwrap(),
        "--trusted-proxy",
        "127.0.0.1",
    ]);
    let reload = |text: &str| {
        files.write("tracker.toml", text);
        tracker.signal(Signal::HUP);
    };
    let mut open = page(&tracker, "192.0.2.1", ALLOWED_ORIGIN).await.unwrap();
    open.fence().await;
    reload("deny-address = ['192.0.2.1']\ndeny-origin = ['HTTPS://Bad.example/']\n");
    assert_eq!(open.closed().await, 1008);
    for (text, error) in [
        (
            "deny-address = [\n'192.0.2.9',\n'198.51.100.*',\n]\n",
            r#"tracker.toml:3: deny-address: "198.51.100.*" is not an IP address or a network; did you mean 198.51.100.0/24?"#,
        ),
        (
            "deny-origin = ['bad.example']\n",
            r#"tracker.toml:1: deny-origin: "bad.example" has no scheme; did you mean https://bad.example?"#,
        ),
    ] {
        reload(text);
        tracker.wait_for_log(error);
        assert!(page(&tracker, "192.0.2.1", ALLOWED_ORIGIN).await.is_err());
        assert!(page(&tracker, "192.0.2.2", DENIED_ORIGIN).await.is_err());
        assert!(page(&tracker, "192.0.2.9", ALLOWED_ORIGIN).await.is_ok());
    }
    reload("");
    let is_served = || async { page(&tracker, "192.0.2.1", DENIED_ORIGIN).await.is_ok() };
    e2e::until("the lists are empty", is_served).await;
    assert!(!tracker.stderr().contains("only after a restart"));
}

#[test]
fn a_malformed_entry_names_its_source_and_a_replaced_list_is_refused() {
    let (status, _, errors) = run(command(&["--deny-address", "192.0.2.1,10.1.2.3/8"]));
    let expected =
        r#"--deny-address: "10.1.2.3/8" is not the start of its network; did you mean 10.0.0.0/8"#;
    assert!(
        status.code() == Some(2) && errors.contains(expected),
        "{errors}"
    );
    let mut by_variable = command(&[]);
    by_variable.env("EASYPEERS_DENY_ORIGIN", "https://bad.example/chat");
    let (status, _, errors) = run(by_variable);
    let expected = "EASYPEERS_DENY_ORIGIN: \"https://bad.example/chat\" has more than";
    assert!(
        status.code() == Some(2) && errors.contains(expected),
        "{errors}"
    );

    let files = TempDir::new();
    let config = files.write("tracker.toml", "deny-address = ['192.0.2.1']\n");
    let mut check = command(&[
        "check-config",
        "--listen",
        "127.0.0.1:0",
        "--deny-address",
        "192.0.2.2",
    ]);
    check.env("EASYPEERS_CONFIG", config);
    let (status, _, errors) = run(check);
    let expected = "--deny-address replaces the list in the config file";
    assert!(
        status.code() == Some(2) && errors.contains(expected),
        "{errors}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_is_one_line_of_the_log_and_a_flood_is_ten() {
    let flags = "--trusted-proxy 127.0.0.1 --log-addresses full --max-swarms-per-connection 1";
    let tracker = Tracker::start(&Vec::from_iter(flags.split(' ')));
    for (address, refused) in [("192.0.2.1", 100), ("192.0.2.2", 1)] {
        let mut client = page(&tracker, address, DENIED_ORIGIN).await.unwrap();
        client
            .announce(&Announce::new(hash(0), peer(refused)))
            .await;
        for number in 1..=refused {
            client
                .send(Announce::new(hash(number), peer(1)).text())
                .await;
            client.failure().await;
        }
    }
    tracker.wait_for_log(&format!(
        "WARN refused: too many swarms on one connection client=\"192.0.2.2\" origin=\"{DENIED_ORIGIN}\" infohash={} \
         reason=\"connection_swarm_limit\" setting=\"--max-swarms-per-connection\" unlogged=90\n",
        hash(1)
    ));
    assert_eq!(tracker.stderr().matches("WARN refused").count(), 11);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_list_is_reloaded_and_outlasts_a_damaged_or_oversized_one() {
    let files = TempDir::new();
    let config = files.write("tracker.toml", "");
    let path = config.to_str().unwrap();
    let tracker = Tracker::start(&["--config", path, "--trusted-proxy", "127.0.0.1"]);
    tracker.wait_for_log("serving");
    let entries = String::from_iter((0..50_000).map(|number| format!("'2001:db8::{number:x}',\n")));
    let hashes = format!("{},", hash(1)).repeat(2_000);
    let one_line = files.write("denied", format!("{hashes}oops,{hashes}"));
    for (text, logged) in [
        (format!("deny-address = [\n{entries}]"), "reloaded lists"),
        (
            format!("deny-address = [\n{entries}'oops']"),
            "tracker.toml:50002: deny-address",
        ),
        (format!("deny-file = {one_line:?}"), "digits, got \"oops\""),
        (" ".repeat(33 << 20), "the limit is 32 MiB"),
    ] {
        files.write("tracker.toml", text);
        tracker.signal(Signal::HUP);
        tracker.wait_for_log(logged);
        assert!(
            page(&tracker, "2001:db8::c34f", ALLOWED_ORIGIN)
                .await
                .is_err()
        );
        assert!(
            page(&tracker, "2001:db8::c350", ALLOWED_ORIGIN)
                .await
                .is_ok()
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_worker_serves_while_a_reload_waits_for_its_file() {
    let files = TempDir::new();
    let config = files.write("tracker.toml", "");
    let tracker = Tracker::start(&["--config", config.to_str().unwrap(), "--workers", "1"]);
    tracker.wait_for_log("serving");
    std::fs::remove_file(&config).unwrap();
    let made = std::process::Command::new("mkfifo").arg(&config).status();
    assert!(made.unwrap().success());
    tracker.signal(Signal::HUP);
    // This returns once the tracker has opened the other end.
    let unfinished = std::fs::File::create(&config).unwrap();
    page(&tracker, "192.0.2.1", ALLOWED_ORIGIN)
        .await
        .unwrap()
        .fence()
        .await;
    drop(unfinished);
    tracker.wait_for_log("reloaded lists");
}

#[tokio::test]
async fn narrowing_the_allowed_origins_closes_the_sockets_and_links_of_other_websites() {
    let server = TestServer::start().await;
    let open = async |number, headers: &[(&'static str, &str)]| {
        let mut client = server.try_client("/", headers).await.unwrap();
        client.fence().await;
        let dial = async || {
            End::try_dial(&server, &path(number), headers)
                .await
                .unwrap()
        };
        (client, paired(dial().await, dial().await).await)
    };
    let (mut client, [end, _partner]) = open(1, &[("origin", DENIED_ORIGIN)]).await;
    let allowed = open(2, &[("origin", ALLOWED_ORIGIN)]).await;
    let own_page = open(3, &[("origin", "http://localhost")]).await;
    let program = open(4, &[]).await;
    let mut settings = TestServer::settings();
    settings.allow_origin = vec![ALLOWED_ORIGIN.parse().unwrap()];
    server.reloader().reload(&settings).unwrap();
    assert_eq!(
        (client.closed().await, end.close_code().await),
        (1008, 1008)
    );
    for (mut client, mut link) in [allowed, own_page, program] {
        client.fence().await;
        exchange(&mut link, 1).await;
    }
}

#[test]
fn an_origin_with_stray_punctuation_gets_a_correction() {
    for flag in ["--deny-origin", "--allow-origin"] {
        let (status, _, errors) = run(command(&[
            "check-config",
            "--listen=127.0.0.1:0",
            flag,
            "https://a.example;",
        ]));
        let expected = "matches no website; did you mean https://a.example?";
        assert!(
            status.code() == Some(2) && errors.contains(expected),
            "{errors}"
        );
    }
}
