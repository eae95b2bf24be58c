//! Write timeouts for a socket. Without them, a client that requests a large file and never reads
//! it could hold a file descriptor forever.
//!
//! A write fails with [`io::ErrorKind::TimedOut`] if the client reads nothing for a while, or if
//! its average rate since the last flush is too low.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

/// The lowest average rate at which a client must read. Even bad mobile networks are faster.
const MIN_BYTES_PER_SECOND: u32 = 4 * 1024;

/// A stream whose writes time out if the other end stops reading.
#[derive(Debug)]
pub(crate) struct Progress<S> {
    stream: S,
    /// How long a write may be blocked.
    patience: Duration,
    /// The progress since the last flush, if anything has been written since.
    writing: Option<Writing>,
}

#[derive(Debug)]
struct Writing {
    /// When the first write after the last flush began.
    since: Instant,
    /// When the socket last accepted data.
    moved: Instant,
    /// The bytes that the socket has accepted since then.
    taken: u64,
    /// The timeout, while a write is blocked.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Writing {
    fn new(now: Instant) -> Self {
        Self {
            since: now,
            moved: now,
            taken: 0,
            timer: None,
        }
    }

    /// When a blocked write times out, either for a stall or for too low an average rate.
    fn deadline(&self, patience: Duration) -> Instant {
        let earned = Duration::from_secs(self.taken / u64::from(MIN_BYTES_PER_SECOND));
        (self.moved + patience).min(self.since + patience + earned)
    }
}

impl<S> Progress<S> {
    pub(crate) fn new(stream: S, patience: Duration) -> Self {
        Self {
            stream,
            patience,
            writing: None,
        }
    }

    /// Turns the timeouts off. This is for an owner that has its own timeouts, and cannot call
    /// [`Self::into_inner`].
    pub(crate) fn wait_forever(&mut self) {
        self.patience = Duration::from_secs(365 * 86_400);
        self.writing = None;
    }

    pub(crate) fn into_inner(self) -> S {
        self.stream
    }

    /// Records the outcome of a write, and turns `Pending` into an error once the deadline has
    /// passed.
    fn watch(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let patience = self.patience;
        let writing = self
            .writing
            .get_or_insert_with(|| Writing::new(Instant::now()));
        match written {
            Poll::Ready(Ok(count)) => {
                writing.moved = Instant::now();
                writing.taken += count as u64;
                writing.timer = None;
                Poll::Ready(Ok(count))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => {
                let deadline = writing.deadline(patience);
                let timer = writing
                    .timer
                    .get_or_insert_with(|| Box::pin(sleep_until(deadline)));
                ready!(timer.as_mut().poll(cx));
                let text = "the client reads nothing, or too slowly";
                Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, text)))
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Progress<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Progress<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.watch(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.watch(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        self.writing = None;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_may_wait_for_a_while_and_longer_if_the_client_was_quick() {
        let (second, patience) = (Duration::from_secs(1), Duration::from_secs(10));
        let since = Instant::now();
        let mut writing = Writing::new(since);
        assert_eq!(writing.deadline(patience), since + patience);
        // Two seconds' worth in nine seconds.
        writing.taken = 2 * u64::from(MIN_BYTES_PER_SECOND);
        writing.moved = since + 9 * second;
        assert_eq!(writing.deadline(patience), since + 12 * second);
        // Much, but then nothing more.
        writing.taken = 1_000_000_000;
        assert_eq!(writing.deadline(patience), since + 19 * second);
    }
}
