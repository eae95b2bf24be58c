//! A WebTorrent-compatible WebSocket tracker as a library. The binary `tracker` is a thin wrapper
//! around it. To embed the tracker in your own program, see [`Server`].
//!
//! The default features are `sqlite`, for a store in a file, and `redis`, for a cluster and a store
//! in Redis.
//!
//! A WebTorrent message passes through these modules:
//!
//! 1. `server::accept` and `http::upgrade` decide who may connect.
//! 2. `session::driver` reads the WebSocket frames, and `easypeers_proto::tracker` decodes the
//!    message.
//! 3. `session::protocols::webtorrent` and `core::client` check what the client may do.
//! 4. `core::swarms` chooses the receivers.
//! 5. The message is encoded once, and goes through the receiver's send queue to its socket.
//!
//! docs/internals/architecture.md explains the design.
//!
//! # Terms
//!
//! - A *swarm* is the set of peers that have announced one infohash: a room or a torrent.
//! - An *announce* adds a peer to a swarm or keeps it there, and may carry WebRTC offers. The peers
//!   that get them are *receivers*.
//! - A *link* is a connection between two peers. A *fallback link* runs through the tracker over
//!   WebSockets, where WebRTC fails.
//! - A *site* is an IPv4 address or an IPv6 /48. Resources are shared among sites, because
//!   connections and peer ids cost an attacker nothing.
//! - A connection's *outbox* holds the frames that its socket cannot take yet.
//! - The *sweep* is the task that visits all connections and swarms regularly, to ping clients and
//!   enforce timeouts.
//! - A *node* is one tracker process of a cluster. The *engine* is the server that all nodes share,
//!   usually Redis.

mod choices;
pub mod cli;
mod clock;
mod cluster;
mod core;
mod fallback;
#[doc(hidden)]
pub mod fuzzing;
mod http;
mod net;
mod relay;
mod server;
mod session;
pub mod settings;
mod store;
mod telemetry;
pub mod ws;

#[doc(hidden)]
pub use choices::seed_choices;

pub use cluster::backend::check_cluster;
pub use easypeers_cli::platform::process::raise_fd_limit;
pub use easypeers_cli::version::{LONG_VERSION, REVISION, RUSTC, VERSION};
pub use http::healthcheck::healthcheck;
pub use net::authority::Trust;
pub use net::listen::{Inherited, ListenError, network_address};
pub use net::tls_error::TlsError;
pub use server::{Reloader, Server, ServerError, check_config};
pub use session::connection::Connection;
pub use session::driver::Handler;
pub use settings::Settings;
pub use settings::access::AccessError;
pub use settings::cluster_address::{ClusterAddress, ClusterAddressError};
pub use settings::kept_secret::keep_turn_secret;
pub use settings::keygen::make_key_pair;
pub use settings::token::{TokenError, make_token};
pub use settings::turn_secret::SecretError;
pub use store::{StoreError, back_up, check_store, check_store_kind, restore};
pub use telemetry::log;
