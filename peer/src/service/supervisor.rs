//! Tells a supervisor such as systemd that the peer is ready, stopping, or still working.

use easypeers::Easypeers;
use easypeers_cli::platform::supervisor::{State, notify, watchdog_interval};

/// Reports that the peer has started. It need not be connected to any other peer yet.
pub(crate) fn ready() {
    notify(State::Ready);
}

pub(crate) fn stopping() {
    notify(State::Stopping);
}

/// Notifies the supervisor's watchdog periodically, for as long as the peer's background task
/// responds.
pub(crate) async fn watchdog(peer: Easypeers) {
    let Some(interval) = watchdog_interval() else {
        return;
    };
    let mut ticks = tokio::time::interval(interval);
    loop {
        ticks.tick().await;
        // Disconnecting from ourselves changes nothing, because a peer has no link to itself. But
        // the call is answered by the peer's background task, so it proves that the task is alive.
        if peer.disconnect(peer.address()).await.is_err() {
            return;
        }
        notify(State::Alive);
    }
}
