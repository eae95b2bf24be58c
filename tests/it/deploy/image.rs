//! The programs under the conditions of the container images, but as plain processes.
//!
//! The user, variables, entrypoint, command and health check come from the real Dockerfile.
//! tests/deploy/containers.sh runs real containers where there is an engine.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::process::{Command, Stdio};

use e2e::{TempDir, until};
use rustix::process::{Signal, getuid};

use super::{free_port, shipped};
use crate::binary::process::{Tracker, run};
use crate::hosts::namespace::Host;

/// One stage of the Dockerfile. A temporary folder stands in for its file system.
pub(super) struct Image {
    root: TempDir,
    stage: String,
    variables: Vec<(String, String)>,
}

impl Image {
    pub(super) fn of(name: &'static str) -> Self {
        let dockerfile = shipped("Dockerfile");
        let (_, rest) = dockerfile
            .split_once(&format!("FROM scratch AS {name}\n"))
            .unwrap();
        let mut image = Self {
            root: TempDir::new(),
            stage: rest.split("\nFROM ").next().unwrap().to_owned(),
            variables: Vec::new(),
        };
        // With a path of its own, the health check finds only the processes of this test.
        let installed = Command::new("sh")
            .args(["-c", r#"ln "$0" "$1" 2>/dev/null || cp "$0" "$1""#])
            .arg(crate::program::command(name, &[]).get_program())
            .arg(image.root.path(name))
            .status();
        assert!(installed.unwrap().success());
        fs::set_permissions(image.root.root(), Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(image.root.path("state")).unwrap();
        if let Some(user) = image.user() {
            chown(image.root.path("state"), Some(user), Some(user)).unwrap();
        }
        let variables = image.instruction("ENV").to_owned();
        for variable in variables.split(' ') {
            let (name, value) = variable.split_once('=').unwrap();
            image.set(name, value);
        }
        image
    }

    /// What follows an instruction such as `USER`. It is empty if the stage has none.
    fn instruction(&self, name: &str) -> &str {
        let mut lines = self.stage.lines();
        let rest = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        rest.unwrap_or_default()
    }

    /// The JSON list at the end of an instruction.
    fn words(&self, name: &str) -> Vec<String> {
        let text = self.instruction(name);
        let list = text.find('[').map_or("[]", |at| &text[at..]);
        serde_json::from_str(list).unwrap()
    }

    /// The image's user, if this test may become another user.
    fn user(&self) -> Option<u32> {
        let (user, _) = self.instruction("USER").split_once(':').unwrap();
        getuid().is_root().then(|| user.parse().unwrap())
    }

    /// Moves the image's own paths into the temporary folder.
    fn place(&self, word: &str) -> String {
        match ["/state", "/tracker", "/peer"]
            .iter()
            .any(|path| word.starts_with(path))
        {
            true => format!("{}{word}", self.root.root().display()),
            false => word.to_owned(),
        }
    }

    /// Like `docker run --env`.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), self.place(value)));
    }

    fn execute(&self, words: &[String]) -> Command {
        let mut command = Command::new("setpriv");
        if let Some(user) = self.user() {
            command.args([format!("--reuid={user}"), format!("--regid={user}")]);
            command.arg("--clear-groups");
        }
        command.arg("--no-new-privs");
        command.args(words.iter().map(|word| self.place(word)));
        command.env_clear().envs(self.variables.iter().cloned());
        command.current_dir(self.root.root()).stdin(Stdio::null());
        command
    }

    /// Like `docker run IMAGE ARGUMENT...`, where arguments replace the image's command.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let rest = match arguments {
            [] => self.words("CMD"),
            _ => arguments.iter().map(ToString::to_string).collect(),
        };
        self.execute(&[self.words("ENTRYPOINT"), rest].concat())
    }

    pub(super) fn is_healthy(&self) -> bool {
        run(self.execute(&self.words("HEALTHCHECK"))).0.success()
    }
}

#[test]
fn the_tracker_serves_on_the_port_that_a_platform_names() {
    let (mut image, port) = (Image::of("tracker"), free_port());
    image.set("PORT", &port.to_string());
    let tracker = Tracker::spawn(image.command(&[]));
    tracker.wait_for_output(&format!("ws://localhost:{port}"));
    assert!(image.is_healthy());
    tracker.signal(Signal::TERM);
    let (status, _, log) = tracker.end();
    assert_eq!(status, Some(0));
    assert!(!log.contains("WARN"), "{log}");
    assert!(!image.is_healthy());
}

#[test]
fn the_health_check_follows_the_flags_of_the_running_tracker() {
    let mut image = Image::of("tracker");
    // Without a tracker to follow, the health check asks this port, where nothing listens.
    image.set("PORT", &free_port().to_string());
    let [port, tls, in_file] = [(); 3].map(|()| free_port().to_string());
    let config = format!("listen = '127.0.0.1:{in_file}'");
    let config = image.root.write("config.toml", config);
    fs::set_permissions(&config, Permissions::from_mode(0o644)).unwrap();
    for flags in [
        &["--port", &port][..],
        &[
            "serve",
            "--port",
            &tls,
            "--tls-self-signed",
            "/state/ca.pem",
        ],
        &["--config", "config.toml"],
    ] {
        let tracker = Tracker::spawn(image.command(flags));
        tracker.wait_for_log("serving");
        assert!(image.is_healthy(), "{flags:?}");
        tracker.kill();
        assert!(!image.is_healthy(), "{flags:?}");
    }
}

#[test]
fn a_backup_leaves_through_standard_output_and_returns_through_standard_input() {
    let mut image = Image::of("tracker");
    image.set("EASYPEERS_STORE", "/state/documents.db");
    let restore = |copy: File| {
        let mut command = image.command(&["restore", "-"]);
        command.stdin(copy);
        let (status, stdout, stderr) = run(command);
        assert!(status.success(), "{stderr}");
        stdout.lines().next().unwrap().to_owned()
    };
    let fixture = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/it/store/fixtures/documents-1.db"
    );
    let original = restore(File::open(fixture).unwrap());
    assert!(!original.ends_with(": 0 documents"), "{original}");

    let tracker = Tracker::spawn(image.command(&["--listen", "127.0.0.1:0"]));
    tracker.wait_for_log("serving");
    let backup = image.command(&["backup", "-"]).output().unwrap();
    assert!(backup.status.success(), "{backup:?}");
    tracker.signal(Signal::TERM);
    tracker.end();
    let state = fs::read_dir(image.root.path("state")).unwrap();
    let names: Vec<_> = state.map(|entry| entry.unwrap().file_name()).collect();
    assert!(!format!("{names:?}").contains(".part"), "{names:?}");

    let copy = image.root.write("copy.db", backup.stdout);
    assert_eq!(restore(File::open(copy).unwrap()), original);
}

#[test]
fn a_store_outside_a_volume_gets_a_warning() {
    let image = Image::of("tracker");
    let warns = |store: &str| {
        let flags = ["check-config", "--listen", "127.0.0.1:0", "--store", store];
        run(image.command(&flags)).2.contains("is not on a volume")
    };
    assert!(warns("/documents.db"));
    // This is a mount of its own, as a volume is.
    assert!(!warns("/dev/shm/documents.db"));
}

#[test]
fn a_file_in_the_root_of_the_image_is_sent_to_the_volume() {
    let image = Image::of("tracker");
    for (flag, file) in [("--store", "documents.db"), ("--tls-self-signed", "ca.pem")] {
        let mut command = image.command(&["--listen", "127.0.0.1:0", flag, file]);
        command.current_dir("/");
        let (status, _, stderr) = Tracker::spawn(command).end();
        let has_cure = stderr.contains(&format!("use /state/{file} instead"));
        assert!(
            status == Some(1) && has_cure && !stderr.contains("chown"),
            "{stderr}"
        );
    }
}

#[test]
fn a_container_advertises_the_name_of_its_host_and_not_its_own_address() {
    let (Some(container), Some(host)) = (Host::new(), Host::new()) else {
        return;
    };
    container.plug("172.17.0.2/16", &host, "docker0", "172.17.0.1/16");
    container.run("ip route add default via 172.17.0.1");
    let image = Image::of("tracker");
    let start = |flags: &[&str]| {
        let line = [&["--tls-self-signed", "/state/ca.pem"], flags].concat();
        let mut command = container.enter(&image.command(&line));
        command.envs(image.variables.iter().cloned());
        let tracker = Tracker::spawn(command);
        tracker.wait_for_output("SHA-256");
        tracker.wait_for_log("serving");
        (tracker.stdout(), tracker.stderr())
    };
    let (output, log) = start(&[]);
    assert!(!output.contains("172.17.0.2"), "{output}");
    assert!(log.contains("name them with --tls-name"), "{log}");
    let (output, log) = start(&["--tls-name", "192.168.1.20,nas.local"]);
    assert!(
        output.contains("network    https://192.168.1.20:3000/"),
        "{output}"
    );
    assert!(!log.contains("--tls-name"), "{log}");
}

#[test]
fn a_volume_that_belongs_to_root_is_explained_with_both_user_ids() {
    let image = Image::of("tracker");
    let Some(user) = image.user() else {
        return needs::skip("root, who can run the tracker as another user");
    };
    let state = image.root.path("state");
    chown(&state, Some(0), Some(0)).unwrap();
    assert_eq!(state.metadata().unwrap().mode() & 0o002, 0);
    for flags in [
        &["--store", "/state/documents.db"][..],
        &["--tls-self-signed", "/state/ca.pem"],
        &[
            "--domain",
            "a.invalid",
            "--acme-directory",
            "https://a.invalid",
        ],
    ] {
        for subcommand in ["serve", "check-config"] {
            let line = [&[subcommand, "--listen", "127.0.0.1:0"], flags].concat();
            let (status, _, stderr) = Tracker::spawn(image.command(&line)).end();
            let has_cure = stderr.contains("state belongs to user 0")
                && stderr.contains(&format!("chown {user}"));
            assert!(status == Some(1) && has_cure, "{line:?}: {stderr}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_peer_stays_with_arguments_of_its_own_and_still_leaves_after_a_pipe() {
    let tracker = Tracker::start(&["--no-stun"]);
    let mut image = Image::of("peer");
    image.set("EASYPEERS_TRACKER", &format!("ws://{}", tracker.address()));
    image.set("EASYPEERS_TOPIC", "garden");
    image.set("EASYPEERS_METRICS_LISTEN", "127.0.0.1:0");
    let metrics = format!("--metrics-listen=127.0.0.1:{}", free_port());
    let flags = [
        "--bind=127.0.0.1",
        &metrics,
        "--identity",
        "/state/identity",
    ];
    let listener = Tracker::spawn(image.command(&flags));
    until("the peer is healthy", || async { image.is_healthy() }).await;

    image.set("EASYPEERS_TOPIC", "overridden by the argument");
    let mut sender = image.command(&["garden", "--bind=127.0.0.1"]);
    sender.stdin(File::open(image.root.write("line", "hello\n")).unwrap());
    assert_eq!(Tracker::spawn(sender).end().0, Some(0));
    listener.wait_for_output(": hello");
}
