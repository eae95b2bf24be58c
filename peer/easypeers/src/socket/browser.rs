//! Connections to a tracker in a browser, with the browser's `WebSocket` and `fetch`.
//!
//! Those APIs have two limits that native sockets lack. A browser cannot send WebSocket pings, so
//! we send a request that every tracker answers instead. It also cannot apply backpressure, so we
//! close the connection if a server sends too much.
//!
//! A browser also hides why a WebSocket was refused, so `explain` asks the tracker over HTTP.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use easypeers_proto::tracker::refusal::{self, RefusalCode};
use js_sys::{Function, JsString, Promise, Uint8Array};
use tokio::sync::{Notify, oneshot};
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{BinaryType, CloseEvent, MessageEvent, Response, WebSocket};

use super::{
    Cause, Ended, GET_TIMEOUT, MAX_ANSWER, MAX_LOG, MAX_MESSAGE, Received, Reply, Resource,
    access_refused, closed_by_tracker, no_answer,
};
use crate::model::TrackerUrl;
use crate::rt;

/// The most bytes that may wait to be read. This is twice the flow control window of a peer
/// connection that the tracker relays.
const MAX_UNREAD_BYTES: usize = 4 << 20;

/// The bytes that each unread message counts in addition to its length, so that the number of empty
/// messages is bounded too.
const MESSAGE_OVERHEAD_BYTES: usize = 32;

/// The most bytes that may wait to be sent. Beyond that, we assume that the tracker has stopped
/// reading.
const MAX_UNSENT_BYTES: u32 = 1 << 20;

/// The limit for the total size of requests with `keepalive`, which continue after their tab is
/// closed. A browser fails the request that takes the total beyond 64 KiB.
const MAX_KEEP_ALIVE_BYTES: usize = 60 << 10;

/// The reason for a WebSocket that closes before it has opened. Browsers reveal nothing more.
const UNREACHABLE_REASON: &str = "it cannot be reached";

/// The reason if the WebSocket does not open although the tracker answers an HTTP request.
const NO_UPGRADE_REASON: &str = "it answers over HTTP but opens no WebSocket (check that a proxy passes on the headers Upgrade and \
    Connection, and that the tracker is not full)";

/// How long the next attempt waits for the tracker to say why it has refused the last one.
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a `keepalive` request continues after its caller has dropped it. If the tab is being
/// closed, this timer never fires, so the request is not aborted.
const ABORT_DELAY: Duration = Duration::from_millis(500);

thread_local! {
    /// The total size of the `keepalive` requests in flight, in bytes.
    static KEPT_ALIVE: Cell<usize> = const { Cell::new(0) };
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_name = fetch)]
    async fn fetch(url: &str, options: &JsValue) -> Result<JsValue, JsValue>;

    type AbortController;

    #[wasm_bindgen(constructor)]
    fn new() -> AbortController;
}

/// Aborts an unfinished request when it is dropped. Otherwise the request would keep one of the
/// browser's six connections to the host.
struct AbortOnDrop(Option<AbortController>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(controller) = &self.0 {
            call(controller, "abort");
        }
    }
}

/// Opens WebSockets and sends HTTP requests to trackers.
#[derive(Debug, Clone)]
pub(crate) struct Connector;

impl Connector {
    pub(crate) const fn new() -> Self {
        Self
    }

    /// Opens a WebSocket within the timeout `patience`. A browser does not reveal why an upgrade
    /// was refused, so call `explain` after a failure.
    pub(crate) async fn connect(
        &self,
        url: &TrackerUrl,
        patience: Duration,
    ) -> Result<Socket, Ended> {
        let mut socket = Socket::new(url).map_err(|error| words(&error))?;
        match rt::timeout(patience, socket.opened()).await {
            Some(Ok(())) => Ok(socket),
            Some(Err(error)) if is_offline() => Err(Ended::offline(error)),
            Some(Err(error)) => Err((error + permission(url)).into()),
            None => Err((no_answer(patience) + permission(url)).into()),
        }
    }

    /// Finds out why a WebSocket did not open, by fetching `ice.json`.
    ///
    /// An Easypeers tracker refuses that file for the same tokens and origins as the WebSocket, and
    /// a browser lets us read this response.
    pub(crate) async fn explain(&self, url: &TrackerUrl, ended: Ended) -> Ended {
        if ended.cause == Cause::Offline || !ended.reason.starts_with(UNREACHABLE_REASON) {
            return ended;
        }
        let (path, unused) = (url.path_of("ice.json"), AtomicBool::new(false));
        let options = js_sys::Object::new();
        let answer = rt::timeout(
            EXPLANATION_TIMEOUT,
            request(url, &path, &options, MAX_ANSWER, &unused),
        )
        .await;
        let (status, body, code) = answer.flatten().unwrap_or_default();
        let explained = match (status, body.first()) {
            // A development server answers every path, but with HTML.
            (204, _) | (200, Some(b'{' | b'[')) => Some(Ended::from(NO_UPGRADE_REASON.to_owned())),
            _ => access_refused(status, &body),
        };
        explained.map_or(ended, |explained| Ended { code, ..explained })
    }

    /// Fetches `path` from the tracker's host. Returns `None` after a timeout. The status is 0 if
    /// the response is too large, or the browser does not let us read it.
    pub(crate) async fn get(&self, url: &TrackerUrl, path: &str) -> Option<Resource> {
        // A browser cannot tell a host that refuses the request from one that is unreachable.
        let (options, unused) = (js_sys::Object::new(), AtomicBool::new(false));
        let answer = rt::timeout(
            GET_TIMEOUT,
            request(url, path, &options, MAX_ANSWER, &unused),
        )
        .await?;
        Some(match answer.unwrap_or_default() {
            (200..300, body, _) => Ok(body),
            (status, _, code) => Err((status, code)),
        })
    }

    /// Sends a POST request, and returns `None` if there is no answer. With `outlives_page`, the
    /// request uses `keepalive` if the size limit allows.
    ///
    /// `has_progress` is set whenever a part of the answer arrives.
    pub(crate) async fn post(
        &self,
        url: &TrackerUrl,
        path: &str,
        body: Vec<u8>,
        outlives_page: bool,
        has_progress: Arc<AtomicBool>,
    ) -> Option<Reply> {
        let options = js_sys::Object::new();
        let set = |name: &str, value: JsValue| js_sys::Reflect::set(&options, &name.into(), &value);
        set("method", "POST".into()).ok()?;
        set("body", Uint8Array::from(&*body).into()).ok()?;
        // `share` is what this request counts towards the limit, or `None` without `keepalive`.
        let share = Some(body.len())
            .filter(|length| outlives_page && KEPT_ALIVE.get() + length <= MAX_KEEP_ALIVE_BYTES);
        set("keepalive", share.is_some().into()).ok()?;
        KEPT_ALIVE.set(KEPT_ALIVE.get() + share.unwrap_or(0));
        let (url, path, (mut done, answer)) = (url.clone(), path.to_owned(), oneshot::channel());
        // The request runs in a task of its own, so that it can continue after its caller is gone.
        rt::spawn(async move {
            let given_up = async {
                done.closed().await;
                rt::sleep(share.map_or(Duration::ZERO, |_| ABORT_DELAY)).await;
            };
            let answer = tokio::select! {
                biased;
                answer = request(&url, &path, &options, MAX_LOG, &has_progress) => answer,
                () = given_up => None,
            };
            KEPT_ALIVE.set(KEPT_ALIVE.get() - share.unwrap_or(0));
            let _ = done.send(answer);
        });
        answer.await.ok()?
    }
}

/// Sends a request with `fetch`, and reads a body of at most `most` bytes. Sets `has_progress`
/// whenever a part of the answer arrives.
async fn request(
    url: &TrackerUrl,
    path: &str,
    options: &JsValue,
    most: usize,
    has_progress: &AtomicBool,
) -> Option<Reply> {
    let scheme = if url.is_secure() { "https" } else { "http" };
    let resource = format!("{scheme}://{}{path}", url.authority());
    let controller = AbortController::new();
    js_sys::Reflect::set(options, &"signal".into(), &field(&controller, "signal")?).ok()?;
    let mut unfinished = AbortOnDrop(Some(controller));
    let response: Response = fetch(&resource, options).await.ok()?.dyn_into().ok()?;
    let mut body = Vec::new();
    // An answer with a status such as 204 has no stream.
    let reader = call(&field(&response, "body")?, "getReader");
    while let Some(reader) = &reader {
        let read: Promise = call(reader, "read")?.unchecked_into();
        let part = field(&JsFuture::from(read).await.ok()?, "value")?;
        if part.is_undefined() {
            break;
        }
        body.extend_from_slice(&part.unchecked_into::<Uint8Array>().to_vec());
        has_progress.store(true, Ordering::Relaxed);
        if body.len() > most {
            return None;
        }
    }
    unfinished.0.take();
    let (status, code) = (response.status(), header(&response, refusal::HEADER));
    let code = RefusalCode::of_response(status, code.as_deref());
    Some((status, body, code))
}

fn header(response: &JsValue, name: &str) -> Option<String> {
    let headers = field(response, "headers")?;
    let get: Function = field(&headers, "get")?.unchecked_into();
    get.call1(&headers, &JsValue::from_str(name))
        .ok()?
        .as_string()
}

fn field(object: &JsValue, name: &str) -> Option<JsValue> {
    js_sys::Reflect::get(object, &name.into()).ok()
}

/// Calls a method without arguments.
fn call(object: &JsValue, method: &str) -> Option<JsValue> {
    let method: Function = field(object, method)?.unchecked_into();
    method.call0(object).ok()
}

/// Whether WebSockets to one tracker open one after another instead of in parallel. That is so in
/// browsers, which we recognise by the global `origin`, and not in Node.
pub(crate) fn opens_one_at_a_time(_: &TrackerUrl) -> bool {
    field(&js_sys::global(), "origin").is_some_and(|origin| origin.is_string())
}

/// Whether the browser says that this device has no network.
fn is_offline() -> bool {
    let navigator = js_sys::Reflect::get(&js_sys::global(), &"navigator".into());
    let online = navigator.and_then(|navigator| js_sys::Reflect::get(&navigator, &"onLine".into()));
    online.is_ok_and(|online| online.as_bool() == Some(false))
}

/// Advice to append to an error if the web page comes from the internet and its tracker is local.
///
/// Chrome's Local Network Access blocks such connections without a permission, and does not tell
/// the page why.
fn permission(tracker: &TrackerUrl) -> &'static str {
    let origin = js_sys::Reflect::get(&js_sys::global(), &"origin".into());
    let origin = origin.ok().and_then(|origin| origin.as_string());
    let page = origin.and_then(|origin| ["ws", origin.strip_prefix("http")?].concat().parse().ok());
    match tracker.is_local() && page.is_some_and(|page: TrackerUrl| !page.is_local()) {
        true => {
            " (a page from the internet needs https and the permission for local network access)"
        }
        false => "",
    }
}

/// The state that the WebSocket's event handlers write, and that the reading task consumes.
#[derive(Debug, Default)]
struct Inbox {
    opened: bool,
    /// Each message, and what it counts towards `unread`.
    messages: VecDeque<(Received, usize)>,
    unread: usize,
    /// Why the connection has ended.
    closed: Option<String>,
    close_code: Option<u16>,
}

#[derive(Debug, Default)]
struct Shared {
    inbox: RefCell<Inbox>,
    changed: Notify,
}

impl Shared {
    fn change(&self, change: impl FnOnce(&mut Inbox)) {
        change(&mut self.inbox.borrow_mut());
        self.changed.notify_one();
    }

    async fn receive(&self) -> Received {
        loop {
            {
                let mut inbox = self.inbox.borrow_mut();
                if let Some((message, size)) = inbox.messages.pop_front() {
                    inbox.unread -= size;
                    return message;
                }
                if let Some(reason) = &inbox.closed {
                    return closed_by_tracker(inbox.close_code, Some(reason.clone()));
                }
            }
            self.changed.notified().await;
        }
    }
}

/// A connection to a tracker.
pub(crate) struct Socket {
    socket: WebSocket,
    shared: Rc<Shared>,
    _on_open: Closure<dyn FnMut()>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_close: Closure<dyn FnMut(CloseEvent)>,
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Socket")
    }
}

#[expect(
    clippy::needless_pass_by_ref_mut,
    reason = "the same signatures as a native socket"
)]
impl Socket {
    fn new(url: &TrackerUrl) -> Result<Self, JsValue> {
        let socket = WebSocket::new(&url.to_string())?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        let shared = Rc::<Shared>::default();
        let inbox = Rc::clone(&shared);
        let on_open =
            Closure::<dyn FnMut()>::new(move || inbox.change(|inbox| inbox.opened = true));
        let inbox = Rc::clone(&shared);
        let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
            inbox.change(|inbox| inbox.take(&event));
        });
        let inbox = Rc::clone(&shared);
        let on_close = Closure::<dyn FnMut(CloseEvent)>::new(move |event: CloseEvent| {
            inbox.change(|inbox| {
                inbox.close_code = Some(event.code());
                let said = Some(event.reason()).filter(|reason| !reason.is_empty());
                inbox.closed.get_or_insert_with(|| match said {
                    Some(reason) => reason,
                    // The browser gives no further details.
                    None if !inbox.opened => UNREACHABLE_REASON.to_owned(),
                    None if event.code() == 1006 => "connection lost".to_owned(),
                    None => String::new(),
                });
            });
        });
        socket.set_onopen(Some(on_open.as_ref().unchecked_ref()));
        socket.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(on_close.as_ref().unchecked_ref()));
        Ok(Self {
            socket,
            shared,
            _on_open: on_open,
            _on_message: on_message,
            _on_close: on_close,
        })
    }

    async fn opened(&mut self) -> Result<(), String> {
        loop {
            {
                let inbox = self.shared.inbox.borrow();
                if let Some(reason) = &inbox.closed {
                    return Err(reason.clone());
                }
                if inbox.opened {
                    return Ok(());
                }
            }
            self.shared.changed.notified().await;
        }
    }

    /// Waits for the next message, or the end of the connection. This method is cancel safe.
    pub(crate) async fn receive(&mut self) -> Received {
        self.shared.receive().await
    }

    /// Calls `send`, unless the socket is closing.
    ///
    /// A closing socket would drop the message and print an error on the console. We report no
    /// error either, because the reader is about to learn why the socket closes.
    fn write(&self, send: impl FnOnce(&WebSocket) -> Result<(), JsValue>) -> Result<(), String> {
        if self.socket.ready_state() > WebSocket::OPEN {
            return Ok(());
        }
        send(&self.socket).map_err(|error| words(&error))
    }

    /// Splits the socket into its two directions. It stays open until both halves are dropped.
    pub(crate) fn split(self) -> (SocketWriter, SocketReader) {
        let socket = Rc::new(self);
        (SocketWriter(Rc::clone(&socket)), SocketReader(socket))
    }

    #[expect(clippy::unused_async, reason = "a native socket waits")]
    pub(crate) async fn send_binary(&mut self, bytes: Vec<u8>) -> Result<(), String> {
        self.write(|socket| socket.send_with_u8_array(&bytes))
    }

    /// Whether the connection's local IP address has disappeared. Always `false`, because browsers
    /// close such connections themselves.
    #[expect(clippy::unused_self, reason = "a native socket knows its address")]
    pub(crate) const fn is_stranded(&self) -> bool {
        false
    }

    /// Always `None`, because browsers do not reveal the local IP address.
    pub(crate) const fn local_address(&self) -> Option<std::net::IpAddr> {
        None
    }

    #[expect(clippy::unused_async, reason = "a native socket waits")]
    pub(crate) async fn send(&mut self, text: String) -> Result<(), String> {
        if self.socket.buffered_amount() > MAX_UNSENT_BYTES {
            return Err("it does not read".to_owned());
        }
        self.write(|socket| socket.send_with_str(&text))
    }

    /// Checks that the tracker is alive. Browsers cannot send pings, so this sends the request that
    /// `question` builds.
    pub(crate) async fn ping(&mut self, question: impl FnOnce() -> String) -> Result<(), String> {
        self.send(question()).await
    }

    #[expect(clippy::unused_async, reason = "a native socket waits")]
    pub(crate) async fn close(&mut self) {
        // An error here means that the socket is closed already.
        let _ = self.socket.close();
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.socket.set_onopen(None);
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        let _ = self.socket.close();
    }
}

impl Inbox {
    /// Queues a received message, or marks the connection as ended if the message exceeds a limit.
    fn take(&mut self, event: &MessageEvent) {
        let data = event.data();
        let content = (data.dyn_ref::<JsString>()).ok_or_else(|| Uint8Array::new(&data));
        let length = match &content {
            Ok(text) => text.length() as usize,
            Err(bytes) => bytes.length() as usize,
        };
        let size = length + MESSAGE_OVERHEAD_BYTES;
        if self.closed.is_some() || length > MAX_MESSAGE || self.unread + size > MAX_UNREAD_BYTES {
            self.closed = Some("it sends too much".to_owned());
            return;
        }
        self.unread += size;
        let message = match content {
            Ok(text) => Received::Text(String::from(text)),
            Err(bytes) => Received::Binary(bytes.to_vec()),
        };
        self.messages.push_back((message, size));
    }
}

/// The sending half of a [`Socket`], for binary messages. The caller bounds what is in flight.
pub(crate) struct SocketWriter(Rc<Socket>);

#[expect(
    clippy::unused_async,
    clippy::needless_pass_by_ref_mut,
    reason = "the same signatures as a native socket"
)]
impl SocketWriter {
    pub(crate) async fn send(&mut self, bytes: Vec<u8>) -> Result<(), String> {
        self.0.write(|socket| socket.send_with_u8_array(&bytes))
    }

    pub(crate) async fn close(&mut self) {
        // An error here means that the socket is closed already.
        let _ = self.0.socket.close();
    }
}

/// The receiving half of a [`Socket`].
pub(crate) struct SocketReader(Rc<Socket>);

impl SocketReader {
    #[expect(
        clippy::needless_pass_by_ref_mut,
        reason = "the same signature as a native socket"
    )]
    pub(crate) async fn receive(&mut self) -> Received {
        self.0.shared.receive().await
    }
}

/// The message of a JavaScript error, without the name of its type.
fn words(error: &JsValue) -> String {
    match error.dyn_ref::<js_sys::Error>() {
        Some(error) => String::from(error.message()),
        None => "the browser refused".to_owned(),
    }
}
