//! Why the sockets of links through a tracker do not open. Dialling goes on regardless, and the status shows this.

use std::sync::{Arc, Mutex, PoisonError};

use crate::socket::Ended;

/// The outcome of the last try. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refusal(Arc<Mutex<Option<String>>>);

impl Refusal {
    /// Takes note of a try, and passes its result on.
    pub(super) fn note<T>(&self, result: Result<T, Ended>) -> Result<T, Ended> {
        let reason = result.as_ref().err().map(|ended| ended.reason.clone());
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = reason;
        result
    }

    /// The reason, unless the last socket has opened.
    pub(crate) fn reason(&self) -> Option<String> {
        let reason = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reason.clone()
    }
}
