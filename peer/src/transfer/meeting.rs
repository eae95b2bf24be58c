//! How `peer send` and `peer receive` find each other, count wrong codes, and learn that the other
//! side has stopped or is gone.

use std::time::Duration;

use easypeers::{AppError, Easypeers, PeerId};
use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::failure::fail;
use super::screen::Screen;

/// How often the peer's status and statistics are polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long it may take to connect to the other side, at first or after a lost connection.
pub(super) const LINK_TIMEOUT: Duration = Duration::from_secs(60);

/// After this many attempts with a wrong code, the offer ends.
const MAX_WRONG_GUESSES: u64 = 3;

/// How long it may take until a tracker answers.
const TRACKER_TIMEOUT: Duration = Duration::from_secs(20);

/// How long the receiver waits in an empty room before it gives up. A node of a cluster may learn
/// late that the sender is connected to another node.
const EMPTY_ROOM_TIMEOUT: Duration = Duration::from_secs(4);

/// Replaces [`EMPTY_ROOM_TIMEOUT`] after an outage of the tracker, because the sender needs time to
/// reconnect too.
const SENDER_RECONNECT_TIMEOUT: Duration = Duration::from_secs(25);

/// The interval between two `alive` requests, and the timeout of each.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout of a `stop` request.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until a tracker has answered. Returns whether all trackers were unreachable at first.
pub(super) async fn reach_tracker(peer: &Easypeers, screen: &Screen) -> anyhow::Result<bool> {
    let (start, mut has_told) = (Instant::now(), false);
    // `members` is set once a tracker has answered. `wire_count` is the number of links.
    while peer.stats().members.is_none() && peer.wire_count() == 0 {
        let reason = peer.status().reason;
        if start.elapsed() >= TRACKER_TIMEOUT {
            return fail(
                "no_tracker",
                format!("{reason}. Name a tracker with --tracker URL, or use --public"),
            );
        }
        if !has_told
            && peer
                .trackers()
                .iter()
                .all(|tracker| tracker.trouble.is_some())
        {
            screen.note(&reason);
            has_told = true;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(has_told)
}

/// Waits for the room's member whose profile marks it as the sender. `was_away` is the result of
/// `reach_tracker`.
///
/// Fails if the code is wrong, if the room has no sender, or if no connection comes about in time.
pub(super) async fn find_sender(peer: &Easypeers, was_away: bool) -> anyhow::Result<PeerId> {
    let (start, alone) = (
        Instant::now(),
        if was_away {
            SENDER_RECONNECT_TIMEOUT
        } else {
            EMPTY_ROOM_TIMEOUT
        },
    );
    loop {
        let members = peer.members();
        if let Some(sender) = members.iter().find(|member| member.profile["send"] == 1) {
            return Ok(sender.address);
        }
        // The sender has refused our password. We give up at once, because each automatic retry
        // would count as a further wrong guess, and three of them end the offer.
        if guesses(peer) > 0 && peer.wire_count() == 0 {
            return fail(
                "wrong_code",
                "the code is wrong. Check it before you try again: three wrong ones end the offer",
            );
        }
        // We can be sure that there is no sender only if we know every member that the tracker
        // counts.
        let knows_all = peer.stats().members == Some(members.len() as u32 + 1);
        if start.elapsed() >= alone && knows_all {
            return fail(
                "no_offer",
                "nobody offers files under this code right now. Check its number, and that both sides use the same tracker. A code works once. If the sender is still waiting and its connection or the tracker was down, try again in half a minute",
            );
        }
        let status = peer.status();
        let is_hopeless = start.elapsed() >= alone && status.code == "other_version";
        if is_hopeless || start.elapsed() >= LINK_TIMEOUT {
            return fail(
                "unreachable",
                format!("cannot reach the sender: {}", status.reason),
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Counts the connections that failed authentication. Each may have tested a password, even if the
/// other side hung up before it sent its own proof. A peer of another version is refused before
/// any key exchange, so it has tested nothing.
fn guesses(peer: &Easypeers) -> u64 {
    peer.stats()
        .links_refused
        .iter()
        .filter(|(reason, _)| *reason != "other_version")
        .map(|(_, count)| count)
        .sum()
}

/// Protects the code against guessing. It runs alongside the transfer, and never returns `Ok`.
///
/// After three wrong guesses it leaves the trackers, so that nobody else can connect, and fails
/// once the existing links have closed. A running transfer can therefore finish. While it counts
/// guesses, it also tells the user once if the tracker slows the transfer down.
pub(super) async fn guard<T>(peer: &Easypeers, screen: &Screen) -> anyhow::Result<T> {
    let mut has_told = false;
    while guesses(peer) < MAX_WRONG_GUESSES {
        if !has_told && peer.wire_count() > 0 && peer.is_throttled() {
            screen.note(&peer.status().reason);
            has_told = true;
        }
        sleep(POLL_INTERVAL).await;
    }
    peer.use_trackers(false).await?;
    while peer.wire_count() > 0 {
        sleep(POLL_INTERVAL).await;
    }
    fail(
        "too_many_guesses",
        "somebody tried a wrong code three times, so the offer has ended. Send again for a new code",
    )
}

/// Checks whether a member still answers. Neither side has a handler for `alive`, so the error "no
/// handler" is the expected answer.
pub(super) async fn is_alive(peer: &Easypeers, member: PeerId) -> bool {
    let answer = peer.request_within::<_, Value>(KEEPALIVE_INTERVAL, member, "alive", &Value::Null);
    matches!(answer.await, Ok(_) | Err(AppError::NoHandler(_)))
}

/// Fails once the member has not responded for a minute.
///
/// The timeout of a file transfer is not enough to notice a crash: piped input may pause for longer
/// than a minute, and no transfer is open during the pause.
pub(super) async fn watch<T>(peer: &Easypeers, member: PeerId) -> anyhow::Result<T> {
    let mut heard = Instant::now();
    while heard.elapsed() < LINK_TIMEOUT {
        sleep(KEEPALIVE_INTERVAL).await;
        // On a slow link, the request would wait behind file data and time out. An open link is
        // proof enough, because the library closes a link on which nothing arrives.
        let is_linked = peer
            .peers()
            .iter()
            .any(|neighbor| neighbor.address == member);
        if is_linked || is_alive(peer, member).await {
            heard = Instant::now();
        }
    }
    fail("timeout", "the other side has been silent for a minute")
}

/// Tells the other members why this peer stops. They get only the error code, because the message
/// may contain local paths.
pub(super) async fn say_stop(peer: &Easypeers, code: &str) {
    let (code, members) = (code.to_owned(), peer.members());
    let told = (members.iter())
        .map(|member| peer.request_within::<_, Value>(STOP_TIMEOUT, member.address, "stop", &code));
    join_all(told).await;
}

/// Translates the error code in the other side's `stop` request into our own error code and
/// message. `side` is "sender" or "receiver".
pub(super) fn stopped(side: &str, code: &str) -> (&'static str, String) {
    let (code, words) = match code {
        "done" => (
            "no_offer",
            "has given everything to another receiver, and a code works once",
        ),
        "rejected" => ("rejected", "has declined"),
        "interrupted" => ("left", "was interrupted"),
        "disk_full" => ("disk_full", "has no room"),
        "bad_name" => ("bad_name", "cannot store some of the names"),
        "exists" => ("exists", "has other files under the same names"),
        _ => ("left", "has stopped after an error"),
    };
    (code, format!("the {side} {words}"))
}
