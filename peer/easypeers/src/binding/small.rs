//! A fast path for the most common event that is passed to JavaScript: a small JSON value on a
//! channel.
//!
//! Other messages pass their payload as a separate buffer (a *body*), which JavaScript must copy
//! and decode. Here the value is embedded in the JSON text of the event instead.

use super::Entry;
use crate::model::{ChannelBatch, Value};

/// Up to this size, escaping a value as a JSON string is cheaper than passing it as a body.
const MAX_INLINE_JSON_BYTES: usize = 1024;

/// Builds the entry for the message at index `at` of `batch`. Returns `None` if the message needs
/// the general path, because it is invalid, binary, large or out of order, or has metadata.
pub(super) fn small_value(batch: &ChannelBatch, at: usize) -> Option<Entry> {
    let message = batch.messages.get(at)?.as_ref().ok()?;
    let Value::Json(text) = &message.value else {
        return None;
    };
    if text.len() > MAX_INLINE_JSON_BYTES || message.meta.is_some() || message.late {
        return None;
    }
    let quoted = |text: &str| serde_json::to_string(text).ok();
    let (name, text, from, direct) = (
        quoted(&batch.name)?,
        quoted(text)?,
        message.from,
        message.direct,
    );
    let key = (batch.key).map_or_else(String::new, |(_, id)| format!(r#","key":"{id}""#));
    let role = if message.can_write {
        ""
    } else {
        r#","canWrite":false"#
    };
    let user = match &message.user {
        Some(user) => [r#","user":"#, &quoted(user.json())?].concat(),
        None => String::new(),
    };
    let json = format!(
        r#"{{"name":{name},"from":"{from}","direct":{direct},"binary":false,"message":{text}{key}{role}{user}}}"#
    );
    Some(Entry::written("channel", json))
}
