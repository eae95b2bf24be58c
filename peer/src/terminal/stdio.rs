//! Access to standard input, output and error that works however a shell or another program has set
//! them up.
//!
//! A pipe may be non-blocking, its reader may exit, and the terminal may belong to another job
//! because this one runs in the background.

use std::io::{self, BufRead, BufReader, ErrorKind, IsTerminal, Read, Write};
use std::time::Duration;

use tokio::sync::oneshot;

pub(crate) use system::{
    discard_typed_input, is_in_background, is_pipe, make_terminal_blocking, may_be_cut_by_terminal,
    read_single_keys,
};

/// Input that follows within this time belongs to the same paste or key, because nobody types so
/// fast.
pub(crate) const BURST_GAP: Duration = Duration::from_millis(50);

/// How often a background job checks whether `fg` has given it the terminal.
const FOREGROUND_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Reads of this size bypass the buffer of [`io::Stdin`], whose content `poll` would not see.
const READ_BYTES: usize = 64 << 10;

/// Wraps a stream so that reads and writes block even if it is in non-blocking mode. The mode
/// itself is not changed, because the program that set it may share the stream.
pub(crate) struct Blocking<S>(pub(crate) S);

pub(crate) fn stdin() -> Blocking<io::Stdin> {
    Blocking(io::stdin())
}

pub(crate) fn stdout() -> Blocking<io::Stdout> {
    Blocking(io::stdout())
}

pub(crate) fn stderr() -> Blocking<io::Stderr> {
    Blocking(io::stderr())
}

/// The state of a stream that `system::wait` waits for.
#[derive(Clone, Copy)]
enum Until {
    Readable,
    Writable,
    Closed,
}

impl<S: system::Stream> Blocking<S> {
    fn retry<T>(
        &mut self,
        until: Until,
        mut call: impl FnMut(&mut S) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match call(&mut self.0) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => system::wait(&self.0, until),
                result => return result,
            };
        }
    }
}

impl<S: system::Stream + Read> Read for Blocking<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry(Until::Readable, |stream| stream.read(buffer))
    }
}

impl<S: system::Stream + Write> Write for Blocking<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.retry(Until::Writable, |stream| stream.write(bytes))?;
        // Flush now, because the standard library's flush at exit would not wait for a non-blocking
        // stream.
        self.flush().map(|()| written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.retry(Until::Writable, S::flush)
    }

    /// Writes the text at once, so that lines of programs that share a pipe do not mix.
    fn write_fmt(&mut self, text: std::fmt::Arguments<'_>) -> io::Result<()> {
        self.write_all(text.to_string().as_bytes())
    }
}

/// Standard input that reads from a terminal only while this job is in the foreground. Reading it
/// in the background would stop the whole program.
pub(crate) fn foreground_input() -> impl BufRead {
    BufReader::with_capacity(READ_BYTES, ForegroundInput)
}

struct ForegroundInput;

impl Read for ForegroundInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while io::stdin().is_terminal() {
            // Ctrl-Z and `bg` may happen during this wait, so the check comes after it.
            system::wait(&io::stdin(), Until::Readable);
            if !is_in_background() {
                break;
            }
            std::thread::sleep(FOREGROUND_CHECK_INTERVAL);
        }
        stdin().read(buffer)
    }
}

/// Whether more input follows the line that was just read from a terminal, as in a paste.
pub(crate) fn is_more_typed() -> bool {
    std::thread::sleep(BURST_GAP);
    !is_in_background() && system::has_unread_input()
}

/// Returns when the program that reads standard output has closed it. If the system cannot detect
/// that, it never returns.
pub(crate) async fn output_closed() {
    let (tell, closed) = oneshot::channel();
    let watch = move || tell.send(wait_for_close(std::env::consts::OS, &io::stdout()));
    // If the thread cannot start, the next write detects the closed output instead.
    let _ = std::thread::Builder::new()
        .name("output".to_owned())
        .spawn(watch);
    if closed.await != Ok(true) {
        std::future::pending::<()>().await;
    }
}

/// Waits until the reader of a stream has left, and returns true. Returns false at once if the
/// system `os` cannot tell.
fn wait_for_close(os: &str, stream: &(impl system::Stream + IsTerminal)) -> bool {
    // macOS also reports a hangup for a socket whose reader has only shut down its own sending
    // side.
    let can_tell = is_pipe(stream) || (os == "linux" && !stream.is_terminal());
    can_tell && system::wait(stream, Until::Closed)
}

/// Suspends this job as Ctrl-Z does, and returns when it is in the foreground again. After `bg`,
/// the other threads run while this one waits.
pub(crate) fn suspend_until_foreground() {
    system::suspend();
    loop {
        // The signal may reach another thread, so this one can run on for a moment before it is
        // stopped.
        std::thread::sleep(FOREGROUND_CHECK_INTERVAL);
        if !is_in_background() {
            return;
        }
    }
}

#[cfg(unix)]
mod system {
    use std::io::{self, IsTerminal as _};
    pub(crate) use std::os::fd::AsFd as Stream;

    use rustix::event::{PollFd, PollFlags, poll};
    use rustix::fs::{FileType, fstat};
    use rustix::process::{Signal, kill_current_process_group};
    use rustix::termios::{
        InputModes, LocalModes, OptionalActions, QueueSelector, SpecialCodeIndex, tcflush,
        tcgetattr, tcsetattr,
    };

    use super::Until;

    /// When a Linux terminal does its own line editing (canonical mode), it silently drops the
    /// bytes of a line beyond this limit.
    const MAX_TERMINAL_LINE_BYTES: usize = 4095;

    /// Whether a line of standard input with this many bytes may have lost its end.
    pub(crate) fn may_be_cut_by_terminal(bytes: usize) -> bool {
        cfg!(target_os = "linux")
            && bytes >= MAX_TERMINAL_LINE_BYTES
            && tcgetattr(io::stdin())
                .is_ok_and(|modes| modes.local_modes.contains(LocalModes::ICANON))
    }

    /// Makes the terminal pass on every key at once, without echoing it or acting on it. Ctrl-S
    /// then no longer stops the output.
    pub(crate) fn read_single_keys() {
        let Ok(mut modes) = tcgetattr(io::stdin()) else {
            return;
        };
        modes.input_modes -= InputModes::ICRNL | InputModes::ISTRIP | InputModes::IXON;
        modes.local_modes -=
            LocalModes::ECHO | LocalModes::ICANON | LocalModes::IEXTEN | LocalModes::ISIG;
        modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        modes.special_codes[SpecialCodeIndex::VTIME] = 0;
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &modes);
    }

    /// Whether the terminal has input for us, even if it is less than a line.
    pub(super) fn has_unread_input() -> bool {
        let has_bytes = || rustix::io::ioctl_fionread(io::stdin()).is_ok_and(|bytes| bytes > 0);
        has_bytes()
            || tcgetattr(io::stdin()).is_ok_and(|usual| {
                // An unfinished line is counted only outside canonical mode.
                let mut modes = usual.clone();
                modes.local_modes -= LocalModes::ICANON;
                let _ = tcsetattr(io::stdin(), OptionalActions::Now, &modes);
                let has_bytes = has_bytes();
                let _ = tcsetattr(io::stdin(), OptionalActions::Now, &usual);
                has_bytes
            })
    }

    /// Discards what was typed and not yet read, if standard input is a terminal.
    pub(crate) fn discard_typed_input() {
        let _ = tcflush(io::stdin(), QueueSelector::IFlush);
    }

    /// Blocks until the stream is in the state `until`. Returns whether its other end is closed.
    pub(super) fn wait(stream: &impl Stream, until: Until) -> bool {
        let wanted = match until {
            Until::Readable => PollFlags::IN,
            Until::Writable => PollFlags::OUT,
            Until::Closed => PollFlags::HUP,
        };
        let mut streams = [PollFd::new(stream, wanted)];
        let _ = rustix::io::retry_on_intr(|| poll(&mut streams, None));
        streams[0]
            .revents()
            .intersects(PollFlags::ERR | PollFlags::HUP)
    }

    pub(crate) fn is_pipe(stream: &impl Stream) -> bool {
        fstat(stream).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
    }

    pub(super) fn suspend() {
        // A process may always signal its own group.
        let _ = kill_current_process_group(Signal::TSTP);
    }

    /// Whether standard input is a terminal whose foreground job is not ours.
    pub(crate) fn is_in_background() -> bool {
        rustix::termios::tcgetpgrp(io::stdin()).is_ok_and(|job| job != rustix::process::getpgrp())
    }

    /// Repairs a terminal that an earlier program has left non-blocking, as shells do. The line
    /// editor and the prompts use it directly.
    pub(crate) fn make_terminal_blocking() {
        if io::stdin().is_terminal() && !is_in_background() {
            let _ = rustix::io::ioctl_fionbio(io::stdin(), false);
        }
    }
}

/// Windows has neither non-blocking standard streams nor background jobs.
#[cfg(not(unix))]
mod system {
    pub(crate) use std::io::IsTerminal as Stream;

    pub(super) const fn wait(_: &impl Stream, _: super::Until) -> bool {
        false
    }

    pub(crate) const fn is_pipe(_: &impl Stream) -> bool {
        false
    }

    pub(super) const fn suspend() {}

    pub(crate) const fn may_be_cut_by_terminal(_: usize) -> bool {
        false
    }

    /// The console is switched for each key that is read.
    pub(crate) const fn read_single_keys() {}

    pub(super) const fn has_unread_input() -> bool {
        false
    }

    /// The standard library has no way to empty the console's input.
    pub(crate) const fn discard_typed_input() {}

    pub(crate) const fn is_in_background() -> bool {
        false
    }

    pub(crate) const fn make_terminal_blocking() {}
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// Linux reports a hangup for a socket that is closed in both directions, as macOS does for one
    /// direction.
    #[test]
    fn on_macos_only_the_hangup_of_a_pipe_means_that_the_reader_has_left() {
        let socket = OwnedFd::from(UnixStream::pair().unwrap().0);
        assert!(wait_for_close("linux", &socket));
        assert!(!wait_for_close("macos", &socket));
        let pipe = OwnedFd::from(io::pipe().unwrap().1);
        assert!(wait_for_close("macos", &pipe));
    }
}
