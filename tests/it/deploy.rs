//! What deploy/ ships, with the programs it is for: Prometheus, nginx, Caddy, coturn, systemd, each
//! Debian's.
//!
//! Nearly all are ignored unless asked for, since they need those packages: tests/run.sh installs
//! them and runs `cargo test -p e2e --test it -- --ignored deploy::`.

mod acme;
mod activation;
mod clock;
mod compose;
mod faults;
mod image;
mod prometheus;
mod proxies;
mod relay;
mod turn;
mod units;

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use e2e::{TempDir, TestServer};
use rustix::process::{Pid, Signal, kill_process};

/// A file of deploy/.
fn shipped(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../deploy")
        .join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// `text` with other values; each of the old ones must be there.
fn changed(text: &str, changes: &[(&str, &str)]) -> String {
    let mut text = text.to_owned();
    for (old, new) in changes {
        assert!(text.contains(old), "no {old:?} in the shipped file");
        text = text.replace(old, new);
    }
    text
}

/// A free port, for programs that cannot say which one they took. Systems give connections higher
/// ones, and a lock keeps the other tests from choosing it until this process ends.
pub(crate) fn free_port() -> u16 {
    let locks = Path::new(env!("CARGO_TARGET_TMPDIR")).join("ports");
    fs::create_dir_all(&locks).unwrap();
    loop {
        let port = rand::random_range(10_000..32_000);
        let lock = fs::File::create(locks.join(format!("{port}"))).unwrap();
        if lock.try_lock().is_ok() && TcpListener::bind(("127.0.0.1", port)).is_ok() {
            std::mem::forget(lock);
            return port;
        }
    }
}

/// A program that serves until it is dropped.
struct Program {
    child: Child,
    log: PathBuf,
}

impl Program {
    /// Its output goes to a file, shown when the test fails.
    fn start(files: &TempDir, mut command: Command) -> Self {
        let log = files.path("program.log");
        let output = fs::File::create(&log).unwrap();
        command.stdin(Stdio::null());
        command.stdout(output.try_clone().unwrap()).stderr(output);
        let name = command.get_program().to_owned();
        let child = command.spawn().unwrap_or_else(|error| {
            panic!("cannot run {name:?} ({error}): tests/run.sh installs Debian's package")
        });
        Self { child, log }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // It may have children that only it can end.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("{}", fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
}

#[tokio::test]
async fn the_dashboard_shows_every_metric_of_the_tracker() {
    let text = TestServer::start().await.get("/metrics").await.body;
    let shown = shipped("grafana/dashboards/easypeers.json");
    let names = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let names = names.filter_map(|line| line.split(' ').next());
    let hidden = names.filter(|name| {
        let ends = ["", "_bucket", "_sum"];
        name.starts_with("easypeers_tracker_")
            && !ends
                .iter()
                .any(|end| shown.contains(&format!("{name}{end}{{")))
    });
    assert_eq!(hidden.collect::<Vec<_>>(), [""; 0]);
}
