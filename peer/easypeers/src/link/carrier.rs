//! One interface over everything that can carry a link, which needs an ordered, reliable stream of
//! bytes.
//!
//! A carrier is a WebRTC data channel, a WebSocket through a tracker, or in tests a simulated
//! network. These are enums and not a trait, because browsers would otherwise download the code of
//! the link's task once for each kind.

use std::sync::Arc;

use super::{
    Incoming, Link, LinkError, LinkEvent, LinkReceiver, LinkSender, PendingAnswer, PendingOffer,
    Transport, websocket,
};
#[cfg(test)]
use crate::simulation::direct as simulated;

/// Makes direct (WebRTC or simulated) connections from an offer and an answer.
#[derive(Debug, Clone)]
pub(crate) enum Direct {
    WebRtc(Arc<Transport>),
    #[cfg(test)]
    Simulated(crate::simulation::Host),
}

impl Direct {
    /// Makes an answer to `offer`, or an offer if there is none.
    pub(crate) async fn describe(&self, offer: Option<&str>) -> Result<Pending, LinkError> {
        Ok(match (self, offer) {
            (Self::WebRtc(transport), None) => Pending::Offer(transport.offer().await?),
            (Self::WebRtc(transport), Some(offer)) => {
                Pending::Answer(transport.answer(offer).await?)
            }
            #[cfg(test)]
            (Self::Simulated(host), _) => {
                Pending::Simulated(simulated::describe(host, offer).await)
            }
        })
    }
}

/// A direct connection that waits for the other side. Dropping it closes it.
#[derive(Debug)]
pub(crate) enum Pending {
    Offer(PendingOffer),
    Answer(PendingAnswer),
    #[cfg(test)]
    Simulated(simulated::Pending),
}

impl Pending {
    /// The description to send.
    pub(crate) fn sdp(&self) -> &str {
        match self {
            Self::Offer(offer) => offer.sdp(),
            Self::Answer(answer) => answer.sdp(),
            #[cfg(test)]
            Self::Simulated(pending) => pending.sdp(),
        }
    }

    /// Waits until the connection is open. `theirs` is the other side's description.
    pub(crate) async fn open(self, theirs: &str) -> Result<Carrier, LinkError> {
        match self {
            Self::Offer(offer) => offer.open(theirs).await.map(Carrier::WebRtc),
            Self::Answer(answer) => answer.open().await.map(Carrier::WebRtc),
            #[cfg(test)]
            Self::Simulated(pending) => (pending.open(theirs).await)
                .map(Carrier::Simulated)
                .ok_or(LinkError::Timeout),
        }
    }
}

/// An open connection. Dropping it closes it.
#[derive(Debug)]
pub(crate) enum Carrier {
    WebRtc(Link),
    WebSocket(websocket::Link),
    #[cfg(test)]
    Simulated(simulated::Link),
}

impl Carrier {
    /// The fingerprints of our encryption key and of the remote one. The AUTH message signs both,
    /// which binds a peer's identity to this connection.
    pub(crate) fn fingerprints(&self) -> [[u8; 32]; 2] {
        match self {
            Self::WebRtc(link) => [link.local_fingerprint(), link.remote_fingerprint()],
            Self::WebSocket(link) => link.fingerprints,
            #[cfg(test)]
            Self::Simulated(link) => link.fingerprints,
        }
    }

    /// The two directions. The connection closes when both are dropped.
    pub(crate) fn split(self) -> (Sender, Receiver) {
        match self {
            Self::WebRtc(link) => {
                let (sender, receiver) = link.split();
                (Sender::WebRtc(Box::new(sender)), Receiver::WebRtc(receiver))
            }
            Self::WebSocket(link) => (Sender::WebSocket(link.clone()), Receiver::WebSocket(link)),
            #[cfg(test)]
            Self::Simulated(link) => (Sender::Simulated(link.clone()), Receiver::Simulated(link)),
        }
    }
}

/// The sending half of a connection.
#[derive(Debug)]
pub(crate) enum Sender {
    WebRtc(Box<LinkSender>),
    WebSocket(websocket::Link),
    #[cfg(test)]
    Simulated(simulated::Link),
}

impl Sender {
    /// Sends bytes, and waits while the path is full. Returns how many are not acknowledged yet.
    pub(crate) async fn send(&self, bytes: &[u8]) -> Result<usize, LinkError> {
        match self {
            Self::WebRtc(sender) => sender.send(bytes).await,
            Self::WebSocket(link) => link.send(bytes).await,
            #[cfg(test)]
            Self::Simulated(link) => link.send(bytes).await.ok_or(LinkError::Closed),
        }
    }

    /// Whether [`acknowledged`](Self::acknowledged) is free to call. In a browser it causes an
    /// extra event, and through a tracker it costs two messages.
    pub(crate) const fn has_free_acknowledgements(&self) -> bool {
        !cfg!(target_family = "wasm") && !matches!(self, Self::WebSocket(_))
    }

    /// Waits until more bytes are acknowledged. Returns how many remain unacknowledged.
    pub(crate) async fn acknowledged(&self) -> Result<usize, LinkError> {
        match self {
            Self::WebRtc(sender) => sender.acknowledged().await,
            Self::WebSocket(link) => link.acknowledged().await,
            #[cfg(test)]
            Self::Simulated(_) => Ok(0),
        }
    }

    /// Closes the connection. Bytes that are not acknowledged may be lost.
    pub(crate) async fn close(&self) {
        match self {
            Self::WebRtc(sender) => sender.close().await,
            Self::WebSocket(link) => link.close().await,
            #[cfg(test)]
            Self::Simulated(link) => link.close().await,
        }
    }
}

/// The receiving half of a connection.
#[derive(Debug)]
pub(crate) enum Receiver {
    WebRtc(LinkReceiver),
    WebSocket(websocket::Link),
    #[cfg(test)]
    Simulated(simulated::Link),
}

impl Receiver {
    /// Whether the connection goes through a TURN server now. `None` if that is not known.
    pub(crate) async fn is_relayed(&self) -> Option<bool> {
        match self {
            Self::WebRtc(receiver) => receiver.is_relayed().await,
            _ => None,
        }
    }

    /// The next event, or `None` once the connection has ended. It is safe to cancel.
    pub(crate) async fn recv(&mut self) -> Option<Incoming> {
        match self {
            Self::WebRtc(receiver) => Some(match receiver.recv().await? {
                LinkEvent::Data(data) => Incoming::Data(data),
                LinkEvent::Suspect => Incoming::Suspect,
                LinkEvent::Recovered => Incoming::Recovered,
            }),
            Self::WebSocket(link) => link.recv().await,
            #[cfg(test)]
            Self::Simulated(link) => link.recv().await,
        }
    }
}
