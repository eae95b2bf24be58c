//! Easypeers: self-healing partial meshes over WebRTC, introduced by WebTorrent trackers.
//!
//! ```no_run
//! use easypeers::{Easypeers, Event};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let peer = Easypeers::topic("my topic").tracker("ws://localhost:3000").join().await?;
//! let mut events = peer.events();
//! peer.send("hello, mesh").await?;
//! while let Some(event) = events.next().await {
//!     if let Event::Message(message) = event {
//!         println!("{}: {:?}", message.from, message.data.as_text());
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The feature `compat`, off by default, adds links to peers of Easypeers 1. Their messages are not
//! authenticated.
//!
//! Inside: `api` is the handle, `driver` the task behind it, `event_queue` what goes from one to the other,
//! `model` the types of both, `files` the transfers. Below are
//! [`link`] (WebRTC), [`tracker`] (signalling), `socket` (connections to servers) and `rt` (tasks and clocks of the platform). The
//! protocol itself is in `easypeers-core`.

#![deny(missing_docs)]

mod api;
#[cfg(feature = "javascript")]
#[doc(hidden)]
pub mod binding;
mod codes;
mod driver;
mod event_queue;
mod files;
mod keep;
pub mod link;
mod model;
#[cfg(not(target_family = "wasm"))]
mod open_files;
mod rt;
mod socket;
mod text;
pub mod tracker;
#[cfg(all(target_family = "wasm", feature = "javascript"))]
pub mod web;
#[cfg(all(target_family = "wasm", feature = "javascript"))]
mod web_panic;

pub use api::{
    Builder, Channel, Easypeers, Events, Messages, SharedState, StateChange, StateChanges,
};
pub use easypeers_core::rate::Rate;
pub use easypeers_proto::crypto::Identity;
pub use easypeers_proto::nickname::Nickname;
pub use easypeers_proto::{InfoHash, MessageId, PeerId};
pub use event_queue::{EVENT_BYTES, EVENT_QUEUE};
#[cfg(not(target_family = "wasm"))]
pub use files::native::create_folder;
pub use files::{
    FileError, FileErrorKind, FileOffer, FileSink, FileSource, MAX_TRANSFERS, Transfer,
    Transferred, check_file_name,
};
pub use keep::{KeepError, Kept};
pub use model::{
    Allow, AppError, ChannelBatch, ChannelOptions, DEFAULT_MAX_PEERS, DEFAULT_TIMEOUT,
    DEFAULT_TRACKER, Data, Event, IceServers, JoinError, Limits, MAX_MAX_PEERS, MAX_MESSAGE,
    MAX_REQUESTS, MIN_MAX_PEERS, Member, Message, Options, Payload, PeerInfo, REQUEST_TIMEOUT,
    Receipt, Received, Request, RequestError, SendError, SendOptions, State, Stats, Status, Target,
    Token, TrackerInfo, Value,
};
pub use text::visible;
