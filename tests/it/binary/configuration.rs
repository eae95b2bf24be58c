//! Command line, environment, config file; what goes to which stream; exit statuses.

use std::net::TcpListener;

use e2e::TempDir;
use rustix::process::Signal;

use super::process::{Tracker, command, run, wait};

#[test]
fn it_prints_both_urls_and_logs_to_stderr_without_colors() {
    for no_color in [false, true] {
        let mut command = command(&["--listen", "127.0.0.1:0"]);
        if no_color {
            command.env("NO_COLOR", "1");
        }
        let tracker = Tracker::spawn(command);
        let address = tracker.address();
        tracker.wait_for_log("serving");
        tracker.signal(Signal::TERM);
        let (_, stdout, stderr) = tracker.end();
        let expected = format!("page       http://{address}/\nwebsocket  ws://{address}\n");
        assert_eq!(stdout, expected);
        assert!(
            stderr.contains("INFO") && stderr.contains("stopped"),
            "{stderr}"
        );
        assert!(!stderr.contains('\u{1b}'), "{stderr}");
        let hints = stderr.matches("cargo run --release -p tracker").count();
        assert_eq!(hints, usize::from(cfg!(debug_assertions)), "{stderr}");
    }
}

#[test]
fn json_logs_are_one_object_a_line_and_have_the_addresses() {
    let tracker = Tracker::start(&["--log-format", "json"]);
    tracker.wait_for_log("\"serving\"");
    tracker.signal(Signal::TERM);
    let (status, stdout, stderr) = tracker.end();
    assert_eq!((status, &*stdout), (Some(0), ""));
    let lines: Vec<serde_json::Value> = stderr
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let listening = lines
        .iter()
        .find(|line| line["message"] == "listening")
        .unwrap();
    assert!(
        listening["websocket"]
            .as_str()
            .unwrap()
            .starts_with("ws://127.0.0.1:")
    );
}

#[test]
fn every_address_is_served() {
    let tracker = Tracker::start(&["--listen", "127.0.0.1:0"]);
    wait("two URLs", || {
        let urls = tracker.stdout().matches("websocket").count();
        (urls == 2).then_some(())
    });
}

#[test]
fn a_taken_port_is_an_error_that_names_the_flag() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let cases: [(&str, &[&str]); 2] = [
        ("--listen", &[]),
        ("--admin-listen", &["--listen=127.0.0.1:0"]),
    ];
    for (flag, others) in cases {
        let (status, stdout, stderr) = run(command(&[&[flag, &address], others].concat()));
        assert_eq!(status.code(), Some(1));
        assert_eq!(stdout, "");
        let expected = format!("error: cannot listen on {address}");
        let advice = format!("choose another port with {flag} ADDRESS:PORT");
        assert!(
            stderr.contains(&expected) && stderr.contains(&advice),
            "{stderr}"
        );
    }
}

/// The texts are in the tests of `tracker::cli`.
#[test]
fn a_mistake_is_one_line_and_a_status() {
    let cases: [(&[&str], i32, &str); 5] = [
        (&["--max-offers", "101"], 2, "--max-offers: \"101\" is not"),
        (&["--lisen", "x"], 2, "unexpected argument '--lisen' found"),
        (&["--tls-cert", "x.pem"], 1, "--tls-cert and --tls-key"),
        (
            &["--config", "missing.toml"],
            1,
            "cannot read config file missing.toml",
        ),
        (
            &["--listen", "127.0.0.1:0", "--deny-file", "missing.txt"],
            1,
            "--deny-file: cannot read missing.txt",
        ),
    ];
    for (arguments, expected, text) in cases {
        let (status, stdout, stderr) = run(command(arguments));
        assert_eq!((status.code(), &*stdout), (Some(expected), ""));
        assert!(stderr.starts_with(&format!("error: {text}")), "{stderr}");
    }
}

#[test]
fn misspelt_variables_are_warned_of() {
    let mut serve = command(&["--listen", "127.0.0.1:0"]);
    serve.env("EASYPEERS_MAX_OFERS", "5");
    let text = "EASYPEERS_MAX_OFERS is not a setting; did you mean EASYPEERS_MAX_OFFERS?";
    Tracker::spawn(serve).wait_for_log(text);
    let mut check = command(&["check-config", "--listen", "127.0.0.1:0"]);
    check.env("EASYPEERS_MAX_OFERS", "5");
    let (status, _, stderr) = run(check);
    assert_eq!(
        (status.code(), stderr),
        (Some(0), format!("warning: {text}\n"))
    );
}

#[test]
fn settings_without_effect_are_warned_of_at_a_check_a_start_and_a_reload() {
    let files = TempDir::new();
    let config = files.write("tracker.toml", "turn-ports = \"1-2\"\n");
    let flags = ["--listen=127.0.0.1:0", "--config", config.to_str().unwrap()];
    let text = format!(
        "{}:1: turn-ports has no effect without --turn; add that, or remove this setting",
        flags[2]
    );
    let (status, _, stderr) = run(command(&[&flags[..], &["check-config"]].concat()));
    assert_eq!(
        (status.code(), stderr),
        (Some(0), format!("warning: {text}\n"))
    );

    let tracker = Tracker::spawn(command(&flags));
    tracker.wait_for_log("serving");
    tracker.wait_for_log(&text);
    files.write(
        "tracker.toml",
        "turn-ports = \"1-2\"\nmax-offers = 3\nno-stun = true\n",
    );
    tracker.signal(Signal::HUP);
    tracker.wait_for_log("changes of max-offers take effect only after a restart");
}

#[test]
fn check_config_tells_every_value_and_its_source() {
    let files = TempDir::new();
    let text = "max-offers = 7\nmax-swarms = 70\nping-interval = \"7s\"\n";
    let config = files.write("tracker.toml", text);
    let config = config.to_str().unwrap();
    let flags = ["check-config", "--config", config, "--max-swarms", "90"];
    let mut command = command(&flags);
    command.arg("--listen=127.0.0.1:0");
    command
        .env("EASYPEERS_PING_INTERVAL", "9s")
        .env("EASYPEERS_MAX_SWARMS", "80");
    let (status, stdout, stderr) = run(command);
    assert_eq!(status.code(), Some(0), "{stderr}");
    let file = format!("file {config}");
    for (name, value, source) in [
        ("max-swarms", "90", "flag --max-swarms"),
        ("ping-interval", "9s", "environment EASYPEERS_PING_INTERVAL"),
        ("max-offers", "7", &*file),
        ("drain-timeout", "8s", "default"),
        ("tls-cert", "(none)", "default"),
    ] {
        let line = stdout
            .lines()
            .find(|line| line.split(' ').next() == Some(name))
            .unwrap();
        assert!(line.contains(value) && line.ends_with(source), "{line}");
    }
    assert!(stdout.ends_with("ok\n"), "{stdout}");
}

#[test]
fn check_config_finds_what_would_not_work() {
    let files = TempDir::new();
    let deny = files.write("deny", "xyz\n");
    let config = files.write("tracker.toml", "max-ofers = 7\n");
    let cases: [(&[&str], &str); 2] = [
        (
            &["check-config", "--deny-file", deny.to_str().unwrap()],
            "deny:1:",
        ),
        (
            &["check-config", "--config", config.to_str().unwrap()],
            "max-ofers",
        ),
    ];
    for (arguments, named) in cases {
        let (status, _, stderr) = run(command(arguments));
        assert_eq!(status.code(), Some(1), "{arguments:?}");
        assert!(stderr.contains(named), "{stderr}");
    }
}

/// Before a restart, the tracker of before has the port.
#[test]
fn check_config_accepts_an_address_that_a_tracker_has_and_no_other() {
    let files = TempDir::new();
    let tracker = Tracker::start(&[]);
    let socket = format!("unix:{}", files.path("socket").display());
    let second = Tracker::spawn(command(&["--listen", &socket]));
    second.wait_for_log("serving");
    for taken in [tracker.address().to_string(), socket] {
        let flags = ["check-config", "--listen", &taken, "--listen=127.0.0.1:0"];
        let (status, stdout, stderr) = run(command(&flags));
        assert_eq!(status.code(), Some(0), "{stderr}");
        assert_eq!(
            stderr,
            format!("warning: a tracker runs already on {taken}\n")
        );
        assert!(stdout.ends_with("ok\n"), "{stdout}");
    }

    // The operator's address never has TLS.
    let admin = format!("unix:{}", files.path("admin").display());
    let authority = files.path("authority").display().to_string();
    let flags = ["--admin-listen", &admin, "--tls-self-signed", &authority];
    let third = Tracker::start(&flags);
    third.wait_for_log("serving");
    let said = format!("admin      {admin}\n");
    third.wait_for_output(&said);
    let check = [&["check-config", "--listen=127.0.0.1:0"], &flags[..]].concat();
    let (status, _, stderr) = run(command(&check));
    assert_eq!(status.code(), Some(0), "{stderr}");
    let expected = format!("warning: a tracker runs already on {admin}\n");
    assert_eq!(stderr, expected);

    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap().to_string();
    // Another program, which closes every connection.
    std::thread::spawn(move || drop(other.accept()));
    let (status, _, stderr) = run(command(&["check-config", "--listen", &taken]));
    assert_eq!(status.code(), Some(1));
    let expected = format!("error: cannot listen on {taken}: ");
    assert!(stderr.starts_with(&expected), "{stderr}");
}

#[test]
fn environment_and_config_file_set_what_flags_set() {
    let files = TempDir::new();
    let config = files.write("tracker.toml", "listen = [\"127.0.0.1:0\"]\n");
    for (name, value) in [
        ("EASYPEERS_LISTEN", "127.0.0.1:0"),
        ("EASYPEERS_CONFIG", config.to_str().unwrap()),
    ] {
        let mut command = command(&[]);
        command.env(name, value);
        let tracker = Tracker::spawn(command);
        assert!(tracker.address().ip().is_loopback(), "{name}");
    }
}

#[test]
fn help_and_version_go_to_stdout() {
    let (status, stdout, stderr) = run(command(&["--version"]));
    assert_eq!((status.code(), &*stderr), (Some(0), ""));
    let rest = stdout
        .strip_prefix(&format!("tracker {} (", tracker::VERSION))
        .unwrap();
    let (revision, rustc) = rest.split_once(", ").unwrap();
    let is_hex = revision.len() == 12 && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
    assert!(is_hex || revision == "unknown", "{stdout}");
    assert!(rustc.starts_with("rustc "), "{stdout}");

    let (status, stdout, stderr) = run(command(&["--help"]));
    assert_eq!((status.code(), &*stderr), (Some(0), ""));
    for part in [
        "--listen",
        "EASYPEERS_LISTEN",
        "check-config",
        "healthcheck",
        "HUP",
    ] {
        assert!(stdout.contains(part), "{part}");
    }
}

#[test]
fn the_healthcheck_exits_by_what_it_found() {
    let tracker = Tracker::start(&[]);
    let address = tracker.address().to_string();
    let any = format!("0.0.0.0:{}", tracker.address().port());
    for address in [&address, &any] {
        let (status, stdout, stderr) = run(command(&["healthcheck", "--listen", address]));
        assert_eq!(
            (status.code(), &*stdout, &*stderr),
            (Some(0), "healthy\n", "")
        );
    }
    tracker.signal(Signal::TERM);
    tracker.end();
    let (status, stdout, stderr) = run(command(&["healthcheck", "--listen", &address]));
    assert_eq!((status.code(), &*stdout), (Some(1), ""));
    assert!(
        stderr.contains("unhealthy") && stderr.contains(&address),
        "{stderr}"
    );
}

/// A proxy on this host may have the address that health checks come from.
#[test]
fn the_healthcheck_has_a_header_where_proxies_must_have_one() {
    let files = TempDir::new();
    let socket = format!("unix:{}", files.path("socket").display());
    let admin = format!("unix:{}", files.path("admin").display());
    let proxy = ["--proxy-protocol", "--trusted-proxy=127.0.0.0/8"];
    let tracker =
        Tracker::start(&[&proxy[..], &["--listen", &socket, "--admin-listen", &admin]].concat());
    tracker.wait_for_log("serving");
    for listen in [tracker.address().to_string(), socket] {
        let flags = [&proxy[..], &["--listen", &listen]].concat();
        let (status, _, stderr) = run(command(&[&["healthcheck"], &flags[..]].concat()));
        assert_eq!((status.code(), &*stderr), (Some(0), ""), "{listen}");
        // Which asks whether it is a tracker that has the address.
        let flags = [&["check-config", "--admin-listen", &admin], &flags[..]].concat();
        let (status, _, stderr) = run(command(&flags));
        assert_eq!(status.code(), Some(0), "{stderr}");
    }
}
