//! The WebAssembly exports of the npm package. They pass calls and batches of events between
//! JavaScript and [`binding`](crate::binding), and `peer/js` builds the public API on them.
//!
//! This code runs on the event loop of a browser tab, of a worker, or of Node if the native addon
//! is missing.

use futures_util::FutureExt;
use js_sys::{Array, Error, Function, Promise, Reflect, Uint8Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, future_to_promise, spawn_local};

use crate::binding::{self, Batch, Binding, Entries, Failure, Outcome};
use crate::{Allow, Data, Easypeers};

/// A peer, as JavaScript sees it.
#[wasm_bindgen]
#[derive(Debug)]
pub struct Peer(Binding);

#[wasm_bindgen]
impl Peer {
    /// Joins the room of `topic`. `options` is JSON, and `seed` is the 32-byte secret of the peer's
    /// identity.
    ///
    /// `listener` is called with the JSON text and the payloads of each batch of events, and
    /// without arguments when the peer has ended. If it returns a promise, the next batch waits for
    /// that promise. `allow` gets a peer address, and returns whether to accept that peer.
    ///
    /// # Errors
    /// An `Error` for options that cannot work.
    #[wasm_bindgen(constructor)]
    pub fn new(
        topic: &str,
        options: &str,
        seed: &[u8],
        listener: Function,
        allow: Option<Function>,
    ) -> Result<Self, JsValue> {
        let allow = allow.map(|allow| {
            Allow::new(move |address| {
                let answer = allow.call1(&JsValue::NULL, &address.to_string().into());
                answer.is_ok_and(|answer| answer.is_truthy())
            })
        });
        // In WebAssembly, `join` never has to wait, so one poll completes it.
        let joined = Binding::join(topic, options, seed, allow).now_or_never();
        let (binding, entries) = joined.ok_or_else(|| Error::new("not ready"))??;
        // Do not use `rt::spawn`. It caches the clocks for a whole poll, and the application's
        // listeners may run for a long time within one.
        spawn_local(forward(entries, listener));
        Ok(Self(binding))
    }

    /// Carries out a call. Returns the result as JSON, or a promise of a batch that contains the
    /// result.
    ///
    /// # Errors
    /// An `Error` for arguments that cannot work.
    pub fn call(&self, call: &str, body: &JsValue) -> Result<JsValue, JsValue> {
        Ok(match self.0.call(call, read(body))? {
            Outcome::Now(value) => value.to_string().into(),
            Outcome::Later(work) | Outcome::Sending(work) => future_to_promise(async move {
                let mut batch = Batch::default();
                batch.push(0, work.await?);
                Ok(parts(batch).await.into())
            })
            .into(),
        })
    }

    /// Lets this new peer deliver the broadcasts that were sent since `old` has left.
    #[wasm_bindgen(js_name = takeOver)]
    pub fn take_over(&self, old: &Self) {
        self.0.peer().take_over(old.0.peer());
    }

    /// The nickname and the colour that are derived from a peer address, as JSON.
    ///
    /// # Errors
    /// An `Error` for a malformed address.
    #[wasm_bindgen(js_name = nicknameOf)]
    pub fn nickname_of(address: &str) -> Result<String, JsValue> {
        Ok(binding::nickname_of(address)?)
    }

    /// A new edit key.
    #[wasm_bindgen(js_name = newKey)]
    #[must_use]
    pub fn new_key() -> String {
        Easypeers::new_key()
    }
}

impl From<Failure> for JsValue {
    fn from(failure: Failure) -> Self {
        let error = Error::new(&failure.message);
        // Setting a property of a new object cannot fail.
        let _ = Reflect::set(&error, &"code".into(), &failure.code.into());
        error.into()
    }
}

/// Converts the payload of a call, which is `undefined`, a string or a `Uint8Array`.
fn read(body: &JsValue) -> Option<Data> {
    if body.is_undefined() {
        return None;
    }
    Some(match body.as_string() {
        Some(text) => text.into(),
        None => body.unchecked_ref::<Uint8Array>().to_vec().into(),
    })
}

/// Converts a batch to `[json, payloads]`, where each payload is a `Uint8Array`.
async fn parts(batch: Batch) -> Array {
    let ((heads, bodies), arrays) = (batch.finish(), Array::new());
    for body in bodies {
        arrays.push(&copy(body.as_bytes()).await.into());
    }
    Array::of2(&heads.into(), &arrays)
}

/// Copies bytes into a new JavaScript array. A large copy is made in slices, and yields to the
/// event loop before each.
///
/// Writing to fresh memory is slow: 16 MiB block the tab for 40 ms or more, and reassembling the
/// message has just done that twice.
async fn copy(bytes: &[u8]) -> Uint8Array {
    const COPY_SLICE_BYTES: usize = 2 << 20;
    if bytes.len() <= COPY_SLICE_BYTES {
        return bytes.into();
    }
    let array = Uint8Array::new_with_length(bytes.len() as u32);
    for (slice, at) in bytes
        .chunks(COPY_SLICE_BYTES)
        .zip((0..).step_by(COPY_SLICE_BYTES))
    {
        crate::rt::sleep(std::time::Duration::ZERO).await;
        array.subarray(at, at + slice.len() as u32).copy_from(slice);
    }
    array
}

/// Calls the listener with each batch of waiting events, until the peer ends.
async fn forward(mut entries: Entries, listener: Function) {
    while let Some(first) = entries.next().await {
        let mut batch = Batch::default();
        batch.push(0, first);
        while let Some(Some(entry)) = entries.next().now_or_never() {
            batch.push(0, entry);
        }
        // The listener in `peer/js` never throws, because it reports the errors of the
        // application's listeners itself. It may return a promise to apply backpressure.
        if let Ok(room) = listener.apply(&JsValue::NULL, &parts(batch).await)
            && !room.is_undefined()
        {
            let _ = JsFuture::from(room.unchecked_into::<Promise>()).await;
        }
    }
    let _ = listener.call0(&JsValue::NULL);
}
