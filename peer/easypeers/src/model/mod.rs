//! The data types that the public API (`api`) shares with the driver, the task that runs a peer:
//! options, events, errors and shared state.
//!
//! Within this crate, they depend only on `rt` and `files`.

mod app;
mod event;
mod finite;
mod hex_address;
mod ice_server;
mod info;
mod join_error;
mod keep_error;
mod link_error;
mod max_peers;
mod options;
mod pass_token;
mod request;
mod send_error;
mod shared;
mod signed_url;
mod states;
mod token;
mod tracker_url;
mod transport;
#[cfg(not(target_family = "wasm"))]
mod udp_ports;
mod view;

pub(crate) use app::{About, InlineUser, checked_json, within};
pub use app::{
    Allow, AppError, ChannelBatch, ChannelOptions, Member, Payload, Received, Request, Value,
};
pub use event::{Data, Event, MAX_MESSAGE, Message, Receipt, State, Status};
pub use hex_address::HexAddress;
pub use ice_server::IceServer;
pub use info::{PeerInfo, Stats, TrackerInfo};
pub use join_error::JoinError;
pub use keep_error::KeepError;
pub use link_error::{LinkError, SdpError};
pub use max_peers::{DEFAULT_MAX_PEERS, MAX_MAX_PEERS, MIN_MAX_PEERS};
pub(crate) use options::ANNOUNCE_INTERVAL_BOUNDS;
pub use options::{DEFAULT_TIMEOUT, DEFAULT_TRACKER, IceServers, Limits, Options, SendOptions};
pub(crate) use pass_token::PassToken;
pub use request::{RequestError, Target};
pub use send_error::SendError;
pub(crate) use shared::{AppState, Handler, MAX_REQUEST_TIMEOUT, Shared};
pub use shared::{MAX_REQUESTS, REQUEST_TIMEOUT};
pub(crate) use signed_url::{Signed, SignedUrl};
pub(crate) use states::{States, UpdateFunction, UpdateFunctions};
pub use token::Token;
pub use tracker_url::{TrackerUrl, TrackerUrlError};
pub use transport::{ParseTransportError, Transport};
#[cfg(not(target_family = "wasm"))]
pub use udp_ports::{ParsePortsError, UdpPorts};
pub(crate) use view::View;
