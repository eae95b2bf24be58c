//! A stand-in for WebRTC: an offer and an answer make a stream between two simulated hosts.
//!
//! It never reports that the other side has stopped answering. That is the worst case, and close to
//! what a browser does.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split};
use tokio::sync::{Mutex, oneshot};
use tokio::time::{sleep, timeout};

use super::host::{Host, Path, Udp};

/// How long WebRTC waits for a STUN server that does not answer.
const GATHER_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long WebRTC tries to connect.
const OPEN_TIMEOUT: Duration = Duration::from_secs(25);

/// The size of a data channel's messages, and of its send buffer.
const CHANNEL_MESSAGE_BYTES: usize = 16 << 10;

/// The host of a description, and where an answer waits for its end of the stream.
type Described = (Host, Option<oneshot::Sender<DuplexStream>>);

thread_local! {
    /// A description consists of its index here.
    static DESCRIBED: RefCell<Vec<Described>> = const { RefCell::new(Vec::new()) };
}

/// Makes an answer if there is an offer, and an offer otherwise.
pub(crate) async fn describe(host: &Host, offer: Option<&str>) -> Pending {
    if host.udp() == Udp::Blocked {
        sleep(GATHER_TIMEOUT).await;
    }
    let (sender, stream) = oneshot::channel();
    let index = DESCRIBED.with_borrow_mut(|all| {
        all.push((host.clone(), Some(sender)));
        all.len() - 1
    });
    Pending {
        host: host.clone(),
        sdp: format!("v={index}\r\n"),
        answered: offer.map(|_| stream),
    }
}

fn index_of(sdp: &str) -> Option<usize> {
    sdp.lines().next()?.strip_prefix("v=")?.parse().ok()
}

/// An offer or an answer that waits for the other side.
#[derive(Debug)]
pub(crate) struct Pending {
    host: Host,
    sdp: String,
    /// Only an answer has this.
    answered: Option<oneshot::Receiver<DuplexStream>>,
}

impl Pending {
    pub(crate) fn sdp(&self) -> &str {
        &self.sdp
    }

    pub(crate) async fn open(self, theirs: &str) -> Option<Link> {
        let indexes = [index_of(&self.sdp)?, index_of(theirs)?];
        let stream = async {
            if let Some(stream) = self.answered {
                return stream.await.ok();
            }
            let (other, sender) = DESCRIBED.with_borrow_mut(|all| {
                let (host, sender) = &mut all[indexes[1]];
                (host.clone(), sender.take())
            });
            let path = Path::new(&[&self.host, &other], true);
            path.wait_until_open().await;
            // ICE, DTLS and SCTP take about four round trips.
            sleep(8 * path.latency()).await;
            let (ours, theirs) = path.stream(CHANNEL_MESSAGE_BYTES);
            sender?.send(theirs).ok().map(|()| ours)
        };
        let (reader, writer) = split(timeout(OPEN_TIMEOUT, stream).await.ok()??);
        Some(Link {
            halves: Arc::new((reader.into(), writer.into())),
            fingerprints: indexes.map(|index| [index as u8; 32]),
        })
    }
}

type Halves = (
    Mutex<ReadHalf<DuplexStream>>,
    Mutex<WriteHalf<DuplexStream>>,
);

/// An open direct connection.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    halves: Arc<Halves>,
    pub(crate) fingerprints: [[u8; 32]; 2],
}

impl Link {
    /// Returns the number of unacknowledged bytes, which is always 0, or `None` if the stream has ended.
    pub(crate) async fn send(&self, bytes: &[u8]) -> Option<usize> {
        let mut writer = self.halves.1.lock().await;
        writer.write_all(bytes).await.ok().map(|()| 0)
    }

    pub(crate) async fn recv(&self) -> Option<Vec<u8>> {
        let mut buffer = Vec::with_capacity(CHANNEL_MESSAGE_BYTES);
        let length = self.halves.0.lock().await.read_buf(&mut buffer).await;
        length.is_ok_and(|length| length > 0).then_some(buffer)
    }

    pub(crate) async fn close(&self) {
        drop(self.halves.1.lock().await.shutdown().await);
    }
}
