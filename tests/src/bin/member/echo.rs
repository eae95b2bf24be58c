//! Reads values as Rust types and sends them back, for the awkward values of
//! tests/browser/runtimes/rust.test.mjs.

use std::collections::BTreeMap;

use easypeers::{AppError, Easypeers, HexAddress, Payload, PeerId, Value};
use serde_json::Value as Json;

pub(crate) fn start(peer: &Easypeers) -> Result<(), AppError> {
    echo::<f64>(peer, "f64")?;
    echo::<i64>(peer, "i64")?;
    echo::<String>(peer, "String")?;
    echo::<()>(peer, "()")?;
    echo::<Option<u8>>(peer, "Option")?;
    echo::<Vec<f64>>(peer, "Vec")?;
    echo::<BTreeMap<HexAddress, bool>>(peer, "Map")?;
    echo::<HexAddress>(peer, "HexAddress")?;
    echo::<PeerId>(peer, "PeerId")?;
    echo::<Json>(peer, "Json")?;
    echo::<Value>(peer, "Value")?;
    let ok = |value| std::future::ready(Ok::<Json, String>(value));
    peer.handle("is mine", move |address: PeerId, request| {
        ok((address == request.from).into())
    })?;
    peer.handle("largest", move |(), _| ok(u64::MAX.into()))?;
    peer.handle("divide", |(a, b): (f64, f64), _| async move {
        Ok::<_, String>([a / b])
    })
}

/// Returns each request's value, each message of the channel, and each value of the state under the
/// key `KEY back`.
fn echo<T: Payload + Send + Sync + 'static>(peer: &Easypeers, name: &str) -> Result<(), AppError> {
    peer.handle(name, |value: T, _| async { Ok::<_, String>(value) })?;
    let ((channel, mut messages), state) = (peer.channel::<T>(name)?, peer.state(name)?);
    tokio::spawn(async move {
        while let Some(message) = messages.next().await {
            channel.send(&message?.value).await?;
        }
        Ok::<_, AppError>(())
    });
    tokio::spawn(async move {
        let mut changes = state.changes();
        while let Some(change) = changes.next().await {
            if let (false, Some(value)) =
                (change.key.ends_with(" back"), state.get::<T>(&change.key)?)
            {
                state.set(&format!("{} back", change.key), &value)?;
            }
        }
        Ok::<_, AppError>(())
    });
    Ok(())
}
