//! The calls with which `peer/js/state.js` reads and writes shared states, the JSON maps that all
//! members replicate.
//!
//! Values are passed as JSON text and never re-serialised in Rust, so JavaScript parses exactly
//! what JavaScript wrote. A call's *body* is the payload that is passed beside its arguments.

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::value::with_value;
use super::{Entry, Failure, Outcome, required};
use crate::{AppError, Data, Easypeers, SendError, Value};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verb {
    Open,
    Get,
    /// The body is the value. Without one, the key is deleted.
    Write,
    /// An update has two steps. `Read` returns a value and its timestamp, and `Update` writes the
    /// new value that was computed from it. The timestamp is passed as text, because it may be too
    /// large for a JavaScript number.
    Read,
    Update(String),
    /// Returns the current version, followed by `[key, value, author]` for each change after the
    /// given version.
    Changes,
    /// Returns whether the state is up to date, whether it has been loaded, and how often this
    /// peer's states have become up to date.
    Status,
    Loaded,
    /// `Save` exports all writes of the state, and `Merge` imports them. A tab that returns from
    /// the back-forward cache uses them to move the state to its new peer.
    Save,
    Merge,
}

/// The arguments of a call: the operation, the name of the state, a map key, and the version after
/// which `Changes` lists changes.
pub(super) type StateCall = (Verb, String, String, u64);

pub(super) fn call(
    peer: &Easypeers,
    call: StateCall,
    body: Option<Data>,
) -> Result<Outcome, Failure> {
    let (verb, name, key, after) = call;
    let state = peer.state(&name)?;
    let replica = || peer.states().lock();
    Ok(Outcome::Now(match verb {
        Verb::Get => replica().tables.get(&name, &key).as_deref().into(),
        Verb::Write => unless_closed(match body {
            Some(Data::Text(text)) => state.overwrite(&key, &text).map(|()| true),
            _ => state.delete(&key).map(|()| true),
        })?,
        Verb::Read => {
            let read = state.read_for_update(&key);
            unless_closed(read.map(|(json, time)| json!([json.as_deref(), time.to_string()])))?
        }
        Verb::Update(time) => {
            let (time, body) = (time.parse().map_err(Failure::argument)?, required(body)?);
            let json = body.as_text().unwrap_or_default();
            unless_closed(state.write_after(&key, time, json).map(|()| true))?
        }
        Verb::Changes => {
            let tables = &replica().tables;
            let mut all = vec![Json::from(tables.version())];
            for change in tables.changes(&name, after) {
                let value = Json::from(change.value.as_deref());
                all.push(vec![change.key.into(), value, change.author.to_string().into()].into());
            }
            all.into()
        }
        Verb::Merge => state.merge(required(body)?.as_bytes())?.into(),
        Verb::Save => {
            let all = Value::Bytes(replica().tables.encode(&name, 0).into());
            let entry = with_value("ok", json!({}), all);
            return Ok(Outcome::Later(Box::pin(std::future::ready(Ok(entry)))));
        }
        Verb::Loaded => {
            let loaded = async move { Ok(state.loaded().await.map(Entry::ok)?) };
            return Ok(Outcome::Later(Box::pin(loaded)));
        }
        Verb::Status => {
            let (documents, wall_ms) = (replica(), peer.states().wall_ms());
            let serial = documents.standing(wall_ms).serial;
            json!([
                documents.is_current(&name, wall_ms),
                documents.is_loaded(&name),
                serial
            ])
        }
        Verb::Open => {
            // From now on, the core expects JavaScript to report when its listeners have run
            // (`Call::Listened`).
            replica().listened.get_or_insert(0);
            Json::Null
        }
    }))
}

/// Turns the error of a closed peer into the value `false`. These calls are synchronous, but
/// `peer/js/node-peer.js` would turn that error into a rejected promise.
fn unless_closed(result: Result<impl Into<Json>, AppError>) -> Result<Json, AppError> {
    match result {
        Err(AppError::Send(SendError::Closed)) => Ok(false.into()),
        result => result.map(Into::into),
    }
}

/// How far the peer has got in resynchronising with its room, which Yjs documents need to know. The
/// result is the type `Standing` of `peer/js/documents.js`.
pub(super) fn standing(peer: &Easypeers) -> Json {
    if !std::mem::replace(&mut peer.states().lock().is_used, true) {
        peer.announce();
    }
    let documents = peer.states().lock();
    let standing = documents.standing(peer.states().wall_ms());
    let earlier = Json::from_iter(documents.earlier.iter().map(ToString::to_string));
    json!({"round": standing.round, "isIn": standing.is_in, "isStranded": standing.is_stranded, "isOnItsOwn": standing.is_stranded && standing.lacks_tracker, "earlier": earlier})
}
