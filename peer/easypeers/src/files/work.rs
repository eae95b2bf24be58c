//! The two tasks that move a file's data. `send` reads chunks from a [`FileSource`], and `receive`
//! verifies them and writes them to a [`FileSink`]. A task is cancelled when its transfer ends.

use std::sync::Arc;

use easypeers_proto::crypto::file_tree::Tree;
use easypeers_proto::wire::file::{FileMessage, WINDOW};

use super::error::{FileError, FileErrorKind};
use super::{Files, Transfer};

/// Supplies the content of a file that is sent.
pub trait FileSource: Send + 'static {
    /// Reads exactly `length` bytes, which is at most 256 KiB.
    ///
    /// Reads are sequential, with one exception. If the receiver wants to resume an earlier
    /// transfer, and its data turns out to differ from this file, reading starts again at offset 0.
    fn read(
        &mut self,
        offset: u64,
        length: usize,
    ) -> impl Future<Output = Result<Vec<u8>, FileError>> + Send;
}

/// Stores the content of a file that is received. If the transfer fails, the sink is dropped
/// without a call to [`finish`](Self::finish).
pub trait FileSink: Send + 'static {
    /// Writes the next chunk. A slow write slows the sender down.
    fn write(
        &mut self,
        offset: u64,
        data: Vec<u8>,
    ) -> impl Future<Output = Result<(), FileError>> + Send;

    /// Completes the file. It is called when all chunks are written and the file's hash is
    /// verified.
    fn finish(&mut self) -> impl Future<Output = Result<(), FileError>> + Send;
}

/// Waits until the offer is accepted, and sends the file.
///
/// This function returns only on an error. After the last chunk it waits until it is cancelled,
/// because the transfer succeeds only when the receiver reports that it has stored the file.
///
/// If the receiver has `kept` chunks from an earlier transfer, we first hash as many of our own
/// without sending them. If the hashes agree, the transfer resumes there. Otherwise it starts at 0.
pub(super) async fn send(
    transfer: Transfer,
    files: Files,
    mut source: impl FileSource,
) -> Result<(), FileError> {
    let (mut kept, kept_hash) = transfer.until(|state| state.accepted).await;
    // While we hold this clone, we count among the transfers that share the send window.
    let running = Arc::clone(&files.0.running);
    let (mut tree, mut has_started) = (Tree::new(transfer.size()), false);
    loop {
        if !has_started && tree.chunks() == kept {
            if tree.hash() != kept_hash {
                tree = Tree::new(transfer.size());
                kept = 0;
            }
            has_started = true;
            transfer.change(|state| {
                state.start_at(kept);
                state.post.send(FileMessage::Start(kept));
            });
        }
        let Some((offset, length)) = tree.next() else {
            break;
        };
        let share = || (WINDOW / (Arc::strong_count(&running) as u64 - 1)).max(1);
        let has_room = transfer.until(|state| state.may_send(share()).then_some(()));
        has_room.await;
        let (index, data) = (tree.chunks(), source.read(offset, length).await?);
        let changed = || FileError::new(FileErrorKind::Changed, "the file has changed its size");
        let hash = tree.push(&data).ok_or_else(changed)?;
        if has_started {
            transfer.change(|state| {
                state.next += 1;
                state.post.send(FileMessage::Chunk(index, hash, &data));
            });
        }
    }
    if !has_started {
        return Err(FileError::corrupt(
            "the receiver's offset is beyond the file",
        ));
    }
    transfer.change(|state| {
        state.hash = Some(tree.hash());
        state.post.send(FileMessage::End(tree.hash()));
    });
    std::future::pending().await
}

/// Accepts the offer, and writes the file to `sink`. `tree` contains the hashes of the chunks that
/// the sink already has from an earlier transfer.
pub(super) async fn receive(
    transfer: Transfer,
    mut tree: Tree,
    mut sink: impl FileSink,
) -> Result<(), FileError> {
    transfer.change(|state| {
        state.accepted = Some((tree.chunks(), tree.hash()));
        state
            .post
            .send(FileMessage::Accept(tree.chunks(), tree.hash()));
    });
    if transfer.until(|state| state.start).await == 0 {
        tree = Tree::new(transfer.size());
    }
    while let Some((offset, _)) = tree.next() {
        let (hash, data) = transfer.until(|state| state.take_chunk()).await;
        if tree.push(&data) != Some(hash) {
            return Err(FileError::corrupt("a chunk has a wrong hash or length"));
        }
        sink.write(offset, data).await?;
        transfer.change(|state| {
            state.written = tree.chunks();
            state.post.send(FileMessage::Written(tree.chunks()));
        });
    }
    if transfer.until(|state| state.hash).await != tree.hash() {
        return Err(FileError::corrupt("the hash of the whole file is wrong"));
    }
    sink.finish().await
}
