//! The second data channel of a link (a WebRTC connection to another peer) in a browser.
//!
//! It carries datagrams: it is unordered and has no retransmissions (W3C WebRTC, section 6.2).

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use easypeers_proto::wire::frame::{Frame, Latest};
use js_sys::{ArrayBuffer, Uint8Array};
use tokio::sync::Notify;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::*;
use web_sys::{MessageEvent, RtcDataChannel, RtcDataChannelInit, RtcDataChannelType};

use super::Link;
use crate::link::{CHANNEL_LABEL, DATAGRAM_STREAM};

/// The limit on `bufferedAmount`, which is enough for one burst. Further datagrams would be stale
/// by the time they are sent.
const MAX_UNSENT_BYTES: u32 = 32 << 10;

/// Datagrams that wait for their reader. Beyond that the oldest is dropped.
const MAX_UNREAD_DATAGRAMS: usize = 64;

#[wasm_bindgen]
extern "C" {
    /// An `RTCPeerConnection` whose exceptions are caught. `createDataChannel` throws if the
    /// connection is closed or the stream id is in use, and the `web_sys` binding does not catch
    /// that.
    type Fallible;

    #[wasm_bindgen(method, catch, js_name = createDataChannel)]
    fn create_data_channel(
        this: &Fallible,
        label: &str,
        init: &RtcDataChannelInit,
    ) -> Result<RtcDataChannel, JsValue>;
}

#[derive(Default)]
struct Arrived {
    datagrams: RefCell<VecDeque<Vec<u8>>>,
    /// How many datagrams were dropped unread since the last `recv`.
    dropped: Cell<usize>,
    news: Notify,
}

impl Arrived {
    /// Queues a received message. Text and oversized messages are not copied. They are replaced by
    /// one invalid byte, so that the reader counts them as malformed.
    fn push(&self, data: &JsValue) {
        let fits = |bytes: &&ArrayBuffer| {
            Some(bytes.byte_length() as usize) <= Frame::max_len(Latest::KIND)
        };
        let bytes = data.dyn_ref::<ArrayBuffer>().filter(fits);
        let mut datagrams = self.datagrams.borrow_mut();
        datagrams
            .push_back(bytes.map_or_else(|| vec![0], |buffer| Uint8Array::new(buffer).to_vec()));
        if datagrams.len() > MAX_UNREAD_DATAGRAMS {
            datagrams.pop_front();
            self.dropped.set(self.dropped.get() + 1);
        }
        self.news.notify_one();
    }
}

/// Sends and receives datagrams.
pub(crate) struct Datagrams {
    channel: RtcDataChannel,
    arrived: Rc<Arrived>,
    _on_message: Closure<dyn FnMut(JsValue)>,
}

impl Link {
    /// Creates the datagram channel. It is negotiated out of band, so the remote peer gets no event
    /// for it. Call this only once.
    #[expect(clippy::unused_async, reason = "a native one waits for the stack")]
    pub(crate) async fn datagrams(&self) -> Option<Datagrams> {
        let init = RtcDataChannelInit::new();
        init.set_negotiated(true);
        init.set_id(DATAGRAM_STREAM);
        init.set_ordered(false);
        init.set_max_retransmits(0);
        let peer: &Fallible = self.open.connection.peer().unchecked_ref();
        let channel = peer.create_data_channel(CHANNEL_LABEL, &init).ok()?;
        channel.set_binary_type(RtcDataChannelType::Arraybuffer);
        let arrived = Rc::<Arrived>::default();
        let queue = Rc::clone(&arrived);
        let on_message = Closure::new(move |event: JsValue| {
            queue.push(&event.unchecked_ref::<MessageEvent>().data());
        });
        channel.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Some(Datagrams {
            channel,
            arrived,
            _on_message: on_message,
        })
    }
}

impl Datagrams {
    /// Sends a datagram. Returns false if the buffer is full or the browser refuses it.
    #[expect(clippy::unused_async, reason = "a native one waits for the stack")]
    pub(crate) async fn send(&self, bytes: &[u8]) -> bool {
        self.channel.buffered_amount() < MAX_UNSENT_BYTES
            && self.channel.send_with_u8_array(bytes).is_ok()
    }

    /// Waits for the next datagram. Also returns how many were dropped unread since the last call.
    pub(crate) async fn recv(&self) -> Option<(Vec<u8>, usize)> {
        loop {
            let next = self.arrived.datagrams.borrow_mut().pop_front();
            if let Some(bytes) = next {
                return Some((bytes, self.arrived.dropped.take()));
            }
            self.arrived.news.notified().await;
        }
    }
}

impl Drop for Datagrams {
    fn drop(&mut self) {
        self.channel.set_onmessage(None);
    }
}
