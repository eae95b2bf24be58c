//! The commands that the application's handles (`Easypeers`, channels and so on) send to the
//! driver, the task that runs the peer.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::direct::LEAST_BYTES;
use easypeers_core::peer::Encoded;
use easypeers_proto::crypto::Identity;
use easypeers_proto::{InfoHash, MessageId, PeerId};
use tokio::sync::oneshot;

use crate::model::{
    AppError, Data, IceServer, Receipt, RequestError, SendError, SendOptions, Value,
};

/// Carries the result of a command back to its caller. Sending may fail, because the caller may
/// have stopped waiting.
pub(crate) type Reply<T> = oneshot::Sender<T>;

/// The settings that change when the peer leaves its room and joins again. `None` keeps the current
/// value.
#[derive(Debug, Default)]
pub(crate) struct Change {
    /// A new identity. The peer address is derived from it.
    pub(crate) identity: Option<Arc<Identity>>,
    /// A new peer address. It must match the identity, except in compatibility mode (for Easypeers
    /// 1).
    pub(crate) address: Option<PeerId>,
    /// The infohash of the room to move to, and its generation. The generation is a number that
    /// tells this room's shared documents from those of the peer's earlier rooms.
    pub(crate) swarm: Option<(InfoHash, u64)>,
}

/// What a handle asks of the driver.
#[derive(Debug)]
pub(crate) enum Command {
    App(AppCommand),
    Broadcast {
        data: Data,
        options: SendOptions,
        reply: Reply<Result<MessageId, SendError>>,
    },
    /// Broadcasts an *item*, which is one encoded message of a channel. Items are self-delimiting,
    /// because queued items are sent together in one broadcast.
    ///
    /// `stream` identifies the channel, within which messages stay in order. If `latest` is set,
    /// the item replaces a waiting one with the same key.
    Publish {
        stream: u32,
        item: Arc<[u8]>,
        latest: Option<String>,
        reply: Reply<Result<MessageId, SendError>>,
    },
    /// Replies once the broadcasts that were sent so far have reached another peer.
    Flush {
        /// Set when the library flushes for its own purposes. Such a flush does not consume the
        /// report of a lost message, which the application's next flush must still get.
        is_silent: bool,
        reply: Reply<Result<(), SendError>>,
    },
    /// Replies once every direct message that was sent so far has a receipt (its delivery result).
    FlushDirect {
        reply: Reply<Result<(), SendError>>,
    },
    Direct {
        to: PeerId,
        data: Data,
        /// The message may be sent to a peer of Easypeers 1, without end-to-end encryption.
        to_v1: bool,
        reply: Reply<Result<Receipt, SendError>>,
    },
    /// Leaves the room, applies the change, and joins again.
    Rejoin {
        change: Change,
        reply: Reply<Result<(), SendError>>,
    },
    SetMaxPeers {
        max_peers: usize,
        reply: Reply<()>,
    },
    /// Sets the time between two announces to the trackers.
    SetTimeout {
        timeout: Duration,
        reply: Reply<()>,
    },
    /// Closes the connection to this peer. The reply says whether there was one.
    Disconnect {
        peer: PeerId,
        reply: Reply<bool>,
    },
    UseTrackers {
        use_them: bool,
        reply: Reply<()>,
    },
    Close {
        /// If this is set, the connections stay open until a member that stays in the room has
        /// received our last messages. The outcome is sent here.
        handed_over: Option<Reply<Result<(), SendError>>>,
    },
}

/// What a handle asks about members, channels and requests.
#[derive(Debug)]
pub(crate) enum AppCommand {
    /// Sends on a channel to one member.
    Send {
        to: PeerId,
        message: Encoded,
        latest: Option<String>,
        reply: Reply<Result<Receipt, SendError>>,
    },
    Request {
        /// The receiver, or `None` for the host.
        to: Option<PeerId>,
        id: u64,
        message: Encoded,
        timeout: Duration,
        reply: Reply<Result<(PeerId, Value), RequestError>>,
    },
    /// Cancels the request with this id, because its caller has stopped waiting.
    Cancel(u64),
    /// The name or the profile in [`Shared`](crate::model::Shared) has changed.
    NewProfile,
    /// A member was blocked or unblocked, so the member list must be checked again.
    CheckMembers,
    /// The application has unblocked this member, which need not be listed.
    Unblocked(PeerId),
    /// A shared state was opened or written.
    LookAtStates,
    /// The browser tab runs again after it was frozen, or is visible again.
    #[cfg(any(test, feature = "javascript"))]
    Resume,
    /// The simulated network of a test is up again. Reconnect to the trackers at once.
    #[cfg(all(feature = "testing", not(target_family = "wasm")))]
    Reconnect,
    Resign(Reply<Result<(), AppError>>),
    IceServers(Reply<Vec<IceServer>>),
}

impl Command {
    /// The bytes that this command will take in the core's queue of broadcasts, or `None` if it is
    /// not a broadcast. A short message counts as `LEAST_BYTES`.
    pub(crate) fn broadcast_bytes(&self) -> Option<usize> {
        let length = match self {
            Self::Broadcast { data, .. } => data.as_bytes().len(),
            Self::Publish { item, .. } => item.len(),
            _ => return None,
        };
        Some(length.max(LEAST_BYTES))
    }
}
