//! Messages of Easypeers 1 as members carry them: a bridge, which is a member with links to such
//! peers, signs the message as it came, behind the id that every bridge makes for it. All members
//! check and forward them; only bridges (`v1_bridge`) speak to peers of Easypeers 1.

use easypeers_core::message::Signed;
use easypeers_core::peer::bridged::v1_payload;
use easypeers_proto::wire::v1::message as v1;
use easypeers_proto::{MessageId, PeerId};

use crate::model::{Data, Message};
use crate::rt::Clock;

/// A bridged message for the application, if it is for this peer.
pub(super) fn read(me: PeerId, clock: Clock, signed: &Signed, hops: u8) -> Option<Message> {
    let read = v1::Message::decode(v1_payload(signed.payload())).ok()?;
    for_application(me, clock, signed.id, &read, hops.into())
}

/// A v1 message for the application, if it is for this peer. It is never `direct`, even if it names no
/// other receiver: everybody on its way could read it and write another author into it.
pub(super) fn for_application(
    me: PeerId,
    clock: Clock,
    id: MessageId,
    read: &v1::Message<'_>,
    hops: u32,
) -> Option<Message> {
    let for_us = read.to.as_ref().is_none_or(|to| to.contains(&me));
    for_us.then(|| Message {
        id,
        from: read.from,
        data: Data::from(&*read.text),
        direct: false,
        verified: false,
        user: None,
        hops,
        time_ms: clock.wall_ms(),
        late: false,
    })
}
