//! Runs the real tracker server on the simulated network.
//!
//! All simulated hosts reach it from one IP address that is not loopback, as the devices of a
//! school or an office do. All of its per-address limits therefore apply.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{
    AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, copy_bidirectional,
    duplex,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracker::settings::StoreAddress;
use tracker::{Server, Settings};

use super::host::{Host, Line};
use super::tracker::Tracker;

const CLIENT_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// Hands the tracker a new connection, with the IP address that it seems to come from.
type Listener = mpsc::Sender<(DuplexStream, IpAddr)>;

/// A running tracker: the sender whose drop stops it, and its task.
type Process = (oneshot::Sender<()>, JoinHandle<()>);

pub(crate) struct RealTracker {
    settings: Settings,
    /// Receives the connections that simulated hosts open. A task passes them to `listener`.
    connections: mpsc::Sender<DuplexStream>,
    /// The listener of the running tracker. A restart replaces it.
    listener: Arc<Mutex<Listener>>,
    process: Mutex<Option<Process>>,
    _store: Option<Folder>,
}

/// A temporary folder, which is removed when it is dropped.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn run(settings: &Settings) -> (Listener, Process) {
    let mut server = Server::bind(settings.clone()).unwrap();
    let (listener, (stop, stopped)) = (server.listen_in_memory(), oneshot::channel());
    let running = tokio::spawn(server.run(async { drop(stopped.await) }));
    (listener, (stop, running))
}

impl RealTracker {
    /// Starts a tracker with the default settings, apart from what `change` does to them.
    pub(crate) fn start(change: impl FnOnce(&mut Settings)) -> Self {
        // Raise the limit on file descriptors, because it decides how many connections a tracker
        // will relay.
        let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        limit.current = limit.maximum;
        let _ = rustix::process::setrlimit(rustix::process::Resource::Nofile, limit);

        let mut settings = Settings::default();
        settings.listen.clear();
        change(&mut settings);
        let (listener, process) = run(&settings);
        let listener = Arc::new(Mutex::new(listener));
        let (connections, mut accepted) = mpsc::channel(64);
        let current = Arc::clone(&listener);
        tokio::spawn(async move {
            while let Some(stream) = accepted.recv().await {
                let listener = current.lock().unwrap().clone();
                // While the tracker is down, the stream is dropped.
                let _ = listener.send((stream, CLIENT_IP)).await;
            }
        });
        Self {
            settings,
            connections,
            listener,
            process: Some(process).into(),
            _store: None,
        }
    }

    /// Starts a tracker with a document store in SQLite.
    ///
    /// SQLite works on real threads, which tokio's paused time would not wait for. From now on,
    /// simulated time therefore passes at most five times as fast as real time.
    #[expect(clippy::disallowed_methods, reason = "it couples the two clocks")]
    pub(crate) fn with_store(change: impl FnOnce(&mut Settings)) -> Self {
        let name = format!(
            "easypeers-store-{}",
            u64::from_ne_bytes(crate::rt::secret())
        );
        let folder = Folder(std::env::temp_dir().join(name));
        std::fs::create_dir(&folder.0).unwrap();
        tokio::spawn(async {
            const CLOCK_STEP: Duration = Duration::from_millis(20);
            loop {
                let start = std::time::Instant::now();
                sleep(CLOCK_STEP).await;
                std::thread::sleep((CLOCK_STEP / 5).saturating_sub(start.elapsed()));
            }
        });
        let file = StoreAddress::File(folder.0.join("documents.db"));
        Self {
            _store: Some(folder),
            ..Self::start(|settings| {
                settings.store.store = Some(file);
                change(settings);
            })
        }
    }

    /// Routes the requests for the document store to the simulated tracker `other`, whose store
    /// needs no real thread.
    pub(crate) fn use_store_of(&mut self, other: &Tracker) {
        let (connections, mut accepted) = mpsc::channel::<DuplexStream>(64);
        let own = std::mem::replace(&mut self.connections, connections);
        let store = other.connections.clone();
        tokio::spawn(async move {
            while let Some(stream) = accepted.recv().await {
                let (own, store) = (own.clone(), store.clone());
                tokio::spawn(async move {
                    let mut stream = BufReader::new(stream);
                    let is_for_store = stream.fill_buf().await.ok()?.starts_with(b"POST");
                    let (mut ours, theirs) = duplex(1 << 16);
                    let target = if is_for_store { store } else { own };
                    target.send(theirs).await.ok()?;
                    copy_bidirectional(&mut stream, &mut ours).await.ok()
                });
            }
        });
    }

    /// Adds a host to the network.
    pub(crate) fn host(&self, line: Line) -> Host {
        Host::new(line, self.connections.clone())
    }

    /// Stops the tracker as SIGTERM does, and starts a new one a second later.
    pub(crate) async fn restart(&self) {
        let (stop, running) = self.process.lock().unwrap().take().unwrap();
        drop(stop);
        running.await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let (listener, process) = run(&self.settings);
        *self.process.lock().unwrap() = Some(process);
        *self.listener.lock().unwrap() = listener;
    }

    /// Sends a POST request, which has to succeed.
    pub(crate) async fn post(&self, path: &str, body: &str) {
        let ((mut ours, theirs), mut answer) = (duplex(1 << 16), String::new());
        self.connections.send(theirs).await.unwrap();
        let length = body.len();
        let headers = format!("Host: localhost\r\nConnection: close\r\nContent-Length: {length}");
        let request = format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}");
        ours.write_all(request.as_bytes()).await.unwrap();
        ours.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    /// Fetches `/metrics`, and returns the name (without the common prefix) and the value of each
    /// series.
    pub(crate) async fn metrics(&self) -> Vec<(String, f64)> {
        // Wait until the tracker's cached copy of the metrics has expired.
        sleep(Duration::from_secs(1)).await;
        let ((mut ours, theirs), mut page) = (duplex(1 << 20), String::new());
        let listener = self.listener.lock().unwrap().clone();
        let local = Ipv4Addr::LOCALHOST.into();
        listener.send((theirs, local)).await.unwrap();
        let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        ours.write_all(request.as_bytes()).await.unwrap();
        ours.read_to_string(&mut page).await.unwrap();
        let series = page.lines().filter_map(|line| {
            let (name, value) = line.strip_prefix("easypeers_tracker_")?.rsplit_once(' ')?;
            Some((name.to_owned(), value.parse().ok()?))
        });
        series.collect()
    }

    pub(crate) async fn metric(&self, name: &str) -> f64 {
        let found = self
            .metrics()
            .await
            .into_iter()
            .find(|metric| metric.0 == name);
        found.unwrap_or_else(|| panic!("no metric {name}")).1
    }
}
