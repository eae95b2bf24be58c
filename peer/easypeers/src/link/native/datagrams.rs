//! The channel of a link that is unordered and sends nothing twice (RFC 8831, section 6.1).

use std::sync::Arc;

use webrtc::data_channel::{DataChannel, DataChannelEvent, RTCDataChannelInit};

use super::channel::{Link, Open};
use crate::link::{CHANNEL_LABEL, DATAGRAM_STREAM};

/// Bytes that may be unacknowledged: what the highest rate sends in a round trip of 250 ms. More would only get old in a queue.
const MAX_UNACKNOWLEDGED_BYTES: usize = 64 << 10;

/// Sends and receives datagrams. It keeps its link open.
pub(crate) struct Datagrams {
    open: Arc<Open>,
    channel: Arc<dyn DataChannel>,
}

impl Link {
    /// Makes the channel, of which the other side is not told. Call it once.
    pub(crate) async fn datagrams(&self) -> Option<Datagrams> {
        let init = RTCDataChannelInit {
            negotiated: Some(DATAGRAM_STREAM),
            ordered: false,
            max_retransmits: Some(0),
            ..RTCDataChannelInit::default()
        };
        let stack = self.open.connection.stack();
        let channel = stack
            .create_data_channel(CHANNEL_LABEL, Some(init))
            .await
            .ok()?;
        let open = Arc::clone(&self.open);
        Some(Datagrams { open, channel })
    }
}

impl Datagrams {
    /// Returns whether the stack has taken it.
    pub(crate) async fn send(&self, bytes: &[u8]) -> bool {
        let outstanding = self.channel.outstanding_bytes().await;
        outstanding.is_ok_and(|it| it < MAX_UNACKNOWLEDGED_BYTES)
            && self.channel.send(bytes.into()).await.is_ok()
    }

    /// The next one, and how many were dropped unread before it, which happens only in a page. `None` at the end.
    pub(crate) async fn recv(&self) -> Option<(Vec<u8>, usize)> {
        loop {
            match self.channel.poll().await? {
                DataChannelEvent::OnMessage(message) => {
                    self.open.connection.on_delivered(message.data.len());
                    return Some((message.data.into(), 0));
                }
                DataChannelEvent::OnClose => return None,
                _ => {}
            }
        }
    }
}
