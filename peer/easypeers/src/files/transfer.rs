//! The handles that the application holds: a [`Transfer`], and a [`FileOffer`] to accept or reject.
//!
//! The crate-private methods guard the transfer's `State`, let tasks wait for changes in it, and
//! run the task that moves the data.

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

/// The transfer of one file to or from one member. Clones refer to the same transfer. Dropping them
/// does not stop it, so use [`cancel`](Self::cancel) for that.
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

/// The result of a successful transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transferred {
    /// The file's BLAKE3 hash, as 64 hex digits.
    pub hash: String,
    /// How many bytes the receiver already had from an earlier transfer.
    pub resumed: u64,
}

impl Transfer {
    /// The name of the file, or a relative path with `/`. It has passed
    /// [`check_file_name`](super::check_file_name).
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The size of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.0.size
    }

    /// How many bytes the receiver has written, including those of [`resumed`](Self::resumed).
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes_of(self.lock().written)
    }

    /// How many bytes the receiver already had from an earlier transfer. This is 0 until the sender
    /// has verified them.
    #[must_use]
    pub fn resumed(&self) -> u64 {
        self.bytes_of(self.lock().start.unwrap_or(0))
    }

    /// Waits until [`bytes`](Self::bytes) is above `known`, and returns the new value. Returns
    /// `None` if the transfer has ended without further progress.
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

    /// Cancels the transfer on both sides. The receiver keeps its partial file, so that a later
    /// transfer can resume it.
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
        // Poisoning can be ignored, because no code of the application runs under this lock.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state unless the transfer has ended, and wakes the tasks that wait for it.
    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        if state.outcome.is_none() {
            change(&mut state);
        }
        wake(state);
    }

    /// Waits until `ready` returns a value. It is called again after every change of the state.
    pub(super) fn until<T>(
        &self,
        mut ready: impl FnMut(&mut State) -> Option<T>,
    ) -> impl Future<Output = T> {
        poll_fn(move |cx| {
            let mut state = self.lock();
            let value = ready(&mut state);
            if value.is_none() && !state.wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
                state.wakers.push(cx.waker().clone());
            }
            value.map_or(Poll::Pending, Poll::Ready)
        })
    }

    /// Spawns `work`, whose result ends the transfer. If the transfer ends first, `work` is
    /// cancelled.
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

/// Releases the lock, and then wakes the tasks that wait for the state.
pub(super) fn wake(mut state: MutexGuard<'_, State>) {
    let wakers = std::mem::take(&mut state.wakers);
    drop(state);
    for waker in wakers {
        waker.wake();
    }
}

/// A file that another member wants to send to this peer. If the last clone is dropped without
/// being accepted, the offer is rejected.
#[derive(Clone)]
pub struct FileOffer(Arc<Offer>, Option<User>);

/// What the clones of a `FileOffer` share. Only the first answer, to accept or to reject, counts.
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

    /// The authenticated user who offers the file, if the room uses passes.
    #[must_use]
    pub const fn user(&self) -> Option<&User> {
        self.1.as_ref()
    }

    /// The sender's peer address. It is authenticated, so another member cannot forge it.
    #[must_use]
    pub fn from(&self) -> PeerId {
        self.transfer().0.member
    }

    /// The name of the file, or a relative path with `/` that cannot lead out of the destination
    /// folder. The sender chose it, so escape it with [`visible`](crate::visible) before you print
    /// it.
    #[must_use]
    pub fn name(&self) -> &str {
        self.transfer().name()
    }

    /// The size of the file in bytes. The sender cannot make this peer write more than that.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.transfer().size()
    }

    /// The media type that the sender states. It may be empty.
    #[must_use]
    pub fn media_type(&self) -> &str {
        &self.transfer().0.media_type
    }

    /// The transfer of the offered file. It also fails if the sender gives up before the offer is
    /// answered.
    #[must_use]
    pub fn transfer(&self) -> &Transfer {
        &self.0.transfer
    }

    /// Accepts the offer, and saves the file under its name in `folder`, which is created if
    /// necessary. If an earlier transfer has left a partial file there, it is resumed. An existing
    /// file is never overwritten. If the offer is already accepted or rejected, this only returns
    /// its transfer.
    #[cfg(not(target_family = "wasm"))]
    pub fn accept(&self, folder: impl Into<std::path::PathBuf>) -> Transfer {
        self.save(folder.into(), false)
    }

    /// Like [`accept`](Self::accept), but replaces an existing file once the new one is complete.
    /// The new file inherits the permissions of the old one.
    #[cfg(not(target_family = "wasm"))]
    pub fn accept_replacing(&self, folder: impl Into<std::path::PathBuf>) -> Transfer {
        self.save(folder.into(), true)
    }

    #[cfg(not(target_family = "wasm"))]
    fn save(&self, folder: std::path::PathBuf, replace: bool) -> Transfer {
        let (transfer, files) = (self.transfer().clone(), self.0.files.clone());
        self.answer(super::native::save(transfer, files, folder, replace))
    }

    /// Accepts the offer, and writes the file to `sink`. Such a transfer always starts at the first
    /// byte.
    pub fn accept_into(&self, sink: impl FileSink) -> Transfer {
        let tree = Tree::new(self.size());
        self.answer(work::receive(self.transfer().clone(), tree, sink))
    }

    /// Accepts the offer by running `work`, which receives the file, unless it was answered before.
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
            self.transfer
                .fail(FileErrorKind::Rejected, "the file was rejected");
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
