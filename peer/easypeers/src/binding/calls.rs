//! Decodes the calls that the JavaScript API makes, and runs them on the Rust peer.
//!
//! `peer.call('setMaxPeers', 4)` in JavaScript arrives as the JSON `{"setMaxPeers":4}`, and a call
//! without arguments as its name. Times are in milliseconds, and peer addresses are 40 hex digits.
//! A call may also have a *body*, a text or bytes that is passed beside the JSON.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::value::with_value;
use super::{Binding, Entry, Failure, Outcome, events, identity, parse, required, state};
use crate::rt::MaybeSend;
use crate::{
    AppError, ChannelOptions, Data, REQUEST_TIMEOUT, RequestError, SendError, SendOptions, Target,
    Value,
};

/// A call from JavaScript. Most variants stand for the method of `Easypeers` with the same name.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Call {
    Address,
    Identifier,
    MaxPeers,
    Timeout,
    WireCount,
    Status,
    Peers,
    Stats,
    /// The body is the message. The argument is the key of the option `latest`, if any.
    Broadcast(Option<String>),
    /// The body is the message, and the argument is the receiver's address.
    Direct(String),
    Flush,
    /// A flush with which the library waits for a large broadcast. A lost message is still reported
    /// to the application's next flush.
    FlushSilently,
    SetAddress(String),
    /// The body is the 32-byte seed of the new identity.
    SetIdentity,
    SetIdentifier(String),
    SetMaxPeers(usize),
    SetTimeout(u64),
    Disconnect(String),
    UseTrackers(bool),
    /// Stops taking requests. It returns a promise only if there are handlers to wait for.
    FinishHandlers,
    /// Closes the peer. Resolves to a list of warnings about messages that may have been lost.
    Close,
    Leave,
    /// Leaves once a member that stays in the room has received our last messages.
    Depart,
    /// For `Ready` and `Joined`, the argument is an id with which `Abort` can cancel the wait.
    Ready(u64),
    Joined(u64),
    /// `Login` returns the room key, the user and the clock offset from the last pass (the
    /// backend's signed permission). A tab that returns from the back-forward cache starts a new
    /// peer, and restores the user and the offset with `ResumeLogin`.
    Login,
    ResumeLogin(Json),
    Abort(u64),
    Me,
    ViewKey,
    Host,
    Now,
    ServesAsHost,
    Resign,
    /// How far the peer has got in resynchronising with its room.
    Standing,
    /// Reports that the application's listeners have run since the shared states became up to date.
    /// The argument counts how often they have become up to date.
    Listened(u64),
    State(state::StateCall),
    Members,
    MembersArePartial,
    SetProfile {
        name: String,
        profile: Json,
    },
    /// Fails if this is not a valid name for a channel.
    CheckChannel(String),
    /// The body is the value, as in `Request` and `Answer`. Without `to`, it is broadcast.
    ChannelSend {
        name: String,
        to: Option<String>,
        format: Format,
        latest: Option<String>,
        meta: Option<String>,
    },
    /// Sends a request to the peer address `to`, or to the host if `to` is `"host"`. `Abort` with
    /// the same `id` cancels it.
    Request {
        id: u64,
        to: String,
        name: String,
        format: Format,
        timeout: Option<u64>,
    },
    /// From now on, passes the requests with this name to JavaScript. It responds to each with
    /// `Answer`, `Fail`, `Decline` or `NoHandler`.
    Handle(String),
    RemoveHandler(String),
    Answer {
        id: u64,
        format: Format,
    },
    Fail {
        id: u64,
        reason: String,
        /// The machine-readable cause of the handler's error as JSON text, or empty.
        #[serde(default)]
        cause: String,
    },
    /// This peer is no longer the host, so it has not run the request with this id.
    Decline(u64),
    /// The handler of the request with this id has been removed since the request arrived.
    NoHandler(u64),
    /// The browser tab runs again after it was frozen, or is shown again.
    Resume,
    Block(String),
    Unblock(String),
    IceServers,
    /// `SendFile` and `AcceptFile` read their fields themselves, which keeps the browser package
    /// smaller.
    SendFile(Json),
    AcceptFile(Json),
    /// Waits for progress. The arguments are the transfer's id, and the byte count that JavaScript
    /// has seen so far.
    WatchFile(u64, u64),
    StopFile(u64),
    Keep(super::keep::KeepCall),
}

/// How to interpret the body of a call.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Format {
    Json,
    Bytes,
    /// A `Blob` with this media type.
    Blob(String),
}

impl Format {
    fn read(self, body: Option<Data>) -> Result<Value, Failure> {
        match (self, required(body)?) {
            (Self::Json, Data::Text(text)) => Ok(Value::Json(text)),
            (Self::Bytes, Data::Binary(bytes)) => Ok(Value::Bytes(bytes)),
            (Self::Blob(media_type), Data::Binary(bytes)) => Ok(Value::Blob(media_type, bytes)),
            _ => Err(Failure::argument("the content is not of its format")),
        }
    }
}

impl Binding {
    /// Carries out a call.
    ///
    /// # Errors
    /// For arguments that cannot work. Other errors come with the outcome.
    pub fn call(&self, call: &str, body: Option<Data>) -> Result<Outcome, Failure> {
        let peer = self.peer.clone();
        Ok(
            match serde_json::from_str(call).map_err(Failure::argument)? {
                Call::Address => now(peer.address().to_string()),
                Call::Identifier => now(peer.identifier().to_string()),
                Call::MaxPeers => now(peer.max_peers()),
                Call::Timeout => now(events::milliseconds(peer.timeout())),
                Call::WireCount => now(peer.wire_count()),
                Call::Status => now(events::status(&peer.status())),
                Call::Peers => now(Json::from_iter(peer.peers().iter().map(events::neighbor))),
                Call::Stats => now(events::stats(&peer.stats())),
                Call::Broadcast(latest) => {
                    let (data, options) = (required(body)?, SendOptions { latest });
                    sending(async move { Ok(peer.send_with(data, options).await?.to_string()) })
                }
                Call::Direct(to) => {
                    let (to, data) = (parse(&to)?, required(body)?);
                    // Without the option `compat`, no peer of Easypeers 1 is connected, so this is
                    // the same as `send_to`.
                    sending(async move { Ok(events::receipt(peer.send_to_v1(to, data).await?)) })
                }
                call @ (Call::Flush | Call::FlushSilently) => {
                    let is_silent = matches!(call, Call::FlushSilently);
                    later(async move { peer.flush_with(is_silent).await })
                }
                Call::SetAddress(address) => {
                    let address = parse(&address)?;
                    if !self.compat && address != peer.address() {
                        return Err(SendError::ForeignAddress(address).into());
                    }
                    later(async move { peer.set_address(address).await })
                }
                Call::SetIdentity => {
                    let identity = identity(required(body)?.as_bytes())?;
                    later(async move { peer.set_identity(identity).await })
                }
                Call::SetIdentifier(identifier) => later(peer.move_to(parse(&identifier)?)),
                Call::SetMaxPeers(most) => later(async move { peer.set_max_peers(most).await }),
                Call::SetTimeout(time) => {
                    later(async move { peer.set_timeout(Duration::from_millis(time)).await })
                }
                Call::Disconnect(address) => {
                    let address = parse(&address)?;
                    later(async move { peer.disconnect(address).await })
                }
                Call::UseTrackers(use_them) => {
                    later(async move { peer.use_trackers(use_them).await })
                }
                Call::Ready(id) => {
                    self.abortable(id, async move { Ok(peer.ready().await.map(Entry::ok)?) })
                }
                Call::Joined(id) => {
                    self.abortable(id, async move { Ok(peer.joined().await.map(Entry::ok)?) })
                }
                Call::Login => {
                    let key = self
                        .pass
                        .as_ref()
                        .and_then(|pass| pass.lock().key_text.clone());
                    let user = peer.me().user;
                    now(
                        json!({"key": key, "user": user.as_ref().map(crate::User::json), "offset": peer.states().clock_offset()}),
                    )
                }
                Call::ResumeLogin(login) => done(|| {
                    peer.states()
                        .set_clock_offset(login["offset"].as_i64().unwrap_or(0));
                    peer.states().lock().user = login["user"].as_str().and_then(crate::User::parse);
                }),
                Call::Me => now(events::member(&peer.me())),
                Call::ViewKey => now(peer.view_key()),
                Call::Host => now(peer.host().map(|host| host.to_string())),
                Call::Now => now(peer.now()),
                Call::ServesAsHost => now(peer.serves_as_host()),
                Call::Resign => later(async move { peer.resign().await }),
                Call::Standing => now(state::standing(&peer)),
                Call::Listened(serial) => done(|| {
                    peer.states().lock().listened = Some(serial);
                    peer.announce();
                }),
                Call::State(call) => state::call(&peer, call, body)?,
                Call::Abort(id) => done(|| self.requests.abort(id)),
                Call::Members => now(Json::from_iter(peer.members().iter().map(events::member))),
                Call::MembersArePartial => now(peer.members_are_partial()),
                Call::SetProfile { name, profile } => peer.set_profile(&name, &profile).map(now)?,
                Call::CheckChannel(name) => {
                    peer.channel_sender::<Value>(&name).map(drop).map(now)?
                }
                Call::ChannelSend {
                    name,
                    to,
                    format,
                    latest,
                    meta,
                } => {
                    let (channel, value) = (peer.channel_sender(&name)?, format.read(body)?);
                    let (to, options) = (
                        to.as_deref().map(parse).transpose()?,
                        ChannelOptions { latest, meta },
                    );
                    sending(async move {
                        Ok(match to {
                            Some(to) => {
                                events::receipt(channel.send_to_with(to, &value, options).await?)
                            }
                            None => channel.send_with(&value, options).await?.into(),
                        })
                    })
                }
                Call::Request {
                    id,
                    to,
                    name,
                    format,
                    timeout,
                } => {
                    let to = match &*to {
                        "host" => Target::Host,
                        to => Target::Member(parse(to)?),
                    };
                    let value = format.read(body)?;
                    let timeout = timeout.map_or(REQUEST_TIMEOUT, Duration::from_millis);
                    self.abortable(id, async move {
                        match peer.request_with(timeout, to, &name, &value).await {
                            Ok(answer) => Ok(with_value("ok", json!({}), answer)),
                            Err(failed) => events::failed_request(failed),
                        }
                    })
                }
                Call::Handle(name) => self.handle(name).map(now)?,
                Call::RemoveHandler(name) => done(|| peer.remove_handler(&name)),
                Call::Answer { id, format } => {
                    let value = format.read(body)?;
                    done(|| self.requests.answer(id, Ok(value)))
                }
                Call::Fail { id, reason, cause } => {
                    let cause = serde_json::from_str(&cause).unwrap_or_default();
                    done(|| {
                        self.requests
                            .answer(id, Err(RequestError::new(reason, cause)))
                    })
                }
                Call::Decline(id) => {
                    done(|| self.requests.answer(id, Err(RequestError::declined())))
                }
                Call::NoHandler(id) => {
                    let error = AppError::NoHandler(String::new());
                    done(|| self.requests.answer(id, Err(error.into())))
                }
                Call::Resume => done(|| peer.resume()),
                Call::Block(address) => parse(&address)
                    .map(|address| peer.block(address))
                    .map(now)?,
                Call::Unblock(address) => parse(&address)
                    .map(|address| peer.unblock(address))
                    .map(now)?,
                Call::IceServers => {
                    later(async move { peer.ice_servers().await.map(|list| json!(list)) })
                }
                Call::SendFile(file) => now(self.transfers.send(&peer, &file)?),
                Call::AcceptFile(how) => now(self.transfers.accept(&how)?),
                Call::WatchFile(id, known) => later(self.transfers.clone().watch(id, known)),
                Call::StopFile(id) => done(|| self.transfers.stop(id)),
                Call::Keep(call) => self.documents.call(&peer, &self.requests, call, body)?,
                Call::FinishHandlers if !peer.refuse_requests() => now(()),
                Call::FinishHandlers => {
                    later(async move { Ok::<_, Failure>(peer.handlers_finished().await) })
                }
                Call::Close => {
                    later(async move { Ok::<_, Failure>(peer.close_with_warnings().await) })
                }
                Call::Depart => later(async move { peer.depart().await }),
                Call::Leave => later(async move {
                    peer.leave().await;
                    Ok::<_, Failure>(())
                }),
            },
        )
    }

    fn handle(&self, name: String) -> Result<(), AppError> {
        let (requests, key) = (self.requests.clone(), name.clone());
        self.peer.handle_with(&key, move |value, request| {
            requests.clone().handle(name.clone(), value, request)
        })
    }

    /// A result that comes from `work`, unless JavaScript calls `Abort` with this id first.
    fn abortable(
        &self,
        id: u64,
        work: impl Future<Output = Result<Entry, Failure>> + MaybeSend + 'static,
    ) -> Outcome {
        Outcome::Later(Box::pin(self.requests.abortable(id, work)))
    }
}

/// Runs `work` at once. The call's result is `null`.
fn done(work: impl FnOnce()) -> Outcome {
    work();
    Outcome::Now(Json::Null)
}

fn now(value: impl Into<Json>) -> Outcome {
    Outcome::Now(value.into())
}

fn later<T: Into<Json>, E: Into<Failure>>(
    work: impl Future<Output = Result<T, E>> + MaybeSend + 'static,
) -> Outcome {
    Outcome::Later(Box::pin(async move {
        work.await.map(Entry::ok).map_err(Into::into)
    }))
}

/// Like `later`, for a future that sends a message. A process waits for those before it ends.
fn sending<T: Into<Json>>(
    work: impl Future<Output = Result<T, Failure>> + MaybeSend + 'static,
) -> Outcome {
    Outcome::Sending(Box::pin(async move { work.await.map(Entry::ok) }))
}
