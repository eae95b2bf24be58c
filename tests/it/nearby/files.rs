//! `--nearby-networks` and `--nearby-database`.

use e2e::{Announce, Received, TempDir, TestServer, hash, offer_id, peer};
use serde_json::{Value, json};
use tracker::settings::Nearby;

use super::database::database;
use super::{joined, nodes, offers, sees};
use crate::binary::process::{command, run};
use crate::limits::from;

/// A provider's record in each of the forms that MaxMind, DB-IP and IPinfo publish.
const RECORDS: [fn(u32) -> Value; 3] = [
    |number| json!({"autonomous_system_number": number}),
    |number| json!({"traits": {"autonomous_system_number": number, "isp": "Example"}}),
    |number| json!({"asn": format!("AS{number}"), "as_name": "Example"}),
];

#[tokio::test]
async fn the_network_comes_first_and_the_provider_second() {
    let files = TempDir::new();
    let networks = files.write("networks.txt", "school 192.0.2.0/28 2001:db8:1::/48");
    for record in RECORDS {
        let providers = database(&[
            ("192.0.2.0/24", record(64496)),
            ("2001:db8:2::/48", record(64496)),
            ("198.51.100.0/24", record(4_200_000_000)),
        ]);
        let servers = nodes(1, Nearby::Prefer, |settings| {
            settings.nearby.nearby_networks = Some(networks.clone());
            settings.nearby.nearby_database = Some(files.write("asn.mmdb", &providers));
        })
        .await;
        let server = &servers[0];
        let mut pupil = joined(server, "2001:db8:1:7::1", 1).await;
        let mut customers = [
            joined(server, "192.0.2.200", 2).await,
            joined(server, "2001:db8:2::1", 3).await,
        ];
        let mut others = Vec::new();
        for number in 10..40 {
            let range = ["198.51.100", "203.0.113"][number as usize % 2];
            others.push(joined(server, &format!("{range}.{number}"), number).await);
        }
        let mut sender = from(server, "192.0.2.1").await.unwrap();
        let announce = Announce::new(hash(1), peer(4)).offers(5);
        sender.announce(&announce).await;
        sender.fence().await;
        assert_eq!(pupil.offers().await, [offer_id(0)]);
        for customer in &mut customers {
            assert_eq!(customer.offers().await.len(), 1);
        }
        for (closeness, count) in [("network", 1.0), ("provider", 2.0), ("other", 2.0)] {
            assert_eq!(offers(&servers, closeness).await, count, "{closeness}");
        }
    }
}

#[tokio::test]
async fn a_reload_moves_connected_peers_and_a_bad_file_changes_nothing() {
    let files = TempDir::new();
    let providers = |second| {
        let records = [("192.0.2.0/25", 64496), ("192.0.2.128/25", second)];
        database(&records.map(|(range, number)| (range, RECORDS[0](number))))
    };
    let mut settings = TestServer::settings();
    settings.nearby.nearby_networks = Some(files.write("networks.txt", "# None yet"));
    settings.nearby.nearby_database = Some(files.write("asn.mmdb", providers(64497)));
    let servers = nodes(1, Nearby::Only, |own| {
        own.nearby
            .nearby_networks
            .clone_from(&settings.nearby.nearby_networks);
        own.nearby
            .nearby_database
            .clone_from(&settings.nearby.nearby_database);
    })
    .await;
    let (server, reloader) = (&servers[0], servers[0].reloader());
    let mut one = joined(server, "192.0.2.1", 1).await;
    let _two = joined(server, "192.0.2.200", 2).await;
    let mut three = joined(server, "203.0.113.1", 3).await;
    sees(server, "192.0.2.2", 1).await;

    files.write("asn.mmdb", providers(64496));
    reloader.reload(&settings).unwrap();
    sees(server, "192.0.2.2", 2).await;

    files.write("networks.txt", "school 192.0.2.1 203.0.113.0/24");
    reloader.reload(&settings).unwrap();
    sees(server, "192.0.2.2", 1).await;
    sees(server, "203.0.113.2", 2).await;

    files.write("networks.txt", "school 192.0.2.300");
    reloader.reload(&settings).unwrap_err();
    let announce = Announce::new(hash(1), peer(1)).offers(5);
    assert_eq!(one.announce(&announce).await, (0, 2));
    assert!(matches!(three.next().await, Received::Offer { .. }));
}

#[test]
fn check_config_says_what_is_wrong_with_either_file() {
    let files = TempDir::new();
    let check = |flag: &str, content: &[u8]| {
        let path = files.write("file", content);
        let mut check = command(&["check-config", "--listen", "127.0.0.1:0"]);
        check.args(["--nearby", "prefer", flag]).arg(path);
        let (status, _, stderr) = run(check);
        (status.code(), stderr)
    };
    let (networks, providers) = ("--nearby-networks", "--nearby-database");
    let good = database(&[("192.0.2.0/24", RECORDS[0](64496))]);
    let countries = database(&[("192.0.2.0/24", json!({"country_code": "NZ"}))]);
    for (flag, content) in [(networks, &b"school 192.0.2.0/24"[..]), (providers, &good)] {
        assert_eq!(check(flag, content), (Some(0), String::new()));
    }
    for (flag, content, expected) in [
        (networks, &b"# Schools\nschool 192.0.2.0/33"[..], "line 2"),
        (providers, &good[..good.len() / 2], "not a whole MMDB file"),
        (providers, &countries, "names no providers"),
        (providers, b"\x1f\x8b\x08", "unpack it"),
    ] {
        let (code, stderr) = check(flag, content);
        assert_eq!(code, Some(1), "{stderr}");
        assert!(
            stderr.contains(flag) && stderr.contains(expected),
            "{stderr}"
        );
    }
}
