//! The handles of the application: a transfer, and an offer that is not answered yet.

use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::file_tree::{Tree, to_hex};
use easypeers_proto::crypto::pass::User;
use easypeers_proto::wire::file::CHUNK;

use super::error::{FileError, FileErrorKind};
use super::state::State;
use super::{FileSink, work};
use crate::rt::{self, MaybeSend};

/// A file on its way to or from one member. Clones are handles to the same transfer, which goes on when all are dropped.
#[derive(Clone)]
pub struct Transfer(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) member: PeerId,
    pub(super) id: u64,
    pub(super) is_sender: bool,
    pub(super) name: String,
    pub(super) media_type: String,
    pub(super) size: u64,
    pub(super) state: Mutex<State>,
    pub(super) spawner: rt::Spawner,
}

/// A file that has arrived whole.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transferred {
    /// The file's BLAKE3 hash, as 64 hex digits.
    pub hash: String,
    /// Bytes that the receiver had from an earlier transfer.
    pub resumed: u64,
}

impl Transfer {
    /// The name of the file, or a relative path with `/`. It has passed [`check_file_name`](super::check_file_name).
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The size of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.0.size
    }

    /// Bytes that the receiver has written.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes_of(self.lock().written)
    }

    /// Bytes that the receiver had from an earlier transfer. 0 until both sides have agreed on them.
    #[must_use]
    pub fn resumed(&self) -> u64 {
        self.bytes_of(self.lock().start.unwrap_or(0))
    }

    /// Waits until [`bytes`](Self::bytes) is above `known`, and returns it. `None` once the transfer has ended.
    pub async fn progress(&self, known: u64) -> Option<u64> {
        self.until(|state| match self.bytes_of(state.written) {
            bytes if bytes > known => Some(Some(bytes)),
            _ => state.outcome.is_some().then_some(None),
        })
        .await
    }

    /// Waits until the receiver has verified and stored the whole file.
    ///
    /// # Errors
    /// Why the transfer failed, on this side or the other.
    pub async fn done(&self) -> Result<Transferred, FileError> {
        self.until(|state| state.outcome.clone()).await?;
        let hash = self.lock().hash.unwrap_or_default();
        Ok(Transferred {
            hash: to_hex(&hash),
            resumed: self.resumed(),
        })
    }

    /// Ends the transfer on both sides. A partial file stays, for a later transfer to continue.
    pub fn cancel(&self) {
        self.fail(FileErrorKind::Cancelled, "the transfer was cancelled");
    }

    pub(super) fn fail(&self, kind: FileErrorKind, message: &str) {
        self.change(|state| state.end(Err(FileError::new(kind, message))));
    }

    fn bytes_of(&self, chunks: u64) -> u64 {
        chunks.saturating_mul(CHUNK as u64).min(self.0.size)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        // No code of the application runs while it is held.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, and wakes all that wait for it. An ended transfer stays as it is.
    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        if state.outcome.is_none() {
            change(&mut state);
        }
        wake(state);
    }

    pub(super) fn until<T>(
        &self,
        mut ready: impl FnMut(&mut State) -> Option<T>,
    ) -> impl Future<Output = T> {
        poll_fn(move |cx| {
            let mut state = self.lock();
            let value = ready(&mut state);
            if value.is_none() && !state.wakers.iter().any(|it| it.will_wake(cx.waker())) {
                state.wakers.push(cx.waker().clone());
            }
            value.map_or(Poll::Pending, Poll::Ready)
        })
    }

    /// Runs this side's work as a task, until it has the outcome or something else ends the transfer.
    pub(super) fn run(
        &self,
        work: impl Future<Output = Result<(), FileError>> + MaybeSend + 'static,
    ) {
        let (transfer, mut work): (_, rt::Boxed<_>) = (self.clone(), Box::pin(work));
        self.0.spawner.spawn(async move {
            tokio::select! {
                biased;
                () = transfer.until(|state| state.outcome.as_ref().map(drop)) => {}
                outcome = &mut work => transfer.change(|state| state.end(outcome)),
            }
        });
    }
}

impl fmt::Debug for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Transfer({:?}, {} bytes)", self.name(), self.size())
    }
}

impl PartialEq for Transfer {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Transfer {}

pub(super) fn wake(mut state: MutexGuard<'_, State>) {
    let wakers = std::mem::take(&mut state.wakers);
    drop(state);
    for waker in wakers {
        waker.wake();
    }
}

/// A file that a member wants to send. It is rejected when its last clone is dropped without an answer.
#[derive(Clone)]
pub struct FileOffer(Arc<Offer>, Option<User>);

struct Offer {
    transfer: Transfer,
    is_answered: AtomicBool,
    #[cfg(not(target_family = "wasm"))]
    files: super::Files,
}

impl FileOffer {
    #[cfg_attr(
        target_family = "wasm",
        expect(unused_variables, reason = "for folders")
    )]
    pub(super) fn new(transfer: Transfer, files: &super::Files) -> Self {
        Self(
            Arc::new(Offer {
                transfer,
                is_answered: false.into(),
                #[cfg(not(target_family = "wasm"))]
                files: files.clone(),
            }),
            None,
        )
    }

    pub(crate) fn with_user(self, user: Option<&User>) -> Self {
        Self(self.0, user.cloned())
    }

    /// The user that offers the file, in a room with passes. It is proven.
    #[must_use]
    pub const fn user(&self) -> Option<&User> {
        self.1.as_ref()
    }

    /// The sender, which is proven.
    #[must_use]
    pub fn from(&self) -> PeerId {
        self.transfer().0.member
    }

    /// The name of the file, or a relative path with `/` that stays in its folder. Print it with [`visible`](crate::visible).
    #[must_use]
    pub fn name(&self) -> &str {
        self.transfer().name()
    }

    /// The size of the file in bytes. No more is ever written.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.transfer().size()
    }

    /// The media type that the sender states. It may be empty.
    #[must_use]
    pub fn media_type(&self) -> &str {
        &self.transfer().0.media_type
    }

    /// The transfer of the offered file. It also fails if the sender gives up before the offer is answered.
    #[must_use]
    pub fn transfer(&self) -> &Transfer {
        &self.0.transfer
    }

    /// Saves the file under its name in `folder`, which is created if need be. Continues a partial file that an earlier
    /// transfer has left there. Never overwrites a file. Only the first answer to an offer counts.
    #[cfg(not(target_family = "wasm"))]
    pub fn accept(&self, folder: impl Into<std::path::PathBuf>) -> Transfer {
        self.save(folder.into(), false)
    }

    /// [`accept`](Self::accept), but a file of the same name is replaced once the new one is whole. The new one gets its
    /// permissions.
    #[cfg(not(target_family = "wasm"))]
    pub fn accept_replacing(&self, folder: impl Into<std::path::PathBuf>) -> Transfer {
        self.save(folder.into(), true)
    }

    #[cfg(not(target_family = "wasm"))]
    fn save(&self, folder: std::path::PathBuf, replace: bool) -> Transfer {
        let (transfer, files) = (self.transfer().clone(), self.0.files.clone());
        self.answer(super::native::save(transfer, files, folder, replace))
    }

    /// Hands the file to `sink`, from its first byte.
    pub fn accept_into(&self, sink: impl FileSink) -> Transfer {
        let tree = Tree::new(self.size());
        self.answer(work::receive(self.transfer().clone(), tree, sink))
    }

    fn answer(
        &self,
        work: impl Future<Output = Result<(), FileError>> + MaybeSend + 'static,
    ) -> Transfer {
        if self.0.is_first_answer() {
            self.transfer().run(work);
        }
        self.transfer().clone()
    }

    /// Tells the sender that the file is not wanted.
    pub fn reject(&self) {
        self.0.reject();
    }
}

impl Offer {
    fn is_first_answer(&self) -> bool {
        !(self.is_answered).swap(true, Ordering::Relaxed)
    }

    fn reject(&self) {
        if self.is_first_answer() {
            (self.transfer).fail(FileErrorKind::Rejected, "the file was rejected");
        }
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.reject();
    }
}

impl fmt::Debug for FileOffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileOffer({}, {:?})", self.from(), self.transfer())
    }
}

impl PartialEq for FileOffer {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for FileOffer {}
