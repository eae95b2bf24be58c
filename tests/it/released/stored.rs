//! Files that users stored with a release. Each has the effect that it had, and stays as it is.

use std::fs;
use std::process::Command;

use e2e::{Announce, Client, Response, TempDir, TestServer, peer};
use easypeers_proto::InfoHash;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::json;

use super::{FIXTURES, fixture, installed};
use crate::binary::process::{Tracker, command, run};
use crate::mesh::process::Process;

fn in_folder(folder: &TempDir, arguments: &[&str]) -> Command {
    let mut command = command(arguments);
    command.current_dir(folder.root());
    command
}

fn start(folder: &TempDir, arguments: &[&str]) -> Tracker {
    let listen = ["--listen", "127.0.0.1:0"];
    Tracker::spawn(in_folder(folder, &[&listen, arguments].concat()))
}

/// The names and values in the output of `check-config`, of the settings that come from `source`.
fn settings<'a>(output: &'a str, source: &str) -> Vec<(&'a str, &'a str)> {
    (output.lines())
        .filter_map(|line| line.rsplit_once(&format!(" {source} "))?.0.split_once(' '))
        .map(|(name, value)| (name, value.trim()))
        .collect()
}

fn announce(byte: u8) -> Announce {
    Announce::new(InfoHash::new([byte; 20]), peer(1))
}

async fn refusal(client: &mut Client, byte: u8) -> String {
    client.send(announce(byte).text()).await;
    client.failure().await
}

async fn with_token(tracker: &Tracker, token: &str) -> Result<Client, Response> {
    let stream = e2e::tls::connect(tracker.address(), None).await.unwrap();
    Client::upgrade(stream, &format!("/?token={token}"), &[]).await
}

#[test]
fn settings_mean_the_same_in_a_file_as_flags_and_as_variables() {
    // Releases 0.1.3 and 0.1.7 added no setting.
    for (release, keys) in [
        ("", 32),
        ("8ddc3df/", 15),
        ("81061a3/", 6),
        ("60eee247/", 4),
        ("392c3994/", 8),
        ("1fa00d03/", 2),
        ("47282365/", 2),
    ] {
        assert_settings_mean_the_same(release, keys);
    }
}

fn assert_settings_mean_the_same(release: &str, keys: usize) {
    let folder = installed();
    folder.write("tracker.toml", fixture(&format!("{release}tracker.toml")));
    fs::create_dir(folder.path("site")).unwrap();
    folder.write("site/index.html", fixture("47282365/site/index.html"));
    folder.write("networks.txt", fixture("47282365/networks.txt"));
    let released = fixture(&format!("{release}settings.txt"));
    let expected = settings(&released, "file");
    assert_eq!(expected.len(), keys, "{expected:?}");

    let by_file = in_folder(&folder, &["check-config", "--config", "tracker.toml"]);
    let mut by_flags = in_folder(&folder, &["check-config"]);
    let mut by_variables = in_folder(&folder, &["check-config"]);
    for (name, values) in &expected {
        for value in values.split(", ") {
            by_flags.arg(format!("--{name}"));
            by_flags.args((value != "true").then_some(value));
        }
        let name = name.replace("domain", "acme-domain");
        let variable = format!("EASYPEERS_{}", name.replace('-', "_").to_uppercase());
        by_variables.env(variable, values.replace(", ", ","));
    }
    for (source, command) in [
        ("file", by_file),
        ("flag", by_flags),
        ("environment", by_variables),
    ] {
        let (status, output, errors) = run(command);
        assert!(status.success(), "{source}: {errors}");
        let present = settings(&output, source);
        for setting in &expected {
            assert!(present.contains(setting), "{setting:?} in:\n{output}");
        }
    }
}

/// Packages install the example as the config file, so many users have it.
#[tokio::test]
async fn the_example_config_files_start_a_tracker() {
    let folder = installed();
    for name in [
        "example-8adf969.toml",
        "example.toml",
        "8ddc3df/example.toml",
        "81061a3/example.toml",
        "43ee9ada/example.toml",
        "60eee247/example.toml",
        "392c3994/example.toml",
        "1fa00d03/example.toml",
        "0f845146/example.toml",
        "47282365/example.toml",
    ] {
        folder.write("tracker.toml", fixture(name));
        let tracker = start(&folder, &["--config", "tracker.toml"]);
        tracker.client().await.fence().await;
    }
}

#[test]
fn a_config_file_with_log_levels_by_module_opens() {
    let folder = TempDir::new();
    folder.write(
        "tracker.toml",
        "log-level = \"warn,tracker::server=debug\"\n",
    );
    let arguments = [
        "check-config",
        "--config",
        "tracker.toml",
        "--listen",
        "127.0.0.1:0",
    ];
    let (status, output, errors) = run(in_folder(&folder, &arguments));
    assert!(status.success(), "{errors}");
    assert_eq!(settings(&output, "file"), [("log-level", "debug")]);
}

#[tokio::test]
async fn lists_deny_and_allow_the_same() {
    let folder = installed();
    let tracker = start(
        &folder,
        &["--deny-file", "deny.txt", "--allow-file", "allow.txt"],
    );
    let mut client = tracker.client().await;
    let reason = refusal(&mut client, 0xaa).await;
    assert_eq!(reason, "This torrent was removed, für immer");
    assert!(refusal(&mut client, 0xbb).await.contains("not served"));
    assert_eq!(client.announce(&announce(0xcc)).await, (0, 1));
    assert!(refusal(&mut client, 0xdd).await.contains("not served"));
}

#[tokio::test]
async fn a_networks_file_joins_the_same_addresses() {
    let folder = TempDir::new();
    for name in ["tracker.toml", "networks.txt"] {
        folder.write(name, fixture(&format!("47282365/{name}")));
    }
    let arguments = ["--config", "tracker.toml", "--trusted-proxy", "127.0.0.1"];
    let tracker = start(&folder, &arguments);
    let school = ["192.0.2.1", "2001:db8:1:7::1", "203.0.113.127"];
    let library = ["198.51.100.10", "198.51.100.20", "192.0.2.130"];
    let (mut clients, mut id) = (Vec::new(), 0);
    // With `--nearby only`, an announce counts the peers of its own network.
    for network in [
        &school[..],
        &library,
        &["198.51.100.21"],
        &["203.0.113.128"],
    ] {
        for (address, count) in network.iter().zip(1..) {
            let stream = e2e::tls::connect(tracker.address(), None).await.unwrap();
            let client = Client::upgrade(stream, "/", &[("x-forwarded-for", address)]).await;
            let mut client = client.unwrap();
            id += 1;
            let announce = Announce::new(e2e::hash(1), peer(id));
            assert_eq!(client.announce(&announce).await, (0, count), "{address}");
            clients.push(client);
        }
    }
}

#[tokio::test]
async fn tokens_are_valid_under_their_keys_and_no_others() {
    let folder = installed();
    let tokens = fixture("tokens.txt");
    let [secret, secret_one, signed, signed_one, older] = tokens.lines().collect::<Vec<_>>()[..]
    else {
        panic!("{tokens}");
    };
    for (key, for_all, for_one, foreign) in [
        ("token-keys", &[secret, older][..], secret_one, signed),
        ("token-private.pem", &[signed], signed_one, secret),
        ("token-public.pem", &[signed], signed_one, secret),
    ] {
        let tracker = start(&folder, &["--token-key", key]);
        for (token, swarm) in for_all.iter().zip(1..) {
            let mut client = with_token(&tracker, token).await.unwrap();
            assert_eq!(client.announce(&announce(swarm)).await, (0, 1), "{key}");
        }
        let mut client = with_token(&tracker, for_one).await.unwrap();
        assert_eq!(client.announce(&announce(0xcc)).await, (0, 1), "{key}");
        assert!(refusal(&mut client, 0xdd).await.contains("token"), "{key}");
        let refused = with_token(&tracker, foreign).await.err();
        assert_eq!(refused.map(|answer| answer.status), Some(401), "{key}");
    }
}

#[tokio::test]
async fn a_file_with_a_pem_key_and_a_secret_accepts_the_tokens_of_both() {
    let folder = installed();
    // Writing to the installed file keeps its private mode.
    fs::write(folder.path("token-keys"), fixture("1fa00d03/mixed-keys")).unwrap();
    let tracker = start(&folder, &["--token-key", "token-keys"]);
    let tokens = fixture("1fa00d03/tokens.txt");
    assert_eq!(tokens.lines().count(), 2);
    for (token, swarm) in tokens.lines().zip(1..) {
        let mut client = with_token(&tracker, token).await.unwrap();
        assert_eq!(client.announce(&announce(swarm)).await, (0, 1), "{token}");
    }
}

#[test]
fn a_key_file_with_a_url_above_its_key_opens_with_a_warning() {
    let folder = installed();
    let note = "https://wiki.example.org/keys/rotation";
    let text = format!("{note}\n{}", fixture("392c3994/public.pem"));
    fs::write(folder.path("token-keys"), text).unwrap();
    let arguments = ["--token-key", "token-keys", "--listen", "127.0.0.1:0"];
    start(&folder, &arguments[..2]).wait_for_log("line 1 is ignored");
    let mut check = in_folder(&folder, &["check-config"]);
    check.args(arguments);
    let (status, _, stderr) = run(check);
    assert!(status.success(), "{stderr}");
    assert!(stderr.contains("line 1 is ignored"), "{stderr}");
}

#[tokio::test]
async fn devices_that_trust_the_authority_still_connect() {
    let folder = installed();
    let tracker = start(&folder, &["--tls-self-signed", "authority.pem"]);
    let released = fixture("authority.pem");
    let root = CertificateDer::from_pem_slice(released.as_bytes()).unwrap();
    let stream = e2e::tls::connect(tracker.address(), Some(&root)).await;
    let client = Client::upgrade(stream.unwrap(), "/", &[]).await;
    client.unwrap().fence().await;
    let stored = fs::read_to_string(folder.path("authority.pem")).unwrap();
    assert_eq!(stored, released);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_identity_file_is_the_same_peer() {
    let (folder, server) = (installed(), TestServer::start().await);
    let path = folder.path("identity");
    let arguments = ["--json", "--identity", path.to_str().unwrap()];
    let peer = Process::start(&server, "stored", &arguments);
    assert_eq!(peer.address().await, fixture("address.txt").trim());
    assert_eq!(fs::read_to_string(&path).unwrap(), fixture("identity"));
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_files_are_continued() {
    needs::program!("tar");
    needs::long_file_names!();
    let (server, from, to) = (TestServer::start().await, TempDir::new(), TempDir::new());
    let mut tar = Command::new("tar");
    tar.args(["-xzf", &format!("{FIXTURES}/8ddc3df/partial.tar.gz"), "-C"]);
    assert!(tar.arg(to.root()).status().unwrap().success());
    let content = &"0123456789\n".repeat(60_000)[..600_000];
    let names = ["report.txt", &"n".repeat(250)];
    let paths = names.map(|name| from.write(name, content).display().to_string());

    let sender = Process::start(&server, "send", &[&paths[0], &paths[1], "--json"]);
    let offer = sender.event(json!({"event": "code"})).await;
    let (code, folder) = (offer["code"].as_str().unwrap(), to.root().to_str().unwrap());
    let mut receiver = Process::start(&server, "receive", &[code, "--json", "--dir", folder]);
    assert_eq!(receiver.ended().await.code(), Some(0));
    for name in names {
        let one_chunk = json!({"name": name, "resumed": 256 << 10});
        receiver.event(one_chunk).await;
        assert!(fs::read_to_string(to.path(name)).unwrap() == content);
    }
    assert_eq!(fs::read_dir(to.root()).unwrap().count(), names.len());
}
