//! Converts message payloads between the public types (`Data`, `Message`) and the representation
//! that the protocol core (`easypeers_core`) uses.

use easypeers_core::direct::{Delivery, Payload};
use easypeers_core::message::Signed;
use easypeers_core::peer;
use easypeers_proto::crypto::envelope::{Content, Kind};

use crate::User;
use crate::model::{Data, Message};

/// Converts data for the core, without copying it.
pub(super) fn of(data: Data) -> peer::Data {
    match data {
        Data::Text(text) => (Content::Text, text.into()),
        Data::Binary(bytes) => (Content::Binary, bytes),
    }
}

/// Converts bytes for the application. Returns `None` for a text that is not UTF-8.
fn to_data(content: Content, bytes: Vec<u8>) -> Option<Data> {
    match content {
        Content::Text => String::from_utf8(bytes).ok().map(Data::from),
        Content::Binary => Some(bytes.into()),
    }
}

/// A broadcast as the application gets it; `None` for a text that is not UTF-8.
///
/// The message is unverified
/// if a member has relayed it for a peer of Easypeers 1, the older JavaScript library. `user` is
/// left empty here and in `direct`, and is filled in on delivery.
pub(super) fn broadcast(
    signed: &Signed,
    hops: u8,
    bytes: Vec<u8>,
    user: Option<&User>,
) -> Option<Message> {
    Some(Message {
        id: signed.id,
        from: signed.origin,
        data: to_data(signed.content, bytes)?,
        direct: false,
        verified: signed.kind != Kind::Bridged,
        user: user.cloned(),
        hops: hops.into(),
        time_ms: signed.time_ms,
        late: false,
    })
}

/// A direct message as the application gets it.
pub(super) fn direct(delivery: Delivery, user: Option<&User>) -> Message {
    Message {
        id: delivery.id,
        from: delivery.from,
        data: match delivery.payload {
            Payload::Text(text) => text.into(),
            bytes => bytes.as_bytes().into(),
        },
        direct: true,
        verified: true,
        user: user.cloned(),
        hops: delivery.hops.into(),
        time_ms: delivery.time_ms,
        late: delivery.is_late,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_keeps_its_kind() {
        for data in [Data::from("hello"), Data::from(vec![0xff])] {
            let (content, bytes) = of(data.clone());
            assert_eq!(to_data(content, bytes.to_vec()), Some(data));
        }
        assert_eq!(to_data(Content::Text, vec![0xff]), None);
    }
}
