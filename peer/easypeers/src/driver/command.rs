//! What a handle asks of the driver.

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

/// Carries the answer to a command. It may be dropped: the caller may have stopped waiting.
pub(crate) type Reply<T> = oneshot::Sender<T>;

/// What is to be different when the peer leaves and joins again.
#[derive(Debug, Default)]
pub(crate) struct Change {
    /// Another identity, with its address.
    pub(crate) identity: Option<Arc<Identity>>,
    /// Another address. Only in compatibility mode may it be a foreign one.
    pub(crate) address: Option<PeerId>,
    /// Another swarm, with the generation of its documents.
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
    /// Broadcasts an item of a channel. Items delimit themselves, because those that wait are sent as one.
    Publish {
        stream: u32,
        item: Arc<[u8]>,
        latest: Option<String>,
        reply: Reply<Result<MessageId, SendError>>,
    },
    Flush {
        /// The library waits for its own purposes, so a loss still has to be reported to the application.
        is_silent: bool,
        reply: Reply<Result<(), SendError>>,
    },
    /// Answers once every direct message so far has its receipt.
    FlushDirect {
        reply: Reply<Result<(), SendError>>,
    },
    Direct {
        to: PeerId,
        data: Data,
        /// It may go unsealed to a peer of Easypeers 1.
        to_v1: bool,
        reply: Reply<Result<Receipt, SendError>>,
    },
    Rejoin {
        change: Change,
        reply: Reply<Result<(), SendError>>,
    },
    SetMaxPeers {
        max_peers: usize,
        reply: Reply<()>,
    },
    SetTimeout {
        timeout: Duration,
        reply: Reply<()>,
    },
    Disconnect {
        peer: PeerId,
        reply: Reply<bool>,
    },
    UseTrackers {
        use_them: bool,
        reply: Reply<()>,
    },
    Close {
        /// With it, the links stay open until a member that stays has the last messages. It gets the result of that.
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
        /// `None` is the host.
        to: Option<PeerId>,
        id: u64,
        message: Encoded,
        timeout: Duration,
        reply: Reply<Result<(PeerId, Value), RequestError>>,
    },
    /// Nobody waits for the answer to this request any more.
    Cancel(u64),
    /// The shared state has another name or profile.
    NewProfile,
    /// Somebody was blocked or unblocked.
    CheckMembers,
    /// A shared state was opened or written.
    LookAtStates,
    #[cfg(feature = "javascript")]
    Resume,
    /// The test network is back, so the trackers are tried at once.
    #[cfg(all(feature = "testing", not(target_family = "wasm")))]
    Reconnect,
    Resign(Reply<Result<(), AppError>>),
    IceServers(Reply<Vec<IceServer>>),
}

impl Command {
    /// What it will take in the core's queue of broadcasts, if it is one.
    pub(crate) fn broadcast_bytes(&self) -> Option<usize> {
        let length = match self {
            Self::Broadcast { data, .. } => data.as_bytes().len(),
            Self::Publish { item, .. } => item.len(),
            _ => return None,
        };
        Some(length.max(LEAST_BYTES))
    }
}
