//! Encodes outgoing items, and turns received items into events. An *item* is the wire format of
//! one channel message, request or response.

use easypeers_core::peer::{Encoded, Origin};
use easypeers_proto::crypto::pass::User;
use easypeers_proto::wire::item::Item;

use crate::model::{AppError, ChannelBatch, MAX_MESSAGE, Received, SendError, Value, checked_json};

/// Stores `value` in `item` and encodes the item. Fails if the result is longer than `MAX_MESSAGE`.
pub(crate) fn with_value<'a>(mut item: Item<'a>, value: &'a Value) -> Result<Encoded, AppError> {
    value.write(&mut item)?;
    // Check the size of the body first, so that a huge value is refused without being copied.
    let encoded = (item.body.len() <= MAX_MESSAGE).then(|| Encoded::new(&item));
    let length = encoded
        .as_ref()
        .map_or(item.body.len(), |encoded| encoded.item.len());
    let fitting = encoded.filter(|_| length <= MAX_MESSAGE);
    fitting.ok_or(AppError::Send(SendError::TooLong(length)))
}

/// Combines the messages of one channel into one event. Returns `None` if there are no items.
///
/// `origin`, `can_write` and `user` describe the sender. An item that cannot be decoded becomes an
/// error at its place in the batch. The batch also records its size in memory, which counts towards
/// the limits of the event queue.
pub(super) fn batch(
    items: &[Item<'_>],
    origin: Origin,
    can_write: bool,
    user: Option<&User>,
) -> Option<ChannelBatch> {
    let read = |item: &Item<'_>| {
        let meta = (!item.meta.is_empty()).then(|| checked_json(item.meta));
        Ok(Received {
            meta: meta.transpose()?.map(str::to_owned),
            value: Value::read(item)?,
            from: origin.from,
            can_write,
            user: user.cloned(),
            direct: origin.is_direct,
            late: origin.is_late,
        })
    };
    let messages = items.iter().map(read);
    let messages =
        messages.map(|result| result.map_err(|error: AppError| error.sent_by(origin.from)));
    let sizes = items
        .iter()
        .map(|item| item.body.len() + item.meta.len() + size_of::<Received<Value>>());
    Some(ChannelBatch {
        key: Some((origin.from, items.first()?.id)).filter(|(_, id)| *id != 0),
        name: items.first()?.name.into(),
        messages: messages.collect(),
        bytes: sizes.sum(),
        is_direct: origin.is_direct,
    })
}
