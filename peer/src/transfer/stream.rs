//! The stream of `peer send -`: standard input of unknown length, sent as file transfers named
//! `part 0`, `part 1` and so on.
//!
//! An empty part marks the end, so an interrupted stream is never mistaken for a complete one.
//!
//! Each side holds at most [`MAX_CONCURRENT_TRANSFERS`] parts, so a slow receiver slows down the
//! reading of the input.
//!
//! The receiving side is here too. `receive` writes the parts in order, and `Stdout` lets `peer
//! receive --stdout` write an ordinary file to standard output.

use std::io::{self, IsTerminal, Read, Write};
use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use easypeers::{Easypeers, FileError, FileSink, PeerId};
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use super::memory::{self, MAX_CONCURRENT_TRANSFERS, MAX_IN_MEMORY_BYTES};
use super::screen::{Arrived, Screen};
use super::source::Source;
use crate::terminal::stdio;

/// The file name under which the receiver saves a stream.
pub(super) const FILE_NAME: &str = "stdin";

/// The size of one read, which equals the capacity of a pipe on Linux.
const READ_BYTES: usize = 64 << 10;

/// How long the sender waits for the end of its input before it offers the input as a stream.
const WAIT_FOR_END_OF_INPUT: Duration = Duration::from_millis(300);

/// Standard input. A thread reads it, because a read cannot be cancelled.
#[derive(Debug)]
pub(super) struct Input {
    /// The results of the thread's reads. An empty one marks the end of the input. The thread
    /// blocks while the channel is full.
    pieces: mpsc::Receiver<io::Result<Vec<u8>>>,
    /// Bytes that have been read and will begin the next part.
    held: Vec<u8>,
    has_ended: bool,
}

impl Input {
    pub(super) fn start() -> anyhow::Result<Self> {
        let (sender, pieces) = mpsc::channel(2 * MAX_IN_MEMORY_BYTES / READ_BYTES);
        let read = move || {
            let mut buffer = vec![0; READ_BYTES];
            loop {
                let piece = match stdio::stdin().read(&mut buffer) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    length => length.map(|length| buffer[..length].to_vec()),
                };
                let has_more = piece.as_ref().is_ok_and(|piece| !piece.is_empty());
                if sender.blocking_send(piece).is_err() || !has_more {
                    return;
                }
            }
        };
        let thread = std::thread::Builder::new().name("input".to_owned());
        thread
            .spawn(read)
            .context("cannot start the thread that reads standard input")?;
        Ok(Self {
            pieces,
            held: Vec::new(),
            has_ended: false,
        })
    }

    /// Returns the whole input if it is short and ends soon. It is then offered as an ordinary
    /// file, which unlike a stream can be fetched again after a failure.
    pub(super) async fn whole(&mut self, screen: &Screen) -> anyhow::Result<Option<Vec<u8>>> {
        let is_typed = io::stdin().is_terminal();
        if is_typed {
            screen.note("Type what you want to send, and end it with Ctrl-D.");
        }
        let mut waited = pin!(tokio::time::sleep(WAIT_FOR_END_OF_INPUT));
        while self.has_room() {
            tokio::select! {
                biased;
                read = self.read() => read?,
                () = &mut waited, if !is_typed => break,
            }
        }
        Ok(self.has_ended.then(|| std::mem::take(&mut self.held)))
    }

    /// Returns the next part as soon as any input is available. An empty part is the end.
    async fn part(&mut self) -> anyhow::Result<Vec<u8>> {
        while self.has_room() && (self.held.is_empty() || !self.pieces.is_empty()) {
            self.read().await?;
        }
        Ok(std::mem::take(&mut self.held))
    }

    /// Whether the input continues, and another read would still fit into the current part.
    const fn has_room(&self) -> bool {
        !self.has_ended && self.held.len() + READ_BYTES <= MAX_IN_MEMORY_BYTES
    }

    async fn read(&mut self) -> anyhow::Result<()> {
        let piece = self
            .pieces
            .recv()
            .await
            .context("standard input is no longer read")?;
        let piece = piece.context("cannot read standard input")?;
        self.has_ended = piece.is_empty();
        self.held.extend_from_slice(&piece);
        Ok(())
    }
}

/// Counts and hashes the bytes of a stream.
#[derive(Default)]
struct Tally(blake3::Hasher);

impl Tally {
    fn arrived(&self) -> Arrived<'static> {
        Arrived {
            name: FILE_NAME,
            size: self.0.count(),
            hash: self.0.finalize().to_string(),
            resumed: 0,
        }
    }
}

fn part_name(number: u64) -> String {
    format!("part {number}")
}

/// Sends the whole stream. When this returns, the receiver has all parts, but may not have written
/// them yet.
pub(super) async fn send(
    peer: &Easypeers,
    to: PeerId,
    input: Input,
    screen: &Screen,
) -> anyhow::Result<Arrived<'static>> {
    let mut tally = Tally::default();
    let parts = stream::try_unfold(Some(input), async |input| {
        let Some(mut input) = input else {
            return anyhow::Ok(None);
        };
        let part = input.part().await?;
        let input = (!part.is_empty()).then_some(input);
        Ok(Some((part, input)))
    });
    let mut number = 0;
    let sent = parts.map_ok(|part| {
        tally.0.update(&part);
        let transfer = memory::offer(peer, to, &part_name(number), part.into());
        number += 1;
        async move {
            let transfer = transfer?;
            screen.track(&transfer).await?;
            screen.count(transfer.size());
            Ok(())
        }
    });
    sent.try_buffered(MAX_CONCURRENT_TRANSFERS)
        .try_collect::<()>()
        .await?;
    Ok(tally.arrived())
}

/// Receives the whole stream into the writer `to`, and hands the writer back.
pub(super) async fn receive<W: Write + Send + 'static>(
    source: &Source<'_>,
    mut to: W,
    screen: &Screen,
) -> anyhow::Result<(W, Arrived<'static>)> {
    let mut tally = Tally::default();
    let fetch = async |number| memory::accept(source.part(&part_name(number)).await?, screen).await;
    let mut parts = pin!(
        stream::iter(0..)
            .map(fetch)
            .buffered(MAX_CONCURRENT_TRANSFERS)
    );
    source.start_stream().await?;
    while let Some(part) = parts.try_next().await?.filter(|part| !part.is_empty()) {
        screen.count(part.len() as u64);
        let write = move || {
            tally.0.update(&part);
            to.write_all(&part)
                .and_then(|()| to.flush())
                .map(|()| (to, tally))
        };
        (to, tally) = spawn_blocking(write)
            .await?
            .map_err(FileError::from)
            .context("cannot write")?;
    }
    Ok((to, tally.arrived()))
}

/// Writes a file of known size to standard output.
pub(super) struct Stdout;

impl FileSink for Stdout {
    async fn write(&mut self, _: u64, data: Vec<u8>) -> Result<(), FileError> {
        let write = move || stdio::stdout().write_all(&data);
        Ok(spawn_blocking(write).await.map_err(io::Error::from)??)
    }

    async fn finish(&mut self) -> Result<(), FileError> {
        Ok(())
    }
}
