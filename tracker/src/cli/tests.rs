use std::path::PathBuf;

use super::*;
use crate::settings::{LogLevel, Protocol};

fn with(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Invocation, CliError> {
    let variables = variables.iter();
    let environment: Vec<_> = variables
        .map(|(name, value)| (name.into(), value.into()))
        .collect();
    let arguments = std::iter::once(&"tracker").chain(arguments);
    parse(arguments.map(Into::into), &environment)
}

fn parsed(arguments: &[&str]) -> Result<Invocation, CliError> {
    with(arguments, &[])
}

fn settings(invocation: Result<Invocation, CliError>) -> Settings {
    match invocation.unwrap() {
        Invocation::Serve(settings) => settings,
        other => panic!("{other:?}"),
    }
}

/// A config file for one test.
struct File(PathBuf);

impl File {
    fn new(test: &str, text: &str) -> Self {
        let name = format!("tracker-cli-{}-{test}.toml", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::write(&path, text).unwrap();
        Self(path)
    }

    fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[test]
fn the_definition_is_sound() {
    command().debug_assert();
    // What people derive, and messages too.
    for argument in command()
        .get_arguments()
        .filter(|argument| argument.get_env().is_some())
    {
        let long = match argument.get_long().unwrap() {
            "domain" => "acme-domain",
            long => long,
        };
        let variable = format!("EASYPEERS_{}", long.replace('-', "_").to_uppercase());
        assert_eq!(argument.get_env().unwrap(), &*variable);
    }
}

#[test]
fn wrong_flags_are_explained() {
    for (flag, value, text) in [
        ("--port", "65536", "is not a whole number from 0 to 65535"),
        (
            "--listen",
            "3001",
            "is not an address with a port; did you mean [::]:3001?",
        ),
        (
            "--listen",
            ":3001",
            "is not an address with a port; did you mean [::]:3001?",
        ),
        (
            "--listen",
            "0.0.0.0",
            "is not an address with a port; did you mean 0.0.0.0:3000?",
        ),
        (
            "--listen",
            "::1",
            "is not an address with a port; did you mean [::1]:3000?",
        ),
        (
            "--listen",
            "localhost",
            "is not an address with a port; did you mean 127.0.0.1:3000?",
        ),
        (
            "--listen",
            "/run/t.sock",
            "is not an address with a port; did you mean unix:/run/t.sock?",
        ),
        (
            "--listen",
            "example.org:80",
            "is not an address with a port; use one such as 127.0.0.1:3000 or [::]:3000, or unix:/PATH",
        ),
        (
            "--admin-listen",
            "3001",
            "is not an address with a port; did you mean 127.0.0.1:3001?",
        ),
        (
            "--admin-listen",
            "localhost",
            "is not an address with a port; use one such as 127.0.0.1:3010, or unix:/PATH",
        ),
        ("--announce-interval", "2h", "is not between 1s and 1h"),
        ("--announce-interval", "2m..2h", "is not between 1s and 1h"),
        (
            "--announce-interval",
            "10m..2m",
            "ends before it starts; did you mean 2m..10m?",
        ),
        ("--egress-budget", "1", "is not between 1KiB and 1024MiB"),
        (
            "--announce-interval",
            "5d",
            "is not a duration; use a number with ms, s, m or h, such as 90s",
        ),
        ("--ping-interval", "1ms", "is too short; use 10ms or more"),
        ("--turn-ttl", "1m", "is not between 10m and 168h"),
        (
            "--drain-timeout",
            "soon",
            "is not a duration; use a number with ms, s, m or h, such as 90s",
        ),
        (
            "--ice-server",
            "example.org",
            "is not the URL of a STUN or TURN server; did you mean stun:example.org?",
        ),
        (
            "--ice-server",
            "turn://example.org",
            "is not the URL of a STUN or TURN server; did you mean turn:example.org?",
        ),
        (
            "--ice-server",
            "stun:a:0",
            "is not the URL of a STUN or TURN server; the port is not a number from 1 to 65535",
        ),
        (
            "--allow-origin",
            "example.org",
            "has no scheme; did you mean https://example.org?",
        ),
        (
            "--allow-origin",
            "https://example.org/chat",
            "has more than scheme, host and port; did you mean https://example.org?",
        ),
        (
            "--allow-origin",
            "wss://example.org",
            "names a tracker, not a page; did you mean https://example.org?",
        ),
        (
            "--allow-origin",
            "https://*.example.org",
            "has a wildcard; name each origin, or use * for any",
        ),
        (
            "--trusted-proxy",
            "10.0.0.0/33",
            "is not an address or a network; use one such as 127.0.0.1 or 10.0.0.0/8",
        ),
        ("--max-connections", "0", "is not a whole number above 0"),
        (
            "--max-upgrades-per-second",
            "1e3",
            "is not a whole number from 1 to 1000000",
        ),
        ("--max-offers", "101", "is not a whole number from 0 to 100"),
        (
            "--max-message-size",
            "128KB",
            "has another unit; did you mean 128KiB?",
        ),
        ("--max-message-size", "1", "is not between 1KiB and 1024MiB"),
        (
            "--max-outbox",
            "much",
            "is not a size; use a number of bytes, KiB or MiB, such as 128KiB",
        ),
        (
            "--compress-above",
            "never",
            "is not a size; use a number of bytes, KiB or MiB, such as 128KiB, or off",
        ),
        ("--workers", "two", "is not a whole number above 0"),
        ("--log-format", "jsn", "is unknown; did you mean json?"),
        ("--log-format", "xml", "is unknown; use text or json"),
        ("--log-level", "inf", "is unknown; did you mean info?"),
        (
            "--log-level",
            "hyper=info",
            "is unknown; use error, warn, info, debug or trace",
        ),
        (
            "--log-addresses",
            "some",
            "is unknown; use full, prefix or none",
        ),
    ] {
        let error = parsed(&[flag, value]).unwrap_err();
        assert!(matches!(error, CliError::Value(_)), "{error}");
        assert_eq!(error.to_string(), format!("{flag}: {value:?} {text}"));
        // The same value in its variable.
        let variable = format!("EASYPEERS_{}", flag[2..].replace('-', "_").to_uppercase());
        if flag != "--port" {
            let error = with(&[], &[(&variable, value)]).unwrap_err();
            assert_eq!(error.to_string(), format!("{variable}: {value:?} {text}"));
        }
    }
}

#[test]
fn other_mistakes_are_explained_too() {
    for (arguments, text) in [
        (
            &["--tls-cert"][..],
            "--tls-cert: a value is missing; use FILE",
        ),
        (
            &["--tls-cert", ""],
            "--tls-cert: a value is missing; use FILE",
        ),
        (
            &["--log-level"],
            "--log-level: a value is missing; use error, warn, info, debug or trace",
        ),
        (
            &["--ice-server", "stun:me:secret@example.org"],
            "--ice-server: \"***@example.org\" is not the URL of a TURN server; a STUN server takes no \
             user and password",
        ),
        (
            &["--lisen", "x"],
            "error: unexpected argument '--lisen' found\n\n  tip: a similar argument exists: '--listen'",
        ),
        (
            &["serv"],
            "error: unrecognized subcommand 'serv'\n\n  tip: a similar subcommand exists: 'serve'",
        ),
        (
            &["--tls-cert", "x.pem"],
            "--tls-cert and --tls-key go together: give both or neither",
        ),
        (
            &["--no-stun", "--ice-server", "stun:a"],
            "--no-stun and --ice-server exclude each other: peers use the servers that are named, or none",
        ),
        (
            &["--egress-budget", "10MiB"],
            "--egress-budget needs a range to choose from, such as --announce-interval 120s..600s",
        ),
        (
            &["--listen", "unix:/run/t.sock", "--port", "80"],
            "--port needs an address: --listen has Unix sockets only",
        ),
        (
            &["token", "--days", "0"],
            "--days: \"0\" is not a whole number from 1 to 3650",
        ),
        (
            &["token", "--infohash", "demo"],
            "--infohash: \"demo\" is not an infohash, which has 40 hexadecimal digits",
        ),
        (
            &["--config", "/nowhere/t.toml"],
            "cannot read config file /nowhere/t.toml: No such file or directory (os error 2)",
        ),
    ] {
        let error = parsed(arguments).unwrap_err().to_string();
        assert!(error.starts_with(text), "{arguments:?}: {error}");
    }
    let error = with(&[], &[("EASYPEERS_PROXY_PROTOCOL", "maybe")]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "EASYPEERS_PROXY_PROTOCOL: \"maybe\" is neither true nor false"
    );
}

#[test]
fn mistakes_in_the_file_are_named_with_their_line() {
    for (text, message) in [
        (
            "\nmax-offers = 101",
            "2: max-offers: \"101\" is not a whole number from 0 to 100",
        ),
        (
            "listen = [\n  \"127.0.0.1:1\",\n  \"3000\",\n]",
            "3: listen: \"3000\" is not an address with a port; did you mean [::]:3000?",
        ),
        (
            "# one\n\ntls-cert = \"\"",
            "3: tls-cert: a value is missing; use FILE",
        ),
        (
            "log-level = \"loud\"",
            "1: log-level: \"loud\" is unknown; use error, warn, info, debug or trace",
        ),
        (
            "max-ofers = 7",
            "1: unknown key \"max-ofers\"; did you mean max-offers?",
        ),
        (
            "\nport = 80",
            "2: unknown key \"port\"; did you mean listen?",
        ),
        (
            "zzz = 1",
            "1: unknown key \"zzz\"; keys are the flags of tracker --help without the dashes in front",
        ),
        (
            "max-offers = {}",
            "1: max-offers must be a text, a number, true, false or a list of these",
        ),
    ] {
        let file = File::new("mistakes", text);
        let error = parsed(&["--config", file.path()]).unwrap_err().to_string();
        assert_eq!(error, format!("{}:{message}", file.path()));
    }
    let file = File::new("syntax", "max-offers = 7\nlisten = 127.0.0.1:3000\n");
    let error = parsed(&["--config", file.path()]).unwrap_err().to_string();
    assert!(
        error.starts_with(&format!("{}:2: ", file.path())),
        "{error}"
    );
    assert!(
        error.ends_with("; a line is KEY = \"TEXT\", KEY = NUMBER or KEY = [\"TEXT\", \"TEXT\"]"),
        "{error}"
    );
}

#[test]
fn flag_beats_variable_beats_file_beats_default_and_sources_are_told() {
    let text = "max-offers = 7\nmax-swarms = 8\nlisten = [\"127.0.0.1:1\", \"[::1]:2\"]\nping-interval = \"5s\"\n";
    let file = File::new("sources", text);
    let variables = [
        ("EASYPEERS_CONFIG", file.path()),
        ("EASYPEERS_MAX_SWARMS", "80"),
        ("EASYPEERS_MAX_OFFERS", "wrong, but not used"),
        ("EASYPEERS_TRUSTED_PROXY", "10.0.0.0/8, 127.0.0.1,"),
    ];
    for flags in [
        ["check-config", "--max-offers", "9"],
        ["--max-offers", "9", "check-config"],
    ] {
        let Invocation::CheckConfig(settings, lines) = with(&flags, &variables).unwrap() else {
            panic!("not check-config");
        };
        assert_eq!((settings.max_offers, settings.max_swarms), (9, 80));
        assert_eq!(
            (settings.listen.len(), settings.trusted_proxy.len()),
            (2, 2)
        );
        assert_eq!(settings.ping_interval.as_secs(), 5);
        for (name, source) in [
            ("max-offers ", "flag --max-offers"),
            ("max-swarms ", "environment EASYPEERS_MAX_SWARMS"),
            ("listen ", &format!("file {}", file.path())),
            ("drain-timeout ", "default"),
        ] {
            let line = lines.iter().find(|line| line.starts_with(name)).unwrap();
            assert!(line.ends_with(source), "{line}");
        }
    }
}

/// `docker compose` passes variables that are not set as empty ones.
#[test]
fn an_empty_variable_is_not_set() {
    let names = command();
    let names = names
        .get_arguments()
        .filter_map(|argument| argument.get_env()?.to_str());
    let variables: Vec<_> = names.map(|name| (name, " ")).collect();
    assert!(variables.len() > 30);
    let settings = settings(with(&[], &variables));
    assert_eq!(
        format!("{settings:?}"),
        format!("{:?}", Settings::default())
    );
}

#[test]
fn switches_take_the_usual_words() {
    for (word, on) in [
        ("1", true),
        ("YES", true),
        ("true", true),
        ("0", false),
        ("off", false),
    ] {
        let settings = settings(with(&[], &[("EASYPEERS_NO_STUN", word)]));
        assert_eq!(settings.no_stun, on, "{word}");
    }
    assert!(settings(parsed(&["--no-stun"])).no_stun);
}

#[test]
fn a_warning_is_a_level_too() {
    for word in ["warn", "warning"] {
        let settings = settings(parsed(&["--log-level", word]));
        assert_eq!(settings.log_level, LogLevel::Warn);
    }
}

#[test]
fn the_port_replaces_those_of_all_addresses() {
    let listens = |flags: &[&str]| -> Vec<String> {
        let settings = settings(parsed(flags));
        settings.listen.iter().map(ToString::to_string).collect()
    };
    assert_eq!(listens(&["--port", "80"]), ["[::]:80"]);
    let listen = "127.0.0.1:1,127.0.0.1:2,unix:/run/t.sock,[::1]:1";
    assert_eq!(
        listens(&["--listen", listen, "--port", "80"]),
        ["127.0.0.1:80", "unix:/run/t.sock", "[::1]:80"]
    );
    // Kubernetes sets this for a Service `easypeers`.
    let service = [("EASYPEERS_PORT", "tcp://10.0.0.1:3000")];
    assert_eq!(
        settings(with(&[], &service)).listen,
        Settings::default().listen
    );
}

#[test]
fn a_domain_brings_port_443_and_a_folder_unless_others_are_named() {
    let of = |arguments: &[&str], variables: &[(&str, &str)]| {
        let settings = settings(with(arguments, variables));
        (settings.listen[0].to_string(), settings.state_dir)
    };
    let (domain, home) = (["--domain", "a.example"], ("HOME", "/home/a"));
    let at_home = Some("/home/a/.local/state/easypeers".into());
    assert_eq!(of(&domain, &[home]), ("[::]:443".into(), at_home));
    let named = [
        ("EASYPEERS_LISTEN", "[::]:3000"),
        ("EASYPEERS_STATE_DIR", "s"),
        home,
    ];
    assert_eq!(of(&domain, &named), ("[::]:3000".into(), Some("s".into())));
    let unit = [
        ("EASYPEERS_ACME_DOMAIN", "a.example"),
        ("STATE_DIRECTORY", "/u"),
        home,
    ];
    assert_eq!(
        of(&["--port", "8443"], &unit),
        ("[::]:8443".into(), Some("/u".into()))
    );
    let file = File::new(
        "domain",
        &(help::example_config() + "domain = \"a.example\""),
    );
    assert_eq!(of(&["--config", file.path()], &[]).0, "[::]:443");
    let both = parsed(&["--domain", "a.example", "--tls-self-signed", "x"]);
    assert!(both.unwrap_err().to_string().starts_with("--domain gets"));
}

/// A tracker behind Caddy may have Caddy's environment.
#[test]
fn the_variable_for_caddy_orders_no_certificate() {
    let settings = settings(with(&[], &[("EASYPEERS_DOMAIN", "a.example")]));
    assert!(!settings.is_tls());
}

fn refusal(line: &str, variables: &[(&str, &str)]) -> String {
    let arguments: Vec<_> = line.split_whitespace().collect();
    match with(&arguments, variables) {
        Err(CliError::Value(text)) => text,
        other => panic!("{line}: {other:?}"),
    }
}

fn warnings(arguments: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let environment: Vec<_> = variables
        .iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect();
    let arguments = ["tracker"].into_iter().chain(arguments.split_whitespace());
    read(arguments.map(Into::into), &environment)
        .unwrap()
        .warnings
}

#[test]
fn in_the_image_port_replaces_only_the_default_address() {
    let image = ("EASYPEERS_CONTAINER", "true");
    let port = ("PORT", "8080");
    for (flags, variables, expected) in [
        (&[][..], &[image, port][..], "[::]:8080"),
        (&[], &[port], "[::]:3000"),
        (&[], &[image, ("PORT", "")], "[::]:3000"),
        (&["--port", "81"], &[image, port], "[::]:81"),
        (&["serve", "--listen=[::1]:82"], &[image, port], "[::1]:82"),
        (
            &[],
            &[image, port, ("EASYPEERS_LISTEN", "[::]:83")],
            "[::]:83",
        ),
        (&["--domain", "a.example"], &[image, port], "[::]:443"),
    ] {
        let listen = settings(with(flags, variables)).listen;
        assert_eq!(
            listen,
            [expected.parse().unwrap()],
            "{flags:?} {variables:?}"
        );
    }
    let error = with(&[], &[image, ("PORT", "$PORT")]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "PORT: \"$PORT\" is not a whole number from 0 to 65535"
    );
}

#[test]
fn a_setup_that_cannot_be_meant_gets_a_warning() {
    let domain = [("EASYPEERS_DOMAIN", "a.example")];
    assert!(warnings("", &domain)[0].contains("set EASYPEERS_ACME_DOMAIN"));
    assert_eq!(warnings("--trusted-proxy 10.0.0.1", &domain), [""; 0]);
}

#[test]
fn a_setting_says_what_it_lacks() {
    let none: [String; 0] = [];
    for (setting, with, lacks, cure) in [
        ("--turn-listen=127.0.0.1:1", "", "--turn", "--turn"),
        ("--turn-ports=1-2", "", "--turn", "--turn"),
        ("--turn-allow=10.0.0.0/8", "", "--turn", "--turn"),
        ("--turn-max-allocations=1", "", "--turn", "--turn"),
        (
            "--turn-max-allocations-per-address=1",
            "",
            "--turn",
            "--turn",
        ),
        ("--turn-max-rate=1M", "", "--turn", "--turn"),
        ("--turn-max-rate-per-address=1M", "", "--turn", "--turn"),
        ("--public-address=192.0.2.1", "", "--turn", "--turn"),
        (
            "--turn-ttl=1h",
            "--ice-server=turn:a:b@c",
            "--turn or --turn-secret-file",
            "--turn",
        ),
        (
            "--acme-directory=https://a.example",
            "",
            "--domain",
            "--domain=a.example",
        ),
        ("--state-dir=state", "", "--domain or --turn", "--turn"),
        (
            "--peerjs-discovery",
            "--allow-file=list",
            "peerjs in --protocols",
            "--protocols=peerjs,webtorrent",
        ),
        (
            "--peerjs-discovery",
            "--protocols=trystero",
            "peerjs in --protocols",
            "--protocols=peerjs",
        ),
        (
            "--deny-file=list",
            "--protocols=peerjs",
            "webtorrent in --protocols",
            "--protocols=webtorrent",
        ),
        (
            "--max-offers=1",
            "--protocols=peerjs",
            "webtorrent in --protocols",
            "--protocols=webtorrent",
        ),
    ] {
        let flag = setting.split('=').next().unwrap();
        for subcommand in ["", "check-config"] {
            let line = format!("{subcommand} {setting} {with}");
            assert_eq!(
                refusal(&line, &[]),
                format!("{flag} has no effect without {lacks}; add that, or remove this setting")
            );
            assert_eq!(warnings(&format!("{line} {cure}"), &[]), none, "{line}");
        }
    }
    let variables = [
        ("EASYPEERS_TURN_PORTS", "1-2"),
        ("EASYPEERS_STATE_DIR", "/state"),
    ];
    assert_eq!(
        warnings("", &variables),
        ["EASYPEERS_TURN_PORTS has no effect without --turn; add that, or remove this setting"]
    );
    let example = File::new("defaults", &help::example_config());
    let line = format!("--config {} --protocols trystero", example.path());
    assert_eq!(warnings(&line, &[]), none);
}

#[test]
fn a_subcommand_refuses_the_flags_that_it_would_ignore() {
    for (line, expected) in [
        (
            "example-config --turn",
            "--turn has no effect on tracker example-config",
        ),
        (
            "--max-offers 5 man",
            "--max-offers has no effect on tracker man",
        ),
        (
            "token --token-key key --turn-ttl 1h",
            "--turn-ttl has no effect on tracker token",
        ),
        (
            "healthcheck --port 1 --admin-listen 127.0.0.1:2",
            "--admin-listen has no effect on tracker healthcheck",
        ),
    ] {
        assert_eq!(
            refusal(line, &[("EASYPEERS_TURN_PORTS", "1-2")]),
            format!("{expected}; remove it")
        );
    }
}

#[test]
fn values_that_do_not_mean_what_they_seem_to_are_named() {
    for (text, expected) in [
        (
            "\nturn-ports = '1-2'",
            ":2: turn-ports has no effect without --turn",
        ),
        (
            "allow-origin = []",
            ": allow-origin is empty, so pages of every origin may connect",
        ),
        (
            "allow-origin = 'https://a.example, *'",
            ":1: allow-origin has *, so pages of every",
        ),
        ("protocols = []", ": protocols is empty"),
        ("listen = []", ": listen is empty"),
        ("turn = true\nturn-listen = []", ": turn-listen is empty"),
        ("max-offers = []", ":1: max-offers is an empty list"),
        (
            "domain = ['a.example', 'b.example']",
            ":1: domain takes one value; only the first counts",
        ),
        (
            "max-offers = 1\nmax_offers = 2",
            ":2: max-offers is set twice",
        ),
        (
            "tls-self-signed = false",
            ":1: tls-self-signed takes a path, so \"false\" is the name of a file",
        ),
        (
            "turn = true\nstate-dir = '~/state'",
            ":2: state-dir is \"~/state\", and only a shell expands",
        ),
    ] {
        let file = File::new("odd", text);
        let seen = warnings(&format!("--config {}", file.path()), &[]);
        let expected = format!("{}{expected}", file.path());
        assert!(
            seen.len() == 1 && seen[0].starts_with(&expected),
            "{text}: {seen:?}"
        );
    }
}

#[test]
fn a_mistaken_value_is_refused_in_a_flag_and_in_a_variable() {
    let file = File::new("replaced", "deny-address = '192.0.2.1'");
    let config = ("EASYPEERS_CONFIG", file.path());
    for (long, value, expected) in [
        ("tls-self-signed", "check-config", "takes a path"),
        ("store", "true", "takes a path"),
        ("store", "$HOME/documents.db", "only a shell expands"),
        ("allow-origin", "https://a.example,*", "has *"),
        ("deny-origin", "https://a.example;", "matches no website"),
        ("deny-address", "192.0.2.2", "replaces the list"),
    ] {
        let variable = format!("EASYPEERS_{}", long.replace('-', "_").to_uppercase());
        let by_flag = refusal(&format!("--{long} {value}"), &[config]);
        let by_variable = refusal("", &[config, (&variable, value)]);
        assert!(by_flag.contains(expected), "{by_flag}");
        assert_eq!(
            by_variable,
            by_flag.replace(&format!("--{long}"), &variable)
        );
    }
}

#[cfg(feature = "redis")]
#[test]
fn a_cluster_refuses_a_store_in_a_file_unless_the_config_file_names_it() {
    let cluster = "--cluster-url redis://127.0.0.1:1";
    let error = refusal(cluster, &[("EASYPEERS_STORE", "documents.db")]);
    assert!(
        error.starts_with("EASYPEERS_STORE is a file, but"),
        "{error}"
    );
    let file = File::new("unshared", "store = 'documents.db'");
    assert_eq!(
        warnings(cluster, &[("EASYPEERS_CONFIG", file.path())]),
        [""; 0]
    );
}

#[test]
fn lists_are_read_as_people_type_them() {
    let expected = [Protocol::PeerJs, Protocol::YWebrtc];
    let file = File::new(
        "lists",
        "protocols = 'PeerJS, y-webrtc,'\nlisten = '0.0.0.0:1, [::]:1, [::]:1'",
    );
    let by_file = settings(parsed(&["--config", file.path()]));
    assert_eq!(
        (&by_file.protocols[..], by_file.listen),
        (&expected[..], vec!["[::]:1".parse().unwrap()])
    );
    assert_eq!(
        settings(parsed(&["--protocols", "PeerJS, y-webrtc"])).protocols,
        expected
    );
    assert_eq!(
        settings(with(&[], &[("EASYPEERS_PROTOCOLS", "PeerJS, y-webrtc")])).protocols,
        expected
    );
    let around = ["--protocols=peerjs", "serve", "--protocols=y-webrtc"];
    assert_eq!(settings(parsed(&around)).protocols, expected);
}

#[test]
fn a_reload_knows_what_it_cannot_change() {
    let written = |line: &str| read(line.split(' ').map(Into::into), &[]).unwrap().written;
    let running = written("tracker --tls-self-signed a --max-offers 1");
    let new = written("tracker --tls-cert a --tls-key b --max-offers 2 --log-level warn");
    assert_eq!(running.need_restart(&new), ["max-offers"]);
    assert_eq!(
        running.need_restart(&written("tracker --max-offers 1")),
        ["tls-self-signed"]
    );
}

#[test]
fn help_needs_no_valid_settings() {
    let variables = [("EASYPEERS_CONFIG", "/nowhere"), ("EASYPEERS_LISTEN", "x")];
    let error = with(&["--help"], &variables).unwrap_err();
    assert!(error.to_string().contains("STUN and TURN:\n"), "{error}");
}

#[test]
fn the_help_of_a_subcommand_shows_what_matters_to_it() {
    let options = |subcommand| {
        let error = parsed(&[subcommand, "--help"]).unwrap_err().to_string();
        let lines = error.lines().map(str::trim_start);
        let options = lines.filter_map(|line| line.strip_prefix("--"));
        let names = options.filter_map(|line| line.split(' ').next().map(str::to_owned));
        names.collect::<Vec<_>>()
    };
    assert_eq!(
        options("token"),
        ["days", "infohash", "config", "token-key", "token-secret"]
    );
    assert!(options("check-config").contains(&"max-offers".to_owned()));
    assert_eq!(options("man"), [""; 0]);
}

#[test]
fn completions_and_man_page_are_generated() {
    for flags in [&["completions", "bash"][..], &["man"], &["example-config"]] {
        let Invocation::Print(text) = parsed(flags).unwrap() else {
            panic!("nothing to print");
        };
        let text = String::from_utf8(text).unwrap();
        // roff escapes hyphens.
        assert!(text.replace("\\", "").contains("max-offers"));
    }
}

#[test]
fn the_man_page_names_no_pages_that_do_not_exist() {
    let page = help::man_page();
    assert!(page.contains("\ntracker token\n"), "{page}");
    assert!(!page.contains("(1)"), "{page}");
}

#[test]
fn the_example_file_is_generated_and_sets_defaults_only() {
    let example = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../deploy/tracker.example.toml"
    );
    let Invocation::CheckConfig(_, lines) = parsed(&["check-config", "--config", example]).unwrap()
    else {
        panic!("not check-config");
    };
    let text = std::fs::read_to_string(example).unwrap();
    // Regenerate it with: cargo run -p tracker example-config > deploy/tracker.example.toml
    assert_eq!(
        text,
        help::example_config(),
        "deploy/tracker.example.toml is stale"
    );
    let Invocation::CheckConfig(_, defaults) = parsed(&["check-config"]).unwrap() else {
        panic!("not check-config");
    };
    for (line, default) in lines.iter().zip(&defaults) {
        let mut words = line.split_whitespace();
        let (name, value) = (words.next().unwrap(), words.next().unwrap());
        let unchanged = default.split_whitespace().nth(1) == Some(value);
        assert!(unchanged || name == "config", "{line}");
    }
}
