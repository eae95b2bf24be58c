//! The calls with which `peer/js/documents.js` controls persistence (the option `keep`), in which a
//! tracker stores a document.
//!
//! A document is a shared state or a Yjs document. The tracker stores it as a *log* of encrypted
//! changes, which a snapshot can replace. Rust decides when to load and save. The content of a Yjs
//! document lives in JavaScript, so Rust sends requests there to read or merge it.

use std::sync::{Arc, Mutex};

use easypeers_core::peer::keep::{Keeper, Question, Trouble};
use easypeers_proto::crypto::kept::{DocumentKeys, Kind, bundle};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::requests::Requests;
use super::value::with_value;
use super::{Entry, Failure, Outcome};
use crate::keep::{Document, KeepError, Kept, Listener, lock};
use crate::rt::Boxed;
use crate::{Data, Easypeers, Value};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verb {
    /// `Yjs` and `State` start to persist a document of that kind.
    Yjs,
    State,
    Status,
    /// Another member has changed the document.
    Noticed,
    /// Wait for the end of an attempt to save a local change.
    Changed,
    /// Wait for the end of an attempt to save, although nothing has changed locally.
    Check,
    /// Save at once, and wait for the end of the attempt.
    Hurry,
    /// Save because the user is leaving the page, and wait for the end of the attempt.
    Rescue,
    /// Replace the log by a snapshot.
    Compact,
    Erase,
    Loaded,
    /// Save the last changes, and stop persisting the document.
    Close,
    /// Wait until the closing peer has saved this shared state.
    AwaitClose,
    /// These three serve `peer/js/journal.js`, and resolve to bytes, which are empty on failure.
    /// `Name` returns the document's name at the store.
    Name,
    /// Encrypts the body as a record. Without a body, it takes a shared state's unsaved writes.
    Seal,
    /// Decrypts a record.
    Unseal,
}

/// The arguments of a call: the operation, the document's name, the URL of its tracker (empty for
/// the peer's first), and the id that JavaScript has given the document.
pub(super) type KeepCall = (Verb, String, String, u64);

/// The open persistent documents, by the ids that JavaScript has given them.
#[derive(Debug, Default)]
pub(super) struct Documents(Mutex<Vec<(u64, Kept)>>);

impl Documents {
    /// Carries out a call. For an unknown id, only `Yjs` and `State` are valid, and open the
    /// document.
    ///
    /// A call that waits resolves to `null` on success, and to `[code, message]` on failure.
    pub(super) fn call(
        &self,
        peer: &Easypeers,
        requests: &Requests,
        call: KeepCall,
        body: Option<Data>,
    ) -> Result<Outcome, Failure> {
        let (verb, name, url, number) = call;
        let mut open = lock(&self.0);
        let Some(at) = open.iter().position(|(other, _)| *other == number) else {
            let url = Some(url).filter(|url| !url.is_empty());
            let (requests, listener) = (requests.clone(), listener(requests.clone(), number));
            let kept = match verb {
                Verb::Yjs => peer.keep(
                    Kind::Yjs,
                    name,
                    url,
                    Some(Box::new(Script(requests, number))),
                    listener,
                ),
                Verb::State => peer.state(&name)?.keep_with(url, listener),
                _ => Err(KeepError::closed()),
            };
            open.push((number, kept.map_err(Failure::argument)?));
            return Ok(Outcome::Now(Json::Null));
        };
        let kept = open[at].1.clone();
        let attempt = |reason| -> Boxed<_> {
            let attempt = kept.attempt(reason);
            Box::pin(async move { attempt.await.map_err(|(error, _)| error) })
        };
        let work = match verb {
            Verb::Yjs | Verb::State | Verb::Status => {
                let (status, is_linked) = (kept.status(), peer.wire_count() > 0);
                let more = kept.with(|keeper| (keeper.is_read, keeper.is_current(is_linked)));
                let (is_read, is_current) = more.unwrap_or_default();
                let status = json!({"isLoaded": status.is_loaded, "isSaved": status.is_saved, "isRead": is_read, "isCurrent": is_current});
                return Ok(Outcome::Now(status));
            }
            Verb::Noticed => {
                kept.with(Keeper::noticed);
                peer.states().notify();
                return Ok(Outcome::Now(Json::Null));
            }
            Verb::Name | Verb::Seal | Verb::Unseal => {
                let bytes =
                    body.map_or_else(|| kept.unsaved_writes(), |body| body.as_bytes().into());
                let nonce = peer.states().random();
                let convert = move |keys: &DocumentKeys| match verb {
                    Verb::Name => Some(keys.name.to_vec()),
                    Verb::Seal => (!bytes.is_empty()).then(|| keys.seal(&bytes, nonce)),
                    _ => keys.open(&bytes),
                };
                return Ok(Outcome::Later(Box::pin(async move {
                    let result = kept.with_keys(convert).await.flatten().unwrap_or_default();
                    Ok(with_value("ok", json!({}), Value::Bytes(result.into())))
                })));
            }
            Verb::Changed => attempt(Keeper::changed),
            Verb::Check => attempt(|keeper| keeper.attempt(false)),
            Verb::Hurry => attempt(|keeper| keeper.attempt(true)),
            Verb::Rescue => attempt(Keeper::rescue),
            Verb::Compact => kept.compact(),
            Verb::Erase => Box::pin(async move { kept.erase().await }),
            Verb::Loaded => Box::pin(async move { kept.loaded().await }),
            Verb::Close => {
                open.swap_remove(at);
                Box::pin(async move {
                    let result = kept.save_for_closing().await;
                    kept.end(result.clone());
                    result
                })
            }
            Verb::AwaitClose => {
                open.swap_remove(at);
                let states = Arc::clone(peer.states());
                Box::pin(async move { states.wait(|_| kept.outcome()).await })
            }
        };
        // Return the error as a value. A `Failure` needs a static code, and these codes come from
        // the tracker.
        let result = async move { Ok(Entry::ok(json_of(work.await.err().as_ref()))) };
        Ok(Outcome::Later(Box::pin(result)))
    }
}

fn json_of(error: Option<&KeepError>) -> Json {
    error.map_or(Json::Null, |error| json!([error.code(), error.to_string()]))
}

/// Reports each error of the document `number` to JavaScript as a `keep` event. After a successful
/// load or save, the event's error is `null`.
fn listener(requests: Requests, number: u64) -> Listener {
    Box::new(move |error| {
        requests.tell(Entry::new(
            "keep",
            json!({"number": number, "error": json_of(error)}),
        ));
    })
}

/// A Yjs document that lives in JavaScript: the queue for requests to it, and its id.
struct Script(Requests, u64);

impl Document for Script {
    fn ask(&self, question: Question) -> Boxed<Result<Vec<u8>, Trouble>> {
        let (question, body) = match question {
            Question::Merge { contents, is_whole } => {
                (if is_whole { "load" } else { "merge" }, bundle(&contents))
            }
            Question::Unsaved { was_refused } => ("unsaved", vec![was_refused.into()]),
            Question::Appended => ("appended", Vec::new()),
            Question::Snapshot => ("snapshot", Vec::new()),
        };
        let fields = json!({"number": self.1, "question": question});
        let answer = (self.0.clone()).ask("keep", fields, Value::Bytes(Arc::from(body)));
        Box::pin(async move {
            match answer.await {
                Ok(Value::Bytes(bytes)) => Ok(bytes.to_vec()),
                Ok(_) => Err(Trouble::new("closed", "the document is closed")),
                Err(words) => Err(Trouble::new("unavailable", &words)),
            }
        })
    }
}
