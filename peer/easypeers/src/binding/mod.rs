//! The interface through which the JavaScript package controls a Rust peer. It is the same in
//! browsers and in Node, and is not part of the library's API.
//!
//! Calls come in as JSON, and results and events go out as JSON. The payload of a message is passed
//! separately, as the *body*. `web.rs` (for WebAssembly) and the Node addon only move this data
//! between the two languages.
//!
//! - `options` reads the constructor's options, and `calls` dispatches the calls of methods.
//! - `events` converts events to JSON, with the help of `value` and `small`. `batch` encodes events
//!   and results for JavaScript.
//! - `requests` tracks the work that waits for an answer from JavaScript.
//! - `files`, `state` and `keep` have the calls for file transfers, shared states and persistence.
//!
//! `peer/js` has already checked the types of all arguments. This module checks their values.

mod batch;
mod calls;
mod events;
mod files;
mod keep;
mod options;
mod requests;
mod small;
mod state;
mod value;

use std::error::Error;
use std::str::FromStr;
use std::sync::Arc;

use serde_json::{Value as Json, json};

pub use batch::{Batch, Entry};
pub use events::Entries;

use self::files::Transfers;
use self::requests::Requests;
use crate::model::{LinkError, PassToken};
use crate::rt::Boxed;
use crate::{Allow, AppError, Data, Easypeers, Identity, JoinError, Nickname, SendError};

/// A peer for JavaScript.
#[derive(Debug)]
pub struct Binding {
    peer: Easypeers,
    /// Whether the peer also connects to peers of Easypeers 1, the older JavaScript library.
    compat: bool,
    /// The state of the login, in a room that requires passes (signed permissions from the
    /// application's backend).
    pass: Option<Arc<PassToken>>,
    requests: Requests,
    transfers: Transfers,
    documents: keep::Documents,
}

impl Binding {
    /// Joins the room of `topic`. `options` is JSON, and `seed` is the 32-byte secret of the peer's
    /// identity. Also returns the stream of the peer's events.
    ///
    /// # Errors
    /// For options that cannot work.
    pub async fn join(
        topic: &str,
        options: &str,
        seed: &[u8],
        allow: Option<Allow>,
    ) -> Result<(Self, Entries), Failure> {
        let (requests, for_handlers) = Requests::new();
        let mut options = options::read(options, &requests)?;
        options.identity = Some(identity(seed)?);
        options.allow = allow;
        let compat = options.compat;
        let pass = options.token.as_ref().and_then(|token| token.pass.clone());
        // A tab that returns from the back-forward cache passes in the room key from its earlier
        // login, and does not wait for a new one.
        let is_logging_in = options.key.is_none();
        let (peer, events) = Easypeers::join_with_events(topic, options).await?;
        let transfers = Transfers::new(requests.clone());
        let entries = Entries::new(
            &peer,
            events,
            for_handlers,
            transfers.clone(),
            pass.clone(),
            is_logging_in,
        );
        Ok((
            Self {
                peer,
                compat,
                pass,
                requests,
                transfers,
                documents: keep::Documents::default(),
            },
            entries,
        ))
    }

    /// The underlying Rust peer.
    #[must_use]
    pub const fn peer(&self) -> &Easypeers {
        &self.peer
    }
}

/// The nickname and the CSS colour that are derived from a peer address, as JSON.
///
/// # Errors
/// For a malformed address.
pub fn nickname_of(address: &str) -> Result<String, Failure> {
    let nickname = Nickname::of(&parse(address)?);
    let [red, green, blue] = nickname.rgb();
    let colour = format!("rgb({red} {green} {blue})");
    Ok(json!({"name": nickname.to_string(), "colour": colour}).to_string())
}

/// The result of a call.
#[expect(missing_debug_implementations, reason = "a future has none")]
pub enum Outcome {
    /// The result is known at once.
    Now(Json),
    /// The result comes from a future. The peer takes commands in the order in which these futures
    /// are first polled.
    Later(Boxed<Result<Entry, Failure>>),
    /// The result comes from a future that sends a message. A process waits for these futures
    /// before it ends.
    Sending(Boxed<Result<Entry, Failure>>),
}

/// An error for JavaScript.
#[derive(Debug)]
pub struct Failure {
    /// The JavaScript error's `code`.
    pub code: &'static str,
    /// The JavaScript error's `message`.
    pub message: String,
}

impl Failure {
    /// Creates a failure whose message consists of `error` and its chain of sources.
    pub fn new(code: &'static str, error: &impl Error) -> Self {
        let causes = std::iter::successors(error.source(), |&error| error.source());
        let mut message = error.to_string();
        for words in causes.map(ToString::to_string) {
            if !message.contains(&words) {
                message = format!("{message}: {words}");
            }
        }
        Self { code, message }
    }

    fn argument(error: impl ToString) -> Self {
        Self {
            code: "invalid_argument",
            message: error.to_string(),
        }
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        Self::new(error.code(), &error)
    }
}

impl From<AppError> for Failure {
    fn from(error: AppError) -> Self {
        Self::new(error.code(), &error)
    }
}

impl From<JoinError> for Failure {
    fn from(error: JoinError) -> Self {
        match error {
            // Name the option, which this error, unlike those of other options, does not do itself.
            JoinError::Link(LinkError::IceServer { url, reason }) => {
                Self::argument(format!("iceServers: {url}: {reason}"))
            }
            error => Self::new(error.code(), &error),
        }
    }
}

fn parse<T: FromStr<Err: ToString>>(text: &str) -> Result<T, Failure> {
    text.parse().map_err(Failure::argument)
}

fn identity(seed: &[u8]) -> Result<Arc<Identity>, Failure> {
    let seed = seed.try_into();
    let seed = seed.map_err(|_| Failure::argument("an identity is 32 bytes"))?;
    Ok(Arc::new(Identity::from_seed(seed)))
}

fn required(body: Option<Data>) -> Result<Data, Failure> {
    body.ok_or_else(|| Failure::argument("the call has no content"))
}
