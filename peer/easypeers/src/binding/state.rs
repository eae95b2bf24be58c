//! The calls with which `peer/js/state.js` reads and writes shared states, the JSON maps that all
//! members replicate.
//!
//! Values are passed as JSON text and never re-serialised in Rust, so JavaScript parses exactly
//! what JavaScript wrote. A call's *body* is the payload that is passed beside its arguments.

use easypeers_proto::wire::state::Write;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::value::with_value;
use super::{Entry, Failure, Outcome, required};
use crate::model::checked_json;
use crate::{AppError, Data, Easypeers, SendError, Value};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verb {
    Open,
    Get,
    /// The body is the value. Without one, the key is deleted.
    Write,
    /// The body is the whole number to add. Returns the total.
    Increment,
    /// An update has two steps. `Read` returns the key, its value, and the slots of the functions
    /// that have to run on it again. `Update` writes the result, which is its body unless nothing
    /// has changed. It returns the slot for the new function, or `null`.
    Read,
    Update,
    /// The same two steps without a new function. `Due` chooses the key, and returns `false` if no
    /// function has to run again.
    Due,
    Rerun,
    /// Returns the current version, followed by `[key, value, author]` for each change after the
    /// given version.
    Changes,
    /// Returns whether the state is up to date, whether it has been loaded, and how often this
    /// peer's states have become up to date.
    Status,
    Loaded,
    /// `Save` exports all writes of the state, and `Merge` imports them. The other two do that with
    /// this peer's updates. A tab that returns from the back-forward cache uses them to move the
    /// state to its new peer.
    Save,
    Merge,
    SaveUpdates,
    MergeUpdates,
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
        Verb::Increment => {
            let by = required(body)?.as_text().and_then(|text| text.parse().ok());
            let by = by.ok_or_else(|| Failure::argument("the increment is not a whole number"))?;
            unless_closed(state.increment(&key, by))?
        }
        Verb::Read | Verb::Due => {
            let key = match verb {
                Verb::Read => state.check_key(&key).map(|()| Some(key))?,
                _ => replica().tables.due_key(&name).map(str::to_owned),
            };
            let mut documents = replica();
            let Some(key) = key.filter(|_| !documents.is_closed) else {
                return Ok(Outcome::Now(false.into()));
            };
            let (json, slots) = documents.tables.begin_update(&name, &key);
            let mut all = vec![Json::from(key), json.as_deref().into()];
            all.extend(slots.into_iter().map(Json::from));
            all.into()
        }
        Verb::Update | Verb::Rerun => {
            let json = body
                .as_ref()
                .and_then(Data::as_text)
                .map(checked_json)
                .transpose();
            let is_new = matches!(verb, Verb::Update);
            unless_closed(finish_update(peer, (&name, &key), json, is_new))?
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
        Verb::MergeUpdates => {
            replica()
                .tables
                .import_updates(&name, required(body)?.as_bytes());
            peer.announce();
            Json::Null
        }
        Verb::Save | Verb::SaveUpdates => {
            let bytes = match verb {
                Verb::Save => replica().tables.encode(&name, 0),
                _ => replica().tables.export_updates(&name),
            };
            let all = Value::Bytes(bytes.into());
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

/// The second step of an update. If a rerun's JSON is invalid, its functions count as having
/// changed nothing, or they would be due forever.
fn finish_update(
    peer: &Easypeers,
    (name, key): (&str, &str),
    json: Result<Option<&str>, AppError>,
    is_new: bool,
) -> Result<Option<usize>, AppError> {
    let value = match &json {
        Err(error) if is_new => return Err(error.clone()),
        json => json.as_ref().map_or("", |json| json.unwrap_or("")),
    };
    let write = Write::new(key, peer.states().wall_ms(), peer.address(), value);
    let mut documents = peer.states().lock();
    if documents.is_closed {
        return Err(SendError::Closed.into());
    }
    let slot = documents.finish_update(name, write, is_new);
    drop(documents);
    peer.announce();
    json?;
    slot.map_err(|full| AppError::StateFull(full.0))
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
