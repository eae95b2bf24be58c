//! The jobs that a driver runs for a keeper, and their errors.
//!
//! A *keeper* persists one document as a log of encrypted records in the tracker's store. It does
//! no I/O itself. The driver sends the keeper's requests to the store and passes its questions to
//! the document.

use std::time::Duration;

/// A keeper's request to its document, which answers with bytes.
#[derive(Debug)]
pub enum Question {
    /// Apply these decrypted records. With `is_whole`, they are the entire log. The answer has one
    /// byte per record, which is 1 if the record was applied.
    Merge {
        contents: Vec<Vec<u8>>,
        is_whole: bool,
    },
    /// Return the changes that the log lacks as the content of one record, or nothing if there are
    /// none. With `was_refused`, the store refused the last record, so this one should be as small
    /// as possible.
    Unsaved { was_refused: bool },
    /// Note that the last answer to `Unsaved` is now in the log. The answer is empty.
    Appended,
    /// Return the whole document as the content of one record.
    Snapshot,
}

/// One step of an attempt, which the driver runs. Its result is bytes or a [`Trouble`].
#[derive(Debug)]
pub enum Job {
    /// POST this body to the store. Fail if no byte of the response arrives for this long.
    Post(Vec<u8>, Duration),
    /// Put this question to the document. The driver never gets this job for a shared state.
    Ask(Question),
}

/// Why a document is not loaded or not saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// A stable error code, such as `document_full`.
    pub code: String,
    /// The error message for people to read.
    pub words: String,
}

impl Trouble {
    #[must_use]
    pub fn new(code: &str, words: &str) -> Self {
        Self {
            code: code.to_owned(),
            words: words.to_owned(),
        }
    }

    #[must_use]
    pub fn unreachable() -> Self {
        Self::new("unreachable", "it does not answer")
    }

    /// The error for using a kept document while the peer has switched to another room.
    #[must_use]
    pub fn other_swarm() -> Self {
        Self::new(
            "invalid_argument",
            "keep: the keys come from the topic, so the peer cannot have another identifier",
        )
    }

    /// Whether the document has been erased, which is final.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.code == "deleted"
    }

    /// Whether the error shows that there is no stored copy to wait for.
    pub(super) fn has_no_copy(&self) -> bool {
        self.is_deleted() || self.code == "no_store"
    }

    /// Whether the error is transient, so that a plain retry may succeed.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        matches!(
            &*self.code,
            "unreachable" | "unavailable" | "busy" | "token_failed" | "pass_failed"
        )
    }

    /// Whether a later attempt may succeed, possibly with a new access token. After such an error,
    /// a document that has not been loaded must not count as up to date, or this peer could
    /// overwrite data that it has never seen.
    pub(super) fn is_recoverable(&self) -> bool {
        self.is_passing() || matches!(&*self.code, "bad_token" | "forbidden")
    }
}
