//! Peer-to-peer rooms over WebRTC, with messages, requests, shared state and file transfer.
//!
//! Peers that use the same *topic* form a *room*. A server called the *tracker* introduces them to
//! each other, and they then connect directly. Such a connection is a *link*, and the peer at its
//! other end is a *neighbour*. Each peer keeps a few links, six by default, and passes messages on
//! for the others, so the mesh scales beyond what connecting every pair allows.
//! All traffic is end-to-end encrypted. The crate runs natively and in browsers, and its peers
//! share rooms with those of the npm package `easypeers`.
//!
//! # Joining a room
//!
//! [`Easypeers::topic`] returns a [`Builder`]. Joining gives you an [`Easypeers`] handle, which you
//! can clone, while a background task does the work. Outside a browser it needs a tokio runtime,
//! unless you use [`Builder::spawn`].
//!
//! ```no_run
//! use easypeers::{Easypeers, Event};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let peer = Easypeers::topic("demo")
//!         .tracker("ws://localhost:3000")
//!         .name("Ferris")
//!         .join()
//!         .await?;
//!     let mut events = peer.events();
//!     println!("Waiting for others");
//!
//!     while let Some(event) = events.next().await {
//!         match event {
//!             Event::Join(member) => println!("{} is here", member.name),
//!             Event::Message(message) => println!("Somebody says {:?}", message.data.as_text()),
//!             _ => {}
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! Start the project's `tracker`, run this, and open the demo page at <http://localhost:3000>. The
//! program prints the visitor's nickname, and whatever you write into the page's chat.
//!
//! `join` returns before there is a link, and an unreachable tracker is not an error, because the
//! peer keeps trying. [`Easypeers::joined`] waits until [`Easypeers::members`] is complete, and
//! [`Easypeers::status`] says why there is no link. Anyone who guesses the topic can join, unless
//! you set [`Builder::password`] or [`Builder::key`].
//!
//! Each member has an address, a [`PeerId`], which is derived from its [`Identity`] and cannot be
//! forged. The examples below call the address of another member `address`.
//!
//! # Channels
//!
//! A [`Channel`] carries values of any type that serde can handle, to everybody or to one member.
//! The values of one author arrive in order and never twice.
//!
//! ```no_run
//! # async fn run(peer: easypeers::Easypeers, address: easypeers::PeerId) -> Result<(), Box<dyn std::error::Error>> {
//! let (chat, mut messages) = peer.channel::<String>("chat")?;
//! chat.send(&"Hello, everybody".to_owned()).await?;
//!
//! let receipt = chat.send_to(address, &"Only you can read this".to_owned()).await?;
//! println!("{receipt:?}");
//!
//! while let Some(message) = messages.next().await {
//!     match message {
//!         Ok(message) => println!("{}: {}", message.from, message.value),
//!         // One message was lost or had another type. More follow.
//!         Err(error) => eprintln!("{error}"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! For values of which only the newest matters, such as positions, see [`ChannelOptions`].
//!
//! # Requests
//!
//! A request calls a handler on one member and waits for its answer.
//!
//! ```no_run
//! # async fn run(peer: easypeers::Easypeers, address: easypeers::PeerId) -> Result<(), Box<dyn std::error::Error>> {
//! peer.handle("sum", |numbers: Vec<u32>, _request| async move {
//!     numbers.into_iter().try_fold(0, u32::checked_add).ok_or("the sum is too large")
//! })?;
//!
//! let sum: u32 = peer.request(address, "sum", &vec![1, 2, 3]).await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Easypeers::request_host`] asks the *host*, which is the member that has been in the room
//! longest. That puts the actions of all members into one order.
//!
//! # Shared state
//!
//! A [`SharedState`] is a map that every member has a copy of, including those who join later. The
//! last write to a key wins.
//!
//! ```no_run
//! # async fn run(peer: easypeers::Easypeers) -> Result<(), Box<dyn std::error::Error>> {
//! let game = peer.state("game")?;
//! game.loaded().await?;
//! if game.get::<u32>("round")?.is_none() {
//!     game.set("round", &1)?;
//! }
//!
//! let mut changes = game.changes();
//! while let Some(change) = changes.next().await {
//!     println!("{} is now {:?}", change.key, change.value);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A state disappears with the room's last member, unless [`SharedState::keep`] stores it at a
//! tracker that runs with `--store`.
//!
//! # Files
//!
//! A file of any size goes to one member, who gets a [`FileOffer`]. The transfer is verified with
//! BLAKE3, and continues a partial file from an earlier attempt.
//!
//! ```no_run
//! # use easypeers::Event;
//! # use std::path::Path;
//! # async fn run(peer: easypeers::Easypeers, address: easypeers::PeerId) -> Result<(), Box<dyn std::error::Error>> {
//! // The sender:
//! let transfer = peer.send_file(address, Path::new("report.pdf")).await?;
//! transfer.done().await?;
//!
//! // The receiver:
//! let mut events = peer.events();
//! while let Some(event) = events.next().await {
//!     if let Event::File(offer) = event {
//!         offer.accept(Path::new("downloads")).done().await?;
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Game loops
//!
//! A program without async starts its peer with [`Builder::spawn`], which gives it a thread of its
//! own. These methods return at once, and work on any thread:
//!
//! - [`Channel::try_send`] and [`Channel::try_send_to`] send, and [`Messages::try_recv`] and
//!   [`Events::try_recv`] receive.
//! - [`Easypeers::try_request`] makes a request, and [`Easypeers::requests`] collects those to
//!   answer.
//! - [`SharedState::get`], [`SharedState::set`], [`SharedState::keep`] and
//!   [`StateChanges::try_recv`] use a state.
//!
//! # Leaving
//!
//! Call [`Easypeers::close`] or [`Easypeers::close_blocking`] before your program ends. It lets
//! running handlers finish, delivers messages, saves kept states, and says goodbye to the other
//! members.
//!
//! # Errors
//!
//! Errors have a method `code`, such as [`AppError::code`]. It returns a word that stays the same
//! in later versions, and that JavaScript uses too.
//!
//! # Cargo features
//!
//! - `quic`, on by default, moves files and large messages between native peers over QUIC.
//! - `exact-floats`, on by default, reads floats exactly as they were sent. Native programs always
//!   do.
//! - `testing` adds the module `testing`, a network in memory for the tests of your application.
//! - `compat` allows links to peers of Easypeers 1, whose messages cannot be verified.
//! - `javascript` has the bindings of the npm package. Applications do not need it.
//!
//! The modules [`link`] and [`tracker`] are the layers below the handle, which most programs never
//! use. The protocol itself is in the crate `easypeers-core`.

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
#[cfg(all(any(test, feature = "testing"), not(target_family = "wasm")))]
mod simulation;
mod socket;
#[cfg(all(feature = "testing", not(target_family = "wasm")))]
pub mod testing;
mod text;
#[cfg(not(target_family = "wasm"))]
mod tls;
pub mod tracker;
#[cfg(all(target_family = "wasm", feature = "javascript"))]
pub mod web;
#[cfg(all(target_family = "wasm", feature = "javascript"))]
mod web_panic;

pub use api::{
    Builder, Channel, Easypeers, Events, Messages, Pending, Requests, SharedState, StateChange,
    StateChanges,
};
pub use easypeers_core::rate::Rate;
pub use easypeers_proto::crypto::Identity;
#[doc(inline)]
pub use easypeers_proto::crypto::pass::User;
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
    DEFAULT_TRACKER, Data, Event, HexAddress, IceServers, JoinError, Limits, MAX_MAX_PEERS,
    MAX_MESSAGE, MAX_REQUESTS, MIN_MAX_PEERS, Member, Message, Options, ParseTransportError,
    Payload, PeerInfo, REQUEST_TIMEOUT, Receipt, Received, Request, RequestError, SendError,
    SendOptions, State, Stats, Status, Target, Token, TrackerInfo, Transport, Value,
};
pub use text::visible;
