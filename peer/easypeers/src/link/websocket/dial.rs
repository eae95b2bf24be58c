//! Opens a link that a tracker relays, which is the fallback for when WebRTC fails.
//!
//! Both peers connect a WebSocket with the same link name, the tracker pairs the two sockets, and
//! the peers run a Noise handshake over them.

use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::admission::Role;
use easypeers_proto::crypto::noise::{Handshake, Keys, prologue};
use easypeers_proto::tracker::fallback::{self, Notice, Pause};

use super::{Link, Refusal, turns};
use crate::model::{SignedUrl, TrackerUrl};
use crate::rt::{self, Clock};
use crate::socket::{Cause, Connector, Ended, Received, Socket};

/// The shortest timeout for opening a WebSocket. It is short because an attempt that was started on
/// a network which has since gone away never succeeds, and it is better to try again soon.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// The first and the longest pause after a failed try.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(4));

/// A tracker that carries links for this peer.
#[derive(Debug, Clone)]
pub(crate) struct Fallback {
    /// The name by which other peers recognise the tracker, whatever URL they use for it.
    pub(crate) id: [u8; 8],
    pub(crate) url: SignedUrl,
    /// Identifies the room.
    pub(crate) info_hash: InfoHash,
    pub(crate) connector: Connector,
    /// Records why the last socket failed to open, for the peer's status.
    pub(crate) refusal: Refusal,
    /// How long the peer's *main connection* to this tracker, the WebSocket for signalling, took to
    /// open. The timeouts here are multiples of it.
    pub(crate) connect_time: Duration,
}

impl Fallback {
    /// Tries to make the link with this name until it succeeds, so the caller must set a deadline.
    /// `on_paired` is called whenever the tracker says that the other end has arrived.
    pub(crate) async fn dial(
        &self,
        name: [u8; 16],
        role: Role,
        mut on_paired: impl FnMut(),
    ) -> Link {
        let query = fallback::query(&self.info_hash, &name);
        let prologue = prologue(&self.info_hash, &name);
        // `patience` is the timeout for connecting, which doubles after each slow attempt. `spent`
        // is the URL with which an attempt has failed quickly, and whose access token is therefore
        // replaced.
        let mut patience = MIN_CONNECT_TIMEOUT.max(3 * self.connect_time);
        let (mut spent, mut pause, mut may_be_refused) = (None, RETRY_DELAYS.0, true);
        loop {
            if let Ok(signed) = self.url.get(spent.as_ref(), Duration::MAX).await {
                let url = signed.url.sibling(fallback::SEGMENT, &query);
                let turn = turns::take(&url, self.info_hash).await;
                let clock = Clock::start();
                let connected = self.connector.connect(&url, patience).await;
                drop(turn);
                // A browser does not learn why it was refused, so any quick failure may mean that
                // the token has expired.
                if let Err(ended) = &connected
                    && clock.now() < patience
                {
                    // A browser needs an extra request to learn the reason. After one failure with
                    // another cause, we ask again only once the retry delay is at its maximum.
                    if may_be_refused || pause == RETRY_DELAYS.1 {
                        may_be_refused = self.renew_refused_pass(&signed.url, ended).await;
                    }
                    spent.get_or_insert(signed);
                }
                if let Ok(mut socket) = self.refusal.note(connected)
                    && is_paired(&mut socket).await
                {
                    on_paired();
                    // The other end may have a much slower path to the tracker than we have.
                    let handshake = shake_hands(&mut socket, &prologue, role);
                    if let Some(Some((keys, pause))) = rt::timeout(3 * patience, handshake).await {
                        return Link::start(socket, keys, role, pause);
                    }
                }
                if clock.now() >= patience {
                    patience *= 2;
                    continue;
                }
            }
            rt::sleep(pause).await;
            pause = RETRY_DELAYS.1.min(pause * 3 / 2);
        }
    }

    /// Requests a new pass (the backend's signed permission, which includes the access token) if
    /// the tracker has refused the token. Returns whether the tracker has refused it.
    ///
    /// The peer's main connection to the tracker may not notice an expired token, because a tracker
    /// checks expiry only when a socket opens.
    async fn renew_refused_pass(&self, url: &TrackerUrl, ended: &Ended) -> bool {
        let Some(pass) = self.url.pass() else {
            return false;
        };
        let Ended { cause, code, .. } = self.connector.explain(url, ended.clone()).await;
        let is_refused = cause == Cause::AccessRefused;
        if is_refused {
            pass.on_refused(url, code);
        }
        is_refused
    }
}

/// Waits for the other end. Returns false if the tracker closes the socket first.
async fn is_paired(socket: &mut Socket) -> bool {
    loop {
        match socket.receive().await {
            Received::Text(text) if Notice::parse(&text) == Some(Notice::Paired) => return true,
            Received::Binary(_) | Received::Closed(_) => return false,
            Received::Text(_) | Received::Other => {}
        }
    }
}

/// Runs the Noise handshake, which the offerer starts. Returns the keys, and the tracker's last
/// request to pause or resume bulk data if one arrived meanwhile. Returns `None` on failure.
async fn shake_hands(
    socket: &mut Socket,
    prologue: &[u8],
    role: Role,
) -> Option<(Keys, Option<Pause>)> {
    let mut pause = None;
    let handshake = Handshake::new(prologue, rt::random());
    if role == Role::Offerer {
        let greeting = handshake.greeting().to_vec();
        socket.send_binary(greeting).await.ok()?;
    }
    let theirs = loop {
        match socket.receive().await {
            Received::Binary(message) => break message,
            Received::Closed(_) => return None,
            Received::Text(text) => pause = Pause::parse(&text).or(pause),
            Received::Other => {}
        }
    };
    if role == Role::Offerer {
        return Some((handshake.finish(&theirs).ok()?, pause));
    }
    let (response, keys) = handshake.respond(&theirs).ok()?;
    socket.send_binary(response).await.ok()?;
    Some((keys, pause))
}
